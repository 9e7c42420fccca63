//! Whether the disk under the data folder takes what the node has to write, and who wants to know when that changes.
//! Owns when a disk counts as full; must never know what the node does then.

use std::path::Path;

use tokio::sync::watch;

use crate::log::DataFolder;
use crate::os::{DiskSpace, disk_space, is_unwritable};
use crate::types::limits;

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

/// The disk's state, as of the last look.
#[derive(Clone, Debug)]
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

    pub(crate) fn note_compaction(&self, failure: Option<String>) {
        const NEEDS: &str = "it needs intact segments (check with 'klog log verify') and free space for one more (segment.bytes)";
        if self.compaction.send_if_modified(|known| std::mem::replace(known, failure.clone()).is_some() != known.is_some()) {
            match failure {
                Some(why) => tracing::error!(target: "klog::broker", "compaction failed and will be retried: {why}; {NEEDS}"),
                None => tracing::info!(target: "klog::broker", "compaction has recovered"),
            }
        }
    }

    /// Looks at it anew. That it `falters` is known to those who use it.
    pub(crate) fn look(&self, folder: &DataFolder, falters: bool) -> DiskState {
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
        let before = self.state();
        if self.state.send_if_modified(|known| std::mem::replace(known, state) != state) {
            log_change(folder.path(), before, state);
        }
        state
    }
}

/// Clients only see that their writes fail, so the log has to give the reason.
fn log_change(data: &Path, before: DiskState, state: DiskState) {
    let data = data.display();
    let line = match state {
        DiskState::Full => format!("the disk of {data} is full: writes are rejected or go to other nodes until space is freed"),
        DiskState::Failing => format!("the disk of {data} failed, or a log was deleted from it: fix the cause and restart the node"),
        DiskState::Unwritable => {
            format!(
                "{data} is not writable (read-only, owned by another user, or missing): \
                 writes are rejected or go to other nodes until this is fixed"
            )
        }
        DiskState::Faltering => {
            format!(
                "the disk of {data} is returning errors or stalling: \
                 other nodes take over leadership until it recovers, unless one of them is also unavailable"
            )
        }
        DiskState::Good if before == DiskState::Faltering => format!("the disk of {data} has recovered"),
        DiskState::Good if before == DiskState::Unwritable => format!("{data} is writable again"),
        DiskState::Good => format!("the disk of {data} has free space again"),
    };
    if state == DiskState::Good {
        tracing::info!(target: "klog::broker", "{line}");
    } else {
        tracing::error!(target: "klog::broker", "{line}");
    }
}

fn has_room(path: &Path, was_full: bool) -> bool {
    // A little more than what made it full, so that it does not come and go.
    let times = if was_full { 2 } else { 1 };
    let has_files = |space: DiskSpace| space.files_usable.is_none_or(|usable| times * limits::DISK_ROOM_FILES_MIN <= usable);
    // What cannot be asked, or has no size, is known by what it does.
    let told = disk_space(path).ok().filter(|space| 0 < space.bytes_total);
    told.is_none_or(|space| times * limits::DISK_ROOM_BYTES_MIN <= space.bytes_usable && has_files(space))
}
