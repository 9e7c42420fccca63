//! The topics, partitions and files that a moment has selected.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, RangeInclusive};
use std::path::Path;

use super::format::{SavedConfigs, SavedFile, SavedGroups, TopicKey, offset};
use super::segment::SegmentReader;
use crate::client::ConsumerRecord;
use crate::tools::ToolError;
use crate::types::TopicName;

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

#[derive(Default)]
pub(super) struct MomentPartition {
    /// The cluster had deleted the records before this offset.
    pub start: i64,
    pub files: Vec<MomentFile>,
    /// `None` until the files are verified.
    pub contents: Option<Contents>,
}

pub(super) struct MomentFile {
    pub saved: SavedFile,
    /// Set if records with later timestamps are left out.
    pub until_ms: Option<i64>,
}

/// The selected records of a partition or of one file.
#[derive(Default)]
pub(super) struct Contents {
    pub records_count: u64,
    /// The number of records in each file.
    pub counts: Vec<u64>,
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

    pub(super) fn contents(&self) -> impl Iterator<Item = &Contents> {
        self.partitions.iter().filter_map(|partition| partition.contents.as_ref())
    }
}

/// Receives a record, and the index of its file.
type NumberedVisitor<'a> = dyn FnMut(usize, &ConsumerRecord<'_>) -> ControlFlow<()> + 'a;

impl MomentPartition {
    pub fn records_count(&self) -> u64 {
        self.contents.as_ref().map_or(0, |contents| contents.records_count)
    }

    /// Visits the verified records after the first `skipped_count`, until `visit` returns `Break`.
    pub fn for_each_from(
        &self,
        root: &Path,
        mut skipped_count: u64,
        visit: &mut NumberedVisitor<'_>,
    ) -> Result<(), ToolError> {
        let counts = self.contents.iter().flat_map(|contents| &contents.counts);
        for (index, (file, count)) in self.files.iter().zip(counts).enumerate() {
            if skipped_count >= *count {
                skipped_count -= count;
                continue;
            }
            let mut reader = SegmentReader::new(root, &file.saved, offset(self.start));
            while let Some(fetched) = reader.next()? {
                let flow = fetched.for_each(|record| {
                    if !file.has(record) {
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

impl MomentFile {
    pub fn has_timestamp(&self, ms: i64) -> bool {
        self.until_ms.is_none_or(|until_ms| ms <= until_ms)
    }

    pub fn has(&self, record: &ConsumerRecord<'_>) -> bool {
        self.has_timestamp(record.timestamp.map_or(-1, |time| time.0))
    }
}

impl Contents {
    /// Adds the next file of a partition.
    pub fn append(&mut self, file: Contents) {
        self.records_count += file.records_count;
        self.counts.push(file.records_count);
        for (mark, count) in file.counts_before {
            *self.counts_before.entry(mark).or_default() += count;
        }
        self.deleted_count += file.deleted_count;
        self.bytes_len += file.bytes_len;
        self.has_null_key |= file.has_null_key;
        self.batch_bytes_max = self.batch_bytes_max.max(file.batch_bytes_max);
        self.times_ms = self.times_ms.take().into_iter().chain(file.times_ms).reduce(hull);
        self.schema_ids.extend(file.schema_ids);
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
