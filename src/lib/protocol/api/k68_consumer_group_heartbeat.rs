//! Key 68, ConsumerGroupHeartbeat: versions 0-1, flexible from 0.

use crate::protocol::codec::message;
use crate::types::Uuid;

message! {
    /// The ConsumerGroupHeartbeat request, versions 0-1.
    ConsumerGroupHeartbeatRequest {
        group_id: String => 0..,
        member_id: String => 0..,
        member_epoch: i32 => 0..,
        instance_id: Option<String> => 0..; null 0..,
        rack_id: Option<String> => 0..; null 0..,
        rebalance_timeout_ms: i32 => 0..; default -1,
        subscribed_topic_names: Option<Vec<String>> => 0..; null 0..,
        subscribed_topic_regex: Option<String> => 1..; null 1..,
        server_assignor: Option<String> => 0..; null 0..,
        topic_partitions: Option<Vec<RequestTopicPartition>> => 0..; null 0..,
    }
    /// Part of the ConsumerGroupHeartbeat request.
    RequestTopicPartition {
        topic_id: Uuid => 0..,
        partitions: Vec<i32> => 0..,
    }
    /// The ConsumerGroupHeartbeat response, versions 0-1.
    ConsumerGroupHeartbeatResponse {
        throttle_time_ms: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        member_id: Option<String> => 0..; null 0..,
        member_epoch: i32 => 0..,
        heartbeat_interval_ms: i32 => 0..,
        assignment: Option<ResponseAssignment> => 0..; null 0..,
    }
    /// Part of the ConsumerGroupHeartbeat response.
    ResponseAssignment {
        topic_partitions: Vec<ResponseTopicPartition> => 0..,
    }
    /// Part of the ConsumerGroupHeartbeat response.
    ResponseTopicPartition {
        topic_id: Uuid => 0..,
        partitions: Vec<i32> => 0..,
    }
}

pub(super) fn beyond(
    request: &ConsumerGroupHeartbeatRequest,
    version: i16,
) -> Option<&'static str> {
    (version < 1 && request.subscribed_topic_regex.is_some())
        .then_some("regular expressions in the consumer group protocol")
}
