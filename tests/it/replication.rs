//! Replication across three nodes: the high watermark, ISR changes, failover and follower fetching.
//! Acknowledged records survive their leader.

use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use klog::broker::{Node, Partition};
use klog::log::LogConfig;
use klog::types::{Offset, PartitionIndex, TopicName, TopicPartition};
use klog::wire::api::k00_produce::{ProduceRequest, RequestPartitionData, RequestTopicData};
use klog::wire::api::k01_fetch as k01;
use klog::wire::api::k02_list_offsets as k02;
use klog::wire::api::k03_metadata as k03;
use klog::wire::api::k08_offset_commit as k08;
use klog::wire::api::k09_offset_fetch as k09;
use klog::wire::api::k10_find_coordinator as k10;
use klog::wire::api::k18_api_versions::ApiVersionsRequest;
use klog::wire::api::k19_create_topics::{CreateTopicsRequest, RequestConfig, RequestTopic};
use klog::wire::api::k20_delete_topics::DeleteTopicsRequest;
use klog::wire::api::k21_delete_records as k21;
use klog::wire::api::k30003_faults::FaultsRequest;
use klog::wire::codec::Records;
use klog::wire::error::ErrorCode;
use klog::wire::records::{BatchBuilder, BatchOptions, split_batches};

use crate::in_process::{InProcessCluster, id};
use crate::raw::RawConnection;
use crate::sandbox::Sandbox;
use crate::support::{TEST_TIMEOUT, until};

const TOPIC: &str = "copied";
/// Long timeouts, so that a stalled machine fences no broker and shrinks no ISR. Only an exited
/// process counts as failed.
pub const NO_TIMEOUTS: [&str; 2] =
    ["broker.session.timeout.ms=600000", "replica.lag.time.max.ms=600000"];

/// Puts node N in rack `rN` and enables fetching from followers.
const RACKS: [&str; 2] = [
    "broker.rack=r",
    "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector",
];

/// One `__consumer_offsets` partition, and a commit timeout that never expires in a test.
const COORDINATOR: [&str; 2] =
    ["offsets.topic.num.partitions=1", "offsets.commit.timeout.ms=60000"];

async fn create(nodes: &InProcessCluster, name: &str, configs: &[(&str, &str)]) {
    let configs = configs
        .iter()
        .map(|(name, value)| RequestConfig { name: (*name).into(), value: Some((*value).into()) });
    let topic = RequestTopic {
        name: name.into(),
        num_partitions: 1,
        replication_factor: 3,
        configs: configs.collect(),
        ..RequestTopic::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: 30_000,
        ..CreateTopicsRequest::default()
    };
    let response = nodes.call(nodes.running()[0], 7, &request).await;
    assert_eq!(response.topics[0].error_code, 0, "{:?}", response.topics[0]);
    for number in nodes.running() {
        // The partition exists before it has a role, and the metadata image is published after
        // that.
        nodes
            .until(number, "the topic is there", |node| {
                partition(node, name).is_some() && node.image().topic(name).is_some()
            })
            .await;
    }
}

fn partition(node: &Node, name: &str) -> Option<Arc<Partition>> {
    node.partition(&TopicPartition {
        topic: TopicName::new(name).unwrap(),
        partition: PartitionIndex::new(0).unwrap(),
    })
}

/// The leader according to a running node.
fn leader(nodes: &InProcessCluster, name: &str) -> Option<i32> {
    let image = nodes.server(nodes.running()[0]).node().image();
    image.topic(name).and_then(|topic| topic.partitions[0].leader).map(|leader| leader.get())
}

async fn wait_for_isr(nodes: &InProcessCluster, name: &str, members: &[i32]) {
    let members: BTreeSet<_> = members.iter().copied().map(id).collect();
    for number in nodes.running() {
        nodes
            .until(number, &format!("the ISR is {members:?}"), |node| {
                let image = node.image();
                image.topic(name).is_some_and(|topic| {
                    topic.partitions[0].isr.iter().copied().collect::<BTreeSet<_>>() == members
                })
            })
            .await;
    }
}

/// Waits until every replica's log end and high watermark equal the leader's log end, and returns
/// it.
async fn wait_until_replicated(nodes: &InProcessCluster, name: &str) -> i64 {
    let end = |node: &Node| {
        partition(node, name).and_then(|partition| partition.with_log(|log| log.end().get()))
    };
    let leader_id = leader(nodes, name).unwrap();
    let want = end(nodes.server(leader_id).node()).unwrap();
    for number in nodes.running() {
        nodes
            .until(number, "it has everything", |node| {
                end(node) == Some(want)
                    && partition(node, name)
                        .is_some_and(|partition| partition.high_watermark().get() == want)
            })
            .await;
    }
    want
}

pub fn batch(values: &[String]) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for value in values {
        builder.append(1, None, Some(value.as_bytes()), &[]).unwrap();
    }
    builder.finish().into()
}

pub fn write(name: &str, acks: i16, timeout_ms: i32, values: &[String]) -> ProduceRequest {
    let data = RequestPartitionData { index: 0, records: Records::Here(batch(values)) };
    let topic = RequestTopicData {
        name: name.into(),
        partition_data: vec![data],
        ..RequestTopicData::default()
    };
    ProduceRequest { acks, timeout_ms, topic_data: vec![topic], ..ProduceRequest::default() }
}

/// Produces through a node. Returns the error code and the offset.
async fn produce(
    nodes: &InProcessCluster,
    number: i32,
    name: &str,
    acks: i16,
    timeout_ms: i32,
    values: &[String],
) -> (ErrorCode, i64) {
    let response = nodes.call(number, 9, &write(name, acks, timeout_ms, values)).await;
    let response = &response.responses[0].partition_responses[0];
    (ErrorCode::from(response.error_code), response.base_offset)
}

/// Fetches everything from a node. Returns the values and the high watermark.
async fn consume(nodes: &InProcessCluster, number: i32, name: &str) -> (Vec<String>, i64) {
    let mut values = Vec::new();
    let mut from = 0;
    loop {
        let partition = k01::RequestPartition {
            partition: 0,
            fetch_offset: from,
            partition_max_bytes: 1 << 20,
            ..Default::default()
        };
        let topic = k01::RequestTopic {
            topic: name.into(),
            partitions: vec![partition],
            ..Default::default()
        };
        let request = k01::FetchRequest {
            max_bytes: 1 << 20,
            topics: vec![topic],
            replica_id: -1,
            ..Default::default()
        };
        let response = nodes.call(number, 12, &request).await;
        let response = &response.responses[0].partitions[0];
        assert_eq!(response.error_code, 0);
        let bytes = match &response.records {
            Records::Here(bytes) => bytes.clone(),
            Records::Null | Records::Elsewhere { .. } => Bytes::new(),
        };
        if bytes.is_empty() {
            return (values, response.high_watermark);
        }
        for batch in split_batches(&bytes) {
            let batch = batch.unwrap();
            let decompressed = batch.unpack(1 << 20).unwrap();
            values.extend(
                decompressed.records().map(|record| {
                    String::from_utf8(record.unwrap().value.unwrap().to_vec()).unwrap()
                }),
            );
            from = batch.header().last_offset() + 1;
        }
    }
}

async fn latest(nodes: &InProcessCluster, number: i32, name: &str) -> (ErrorCode, i64) {
    let response = nodes.call(number, 7, &list_latest(name)).await;
    let response = &response.topics[0].partitions[0];
    (ErrorCode::from(response.error_code), response.offset)
}

fn list_latest(name: &str) -> k02::ListOffsetsRequest {
    let partition =
        k02::RequestPartition { partition_index: 0, timestamp: -1, ..Default::default() };
    let topic = k02::RequestTopic { name: name.into(), partitions: vec![partition] };
    k02::ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() }
}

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

/// Blocks all traffic between node `number` and the nodes in `from`. An empty list unblocks it.
pub fn block(nodes: &InProcessCluster, number: i32, from: &[i32]) {
    let request = FaultsRequest { blocked: from.to_vec(), ..FaultsRequest::default() };
    nodes.server(number).node().peers.faults().set(&request);
}

/// Picks a follower that is not the controller, so that the leader can still shrink the ISR when
/// that follower is blocked.
async fn non_controller_follower(nodes: &InProcessCluster, leader_id: i32) -> i32 {
    let controller = nodes.controller().await;
    nodes
        .running()
        .into_iter()
        .find(|number| *number != leader_id && *number != controller)
        .unwrap()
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

/// Produces with `acks=all` until the result is `expected`, tolerating retriable errors.
async fn produce_until(nodes: &InProcessCluster, number: i32, value: &str, expected: ErrorCode) {
    let deadline = Instant::now() + TEST_TIMEOUT;
    loop {
        let (code, _) = produce(nodes, number, TOPIC, -1, 5_000, &[value.to_owned()]).await;
        if code == expected {
            return;
        }
        let retriable = [
            ErrorCode::RequestTimedOut,
            ErrorCode::NotEnoughReplicas,
            ErrorCode::NotEnoughReplicasAfterAppend,
        ];
        assert!(
            retriable.contains(&code) && Instant::now() < deadline,
            "{code:?} in place of {expected:?}"
        );
    }
}

/// A consumer fetch from offset `from` that waits up to `max_wait_ms`.
fn fetch_at(from: i64, max_wait_ms: i32) -> k01::FetchRequest {
    let partition = k01::RequestPartition {
        partition: 0,
        fetch_offset: from,
        partition_max_bytes: 1 << 20,
        ..Default::default()
    };
    let topic = k01::RequestTopic {
        topic: TOPIC.into(),
        partitions: vec![partition],
        ..Default::default()
    };
    k01::FetchRequest {
        max_wait_ms,
        min_bytes: 1,
        max_bytes: 1 << 20,
        topics: vec![topic],
        replica_id: -1,
        ..Default::default()
    }
}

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
async fn delete_records_applies_to_every_replica() {
    let nodes = InProcessCluster::start(
        3,
        &[
            "broker.session.timeout.ms=600000",
            "replica.high.watermark.checkpoint.interval.ms=600000",
        ],
    )
    .await;
    create(&nodes, TOPIC, &[]).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    for value in ["a", "b", "c"] {
        assert_eq!(
            produce(&nodes, leader_id, TOPIC, -1, 30_000, &[value.to_owned()]).await.0,
            ErrorCode::None
        );
    }
    let partition_asked = k21::RequestPartition { partition_index: 0, offset: 2 };
    let topic = k21::RequestTopic { name: TOPIC.into(), partitions: vec![partition_asked] };
    let response = nodes
        .call(leader_id, 2, &k21::DeleteRecordsRequest { topics: vec![topic], timeout_ms: 30_000 })
        .await;
    let response = &response.topics[0].partitions[0];
    assert_eq!((response.error_code, response.low_watermark), (0, 2));
    for number in 1..=3 {
        let start = partition(nodes.server(number).node(), TOPIC)
            .unwrap()
            .with_log(|log| log.start().get());
        assert_eq!(start, Some(2), "node {number}");
        let checkpoint = std::fs::read_to_string(
            nodes.server(number).node().folder.path().join("log-start-offset-checkpoint"),
        );
        assert!(
            checkpoint.is_ok_and(|checkpoint| checkpoint.contains("copied 0 2")),
            "node {number} would have them again after a crash"
        );
    }
    nodes.stop_all().await;
}

/// The absent replica would keep the value forever. The same rule protects markers, without which
/// it would keep a transaction open or commit it with a later one.
#[tokio::test(flavor = "multi_thread")]
async fn tombstone_is_retained_for_an_absent_replica() {
    let mut nodes =
        InProcessCluster::start(3, &[NO_TIMEOUTS[0], NO_TIMEOUTS[1], "log.cleaner.backoff.ms=10"])
            .await;
    let eager = [
        ("cleanup.policy", "compact"),
        ("segment.ms", "1"),
        ("delete.retention.ms", "0"),
        ("min.cleanable.dirty.ratio", "0"),
    ];
    create(&nodes, TOPIC, &eager).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    let away = leader_id % 3 + 1;
    let other = (leader_id + 1) % 3 + 1;
    nodes.kill(away);
    wait_for_isr(&nodes, TOPIC, &[leader_id, other]).await;
    let led = partition(nodes.server(leader_id).node(), TOPIC).unwrap();
    let mut time = 0;
    // The first compaction sets the tombstone's delete horizon, and a later one may remove it.
    let mut compact_thrice = async |nodes: &InProcessCluster, first_key: &[u8]| {
        for key in [first_key, b"x", b"x", b"x"] {
            let mut builder = BatchBuilder::new(BatchOptions::default());
            time += 1000;
            builder.append(time, Some(key), (key == b"x").then_some(b"v"), &[]).unwrap();
            let mut request = write(TOPIC, -1, 30_000, &["unused".into()]);
            request.topic_data[0].partition_data[0].records =
                Records::Here(builder.finish().into());
            let offset = nodes.call(leader_id, 9, &request).await.responses[0].partition_responses
                [0]
            .base_offset;
            assert!(offset >= 0);
            until("it is compacted", TEST_TIMEOUT, || {
                led.with_log(|log| offset <= log.cleaned_to().get()).filter(|is| *is)
            });
        }
    };
    let has_tombstone = || {
        led.read_copy(Offset::ZERO, 1)
            .unwrap()
            .is_some_and(|batch| batch.windows(4).any(|key| key == b"gone"))
    };
    compact_thrice(&nodes, b"gone").await;
    assert!(has_tombstone());
    nodes.open(away).await;
    wait_for_isr(&nodes, TOPIC, &[1, 2, 3]).await;
    // The followers compact and report that on their own schedule.
    let deadline = Instant::now() + TEST_TIMEOUT;
    while has_tombstone() {
        assert!(Instant::now() < deadline, "the tombstone was not removed");
        compact_thrice(&nodes, b"x").await;
    }
    nodes.stop_all().await;
}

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

#[tokio::test(flavor = "multi_thread")]
async fn new_partition_does_not_wait_behind_a_replica_fetch() {
    let nodes = InProcessCluster::start(
        3,
        &[&NO_TIMEOUTS[..], &["replica.fetch.wait.max.ms=600000"]].concat(),
    )
    .await;
    create(&nodes, TOPIC, &[]).await;
    // Every replica fetch now waits for up to ten minutes.
    let leader_id = leader(&nodes, TOPIC).unwrap();
    assert_eq!(
        produce(&nodes, leader_id, TOPIC, -1, 30_000, &["a".into()]).await.0,
        ErrorCode::None
    );
    for number in 0..6 {
        let name = format!("new{number}");
        create(&nodes, &name, &[]).await;
        let leader_id = leader(&nodes, &name).unwrap();
        assert_eq!(
            produce(&nodes, leader_id, &name, -1, 30_000, &["a".into()]).await,
            (ErrorCode::None, 0)
        );
    }
    nodes.stop_all().await;
}

/// Fetches as a consumer in `rack`. Returns the number of bytes and the preferred read replica.
async fn fetch_in_rack(nodes: &InProcessCluster, number: i32, rack: &str) -> (usize, i32) {
    let response = nodes
        .call(number, 12, &k01::FetchRequest { rack_id: rack.to_owned(), ..fetch_at(0, 600_000) })
        .await;
    let response = &response.responses[0].partitions[0];
    let Records::Here(records) = &response.records else { panic!("{response:?}") };
    assert_eq!(response.error_code, 0);
    (records.len(), response.preferred_read_replica)
}

/// KIP-392: the leader redirects a consumer to the replica in its rack, which serves it.
#[tokio::test(flavor = "multi_thread")]
async fn consumer_fetches_from_the_replica_in_its_rack() {
    let nodes = InProcessCluster::start(3, &[&NO_TIMEOUTS[..], &RACKS].concat()).await;
    create(&nodes, TOPIC, &[]).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    assert_eq!(
        produce(&nodes, leader_id, TOPIC, -1, 30_000, &["a".into()]).await.0,
        ErrorCode::None
    );
    wait_until_replicated(&nodes, TOPIC).await;
    let near = nodes.running().into_iter().find(|number| *number != leader_id).unwrap();
    assert_eq!(fetch_in_rack(&nodes, leader_id, &format!("r{near}")).await, (0, near));
    let (there, elsewhere) = fetch_in_rack(&nodes, near, &format!("r{near}")).await;
    assert!(there > 0 && elsewhere == -1);
    for rack in [format!("r{leader_id}"), "another".to_owned(), String::new()] {
        assert_eq!(fetch_in_rack(&nodes, leader_id, &rack).await, (there, -1), "in rack {rack}");
    }
    // A redirect lists no aborted transactions. They would count against no size limit, however
    // often the request repeats the partition.
    let aborted_count = async |rack: &str| {
        let response = nodes
            .call(
                leader_id,
                12,
                &k01::FetchRequest {
                    rack_id: rack.to_owned(),
                    isolation_level: 1,
                    ..fetch_at(1, 0)
                },
            )
            .await;
        response.responses[0].partitions[0].aborted_transactions.as_ref().map_or(0, Vec::len)
    };
    let sandbox = Sandbox::new();
    let address = nodes.server(leader_id).address();
    std::fs::write(sandbox.path("broken"), "{\"value\":\"x\"}\nno json\n").unwrap();
    let abort = format!(
        "produce {TOPIC} -b {address} -J --txn x --rate 10 -l {}",
        sandbox.path("broken").display()
    );
    let started = std::time::Instant::now();
    // The producer may abort before it has sent its first record.
    while aborted_count("").await == 0 {
        assert!(started.elapsed() < TEST_TIMEOUT);
        tokio::task::block_in_place(|| sandbox.run(&abort).assert_failure(1, &["was aborted"]));
    }
    assert_eq!(aborted_count(&format!("r{near}")).await, 0);
    nodes.stop_all().await;
}

/// Corrupting one replica reveals which one served the fetch.
#[tokio::test(flavor = "multi_thread")]
async fn consume_prefers_its_rack_and_falls_back_to_the_leader() {
    // The scrub would repair the damage that this test causes.
    let nodes = InProcessCluster::start(
        3,
        &[&NO_TIMEOUTS[..], &RACKS, &["log.scrub.bytes.per.second=0"]].concat(),
    )
    .await;
    create(&nodes, TOPIC, &[]).await;
    wait_for_isr(&nodes, TOPIC, &[1, 2, 3]).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    assert_eq!(
        produce(&nodes, leader_id, TOPIC, -1, 30_000, &["abc".into()]).await.0,
        ErrorCode::None
    );
    wait_until_replicated(&nodes, TOPIC).await;
    let segment = |number| {
        File::options()
            .write(true)
            .open(nodes.data(number).join(format!("{TOPIC}-0/{:020}.log", 0)))
            .unwrap()
    };
    let write = |number, value: &[u8]| {
        segment(number).write_all_at(value, batch(&["abc".into()]).len() as u64 - 4).unwrap()
    };
    let near = nodes.running().into_iter().find(|number| *number != leader_id).unwrap();
    let address = nodes.server(leader_id).address();
    let consume = |rack| {
        Sandbox::new().run(&format!("consume {TOPIC} -e -b {address} -X client.rack=r{rack}"))
    };
    write(leader_id, b"xxx");
    assert_eq!(consume(near).assert_success().stdout, "abc\n");
    consume(leader_id).assert_failure(1, &["checksum"]);
    write(leader_id, b"abc");
    write(near, b"xxx");
    assert_eq!(consume(near).assert_success().stdout, "abc\n");
    nodes.stop_all().await;
}

/// A consumer stays with its preferred replica for minutes unless it gets an error.
#[tokio::test(flavor = "multi_thread")]
async fn isolated_follower_rejects_consumer_fetches() {
    let nodes = InProcessCluster::start(
        3,
        &["broker.heartbeat.interval.ms=100", "broker.session.timeout.ms=4000"],
    )
    .await;
    create(&nodes, TOPIC, &[]).await;
    wait_for_isr(&nodes, TOPIC, &[1, 2, 3]).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    let controller = nodes.controller().await;
    let near = nodes
        .running()
        .into_iter()
        .find(|number| ![leader_id, controller].contains(number))
        .unwrap();
    let mut client = RawConnection::connect(&nodes.server(near).address().to_string()).unwrap();
    block(
        &nodes,
        near,
        &nodes.running().into_iter().filter(|number| *number != near).collect::<Vec<_>>(),
    );
    let response = client.call(12, &fetch_at(0, 30_000));
    assert_eq!(
        ErrorCode::from(response.responses[0].partitions[0].error_code),
        ErrorCode::NotLeaderOrFollower
    );
    block(&nodes, near, &[]);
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

/// The configs may have changed meanwhile, and once the node leads, the other replicas would adopt
/// its log start offset.
#[tokio::test(flavor = "multi_thread")]
async fn isolated_node_does_not_apply_retention() {
    let quick = [
        "broker.session.timeout.ms=4000",
        "broker.heartbeat.interval.ms=100",
        "log.retention.check.interval.ms=1",
    ];
    let nodes = InProcessCluster::start(3, &quick).await;
    create(&nodes, TOPIC, &[("retention.ms", "-1")]).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    assert_eq!(
        produce(&nodes, leader_id, TOPIC, -1, 30_000, &["a".into()]).await.0,
        ErrorCode::None
    );
    wait_until_replicated(&nodes, TOPIC).await;
    let away = non_controller_follower(&nodes, leader_id).await;
    // Only a leader applies retention, and only a sole replica is sure to lead again after healing.
    crate::moved_partitions::reassign_to(
        &mut crate::moved_partitions::connect(&nodes, leader_id),
        TOPIC,
        0..1,
        away,
    );
    wait_for_isr(&nodes, TOPIC, &[away]).await;
    nodes.isolate(away);
    let node = nodes.server(away).node();
    until("the node is no longer up to date", TEST_TIMEOUT, || {
        (node.quorum.is_cut_off() && !node.is_up_to_date()).then_some(())
    });
    let copy = partition(node, TOPIC).unwrap();
    let mut config = copy.with_log(|log| LogConfig::clone(log.config())).unwrap();
    // The flush shows that a maintenance round has finished.
    config.topic.retention_ms = Some(1);
    config.topic.flush_ms = Some(1);
    copy.configure(node.clock().tick(), &Arc::new(config));
    let offsets = || copy.with_log(|log| (log.recovery_point().get(), log.start().get())).unwrap();
    assert_eq!(
        until("a maintenance round has run", TEST_TIMEOUT, || Some(offsets())
            .filter(|offsets| offsets.0 == 1)),
        (1, 0)
    );
    nodes.heal(away);
    until("retention is applied again", TEST_TIMEOUT, || (offsets().1 == 1).then_some(()));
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
