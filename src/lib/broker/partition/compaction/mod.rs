//! Coordinates compaction between replicas, so that a replica that missed a tombstone or a marker
//! cannot revive deleted or aborted records.
//!
//! - Compaction removes tombstones and transaction markers only below the partition's *removal
//!   offset*. The leader advances it to the lowest offset up to which all assigned replicas have
//!   compacted, and followers learn it from fetch responses.
//! - A replica that keeps an expired tombstone from being removed must compact, regardless of its
//!   dirty ratio.
//! - A follower whose log ends below the leader's removal offset is *stale*: it may hold a record
//!   whose tombstone or marker it can no longer fetch. It keeps a copy of its files and fetches the
//!   partition from the start. The cause does not matter: a restored backup, a directory from an
//!   earlier assignment, or a truncation.
//!
//! The last rule alone prevents wrong data. The first two make sure that an outage or a leader
//! change does not force a rebuild.

use std::collections::BTreeMap;

use crate::broker::log::{CompactJob, Compacted, Log, LogError, RemovalBounds};
use crate::types::{BrokerId, LeaderEpoch, Offset, WallMs};

#[cfg(test)]
use super::planted::DriverBug;
use super::{Driver, FetchResult, Observer, PartitionReadError, ReadParams, ReadPhase, Reader};

/// The compaction progress that a follower reports in each fetch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CompactionReport {
    /// The replica has removed every record that a tombstone or abort marker below this offset
    /// deletes.
    pub cleaned_to: Offset,
    /// The replica would remove expired tombstones or markers if the removal offset were here.
    pub blocked_to: Offset,
}

/// The compaction state that a leader adds to each fetch response for a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaderCompaction {
    pub removal_offset: Offset,
    /// Whether the leader has compacted its own log up to the removal offset.
    pub is_clean: bool,
    /// Whether the follower holds back the removal offset.
    pub must_compact: bool,
}

/// A follower that keeps its leader from removing expired tombstones or markers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Holdback {
    pub replica: BrokerId,
    /// See [`CompactionReport::cleaned_to`].
    pub cleaned_to: Offset,
    pub is_in_sync: bool,
}

/// The reason for planning a compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CompactionTrigger {
    /// The background task, which skips a log that is not dirty enough.
    Schedule,
    /// `klog topic compact`, which ignores the dirty ratio.
    Request,
}

/// The part of a driver's state that is valid for one leader epoch.
#[derive(Debug, Default)]
pub(super) struct CompactionState {
    /// On a leader, the last report of each follower.
    reports: BTreeMap<BrokerId, CompactionReport>,
    /// On a follower, the epoch in which it may fetch below the removal offset. That leader removes
    /// nothing that the follower has yet to fetch.
    rebuild_epoch: Option<LeaderEpoch>,
    /// On a follower, [`LeaderCompaction::must_compact`].
    must_compact: bool,
}

impl CompactionReport {
    fn of(log: &Log) -> CompactionReport {
        CompactionReport {
            cleaned_to: log.cleaned_to().max(log.start()),
            blocked_to: log.removal_blocked_to(),
        }
    }
}

impl<O: Observer> Driver<O> {
    /// Returns what this replica reports to its leader; `None` if the topic is not compacted.
    pub fn compaction_report(&self) -> Option<CompactionReport> {
        self.log.as_ref().filter(|log| log.config().topic.compact).map(CompactionReport::of)
    }

    /// [`Driver::fetch`] that also exchanges the compaction state if the reader is a follower.
    pub fn fetch_with_report(
        &mut self,
        params: &ReadParams,
        report: CompactionReport,
    ) -> Result<(FetchResult, Option<LeaderCompaction>), PartitionReadError> {
        let result = self.fetch(params)?;
        let Reader::Replica(follower) = params.by else { return Ok((result, None)) };
        if result.diverging.is_some() {
            return Ok((result, None));
        }
        let Some(log) = &self.log else {
            return Ok((result, None));
        };
        if !log.config().topic.compact && log.removal_bounds().removal_offset <= log.start() {
            return Ok((result, None));
        }

        if matches!(follower.phase, ReadPhase::First { .. }) {
            let previous = self.compaction.reports.insert(follower.id, report);
            if previous != Some(report) {
                self.advance_removal_offset();
            }
        }

        let log = self.log.as_ref().ok_or(PartitionReadError::Gone)?;
        let target = self.compaction_target();
        let RemovalBounds { removal_offset, copied_clean_to } = log.removal_bounds();
        let is_clean = CompactionReport::of(log).cleaned_to.max(copied_clean_to) >= removal_offset;
        let must_compact = report.cleaned_to < target && params.from >= target.get();
        Ok((result, Some(LeaderCompaction { removal_offset, is_clean, must_compact })))
    }

    /// Returns a compaction job if `trigger` calls for one.
    pub fn plan_compaction(
        &mut self,
        trigger: CompactionTrigger,
        now: WallMs,
    ) -> Result<Option<CompactJob>, LogError> {
        let Some(own) = self.compaction_report() else { return Ok(None) };
        let is_leader = self.replica.is_leader();
        if is_leader && self.replica.follower_ids().next().is_none() {
            // The last follower may have been removed since the previous run.
            self.advance_removal_offset();
        }
        let is_forced = if is_leader {
            own.cleaned_to < self.compaction_target()
        } else {
            self.compaction.must_compact
        };

        let limit = self.removal_limit();
        let Some(log) = &mut self.log else { return Ok(None) };
        let is_clock_trusted = self.observer.is_clock_trusted();
        if !is_clock_trusted && log.config().topic.min_compaction_lag_ms > 0 {
            return Ok(None);
        }
        #[cfg(test)]
        let limit = if DriverBug::TombstonesRemovedEarly.is_planted() { log.end() } else { limit };

        let cleanable_end = log.cleanable_end(self.replica.high_watermark());
        let job = match trigger {
            CompactionTrigger::Request => log.full_compact_job(now, cleanable_end),
            CompactionTrigger::Schedule if is_forced => log.forced_compact_job(now, cleanable_end),
            CompactionTrigger::Schedule => log.compact_job(now, cleanable_end),
        }?;
        Ok(job.map(
            |job| if is_clock_trusted { job.removing_below(limit) } else { job.without_expiry() },
        ))
    }

    /// Returns the offset below which compaction may remove expired tombstones and markers.
    pub fn removal_limit(&self) -> Offset {
        let Some(log) = &self.log else { return Offset::ZERO };
        // A tombstone is removed only after an earlier run has removed its key's values. A follower
        // that fetched one of those values has therefore reported its fetch offset by now.
        log.removal_bounds()
            .removal_offset
            .min(CompactionReport::of(log).cleaned_to)
            .min(self.replica.lowest_fetch_offset())
    }

    /// On a leader, returns the followers because of which [`Driver::removal_limit`] is below an
    /// expired tombstone or marker.
    pub fn holdbacks(&self) -> Vec<Holdback> {
        if !self.replica.is_leader() {
            return Vec::new();
        }
        let Some(log) = &self.log else {
            return Vec::new();
        };
        let blocked_to = log.removal_blocked_to();
        if blocked_to <= log.start() {
            return Vec::new();
        }

        let mut holdbacks = Vec::new();
        for (replica, fetch_offset) in self.replica.fetch_offsets() {
            let cleaned_to = self
                .compaction
                .reports
                .get(&replica)
                .map_or(Offset::ZERO, |report| report.cleaned_to);
            if cleaned_to.max(log.removal_bounds().removal_offset).min(fetch_offset) < blocked_to {
                holdbacks.push(Holdback {
                    replica,
                    cleaned_to,
                    is_in_sync: self.replica.assignment().isr.contains(&replica),
                });
            }
        }
        holdbacks
    }

    /// Swaps in one compacted segment and returns whether the job may continue.
    pub fn apply_compaction(&mut self, segment: &mut Compacted) -> Result<bool, LogError> {
        let before = self.compaction_report();
        let may_continue = match &mut self.log {
            Some(log) => log.compacted(segment)?,
            None => false,
        };
        if self.compaction_report() != before {
            // If this run was not enough, the leader's response to the new report sets the flag
            // again.
            self.compaction.must_compact = false;
            self.advance_removal_offset();
        }
        Ok(may_continue)
    }

    /// Forgets the state of the previous leader epoch.
    pub(super) fn reset_compaction(&mut self) {
        self.compaction = CompactionState::default();
        if !self.replica.is_leader() {
            return;
        }
        let Some(log) = &mut self.log else { return };
        let old = log.removal_bounds();
        let end = log.end();
        // After an unclean election, new records take the offsets that this log had yet to fetch.
        let new = RemovalBounds {
            removal_offset: old.removal_offset.min(end),
            copied_clean_to: old.copied_clean_to.min(end),
        };
        if new != old {
            log.set_removal_bounds(new);
            // The next compaction retries.
            let _ = log.sync_removal_bounds();
        }
    }

    /// Returns whether this follower would miss a tombstone or marker that it needs if it appended
    /// the leader's next records.
    pub(super) fn is_stale(&self, epoch: LeaderEpoch, leader: LeaderCompaction) -> bool {
        let Some(log) = &self.log else { return false };
        #[cfg(test)]
        if DriverBug::StaleReplicaKept.is_planted() {
            return false;
        }
        if log.end() >= leader.removal_offset || self.compaction.rebuild_epoch == Some(epoch) {
            return false;
        }
        // A commit marker stays as long as a record of its transaction does, which differs even
        // between clean replicas.
        let has_open_transaction = log.first_unstable(log.end()).is_some();
        has_open_transaction
            || (log.start() < log.end()
                && log.removal_bounds().copied_clean_to < leader.removal_offset)
    }

    /// Adopts the leader's compaction state on a follower that is not stale. Call it before
    /// appending the records of the response.
    pub(super) fn follow_compaction(
        &mut self,
        epoch: LeaderEpoch,
        leader: LeaderCompaction,
    ) -> Result<(), LogError> {
        let Some(log) = &mut self.log else { return Ok(()) };
        let old = log.removal_bounds();
        let end = log.end();
        let is_empty = log.start() == end && log.first_unstable(end).is_none();
        let leader_clean_to = if leader.is_clean { leader.removal_offset } else { Offset::ZERO };
        let copied_clean_to = if is_empty {
            leader_clean_to
        } else if end < old.copied_clean_to {
            old.copied_clean_to.min(leader_clean_to)
        } else {
            old.copied_clean_to
        };

        log.set_removal_bounds(RemovalBounds {
            removal_offset: old.removal_offset.min(end).max(leader.removal_offset),
            copied_clean_to,
        });
        if end < leader.removal_offset.max(old.removal_offset) {
            log.sync_removal_bounds()?;
        }
        if is_empty || end < leader.removal_offset {
            self.compaction.rebuild_epoch = Some(epoch);
        }
        self.compaction.must_compact = leader.must_compact;
        Ok(())
    }

    /// On a leader, moves the removal offset to the lowest compacted offset of all replicas.
    fn advance_removal_offset(&mut self) {
        if !self.replica.is_leader() {
            return;
        }
        let Some(log) = &mut self.log else { return };
        let reported =
            |id| self.compaction.reports.get(&id).map_or(Offset::ZERO, |report| report.cleaned_to);
        let lowest = self
            .replica
            .follower_ids()
            .map(reported)
            .fold(CompactionReport::of(log).cleaned_to, Offset::min);
        let bounds = log.removal_bounds();
        log.set_removal_bounds(RemovalBounds {
            removal_offset: bounds.removal_offset.max(lowest),
            ..bounds
        });
        // The report that led here may also have changed who must compact.
        self.observer.mark_changed_for_followers();
    }

    /// On a leader, the offset up to which every replica should compact.
    fn compaction_target(&self) -> Offset {
        let own = self.log.as_ref().map_or(Offset::ZERO, |log| {
            log.removal_blocked_to().max(log.removal_bounds().removal_offset)
        });
        self.compaction.reports.values().map(|report| report.blocked_to).fold(own, Offset::max)
    }
}

#[cfg(test)]
mod tests;
