//! Reading: which bytes of which file hold an offset or a time. Moves no data but headers, and the one batch that a time lies in.

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;

use super::check::Flaw;
use super::health::VERIFIED_BYTES_MAX;
use super::segment::{Found, Kind, Place, Segment};
use super::{AbortedTxn, Log, ReadError};
use crate::os::{FileSlice, LONG_READ_BYTES_MIN, Uncached};
use crate::types::limits::{EMPTY_BATCHES_SKIPPED_MAX, LOADS_MAX, UNCOMPRESSED_BYTES_MAX};
use crate::types::{LeaderEpoch, Offset, WallMs};
use crate::wire::records::{BatchView, TimestampType};

/// A record found by its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimedOffset {
    /// Where it is.
    pub offset: Offset,
    /// Its timestamp.
    pub timestamp: i64,
    /// Epoch of the leader that wrote it.
    pub epoch: Option<LeaderEpoch>,
}

/// Where a look-up may take bytes from. Whoever waits for the disk under a partition's lock has its producers wait too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadFrom {
    /// The page cache alone: what is missing is named by [`ReadError::OnDisk`].
    Memory,
    /// The disk, if need be.
    Disk,
}

impl ReadFrom {
    /// For who has loaded what was missing so many times. It comes to an end also where memory is so short that nothing stays there.
    pub fn after_loads(count: u32) -> ReadFrom {
        if count < LOADS_MAX { ReadFrom::Memory } else { ReadFrom::Disk }
    }
}

/// What one read is to give: whole batches, all in one segment.
#[derive(Clone, Copy, Debug)]
pub struct ReadBounds {
    /// From the batch that holds this offset on.
    pub from: Offset,
    /// All of them below this one.
    pub upper: Offset,
    /// Bytes at most.
    pub bytes_max: usize,
    /// Whether the first batch comes even if it is larger.
    pub first_batch_always: bool,
    /// Compaction leaves an empty batch where a leader epoch begins, which is for replicas: Kafka has none, and kafka-go panics at two in a row.
    /// So what a consumer gets of a log that is, or was, compacted ends where an epoch does, and begins behind empty batches; the last of all
    /// is given, for its offsets.
    pub is_for_consumer: bool,
    /// From [`ReadFrom::Memory`], a long read that `bytes_max` ends amid what lies on the disk alone may end at the last index entry before.
    pub source: ReadFrom,
}

impl ReadBounds {
    /// All that one read can give of these offsets, as it is stored.
    pub fn of(offsets: Range<Offset>) -> ReadBounds {
        let Range { start: from, end: upper } = offsets;
        ReadBounds { from, upper, bytes_max: usize::MAX, first_batch_always: true, is_for_consumer: false, source: ReadFrom::Disk }
    }
}

/// What one read gave.
#[derive(Debug)]
pub struct Batches {
    /// `None`: there is nothing to read there yet, or no room for it.
    pub slice: Option<FileSlice>,
    /// As asked, or behind what was passed over.
    pub from: Offset,
    /// Whether more could be read now: there are batches within the bounds' offsets that this read does not give.
    pub has_more: bool,
}

impl Log {
    /// The slice of [`Log::read_within`], as it is stored and wherever it lies.
    pub fn read(&self, from: Offset, bytes_max: usize, upper: Offset, first_batch_always: bool) -> Result<Option<FileSlice>, ReadError> {
        self.read_within(ReadBounds { bytes_max, first_batch_always, ..ReadBounds::of(from..upper) }).map(|batches| batches.slice)
    }

    /// Where the batches lie. [`ReadError::OutOfRange`] where `from` is before the log's start or behind its end.
    pub fn read_within(&self, bounds: ReadBounds) -> Result<Batches, ReadError> {
        self.read_verified(bounds).inspect_err(|error| {
            if let ReadError::Io(error) = error {
                self.segments[self.segment_of(bounds.from)].health.suspect_after(error);
            }
        })
    }

    fn read_verified(&self, bounds: ReadBounds) -> Result<Batches, ReadError> {
        debug_assert!(!self.has_gathered(), "only what is written can be read");
        let ReadBounds { mut from, bytes_max, first_batch_always, source, .. } = bounds;
        if from < self.start || self.end < from {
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
                let end = self.segments[i].find(from, &self.folder, source)?.map_or(self.segments[i].bytes_len, |found| found.end);
                self.verify_read(from, i, 0..end, source)?;
            }
            return none(false);
        };
        let mut until = upper;
        if bounds.is_for_consumer && (self.config.topic.compact || from < self.cleaned_to) {
            (i, first) = self.behind_empty((i, first), upper, source)?;
            from = from.max(first.base);
            until = self.epochs.start_from(first.last.next()).map_or(upper, |start| start.min(upper));
        }
        let (segment, segment_end) = (&self.segments[i], self.segments.get(i + 1).map_or(self.end, |next| next.base));
        let limit = if segment.health.is_unverified() { bytes_max.min(VERIFIED_BYTES_MAX) } else { bytes_max } as u64;
        let (to, is_limited) = if let Some(damage) = &segment.health.damage {
            let run_end = damage.run_at(first.base).map_or(first.end, |run| run.bytes.end);
            let places = segment.places(first.end, &self.folder)?.read_from(source).up_to(run_end).map_while(|place| place.ok()?.found());
            let last = places.take_while(|found| found.last < until && found.end - first.position <= limit).last().unwrap_or(first);
            (last.end, last.last.next() < upper)
        } else if segment_end <= until && segment.bytes_len - first.position <= limit {
            (segment.bytes_len, false)
        } else {
            self.read_end(segment, &first, limit, until, source)?
        };
        if (bytes_max as u64) < to - first.position && !first_batch_always {
            return none(true);
        }
        self.verify_read(bounds.from, i, first.position..to, source)?;
        let give = if bounds.is_for_consumer { Segment::slice } else { Segment::lease };
        let slice = Some(give(segment, first.position, to, &self.folder)?);
        Ok(Batches { slice, from, has_more: is_limited || segment_end.min(until) < upper })
    }

    /// The first batch that ends within these offsets, and the number of its segment.
    pub(super) fn first_batch(&self, offsets: Range<Offset>, source: ReadFrom) -> Result<Option<(usize, Found)>, ReadError> {
        let segments = self.segments.iter().enumerate().skip(self.segment_of(offsets.start));
        for (i, segment) in segments.take_while(|(_, segment)| segment.base < offsets.end) {
            // Compaction may have left the segment without anything from there on.
            if let Some(found) = segment.find(offsets.start, &self.folder, source)? {
                return Ok((found.last < offsets.end).then_some((i, found)));
            }
        }
        Ok(None)
    }

    /// From this batch on the first below `upper` that has records, or the last that was looked at.
    fn behind_empty(&self, mut batch: (usize, Found), upper: Offset, source: ReadFrom) -> Result<(usize, Found), ReadError> {
        if !batch.1.is_empty() {
            return Ok(batch);
        }
        let (first, mut position, mut left) = (batch.0, batch.1.end, EMPTY_BATCHES_SKIPPED_MAX);
        for (i, segment) in
            self.segments.iter().enumerate().skip(first).take_while(|(_, segment)| segment.base < upper && segment.health.damage.is_none())
        {
            for place in segment.places(std::mem::take(&mut position), &self.folder)?.read_from(source) {
                let Some(found) = place?.found().filter(|found| found.last < upper) else { return Ok(batch) };
                (batch, left) = ((i, found), left - 1);
                if !found.is_empty() || left == 0 {
                    return Ok(batch);
                }
            }
        }
        Ok(batch)
    }

    /// Where the last whole batch ends that lies below `upper` and within `bytes_max`; the first one counts in any case. And whether `bytes_max`
    /// left one out.
    fn read_end(
        &self,
        segment: &Segment,
        first: &Found,
        bytes_max: u64,
        upper: Offset,
        source: ReadFrom,
    ) -> Result<(u64, bool), ReadError> {
        let limit = first.position.saturating_add(bytes_max).min(segment.bytes_len);
        let by_offset = segment.position_before(upper, &self.folder)?;
        let begin = segment.position_at_most(limit, &self.folder)?.min(by_offset).max(first.position);
        // To have the far end fetched from the disk first makes the kernel give up reading ahead, and read in single pages at five times the CPU.
        // The index knows where a batch begins, and what it leaves for the next read is little.
        let is_long_with_more = first.position + LONG_READ_BYTES_MIN as u64 <= begin && begin < by_offset;
        if source == ReadFrom::Memory && is_long_with_more && segment.file(&self.folder)?.lacks(begin) {
            return Ok((begin, true));
        }
        let (mut to, mut is_limited) = (first.end.max(begin), false);
        for place in segment.places(begin, &self.folder)?.read_from(source).like(first) {
            let place = place?;
            // The first one, whatever its size.
            if place.end() <= to {
                continue;
            }
            if limit < place.end() || upper.get() <= place.header.last_offset() {
                segment.ended_before(&place);
                is_limited = place.header.last_offset() < upper.get();
                break;
            }
            to = to.max(place.end());
        }
        Ok((to, is_limited))
    }

    /// The first record at or after the log's start whose time is `at` or later; `None` where the first such lies at `upper` or behind.
    pub fn offset_for_time(&self, at: WallMs, upper: Offset, source: ReadFrom) -> Result<Option<TimedOffset>, ReadError> {
        for segment in &self.segments[self.segment_of(self.start)..] {
            if let Some(damage) = &segment.health.damage
                && segment.known_youngest().is_none_or(|youngest| youngest.timestamp >= at.0)
            {
                return Err(segment.read_error(&damage.flaw));
            }
            if segment.youngest(&self.folder)?.is_none_or(|youngest| youngest.timestamp < at.0) {
                continue;
            }
            let from = segment.position_before_time(at, &self.folder, source)?.max(segment.position_before(self.start, &self.folder)?);
            for place in segment.places(from, &self.folder)?.read_from(source) {
                let place = place?;
                if place.header.max_timestamp < at.0 || place.header.last_offset() < self.start.get() {
                    continue;
                }
                if let Some(found) = self.read_record(segment, &place, source, |timestamp| at.0 <= timestamp)? {
                    return Ok(Some(found).filter(|found| found.offset < upper));
                }
            }
        }
        Ok(None)
    }

    /// The first record with the largest timestamp of the log; `None` where no record has one, or where it lies at `upper` or behind.
    pub fn offset_of_max_time(&self, upper: Offset, source: ReadFrom) -> Result<Option<TimedOffset>, ReadError> {
        let mut claims = Vec::new();
        for segment in &self.segments[self.segment_of(self.start)..] {
            claims.extend(segment.youngest(&self.folder)?.map(|youngest| (youngest.timestamp, segment)));
        }
        claims.sort_by_key(|(timestamp, _)| Reverse(*timestamp));
        let rank = |found: &TimedOffset| (found.timestamp, Reverse(found.offset));
        let mut best = None;
        for (timestamp, segment) in claims {
            if Some((timestamp, Reverse(segment.base))) <= best.as_ref().map(rank) {
                break;
            }
            if let Some(damage) = &segment.health.damage {
                return Err(segment.read_error(&damage.flaw));
            }
            let mut found = self.first_of_time(segment, timestamp, source)?;
            if found.is_none() {
                // That one was deleted: with all before the log's start, or by compaction.
                found = self.youngest_left(segment, source)?.map_or(Ok(None), |left| self.first_of_time(segment, left, source))?;
            }
            best = best.into_iter().chain(found).max_by_key(rank);
        }
        Ok(best.filter(|found| found.offset < upper))
    }

    /// The largest timestamp of the records that are left of a segment.
    fn youngest_left(&self, segment: &Segment, source: ReadFrom) -> Result<Option<i64>, ReadError> {
        let mut most = None;
        for place in segment.places(segment.position_before(self.start, &self.folder)?, &self.folder)?.read_from(source) {
            let place = place?;
            if place.header.records_count == 0 {
                continue;
            }
            if self.start.get() <= place.header.base_offset {
                most = most.max(Some(place.header.max_timestamp));
            } else if self.start.get() <= place.header.last_offset() {
                // Its header speaks of deleted records, too.
                self.read_record(segment, &place, source, |timestamp| {
                    most = most.max(Some(timestamp));
                    false
                })?;
            }
        }
        Ok(most.filter(|timestamp| 0 <= *timestamp))
    }

    /// The first record of a segment with that timestamp, which is the largest there.
    fn first_of_time(&self, segment: &Segment, timestamp: i64, source: ReadFrom) -> Result<Option<TimedOffset>, ReadError> {
        for place in segment.places(segment.position_before_time(WallMs(timestamp), &self.folder, source)?, &self.folder)?.read_from(source)
        {
            let place = place?;
            if timestamp <= place.header.max_timestamp
                && self.start.get() <= place.header.last_offset()
                && let Some(found) = self.read_record(segment, &place, source, |t| t == timestamp)?
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The first record of a batch, not before the log's start, whose time is as wanted.
    fn read_record(
        &self,
        segment: &Segment,
        place: &Place,
        source: ReadFrom,
        mut wanted: impl FnMut(i64) -> bool,
    ) -> Result<Option<TimedOffset>, ReadError> {
        let damaged = |source| ReadError::Damaged { segment: segment.base, position: place.position, source };
        let header = &place.header;
        let epoch = LeaderEpoch::new(header.leader_epoch);
        let timed = |offset: i64, timestamp| Offset::new(offset).map(|offset| TimedOffset { offset, timestamp, epoch });
        // Compaction may have taken the first ones.
        let has_first = self.start.get() <= header.base_offset && header.last_offset_delta < header.records_count;
        if header.attributes.timestamp_type() == TimestampType::LogAppendTime && has_first {
            return Ok(timed(header.base_offset, header.max_timestamp).filter(|_| wanted(header.max_timestamp)));
        }
        let slice = segment.lease(place.position, place.end(), &self.folder)?;
        let bytes = match source {
            ReadFrom::Memory => slice.to_vec_cached()?.ok_or(ReadError::OnDisk(Uncached::Slice(slice)))?,
            ReadFrom::Disk => slice.to_vec()?,
        };
        let batch = BatchView::first(&bytes).and_then(|batch| batch.check_crc().map(|()| batch)).inspect_err(|_| segment.health.suspect());
        let unpacked = batch.and_then(|batch| batch.unpack(UNCOMPRESSED_BYTES_MAX)).map_err(damaged)?;
        for record in unpacked.records() {
            let record = record.map_err(damaged)?;
            let (offset, timestamp) = (unpacked.offset_of(&record), unpacked.timestamp_of(&record));
            if self.start.get() <= offset && wanted(timestamp) {
                return Ok(timed(offset, timestamp));
            }
        }
        Ok(None)
    }

    /// The aborted transactions that a reader of `slice` must leave out, which begins with the batch of `from` and ends below `upper`. A few
    /// may be among them that begin just behind it.
    pub fn aborted_in(&self, slice: &FileSlice, from: Offset, upper: Offset) -> Result<Vec<AbortedTxn>, ReadError> {
        let mut to = upper;
        for (i, segment) in self.segments.iter().enumerate().skip(self.segment_of(from)) {
            if Arc::ptr_eq(segment.file(&self.folder)?, &slice.file) {
                let segment_end = self.segments.get(i + 1).map_or(self.end, |next| next.base);
                let behind = segment.offset_behind(slice.position + slice.bytes_len as u64, &self.folder)?;
                to = to.min(behind.unwrap_or(segment_end));
                break;
            }
        }
        self.aborted(from, to)
    }

    /// The aborted transactions that a reader of `from` (inclusive) to `to` (exclusive) must leave out, by where they ended. Each once: clients
    /// take one off for each marker, and one too many would have them leave out what was committed later.
    pub fn aborted(&self, from: Offset, to: Offset) -> Result<Vec<AbortedTxn>, ReadError> {
        let mut found: Vec<AbortedTxn> = Vec::new();
        for segment in &self.segments[self.segment_of(from)..] {
            let damaged = || {
                if segment.health.damage.is_none() {
                    segment.health.suspect();
                }
                segment.read_error(&Flaw::Index(Kind::TxnIndex))
            };
            let is_wrong = segment.health.damage.as_ref().is_some_and(|damage| damage.flaw.file() == Kind::TxnIndex);
            if is_wrong || !segment.aborted.is_intact(|| Kind::TxnIndex.path(&self.folder, segment.base))? {
                return Err(damaged());
            }
            let entries = segment.aborted.entries(|| Kind::TxnIndex.path(&self.folder, segment.base))?;
            let ended_before = entries.partition_point(|entry| AbortedTxn::from_bytes(entry).last < from.get());
            for i in ended_before..entries.count() {
                let aborted = AbortedTxn::from_bytes(&entries.get(i).ok_or_else(damaged)?);
                // A compaction that was interrupted leaves some in two files.
                let is_new = found.last().is_none_or(|before| before.last < aborted.last);
                if is_new && aborted.first < to.get() {
                    self.check_abort(&aborted)?;
                    found.push(aborted);
                }
                if to.get() <= aborted.last_stable {
                    return Ok(found);
                }
            }
        }
        Ok(found)
    }
}
