//! Repair: builds replacements for damaged segments without the partition's lock, and swaps them in
//! under it.
//!
//! Replacements are written and synced in `repairing/`, which the next start removes. Nothing else
//! changes before they are complete. A segment loses its indexes before its records are replaced,
//! and stays marked as damaged in the manifest until the swap is over, so a crash at any step only
//! causes another scrub or repair.
//!
//! A compacted log is replaced as a whole. Replicas compact independently, so a single segment from
//! a peer could lack a tombstone or marker that this log still needs, or bring back a record whose
//! tombstone this log has dropped.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::check::{BatchChecker, Flaw};
use super::health::Damage;
use super::refetch::{Refetcher, RepairSource};
use crate::broker::log::append::marker_of;
use crate::broker::log::error::io_at;
use crate::broker::log::file_op::FileOp;
use crate::broker::log::maintenance::flush::sync_segment;
use crate::broker::log::producers::Producers;
use crate::broker::log::recovery::listing::REPAIRING;
use crate::broker::log::recovery::open::read_snapshot;
use crate::broker::log::segment::index::{AbortedTxn, checksum_of, read_entries};
use crate::broker::log::segment::reader::BatchReader;
use crate::broker::log::segment::{FileKind, Segment};
use crate::broker::log::{Log, LogError};
use crate::os::{LogFile, disk_space, remove_tree, sync_dir};
use crate::protocol::records::BatchView;
use crate::types::files::QUARANTINE;
use crate::types::{Offset, WallMs};

/// How many damaged files a partition keeps. The oldest are deleted first.
const QUARANTINED_MAX: usize = 4;

/// Why a segment was not repaired. The log is unchanged.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RepairError {
    #[error("no replica supplied offset {0}")]
    NoCopy(Offset),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// A closed segment, as it was when the job began.
#[derive(Debug)]
pub(in crate::broker::log) struct OldSegment {
    pub(in crate::broker::log) offsets: Range<Offset>,
    pub(in crate::broker::log) bytes_len: u64,
    pub(in crate::broker::log) damage: Option<Damage>,
    has_bad_records: bool,
    aborted_checksum: u64,
    created_at: WallMs,
}

/// The repair of one segment, or of a whole compacted log.
#[derive(Debug)]
pub(crate) struct RepairJob {
    pub(in crate::broker::log) dir: Arc<Path>,
    /// From the log's first segment to the last one that is replaced.
    segments: Vec<OldSegment>,
    /// The position in `segments` of the first one that is replaced.
    first: usize,
    /// Covers the log from its start offset to its end.
    pub(in crate::broker::log) checker: BatchChecker,
    pub(in crate::broker::log) is_whole_log: bool,
    is_compacted: bool,
    index_interval_bytes: u32,
    generation: (u64, u64),
}

/// The output of a [`RepairJob`], for [`Log::repaired`]. Drop it without the lock: that frees the
/// old files.
#[derive(Debug)]
pub(crate) struct Replacements {
    dir: Arc<Path>,
    segments: Vec<Replacement>,
    /// The offset below which the new segments may have gaps.
    gaps_end: Option<Offset>,
    generation: (u64, u64),
}

#[derive(Debug)]
struct Replacement {
    segment: Segment,
    /// False if only the indexes are new.
    has_records: bool,
    damaged_file: Option<FileKind>,
}

impl RepairJob {
    /// The offset after the last segment that it replaces.
    pub(crate) fn end(&self) -> Offset {
        self.segments.last().expect("a job has a segment").offsets.end
    }

    /// Builds the replacements. Blocks.
    pub(crate) fn run(&self, peers: &mut [RepairSource<'_>]) -> Result<Replacements, RepairError> {
        let targets = &self.segments[self.first..];
        let work = self.dir.join(REPAIRING);
        let mut refetcher = Refetcher::new(self, peers);
        for old in targets {
            refetcher.probe(old)?;
        }

        remove_tree(&work)?;
        // An attempt that cannot succeed would fill the disk for the other partitions.
        let needed: u64 = targets
            .iter()
            .filter(|old| self.is_whole_log || old.has_bad_records)
            .map(|old| old.bytes_len)
            .sum();
        let space = disk_space(&self.dir);
        if space.is_ok_and(|space| space.bytes_total > 0 && space.bytes_usable < needed) {
            return Err(io::Error::from(io::ErrorKind::StorageFull).into());
        }
        std::fs::create_dir(&work)?;

        let mut output = Replacements {
            dir: Arc::clone(&self.dir),
            segments: Vec::new(),
            gaps_end: None,
            generation: self.generation,
        };
        let mut producers = Producers::default();
        for old in targets {
            self.build_replacement(old, &work, &mut refetcher, &mut producers, &mut output)?;
        }

        sync_dir(&work)?;
        // Damaged segments are swapped last, so that an interrupted swap is repeated as a whole.
        output.segments.sort_by_key(|new| new.damaged_file == Some(FileKind::Log));
        Ok(output)
    }

    /// Writes and syncs the replacement of `old` in `work`, and adds it to `output`. `producers`
    /// carries the producer state from one segment to the next.
    fn build_replacement(
        &self,
        old: &OldSegment,
        work: &Path,
        refetcher: &mut Refetcher<'_, '_>,
        producers: &mut Producers,
        output: &mut Replacements,
    ) -> Result<(), RepairError> {
        let base = old.offsets.start;
        let has_records = self.is_whole_log || old.has_bad_records;
        let path = FileKind::Log.path(if has_records { work } else { &self.dir }, base);
        if has_records {
            let refetched = refetcher.write(old, &path)?;
            if refetched.has_gaps || self.is_whole_log {
                output.gaps_end = Some(old.offsets.end);
            }
        }

        let listed = self.intact_txn_index(old)?;
        if listed.is_none() && !self.is_whole_log {
            *producers =
                self.producers_at(base, output.gaps_end.is_none() && !self.is_compacted)?;
        }
        let mut segment = Segment::empty(base, old.created_at);
        let mut aborted = Vec::new();
        self.for_batches(&path, old, |batch| {
            let header = batch.header();
            segment.record_append(header, work, self.index_interval_bytes);
            let ended = match &listed {
                Some(listed) => listed
                    .binary_search_by_key(&header.base_offset, |txn| txn.last)
                    .ok()
                    .map(|at| listed[at]),
                None => producers.apply(header, marker_of(header, batch.bytes())),
            };
            aborted.extend(ended);
        })?;
        if !has_records && segment.bytes_len != old.bytes_len {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }

        producers.settle(old.offsets.end);
        segment.add_aborted(aborted, work)?;
        segment.seal(work)?;
        sync_segment(work, base)?;
        segment.release_resources();
        // A hard link keeps the swap from freeing a large file under the lock.
        let _ = std::fs::hard_link(
            FileKind::Log.path(&self.dir, base),
            work.join(format!("{base}.old")),
        );
        output.segments.push(Replacement {
            segment,
            has_records,
            damaged_file: old.damage.as_ref().map(|damage| damage.flaw.file()),
        });
        Ok(())
    }

    /// The segment's transaction index, if it is intact and still applies.
    fn intact_txn_index(&self, old: &OldSegment) -> io::Result<Option<Vec<AbortedTxn>>> {
        let entries = read_entries::<34>(&FileKind::TxnIndex.path(&self.dir, old.offsets.start))?;
        // A segment that ends early takes over the offsets of a missing one, whose aborts it does
        // not list.
        let is_wrong = old.damage.as_ref().is_some_and(|damage| {
            matches!(damage.flaw, Flaw::Index(FileKind::TxnIndex) | Flaw::EndsEarly)
        });
        let applies =
            !self.is_whole_log && !is_wrong && checksum_of(0, &entries) == old.aborted_checksum;
        // Without a manifest entry, a lost index looks like an empty one.
        let may_be_lost = entries.is_empty()
            && old.has_bad_records
            && !self.segments[..self.first].iter().any(|old| old.has_bad_records);
        Ok((applies && !may_be_lost).then(|| entries.iter().map(AbortedTxn::from_bytes).collect()))
    }

    /// The producer state at `base`, from its snapshot or from the earlier segments.
    fn producers_at(&self, base: Offset, may_use_snapshot: bool) -> Result<Producers, RepairError> {
        if may_use_snapshot && let Some(producers) = read_snapshot(&self.dir, base)? {
            return Ok(producers);
        }
        let mut producers = Producers::default();
        for old in &self.segments[..self.first] {
            if old.has_bad_records {
                return Err(RepairError::NoCopy(old.offsets.start));
            }
            let path = FileKind::Log.path(&self.dir, old.offsets.start);
            self.for_batches(&path, old, |batch| {
                producers.apply(batch.header(), marker_of(batch.header(), batch.bytes()));
            })?;
            producers.settle(old.offsets.end);
        }
        Ok(producers)
    }

    /// Visits the batches of a file that holds the offsets of `old`. Fails if one is invalid.
    fn for_batches(
        &self,
        path: &Path,
        old: &OldSegment,
        mut visit: impl FnMut(&BatchView<'_>),
    ) -> io::Result<()> {
        let file = LogFile::open_to_read(path)?;
        self.for_batches_in(&file, 0..file.bytes_len()?, old, |batch| {
            visit(batch);
            Ok(())
        })
    }

    /// Like [`Self::for_batches`], for a part of an open file.
    pub(in crate::broker::log) fn for_batches_in(
        &self,
        file: &LogFile,
        bytes: Range<u64>,
        old: &OldSegment,
        mut visit: impl FnMut(&BatchView<'_>) -> io::Result<()>,
    ) -> io::Result<()> {
        let checker =
            BatchChecker { offsets: old.offsets.clone(), dense_from: None, ..self.checker.clone() };
        let invalid = |flaw: Flaw| {
            io::Error::new(
                io::ErrorKind::InvalidData,
                format!("segment {}: {flaw}", old.offsets.start),
            )
        };
        let mut reader = BatchReader::new(file, bytes.end);
        let mut position = bytes.start;
        let mut end = None;
        while position < bytes.end {
            let batch = reader
                .batch_at(position)?
                .map_err(|source| invalid(Flaw::Batch { position, source }))?;
            end = Some(checker.check(&batch, position, end).map_err(invalid)?.end);
            visit(&batch)?;
            position += batch.bytes().len() as u64;
        }
        Ok(())
    }
}

impl Replacements {
    /// The renames and removals of the swap, in order.
    pub(in crate::broker::log) fn steps(&self) -> Vec<FileOp> {
        let work = self.dir.join(REPAIRING);
        let mut steps = Vec::new();
        for Replacement { segment, has_records, .. } in &self.segments {
            let rename = |kind: FileKind| FileOp::Rename {
                from: kind.path(&work, segment.base),
                to: kind.path(&self.dir, segment.base),
            };
            let remove = |kind: FileKind| FileOp::Remove(kind.path(&self.dir, segment.base));
            // The marker of a transaction that is open in the snapshot may lie in a gap now.
            if self.gaps_end.is_some() {
                steps.push(remove(FileKind::Snapshot));
            }
            steps.extend([FileKind::Index, FileKind::TimeIndex, FileKind::TxnIndex].map(remove));
            if *has_records {
                steps.push(rename(FileKind::Log));
            }
            if segment.aborted.count() > 0 {
                steps.push(rename(FileKind::TxnIndex));
            }
            steps.extend([FileKind::Index, FileKind::TimeIndex].map(rename));
        }
        steps
    }
}

impl Drop for Replacements {
    fn drop(&mut self) {
        // The next repair or recovery removes any leftovers.
        if sync_dir(&self.dir).is_ok() {
            let _ = remove_tree(&self.dir.join(REPAIRING));
        }

        let mut kept: Vec<PathBuf> = std::fs::read_dir(self.dir.join(QUARANTINE))
            .into_iter()
            .flatten()
            .flatten()
            .map(|it| it.path())
            .collect();
        kept.sort();
        for path in kept.iter().rev().skip(QUARANTINED_MAX) {
            let _ = std::fs::remove_file(path);
        }
    }
}

/// A name in the quarantine directory for a segment's file. Names sort by time.
pub(in crate::broker::log) fn quarantine_path(
    dir: &Path,
    kind: FileKind,
    base: Offset,
    now: WallMs,
) -> io::Result<PathBuf> {
    let quarantine = dir.join(QUARANTINE);
    std::fs::create_dir_all(&quarantine)?;
    Ok(quarantine.join(format!("{}-{:020}.{}.damaged", now.0, base.get(), kind.suffix())))
}

impl Log {
    /// Plans the repair of the first damaged segment whose base offset is at least `from`. One job
    /// at a time. May roll the active segment and write the removal bounds.
    ///
    /// It may lower [`Log::cleaned_to`], which must be checkpointed before [`Log::repaired`].
    pub(crate) fn repair_job(
        &mut self,
        from: Offset,
        now: WallMs,
    ) -> Result<Option<RepairJob>, LogError> {
        let is_due = |segment: &Segment| {
            segment.base >= from && segment.health.damage.is_some() && !segment.health.is_suspect()
        };
        let Some((i, _)) =
            self.live_segments().find(|(_, segment)| is_due(segment) && !self.is_poisoned())
        else {
            return Ok(None);
        };

        let is_compacted = self.is_compacted();
        let is_whole_log = is_compacted
            && self.segments[i].health.has_bad_records()
            && self.damage().iter().any(|it| it.offsets.is_some());
        let has_gaps_in_active =
            self.integrity.dense_from.is_none_or(|from| from > self.active_base())
                && self.active_base() < self.end;
        if self.active().health.damage.is_some() || (is_whole_log && has_gaps_in_active) {
            self.roll(now).map_err(io_at(&*self.dir))?;
        }

        if is_whole_log && self.config.topic.compact {
            // The peer's removal offset may be ahead of this log's, but not of what this replica
            // has reported as compacted.
            self.removal.bounds.removal_offset =
                self.removal.bounds.removal_offset.max(self.cleaned_to);
            // The replacement may hold any record that its source has not compacted yet.
            self.removal.bounds.copied_clean_to = Offset::ZERO;
            // This fails on a full disk. The repair then fails too, and its next attempt retries
            // this.
            let _ = self.sync_removal_bounds();
            self.cleaned_to = self.start;
        }

        let old = |(i, segment): (usize, &Segment)| OldSegment {
            offsets: segment.base..self.segment_end(i),
            bytes_len: segment.bytes_len,
            damage: segment.health.damage.clone(),
            has_bad_records: segment.health.has_bad_records(),
            aborted_checksum: segment.aborted.checksum(),
            created_at: segment.created_at,
        };
        let last = if is_whole_log { self.segments.len() - 2 } else { i };
        let segments: Vec<OldSegment> =
            self.live_segments().take_while(|(i, _)| *i <= last).map(old).collect();
        Ok(Some(RepairJob {
            dir: Arc::clone(&self.dir),
            first: if is_whole_log { 0 } else { segments.len() - 1 },
            segments,
            checker: BatchChecker { offsets: self.start..self.end, ..self.checker(i) },
            is_whole_log,
            is_compacted,
            index_interval_bytes: self.config.topic.index_interval_bytes,
            generation: self.generation(),
        }))
    }

    /// Swaps the replacements in. Returns false, and changes nothing, if their segments were
    /// truncated or deleted since the job began.
    pub(crate) fn repaired(
        &mut self,
        output: &mut Replacements,
        now: WallMs,
    ) -> Result<bool, LogError> {
        if output.generation != self.generation()
            || self.is_poisoned()
            || output.segments.iter().any(|new| new.segment.base < self.first_base())
        {
            return Ok(false);
        }

        self.prepare_repair_swap(output, now)?;
        self.truncations_count += 1;
        let swapped = FileOp::apply_all(output.steps());
        for new in &mut output.segments {
            let i = self.segment_of(new.segment.base);
            match swapped {
                Ok(()) => std::mem::swap(&mut self.segments[i], &mut new.segment),
                // The segment's files may be old or new. The next repair replaces them in either
                // case.
                Err(_) => self.segments[i].mark_damaged(Flaw::Contents),
            }
        }

        swapped?;
        if self.integrity.has_partial_producers
            && self.repair_stage().is_none()
            && let Err(error) = self.rebuild_producers(now)
        {
            self.set_poisoned(&error);
            return Err(error);
        }
        self.save_manifest();
        Ok(true)
    }

    /// Updates the manifest and the other state that must change before the file operations of a
    /// swap.
    pub(in crate::broker::log) fn prepare_repair_swap(
        &mut self,
        output: &Replacements,
        now: WallMs,
    ) -> Result<(), LogError> {
        if let Some(end) = output.gaps_end {
            self.integrity.dense_from = self.integrity.dense_from.map(|from| from.max(end));
            if self.gapless_from.is_some_and(|from| from < end) {
                self.move_gapless_marker(Some(end))?;
            }
        }

        let intact = output
            .segments
            .iter()
            .filter(|new| new.has_records && new.damaged_file != Some(FileKind::Log));
        self.withdraw(|manifest| {
            for new in intact {
                manifest.segments.remove(&new.segment.base);
            }
        })?;

        for (kind, base) in
            output.segments.iter().filter_map(|new| Some((new.damaged_file?, new.segment.base)))
        {
            // A good copy is on the disk, so the repair continues if the damaged file cannot be
            // kept.
            if let Ok(to) = quarantine_path(&self.dir, kind, base, now) {
                let _ = std::fs::hard_link(kind.path(&self.dir, base), to);
            }
        }
        Ok(())
    }
}
