//! KIP-848 consumer groups on real nodes: coordinator failover, config changes and new partitions.

use std::collections::{BTreeMap, BTreeSet};

use klog::internal::protocol::api::k10_find_coordinator::FindCoordinatorRequest;
use klog::internal::protocol::api::k15_describe_groups::DescribeGroupsRequest;
use klog::internal::protocol::api::k19_create_topics::{CreateTopicsRequest, RequestTopic};
use klog::internal::protocol::api::k68_consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, RequestTopicPartition,
};
use klog::internal::protocol::api::{
    k08_offset_commit as commit, k09_offset_fetch as fetch, k37_create_partitions as grow,
    k44_incremental_alter_configs as alter, k69_consumer_group_describe as describe,
};
use klog::internal::protocol::error::ErrorCode;
use klog::types::Uuid;

use crate::support::in_process::InProcessCluster;
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT, until};

const GROUP: &str = "readers";
const TOPIC: &str = "read";
const PARTITIONS: i32 = 8;

fn topic(partitions: i32, replicas: i16) -> CreateTopicsRequest {
    let topic = RequestTopic {
        name: TOPIC.to_owned(),
        num_partitions: partitions,
        replication_factor: replicas,
        ..Default::default()
    };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() }
}

/// A simulated consumer with its assigned partitions and positions.
struct Member {
    id: String,
    epoch: i32,
    topic_id: Uuid,
    positions: BTreeMap<i32, i64>,
}

impl Member {
    fn new(id: &str) -> Member {
        Member { id: id.to_owned(), epoch: 0, topic_id: Uuid::ZERO, positions: BTreeMap::new() }
    }

    fn heartbeat_request(&self) -> ConsumerGroupHeartbeatRequest {
        let joins = self.epoch == 0;
        let partitions: Vec<i32> = self.positions.keys().copied().collect();
        let holds = RequestTopicPartition { topic_id: self.topic_id, partitions };
        ConsumerGroupHeartbeatRequest {
            group_id: GROUP.to_owned(),
            member_id: self.id.clone(),
            member_epoch: self.epoch,
            rebalance_timeout_ms: if joins { 60_000 } else { -1 },
            subscribed_topic_names: joins.then(|| vec![TOPIC.to_owned()]),
            topic_partitions: Some(if self.positions.is_empty() {
                Vec::new()
            } else {
                vec![holds]
            }),
            ..Default::default()
        }
    }

    /// Applies a heartbeat response. Returns the newly assigned partitions.
    fn apply(&mut self, response: ConsumerGroupHeartbeatResponse) -> Vec<i32> {
        self.epoch = response.member_epoch;
        let Some(assignment) = response.assignment else { return Vec::new() };
        let given: BTreeSet<i32> = assignment
            .topic_partitions
            .iter()
            .flat_map(|topic| topic.partitions.iter().copied())
            .collect();
        self.topic_id =
            assignment.topic_partitions.first().map_or(self.topic_id, |topic| topic.topic_id);
        self.positions.retain(|partition, _| given.contains(partition));
        given.into_iter().filter(|partition| !self.positions.contains_key(partition)).collect()
    }

    fn offset_fetch_request(&self, partitions: &[i32]) -> fetch::OffsetFetchRequest {
        let topic = fetch::RequestGroupTopic {
            name: TOPIC.to_owned(),
            partition_indexes: partitions.to_vec(),
            ..Default::default()
        };
        let group = fetch::RequestGroup {
            group_id: GROUP.to_owned(),
            member_id: Some(self.id.clone()),
            member_epoch: self.epoch,
            topics: Some(vec![topic]),
        };
        fetch::OffsetFetchRequest { groups: vec![group], ..Default::default() }
    }

    fn commit(&self) -> commit::OffsetCommitRequest {
        let partition = |(index, at): (&i32, &i64)| commit::RequestPartition {
            partition_index: *index,
            committed_offset: *at,
            committed_leader_epoch: -1,
            committed_metadata: None,
        };
        let topic = commit::RequestTopic {
            name: TOPIC.to_owned(),
            partitions: self.positions.iter().map(partition).collect(),
            ..Default::default()
        };
        commit::OffsetCommitRequest {
            group_id: GROUP.to_owned(),
            generation_id_or_member_epoch: self.epoch,
            member_id: self.id.clone(),
            topics: vec![topic],
            ..Default::default()
        }
    }
}

/// Asks a running node for the group's coordinator. Returns `None` unless that is running too.
async fn coordinator(nodes: &InProcessCluster) -> Option<i32> {
    let requested = nodes.running()[0];
    let found = nodes
        .call(
            requested,
            4,
            &FindCoordinatorRequest {
                coordinator_keys: vec![GROUP.to_owned()],
                ..Default::default()
            },
        )
        .await;
    let found = found.coordinators.first().filter(|found| found.error_code == 0)?.node_id;
    nodes.running().contains(&found).then_some(found)
}

/// Whether the error is retriable because the coordinator may have moved.
fn is_retriable(code: i16) -> bool {
    let retriable = [
        ErrorCode::NotCoordinator,
        ErrorCode::CoordinatorLoadInProgress,
        ErrorCode::CoordinatorNotAvailable,
    ];
    retriable.contains(&ErrorCode::from(code))
}

/// Four members share eight partitions and commit offsets while their coordinator is killed. They
/// keep their ids and epochs, and no committed offset goes backwards.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_and_offsets_survive_coordinator_failover() {
    let mut nodes = InProcessCluster::start(3, &["group.consumer.assignment.interval.ms=0"]).await;
    let created = nodes.call(1, 7, &topic(PARTITIONS, 3)).await;
    assert_eq!(created.topics[0].error_code, 0);
    let mut members: Vec<Member> = (1..=4).map(|n| Member::new(&format!("member-{n}"))).collect();
    let mut committed: BTreeMap<i32, i64> = BTreeMap::new();
    let mut killed_at: Option<BTreeMap<i32, i64>> = None;
    let deadline = tokio::time::Instant::now() + TEST_TIMEOUT;
    loop {
        assert!(
            tokio::time::Instant::now() < deadline,
            "not in time: {committed:?}, killed at {killed_at:?}"
        );
        let Some(node) = coordinator(&nodes).await else {
            tokio::task::yield_now().await;
            continue;
        };
        for member in &mut members {
            let response = nodes.call(node, 1, &member.heartbeat_request()).await;
            if is_retriable(response.error_code) {
                continue;
            }
            assert_eq!(response.error_code, 0, "{}: {:?}", member.id, response.error_message);
            let new = member.apply(response);
            if !new.is_empty() {
                let response = nodes.call(node, 9, &member.offset_fetch_request(&new)).await;
                assert_eq!(response.groups[0].error_code, 0);
                for partition in &response.groups[0].topics[0].partitions {
                    let index = partition.partition_index;
                    let at = partition.committed_offset.max(0);
                    let known = committed.get(&index).copied().unwrap_or(0);
                    assert!(
                        known <= at,
                        "{known} was committed in partition {index}, {} is told {at}",
                        member.id
                    );
                    member.positions.insert(index, at);
                }
            }
            member.positions.values_mut().for_each(|at| *at += 1);
            if member.positions.is_empty() {
                continue;
            }
            let response = nodes.call(node, 9, &member.commit()).await;
            for partition in &response.topics[0].partitions {
                if !is_retriable(partition.error_code) {
                    assert_eq!(partition.error_code, 0, "{}", member.id);
                    committed.insert(
                        partition.partition_index,
                        member.positions[&partition.partition_index],
                    );
                }
            }
        }
        let is_shared =
            members.iter().all(|member| member.positions.len() == 2) && committed.len() == 8;
        match &killed_at {
            None if is_shared => {
                killed_at = Some(committed.clone());
                nodes.kill(node);
            }
            Some(then)
                if is_shared
                    && then.iter().all(|(partition, at)| *at + 3 < committed[partition]) =>
            {
                break;
            }
            None | Some(_) => (),
        }
    }
    nodes.stop_all().await;
}

/// Sends a heartbeat, retrying while the coordinator is loading.
fn heartbeat(conn: &mut RawConnection, member: &Member) -> ConsumerGroupHeartbeatResponse {
    until("the coordinator has loaded", TEST_TIMEOUT, || {
        let response = conn.call(1, &member.heartbeat_request());
        (response.error_code != ErrorCode::CoordinatorLoadInProgress.code()).then_some(response)
    })
}

#[test]
fn disabled_consumer_protocol_returns_unsupported_version() {
    let node = Node::start_with(&["--set", "group.coordinator.rebalance.protocols=classic"]);
    let mut conn = RawConnection::connect(node.address()).unwrap();
    let unsupported = ErrorCode::UnsupportedVersion.code();
    assert_eq!(conn.call(1, &Member::new("m").heartbeat_request()).error_code, unsupported);
    let described = conn.call(
        1,
        &describe::ConsumerGroupDescribeRequest {
            group_ids: vec![GROUP.to_owned()],
            ..Default::default()
        },
    );
    assert_eq!(described.groups[0].error_code, unsupported);
}

/// An active group picks up its own config changes and new partitions, and survives a broker crash.
#[test]
fn active_group_follows_configs_partitions_and_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = Node::open(&data, &["--set", "group.consumer.assignment.interval.ms=0"]);
    let mut conn = RawConnection::connect(node.address()).unwrap();
    assert_eq!(conn.call(7, &topic(1, 1)).topics[0].error_code, 0);
    let find =
        FindCoordinatorRequest { coordinator_keys: vec![GROUP.to_owned()], ..Default::default() };
    until("a coordinator", TEST_TIMEOUT, || {
        (conn.call(4, &find).coordinators[0].error_code == 0).then_some(())
    });
    let nobody = conn.call(
        1,
        &describe::ConsumerGroupDescribeRequest {
            group_ids: vec!["nobody".to_owned()],
            ..Default::default()
        },
    );
    assert_eq!(nobody.groups[0].error_message.as_deref(), Some("Group nobody not found."));
    let mut member = Member::new("m");
    let joined = heartbeat(&mut conn, &member);
    assert_eq!((joined.error_code, joined.heartbeat_interval_ms), (0, 5_000));
    let as_classic = conn
        .call(6, &DescribeGroupsRequest { groups: vec![GROUP.to_owned()], ..Default::default() });
    assert_eq!(
        as_classic.groups[0].error_message,
        Some(format!("Group {GROUP} is not a classic group."))
    );
    assert_eq!(member.apply(joined), [0]);
    member.positions.insert(0, 0);

    let set = alter::RequestConfig {
        name: "consumer.heartbeat.interval.ms".to_owned(),
        config_operation: 0,
        value: Some("7000".to_owned()),
    };
    let group = alter::RequestResource {
        resource_type: 32,
        resource_name: GROUP.to_owned(),
        configs: vec![set],
    };
    let altered = conn.call(
        1,
        &alter::IncrementalAlterConfigsRequest { resources: vec![group], validate_only: false },
    );
    assert_eq!(altered.responses[0].error_code, 0);
    assert_eq!(heartbeat(&mut conn, &member).heartbeat_interval_ms, 7_000);

    let more = grow::RequestTopic { name: TOPIC.to_owned(), count: 3, assignments: None };
    let grown = conn.call(
        3,
        &grow::CreatePartitionsRequest {
            topics: vec![more],
            timeout_ms: 30_000,
            validate_only: false,
        },
    );
    assert_eq!(grown.results[0].error_code, 0);
    let epoch = member.epoch;
    let response = heartbeat(&mut conn, &member);
    assert_eq!(member.apply(response), [1, 2]);
    assert_eq!(member.epoch, epoch + 1);
    member.positions.extend([(1, 0), (2, 0)]);

    node.kill();
    let node = Node::open(&data, &[]);
    let mut conn = RawConnection::connect(node.address()).unwrap();
    let response = heartbeat(&mut conn, &member);
    assert_eq!(
        (response.error_code, response.member_epoch, response.assignment),
        (0, member.epoch, None)
    );
}
