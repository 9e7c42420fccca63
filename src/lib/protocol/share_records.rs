//! The share group records of `__consumer_offsets`. Types 10, 11 and 14 have Kafka's layout;
//! share-partition state is klog's own.

use bytes::Bytes;

use super::api::k76_share_group_heartbeat::ResponseTopicPartition;
use super::api::k30004_share_state::PartitionState;
use super::codec::{DecodeError, Reader, Version, Wire, message};
use super::group_records::encoded;
use crate::types::Uuid;

const MEMBER: i16 = 10;
const GROUP: i16 = 11;
const ASSIGNMENT: i16 = 14;
const STATE: i16 = 30_000;

message! {
    MemberKey {
        group_id: String => 0..,
        member_id: String => 0..,
    }
    StateKey {
        group_id: String => 0..,
        topic_id: Uuid => 0..,
        partition: i32 => 0..,
    }
    GroupValue {
        epoch: i32 => 0..,
        metadata_hash: i64 => 0..,
    }
    MemberValue {
        rack_id: Option<String> => 0..; null 0..,
        client_id: String => 0..,
        client_host: String => 0..,
        subscribed_topic_names: Vec<String> => 0..,
    }
    AssignmentValue {
        member_epoch: i32 => 0..,
        previous_member_epoch: i32 => 0..,
        state: i8 => 0..,
        assigned_partitions: Vec<ResponseTopicPartition> => 0..,
    }
    StateValue {
        leader_epoch: i32 => 0..,
        state: PartitionState => 0..,
    }
}

/// A key and its value. `None` is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub enum ShareRecord {
    Group(String, Option<GroupValue>),
    Member(MemberKey, Option<MemberValue>),
    Assignment(MemberKey, Option<AssignmentValue>),
    State(StateKey, Option<StateValue>),
}

impl ShareRecord {
    pub fn encode(&self) -> (Bytes, Option<Bytes>) {
        fn pair(kind: i16, key: &impl Wire, value: &Option<impl Wire>) -> (Bytes, Option<Bytes>) {
            (encoded(kind, false, key), value.as_ref().map(|value| encoded(0, true, value)))
        }
        match self {
            ShareRecord::Group(key, value) => pair(GROUP, key, value),
            ShareRecord::Member(key, value) => pair(MEMBER, key, value),
            ShareRecord::Assignment(key, value) => pair(ASSIGNMENT, key, value),
            ShareRecord::State(key, value) => pair(STATE, key, value),
        }
    }

    /// Returns `None` for a record of another type.
    pub fn decode(key: &Bytes, value: Option<&Bytes>) -> Result<Option<ShareRecord>, DecodeError> {
        let v = Version { number: 0, flexible: false };
        let key = &mut Reader::new(key.clone());
        Ok(Some(match i16::get(v, key)? {
            GROUP => ShareRecord::Group(Wire::get(v, key)?, decode_value(value)?),
            MEMBER => ShareRecord::Member(Wire::get(v, key)?, decode_value(value)?),
            ASSIGNMENT => ShareRecord::Assignment(Wire::get(v, key)?, decode_value(value)?),
            STATE => ShareRecord::State(Wire::get(v, key)?, decode_value(value)?),
            _ => return Ok(None),
        }))
    }
}

fn decode_value<T: Wire>(bytes: Option<&Bytes>) -> Result<Option<T>, DecodeError> {
    let Some(bytes) = bytes else { return Ok(None) };
    let v = Version { number: 0, flexible: true };
    let input = &mut Reader::new(bytes.clone());
    match i16::get(v, input)? {
        0 => T::get(v, input).map(Some),
        version => Err(DecodeError::UnsupportedVersion { api: "__consumer_offsets", version }),
    }
}
