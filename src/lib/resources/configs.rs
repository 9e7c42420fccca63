//! Parses the mappings of broker, topic and group configs.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Deserializer, Error, MapAccess, Visitor};
use serde::{Deserialize, Serialize, Serializer};

use crate::config::yaml::Scalar;
use crate::config::{self, ConfigError, Scope};

/// The configs of one group. They are not validated, because other brokers know other keys.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(transparent)]
pub struct GroupConfigs(
    #[serde(deserialize_with = "unchecked_keys", serialize_with = "unquoted")]
    pub  BTreeMap<String, String>,
);

pub(crate) fn broker_keys<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, String>, D::Error> {
    deserializer.deserialize_any(ConfigsVisitor { scope: Some(Scope::Broker) })
}

/// Validates each config as it is parsed, so that an error names the line of the invalid one.
struct ConfigsVisitor {
    /// `None` skips validation, for brokers that may support configs that klog does not know.
    scope: Option<Scope>,
}

impl<'de> Visitor<'de> for ConfigsVisitor {
    type Value = BTreeMap<String, String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a mapping of configs, such as {num.partitions: 3}")
    }

    fn visit_unit<E: Error>(self) -> Result<Self::Value, E> {
        Ok(BTreeMap::new())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut settings = BTreeMap::new();
        while let Some(name) = map.next_key::<String>()? {
            let checked = |text: &str| {
                let checked = match self.scope {
                    Some(Scope::Broker) => config::check_start(&name, text),
                    Some(Scope::Topic) if is_foreign(&name, text) => Ok(()),
                    Some(scope @ (Scope::Topic | Scope::Group)) => {
                        config::check(scope, &name, text).map(drop)
                    }
                    None => Ok(()),
                };
                checked.map(|()| text.to_owned()).map_err(|error| error.to_string())
            };
            let value = map.next_value_seed(Scalar {
                name: &name,
                is_text: config::is_text(&name),
                parse: checked,
            })?;
            settings.insert(name, value);
        }
        Ok(settings)
    }
}

/// Returns whether other brokers may accept this topic config, although klog does not. A name that
/// is almost one of klog's, or that of a broker config, is a mistake instead.
pub(crate) fn is_foreign(name: &str, text: &str) -> bool {
    const TYPOS_MAX: usize = 2;
    match config::check(Scope::Topic, name, text) {
        Err(ConfigError::Unknown { .. }) => {
            let is_near = |known: &str| strsim::osa_distance(known, name) <= TYPOS_MAX;
            config::start_key(name).is_none()
                && !config::keys(Scope::Topic).any(|key| is_near(key.name))
        }
        // Kafka 3 allows smaller segments.
        Err(ConfigError::NotAllowed {
            name: "remote.storage.enable" | "segment.bytes", ..
        }) => true,
        Ok(_) | Err(_) => false,
    }
}

fn unchecked_keys<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, String>, D::Error> {
    deserializer.deserialize_any(ConfigsVisitor { scope: None })
}

pub(super) fn topic_keys<'de, D: Deserializer<'de>, const IS_FOR_KLOG: bool>(
    deserializer: D,
) -> Result<BTreeMap<String, String>, D::Error> {
    deserializer.deserialize_any(ConfigsVisitor { scope: IS_FOR_KLOG.then_some(Scope::Topic) })
}

/// Writes integers and booleans without the quotes that their text would need.
pub(super) fn unquoted<S: Serializer>(
    configs: &BTreeMap<String, String>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let value = |text: &str| match (text.parse::<i64>(), text.parse::<bool>()) {
        (Ok(number), _) if number.to_string() == text => serde_yaml::Value::from(number),
        (_, Ok(boolean)) => boolean.into(),
        _ => text.into(),
    };
    serializer.collect_map(configs.iter().map(|(name, text)| (name, value(text))))
}
