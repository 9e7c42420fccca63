//! Compares topic configs and detects changes that could delete records.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::client::{
    AlterConfig, AlterOp, ConfigEntry, ConfigResource, ConfigSource, ConfigSynonym, concurrently,
};
use crate::config::{Layers, Scope, Settings, items};
use crate::tools::Endpoint;
use crate::types::TopicName;

/// The timeout for configs that are needed only for a warning. A hung broker must not block the
/// change itself.
pub const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(3);
/// The configs that control deletion.
const DELETION_CONFIGS: [&str; 3] = [CLEANUP_POLICY, "retention.bytes", "retention.ms"];
/// The configs that control how long compaction keeps obsolete records.
const COMPACTION_CONFIGS: [&str; 3] =
    ["delete.retention.ms", "max.compaction.lag.ms", "min.compaction.lag.ms"];
pub(crate) const CLEANUP_POLICY: &str = "cleanup.policy";
/// The end of the two configs that list throttled leaders and followers.
const THROTTLED_REPLICAS: &str = ".replication.throttled.replicas";

/// Topic configs by name.
pub type Configs = BTreeMap<String, String>;

/// Returns the effective values of `entries`.
pub fn effective(entries: &[ConfigEntry]) -> Configs {
    entries.iter().filter_map(|entry| Some((entry.name.clone(), entry.value.clone()?))).collect()
}

/// Returns the effective values after these changes of the topic. A value that the broker does not
/// report in advance counts as the one that retains least.
pub fn effective_after(entries: &[ConfigEntry], changes: &[AlterConfig]) -> Configs {
    let mut configs = effective(entries);
    for AlterConfig { name, op } in changes {
        let entry = entries.iter().find(|entry| entry.name == *name);
        let value = match op {
            AlterOp::Set(value) => Some(value.clone()),
            AlterOp::Delete | AlterOp::Append(_) | AlterOp::Subtract(_) => {
                entry.and_then(|entry| value_after(entry, op))
            }
        };
        match value {
            Some(value) => configs.insert(name.clone(), value),
            None if name == CLEANUP_POLICY => {
                configs.insert(name.clone(), "compact,delete".to_owned())
            }
            None if affects_retention(name) => configs.insert(name.clone(), "0".to_owned()),
            None => configs.remove(name),
        };
    }
    configs
}

/// Returns whether a config is a lasting setting of the topic itself.
///
/// A list of throttled replicas is not. It names the brokers of one reassignment, whose tool also
/// removes it. Only `*` is a standing policy.
pub fn is_override(entry: &ConfigEntry) -> bool {
    let is_reassignment_throttle =
        entry.name.ends_with(THROTTLED_REPLICAS) && entry.value.as_deref() != Some("*");
    entry.source == ConfigSource::Topic && !is_reassignment_throttle
}

/// Returns the lasting topic-level overrides among `all`.
pub fn overrides(all: &[ConfigEntry]) -> Configs {
    let own = all.iter().filter(|entry| is_override(entry));
    own.filter_map(|entry| Some((entry.name.clone(), entry.value.clone()?))).collect()
}

/// Returns the values that a topic has from its brokers.
pub fn inherited_values(all: &[ConfigEntry]) -> Configs {
    let inherited = all.iter().filter(|entry| entry.source != ConfigSource::Topic);
    inherited.filter_map(|entry| Some((entry.name.clone(), entry.value.clone()?))).collect()
}

/// Returns the overrides with which a topic keeps the same records on brokers with Kafka's
/// defaults.
pub fn portable_overrides(all: &[ConfigEntry]) -> Configs {
    let mut configs = inherited_values(all);
    configs.retain(|name, value| {
        let is_default = kafka_default(name).is_some_and(|it| values_equal(name, &it, value));
        acts_under(policy_of(all), name) && !is_default
    });
    configs.extend(overrides(all));
    configs
}

/// Returns the value of a topic config on a broker that sets nothing.
pub fn kafka_default(name: &str) -> Option<String> {
    let none = Settings::new();
    let layers = Layers { node: &none, cluster: &none, fixed: &none };
    Some(layers.own(crate::config::key(Scope::Topic, name)?, &none)?.to_string())
}

/// Compares two values of a topic config. Brokers normalize lists, numbers and the case of
/// booleans.
pub fn values_equal(name: &str, one: &str, other: &str) -> bool {
    let value = |text| crate::config::check(Scope::Topic, name, text).ok();
    let is_same_policy = name == CLEANUP_POLICY
        && BTreeSet::from_iter(items(one)) == BTreeSet::from_iter(items(other));
    items(one).eq(items(other))
        || is_same_policy
        || is_same_number(one.trim(), other.trim())
        || value(one).is_some_and(|one| Some(one) == value(other))
}

fn is_same_number(one: &str, other: &str) -> bool {
    // Large integers that differ can round to the same float.
    if let (Ok(one), Ok(other)) = (one.parse::<i128>(), other.parse::<i128>()) {
        return one == other;
    }
    one.parse::<f64>().is_ok_and(|one| other.parse::<f64>() == Ok(one))
}

/// Returns whether a config affects which records a topic retains.
pub fn affects_retention(name: &str) -> bool {
    DELETION_CONFIGS.contains(&name) || COMPACTION_CONFIGS.contains(&name)
}

/// Returns `cleanup.policy`, or an empty string if it is missing.
pub fn policy_of(entries: &[ConfigEntry]) -> &str {
    value_in(entries, CLEANUP_POLICY).unwrap_or_default()
}

/// Returns the value of the config `name`.
pub fn value_in<'a>(entries: &'a [ConfigEntry], name: &str) -> Option<&'a str> {
    entries.iter().find(|entry| entry.name == name)?.value.as_deref()
}

/// Returns whether `value` deletes records that `other` retains, under this `cleanup.policy`.
pub fn retains_less(policy: &str, name: &str, value: &str, other: &str) -> bool {
    match name {
        CLEANUP_POLICY => items(value).any(|policy| !other.contains(policy)),
        _ => acts_under(policy, name) && is_lower_limit(value, other),
    }
}

/// Returns the target configs that retain less than the source, each with the target and source
/// value.
pub fn lower_limits<'a>(
    targets: &'a [ConfigEntry],
    sources: &'a [ConfigEntry],
) -> impl Iterator<Item = (&'a ConfigEntry, &'a str, &'a str)> {
    let acts = |entry: &&ConfigEntry| {
        !entry.name.starts_with("retention.") || policy_of(targets).contains("delete")
    };
    targets.iter().filter(acts).filter_map(|entry| {
        let target = entry.value.as_deref()?;
        let source = value_in(sources, &entry.name)?;
        retains_less(policy_of(sources), &entry.name, target, source)
            .then_some((entry, target, source))
    })
}

/// Describes the topic defaults that retain less if the static broker config changes from `before`
/// to `after`.
pub fn lower_defaults(before: &Settings, after: &Settings) -> Vec<String> {
    let none = Settings::new();
    let lowered = crate::config::keys(Scope::Topic).filter_map(|key| {
        let value = |fixed| {
            Some(Layers { node: &none, cluster: &none, fixed }.own(key, &none)?.to_string())
        };
        let was = value(before)?;
        let is = value(after)?;
        // Any topic may be compacted.
        retains_less("compact", key.name, &is, &was)
            .then(|| format!("{}={is} (was {was})", key.name))
    });
    lowered.collect()
}

/// Deletion configs count under every policy, because they take effect if the policy changes.
fn acts_under(policy: &str, name: &str) -> bool {
    DELETION_CONFIGS.contains(&name)
        || (COMPACTION_CONFIGS.contains(&name) && policy.contains("compact"))
}

/// A negative limit means unlimited.
pub(in crate::tools) fn is_lower_limit(value: &str, other: &str) -> bool {
    let limit = |text: &str| {
        text.trim()
            .parse::<i64>()
            .ok()
            .and_then(|limit| u64::try_from(limit).ok())
            .unwrap_or(u64::MAX)
    };
    limit(value) < limit(other)
}

/// Fetches the configs of each topic. An entry is `None` if the request fails or exceeds
/// [`DESCRIBE_TIMEOUT`].
pub fn try_describe<'a>(
    endpoint: Endpoint<'_>,
    topics: impl IntoIterator<Item = &'a TopicName>,
) -> Vec<Option<Vec<ConfigEntry>>> {
    let admin = endpoint.client.admin().within(DESCRIBE_TIMEOUT);
    endpoint.wait(concurrently(
        topics
            .into_iter()
            .map(|topic| admin.try_configs_of(ConfigResource::topic(topic.as_str()), false)),
    ))
}

/// Returns whether `op` could delete records. An unknown resulting value counts as lower.
pub fn may_retain_less(policy: &str, entry: &ConfigEntry, op: &AlterOp) -> bool {
    let name = entry.name.as_str();
    let is = entry.value.as_deref().unwrap_or_default();
    value_after(entry, op)
        .map_or(acts_under(policy, name), |to| retains_less(policy, name, &to, is))
}

/// Returns the value after `op`, or `None` if the broker does not report the fallback value.
pub fn value_after(entry: &ConfigEntry, op: &AlterOp) -> Option<String> {
    let mut list: Vec<&str> = items(entry.value.as_deref().unwrap_or_default()).collect();
    match op {
        AlterOp::Set(value) => return Some(value.clone()),
        AlterOp::Delete if entry.source != ConfigSource::Topic => return entry.value.clone(),
        AlterOp::Delete => return inherited(entry),
        AlterOp::Append(more) => {
            list.extend(items(more).filter(|item| !list.contains(item)).collect::<Vec<_>>())
        }
        AlterOp::Subtract(less) => list.retain(|item| !items(less).any(|gone| gone == *item)),
    }
    Some(list.join(","))
}

/// Returns the broker-level value that applies without an override.
fn inherited(entry: &ConfigEntry) -> Option<String> {
    entry
        .synonyms
        .iter()
        .find(|synonym| synonym.source != ConfigSource::Topic && synonym.value.is_some())
        .and_then(synonym_as_topic_value)
}

/// Returns whether `source` sets the config, even if another source takes precedence.
pub fn is_set_by(entry: &ConfigEntry, source: ConfigSource) -> bool {
    entry.source == source || entry.synonyms.iter().any(|synonym| synonym.source == source)
}

/// Returns whether the change lowers the retention of topics on a broker with these configs.
/// `source` is the level that changes.
pub fn lowers_retention(
    entries: &[ConfigEntry],
    change: &AlterConfig,
    source: ConfigSource,
) -> bool {
    lowered_default(entries, change, source).is_some()
}

/// Like `lowers_retention`, and returns the topic config whose default changes with its new
/// value.
pub fn lowered_default(
    entries: &[ConfigEntry],
    change: &AlterConfig,
    source: ConfigSource,
) -> Option<(String, String)> {
    let fallbacks: &[&str] = if change.name == "log.retention.ms" {
        &["log.retention.minutes", "log.retention.hours"]
    } else {
        &[]
    };
    let names = [change.name.as_str()].into_iter().chain(fallbacks.iter().copied());
    let found = names.filter_map(|name| entries.iter().find(|entry| entry.name == name));
    let mut synonyms =
        found.flat_map(|entry| &entry.synonyms).filter(|synonym| synonym.value.is_some());
    let old = synonyms.clone().next().and_then(synonym_as_topic_value);
    let new = match &change.op {
        AlterOp::Set(value) | AlterOp::Append(value) | AlterOp::Subtract(value) => {
            Some(value.clone())
        }
        AlterOp::Delete => {
            synonyms.find(|synonym| synonym.source != source).and_then(synonym_as_topic_value)
        }
    };
    let name =
        change.name.strip_prefix("log.cleaner.").or_else(|| change.name.strip_prefix("log."))?;
    let new = new?;
    // Assume compaction, because any topic may be compacted.
    let is_lower = match old {
        Some(old) => retains_less("compact", name, &new, &old),
        None => entries.is_empty() && affects_retention(name),
    };
    is_lower.then(|| (name.to_owned(), new))
}

/// Converts a broker config value to its topic equivalent, turning hours and minutes into
/// milliseconds.
fn synonym_as_topic_value(synonym: &ConfigSynonym) -> Option<String> {
    let unit_ms = match synonym.name.rsplit('.').next() {
        Some("hours") => 3_600_000,
        Some("minutes") => 60_000,
        _ => return synonym.value.clone(),
    };
    // A negative limit means unlimited.
    Some(
        synonym
            .value
            .as_ref()?
            .trim()
            .parse::<i64>()
            .ok()?
            .saturating_mul(unit_ms)
            .max(-1)
            .to_string(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_the_same_however_it_is_written() {
        for (name, one, other) in [
            ("preallocate", "False", "false"),
            ("cleanup.policy", "compact, delete", "compact,delete"),
            ("cleanup.policy", "delete,compact", "compact,delete"),
            ("min.cleanable.dirty.ratio", "1", "1.0"),
            ("of.a.vendor", "0.0001", "1.0E-4"),
            ("x", "a", " a"),
        ] {
            assert!(values_equal(name, one, other) && !values_equal(name, one, "true"), "{name}");
        }
        assert!(!values_equal("flush.ms", "9223372036854775807", "9223372036854775806"));
    }

    #[test]
    fn portable_overrides_have_inherited_retention_and_no_throttle_of_a_reassignment() {
        let entry = |(name, value, source): (&str, &str, ConfigSource)| ConfigEntry {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            source,
            read_only: false,
            sensitive: false,
            synonyms: Vec::new(),
            documentation: None,
        };
        let entries = [
            ("cleanup.policy", "delete", ConfigSource::StaticBroker),
            ("delete.retention.ms", "5", ConfigSource::BrokerDefault),
            ("follower.replication.throttled.replicas", "0:4", ConfigSource::Topic),
            ("leader.replication.throttled.replicas", "*", ConfigSource::Topic),
            // Apache Kafka reports this source for `log.retention.hours`.
            ("retention.ms", "-1", ConfigSource::Default),
            ("segment.ms", "5", ConfigSource::BrokerDefault),
        ];
        assert_eq!(
            Vec::from_iter(portable_overrides(&entries.map(entry)).into_keys()),
            ["leader.replication.throttled.replicas", "retention.ms"]
        );
    }

    #[test]
    fn what_keeps_less() {
        for (name, less, more) in [
            (CLEANUP_POLICY, "compact,delete", "compact"),
            ("retention.ms", "9", "10"),
            ("retention.bytes", "0", "-1"),
            ("min.compaction.lag.ms", "0", "1"),
        ] {
            let is_less = |value, other| retains_less("compact", name, value, other);
            assert!(is_less(less, more) && !is_less(more, less) && !is_less(less, less), "{name}");
        }
        assert!(
            !retains_less("compact", "segment.ms", "1", "2")
                && !retains_less("delete", "min.compaction.lag.ms", "0", "1")
        );
    }
}
