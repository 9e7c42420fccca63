//! Finds the keys that were deleted by tombstones which compaction removed before a run saved them.
//!
//! Compaction keeps a record of every key that has a value. So a key was deleted if the backup has a
//! value for it, and the cluster has no record. The comparison needs a hash of each key, and takes
//! several passes over a partition with many records.

use std::collections::HashMap;
use std::path::Path;

use siphasher::sip128::SipHasher13;

use super::format::SavedFile;
use super::segment::SegmentReader;
use crate::client::{ConsumerRecord, Isolation};
use crate::protocol::records::{BatchBuilder, BatchMut, BatchOptions};
use crate::tools::read::blocking::{for_each_before, read_records};
use crate::tools::read::source::Ranges;
use crate::tools::{CancellationToken, Endpoint, Reporter, ToolError, ToolErrorKind};
use crate::types::{Offset, TopicPartition};

/// The records of one pass. Their keys take about 100 MB if all differ.
const PASS_RECORDS_MAX: u64 = 3_000_000;
/// While the log is read, compaction can replace a value by a newer one after the end.
const READS_MAX: u32 = 5;

/// Compares the keys of one partition.
pub(super) struct KeyComparison<'a> {
    pub from: Endpoint<'a>,
    pub tp: &'a TopicPartition,
    pub root: &'a Path,
    /// All files of the partition, in order.
    pub files: &'a [SavedFile],
    pub cancellation: Option<&'a CancellationToken>,
    pub reporter: &'a dyn Reporter,
}

/// The offset of the latest value of each key, by the key's hash.
pub(super) struct DeletedKeys(HashMap<[u8; 16], Offset>);

type RecordVisitor<'a> = dyn FnMut(&ConsumerRecord<'_>) -> Result<(), ToolError> + 'a;

impl KeyComparison<'_> {
    pub fn passes_count(&self) -> u64 {
        self.files.iter().map(|file| file.records_count).sum::<u64>().div_ceil(PASS_RECORDS_MAX)
    }

    /// Returns the deleted keys among those of one pass, and the cluster's log start offset.
    pub fn find(&self, pass: u64) -> Result<(DeletedKeys, Offset), ToolError> {
        let passes_count = u128::from(self.passes_count());
        let mut values = HashMap::new();
        self.for_each_saved(&mut |record| {
            let hash = hash_of(record);
            if let Some(hash) =
                hash.filter(|it| u128::from_le_bytes(*it) % passes_count == pass.into())
            {
                match record.value {
                    Some(_) => values.insert(hash, record.offset),
                    None => values.remove(&hash),
                };
            }
            Ok(())
        })?;

        let isolation = Isolation::ReadCommitted;
        let mut read_to = Offset::ZERO;
        let mut log_start = Offset::ZERO;
        for _ in 0..READS_MAX {
            let tps = std::slice::from_ref(self.tp);
            let logs = self.from.watermarks_at(tps, isolation)?.require_all()?;
            let end;
            (log_start, end) = logs.of(self.tp).unwrap_or_default();
            if values.is_empty() || end <= read_to {
                break;
            }
            let ranges = Ranges::from([(self.tp.clone(), log_start.max(read_to)..end)]);
            read_records(self.from, ranges, isolation, self.reporter, &mut |_, record| {
                if let Some(hash) = hash_of(record) {
                    values.remove(&hash);
                }
                self.check_cancellation()
            })?;
            read_to = end;
        }
        Ok((DeletedKeys(values), log_start))
    }

    /// Visits a batch with a tombstone for each key, in the order of their offsets.
    pub fn for_each_tombstone(
        &self,
        DeletedKeys(keys): &DeletedKeys,
        visit: &mut dyn FnMut(&[u8]) -> Result<(), ToolError>,
    ) -> Result<(), ToolError> {
        self.for_each_saved(&mut |record| {
            let is_latest =
                hash_of(record).and_then(|hash| keys.get(&hash)) == Some(&record.offset);
            if !is_latest || record.value.is_none() {
                return Ok(());
            }
            let mut builder = BatchBuilder::new(BatchOptions::default());
            let timestamp = record.timestamp.map_or(-1, |time| time.0);
            builder.append(timestamp, record.key, None, &[]).expect("the key fitted into a batch");
            let mut batch = builder.finish();
            let mut header = BatchMut::new(&mut batch).expect("a finished batch is valid");
            header.set_base_offset(record.offset.get());
            visit(&batch)
        })
    }

    fn for_each_saved(&self, visit: &mut RecordVisitor<'_>) -> Result<(), ToolError> {
        for file in self.files {
            let mut reader = SegmentReader::new(self.root, file, Offset::ZERO);
            while let Some(fetched) = reader.next()? {
                self.check_cancellation()?;
                for_each_before(&fetched, fetched.next_offset(), &mut *visit)?;
            }
        }
        Ok(())
    }

    fn check_cancellation(&self) -> Result<(), ToolError> {
        if self.cancellation.is_some_and(CancellationToken::is_cancelled) {
            return Err(ToolError::new(ToolErrorKind::Cancelled, "interrupted"));
        }
        Ok(())
    }
}

impl DeletedKeys {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Counts the keys whose value was at or after this offset. Retention explains the others.
    pub fn count_from(&self, log_start: Offset) -> u64 {
        self.0.values().filter(|offset| **offset >= log_start).count() as u64
    }
}

fn hash_of(record: &ConsumerRecord<'_>) -> Option<[u8; 16]> {
    Some(SipHasher13::new().hash(record.key?).as_bytes())
}
