//! What the proxy connects to, and the conditions under which it may start.

use std::net::SocketAddr;
use std::path::PathBuf;

use axum::http::Uri;
use tokio::runtime::Runtime;

use crate::client::{Acks, ClientConfig, LoginMechanism};
use crate::net::http_server::ServerTls;
use crate::registry::RegistryClient;
use crate::tools::Reporter;
use crate::types::address::is_loopback;

/// Stands for every origin, or for every host name.
pub(super) const ANY: &str = "*";

/// What the proxy connects to, and whom it serves.
pub struct RestConfig {
    /// The client config. If it uses SASL, each caller's credentials replace its own.
    pub client: ClientConfig,
    /// The schema registry.
    pub registry: Option<RegistryClient>,
    /// Serves HTTPS instead of HTTP.
    pub tls: Option<ServerTls>,
    /// The origins whose pages may send requests, from [`parse_origin`].
    pub allowed_origins: Vec<String>,
    /// The names that the `Host` header may have, besides `localhost` and IP addresses.
    pub allowed_hosts: Vec<String>,
    /// Whether to listen beyond loopback without authentication.
    pub allows_anonymous: bool,
    /// Whether to take passwords beyond loopback without TLS.
    pub allows_http: bool,
    /// Whether to write records that are older than the retention of their topic.
    pub allows_expired: bool,
    /// The klog binary, which runs jq workers.
    pub program: PathBuf,
    /// The multi-threaded runtime that serves the proxy. Writers block on it.
    pub runtime: &'static Runtime,
    /// Receives warnings about topics.
    pub reporter: Box<dyn Reporter + Send>,
}

/// Why the proxy does not start.
#[derive(Debug, thiserror::Error)]
pub enum RestConfigError {
    /// The client config has no mechanism for which a caller could supply the secret.
    #[error(
        "callers would act with the proxy's own credentials, because the connection to the brokers \
         does not use SASL with PLAIN, SCRAM or OAUTHBEARER"
    )]
    OwnCredentials,
    /// The address is not loopback, and the brokers have no users.
    #[error("anyone who can reach {0} could read, write and delete topics")]
    Anonymous(SocketAddr),
    /// The address is not loopback, and the proxy has no certificate.
    #[error("passwords would reach {0} unencrypted")]
    PlainProxy(SocketAddr),
    /// The brokers use TLS, but this registry on another machine does not.
    #[error("passwords would reach the schema registry at {0} unencrypted")]
    PlainRegistry(String),
    /// Every origin is allowed, and callers have passwords.
    #[error("any web page could write with a password that its visitor's browser has stored")]
    AnyOrigin,
    /// The producer would report records that the topic may lose.
    #[error("a response must mean that a record is stored, which needs acks=all")]
    WeakAcks,
}

impl RestConfig {
    /// Returns whether callers authenticate as Kafka users.
    pub fn has_logins(&self) -> bool {
        self.client.security.login
    }

    /// Returns whether callers send bearer tokens instead of passwords.
    pub(super) fn takes_tokens(&self) -> bool {
        self.client.security.mechanism == Some(LoginMechanism::OAuthBearer)
    }

    pub(super) fn check(&self, address: SocketAddr) -> Result<(), RestConfigError> {
        if self.client.producer.acks != Acks::All {
            return Err(RestConfigError::WeakAcks);
        }
        let security = &self.client.security;
        let is_exposed = !address.ip().is_loopback();
        if !self.has_logins() {
            if security.tls && (security.own.source.is_some() || security.own.key.is_some()) {
                return Err(RestConfigError::OwnCredentials);
            }
            if is_exposed && !self.allows_anonymous {
                return Err(RestConfigError::Anonymous(address));
            }
            return Ok(());
        }

        let takes_secrets = matches!(
            security.mechanism,
            Some(LoginMechanism::Password(_) | LoginMechanism::OAuthBearer)
        );
        if !takes_secrets {
            return Err(RestConfigError::OwnCredentials);
        }
        // A plain POST needs no preflight, and a browser adds the password that it has stored.
        if self.allowed_origins.iter().any(|origin| origin == ANY) {
            return Err(RestConfigError::AnyOrigin);
        }
        if self.allows_http {
            return Ok(());
        }
        if is_exposed && self.tls.is_none() {
            return Err(RestConfigError::PlainProxy(address));
        }
        let registry = self.registry.iter().filter(|registry| registry.takes_sasl_passwords());
        let mut urls = registry.flat_map(|registry| registry.url().split(','));
        match urls.find(|url| is_plain_and_remote(url)) {
            Some(url) if security.tls => Err(RestConfigError::PlainRegistry(url.to_owned())),
            Some(_) | None => Ok(()),
        }
    }
}

/// Spells an origin as browsers do. Returns `None` unless `text` is an origin or `*`.
pub fn parse_origin(text: &str) -> Option<String> {
    if text == ANY {
        return Some(text.to_owned());
    }
    let uri: Uri = text.parse().ok()?;
    if text.contains(['@', '?', '#', '*']) || uri.path() != "/" {
        return None;
    }
    let scheme = uri.scheme_str()?;
    let origin = match (scheme, uri.port_u16()) {
        ("http", Some(80)) | ("https", Some(443)) => format!("{scheme}://{}", uri.host()?),
        _ => format!("{scheme}://{}", uri.authority()?),
    };
    Some(origin.to_ascii_lowercase())
}

fn is_plain_and_remote(url: &str) -> bool {
    let is_local = url.parse::<Uri>().is_ok_and(|uri| uri.host().is_some_and(is_loopback));
    url.starts_with("http:") && !is_local
}
