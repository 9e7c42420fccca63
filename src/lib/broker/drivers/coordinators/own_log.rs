//! A partition of a topic that the broker keeps for itself, as its coordinator reads and writes it over one leadership.
//! Owns how records become committed; must never know what they mean.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;

use crate::broker::storage::partition::{Partition, PartitionReadError, WriteError, Written};
use crate::broker::telemetry::notices::Notice;
use crate::controller::ClusterImage;
use crate::log::{ReadError, ValidBatch};
use crate::replica::{Acks, Outcome, Refusal};
use crate::types::{Clock as _, LeaderEpoch, Offset, SystemClock, WallMs, limits};
use crate::wire::codec::DecodeError;
use crate::wire::records::{Attributes, BatchBuilder, BatchHeader, BatchOptions, BatchView, ProducerStamp, RecordError, split_batches};

use super::CoordinatorRuntime;

/// How long a coordinator waits before it looks again whether its log is committed, in milliseconds.
const SETTLE_MS: u64 = 100;
/// How much is read at a time, in bytes.
const READ_BYTES: usize = 1 << 20;

/// The partition, where this node leads it under that epoch.
pub struct OwnLog {
    partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    /// Whether a read has failed for a reason that may pass, unlike damage.
    pub(super) has_failed_for_now: AtomicBool,
}

/// What became of an append by the time it returns.
pub enum Stored {
    /// Every replica in sync has it.
    Committed,
    /// It has to be waited for, by [`OwnLog::committed_at_last`].
    Waits(Written),
}

/// Why records are not committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotStored {
    /// This node does not lead the partition any more.
    NotLeader,
    /// Too few replicas, or not in time. It may be committed later all the same.
    NotReplicated,
    /// The disk refused.
    Storage,
}

impl OwnLog {
    /// The log of a leadership.
    pub fn new(partition: Arc<Partition>, leader_epoch: LeaderEpoch) -> OwnLog {
        OwnLog { partition, leader_epoch, has_failed_for_now: AtomicBool::new(false) }
    }

    /// The epoch of the leadership.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// The log end offset, unless the partition is offline.
    pub fn end(&self) -> Option<Offset> {
        self.partition.with_log(|log| log.end())
    }

    /// Whether it is this partition in this leadership.
    pub fn is_over(&self, partition: &Arc<Partition>, leader_epoch: LeaderEpoch) -> bool {
        Arc::ptr_eq(&self.partition, partition) && self.leader_epoch == leader_epoch
    }

    /// Whether it is this partition in a later leadership.
    pub fn is_after(&self, partition: &Arc<Partition>, leader_epoch: LeaderEpoch) -> bool {
        Arc::ptr_eq(&self.partition, partition) && leader_epoch < self.leader_epoch
    }

    /// Whether this node leads it, and may act as its leader at this moment.
    pub fn is_present(&self) -> bool {
        self.partition.marks(Some(self.leader_epoch)).is_ok()
    }

    /// Whether the leadership lasts, as far as is known: also while this node is cut off from the others, and does not act as a leader.
    pub fn is_lasting(&self) -> bool {
        let is_its_own = |(_, epoch)| epoch == self.leader_epoch;
        self.partition.leader().is_some_and(is_its_own) && self.partition.with_log(|_| ()).is_some()
    }

    /// Whether this node leads the partition at this moment, under whichever epoch.
    pub fn is_led_here(&self) -> bool {
        self.partition.marks(None).is_ok()
    }

    /// Whether the image is one of this leadership's time: partitions follow an image before it is shown.
    pub fn is_shown_in(&self, image: &ClusterImage) -> bool {
        let at = self.partition.tp();
        let shown = image.topic(at.topic.as_str()).and_then(|topic| topic.partition(at.partition));
        shown.is_some_and(|shown| self.leader_epoch == shown.leader_epoch)
    }

    /// Waits until all that the log holds now is committed: what an earlier leader acknowledged is among that, though this node may not know
    /// it yet, and what is not must not be shown before it is. Returns whether this node leads it that long.
    pub async fn settle(&self, clock: &SystemClock) -> bool {
        let Ok(marks) = self.partition.marks(Some(self.leader_epoch)) else { return false };
        while self.partition.high_watermark() < marks.log_end {
            let tick = clock.tick();
            match self.partition.committed(marks.log_end, self.leader_epoch, tick, tick.plus_ms(SETTLE_MS)).await {
                Outcome::Committed | Outcome::TimedOut => (),
                Outcome::TooFewInSync => tokio::time::sleep(Duration::from_millis(SETTLE_MS)).await,
                Outcome::LeaderChanged => return false,
            }
            if !self.is_present() {
                return false;
            }
        }
        true
    }

    /// Passes the batch header, key and value of each record to `apply`, which returns `Ok(None)` for an unknown record type. Blocks.
    ///
    /// Undecodable records are skipped and logged. A newer version of a known record fails the load instead: it holds valid state, which
    /// this node would overwrite. Returns `None` if the load fails.
    pub fn replay(
        &self,
        runtime: &CoordinatorRuntime,
        mut apply: impl FnMut(&BatchHeader, &Bytes, Option<&Bytes>) -> Result<Option<()>, DecodeError>,
    ) -> Option<()> {
        let (notices, tp) = (runtime.partitions.notices(), self.partition.tp());
        let (mut count, mut first_skipped) = (0, None);
        self.replay_batches(runtime, |batch| {
            let unpacked = batch.unpack(limits::UNCOMPRESSED_BYTES_MAX)?;
            for record in unpacked.records() {
                let record = record?;
                let (at, key) = (unpacked.offset_of(&record), Bytes::copy_from_slice(record.key.unwrap_or_default()));
                let why = match apply(batch.header(), &key, record.value.map(Bytes::copy_from_slice).as_ref()) {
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
        let tell = |why: String| {
            runtime
                .partitions
                .notices()
                .log_once(&Notice::Coordinator { folder: runtime.partitions.folder().partition(self.partition.tp()), why })
        };
        let mut at = self.partition.marks(None).ok()?.log_start;
        loop {
            let bytes = match self.partition.read_copy(at, READ_BYTES) {
                Ok(Some(bytes)) => bytes,
                Ok(None) => return Some(()),
                Err(PartitionReadError::Read(ReadError::Damaged { .. })) => {
                    tell(format!("the batch at offset {at} is corrupt"));
                    return None;
                }
                Err(PartitionReadError::Read(ReadError::Io(error))) => {
                    runtime.partitions.note_unreadable(&self.partition, &error);
                    self.has_failed_for_now.store(true, Ordering::SeqCst);
                    return None;
                }
                Err(_) => return None,
            };
            // A read ends with whole batches.
            for batch in split_batches(&bytes) {
                let batch = batch.and_then(|batch| batch.check_crc().map(|()| batch));
                let Ok(batch) = batch else {
                    self.partition.with_log(|log| log.suspect(at..log.end()));
                    self.has_failed_for_now.store(true, Ordering::SeqCst);
                    return None;
                };
                visit(&batch).map_err(|error| tell(format!("cannot read the batch at offset {at}: {error}"))).ok()??;
                at = at.max(Offset::new(batch.header().last_offset())?.next());
            }
        }
    }

    /// Appends a batch. To be called under the coordinator's lock, so that the log has the order of its steps.
    pub fn append(&self, runtime: &CoordinatorRuntime, batch: &ValidBatch) -> Result<Stored, WriteError> {
        match self.partition.append_under(Some(self.leader_epoch), batch, Acks::All, runtime.clock.tick(), runtime.clock.wall())? {
            written if !written.must_wait(Acks::All) => Ok(Stored::Committed),
            written => Ok(Stored::Waits(written)),
        }
    }

    /// Waits for the disk and for the other replicas, not longer than an operator allows.
    pub async fn committed(&self, runtime: &CoordinatorRuntime, written: &Written) -> Result<(), NotStored> {
        let deadline = runtime.clock.tick().plus_ms(runtime.metadata.config().offsets_commit_timeout_ms);
        let end = written.end();
        if written.needs_flush && !runtime.flushes.begin(&self.partition, end, runtime.clock.wall()).succeeds().await {
            return Err(NotStored::Storage);
        }
        match self.partition.committed(end, written.epoch, runtime.clock.tick(), deadline).await {
            Outcome::Committed => Ok(()),
            Outcome::TooFewInSync | Outcome::TimedOut => Err(NotStored::NotReplicated),
            Outcome::LeaderChanged => Err(NotStored::NotLeader),
        }
    }

    /// Waits until it is committed, however long that takes; `late` hears why nobody else is to wait so long. Returns whether it
    /// came to that under this leadership: what stands in the log comes to count also where the node was cut off meanwhile.
    pub async fn committed_at_last(&self, runtime: &CoordinatorRuntime, written: Written, late: impl FnOnce(NotStored)) -> bool {
        let end = written.end();
        let Err(why) = self.committed(runtime, &written).await else { return true };
        late(why);
        if why == NotStored::Storage {
            // The high watermark knows nothing of a flush that failed, and the log takes nothing that would say otherwise.
            return false;
        }
        while self.partition.high_watermark() < end && self.is_lasting() {
            tokio::time::sleep(Duration::from_millis(SETTLE_MS)).await;
        }
        self.is_lasting()
    }
}

/// Records as one batch, of a producer's transaction if one is given. `None` if they are more than a batch may hold.
pub fn batch_of(records: impl Iterator<Item = (Bytes, Option<Bytes>)>, wall: WallMs, within: Option<ProducerStamp>) -> Option<ValidBatch> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    if let Some(producer) = within {
        builder.set_producer(producer);
        builder.set_attributes(Attributes::default().transactional());
    }
    for (key, value) in records {
        if limits::COORDINATOR_BATCH_BYTES_MAX < builder.bytes_len() + key.len() + value.as_ref().map_or(0, Bytes::len) {
            return None;
        }
        builder.append(wall.0, Some(&key), value.as_deref(), &[]).ok()?;
    }
    Some(ValidBatch::trusted(Bytes::from(builder.finish())).expect("our own batch is well-formed"))
}

impl From<&WriteError> for NotStored {
    fn from(error: &WriteError) -> NotStored {
        match error {
            WriteError::Refused(Refusal::TooFewInSync { .. }) => NotStored::NotReplicated,
            WriteError::Append(_) => NotStored::Storage,
            WriteError::Refused(
                Refusal::NotLeader { .. }
                | Refusal::Fenced { .. }
                | Refusal::UnknownEpoch { .. }
                | Refusal::StaleReplica { .. }
                | Refusal::MarkBehind { .. },
            )
            | WriteError::Gone => NotStored::NotLeader,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A group's record holds what all of its members say, and each may say 100 MiB.
    #[test]
    fn no_batch_is_larger_than_followers_take() {
        let record = |bytes_len| (Bytes::from_static(b"g"), Some(Bytes::from(vec![0; bytes_len])));
        assert!(batch_of([record(1 << 20)].into_iter(), WallMs(0), None).is_some());
        assert!(batch_of([record(1 << 20), record(limits::COORDINATOR_BATCH_BYTES_MAX - 1)].into_iter(), WallMs(0), None).is_none());
    }
}
