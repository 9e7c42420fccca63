//! The records of one partition that have been fetched but not processed.
//!
//! ```text
//! fetches (as received) → records (decompressed) → batch (filtered and formatted)
//! ```
//!
//! Each stage takes only as much as the next command needs, so a backlog stays compressed. A record
//! leaves the queue only when it is processed or a filter drops it. The first one is therefore the
//! offset to commit.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::time::Instant;

use klog::client::{ClientError, Compression, Fetched};
use klog::internal::tools::read::OwnedRecord;
use klog::internal::tools::read::source::read_up_to;
use klog::types::Offset;

use crate::cmd::consume::printer::Printer;

/// A batch ends once its records and their formatted input take this much memory.
const BATCH_BYTES_MAX: usize = 32 << 20;
/// Record batches are decompressed until their records take this much memory.
const DECOMPRESS_BYTES: usize = 64 << 10;

pub struct PartitionQueue {
    fetches: VecDeque<QueuedFetch>,
    records: VecDeque<QueuedRecord>,
    records_bytes: usize,
    batch: VecDeque<FormattedRecord>,
    batch_bytes: usize,
    /// When the batch got its first record.
    batch_since: Instant,
    /// The offset after the records that have left `fetches`.
    next: Offset,
    /// Why the record after `records` cannot be read.
    read_error: Option<ClientError>,
    /// Why the record after `batch` cannot be read or formatted.
    error: Option<anyhow::Error>,
}

struct QueuedFetch {
    fetched: Fetched,
    /// The end of the partition's range.
    end: Option<Offset>,
    /// The number of its record batches that have been decompressed.
    taken_count: usize,
}

#[derive(Clone)]
pub struct QueuedRecord {
    pub record: OwnedRecord,
    pub compression: Compression,
}

pub struct FormattedRecord {
    pub queued: QueuedRecord,
    /// What the command gets on its stdin.
    pub input: Vec<u8>,
    /// With `--map`, the record that the command's variables describe.
    pub edited: Option<OwnedRecord>,
}

impl FormattedRecord {
    pub fn offset(&self) -> Offset {
        self.queued.record.offset
    }

    fn bytes_len(&self) -> usize {
        let edited_len = self.edited.as_ref().map_or(0, OwnedRecord::bytes_len);
        self.queued.record.bytes_len() + self.input.len() + edited_len
    }
}

impl PartitionQueue {
    pub fn new(start: Offset) -> PartitionQueue {
        PartitionQueue {
            fetches: VecDeque::new(),
            records: VecDeque::new(),
            records_bytes: 0,
            batch: VecDeque::new(),
            batch_bytes: 0,
            batch_since: Instant::now(),
            next: start,
            read_error: None,
            error: None,
        }
    }

    /// Adds the records before `end`.
    pub fn push(&mut self, fetched: Fetched, end: Option<Offset>) {
        self.fetches.push_back(QueuedFetch { fetched, end, taken_count: 0 });
    }

    /// Returns the offset before which every record is processed or dropped.
    pub fn position(&self) -> Offset {
        let first_formatted = self.batch.front().map(FormattedRecord::offset);
        let first = first_formatted.or(self.records.front().map(|queued| queued.record.offset));
        // After a truncation, new records reuse the offsets of those that are still queued.
        let truncations = self.fetches.iter().filter_map(|queued| queued.fetched.rewound());
        truncations.map(|rewound| rewound.start).fold(first.unwrap_or(self.next), Offset::min)
    }

    pub fn is_empty(&self) -> bool {
        self.batch.is_empty() && !self.has_more()
    }

    /// Returns whether anything follows the batch.
    pub fn has_more(&self) -> bool {
        !self.records.is_empty() || !self.fetches.is_empty()
    }

    pub fn batch(&self) -> &VecDeque<FormattedRecord> {
        &self.batch
    }

    pub fn batch_since(&self) -> Instant {
        self.batch_since
    }

    /// Returns whether the batch cannot take another record.
    pub fn is_batch_complete(&self, records_max: usize) -> bool {
        self.batch.len() >= records_max
            || self.batch_bytes >= BATCH_BYTES_MAX
            || self.error.is_some()
    }

    /// Returns the error of the next record, once all records before it are processed.
    pub fn take_error(&mut self) -> Option<anyhow::Error> {
        if self.batch.is_empty() { self.error.take() } else { None }
    }

    /// Removes the first records of the batch, which are processed.
    pub fn remove(&mut self, count: usize) {
        for formatted in self.batch.drain(..count) {
            self.batch_bytes -= formatted.bytes_len();
        }
    }

    /// Returns the size of the records that have not been decompressed.
    pub fn fetched_bytes(&self) -> usize {
        self.fetches.iter().map(|queued| queued.fetched.bytes_len()).sum()
    }

    pub fn decompressed_bytes(&self) -> usize {
        self.records_bytes + self.batch_bytes
    }

    /// Returns the size of the records that follow the batch.
    pub fn backlog_bytes(&self) -> usize {
        self.fetched_bytes() + self.records_bytes
    }

    /// Fills the batch with up to `records_max` records. Stops decompressing once the queue has
    /// grown by `free_bytes`.
    pub fn fill(&mut self, printer: &mut Printer<'_>, records_max: usize, free_bytes: usize) {
        let bytes_max = self.decompressed_bytes() + free_bytes;
        while !self.is_batch_complete(records_max) {
            if let Some(queued) = self.records.pop_front() {
                self.format(printer, queued);
            } else if let Some(error) = self.read_error.take() {
                self.error = Some(error.into());
            } else if self.decompressed_bytes() < bytes_max && self.can_decompress() {
                self.read_error = self.decompress(printer).err();
            } else {
                return;
            }
        }
    }

    fn format(&mut self, printer: &mut Printer<'_>, queued: QueuedRecord) {
        let mut input = Vec::new();
        let is_printed = queued.record.with_view(|view| printer.print_view(&mut input, view));
        if let Some(failure) = printer.error.take() {
            self.error = Some(failure.into());
            self.records.push_front(queued);
            return;
        }
        self.records_bytes -= queued.record.bytes_len();
        if !is_printed {
            return;
        }
        if self.batch.is_empty() {
            self.batch_since = Instant::now();
        }
        let formatted = FormattedRecord { queued, input, edited: printer.edited.take() };
        self.batch_bytes += formatted.bytes_len();
        self.batch.push_back(formatted);
    }

    /// A truncation waits for the records before it, so that a batch's offsets always ascend.
    fn can_decompress(&self) -> bool {
        let Some(first) = self.fetches.front() else { return false };
        first.fetched.rewound().is_none() || self.batch.is_empty()
    }

    /// Moves some record batches of the first fetch to `records`, and removes it at its end.
    fn decompress(&mut self, printer: &Printer<'_>) -> Result<(), ClientError> {
        let Some(QueuedFetch { fetched, end, taken_count }) = self.fetches.front_mut() else {
            return Ok(());
        };
        for stored in fetched.stored_batches().skip(*taken_count) {
            if self.records_bytes >= DECOMPRESS_BYTES {
                return Ok(());
            }
            *taken_count += 1;
            let batch = stored?.decompress()?;
            let _ = batch.for_each(&mut |record| {
                if end.is_some_and(|end| record.offset >= end) {
                    return ControlFlow::Break(());
                }
                self.next = record.offset.next();
                if printer.is_in_range(fetched, record) {
                    let previous = self.records.back().map(|previous| &previous.record);
                    let owned = OwnedRecord::copy(fetched, record, previous);
                    self.records_bytes += owned.bytes_len();
                    let compression = record.batch.compression;
                    self.records.push_back(QueuedRecord { record: owned, compression });
                }
                ControlFlow::Continue(())
            })?;
        }
        self.next = read_up_to(fetched, *end);
        self.fetches.pop_front();
        Ok(())
    }
}
