//! Broker, topic and group configs: the table of keys ([`KEYS`]), validation, and
//! precedence ([`Layers`]).

pub(crate) mod cordon;
#[cfg(feature = "console")]
pub mod properties;
pub(crate) mod share;
pub(crate) mod streams;
pub mod text;
pub(crate) mod unimplemented;
pub mod yaml;

mod broker;
mod keys;
mod layers;
mod reader;
mod topic;
mod units;
mod value;

use std::collections::BTreeMap;

use crate::types::limits::TEXT_BYTES_MAX;
use crate::types::shown_key;
pub use broker::{BrokerConfig, GroupConsumerConfig};
#[cfg(test)]
pub use keys::KEYS;
pub use keys::{Key, Scope, key, keys};
pub use layers::{ConfigLayer, Entry, Layers, OF_ALL_NODES};
pub use topic::{Compression, TimestampType, TopicConfig};
pub use units::{in_config_unit, parse_size, without_separators};
pub use value::{Kind, Rule, Value};

/// Config values as strings, by key name. Each should have passed [`Key::check`].
pub type Settings = BTreeMap<String, String>;

/// An invalid config.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The scope has no key with this name.
    #[error("Unknown {} config name: {}", scope_name(*scope), shown_key(name))]
    Unknown {
        /// The resource type.
        scope: Scope,
        /// The unknown name.
        name: String,
    },
    /// The value cannot be parsed as the key's type.
    #[error("Invalid value {value} for configuration {name}: {}", type_advice(*kind))]
    NotOfType {
        /// The key.
        name: &'static str,
        /// The value.
        value: String,
        /// The expected type.
        kind: Kind,
    },
    /// The value is of the right type, but not allowed.
    #[error("Invalid value {value} for configuration {name}: {allowed}")]
    NotAllowed {
        /// The key.
        name: &'static str,
        /// The value.
        value: String,
        /// A description of the valid values.
        allowed: String,
    },
    /// Two configs contradict each other.
    #[error("{low_name} ({low}) must not be more than {high_name} ({high})")]
    Conflict {
        /// The key that must not exceed the other.
        low_name: &'static str,
        /// The value of that key.
        low: i64,
        /// The key that is its upper bound.
        high_name: &'static str,
        /// The value of that key.
        high: i64,
    },
    /// The input is not of the form `key=value`.
    #[error("invalid config '{}': expected KEY=VALUE", shown_key(text))]
    NoSetting {
        /// The input.
        text: String,
    },
}

fn scope_name(scope: Scope) -> &'static str {
    match scope {
        Scope::Topic => "topic",
        Scope::Broker => "broker",
        Scope::Group => "group",
    }
}

fn type_advice(kind: Kind) -> String {
    match kind {
        Kind::Boolean => "Expected value to be either true or false".to_owned(),
        Kind::Int | Kind::Short | Kind::Long | Kind::Double => {
            format!("Not a number of type {}", kind.name())
        }
        Kind::Text | Kind::List | Kind::Class | Kind::Password => {
            format!("Not of type {}", kind.name())
        }
    }
}

impl Key {
    /// Whether klog accepts the key only for compatibility, so that setting it has no effect.
    pub fn is_ignored(&self) -> bool {
        self.doc.contains(". Ignored.")
    }

    /// Parses and validates a value.
    pub fn check(&self, text: &str) -> Result<Value, ConfigError> {
        let Some(value) = self.kind.parse(text) else {
            return Err(ConfigError::NotOfType {
                name: self.name,
                value: text.to_owned(),
                kind: self.kind,
            });
        };
        match self.rule.check(&value) {
            Ok(()) => Ok(value),
            Err(allowed) => {
                Err(ConfigError::NotAllowed { name: self.name, value: text.to_owned(), allowed })
            }
        }
    }
}

/// Like [`key`], but also finds the configs of Kafka that klog does not implement.
pub(crate) fn accepted_key(scope: Scope, name: &str) -> Option<&'static Key> {
    key(scope, name)
        .or_else(|| unimplemented::keys().find(|key| key.scope == scope && key.name == name))
}

/// Finds a key and checks a value for it.
pub fn check(scope: Scope, name: &str, text: &str) -> Result<Value, ConfigError> {
    let key =
        key(scope, name).ok_or_else(|| ConfigError::Unknown { scope, name: name.to_owned() })?;
    key.check(text)
}

/// Splits a comma-separated list, trimming the items and skipping empty ones.
pub fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Returns the [`items`] of a config, or none if it is not set.
pub fn items_of<'a>(settings: &'a Settings, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    items(settings.get(key).map_or("", String::as_str))
}

/// The key of a JAAS login module. On a broker, it is prefixed with a listener and a mechanism.
pub const JAAS: &str = "sasl.jaas.config";

/// Splits `listener.name.NAME.KEY` into the listener name and the key, if the key can be set per
/// listener (KIP-103).
///
/// Those are the TLS and OAUTHBEARER keys, `sasl.enabled.mechanisms` and
/// `MECHANISM.sasl.jaas.config`. They are static only.
pub fn of_listener(name: &str) -> Option<(&str, &str)> {
    let (listener, plain) = name.strip_prefix("listener.name.")?.split_once('.')?;
    let oauth_prefixes = ["sasl.oauthbearer.", "sasl.login.", "sasl.server.callback."];
    let is_oauth = oauth_prefixes.iter().any(|prefix| without_mechanism(plain).starts_with(prefix));
    (plain.starts_with("ssl.")
        || is_oauth
        || plain == "sasl.enabled.mechanisms"
        || plain.ends_with(JAAS))
    .then_some((listener, plain))
}

fn without_mechanism(name: &str) -> &str {
    if name.ends_with(JAAS) { JAAS } else { name.strip_prefix("oauthbearer.").unwrap_or(name) }
}

/// Looks up the key of a static broker config, which may have a listener prefix.
pub fn start_key(name: &str) -> Option<&'static Key> {
    accepted_key(
        Scope::Broker,
        of_listener(name).map_or(name, |(_, plain)| without_mechanism(plain)),
    )
}

/// Returns whether `name` is a known broker or topic key whose value is a string instead of a
/// number or a boolean.
pub fn is_text(name: &str) -> bool {
    let known = start_key(name).or_else(|| key(Scope::Topic, name));
    known.is_some_and(|key| {
        matches!(key.kind, Kind::Text | Kind::List | Kind::Class | Kind::Password)
    })
}

/// Validates a static broker config.
pub fn check_start(name: &str, text: &str) -> Result<(), ConfigError> {
    let key = start_key(name)
        .ok_or_else(|| ConfigError::Unknown { scope: Scope::Broker, name: name.to_owned() })?;
    // Responses carry the cluster ID as a string with a 16-bit length.
    if text.len() > TEXT_BYTES_MAX && key.name == "cluster.id" {
        let allowed = format!("Value must have at most {TEXT_BYTES_MAX} bytes");
        return Err(ConfigError::NotAllowed {
            name: key.name,
            value: format!("{text:.20}…"),
            allowed,
        });
    }
    unimplemented::check_plugin(key.name, text)?;
    key.check(text).map(drop)
}

/// Parses and validates a static broker config of the form `key=value`, as in `--set`, and adds it
/// to `settings`.
pub fn set(settings: &mut Settings, text: &str) -> Result<(), ConfigError> {
    let (name, value) =
        text.split_once('=').ok_or_else(|| ConfigError::NoSetting { text: text.to_owned() })?;
    let name = name.trim();
    let value = value.trim();
    check_start(name, value)?;
    settings.insert(name.to_owned(), value.to_owned());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_default_is_a_value_and_every_synonym_a_key() {
        for key in KEYS {
            if let Some(default) = key.default {
                key.check(default).unwrap_or_else(|error| panic!("{error}"));
            }
            for synonym in key.synonyms {
                assert!(
                    super::key(Scope::Broker, synonym.name).is_some(),
                    "{} of {}",
                    synonym.name,
                    key.name
                );
                let unit = synonym.name.rsplit('.').next();
                let factor = match unit {
                    Some("minutes") => 60_000,
                    Some("hours") => 3_600_000,
                    _ => 1,
                };
                assert_eq!(synonym.factor, factor, "{} of {}", synonym.name, key.name);
            }
        }
        let names: std::collections::BTreeSet<_> =
            KEYS.iter().map(|key| (key.scope, key.name)).collect();
        assert_eq!(names.len(), KEYS.len(), "the table has a duplicate key");
    }

    /// The CLI warns that a dynamic config has no effect if its description has a sentence that
    /// starts with "klog".
    #[test]
    fn only_ignored_dynamic_keys_have_a_remark() {
        for key in KEYS.iter().filter(|key| key.dynamic) {
            assert_eq!(key.doc.contains(". klog "), key.doc.contains(". Ignored."), "{}", key.name);
        }
    }

    /// Checks the error message for a topic config. An empty `expected` means that the value is
    /// valid.
    fn check_error(name: &str, value: &str, expected: &str) {
        let message = check(Scope::Topic, name, value)
            .map_or_else(|error| error.to_string(), |_| String::new());
        assert_eq!(message, expected, "{name}={value}");
    }

    #[test]
    fn errors_name_key_value_and_constraint() {
        let bad =
            |value, name, why| format!("Invalid value {value} for configuration {name}: {why}");
        check_error("no.such.key", "1", "Unknown topic config name: no.such.key");
        check_error(
            "retention.ms",
            "abc",
            &bad("abc", "retention.ms", "Not a number of type LONG"),
        );
        check_error("retention.ms", "", &bad("", "retention.ms", "Not a number of type LONG"));
        check_error("retention.ms", "-2", &bad("-2", "retention.ms", "Value must be at least -1"));
        check_error(
            "max.message.bytes",
            "99999999999",
            &bad("99999999999", "max.message.bytes", "Not a number of type INT"),
        );
        check_error(
            "segment.bytes",
            "1",
            &bad("1", "segment.bytes", "Value must be at least 1048576"),
        );
        check_error(
            "preallocate",
            "yes",
            &bad("yes", "preallocate", "Expected value to be either true or false"),
        );
        check_error(
            "cleanup.policy",
            "nonsense",
            &bad("nonsense", "cleanup.policy", "String must be one of: compact, delete"),
        );
        let codecs = "String must be one of: uncompressed, zstd, lz4, snappy, gzip, producer";
        check_error("compression.type", "brotli", &bad("brotli", "compression.type", codecs));
        check_error(
            "min.cleanable.dirty.ratio",
            "1.5",
            &bad("1.5", "min.cleanable.dirty.ratio", "Value must be no more than 1"),
        );
        check_error(
            "min.cleanable.dirty.ratio",
            "NaN",
            &bad("NaN", "min.cleanable.dirty.ratio", "Not a number of type DOUBLE"),
        );
        let level = "Value must be between 1 and 9 or equal to -1";
        check_error("compression.gzip.level", "0", &bad("0", "compression.gzip.level", level));
        let throttled = "leader.replication.throttled.replicas";
        check_error(
            throttled,
            "abc",
            &bad("abc", throttled, "Value must be '*' or a list of partition:broker pairs"),
        );
    }

    #[test]
    fn accepts_what_kafka_accepts() {
        for (name, value) in [
            ("retention.ms", " 1000 "),
            ("retention.ms", "-1"),
            ("preallocate", "TRUE"),
            ("cleanup.policy", "compact, delete"),
            ("cleanup.policy", ""),
            ("compression.gzip.level", "-1"),
            ("leader.replication.throttled.replicas", "0:1,1:2"),
            ("leader.replication.throttled.replicas", "*"),
        ] {
            check_error(name, value, "");
        }
    }

    #[test]
    fn set_validates_broker_configs() {
        let mut settings = Settings::new();
        set(&mut settings, "num.partitions=6").expect("a good setting");
        assert_eq!(settings["num.partitions"], "6");
        assert!(matches!(set(&mut settings, "num.partitions"), Err(ConfigError::NoSetting { .. })));
        assert!(
            set(&mut settings, "ssl.key.password:s3cret")
                .is_err_and(|error| !error.to_string().contains("s3cret"))
        );
        assert!(matches!(
            set(&mut settings, "num.partitions=0"),
            Err(ConfigError::NotAllowed { .. })
        ));
        assert!(matches!(set(&mut settings, "retention.ms=5"), Err(ConfigError::Unknown { .. })));
    }
}
