//! Detects records whose timestamps are already older than the target topic's retention. The
//! broker would acknowledge them and delete them minutes later.

use std::collections::BTreeMap;

use super::topic_config::{policy_of, try_describe, value_in};
use crate::client::{ClientError, ConfigEntry};
use crate::records::time::{format_time, now_ms};
use crate::tools::admin::retention::{CHECK_INTERVAL_MS, RETENTION_MS};
use crate::tools::{Endpoint, ToolError, ToolErrorKind};
use crate::types::{TopicName, WallMs};

/// Kafka's default retention, which is assumed for a target whose configs cannot be read.
const ASSUMED_RETENTION_MS: i64 = 7 * 86_400_000;
/// Younger records are not checked, so that live data needs no request.
const AGE_MIN_MS: i64 = 60_000;

/// A topic and its cluster.
pub type ClusterTopic<'a> = (Endpoint<'a>, &'a TopicName);

/// Caches the target's `retention.ms` by source topic, or by target topic if there is no source.
/// `None` means that any record may be written.
#[derive(Default)]
pub struct ExpiryCheck(BTreeMap<TopicName, Option<i64>>);

impl ExpiryCheck {
    /// Returns the time from which no record is checked.
    pub fn checked_before() -> WallMs {
        WallMs(now_ms() - AGE_MIN_MS)
    }

    /// Fetches the retention of the targets of these (source, target) pairs concurrently.
    pub(in crate::tools) fn prefetch<'a>(
        &mut self,
        to: Endpoint<'_>,
        routes: impl Iterator<Item = (&'a TopicName, &'a TopicName)>,
    ) {
        let new: Vec<_> = routes.filter(|(source, _)| !self.0.contains_key(*source)).collect();
        let described = try_describe(to, new.iter().map(|(_, target)| *target));
        for ((source, _), entries) in new.into_iter().zip(described) {
            if let Some(entries) = entries {
                self.0.insert(source.clone(), target_retention_ms(&entries));
            }
        }
    }

    /// Drops the cached value for a source topic.
    pub(in crate::tools) fn forget(&mut self, source: &TopicName) {
        self.0.remove(source);
    }

    /// Allows any record in a target topic, for checks without a source.
    pub fn allow(&mut self, target: &TopicName) {
        self.0.insert(target.clone(), None);
    }

    /// Fails with [`ToolErrorKind::RecordExpired`] if a record with this timestamp has expired in
    /// the target, and the source, if any, retains records longer.
    pub fn check(
        &mut self,
        from: Option<ClusterTopic<'_>>,
        to: ClusterTopic<'_>,
        time: WallMs,
    ) -> Result<(), ToolError> {
        let age_ms = now_ms().saturating_sub(time.0);
        // The brokers' next retention check also deletes a record that is about to expire.
        let is_expired = |ms: &i64| age_ms > ms - (ms / 10).min(CHECK_INTERVAL_MS);
        let key = from.unwrap_or(to).1;
        let is_known_good = |cached: &Option<i64>| !cached.as_ref().is_some_and(is_expired);
        if age_ms < AGE_MIN_MS || self.0.get(key).is_some_and(is_known_good) {
            return Ok(());
        }

        // A cached value may be stale.
        let entries = describe(to)?;
        let target_ms = entries.as_deref().map_or(Some(ASSUMED_RETENTION_MS), target_retention_ms);
        self.0.insert(key.clone(), target_ms);
        let Some(ms) = target_ms.filter(is_expired) else { return Ok(()) };
        if let Some(from) = from {
            let source_ms = describe(from)?.as_deref().and_then(retention_ms);
            if source_ms.is_some_and(|source_ms| ms >= source_ms) {
                self.allow(key);
                return Ok(());
            }
        }

        let limit = match entries {
            Some(_) => format!("has retention.ms={ms}"),
            None => {
                "has configs that cannot be read, and the default retention of 7 days".to_owned()
            }
        };
        let message = format!(
            "topic '{}' {limit}, so the broker would soon delete a record with the timestamp {}",
            to.1,
            format_time(time.0)
        );
        Err(ToolError::new(ToolErrorKind::RecordExpired, message))
    }
}

/// Returns `None` if the broker refuses to describe the configs.
fn describe((endpoint, topic): ClusterTopic<'_>) -> Result<Option<Vec<ConfigEntry>>, ClientError> {
    match endpoint.wait(endpoint.client.admin().topic_configs(topic.as_str())) {
        Ok(entries) => Ok(Some(entries)),
        // A response without the topic comes from a broker that does not know it yet.
        Err(error) if error.is_retriable() && error.code().is_none() => Err(error),
        Err(_) => Ok(None),
    }
}

/// Returns `retention.ms` if the topic deletes records by the timestamps that producers set.
fn target_retention_ms(entries: &[ConfigEntry]) -> Option<i64> {
    if value_in(entries, "message.timestamp.type") == Some("LogAppendTime") {
        return None;
    }
    retention_ms(entries)
}

/// Returns `retention.ms` if the topic deletes records by age.
fn retention_ms(entries: &[ConfigEntry]) -> Option<i64> {
    let deletes = policy_of(entries).contains("delete");
    value_in(entries, RETENTION_MS)?.parse().ok().filter(|ms| deletes && *ms >= 0)
}
