//! Replication across three nodes. This file has the helpers; the tests are in `replication/`.

mod deletion;
mod failover;
mod fetching;
mod isr;
mod offsets;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use klog::internal::broker::{Node, Partition};
use klog::internal::protocol::api::k19_create_topics::{
    CreateTopicsRequest, RequestConfig, RequestTopic,
};
use klog::internal::protocol::api::{k01_fetch as k01, k02_list_offsets as k02};
use klog::internal::protocol::codec::Records;
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::split_batches;
use klog::types::{PartitionIndex, TopicName, TopicPartition};

use crate::support::TEST_TIMEOUT;
use crate::support::in_process::{InProcessCluster, id};
use crate::support::produce::write;

const TOPIC: &str = "copied";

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
            let decompressed = batch.decompress(1 << 20).unwrap();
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
