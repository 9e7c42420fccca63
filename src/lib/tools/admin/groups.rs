//! Describes groups of every type with their offsets and lag.

use std::collections::{BTreeMap, BTreeSet};

use crate::client::{
    Admin, AlterConfig, AlterOp, Client, ClientError, CommittedOffset, ConfigSource, GroupInfo,
    GroupKind, GroupMember, ShareOffset, Topics, concurrently,
};
use crate::records::text::count_of;
use crate::tools::Reporter;
use crate::tools::admin::lag::{LagSnapshot, TotalLag};
use crate::tools::admin::topic_config::Configs;
use crate::types::{Offset, TopicName, TopicPartition};

/// The state that brokers report for a group that does not exist.
pub const DEAD: &str = "Dead";

type Commits = BTreeMap<TopicPartition, CommittedOffset>;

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
    /// The offset up to which lag is measured.
    pub end: Option<Offset>,
    /// The number of offsets left to process.
    pub lag: Option<i64>,
    /// The assigned members. Only a share group assigns a partition to several.
    pub members: Vec<&'a GroupMember>,
}

/// A group that reads a topic.
#[derive(Debug)]
pub struct TopicReader {
    /// The topic.
    pub topic: TopicName,
    /// The group's type, state and members.
    pub info: GroupInfo,
    /// The group's lag in this topic.
    pub lag: TotalLag,
}

impl GroupState {
    /// Describes a group and fetches its offsets. A missing group is not an error; see
    /// [`Self::exists`].
    pub async fn fetch(admin: &Admin, group: &str) -> Result<GroupState, ClientError> {
        let info = admin.describe_group(group).await?;
        GroupState::with_offsets(admin, info).await
    }

    /// Fetches the offsets of a group that is already described.
    pub async fn with_offsets(admin: &Admin, info: GroupInfo) -> Result<GroupState, ClientError> {
        if info.kind != GroupKind::Share {
            let committed = admin.group_offsets(&info.group, None).await?;
            return Ok(GroupState { committed, info, share: BTreeMap::new() });
        }
        let share = match admin.share_group_offsets(&info.group).await {
            // Kafka 4.0 lists share groups but cannot report their offsets.
            Err(ClientError::Unsupported { .. }) => BTreeMap::new(),
            result => result?,
        };
        let committed: BTreeMap<_, _> = share
            .iter()
            .filter_map(|(tp, offset)| Some((tp.clone(), CommittedOffset::at(offset.start?))))
            .collect();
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
            for tp in &member.assigned {
                members.entry(tp).or_default().push(member);
            }
        }
        let row = |tp: TopicPartition| PartitionLag {
            committed: self.committed.get(&tp),
            end: lags.end(&tp, self.committed.get(&tp).map(|committed| committed.offset)),
            lag: self.lag(&tp, lags),
            members: members.remove(&tp).unwrap_or_default(),
            tp,
        };
        self.partitions().into_iter().map(row).collect()
    }

    /// Returns the total lag.
    pub fn total_lag(&self, lags: &LagSnapshot) -> TotalLag {
        self.exact(lags.total(&self.info.members, &self.committed), &self.committed, lags)
    }

    /// Replaces the sum in `total` with that of [`Self::lag`] in the partitions of `committed`.
    fn exact(&self, total: TotalLag, committed: &Commits, lags: &LagSnapshot) -> TotalLag {
        let sum =
            || committed.keys().filter_map(|tp| self.lag(tp, lags)).reduce(i64::saturating_add);
        TotalLag { counted: total.counted.and_then(|_| sum()), ..total }
    }

    /// Returns the lag in each topic of [`Self::partitions`].
    pub fn topic_lags(&self, lags: &LagSnapshot) -> Vec<(TopicName, TotalLag)> {
        let mut topics: BTreeMap<&TopicName, (BTreeSet<&TopicPartition>, Commits)> =
            BTreeMap::new();
        for tp in self.share.keys() {
            topics.entry(&tp.topic).or_default();
        }
        for tp in self.info.members.iter().flat_map(|member| &member.assigned) {
            topics.entry(&tp.topic).or_default().0.insert(tp);
        }
        for (tp, at) in &self.committed {
            topics.entry(&tp.topic).or_default().1.insert(tp.clone(), at.clone());
        }

        let mut topic_lags = Vec::with_capacity(topics.len());
        for (topic, (assigned, committed)) in topics {
            let total = lags.total_of(assigned, &committed);
            topic_lags.push((topic.clone(), self.exact(total, &committed, lags)));
        }
        topic_lags
    }

    /// Returns the group without its offsets and assignments in other topics.
    fn limited_to(mut self, topics: &BTreeSet<&TopicName>) -> GroupState {
        self.committed.retain(|tp, _| topics.contains(&tp.topic));
        self.share.retain(|tp, _| topics.contains(&tp.topic));
        for member in &mut self.info.members {
            member.assigned.retain(|tp| topics.contains(&tp.topic));
        }
        self
    }

    /// A share group completes records out of order, so only the broker knows its exact lag.
    fn lag(&self, tp: &TopicPartition, lags: &LagSnapshot) -> Option<i64> {
        let committed = self.committed.get(tp).map(|committed| committed.offset);
        if committed.is_some_and(|committed| lags.end_before(tp, committed).is_some()) {
            return None;
        }
        self.share.get(tp).and_then(|offset| offset.lag).or_else(|| lags.lag(tp, committed?))
    }

    /// Explains a lag that is unknown or partial.
    fn warn_about_lag(&self, lags: &LagSnapshot, reporter: &dyn Reporter) {
        let name = &self.info.group;
        let total = self.total_lag(lags);
        let mut past_end = self
            .committed
            .iter()
            .filter_map(|(tp, at)| Some((tp, at.offset, lags.end_before(tp, at.offset)?)));
        if let Some((tp, offset, end)) = past_end.next() {
            let others = match past_end.count() {
                0 => String::new(),
                count => format!(" (and in {})", count_of(count as u64, "other partition")),
            };
            reporter.warn_about_group(
                name,
                &format!(
                    "the lag of group '{name}' is unknown: its offset {offset} in {tp} is past the \
                 end of the log at {end}{others}; choose a new offset with 'klog group reset'"
                ),
            );
        }

        let held_back = self.held_back(lags);
        let excluded = match total {
            TotalLag { counted: None, .. } => return,
            TotalLag { uncounted: count @ 1.., .. } => {
                format!("{} in partitions without a committed offset", count_of(count, "record"))
            }
            TotalLag { is_partial: true, .. } => {
                "unavailable partitions without a committed offset".to_owned()
            }
            TotalLag { counted: Some(0), .. } if held_back > 0 => describe_held_back(held_back),
            TotalLag { .. } => return,
        };
        reporter.warn_about_group(name, &format!("the lag of group '{name}' excludes {excluded}"));
    }

    /// Counts the offsets that open transactions keep out of the lag.
    pub(in crate::tools) fn held_back(&self, lags: &LagSnapshot) -> u64 {
        self.committed.iter().map(|(tp, at)| lags.held_back(tp, at.offset)).sum()
    }
}

pub(in crate::tools) fn describe_held_back(records_count: u64) -> String {
    let records = count_of(records_count, "record");
    format!("{records} that an open transaction holds back; see 'klog txn list'")
}

/// Fetches several groups concurrently, and returns them in the given order.
pub async fn describe(
    admin: &Admin,
    groups: &[String],
) -> Vec<(String, Result<GroupState, ClientError>)> {
    let requests: Vec<_> = groups.iter().map(|group| GroupState::fetch(admin, group)).collect();
    groups.iter().cloned().zip(concurrently(requests).await).collect()
}

/// Finds the groups that have offsets, an assignment or a subscription in each topic. Warns about
/// groups that cannot be checked, and also returns whether there were none.
pub async fn readers(
    client: &Client,
    topics: &[TopicName],
    reporter: &dyn Reporter,
) -> Result<(Vec<TopicReader>, bool), ClientError> {
    let admin = client.admin();
    let (listed, errors) = admin.list_groups().await?;
    let mut is_complete = errors.is_empty();
    for (broker, error) in errors {
        reporter.warn(&format!("cannot list the groups of broker {broker}: {error}"));
    }

    let mut names: Vec<String> = listed.into_iter().map(|listing| listing.group).collect();
    names.sort();
    let topics = BTreeSet::from_iter(topics);
    let mut groups = Vec::new();
    for (name, group) in describe(&admin, &names).await {
        match group {
            Ok(group) => groups.push(group.limited_to(&topics)),
            Err(error) => {
                is_complete = false;
                reporter.warn(&format!("cannot tell which topics group '{name}' reads: {error}"));
            }
        }
    }

    let lags = fetch_lags(client, &Vec::from_iter(&groups), reporter).await?;
    let mut readers = Vec::new();
    for group in &groups {
        let mut topic_lags: BTreeMap<_, _> = group.topic_lags(&lags).into_iter().collect();
        let subscribed = group.info.members.iter().flat_map(|member| &member.topics);
        for topic in subscribed.filter_map(|name| TopicName::new(name).ok()) {
            if topics.contains(&topic) {
                topic_lags.entry(topic).or_default();
            }
        }
        for (topic, lag) in topic_lags {
            readers.push(TopicReader { topic, info: group.info.clone(), lag });
        }
    }
    readers.sort_by(|a, b| a.topic.cmp(&b.topic));
    Ok((readers, is_complete))
}

/// Returns [`GroupState::committed`]. Unlike [`GroupState::fetch`], it works if the members use
/// topics that the caller may not describe.
pub async fn fetch_offsets(
    admin: &Admin,
    group: &str,
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
    let committed = admin.group_offsets(group, None).await?;
    if committed.is_empty()
        && let Ok(info) = admin.describe_group(group).await
        && info.kind == GroupKind::Share
    {
        return Ok(GroupState::with_offsets(admin, info).await?.committed);
    }
    Ok(committed)
}

/// Returns the configs that are set on the group itself.
pub(in crate::tools) async fn fetch_configs(
    client: &Client,
    group: &str,
) -> Result<Configs, ClientError> {
    let entries = client.admin().group_configs(group).await?.into_iter();
    let own = entries.filter(|entry| entry.source == ConfigSource::Group);
    Ok(own.filter_map(|entry| Some((entry.name, entry.value?))).collect())
}

/// Sets those of `configs` that are not set on the group yet.
pub(in crate::tools) async fn add_configs(
    client: &Client,
    group: &str,
    configs: &Configs,
) -> Result<(), ClientError> {
    let own = fetch_configs(client, group).await?;
    let missing = configs.iter().filter(|(name, _)| !own.contains_key(*name));
    let change = |(name, value): (&String, &String)| AlterConfig {
        name: name.clone(),
        op: AlterOp::Set(value.clone()),
    };
    let changes = Vec::from_iter(missing.map(change));
    if changes.is_empty() {
        return Ok(());
    }
    client.admin().alter_group_configs(group, &changes, false).await
}

/// Fetches the watermarks of the groups' partitions. Warns about records that the lag does not
/// include.
pub async fn fetch_lags(
    client: &Client,
    groups: &[&GroupState],
    reporter: &dyn Reporter,
) -> Result<LagSnapshot, ClientError> {
    let tps: BTreeSet<TopicPartition> =
        groups.iter().flat_map(|group| group.partitions()).collect();
    let names = Vec::from_iter(BTreeSet::from_iter(tps.iter().map(|tp| tp.topic.clone())));
    if names.is_empty() {
        return Ok(LagSnapshot::default());
    }
    let cluster = client.metadata(Topics::Named(&names)).await?;
    let lags = LagSnapshot::fetch(&client.admin(), &cluster, &tps).await?;
    if let Some((count, error)) = lags.unavailable(&cluster) {
        reporter.warn(&format!(
            "cannot compute lag for {}: {error}",
            count_of(count as u64, "partition")
        ));
    }
    for group in groups {
        group.warn_about_lag(&lags, reporter);
    }
    Ok(lags)
}
