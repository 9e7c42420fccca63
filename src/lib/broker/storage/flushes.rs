//! Syncs that a topic asks for (`flush.messages`, `flush.ms`): those of different partitions run beside each other, and all who wait for one
//! partition share a sync. Must never know when one is due.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::runtime::pool::BlockingPool;
use crate::broker::runtime::supervisor::{Job, Supervisor};
use crate::types::limits::FLUSHES_AT_ONCE_MAX;
use crate::types::{Offset, WallMs};

use super::partition::Partition;

/// Those that stand in one line.
#[derive(Clone, Debug)]
pub struct Flushes {
    supervisor: Supervisor,
    threads: BlockingPool,
    running: Arc<Running>,
}

/// When each of those began that have a thread.
#[derive(Debug, Default)]
struct Running(Mutex<Vec<Instant>>);

impl Running {
    fn began(&self) -> MutexGuard<'_, Vec<Instant>> {
        self.0.locked()
    }

    fn during<T>(&self, work: impl FnOnce() -> T) -> T {
        let now = Instant::now();
        self.began().push(now);
        let done = work();
        let mut began = self.began();
        began.iter().position(|at| *at == now).into_iter().for_each(|place| _ = began.swap_remove(place));
        done
    }
}

/// One that is under way, whether or not anybody looks.
pub struct Flushing(Job<bool>);

impl Flushes {
    /// Creates a queue with its own threads.
    pub fn new(supervisor: Supervisor) -> Flushes {
        Flushes { supervisor, threads: BlockingPool::new(FLUSHES_AT_ONCE_MAX), running: Arc::default() }
    }

    /// Begins to bring a partition's records below `end` to the disk.
    pub fn begin(&self, partition: &Arc<Partition>, end: Offset, now: WallMs) -> Flushing {
        let (partition, Flushes { supervisor, threads, running }) = (Arc::clone(partition), self.clone());
        Flushing(self.supervisor.spawn("a log flush", async move {
            let _turn = partition.flush_turn().await;
            // The sync before took all that was appended when it began.
            if partition.with_log(|log| end <= log.recovery_point()) == Some(true) {
                return true;
            }
            let partition = Arc::clone(&partition);
            let flush = move || running.during(|| supervisor.run("a log flush", || partition.flush_all(now)));
            threads.run(flush).await.flatten().unwrap_or(false)
        }))
    }

    /// Since when the oldest of those that are under way has had the disk.
    pub fn oldest(&self) -> Option<Instant> {
        self.running.began().iter().min().copied()
    }
}

impl Flushing {
    /// Waits for the disk, and returns whether it has the records.
    pub async fn succeeds(self) -> bool {
        self.0.await.unwrap_or(false)
    }
}
