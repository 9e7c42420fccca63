//! Tracks the health of the disk that holds the data directory, and publishes changes to
//! subscribers.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::watch;

use crate::broker::log::DataDir;
#[cfg(test)]
use crate::host::simulated::probes::Branch;
use crate::os::{DiskSpace, disk_space, is_unwritable};
use crate::types::limits;

/// The health of the disk that holds the data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskState {
    /// The disk is writable and has free space.
    Good,
    /// Free space or free inodes are below the minimum.
    Full,
    /// The data directory is read-only, owned by another user, or missing.
    Unwritable,
    /// The disk has lost written data. This state lasts until the node restarts.
    Failing,
    /// The disk keeps returning I/O errors, or a flush that a request waits for hangs. It may
    /// recover.
    Faltering,
}

/// The result of the latest disk health check. Clones share their state.
#[derive(Clone, Debug)]
pub struct Disk {
    state: watch::Sender<DiskState>,
    is_compaction_failing: Arc<AtomicBool>,
}

impl Default for Disk {
    fn default() -> Disk {
        Disk { state: watch::Sender::new(DiskState::Good), is_compaction_failing: Arc::default() }
    }
}

impl Disk {
    /// Returns the state at the latest check.
    pub fn state(&self) -> DiskState {
        *self.state.borrow()
    }

    /// Subscribes to state changes.
    pub fn watch(&self) -> watch::Receiver<DiskState> {
        self.state.subscribe()
    }

    pub(crate) fn set_compaction_status(&self, failure: Option<String>) {
        const HINT: &str = "it needs intact segments (check with 'klog log verify') and free \
             space for one more (segment.bytes)";
        let was_failing = self.is_compaction_failing.swap(failure.is_some(), Ordering::Relaxed);
        if was_failing == failure.is_some() {
            return;
        }
        match failure {
            Some(why) => tracing::error!(
                target: "klog::broker",
                "compaction failed and will be retried: {why}; {HINT}"
            ),
            None => tracing::info!(target: "klog::broker", "compaction has recovered"),
        }
    }

    /// Checks the disk and publishes its state. `is_faltering` is whether the caller has seen
    /// persistent I/O errors or a hung flush.
    pub(crate) fn check(&self, dir: &DataDir, is_faltering: bool) -> DiskState {
        let state = if dir.is_failing() {
            DiskState::Failing
        } else if is_unwritable(dir.path()) || dir.check_in_place().is_err() {
            DiskState::Unwritable
        } else if !has_free_space(dir.path(), self.state() == DiskState::Full) {
            DiskState::Full
        } else if is_faltering {
            DiskState::Faltering
        } else {
            DiskState::Good
        };
        let before = self.state();
        let has_changed =
            self.state.send_if_modified(|known| std::mem::replace(known, state) != state);
        if has_changed {
            log_change(dir.path(), before, state);
        }
        state
    }
}

/// Clients only see that their writes fail, so the log has to give the reason.
fn log_change(data: &Path, before: DiskState, state: DiskState) {
    #[cfg(test)]
    Branch::UnhealthyDiskReported.reach();
    let data = data.display();
    let line = match state {
        DiskState::Full => format!(
            "the disk of {data} is full: writes are rejected or go to other nodes until space is \
             freed"
        ),
        DiskState::Failing => format!(
            "the disk of {data} failed, or a log was deleted from it: fix the cause and restart \
             the node"
        ),
        DiskState::Unwritable => {
            format!(
                "{data} is not writable (read-only, owned by another user, or missing): \
                 writes are rejected or go to other nodes until this is fixed"
            )
        }
        DiskState::Faltering => {
            format!(
                "the disk of {data} is returning errors or stalling: other nodes take over \
                 leadership until it recovers, unless one of them is also unavailable"
            )
        }
        DiskState::Good if before == DiskState::Faltering => {
            format!("the disk of {data} has recovered")
        }
        DiskState::Good if before == DiskState::Unwritable => format!("{data} is writable again"),
        DiskState::Good => format!("the disk of {data} has free space again"),
    };
    if state == DiskState::Good {
        tracing::info!(target: "klog::broker", "{line}");
    } else {
        tracing::error!(target: "klog::broker", "{line}");
    }
}

fn has_free_space(path: &Path, was_full: bool) -> bool {
    // Hysteresis: a full disk needs twice the minimum to recover, so that the state does not flap.
    let factor = if was_full { 2 } else { 1 };
    let has_files = |space: DiskSpace| {
        space.files_usable.is_none_or(|usable| usable >= factor * limits::DISK_FREE_FILES_MIN)
    };
    // A file system that reports no size is assumed to have space.
    let reported = disk_space(path).ok().filter(|space| space.bytes_total > 0);
    reported.is_none_or(|space| {
        space.bytes_usable >= factor * limits::DISK_FREE_BYTES_MIN && has_files(space)
    })
}
