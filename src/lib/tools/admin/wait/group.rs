//! Waits until a group has caught up or has its members.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use regex::Regex;

use crate::client::{Client, ClientError, Consumer, GroupInfo, GroupKind, Isolation, Topics};
use crate::records::text::count_of;
use crate::tools::Reporter;
use crate::tools::admin::groups::GroupState;
use crate::tools::log_end;
use crate::tools::offsets::{BEST_EFFORT_TIMEOUT, Watermarks};
use crate::tools::read::source::Ranges;
use crate::tools::read::source::Source;
use crate::types::{LeaderEpoch, Offset, TopicId, TopicName, TopicPartition};

use super::obligation::{Obligation, PartitionState, Progress};
use super::{Shortfall, last_record, poll, repartition};

/// Watches the members and committed offsets of a group. The client must use `read_committed`.
pub struct GroupWait {
    group: String,
    /// The topics that the caller named. If there are none and `wanted_members` is `None`, it waits
    /// for all topics of the group.
    named: Vec<TopicName>,
    wanted_members: Option<usize>,
    /// The topics to wait for. None is ever removed.
    topics: BTreeSet<TopicName>,
    /// Whether a check has seen all subscriptions. A rebalance can hide them.
    has_seen_subscriptions: bool,
    /// The log end offsets at the start, if the group had no topic then.
    initial_ends: BTreeMap<TopicPartition, (LogVersion, Offset)>,
    obligations: BTreeMap<TopicPartition, Obligation>,
    /// How often the targets of the repartition topics were taken again.
    renewals_count: usize,
    /// The number of members at the last check.
    pub members: usize,
    /// Whether the last check found that there are no members, and so no subscriptions.
    pub has_no_members: bool,
}

/// Offsets of a partition are comparable while these stay the same.
#[derive(Clone, Copy, PartialEq, Eq)]
struct LogVersion {
    topic_id: Option<TopicId>,
    epoch: Option<LeaderEpoch>,
}

type PartitionStates = BTreeMap<TopicPartition, PartitionState>;

impl GroupWait {
    /// Prepares to wait for the offsets in `topics`, for `members`, or for both.
    pub fn new(group: String, topics: Vec<TopicName>, members: Option<usize>) -> GroupWait {
        GroupWait {
            group,
            topics: topics.iter().cloned().collect(),
            named: topics,
            wanted_members: members,
            has_seen_subscriptions: false,
            initial_ends: BTreeMap::new(),
            obligations: BTreeMap::new(),
            renewals_count: 0,
            members: 0,
            has_no_members: false,
        }
    }

    /// Returns the partitions whose offsets it has checked.
    pub fn partitions(&self) -> Vec<TopicPartition> {
        self.obligations.keys().cloned().collect()
    }

    /// Waits until the group exists and meets the conditions, until records are gone that it has
    /// not committed, or until the timeout.
    pub async fn run(
        &mut self,
        client: &Client,
        timeout: Duration,
        reporter: &dyn Reporter,
    ) -> Result<Shortfall, ClientError> {
        let mut source = Source::new(Consumer::new(client), reporter);
        let mut is_first = true;
        poll(timeout, async || self.check(&mut source, std::mem::take(&mut is_first)).await).await
    }

    async fn check(
        &mut self,
        source: &mut Source<'_>,
        is_first: bool,
    ) -> Result<Shortfall, ClientError> {
        let client = source.client().clone();
        let group = GroupState::fetch(&client.admin(), &self.group).await?;
        self.members = group.info.members.len();
        self.has_no_members = group.info.members_count() == Some(0);

        let mut shortfall = Shortfall::default();
        if self.wanted_members.is_none() || !self.named.is_empty() {
            self.add_topics(&group);
            if self.named.is_empty() {
                self.topics.extend(matched_topics(&client, &group.info).await?);
            }
            if is_first && self.topics.is_empty() {
                // The group may later subscribe to any topic. If this fails, the targets are taken
                // then.
                let _ = tokio::time::timeout(BEST_EFFORT_TIMEOUT, self.take_initial_ends(&client))
                    .await;
            }
            shortfall = self.check_offsets(source, &group).await?;
            if shortfall.is_empty() && group.exists() {
                shortfall = self.check_repartitioned(source, &group).await?;
            }
        }

        if let Some(members) = missing_members(&group.info, self.wanted_members) {
            shortfall.missing.insert(0, members);
        }
        if !group.exists() {
            shortfall.missing = vec!["it does not exist".to_owned()];
        }
        Ok(shortfall)
    }

    /// Adds the topics that the group subscribes to, is assigned or has offsets in. If the caller
    /// has named topics, it adds only repartition topics.
    fn add_topics(&mut self, group: &GroupState) {
        let subscribed = group.info.members.iter().flat_map(|member| &member.topics);
        let subscribed = subscribed.filter_map(|topic| TopicName::new(topic).ok());
        let topics = group.partitions().into_iter().map(|tp| tp.topic).chain(subscribed);
        self.topics.extend(topics.filter(|topic| {
            self.named.is_empty() || repartition::is_named_after(&self.group, topic)
        }));
        self.has_seen_subscriptions |= group.exists() && shows_subscriptions(&group.info);
    }

    async fn take_initial_ends(&mut self, client: &Client) -> Result<(), ClientError> {
        let cluster = client.metadata(Topics::All).await?;
        let mut versions = BTreeMap::new();
        for topic in cluster.topics.values().filter(|topic| !topic.internal) {
            for partition in topic.partitions.iter().filter(|it| it.leader.is_some()) {
                let version = LogVersion { topic_id: topic.id, epoch: partition.epoch };
                versions.insert(topic.tp(partition), version);
            }
        }

        let tps: Vec<_> = versions.keys().cloned().collect();
        let written = Watermarks::fetch(&client.admin(), &tps, Isolation::ReadUncommitted).await?;
        for (tp, end) in log_end::fetch(client, &written).await? {
            if let Some(version) = versions.remove(&tp) {
                self.initial_ends.insert(tp, (version, end));
            }
        }
        Ok(())
    }

    /// Checks the records that a Kafka Streams application has written to its repartition topics.
    /// Call it once `group` has met all obligations.
    ///
    /// The application flushes its output before it commits its input, so the present log end
    /// offsets are the next targets. A record passes each topic at most once, which limits the
    /// renewals even if new input keeps arriving.
    async fn check_repartitioned(
        &mut self,
        source: &mut Source<'_>,
        group: &GroupState,
    ) -> Result<Shortfall, ClientError> {
        if self.named.is_empty() && !self.has_seen_subscriptions {
            return Ok(Shortfall::of(vec![format!(
                "its subscriptions are unknown while its state is {}; name the topics with -t",
                group.info.state
            )]));
        }
        if group.info.members.is_empty() || !shows_subscriptions(&group.info) {
            let found = repartition::find(source.client(), &self.group).await?;
            self.topics.extend(found);
        }

        let is_own = |topic: &TopicName| repartition::is_named_after(&self.group, topic);
        if self.renewals_count >= self.topics.iter().filter(|topic| is_own(topic)).count() {
            return Ok(Shortfall::default());
        }
        self.renewals_count += 1;
        self.obligations.retain(|tp, _| !is_own(&tp.topic));
        self.check_offsets(source, group).await
    }

    async fn check_offsets(
        &mut self,
        source: &mut Source<'_>,
        group: &GroupState,
    ) -> Result<Shortfall, ClientError> {
        let client = source.client().clone();
        let states = self.observe(&client, group).await?;
        // This comes first, because the group may have committed other records at these offsets.
        let lost = self.find_truncated(&client, &states).await?;
        if !lost.is_empty() {
            return Ok(Shortfall { missing: Vec::new(), lost });
        }

        let mut unread = Ranges::new();
        for (tp, progress) in self.update(&states) {
            if let Progress::NeedsLastRecord(range) = progress {
                unread.insert(tp, range);
            }
        }
        for (tp, record) in last_record::find(source, &unread).await? {
            if let Some(obligation) = self.obligations.get_mut(&tp) {
                obligation.set_last_record(record);
            }
        }

        let mut shortfall = Shortfall::of(self.missing_topics(&states));
        let mut deleted = Ranges::new();
        for (tp, progress) in self.update(&states) {
            match progress {
                Progress::Met => (),
                Progress::Missing(reason) => shortfall.missing.push(format!("{tp}: {reason}")),
                Progress::Lost(reason) => shortfall.lost.push(format!("{tp}: {reason}")),
                Progress::NeedsLastRecord(_) => {
                    shortfall.missing.push(format!("{tp}: the log changed while it was read"));
                }
                Progress::DeletedFrom(from) => {
                    deleted.insert(tp.clone(), from..states[&tp].start);
                }
            }
        }
        self.report_deleted(&client, deleted, &mut shortfall).await?;
        Ok(shortfall)
    }

    /// Reads the state of all existing partitions of [`Self::topics`], and creates the obligations
    /// of new ones.
    async fn observe(
        &mut self,
        client: &Client,
        group: &GroupState,
    ) -> Result<PartitionStates, ClientError> {
        let mut versions = BTreeMap::new();
        for topic in &self.topics {
            let info = match client.refresh_topic(topic, false).await {
                Err(ClientError::UnknownTopic { .. }) => continue,
                info => info?,
            };
            for partition in &info.partitions {
                let version = LogVersion { topic_id: info.id, epoch: partition.epoch };
                versions.insert(info.tp(partition), version);
            }
        }

        let mut states = PartitionStates::new();
        if versions.is_empty() {
            return Ok(states);
        }
        let admin = client.admin();
        let tps: Vec<_> = versions.keys().cloned().collect();
        let written =
            Watermarks::fetch(&admin, &tps, Isolation::ReadUncommitted).await?.require_all()?;
        let log_ends = log_end::fetch(client, &written).await?;
        let stable =
            Watermarks::fetch(&admin, &tps, Isolation::ReadCommitted).await?.require_all()?;

        for (tp, version) in versions {
            let Some(((start, end), (_, stable_end))) = written.of(&tp).zip(stable.of(&tp)) else {
                continue;
            };
            let log_end = log_ends.get(&tp).copied().unwrap_or(end);
            let state = PartitionState {
                topic_id: version.topic_id,
                committed: group.committed.get(&tp).map(|committed| committed.offset),
                is_share_group: group.info.kind == GroupKind::Share,
                start,
                stable_end,
                end,
                log_end,
            };
            let target = match self.initial_ends.remove(&tp) {
                Some((initial, initial_end)) if initial == version => initial_end.min(log_end),
                Some(_) | None => log_end,
            };
            self.obligations.entry(tp.clone()).or_insert_with(|| Obligation::new(&state, target));
            states.insert(tp, state);
        }
        Ok(states)
    }

    fn update(&mut self, states: &PartitionStates) -> Vec<(TopicPartition, Progress)> {
        let mut results = Vec::new();
        for (tp, obligation) in &mut self.obligations {
            if let Some(state) = states.get(tp) {
                let progress = obligation.update(state);
                results.push((tp.clone(), progress));
            }
        }
        results
    }

    /// Describes the partitions whose awaited record was truncated, as by an unclean election or
    /// 'klog cluster reset'. The end of its leader epoch shows that even if the log has regrown.
    async fn find_truncated(
        &self,
        client: &Client,
        states: &PartitionStates,
    ) -> Result<Vec<String>, ClientError> {
        let awaited =
            |tp: &TopicPartition| self.obligations.get(tp)?.awaited_record(states.get(tp)?);
        let epochs: Vec<_> =
            states.keys().filter_map(|tp| Some((tp.clone(), awaited(tp)?.epoch?))).collect();
        if epochs.is_empty() {
            return Ok(Vec::new());
        }
        let ends = match client.admin().ends_of_epochs(&epochs).await {
            Err(error) if error.is_unsupported() => return Ok(Vec::new()),
            ends => ends?,
        };

        let mut lost = Vec::new();
        for (tp, result) in ends {
            match result {
                Ok(Some((_, end))) if awaited(&tp).is_some_and(|record| record.offset >= end) => {
                    lost.push(format!("{tp}: the log was truncated to offset {end}"));
                }
                Err(error) if error.is_retriable() => return Err(error),
                // A broker that cannot tell must not prevent every wait.
                Ok(_) | Err(_) => (),
            }
        }
        Ok(lost)
    }

    /// Describes the topics that do not exist but are needed. A topic that seems deleted is not
    /// lost, because the broker's metadata may be stale.
    fn missing_topics(&self, states: &PartitionStates) -> Vec<String> {
        let seen: BTreeSet<_> = self.obligations.keys().map(|tp| &tp.topic).collect();
        let unseen = self.named.iter().filter(|topic| !seen.contains(topic));
        let mut missing: Vec<String> =
            unseen.map(|topic| format!("topic '{topic}' does not exist")).collect();
        for (tp, obligation) in &self.obligations {
            if !obligation.is_met() && !states.contains_key(tp) {
                missing
                    .push(format!("{tp}: it was deleted before the group committed its records"));
            }
        }
        if missing.is_empty() && seen.is_empty() {
            missing.push("it has no offsets or subscription in any topic".to_owned());
        }
        missing
    }

    /// Reports the ranges that were deleted after the group's offsets were read. Kafka Streams
    /// deletes records as soon as it has committed them, so the offsets are read again.
    async fn report_deleted(
        &self,
        client: &Client,
        deleted: Ranges,
        shortfall: &mut Shortfall,
    ) -> Result<(), ClientError> {
        if deleted.is_empty() {
            return Ok(());
        }
        let group = GroupState::fetch(&client.admin(), &self.group).await?;
        for (tp, range) in deleted {
            let is_committed = group.committed.get(&tp).is_some_and(|it| it.offset >= range.end);
            if is_committed && group.info.kind != GroupKind::Share {
                shortfall
                    .missing
                    .push(format!("{tp}: its committed offset changed during the check"));
            } else {
                shortfall.lost.push(format!(
                    "{tp}: the records from offset {} until {} were deleted",
                    range.start, range.end
                ));
            }
        }
        Ok(())
    }
}

/// Returns the topics that match the patterns of the members (KIP-848), even if they are not
/// assigned yet. The pattern of a classic member is known only to its client.
pub async fn matched_topics(
    client: &Client,
    group: &GroupInfo,
) -> Result<Vec<TopicName>, ClientError> {
    let texts: BTreeSet<_> = group.members.iter().filter_map(|it| it.pattern.as_ref()).collect();
    let patterns: Vec<_> =
        texts.iter().filter_map(|text| Regex::new(&format!("^(?:{text})$")).ok()).collect();
    if patterns.is_empty() {
        return Ok(Vec::new());
    }

    let cluster = client.metadata(Topics::All).await?;
    let names = cluster.topics.keys().filter(|name| !name.is_internal());
    let matched = names.filter(|name| patterns.iter().any(|it| it.is_match(name.as_str())));
    Ok(matched.cloned().collect())
}

/// Describes how a group differs from a stable one with `wanted` members, if it does.
pub fn missing_members(group: &GroupInfo, wanted: Option<usize>) -> Option<String> {
    let wanted = wanted?;
    let state = group.state.as_str();
    let Some(count) = group.members_count() else {
        return Some(format!("its members cannot be described, and its state is {state}"));
    };
    if count == wanted && ["Stable", "Empty"].contains(&state) {
        return None;
    }
    Some(format!(
        "it has {count} of {} and its state is {state}",
        count_of(wanted as u64, "member")
    ))
}

/// Returns whether the description has all topics of the members. During a rebalance, a classic
/// group shows no subscriptions, and the topics of a pattern are not assigned yet.
fn shows_subscriptions(group: &GroupInfo) -> bool {
    group.state == "Stable"
        || group.members.iter().all(|member| !member.topics.is_empty() && member.pattern.is_none())
}
