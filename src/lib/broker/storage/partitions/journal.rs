//! Keeps the journal consistent with the logs that are opened and closed.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::broker::error::PartitionsError;
use crate::broker::log::{DataDirError, Journal, Log, Shutdown};
use crate::broker::storage::partition::SyncQueue;
use crate::broker::telemetry::notices::Notice;
use crate::types::{Offset, TopicPartition, WallMs};

use super::Partitions;

impl Partitions {
    /// Returns the journal that all partitions share.
    pub(crate) fn journal(&self) -> &Journal {
        &self.shared.journal
    }

    /// Returns the partitions that wait for a sync.
    pub(crate) fn sync_queue(&self) -> &SyncQueue {
        &self.shared.syncs
    }

    /// Recovers the last run's journal, and reports its damage. Blocks.
    pub(super) fn recover_journal(&self, now: WallMs) -> Result<(), DataDirError> {
        Journal::recover(&self.shared.dir, now, |damage| {
            self.shared.faults.damaged_files.fetch_add(1, Ordering::Relaxed);
            self.shared.notices.log(&Notice::Damaged(damage.clone()));
        })
    }

    /// Withdraws the records of earlier logs with these names. Call it before creating the logs, or
    /// recovery would append those records to them.
    pub(super) fn withdraw_from_journal(
        &self,
        partitions: impl Iterator<Item = TopicPartition>,
    ) -> Result<(), DataDirError> {
        let partitions: Vec<_> = partitions.collect();
        self.journal().truncate(&partitions, Offset::ZERO).map_err(|error| self.dir_error(error))
    }

    /// Connects a log that was just opened. `shutdown` is unclean only at startup.
    pub(super) fn attach_journal(&self, log: &mut Log, shutdown: Shutdown) {
        log.set_journal(Arc::clone(&self.shared.journal));
        if awaits_startup_sync(log, shutdown) {
            // No request is served before `sync_recovered`.
            log.set_synced(log.sync_point());
        }
    }

    /// Makes the recovered logs durable, with one sync for all of them. Blocks.
    pub(super) fn sync_recovered(&self) -> Result<(), PartitionsError> {
        let table = self.table();
        let shutdown = self.shared.dir.shutdown();
        let replayed: Vec<_> = (table.partitions())
            .filter(|partition| partition.with_log(Log::has_journaled_file) == Some(true))
            .collect();
        let is_awaited = table.partitions().any(|partition| {
            partition.with_log(|log| awaits_startup_sync(log, shutdown)) == Some(true)
        });
        if is_awaited || !replayed.is_empty() {
            self.shared.dir.sync()?;
        }
        if replayed.is_empty() {
            return Ok(());
        }

        for partition in replayed {
            partition.remove_journaled_file()?;
        }
        // A file that came back could revive records that are truncated later.
        Ok(self.shared.dir.sync()?)
    }

    /// Removes the journal once the shutdown is marked as clean.
    pub(super) fn remove_journal(&self) -> Result<(), DataDirError> {
        self.journal().shut_down().map_err(|error| self.dir_error(error))
    }

    fn dir_error(&self, source: std::io::Error) -> DataDirError {
        DataDirError::Io { path: self.shared.dir.path().to_owned(), source }
    }
}

/// Returns whether a log may have unsynced records from the last run, which must not be committed.
fn awaits_startup_sync(log: &Log, shutdown: Shutdown) -> bool {
    shutdown != Shutdown::Clean && log.synced_limit().is_some()
}
