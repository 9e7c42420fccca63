//! Transactions at the partition level on three nodes: markers, the last stable offset and leader
//! changes.

use std::sync::Arc;

use bytes::Bytes;
use klog::internal::broker::Partition;
use klog::internal::broker::log::ValidBatch;
use klog::internal::broker::replica::Acks;
use klog::internal::protocol::api::k19_create_topics::{CreateTopicsRequest, RequestTopic};
use klog::internal::protocol::api::{
    k01_fetch as k01, k02_list_offsets as k02, k27_write_txn_markers as k27,
    k61_describe_producers as k61,
};
use klog::internal::protocol::codec::Records;
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{
    Attributes, BatchBuilder, BatchOptions, ProducerStamp, split_batches,
};
use klog::internal::types::Clock as _;
use klog::types::{PartitionIndex, TopicName, TopicPartition};

use crate::support::in_process::InProcessCluster;

const TOPIC: &str = "ledger";

fn at() -> TopicPartition {
    TopicPartition {
        topic: TopicName::new(TOPIC).unwrap(),
        partition: PartitionIndex::new(0).unwrap(),
    }
}

async fn create(nodes: &InProcessCluster) {
    let topic = RequestTopic {
        name: TOPIC.into(),
        num_partitions: 1,
        replication_factor: 3,
        ..RequestTopic::default()
    };
    let response = nodes
        .call(
            1,
            7,
            &CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() },
        )
        .await;
    assert_eq!(response.topics[0].error_code, 0, "{:?}", response.topics[0]);
    for number in nodes.running() {
        nodes.until(number, "the topic is there", |node| node.partition(&at()).is_some()).await;
    }
}

/// Waits until the leader is a running node that knows that it leads, and returns its id.
async fn leader(nodes: &InProcessCluster) -> i32 {
    let seen = nodes.running()[0];
    let leader_id = |node: &klog::internal::broker::Node| {
        Some(node.image().topic(TOPIC)?.partitions[0].leader?.get())
    };
    nodes
        .until(seen, "there is a leader", |node| {
            leader_id(node).is_some_and(|leader| nodes.running().contains(&leader))
        })
        .await;
    let leader = leader_id(nodes.server(seen).node()).unwrap();
    nodes.until(leader, "it leads", |node| leader_id(node) == Some(leader)).await;
    leader
}

fn partition(nodes: &InProcessCluster, number: i32) -> Arc<Partition> {
    nodes.server(number).node().partition(&at()).unwrap()
}

/// Appends one transactional record directly, bypassing verification with the coordinator.
async fn write(nodes: &InProcessCluster, number: i32, producer_id: i64, base_sequence: i32) -> i64 {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.set_producer(ProducerStamp { id: producer_id, epoch: 0, base_sequence });
    builder.set_attributes(Attributes::default().transactional());
    let on = partition(nodes, number);
    let clock = &nodes.server(number).node().clock;
    let (tick, now) = (clock.tick(), clock.wall());
    builder.append(now.0, None, Some(b"entry"), &[]).unwrap();
    let batch = ValidBatch::trusted(Bytes::from(builder.finish())).unwrap();
    let written = on.append(&batch, Acks::All, tick, now).unwrap();
    let outcome = on.committed(written.end(), written.epoch, tick, tick.plus_ms(30_000)).await;
    assert_eq!(outcome, klog::internal::broker::replica::Outcome::Committed);
    written.appended.first.get()
}

async fn end(nodes: &InProcessCluster, number: i32, producer_id: i64, commits: bool) -> ErrorCode {
    let topic =
        k27::RequestTopic { name: TOPIC.into(), partition_indexes: vec![0], ..Default::default() };
    let marker = k27::RequestMarker {
        producer_id,
        producer_epoch: 0,
        transaction_result: commits,
        topics: vec![topic],
        coordinator_epoch: 4,
        transaction_version: 0,
    };
    let response =
        nodes.call(number, 1, &k27::WriteTxnMarkersRequest { markers: vec![marker] }).await;
    assert_eq!(response.markers[0].producer_id, producer_id);
    response.markers[0].topics[0].partitions[0].error_code.into()
}

fn fetch(from: i64, max_wait_ms: i32) -> k01::FetchRequest {
    let partition = k01::RequestPartition {
        fetch_offset: from,
        partition_max_bytes: 1 << 20,
        ..Default::default()
    };
    let topics = vec![k01::RequestTopic {
        topic: TOPIC.into(),
        partitions: vec![partition],
        ..Default::default()
    }];
    k01::FetchRequest {
        isolation_level: 1,
        min_bytes: 1,
        max_wait_ms,
        topics,
        ..Default::default()
    }
}

/// Extracts the last stable offset, the aborted transactions and the batches' base offsets from a
/// `read_committed` fetch.
fn summarize(response: &k01::FetchResponse) -> (i64, Vec<(i64, i64)>, Vec<i64>) {
    let partition = &response.responses[0].partitions[0];
    assert_eq!(partition.error_code, 0);
    let aborted = partition
        .aborted_transactions
        .iter()
        .flatten()
        .map(|txn| (txn.producer_id, txn.first_offset))
        .collect();
    let bytes = match &partition.records {
        Records::Here(bytes) => bytes.clone(),
        Records::Null | Records::Elsewhere { .. } => Bytes::new(),
    };
    let batches = split_batches(&bytes).map(|batch| batch.unwrap().header().base_offset).collect();
    (partition.last_stable_offset, aborted, batches)
}

async fn stable_end(nodes: &InProcessCluster, number: i32) -> (ErrorCode, i64) {
    let partition = k02::RequestPartition { timestamp: -1, ..Default::default() };
    let topics = vec![k02::RequestTopic { name: TOPIC.into(), partitions: vec![partition] }];
    let response = nodes
        .call(
            number,
            7,
            &k02::ListOffsetsRequest {
                replica_id: -1,
                isolation_level: 1,
                topics,
                ..Default::default()
            },
        )
        .await;
    let response = &response.topics[0].partitions[0];
    (response.error_code.into(), response.offset)
}

/// Returns each producer's id, coordinator epoch and the start offset of its open transaction.
async fn producers(nodes: &InProcessCluster, number: i32) -> Vec<(i64, i32, i64)> {
    let topics = vec![k61::RequestTopic { name: TOPIC.into(), partition_indexes: vec![0] }];
    let response = nodes.call(number, 0, &k61::DescribeProducersRequest { topics }).await;
    let active = response.topics[0].partitions[0].active_producers.iter();
    active
        .map(|producer| {
            (producer.producer_id, producer.coordinator_epoch, producer.current_txn_start_offset)
        })
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn aborted_transactions_count_toward_the_fetch_size() {
    let nodes = InProcessCluster::start(3, &["broker.session.timeout.ms=600000"]).await;
    create(&nodes).await;
    let leader = leader(&nodes).await;
    for producer_id in 0..20 {
        write(&nodes, leader, producer_id, 0).await;
    }
    for producer_id in 0..20 {
        assert_eq!(end(&nodes, leader, producer_id, false).await, ErrorCode::None);
    }
    let mut request = k01::FetchRequest { max_bytes: 10_000, ..fetch(19, 0) };
    request.topics[0].partitions = vec![
        k01::RequestPartition {
            fetch_offset: 19,
            partition_max_bytes: 100,
            ..Default::default()
        };
        1000
    ];
    let response = nodes.call(leader, 11, &request).await;
    let aborted_count = response.responses[0]
        .partitions
        .iter()
        .flat_map(|partition| partition.aborted_transactions.iter().flatten())
        .count();
    assert!((20..10_000 / 16).contains(&aborted_count), "{aborted_count}");
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn open_transaction_survives_a_leader_change() {
    let mut nodes = InProcessCluster::start(3, &["broker.session.timeout.ms=600000"]).await;
    create(&nodes).await;
    let first = leader(&nodes).await;
    assert_eq!(write(&nodes, first, 7, 0).await, 0);
    assert_eq!(write(&nodes, first, 8, 0).await, 1);
    assert_eq!(stable_end(&nodes, first).await, (ErrorCode::None, 0));
    let other = nodes.running().into_iter().find(|number| *number != first).unwrap();
    assert_eq!(
        end(&nodes, other, 7, true).await,
        ErrorCode::NotLeaderOrFollower,
        "a follower rejects markers"
    );
    assert_eq!(end(&nodes, first, 7, true).await, ErrorCode::None);
    assert_eq!(
        summarize(&nodes.call(first, 11, &fetch(0, 0)).await),
        (1, vec![], vec![0]),
        "only records before the open transaction are visible"
    );

    nodes.kill(first);
    let second = leader(&nodes).await;
    assert_eq!(
        producers(&nodes, second).await,
        [(7, 4, -1), (8, -1, 1)],
        "the next leader knows whose transaction is open"
    );
    // The marker wakes a waiting fetch, whose response lists the aborted transaction.
    let waiting = fetch(1, 30_000);
    let (reader, ended) = tokio::join!(nodes.call(second, 11, &waiting), async {
        nodes
            .until(second, "the new leader's high watermark is settled", |_| {
                partition(&nodes, second).check_high_watermark().is_ok()
            })
            .await;
        assert_eq!(partition(&nodes, second).offsets(None).unwrap().last_stable.get(), 1);
        end(&nodes, second, 8, false).await
    });
    assert_eq!((ended, summarize(&reader)), (ErrorCode::None, (4, vec![(8, 1)], vec![1, 2, 3])));
    assert_eq!(
        end(&nodes, second, 8, false).await,
        ErrorCode::None,
        "a retried marker is accepted"
    );
    assert_eq!(stable_end(&nodes, second).await, (ErrorCode::None, 5));
    nodes.stop_all().await;
}
