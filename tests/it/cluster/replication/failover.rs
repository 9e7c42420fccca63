//! Acknowledged records survive their leader.

use std::time::Instant;

use klog::internal::protocol::error::ErrorCode;

use super::{TOPIC, consume, create, leader, produce, wait_for_isr, wait_until_replicated};
use crate::support::in_process::{InProcessCluster, block};
use crate::support::{NO_TIMEOUTS, TEST_TIMEOUT};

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
