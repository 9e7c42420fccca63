//! Thread counts, and bounded pools that keep slow work off the async workers.

use std::num::NonZeroUsize;
use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::host;
use crate::os::keep_heaps_small;

use super::supervisor::spawn_blocking_isolated;

/// A large host has hundreds of cores, and a container on it may not be allowed that many threads.
const CORES_MAX: usize = 16;
/// With a single worker, one write that blocks on the disk would stall all connections.
const WORKERS_MIN: usize = 2;
/// The memory budget of one decompression job: enough to decompress a batch to 100 MiB and compress
/// it again.
const JOB_MEMORY_BYTES: u64 = 256 << 20;

/// Configures the process for a broker, and returns the number of Tokio worker threads to use.
///
/// The number is `TOKIO_WORKER_THREADS` if that is set, and otherwise one per core, from 2 to 16.
/// To reduce memory use, this function disables transparent huge pages for the process and its
/// children. It also limits the number of glibc's malloc arenas, unless the environment sets a
/// limit. Call it before the process starts any thread. Calling it is optional.
pub fn prepare_workers() -> usize {
    keep_heaps_small();
    let configured =
        std::env::var("TOKIO_WORKER_THREADS").ok().and_then(|count| count.parse().ok());
    configured.map_or_else(|| cores_count().max(WORKERS_MIN), NonZeroUsize::get)
}

/// Returns the number of cores that a node uses.
pub(crate) fn cores_count() -> usize {
    host::cores_count().min(CORES_MAX)
}

/// Limits how many jobs of one kind run on blocking threads at a time. Jobs start in arrival order.
#[derive(Clone, Debug)]
pub struct BlockingPool(Arc<Semaphore>);

impl BlockingPool {
    /// Creates a pool that runs at most `count` jobs at a time. Threads start on demand.
    pub fn new(count: usize) -> BlockingPool {
        BlockingPool(Arc::new(Semaphore::new(count)))
    }

    /// Creates a pool for CPU-bound jobs.
    pub fn one_per_core() -> BlockingPool {
        BlockingPool::new(cores_count())
    }

    /// Creates a pool for decompression jobs: one per core, or fewer if the process is limited to
    /// `memory_bytes`.
    pub fn for_memory_limit(memory_bytes: Option<u64>) -> BlockingPool {
        let fit_count =
            memory_bytes.and_then(|bytes| usize::try_from(bytes / JOB_MEMORY_BYTES).ok());
        BlockingPool::new(fit_count.unwrap_or(usize::MAX).clamp(1, cores_count()))
    }

    /// Runs `work` once a thread is free. A panic is logged and yields `None`. A job that has
    /// started finishes even if the caller is cancelled.
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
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
    fn decompression_pool_fits_the_memory_limit() {
        let counts = [Some(64 << 20), Some(511 << 20), Some(u64::MAX), None]
            .map(|bytes| BlockingPool::for_memory_limit(bytes).0.available_permits());
        assert_eq!(counts, [1, 1, cores_count(), cores_count()]);
    }
}
