//! The state of one group, and the helpers that all request handlers share. The handlers are in
//! `join`, `sync`, `leave` and `offsets`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::consumer::ConsumerGroup;
use super::context::StepContext;
use super::event::{ClassicGroupDescription, GroupError, GroupState, MemberRef, Reply};
use super::ids::{Generation, InstanceId, MemberId};
use super::join::StaticRejoin;
use super::members::{Member, Members};
use super::membership::RecordKey;
use super::offsets::Offsets;
use super::record::{GroupRecord, Record};
use super::streams::StreamsGroup;
use super::subscription::Subscribed;
use super::timers::Timer;
use crate::types::{GroupId, Tick, WallMs};

/// The protocol type of consumers, whose subscriptions the coordinator can decode.
pub(super) const CONSUMER: &str = "consumer";

/// The state of a classic group. The parent module's documentation lists the transitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Empty,
    /// Waiting for members to join. `initial` is set if the group was empty before.
    Preparing {
        initial: Option<InitialDelay>,
    },
    Completing,
    Stable,
    Dead,
}

/// The progress of the initial rebalance delay. It is extended while members keep joining, up to
/// the rebalance timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct InitialDelay {
    pub(super) delay_ms: u64,
    pub(super) remaining_ms: u64,
    pub(super) has_new_members: bool,
}

/// A member id that was issued, but has not been used to join yet (KIP-394).
#[derive(Debug)]
pub(super) struct PendingMember {
    pub(super) expires_at: Tick,
    /// The timer fires twice: when rebalances stop waiting for this id, and when it expires.
    pub(super) timer: Option<Tick>,
}

/// A group of any type.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) id: GroupId,
    pub(super) phase: Phase,
    pub(super) generation: Generation,
    pub(super) protocol_type: Option<Arc<str>>,
    pub(super) protocol: Option<Arc<str>>,
    pub(super) leader: Option<MemberId>,
    pub(super) members: Members,
    /// The issued member ids that have not joined yet.
    pub(super) pending_members: BTreeMap<MemberId, PendingMember>,
    /// The pending member ids that a rebalance still waits for.
    pub(super) expected_members: BTreeSet<MemberId>,
    /// The members that have not sent SyncGroup in this generation.
    pub(super) unsynced: BTreeSet<MemberId>,
    /// `Some` while a record for static rejoins is in flight. Holds the rejoins that have arrived
    /// since.
    pub(super) queued_rejoins: Option<Vec<StaticRejoin>>,
    pub(super) subscribed: Subscribed,
    /// Subscribed topics that did not exist when this generation started, and that are not assigned
    /// to any member.
    pub(super) missing_topics: BTreeSet<String>,
    pub(super) state_since: Option<WallMs>,
    pub(super) join_timer: Option<Tick>,
    pub(super) sync_timer: Option<Tick>,
    pub(super) offsets: Offsets,
    /// Set for a consumer group (KIP-848), and holds its members. `phase` then only tells whether
    /// it is empty, stable or dead.
    pub(super) consumers: Option<Box<ConsumerGroup>>,
    /// The same for a streams group (KIP-1071). At most one of the two is set.
    pub(super) streams: Option<Box<StreamsGroup>>,
    /// The keys whose latest records are not in the log yet and must be written. They survive a
    /// migration between protocols.
    pub(super) unwritten: BTreeSet<RecordKey>,
    pub(super) rewrite_timer: Option<Tick>,
    /// Whether the log may contain a record of this group.
    pub(super) is_written: bool,
}

impl Group {
    /// Returns an empty group.
    pub(super) fn new(id: GroupId) -> Group {
        Group {
            id,
            phase: Phase::Empty,
            generation: Generation::default(),
            protocol_type: None,
            protocol: None,
            leader: None,
            members: Members::default(),
            pending_members: BTreeMap::new(),
            expected_members: BTreeSet::new(),
            unsynced: BTreeSet::new(),
            queued_rejoins: None,
            subscribed: Subscribed::default(),
            missing_topics: BTreeSet::new(),
            state_since: None,
            join_timer: None,
            sync_timer: None,
            offsets: Offsets::default(),
            consumers: None,
            streams: None,
            unwritten: BTreeSet::new(),
            rewrite_timer: None,
            is_written: false,
        }
    }

    /// Replaces all state except the offsets with a replayed group record.
    pub(super) fn restore(&mut self, record: GroupRecord) {
        let offsets = std::mem::take(&mut self.offsets);
        let is_stable = !record.members.is_empty();
        *self = Group {
            phase: if is_stable { Phase::Stable } else { Phase::Empty },
            generation: record.generation,
            protocol_type: record.protocol_type,
            leader: record.leader,
            state_since: record.state_since,
            offsets,
            is_written: true,
            ..Group::new(self.id.clone())
        };
        for member in record.members {
            self.members.insert(Member::from_record(member, record.protocol.as_ref()));
        }
        self.protocol = record.protocol;
        self.subscribed = self.subscriptions();
    }

    /// Decodes the members' subscriptions.
    pub(super) fn subscriptions(&self) -> Subscribed {
        if self.protocol_type.as_deref() != Some(CONSUMER) {
            return Subscribed::NotConsumers;
        }
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let metadata: Vec<Bytes> =
            self.members.iter().map(|member| member.metadata(protocol)).collect();
        Subscribed::of(metadata.iter().map(|bytes| &bytes[..]))
    }

    /// Whether the protocol type is `consumer`.
    pub(super) fn has_consumer_protocol_type(&self) -> bool {
        self.protocol_type.as_deref() == Some(CONSUMER)
    }

    /// Whether the group has no state, so that it can be dropped.
    pub(super) fn is_unused(&self) -> bool {
        self.phase == Phase::Empty
            && !self.is_written
            && self.pending_members.is_empty()
            && self.offsets.is_empty()
    }

    /// Returns the state as Kafka reports it.
    pub(super) fn state(&self) -> GroupState {
        if self.phase != Phase::Dead
            && let Some(membership) = self.membership()
        {
            return membership.state();
        }
        match self.phase {
            Phase::Empty => GroupState::Empty,
            Phase::Preparing { .. } => GroupState::PreparingRebalance,
            Phase::Completing => GroupState::CompletingRebalance,
            Phase::Stable => GroupState::Stable,
            Phase::Dead => GroupState::Dead,
        }
    }

    /// Describes the group for DescribeGroups.
    pub(super) fn describe(&self) -> ClassicGroupDescription {
        let protocol = if self.phase == Phase::Stable { self.protocol.clone() } else { None };
        ClassicGroupDescription {
            state: self.state(),
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            members: self
                .members
                .iter()
                .map(|member| member.describe(protocol.as_deref()))
                .collect(),
            protocol,
        }
    }

    /// Takes the pending tombstones out of `unwritten`. Returns them, followed by the group record
    /// with the given assignments. The caller must append them.
    pub(super) fn take_records_to_write(
        &mut self,
        assignments: &BTreeMap<MemberId, Bytes>,
    ) -> Vec<Record> {
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let assignment = |id| assignments.get(id).cloned().unwrap_or_default();
        let record = GroupRecord {
            protocol_type: self.protocol_type.clone(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            state_since: self.state_since,
            members: self
                .members
                .iter()
                .map(|member| member.record(protocol, assignment(&member.id)))
                .collect(),
        };
        let mut records = self.take_tombstones();
        records.push(Record::Group(self.id.clone(), Some(record)));
        records
    }

    /// Checks that the member exists and, if it is static, still holds its instance id.
    pub(super) fn check_member(
        &self,
        member: Option<&MemberId>,
        instance: Option<&InstanceId>,
    ) -> Result<MemberId, GroupError> {
        if let Some(instance) = instance {
            let holder = self.members.of_instance(instance).ok_or(GroupError::UnknownMember)?;
            if Some(holder) != member {
                return Err(GroupError::FencedInstance);
            }
        }
        let member = member.ok_or(GroupError::UnknownMember)?;
        let known = self.members.get(member).ok_or(GroupError::UnknownMember)?;
        Ok(known.id.clone())
    }

    /// Checks that a request comes from a member of the current generation.
    pub(super) fn check_current(&self, member_ref: &MemberRef) -> Result<MemberId, GroupError> {
        if self.phase == Phase::Dead {
            return Err(GroupError::Dead);
        }
        let member = self.check_member(member_ref.member.as_ref(), member_ref.instance.as_ref())?;
        if member_ref.generation != Some(self.generation) {
            return Err(GroupError::IllegalGeneration);
        }
        Ok(member)
    }

    /// Handles a Heartbeat request.
    pub(super) fn heartbeat(
        &mut self,
        cx: &mut StepContext<'_>,
        member_ref: &MemberRef,
    ) -> Result<(), GroupError> {
        if self.consumers.is_some() {
            return self.heartbeat_consumers(cx, member_ref);
        }
        let member = self.check_current(member_ref)?;
        self.rebalance_if_topic_appeared(cx);
        match self.phase {
            Phase::Dead => Err(GroupError::Dead),
            Phase::Empty => Err(GroupError::UnknownMember),
            Phase::Preparing { .. } => {
                self.expect_heartbeat(cx, &member);
                Err(GroupError::RebalanceInProgress)
            }
            Phase::Completing | Phase::Stable => {
                self.expect_heartbeat(cx, &member);
                Ok(())
            }
        }
    }

    /// Restarts a member's session timeout.
    pub(super) fn expect_heartbeat(&mut self, cx: &mut StepContext<'_>, id: &MemberId) {
        let within_ms = self.members.get(id).map_or(0, |member| member.session_timeout_ms);
        self.expect_heartbeat_within(cx, id, within_ms);
    }

    /// Sets a member's deadline. A timer that is armed for an earlier time stays and checks again
    /// when it fires, so a heartbeat does not have to update the timer set.
    pub(super) fn expect_heartbeat_within(
        &mut self,
        cx: &mut StepContext<'_>,
        id: &MemberId,
        within_ms: u64,
    ) {
        let Some(member) = self.members.get_mut(id) else { return };
        member.deadline = cx.now.tick.plus_ms(within_ms);
        if member.timer.is_none_or(|timer| member.deadline < timer) {
            cx.timers.arm(&self.id, Timer::Member(id.clone()), &mut member.timer, member.deadline);
        }
    }

    /// Removes a pending member id and its timer.
    pub(super) fn remove_pending_member(&mut self, cx: &mut StepContext<'_>, id: &MemberId) {
        if let Some(mut pending) = self.pending_members.remove(id) {
            cx.timers.disarm(&self.id, Timer::Member(id.clone()), &mut pending.timer);
            self.expected_members.remove(id);
        }
    }

    /// Removes a member or a pending member id. Fails its parked SyncGroup. The caller must respond
    /// to a parked JoinGroup, if that is needed.
    pub(super) fn remove_member(
        &mut self,
        cx: &mut StepContext<'_>,
        id: &MemberId,
    ) -> Option<Member> {
        self.remove_pending_member(cx, id);
        self.unsynced.remove(id);
        let mut member = self.members.remove(id)?;
        cx.timers.disarm(&self.id, Timer::Member(id.clone()), &mut member.timer);
        if let Some(ticket) = member.syncing.take() {
            cx.reply(ticket, Reply::Sync(Err(GroupError::UnknownMember)));
        }
        if self.leader.as_ref() == Some(id) {
            self.leader = self.members.iter().next().map(|member| member.id.clone());
        }
        Some(member)
    }

    pub(super) fn is_leader(&self, id: &MemberId) -> bool {
        self.leader.as_ref() == Some(id)
    }
}
