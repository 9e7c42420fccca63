//! Detects records whose timestamps are already older than the target topic's retention.

use std::collections::BTreeMap;

use super::topic_config::{try_describe, value_in};
use crate::client::ConfigEntry;
use crate::toolkit::Endpoint;
use crate::toolkit::format::time::{format_time, now_ms};
use crate::types::{TopicName, WallMs};

/// A topic and its cluster.
pub type ClusterTopic<'a> = (Endpoint<'a>, &'a TopicName);

/// Caches the target's `retention.ms` by source topic, or by target topic if there is no source.
/// `None` means that no warning is due.
#[derive(Default)]
pub struct RetentionCheck(BTreeMap<TopicName, Option<i64>>);

impl RetentionCheck {
    /// Fetches the retention of the targets of these (source, target) pairs concurrently.
    pub(super) fn prefetch<'a>(
        &mut self,
        to: Endpoint<'_>,
        routes: impl Iterator<Item = (&'a TopicName, &'a TopicName)>,
    ) {
        let new: Vec<_> = routes.filter(|(source, _)| !self.0.contains_key(*source)).collect();
        let described = try_describe(to, new.iter().map(|(_, target)| *target));
        for ((source, _), entries) in new.into_iter().zip(described) {
            if let Some(entries) = entries {
                self.0.insert(source.clone(), retention_ms(&entries));
            }
        }
    }

    /// Drops the cached value for a source topic.
    pub(super) fn forget(&mut self, source: &TopicName) {
        self.0.remove(source);
    }

    /// Returns a warning, once per topic, if `oldest` has expired in the target and the source, if
    /// any, retains records longer.
    pub fn check(
        &mut self,
        from: Option<ClusterTopic<'_>>,
        to: ClusterTopic<'_>,
        oldest: WallMs,
    ) -> Option<String> {
        let is_expired = |ms: &mut i64| *ms < now_ms().saturating_sub(oldest.0);
        let fetch = |(endpoint, topic): ClusterTopic<'_>| {
            retention_ms(&try_describe(endpoint, [topic]).pop()??)
        };
        let key = from.unwrap_or(to).1;
        if self.0.get_mut(key).is_some_and(|cached| !cached.as_mut().is_some_and(is_expired)) {
            return None;
        }

        // A cached value may be stale.
        let kept = self.0.entry(key.clone()).or_default();
        *kept = fetch(to);
        let ms = kept.take_if(is_expired)?;
        if let Some(from) = from {
            let source_ms = fetch(from);
            if source_ms.is_some_and(|source_ms| ms >= source_ms) {
                return None;
            }
        }

        let target = to.1;
        let time = format_time(oldest.0);
        Some(format!(
            "'{target}' has retention.ms={ms} and may soon delete records with timestamps as old \
             as {time}; set retention.ms=-1 to keep them"
        ))
    }
}

/// Returns `retention.ms` if the topic deletes records by their create time.
fn retention_ms(entries: &[ConfigEntry]) -> Option<i64> {
    let value = |name| value_in(entries, name);
    let deletes = value("cleanup.policy")?.contains("delete")
        && value("message.timestamp.type") != Some("LogAppendTime");
    value("retention.ms")?.parse().ok().filter(|ms| deletes && *ms >= 0)
}
