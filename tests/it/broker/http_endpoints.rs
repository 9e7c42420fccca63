//! The broker's HTTP endpoints: `/metrics`, `/healthz` and `/readyz`.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::IntoRawFd as _;

use klog::broker::{ClusterConfig, Server, ServerConfig};
use klog::internal::broker::peer::Secret;
use klog::internal::protocol::api::k45_alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, RequestPartition, RequestTopic,
};
use klog::internal::protocol::api::k68_consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;

use crate::support::cli::{lines, ok};
use crate::support::http::{get, http_address, send_request};
use crate::support::in_process::{InProcessCluster, id};
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT, until};

/// Health checks in containers without curl send such requests.
#[test]
fn minimal_requests_from_a_shell_are_accepted() {
    let node = Node::start_with(&["--http", "127.0.0.1:0"]);
    for request in [
        "GET /healthz HTTP/1.0\n\n",
        "GET /healthz HTTP/1.1\r\nHost: x\r\n\n",
        "GET /healthz\n\r\n",
    ] {
        assert_eq!(
            send_request(&http_address(&node), request),
            (200, "ok\n".to_owned()),
            "{request:?}"
        );
    }
}

#[test]
fn methods_targets_and_oversized_heads_follow_http() {
    let node = Node::start_with(&["--http", "127.0.0.1:0"]);
    let oversized = format!("GET /healthz HTTP/1.1\r\nPadding: {}", "x".repeat(32 << 10));
    for (head, status, expected) in [
        ("POST /metrics HTTP/1.1", 405, "\r\nAllow: GET, HEAD\r\n"),
        ("GET http://localhost/healthz?probe HTTP/1.1", 200, "\r\n\r\nok\n"),
        ("HEAD /healthz HTTP/1.1", 200, "\r\nContent-Length: 3\r\n"),
        ("GET /absent HTTP/1.0", 404, "/metrics"),
        ("GET /healthz HTTP/1.1\r\nnot a header", 400, "\r\n\r\n"),
        (&oversized, 431, "\r\n\r\n"),
    ] {
        let mut stream = TcpStream::connect(http_address(&node)).unwrap();
        let mut response = String::new();
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        stream.write_all(format!("{head}\r\nHost: localhost\r\n\r\n").as_bytes()).unwrap();
        // The connection is reset after the response if part of the request was not read.
        let _ = stream.read_to_string(&mut response);
        assert!(
            response.starts_with(&format!("HTTP/1.1 {status} ")) && response.contains(expected),
            "{head:.50}: {response}"
        );
    }
}

#[test]
fn metrics_describe_the_broker_topics_and_groups() {
    let node = Node::start_with(&["--http", "127.0.0.1:0"]);
    let address = http_address(&node);
    assert_eq!(get(&address, "/healthz"), (200, "ok\n".to_owned()));
    assert_eq!(get(&address, "/readyz"), (200, "ok\n".to_owned()));
    assert_eq!(get(&address, "/").0, 404);

    ok(&node, &["topic", "create", "orders", "-p", "2"], b"");
    ok(&node, &["produce", "orders", "-p", "1"], lines(1..=10).as_bytes());
    ok(&node, &["consume", "orders", "-g", "billing", "-c", "4"], b"");
    let joining = ConsumerGroupHeartbeatRequest {
        group_id: "newer".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["orders".into()]),
        topic_partitions: Some(Vec::new()),
        ..ConsumerGroupHeartbeatRequest::default()
    };
    let mut member = RawConnection::connect(node.address()).unwrap();
    assert_eq!(member.call(1, &joining).error_code, 0);
    until("all are read", TEST_TIMEOUT, || {
        get(&address, "/metrics")
            .1
            .contains("klog_consumergroup_unloaded_partitions 0\n")
            .then_some(())
    });
    let (status, page) = get(&address, "/metrics");
    assert_eq!(status, 200);
    let value = |name: &str| {
        page.lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse::<f64>().ok())
    };
    for (name, expected) in [
        ("kafka_brokers", 1.0),
        ("klog_has_controller", 1.0),
        ("klog_consumergroup_partitions_without_lag{consumergroup=\"billing\"}", 0.0),
        ("kafka_controller_kafkacontroller_activecontrollercount", 1.0),
        ("kafka_controller_kafkacontroller_offlinepartitionscount", 0.0),
        ("kafka_server_replicamanager_underreplicatedpartitions", 0.0),
        ("kafka_server_replicamanager_underminisrpartitioncount", 0.0),
        ("kafka_server_replicamanager_leadercount", 52.0),
        ("kafka_topic_partition_current_offset{topic=\"orders\",partition=\"1\"}", 10.0),
        ("kafka_topic_partition_in_sync_replica{topic=\"orders\",partition=\"0\"}", 1.0),
        (
            "kafka_consumergroup_current_offset{consumergroup=\"billing\",topic=\"orders\",partition=\"1\"}",
            4.0,
        ),
        (
            "kafka_consumergroup_lag{consumergroup=\"billing\",topic=\"orders\",partition=\"1\"}",
            6.0,
        ),
        ("kafka_consumergroup_members{consumergroup=\"billing\"}", 0.0),
        ("kafka_consumergroup_members{consumergroup=\"newer\"}", 1.0),
        ("klog_request_duration_seconds_count{request=\"CreateTopics\"}", 1.0),
        ("klog_request_duration_seconds_bucket{request=\"CreateTopics\",le=\"+Inf\"}", 1.0),
    ] {
        assert_eq!(value(name), Some(expected), "{name}\n{page}");
    }
    for name in [
        "kafka_log_log_size{topic=\"orders\",partition=\"1\"}",
        "kafka_server_brokertopicmetrics_bytesin_total",
        "kafka_server_brokertopicmetrics_bytesout_total",
        "klog_request_duration_seconds_sum{request=\"Fetch\"}",
        "process_resident_memory_bytes",
    ] {
        assert!(value(name).is_some_and(|value| value > 0.0), "{name}\n{page}");
    }
    // The exposition format requires a TYPE line for every metric.
    for line in page.lines().filter(|line| !line.starts_with('#')) {
        let name = line.split(['{', ' ']).next().unwrap();
        let family = ["_bucket", "_sum", "_count"]
            .iter()
            .find_map(|part| name.strip_suffix(part))
            .filter(|family| family.starts_with("klog_request"));
        assert!(page.contains(&format!("# TYPE {} ", family.unwrap_or(name))), "{line}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_waiting_for_its_cluster_is_live_but_not_ready() {
    let bound = || {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        (format!("fd:{}", listener.into_raw_fd()), address)
    };
    let ((http, address), (internal_listen, own)) = (bound(), bound());
    let dir = tempfile::tempdir().unwrap();
    // Nothing listens at the other two voters' addresses.
    let voters = BTreeMap::from([
        (id(1), own),
        (id(2), "127.0.0.1:1".to_owned()),
        (id(3), "127.0.0.1:1".to_owned()),
    ]);
    let config = ServerConfig {
        listen: "127.0.0.1:0".to_owned(),
        data: dir.path().to_owned(),
        http: Some(http),
        cluster: Some(ClusterConfig { internal_listen, voters, secret: Secret::new("s").unwrap() }),
        ..ServerConfig::default()
    };
    let joining = tokio::spawn(Server::start(config));
    let probe = tokio::task::spawn_blocking(move || {
        let (status, why) =
            until("the endpoint responds", TEST_TIMEOUT, || Some(get(&address, "/readyz")));
        assert_eq!((status, why.contains("not joined")), (503, true), "{why}");
        assert_eq!(get(&address, "/healthz").0, 200);
    });
    probe.await.unwrap();
    joining.abort();
}

/// Otherwise a rolling restart that waits for readiness would leave partitions with one in-sync
/// replica.
#[tokio::test(flavor = "multi_thread")]
async fn node_is_ready_only_after_catching_up() {
    let mut nodes = InProcessCluster::prepare(3, &[], "127.0.0.1");
    nodes.http = Some("127.0.0.1:0".to_owned());
    nodes.start_prepared(1..=3).await;
    let brokers = nodes.server(1).address().to_string();
    let klog = |words: &str| {
        assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"))
            .args(["-b", &brokers])
            .args(words.split(' '))
            .assert()
            .success();
    };
    klog("topic create t --assign 1:3 -c follower.replication.throttled.replicas=*");
    klog("config set follower.replication.throttled.rate=1");
    nodes.stop(3).await;
    klog("bench produce -t t -c 10 --size 900000");
    nodes.open(3).await;
    let address = nodes.server(3).http_address().unwrap().to_string();
    assert_eq!(
        get(&address, "/readyz"),
        (503, "the node has not caught up with all its partitions yet\n".to_owned())
    );
    klog("config unset follower.replication.throttled.rate");
    until("it is ready", TEST_TIMEOUT, || (get(&address, "/readyz").0 == 200).then_some(()));
}

/// Otherwise a sum over all nodes would count a partition twice.
#[tokio::test(flavor = "multi_thread")]
async fn isolated_node_reports_no_leaders() {
    let mut nodes = InProcessCluster::prepare(
        3,
        &["broker.heartbeat.interval.ms=100", "broker.session.timeout.ms=4000"],
        "127.0.0.1",
    );
    nodes.http = Some("127.0.0.1:0".to_owned());
    nodes.start_prepared(1..=3).await;
    let mut klog = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    klog.args([
        "-b",
        &nodes.server(1).address().to_string(),
        "topic",
        "create",
        "t",
        "--assign",
        "1",
    ])
    .assert()
    .success();
    let address = nodes.server(1).http_address().unwrap().to_string();
    let leads = |count: u32| {
        get(&address, "/metrics").1.contains(&format!("leadercount {count}\n")).then_some(())
    };
    until("it leads", TEST_TIMEOUT, || leads(1));
    nodes.isolate(1);
    until("it leads nothing", TEST_TIMEOUT, || leads(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_omit_values_that_the_node_cannot_know() {
    let mut nodes = InProcessCluster::prepare(3, &[], "127.0.0.1");
    nodes.http = Some("127.0.0.1:0".to_owned());
    nodes.start_prepared(1..=3).await;
    let brokers = nodes.server(1).address().to_string();
    let pages = [1, 2, 3].map(|number| nodes.server(number).http_address().unwrap().to_string());
    let page = |at: usize| get(&pages[at], "/metrics").1;
    for words in [
        "topic create t --assign 1,2,3",
        "topic create u --assign 1:2:3",
        "group reset g -t t --to 0 -y",
    ] {
        assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"))
            .args(["-b", &brokers])
            .args(words.split(' '))
            .assert()
            .success();
    }
    assert!((0..3).any(|at| page(at).contains("without_lag{consumergroup=\"g\"} 2\n")));

    nodes.kill(2);
    nodes.kill(3);
    let mut writer = RawConnection::connect(&brokers).unwrap();
    writer
        .send_pipelined(9, &[crate::support::produce::write("u", -1, 60_000, &["x".into()])])
        .unwrap();
    until("bytes are counted before the response is sent", TEST_TIMEOUT, || {
        (!page(0).contains("bytesin_total 0\n")).then_some(())
    });
    let alone = until("there is no controller", TEST_TIMEOUT, || {
        Some(page(0)).filter(|page| page.contains("klog_has_controller 0\n"))
    });
    assert!(
        !alone.contains("kafka_brokers")
            && !alone.contains("underreplicated")
            && !alone.contains("in_sync_replica"),
        "{alone}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn loading_coordinator_and_reassignment_do_not_skew_metrics() {
    let mut nodes = InProcessCluster::prepare(
        3,
        &["offsets.topic.num.partitions=2", "min.insync.replicas=2"],
        "127.0.0.1",
    );
    nodes.http = Some("127.0.0.1:0".to_owned());
    nodes.start_prepared(1..=3).await;
    let brokers = nodes.server(2).address().to_string();
    let address = nodes.server(2).http_address().unwrap().to_string();
    let klog = |words: &str| {
        assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"))
            .args(["-b", &brokers])
            .args(words.split(' '))
            .output()
            .unwrap()
            .status
            .success()
    };
    let shows = |text: &str| {
        until(text, TEST_TIMEOUT, || get(&address, "/metrics").1.contains(text).then_some(()))
    };
    // These two groups hash to different partitions.
    for words in [
        "topic create t --assign 2",
        "group reset a -t t --to 0 -y",
        "topic replicas __consumer_offsets --assign 2:1,3:2 -y",
    ] {
        assert!(klog(words), "{words}");
    }
    until("the preferred ones lead", TEST_TIMEOUT, || klog("cluster elect").then_some(()));
    assert!(klog("group reset a -t t --to 0 -y") && klog("group reset b -t t --to 0 -y"));
    shows("leadercount 2\n");
    nodes.kill(3);
    shows("leadercount 3\n");
    shows("kafka_consumergroup_members{consumergroup=\"b\"}");
    // Topic `t` does not count, because it has only one replica.
    shows("underminisrpartitioncount 1\n");
    let partitions = vec![RequestPartition { partition_index: 0, replicas: Some(vec![2, 3]) }];
    let moving = AlterPartitionReassignmentsRequest {
        topics: vec![RequestTopic { name: "t".into(), partitions }],
        ..<_>::default()
    };
    nodes.call(2, 0, &moving).await;
    shows("kafka_topic_partition_replicas{topic=\"t\",partition=\"0\"} 2\n");
    shows("underreplicatedpartitions 1\n");
    let mut describe = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    describe.args([
        "-b",
        &brokers,
        "topic",
        "describe",
        "t",
        "--health",
        "under-replicated",
        "--no-headers",
    ]);
    until("the reassignment is reported", TEST_TIMEOUT, || {
        describe.output().ok().filter(|output| output.status.success() && output.stdout.is_empty())
    });
}

#[test]
fn idle_connections_do_not_delay_probes() {
    let node = Node::start_with(&["--http", "127.0.0.1:0"]);
    let address = http_address(&node);
    let silent: Vec<_> = (0..2 * klog::internal::types::limits::MONITOR_CALLS_MAX)
        .map(|_| TcpStream::connect(&address).unwrap())
        .collect();
    assert_eq!(get(&address, "/healthz").0, 200);
    // The idle connections have not timed out yet.
    silent[0].set_nonblocking(true).unwrap();
    assert_eq!(
        silent[0].peek(&mut [0]).map_err(|error| error.kind()),
        Err(std::io::ErrorKind::WouldBlock)
    );
}
