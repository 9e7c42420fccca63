//! Key 21, DeleteRecords: versions 0-2, flexible from 2.

use crate::protocol::codec::message;

message! {
    /// The DeleteRecords request, versions 0-2.
    DeleteRecordsRequest {
        topics: Vec<RequestTopic> => 0..,
        timeout_ms: i32 => 0..,
    }
    /// Part of the DeleteRecords request.
    RequestTopic {
        name: String => 0..,
        partitions: Vec<RequestPartition> => 0..,
    }
    /// Part of the DeleteRecords request.
    RequestPartition {
        partition_index: i32 => 0..,
        offset: i64 => 0..,
    }
    /// The DeleteRecords response, versions 0-2.
    DeleteRecordsResponse {
        throttle_time_ms: i32 => 0..,
        topics: Vec<ResponseTopic> => 0..,
    }
    /// Part of the DeleteRecords response.
    ResponseTopic {
        name: String => 0..,
        partitions: Vec<ResponsePartition> => 0..,
    }
    /// Part of the DeleteRecords response.
    ResponsePartition {
        partition_index: i32 => 0..,
        low_watermark: i64 => 0..,
        error_code: i16 => 0..,
    }
}
