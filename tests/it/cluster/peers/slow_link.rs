//! An inter-broker connection through a slow proxy. The simulation has the silent connections.

use klog::internal::broker::peer::PeerConnectionClass;

use super::relay::{Mode, Relay};
use crate::support::assignment::create;
use crate::support::in_process::InProcessCluster;
use crate::support::produce::write;
use crate::support::txn::TOPIC;
use crate::support::{NO_TIMEOUTS, STABLE_CONTROLLER};

const SHORT_DEADLINE: &str = "replica.socket.timeout.ms=2000";

/// Starts two nodes that reach each other through a relay. Neither is fenced or leaves an ISR
/// during a test.
async fn start(settings: &[&str]) -> (InProcessCluster, Relay) {
    let mut nodes = InProcessCluster::prepare(
        2,
        &[&NO_TIMEOUTS, &[STABLE_CONTROLLER][..], settings].concat(),
        "127.0.0.1",
    );
    let relay = Relay::default();
    nodes.route_peers(|number, address| relay.listen(number, address));
    nodes.start_prepared(1..=2).await;
    (nodes, relay)
}

/// Produces to node 1 with `acks=all`.
async fn replicate(nodes: &InProcessCluster, value: String) {
    let response = nodes.call(1, 9, &write(TOPIC, -1, 600_000, &[value])).await;
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

/// The response takes longer than the deadline, and keeps the leader's send window closed for
/// longer than its kernel used to allow.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_fetch_connection_is_kept() {
    let (nodes, relay) = start(&[SHORT_DEADLINE]).await;
    create(&nodes, &[&[1, 2]]).await;
    replicate(&nodes, "before".to_owned()).await;
    let links = relay.links(2, 1, PeerConnectionClass::Fetch);
    let link = links.last().unwrap();
    link.set(Mode::Slow);
    let speed_up = async {
        link.wait_for_bytes(60_000).await;
        link.set(Mode::Forward);
    };
    tokio::join!(replicate(&nodes, "x".repeat(900_000)), speed_up);
    assert_eq!(relay.links(2, 1, PeerConnectionClass::Fetch).len(), links.len());
}
