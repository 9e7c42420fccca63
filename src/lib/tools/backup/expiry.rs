//! Deletes what no moment after a given time needs.
//!
//! The last run before that time becomes a base, which has its state and the pieces that count in
//! it. Small pieces move to a file for each topic, so that one topic keeps no other's records alive,
//! and the pieces of a partition become one.

use std::collections::{BTreeMap, BTreeSet};

use super::directory::DirectoryWriter;
use super::format::{DataFile, PartitionOffsets, Piece, Run, SavedTopic, State, TopicKey};
use super::segment::{DataFiles, SegmentWriter, SeriesKey};
use crate::tools::ToolError;
use crate::types::{Offset, TopicPartition};

/// The runs that a new base replaces.
#[derive(Default)]
struct Expired {
    /// The last of them, without its contents.
    last: Run,
    state: State,
    files: DataFiles,
    pieces: BTreeMap<SeriesKey, Vec<Piece>>,
    expired_ends: PartitionOffsets,
}

/// Keeps the moments from `cutoff_ms` on. A new base is written only if it is `step_ms` later than
/// the present one. Returns whether there is one. Fails after the commit if it has found damage.
pub(super) fn expire(
    writer: &DirectoryWriter,
    cutoff_ms: i64,
    step_ms: i64,
) -> Result<bool, ToolError> {
    let directory = &writer.directory;
    let base = directory.bases()?[0];
    let mut due_ms = 0;
    let mut expired = Expired::default();
    expired.files.root.clone_from(&directory.path);
    let mut incomplete = Vec::new();
    let mut latest = BTreeMap::new();
    let mut is_kept = false;
    for run in directory.runs(base) {
        let run = run.map_err(|broken| broken.error)?;
        if run.number == base {
            writer.remove_replaced(&run)?;
            due_ms = run.time_ms.saturating_add(step_ms);
            if due_ms > cutoff_ms {
                return Ok(false);
            }
        }
        latest.extend(run.changes.topics.clone());
        is_kept |= run.time_ms > cutoff_ms;
        if is_kept {
            continue;
        }
        let is_complete = run.is_complete;
        incomplete.push(run);
        if is_complete {
            for run in incomplete.drain(..) {
                expired.add(run);
            }
        }
    }
    // After the last run that has changed anything, no better base can come.
    let is_last = expired.last.number == directory.manifest.runs_count;
    if expired.last.number == base || (expired.last.time_ms < due_ms && !is_last) {
        return Ok(false);
    }

    expired.forget_deleted(&latest);
    let (mut base, damage) = expired.into_base(SegmentWriter::new(writer.partial_dir()))?;
    writer.commit_base(&mut base)?;
    writer.remove_replaced(&base)?;
    let hint = "the next run saves its partitions afresh, if the cluster still has those records";
    damage.map_or(Ok(true), |error| Err(error.hint(hint)))
}

impl Expired {
    fn add(&mut self, mut run: Run) {
        self.state.apply(std::mem::take(&mut run.changes));
        for (key, saved) in self.files.add(&mut run) {
            self.pieces.entry(key).or_default().extend(saved.pieces);
        }
        self.expired_ends.append(&mut run.expired_ends);
        self.last = run;
    }

    /// Only the key of a deleted topic stays, so that its generation is not used again.
    fn forget_deleted(&mut self, latest: &BTreeMap<TopicKey, SavedTopic>) {
        for (key, topic) in &mut self.state.topics {
            // A broker with stale metadata can deny a topic that a later run finds again.
            if topic.is_deleted && latest.get(key) == Some(&*topic) {
                topic.partitions.clear();
                self.state.configs.remove(key);
                self.state.groups.remove(key);
                self.expired_ends.remove(key);
            }
        }
    }

    /// Also returns the first damage in the pieces that it has read.
    fn into_base(
        mut self,
        mut writer: SegmentWriter,
    ) -> Result<(Run, Option<ToolError>), ToolError> {
        let mut expired_ends = std::mem::take(&mut self.expired_ends);
        let mut damage = None;
        let mut topic = None;
        for (key, pieces) in &self.pieces {
            let partition = self.state.partition(&key.topic, key.partition);
            let Some(partition) = partition.filter(|it| it.series == key.series) else { continue };
            if topic.replace(&key.topic) != Some(&key.topic) {
                writer.end_shared_file();
            }
            let tp = key.topic.tp(key.partition);
            for piece in pieces {
                let file = self.files.of(piece);
                if piece.end <= partition.log_start {
                    if piece.records_count > 0 {
                        let ends = expired_ends.entry(key.topic.clone()).or_default();
                        ends.insert(key.partition, piece.end);
                    }
                } else if !file.is_shared {
                    writer.keep(key, file, *piece);
                } else if let Err(error) = self.check(&tp, piece) {
                    // It stays as it is, for a restore to salvage.
                    writer.keep(key, &DataFile { is_damaged: true, ..file.clone() }, *piece);
                    damage.get_or_insert(error);
                } else {
                    self.copy((key, &tp), piece, &mut writer)?;
                }
            }
        }

        let mut base = Run {
            number: self.last.number,
            previous_checksum: self.last.checksum,
            since_ms: self.last.since_ms,
            time_ms: self.last.time_ms,
            is_complete: true,
            changes: self.state,
            expired_ends,
            ..Run::default()
        };
        writer.finish(&mut base);
        for file in &mut base.data {
            // The next base must not copy them again.
            file.is_shared = false;
        }
        let kept = BTreeSet::from_iter(base.data.iter().map(|file| &file.path));
        let paths = self.files.list.into_iter().map(|file| file.path);
        base.obsolete = paths.filter(|path| !kept.contains(path)).collect();
        Ok((base, damage))
    }

    fn check(&self, tp: &TopicPartition, piece: &Piece) -> Result<(), ToolError> {
        let mut reader = self.files.read(tp, piece, Offset::ZERO);
        while reader.next()?.is_some() {}
        Ok(())
    }

    fn copy(
        &self,
        (key, tp): (&SeriesKey, &TopicPartition),
        piece: &Piece,
        writer: &mut SegmentWriter,
    ) -> Result<(), ToolError> {
        let mut reader = self.files.read(tp, piece, Offset::ZERO);
        while let Some(fetched) = reader.next()? {
            let fetched = fetched.with_markers();
            let mut batches = Vec::new();
            for batch in fetched.stored_batches() {
                batches.push(batch?.view());
            }
            writer.append((key, None), 0, &batches)?;
        }
        Ok(())
    }
}
