//! Scrubbing: reads one segment without the partition's lock, and finds its valid batches and its
//! flaws.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use super::check::{BatchChecker, Flaw, digest_of};
use super::health::{Damage, Health, RepairStage, Run};
use super::scrub_indexes::{ExpectedIndexes, IndexChecker};
use crate::broker::log::error::io_at;
use crate::broker::log::producers::snapshot;
use crate::broker::log::segment::FileKind;
use crate::broker::log::segment::reader::BatchReader;
use crate::broker::log::{Log, LogError};
use crate::os::{LogFile, is_disk_failure};
use crate::protocol::records::PREFIX_LEN;
use crate::types::{Offset, WallMs};

/// The maximum size of a [`Run`] of valid batches, so that an offset is found in it quickly.
const RUN_BYTES: u64 = 256 << 10;

/// The expected contents of a segment.
#[derive(Debug)]
pub(in crate::broker::log) struct ExpectedSegment {
    pub(in crate::broker::log) batches: BatchChecker,
    pub(in crate::broker::log) bytes_len: u64,
    /// The file of a segment that is not closed may be longer.
    pub(in crate::broker::log) is_closed: bool,
    /// Whether an offset gap between two valid batches of a damaged segment is put down to
    /// compaction.
    pub(in crate::broker::log) is_compacted: bool,
    pub(in crate::broker::log) digest: Option<u64>,
    pub(in crate::broker::log) indexes: ExpectedIndexes,
}

/// The scrub of one segment. Call [`ScrubJob::step`] until it is done, then [`Log::scrubbed`].
#[derive(Debug)]
pub(crate) struct ScrubJob {
    dir: Arc<Path>,
    expected: ExpectedSegment,
    /// The log's counts of truncations and compaction swaps. If either changes, the result is
    /// discarded.
    generation: (u64, u64),
    was_suspect: bool,
    indexes: Option<IndexChecker>,
    position: u64,
    runs: Vec<Run>,
    /// If the last valid batch follows an offset gap: its position, and the end of the batch before
    /// it.
    gap: Option<(u64, Offset)>,
    digest: u64,
    flaw: Option<Flaw>,
    failure: Option<io::Error>,
    has_bad_snapshot: bool,
}

impl ScrubJob {
    pub(in crate::broker::log) fn new(dir: Arc<Path>, expected: ExpectedSegment) -> ScrubJob {
        ScrubJob {
            dir,
            expected,
            generation: (0, 0),
            was_suspect: false,
            indexes: None,
            position: 0,
            runs: Vec::new(),
            gap: None,
            digest: 0,
            flaw: None,
            failure: None,
            has_bad_snapshot: false,
        }
    }

    /// The segment's base offset.
    pub(crate) fn base(&self) -> Offset {
        self.expected.batches.offsets.start
    }

    pub(crate) fn is_done(&self) -> bool {
        self.failure.is_some()
            || (self.indexes.is_some() && self.position >= self.expected.bytes_len)
    }

    /// Scrubs about `bytes_max` more bytes, and returns how many it covered. Blocks.
    pub(crate) fn step(&mut self, bytes_max: u64) -> u64 {
        let from = self.position;
        self.failure = self.step_to(from.saturating_add(bytes_max)).err();
        if self.flaw == Some(Flaw::Missing) { 0 } else { self.position.saturating_sub(from) }
    }

    fn step_to(&mut self, limit: u64) -> io::Result<()> {
        let expected = self.expected.bytes_len;
        if self.indexes.is_none() {
            self.indexes = Some(IndexChecker::load(&self.dir, self.base(), self.expected.indexes)?);
            self.has_bad_snapshot =
                snapshot::is_corrupt(&FileKind::Snapshot.path(&self.dir, self.base()));
        }

        // Opened by name, because the log's own descriptor still reads a file that was deleted or
        // replaced.
        let file = match LogFile::open_to_read(&FileKind::Log.path(&self.dir, self.base())) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.flaw = Some(Flaw::Missing);
                self.position = expected;
                self.runs = Vec::new();
                self.digest = 0;
                return Ok(());
            }
            file => file?,
        };
        let found = file.bytes_len()?;
        if found < expected || (found > expected && self.expected.is_closed) {
            self.flaw.get_or_insert(Flaw::Length { found, expected });
        }

        let from = self.position;
        let end = found.min(expected);
        let was_cold = file.is_uncached_at(limit.min(end).saturating_sub(1));
        let mut reader = BatchReader::new(&file, end);
        while self.position < limit.min(end) {
            if let Err(flaw) = self.step_batch(&mut reader)? {
                self.step_over(flaw, &file);
            }
        }
        if was_cold {
            file.evict(from..self.position);
        }
        if self.position >= end {
            self.position = expected;
        }
        Ok(())
    }

    /// The end of the valid batches so far, as an offset and as a position.
    fn valid_end(&self) -> (Offset, u64) {
        self.runs.last().map_or((self.base(), 0), |run| (run.offsets.end, run.bytes.end))
    }

    fn step_batch(&mut self, reader: &mut BatchReader<'_>) -> io::Result<Result<(), Flaw>> {
        let position = self.position;
        let (end, valid_to) = self.valid_end();
        let batch = match reader.batch_at(position) {
            Ok(Ok(batch)) => batch,
            Ok(Err(source)) => return Ok(Err(Flaw::Batch { position, source })),
            Err(error) if is_disk_failure(&error) => return Ok(Err(Flaw::Unreadable { position })),
            Err(error) => return Err(error),
        };

        let is_adjacent = valid_to == position;
        let offsets =
            match self.expected.batches.check(&batch, position, is_adjacent.then_some(end)) {
                Ok(offsets) if offsets.start < end => {
                    return Ok(Err(Flaw::Offset { position, offset: offsets.start.get() }));
                }
                Ok(offsets) => offsets,
                Err(flaw) => return Ok(Err(flaw)),
            };
        if self.expected.batches.corrected_epoch(batch.header()).is_some() {
            self.flaw.get_or_insert(Flaw::Epoch { position });
        }

        if let Some(indexes) = &mut self.indexes {
            indexes.observe(&batch, position);
        }
        self.digest = self.digest.wrapping_add(digest_of(batch.header()));
        self.gap = (offsets.start > end).then_some((position, end));
        self.position += batch.bytes().len() as u64;

        let continues = is_adjacent && (offsets.start == end || self.expected.is_compacted);
        match self.runs.last_mut().filter(|run| continues && position - run.bytes.start < RUN_BYTES)
        {
            Some(run) => {
                run.offsets.end = offsets.end;
                run.bytes.end = self.position;
            }
            None => self.runs.push(Run {
                offsets: if continues { end..offsets.end } else { offsets },
                bytes: position..self.position,
            }),
        }
        Ok(Ok(()))
    }

    /// Skips invalid bytes, going by the batch's length field or the offset index. A search for the
    /// next header could find a batch that is only the value of a record.
    fn step_over(&mut self, flaw: Flaw, file: &LogFile) {
        // If two batches overlap, the first may be the wrong one if a gap precedes it.
        let gap = self.gap.take();
        if matches!(flaw, Flaw::Offset { .. })
            && let Some((position, end)) = gap
        {
            let last = self.runs.pop();
            if let Some(run) = last
                && run.bytes.start < position
            {
                self.runs.push(Run {
                    offsets: run.offsets.start..end,
                    bytes: run.bytes.start..position,
                });
            }
        }
        self.flaw.get_or_insert(flaw);
        let indexed =
            self.indexes.as_ref().and_then(|indexes| indexes.position_after(self.position));
        let stated = stated_end(file, self.position);
        self.position = indexed.into_iter().chain(stated).fold(self.expected.bytes_len, u64::min);
    }

    /// Concludes a finished scrub. With `needs_indexes`, even an intact segment is reported as
    /// lacking its indexes.
    pub(in crate::broker::log) fn take_verdict(
        &mut self,
        needs_indexes: bool,
    ) -> io::Result<Option<Damage>> {
        assert!(self.is_done());
        if let Some(error) = self.failure.take() {
            return Err(error);
        }

        let (end, valid_to) = self.valid_end();
        let offsets = self.expected.batches.offsets.clone();
        let ends_early = self.expected.batches.ends_early(end);
        let differs = self.expected.digest.is_some_and(|digest| digest != self.digest);
        let of_records = self
            .flaw
            .take()
            .or(ends_early.then_some(Flaw::EndsEarly))
            .or(differs.then_some(Flaw::Contents));
        let is_complete =
            of_records.is_none() || (self.expected.digest == Some(self.digest) && !ends_early);
        let of_index = self
            .indexes
            .as_ref()
            .and_then(IndexChecker::verdict)
            .or(needs_indexes.then_some(FileKind::Index));
        let Some(flaw) = of_records.or(of_index.map(Flaw::Index)) else { return Ok(None) };

        let mut damage = Damage { flaw, runs: std::mem::take(&mut self.runs) };
        if is_complete {
            close_gaps(&mut damage.runs, offsets);
            return Ok(Some(damage));
        }
        if self.expected.is_compacted
            && valid_to == self.expected.bytes_len
            && !ends_early
            && let Some(last) = damage.runs.last_mut()
        {
            last.offsets.end = offsets.end;
        }
        if differs && damage.holes(offsets).is_empty() {
            // Some batch is not the one that was stored, and nothing shows which.
            damage.runs.clear();
        }
        Ok(Some(damage))
    }
}

/// Returns the end of the batch at `position` according to its length field.
pub(in crate::broker::log) fn stated_end(file: &LogFile, position: u64) -> Option<u64> {
    let mut length = [0; 4];
    file.read_at(position + 8, &mut length).ok()?;
    Some(u64::from(u32::from_be_bytes(length)))
        .filter(|length| *length > 0)
        .map(|length| position + PREFIX_LEN as u64 + length)
}

/// Extends `runs` to cover all of `offsets`. Use it for a segment that has lost no batch, whose
/// gaps are therefore not damage.
fn close_gaps(runs: &mut Vec<Run>, offsets: Range<Offset>) {
    let mut end = offsets.start;
    for run in runs.iter_mut() {
        run.offsets.start = std::mem::replace(&mut end, run.offsets.end);
    }
    match runs.last_mut() {
        Some(last) => last.offsets.end = offsets.end,
        None => runs.push(Run { offsets, bytes: 0..0 }),
    }
}

impl Log {
    /// The scrub of the first segment whose base offset is at least `from`.
    pub(crate) fn scrub_job(&self, from: Offset) -> Option<ScrubJob> {
        let i = self
            .segments
            .partition_point(|segment| segment.base < from)
            .max(self.segment_of(self.start));
        self.segments
            .get(i)
            .filter(|segment| segment.base < self.end && !self.is_poisoned())
            .map(|_| self.scrub_job_at(i))
    }

    /// The scrub of the first suspect segment.
    pub(crate) fn urgent_scrub_job(&self) -> Option<ScrubJob> {
        self.live_segments()
            .find(|(_, segment)| segment.health.is_suspect() && !self.is_poisoned())
            .map(|(i, _)| self.scrub_job_at(i))
    }

    pub(in crate::broker::log) fn scrub_job_at(&self, i: usize) -> ScrubJob {
        let segment = &self.segments[i];
        let is_closed = i + 1 < self.segments.len();
        let indexes = ExpectedIndexes {
            counts: segment
                .health
                .damage
                .is_none()
                .then(|| (segment.offsets.written_count(), segment.times.written_count())),
            aborted: Some((segment.aborted.written_count(), segment.aborted.checksum())),
            lists_all_aborts: segment.aborted.count() == segment.aborted.written_count()
                && !self.integrity.has_partial_producers,
            max_timestamp: segment
                .cached_max_timestamp()
                .map(|max_timestamp| max_timestamp.timestamp),
            is_closed,
        };
        let expected = ExpectedSegment {
            batches: self.checker(i),
            bytes_len: segment.bytes_len,
            is_closed,
            is_compacted: self.is_compacted(),
            digest: segment.health.digest,
            indexes,
        };
        ScrubJob {
            generation: self.generation(),
            was_suspect: segment.health.is_suspect(),
            ..ScrubJob::new(Arc::clone(&self.dir), expected)
        }
    }

    /// Records the result of a finished scrub, and deletes a corrupt producer snapshot. If the
    /// segment is damaged, writes its indexes and the manifest, and rolls it if it is active.
    pub(crate) fn scrubbed(&mut self, mut job: ScrubJob, now: WallMs) -> Result<(), LogError> {
        let i = self.segment_of(job.base());
        let dir = Arc::clone(&self.dir);
        let is_current = job.generation == self.generation() && !self.is_poisoned();
        let is_active = i + 1 == self.segments.len();
        let segment = &mut self.segments[i];
        // A read that failed during the scrub may concern bytes that the job had already checked.
        if !is_current
            || segment.base != job.base()
            || segment.health.is_suspect() != job.was_suspect
        {
            return Ok(());
        }

        let snapshot = FileKind::Snapshot.path(&dir, segment.base);
        if job.has_bad_snapshot {
            let removed = std::fs::remove_file(&snapshot);
            if removed.is_ok() {
                self.snapshot_at.take_if(|at| *at == segment.base);
                self.integrity.restored.push(snapshot);
            }
        }

        let has_grown = segment.bytes_len != job.expected.bytes_len;
        let had_bad_records = segment.health.has_bad_records();
        let verdict = job
            .take_verdict(segment.health.damage.is_some())
            .map_err(io_at(FileKind::Log.path(&dir, segment.base)))?;
        let damage = if segment.base < self.end { verdict } else { None };
        let Some(damage) = damage else {
            // Saving also restores a manifest that was damaged while the log was open.
            self.integrity.is_manifest_stale |=
                segment.health.digest.is_none() || i + 2 >= self.segments.len();
            let health = &mut self.segments[i].health;
            *health = Health::verified(if has_grown { health.digest } else { Some(job.digest) });
            return Ok(());
        };

        // The next scrub finds the batches after the damage through the index.
        let is_partial = has_grown || (is_active && segment.health.damage.is_none());
        let _ = segment.write_indexes(&dir, false);
        segment.mark_damaged(damage.flaw.clone());
        if !is_partial {
            segment.health.damage = Some(damage);
            segment.health.clear_suspicion();
        }
        if segment.health.has_bad_records() && !had_bad_records {
            self.integrity.stage = RepairStage::Fetching;
        }

        let rolled = if is_active { self.roll(now) } else { Ok(()) };
        self.save_manifest();
        rolled.map_err(io_at(&*dir))
    }

    pub(in crate::broker::log) fn generation(&self) -> (u64, u64) {
        (self.truncations_count, self.integrity.swaps_count)
    }

    /// Whether the topic is compacted, or this replica knows that it was.
    pub(in crate::broker::log) fn is_compacted(&self) -> bool {
        self.config.topic.compact || self.cleaned_to > self.start
    }
}
