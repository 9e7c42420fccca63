//! Key 35, DescribeLogDirs: the size of each replica, and the disk's total and free space.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::storage::disk::DiskState;
use crate::broker::storage::partitions::Table;
use crate::os;
use crate::protocol::api::k35_describe_log_dirs::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, RequestTopic, ResponsePartition,
    ResponseResult, ResponseTopic,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::limits::TOPIC_NAME_LEN_MAX;

use super::log_dir;

/// Describes the node's only data directory, with all its partitions or the requested ones that it
/// has.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: DescribeLogDirsRequest,
) -> DescribeLogDirsResponse {
    if let Err(code) = cx.may(AclOperation::Describe, AclResource::Cluster) {
        return DescribeLogDirsResponse {
            error_code: code.code(),
            ..DescribeLogDirsResponse::default()
        };
    }

    let table = cx.node.partitions.table();
    let topics = describe_topics(&table, request.topics.as_deref());
    let space = os::disk_space(cx.node.data_dir.path());
    let (error, total_bytes, usable_bytes) = match (space, cx.node.disk.state()) {
        (Ok(space), DiskState::Good | DiskState::Faltering) => {
            (ErrorCode::None, space.bytes_total, space.bytes_usable)
        }
        // The node uses none of what is left. It may also be out of inodes.
        (Ok(space), DiskState::Full) => (ErrorCode::None, space.bytes_total, 0),
        (Ok(_), DiskState::Unwritable | DiskState::Failing) | (Err(_), _) => {
            (ErrorCode::KafkaStorageError, 0, 0)
        }
    };
    let in_i64 = |bytes| i64::try_from(bytes).unwrap_or(i64::MAX);
    let result = ResponseResult {
        error_code: error.code(),
        log_dir: log_dir(cx),
        topics,
        total_bytes: in_i64(total_bytes),
        usable_bytes: in_i64(usable_bytes),
        is_cordoned: cx.node.metadata.is_cordoned(),
    };
    DescribeLogDirsResponse { results: vec![result], ..DescribeLogDirsResponse::default() }
}

/// Returns the sizes of the requested replicas, or of all, ordered by topic and partition.
fn describe_topics(table: &Table, requested: Option<&[RequestTopic]>) -> Vec<ResponseTopic> {
    let replica = |(name, index): (&str, i32)| table.topic(name)?.partition(index);
    let replicas: Vec<_> = match requested {
        Some(topics) => requested_partitions(topics).into_iter().filter_map(replica).collect(),
        None => table.partitions().collect(),
    };
    let mut topics: BTreeMap<String, Vec<ResponsePartition>> = BTreeMap::new();
    for partition in replicas {
        let name = partition.tp().topic.as_str();
        let index = partition.tp().partition.get();
        let Some(bytes_len) = partition.with_log(|log| log.size_bytes()) else { continue };
        let row = ResponsePartition {
            partition_index: index,
            partition_size: i64::try_from(bytes_len).unwrap_or(i64::MAX),
            ..ResponsePartition::default()
        };
        topics.entry(name.to_owned()).or_default().push(row);
    }

    let topics = topics.into_iter().map(|(name, mut partitions)| {
        partitions.sort_by_key(|partition| partition.partition_index);
        ResponseTopic { name, partitions }
    });
    topics.collect()
}

/// Returns the topic names and partition indexes of a request. Skips names that are too long for a
/// topic, because the set would compare them again for each partition.
fn requested_partitions(topics: &[RequestTopic]) -> BTreeSet<(&str, i32)> {
    topics
        .iter()
        .filter(|topic| topic.topic.len() <= TOPIC_NAME_LEN_MAX)
        .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic.as_str(), *index)))
        .collect()
}
