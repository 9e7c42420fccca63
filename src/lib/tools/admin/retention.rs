//! Finds out whether a change of a topic would cost records that it holds now.

use std::collections::BTreeMap;

use tokio::sync::OnceCell;

use super::topic_config::{CLEANUP_POLICY, Configs, effective, overrides, policy_of, retains_less};
use crate::client::{
    AlterConfig, AlterOp, Client, ClientError, ConfigResource, Isolation, OffsetSpec, TopicInfo,
    Topics, try_concurrently,
};
use crate::records::time::now_ms;
use crate::tools::offsets::Watermarks;
use crate::types::{TopicPartition, WallMs};

/// The config that limits the age of records.
pub const RETENTION_MS: &str = "retention.ms";
/// The config that limits the size of each partition.
pub const RETENTION_BYTES: &str = "retention.bytes";
/// Records count as expired this long before they are, because the brokers' next retention check
/// deletes them too. It is the default of `log.retention.check.interval.ms`.
pub(in crate::tools) const CHECK_INTERVAL_MS: i64 = 300_000;

/// Compares configs with the records of a cluster's topics. What it cannot find out counts as a
/// loss.
pub struct LossCheck<'a> {
    client: &'a Client,
    /// The size of each partition's largest replica.
    sizes: OnceCell<BTreeMap<TopicPartition, i64>>,
}

impl<'a> LossCheck<'a> {
    /// Sends no request.
    pub fn new(client: &'a Client) -> LossCheck<'a> {
        LossCheck { client, sizes: OnceCell::new() }
    }

    /// Returns the configs of `after` that would delete existing records of `topic`, which
    /// `before` keeps. Both hold effective values, and a missing one sets no limit.
    pub async fn deleting_configs(
        &self,
        topic: &TopicInfo,
        before: &Configs,
        after: &Configs,
    ) -> Vec<&'static str> {
        let stricter = stricter_configs(before, after);
        if stricter.is_empty() {
            return stricter;
        }
        let Ok(filled) = filled_partitions(self.client, topic).await else { return stricter };
        if filled.is_empty() {
            return Vec::new();
        }

        let mut deleting = Vec::new();
        for name in stricter {
            let deletes = match (name, limit(after, name)) {
                (RETENTION_MS, Some(ms)) => self.has_expired(topic, ms).await.unwrap_or(true),
                (RETENTION_BYTES, Some(bytes)) => self.exceeds(&filled, bytes).await,
                _ => true,
            };
            if deletes {
                deleting.push(name);
            }
        }
        deleting
    }

    /// Returns whether a partition starts with a record that is older than `retention_ms`.
    async fn has_expired(&self, topic: &TopicInfo, retention_ms: i64) -> Result<bool, ClientError> {
        let cutoff = now_ms().saturating_sub(retention_ms).saturating_add(CHECK_INTERVAL_MS);
        let first_since = async |time| {
            let request: Vec<_> = topic
                .partitions
                .iter()
                .map(|it| (topic.tp(it), OffsetSpec::AtTime(time)))
                .collect();
            let listed =
                self.client.admin().list_offsets(&request, Isolation::ReadUncommitted).await?;
            listed
                .into_iter()
                .map(|(_, listed)| Ok(listed?.offset))
                .collect::<Result<Vec<_>, ClientError>>()
        };
        // The log start offset may have no record, because of compaction.
        let first = first_since(WallMs(0)).await?;
        let first_kept = first_since(WallMs(cutoff)).await?;
        // Records without a timestamp expire with their file, whose age is unknown.
        Ok(first != first_kept || first.iter().all(Option::is_none))
    }

    /// Returns whether one of the partitions is larger than `bytes`.
    async fn exceeds(&self, tps: &[TopicPartition], bytes: i64) -> bool {
        let sizes = self.sizes.get_or_init(|| self.fetch_sizes()).await;
        tps.iter().any(|tp| sizes.get(tp).is_none_or(|size| *size > bytes))
    }

    async fn fetch_sizes(&self) -> BTreeMap<TopicPartition, i64> {
        let (dirs, _) = self.client.admin().describe_log_dirs().await.unwrap_or_default();
        let mut sizes = BTreeMap::new();
        for replica in dirs.into_iter().flat_map(|dir| dir.partitions) {
            let size = sizes.entry(replica.tp).or_insert(0);
            *size = replica.bytes.max(*size);
        }
        sizes
    }
}

/// Turns off `retention.ms` in the topics that inherit it and already have expired records, as
/// after a restore. Returns those topics.
pub async fn keep_expired(client: &Client) -> Result<Vec<String>, ClientError> {
    let admin = client.admin();
    let cluster = client.metadata(Topics::All).await?;
    let resources: Vec<_> = cluster
        .topics
        .values()
        .filter(|topic| !topic.internal)
        .map(|topic| ConfigResource::topic(topic.name.as_str()))
        .collect();
    let described = admin.describe_configs(&resources, false).await?;

    let loss = LossCheck::new(client);
    let kept = try_concurrently(described.into_iter().map(async |(resource, entries)| {
        let entries = entries?;
        let configs = effective(&entries);
        if !deletes(&configs) || overrides(&entries).contains_key(RETENTION_MS) {
            return Ok(None);
        }
        let topic = cluster.topics.get(resource.name.as_str());
        let Some((topic, ms)) = topic.zip(limit(&configs, RETENTION_MS)) else { return Ok(None) };
        if filled_partitions(client, topic).await?.is_empty()
            || !loss.has_expired(topic, ms).await?
        {
            return Ok(None);
        }
        let change =
            AlterConfig { name: RETENTION_MS.to_owned(), op: AlterOp::Set("-1".to_owned()) };
        admin.alter_configs(&resource, &[change], false).await?;
        Ok::<_, ClientError>(Some(resource.name))
    }))
    .await?;
    Ok(kept.into_iter().flatten().collect())
}

/// Returns the question to ask before partitions are added, if the topic is compacted and has
/// records. Compaction works within a partition.
pub async fn growth_question(
    client: &Client,
    topic: &TopicInfo,
) -> Result<Option<String>, ClientError> {
    let name = &topic.name;
    let subject = match client.admin().topic_configs(name.as_str()).await {
        Ok(entries) if policy_of(&entries).contains("compact") => "is",
        Ok(_) => return Ok(None),
        Err(error) if error.is_retriable() => return Err(error),
        Err(_) => "may be",
    };
    if filled_partitions(client, topic).await.is_ok_and(|filled| filled.is_empty()) {
        return Ok(None);
    }
    Ok(Some(format!(
        "Topic '{name}' {subject} compacted, and a key that moves to another partition keeps its old \
         value even after a tombstone. Add partitions?"
    )))
}

/// Returns the partitions that are not empty.
async fn filled_partitions(
    client: &Client,
    topic: &TopicInfo,
) -> Result<Vec<TopicPartition>, ClientError> {
    let mut tps: Vec<_> = topic.partitions.iter().map(|partition| topic.tp(partition)).collect();
    let ends = Watermarks::fetch(&client.admin(), &tps, Isolation::ReadUncommitted)
        .await?
        .require_all()?;
    tps.retain(|tp| ends.of(tp).is_some_and(|(start, end)| start < end));
    Ok(tps)
}

/// Returns the configs with which `after` deletes records that `before` keeps, whatever the
/// records are.
fn stricter_configs(before: &Configs, after: &Configs) -> Vec<&'static str> {
    let is_lower = |name: &&str| {
        let values = after.get(*name).zip(before.get(*name).map(String::as_str).or(Some("-1")));
        values.is_some_and(|(new, old)| retains_less("compact", name, new, old))
    };
    let has_limit = |name: &&str| limit(after, name).is_some();
    let limits = [RETENTION_MS, RETENTION_BYTES];

    let mut stricter = Vec::new();
    let starts_deleting = deletes(after) && !deletes(before) && limits.iter().any(has_limit);
    if starts_deleting || (compacts(after) && !compacts(before)) {
        stricter.push(CLEANUP_POLICY);
    }
    if deletes(after) && deletes(before) {
        stricter.extend(limits.into_iter().filter(is_lower));
    }
    if compacts(after) && compacts(before) {
        stricter
            .extend(["delete.retention.ms", "min.compaction.lag.ms"].into_iter().filter(is_lower));
    }
    stricter
}

fn deletes(configs: &Configs) -> bool {
    configs.get(CLEANUP_POLICY).is_none_or(|policy| policy.contains("delete"))
}

pub(in crate::tools) fn compacts(configs: &Configs) -> bool {
    configs.get(CLEANUP_POLICY).is_some_and(|policy| policy.contains("compact"))
}

/// Returns a numeric config, unless it is missing or unlimited.
pub(in crate::tools) fn limit(configs: &Configs, name: &str) -> Option<i64> {
    configs.get(name)?.trim().parse().ok().filter(|limit| (0..i64::MAX).contains(limit))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configs(text: &str) -> Configs {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn only_configs_that_act_under_the_policy_are_stricter() {
        for (before, after, expected) in [
            ("retention.ms=9", "retention.ms=8", "retention.ms"),
            ("retention.ms=9", "retention.ms=-1", ""),
            ("", "retention.bytes=8", "retention.bytes"),
            ("cleanup.policy=compact", "cleanup.policy=compact retention.ms=8", ""),
            ("cleanup.policy=compact", "cleanup.policy=delete retention.ms=-1", ""),
            (
                "cleanup.policy=compact",
                "cleanup.policy=compact,delete retention.ms=8",
                "cleanup.policy",
            ),
            ("cleanup.policy=delete", "cleanup.policy=compact", "cleanup.policy"),
            ("min.compaction.lag.ms=9", "min.compaction.lag.ms=0", ""),
            (
                "cleanup.policy=compact min.compaction.lag.ms=9",
                "cleanup.policy=compact min.compaction.lag.ms=0",
                "min.compaction.lag.ms",
            ),
        ] {
            let stricter = stricter_configs(&configs(before), &configs(after));
            assert_eq!(stricter.join(" "), expected, "{before} to {after}");
        }
    }
}
