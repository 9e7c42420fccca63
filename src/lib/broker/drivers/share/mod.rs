//! The partition leader's side of share groups: share sessions, and the share-partitions in use.

mod dead_letters;
mod leader;
mod remote;
mod reports;
mod scan;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use crate::broker::coordinator::share::{PartitionId, SessionKey, ShareSessions};
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::state::peers::Peers;
use crate::broker::storage::partition::Partition;
use crate::protocol::api::k30004_share_state::{StateOperation, StateResult};
use crate::types::{Clock as _, GroupId, LeaderEpoch, TopicId};

use super::coordinators::request_queues::RequestQueues;
use super::groups::GroupService;

pub use leader::{QueuedFetch, ShareLeader};

/// The share sessions and share-partitions of one node.
pub struct ShareService {
    groups: Arc<GroupService>,
    peers: Arc<Peers>,
    sessions: Mutex<ShareSessions>,
    leaders: Mutex<BTreeMap<(GroupId, PartitionId), Arc<ShareLeader>>>,
    /// Operations that wait for the next request to each coordinator.
    outgoing: RequestQueues<StateOperation, StateResult>,
    next_connection_id: AtomicU64,
}

/// Closes a connection's share sessions when it is dropped.
pub struct ShareConnection {
    service: Arc<ShareService>,
    pub id: u64,
}

impl Drop for ShareConnection {
    fn drop(&mut self) {
        // A panic may have poisoned the locks. Acquisition locks still expire.
        if !std::thread::panicking() {
            let closed = self.service.sessions().disconnect(self.id);
            for session in &closed {
                self.service.release_all(session);
            }
        }
    }
}

impl ShareService {
    pub fn new(groups: Arc<GroupService>, peers: Arc<Peers>) -> ShareService {
        let (sessions, leaders, outgoing, next_connection_id) = Default::default();
        ShareService { groups, peers, sessions, leaders, outgoing, next_connection_id }
    }

    pub fn connect(self: &Arc<Self>) -> ShareConnection {
        ShareConnection {
            service: self.clone(),
            id: self.next_connection_id.fetch_add(1, Ordering::Relaxed),
        }
    }

    pub fn sessions(&self) -> MutexGuard<'_, ShareSessions> {
        self.sessions.locked()
    }

    /// Returns a group's share-partition for a partition that this node leads in `epoch`, and
    /// starts to load it if it is new.
    pub fn leader(
        self: &Arc<Self>,
        group: &GroupId,
        partition: &Arc<Partition>,
        epoch: LeaderEpoch,
    ) -> Arc<ShareLeader> {
        let key = (group.clone(), (partition.topic_id(), partition.tp().partition.get()));
        let mut leaders = self.leaders.locked();
        if let Some(known) = leaders
            .get(&key)
            .filter(|known| Arc::ptr_eq(&known.partition, partition) && known.epoch >= epoch)
        {
            return known.clone();
        }
        let leader = Arc::new(ShareLeader::new(key.clone(), partition.clone(), epoch));
        leaders.insert(key, leader.clone());
        drop(leaders);
        self.groups.runtime.tasks.spawn(leader.clone().run(self.clone()));
        leader
    }

    /// Makes each share-partition of `partition` confirm its state before it delivers more records.
    pub fn revalidate(&self, partition: &Arc<Partition>) {
        let leaders: Vec<_> = self.leaders.locked().values().cloned().collect();
        for leader in leaders.iter().filter(|leader| Arc::ptr_eq(&leader.partition, partition)) {
            leader.revalidate();
        }
    }

    /// Releases the records of a closed session, including those in partitions that it had
    /// forgotten.
    pub fn release_all(&self, session: &SessionKey) {
        let now = self.groups.runtime.clock.tick();
        let config = self.groups.share_config(&session.group);
        let range = (session.group.clone(), (TopicId::ZERO, 0))
            ..=(session.group.clone(), (TopicId::from_bytes([0xff; 16]), i32::MAX));
        let leaders: Vec<_> =
            self.leaders.locked().range(range).map(|(_, leader)| leader.clone()).collect();
        for leader in leaders {
            leader.update(now, &config, |partition| {
                partition.release_member(&session.member, &config)
            });
        }
    }
}
