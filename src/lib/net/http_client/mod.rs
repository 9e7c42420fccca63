//! The blocking HTTP client for schema registries and OAuth providers, with failover and retries.
//!
//! Credentials reach only the configured host: the client follows no redirects and never sends
//! plain HTTP through a proxy that the environment names.

mod proxy;
mod socks;
mod tls;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
pub use ureq::http::Method;
use ureq::http::{Request, Response, StatusCode};
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{ConnectProxyConnector, Connector as _, TcpConnector};
use ureq::{Agent, AsSendBody, Body, Timeout};

use self::proxy::ProxyChoice;
use self::socks::SocksConnector;
use self::tls::TlsConnector;
use super::socks::SocksProxy;
use crate::security::Password;
use crate::security::tls::{TlsClientConfig, explain, tls_config, trust};
use crate::types::backoff::Backoff;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// A mistaken `Retry-After` must not block token and key requests for days.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(300);

/// A client of one service, which may have several URLs.
#[derive(Debug)]
pub struct HttpClient {
    servers: Vec<Server>,
    /// The index of the server that responded last.
    preferred: AtomicUsize,
    policy: HttpPolicy,
}

/// The limits of a service's requests.
#[derive(Clone, Copy, Debug)]
pub struct HttpPolicy {
    /// Limits each attempt. A retry begins only if it can be expected to end within this time of
    /// the first attempt.
    pub timeout: Duration,
    /// How many times all URLs are tried again after a 429 or 5xx response.
    pub retries: u32,
    pub backoff: Backoff,
    pub response_bytes_max: u64,
}

/// A base URL, and the headers that are sent only to it.
#[derive(Debug)]
pub struct HttpEndpoint {
    pub url: String,
    pub headers: Vec<(&'static str, Password)>,
    /// Whether the server runs on this machine, so that the proxy variables do not apply.
    pub is_local: bool,
}

/// The arguments of [`HttpClient::send_request`].
#[derive(Clone, Copy)]
pub struct HttpRequest<'a> {
    pub method: &'a Method,
    pub path: &'a str,
    pub body: Option<HttpBody<'a>>,
    /// Sent to the endpoints that have no such header of their own.
    pub authorization: Option<&'a Password>,
    /// Sent to every endpoint.
    pub headers: &'a [(&'static str, Password)],
    /// Recognises responses to retry, for a service that throttles with another status than 429.
    pub is_transient: Option<fn(&HttpResponse) -> bool>,
    /// Replaces [`HttpPolicy::timeout`].
    pub timeout: Option<Duration>,
}

/// A request body.
#[derive(Clone, Copy)]
pub struct HttpBody<'a> {
    pub content_type: &'static str,
    pub text: &'a str,
}

/// A response with any status.
#[derive(Debug)]
pub struct HttpResponse {
    pub status: StatusCode,
    /// How long the server asked the client to wait.
    pub retry_after: Option<Duration>,
    pub body: Vec<u8>,
}

#[derive(Debug)]
struct Server {
    endpoint: HttpEndpoint,
    /// An unusable proxy variable fails only the requests that need it.
    route: Result<(Agent, Option<ProxyChoice>), String>,
}

#[derive(Debug, thiserror::Error)]
#[error("{source} (through {proxy})")]
struct ProxiedError {
    source: io::Error,
    proxy: String,
}

impl HttpClient {
    /// Loads the TLS files of `security` if a URL uses HTTPS, and reads the proxy variables. Does
    /// not connect.
    pub fn new(
        endpoints: Vec<HttpEndpoint>,
        security: &TlsClientConfig,
        policy: HttpPolicy,
    ) -> io::Result<HttpClient> {
        HttpClient::with_proxy(endpoints, security, policy, None)
    }

    /// Like [`HttpClient::new`]. With `socks`, all requests go through that proxy, and the proxy
    /// variables do not apply.
    pub fn with_proxy(
        endpoints: Vec<HttpEndpoint>,
        security: &TlsClientConfig,
        policy: HttpPolicy,
        socks: Option<&SocksProxy>,
    ) -> io::Result<HttpClient> {
        let mut servers = Vec::new();
        for endpoint in endpoints {
            servers.push(Server::new(endpoint, security, socks)?);
        }
        Ok(HttpClient { servers, preferred: AtomicUsize::new(0), policy })
    }

    /// Sends a request for `path`, which is appended to the base URL. Returns the last response if
    /// the retries run out, and an error only if no server responded.
    pub fn send(
        &self,
        method: &Method,
        path: &str,
        body: Option<HttpBody<'_>>,
    ) -> io::Result<HttpResponse> {
        self.send_request(HttpRequest {
            method,
            path,
            body,
            authorization: None,
            headers: &[],
            is_transient: None,
            timeout: None,
        })
    }

    /// Like [`HttpClient::send`], with credentials that change over time.
    pub fn send_request(&self, request: HttpRequest<'_>) -> io::Result<HttpResponse> {
        let method = request.method;
        let deadline = Instant::now() + request.timeout.unwrap_or(self.policy.timeout);
        let mut round_began = Instant::now();
        let mut response = self.send_to_any(request)?;
        for retry in 0..self.policy.retries {
            let delay = self.policy.backoff.jittered(retry);
            let delay = delay.max(response.retry_after.unwrap_or_default());
            let retry_at = Instant::now() + delay;
            if !response.is_retriable(request) || retry_at + round_began.elapsed() > deadline {
                break;
            }
            while let Some(left) = retry_at.checked_duration_since(Instant::now()) {
                std::thread::park_timeout(left);
            }
            round_began = Instant::now();
            match self.send_to_any(request) {
                Ok(next) => response = next,
                // The server may be restarting.
                Err(error)
                    if *method != Method::DELETE
                        && error.kind() == io::ErrorKind::ConnectionRefused => {}
                Err(error) => return Err(error),
            }
        }
        Ok(response)
    }

    /// Tries each server in turn, without backoff.
    fn send_to_any(&self, request: HttpRequest<'_>) -> io::Result<HttpResponse> {
        let method = request.method;
        let first = self.preferred.load(Ordering::Relaxed);
        let mut outcome = Err(io::Error::other("no URL is configured"));
        for (index, server) in
            self.servers.iter().enumerate().cycle().skip(first).take(self.servers.len())
        {
            let send = || server.send(request, self.policy);
            let attempt = match send() {
                // The server may have closed a pooled connection.
                Err(error) if *method != Method::DELETE && is_disconnect(&error) => send(),
                attempt => attempt,
            };
            match attempt {
                Ok(response) if !response.is_retriable(request) => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return Ok(response);
                }
                Err(error)
                    if *method == Method::DELETE
                        && error.kind() != io::ErrorKind::ConnectionRefused =>
                {
                    return Err(error);
                }
                // A response explains more than a network error.
                Err(_) if outcome.is_ok() => {}
                attempt => outcome = attempt,
            }
        }
        outcome
    }
}

impl Server {
    fn new(
        endpoint: HttpEndpoint,
        security: &TlsClientConfig,
        socks: Option<&SocksProxy>,
    ) -> io::Result<Server> {
        let config = Agent::config_builder()
            .proxy(None)
            .max_redirects(0)
            .http_status_as_error(false)
            .timeout_connect(Some(CONNECT_TIMEOUT))
            .user_agent(concat!("klog/", env!("CARGO_PKG_VERSION")));
        let tls = if endpoint.url.starts_with("https:") {
            let loaded = tls_config(security, trust::provider())?;
            Some(TlsConnector(Arc::new(loaded)))
        } else {
            None
        };

        let route = match (socks.cloned().map(SocksConnector), tls) {
            (Some(socks), Some(tls)) => {
                Ok((Agent::with_parts(config.build(), socks.clone().chain(tls), socks), None))
            }
            (Some(socks), None) => {
                Ok((Agent::with_parts(config.build(), socks.clone(), socks), None))
            }
            (None, Some(tls)) => {
                let choice = if endpoint.is_local {
                    Ok(None)
                } else {
                    proxy::choose(&endpoint.url, &|name| std::env::var(name).ok())
                };
                choice.map(|choice| {
                    let proxy = choice.as_ref().map(|choice| choice.proxy.clone());
                    let config = config.proxy(proxy).build();
                    let connector =
                        ().chain(ConnectProxyConnector::default())
                            .chain(TcpConnector::default())
                            .chain(tls);
                    (Agent::with_parts(config, connector, DefaultResolver::default()), choice)
                })
            }
            (None, None) => Ok((config.build().new_agent(), None)),
        };
        Ok(Server { endpoint, route })
    }

    fn send(
        &self,
        HttpRequest { method, path, body, authorization, headers, timeout, .. }: HttpRequest<'_>,
        policy: HttpPolicy,
    ) -> io::Result<HttpResponse> {
        let timeout = timeout.unwrap_or(policy.timeout);
        let bytes_max = policy.response_bytes_max;
        let (agent, proxy) =
            self.route.as_ref().map_err(|reason| io::Error::other(reason.clone()))?;
        let exchange = || -> Result<HttpResponse, ureq::Error> {
            let mut request =
                Request::builder().method(method).uri(format!("{}{path}", self.endpoint.url));
            for (name, value) in self.endpoint.headers.iter().chain(headers) {
                request = request.header(*name, value.reveal());
            }
            if let Some(value) = authorization
                && self.endpoint.headers.iter().all(|(name, _)| *name != "authorization")
            {
                request = request.header("authorization", value.reveal());
            }

            let mut response = match body {
                Some(body) => {
                    let request = request.header("content-type", body.content_type);
                    run(agent, request.body(body.text)?, timeout)?
                }
                None => run(agent, request.body(())?, timeout)?,
            };

            let retry_after = response
                .headers()
                .get("retry-after")
                .and_then(|value| retry_after(value.to_str().ok()?, Timestamp::now()));
            let body = response.body_mut().with_config().limit(bytes_max).read_to_vec()?;
            Ok(HttpResponse { status: response.status(), retry_after, body })
        };

        exchange().map_err(|error| into_io(error, timeout)).map_err(|error| match proxy {
            Some(proxy) => io::Error::new(
                error.kind(),
                ProxiedError { source: error, proxy: proxy.to_string() },
            ),
            None => error,
        })
    }
}

impl HttpResponse {
    /// A DELETE that failed with 5xx may have been applied, and repeating it could delete something
    /// else, such as the next "latest" version.
    fn is_retriable(&self, request: HttpRequest<'_>) -> bool {
        if request.is_transient.is_some_and(|is_transient| is_transient(self)) {
            return true;
        }
        let is_transient =
            self.status.is_server_error() && self.status != StatusCode::NOT_IMPLEMENTED;
        self.status == StatusCode::TOO_MANY_REQUESTS
            || (is_transient && *request.method != Method::DELETE)
    }
}

fn run(
    agent: &Agent,
    request: Request<impl AsSendBody>,
    timeout: Duration,
) -> Result<Response<Body>, ureq::Error> {
    agent.run(agent.configure_request(request).timeout_global(Some(timeout)).build())
}

/// Replaces the text of ureq's timeouts, which is "timeout: global".
fn into_io(error: ureq::Error, timeout: Duration) -> io::Error {
    let message = match error {
        ureq::Error::Timeout(Timeout::Connect) => {
            format!("no connection within {} s", CONNECT_TIMEOUT.as_secs())
        }
        ureq::Error::Timeout(_) => format!("no response within {} s", timeout.as_secs_f64()),
        error => return explain(error.into_io()),
    };
    io::Error::new(io::ErrorKind::TimedOut, message)
}

fn is_disconnect(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
}

/// Parses a `Retry-After` header: seconds, or a date (RFC 9110, section 10.2.3).
fn retry_after(value: &str, now: Timestamp) -> Option<Duration> {
    let delay = match value.trim().parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => DateTimeParser::new()
            .parse_timestamp(value)
            .ok()?
            .duration_since(now)
            .try_into()
            .ok()?,
    };
    Some(delay.min(RETRY_AFTER_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let now: Timestamp = "2026-03-04T10:00:00Z".parse().expect("is a timestamp");
        for (value, expected_s) in [
            ("7", Some(7)),
            ("18446744073709551615", Some(300)),
            ("Wed, 04 Mar 2026 10:00:30 GMT", Some(30)),
            ("Wed, 04 Mar 2026 09:00:00 GMT", None),
            ("-1", None),
            ("soon", None),
        ] {
            assert_eq!(retry_after(value, now), expected_s.map(Duration::from_secs), "{value}");
        }
    }
}
