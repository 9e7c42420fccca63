//! Leaders that fail or are isolated. Acknowledged records survive their leader.

use std::time::Instant;

use klog::wire::api::k03_metadata as k03;
use klog::wire::error::ErrorCode;

use super::{
    TOPIC, consume, create, fetch_at, latest, leader, list_latest, produce, produce_until,
    wait_for_isr, wait_until_replicated,
};
use crate::support::in_process::{InProcessCluster, block, id};
use crate::support::produce::write;
use crate::support::raw::RawConnection;
use crate::support::{NO_TIMEOUTS, TEST_TIMEOUT, until};

/// Returns the error codes of a Produce, a Fetch and a ListOffsets request.
fn error_codes(client: &mut RawConnection) -> [ErrorCode; 3] {
    let write = client.call(9, &write(TOPIC, 1, 1000, &["lost".into()])).responses[0]
        .partition_responses[0]
        .error_code;
    let read = client.call(12, &fetch_at(0, 0)).responses[0].partitions[0].error_code;
    let list = client.call(7, &list_latest(TOPIC)).topics[0].partitions[0].error_code;
    [write, read, list].map(ErrorCode::from)
}

/// Clients can still reach the node, so nothing else would make them look for the new leader.
#[tokio::test(flavor = "multi_thread")]
async fn isolated_leader_redirects_its_clients() {
    let nodes = InProcessCluster::start(
        3,
        &["broker.heartbeat.interval.ms=100", "broker.session.timeout.ms=4000"],
    )
    .await;
    create(&nodes, TOPIC, &[("min.insync.replicas", "2")]).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    let others: Vec<i32> =
        nodes.running().into_iter().filter(|number| *number != leader_id).collect();
    assert_eq!(
        produce(&nodes, leader_id, TOPIC, -1, 30_000, &["a".into()]).await.0,
        ErrorCode::None
    );
    let address = nodes.server(leader_id).address().to_string();
    let mut client = RawConnection::connect(&address).unwrap();
    block(&nodes, leader_id, &others);
    // The request waits for unreachable followers, with a timeout longer than the test's.
    let (code, _) = produce(&nodes, leader_id, TOPIC, -1, 600_000, &["lost".into()]).await;
    assert_eq!(code, ErrorCode::NotLeaderOrFollower);
    assert_eq!(error_codes(&mut client), [ErrorCode::NotLeaderOrFollower; 3]);
    // The node serves no stale metadata. It closes the connection and refuses new ones, so that the
    // client tries another node.
    client.send(9, &k03::MetadataRequest::default()).unwrap();
    assert_eq!(client.read_frame().unwrap(), None);
    let rejected = || {
        std::net::TcpStream::connect(&address)
            .is_err_and(|error| error.kind() == std::io::ErrorKind::ConnectionRefused)
    };
    until("clients are refused", TEST_TIMEOUT, || rejected().then_some(()));
    for number in &others {
        nodes
            .until(*number, "another leads", |node| {
                let leads = node.image().topic(TOPIC).and_then(|topic| topic.partitions[0].leader);
                leads.is_some_and(|leads| leads != id(leader_id))
            })
            .await;
    }
    let next = nodes.server(others[0]).node().image().topic(TOPIC).unwrap().partitions[0]
        .leader
        .unwrap()
        .get();
    let (code, _) = produce(&nodes, next, TOPIC, -1, 30_000, &["b".into()]).await;
    assert_eq!(code, ErrorCode::None);

    block(&nodes, leader_id, &[]);
    wait_for_isr(&nodes, TOPIC, &[1, 2, 3]).await;
    wait_until_replicated(&nodes, TOPIC).await;
    let now = leader(&nodes, TOPIC).unwrap();
    assert_eq!(consume(&nodes, now, TOPIC).await.0, ["a", "b"]);
    nodes.stop_all().await;
}

/// Without a quorum the ISR cannot change, so the leader must detect by itself that too few
/// replicas are in sync. It is not isolated, because no other node can lead, so it keeps serving
/// reads.
#[tokio::test(flavor = "multi_thread")]
async fn leader_without_a_majority_rejects_acks_all_but_serves_reads() {
    for first_back in [0, 1] {
        let mut nodes = InProcessCluster::start(
            3,
            &["broker.heartbeat.interval.ms=100", "broker.session.timeout.ms=4000"],
        )
        .await;
        create(&nodes, TOPIC, &[("min.insync.replicas", "2")]).await;
        let leader_id = leader(&nodes, TOPIC).unwrap();
        for value in ["a", "b", "c"] {
            assert_eq!(
                produce(&nodes, leader_id, TOPIC, -1, 30_000, &[value.into()]).await.0,
                ErrorCode::None
            );
        }
        assert_eq!(wait_until_replicated(&nodes, TOPIC).await, 3);
        let dead: Vec<i32> =
            nodes.running().into_iter().filter(|number| *number != leader_id).collect();
        dead.iter().for_each(|number| nodes.kill(*number));
        produce_until(&nodes, leader_id, "refused", ErrorCode::NotEnoughReplicas).await;
        assert_eq!(
            produce(&nodes, leader_id, TOPIC, 1, 30_000, &["one".into()]).await.0,
            ErrorCode::None
        );
        let committed = (vec!["a".to_owned(), "b".to_owned(), "c".to_owned()], 3);
        let until_the_session_is_over = fetch_at(3, 4500);
        assert_eq!(
            nodes.call(leader_id, 12, &until_the_session_is_over).await.responses[0].partitions[0]
                .error_code,
            0
        );
        assert_eq!(consume(&nodes, leader_id, TOPIC).await, committed);
        assert_eq!(latest(&nodes, leader_id, TOPIC).await, (ErrorCode::None, 3));
        assert_eq!(
            produce(&nodes, leader_id, TOPIC, -1, 200, &["refused".into()]).await.0,
            ErrorCode::NotEnoughReplicas
        );

        nodes.open(dead[first_back]).await;
        produce_until(&nodes, leader_id, "d", ErrorCode::None).await;
        nodes.open(dead[1 - first_back]).await;
        wait_for_isr(&nodes, TOPIC, &[1, 2, 3]).await;
        let end = wait_until_replicated(&nodes, TOPIC).await;
        let (values, high_watermark) = consume(&nodes, leader_id, TOPIC).await;
        assert_eq!((&values[..3], high_watermark), (&committed.0[..], end));
        assert_eq!(values.last().map(String::as_str), Some("d"));
        nodes.stop_all().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_records_survive_their_leader() {
    let mut nodes = InProcessCluster::start(3, &NO_TIMEOUTS).await;
    create(&nodes, TOPIC, &[("min.insync.replicas", "2")]).await;
    let mut acked = Vec::new();
    let mut killed = None;
    let deadline = Instant::now() + TEST_TIMEOUT;
    for number in 0..120 {
        let value = format!("{number};");
        if number == 60 {
            let leader_id = leader(&nodes, TOPIC).unwrap();
            // These records may exist only on the leader when it dies. They were never acknowledged
            // with `acks=all`.
            block(&nodes, leader_id, &nodes.running());
            produce(&nodes, leader_id, TOPIC, 1, 1000, &["lost;".into()]).await;
            nodes.kill(leader_id);
            killed = Some(leader_id);
        }
        loop {
            assert!(Instant::now() < deadline, "no leader took {value} in time");
            let Some(leader_id) =
                leader(&nodes, TOPIC).filter(|leader_id| nodes.running().contains(leader_id))
            else {
                tokio::task::yield_now().await;
                continue;
            };
            match produce(&nodes, leader_id, TOPIC, -1, 5_000, std::slice::from_ref(&value)).await.0
            {
                ErrorCode::None => break acked.push(value),
                ErrorCode::NotLeaderOrFollower
                | ErrorCode::NotEnoughReplicas
                | ErrorCode::NotEnoughReplicasAfterAppend
                | ErrorCode::RequestTimedOut => tokio::task::yield_now().await,
                other => panic!("{other}"),
            }
        }
    }
    let killed = killed.unwrap();
    nodes.open(killed).await;
    wait_for_isr(&nodes, TOPIC, &[1, 2, 3]).await;
    wait_until_replicated(&nodes, TOPIC).await;
    for number in 1..=3 {
        let (values, _) = consume(&nodes, number, TOPIC).await;
        let mut seen = values.clone();
        seen.dedup();
        assert_eq!(
            seen, acked,
            "through node {number}: all of it, in order, and nothing that was not replicated"
        );
    }
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_whose_peers_are_dead_is_not_up_to_date() {
    let mut nodes = InProcessCluster::start(
        3,
        &["broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=100"],
    )
    .await;
    until("the node is up to date", TEST_TIMEOUT, || {
        nodes.server(1).node().is_up_to_date().then_some(())
    });
    nodes.kill(2);
    nodes.kill(3);
    let node = nodes.server(1).node();
    until("it has seen them die", TEST_TIMEOUT, || {
        [2, 3].iter().all(|number| node.peers.is_dead(id(*number))).then_some(())
    });
    until("the node is no longer up to date", TEST_TIMEOUT, || {
        (!node.is_up_to_date()).then_some(())
    });
    nodes.stop_all().await;
}
