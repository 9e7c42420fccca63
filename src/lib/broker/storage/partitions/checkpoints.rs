//! Reads and writes Kafka's checkpoint files: recovery points, log start offsets, high watermarks
//! and cleaner offsets.
//!
//! The files identify a partition by name only. The entries of a deleted partition must therefore
//! be removed before its name is reused.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use crate::broker::log::{Checkpoint, DataDir, DataDirError, Offsets, Shutdown};
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::storage::partition::{Activity, PartitionSet, ReplicaOffsets};
use crate::broker::telemetry::notices::{Notice, Notices};
use crate::os::is_disk_full;
use crate::types::{Offset, TopicName, TopicPartition};

use super::Table;
use super::start_markers::StartMarkers;

/// When more deleted topic names than this have accumulated, the files are rewritten and the names
/// are forgotten.
const DELETED_MAX: usize = 1_000;

/// The checkpoints of the previous run, and how it ended.
pub(super) struct CheckpointedOffsets {
    pub(super) shutdown: Shutdown,
    pub(super) recovery_points: Offsets,
    pub(super) starts: Offsets,
    pub(super) high_watermarks: Offsets,
    pub(super) cleaned: Offsets,
}

impl CheckpointedOffsets {
    /// Returns empty checkpoints, for logs that are created after startup.
    pub(super) fn empty() -> CheckpointedOffsets {
        let none = Offsets::new;
        CheckpointedOffsets {
            shutdown: Shutdown::Clean,
            recovery_points: none(),
            starts: none(),
            high_watermarks: none(),
            cleaned: none(),
        }
    }

    /// Returns a log's checkpointed high watermark, unless a power failure may have lost records
    /// below it.
    pub(super) fn committed(&self, tp: &TopicPartition) -> Option<Offset> {
        if self.shutdown == Shutdown::PowerLost {
            return None;
        }
        self.high_watermarks.get(tp).copied()
    }

    /// Returns the offset below which the log must have survived the previous shutdown.
    pub(super) fn durable_end(&self, tp: &TopicPartition) -> Offset {
        self.committed(tp).max(self.recovery_points.get(tp).copied()).unwrap_or(Offset::ZERO)
    }
}

/// Maintains the checkpoint files. A file is rewritten only if one of its offsets has changed.
pub(super) struct Checkpoints {
    dir: Arc<DataDir>,
    activity: Arc<Activity>,
    /// Held while files are written.
    state: Mutex<State>,
    /// Topics with removed logs that may still have entries. It has its own lock, so that deleting
    /// a topic does not wait for a long write.
    deleted: Mutex<BTreeSet<TopicName>>,
}

/// The checkpoint files, in the order in which they are written.
const FILES: [Checkpoint; 4] = [
    Checkpoint::RecoveryPoint,
    Checkpoint::LogStart,
    Checkpoint::HighWatermark,
    Checkpoint::Cleaned,
];

#[derive(Default)]
struct State {
    /// Set at shutdown. Any later periodic write would omit the closed logs and overwrite the final
    /// checkpoint.
    is_closed: bool,
    /// The table that `files` describes.
    table: Weak<Table>,
    /// In the order of [`FILES`].
    files: [FileContents; FILES.len()],
    /// The last run's entries for logs that this run has not opened, in the order of [`FILES`].
    unopened: [Offsets; FILES.len()],
    /// The log start offsets that the next start will find, in the checkpoint or in a marker of an
    /// earlier run.
    stored_starts: Offsets,
    start_markers: StartMarkers,
}

/// The intended contents of one checkpoint file.
#[derive(Default)]
struct FileContents {
    offsets: Offsets,
    is_written: bool,
}

impl FileContents {
    fn set(&mut self, tp: &TopicPartition, offset: Option<Offset>) {
        let previous = match offset {
            Some(offset) => self.offsets.insert(tp.clone(), offset),
            None => self.offsets.remove(tp),
        };
        self.is_written &= previous == offset;
    }
}

impl Checkpoints {
    pub(super) fn new(dir: Arc<DataDir>, activity: Arc<Activity>) -> Checkpoints {
        Checkpoints { dir, activity, state: Mutex::default(), deleted: Mutex::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.locked()
    }

    /// Reads the previous run's checkpoints. A malformed file is logged and replaced by an empty
    /// one.
    pub(super) fn read(&self, notices: &Notices) -> Result<CheckpointedOffsets, DataDirError> {
        let read = |which| match self.dir.read_checkpoint(which) {
            Err(error @ DataDirError::Malformed { .. }) => {
                notices.log_once(&Notice::InvalidCheckpoint(error));
                self.dir.write_checkpoint(which, &Offsets::new())?;
                Ok(Offsets::new())
            }
            read => read,
        };
        Ok(CheckpointedOffsets {
            shutdown: self.dir.shutdown(),
            recovery_points: read(Checkpoint::RecoveryPoint)?,
            starts: read(Checkpoint::LogStart)?,
            high_watermarks: read(Checkpoint::HighWatermark)?,
            cleaned: read(Checkpoint::Cleaned)?,
        })
    }

    /// Removes the entries of logs that are not present, in memory and on disk. A new log may take
    /// such a name, and this run may crash before its first checkpoint. The high watermarks of
    /// missing logs are kept, because they are the only evidence of the loss.
    pub(super) fn remove_absent(
        &self,
        checkpointed: &mut CheckpointedOffsets,
        scan: &DirectoryScan,
    ) -> Result<(), DataDirError> {
        for (which, offsets) in [
            (Checkpoint::RecoveryPoint, &mut checkpointed.recovery_points),
            (Checkpoint::LogStart, &mut checkpointed.starts),
            (Checkpoint::HighWatermark, &mut checkpointed.high_watermarks),
            (Checkpoint::Cleaned, &mut checkpointed.cleaned),
        ] {
            let count = offsets.len();
            offsets.retain(|tp, _| {
                scan.present.contains(tp)
                    || (which == Checkpoint::HighWatermark && scan.missing.contains(tp))
            });
            if offsets.len() < count {
                self.dir.write_checkpoint(which, offsets)?;
            }
        }
        Ok(())
    }

    /// Raises the log start offsets that the last run could not checkpoint because the disk was
    /// full.
    pub(super) fn apply_start_markers(
        &self,
        checkpointed: &mut CheckpointedOffsets,
        scan: &DirectoryScan,
    ) -> Result<(), DataDirError> {
        let mut state = self.state();
        // A clean shutdown has written the checkpoint.
        if checkpointed.shutdown != Shutdown::Clean {
            for tp in &scan.present {
                let marker = state.start_markers.find(&self.dir, tp);
                let marker = marker
                    .map_err(|source| DataDirError::Io { path: self.dir.partition(tp), source })?;
                if let Some(marked) = marker {
                    let start = checkpointed.starts.entry(tp.clone()).or_insert(marked);
                    *start = marked.max(*start);
                }
            }
        }
        state.stored_starts.clone_from(&checkpointed.starts);
        Ok(())
    }

    /// Keeps the last run's entries for a log that this run does not open.
    pub(super) fn keep_unopened(&self, tp: &TopicPartition, checkpointed: &CheckpointedOffsets) {
        let mut state = self.state();
        for (kept, checkpointed) in state.unopened.iter_mut().zip([
            &checkpointed.recovery_points,
            &checkpointed.starts,
            &checkpointed.high_watermarks,
            &checkpointed.cleaned,
        ]) {
            if let Some(offset) = checkpointed.get(tp) {
                kept.insert(tp.clone(), *offset);
            }
        }
    }

    /// Drops the entries of an unopened log that is no longer assigned to this node.
    pub(super) fn forget_unopened(&self, tp: &TopicPartition) {
        self.deleted(&tp.topic);
        let state = &mut *self.state();
        for (kept, file) in state.unopened.iter_mut().zip(&mut state.files) {
            kept.remove(tp);
            file.set(tp, None);
        }
    }

    /// Writes all files whose contents have changed.
    pub(super) fn write(&self, table: &Arc<Table>) -> Result<(), DataDirError> {
        self.write_changed(table, &FILES)
    }

    /// Writes the log start offsets and high watermarks. A replica that restarts with stale values
    /// would serve deleted records, or fewer records than consumers have seen, until its leader or
    /// followers update it.
    ///
    /// If this fails because the disk is full, the log start offsets have still been stored, as
    /// marker files.
    pub(super) fn write_offsets(&self, table: &Arc<Table>) -> Result<(), DataDirError> {
        self.write_changed(table, &[Checkpoint::LogStart, Checkpoint::HighWatermark])
    }

    fn write_changed(
        &self,
        table: &Arc<Table>,
        selected: &[Checkpoint],
    ) -> Result<(), DataDirError> {
        let state = &mut *self.state();
        if state.is_closed {
            return Ok(());
        }

        self.collect_offsets(state, table);
        if self.activity.has_panicked() {
            // A checkpoint without that partition would lose its offsets.
            return Err(self.error("a partition is offline after a panic".to_owned()));
        }

        for (which, file) in FILES
            .into_iter()
            .zip(&mut state.files)
            .filter(|(which, file)| selected.contains(which) && !file.is_written)
        {
            let written = self.dir.write_checkpoint(which, &file.offsets);
            match (which, written) {
                (Checkpoint::LogStart, Ok(())) => {
                    state.stored_starts.clone_from(&file.offsets);
                    state.start_markers.clear(&self.dir);
                }
                (Checkpoint::LogStart, Err(DataDirError::Io { path, source }))
                    if is_disk_full(&source) =>
                {
                    let stored =
                        state.start_markers.write(&self.dir, &file.offsets, &state.stored_starts);
                    stored.map_err(|error| {
                        self.error(format!(
                            "cannot store a log start offset on the full disk: {error}"
                        ))
                    })?;
                    return Err(DataDirError::Io { path, source });
                }
                (_, written) => written?,
            }
            file.is_written = true;
        }
        Ok(())
    }

    /// Updates the contents of the files from the partitions that are new or have changed.
    fn collect_offsets(&self, state: &mut State, table: &Arc<Table>) {
        let is_same_table = state.table.ptr_eq(&Arc::downgrade(table));
        let replica = |tp: &TopicPartition| {
            table.topic(tp.topic.as_str()).and_then(|topic| topic.partition(tp.partition.get()))
        };
        let mut changed = self.activity.members(PartitionSet::Changed);
        if !is_same_table {
            state.table = Arc::downgrade(table);
            for (file, unopened) in state.files.iter_mut().zip(&state.unopened) {
                let count = file.offsets.len();
                file.offsets.retain(|tp, _| replica(tp).is_some() || unopened.contains_key(tp));
                file.is_written &= file.offsets.len() == count;
                for (tp, offset) in unopened {
                    file.set(tp, Some(*offset));
                }
            }
            // Every open log has a high watermark entry, unless it is new.
            let [_, _, FileContents { offsets: known, .. }, _] = &state.files;
            changed.extend(table.partitions().filter(|it| !known.contains_key(it.tp())).cloned());
        }

        for partition in changed {
            // Skip a partition that is not in this table. It has been deleted, or belongs to a
            // later table, whose checkpoint must still find it changed.
            if replica(partition.tp()).is_some_and(|current| Arc::ptr_eq(current, &partition)) {
                let offsets = partition.take_offsets();
                for (which, file) in FILES.into_iter().zip(&mut state.files) {
                    file.set(partition.tp(), offsets.and_then(|offsets| entry(which, offsets)));
                }
            }
        }
    }

    fn error(&self, message: String) -> DataDirError {
        DataDirError::Io { path: self.dir.path().to_owned(), source: io::Error::other(message) }
    }

    /// Records that a log of this topic was removed.
    pub(super) fn deleted(&self, topic: &TopicName) {
        self.deleted.locked().insert(topic.clone());
    }

    /// Removes the entries of deleted logs with these topic names. Call it before creating the
    /// topics' logs. Otherwise the next start would apply an old log start offset to a new log and
    /// delete the records below it.
    pub(super) fn remove_stale_entries<'a>(
        &self,
        mut topics: impl Iterator<Item = &'a TopicName>,
        table: &Arc<Table>,
    ) -> Result<(), DataDirError> {
        let mut deleted = self.deleted.locked();
        if topics.any(|topic| deleted.contains(topic)) || deleted.len() > DELETED_MAX {
            self.write(table)?;
            deleted.clear();
        }
        Ok(())
    }

    /// Disables all writes except [`Checkpoints::write_last`].
    pub(super) fn close(&self) {
        self.state().is_closed = true;
    }

    /// Writes the final offsets of the closed logs. The caller must have synced everything below
    /// their recovery points.
    pub(super) fn write_last(
        &self,
        closed: &[(TopicPartition, ReplicaOffsets)],
    ) -> Result<(), DataDirError> {
        let state = &mut *self.state();
        state.files = Default::default();
        let files = Vec::from_iter(FILES.into_iter().zip(&state.unopened));
        crate::host::disk::together(&files, |&(which, unopened)| {
            let mut offsets = unopened.clone();
            offsets.extend(
                closed
                    .iter()
                    .filter_map(|(tp, offsets)| Some((tp.clone(), entry(which, *offsets)?))),
            );
            self.dir.write_checkpoint(which, &offsets)
        })?;
        state.start_markers.clear(&self.dir);
        Ok(())
    }
}

/// Returns a replica's entry in one file. The log start and cleaner checkpoints omit the offset 0.
fn entry(which: Checkpoint, offsets: ReplicaOffsets) -> Option<Offset> {
    match which {
        Checkpoint::HighWatermark => Some(offsets.high_watermark),
        Checkpoint::RecoveryPoint => Some(offsets.recovery_point),
        Checkpoint::LogStart => Some(offsets.start).filter(|start| *start > Offset::ZERO),
        Checkpoint::Cleaned => {
            Some(offsets.cleaned_to).filter(|cleaned_to| *cleaned_to > Offset::ZERO)
        }
    }
}

/// The result of [`Partitions::scan_directories`](super::Partitions::scan_directories).
pub(super) struct DirectoryScan {
    /// The assigned partitions that have a directory.
    pub(super) present: BTreeSet<TopicPartition>,
    /// The assigned partitions that have a checkpoint entry but a missing or emptied directory.
    pub(super) missing: BTreeSet<TopicPartition>,
}
