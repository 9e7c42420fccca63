//! A node that cannot reach the other nodes for a broker session, while clients still reach it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::broker::log::LogConfig;
use crate::broker::peer::PeerError;
use crate::protocol::api::k03_metadata::MetadataRequest;
use crate::protocol::api::k19_create_topics as k19;
use crate::protocol::error::ErrorCode;
use crate::sim::servers::nodes::Shutdown;
use crate::sim::servers::plan::{id_of, shuffled};
use crate::sim::servers::run::{start, wait_until_healthy};
use crate::sim::servers::world::World;

use super::requests::{ACKS_ALL, ACKS_LEADER, NO_TIMEOUT_MS, RawClient};
use super::steps::{
    Attempts, MARGIN, SESSION, WAIT_TIMEOUT, assert_within, create_known_topic, heal, isolate,
    leader_known_to, node, replica, short_session, until, wait_until_replicated,
};
use super::{check, controller_and_others};

/// Clients can still reach the node, so nothing else would make them look for the new leader.
#[test]
fn isolated_leader_redirects_its_clients() {
    check(short_session, |world| async move {
        start(&world).await;
        let replicas = shuffled(world.plan.nodes());
        let leader = replicas[0];
        create_known_topic(&world, &replicas).await;
        let client = RawClient::connect(leader).await;
        assert_eq!(client.produce(ACKS_ALL, NO_TIMEOUT_MS, "a").await, ErrorCode::None);

        isolate(&world, leader);
        let isolated_at = Instant::now();
        let redirect = ErrorCode::NotLeaderOrFollower;
        assert_eq!(client.produce(ACKS_ALL, NO_TIMEOUT_MS, "lost").await, redirect);
        assert_within(isolated_at, SESSION);
        assert_eq!(client.produce(ACKS_LEADER, NO_TIMEOUT_MS, "lost").await, redirect);
        assert_eq!(ErrorCode::from(client.fetch(0, Duration::ZERO).await.error_code), redirect);
        assert_eq!(client.latest_offset().await, Err(redirect));

        // The node serves no stale metadata. It closes the connection and refuses new ones, so that
        // the client tries another node.
        let metadata = client.try_call(9, &MetadataRequest::default()).await;
        assert!(matches!(metadata, Err(PeerError::Ended)), "{metadata:?}");
        let is_refusal = |error: io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
        let mut attempts = Attempts::new("clients are refused", MARGIN);
        while !RawClient::try_connect(leader).await.is_err_and(is_refusal) {
            attempts.pause().await;
        }

        for follower in &replicas[1..] {
            let has_moved = || leader_known_to(&world, *follower).is_some_and(|now| now != leader);
            until("another node leads", SESSION, has_moved).await;
        }
        let successor = leader_known_to(&world, replicas[1]).expect("another node leads");
        let client = RawClient::connect(successor).await;
        assert_eq!(client.produce(ACKS_ALL, NO_TIMEOUT_MS, "b").await, ErrorCode::None);

        heal(&world, leader);
        wait_until_replicated(&world).await;
        for machine in replicas {
            let (values, _) = RawClient::connect(machine).await.consume().await;
            assert_eq!(values, ["a", "b"], "on {machine:?}");
        }
    });
}

/// A consumer would otherwise be told that its offset is out of range, and reset it.
#[test]
fn replaced_leader_stays_isolated_until_it_has_applied_its_replacement() {
    check(short_session, |world| check_replaced_leader(world, false));
}

#[test]
fn replaced_leader_stays_isolated_although_all_other_nodes_have_crashed() {
    check(short_session, |world| check_replaced_leader(world, true));
}

async fn check_replaced_leader(world: Arc<World>, peers_crash: bool) {
    start(&world).await;
    let (controller, others) = controller_and_others(&world);
    let leader = others[0];
    create_known_topic(&world, &[leader, controller, others[1]]).await;
    let client = RawClient::connect(leader).await;

    isolate(&world, leader);
    let has_moved = || leader_known_to(&world, controller) == Some(controller);
    until("another node leads", SESSION + MARGIN, has_moved).await;
    until("the node is isolated", MARGIN, || node(&world, leader).quorum.is_isolated()).await;
    let successor = RawClient::connect(controller).await;
    assert_eq!(successor.produce(ACKS_ALL, NO_TIMEOUT_MS, "a").await, ErrorCode::None);

    leader.change(|state| state.is_disk_hung = true);
    heal(&world, leader);
    sleep(SESSION).await;
    let mut outages = Vec::new();
    if peers_crash {
        for peer in [controller, others[1]] {
            outages.push(world.nodes.take_down(peer, Shutdown::Killed).await);
        }
        sleep(3 * SESSION).await;
    }
    let fetched = client.fetch(1, Duration::ZERO).await;
    assert_eq!(ErrorCode::from(fetched.error_code), ErrorCode::NotLeaderOrFollower);

    leader.change(|state| state.is_disk_hung = false);
    until("the isolation ends", SESSION, || !node(&world, leader).quorum.is_isolated()).await;
}

/// A consumer stays with its preferred replica for minutes unless it gets an error.
#[test]
fn isolated_follower_rejects_consumer_fetches() {
    check(short_session, |world| async move {
        start(&world).await;
        let (controller, others) = controller_and_others(&world);
        let follower = others[1];
        create_known_topic(&world, &[others[0], follower, controller]).await;
        let client = RawClient::connect(follower).await;

        isolate(&world, follower);
        let isolated_at = Instant::now();
        let fetched = client.fetch(0, 2 * SESSION).await;
        assert_eq!(ErrorCode::from(fetched.error_code), ErrorCode::NotLeaderOrFollower);
        assert_within(isolated_at, SESSION);
    });
}

/// The configs may have changed meanwhile, and once the node leads, the other replicas would adopt
/// its log start offset.
#[test]
fn isolated_node_does_not_apply_retention() {
    const CHECK_INTERVAL: Duration = Duration::from_millis(200);
    let plan = || {
        short_session()
            .with("min.insync.replicas", 1)
            .with("log.retention.ms", -1)
            .with("log.retention.check.interval.ms", CHECK_INTERVAL.as_millis())
    };
    check(plan, |world| async move {
        start(&world).await;
        let (_, others) = controller_and_others(&world);
        let leader = others[0];
        // Only a leader applies retention, and only a sole replica is sure to lead again.
        create_known_topic(&world, &[leader]).await;
        let client = RawClient::connect(leader).await;
        assert_eq!(client.produce(ACKS_ALL, NO_TIMEOUT_MS, "a").await, ErrorCode::None);

        isolate(&world, leader);
        let isolated = node(&world, leader);
        let is_stale =
            || isolated.quorum.is_isolated() && !isolated.controller_client.is_up_to_date();
        until("the node is no longer up to date", SESSION + MARGIN, is_stale).await;
        let partition = replica(&world, leader).expect("the node has a replica");
        let config = partition.with_log(|log| LogConfig::clone(log.config()));
        let mut config = config.expect("the log is open");
        config.topic.retention_ms = Some(1);
        // The flush shows that maintenance has run.
        config.topic.flush_ms = Some(1);
        partition.configure(isolated.clock().tick(), &Arc::new(config));
        sleep(5 * CHECK_INTERVAL).await;
        let start_offset = || partition.with_log(|log| log.start().get());
        assert_eq!(partition.with_log(|log| log.recovery_point().get()), Some(1));
        assert_eq!(start_offset(), Some(0));

        heal(&world, leader);
        until("retention is applied again", WAIT_TIMEOUT, || start_offset() == Some(1)).await;
    });
}

#[test]
fn isolated_controller_is_replaced_fenced_and_rejoins() {
    check(short_session, |world| async move {
        start(&world).await;
        create_known_topic(&world, &world.plan.nodes()).await;
        let (controller, others) = controller_and_others(&world);
        let old_id = id_of(controller);

        isolate(&world, controller);
        for other in &others {
            let is_replaced = || {
                node(&world, *other)
                    .controller_client
                    .controller_id()
                    .is_some_and(|id| id != old_id)
            };
            until("another node is the controller", MARGIN, is_replaced).await;
        }
        let has_resigned =
            || node(&world, controller).controller_client.controller_id() != Some(old_id);
        until("the old controller steps down", MARGIN, has_resigned).await;
        for other in &others {
            let image = || node(&world, *other).image();
            let is_fenced = || image().broker(old_id).is_some_and(|broker| broker.fenced);
            until("the old controller is fenced", SESSION + MARGIN, is_fenced).await;
        }

        let topic = k19::RequestTopic {
            name: "meanwhile".into(),
            num_partitions: 3,
            replication_factor: 2,
            ..Default::default()
        };
        let topics = vec![topic];
        let create =
            k19::CreateTopicsRequest { topics, timeout_ms: NO_TIMEOUT_MS, ..Default::default() };
        let created = RawClient::connect(others[0]).await.call(7, &create).await;
        assert_eq!(ErrorCode::from(created.topics[0].error_code), ErrorCode::None);
        let knows_topic = |machine| node(&world, machine).image().topic("meanwhile").is_some();
        assert!(!knows_topic(controller));

        heal(&world, controller);
        wait_until_healthy(&world).await;
        assert!(world.plan.nodes().into_iter().all(knows_topic));
    });
}
