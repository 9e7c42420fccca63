//! Handles ConsumerGroupHeartbeat, with which a member joins, stays in or leaves a group (Kafka's
//! `consumerGroupHeartbeat`).
//!
//! A heartbeat that changes nothing writes no record and touches only its own member.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::super::cluster::{ClusterView, TopicIdPartition};
use super::super::context::StepContext;
use super::super::event::{Generation, GroupError, InstanceId, MemberId, Reply, Ticket};
use super::super::record::Record;
use super::super::state::{Group, Phase};
use super::super::timers::Timer;
use super::assign::Assignor;
use super::member::{Consumer, OwnedPartitions, State};
use super::record::{ConsumerRecord, by_topic};
use super::{ConsumerGroup, Subscriptions};
use crate::types::{GroupId, TopicId};

/// The heartbeat interval during a reconciliation. At the normal interval, handing over a partition
/// would take two whole intervals.
const BUSY_INTERVAL_MS: u64 = 500;

/// The meaning of a heartbeat's member epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeartbeatKind {
    /// Epoch 0: join or rejoin the group.
    Join,
    /// A regular heartbeat in this epoch.
    Report(Generation),
    /// Epoch −1: leave the group.
    Leave,
    /// Epoch −2: a static member leaves temporarily.
    Pause,
}

impl HeartbeatKind {
    /// Interprets a request's member epoch. Returns `None` below −2.
    pub fn of(epoch: i32) -> Option<HeartbeatKind> {
        match epoch {
            0 => Some(HeartbeatKind::Join),
            -1 => Some(HeartbeatKind::Leave),
            -2 => Some(HeartbeatKind::Pause),
            _ => Generation::new(epoch).map(HeartbeatKind::Report),
        }
    }
}

/// A ConsumerGroupHeartbeat request. An optional subscription field that is `None` is unchanged.
#[derive(Clone, Debug)]
pub struct ConsumerHeartbeat {
    /// The group.
    pub group: GroupId,
    /// The member id.
    pub member: Option<MemberId>,
    /// The kind of heartbeat, or `None` if the member epoch is invalid.
    pub purpose: Option<HeartbeatKind>,
    /// The instance id of a static member. An empty one is rejected.
    pub instance: Option<InstanceId>,
    /// The member's rack.
    pub rack: Option<Arc<str>>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address, with a leading slash as in Kafka.
    pub client_host: Arc<str>,
    /// The authenticated user.
    pub user: Arc<str>,
    /// How long the member may take to revoke partitions, in milliseconds.
    pub rebalance_timeout_ms: Option<i32>,
    /// The subscribed topics, sorted and without duplicates.
    pub topics: Option<Vec<String>>,
    /// An additional regex subscription. The empty string removes it.
    pub pattern: Option<String>,
    /// The name of the preferred server-side assignor.
    pub assignor: Option<String>,
    /// The partitions that the member currently owns.
    pub holds: Option<BTreeSet<TopicIdPartition>>,
}

/// The response to a heartbeat.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerHeartbeatReply {
    /// The member id.
    pub member: MemberId,
    /// The member epoch, or `None` if the member has left.
    pub epoch: Option<Generation>,
    /// The time until the next heartbeat, in milliseconds.
    pub interval_ms: u64,
    /// The member's assignment, if it has changed or the member needs the full state.
    pub assignment: Option<Vec<(TopicId, Vec<i32>)>>,
}

/// Why a heartbeat request is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidHeartbeat {
    /// The group id is empty.
    #[error("GroupId can't be empty.")]
    Group,
    /// The member id is empty.
    #[error("MemberId can't be empty.")]
    Member,
    /// The instance id is empty.
    #[error("InstanceId can't be empty.")]
    Instance,
    /// The rack id is empty.
    #[error("RackId can't be empty.")]
    Rack,
    /// An epoch below −2.
    #[error("MemberEpoch is invalid: use 0 to join, -1 to leave, or -2 to leave temporarily.")]
    Epoch,
    /// A member without an instance id tried to leave temporarily.
    #[error("InstanceId can't be null for a member that leaves with epoch -2.")]
    Pause,
    /// A joining member sent no rebalance timeout.
    #[error("RebalanceTimeoutMs must be provided in the first request.")]
    RebalanceTimeout,
    /// A joining member did not send an empty list of owned partitions.
    #[error("TopicPartitions must be empty when (re-)joining.")]
    Holds,
    /// A joining member sent no subscription.
    #[error(
        "Either SubscribedTopicNames or SubscribedTopicRegex must be set in the first request."
    )]
    Subscription,
}

impl ConsumerHeartbeat {
    fn check(&self) -> Result<(&MemberId, HeartbeatKind), InvalidHeartbeat> {
        if self.group.trim().is_empty() {
            return Err(InvalidHeartbeat::Group);
        }
        let member = self.member.as_ref().ok_or(InvalidHeartbeat::Member)?;
        if self.instance.as_ref().is_some_and(|instance| instance.as_str().is_empty()) {
            return Err(InvalidHeartbeat::Instance);
        }
        if self.rack.as_deref() == Some("") {
            return Err(InvalidHeartbeat::Rack);
        }
        let kind = self.purpose.ok_or(InvalidHeartbeat::Epoch)?;
        match kind {
            HeartbeatKind::Pause if self.instance.is_none() => Err(InvalidHeartbeat::Pause),
            HeartbeatKind::Join if self.rebalance_timeout_ms.is_none() => {
                Err(InvalidHeartbeat::RebalanceTimeout)
            }
            HeartbeatKind::Join if self.holds.as_ref().is_none_or(|owned| !owned.is_empty()) => {
                Err(InvalidHeartbeat::Holds)
            }
            HeartbeatKind::Join if self.topics.is_none() && self.pattern.is_none() => {
                Err(InvalidHeartbeat::Subscription)
            }
            HeartbeatKind::Join
            | HeartbeatKind::Report(_)
            | HeartbeatKind::Leave
            | HeartbeatKind::Pause => Ok((member, kind)),
        }
    }

    /// Whether the request has all fields. A member sends that after an error, and needs a full
    /// response.
    fn is_full(&self) -> bool {
        self.rebalance_timeout_ms.is_some()
            && (self.topics.is_some() || self.pattern.is_some())
            && self.holds.is_some()
    }

    fn pattern(&self) -> Option<Option<&str>> {
        self.pattern.as_deref().map(|pattern| (!pattern.is_empty()).then_some(pattern))
    }

    /// Whether the request changes the member's stored metadata.
    fn changes_metadata(&self, known: &ConsumerRecord) -> bool {
        fn differs<T: PartialEq>(sent: Option<T>, known: T) -> bool {
            sent.is_some_and(|sent| sent != known)
        }
        known.client_id != self.client_id
            || known.client_host != self.client_host
            || known.classic.is_some()
            || differs(self.topics.as_ref(), &known.topics)
            || differs(self.pattern(), known.pattern.as_deref())
            || differs(self.rebalance_timeout_ms, known.rebalance_timeout_ms)
            || differs(self.assignor.as_deref(), known.assignor.map_or("", Assignor::name))
            || self.instance.is_some() && self.instance != known.instance
            || self.rack.is_some() && self.rack != known.rack
    }

    /// Merges the request into the member's stored metadata.
    fn merge_into(self, known: ConsumerRecord) -> ConsumerRecord {
        let pattern = self.pattern().map(|pattern| pattern.map(str::to_owned));
        ConsumerRecord {
            instance: self.instance.or(known.instance),
            rack: self.rack.or(known.rack),
            client_id: self.client_id,
            client_host: self.client_host,
            topics: self.topics.unwrap_or(known.topics),
            pattern: pattern.unwrap_or(known.pattern),
            rebalance_timeout_ms: self.rebalance_timeout_ms.unwrap_or(known.rebalance_timeout_ms),
            assignor: self.assignor.as_deref().and_then(Assignor::of).or(known.assignor),
            classic: None,
        }
    }
}

/// How the sender of a request maps to the group's members.
pub(super) enum MemberLookup {
    Known(MemberId),
    New(MemberId),
    /// A static member has rejoined with a new member id.
    ReplacesStatic {
        before: MemberId,
        id: MemberId,
    },
}

impl Group {
    /// Handles a heartbeat. The response waits until the state that it reflects is committed.
    pub(in super::super) fn consumer_heartbeat(
        &mut self,
        cx: &mut StepContext<'_>,
        ticket: Ticket,
        request: ConsumerHeartbeat,
    ) {
        let mut records = Vec::new();
        match self.apply_heartbeat(cx, request, &mut records) {
            Ok(reply) => {
                self.write(cx, records, Some((ticket, Reply::ConsumerHeartbeat(Ok(reply)))))
            }
            Err(error) => cx.reply(ticket, Reply::ConsumerHeartbeat(Err(error))),
        }
    }

    fn apply_heartbeat(
        &mut self,
        cx: &mut StepContext<'_>,
        request: ConsumerHeartbeat,
        records: &mut Vec<Record>,
    ) -> Result<ConsumerHeartbeatReply, GroupError> {
        let (id, kind) = request.check().map_err(GroupError::InvalidHeartbeat)?;
        let id = id.clone();
        if self.phase == Phase::Dead {
            return Err(GroupError::Dead);
        }
        let instance = request.instance.as_ref();
        let member_epoch = match kind {
            HeartbeatKind::Leave | HeartbeatKind::Pause => {
                return self.handle_leave(cx, &id, instance, kind == HeartbeatKind::Pause);
            }
            HeartbeatKind::Join => None,
            HeartbeatKind::Report(epoch) => Some(epoch),
        };

        self.check_subscription(cx, &request)?;
        if self.consumers.is_none() {
            if kind != HeartbeatKind::Join {
                return Err(GroupError::GroupNotFound);
            }
            self.upgrade(cx, records)?;
        }

        let group = self.id.clone();
        let consumers = self.consumers.as_mut().expect("the group was upgraded above");
        let reported = request.holds.clone();
        let owned = OwnedPartitions(reported.as_ref());
        let lookup = match member_epoch {
            Some(epoch) => consumers.find_member(&id, epoch, instance, owned)?,
            None => consumers.admit_member(&id, instance, cx.config.consumers_max)?,
        };

        if let MemberLookup::New(id) = &lookup {
            cx.note_join(&group, id, &format!("of client '{:.200}' joined", request.client_id));
        }

        let needs_full_state = kind == HeartbeatKind::Join || request.is_full();
        let (id, needs_new_target) =
            consumers.update_from_heartbeat(&group, cx, lookup, request, records);
        let assignment_changed =
            consumers.advance_member(&group, cx, &id, needs_new_target, owned, records);
        let needs_assignment = needs_full_state || assignment_changed;
        let reply = consumers.finish_heartbeat(&group, cx, id, owned, needs_assignment);
        if !records.is_empty() {
            self.update_shared_state(cx);
        }
        Ok(reply)
    }

    /// Checks the assignor and the regex of a heartbeat.
    fn check_subscription(
        &self,
        cx: &StepContext<'_>,
        request: &ConsumerHeartbeat,
    ) -> Result<(), GroupError> {
        if let Some(name) = &request.assignor
            && Assignor::of(name).is_none_or(|known| !cx.config.assignors.contains(&known))
        {
            return Err(GroupError::UnsupportedAssignor);
        }
        if let Some(Some(pattern)) = request.pattern() {
            let none = Subscriptions::default();
            let subscriptions =
                self.consumers.as_ref().map_or(&none, |consumers| &consumers.subscriptions);
            subscriptions.check(pattern)?;
        }
        Ok(())
    }

    /// Handles a member that leaves, either permanently or temporarily.
    fn handle_leave(
        &mut self,
        cx: &mut StepContext<'_>,
        id: &MemberId,
        instance: Option<&InstanceId>,
        is_temporary: bool,
    ) -> Result<ConsumerHeartbeatReply, GroupError> {
        let consumers = self.consumers.as_mut().ok_or(GroupError::GroupNotFound)?;
        if let Some(instance) = instance {
            let holder = consumers.by_instance.get(instance).ok_or(GroupError::UnknownMember)?;
            if holder != id {
                return Err(GroupError::FencedInstance);
            }
        }
        let member = consumers.members.get_mut(id).ok_or(GroupError::UnknownMember)?;

        if is_temporary {
            let current = &mut member.current;
            current.finish_revoking(id, &mut consumers.owners);
            if current.state == State::Unrevoked {
                current.state = State::Unreleased;
            }
            current.is_away = true;
            cx.timers.disarm(&self.id, Timer::Rebalance(id.clone()), &mut member.rebalance_timer);
            let record = Record::Current(self.id.clone(), id.clone(), Some(current.clone()));
            self.write(cx, vec![record], None);
        } else {
            cx.note_leave(&self.id, id, None);
            self.remove_consumers(cx, std::slice::from_ref(id));
        }
        Ok(ConsumerHeartbeatReply {
            member: id.clone(),
            epoch: None,
            interval_ms: 0,
            assignment: None,
        })
    }
}

impl ConsumerGroup {
    /// Finds the member for a regular heartbeat and validates its epoch.
    ///
    /// The previous epoch is accepted, because the response with the new one may have been lost,
    /// but only if the member owns nothing beyond its assignment.
    fn find_member(
        &self,
        id: &MemberId,
        epoch: Generation,
        instance: Option<&InstanceId>,
        owned: OwnedPartitions<'_>,
    ) -> Result<MemberLookup, GroupError> {
        if let Some(instance) = instance
            && self.by_instance.get(instance).ok_or(GroupError::UnknownMember)? != id
        {
            return Err(GroupError::FencedInstance);
        }
        let member = self.members.get(id).ok_or(GroupError::UnknownMember)?;
        let current = &member.current;
        let is_known = epoch == current.epoch
            || epoch == current.previous_epoch && member.owns_only_assigned(owned);
        if is_known && !current.is_away {
            Ok(MemberLookup::Known(id.clone()))
        } else {
            Err(GroupError::FencedEpoch)
        }
    }

    /// Finds the member for a join. An instance id can be taken over if its holder has left
    /// temporarily, or if either side uses the classic protocol.
    pub(super) fn find_joining_member(
        &self,
        id: &MemberId,
        instance: Option<&InstanceId>,
        is_classic: bool,
    ) -> Result<MemberLookup, GroupError> {
        let holder = instance.and_then(|instance| self.by_instance.get(instance));
        match holder {
            Some(holder) if holder != id => {
                let before = self.members.get(holder).expect("every instance id is a member's");
                if !is_classic && before.metadata.classic.is_none() && !before.current.is_away {
                    return Err(GroupError::UnreleasedInstance);
                }
                Ok(MemberLookup::ReplacesStatic { before: holder.clone(), id: id.clone() })
            }
            Some(_) => Ok(MemberLookup::Known(id.clone())),
            None if self.members.contains_key(id) => Ok(MemberLookup::Known(id.clone())),
            None => Ok(MemberLookup::New(id.clone())),
        }
    }

    /// Finds the member for a joining heartbeat. A full group rejects only new members.
    fn admit_member(
        &self,
        id: &MemberId,
        instance: Option<&InstanceId>,
        members_max: usize,
    ) -> Result<MemberLookup, GroupError> {
        let lookup = self.find_joining_member(id, instance, false)?;
        if matches!(lookup, MemberLookup::New(_)) && self.count() >= members_max {
            return Err(GroupError::GroupFull);
        }
        Ok(lookup)
    }

    /// Stores the metadata and user of a heartbeat. Returns the member id and whether a new target
    /// assignment is needed.
    fn update_from_heartbeat(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        lookup: MemberLookup,
        request: ConsumerHeartbeat,
        records: &mut Vec<Record>,
    ) -> (MemberId, bool) {
        let user = request.user.clone();
        let previous_topics = self.topics_if_identity_changed(&lookup, &request, cx.cluster);
        // Counting the votes visits every member, so do it only if the request has a vote.
        let previous_assignor =
            request.assignor.as_ref().map(|_| self.assignor(&cx.config.assignors));

        let (id, subscription_changed) = self.upsert_member(group, cx, lookup, records, |known| {
            if request.changes_metadata(known) {
                Some(request.merge_into(known.clone()))
            } else {
                None
            }
        });
        self.members.get_mut(&id).expect("it was just entered").user = Some(user);

        if subscription_changed {
            return (id, true);
        }
        let member = self.members.get(&id).expect("it was just entered");
        if let Some(previous) = previous_topics
            && previous != self.visible_topics(member, cx.cluster)
        {
            return (id, true);
        }
        let assignor_changed = previous_assignor
            .is_some_and(|previous| previous != self.assignor(&cx.config.assignors));
        (id, assignor_changed)
    }

    /// Extends the member's session, and returns the response to its heartbeat.
    fn finish_heartbeat(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        id: MemberId,
        owned: OwnedPartitions<'_>,
        needs_assignment: bool,
    ) -> ConsumerHeartbeatReply {
        let config = cx.cluster.config_of(group);
        let member = self.members.get_mut(&id).expect("the caller has found it");
        member.expect_heartbeat(group, cx, config.session_timeout_ms);

        let is_target_pending = self.epoch != self.assigned_epoch;
        let interval_ms = if is_target_pending || !member.is_reconciled(self.assigned_epoch) {
            config.heartbeat_interval_ms.min(BUSY_INTERVAL_MS)
        } else {
            config.heartbeat_interval_ms
        };

        // Resend the assignment if the member owns something else, because an earlier response may
        // have been lost.
        let assigned = &member.current.assigned;
        let owns_other = owned.0.is_some_and(|owned| !owned.iter().eq(assigned.keys()));
        let assignment = if needs_assignment || owns_other {
            Some(by_topic(assigned.keys().copied()))
        } else {
            None
        };
        ConsumerHeartbeatReply {
            member: id,
            epoch: Some(member.current.epoch),
            interval_ms,
            assignment,
        }
    }

    /// Adds or updates a member. `update` returns its new metadata, or `None` if that is unchanged.
    ///
    /// Returns the member id and whether a new target assignment is needed: the subscription
    /// changed, or the member gave up its own entry to replace a static member.
    pub(super) fn upsert_member(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        lookup: MemberLookup,
        records: &mut Vec<Record>,
        update: impl FnOnce(&ConsumerRecord) -> Option<ConsumerRecord>,
    ) -> (MemberId, bool) {
        let mut replaced_own_entry = false;
        let id = match lookup {
            MemberLookup::Known(id) => id,
            MemberLookup::New(id) => {
                self.members
                    .insert(id.clone(), Consumer::new(id.clone(), ConsumerRecord::default()));
                id
            }
            MemberLookup::ReplacesStatic { before, id } => {
                // If `id` is already a member, drop that entry. It continues with the state of the
                // static member that it replaces.
                replaced_own_entry = self.remove_member(group, cx, &id, records).is_some();
                self.replace_static_member(group, cx, &before, &id, records);
                id
            }
        };

        let member = self.members.get_mut(&id).expect("it is there by now");
        if member.current.is_away {
            member.current.is_away = false;
            records.push(Record::Current(group.clone(), id.clone(), Some(member.current.clone())));
        }

        let Some(metadata) = update(&member.metadata) else { return (id, replaced_own_entry) };
        let subscription_changed = metadata.topics != member.metadata.topics
            || metadata.pattern != member.metadata.pattern;
        if subscription_changed {
            self.subscriptions.add(&metadata, cx.cluster);
            self.subscriptions.remove(&member.metadata);
        }
        if metadata.instance != member.metadata.instance {
            if let Some(before) = &member.metadata.instance {
                self.by_instance.remove(before);
            }
            if let Some(instance) = &metadata.instance {
                self.by_instance.insert(instance.clone(), id.clone());
            }
        }
        member.metadata = metadata;
        records.push(Record::Consumer(
            group.clone(),
            id.clone(),
            Some(Box::new(member.metadata.clone())),
        ));
        (id, subscription_changed || replaced_own_entry)
    }

    /// Moves the state of the static member `old_id` to its new member id.
    fn replace_static_member(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        old_id: &MemberId,
        id: &MemberId,
        records: &mut Vec<Record>,
    ) {
        let old =
            self.remove_member(group, cx, old_id, records).expect("the instance id led to it");
        let mut member = Consumer::new(id.clone(), old.metadata);
        member.current = old.current;
        member.target = old.target;
        member.current.is_away = false;
        member.current.revoking.clear();
        if member.current.state == State::Unrevoked {
            member.current.state = State::Unreleased;
        }

        for tp in member.current.assigned.keys() {
            self.owners.insert(*tp, id);
        }
        self.subscriptions.add(&member.metadata, cx.cluster);
        if let Some(instance) = &member.metadata.instance {
            self.by_instance.insert(instance.clone(), id.clone());
        }
        records.extend(member.records(group));
        self.members.insert(id.clone(), member);
    }

    /// Returns the member's current topics if its user or host has changed, because ACLs may then
    /// give its regex different ones.
    fn topics_if_identity_changed(
        &self,
        lookup: &MemberLookup,
        request: &ConsumerHeartbeat,
        cluster: &ClusterView,
    ) -> Option<Vec<String>> {
        let (MemberLookup::Known(id)
        | MemberLookup::New(id)
        | MemberLookup::ReplacesStatic { before: id, .. }) = lookup;
        let member = self.members.get(id).filter(|member| {
            cluster.authorization.is_some() && member.metadata.pattern.is_some()
        })?;
        (member.user.as_ref() != Some(&request.user)
            || member.metadata.client_host != request.client_host)
            .then(|| self.visible_topics(member, cluster))
    }

    /// Bumps the group epoch if the subscription changed, computes new targets if they are due, and
    /// reconciles the member. Returns whether its assignment changed.
    pub(super) fn advance_member(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        id: &MemberId,
        subscription_changed: bool,
        owned: OwnedPartitions<'_>,
        records: &mut Vec<Record>,
    ) -> bool {
        if subscription_changed || self.epoch == Generation::default() {
            self.bump_epoch(group, cx.cluster, records);
        }
        self.assign_if_due(group, cx, records);

        let member = self.members.get_mut(id).expect("the caller has found it");
        if !subscription_changed && member.is_reconciled(self.assigned_epoch) {
            return false;
        }

        let previous: Vec<TopicIdPartition> = member.current.assigned.keys().copied().collect();
        let subscriptions = &self.subscriptions;
        let cluster = cx.cluster;
        let is_subscribed = |metadata: &ConsumerRecord, tp: &TopicIdPartition| {
            cluster.name(tp.0).is_some_and(|topic| subscriptions.includes(metadata, topic.as_str()))
        };
        let has_changed =
            member.reconcile(self.assigned_epoch, owned, &mut self.owners, is_subscribed);
        if !has_changed {
            return false;
        }
        records.push(Record::Current(group.clone(), id.clone(), Some(member.current.clone())));
        match member.current.state {
            State::Unrevoked => member.start_rebalance_timer(group, cx),
            State::Stable | State::Unreleased => {
                cx.timers.disarm(group, Timer::Rebalance(id.clone()), &mut member.rebalance_timer)
            }
        }
        !member.current.assigned.keys().eq(&previous)
    }
}
