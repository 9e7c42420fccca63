//! The rounds over all partitions of a node, each on a blocking thread. Must never know what is due: the logs say that.

use crate::log::{Log, LogError, Removal};
use crate::types::Clock;

use super::{Partition, Partitions};

impl Partitions {
    /// Rolls, syncs and, where it is time for it, retention that are due, of all partitions. Blocks.
    pub fn housekeeping(&self, clock: &dyn Clock, retention: bool) -> Result<(), LogError> {
        self.round(|partition| self.housekeeping_of(partition, clock, retention))
    }

    /// Waits until [`Partitions::flush_closed`] may have something to do.
    pub async fn rolled(&self) {
        self.rolled.notified().await;
    }

    /// Brings the closed segments of all partitions to the disk, one after the other. Blocks.
    pub fn flush_closed(&self, clock: &dyn Clock) -> Result<(), LogError> {
        self.round(|partition| partition.flush_closed(clock.wall()))
    }

    /// Compaction of all partitions that are kept so, one after the other. Blocks.
    pub fn compact(&self, clock: &dyn Clock) -> Result<(), LogError> {
        self.round(|partition| partition.compact(clock.wall()))
    }

    /// One partition's trouble is not the others': all have their turn, and the first error is returned.
    fn round(&self, work: impl Fn(&Partition) -> Result<(), LogError>) -> Result<(), LogError> {
        self.table().partitions().map(|partition| work(partition)).fold(Ok(()), Result::and)
    }

    fn housekeeping_of(&self, partition: &Partition, clock: &dyn Clock, retention: bool) -> Result<(), LogError> {
        let due = partition.housekeeping(clock.wall(), retention);
        if partition.with_log(Log::is_poisoned) == Some(true) {
            self.folder.distrust();
        }
        let due = due?;
        if let Some(write_back) = due.write_back {
            write_back.run();
        }
        // The removal first: it makes room, and nobody else would run it if the flush failed.
        let removed = due.removal.map_or(Ok(()), Removal::run);
        if let Some(flush) = due.flush {
            partition.flush(flush, clock.wall())?;
        }
        removed
    }
}
