//! A node whose disk hangs while it applies metadata.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::host::simulated::Machine;
use crate::protocol::api::k19_create_topics as k19;
use crate::protocol::api::k60_describe_cluster::DescribeClusterRequest;
use crate::protocol::error::ErrorCode;
use crate::sim::servers::nodes::Shutdown;
use crate::sim::servers::plan::{Plan, id_of, machine_of};
use crate::sim::servers::run::{start, wait_until_healthy};
use crate::sim::servers::world::World;

use super::requests::{ACKS_ALL, NO_TIMEOUT_MS, RawClient};
use super::steps::{
    Attempts, MARGIN, SESSION, TOPIC, WAIT_TIMEOUT, assert_within, create_known_topic,
    leader_known_to, node, short_session, until, wait_for_log,
};
use super::{check, controller_and_others, create_topic};

#[test]
fn controller_with_a_hung_disk_does_not_take_other_nodes_down() {
    let plan = || {
        let mut plan = Plan::without_faults(3);
        plan.timeouts.broker_session = Duration::from_secs(8);
        plan
    };
    check(plan, |world| async move {
        start(&world).await;
        let (hung, others) = controller_and_others(&world);
        let leader = others[0];
        let session = world.plan.timeouts.broker_session;
        // An isolated node would close this connection or reject its requests.
        let client = RawClient::connect(leader).await;

        hung.change(|state| state.is_disk_hung = true);
        let hung_at = Instant::now();
        create_through(&world, &client, &[leader, hung, others[1]]).await;
        let isr = || {
            let image = node(&world, leader).image();
            let isr = &image.topic(TOPIC)?.partitions[0].isr;
            Some(isr.iter().copied().map(machine_of).collect::<BTreeSet<_>>())
        };
        let healthy = BTreeSet::from_iter(others.iter().copied());
        until("the node leaves the ISR", session, || isr().as_ref() == Some(&healthy)).await;
        assert_eq!(client.produce(ACKS_ALL, NO_TIMEOUT_MS, "a").await, ErrorCode::None);
        wait_for_brokers(&client, &others, WAIT_TIMEOUT).await;
        // The node notices the stall after one session, and then lets its session expire.
        assert_within(hung_at, 2 * session);

        hung.change(|state| state.is_disk_hung = false);
        wait_until_healthy(&world).await;
        let texts = ["has stopped applying metadata", "is applying metadata again"];
        wait_for_log(&world, hung, &texts).await;
    });
}

/// Without heartbeat responses, the node asks the others for the controller. That request must not
/// count as a heartbeat.
#[test]
fn node_with_a_hung_disk_is_fenced_while_another_is_dead() {
    let plan = || short_session().with("replica.lag.time.max.ms", 3_000);
    check(plan, |world| async move {
        start(&world).await;
        let (controller, others) = controller_and_others(&world);
        let hung = others[1];
        let client = RawClient::connect(controller).await;

        let _outage = world.nodes.take_down(others[0], Shutdown::Killed).await;
        hung.change(|state| state.is_disk_hung = true);
        create_through(&world, &client, &[controller, hung]).await;
        // The node sends heartbeats until it has noticed the stall.
        wait_for_brokers(&client, &[controller], 2 * SESSION + MARGIN).await;
    });
}

/// The entries that it lacks may name a new leader, whose log has the offset.
#[test]
fn leader_with_unapplied_metadata_reports_no_offset_as_past_the_end() {
    check(short_session, |world| async move {
        start(&world).await;
        let (controller, others) = controller_and_others(&world);
        let leader = others[0];
        create_known_topic(&world, &[leader, controller]).await;
        let client = RawClient::connect(leader).await;
        let error_past_the_end =
            async || ErrorCode::from(client.fetch(5, Duration::ZERO).await.error_code);
        sleep(MARGIN).await;
        assert_eq!(error_past_the_end().await, ErrorCode::OffsetOutOfRange);

        leader.change(|state| state.is_disk_hung = true);
        create_topic(&world, "new", &[&[controller, leader]]).await;
        sleep(MARGIN).await;
        assert!(!node(&world, leader).quorum.is_isolated());
        assert_eq!(error_past_the_end().await, ErrorCode::NotLeaderOrFollower);
    });
}

/// Creates [`TOPIC`] with a single request, and waits until the first replica leads.
async fn create_through(world: &World, client: &RawClient, replicas: &[Machine]) {
    let broker_ids = replicas.iter().map(|replica| id_of(*replica).get()).collect();
    let topic = k19::RequestTopic {
        name: TOPIC.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: vec![k19::RequestAssignment { partition_index: 0, broker_ids }],
        ..Default::default()
    };
    let topics = vec![topic];
    let request = k19::CreateTopicsRequest { topics, timeout_ms: 10_000, ..Default::default() };
    let created = client.call(7, &request).await;
    assert_eq!(ErrorCode::from(created.topics[0].error_code), ErrorCode::None);
    let leads = || leader_known_to(world, replicas[0]) == Some(replicas[0]);
    until("the first replica leads", MARGIN, leads).await;
}

/// Waits until DescribeCluster lists exactly the `expected` brokers.
async fn wait_for_brokers(client: &RawClient, expected: &[Machine], limit: Duration) {
    let expected: BTreeSet<i32> = expected.iter().map(|broker| id_of(*broker).get()).collect();
    let mut attempts = Attempts::new("only the other nodes are fenced", limit);
    loop {
        let cluster = client.call(0, &DescribeClusterRequest::default()).await;
        let listed: BTreeSet<i32> = cluster.brokers.iter().map(|broker| broker.broker_id).collect();
        if listed == expected {
            return;
        }
        attempts.pause().await;
    }
}
