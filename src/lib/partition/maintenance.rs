//! DeleteRecords, retention, flushes and compaction. The driver plans jobs and applies their results; its caller runs them.

use crate::log::{CompactJob, Compacted, FlushedTo, Housekeeping, LogError, Removal};
use crate::replica::Refusal;
use crate::types::{Offset, WallMs};

use super::{Driver, Observer};

/// Why DeleteRecords failed.
#[derive(Debug, thiserror::Error)]
pub enum DeleteRecordsError {
    /// This broker is not the leader.
    #[error(transparent)]
    Refused(#[from] Refusal),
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
    /// Advances the log start offset to `before`, or to the high watermark if `None`, and returns it.
    pub fn delete_records(&mut self, before: Option<Offset>) -> Result<Offset, DeleteRecordsError> {
        self.replica.lead(None)?;
        let high_watermark = self.replica.high_watermark();
        let log = self.log.as_mut().ok_or(DeleteRecordsError::Gone)?;
        let before = before.unwrap_or(high_watermark);
        if !(log.start()..=high_watermark).contains(&before) {
            return Err(DeleteRecordsError::OutOfRange { before, start: log.start(), high_watermark });
        }
        log.advance_start(before);
        let start = log.start();
        // Followers learn the new start offset from their fetch responses.
        self.wake_all();
        Ok(start)
    }

    /// Returns the smallest log start offset of the live replicas; `None` until all of them have reported one.
    pub fn low_watermark(&self) -> Result<Option<Offset>, DeleteRecordsError> {
        self.replica.lead(None)?;
        let log = self.log.as_ref().ok_or(DeleteRecordsError::Gone)?;
        Ok(self.replica.low_watermark(log.start()))
    }

    /// Runs periodic log maintenance and returns the jobs that are due.
    pub fn housekeeping(&mut self, now: WallMs, retention: bool) -> Result<Housekeeping, LogError> {
        let Some(log) = &mut self.log else { return Ok(Housekeeping::default()) };
        log.housekeeping(now, self.replica.high_watermark(), retention)
    }

    /// Returns the next segments to delete after a partial removal.
    pub fn next_removal(&mut self, now: WallMs, retention: bool) -> Result<Option<Removal>, LogError> {
        let Some(log) = &mut self.log else { return Ok(None) };
        log.retain(now, self.replica.high_watermark(), retention)
    }

    /// Applies the result of a flush job.
    pub fn apply_flush(&mut self, flushed: FlushedTo, now: WallMs) -> Result<(), LogError> {
        match &mut self.log {
            Some(log) => log.flushed(flushed, now),
            None => flushed.outcome(),
        }
    }

    /// Returns a compaction job if one is due. It keeps all tombstones and transaction markers while any replica is out of sync.
    pub fn plan_compaction(&mut self, now: WallMs) -> Result<Option<CompactJob>, LogError> {
        let Some(log) = &mut self.log else { return Ok(None) };
        let job = log.compact_job(now, log.cleanable_end(self.replica.high_watermark()))?;
        let may_remove_tombstones = self.replica.are_all_in_sync();
        #[cfg(test)]
        let may_remove_tombstones = may_remove_tombstones || super::planted::DriverBug::TombstonesRemovedEarly.is_planted();
        Ok(if may_remove_tombstones { job } else { job.map(CompactJob::keeping_ends) })
    }

    /// Swaps in one compacted segment and returns whether the job may continue.
    pub fn apply_compaction(&mut self, segment: &mut Compacted) -> Result<bool, LogError> {
        self.log.as_mut().map_or(Ok(false), |log| log.compacted(segment))
    }
}
