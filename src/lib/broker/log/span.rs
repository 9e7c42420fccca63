//! Reads that are limited by offsets and report which offsets they cover, for share groups.

use std::ops::Range;

use super::{AbortedTxn, Log, ReadBounds, ReadError};
use crate::os::FileSlice;
use crate::types::{Offset, RecordCount};

/// Whole batches, and their offsets.
pub(crate) struct Span {
    pub slice: FileSlice,
    /// Starts after the requested offset only if compaction has removed the records in between.
    pub offsets: Range<i64>,
    /// The batches that have nothing to deliver because they are empty, or aborted under
    /// `read_committed`.
    pub skipped: Vec<Range<i64>>,
    /// Whether the size limit or the end of a segment left out requested batches.
    pub has_more: bool,
}

impl Log {
    /// Like [`Log::read_within`], but omits the batches that start at or after `until`, unless that
    /// would leave none.
    pub(crate) fn read_span(
        &self,
        bounds: ReadBounds,
        until: Offset,
        is_read_committed: bool,
    ) -> Result<Option<Span>, ReadError> {
        let ReadBounds { from, upper, source, .. } = bounds;
        let until = until.min(upper);
        if until <= from || from < self.start {
            return Ok(None);
        }
        let Some((_, first)) = self.first_batch(from..upper, source)? else {
            // The read fails if damage hides the batch.
            return self.read_within(bounds).map(|_| None);
        };

        let last = if until <= first.last.next() {
            Some(first)
        } else {
            let found = self.first_batch(until + RecordCount::new(-1)..upper, source)?;
            found.map(|(_, last)| last).filter(|last| last.base < until)
        };
        let upper = last.map_or(until, |last| last.last.next());
        let batches = self.read_within(ReadBounds { upper, ..bounds })?;
        let Some(slice) = batches.slice else { return Ok(None) };

        let start = batches.from.max(first.base);
        let aborted =
            if is_read_committed { self.aborted_in(&slice, start, upper)? } else { Vec::new() };
        let mut offsets = start.get()..upper.get();
        let mut skipped = Vec::new();
        // In the common case the index has given both ends, and the headers in between need not be
        // read.
        if last.is_none() || batches.has_more || !aborted.is_empty() || from < self.cleaned_to {
            let headers =
                self.segments[self.segment_of(start)].headers(slice.position, &self.dir)?;
            for entry in headers.read_from(source).up_to(slice.position + slice.bytes_len as u64) {
                let header = entry?.header;
                offsets.end = header.last_offset() + 1;
                let contains = |txn: &AbortedTxn| {
                    txn.producer_id == header.producer_id
                        && (txn.first..txn.last).contains(&header.base_offset)
                };
                if header.records_count == 0 || aborted.iter().any(contains) {
                    skipped.push(header.base_offset..offsets.end);
                }
            }
        }
        Ok(Some(Span { slice, offsets, skipped, has_more: batches.has_more }))
    }
}
