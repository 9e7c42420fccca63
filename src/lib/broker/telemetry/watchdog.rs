//! A progress counter for the metadata applier. A hung disk blocks that thread without an error;
//! the counter tells this apart from work that is merely long, such as opening thousands of logs.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Advanced by the applier, and read by the health checks and the Raft driver.
#[derive(Debug, Default)]
pub struct Watchdog {
    steps_count: AtomicU64,
    is_busy: AtomicBool,
}

impl Watchdog {
    /// Records that work has started or made progress.
    pub fn step(&self) {
        self.steps_count.fetch_add(1, Ordering::Relaxed);
        self.is_busy.store(true, Ordering::Relaxed);
    }

    /// Records that the applier is idle.
    pub fn set_idle(&self) {
        self.is_busy.store(false, Ordering::Relaxed);
    }

    /// Returns the current step number, or `None` while the applier is idle.
    pub fn current(&self) -> Option<u64> {
        self.is_busy.load(Ordering::Relaxed).then(|| self.steps_count.load(Ordering::Relaxed))
    }
}
