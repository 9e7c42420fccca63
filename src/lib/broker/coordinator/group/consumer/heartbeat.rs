//! Handles ConsumerGroupHeartbeat, with which a member joins, stays in or leaves a group (Kafka's
//! `consumerGroupHeartbeat`).
//!
//! A heartbeat that changes nothing writes no record and touches only its own member.

use super::super::cluster::{ClusterView, TopicIdPartition};
use super::super::context::StepContext;
use super::super::event::{GroupError, Reply, Ticket};
use super::super::heartbeat::HeartbeatKind;
use super::super::ids::{Generation, MemberId};
use super::super::membership::{
    AnyMembership as _, BUSY_INTERVAL_MS, Goal, MemberLookup, Reported,
};
use super::super::record::Record;
use super::super::state::{Group, Phase};
use super::assign::Assignor;
use super::codec::by_topic;
use super::record::ConsumerRecord;
use super::request::{ConsumerHeartbeat, ConsumerHeartbeatReply};
use super::{ConsumerGroup, Subscriptions};
use crate::types::GroupId;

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
