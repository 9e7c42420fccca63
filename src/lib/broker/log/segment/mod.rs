//! One segment: its `.log` file and indexes, and the mapping from offsets and timestamps to file
//! positions.

mod headers;
pub(super) mod index;
pub(super) mod reader;
pub(super) mod spare;

use std::cell::Cell;
use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};

use crate::broker::log::error::ReadError;
use crate::broker::log::integrity::check::digest_of;
use crate::broker::log::integrity::health::Health;
use crate::broker::log::read::ReadFrom;
use crate::host;
use crate::os::{DESCRIPTORS, FileSlice, LogFile};
use crate::protocol::records::{BatchHeader, HEADER_LEN};
use crate::types::limits::{SEGMENTS_OPEN_AT_ONCE_MAX, SEGMENTS_OPEN_WHILE_SHORT_MAX};
use crate::types::{Offset, WallMs};
use index::{AbortedTxn, OffsetEntry, OffsetIndex, TimeEntry, TimeIndex, TxnIndex};
use reader::BatchReader;

/// The kinds of file that are named after an offset, by extension.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broker::log) enum FileKind {
    Log,
    Index,
    TimeIndex,
    TxnIndex,
    Snapshot,
    /// An empty marker, specific to klog: recovery has started to rebuild the indexes from this
    /// segment on, so they may be incomplete.
    Reindexing,
    /// An empty marker, specific to klog: from this offset on, each segment ends where the next one
    /// starts. The first roll creates it, compaction advances it and truncation moves it back.
    /// Without it, a gap may be anywhere.
    Gapless,
}

impl FileKind {
    /// The files that make up a segment. Producer snapshots have their own lifetime.
    pub(in crate::broker::log) const OF_SEGMENT: [FileKind; 4] =
        [FileKind::Log, FileKind::Index, FileKind::TimeIndex, FileKind::TxnIndex];

    pub(in crate::broker::log) fn suffix(self) -> &'static str {
        match self {
            FileKind::Log => "log",
            FileKind::Index => "index",
            FileKind::TimeIndex => "timeindex",
            FileKind::TxnIndex => "txnindex",
            FileKind::Snapshot => "snapshot",
            FileKind::Reindexing => "reindexing",
            FileKind::Gapless => "gapless",
        }
    }

    /// Returns the path of the file of this kind for `offset`.
    pub(in crate::broker::log) fn path(self, dir: &Path, offset: Offset) -> PathBuf {
        dir.join(format!("{:020}.{}", offset.get(), self.suffix()))
    }
}

/// The largest timestamp in a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broker::log) struct MaxTimestamp {
    pub(in crate::broker::log) timestamp: i64,
    /// The last offset of the batch that has it.
    pub(in crate::broker::log) offset: Offset,
}

/// The part of a log from offset `base` to the start of the next segment.
#[derive(Debug)]
pub(in crate::broker::log) struct Segment {
    pub(in crate::broker::log) base: Offset,
    /// The size of the complete batches in the `.log` file, without preallocated space.
    pub(in crate::broker::log) bytes_len: u64,
    pub(in crate::broker::log) offsets: OffsetIndex,
    pub(in crate::broker::log) times: TimeIndex,
    pub(in crate::broker::log) aborted: TxnIndex,
    pub(in crate::broker::log) health: Health,
    /// The largest timestamp of the first batch. `segment.ms` counts from it.
    pub(in crate::broker::log) first_timestamp: Option<i64>,
    /// Since when the segment has had records, by the broker's clock and to about a second. After a
    /// restart it is estimated from the first batch.
    pub(in crate::broker::log) held_since: Option<WallMs>,
    /// When this run created or opened the segment. `segment.ms` counts from it if the first batch
    /// has no timestamp.
    pub(in crate::broker::log) created_at: WallMs,
    /// The segment's size at that time.
    pub(in crate::broker::log) initial_bytes_len: u64,
    max_timestamp: OnceLock<Option<MaxTimestamp>>,
    file: OnceLock<Arc<LogFile>>,
    /// A released file that a reader still holds. Reusing it lets a truncation see that reader.
    released_file: Weak<LogFile>,
    bytes_since_entry: u64,
    /// The latest batches, so that reads at the log end need no file access to find their position.
    recent: VecDeque<BatchLocation>,
    /// The batch after the last read, at which a sequential reader continues.
    next_batch: Cell<Option<BatchLocation>>,
    /// The end position of the slices given to consumers, who may still be reading them.
    consumer_read_end: Cell<u64>,
    /// The same for followers and other readers of uncommitted data, and the token that their
    /// slices hold.
    leased: (Cell<u64>, Arc<()>),
}

/// The capacity of `Segment::recent`.
const RECENT_BATCHES: usize = 64;

/// The offsets and byte range of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broker::log) struct BatchLocation {
    pub(in crate::broker::log) base: Offset,
    pub(in crate::broker::log) last: Offset,
    pub(in crate::broker::log) position: u64,
    pub(in crate::broker::log) end: u64,
}

impl BatchLocation {
    /// Returns whether the batch has only a header, because compaction removed its records.
    pub(in crate::broker::log) fn is_empty(&self) -> bool {
        self.end - self.position == HEADER_LEN as u64
    }
}

/// The lengths of a segment's files.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::broker::log) struct FileLens {
    pub(in crate::broker::log) log: u64,
    pub(in crate::broker::log) index: u64,
    /// Whether the index files exist. Recovery scans a segment that lacks one.
    pub(in crate::broker::log) has_index: bool,
    pub(in crate::broker::log) has_timeindex: bool,
    pub(in crate::broker::log) timeindex: u64,
    pub(in crate::broker::log) txnindex: u64,
}

/// A batch header and its position in the segment.
#[derive(Clone, Copy, Debug)]
pub(in crate::broker::log) struct BatchEntry {
    pub(in crate::broker::log) position: u64,
    pub(in crate::broker::log) header: BatchHeader,
}

impl BatchEntry {
    /// Returns `None` if the header has negative offsets.
    pub(in crate::broker::log) fn location(&self) -> Option<BatchLocation> {
        let base = Offset::new(self.header.base_offset)?;
        let last = Offset::new(self.header.last_offset())?;
        Some(BatchLocation { base, last, position: self.position, end: self.end() })
    }

    pub(in crate::broker::log) fn end(&self) -> u64 {
        self.position + self.header.total_len() as u64
    }
}

impl Segment {
    /// Creates a segment for existing files of these lengths.
    pub(in crate::broker::log) fn new(base: Offset, lens: FileLens, created_at: WallMs) -> Segment {
        Segment {
            base,
            bytes_len: lens.log,
            offsets: OffsetIndex::new(lens.index),
            times: TimeIndex::new(lens.timeindex),
            aborted: TxnIndex::new(lens.txnindex),
            health: Health::unverified(lens.log),
            first_timestamp: None,
            held_since: None,
            created_at,
            initial_bytes_len: lens.log,
            max_timestamp: OnceLock::new(),
            file: OnceLock::new(),
            released_file: Weak::new(),
            bytes_since_entry: 0,
            recent: VecDeque::new(),
            next_batch: Cell::new(None),
            consumer_read_end: Cell::new(0),
            leased: Default::default(),
        }
    }

    /// Creates an empty segment. Its files are created on first use.
    pub(in crate::broker::log) fn empty(base: Offset, created_at: WallMs) -> Segment {
        let segment = Segment {
            health: Health::verified(Some(0)),
            ..Segment::new(base, FileLens::default(), created_at)
        };
        segment.max_timestamp.get_or_init(|| None);
        segment
    }

    /// Returns the `.log` file, opening it on first use.
    pub(in crate::broker::log) fn file(&self, dir: &Path) -> io::Result<&Arc<LogFile>> {
        if let Some(file) = self.file.get() {
            return Ok(file);
        }
        let file = self.open_file(dir)?;
        Ok(self.file.get_or_init(|| file))
    }

    /// Like [`Segment::file`], but does not keep the file open if descriptors are running low. One
    /// request or recovery may visit every segment.
    fn file_uncached(&self, dir: &Path) -> io::Result<Arc<LogFile>> {
        if self.file.get().is_none() && DESCRIPTORS.are_short() {
            self.open_file(dir)
        } else {
            self.file(dir).cloned()
        }
    }

    fn open_file(&self, dir: &Path) -> io::Result<Arc<LogFile>> {
        if let Some(file) = self.released_file.upgrade() {
            return Ok(file);
        }
        let path = FileKind::Log.path(dir, self.base);
        let file =
            if self.bytes_len == 0 { LogFile::open(&path) } else { LogFile::open_existing(&path) };
        if self.health.damage.is_none() {
            match &file {
                Ok(file) if file.is_shorter_than(self.bytes_len) => self.health.suspect(),
                Ok(_) => (),
                Err(error) => self.health.suspect_after(error),
            }
        }
        file.map(Arc::new)
    }

    /// Makes the next read open the file by its name.
    pub(in crate::broker::log) fn forget_file(&mut self) {
        self.release_resources();
        self.released_file = Weak::new();
    }

    /// Whether the batch at `offset` is found without reading the file.
    pub(in crate::broker::log) fn has_recent_at(&self, offset: Offset) -> bool {
        self.recent.front().is_some_and(|oldest| oldest.base <= offset)
    }

    /// Releases the open file. It is closed when the last reader drops it.
    pub(in crate::broker::log) fn close_file(&mut self) {
        if let Some(file) = self.file.take().filter(|file| Arc::strong_count(file) > 1) {
            self.released_file = Arc::downgrade(&file);
        }
    }

    /// Returns whether [`Segment::release_resources`] would release anything.
    pub(in crate::broker::log) fn holds_resources(&self) -> bool {
        let is_mapped =
            self.offsets.is_mapped() || self.times.is_mapped() || self.aborted.is_mapped();
        is_mapped || self.file.get().is_some() || !self.recent.is_empty()
    }

    /// Releases the open file, the index mappings and the cached batch positions.
    pub(in crate::broker::log) fn release_resources(&mut self) {
        self.recent = VecDeque::new();
        self.next_batch.set(None);
        self.close_file();
        self.offsets.unmap();
        self.times.unmap();
        self.aborted.unmap();
    }

    /// Stops using the offset and time indexes, whose files may be gone. Lookups then scan from the
    /// start. The largest timestamp must already be cached.
    pub(in crate::broker::log) fn discard_indexes(&mut self) {
        self.offsets = OffsetIndex::new(0);
        self.times = TimeIndex::new(0);
    }

    /// Updates the size and the indexes for a batch that was written to the end of the file. Writes
    /// the index files if their buffer is full.
    pub(in crate::broker::log) fn record_append(
        &mut self,
        batch: &BatchHeader,
        dir: &Path,
        index_interval_bytes: u32,
    ) {
        let last = Offset::new(batch.last_offset()).expect("stored batches have valid offsets");
        let position = self.bytes_len;
        let first = self.bytes_len == 0;
        let known = self.max_timestamp(dir).ok().flatten();
        let mut max_timestamp = known;
        if known.is_none_or(|known| batch.max_timestamp > known.timestamp)
            && batch.max_timestamp >= 0
        {
            max_timestamp = Some(MaxTimestamp { timestamp: batch.max_timestamp, offset: last });
            self.max_timestamp = OnceLock::from(max_timestamp);
        }
        if first {
            self.first_timestamp = Some(batch.max_timestamp).filter(|timestamp| *timestamp >= 0);
        }

        if self.bytes_since_entry > u64::from(index_interval_bytes)
            && let Some(entry) = self.offset_entry(last, position)
        {
            self.push_time(max_timestamp, dir);
            if self.offsets.buffer(entry.to_bytes()) {
                // A failed write is retried with the next entry.
                let _ = self.write_indexes(dir, false);
            }
            self.bytes_since_entry = 0;
        }

        let bytes_len = batch.total_len() as u64;
        if self.recent.len() >= RECENT_BATCHES {
            self.recent.pop_front();
        }
        let base = Offset::new(batch.base_offset).expect("stored batches have valid offsets");
        self.recent.push_back(BatchLocation { base, last, position, end: position + bytes_len });
        self.bytes_since_entry += bytes_len;
        self.bytes_len += bytes_len;
        self.health.digest = self.health.digest.map(|digest| digest.wrapping_add(digest_of(batch)));
    }

    /// Returns the position of the batch in the last index entry if that batch is valid, and
    /// otherwise 0.
    pub(in crate::broker::log) fn last_indexed(
        &self,
        reader: &mut BatchReader<'_>,
        dir: &Path,
    ) -> io::Result<u64> {
        let last = self.offsets.last(|| FileKind::Index.path(dir, self.base))?;
        let Some(entry) = last.as_ref().map(OffsetEntry::from_bytes) else { return Ok(0) };
        let position = u64::from(entry.position);
        let batch = reader.batch_at(position)?;
        let last = (self.base + crate::types::RecordCount::new(i64::from(entry.relative))).get();
        let is_valid = batch
            .is_ok_and(|batch| batch.header().last_offset() == last && batch.check_crc().is_ok());
        Ok(if is_valid { position } else { 0 })
    }

    /// Discards the state after the first `position` bytes, before recovery scans the rest again.
    ///
    /// The next time index entry is kept if `is_valid` confirms it. A shutdown adds that entry, so
    /// dropping it would rewrite the file on every restart.
    pub(in crate::broker::log) fn reset(
        &mut self,
        position: u64,
        dir: &Path,
        is_valid: impl FnOnce(MaxTimestamp) -> io::Result<bool>,
    ) -> io::Result<()> {
        let index = FileKind::Index.path(dir, self.base);
        let times = FileKind::TimeIndex.path(dir, self.base);
        let entries = self.offsets.entries(|| index.clone())?;
        // Keep the entry for the batch at `position` too, unless the scan starts at 0.
        let keep = if position == 0 {
            0
        } else {
            entries.partition_point(|entry| {
                u64::from(OffsetEntry::from_bytes(entry).position) <= position
            })
        };
        let last =
            entries.before(keep).as_ref().map(|entry| OffsetEntry::from_bytes(entry).relative);

        let timed = self.times.entries(|| times.clone())?;
        let keep_times = last.map_or(0, |last| {
            timed.partition_point(|entry| TimeEntry::from_bytes(entry).relative <= last)
        });
        let next = timed.get(keep_times).as_ref().map(TimeEntry::from_bytes);
        drop((entries, timed));
        let next = next.map(|entry| MaxTimestamp {
            timestamp: entry.timestamp,
            offset: self.absolute(entry.relative),
        });
        let keeps_next = match next {
            Some(next) => is_valid(next)?,
            None => false,
        };
        let keep_times = keep_times + usize::from(keeps_next);

        self.offsets.truncate(keep, &index)?;
        self.times.truncate(keep_times, &times)?;
        self.health.record_truncation(position);
        self.max_timestamp = OnceLock::new();
        self.bytes_len = position;
        self.bytes_since_entry = 0;
        self.recent.clear();
        self.next_batch.set(None);
        Ok(())
    }

    /// Truncates the file at `position`, which must be a batch boundary. Call
    /// [`Segment::truncate_indexes`] afterwards.
    ///
    /// If a reader still holds a slice past `position`, the remaining bytes are copied to a new
    /// file, and the reader keeps the old one. The copy blocks the partition. Consumers do not
    /// normally cause one, because only an unclean election truncates committed records. Bytes that
    /// were sent and are still in a socket buffer may turn into zeros.
    pub(in crate::broker::log) fn truncate(&mut self, position: u64, dir: &Path) -> io::Result<()> {
        let file = Arc::clone(self.file(dir)?);
        // The segment and this function hold two of the references.
        let has_consumer = Arc::strong_count(&file) > 2 && position < self.consumer_read_end.get();
        let (leased, lease) = &self.leased;
        if !has_consumer && (Arc::strong_count(lease) == 1 || leased.get() <= position) {
            file.set_bytes_len(position)?;
        } else {
            copy_prefix(&file, position, &FileKind::Log.path(dir, self.base))?;
            self.file = OnceLock::new();
            self.released_file = Weak::new();
        }

        self.consumer_read_end.set(self.consumer_read_end.get().min(position));
        leased.set(leased.get().min(position));
        self.initial_bytes_len = self.initial_bytes_len.min(position);
        if position < self.bytes_len {
            self.health.record_truncation(position);
        }
        self.bytes_len = position;
        self.recent.clear();
        self.next_batch.set(None);
        Ok(())
    }

    /// Drops the index entries past the end of the file. Returns the offset after the last batch,
    /// if there is one.
    pub(in crate::broker::log) fn truncate_indexes(
        &mut self,
        dir: &Path,
    ) -> io::Result<Option<Offset>> {
        let position = self.bytes_len;
        let index = FileKind::Index.path(dir, self.base);
        let times = FileKind::TimeIndex.path(dir, self.base);
        let aborted = FileKind::TxnIndex.path(dir, self.base);
        let keep = self
            .offsets
            .entries(|| index.clone())?
            .partition_point(|entry| u64::from(OffsetEntry::from_bytes(entry).position) < position);
        self.offsets.truncate(keep, &index)?;

        // Scan only from the last remaining entry, because this runs under the partition lock.
        let end = self
            .headers(self.position_at_most(position, dir)?, dir)?
            .last()
            .transpose()
            .map_err(io::Error::other)?;
        let next = end.and_then(|batch| batch.location()).map(|last| last.last.next());
        let end = end.map_or(-1, |batch| batch.header.last_offset());

        let base = self.base.get();
        let keep = self.times.entries(|| times.clone())?.partition_point(|entry| {
            base + i64::from(TimeEntry::from_bytes(entry).relative) <= end
        });
        self.times.truncate(keep, &times)?;
        let keep = self
            .aborted
            .entries(|| aborted.clone())?
            .partition_point(|entry| AbortedTxn::from_bytes(entry).last <= end);
        self.aborted.truncate(keep, &aborted)?;
        self.rescan_max_timestamp(dir)?;
        Ok(next)
    }

    /// Recomputes the largest timestamp from the last time index entry and the batches after it.
    fn rescan_max_timestamp(&mut self, dir: &Path) -> io::Result<()> {
        self.max_timestamp = OnceLock::new();
        let mut max_timestamp = self.max_timestamp(dir)?;
        let from = match max_timestamp {
            Some(max_timestamp) => self.position_before(max_timestamp.offset, dir)?,
            None => 0,
        };
        let mut since = 0;
        for entry in self.headers(from, dir)? {
            let entry = entry.map_err(io::Error::other)?;
            let timestamp = entry.header.max_timestamp;
            if timestamp >= 0 && max_timestamp.is_none_or(|known| timestamp > known.timestamp) {
                max_timestamp = Offset::new(entry.header.last_offset())
                    .map(|offset| MaxTimestamp { timestamp, offset });
            }
            since += entry.header.total_len() as u64;
        }
        self.bytes_since_entry = since;
        self.set_max_timestamp(max_timestamp);
        if self.bytes_len == 0 {
            self.first_timestamp = None;
            self.held_since = None;
        }
        Ok(())
    }

    fn offset_entry(&self, last: Offset, position: u64) -> Option<OffsetEntry> {
        Some(OffsetEntry {
            relative: u32::try_from((last - self.base).get()).ok()?,
            position: u32::try_from(position).ok()?,
        })
    }

    fn push_time(&mut self, max_timestamp: Option<MaxTimestamp>, dir: &Path) {
        let Some(max_timestamp) = max_timestamp else { return };
        let base = self.base;
        let path = || FileKind::TimeIndex.path(dir, base);
        let last = self.times.last(path).ok().flatten().as_ref().map(TimeEntry::from_bytes);
        let Ok(relative) = u32::try_from((max_timestamp.offset - self.base).get()) else { return };
        if last.is_none_or(|last| {
            last.timestamp < max_timestamp.timestamp && last.relative <= relative
        }) {
            self.times
                .push(TimeEntry { timestamp: max_timestamp.timestamp, relative }.to_bytes(), path);
        }
    }

    /// Returns whether a batch that ends at offset `last` needs a new segment, because an index is
    /// full or the relative offset would overflow. `more` is the number of buffered batches that
    /// are not indexed yet.
    pub(in crate::broker::log) fn is_full_for(
        &self,
        last: Offset,
        more: usize,
        index_bytes_max: u32,
    ) -> bool {
        let capacity = index_bytes_max as usize;
        let offsets = self.offsets.count() + more;
        let times = self.times.count() + more;
        (last - self.base).get() > i64::from(i32::MAX)
            || offsets * 8 + 7 >= capacity
            || times * 12 + 11 >= capacity
    }

    /// Returns the largest timestamp. If it is not cached, it is read from the last time index
    /// entry.
    pub(in crate::broker::log) fn max_timestamp(
        &self,
        dir: &Path,
    ) -> io::Result<Option<MaxTimestamp>> {
        if let Some(max_timestamp) = self.max_timestamp.get() {
            return Ok(*max_timestamp);
        }
        let last = self.times.last(|| FileKind::TimeIndex.path(dir, self.base));
        if let Err(error) = &last {
            self.health.suspect_after(error);
        }
        let last = last?.as_ref().map(TimeEntry::from_bytes).filter(|entry| entry.timestamp >= 0);
        let max_timestamp = last.map(|entry| MaxTimestamp {
            timestamp: entry.timestamp,
            offset: self.absolute(entry.relative),
        });
        Ok(*self.max_timestamp.get_or_init(|| max_timestamp))
    }

    /// Returns the largest timestamp if it is cached.
    pub(in crate::broker::log) fn cached_max_timestamp(&self) -> Option<MaxTimestamp> {
        self.max_timestamp.get().copied().flatten()
    }

    /// Caches the largest timestamp.
    pub(in crate::broker::log) fn set_max_timestamp(
        &mut self,
        max_timestamp: Option<MaxTimestamp>,
    ) {
        self.max_timestamp = OnceLock::from(max_timestamp);
    }

    fn absolute(&self, relative: u32) -> Offset {
        self.base + crate::types::RecordCount::new(i64::from(relative))
    }

    /// Looks up the aborted transaction whose marker is at that offset.
    pub(in crate::broker::log) fn aborted_at(
        &self,
        marker: i64,
        dir: &Path,
    ) -> io::Result<Option<AbortedTxn>> {
        let entries = self.aborted.entries(|| FileKind::TxnIndex.path(dir, self.base))?;
        let found = entries
            .get(entries.partition_point(|entry| AbortedTxn::from_bytes(entry).last < marker));
        Ok(found.as_ref().map(AbortedTxn::from_bytes).filter(|found| found.last == marker))
    }

    /// Drops the aborted transactions that end at `from` or later.
    pub(in crate::broker::log) fn forget_aborted(
        &mut self,
        from: Offset,
        dir: &Path,
    ) -> io::Result<()> {
        let path = FileKind::TxnIndex.path(dir, self.base);
        if from <= self.base {
            return self.aborted.clear(&path);
        }
        let keep = self
            .aborted
            .entries(|| path.clone())?
            .partition_point(|entry| AbortedTxn::from_bytes(entry).last < from.get());
        self.aborted.truncate(keep, &path)
    }

    /// Adds entries to the transaction index and writes it.
    pub(in crate::broker::log) fn add_aborted(
        &mut self,
        found: Vec<AbortedTxn>,
        dir: &Path,
    ) -> io::Result<()> {
        let path = FileKind::TxnIndex.path(dir, self.base);
        for aborted in found {
            self.aborted.push(aborted.to_bytes(), || path.clone());
        }
        self.aborted.write(&path)
    }

    /// Returns whether all records are older than `time`, in milliseconds since the Unix epoch.
    ///
    /// Retention deletes the segment on this result, so the batches after the last index entry are
    /// checked too.
    pub(in crate::broker::log) fn is_older_than(
        &self,
        time: i64,
        file_lag_ms: i64,
        dir: &Path,
    ) -> io::Result<bool> {
        if let Some(damage) = &self.health.damage {
            let newest = match self.cached_max_timestamp() {
                Some(max_timestamp) => max_timestamp.timestamp,
                None => {
                    let modified = self.modified_at(file_lag_ms, dir).unwrap_or(self.created_at);
                    modified.max(self.created_at).0
                }
            };
            // The timestamp may have come from the damaged index.
            return Ok(newest < time && damage.flaw.file() != FileKind::TimeIndex);
        }
        if self.newest_time(file_lag_ms, dir)? >= time {
            return Ok(false);
        }
        let last = self.headers(self.position_at_most(self.bytes_len, dir)?, dir)?;
        Ok(last.map_while(Result::ok).all(|entry| entry.header.max_timestamp < time))
    }

    /// Returns the timestamp that retention uses: the largest record timestamp, or else the file's
    /// modification time (Kafka's `LogSegment.largestTimestamp`).
    pub(in crate::broker::log) fn newest_time(
        &self,
        file_lag_ms: i64,
        dir: &Path,
    ) -> io::Result<i64> {
        Ok(match self.max_timestamp(dir)? {
            Some(max_timestamp) => max_timestamp.timestamp,
            None => self.modified_at(file_lag_ms, dir)?.0,
        })
    }

    fn modified_at(&self, file_lag_ms: i64, dir: &Path) -> io::Result<WallMs> {
        let modified =
            WallMs::from(std::fs::metadata(FileKind::Log.path(dir, self.base))?.modified()?);
        Ok(WallMs(modified.0.saturating_add(file_lag_ms)))
    }

    /// Returns the timestamp of the first batch, or else the segment's creation time.
    pub(in crate::broker::log) fn oldest_time(&self, dir: &Path) -> io::Result<i64> {
        let first = match self.first_timestamp {
            Some(first) => Some(first),
            None => self
                .headers(0, dir)?
                .next()
                .transpose()
                .map_err(io::Error::other)?
                .map(|entry| entry.header.max_timestamp),
        };
        Ok(first.filter(|first| *first >= 0).unwrap_or(self.created_at.0))
    }

    /// Completes the indexes of a closed segment: adds the final time index entry, writes all
    /// entries and trims the files.
    pub(in crate::broker::log) fn seal(&mut self, dir: &Path) -> io::Result<()> {
        self.index_max_timestamp(dir)?;
        self.write_indexes(dir, true)
    }

    /// Ends the time index with the largest timestamp. Apache Kafka takes a cleanly closed
    /// segment's age from that entry.
    pub(in crate::broker::log) fn index_max_timestamp(&mut self, dir: &Path) -> io::Result<()> {
        let max_timestamp = self.max_timestamp(dir)?;
        self.push_time(max_timestamp, dir);
        Ok(())
    }

    /// Writes the buffered index entries, and with `exactly` also trims the files.
    ///
    /// The time index is written first. Recovery scans from the last offset index entry, and trusts
    /// the time index for everything before it.
    pub(in crate::broker::log) fn write_indexes(
        &mut self,
        dir: &Path,
        exactly: bool,
    ) -> io::Result<()> {
        let index = FileKind::Index.path(dir, self.base);
        let times = FileKind::TimeIndex.path(dir, self.base);
        let aborted = FileKind::TxnIndex.path(dir, self.base);
        if exactly {
            self.times.write_exactly(&times)?;
            self.offsets.write_exactly(&index)?;
        } else {
            self.times.write(&times)?;
            self.offsets.write(&index)?;
        }
        self.aborted.write(&aborted)
    }

    /// Returns the position of an indexed batch at or before `offset`, from which to scan for it.
    pub(in crate::broker::log) fn position_before(
        &self,
        offset: Offset,
        dir: &Path,
    ) -> io::Result<u64> {
        let Ok(relative) = u32::try_from((offset - self.base).get()) else { return Ok(0) };
        let entries = self.offsets.entries(|| FileKind::Index.path(dir, self.base))?;
        let after =
            entries.partition_point(|entry| OffsetEntry::from_bytes(entry).relative <= relative);
        let position = entries
            .before(after)
            .as_ref()
            .map_or(0, |entry| u64::from(OffsetEntry::from_bytes(entry).position));
        // A corrupt entry must not make the segment appear to end before `offset`.
        Ok(if position < self.bytes_len { position } else { 0 })
    }

    /// Returns the position of the last indexed batch that starts at or before `position`.
    pub(in crate::broker::log) fn position_at_most(
        &self,
        position: u64,
        dir: &Path,
    ) -> io::Result<u64> {
        let entries = self.offsets.entries(|| FileKind::Index.path(dir, self.base))?;
        let after = entries.partition_point(|entry| {
            u64::from(OffsetEntry::from_bytes(entry).position) <= position
        });
        Ok(entries
            .before(after)
            .as_ref()
            .map_or(0, |entry| u64::from(OffsetEntry::from_bytes(entry).position)))
    }

    /// Returns a close upper bound for the offsets before `position`, or `None` if the index has no
    /// later entry.
    pub(in crate::broker::log) fn offset_after(
        &self,
        position: u64,
        dir: &Path,
    ) -> io::Result<Option<Offset>> {
        let entries = self.offsets.entries(|| FileKind::Index.path(dir, self.base))?;
        let after = entries
            .partition_point(|entry| u64::from(OffsetEntry::from_bytes(entry).position) < position);
        Ok(entries
            .get(after)
            .as_ref()
            .map(|entry| self.absolute(OffsetEntry::from_bytes(entry).relative)))
    }

    /// Returns the position from which to scan for a timestamp of at least `at`.
    pub(in crate::broker::log) fn position_before_time(
        &self,
        at: WallMs,
        dir: &Path,
        source: ReadFrom,
    ) -> Result<u64, ReadError> {
        self.times.check_cached(source, || FileKind::TimeIndex.path(dir, self.base))?;
        self.offsets.check_cached(source, || FileKind::Index.path(dir, self.base))?;
        let entries = self.times.entries(|| FileKind::TimeIndex.path(dir, self.base))?;
        let after = entries.partition_point(|entry| TimeEntry::from_bytes(entry).timestamp < at.0);
        let Some(entry) = entries.before(after).as_ref().map(TimeEntry::from_bytes) else {
            return Ok(0);
        };
        let offset = self.absolute(entry.relative);
        if self.health.is_unverified() {
            let position =
                self.find(offset, dir, source)?.map_or(self.bytes_len, |found| found.position);
            let batch = self.headers(position, dir)?.read_from(source).next().transpose()?;
            if batch.is_none_or(|batch| batch.header.max_timestamp != entry.timestamp) {
                self.health.suspect();
                return Ok(0);
            }
        }
        Ok(self.position_before(offset, dir)?)
    }

    /// Finds the first batch that contains `offset` or a later offset.
    pub(in crate::broker::log) fn find(
        &self,
        offset: Offset,
        dir: &Path,
        source: ReadFrom,
    ) -> Result<Option<BatchLocation>, ReadError> {
        if let Some(damage) = &self.health.damage {
            let run = damage
                .run_at(offset.max(self.base))
                .ok_or_else(|| self.read_error(&damage.flaw))?;
            let headers =
                self.headers(run.bytes.start, dir)?.read_from(source).up_to(run.bytes.end);
            return headers.first_reaching(offset);
        }

        if self.has_recent_at(offset) {
            return Ok(self
                .recent
                .get(self.recent.partition_point(|found| found.last < offset))
                .copied());
        }
        if let Some(next_batch) =
            self.next_batch.get().filter(|found| found.base <= offset && offset <= found.last)
        {
            return Ok(Some(next_batch));
        }

        self.offsets.check_cached(source, || FileKind::Index.path(dir, self.base))?;
        let begin = self.position_before(offset, dir)?;
        match self.find_from(begin, offset, dir, source)? {
            // A valid index entry never points past the offset, so scan from the start.
            Some(found) if begin > 0 && found.position == begin && offset < found.base => {
                self.find_from(0, offset, dir, source)
            }
            found => Ok(found),
        }
    }

    fn find_from(
        &self,
        position: u64,
        offset: Offset,
        dir: &Path,
        source: ReadFrom,
    ) -> Result<Option<BatchLocation>, ReadError> {
        self.headers(position, dir)?.read_from(source).first_reaching(offset)
    }

    /// Remembers the batch after a read, for the next sequential read.
    pub(in crate::broker::log) fn remember_next(&self, entry: &BatchEntry) {
        self.next_batch.set(entry.location());
    }

    /// Returns a byte range for a consumer.
    pub(in crate::broker::log) fn slice(
        &self,
        from: u64,
        to: u64,
        dir: &Path,
    ) -> io::Result<FileSlice> {
        self.tracked_slice(&self.consumer_read_end, from..to, dir)
    }

    /// Returns a byte range that may hold uncommitted records. A truncation into it copies the file
    /// only while the slice is alive.
    pub(in crate::broker::log) fn lease(
        &self,
        from: u64,
        to: u64,
        dir: &Path,
    ) -> io::Result<FileSlice> {
        let (leased, lease) = &self.leased;
        Ok(FileSlice {
            lease: Some(Arc::clone(lease)),
            ..self.tracked_slice(leased, from..to, dir)?
        })
    }

    fn tracked_slice(
        &self,
        read_end: &Cell<u64>,
        Range { start: from, end: to }: Range<u64>,
        dir: &Path,
    ) -> io::Result<FileSlice> {
        assert!(to <= self.bytes_len, "only complete batches are read");
        let bytes_len = usize::try_from(to - from).map_err(io::Error::other)?;
        read_end.set(read_end.get().max(to));
        Ok(FileSlice { file: Arc::clone(self.file(dir)?), position: from, bytes_len, lease: None })
    }
}

/// Returns whether a job that has `open_count` segments open may open another.
pub(in crate::broker::log) fn may_open_another(open_count: usize) -> bool {
    open_count
        < if DESCRIPTORS.are_short() {
            SEGMENTS_OPEN_WHILE_SHORT_MAX
        } else {
            SEGMENTS_OPEN_AT_ONCE_MAX
        }
}

/// Replaces the file at `path` with a copy of the first `bytes_len` bytes of `file`.
fn copy_prefix(file: &LogFile, bytes_len: u64, path: &Path) -> io::Result<()> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".tmp");
    let mut copied = copy_bytes(file, bytes_len, Path::new(&temporary));
    if copied.is_ok() {
        copied = std::fs::rename(&temporary, path);
    }
    if copied.is_err() {
        // The disk may be full, so do not leave a partial copy.
        let _ = std::fs::remove_file(&temporary);
    }
    copied
}

fn copy_bytes(file: &LogFile, bytes_len: u64, to: &Path) -> io::Result<()> {
    let mut copy = std::fs::File::create(to)?;
    let mut chunk = vec![0; 1 << 20];
    let mut at = 0;
    while at < bytes_len {
        let n = usize::try_from(bytes_len - at).unwrap_or(usize::MAX).min(chunk.len());
        let part = &mut chunk[..n];
        file.read_at(at, part)?;
        io::Write::write_all(&mut copy, part)?;
        at += n as u64;
    }
    host::disk::sync_data(&copy)
}
