//! The share sessions of one broker. A session ends with the connection that opened it, and is
//! never evicted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{PartitionId, ShareError};
use crate::types::GroupId;

/// The request epoch that opens or replaces a session.
pub const OPEN_EPOCH: i32 = 0;
/// The request epoch that closes a session.
pub const CLOSE_EPOCH: i32 = -1;
/// The limit on partitions in all sessions together.
const PARTITIONS_MAX: usize = 1_000_000;
/// How many more partitions than the cluster a session may have. Unknown ones are kept, because
/// this broker's metadata may lag.
const UNKNOWN_PARTITIONS_MAX: usize = 500;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionKey {
    pub group: GroupId,
    pub member: Arc<str>,
}

/// The session fields of a request.
#[derive(Default)]
pub struct SessionUpdate {
    pub epoch: i32,
    pub connection: u64,
    pub added: BTreeSet<PartitionId>,
    pub forgotten: Vec<PartitionId>,
}

#[derive(Default)]
pub struct ShareSessions {
    sessions: BTreeMap<SessionKey, Session>,
    partitions_count: usize,
}

#[derive(Default)]
struct Session {
    next_epoch: i32,
    connection: u64,
    partitions: BTreeSet<PartitionId>,
    fetches_count: usize,
}

impl ShareSessions {
    /// Opens, advances or closes a session. Returns the partitions that are new in it.
    pub fn update(
        &mut self,
        key: &SessionKey,
        update: SessionUpdate,
        sessions_max: usize,
        cluster_partitions: &dyn Fn() -> usize,
    ) -> Result<BTreeSet<PartitionId>, ShareError> {
        let SessionUpdate { epoch, connection, mut added, forgotten } = update;
        match (self.sessions.get(key), epoch) {
            (None, OPEN_EPOCH) if self.sessions.len() >= sessions_max => {
                return Err(ShareError::SessionLimit);
            }
            (_, OPEN_EPOCH) | (Some(_), CLOSE_EPOCH) => (),
            (None, _) => return Err(ShareError::SessionNotFound),
            (Some(session), _) if session.next_epoch != epoch => {
                return Err(ShareError::InvalidSessionEpoch);
            }
            (Some(session), _) => added.retain(|partition| !session.partitions.contains(partition)),
        }

        if matches!(epoch, OPEN_EPOCH | CLOSE_EPOCH)
            && let Some(closed) = self.sessions.remove(key)
        {
            self.partitions_count -= closed.partitions.len();
        }
        if epoch == CLOSE_EPOCH {
            return Ok(BTreeSet::new());
        }

        let kept = self.sessions.get(key).map_or(0, |session| session.partitions.len());
        let excess = (kept + added.len()).saturating_sub(UNKNOWN_PARTITIONS_MAX);
        if !added.is_empty() && excess > 0 && excess > cluster_partitions() {
            // The client then opens a new session, which omits any deleted partitions.
            return Err(if epoch == OPEN_EPOCH {
                ShareError::SessionLimit
            } else {
                ShareError::InvalidSessionEpoch
            });
        }
        if self.partitions_count + added.len() > PARTITIONS_MAX {
            return Err(ShareError::SessionLimit);
        }

        let session = self
            .sessions
            .entry(key.clone())
            .or_insert_with(|| Session { connection, ..Session::default() });
        session.next_epoch = epoch.checked_add(1).unwrap_or(1);
        session.partitions.extend(&added);
        self.partitions_count += added.len();
        for partition in &forgotten {
            if session.partitions.remove(partition) {
                self.partitions_count -= 1;
            }
        }
        Ok(added)
    }

    /// Returns a session's partitions without affecting their order.
    pub fn partitions(&self, key: &SessionKey) -> Vec<PartitionId> {
        self.sessions
            .get(key)
            .map(|session| Vec::from_iter(session.partitions.iter().copied()))
            .unwrap_or_default()
    }

    /// Returns a session's partitions. Each call rotates the order by one, so that a busy partition
    /// cannot starve the others.
    pub fn fetch_order(&mut self, key: &SessionKey) -> Vec<PartitionId> {
        let Some(session) = self.sessions.get_mut(key) else { return Vec::new() };
        let mut partitions = Vec::from_iter(session.partitions.iter().copied());
        partitions
            .rotate_left(session.fetches_count.checked_rem(session.partitions.len()).unwrap_or(0));
        session.fetches_count = session.fetches_count.wrapping_add(1);
        partitions
    }

    /// Closes the sessions that a connection opened, and returns them.
    pub fn disconnect(&mut self, connection: u64) -> Vec<SessionKey> {
        let closed = self.sessions.extract_if(.., |_, session| session.connection == connection);
        let mut keys = Vec::new();
        for (key, session) in closed {
            self.partitions_count -= session.partitions.len();
            keys.push(key);
        }
        keys
    }
}
