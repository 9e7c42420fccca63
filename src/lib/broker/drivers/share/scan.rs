//! Finds out which offsets of a partition have records, for lag and for dead letters. Everything
//! here blocks on the disk.

use std::ops::Range;
use std::sync::Arc;

use crate::broker::log::{ReadError, ReadFrom};
use crate::broker::partition::SpanParams;
use crate::broker::storage::partition::{Partition, PartitionReadError};
use crate::os::FileSlice;
use crate::protocol::records::{BatchHeader, BatchView, DecompressedBatch, HEADER_LEN};
use crate::types::LeaderEpoch;
use crate::types::limits::UNCOMPRESSED_BYTES_MAX;

/// How many bytes of aborted batches one read can skip.
const READ_BYTES_MAX: usize = 1 << 20;
/// Limits the work of [`LedPartition::count_empty`].
const READS_MAX: usize = 1_000;

/// A partition that this node leads in `epoch`.
#[derive(Clone)]
pub struct LedPartition {
    pub partition: Arc<Partition>,
    pub epoch: LeaderEpoch,
}

/// What consecutive offsets hold.
pub enum Content {
    /// They are below the log start offset.
    Deleted,
    /// Transaction markers, offsets that compaction removed, or aborted records under
    /// `read_committed`.
    Empty,
    /// One batch, from which compaction may have removed records.
    Batch(FileSlice),
}

impl LedPartition {
    /// Returns what the first of `offsets` holds, and the offset at which that ends. Returns `None`
    /// if a consumer cannot read it yet.
    pub fn content(
        &self,
        offsets: Range<i64>,
        is_read_committed: bool,
    ) -> Result<Option<(Content, i64)>, PartitionReadError> {
        let from = offsets.start;
        let epoch = self.epoch;
        let before = self.partition.offsets(Some(self.epoch))?;
        let mut params = SpanParams {
            epoch,
            offsets,
            bytes_max: READ_BYTES_MAX,
            first_batch_always: true,
            is_read_committed,
            source: ReadFrom::Memory,
        };

        let mut loads_count = 0;
        let span = loop {
            match self.partition.read_span(&params) {
                Err(PartitionReadError::Read(ReadError::OnDisk(uncached))) => {
                    let _ = uncached.load();
                }
                result => break result?,
            }
            loads_count += 1;
            params.source = ReadFrom::after_loads(loads_count);
        };

        // A read that finds nothing proves a gap only between the log start offset after it and the
        // upper bound before it.
        let log_start = self.partition.offsets(Some(epoch))?.log_start.get();
        let upper =
            if is_read_committed { before.last_stable.get() } else { before.high_watermark.get() };
        if from < log_start {
            return Ok(Some((Content::Deleted, log_start)));
        }

        let Some(span) = span else { return Ok((from < upper).then_some((Content::Empty, upper))) };
        let end = span.skipped.iter().fold(span.offsets.start, |end, skipped| {
            if skipped.start <= end { skipped.end } else { end }
        });
        if end > from {
            return Ok(Some((Content::Empty, end)));
        }

        let header = header_of(&span.slice)?;
        let content = if header.attributes.is_control() {
            Content::Empty
        } else {
            Content::Batch(span.slice.part(0, header.total_len()))
        };
        Ok(Some((content, header.last_offset().max(from).saturating_add(1))))
    }

    /// Counts the offsets in `ranges` that precede the first record to deliver. Stops early after
    /// an error or [`READS_MAX`] reads.
    pub fn count_empty(&self, ranges: &[Range<i64>], is_read_committed: bool) -> i64 {
        let mut count = 0;
        let mut reads_count = 0;
        for range in ranges {
            let mut at = range.start;
            let mut step = 0_i64;
            while at < range.end {
                if reads_count == READS_MAX {
                    return count;
                }
                reads_count += 1;

                // The reads grow within a long aborted transaction.
                let offsets = at..at.saturating_add(step).saturating_add(step + 1);
                let content = self.content(offsets, is_read_committed);
                let next = match content.ok().flatten() {
                    Some((Content::Deleted | Content::Empty, end)) => end,
                    Some((Content::Batch(slice), end)) => {
                        first_record(&slice, at..end).unwrap_or(at)
                    }
                    None => at,
                };
                step = next.min(range.end) - at;
                if step <= 0 {
                    return count;
                }
                count += step;
                at += step;
            }
        }
        count
    }
}

/// Decompresses a batch. Returns `None` if it is corrupt.
pub fn decompress(bytes: &[u8]) -> Option<DecompressedBatch<'_>> {
    let batch = BatchView::first(bytes).ok()?;
    batch.check_crc().and_then(|()| batch.decompress(UNCOMPRESSED_BYTES_MAX)).ok()
}

/// Returns the first of `offsets` that has a record in a batch, or their end. Returns `None` if the
/// batch is unreadable.
fn first_record(slice: &FileSlice, offsets: Range<i64>) -> Option<i64> {
    let header = header_of(slice).ok()?;
    if header.records_count > header.last_offset_delta {
        return Some(offsets.start);
    }
    let bytes = slice.to_vec().ok()?;
    let batch = decompress(&bytes)?;
    for record in batch.records() {
        let offset = batch.offset_of(&record.ok()?);
        if offset >= offsets.start {
            return Some(offset);
        }
    }
    Some(offsets.end)
}

fn header_of(slice: &FileSlice) -> Result<BatchHeader, ReadError> {
    let mut bytes = [0; HEADER_LEN];
    slice.read_at(0, &mut bytes)?;
    Ok(BatchHeader::read(&bytes).map_err(std::io::Error::other)?)
}
