//! What a node notes of its logs for the next start, in Kafka's checkpoint files. They know a partition by its name alone.
//! Owns that nothing is noted of a log under a name that another one has by now; must never open or close a log.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::Table;
use crate::log::{Checkpoint, DataFolder, FolderError, Offsets, Shutdown};
use crate::types::{Offset, TopicName, TopicPartition};

/// So many names of deleted topics are remembered; with more, the notes are written anew without them.
const DELETED_MAX: usize = 1_000;

/// The offsets that the last run noted.
pub(super) struct Noted {
    pub(super) shutdown: Shutdown,
    pub(super) recovery: Offsets,
    pub(super) starts: Offsets,
    pub(super) marks: Offsets,
    pub(super) cleaned: Offsets,
}

impl Noted {
    /// Of logs that begin now there is nothing.
    pub(super) fn nothing() -> Noted {
        let none = Offsets::new;
        Noted { shutdown: Shutdown::Clean, recovery: none(), starts: none(), marks: none(), cleaned: none() }
    }

    /// How far a log was whole when the last run had ended, however it did.
    pub(super) fn whole_to(&self, tp: &TopicPartition) -> Offset {
        let committed = self.marks.get(tp).filter(|_| self.shutdown != Shutdown::PowerLost);
        committed.max(self.recovery.get(tp)).copied().unwrap_or(Offset::ZERO)
    }
}

/// See the file's head.
pub(super) struct Notes {
    folder: Arc<DataFolder>,
    /// Held while notes are written.
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The last ones are written: those of logs that are closed would take their place.
    is_closed: bool,
    /// The high watermarks that this run noted last.
    marks: Option<Offsets>,
    /// Topics of which logs are gone, and may still be noted.
    deleted: BTreeSet<TopicName>,
}

impl Notes {
    pub(super) fn new(folder: Arc<DataFolder>) -> Notes {
        Notes { folder, state: Mutex::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What the last run noted of the logs that are here. What it noted of others is forgotten, also on the disk: a log may begin under such a
    /// name, and this run may end before it notes anything.
    pub(super) fn read(&self, here: &BTreeSet<TopicPartition>) -> Result<Noted, FolderError> {
        let read = |which| -> Result<Offsets, FolderError> {
            let mut offsets = self.folder.read_checkpoint(which)?;
            let count = offsets.len();
            offsets.retain(|tp, _| here.contains(tp));
            if offsets.len() < count {
                self.folder.write_checkpoint(which, &offsets)?;
            }
            Ok(offsets)
        };
        Ok(Noted {
            shutdown: self.folder.shutdown(),
            recovery: read(Checkpoint::RecoveryPoint)?,
            starts: read(Checkpoint::LogStart)?,
            marks: read(Checkpoint::HighWatermark)?,
            cleaned: read(Checkpoint::Cleaned)?,
        })
    }

    /// Notes how far each log is on the disk and where it begins, so that the next start reads little again.
    pub(super) fn write(&self, table: &Table) -> Result<(), FolderError> {
        self.write_under(&self.state(), table)
    }

    fn write_under(&self, state: &State, table: &Table) -> Result<(), FolderError> {
        if state.is_closed {
            return Ok(());
        }
        let (mut recovery, mut starts, mut cleaned) = (Offsets::new(), Offsets::new(), Offsets::new());
        for partition in table.partitions() {
            let tp = partition.tp();
            if let Some((point, start, clean)) = partition.with_log(|log| (log.sealed_end(), log.start(), log.cleaned_to())) {
                if Offset::ZERO < clean {
                    cleaned.insert(tp.clone(), clean);
                }
                recovery.insert(tp.clone(), point);
                starts.insert(tp.clone(), start);
            }
        }
        self.folder.write_checkpoint(Checkpoint::RecoveryPoint, &recovery)?;
        self.folder.write_checkpoint(Checkpoint::LogStart, &starts)?;
        self.folder.write_checkpoint(Checkpoint::Cleaned, &cleaned)
    }

    /// Notes how far each log is committed, unless that is what was noted last. A replica that begins with its mark far back shows its
    /// readers less than they have seen until it hears more.
    pub(super) fn write_marks(&self, table: &Table) -> Result<(), FolderError> {
        self.write_marks_under(&mut self.state(), table)
    }

    fn write_marks_under(&self, state: &mut State, table: &Table) -> Result<(), FolderError> {
        let open = table.partitions().filter(|partition| partition.with_log(|_| ()).is_some());
        let marks: Offsets = open.map(|partition| (partition.tp().clone(), partition.high_watermark())).collect();
        if !state.is_closed && state.marks.as_ref() != Some(&marks) {
            self.folder.write_checkpoint(Checkpoint::HighWatermark, &marks)?;
            state.marks = Some(marks);
        }
        Ok(())
    }

    /// A log of this topic is gone.
    pub(super) fn deleted(&self, topic: &TopicName) {
        self.state().deleted.insert(topic.clone());
    }

    /// To be called before logs of these topics are made: what is noted of earlier ones under their names is forgotten. The next start would
    /// take it for theirs, and cut off all that lies below an earlier log's start.
    pub(super) fn make_way<'a>(&self, mut topics: impl Iterator<Item = &'a TopicName>, table: &Table) -> Result<(), FolderError> {
        let mut state = self.state();
        if topics.any(|topic| state.deleted.contains(topic)) || DELETED_MAX < state.deleted.len() {
            self.write_under(&state, table)?;
            self.write_marks_under(&mut state, table)?;
            state.deleted.clear();
        }
        Ok(())
    }

    /// Nothing is noted any more but by [`Notes::write_last`].
    pub(super) fn close(&self) {
        self.state().is_closed = true;
    }

    /// Notes all logs, as they were closed. What the recovery points vouch for is on the disk.
    pub(super) fn write_last(&self, recovery: &Offsets, starts: &Offsets, marks: &Offsets) -> Result<(), FolderError> {
        self.folder.write_checkpoint(Checkpoint::RecoveryPoint, recovery)?;
        self.folder.write_checkpoint(Checkpoint::LogStart, starts)?;
        self.folder.write_checkpoint(Checkpoint::HighWatermark, marks)
    }
}
