//! Decides whether a `listener.name.NAME.*` config of a container is a leftover. Kafka ignores one
//! that applies to no listener, but a misspelled one would leave a listener open.

use crate::broker::ServerConfig;
use crate::broker::config::protocol_map::protocol_of;
use crate::config::{Settings, items_of, start_key};

/// The prefix of the configs of one listener.
pub const OVERRIDE_PREFIX: &str = "listener.name.";

/// Returns whether this config of one listener can be ignored without weakening any listener.
/// `unserved` names the listeners of `config` on which no node will listen.
pub fn is_stray(config: &ServerConfig, unserved: &[&str], key: &str, value: &str) -> bool {
    let Some(rest) = key.strip_prefix(OVERRIDE_PREFIX) else { return false };
    // This is a config of the whole broker with a wrong prefix, or it lacks the listener's name.
    if rest.contains("protocol.map") || start_key(rest).is_some() {
        return false;
    }
    let settings = &config.settings;
    let names = listener_names(config);
    let words = words_of(rest);
    let plain = rest.split_once('.').map_or("", |(_, plain)| plain);
    let has_layer = |name: &str| {
        let protocol = protocol_of(settings, name).to_ascii_lowercase();
        ["sasl", "ssl"].into_iter().any(|layer| rest.contains(layer) && protocol.contains(layer))
    };

    let owners = names.iter().filter(|name| words.starts_with(&words_of(name)));
    if let Some(owner) = owners.max_by_key(|name| name.len()) {
        let has_effect = start_key(key).is_some() && has_layer(owner);
        return !has_effect && unserved.contains(&owner.as_str());
    }
    let may_be_meant = |name: &String| {
        resembles(&words, name) || (has_layer(name) && would_change(settings, name, plain, value))
    };
    !names.iter().any(may_be_meant)
}

/// Returns the names of the listeners for clients and for other nodes.
fn listener_names(config: &ServerConfig) -> Vec<String> {
    let mut names = Vec::from_iter(config.listeners().into_iter().map(|listener| listener.name));
    for key in ["controller.listener.names", "inter.broker.listener.name"] {
        names.extend(items_of(&config.settings, key).map(str::to_ascii_uppercase));
    }
    names.push("CONTROLLER".to_owned());
    names
}

/// Returns whether the first of `words` are at most one typo away from a listener's name. Two
/// would make EXTERNAL of INTERNAL.
fn resembles(words: &[String], name: &str) -> bool {
    let name = words_of(name).concat();
    (1..words.len()).any(|count| strsim::osa_distance(&words[..count].concat(), &name) <= 1)
}

/// Returns whether a listener has no value of its own for `key`, and inherits another than `value`.
fn would_change(settings: &Settings, listener: &str, key: &str, value: &str) -> bool {
    let own = format!("{OVERRIDE_PREFIX}{}.{key}", listener.to_ascii_lowercase());
    !settings.contains_key(&own) && settings.get(key).map(String::as_str) != Some(value)
}

/// A variable's name does not show which separators a listener's name has.
fn words_of(name: &str) -> Vec<String> {
    name.split(['.', '_', '-']).map(str::to_ascii_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::ListenerConfig;

    #[test]
    fn override_is_stray_only_if_no_listener_could_need_it() {
        let listener = |name: &str| ListenerConfig {
            name: name.to_owned(),
            listen: String::new(),
            advertise: None,
        };
        let settings = [
            (
                "listener.security.protocol.map",
                "EXTERNAL:SASL_SSL,OPEN_HOST:PLAINTEXT,OPEN:PLAINTEXT,PEERS:SSL",
            ),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("listener.name.external.plain.sasl.jaas.config", "own"),
        ];
        let config = ServerConfig {
            listener_name: Some("EXTERNAL".to_owned()),
            more_listeners: ["OPEN_HOST", "OPEN", "PEERS"].map(listener).into(),
            settings: settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
            ..ServerConfig::default()
        };
        for (key, value, expected) in [
            ("internal.plain.sasl.jaas.config", "other", true),
            ("internal.sasl.enabled.mechanisms", "PLAIN", true),
            ("internal.security.protocol", "PLAINTEXT", true),
            // EXTERNAL may be meant.
            ("internal.sasl.enabled.mechanisms", "SCRAM-SHA-512", false),
            ("internal.ssl.client.auth", "required", false),
            ("extrnal.plain.sasl.jaas.config", "other", false),
            ("EXTERNAL.sasl.enabled.mechanisms", "PLAIN", false),
            ("external.ssl.client.auht", "required", false),
            ("openhost.sasl.enabled.mechanisms", "PLAIN", false),
            ("open.host.sasl.enabled.mechanisms", "PLAIN", false),
            ("controller.sasl.enabled.mechanisms", "PLAIN", false),
            ("security.protocol.map", "OPEN_HOST:SSL", false),
            ("sasl.enabled.mechanisms", "PLAIN", false),
            // No node listens on these.
            ("open.sasl.enabled.mechanisms", "PLAIN", true),
            ("peers.max.connections", "9", true),
            ("peers.ssl.keystore.location", "file", false),
        ] {
            let key = format!("{OVERRIDE_PREFIX}{key}");
            assert_eq!(is_stray(&config, &["OPEN", "PEERS"], &key, value), expected, "{key}");
        }
    }
}
