//! How many threads a node has; and those beside the runtime's for one sort of work that takes long, so that nobody else waits for it. Owns how
//! much of it runs at a time, and with that its memory; must never know what the work is.

use std::num::NonZeroUsize;
use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::os::keep_heaps_small;

/// So many cores are used at most. On a large host there are hundreds, more than a container on it may have threads.
const CORES_MAX: usize = 16;
/// With one worker, a write that waits for the disk has everybody wait.
const WORKERS_MIN: usize = 2;
/// Memory for one piece of costly work, in bytes: a batch that unpacks to 100 MiB and is packed anew.
const COSTLY_BYTES: u64 = 256 << 20;

/// Readies a process that has no threads yet to be a node, and gives how many workers its runtime is to have: as `TOKIO_WORKER_THREADS` says, or
/// one for each core, from 2 to 16.
pub fn prepare_workers() -> usize {
    keep_heaps_small();
    let asked = std::env::var("TOKIO_WORKER_THREADS").ok().and_then(|count| count.parse().ok());
    asked.map_or_else(|| cores_count().max(WORKERS_MIN), NonZeroUsize::get)
}

/// How many cores a node uses.
pub(super) fn cores_count() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from).min(CORES_MAX)
}

/// A line that is served in the order of arrival.
#[derive(Clone, Debug)]
pub struct Threads(Arc<Semaphore>);

impl Threads {
    /// So many at a time. None is there until it is needed.
    pub fn new(count: usize) -> Threads {
        Threads(Arc::new(Semaphore::new(count)))
    }

    /// For work that only computes.
    pub fn one_per_core() -> Threads {
        Threads::new(cores_count())
    }

    /// For work that unpacks batches, in a process that may have `memory_bytes`.
    pub fn within(memory_bytes: Option<u64>) -> Threads {
        let fit_count = memory_bytes.and_then(|bytes| usize::try_from(bytes / COSTLY_BYTES).ok());
        Threads::new(fit_count.unwrap_or(usize::MAX).clamp(1, cores_count()))
    }

    /// Waits for a thread and for what the work comes to; `None` where it panicked. Work that has begun keeps its thread, also where nobody
    /// waits for it any more.
    pub async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let thread = Arc::clone(&self.0).acquire_owned().await.ok()?;
        let work = move || {
            let _thread = thread;
            work()
        };
        tokio::task::spawn_blocking(work).await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_more_batches_are_unpacked_at_once_than_fit() {
        let counts = [Some(64 << 20), Some(511 << 20), Some(u64::MAX), None].map(|bytes| Threads::within(bytes).0.available_permits());
        assert_eq!(counts, [1, 1, cores_count(), cores_count()]);
    }
}
