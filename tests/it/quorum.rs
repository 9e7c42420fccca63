//! Three nodes are one cluster: what one is told all know, and the death of one is the others' gain.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use klog::client::peer::{Gate, Lane, PeerConnection};
use klog::types::Uuid;
use klog::wire::api::k03_metadata::{self as k03, MetadataRequest, MetadataResponse};
use klog::wire::api::k10_find_coordinator::{FindCoordinatorRequest, ResponseCoordinator};
use klog::wire::api::k18_api_versions::ApiVersionsRequest;
use klog::wire::api::k19_create_topics::{CreateTopicsRequest, RequestTopic};
use klog::wire::api::k20_delete_topics::DeleteTopicsRequest;
use klog::wire::api::k37_create_partitions::{self as k37, CreatePartitionsRequest};
use klog::wire::api::k43_elect_leaders::{self as k43, ElectLeadersRequest};
use klog::wire::api::k48_describe_client_quotas::DescribeClientQuotasRequest;
use klog::wire::api::k51_alter_user_scram_credentials::{self as k51, AlterUserScramCredentialsRequest};
use klog::wire::api::k55_describe_quorum as k55;
use klog::wire::api::k60_describe_cluster::DescribeClusterRequest;
use klog::wire::api::k64_unregister_broker::UnregisterBrokerRequest;
use klog::wire::api::k75_describe_topic_partitions::DescribeTopicPartitionsRequest;
use klog::wire::api::k30002_forward::{ANSWERED, ForwardRequest};
use klog::wire::api::{ApiKey, Request};
use klog::wire::codec::{Reader, Wire as _};
use klog::wire::error::ErrorCode;
use klog::wire::header::{RequestHeader, encode_request, read_response_header};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use crate::support::{LONG, ONE_CONTROLLER, until};
use crate::trio::{Nodes, id};

fn new_topic(name: &str, replication_factor: i16) -> CreateTopicsRequest {
    let topic = RequestTopic { name: name.into(), num_partitions: 3, replication_factor, ..RequestTopic::default() };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, ..CreateTopicsRequest::default() }
}

async fn metadata(nodes: &Nodes, number: i32) -> MetadataResponse {
    nodes.ask(number, 12, &MetadataRequest { topics: None, ..MetadataRequest::default() }).await
}

async fn create(nodes: &Nodes, number: i32, name: &str, replication_factor: i16) {
    let answer = nodes.ask(number, 7, &new_topic(name, replication_factor)).await;
    assert_eq!(answer.topics[0].error_code, 0, "{:?}", answer.topics[0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_made_through_any_node_is_known_to_all() {
    let nodes = Nodes::start(3, &[ONE_CONTROLLER]).await;
    let controller = nodes.controller().await;
    for through in 1..=3 {
        let name = format!("t{through}");
        create(&nodes, through, &name, 3).await;
        // The node that was asked shows it at once, the others soon.
        let shown = metadata(&nodes, through).await;
        assert!(shown.topics.iter().any(|topic| topic.name.as_deref() == Some(&name)), "{shown:?}");
        for number in 1..=3 {
            nodes.until(number, "the topic is there", |node| node.image().topic(&name).is_some()).await;
        }
    }
    let all: Vec<MetadataResponse> = [metadata(&nodes, 1).await, metadata(&nodes, 2).await, metadata(&nodes, 3).await].into();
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
    let cluster = nodes.ask(2, 2, &DescribeClusterRequest { endpoint_type: 1, ..DescribeClusterRequest::default() }).await;
    assert_eq!((cluster.brokers.len(), cluster.controller_id), (3, controller));
    let partition = k55::RequestPartition { partition_index: 0 };
    let topic = k55::RequestTopic { topic_name: "__cluster_metadata".into(), partitions: vec![partition] };
    let quorum = nodes.ask(3, 2, &k55::DescribeQuorumRequest { topics: vec![topic] }).await;
    let quorum = &quorum.topics[0].partitions[0];
    assert_eq!((quorum.error_code, quorum.leader_id, quorum.current_voters.len()), (0, controller, 3));
    nodes.stop_all().await;
}

/// Where a node says that twenty groups are kept.
async fn coordinators(nodes: &Nodes, number: i32) -> Vec<ResponseCoordinator> {
    let coordinator_keys = (0..20).map(|group| format!("g{group}")).collect();
    nodes.ask(number, 4, &FindCoordinatorRequest { coordinator_keys, ..FindCoordinatorRequest::default() }).await.coordinators
}

/// A client that hears of two addresses for one node takes it for moved: it ends its connection and sends again what was under way.
#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_call_a_node_by_one_address() {
    let mut nodes = Nodes::prepare(3, &[], "localhost");
    nodes.begin(1..=3).await;
    let mut told = BTreeSet::new();
    for number in 1..=3 {
        nodes.until(number, "all are there", |node| node.image().brokers().filter(|broker| !broker.fenced).count() == 3).await;
        told.extend(metadata(&nodes, number).await.brokers.into_iter().map(|broker| (broker.node_id, broker.host, broker.port)));
        let found = coordinators(&nodes, number).await.into_iter();
        told.extend(found.filter(|found| found.error_code == 0).map(|found| (found.node_id, found.host, found.port)));
    }
    let names: Vec<(i32, &str)> = told.iter().map(|(id, host, _)| (*id, host.as_str())).collect();
    assert_eq!(names, [(1, "localhost"), (2, "localhost"), (3, "localhost")]);
    nodes.stop_all().await;
}

/// Nothing makes their topic wider when a node comes later.
#[tokio::test(flavor = "multi_thread")]
async fn what_groups_commit_waits_for_the_nodes_that_are_to_keep_it() {
    let mut nodes = Nodes::prepare(3, &[], "127.0.0.1");
    nodes.begin(1..=2).await;
    let early = coordinators(&nodes, 1).await;
    assert!(early.iter().all(|found| ErrorCode::from(found.error_code) == ErrorCode::CoordinatorNotAvailable), "{early:?}");
    nodes.begin(3..=3).await;
    let deadline = Instant::now() + LONG;
    while coordinators(&nodes, 1).await.iter().any(|found| found.error_code != 0) {
        assert!(Instant::now() < deadline, "no coordinators in time");
    }
    let image = nodes.server(1).node().image();
    assert!(image.topic("__consumer_offsets").unwrap().partitions.iter().all(|partition| partition.replicas.len() == 3));
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_controller_nobody_waits_long_for_a_topic_that_is_not_there() {
    let mut nodes = Nodes::start(3, &[]).await;
    nodes.kill(2);
    nodes.kill(3);
    nodes.until(1, "there is no controller", |node| node.controller().is_none()).await;
    let began = Instant::now();
    let topic = k03::RequestTopic { name: Some("missing".to_owned()), ..k03::RequestTopic::default() };
    let wanted = MetadataRequest { topics: Some(vec![topic]), allow_auto_topic_creation: true, ..MetadataRequest::default() };
    let shown = nodes.ask(1, 12, &wanted).await;
    assert_eq!(ErrorCode::from(shown.topics[0].error_code), ErrorCode::UnknownTopicOrPartition);
    // What a client sends behind it waits for the answer; it was half a minute.
    assert!(began.elapsed() < Duration::from_secs(20), "{:?}", began.elapsed());

    // The last vote of a node that was dying may have had this one lead for a while, and write down the topic that was wanted.
    nodes.until(1, "there is no controller", |node| node.controller().is_none()).await;
    // A controller that comes while somebody asks for it was never asked before.
    let client = PeerConnection::over(TcpStream::connect(nodes.server(1).address()).await.unwrap(), id(1), Gate::open());
    let delete = DeleteTopicsRequest { topic_names: vec!["never".into()], timeout_ms: 30_000, ..DeleteTopicsRequest::default() };
    let asked = tokio::spawn(async move {
        loop {
            match ErrorCode::from(client.call(5, &delete).await.unwrap().responses[0].error_code) {
                ErrorCode::NotController => (),
                other => break other,
            }
        }
    });
    nodes.open(2).await;
    assert_eq!(timeout(LONG, asked).await.expect("an answer in time").unwrap(), ErrorCode::UnknownTopicOrPartition);
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn when_the_controller_dies_another_takes_over_at_once() {
    let mut nodes = Nodes::start(3, &["broker.session.timeout.ms=600000", ONE_CONTROLLER]).await;
    create(&nodes, 1, "before", 3).await;
    let dead = nodes.controller().await;
    for number in 1..=3 {
        nodes.until(number, "the topic is there", |node| node.image().topic("before").is_some()).await;
    }
    nodes.kill(dead);
    let asked = nodes.running()[0];
    create(&nodes, asked, "after", 2).await;
    assert_ne!(nodes.controller().await, dead);
    // Sessions and the controller's silence are far from over, so it was the evidence that replaced and fenced it.
    for number in nodes.running() {
        nodes.until(number, "the dead node is fenced", |node| node.image().broker(id(dead)).is_some_and(|broker| broker.fenced)).await;
        nodes
            .until(number, "others lead", |node| {
                let image = node.image();
                image
                    .topics()
                    .all(|topic| topic.partitions.iter().all(|partition| partition.leader.is_some_and(|leader| leader != id(dead))))
            })
            .await;
    }
    let shown = metadata(&nodes, asked).await;
    assert_eq!(shown.brokers.len(), 3, "who was lost is still named: {shown:?}");
    // And it comes back.
    nodes.open(dead).await;
    for number in 1..=3 {
        nodes.until(number, "all are there", |node| node.image().brokers().all(|broker| !broker.fenced)).await;
        nodes.until(number, "the topics are there", |node| node.image().topic("after").is_some()).await;
    }
    nodes.stop_all().await;
}

/// librdkafka's producers wait for ever for a coordinator that is not named any more; admin clients fail over one that is named and not there.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_stopped_is_named_to_librdkafka_alone_where_there_are_transactions() {
    let mut nodes = Nodes::start(3, &["transaction.state.log.num.partitions=1"]).await;
    nodes.open(4).await;
    nodes.until(1, "all serve", |node| node.image().brokers().filter(|broker| !broker.fenced).count() == 4).await;
    let named = |nodes: &Nodes, by: i32, software: &str, version: &str| {
        let mut conn = crate::moved_away::connect(nodes, by);
        conn.call(3, &ApiVersionsRequest { client_software_name: software.into(), client_software_version: version.into() });
        conn.call(12, &MetadataRequest::default()).brokers.iter().map(|broker| broker.node_id).collect::<Vec<_>>()
    };
    nodes.stop(3).await;
    nodes.until(1, "the node is fenced", |node| node.image().broker(id(3)).is_some_and(|broker| broker.fenced)).await;
    assert_eq!(named(&nodes, 1, "librdkafka", "2"), [1, 2, 4]);
    nodes.ask(1, 2, &FindCoordinatorRequest { key: "x".into(), key_type: 1, ..FindCoordinatorRequest::default() }).await;
    nodes.until(1, "there are transactions", |node| node.image().topic("__transaction_state").is_some()).await;
    for (software, version) in [("librdkafka", "2"), ("confluent-kafka-python", "2"), ("karafka", "v2-librdkafka-v2")] {
        assert_eq!(named(&nodes, 1, software, version), [1, 2, 3, 4], "to {software}");
    }
    assert_eq!(named(&nodes, 1, "apache-kafka-java", "4"), [1, 2, 4]);

    // Who was away does not know since when another one is.
    nodes.stop(4).await;
    nodes.until(1, "the node is fenced", |node| node.image().broker(id(4)).is_some_and(|broker| broker.fenced)).await;
    let away = nodes.server(1).node().image();
    nodes.open(3).await;
    assert_eq!(named(&nodes, 3, "apache-kafka-java", "4"), [1, 2, 3]);
    assert_eq!(named(&nodes, 3, "librdkafka", "2"), [1, 2, 3, 4]);

    // An answer may be in the making while a node comes back.
    nodes.open(4).await;
    nodes.until(1, "the node is back", |node| node.image().broker(id(4)).is_some_and(|broker| !broker.fenced)).await;
    assert!(nodes.server(1).node().metadata.is_named(away.broker(id(4)).unwrap(), true));
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_away_catches_up_from_a_snapshot_and_a_fourth_joins() {
    let mut nodes = Nodes::start(3, &["metadata.log.max.record.bytes.between.snapshots=2000"]).await;
    nodes.until(1, "the node serves", |node| node.image().broker(id(3)).is_some_and(|broker| !broker.fenced)).await;
    nodes.stop(3).await;
    nodes.until(1, "the node is fenced", |node| node.image().broker(id(3)).is_some_and(|broker| broker.fenced)).await;
    for number in 0..40 {
        create(&nodes, 1 + number % 2, &format!("t{number}"), 2).await;
    }
    nodes.open(3).await;
    nodes.until(3, "it has caught up", |node| node.image().topics().len() == 40).await;
    nodes.open(4).await;
    nodes.until(4, "it has caught up", |node| node.image().topics().len() == 40).await;
    for number in 1..=4 {
        nodes.until(number, "all four are there", |node| node.image().brokers().filter(|broker| !broker.fenced).count() == 4).await;
    }
    create(&nodes, 4, "four", 4).await;
    nodes.stop_all().await;
}

/// The two empty nodes are a majority of those that their settings name, and hear nothing from a quorum whose members they are not.
#[tokio::test(flavor = "multi_thread")]
async fn empty_nodes_found_no_cluster_beside_one_that_has_data() {
    let mut nodes = Nodes::prepare(3, &["controller.quorum.election.timeout.ms=500"], "127.0.0.1");
    nodes.open_alone(3).await;
    nodes.server(3).node().create_on_demand(&["old"]).await.unwrap();
    nodes.stop(3).await;
    nodes.open(3).await;
    nodes.begin(1..=2).await;
    for number in 1..=2 {
        assert!(nodes.server(number).node().image().topic("old").is_some(), "node {number} is in a cluster of its own");
    }
    until_voters(&nodes, 1, &[1, 2, 3]).await;
    nodes.stop_all().await;
}

/// Its own log says that it votes, and nobody who leads speaks to it.
#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_was_struck_off_while_it_was_away_comes_back() {
    let mut nodes = Nodes::start(3, &[]).await;
    nodes.stop(3).await;
    nodes.until(1, "the node is fenced", |node| node.image().broker(id(3)).is_some_and(|broker| broker.fenced)).await;
    assert_eq!(nodes.ask(1, 0, &UnregisterBrokerRequest { broker_id: 3 }).await.error_code, 0);
    until_voters(&nodes, nodes.controller().await, &[1, 2]).await;
    nodes.open(3).await;
    create(&nodes, 3, "t", 3).await;
    nodes.stop_all().await;
}

/// Waits until a node has these for the voters.
async fn until_voters(nodes: &Nodes, number: i32, voters: &[i32]) {
    let deadline = Instant::now() + LONG;
    loop {
        let now = nodes.server(number).node().quorum.status().await.unwrap().voters;
        if now.iter().map(|voter| voter.get()).eq(voters.iter().copied()) {
            return;
        }
        assert!(Instant::now() < deadline, "{now:?} vote");
        tokio::task::yield_now().await;
    }
}

/// Where the new one listens stands in the log, which it gets only from that one.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_away_elects_with_a_voter_that_it_never_heard_of() {
    let mut nodes = Nodes::start(3, &[]).await;
    nodes.stop(3).await;
    nodes.open(4).await;
    assert_eq!(nodes.ask(2, 0, &UnregisterBrokerRequest { broker_id: 1 }).await.error_code, 0);
    until_voters(&nodes, 4, &[2, 3, 4]).await;
    nodes.kill(1);
    nodes.kill(2);
    nodes.open(3).await;
    create(&nodes, 3, "t", 2).await;
    nodes.stop_all().await;
}

/// So it is where all nodes get the same settings, and one that came later has taken a voter's place.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_node_finds_a_controller_that_its_settings_do_not_name() {
    let mut nodes = Nodes::start(3, &[]).await;
    nodes.open_without(4, nodes.controller().await).await;
    create(&nodes, 4, "t", 2).await;
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partition_without_a_leader_is_described_without_an_error() {
    let mut nodes = Nodes::start(3, &[]).await;
    create(&nodes, 1, "t", 1).await;
    nodes.stop(3).await;
    nodes.until(1, "one has no leader", |node| node.image().topic("t").unwrap().partitions.iter().any(|one| one.leader.is_none())).await;
    let described = nodes.ask(1, 0, &DescribeTopicPartitionsRequest::default()).await;
    let leaderless = described.topics[0].partitions.iter().filter(|partition| partition.leader_id == -1);
    assert_eq!(leaderless.map(|partition| partition.error_code).collect::<Vec<_>>(), [0]);
    nodes.stop_all().await;
}

/// Only a controller could write down where it is now, and there is none without its vote.
#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_comes_back_at_another_address_makes_a_majority() {
    let mut nodes = Nodes::start(3, &[]).await;
    nodes.open(4).await;
    assert_eq!(nodes.ask(2, 0, &UnregisterBrokerRequest { broker_id: 1 }).await.error_code, 0);
    for number in [2, 4] {
        until_voters(&nodes, number, &[2, 3, 4]).await;
    }
    [1, 3, 4].into_iter().for_each(|number| nodes.kill(number));
    nodes.open(4).await;
    create(&nodes, 2, "t", 2).await;
    nodes.stop_all().await;
}

/// Amid a change of addresses, node by node. It leads partitions, and may become the controller.
#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_is_not_where_the_settings_say_is_reached_for_everything() {
    let mut nodes = Nodes::start(3, &[]).await;
    nodes.stop(3).await;
    nodes.open_elsewhere(3).await;
    for number in [1, 2] {
        let peers = &nodes.server(number).node().peers;
        nodes.until(number, "it has its connection", |_| peers.reach().borrow().connected.contains(&id(3))).await;
        assert!(peers.may_live(id(3)).await, "over a lane that is opened when it is needed");
    }
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_process_with_a_nodes_number_is_not_taken_for_it() {
    let mut nodes = Nodes::start(3, &[]).await;
    nodes.open(4).await;
    let controller = nodes.controller().await;
    let peers = &nodes.server(controller).node().peers;
    let real = until("it is reached", LONG, || peers.incarnation(id(4)));
    let (callers, config) = (peers.callers(), nodes.config(4, "127.0.0.1:0".into(), "127.0.0.1:0".into()));
    let second =
        tokio::spawn(klog::broker::Server::start(klog::broker::ServerConfig { data: config.data.with_extension("second"), ..config }));
    until("both call", LONG, || (callers.borrow().iter().filter(|caller| caller.id == id(4)).count() == 2).then_some(()));
    // Something comes between the call and the next connection.
    create(&nodes, controller, "t", 1).await;
    peers.call(id(4), Lane::Ping, 0, &klog::wire::api::k18_api_versions::ApiVersionsRequest::default()).await.unwrap();
    assert_eq!(peers.incarnation(id(4)), Some(real));
    second.abort();
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_controller_that_is_unregistered_once_gives_up_its_vote_and_says_so() {
    let mut nodes = Nodes::start(3, &[]).await;
    nodes.open(4).await;
    let going = nodes.controller().await;
    assert_eq!(nodes.ask(4, 0, &UnregisterBrokerRequest { broker_id: going }).await.error_code, 0);
    until_voters(&nodes, 4, &(1..=4).filter(|number| *number != going).collect::<Vec<_>>()).await;
    let notices = nodes.server(going).node().partitions.notices();
    until("it says so", LONG, || notices.take().into_iter().find(|said| said.contains("was unregistered")));
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_a_new_disk_learns_everything_and_votes_again() {
    let mut nodes = Nodes::start(3, &[ONE_CONTROLLER]).await;
    create(&nodes, 1, "first", 3).await;
    let controller = nodes.controller().await;
    let other = nodes.running().into_iter().find(|number| *number != controller).unwrap();
    nodes.replace_disk(other).await;
    nodes.until(other, "it has caught up", |node| node.image().topic("first").is_some()).await;
    assert_eq!(nodes.controller().await, controller, "nobody had to be elected for that");
    // The two that are left need its vote.
    nodes.kill(controller);
    nodes.controller().await;
    create(&nodes, other, "second", 2).await;
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_controller_on_an_island_is_replaced_and_fenced_by_its_lease_and_comes_back() {
    let settings = ["controller.quorum.election.timeout.ms=400", "broker.heartbeat.interval.ms=200", "broker.session.timeout.ms=4000"];
    let nodes = Nodes::start(3, &settings).await;
    create(&nodes, 1, "before", 3).await;
    let alone = nodes.controller().await;
    let others: Vec<i32> = nodes.running().into_iter().filter(|number| *number != alone).collect();
    nodes.isolate(alone);
    for number in &others {
        nodes.until(*number, "another leads", |node| node.controller().is_some_and(|leader| leader != id(alone))).await;
        nodes.until(*number, "it is fenced", |node| node.image().broker(id(alone)).is_some_and(|broker| broker.fenced)).await;
    }
    // It is no controller any more, though nobody told it.
    nodes.until(alone, "it has stepped down", |node| node.controller() != Some(id(alone))).await;
    create(&nodes, others[0], "meanwhile", 2).await;
    assert!(nodes.server(alone).node().image().topic("meanwhile").is_none());
    nodes.heal(alone);
    for number in 1..=3 {
        nodes.until(number, "all are there", |node| node.image().brokers().all(|broker| !broker.fenced)).await;
        nodes.until(number, "the topic is there", |node| node.image().topic("meanwhile").is_some()).await;
    }
    nodes.stop_all().await;
}

/// A rule that the next controller has made would stay, and whoever wanted it gone be told that there is none.
#[tokio::test(flavor = "multi_thread")]
async fn a_controller_on_an_island_does_not_say_that_there_is_nothing_to_change() {
    let nodes = Nodes::start(3, &[]).await;
    let alone = nodes.controller().await;
    nodes.isolate(alone);
    let answer = nodes.server(alone).node().control(klog::controller::Command::DeleteAcls(Vec::new())).await;
    assert!(answer.is_err(), "{answer:?}");
    nodes.heal(alone);
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_stops_gives_its_leaders_away_first() {
    let mut nodes = Nodes::start(3, &[]).await;
    create(&nodes, 1, "t", 3).await;
    let leaving = nodes.controller().await;
    for number in 1..=3 {
        nodes.until(number, "the topic is there", |node| node.image().topic("t").is_some()).await;
    }
    let epoch = |node: &klog::broker::Node| node.image().topic("t").map(|topic| topic.partitions[0].partition_epoch);
    let before = epoch(nodes.server(leaving).node());
    nodes.stop(leaving).await;
    let other = nodes.running()[0];
    nodes
        .until(other, "others lead", |node| {
            let image = node.image();
            let topic = image.topic("t").unwrap();
            topic.partitions.iter().all(|partition| partition.leader.is_some_and(|leader| leader != id(leaving)))
        })
        .await;
    assert!(before <= epoch(nodes.server(other).node()));
    assert_ne!(nodes.controller().await, leaving);
    nodes.stop_all().await;
}

/// A client's request as the node that got it hands it to the controller: named, and for the first time or again.
async fn forwarded<R: Request>(nodes: &Nodes, to: i32, version: i16, request: &R, name: u8, earlier_count: u16) -> R::Response {
    let header = RequestHeader { key: R::KEY.number(), version, correlation_id: 1, client_id: None };
    let request = ForwardRequest {
        frame: encode_request(&header, request).bytes.into(),
        client_host: "/127.0.0.1".to_owned(),
        request: Uuid::from_random([name; 16]),
        earlier_count,
        ..ForwardRequest::default()
    };
    let through = nodes.running().into_iter().find(|number| *number != to).unwrap();
    let deadline = Instant::now() + LONG;
    let answer = loop {
        let answer = nodes.server(through).node().peers.call(id(to), Lane::Forward, 0, &request).await.unwrap();
        // The others may know of a new controller a moment before it does.
        if answer.outcome == ANSWERED || deadline < Instant::now() {
            break answer;
        }
    };
    assert_eq!(answer.outcome, ANSWERED);
    let mut input = Reader::new(answer.frame);
    read_response_header(R::KEY, version, &mut input).unwrap();
    R::Response::get(R::KEY.version(version), &mut input).unwrap()
}

/// The controller does what it is asked and is lost before it can say so. The node that passed the client's request on asks the next one the
/// same, which finds it done: for the client that is its own work, not somebody else's.
#[tokio::test(flavor = "multi_thread")]
async fn what_a_lost_controller_had_done_is_the_askers_own_work() {
    let mut nodes = Nodes::start(3, &["broker.session.timeout.ms=600000", ONE_CONTROLLER]).await;
    let lost = nodes.controller().await;
    create(&nodes, lost, "grown", 2).await;
    create(&nodes, lost, "deleted", 2).await;
    let own = new_topic("own", 2);
    let grow = |count| {
        let topic = k37::RequestTopic { name: "grown".into(), count, assignments: None };
        CreatePartitionsRequest { topics: vec![topic], timeout_ms: 30_000, validate_only: false }
    };
    let delete = DeleteTopicsRequest { topic_names: vec!["deleted".into()], timeout_ms: 30_000, ..DeleteTopicsRequest::default() };

    let forget = k51::RequestDeletion { name: "gone".into(), mechanism: 1 };
    let forget = AlterUserScramCredentialsRequest { deletions: vec![forget], ..AlterUserScramCredentialsRequest::default() };
    let partition = k43::RequestTopicPartition { topic: "grown".into(), partitions: vec![0] };
    let elect = ElectLeadersRequest { topic_partitions: Some(vec![partition]), timeout_ms: 30_000, ..ElectLeadersRequest::default() };
    for (earlier_count, expected) in [(0, [ErrorCode::ResourceNotFound, ErrorCode::ElectionNotNeeded]), (1, [ErrorCode::None; 2])] {
        let forgotten = forwarded(&nodes, lost, 0, &forget, 6, earlier_count).await.results[0].error_code;
        let elected = forwarded(&nodes, lost, 2, &elect, 7, earlier_count).await.replica_election_results[0].partition_result[0].error_code;
        assert_eq!([forgotten, elected].map(ErrorCode::from), expected, "sent {earlier_count} times before");
    }

    let told = forwarded(&nodes, lost, 7, &own, 1, 0).await.topics.remove(0);
    assert_eq!((told.error_code, told.num_partitions, told.replication_factor), (0, 3, 2));
    assert_eq!(forwarded(&nodes, lost, 3, &grow(5), 2, 0).await.results[0].error_code, 0);
    assert_eq!(forwarded(&nodes, lost, 5, &delete, 3, 0).await.responses[0].error_code, 0);
    nodes.kill(lost);
    let next = nodes.controller().await;
    assert_eq!(forwarded(&nodes, next, 7, &own, 1, 1).await.topics.remove(0), told);
    assert_eq!(forwarded(&nodes, next, 3, &grow(5), 2, 1).await.results[0].error_code, 0);
    assert_eq!(forwarded(&nodes, next, 5, &delete, 3, 1).await.responses[0].error_code, 0);

    // What was not done by the first sending is not said to be, and whoever else asks is told how things stand.
    assert_eq!(ErrorCode::from(forwarded(&nodes, next, 3, &grow(4), 4, 1).await.results[0].error_code), ErrorCode::InvalidPartitions);
    assert_eq!(ErrorCode::from(forwarded(&nodes, next, 7, &own, 5, 0).await.topics[0].error_code), ErrorCode::TopicAlreadyExists);
    assert_eq!(ErrorCode::from(nodes.ask(next, 7, &own).await.topics[0].error_code), ErrorCode::TopicAlreadyExists);
    assert_eq!(ErrorCode::from(nodes.ask(next, 3, &grow(5)).await.results[0].error_code), ErrorCode::InvalidPartitions);
    assert_eq!(ErrorCode::from(nodes.ask(next, 5, &delete).await.responses[0].error_code), ErrorCode::UnknownTopicOrPartition);
    nodes.stop_all().await;
}

/// Its request begins the node's connection to the controller, which all forwarded requests share.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_does_not_read_keeps_nobody_from_the_controller() {
    let mut nodes = Nodes::prepare(3, &[ONE_CONTROLLER], "127.0.0.1");
    nodes.hold_little();
    nodes.begin(1..=3).await;
    let controller = nodes.controller().await;
    let other = controller % 3 + 1;
    let frame = |key: ApiKey, version, encode: &dyn Fn(&RequestHeader) -> Vec<u8>| {
        let bytes = encode(&RequestHeader { key: key.number(), version, correlation_id: 0, client_id: None });
        [&u32::try_from(bytes.len()).unwrap().to_be_bytes()[..], &bytes].concat()
    };
    // A short request with an answer that is quickly made, and more than the sockets hold.
    for number in 0..6 {
        let mut klog = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        klog.args(["-b", &nodes.server(controller).address().to_string(), "quota", "set", "producer_byte_rate=1", "--client-id"]);
        klog.arg(format!("{number:030000}")).assert().success();
    }
    nodes.ask(controller, 5, &new_topic("later", 1)).await;
    nodes.until(other, "it has heard of all that", |node| node.image().topic("later").is_some()).await;
    let filler = frame(ApiKey::DescribeClientQuotas, 0, &|header| encode_request(header, &DescribeClientQuotasRequest::default()).bytes);
    let last = frame(ApiKey::CreateTopics, 5, &|header| encode_request(header, &new_topic("unread", 1)).bytes);
    let mut deaf = Vec::new();
    // The answer is too short to be sent before the last request is begun: unless the machine stands still just then, and
    // the connection's turn ends first. Then it stands still with nothing in its hands, and another client tries.
    loop {
        assert!(deaf.len() < 20, "its request does not go on");
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(4096).unwrap();
        let mut client = socket.connect(nodes.server(other).address()).await.unwrap();
        client.write_all(&[&filler[..], &last].concat()).await.unwrap();
        deaf.push(client);
        let made = nodes.until(other, "its request goes on", |node| node.image().topic("unread").is_some());
        if tokio::time::timeout(Duration::from_secs(2), made).await.is_ok() {
            break;
        }
    }
    assert_eq!(nodes.ask(other, 5, &new_topic("t", 1)).await.topics[0].error_code, 0);
}

/// What was given up for lost behind a cut, and done otherwise meanwhile, would be done once more when that is mended.
#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_a_node_has_given_up_does_not_leave_it_later() {
    let nodes = Nodes::start(3, &["broker.session.timeout.ms=600000", ONE_CONTROLLER]).await;
    let controller = nodes.controller().await;
    let number = controller % 3 + 1;
    let node = nodes.server(number).node();
    let create = async |name| {
        let made = async { while node.create_on_demand(&[name]).await.is_err() {} };
        tokio::time::timeout(LONG, made).await.expect("it is made");
    };
    create("before").await;
    nodes.isolate(number);
    assert!(node.create_on_demand(&["given-up"]).await.is_err());
    nodes.heal(number);
    create("after").await;
    assert!(node.image().topic("given-up").is_none());
    nodes.stop_all().await;
}
