//! A coordinator's access to its partition of an internal topic: replaying it, appending to it, and
//! waiting for commits.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;

use crate::broker::controller::ClusterImage;
use crate::broker::log::{ReadError, ValidBatch};
use crate::broker::replica::{Acks, Outcome, ReplicaError};
use crate::broker::storage::partition::{Partition, PartitionReadError, WriteError, Written};
use crate::broker::telemetry::notices::Notice;
#[cfg(test)]
use crate::host::simulated::probes::PlantedBug;
use crate::protocol::codec::DecodeError;
use crate::protocol::records::{
    Attributes, BatchBuilder, BatchHeader, BatchOptions, BatchView, ProducerStamp, RecordError,
    split_batches,
};
use crate::types::{Clock as _, LeaderEpoch, Offset, SystemClock, WallMs, limits};

use super::CoordinatorRuntime;

/// How often a coordinator checks whether its records are committed.
const COMMIT_POLL_MS: u64 = 100;
/// The size of each read during a replay.
const READ_BYTES: usize = 1 << 20;

/// The result of replaying one record. `Ok(None)` means that its type is unknown.
type Applied = Result<Option<()>, DecodeError>;

/// A partition that this node leads, bound to one leader epoch.
pub struct CoordinatorLog {
    partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    /// Whether a read has failed in a way that a retry may fix.
    pub(super) has_transient_error: AtomicBool,
}

/// The state of an append when the call returns.
pub enum AppendStatus {
    /// All in-sync replicas have the records.
    Committed,
    /// The records await a flush or replication. See [`CoordinatorLog::wait_for_outcome`].
    Pending(Written),
}

/// Why records are not committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitError {
    /// This node no longer leads the partition.
    NotLeader,
    /// The ISR is too small, or replication timed out. The records may still be committed later.
    NotReplicated,
    /// The write or the flush failed.
    Storage,
}

impl CoordinatorLog {
    pub fn new(partition: Arc<Partition>, leader_epoch: LeaderEpoch) -> CoordinatorLog {
        CoordinatorLog { partition, leader_epoch, has_transient_error: AtomicBool::new(false) }
    }

    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// The log end offset, unless the partition is offline.
    pub fn end(&self) -> Option<Offset> {
        self.partition.with_log(|log| log.end())
    }

    /// Returns whether this log is for that partition and leader epoch.
    pub fn is_for(&self, partition: &Arc<Partition>, leader_epoch: LeaderEpoch) -> bool {
        Arc::ptr_eq(&self.partition, partition) && self.leader_epoch == leader_epoch
    }

    /// Returns whether this log is for that partition and a later leader epoch.
    pub fn is_newer_than(&self, partition: &Arc<Partition>, leader_epoch: LeaderEpoch) -> bool {
        Arc::ptr_eq(&self.partition, partition) && self.leader_epoch > leader_epoch
    }

    /// Returns whether this node can act as the leader in this epoch right now.
    pub fn is_active(&self) -> bool {
        self.partition.offsets(Some(self.leader_epoch)).is_ok()
    }

    /// Returns whether the epoch is still current as far as this node knows. Unlike
    /// [`CoordinatorLog::is_active`], this holds during isolation.
    pub fn is_current(&self) -> bool {
        let is_same_epoch = |(_, epoch)| epoch == self.leader_epoch;
        self.partition.leader().is_some_and(is_same_epoch)
            && self.partition.with_log(|_| ()).is_some()
    }

    /// Returns whether this node can act as the leader right now, in any epoch.
    pub fn is_leader(&self) -> bool {
        self.partition.offsets(None).is_ok()
    }

    /// Returns whether `image` has this leader epoch. It may not yet, because partitions are
    /// updated before an image is published.
    pub fn is_published_in(&self, image: &ClusterImage) -> bool {
        let at = self.partition.tp();
        let published =
            image.topic(at.topic.as_str()).and_then(|topic| topic.partition(at.partition));
        published.is_some_and(|published| self.leader_epoch == published.leader_epoch)
    }

    /// Waits until all records now in the log are committed. Returns `false` if this node stops
    /// leading first.
    ///
    /// An earlier leader may have acknowledged records above this node's high watermark, so they
    /// must be loaded. Records that are not committed must not become visible.
    pub async fn wait_until_committed(&self, clock: &SystemClock) -> bool {
        let Ok(offsets) = self.partition.offsets(Some(self.leader_epoch)) else { return false };
        #[cfg(test)]
        if PlantedBug::UncommittedLogServed.is_planted() {
            return true;
        }
        while self.partition.high_watermark() < offsets.log_end {
            let tick = clock.tick();
            let deadline = tick.plus_ms(COMMIT_POLL_MS);
            match self.partition.committed(offsets.log_end, self.leader_epoch, tick, deadline).await
            {
                Outcome::Committed | Outcome::TimedOut => (),
                Outcome::LeaderChanged if !self.is_active() => return false,
                // A log whose sync has failed ends every wait at once, although it still leads.
                Outcome::TooFewInSync | Outcome::LeaderChanged => {
                    tokio::time::sleep(Duration::from_millis(COMMIT_POLL_MS)).await
                }
            }
            if !self.is_active() {
                return false;
            }
        }
        true
    }

    /// Passes the batch header, key and value of each record to `apply`, which returns `Ok(None)`
    /// for an unknown record type. Blocks.
    ///
    /// Undecodable records are skipped and logged. A newer version of a known record fails the load
    /// instead: it holds valid state, which this node would overwrite. Returns `None` if the load
    /// fails.
    pub fn replay(
        &self,
        runtime: &CoordinatorRuntime,
        mut apply: impl FnMut(&BatchHeader, &Bytes, Option<&Bytes>) -> Applied,
    ) -> Option<()> {
        let notices = runtime.partitions.notices();
        let tp = self.partition.tp();
        let mut count = 0;
        let mut first_skipped = None;
        self.replay_batches(runtime, |batch| {
            let decompressed = batch.decompress(limits::UNCOMPRESSED_BYTES_MAX)?;
            for record in decompressed.records() {
                let record = record?;
                let at = decompressed.offset_of(&record);
                let key = Bytes::copy_from_slice(record.key.unwrap_or_default());
                let value = record.value.map(Bytes::copy_from_slice);
                let why = match apply(batch.header(), &key, value.as_ref()) {
                    Ok(Some(())) => continue,
                    Ok(None) => "unknown record type or invalid field".to_owned(),
                    Err(DecodeError::UnsupportedVersion { version, .. }) if version > 0 => {
                        notices.log_once(&Notice::NewerRecord { tp: tp.clone(), at, version });
                        return Ok(None);
                    }
                    Err(error) => error.to_string(),
                };
                count += 1;
                first_skipped.get_or_insert((at, why));
            }
            Ok(Some(()))
        })?;

        if let Some((at, why)) = first_skipped {
            notices.log_once(&Notice::SkippedRecords { tp: tp.clone(), count, at, why });
        }
        Some(())
    }

    /// Visits the batches in order, until `visit` fails or returns `None`. Logs any corruption.
    fn replay_batches(
        &self,
        runtime: &CoordinatorRuntime,
        mut visit: impl FnMut(&BatchView<'_>) -> Result<Option<()>, RecordError>,
    ) -> Option<()> {
        let log_failure = |why: String| {
            runtime.partitions.notices().log_once(&Notice::CoordinatorLoadFailed {
                dir: runtime.partitions.dir().partition(self.partition.tp()),
                why,
            })
        };

        let mut at = self.partition.offsets(None).ok()?.log_start;
        loop {
            let bytes = match self.partition.read_copy(at, READ_BYTES) {
                Ok(Some(bytes)) => bytes,
                Ok(None) => return Some(()),
                Err(PartitionReadError::Read(ReadError::Damaged { .. })) => {
                    log_failure(format!("the batch at offset {at} is corrupt"));
                    return None;
                }
                Err(PartitionReadError::Read(ReadError::Io(error))) => {
                    runtime.partitions.report_read_error(&self.partition, &error);
                    self.has_transient_error.store(true, Ordering::SeqCst);
                    return None;
                }
                Err(_) => return None,
            };
            // A read returns only complete batches.
            for batch in split_batches(&bytes) {
                let batch = batch.and_then(|batch| batch.check_crc().map(|()| batch));
                let Ok(batch) = batch else {
                    self.partition.with_log(|log| log.suspect(at..log.end()));
                    self.has_transient_error.store(true, Ordering::SeqCst);
                    return None;
                };
                match visit(&batch) {
                    Ok(Some(())) => (),
                    Ok(None) => return None,
                    Err(error) => {
                        log_failure(format!("cannot read the batch at offset {at}: {error}"));
                        return None;
                    }
                }
                at = at.max(Offset::new(batch.header().last_offset())?.next());
            }
        }
    }

    /// Appends a batch. Call it under the coordinator's lock, so that records are in the order of
    /// the state machine's steps.
    pub fn append(
        &self,
        runtime: &CoordinatorRuntime,
        batch: &ValidBatch,
    ) -> Result<AppendStatus, WriteError> {
        let tick = runtime.clock.tick();
        let now = runtime.clock.wall();
        let written =
            self.partition.append_under(Some(self.leader_epoch), batch, Acks::All, tick, now)?;
        if written.must_wait(Acks::All) {
            Ok(AppendStatus::Pending(written))
        } else {
            Ok(AppendStatus::Committed)
        }
    }

    /// Waits for the flush and for replication, up to `offsets.commit.timeout.ms`.
    pub async fn committed(
        &self,
        runtime: &CoordinatorRuntime,
        written: &Written,
    ) -> Result<(), CommitError> {
        let deadline =
            runtime.clock.tick().plus_ms(runtime.metadata.config().offsets_commit_timeout_ms);
        let end = written.end();
        if written.needs_flush {
            let flush = runtime.flushes.begin(&self.partition, end, runtime.clock.wall());
            if !flush.succeeds().await {
                return Err(CommitError::Storage);
            }
        }
        match self.partition.committed(end, written.epoch, runtime.clock.tick(), deadline).await {
            Outcome::Committed => Ok(()),
            Outcome::TooFewInSync | Outcome::TimedOut => Err(CommitError::NotReplicated),
            Outcome::LeaderChanged => Err(CommitError::NotLeader),
        }
    }

    /// Waits without a timeout until the records are committed or the leader epoch ends, and
    /// returns whether they are committed. The wait continues during isolation.
    ///
    /// If [`CoordinatorLog::committed`] fails first, `on_late` gets the reason, so that waiting
    /// clients get a response.
    pub async fn wait_for_outcome(
        &self,
        runtime: &CoordinatorRuntime,
        written: Written,
        on_late: impl FnOnce(CommitError),
    ) -> bool {
        let end = written.end();
        let Err(why) = self.committed(runtime, &written).await else { return true };
        on_late(why);
        if why == CommitError::Storage {
            // The high watermark does not reflect a failed flush, and the log accepts no further
            // records that could undo these.
            return false;
        }
        while self.partition.high_watermark() < end && self.is_current() {
            tokio::time::sleep(Duration::from_millis(COMMIT_POLL_MS)).await;
        }
        self.is_current()
    }
}

/// Encodes records as one batch, which is transactional if `producer` is set. Returns `None` if
/// they exceed the batch size limit.
pub fn encode_batch(
    records: impl Iterator<Item = (Bytes, Option<Bytes>)>,
    wall: WallMs,
    within: Option<ProducerStamp>,
) -> Option<ValidBatch> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    if let Some(producer) = within {
        builder.set_producer(producer);
        builder.set_attributes(Attributes::default().transactional());
    }
    for (key, value) in records {
        if builder.bytes_len() + key.len() + value.as_ref().map_or(0, Bytes::len)
            > limits::COORDINATOR_BATCH_BYTES_MAX
        {
            return None;
        }
        builder.append(wall.0, Some(&key), value.as_deref(), &[]).ok()?;
    }
    Some(ValidBatch::trusted(Bytes::from(builder.finish())).expect("our own batch is well-formed"))
}

impl From<&WriteError> for CommitError {
    fn from(error: &WriteError) -> CommitError {
        match error {
            WriteError::Rejected(ReplicaError::TooFewInSync { .. }) => CommitError::NotReplicated,
            WriteError::Append(_) => CommitError::Storage,
            WriteError::Rejected(
                ReplicaError::NotLeader { .. }
                | ReplicaError::Fenced { .. }
                | ReplicaError::UnknownEpoch { .. }
                | ReplicaError::StaleReplica { .. }
                | ReplicaError::HighWatermarkBehind { .. },
            )
            | WriteError::Gone => CommitError::NotLeader,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A group's record contains the metadata of all members, and each member can send 100 MiB.
    #[test]
    fn batch_size_is_limited_to_what_followers_accept() {
        let record = |bytes_len| (Bytes::from_static(b"g"), Some(Bytes::from(vec![0; bytes_len])));
        assert!(encode_batch([record(1 << 20)].into_iter(), WallMs(0), None).is_some());
        assert!(
            encode_batch(
                [record(1 << 20), record(limits::COORDINATOR_BATCH_BYTES_MAX - 1)].into_iter(),
                WallMs(0),
                None
            )
            .is_none()
        );
    }
}
