//! Replication state that partitions share with the replica fetchers and the Fetch handler.

mod compaction_fields;
mod parked;
mod throttle;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use tokio::sync::Notify;

use crate::broker::runtime::lock::MutexExt as _;
use crate::types::BrokerId;

use super::isr_proposals::IsrProposals;
use super::partition::Partition;

pub use parked::{ParkedFetch, ParkedFetches};
pub use throttle::Throttle;

/// The replication state of one node.
#[derive(Debug, Default)]
pub struct Replication {
    /// ISR changes that this node's leaders have proposed.
    pub proposals: Arc<IsrProposals>,
    /// The leaders that this node fetches from.
    pub leaders: Leaders,
    /// Follower fetches that are delayed on this node.
    pub parked: ParkedFetches,
    /// The throttle on bytes that this node's followers fetch.
    pub taken: Throttle,
    /// The throttle on bytes that this node's leaders send to followers.
    pub given: Throttle,
}

/// The leaders that this node fetches from, each with the inbox of its fetcher.
#[derive(Debug, Default)]
pub struct Leaders {
    inboxes: Mutex<BTreeMap<BrokerId, Arc<FetcherInbox>>>,
    /// Notified when a leader is added, so that a fetcher is started for it.
    pub(crate) added: Notify,
}

impl Leaders {
    /// Hands a partition to its leader's fetcher, if this replica is a follower. Call whenever the
    /// leader or its epoch may have changed.
    pub fn follow(&self, partition: &Arc<Partition>) {
        let Some((fetch, _)) = partition.next_fetch() else { return };
        let mut inboxes = self.inboxes.locked();
        if !inboxes.contains_key(&fetch.leader) {
            self.added.notify_one();
        }
        let inbox = Arc::clone(inboxes.entry(fetch.leader).or_default());
        drop(inboxes);
        inbox.push(Arc::clone(partition));
    }

    pub(crate) fn all(&self) -> Vec<(BrokerId, Arc<FetcherInbox>)> {
        let inboxes = self.inboxes.locked();
        inboxes.iter().map(|(leader, inbox)| (*leader, Arc::clone(inbox))).collect()
    }
}

/// The partitions whose fetch state a fetcher must refresh.
#[derive(Debug, Default)]
pub struct FetcherInbox {
    changed: Mutex<Vec<Arc<Partition>>>,
    pub wake: Notify,
}

impl FetcherInbox {
    /// Adds a partition that has a new leader or leader epoch, and wakes the fetcher.
    pub fn push(&self, partition: Arc<Partition>) {
        self.changed.locked().push(partition);
        self.wake.notify_one();
    }

    pub fn take(&self) -> Vec<Arc<Partition>> {
        std::mem::take(&mut *self.changed.locked())
    }
}
