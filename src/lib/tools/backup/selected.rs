//! The topics, partitions and pieces that a moment has selected.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, RangeInclusive};

use super::format::{Piece, SavedConfigs, SavedGroups, TopicKey, Transactions, offset};
use super::segment::{DataFiles, SegmentReader};
use crate::client::ConsumerRecord;
use crate::tools::ToolError;
use crate::tools::admin::topic_config::CLEANUP_POLICY;
use crate::types::{Offset, TopicName, TopicPartition};

/// A topic of a [`Moment`](super::Moment).
pub struct MomentTopic {
    pub(super) key: TopicKey,
    pub(super) replicas: i16,
    pub(super) configs: SavedConfigs,
    pub(super) groups: SavedGroups,
    /// Whether it has records with schema ids that were saved without the schemas.
    pub(super) lacks_schemas: bool,
    pub(super) partitions: Vec<MomentPartition>,
    /// The time up to which all partitions are saved, if a later run has left one out.
    pub(super) behind_since_ms: Option<i64>,
}

pub(super) struct MomentPartition {
    pub tp: TopicPartition,
    pub series: i64,
    /// The cluster had deleted the records before this offset.
    pub start: i64,
    /// No selected record is at or after this offset.
    pub end: i64,
    /// The cluster's log start offset, whatever is selected.
    pub log_start: i64,
    /// The offsets after the last record that has expired from the backup, and that it never had.
    pub expired_end: i64,
    pub lost_end: i64,
    /// Where the moment of an earlier restore has ended, or 0.
    pub written_end: i64,
    /// Whether the pieces before that need not be read, because counting them is enough.
    pub skips_written: bool,
    pub pieces: Vec<Piece>,
    /// The index of the first piece that was saved after the moment, and the moment.
    pub cut: Option<(usize, i64)>,
    /// The transactions that were open before that piece.
    pub open: Transactions,
    /// Those that were not committed at the moment, once the pieces are verified.
    pub uncommitted: Transactions,
    /// `None` until the pieces are verified.
    pub contents: Option<Contents>,
}

/// Says which records of a piece belong to the moment.
#[derive(Clone, Copy)]
pub(super) struct Filter<'a> {
    until_ms: Option<i64>,
    has_markers: bool,
    uncommitted: &'a Transactions,
}

/// The selected records of a partition or of some of its pieces.
#[derive(Default)]
pub(super) struct Contents {
    pub records_count: u64,
    /// The number of records in each piece after the start that has another than its stored one.
    pub counts: BTreeMap<usize, u64>,
    /// What is wrong with each piece of which only the intact batches count.
    pub damaged: BTreeMap<usize, String>,
    /// The number of records before each offset that a group has committed.
    pub counts_before: BTreeMap<i64, u64>,
    /// The number of saved records before the start.
    pub deleted_count: u64,
    pub bytes_len: u64,
    /// Only [`Depth::Records`](super::Depth::Records) finds out.
    pub has_null_key: bool,
    pub batch_bytes_max: usize,
    times_ms: Option<RangeInclusive<i64>>,
    /// The saved schemas that the records name. Only [`Depth::Records`](super::Depth::Records) finds all.
    pub schema_ids: BTreeSet<i32>,
}

impl MomentTopic {
    /// Returns the name in the source.
    pub fn name(&self) -> &TopicName {
        &self.key.name
    }

    /// Returns the number of partitions.
    pub fn partitions_count(&self) -> usize {
        self.partitions.len()
    }

    /// Returns the groups that have offsets in it.
    pub fn groups(&self) -> impl Iterator<Item = &str> {
        self.groups.keys().map(String::as_str)
    }

    /// Returns the number of records, once they are verified.
    pub fn records_count(&self) -> u64 {
        self.contents().map(|contents| contents.records_count).sum()
    }

    /// Returns the size of their batches.
    pub fn bytes_len(&self) -> u64 {
        self.contents().map(|contents| contents.bytes_len).sum()
    }

    /// Returns their oldest and newest timestamp.
    pub fn times_ms(&self) -> Option<RangeInclusive<i64>> {
        self.contents().filter_map(|contents| contents.times_ms.clone()).reduce(hull)
    }

    pub(super) fn is_compacted(&self) -> bool {
        self.configs.get(CLEANUP_POLICY).is_some_and(|policy| policy.contains("compact"))
    }

    pub(super) fn has_damage(&self) -> bool {
        self.contents().any(|contents| !contents.damaged.is_empty())
    }

    pub(super) fn contents(&self) -> impl Iterator<Item = &Contents> {
        self.partitions.iter().filter_map(|partition| partition.contents.as_ref())
    }
}

/// Receives a record, and the index of its piece.
type NumberedVisitor<'a> = dyn FnMut(usize, &ConsumerRecord<'_>) -> ControlFlow<()> + 'a;

impl MomentPartition {
    pub fn records_count(&self) -> u64 {
        self.contents.as_ref().map_or(0, |contents| contents.records_count)
    }

    /// Continues an earlier restore.
    pub fn select(&mut self, start: i64, written_end: i64, skips_written: bool) {
        if (start, written_end, skips_written) != (self.start, self.written_end, self.skips_written)
        {
            self.contents = None;
        }
        self.start = start;
        self.written_end = written_end;
        self.skips_written = skips_written;
    }

    /// Returns the number of verified records in a piece.
    pub fn count_in(&self, index: usize) -> u64 {
        let piece = &self.pieces[index];
        if piece.end <= self.start {
            return 0;
        }
        let counted = self.contents.as_ref().and_then(|contents| contents.counts.get(&index));
        counted.copied().unwrap_or(piece.records_count.into())
    }

    /// Reads a verified piece from an offset on.
    pub fn read<'a>(
        &'a self,
        files: &'a DataFiles,
        index: usize,
        from: Offset,
    ) -> SegmentReader<'a> {
        let mut reader = files.read(&self.tp, &self.pieces[index], from.max(offset(self.start)));
        reader.salvages = self.contents.as_ref().is_some_and(|it| it.damaged.contains_key(&index));
        reader
    }

    pub fn filter(&self, files: &DataFiles, index: usize) -> Filter<'_> {
        Filter {
            until_ms: self.cut.filter(|(first, _)| index >= *first).map(|(_, ms)| ms),
            has_markers: files.of(&self.pieces[index]).whole.is_none(),
            uncommitted: &self.uncommitted,
        }
    }

    /// Visits the verified records after the first `skipped_count`, until `visit` returns `Break`.
    pub fn for_each_from(
        &self,
        files: &DataFiles,
        mut skipped_count: u64,
        visit: &mut NumberedVisitor<'_>,
    ) -> Result<(), ToolError> {
        for index in 0..self.pieces.len() {
            if let Some(left) = skipped_count.checked_sub(self.count_in(index)) {
                skipped_count = left;
                continue;
            }
            let filter = self.filter(files, index);
            let mut reader = self.read(files, index, Offset::ZERO);
            while let Some(fetched) = reader.next()? {
                let flow = fetched.for_each(|record| {
                    if !filter.has_record(record) {
                        return ControlFlow::Continue(());
                    }
                    let Some(left) = skipped_count.checked_sub(1) else {
                        return visit(index, record);
                    };
                    skipped_count = left;
                    ControlFlow::Continue(())
                })?;
                if flow.is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}

impl Filter<'_> {
    pub fn has_all(&self) -> bool {
        self.until_ms.is_none() && self.uncommitted.is_empty()
    }

    /// `producer_id` is set in a transaction, for which only the time of its commit counts.
    pub fn has(&self, offset: i64, timestamp_ms: i64, producer_id: Option<i64>) -> bool {
        match producer_id.filter(|_| self.has_markers) {
            Some(id) => self.uncommitted.get(&id).is_none_or(|first| offset < *first),
            None => self.until_ms.is_none_or(|until_ms| timestamp_ms <= until_ms),
        }
    }

    pub fn has_record(&self, record: &ConsumerRecord<'_>) -> bool {
        let producer = record.batch.producer.filter(|_| record.batch.transactional);
        let timestamp_ms = record.timestamp.map_or(-1, |time| time.0);
        self.has(record.offset.get(), timestamp_ms, producer.map(|(id, _)| id.get()))
    }
}

impl Contents {
    /// Adds the next pieces of a partition.
    pub fn append(&mut self, next: Contents) {
        self.records_count += next.records_count;
        self.counts.extend(next.counts);
        self.damaged.extend(next.damaged);
        for (mark, count) in next.counts_before {
            *self.counts_before.entry(mark).or_default() += count;
        }
        self.deleted_count += next.deleted_count;
        self.bytes_len += next.bytes_len;
        self.has_null_key |= next.has_null_key;
        self.batch_bytes_max = self.batch_bytes_max.max(next.batch_bytes_max);
        self.times_ms = self.times_ms.take().into_iter().chain(next.times_ms).reduce(hull);
        self.schema_ids.extend(next.schema_ids);
    }

    /// Ignores the timestamp of a record that has none.
    pub fn add_time(&mut self, ms: i64) {
        if ms >= 0 {
            self.times_ms =
                Some(self.times_ms.take().map_or(ms..=ms, |times| hull(times, ms..=ms)));
        }
    }
}

fn hull(one: RangeInclusive<i64>, other: RangeInclusive<i64>) -> RangeInclusive<i64> {
    *one.start().min(other.start())..=*one.end().max(other.end())
}
