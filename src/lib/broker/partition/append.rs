//! Appends on the leader, including write coalescing and the wait for acks=all.

use std::io;

use crate::broker::log::{
    AppendError, Appended, Log, SpareJob, TxnProof, ValidBatch, VerificationGuard,
};
use crate::broker::replica::{Acks, Event, Outcome, ReplicaError, Ticket};
use crate::os::PrefaultJob;
use crate::protocol::records::ProducerStamp;
use crate::types::{LeaderEpoch, Offset, Tick, WallMs};

use super::{DeferredWakeups, Driver, Observer, StorageEvent};

/// How to append a batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AppendParams {
    /// If set, the append fails unless this is the current leader epoch.
    pub epoch: Option<LeaderEpoch>,
    pub acks: Acks,
    /// More batches follow at once, so this one may stay in memory until
    /// [`Driver::write_buffered`].
    pub may_buffer: bool,
}

/// The result of a successful append.
#[derive(Debug)]
pub struct Written {
    /// The offsets of the batch.
    pub appended: Appended,
    /// The log start offset.
    pub log_start: Offset,
    /// The leader epoch at the time of the append.
    pub epoch: LeaderEpoch,
    /// Whether the batch is already below the high watermark.
    pub committed: bool,
    /// Whether `flush.messages` requires a flush before the response.
    pub needs_flush: bool,
}

impl Written {
    /// Returns whether the response must wait for a flush or for other replicas.
    pub fn must_wait(&self, acks: Acks) -> bool {
        self.needs_flush || (acks == Acks::All && !self.committed)
    }

    /// Returns the offset after the batch's last record.
    pub fn end(&self) -> Offset {
        self.appended.last.next()
    }
}

/// Why an append failed.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// This broker is not the leader, or the ISR is too small.
    #[error(transparent)]
    Rejected(#[from] ReplicaError),
    /// The log rejected the batch or could not write it.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// The partition was closed or deleted, or has failed.
    #[error("the partition is no longer available on this broker")]
    Gone,
}

/// Slow work that an append leaves for other threads.
#[derive(Default)]
pub(crate) struct AppendJobs {
    pub prefault: Option<PrefaultJob>,
    pub spare: Option<SpareJob>,
    /// A segment was closed and should be flushed.
    pub has_rolled: bool,
}

impl AppendJobs {
    /// Collects the jobs of a log that had `segments_count` segments before the append.
    pub(super) fn collect(log: &mut Log, segments_count: usize, now: WallMs) -> AppendJobs {
        AppendJobs {
            prefault: log.prefault_job(),
            spare: log.spare_job(now),
            has_rolled: log.segments_count() > segments_count,
        }
    }
}

impl<O: Observer> Driver<O> {
    /// Appends a validated batch as the leader.
    #[inline]
    pub fn append(
        &mut self,
        batch: &ValidBatch,
        params: AppendParams,
        tick: Tick,
        now: WallMs,
    ) -> Result<(Written, AppendJobs), WriteError> {
        self.replica.check_leader(params.epoch)?;
        let epoch = self.replica.admit(params.acks)?;
        let log = self.log.as_mut().ok_or(WriteError::Gone)?;
        let segments_count = log.segments_count();

        // The last of several pipelined batches joins the buffer too, so that they all take one
        // write.
        let buffers = params.may_buffer || log.has_buffered();
        let appended = if buffers {
            log.append_buffered(batch, epoch, now)
        } else {
            log.append_as_leader(batch, epoch, now)
        };
        if let Err(AppendError::Io(error)) = &appended {
            self.observer.report(log.tp(), StorageEvent::AppendFailed(error));
        }
        let appended = appended?;

        let needs_flush = log.flush_due(now);
        // A poisoned log still recognizes a duplicate, but can no longer make it durable.
        let is_unsynced = || log.synced_limit().is_some_and(|synced| synced <= appended.last);
        if log.is_poisoned() && (needs_flush || is_unsynced()) {
            return Err(AppendError::Poisoned.into());
        }

        if !appended.duplicate {
            let end = log.end();
            if params.acks != Acks::All {
                self.acknowledged_end = end;
            }
            self.deferred.followers = true;
            #[cfg(test)]
            if log.has_buffered() && super::planted::DriverBug::BufferedWakeupLost.is_planted() {
                self.deferred.followers = false;
            }
            self.replica.confirm_idle_followers(|id| self.observer.last_fetch_of(id));
            self.step(tick, Event::Appended { end });
        }
        if !params.may_buffer {
            self.write_buffered().map_err(AppendError::from)?;
        }

        let log = self.log.as_mut().ok_or(WriteError::Gone)?;
        let committed = self.replica.is_committed(appended.last.next());
        let written = Written { appended, log_start: log.start(), epoch, committed, needs_flush };
        let jobs = AppendJobs::collect(log, segments_count, now);
        Ok((written, jobs))
    }

    /// Writes the buffered appends and wakes the fetches that wait for them. A failure poisons the
    /// log.
    pub fn write_buffered(&mut self) -> io::Result<()> {
        if let Some(log) = &mut self.log
            && let Err(error) = log.write_buffered()
        {
            self.observer.report(log.tp(), StorageEvent::AppendFailed(&error));
            return Err(error);
        }
        let DeferredWakeups { consumers, followers } = std::mem::take(&mut self.deferred);
        if consumers {
            self.observer.wake_consumers();
        }
        if followers {
            self.observer.wake_followers();
        }
        Ok(())
    }

    /// Starts waiting for the records below `upto`, which were in the log during `epoch`, to be
    /// committed. [`Observer::complete`] receives the outcome, possibly before this returns.
    pub fn wait_for_commit(
        &mut self,
        tick: Tick,
        ticket: Ticket,
        upto: Offset,
        epoch: LeaderEpoch,
        deadline: Tick,
    ) {
        if self.log.is_none() {
            self.observer.complete(ticket, Outcome::LeaderChanged);
            return;
        }
        self.step(tick, Event::Await { ticket, upto, epoch, deadline });
    }

    /// Calls [`Log::begin_verification`] if this broker is the leader (KIP-890).
    pub fn begin_verification(
        &mut self,
        by: ProducerStamp,
        begins_at_zero: bool,
        now: WallMs,
    ) -> Result<TxnProof, WriteError> {
        self.replica.check_leader(None)?;
        let log = self.log.as_mut().ok_or(WriteError::Gone)?;
        Ok(log.begin_verification(by, begins_at_zero, now)?)
    }

    /// Cancels a verification that the transaction coordinator rejected.
    pub fn end_verification(&mut self, by: ProducerStamp, guard: VerificationGuard) {
        if let Some(log) = &mut self.log {
            log.end_verification(by, guard);
        }
    }
}
