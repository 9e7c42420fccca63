//! Reads the files of a moment, and numbers their records.
//!
//! A restore writes the records of a partition at consecutive offsets. So the number of records
//! before a source offset translates it.

use std::collections::BTreeSet;
use std::num::NonZero;
use std::path::Path;

use super::format::{FileKind, offset};
use super::segment::SegmentReader;
use super::selected::{Contents, MomentFile, MomentTopic};
use crate::client::{ConsumerRecord, Header, StoredBatch};
use crate::os::map_in_threads;
use crate::registry::archive::Archive;
use crate::registry::serdes::RecordPart;
use crate::tools::ToolError;
use crate::tools::admin::topic_config::CLEANUP_POLICY;
use crate::tools::write::target::{id_header, schema_id};

/// How closely a verification looks. Both compare every checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// It trusts the header of each batch, so its oldest timestamp may be too late.
    Batches,
    /// It decompresses each batch.
    Records,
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
    /// Verifies the partitions that have no contents yet.
    pub(super) fn verify(
        &mut self,
        root: &Path,
        depth: Depth,
        schemas: &Archive,
    ) -> Result<(), ToolError> {
        // A compacted topic rejects a record without a key.
        let is_compacted =
            self.configs.get(CLEANUP_POLICY).is_some_and(|it| it.contains("compact"));
        let depth = if is_compacted { Depth::Records } else { depth };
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
            let start = partition.start;
            let marks = marks[index].as_slice();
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

impl FileCheck<'_> {
    fn run(&self, root: &Path) -> Result<Contents, ToolError> {
        let saved = &self.file.saved;
        let mut contents = Contents::default();
        if saved.kind == FileKind::Records
            && saved.end <= self.start
            && saved.start <= saved.base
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
        contents.has_null_key |= record.key.is_none();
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
