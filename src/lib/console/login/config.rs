//! The conditions under which a console may ask for passwords.

use std::net::SocketAddr;

use crate::client::LoginMechanism;
use crate::console::ConsoleConfig;
use crate::console::public_url::is_remote;

/// Why a console cannot let users sign in.
#[derive(Debug, thiserror::Error)]
pub enum LoginConfigError {
    /// The client config has no SASL mechanism that takes a password.
    #[error("the connection to the brokers must use SASL with PLAIN or SCRAM")]
    NoPasswords,
    /// Browsers on other machines would use HTTP.
    #[error("passwords would reach the console unencrypted")]
    PlainConsole,
    /// The brokers use TLS, but this registry on another machine does not.
    #[error("passwords would reach the schema registry at {0} unencrypted")]
    PlainRegistry(String),
}

impl ConsoleConfig {
    /// Fails if users are to sign in at `address`, but cannot do so safely.
    pub fn check_login(&self, address: SocketAddr) -> Result<(), LoginConfigError> {
        if self.session_lifetime.is_none() {
            return Ok(());
        }
        let security = &self.client.security;
        if !security.login || !matches!(security.mechanism, Some(LoginMechanism::Password(_))) {
            return Err(LoginConfigError::NoPasswords);
        }

        let is_listener_safe = address.ip().is_loopback() || self.tls.is_some();
        let is_safe = match &self.public_url {
            Some(url) => url.is_https() || (is_listener_safe && !is_remote(&url.origin)),
            None => is_listener_safe,
        };
        if !is_safe {
            return Err(LoginConfigError::PlainConsole);
        }

        let registry = self.registry.iter().filter(|registry| registry.takes_sasl_passwords());
        let mut urls = registry.flat_map(|registry| registry.url().split(','));
        match urls.find(|url| url.starts_with("http:") && is_remote(url)) {
            Some(url) if security.tls => Err(LoginConfigError::PlainRegistry(url.to_owned())),
            Some(_) | None => Ok(()),
        }
    }
}
