//! The rounds of log maintenance, each on a blocking thread. A round skips the partitions that it
//! does not concern.

use std::sync::Arc;

use crate::broker::storage::partition::PartitionSet;
use crate::broker::telemetry::notices::FileOperation;
use crate::log::LogError;
use crate::partition::Holdback;
use crate::types::{Clock, Offset, TopicPartition};

use super::{Partition, Partitions};

impl Partitions {
    /// Runs the housekeeping of the active partitions, or of all if it is time to check
    /// `retention`. Blocks. Returns the partitions that need a flush, and up to which offset.
    pub fn housekeeping(
        &self,
        clock: &dyn Clock,
        retention: bool,
    ) -> Vec<(Arc<Partition>, Offset)> {
        self.activity().fire_timers(clock.tick());
        let partitions = if retention {
            self.table().partitions().cloned().collect()
        } else {
            self.activity().members(PartitionSet::Active)
        };
        partitions
            .into_iter()
            .filter_map(|one| self.housekeeping_of(&one, clock, retention).map(|end| (one, end)))
            .collect()
    }

    /// Waits until [`Partitions::flush_closed`] may have something to do.
    pub async fn rolled(&self) {
        self.shared.rolled.notified().await;
    }

    /// Flushes the closed segments of all partitions, one partition at a time. Blocks.
    pub fn flush_closed(&self, clock: &dyn Clock) -> Result<(), LogError> {
        self.round(PartitionSet::Active, |partition| partition.flush_closed(clock.wall()))
    }

    /// Runs one compaction pass on each compacted partition. Blocks.
    ///
    /// Returns whether any pass filled its key map and needs another round, and the first error.
    pub fn compact(
        &self,
        clock: &dyn Clock,
        keys_bytes_max: usize,
    ) -> (bool, Result<(), LogError>) {
        let mut has_more = false;
        let done = self.round(PartitionSet::Compacted, |partition| {
            let report = partition.compaction_report();
            let result =
                partition.compact(clock.wall(), keys_bytes_max).map(|more| has_more |= more);
            if partition.compaction_report() != report {
                // A follower sends the new report with its next fetch.
                self.replication().leaders.follow(partition);
            }
            result
        });
        (has_more, done)
    }

    /// Returns the followers that hold back the removal of expired tombstones and markers in the
    /// partitions that this node leads.
    pub(crate) fn holdbacks(&self) -> Vec<(TopicPartition, Holdback)> {
        let mut all = Vec::new();
        for partition in self.activity().members(PartitionSet::Compacted) {
            all.extend(
                partition
                    .holdbacks()
                    .into_iter()
                    .map(|holdback| (partition.tp().clone(), holdback)),
            );
        }
        all
    }

    /// Runs `work` on every partition of a set, even if some fail, and returns the first error.
    fn round(
        &self,
        set: PartitionSet,
        work: impl FnMut(&Arc<Partition>) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        self.activity().members(set).iter().map(work).fold(Ok(()), Result::and)
    }

    fn housekeeping_of(
        &self,
        partition: &Partition,
        clock: &dyn Clock,
        retention: bool,
    ) -> Option<Offset> {
        let due = partition.housekeeping(clock.wall(), retention);
        if let Some(why) = partition.with_log(|log| log.poison().map(str::to_owned)).flatten() {
            self.shared.faults.poisoned(partition.tp(), why);
            self.shared.dir.distrust();
        }
        let log_error =
            |error: &LogError| self.shared.faults.file_failed(FileOperation::Delete, error);
        if due.as_ref().is_ok_and(|due| due.removal.is_none()) {
            partition.deactivate_if_idle(clock.tick(), clock.wall());
        } else {
            // The next round retries, or finds out whether segments are left to delete.
            partition.activate();
        }
        let due = due.inspect_err(log_error).ok()?;
        if let Some(write_back) = due.write_back {
            write_back.run();
        }
        let mut next = due.removal;
        while let Some(removal) = next {
            let has_more = removal.is_partial();
            if removal.run().inspect_err(log_error).is_err() {
                self.remove_later([removal]);
            }
            next = has_more
                .then(|| partition.retain(clock.wall(), retention).inspect_err(log_error).ok()?)
                .flatten();
        }
        due.flush_to
    }
}
