//! Background log maintenance: rolling, retention, flushes, compaction and checkpoints. This module
//! decides when a job runs; each log decides what is due.

use std::sync::Arc;
use std::time::Duration;

use crate::broker::runtime::supervisor::Supervisor;
use crate::broker::state::metadata::Metadata;
use crate::broker::storage::disk::Disk;
use crate::broker::storage::flushes::Flushes;
use crate::broker::storage::partitions::Partitions;
use crate::broker::telemetry::notices::{FileOperation, Notice};
use crate::os::{DESCRIPTORS, MAPPINGS, PrivateMemory};
use crate::types::{Clock as _, SystemClock, backoff};

use super::holdbacks::HoldbackWarnings;
use super::quorum::ControllerClient;

/// How often active logs are checked. This is the resolution of time-based configs such as
/// `flush.ms`.
const HOUSEKEEPING_INTERVAL: Duration = Duration::from_secs(1);

/// The minimum interval between flushes of closed segments. Each round visits every active
/// partition, and small segments roll constantly.
const FLUSH_CLOSED_INTERVAL: Duration = Duration::from_millis(250);

/// The minimum interval between rounds that remove the files of deleted partitions. Each round
/// rewrites a checkpoint of all partitions, so deletions in quick succession must share one.
const REMOVAL_INTERVAL: Duration = Duration::from_millis(250);

/// How often free heap memory is returned to the operating system.
const TRIM_INTERVAL: Duration = Duration::from_secs(10);

/// Schedules log maintenance. Each method is a separate task that runs until dropped, so a slow job
/// does not delay the others.
pub struct Maintenance {
    pub clock: SystemClock,
    pub metadata: Metadata,
    pub controller: ControllerClient,
    pub partitions: Partitions,
    pub disk: Disk,
    pub supervisor: Supervisor,
}

impl Maintenance {
    /// Rolls segments, applies retention and starts the flushes that `flush.ms` requires.
    pub async fn housekeeping(self: Arc<Self>) {
        let mut retention_at = self.clock.tick().plus_ms(
            self.metadata
                .config()
                .retention_check_ms
                .min(self.metadata.config().first_retention_ms),
        );
        // A separate queue, so that a request's flush does not wait behind thousands of periodic
        // ones.
        let flushes = Flushes::new(self.supervisor.clone());
        loop {
            tokio::time::sleep(HOUSEKEEPING_INTERVAL).await;
            for (budget, what, limit) in [
                (&DESCRIPTORS, "file descriptors", "ulimit -Hn"),
                (&MAPPINGS, "memory mappings", "vm.max_map_count"),
            ] {
                if budget.were_short() {
                    self.partitions.notices().log_once(&Notice::ResourceLimit { what, limit });
                }
            }
            let now = self.clock.tick();
            let retention = now >= retention_at && self.controller.is_up_to_date();
            if retention {
                retention_at = now.plus_ms(self.metadata.config().retention_check_ms);
            }
            let this = self.clone();
            let round = move || this.partitions.housekeeping(&this.clock, retention);
            let due =
                self.supervisor.spawn_blocking("log retention", round).await.unwrap_or_default();

            let mut started = Vec::with_capacity(due.len());
            for (partition, end) in &due {
                let flush = flushes.begin(partition, *end, self.clock.wall());
                started.push(flush);
            }
            for flush in started {
                // The result can be ignored: after a failed flush, the log itself rejects appends.
                flush.succeeds().await;
            }
        }
    }

    /// Flushes segments as soon as they are closed.
    pub async fn flush_closed(self: Arc<Self>) {
        loop {
            self.partitions.rolled().await;
            let this = self.clone();
            let interval = tokio::time::sleep(FLUSH_CLOSED_INTERVAL);
            // The result can be ignored: after a failed flush, the log itself rejects appends.
            self.supervisor
                .spawn_blocking("a segment flush", move || {
                    this.partitions.flush_closed(&this.clock)
                })
                .await;
            interval.await;
        }
    }

    /// Compacts logs.
    pub async fn compaction(self: Arc<Self>) {
        let mut has_failed = false;
        let mut has_more = false;
        let mut holdback_warnings = HoldbackWarnings::default();
        while self.metadata.config().cleaner {
            let began = self.clock.tick();
            let backs_off = !has_more;
            has_more = false;
            // Sleep in steps, because `log.cleaner.backoff.ms` may be lowered during the wait.
            while backs_off
                && let left_ms @ 1.. = began
                    .plus_ms(self.metadata.config().cleaner_backoff_ms)
                    .ms_since(self.clock.tick())
            {
                tokio::time::sleep(Duration::from_millis(left_ms).min(HOUSEKEEPING_INTERVAL)).await;
            }

            if !self.controller.is_up_to_date() {
                continue;
            }

            let this = self.clone();
            let round = self
                .supervisor
                .spawn_blocking("log compaction", move || {
                    this.partitions
                        .compact(&this.clock, this.metadata.config().cleaner_keys_bytes_max)
                })
                .await;
            has_more = matches!(round, Some((true, _)));
            let failure = round.and_then(|(_, done)| done.err()).map(|error| error.to_string());
            // Report only the second failure in a row. A single one may be caused by a concurrent
            // topic deletion.
            let reported = if has_failed { failure.clone() } else { None };
            has_failed = failure.is_some();
            self.disk.set_compaction_status(reported);
            let holdbacks =
                self.partitions.spawn_blocking("log compaction", Partitions::holdbacks).await;
            for warning in
                holdback_warnings.update(self.clock.tick(), holdbacks.unwrap_or_default())
            {
                self.partitions.notices().log(&warning);
            }
        }
    }

    /// Removes the files of deleted partitions.
    pub async fn removal(self: Arc<Self>) {
        loop {
            let removals = self.partitions.removals().await;
            // Drop the checkpoint entries first. If the partition is assigned here again, a start
            // that finds a high watermark but no directory would report data loss.
            self.partitions.checkpoint_offsets().await;
            // The job holds no reference to the node, so shutdown does not wait for it.
            let delete = move || {
                let mut failures = Vec::new();
                for removal in removals {
                    if let Err(error) = removal.run() {
                        failures.push((error, removal));
                    }
                }
                failures
            };
            let failures = self.supervisor.spawn_blocking("log deletion", delete).await;

            let (errors, left): (Vec<_>, Vec<_>) = failures.unwrap_or_default().into_iter().unzip();
            for error in &errors {
                self.partitions.faults().file_failed(FileOperation::Delete, error);
            }
            if !left.is_empty() {
                // Retry, because these files may be what fills the disk.
                tokio::time::sleep(backoff::STORAGE_FAILURE).await;
                self.partitions.remove_later(left);
            }
            tokio::time::sleep(REMOVAL_INTERVAL).await;
        }
    }

    /// Writes all checkpoint files, which shortens the next recovery.
    pub async fn checkpoints(self: Arc<Self>) {
        loop {
            tokio::time::sleep(Duration::from_millis(self.metadata.config().flush_checkpoint_ms))
                .await;
            self.partitions.spawn_blocking("a checkpoint", Partitions::checkpoint).await;
        }
    }

    /// Checkpoints high watermarks and log start offsets, which change more often.
    pub async fn offset_checkpoints(self: Arc<Self>) {
        loop {
            tokio::time::sleep(Duration::from_millis(
                self.metadata.config().high_watermark_checkpoint_ms,
            ))
            .await;
            self.partitions.checkpoint_offsets().await;
        }
    }

    /// Returns free heap memory to the operating system.
    pub async fn memory(self: Arc<Self>) {
        let mut memory = PrivateMemory::default();
        loop {
            tokio::time::sleep(TRIM_INTERVAL).await;
            let trimmed = self.supervisor.spawn_blocking("memory trimming", move || {
                // If the memory use cannot be read, nothing is trimmed.
                let _ = memory.release_free_pages();
                memory
            });
            memory = trimmed.await.unwrap_or_default();
        }
    }
}
