//! Key 78, ShareFetch (KIP-932): versions 1-2, flexible.

use crate::protocol::codec::{Records, message};
use crate::types::Uuid;

message! {
    /// The ShareFetch request.
    ShareFetchRequest {
        group_id: Option<String> => 0..; null 0..,
        member_id: Option<String> => 0..; null 0..,
        share_session_epoch: i32 => 0..,
        max_wait_ms: i32 => 0..,
        min_bytes: i32 => 0..,
        max_bytes: i32 => 0..; default i32::MAX,
        max_records: i32 => 0..,
        batch_size: i32 => 0..,
        share_acquire_mode: i8 => 2..,
        is_renew_ack: bool => 2..,
        topics: Vec<RequestTopic> => 0..,
        forgotten_topics_data: Vec<RequestForgottenTopic> => 0..,
    }
    /// A topic to fetch from or to acknowledge records of.
    RequestTopic {
        topic_id: Uuid => 0..,
        partitions: Vec<RequestPartition> => 0..,
    }
    /// A partition and its acknowledgements, in offset order.
    RequestPartition {
        partition_index: i32 => 0..,
        acknowledgement_batches: Vec<AcknowledgementBatch> => 0..,
    }
    /// An offset range with one type for all offsets, or one for each: 0 gap, 1 accept, 2 release,
    /// 3 reject, 4 renew.
    AcknowledgementBatch {
        first_offset: i64 => 0..,
        last_offset: i64 => 0..,
        acknowledge_types: Vec<i8> => 0..,
    }
    /// Partitions to remove from the share session.
    RequestForgottenTopic {
        topic_id: Uuid => 0..,
        partitions: Vec<i32> => 0..,
    }
    /// The ShareFetch response.
    ShareFetchResponse {
        throttle_time_ms: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        acquisition_lock_timeout_ms: i32 => 0..,
        responses: Vec<ResponseTopic> => 0..,
        node_endpoints: Vec<NodeEndpoint> => 0..,
    }
    /// The results for one topic.
    ResponseTopic {
        topic_id: Uuid => 0..,
        partitions: Vec<ResponsePartition> => 0..,
    }
    /// The result for one partition. `records` may contain offsets that were not acquired.
    ResponsePartition {
        partition_index: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        acknowledge_error_code: i16 => 0..,
        acknowledge_error_message: Option<String> => 0..; null 0..,
        current_leader: CurrentLeader => 0..,
        records: Records => 0..; default Records::EMPTY,
        acquired_records: Vec<AcquiredRecords> => 0..,
    }
    /// The leader to use instead. Meaningful only with a leadership error.
    CurrentLeader {
        leader_id: i32 => 0..,
        leader_epoch: i32 => 0..,
    }
    /// An offset range that is now locked for the member.
    AcquiredRecords {
        first_offset: i64 => 0..,
        last_offset: i64 => 0..,
        delivery_count: i16 => 0..,
    }
    /// The address of a broker that a `CurrentLeader` names.
    NodeEndpoint {
        node_id: i32 => 0..,
        host: String => 0..,
        port: i32 => 0..,
        rack: Option<String> => 0..; null 0..,
    }
}

pub(super) fn beyond(request: &ShareFetchRequest, version: i16) -> Option<&'static str> {
    (version < 2 && request.is_renew_ack).then_some("renewing acquisition locks")
}
