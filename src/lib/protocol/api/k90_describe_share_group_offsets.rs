//! Key 90, DescribeShareGroupOffsets (KIP-932): versions 0-1, flexible.

use crate::protocol::codec::message;
use crate::types::Uuid;

message! {
    /// The DescribeShareGroupOffsets request.
    DescribeShareGroupOffsetsRequest {
        groups: Vec<RequestGroup> => 0..,
    }
    /// A group to describe. Null `topics` means all.
    RequestGroup {
        group_id: String => 0..,
        topics: Option<Vec<RequestTopic>> => 0..; null 0..,
    }
    /// The partitions of one topic.
    RequestTopic {
        topic_name: String => 0..,
        partitions: Vec<i32> => 0..,
    }
    /// The DescribeShareGroupOffsets response.
    DescribeShareGroupOffsetsResponse {
        throttle_time_ms: i32 => 0..,
        groups: Vec<ResponseGroup> => 0..,
    }
    /// The results for one group.
    ResponseGroup {
        group_id: String => 0..,
        topics: Vec<ResponseTopic> => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
    }
    /// The results for one topic.
    ResponseTopic {
        topic_name: String => 0..,
        topic_id: Uuid => 0..,
        partitions: Vec<ResponsePartition> => 0..,
    }
    /// The start offset and lag of one partition; -1 if unknown.
    ResponsePartition {
        partition_index: i32 => 0..,
        start_offset: i64 => 0..,
        leader_epoch: i32 => 0..,
        lag: i64 => 1..; default -1,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
    }
}
