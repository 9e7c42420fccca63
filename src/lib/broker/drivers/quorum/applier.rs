//! The thread that applies committed metadata log entries.
//!
//! It applies records to the image in order, reconciles this node's partitions, and only then
//! publishes the image. Entries that are queued together are published together.

use std::sync::Arc;
use std::sync::mpsc::RecvTimeoutError;

use bytes::Bytes;

use crate::broker::controller::{ClusterImage, Record, RecordError, stale_entry};
use crate::broker::error::{MetadataError, PartitionsError};
use crate::broker::state::metadata::Metadata;
use crate::broker::state::peers::Peers;
use crate::broker::state::producer_ids::ProducerIds;
use crate::broker::state::quotas::Quotas;
use crate::broker::storage::partitions::{Deletions, IncompleteLogs, Partitions};
use crate::broker::telemetry::changes::MetadataChanges;
use crate::host;
#[cfg(test)]
use crate::host::simulated::probes::Branch;
use crate::host::thread::{Receiver, Sender};
use crate::types::{SystemClock, Uuid, backoff, limits};

use super::applier_command::ApplierCommand;
use super::{QuorumHandle, applied_index, driver, entry};

/// The sender of commands to the applier thread.
pub type ApplierInbox = Sender<ApplierCommand>;

/// An error that stops the applier.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// An entry cannot be decoded.
    #[error("cannot read the metadata log: {0}")]
    Record(#[from] RecordError),
    /// An entry contradicts earlier entries.
    #[error(
        "metadata log entry {0} is inconsistent with earlier entries: if the other voters are \
         running, move klog-quorum out of the data directory and start this node again; otherwise \
         restore all files in klog-quorum from the same backup of this node"
    )]
    Inconsistent(u64),
    /// The data directory belongs to another cluster, or cannot be used.
    #[error(transparent)]
    Metadata(#[from] MetadataError),
}

/// Everything that the applier updates when the metadata changes.
pub struct Publisher {
    pub clock: SystemClock,
    pub metadata: Metadata,
    pub quorum: QuorumHandle,
    pub peers: Arc<Peers>,
    pub partitions: Partitions,
    pub quotas: Arc<Quotas>,
    pub producer_ids: Arc<ProducerIds>,
}

impl Publisher {
    /// Opens the partitions that `image` assigns to this node. Blocks. Called once, before
    /// [`Publisher::follow`].
    fn open_partitions(
        &self,
        image: &ClusterImage,
        removed: &Deletions,
    ) -> Result<IncompleteLogs, PartitionsError> {
        self.quotas.follow(&image.access().quotas);
        let incomplete =
            self.partitions.open(&self.metadata.reconcile_target(image, &self.clock), removed)?;
        self.producer_ids.skip_used_ids(&self.partitions.table(), image.producer_id_next());
        for partition in self.partitions.table().partitions() {
            partition.forget_producers_before(image.annotations().restore_epoch);
        }
        Ok(incomplete)
    }

    /// Updates quotas and partitions to match `image`, before requests can see that image. Blocks.
    pub fn follow(&self, image: &ClusterImage) -> Result<(), PartitionsError> {
        self.quotas.follow(&image.access().quotas);
        self.partitions.follow(&self.metadata.reconcile_target(image, &self.clock))
    }
}

/// The state of the applier thread.
pub struct Applier {
    publisher: Publisher,
    image: ClusterImage,
    /// The last index applied to `image`, and the last one published.
    index: u64,
    published_index: u64,
    /// Records applied since the last publication.
    records_count: usize,
    opened: bool,
    /// The topics that were deleted before the partitions were opened.
    removed: Deletions,
    /// The end of this node's metadata log at startup. 0 if it was empty, in which case nothing is
    /// known about what the previous run had seen.
    startup_index: u64,
    /// Whether the last reconciliation failed and must be retried.
    needs_retry: bool,
}

impl Applier {
    /// Creates an applier with an empty image.
    pub fn new(publisher: Publisher, startup_index: u64) -> Applier {
        Applier {
            publisher,
            image: ClusterImage::default(),
            index: 0,
            published_index: 0,
            records_count: 0,
            opened: false,
            removed: Deletions::default(),
            startup_index,
            needs_retry: false,
        }
    }

    /// Runs until it receives [`ApplierCommand::Stop`].
    pub async fn run(mut self, mut queue: Receiver<ApplierCommand>) -> Result<(), ApplyError> {
        loop {
            self.publisher.partitions.watchdog().set_idle();
            // Partitions that could not be opened or removed are retried.
            let retry_after = self.needs_retry.then_some(backoff::OUTAGE);
            let mut next = match queue.recv(retry_after).await {
                Ok(first) => Some(first),
                Err(RecvTimeoutError::Timeout) => {
                    #[cfg(test)]
                    Branch::ReconciliationRetried.reach();
                    self.reconcile();
                    continue;
                }
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
            };

            let mut left = limits::QUORUM_REQUESTS_MAX;
            while let Some(command) = next {
                if matches!(command, ApplierCommand::Stop) {
                    return Ok(());
                }
                self.publisher.partitions.watchdog().step();
                self.handle(command)?;
                next = if left > 0 { queue.try_recv().ok() } else { None };
                left = left.saturating_sub(1);
            }

            if self.index != self.published_index {
                host::disk::wait().await;
            }
            self.publish();
        }
    }

    /// A committed change cannot be rejected. A partition that fails to open stays offline and is
    /// retried.
    fn reconcile(&mut self) {
        self.needs_retry = self.publisher.follow(&self.image).is_err();
    }

    fn handle(&mut self, command: ApplierCommand) -> Result<(), ApplyError> {
        match command {
            ApplierCommand::Restore { index, state } => {
                self.image = ClusterImage::default();
                self.apply(index, state, None)?;
                if self.opened {
                    #[cfg(test)]
                    Branch::SnapshotInstalled.reach();
                    self.publisher
                        .partitions
                        .quarantine_unknown_topics(&self.image, &self.publisher.clock);
                }
            }
            // Entries that are replayed at startup are not logged again.
            ApplierCommand::Commit { index, entry } => self.apply(
                index,
                entry,
                self.opened.then(|| MetadataChanges::new(self.publisher.metadata.node_id())),
            )?,
            ApplierCommand::Role(role) => {
                self.publish();
                self.publisher.quorum.roles.publish(role);
            }
            ApplierCommand::Snapshot => self.send_snapshot(),
            ApplierCommand::Open(reply) => {
                self.publish();
                for (id, name) in self.image.annotations().deleted_topics.iter() {
                    self.removed.note(name, *id, false);
                }
                let removed = std::mem::take(&mut self.removed);
                let opened = self.publisher.open_partitions(&self.image, &removed);
                self.opened = opened.is_ok();
                if self.opened {
                    self.write_applied_index();
                }
                let _ = reply.send(opened);
            }
            ApplierCommand::Stop => (),
        }
        Ok(())
    }

    fn apply(
        &mut self,
        index: u64,
        entry: Bytes,
        mut changes: Option<MetadataChanges>,
    ) -> Result<(), ApplyError> {
        let decoded = entry::decode(entry)?;
        let resolved = stale_entry::resolve(&self.image, &decoded);
        let is_stale = resolved.is_some();
        let records = resolved.unwrap_or(decoded);
        for record in &records {
            match record {
                _ if !self.image.fits(record) => return Err(ApplyError::Inconsistent(index)),
                Record::Cluster { id } => self.join(*id)?,
                Record::RemoveTopic { id } if !self.opened => {
                    let is_missed = (1..index).contains(&self.startup_index);
                    if let Some(topic) = self.image.topic_by_id(*id) {
                        self.removed.note(&topic.name, *id, is_missed);
                    }
                }
                _ => (),
            }
            if let Some(changes) = &mut changes {
                changes.log(&self.image, record);
            }
            self.image.apply(record);
        }

        if let Some(changes) = changes {
            changes.finish();
        }

        self.records_count += records.len();
        self.index = index;
        if is_stale {
            let node = self.publisher.metadata.node_id().get();
            let event = "metadata_repaired";
            tracing::warn!(
                target: "klog::broker", node, %event,
                "metadata log entry {index} contradicts an earlier one, which wins; upgrade every \
                 node that has stopped at this entry"
            );
            // The next start need not replay the entry.
            self.send_snapshot();
        }
        Ok(())
    }

    fn send_snapshot(&self) {
        let state = Bytes::from(entry::encode(&self.image.to_records()));
        let compact = driver::DriverCommand::Compact { index: self.index, state };
        // The driver may have stopped.
        let _ = self.publisher.quorum.driver.send_blocking(compact);
    }

    /// Binds the data directory to the cluster id, or checks that it matches.
    fn join(&self, cluster: Uuid) -> Result<(), ApplyError> {
        self.publisher.metadata.join(self.publisher.partitions.dir(), cluster)?;
        self.publisher.peers.joined(cluster);
        Ok(())
    }

    fn write_applied_index(&self) {
        let is_only_voter = self
            .publisher
            .quorum
            .roles
            .members()
            .voters
            .iter()
            .eq([&self.publisher.metadata.node_id()]);
        applied_index::write(self.publisher.partitions.dir().path(), self.index, is_only_voter);
    }

    fn publish(&mut self) {
        if self.index == self.published_index {
            return;
        }
        let changed = self.records_count > 0;
        if self.opened {
            self.write_applied_index();
        }
        if changed && self.opened {
            self.reconcile();
        }
        self.publisher.metadata.show(changed.then_some(&self.image), self.index);
        self.published_index = self.index;
        self.records_count = 0;
    }
}
