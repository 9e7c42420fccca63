//! Inter-broker connections through a proxy: a silent one is replaced, a slow one is kept, and a
//! late request has no effect.

use std::time::Duration;

use futures_util::future::join_all;
use klog::client::peer::{PeerConnectionClass, PeerError};
use klog::controller::Resource;
use klog::wire::api::k10_find_coordinator::FindCoordinatorRequest;
use klog::wire::api::k18_api_versions::ApiVersionsRequest;
use klog::wire::api::{k44_incremental_alter_configs as k44, k61_describe_producers as k61};
use klog::wire::error::ErrorCode;
use tokio::time::timeout;

use super::relay::{CLASSES, Mode, Relay};
use crate::support::assignment::create;
use crate::support::in_process::{InProcessCluster, connect, id};
use crate::support::produce::write;
use crate::support::txn::{ID, TOPIC, add_partition, end, init, produce};
use crate::support::{NO_TIMEOUTS, STABLE_CONTROLLER, TEST_TIMEOUT, until};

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

fn other(number: i32) -> i32 {
    3 - number
}

/// Sends a request from node 1 to node 2.
async fn call(nodes: &InProcessCluster, class: PeerConnectionClass) -> Result<(), PeerError> {
    let request = ApiVersionsRequest::default();
    let response =
        timeout(TEST_TIMEOUT, nodes.server(1).node().peers.call(id(2), class, 0, &request)).await;
    response.expect("the request has a deadline").map(drop)
}

/// Produces to node 1 with `acks=all`.
async fn replicate(nodes: &InProcessCluster, value: String) {
    let response = nodes.call(1, 9, &write(TOPIC, -1, 600_000, &[value])).await;
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

/// Waits until a node has logged all of `texts`.
fn wait_for_log(nodes: &InProcessCluster, number: i32, texts: &[&str]) {
    let mut log = String::new();
    until(&format!("node {number} logs {texts:?}"), TEST_TIMEOUT, || {
        log.extend(nodes.server(number).node().partitions.notices().take());
        texts.iter().all(|text| log.contains(text)).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replication_and_raft_resume_after_all_connections_fall_silent() {
    let (nodes, relay) = start(&[SHORT_DEADLINE]).await;
    create(&nodes, &[&[1, 2]]).await;
    replicate(&nodes, "before".to_owned()).await;
    relay.all().iter().for_each(|link| link.set(Mode::Hold));
    replicate(&nodes, "after".to_owned()).await;
    wait_for_log(
        &nodes,
        2,
        &["connection to node 1 for replica fetches", "connection to node 1 for Raft messages"],
    );
    let commit_metadata =
        async { while nodes.server(2).node().create_on_demand(&["new"]).await.is_err() {} };
    timeout(TEST_TIMEOUT, commit_metadata).await.expect("the quorum commits again");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_on_a_silent_connection_fails_and_the_next_gets_a_new_one() {
    let (nodes, relay) = start(&[SHORT_DEADLINE]).await;
    let check = async |class| {
        call(&nodes, class).await.unwrap();
        relay.links(1, 2, class).iter().for_each(|link| link.set(Mode::Hold));
        let stalled = call(&nodes, class).await;
        assert!(matches!(stalled, Err(PeerError::TimedOut)), "{class:?}: {stalled:?}");
        call(&nodes, class).await.unwrap();
    };
    join_all(CLASSES.into_iter().filter(|class| *class != PeerConnectionClass::Raft).map(check))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_that_its_caller_gave_up_is_retried_on_a_new_connection() {
    let (nodes, relay) = start(&[]).await;
    let class = PeerConnectionClass::Transactions;
    call(&nodes, class).await.unwrap();
    relay.links(1, 2, class)[0].set(Mode::Hold);
    assert!(timeout(Duration::from_secs(1), call(&nodes, class)).await.is_err());
    call(&nodes, class).await.unwrap();
    wait_for_log(&nodes, 1, &["connection to node 2 for transaction verification"]);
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

/// Like librdkafka, the producer keeps its epoch from one transaction to the next.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_marker_does_not_end_the_next_transaction() {
    let settings = [
        SHORT_DEADLINE,
        "transaction.state.log.num.partitions=1",
        "transaction.state.log.replication.factor=1",
    ];
    let (nodes, relay) =
        start(&[&settings[..], &["transaction.state.log.min.isr=1"]].concat()).await;
    let find = FindCoordinatorRequest { key: ID.into(), key_type: 1, ..Default::default() };
    let coordinator = until("a coordinator", TEST_TIMEOUT, || {
        Some(connect(&nodes, 1).call(2, &find)).filter(|found| found.error_code == 0)
    });
    let coordinator = coordinator.node_id;
    let leader = other(coordinator);
    create(&nodes, &[&[leader]]).await;
    let mut to_coordinator = connect(&nodes, coordinator);
    let mut to_leader = connect(&nodes, leader);
    let producer = init(&mut to_coordinator);
    let mut write = |conn: &mut _, sequence| {
        add_partition(conn, &producer);
        until("the record is written", TEST_TIMEOUT, || {
            (produce(&mut to_leader, 11, &producer, sequence) == ErrorCode::None).then_some(())
        });
    };
    // The first transaction opens the connection for markers.
    write(&mut to_coordinator, 0);
    assert_eq!(end(&mut to_coordinator, &producer, true), ErrorCode::None);
    write(&mut to_coordinator, 1);
    let held = relay.links(coordinator, leader, PeerConnectionClass::Markers).pop().unwrap();
    held.set(Mode::Hold);
    assert_eq!(end(&mut to_coordinator, &producer, true), ErrorCode::None);
    write(&mut to_coordinator, 2);

    let topics = vec![k61::RequestTopic { name: TOPIC.into(), partition_indexes: vec![0] }];
    let describe = k61::DescribeProducersRequest { topics };
    let open_from = async || {
        nodes.call(leader, 0, &describe).await.topics[0].partitions[0].active_producers[0]
            .current_txn_start_offset
    };
    let before = open_from().await;
    assert!(before >= 4, "{before}");
    held.deliver_late().await;
    assert_eq!(open_from().await, before);
    wait_for_log(&nodes, leader, &["rejected a late WriteTxnMarkers"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_forwarded_request_does_not_undo_a_newer_change() {
    let (nodes, relay) = start(&[SHORT_DEADLINE]).await;
    create(&nodes, &[&[1]]).await;
    let controller = nodes.controller().await;
    let set_retention = async |value: &str| {
        let configs = vec![k44::RequestConfig {
            name: "retention.ms".into(),
            config_operation: 0,
            value: Some(value.into()),
        }];
        let resources =
            vec![k44::RequestResource { resource_type: 2, resource_name: TOPIC.into(), configs }];
        let response = nodes
            .call(
                other(controller),
                1,
                &k44::IncrementalAlterConfigsRequest { resources, validate_only: false },
            )
            .await;
        assert_eq!(response.responses[0].error_code, 0);
    };
    set_retention("1000000").await;
    let held =
        relay.links(other(controller), controller, PeerConnectionClass::Forward).pop().unwrap();
    held.set(Mode::Hold);
    set_retention("1").await;
    set_retention("-1").await;
    held.deliver_late().await;
    let image = nodes.server(controller).node().image();
    assert_eq!(image.settings(&Resource::Topic(TOPIC.into()))["retention.ms"], "-1");
}
