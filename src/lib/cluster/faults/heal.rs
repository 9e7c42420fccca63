//! Lets `heal` run while another command waits for replicas, because that wait may end only once
//! the network is healed.

use crate::cluster::store::home::LockScope;
use crate::cluster::{Cluster, ClusterError, ClusterState, Home};
use crate::types::BrokerId;

/// Clears the network faults of `ids`, or all network and request faults if `ids` is empty, and
/// returns the new state.
///
/// Unlike [`Cluster::open`], this does not wait for a restart or decommission in another process to
/// finish.
pub async fn heal(home: &Home, ids: &[BrokerId]) -> Result<ClusterState, ClusterError> {
    let lock = home.lock_scope(LockScope::Faults).await?;
    let state = Cluster::peek(home)?;
    let mut cluster = Cluster { home: home.clone(), state, lock };
    cluster.heal(ids)?;
    cluster.tell_faults().await?;
    Ok(cluster.state)
}

impl Cluster {
    /// Awaits `wait` while [`heal`] may change the state file. Call
    /// [`ClusterState::drop_healed_faults`] before the next write or start.
    pub(in crate::cluster) async fn allowing_heal<T>(&self, wait: impl Future<Output = T>) -> T {
        let _unlocked = self.lock.unlock_faults();
        wait.await
    }
}

impl ClusterState {
    pub(in crate::cluster) fn has_faults(&self) -> bool {
        !(self.cuts.is_empty() && self.hidden.is_empty() && self.delays.is_empty())
    }

    /// Removes the faults that are no longer in the state file.
    pub(in crate::cluster) fn drop_healed_faults(&mut self, home: &Home) {
        let Ok(Some(saved)) = home.read() else { return };
        self.cuts.retain(|cut| saved.cuts.contains(cut));
        self.hidden.retain(|id| saved.hidden.contains(id));
        self.delays.retain(|id, _| saved.delays.contains_key(id));
    }
}
