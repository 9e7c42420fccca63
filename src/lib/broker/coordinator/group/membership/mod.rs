//! The membership of groups whose coordinator computes the assignments: consumer groups (KIP-848)
//! and streams groups (KIP-1071). A [`GroupProtocol`] supplies what differs between them.
//!
//! 1. A change of members or topics bumps the group epoch.
//! 2. The protocol's assignor computes a target assignment for every member.
//! 3. Each member converges on its target independently (`reconcile.rs`), through its heartbeats
//!    (`heartbeat.rs`).
//!
//! Each step updates the in-memory state immediately and appends records (`log.rs`).

mod group;
mod heartbeat;
mod log;
mod member;
mod reconcile;
mod record;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use super::cluster::ClusterView;
use super::context::StepContext;
use super::event::{AppendId, CommitOffsets, GroupError, GroupState, GroupType, OffsetToCommit};
use super::ids::{Generation, InstanceId, MemberId};
use super::record::Record;
use super::timers::Timer;
use crate::types::{GroupId, Tick, WallMs};

pub(super) use heartbeat::{BUSY_INTERVAL_MS, MemberLookup};
pub(super) use log::{Part, RecordKey, member_tombstones};
pub(super) use member::Member;
pub use reconcile::{Current, State};
pub(super) use reconcile::{Goal, Owners, Reported, Unit};
pub use record::{Entry, TargetsRecord};

/// The rules of one type of group. A value is the group's protocol-specific state.
pub(super) trait GroupProtocol: Debug + Default + Sized {
    /// The unit of an assignment.
    type Unit: Unit;
    /// A member's stored metadata.
    type Metadata: Clone + Debug + Default;
    /// A member's in-memory state, which a failover loses.
    type Transient: Debug + Default;

    const TYPE: GroupType;
    /// Whether the assignment epoch follows the group epoch when the last member leaves.
    const ASSIGNS_WHEN_EMPTY: bool;

    fn instance(metadata: &Self::Metadata) -> Option<&InstanceId>;
    fn rebalance_timeout_ms(metadata: &Self::Metadata) -> i32;
    fn session_timeout_ms(group: &str, metadata: &Self::Metadata, cluster: &ClusterView) -> u64;
    fn assignment_interval_ms(group: &str, cluster: &ClusterView) -> u64;

    /// Whether the member uses the classic protocol.
    fn is_classic(_metadata: &Self::Metadata) -> bool {
        false
    }

    /// Whether the group has all that it needs for an assignment.
    fn is_ready(&self) -> bool {
        true
    }

    /// Whether the group reads the topic.
    fn subscribes_to(&self, topic: &str) -> bool;
    /// Returns the unit that a member must own to commit this offset.
    fn unit_of(&self, offset: &OffsetToCommit) -> Option<Self::Unit>;

    /// Called for a new member, and for the new metadata of a member.
    fn on_member_added(&mut self, metadata: &Self::Metadata, cluster: &ClusterView);
    /// Called for a removed member, and for the former metadata of a member.
    fn on_member_removed(&mut self, metadata: &Self::Metadata);
    /// Notes the inputs of a new group epoch, before its record is written.
    fn on_new_epoch(membership: &mut Membership<Self>, group: &str, cx: &StepContext<'_>);

    /// Returns the target assignments in the order of the members.
    fn targets(
        membership: &Membership<Self>,
        group: &str,
        cx: &StepContext<'_>,
    ) -> Vec<BTreeSet<Self::Unit>>;

    fn record(group: &GroupId, entry: Entry<Self::Unit, Self::Metadata>) -> Record;
    /// Returns the record that stores the group epoch.
    fn epoch_record(&self, group: &GroupId, epoch: Generation) -> Record;

    /// Returns the records of [`Part::Group`].
    fn group_records(&self, group: &GroupId, epoch: Generation) -> Vec<Record> {
        vec![self.epoch_record(group, epoch)]
    }

    /// Returns the tombstones of [`Part::Group`]. The last one deletes the group.
    fn group_tombstones(group: &GroupId) -> Vec<Record>;
}

/// The members of a group, their assignments and the epochs.
#[derive(Debug)]
pub(super) struct Membership<P: GroupProtocol> {
    /// The group epoch. Every change that can affect the assignment increments it.
    pub(super) epoch: Generation,
    /// The group epoch for which the targets were computed.
    pub(super) assigned_epoch: Generation,
    /// The start of the assignment interval.
    pub(super) assigned_at: Option<Tick>,
    /// The end of the initial rebalance delay.
    pub(super) delayed_until: Option<Tick>,
    assign_timer: Option<Tick>,
    pub(super) members: BTreeMap<MemberId, Member<P>>,
    pub(super) by_instance: BTreeMap<InstanceId, MemberId>,
    pub(super) owners: Owners<P::Unit>,
    last_append: Option<AppendId>,
    pub(super) protocol: P,
}

impl<P: GroupProtocol> Default for Membership<P> {
    fn default() -> Membership<P> {
        Membership {
            epoch: Generation::default(),
            assigned_epoch: Generation::default(),
            assigned_at: None,
            delayed_until: None,
            assign_timer: None,
            members: BTreeMap::new(),
            by_instance: BTreeMap::new(),
            owners: Owners::default(),
            last_append: None,
            protocol: P::default(),
        }
    }
}

/// The operations on a [`Membership`] for which the caller need not know its protocol.
pub(super) trait AnyMembership {
    fn group_type(&self) -> GroupType;
    /// Returns the number of members.
    fn count(&self) -> usize;
    /// Returns the state as Kafka reports it.
    fn state(&self) -> GroupState;
    /// Whether any member reads the topic.
    fn subscribes_to(&self, topic: &str) -> bool;

    /// Validates an offset commit.
    ///
    /// While the group has members, only they may commit, in their current epoch and unless they
    /// have left temporarily. An older epoch is accepted for partitions that the member has owned
    /// since then (KIP-1251).
    fn check_commit(&self, commit: &CommitOffsets) -> Result<(), GroupError>;

    /// Validates an offset fetch. A request that names a member must have its current epoch.
    fn check_fetch(
        &self,
        member: Option<&MemberId>,
        epoch: Option<Generation>,
    ) -> Result<(), GroupError>;

    /// Checks that the member exists and, if it is static, still holds its instance id.
    fn check_sender(&self, id: &MemberId, instance: Option<&InstanceId>) -> Result<(), GroupError>;

    fn bump_epoch(&mut self, group: &GroupId, cx: &StepContext<'_>, records: &mut Vec<Record>);

    /// Computes the targets for the current epoch. If it is too early for that, arms a timer.
    fn assign_if_due(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        records: &mut Vec<Record>,
    );

    /// Removes a member, releases its assignment and adds its tombstones to `records`.
    fn remove(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        id: &MemberId,
        records: &mut Vec<Record>,
    );

    /// Keeps the assignment of a static member that leaves temporarily.
    fn pause(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        id: &MemberId,
        records: &mut Vec<Record>,
    );

    /// Returns the timers of a member, and whether it has left temporarily.
    fn timers_of(&mut self, id: &MemberId) -> Option<(&mut member::MemberTimers, bool)>;
    fn assign_timer(&mut self) -> &mut Option<Tick>;
    fn last_append(&mut self) -> &mut Option<AppendId>;

    /// Returns the records for `keys` from the current state. The keys of another group type get
    /// tombstones.
    fn records_for(&self, group: &GroupId, keys: &BTreeSet<RecordKey>, now: WallMs) -> Vec<Record>;

    /// Rebuilds the indexes and starts the timers after the log has been replayed.
    fn finish_replay(&mut self, group: &GroupId, cx: &mut StepContext<'_>);
}

impl<P: GroupProtocol> AnyMembership for Membership<P> {
    fn group_type(&self) -> GroupType {
        P::TYPE
    }

    fn count(&self) -> usize {
        self.members.len()
    }

    fn state(&self) -> GroupState {
        let is_settled =
            |member: &Member<P>| member.is_reconciled(self.epoch) && !member.current.is_away;
        if self.members.is_empty() {
            GroupState::Empty
        } else if !self.protocol.is_ready() {
            GroupState::NotReady
        } else if self.epoch != self.assigned_epoch {
            GroupState::Assigning
        } else if self.members.values().all(is_settled) {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }

    fn subscribes_to(&self, topic: &str) -> bool {
        !self.members.is_empty() && self.protocol.subscribes_to(topic)
    }

    fn check_commit(&self, commit: &CommitOffsets) -> Result<(), GroupError> {
        if commit.sender.generation.is_none() && self.members.is_empty() {
            return Ok(());
        }
        let in_transaction = commit.producer_id.is_some();
        if in_transaction && commit.sender.is_anonymous() {
            return Ok(());
        }

        let member = commit.sender.member.as_ref().and_then(|id| self.members.get(id));
        let member = member.ok_or(GroupError::UnknownMember)?;
        let is_classic = P::is_classic(&member.metadata);
        if !is_classic && !commit.knows_missing_groups && !in_transaction {
            return Err(GroupError::MemberEpochUnsupported);
        }

        let owned_all_since = |since: Generation| {
            commit.offsets.iter().all(|offset| {
                let unit = self.protocol.unit_of(offset);
                let assigned_in = unit.and_then(|unit| member.current.held_since(&unit));
                assigned_in.is_some_and(|epoch| epoch <= since)
            })
        };
        let sent_epoch = if member.current.is_away { None } else { commit.sender.generation };
        match sent_epoch {
            Some(epoch) if epoch == member.current.epoch => Ok(()),
            Some(epoch) if epoch < member.current.epoch && owned_all_since(epoch) => Ok(()),
            // Before version 6, TxnOffsetCommit has no error code for a stale member epoch.
            Some(_) | None if is_classic || !commit.knows_missing_groups => {
                Err(GroupError::IllegalGeneration)
            }
            Some(_) | None => Err(GroupError::StaleEpoch),
        }
    }

    fn check_fetch(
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

    fn check_sender(&self, id: &MemberId, instance: Option<&InstanceId>) -> Result<(), GroupError> {
        self.sender(id, instance).map(|_| ())
    }

    fn bump_epoch(&mut self, group: &GroupId, cx: &StepContext<'_>, records: &mut Vec<Record>) {
        self.epoch = self.epoch.next();
        P::on_new_epoch(self, group, cx);
        records.push(self.protocol.epoch_record(group, self.epoch));
    }

    fn assign_if_due(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        records: &mut Vec<Record>,
    ) {
        if self.epoch == self.assigned_epoch || (self.members.is_empty() && !P::ASSIGNS_WHEN_EMPTY)
        {
            return;
        }
        let interval_ms = P::assignment_interval_ms(group, cx.cluster);
        let interval_end = self.assigned_at.map(|at| at.plus_ms(interval_ms));
        match interval_end.max(self.delayed_until).filter(|due| cx.now.tick < *due) {
            Some(due) => cx.timers.arm(group, Timer::Assign, &mut self.assign_timer, due),
            None => self.assign(group, cx, records),
        }
    }

    fn remove(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        id: &MemberId,
        records: &mut Vec<Record>,
    ) {
        self.take_member(group, cx, id, records);
    }

    fn pause(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        id: &MemberId,
        records: &mut Vec<Record>,
    ) {
        let Some(member) = self.members.get_mut(id) else { return };
        member.current.finish_revoking(id, &mut self.owners);
        if member.current.state == State::Unrevoked {
            member.current.state = State::Unreleased;
        }
        member.current.is_away = true;
        member.store_current(group, cx, records);
    }

    fn timers_of(&mut self, id: &MemberId) -> Option<(&mut member::MemberTimers, bool)> {
        let member = self.members.get_mut(id)?;
        Some((&mut member.timers, member.current.is_away))
    }

    fn assign_timer(&mut self) -> &mut Option<Tick> {
        &mut self.assign_timer
    }

    fn last_append(&mut self) -> &mut Option<AppendId> {
        &mut self.last_append
    }

    fn records_for(&self, group: &GroupId, keys: &BTreeSet<RecordKey>, now: WallMs) -> Vec<Record> {
        let former = keys.iter().rev().filter(|key| key.group_type != P::TYPE);
        let tombstones = former.flat_map(|key| key.tombstones(group));
        let own = keys.iter().filter(|key| key.group_type == P::TYPE);
        tombstones.chain(own.flat_map(|key| self.records_of(group, &key.part, now))).collect()
    }

    fn finish_replay(&mut self, group: &GroupId, cx: &mut StepContext<'_>) {
        for mut member in std::mem::take(&mut self.members).into_values() {
            member.expect_heartbeat(group, cx);
            if member.current.state == State::Unrevoked {
                member.start_rebalance_timer(group, cx);
            }
            self.insert_member(member, cx.cluster);
        }
        if !self.members.is_empty() && self.epoch != self.assigned_epoch {
            // The previous coordinator had not computed the targets yet. Classic members would wait
            // for them forever.
            cx.timers.arm(group, Timer::Assign, &mut self.assign_timer, cx.now.tick);
        }
    }
}

impl<P: GroupProtocol> Membership<P> {
    fn assign(&mut self, group: &GroupId, cx: &mut StepContext<'_>, records: &mut Vec<Record>) {
        cx.timers.disarm(group, Timer::Assign, &mut self.assign_timer);
        let targets = P::targets(self, group, cx);
        for (member, target) in self.members.values_mut().zip(targets) {
            if member.target != target {
                member.target = target;
                records.push(member.target_record(group));
            }
        }

        self.assigned_epoch = self.epoch;
        self.delayed_until = None;
        // An assignment without tasks must not delay the first real one.
        let is_real = self.protocol.is_ready() && !self.members.is_empty();
        self.assigned_at = is_real.then_some(cx.now.tick);
        records.extend(self.records_of(group, &Part::Targets, cx.now.wall));
    }

    /// Adds a member together with its assignment.
    pub(super) fn insert_member(&mut self, mut member: Member<P>, cluster: &ClusterView) {
        self.protocol.on_member_added(&member.metadata, cluster);
        if let Some(instance) = P::instance(&member.metadata) {
            self.by_instance.insert(instance.clone(), member.id.clone());
        }
        // A unit must have a single owner, even if two records conflict or a classic leader has
        // assigned it twice. The first member keeps it.
        for held in [&mut member.current.assigned, &mut member.current.revoking] {
            held.retain(|unit, _| self.owners.is_free(unit));
            for unit in held.keys() {
                self.owners.insert(unit, &member.id);
            }
        }
        self.members.insert(member.id.clone(), member);
    }

    /// Removes and returns a member, and adds its tombstones to `records`.
    fn take_member(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        id: &MemberId,
        records: &mut Vec<Record>,
    ) -> Option<Member<P>> {
        let mut member = self.members.remove(id)?;
        cx.timers.disarm(group, Timer::Member(id.clone()), &mut member.timers.session);
        cx.timers.disarm(group, Timer::Rebalance(id.clone()), &mut member.timers.rebalance);
        if let Some(instance) = P::instance(&member.metadata)
            && self.by_instance.get(instance) == Some(id)
        {
            self.by_instance.remove(instance);
        }
        self.protocol.on_member_removed(&member.metadata);
        for unit in member.current.assigned.keys().chain(member.current.revoking.keys()) {
            self.owners.release(unit, id);
        }
        records.extend(member_tombstones::<P>(group, id));
        Some(member)
    }
}
