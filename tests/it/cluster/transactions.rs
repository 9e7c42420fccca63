//! Transactions across node failures: committed transactions are fully visible, and aborted ones
//! never are.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use klog::client::{
    Client, ClientConfig, ClientError, Consumer, Event, NewRecord, Position, Producer,
};
use klog::internal::broker::controller::Topic;
use klog::internal::broker::coordinator::txn::{TxnResult, TxnState};
use klog::internal::protocol::api::k00_produce::ProduceRequest;
use klog::internal::protocol::api::k19_create_topics::{CreateTopicsRequest, RequestTopic};
use klog::internal::protocol::error::ErrorCode;
use klog::types::{PartitionIndex, TopicName, TopicPartition};

use crate::support::assignment::{create, reassign_to};
use crate::support::in_process::{InProcessCluster, block, connect, id};
use crate::support::produce::write as plain;
use crate::support::txn::{ID, add_partition, init, one_batch, produce};
use crate::support::{NO_TIMEOUTS, TEST_TIMEOUT, until};

const TOPIC: &str = "whole";
const STATE: &str = "__transaction_state";
const PARTITIONS: i32 = 3;

fn topic() -> TopicName {
    TopicName::new(TOPIC).unwrap()
}

async fn client(nodes: &InProcessCluster) -> Client {
    let addresses: Vec<String> = nodes
        .running()
        .into_iter()
        .map(|number| nodes.server(number).address().to_string())
        .collect();
    Client::connect(ClientConfig::new(&addresses.join(","))).await.unwrap()
}

/// Waits for a running coordinator of a transactional id and returns it.
async fn coordinator(nodes: &InProcessCluster, id: &str) -> i32 {
    use klog::internal::protocol::api::k10_find_coordinator::FindCoordinatorRequest;
    let request = FindCoordinatorRequest {
        key_type: 1,
        coordinator_keys: vec![id.to_owned()],
        ..FindCoordinatorRequest::default()
    };
    let started = Instant::now();
    loop {
        let response = nodes.call(nodes.running()[0], 4, &request).await;
        let found = &response.coordinators[0];
        if found.error_code == 0 && nodes.running().contains(&found.node_id) {
            return found.node_id;
        }
        assert!(started.elapsed() < TEST_TIMEOUT, "no coordinator in time");
        tokio::task::yield_now().await;
    }
}

/// Waits until the transaction on coordinator `number` has reached at least `target`.
async fn wait_for_state(nodes: &InProcessCluster, number: i32, id: &str, target: TxnState) {
    let order = [
        TxnState::Ongoing,
        TxnState::Prepared(TxnResult::Commit),
        TxnState::Complete(TxnResult::Commit),
    ];
    let rank = |state: TxnState| order.iter().position(|known| *known == state);
    let node = nodes.server(number).node();
    let started = Instant::now();
    loop {
        let found = node
            .txn_service
            .read_transaction(id, |transactions| transactions.describe(id).map(|txn| txn.state))
            .await;
        if found.is_ok_and(|state| state.and_then(rank) >= rank(target)) {
            return;
        }
        assert!(started.elapsed() < TEST_TIMEOUT, "not in time: {target:?}");
        tokio::task::yield_now().await;
    }
}

/// Reads the values of each partition with `read_committed`.
async fn committed(client: &Client) -> Vec<Vec<u32>> {
    let mut consumer = Consumer::new(client);
    let partitions: Vec<_> = (0..PARTITIONS)
        .map(|index| TopicPartition {
            topic: topic(),
            partition: PartitionIndex::new(index).unwrap(),
        })
        .collect();
    let from: Vec<_> = partitions.iter().map(|tp| (tp.clone(), Position::Earliest)).collect();
    consumer.assign(&from).await.unwrap();
    let ends = consumer.end_offsets(&partitions).await.unwrap();
    let started = Instant::now();
    let mut seen = BTreeMap::<TopicPartition, Vec<u32>>::new();
    while !ends
        .iter()
        .all(|(tp, end)| consumer.position(tp).is_some_and(|position| *end <= position))
    {
        assert!(started.elapsed() < TEST_TIMEOUT, "not read in time: {seen:?}");
        if let Some(Event::Records(fetched)) =
            consumer.poll(Duration::from_millis(100)).await.unwrap()
        {
            let values = seen.entry(fetched.tp().clone()).or_default();
            let read = fetched.for_each(|record| {
                values.push(std::str::from_utf8(record.value.unwrap()).unwrap().parse().unwrap());
                ControlFlow::<()>::Continue(())
            });
            assert!(read.unwrap().is_continue());
        }
    }
    partitions.iter().map(|tp| seen.remove(tp).unwrap_or_default()).collect()
}

/// Writes `number` to every partition in one transaction. Returns whether it was committed, or an
/// error if the outcome is unknown.
async fn write(producer: &Producer, number: u32, commits: bool) -> Result<bool, ClientError> {
    producer.begin().await?;
    let mut writer = producer.topic(&topic()).await?;
    for index in 0..PARTITIONS {
        let value = number.to_string();
        let record = NewRecord {
            value: Some(value.as_bytes()),
            partition: PartitionIndex::new(index),
            ..NewRecord::default()
        };
        writer.push(&record, 0).unwrap();
    }
    producer.flush().await?;
    match commits {
        true => producer.commit().await.map(|()| true),
        false => producer.abort().await.map(|()| false),
    }
}

/// The coordinator is killed at each stage of a commit. Whatever the producer sees, no transaction
/// is partly visible.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn coordinator_failover_keeps_transactions_atomic() {
    const ID: &str = "writer";
    let mut nodes = InProcessCluster::start(3, &["transaction.state.log.num.partitions=3"]).await;
    let wanted = RequestTopic {
        name: TOPIC.into(),
        num_partitions: PARTITIONS,
        replication_factor: 3,
        ..RequestTopic::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![wanted],
        timeout_ms: 30_000,
        ..CreateTopicsRequest::default()
    };
    assert_eq!(nodes.call(1, 7, &request).await.topics[0].error_code, 0);
    let client = client(&nodes).await;

    let mut known = BTreeMap::new();
    let mut number = 0;
    // The state in which the coordinator is killed.
    for state in [
        TxnState::Ongoing,
        TxnState::Prepared(TxnResult::Commit),
        TxnState::Complete(TxnResult::Commit),
    ] {
        let producer = Producer::transactional(&client, ID, |_| ()).await.unwrap();
        for _ in 0..5 {
            number += 1;
            known.insert(number, write(&producer, number, number % 3 != 0).await.unwrap());
        }
        // Abort one first, so that the awaited state cannot belong to an earlier commit.
        number += 1;
        known.insert(number, write(&producer, number, false).await.unwrap());
        number += 1;
        let victim = coordinator(&nodes, ID).await;
        let write = tokio::spawn(async move {
            let outcome = write(&producer, number, true).await;
            (outcome, producer)
        });
        wait_for_state(&nodes, victim, ID, state).await;
        nodes.kill(victim);
        let (outcome, _producer) =
            tokio::time::timeout(TEST_TIMEOUT, write).await.expect("an outcome in time").unwrap();
        if let Ok(committed) = outcome {
            known.insert(number, committed);
        }
        nodes.open(victim).await;
    }
    // A new producer with the same id ends any open transaction.
    let producer = Producer::transactional(&client, ID, |_| ()).await.unwrap();
    number += 1;
    known.insert(number, write(&producer, number, true).await.unwrap());
    // EndTxn returns when the commit is decided. Consumers see it only after all markers are
    // written.
    wait_for_state(
        &nodes,
        coordinator(&nodes, ID).await,
        ID,
        TxnState::Complete(TxnResult::Commit),
    )
    .await;

    let seen = committed(&client).await;
    assert!(seen[0].is_sorted(), "{seen:?}");
    assert!(
        seen.iter().all(|values| *values == seen[0]),
        "a transaction is seen in part: {seen:?}"
    );
    let all: BTreeSet<u32> = seen[0].iter().copied().collect();
    assert_eq!(all.len(), seen[0].len(), "a transaction is seen twice: {seen:?}");
    for (number, committed) in known {
        assert_eq!(all.contains(&number), committed, "transaction {number}: {seen:?}");
    }
    drop(producer);
    nodes.stop_all().await;
}

/// Starts three nodes with separate roles: the controller, the sole replica of
/// `__transaction_state`, and the leader of a partition that the controller follows. Returns the
/// ids of the last two.
async fn start_with_separate_roles() -> (InProcessCluster, i32, i32) {
    let alone = [
        "transaction.state.log.replication.factor=1",
        "transaction.state.log.min.isr=1",
        "transaction.state.log.num.partitions=1",
    ];
    let nodes = InProcessCluster::start(3, &[&NO_TIMEOUTS[..], &alone].concat()).await;
    let controller = nodes.controller().await;
    let [coordinating, leader_id] = [1, 2].map(|step| (controller + step - 1) % 3 + 1);
    create(&nodes, &[&[leader_id, controller]]).await;
    coordinator(&nodes, ID).await;
    reassign_to(&mut connect(&nodes, controller), STATE, 0..1, coordinating);
    wait_for_coordinator(&nodes, coordinating).await;
    (nodes, coordinating, leader_id)
}

/// Waits until all nodes know that `number` is the coordinator and the only replica of its
/// partition.
async fn wait_for_coordinator(nodes: &InProcessCluster, number: i32) {
    let is_its = |topic: &Topic| {
        topic.partitions[0].leader == Some(id(number))
            && topic.partitions[0].replicas == [id(number)]
    };
    for requested in nodes.running() {
        nodes
            .until(requested, "it is the coordinator", |node| {
                node.image().topic(STATE).is_some_and(|topic| is_its(topic))
            })
            .await;
    }
}

/// On `OUT_OF_ORDER_SEQUENCE_NUMBER`, librdkafka would abort the transaction.
#[tokio::test(flavor = "multi_thread")]
async fn batch_after_one_that_found_no_coordinator_is_retriable() {
    let (mut nodes, coordinating, leader_id) = start_with_separate_roles().await;
    let mut conn = connect(&nodes, coordinating);
    let producer = init(&mut conn);
    add_partition(&mut conn, &producer);
    nodes.kill(coordinating);
    let mut conn = connect(&nodes, leader_id);
    assert_eq!(produce(&mut conn, 11, &producer, 0), ErrorCode::NotEnoughReplicas);
    nodes.open(coordinating).await;
    wait_for_coordinator(&nodes, coordinating).await;
    wait_for_state(&nodes, coordinating, ID, TxnState::Ongoing).await;
    assert_eq!(produce(&mut conn, 11, &producer, 1), ErrorCode::NotEnoughReplicas);
    until("the first is stored", TEST_TIMEOUT, || {
        (produce(&mut conn, 11, &producer, 0) == ErrorCode::None).then_some(())
    });
    assert_eq!(produce(&mut conn, 11, &producer, 1), ErrorCode::None);
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn earlier_response_does_not_wait_for_the_verification_of_a_later_batch() {
    let (nodes, coordinating, leader_id) = start_with_separate_roles().await;
    let producer = init(&mut connect(&nodes, coordinating));
    // Open the connection that the verification request will block on.
    let mut conn = connect(&nodes, leader_id);
    assert_eq!(produce(&mut conn, 11, &producer, 0), ErrorCode::TransactionAbortable);
    block(&nodes, leader_id, &[coordinating]);
    conn.send_pipelined(
        12,
        &[plain(crate::support::txn::TOPIC, -1, 30_000, &["a".into()]), one_batch(&producer, 0)],
    )
    .unwrap();
    let mut code = || {
        ErrorCode::from(
            conn.read::<ProduceRequest>(12).unwrap().unwrap().1.responses[0].partition_responses[0]
                .error_code,
        )
    };
    assert_eq!(code(), ErrorCode::None);
    // If the first response had waited, the second request would have timed out by now.
    nodes.heal(leader_id);
    assert_eq!(code(), ErrorCode::None);
    nodes.stop_all().await;
}
