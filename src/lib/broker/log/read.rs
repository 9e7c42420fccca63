//! Finds the file range for an offset, and the offset for a timestamp.
//!
//! A read returns a [`FileSlice`] and copies only batch headers. A timestamp lookup also reads the
//! batch that contains the result.

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;

use super::integrity::check::Flaw;
use super::integrity::health::{Damage, VERIFIED_BYTES_MAX};
use super::segment::{BatchEntry, BatchLocation, FileKind, Segment};
use super::{AbortedTxn, Log, ReadError};
use crate::os::{FileSlice, LONG_READ_BYTES_MIN, Uncached};
use crate::protocol::records::{BatchView, TimestampType};
use crate::types::limits::{EMPTY_BATCHES_SKIPPED_MAX, LOADS_MAX, UNCOMPRESSED_BYTES_MAX};
use crate::types::{LeaderEpoch, Offset, WallMs};

/// The result of a lookup by timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimedOffset {
    /// The record's offset.
    pub offset: Offset,
    /// The record's timestamp.
    pub timestamp: i64,
    /// The leader epoch of its batch.
    pub epoch: Option<LeaderEpoch>,
}

/// Whether a read may block on the disk. Blocking under the partition lock also blocks the
/// producers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadFrom {
    /// Only the page cache. Missing data is reported as [`ReadError::OnDisk`].
    Memory,
    /// The page cache or the disk.
    Disk,
}

impl ReadFrom {
    /// Returns the source for a read that has loaded missing data `count` times. It eventually
    /// allows blocking, so that the read completes even if memory pressure keeps evicting the data.
    pub fn after_loads(count: u32) -> ReadFrom {
        if count < LOADS_MAX { ReadFrom::Memory } else { ReadFrom::Disk }
    }
}

/// The parameters of a read. A read returns complete batches from a single segment.
#[derive(Clone, Copy, Debug)]
pub struct ReadBounds {
    /// The read starts with the batch that contains this offset.
    pub from: Offset,
    /// Only batches entirely below this offset are returned.
    pub upper: Offset,
    /// The size limit.
    pub bytes_max: usize,
    /// Whether the first batch is returned even if it exceeds `bytes_max`.
    pub first_batch_always: bool,
    /// Whether to hide empty batches in a compacted log.
    ///
    /// Compaction keeps an empty batch at the start of a leader epoch, for followers. Kafka does
    /// not, and kafka-go panics at two in a row. A consumer's read therefore skips leading empty
    /// batches and stops at the end of an epoch. The last batch is returned even if it is empty, so
    /// that the consumer advances.
    pub is_for_consumer: bool,
    /// With [`ReadFrom::Memory`], a long read whose size limit falls into uncached data may stop at
    /// the preceding index entry.
    pub source: ReadFrom,
}

impl ReadBounds {
    /// Returns the bounds for reading these offsets as they are stored, without a size limit and
    /// blocking if needed.
    pub fn of(offsets: Range<Offset>) -> ReadBounds {
        let Range { start: from, end: upper } = offsets;
        ReadBounds {
            from,
            upper,
            bytes_max: usize::MAX,
            first_batch_always: true,
            is_for_consumer: false,
            source: ReadFrom::Disk,
        }
    }
}

/// The result of a read.
#[derive(Debug)]
pub struct Batches {
    /// The batches, or `None` if there are none yet or the first exceeds the size limit.
    pub slice: Option<FileSlice>,
    /// The requested offset, or the first one after any skipped empty batches.
    pub from: Offset,
    /// Whether there are more batches within the requested offsets.
    pub has_more: bool,
}

impl Log {
    /// A shorthand for [`Log::read_within`] that may block on the disk and returns only the slice.
    pub fn read(
        &self,
        from: Offset,
        bytes_max: usize,
        upper: Offset,
        first_batch_always: bool,
    ) -> Result<Option<FileSlice>, ReadError> {
        self.read_within(ReadBounds {
            bytes_max,
            first_batch_always,
            ..ReadBounds::of(from..upper)
        })
        .map(|batches| batches.slice)
    }

    /// Finds the batches within `bounds`. Fails with `ReadError::OutOfRange` if `from` is outside
    /// the log.
    pub fn read_within(&self, bounds: ReadBounds) -> Result<Batches, ReadError> {
        let read = self.read_verified(bounds);
        if let Err(ReadError::Io(error)) = &read {
            self.segments[self.segment_of(bounds.from)].health.suspect_after(error);
        }
        read
    }

    fn read_verified(&self, bounds: ReadBounds) -> Result<Batches, ReadError> {
        debug_assert!(!self.has_buffered(), "buffered batches are written before a read");
        let ReadBounds { mut from, bytes_max, first_batch_always, source, .. } = bounds;
        if from < self.start || from > self.end {
            return Err(ReadError::OutOfRange { from, start: self.start, end: self.end });
        }
        let none = |has_more| Ok(Batches { slice: None, from: bounds.from, has_more });
        let upper = bounds.upper.min(self.end);
        if upper <= from {
            return none(false);
        }
        if bytes_max == 0 && !first_batch_always {
            return none(true);
        }

        let Some((mut i, mut first)) = self.first_batch(from..upper, source)? else {
            // A damaged header can hide the batch.
            let i = self.segment_of(from);
            if self.segments[i].health.is_unverified() {
                let end = self.segments[i]
                    .find(from, &self.dir, source)?
                    .map_or(self.segments[i].bytes_len, |found| found.end);
                self.verify_read(from, i, 0..end, source)?;
            }
            return none(false);
        };

        let mut until = upper;
        if bounds.is_for_consumer && (self.config.topic.compact || from < self.cleaned_to) {
            (i, first) = self.skip_empty((i, first), upper, source)?;
            from = from.max(first.base);
            until =
                self.epochs.start_from(first.last.next()).map_or(upper, |start| start.min(upper));
        }

        let segment = &self.segments[i];
        let segment_end = self.segments.get(i + 1).map_or(self.end, |next| next.base);
        let limit = if segment.health.is_unverified() {
            bytes_max.min(VERIFIED_BYTES_MAX)
        } else {
            bytes_max
        } as u64;
        let (to, is_limited) = if let Some(damage) = &segment.health.damage {
            let last = self.last_in_run(segment, damage, first, limit, until, source)?;
            (last.end, last.last.next() < upper)
        } else if segment_end <= until && segment.bytes_len - first.position <= limit {
            (segment.bytes_len, false)
        } else {
            self.read_end(segment, &first, limit, until, source)?
        };
        if to - first.position > bytes_max as u64 && !first_batch_always {
            return none(true);
        }

        self.verify_read(bounds.from, i, first.position..to, source)?;
        let slice_of = if bounds.is_for_consumer { Segment::slice } else { Segment::lease };
        let slice = Some(slice_of(segment, first.position, to, &self.dir)?);
        Ok(Batches { slice, from, has_more: is_limited || segment_end.min(until) < upper })
    }

    /// Returns the first batch that ends within these offsets, and the index of its segment.
    pub(super) fn first_batch(
        &self,
        offsets: Range<Offset>,
        source: ReadFrom,
    ) -> Result<Option<(usize, BatchLocation)>, ReadError> {
        let segments = self.segments.iter().enumerate().skip(self.segment_of(offsets.start));
        for (i, segment) in segments.take_while(|(_, segment)| segment.base < offsets.end) {
            // Compaction may have removed the rest of this segment.
            if let Some(found) = segment.find(offsets.start, &self.dir, source)? {
                return Ok((found.last < offsets.end).then_some((i, found)));
            }
        }
        Ok(None)
    }

    /// Returns the first non-empty batch from `batch` on that is below `upper`, or else the last
    /// one examined.
    fn skip_empty(
        &self,
        mut batch: (usize, BatchLocation),
        upper: Offset,
        source: ReadFrom,
    ) -> Result<(usize, BatchLocation), ReadError> {
        if !batch.1.is_empty() {
            return Ok(batch);
        }
        let first = batch.0;
        let mut position = batch.1.end;
        let mut left = EMPTY_BATCHES_SKIPPED_MAX;
        for (i, segment) in self
            .segments
            .iter()
            .enumerate()
            .skip(first)
            .take_while(|(_, segment)| segment.base < upper && segment.health.damage.is_none())
        {
            let headers = segment.headers(position, &self.dir)?.read_from(source);
            position = 0;
            for entry in headers {
                let Some(found) = entry?.location().filter(|found| found.last < upper) else {
                    return Ok(batch);
                };
                batch = (i, found);
                left -= 1;
                if !found.is_empty() || left == 0 {
                    return Ok(batch);
                }
            }
        }
        Ok(batch)
    }

    /// Returns the last batch of a damaged segment that is in the same run as `first`, below
    /// `until` and within `limit` bytes. That is `first` if no later one is.
    fn last_in_run(
        &self,
        segment: &Segment,
        damage: &Damage,
        first: BatchLocation,
        limit: u64,
        until: Offset,
        source: ReadFrom,
    ) -> Result<BatchLocation, ReadError> {
        let run_end = damage.run_at(first.base).map_or(first.end, |run| run.bytes.end);
        let mut last = first;
        for entry in segment.headers(first.end, &self.dir)?.read_from(source).up_to(run_end) {
            let Some(found) = entry.ok().and_then(|entry| entry.location()) else { break };
            if found.last >= until || found.end - first.position > limit {
                break;
            }
            last = found;
        }
        Ok(last)
    }

    /// Returns the end position of the last batch that is below `upper` and within `bytes_max`, and
    /// whether `bytes_max` excluded a batch. The first batch is always included.
    fn read_end(
        &self,
        segment: &Segment,
        first: &BatchLocation,
        bytes_max: u64,
        upper: Offset,
        source: ReadFrom,
    ) -> Result<(u64, bool), ReadError> {
        let limit = first.position.saturating_add(bytes_max).min(segment.bytes_len);
        let by_offset = segment.position_before(upper, &self.dir)?;
        let begin = segment.position_at_most(limit, &self.dir)?.min(by_offset).max(first.position);
        // Reading the far end from disk first disables the kernel's readahead, and single-page
        // reads cost five times the CPU. Stop at the index entry instead, which leaves little for
        // the next read.
        let is_long_with_more =
            begin >= first.position + LONG_READ_BYTES_MIN as u64 && begin < by_offset;
        if source == ReadFrom::Memory
            && is_long_with_more
            && segment.file(&self.dir)?.is_uncached_at(begin)
        {
            return Ok((begin, true));
        }

        let mut to = first.end.max(begin);
        let mut is_limited = false;
        for entry in segment.headers(begin, &self.dir)?.read_from(source).expecting_size_of(first) {
            let entry = entry?;
            // The first batch is already included, regardless of its size.
            if entry.end() <= to {
                continue;
            }
            if entry.end() > limit || entry.header.last_offset() >= upper.get() {
                segment.remember_next(&entry);
                is_limited = entry.header.last_offset() < upper.get();
                break;
            }
            to = to.max(entry.end());
        }
        Ok((to, is_limited))
    }

    /// Finds the first record whose timestamp is at least `at`. Returns `None` if there is none, or
    /// if it is not below `upper`.
    pub fn offset_for_time(
        &self,
        at: WallMs,
        upper: Offset,
        source: ReadFrom,
    ) -> Result<Option<TimedOffset>, ReadError> {
        for segment in &self.segments[self.segment_of(self.start)..] {
            if let Some(damage) = &segment.health.damage
                && segment
                    .cached_max_timestamp()
                    .is_none_or(|max_timestamp| max_timestamp.timestamp >= at.0)
            {
                return Err(segment.read_error(&damage.flaw));
            }
            if segment
                .max_timestamp(&self.dir)?
                .is_none_or(|max_timestamp| max_timestamp.timestamp < at.0)
            {
                continue;
            }

            let from = segment
                .position_before_time(at, &self.dir, source)?
                .max(segment.position_before(self.start, &self.dir)?);
            for entry in segment.headers(from, &self.dir)?.read_from(source) {
                let entry = entry?;
                if entry.header.max_timestamp < at.0
                    || entry.header.last_offset() < self.start.get()
                {
                    continue;
                }
                if let Some(found) =
                    self.read_record(segment, &entry, source, |timestamp| timestamp >= at.0)?
                {
                    return Ok(Some(found).filter(|found| found.offset < upper));
                }
            }
        }
        Ok(None)
    }

    /// Finds the first record with the log's largest timestamp. Returns `None` if no record has a
    /// timestamp, or if it is not below `upper`.
    pub fn offset_of_max_time(
        &self,
        upper: Offset,
        source: ReadFrom,
    ) -> Result<Option<TimedOffset>, ReadError> {
        let mut candidates = Vec::new();
        for segment in &self.segments[self.segment_of(self.start)..] {
            if let Some(max_timestamp) = segment.max_timestamp(&self.dir)? {
                candidates.push((max_timestamp.timestamp, segment));
            }
        }
        candidates.sort_by_key(|(timestamp, _)| Reverse(*timestamp));

        let rank = |found: &TimedOffset| (found.timestamp, Reverse(found.offset));
        let mut best = None;
        for (timestamp, segment) in candidates {
            if Some((timestamp, Reverse(segment.base))) <= best.as_ref().map(rank) {
                break;
            }
            if let Some(damage) = &segment.health.damage {
                return Err(segment.read_error(&damage.flaw));
            }
            let mut found = self.first_with_timestamp(segment, timestamp, source)?;
            if found.is_none() {
                // The indexed record is below the log start offset or was removed by compaction.
                let remaining = self.max_remaining_timestamp(segment, source)?;
                if let Some(timestamp) = remaining {
                    found = self.first_with_timestamp(segment, timestamp, source)?;
                }
            }
            best = best.into_iter().chain(found).max_by_key(rank);
        }
        Ok(best.filter(|found| found.offset < upper))
    }

    /// Returns the largest timestamp among a segment's remaining records.
    fn max_remaining_timestamp(
        &self,
        segment: &Segment,
        source: ReadFrom,
    ) -> Result<Option<i64>, ReadError> {
        let mut largest = None;
        let from = segment.position_before(self.start, &self.dir)?;
        for entry in segment.headers(from, &self.dir)?.read_from(source) {
            let entry = entry?;
            if entry.header.records_count == 0 {
                continue;
            }
            if entry.header.base_offset >= self.start.get() {
                largest = largest.max(Some(entry.header.max_timestamp));
            } else if entry.header.last_offset() >= self.start.get() {
                // This batch's header also covers deleted records.
                self.read_record(segment, &entry, source, |timestamp| {
                    largest = largest.max(Some(timestamp));
                    false
                })?;
            }
        }
        Ok(largest.filter(|timestamp| *timestamp >= 0))
    }

    /// Finds the first record that has `timestamp`, which must be the segment's largest.
    fn first_with_timestamp(
        &self,
        segment: &Segment,
        timestamp: i64,
        source: ReadFrom,
    ) -> Result<Option<TimedOffset>, ReadError> {
        let from = segment.position_before_time(WallMs(timestamp), &self.dir, source)?;
        for entry in segment.headers(from, &self.dir)?.read_from(source) {
            let entry = entry?;
            if entry.header.max_timestamp >= timestamp
                && entry.header.last_offset() >= self.start.get()
                && let Some(found) =
                    self.read_record(segment, &entry, source, |t| t == timestamp)?
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Finds the first record of a batch that is not below the log start offset and whose timestamp
    /// satisfies `wanted`.
    fn read_record(
        &self,
        segment: &Segment,
        entry: &BatchEntry,
        source: ReadFrom,
        mut wanted: impl FnMut(i64) -> bool,
    ) -> Result<Option<TimedOffset>, ReadError> {
        let damaged =
            |source| ReadError::Damaged { segment: segment.base, position: entry.position, source };
        let header = &entry.header;
        let epoch = LeaderEpoch::new(header.leader_epoch);
        let timed = |offset: i64, timestamp| {
            Offset::new(offset).map(|offset| TimedOffset { offset, timestamp, epoch })
        };
        // Compaction may have removed the first records.
        let has_first = header.base_offset >= self.start.get()
            && header.last_offset_delta < header.records_count;
        if header.attributes.timestamp_type() == TimestampType::LogAppendTime && has_first {
            let Some(first) = timed(header.base_offset, header.max_timestamp) else {
                return Ok(None);
            };
            let is_wanted = wanted(header.max_timestamp);
            return Ok(is_wanted.then_some(first));
        }

        let slice = segment.lease(entry.position, entry.end(), &self.dir)?;
        let bytes = match source {
            ReadFrom::Memory => {
                slice.to_vec_cached()?.ok_or(ReadError::OnDisk(Uncached::Slice(slice)))?
            }
            ReadFrom::Disk => slice.to_vec()?,
        };
        let batch = BatchView::first(&bytes).and_then(|batch| batch.check_crc().map(|()| batch));
        if batch.is_err() {
            segment.health.suspect();
        }
        let decompressed =
            batch.and_then(|batch| batch.decompress(UNCOMPRESSED_BYTES_MAX)).map_err(damaged)?;

        for record in decompressed.records() {
            let record = record.map_err(damaged)?;
            let offset = decompressed.offset_of(&record);
            let timestamp = decompressed.timestamp_of(&record);
            if offset >= self.start.get() && wanted(timestamp) {
                return Ok(timed(offset, timestamp));
            }
        }
        Ok(None)
    }

    /// Returns the aborted transactions that overlap `slice`, which starts with the batch of `from`
    /// and ends below `upper`. The result may include a few that start just after the slice.
    pub fn aborted_in(
        &self,
        slice: &FileSlice,
        from: Offset,
        upper: Offset,
    ) -> Result<Vec<AbortedTxn>, ReadError> {
        let mut to = upper;
        for (i, segment) in self.segments.iter().enumerate().skip(self.segment_of(from)) {
            if Arc::ptr_eq(segment.file(&self.dir)?, &slice.file) {
                let segment_end = self.segments.get(i + 1).map_or(self.end, |next| next.base);
                let after =
                    segment.offset_after(slice.position + slice.bytes_len as u64, &self.dir)?;
                to = to.min(after.unwrap_or(segment_end));
                break;
            }
        }
        self.aborted(from, to)
    }

    /// Returns the aborted transactions that overlap `from..to`, ordered by their markers.
    ///
    /// Each is listed once. Clients remove one entry per abort marker, so a duplicate would make
    /// them drop later committed records.
    pub fn aborted(&self, from: Offset, to: Offset) -> Result<Vec<AbortedTxn>, ReadError> {
        let mut found: Vec<AbortedTxn> = Vec::new();
        for segment in &self.segments[self.segment_of(from)..] {
            let damaged = || {
                if segment.health.damage.is_none() {
                    segment.health.suspect();
                }
                segment.read_error(&Flaw::Index(FileKind::TxnIndex))
            };
            let is_wrong = segment
                .health
                .damage
                .as_ref()
                .is_some_and(|damage| damage.flaw.file() == FileKind::TxnIndex);
            if is_wrong
                || !segment
                    .aborted
                    .is_intact(|| FileKind::TxnIndex.path(&self.dir, segment.base))?
            {
                return Err(damaged());
            }

            let entries =
                segment.aborted.entries(|| FileKind::TxnIndex.path(&self.dir, segment.base))?;
            let ended_before =
                entries.partition_point(|entry| AbortedTxn::from_bytes(entry).last < from.get());
            for i in ended_before..entries.count() {
                let aborted = AbortedTxn::from_bytes(&entries.get(i).ok_or_else(damaged)?);
                // An interrupted compaction can leave an entry in two files.
                let is_new = found.last().is_none_or(|before| aborted.last > before.last);
                if is_new && aborted.first < to.get() {
                    self.check_abort(&aborted)?;
                    found.push(aborted);
                }
                if aborted.last_stable >= to.get() {
                    return Ok(found);
                }
            }
        }
        Ok(found)
    }
}
