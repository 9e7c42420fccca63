//! Runs a partition's flush, retention and compaction jobs. The lock is held to plan a job and to
//! apply its result, never while it runs.

use crate::broker::log::{FlushJob, Housekeeping, Log, LogError, Removal};
use crate::broker::partition::{AppendJobs, CompactionTrigger, Holdback};
use crate::broker::runtime::lock::MutexExt as _;
use crate::types::{LeaderEpoch, Offset, WallMs};

use super::Partition;

impl Partition {
    /// Starts the jobs that an append left. Call without the lock.
    pub(super) fn spawn(&self, jobs: AppendJobs) {
        if let Some(job) = jobs.prefault {
            self.supervisor.spawn_blocking("a segment job", move || job.run());
        }
        if let Some(job) = jobs.spare {
            self.supervisor.spawn_blocking("a segment job", move || job.run());
        }
        if jobs.has_rolled {
            self.rolled.notify_one();
        }
    }

    /// Runs periodic log maintenance and returns the jobs that are due. Call about once a second.
    pub fn housekeeping(&self, now: WallMs, retention: bool) -> Result<Housekeeping, LogError> {
        let mut driver = self.lock();
        if driver.log().is_some_and(Log::has_closed_unsynced) {
            // Recovery, retention, or a flush that ran out of file descriptors can leave closed
            // segments unflushed.
            self.rolled.notify_one();
        }
        driver.housekeeping(now, retention)
    }

    /// Returns the next segments to delete after a partial removal.
    pub fn retain(&self, now: WallMs, retention: bool) -> Result<Option<Removal>, LogError> {
        self.lock().next_removal(now, retention)
    }

    /// Closes the active segment, unless it is empty.
    pub(crate) fn roll(&self, now: WallMs) -> Result<(), LogError> {
        self.lock().roll(now)?;
        self.activate();
        self.rolled.notify_one();
        Ok(())
    }

    /// See [`Log::checkpoint`].
    pub(crate) fn checkpoint(&self) {
        self.lock().checkpoint();
    }

    /// Deletes the segments that are past retention or below the log start offset. Blocks.
    pub(crate) fn expire(&self, now: WallMs) -> Result<(), LogError> {
        loop {
            let Some(removal) = self.lock().expire(now)? else { return Ok(()) };
            self.activate();
            removal.run()?;
            if !removal.is_partial() {
                return Ok(());
            }
        }
    }

    /// Returns the offset below which compaction may remove expired tombstones and markers.
    pub(crate) fn removal_limit(&self) -> Offset {
        self.lock().removal_limit()
    }

    /// On a leader, returns the followers that hold back the removal of expired tombstones and
    /// markers.
    pub(crate) fn holdbacks(&self) -> Vec<Holdback> {
        self.lock().holdbacks()
    }

    /// See [`Log::forget_producers_before`].
    pub(crate) fn forget_producers_before(&self, epoch: LeaderEpoch) {
        self.lock().forget_producers_before(epoch);
    }

    /// Flushes the segments that are closed at the time of the call. Blocks.
    pub fn flush_closed(&self, now: WallMs) -> Result<(), LogError> {
        let mut end = None;
        let mut next = |log: &Log| {
            if log.sealed_end() < *end.get_or_insert(log.active_base()) {
                log.closed_flush_job()
            } else {
                Ok(None)
            }
        };
        while let Some(job) = self.with_log(&mut next).transpose()?.flatten() {
            self.flush(job, now)?;
        }
        Ok(())
    }

    /// Waits until no other request is flushing this partition.
    pub async fn lock_flush(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.flushing.lock().await
    }

    /// Flushes everything appended before the call and returns whether that succeeded. Blocks.
    pub fn flush_all(&self, now: WallMs) -> bool {
        let Some(end) = self.with_log(Log::end) else { return false };
        loop {
            let Some(Ok(job)) = self.with_log(Log::flush_job) else { return false };
            let Some(job) = job else { return true };
            let is_last = job.upto() >= end;
            let is_synced = self.flush(job, now).is_ok();
            if is_last || !is_synced {
                return is_synced;
            }
        }
    }

    fn flush(&self, job: FlushJob, now: WallMs) -> Result<(), LogError> {
        let flushed = job.run();
        self.lock().apply_flush(flushed, now)
    }

    /// Runs one compaction pass if `trigger` calls for one. Blocks. Returns whether the key map
    /// filled up, so that another pass is needed.
    pub(crate) fn compact(
        &self,
        trigger: CompactionTrigger,
        now: WallMs,
        keys_bytes_max: usize,
    ) -> Result<bool, LogError> {
        let _only_pass = self.compacting.locked();
        let Some(job) = self.lock().plan_compaction(trigger, now)? else { return Ok(false) };
        if self.with_log(Log::must_flush_for_compaction) == Some(true) {
            let is_flushed = self.flush_all(now);
            if !is_flushed {
                return Ok(false);
            }
        }

        let from = self.with_log(Log::cleaned_to);
        let end = job.end();
        let compacted =
            job.within(keys_bytes_max).run(|segment| self.lock().apply_compaction(segment));
        if let Err(LogError::Io { source, .. }) = &compacted {
            self.suspect_after(source, end);
        }
        compacted?;

        let reached = self.with_log(Log::cleaned_to);
        Ok(from < reached && reached < Some(end))
    }
}
