//! Replication throttles during a reassignment, configured as Kafka's tools do (KIP-73).

use klog::internal::broker::Node;
use klog::internal::protocol::api::{
    k19_create_topics as create, k44_incremental_alter_configs as alter,
    k45_alter_partition_reassignments as reassign,
};
use klog::internal::protocol::records::{BatchBuilder, BatchOptions};
use klog::types::{PartitionIndex, TopicName, TopicPartition};

use crate::support::in_process::{InProcessCluster, id};
use crate::support::produce::Produce;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
/// A follower fetches up to 1 MB per partition, so each fetch returns one of these.
static VALUE: [u8; 700_000] = [b'v'; 700_000];

/// Sets a config, or deletes it if `value` is `None`.
async fn set(
    nodes: &InProcessCluster,
    resource_type: i8,
    resource: &str,
    name: String,
    value: Option<&str>,
) {
    let config = alter::RequestConfig {
        name,
        config_operation: i8::from(value.is_none()),
        value: value.map(str::to_owned),
    };
    let resource = alter::RequestResource {
        resource_type,
        resource_name: resource.to_owned(),
        configs: vec![config],
    };
    let response = nodes
        .call(
            1,
            1,
            &alter::IncrementalAlterConfigsRequest {
                resources: vec![resource],
                validate_only: false,
            },
        )
        .await;
    assert_eq!(response.responses[0].error_code, 0, "{:?}", response.responses[0].error_message);
}

/// Creates a topic on node 1 only, with three batches.
async fn fill(nodes: &InProcessCluster, name: &str) {
    let assignments = vec![create::RequestAssignment { partition_index: 0, broker_ids: vec![1] }];
    let topic = create::RequestTopic {
        name: name.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments,
        ..Default::default()
    };
    let created = nodes
        .call(
            1,
            7,
            &create::CreateTopicsRequest {
                topics: vec![topic],
                timeout_ms: 30_000,
                ..Default::default()
            },
        )
        .await;
    assert_eq!(created.topics[0].error_code, 0, "{:?}", created.topics[0]);
    for _ in 0..3 {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(1, None, Some(&VALUE), &[]).unwrap();
        let request = Produce::to(name).acks(1).batch(0, builder.finish()).build();
        let written = nodes.call(1, 9, &request).await;
        assert_eq!(written.responses[0].partition_responses[0].error_code, 0);
    }
}

async fn add_node_2(nodes: &InProcessCluster, name: &str) {
    let partition = reassign::RequestPartition { partition_index: 0, replicas: Some(vec![1, 2]) };
    let topics = vec![reassign::RequestTopic { name: name.into(), partitions: vec![partition] }];
    let moved = nodes
        .call(1, 0, &reassign::AlterPartitionReassignmentsRequest { topics, ..Default::default() })
        .await;
    assert_eq!((moved.error_code, moved.responses[0].partitions[0].error_code), (0, 0));
}

/// The number of records on this node's replica.
fn copied(node: &Node, name: &str) -> i64 {
    let tp = TopicPartition {
        topic: TopicName::new(name).unwrap(),
        partition: PartitionIndex::new(0).unwrap(),
    };
    node.partition(&tp).and_then(|partition| partition.with_log(|log| log.end().get())).unwrap_or(0)
}

async fn wait_until_in_sync(nodes: &InProcessCluster, name: &str) {
    let in_sync = |node: &Node| {
        node.image().topic(name).is_some_and(|topic| topic.partitions[0].isr.contains(&id(2)))
    };
    nodes.until(2, &format!("{name} is in sync"), in_sync).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn throttled_replica_respects_its_rate_and_does_not_slow_others() {
    let nodes = InProcessCluster::start(2, &[]).await;
    for (side, replica) in [("follower", "0:2"), ("leader", "0:1")] {
        let [slow, free] = ["slow", "free"].map(|speed| format!("{side}-{speed}"));
        fill(&nodes, &slow).await;
        fill(&nodes, &free).await;
        let rate = format!("{side}.replication.throttled.rate");
        let replicas = format!("{side}.replication.throttled.replicas");
        set(&nodes, TOPIC, &slow, replicas.clone(), Some(replica)).await;
        // The first fetch may exceed the rate, and at rate 0 that debt is never repaid.
        set(&nodes, BROKER, "", rate.clone(), Some("0")).await;
        nodes
            .until(2, "it knows the rate", |node| {
                node.settings().follower_throttle_rate.or(node.settings().leader_throttle_rate)
                    == Some(0)
            })
            .await;
        add_node_2(&nodes, &slow).await;
        nodes.until(2, "the first batch has come", |node| copied(node, &slow) > 0).await;
        add_node_2(&nodes, &free).await;
        wait_until_in_sync(&nodes, &free).await;
        assert_eq!(copied(nodes.server(2).node(), &slow), 1, "throttled by the {side}");
        set(&nodes, BROKER, "", rate, None).await;
        wait_until_in_sync(&nodes, &slow).await;
        assert_eq!(copied(nodes.server(2).node(), &slow), 3);
        set(&nodes, TOPIC, &slow, replicas, None).await;
    }
    nodes.stop_all().await;
}
