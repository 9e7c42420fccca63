//! The group coordinator's entry point. Dispatches events to groups, and applies appends once they
//! commit or fail.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;
use std::sync::Arc;

use super::appends::{Appends, Completion, InFlightAppend};
use super::cluster::ClusterView;
use super::consumer::{ConsumerGroupDescription, ConsumerHeartbeat};
use super::context::StepContext;
use super::event::{
    AppendFailure, AppendId, ClassicGroupDescription, CommitOffsets, Effect, EndTransaction, Event,
    GroupCoordinatorConfig, GroupError, GroupListing, GroupType, Join, LeavingMember, MemberRef,
    Now, Reply, Sync, Ticket,
};
use super::history::{History, Rebalances};
use super::ids::{Generation, MemberId};
use super::join::reject_join;
use super::record::{Committed, Record};
use super::state::{Group, Phase};
use super::streams::{StreamsHeartbeat, StreamsRecord};
use super::timers::{Timer, Timers};
use crate::protocol::api::k89_streams_group_describe::ResponseGroup;
use crate::types::{GroupId, PartitionIndex, Tick, TopicId, TopicName, TopicPartition, WallMs};

/// The groups of one coordinator, which serves one partition of `__consumer_offsets`.
///
/// For a durable change, [`Groups::step`] requests an append, and holds the reply until
/// [`Event::Committed`] arrives. Clients therefore never see state that could be lost. Classic
/// membership is only in memory until the assignment is committed, so members rejoin after a
/// failover.
#[derive(Debug)]
pub struct Groups {
    config: Arc<GroupCoordinatorConfig>,
    cluster: Arc<ClusterView>,
    follows_cluster: bool,
    groups: BTreeMap<GroupId, Group>,
    timers: Timers,
    appends: Appends,
    history: History,
    /// For each producer, the groups that have offsets in its open transaction.
    in_transactions: BTreeMap<i64, BTreeSet<GroupId>>,
}

impl Groups {
    /// Returns a coordinator without groups.
    pub fn new(config: Arc<GroupCoordinatorConfig>) -> Groups {
        Groups {
            config,
            cluster: Arc::default(),
            follows_cluster: false,
            groups: BTreeMap::new(),
            timers: Timers::default(),
            appends: Appends::default(),
            history: History::default(),
            in_transactions: BTreeMap::new(),
        }
    }

    /// Replays one record. Records must be replayed in log order before the first step. `written`
    /// is the timestamp of the batch.
    pub fn replay(&mut self, record: Record, written: WallMs) {
        match record {
            Record::Group(id, Some(record)) => self.get_or_create(id).restore(record),
            // These tombstones mark the conversion to another type of group, not a deletion.
            Record::Group(id, None) if self.group_type(&id) != GroupType::Classic => {}
            Record::Consumers(id, None) if self.group_type(&id) == GroupType::Streams => {}
            Record::Streams(id, record)
                if record.is_tombstone() && self.group_type(&id) != GroupType::Streams => {}
            Record::Streams(id, StreamsRecord::Group(None)) => self.remove_group(&id),
            Record::Streams(id, record) => {
                self.follows_cluster = true;
                self.get_or_create(id).replay_streams(record, written);
            }
            Record::Group(id, None) | Record::Consumers(id, None) => self.remove_group(&id),
            Record::Offset(..) => {
                let append = self.appends.allocate_id();
                self.apply_record(record, append);
            }
            Record::Consumer(ref id, _, None)
            | Record::Targets(ref id, None)
            | Record::Target(ref id, _, None)
            | Record::Current(ref id, _, None) => {
                if let Some(group) =
                    self.groups.get_mut(id).filter(|group| group.consumers.is_some())
                {
                    group.replay_consumers(record, written);
                }
            }
            Record::Consumers(ref id, _)
            | Record::Consumer(ref id, ..)
            | Record::Targets(ref id, _)
            | Record::Target(ref id, ..)
            | Record::Current(ref id, ..) => {
                self.follows_cluster = true;
                self.get_or_create(id.clone()).replay_consumers(record, written);
            }
        }
    }

    /// Replays a record that is part of a producer's transaction.
    pub fn replay_in_transaction(&mut self, producer_id: i64, record: Record) {
        let append = self.appends.allocate_id();
        let id = record.group().clone();
        let records = [record];
        self.in_transactions.entry(producer_id).or_default().insert(id.clone());
        let group = self.get_or_create(id);
        group.stage(producer_id, append, &records);
        group.on_staged_committed(producer_id, append, &records);
    }

    /// Replays a transaction marker.
    pub fn replay_end(&mut self, end: EndTransaction) {
        let append = self.appends.allocate_id();
        self.end_transaction(end, append);
    }

    /// Finishes the replay and starts the members' session timers. Topic changes since the log was
    /// written are handled by the next [`Event::Cluster`].
    pub fn replayed(&mut self, now: Now, cluster: Arc<ClusterView>, out: &mut Vec<Effect>) {
        self.cluster = cluster;
        let (groups, mut cx) = self.split(now, out);
        for group in groups.values_mut() {
            group.finish_streams_replay(&cx);
            group.finish_membership_replay(&mut cx);
            // The log does not record which topics existed at the assignment, so treat every
            // unassigned topic as missing.
            group.watch_topics(|_| true);
            group.unwatch_assigned_topics();
            for member in group.members.ids(|_| true) {
                group.expect_heartbeat(&mut cx, &member);
            }
            if group.members.count() > cx.config.members_max
                || (group.members.count() != 0 && group.leader.is_none())
            {
                group.prepare_rebalance(&mut cx);
            }
        }
    }

    /// Handles one event, and appends its effects to `out`.
    pub fn step(&mut self, now: Now, event: Event, out: &mut Vec<Effect>) {
        match event {
            Event::Join(ticket, join) => self.join(now, ticket, join, out),
            Event::Sync(ticket, sync) => self.sync(now, ticket, sync, out),
            Event::Heartbeat(ticket, member_ref) => {
                let result = self.heartbeat(now, &member_ref, out);
                out.push(Effect::Reply(ticket, Reply::Heartbeat(result)));
            }
            Event::Leave(ticket, group, leaving) => {
                self.handle_leave(now, ticket, &group, leaving, out)
            }
            Event::ConsumerHeartbeat(ticket, heartbeat_request) => {
                self.consumer_heartbeat(now, ticket, *heartbeat_request, out)
            }
            Event::StreamsHeartbeat(ticket, heartbeat) => {
                self.streams_heartbeat(now, ticket, *heartbeat, out)
            }
            Event::Cluster(cluster) => self.update_cluster(now, cluster, out),
            Event::Commit(ticket, commit) => self.commit(now, ticket, commit, out),
            Event::EndTransaction(ticket, end) => {
                let (_, mut cx) = self.split(now, out);
                cx.append_marker(ticket, end);
            }
            Event::Delete(ticket, group) => match self.split_group(now, &group, out) {
                Some((group, mut cx)) => group.delete(&mut cx, ticket),
                None => {
                    out.push(Effect::Reply(ticket, Reply::Delete(Err(GroupError::GroupNotFound))))
                }
            },
            Event::DeleteOffsets(ticket, group, partitions) => {
                self.delete_offsets(now, ticket, &group, partitions, out)
            }
            Event::TopicsGone(topics) => self.delete_topic_offsets(now, &topics, out),
            Event::Disconnected(tickets) => {
                let (groups, mut cx) = self.split(now, out);
                for group in groups.values_mut() {
                    group.on_disconnect(&mut cx, &tickets);
                }
            }
            Event::TimePassed => self.fire_timers(now, out),
            Event::ExpireOffsets => self.expire_offsets(now, out),
            Event::Committed(append) => {
                while let Some(done) = self.appends.pop_committed(append) {
                    self.on_committed(now, done, out);
                }
            }
            Event::Late(append, cause) => self.on_late(now, append, cause, out),
            Event::Rejected(append, cause) => {
                if let Some(failed) = self.appends.take(append) {
                    self.unstage(&failed);
                    self.on_failed(now, failed, cause, out);
                }
            }
        }
    }

    /// Returns when the caller must send [`Event::TimePassed`]. Sending it earlier is harmless.
    pub fn next_deadline(&self) -> Option<Tick> {
        self.timers.next()
    }

    /// Returns a group's committed offset for a partition. With `topic_id`, ignores an offset for
    /// another topic of the same name.
    pub fn committed(
        &self,
        group: &str,
        topic: &TopicName,
        topic_id: Option<TopicId>,
        partition: PartitionIndex,
    ) -> Option<&Committed> {
        let stored = self.groups.get(group)?.offsets.get(topic, partition)?;
        let is_other_topic =
            stored.topic_id.zip(topic_id).is_some_and(|(stored, requested)| stored != requested);
        (!is_other_topic).then_some(stored)
    }

    /// Whether an open transaction has a pending offset for the partition (KIP-447).
    pub fn is_unstable(&self, group: &str, at: &TopicPartition) -> bool {
        self.groups.get(group).is_some_and(|group| group.offsets.staged.contains(at))
    }

    /// Returns all committed offsets of a group, ordered by topic and partition.
    pub fn all_committed(
        &self,
        group: &str,
    ) -> impl Iterator<Item = (&TopicName, PartitionIndex, &Committed)> {
        self.groups.get(group).into_iter().flat_map(|group| group.offsets.iter())
    }

    /// Returns the topics for which any group has offsets with a known topic id.
    pub fn topics_committed(&self) -> BTreeSet<(&TopicName, TopicId)> {
        let mut topics = BTreeSet::new();
        topics.extend(
            self.groups
                .values()
                .flat_map(|group| group.offsets.topics())
                .filter_map(|(topic, id)| Some((topic, id?))),
        );
        topics
    }

    /// Describes a classic group. Returns `None` for a missing group or another type.
    pub fn describe(&self, group: &str) -> Option<ClassicGroupDescription> {
        self.groups.get(group).filter(|group| group.membership().is_none()).map(Group::describe)
    }

    /// Describes a consumer group. Returns `None` for a missing group or another type.
    pub fn describe_consumers(&self, group: &str) -> Option<ConsumerGroupDescription> {
        let consumers = self.groups.get(group)?.consumers.as_ref()?;
        Some(consumers.describe(&self.config.assignors, &self.cluster))
    }

    /// Describes a streams group. Returns `None` for a missing group or another type.
    pub fn describe_streams(&self, group: &str) -> Option<ResponseGroup> {
        let group = self.groups.get(group)?;
        Some(group.streams.as_ref()?.describe(&group.id, group.state()))
    }

    /// Returns the generation of a classic group.
    pub fn generation(&self, group: &str) -> Option<Generation> {
        self.groups.get(group).map(|group| group.generation)
    }

    /// Returns the rebalances of a group since this coordinator has loaded it.
    pub fn rebalances(&self, group: &str) -> Option<&Rebalances> {
        self.history.of(group)
    }

    /// Validates an offset fetch. A member with a member epoch must use its current one.
    pub fn may_fetch(&self, member_ref: &MemberRef) -> Result<(), GroupError> {
        let membership = self.groups.get(&member_ref.group).and_then(Group::membership);
        membership.map_or(Ok(()), |membership| {
            membership.check_fetch(member_ref.member.as_ref(), member_ref.generation)
        })
    }

    /// Whether the coordinator needs [`Event::Cluster`] after every metadata change, which is so
    /// once it has seen a consumer group or a streams group.
    pub fn follows_cluster(&self) -> bool {
        self.follows_cluster
    }

    /// Whether the outcome of `event` depends on an up-to-date [`Event::Cluster`].
    pub(crate) fn needs_cluster(&self, event: &Event) -> bool {
        let awaits_topic = |member_ref: &MemberRef| {
            self.groups.get(&member_ref.group).is_some_and(|group| !group.missing_topics.is_empty())
        };
        self.follows_cluster
            || matches!(
                event,
                Event::ConsumerHeartbeat(..) | Event::StreamsHeartbeat(..) | Event::Join(..)
            )
            || matches!(event, Event::Heartbeat(_, member_ref) if awaits_topic(member_ref))
    }

    /// Whether the group exists, or will once a pending offset commit is replicated.
    pub(crate) fn contains(&self, group: &str) -> bool {
        self.groups.contains_key(group) || self.appends.partitions(&group.into()).next().is_some()
    }

    /// Lists all groups in id order.
    pub fn list(&self) -> impl Iterator<Item = GroupListing> {
        self.groups.values().map(|group| GroupListing {
            group: group.id.clone(),
            group_type: self.group_type(&group.id),
            protocol_type: group.protocol_type.clone().unwrap_or_default(),
            state: group.state(),
            members_count: group
                .membership()
                .map_or(group.members.count(), |membership| membership.count()),
        })
    }

    /// Returns the type of a group. A missing group counts as classic.
    fn group_type(&self, id: &str) -> GroupType {
        let membership = self.groups.get(id).and_then(Group::membership);
        membership.map_or(GroupType::Classic, |membership| membership.group_type())
    }

    /// Borrows the groups and the step context separately.
    fn split<'a>(
        &'a mut self,
        now: Now,
        out: &'a mut Vec<Effect>,
    ) -> (&'a mut BTreeMap<GroupId, Group>, StepContext<'a>) {
        let cx = StepContext {
            now,
            config: &self.config,
            cluster: &self.cluster,
            timers: &mut self.timers,
            appends: &mut self.appends,
            history: &mut self.history,
            out,
        };
        (&mut self.groups, cx)
    }

    fn split_group<'a>(
        &'a mut self,
        now: Now,
        group: &str,
        out: &'a mut Vec<Effect>,
    ) -> Option<(&'a mut Group, StepContext<'a>)> {
        let (groups, cx) = self.split(now, out);
        Some((groups.get_mut(group)?, cx))
    }

    fn get_or_create(&mut self, id: GroupId) -> &mut Group {
        self.groups.entry(id.clone()).or_insert_with(|| Group::new(id))
    }

    fn join(&mut self, now: Now, ticket: Ticket, join: Join, out: &mut Vec<Effect>) {
        let session = u64::try_from(join.session_timeout_ms).unwrap_or(0);
        let rejection = if join.group.is_empty() {
            Some(GroupError::InvalidGroupId)
        } else if session < self.config.session_timeout_ms_min
            || session > self.config.session_timeout_ms_max
        {
            Some(GroupError::InvalidSessionTimeout)
        } else if join.member.is_some() && !self.groups.contains_key(&join.group) {
            Some(GroupError::UnknownMember)
        } else {
            None
        };

        let id = join.group.clone();
        let (groups, mut cx) = self.split(now, out);
        if let Some(error) = rejection {
            reject_join(&mut cx, ticket, join.member, error);
            return;
        }
        let group = groups.entry(id.clone()).or_insert_with(|| Group::new(id.clone()));
        group.join(&mut cx, ticket, join);
        self.remove_if_unused(&id);
    }

    fn sync(&mut self, now: Now, ticket: Ticket, sync: Sync, out: &mut Vec<Effect>) {
        let id = sync.sender.group.clone();
        let rejection = if sync.must_name_protocol
            && (sync.protocol_type.is_none() || sync.protocol.is_none())
        {
            Some(GroupError::InconsistentProtocol)
        } else if id.is_empty() {
            Some(GroupError::InvalidGroupId)
        } else {
            None
        };
        if let Some(error) = rejection {
            out.push(Effect::Reply(ticket, Reply::Sync(Err(error))));
            return;
        }

        match self.split_group(now, &id, out) {
            Some((group, mut cx)) => group.sync(&mut cx, ticket, sync),
            None => out.push(Effect::Reply(ticket, Reply::Sync(Err(GroupError::UnknownMember)))),
        }
    }

    fn heartbeat(
        &mut self,
        now: Now,
        member_ref: &MemberRef,
        out: &mut Vec<Effect>,
    ) -> Result<(), GroupError> {
        if member_ref.group.is_empty() {
            return Err(GroupError::InvalidGroupId);
        }
        let (group, mut cx) =
            self.split_group(now, &member_ref.group, out).ok_or(GroupError::UnknownMember)?;
        group.heartbeat(&mut cx, member_ref)
    }

    fn handle_leave(
        &mut self,
        now: Now,
        ticket: Ticket,
        group: &str,
        leaving: Vec<LeavingMember>,
        out: &mut Vec<Effect>,
    ) {
        let before = self.appends.newest();
        let result = self.leave(now, group, leaving, out);
        self.remove_if_unused(group);
        // Hold the reply until the records are committed, because a new coordinator would restore
        // the members until then.
        let written = self.appends.newest().filter(|newest| before != Some(*newest));
        let (_, mut cx) = self.split(now, out);
        cx.reply_after(written, ticket, Reply::Leave(result));
    }

    fn leave(
        &mut self,
        now: Now,
        group: &str,
        leaving: Vec<LeavingMember>,
        out: &mut Vec<Effect>,
    ) -> Result<Vec<Result<(), GroupError>>, GroupError> {
        if group.is_empty() {
            return Err(GroupError::InvalidGroupId);
        }
        match self.split_group(now, group, out) {
            Some((group, mut cx)) => group.leave(&mut cx, leaving),
            None => Ok(leaving.iter().map(|_| Err(GroupError::UnknownMember)).collect()),
        }
    }

    fn consumer_heartbeat(
        &mut self,
        now: Now,
        ticket: Ticket,
        heartbeat_request: ConsumerHeartbeat,
        out: &mut Vec<Effect>,
    ) {
        let id = heartbeat_request.group.clone();
        self.follows_cluster = true;
        let (groups, mut cx) = self.split(now, out);
        match groups.get_mut(&id) {
            Some(group) => group.consumer_heartbeat(&mut cx, ticket, heartbeat_request),
            None => {
                let group = groups.entry(id.clone()).or_insert_with(|| Group::new(id.clone()));
                group.consumer_heartbeat(&mut cx, ticket, heartbeat_request);
                self.remove_if_unused(&id);
            }
        }
    }

    fn streams_heartbeat(
        &mut self,
        now: Now,
        ticket: Ticket,
        heartbeat: StreamsHeartbeat,
        out: &mut Vec<Effect>,
    ) {
        let id = GroupId::from(heartbeat.request.group_id.as_str());
        self.follows_cluster = true;
        let (groups, mut cx) = self.split(now, out);
        let group = groups.entry(id.clone()).or_insert_with(|| Group::new(id.clone()));
        group.streams_heartbeat(&mut cx, ticket, heartbeat);
        self.remove_if_unused(&id);
    }

    /// Replaces the cluster metadata, and lets every group react to the changes.
    fn update_cluster(&mut self, now: Now, cluster: Arc<ClusterView>, out: &mut Vec<Effect>) {
        let acls_changed = self.cluster.authorization != cluster.authorization;
        let changed = cluster.changed_since(&self.cluster);
        let before = std::mem::replace(&mut self.cluster, cluster);
        let (groups, mut cx) = self.split(now, out);
        for group in groups.values_mut() {
            group.cluster_changed(&mut cx, &before, &changed, acls_changed);
            group.follow_streams_inputs(&mut cx);
        }
    }

    fn commit(&mut self, now: Now, ticket: Ticket, commit: CommitOffsets, out: &mut Vec<Effect>) {
        let id = commit.sender.group.clone();
        if !self.groups.contains_key(&id) && commit.sender.generation.is_some() {
            let error = if commit.knows_missing_groups {
                GroupError::GroupNotFound
            } else {
                GroupError::IllegalGeneration
            };
            out.push(Effect::Reply(ticket, Reply::Commit(Err(error))));
            return;
        }

        if let Some(producer_id) = commit.producer_id {
            self.in_transactions.entry(producer_id).or_default().insert(id.clone());
            let (groups, mut cx) = self.split(now, out);
            let group = groups.entry(id.clone()).or_insert_with(|| Group::new(id.clone()));
            group.commit(&mut cx, ticket, commit);
            self.remove_if_unused(&id);
            return;
        }
        let (groups, mut cx) = self.split(now, out);
        match groups.get_mut(&id) {
            Some(group) => group.commit(&mut cx, ticket, commit),
            // The group is created only when its first offset is committed.
            None => Group::new(id).commit(&mut cx, ticket, commit),
        }
    }

    fn delete_offsets(
        &mut self,
        now: Now,
        ticket: Ticket,
        group: &str,
        partitions: Vec<TopicPartition>,
        out: &mut Vec<Effect>,
    ) {
        let rejection =
            if group.is_empty() { GroupError::InvalidGroupId } else { GroupError::GroupNotFound };
        match self.split_group(now, group, out) {
            Some((group, mut cx)) if !group.id.is_empty() => {
                group.delete_offsets(&mut cx, ticket, partitions)
            }
            Some(_) | None => out.push(Effect::Reply(ticket, Reply::DeleteOffsets(Err(rejection)))),
        }
    }

    fn delete_topic_offsets(
        &mut self,
        now: Now,
        topics: &[(TopicName, TopicId)],
        out: &mut Vec<Effect>,
    ) {
        let (groups, mut cx) = self.split(now, out);
        let mut ids_by_name: BTreeMap<&TopicName, Vec<TopicId>> = BTreeMap::new();
        for (topic, id) in topics {
            ids_by_name.entry(topic).or_default().push(*id);
        }

        let in_flight = cx.appends.offsets();
        let mut records = Vec::new();
        for group in groups.values() {
            let held = group.offsets.topics_among(&ids_by_name);
            let deleted = held
                .into_iter()
                .filter_map(|topic| Some(iter::repeat(topic).zip(ids_by_name.get(topic)?)));
            for (topic, id) in deleted.flatten() {
                let needs_tombstone = |partition: &PartitionIndex| {
                    let at = TopicPartition { topic: topic.clone(), partition: *partition };
                    match in_flight.get(&(&group.id, &at)) {
                        None => true,
                        // Its tombstone is already in flight.
                        Some(None) => false,
                        // An in-flight offset for a recreated topic overwrites the old one, and a
                        // tombstone would delete it.
                        Some(Some(committed)) => committed.topic_id.is_none_or(|of| of == *id),
                    }
                };
                let removed =
                    group.offsets.in_topic(topic, *id).into_iter().filter(needs_tombstone);
                records.extend(removed.map(|partition| group.tombstone(topic, partition)));
            }
        }
        cx.append_in_chunks(&records);
    }

    fn expire_offsets(&mut self, now: Now, out: &mut Vec<Effect>) {
        let (groups, mut cx) = self.split(now, out);
        let in_flight = cx.appends.groups();
        let mut records = Vec::new();
        for group in groups.values_mut() {
            // Leave a group with in-flight records for the next check, because they may be newer
            // than its state here.
            if !in_flight.contains(&group.id) {
                let tombstones = group.expire(now.wall, cx.config.offsets_retention_ms);
                records.extend(tombstones);
            }
        }
        cx.append_in_chunks(&records);
    }

    fn fire_timers(&mut self, now: Now, out: &mut Vec<Effect>) {
        while let Some((id, timer)) = self.timers.pop(now.tick) {
            let (group, mut cx) = self
                .split_group(now, &id, out)
                .expect("timers are cancelled when their group is removed");
            match timer {
                Timer::Join => group.on_join_timeout(&mut cx),
                Timer::Sync => group.on_sync_timeout(&mut cx),
                Timer::Member(member) => group.on_member_timeout(&mut cx, &member),
                Timer::Rebalance(member) => group.on_rebalance_timeout(&mut cx, &member),
                Timer::Assign => group.on_assign_timeout(&mut cx),
                Timer::Rewrite => group.on_rewrite_timeout(&mut cx),
            }
            self.remove_if_unused(&id);
        }
    }

    /// Applies a committed append and sends the replies that waited for it.
    fn on_committed(&mut self, now: Now, append: InFlightAppend, out: &mut Vec<Effect>) {
        match (append.producer_id, append.records.first().map(Record::group)) {
            (Some(producer_id), Some(id)) => {
                if let Some(group) = self.groups.get_mut(id) {
                    group.on_staged_committed(producer_id, append.id, &append.records);
                }
            }
            _ => {
                for record in append.records {
                    self.apply_record(record, append.id);
                }
            }
        }

        match append.completion {
            Completion::Nothing => (),
            Completion::Reply(ticket, reply) => out.push(Effect::Reply(ticket, reply)),
            Completion::End(end) => self.end_transaction(end, append.id),
            Completion::Assign { group, generation, assignments } => {
                if let Some((group, mut cx)) = self.split_group(now, &group, out) {
                    group.on_assignment_committed(&mut cx, generation, &assignments);
                }
            }
            Completion::StaticRejoin { group, rejoins } => {
                if let Some((group, mut cx)) = self.split_group(now, &group, out) {
                    group.on_rejoins_committed(&mut cx, rejoins);
                }
            }
        }
        out.extend(append.after.into_iter().map(|(ticket, reply)| Effect::Reply(ticket, reply)));
    }

    /// Applies a committed record. Membership records have no effect, because the in-memory group
    /// is already ahead of them.
    fn apply_record(&mut self, record: Record, append: AppendId) {
        match record {
            Record::Group(id, None)
            | Record::Consumers(id, None)
            | Record::Streams(id, StreamsRecord::Group(None)) => {
                // A migration between protocols also writes such a tombstone, but the group
                // remains.
                if self.groups.get(&id).is_some_and(|group| group.phase == Phase::Dead) {
                    self.remove_group(&id);
                }
            }
            Record::Group(..)
            | Record::Consumers(..)
            | Record::Consumer(..)
            | Record::Targets(..)
            | Record::Target(..)
            | Record::Current(..)
            | Record::Streams(..) => (),
            Record::Offset(id, at, Some(committed)) => {
                let group = self.get_or_create(id);
                group.offsets.set(&at, Some(committed), append);
                group.is_written = true;
            }
            Record::Offset(id, at, None) => {
                if let Some(group) = self.groups.get_mut(&id) {
                    group.offsets.set(&at, None, append);
                }
            }
        }
    }

    /// Commits or discards the offsets that a producer staged before its marker.
    fn end_transaction(&mut self, end: EndTransaction, marker: AppendId) {
        for id in self.in_transactions.remove(&end.producer_id).unwrap_or_default() {
            let Some(group) = self.groups.get_mut(&id) else { continue };
            let has_later_offsets = group.end_transaction(end.producer_id, end.commits, marker);
            if has_later_offsets {
                self.in_transactions.entry(end.producer_id).or_default().insert(id.clone());
            }
            self.remove_if_unused(&id);
        }
    }

    fn remove_group(&mut self, id: &GroupId) {
        let Some(group) = self.groups.remove(id) else { return };
        self.timers.cancel_all(id);
        // Offsets without tombstones in the log outlive the group record.
        if !group.offsets.is_empty() {
            let offsets_only =
                Group { offsets: group.offsets, is_written: true, ..Group::new(id.clone()) };
            self.groups.insert(id.clone(), offsets_only);
        }
    }

    /// Fails the requests that wait for an append whose replication has timed out.
    ///
    /// Offsets, group deletions and transaction markers stay in flight and apply if they commit
    /// later. Nothing rewrites them, so this coordinator would otherwise disagree with the log.
    fn on_late(&mut self, now: Now, append: AppendId, cause: AppendFailure, out: &mut Vec<Effect>) {
        let Some(late) = self.appends.get_mut(append) else { return };
        let is_for_dead_group = |record: &Record| {
            self.groups.get(record.group()).is_some_and(|group| group.phase == Phase::Dead)
        };
        let stays_in_flight = late.producer_id.is_none()
            && late
                .records
                .iter()
                .all(|record| matches!(record, Record::Offset(..)) || is_for_dead_group(record));
        let failed =
            if stays_in_flight { Some(late.take_waiters()) } else { self.appends.take(append) };
        if let Some(failed) = failed {
            self.on_failed(now, failed, cause, out);
        }
    }

    /// Drops the staged offsets of a rejected append. A late append keeps them, because its
    /// transaction may still commit.
    fn unstage(&mut self, failed: &InFlightAppend) {
        if failed.producer_id.is_some()
            && let Some(id) = failed.records.first().map(Record::group)
            && let Some(group) = self.groups.get_mut(id)
        {
            group.on_staged_rejected(failed.id, &failed.records);
            self.remove_if_unused(id);
        }
    }

    /// Rolls back or reschedules the changes of a failed append, and fails the replies that waited
    /// for it.
    fn on_failed(
        &mut self,
        now: Now,
        failed: InFlightAppend,
        cause: AppendFailure,
        out: &mut Vec<Effect>,
    ) {
        let error = GroupError::NotCommitted(cause);
        for record in &failed.records {
            let Some(group) = self.groups.get_mut(record.group()) else { continue };
            if record.ends_group() {
                group.revive();
            }
            group.mark_unwritten(record);
        }

        if matches!(
            cause,
            AppendFailure::NotLeader | AppendFailure::NotReplicated | AppendFailure::Storage
        ) {
            for id in BTreeSet::from_iter(failed.records.iter().map(Record::group)) {
                if let Some((group, mut cx)) = self.split_group(now, id, out) {
                    group.schedule_rewrite(&mut cx);
                }
            }
        }

        match failed.completion {
            Completion::Nothing | Completion::End(_) => (),
            Completion::Reply(ticket, reply) => {
                out.push(Effect::Reply(ticket, reply.failed(error)))
            }
            Completion::Assign { group, generation, assignments: _ } => {
                if let Some((group, mut cx)) = self.split_group(now, &group, out) {
                    group.on_assignment_failed(&mut cx, generation, error);
                }
            }
            Completion::StaticRejoin { group, rejoins } => {
                if let Some((group, mut cx)) = self.split_group(now, &group, out) {
                    group.on_rejoins_failed(&mut cx, rejoins, error);
                }
            }
        }
        out.extend(
            failed
                .after
                .into_iter()
                .map(|(ticket, reply)| Effect::Reply(ticket, reply.failed(error))),
        );
    }

    /// Removes a group that has no state, so that requests for arbitrary group ids use no memory.
    fn remove_if_unused(&mut self, id: &str) {
        if self.groups.get(id).is_some_and(Group::is_unused) {
            self.groups.remove(id);
        }
    }
}

impl Reply {
    /// Returns a reply of the same kind that carries `error`.
    fn failed(self, error: GroupError) -> Reply {
        match self {
            Reply::Join(_) => {
                Reply::Join(Err(super::JoinRejection { member: None::<MemberId>, error }))
            }
            Reply::Sync(_) => Reply::Sync(Err(error)),
            Reply::Heartbeat(_) => Reply::Heartbeat(Err(error)),
            Reply::Leave(_) => Reply::Leave(Err(error)),
            Reply::ConsumerHeartbeat(_) => Reply::ConsumerHeartbeat(Err(error)),
            Reply::StreamsHeartbeat(_) => Reply::StreamsHeartbeat(Err(error)),
            Reply::Commit(_) => Reply::Commit(Err(error)),
            Reply::EndTransaction(_) => Reply::EndTransaction(Err(error)),
            Reply::Delete(_) => Reply::Delete(Err(error)),
            Reply::DeleteOffsets(_) => Reply::DeleteOffsets(Err(error)),
        }
    }
}
