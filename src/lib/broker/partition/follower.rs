//! The follower side of replication: what to fetch next, and how the leader's response extends or
//! truncates the log.

use crate::broker::log::{AppendError, Log, LogError};
use crate::broker::replica::{Event, FollowerAction, FollowerFetch, FollowerLog, LeaderResponse};
use crate::types::{LeaderEpoch, Offset, Tick, WallMs};

#[cfg(test)]
use super::planted::DriverBug;
use super::{AppendJobs, Driver, LeaderCompaction, Observer, StorageEvent};

/// The leader's response to a follower, for one partition.
#[derive(Clone, Copy, Debug)]
pub enum LeaderFetchResult<'a> {
    /// A successful fetch, possibly empty.
    Records {
        /// Complete batches, as the leader stores them.
        batches: &'a [u8],
        /// The leader's high watermark.
        high_watermark: Offset,
        /// The leader's log start offset.
        log_start: Offset,
    },
    /// The logs diverge at `end` or earlier.
    Diverging {
        /// The largest epoch that both logs may have.
        epoch: Option<LeaderEpoch>,
        /// The end offset of that epoch on the leader.
        end: Offset,
        /// The leader's log start offset.
        log_start: Offset,
    },
    /// The fetch offset is outside the leader's log.
    OutOfRange,
    /// The result of the ListOffsets requests that [`FetcherAction::ListOffsets`] calls for.
    Range {
        /// The leader's log start offset.
        start: Offset,
        /// The leader's log end offset.
        end: Offset,
    },
    /// The broker is not the leader in the requested epoch.
    NotNow,
    /// Any other error.
    Failed,
}

/// What the replica fetcher must do after a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetcherAction {
    /// The response was stale and changed nothing.
    Ignored,
    /// Fetch from the new log end offset.
    Fetch,
    /// Checkpoint the recovery point and high watermark, which moved back, then fetch.
    CheckpointRecoveryPoint,
    /// Checkpoint the log start offset, then fetch. The fetch reports it, and the leader then
    /// acknowledges DeleteRecords.
    CheckpointLogStart,
    /// Request the leader's log start and end offsets.
    ListOffsets,
    /// Back off, then fetch.
    BackOff,
}

/// Why a follower could not apply a response.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaFetchError {
    /// The append failed.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// The truncation failed.
    #[error(transparent)]
    Truncate(#[from] LogError),
    /// The partition was closed or deleted, or has failed.
    #[error("the partition is no longer available on this broker")]
    Gone,
}

impl<O: Observer> Driver<O> {
    /// Returns the next fetch and the local log start offset; `None` unless this replica follows a
    /// leader.
    pub fn next_fetch(&self) -> Option<(FollowerFetch, Offset)> {
        if self.is_paused_for_repair() {
            return None;
        }
        let log = self.log.as_ref()?;
        Some((self.replica.next_fetch(log.latest_epoch())?, log.start()))
    }

    /// Applies the leader's response to `request`. Blocks if the log must be truncated.
    pub fn handle_fetch_response(
        &mut self,
        request: &FollowerFetch,
        response: LeaderFetchResult<'_>,
        compaction: Option<LeaderCompaction>,
        tick: Tick,
        now: WallMs,
    ) -> Result<(FetcherAction, AppendJobs), ReplicaFetchError> {
        let log = self.log.as_ref().ok_or(ReplicaFetchError::Gone)?;
        let high_watermark = self.replica.high_watermark();
        let start = log.start();
        let end = log.end();
        let action = self.choose_action(request, response, compaction)?;
        if let Some(from) = diverges_from(action, response, high_watermark) {
            self.copy_committed_tail(request.leader_epoch, from);
        }

        let log = self.log.as_mut().ok_or(ReplicaFetchError::Gone)?;
        let without_jobs = |next| Ok((next, AppendJobs::default()));
        let recovery_point_fell = match action {
            FollowerAction::Nothing => return without_jobs(FetcherAction::Ignored),
            FollowerAction::ListOffsets => return without_jobs(FetcherAction::ListOffsets),
            FollowerAction::BackOff => return without_jobs(FetcherAction::BackOff),
            FollowerAction::Append => {
                let LeaderFetchResult::Records { batches, high_watermark, log_start } = response
                else {
                    return without_jobs(FetcherAction::Ignored);
                };
                let jobs = self.append_fetched(request, batches, tick, now)?;
                self.step(tick, Event::LeaderOffsets { high_watermark, start: log_start });
                return Ok((self.continue_fetching(start), jobs));
            }
            #[cfg(test)]
            FollowerAction::TruncateTo(_) if DriverBug::TruncationSkipped.is_planted() => Ok(false),
            #[cfg(test)]
            FollowerAction::TruncateTo(_) if DriverBug::TruncatedToHighWatermark.is_planted() => {
                log.truncate_to(high_watermark, now)
            }
            FollowerAction::TruncateTo(to) => log.truncate_to(to, now),
            FollowerAction::TruncateFully(_) => log.truncate_fully_and_start_at(start, now),
            FollowerAction::StartAt(at) => log.truncate_fully_and_start_at(at, now),
        };

        // Records below the divergence point are fetched again, so they are not reported as lost.
        let lost_from = if let FollowerAction::TruncateFully(diverges_at) = action {
            diverges_at
        } else {
            log.end()
        };
        if lost_from < end {
            self.observer.report(
                log.tp(),
                StorageEvent::Truncated { removed: lost_from..end, high_watermark },
            );
        }
        self.after_truncation(tick, recovery_point_fell.as_ref().err());

        // After an unclean election, the next start would mistake the checkpointed high watermark
        // for data loss.
        let needs_checkpoint =
            recovery_point_fell? || self.replica.high_watermark() < high_watermark;
        without_jobs(if needs_checkpoint {
            FetcherAction::CheckpointRecoveryPoint
        } else {
            self.continue_fetching(start)
        })
    }

    /// Decides what to do with a response. Records are appended only if the leader's compaction
    /// allows it.
    fn choose_action(
        &mut self,
        request: &FollowerFetch,
        response: LeaderFetchResult<'_>,
        compaction: Option<LeaderCompaction>,
    ) -> Result<FollowerAction, ReplicaFetchError> {
        let log = self.log.as_ref().ok_or(ReplicaFetchError::Gone)?;
        let end = log.end();
        let local = FollowerLog {
            start: log.start(),
            last_epoch: log.latest_epoch(),
            has_open: log.first_unstable(end).is_some(),
            compaction_reach: log.compaction_reach(self.replica.high_watermark()),
        };
        let action = self.replica.handle_fetch_response(request, local, summarize(response, log));
        let (FollowerAction::Append, LeaderFetchResult::Records { .. }, Some(leader)) =
            (action, response, compaction)
        else {
            return Ok(action);
        };
        self.check_removal_offset(request.leader_epoch, leader)
    }

    /// Keeps a copy of the records from offset `from` on, unless they are only the uncommitted tail
    /// that any failover leaves.
    ///
    /// The high watermark alone does not tell, because its checkpoint lags after a crash. Any
    /// record from before an unclean election may have been committed. The truncation goes ahead
    /// even if the copy fails.
    fn copy_committed_tail(&mut self, leader_epoch: LeaderEpoch, from: Offset) {
        let Some(log) = &self.log else { return };
        let from = from.max(log.start());
        let may_be_committed =
            from < self.replica.high_watermark() || log.latest_epoch() < self.unclean_epoch;
        if from >= log.end() || !may_be_committed || self.copied_tail == Some((leader_epoch, from))
        {
            return;
        }
        self.copied_tail = Some((leader_epoch, from));
        let copy = log.copy_tail(from);
        self.observer.report(log.tp(), StorageEvent::TailCopied { from, copy });
    }

    /// Decides whether the records of a compacted partition may be appended, or the log must be
    /// rebuilt first.
    fn check_removal_offset(
        &mut self,
        epoch: LeaderEpoch,
        leader: LeaderCompaction,
    ) -> Result<FollowerAction, ReplicaFetchError> {
        let is_stale = self.is_stale(epoch, leader);
        if is_stale && self.replica.is_in_sync() {
            // A replica that may be elected is never emptied. It lacks committed records, so its
            // leader will remove it from the ISR.
            return Ok(FollowerAction::BackOff);
        }

        let copy = match &mut self.log {
            Some(log) if is_stale => log.keep_stale_copy().map(Some),
            Some(_) => self.follow_compaction(epoch, leader).map(|()| None),
            None => return Err(ReplicaFetchError::Gone),
        };
        let log = self.log.as_ref().ok_or(ReplicaFetchError::Gone)?;
        if let Err(LogError::Io { source, .. }) = &copy {
            self.observer.report(log.tp(), StorageEvent::ReplicationFailed(source));
        }
        let Some(copy) = copy? else { return Ok(FollowerAction::Append) };
        self.observer.report(log.tp(), StorageEvent::Stale { copy });
        Ok(FollowerAction::TruncateFully(log.end()))
    }

    /// Appends the leader's batches. The replica learns the new log end offset even if only some of
    /// them were written.
    fn append_fetched(
        &mut self,
        request: &FollowerFetch,
        batches: &[u8],
        tick: Tick,
        now: WallMs,
    ) -> Result<AppendJobs, ReplicaFetchError> {
        let log = self.log.as_mut().ok_or(ReplicaFetchError::Gone)?;
        let segments_count = log.segments_count();
        let appended = log.append_as_follower(batches, request.leader_epoch, now);
        let end = log.end();
        if let Err(AppendError::Damaged(_) | AppendError::NotNext { .. }) = appended {
            self.observer.report(log.tp(), StorageEvent::CorruptBatchFetched(end));
        } else if let Err(AppendError::Io(error)) = &appended {
            self.observer.report(log.tp(), StorageEvent::ReplicationFailed(error));
        }

        let jobs = AppendJobs::collect(log, segments_count, now);
        if end < request.from {
            // The log was reset to the base offset of a batch that then could not be written.
            self.after_truncation(tick, None);
        } else if request.from < end {
            self.step(tick, Event::Appended { end });
        }
        appended?;
        Ok(jobs)
    }

    /// Passes the log's new bounds to the replica. A truncation that failed may have changed them
    /// too.
    fn after_truncation(&mut self, tick: Tick, error: Option<&LogError>) {
        let Some(log) = &self.log else { return };
        if let Some(LogError::Io { source, .. }) = error {
            self.observer.report(log.tp(), StorageEvent::ReplicationFailed(source));
        }
        self.step(tick, Event::Truncated { start: log.start(), end: log.end() });
    }

    /// A new log start offset needs a checkpoint: it may lie inside a batch, so segment names do
    /// not record it.
    fn continue_fetching(&self, previous_start: Offset) -> FetcherAction {
        if self.log.as_ref().is_some_and(|log| log.start() > previous_start) {
            FetcherAction::CheckpointLogStart
        } else {
            FetcherAction::Fetch
        }
    }
}

/// Returns the offset from which `action` removes records that the leader may not have.
fn diverges_from(
    action: FollowerAction,
    response: LeaderFetchResult<'_>,
    high_watermark: Offset,
) -> Option<Offset> {
    match (action, response) {
        (FollowerAction::TruncateTo(from) | FollowerAction::TruncateFully(from), _) => Some(from),
        // The logs diverge somewhere above the high watermark.
        (FollowerAction::StartAt(_), LeaderFetchResult::Diverging { .. }) => Some(high_watermark),
        (
            FollowerAction::StartAt(_)
            | FollowerAction::Nothing
            | FollowerAction::Append
            | FollowerAction::ListOffsets
            | FollowerAction::BackOff,
            _,
        ) => None,
    }
}

/// Reduces a response to what the replica state machine needs to choose an action.
fn summarize(response: LeaderFetchResult<'_>, log: &Log) -> LeaderResponse {
    match response {
        LeaderFetchResult::Records { log_start, .. } => {
            LeaderResponse::Records { start: log_start }
        }
        LeaderFetchResult::Diverging { epoch, end, log_start } => LeaderResponse::Diverging {
            epoch,
            end,
            own: epoch.and_then(|epoch| log.end_of_epoch(epoch)),
            start: log_start,
        },
        LeaderFetchResult::OutOfRange => LeaderResponse::OutOfRange,
        LeaderFetchResult::Range { start, end } => LeaderResponse::Range { start, end },
        LeaderFetchResult::NotNow => LeaderResponse::NotNow,
        LeaderFetchResult::Failed => LeaderResponse::Failed,
    }
}
