//! Reads the pieces of a moment, and numbers their records.
//!
//! A restore writes the records of a partition at consecutive offsets. So the number of records
//! before a source offset translates it.

use std::collections::BTreeSet;
use std::num::NonZero;
use std::ops::Range;

use super::segment::DataFiles;
use super::selected::{Contents, Filter, MomentPartition, MomentTopic};
use crate::client::{ConsumerRecord, Header, StoredBatch};
use crate::os::map_in_threads;
use crate::registry::archive::Archive;
use crate::registry::serdes::RecordPart;
use crate::tools::ToolError;
use crate::tools::write::target::{id_header, schema_id};
use crate::types::Offset;

/// A thread takes consecutive pieces until they have this size.
const TASK_BYTES: u64 = 16 << 20;

/// How closely a verification looks. Both compare every checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// It trusts the header of each batch, so its oldest timestamp may be too late.
    Batches,
    /// It decompresses each batch.
    Records,
}

/// The verification of consecutive pieces.
struct Task<'a> {
    files: &'a DataFiles,
    /// The index of the partition.
    index: usize,
    partition: &'a MomentPartition,
    pieces: Range<usize>,
    /// The sorted offsets that need a translation.
    marks: &'a [i64],
    depth: Depth,
    salvages: bool,
    known_ids: &'a BTreeSet<i32>,
}

impl MomentTopic {
    /// Verifies the partitions that have no contents yet. `salvages` leaves out what is damaged.
    pub(super) fn verify(
        &mut self,
        (files, schemas): (&DataFiles, &Archive),
        depth: Depth,
        salvages: bool,
    ) -> Result<(), ToolError> {
        // A compacted topic rejects a record without a key.
        let depth = if self.is_compacted() { Depth::Records } else { depth };
        for partition in self.partitions.iter_mut().filter(|it| it.contents.is_none()) {
            partition.find_uncommitted(files, salvages)?;
        }
        let mut marks = Vec::from_iter(self.partitions.iter().map(|it| vec![it.written_end]));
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
        let mut tasks = Vec::new();
        for (index, partition) in self.partitions.iter().enumerate() {
            if partition.contents.is_some() {
                continue;
            }
            let marks = marks[index].as_slice();
            for pieces in partition.split(files) {
                let task =
                    Task { files, index, partition, pieces, marks, depth, salvages, known_ids };
                tasks.push(task);
            }
        }
        let threads_count = std::thread::available_parallelism().map_or(1, NonZero::get);
        let results = map_in_threads(&tasks, threads_count, &|task| {
            Ok::<_, ToolError>((task.index, task.run()?))
        })?;

        for partition in &mut self.partitions {
            partition.contents.get_or_insert_default();
        }
        for (index, contents) in results {
            self.partitions[index].contents.get_or_insert_default().append(contents);
        }
        Ok(())
    }
}

impl MomentPartition {
    /// Finds the first transaction of each producer whose marker is after the moment, or not saved.
    fn find_uncommitted(&mut self, files: &DataFiles, salvages: bool) -> Result<(), ToolError> {
        let mut uncommitted = self.open.clone();
        let mut late = BTreeSet::new();
        let (first, until_ms) = self.cut.unwrap_or((self.pieces.len(), 0));
        for piece in self.pieces[first..].iter().filter(|piece| files.of(piece).whole.is_none()) {
            let mut reader = files.read(&self.tp, piece, Offset::ZERO);
            reader.salvages = salvages;
            while let Some(fetched) = reader.next()? {
                for batch in fetched.with_markers().stored_batches() {
                    let header = *batch?.view().header();
                    let id = header.producer_id;
                    if !header.attributes.is_transactional() || late.contains(&id) {
                        continue;
                    }
                    if !header.attributes.is_control() {
                        uncommitted.entry(id).or_insert(header.base_offset);
                    } else if header.max_timestamp <= until_ms {
                        uncommitted.remove(&id);
                    } else {
                        late.insert(id);
                    }
                }
            }
        }
        self.uncommitted = uncommitted;
        Ok(())
    }

    /// Divides the indexes of the pieces into tasks.
    fn split(&self, files: &DataFiles) -> Vec<Range<usize>> {
        let mut ranges = Vec::new();
        let mut first = 0;
        let mut bytes_len = 0;
        for (index, piece) in self.pieces.iter().enumerate() {
            bytes_len += files.of(piece).len_of(piece);
            if bytes_len >= TASK_BYTES || index + 1 == self.pieces.len() {
                ranges.push(first..index + 1);
                first = index + 1;
                bytes_len = 0;
            }
        }
        ranges
    }
}

impl Task<'_> {
    fn run(&self) -> Result<Contents, ToolError> {
        let mut contents = Contents::default();
        let mut marks = self.marks;
        for index in self.pieces.clone() {
            let piece = &self.partition.pieces[index];
            let file = self.files.of(piece);
            let stored_count = u64::from(piece.records_count);
            // Its file may be gone.
            if piece.end <= self.partition.start {
                contents.deleted_count += if file.has_tombstones() { 0 } else { stored_count };
                continue;
            }
            // A new tombstone follows the records before the end, whatever its offset is.
            let first = if file.has_tombstones() { piece.end - 1 } else { self.start_of(index) };
            pass_marks(&mut marks, first, &mut contents);
            let earlier_count = contents.records_count;
            if self.partition.skips_written
                && piece.end <= self.partition.written_end
                && first >= self.partition.start
                && marks.first().is_none_or(|mark| *mark >= piece.end)
                && file.whole.as_ref().is_none_or(|it| !it.has_tombstones && !it.is_overcounted)
            {
                contents.records_count += stored_count;
                contents.bytes_len += file.len_of(piece);
                continue;
            }
            self.read(index, &mut marks, &mut contents)?;
            let count = contents.records_count - earlier_count;
            if count != stored_count {
                contents.counts.insert(index, count);
            }
        }
        pass_marks(&mut marks, i64::MAX, &mut contents);
        Ok(contents)
    }

    /// Returns an offset that no record of a piece precedes.
    fn start_of(&self, index: usize) -> i64 {
        let pieces = &self.partition.pieces;
        let previous_end = pieces[..index].last().map_or(0, |previous| previous.end);
        previous_end.max(self.files.of(&pieces[index]).start)
    }

    fn read(
        &self,
        index: usize,
        marks: &mut &[i64],
        contents: &mut Contents,
    ) -> Result<(), ToolError> {
        let piece = &self.partition.pieces[index];
        let file = self.files.of(piece);
        let start = self.partition.start.max(file.start);
        let filter = self.partition.filter(self.files, index);
        let mut reader = self.files.read(&self.partition.tp, piece, Offset::ZERO);
        reader.salvages = self.salvages;
        while let Some(fetched) = reader.next()? {
            for batch in fetched.stored_batches() {
                let batch = batch?;
                let records_count = contents.records_count;
                let bytes_len = batch.view().bytes().len();
                if marks.first().is_some_and(|mark| *mark < batch.offsets().end.get())
                    || batch.view().header().base_offset < start
                    || !self.add_whole(&batch, filter, contents)
                {
                    for record in batch.decompress()?.records() {
                        let record = record?;
                        pass_marks(marks, record.offset.get(), contents);
                        if record.offset.get() < start {
                            contents.deleted_count += u64::from(!file.has_tombstones());
                        } else if filter.has_record(&record) {
                            self.add_record(&record, contents);
                        }
                    }
                }
                if contents.records_count > records_count {
                    contents.bytes_len += bytes_len as u64;
                    contents.batch_bytes_max = contents.batch_bytes_max.max(bytes_len);
                }
            }
        }
        if let Some(damage) = reader.damage {
            contents.damaged.insert(index, damage.message);
        }
        Ok(())
    }

    /// Counts a batch by its header. Returns false if that is not enough.
    fn add_whole(
        &self,
        batch: &StoredBatch<'_>,
        filter: Filter<'_>,
        contents: &mut Contents,
    ) -> bool {
        let header = *batch.view().header();
        let newest_ms = *batch.timestamp_bounds().end();
        let producer_id = header.attributes.is_transactional().then_some(header.producer_id);
        if self.depth == Depth::Records || !filter.has(header.base_offset, newest_ms, producer_id) {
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

/// Notes the present count for the marks up to an offset, and removes them.
fn pass_marks(marks: &mut &[i64], offset: i64, contents: &mut Contents) {
    while let [mark, rest @ ..] = *marks
        && *mark <= offset
    {
        contents.counts_before.insert(*mark, contents.records_count);
        *marks = rest;
    }
}
