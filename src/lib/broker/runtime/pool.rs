//! Thread counts, and bounded pools that keep slow work off the async workers.

use std::num::NonZeroUsize;
use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::os::keep_heaps_small;

use super::supervisor::spawn_blocking_isolated;

/// So many cores are used at most. On a large host there are hundreds, more than a container on it may have threads.
const CORES_MAX: usize = 16;
/// With one worker, a write that waits for the disk has everybody wait.
const WORKERS_MIN: usize = 2;
/// Memory for one piece of costly work, in bytes: a batch that unpacks to 100 MiB and is packed anew.
const COSTLY_BYTES: u64 = 256 << 20;

/// Configures the allocator for a broker process, and returns the number of Tokio workers to use: `TOKIO_WORKER_THREADS`, or one per
/// core, from 2 to 16. Call it before the process starts any thread.
pub fn prepare_workers() -> usize {
    keep_heaps_small();
    let asked = std::env::var("TOKIO_WORKER_THREADS").ok().and_then(|count| count.parse().ok());
    asked.map_or_else(|| cores_count().max(WORKERS_MIN), NonZeroUsize::get)
}

/// How many cores a node uses.
pub(crate) fn cores_count() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from).min(CORES_MAX)
}

/// Limits how many jobs of one kind run on blocking threads at a time. Jobs start in arrival order.
#[derive(Clone, Debug)]
pub struct BlockingPool(Arc<Semaphore>);

impl BlockingPool {
    /// Creates a pool that runs at most `count` jobs at a time. Threads start on demand.
    pub fn new(count: usize) -> BlockingPool {
        BlockingPool(Arc::new(Semaphore::new(count)))
    }

    /// For work that only computes.
    pub fn one_per_core() -> BlockingPool {
        BlockingPool::new(cores_count())
    }

    /// For work that unpacks batches, in a process that may have `memory_bytes`.
    pub fn within(memory_bytes: Option<u64>) -> BlockingPool {
        let fit_count = memory_bytes.and_then(|bytes| usize::try_from(bytes / COSTLY_BYTES).ok());
        BlockingPool::new(fit_count.unwrap_or(usize::MAX).clamp(1, cores_count()))
    }

    /// Runs `work` once a thread is free. A panic is logged and yields `None`. A job that has started finishes even if the caller is
    /// cancelled.
    pub async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let thread = Arc::clone(&self.0).acquire_owned().await.ok()?;
        let work = move || {
            let _thread = thread;
            work()
        };
        spawn_blocking_isolated("a request", work).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_more_batches_are_unpacked_at_once_than_fit() {
        let counts = [Some(64 << 20), Some(511 << 20), Some(u64::MAX), None].map(|bytes| BlockingPool::within(bytes).0.available_permits());
        assert_eq!(counts, [1, 1, cores_count(), cores_count()]);
    }
}
