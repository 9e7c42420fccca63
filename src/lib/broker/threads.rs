//! Threads beside the runtime's for one sort of work that takes long, so that nobody else waits for it. Owns how much of it runs at a time, and with
//! that its memory; must never know what the work is.

use std::sync::Arc;

use tokio::sync::Semaphore;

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
        Threads::new(std::thread::available_parallelism().map_or(1, usize::from))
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
