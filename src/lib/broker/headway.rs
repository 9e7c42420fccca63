//! Whether the thread that applies the metadata gets on. It waits for the disk and for the locks of partitions, so a disk that hangs stops it
//! without an error. Work that is only long, such as opening thousands of logs, shows by its steps. Must never know what is done about a standstill.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Told by who works, read by who watches.
#[derive(Debug, Default)]
pub struct Headway {
    steps_count: AtomicU64,
    is_busy: AtomicBool,
}

impl Headway {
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
