//! Key 23, OffsetForLeaderEpoch: versions 2-4, flexible from 4.

use crate::protocol::codec::message;

message! {
    /// The OffsetForLeaderEpoch request, versions 2-4.
    OffsetForLeaderEpochRequest {
        replica_id: i32 => 3..; default -2,
        topics: Vec<RequestTopic> => 0..,
    }
    /// Part of the OffsetForLeaderEpoch request.
    RequestTopic {
        topic: String => 0..,
        partitions: Vec<RequestPartition> => 0..,
    }
    /// Part of the OffsetForLeaderEpoch request.
    RequestPartition {
        partition: i32 => 0..,
        current_leader_epoch: i32 => 0..; default -1,
        leader_epoch: i32 => 0..,
    }
    /// The OffsetForLeaderEpoch response, versions 2-4.
    OffsetForLeaderEpochResponse {
        throttle_time_ms: i32 => 0..,
        topics: Vec<ResponseTopic> => 0..,
    }
    /// Part of the OffsetForLeaderEpoch response.
    ResponseTopic {
        topic: String => 0..,
        partitions: Vec<ResponsePartition> => 0..,
    }
    /// Part of the OffsetForLeaderEpoch response.
    ResponsePartition {
        error_code: i16 => 0..,
        partition: i32 => 0..,
        leader_epoch: i32 => 0..; default -1,
        end_offset: i64 => 0..; default -1,
    }
}
