//! Handles ConsumerGroupHeartbeat, with which a member joins, stays in or leaves a group (Kafka's
//! `consumerGroupHeartbeat`).
//!
//! A heartbeat that changes nothing writes no record and touches only its own member.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::super::cluster::{ClusterView, TopicIdPartition};
use super::super::context::StepContext;
use super::super::event::{Generation, GroupError, InstanceId, MemberId, Reply, Ticket};
use super::super::membership::{
    AnyMembership as _, BUSY_INTERVAL_MS, Goal, HeartbeatKind, MemberLookup, Reported,
};
use super::super::record::Record;
use super::super::state::{Group, Phase};
use super::assign::Assignor;
use super::record::{ConsumerRecord, by_topic};
use super::{ConsumerGroup, Subscriptions};
use crate::types::{GroupId, TopicId};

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
    /// A joining member of a streams group did not send empty lists of tasks.
    #[error("ActiveTasks, StandbyTasks and WarmupTasks must be empty when (re-)joining.")]
    Tasks,
    /// Only some of the three lists of tasks were sent.
    #[error("ActiveTasks, StandbyTasks and WarmupTasks must be sent together or not at all.")]
    TaskLists,
    /// A reported task does not exist.
    #[error("The member reports a task that the group's topology does not have.")]
    UnknownTask,
    /// A joining member sent no topology, or another member sent one.
    #[error("Topology must be set when (re-)joining, and only then.")]
    Topology,
    /// A topology subscribes to a regex.
    #[error(
        "A streams group cannot read topics by a regular expression: name them, or set \
         group.protocol=classic."
    )]
    SourceRegex,
    /// A joining member's topology is not the group's.
    #[error(
        "The group has another topology, which cannot be updated: stop all instances and delete \
         the group, or use a new application.id. Deleting a group deletes its offsets."
    )]
    TopologyChanged,
    /// The client tags exceed their limit.
    #[error("ClientTags must not exceed 64 KiB.")]
    Tags,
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
        if self.streams.is_some() {
            return Err(GroupError::OtherGroupType);
        }
        let instance = request.instance.as_ref();
        let member_epoch = match kind {
            HeartbeatKind::Leave | HeartbeatKind::Pause => {
                self.leave_by_heartbeat(cx, &id, instance, kind)?;
                return Ok(ConsumerHeartbeatReply {
                    member: id,
                    epoch: None,
                    interval_ms: 0,
                    assignment: None,
                });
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
        let owned = reported.as_ref();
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
            let subscriptions = self
                .consumers
                .as_ref()
                .map_or(&none, |consumers| &consumers.protocol.subscriptions);
            subscriptions.check(pattern)?;
        }
        Ok(())
    }
}

impl ConsumerGroup {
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
        self.members.get_mut(&id).expect("it was just entered").transient = Some(user);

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
        owned: Reported<'_, TopicIdPartition>,
        needs_assignment: bool,
    ) -> ConsumerHeartbeatReply {
        let config = cx.cluster.config_of(group);
        let member = self.members.get_mut(&id).expect("the caller has found it");
        member.expect_heartbeat(group, cx);

        let is_target_pending = self.epoch != self.assigned_epoch;
        let interval_ms = if is_target_pending || !member.is_reconciled(self.assigned_epoch) {
            config.heartbeat_interval_ms.min(BUSY_INTERVAL_MS)
        } else {
            config.heartbeat_interval_ms
        };

        // Resend the assignment if the member owns something else, because an earlier response may
        // have been lost.
        let assignment = if needs_assignment || member.current.differs_from(owned) {
            Some(by_topic(member.current.assigned.keys().copied()))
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
        let updated = self.update_member(group, cx, lookup, records, update);
        let metadata = &self.members.get(&updated.id).expect("it was just entered").metadata;
        let subscription_changed = updated.previous.is_some_and(|previous| {
            previous.topics != metadata.topics || previous.pattern != metadata.pattern
        });
        (updated.id, subscription_changed || updated.replaced_own_entry)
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
        (member.transient.as_ref() != Some(&request.user)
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
        owned: Reported<'_, TopicIdPartition>,
        records: &mut Vec<Record>,
    ) -> bool {
        if subscription_changed || self.epoch == Generation::default() {
            self.bump_epoch(group, cx, records);
        }
        self.assign_if_due(group, cx, records);

        let member = self.members.get_mut(id).expect("the caller has found it");
        if !subscription_changed && member.is_reconciled(self.assigned_epoch) {
            return false;
        }

        let previous: Vec<TopicIdPartition> = member.current.assigned.keys().copied().collect();
        let subscriptions = &self.protocol.subscriptions;
        let cluster = cx.cluster;
        let metadata = &member.metadata;
        let is_subscribed = |tp: &TopicIdPartition| {
            cluster.name(tp.0).is_some_and(|topic| subscriptions.includes(metadata, topic.as_str()))
        };
        let goal = Goal::<TopicIdPartition> {
            epoch: self.assigned_epoch,
            target: &member.target,
            is_subscribed: &is_subscribed,
            is_blocked: &|_| false,
        };
        let has_changed = member.current.reconcile(id, &goal, owned, &mut self.owners);
        if !has_changed {
            return false;
        }
        member.store_current(group, cx, records);
        !member.current.assigned.keys().eq(&previous)
    }
}
