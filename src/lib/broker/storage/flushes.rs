//! Flushes partitions: for large appends, checkpoints of the journal, `flush.messages` and
//! `flush.ms`.
//!
//! Different partitions are flushed concurrently. Requests that wait for the same partition share
//! one fsync.

use std::sync::{Arc, Mutex, MutexGuard};

use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::runtime::pool::BlockingPool;
use crate::broker::runtime::supervisor::{BackgroundJob, Supervisor};
use crate::host::Instant;
use crate::types::limits::FLUSHES_AT_ONCE_MAX;
use crate::types::{Offset, WallMs};

use super::partition::Partition;

/// A queue of flushes with bounded concurrency. Clones share their state.
#[derive(Clone, Debug)]
pub struct Flushes {
    supervisor: Supervisor,
    threads: BlockingPool,
    running: Arc<RunningFlushes>,
}

/// The start times of the running flushes.
#[derive(Debug, Default)]
struct RunningFlushes(Mutex<Vec<Instant>>);

impl RunningFlushes {
    fn began(&self) -> MutexGuard<'_, Vec<Instant>> {
        self.0.locked()
    }

    fn during<T>(&self, work: impl FnOnce() -> T) -> T {
        let now = Instant::now();
        self.began().push(now);
        let done = work();
        let mut began = self.began();
        if let Some(index) = began.iter().position(|at| *at == now) {
            began.swap_remove(index);
        }
        done
    }
}

/// A handle to a flush. The flush continues if the handle is dropped.
pub struct FlushHandle(BackgroundJob<bool>);

impl Flushes {
    /// Creates a queue with its own threads.
    pub fn new(supervisor: Supervisor) -> Flushes {
        Flushes::with_threads(supervisor, FLUSHES_AT_ONCE_MAX)
    }

    pub(crate) fn with_threads(supervisor: Supervisor, threads_max: usize) -> Flushes {
        Flushes { supervisor, threads: BlockingPool::new(threads_max), running: Arc::default() }
    }

    /// Starts flushing a partition's records below `end`.
    pub fn begin(&self, partition: &Arc<Partition>, end: Offset, now: WallMs) -> FlushHandle {
        let partition = Arc::clone(partition);
        let Flushes { supervisor, threads, running } = self.clone();
        FlushHandle(self.supervisor.spawn("a log flush", async move {
            let _guard = partition.lock_flush().await;
            // The previous flush covered everything that was appended before it started.
            if partition.with_log(|log| log.recovery_point() >= end) == Some(true) {
                return true;
            }
            let partition = Arc::clone(&partition);
            let flush = move || {
                running.during(|| supervisor.run("a log flush", || partition.flush_all(now)))
            };
            threads.run(flush).await.flatten().unwrap_or(false)
        }))
    }

    /// Runs another sync that requests wait for, and counts it in [`Flushes::oldest`].
    pub(crate) fn watched<T>(&self, sync: impl FnOnce() -> T) -> T {
        self.running.during(sync)
    }

    /// Returns the start time of the oldest running flush.
    pub fn oldest(&self) -> Option<Instant> {
        self.running.began().iter().min().copied()
    }
}

impl FlushHandle {
    /// Waits for the flush and returns whether it succeeded.
    pub async fn succeeds(self) -> bool {
        self.0.await.unwrap_or(false)
    }
}
