//! Streams groups (KIP-1071), in which the coordinator assigns the tasks of a Kafka Streams
//! topology.
//!
//! The first member supplies the topology (`topology.rs`). Once the cluster's topics fit it
//! (`layout.rs`), its tasks are assigned (`assign.rs`). The epochs, the reconciliation and the
//! timers are in `membership/`.

mod assign;
mod describe;
mod heartbeat;
mod layout;
mod reconcile;
mod record;
mod request;
#[cfg(test)]
pub(super) mod script;
mod task;
mod topology;

use std::collections::BTreeSet;

use super::cluster::ClusterView;
use super::context::StepContext;
use super::event::{GroupType, OffsetToCommit};
use super::ids::{Generation, InstanceId, MemberId};
use super::membership::{AnyMembership as _, Entry, GroupProtocol, Member, Membership, RecordKey};
use super::record::Record;
use super::state::Group;
use crate::protocol::api::k88_streams_group_heartbeat::{ResponseStatus, TaskOffset};
use crate::types::{GroupId, Tick, WallMs};

pub use record::StreamsRecord;
pub(super) use record::decode;
pub use request::{StreamsHeartbeat, StreamsHeartbeatReply};
pub use topology::InvalidTopology;

use assign::{MemberSpec, SubtopologySpec};
use layout::Layout;
use record::{AssignmentInputs, StreamsGroupRecord, StreamsMemberRecord};
use task::{Role, Task};
use topology::Topology;

/// The members of a streams group and their assignments.
pub(super) type StreamsGroup = Membership<Streams>;

/// A member of a streams group, which is one thread of a process.
type StreamsMember = Member<Streams>;

/// The state that is specific to a streams group.
#[derive(Debug, Default)]
pub(super) struct Streams {
    /// `None` until a member has joined.
    topology: Option<Topology>,
    layout: Layout,
    /// The inputs of the current group epoch.
    inputs: AssignmentInputs,
    epoch_started_at: Tick,
    /// The first member that asked to stop the application. An empty group forgets it.
    shutdown_by: Option<MemberId>,
    /// The version of the map from endpoints to partitions. Members send the one that they have.
    endpoints_epoch: i32,
    /// Whether the map has changed since `endpoints_epoch` was last sent.
    endpoints_changed: bool,
}

/// The changelog offsets that a member last reported.
#[derive(Debug, Default)]
pub(super) struct TaskOffsets {
    positions: Vec<TaskOffset>,
    ends: Vec<TaskOffset>,
}

/// A condition that a heartbeat response reports, with Kafka's code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamsStatus {
    /// The member runs an older topology than the group.
    StaleTopology = 0,
    /// Source topics do not exist.
    MissingSourceTopics = 1,
    /// The partition counts of the topics do not fit the topology.
    IncorrectlyPartitionedTopics = 2,
    /// Repartition topics or changelog topics do not exist yet.
    MissingInternalTopics = 3,
    /// A member has asked all members to stop.
    ShutdownApplication = 4,
    /// The next assignment has not been computed yet.
    AssignmentDelayed = 5,
    /// The member lacks client tags that the group's config names.
    MissingClientTags = 6,
}

impl StreamsStatus {
    fn with(self, detail: String) -> ResponseStatus {
        ResponseStatus { status_code: self as i8, status_detail: detail }
    }
}

impl GroupProtocol for Streams {
    type Unit = Task;
    type Metadata = StreamsMemberRecord;
    type Transient = TaskOffsets;

    const TYPE: GroupType = GroupType::Streams;
    const ASSIGNS_WHEN_EMPTY: bool = true;

    fn instance(metadata: &StreamsMemberRecord) -> Option<&InstanceId> {
        metadata.instance.as_ref()
    }

    fn rebalance_timeout_ms(metadata: &StreamsMemberRecord) -> i32 {
        metadata.rebalance_timeout_ms
    }

    fn session_timeout_ms(group: &str, _: &StreamsMemberRecord, cluster: &ClusterView) -> u64 {
        cluster.streams_config_of(group).session_timeout_ms
    }

    fn assignment_interval_ms(group: &str, cluster: &ClusterView) -> u64 {
        cluster.streams_config_of(group).assignment_interval_ms
    }

    fn is_ready(&self) -> bool {
        self.ready_topology().is_some()
    }

    fn subscribes_to(&self, topic: &str) -> bool {
        self.topology.as_ref().is_some_and(|topology| topology.reader_of(topic).is_some())
    }

    fn unit_of(&self, offset: &OffsetToCommit) -> Option<Task> {
        let subtopology = self.topology.as_ref()?.reader_of(offset.partition.topic.as_str())?;
        let partition = offset.partition.partition.get();
        Some(Task { subtopology: subtopology.clone(), partition, role: Role::Active })
    }

    fn on_member_added(&mut self, metadata: &StreamsMemberRecord, _: &ClusterView) {
        self.endpoints_changed |= metadata.endpoint.is_some();
    }

    fn on_member_removed(&mut self, metadata: &StreamsMemberRecord) {
        self.endpoints_changed |= metadata.endpoint.is_some();
    }

    fn on_new_epoch(streams: &mut StreamsGroup, group: &str, cx: &StepContext<'_>) {
        streams.protocol.inputs = streams.protocol.current_inputs(group, cx.cluster);
        streams.protocol.epoch_started_at = cx.now.tick;
        if streams.members.is_empty() {
            // The next run of the application starts afresh.
            streams.protocol.shutdown_by = None;
            streams.assigned_at = None;
            streams.delayed_until = None;
        }
    }

    fn targets(streams: &StreamsGroup, group: &str, cx: &StepContext<'_>) -> Vec<BTreeSet<Task>> {
        let Some(topology) = streams.protocol.ready_topology() else {
            return vec![BTreeSet::new(); streams.members.len()];
        };
        let task_counts = &streams.protocol.layout.task_counts;
        let subtopologies: Vec<SubtopologySpec> = topology
            .subtopologies()
            .iter()
            .map(|subtopology| SubtopologySpec {
                id: subtopology.subtopology_id.as_str().into(),
                tasks_count: task_counts.get(&subtopology.subtopology_id).copied().unwrap_or(0),
                is_stateful: !subtopology.state_changelog_topics.is_empty(),
            })
            .collect();
        let members: Vec<MemberSpec<'_>> = streams
            .members
            .values()
            .map(|member| MemberSpec {
                process: &member.metadata.process,
                previous: &member.target,
                offsets: &member.transient.positions,
            })
            .collect();
        let standby_replicas = cx.cluster.streams_config_of(group).standby_replicas;
        assign::assign(&subtopologies, &members, standby_replicas)
    }

    fn record(group: &GroupId, entry: Entry<Task, StreamsMemberRecord>) -> Record {
        Record::Streams(group.clone(), StreamsRecord::Entry(entry))
    }

    fn epoch_record(&self, group: &GroupId, epoch: Generation) -> Record {
        let value = StreamsGroupRecord { epoch, inputs: self.inputs };
        Record::Streams(group.clone(), StreamsRecord::Group(Some(value)))
    }

    fn group_records(&self, group: &GroupId, epoch: Generation) -> Vec<Record> {
        vec![self.topology_record(group), self.epoch_record(group, epoch)]
    }

    fn group_tombstones(group: &GroupId) -> Vec<Record> {
        let tombstones = [StreamsRecord::Topology(None), StreamsRecord::Group(None)];
        tombstones.map(|record| Record::Streams(group.clone(), record)).into()
    }
}

impl Streams {
    /// Returns the topology if the cluster's topics fit it.
    fn ready_topology(&self) -> Option<&Topology> {
        self.topology.as_ref().filter(|_| self.layout.problem.is_none())
    }

    fn topology_record(&self, group: &GroupId) -> Record {
        let stored = self.topology.as_ref().map(|topology| topology.stored.clone());
        Record::Streams(group.clone(), StreamsRecord::Topology(stored))
    }

    fn compute_layout(&mut self, cluster: &ClusterView) {
        if let Some(topology) = &self.topology {
            self.layout = Layout::new(topology, cluster);
        }
    }

    fn current_inputs(&self, group: &str, cluster: &ClusterView) -> AssignmentInputs {
        AssignmentInputs {
            topics_hash: self.layout.topics_hash,
            ready_topology_epoch: self.ready_topology().map(|topology| topology.stored.epoch),
            standby_replicas: cluster.streams_config_of(group).standby_replicas,
        }
    }

    /// Whether the topics or the config have changed since the group epoch began.
    fn has_new_inputs(&self, group: &str, cluster: &ClusterView) -> bool {
        self.current_inputs(group, cluster) != self.inputs
    }
}

/// Returns a streams group without members. Its epochs start at 1, because a member must not be
/// told the epoch 0 while it waits for the first assignment.
fn new_group() -> Box<StreamsGroup> {
    let mut streams = Box::<StreamsGroup>::default();
    streams.epoch = streams.epoch.next();
    streams.assigned_epoch = streams.epoch;
    streams
}

impl Group {
    /// Converts an empty classic group to a streams group. Its offsets are kept.
    fn convert_to_streams(&mut self, cx: &mut StepContext<'_>) {
        // A group that only stores offsets has no classic record to replace.
        if self.protocol_type.is_some() {
            self.unwritten.insert(RecordKey::CLASSIC);
        }
        self.cancel_timers(cx);
        self.reset_protocol_state();
        self.streams = Some(new_group());
    }

    /// Replays one streams group record.
    pub(super) fn replay_streams(&mut self, record: StreamsRecord, written: WallMs) {
        if self.streams.is_none() {
            self.reset_protocol_state();
        }
        let streams = self.streams.get_or_insert_with(new_group);
        self.is_written = true;
        match record {
            StreamsRecord::Group(None) => unreachable!("the caller deletes the group"),
            StreamsRecord::Group(Some(value)) => {
                streams.epoch = value.epoch;
                streams.protocol.inputs = value.inputs;
                // An empty group's last epoch started when its last member left.
                self.state_since = Some(written);
            }
            StreamsRecord::Topology(value) => streams.protocol.topology = value.map(Topology::new),
            StreamsRecord::Entry(entry) => streams.replay(entry),
        }
    }

    /// Derives the state that the log does not store.
    pub(super) fn finish_streams_replay(&mut self, cx: &StepContext<'_>) {
        let Some(streams) = &mut self.streams else { return };
        streams.protocol.compute_layout(cx.cluster);
        // If it started at 0 again, it could match the epoch of a member's outdated map.
        let from_clock = cx.now.wall.0.rem_euclid(1 << 30);
        streams.protocol.endpoints_epoch = i32::try_from(from_clock).expect("below 2^30");
    }

    /// Starts a new epoch if the topology's topics or the group's config have changed.
    pub(super) fn follow_streams_inputs(&mut self, cx: &mut StepContext<'_>) {
        let Some(streams) = &mut self.streams else { return };
        let protocol = &mut streams.protocol;
        let Some(topology) = &protocol.topology else { return };
        if cx.cluster.hash_topics(topology.topics()) != protocol.layout.topics_hash {
            protocol.compute_layout(cx.cluster);
            let mut members = streams.members.values();
            protocol.endpoints_changed |= members.any(|it| it.metadata.endpoint.is_some());
        }
        if streams.members.is_empty() || !protocol.has_new_inputs(&self.id, cx.cluster) {
            return;
        }
        let mut records = Vec::new();
        streams.bump_epoch(&self.id, cx, &mut records);
        streams.assign_if_due(&self.id, cx, &mut records);
        self.write(cx, records, None);
    }
}
