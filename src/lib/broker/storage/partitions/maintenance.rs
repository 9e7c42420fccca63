//! The rounds of log maintenance, each on a blocking thread. A round skips the partitions that it
//! does not concern.

use std::sync::Arc;

use crate::broker::log::LogError;
use crate::broker::partition::{CompactionTrigger, Holdback};
use crate::broker::storage::partition::PartitionSet;
use crate::broker::telemetry::notices::FileOperation;
use crate::os::is_disk_full;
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
        self.resize_reserve();
        let partitions = if retention {
            self.table().partitions().cloned().collect()
        } else {
            self.activity().members(PartitionSet::Active)
        };
        let mut flushes = Vec::new();
        for partition in partitions {
            if let Some(end) = self.housekeeping_of(&partition, clock, retention) {
                flushes.push((partition, end));
            }
        }
        flushes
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
                partition.compact(CompactionTrigger::Schedule, clock.wall(), keys_bytes_max);
            if partition.compaction_report() != report {
                // A follower sends the new report with its next fetch.
                self.replication().leaders.follow(partition);
            }
            has_more |= result?;
            Ok(())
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
        mut work: impl FnMut(&Arc<Partition>) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        let mut outcome = Ok(());
        for partition in &self.activity().members(set) {
            let result = work(partition);
            outcome = outcome.and(result);
        }
        outcome
    }

    fn housekeeping_of(
        &self,
        partition: &Partition,
        clock: &dyn Clock,
        retention: bool,
    ) -> Option<Offset> {
        let mut due = partition.housekeeping(clock.wall(), retention);
        // Deleting the active segment needs a roll, and a roll needs space. The loan ends after the
        // deletion, which frees that space again.
        let needs_space = matches!(&due, Err(LogError::Io { source, .. }) if is_disk_full(source));
        let loan = if needs_space { self.lend_for_roll() } else { None };
        if loan.is_some() {
            due = partition.housekeeping(clock.wall(), retention);
        }
        if let Some(why) = partition.with_log(|log| log.poison().map(str::to_owned)).flatten() {
            self.shared.faults.poisoned(partition.tp(), why);
            self.shared.dir.distrust();
        }

        if due.as_ref().is_ok_and(|due| due.removal.is_none()) {
            partition.deactivate_if_idle(clock.tick(), clock.wall());
        } else {
            // The next round retries, or finds out whether segments are left to delete.
            partition.activate();
        }
        let due = match due {
            Ok(due) => due,
            Err(error) => {
                self.shared.faults.file_failed(FileOperation::Delete, &error);
                return None;
            }
        };
        if let Some(write_back) = due.write_back {
            write_back.run();
        }
        if let Some(removal) = due.removal {
            self.delete_segments(partition, removal, clock, retention);
        }
        due.flush_to
    }

    /// Runs `removal` and, while it is partial, the removals that follow it. Blocks.
    fn delete_segments(
        &self,
        partition: &Partition,
        mut removal: crate::broker::log::Removal,
        clock: &dyn Clock,
        retention: bool,
    ) {
        loop {
            let has_more = removal.is_partial();
            if let Err(error) = removal.run() {
                self.shared.faults.file_failed(FileOperation::Delete, &error);
                self.remove_later([removal]);
            }
            if !has_more {
                return;
            }
            match partition.retain(clock.wall(), retention) {
                Ok(Some(next)) => removal = next,
                Ok(None) => return,
                Err(error) => {
                    self.shared.faults.file_failed(FileOperation::Delete, &error);
                    return;
                }
            }
        }
    }
}
