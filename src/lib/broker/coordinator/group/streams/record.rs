//! The records of a streams group, and their conversion to Kafka's formats in
//! `protocol/streams_group_records.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::super::ids::{Generation, InstanceId, MemberId};
use super::super::membership::{Current, Entry, TargetsRecord};
use super::task::{Role, Task, from_list, tasks_of, to_list};
use crate::protocol::api::k88_streams_group_heartbeat::{Endpoint, KeyValue, RequestTopology};
use crate::protocol::codec::{DecodeError, Wire};
use crate::protocol::consumer_group_records::{GroupKey, MemberKey, decode_value, encode_value};
use crate::protocol::streams_group_records::{
    CurrentTasks, StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue,
    StreamsGroupMetadataValue, StreamsGroupRecordKey, StreamsGroupTargetAssignmentMemberValue,
};
use crate::types::GroupId;

const STANDBY_REPLICAS_KEY: &str = "num.standby.replicas";

/// One record of a streams group. A value of `None` is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub enum StreamsRecord {
    /// The group epoch. It gets a tombstone when the group is deleted or becomes a classic group.
    Group(Option<StreamsGroupRecord>),
    /// The topology.
    Topology(Option<Arc<RequestTopology>>),
    /// A member, an assignment or the assignment epoch.
    Entry(Entry<Task, StreamsMemberRecord>),
}

/// The metadata of a streams group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamsGroupRecord {
    /// The group's epoch.
    pub epoch: Generation,
    /// The inputs of this epoch's assignment.
    pub inputs: AssignmentInputs,
}

/// The inputs of an assignment, apart from the members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AssignmentInputs {
    /// A hash of the ids and partition counts of the topology's topics.
    pub topics_hash: i64,
    /// The epoch of the topology, if the topics fit it.
    pub ready_topology_epoch: Option<i32>,
    /// The number of standby copies of each stateful task.
    pub standby_replicas: usize,
}

/// A member's metadata.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StreamsMemberRecord {
    /// The instance id of a static member.
    pub instance: Option<InstanceId>,
    /// The member's rack.
    pub rack: Option<String>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address.
    pub client_host: Arc<str>,
    /// How long the member may take to revoke tasks, in milliseconds.
    pub rebalance_timeout_ms: i32,
    /// The epoch of the topology that the member runs.
    pub topology_epoch: i32,
    /// The instance of the application. Each of its threads is a member.
    pub process: String,
    /// The address at which the process serves interactive queries.
    pub endpoint: Option<Endpoint>,
    /// The client tags.
    pub tags: Vec<KeyValue>,
}

impl StreamsRecord {
    /// Whether the record is about one member.
    pub fn is_of_member(&self) -> bool {
        matches!(self, StreamsRecord::Entry(entry) if !matches!(entry, Entry::Targets(_)))
    }

    /// Returns the group epoch, if the record stores it.
    pub fn group_epoch(&self) -> Option<Generation> {
        match self {
            StreamsRecord::Group(value) => value.map(|value| value.epoch),
            StreamsRecord::Topology(_) | StreamsRecord::Entry(_) => None,
        }
    }

    pub(in super::super) fn is_tombstone(&self) -> bool {
        match self {
            StreamsRecord::Group(value) => value.is_none(),
            StreamsRecord::Topology(value) => value.is_none(),
            StreamsRecord::Entry(Entry::Targets(value)) => value.is_none(),
            StreamsRecord::Entry(Entry::Member(_, value)) => value.is_none(),
            StreamsRecord::Entry(Entry::Target(_, value)) => value.is_none(),
            StreamsRecord::Entry(Entry::Current(_, value)) => value.is_none(),
        }
    }

    /// Encodes the key and the value.
    pub(in super::super) fn encode(&self, group: &GroupId) -> (Bytes, Option<Bytes>) {
        let of_group = || GroupKey { group: group.to_string() };
        let of_member =
            |id: &MemberId| MemberKey { group: group.to_string(), member: id.to_string() };
        let (key, value) = match self {
            StreamsRecord::Group(stored) => (
                StreamsGroupRecordKey::Group(of_group()),
                stored.map(|stored| encode_value(&group_value(stored))),
            ),
            StreamsRecord::Topology(stored) => {
                (StreamsGroupRecordKey::Topology(of_group()), stored.as_deref().map(encode_value))
            }
            StreamsRecord::Entry(Entry::Targets(stored)) => (
                StreamsGroupRecordKey::Targets(of_group()),
                stored.map(|stored| encode_value(&stored.to_value())),
            ),
            StreamsRecord::Entry(Entry::Member(id, stored)) => (
                StreamsGroupRecordKey::Member(of_member(id)),
                stored.as_deref().map(|stored| encode_value(&member_value(stored))),
            ),
            StreamsRecord::Entry(Entry::Target(id, stored)) => (
                StreamsGroupRecordKey::Target(of_member(id)),
                stored.as_ref().map(|stored| encode_value(&target_value(stored))),
            ),
            StreamsRecord::Entry(Entry::Current(id, stored)) => (
                StreamsGroupRecordKey::Current(of_member(id)),
                stored.as_ref().map(|stored| encode_value(&current_value(stored))),
            ),
        };
        (key.encode(), value)
    }
}

/// Decodes a streams group record. Returns `None` for other records.
pub(in super::super) fn decode(
    key: &Bytes,
    value: Option<&Bytes>,
) -> Result<Option<(GroupId, StreamsRecord)>, DecodeError> {
    fn read<V: Wire, T>(
        value: Option<&Bytes>,
        convert: impl FnOnce(V) -> T,
    ) -> Result<Option<T>, DecodeError> {
        Ok(value.map(decode_value::<V>).transpose()?.map(convert))
    }

    let Some(key) = StreamsGroupRecordKey::decode(key)? else { return Ok(None) };
    let (group, record) = match key {
        StreamsGroupRecordKey::Group(key) => {
            (key.group, StreamsRecord::Group(read(value, group_record)?))
        }
        StreamsGroupRecordKey::Topology(key) => {
            (key.group, StreamsRecord::Topology(read(value, Arc::<RequestTopology>::new)?))
        }
        StreamsGroupRecordKey::Targets(key) => {
            let entry = Entry::Targets(read(value, TargetsRecord::from_value)?);
            (key.group, StreamsRecord::Entry(entry))
        }
        StreamsGroupRecordKey::Member(key) => {
            let stored = read(value, member_record)?.map(Box::new);
            (key.group, StreamsRecord::Entry(Entry::Member(MemberId::new(&key.member), stored)))
        }
        StreamsGroupRecordKey::Target(key) => {
            let stored = read(value, target_record)?;
            (key.group, StreamsRecord::Entry(Entry::Target(MemberId::new(&key.member), stored)))
        }
        StreamsGroupRecordKey::Current(key) => {
            let stored = read(value, current_record)?;
            (key.group, StreamsRecord::Entry(Entry::Current(MemberId::new(&key.member), stored)))
        }
    };
    Ok(Some((group.into(), record)))
}

fn group_value(stored: StreamsGroupRecord) -> StreamsGroupMetadataValue {
    let standby_replicas = KeyValue {
        key: STANDBY_REPLICAS_KEY.to_owned(),
        value: stored.inputs.standby_replicas.to_string(),
    };
    StreamsGroupMetadataValue {
        epoch: stored.epoch.get(),
        metadata_hash: stored.inputs.topics_hash,
        validated_topology_epoch: stored.inputs.ready_topology_epoch.unwrap_or(-1),
        last_assignment_configs: vec![standby_replicas],
    }
}

fn group_record(value: StreamsGroupMetadataValue) -> StreamsGroupRecord {
    let config = value.last_assignment_configs.iter().find(|it| it.key == STANDBY_REPLICAS_KEY);
    let topology_epoch = value.validated_topology_epoch;
    let inputs = AssignmentInputs {
        topics_hash: value.metadata_hash,
        ready_topology_epoch: (topology_epoch >= 0).then_some(topology_epoch),
        standby_replicas: config.and_then(|it| it.value.parse().ok()).unwrap_or(0),
    };
    StreamsGroupRecord { epoch: Generation::new(value.epoch).unwrap_or_default(), inputs }
}

fn member_value(stored: &StreamsMemberRecord) -> StreamsGroupMemberMetadataValue {
    StreamsGroupMemberMetadataValue {
        instance_id: stored.instance.as_ref().map(InstanceId::to_string),
        rack_id: stored.rack.clone(),
        client_id: stored.client_id.to_string(),
        client_host: stored.client_host.to_string(),
        rebalance_timeout_ms: stored.rebalance_timeout_ms,
        topology_epoch: stored.topology_epoch,
        process_id: stored.process.clone(),
        user_endpoint: stored.endpoint.clone(),
        client_tags: stored.tags.clone(),
    }
}

fn member_record(value: StreamsGroupMemberMetadataValue) -> StreamsMemberRecord {
    StreamsMemberRecord {
        instance: value.instance_id.as_deref().map(InstanceId::new),
        rack: value.rack_id,
        client_id: value.client_id.into(),
        client_host: value.client_host.into(),
        rebalance_timeout_ms: value.rebalance_timeout_ms,
        topology_epoch: value.topology_epoch,
        process: value.process_id,
        endpoint: value.user_endpoint,
        tags: value.client_tags,
    }
}

fn target_value(stored: &BTreeSet<Task>) -> StreamsGroupTargetAssignmentMemberValue {
    StreamsGroupTargetAssignmentMemberValue {
        active_tasks: to_list(Role::Active, stored),
        standby_tasks: to_list(Role::Standby, stored),
        warmup_tasks: Vec::new(),
    }
}

fn target_record(value: StreamsGroupTargetAssignmentMemberValue) -> BTreeSet<Task> {
    let active = from_list(Role::Active, &value.active_tasks);
    active.chain(from_list(Role::Standby, &value.standby_tasks)).collect()
}

fn current_value(stored: &Current<Task>) -> StreamsGroupCurrentMemberAssignmentValue {
    let list = |role: Role, tasks: &BTreeMap<Task, Generation>| -> Vec<CurrentTasks> {
        let in_role = tasks.iter().filter(|(task, _)| task.role == role);
        let mut epochs = in_role.map(|(_, epoch)| epoch.get());
        let with_epochs = to_list(role, tasks.keys()).into_iter().map(|ids| CurrentTasks {
            assignment_epochs: epochs.by_ref().take(ids.partitions.len()).collect(),
            subtopology_id: ids.subtopology_id,
            partitions: ids.partitions,
        });
        with_epochs.collect()
    };
    let (member_epoch, previous_member_epoch) = stored.stored_epochs();
    StreamsGroupCurrentMemberAssignmentValue {
        member_epoch,
        previous_member_epoch,
        state: stored.state.number(),
        active_tasks: list(Role::Active, &stored.assigned),
        standby_tasks: list(Role::Standby, &stored.assigned),
        active_tasks_pending_revocation: list(Role::Active, &stored.revoking),
        standby_tasks_pending_revocation: list(Role::Standby, &stored.revoking),
        ..StreamsGroupCurrentMemberAssignmentValue::default()
    }
}

fn current_record(value: StreamsGroupCurrentMemberAssignmentValue) -> Current<Task> {
    let current =
        Current::<Task>::from_stored(value.member_epoch, value.previous_member_epoch, value.state);
    let member_epoch = current.epoch;
    let tasks = |active: &[CurrentTasks], standby: &[CurrentTasks]| {
        let mut held = BTreeMap::new();
        for (role, list) in [(Role::Active, active), (Role::Standby, standby)] {
            for ids in list {
                // The epochs are optional.
                let stored = ids.assignment_epochs.iter().copied().filter_map(Generation::new);
                let epochs = stored.chain(std::iter::repeat(member_epoch));
                held.extend(tasks_of(role, &ids.subtopology_id, &ids.partitions).zip(epochs));
            }
        }
        held
    };
    Current {
        assigned: tasks(&value.active_tasks, &value.standby_tasks),
        revoking: tasks(
            &value.active_tasks_pending_revocation,
            &value.standby_tasks_pending_revocation,
        ),
        ..current
    }
}
