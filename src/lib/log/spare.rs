//! Disk space for a log that fills a segment within seconds. The file of its next segment, the spare, gets its space from a job beforehand, so
//! that no append waits for the disk. Owns what "fast" is; must never know what is appended.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::Log;
use super::segment::{Kind, Segment};
use crate::os::{FullLen, LogFile};
use crate::types::WallMs;
use crate::types::files::SPARE;

/// A segment that is full after no more than this fills fast.
const FAST_SEGMENT_MS: i64 = 15_000;
/// From fewer bytes nobody can tell how fast a segment fills.
const FAST_BYTES_MIN: i64 = 64 << 20;
/// The part of a segment that may stay allocated behind its last batch.
const SLACK_PARTS: u64 = 64;

/// What stands under the name [`SPARE`].
#[derive(Debug)]
pub(super) enum Spare {
    Absent,
    /// Something that is only to be removed. After a power cut it may have been a segment already, and hold batches.
    Stale,
    /// A file without a batch in it.
    Made {
        /// Whether its job is done with it.
        is_ready: Arc<AtomicBool>,
    },
}

/// Allocates the disk space of a log's next segment. Run it away from any lock: it waits for the disk.
#[derive(Debug)]
pub struct SpareJob {
    file: LogFile,
    full: FullLen,
    is_ready: Arc<AtomicBool>,
}

impl SpareJob {
    /// Does it. A file that got no space is as good as any new one.
    pub fn run(self) {
        self.file.allocate_whole(0, self.full);
    }
}

impl Drop for SpareJob {
    /// Also one that never ran is done with the file.
    fn drop(&mut self) {
        self.is_ready.store(true, Ordering::Release);
    }
}

impl Log {
    /// What readies the next segment, where that will be needed within seconds; `None` mostly. To be asked after appends.
    pub fn spare_job(&mut self, now: WallMs) -> Option<SpareJob> {
        // Most bursts are over long before a segment is full.
        let lasts = || u64::from(self.config.topic.segment_bytes) / 4 <= self.active().bytes_len || self.filled_fast_before(now);
        if !matches!(self.spare, Spare::Absent) || !self.fills_fast(now) || !lasts() {
            return None;
        }
        // Where it cannot be made, not every append tries again. It is made here: by the time the job runs, the folder may be another topic's.
        self.spare = Spare::Stale;
        let file = LogFile::open(&self.folder.join(SPARE)).ok()?;
        let is_ready = Arc::default();
        self.spare = Spare::Made { is_ready: Arc::clone(&is_ready) };
        Some(SpareJob { file, full: self.full_len(), is_ready })
    }

    /// Whether the active segment fills fast, or the one before it did just now.
    pub(super) fn fills_fast(&self, now: WallMs) -> bool {
        self.is_fast(self.active(), now) || self.filled_fast_before(now)
    }

    /// A segment is full when the next batch does not fit.
    pub(super) fn full_len(&self) -> FullLen {
        let topic = &self.config.topic;
        let bytes_max = u64::from(topic.segment_bytes);
        FullLen { bytes_min: bytes_max - u64::from(topic.max_message_bytes).min(bytes_max / SLACK_PARTS), bytes_max }
    }

    pub(super) fn spare_is_ready(&self) -> bool {
        matches!(&self.spare, Spare::Made { is_ready } if is_ready.load(Ordering::Acquire))
    }

    /// Makes the spare the file of the segment that begins at the log's end.
    pub(super) fn spare_take(&mut self) -> io::Result<()> {
        self.spare = Spare::Stale;
        fs::rename(self.folder.join(SPARE), Kind::Log.path(&self.folder, self.end))?;
        self.spare = Spare::Absent;
        Ok(())
    }

    /// Whether the spare, if there is one, will be a segment soon.
    pub(super) fn spare_is_needed(&self, now: WallMs) -> bool {
        matches!(self.spare, Spare::Made { .. }) && self.touched && self.fills_fast(now)
    }

    /// Renames the spare out of the way, and returns what is to be removed. One that cannot be renamed stays for the next call.
    pub(super) fn spare_set_aside(&mut self) -> Option<PathBuf> {
        if matches!(self.spare, Spare::Absent) {
            return None;
        }
        let aside = super::keep::set_aside(self.folder.join(SPARE)).ok()?;
        self.spare = Spare::Absent;
        aside
    }

    fn filled_fast_before(&self, now: WallMs) -> bool {
        self.segments.iter().nth_back(1).is_some_and(|before| self.is_fast(before, now))
    }

    fn is_fast(&self, segment: &Segment, now: WallMs) -> bool {
        let grown = segment.bytes_len.saturating_sub(segment.bytes_found).cast_signed();
        let age_ms = now.0.saturating_sub(segment.made.0);
        FAST_BYTES_MIN <= grown && age_ms.saturating_mul(self.config.topic.segment_bytes.into()) <= FAST_SEGMENT_MS.saturating_mul(grown)
    }
}
