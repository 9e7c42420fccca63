//! Tells whether a partition is idle. The broker's periodic jobs skip idle partitions.

use super::{Driver, Observer};

impl<O: Observer> Driver<O> {
    /// Returns whether housekeeping, a timer or a repair has work to do. This is evaluated whenever
    /// an idle partition's lock is released.
    pub fn has_pending_work(&self) -> bool {
        self.log
            .as_ref()
            .is_some_and(|log| log.has_pending_work() || self.replica.next_deadline().is_some())
            || self.has_obsolete_copy()
    }
}
