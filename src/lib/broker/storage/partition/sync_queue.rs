//! The queue of the partitions that have unsynced records. The syncer empties it.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, Weak};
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
    /// How many waits for a commit have begun on this node.
    waits_count: AtomicU64,
    /// The value of `waits_count` at which `gathered` is notified.
    gathered_at: AtomicU64,
    gathered: Condvar,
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

    /// Records that a request has begun to wait for the commit of a batch.
    pub(super) fn count_wait(&self) {
        let waits_count = self.waits_count.fetch_add(1, Ordering::SeqCst) + 1;
        if waits_count == self.gathered_at.load(Ordering::SeqCst) {
            // The lock puts this before the check in `gather`, or after the start of its wait.
            drop(self.partitions.locked());
            self.gathered.notify_one();
        }
    }

    pub(crate) fn waits_count(&self) -> u64 {
        self.waits_count.load(Ordering::SeqCst)
    }

    /// Blocks until [`SyncQueue::waits_count`] reaches `count`. Returns `false` after `timeout`.
    pub(crate) fn gather(&self, count: u64, timeout: Duration) -> bool {
        self.gathered_at.store(count, Ordering::SeqCst);
        let is_short = |_: &mut _| self.waits_count() < count;
        let waited = self.gathered.wait_timeout_while(self.partitions.locked(), timeout, is_short);
        waited.is_ok_and(|(_, result)| !result.timed_out())
    }

    /// Returns how long the last commit of the journal took.
    pub(crate) fn last_commit_time(&self) -> Duration {
        Duration::from_micros(self.last_commit_us.load(Ordering::Relaxed))
    }

    pub(crate) fn set_last_commit_time(&self, time: Duration) {
        self.last_commit_us.store(time.as_micros() as u64, Ordering::Relaxed);
    }
}
