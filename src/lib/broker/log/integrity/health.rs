//! Which segments are verified, suspect or damaged, and what may be read from them.
//!
//! ```text
//! unverified ──scrub──▶ verified ◀──────────────┐
//!      └── a failed read ──┴──▶ suspect ──scrub──┴──▶ damaged ──repair──▶ verified
//! ```
//!
//! A damaged segment is closed and keeps its place and its offsets. Its valid batches are still
//! served. A read of any other offset in it fails, so neither a consumer nor a follower can skip a
//! record.

use std::cell::Cell;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::check::Flaw;
use crate::broker::log::segment::Segment;
use crate::broker::log::segment::reader::BatchReader;
use crate::broker::log::{AbortedTxn, Log, ReadBounds, ReadError, ReadFrom};
use crate::os::{FileSlice, Uncached, is_disk_failure};
use crate::protocol::records::RecordError;
use crate::types::Offset;

/// The most that one read verifies under the partition's lock, unless a single batch is larger.
pub(in crate::broker::log) const VERIFIED_BYTES_MAX: usize = 4 << 20;

/// The integrity state of a whole log.
#[derive(Debug, Default)]
pub(in crate::broker::log) struct Integrity {
    /// See [`super::manifest::Manifest::dense_from`].
    pub(in crate::broker::log) dense_from: Option<Offset>,
    /// See [`super::manifest::Manifest::epochs_from`].
    pub(in crate::broker::log) epochs_from: Offset,
    pub(in crate::broker::log) is_manifest_stale: bool,
    /// The producer state was replayed across damage. It is not snapshotted, and is rebuilt after
    /// the repair.
    pub(in crate::broker::log) has_partial_producers: bool,
    /// How many times compaction has replaced segments.
    pub(in crate::broker::log) swaps_count: u64,
    pub(in crate::broker::log) stage: RepairStage,
    /// Files that were found damaged and rewritten from redundant state, until the owner has logged
    /// them.
    pub(in crate::broker::log) restored: Vec<PathBuf>,
}

/// The progress of the search for an intact copy of damaged records on the other replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum RepairStage {
    /// An in-sync replica may have one. This replica stays out of the ISR.
    #[default]
    Fetching,
    /// The repair needs disk space. This replica replicates again, but does not lead.
    Postponed,
    /// No in-sync replica has one. This replica replicates again, so that the rest of the partition
    /// stays available.
    Waiting,
    /// No replica has one. Reads of the damaged offsets fail with an error that clients do not
    /// retry.
    NoCopy,
}

/// The integrity state of one segment.
#[derive(Debug, Default)]
pub(in crate::broker::log) struct Health {
    /// The sum of [`super::check::digest_of`] over all batches, if known.
    pub(in crate::broker::log) digest: Option<u64>,
    /// Reads that begin below this position verify their batches first.
    unverified_end: Cell<u64>,
    /// The bytes that reads verified last, and the offset that follows them.
    verified: Cell<Option<(u64, u64, Offset)>>,
    is_suspect: Cell<bool>,
    pub(in crate::broker::log) damage: Option<Damage>,
}

/// The result of scrubbing a damaged segment.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::broker::log) struct Damage {
    /// The first flaw found.
    pub(in crate::broker::log) flaw: Flaw,
    /// The valid batches, in order. They also serve as the segment's offset index.
    pub(in crate::broker::log) runs: Vec<Run>,
}

/// Adjacent valid batches. No record within `offsets` is missing.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::broker::log) struct Run {
    pub(in crate::broker::log) offsets: Range<Offset>,
    pub(in crate::broker::log) bytes: Range<u64>,
}

/// Where the verification of a read starts.
struct VerifyStart {
    /// The first position of the range that counts as verified afterwards.
    first: u64,
    /// The position of the first batch to check.
    position: u64,
    /// The offset after the preceding batch, if known.
    end: Option<Offset>,
}

/// A damaged file, for the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DamageReport {
    pub(crate) file: PathBuf,
    pub(crate) cause: String,
    /// From the first to the last offset that cannot be read. `None` if the file can be rebuilt
    /// locally.
    pub(crate) offsets: Option<Range<Offset>>,
}

impl std::fmt::Display for DamageReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.cause)?;
        if let Some(lost) = &self.offsets {
            write!(f, "; offsets {} to {} are affected", lost.start, lost.end.get() - 1)?;
        }
        Ok(())
    }
}

impl Health {
    /// The state of a segment that an earlier run wrote.
    pub(in crate::broker::log) fn unverified(bytes_len: u64) -> Health {
        Health { unverified_end: Cell::new(bytes_len.max(1)), ..Health::default() }
    }

    pub(in crate::broker::log) fn verified(digest: Option<u64>) -> Health {
        Health { digest, ..Health::default() }
    }

    /// Requests a scrub. Until then, every read verifies its batches.
    pub(in crate::broker::log) fn suspect(&self) {
        self.is_suspect.set(true);
        self.distrust(u64::MAX);
    }

    /// Requests a scrub if the error points at the file, and not at a limit of the process.
    pub(in crate::broker::log) fn suspect_after(&self, error: &io::Error) {
        use io::ErrorKind::{InvalidData, NotFound, UnexpectedEof};
        if is_disk_failure(error) || matches!(error.kind(), NotFound | UnexpectedEof | InvalidData)
        {
            self.suspect();
        }
    }

    /// Makes reads verify the bytes below `end` again.
    fn distrust(&self, end: u64) {
        self.unverified_end.set(self.unverified_end.get().max(end));
        self.verified.set(None);
    }

    /// The segment was shortened to `bytes_len`.
    pub(in crate::broker::log) fn record_truncation(&mut self, bytes_len: u64) {
        self.digest = (bytes_len == 0).then_some(0);
        self.verified.set(None);
    }

    pub(in crate::broker::log) fn clear_suspicion(&self) {
        self.is_suspect.set(false);
    }

    pub(in crate::broker::log) fn is_suspect(&self) -> bool {
        self.is_suspect.get()
    }

    pub(in crate::broker::log) fn is_unverified(&self) -> bool {
        self.unverified_end.get() > 0
    }

    /// Whether the `.log` file is damaged, and not just an index.
    pub(in crate::broker::log) fn has_bad_records(&self) -> bool {
        self.damage.as_ref().is_some_and(|damage| !matches!(damage.flaw, Flaw::Index(_)))
    }
}

impl Damage {
    /// The run that covers `offset`.
    pub(in crate::broker::log) fn run_at(&self, offset: Offset) -> Option<&Run> {
        self.runs
            .get(self.runs.partition_point(|run| run.offsets.end <= offset))
            .filter(|run| run.offsets.start <= offset)
    }

    /// The parts of `offsets` that no run covers.
    pub(in crate::broker::log) fn holes(&self, offsets: Range<Offset>) -> Vec<Range<Offset>> {
        let starts = [offsets.start]
            .into_iter()
            .chain(self.runs.iter().map(|run| run.offsets.end.max(offsets.start)));
        let ends = self.runs.iter().map(|run| run.offsets.start).chain([offsets.end]);
        starts.zip(ends).map(|(start, end)| start..end).filter(|hole| !hole.is_empty()).collect()
    }

    /// Describes the damage within `offsets` of the segment at `base`.
    pub(in crate::broker::log) fn report(
        &self,
        dir: &Path,
        base: Offset,
        offsets: Range<Offset>,
    ) -> DamageReport {
        let holes = self.holes(offsets);
        let offsets = holes.first().zip(holes.last()).map(|(first, last)| first.start..last.end);
        DamageReport {
            file: self.flaw.file().path(dir, base),
            cause: self.flaw.to_string(),
            offsets,
        }
    }
}

impl Segment {
    /// The error for a read that hits `flaw`.
    pub(in crate::broker::log) fn read_error(&self, flaw: &Flaw) -> ReadError {
        let (position, source) = if let Flaw::Batch { position, source } = flaw.clone() {
            (position, source)
        } else {
            (0, RecordError::Truncated)
        };
        ReadError::Damaged { segment: self.base, position, source }
    }

    /// Requests a scrub, and returns the error for the read that found `flaw`.
    fn suspect_flaw(&self, flaw: &Flaw) -> ReadError {
        self.health.suspect();
        self.read_error(flaw)
    }

    /// Returns where to start to verify `bytes`, or `None` if earlier reads have verified them.
    fn verify_start(
        &self,
        bytes: Range<u64>,
        dir: &Path,
    ) -> Result<Option<VerifyStart>, ReadError> {
        let begin = bytes.start;
        if let Some((first, last, end)) = self.health.verified.get()
            && (first..=last).contains(&begin)
        {
            if bytes.end <= last {
                return Ok(None);
            }
            return Ok(Some(VerifyStart { first, position: last, end: Some(end) }));
        }
        // Only the batch before it shows whether a batch's offset was lowered.
        let position = self.position_at_most(begin.saturating_sub(1), dir)?.min(begin);
        let end = (position == 0).then_some(self.base);
        Ok(Some(VerifyStart { first: begin, position, end }))
    }

    /// Marks the segment as damaged, with nothing readable until a scrub has found its valid
    /// batches.
    pub(in crate::broker::log) fn mark_damaged(&mut self, flaw: Flaw) {
        self.health.damage = Some(Damage { flaw, runs: Vec::new() });
        self.health.suspect();
        self.discard_indexes();
        self.forget_file();
    }
}

impl Log {
    /// Whether a segment is damaged or waits for a scrub.
    pub(crate) fn needs_repair(&self) -> bool {
        self.live_segments()
            .any(|(_, segment)| segment.health.is_suspect() || segment.health.damage.is_some())
    }

    /// The damaged files, in offset order.
    pub(crate) fn damage(&self) -> Vec<DamageReport> {
        let report = |(i, segment): (usize, &Segment)| {
            Some(segment.health.damage.as_ref()?.report(
                &self.dir,
                segment.base,
                segment.base.max(self.start)..self.segment_end(i),
            ))
        };
        self.live_segments().filter_map(report).collect()
    }

    /// `None` unless records are damaged.
    pub(crate) fn repair_stage(&self) -> Option<RepairStage> {
        self.live_segments()
            .any(|(_, segment)| segment.health.has_bad_records())
            .then_some(self.integrity.stage)
    }

    pub(crate) fn set_repair_stage(&mut self, stage: RepairStage) {
        self.integrity.stage = stage;
    }

    /// The files that were found damaged and restored from redundant state since the last call.
    pub(crate) fn take_restored(&mut self) -> Vec<PathBuf> {
        std::mem::take(&mut self.integrity.restored)
    }

    /// Requests a scrub of the segments that hold these offsets.
    pub(crate) fn suspect(&self, offsets: Range<Offset>) {
        let segments = self.segments.iter().skip(self.segment_of(offsets.start));
        for segment in segments.take_while(|segment| segment.base < offsets.end) {
            segment.health.suspect();
        }
    }

    /// Turns an error about damage into one that clients retry, for as long as a repair may
    /// succeed.
    pub(crate) fn retriable_if_repairable(&self, error: ReadError) -> ReadError {
        let ReadError::Damaged { segment, .. } = &error else { return error };
        let health = &self.segments[self.segment_of(*segment)].health;
        let is_final = health.has_bad_records() && self.integrity.stage == RepairStage::NoCopy;
        if health.is_suspect() || (health.damage.is_some() && !is_final) {
            io::Error::from(io::ErrorKind::ResourceBusy).into()
        } else {
            error
        }
    }

    /// Reads for another replica's repair: up to the log end, and always verified.
    /// [`ReadError::Damaged`] means that this replica is known to lack the offset.
    pub(crate) fn read_for_repair(
        &self,
        from: Offset,
        bytes_max: usize,
        source: ReadFrom,
    ) -> Result<Option<FileSlice>, ReadError> {
        let segment = &self.segments[self.segment_of(from)];
        let unverified_end = segment.health.unverified_end.get();
        segment.health.distrust(segment.bytes_len);
        match self.read_within(ReadBounds { bytes_max, source, ..ReadBounds::of(from..self.end) }) {
            Err(error) if segment.health.is_suspect() => Err(self.retriable_if_repairable(error)),
            read => {
                segment.health.unverified_end.set(unverified_end);
                read.map(|batches| batches.slice)
            }
        }
    }

    /// Fails if the producer state is partial and the transaction spans damaged offsets. A commit
    /// marker there would mean that the entry covers committed records.
    pub(in crate::broker::log) fn check_abort(&self, txn: &AbortedTxn) -> Result<(), ReadError> {
        if !self.integrity.has_partial_producers {
            return Ok(());
        }
        for (i, segment) in self.segments.iter().enumerate() {
            let is_spanned =
                |hole: &Range<Offset>| txn.first < hole.end.get() && txn.last >= hole.end.get();
            if let Some(damage) = &segment.health.damage
                && damage.holes(segment.base..self.segment_end(i)).iter().any(is_spanned)
            {
                return Err(segment.read_error(&damage.flaw));
            }
        }
        Ok(())
    }

    /// The segments that have offsets at or above the log start, with their positions.
    pub(in crate::broker::log) fn live_segments(&self) -> impl Iterator<Item = (usize, &Segment)> {
        self.segments.iter().enumerate().skip(self.segment_of(self.start))
    }

    /// Verifies what a read from offset `from` skips and returns, if that has not happened since
    /// the log was opened. The read returns `bytes` of the `last`th segment.
    pub(in crate::broker::log) fn verify_read(
        &self,
        from: Offset,
        last: usize,
        bytes: Range<u64>,
        source: ReadFrom,
    ) -> Result<(), ReadError> {
        for i in self.segment_of(from)..=last {
            let segment = &self.segments[i];
            let is_new = i == last
                && bytes.start >= segment.health.unverified_end.get()
                && segment.has_recent_at(from);
            if segment.health.is_unverified() && !is_new {
                self.verify_segment(
                    i,
                    from.max(segment.base),
                    if i == last { bytes.end } else { segment.bytes_len },
                    source,
                )?;
            }
        }
        Ok(())
    }

    /// Verifies the `i`th segment from the batch before offset `from` up to position `to`.
    fn verify_segment(
        &self,
        i: usize,
        from: Offset,
        to: u64,
        source: ReadFrom,
    ) -> Result<(), ReadError> {
        let segment = &self.segments[i];
        let health = &segment.health;
        let run = health.damage.as_ref().and_then(|damage| damage.run_at(from));
        let (begin, to) = match run {
            Some(run) => (run.bytes.start, to.min(run.bytes.end)),
            None => (segment.position_before(from, &self.dir)?, to),
        };
        if begin >= health.unverified_end.get() {
            return Ok(());
        }
        let start = match run {
            Some(_) => Some(VerifyStart { first: begin, position: begin, end: None }),
            None => segment.verify_start(begin..to, &self.dir)?,
        };
        let Some(VerifyStart { first, mut position, mut end }) = start else { return Ok(()) };

        let slice = segment.lease(position.min(to), to, &self.dir)?;
        if source == ReadFrom::Memory && !slice.is_in_memory() {
            return Err(ReadError::OnDisk(Uncached::Slice(slice)));
        }

        let failed = |flaw: Flaw| segment.suspect_flaw(&flaw);
        let checker = self.checker(i);
        let mut reader = BatchReader::new(&slice.file, to);
        let mut follows_gap = false;
        while position < to {
            let batch = match reader.batch_at(position) {
                Ok(batch) => batch,
                Err(error) => {
                    health.suspect_after(&error);
                    return Err(error.into());
                }
            };
            let batch = batch.map_err(|source| failed(Flaw::Batch { position, source }))?;
            let offsets = checker.check(&batch, position, end).map_err(failed)?;
            if checker.corrected_epoch(batch.header()).is_some() {
                if run.is_none() {
                    return Err(failed(Flaw::Epoch { position }));
                }
                // The records of a batch with a wrong epoch are still worth serving if the segment
                // cannot be rebuilt.
                if self.integrity.stage != RepairStage::NoCopy {
                    return Err(segment.read_error(&Flaw::Epoch { position }));
                }
            }
            follows_gap = end != Some(offsets.start);
            end = Some(offsets.end);
            position += batch.bytes().len() as u64;
        }

        if run.is_some() {
            return Ok(());
        }
        let Some(end) = end else { return Ok(()) };
        if to == segment.bytes_len && checker.ends_early(end) {
            return Err(failed(Flaw::EndsEarly));
        }
        // Only the batch after it shows whether a batch's offset was raised.
        if follows_gap
            && let Some(next) =
                segment.headers(to, &self.dir)?.read_from(source).next().transpose()?
            && next.header.base_offset < end.get()
        {
            return Err(failed(Flaw::Offset { position: to, offset: next.header.base_offset }));
        }
        health.verified.set(Some((first, to, end)));
        Ok(())
    }
}
