//! Deletes the oldest segments of a log: by age, by size, and below the log start offset.

use std::sync::Arc;

use super::removal::rename_deleted;
use crate::broker::log::error::io_at;
use crate::broker::log::segment::FileKind;
use crate::broker::log::{Log, LogError, Removal};
use crate::os::write_file;
use crate::types::files::LEADER_EPOCHS;
use crate::types::limits::SEGMENTS_REMOVED_AT_ONCE_MAX;
use crate::types::{Offset, WallMs};

/// An active segment of at least this size is rolled and deleted once DeleteRecords has covered all
/// of it. Kafka never does this. A smaller segment is not worth new files.
const TRIMMED_BYTES_MIN: u64 = 1 << 20;

impl Log {
    /// Removes the segments below the log start offset, and with `check_limits` also those past
    /// `retention.ms` or `retention.bytes` (Kafka's `UnifiedLog.deleteOldSegments`).
    /// [`Log::housekeeping`] calls this.
    pub fn retain(
        &mut self,
        now: WallMs,
        high_watermark: Offset,
        check_limits: bool,
    ) -> Result<Option<Removal>, LogError> {
        let mut removed_count = 0;
        let mut left = self.size_bytes();
        let topic = &self.config.topic;
        let delete = topic.delete && check_limits;
        let dir = Arc::clone(&self.dir);
        for (i, segment) in self.segments.iter().enumerate().take(SEGMENTS_REMOVED_AT_ONCE_MAX) {
            let next = self.segments.get(i + 1).map(|next| next.base);
            let end = next.unwrap_or(self.end);
            if end > high_watermark || (next.is_none() && segment.bytes_len == 0) {
                break;
            }
            let is_expired = match topic.retention_ms {
                Some(ms) if delete && self.is_clock_trusted => segment
                    .is_older_than(now.0.saturating_sub(ms), self.file_lag_ms, &dir)
                    .map_err(io_at(&*dir))?,
                Some(_) | None => false,
            };
            let is_over_size = delete
                && topic
                    .retention_bytes
                    .is_some_and(|limit| left - segment.bytes_len >= limit.max(0).unsigned_abs());
            let before_start =
                end <= self.start && (next.is_some() || segment.bytes_len >= TRIMMED_BYTES_MIN);
            if !(is_expired || is_over_size || before_start) {
                break;
            }
            left -= segment.bytes_len;
            removed_count = i + 1;
        }
        if removed_count == 0 {
            return Ok(None);
        }

        if removed_count == self.segments.len()
            && let Err(source) = self.roll(now)
        {
            // On a full disk, delete the closed segments first. That frees space for the next
            // attempt to roll.
            removed_count -= 1;
            if removed_count == 0 {
                return Err(io_at(&*dir)(source));
            }
        }

        let removal = self.remove_segments(removed_count)?;
        if self.integrity.has_partial_producers
            && !self.needs_repair()
            && let Err(error) = self.rebuild_producers(now)
        {
            self.set_poisoned(&error);
        }
        Ok(Some(removal))
    }

    /// Raises the log start offset for DeleteRecords, and returns whether it moved. The next
    /// housekeeping deletes the segments below it. `to` must not be above the high watermark.
    ///
    /// Rewrites the epoch checkpoint if the new start changes it.
    pub fn advance_start(&mut self, to: Offset) -> bool {
        let moved = to > self.start;
        if moved {
            assert!(to <= self.end, "the start never passes the end");
            self.start = to;
            self.integrity.is_manifest_stale = true;
            self.drop_old_epochs_and_checkpoint();
        }
        moved
    }

    /// Removes the first `count` segments from the log. If one cannot be renamed, it and the later
    /// ones stay for the next attempt.
    fn remove_segments(&mut self, count: usize) -> Result<Removal, LogError> {
        let kept_from = self.segment_end(count - 1);
        self.withdraw(|manifest| manifest.segments.retain(|base, _| *base >= kept_from))?;

        let mut paths = Vec::new();
        let mut removed_count = 0;
        for segment in self.segments.iter().take(count) {
            match rename_deleted(FileKind::Log.path(&self.dir, segment.base)) {
                Err(error) if removed_count == 0 => return Err(error),
                Err(_) => break,
                Ok(log) => paths.extend(log),
            }
            removed_count += 1;
            // Recovery deletes any of these that are left behind.
            let others =
                [FileKind::Index, FileKind::TimeIndex, FileKind::TxnIndex, FileKind::Snapshot];
            for kind in others {
                if let Ok(Some(renamed)) = rename_deleted(kind.path(&self.dir, segment.base)) {
                    paths.push(renamed);
                }
            }
        }

        self.segments.drain(..removed_count);
        let start = self.first_base();
        self.start = self.start.max(start);
        // Otherwise the next flush must sync the deletion, before the journal drops these records.
        if self.config.topic.write_caching {
            self.recovery_point = self.recovery_point.max(self.start);
        }
        self.sealed_end = self.sealed_end.max(start);
        self.drop_old_epochs_and_checkpoint();
        Ok(Removal { paths, is_partial: removed_count == SEGMENTS_REMOVED_AT_ONCE_MAX })
    }

    /// Drops the epochs below the log start offset. A failed write is ignored, because retention
    /// must work on a full disk. The next change or recovery updates the file.
    fn drop_old_epochs_and_checkpoint(&mut self) {
        if self.epochs.advance(self.start) {
            let _ = self.write_epochs();
        }
    }

    pub(super) fn write_epochs(&self) -> Result<(), LogError> {
        let path = self.dir.join(LEADER_EPOCHS);
        write_file(&path, self.epochs.to_text().as_bytes()).map_err(io_at(path))
    }
}
