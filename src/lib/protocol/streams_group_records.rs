//! The records that streams groups (KIP-1071) store in `__consumer_offsets`, in the format of Kafka
//! 4.4.
//!
//! Keys and values are framed and versioned as in `consumer_group_records.rs`. The value of type 20
//! is the same as that of type 6, and the value of type 23 is the topology of a heartbeat request.

#![allow(missing_docs)]

use bytes::Bytes;

use super::api::k88_streams_group_heartbeat::{Endpoint, KeyValue, TaskIds};
use super::codec::{DecodeError, Reader, Version, Wire, message};
use super::consumer_group_records::{GroupKey, MemberKey};
use super::group_records::encoded;

message! {
    /// Type 17: the group epoch, and the inputs of its assignment.
    StreamsGroupMetadataValue {
        epoch: i32 => 0..,
        metadata_hash: i64 => 0..,
        validated_topology_epoch: i32 => 0..; tag 0; default -1,
        last_assignment_configs: Vec<KeyValue> => 0..; tag 1,
    }
    /// Type 19: a member's identity.
    StreamsGroupMemberMetadataValue {
        instance_id: Option<String> => 0..; null 0..,
        rack_id: Option<String> => 0..; null 0..,
        client_id: String => 0..,
        client_host: String => 0..,
        rebalance_timeout_ms: i32 => 0..; default -1,
        topology_epoch: i32 => 0..,
        process_id: String => 0..,
        user_endpoint: Option<Endpoint> => 0..; null 0..,
        client_tags: Vec<KeyValue> => 0..,
    }
    /// Type 21: a member's target assignment.
    StreamsGroupTargetAssignmentMemberValue {
        active_tasks: Vec<TaskIds> => 0..,
        standby_tasks: Vec<TaskIds> => 0..,
        warmup_tasks: Vec<TaskIds> => 0..,
    }
    /// Type 22: a member's current assignment.
    StreamsGroupCurrentMemberAssignmentValue {
        member_epoch: i32 => 0..,
        previous_member_epoch: i32 => 0..,
        state: i8 => 0..,
        active_tasks: Vec<CurrentTasks> => 0..,
        standby_tasks: Vec<CurrentTasks> => 0..,
        warmup_tasks: Vec<CurrentTasks> => 0..,
        active_tasks_pending_revocation: Vec<CurrentTasks> => 0..,
        standby_tasks_pending_revocation: Vec<CurrentTasks> => 0..,
        warmup_tasks_pending_revocation: Vec<CurrentTasks> => 0..,
    }
    /// Tasks of one subtopology, each with the epoch in which it was assigned.
    CurrentTasks {
        subtopology_id: String => 0..,
        partitions: Vec<i32> => 0..,
        assignment_epochs: Vec<i32> => 0..; tag 0,
    }
}

/// The key of a streams group record.
#[derive(Clone, Debug, PartialEq)]
pub enum StreamsGroupRecordKey {
    /// Type 17: the group epoch.
    Group(GroupKey),
    /// Type 19: a member's metadata.
    Member(MemberKey),
    /// Type 20: the epoch of the target assignment.
    Targets(GroupKey),
    /// Type 21: a member's target assignment.
    Target(MemberKey),
    /// Type 22: a member's current assignment.
    Current(MemberKey),
    /// Type 23: the topology.
    Topology(GroupKey),
}

const NON_FLEXIBLE: Version = Version { number: 0, flexible: false };

impl StreamsGroupRecordKey {
    /// Decodes a key. Returns `None` for another record type.
    pub fn decode(bytes: &Bytes) -> Result<Option<StreamsGroupRecordKey>, DecodeError> {
        let mut input = Reader::new(bytes.clone());
        Ok(Some(match i16::get(NON_FLEXIBLE, &mut input)? {
            17 => StreamsGroupRecordKey::Group(GroupKey::get(NON_FLEXIBLE, &mut input)?),
            19 => StreamsGroupRecordKey::Member(MemberKey::get(NON_FLEXIBLE, &mut input)?),
            20 => StreamsGroupRecordKey::Targets(GroupKey::get(NON_FLEXIBLE, &mut input)?),
            21 => StreamsGroupRecordKey::Target(MemberKey::get(NON_FLEXIBLE, &mut input)?),
            22 => StreamsGroupRecordKey::Current(MemberKey::get(NON_FLEXIBLE, &mut input)?),
            23 => StreamsGroupRecordKey::Topology(GroupKey::get(NON_FLEXIBLE, &mut input)?),
            _ => return Ok(None),
        }))
    }

    /// Writes the key.
    pub fn encode(&self) -> Bytes {
        match self {
            StreamsGroupRecordKey::Group(key) => encoded(17, false, key),
            StreamsGroupRecordKey::Member(key) => encoded(19, false, key),
            StreamsGroupRecordKey::Targets(key) => encoded(20, false, key),
            StreamsGroupRecordKey::Target(key) => encoded(21, false, key),
            StreamsGroupRecordKey::Current(key) => encoded(22, false, key),
            StreamsGroupRecordKey::Topology(key) => encoded(23, false, key),
        }
    }
}
