//! Key 79, ShareAcknowledge (KIP-932): versions 1-2, flexible.

use crate::protocol::codec::message;
use crate::types::Uuid;

use super::k78_share_fetch::{CurrentLeader, NodeEndpoint, RequestTopic};

message! {
    /// The ShareAcknowledge request.
    ShareAcknowledgeRequest {
        group_id: Option<String> => 0..; null 0..,
        member_id: Option<String> => 0..; null 0..,
        share_session_epoch: i32 => 0..,
        is_renew_ack: bool => 2..,
        topics: Vec<RequestTopic> => 0..,
    }
    /// The ShareAcknowledge response.
    ShareAcknowledgeResponse {
        throttle_time_ms: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        acquisition_lock_timeout_ms: i32 => 2..,
        responses: Vec<ResponseTopic> => 0..,
        node_endpoints: Vec<NodeEndpoint> => 0..,
    }
    /// The results for one topic.
    ResponseTopic {
        topic_id: Uuid => 0..,
        partitions: Vec<ResponsePartition> => 0..,
    }
    /// The result for one partition.
    ResponsePartition {
        partition_index: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        current_leader: CurrentLeader => 0..,
    }
}

pub(super) fn beyond(request: &ShareAcknowledgeRequest, version: i16) -> Option<&'static str> {
    (version < 2 && request.is_renew_ack).then_some("renewing acquisition locks")
}
