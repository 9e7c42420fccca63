//! Waits for replicas to catch up after a start, and moves leadership back to the preferred
//! replicas.

use std::time::Duration;

use super::probe::{ELECT_VERSION, QueryConnection};
use crate::cluster::{Cluster, ClusterState, Partitions, Status};
use crate::protocol::api::k43_elect_leaders::ElectLeadersRequest;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The timeout of each step of [`spread_leaders`]. The controller's periodic check handles replicas
/// that take longer.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);

impl Cluster {
    /// Like `until_fully_replicated`, but `heal` can run in another
    /// process meanwhile.
    pub async fn until_replicated(&mut self, within: Duration) -> Result<(), Option<Partitions>> {
        let replicated = self.allowing_heal(until_fully_replicated(&self.state, within)).await;
        self.state.drop_healed_faults(&self.home);
        replicated
    }
}

/// Waits until every partition has a leader and all of its replicas are in sync.
///
/// # Errors
///
/// After `within`, returns the last partition counts, or `None` if no node responded to the last
/// query.
pub async fn until_fully_replicated(
    state: &ClusterState,
    within: Duration,
) -> Result<(), Option<Partitions>> {
    let mut last = None;
    let replicated = async {
        loop {
            last = Status::of(state).await.partitions;
            if last.is_some_and(|counts| counts.short_count == 0 && counts.offline_count == 0) {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(within, replicated).await.map_err(|_| last)
}

/// Runs a preferred leader election, unless `auto.leader.rebalance.enable` is false. Failures are
/// ignored.
///
/// After a restart of all nodes, one node leads every partition, and the controller checks the
/// balance only every five minutes.
pub async fn spread_leaders(state: &ClusterState) {
    let settings = state.nodes.iter().map(|node| &node.settings).chain([&state.settings]);
    let is_off = settings
        .filter_map(|set| set.get("auto.leader.rebalance.enable"))
        .any(|value| value.trim().eq_ignore_ascii_case("false"));
    if is_off {
        return;
    }
    let [any, _, ..] = &state.nodes[..] else { return };

    let _ = until_fully_replicated(state, STEP_TIMEOUT).await;
    if let Some(connection) = QueryConnection::open(state, any, STEP_TIMEOUT).await {
        let request =
            ElectLeadersRequest { topic_partitions: None, ..ElectLeadersRequest::default() };
        let _ = tokio::time::timeout(STEP_TIMEOUT, connection.call(ELECT_VERSION, &request)).await;
    }
}
