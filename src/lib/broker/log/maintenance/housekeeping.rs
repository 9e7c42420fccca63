//! The periodic maintenance of a log: expires producers, takes snapshots, releases idle resources
//! and applies retention.

use std::io;
use std::sync::Arc;

use crate::broker::log::error::io_at;
use crate::broker::log::integrity::check::Flaw;
use crate::broker::log::{Log, LogError, Removal, RepairStage};
use crate::os::{DESCRIPTORS, WriteBack, is_excessive};
use crate::types::{LeaderEpoch, Offset, WallMs};

/// After this many appended bytes, housekeeping takes a producer snapshot to shorten the replay
/// after a crash.
const SNAPSHOT_BYTES: u64 = 64 << 20;
/// The average number of producers per second that are checked for expiry.
const EXPIRY_PRODUCERS_PER_SECOND: u64 = 100;
/// The minimum number of expiry checks per `producer.id.expiration.ms`. By default that is one
/// every ten minutes, like Kafka's `producer.id.expiration.check.interval.ms`.
pub(in crate::broker::log) const EXPIRY_CHECKS_MIN: u64 = 144;

/// The work that [`Log::housekeeping`] leaves for the caller to do without the partition lock.
#[derive(Debug, Default)]
pub struct Housekeeping {
    /// Files to delete.
    pub removal: Option<Removal>,
    /// The log end offset, if `flush.ms` or `flush.messages` requires a [`Log::flush_job`] now.
    pub flush_to: Option<Offset>,
    /// Data whose writeback should be started.
    pub write_back: Option<WriteBack>,
}

impl Log {
    /// Performs periodic maintenance. Call it about once a second. It is cheap for an unchanged
    /// log.
    ///
    /// A log without appends since the last call releases its mapped window and open files. Set
    /// `retention` once per `log.retention.check.interval.ms` to apply the time and size limits.
    /// Segments below the log start offset are always deleted.
    pub fn housekeeping(
        &mut self,
        now: WallMs,
        high_watermark: Offset,
        retention: bool,
    ) -> Result<Housekeeping, LogError> {
        // If the active segment was deleted externally, appends would be acknowledged and then
        // lost.
        if self.appender.as_ref().is_some_and(|appender| appender.file().is_deleted()) {
            self.active_mut().mark_damaged(Flaw::Missing);
            self.integrity.stage = RepairStage::Fetching;
            let has_rolled =
                if self.active_base() == self.end { false } else { self.roll(now).is_ok() };
            if !has_rolled {
                self.set_poisoned(&"its last segment was deleted");
            }
        }
        let has_buffered = self.has_buffered();
        if let Some(appender) = &mut self.appender {
            appender.check_length();
            if !has_buffered && is_excessive(&self.dir, appender.tail_bytes()) {
                // The next call tries again.
                let _ = appender.truncate_tail();
            }
        }
        self.suspect_if_truncated();

        self.producers.settle(high_watermark);
        self.expire_producers(now);
        self.verifications.expire(now, self.config.producer_expiry_ms);

        // Do not add writeback while closed segments are waiting to be flushed.
        let is_behind = self.has_closed_unsynced();
        let write_back = match &mut self.appender {
            Some(appender) if !is_behind => appender.write_back(),
            Some(_) | None => None,
        };
        let keeps_spare = self.spare_is_needed(now);

        // These fail mostly on a full disk and are retried next time. Retention must still run,
        // because it frees space.
        let _ = self.roll_for_compaction(now);
        let _ = self.checkpoint_or_release();
        let removal = self.retain(now, high_watermark, retention);
        if self.integrity.is_manifest_stale {
            self.save_manifest();
        }

        let mut removal = removal?;
        if !keeps_spare && let Some(spare) = self.discard_spare() {
            removal.get_or_insert_default().paths.push(spare);
        }
        let flush_to = (!self.is_poisoned() && self.flush_due(now)).then_some(self.end);
        Ok(Housekeeping { removal, flush_to, write_back })
    }

    /// Expires idle producers. The scan blocks appends, so it runs less often the more producers
    /// there are.
    fn expire_producers(&mut self, now: WallMs) {
        let expiry_ms = self.config.producer_expiry_ms;
        let interval_ms = self.producers.entries.len() as u64 / EXPIRY_PRODUCERS_PER_SECOND * 1000;
        if self.is_clock_trusted
            && now.0.abs_diff(self.expiry_checked_at.0)
                >= interval_ms.min(expiry_ms.unsigned_abs() / EXPIRY_CHECKS_MIN)
        {
            self.expiry_checked_at = now;
            self.producers.expire(now, expiry_ms);
        }
    }

    /// Forgets the idempotent producers that have not written since `epoch` began. After a restore,
    /// their next sequence is far ahead of the log's, which only an unknown producer's may be.
    pub(crate) fn forget_producers_before(&mut self, epoch: LeaderEpoch) {
        if self.epochs.iter().next().map_or(epoch > LeaderEpoch::ZERO, |(first, _)| first < epoch) {
            let start = self
                .epochs
                .iter()
                .find(|(known, _)| *known >= epoch)
                .map_or(self.end, |(_, start)| start);
            self.producers.forget_before(start);
        }
    }

    /// Closes the active segment, unless it is empty.
    pub(crate) fn roll_active(&mut self, now: WallMs) -> Result<(), LogError> {
        let rolled = match self.poison() {
            Some(why) => Err(io::Error::other(why.to_owned())),
            None if self.active_base() == self.end => Ok(()),
            None => self.roll(now),
        };
        rolled.map_err(io_at(&*self.dir))
    }

    /// Rolls an idle active segment to meet `max.compaction.lag.ms`.
    ///
    /// The age is measured by the broker's clock. With record timestamps, each record with an old
    /// one would trigger a full compaction.
    fn roll_for_compaction(&mut self, now: WallMs) -> io::Result<()> {
        if self.active().bytes_len == 0 || self.is_poisoned() {
            return Ok(());
        }
        let held_since = *self.active_mut().held_since.get_or_insert(now);
        let age_ms = now.0.saturating_sub(held_since.0);
        let topic = &self.config.topic;
        if topic.compact && topic.max_compaction_lag_ms.is_some_and(|limit| age_ms > limit) {
            self.roll(now)
        } else {
            Ok(())
        }
    }

    /// Writes the indexes and a producer snapshot of a busy log, or releases the resources of an
    /// idle one.
    fn checkpoint_or_release(&mut self) -> io::Result<()> {
        if !std::mem::take(&mut self.has_new_appends) {
            return self.release_resources();
        }
        // A log that is never idle would otherwise keep a descriptor for each segment. A read
        // reopens the file.
        for segment in &mut self.segments {
            if segment.base >= self.sealed_end {
                break;
            }
            segment.release_resources();
        }
        if self.bytes_since_snapshot < SNAPSHOT_BYTES { Ok(()) } else { self.checkpoint() }
    }

    /// Writes the indexes and a producer snapshot, so that recovery after a process crash reads
    /// only what is appended later.
    pub(crate) fn checkpoint(&mut self) -> io::Result<()> {
        if self.bytes_since_snapshot == 0 || self.is_poisoned() {
            return Ok(());
        }
        let dir = Arc::clone(&self.dir);
        self.active_mut().write_indexes(&dir, false)?;
        self.take_snapshot()
    }

    /// Closes the log's files if file descriptors are running low. Call it after using the log from
    /// offset `from` on.
    ///
    /// Files normally stay open until the next housekeeping, but thousands of segments can be
    /// touched within that second. An appender that has preallocated space stays open.
    pub fn release_files_if_scarce(&mut self, from: Offset) {
        if !DESCRIPTORS.are_short() || self.has_buffered() {
            return;
        }
        self.appender.take_if(|appender| !appender.has_tail());
        // An access at the log end has opened only the active segment, so skip the possibly many
        // others.
        let first = if from < self.active_base() { 0 } else { self.segments.len() - 1 };
        for segment in self.segments.iter_mut().skip(first) {
            segment.close_file();
        }
    }

    fn release_resources(&mut self) -> io::Result<()> {
        if let Some(mut appender) = self.appender.take() {
            let is_done = appender.shorten_tail()?;
            if !is_done {
                self.appender = Some(appender);
            }
        }
        for segment in &mut self.segments {
            segment.release_resources();
        }
        Ok(())
    }
}
