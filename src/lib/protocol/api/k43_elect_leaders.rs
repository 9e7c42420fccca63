//! Key 43, ElectLeaders: versions 0-2, flexible from 2.

use crate::protocol::codec::message;

message! {
    /// The ElectLeaders request, versions 0-2.
    ElectLeadersRequest {
        election_type: i8 => 1..,
        topic_partitions: Option<Vec<RequestTopicPartition>> => 0..; null 0..,
        timeout_ms: i32 => 0..; default 60000,
    }
    /// Part of the ElectLeaders request.
    RequestTopicPartition {
        topic: String => 0..,
        partitions: Vec<i32> => 0..,
    }
    /// The ElectLeaders response, versions 0-2.
    ElectLeadersResponse {
        throttle_time_ms: i32 => 0..,
        error_code: i16 => 1..,
        replica_election_results: Vec<ResponseReplicaElectionResult> => 0..,
    }
    /// Part of the ElectLeaders response.
    ResponseReplicaElectionResult {
        topic: String => 0..,
        partition_result: Vec<ResponsePartitionResult> => 0..,
    }
    /// Part of the ElectLeaders response.
    ResponsePartitionResult {
        partition_id: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
    }
}

pub(super) fn beyond(request: &ElectLeadersRequest, version: i16) -> Option<&'static str> {
    (version < 1 && request.election_type != 0).then_some("unclean elections")
}
