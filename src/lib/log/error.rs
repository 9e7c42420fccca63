//! What can go wrong with a log, one variant per thing that a caller does differently.

use std::io;
use std::path::PathBuf;

use crate::os::Uncached;
use crate::types::Offset;
use crate::wire::records::RecordError;

/// Opening, flushing, closing or deleting a log failed.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The file system said no.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// What it said.
        source: io::Error,
    },
    /// A write, a flush or a compaction's exchange failed before: what is on the disk is not known any more, so nothing is written until the node starts again.
    #[error("the log is closed for writing after a disk failure, until the broker restarts")]
    Poisoned,
    /// Bytes amid a log are no batch, and to end it there would lose what no other node has.
    #[error(
        "{} is damaged at byte {position}, and valid records follow: run 'klog log repair' to remove the damage and keep them",
        path.display()
    )]
    Damaged {
        /// The segment.
        path: PathBuf,
        /// Where in it the damage begins.
        position: u64,
    },
    /// A file of the folder cannot be what its name says, and cannot be made again from others.
    #[error("{}: {what}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// What is odd about it.
        what: &'static str,
    },
}

/// For `map_err`: an I/O error of the file at `path`.
pub(super) fn io_at(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> LogError {
    let path = path.into();
    move |source| LogError::Io { path, source }
}

/// The error for a file whose format version is above the `supported` one.
pub(super) fn newer_version(found: u32, supported: u32) -> io::Error {
    let message = format!("written by a newer version (format version {found}, this klog reads up to {supported}): upgrade klog");
    io::Error::new(io::ErrorKind::Unsupported, message)
}

/// Fails if `version` is a format version above the `supported` one. Anything that is not a small number is left to the parser.
pub(super) fn check_version(version: Option<&str>, supported: u32) -> io::Result<()> {
    let found = version.and_then(|version| version.trim().parse::<u8>().ok()).map(u32::from);
    found.filter(|found| *found > supported).map_or(Ok(()), |found| Err(newer_version(found, supported)))
}

/// Why a batch was not appended. Nothing of it was.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// The file system said no; a full disk is the common case, and reads go on.
    #[error("the log cannot be written: {0}")]
    Io(#[from] io::Error),
    /// See [`LogError::Poisoned`].
    #[error("the log is closed for writing after a disk failure, until the broker restarts")]
    Poisoned,
    /// The producer's sequence does not follow its last one.
    #[error("producer {producer_id}: sequence {sequence} does not follow {last_sequence}")]
    OutOfOrderSequence {
        /// The producer.
        producer_id: i64,
        /// Its batch's first sequence.
        sequence: i32,
        /// The last one known of it; −1 for none in this epoch.
        last_sequence: i32,
    },
    /// The batch begins with the sequence of one that was aborted.
    #[error("producer {producer_id}: sequence {sequence} belongs to aborted records")]
    SequenceAborted {
        /// The producer.
        producer_id: i64,
        /// Its batch's first sequence.
        sequence: i32,
    },
    /// The producer's epoch is older than one that was seen.
    #[error("producer {producer_id}: epoch {epoch} is older than {current}")]
    OldProducerEpoch {
        /// The producer.
        producer_id: i64,
        /// The batch's epoch.
        epoch: i16,
        /// The newest one seen.
        current: i16,
    },
    /// A batch outside a transaction of a producer that has one open.
    #[error("producer {producer_id} has a transaction open and sent a batch outside of it")]
    TransactionOpen {
        /// The producer.
        producer_id: i64,
    },
    /// The batch is part of a transaction that is not open here, and whose coordinator did not confirm it (KIP-890).
    #[error("producer {producer_id} has no transaction open in this partition")]
    NoTransaction {
        /// The producer.
        producer_id: i64,
    },
    /// A marker of an earlier transaction: the epoch that it ends is the one in which the producer has another open (KIP-1228).
    #[error("producer {producer_id}: a marker of epoch {epoch} cannot end a transaction of that same epoch")]
    MarkerTooLate {
        /// The producer.
        producer_id: i64,
        /// The marker's epoch.
        epoch: i16,
    },
    /// The marker's coordinator is older than one that wrote here.
    #[error("coordinator epoch {epoch} is older than {current}")]
    OldCoordinatorEpoch {
        /// The marker's.
        epoch: i32,
        /// The newest one seen.
        current: i32,
    },
    /// A copied batch cannot be the log's next, by its offsets or its epoch.
    #[error("cannot append a replicated batch at offset {first}: the log end offset is {end}")]
    NotNext {
        /// The batch's base offset.
        first: i64,
        /// The log's end.
        end: Offset,
    },
    /// A copied batch is damaged.
    #[error("a replicated batch is damaged: {0}")]
    Damaged(#[from] RecordError),
}

/// Why nothing could be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The offset lies before the start of the log or behind its end.
    #[error("offset {from} is out of range ({start} to {end})")]
    OutOfRange {
        /// What was asked for.
        from: Offset,
        /// The first offset of the log.
        start: Offset,
        /// The next offset to be written.
        end: Offset,
    },
    /// The file system said no.
    #[error("the log cannot be read: {0}")]
    Io(#[from] io::Error),
    /// These bytes are needed, and the caller may not wait for the disk: it loads them without the lock, and asks again.
    #[error("the requested data is not in the page cache")]
    OnDisk(Uncached),
    /// There is no batch where one must be.
    #[error("segment {segment} is damaged at byte {position}: {source}")]
    Damaged {
        /// The segment's first offset.
        segment: Offset,
        /// Where in it.
        position: u64,
        /// What is wrong there.
        source: RecordError,
    },
}
