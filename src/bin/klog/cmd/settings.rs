//! Settings of topics and brokers, for every verb that shows, compares or changes them: their words, and which changes cost records.

use std::collections::BTreeSet;
use std::time::Duration;

use klog::client::{AlterConfig, AlterOp, ConfigEntry, ConfigResource, ConfigSource, ConfigSynonym, together};
use klog::config::{Layers, Scope, Settings};
use klog::types::TopicName;
use serde_json::{Value, json};

use crate::flags::items;
use crate::output::Talk;
use crate::report::or_dash;
use crate::session::Session;

/// How long settings are waited for that only a warning depends on: a broker may hang, and be the reason for a change.
pub const TOLD_WITHIN: Duration = Duration::from_secs(3);
/// The settings by which a topic deletes records.
const DELETING: [&str; 3] = [POLICY, "retention.bytes", "retention.ms"];
/// For how long a compacted topic keeps what is outdated.
const COMPACTING: [&str; 3] = ["delete.retention.ms", "max.compaction.lag.ms", "min.compaction.lag.ms"];
/// Whether a topic deletes by age and size, compacts, or both.
pub const POLICY: &str = "cleanup.policy";

/// The value as it is shown.
pub fn value_of(entry: &ConfigEntry) -> String {
    match (&entry.value, entry.sensitive) {
        (_, true) => "(hidden)".to_owned(),
        (Some(value), false) if value.is_empty() => "\"\"".to_owned(),
        (value, false) => or_dash(value.as_ref()),
    }
}

/// The word for where a value comes from.
pub fn source_of(source: ConfigSource) -> &'static str {
    match source {
        ConfigSource::Default => "default",
        ConfigSource::Topic => "topic",
        ConfigSource::Broker => "broker",
        ConfigSource::BrokerDefault => "all brokers",
        ConfigSource::StaticBroker => "broker file",
        ConfigSource::Group => "group",
        ConfigSource::Other => "other",
    }
}

/// A setting as scripts read it.
pub fn config_json(entry: &ConfigEntry) -> Value {
    json!({ "name": entry.name, "value": entry.value, "source": source_of(entry.source), "read_only": entry.read_only, "sensitive": entry.sensitive })
}

/// Whether two texts are one value of a topic's setting: brokers write lists without blanks, and `false` in small letters.
pub fn is_same(name: &str, one: &str, other: &str) -> bool {
    let value = |text| klog::config::check(Scope::Topic, name, text).ok();
    items(one).eq(items(other)) || value(one).is_some_and(|one| Some(one) == value(other))
}

/// Whether a setting says which records a topic keeps.
pub fn is_limit(name: &str) -> bool {
    DELETING.contains(&name) || COMPACTING.contains(&name)
}

/// The `cleanup.policy` among a topic's settings.
pub fn policy_of(entries: &[ConfigEntry]) -> &str {
    value_in(entries, POLICY).unwrap_or_default()
}

/// The value of one of them.
pub fn value_in<'a>(entries: &'a [ConfigEntry], name: &str) -> Option<&'a str> {
    entries.iter().find(|entry| entry.name == name)?.value.as_deref()
}

/// Whether a setting has a topic of that `cleanup.policy` delete records that it would keep with the other value.
pub fn keeps_less(policy: &str, name: &str, value: &str, other: &str) -> bool {
    match name {
        POLICY => items(value).any(|policy| !other.contains(policy)),
        _ => acts_under(policy, name) && is_lower_limit(value, other),
    }
}

/// The settings of a target by which it keeps less than its source, each with both values.
pub fn lower_limits<'a>(
    targets: &'a [ConfigEntry],
    sources: &'a [ConfigEntry],
) -> impl Iterator<Item = (&'a ConfigEntry, &'a str, &'a str)> {
    let acts = |entry: &&ConfigEntry| !entry.name.starts_with("retention.") || policy_of(targets).contains("delete");
    targets.iter().filter(acts).filter_map(|entry| {
        let (target, source) = (entry.value.as_deref()?, value_in(sources, &entry.name)?);
        keeps_less(policy_of(sources), &entry.name, target, source).then_some((entry, target, source))
    })
}

/// The settings by which topics keep less where their node starts with `after` in place of `before`, each in words with both values.
pub fn lower_defaults(before: &Settings, after: &Settings) -> Vec<String> {
    let none = Settings::new();
    let lowered = klog::config::keys(Scope::Topic).filter_map(|key| {
        let value = |fixed| Some(Layers { node: &none, cluster: &none, fixed }.own(key, &none)?.to_string());
        let (was, is) = (value(before)?, value(after)?);
        // Any of them may be compacted.
        keeps_less("compact", key.name, &is, &was).then(|| format!("{}={is} (was {was})", key.name))
    });
    lowered.collect()
}

/// Retention counts under any policy: it is what a topic goes by once that is changed.
fn acts_under(policy: &str, name: &str) -> bool {
    DELETING.contains(&name) || (COMPACTING.contains(&name) && policy.contains("compact"))
}

/// Below 0 there is no limit.
fn is_lower_limit(value: &str, other: &str) -> bool {
    let limit = |text: &str| text.trim().parse::<i64>().ok().and_then(|limit| u64::try_from(limit).ok()).unwrap_or(u64::MAX);
    limit(value) < limit(other)
}

/// Names and values of the changes that give a value.
pub fn set_by(changes: &[AlterConfig]) -> impl Iterator<Item = (&str, &str)> {
    changes
        .iter()
        .filter_map(|change| if let AlterOp::Set(value) = &change.op { Some((change.name.as_str(), value.as_str())) } else { None })
}

/// A node of klog's takes every setting of Kafka's, and says in its text where it does otherwise. `described` has to have those texts.
pub fn tell_remarks<'a>(described: &[ConfigEntry], talk: Talk, set: impl IntoIterator<Item = (&'a str, &'a str)>) {
    let is_what_it_does = |name: &str, value: &str| match name.strip_prefix("log.").unwrap_or(name) {
        "compression.lz4.level" | "cleaner.threads" | "num.replica.fetchers" => value == "1",
        "file.delete.delay.ms" | "segment.delete.delay.ms" => value == "0",
        "local.retention.ms" | "local.retention.bytes" => value == "-2",
        _ => value.eq_ignore_ascii_case("false"),
    };
    let odd: BTreeSet<&str> = set.into_iter().filter(|(name, value)| !is_what_it_does(name, value)).map(|(name, _)| name).collect();
    for entry in described.iter().filter(|entry| odd.contains(entry.name.as_str())) {
        if let Some((_, remark)) = entry.documentation.as_deref().and_then(|text| text.split_once(". klog ")) {
            talk.note(format!("{} has no effect: klog {remark}", entry.name));
        }
    }
}

/// The settings of each of these topics, for a warning: `None` where they are refused, or not told within [`TOLD_WITHIN`].
pub fn if_told<'a>(session: &Session, topics: impl IntoIterator<Item = &'a TopicName>) -> Vec<Option<Vec<ConfigEntry>>> {
    let admin = session.client.admin().within(TOLD_WITHIN);
    session.wait(together(topics.into_iter().map(|topic| admin.configs_if_told(ConfigResource::topic(topic.as_str()), false))))
}

/// [`tell_remarks`] of what was set for topics, by what brokers say of one of them.
pub fn tell_remarks_of<'a>(session: &Session, topic: &str, talk: Talk, set: impl IntoIterator<Item = (&'a str, &'a str)>) {
    let mut set = set.into_iter().peekable();
    if set.peek().is_some() {
        let described = session.wait(session.client.admin().within(TOLD_WITHIN).configs_if_told(ConfigResource::topic(topic), true));
        tell_remarks(&described.unwrap_or_default(), talk, set);
    }
}

/// Whether a change has a topic delete records that it keeps. A value that the broker does not say may be a lower one.
pub fn may_keep_less(policy: &str, entry: &ConfigEntry, op: &AlterOp) -> bool {
    let (name, is) = (entry.name.as_str(), entry.value.as_deref().unwrap_or_default());
    changed(entry, op).map_or(acts_under(policy, name), |to| keeps_less(policy, name, &to, is))
}

/// The value that a setting would have; `None` where the broker does not say which one it falls back on.
pub fn changed(entry: &ConfigEntry, op: &AlterOp) -> Option<String> {
    let mut list: Vec<&str> = items(entry.value.as_deref().unwrap_or_default()).collect();
    match op {
        AlterOp::Set(value) => return Some(value.clone()),
        AlterOp::Delete if entry.source != ConfigSource::Topic => return entry.value.clone(),
        AlterOp::Delete => return inherited(entry),
        AlterOp::Append(more) => list.extend(items(more).filter(|item| !list.contains(item)).collect::<Vec<_>>()),
        AlterOp::Subtract(less) => list.retain(|item| !items(less).any(|gone| gone == *item)),
    }
    Some(list.join(","))
}

/// What a topic would take from the brokers.
fn inherited(entry: &ConfigEntry) -> Option<String> {
    entry.synonyms.iter().find(|synonym| synonym.source != ConfigSource::Topic && synonym.value.is_some()).and_then(for_topics)
}

/// The value of a broker's setting as a topic has it: some count in other units than milliseconds.
pub fn for_topics(synonym: &ConfigSynonym) -> Option<String> {
    let unit_ms = match synonym.name.rsplit('.').next() {
        Some("hours") => 3_600_000,
        Some("minutes") => 60_000,
        _ => return synonym.value.clone(),
    };
    // Below 0 there is no limit.
    Some(synonym.value.as_ref()?.trim().parse::<i64>().ok()?.saturating_mul(unit_ms).max(-1).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_the_same_however_it_is_written() {
        for (name, one, other) in
            [("preallocate", "False", "false"), ("cleanup.policy", "compact, delete", "compact,delete"), ("x", "a", " a")]
        {
            assert!(is_same(name, one, other) && !is_same(name, one, "true"), "{name}");
        }
    }

    #[test]
    fn what_keeps_less() {
        for (name, less, more) in [
            (POLICY, "compact,delete", "compact"),
            ("retention.ms", "9", "10"),
            ("retention.bytes", "0", "-1"),
            ("min.compaction.lag.ms", "0", "1"),
        ] {
            let is_less = |value, other| keeps_less("compact", name, value, other);
            assert!(is_less(less, more) && !is_less(more, less) && !is_less(less, less), "{name}");
        }
        assert!(!keeps_less("compact", "segment.ms", "1", "2") && !keeps_less("delete", "min.compaction.lag.ms", "0", "1"));
    }
}
