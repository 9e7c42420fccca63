//! Key 28, TxnOffsetCommit: versions 0-6, flexible from 3.

use crate::protocol::codec::message;
use crate::types::Uuid;

message! {
    /// The TxnOffsetCommit request, versions 0-6.
    TxnOffsetCommitRequest {
        transactional_id: String => 0..,
        group_id: String => 0..,
        producer_id: i64 => 0..,
        producer_epoch: i16 => 0..,
        generation_id: i32 => 3..; default -1,
        member_id: String => 3..,
        group_instance_id: Option<String> => 3..; null 3..,
        topics: Vec<RequestTopic> => 0..,
    }
    /// Part of the TxnOffsetCommit request.
    RequestTopic {
        name: String => 0..=5,
        topic_id: Uuid => 6..,
        partitions: Vec<RequestPartition> => 0..,
    }
    /// Part of the TxnOffsetCommit request.
    RequestPartition {
        partition_index: i32 => 0..,
        committed_offset: i64 => 0..,
        committed_leader_epoch: i32 => 2..; default -1,
        committed_metadata: Option<String> => 0..; null 0..,
    }
    /// The TxnOffsetCommit response, versions 0-6.
    TxnOffsetCommitResponse {
        throttle_time_ms: i32 => 0..,
        topics: Vec<ResponseTopic> => 0..,
    }
    /// Part of the TxnOffsetCommit response.
    ResponseTopic {
        name: String => 0..=5,
        topic_id: Uuid => 6..,
        partitions: Vec<ResponsePartition> => 0..,
    }
    /// Part of the TxnOffsetCommit response.
    ResponsePartition {
        partition_index: i32 => 0..,
        error_code: i16 => 0..,
    }
}

pub(super) fn beyond(request: &TxnOffsetCommitRequest, version: i16) -> Option<&'static str> {
    (version < 3 && request.generation_id >= 0)
        .then_some("fencing a group's former members in transactions (KIP-447)")
}
