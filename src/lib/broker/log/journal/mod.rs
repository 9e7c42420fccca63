//! The journal: one sequential file that makes the small appends of all partitions durable with one
//! sync. Segments are left to the page cache, and are read as usual.
//!
//! The journal has two files. Once the active one is full, it is closed. A *checkpoint*
//! then flushes the partitions that it has entries for, and retires it. While both are full,
//! commits fail and the partitions flush their own segments.
//!
//! Recovery only extends a log at its end, so trims, retention and compaction need no entry. A
//! truncation needs one, which is durable before the log changes.

mod contents;
mod frame;
mod recovery;
mod sync;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::host;
#[cfg(test)]
use crate::host::simulated::probes::PlantedBug;
use crate::os::{
    AlignedBuffer, BLOCK_BYTES, LogFile, disk_space, is_disk_full, is_out_of_files, replace_file,
    sync_dir,
};
use crate::types::files::{JOURNAL_MARKER, JOURNALS};
use crate::types::{Offset, TopicPartition};

pub(crate) use contents::{JournalContents, Tail};
pub(crate) use frame::JournalFrame;
pub(super) use sync::SyncState;
pub(crate) use sync::{SyncPlan, SyncPoint};

/// The size at which a file is closed. A larger one makes checkpoints rarer and recovery longer.
const FILE_BYTES_MAX: u64 = 64 << 20;
/// On a small disk, a file takes at most one part in this many.
const DISK_PARTS: u64 = 128;
/// A file grows by zeros, at most this many at a time. A sync of blocks that were written before
/// needs no commit of the file system's own journal.
const GROWTH_BYTES_MAX: u64 = 1 << 20;
/// The least space that stays free for truncations, which must work on a full disk.
const RESERVED_BYTES_MIN: u64 = 32 << 10;

/// The journal of one data directory. Its files are created when they are needed.
#[derive(Debug)]
pub(crate) struct Journal {
    dir: PathBuf,
    file_bytes_max: u64,
    /// Frames start and end at multiples of this.
    block_bytes: usize,
    /// The memory of the last frame, which the next one reuses.
    spare: Mutex<AlignedBuffer>,
    /// Held while a file is written and synced.
    files: Mutex<Files>,
    /// The partitions that were truncated since the open frame began. `None` without such a frame.
    truncated: Mutex<Option<BTreeSet<TopicPartition>>>,
}

#[derive(Debug, Default)]
struct Files {
    active: Option<JournalFile>,
    /// The file that waits for a checkpoint.
    closed: Option<JournalFile>,
    /// A file without valid frames, whose blocks are reused.
    retired: Option<JournalFile>,
    last_number: u64,
    /// Whether both files and [`JOURNAL_MARKER`] are durable.
    are_created: bool,
    is_shut_down: bool,
}

#[derive(Debug)]
struct JournalFile {
    name: &'static str,
    file: LogFile,
    number: u64,
    end: u64,
    /// The bytes before this position have been written at least once.
    allocated: u64,
    /// The partitions that may have batches in this file.
    partitions: BTreeSet<TopicPartition>,
    /// Whether a write or sync has failed, so that the file must not be written again.
    has_failed: bool,
}

/// Why the journal did not make a frame durable.
#[derive(Debug, thiserror::Error)]
pub(crate) enum JournalError {
    /// The journal or the disk has no space, or the frame has records that were truncated.
    #[error("the journal has no space until its next checkpoint")]
    Unavailable,
    #[error("the journal cannot be written: {0}")]
    Io(io::Error),
}

impl From<io::Error> for JournalError {
    fn from(error: io::Error) -> JournalError {
        if is_disk_full(&error) || is_out_of_files(&error) {
            JournalError::Unavailable
        } else {
            JournalError::Io(error)
        }
    }
}

/// Why a checkpoint runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CheckpointReason {
    /// A file is full, so it will be needed again soon.
    Full,
    /// Time has passed. This also removes the copies of deleted records.
    Periodic,
}

impl Journal {
    /// Creates the journal of a data directory. Call [`Journal::recover`] before it is written.
    pub(crate) fn new(dir: &Path) -> Journal {
        let disk_bytes = disk_space(dir).map_or(u64::MAX, |space| space.bytes_total);
        // A simulation writes little, and must fill files too. Its files stand for the page cache,
        // which a journal with smaller blocks does not bypass.
        if host::is_simulated() {
            return Journal::with_sizes(dir, 128 << 10, 512);
        }
        Journal::with_sizes(dir, (disk_bytes / DISK_PARTS).min(FILE_BYTES_MAX), BLOCK_BYTES)
    }

    fn with_sizes(dir: &Path, file_bytes_max: u64, block_bytes: usize) -> Journal {
        let mut random = [0; 8];
        host::random::fill(&mut random);
        let files = Files { last_number: u64::from_le_bytes(random) >> 1, ..Files::default() };
        Journal {
            dir: dir.to_owned(),
            file_bytes_max,
            block_bytes,
            spare: Mutex::default(),
            files: Mutex::new(files),
            truncated: Mutex::default(),
        }
    }

    /// Begins a frame. Only one may be open at a time.
    pub(crate) fn begin_frame(&self) -> JournalFrame {
        *lock(&self.truncated) = Some(BTreeSet::new());
        JournalFrame::new(std::mem::take(&mut lock(&self.spare)))
    }

    /// Makes a frame durable. Blocks, unless it is empty. Returns whether a file is now closed and
    /// needs a checkpoint, which can also be so after an error.
    pub(crate) fn commit(&self, mut frame: JournalFrame) -> (Result<(), JournalError>, bool) {
        let committed = self.write_open_frame(&mut frame);
        *lock(&self.spare) = frame.bytes;
        committed
    }

    fn write_open_frame(&self, frame: &mut JournalFrame) -> (Result<(), JournalError>, bool) {
        if frame.partitions.is_empty() {
            *lock(&self.truncated) = None;
            return (Ok(()), false);
        }
        let mut files = lock(&self.files);
        let truncated = lock(&self.truncated).take().unwrap_or_default();
        // The entries of these partitions would follow their truncation.
        if frame.partitions.iter().any(|tp| truncated.contains(tp)) {
            return (Err(JournalError::Unavailable), false);
        }
        let written = self.write(&mut files, frame);
        // A failed write may have damaged earlier frames, so their checkpoint must not wait.
        if files.closed.is_none() {
            files.closed = files.active.take_if(|active| active.has_failed);
        }
        (written, files.closed.is_some())
    }

    /// Durably withdraws the partitions' records from `to` on. Call it before their logs change.
    /// Blocks if the journal has records of any of them.
    pub(crate) fn truncate(&self, partitions: &[TopicPartition], to: Offset) -> io::Result<()> {
        if let Some(truncated) = &mut *lock(&self.truncated) {
            truncated.extend(partitions.iter().cloned());
        }
        let mut files = lock(&self.files);
        let mut frame = JournalFrame::new(AlignedBuffer::default());
        for tp in partitions {
            if files.active.iter().chain(&files.closed).any(|file| file.partitions.contains(tp)) {
                frame.add_truncation(tp, to);
            }
        }
        if frame.bytes_len() == frame::HEADER_LEN {
            return Ok(());
        }
        self.write(&mut files, &mut frame).map_err(io::Error::other)
    }

    /// Returns the partitions to flush before [`Journal::retire`], or `None` if no file needs a
    /// checkpoint. Blocks while the journal is synced.
    pub(crate) fn begin_checkpoint(&self, reason: CheckpointReason) -> Option<Vec<TopicPartition>> {
        let mut files = lock(&self.files);
        if files.closed.is_none() && reason == CheckpointReason::Periodic {
            files.closed = files.active.take().or_else(|| files.retired.take());
            *lock(&self.spare) = AlignedBuffer::default();
        }
        Some(files.closed.as_ref()?.partitions.iter().cloned().collect())
    }

    /// Durably discards the closed file, whose partitions have been flushed. Blocks.
    pub(crate) fn retire(&self, reason: CheckpointReason) -> io::Result<()> {
        let mut files = lock(&self.files);
        let Some(closed) = &files.closed else { return Ok(()) };
        let is_periodic = reason == CheckpointReason::Periodic;
        // A busy journal keeps the blocks, or it would fill them with zeros again. It overwrites
        // them until the next checkpoint of this file, which frees the rest.
        let is_needed = !closed.has_failed && (!is_periodic || files.active.is_some());
        let mut kept_len = if is_needed { closed.end } else { 0 };
        if is_periodic || kept_len == 0 {
            // Freeing the blocks can be slow. The file is not reused while it is closed.
            let path = self.dir.join(closed.name);
            drop(files);
            let shortened = shorten(&path, kept_len);
            files = lock(&self.files);
            let Some(closed) = &mut files.closed else { return Ok(()) };
            closed.allocated = kept_len;
            closed.has_failed |= shortened.is_err();
            kept_len = shortened?;
        }

        if let Some(closed) = files.closed.as_mut().filter(|_| kept_len > 0) {
            closed.invalidate(self.block_bytes)?;
            files.retired = files.closed.take();
        }
        files.closed = None;
        Ok(())
    }

    /// Removes the files for good. The directory must be marked as clean, so that the next start
    /// ignores those that a power loss brings back.
    pub(crate) fn shut_down(&self) -> io::Result<()> {
        let mut files = lock(&self.files);
        *files = Files { is_shut_down: true, ..Files::default() };
        [JOURNAL_MARKER].iter().chain(&JOURNALS).try_for_each(|name| remove(&self.dir, name))
    }

    /// Appends a frame and syncs it.
    fn write(&self, files: &mut Files, frame: &mut JournalFrame) -> Result<(), JournalError> {
        let has_records = !frame.partitions.is_empty();
        frame.pad(self.block_bytes);
        let bytes_len = frame.bytes_len() as u64;
        let is_full = |file: &JournalFile| {
            has_records && file.end > 0 && file.end + bytes_len > self.file_bytes_max
        };
        if files.active.as_ref().is_some_and(|file| file.has_failed || is_full(file)) {
            if files.closed.is_some() {
                return Err(JournalError::Unavailable);
            }
            files.closed = files.active.take();
        }
        if files.is_shut_down {
            return Err(JournalError::Unavailable);
        }
        let active = match files.active.take() {
            Some(active) => active,
            None => self.next_file(files)?,
        };
        let active = files.active.insert(active);

        // Each partition may need a frame of its own for a truncation.
        let partitions_count = active.partitions.len().max(frame.partitions.len());
        let reserved = (partitions_count * self.block_bytes) as u64;
        let reserved = reserved.clamp(RESERVED_BYTES_MIN, GROWTH_BYTES_MAX);
        let reserved = if has_records { reserved } else { 0 };
        let planned_len = self.file_bytes_max.next_multiple_of(self.block_bytes as u64);
        active.allocate(&self.dir, active.end + bytes_len, reserved, planned_len)?;
        if frame.has_new_directory {
            sync_dir(&self.dir)?;
        }
        active.partitions.extend(frame.partitions.drain(..));
        active.write_and_sync(active.end, frame.seal(active.number))?;
        active.end += bytes_len;
        Ok(())
    }

    fn next_file(&self, files: &mut Files) -> io::Result<JournalFile> {
        files.last_number += 1;
        let number = files.last_number;
        if let Some(retired) = files.retired.take() {
            return Ok(JournalFile { number, ..retired });
        }
        let [first, second] = JOURNALS;
        let is_first_used = files.closed.as_ref().is_some_and(|closed| closed.name == first);
        let name = if is_first_used { second } else { first };
        let path = self.dir.join(name);
        if !files.are_created || !path.exists() {
            for name in JOURNALS {
                LogFile::open(&self.dir.join(name))?;
            }
            replace_file(&self.dir.join(JOURNAL_MARKER), number.to_string().as_bytes())?;
            files.are_created = true;
        }
        let open =
            if self.block_bytes == BLOCK_BYTES { LogFile::open_direct } else { LogFile::open };
        let file = open(&path)?;
        let partitions = BTreeSet::new();
        Ok(JournalFile { name, file, number, end: 0, allocated: 0, partitions, has_failed: false })
    }
}

impl JournalFile {
    /// Makes sure that the file has its blocks up to `reserved` bytes after `end`. It grows in
    /// steps, but gets no space for frames past `planned_len`.
    fn allocate(
        &mut self,
        dir: &Path,
        end: u64,
        reserved: u64,
        planned_len: u64,
    ) -> io::Result<()> {
        if end + reserved <= self.allocated {
            return Ok(());
        }
        host::disk::check_space()?;
        let from = self.allocated.max(end);
        let growth = end.clamp(RESERVED_BYTES_MIN, GROWTH_BYTES_MAX);
        let to = end + growth.min(planned_len.saturating_sub(end)) + reserved;
        let zeros = AlignedBuffer::zeroed(usize::try_from(to - from).map_err(io::Error::other)?);
        // A truncation adds no records, and must not fail for lack of this space.
        if reserved > 0 {
            self.allocate_for_recovery(dir, to)?;
        }
        self.file.write_at(from, &zeros)?;
        self.allocated = to;
        Ok(())
    }

    /// Allocates a file of `bytes_len` bytes, and as much again past its end. Recovery frees that
    /// for a copy of the records, so it works on a full disk.
    fn allocate_for_recovery(&self, dir: &Path, bytes_len: u64) -> io::Result<()> {
        // A failed allocation can keep the last free blocks, so do not try one that must fail.
        let needed = 2 * (bytes_len - self.allocated);
        if disk_space(dir).is_ok_and(|space| space.bytes_total > 0 && space.bytes_usable < needed) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        match self.file.allocate_past_end(self.allocated..2 * bytes_len) {
            Err(error) if is_disk_full(&error) => Err(error),
            // The file system may lack the call.
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Durably zeroes the header of the first frame, which outdates all frames.
    fn invalidate(&mut self, block_bytes: usize) -> io::Result<()> {
        let mut block = AlignedBuffer::zeroed(block_bytes);
        self.file.read_at(0, &mut block).inspect_err(|_| self.has_failed = true)?;
        block[..frame::HEADER_LEN].fill(0);
        self.write_and_sync(0, &block)?;
        self.partitions.clear();
        self.end = 0;
        Ok(())
    }

    fn write_and_sync(&mut self, position: u64, bytes: &[u8]) -> io::Result<()> {
        let synced = self.file.write_at(position, bytes).and_then(|()| self.file.sync());
        #[cfg(test)]
        if synced.is_err() && PlantedBug::FailedSyncIgnored.is_planted() {
            return Ok(());
        }
        self.has_failed |= synced.is_err();
        synced
    }
}

/// Durably shortens a file, and returns its length. It is emptied unless it gets back its space for
/// recovery.
fn shorten(path: &Path, mut bytes_len: u64) -> io::Result<u64> {
    let file = LogFile::open(path)?;
    file.set_bytes_len(bytes_len)?;
    let is_full = |error: io::Error| is_disk_full(&error);
    if bytes_len > 0 && file.allocate_past_end(bytes_len..2 * bytes_len).is_err_and(is_full) {
        bytes_len = 0;
        file.set_bytes_len(0)?;
    }
    file.sync()?;
    Ok(bytes_len)
}

/// Removes a file, if it exists.
fn remove(dir: &Path, name: &str) -> io::Result<()> {
    match std::fs::remove_file(dir.join(name)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// A panic under these locks stops the node, so their state is not used for long afterwards.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
