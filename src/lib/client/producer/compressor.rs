//! Compresses closed batches on a pool of threads, which all producers of the process share.
//!
//! A batch keeps its place in its partition's queue and only lends its records to the pool, so the
//! order cannot change.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex, mpsc};
use std::thread;

use super::accumulator::Accumulator;
use crate::client::lock;
use crate::wire::records::{BatchBuilder, BatchOptions};

/// A smaller batch is compressed by the sender, because a hand-off would cost as much.
pub(super) const POOLED_BYTES_MIN: usize = 16 << 10;
const THREADS_MAX: usize = 16;

/// The queue is limited by the `buffer.memory` of each producer.
static POOL: LazyLock<mpsc::Sender<(Arc<CompressionJob>, Arc<Accumulator>)>> =
    LazyLock::new(|| {
        let (jobs, queue) = mpsc::channel::<(Arc<CompressionJob>, Arc<Accumulator>)>();
        let queue = Arc::new(Mutex::new(queue));
        for _ in 0..thread::available_parallelism().map_or(1, |count| count.get().min(THREADS_MAX))
        {
            let queue = Arc::clone(&queue);
            let next_job = move || lock(&queue).recv();
            // If no thread starts, the queue is closed and senders compress their own batches.
            let _ = thread::Builder::new().name("klog-compress".to_owned()).spawn(move || {
                while let Ok((job, accumulator)) = next_job() {
                    if let Some(builder) = lock(&job.builder).as_mut() {
                        builder.compress();
                    }
                    job.finish(&accumulator);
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
    /// Takes the records of `builder`, and wakes the sender when they are compressed.
    pub(super) fn start(
        builder: &mut BatchBuilder,
        accumulator: &Arc<Accumulator>,
    ) -> Arc<CompressionJob> {
        let builder = std::mem::replace(builder, BatchBuilder::new(BatchOptions::default()));
        let job = Arc::new(CompressionJob {
            builder: Mutex::new(Some(builder)),
            is_done: AtomicBool::new(false),
        });
        accumulator.compressing.fetch_add(1, Ordering::AcqRel);
        let queued = POOL.send((Arc::clone(&job), Arc::clone(accumulator)));
        if queued.is_err() {
            job.finish(accumulator);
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

    fn finish(&self, accumulator: &Accumulator) {
        self.is_done.store(true, Ordering::Release);
        // With many partitions, an urgent scan after each batch would cost more than compressing
        // it.
        let is_last = accumulator.compressing.fetch_sub(1, Ordering::AcqRel) == 1;
        if is_last {
            accumulator.wake.notify_one();
        } else {
            accumulator.opened.notify_one();
        }
    }
}
