//! Compares topic configs and detects changes that could delete records.

use std::collections::BTreeMap;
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

/// Returns the topic-level overrides among `all`.
pub fn overrides(all: &[ConfigEntry]) -> Configs {
    let own = all.iter().filter(|entry| entry.source == ConfigSource::Topic);
    own.filter_map(|entry| Some((entry.name.clone(), entry.value.clone()?))).collect()
}

/// Compares two values of a topic config. Brokers normalize whitespace in lists and the case of
/// booleans.
pub fn values_equal(name: &str, one: &str, other: &str) -> bool {
    let value = |text| crate::config::check(Scope::Topic, name, text).ok();
    items(one).eq(items(other)) || value(one).is_some_and(|one| Some(one) == value(other))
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
            ("x", "a", " a"),
        ] {
            assert!(values_equal(name, one, other) && !values_equal(name, one, "true"), "{name}");
        }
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
