//! Key 2, ListOffsets: looks up offsets by timestamp, or by a special value such as earliest or
//! latest.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::log::TimedOffset;
use crate::broker::storage::partition::{Isolation, Partition, PartitionReadError, ReadBarrier};
use crate::broker::storage::partitions::Table;
use crate::broker::to_wire;
use crate::protocol::api::k02_list_offsets::{
    ListOffsetsRequest, ListOffsetsResponse, RequestPartition, ResponsePartition, ResponseTopic,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::{LeaderEpoch, Offset, WallMs};

/// First version that knows OFFSET_NOT_AVAILABLE (KIP-207).
const NOT_AVAILABLE_VERSION: i16 = 5;

/// The replica id that queries any replica, not only the leader (Kafka's
/// `ListOffsetsRequest.DEBUGGING_REPLICA_ID`).
const DEBUGGING_REPLICA_ID: i32 = -2;

/// The meaning of the `timestamp` field. Negative values are defined in Kafka's
/// `ListOffsetsRequest.java`.
enum OffsetQuery {
    Latest,
    Earliest,
    MaxTimestamp,
    /// The same as `Earliest`, because klog stores the whole log locally.
    EarliestLocal,
    /// An offset in tiered storage, which klog does not have.
    Tiered,
    Time(WallMs),
}

impl OffsetQuery {
    /// Returns `None` if the value is unknown, or needs a later request version.
    fn read(timestamp: i64, version: i16) -> Option<OffsetQuery> {
        let (since, query) = match timestamp {
            -1 => (1, OffsetQuery::Latest),
            -2 => (1, OffsetQuery::Earliest),
            -3 => (7, OffsetQuery::MaxTimestamp),
            -4 => (8, OffsetQuery::EarliestLocal),
            -5 => (9, OffsetQuery::Tiered),
            -6 => (11, OffsetQuery::Tiered),
            time if time >= 0 => (1, OffsetQuery::Time(WallMs(time))),
            _ => return None,
        };
        (version >= since).then_some(query)
    }
}

/// The timestamp, offset and leader epoch that a lookup found.
type LookupResult = Option<(Option<i64>, Offset, Option<LeaderEpoch>)>;

/// A partition index and a topic name. The index comes first, because it is cheaper to compare than
/// a long name.
type PartitionKey<'a> = (i32, &'a str);

/// Returns one result per partition. A partition that is named twice gets INVALID_REQUEST.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: ListOffsetsRequest,
) -> ListOffsetsResponse {
    let visibility = Visibility::of(cx, &request);
    let (distinct, repeated) = partition_keys(&request);
    let table = cx.node.partitions.table();
    let barrier = read_barrier(&table, &distinct);
    let is_synced = matches!(visibility, Visibility::Follower) || barrier.pass().await;

    let mut reported = BTreeSet::new();
    let mut response = ListOffsetsResponse::default();
    for topic in &request.topics {
        let denied = cx.may(AclOperation::Describe, AclResource::Topic(&topic.name)).err();
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for requested in &topic.partitions {
            let index = requested.partition_index;
            if let Some(code) = denied {
                partitions.push(failed(index, code));
                continue;
            }

            let key = (index, topic.name.as_str());
            if repeated.contains(&key) {
                if reported.insert(key) {
                    partitions.push(failed(index, ErrorCode::InvalidRequest));
                }
                continue;
            }

            let result = match find_replica(cx, &topic.name, index) {
                // The disk hangs, so the offsets would leave out acknowledged records.
                Ok(partition) if !is_synced && partition.synced().is_some() => {
                    failed(index, ErrorCode::LeaderNotAvailable)
                }
                Ok(partition) => {
                    list_partition(cx, partition, requested, version, visibility).await
                }
                Err(code) => failed(index, code),
            };
            partitions.push(result);
        }

        if !partitions.is_empty() {
            response.topics.push(ResponseTopic { name: topic.name.clone(), partitions });
        }
    }
    response
}

/// How much of the log the caller may see.
#[derive(Clone, Copy)]
enum Visibility {
    /// A client sees up to the high watermark or the last stable offset.
    Client(Isolation),
    /// A follower sees the whole log.
    Follower,
    /// A debugging client sees the whole log of any replica.
    Debugger,
}

impl Visibility {
    fn of(cx: &Context, request: &ListOffsetsRequest) -> Visibility {
        if cx.peer.is_some_and(|peer| peer.get() == request.replica_id) {
            Visibility::Follower
        } else if request.replica_id == DEBUGGING_REPLICA_ID {
            Visibility::Debugger
        } else if request.isolation_level == 1 {
            Visibility::Client(Isolation::Committed)
        } else {
            Visibility::Client(Isolation::Uncommitted)
        }
    }
}

/// Returns all partitions of a request, and those that it names more than once.
fn partition_keys(
    request: &ListOffsetsRequest,
) -> (BTreeSet<PartitionKey<'_>>, BTreeSet<PartitionKey<'_>>) {
    let mut distinct = BTreeSet::new();
    let mut repeated = BTreeSet::new();
    for topic in &request.topics {
        for partition in &topic.partitions {
            let key = (partition.partition_index, topic.name.as_str());
            if !distinct.insert(key) {
                repeated.insert(key);
            }
        }
    }
    (distinct, repeated)
}

/// Returns the syncs to wait for, so that the offsets include all acknowledged records.
fn read_barrier(table: &Table, partitions: &BTreeSet<PartitionKey<'_>>) -> ReadBarrier {
    let mut barrier = ReadBarrier::default();
    for (index, name) in partitions {
        if let Some(partition) = table.topic(name).and_then(|topic| topic.partition(*index)) {
            barrier.add(partition);
        }
    }
    barrier
}

/// Looks up this node's replica in the current table, which may have changed during a wait.
fn find_replica(cx: &Context, name: &str, index: i32) -> Result<Arc<Partition>, ErrorCode> {
    let table = cx.node.partitions.table();
    if let Some(partition) = table.topic(name).and_then(|topic| topic.partition(index)) {
        return Ok(Arc::clone(partition));
    }
    let table = cx.node.partitions.table();
    Err(cx.node.metadata.missing_replica_error(table.topic(name), index))
}

async fn list_partition(
    cx: &Context,
    partition: Arc<Partition>,
    requested: &RequestPartition,
    version: i16,
    visibility: Visibility,
) -> ResponsePartition {
    let index = requested.partition_index;
    let Some(query) = OffsetQuery::read(requested.timestamp, version) else {
        return failed(index, ErrorCode::UnsupportedVersion);
    };

    let current_epoch = LeaderEpoch::new(requested.current_leader_epoch);
    let found = match query {
        OffsetQuery::Latest
        | OffsetQuery::Earliest
        | OffsetQuery::EarliestLocal
        | OffsetQuery::Tiered => Some(find(&partition, query, current_epoch, visibility)),
        // A timestamp lookup may have to read from disk.
        OffsetQuery::MaxTimestamp | OffsetQuery::Time(_) => {
            cx.node
                .pools
                .lookups
                .run(move || find(&partition, query, current_epoch, visibility))
                .await
        }
    };
    match found {
        Some(Ok(found)) => {
            let (timestamp, offset, epoch) = found
                .map_or((None, None, None), |(timestamp, offset, epoch)| {
                    (timestamp, Some(offset), epoch)
                });
            ResponsePartition {
                partition_index: index,
                timestamp: timestamp.unwrap_or(-1),
                offset: offset.map_or(-1, Offset::get),
                leader_epoch: epoch.map_or(-1, LeaderEpoch::get),
                ..ResponsePartition::default()
            }
        }
        Some(Err(error)) => match to_wire::read(&error) {
            ErrorCode::OffsetNotAvailable if version < NOT_AVAILABLE_VERSION => {
                failed(index, ErrorCode::LeaderNotAvailable)
            }
            code => failed(index, code),
        },
        None => failed(index, ErrorCode::UnknownServerError),
    }
}

fn find(
    partition: &Partition,
    query: OffsetQuery,
    current_epoch: Option<LeaderEpoch>,
    visibility: Visibility,
) -> Result<LookupResult, PartitionReadError> {
    let offsets = match visibility {
        Visibility::Client(_) | Visibility::Follower => partition.offsets(current_epoch)?,
        Visibility::Debugger => partition.local_offsets(current_epoch)?,
    };
    let upper = match visibility {
        Visibility::Client(Isolation::Uncommitted) => offsets.high_watermark,
        Visibility::Client(Isolation::Committed) => offsets.last_stable,
        Visibility::Follower | Visibility::Debugger => offsets.log_end,
    };

    // A new leader whose high watermark may still be behind must not report a stale end or a
    // missing offset (KIP-207).
    let settled = || match visibility {
        Visibility::Client(_) => partition.check_high_watermark(),
        Visibility::Follower | Visibility::Debugger => Ok(()),
    };
    let timed = |found: Option<TimedOffset>| match found {
        Some(found) => Ok(Some((Some(found.timestamp), found.offset, found.epoch))),
        None => settled().map(|()| None).map_err(PartitionReadError::from),
    };
    match query {
        OffsetQuery::Latest => {
            settled()?;
            Ok(Some((None, upper, Some(offsets.leader_epoch))))
        }
        OffsetQuery::Earliest | OffsetQuery::EarliestLocal => {
            let epoch = partition
                .with_log(|log| log.epoch_at(offsets.log_start))
                .ok_or(PartitionReadError::Gone)?;
            Ok(Some((None, offsets.log_start, epoch.or(Some(offsets.leader_epoch)))))
        }
        OffsetQuery::MaxTimestamp => {
            timed(partition.with_uncached_log(|log, source| log.offset_of_max_time(upper, source))?)
        }
        OffsetQuery::Tiered => Ok(None),
        OffsetQuery::Time(at) => timed(
            partition.with_uncached_log(|log, source| log.offset_for_time(at, upper, source))?,
        ),
    }
}

fn failed(index: i32, code: ErrorCode) -> ResponsePartition {
    ResponsePartition {
        partition_index: index,
        error_code: code.code(),
        ..ResponsePartition::default()
    }
}
