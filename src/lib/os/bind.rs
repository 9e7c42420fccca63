//! Binds listeners so that both addresses of `localhost` reach them.
//!
//! Clients pick either address of `localhost`, and some never try the other. A listener on
//! 127.0.0.1 or 0.0.0.0 therefore gets a second socket on `[::1]`. It gets none on `[::]`, which
//! would expose it on public addresses that nobody asked for.

use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, ToSocketAddrs};
use std::task::Poll;

use rustix::net::{AddressFamily, SocketType, sockopt};

use super::{bridges, sys};
use crate::host::net::{self, TcpStream};

/// How many ports the system may offer for port 0 before one that is in use on `[::1]` is accepted.
const FREE_PORT_ATTEMPTS_MAX: usize = 8;

/// Another socket has a listener's port on `[::1]`. The listener still works over IPv4.
#[derive(Debug, thiserror::Error)]
#[error(
    "port {port} is in use on [::1], so clients of localhost:{port} may reach another program; \
     stop it, or choose another port"
)]
pub struct Ipv6LoopbackInUse {
    port: u16,
}

/// Binds a non-blocking listener to the first of `addresses` that works.
///
/// 127.0.0.1 is tried first, because [`bind_ipv6_loopback`] then adds the other address of
/// `localhost`.
pub fn bind_listener(addresses: impl ToSocketAddrs) -> io::Result<TcpListener> {
    let mut addresses: Vec<SocketAddr> = addresses.to_socket_addrs()?.collect();
    addresses.sort_by_key(|address| address.ip() != Ipv4Addr::LOCALHOST);
    let mut last_error =
        io::Error::new(io::ErrorKind::InvalidInput, "the host name has no address");
    for address in addresses {
        let bound =
            if address.port() == 0 { bind_free_port(address) } else { bind_exclusive(address) };
        match bound {
            Ok(listener) => return Ok(listener),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

/// Binds the non-blocking socket on `[::1]` for the listener at `address`.
///
/// Returns `None` if that is neither 127.0.0.1 nor 0.0.0.0, if one of the process's `configured`
/// listeners serves the port on `[::1]`, or if the system has no IPv6.
pub fn bind_ipv6_loopback(
    address: SocketAddr,
    configured: &[SocketAddr],
) -> Result<Option<TcpListener>, Ipv6LoopbackInUse> {
    let Some(loopback) = ipv6_loopback_of(address) else { return Ok(None) };
    let wildcard = SocketAddr::from((Ipv6Addr::UNSPECIFIED, address.port()));
    if configured.contains(&loopback) || configured.contains(&wildcard) {
        return Ok(None);
    }
    match bind_exclusive(loopback) {
        Ok(listener) => Ok(Some(listener)),
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            Err(Ipv6LoopbackInUse { port: address.port() })
        }
        // The error depends on whether the kernel, the interface or a sandbox lacks IPv6.
        Err(_) => Ok(None),
    }
}

/// Returns whether a listener at `address` would find its port in use on `[::1]`.
pub fn is_ipv6_loopback_in_use(address: SocketAddr) -> bool {
    ipv6_loopback_of(address).is_some_and(|loopback| is_in_use(loopback) || is_overlapped(loopback))
}

/// Accepts the connections of one listener from all of its sockets.
#[derive(Debug)]
pub struct Acceptor {
    address: SocketAddr,
    /// The socket that is polled first alternates, so that a busy one cannot starve the other.
    sockets: Vec<net::TcpListener>,
}

impl Acceptor {
    /// Registers non-blocking sockets with the current Tokio runtime.
    pub fn new(listener: TcpListener, ipv6_loopback: Option<TcpListener>) -> io::Result<Acceptor> {
        let address = listener.local_addr()?;
        let sockets = [listener].into_iter().chain(ipv6_loopback).map(net::TcpListener::from_std);
        Ok(Acceptor { address, sockets: sockets.collect::<io::Result<_>>()? })
    }

    /// Also listens on the container bridges, if this process belongs to a local cluster that
    /// exposes the listener there.
    pub fn with_requested_bridges(mut self) -> io::Result<Acceptor> {
        let port = self.address.port();
        if !bridges::is_bridged(port) {
            return Ok(self);
        }
        for ip in bridges::bridge_addresses()? {
            let socket = bind_exclusive((ip, port).into())
                .map_err(|error| io::Error::new(error.kind(), format!("{ip}:{port}: {error}")))?;
            self.sockets.push(net::TcpListener::from_std(socket)?);
        }
        Ok(self)
    }

    /// Listens in a simulation.
    #[cfg(test)]
    pub(crate) fn simulated(address: SocketAddr) -> io::Result<Acceptor> {
        let listener = crate::host::simulated::network::Listener::bind(address)?;
        Ok(Acceptor { address, sockets: vec![net::TcpListener::Simulated(listener)] })
    }

    /// Returns the address of the first socket.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Waits for the next connection. This is cancel safe.
    pub fn accept(&mut self) -> impl Future<Output = io::Result<(TcpStream, SocketAddr)>> {
        self.sockets.rotate_left(1);
        poll_fn(|context| {
            for socket in &self.sockets {
                if let Poll::Ready(accepted) = socket.poll_accept(context) {
                    return Poll::Ready(accepted);
                }
            }
            Poll::Pending
        })
    }

    /// Returns the sockets. Unless a connection has been awaited, the one at [`Acceptor::address`]
    /// is first.
    pub(crate) fn into_sockets(self) -> Vec<net::TcpListener> {
        self.sockets
    }
}

fn ipv6_loopback_of(address: SocketAddr) -> Option<SocketAddr> {
    let serves_localhost =
        address.ip() == Ipv4Addr::LOCALHOST || address.ip() == Ipv4Addr::UNSPECIFIED;
    serves_localhost.then_some(SocketAddr::from((Ipv6Addr::LOCALHOST, address.port())))
}

/// The system chooses a port for one address family, without regard to the other.
fn bind_free_port(address: SocketAddr) -> io::Result<TcpListener> {
    for _ in 1..FREE_PORT_ATTEMPTS_MAX {
        let listener = bind_exclusive(address)?;
        if !is_ipv6_loopback_in_use(listener.local_addr()?) {
            return Ok(listener);
        }
    }
    bind_exclusive(address)
}

/// The standard library sets `SO_REUSEADDR`, so connections in TIME_WAIT from a previous process do
/// not block the port.
fn bind_exclusive(address: SocketAddr) -> io::Result<TcpListener> {
    if is_overlapped(address) {
        return Err(rustix::io::Errno::ADDRINUSE.into());
    }
    let listener = TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Returns whether the system would let a listener at `address` share clients with another socket.
fn is_overlapped(address: SocketAddr) -> bool {
    sys::ALLOWS_OVERLAPPING_LISTENERS && address.port() != 0 && has_overlapping_socket(address)
}

/// Looks for a wildcard socket beside a specific `address`, or for a loopback socket beside a
/// wildcard.
fn has_overlapping_socket(address: SocketAddr) -> bool {
    let overlapping: &[IpAddr] = match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => &[IpAddr::V4(Ipv4Addr::LOCALHOST)],
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => {
            &[IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)]
        }
        IpAddr::V4(_) => &[IpAddr::V4(Ipv4Addr::UNSPECIFIED)],
        IpAddr::V6(_) => &[IpAddr::V6(Ipv6Addr::UNSPECIFIED)],
    };
    overlapping.iter().any(|ip| is_in_use(SocketAddr::new(*ip, address.port())))
}

/// Binds `address` briefly. The socket never listens, so no client can reach it.
fn is_in_use(address: SocketAddr) -> bool {
    let probe = || {
        let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
        let socket = rustix::net::socket(family, SocketType::STREAM, None)?;
        rustix::io::fcntl_setfd(&socket, rustix::io::FdFlags::CLOEXEC)?;
        sockopt::set_socket_reuseaddr(&socket, true)?;
        if address.is_ipv6() {
            sockopt::set_ipv6_v6only(&socket, true)?;
        }
        rustix::net::bind(&socket, &address)
    };
    probe() == Err(rustix::io::Errno::ADDRINUSE)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn only_listeners_that_serve_localhost_get_the_ipv6_loopback() {
        let second = |address: &str| {
            ipv6_loopback_of(address.parse().unwrap()).map(|loopback| loopback.to_string())
        };
        for address in ["127.0.0.1:7", "0.0.0.0:7"] {
            assert_eq!(second(address).as_deref(), Some("[::1]:7"));
        }
        for address in ["127.0.0.2:7", "192.0.2.1:7", "[::1]:7", "[::]:7"] {
            assert_eq!(second(address), None);
        }
    }

    /// Linux rejects an overlap by itself, so this calls the check that macOS needs.
    #[test]
    fn wildcard_and_loopback_listeners_overlap() {
        for (held, wanted) in [
            (Ipv4Addr::UNSPECIFIED, Ipv4Addr::LOCALHOST),
            (Ipv4Addr::LOCALHOST, Ipv4Addr::UNSPECIFIED),
        ] {
            let holder = bind_listener((held, 0)).unwrap();
            let port = holder.local_addr().unwrap().port();
            assert!(has_overlapping_socket((wanted, port).into()));
            assert!(
                !has_overlapping_socket((Ipv6Addr::LOCALHOST, port).into()),
                "the other address family is free"
            );
            assert_eq!(bind_listener((wanted, port)).unwrap_err().kind(), io::ErrorKind::AddrInUse);
        }
    }

    #[test]
    fn localhost_is_bound_by_its_ipv4_address() {
        let addresses: [SocketAddr; 2] =
            [(Ipv6Addr::LOCALHOST, 0).into(), (Ipv4Addr::LOCALHOST, 0).into()];
        assert_eq!(
            bind_listener(&addresses[..]).unwrap().local_addr().unwrap().ip(),
            Ipv4Addr::LOCALHOST
        );
    }
}
