//! Key 45, AlterPartitionReassignments (KIP-455).

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::controller::{
    Command, ControllerError, Reassigned, Reassignment, Reply, TooLarge,
};
use crate::broker::to_wire;
use crate::protocol::api::k45_alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, RequestTopic,
    ResponsePartition, ResponseTopic,
};
use crate::security::AclOperation;
use crate::types::limits::{NAMED_PARTITIONS_MAX, TOPIC_NAME_LEN_MAX};

/// Starts or cancels reassignments. Each partition succeeds or fails independently.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let replication_may_change = request.allow_replication_factor_change;
    let response = AlterPartitionReassignmentsResponse {
        allow_replication_factor_change: replication_may_change,
        ..AlterPartitionReassignmentsResponse::default()
    };
    if let Err(code) = cx.may(AclOperation::Alter, AclResource::Cluster) {
        return AlterPartitionReassignmentsResponse { error_code: code.code(), ..response };
    }

    let named_count: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    let decided = if named_count <= NAMED_PARTITIONS_MAX {
        let partitions = reassignments(&request.topics);
        let command = Command::Reassign { partitions, replication_may_change };
        cx.node.controller_client.control(command).await
    } else {
        Err(TooLarge::Count { limit: NAMED_PARTITIONS_MAX }.into())
    };

    match decided {
        Ok(Reply::Reassigned(rows)) => AlterPartitionReassignmentsResponse {
            responses: topic_results(cx, request.topics, rows),
            ..response
        },
        Ok(other) => unreachable!("unexpected reply to Reassign: {other:?}"),
        Err(error) => AlterPartitionReassignmentsResponse {
            error_code: to_wire::control(&error).code(),
            error_message: Some(error.to_string()),
            ..response
        },
    }
}

fn reassignments(topics: &[RequestTopic]) -> Vec<Reassignment> {
    let rows = topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(move |partition| (&topic.name, partition)));
    rows.map(|(topic, partition)| Reassignment {
        // Each partition gets a copy of the name. One character over the limit is enough to show
        // that it is invalid.
        topic: topic.chars().take(TOPIC_NAME_LEN_MAX + 1).collect(),
        partition: partition.partition_index,
        replicas: partition.replicas.clone(),
    })
    .collect()
}

/// Groups the results by topic as in the request, including topics without partitions.
fn topic_results(
    cx: &Context,
    topics: Vec<RequestTopic>,
    rows: Vec<((String, i32), Result<Reassigned, ControllerError>)>,
) -> Vec<ResponseTopic> {
    let mut rows = rows.into_iter();
    let mut results = Vec::with_capacity(topics.len());
    for topic in topics {
        let partitions =
            rows.by_ref().take(topic.partitions.len()).map(|((_, partition_index), outcome)| {
                match outcome {
                    Ok(Reassigned) => {
                        ResponsePartition { partition_index, ..ResponsePartition::default() }
                    }
                    Err(ControllerError::NoReassignment) if cx.is_retry() => {
                        ResponsePartition { partition_index, ..ResponsePartition::default() }
                    }
                    Err(rejection) => ResponsePartition {
                        partition_index,
                        error_code: to_wire::controller_rejection(&rejection).code(),
                        error_message: Some(rejection.to_string()),
                    },
                }
            });
        results.push(ResponseTopic { partitions: partitions.collect(), name: topic.name });
    }
    results
}
