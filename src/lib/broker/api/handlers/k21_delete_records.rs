//! Key 21, DeleteRecords: advances the log start offset of partitions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::access::AclOperation;
use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::storage::partition::{DeleteRecordsError, Partition, ReadBarrier, Reader};
use crate::broker::storage::partitions::Topic;
use crate::broker::storage::watch::Waiter;
use crate::broker::to_wire;
#[cfg(test)]
use crate::host::simulated::probes::PlantedBug;
use crate::log::FolderError;
use crate::os::is_disk_full;
use crate::types::Offset;
use crate::wire::api::k21_delete_records::{
    DeleteRecordsRequest, DeleteRecordsResponse, RequestPartition, ResponsePartition, ResponseTopic,
};
use crate::wire::api::k30006_broker_report::TrimmedLog;
use crate::wire::error::ErrorCode;

use super::merged;

/// The offset that selects the high watermark.
const HIGH_WATERMARK: i64 = -1;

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
    // The high watermark must include the records that were acknowledged before this request.
    let mut barrier = ReadBarrier::default();
    for topic in &request.topics {
        let Some(known) = table.topic(&topic.name) else { continue };
        let indexes: BTreeSet<i32> = topic.partitions.iter().map(|it| it.partition_index).collect();
        for partition in indexes.into_iter().filter_map(|index| known.partition(index)) {
            barrier.add(partition);
        }
    }
    let synced = if barrier.pass().await { Ok(()) } else { Err(ErrorCode::RequestTimedOut) };

    let mut started = Vec::new();
    for topic in merged(
        request.topics,
        |topic| topic.name.clone(),
        |first, repeat| first.partitions.extend(repeat.partitions),
    ) {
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
        started.push((topic.name, partitions));
    }

    let is_any =
        started.iter().flat_map(|(_, partitions)| partitions).any(|(_, deleted)| deleted.is_ok());
    let checkpointed = if is_any { checkpoint(cx).await } else { Ok(()) };
    let mut unconfirmed = Vec::new();
    let mut results = Vec::new();
    for (name, started) in started {
        let mut partitions = Vec::with_capacity(started.len());
        for (partition_index, deleted) in started {
            let replicated = match deleted.and_then(|deleted| checkpointed.map(|()| deleted)) {
                Ok((partition, start)) => wait(&partition, start, deadline).await,
                Err(code) => Err(code),
            };
            if let Ok((_, Some(trim))) = &replicated {
                unconfirmed.push(trim.clone());
            }
            partitions.push((partition_index, replicated));
        }
        results.push((name, partitions));
    }

    let recorded = record(cx, unconfirmed, deadline).await;
    let mut response = DeleteRecordsResponse::default();
    for (name, results) in results {
        let mut partitions = Vec::with_capacity(results.len());
        for (partition_index, replicated) in results {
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
        response.topics.push(ResponseTopic { name, partitions });
    }
    response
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
        Some(FolderError::Io { source, .. }) if is_disk_full(&source) => Ok(()),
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
) -> Result<(Offset, Option<TrimmedLog>), ErrorCode> {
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
) -> Result<(Arc<Partition>, Offset), ErrorCode> {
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
