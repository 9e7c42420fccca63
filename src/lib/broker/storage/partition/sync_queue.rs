//! The queue of the partitions that have unsynced records. The syncer empties it.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::sync::Notify;

use crate::broker::runtime::lock::MutexExt as _;

use super::Partition;

/// The partitions that wait for a sync, each at most once.
#[derive(Debug, Default)]
pub(crate) struct SyncQueue {
    partitions: Mutex<VecDeque<Weak<Partition>>>,
    pushed: Notify,
    last_commit_us: AtomicU64,
}

impl SyncQueue {
    pub(super) fn push(&self, partition: Weak<Partition>) {
        self.partitions.locked().push_back(partition);
        self.pushed.notify_one();
    }

    /// Takes the partition that has waited longest.
    pub(crate) fn pop(&self) -> Option<Arc<Partition>> {
        let mut partitions = self.partitions.locked();
        std::iter::from_fn(|| partitions.pop_front()).find_map(|partition| partition.upgrade())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.partitions.locked().is_empty()
    }

    /// Waits until the queue has a partition.
    pub(crate) async fn filled(&self) {
        while self.is_empty() {
            self.pushed.notified().await;
        }
    }

    /// Returns how long the last commit of the journal took.
    pub(crate) fn last_commit_time(&self) -> Duration {
        Duration::from_micros(self.last_commit_us.load(Ordering::Relaxed))
    }

    pub(crate) fn set_last_commit_time(&self, time: Duration) {
        self.last_commit_us.store(time.as_micros() as u64, Ordering::Relaxed);
    }
}
