//! Binds the listeners and works out the addresses to advertise for them.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd as _, RawFd};

use nix::sys::socket::{Backlog, listen};
use tokio::net::{TcpListener, lookup_host};

use crate::broker::config::listeners::ListenerConfig;
use crate::broker::config::{Advertised, ServerConfig};
use crate::broker::drivers::quorum::Reachable;
use crate::broker::error::StartError;
use crate::os::{accept_unpaced, inherited_listener};

/// What other nodes, and through all of them clients, are told of this one. Alone there is nobody to tell: then each client is told the address
/// that it reached.
pub fn reachable(config: &ServerConfig, addresses: &[SocketAddr], internal: Option<SocketAddr>) -> Reachable {
    let fixed = |advertise: Option<Advertised>| advertise.map(|fixed| (fixed.host, fixed.port));
    let (Some(cluster), Some(internal)) = (&config.cluster, internal) else {
        return Reachable { advertised: fixed(config.advertise.clone()), ..Reachable::default() };
    };
    // Where the listener takes calls to any address, the name by which the others know this node is one that leads here.
    let named = cluster.voters.get(&config.node_id).and_then(|own| host_and_port(own)).filter(|(host, _)| !is_any(host));
    let host_of = |address: SocketAddr| match (address.ip().is_unspecified(), &named) {
        (false, _) => address.ip().to_canonical().to_string(),
        (true, Some((host, _))) => host.clone(),
        (true, None) if !internal.ip().is_unspecified() => internal.ip().to_canonical().to_string(),
        (true, None) => host_name(),
    };
    let told = |(ListenerConfig { name, advertise, .. }, address): (_, &SocketAddr)| {
        (name, fixed(advertise).unwrap_or_else(|| (host_of(*address), address.port())))
    };
    let listeners: Vec<_> = config.listeners().into_iter().zip(addresses).map(told).collect();
    Reachable {
        advertised: listeners.first().map(|(_, address)| address.clone()),
        listeners: listeners.into_iter().collect(),
        internal: Some(named.clone().unwrap_or_else(|| (host_of(internal), internal.port()))),
    }
}

/// Listens at an address, or takes over a socket that listens already and is none of the node's `own`, to which it is added.
pub async fn bind(at: &str, own: &mut Vec<RawFd>) -> Result<(TcpListener, SocketAddr), StartError> {
    let refused = |error| StartError::Listen { address: at.to_owned(), error };
    let listener = match at.strip_prefix("fd:") {
        None => bind_named(at).await,
        Some(number) => {
            let number = number.parse().ok().filter(|number| !own.contains(number));
            let number =
                number.ok_or_else(|| io::Error::other("fd:N must name an inherited socket, and each socket can be used only once"));
            number.and_then(inherited_listener).and_then(TcpListener::from_std)
        }
    };
    let listener = listener.map_err(refused)?;
    // Rust's listeners have room for 128 who wait; whoever comes beyond that tries again after a second. The system cuts this to `somaxconn`.
    listen(&listener, Backlog::MAXALLOWABLE).map_err(|error| refused(error.into()))?;
    own.push(listener.as_raw_fd());
    let address = listener.local_addr().map_err(refused)?;
    // Within a machine nothing is congested; on a network the operator's choice holds. A refusal costs speed alone.
    if address.ip().to_canonical().is_loopback() {
        let _ = accept_unpaced(&listener);
    }
    Ok((listener, address))
}

/// Of the addresses that a name has one of IPv4 is taken, as by Kafka: where `localhost` is `::1` first, clients of 127.0.0.1 would find nobody.
async fn bind_named(at: &str) -> io::Result<TcpListener> {
    let mut addresses: Vec<SocketAddr> = lookup_host(at).await?.collect();
    addresses.sort_by_key(SocketAddr::is_ipv6);
    TcpListener::bind(&addresses[..]).await
}

/// The two parts of `host:port`, without the brackets of an IPv6 address.
fn host_and_port(address: &str) -> Option<(String, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.trim_start_matches('[').trim_end_matches(']').to_owned(), port.parse().ok()?))
}

fn is_any(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())
}

/// What the machine calls itself.
fn host_name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let name = name.trim();
    if name.is_empty() { "localhost".to_owned() } else { name.to_owned() }
}

#[cfg(test)]
mod tests {
    use nix::sys::socket::{getsockopt, sockopt::TcpCongestion};

    use super::*;

    #[tokio::test]
    async fn connections_within_the_machine_are_not_paced() {
        let (listener, address) = bind("127.0.0.1:0", &mut Vec::new()).await.expect("listens");
        let _client = std::net::TcpStream::connect(address).expect("connects");
        let (accepted, _) = listener.accept().await.expect("accepts");
        let algorithm = getsockopt(&accepted, TcpCongestion).expect("says which");
        assert!(algorithm.as_encoded_bytes().starts_with(b"reno"), "{algorithm:?}");
    }
}
