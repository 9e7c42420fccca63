//! The task that requests the other nodes' quorum reports, and passes them to the Raft driver.
//!
//! It requests a report when a node connects, and again as long as that report contradicts this
//! node's voters.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use crate::broker::quorum::{QuorumReport, ReportOrigin};
use crate::broker::state::peers::{IncomingPeer, Peers};
use crate::host;
use crate::protocol::api::k30020_quorum_report::QuorumReportRequest;
use crate::types::{BrokerId, Uuid};

use super::QuorumHandle;
use super::driver::{DriverCommand, TICK};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause before a report is renewed, or a failed request is repeated.
const RENEW_INTERVAL: Duration = Duration::from_millis(500);

/// The process whose report is requested.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PeerProcess {
    address: String,
    /// `None` for a node that has only called this one.
    incarnation: Option<Uuid>,
}

/// Whether the request must be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Settled,
    Repeat,
}

/// Runs until dropped.
pub async fn collect_reports(quorum: QuorumHandle, peers: Arc<Peers>) {
    let mut reachability = peers.watch_reachability();
    let mut callers = peers.callers();
    let mut foreign_caller = peers.foreign_caller();
    // A node without a cluster id has no metadata that could be outdated.
    let cluster = peers.cluster_known().await;
    let mut requested: BTreeMap<BrokerId, (PeerProcess, Outcome)> = BTreeMap::new();
    loop {
        let mut targets = BTreeMap::new();
        // A node of another cluster cannot be connected to. It matters only to a node that may have
        // founded its cluster by mistake.
        if quorum.roles.members().voters.len() <= 1 {
            let incoming =
                [callers.borrow().clone(), Vec::from_iter(foreign_caller.borrow().clone())]
                    .concat();
            for IncomingPeer { id, address } in incoming {
                targets.insert(id, PeerProcess { address, incarnation: None });
            }
        }
        let connected = reachability.borrow().connected.clone();
        for id in connected {
            if let Some(address) = peers.called_at(id) {
                targets.insert(id, PeerProcess { address, incarnation: peers.incarnation(id) });
            }
        }

        for id in requested.keys().filter(|id| !targets.contains_key(id)) {
            forget(&quorum, *id).await;
        }
        requested.retain(|id, (target, outcome)| {
            targets.get(id) == Some(target) && *outcome == Outcome::Settled
        });
        targets.retain(|id, _| !requested.contains_key(id));
        let outcomes =
            join_all(targets.iter().map(|(id, target)| {
                request_report(&quorum, &peers, cluster, *id, &target.address)
            }))
            .await;
        let must_repeat = outcomes.contains(&Outcome::Repeat);
        for ((id, target), outcome) in targets.into_iter().zip(outcomes) {
            requested.insert(id, (target, outcome));
        }

        host::select! {
            _ = reachability.changed() => (),
            _ = callers.changed() => (),
            _ = foreign_caller.changed() => (),
            () = tokio::time::sleep(RENEW_INTERVAL), if must_repeat => (),
        }
    }
}

/// Requests a node's report, and passes it to the driver.
async fn request_report(
    quorum: &QuorumHandle,
    peers: &Peers,
    cluster: Uuid,
    peer: BrokerId,
    address: &str,
) -> Outcome {
    let request = peers.call_any_cluster(peer, address, &QuorumReportRequest {});
    let (peer_cluster, response) = match tokio::time::timeout(REQUEST_TIMEOUT, request).await {
        Ok(Ok(received)) => received,
        Ok(Err(_)) | Err(_) => {
            forget(quorum, peer).await;
            return Outcome::Repeat;
        }
    };

    let Ok(report) = QuorumReport::decode(response.report) else {
        forget(quorum, peer).await;
        return Outcome::Settled;
    };

    let is_same_cluster = peer_cluster == cluster || peer_cluster == Uuid::ZERO;
    let origin =
        if is_same_cluster { ReportOrigin::SameCluster } else { ReportOrigin::OtherCluster };
    let receive = |reply| DriverCommand::ReceiveReport { peer, origin, report, reply };
    match quorum.driver.call(receive).await {
        Ok(false) => Outcome::Settled,
        Ok(true) | Err(_) => Outcome::Repeat,
    }
}

/// Retries while the driver's queue is full, because a report that stays behind could keep this
/// node from campaigning.
async fn forget(quorum: &QuorumHandle, peer: BrokerId) {
    while quorum.driver.try_send(DriverCommand::ForgetReport(peer)).is_err() {
        tokio::time::sleep(TICK).await;
    }
}
