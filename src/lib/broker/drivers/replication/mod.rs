//! The replication driver: one fetcher per leader that this node follows, and one task that sends
//! ISR changes to the controller. The rules are in [`crate::broker::replica`].

mod clock;
mod fetcher;
mod isr;
mod offline;
mod repair;
mod scrubber;
mod session;
mod syncs;

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::FutureExt as _;

use crate::broker::runtime::supervisor::joined;
use crate::broker::state::metadata::Metadata;
use crate::broker::state::peers::Peers;
use crate::broker::storage::flushes::Flushes;
use crate::broker::storage::partitions::Partitions;
use crate::host::{self, JoinSet};
use crate::types::SystemClock;

use super::quorum::ControllerClient;
use fetcher::Fetcher;

/// The handles that the replication tasks share.
pub struct Replicator {
    pub clock: SystemClock,
    pub metadata: Metadata,
    pub controller: ControllerClient,
    pub peers: Arc<Peers>,
    pub partitions: Partitions,
    pub flushes: Flushes,
}

impl Replicator {
    /// Replicates until dropped.
    pub async fn run(self: Arc<Self>) {
        let mut tasks = JoinSet::new();
        tasks.spawn(Arc::clone(&self).maintain_isrs().boxed());
        tasks.spawn(Arc::clone(&self).repair_replicas().boxed());
        tasks.spawn(Arc::clone(&self).resign_offline_replicas().boxed());
        tasks.spawn(Arc::clone(&self).scrub_replicas().boxed());
        tasks.spawn(Arc::clone(&self).watch_clock().boxed());
        let leaders = &self.partitions.replication().leaders;
        let mut known = BTreeSet::new();
        loop {
            for (leader, inbox) in leaders.all() {
                if known.insert(leader) {
                    tasks.spawn(Fetcher::new(Arc::clone(&self), leader, inbox).run().boxed());
                }
            }
            host::select! {
                () = leaders.added.notified() => (),
                Some(ended) = tasks.join_next() => joined(ended).unwrap_or_default(),
            }
        }
    }
}
