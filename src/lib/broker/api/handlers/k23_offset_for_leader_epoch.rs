//! Key 23, OffsetForLeaderEpoch: returns the end offset of a leader epoch, which lets a reader
//! detect log truncation (KIP-101, KIP-320).

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::to_wire;
use crate::protocol::api::k23_offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, ResponsePartition, ResponseTopic,
};
use crate::security::AclOperation;
use crate::types::LeaderEpoch;

/// For each partition, returns the largest epoch that is not above the requested one, and its end
/// offset. Both are -1 if there is none.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let table = cx.node.partitions.table();
    let is_cluster_member = cx.is_authorized(AclOperation::ClusterAction, AclResource::Cluster);
    let mut response = OffsetForLeaderEpochResponse::default();
    for topic in request.topics {
        let authorized = if is_cluster_member {
            Ok(())
        } else {
            cx.may(AclOperation::Describe, AclResource::Topic(&topic.topic))
        };

        let known = table.topic(&topic.topic);
        let partitions = topic.partitions.iter().map(|requested| {
            let none = ResponsePartition {
                partition: requested.partition,
                ..ResponsePartition::default()
            };
            if let Err(code) = authorized {
                return ResponsePartition { error_code: code.code(), ..none };
            }
            let Some(partition) = known.and_then(|topic| topic.partition(requested.partition))
            else {
                return ResponsePartition {
                    error_code: cx
                        .node
                        .metadata
                        .missing_replica_error(known, requested.partition)
                        .code(),
                    ..none
                };
            };
            let current = LeaderEpoch::new(requested.current_leader_epoch);
            let found = match LeaderEpoch::new(requested.leader_epoch) {
                Some(epoch) => partition.end_of_epoch(current, epoch),
                None => partition.offsets(current).map(|_| None),
            };
            match found {
                Ok(Some((epoch, end))) => {
                    ResponsePartition { leader_epoch: epoch.get(), end_offset: end.get(), ..none }
                }
                Ok(None) => none,
                Err(error) => {
                    ResponsePartition { error_code: to_wire::read(&error).code(), ..none }
                }
            }
        });
        let partitions = partitions.collect();
        response.topics.push(ResponseTopic { topic: topic.topic, partitions });
    }
    response
}
