//! Whether the disk under the data folder takes what the node has to write, and who wants to know when that changes.
//! Owns when a disk counts as full; must never know what the node does then.

use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::time::Instant;

use tokio::sync::watch;

use crate::log::DataFolder;
use crate::os::{DiskSpace, disk_space, is_of_disk, is_unwritable};
use crate::types::{TopicPartition, limits};

/// How the disk does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskState {
    /// It has room.
    Good,
    /// It has less room, or fewer inodes, than records and the files beside them need.
    Full,
    /// The data folder takes no files: it is read-only, not the node's own, or gone.
    Unwritable,
    /// It failed to keep something that was written: the node trusts it again after a new start.
    Failing,
    /// It gives errors again and again, or a sync that somebody waits for does not end. That may pass.
    Faltering,
}

/// The errors that the disk itself has given lately, by partition.
#[derive(Debug, Default)]
pub(super) struct Errors(HashMap<TopicPartition, Streak>);

/// Errors that came one soon after the other.
#[derive(Clone, Copy, Debug)]
struct Streak {
    first: Instant,
    last: Instant,
}

impl Streak {
    fn is_long(self) -> bool {
        self.first + limits::DISK_ERRORS_FOR <= self.last
    }

    fn is_over(self, now: Instant) -> bool {
        self.last + if self.is_long() { limits::DISK_ERRORS_OVER_AFTER } else { limits::DISK_ERRORS_APART_MAX } <= now
    }
}

impl Errors {
    /// Counts an error, if it is the disk's own. What is lacking, or is forbidden, may be so on all nodes alike.
    pub fn note(&mut self, tp: &TopicPartition, error: &io::Error, now: Instant) {
        if is_of_disk(error) {
            let first = self.0.get(tp).filter(|streak| !streak.is_over(now)).map_or(now, |streak| streak.first);
            self.0.insert(tp.clone(), Streak { first, last: now });
        }
    }

    /// The partitions for which they have gone on for some time, and are not over.
    pub fn going_on(&mut self, now: Instant) -> Vec<TopicPartition> {
        self.0.retain(|_, streak| !streak.is_over(now));
        self.0.iter().filter(|(_, streak)| streak.is_long()).map(|(tp, _)| tp.clone()).collect()
    }
}

/// The disk's state, as of the last look.
#[derive(Debug)]
pub struct Disk {
    state: watch::Sender<DiskState>,
    compaction: watch::Sender<Option<String>>,
}

impl Default for Disk {
    fn default() -> Disk {
        Disk { state: watch::Sender::new(DiskState::Good), compaction: watch::Sender::new(None) }
    }
}

impl Disk {
    /// How it did at the last look.
    pub fn state(&self) -> DiskState {
        *self.state.borrow()
    }

    /// For who wants to hear of changes.
    pub fn watch(&self) -> watch::Receiver<DiskState> {
        self.state.subscribe()
    }

    /// For who wants to hear when compaction begins to fail, and why, and when it works again (`None`).
    pub fn watch_compaction(&self) -> watch::Receiver<Option<String>> {
        self.compaction.subscribe()
    }

    pub(super) fn note_compaction(&self, failure: Option<String>) {
        self.compaction.send_if_modified(|known| std::mem::replace(known, failure).is_some() != known.is_some());
    }

    /// Looks at it anew. That it `falters` is known to those who use it.
    pub(super) fn look(&self, folder: &DataFolder, falters: bool) -> DiskState {
        let state = if folder.is_failing() {
            DiskState::Failing
        } else if is_unwritable(folder.path()) || folder.check_in_place().is_err() {
            DiskState::Unwritable
        } else if !has_room(folder.path(), self.state() == DiskState::Full) {
            DiskState::Full
        } else if falters {
            DiskState::Faltering
        } else {
            DiskState::Good
        };
        self.state.send_if_modified(|known| std::mem::replace(known, state) != state);
        state
    }
}

fn has_room(path: &Path, was_full: bool) -> bool {
    // A little more than what made it full, so that it does not come and go.
    let times = if was_full { 2 } else { 1 };
    let has_files = |space: DiskSpace| space.files_usable.is_none_or(|usable| times * limits::DISK_ROOM_FILES_MIN <= usable);
    // What cannot be asked is known by what it does.
    disk_space(path).map_or(true, |space| times * limits::DISK_ROOM_BYTES_MIN <= space.bytes_usable && has_files(space))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use nix::errno::Errno;

    use super::*;

    #[test]
    fn only_errors_of_the_disk_that_go_on_count() {
        let (began, tp) = (Instant::now(), crate::log::partition_of(Path::new("t-0")).expect("a name"));
        for (errno, seconds, asked_at, go_on) in [
            (Errno::EIO, &[0, 1, 2][..], 3, false),
            (Errno::EIO, &[0, 2, 4], 18, true),
            (Errno::EIO, &[0, 2, 4], 19, false),
            (Errno::EIO, &[0, 2, 4, 18], 19, true),
            (Errno::EIO, &[0, 3, 6, 9], 9, false),
            (Errno::EMFILE, &[0, 2, 4], 4, false),
        ] {
            let (mut errors, at) = (Errors::default(), |second: u64| began + Duration::from_secs(second));
            seconds.iter().for_each(|second| errors.note(&tp, &errno.into(), at(*second)));
            assert_eq!(errors.going_on(at(asked_at)).contains(&tp), go_on, "{errno} at {seconds:?}, asked at {asked_at}");
        }
    }
}
