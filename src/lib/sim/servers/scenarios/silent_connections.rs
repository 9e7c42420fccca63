//! Connections that stay open and carry nothing: each is replaced, and a request that it delivers
//! late has no effect.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use crate::broker::Node;
use crate::broker::controller::Resource;
use crate::broker::peer::{PeerConnectionClass, PeerError};
use crate::client::ConfigResource;
use crate::host::simulated::Machine;
use crate::host::simulated::network::{self, SocketId};
use crate::protocol::api::k18_api_versions::ApiVersionsRequest;
use crate::protocol::api::k44_incremental_alter_configs as k44;
use crate::protocol::error::ErrorCode;
use crate::sim::servers::plan::{Plan, id_of};
use crate::sim::servers::run::start;

use super::requests::{ACKS_ALL, NO_TIMEOUT_MS, RawClient, TRANSACTION_KEY};
use super::steps::{
    Attempts, TOPIC, WAIT_TIMEOUT, assert_within, create_known_topic, node, others, wait_for_log,
};
use super::transactional_producer::{TRANSACTIONAL_ID, TransactionalProducer};
use super::{check, controller_and_others, create_topic};

const SOCKET_TIMEOUT: Duration = Duration::from_secs(2);
/// Longer than any script.
const FOREVER: Duration = Duration::from_secs(3_600);
/// More than a request takes on a working connection.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(200);

/// Two nodes. Neither is fenced or leaves an ISR, and the controller stays.
fn two_nodes() -> Plan {
    let mut plan = Plan::without_faults(2);
    plan.timeouts.election = Duration::from_secs(6);
    plan.timeouts.replica_lag = FOREVER;
    plan.timeouts.replica_socket = SOCKET_TIMEOUT;
    plan.with("broker.session.timeout.ms", FOREVER.as_millis())
}

#[test]
fn replication_and_raft_resume_after_all_connections_fall_silent() {
    check(two_nodes, |world| async move {
        start(&world).await;
        let leader = Machine(1);
        let follower = Machine(2);
        create_known_topic(&world, &[leader, follower]).await;
        let client = RawClient::connect(leader).await;
        assert_eq!(client.produce(ACKS_ALL, NO_TIMEOUT_MS, "before").await, ErrorCode::None);

        silence(&connections(leader, follower));
        silence(&connections(follower, leader));
        let silenced_at = Instant::now();
        assert_eq!(client.produce(ACKS_ALL, NO_TIMEOUT_MS, "after").await, ErrorCode::None);
        assert_within(silenced_at, SOCKET_TIMEOUT);
        let texts =
            ["connection to node 1 for replica fetches", "connection to node 1 for Raft messages"];
        wait_for_log(&world, follower, &texts).await;

        let requester = node(&world, follower);
        let committing = follower.spawn(async move {
            let mut attempts = Attempts::new("the quorum commits again", WAIT_TIMEOUT);
            while requester.controller_client.create_on_demand(&["new"]).await.is_err() {
                attempts.pause().await;
            }
        });
        committing.await.expect("the quorum commits again");
    });
}

#[test]
fn request_on_a_silent_connection_fails_and_the_next_gets_a_new_one() {
    use PeerConnectionClass::{Control, Fetch, Forward, Heartbeat, Markers, Ping, Transactions};

    const CLASSES: [PeerConnectionClass; 7] =
        [Heartbeat, Control, Forward, Fetch, Ping, Markers, Transactions];
    check(two_nodes, |world| async move {
        start(&world).await;
        let caller = node(&world, Machine(1));
        let call_on_each =
            || join_all(CLASSES.map(|class| call_node_2(Arc::clone(&caller), class)));
        let opened = call_on_each().await;
        assert!(opened.iter().all(Result::is_ok), "{opened:?}");

        silence(&connections(Machine(1), Machine(2)));
        let silenced_at = Instant::now();
        let stalled = call_on_each().await;
        let timed_out = |result: &Result<(), PeerError>| matches!(result, Err(PeerError::TimedOut));
        assert!(stalled.iter().all(timed_out), "{stalled:?}");
        assert_within(silenced_at, SOCKET_TIMEOUT);

        let retried = call_on_each().await;
        assert!(retried.iter().all(Result::is_ok), "{retried:?}");
    });
}

#[test]
fn request_that_its_caller_gave_up_is_retried_on_a_new_connection() {
    let plan = || two_nodes().with("replica.socket.timeout.ms", 30_000);
    check(plan, |world| async move {
        start(&world).await;
        let caller = node(&world, Machine(1));
        let class = PeerConnectionClass::Transactions;
        let known = connections(Machine(1), Machine(2));
        call_node_2(Arc::clone(&caller), class).await.expect("opens a connection");

        silence(&[only_new_connection(Machine(1), Machine(2), &known)]);
        let impatient = Arc::clone(&caller);
        let giving_up = Machine(1).spawn(async move {
            let request = ApiVersionsRequest::default();
            let response = impatient.peers.call(id_of(Machine(2)), class, 0, &request);
            timeout(Duration::from_secs(1), response).await.map(drop)
        });
        giving_up.await.expect("no panic").expect_err("the connection is silent");

        let retried = timeout(ROUND_TRIP_MAX, call_node_2(caller, class)).await;
        retried.expect("does not wait for the old connection").expect("has a new connection");
        let texts = ["connection to node 2 for transaction verification"];
        wait_for_log(&world, Machine(1), &texts).await;
    });
}

/// A slow controller has the same effect on the follower's connection for its requests.
#[test]
fn new_partition_is_fetched_while_requests_to_the_controller_wait() {
    let plan = || two_nodes().with("replica.socket.timeout.ms", 30_000);
    check(plan, |world| async move {
        start(&world).await;
        let (leader, others) = controller_and_others(&world);
        let follower = others[0];
        let known = connections(follower, leader);
        let caller = node(&world, follower);
        let opening = follower.spawn(async move {
            let request = ApiVersionsRequest::default();
            caller.peers.call(id_of(leader), PeerConnectionClass::Control, 0, &request).await
        });
        opening.await.expect("no panic").expect("opens a connection");
        let control = only_new_connection(follower, leader, &known);
        create_known_topic(&world, &[leader, follower]).await;
        let client = RawClient::connect(leader).await;
        assert_eq!(client.produce(ACKS_ALL, NO_TIMEOUT_MS, "before").await, ErrorCode::None);

        silence(&[control]);
        create_topic(&world, "new", &[&[leader, follower]]).await;
        sleep(ROUND_TRIP_MAX).await;
        let produced = timeout(ROUND_TRIP_MAX, client.produce(ACKS_ALL, NO_TIMEOUT_MS, "after"));
        assert_eq!(produced.await, Ok(ErrorCode::None));
    });
}

#[test]
fn client_replaces_a_silent_connection_on_which_every_caller_gives_up_early() {
    let plan = || Plan::without_faults(1);
    check(plan, |world| async move {
        start(&world).await;
        let admin = world.connect().await.admin();
        let broker = [ConfigResource::broker(id_of(Machine(1)))];
        admin.describe_configs(&broker, false).await.expect("opens a connection");

        let all: Vec<SocketId> = network::connections().into_iter().map(|(id, ..)| id).collect();
        silence(&all);
        let silenced_at = Instant::now();
        let request_timeout = world.plan.timeouts.request;
        while timeout(request_timeout / 3, admin.describe_configs(&broker, false)).await.is_err() {
            assert_within(silenced_at, request_timeout);
        }
    });
}

/// Like librdkafka, the producer keeps its epoch from one transaction to the next.
#[test]
fn late_marker_does_not_end_the_next_transaction() {
    let plan = || {
        two_nodes()
            .with("transaction.state.log.num.partitions", 1)
            .with("transaction.state.log.replication.factor", 1)
    };
    check(plan, |world| async move {
        start(&world).await;
        let bootstrap = RawClient::connect(Machine(1)).await;
        let coordinator = bootstrap.find_coordinator(TRANSACTION_KEY, TRANSACTIONAL_ID).await;
        let leader = others(&world, coordinator)[0];
        create_known_topic(&world, &[leader]).await;
        let producer = TransactionalProducer::init(coordinator, leader).await;
        producer.write(0).await;
        // The first commit opens the connection for markers.
        let known = connections(coordinator, leader);
        producer.commit().await;
        producer.write(1).await;
        let markers = only_new_connection(coordinator, leader, &known);

        silence(&[markers]);
        producer.commit().await;
        producer.write(2).await;
        let open_from = producer.open_transaction_start().await;
        assert!(open_from >= 4, "{open_from}");

        deliver_late(markers).await;
        assert_eq!(producer.open_transaction_start().await, open_from);
        wait_for_log(&world, leader, &["rejected a late WriteTxnMarkers"]).await;
    });
}

#[test]
fn late_forwarded_request_does_not_undo_a_newer_change() {
    check(two_nodes, |world| async move {
        start(&world).await;
        let (controller, others) = controller_and_others(&world);
        let forwarder = others[0];
        let known = connections(forwarder, controller);
        create_known_topic(&world, &[controller]).await;
        let client = RawClient::connect(forwarder).await;
        set_retention(&client, "1000000").await;
        let forwarding = only_new_connection(forwarder, controller, &known);

        silence(&[forwarding]);
        set_retention(&client, "1").await;
        set_retention(&client, "-1").await;

        deliver_late(forwarding).await;
        let image = node(&world, controller).image();
        assert_eq!(image.settings(&Resource::Topic(TOPIC.into()))["retention.ms"], "-1");
        wait_for_log(&world, controller, &["rejected a late"]).await;
    });
}

async fn set_retention(client: &RawClient, value: &str) {
    let config = k44::RequestConfig {
        name: "retention.ms".into(),
        config_operation: 0,
        value: Some(value.into()),
    };
    let configs = vec![config];
    let topic = k44::RequestResource { resource_type: 2, resource_name: TOPIC.into(), configs };
    let resources = vec![topic];
    let request = k44::IncrementalAlterConfigsRequest { resources, validate_only: false };
    let response = client.call(1, &request).await;
    assert_eq!(ErrorCode::from(response.responses[0].error_code), ErrorCode::None);
}

/// Sends a request from the process of node 1, which is `caller`.
async fn call_node_2(caller: Arc<Node>, class: PeerConnectionClass) -> Result<(), PeerError> {
    let calling = Machine(1).spawn(async move {
        let request = ApiVersionsRequest::default();
        caller.peers.call(id_of(Machine(2)), class, 0, &request).await.map(drop)
    });
    timeout(WAIT_TIMEOUT, calling).await.expect("the request has a deadline").expect("no panic")
}

/// Returns the open connections that `dialer` has made to `listener`.
fn connections(dialer: Machine, listener: Machine) -> Vec<SocketId> {
    let all = network::connections().into_iter();
    all.filter(|(_, from, to)| *from == dialer && *to == listener).map(|(id, ..)| id).collect()
}

fn only_new_connection(dialer: Machine, listener: Machine, known: &[SocketId]) -> SocketId {
    let mut new = connections(dialer, listener);
    new.retain(|id| !known.contains(id));
    assert_eq!(new.len(), 1, "{new:?}");
    new[0]
}

fn silence(connections: &[SocketId]) {
    for id in connections {
        network::stall(*id, FOREVER);
    }
}

/// Delivers what a silent connection has held, and gives the listener time to handle it.
async fn deliver_late(connection: SocketId) {
    network::stall(connection, Duration::ZERO);
    sleep(ROUND_TRIP_MAX).await;
}
