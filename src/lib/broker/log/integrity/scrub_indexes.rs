//! Checks a segment's three indexes against its batches during a scrub.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use crate::broker::log::append::marker_of;
use crate::broker::log::segment::FileKind;
use crate::broker::log::segment::index::{
    AbortedTxn, OffsetEntry, TimeEntry, checksum_of, read_entries,
};
use crate::protocol::records::{BatchView, ControlType};
use crate::types::Offset;

/// The expected properties of the indexes.
#[derive(Clone, Copy, Debug)]
pub(in crate::broker::log) struct ExpectedIndexes {
    /// How many entries were written to the offset index and to the time index.
    pub(in crate::broker::log) counts: Option<(usize, usize)>,
    /// The entry count and checksum of the transaction index.
    pub(in crate::broker::log) aborted: Option<(usize, u64)>,
    pub(in crate::broker::log) lists_all_aborts: bool,
    pub(in crate::broker::log) max_timestamp: Option<i64>,
    pub(in crate::broker::log) is_closed: bool,
}

/// Consumes index entries as the batches that they refer to go by.
#[derive(Debug)]
pub(in crate::broker::log) struct IndexChecker {
    base: i64,
    expected: ExpectedIndexes,
    offsets: Vec<OffsetEntry>,
    offsets_seen: usize,
    times: Vec<TimeEntry>,
    times_seen: usize,
    /// By the offset of the marker.
    aborted: BTreeMap<i64, AbortedTxn>,
    /// By producer: the offset of the last batch with records in its open transaction.
    open: BTreeMap<i64, i64>,
    /// By producer: the offset of its last marker.
    markers: BTreeMap<i64, i64>,
    max_timestamp: i64,
    /// The last offset seen, relative to the base.
    last: i64,
    has_bad_offsets: bool,
    has_bad_times: bool,
    has_bad_aborted: bool,
}

impl IndexChecker {
    pub(in crate::broker::log) fn load(
        dir: &Path,
        base: Offset,
        expected: ExpectedIndexes,
    ) -> io::Result<IndexChecker> {
        let mut offsets = read_entries::<8>(&FileKind::Index.path(dir, base))?;
        let mut times = read_entries::<12>(&FileKind::TimeIndex.path(dir, base))?;
        let mut aborted = read_entries::<34>(&FileKind::TxnIndex.path(dir, base))?;
        let (offsets_count, times_count) = expected.counts.unwrap_or((offsets.len(), times.len()));
        if !expected.is_closed {
            // Later entries belong to batches that were appended after the scrub began.
            offsets.truncate(offsets_count);
            times.truncate(times_count);
            aborted.truncate(expected.aborted.map_or(usize::MAX, |(count, _)| count));
        }

        Ok(IndexChecker {
            base: base.get(),
            expected,
            has_bad_offsets: offsets.len() != offsets_count,
            has_bad_times: times.len() != times_count,
            has_bad_aborted: expected
                .aborted
                .is_some_and(|known| known != (aborted.len(), checksum_of(0, &aborted))),
            offsets: offsets.iter().map(OffsetEntry::from_bytes).collect(),
            offsets_seen: 0,
            times: times.iter().map(TimeEntry::from_bytes).collect(),
            times_seen: 0,
            aborted: aborted
                .iter()
                .map(AbortedTxn::from_bytes)
                .map(|txn| (txn.last, txn))
                .collect(),
            open: BTreeMap::new(),
            markers: BTreeMap::new(),
            max_timestamp: -1,
            last: -1,
        })
    }

    /// The first indexed position after `position`.
    pub(in crate::broker::log) fn position_after(&self, position: u64) -> Option<u64> {
        let next = self
            .offsets
            .get(self.offsets.partition_point(|entry| u64::from(entry.position) <= position))?;
        Some(u64::from(next.position)).filter(|next| *next > position)
    }

    /// Takes the next valid batch.
    pub(in crate::broker::log) fn observe(&mut self, batch: &BatchView<'_>, position: u64) {
        let header = batch.header();
        self.last = header.last_offset() - self.base;
        self.max_timestamp = self.max_timestamp.max(header.max_timestamp);
        // Up to Kafka 3.8 an entry may name the last offset of several batches, with the position
        // of the first.
        if let Some(entry) = self
            .offsets
            .get(self.offsets_seen)
            .filter(|entry| u64::from(entry.position) == position)
        {
            self.has_bad_offsets |= i64::from(entry.relative) < header.base_offset - self.base;
            self.offsets_seen += 1;
        }
        if let Some(entry) =
            self.times.get(self.times_seen).filter(|entry| i64::from(entry.relative) <= self.last)
        {
            self.has_bad_times |= entry.timestamp != self.max_timestamp;
            self.times_seen += 1;
        }

        let producer = header.producer_id;
        let offset = header.base_offset;
        let Some(marker) = marker_of(header, batch.bytes()) else {
            if header.attributes.is_transactional()
                && !header.attributes.is_control()
                && header.records_count > 0
            {
                self.open.insert(producer, offset);
            }
            return;
        };

        let records = self.open.remove(&producer);
        let previous = self.markers.insert(producer, offset);
        let is_abort = marker.control == ControlType::Abort;
        self.has_bad_aborted |= match self.aborted.get(&offset) {
            Some(txn) => {
                !is_abort
                    || txn.producer_id != producer
                    || Some(txn.first) <= previous
                    || records.is_some_and(|at| at < txn.first)
            }
            None => is_abort && records.is_some() && self.expected.lists_all_aborts,
        };
    }

    /// After the last batch: an index that is wrong, if any. The transaction index comes first.
    pub(in crate::broker::log) fn verdict(&self) -> Option<FileKind> {
        let has_bad_offsets = self.has_bad_offsets
            || self.offsets_seen < self.offsets.len()
            || !self.offsets.is_sorted_by(|a, b| a.relative < b.relative)
            || self.offsets.last().is_some_and(|entry| i64::from(entry.relative) > self.last);
        // An entry cannot refer to an offset 2³² or more above the base.
        let has_max = self.max_timestamp > 0 && u32::try_from(self.last).is_ok();
        let lacks_max =
            self.expected.max_timestamp.is_some_and(|known| known != self.max_timestamp)
                || (self.expected.is_closed
                    && self.times.last().is_none_or(|entry| entry.timestamp != self.max_timestamp));
        let has_bad_times =
            self.has_bad_times || self.times_seen < self.times.len() || (has_max && lacks_max);
        let verdicts = [
            (self.has_bad_aborted, FileKind::TxnIndex),
            (has_bad_offsets, FileKind::Index),
            (has_bad_times, FileKind::TimeIndex),
        ];
        verdicts.into_iter().find_map(|(is_bad, kind)| is_bad.then_some(kind))
    }
}
