//! Chooses the configs with which a target topic keeps the records of its source as they are.

use crate::client::{
    AlterConfig, AlterOp, Client, ClientError, ConfigEntry, ConfigResource, ConfigSource,
    ErrorCode, NewTopic, TopicInfo,
};
use crate::config::{Layers, Scope, Settings};
use crate::tools::admin::retention::{LossCheck, RETENTION_BYTES, RETENTION_MS, compacts, limit};
use crate::tools::admin::topic_config::{
    Configs, effective, is_lower_limit, overrides, policy_of, retains_less, value_after, value_in,
    values_equal,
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
/// The text before the config name in a broker's error message.
const UNKNOWN_CONFIG: &str = "Unknown topic config name: ";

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
pub fn new_target_configs(
    topic: &TopicName,
    sources: &[ConfigEntry],
    defaults: &[ConfigEntry],
    reporter: &dyn Reporter,
) -> Configs {
    if sources.is_empty() {
        reporter.warn(&format!(
            "the configs of topic '{topic}' are not copied, because the source cannot describe \
             them; the target gets retention.ms=-1"
        ));
        return Configs::from([(RETENTION_MS.to_owned(), "-1".to_owned())]);
    }

    let configs = target_configs(sources, defaults, &Configs::new());
    for (name, value) in KEEP_TIMESTAMPS {
        if let Some(source) = value_in(sources, name).filter(|source| *source != value) {
            reporter.info(&format!(
                "the copy of topic '{topic}' does not get {name}={source}, so that records keep \
                 their timestamps; set it when you have finished copying"
            ));
        }
    }
    configs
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

/// Fits a new topic to another cluster than its source's. Removes the configs that the cluster does
/// not know, except for those in `chosen`. Unless a replication factor is set, gives it the
/// source's as far as the cluster allows, and at least the cluster's default.
pub async fn fit_to_cluster(
    client: &Client,
    new: &mut NewTopic,
    chosen: &Configs,
    source_replicas: i16,
    reporter: &dyn Reporter,
) -> Result<(), ClientError> {
    let validate = async |candidate: &NewTopic| {
        let mut outcomes =
            client.admin().create_topics(std::slice::from_ref(candidate), true).await?;
        let created = outcomes.pop().map(|(_, outcome)| outcome).transpose()?;
        Ok::<_, ClientError>(created.and_then(|created| created.replicas))
    };
    let default = loop {
        let error = match validate(&*new).await {
            Ok(default) => break default.unwrap_or(1),
            Err(error) => error,
        };
        let is_inherited =
            |name: &&str| new.configs.contains_key(*name) && !chosen.contains_key(*name);
        let Some(name) = unknown_config(&error).filter(is_inherited) else { return Err(error) };
        reporter.warn(&format!("the target does not support config {name}; copying without it"));
        new.configs.remove(name);
    };
    if new.replicas.is_none() {
        raise_replicas(new, default, source_replicas, validate).await?;
    }
    Ok(())
}

/// Overrides the defaults of its cluster with which a new topic would keep or accept less than its
/// source. Only an existing topic shows them.
pub async fn override_defaults(
    client: &Client,
    topic: &TopicName,
    sources: &[ConfigEntry],
) -> Result<(), ClientError> {
    // A broker may not know a new topic yet.
    let targets = client.retry("DescribeConfigs", || source_configs(client, topic)).await?;
    let own = overrides(&targets);
    let is_missing = |name: &String| !own.contains_key(name) && value_in(&targets, name).is_some();
    let changes: Vec<AlterConfig> = target_configs(sources, &targets, &Configs::new())
        .into_iter()
        .filter(|(name, _)| is_missing(name))
        .map(|(name, value)| AlterConfig { name, op: AlterOp::Set(value) })
        .collect();
    if changes.is_empty() {
        return Ok(());
    }
    client.admin().alter_configs(&ConfigResource::topic(topic.as_str()), &changes, false).await
}

/// Raises the replication factor from the cluster's `default` towards the `source`'s, as far as
/// `validate` accepts.
pub(super) async fn raise_replicas(
    new: &mut NewTopic,
    default: i16,
    source: i16,
    validate: impl AsyncFn(&NewTopic) -> Result<Option<i16>, ClientError>,
) -> Result<(), ClientError> {
    use ErrorCode::{InvalidReplicationFactor, PolicyViolation};
    for replicas in (default.saturating_add(1)..=source).rev() {
        let candidate = NewTopic { replicas: Some(replicas), ..new.clone() };
        match validate(&candidate).await {
            Ok(_) => {
                *new = candidate;
                break;
            }
            Err(error)
                if matches!(error.code(), Some(InvalidReplicationFactor | PolicyViolation)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Returns the topic config that a broker has rejected as unknown.
pub(super) fn unknown_config(error: &ClientError) -> Option<&str> {
    let ClientError::Broker { message: Some(message), .. } = error else { return None };
    message.split_once(UNKNOWN_CONFIG)?.1.split_whitespace().next()
}

/// Raises `retention.bytes`, which applies per partition, so that `to_count` partitions hold as
/// much as `from_count`.
pub fn keep_capacity(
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
    source: &TopicInfo,
    target: &TopicInfo,
    targets: &Configs,
) -> Result<(), ToolError> {
    if !compacts(targets) || target.partitions.len() <= source.partitions.len() {
        return Ok(());
    }
    let message = "the target is compacted and has more partitions than the source, so later \
         values and tombstones of a key would not replace the mirrored ones";
    Err(ToolError::new(ToolErrorKind::LossyTarget, message)
        .hint("delete the target topic first, or copy anyway with --allow-loss"))
}

/// Returns `bytes * times / parts`, rounded up.
fn scale(bytes: i64, times: usize, parts: usize) -> i64 {
    let total = u128::from(bytes.unsigned_abs()) * times as u128;
    i64::try_from(total.div_ceil(parts.max(1) as u128)).unwrap_or(i64::MAX)
}

fn kafka_default(name: &str) -> Option<String> {
    let none = Settings::new();
    let layers = Layers { node: &none, cluster: &none, fixed: &none };
    Some(layers.own(crate::config::key(Scope::Topic, name)?, &none)?.to_string())
}
