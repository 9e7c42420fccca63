//! Key 76, ShareGroupHeartbeat (KIP-932): version 1, flexible.

use crate::protocol::codec::message;
use crate::types::Uuid;

message! {
    /// The ShareGroupHeartbeat request.
    ShareGroupHeartbeatRequest {
        group_id: String => 0..,
        member_id: String => 0..,
        member_epoch: i32 => 0..,
        rack_id: Option<String> => 0..; null 0..,
        subscribed_topic_names: Option<Vec<String>> => 0..; null 0..,
    }
    /// The ShareGroupHeartbeat response.
    ShareGroupHeartbeatResponse {
        throttle_time_ms: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        member_id: Option<String> => 0..; null 0..,
        member_epoch: i32 => 0..,
        heartbeat_interval_ms: i32 => 0..,
        assignment: Option<ResponseAssignment> => 0..; null 0..,
    }
    /// The partitions that the member may fetch from.
    ResponseAssignment {
        topic_partitions: Vec<ResponseTopicPartition> => 0..,
    }
    /// The assigned partitions of one topic.
    ResponseTopicPartition {
        topic_id: Uuid => 0..,
        partitions: Vec<i32> => 0..,
    }
}
