//! Truncates the tail of a log, or empties it. A follower does this when its log differs from the
//! leader's.

use std::io;
use std::sync::Arc;

use super::removal::remove_segment;
use crate::broker::log::epochs::Epochs;
use crate::broker::log::error::io_at;
use crate::broker::log::integrity::check::Flaw;
use crate::broker::log::segment::Segment;
use crate::broker::log::{Log, LogError, ReadFrom};
use crate::types::{Offset, WallMs};

/// The progress of a truncation. [`Log::finish_truncation`] completes a failed one before the next
/// append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broker::log) enum TruncationState {
    /// No truncation is in progress.
    Idle,
    /// The epochs and producer state may refer to removed records, or the truncated segment is not
    /// closed yet.
    Started,
    /// In addition, only some files of the last segment were removed. The same truncation can be
    /// retried.
    SegmentPartlyDeleted,
}

impl Log {
    /// Removes all records from offset `to` on, and updates the indexes, epochs and producer state.
    ///
    /// Returns whether the recovery point moved back. If so, checkpoint it before the next append,
    /// or recovery would trust unflushed records. After an error it may also have moved, and the
    /// log ends at its last remaining record.
    pub fn truncate_to(&mut self, to: Offset, now: WallMs) -> Result<bool, LogError> {
        if to >= self.end && self.truncation == TruncationState::Idle {
            return Ok(false);
        }
        if to < self.start || to < self.first_base() {
            return self.reset_to(to, now);
        }

        let dir = Arc::clone(&self.dir);
        let failed = |source| LogError::Io { path: dir.to_path_buf(), source };
        let checkpointed = self.recovery_point.max(self.start);
        self.truncate_journal(to)?;
        self.withdraw(|manifest| {
            manifest.truncate(to);
            // A batch that contains `to` goes as a whole, and a new epoch may begin in its place.
            manifest.end = manifest.epochs.iter().last().map_or(Offset::ZERO, |(_, start)| start);
            manifest.epochs.truncate(manifest.end);
        })?;
        self.truncations_count += 1;
        self.truncation = TruncationState::Started;

        if let Some(mut appender) = self.appender.take() {
            appender.truncate_tail().map_err(failed)?;
        }
        let kept_to = match self.remove_from(self.segment_of(to) + 1) {
            Ok(()) => self.truncate_active(to, now).map_err(failed),
            Err(error) => Err(error),
        };
        // Do this even after a failure. A follower that reports an epoch without records would be
        // instructed to truncate to its log end forever.
        self.epochs.truncate(self.end);
        let kept_to = kept_to?;

        if self.gapless_from.is_some_and(|from| from > self.end) {
            self.move_gapless_marker(Some(self.end))?;
        }
        self.write_epochs()?;
        self.rebuild_producers(now)?;
        self.truncation = TruncationState::Idle;

        // Close the segment, so that the truncated page is never written again. A socket keeps the
        // pages that `sendfile` gave it, even after this process exits. A new append would put the
        // next leader's epoch, which the CRC does not cover, in front of the truncated batch. A
        // slow replica could then accept that batch in place of the committed one.
        //
        // The exception is a truncation into a compaction gap, which only an unclean election
        // causes. Recovery would take a segment that ends there for the result of a power loss.
        if kept_to == Some(self.end)
            && let Err(source) = self.roll(now)
        {
            self.truncation = TruncationState::Started;
            return Err(failed(source));
        }
        self.release_files_if_scarce(self.end);
        Ok(self.end < checkpointed)
    }

    /// Empties the log and restarts it at `at`, usually the leader's log start offset (Kafka's
    /// `truncateFullyAndStartAt`). Returns whether the recovery point moved back.
    pub fn truncate_fully_and_start_at(
        &mut self,
        at: Offset,
        now: WallMs,
    ) -> Result<bool, LogError> {
        self.reset_to(at, now)
    }

    /// Completes a failed truncation. Call it before appending, because the epochs and producer
    /// state may refer to removed records.
    pub(in crate::broker::log) fn finish_truncation(&mut self, now: WallMs) -> io::Result<()> {
        let ended = match self.truncation {
            TruncationState::Idle => return Ok(()),
            // The segment is staying after all, and only recovery can rebuild its indexes.
            TruncationState::SegmentPartlyDeleted => {
                self.set_poisoned(&"some files of a segment could not be removed");
                return Ok(());
            }
            TruncationState::Started if self.start == self.end => self.reset_to(self.end, now),
            TruncationState::Started => self.truncate_to(self.end, now),
        };
        ended.map(drop).map_err(io::Error::other)
    }

    /// Lowers the log end offset to `end`, along with every offset that must not exceed it.
    fn lower_end_to(&mut self, end: Offset) {
        self.end = self.end.min(end);
        // The removed batch may have contained the log start offset.
        self.start = self.start.min(self.end);
        self.recovery_point = self.recovery_point.min(self.end);
        self.lower_synced_end(self.end);
        self.sealed_end =
            self.sealed_end.min(self.segments.last().map_or(self.end, |active| active.base));
        self.cleaned_to = self.cleaned_to.min(self.end);
        self.integrity.dense_from = self.integrity.dense_from.map(|from| from.min(self.end));
        self.integrity.epochs_from = self.integrity.epochs_from.min(self.end);
    }

    /// Truncates the last segment before the batch that contains `to`. Returns the offset after its
    /// last remaining batch.
    fn truncate_active(&mut self, to: Offset, now: WallMs) -> io::Result<Option<Offset>> {
        let dir = Arc::clone(&self.dir);
        if self.active().health.damage.is_some() {
            return self.truncate_damaged(to, now);
        }
        if self.active().health.is_unverified() {
            // A damaged header could put the truncation at the wrong position.
            let end = self
                .active()
                .find(to, &dir, ReadFrom::Disk)
                .map_err(io::Error::other)?
                .map_or(self.active().bytes_len, |batch| batch.end);
            self.verify_read(to, self.segments.len() - 1, 0..end, ReadFrom::Disk)
                .map_err(io::Error::other)?;
        }
        let batch = self.active().find(to, &dir, ReadFrom::Disk).map_err(io::Error::other)?;
        if let Some(batch) = batch {
            self.active_mut().truncate(batch.position, &dir)?;
        }
        // Batches are never split, so one that starts before `to` is removed entirely, as in Kafka.
        self.lower_end_to(batch.map_or(to, |batch| batch.base.min(to)));
        self.active_mut().truncate_indexes(&dir)
    }

    /// Ends a damaged last segment at `to`. Its file is unchanged, and the repair drops the records
    /// after `to`.
    fn truncate_damaged(&mut self, to: Offset, now: WallMs) -> io::Result<Option<Offset>> {
        let dir = Arc::clone(&self.dir);
        let base = self.active_base();
        let found = self.active().find(to, &dir, ReadFrom::Disk).ok().flatten();
        let to = found.map_or(to, |batch| batch.base.min(to));
        if to == base {
            remove_segment(&dir, base).map_err(io::Error::other)?;
            *self.active_mut() = Segment::empty(base, now);
            self.lower_end_to(to);
            self.active().file(&dir)?;
            return Ok(None);
        }
        self.lower_end_to(to);
        self.active_mut().health.digest = None;
        self.active_mut().mark_damaged(Flaw::Contents);
        self.withdraw(|_| ()).map_err(io::Error::other)?;
        Ok(Some(self.end))
    }

    /// Empties the log, restarts it at `to` and clears the producer state. Returns whether the
    /// recovery point moved back.
    pub(in crate::broker::log) fn reset_to(
        &mut self,
        to: Offset,
        now: WallMs,
    ) -> Result<bool, LogError> {
        let moved_back = to < self.recovery_point || to < self.start;
        self.truncate_journal(Offset::ZERO)?;
        self.withdraw(|manifest| {
            manifest.truncate(Offset::ZERO);
            manifest.dense_from = None;
        })?;
        self.appender = None;
        self.truncations_count += 1;
        self.truncation = TruncationState::Started;
        let dir = Arc::clone(&self.dir);
        if let Err(error) = self.remove_from(0) {
            self.epochs.truncate(self.end);
            return Err(error);
        }

        self.epochs = Epochs::default();
        self.segments.push(Segment::empty(to, now));
        self.start = to;
        self.end = to;
        self.recovery_point = to;
        self.lower_synced_end(to);
        self.sealed_end = to;
        self.cleaned_to = to;
        self.integrity.dense_from = Some(to);
        self.integrity.epochs_from = to;
        self.integrity.has_partial_producers = false;

        if to > Offset::ZERO {
            // Only the name of this empty file tells recovery where the log starts.
            self.active().file(&dir).map_err(io_at(&*dir))?;
        }
        self.write_epochs()?;
        self.forget_producers()?;
        self.move_gapless_marker(None)?;
        self.truncation = TruncationState::Idle;
        self.release_files_if_scarce(to);
        Ok(moved_back)
    }

    /// Removes the segments from index `keep` on. It starts with the last, so that an interruption
    /// leaves no hole.
    pub(in crate::broker::log) fn remove_from(&mut self, keep: usize) -> Result<(), LogError> {
        while let Some(base) =
            self.segments.get(keep..).and_then(<[Segment]>::last).map(|last| last.base)
        {
            if let Err(error) = remove_segment(&self.dir, base) {
                self.truncation = TruncationState::SegmentPartlyDeleted;
                return Err(error);
            }
            self.segments.pop();
            self.lower_end_to(base);
        }
        Ok(())
    }
}
