//! Describes groups of every type with their offsets and lag.

use std::collections::{BTreeMap, BTreeSet};

use crate::client::{Admin, Client, ClientError, CommittedOffset, GroupInfo, GroupKind, GroupMember, ShareOffset, Topics, together};
use crate::toolkit::Reporter;
use crate::toolkit::format::text::count_of;
use crate::toolkit::lag::LagSnapshot;
use crate::types::{Offset, TopicPartition};

/// The state that brokers report for a group that does not exist.
pub const DEAD: &str = "Dead";

/// A group's members and offsets.
#[derive(Clone, Debug)]
pub struct GroupState {
    /// The group's type, state and members.
    pub info: GroupInfo,
    /// The committed offsets, or the start offsets of a share group.
    pub committed: BTreeMap<TopicPartition, CommittedOffset>,
    /// All partitions of a share group, including those that have no start offset yet.
    share: BTreeMap<TopicPartition, ShareOffset>,
}

/// A group's progress in one partition.
#[derive(Debug)]
pub struct PartitionLag<'a> {
    /// The partition.
    pub tp: TopicPartition,
    /// The committed offset, or the start offset of a share group.
    pub committed: Option<&'a CommittedOffset>,
    /// The last stable offset.
    pub end: Option<Offset>,
    /// The number of offsets left to process.
    pub lag: Option<i64>,
    /// The assigned members. Only a share group assigns a partition to several.
    pub members: Vec<&'a GroupMember>,
}

impl GroupState {
    /// Describes a group and fetches its offsets. A missing group is not an error; see [`Self::exists`].
    pub async fn fetch(admin: &Admin, group: &str) -> Result<GroupState, ClientError> {
        GroupState::with_offsets(admin, admin.describe_group(group).await?).await
    }

    /// Fetches the offsets of a group that is already described.
    pub async fn with_offsets(admin: &Admin, info: GroupInfo) -> Result<GroupState, ClientError> {
        if info.kind != GroupKind::Share {
            return Ok(GroupState { committed: admin.group_offsets(&info.group, None).await?, info, share: BTreeMap::new() });
        }
        let share = match admin.share_group_offsets(&info.group).await {
            // Kafka 4.0 lists share groups but cannot report their offsets.
            Err(ClientError::Unsupported { .. }) => BTreeMap::new(),
            result => result?,
        };
        let committed = share.iter().filter_map(|(tp, offset)| Some((tp.clone(), CommittedOffset::at(offset.start?)))).collect();
        Ok(GroupState { info, committed, share })
    }

    /// Returns whether the coordinator knows the group.
    pub fn exists(&self) -> bool {
        self.info.state != DEAD || !self.committed.is_empty()
    }

    /// Returns the partitions that are assigned or for which the group has stored state.
    pub fn partitions(&self) -> BTreeSet<TopicPartition> {
        let assigned = self.info.members.iter().flat_map(|member| &member.assigned);
        self.committed.keys().chain(self.share.keys()).chain(assigned).cloned().collect()
    }

    /// Returns the progress in each of [`Self::partitions`].
    pub fn rows(&self, lags: &LagSnapshot) -> Vec<PartitionLag<'_>> {
        let mut members: BTreeMap<&TopicPartition, Vec<&GroupMember>> = BTreeMap::new();
        for member in &self.info.members {
            member.assigned.iter().for_each(|tp| members.entry(tp).or_default().push(member));
        }
        let row = |tp: TopicPartition| PartitionLag {
            committed: self.committed.get(&tp),
            end: lags.end(&tp),
            lag: self.lag(&tp, lags),
            members: members.remove(&tp).unwrap_or_default(),
            tp,
        };
        self.partitions().into_iter().map(row).collect()
    }

    /// Returns the total lag, or `None` if a partition is unavailable or none has an offset.
    pub fn total_lag(&self, lags: &LagSnapshot) -> Option<i64> {
        lags.total(&self.committed)?;
        self.committed.keys().filter_map(|tp| self.lag(tp, lags)).reduce(i64::saturating_add)
    }

    /// A share group completes records out of order, so only the broker knows its exact lag.
    fn lag(&self, tp: &TopicPartition, lags: &LagSnapshot) -> Option<i64> {
        self.share.get(tp).and_then(|offset| offset.lag).or_else(|| lags.lag(tp, self.committed.get(tp)?.offset))
    }
}

/// Fetches several groups concurrently, and returns them in the given order.
pub async fn describe(admin: &Admin, groups: &[String]) -> Vec<(String, Result<GroupState, ClientError>)> {
    let requests: Vec<_> = groups.iter().map(|group| GroupState::fetch(admin, group)).collect();
    groups.iter().cloned().zip(together(requests).await).collect()
}

/// Returns [`GroupState::committed`]. Unlike [`GroupState::fetch`], it works if the members use topics that the caller may not describe.
pub async fn fetch_offsets(admin: &Admin, group: &str) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
    let committed = admin.group_offsets(group, None).await?;
    if committed.is_empty()
        && let Ok(info) = admin.describe_group(group).await
        && info.kind == GroupKind::Share
    {
        return Ok(GroupState::with_offsets(admin, info).await?.committed);
    }
    Ok(committed)
}

/// Fetches the watermarks of the groups' partitions. Warns about records that the lag does not include.
pub async fn fetch_lags(client: &Client, groups: &[&GroupState], reporter: &dyn Reporter) -> Result<LagSnapshot, ClientError> {
    let tps: BTreeSet<TopicPartition> = groups.iter().flat_map(|group| group.partitions()).collect();
    let names = Vec::from_iter(BTreeSet::from_iter(tps.iter().map(|tp| tp.topic.clone())));
    if names.is_empty() {
        return Ok(LagSnapshot::default());
    }
    let cluster = client.metadata(Topics::Named(&names)).await?;
    let lags = LagSnapshot::fetch(&client.admin(), &cluster, &tps).await?;
    if let Some((count, error)) = lags.unavailable(&cluster) {
        reporter.warn(&format!("cannot compute lag for {}: {error}", count_of(count as u64, "partition")));
    }
    for group in groups {
        let count = lags.uncounted(&group.info, &group.committed);
        if count > 0 && group.total_lag(&lags).is_some() {
            let (name, records) = (&group.info.group, count_of(count, "record"));
            reporter.warn(&format!("the lag of group '{name}' excludes {records} in partitions without a committed offset"));
        }
    }
    Ok(lags)
}
