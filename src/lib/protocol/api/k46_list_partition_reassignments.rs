//! Key 46, ListPartitionReassignments: versions 0-0, flexible from 0.

use crate::protocol::codec::message;

message! {
    /// The ListPartitionReassignments request, versions 0-0.
    ListPartitionReassignmentsRequest {
        timeout_ms: i32 => 0..; default 60000,
        topics: Option<Vec<RequestTopic>> => 0..; null 0..,
    }
    /// Part of the ListPartitionReassignments request.
    RequestTopic {
        name: String => 0..,
        partition_indexes: Vec<i32> => 0..,
    }
    /// The ListPartitionReassignments response, versions 0-0.
    ListPartitionReassignmentsResponse {
        throttle_time_ms: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        topics: Vec<ResponseTopic> => 0..,
    }
    /// Part of the ListPartitionReassignments response.
    ResponseTopic {
        name: String => 0..,
        partitions: Vec<ResponsePartition> => 0..,
    }
    /// Part of the ListPartitionReassignments response.
    ResponsePartition {
        partition_index: i32 => 0..,
        replicas: Vec<i32> => 0..,
        adding_replicas: Vec<i32> => 0..,
        removing_replicas: Vec<i32> => 0..,
    }
}
