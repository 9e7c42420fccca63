//! A client listener at run time: its advertised address, SASL mechanisms and TLS certificates.

use std::sync::Arc;

use crate::broker::config::ServerConfig;
use crate::broker::config::listeners::{
    ListenerConfig, MECHANISMS, Protocol, declared_users, listener_settings, set,
};
use crate::broker::error::StartError;
use crate::client::LoginMechanism;
use crate::config::{Settings, items_of};
use crate::security::{DeclaredUsers, SaslMechanism};
use crate::types::HostPort;

use super::oauth::TokenValidator;
use super::tls::Tls;

/// The runtime configuration of one client listener.
pub struct Listener {
    /// The listener name, in upper case.
    pub name: String,
    /// The configured advertised address, if any.
    pub advertise: Option<HostPort>,
    /// The enabled SASL mechanisms. If there are none, clients do not use SASL.
    pub sasl: Vec<LoginMechanism>,
    /// The users from the listener's JAAS config. If set, PLAIN accepts these instead of the
    /// cluster's users.
    pub declared: Option<DeclaredUsers>,
    /// The TLS configuration, or `None` for plaintext.
    pub tls: Option<Tls>,
    /// Set if the listener offers OAUTHBEARER.
    pub(crate) token_validator: Option<Arc<TokenValidator>>,
}

impl Listener {
    /// Builds all listeners, in the order of [`ServerConfig::listeners`]. Blocks.
    ///
    /// Only static configs apply, so that a dynamic change cannot lock all clients out.
    pub(crate) fn read_all(config: &ServerConfig) -> Result<Vec<Arc<Listener>>, StartError> {
        let mut listeners = Vec::new();
        for ListenerConfig { name, advertise, .. } in config.listeners() {
            let protocol = Protocol::of(&config.settings, &name)?;
            let settings = listener_settings(&config.settings, &name);
            let sasl = if protocol.has_sasl { sasl_mechanisms(&settings)? } else { Vec::new() };
            let declared = declared_users(&settings, &name)?;
            let offers_plain = sasl.contains(&LoginMechanism::Password(SaslMechanism::Plain));
            let declared = if offers_plain { declared } else { None };
            let token_validator = if sasl.contains(&LoginMechanism::OAuthBearer) {
                let validator = TokenValidator::new(&settings)
                    .map_err(|why| StartError::Failed(format!("listener {name}: {why}")))?;
                Some(Arc::new(validator))
            } else {
                None
            };
            let tls = if protocol.has_tls {
                Some(Tls::read(settings).map_err(StartError::Tls)?)
            } else {
                None
            };
            listeners.push(Arc::new(Listener {
                name,
                advertise,
                sasl,
                declared,
                tls,
                token_validator,
            }));
        }
        Ok(listeners)
    }

    /// Returns whether a client can connect even if the cluster has no SCRAM users.
    pub(crate) fn needs_no_users(&self) -> bool {
        self.sasl.is_empty()
            || self.sasl.contains(&LoginMechanism::OAuthBearer)
            || self.declared.as_ref().is_some_and(|users| !users.is_empty())
    }

    /// Returns whether clients can authenticate, with SASL or a certificate.
    pub(crate) fn authenticates_clients(&self) -> bool {
        !self.sasl.is_empty() || self.tls.as_ref().is_some_and(Tls::requests_client_certificates)
    }
}

fn sasl_mechanisms(settings: &Settings) -> Result<Vec<LoginMechanism>, StartError> {
    let unsupported = |name: &str| StartError::NoSuchLogin { name: name.to_owned() };
    let mechanisms = items_of(settings, MECHANISMS)
        .map(|name| LoginMechanism::of_name(name).ok_or_else(|| unsupported(name)));
    let mechanisms: Vec<LoginMechanism> = mechanisms.collect::<Result<_, _>>()?;
    // A value with only commas is a mistake, and must not disable authentication.
    if mechanisms.is_empty() {
        Err(unsupported(&format!("'{}'", set(settings, MECHANISMS).unwrap_or_default())))
    } else {
        Ok(mechanisms)
    }
}
