//! Key 47, OffsetDelete: versions 0-0, never flexible.

use crate::protocol::codec::message;

message! {
    /// The OffsetDelete request, versions 0-0.
    OffsetDeleteRequest {
        group_id: String => 0..,
        topics: Vec<RequestTopic> => 0..,
    }
    /// Part of the OffsetDelete request.
    RequestTopic {
        name: String => 0..,
        partitions: Vec<RequestPartition> => 0..,
    }
    /// Part of the OffsetDelete request.
    RequestPartition {
        partition_index: i32 => 0..,
    }
    /// The OffsetDelete response, versions 0-0.
    OffsetDeleteResponse {
        error_code: i16 => 0..,
        throttle_time_ms: i32 => 0..,
        topics: Vec<ResponseTopic> => 0..,
    }
    /// Part of the OffsetDelete response.
    ResponseTopic {
        name: String => 0..,
        partitions: Vec<ResponsePartition> => 0..,
    }
    /// Part of the OffsetDelete response.
    ResponsePartition {
        partition_index: i32 => 0..,
        error_code: i16 => 0..,
    }
}
