//! After a partition is reassigned, new and waiting requests get errors that redirect the client.

use klog::internal::broker::Node;
use klog::internal::broker::replica::Outcome;
use klog::internal::protocol::api::k10_find_coordinator::FindCoordinatorRequest;
use klog::internal::protocol::api::k11_join_group::{JoinGroupRequest, RequestProtocol};
use klog::internal::protocol::api::k15_describe_groups::DescribeGroupsRequest;
use klog::internal::protocol::api::{
    k00_produce as k00, k21_delete_records as k21, k23_offset_for_leader_epoch as k23,
    k61_describe_producers as k61,
};
use klog::internal::protocol::error::ErrorCode;

use crate::support::assignment::{create, reassign_to};
use crate::support::in_process::{InProcessCluster, block, connect};
use crate::support::produce::{Produce, batch};
use crate::support::raw::RawConnection;
use crate::support::txn::TOPIC;
use crate::support::{NO_TIMEOUTS, STABLE_CONTROLLER, TEST_TIMEOUT, until};

const OFFSETS: &str = "__consumer_offsets";
const LONG_JOIN_DELAY: &str = "group.initial.rebalance.delay.ms=600000";

fn coordinator(conn: &mut RawConnection, group: &str) -> i32 {
    let request = FindCoordinatorRequest { key: group.into(), ..Default::default() };
    until("a coordinator", TEST_TIMEOUT, || {
        Some(conn.call(2, &request)).filter(|found| found.error_code == 0)
    })
    .node_id
}

/// Returns a connection with a pending JoinGroup request.
fn joining(nodes: &InProcessCluster, number: i32, group: &str) -> RawConnection {
    let mut conn = connect(nodes, number);
    let mut member = connect(nodes, number);
    let mut state = || {
        conn.call(4, &DescribeGroupsRequest { groups: vec![group.into()], ..Default::default() })
            .groups
            .remove(0)
    };
    until("the coordinator has loaded", TEST_TIMEOUT, || (state().error_code == 0).then_some(()));
    let join = JoinGroupRequest {
        group_id: group.into(),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        protocol_type: "consumer".into(),
        protocols: vec![RequestProtocol { name: "range".into(), ..Default::default() }],
        ..Default::default()
    };
    member.send(3, &join).unwrap();
    until("the member waits", TEST_TIMEOUT, || (state().members.len() == 1).then_some(()));
    member
}

fn assert_not_coordinator(mut member: RawConnection) {
    let (_, response) = member.read::<JoinGroupRequest>(3).unwrap().unwrap();
    assert_eq!(ErrorCode::from(response.error_code), ErrorCode::NotCoordinator);
}

/// On `UNKNOWN_TOPIC_OR_PARTITION`, the Java admin client would retry the same node until it times
/// out.
#[tokio::test(flavor = "multi_thread")]
async fn node_without_a_replica_returns_not_leader() {
    let nodes = InProcessCluster::start(2, &[]).await;
    create(&nodes, &[&[2]]).await;
    let mut conn = connect(&nodes, 1);
    for (partition, expected) in
        [(0, ErrorCode::NotLeaderOrFollower), (1, ErrorCode::UnknownTopicOrPartition)]
    {
        let topics = vec![k21::RequestTopic {
            name: TOPIC.into(),
            partitions: vec![k21::RequestPartition { partition_index: partition, offset: 0 }],
        }];
        let deleted = conn.call(2, &k21::DeleteRecordsRequest { topics, timeout_ms: 0 }).topics[0]
            .partitions[0]
            .error_code;
        let topics = vec![k23::RequestTopic {
            topic: TOPIC.into(),
            partitions: vec![k23::RequestPartition { partition, ..Default::default() }],
        }];
        let ended = conn
            .call(4, &k23::OffsetForLeaderEpochRequest { topics, ..Default::default() })
            .topics[0]
            .partitions[0]
            .error_code;
        let topics =
            vec![k61::RequestTopic { name: TOPIC.into(), partition_indexes: vec![partition] }];
        let described = conn.call(0, &k61::DescribeProducersRequest { topics }).topics[0]
            .partitions[0]
            .error_code;
        assert_eq!([deleted, ended, described].map(ErrorCode::from), [expected; 3]);
    }
    nodes.stop_all().await;
}

/// The node loses leadership and its replica in one step. With many partitions, the last is removed
/// well after the metadata change.
#[tokio::test(flavor = "multi_thread")]
async fn pending_join_fails_when_the_coordinator_is_reassigned() {
    let settings = ["offsets.topic.num.partitions=50", LONG_JOIN_DELAY, NO_TIMEOUTS[0]];
    let nodes = InProcessCluster::start(2, &settings).await;
    let mut conn = connect(&nodes, 1);
    let groups: Vec<String> = (0..50)
        .map(|number| format!("g{number}"))
        .filter(|group| coordinator(&mut conn, group) == 1)
        .collect();
    assert!(!groups.is_empty());
    let members: Vec<RawConnection> =
        groups.iter().map(|group| joining(&nodes, 1, group)).collect();
    reassign_to(&mut conn, OFFSETS, 0..50, 2);
    members.into_iter().for_each(assert_not_coordinator);
    nodes.stop_all().await;
}

/// A Produce request waits for a stalled follower in two partitions, but not in the third. All
/// three are then reassigned in reverse order.
#[tokio::test(flavor = "multi_thread")]
async fn multi_partition_produce_reports_each_partition_after_reassignment() {
    let nodes =
        InProcessCluster::start(3, &[NO_TIMEOUTS[0], NO_TIMEOUTS[1], STABLE_CONTROLLER]).await;
    let controller = nodes.controller().await;
    let [leader_id, silent] = [1, 2].map(|step| (controller + step - 1) % 3 + 1);
    create(&nodes, &[&[leader_id, silent], &[leader_id, silent], &[leader_id, controller]]).await;
    block(&nodes, leader_id, &[silent]);
    let request =
        Produce::to(TOPIC).timeout_ms(600_000).batch_for_each(0..3, batch(&["a".into()])).build();
    let mut producer = connect(&nodes, leader_id);
    producer.send(9, &request).unwrap();
    let here = |node: &Node, index| {
        node.partitions.table().topic(TOPIC).and_then(|topic| topic.partition(index).cloned())
    };
    nodes
        .until(leader_id, "the third is committed", |node| {
            here(node, 2).is_some_and(|third| third.high_watermark().get() == 1)
        })
        .await;
    for (index, to) in [(2, controller), (1, silent), (0, silent)] {
        reassign_to(&mut connect(&nodes, controller), TOPIC, index..index + 1, to);
        nodes.until(leader_id, "it has left", |node| here(node, index).is_none()).await;
    }
    let (_, response) = producer.read::<k00::ProduceRequest>(9).unwrap().unwrap();
    let codes: Vec<ErrorCode> = response.responses[0]
        .partition_responses
        .iter()
        .map(|partition| partition.error_code.into())
        .collect();
    assert_eq!(
        codes,
        [ErrorCode::NotLeaderOrFollower, ErrorCode::NotLeaderOrFollower, ErrorCode::None]
    );
    nodes.heal(leader_id);
    nodes.stop_all().await;
}

/// A transaction marker, or a write that first waited for a flush, can start waiting that late.
#[tokio::test(flavor = "multi_thread")]
async fn waiting_on_a_removed_partition_fails_immediately() {
    let nodes = InProcessCluster::start(2, &NO_TIMEOUTS).await;
    create(&nodes, &[&[1, 2]]).await;
    let node = nodes.server(1).node();
    let partition =
        node.partitions.table().topic(TOPIC).and_then(|topic| topic.partition(0).cloned()).unwrap();
    let offsets = partition.offsets(None).unwrap();
    reassign_to(&mut connect(&nodes, 1), TOPIC, 0..1, 2);
    until("it has left", TEST_TIMEOUT, || partition.with_log(|_| ()).is_none().then_some(()));
    let tick = node.clock().tick();
    assert_eq!(
        partition
            .committed(offsets.log_end.next(), offsets.leader_epoch, tick, tick.plus_ms(10_000))
            .await,
        Outcome::LeaderChanged
    );
    nodes.stop_all().await;
}
