//! The security requirements of the listeners, for services that run in the broker's process.

use super::ServerConfig;
use super::listeners::{Protocol, listener_settings, set};
use crate::client::{LoginMechanism, SecurityConfig};
use crate::config::items;

impl ServerConfig {
    /// Returns the protocol of the first listener and its first password mechanism, without
    /// credentials.
    #[doc(hidden)]
    pub fn client_security(&self) -> SecurityConfig {
        let name = self.listeners().swap_remove(0).name;
        let Ok(protocol) = Protocol::of(&self.settings, &name) else {
            return SecurityConfig::default();
        };
        let settings = listener_settings(&self.settings, &name);
        let mut mechanisms = items(set(&settings, "sasl.enabled.mechanisms").unwrap_or_default())
            .filter_map(LoginMechanism::of_name);
        let mechanism = mechanisms
            .find(|mechanism| protocol.has_sasl && *mechanism != LoginMechanism::OAuthBearer);
        SecurityConfig {
            tls: protocol.has_tls,
            login: protocol.has_sasl,
            mechanism,
            ..SecurityConfig::default()
        }
    }

    /// Whether any client listener requires SASL or a client certificate.
    #[doc(hidden)]
    pub fn requires_authentication(&self) -> bool {
        self.listeners().iter().any(|listener| {
            let needs_certificate =
                set(&listener_settings(&self.settings, &listener.name), "ssl.client.auth")
                    == Some("required");
            Protocol::of(&self.settings, &listener.name)
                .is_ok_and(|protocol| protocol.has_sasl || (protocol.has_tls && needs_certificate))
        })
    }
}
