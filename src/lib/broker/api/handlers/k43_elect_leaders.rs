//! Key 43, ElectLeaders.

use std::time::Duration;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::controller::{Command, ControllerError, Elected, Election, Reply, TooLarge};
use crate::broker::to_wire;
use crate::protocol::api::k43_elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, RequestTopicPartition, ResponsePartitionResult,
    ResponseReplicaElectionResult,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::limits::{NAMED_PARTITIONS_MAX, TOPIC_NAME_LEN_MAX};

const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;

/// Runs preferred or unclean leader elections. Version 0 supports only preferred ones.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: ElectLeadersRequest,
) -> ElectLeadersResponse {
    if let Err(code) = cx.may(AclOperation::Alter, AclResource::Cluster) {
        return failed(request.topic_partitions.unwrap_or_default(), code);
    }
    let named_count: usize =
        request.topic_partitions.iter().flatten().map(|row| row.partitions.len()).sum();
    if named_count > NAMED_PARTITIONS_MAX {
        return too_many_partitions(request.topic_partitions.unwrap_or_default());
    }

    let requested = request.topic_partitions.clone().unwrap_or_default();
    let election = match request.election_type {
        PREFERRED => Election::Preferred,
        UNCLEAN => Election::Unclean,
        _ => return failed(requested, ErrorCode::InvalidRequest),
    };
    let mut results = Vec::new();
    let mut named = None;
    if let Some(topics) = request.topic_partitions {
        // The command has a copy of the name for each partition, so names that are too long for a
        // topic are rejected here.
        let (topics, unknown): (Vec<_>, Vec<_>) =
            topics.into_iter().partition(|row| row.topic.len() <= TOPIC_NAME_LEN_MAX);
        results = rejected(unknown, ErrorCode::UnknownTopicOrPartition);
        let pairs = topics.into_iter().flat_map(|row| {
            row.partitions.into_iter().map(move |partition| (row.topic.clone(), partition))
        });
        named = Some(pairs.collect());
    }

    let reply = match election {
        Election::Preferred => {
            let command = Command::ElectLeaders { election, partitions: named };
            cx.node.controller_client.control(command).await
        }
        Election::Unclean => {
            let timeout = u64::try_from(request.timeout_ms)
                .ok()
                .filter(|ms| *ms > 0)
                .map(Duration::from_millis);
            cx.node.elections().elect_uncleanly(named, timeout).await
        }
    };
    let elected = match reply {
        Ok(Reply::Elected(elected)) => elected,
        Ok(other) => unreachable!("unexpected reply to ElectLeaders: {other:?}"),
        Err(error) => return failed(requested, to_wire::control(&error)),
    };
    for ((topic, partition_id), elected) in elected {
        let result = partition_result(cx, partition_id, elected);
        match results.last_mut().filter(|row| row.topic == topic) {
            Some(row) => row.partition_result.push(result),
            None => results
                .push(ResponseReplicaElectionResult { topic, partition_result: vec![result] }),
        }
    }
    ElectLeadersResponse { replica_election_results: results, ..ElectLeadersResponse::default() }
}

/// Converts the controller's result for one partition.
fn partition_result(
    cx: &Context,
    partition_id: i32,
    elected: Result<Elected, ControllerError>,
) -> ResponsePartitionResult {
    let (error_code, error_message) = match elected {
        Ok(_) => (0, None),
        // An earlier attempt of this request may have elected the leader.
        Err(ControllerError::ElectionNotNeeded) if cx.is_retry() => (0, None),
        Err(rejection) => {
            (to_wire::controller_rejection(&rejection).code(), Some(rejection.to_string()))
        }
    };
    ResponsePartitionResult { partition_id, error_code, error_message }
}

/// Fails the whole request. Version 0 has no top-level error code, so each partition gets the error
/// too.
fn failed(topics: Vec<RequestTopicPartition>, code: ErrorCode) -> ElectLeadersResponse {
    ElectLeadersResponse {
        error_code: code.code(),
        replica_election_results: rejected(topics, code),
        ..ElectLeadersResponse::default()
    }
}

/// Fails a request that names more than [`NAMED_PARTITIONS_MAX`] partitions.
fn too_many_partitions(topics: Vec<RequestTopicPartition>) -> ElectLeadersResponse {
    let mut response = failed(topics, ErrorCode::PolicyViolation);
    // No version has a top-level message, so the first partition carries it.
    let rows = &mut response.replica_election_results;
    if let Some(first) = rows.iter_mut().find_map(|row| row.partition_result.first_mut()) {
        first.error_message = Some(TooLarge::Count { limit: NAMED_PARTITIONS_MAX }.to_string());
    }
    response
}

fn rejected(
    topics: Vec<RequestTopicPartition>,
    code: ErrorCode,
) -> Vec<ResponseReplicaElectionResult> {
    let partition = |partition_id| ResponsePartitionResult {
        partition_id,
        error_code: code.code(),
        error_message: None,
    };
    let topic = |row: RequestTopicPartition| ResponseReplicaElectionResult {
        topic: row.topic,
        partition_result: row.partitions.into_iter().map(partition).collect(),
    };
    topics.into_iter().map(topic).collect()
}
