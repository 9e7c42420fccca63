//! Opens TCP connections: resolves a host name, and races its addresses.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use nix::libc::{EADDRNOTAVAIL, EAFNOSUPPORT, ECONNREFUSED, ENETUNREACH};
use tokio::time::timeout;

use super::blocking::run_detached;
use crate::host::JoinSet;
use crate::host::net::TcpStream;

/// How long an attempt runs alone before the next address or broker is tried in parallel (RFC
/// 8305).
pub(crate) const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Opens a bare TCP connection to `address` (`host:port`), without a timeout. Inter-broker
/// connections have their own handshake.
pub(crate) async fn connect_tcp(address: &str) -> io::Result<TcpStream> {
    let candidates = resolve(address).await?;
    let result = race(candidates, dial, Rank::of).await;
    result.map_err(|error| error.unwrap_or_else(no_addresses))
}

/// Returns the socket addresses to dial for `address` (`host:port`).
pub(crate) async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(literal) = address.parse() {
        return Ok(vec![literal]);
    }
    let address = address.to_owned();
    run_detached("look-up", move || address.to_socket_addrs().map(Vec::from_iter)).await?
}

pub(crate) async fn dial(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    reject_self_connection(stream)
}

/// If nothing listens on a local port, the kernel may choose that port as the source port. The
/// socket then connects to itself, and a broker that starts later cannot bind the port.
fn reject_self_connection(stream: TcpStream) -> io::Result<TcpStream> {
    if stream
        .local_addr()
        .ok()
        .zip(stream.peer_addr().ok())
        .is_none_or(|(local, peer)| local != peer)
    {
        return Ok(stream);
    }
    // A normal close would keep the port in TIME_WAIT for a minute.
    stream.set_zero_linger()?;
    Err(io::Error::from_raw_os_error(ECONNREFUSED))
}

/// Starts an attempt for each address, at most [`ATTEMPT_DELAY`] apart, and returns the first
/// success ("Happy Eyeballs", RFC 8305).
///
/// Fails with the error of the highest rank, or with `None` if there are no addresses.
pub(crate) async fn race<
    T: Send + 'static,
    E: Send + 'static,
    F: Future<Output = Result<T, E>> + Send + 'static,
>(
    addresses: Vec<SocketAddr>,
    attempt: impl Fn(SocketAddr) -> F,
    rank: fn(&E) -> Rank,
) -> Result<T, Option<E>> {
    let mut addresses = addresses.into_iter();
    let mut attempts = JoinSet::new();
    let mut errors = Vec::new();
    loop {
        if let Some(address) = addresses.next() {
            attempts.spawn(attempt(address));
        }
        match timeout(ATTEMPT_DELAY, attempts.join_next()).await {
            Ok(Some(Ok(Ok(connected)))) => return Ok(connected),
            Ok(Some(Ok(Err(error)))) => errors.push(error),
            Ok(None) => return Err(errors.into_iter().max_by_key(rank)),
            Ok(Some(Err(_))) | Err(_) => (),
        }
    }
}

/// Ranks the errors of a host's IP addresses, from least to most informative.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rank {
    /// This machine has no route there, which is common for IPv6.
    NoRoute,
    /// Nothing listens there, but the server may listen on another address.
    Refused,
    /// A server may be running there.
    Other,
}

impl Rank {
    pub(crate) fn of(error: &io::Error) -> Rank {
        match error.raw_os_error() {
            Some(ENETUNREACH | EADDRNOTAVAIL | EAFNOSUPPORT) => Rank::NoRoute,
            Some(ECONNREFUSED) => Rank::Refused,
            Some(_) | None => Rank::Other,
        }
    }
}

pub(crate) fn no_addresses() -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, "the host name did not resolve to any address")
}

#[cfg(test)]
mod tests {
    use nix::libc::EHOSTUNREACH;

    use super::*;

    const HANGS: i32 = 1000;
    const SUCCEEDS: i32 = 0;

    /// Races simulated attempts, each of which fails with its port as the errno.
    async fn race_ports(ports: &[i32]) -> Result<(), Option<i32>> {
        let address =
            |port: &i32| SocketAddr::from(([127, 0, 0, 1], u16::try_from(*port).expect("a port")));
        let attempt = async |to: SocketAddr| match i32::from(to.port()) {
            HANGS => std::future::pending().await,
            SUCCEEDS => Ok(()),
            errno => Err(io::Error::from_raw_os_error(errno)),
        };
        race(ports.iter().map(address).collect(), attempt, Rank::of)
            .await
            .map_err(|error| error?.raw_os_error())
    }

    #[tokio::test]
    async fn a_hanging_address_does_not_block_the_others() {
        assert_eq!(race_ports(&[HANGS, ECONNREFUSED, SUCCEEDS]).await, Ok(()));
    }

    /// Brokers treat a refused connection as proof that a node is down.
    #[tokio::test]
    async fn a_host_refuses_only_if_all_routable_addresses_do() {
        for (low, high) in [(ENETUNREACH, ECONNREFUSED), (ECONNREFUSED, EHOSTUNREACH)] {
            assert_eq!(
                [race_ports(&[low, high]).await, race_ports(&[high, low]).await],
                [Err(Some(high)); 2]
            );
        }
    }

    #[tokio::test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
    async fn a_self_connection_is_refused_and_frees_its_port() {
        let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
        // No other test takes ports at this address.
        socket.bind("127.0.7.2:0".parse().expect("an address")).expect("binds");
        let address = socket.local_addr().expect("is bound");
        let stream = socket.connect(address).await.expect("connects to itself");
        let result = reject_self_connection(TcpStream::Real(stream));
        assert_eq!(result.err().map(|error| error.kind()), Some(io::ErrorKind::ConnectionRefused));
        std::net::TcpListener::bind(address).expect("the port is free");
    }
}
