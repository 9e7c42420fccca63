//! Lock poisoning. State that a panic may have left half-updated is not used again: the next task
//! to lock it unwinds with [`Poisoned`], and the supervisor stops the node.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// The panic payload of a task that found a poisoned lock.
pub struct Poisoned;

/// Locking under the broker's poisoning policy.
pub trait MutexExt<T> {
    /// Locks the mutex, or unwinds with [`Poisoned`].
    fn locked(&self) -> MutexGuard<'_, T>;
}

impl<T> MutexExt<T> for Mutex<T> {
    #[inline]
    fn locked(&self) -> MutexGuard<'_, T> {
        self.lock().unwrap_or_else(poisoned)
    }
}

/// Unwinds with [`Poisoned`]. A destructor that runs during a panic gets the guard instead, because
/// a second panic would abort the process.
#[cold]
pub fn poisoned<G>(error: PoisonError<G>) -> G {
    if std::thread::panicking() {
        error.into_inner()
    } else {
        std::panic::resume_unwind(Box::new(Poisoned))
    }
}
