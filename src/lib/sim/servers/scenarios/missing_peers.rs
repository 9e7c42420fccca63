//! A request stops waiting for a node once that is fenced, or for a controller if there is none.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::host::simulated::Machine;
use crate::protocol::api::k03_metadata::{MetadataRequest, RequestTopic};
use crate::protocol::error::ErrorCode;
use crate::sim::servers::nodes::Shutdown;
use crate::sim::servers::plan::Plan;
use crate::sim::servers::run::start;
use crate::sim::servers::world::World;

use super::requests::{RawClient, TRANSACTION_KEY};
use super::steps::{
    Attempts, WAIT_TIMEOUT, create_known_topic, isolate, leader_known_to, node, others,
    short_session, until,
};
use super::transactional_producer::{TRANSACTIONAL_ID, TransactionalProducer};
use super::{check, controller_and_others};

/// Less than the 10 s after which an inter-broker request times out.
const BEFORE_TIMEOUT: Duration = Duration::from_secs(9);

fn one_coordinator() -> Plan {
    short_session()
        .with("transaction.state.log.num.partitions", 1)
        .with("transaction.state.log.replication.factor", 1)
        .with("transaction.state.log.min.isr", 1)
}

/// Returns the transaction coordinator, and a node that is neither that nor the controller.
async fn coordinator_and_plain_node(world: &Arc<World>) -> (Machine, Machine) {
    start(world).await;
    let bootstrap = RawClient::connect(Machine(1)).await;
    let coordinator = bootstrap.find_coordinator(TRANSACTION_KEY, TRANSACTIONAL_ID).await;
    let (_, mut plain) = controller_and_others(world);
    plain.retain(|node| *node != coordinator);
    (coordinator, plain[0])
}

#[test]
fn markers_are_resent_to_the_new_leader_immediately() {
    check(one_coordinator, |world| async move {
        let (coordinator, leader) = coordinator_and_plain_node(&world).await;
        let followers = others(&world, leader);
        create_known_topic(&world, &[leader, followers[0], followers[1]]).await;
        let mut producer = TransactionalProducer::init(coordinator, leader).await;
        producer.write(0).await;
        // The first commit opens the connection on which the second blocks.
        producer.commit().await;
        producer.write(1).await;

        isolate(&world, leader);
        let mut attempts = Attempts::new("the new leader has the marker", BEFORE_TIMEOUT);
        producer.commit().await;
        let successor = followers[0];
        while leader_known_to(&world, successor) != Some(successor) {
            attempts.pause().await;
        }
        producer.leader = RawClient::connect(successor).await;
        while producer.open_transaction_start().await != -1 {
            attempts.pause().await;
        }
    });
}

#[test]
fn first_batch_stops_waiting_for_a_fenced_coordinator() {
    check(one_coordinator, |world| async move {
        let (coordinator, leader) = coordinator_and_plain_node(&world).await;
        create_known_topic(&world, &[leader]).await;
        let producer = TransactionalProducer::init(coordinator, leader).await;
        // This opens the connection on which the next verification blocks.
        assert_eq!(producer.write_unregistered().await, ErrorCode::TransactionAbortable);

        isolate(&world, coordinator);
        let isolated_at = Instant::now();
        assert_eq!(producer.write_unregistered().await, ErrorCode::NotEnoughReplicas);
        assert!(isolated_at.elapsed() < BEFORE_TIMEOUT, "{:?}", isolated_at.elapsed());
    });
}

/// Pipelined requests wait behind this response, so it must not take the full 30 s timeout.
#[test]
fn metadata_for_an_unknown_topic_returns_promptly_without_a_controller() {
    check(short_session, |world| async move {
        start(&world).await;
        let survivor = Machine(1);
        let mut outages = Vec::new();
        for other in others(&world, survivor) {
            outages.push(world.nodes.take_down(other, Shutdown::Killed).await);
        }
        let has_none = || node(&world, survivor).controller_client.controller_id().is_none();
        until("there is no controller", WAIT_TIMEOUT, has_none).await;

        let topic = RequestTopic { name: Some("missing".to_owned()), ..Default::default() };
        let request = MetadataRequest {
            topics: Some(vec![topic]),
            allow_auto_topic_creation: true,
            ..Default::default()
        };
        let sent_at = Instant::now();
        let response = RawClient::connect(survivor).await.call(12, &request).await;
        let code = ErrorCode::from(response.topics[0].error_code);
        assert_eq!(code, ErrorCode::UnknownTopicOrPartition);
        assert!(sent_at.elapsed() < Duration::from_secs(20), "{:?}", sent_at.elapsed());
    });
}
