//! Preallocates space for a log that fills a segment within seconds, in proportion to what it has
//! just written.
//!
//! A background job allocates the next segment in a file called the spare, which the next roll
//! renames. In a sustained load, appends then never wait for an allocation.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::{FileKind, Segment};
use crate::broker::log::Log;
use crate::broker::log::maintenance::removal::rename_deleted;
use crate::os::{FullLen, LogFile, is_excessive};
use crate::types::WallMs;
use crate::types::files::SPARE;

/// A log is fast if it fills a segment within this time.
const FAST_SEGMENT_MS: i64 = 15_000;
/// The minimum growth from which the fill rate is estimated.
const FAST_BYTES_MIN: i64 = 64 << 20;
/// At most 1/64 of a segment may stay allocated after its last batch.
const SLACK_PARTS: u64 = 64;

/// The state of the [`SPARE`] file.
#[derive(Debug)]
pub(in crate::broker::log) enum Spare {
    Absent,
    /// The file must be deleted. After a power loss, it may be a segment whose rename was lost, and
    /// hold batches.
    Stale,
    /// The file exists and holds no batches.
    Created {
        /// Whether its [`SpareJob`] has finished.
        is_ready: Arc<AtomicBool>,
    },
}

/// Allocates the disk space for a log's next segment. Run it without any lock, because it blocks on
/// the disk.
#[derive(Debug)]
pub struct SpareJob {
    file: LogFile,
    bytes_len: u64,
    full: FullLen,
    is_ready: Arc<AtomicBool>,
}

impl SpareJob {
    /// Allocates the space. If that fails, the file is still usable as an empty segment.
    pub fn run(self) {
        self.file.preallocate(0, self.bytes_len, self.full);
    }
}

impl Drop for SpareJob {
    /// Marks the spare as ready, even if the job never ran.
    fn drop(&mut self) {
        self.is_ready.store(true, Ordering::Release);
    }
}

impl Log {
    /// Returns a job that preallocates the next segment, if that will be needed within seconds.
    /// Call it after appends.
    pub fn spare_job(&mut self, now: WallMs) -> Option<SpareJob> {
        // Most bursts end long before a segment is full.
        let is_half_full =
            self.active().bytes_len >= u64::from(self.config.topic.segment_bytes) / 2;
        if !matches!(self.spare, Spare::Absent) || !is_half_full {
            return None;
        }
        let bytes_len = self.preallocation_bytes(now)?;
        // If the file cannot be created, `Stale` keeps every append from retrying. It is created
        // here because the directory may belong to a recreated topic by the time the job runs.
        self.spare = Spare::Stale;
        let file = LogFile::open(&self.dir.join(SPARE)).ok()?;
        let is_ready = Arc::default();
        self.spare = Spare::Created { is_ready: Arc::clone(&is_ready) };
        Some(SpareJob { file, bytes_len, full: self.full_len(), is_ready })
    }

    /// Returns how much the active segment, and the spare, may each allocate ahead: half of what
    /// the current burst has written. Returns `None` unless the active segment is filling fast, or
    /// the previous one just did.
    pub(in crate::broker::log) fn preallocation_bytes(&self, now: WallMs) -> Option<u64> {
        let mut newest_first = self.segments.iter().rev();
        let active = newest_first.next()?;
        let mut written = grown_bytes(active);
        let mut is_fast = self.is_fast(active, 1, now);
        // Two closed segments allow a whole one.
        for (segments_count, closed) in (1..=2).zip(newest_first) {
            if !self.is_fast(closed, segments_count, now) {
                break;
            }
            written += grown_bytes(closed);
            is_fast = true;
        }
        is_fast.then_some(written / 2)
    }

    /// Returns the expected size range of a full segment, which is one that the next batch does not
    /// fit into.
    pub(in crate::broker::log) fn full_len(&self) -> FullLen {
        let topic = &self.config.topic;
        let bytes_max = u64::from(topic.segment_bytes);
        FullLen {
            bytes_min: bytes_max - u64::from(topic.max_message_bytes).min(bytes_max / SLACK_PARTS),
            bytes_max,
        }
    }

    pub(in crate::broker::log) fn spare_is_ready(&self) -> bool {
        matches!(&self.spare, Spare::Created { is_ready } if is_ready.load(Ordering::Acquire))
    }

    /// Renames the spare to the segment that starts at the log end offset.
    pub(in crate::broker::log) fn use_spare(&mut self) -> io::Result<()> {
        self.spare = Spare::Stale;
        fs::rename(self.dir.join(SPARE), FileKind::Log.path(&self.dir, self.end))?;
        self.spare = Spare::Absent;
        Ok(())
    }

    /// Returns whether there is a spare that will be used soon.
    pub(in crate::broker::log) fn spare_is_needed(&self, now: WallMs) -> bool {
        let spare_bytes = || fs::metadata(self.dir.join(SPARE)).map_or(0, |spare| spare.len());
        matches!(self.spare, Spare::Created { .. })
            && self.has_new_appends
            && self.preallocation_bytes(now).is_some()
            && !is_excessive(&self.dir, spare_bytes())
    }

    /// Frees all preallocated space at once, for a write that has found the disk full. Returns
    /// whether there was any.
    pub(crate) fn free_preallocated(&mut self) -> bool {
        let mut has_freed = false;
        if let Some(spare) = self.discard_spare() {
            has_freed = fs::remove_file(spare).is_ok();
        }
        // Buffered batches rely on their space.
        if !self.has_buffered()
            && let Some(appender) = &mut self.appender
            && appender.tail_bytes() > 0
        {
            has_freed |= appender.truncate_tail().is_ok();
        }
        has_freed
    }

    /// Renames the spare for deletion and returns its new path. If that fails, the next call tries
    /// again.
    pub(in crate::broker::log) fn discard_spare(&mut self) -> Option<PathBuf> {
        if matches!(self.spare, Spare::Absent) {
            return None;
        }
        let renamed = rename_deleted(self.dir.join(SPARE)).ok()?;
        self.spare = Spare::Absent;
        renamed
    }

    /// Returns whether the log has filled segments fast since `segment` began. That was
    /// `segments_count` segments ago.
    fn is_fast(&self, segment: &Segment, segments_count: i64, now: WallMs) -> bool {
        let grown = grown_bytes(segment).cast_signed();
        let age_ms = now.0.saturating_sub(segment.created_at.0) / segments_count;
        grown >= FAST_BYTES_MIN
            && age_ms.saturating_mul(self.config.topic.segment_bytes.into())
                <= FAST_SEGMENT_MS.saturating_mul(grown)
    }
}

/// Returns how much this run has appended to a segment.
fn grown_bytes(segment: &Segment) -> u64 {
    segment.bytes_len.saturating_sub(segment.initial_bytes_len)
}
