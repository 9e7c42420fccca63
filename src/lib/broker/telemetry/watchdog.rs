//! A progress counter for the metadata applier. A hung disk blocks that thread without an error; the counter tells this apart from work
//! that is merely long, such as opening thousands of logs.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Advanced by the applier and read by the health checks.
#[derive(Debug, Default)]
pub struct Watchdog {
    steps_count: AtomicU64,
    is_busy: AtomicBool,
}

impl Watchdog {
    /// Work begins, or a part of it is done.
    pub fn step(&self) {
        self.steps_count.fetch_add(1, Ordering::Relaxed);
        self.is_busy.store(true, Ordering::Relaxed);
    }

    /// Nothing is left to do.
    pub fn rest(&self) {
        self.is_busy.store(false, Ordering::Relaxed);
    }

    /// The number of the step that is under way; `None` at rest.
    pub fn current(&self) -> Option<u64> {
        self.is_busy.load(Ordering::Relaxed).then(|| self.steps_count.load(Ordering::Relaxed))
    }
}
