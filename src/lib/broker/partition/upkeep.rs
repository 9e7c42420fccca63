//! What is done to a partition's log beside requests: syncs, compaction, retention. The lock is held to get a job and to report on it, never
//! while it runs. Must never know when any of this is due.

use crate::log::{CompactJob, FlushJob, Housekeeping, Log, LogError, Removal, SpareJob};
use crate::os::PrefaultJob;
use crate::types::WallMs;

use super::Partition;

/// What an append leaves to other threads.
pub(super) struct Chores {
    prefault: Option<PrefaultJob>,
    spare: Option<SpareJob>,
    has_rolled: bool,
}

impl Chores {
    /// Those of a log that had `segments_count` segments before.
    pub(super) fn after_append(log: &mut Log, segments_count: usize, now: WallMs) -> Chores {
        Chores { prefault: log.prefault_job(), spare: log.spare_job(now), has_rolled: segments_count < log.segments_count() }
    }
}

impl Partition {
    /// Sets them under way; to be called without the lock.
    pub(super) fn begin(&self, chores: Chores) {
        if let Some(job) = chores.prefault {
            tokio::task::spawn_blocking(move || job.run());
        }
        if let Some(job) = chores.spare {
            tokio::task::spawn_blocking(move || job.run());
        }
        if chores.has_rolled {
            self.rolled.notify_one();
        }
    }

    /// What is due: to be called about once a second.
    pub fn housekeeping(&self, now: WallMs, retention: bool) -> Result<Housekeeping, LogError> {
        let mut guard = self.lock();
        let state = &mut *guard;
        let high_watermark = state.replica.high_watermark();
        let Some(log) = &mut state.log else { return Ok(Housekeeping::default()) };
        if log.has_closed_unsynced() {
            // A start or retention left them, or a sync that found no descriptor.
            self.rolled.notify_one();
        }
        log.housekeeping(now, high_watermark, retention)
    }

    /// The next segments that are due to go, after a removal that was partial.
    pub fn retain(&self, now: WallMs, retention: bool) -> Result<Option<Removal>, LogError> {
        let state = &mut *self.lock();
        let high_watermark = state.replica.high_watermark();
        state.log.as_mut().map_or(Ok(None), |log| log.retain(now, high_watermark, retention))
    }

    /// Brings the segments that are closed by now to the disk, on this thread.
    pub fn flush_closed(&self, now: WallMs) -> Result<(), LogError> {
        let mut end = None;
        let mut next = |log: &Log| if log.sealed_end() < *end.get_or_insert(log.active_base()) { log.closed_flush_job() } else { Ok(None) };
        while let Some(job) = self.with_log(&mut next).transpose()?.flatten() {
            self.flush(job, now)?;
        }
        Ok(())
    }

    /// Waits until no other request has the partition synced.
    pub async fn flush_turn(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.flushing.lock().await
    }

    /// Brings all that was appended by now to the disk, on this thread, and returns whether it is there.
    pub fn flush_all(&self, now: WallMs) -> bool {
        let Some(end) = self.with_log(Log::end) else { return false };
        loop {
            let Some(Ok(job)) = self.with_log(Log::flush_job) else { return false };
            let Some(job) = job else { return true };
            let is_last = end <= job.upto();
            let is_synced = self.flush(job, now).is_ok();
            if is_last || !is_synced {
                return is_synced;
            }
        }
    }

    /// Runs a flush on this thread and takes note of it.
    fn flush(&self, job: FlushJob, now: WallMs) -> Result<(), LogError> {
        let flushed = job.run();
        match &mut self.lock().log {
            Some(log) => log.flushed(flushed, now),
            None => flushed.outcome(),
        }
    }

    /// One run of compaction, where one is due. Blocks for as long as it takes, mostly without the lock. Gives whether it has left a part for
    /// the next one, for want of memory.
    pub fn compact(&self, now: WallMs, keys_bytes_max: usize) -> Result<bool, LogError> {
        let job = {
            let state = &mut *self.lock();
            let high_watermark = state.replica.high_watermark();
            let Some(log) = &mut state.log else { return Ok(false) };
            let job = log.compact_job(now, log.cleanable_end(high_watermark))?;
            if state.replica.are_all_in_sync() { job } else { job.map(CompactJob::keeping_ends) }
        };
        let Some(job) = job else { return Ok(false) };
        if self.with_log(Log::must_flush_for_compaction) == Some(true) && !self.flush_all(now) {
            return Ok(false);
        }
        let (from, to) = (self.with_log(Log::cleaned_to), Some(job.end()));
        job.within(keys_bytes_max).run(|made| match &mut self.lock().log {
            Some(log) => log.compacted(made),
            None => Ok(false),
        })?;
        let reached = self.with_log(Log::cleaned_to);
        Ok(from < reached && reached < to)
    }
}
