//! Replays batches into the producer state, and finds the aborted transactions among them again.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use super::Producers;
use crate::broker::log::Log;
use crate::broker::log::append::marker_of;
use crate::broker::log::maintenance::flush::sync_segment;
use crate::broker::log::segment::index::AbortedTxn;
use crate::broker::log::segment::reader::BatchReader;
use crate::broker::log::segment::{FileKind, Segment};
use crate::os::{LogFile, sync_dir};
use crate::types::Offset;

/// The result of replaying a segment.
#[derive(Default)]
pub(in crate::broker::log) struct Replayed {
    pub(in crate::broker::log) aborted: Vec<AbortedTxn>,
    bytes_len: u64,
    /// Whether damage kept batches from being replayed.
    pub(in crate::broker::log) is_partial: bool,
}

impl Log {
    /// Replays the log from offset `from` on. Damaged batches are left out, and their segments are
    /// marked.
    pub(in crate::broker::log) fn replay_producers(&mut self, from: Offset) -> io::Result<()> {
        self.integrity.has_partial_producers = false;
        // After a power loss the index may list markers that the log has lost.
        self.forget_aborted(self.end)?;
        if from >= self.end {
            return Ok(());
        }
        for i in self.segment_of(from)..self.segments.len() {
            let Replayed { mut aborted, bytes_len, is_partial } = self.replay_valid(i, from)?;
            self.bytes_since_snapshot += bytes_len;
            self.integrity.has_partial_producers |= is_partial;

            let is_closed = i + 1 < self.segments.len();
            let segment = &mut self.segments[i];
            let path = FileKind::TxnIndex.path(&self.dir, segment.base);
            if self.integrity.has_partial_producers {
                // The existing entries were made with all batches in view.
                let listed = segment
                    .aborted
                    .last(|| path.clone())?
                    .map(|entry| AbortedTxn::from_bytes(&entry).last);
                aborted.retain(|txn| Some(txn.last) > listed);
            } else {
                segment.forget_aborted(from, &self.dir)?;
            }

            // A closed segment may already count as synced, and recovery does not look for lost
            // entries before the next snapshot.
            let must_sync = is_closed && !aborted.is_empty();
            segment.add_aborted(aborted, &self.dir)?;
            if must_sync {
                sync_segment(&self.dir, segment.base)?;
                sync_dir(&self.dir)?;
            }
        }
        Ok(())
    }

    /// Drops the aborted transactions that end at or after `from`. A replay adds back those that
    /// are still in the log.
    fn forget_aborted(&mut self, from: Offset) -> io::Result<()> {
        let dir = Arc::clone(&self.dir);
        let first = self.segment_of(from);
        for segment in self.segments.iter_mut().skip(first) {
            segment.forget_aborted(from, &dir)?;
        }
        Ok(())
    }

    /// Replays the `i`th segment. If that meets damage, a scrub finds the batches that can be
    /// replayed.
    fn replay_valid(&mut self, i: usize, from: Offset) -> io::Result<Replayed> {
        let before = self.producers.clone();
        let replayed = replay_segment(&self.segments[i], &self.dir, from, &mut self.producers)?;
        if !replayed.is_partial {
            return Ok(replayed);
        }

        self.producers = before;
        let _ = self.segments[i].write_indexes(&self.dir, false);
        let mut job = self.scrub_job_at(i);
        job.step(u64::MAX);
        let damage = job.take_verdict(true)?.expect("indexes were asked for");
        let segment = &mut self.segments[i];
        segment.mark_damaged(damage.flaw);

        let mut replayed = Replayed::default();
        for run in damage.runs.into_iter().filter(|run| run.offsets.end > from) {
            replay_bytes(
                &FileKind::Log.path(&self.dir, segment.base),
                run.bytes,
                from,
                &mut self.producers,
                &mut replayed,
            )?;
        }
        replayed.is_partial |= segment.health.has_bad_records();
        Ok(replayed)
    }
}

/// Replays a segment from offset `from` on, up to the first damage.
pub(in crate::broker::log) fn replay_segment(
    segment: &Segment,
    dir: &Path,
    from: Offset,
    producers: &mut Producers,
) -> io::Result<Replayed> {
    let mut replayed =
        Replayed { is_partial: segment.health.has_bad_records(), ..Replayed::default() };
    if !replayed.is_partial {
        let bytes = segment.position_before(from, dir)?..segment.bytes_len;
        let path = FileKind::Log.path(dir, segment.base);
        if let Err(error) = replay_bytes(&path, bytes, from, producers, &mut replayed) {
            segment.health.suspect_after(&error);
            return Err(error);
        }
    }
    Ok(replayed)
}

fn replay_bytes(
    path: &Path,
    bytes: Range<u64>,
    from: Offset,
    producers: &mut Producers,
    replayed: &mut Replayed,
) -> io::Result<()> {
    if bytes.is_empty() {
        return Ok(());
    }
    let file = LogFile::open_to_read(path)?;
    let mut reader = BatchReader::new(&file, bytes.end);
    let mut position = bytes.start;
    let mut last = -1;
    while let Ok(batch) = reader.batch_at(position)? {
        let header = batch.header();
        // Batches without a producer do not change the state, so their CRC can wait.
        if header.base_offset <= last
            || header.last_offset() == i64::MAX
            || (header.producer_id != -1 && batch.check_crc().is_err())
        {
            break;
        }
        position += header.total_len() as u64;
        last = header.last_offset();
        if last >= from.get() && header.producer_id >= 0 {
            let aborted = producers.apply(header, marker_of(header, batch.bytes()));
            replayed.aborted.extend(aborted);
        }
    }
    replayed.bytes_len += position - bytes.start;
    replayed.is_partial |= position < bytes.end;
    Ok(())
}
