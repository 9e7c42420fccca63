//! Consumer groups (KIP-848), in which the coordinator computes the assignments and members learn
//! them from heartbeat responses.
//!
//! 1. A change of members, subscriptions or topics bumps the group epoch.
//! 2. An assignor computes a target assignment for every member (`assign.rs`).
//! 3. Each member converges on its target independently (`member.rs`).
//!
//! Each step updates the in-memory state immediately and appends records. Its response, and every
//! later one for the group, waits until they are committed. Records that fail are rewritten from
//! the then current state by the next step.

mod assign;
mod classic;
mod heartbeat;
mod member;
mod record;
mod subscriptions;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use super::appends::Completion;
use super::cluster::{ClusterView, TopicIdPartition};
use super::context::StepContext;
use super::event::{
    AppendId, CommitOffsets, Expulsion, Generation, GroupError, GroupState, InstanceId, MemberId,
    Reply, Ticket,
};
use super::record::Record;
use super::state::{Group, Phase};
use super::timers::Timer;
use crate::types::{GroupId, Tick, TopicId, TopicName, WallMs};

pub use assign::Assignor;
pub use classic::MigrationPolicy;
pub use heartbeat::{ConsumerHeartbeat, ConsumerHeartbeatReply, HeartbeatKind, InvalidHeartbeat};
pub use member::State as MemberState;
pub use record::{ConsumerGroupRecord, ConsumerRecord, CurrentRecord, TargetsRecord};
pub(super) use record::{decode, encode};

use assign::MemberSpec;
use member::{Consumer, Owners};
use subscriptions::Subscriptions;

/// The delay before failed records are written again.
const REWRITE_DELAY_MS: u64 = 1_000;

/// Identifies the record key, or the three keys of a member, that must be rewritten.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RecordKey {
    /// The tombstone of the classic group record, after an upgrade.
    ClassicTombstone,
    Group,
    Targets,
    Member(MemberId),
}

/// The state that is specific to a consumer group.
#[derive(Debug, Default)]
pub(super) struct ConsumerGroup {
    /// The group epoch. Every change that can affect the assignment increments it.
    epoch: Generation,
    /// The group epoch for which the targets were computed.
    assigned_epoch: Generation,
    assigned_at: Option<Tick>,
    assign_timer: Option<Tick>,
    /// A hash of the subscribed topics' ids and partition counts in this epoch.
    topics_hash: i64,
    members: BTreeMap<MemberId, Consumer>,
    by_instance: BTreeMap<InstanceId, MemberId>,
    subscriptions: Subscriptions,
    owners: Owners,
    last_append: Option<AppendId>,
}

/// The description of a consumer group.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerGroupDescription {
    /// The group's state.
    pub state: GroupState,
    /// The group's epoch.
    pub epoch: Generation,
    /// The epoch of the target assignment.
    pub assigned_epoch: Generation,
    /// The assignor in use.
    pub assignor: Assignor,
    /// The group's members.
    pub members: Vec<ConsumerDescription>,
}

/// The description of a member of a consumer group.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerDescription {
    /// The member's id.
    pub id: MemberId,
    /// The member's epoch.
    pub epoch: Generation,
    /// Whether it is a static member that has left temporarily.
    pub is_away: bool,
    /// The member's metadata and subscription.
    pub metadata: ConsumerRecord,
    /// The partitions that it owns, by topic, including those that it is revoking.
    pub assigned: Vec<(TopicId, TopicName, Vec<i32>)>,
    /// The member's target assignment, by topic.
    pub target: Vec<(TopicId, TopicName, Vec<i32>)>,
}

impl ConsumerGroup {
    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Returns the number of members.
    pub(super) fn count(&self) -> usize {
        self.members.len()
    }

    /// Whether any member subscribes to the topic.
    pub(super) fn subscribes_to(&self, topic: &str) -> bool {
        self.subscriptions.contains(topic)
    }

    /// Returns the state as Kafka reports it.
    pub(super) fn state(&self) -> GroupState {
        if self.members.is_empty() {
            GroupState::Empty
        } else if self.epoch != self.assigned_epoch {
            GroupState::Assigning
        } else if self
            .members
            .values()
            .all(|member| member.is_reconciled(self.epoch) && !member.current.is_away)
        {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }

    /// Describes the group for ConsumerGroupDescribe.
    pub(super) fn describe(
        &self,
        assignors: &[Assignor],
        cluster: &ClusterView,
    ) -> ConsumerGroupDescription {
        let named = |slots: &mut dyn Iterator<Item = TopicIdPartition>| {
            let topics = record::by_topic(slots).into_iter();
            topics
                .filter_map(|(id, partitions)| Some((id, cluster.name(id)?.clone(), partitions)))
                .collect()
        };
        let members = self.members.values().map(|member| ConsumerDescription {
            id: member.id.clone(),
            epoch: member.current.epoch,
            is_away: member.current.is_away,
            metadata: member.metadata.clone(),
            assigned: named(
                &mut member
                    .current
                    .assigned
                    .keys()
                    .chain(member.current.revoking.keys())
                    .copied()
                    .collect::<BTreeSet<_>>()
                    .into_iter(),
            ),
            target: named(&mut member.target.iter().copied()),
        });
        ConsumerGroupDescription {
            state: self.state(),
            epoch: self.epoch,
            assigned_epoch: self.assigned_epoch,
            assignor: self.assignor(assignors),
            members: members.collect(),
        }
    }

    /// Validates an offset commit.
    ///
    /// While the group has members, only they may commit, in their current epoch and unless they
    /// have left temporarily. An older epoch is accepted for partitions that the member has owned
    /// since then (KIP-1251).
    pub(super) fn check_commit(&self, commit: &CommitOffsets) -> Result<(), GroupError> {
        if commit.sender.generation.is_none() && self.members.is_empty() {
            return Ok(());
        }
        let in_transaction = commit.producer_id.is_some();
        if in_transaction && commit.sender.is_anonymous() {
            return Ok(());
        }

        let member = commit
            .sender
            .member
            .as_ref()
            .and_then(|id| self.members.get(id))
            .ok_or(GroupError::UnknownMember)?;
        if member.metadata.classic.is_none() && !commit.knows_missing_groups && !in_transaction {
            return Err(GroupError::MemberEpochUnsupported);
        }

        let owned_all_since = |since: Generation| {
            commit.offsets.iter().all(|offset| {
                let tp = offset.committed.topic_id.map(|id| (id, offset.partition.partition));
                tp.and_then(|tp| {
                    member.current.assigned.get(&tp).or(member.current.revoking.get(&tp))
                })
                .is_some_and(|epoch| *epoch <= since)
            })
        };
        let sent_epoch = if member.current.is_away { None } else { commit.sender.generation };
        match sent_epoch {
            Some(epoch) if epoch == member.current.epoch => Ok(()),
            Some(epoch) if epoch < member.current.epoch && owned_all_since(epoch) => Ok(()),
            // TxnOffsetCommit has no error code for a stale member epoch.
            Some(_) | None if member.metadata.classic.is_some() || in_transaction => {
                Err(GroupError::IllegalGeneration)
            }
            Some(_) | None => Err(GroupError::StaleEpoch),
        }
    }

    /// Validates an offset fetch. A request that names a member must have its current epoch.
    pub(super) fn check_fetch(
        &self,
        member: Option<&MemberId>,
        epoch: Option<Generation>,
    ) -> Result<(), GroupError> {
        if member.is_none() && epoch.is_none() {
            return Ok(());
        }
        let member = member.and_then(|id| self.members.get(id)).ok_or(GroupError::UnknownMember)?;
        if epoch == Some(member.current.epoch) { Ok(()) } else { Err(GroupError::StaleEpoch) }
    }

    /// Returns the assignor that most members prefer, or else the first configured one.
    fn assignor(&self, assignors: &[Assignor]) -> Assignor {
        let mut votes: BTreeMap<Assignor, usize> = BTreeMap::new();
        for assignor in self.members.values().filter_map(|member| member.metadata.assignor) {
            *votes.entry(assignor).or_default() += 1;
        }
        let preferred =
            votes.into_iter().max_by_key(|(_, count)| *count).map(|(assignor, _)| assignor);
        preferred.or(assignors.first().copied()).unwrap_or(Assignor::Uniform)
    }

    /// Returns the topics that a member's subscription resolves to under the ACLs of `cluster`.
    fn visible_topics(&self, member: &Consumer, cluster: &ClusterView) -> Vec<String> {
        self.subscriptions
            .topics_of(&member.metadata, |topic| member.may_describe(topic, cluster))
            .map(str::to_owned)
            .collect()
    }

    /// Whether ACLs filter the group's regex subscriptions, and no member's effective subscription
    /// includes any of `topics`.
    fn are_hidden(&self, topics: &[TopicName], cluster: &ClusterView) -> bool {
        let reads = |member: &Consumer, topic: &str| {
            self.subscriptions.includes(&member.metadata, topic)
                && (member.metadata.subscribes_by_name(topic)
                    || member.may_describe(topic, cluster))
        };
        let mut subscribed =
            topics.iter().map(TopicName::as_str).filter(|topic| self.subscriptions.contains(topic));
        cluster.authorization.is_some()
            && self.subscriptions.has_patterns()
            && !subscribed.any(|topic| self.members.values().any(|member| reads(member, topic)))
    }

    fn bump_epoch(&mut self, group: &GroupId, cluster: &ClusterView, records: &mut Vec<Record>) {
        self.epoch = self.epoch.next();
        self.topics_hash = self.subscriptions.hash(cluster);
        records.push(self.record(group));
    }

    fn record(&self, group: &GroupId) -> Record {
        Record::Consumers(
            group.clone(),
            Some(ConsumerGroupRecord { epoch: self.epoch, topics_hash: self.topics_hash }),
        )
    }

    /// Computes the targets for the current epoch. If the assignment interval has not passed yet,
    /// arms a timer instead.
    fn assign_if_due(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        records: &mut Vec<Record>,
    ) {
        if self.members.is_empty() || self.epoch == self.assigned_epoch {
            return;
        }
        let interval_ms = cx.cluster.config_of(group).assignment_interval_ms;
        match self.assigned_at.map(|at| at.plus_ms(interval_ms)).filter(|due| cx.now.tick < *due) {
            Some(due) => cx.timers.arm(group, Timer::Assign, &mut self.assign_timer, due),
            None => self.assign(group, cx, records),
        }
    }

    fn assign(&mut self, group: &GroupId, cx: &mut StepContext<'_>, records: &mut Vec<Record>) {
        cx.timers.disarm(group, Timer::Assign, &mut self.assign_timer);
        let assignor = self.assignor(&cx.config.assignors);
        let topics: BTreeMap<TopicId, i32> =
            self.subscriptions.all().filter_map(|name| cx.cluster.topic(name)).collect();

        // Resolve each distinct subscription once, because hundreds of members may subscribe to the
        // same thousands of topics.
        let mut resolved = BTreeMap::new();
        let mut specs = Vec::with_capacity(self.members.len());
        for member in self.members.values() {
            let metadata = &member.metadata;
            // With ACLs, a regex can resolve to different topics for each member.
            let seen_by = (metadata.pattern.is_some() && cx.cluster.authorization.is_some())
                .then_some(&member.id);
            let reads = resolved
                .entry((seen_by, &metadata.pattern, &metadata.topics))
                .or_insert_with(|| {
                    let names = self
                        .subscriptions
                        .topics_of(metadata, |topic| member.may_describe(topic, cx.cluster));
                    Rc::new(names.filter_map(|name| Some(cx.cluster.topic(name)?.0)).collect())
                });
            specs.push(MemberSpec {
                name: metadata.instance.as_ref().map_or(member.id.as_str(), InstanceId::as_str),
                topics: Rc::clone(reads),
                previous: &member.target,
            });
        }

        let targets = assignor.assign(&topics, &specs);
        for (member, target) in self.members.values_mut().zip(targets) {
            if member.target != target {
                member.target = target;
                records.push(Record::Target(
                    group.clone(),
                    member.id.clone(),
                    Some(member.target.clone()),
                ));
            }
        }

        self.assigned_epoch = self.epoch;
        self.assigned_at = Some(cx.now.tick);
        let value = TargetsRecord { epoch: self.assigned_epoch, at: cx.now.wall };
        records.push(Record::Targets(group.clone(), Some(value)));
    }

    /// Removes a member, releases its partitions and adds its tombstones to `records`.
    fn remove_member(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        id: &MemberId,
        records: &mut Vec<Record>,
    ) -> Option<Consumer> {
        let mut member = self.members.remove(id)?;
        cx.timers.disarm(group, Timer::Member(id.clone()), &mut member.timer);
        cx.timers.disarm(group, Timer::Rebalance(id.clone()), &mut member.rebalance_timer);
        if let Some(instance) = &member.metadata.instance
            && self.by_instance.get(instance) == Some(id)
        {
            self.by_instance.remove(instance);
        }
        self.subscriptions.remove(&member.metadata);
        for tp in member.current.assigned.keys().chain(member.current.revoking.keys()) {
            self.owners.release(tp, id);
        }
        records.extend(member_tombstones(group, id));
        Some(member)
    }

    /// Returns the records for `keys` from the current state.
    fn records_for(&self, group: &GroupId, keys: &BTreeSet<RecordKey>, now: WallMs) -> Vec<Record> {
        let mut records = Vec::new();
        for key in keys {
            match key {
                RecordKey::ClassicTombstone => records.push(Record::Group(group.clone(), None)),
                RecordKey::Group => records.push(self.record(group)),
                RecordKey::Targets => records.push(Record::Targets(
                    group.clone(),
                    Some(TargetsRecord { epoch: self.assigned_epoch, at: now }),
                )),
                RecordKey::Member(id) => match self.members.get(id) {
                    Some(member) => records.extend(member.records(group)),
                    None => records.extend(member_tombstones(group, id)),
                },
            }
        }
        records
    }

    fn all_keys(&self) -> BTreeSet<RecordKey> {
        let members = self.members.keys().cloned().map(RecordKey::Member);
        [RecordKey::ClassicTombstone, RecordKey::Group, RecordKey::Targets]
            .into_iter()
            .chain(members)
            .collect()
    }
}

impl Consumer {
    fn records(&self, group: &GroupId) -> [Record; 3] {
        [
            Record::Consumer(group.clone(), self.id.clone(), Some(Box::new(self.metadata.clone()))),
            Record::Target(group.clone(), self.id.clone(), Some(self.target.clone())),
            Record::Current(group.clone(), self.id.clone(), Some(self.current.clone())),
        ]
    }
}

fn member_tombstones(group: &GroupId, id: &MemberId) -> [Record; 3] {
    [
        Record::Current(group.clone(), id.clone(), None),
        Record::Target(group.clone(), id.clone(), None),
        Record::Consumer(group.clone(), id.clone(), None),
    ]
}

impl Group {
    /// Appends `records` along with any that failed earlier. Sends the reply once they and the
    /// group's earlier records are committed.
    fn write(
        &mut self,
        cx: &mut StepContext<'_>,
        records: Vec<Record>,
        response: Option<(Ticket, Reply)>,
    ) {
        let Some(consumers) = &mut self.consumers else {
            assert!(records.is_empty(), "a downgrade in this step has already written all records");
            if let Some((ticket, reply)) = response {
                cx.reply_after(cx.appends.newest(), ticket, reply);
            }
            return;
        };

        let unwritten = std::mem::take(&mut self.unwritten);
        let mut all = consumers.records_for(&self.id, &unwritten, cx.now.wall);
        all.extend(records);
        if all.is_empty() {
            if let Some((ticket, reply)) = response {
                cx.reply_after(consumers.last_append, ticket, reply);
            }
            return;
        }

        self.is_written = true;
        let completion = response
            .map_or(Completion::Nothing, |(ticket, reply)| Completion::Reply(ticket, reply));
        let append = cx.append_with_id(all, completion);
        consumers.last_append = Some(append);
    }

    /// Marks the key of a failed record for rewriting by the next append.
    pub(super) fn mark_unwritten(&mut self, record: &Record) {
        let key = match record {
            Record::Offset(..) => return,
            Record::Group(..) => RecordKey::ClassicTombstone,
            Record::Consumers(..) => RecordKey::Group,
            Record::Targets(..) => RecordKey::Targets,
            Record::Consumer(_, id, _) | Record::Target(_, id, _) | Record::Current(_, id, _) => {
                RecordKey::Member(id.clone())
            }
        };
        self.unwritten.insert(key);
    }

    /// Schedules a rewrite, in case no further step happens. Otherwise a last member that left
    /// would reappear after a failover.
    pub(super) fn schedule_rewrite(&mut self, cx: &mut StepContext<'_>) {
        if self.is_written && self.rewrite_timer.is_none() && !self.unwritten.is_empty() {
            cx.timers.arm(
                &self.id,
                Timer::Rewrite,
                &mut self.rewrite_timer,
                cx.now.tick.plus_ms(REWRITE_DELAY_MS),
            );
        }
    }

    /// Writes the failed records that no step has rewritten in the meantime.
    pub(super) fn on_rewrite_timeout(&mut self, cx: &mut StepContext<'_>) {
        self.rewrite_timer = None;
        match self.phase {
            // A record after the group's tombstones would resurrect it.
            Phase::Dead => (),
            _ if self.consumers.is_some() => self.write(cx, Vec::new(), None),
            // A group that only stores offsets has no group record.
            Phase::Empty if self.protocol_type.is_some() && !self.unwritten.is_empty() => {
                let records = self.take_records_to_write(&BTreeMap::new());
                cx.append(records, Completion::Nothing);
            }
            // A classic group with members writes its record at the end of a rebalance.
            Phase::Empty | Phase::Preparing { .. } | Phase::Completing | Phase::Stable => (),
        }
    }

    /// Takes the pending tombstones of a group that was downgraded or deleted. Without them, the
    /// next coordinator would restore its former members from the log.
    pub(super) fn take_tombstones(&mut self) -> Vec<Record> {
        let tombstones = |key| match key {
            RecordKey::Member(id) => member_tombstones(&self.id, &id).to_vec(),
            RecordKey::Targets => vec![Record::Targets(self.id.clone(), None)],
            RecordKey::Group => vec![Record::Consumers(self.id.clone(), None)],
            RecordKey::ClassicTombstone => Vec::new(),
        };
        // The tombstone of the group itself goes last.
        std::mem::take(&mut self.unwritten).into_iter().rev().flat_map(tombstones).collect()
    }

    /// Updates the fields that both group types share from the consumer group's state.
    fn update_shared_state(&mut self, cx: &StepContext<'_>) {
        let Some(consumers) = &self.consumers else { return };
        self.protocol_type = Some("consumer".into());
        let phase = if consumers.is_empty() { Phase::Empty } else { Phase::Stable };
        if self.phase != phase {
            self.phase = phase;
            self.state_since = Some(cx.now.wall);
        }
    }

    /// Replays one consumer group record.
    pub(super) fn replay_consumers(&mut self, record: Record, written: WallMs) {
        let consumers = self.consumers.get_or_insert_default();
        self.is_written = true;
        let blank = |id: &MemberId| Consumer::new(id.clone(), ConsumerRecord::default());
        match record {
            Record::Group(..) | Record::Offset(..) => unreachable!("the caller handles these"),
            Record::Consumers(_, value) => {
                let value = value.unwrap_or_default();
                consumers.epoch = value.epoch;
                consumers.topics_hash = value.topics_hash;
                // An empty group's last epoch started when its last member left.
                self.state_since = Some(written);
            }
            Record::Targets(_, value) => consumers.assigned_epoch = value.unwrap_or_default().epoch,
            Record::Consumer(_, id, Some(metadata)) => {
                consumers.members.entry(id.clone()).or_insert_with(|| blank(&id)).metadata =
                    *metadata
            }
            // This is the last of a member's tombstones.
            Record::Consumer(_, id, None) => _ = consumers.members.remove(&id),
            Record::Target(_, id, Some(target)) => {
                consumers.members.entry(id.clone()).or_insert_with(|| blank(&id)).target = target
            }
            Record::Current(_, id, Some(current)) => {
                consumers.members.entry(id.clone()).or_insert_with(|| blank(&id)).current = current
            }
            Record::Target(_, id, None) => {
                if let Some(member) = consumers.members.get_mut(&id) {
                    member.target.clear();
                }
            }
            Record::Current(_, id, None) => {
                if let Some(member) = consumers.members.get_mut(&id) {
                    member.current = CurrentRecord::default();
                }
            }
        }
    }

    /// Rebuilds the indexes and starts the timers after the log has been replayed.
    pub(super) fn finish_consumer_replay(&mut self, cx: &mut StepContext<'_>) {
        let Some(consumers) = &mut self.consumers else { return };
        let ConsumerGroup { members, by_instance, owners, subscriptions, .. } = &mut **consumers;
        for (id, member) in members {
            subscriptions.add(&member.metadata, cx.cluster);
            if let Some(instance) = &member.metadata.instance {
                by_instance.insert(instance.clone(), id.clone());
            }
            // Even if two records conflict, a partition must have a single owner.
            for held in [&mut member.current.assigned, &mut member.current.revoking] {
                held.retain(|tp, _| owners.is_free(tp));
                for tp in held.keys() {
                    owners.insert(*tp, id);
                }
            }
            let within_ms = session_timeout_ms(&self.id, member, cx);
            member.expect_heartbeat(&self.id, cx, within_ms);
            if member.current.state == MemberState::Unrevoked {
                member.start_rebalance_timer(&self.id, cx);
            }
        }

        if !consumers.is_empty() && consumers.epoch != consumers.assigned_epoch {
            // The previous coordinator had not computed the targets yet. Classic members would wait
            // for them forever.
            cx.timers.arm(&self.id, Timer::Assign, &mut consumers.assign_timer, cx.now.tick);
        }
        self.update_shared_state(cx);
        // Without an epoch record, offset retention counts from now.
        self.state_since.get_or_insert(cx.now.wall);
    }

    /// Reacts to new cluster metadata. `changed` lists the topics that differ from `before`.
    pub(super) fn cluster_changed(
        &mut self,
        cx: &mut StepContext<'_>,
        before: &ClusterView,
        changed: &[TopicName],
        acls_changed: bool,
    ) {
        let Some(consumers) = self.consumers.as_mut().filter(|consumers| !consumers.is_empty())
        else {
            return;
        };

        // The hash check covers topic changes from before this coordinator was loaded, which
        // `changed` does not list.
        let was_hidden = consumers.are_hidden(changed, cx.cluster)
            && consumers.subscriptions.hash(before) == consumers.topics_hash;
        let mut matching =
            consumers.members.values().filter(|member| member.metadata.pattern.is_some());
        let visibility_changed = acls_changed
            && matching.any(|member| {
                consumers.visible_topics(member, before)
                    != consumers.visible_topics(member, cx.cluster)
            });

        consumers.subscriptions.refresh(cx.cluster, changed);
        let hash = consumers.subscriptions.hash(cx.cluster);
        if !visibility_changed && hash == consumers.topics_hash {
            return;
        }

        let mut records = Vec::new();
        if !visibility_changed && was_hidden && consumers.are_hidden(changed, cx.cluster) {
            // Keep the epoch. A bump would reveal that the regex matches a hidden topic, and
            // several regexes could reveal its name.
            consumers.topics_hash = hash;
            records.push(consumers.record(&self.id));
        } else {
            consumers.bump_epoch(&self.id, cx.cluster, &mut records);
            consumers.assign_if_due(&self.id, cx, &mut records);
        }
        self.update_shared_state(cx);
        self.write(cx, records, None);
    }

    /// Computes the targets once the assignment interval has passed.
    pub(super) fn on_assign_timeout(&mut self, cx: &mut StepContext<'_>) {
        let Some(consumers) = &mut self.consumers else { return };
        consumers.assign_timer = None;
        // A record after the group's tombstones would resurrect it.
        if self.phase == Phase::Dead {
            return;
        }
        let mut records = Vec::new();
        consumers.assign_if_due(&self.id, cx, &mut records);
        self.write(cx, records, None);
    }

    /// Removes a member whose session has expired, or re-arms its timer if it has sent a heartbeat
    /// since.
    pub(super) fn on_consumer_session_timeout(&mut self, cx: &mut StepContext<'_>, id: &MemberId) {
        let Some(member) =
            self.consumers.as_mut().and_then(|consumers| consumers.members.get_mut(id))
        else {
            return;
        };
        member.timer = None;
        if cx.now.tick < member.deadline {
            cx.timers.arm(&self.id, Timer::Member(id.clone()), &mut member.timer, member.deadline);
            return;
        }
        if !member.current.is_away {
            cx.report_expulsion(&self.id, id, Expulsion::Silent);
        }
        self.remove_consumers(cx, std::slice::from_ref(id));
    }

    /// Removes a member that did not revoke its partitions, rejoin or sync within its rebalance
    /// timeout.
    pub(super) fn on_rebalance_timeout(&mut self, cx: &mut StepContext<'_>, id: &MemberId) {
        let Some(member) =
            self.consumers.as_mut().and_then(|consumers| consumers.members.get_mut(id))
        else {
            return;
        };
        member.rebalance_timer = None;
        cx.report_expulsion(&self.id, id, Expulsion::Late);
        self.remove_consumers(cx, std::slice::from_ref(id));
    }

    /// Removes members and reassigns their partitions. Downgrades the group if only classic members
    /// remain.
    fn remove_consumers(&mut self, cx: &mut StepContext<'_>, ids: &[MemberId]) {
        let Some(consumers) = &mut self.consumers else { return };
        let mut records = Vec::new();
        for id in ids {
            consumers.remove_member(&self.id, cx, id, &mut records);
        }
        if records.is_empty() {
            return;
        }
        if self.can_downgrade(cx) {
            self.downgrade(cx, records);
            return;
        }
        let Some(consumers) = &mut self.consumers else { return };
        consumers.bump_epoch(&self.id, cx.cluster, &mut records);
        consumers.assign_if_due(&self.id, cx, &mut records);
        self.update_shared_state(cx);
        self.write(cx, records, None);
    }
}

impl Consumer {
    /// Restarts the session timeout. A timer that is armed for an earlier time stays, and checks
    /// the deadline when it fires.
    fn expect_heartbeat(&mut self, group: &GroupId, cx: &mut StepContext<'_>, within_ms: u64) {
        self.deadline = cx.now.tick.plus_ms(within_ms);
        if self.timer.is_none_or(|timer| self.deadline < timer) {
            cx.timers.arm(group, Timer::Member(self.id.clone()), &mut self.timer, self.deadline);
        }
    }

    /// Starts the rebalance timeout, within which the member must revoke, rejoin or sync.
    fn start_rebalance_timer(&mut self, group: &GroupId, cx: &mut StepContext<'_>) {
        let within_ms = u64::try_from(self.metadata.rebalance_timeout_ms).unwrap_or(0);
        cx.timers.arm(
            group,
            Timer::Rebalance(self.id.clone()),
            &mut self.rebalance_timer,
            cx.now.tick.plus_ms(within_ms),
        );
    }
}

fn session_timeout_ms(group: &str, member: &Consumer, cx: &StepContext<'_>) -> u64 {
    member
        .metadata
        .classic
        .as_ref()
        .map_or(cx.cluster.config_of(group).session_timeout_ms, |classic| {
            classic.session_timeout_ms
        })
}

impl Default for ConsumerRecord {
    /// Returns the metadata of a member that has not reported any yet.
    fn default() -> ConsumerRecord {
        let empty: Arc<str> = "".into();
        ConsumerRecord {
            instance: None,
            rack: None,
            client_id: empty.clone(),
            client_host: empty,
            topics: Vec::new(),
            pattern: None,
            rebalance_timeout_ms: -1,
            assignor: None,
            classic: None,
        }
    }
}
