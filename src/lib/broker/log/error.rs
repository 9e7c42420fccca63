//! The errors of log operations, with one variant for each case that callers handle differently.

use std::io;
use std::path::PathBuf;

use crate::os::Uncached;
use crate::protocol::records::RecordError;
use crate::types::Offset;

/// Opening, flushing, closing or deleting a log failed.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// A file operation failed.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// An earlier write, flush or compaction swap failed. The state on disk is unknown, so the log
    /// is read-only until the broker restarts.
    #[error("the log is closed for writing after a disk failure, until the broker restarts")]
    Poisoned,
    /// The log is corrupt in the middle, and truncating it there would lose records that no other
    /// replica has.
    #[error(
        "{} is damaged at byte {position}, and valid records follow: run 'klog log repair' to \
         remove the damage and keep them",
        path.display()
    )]
    Damaged {
        /// The segment file.
        path: PathBuf,
        /// The byte position at which the damage starts.
        position: u64,
    },
    /// A file is invalid and cannot be rebuilt from the others.
    #[error("{}: {what}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// A description of the problem.
        what: &'static str,
    },
}

/// Returns a `map_err` function that attaches `path` to an I/O error.
pub(super) fn io_at(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> LogError {
    let path = path.into();
    move |source| LogError::Io { path, source }
}

/// The error for a file whose format version is above the `supported` one.
pub(super) fn newer_version(found: u32, supported: u32) -> io::Error {
    let message = format!(
        "written by a newer version (format version {found}, this klog reads up to {supported}): \
         upgrade klog"
    );
    io::Error::new(io::ErrorKind::Unsupported, message)
}

/// Fails if `version` is a format version above the `supported` one. Anything that is not a small
/// number is left to the parser.
pub(super) fn check_version(version: Option<&str>, supported: u32) -> io::Result<()> {
    let found = version.and_then(|version| version.trim().parse::<u8>().ok()).map(u32::from);
    found
        .filter(|found| *found > supported)
        .map_or(Ok(()), |found| Err(newer_version(found, supported)))
}

/// Why a batch was not appended. No part of it is in the log.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// A file operation failed, usually because the disk is full. The log stays readable.
    #[error("the log cannot be written: {0}")]
    Io(#[from] io::Error),
    /// See [`LogError::Poisoned`].
    #[error("the log is closed for writing after a disk failure, until the broker restarts")]
    Poisoned,
    /// The batch's sequence does not follow the producer's last one.
    #[error("producer {producer_id}: sequence {sequence} does not follow {last_sequence}")]
    OutOfOrderSequence {
        /// The producer id.
        producer_id: i64,
        /// The batch's base sequence.
        sequence: i32,
        /// The producer's last sequence, or −1 if it has none in this epoch.
        last_sequence: i32,
    },
    /// The batch reuses the base sequence of an aborted batch.
    #[error("producer {producer_id}: sequence {sequence} belongs to aborted records")]
    SequenceAborted {
        /// The producer id.
        producer_id: i64,
        /// The batch's base sequence.
        sequence: i32,
    },
    /// The producer was fenced by a newer epoch.
    #[error("producer {producer_id}: epoch {epoch} is older than {current}")]
    OldProducerEpoch {
        /// The producer id.
        producer_id: i64,
        /// The batch's epoch.
        epoch: i16,
        /// The producer's current epoch.
        current: i16,
    },
    /// The batch is not transactional, but its producer has an open transaction.
    #[error("producer {producer_id} has a transaction open and sent a batch outside of it")]
    TransactionOpen {
        /// The producer id.
        producer_id: i64,
    },
    /// The batch's transaction is not open in this log, and its coordinator has not verified it
    /// (KIP-890).
    #[error("producer {producer_id} has no transaction open in this partition")]
    NoTransaction {
        /// The producer id.
        producer_id: i64,
    },
    /// The marker belongs to an earlier transaction: the producer has already opened another in the
    /// marker's epoch (KIP-1228).
    #[error(
        "producer {producer_id}: a marker of epoch {epoch} cannot end a transaction of that same \
         epoch"
    )]
    MarkerTooLate {
        /// The producer id.
        producer_id: i64,
        /// The marker's epoch.
        epoch: i16,
    },
    /// The marker comes from a coordinator that was replaced.
    #[error("coordinator epoch {epoch} is older than {current}")]
    OldCoordinatorEpoch {
        /// The marker's coordinator epoch.
        epoch: i32,
        /// The latest coordinator epoch in this log.
        current: i32,
    },
    /// A replicated batch has offsets or a leader epoch that cannot follow the log end.
    #[error("cannot append a replicated batch at offset {first}: the log end offset is {end}")]
    NotNext {
        /// The batch's base offset.
        first: i64,
        /// The log end offset.
        end: Offset,
    },
    /// A replicated batch is corrupt.
    #[error("a replicated batch is damaged: {0}")]
    Damaged(#[from] RecordError),
}

/// Why a read failed.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The offset is below the log start offset or above the log end offset.
    #[error("offset {from} is out of range ({start} to {end})")]
    OutOfRange {
        /// The requested offset.
        from: Offset,
        /// The log start offset.
        start: Offset,
        /// The log end offset.
        end: Offset,
    },
    /// A file operation failed.
    #[error("the log cannot be read: {0}")]
    Io(#[from] io::Error),
    /// The read needs data that is not in the page cache. The caller must load it without the
    /// partition lock and retry.
    #[error("the requested data is not in the page cache")]
    OnDisk(Uncached),
    /// A segment has no valid batch at a position that must have one.
    #[error("segment {segment} is damaged at byte {position}: {source}")]
    Damaged {
        /// The segment's base offset.
        segment: Offset,
        /// The byte position in the segment.
        position: u64,
        /// The parse or CRC error.
        source: RecordError,
    },
}
