//! Computes consumer group lag.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::client::{
    Admin, ClientError, Cluster, CommittedOffset, ErrorCode, GroupMember, Isolation, OffsetSpec,
};
use crate::tools::offsets::{BEST_EFFORT_TIMEOUT, Watermarks};
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::{Offset, TopicName, TopicPartition};

/// The watermarks needed to compute lag. Lag is unknown for deleted and unavailable partitions, and
/// for an offset past the end of the log.
#[derive(Debug, Default)]
pub struct LagSnapshot {
    /// The log start offsets and last stable offsets.
    ends: Watermarks,
    high_watermarks: BTreeMap<TopicPartition, Offset>,
    /// Best-effort watermarks for the remaining partitions of the same topics.
    other_partitions: Watermarks,
    /// Partitions that exist but whose watermarks could not be fetched.
    unavailable: BTreeSet<TopicPartition>,
    /// All partitions of the topics, sorted by topic.
    partitions: Vec<TopicPartition>,
}

/// The lag of a group in all of its partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TotalLag {
    /// The sum for the partitions that have a committed offset. `None` if there are none, or if the
    /// lag of one is unknown.
    pub counted: Option<i64>,
    /// The records in partitions without a committed offset. They are not lag for certain: the
    /// consumer may have started at either end.
    pub uncounted: u64,
    /// Whether the group may have more to read than `counted` says.
    pub is_partial: bool,
}

impl TotalLag {
    /// Returns the number to show. It is zero only if the group is known to have caught up.
    pub fn value(self) -> Option<i64> {
        self.counted.filter(|lag| *lag > 0 || !self.is_partial)
    }
}

impl LagSnapshot {
    /// Fetches the watermarks of `tps`. `cluster` must hold recent metadata for their topics.
    pub async fn fetch(
        admin: &Admin,
        cluster: &Cluster,
        tps: &BTreeSet<TopicPartition>,
    ) -> Result<LagSnapshot, ClientError> {
        // Skip unknown and leaderless partitions, whose requests would be retried until the
        // timeout.
        let topics = BTreeSet::from_iter(tps.iter().map(|tp| &tp.topic))
            .into_iter()
            .filter_map(|name| cluster.topics.get(name));
        let partitions: Vec<_> = topics
            .flat_map(|topic| topic.partitions.iter().map(|partition| topic.tp(partition)))
            .collect();
        let led = partitions
            .iter()
            .filter(|tp| cluster.partition(tp).is_some_and(|partition| partition.leader.is_some()));
        let (led, others): (Vec<_>, Vec<_>) = led.cloned().partition(|tp| tps.contains(tp));
        let latest: Vec<_> = led.iter().map(|tp| (tp.clone(), OffsetSpec::Latest)).collect();
        let best_effort = admin.clone().within(BEST_EFFORT_TIMEOUT);
        let (ends, high_watermarks, other_partitions) = tokio::join!(
            Watermarks::fetch(admin, &led, Isolation::ReadCommitted),
            admin.list_offsets(&latest, Isolation::ReadUncommitted),
            Watermarks::fetch(&best_effort, &others, Isolation::ReadCommitted)
        );
        let ends = ends?;
        let other_partitions = other_partitions.unwrap_or_default();
        let high_watermarks: BTreeMap<_, _> = high_watermarks?
            .into_iter()
            .filter_map(|(tp, listed)| Some((tp, listed.ok()?.offset?)))
            .collect();
        let is_there = |tp: &TopicPartition| {
            cluster.partition(tp).is_some() || topic_error(cluster, tp).is_some()
        };
        let unavailable =
            tps.iter().filter(|tp| is_there(tp) && ends.of(tp).is_none()).cloned().collect();
        Ok(LagSnapshot { ends, high_watermarks, other_partitions, unavailable, partitions })
    }

    /// Returns the number of unavailable partitions and the error of the first one, if there are
    /// any.
    pub fn unavailable(&self, cluster: &Cluster) -> Option<(usize, ClientError)> {
        let tp = self.unavailable.first()?;
        let error = match (
            self.ends.failed.iter().find(|(failed, _)| failed == tp),
            topic_error(cluster, tp),
        ) {
            (Some((_, error)), _) => error.duplicate(),
            (None, Some(code)) => ClientError::broker(tp.to_string(), code, None),
            (None, None) => ClientError::NoLeader { tp: tp.clone() },
        };
        Some((self.unavailable.len(), error))
    }

    /// Returns the offset up to which lag is measured: the last stable offset, or the high
    /// watermark for a group that has read past that and therefore uses `read_uncommitted`.
    pub fn end(&self, tp: &TopicPartition, committed: Option<Offset>) -> Option<Offset> {
        let (_, stable) = self.ends.of(tp)?;
        if committed > Some(stable) {
            self.high_watermarks.get(tp).map(|high| stable.max(*high))
        } else {
            Some(stable)
        }
    }

    /// Returns the lag of one partition. It excludes deleted records.
    pub fn lag(&self, tp: &TopicPartition, committed: Offset) -> Option<i64> {
        lag_of(self.ends.of(tp)?.0, self.end(tp, Some(committed))?, committed)
    }

    /// Returns the stable offsets that a group has not read, if there are any.
    pub(super) fn unread(&self, tp: &TopicPartition, committed: Offset) -> Option<Range<Offset>> {
        let (start, end) = self.ends.of(tp)?;
        (committed.max(start) < end).then_some(committed.max(start)..end)
    }

    /// Returns the end of the log if the committed offset is past it, as after a truncation or a
    /// commit of another cluster's offsets.
    pub fn end_before(&self, tp: &TopicPartition, committed: Offset) -> Option<Offset> {
        self.end(tp, Some(committed)).filter(|end| *end < committed)
    }

    /// Counts the offsets that an open transaction keeps out of the lag.
    pub fn held_back(&self, tp: &TopicPartition, committed: Offset) -> u64 {
        let ends = self.end(tp, Some(committed)).zip(self.high_watermarks.get(tp));
        ends.map_or(0, |(end, high)| (*high - end).get().max(0).unsigned_abs())
    }

    /// Returns the total lag of a group. Deleted topics do not count.
    pub fn total(
        &self,
        members: &[GroupMember],
        committed: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> TotalLag {
        self.total_of(members.iter().flat_map(|member| &member.assigned).collect(), committed)
    }

    /// Like [`Self::total`], with the partitions that the members `own`.
    pub(super) fn total_of<'a>(
        &'a self,
        mut own: BTreeSet<&'a TopicPartition>,
        committed: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> TotalLag {
        let existing = committed
            .iter()
            .filter(|(tp, _)| self.ends.of(tp).is_some() || self.unavailable.contains(tp));
        let lags: Option<Vec<i64>> =
            existing.map(|(tp, committed)| self.lag(tp, committed.offset)).collect();
        let mut total = TotalLag { is_partial: lags.is_none(), ..TotalLag::default() };
        total.counted = lags.and_then(|lags| lags.into_iter().reduce(i64::saturating_add));

        // A group that is empty or rebalancing will be assigned all partitions of its topics.
        if own.is_empty() {
            let topics = BTreeSet::from_iter(committed.keys().map(|tp| &tp.topic));
            own.extend(topics.into_iter().flat_map(|topic| self.partitions_of(topic)));
        }
        for tp in own.into_iter().filter(|tp| !committed.contains_key(tp)) {
            let count = self
                .ends
                .of(tp)
                .or_else(|| self.other_partitions.of(tp))
                .map(|(start, end)| (end - start).get().unsigned_abs());
            total.uncounted += count.unwrap_or(0);
            total.is_partial |= count != Some(0);
        }
        total
    }

    fn partitions_of(&self, topic: &TopicName) -> &[TopicPartition] {
        let start = self.partitions.partition_point(|tp| tp.topic < *topic);
        let end = self.partitions.partition_point(|tp| tp.topic <= *topic);
        &self.partitions[start..end]
    }
}

/// Returns the topic's metadata error, unless the topic does not exist.
fn topic_error(cluster: &Cluster, tp: &TopicPartition) -> Option<ErrorCode> {
    cluster
        .failed
        .get(tp.topic.as_str())
        .copied()
        .filter(|code| *code != ErrorCode::UnknownTopicOrPartition)
}

fn lag_of(start: Offset, end: Offset, committed: Offset) -> Option<i64> {
    (committed <= end).then(|| (end - committed.max(start)).get())
}

/// Returns the error for a share group, which has no committed offsets.
pub(in crate::tools) fn share_group_error(group: &str) -> ToolError {
    let message = format!("group '{group}' is a share group: its offsets cannot be mirrored");
    ToolError::new(ToolErrorKind::UnsupportedGroupType, message).hint("exclude it from --groups")
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_what_can_still_be_read() {
        for (start, end, committed, lag) in [
            (0, 10, 4, Some(6)),
            (0, 10, 10, Some(0)),
            (7, 10, 2, Some(3)),
            (0, 10, 12, None),
            (5, 5, 0, Some(0)),
        ] {
            let offset = |number| Offset::new(number).unwrap();
            assert_eq!(lag_of(offset(start), offset(end), offset(committed)), lag);
        }
    }
}
