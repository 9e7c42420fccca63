//! What a node says of a partition that was moved to another: whoever asks, or waits there, is sent on.

use klog::wire::api::k10_find_coordinator::FindCoordinatorRequest;
use klog::wire::api::k11_join_group::{JoinGroupRequest, RequestProtocol};
use klog::wire::api::k15_describe_groups::DescribeGroupsRequest;
use klog::wire::api::k19_create_topics as k19;
use klog::wire::api::k21_delete_records as k21;
use klog::wire::api::k23_offset_for_leader_epoch as k23;
use klog::wire::api::k45_alter_partition_reassignments as k45;
use klog::wire::api::k61_describe_producers as k61;
use klog::wire::error::ErrorCode;

use crate::raw::Raw;
use crate::support::{LONG, until};
use crate::trio::Nodes;

const OFFSETS: &str = "__consumer_offsets";

fn connect(nodes: &Nodes, number: i32) -> Raw {
    Raw::connect(&nodes.server(number).address().to_string()).unwrap()
}

/// Leaves the first partitions of a topic on that node alone.
fn move_to(conn: &mut Raw, name: &str, partitions_count: i32, number: i32) {
    let partitions = (0..partitions_count).map(|partition_index| k45::RequestPartition { partition_index, replicas: Some(vec![number]) });
    let topics = vec![k45::RequestTopic { name: name.into(), partitions: partitions.collect() }];
    let moved = conn.call(0, &k45::AlterPartitionReassignmentsRequest { topics, ..Default::default() });
    assert!(moved.error_code == 0 && moved.responses[0].partitions.iter().all(|partition| partition.error_code == 0), "{moved:?}");
}

/// Told of an unknown partition, Java's admin client asks the same node until its time is over.
#[tokio::test(flavor = "multi_thread")]
async fn who_has_no_replica_says_that_another_leads() {
    let nodes = Nodes::start(2, &[]).await;
    let name = || "away".to_owned();
    let assignments = vec![k19::RequestAssignment { partition_index: 0, broker_ids: vec![2] }];
    let topics = vec![k19::RequestTopic { name: name(), num_partitions: -1, replication_factor: -1, assignments, configs: Vec::new() }];
    let mut conn = connect(&nodes, 1);
    assert_eq!(conn.call(5, &k19::CreateTopicsRequest { topics, ..Default::default() }).topics[0].error_code, 0);
    nodes.until(1, "it knows the topic", |node| node.partitions.table().topic("away").is_some()).await;
    for (partition, expected) in [(0, ErrorCode::NotLeaderOrFollower), (1, ErrorCode::UnknownTopicOrPartition)] {
        let topics =
            vec![k21::RequestTopic { name: name(), partitions: vec![k21::RequestPartition { partition_index: partition, offset: 0 }] }];
        let deleted = conn.call(2, &k21::DeleteRecordsRequest { topics, timeout_ms: 0 }).topics[0].partitions[0].error_code;
        let topics = vec![k23::RequestTopic { topic: name(), partitions: vec![k23::RequestPartition { partition, ..Default::default() }] }];
        let ended = conn.call(4, &k23::OffsetForLeaderEpochRequest { topics, ..Default::default() }).topics[0].partitions[0].error_code;
        let topics = vec![k61::RequestTopic { name: name(), partition_indexes: vec![partition] }];
        let described = conn.call(0, &k61::DescribeProducersRequest { topics }).topics[0].partitions[0].error_code;
        assert_eq!([deleted, ended, described].map(ErrorCode::from), [expected; 3]);
    }
    nodes.stop_all().await;
}

/// The lead and the replica go in one step. Of many partitions, so that the last goes well after the node has heard of it.
#[tokio::test(flavor = "multi_thread")]
async fn who_waits_at_a_coordinator_that_is_moved_away_is_told() {
    let settings = ["offsets.topic.num.partitions=50", "group.initial.rebalance.delay.ms=600000", "broker.session.timeout.ms=600000"];
    let nodes = Nodes::start(2, &settings).await;
    let mut conn = connect(&nodes, 1);
    let mut coordinator = |group: &String| {
        let request = FindCoordinatorRequest { key: group.clone(), ..Default::default() };
        until("a coordinator", LONG, || Some(conn.call(2, &request)).filter(|found| found.error_code == 0)).node_id
    };
    let groups: Vec<String> = (0..50).map(|number| format!("g{number}")).filter(|group| coordinator(group) == 1).collect();
    assert!(!groups.is_empty());
    let wait = |group: &String| {
        let mut state = || conn.call(4, &DescribeGroupsRequest { groups: vec![group.clone()], ..Default::default() }).groups.remove(0);
        until("the coordinator has loaded", LONG, || (state().error_code == 0).then_some(()));
        let join = JoinGroupRequest {
            group_id: group.clone(),
            session_timeout_ms: 600_000,
            rebalance_timeout_ms: 600_000,
            protocol_type: "consumer".into(),
            protocols: vec![RequestProtocol { name: "range".into(), ..Default::default() }],
            ..Default::default()
        };
        let mut member = connect(&nodes, 1);
        member.send(3, &join).unwrap();
        until("the member waits", LONG, || (state().members.len() == 1).then_some(()));
        member
    };
    let members: Vec<Raw> = groups.iter().map(wait).collect();
    move_to(&mut conn, OFFSETS, 50, 2);
    for mut member in members {
        let (_, answer) = member.read::<JoinGroupRequest>(3).unwrap().unwrap();
        assert_eq!(ErrorCode::from(answer.error_code), ErrorCode::NotCoordinator);
    }
    nodes.stop_all().await;
}
