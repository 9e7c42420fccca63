//! What is done to a partition's log beside requests: syncs, compaction, retention. The lock is held to get a job and to report on it, never
//! while it runs. Must never know when any of this is due.

use crate::log::{FlushJob, Housekeeping, LogError};
use crate::types::WallMs;

use super::Partition;

impl Partition {
    /// What is due: to be called about once a second.
    pub fn housekeeping(&self, now: WallMs, retention: bool) -> Result<Housekeeping, LogError> {
        let mut guard = self.lock();
        let state = &mut *guard;
        let high_watermark = state.replica.high_watermark();
        match &mut state.log {
            Some(log) => log.housekeeping(now, high_watermark, retention),
            None => Ok(Housekeeping::default()),
        }
    }

    /// Runs a flush on this thread and takes note of it.
    pub fn flush(&self, job: FlushJob, now: WallMs) -> Result<(), LogError> {
        let flushed = job.run();
        match &mut self.lock().log {
            Some(log) => log.flushed(flushed, now),
            None => Ok(()),
        }
    }

    /// One run of compaction, where one is due. Blocks for as long as it takes, mostly without the lock.
    pub fn compact(&self, now: WallMs) -> Result<(), LogError> {
        let job = {
            let state = self.lock();
            let high_watermark = state.replica.high_watermark();
            let Some(log) = &state.log else { return Ok(()) };
            let last_stable = log.first_unstable(high_watermark).map_or(high_watermark, |first| first.min(high_watermark));
            log.compact_job(now, last_stable)?
        };
        let Some(job) = job else { return Ok(()) };
        job.run(|made| match &mut self.lock().log {
            Some(log) => log.compacted(made),
            None => Ok(false),
        })
    }
}
