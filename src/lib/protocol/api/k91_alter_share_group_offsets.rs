//! Key 91, AlterShareGroupOffsets (KIP-932): version 0, flexible.

use crate::protocol::codec::message;
use crate::types::Uuid;

message! {
    /// The AlterShareGroupOffsets request.
    AlterShareGroupOffsetsRequest {
        group_id: String => 0..,
        topics: Vec<RequestTopic> => 0..,
    }
    /// The partitions of one topic.
    RequestTopic {
        topic_name: String => 0..,
        partitions: Vec<RequestPartition> => 0..,
    }
    /// The new start offset of one partition.
    RequestPartition {
        partition_index: i32 => 0..,
        start_offset: i64 => 0..,
    }
    /// The AlterShareGroupOffsets response.
    AlterShareGroupOffsetsResponse {
        throttle_time_ms: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        responses: Vec<ResponseTopic> => 0..,
    }
    /// The results for one topic.
    ResponseTopic {
        topic_name: String => 0..,
        topic_id: Uuid => 0..,
        partitions: Vec<ResponsePartition> => 0..,
    }
    /// The result for one partition.
    ResponsePartition {
        partition_index: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
    }
}
