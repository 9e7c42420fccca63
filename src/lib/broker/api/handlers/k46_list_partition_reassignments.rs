//! Key 46, ListPartitionReassignments (KIP-455).

use std::collections::BTreeSet;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::protocol::api::k46_list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, ResponsePartition,
    ResponseTopic,
};
use crate::security::AclOperation;
use crate::types::BrokerId;
use crate::types::limits::TOPIC_NAME_LEN_MAX;

/// Lists the ongoing reassignments of the requested partitions, or of all. Other and unknown
/// partitions are omitted.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    if let Err(code) = cx.may(AclOperation::Describe, AclResource::Cluster) {
        return ListPartitionReassignmentsResponse {
            error_code: code.code(),
            ..ListPartitionReassignmentsResponse::default()
        };
    }

    let image = cx.node.image();
    let requested = request.topics.as_ref().map(|topics| {
        let possible = topics.iter().filter(|topic| topic.name.len() <= TOPIC_NAME_LEN_MAX);
        let each = possible.flat_map(|topic| {
            topic.partition_indexes.iter().map(|index| (topic.name.as_str(), *index))
        });
        each.collect::<BTreeSet<_>>()
    });

    let mut topics: Vec<ResponseTopic> = Vec::new();
    for (topic, index, partition) in image.reassignments() {
        let name = topic.name.as_str();
        if requested.as_ref().is_some_and(|requested| !requested.contains(&(name, index.get()))) {
            continue;
        }
        let numbers = |ids: &[BrokerId]| ids.iter().map(|id| id.get()).collect();
        let row = ResponsePartition {
            partition_index: index.get(),
            replicas: numbers(&partition.replicas),
            adding_replicas: numbers(&partition.adding),
            removing_replicas: numbers(&partition.removing),
        };
        match topics.last_mut().filter(|last| last.name == name) {
            Some(last) => last.partitions.push(row),
            None => topics.push(ResponseTopic { name: name.to_owned(), partitions: vec![row] }),
        }
    }
    ListPartitionReassignmentsResponse { topics, ..ListPartitionReassignmentsResponse::default() }
}
