//! Computes consumer group lag.

use std::collections::{BTreeMap, BTreeSet};

use crate::client::{Admin, ClientError, Cluster, CommittedOffset, ErrorCode, GroupInfo, Isolation};
use crate::toolkit::offsets::{BEST_EFFORT_TIMEOUT, Watermarks};
use crate::toolkit::{ToolError, ToolErrorKind};
use crate::types::{Offset, TopicPartition};

/// The watermarks needed to compute lag. Lag is unknown for deleted and unavailable partitions.
#[derive(Debug, Default)]
pub struct LagSnapshot {
    ends: Watermarks,
    /// Best-effort watermarks for the remaining partitions of the same topics.
    other_partitions: Watermarks,
    /// Partitions that exist but whose watermarks could not be fetched.
    unavailable: BTreeSet<TopicPartition>,
}

impl LagSnapshot {
    /// Fetches the watermarks of `tps`. `cluster` must hold recent metadata for their topics.
    pub async fn fetch(admin: &Admin, cluster: &Cluster, tps: &BTreeSet<TopicPartition>) -> Result<LagSnapshot, ClientError> {
        // Skip unknown and leaderless partitions, whose requests would be retried until the timeout.
        let topics = BTreeSet::from_iter(tps.iter().map(|tp| &tp.topic)).into_iter().filter_map(|name| cluster.topics.get(name));
        let led = topics.flat_map(|topic| topic.partitions.iter().filter(|partition| partition.leader.is_some()).map(|led| topic.tp(led)));
        let (led, others): (Vec<_>, Vec<_>) = led.partition(|tp| tps.contains(tp));
        let best_effort = admin.clone().within(BEST_EFFORT_TIMEOUT);
        let (ends, other_partitions) = tokio::join!(
            Watermarks::fetch(admin, &led, Isolation::ReadCommitted),
            Watermarks::fetch(&best_effort, &others, Isolation::ReadCommitted)
        );
        let (ends, other_partitions) = (ends?, other_partitions.unwrap_or_default());
        let is_there = |tp: &TopicPartition| cluster.partition(tp).is_some() || topic_error(cluster, tp).is_some();
        let unavailable = tps.iter().filter(|tp| is_there(tp) && ends.of(tp).is_none()).cloned().collect();
        Ok(LagSnapshot { ends, other_partitions, unavailable })
    }

    /// Returns the number of unavailable partitions and the error of the first one, if there are any.
    pub fn unavailable(&self, cluster: &Cluster) -> Option<(usize, ClientError)> {
        let tp = self.unavailable.first()?;
        let error = match (self.ends.failed.iter().find(|(failed, _)| failed == tp), topic_error(cluster, tp)) {
            (Some((_, error)), _) => error.again(),
            (None, Some(code)) => ClientError::broker(tp.to_string(), code, None),
            (None, None) => ClientError::NoLeader { tp: tp.clone() },
        };
        Some((self.unavailable.len(), error))
    }

    /// Returns the last stable offset.
    pub fn end(&self, tp: &TopicPartition) -> Option<Offset> {
        self.ends.of(tp).map(|(_, end)| end)
    }

    /// Returns the lag of one partition. It excludes deleted records and is never negative.
    pub fn lag(&self, tp: &TopicPartition, committed: Offset) -> Option<i64> {
        self.ends.of(tp).map(|(start, end)| lag_of(start, end, committed))
    }

    /// Counts the records in the group's partitions that have no committed offset. [`Self::total`] excludes them, because the consumer may
    /// have started at either end.
    pub fn uncounted(&self, info: &GroupInfo, committed: &BTreeMap<TopicPartition, CommittedOffset>) -> u64 {
        let assigned = BTreeSet::from_iter(info.members.iter().flat_map(|member| &member.assigned));
        // An empty group is assigned all partitions of its topics when its members return.
        let topics = BTreeSet::from_iter(committed.keys().map(|tp| &tp.topic).filter(|_| info.members.is_empty()));
        let is_without = |tp: &&TopicPartition| (assigned.contains(tp) || topics.contains(&tp.topic)) && !committed.contains_key(tp);
        let without = [&self.ends, &self.other_partitions]
            .into_iter()
            .flat_map(|ends| ends.partitions().filter(is_without).filter_map(|tp| ends.of(tp)));
        without.map(|(start, end)| (end - start).get().unsigned_abs()).sum()
    }

    /// Returns the total lag, or `None` if a partition is unavailable or none exists.
    pub fn total(&self, committed: &BTreeMap<TopicPartition, CommittedOffset>) -> Option<i64> {
        if committed.keys().any(|tp| self.unavailable.contains(tp)) {
            return None;
        }
        let lags = committed.iter().filter_map(|(tp, committed)| self.lag(tp, committed.offset));
        lags.fold(None, |sum, lag| Some(sum.unwrap_or(0) + lag))
    }
}

/// Returns the topic's metadata error, unless the topic does not exist.
fn topic_error(cluster: &Cluster, tp: &TopicPartition) -> Option<ErrorCode> {
    cluster.failed.get(tp.topic.as_str()).copied().filter(|code| *code != ErrorCode::UnknownTopicOrPartition)
}

fn lag_of(start: Offset, end: Offset, committed: Offset) -> i64 {
    (end - committed.max(start)).get().max(0)
}

/// Returns the error for a share group, which has no committed offsets.
pub(super) fn share_group_error(group: &str) -> ToolError {
    let message = format!("group '{group}' is a share group: its offsets cannot be mirrored");
    ToolError::new(ToolErrorKind::UnsupportedGroupType, message).hint("exclude it from --groups")
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_what_can_still_be_read() {
        for (start, end, committed, lag) in [(0, 10, 4, 6), (0, 10, 10, 0), (7, 10, 2, 3), (0, 10, 12, 0), (5, 5, 0, 0)] {
            let offset = |number| Offset::new(number).unwrap();
            assert_eq!(lag_of(offset(start), offset(end), offset(committed)), lag);
        }
    }
}
