//! The replication of committed offsets.

use std::time::Instant;

use klog::internal::protocol::api::k20_delete_topics::DeleteTopicsRequest;
use klog::internal::protocol::api::{
    k08_offset_commit as k08, k09_offset_fetch as k09, k10_find_coordinator as k10,
};
use klog::internal::protocol::error::ErrorCode;

use super::{TOPIC, create, leader, non_controller_follower, partition, wait_for_isr};
use crate::support::in_process::{InProcessCluster, block};
use crate::support::{NO_TIMEOUTS, TEST_TIMEOUT};

/// One `__consumer_offsets` partition, and a commit timeout that never expires in a test.
const COORDINATOR: [&str; 2] =
    ["offsets.topic.num.partitions=1", "offsets.commit.timeout.ms=60000"];

#[tokio::test(flavor = "multi_thread")]
async fn committed_offsets_survive_their_coordinator() {
    let mut nodes = InProcessCluster::start(3, &[&NO_TIMEOUTS[..], &COORDINATOR].concat()).await;
    create(&nodes, TOPIC, &[]).await;
    find_coordinator(&nodes).await;
    let mut committed = -1;
    for round in 0..3 {
        let deadline = Instant::now() + TEST_TIMEOUT;
        let offset = loop {
            assert!(Instant::now() < deadline, "no coordinator in time");
            let Some(leader_id) = leader(&nodes, "__consumer_offsets")
                .filter(|leader_id| nodes.running().contains(leader_id))
            else {
                tokio::task::yield_now().await;
                continue;
            };
            if let Some(offset) = committed_offset(&nodes, leader_id).await {
                break offset;
            }
            tokio::task::yield_now().await;
        };
        assert_eq!(offset, committed, "round {round}: no offset goes back");
        let leader_id = leader(&nodes, "__consumer_offsets").unwrap();
        committed = 10 + round;
        commit_offset(&nodes, leader_id, committed).await;
        if round == 0 {
            nodes.kill(leader_id);
        } else if round == 1 {
            let gone = (1..=3).find(|number| !nodes.running().contains(number)).unwrap();
            nodes.open(gone).await;
            wait_for_isr(&nodes, "__consumer_offsets", &[1, 2, 3]).await;
            nodes.stop(leader_id).await;
        }
    }
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recreated_topic_has_no_old_committed_offsets() {
    let nodes = InProcessCluster::start(3, &[&NO_TIMEOUTS[..], &COORDINATOR].concat()).await;
    create(&nodes, TOPIC, &[]).await;
    let leader_id = find_coordinator(&nodes).await;
    let deadline = Instant::now() + TEST_TIMEOUT;
    while committed_offset(&nodes, leader_id).await.is_none() {
        assert!(Instant::now() < deadline, "not loaded in time");
    }
    commit_offset(&nodes, leader_id, 7).await;
    // Delete the topic through a node other than the group's coordinator.
    let request = DeleteTopicsRequest {
        topic_names: vec![TOPIC.into()],
        timeout_ms: 30_000,
        ..DeleteTopicsRequest::default()
    };
    assert_eq!(nodes.call(leader_id % 3 + 1, 3, &request).await.responses[0].error_code, 0);
    for number in 1..=3 {
        nodes.until(number, "the topic is gone", |node| partition(node, TOPIC).is_none()).await;
    }
    while committed_offset(&nodes, leader_id).await != Some(-1) {
        assert!(Instant::now() < deadline, "the offset of a topic that is gone is still there");
    }
    create(&nodes, TOPIC, &[]).await;
    assert_eq!(committed_offset(&nodes, leader_id).await, Some(-1));
    commit_offset(&nodes, leader_id, 1).await;
    assert_eq!(committed_offset(&nodes, leader_id).await, Some(1));
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn timed_out_commit_takes_effect_once_replicated() {
    let nodes = InProcessCluster::start(
        3,
        &[&NO_TIMEOUTS[..], &COORDINATOR, &["offsets.commit.timeout.ms=100"]].concat(),
    )
    .await;
    create(&nodes, TOPIC, &[]).await;
    let leader_id = find_coordinator(&nodes).await;
    let wait_for_offset = async |offset| {
        let deadline = Instant::now() + TEST_TIMEOUT;
        while committed_offset(&nodes, leader_id).await != Some(offset) {
            assert!(Instant::now() < deadline, "not at {offset} in time");
        }
    };
    wait_for_offset(-1).await;
    wait_for_isr(&nodes, "__consumer_offsets", &[1, 2, 3]).await;
    let blocked = non_controller_follower(&nodes, leader_id).await;
    block(&nodes, blocked, &[leader_id]);
    assert_eq!(try_to_commit(&nodes, leader_id, 7).await, ErrorCode::CoordinatorNotAvailable);
    assert_eq!(committed_offset(&nodes, leader_id).await, Some(-1));
    block(&nodes, blocked, &[]);
    wait_for_offset(7).await;
    nodes.stop_all().await;
}

/// Waits for the group's coordinator and returns its id.
async fn find_coordinator(nodes: &InProcessCluster) -> i32 {
    let request = k10::FindCoordinatorRequest { key: "g".into(), ..Default::default() };
    let deadline = Instant::now() + TEST_TIMEOUT;
    loop {
        let response = nodes.call(1, 2, &request).await;
        if response.error_code == 0 {
            return response.node_id;
        }
        assert!(Instant::now() < deadline, "no coordinator in time");
    }
}

async fn commit_offset(nodes: &InProcessCluster, number: i32, committed_offset: i64) {
    assert_eq!(try_to_commit(nodes, number, committed_offset).await, ErrorCode::None);
}

async fn try_to_commit(nodes: &InProcessCluster, number: i32, committed_offset: i64) -> ErrorCode {
    let partition =
        k08::RequestPartition { partition_index: 0, committed_offset, ..Default::default() };
    let topic =
        k08::RequestTopic { name: TOPIC.into(), partitions: vec![partition], ..Default::default() };
    let request = k08::OffsetCommitRequest {
        group_id: "g".into(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
        ..Default::default()
    };
    let response = nodes.call(number, 8, &request).await;
    response.topics[0].partitions[0].error_code.into()
}

/// Returns the group's committed offset, or -1 if it has none. `None` means that this node is not a
/// loaded coordinator.
async fn committed_offset(nodes: &InProcessCluster, number: i32) -> Option<i64> {
    let topic = k09::RequestTopic { name: TOPIC.into(), partition_indexes: vec![0] };
    let request = k09::OffsetFetchRequest {
        group_id: "g".into(),
        topics: Some(vec![topic]),
        ..Default::default()
    };
    let response = nodes.call(number, 7, &request).await;
    match ErrorCode::from(response.error_code) {
        ErrorCode::None => Some(response.topics[0].partitions[0].committed_offset),
        ErrorCode::NotCoordinator | ErrorCode::CoordinatorLoadInProgress => None,
        other => panic!("{other}"),
    }
}
