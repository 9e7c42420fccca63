//! Compacts a log's closed segments: selects them, writes their replacements without the partition
//! lock, and swaps those in under it. `cleaner.rs` decides which records are kept.
//!
//! A job merges up to 32 old segments into one new segment in the subdirectory `compacting`. It
//! swaps that in before it writes the next, so it needs free space for only one segment. The swap
//! is a series of [`FileOp`]s, and a crash can follow any of them. Recovery then deletes
//! `compacting` and finds:
//!
//! | Last completed step | State |
//! |---|---|
//! | New `.txnindex` renamed | The old segments. Some aborted transactions are listed in two files, and reads deduplicate them |
//! | An old index of the first segment removed | The same, and recovery rebuilds that segment's indexes |
//! | New `.log` renamed | The new segment without indexes. Recovery scans it and deletes the old segments that it covers |
//! | A file of another segment removed, or new `.index` renamed | The same, with fewer old segments |
//! | New `.timeindex` renamed | Only the new segment |

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::iter::Peekable;
use std::path::Path;
use std::sync::Arc;

use super::cleaner::{
    AbortedRanges, Cleaner, CleanerParams, FOREVER_MS, KeyOffsets, LastOfProducer,
};
use super::removal_offset::COMPACTION;
use crate::broker::log::error::io_at;
use crate::broker::log::file_op::FileOp;
use crate::broker::log::integrity::check::digest_of;
use crate::broker::log::maintenance::flush::sync_segment;
use crate::broker::log::producers::Producer;
use crate::broker::log::segment::reader::BatchReader;
use crate::broker::log::segment::{FileKind, Segment, may_open_another};
use crate::broker::log::{AbortedTxn, Log, LogConfig, LogError, ReadError};
use crate::host;
use crate::os::{LogFile, remove_tree, sync_dir};
use crate::protocol::records::{BatchView, split_batches};
use crate::types::{Offset, WallMs};

/// The subdirectory in which replacement segments are written.
pub const COMPACTING: &str = "compacting";
/// The number of swap steps up to and including the rename of the new `.log`.
const STEPS_UNTIL_LOG: usize = 4;
/// Output is buffered up to this size before it is written.
const WRITE_BUFFER_BYTES: usize = 256 << 10;

/// One compaction run over a log's closed segments.
#[derive(Debug)]
pub struct CompactJob {
    dir: Arc<Path>,
    sources: Vec<SourceSegment>,
    /// Records below this offset were compacted by earlier runs.
    clean_to: Offset,
    /// The first offset that this run does not compact.
    end: Offset,
    rules: CleanerParams,
    /// See [`CompactJob::removing_below`].
    removal_limit: i64,
    /// The aborted transactions that end in the source segments, and possibly some later ones.
    aborted: Vec<AbortedTxn>,
    config: Arc<LogConfig>,
    truncations_count: u64,
    /// The capacity of the key map.
    keys_max: usize,
    /// The base offset of the last source segment whose file was missing.
    missed: Option<Offset>,
}

/// A segment to be compacted. There may be thousands, so its file is opened only when it is read.
/// If the file was truncated or replaced by then, [`Log::compacted`] rejects the result.
#[derive(Debug)]
struct SourceSegment {
    base: Offset,
    /// The base offset of the next segment.
    end: Offset,
    bytes_len: u64,
    aborted_count: usize,
    digest: Option<u64>,
    /// Whether its last batch must end at `end`.
    reaches_end: bool,
    created_at: WallMs,
}

/// The segments that may be compacted now, and how much they need it.
struct CleanableSegments {
    sources: Vec<SourceSegment>,
    /// The first offset after `sources`.
    end: Offset,
    /// The size of the sources that are not fully compacted yet.
    dirty_bytes: u64,
    /// Whether a dirty source is older than `max.compaction.lag.ms`.
    is_overdue: bool,
}

impl CleanableSegments {
    /// Returns whether a compaction should run. Without a `dirty_ratio`, clean segments count too.
    fn is_due(&self, dirty_ratio: Option<f64>) -> bool {
        if self.sources.is_empty() {
            return false;
        }
        let Some(ratio) = dirty_ratio else { return true };
        let all_bytes: u64 = self.sources.iter().map(|source| source.bytes_len).sum();
        let exceeds_ratio = self.dirty_bytes as f64 > ratio * (all_bytes as f64);
        self.dirty_bytes > 0 && (exceeds_ratio || self.is_overdue)
    }
}

/// An output segment while it is written.
struct PendingSegment {
    segment: Segment,
    /// The batches that are not written yet.
    buffer: Vec<u8>,
    /// Whether compaction has changed or removed any batch.
    is_changed: bool,
}

/// One output segment of a [`CompactJob`] and the segments that it replaces. Pass it to
/// [`Log::compacted`].
#[derive(Debug)]
pub struct Compacted {
    /// The new segment, or nothing if compaction changed nothing. After the swap, the old segments.
    segments: Vec<Segment>,
    sources: Vec<SourceSegment>,
    /// Keeps the source files open, so that their space is not freed under the partition lock.
    _files: Vec<LogFile>,
    /// The last source segment so far whose file was missing.
    missed: Option<Offset>,
    /// The offset up to which the log is compacted after this swap. `None` if the job has more
    /// output.
    clean_to: Option<Offset>,
    /// See [`Log::removal_blocked_to`].
    blocked_to: Offset,
    config: Arc<LogConfig>,
    truncations_count: u64,
}

impl CompactJob {
    /// Keeps all tombstones and markers. A replica that has not fetched them yet would otherwise
    /// keep the deleted records forever.
    #[must_use]
    pub fn keeping_tombstones(mut self) -> CompactJob {
        self.rules.keeps_tombstones = true;
        self
    }

    /// Keeps the tombstones and markers from `limit` on, even if they have expired.
    pub(crate) fn removing_below(self, limit: Offset) -> CompactJob {
        CompactJob { removal_limit: limit.get(), ..self }
    }

    /// For a node whose clock is wrong: no tombstone or marker expires or gets a delete horizon.
    pub(crate) fn without_expiry(mut self) -> CompactJob {
        self.rules.delete_retention_ms = FOREVER_MS;
        self.keeping_tombstones()
    }

    /// Returns the first offset that the job does not compact.
    pub fn end(&self) -> Offset {
        self.end
    }

    /// Limits the memory of the key map, which always takes at least one batch. Records whose keys
    /// do not fit are left for the next run.
    #[must_use]
    pub fn within(mut self, keys_bytes_max: usize) -> CompactJob {
        self.keys_max = KeyOffsets::keys_within(keys_bytes_max);
        self
    }

    /// Runs the compaction, which blocks for a long time. It reads the segments once for the keys,
    /// and again to write the surviving records.
    ///
    /// `swap` receives each new segment and must pass it to [`Log::compacted`]. The run stops if
    /// that returns `false`.
    pub fn run(
        self,
        swap: impl FnMut(&mut Compacted) -> Result<bool, LogError>,
    ) -> Result<(), LogError> {
        let work = self.dir.join(COMPACTING);
        let done = self.run_in(&work, swap);
        let removed = remove_tree(&work).map_err(io_at(work));
        done.and(removed)
    }

    fn run_in(
        mut self,
        work: &Path,
        mut swap: impl FnMut(&mut Compacted) -> Result<bool, LogError>,
    ) -> Result<(), LogError> {
        // Sync the removal offset and the `.gapless` marker before creating gaps. Recovery would
        // otherwise take them for a power loss.
        sync_file(&self.dir.join(COMPACTION)).map_err(io_at(&*self.dir))?;
        sync_dir(&self.dir).map_err(io_at(&*self.dir))?;

        let (keys, end) = self.build_key_map().map_err(io_at(&*self.dir))?;
        self.end = end;
        let mut cleaner = Cleaner::new(&keys, std::mem::take(&mut self.rules));
        cleaner.removal_limit = self.removal_limit;
        self.sources.retain(|source| source.base < end);
        let mut sources = std::mem::take(&mut self.sources).into_iter().peekable();

        // Invalid data is blamed on the log's directory, and other errors on the work directory.
        let failed = |error: io::Error| {
            io_at(if error.kind() == io::ErrorKind::InvalidData { &*self.dir } else { work })(error)
        };
        while let Some(first) = sources.next() {
            let opened = open_source(&self.dir, &first, &mut self.missed);
            let Some(file) = opened.map_err(io_at(&*self.dir))? else { continue };
            let mut output = self
                .write_next_segment((first, file), &mut sources, &mut cleaner, work)
                .map_err(failed)?;
            if !swap(&mut output)? {
                break;
            }
            // Make the swap durable before dropping `output` frees the old files.
            sync_dir(&self.dir).map_err(io_at(&*self.dir))?;
            remove_tree(work).map_err(io_at(&*self.dir))?;
        }
        Ok(())
    }

    /// Builds the key map, and returns it with the offset up to which it is complete. The rest is
    /// left for the next run.
    fn build_key_map(&mut self) -> io::Result<(KeyOffsets, Offset)> {
        let mut keys = KeyOffsets::new(self.keys_max);
        let mut full_at = None;
        let first_dirty =
            self.sources.iter().rposition(|source| source.base <= self.clean_to).unwrap_or(0);
        for source in self.sources.iter().skip(first_dirty) {
            let Some(file) = open_source(&self.dir, source, &mut self.missed)? else { continue };
            for_each_batch(source, &file, |batch| {
                let is_dirty = batch.header().last_offset() >= self.clean_to.get();
                if !is_dirty || full_at.is_some() {
                    return Ok(());
                }
                let has_room = keys.add(batch, &self.rules.aborted).map_err(io::Error::other)?;
                if !has_room {
                    full_at = Offset::new(batch.header().base_offset);
                }
                Ok(())
            })?;
            if full_at.is_some() {
                break;
            }
        }
        Ok((keys, full_at.unwrap_or(self.end)))
    }

    /// Writes the next output segment from `first` and as many following sources as fit into it and
    /// may be open at once.
    fn write_next_segment(
        &self,
        first: (SourceSegment, LogFile),
        sources: &mut Peekable<impl Iterator<Item = SourceSegment>>,
        cleaner: &mut Cleaner<'_>,
        work: &Path,
    ) -> io::Result<Compacted> {
        remove_tree(work)?;
        // Not `create_dir_all`, which would recreate the partition directory of a deleted topic.
        std::fs::create_dir(work)?;

        let segment = Segment::empty(first.0.base, first.0.created_at);
        let mut pending = PendingSegment { segment, buffer: Vec::new(), is_changed: false };
        let mut taken = Vec::new();
        let mut files = Vec::new();
        let mut next = Some(first);
        while let Some((source, file)) = next {
            self.clean_source(&source, &file, cleaner, &mut pending, work)?;
            taken.push(source);
            files.push(file);

            let Some(following) = sources.peek() else { break };
            if !self.fits_into(&pending.segment, following) || !may_open_another(files.len()) {
                break;
            }
            let path = FileKind::Log.path(&self.dir, following.base);
            // A source that cannot be opened is retried as the first source of the next output
            // segment.
            let Ok(file) = LogFile::open_existing(&path) else { break };
            next = sources.next().map(|source| (source, file));
        }

        let PendingSegment { mut segment, mut is_changed, .. } = pending;
        let bare_markers = cleaner.take_bare_markers();
        self.copy_aborted(&mut segment, &taken, &bare_markers, work);
        is_changed |= taken.len() > 1
            || taken.iter().any(|source| source.aborted_count != segment.aborted.count());
        let segments =
            if is_changed { vec![self.finish_segment(segment, &taken, work)?] } else { Vec::new() };

        let clean_to = sources.peek().is_none().then_some(self.end);
        Ok(Compacted {
            segments,
            sources: taken,
            _files: files,
            missed: self.missed,
            clean_to,
            blocked_to: Offset::new(cleaner.blocked_to).unwrap_or_default(),
            config: Arc::clone(&self.config),
            truncations_count: self.truncations_count,
        })
    }

    /// Writes the surviving records of one source to the new segment.
    fn clean_source(
        &self,
        source: &SourceSegment,
        file: &LogFile,
        cleaner: &mut Cleaner<'_>,
        pending: &mut PendingSegment,
        work: &Path,
    ) -> io::Result<()> {
        let PendingSegment { segment, buffer, is_changed } = pending;
        for_each_batch(source, file, |batch| {
            let before = buffer.len();
            if batch.header().base_offset < self.end.get() {
                cleaner.clean(batch, buffer).map_err(io::Error::other)?;
            } else {
                // The key map does not cover this batch.
                buffer.extend_from_slice(batch.bytes());
            }
            *is_changed |= buffer.get(before..) != Some(batch.bytes());
            if buffer.len() >= WRITE_BUFFER_BYTES {
                self.write_batches(segment, buffer, work)?;
            }
            Ok(())
        })?;
        self.write_batches(segment, buffer, work)
    }

    /// Returns whether the new segment can take `source`, even if all its records survive.
    fn fits_into(&self, segment: &Segment, source: &SourceSegment) -> bool {
        let offsets_fit = (source.end - segment.base).get() <= i64::from(i32::MAX);
        let bytes_fit =
            segment.bytes_len + source.bytes_len <= self.config.topic.segment_bytes.into();
        offsets_fit && bytes_fit
    }

    /// Appends `batches` to the new segment and clears the buffer.
    fn write_batches(
        &self,
        segment: &mut Segment,
        batches: &mut Vec<u8>,
        work: &Path,
    ) -> io::Result<()> {
        segment.file(work)?.write_at(segment.bytes_len, batches)?;
        for batch in split_batches(batches) {
            segment.record_append(
                batch.map_err(io::Error::other)?.header(),
                work,
                self.config.topic.index_interval_bytes,
            );
        }
        batches.clear();
        Ok(())
    }

    /// Fills the new segment's transaction index with the aborts that end in it and still have
    /// records.
    fn copy_aborted(
        &self,
        segment: &mut Segment,
        taken: &[SourceSegment],
        bare_markers: &BTreeSet<i64>,
        work: &Path,
    ) {
        let base = segment.base;
        let end = taken.last().map_or(segment.base, |last| last.end);
        let is_here = |txn: &&AbortedTxn| {
            txn.last >= base.get() && txn.last < end.get() && !bare_markers.contains(&txn.last)
        };
        for txn in self.aborted.iter().filter(is_here) {
            segment.aborted.push(txn.to_bytes(), || FileKind::TxnIndex.path(work, base));
        }
    }

    /// Closes and syncs the new segment, which is about to become the only copy of its records.
    fn finish_segment(
        &self,
        mut segment: Segment,
        taken: &[SourceSegment],
        work: &Path,
    ) -> io::Result<Segment> {
        segment.seal(work)?;
        if let Some(last) = taken.last() {
            // Retention uses the modification time for records without timestamps, so preserve it.
            let modified =
                std::fs::metadata(FileKind::Log.path(&self.dir, last.base))?.modified()?;
            // This fails if the mount assigns all files to another user. The records are then
            // retained longer.
            let _ = File::open(FileKind::Log.path(work, segment.base))?.set_modified(modified);
        }
        sync_segment(work, segment.base)?;
        sync_dir(work)?;
        segment.release_resources();
        Ok(segment)
    }
}

/// Returns whether compaction has written a segment at `base` for the log in `dir`, but has not
/// finished swapping it in.
pub fn is_exchanging(dir: &Path, base: Offset) -> bool {
    FileKind::TimeIndex.path(&dir.join(COMPACTING), base).exists()
}

impl Compacted {
    /// Returns the steps of the swap, in the order that the module documentation describes.
    pub(in crate::broker::log) fn steps(&self, dir: &Path) -> Vec<FileOp> {
        let Some(new) = self.segments.first() else { return Vec::new() };
        let work = dir.join(COMPACTING);
        let base = new.base;
        let rename = |kind: FileKind| FileOp::Rename {
            from: kind.path(&work, base),
            to: kind.path(dir, base),
        };
        let remove = |kind: FileKind, base: Offset| FileOp::Remove(kind.path(dir, base));
        let aborted = if new.aborted.count() == 0 {
            remove(FileKind::TxnIndex, base)
        } else {
            rename(FileKind::TxnIndex)
        };
        let first: [FileOp; STEPS_UNTIL_LOG] = [
            aborted,
            remove(FileKind::Index, base),
            remove(FileKind::TimeIndex, base),
            rename(FileKind::Log),
        ];

        let mut steps = Vec::from(first);
        for source in self.sources.iter().skip(1) {
            steps.extend(
                [FileKind::Index, FileKind::TimeIndex, FileKind::Log, FileKind::TxnIndex]
                    .map(|kind| remove(kind, source.base)),
            );
        }
        steps.extend([rename(FileKind::Index), rename(FileKind::TimeIndex)]);
        steps
    }
}

/// Syncs a file, unless it was deleted with its partition.
fn sync_file(path: &Path) -> io::Result<()> {
    match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        file => host::disk::sync_all(&file?),
    }
}

/// Opens a source segment. If its file is missing, for example after retention, records that in
/// `missed` and returns `None`.
fn open_source(
    dir: &Path,
    source: &SourceSegment,
    missed: &mut Option<Offset>,
) -> io::Result<Option<LogFile>> {
    match LogFile::open_existing(&FileKind::Log.path(dir, source.base)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            *missed = (*missed).max(Some(source.base));
            Ok(None)
        }
        opened => opened.map(Some),
    }
}

/// Calls `each` for every batch of a segment, and fails at a damaged one. Rewriting that would give
/// it a valid CRC, and its keys could displace valid records.
fn for_each_batch(
    source: &SourceSegment,
    file: &LogFile,
    mut each: impl FnMut(&BatchView<'_>) -> io::Result<()>,
) -> io::Result<()> {
    let mut reader = BatchReader::new(file, source.bytes_len);
    let mut position = 0;
    let mut end = source.base.get();
    let mut digest = 0u64;
    while position < source.bytes_len {
        let batch = reader.batch_at(position)?.and_then(|batch| batch.check_crc().map(|()| batch));
        let damaged = |error| ReadError::Damaged { segment: source.base, position, source: error };
        let batch =
            batch.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, damaged(error)))?;

        // The CRC does not cover the base offset, which decides which record of a key is the
        // latest.
        let first = batch.header().base_offset;
        let last = batch.header().last_offset();
        if first < end || last < first || last >= source.end.get() {
            let why = format!(
                "segment {} is damaged at byte {position}: unexpected offset {first}",
                source.base
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, why));
        }
        end = last + 1;
        each(&batch)?;
        digest = digest.wrapping_add(digest_of(batch.header()));
        position += batch.bytes().len() as u64;
    }

    if source.digest.is_some_and(|known| known != digest)
        || (source.reaches_end && end < source.end.get())
    {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("segment {} does not match the manifest", source.base),
        ));
    }
    Ok(())
}

impl Log {
    /// Returns the offset below which the log is compacted.
    pub fn cleaned_to(&self) -> Offset {
        self.cleaned_to
    }

    /// Returns the offset below which records may have caused compaction to remove earlier ones,
    /// given the high watermark `committed`. Truncating below it could lose keys permanently.
    pub fn compaction_reach(&self, committed: Offset) -> Offset {
        // After a crash, `committed` and `cleaned_to` are a few seconds old, but the `.gapless`
        // marker is current.
        let open = committed.min(self.active_base()).max(self.gapless_from.unwrap_or(Offset::ZERO));
        let reach =
            if self.config.topic.compact { open.max(self.cleaned_to) } else { self.cleaned_to };
        // Transactional records replace older ones because of their commit marker, which may come
        // much later.
        if self.start < reach && self.producers.have_markers() {
            reach.max(committed)
        } else {
            reach
        }
    }

    /// Renames the [`FileKind::Gapless`] marker to a new offset, or removes it for `None`. Does
    /// nothing if there is no marker.
    pub(in crate::broker::log) fn move_gapless_marker(
        &mut self,
        to: Option<Offset>,
    ) -> Result<(), LogError> {
        let Some(from) = self.gapless_from else { return Ok(()) };
        let path = |at| FileKind::Gapless.path(&self.dir, at);
        match to {
            Some(to) if path(from).exists() => {
                FileOp::Rename { from: path(from), to: path(to) }.apply()?
            }
            // A marker that was deleted externally is not recreated.
            Some(_) | None => {
                FileOp::Remove(path(from)).apply()?;
                self.gapless_from = None;
                return Ok(());
            }
        }
        self.gapless_from = to;
        Ok(())
    }

    /// Restores the compacted offset from `cleaner-offset-checkpoint`.
    pub fn set_cleaned_to(&mut self, to: Offset) {
        self.cleaned_to = to.min(self.end).max(self.start);
        if self.cleaned_to > self.start {
            self.removal.assume_compacted_to(self.cleaned_to);
        }
    }

    /// Returns the offset below which records are committed, stable and flushed. Compaction must
    /// stay below it, because a record that replaces an older value has to survive a power loss.
    pub fn cleanable_end(&self, high_watermark: Offset) -> Offset {
        let safe = high_watermark.min(self.recovery_point);
        self.first_unstable(high_watermark).map_or(safe, |first| first.min(safe))
    }

    /// Returns whether the whole log must be flushed before compaction.
    ///
    /// Transactional records replace older ones because of their commit marker, which may come much
    /// later. If a power loss dropped the marker, the transaction would abort and its keys would
    /// have no value at all.
    pub fn must_flush_for_compaction(&self) -> bool {
        self.recovery_point < self.end && self.producers.have_markers()
    }

    /// Returns the next compaction if the topic is compacted and dirty enough (Kafka's
    /// `LogCleanerManager.cleanableOffsets`). Run only one job at a time.
    ///
    /// The job excludes the active segment, offsets from `cleanable_end` on, and records younger
    /// than `min.compaction.lag.ms`. Preparatory changes to the directory happen here, because it
    /// may belong to a recreated topic by the time the job runs.
    pub fn compact_job(
        &mut self,
        now: WallMs,
        cleanable_end: Offset,
    ) -> Result<Option<CompactJob>, LogError> {
        self.compact_job_above(
            Some(self.config.topic.min_cleanable_dirty_ratio),
            now,
            cleanable_end,
        )
    }

    /// [`Log::compact_job`] without the dirty ratio. If only the active segment is dirty, it is
    /// closed for the next call.
    pub(crate) fn forced_compact_job(
        &mut self,
        now: WallMs,
        cleanable_end: Offset,
    ) -> Result<Option<CompactJob>, LogError> {
        if self.cleaned_to.max(self.start) >= self.active_base()
            && self.active_base() < self.end
            && !self.is_poisoned()
        {
            self.roll(now).map_err(io_at(&*self.dir))?;
        }
        self.compact_job_above(Some(0.0), now, cleanable_end)
    }

    /// [`Log::compact_job`] even if nothing is dirty, because tombstones may have expired.
    pub(crate) fn full_compact_job(
        &mut self,
        now: WallMs,
        cleanable_end: Offset,
    ) -> Result<Option<CompactJob>, LogError> {
        self.compact_job_above(None, now, cleanable_end)
    }

    fn compact_job_above(
        &mut self,
        dirty_ratio: Option<f64>,
        now: WallMs,
        cleanable_end: Offset,
    ) -> Result<Option<CompactJob>, LogError> {
        if !self.config.topic.compact || self.is_poisoned() || self.needs_repair() {
            return Ok(None);
        }

        let clean_to = if self.cleaned_to < self.start { self.start } else { self.cleaned_to };
        let failed = |source| LogError::Io { path: self.dir.to_path_buf(), source };
        let cleanable = self.cleanable_segments(now, clean_to, cleanable_end).map_err(failed)?;
        if !cleanable.is_due(dirty_ratio) {
            return Ok(None);
        }
        let CleanableSegments { sources, end, .. } = cleanable;

        // The whole first segment is compacted, including records below the log start offset.
        let aborted = self
            .aborted(sources.first().map_or(self.start, |source| source.base), end)
            .map_err(|error| failed(io::Error::other(error)))?;
        let rules = self.clean_rules(now, &aborted, end);

        self.write_removal_bounds()?;
        // A transaction that is open in one of these snapshots may lose its marker. Recovery from
        // that snapshot would leave it open forever.
        for source in &sources {
            FileOp::Remove(FileKind::Snapshot.path(&self.dir, source.base)).apply()?;
        }
        if self.gapless_from.is_some_and(|from| from < end) {
            self.move_gapless_marker(Some(end))?;
        }

        Ok(Some(CompactJob {
            dir: Arc::clone(&self.dir),
            sources,
            clean_to,
            end,
            rules,
            removal_limit: i64::MAX,
            aborted,
            config: Arc::clone(&self.config),
            truncations_count: self.truncations_count,
            keys_max: usize::MAX,
            missed: None,
        }))
    }

    /// Selects the closed segments up to the first one that reaches beyond `cleanable_end`, or is
    /// dirty and younger than `min.compaction.lag.ms`.
    fn cleanable_segments(
        &self,
        now: WallMs,
        clean_to: Offset,
        cleanable_end: Offset,
    ) -> io::Result<CleanableSegments> {
        let topic = &self.config.topic;
        let first = self.segment_of(self.start);
        let mut sources = Vec::new();
        let mut end = clean_to;
        let mut dirty_bytes = 0u64;
        let mut is_overdue = false;
        for (segment, next) in self.segments.iter().zip(self.segments.iter().skip(1)).skip(first) {
            let newest = segment.newest_time(self.file_lag_ms, &self.dir)?;
            let age = now.0.saturating_sub(newest);
            // A producer's clock may be ahead of the broker's.
            let is_young = age.max(0) < topic.min_compaction_lag_ms;
            if next.base > cleanable_end || (next.base > clean_to && is_young) {
                break;
            }
            if next.base > clean_to {
                dirty_bytes += segment.bytes_len;
                if !is_overdue && let Some(lag_max) = topic.max_compaction_lag_ms {
                    let oldest = segment.oldest_time(&self.dir)?;
                    let since = segment.held_since.map_or(oldest, |since| since.0.min(oldest));
                    is_overdue = now.0.saturating_sub(since) > lag_max;
                }
            }
            end = next.base;
            sources.push(SourceSegment {
                base: segment.base,
                end,
                bytes_len: segment.bytes_len,
                aborted_count: segment.aborted.count(),
                digest: segment.health.digest,
                reaches_end: self.integrity.dense_from.is_some_and(|from| segment.base >= from),
                created_at: segment.created_at,
            });
        }
        Ok(CleanableSegments { sources, end, dirty_bytes, is_overdue })
    }

    /// Returns the rules for a compaction up to `end`.
    fn clean_rules(&self, now: WallMs, aborted: &[AbortedTxn], end: Offset) -> CleanerParams {
        let last_of = |producer: &Producer| match producer.batches.back() {
            Some(batch) => LastOfProducer::Records { last: batch.last.get() },
            None => LastOfProducer::Marker { epoch: producer.epoch },
        };
        let producers = self.producers.entries.iter();
        CleanerParams {
            now,
            delete_retention_ms: self.config.topic.delete_retention_ms,
            keeps_tombstones: false,
            aborted: AbortedRanges::new(aborted),
            last_of_producers: producers.map(|(id, producer)| (*id, last_of(producer))).collect(),
            last: end.get().checked_sub(1),
        }
    }

    /// Swaps a compacted segment in. Returns `false`, which stops the job, if retention, truncation
    /// or a config change has invalidated it. The job must not skip ahead, because a tombstone may
    /// not be removed before the records that it deletes.
    ///
    /// This only renames files. `output` receives the old segments. Drop it without the partition
    /// lock, because freeing large files is slow.
    pub fn compacted(&mut self, output: &mut Compacted) -> Result<bool, LogError> {
        let is_same = |source: &SourceSegment| {
            let i = self.segment_of(source.base);
            let held = self
                .segments
                .get(i)
                .filter(|segment| segment.base == source.base && i + 1 < self.segments.len());
            held.is_some_and(|segment| {
                segment.bytes_len == source.bytes_len && segment.health.damage.is_none()
            })
        };
        let keeps = |config: &LogConfig| {
            (
                config.topic.compact,
                config.topic.min_compaction_lag_ms,
                config.topic.delete_retention_ms,
            )
        };
        if output.truncations_count != self.truncations_count
            || keeps(&output.config) != keeps(&self.config)
            || !output.sources.iter().all(is_same)
        {
            return Ok(false);
        }
        if let Some(missed) = output.missed.filter(|missed| *missed >= self.first_base()) {
            // Retention did not delete the missing segment, so an operator may restore it. Stop
            // compacting, because its tombstones and the tombstones for its records must still
            // apply then.
            return Err(io_at(FileKind::Log.path(&self.dir, missed))(
                io::ErrorKind::NotFound.into(),
            ));
        }

        self.swap(output)?;
        self.removal.blocked_to = self.removal.blocked_to.max(output.blocked_to);
        if let Some(to) = output.clean_to {
            self.cleaned_to = self.cleaned_to.max(to);
            self.save_manifest();
        }
        Ok(true)
    }

    /// Removes the segments that a swap replaces from the manifest.
    pub(in crate::broker::log) fn prepare_swap(
        &mut self,
        output: &Compacted,
    ) -> Result<(), LogError> {
        if output.segments.is_empty() {
            return Ok(());
        }
        let Some(last) = output.sources.last() else { return Ok(()) };
        self.integrity.dense_from = self.integrity.dense_from.map(|from| from.max(last.end));
        self.integrity.swaps_count += 1;
        self.withdraw(|manifest| {
            for source in &output.sources {
                manifest.segments.remove(&source.base);
            }
        })
    }

    /// Performs the swap. A failure leaves the files as a crash would, which only recovery repairs,
    /// so the log is poisoned and stays readable.
    fn swap(&mut self, output: &mut Compacted) -> Result<(), LogError> {
        let steps = output.steps(&self.dir);
        self.prepare_swap(output)?;
        let Some(mut new) = output.segments.pop() else { return Ok(()) };
        let at = self.segment_of(new.base);

        let mut taken = 0;
        let mut done = Ok(());
        for step in steps {
            done = step.apply();
            if done.is_err() {
                break;
            }
            taken += 1;
        }

        // Without aborted transactions, the first step changes nothing.
        let has_aborted = new.aborted.count() > 0
            || output.sources.first().is_some_and(|old| old.aborted_count > 0);
        let is_changed = taken > usize::from(!has_aborted);
        if let Err(error) = &done
            && is_changed
        {
            self.set_poisoned(error);
            new.discard_indexes();
        }
        if taken >= STEPS_UNTIL_LOG {
            output.segments = self.segments.splice(at..at + output.sources.len(), [new]).collect();
        } else if is_changed && let Some(old) = self.segments.get_mut(at) {
            old.discard_indexes();
            old.aborted = new.aborted;
        }
        done
    }
}
