//! Fetches and offset queries: who may read, up to which offset, and whether the reader's log has
//! diverged.

use std::ops::Range;

use crate::broker::log::{AbortedTxn, Log, ReadBounds, ReadError, ReadFrom, Span};
use crate::broker::replica::{Event, ReplicaError};
use crate::os::FileSlice;
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, Tick};

#[cfg(test)]
use super::planted::DriverBug;
use super::{Driver, Observer};

/// Kafka's read isolation levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Everything below the high watermark.
    Uncommitted,
    /// Everything below the last stable offset.
    Committed,
}

/// The parameters of a fetch from one partition.
#[derive(Clone, Copy, Debug)]
pub struct ReadParams {
    /// The fetch offset from the request, not yet validated.
    pub from: i64,
    /// The maximum size of the returned batches.
    pub bytes_max: usize,
    /// Whether to return the first batch even if it exceeds `bytes_max`.
    pub first_batch_always: bool,
    /// The isolation level.
    pub isolation: Isolation,
    /// The sender of the fetch.
    pub by: Reader,
    /// The current leader epoch according to the reader.
    pub epoch: Option<LeaderEpoch>,
    /// The epoch of the last record that the reader fetched.
    pub last_epoch: Option<LeaderEpoch>,
    /// Whether a follower may serve the fetch (KIP-392).
    pub any_replica: bool,
    /// Whether the lookup may block on the disk.
    pub source: ReadFrom,
}

/// The parameters of a share group's read from one partition.
pub(crate) struct SpanParams {
    pub epoch: LeaderEpoch,
    pub offsets: Range<i64>,
    pub bytes_max: usize,
    pub first_batch_always: bool,
    pub is_read_committed: bool,
    pub source: ReadFrom,
}

/// The sender of a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// A client. It sees only committed records.
    Consumer,
    /// A client that sent a replica id. The id must belong to a replica; the client still sees only
    /// committed records.
    Claims(BrokerId),
    /// An authenticated follower. It reads up to the log end offset, and its fetch offset counts as
    /// its progress.
    Replica(FetchingFollower),
}

/// The state that a follower reports in a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchingFollower {
    /// The follower's broker id.
    pub id: BrokerId,
    /// The follower's broker epoch, if the request has one.
    pub broker_epoch: Option<BrokerEpoch>,
    /// The follower's log start offset, if the request has one.
    pub log_start: Option<Offset>,
    /// The end of the follower's synced records, if that is before the fetch offset.
    pub synced_end: Option<Offset>,
    /// Whether this is the request's first read.
    pub phase: ReadPhase,
}

/// A delayed fetch reads several times. Only its first read counts as follower progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadPhase {
    /// The read when the request arrives.
    First {
        /// The arrival time.
        at: Tick,
    },
    /// The only read of a request that reports a sync and asks for no records.
    Report {
        /// The arrival time.
        at: Tick,
    },
    /// A read after waiting.
    Again,
}

/// The result of a fetch from one partition.
#[derive(Debug)]
pub struct FetchResult {
    /// The high watermark.
    pub high_watermark: Offset,
    /// The last stable offset.
    pub last_stable: Offset,
    /// The log start offset.
    pub log_start: Offset,
    /// The file region that holds the batches.
    pub slice: Option<FileSlice>,
    /// Whether the size limit or the end of a segment left out readable batches.
    pub has_more: bool,
    /// Whether the high watermark waits for the sync of records that are already acknowledged.
    pub hides_acknowledged: bool,
    /// The aborted transactions in `slice`, for `read_committed` only.
    pub aborted: Option<Vec<AbortedTxn>>,
    /// Set instead of `slice` if the reader's log has diverged: the largest common epoch and its
    /// end offset here.
    pub diverging: Option<(LeaderEpoch, Offset)>,
}

/// A snapshot of a partition's offsets and epochs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionOffsets {
    /// The log start offset.
    pub log_start: Offset,
    /// The high watermark.
    pub high_watermark: Offset,
    /// The last stable offset.
    pub last_stable: Offset,
    /// The log end offset.
    pub log_end: Offset,
    /// The current leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The epoch of the last batch in the log.
    pub latest_epoch: Option<LeaderEpoch>,
}

/// Why a read failed.
#[derive(Debug, thiserror::Error)]
pub enum PartitionReadError {
    /// This broker is not the leader, or the reader's epoch does not match.
    #[error(transparent)]
    Rejected(#[from] ReplicaError),
    /// The offset is out of range, or the log could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The log has no end offset for the reader's last fetched epoch.
    #[error("unknown leader epoch {epoch}")]
    EpochUnknown {
        /// The epoch from the request.
        epoch: LeaderEpoch,
    },
    /// The partition was closed or deleted, or has failed.
    #[error("the partition is no longer available on this broker")]
    Gone,
}

impl<O: Observer> Driver<O> {
    /// Serves a fetch. A follower's fetch also records its progress, which may advance the high
    /// watermark.
    pub fn fetch(&mut self, params: &ReadParams) -> Result<FetchResult, PartitionReadError> {
        #[cfg(test)]
        super::planted::before_fetch(self, params);
        let result = self.fetch_batches(params);
        self.release_files(Offset::new(params.from).unwrap_or(Offset::ZERO));
        result
    }

    fn fetch_batches(&mut self, params: &ReadParams) -> Result<FetchResult, PartitionReadError> {
        self.check_reader(params)?;
        let log = self.readable_log()?;
        let start = log.start();
        let end = log.end();
        let from = Offset::new(params.from).ok_or(ReadError::OutOfRange {
            from: Offset::ZERO,
            start,
            end,
        })?;
        if let Some(last_epoch) = params.last_epoch
            && let Some(diverging) = self.divergence(last_epoch, from)?
        {
            return Ok(self.empty_result(log, Some(diverging)));
        }

        // Before the read, so that the response carries the high watermark that this fetch may
        // advance.
        if let Reader::Replica(follower) = params.by {
            self.record_follower_progress(follower, from, start..end);
        }

        let log = self.readable_log()?;
        let mut result = self.empty_result(log, None);
        let upper = match (params.by, params.isolation) {
            #[cfg(test)]
            _ if DriverBug::ReadPastHighWatermark.is_planted() => end,
            (Reader::Replica(_), _) => end,
            (Reader::Consumer | Reader::Claims(_), Isolation::Uncommitted) => result.high_watermark,
            (Reader::Consumer | Reader::Claims(_), Isolation::Committed) => result.last_stable,
        };
        let ReadParams { bytes_max, first_batch_always, source, .. } = *params;
        let is_for_consumer = !matches!(params.by, Reader::Replica(_));
        let batches = log
            .read_within(ReadBounds {
                from,
                upper,
                bytes_max,
                first_batch_always,
                is_for_consumer,
                source,
            })
            .map_err(|error| log.retriable_if_repairable(error))?;
        result.slice = batches.slice;
        result.has_more = batches.has_more;

        if params.isolation == Isolation::Committed {
            result.aborted = Some(match &result.slice {
                Some(slice) => log
                    .aborted_in(slice, batches.from, upper)
                    .map_err(|error| log.retriable_if_repairable(error))?,
                None => Vec::new(),
            });
        }
        Ok(result)
    }

    /// Fails unless this replica may serve the reader in the requested leader epoch.
    fn check_reader(&self, params: &ReadParams) -> Result<(), ReplicaError> {
        match params.by {
            Reader::Consumer => {
                self.replica.check_readable(None, params.any_replica, params.epoch)?;
            }
            Reader::Claims(id) => {
                self.replica.check_readable(Some(id), params.any_replica, params.epoch)?;
            }
            Reader::Replica(by) => {
                self.replica.check_follower(by.id, by.broker_epoch)?;
                self.replica.check_leader(params.epoch)?;
            }
        }
        Ok(())
    }

    /// Records that a follower has all records below `from`, if this is the first read of its
    /// fetch. `log_offsets` is the range of the local log.
    fn record_follower_progress(
        &mut self,
        follower: FetchingFollower,
        from: Offset,
        log_offsets: Range<Offset>,
    ) {
        let FetchingFollower { id: by, broker_epoch, log_start: start, synced_end, phase } =
            follower;
        let at = match phase {
            // A later fetch has overtaken it. An idle partition would keep the older offset, and
            // its high watermark would stall.
            ReadPhase::Report { .. } if self.replica.has(by, from) => return,
            ReadPhase::First { at } | ReadPhase::Report { at } => at,
            ReadPhase::Again => return,
        };
        if from < log_offsets.start {
            return;
        }
        #[cfg(test)]
        let from =
            super::planted::follower_progress(from, self.replica.high_watermark(), log_offsets.end);
        self.step(at, Event::Fetched { by, broker_epoch, start, end: from, synced_end });
        if self.replica.is_waiting_to_join(by) {
            self.observer.mark_changed_for_followers();
        }
    }

    /// Returns the committed batches that contain the requested offsets, on the leader. Offsets
    /// outside the log return nothing.
    pub(crate) fn read_span(
        &mut self,
        params: &SpanParams,
    ) -> Result<Option<Span>, PartitionReadError> {
        let SpanParams { epoch, bytes_max, first_batch_always, is_read_committed, source, .. } =
            *params;
        let offsets = self.leader_offsets(Some(epoch))?;
        let log = self.readable_log()?;
        let Some((from, until)) =
            Offset::new(params.offsets.start).zip(Offset::new(params.offsets.end))
        else {
            return Ok(None);
        };

        let upper = if is_read_committed { offsets.last_stable } else { offsets.high_watermark };
        let bounds = ReadBounds {
            from,
            upper,
            bytes_max,
            first_batch_always,
            is_for_consumer: true,
            source,
        };
        let span = log
            .read_span(bounds, until, is_read_committed)
            .map_err(|error| log.retriable_if_repairable(error));
        self.release_files(from);
        Ok(span?)
    }

    /// Checks a reader whose log ends at `from` with a record of `last_epoch` (KIP-595). If it has
    /// records that this log does not have, returns the largest common epoch and its end offset
    /// here.
    fn divergence(
        &self,
        last_epoch: LeaderEpoch,
        from: Offset,
    ) -> Result<Option<(LeaderEpoch, Offset)>, PartitionReadError> {
        let (epoch, end) = self
            .end_of_epoch(last_epoch)?
            .ok_or(PartitionReadError::EpochUnknown { epoch: last_epoch })?;
        let has_diverged = epoch < last_epoch || end < from;
        #[cfg(test)]
        let has_diverged = has_diverged && !DriverBug::DivergenceIgnored.is_planted();
        Ok(has_diverged.then_some((epoch, end)))
    }

    /// Returns at least one committed batch at or after `from`, on any replica; `None` at the high
    /// watermark.
    pub fn read_below_high_watermark(
        &mut self,
        from: Offset,
        bytes_max: usize,
    ) -> Result<Option<FileSlice>, PartitionReadError> {
        let log = self.readable_log()?;
        let slice = log
            .read(from.max(log.start()), bytes_max, self.replica.high_watermark(), true)
            .map_err(|error| log.retriable_if_repairable(error))?;
        self.release_files(from);
        Ok(slice)
    }

    /// Returns the largest epoch that is not above `epoch`, and its end offset (KIP-101).
    pub fn end_of_epoch(
        &self,
        epoch: LeaderEpoch,
    ) -> Result<Option<(LeaderEpoch, Offset)>, PartitionReadError> {
        let log = self.readable_log()?;
        Ok(self.replica.end_of_epoch(epoch, log.latest_epoch(), log.end_of_epoch(epoch)))
    }

    /// Returns the offsets if this broker is the leader, and `epoch` is absent or current.
    pub fn leader_offsets(
        &self,
        epoch: Option<LeaderEpoch>,
    ) -> Result<PartitionOffsets, PartitionReadError> {
        self.replica.check_leader(epoch)?;
        Ok(self.offsets(self.readable_log()?))
    }

    /// Like [`Driver::leader_offsets`], but also succeeds on a follower.
    pub fn local_offsets(
        &self,
        epoch: Option<LeaderEpoch>,
    ) -> Result<PartitionOffsets, PartitionReadError> {
        self.replica.check_leader_epoch(epoch)?;
        Ok(self.offsets(self.readable_log()?))
    }

    /// Closes the files that a read at `from` opened, if the process is short of file descriptors.
    pub fn release_files(&mut self, from: Offset) {
        if let Some(log) = &mut self.log {
            log.release_files_if_scarce(from);
        }
    }

    fn readable_log(&self) -> Result<&Log, PartitionReadError> {
        self.log.as_ref().ok_or(PartitionReadError::Gone)
    }

    fn empty_result(&self, log: &Log, diverging: Option<(LeaderEpoch, Offset)>) -> FetchResult {
        let PartitionOffsets { high_watermark, last_stable, log_start, .. } = self.offsets(log);
        FetchResult {
            high_watermark,
            last_stable,
            log_start,
            slice: None,
            has_more: false,
            hides_acknowledged: self.hides_acknowledged(),
            aborted: None,
            diverging,
        }
    }

    fn offsets(&self, log: &Log) -> PartitionOffsets {
        let high_watermark = self.replica.high_watermark();
        PartitionOffsets {
            log_start: log.start(),
            high_watermark,
            last_stable: log
                .first_unstable(high_watermark)
                .map_or(high_watermark, |first| first.min(high_watermark)),
            log_end: log.end(),
            leader_epoch: self.replica.assignment().leader_epoch,
            latest_epoch: log.latest_epoch(),
        }
    }
}
