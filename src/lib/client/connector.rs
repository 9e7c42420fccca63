//! Opens connections to brokers: name resolution, TCP, the proxy, TLS, version negotiation and
//! SASL.
//!
//! Only a [`Route`] turns an advertised address into an address to dial, and only [`dial()`] opens
//! a socket.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use super::sasl::{CredentialProvider, Credentials, RATE_LIMITED};
use super::{Boxed, ClientConfig, ClientError, ConnectFailure, Connection};
use crate::host::Instant;
use crate::host::net::TcpStream;
use crate::net::dial::{Rank, dial, no_addresses, race, resolve};
use crate::net::socks::SocksProxy;
use crate::os::socket::{Keepalive, set_keepalive};
use crate::security::tls::{connect_tls, explain};
use crate::types::backoff;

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

impl Connection {
    /// Opens a connection that belongs to no [`Client`](super::Client).
    pub async fn open(address: &str, config: &ClientConfig) -> Result<Connection, ClientError> {
        Connector::new(config).connect(address, config).await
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
            connect_tls(stream, address, &config.security.tls_client()),
        )
        .await;
        let secured =
            secured.unwrap_or_else(|_| Err(timed_out("no TLS handshake", config.connect_timeout)));
        let stream = secured.map_err(|source| tls_error(address, source))?;
        Connection::start(stream, |stream| stream.get_ref().0.set_zero_linger(), address, &config)
    } else {
        Connection::start(stream, TcpStream::set_zero_linger, address, &config)
    };

    match timeout(config.connect_timeout, connection.negotiate_versions()).await {
        Ok(Err(ClientError::Timeout { .. })) | Err(_) => Err(expired("connected, but no response")),
        Ok(negotiated) => negotiated.map(|()| connection),
    }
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

fn connect_error(address: &str, source: io::Error) -> ClientError {
    let cause = ConnectFailure::from_io(&source);
    ClientError::Connect { address: address.to_owned(), source, cause }
}

fn tls_error(address: &str, source: io::Error) -> ClientError {
    let cause = ConnectFailure::from_io(&source).unwrap_or(match source.kind() {
        io::ErrorKind::UnexpectedEof => ConnectFailure::TlsHandshakeClosed,
        io::ErrorKind::InvalidInput => ConnectFailure::TlsFiles,
        _ => ConnectFailure::Tls,
    });
    let address = address.to_owned();
    ClientError::Connect { address, source: explain(source), cause: Some(cause) }
}

fn timed_out(what: &str, after: Duration) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("{what} within {} ms", after.as_millis()))
}

#[cfg(test)]
mod tests {
    use super::*;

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
