//! Queues a partition that has unsynced records for the syncer, and wakes those who wait for them.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::oneshot;

use crate::broker::log::{JournalFrame, LogError, SyncPlan, SyncPoint};
use crate::broker::partition::Driver;
use crate::types::{Offset, Tick, WallMs};

use super::{BrokerObserver, Partition, SyncQueue};

/// How long a read waits for the sync of acknowledged records. Only a hung disk takes longer.
const READ_WAIT_MAX: Duration = Duration::from_secs(10);

/// One partition's dealings with the syncer. Protected by the partition's lock.
#[derive(Debug)]
pub(super) struct SyncTracker {
    queue: Arc<SyncQueue>,
    partition: Weak<Partition>,
    /// Whether the partition is in the queue, or its sync is under way.
    is_scheduled: bool,
    /// Who waits until the records below an offset are synced. Dropping a sender fails its wait.
    waiters: Vec<(Offset, oneshot::Sender<()>)>,
}

impl SyncTracker {
    pub(super) fn new(queue: Arc<SyncQueue>, partition: Weak<Partition>) -> SyncTracker {
        SyncTracker { queue, partition, is_scheduled: false, waiters: Vec::new() }
    }

    pub(super) fn count_wait(&self) {
        self.queue.count_wait();
    }

    pub(super) fn fail_waiters(&mut self) {
        self.waiters.clear();
    }
}

/// A wait for the sync of the records that a log had when the wait began.
#[derive(Debug)]
pub(crate) struct SyncWait(oneshot::Receiver<()>);

impl SyncWait {
    /// Waits, and returns `false` if the disk has failed or the partition is offline.
    pub(crate) async fn succeeds(self) -> bool {
        self.0.await.is_ok()
    }
}

/// The syncs that a read waits for, so that it sees the records that were acknowledged before it.
#[derive(Debug, Default)]
pub(crate) struct ReadBarrier(Vec<SyncWait>);

impl ReadBarrier {
    /// Adds the partition's sync if that hides records which were acknowledged with `acks=1`.
    pub(crate) fn add(&mut self, partition: &Partition) {
        let mut driver = partition.lock();
        if driver.hides_acknowledged() {
            self.0.extend(wait_for_sync(&mut driver));
        }
    }

    /// Waits until the syncs have ended, even by failing. Returns `false` if the disk hangs.
    pub(crate) async fn pass(self) -> bool {
        if self.0.is_empty() {
            return true;
        }
        let ended = async {
            for sync in self.0 {
                sync.succeeds().await;
            }
        };
        tokio::time::timeout(READ_WAIT_MAX, ended).await.is_ok()
    }
}

impl Partition {
    /// Starts waiting for the sync of all records now in the log. Returns `None` if none needs one.
    pub(crate) fn synced(&self) -> Option<SyncWait> {
        wait_for_sync(&mut self.lock())
    }

    /// Returns the end of the synced records, or `None` if no record waits for a sync.
    pub(crate) fn unsynced_from(&self) -> Option<Offset> {
        self.lock().unsynced_from()
    }

    /// See [`Driver::plan_sync`]. Also returns how many requests wait for a commit.
    pub(crate) fn plan_sync(
        &self,
        frame: &mut JournalFrame,
        now: WallMs,
    ) -> (Option<SyncPlan>, usize) {
        let mut driver = self.lock();
        let plan = driver.plan_sync(frame, now);
        (plan, driver.observer.producers.len())
    }

    /// See [`Driver::finish_sync`]. The partition is queued again if it has newer records.
    /// Returns how many waits for a commit have ended.
    pub(crate) fn finish_sync(&self, tick: Tick, journaled: Option<SyncPoint>) -> usize {
        let mut driver = self.lock();
        let waits_count = driver.observer.producers.len();
        driver.finish_sync(tick, journaled);
        driver.observer.sync.is_scheduled = false;
        waits_count - driver.observer.producers.len()
    }

    /// See [`Driver::remove_journaled_file`].
    pub(crate) fn remove_journaled_file(&self) -> Result<(), LogError> {
        self.lock().remove_journaled_file()
    }
}

fn wait_for_sync(driver: &mut Driver<BrokerObserver>) -> Option<SyncWait> {
    if !driver.has_unsynced() {
        return None;
    }
    let end = driver.log()?.end();
    let (sender, receiver) = oneshot::channel();
    let waiters = &mut driver.observer.sync.waiters;
    // While the disk hangs, reads keep giving up.
    waiters.retain(|(_, sender)| !sender.is_closed());
    waiters.push((end, sender));
    Some(SyncWait(receiver))
}

/// Acts on the partition's unsynced records. Call before its lock is released.
#[inline]
pub(super) fn update(driver: &mut Driver<BrokerObserver>) {
    if !driver.observer.sync.waiters.is_empty() {
        wake_waiters(driver);
    }
    if !driver.has_unsynced() {
        return;
    }
    if driver.hides_acknowledged() {
        // A fetch session skips an idle partition, and so would not wait for this sync.
        driver.observer.consumers.mark();
    }
    let is_poisoned = driver.log().is_some_and(|log| log.is_poisoned());
    let observer = &mut driver.observer;
    if is_poisoned {
        // These records will never be committed here.
        observer.sync.fail_waiters();
        observer.producers.clear();
    } else if !observer.sync.is_scheduled {
        observer.sync.is_scheduled = true;
        observer.sync.queue.push(observer.sync.partition.clone());
    }
}

fn wake_waiters(driver: &mut Driver<BrokerObserver>) {
    let waiters = std::mem::take(&mut driver.observer.sync.waiters);
    let Some(log_end) = driver.log().map(|log| log.end()) else { return };
    for (end, sender) in waiters {
        // A truncation may have removed some of the records.
        if driver.is_synced_to(end.min(log_end)) {
            let _ = sender.send(());
        } else {
            driver.observer.sync.waiters.push((end, sender));
        }
    }
}
