//! Tracks delayed follower fetches by broker, so that they can be completed early.
//!
//! Requests on one connection are served in order, so a follower's fetch for a new partition would
//! wait behind its own delayed fetch. The follower sends it over a second connection instead, and
//! that request releases the delayed one.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::storage::watch::Waiter;
use crate::types::BrokerId;

/// The delayed follower fetches on this node.
#[derive(Debug, Default)]
pub struct ParkedFetches {
    waiting: Mutex<BTreeMap<BrokerId, Vec<Arc<Entry>>>>,
}

#[derive(Debug)]
struct Entry {
    waiter: Arc<Waiter>,
    is_released: AtomicBool,
}

/// The registration of one delayed fetch. Dropping it unregisters the fetch.
pub struct ParkedFetch<'a> {
    fetches: &'a ParkedFetches,
    follower: BrokerId,
    waiting: Arc<Entry>,
}

impl ParkedFetches {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<BrokerId, Vec<Arc<Entry>>>> {
        self.waiting.locked()
    }

    /// Registers a follower's fetch. `waiter` is woken when the fetch is released.
    pub fn park(&self, follower: BrokerId, waiter: &Arc<Waiter>) -> ParkedFetch<'_> {
        let waiting =
            Arc::new(Entry { waiter: Arc::clone(waiter), is_released: AtomicBool::new(false) });
        self.lock().entry(follower).or_default().push(Arc::clone(&waiting));
        ParkedFetch { fetches: self, follower, waiting }
    }

    /// Releases all delayed fetches of a follower.
    pub fn release(&self, follower: BrokerId) {
        for waiting in self.lock().get(&follower).into_iter().flatten() {
            waiting.is_released.store(true, Ordering::Release);
            waiting.waiter.wake();
        }
    }
}

impl ParkedFetch<'_> {
    /// Returns whether the fetch should respond now with whatever is available.
    pub fn is_released(&self) -> bool {
        self.waiting.is_released.load(Ordering::Acquire)
    }
}

impl Drop for ParkedFetch<'_> {
    fn drop(&mut self) {
        if let Some(waiting) = self.fetches.lock().get_mut(&self.follower) {
            waiting.retain(|other| !Arc::ptr_eq(other, &self.waiting));
        }
    }
}
