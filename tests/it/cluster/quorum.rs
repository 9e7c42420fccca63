//! The controller quorum: metadata propagation, failover, membership changes and request
//! forwarding.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use klog::internal::broker::peer::{FaultGate, PeerConnection, PeerConnectionClass};
use klog::internal::protocol::api::k03_metadata::{self as k03, MetadataRequest, MetadataResponse};
use klog::internal::protocol::api::k10_find_coordinator::{
    FindCoordinatorRequest, ResponseCoordinator,
};
use klog::internal::protocol::api::k18_api_versions::ApiVersionsRequest;
use klog::internal::protocol::api::k19_create_topics::{CreateTopicsRequest, RequestTopic};
use klog::internal::protocol::api::k20_delete_topics::DeleteTopicsRequest;
use klog::internal::protocol::api::k37_create_partitions::{self as k37, CreatePartitionsRequest};
use klog::internal::protocol::api::k43_elect_leaders::{self as k43, ElectLeadersRequest};
use klog::internal::protocol::api::k48_describe_client_quotas::DescribeClientQuotasRequest;
use klog::internal::protocol::api::k51_alter_user_scram_credentials::{
    self as k51, AlterUserScramCredentialsRequest,
};
use klog::internal::protocol::api::k60_describe_cluster::DescribeClusterRequest;
use klog::internal::protocol::api::k64_unregister_broker::UnregisterBrokerRequest;
use klog::internal::protocol::api::k75_describe_topic_partitions::DescribeTopicPartitionsRequest;
use klog::internal::protocol::api::k30002_forward::{ForwardRequest, RESPONDED};
use klog::internal::protocol::api::{ApiKey, Request, k55_describe_quorum as k55};
use klog::internal::protocol::codec::{Reader, Wire as _};
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::header::{RequestHeader, encode_request};
use klog::types::Uuid;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use crate::support::in_process::{InProcessCluster, id};
use crate::support::{STABLE_CONTROLLER, TEST_TIMEOUT, until};

fn new_topic(name: &str, replication_factor: i16) -> CreateTopicsRequest {
    let topic = RequestTopic {
        name: name.into(),
        num_partitions: 3,
        replication_factor,
        ..RequestTopic::default()
    };
    CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: 30_000,
        ..CreateTopicsRequest::default()
    }
}

async fn metadata(nodes: &InProcessCluster, number: i32) -> MetadataResponse {
    nodes.call(number, 12, &MetadataRequest { topics: None, ..MetadataRequest::default() }).await
}

async fn create(nodes: &InProcessCluster, number: i32, name: &str, replication_factor: i16) {
    let response = nodes.call(number, 7, &new_topic(name, replication_factor)).await;
    assert_eq!(response.topics[0].error_code, 0, "{:?}", response.topics[0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn topic_created_through_any_node_reaches_all_nodes() {
    let nodes = InProcessCluster::start(3, &[STABLE_CONTROLLER]).await;
    let controller = nodes.controller().await;
    for through in 1..=3 {
        let name = format!("t{through}");
        create(&nodes, through, &name, 3).await;
        // The node that took the request shows the topic at once, and the others shortly after.
        let shown = metadata(&nodes, through).await;
        assert!(shown.topics.iter().any(|topic| topic.name.as_deref() == Some(&name)), "{shown:?}");
        for number in 1..=3 {
            nodes
                .until(number, "the topic is there", |node| node.image().topic(&name).is_some())
                .await;
        }
    }
    let all: Vec<MetadataResponse> =
        [metadata(&nodes, 1).await, metadata(&nodes, 2).await, metadata(&nodes, 3).await].into();
    for shown in &all {
        assert_eq!(shown.brokers.len(), 3, "{shown:?}");
        assert_eq!(shown.brokers, all[0].brokers);
        assert_eq!(shown.controller_id, controller);
        for topic in &shown.topics {
            for partition in &topic.partitions {
                assert_eq!(partition.replica_nodes.len(), 3);
                assert_eq!(partition.error_code, 0);
                assert!(partition.offline_replicas.is_empty());
            }
        }
    }
    let cluster = nodes
        .call(
            2,
            2,
            &DescribeClusterRequest { endpoint_type: 1, ..DescribeClusterRequest::default() },
        )
        .await;
    assert_eq!((cluster.brokers.len(), cluster.controller_id), (3, controller));
    let partition = k55::RequestPartition { partition_index: 0 };
    let topic =
        k55::RequestTopic { topic_name: "__cluster_metadata".into(), partitions: vec![partition] };
    let quorum = nodes.call(3, 2, &k55::DescribeQuorumRequest { topics: vec![topic] }).await;
    let quorum = &quorum.topics[0].partitions[0];
    assert_eq!(
        (quorum.error_code, quorum.leader_id, quorum.current_voters.len()),
        (0, controller, 3)
    );
    nodes.stop_all().await;
}

/// Asks a node for the coordinators of twenty groups.
async fn coordinators(nodes: &InProcessCluster, number: i32) -> Vec<ResponseCoordinator> {
    let coordinator_keys = (0..20).map(|group| format!("g{group}")).collect();
    nodes
        .call(
            number,
            4,
            &FindCoordinatorRequest { coordinator_keys, ..FindCoordinatorRequest::default() },
        )
        .await
        .coordinators
}

/// A client that sees two addresses for a node assumes that it moved, closes its connection and
/// resends in-flight requests.
#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_advertise_the_same_address_for_a_node() {
    let mut nodes = InProcessCluster::prepare(3, &[], "localhost");
    nodes.start_prepared(1..=3).await;
    let mut message = BTreeSet::new();
    for number in 1..=3 {
        nodes
            .until(number, "all are there", |node| {
                node.image().brokers().filter(|broker| !broker.fenced).count() == 3
            })
            .await;
        message.extend(
            metadata(&nodes, number)
                .await
                .brokers
                .into_iter()
                .map(|broker| (broker.node_id, broker.host, broker.port)),
        );
        let found = coordinators(&nodes, number).await.into_iter();
        message.extend(
            found
                .filter(|found| found.error_code == 0)
                .map(|found| (found.node_id, found.host, found.port)),
        );
    }
    let names: Vec<(i32, &str)> =
        message.iter().map(|(id, host, _)| (*id, host.as_str())).collect();
    assert_eq!(names, [(1, "localhost"), (2, "localhost"), (3, "localhost")]);
    nodes.stop_all().await;
}

/// The topic would otherwise start with too few replicas.
#[tokio::test(flavor = "multi_thread")]
async fn consumer_offsets_is_created_only_when_enough_voters_are_up() {
    let mut nodes = InProcessCluster::prepare(3, &[], "127.0.0.1");
    nodes.start_prepared(1..=2).await;
    let early = coordinators(&nodes, 1).await;
    assert!(
        early
            .iter()
            .all(|found| ErrorCode::from(found.error_code) == ErrorCode::CoordinatorNotAvailable),
        "{early:?}"
    );
    nodes.start_prepared(3..=3).await;
    let deadline = Instant::now() + TEST_TIMEOUT;
    while coordinators(&nodes, 1).await.iter().any(|found| found.error_code != 0) {
        assert!(Instant::now() < deadline, "no coordinators in time");
    }
    let image = nodes.server(1).node().image();
    assert!(
        image
            .topic("__consumer_offsets")
            .unwrap()
            .partitions
            .iter()
            .all(|partition| partition.replicas.len() == 3)
    );
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_without_a_controller_get_their_usual_errors() {
    let mut nodes = InProcessCluster::start(3, &[]).await;
    nodes.kill(2);
    nodes.kill(3);
    nodes
        .until(1, "there is no controller", |node| node.controller_client.controller_id().is_none())
        .await;
    let topic =
        k03::RequestTopic { name: Some("missing".to_owned()), ..k03::RequestTopic::default() };
    let request = MetadataRequest {
        topics: Some(vec![topic]),
        allow_auto_topic_creation: true,
        ..MetadataRequest::default()
    };
    let shown = nodes.call(1, 12, &request).await;
    assert_eq!(ErrorCode::from(shown.topics[0].error_code), ErrorCode::UnknownTopicOrPartition);

    // A dying node's last vote may have made this node the controller briefly, long enough to log
    // the requested topic.
    nodes
        .until(1, "there is no controller", |node| node.controller_client.controller_id().is_none())
        .await;
    // A request that waited for a controller is its first attempt, not a retry that may already
    // have been applied.
    let client = PeerConnection::over(
        TcpStream::connect(nodes.server(1).address()).await.unwrap(),
        id(1),
        FaultGate::open(),
    );
    let delete = DeleteTopicsRequest {
        topic_names: vec!["never".into()],
        timeout_ms: 30_000,
        ..DeleteTopicsRequest::default()
    };
    let requested = tokio::spawn(async move {
        loop {
            match ErrorCode::from(client.call(5, &delete).await.unwrap().responses[0].error_code) {
                ErrorCode::NotController => (),
                other => break other,
            }
        }
    });
    nodes.open(2).await;
    assert_eq!(
        timeout(TEST_TIMEOUT, requested).await.expect("a response in time").unwrap(),
        ErrorCode::UnknownTopicOrPartition
    );
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn controller_fails_over_immediately_when_it_dies() {
    let mut nodes =
        InProcessCluster::start(3, &["broker.session.timeout.ms=600000", STABLE_CONTROLLER]).await;
    create(&nodes, 1, "before", 3).await;
    let dead = nodes.controller().await;
    for number in 1..=3 {
        nodes
            .until(number, "the topic is there", |node| node.image().topic("before").is_some())
            .await;
    }
    nodes.kill(dead);
    let requested = nodes.running()[0];
    create(&nodes, requested, "after", 2).await;
    assert_ne!(nodes.controller().await, dead);
    // Neither the session nor the election timeout has expired, so the closed sockets caused the
    // failover and the fencing.
    for number in nodes.running() {
        nodes
            .until(number, "the dead node is fenced", |node| {
                node.image().broker(id(dead)).is_some_and(|broker| broker.fenced)
            })
            .await;
        nodes
            .until(number, "others lead", |node| {
                let image = node.image();
                image.topics().all(|topic| {
                    topic
                        .partitions
                        .iter()
                        .all(|partition| partition.leader.is_some_and(|leader| leader != id(dead)))
                })
            })
            .await;
    }
    let shown = metadata(&nodes, requested).await;
    assert_eq!(shown.brokers.len(), 3, "the dead broker is still listed: {shown:?}");
    // The dead node rejoins.
    nodes.open(dead).await;
    for number in 1..=3 {
        nodes
            .until(number, "all are there", |node| {
                node.image().brokers().all(|broker| !broker.fenced)
            })
            .await;
        nodes
            .until(number, "the topics are there", |node| node.image().topic("after").is_some())
            .await;
    }
    nodes.stop_all().await;
}

/// librdkafka's producers wait forever for a coordinator that is missing from the metadata, while
/// admin clients fail on a listed broker that is down.
#[tokio::test(flavor = "multi_thread")]
async fn stopped_node_is_listed_only_to_librdkafka_and_only_with_transactions() {
    let mut nodes = InProcessCluster::start(3, &["transaction.state.log.num.partitions=1"]).await;
    nodes.open(4).await;
    nodes
        .until(1, "all brokers are unfenced", |node| {
            node.image().brokers().filter(|broker| !broker.fenced).count() == 4
        })
        .await;
    let named = |nodes: &InProcessCluster, by: i32, software: &str, version: &str| {
        let mut conn = crate::support::in_process::connect(nodes, by);
        conn.call(
            3,
            &ApiVersionsRequest {
                client_software_name: software.into(),
                client_software_version: version.into(),
                ..Default::default()
            },
        );
        conn.call(12, &MetadataRequest::default())
            .brokers
            .iter()
            .map(|broker| broker.node_id)
            .collect::<Vec<_>>()
    };
    nodes.stop(3).await;
    nodes
        .until(1, "the node is fenced", |node| {
            node.image().broker(id(3)).is_some_and(|broker| broker.fenced)
        })
        .await;
    assert_eq!(named(&nodes, 1, "librdkafka", "2"), [1, 2, 4]);
    nodes
        .call(
            1,
            2,
            &FindCoordinatorRequest {
                key: "x".into(),
                key_type: 1,
                ..FindCoordinatorRequest::default()
            },
        )
        .await;
    nodes
        .until(1, "there are transactions", |node| {
            node.image().topic("__transaction_state").is_some()
        })
        .await;
    for (software, version) in
        [("librdkafka", "2"), ("confluent-kafka-python", "2"), ("karafka", "v2-librdkafka-v2")]
    {
        assert_eq!(named(&nodes, 1, software, version), [1, 2, 3, 4], "to {software}");
    }
    assert_eq!(named(&nodes, 1, "apache-kafka-java", "4"), [1, 2, 4]);

    // A node that was down does not know how long another has been fenced.
    nodes.stop(4).await;
    nodes
        .until(1, "the node is fenced", |node| {
            node.image().broker(id(4)).is_some_and(|broker| broker.fenced)
        })
        .await;
    let away = nodes.server(1).node().image();
    nodes.open(3).await;
    assert_eq!(named(&nodes, 3, "apache-kafka-java", "4"), [1, 2, 3]);
    assert_eq!(named(&nodes, 3, "librdkafka", "2"), [1, 2, 3, 4]);

    // A response may be built from an old image while the node rejoins.
    nodes.open(4).await;
    nodes
        .until(1, "the node is back", |node| {
            node.image().broker(id(4)).is_some_and(|broker| !broker.fenced)
        })
        .await;
    assert!(nodes.server(1).node().metadata.is_named(away.broker(id(4)).unwrap(), true));
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lagging_and_new_nodes_catch_up_from_a_snapshot() {
    let mut nodes =
        InProcessCluster::start(3, &["metadata.log.max.record.bytes.between.snapshots=2000"]).await;
    nodes
        .until(1, "the node serves", |node| {
            node.image().broker(id(3)).is_some_and(|broker| !broker.fenced)
        })
        .await;
    nodes.stop(3).await;
    nodes
        .until(1, "the node is fenced", |node| {
            node.image().broker(id(3)).is_some_and(|broker| broker.fenced)
        })
        .await;
    for number in 0..40 {
        create(&nodes, 1 + number % 2, &format!("t{number}"), 2).await;
    }
    nodes.open(3).await;
    nodes.until(3, "it has caught up", |node| node.image().topics().len() == 40).await;
    nodes.open(4).await;
    nodes.until(4, "it has caught up", |node| node.image().topics().len() == 40).await;
    for number in 1..=4 {
        nodes
            .until(number, "all four are there", |node| {
                node.image().brokers().filter(|broker| !broker.fenced).count() == 4
            })
            .await;
    }
    create(&nodes, 4, "four", 4).await;
    nodes.stop_all().await;
}

/// The two empty nodes are a majority of their configured voters, and the existing quorum does not
/// contact them.
#[tokio::test(flavor = "multi_thread")]
async fn empty_nodes_do_not_bootstrap_a_cluster_beside_one_with_data() {
    let mut nodes =
        InProcessCluster::prepare(3, &["controller.quorum.election.timeout.ms=500"], "127.0.0.1");
    nodes.open_standalone(3).await;
    nodes.server(3).node().controller_client.create_on_demand(&["old"]).await.unwrap();
    nodes.stop(3).await;
    nodes.start_prepared_after(3, 1..=2).await;
    for number in 1..=2 {
        assert!(
            nodes.server(number).node().image().topic("old").is_some(),
            "node {number} is in a cluster of its own"
        );
    }
    until_voters(&nodes, 1, &[1, 2, 3]).await;
    nodes.stop_all().await;
}

/// Its own log still lists it as a voter, and the leader no longer contacts it.
#[tokio::test(flavor = "multi_thread")]
async fn voter_removed_while_down_rejoins() {
    let mut nodes = InProcessCluster::start(3, &[]).await;
    nodes.stop(3).await;
    nodes
        .until(1, "the node is fenced", |node| {
            node.image().broker(id(3)).is_some_and(|broker| broker.fenced)
        })
        .await;
    assert_eq!(nodes.call(1, 0, &UnregisterBrokerRequest { broker_id: 3 }).await.error_code, 0);
    until_voters(&nodes, nodes.controller().await, &[1, 2]).await;
    nodes.open(3).await;
    create(&nodes, 3, "t", 3).await;
    nodes.stop_all().await;
}

/// Waits until a node's voter set equals `voters`.
async fn until_voters(nodes: &InProcessCluster, number: i32, voters: &[i32]) {
    let deadline = Instant::now() + TEST_TIMEOUT;
    loop {
        let now = nodes.server(number).node().quorum.status().await.unwrap().voters;
        if now.iter().map(|voter| voter.get()).eq(voters.iter().copied()) {
            return;
        }
        assert!(Instant::now() < deadline, "{now:?} vote");
        tokio::task::yield_now().await;
    }
}

/// The new voter's address is in the log, which the node can get only from that voter.
#[tokio::test(flavor = "multi_thread")]
async fn returning_node_forms_a_majority_with_an_unknown_voter() {
    let mut nodes = InProcessCluster::start(3, &[]).await;
    nodes.stop(3).await;
    nodes.open(4).await;
    assert_eq!(nodes.call(2, 0, &UnregisterBrokerRequest { broker_id: 1 }).await.error_code, 0);
    until_voters(&nodes, 4, &[2, 3, 4]).await;
    nodes.kill(1);
    nodes.kill(2);
    nodes.open(3).await;
    create(&nodes, 3, "t", 2).await;
    nodes.stop_all().await;
}

/// This happens if all nodes share one config and a later node has replaced a voter.
#[tokio::test(flavor = "multi_thread")]
async fn new_node_finds_a_controller_missing_from_its_config() {
    let mut nodes = InProcessCluster::start(3, &[]).await;
    nodes.open_without(4, nodes.controller().await).await;
    create(&nodes, 4, "t", 2).await;
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leaderless_partition_is_described_without_an_error() {
    let mut nodes = InProcessCluster::start(3, &[]).await;
    create(&nodes, 1, "t", 1).await;
    nodes.stop(3).await;
    nodes
        .until(1, "one has no leader", |node| {
            node.image().topic("t").unwrap().partitions.iter().any(|one| one.leader.is_none())
        })
        .await;
    let described = nodes.call(1, 0, &DescribeTopicPartitionsRequest::default()).await;
    let leaderless =
        described.topics[0].partitions.iter().filter(|partition| partition.leader_id == -1);
    assert_eq!(leaderless.map(|partition| partition.error_code).collect::<Vec<_>>(), [0]);
    nodes.stop_all().await;
}

/// Only a controller could record the new address, and none can be elected without this vote.
#[tokio::test(flavor = "multi_thread")]
async fn voter_restarted_on_a_new_address_restores_the_majority() {
    let mut nodes = InProcessCluster::start(3, &[]).await;
    nodes.open(4).await;
    assert_eq!(nodes.call(2, 0, &UnregisterBrokerRequest { broker_id: 1 }).await.error_code, 0);
    for number in [2, 4] {
        until_voters(&nodes, number, &[2, 3, 4]).await;
    }
    [1, 3, 4].into_iter().for_each(|number| nodes.kill(number));
    nodes.open(4).await;
    create(&nodes, 2, "t", 2).await;
    nodes.stop_all().await;
}

/// This happens during a rolling change of addresses. The voter leads partitions and may become the
/// controller.
#[tokio::test(flavor = "multi_thread")]
async fn voter_on_a_new_address_is_reachable_on_all_connections() {
    let mut nodes = InProcessCluster::start(3, &[]).await;
    nodes.stop(3).await;
    nodes.open_on_new_address(3).await;
    for number in [1, 2] {
        let peers = &nodes.server(number).node().peers;
        nodes
            .until(number, "it has its connection", |_| {
                peers.watch_reachability().borrow().connected.contains(&id(3))
            })
            .await;
        assert!(peers.may_be_alive(id(3)).await, "through a connection that is opened on demand");
    }
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn second_process_with_the_same_node_id_is_not_mistaken_for_the_node() {
    let mut nodes = InProcessCluster::start(3, &[]).await;
    nodes.open(4).await;
    let controller = nodes.controller().await;
    let peers = &nodes.server(controller).node().peers;
    let real = until("it is reached", TEST_TIMEOUT, || peers.incarnation(id(4)));
    let callers = peers.callers();
    let config = nodes.config(4, "127.0.0.1:0".into(), "127.0.0.1:0".into());
    let second = tokio::spawn(klog::broker::Server::start(klog::broker::ServerConfig {
        data: config.data.with_extension("second"),
        ..config
    }));
    until("both processes have connected", TEST_TIMEOUT, || {
        (callers.borrow().iter().filter(|caller| caller.id == id(4)).count() == 2).then_some(())
    });
    // Let some time pass between the second process's call and the next connection.
    create(&nodes, controller, "t", 1).await;
    peers
        .call(
            id(4),
            PeerConnectionClass::Ping,
            0,
            &klog::internal::protocol::api::k18_api_versions::ApiVersionsRequest::default(),
        )
        .await
        .unwrap();
    assert_eq!(peers.incarnation(id(4)), Some(real));
    second.abort();
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unregistered_controller_leaves_the_voters_and_logs_it() {
    let mut nodes = InProcessCluster::start(3, &[]).await;
    nodes.open(4).await;
    let leaving = nodes.controller().await;
    assert_eq!(
        nodes.call(4, 0, &UnregisterBrokerRequest { broker_id: leaving }).await.error_code,
        0
    );
    until_voters(&nodes, 4, &(1..=4).filter(|number| *number != leaving).collect::<Vec<_>>()).await;
    let notices = nodes.server(leaving).node().partitions.notices();
    until("the message is logged", TEST_TIMEOUT, || {
        notices.take().into_iter().find(|message| message.contains("was unregistered"))
    });
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_a_replaced_disk_catches_up_and_votes_again() {
    let mut nodes = InProcessCluster::start(3, &[STABLE_CONTROLLER]).await;
    create(&nodes, 1, "first", 3).await;
    let controller = nodes.controller().await;
    let other = nodes.running().into_iter().find(|number| *number != controller).unwrap();
    nodes.replace_disk(other).await;
    nodes.until(other, "it has caught up", |node| node.image().topic("first").is_some()).await;
    assert_eq!(nodes.controller().await, controller, "nobody had to be elected for that");
    // The remaining two nodes form a majority only with its vote.
    nodes.kill(controller);
    nodes.controller().await;
    create(&nodes, other, "second", 2).await;
    nodes.stop_all().await;
}

/// An ACL that the new controller created would survive, while the client was told that nothing
/// matched.
#[tokio::test(flavor = "multi_thread")]
async fn isolated_controller_does_not_confirm_a_no_op() {
    let nodes = InProcessCluster::start(3, &[]).await;
    let alone = nodes.controller().await;
    nodes.isolate(alone);
    let response = nodes
        .server(alone)
        .node()
        .controller_client
        .control(klog::internal::broker::controller::Command::DeleteAcls(Vec::new()))
        .await;
    assert!(response.is_err(), "{response:?}");
    nodes.heal(alone);
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn controlled_shutdown_moves_leadership_first() {
    let mut nodes = InProcessCluster::start(3, &[]).await;
    create(&nodes, 1, "t", 3).await;
    let leaving = nodes.controller().await;
    for number in 1..=3 {
        nodes.until(number, "the topic is there", |node| node.image().topic("t").is_some()).await;
    }
    let epoch = |node: &klog::internal::broker::Node| {
        node.image().topic("t").map(|topic| topic.partitions[0].partition_epoch)
    };
    let before = epoch(nodes.server(leaving).node());
    nodes.stop(leaving).await;
    let other = nodes.running()[0];
    nodes
        .until(other, "others lead", |node| {
            let image = node.image();
            let topic = image.topic("t").unwrap();
            topic
                .partitions
                .iter()
                .all(|partition| partition.leader.is_some_and(|leader| leader != id(leaving)))
        })
        .await;
    assert!(before <= epoch(nodes.server(other).node()));
    assert_ne!(nodes.controller().await, leaving);
    nodes.stop_all().await;
}

/// Forwards a request to node `to` as another node would. `name` identifies the request, and
/// `earlier_count` is the number of earlier attempts.
async fn forwarded<R: Request>(
    nodes: &InProcessCluster,
    to: i32,
    version: i16,
    request: &R,
    name: u8,
    earlier_count: u16,
) -> R::Response {
    let header =
        RequestHeader { key: R::KEY.number(), version, correlation_id: 1, client_id: None };
    let request = ForwardRequest {
        frame: encode_request(&header, request).bytes.into(),
        client_host: "/127.0.0.1".to_owned(),
        request: Uuid::from_random([name; 16]),
        earlier_count,
        ..ForwardRequest::default()
    };
    let through = nodes.running().into_iter().find(|number| *number != to).unwrap();
    let deadline = Instant::now() + TEST_TIMEOUT;
    let response = loop {
        let response = nodes
            .server(through)
            .node()
            .peers
            .call(id(to), PeerConnectionClass::Forward, 0, &request)
            .await
            .unwrap();
        // The others may learn of a new controller just before it becomes active.
        if response.outcome == RESPONDED || deadline < Instant::now() {
            break response;
        }
    };
    assert_eq!(response.outcome, RESPONDED);
    let mut input = Reader::new(response.frame);
    R::KEY.read_response_header(version, &mut input).unwrap();
    R::Response::get(R::KEY.version(version), &mut input).unwrap()
}

/// The controller applies a request and dies before responding. The forwarding node retries with
/// the new controller, which must report success rather than a conflict.
#[tokio::test(flavor = "multi_thread")]
async fn forwarded_retry_succeeds_if_the_lost_controller_applied_it() {
    let mut nodes =
        InProcessCluster::start(3, &["broker.session.timeout.ms=600000", STABLE_CONTROLLER]).await;
    let lost = nodes.controller().await;
    create(&nodes, lost, "grown", 2).await;
    create(&nodes, lost, "deleted", 2).await;
    let own = new_topic("own", 2);
    let grow = |count| {
        let topic = k37::RequestTopic { name: "grown".into(), count, assignments: None };
        CreatePartitionsRequest { topics: vec![topic], timeout_ms: 30_000, validate_only: false }
    };
    let delete = DeleteTopicsRequest {
        topic_names: vec!["deleted".into()],
        timeout_ms: 30_000,
        ..DeleteTopicsRequest::default()
    };

    let forget = k51::RequestDeletion { name: "gone".into(), mechanism: 1 };
    let forget = AlterUserScramCredentialsRequest {
        deletions: vec![forget],
        ..AlterUserScramCredentialsRequest::default()
    };
    let partition = k43::RequestTopicPartition { topic: "grown".into(), partitions: vec![0] };
    let elect = ElectLeadersRequest {
        topic_partitions: Some(vec![partition]),
        timeout_ms: 30_000,
        ..ElectLeadersRequest::default()
    };
    for (earlier_count, expected) in [
        (0, [ErrorCode::ResourceNotFound, ErrorCode::ElectionNotNeeded]),
        (1, [ErrorCode::None; 2]),
    ] {
        let forgotten =
            forwarded(&nodes, lost, 0, &forget, 6, earlier_count).await.results[0].error_code;
        let elected =
            forwarded(&nodes, lost, 2, &elect, 7, earlier_count).await.replica_election_results[0]
                .partition_result[0]
                .error_code;
        assert_eq!(
            [forgotten, elected].map(ErrorCode::from),
            expected,
            "sent {earlier_count} times before"
        );
    }

    let message = forwarded(&nodes, lost, 7, &own, 1, 0).await.topics.remove(0);
    assert_eq!((message.error_code, message.num_partitions, message.replication_factor), (0, 3, 2));
    assert_eq!(forwarded(&nodes, lost, 3, &grow(5), 2, 0).await.results[0].error_code, 0);
    assert_eq!(forwarded(&nodes, lost, 5, &delete, 3, 0).await.responses[0].error_code, 0);
    nodes.kill(lost);
    let next = nodes.controller().await;
    assert_eq!(forwarded(&nodes, next, 7, &own, 1, 1).await.topics.remove(0), message);
    assert_eq!(forwarded(&nodes, next, 3, &grow(5), 2, 1).await.results[0].error_code, 0);
    assert_eq!(forwarded(&nodes, next, 5, &delete, 3, 1).await.responses[0].error_code, 0);

    // A retry of an unapplied change, and another client's identical request, get the normal
    // errors.
    assert_eq!(
        ErrorCode::from(forwarded(&nodes, next, 3, &grow(4), 4, 1).await.results[0].error_code),
        ErrorCode::InvalidPartitions
    );
    assert_eq!(
        ErrorCode::from(forwarded(&nodes, next, 7, &own, 5, 0).await.topics[0].error_code),
        ErrorCode::TopicAlreadyExists
    );
    assert_eq!(
        ErrorCode::from(nodes.call(next, 7, &own).await.topics[0].error_code),
        ErrorCode::TopicAlreadyExists
    );
    assert_eq!(
        ErrorCode::from(nodes.call(next, 3, &grow(5)).await.results[0].error_code),
        ErrorCode::InvalidPartitions
    );
    assert_eq!(
        ErrorCode::from(nodes.call(next, 5, &delete).await.responses[0].error_code),
        ErrorCode::UnknownTopicOrPartition
    );
    nodes.stop_all().await;
}

/// The client's request opens the node's connection to the controller, which all forwarded requests
/// share.
#[tokio::test(flavor = "multi_thread")]
async fn client_that_does_not_read_does_not_block_forwarding() {
    let mut nodes = InProcessCluster::prepare(3, &[STABLE_CONTROLLER], "127.0.0.1");
    nodes.shrink_send_buffers();
    nodes.start_prepared(1..=3).await;
    let controller = nodes.controller().await;
    let other = controller % 3 + 1;
    let frame = |key: ApiKey, version, encode: &dyn Fn(&RequestHeader) -> Vec<u8>| {
        let bytes = encode(&RequestHeader {
            key: key.number(),
            version,
            correlation_id: 0,
            client_id: None,
        });
        [&u32::try_from(bytes.len()).unwrap().to_be_bytes()[..], &bytes].concat()
    };
    // Prepare a small request whose response is cheap to build and larger than the socket buffers.
    for number in 0..6 {
        let mut klog = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        klog.args([
            "-b",
            &nodes.server(controller).address().to_string(),
            "quota",
            "set",
            "producer_byte_rate=1",
            "--client-id",
        ]);
        klog.arg(format!("{number:030000}")).assert().success();
    }
    nodes.call(controller, 5, &new_topic("later", 1)).await;
    nodes
        .until(other, "the node has applied the changes", |node| {
            node.image().topic("later").is_some()
        })
        .await;
    let filler = frame(ApiKey::DescribeClientQuotas, 0, &|header| {
        encode_request(header, &DescribeClientQuotasRequest::default()).bytes
    });
    let last = frame(ApiKey::CreateTopics, 5, &|header| {
        encode_request(header, &new_topic("unread", 1)).bytes
    });
    let mut stalled_clients = Vec::new();
    // The broker normally starts the last request before it writes the first response. If the
    // machine stalls just then, the connection blocks on the write instead, so retry with another
    // client.
    loop {
        assert!(stalled_clients.len() < 20, "its request does not go on");
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(4096).unwrap();
        let mut client = socket.connect(nodes.server(other).address()).await.unwrap();
        client.write_all(&[&filler[..], &last].concat()).await.unwrap();
        stalled_clients.push(client);
        let created = nodes
            .until(other, "its request goes on", |node| node.image().topic("unread").is_some());
        if tokio::time::timeout(Duration::from_secs(2), created).await.is_ok() {
            break;
        }
    }
    assert_eq!(nodes.call(other, 5, &new_topic("t", 1)).await.topics[0].error_code, 0);
}

/// After the network heals, the abandoned request would be applied on top of whatever was done
/// instead.
#[tokio::test(flavor = "multi_thread")]
async fn abandoned_request_is_not_sent_after_the_network_heals() {
    let nodes =
        InProcessCluster::start(3, &["broker.session.timeout.ms=600000", STABLE_CONTROLLER]).await;
    let controller = nodes.controller().await;
    let number = controller % 3 + 1;
    let node = nodes.server(number).node();
    let create = async |name| {
        let created =
            async { while node.controller_client.create_on_demand(&[name]).await.is_err() {} };
        tokio::time::timeout(TEST_TIMEOUT, created).await.expect("the topic is created");
    };
    create("before").await;
    nodes.isolate(number);
    assert!(node.controller_client.create_on_demand(&["given-up"]).await.is_err());
    nodes.heal(number);
    create("after").await;
    assert!(node.image().topic("given-up").is_none());
    nodes.stop_all().await;
}
