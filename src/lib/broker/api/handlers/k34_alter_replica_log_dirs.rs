//! Key 34, AlterReplicaLogDirs: moves replicas between the log directories of a broker. A klog node
//! has only one.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::storage::partitions::Table;
use crate::protocol::api::k34_alter_replica_log_dirs::{
    AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse, ResponsePartition, ResponseResult,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;

use super::{log_dir, merged, once};

/// A move to the only directory succeeds without doing anything, unless it is cordoned. Any other
/// directory gets LOG_DIR_NOT_FOUND.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    let authorized = cx.may(AclOperation::Alter, AclResource::Cluster);
    let table = cx.node.partitions.table();
    let own_dir = log_dir(cx);
    let is_cordoned = cx.node.metadata.is_cordoned();
    let mut response = AlterReplicaLogDirsResponse::default();
    for dir in request.dirs {
        let found = authorized.and(if dir.path != own_dir {
            Err(ErrorCode::LogDirNotFound)
        } else if is_cordoned {
            Err(ErrorCode::InvalidReplicaAssignment)
        } else {
            Ok(())
        });
        for topic in merged(
            dir.topics,
            |topic| topic.name.clone(),
            |first, repeat| first.partitions.extend(repeat.partitions),
        ) {
            let partitions = once(topic.partitions, |index| *index).map(|index| {
                let outcome = found.and_then(|()| check_hosted(cx, &table, &topic.name, index));
                ResponsePartition {
                    partition_index: index,
                    error_code: outcome.err().unwrap_or(ErrorCode::None).code(),
                }
            });
            let partitions = partitions.collect();
            response.results.push(ResponseResult { topic_name: topic.name, partitions });
        }
    }
    response
}

/// Checks that this node has the replica. A partition on other nodes gets a different error from
/// one that does not exist.
fn check_hosted(cx: &Context, table: &Table, topic: &str, index: i32) -> Result<(), ErrorCode> {
    let topic = table.topic(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    match topic.partition(index) {
        Some(_) => Ok(()),
        None if cx.node.metadata.not_leader_error(topic, index).is_some() => {
            Err(ErrorCode::ReplicaNotAvailable)
        }
        None => Err(ErrorCode::UnknownTopicOrPartition),
    }
}
