//! Reads the files of a moment, and numbers their records.
//!
//! A restore writes the records of a partition at consecutive offsets. So the number of records
//! before a source offset translates it.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZero;
use std::ops::{ControlFlow, RangeInclusive};
use std::path::Path;

use super::format::{FileKind, offset};
use super::moment::{MomentFile, MomentPartition, MomentTopic};
use super::segment::SegmentReader;
use crate::client::{ConsumerRecord, Header, StoredBatch};
use crate::os::map_in_threads;
use crate::registry::archive::Archive;
use crate::registry::serdes::RecordPart;
use crate::tools::ToolError;
use crate::tools::write::target::{id_header, schema_id};

/// How closely a verification looks. Both compare every checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// It trusts the header of each batch, so its oldest timestamp may be too late.
    Batches,
    /// It decompresses each batch.
    Records,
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
    pub batch_bytes_max: usize,
    times_ms: Option<RangeInclusive<i64>>,
    /// The saved schemas that the records name. Only [`Depth::Records`] finds all.
    pub schema_ids: BTreeSet<i32>,
}

/// The verification of one file.
struct FileCheck<'a> {
    index: usize,
    file: &'a MomentFile,
    start: i64,
    /// The sorted offsets of the groups.
    marks: &'a [i64],
    depth: Depth,
    known_ids: &'a BTreeSet<i32>,
}

impl MomentTopic {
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

    /// Verifies the partitions that have no contents yet.
    pub(super) fn verify(
        &mut self,
        root: &Path,
        depth: Depth,
        schemas: &Archive,
    ) -> Result<(), ToolError> {
        let mut marks = vec![Vec::new(); self.partitions.len()];
        for (partition, (offset, _)) in self.groups.values().flat_map(|group| &group.offsets) {
            if let Some(marks) = marks.get_mut(*partition as usize) {
                marks.push(*offset);
            }
        }
        for marks in &mut marks {
            marks.sort_unstable();
            marks.dedup();
        }
        let known_ids = &if depth == Depth::Records { schemas.ids() } else { BTreeSet::new() };
        let mut checks = Vec::new();
        for (index, partition) in
            self.partitions.iter().enumerate().filter(|(_, it)| it.contents.is_none())
        {
            let (start, marks) = (partition.start, marks[index].as_slice());
            checks.extend(partition.files.iter().map(|file| FileCheck {
                index,
                file,
                start,
                marks,
                depth,
                known_ids,
            }));
        }
        let threads_count = std::thread::available_parallelism().map_or(1, NonZero::get);
        let files = map_in_threads(&checks, threads_count, &|check| {
            Ok::<_, ToolError>((check.index, check.run(root)?))
        })?;

        for partition in &mut self.partitions {
            partition.contents.get_or_insert_default();
        }
        for (index, file) in files {
            self.partitions[index].contents.get_or_insert_default().append(file);
        }
        Ok(())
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

impl FileCheck<'_> {
    fn run(&self, root: &Path) -> Result<Contents, ToolError> {
        let saved = &self.file.saved;
        let mut contents = Contents::default();
        if saved.kind == FileKind::Records
            && saved.end <= self.start
            && self.depth == Depth::Batches
        {
            contents.deleted_count = saved.records_count;
            return Ok(contents);
        }
        // A new tombstone follows the records before the end, whatever its offset is.
        let marks = if saved.kind == FileKind::Records { self.marks } else { &[] };
        let mut marks = marks.iter().copied().peekable();
        let mut reader = SegmentReader::new(root, saved, offset(0));
        while let Some(fetched) = reader.next()? {
            for batch in fetched.stored_batches() {
                let batch = batch?;
                let records_count = contents.records_count;
                let bytes_len = batch.view().bytes().len();
                if marks.peek().is_some_and(|mark| *mark < batch.offsets().end.get())
                    || !self.add_whole(&batch, &mut contents)
                {
                    for record in batch.decompress()?.records() {
                        let record = record?;
                        while let Some(mark) = marks.next_if(|mark| *mark <= record.offset.get()) {
                            contents.counts_before.insert(mark, contents.records_count);
                        }
                        self.add_record(&record, &mut contents);
                    }
                }
                if contents.records_count > records_count {
                    contents.bytes_len += bytes_len as u64;
                    contents.batch_bytes_max = contents.batch_bytes_max.max(bytes_len);
                }
            }
        }
        let is_after = |mark: &&i64| saved.kind == FileKind::Records || **mark >= saved.end;
        for mark in self.marks.iter().filter(is_after) {
            contents.counts_before.entry(*mark).or_insert(contents.records_count);
        }
        Ok(contents)
    }

    /// Counts a batch by its header. Returns false if that is not enough.
    fn add_whole(&self, batch: &StoredBatch<'_>, contents: &mut Contents) -> bool {
        let header = *batch.view().header();
        let newest_ms = *batch.timestamp_bounds().end();
        if self.depth == Depth::Records
            || header.base_offset < self.start.max(self.file.saved.start)
            || !self.file.has_timestamp(newest_ms)
        {
            return false;
        }
        contents.records_count += u64::from(header.records_count.unsigned_abs());
        let is_base_first =
            !header.attributes.has_delete_horizon() && *batch.timestamp_bounds().start() < 0;
        contents.add_time(if is_base_first { header.base_timestamp } else { header.max_timestamp });
        contents.add_time(header.max_timestamp);
        true
    }

    fn add_record(&self, record: &ConsumerRecord<'_>, contents: &mut Contents) {
        if record.offset.get() < self.start {
            contents.deleted_count += u64::from(self.file.saved.kind == FileKind::Records);
            return;
        }
        if !self.file.has(record) {
            return;
        }
        contents.records_count += 1;
        contents.add_time(record.timestamp.map_or(-1, |time| time.0));
        if self.known_ids.is_empty() {
            return;
        }
        let headers: Vec<Header<'_>> = record.headers.collect();
        for (part, bytes) in [(RecordPart::Key, record.key), (RecordPart::Value, record.value)] {
            let id = schema_id(bytes, id_header(&headers, part));
            contents.schema_ids.extend(id.filter(|id| self.known_ids.contains(id)));
        }
    }
}

impl Contents {
    /// Adds the next file of a partition.
    fn append(&mut self, file: Contents) {
        self.records_count += file.records_count;
        self.counts.push(file.records_count);
        for (mark, count) in file.counts_before {
            *self.counts_before.entry(mark).or_default() += count;
        }
        self.deleted_count += file.deleted_count;
        self.bytes_len += file.bytes_len;
        self.batch_bytes_max = self.batch_bytes_max.max(file.batch_bytes_max);
        self.times_ms = self.times_ms.take().into_iter().chain(file.times_ms).reduce(hull);
        self.schema_ids.extend(file.schema_ids);
    }

    /// Ignores the timestamp of a record that has none.
    fn add_time(&mut self, ms: i64) {
        if ms >= 0 {
            self.times_ms =
                Some(self.times_ms.take().map_or(ms..=ms, |times| hull(times, ms..=ms)));
        }
    }
}

fn hull(one: RangeInclusive<i64>, other: RangeInclusive<i64>) -> RangeInclusive<i64> {
    *one.start().min(other.start())..=*one.end().max(other.end())
}
