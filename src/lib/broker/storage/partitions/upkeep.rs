//! The rounds over all partitions of a node, each on a blocking thread. Must never know what is due: the logs say that.

use std::sync::Arc;

use crate::broker::telemetry::notices::FileWork;
use crate::log::LogError;
use crate::types::{Clock, Offset};

use super::{Partition, Partitions};

impl Partitions {
    /// Rolls and, where it is time for it, retention that are due, of all partitions. Blocks. Returns those that are to be synced, and how far.
    pub fn housekeeping(&self, clock: &dyn Clock, retention: bool) -> Vec<(Arc<Partition>, Offset)> {
        let table = self.table();
        table.partitions().filter_map(|one| self.housekeeping_of(one, clock, retention).map(|end| (Arc::clone(one), end))).collect()
    }

    /// Waits until [`Partitions::flush_closed`] may have something to do.
    pub async fn rolled(&self) {
        self.shared.rolled.notified().await;
    }

    /// Brings the closed segments of all partitions to the disk, one after the other. Blocks.
    pub fn flush_closed(&self, clock: &dyn Clock) -> Result<(), LogError> {
        self.round(|partition| partition.flush_closed(clock.wall()))
    }

    /// Compaction of all partitions that are kept so, one after the other. Blocks. Gives whether the memory for keys ran out, so that the next
    /// round has more to do, also where another partition has failed.
    pub fn compact(&self, clock: &dyn Clock, keys_bytes_max: usize) -> (bool, Result<(), LogError>) {
        let mut has_more = false;
        let done = self.round(|partition| partition.compact(clock.wall(), keys_bytes_max).map(|more| has_more |= more));
        (has_more, done)
    }

    /// One partition's trouble is not the others': all have their turn, and the first error is returned.
    fn round(&self, mut work: impl FnMut(&Partition) -> Result<(), LogError>) -> Result<(), LogError> {
        self.table().partitions().map(|partition| work(partition)).fold(Ok(()), Result::and)
    }

    fn housekeeping_of(&self, partition: &Partition, clock: &dyn Clock, retention: bool) -> Option<Offset> {
        let due = partition.housekeeping(clock.wall(), retention);
        if let Some(why) = partition.with_log(|log| log.poison().map(str::to_owned)).flatten() {
            self.shared.faults.poisoned(partition.tp(), why);
            self.shared.folder.distrust();
        }
        let undeleted = |error: &LogError| self.shared.faults.file_failed(FileWork::Delete, error);
        let due = due.inspect_err(undeleted).ok()?;
        if let Some(write_back) = due.write_back {
            write_back.run();
        }
        let mut next = due.removal;
        while let Some(removal) = next {
            let has_more = removal.is_partial();
            if removal.run().inspect_err(undeleted).is_err() {
                self.remove_later([removal]);
            }
            next = has_more.then(|| partition.retain(clock.wall(), retention).inspect_err(undeleted).ok()?).flatten();
        }
        due.flush_to
    }
}
