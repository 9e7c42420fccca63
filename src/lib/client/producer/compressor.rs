//! Compresses closed batches on a pool of threads, which all producers of the process share.
//!
//! A batch keeps its place in its partition's queue and only lends its records to the pool, so the
//! order cannot change.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex, mpsc};
use std::thread;

use crate::client::lock;
use crate::protocol::records::{BatchBuilder, BatchOptions};

/// A smaller batch is compressed by the sender, because a hand-off would cost as much.
pub(super) const POOLED_BYTES_MIN: usize = 16 << 10;
const THREADS_MAX: usize = 16;

type OnDone = Box<dyn FnOnce() + Send>;

/// The queue is limited by the `buffer.memory` of each producer.
static POOL: LazyLock<mpsc::Sender<(Arc<CompressionJob>, OnDone)>> = LazyLock::new(|| {
    let (jobs, queue) = mpsc::channel::<(Arc<CompressionJob>, OnDone)>();
    let queue = Arc::new(Mutex::new(queue));
    for _ in 0..thread::available_parallelism().map_or(1, |count| count.get().min(THREADS_MAX)) {
        let queue = Arc::clone(&queue);
        let next_job = move || lock(&queue).recv();
        // If no thread starts, the queue is closed and senders compress their own batches.
        let _ = thread::Builder::new().name("klog-compress".to_owned()).spawn(move || {
            while let Ok((job, on_done)) = next_job() {
                if let Some(builder) = lock(&job.builder).as_mut() {
                    builder.compress();
                }
                job.finish(on_done);
            }
        });
    }
    jobs
});

/// The records of one batch, while the pool has them.
#[derive(Debug)]
pub(super) struct CompressionJob {
    builder: Mutex<Option<BatchBuilder>>,
    is_done: AtomicBool,
}

impl CompressionJob {
    /// Takes the records of `builder`, and calls `on_done` when they are compressed.
    pub(super) fn start(builder: &mut BatchBuilder, on_done: OnDone) -> Arc<CompressionJob> {
        let builder = std::mem::replace(builder, BatchBuilder::new(BatchOptions::default()));
        let job = Arc::new(CompressionJob {
            builder: Mutex::new(Some(builder)),
            is_done: AtomicBool::new(false),
        });
        let queued = POOL.send((Arc::clone(&job), on_done));
        if let Err(mpsc::SendError((_, on_done))) = queued {
            job.finish(on_done);
        }
        job
    }

    pub(super) fn is_done(&self) -> bool {
        self.is_done.load(Ordering::Acquire)
    }

    /// Returns the records, whether or not they are compressed yet. Waits if a thread is working on
    /// them.
    pub(super) fn reclaim(&self) -> BatchBuilder {
        lock(&self.builder).take().expect("a batch reclaims its records once")
    }

    fn finish(&self, on_done: OnDone) {
        self.is_done.store(true, Ordering::Release);
        on_done();
    }
}
