//! Turns what was read from a partition into its part of the response.

use crate::broker::api::context::Context;
use crate::broker::partition::LeaderCompaction;
use crate::broker::replica::ReplicaError;
use crate::broker::storage::partition::{FetchResult, PartitionReadError};
use crate::broker::to_wire;
use crate::os::{FileSlice, SENDFILE_BYTES_MIN};
use crate::protocol::api::k01_fetch::{
    ResponseAbortedTransaction, ResponseCurrentLeader, ResponseDivergingEpoch, ResponsePartition,
};
use crate::protocol::codec::Records;
use crate::protocol::error::ErrorCode;
use crate::types::BrokerId;

use super::{COPIED_BYTES_MAX, CURRENT_LEADER_VERSION, PartitionResult, error_partition};

/// Collects the records of one response.
pub(super) struct RecordsCollector<'a> {
    pub(super) cx: &'a Context,
    /// The file regions that the connection sends.
    pub(super) slices: Vec<FileSlice>,
    /// The size of the records that were copied into the response.
    pub(super) copied_len: usize,
}

impl RecordsCollector<'_> {
    /// Returns the `records` field for a slice. If the slice is unreadable, reports that and
    /// returns `None`.
    fn add(&mut self, slice: FileSlice) -> Option<Records> {
        match response_records(&slice, &mut self.slices, &mut self.copied_len) {
            Ok(records) => Some(records),
            Err(error) => {
                self.cx.node.partitions.faults().send_failed(&slice, error);
                None
            }
        }
    }
}

pub(super) fn partition_response(
    version: i16,
    index: i32,
    result: PartitionResult,
    collector: &mut RecordsCollector<'_>,
) -> ResponsePartition {
    match result {
        // Kafka sends an empty list here and null for other errors. Both mean none.
        PartitionResult::Unknown(code) => ResponsePartition {
            aborted_transactions: Some(Vec::new()),
            ..error_partition(index, code)
        },
        PartitionResult::Failed(error) => failed_partition(version, index, &error),
        PartitionResult::Read(fetched, compaction) => {
            fetched_partition(index, *fetched, compaction, collector)
        }
        PartitionResult::Redirected(fetched, preferred_replica) => ResponsePartition {
            preferred_read_replica: preferred_replica.get(),
            ..fetched_partition(index, *fetched, None, collector)
        },
    }
}

/// Builds the response for a successful read.
fn fetched_partition(
    index: i32,
    fetched: FetchResult,
    compaction: Option<LeaderCompaction>,
    collector: &mut RecordsCollector<'_>,
) -> ResponsePartition {
    let records = match fetched.slice {
        Some(slice) => collector.add(slice),
        None => Some(Records::EMPTY),
    };
    let Some(records) = records else {
        return error_partition(index, ErrorCode::KafkaStorageError);
    };

    let aborted = fetched.aborted.map(|aborted| {
        let entries = aborted.into_iter();
        entries
            .map(|txn| ResponseAbortedTransaction {
                producer_id: txn.producer_id,
                first_offset: txn.first,
            })
            .collect()
    });
    let diverging_epoch = match fetched.diverging {
        Some((epoch, end)) => ResponseDivergingEpoch { epoch: epoch.get(), end_offset: end.get() },
        None => ResponseDivergingEpoch::default(),
    };
    ResponsePartition {
        partition_index: index,
        high_watermark: fetched.high_watermark.get(),
        last_stable_offset: fetched.last_stable.get(),
        log_start_offset: fetched.log_start.get(),
        aborted_transactions: aborted,
        diverging_epoch,
        snapshot_id: compaction.map(LeaderCompaction::encode).unwrap_or_default(),
        records,
        ..ResponsePartition::default()
    }
}

/// Copies a small slice that is in the page cache into the response. Any other slice is left to the
/// connection, which can wait for the disk without blocking its thread.
pub(in crate::broker::api::handlers) fn response_records(
    slice: &FileSlice,
    slices: &mut Vec<FileSlice>,
    copied: &mut usize,
) -> std::io::Result<Records> {
    let bytes_len = slice.bytes_len;
    if bytes_len < SENDFILE_BYTES_MIN
        && *copied < COPIED_BYTES_MAX
        && let Some(bytes) = slice.to_vec_cached()?
    {
        *copied += bytes_len;
        return Ok(Records::Here(bytes.into()));
    }
    slices.push(slice.clone());
    Ok(Records::Elsewhere {
        slot: u32::try_from(slices.len() - 1).expect("far fewer partitions fit into a frame"),
        bytes_len,
    })
}

fn failed_partition(version: i16, index: i32, error: &PartitionReadError) -> ResponsePartition {
    let mut result = error_partition(index, to_wire::read(error));
    if let PartitionReadError::Rejected(
        ReplicaError::NotLeader { leader, epoch } | ReplicaError::Fenced { leader, current: epoch },
    ) = error
        && version >= CURRENT_LEADER_VERSION
    {
        result.current_leader = ResponseCurrentLeader {
            leader_id: leader.map_or(-1, BrokerId::get),
            leader_epoch: epoch.get(),
        };
    }
    result
}
