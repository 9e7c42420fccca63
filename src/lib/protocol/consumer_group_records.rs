//! The records that consumer groups (KIP-848) store in `__consumer_offsets`, in the format of Kafka
//! 4.3.
//!
//! The first two bytes of a key are the record type.

#![allow(missing_docs)]

use bytes::Bytes;

use super::codec::{DecodeError, Reader, Version, Wire, message};
use super::group_records::encoded;
use crate::types::Uuid;

message! {
    /// The key of a record about a group.
    GroupKey {
        group: String => 0..,
    }
    /// The key of a record about a member.
    MemberKey {
        group: String => 0..,
        member: String => 0..,
    }
    /// Type 3: the group epoch.
    ConsumerGroupMetadataValue {
        epoch: i32 => 0..,
        metadata_hash: i64 => 0..; tag 0,
    }
    /// Type 5: a member's identity and subscription.
    ConsumerGroupMemberMetadataValue {
        instance_id: Option<String> => 0..; null 0..,
        rack_id: Option<String> => 0..; null 0..,
        client_id: String => 0..,
        client_host: String => 0..,
        subscribed_topic_names: Vec<String> => 0..,
        subscribed_topic_regex: Option<String> => 0..; null 0..,
        rebalance_timeout_ms: i32 => 0..; default -1,
        server_assignor: Option<String> => 0..; null 0..,
        classic_member_metadata: Option<ClassicMemberMetadata> => 0..; tag 0; null 0..,
    }
    /// The additional metadata of a member that uses the classic protocol.
    ClassicMemberMetadata {
        session_timeout_ms: i32 => 0..,
        supported_protocols: Vec<ClassicProtocol> => 0..,
    }
    /// One assignor that a classic member supports, with its subscription.
    ClassicProtocol {
        name: String => 0..,
        metadata: Bytes => 0..,
    }
    /// Type 6: the epoch of the target assignment.
    ConsumerGroupTargetAssignmentMetadataValue {
        assignment_epoch: i32 => 0..,
        assignment_timestamp: i64 => 0..; tag 0,
    }
    /// Type 7: a member's target assignment.
    ConsumerGroupTargetAssignmentMemberValue {
        topic_partitions: Vec<TargetPartitions> => 0..,
    }
    /// Partitions of one topic.
    TargetPartitions {
        topic_id: Uuid => 0..,
        partitions: Vec<i32> => 0..,
    }
    /// Type 8: a member's current assignment.
    ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch: i32 => 0..,
        previous_member_epoch: i32 => 0..,
        state: i8 => 0..,
        assigned_partitions: Vec<CurrentPartitions> => 0..,
        partitions_pending_revocation: Vec<CurrentPartitions> => 0..,
    }
    /// Partitions of one topic, each with the epoch in which it was assigned (KIP-1251).
    CurrentPartitions {
        topic_id: Uuid => 0..,
        partitions: Vec<i32> => 0..,
        assignment_epochs: Vec<i32> => 0..; tag 0,
    }
}

/// The key of a consumer group record.
#[derive(Clone, Debug, PartialEq)]
pub enum ConsumerGroupRecordKey {
    /// Type 3: the group epoch.
    Group(GroupKey),
    /// Type 5: a member's metadata.
    Member(MemberKey),
    /// Type 6: the epoch of the target assignment.
    Targets(GroupKey),
    /// Type 7: a member's target assignment.
    Target(MemberKey),
    /// Type 8: a member's current assignment.
    Current(MemberKey),
}

const NON_FLEXIBLE: Version = Version { number: 0, flexible: false };
const VALUE: Version = Version { number: 0, flexible: true };

impl ConsumerGroupRecordKey {
    /// Decodes a key. Returns `None` for another record type.
    pub fn decode(bytes: &Bytes) -> Result<Option<ConsumerGroupRecordKey>, DecodeError> {
        let mut input = Reader::new(bytes.clone());
        Ok(Some(match i16::get(NON_FLEXIBLE, &mut input)? {
            3 => ConsumerGroupRecordKey::Group(GroupKey::get(NON_FLEXIBLE, &mut input)?),
            5 => ConsumerGroupRecordKey::Member(MemberKey::get(NON_FLEXIBLE, &mut input)?),
            6 => ConsumerGroupRecordKey::Targets(GroupKey::get(NON_FLEXIBLE, &mut input)?),
            7 => ConsumerGroupRecordKey::Target(MemberKey::get(NON_FLEXIBLE, &mut input)?),
            8 => ConsumerGroupRecordKey::Current(MemberKey::get(NON_FLEXIBLE, &mut input)?),
            _ => return Ok(None),
        }))
    }

    /// Writes the key.
    pub fn encode(&self) -> Bytes {
        match self {
            ConsumerGroupRecordKey::Group(key) => encoded(3, false, key),
            ConsumerGroupRecordKey::Member(key) => encoded(5, false, key),
            ConsumerGroupRecordKey::Targets(key) => encoded(6, false, key),
            ConsumerGroupRecordKey::Target(key) => encoded(7, false, key),
            ConsumerGroupRecordKey::Current(key) => encoded(8, false, key),
        }
    }
}

/// Decodes the value of a consumer group record. Only version 0 exists.
pub fn decode_value<T: Wire>(bytes: &Bytes) -> Result<T, DecodeError> {
    let mut input = Reader::new(bytes.clone());
    match i16::get(NON_FLEXIBLE, &mut input)? {
        0 => T::get(VALUE, &mut input),
        version => Err(DecodeError::UnsupportedVersion { api: "__consumer_offsets", version }),
    }
}

/// Encodes the value of a consumer group record.
pub fn encode_value(value: &impl Wire) -> Bytes {
    encoded(0, true, value)
}
