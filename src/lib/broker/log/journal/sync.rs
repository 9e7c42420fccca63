//! Tracks how much of a log is durable, and chooses how the rest becomes so: through the journal,
//! or by a flush of the log's own files.

use std::sync::Arc;

use super::{Journal, JournalFrame};
use crate::broker::log::error::io_at;
use crate::broker::log::{Log, LogError};
#[cfg(test)]
use crate::host::simulated::probes::PlantedBug;
use crate::types::{Offset, WallMs};

/// More unsynced bytes than this are flushed in their segment, so that they are written once.
const JOURNALED_BYTES_MAX: u32 = 256 << 10;

/// What the journal and the flushes have made durable in one log.
#[derive(Debug, Default)]
pub(in crate::broker::log) struct SyncState {
    journal: Option<Arc<Journal>>,
    /// Where the durable records end. `None` if only the recovery point tells.
    point: Option<SyncPoint>,
    /// Whether the partition's directory is known to be durable.
    is_directory_synced: bool,
}

/// The end of a log at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SyncPoint {
    end: Offset,
    active_base: Offset,
    active_len: u64,
    truncations_count: u64,
}

impl SyncPoint {
    /// Returns the number of bytes up to a later point, unless they need a flush.
    fn journaled_len(self, to: SyncPoint) -> Option<u32> {
        if (self.active_base, self.truncations_count) != (to.active_base, to.truncations_count) {
            return None;
        }
        let bytes_len = u32::try_from(to.active_len - self.active_len).ok()?;
        (bytes_len <= JOURNALED_BYTES_MAX).then_some(bytes_len)
    }
}

/// How a log's unsynced records become durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SyncPlan {
    /// They were added to the frame. Once that is committed, call [`Log::set_synced`].
    Journal(SyncPoint),
    /// They need a [`Log::flush_job`].
    Flush,
}

impl Log {
    /// Makes the log record its truncations in the journal, and use it for small appends.
    pub(crate) fn set_journal(&mut self, journal: Arc<Journal>) {
        self.sync.journal = Some(journal);
    }

    /// Returns the offset below which all records survive a power loss.
    pub(crate) fn synced_end(&self) -> Offset {
        self.sync.point.map_or(Offset::ZERO, |point| point.end).max(self.recovery_point)
    }

    /// Returns the offset that the high watermark must not pass, or `None` with `write.caching`.
    pub(crate) fn synced_limit(&self) -> Option<Offset> {
        (!self.config.topic.write_caching).then(|| self.synced_end())
    }

    /// Returns the present end of the log.
    pub(crate) fn sync_point(&self) -> SyncPoint {
        SyncPoint {
            end: self.end,
            active_base: self.active().base,
            active_len: self.active().bytes_len,
            truncations_count: self.truncations_count,
        }
    }

    /// Records that the log is durable up to `point`, unless it was truncated since.
    pub(crate) fn set_synced(&mut self, point: SyncPoint) {
        if point.truncations_count == self.truncations_count && point.end >= self.synced_end() {
            self.sync.point = Some(point);
            self.sync.is_directory_synced = true;
        }
    }

    /// Lets the journal continue a log that was opened with nothing to flush.
    pub(in crate::broker::log) fn begin_syncs(&mut self) {
        if self.recovery_point == self.end {
            self.sync.point = Some(self.sync_point());
        }
    }

    /// Returns whether a follower may fetch more before its next sync. It must not get far ahead
    /// of a slow disk, and the flush of a segment would block the appends to it.
    pub(crate) fn may_append_unsynced(&self) -> bool {
        let to = self.sync_point();
        !self.is_poisoned() && self.sync.point.is_some_and(|from| from.journaled_len(to).is_some())
    }

    /// Plans the sync of the unsynced records. Returns `None` if there are none.
    ///
    /// The journal only continues the active segment. After a roll or a truncation, a flush makes
    /// the log's other files durable too.
    pub(crate) fn plan_sync(&mut self, frame: &mut JournalFrame, now: WallMs) -> Option<SyncPlan> {
        if self.synced_end() >= self.end {
            return None;
        }
        let to = self.sync_point();
        let Some(from) = self.sync.point else { return Some(SyncPlan::Flush) };
        let Some(bytes_len) = from.journaled_len(to) else { return Some(SyncPlan::Flush) };
        if self.flush_due(now) {
            return Some(SyncPlan::Flush);
        }

        let read = |into: &mut [u8]| self.active().file(&self.dir)?.read_at(from.active_len, into);
        let added = frame.add_batches(&self.tp, self.topic_id, from.end..to.end, bytes_len, read);
        self.release_files_if_scarce(self.end);
        if added.is_err() {
            return Some(SyncPlan::Flush);
        }
        frame.has_new_directory |= !self.sync.is_directory_synced;
        Some(SyncPlan::Journal(to))
    }

    /// Withdraws the records from `to` on from the journal. Call it before a truncation.
    pub(in crate::broker::log) fn truncate_journal(&self, to: Offset) -> Result<(), LogError> {
        #[cfg(test)]
        if PlantedBug::TruncationNotJournaled.is_planted() {
            return Ok(());
        }
        let Some(journal) = &self.sync.journal else { return Ok(()) };
        journal.truncate(std::slice::from_ref(&self.tp), to).map_err(io_at(&*self.dir))?;
        Ok(())
    }

    /// Lowers the synced end to `end` after a truncation.
    pub(in crate::broker::log) fn lower_synced_end(&mut self, end: Offset) {
        #[cfg(test)]
        if PlantedBug::TruncatedRecordsStaySynced.is_planted() {
            return;
        }
        if let Some(point) = &mut self.sync.point {
            point.end = point.end.min(end);
        }
    }
}
