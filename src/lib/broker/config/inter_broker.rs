//! Configuration of TLS between nodes.

use super::ServerConfig;
use super::protocol_map::protocol_of;
use crate::config::{Settings, items_of};
use crate::types::{is_loopback, split_host_port};

/// The key that selects the [`TlsMode`].
pub const TLS_MODE: &str = "inter.broker.tls.mode";
/// Kafka's key for the protocol between brokers.
pub const PROTOCOL: &str = "security.inter.broker.protocol";
/// The keys that name listeners whose `ssl.*` overrides apply between nodes. The last takes
/// precedence.
pub const LISTENER_KEYS: [&str; 2] = ["inter.broker.listener.name", "controller.listener.names"];

/// Adjacent modes interoperate, so a running cluster can move by one step per rolling restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsMode {
    #[default]
    Disabled,
    /// Accepts TLS and plaintext, and connects in plaintext.
    Accept,
    /// Accepts TLS and plaintext, and connects with TLS.
    Connect,
    Require,
}

impl TlsMode {
    pub fn of(settings: &Settings) -> TlsMode {
        match items_of(settings, TLS_MODE).next() {
            None if key_requesting_tls(settings).is_some() => TlsMode::Require,
            None | Some("disabled") => TlsMode::Disabled,
            Some("accept") => TlsMode::Accept,
            Some("connect") => TlsMode::Connect,
            Some(_) => TlsMode::Require,
        }
    }
}

/// Returns the first of Kafka's configs that selects `SSL` or `SASL_SSL` between nodes.
pub fn key_requesting_tls(settings: &Settings) -> Option<&'static str> {
    let mut keys = [PROTOCOL].into_iter().chain(LISTENER_KEYS);
    keys.find(|key| items_of(settings, key).any(|name| has_tls(settings, name)))
}

/// Returns whether records would cross the network in plaintext only between the nodes, although no
/// config asks for that.
pub fn is_plaintext_by_omission(config: &ServerConfig) -> bool {
    let Some(cluster) = &config.cluster else { return false };
    let settings = &config.settings;
    let [brokers_listener, _] = LISTENER_KEYS;
    let has_chosen = [TLS_MODE, PROTOCOL, brokers_listener]
        .iter()
        .any(|key| items_of(settings, key).next().is_some());
    if has_chosen || TlsMode::of(settings) != TlsMode::Disabled {
        return false;
    }

    // The address of an inherited socket is unknown here, but the voters have one.
    let mut internal = cluster.voters.values().chain([&cluster.internal_listen]);
    let is_on_network =
        internal.any(|address| !address.starts_with("fd:") && !is_on_loopback(address));
    let (encrypted, plain): (Vec<_>, Vec<_>) =
        config.listeners().into_iter().partition(|listener| has_tls(settings, &listener.name));
    is_on_network
        && !encrypted.is_empty()
        && plain.iter().all(|listener| is_on_loopback(&listener.listen))
}

fn has_tls(settings: &Settings, listener: &str) -> bool {
    protocol_of(settings, listener).to_ascii_uppercase().ends_with("SSL")
}

fn is_on_loopback(address: &str) -> bool {
    is_loopback(split_host_port(address).map_or(address, |(host, _)| host))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::config::ClusterConfig;
    use crate::broker::config::listeners::{ListenerConfig, ListenerError};
    use crate::broker::peer::Secret;

    /// Returns the mode of a node with a TLS listener, or `None` if it must not start. `plain` is
    /// the address of a plaintext listener.
    fn mode(internal: &str, plain: Option<&str>, setting: &str) -> Option<TlsMode> {
        let mut config = ServerConfig { listen: "0.0.0.0:1".to_owned(), ..ServerConfig::default() };
        config.settings.insert("ssl.keystore.location".to_owned(), "node.pem".to_owned());
        if let Some((key, value)) = setting.split_once('=') {
            config.settings.insert(key.to_owned(), value.to_owned());
        }
        config.more_listeners.extend(plain.map(|listen| ListenerConfig {
            name: "PLAINTEXT".to_owned(),
            listen: listen.to_owned(),
            advertise: None,
        }));
        config.cluster = Some(ClusterConfig {
            internal_listen: "fd:4".to_owned(),
            voters: [(config.node_id, internal.to_owned())].into(),
            secret: Secret::new("secret").expect("not empty"),
        });
        match config.check_listeners() {
            Ok(()) => Some(TlsMode::of(&config.settings)),
            Err(ListenerError::PlaintextBetweenNodes) => None,
            Err(error) => panic!("{error}"),
        }
    }

    #[test]
    fn nodes_with_only_tls_clients_need_a_choice_to_use_plaintext_on_a_network() {
        for (internal, plain, setting, expected) in [
            ("k1:2", None, "", None),
            ("[2001:db8::1]:2", Some("localhost:3"), "", None),
            ("k1:2", None, "controller.listener.names=CONTROLLER", None),
            ("k1:2", None, "security.inter.broker.protocol=SSL", Some(TlsMode::Require)),
            ("k1:2", None, "inter.broker.listener.name=SSL", Some(TlsMode::Require)),
            ("k1:2", None, "inter.broker.tls.mode=accept", Some(TlsMode::Accept)),
            ("k1:2", None, "inter.broker.tls.mode=disabled", Some(TlsMode::Disabled)),
            ("k1:2", None, "security.inter.broker.protocol=PLAINTEXT", Some(TlsMode::Disabled)),
            ("k1:2", Some("0.0.0.0:3"), "", Some(TlsMode::Disabled)),
            ("127.0.0.1:2", None, "", Some(TlsMode::Disabled)),
            ("[::1]:2", None, "", Some(TlsMode::Disabled)),
        ] {
            assert_eq!(mode(internal, plain, setting), expected, "{internal} {plain:?} {setting}");
        }
    }
}
