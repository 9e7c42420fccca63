//! Handles StreamsGroupHeartbeat, with which a member joins, stays in or leaves a streams group.

use std::collections::BTreeSet;

use super::super::cluster::StreamsGroupConfig;
use super::super::context::StepContext;
use super::super::event::{GroupError, Reply, Ticket};
use super::super::heartbeat::{HeartbeatKind, InvalidHeartbeat};
use super::super::ids::{Generation, MemberId};
use super::super::membership::{AnyMembership as _, BUSY_INTERVAL_MS, MemberLookup};
use super::super::record::Record;
use super::super::state::{Group, Phase};
use super::layout::TASKS_MAX;
use super::reconcile::with_promotions;
use super::record::StreamsMemberRecord;
use super::request::{StreamsHeartbeat, StreamsHeartbeatReply};
use super::task::{Role, Task, to_list};
use super::topology::Topology;
use super::{StreamsGroup, StreamsMember, StreamsStatus};
use crate::protocol::api::k88_streams_group_heartbeat::{
    ResponseStatus, StreamsGroupHeartbeatResponse, TaskOffset,
};
use crate::types::{GroupId, Tick};

/// The heartbeat interval of a member that waits for topics or tasks, during the first
/// [`QUICK_FOR_MS`] of a group epoch. Most such waits end within milliseconds.
const QUICK_INTERVAL_MS: u64 = 100;
const QUICK_FOR_MS: u64 = 3_000;

/// The heartbeat interval while source topics are missing. It is Kafka's default, because the
/// client fails once they have been missing for two intervals.
const MISSING_SOURCE_INTERVAL_MS: u64 = 5_000;

impl Group {
    /// Handles a heartbeat. The response waits until the state that it reflects is committed.
    pub(in super::super) fn streams_heartbeat(
        &mut self,
        cx: &mut StepContext<'_>,
        ticket: Ticket,
        heartbeat: StreamsHeartbeat,
    ) {
        let mut records = Vec::new();
        match self.apply_streams_heartbeat(cx, &heartbeat, &mut records) {
            Ok(reply) => {
                let reply = Reply::StreamsHeartbeat(Ok(Box::new(reply)));
                self.write(cx, records, Some((ticket, reply)));
            }
            Err(error) => cx.reply(ticket, Reply::StreamsHeartbeat(Err(error))),
        }
    }

    fn apply_streams_heartbeat(
        &mut self,
        cx: &mut StepContext<'_>,
        heartbeat: &StreamsHeartbeat,
        records: &mut Vec<Record>,
    ) -> Result<StreamsHeartbeatReply, GroupError> {
        let kind = heartbeat.check().map_err(GroupError::InvalidHeartbeat)?;
        let topology = heartbeat.request.topology.clone().map(Topology::parse);
        let topology = topology.transpose().map_err(GroupError::InvalidTopology)?;
        if self.phase == Phase::Dead {
            return Err(GroupError::Dead);
        }
        if self.streams.is_none() {
            if self.consumers.is_some() || self.phase != Phase::Empty {
                return Err(GroupError::OtherGroupType);
            }
            if kind != HeartbeatKind::Join {
                return Err(GroupError::GroupNotFound);
            }
            self.convert_to_streams(cx);
        }

        let group = self.id.clone();
        let id = MemberId::new(&heartbeat.request.member_id);
        let streams = self.streams.as_mut().expect("the group was converted above");
        let lookup = match kind {
            HeartbeatKind::Leave | HeartbeatKind::Pause => {
                return self.leave_streams(cx, &id, heartbeat, kind);
            }
            HeartbeatKind::Report(epoch) => streams.find_reporting_member(&id, epoch, heartbeat)?,
            HeartbeatKind::Join => {
                let members_max = cx.config.streams_members_max;
                streams.admit_member(&id, heartbeat.instance().as_ref(), members_max)?
            }
        };
        if let Some(topology) = topology {
            streams.accept_topology(&group, cx, topology, records)?;
        }

        let reply = streams.advance(&group, cx, lookup, heartbeat, records);
        if !records.is_empty() {
            self.update_shared_state(cx);
        }
        Ok(reply)
    }

    fn leave_streams(
        &mut self,
        cx: &mut StepContext<'_>,
        id: &MemberId,
        heartbeat: &StreamsHeartbeat,
        kind: HeartbeatKind,
    ) -> Result<StreamsHeartbeatReply, GroupError> {
        self.leave_by_heartbeat(cx, id, heartbeat.instance().as_ref(), kind)?;
        if let Some(streams) = &mut self.streams {
            streams.note_shutdown(id, heartbeat);
        }
        let response = StreamsGroupHeartbeatResponse {
            member_id: id.to_string(),
            member_epoch: heartbeat.request.member_epoch,
            ..StreamsGroupHeartbeatResponse::default()
        };
        Ok(StreamsHeartbeatReply { response, topics_to_create: Vec::new() })
    }
}

impl StreamsGroup {
    /// Finds the member for a regular heartbeat, and validates its epoch and tasks.
    fn find_reporting_member(
        &self,
        id: &MemberId,
        epoch: Generation,
        heartbeat: &StreamsHeartbeat,
    ) -> Result<MemberLookup, GroupError> {
        let member = self.members.get(id);
        let reported = heartbeat.reported_tasks();
        let owned = reported.zip(member).map(|(it, member)| with_promotions(&it, &member.current));
        let lookup = self.find_member(id, epoch, heartbeat.instance().as_ref(), owned.as_ref())?;

        // A member may still have a task of a topic that was recreated with fewer partitions.
        let is_held = |task: &Task| member.is_some_and(|it| it.current.held_since(task).is_some());
        let exists = |task: &Task| {
            let count = self.protocol.layout.task_counts.get(&*task.subtopology);
            count.is_some_and(|count| (0..*count).contains(&task.partition))
        };
        let has_unknown_task = owned.iter().flatten().any(|task| !exists(task) && !is_held(task));
        if has_unknown_task && self.protocol.ready_topology().is_some() {
            return Err(GroupError::InvalidHeartbeat(InvalidHeartbeat::UnknownTask));
        }
        Ok(lookup)
    }

    /// Stores the group's first topology. Later members must have the same one, or an older epoch.
    fn accept_topology(
        &mut self,
        group: &GroupId,
        cx: &StepContext<'_>,
        sent: Topology,
        records: &mut Vec<Record>,
    ) -> Result<(), GroupError> {
        let Some(known) = &self.protocol.topology else {
            self.protocol.topology = Some(sent);
            self.protocol.compute_layout(cx.cluster);
            records.push(self.protocol.topology_record(group));
            return Ok(());
        };
        if sent.stored.epoch < known.stored.epoch || sent.stored == known.stored {
            Ok(())
        } else {
            Err(GroupError::InvalidHeartbeat(InvalidHeartbeat::TopologyChanged))
        }
    }

    fn note_shutdown(&mut self, id: &MemberId, heartbeat: &StreamsHeartbeat) {
        if heartbeat.request.shutdown_application && !self.members.is_empty() {
            self.protocol.shutdown_by.get_or_insert_with(|| id.clone());
        }
    }

    /// Applies a valid heartbeat: stores the member, computes new targets if they are due, and
    /// reconciles the member.
    fn advance(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        lookup: MemberLookup,
        heartbeat: &StreamsHeartbeat,
        records: &mut Vec<Record>,
    ) -> StreamsHeartbeatReply {
        let delay_ms = cx.cluster.streams_config_of(group).initial_rebalance_delay_ms;
        if self.members.is_empty() && delay_ms > 0 {
            self.delayed_until = Some(cx.now.tick.plus_ms(delay_ms));
        }
        let (id, needs_new_target) = self.store_member(group, cx, lookup, heartbeat, records);
        self.note_shutdown(&id, heartbeat);
        if needs_new_target || self.protocol.has_new_inputs(group, cx.cluster) {
            self.bump_epoch(group, cx, records);
        }
        self.assign_if_due(group, cx, records);

        let reported = heartbeat.reported_tasks();
        let member = self.members.get_mut(&id).expect("it was just stored");
        member.expect_heartbeat(group, cx);
        let has_changed = self.reconcile(group, cx, &id, reported.as_ref(), records);
        if std::mem::take(&mut self.protocol.endpoints_changed) {
            self.protocol.endpoints_epoch = self.protocol.endpoints_epoch.wrapping_add(1);
        }

        let member = self.members.get(&id).expect("it was just stored");
        let mut response = self.response(member, cx.cluster.streams_config_of(group), cx.now.tick);
        let joins = heartbeat.request.topology.is_some();
        if joins || has_changed || member.current.differs_from(reported.as_ref()) {
            response.active_tasks = Some(to_list(Role::Active, member.current.assigned.keys()));
            response.standby_tasks = Some(to_list(Role::Standby, member.current.assigned.keys()));
            response.warmup_tasks = Some(Vec::new());
        }
        if heartbeat.request.endpoint_information_epoch != self.protocol.endpoints_epoch {
            response.partitions_by_user_endpoint = Some(self.endpoints(cx.cluster));
        }
        let topics_to_create = self.protocol.layout.topics_to_create.clone();
        StreamsHeartbeatReply { response, topics_to_create }
    }

    /// Stores the metadata and offsets of a heartbeat. Returns the member id and whether a new
    /// target assignment is needed.
    fn store_member(
        &mut self,
        group: &GroupId,
        cx: &mut StepContext<'_>,
        lookup: MemberLookup,
        heartbeat: &StreamsHeartbeat,
        records: &mut Vec<Record>,
    ) -> (MemberId, bool) {
        let is_new = matches!(lookup, MemberLookup::New(_));
        let updated = self.update_member(group, cx, lookup, records, |known| {
            let merged = heartbeat.merge_into(known);
            (merged != *known).then_some(merged)
        });
        let id = updated.id;
        if is_new {
            cx.note_join(group, &id, &format!("of client '{:.200}' joined", heartbeat.client_id));
        }

        let member = self.members.get_mut(&id).expect("it was just stored");
        let bounded = |sent: &[TaskOffset]| sent.iter().take(TASKS_MAX).cloned().collect();
        if let Some(sent) = &heartbeat.request.task_offsets {
            member.transient.positions = bounded(sent);
        }
        if let Some(sent) = &heartbeat.request.task_end_offsets {
            member.transient.ends = bounded(sent);
        }
        let has_changed =
            updated.previous.is_some_and(|previous| affects_targets(&previous, &member.metadata));
        (id, is_new || has_changed || updated.replaced_own_entry)
    }

    /// Returns the fields that every response has.
    fn response(
        &self,
        member: &StreamsMember,
        config: &StreamsGroupConfig,
        now: Tick,
    ) -> StreamsGroupHeartbeatResponse {
        let interval_ms = self.heartbeat_interval_ms(member, config, now);
        StreamsGroupHeartbeatResponse {
            member_id: member.id.to_string(),
            member_epoch: member.current.epoch.get(),
            heartbeat_interval_ms: i32::try_from(interval_ms).unwrap_or(i32::MAX),
            task_offset_interval_ms: config.task_offset_interval_ms,
            acceptable_recovery_lag: config.acceptable_recovery_lag,
            status: Some(self.statuses(member, config)),
            endpoint_information_epoch: self.protocol.endpoints_epoch,
            ..StreamsGroupHeartbeatResponse::default()
        }
    }

    fn heartbeat_interval_ms(
        &self,
        member: &StreamsMember,
        config: &StreamsGroupConfig,
        now: Tick,
    ) -> u64 {
        let normal_ms = config.heartbeat_interval_ms;
        let layout = &self.protocol.layout;
        let problem = layout.problem.as_ref().map(|status| status.status_code);
        if problem == Some(StreamsStatus::MissingSourceTopics as i8) {
            return normal_ms.max(MISSING_SOURCE_INTERVAL_MS.min(config.session_timeout_ms / 3));
        }

        let is_reconciling = !member.is_reconciled(self.epoch);
        let waits = is_reconciling || !layout.topics_to_create.is_empty();
        if waits && now < self.protocol.epoch_started_at.plus_ms(QUICK_FOR_MS) {
            normal_ms.min(QUICK_INTERVAL_MS)
        } else if is_reconciling {
            normal_ms.min(BUSY_INTERVAL_MS)
        } else {
            normal_ms
        }
    }

    fn statuses(&self, member: &StreamsMember, config: &StreamsGroupConfig) -> Vec<ResponseStatus> {
        let mut statuses = Vec::new();
        let own_epoch = member.metadata.topology_epoch;
        let group_epoch = self.protocol.topology.as_ref().map_or(0, |it| it.stored.epoch);
        if own_epoch < group_epoch {
            statuses.push(StreamsStatus::StaleTopology.with(format!(
                "The member has topology epoch {own_epoch}, and the group has {group_epoch}."
            )));
        }
        // The client stops processing on this status, so a member with tasks does not get it.
        if self.epoch != self.assigned_epoch && member.current.assigned.is_empty() {
            let key = match self.delayed_until {
                Some(_) => "streams.initial.rebalance.delay.ms",
                None => "streams.assignment.interval.ms",
            };
            statuses.push(
                StreamsStatus::AssignmentDelayed.with(format!("The assignment waits for {key}.")),
            );
        }
        statuses.extend(self.protocol.layout.problem.clone());
        if let Some(id) = &self.protocol.shutdown_by {
            statuses.push(StreamsStatus::ShutdownApplication.with(format!(
                "Member {:.255} has failed, and asks all instances to shut down.",
                id.as_str()
            )));
        }

        let tags: BTreeSet<&str> = member.metadata.tags.iter().map(|it| it.key.as_str()).collect();
        let required = config.rack_aware_tags.iter().map(String::as_str);
        let missing: Vec<&str> = required.filter(|key| !tags.contains(key)).collect();
        if !missing.is_empty() {
            statuses.push(StreamsStatus::MissingClientTags.with(format!(
                "Set client.tag.NAME for these names in streams.rack.aware.assignment.tags: {}.",
                missing.join(", ")
            )));
        }
        statuses
    }
}

/// Whether new metadata starts a group epoch. A static member can return from another address
/// without one.
fn affects_targets(previous: &StreamsMemberRecord, new: &StreamsMemberRecord) -> bool {
    new.instance.is_none()
        || previous.topology_epoch != new.topology_epoch
        || previous.process != new.process
        || previous.rack != new.rack
        || previous.tags != new.tags
}
