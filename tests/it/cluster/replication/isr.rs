//! The high watermark, and followers that leave and rejoin the ISR.

use klog::internal::broker::Node;
use klog::internal::protocol::api::k00_produce::ProduceRequest;
use klog::internal::protocol::api::k01_fetch as k01;
use klog::internal::protocol::api::k18_api_versions::ApiVersionsRequest;
use klog::internal::protocol::error::ErrorCode;

use super::{
    TOPIC, consume, create, latest, leader, non_controller_follower, partition, produce,
    produce_until, wait_for_isr, wait_until_replicated,
};
use crate::support::NO_TIMEOUTS;
use crate::support::in_process::{InProcessCluster, block, id};
use crate::support::produce::write;
use crate::support::raw::RawConnection;

/// Sends fetches on the client listener that impersonate `replica` at offset `from`.
async fn impersonate_replica(
    nodes: &InProcessCluster,
    number: i32,
    name: &str,
    replica: i32,
    from: i64,
) {
    let image = nodes.server(number).node().image();
    let topic_id = image.topic(name).unwrap().id;
    let epoch = image.broker(id(replica)).unwrap().epoch.get();
    for version in [12, 17] {
        let partition = k01::RequestPartition {
            partition: 0,
            fetch_offset: from,
            partition_max_bytes: 1 << 20,
            log_start_offset: 0,
            ..Default::default()
        };
        let topic = k01::RequestTopic { topic: name.into(), topic_id, partitions: vec![partition] };
        let replica_state = k01::RequestReplicaState { replica_id: replica, replica_epoch: epoch };
        let request = k01::FetchRequest {
            replica_id: replica,
            replica_state,
            topics: vec![topic],
            ..Default::default()
        };
        nodes.call(number, version, &request).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn record_missing_on_an_isr_member_is_not_visible() {
    let nodes = InProcessCluster::start(3, &NO_TIMEOUTS).await;
    create(&nodes, TOPIC, &[("min.insync.replicas", "2")]).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    assert_eq!(
        produce(&nodes, leader_id, TOPIC, -1, 30_000, &["a".into()]).await,
        (ErrorCode::None, 0)
    );
    assert_eq!(wait_until_replicated(&nodes, TOPIC).await, 1);
    let blocked = non_controller_follower(&nodes, leader_id).await;
    block(&nodes, blocked, &[leader_id]);
    assert_eq!(
        produce(&nodes, leader_id, TOPIC, 1, 30_000, &["b".into()]).await,
        (ErrorCode::None, 1)
    );
    // The other follower has the record, but that does not commit it.
    let third = nodes
        .running()
        .into_iter()
        .find(|number| *number != leader_id && *number != blocked)
        .unwrap();
    let has_both =
        |node: &Node| partition(node, TOPIC).unwrap().with_log(|log| log.end().get()) == Some(2);
    nodes.until(third, "it has both", has_both).await;
    assert_eq!(consume(&nodes, leader_id, TOPIC).await, (vec!["a".to_owned()], 1));
    // Neither does a client that impersonates the missing follower. Replica fetches count only on
    // the internal listener.
    impersonate_replica(&nodes, leader_id, TOPIC, blocked, 2).await;
    assert_eq!(consume(&nodes, leader_id, TOPIC).await, (vec!["a".to_owned()], 1));
    assert_eq!(latest(&nodes, leader_id, TOPIC).await, (ErrorCode::None, 1));
    assert_eq!(
        produce(&nodes, leader_id, TOPIC, -1, 300, &["c".into()]).await.0,
        ErrorCode::RequestTimedOut
    );
    assert_eq!(consume(&nodes, leader_id, TOPIC).await.1, 1);
    block(&nodes, blocked, &[]);
    assert_eq!(wait_until_replicated(&nodes, TOPIC).await, 3);
    for number in 1..=3 {
        let (values, high_watermark) = consume(&nodes, number, TOPIC).await;
        assert_eq!((values.concat().as_str(), high_watermark), ("abc", 3), "through node {number}");
    }
    nodes.stop_all().await;
}

/// Pipelined Produce requests are replicated together. Responses stay in order, even those that
/// need not wait.
#[tokio::test(flavor = "multi_thread")]
async fn write_awaiting_replication_does_not_block_later_writes() {
    let nodes = InProcessCluster::start(3, &NO_TIMEOUTS).await;
    create(&nodes, TOPIC, &[("min.insync.replicas", "2"), ("compression.type", "zstd")]).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    let blocked = non_controller_follower(&nodes, leader_id).await;
    block(&nodes, blocked, &[leader_id]);
    let mut client =
        RawConnection::connect(&nodes.server(leader_id).address().to_string()).unwrap();
    // A batch of this size is compressed on another thread.
    let large = "x".repeat(100_000);
    let sent: Vec<i32> = [(-1, large.as_str()), (-1, "b"), (1, &large), (0, "d"), (-1, "e")]
        .into_iter()
        .map(|(acks, value)| {
            (acks, client.send(9, &write(TOPIC, acks, 30_000, &[value.into()])).unwrap())
        })
        .filter_map(|(acks, id)| (acks != 0).then_some(id))
        .collect();
    client.send(0, &ApiVersionsRequest::default()).unwrap();
    let has_all =
        |node: &Node| partition(node, TOPIC).unwrap().with_log(|log| log.end().get()) == Some(5);
    nodes.until(leader_id, "all are in the log", has_all).await;
    assert_eq!(consume(&nodes, leader_id, TOPIC).await, (vec![], 0), "none is committed");
    block(&nodes, blocked, &[]);
    for (id, offset) in sent.into_iter().zip([0, 1, 2, 4]) {
        let (correlation_id, response) = client.read::<ProduceRequest>(9).unwrap().unwrap();
        let part = &response.responses[0].partition_responses[0];
        assert_eq!((correlation_id, part.error_code, part.base_offset), (id, 0, offset));
    }
    assert_eq!(client.read::<ApiVersionsRequest>(0).unwrap().unwrap().1.error_code, 0);
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stalled_follower_leaves_the_isr_and_rejoins() {
    // Keep the controller stable, so that it does not move to the blocked node.
    let settings = [
        "broker.session.timeout.ms=600000",
        "replica.lag.time.max.ms=1000",
        "controller.quorum.election.timeout.ms=6000",
    ];
    let nodes = InProcessCluster::start(3, &settings).await;
    create(&nodes, TOPIC, &[("min.insync.replicas", "2")]).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    let blocked = non_controller_follower(&nodes, leader_id).await;
    block(&nodes, blocked, &[leader_id]);
    // The follower lags from this record on. The write succeeds once it has left the ISR.
    produce_until(&nodes, leader_id, "a", ErrorCode::None).await;
    nodes
        .until(leader_id, "it has left the ISR", |node| {
            node.image()
                .topic(TOPIC)
                .is_some_and(|topic| !topic.partitions[0].isr.contains(&id(blocked)))
        })
        .await;
    block(&nodes, blocked, &[]);
    wait_for_isr(&nodes, TOPIC, &[1, 2, 3]).await;
    wait_until_replicated(&nodes, TOPIC).await;
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_follower_leaves_the_isr_at_once_and_rejoins() {
    let mut nodes = InProcessCluster::start(3, &NO_TIMEOUTS).await;
    create(&nodes, TOPIC, &[("min.insync.replicas", "2")]).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    let followers: Vec<i32> =
        nodes.running().into_iter().filter(|number| *number != leader_id).collect();
    nodes.kill(followers[0]);
    assert_eq!(
        produce(&nodes, leader_id, TOPIC, -1, 30_000, &["a".into()]).await,
        (ErrorCode::None, 0)
    );
    wait_for_isr(&nodes, TOPIC, &[leader_id, followers[1]]).await;
    nodes.open(followers[0]).await;
    wait_for_isr(&nodes, TOPIC, &[1, 2, 3]).await;
    assert_eq!(wait_until_replicated(&nodes, TOPIC).await, 1);
    nodes.stop_all().await;
}

/// Otherwise a power failure on all nodes would lose acknowledged records.
#[tokio::test(flavor = "multi_thread")]
async fn followers_flush_before_acknowledging_if_flush_messages_is_set() {
    let nodes = InProcessCluster::start(3, &NO_TIMEOUTS).await;
    create(&nodes, TOPIC, &[("flush.messages", "1")]).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    wait_for_isr(&nodes, TOPIC, &[1, 2, 3]).await;
    for offset in 0..10 {
        assert_eq!(
            produce(&nodes, leader_id, TOPIC, -1, 30_000, &["a".into()]).await,
            (ErrorCode::None, offset)
        );
        for number in nodes.running() {
            let synced = partition(nodes.server(number).node(), TOPIC)
                .unwrap()
                .with_log(|log| log.recovery_point().get());
            assert_eq!(synced, Some(offset + 1), "on node {number}");
        }
    }
    nodes.stop_all().await;
}
