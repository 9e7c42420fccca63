//! Compares a log with its manifest while it is opened. An intact log costs only the file lengths
//! that the listing has.

use std::io;

use crate::broker::log::epochs::Epochs;
use crate::broker::log::integrity::check::{Flaw, offsets_of};
use crate::broker::log::integrity::manifest::{Manifest, SegmentState};
use crate::broker::log::integrity::repair::quarantine_path;
use crate::broker::log::integrity::scrub::stated_end;
use crate::broker::log::segment::reader::BatchReader;
use crate::broker::log::segment::{FileKind, Segment};
use crate::broker::log::{Log, Shutdown};
use crate::os::LogFile;
use crate::types::{Offset, WallMs};

impl Manifest {
    /// Whether the manifest's end for the segment at `base` is authoritative, so that a shorter
    /// file is damaged. `last` is the base offset of the last segment that has a file.
    ///
    /// After a crash the true end of the last segment is unknown. If that one is short, the log
    /// ends early instead, and the broker reports the loss to the controller.
    pub(in crate::broker::log) fn fixes_end(
        &self,
        base: Offset,
        last: Option<Offset>,
        shutdown: Shutdown,
    ) -> bool {
        self.segments.get(&base).is_some_and(|entry| {
            entry.state != SegmentState::Active || shutdown == Shutdown::Clean || Some(base) < last
        })
    }
}

impl Log {
    /// Before any segment is read: marks those whose files have the wrong length, and loads the
    /// checksums of the transaction indexes.
    pub(in crate::broker::log) fn reconcile_lengths(
        &mut self,
        manifest: Option<&Manifest>,
        shutdown: Shutdown,
    ) -> io::Result<()> {
        let last = self.active_base();
        for segment in &mut self.segments {
            let base = segment.base;
            let found = segment.bytes_len;
            let fixes_end =
                manifest.is_some_and(|manifest| manifest.fixes_end(base, Some(last), shutdown));
            let entry = manifest
                .and_then(|manifest| manifest.segments.get(&base))
                .filter(|entry| fixes_end || found >= entry.bytes_len);
            let (count, checksum) = match entry {
                Some(entry) if entry.state == SegmentState::Active && found != entry.bytes_len => {
                    (entry.aborted_count, entry.aborted_checksum)
                }
                Some(entry) => (usize::MAX, entry.aborted_checksum),
                None => (0, 0),
            };
            segment
                .aborted
                .expect_checksum(count, checksum, || FileKind::TxnIndex.path(&self.dir, base))?;

            let Some(entry) = entry else { continue };
            let is_too_long =
                found > entry.bytes_len && entry.state == SegmentState::Closed && base < last;
            if found < entry.bytes_len || is_too_long || entry.state == SegmentState::Damaged {
                segment.bytes_len = entry.bytes_len;
                segment.mark_damaged(Flaw::Length { found, expected: entry.bytes_len });
            }
        }
        Ok(())
    }

    /// After the `i`th segment, whose file has `file_len` bytes, was read as far as it is valid:
    /// marks it as damaged if no crash explains its end. Returns whether it did.
    pub(in crate::broker::log) fn reconcile_scan(
        &mut self,
        i: usize,
        file_len: u64,
        manifest: &Manifest,
        shutdown: Shutdown,
    ) -> io::Result<bool> {
        let base = self.segments[i].base;
        let valid_len = self.segments[i].bytes_len;
        let next = self.segments.get(i + 1).map(|next| next.base);
        let entry = manifest.segments.get(&base).filter(|entry| {
            entry.bytes_len == file_len && manifest.fixes_end(base, next, shutdown)
        });
        let damaged = match (entry, next) {
            (Some(entry), _) => {
                (valid_len < file_len || self.end > entry.end).then_some((file_len, entry.end))
            }
            (None, _) if shutdown == Shutdown::PowerLost || valid_len == file_len => None,
            (None, Some(next)) => (self.end < next).then_some((file_len, next)),
            (None, None) => self.reconcile_tail(file_len)?,
        };

        let Some((bytes_len, end)) = damaged else { return Ok(false) };
        let segment = &mut self.segments[i];
        segment.bytes_len = bytes_len;
        segment.health.digest = None;
        self.end = end;
        segment.mark_damaged(Flaw::Contents);
        segment.set_max_timestamp(None);
        Ok(true)
    }

    /// Returns the end of the valid batches after the first invalid one in the last segment. A torn
    /// write leaves none.
    fn reconcile_tail(&self, file_len: u64) -> io::Result<Option<(u64, Offset)>> {
        let file = LogFile::open_to_read(&FileKind::Log.path(&self.dir, self.active_base()))?;
        let Some(mut position) = stated_end(&file, self.active().bytes_len) else {
            return Ok(None);
        };
        let mut reader = BatchReader::new(&file, file_len);
        let mut end = self.end;
        while let Ok(batch) = reader.batch_at(position)?
            && let Some(offsets) = offsets_of(batch.header())
                .filter(|offsets| offsets.start >= end && batch.check_crc().is_ok())
        {
            position += batch.bytes().len() as u64;
            end = offsets.end;
        }
        Ok((end > self.end).then_some((position, end)))
    }

    /// Keeps the segments from the `i`th on in quarantine, before committed records are truncated
    /// from them.
    pub(in crate::broker::log) fn quarantine_from(&self, i: usize, now: WallMs) {
        for (n, base) in self.segments.iter().skip(i).map(|segment| segment.base).enumerate() {
            let from = FileKind::Log.path(&self.dir, base);
            // Another in-sync replica has the records, so a full disk does not stop the start.
            let Ok(to) = quarantine_path(&self.dir, FileKind::Log, base, now) else { return };
            if n > 0 {
                let linked = std::fs::hard_link(&from, &to);
                if linked.is_ok() {
                    continue;
                }
            }
            if to.exists() {
                continue;
            }
            let copied = std::fs::copy(&from, &to);
            if copied.is_err() {
                let _ = std::fs::remove_file(to);
            }
        }
    }

    /// After all segments were read: takes over what the manifest knows about those that have not
    /// changed.
    pub(in crate::broker::log) fn reconcile_entries(&mut self, manifest: &Manifest, now: WallMs) {
        for i in 0..self.segments.len() {
            let end = self.segment_end(i);
            let segment = &mut self.segments[i];
            if let Some(entry) = manifest
                .segments
                .get(&segment.base)
                .filter(|entry| (entry.bytes_len, entry.end) == (segment.bytes_len, end))
            {
                segment.health.digest = entry.digest.or(segment.health.digest);
                if entry.max_timestamp.is_some() {
                    segment.set_max_timestamp(entry.max_timestamp);
                }
            }
        }
        if self.active().health.damage.is_some() {
            self.segments.push(Segment::empty(self.end, now));
            // Without the file, the next start finds the log end in the manifest again.
            let _ = self.active().file(&self.dir);
        }
    }

    /// Restores the epochs that the manifest covers. Later ones come from `checkpointed` if that
    /// can be trusted, and otherwise from the batches that were read.
    pub(in crate::broker::log) fn reconcile_epochs(
        &mut self,
        manifest: &Manifest,
        checkpointed: Option<&Epochs>,
    ) {
        let mut epochs = manifest.epochs.clone();
        for (epoch, start) in
            checkpointed.unwrap_or(&self.epochs).iter().filter(|(_, start)| *start >= manifest.end)
        {
            epochs.assign(epoch, start);
        }
        self.epochs = epochs;
    }
}
