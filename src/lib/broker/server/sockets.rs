//! Binds the listeners and works out the addresses to advertise for them.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::{AsRawFd as _, RawFd};

use nix::sys::socket::listen;
use tokio::net::lookup_host;

use crate::broker::config::ServerConfig;
use crate::broker::config::listeners::ListenerConfig;
use crate::broker::drivers::quorum::BrokerEndpoints;
use crate::broker::error::StartError;
use crate::os::{
    Acceptor, accept_unpaced, bind_ipv6_loopback, bind_listener, inherited_listener, sys,
};
use crate::types::HostPort;

/// The bound listeners of a node.
pub struct Sockets {
    /// In the order of [`ServerConfig::listeners`].
    pub clients: Vec<Acceptor>,
    pub internal: Option<Acceptor>,
    pub http: Option<Acceptor>,
}

impl Sockets {
    /// Binds all listeners. In `config`, the bound addresses replace `fd:N` and an advertised port
    /// of 0.
    pub async fn bind(config: &mut ServerConfig) -> Result<Sockets, StartError> {
        #[cfg(test)]
        if crate::host::simulated::is_running() {
            return Sockets::bind_simulated(config);
        }
        let mut binder = Binder::default();
        let mut clients =
            vec![binder.bind_client(&mut config.listen, &mut config.advertise).await?];
        for more in &mut config.more_listeners {
            let bound = binder.bind_client(&mut more.listen, &mut more.advertise).await?;
            clients.push(bound);
        }

        let internal = match &config.cluster {
            Some(cluster) => Some(binder.bind(&cluster.internal_listen).await?),
            None => None,
        };
        let http = match &config.http {
            Some(address_spec) => Some(binder.bind(address_spec).await?),
            None => None,
        };
        // The sockets on `[::1]` come last, so that a listener which names that address gets it.
        let mut sockets = Sockets { clients: Vec::new(), internal: None, http: None };
        for bound in clients {
            sockets.clients.push(binder.with_ipv6_loopback(bound)?);
        }
        if let Some(bound) = internal {
            sockets.internal = Some(binder.with_ipv6_loopback(bound)?);
        }
        if let Some(bound) = http {
            sockets.http = Some(binder.with_ipv6_loopback(bound)?);
        }
        Ok(sockets)
    }
    /// A simulated node has one client listener and no HTTP listener.
    #[cfg(test)]
    fn bind_simulated(config: &ServerConfig) -> Result<Sockets, StartError> {
        let bind = |address: &str| {
            let bound = Acceptor::simulated(address.parse().expect("an IP address and a port"));
            bound.map_err(|error| StartError::Listen { address: address.to_owned(), error })
        };
        let clients = vec![bind(&config.listen)?];
        let internal = match &config.cluster {
            Some(cluster) => Some(bind(&cluster.internal_listen)?),
            None => None,
        };
        Ok(Sockets { clients, internal, http: None })
    }
}

/// Returns the addresses that this node registers with the controller. A standalone node registers
/// only a configured address. Without one, it advertises the address that each client connected to.
pub fn reachable(
    config: &ServerConfig,
    addresses: &[SocketAddr],
    internal: Option<SocketAddr>,
) -> BrokerEndpoints {
    let fixed = |address: Option<HostPort>| address.map(|fixed| (fixed.host, fixed.port));
    let (Some(cluster), Some(internal)) = (&config.cluster, internal) else {
        return BrokerEndpoints {
            advertised: fixed(config.advertise.clone()),
            ..BrokerEndpoints::default()
        };
    };

    // For a listener on a wildcard address, the host under which the other voters know this node is
    // a reachable one.
    let named = cluster
        .voters
        .get(&config.node_id)
        .and_then(|own| HostPort::parse(own))
        .filter(|own| !own.is_wildcard());
    let host_of = |address: SocketAddr| {
        if !address.ip().is_unspecified() {
            address.ip().to_canonical().to_string()
        } else if let Some(named) = &named {
            named.host.clone()
        } else if !internal.ip().is_unspecified() {
            internal.ip().to_canonical().to_string()
        } else {
            host_name()
        }
    };
    let endpoint = |(ListenerConfig { name, advertise, .. }, address): (_, &SocketAddr)| {
        (name, fixed(advertise).unwrap_or_else(|| (host_of(*address), address.port())))
    };
    let listeners: Vec<_> = config.listeners().into_iter().zip(addresses).map(endpoint).collect();
    BrokerEndpoints {
        advertised: listeners.first().map(|(_, address)| address.clone()),
        listeners: listeners.into_iter().collect(),
        internal: Some(
            fixed(named.clone()).unwrap_or_else(|| (host_of(internal), internal.port())),
        ),
    }
}

/// The socket at a listener's configured address.
struct Bound {
    socket: TcpListener,
    address: SocketAddr,
}

/// Remembers the descriptors and addresses of the listeners that it has bound.
#[derive(Default)]
struct Binder {
    descriptors: Vec<RawFd>,
    addresses: Vec<SocketAddr>,
}

impl Binder {
    async fn bind_client(
        &mut self,
        address_spec: &mut String,
        advertise: &mut Option<HostPort>,
    ) -> Result<Bound, StartError> {
        let bound = self.bind(address_spec).await?;
        if let Some(advertised) = advertise.as_mut().filter(|advertised| advertised.port == 0) {
            advertised.port = bound.address.port();
        }
        // The `listeners` config must report an address, not a descriptor.
        if address_spec.starts_with("fd:") {
            *address_spec = bound.address.to_string();
        }
        Ok(bound)
    }

    /// Binds `host:port`, or takes over the inherited socket `fd:N`.
    async fn bind(&mut self, address_spec: &str) -> Result<Bound, StartError> {
        let listen_error = |error| StartError::Listen { address: address_spec.to_owned(), error };
        let socket = match address_spec.strip_prefix("fd:") {
            None => bind_named(address_spec).await,
            Some(number) => {
                let number =
                    number.parse().ok().filter(|number| !self.descriptors.contains(number));
                let number = number.ok_or_else(|| {
                    io::Error::other(
                        "fd:N must name an inherited socket, and each socket can be used only once",
                    )
                });
                number.and_then(inherited_listener)
            }
        };
        let socket = socket.map_err(listen_error)?;
        let address = socket.local_addr().map_err(listen_error)?;
        tune(&socket).map_err(listen_error)?;
        self.descriptors.push(socket.as_raw_fd());
        self.addresses.push(address);
        Ok(Bound { socket, address })
    }

    /// Also serves `[::1]` if the listener serves `localhost`, or warns that the port is in use
    /// there.
    fn with_ipv6_loopback(&self, Bound { socket, address }: Bound) -> Result<Acceptor, StartError> {
        let listen_error = |error| StartError::Listen { address: address.to_string(), error };
        let ipv6_loopback = match bind_ipv6_loopback(address, &self.addresses) {
            Ok(ipv6_loopback) => ipv6_loopback,
            Err(in_use) => {
                tracing::warn!(target: "klog::broker", "{in_use}");
                None
            }
        };
        if let Some(socket) = &ipv6_loopback {
            tune(socket).map_err(listen_error)?;
        }
        let acceptor = Acceptor::new(socket, ipv6_loopback).map_err(listen_error)?;
        acceptor.with_requested_bridges().map_err(listen_error)
    }
}

fn tune(socket: &TcpListener) -> io::Result<()> {
    // The default backlog is 128, and a client that overflows it retries only after a second. The
    // kernel caps this value at `somaxconn`.
    listen(socket, sys::BACKLOG_MAX)?;
    // Loopback has no congestion, so it needs no pacing. On a network, the operator's choice
    // applies. A failure only costs speed.
    if socket.local_addr()?.ip().to_canonical().is_loopback() {
        let _ = accept_unpaced(socket);
    }
    Ok(())
}

/// Binds a host name, preferring IPv4 as Kafka does. If `localhost` resolved to `::1`, clients of
/// 127.0.0.1 could not connect.
async fn bind_named(address_spec: &str) -> io::Result<TcpListener> {
    let mut addresses: Vec<SocketAddr> = lookup_host(address_spec).await?.collect();
    addresses.sort_by_key(SocketAddr::is_ipv6);
    bind_listener(&addresses[..])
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
        let mut config =
            ServerConfig { listen: "127.0.0.1:0".to_owned(), ..ServerConfig::default() };
        let mut listener = Sockets::bind(&mut config).await.expect("listens").clients.remove(0);
        let address = listener.address();
        let _client = std::net::TcpStream::connect(address).expect("connects");
        let (accepted, _) = listener.accept().await.expect("accepts");
        let algorithm =
            getsockopt(&accepted.into_std().expect("is real"), TcpCongestion).expect("says which");
        assert!(algorithm.as_encoded_bytes().starts_with(b"reno"), "{algorithm:?}");
    }
}
