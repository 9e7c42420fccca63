//! The storage of one partition, in Kafka's file formats: segments, indexes, producer
//! state, recovery, retention and compaction.
//!
//! The caller holds the partition's lock and passes in the time. Leadership and the high watermark
//! belong to [`crate::broker::replica`]. Slow work is returned as a job to run without the lock:
//! [`FlushJob`], [`CompactJob`], [`SpareJob`], [`crate::os::PrefaultJob`] and [`Removal`].

mod append;
mod compaction;
mod data_dir;
mod epochs;
mod error;
mod file_op;
mod integrity;
mod journal;
mod maintenance;
mod producers;
mod read;
mod recovery;
mod segment;
mod shutdown;
mod span;
#[cfg(test)]
pub(crate) mod tests;
mod topic_id;
mod validate;

use std::path::Path;
use std::sync::Arc;

use crate::config::{Compression, TimestampType, TopicConfig};
use crate::os::Appender;
use crate::protocol::records;
use crate::types::{LeaderEpoch, Offset, TopicId, TopicPartition, WallMs};

pub use append::Appended;
#[cfg(test)]
pub use compaction::job::COMPACTING;
pub use compaction::job::{CompactJob, Compacted, is_exchanging};
pub(crate) use compaction::removal_offset::RemovalBounds;
pub use data_dir::{Checkpoint, DataDir, DataDirError, FoundPartition, MetaProperties, Offsets};
pub use error::{AppendError, LogError, ReadError};
pub(crate) use integrity::audit::{
    accept_loss, audit, audit_data_dir, empty_batch, has_recorded_damage, recorded_start,
};
pub(crate) use integrity::health::{DamageReport, RepairStage};
pub(crate) use integrity::manifest::MANIFEST;
pub(crate) use integrity::refetch::{PeerRead, RepairSource};
pub(crate) use integrity::repair::RepairError;
pub(crate) use integrity::scrub::ScrubJob;
pub(crate) use journal::{
    CheckpointReason, Journal, JournalContents, JournalError, JournalFrame, SyncPlan, SyncPoint,
    Tail,
};
pub use maintenance::flush::{FlushJob, FlushResult};
pub use maintenance::housekeeping::Housekeeping;
pub use maintenance::removal::{Removal, set_stray_aside};
pub use producers::ProducerView;
pub use producers::proof::{TxnProof, VerificationGuard};
pub use producers::verification::EndTxn;
#[cfg(test)]
pub use read::Batches;
pub use read::{ReadBounds, ReadFrom, TimedOffset};
pub use recovery::listing::{SWAP_ENDING, SWAP_LEFT, allow_gaps, gaps_end};
pub use recovery::open::{RecoveryParams, is_too_far};
pub use segment::index::AbortedTxn;
pub use segment::spare::SpareJob;
pub use shutdown::Shutdown;
pub(crate) use span::Span;
pub use validate::{InvalidBatch, ValidBatch, ValidationConfig, validate, validate_within};

use append::AppendBuffer;
use epochs::Epochs;
use maintenance::truncate::TruncationState;
use producers::Producers;
use producers::verification::Verifications;
use segment::Segment;
use segment::spare::Spare;

/// The configuration of a log.
#[derive(Clone, Debug, PartialEq)]
pub struct LogConfig {
    /// The topic's effective config.
    pub topic: TopicConfig,
    /// `producer.id.expiration.ms`: how long the state of an idle producer is kept.
    pub producer_expiry_ms: i64,
}

impl LogConfig {
    /// Returns the validation rules for produced batches. `zstd_allowed` depends on the version of
    /// the Produce request.
    pub fn rules(&self, zstd_allowed: bool) -> ValidationConfig {
        let topic = &self.topic;
        ValidationConfig {
            message_bytes_max: topic.max_message_bytes as usize,
            segment_bytes_max: topic.segment_bytes as usize,
            keys_required: topic.compact,
            timestamp_type: match topic.timestamp_type {
                TimestampType::CreateTime => records::TimestampType::CreateTime,
                TimestampType::LogAppendTime => records::TimestampType::LogAppendTime,
            },
            timestamp_before_ms_max: topic.timestamp_before_max_ms.unwrap_or(i64::MAX),
            timestamp_after_ms_max: topic.timestamp_after_max_ms.unwrap_or(i64::MAX),
            compression: match topic.compression {
                Compression::Producer => None,
                Compression::None => Some((records::Compression::None, None)),
                Compression::Gzip { level } => Some((
                    records::Compression::Gzip,
                    level.and_then(|level| i32::try_from(level).ok()),
                )),
                Compression::Snappy => Some((records::Compression::Snappy, None)),
                Compression::Lz4 { level } => {
                    Some((records::Compression::Lz4, i32::try_from(level).ok()))
                }
                Compression::Zstd { level } => Some((records::Compression::Zstd, Some(level))),
            },
            zstd_allowed,
        }
    }
}

/// The log of one partition.
#[derive(Debug)]
pub struct Log {
    dir: Arc<Path>,
    tp: TopicPartition,
    topic_id: TopicId,
    config: Arc<LogConfig>,
    /// In offset order and never empty. The last one is the active segment.
    segments: Vec<Segment>,
    /// Writes to the active segment. Opened by the first append.
    appender: Option<Appender>,
    /// The preallocated file for the next segment.
    spare: Spare,
    start: Offset,
    end: Offset,
    /// All records below this offset are flushed.
    recovery_point: Offset,
    /// See [`Log::sealed_end`].
    sealed_end: Offset,
    epochs: Epochs,
    producers: Producers,
    /// When housekeeping last checked for expired producers.
    expiry_checked_at: WallMs,
    /// Transactions that are being verified with their coordinators.
    verifications: Verifications,
    /// The offset of the newest producer snapshot.
    snapshot_at: Option<Offset>,
    /// All records below this offset are compacted.
    cleaned_to: Offset,
    removal: compaction::removal_offset::RemovalState,
    /// Whether segments and producers may expire by the time that the caller passes.
    is_clock_trusted: bool,
    file_lag_ms: i64,
    /// The offset of the [`FileKind::Gapless`](segment::FileKind::Gapless) marker, if there is one.
    gapless_from: Option<Offset>,
    /// Counts truncations, which invalidate the results of jobs that started earlier.
    truncations_count: u64,
    truncation: TruncationState,
    /// The failure that closed the log for writing.
    poison: Option<String>,
    /// Batches that `end` includes but that are not in the active segment yet.
    buffer: AppendBuffer,
    /// Whether there was an append since the last housekeeping.
    has_new_appends: bool,
    last_flush: WallMs,
    /// The state at the last full flush.
    synced_state: Option<maintenance::flush::FlushState>,
    sync: journal::SyncState,
    /// See [`Log::has_journaled_file`].
    has_journaled_file: bool,
    /// Bytes appended since the last producer snapshot.
    bytes_since_snapshot: u64,
    integrity: integrity::health::Integrity,
}

impl Log {
    /// Returns the partition.
    pub fn tp(&self) -> &TopicPartition {
        &self.tp
    }

    /// Returns the topic id.
    pub fn topic_id(&self) -> TopicId {
        self.topic_id
    }

    /// Returns the partition directory.
    #[cfg(test)]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the current config.
    pub fn config(&self) -> &Arc<LogConfig> {
        &self.config
    }

    /// Replaces the config.
    pub fn set_config(&mut self, config: Arc<LogConfig>) {
        if let Some(appender) = &mut self.appender {
            appender.set_bytes_max(config.topic.segment_bytes.into());
        }
        self.config = config;
    }

    /// Pauses or resumes everything that expires by time.
    pub(crate) fn set_clock_trusted(&mut self, is_trusted: bool) {
        self.is_clock_trusted = is_trusted;
    }

    /// Sets how far the modification times of files may be behind the time that the caller passes.
    /// They come from this machine's clock, and are the age of records that have no timestamp.
    pub(crate) fn set_file_lag_ms(&mut self, lag_ms: i64) {
        self.file_lag_ms = lag_ms;
    }

    /// Returns the log start offset, which may be inside a batch.
    pub fn start(&self) -> Offset {
        self.start
    }

    /// Returns the log end offset, which the next record will get.
    pub fn end(&self) -> Offset {
        self.end
    }

    /// Returns the offset below which all records are flushed.
    pub fn recovery_point(&self) -> Offset {
        self.recovery_point
    }

    /// Returns the offset below which all segments were flushed after they were closed. Checkpoint
    /// this as [`RecoveryParams::recovery_point`].
    ///
    /// Flushed records are not enough, because closing a segment also completes its indexes and
    /// removes its preallocated tail.
    pub fn sealed_end(&self) -> Offset {
        self.sealed_end
    }

    /// Returns the base offset of the active segment.
    pub fn active_base(&self) -> Offset {
        self.active().base
    }

    /// Returns the total size of the records in all segments.
    pub fn size_bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes_len).sum()
    }

    /// Returns the number of segments.
    pub fn segments_count(&self) -> usize {
        self.segments.len()
    }

    /// Returns the first offset of the oldest transaction that has no marker below the high
    /// watermark. The last stable offset is the lower of this and the high watermark.
    pub fn first_unstable(&self, high_watermark: Offset) -> Option<Offset> {
        // The first records of an open transaction may have been deleted.
        self.producers.first_unstable(high_watermark).map(|first| first.max(self.start))
    }

    /// Drops the state of the transactions whose markers are below the high watermark.
    pub fn settle_txns(&mut self, high_watermark: Offset) {
        self.producers.settle(high_watermark);
    }

    /// Returns the known producers, ordered by id.
    pub fn producers(&self) -> impl Iterator<Item = ProducerView> + '_ {
        self.producers.views()
    }

    /// Returns the newest leader epoch in the log.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest()
    }

    /// Returns the highest epoch at or below `epoch`, and its end offset (KIP-101).
    pub fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        self.epochs.end_of(epoch, self.end)
    }

    /// Returns each leader epoch with its start offset, oldest first.
    pub(crate) fn epoch_starts(&self) -> impl Iterator<Item = (LeaderEpoch, Offset)> {
        self.epochs.iter()
    }

    /// Returns the leader epoch of the record at `offset`.
    pub fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epochs.at(offset)
    }

    /// Returns the base offset of the oldest segment, which is at or below the log start offset.
    fn first_base(&self) -> Offset {
        self.segments.first().expect("a log has a segment at all times").base
    }

    fn active(&self) -> &Segment {
        self.segments.last().expect("a log has a segment at all times")
    }

    fn active_mut(&mut self) -> &mut Segment {
        self.segments.last_mut().expect("a log has a segment at all times")
    }

    /// The offset at which the `i`th segment ends.
    fn segment_end(&self, i: usize) -> Offset {
        self.segments.get(i + 1).map_or(self.end, |next| next.base)
    }

    /// Returns the index of the segment whose range contains `offset`, or of the nearest segment.
    fn segment_of(&self, offset: Offset) -> usize {
        self.segments.partition_point(|segment| segment.base <= offset).saturating_sub(1)
    }
}

/// Parses the name of a partition directory.
pub fn partition_of(dir: &Path) -> Option<TopicPartition> {
    TopicPartition::parse(dir.file_name()?.to_str()?)
}
