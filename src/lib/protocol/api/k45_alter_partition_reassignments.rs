//! Key 45, AlterPartitionReassignments: versions 0-1, flexible from 0.

use crate::protocol::codec::message;

message! {
    /// The AlterPartitionReassignments request, versions 0-1.
    AlterPartitionReassignmentsRequest {
        timeout_ms: i32 => 0..; default 60000,
        allow_replication_factor_change: bool => 1..; default true,
        topics: Vec<RequestTopic> => 0..,
    }
    /// Part of the AlterPartitionReassignments request.
    RequestTopic {
        name: String => 0..,
        partitions: Vec<RequestPartition> => 0..,
    }
    /// Part of the AlterPartitionReassignments request.
    RequestPartition {
        partition_index: i32 => 0..,
        replicas: Option<Vec<i32>> => 0..; null 0..,
    }
    /// The AlterPartitionReassignments response, versions 0-1.
    AlterPartitionReassignmentsResponse {
        throttle_time_ms: i32 => 0..,
        allow_replication_factor_change: bool => 1..; default true,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        responses: Vec<ResponseTopic> => 0..,
    }
    /// Part of the AlterPartitionReassignments response.
    ResponseTopic {
        name: String => 0..,
        partitions: Vec<ResponsePartition> => 0..,
    }
    /// Part of the AlterPartitionReassignments response.
    ResponsePartition {
        partition_index: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
    }
}
