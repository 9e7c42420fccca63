//! Opens connections to brokers: name resolution, TCP, the proxy, TLS, version negotiation and
//! SASL.
//!
//! Only a [`Route`] turns an advertised address into an address to dial, and only [`dial`] opens a
//! socket.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;

use nix::libc::{EADDRNOTAVAIL, EAFNOSUPPORT, ECONNREFUSED, ENETUNREACH};

use tokio::time::timeout;

use super::blocking::run_detached;
use super::sasl::{CredentialProvider, Credentials, RATE_LIMITED};
use super::socks::SocksProxy;
use super::{Boxed, ClientConfig, ClientError, ConnectFailure, Connection, security};
use crate::host::net::TcpStream;
use crate::host::{Instant, JoinSet};
use crate::os::socket::{Keepalive, set_keepalive};
use crate::types::backoff;

/// How long an attempt runs alone before the next address or broker is tried in parallel (RFC
/// 8305).
pub(super) const ATTEMPT_DELAY: Duration = Duration::from_millis(250);
/// glibc gives each of up to three name servers five seconds.
const DNS_TIMEOUT_MIN: Duration = Duration::from_secs(12);
/// The idle time before the first TCP keepalive probe. Load balancers silently drop a connection
/// that is idle for a few minutes, and the next request would then wait for `request.timeout.ms`.
const KEEPALIVE_IDLE_S: u32 = 60;

/// Opens a client's connections, and holds the state that they share.
#[derive(Debug)]
pub struct Connector {
    credentials: Arc<CredentialProvider>,
}

/// The way to one broker.
struct Route {
    /// The advertised or bootstrap address. TLS verifies it, and errors name it.
    address: String,
    /// The replacement from `address.map`.
    mapped: Option<String>,
    proxy: Option<SocksProxy>,
}

impl Connector {
    pub fn new(config: &ClientConfig) -> Connector {
        Connector { credentials: Arc::new(CredentialProvider::new(config.route.proxy.clone())) }
    }

    /// Connects to the first IP address of `address` (`host:port`) that responds, and
    /// authenticates. Waits out a connection rate limit for up to `request.timeout.ms`.
    pub fn connect<'a>(
        &'a self,
        address: &'a str,
        config: &'a ClientConfig,
    ) -> Boxed<'a, Connection> {
        Box::pin(async move {
            let started = Instant::now();
            let time_limit = config.request_timeout.min(config.api_timeout);
            let mut attempt = 0;
            loop {
                let result = self.connect_once(address, config).await;
                let is_limited = matches!(
                    &result,
                    Err(ClientError::Disconnected { reason, .. }) if reason == RATE_LIMITED
                );
                let wait = backoff::CONNECTION_RATE_LIMIT.jittered(attempt);
                if !is_limited || started.elapsed() + wait >= time_limit {
                    return result;
                }
                attempt += 1;
                tokio::time::sleep(wait).await;
            }
        })
    }

    fn connect_once<'a>(
        &'a self,
        address: &'a str,
        config: &'a ClientConfig,
    ) -> Boxed<'a, Connection> {
        Box::pin(async move {
            let security = &config.security;
            let get_credentials = || Credentials::get(address, security, &self.credentials);
            // Commands run first, because a broker would close an unauthenticated connection while
            // one prompts for input.
            let early = if security.login && security.has_external_credentials() {
                Some(get_credentials().await?)
            } else {
                None
            };

            let route = Route {
                address: address.to_owned(),
                mapped: config.route.address_map.get(address),
                proxy: config.route.proxy.clone(),
            };
            let mut connection = self.open(Arc::new(route), config).await?;
            if security.login {
                let credentials = match early {
                    Some(credentials) => credentials,
                    None => get_credentials().await?,
                };
                connection.authenticate(security, &self.credentials, credentials).await?;
            }
            Ok(connection)
        })
    }

    async fn open(
        &self,
        route: Arc<Route>,
        config: &ClientConfig,
    ) -> Result<Connection, ClientError> {
        let dns_timeout = config.connect_timeout.max(DNS_TIMEOUT_MIN);
        let Ok(resolved) = timeout(dns_timeout, resolve(route.first_hop())).await else {
            let source = timed_out("the DNS lookup returned no address", dns_timeout);
            return Err(ClientError::Connect {
                address: route.address.clone(),
                source: route.blame_first_hop(source),
                cause: Some(ConnectFailure::DnsTimeout),
            });
        };

        let config = Arc::new(config.clone());
        let attempt = |candidate| handshake(candidate, Arc::clone(&route), Arc::clone(&config));
        let rank = |error: &_| {
            if let ClientError::Connect { source, .. } = error {
                Rank::of(source)
            } else {
                Rank::Other
            }
        };
        let result = match resolved {
            Ok(candidates) => race(candidates, attempt, rank)
                .await
                .map_err(|error| error.unwrap_or_else(|| route.first_hop_error(no_addresses()))),
            Err(source) => Err(route.first_hop_error(source)),
        };
        result.map_err(|error| route.explain(error))
    }
}

impl Route {
    /// Returns the address that this machine or the proxy connects to.
    fn target(&self) -> &str {
        self.mapped.as_ref().unwrap_or(&self.address)
    }

    /// Returns the address that this machine connects to.
    fn first_hop(&self) -> &str {
        self.proxy.as_ref().map_or(self.target(), |proxy| &proxy.address)
    }

    fn first_hop_error(&self, source: io::Error) -> ClientError {
        connect_error(&self.address, self.blame_first_hop(source))
    }

    /// Names the proxy in the error, if that is the first hop.
    fn blame_first_hop(&self, source: io::Error) -> io::Error {
        if let Some(proxy) = &self.proxy { proxy.unusable(&source) } else { source }
    }

    /// Adds the mapped address to a failure to connect.
    fn explain(&self, error: ClientError) -> ClientError {
        let Some(mapped) = &self.mapped else { return error };
        let ClientError::Connect { address, source, cause } = error else { return error };
        ClientError::Connect {
            address,
            source: io::Error::new(source.kind(), format!("mapped to {mapped}: {source}")),
            cause: cause.or(Some(ConnectFailure::MappedAddress)),
        }
    }
}

/// Connects to one IP address of a broker or of the proxy, and negotiates API versions.
///
/// Negotiation is part of the attempt, because a stalled process or a server of another protocol
/// also accepts TCP connections.
async fn handshake(
    candidate: SocketAddr,
    route: Arc<Route>,
    config: Arc<ClientConfig>,
) -> Result<Connection, ClientError> {
    let address = route.address.as_str();
    let failed = |source| connect_error(address, source);
    let expired = |what| failed(timed_out(what, config.connect_timeout));

    let dialed = timeout(config.connect_timeout, dial(candidate)).await;
    let dialed = dialed.unwrap_or_else(|_| Err(timed_out("no response", config.connect_timeout)));
    let mut stream = dialed.map_err(|source| route.first_hop_error(source))?;
    set_socket_options(&stream, &config).map_err(failed)?;
    if let Some(proxy) = &route.proxy {
        stream =
            proxy.tunnel(stream, route.target(), config.connect_timeout).await.map_err(failed)?;
    }

    let mut connection = if config.security.tls {
        let secured = timeout(
            config.connect_timeout,
            security::connect_tls(stream, address, &config.security),
        )
        .await;
        let stream = secured.map_err(|_| expired("no TLS handshake"))?.map_err(failed)?;
        Connection::start(stream, |stream| stream.get_ref().0.set_zero_linger(), address, &config)
    } else {
        Connection::start(stream, TcpStream::set_zero_linger, address, &config)
    };

    match timeout(config.connect_timeout, connection.negotiate_versions()).await {
        Ok(Err(ClientError::Timeout { .. })) | Err(_) => Err(expired("connected, but no response")),
        Ok(negotiated) => negotiated.map(|()| connection),
    }
}

/// Opens a bare TCP connection to `address` (`host:port`), without a timeout. Inter-broker
/// connections have their own handshake.
pub(super) async fn connect_tcp(address: &str) -> io::Result<TcpStream> {
    let candidates = resolve(address).await?;
    let result = race(candidates, dial, Rank::of).await;
    result.map_err(|error| error.unwrap_or_else(no_addresses))
}

/// Returns the socket addresses to dial for `address` (`host:port`).
async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(literal) = address.parse() {
        return Ok(vec![literal]);
    }
    let address = address.to_owned();
    run_detached("look-up", move || address.to_socket_addrs().map(Vec::from_iter)).await?
}

async fn dial(address: SocketAddr) -> io::Result<TcpStream> {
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

fn set_socket_options(stream: &TcpStream, config: &ClientConfig) -> io::Result<()> {
    let keepalive = Keepalive {
        is_enabled: config.keeps_alive,
        idle_s: KEEPALIVE_IDLE_S,
        interval_s: None,
        probes_count: None,
    };
    set_keepalive(stream, keepalive)?;
    stream.set_nodelay(true)
}

/// Starts an attempt for each address, at most [`ATTEMPT_DELAY`] apart, and returns the first
/// success ("Happy Eyeballs", RFC 8305).
///
/// Fails with the error of the highest rank, or with `None` if there are no addresses.
async fn race<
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
enum Rank {
    /// This machine has no route there, which is common for IPv6.
    NoRoute,
    /// Nothing listens there, but the server may listen on another address.
    Refused,
    /// A server may be running there.
    Other,
}

impl Rank {
    fn of(error: &io::Error) -> Rank {
        match error.raw_os_error() {
            Some(ENETUNREACH | EADDRNOTAVAIL | EAFNOSUPPORT) => Rank::NoRoute,
            Some(ECONNREFUSED) => Rank::Refused,
            Some(_) | None => Rank::Other,
        }
    }
}

fn connect_error(address: &str, source: io::Error) -> ClientError {
    // Only the TLS handshake reads from the broker before the connection is established.
    let is_eof = source.kind() == io::ErrorKind::UnexpectedEof;
    let cause =
        ConnectFailure::from_io(&source).or(is_eof.then_some(ConnectFailure::TlsHandshakeClosed));
    ClientError::Connect { address: address.to_owned(), source, cause }
}

fn timed_out(what: &str, after: Duration) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("{what} within {} ms", after.as_millis()))
}

fn no_addresses() -> io::Error {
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

    #[tokio::test]
    async fn keepalive_starts_before_a_load_balancer_drops_an_idle_connection() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("binds");
        let stream =
            TcpStream::connect(listener.local_addr().expect("is bound")).await.expect("connects");
        set_socket_options(&stream, &ClientConfig::default()).expect("is a socket");
        let stream = stream.into_std().expect("is real");
        assert_eq!(rustix::net::sockopt::socket_keepalive(&stream), Ok(true));
        assert!(rustix::net::sockopt::tcp_keepidle(&stream).is_ok_and(|idle| idle.as_secs() < 240));
    }
}
