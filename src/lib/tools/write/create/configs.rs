//! Chooses the configs with which a target topic keeps the records of its source as they are.

use crate::client::{AlterOp, Client, ClientError, ConfigEntry, ConfigSource, TopicInfo};
use crate::tools::admin::retention::{LossCheck, RETENTION_BYTES, RETENTION_MS, compacts, limit};
use crate::tools::admin::topic_config::{
    CLEANUP_POLICY, Configs, effective, is_lower_limit, kafka_default, overrides, policy_of,
    retains_less, value_after, value_in, values_equal,
};
use crate::tools::{Reporter, ToolError, ToolErrorKind};
use crate::types::TopicName;

const TIMESTAMP_TYPE: &str = "message.timestamp.type";
const UNLIMITED: &str = "9223372036854775807";
/// The values with which a topic stores old timestamps. Kafka 4 no longer has the last config.
const KEEP_TIMESTAMPS: [(&str, &str); 3] = [
    (TIMESTAMP_TYPE, "CreateTime"),
    ("message.timestamp.before.max.ms", UNLIMITED),
    ("message.timestamp.difference.max.ms", UNLIMITED),
];
/// The other limits with which a topic rejects records.
const WRITE_LIMITS: [&str; 2] = ["max.message.bytes", "message.timestamp.after.max.ms"];

/// Fetches the configs of a source topic. Returns none if the broker cannot describe configs.
pub async fn source_configs(
    client: &Client,
    topic: &TopicName,
) -> Result<Vec<ConfigEntry>, ClientError> {
    match client.admin().topic_configs(topic.as_str()).await {
        Err(error) if error.is_unsupported() => Ok(Vec::new()),
        entries => entries,
    }
}

/// Returns the overrides for a new target of `topic`. `defaults` are those of the target cluster,
/// as for `target_configs`.
pub(super) fn new_target_configs(
    topic: &TopicName,
    sources: &[ConfigEntry],
    defaults: &[ConfigEntry],
    reporter: &dyn Reporter,
) -> Configs {
    if sources.is_empty() {
        reporter.warn(&format!(
            "the configs of topic '{topic}' are not copied, because they cannot be read in the \
             source; the target keeps all records, with retention.ms=-1 and no compaction"
        ));
        return target_configs(&keeping_everything(), &[], &Configs::new());
    }

    for (name, value) in KEEP_TIMESTAMPS {
        if let Some(source) = value_in(sources, name).filter(|source| *source != value) {
            reporter.info(&format!(
                "the copy of topic '{topic}' does not get {name}={source}, so that records keep \
                 their timestamps; set it when you have finished copying"
            ));
        }
    }
    target_configs(sources, defaults, &Configs::new())
}

/// Returns the configs that stand in for those of a source that does not describe them.
pub(super) fn keeping_everything() -> Vec<ConfigEntry> {
    let retention = [(CLEANUP_POLICY, "delete"), (RETENTION_MS, "-1"), (RETENTION_BYTES, "-1")];
    let entry = |(name, value): (&str, &str)| ConfigEntry {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        source: ConfigSource::Default,
        read_only: false,
        sensitive: false,
        synonyms: Vec::new(),
        documentation: None,
    };
    retention.into_iter().chain(KEEP_TIMESTAMPS).map(entry).collect()
}

/// Returns whether a topic loses records or timestamps if the config `name` has its `current` value
/// instead of the `wanted` one. Kafka's defaults stand in for missing values.
pub(super) fn is_needed(name: &str, current: &Configs, wanted: &Configs) -> bool {
    let value =
        |configs: &Configs, name| configs.get(name).cloned().or_else(|| kafka_default(name));
    let (Some(without), Some(with)) = (value(current, name), value(wanted, name)) else {
        return false;
    };
    let policy = value(wanted, CLEANUP_POLICY).unwrap_or_default();
    match name {
        TIMESTAMP_TYPE => without != with,
        RETENTION_MS | RETENTION_BYTES if !policy.contains("delete") => false,
        _ => retains_less(&policy, name, &without, &with),
    }
}

/// Returns the overrides that a target needs: those of the source, and the source's inherited
/// values if the target's defaults would delete or reject more.
///
/// `targets` are the target's configs; Kafka's defaults stand in for missing ones. Its own
/// overrides of inherited values stay, except those in `applied`.
pub fn target_configs(
    sources: &[ConfigEntry],
    targets: &[ConfigEntry],
    applied: &Configs,
) -> Configs {
    let mut configs = overrides(sources);
    for ConfigEntry { name, value, .. } in sources {
        let Some(value) = value else { continue };
        let for_timestamps = KEEP_TIMESTAMPS.iter().find(|(key, _)| key == name);
        let needed = for_timestamps.map_or(value.as_str(), |(_, value)| value);
        let is_stricter = |default: String| match name.as_str() {
            TIMESTAMP_TYPE => default != needed,
            name if for_timestamps.is_some() || WRITE_LIMITS.contains(&name) => {
                is_lower_limit(&default, needed)
            }
            name => retains_less(policy_of(sources), name, &default, needed),
        };

        let target = targets.iter().find(|entry| entry.name == *name);
        let own =
            target.filter(|it| it.source == ConfigSource::Topic).and_then(|it| it.value.as_ref());
        let default = target.and_then(|entry| value_after(entry, &AlterOp::Delete));
        let is_needed = match own {
            _ if configs.contains_key(name) => true,
            Some(own) if values_equal(name, own, needed) => true,
            Some(own) if applied.get(name) != Some(own) => false,
            Some(_) | None => default.or_else(|| kafka_default(name)).is_some_and(is_stricter),
        };
        if is_needed {
            configs.insert(name.clone(), needed.to_owned());
        }
    }
    configs
}

/// Raises `retention.bytes`, which applies per partition, so that `to_count` partitions hold as
/// much as `from_count`.
pub(super) fn keep_capacity(
    sources: &[ConfigEntry],
    configs: &mut Configs,
    from_count: usize,
    to_count: usize,
) {
    if let Some(bytes) = limit(&effective(sources), RETENTION_BYTES)
        && (1..from_count).contains(&to_count)
    {
        configs.insert(RETENTION_BYTES.to_owned(), scale(bytes, from_count, to_count).to_string());
    }
}

/// Fails if an existing target with the effective configs `targets` and `partitions_count`
/// partitions would delete records that `source` holds, or replace their timestamps. The age of
/// each record is checked when it is copied.
pub async fn check_lossless(
    loss: &LossCheck<'_>,
    (source, sources): (&TopicInfo, &[ConfigEntry]),
    mut targets: Configs,
    partitions_count: usize,
) -> Result<(), ToolError> {
    let lossy = |name: &str, value: &str, effect: &str| {
        let message = format!("the target has {name}={value} and would {effect}");
        Err(ToolError::new(ToolErrorKind::LossyTarget, message).hint(
            "change that config with 'klog topic config set', or copy anyway with --allow-loss",
        ))
    };
    if targets.get(TIMESTAMP_TYPE).is_some_and(|kind| kind == "LogAppendTime") {
        return lossy(TIMESTAMP_TYPE, "LogAppendTime", "replace the timestamps");
    }

    let shown = targets.clone();
    if let Some(bytes) = limit(&targets, RETENTION_BYTES) {
        let per_source = scale(bytes, partitions_count, source.partitions.len());
        targets.insert(RETENTION_BYTES.to_owned(), per_source.to_string());
    }
    let mut sources = effective(sources);
    if let Some(ms) = targets.get(RETENTION_MS) {
        sources.insert(RETENTION_MS.to_owned(), ms.clone());
    }
    match loss.deleting_configs(source, &sources, &targets).await.first() {
        Some(name) => {
            let value = shown.get(*name).map_or("", String::as_str);
            lossy(name, value, &format!("delete records that '{}' retains", source.name))
        }
        None => Ok(()),
    }
}

/// Fails if records would keep their partition in a compacted target that has more of them.
pub fn check_key_partitions(
    source_count: usize,
    target: &TopicInfo,
    targets: &Configs,
) -> Result<(), ToolError> {
    if !compacts(targets) || target.partitions.len() <= source_count {
        return Ok(());
    }
    let message = "the target is compacted and has more partitions than the source, so later \
         values and tombstones of a key would not replace the copied ones";
    Err(ToolError::new(ToolErrorKind::LossyTarget, message)
        .hint("delete the target topic first, or copy anyway with --allow-loss"))
}

/// Returns `bytes * times / parts`, rounded up.
fn scale(bytes: i64, times: usize, parts: usize) -> i64 {
    let total = u128::from(bytes.unsigned_abs()) * times as u128;
    i64::try_from(total.div_ceil(parts.max(1) as u128)).unwrap_or(i64::MAX)
}
