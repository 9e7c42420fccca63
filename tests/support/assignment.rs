//! Places the replicas of a topic on chosen nodes.

use std::ops::Range;

use klog::internal::protocol::api::{
    k19_create_topics as k19, k45_alter_partition_reassignments as k45,
};

use super::in_process::InProcessCluster;
use super::raw::RawConnection;
use super::txn::TOPIC;

/// Reassigns partitions so that node `number` is their only replica.
pub fn reassign_to(conn: &mut RawConnection, name: &str, partitions: Range<i32>, number: i32) {
    let partitions = partitions.map(|partition_index| k45::RequestPartition {
        partition_index,
        replicas: Some(vec![number]),
    });
    let topics = vec![k45::RequestTopic { name: name.into(), partitions: partitions.collect() }];
    let moved =
        conn.call(0, &k45::AlterPartitionReassignmentsRequest { topics, ..Default::default() });
    assert!(
        moved.error_code == 0
            && moved.responses[0].partitions.iter().all(|partition| partition.error_code == 0),
        "{moved:?}"
    );
}

/// Creates a topic with this replica assignment and waits until all nodes know it.
pub async fn create(nodes: &InProcessCluster, replicas: &[&[i32]]) {
    let assignments = (0..).zip(replicas).map(|(partition_index, ids)| k19::RequestAssignment {
        partition_index,
        broker_ids: ids.to_vec(),
    });
    let topic = k19::RequestTopic {
        name: TOPIC.into(),
        num_partitions: -1,
        replication_factor: -1,
        ..Default::default()
    };
    let topics = vec![k19::RequestTopic { assignments: assignments.collect(), ..topic }];
    assert_eq!(
        nodes.call(1, 5, &k19::CreateTopicsRequest { topics, ..Default::default() }).await.topics
            [0]
        .error_code,
        0
    );
    for number in nodes.running() {
        nodes.until(number, "it knows the topic", |node| node.image().topic(TOPIC).is_some()).await;
    }
}
