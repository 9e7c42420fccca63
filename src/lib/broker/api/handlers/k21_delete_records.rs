//! Key 21, DeleteRecords: advances the log start offset of partitions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::log::DataDirError;
use crate::broker::storage::partition::{DeleteRecordsError, Partition, ReadBarrier, Reader};
use crate::broker::storage::partitions::{Table, Topic};
use crate::broker::storage::watch::Waiter;
use crate::broker::to_wire;
#[cfg(test)]
use crate::host::simulated::probes::PlantedBug;
use crate::os::is_disk_full;
use crate::protocol::api::k21_delete_records::{
    DeleteRecordsRequest, DeleteRecordsResponse, RequestPartition, RequestTopic, ResponsePartition,
    ResponseTopic,
};
use crate::protocol::api::k30006_broker_report::TrimmedLog;
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::Offset;

use super::merged;

/// The offset that selects the high watermark.
const HIGH_WATERMARK: i64 = -1;

/// The results for the partitions of one topic, after one step of the request.
struct TopicResults<T> {
    name: String,
    /// Each partition's index and result.
    partitions: Vec<(i32, Result<T, ErrorCode>)>,
}

/// A partition and its new log start offset.
type Deleted = (Arc<Partition>, Offset);
/// A partition's low watermark, and the trim if a replica has missed it.
type Replicated = (Offset, Option<TrimmedLog>);

/// Advances each log start offset, waits until all live replicas have followed, and returns the low
/// watermarks. If a replica is down, the controller keeps the offset for it.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    let table = cx.node.partitions.table();
    let deadline =
        Instant::now() + Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let barrier = read_barrier(&table, &request.topics);
    let synced = if barrier.pass().await { Ok(()) } else { Err(ErrorCode::RequestTimedOut) };

    let topics = merged(
        request.topics,
        |topic| topic.name.clone(),
        |first, repeat| first.partitions.extend(repeat.partitions),
    );
    let mut deleted = Vec::new();
    for topic in topics {
        deleted.push(delete_in_topic(cx, &table, topic, synced));
    }

    let has_deleted =
        deleted.iter().flat_map(|topic| &topic.partitions).any(|(_, result)| result.is_ok());
    let checkpointed = if has_deleted { checkpoint(cx).await } else { Ok(()) };

    let mut replicated = Vec::new();
    for topic in deleted {
        replicated.push(wait_for_topic(topic, checkpointed, deadline).await);
    }

    let recorded = record(cx, unconfirmed_trims(&replicated), deadline).await;
    let topics = replicated.into_iter().map(|topic| to_response(topic, recorded)).collect();
    DeleteRecordsResponse { topics, ..DeleteRecordsResponse::default() }
}

/// Returns the syncs to wait for, so that the high watermarks include the records that were
/// acknowledged before this request.
fn read_barrier(table: &Table, topics: &[RequestTopic]) -> ReadBarrier {
    let mut barrier = ReadBarrier::default();
    for topic in topics {
        let Some(known) = table.topic(&topic.name) else { continue };
        let indexes: BTreeSet<i32> = topic.partitions.iter().map(|it| it.partition_index).collect();
        for partition in indexes.into_iter().filter_map(|index| known.partition(index)) {
            barrier.add(partition);
        }
    }
    barrier
}

/// Authorizes a topic, and advances the log start offsets of its replicas on this node.
fn delete_in_topic(
    cx: &Context,
    table: &Table,
    topic: RequestTopic,
    synced: Result<(), ErrorCode>,
) -> TopicResults<Deleted> {
    let authorized = cx.may(AclOperation::Delete, AclResource::Topic(&topic.name));
    let known = authorized
        .and(synced)
        .and_then(|()| table.topic(&topic.name).ok_or(ErrorCode::UnknownTopicOrPartition));
    // As in Kafka, only the last offset for a partition applies.
    let distinct = merged(
        topic.partitions,
        |requested| requested.partition_index,
        |first, repeat| *first = repeat,
    );
    let mut partitions = Vec::with_capacity(distinct.len());
    for requested in distinct {
        let deleted = match known {
            Ok(topic) => delete(cx, topic, &requested),
            Err(code) => Err(code),
        };
        partitions.push((requested.partition_index, deleted));
    }
    TopicResults { name: topic.name, partitions }
}

/// Waits for the followers of each partition in turn. A failed checkpoint fails all partitions.
async fn wait_for_topic(
    topic: TopicResults<Deleted>,
    checkpointed: Result<(), ErrorCode>,
    deadline: Instant,
) -> TopicResults<Replicated> {
    let mut partitions = Vec::with_capacity(topic.partitions.len());
    for (index, deleted) in topic.partitions {
        let replicated = match (deleted, checkpointed) {
            (Ok((partition, start)), Ok(())) => wait(&partition, start, deadline).await,
            (Err(code), _) | (Ok(_), Err(code)) => Err(code),
        };
        partitions.push((index, replicated));
    }
    TopicResults { name: topic.name, partitions }
}

/// Returns the trims that a replica has missed.
fn unconfirmed_trims(topics: &[TopicResults<Replicated>]) -> Vec<TrimmedLog> {
    let mut trims = Vec::new();
    for (_, replicated) in topics.iter().flat_map(|topic| &topic.partitions) {
        if let Ok((_, Some(trim))) = replicated {
            trims.push(trim.clone());
        }
    }
    trims
}

/// Builds a topic's response. An error in `recorded` fails only the partitions whose trim a replica
/// has missed.
fn to_response(topic: TopicResults<Replicated>, recorded: Result<(), ErrorCode>) -> ResponseTopic {
    let mut partitions = Vec::with_capacity(topic.partitions.len());
    for (partition_index, replicated) in topic.partitions {
        let (low_watermark, code) = match (replicated, recorded) {
            (Err(code), _) | (Ok((_, Some(_))), Err(code)) => (-1, code),
            (Ok((low, _)), _) => (low.get(), ErrorCode::None),
        };
        partitions.push(ResponsePartition {
            partition_index,
            low_watermark,
            error_code: code.code(),
        });
    }
    ResponseTopic { name: topic.name, partitions }
}

/// Stores trims in the cluster metadata, so that they survive the election of a replica that has
/// missed them.
async fn record(cx: &Context, trims: Vec<TrimmedLog>, deadline: Instant) -> Result<(), ErrorCode> {
    if trims.is_empty() {
        return Ok(());
    }
    match tokio::time::timeout_at(deadline, cx.node.controller_client.report_trims(trims)).await {
        Ok(true) => Ok(()),
        Ok(false) => Err(ErrorCode::NotLeaderOrFollower),
        Err(_) => Err(ErrorCode::RequestTimedOut),
    }
}

/// Checkpoints the log start offsets, so that a restart does not bring the records back. A full
/// disk is not an error, because this request is how space is freed, and the offsets are then
/// stored as marker files.
async fn checkpoint(cx: &Context) -> Result<(), ErrorCode> {
    #[cfg(test)]
    if PlantedBug::TrimNotStored.is_planted() {
        return Ok(());
    }
    match cx.node.partitions.checkpoint_offsets().await {
        Some(DataDirError::Io { source, .. }) if is_disk_full(&source) => Ok(()),
        Some(_) => Err(ErrorCode::KafkaStorageError),
        None => Ok(()),
    }
}

/// Waits until the log start offset of every live replica is at least `start`. Returns the lowest,
/// and the trim if another replica has missed it.
async fn wait(
    partition: &Arc<Partition>,
    start: Offset,
    deadline: Instant,
) -> Result<Replicated, ErrorCode> {
    let waiter = Arc::<Waiter>::default();
    let watch = waiter.watch(0);
    partition.watch(Reader::Consumer, &watch);
    loop {
        let low = partition.low_watermark().map_err(|error| to_wire::delete_records(&error))?;
        if let Some(low) = low.filter(|low| *low >= start) {
            let trim = partition
                .unconfirmed_trim(start)
                .map_err(|error| to_wire::delete_records(&error))?;
            let trim = trim.map(|trim| TrimmedLog {
                topic_id: partition.topic_id(),
                partition: partition.tp().partition.get(),
                leader_epoch: trim.leader_epoch.get(),
                start_offset: trim.start.get(),
            });
            return Ok((low, trim));
        }
        if tokio::time::timeout_at(deadline, waiter.woken()).await.is_err() {
            return Err(ErrorCode::RequestTimedOut);
        }
    }
}

fn delete(
    cx: &Context,
    topic: &Arc<Topic>,
    requested: &RequestPartition,
) -> Result<Deleted, ErrorCode> {
    if topic.name.is_internal() {
        return Err(ErrorCode::InvalidTopicException);
    }

    let not_here =
        || cx.node.metadata.missing_replica_error(Some(topic), requested.partition_index);
    let partition = topic.partition(requested.partition_index).ok_or_else(not_here)?;
    // As in Kafka, a topic with only `cleanup.policy=compact` is protected, because old records may
    // be the latest values of their keys.
    let is_compact_only =
        partition.with_log(|log| log.config().topic.compact && !log.config().topic.delete);
    if is_compact_only.ok_or_else(not_here)? && !cx.is_operator() {
        return Err(ErrorCode::PolicyViolation);
    }

    // An operator has moved the offsets of share groups first, even of those with members.
    if cx.is_operator() {
        cx.node.share_service.revalidate(partition);
    }

    let before = match requested.offset {
        HIGH_WATERMARK => None,
        offset => Some(Offset::new(offset).ok_or(ErrorCode::OffsetOutOfRange)?),
    };
    match partition.delete_records(before) {
        Ok(start) => Ok((Arc::clone(partition), start)),
        // The records are already deleted, which counts as a success.
        Err(DeleteRecordsError::OutOfRange { before, start, .. }) if before < start => {
            Ok((Arc::clone(partition), start))
        }
        Err(error) => Err(to_wire::delete_records(&error)),
    }
}
