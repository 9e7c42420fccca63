//! Parses the `topics` key. Values are validated during deserialization, so that an error names the
//! line.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, Visitor};
use serde::{Deserialize, Serialize};

use super::configs::topic_keys;
use crate::config::yaml::{self, Scalar};
use crate::types::TopicName;

/// A topic to create if it does not exist.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topic {
    /// The topic name.
    pub name: String,
    /// The partition count, or `None` for the broker's default.
    pub partitions: Option<i32>,
    /// The replication factor, or `None` for the broker's default.
    pub replicas: Option<i16>,
    /// Topic configs.
    pub configs: BTreeMap<String, String>,
}

/// Lowers each replication factor that exceeds the number of nodes. Returns how many did.
pub fn cap_replicas(topics: &mut [Topic], nodes_count: usize) -> usize {
    let cap = Some(i16::try_from(nodes_count).unwrap_or(i16::MAX));
    let mut capped_count = 0;
    for topic in topics.iter_mut().filter(|topic| topic.replicas > cap) {
        topic.replicas = cap;
        capped_count += 1;
    }
    capped_count
}

/// Parses a YAML document whose only key is `topics`, in the format of `cluster.yaml`.
///
/// Topic configs are not validated, because the target may be any Kafka cluster.
///
/// # Errors
///
/// Returns a message that names the problem and its line.
pub fn declared_topics(text: &str) -> Result<Vec<Topic>, String> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Declared {
        #[serde(deserialize_with = "topics::<_, false>")]
        topics: Vec<Topic>,
    }
    yaml::read(text).map(|Declared { topics }| topics)
}

pub(crate) fn topics<'de, D: Deserializer<'de>, const IS_FOR_KLOG: bool>(
    deserializer: D,
) -> Result<Vec<Topic>, D::Error> {
    deserializer.deserialize_any(TopicsVisitor::<IS_FOR_KLOG>)
}

struct TopicsVisitor<const IS_FOR_KLOG: bool>;

impl<'de, const IS_FOR_KLOG: bool> Visitor<'de> for TopicsVisitor<IS_FOR_KLOG> {
    type Value = Vec<Topic>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a mapping of topics, such as {orders: {partitions: 6, replicas: 3}}")
    }

    fn visit_unit<E: Error>(self) -> Result<Self::Value, E> {
        Ok(Vec::new())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut topics = Vec::new();
        let name_of = |name: &str| {
            TopicName::new(name).map(|_| name.to_owned()).map_err(|error| error.to_string())
        };
        while let Some(name) = map.next_key_seed(NameSeed(name_of))? {
            let DescribedTopic { partitions, replicas, configs } =
                map.next_value::<Option<DescribedTopic<IS_FOR_KLOG>>>()?.unwrap_or_default();
            topics.push(Topic { name, partitions, replicas, configs });
        }
        Ok(topics)
    }
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct DescribedTopic<const IS_FOR_KLOG: bool> {
    #[serde(default, deserialize_with = "at_least_one")]
    partitions: Option<i32>,
    #[serde(default, deserialize_with = "at_least_one")]
    replicas: Option<i16>,
    #[serde(default, deserialize_with = "topic_keys::<_, IS_FOR_KLOG>")]
    configs: BTreeMap<String, String>,
}

fn at_least_one<'de, D: Deserializer<'de>, T: FromStr + PartialOrd + From<u8>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    let count = |text: &str| {
        let valid = text.parse().ok().filter(|count| *count >= T::from(1));
        valid.map(Some).ok_or_else(|| format!("invalid count '{text}': expected at least 1"))
    };
    parsed("the count", count).deserialize(deserializer)
}

/// Deserializes a scalar that is not free text, such as a number, with `parse`.
pub(crate) fn parsed<F>(name: &str, parse: F) -> Scalar<'_, F> {
    Scalar { name, is_text: false, parse }
}

/// Deserializes a name exactly as written, so that `1.50` is not read as a number.
pub(crate) struct NameSeed<F>(pub F);

impl<'de, T, F: FnOnce(&str) -> Result<T, String>> DeserializeSeed<'de> for NameSeed<F> {
    type Value = T;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<T, D::Error> {
        deserializer.deserialize_str(parsed("a name", self.0))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn declared_topics_accept_unknown_configs() {
        let read = declared_topics(
            "topics:\n  1.50:\n    replicas: 3\n    configs:\n      of.others: 1000\n  b: {}\n",
        )
        .unwrap();
        let configs = BTreeMap::from([("of.others".to_owned(), "1000".to_owned())]);
        assert_eq!(
            read[0],
            Topic { name: "1.50".to_owned(), partitions: None, replicas: Some(3), configs }
        );
        assert_eq!((read.len(), declared_topics("topics:\n")), (2, Ok(Vec::new())));
        // Generated files write an empty mapping as null.
        assert_eq!(declared_topics("topics: null"), Ok(Vec::new()));
        assert!(
            declared_topics(r#"{"topics": {"x": {"configs": null}}}"#).unwrap()[0]
                .configs
                .is_empty()
        );
        for (text, line, expected) in [
            ("topics:\n  a:\n    partition: 6\n", "line 3", "unknown field `partition`"),
            ("topics:\n  a:\n    replicas: 1\n    partitions: -2\n", "line 4", "at least 1"),
            ("topics:\n  a:\n    partitions: six\n", "line 3", "invalid count"),
            ("topics:\n  a: {}\n  'b c': {}\n", "line 3", "b c"),
            ("topics:\n  a: {}\n  a: {}\n", "line 3", "duplicate key"),
            ("topics:\n  a:\n    configs:\n      x: 1\n      x: 2\n", "line 5", "duplicate key"),
            ("topics:\n  a:\n    configs:\n      x: [1]\n", "line 4", "one value"),
            ("topic:\n  a: {}\n", "line 1", "unknown field `topic`"),
            ("topics:\n\ta\n", "line 2", ""),
            ("sasl.password=s3cret\n", "line 1", "found a string"),
        ] {
            let error = declared_topics(text).unwrap_err();
            assert!(
                error.contains(line) && error.contains(expected) && !error.contains("s3cret"),
                "{text:?}: {error}"
            );
        }
    }
}
