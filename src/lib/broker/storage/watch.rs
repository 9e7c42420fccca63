//! Wakes delayed requests when their partitions change, and tells them which partitions those are.
//!
//! A partition holds only weak references to its watches. Dropping a watch therefore cancels it
//! without taking the partition's lock.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};

use tokio::sync::Notify;

use crate::broker::runtime::lock::MutexExt as _;

/// The wakeup signal of one delayed request, or of all requests in one fetch session.
#[derive(Debug, Default)]
pub struct Waiter {
    wake: Notify,
    changed: Mutex<Vec<u64>>,
}

impl Waiter {
    /// Creates a watch that reports changes under `number`. Register it with [`Watches::add`].
    pub fn watch(self: &Arc<Self>, number: u64) -> Arc<Watch> {
        Arc::new(Watch { waiter: Arc::clone(self), number, has_changed: AtomicBool::new(false) })
    }

    /// Ends the current wait, or the next one if no task is waiting.
    pub fn wake(&self) {
        self.wake.notify_one();
    }

    /// Waits for a wakeup.
    pub async fn woken(&self) {
        self.wake.notified().await;
    }

    /// Returns the numbers of the watches that have seen their first change since the previous
    /// call.
    pub fn take_changed(&self) -> Vec<u64> {
        std::mem::take(&mut self.changed.locked())
    }
}

/// A waiter's subscription to one or more partitions.
#[derive(Debug)]
pub struct Watch {
    waiter: Arc<Waiter>,
    number: u64,
    has_changed: AtomicBool,
}

impl Watch {
    /// Returns the number under which the waiter knows this watch.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Returns whether the watch has seen a change. The flag is set before the change appears in
    /// `Waiter::take_changed`, so a caller that checks the flag first and that list later misses
    /// nothing.
    pub fn has_changed(&self) -> bool {
        self.has_changed.load(Ordering::Acquire)
    }

    /// Records a change without waking the waiter.
    pub fn mark(&self) {
        if !self.has_changed.swap(true, Ordering::AcqRel) {
            self.waiter.changed.locked().push(self.number);
        }
    }
}

/// The watches on one partition.
#[derive(Debug, Default)]
pub struct Watches(Vec<Weak<Watch>>);

impl Watches {
    /// Registers a watch until its owner drops it.
    pub fn add(&mut self, watch: &Arc<Watch>) {
        if self.0.len() == self.0.capacity() {
            self.0.retain(|watch| watch.strong_count() > 0);
            // Leave space for as many watches as remain, which amortizes the cost of the scan.
            self.0.reserve_exact(self.0.len().max(1));
        }
        self.0.push(Arc::downgrade(watch));
    }

    /// Records a change that should complete a delayed request, and wakes the waiters.
    pub fn wake(&mut self) {
        self.each(|watch| {
            watch.mark();
            watch.waiter.wake();
        });
    }

    /// Records a change that can wait for the next response.
    pub fn mark(&mut self) {
        self.each(Watch::mark);
    }

    fn each(&mut self, notify: impl Fn(&Watch)) {
        self.0.retain(|watch| watch.strong_count() > 0);
        for watch in self.0.iter().filter_map(Weak::upgrade) {
            notify(&watch);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_watches_do_not_accumulate_on_an_idle_partition() {
        let waiter = Arc::<Waiter>::default();
        let mut watches = Watches::default();
        let live = waiter.watch(0);
        watches.add(&live);
        (1..1000).for_each(|number| watches.add(&waiter.watch(number)));
        assert!(watches.0.len() < 10, "{}", watches.0.len());
        watches.mark();
        watches.wake();
        assert_eq!(waiter.take_changed(), [0]);
    }
}
