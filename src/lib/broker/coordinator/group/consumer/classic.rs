//! Online migration between the classic and the consumer protocol, and groups with members of both
//! (KIP-848).
//!
//! A classic member of a consumer group gets an immediate JoinGroup response that names no leader.
//! Its SyncGroup response carries the assignment that the coordinator computed.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::super::cluster::{ClusterView, TopicIdPartition};
use super::super::context::StepContext;
use super::super::event::{
    GroupError, GroupType, Join, JoinReply, LeavingMember, MemberRef, Reply, Sync, SyncReply,
    Ticket,
};
use super::super::ids::{Generation, MemberId, Protocol};
use super::super::join::reject_join;
use super::super::members::Member;
use super::super::membership::{
    AnyMembership as _, MemberLookup, Part, RecordKey, State, member_tombstones,
};
use super::super::record::Record;
use super::super::state::{CONSUMER, Group, Phase};
use super::super::timers::Timer;
use super::assign::Assignor;
use super::record::{ClassicRecord, ConsumerRecord};
use super::{Consumer, ConsumerGroup, Consumers};
use crate::protocol::consumer_protocol::{
    Subscription, decode_assignment, encode_assignment, has_user_data,
};
use crate::types::{PartitionIndex, TopicPartition};

/// The client-side assignors whose user data can be dropped, because their members need only their
/// partitions.
const PLAIN_ASSIGNORS: [&str; 4] = ["range", "roundrobin", "sticky", "cooperative-sticky"];

impl Group {
    /// Converts a classic group to a consumer group. Existing members keep their partitions. Fails
    /// if they are not plain consumers.
    pub(super) fn upgrade(
        &mut self,
        cx: &mut StepContext<'_>,
        records: &mut Vec<Record>,
    ) -> Result<(), GroupError> {
        let mut consumers = Box::new(ConsumerGroup::default());
        if self.members.count() != 0 {
            let is_allowed = cx.config.migration.upgrades
                && self.has_consumer_protocol_type()
                && self.members.count() < cx.config.consumers_max;
            if !is_allowed {
                return Err(GroupError::CannotUpgrade);
            }
            let members = self.as_consumers(cx.cluster).ok_or(GroupError::CannotUpgrade)?;
            self.fail_parked_requests(cx);
            self.move_members_into(&mut consumers, members, cx.cluster);
        }

        // These timers can be armed even if the members that they wait for have left.
        cx.timers.disarm(&self.id, Timer::Join, &mut self.join_timer);
        cx.timers.disarm(&self.id, Timer::Sync, &mut self.sync_timer);
        if self.members.count() != 0 || !self.pending_members.is_empty() {
            self.cancel_timers(cx);
        }

        // A group that only stores offsets has no classic record to replace.
        if self.protocol_type.is_some() {
            records.extend(consumers.records_for(&self.id, &consumers.all_keys(), cx.now.wall));
        }
        let id = self.id.clone();
        for member in consumers.members.values_mut() {
            member.expect_heartbeat(&id, cx);
        }
        self.reset_protocol_state();
        self.consumers = Some(consumers);
        self.update_shared_state(cx);
        Ok(())
    }

    /// Tells the members with a parked JoinGroup or SyncGroup to rejoin.
    fn fail_parked_requests(&mut self, cx: &mut StepContext<'_>) {
        for id in self.members.ids(|_| true) {
            if let Some(ticket) = self.members.take_join(&id) {
                reject_join(cx, ticket, Some(id), GroupError::RebalanceInProgress);
            }
        }
        for member in self.members.iter_mut() {
            if let Some(ticket) = member.syncing.take() {
                cx.reply(ticket, Reply::Sync(Err(GroupError::RebalanceInProgress)));
            }
        }
    }

    /// Fills a new consumer group with the converted members, and sets its epochs.
    fn move_members_into(
        &self,
        consumers: &mut ConsumerGroup,
        members: Vec<(Consumer, BTreeSet<TopicIdPartition>)>,
        cluster: &ClusterView,
    ) {
        consumers.epoch = self.generation;
        consumers.assigned_epoch = self.generation;

        let mut reported = Vec::with_capacity(members.len());
        for (mut member, owned) in members {
            // A classic leader may have assigned a partition twice. The first member keeps it.
            member.current.assigned.retain(|tp, _| consumers.owners.is_free(tp));
            member.target = member.current.assigned.keys().copied().collect();
            reported.push((member.id.clone(), owned));
            consumers.insert_member(member, cluster);
        }
        consumers.protocol.topics_hash = consumers.protocol.subscriptions.hash(cluster);

        // Bump the epoch to finish an incomplete rebalance. A rejoining static member would not
        // bump it, because its subscription is unchanged.
        if self.phase != Phase::Stable || !consumers.is_fully_assigned(cluster) {
            consumers.epoch = consumers.epoch.next();
        }
        for (id, owned) in reported {
            consumers.keep_owned(&id, owned);
        }
    }

    /// Converts the classic members, and returns each with the partitions that it last reported as
    /// owned. Returns `None` if a member's metadata cannot be decoded or its assignor depends on
    /// user data.
    fn as_consumers(
        &self,
        cluster: &ClusterView,
    ) -> Option<Vec<(Consumer, BTreeSet<TopicIdPartition>)>> {
        // An interrupted rebalance has cleared all assignments, but cooperative members still
        // consume the partitions that they reported.
        let use_reported_partitions = self.phase != Phase::Stable
            && self.members.iter().all(|member| member.assignment.is_empty());
        self.members
            .iter()
            .map(|member| self.as_consumer(member, use_reported_partitions, cluster))
            .collect()
    }

    fn as_consumer(
        &self,
        member: &Member,
        use_reported_partitions: bool,
        cluster: &ClusterView,
    ) -> Option<(Consumer, BTreeSet<TopicIdPartition>)> {
        let protocol = self
            .protocol
            .as_ref()
            .or_else(|| member.protocols().first().map(|protocol| &protocol.name))?;
        let subscription = Subscription::decode(member.metadata(protocol)).ok()?;
        // Kafka Streams fails if an assignment lacks its task data. Kafka rejects all user data,
        // which also excludes librdkafka's sticky assignor.
        let uses_user_data = subscription.user_data.as_ref().is_some_and(|data| !data.is_empty())
            || has_user_data(member.assignment.clone());
        if uses_user_data && !PLAIN_ASSIGNORS.contains(&&**protocol) {
            return None;
        }

        let assigned = if use_reported_partitions {
            subscription.owned.clone()
        } else {
            decode_assignment(member.assignment.clone()).ok()?
        };
        let classic = ClassicRecord {
            session_timeout_ms: member.session_timeout_ms,
            protocols: member.protocols().to_vec(),
        };
        let metadata = ConsumerRecord {
            instance: member.instance.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout_ms: i32::try_from(member.rebalance_timeout_ms).unwrap_or(i32::MAX),
            ..metadata_from_subscription(&subscription, classic)
        };

        let mut consumer = Consumer::new(member.id.clone(), metadata);
        consumer.current.epoch = self.generation;
        consumer.current.previous_epoch = self.generation;
        consumer.current.assigned =
            to_ids(assigned, cluster).into_iter().map(|tp| (tp, self.generation)).collect();
        Some((consumer, to_ids(subscription.owned, cluster)))
    }

    /// Whether only classic members remain and a downgrade is allowed.
    pub(in super::super) fn can_downgrade(&self, cx: &StepContext<'_>) -> bool {
        self.consumers.as_ref().is_some_and(|consumers| consumers.can_downgrade(cx))
    }

    /// Converts a consumer group to a classic group, and starts a rebalance.
    pub(in super::super) fn downgrade(
        &mut self,
        cx: &mut StepContext<'_>,
        mut records: Vec<Record>,
    ) {
        let Some(consumers) = self.consumers.take() else { return };
        self.cancel_timers(cx);
        self.reset_protocol_state();
        self.generation = consumers.epoch;
        self.protocol_type = Some(CONSUMER.into());

        let mut assignments = BTreeMap::new();
        for (id, member) in consumers.members {
            records.extend(member_tombstones::<Consumers>(&self.id, &id));
            // Use the owned partitions rather than the target, because the group may be upgraded
            // again before it has rebalanced.
            let held: BTreeSet<&TopicIdPartition> =
                member.current.assigned.keys().chain(member.current.revoking.keys()).collect();
            let assignment = encode_assignment(&to_names(held.into_iter(), cx.cluster));
            assignments.insert(id.clone(), assignment.clone());
            self.members.insert(Member::from_consumer(id, member.metadata, assignment));
        }

        // The record has no leader, which tells a new coordinator that the rebalance is still
        // pending.
        self.protocol = self.members.select_protocol();
        self.subscribed = self.subscriptions();
        self.phase = Phase::Stable;
        self.unwritten.extend(RecordKey::of_empty(GroupType::Consumer));
        records.extend(self.take_records_to_write(&assignments));
        cx.append_in_chunks(&records);

        for id in self.members.ids(|_| true) {
            self.expect_heartbeat(cx, &id);
        }
        self.prepare_rebalance(cx);
    }

    /// Handles JoinGroup for a consumer group.
    pub(in super::super) fn join_consumers(
        &mut self,
        cx: &mut StepContext<'_>,
        ticket: Ticket,
        join: Join,
    ) {
        let mut records = Vec::new();
        match self.add_classic_member(cx, &join, &mut records) {
            Ok(id) if self.can_downgrade(cx) => {
                self.downgrade(cx, records);
                self.join(cx, ticket, Join { member: Some(id), ..join });
            }
            Ok(id) => {
                let joined = self.classic_join_reply(&id);
                self.update_shared_state(cx);
                self.write(cx, records, Some((ticket, Reply::Join(Ok(joined)))));
            }
            Err((member, error)) => reject_join(cx, ticket, member, error),
        }
    }

    fn classic_join_reply(&self, id: &MemberId) -> JoinReply {
        let member = self.consumers.as_ref().and_then(|consumers| consumers.members.get(id));
        JoinReply {
            generation: member.map_or(Generation::default(), |member| member.current.epoch),
            protocol_type: Some(CONSUMER.into()),
            protocol: member.and_then(|member| Some(member.protocol()?.name.clone())),
            leader: None,
            skip_assignment: false,
            member: id.clone(),
            members: Vec::new(),
        }
    }

    /// Adds or updates a classic member. An error includes the member id for the response.
    fn add_classic_member(
        &mut self,
        cx: &mut StepContext<'_>,
        join: &Join,
        records: &mut Vec<Record>,
    ) -> Result<MemberId, (Option<MemberId>, GroupError)> {
        let group = self.id.clone();
        let consumers = self.consumers.as_mut().expect("called only for consumer groups");
        let id = consumers.admit_classic_member(cx, join)?;
        let rejection = |error| (join.member.clone(), error);
        let encoded =
            join.protocols.first().map(|protocol| protocol.metadata.clone()).unwrap_or_default();
        let Ok(subscription) = Subscription::decode(encoded) else {
            return Err(rejection(GroupError::InconsistentProtocol));
        };
        let lookup = consumers.find_joining_classic_member(&id, join).map_err(rejection)?;

        let session_timeout_ms =
            u64::try_from(join.session_timeout_ms).expect("the session timeout was checked");
        let metadata = metadata_from_join(join, &subscription, session_timeout_ms);
        let (id, subscription_changed) =
            consumers.upsert_member(&group, cx, lookup, records, |known| {
                if *known == metadata { None } else { Some(metadata.clone()) }
            });

        let reported = to_ids(subscription.owned, cx.cluster);
        // Do not bump the epoch if a downgrade follows. The group rebalances anyway, and the epoch
        // becomes the generation in which the other members commit until then.
        let subscription_changed = subscription_changed && !consumers.can_downgrade(cx);
        consumers.advance_member(&group, cx, &id, subscription_changed, Some(&reported), records);

        let member = consumers.members.get_mut(&id).expect("it was just entered");
        member.expect_heartbeat(&group, cx);
        // The member must send SyncGroup within its rebalance timeout.
        member.start_rebalance_timer(&group, cx);
        Ok(id)
    }

    /// Handles SyncGroup for a consumer group.
    pub(in super::super) fn sync_consumers(
        &mut self,
        cx: &mut StepContext<'_>,
        ticket: Ticket,
        sync: &Sync,
    ) {
        let group = self.id.clone();
        let Some(consumers) = &mut self.consumers else { return };
        let result = consumers
            .classic_member(&sync.sender)
            .and_then(|id| consumers.sync_reply(&id, sync, cx.cluster).map(|synced| (id, synced)));
        let reply = match result {
            Ok((id, synced)) => {
                let member = consumers.members.get_mut(&id).expect("it was just found");
                cx.timers.disarm(&group, Timer::Rebalance(id), &mut member.timers.rebalance);
                member.expect_heartbeat(&group, cx);
                Ok(synced)
            }
            Err(error) => Err(error),
        };
        self.write(cx, Vec::new(), Some((ticket, Reply::Sync(reply))));
    }

    /// Handles a classic Heartbeat for a consumer group.
    ///
    /// The response tells the member to rejoin if it has partitions to revoke or to gain. It does
    /// so only once the new target assignment exists, because an earlier rejoin would change
    /// nothing (KAFKA-20272).
    pub(in super::super) fn heartbeat_consumers(
        &mut self,
        cx: &mut StepContext<'_>,
        member_ref: &MemberRef,
    ) -> Result<(), GroupError> {
        let group = self.id.clone();
        let consumers = self.consumers.as_mut().ok_or(GroupError::UnknownMember)?;
        let id = consumers.classic_member(member_ref)?;
        let epoch = consumers.assigned_epoch;
        let member = consumers.members.get_mut(&id).expect("it was just found");
        member.expect_heartbeat(&group, cx);

        let mut missing =
            member.target.iter().filter(|tp| !member.current.assigned.contains_key(*tp));
        let must_join = match member.current.state {
            State::Stable => member.current.epoch < epoch,
            State::Unrevoked => true,
            State::Unreleased => {
                member.current.epoch < epoch || missing.any(|tp| consumers.owners.is_free(tp))
            }
        };
        if !must_join {
            return Ok(());
        }
        if member.timers.rebalance.is_none() {
            member.start_rebalance_timer(&group, cx);
        }
        Err(GroupError::RebalanceInProgress)
    }

    /// Handles LeaveGroup for a consumer group. It can remove members of either protocol.
    pub(in super::super) fn leave_consumers(
        &mut self,
        cx: &mut StepContext<'_>,
        leaving: Vec<LeavingMember>,
    ) -> Vec<Result<(), GroupError>> {
        let Some(consumers) = &self.consumers else { return Vec::new() };
        let found: Vec<Result<MemberId, GroupError>> =
            leaving.iter().map(|one| consumers.resolve_leaving(one)).collect();
        for (one, id) in leaving.iter().zip(&found) {
            if let Ok(id) = id {
                cx.note_leave(&self.id, id, one.reason.as_deref());
            }
        }
        let ids: BTreeSet<MemberId> = found.iter().flatten().cloned().collect();
        self.remove_and_reassign(cx, &ids.into_iter().collect::<Vec<_>>());
        found.into_iter().map(|found| found.map(|_| ())).collect()
    }
}

impl ConsumerGroup {
    /// Returns the keys of all records, and of the classic group's record that they replace.
    fn all_keys(&self) -> BTreeSet<RecordKey> {
        let group_type = GroupType::Consumer;
        let members =
            self.members.keys().map(|id| RecordKey { group_type, part: Part::Member(id.clone()) });
        members.chain(RecordKey::of_empty(group_type)).chain([RecordKey::CLASSIC]).collect()
    }

    fn can_downgrade(&self, cx: &StepContext<'_>) -> bool {
        cx.config.migration.downgrades
            && (1..=cx.config.members_max).contains(&self.count())
            && self.members.values().all(|member| member.metadata.classic.is_some())
    }

    /// Checks that a classic member may join, and returns its member id, which is generated if it
    /// sent none. An error includes the member id for the response.
    fn admit_classic_member(
        &self,
        cx: &StepContext<'_>,
        join: &Join,
    ) -> Result<MemberId, (Option<MemberId>, GroupError)> {
        let is_known = join.member.as_ref().is_some_and(|id| self.members.contains_key(id));
        if !is_known && self.count() >= cx.config.consumers_max {
            return Err((None, GroupError::GroupFull));
        }
        let migration = cx.config.migration;
        if !(migration.upgrades || migration.downgrades)
            || *join.protocol_type != *CONSUMER
            || !self.supports_any(&join.protocols)
        {
            return Err((join.member.clone(), GroupError::InconsistentProtocol));
        }

        if let Some(id) = &join.member {
            return Ok(id.clone());
        }
        let id = join.new_id();
        // The id need not be stored, because a join with an unknown member id is accepted.
        if join.id_first && join.instance.is_none() {
            return Err((Some(id), GroupError::MemberIdRequired));
        }
        Ok(id)
    }

    /// Finds the member for a JoinGroup request.
    fn find_joining_classic_member(
        &self,
        id: &MemberId,
        join: &Join,
    ) -> Result<MemberLookup, GroupError> {
        if join.member.is_some()
            && let Some(instance) = &join.instance
            && let Some(holder) = self.by_instance.get(instance)
            && holder != id
        {
            // Another member has taken over the instance id.
            return Err(GroupError::FencedInstance);
        }
        self.find_joining_member(id, join.instance.as_ref(), true)
    }

    /// Whether every subscribed partition is owned by a member that subscribes to its topic.
    fn is_fully_assigned(&self, cluster: &ClusterView) -> bool {
        let has_owner = |name, tp| {
            let owner = self.owners.get(&tp).and_then(|id| self.members.get(id));
            owner.is_some_and(|owner| self.protocol.subscriptions.includes(&owner.metadata, name))
        };
        let mut topics =
            self.protocol.subscriptions.all().filter_map(|name| Some((name, cluster.topic(name)?)));
        topics.all(|(name, (id, count))| {
            (0..count).filter_map(PartitionIndex::new).all(|index| has_owner(name, (id, index)))
        })
    }

    /// Gives a member the unassigned partitions that it reported as owned. A cooperative leader
    /// leaves a revoked partition unassigned for one round, and the member consumes it until it
    /// rejoins.
    fn keep_owned(&mut self, id: &MemberId, owned: BTreeSet<TopicIdPartition>) {
        let Some(member) = self.members.get_mut(id) else { return };
        for tp in owned {
            if self.owners.is_free(&tp) {
                self.owners.insert(&tp, id);
                member.current.assigned.insert(tp, member.current.epoch);
            }
        }
    }

    /// Whether one of `protocols` is supported by all classic members, which a later downgrade
    /// requires.
    fn supports_any(&self, protocols: &[Protocol]) -> bool {
        let mut common: BTreeSet<_> = protocols.iter().map(|protocol| &protocol.name).collect();
        for other in self.members.values().filter_map(|member| member.metadata.classic.as_ref()) {
            common = other
                .protocols
                .iter()
                .map(|protocol| &protocol.name)
                .filter(|name| common.contains(name))
                .collect();
        }
        !common.is_empty()
    }

    fn resolve_leaving(&self, leaving: &LeavingMember) -> Result<MemberId, GroupError> {
        let holder = leaving
            .instance
            .as_ref()
            .map(|instance| self.by_instance.get(instance).ok_or(GroupError::UnknownMember))
            .transpose()?;
        match (&leaving.member, holder) {
            (None, Some(holder)) => Ok(holder.clone()),
            (Some(id), Some(holder)) if id != holder => Err(GroupError::FencedInstance),
            (Some(id), _) if self.members.contains_key(id) => Ok(id.clone()),
            (Some(_) | None, _) => Err(GroupError::UnknownMember),
        }
    }

    /// Validates that a request comes from a classic member in its current epoch.
    fn classic_member(&self, member_ref: &MemberRef) -> Result<MemberId, GroupError> {
        let id = self.resolve_leaving(&LeavingMember {
            reason: None,
            member: member_ref.member.clone(),
            instance: member_ref.instance.clone(),
        })?;
        let member = self
            .members
            .get(&id)
            .filter(|member| member.metadata.classic.is_some())
            .ok_or(GroupError::UnknownMember)?;
        if member_ref.generation == Some(member.current.epoch) {
            Ok(id)
        } else {
            Err(GroupError::IllegalGeneration)
        }
    }

    fn sync_reply(
        &self,
        id: &MemberId,
        sync: &Sync,
        cluster: &ClusterView,
    ) -> Result<SyncReply, GroupError> {
        let member = self.members.get(id).ok_or(GroupError::UnknownMember)?;
        let protocol = member.protocol().map(|protocol| protocol.name.clone());
        let is_other_type = sync.protocol_type.as_deref().is_some_and(|sent| sent != CONSUMER);
        if is_other_type || sync.protocol.is_some() && sync.protocol != protocol {
            return Err(GroupError::InconsistentProtocol);
        }
        if member.current.epoch < self.assigned_epoch && member.current.state != State::Unrevoked {
            return Err(GroupError::RebalanceInProgress);
        }
        let assignment = encode_assignment(&to_names(member.current.assigned.keys(), cluster));
        Ok(SyncReply { protocol_type: Some(CONSUMER.into()), protocol, assignment })
    }
}

impl Consumer {
    /// Returns a classic member's preferred protocol.
    fn protocol(&self) -> Option<&Protocol> {
        self.metadata.classic.as_ref()?.protocols.first()
    }
}

/// Builds a classic member's metadata from its JoinGroup request.
fn metadata_from_join(
    join: &Join,
    subscription: &Subscription,
    session_timeout_ms: u64,
) -> ConsumerRecord {
    let classic = ClassicRecord { session_timeout_ms, protocols: join.protocols.clone() };
    let rebalance_timeout_ms = join.rebalance_timeout_ms.unwrap_or(session_timeout_ms);
    ConsumerRecord {
        instance: join.instance.clone(),
        client_id: join.client_id.clone(),
        client_host: join.client_host.clone(),
        rebalance_timeout_ms: i32::try_from(rebalance_timeout_ms).unwrap_or(i32::MAX),
        ..metadata_from_subscription(subscription, classic)
    }
}

/// Builds a classic member's metadata from its subscription.
fn metadata_from_subscription(
    subscription: &Subscription,
    classic: ClassicRecord,
) -> ConsumerRecord {
    let topics: BTreeSet<String> = subscription.topics.iter().cloned().collect();
    ConsumerRecord {
        rack: subscription.rack.as_deref().map(Into::into),
        topics: topics.into_iter().collect(),
        assignor: None::<Assignor>,
        classic: Some(classic),
        ..ConsumerRecord::default()
    }
}

fn to_ids(
    partitions: BTreeSet<TopicPartition>,
    cluster: &ClusterView,
) -> BTreeSet<TopicIdPartition> {
    partitions
        .into_iter()
        .filter_map(|at| cluster.resolve(at.topic.as_str(), at.partition))
        .collect()
}

fn to_names<'a>(
    to_ids: impl Iterator<Item = &'a TopicIdPartition>,
    cluster: &ClusterView,
) -> BTreeSet<TopicPartition> {
    to_ids
        .filter_map(|(topic, partition)| {
            Some(TopicPartition { topic: cluster.name(*topic)?.clone(), partition: *partition })
        })
        .collect()
}

impl Member {
    /// Converts a member when its group is downgraded.
    fn from_consumer(id: MemberId, metadata: ConsumerRecord, assignment: Bytes) -> Member {
        let rebalance_timeout_ms = u64::try_from(metadata.rebalance_timeout_ms).unwrap_or(0);
        let classic = metadata.classic.unwrap_or(ClassicRecord {
            session_timeout_ms: rebalance_timeout_ms,
            protocols: Vec::new(),
        });
        let join = Join {
            group: "".into(),
            member: None,
            instance: metadata.instance,
            client_id: metadata.client_id,
            client_host: metadata.client_host,
            session_timeout_ms: i32::try_from(classic.session_timeout_ms).unwrap_or(i32::MAX),
            rebalance_timeout_ms: Some(rebalance_timeout_ms),
            protocol_type: CONSUMER.into(),
            protocols: classic.protocols,
            id_first: false,
            may_skip_assignment: false,
            fresh: "".into(),
        };
        let mut member = Member::from_join(id, join);
        member.assignment = assignment;
        member.is_new = false;
        member
    }
}
