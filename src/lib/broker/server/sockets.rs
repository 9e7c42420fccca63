//! Binds the listeners and works out the addresses to advertise for them.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd as _, RawFd};

use nix::sys::socket::listen;
use tokio::net::{TcpListener, lookup_host};

use crate::broker::config::listeners::ListenerConfig;
use crate::broker::config::{Advertised, ServerConfig};
use crate::broker::drivers::quorum::BrokerEndpoints;
use crate::broker::error::StartError;
use crate::os::{accept_unpaced, inherited_listener, sys};
use crate::types::{CollectMap as _, OrderBy as _};

/// Returns the addresses that this node registers with the controller. A standalone node registers only a configured address. Without one,
/// it advertises the address that each client connected to.
pub fn reachable(config: &ServerConfig, addresses: &[SocketAddr], internal: Option<SocketAddr>) -> BrokerEndpoints {
    let fixed = |advertise: Option<Advertised>| advertise.map(|fixed| (fixed.host, fixed.port));
    let (Some(cluster), Some(internal)) = (&config.cluster, internal) else {
        return BrokerEndpoints { advertised: fixed(config.advertise.clone()), ..BrokerEndpoints::default() };
    };
    // For a listener on a wildcard address, the host under which the other voters know this node is a reachable one.
    let named = cluster.voters.get(&config.node_id).and_then(|own| host_and_port(own)).filter(|(host, _)| !is_wildcard(host));
    let host_of = |address: SocketAddr| match (address.ip().is_unspecified(), &named) {
        (false, _) => address.ip().to_canonical().to_string(),
        (true, Some((host, _))) => host.clone(),
        (true, None) if !internal.ip().is_unspecified() => internal.ip().to_canonical().to_string(),
        (true, None) => host_name(),
    };
    let endpoint = |(ListenerConfig { name, advertise, .. }, address): (_, &SocketAddr)| {
        (name, fixed(advertise).unwrap_or_else(|| (host_of(*address), address.port())))
    };
    let listeners: Vec<_> = config.listeners().into_iter().zip(addresses).map(endpoint).collect();
    BrokerEndpoints {
        advertised: listeners.first().map(|(_, address)| address.clone()),
        listeners: listeners.into_iter().collect_map(),
        internal: Some(named.clone().unwrap_or_else(|| (host_of(internal), internal.port()))),
    }
}

/// Binds `host:port`, or takes over the inherited socket `fd:N`. `owned` lists the descriptors that are already in use, and gets the new
/// one.
pub async fn bind(address_spec: &str, owned: &mut Vec<RawFd>) -> Result<(TcpListener, SocketAddr), StartError> {
    let listen_error = |error| StartError::Listen { address: address_spec.to_owned(), error };
    let listener = match address_spec.strip_prefix("fd:") {
        None => bind_named(address_spec).await,
        Some(number) => {
            let number = number.parse().ok().filter(|number| !owned.contains(number));
            let number =
                number.ok_or_else(|| io::Error::other("fd:N must name an inherited socket, and each socket can be used only once"));
            number.and_then(inherited_listener).and_then(TcpListener::from_std)
        }
    };
    let listener = listener.map_err(listen_error)?;
    // The default backlog is 128, and a client that overflows it retries only after a second. The kernel caps this value at `somaxconn`.
    listen(&listener, sys::BACKLOG_MAX).map_err(|error| listen_error(error.into()))?;
    owned.push(listener.as_raw_fd());
    let address = listener.local_addr().map_err(listen_error)?;
    // Loopback has no congestion, so it needs no pacing. On a network, the operator's choice applies. A failure only costs speed.
    if address.ip().to_canonical().is_loopback() {
        let _ = accept_unpaced(&listener);
    }
    Ok((listener, address))
}

/// Binds a host name, preferring IPv4 as Kafka does. If `localhost` resolved to `::1`, clients of 127.0.0.1 could not connect.
async fn bind_named(address_spec: &str) -> io::Result<TcpListener> {
    let mut addresses: Vec<SocketAddr> = lookup_host(address_spec).await?.collect();
    addresses.order_by_key(SocketAddr::is_ipv6);
    TcpListener::bind(&addresses[..]).await
}

/// Splits `host:port`, and removes the brackets of an IPv6 address.
fn host_and_port(address: &str) -> Option<(String, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.trim_start_matches('[').trim_end_matches(']').to_owned(), port.parse().ok()?))
}

fn is_wildcard(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())
}

/// Returns the machine's host name.
fn host_name() -> String {
    let name = sys::host_name();
    if name.is_empty() { "localhost".to_owned() } else { name }
}

#[cfg(test)]
#[cfg(all(target_os = "linux", not(feature = "portable")))]
mod tests {
    use nix::sys::socket::{getsockopt, sockopt::TcpCongestion};

    use super::*;

    #[tokio::test]
    async fn loopback_connections_are_not_paced() {
        let (listener, address) = bind("127.0.0.1:0", &mut Vec::new()).await.expect("listens");
        let _client = std::net::TcpStream::connect(address).expect("connects");
        let (accepted, _) = listener.accept().await.expect("accepts");
        let algorithm = getsockopt(&accepted, TcpCongestion).expect("says which");
        assert!(algorithm.as_encoded_bytes().starts_with(b"reno"), "{algorithm:?}");
    }
}
