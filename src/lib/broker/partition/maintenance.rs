//! DeleteRecords, retention and flushes. The driver plans jobs and applies their results; its
//! caller runs them.

use crate::broker::log::{FlushResult, Housekeeping, Log, LogError, Removal};
use crate::broker::replica::ReplicaError;
use crate::types::{LeaderEpoch, Offset, WallMs};

use super::{Driver, Observer};

/// Why DeleteRecords failed.
#[derive(Debug, thiserror::Error)]
pub enum DeleteRecordsError {
    /// This broker is not the leader.
    #[error(transparent)]
    Rejected(#[from] ReplicaError),
    /// The offset is below the log start offset or above the high watermark.
    #[error("offset {before} is out of range: expected {start} to {high_watermark}")]
    OutOfRange {
        /// The requested offset.
        before: Offset,
        /// The log start offset.
        start: Offset,
        /// The high watermark.
        high_watermark: Offset,
    },
    /// A file operation failed.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The partition was closed or deleted, or has failed.
    #[error("the partition is no longer available on this broker")]
    Gone,
}

impl<O: Observer> Driver<O> {
    /// See [`Log::free_preallocated`].
    pub(crate) fn free_preallocated(&mut self) -> bool {
        self.log.as_mut().is_some_and(Log::free_preallocated)
    }

    /// Advances the log start offset to `before`, or to the high watermark if `None`, and returns
    /// it.
    pub fn delete_records(&mut self, before: Option<Offset>) -> Result<Offset, DeleteRecordsError> {
        self.replica.check_leader(None)?;
        let high_watermark = self.replica.high_watermark();
        let log = self.log.as_mut().ok_or(DeleteRecordsError::Gone)?;
        let before = before.unwrap_or(high_watermark);
        if !(log.start()..=high_watermark).contains(&before) {
            return Err(DeleteRecordsError::OutOfRange {
                before,
                start: log.start(),
                high_watermark,
            });
        }
        log.advance_start(before);
        let start = log.start();
        // Followers learn the new start offset from their fetch responses.
        self.wake_all();
        Ok(start)
    }

    /// Returns the smallest log start offset of the live replicas; `None` until all of them have
    /// reported one.
    pub fn low_watermark(&self) -> Result<Option<Offset>, DeleteRecordsError> {
        self.replica.check_leader(None)?;
        let log = self.log.as_ref().ok_or(DeleteRecordsError::Gone)?;
        Ok(self.replica.low_watermark(log.start()))
    }

    /// Runs periodic log maintenance and returns the jobs that are due.
    pub fn housekeeping(&mut self, now: WallMs, retention: bool) -> Result<Housekeeping, LogError> {
        let limit = self.retention_limit();
        let has_obsolete_copy = self.has_obsolete_copy();
        let Some(log) = &mut self.log else { return Ok(Housekeeping::default()) };
        let mut due = log.housekeeping(now, limit, retention)?;
        if has_obsolete_copy {
            log.discard_stale_copy(due.removal.get_or_insert_default());
        }
        Ok(due)
    }

    /// Returns the next segments to delete after a partial removal.
    pub fn next_removal(
        &mut self,
        now: WallMs,
        retention: bool,
    ) -> Result<Option<Removal>, LogError> {
        let limit = self.retention_limit();
        let Some(log) = &mut self.log else { return Ok(None) };
        log.retain(now, limit, retention)
    }

    /// Closes the active segment, unless it is empty.
    pub fn roll(&mut self, now: WallMs) -> Result<(), LogError> {
        let Some(log) = &mut self.log else { return Ok(()) };
        log.roll_active(now)
    }

    /// Like [`Driver::next_removal`] with retention, and tells the followers the new log start
    /// offset at once.
    pub fn expire(&mut self, now: WallMs) -> Result<Option<Removal>, LogError> {
        let removal = self.next_removal(now, true)?;
        self.wake_all();
        Ok(removal)
    }

    /// See [`Log::checkpoint`]. A failure only makes the next recovery longer.
    pub fn checkpoint(&mut self) {
        if let Some(log) = &mut self.log {
            let _ = log.checkpoint();
        }
    }

    /// See [`Log::forget_producers_before`].
    pub fn forget_producers_before(&mut self, epoch: LeaderEpoch) {
        if let Some(log) = &mut self.log {
            log.forget_producers_before(epoch);
        }
    }

    /// Applies the result of a flush job.
    pub fn apply_flush(&mut self, flushed: FlushResult, now: WallMs) -> Result<(), LogError> {
        match &mut self.log {
            Some(log) => log.flushed(flushed, now),
            None => flushed.outcome(),
        }
    }

    /// Returns the offset below which retention may delete segments. A follower deletes only what
    /// its leader has deleted: its own clock or config must not decide what the partition contains
    /// once it leads.
    fn retention_limit(&mut self) -> Offset {
        let Some(log) = &mut self.log else { return Offset::ZERO };
        log.set_clock_trusted(self.observer.is_clock_trusted());
        log.set_file_lag_ms(self.observer.file_lag_ms());
        if self.replica.is_leader() {
            self.replica.high_watermark()
        } else {
            log.start().min(self.replica.high_watermark())
        }
    }

    /// Returns whether the files that a stale replica kept before its rebuild can be deleted: it is
    /// an in-sync follower again. A leader keeps them, because after an unclean election it may
    /// have fewer records than they do.
    pub(super) fn has_obsolete_copy(&self) -> bool {
        self.log.as_ref().is_some_and(Log::has_stale_copy)
            && self.replica.is_in_sync()
            && !self.replica.is_leader()
    }
}
