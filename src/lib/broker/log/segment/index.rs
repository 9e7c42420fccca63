//! A segment's three indexes, in Kafka's file formats.
//!
//! | File | Entry (big-endian) |
//! |---|---|
//! | `.index` | offset relative to the base offset i32, position i32 |
//! | `.timeindex` | largest timestamp so far i64, relative offset i32 |
//! | `.txnindex` | version i16 = 0, producer id i64, first offset i64, last offset i64, last stable offset i64 |
//!
//! New entries are buffered and written about a page at a time. An index file may therefore lag
//! behind its segment, but is never ahead of it.

use std::cell::Cell;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use crate::broker::log::integrity::check::checksum_term;
use crate::broker::log::{ReadError, ReadFrom};
use crate::os::{MAPPINGS, ReadMap, ResourceBudget, Uncached, is_disk_failure};

/// An index with entries of `N` bytes. The first `written` entries are in the file, and `tail`
/// buffers the rest.
#[derive(Debug)]
pub(in crate::broker::log) struct IndexFile<const N: usize> {
    written: usize,
    tail: Vec<[u8; N]>,
    map: OnceLock<Arc<ReadMap>>,
    /// The last entry in the file, cached after the first read.
    last: Cell<Option<[u8; N]>>,
    /// The expected [`checksum_of`] the file. Only the transaction index has one: the others can be
    /// checked against their segment.
    checksum: u64,
    /// Whether the file was found to match it.
    is_verified: Cell<bool>,
}

/// `.index`
pub(in crate::broker::log) type OffsetIndex = IndexFile<8>;
/// `.timeindex`
pub(in crate::broker::log) type TimeIndex = IndexFile<12>;
/// `.txnindex`
pub(in crate::broker::log) type TxnIndex = IndexFile<34>;

/// Entries buffered before a write. This is one page of the offset index, and covers about 2 MiB of
/// log by default.
const TAIL_ENTRIES: usize = 512;
/// A transaction index with at most this many entries is verified again each time it is mapped.
const REVERIFIED_ENTRIES_MAX: usize = 4096;

/// Reads an index file. A missing or unreadable one has no entries.
pub(in crate::broker::log) fn read_entries<const N: usize>(
    path: &Path,
) -> io::Result<Vec<[u8; N]>> {
    match std::fs::read(path) {
        Err(error)
            if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::IsADirectory)
                || is_disk_failure(&error) =>
        {
            Ok(Vec::new())
        }
        read => Ok(read?.as_chunks().0.to_vec()),
    }
}

/// The additive checksum of index entries, of which the first has position `first`.
pub(in crate::broker::log) fn checksum_of<const N: usize>(
    first: usize,
    entries: &[[u8; N]],
) -> u64 {
    (first as u64..)
        .zip(entries)
        .map(|(i, entry)| checksum_term(i, crc_fast::crc32_iscsi(entry)))
        .fold(0, u64::wrapping_add)
}

/// A view of all entries of an index, both written and buffered.
pub(in crate::broker::log) struct Entries<'a, const N: usize> {
    index: &'a IndexFile<N>,
    /// The mapped file, unless it has no entries.
    map: Option<Arc<ReadMap>>,
}

impl<const N: usize> IndexFile<N> {
    const HAS_CHECKSUM: bool = N == 34;

    /// Creates the index for an existing file of `bytes_len` bytes.
    pub(in crate::broker::log) fn new(bytes_len: u64) -> IndexFile<N> {
        IndexFile {
            written: usize::try_from(bytes_len).unwrap_or(0) / N,
            tail: Vec::new(),
            map: OnceLock::new(),
            last: Cell::new(None),
            checksum: 0,
            is_verified: Cell::new(false),
        }
    }

    /// Returns the number of entries, including buffered ones.
    pub(in crate::broker::log) fn count(&self) -> usize {
        self.written + self.tail.len()
    }

    pub(in crate::broker::log) fn is_mapped(&self) -> bool {
        self.map.get().is_some()
    }

    pub(in crate::broker::log) fn checksum(&self) -> u64 {
        self.checksum
    }

    /// Sets the checksum of the first `count` entries. Later entries are taken as they are.
    pub(in crate::broker::log) fn expect_checksum(
        &mut self,
        count: usize,
        checksum: u64,
        path: impl FnOnce() -> PathBuf,
    ) -> io::Result<()> {
        let later = if count < self.written { self.checksum_from(count, &path())? } else { 0 };
        self.checksum = checksum.wrapping_add(later);
        Ok(())
    }

    /// The checksum of the file's entries from the `first`th on.
    fn checksum_from(&self, first: usize, path: &Path) -> io::Result<u64> {
        let entries = read_entries::<N>(path)?;
        Ok(checksum_of(first, entries.get(first..self.written).unwrap_or_default()))
    }

    /// Whether the file matches its checksum.
    pub(in crate::broker::log) fn is_intact(
        &self,
        path: impl FnOnce() -> PathBuf,
    ) -> io::Result<bool> {
        if !self.is_verified.get() {
            let found = if self.written == 0 { 0 } else { self.checksum_from(0, &path())? };
            self.is_verified.set(self.checksum == found);
        }
        Ok(self.is_verified.get())
    }

    /// Drops all entries, and with them any mismatch with the checksum.
    pub(in crate::broker::log) fn clear(&mut self, path: &Path) -> io::Result<()> {
        self.truncate(0, path)?;
        self.checksum = 0;
        Ok(())
    }

    /// Returns the number of entries in the file.
    pub(in crate::broker::log) fn written_count(&self) -> usize {
        self.written
    }

    /// Returns the entries, mapping the file if needed. The mapping is cached unless the process is
    /// low on mappings.
    pub(in crate::broker::log) fn entries(
        &self,
        path: impl FnOnce() -> PathBuf,
    ) -> io::Result<Entries<'_, N>> {
        self.entries_within(&MAPPINGS, path)
    }

    fn entries_within(
        &self,
        mappings: &ResourceBudget,
        path: impl FnOnce() -> PathBuf,
    ) -> io::Result<Entries<'_, N>> {
        if self.written == 0 || self.map.get().is_some() {
            return Ok(Entries { index: self, map: self.map.get().cloned() });
        }
        let map = Arc::new(ReadMap::open(
            &path(),
            self.written.next_power_of_two().max(TAIL_ENTRIES * 64) * N,
        )?);
        if !mappings.are_short() {
            self.map.get_or_init(|| Arc::clone(&map));
        }
        Ok(Entries { index: self, map: Some(map) })
    }

    /// Returns the last entry. It avoids mapping the file, because retention calls it for every
    /// segment and appends for every active log.
    pub(in crate::broker::log) fn last(
        &self,
        path: impl FnOnce() -> PathBuf,
    ) -> io::Result<Option<[u8; N]>> {
        if let Some(known) = self.tail.last().copied().or(self.last.get()) {
            return Ok(Some(known));
        }
        let Some(before_count) = self.written.checked_sub(1) else { return Ok(None) };
        let mut entry = [0; N];
        File::open(path())?.read_exact_at(&mut entry, (before_count * N) as u64)?;
        self.last.set(Some(entry));
        Ok(Some(entry))
    }

    /// Fails with [`ReadError::OnDisk`] if `source` forbids blocking and the index is not in the
    /// page cache.
    pub(in crate::broker::log) fn check_cached(
        &self,
        source: ReadFrom,
        path: impl Fn() -> PathBuf,
    ) -> Result<(), ReadError> {
        if source == ReadFrom::Disk
            || self
                .entries(&path)?
                .map
                .as_ref()
                .is_none_or(|map| map.is_in_memory(self.written * N))
        {
            return Ok(());
        }
        Err(ReadError::OnDisk(Uncached::File(path())))
    }

    /// Adds an entry, and writes the buffer if it is full. A failed write is retried with the next
    /// entry.
    pub(in crate::broker::log) fn push(&mut self, entry: [u8; N], path: impl FnOnce() -> PathBuf) {
        if self.buffer(entry) {
            let _ = self.write(&path());
        }
    }

    /// Buffers an entry, and returns whether the buffer is full.
    pub(in crate::broker::log) fn buffer(&mut self, entry: [u8; N]) -> bool {
        self.tail.push(entry);
        self.tail.len() >= TAIL_ENTRIES
    }

    /// Writes the buffered entries.
    pub(in crate::broker::log) fn write(&mut self, path: &Path) -> io::Result<()> {
        if self.tail.is_empty() {
            return Ok(());
        }
        let file = OpenOptions::new().write(true).create(true).truncate(false).open(path)?;
        file.write_all_at(self.tail.as_flattened(), (self.written * N) as u64)?;
        if Self::HAS_CHECKSUM {
            self.checksum = self.checksum.wrapping_add(checksum_of(self.written, &self.tail));
        }
        self.written += self.tail.len();
        self.last.set(self.tail.last().copied());
        self.tail = Vec::new();
        // The file may have outgrown the mapping.
        if self.map.get().is_some_and(|map| map.capacity() < self.written * N) {
            self.unmap();
        }
        Ok(())
    }

    /// Writes the buffered entries, and removes any stale bytes after them.
    pub(in crate::broker::log) fn write_exactly(&mut self, path: &Path) -> io::Result<()> {
        self.write(path)?;
        self.unmap();
        let file = OpenOptions::new().write(true).create(true).truncate(false).open(path)?;
        file.set_len((self.written * N) as u64)
    }

    /// Keeps only the first `count` entries, in memory and in the file.
    pub(in crate::broker::log) fn truncate(&mut self, count: usize, path: &Path) -> io::Result<()> {
        if count < self.written {
            self.unmap();
            let dropped = if Self::HAS_CHECKSUM { self.checksum_from(count, path)? } else { 0 };
            OpenOptions::new()
                .write(true)
                .create(true)
                .truncate(false)
                .open(path)?
                .set_len((count * N) as u64)?;
            self.written = count;
            self.checksum = self.checksum.wrapping_sub(dropped);
            self.last.set(None);
        }
        self.tail.truncate(count - self.written);
        Ok(())
    }

    /// Releases the mapping.
    pub(in crate::broker::log) fn unmap(&mut self) {
        self.map = OnceLock::new();
        *self.is_verified.get_mut() &= self.written > REVERIFIED_ENTRIES_MAX;
    }
}

/// The empty `Drop` keeps the index borrowed for as long as the mapping lives, so a mapped file
/// cannot be truncated.
impl<const N: usize> Drop for Entries<'_, N> {
    fn drop(&mut self) {}
}

impl<const N: usize> Entries<'_, N> {
    pub(in crate::broker::log) fn count(&self) -> usize {
        self.index.count()
    }

    pub(in crate::broker::log) fn get(&self, i: usize) -> Option<[u8; N]> {
        match i.checked_sub(self.index.written) {
            Some(in_tail) => self.index.tail.get(in_tail).copied(),
            None => self.map.as_ref()?.entry(i),
        }
    }

    /// Binary search: returns the number of leading entries for which `predicate` is true.
    pub(in crate::broker::log) fn partition_point(
        &self,
        predicate: impl Fn(&[u8; N]) -> bool,
    ) -> usize {
        let mut low = 0;
        let mut high = self.count();
        while low < high {
            let middle = low + (high - low) / 2;
            if self.get(middle).as_ref().is_some_and(&predicate) {
                low = middle + 1
            } else {
                high = middle
            }
        }
        low
    }

    /// Returns the entry at `i - 1`.
    pub(in crate::broker::log) fn before(&self, i: usize) -> Option<[u8; N]> {
        i.checked_sub(1).and_then(|i| self.get(i))
    }
}

/// An offset index entry: the batch whose last offset is `base + relative` starts at `position`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broker::log) struct OffsetEntry {
    pub(in crate::broker::log) relative: u32,
    pub(in crate::broker::log) position: u32,
}

impl OffsetEntry {
    pub(in crate::broker::log) fn to_bytes(self) -> [u8; 8] {
        (u64::from(self.relative) << 32 | u64::from(self.position)).to_be_bytes()
    }

    pub(in crate::broker::log) fn from_bytes(bytes: &[u8; 8]) -> OffsetEntry {
        let both = u64::from_be_bytes(*bytes);
        OffsetEntry { relative: (both >> 32) as u32, position: both as u32 }
    }
}

/// A time index entry: `timestamp` is the largest timestamp up to offset `base + relative`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broker::log) struct TimeEntry {
    pub(in crate::broker::log) timestamp: i64,
    pub(in crate::broker::log) relative: u32,
}

impl TimeEntry {
    pub(in crate::broker::log) fn to_bytes(self) -> [u8; 12] {
        ((u128::from(self.timestamp as u64) << 32 | u128::from(self.relative)) << 32)
            .to_be_bytes()
            .first_chunk()
            .copied()
            .unwrap_or([0; 12])
    }

    pub(in crate::broker::log) fn from_bytes(bytes: &[u8; 12]) -> TimeEntry {
        let mut wide = [0; 16];
        wide[4..].copy_from_slice(bytes);
        let both = u128::from_be_bytes(wide);
        TimeEntry { timestamp: (both >> 32) as i64, relative: both as u32 }
    }
}

/// An aborted transaction. A `read_committed` consumer drops its producer's records from `first` to
/// `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTxn {
    /// The producer id.
    pub producer_id: i64,
    /// The offset of its first record.
    pub first: i64,
    /// The offset of its abort marker.
    pub last: i64,
    /// The last stable offset after the abort.
    pub(in crate::broker::log) last_stable: i64,
}

impl AbortedTxn {
    pub(in crate::broker::log) fn to_bytes(self) -> [u8; 34] {
        let mut bytes = [0; 34];
        for (at, field) in
            [(2, self.producer_id), (10, self.first), (18, self.last), (26, self.last_stable)]
        {
            bytes[at..at + 8].copy_from_slice(&field.to_be_bytes());
        }
        bytes
    }

    pub(in crate::broker::log) fn from_bytes(bytes: &[u8; 34]) -> AbortedTxn {
        let field = |at: usize| {
            bytes
                .get(at..at + 8)
                .and_then(|field| field.try_into().ok())
                .map_or(-1, i64::from_be_bytes)
        };
        AbortedTxn {
            producer_id: field(2),
            first: field(10),
            last: field(18),
            last_stable: field(26),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_have_kafkas_layout() {
        let offset = OffsetEntry { relative: 0x0102_0304, position: 0x0506_0708 };
        assert_eq!(offset.to_bytes(), [1, 2, 3, 4, 5, 6, 7, 8]);
        assert_eq!(OffsetEntry::from_bytes(&offset.to_bytes()), offset);
        let time = TimeEntry { timestamp: 0x0102_0304_0506_0708, relative: 0x090a_0b0c };
        assert_eq!(time.to_bytes(), [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]);
        assert_eq!(
            TimeEntry::from_bytes(&TimeEntry { timestamp: -1, relative: 3 }.to_bytes()),
            TimeEntry { timestamp: -1, relative: 3 }
        );
    }

    /// Opens an index whose file has `count` entries.
    fn existing_index(path: &Path, count: u8) -> OffsetIndex {
        std::fs::write(path, (0..count).flat_map(|i| [i; 8]).collect::<Vec<_>>()).expect("writes");
        OffsetIndex::new(u64::from(count) * 8)
    }

    #[test]
    fn last_entry_is_known_without_a_map() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("0.index");
        let mut index = existing_index(&path, 3);
        let last =
            |index: &OffsetIndex| index.last(|| path.clone()).expect("reads").map(|[i, ..]| i);
        assert_eq!(last(&index), Some(2));
        index.buffer([3; 8]);
        assert_eq!(last(&index), Some(3));
        index.write(&path).expect("writes");
        assert_eq!(last(&index), Some(3));
        for (count, left) in [(2, Some(1)), (0, None)] {
            index.truncate(count, &path).expect("truncates");
            assert_eq!(last(&index), left);
        }
        assert!(index.map.get().is_none());
    }

    #[test]
    fn mapping_is_not_cached_when_mappings_are_scarce() {
        static NONE_LEFT: ResourceBudget = ResourceBudget::new(|| 0);
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("0.index");
        let index = existing_index(&path, 3);
        for (mappings, is_kept) in [(&NONE_LEFT, false), (&MAPPINGS, true)] {
            assert_eq!(
                index.entries_within(mappings, || path.clone()).expect("maps").get(1),
                Some([1; 8])
            );
            assert_eq!(index.map.get().is_some(), is_kept);
        }
    }

    #[test]
    fn written_and_buffered_entries_form_one_sequence() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("0.index");
        let mut index = OffsetIndex::new(0);
        for i in 0..100_000u32 {
            index.push(OffsetEntry { relative: i, position: i }.to_bytes(), || path.clone());
            if i % 777 == 0 {
                let entries = index.entries(|| path.clone()).expect("maps");
                let at = entries
                    .partition_point(|entry| OffsetEntry::from_bytes(entry).relative < i / 2);
                assert_eq!(at, (i / 2) as usize);
                assert_eq!(
                    index.last(|| path.clone()).expect("reads"),
                    Some(OffsetEntry { relative: i, position: i }.to_bytes())
                );
            }
        }
        index.truncate(70_001, &path).expect("truncates");
        index.push(OffsetEntry { relative: 70_001, position: 1 }.to_bytes(), || path.clone());
        index.write_exactly(&path).expect("writes");
        assert_eq!(std::fs::metadata(&path).expect("a file").len(), 70_002 * 8);
        assert_eq!(
            index
                .entries(|| path.clone())
                .expect("maps")
                .get(70_000)
                .as_ref()
                .map(OffsetEntry::from_bytes)
                .map(|e| e.relative),
            Some(70_000)
        );
    }
}
