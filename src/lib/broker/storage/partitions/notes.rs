//! What a node notes of its logs for the next start, in Kafka's checkpoint files. They know a partition by its name alone.
//! Owns that nothing is noted of a log under a name that another one has by now; must never open or close a log.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::telemetry::notices::{Notice, Notices};
use crate::log::{Checkpoint, DataFolder, FolderError, Log, Offsets, Shutdown};
use crate::types::{Offset, TopicName, TopicPartition};

use super::Table;
use super::found::Sorted;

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

    /// How far a log was committed, unless a power cut may have taken some of that.
    pub(super) fn committed(&self, tp: &TopicPartition) -> Option<Offset> {
        self.marks.get(tp).copied().filter(|_| self.shutdown != Shutdown::PowerLost)
    }

    /// How far a log was whole when the last run had ended, however it did.
    pub(super) fn whole_to(&self, tp: &TopicPartition) -> Offset {
        self.committed(tp).max(self.recovery.get(tp).copied()).unwrap_or(Offset::ZERO)
    }
}

/// See the file's head.
pub(super) struct Notes {
    folder: Arc<DataFolder>,
    /// Held while notes are written.
    state: Mutex<State>,
    /// Topics of which logs are gone, and may still be noted. Apart, for topics come and go while thousands of others are written down.
    deleted: Mutex<BTreeSet<TopicName>>,
}

#[derive(Default)]
struct State {
    /// The last ones are written: those of logs that are closed would take their place.
    is_closed: bool,
    /// The high watermarks that this run noted last.
    marks: Option<Offsets>,
    /// The same of where the logs begin.
    starts: Option<Offsets>,
}

impl Notes {
    pub(super) fn new(folder: Arc<DataFolder>) -> Notes {
        Notes { folder, state: Mutex::default(), deleted: Mutex::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.locked()
    }

    /// What the last run noted. A file that makes no sense is told, and counts as empty.
    pub(super) fn read(&self, notices: &Notices) -> Result<Noted, FolderError> {
        let read = |which| match self.folder.read_checkpoint(which) {
            Err(error @ FolderError::Malformed { .. }) => {
                notices.log_once(&Notice::Checkpoint(error));
                self.folder.write_checkpoint(which, &Offsets::new()).map(|()| Offsets::new())
            }
            read => read,
        };
        Ok(Noted {
            shutdown: self.folder.shutdown(),
            recovery: read(Checkpoint::RecoveryPoint)?,
            starts: read(Checkpoint::LogStart)?,
            marks: read(Checkpoint::HighWatermark)?,
            cleaned: read(Checkpoint::Cleaned)?,
        })
    }

    /// Forgets what was noted of logs that are not here, also on the disk: a log may begin under such a name, and this run may end before it notes
    /// anything. The marks of those that are missing stay, for nothing else tells of the loss.
    pub(super) fn forget_others(&self, noted: &mut Noted, sorted: &Sorted) -> Result<(), FolderError> {
        for (which, offsets) in [
            (Checkpoint::RecoveryPoint, &mut noted.recovery),
            (Checkpoint::LogStart, &mut noted.starts),
            (Checkpoint::HighWatermark, &mut noted.marks),
            (Checkpoint::Cleaned, &mut noted.cleaned),
        ] {
            let count = offsets.len();
            offsets.retain(|tp, _| sorted.here.contains(tp) || (which == Checkpoint::HighWatermark && sorted.missing.contains(tp)));
            if offsets.len() < count {
                self.folder.write_checkpoint(which, offsets)?;
            }
        }
        Ok(())
    }

    /// Notes everything, so that the next start reads little again.
    pub(super) fn write(&self, table: &Table) -> Result<(), FolderError> {
        let state = &mut *self.state();
        if state.is_closed {
            return Ok(());
        }
        self.folder.write_checkpoint(Checkpoint::RecoveryPoint, &self.offsets_of(table, Log::sealed_end)?)?;
        self.write_marks_under(state, table)?;
        self.write_cleaned(self.offsets_of(table, Log::cleaned_to)?)
    }

    /// Collects one offset of each open log. Fails after a partition has panicked: a checkpoint without it would lose its offsets.
    fn offsets_of(&self, table: &Table, offset: fn(&Log) -> Offset) -> Result<Offsets, FolderError> {
        let offsets = table.partitions().filter_map(|partition| Some((partition.tp().clone(), partition.with_log(offset)?))).collect();
        if table.has_panicked() {
            return Err(FolderError::Io {
                path: self.folder.path().to_owned(),
                source: io::Error::other("a partition is offline after a panic"),
            });
        }
        Ok(offsets)
    }

    fn write_cleaned(&self, mut cleaned: Offsets) -> Result<(), FolderError> {
        cleaned.retain(|_, to| Offset::ZERO < *to);
        self.folder.write_checkpoint(Checkpoint::Cleaned, &cleaned)
    }

    /// Notes where each log begins and how far it is committed, unless that is what was noted last. A replica that begins with either far back
    /// shows its readers what was deleted, or less than they have seen, until it hears more.
    pub(super) fn write_marks(&self, table: &Table) -> Result<(), FolderError> {
        self.write_marks_under(&mut self.state(), table)
    }

    fn write_marks_under(&self, state: &mut State, table: &Table) -> Result<(), FolderError> {
        let open = table.partitions().filter(|partition| partition.with_log(|_| ()).is_some());
        let marks: Offsets = open.map(|partition| (partition.tp().clone(), partition.high_watermark())).collect();
        let starts = self.offsets_of(table, Log::start)?;
        for (which, last, now) in [(Checkpoint::LogStart, &mut state.starts, starts), (Checkpoint::HighWatermark, &mut state.marks, marks)]
        {
            if !state.is_closed && last.as_ref() != Some(&now) {
                self.folder.write_checkpoint(which, &now)?;
                *last = Some(now);
            }
        }
        Ok(())
    }

    /// A log of this topic is gone.
    pub(super) fn deleted(&self, topic: &TopicName) {
        self.deleted.locked().insert(topic.clone());
    }

    /// To be called before logs of these topics are made: what is noted of earlier ones under their names is forgotten. The next start would
    /// take it for theirs, and cut off all that lies below an earlier log's start.
    pub(super) fn make_way<'a>(&self, mut topics: impl Iterator<Item = &'a TopicName>, table: &Table) -> Result<(), FolderError> {
        let mut deleted = self.deleted.locked();
        if topics.any(|topic| deleted.contains(topic)) || DELETED_MAX < deleted.len() {
            self.write(table)?;
            deleted.clear();
        }
        Ok(())
    }

    /// Nothing is noted any more but by [`Notes::write_last`].
    pub(super) fn close(&self) {
        self.state().is_closed = true;
    }

    /// Notes all logs, as they were closed. What the recovery points vouch for is on the disk.
    pub(super) fn write_last(&self, recovery: &Offsets, starts: &Offsets, marks: &Offsets, cleaned: Offsets) -> Result<(), FolderError> {
        self.folder.write_checkpoint(Checkpoint::RecoveryPoint, recovery)?;
        self.folder.write_checkpoint(Checkpoint::LogStart, starts)?;
        self.folder.write_checkpoint(Checkpoint::HighWatermark, marks)?;
        self.write_cleaned(cleaned)
    }
}
