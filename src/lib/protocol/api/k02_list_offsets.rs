//! Key 2, ListOffsets: versions 1-11, flexible from 6.

use crate::protocol::codec::message;

message! {
    /// The ListOffsets request, versions 1-11.
    ListOffsetsRequest {
        replica_id: i32 => 0..,
        isolation_level: i8 => 2..,
        topics: Vec<RequestTopic> => 0..,
        timeout_ms: i32 => 10..,
    }
    /// Part of the ListOffsets request.
    RequestTopic {
        name: String => 0..,
        partitions: Vec<RequestPartition> => 0..,
    }
    /// Part of the ListOffsets request.
    RequestPartition {
        partition_index: i32 => 0..,
        current_leader_epoch: i32 => 4..; default -1,
        timestamp: i64 => 0..,
    }
    /// The ListOffsets response, versions 1-11.
    ListOffsetsResponse {
        throttle_time_ms: i32 => 2..,
        topics: Vec<ResponseTopic> => 0..,
    }
    /// Part of the ListOffsets response.
    ResponseTopic {
        name: String => 0..,
        partitions: Vec<ResponsePartition> => 0..,
    }
    /// Part of the ListOffsets response.
    ResponsePartition {
        partition_index: i32 => 0..,
        error_code: i16 => 0..,
        timestamp: i64 => 0..; default -1,
        offset: i64 => 0..; default -1,
        leader_epoch: i32 => 4..; default -1,
    }
}
