//! A node that is restored, replaced or misconfigured, or whose clock is wrong, changes no data
//! when it leads.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use klog::internal::protocol::error::ErrorCode;
use klog::types::WallMs;

use crate::support::assignment::create;
use crate::support::blocking_producer::BlockingProducer;
use crate::support::cli::without_age;
use crate::support::http::get;
use crate::support::in_process::{InProcessCluster, block, id};
use crate::support::local_cluster::LocalCluster;
use crate::support::produce::write;
use crate::support::sandbox::Sandbox;
use crate::support::txn::TOPIC;
use crate::support::{LONG_SESSION, STABLE_CONTROLLER, TEST_TIMEOUT, until};

const EAGER: &str = "-c cleanup.policy=compact -c segment.ms=1 -c delete.retention.ms=0 -c \
     min.cleanable.dirty.ratio=0";

/// Starts three nodes. Node 3 is the preferred leader of topic `t`.
fn start_cluster(topic_configs: &str, more_configs: &str) -> LocalCluster {
    let configs = "--set offsets.topic.num.partitions=1 --set \
         transaction.state.log.num.partitions=1 --set log.cleaner.backoff.ms=50 --set \
         log.retention.check.interval.ms=100 --set replica.fetch.wait.max.ms=100";
    let cluster = LocalCluster::up(&format!("{configs} {more_configs}"));
    cluster
        .sandbox
        .run(format!("topic create t --assign 3:1:2 {topic_configs}").trim_end())
        .assert_success();
    cluster
}

fn holds(cluster: &LocalCluster, node: i32, text: &str) -> bool {
    segments_hold(&cluster.data(node).join("t-0"), text)
}

/// Produces `KEY:VALUE` lines. An empty value is a tombstone.
fn put(cluster: &LocalCluster, lines: &str) {
    cluster.sandbox.produce("t -K: -Z", lines);
}

/// Overwrites one key, so that segments roll and are compacted, until the condition holds.
fn churn(cluster: &LocalCluster, what: &str, condition: impl Fn() -> bool) {
    until(what, TEST_TIMEOUT, || {
        put(cluster, "filler:x");
        condition().then_some(())
    });
}

/// The keys that have a value for a `read_committed` consumer.
fn keys(cluster: &LocalCluster) -> Vec<String> {
    let mut keys = BTreeSet::new();
    for line in cluster.sandbox.run("consume t -e -f %k=%s\\n").assert_success().stdout.lines() {
        let (key, value) = line.split_once('=').unwrap();
        _ = if value.is_empty() { keys.remove(key) } else { keys.insert(key.to_owned()) };
    }
    keys.into_iter().collect()
}

fn wait_for_leader(cluster: &LocalCluster, topic: &str, node: i32) {
    until("the preferred replica leads", TEST_TIMEOUT, || {
        cluster.sandbox.cluster("elect");
        let described = cluster.sandbox.run(&format!("topic describe {topic} --no-headers")).stdout;
        (described.split_whitespace().nth(2) == Some(&node.to_string())
            && cluster.sandbox.status()["under_replicated"] == 0)
            .then_some(())
    });
}

fn back_up_node_3(cluster: &LocalCluster) {
    cluster.sandbox.cluster("stop 3").assert_success();
    assert!(
        Command::new("cp")
            .arg("-a")
            .arg(cluster.data(3))
            .arg(cluster.sandbox.path("backup"))
            .status()
            .unwrap()
            .success()
    );
    cluster.sandbox.cluster("start 3").assert_success();
    wait_for_leader(cluster, "t", 3);
}

fn restore_node_3(cluster: &LocalCluster) {
    cluster.sandbox.cluster("stop 3").assert_success();
    fs::remove_dir_all(cluster.data(3)).unwrap();
    fs::rename(cluster.sandbox.path("backup"), cluster.data(3)).unwrap();
    cluster.sandbox.cluster("start 3").assert_success();
}

/// Lets node 3 fetch once after each start while it is out of sync.
fn stall_node_3(cluster: &LocalCluster) {
    cluster
        .sandbox
        .run("config set follower.replication.throttled.rate=1 --broker 3")
        .assert_success();
    cluster
        .sandbox
        .run("topic config set t follower.replication.throttled.replicas=*")
        .assert_success();
}

fn release_node_3(cluster: &LocalCluster) {
    cluster
        .sandbox
        .run("topic config set t follower.replication.throttled.replicas=")
        .assert_success();
    cluster.sandbox.cluster("restart 3").assert_success();
}

/// Restarts node 3 with a clock that is wrong by `days` whenever the file
/// [`skew_flag`] exists.
fn restart_node_3_with_skew(cluster: &LocalCluster, days: i32) {
    let library = cluster.sandbox.path("skew.so");
    let mut cc = Command::new("cc");
    cc.args([
        "-shared",
        "-fPIC",
        &format!("-DFLAG={:?}", skew_flag(cluster,)),
        &format!("-DDAYS={days}"),
        "-o",
    ])
    .arg(&library);
    assert!(
        cc.args([concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/cluster/skewed_clock.c"), "-ldl"])
            .status()
            .unwrap()
            .success()
    );
    cluster.sandbox.cluster("stop 3").assert_success();
    assert!(
        cluster
            .sandbox
            .command(&["cluster", "start", "3"])
            .env("LD_PRELOAD", &library)
            .output()
            .unwrap()
            .status
            .success()
    );
}

fn skew_flag(cluster: &LocalCluster) -> PathBuf {
    cluster.sandbox.path("skewed")
}

/// Asserts that a topic has records, and that all their timestamps are within an hour of the
/// true time.
fn assert_stamped_now(cluster: &LocalCluster, topic: &str) {
    let now = WallMs::from(SystemTime::now());
    let stamps =
        cluster.sandbox.run(&format!("consume {topic} -e -f %T\\n")).assert_success().stdout;
    assert!(!stamps.is_empty(), "{topic} is empty");
    for stamp in stamps.lines() {
        assert!(
            stamp.parse::<i64>().unwrap().abs_diff(now.0) < 3_600_000,
            "{topic}: {stamp} at {now:?}"
        );
    }
}

fn wait_for_log(cluster: &LocalCluster, node: i32, text: &str) {
    until(text, TEST_TIMEOUT, || {
        cluster.sandbox.cluster(&format!("logs {node}")).stdout.contains(text).then_some(())
    });
}

/// Returns once a node has run a whole retention check: it empties a topic by size twice.
fn wait_for_retention_on(cluster: &LocalCluster, node: i32) {
    let topic = format!("witness-{node}");
    cluster
        .sandbox
        .run(&format!("topic create {topic} --if-not-exists --assign {node} -c retention.bytes=0"))
        .assert_success();
    for _ in 0..2 {
        cluster.sandbox.produce(&topic, "x");
        until("retention runs", TEST_TIMEOUT, || {
            cluster.sandbox.run(&format!("consume {topic} -e")).stdout.is_empty().then_some(())
        });
    }
}

fn segments_hold(dir: &Path, text: &str) -> bool {
    loop {
        let files = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
        // Compaction may remove a segment after it was listed.
        let segments: Result<Vec<_>, _> =
            files.filter(|file| file.extension() == Some("log".as_ref())).map(fs::read).collect();
        if let Ok(segments) = segments {
            return segments
                .iter()
                .any(|bytes| memchr::memmem::find(bytes, text.as_bytes()).is_some());
        }
    }
}

#[test]
fn a_restored_node_keeps_a_key_deleted() {
    let cluster = start_cluster(EAGER, "");
    put(&cluster, "erased:old\nkept:1");
    back_up_node_3(&cluster);
    put(&cluster, "erased:");
    churn(&cluster, "the tombstone expires", || {
        (1..=3).all(|node| !holds(&cluster, node, "erased"))
    });
    stall_node_3(&cluster);
    restore_node_3(&cluster);
    // The old files outlast the rebuild, which a restart and a leader change interrupt.
    wait_for_log(&cluster, 3, "stale_replica");
    let copy = cluster.data(3).join("t-0/stale");
    cluster.sandbox.cluster("restart 1").assert_success();
    assert!(segments_hold(&copy, "erased"));
    release_node_3(&cluster);
    wait_for_leader(&cluster, "t", 3);
    assert_eq!(keys(&cluster,), ["filler", "kept"]);
    cluster.sandbox.cluster("restart 3").assert_success();
    until("the old files are deleted", TEST_TIMEOUT, || (!copy.exists()).then_some(()));
}

/// Without the abort marker, the next transaction would commit the aborted record. Without that
/// one, consumers would block.
#[test]
fn a_node_restored_amid_a_transaction_keeps_it_aborted() {
    let cluster = start_cluster(EAGER, "");
    let producer = BlockingProducer::connect(
        &cluster.sandbox.brokers(),
        Some("id"),
        &[("transaction.timeout.ms", "600000")],
    );
    producer.begin_with("t", "aborted", "1");
    back_up_node_3(&cluster);
    // The first batch of a leader epoch is never removed.
    put(&cluster, "filler:x");
    producer.abort();
    producer.begin_with("t", "committed", "1");
    producer.commit();
    // The key of an abort marker is four zero bytes, and its value has six more.
    let has_abort_marker = |node| holds(&cluster, node, "\x08\0\0\0\0\x0c");
    until("the abort marker is replicated", TEST_TIMEOUT, || {
        (1..=3).all(has_abort_marker).then_some(())
    });
    churn(&cluster, "the marker expires", || !(1..=3).any(has_abort_marker));
    restore_node_3(&cluster);
    wait_for_leader(&cluster, "t", 3);
    assert_eq!(keys(&cluster,), ["committed", "filler"]);
}

/// Otherwise an emptied node could fetch the values from node 1, and then miss their tombstones on
/// the next leader.
#[test]
fn a_tombstone_stays_until_every_replica_has_compacted_its_key() {
    let cluster =
        start_cluster("-c cleanup.policy=compact -c segment.ms=1 -c delete.retention.ms=0", "");
    cluster.sandbox.run("config set log.cleaner.min.cleanable.ratio=0").assert_success();
    cluster.sandbox.run("config set log.cleaner.min.cleanable.ratio=1 --broker 1").assert_success();
    put(&cluster, "erased:secret\nkept:1");
    put(&cluster, "erased:");
    churn(&cluster, "the tombstone expires on node 2", || !holds(&cluster, 2, "erased"));
    assert!(!holds(&cluster, 1, "secret"));
    cluster.sandbox.cluster("stop 3").assert_success();
    fs::remove_dir_all(cluster.data(3)).unwrap();
    cluster.sandbox.cluster("start 3").assert_success();
    cluster.sandbox.cluster("restart 1").assert_success();
    wait_for_leader(&cluster, "t", 3);
    assert_eq!(keys(&cluster,), ["filler", "kept"]);
}

#[test]
fn an_outage_does_not_force_a_rebuild() {
    let cluster = start_cluster(EAGER, "");
    put(&cluster, "erased:secret\nkept:1");
    cluster.sandbox.cluster("stop 3").assert_success();
    put(&cluster, "erased:");
    churn(&cluster, "the value is compacted away", || {
        !holds(&cluster, 1, "secret") && !holds(&cluster, 2, "secret")
    });
    cluster.sandbox.cluster("start 3").assert_success();
    wait_for_leader(&cluster, "t", 3);
    churn(&cluster, "the tombstone expires", || {
        (1..=3).all(|node| !holds(&cluster, node, "erased"))
    });
    assert_eq!(keys(&cluster,), ["filler", "kept"]);
    assert!(!cluster.sandbox.cluster("logs 3").stdout.contains("stale_replica"));
}

#[test]
fn a_follower_deletes_only_what_its_leader_has_deleted() {
    let cluster = start_cluster("", "");
    put(&cluster, "kept:1");
    cluster.sandbox.run("config set log.retention.ms=1 --broker 1 -y").assert_success();
    wait_for_retention_on(&cluster, 1);
    assert!(holds(&cluster, 1, "kept"));
    cluster.sandbox.run("topic config set t retention.ms=1 -y").assert_success();
    until("every replica deletes the record", TEST_TIMEOUT, || {
        (1..=3).all(|node| !holds(&cluster, node, "kept")).then_some(())
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_leader_whose_clock_jumps_ahead_deletes_nothing() {
    let cluster = start_cluster("", "--set offsets.retention.check.interval.ms=100");
    put(&cluster, "kept:1");
    cluster.sandbox.run("group reset g -t t --to 1 -y").assert_success();
    cluster.sandbox.run("topic replicas __consumer_offsets --assign 3:1:2 -y").assert_success();
    restart_node_3_with_skew(&cluster, 8);
    wait_for_leader(&cluster, "t", 3);
    wait_for_leader(&cluster, "__consumer_offsets", 3);
    let describe = || without_age(&cluster.sandbox.run("group describe g").assert_success().stdout);
    let committed = describe();
    fs::write(skew_flag(&cluster), "").unwrap();
    wait_for_log(&cluster, 3, "clock_skew");
    wait_for_retention_on(&cluster, 3);
    assert_eq!(keys(&cluster,), ["kept"]);
    assert_eq!(describe(), committed);
    assert!(!cluster.sandbox.cluster("logs 1").stdout.contains("clock_skew"));
    fs::remove_file(skew_flag(&cluster)).unwrap();
    wait_for_log(&cluster, 3, "clock_corrected");
    cluster.sandbox.run("topic config set t retention.ms=1 -y").assert_success();
    until("retention resumes", TEST_TIMEOUT, || (!holds(&cluster, 3, "kept")).then_some(()));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_leader_whose_clock_jumps_back_stamps_with_the_cluster_time() {
    let cluster = start_cluster("-c message.timestamp.type=LogAppendTime", "");
    cluster.sandbox.run("group reset g -t t --to 0 -y").assert_success();
    cluster.sandbox.run("topic replicas __consumer_offsets --assign 3:1:2 -y").assert_success();
    restart_node_3_with_skew(&cluster, -8);
    wait_for_leader(&cluster, "t", 3);
    wait_for_leader(&cluster, "__consumer_offsets", 3);
    fs::write(skew_flag(&cluster), "").unwrap();
    put(&cluster, "at-once:1");
    wait_for_log(&cluster, 3, "s behind the other nodes' clocks");
    put(&cluster, "later:1");
    cluster.sandbox.run("group reset g -t t --to 1 -y").assert_success();
    assert_stamped_now(&cluster, "t");
    assert_stamped_now(&cluster, "__consumer_offsets");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_node_that_starts_with_a_fast_clock_stamps_and_expires_by_the_cluster_time() {
    let cluster = start_cluster("", "");
    cluster
        .sandbox
        .run("topic create own --assign 3 -c message.timestamp.type=LogAppendTime")
        .assert_success();
    cluster.sandbox.run("topic create brief --assign 3 -c retention.ms=1").assert_success();
    cluster.sandbox.produce("own", "before");
    fs::write(skew_flag(&cluster), "").unwrap();
    restart_node_3_with_skew(&cluster, 8);
    cluster.sandbox.produce("own", "after");
    cluster.sandbox.produce("brief", "x");
    until("retention runs", TEST_TIMEOUT, || {
        cluster.sandbox.run("consume brief -e").assert_success().stdout.is_empty().then_some(())
    });
    assert_eq!(cluster.sandbox.run("consume own -e").stdout, "before\nafter\n");
    assert_stamped_now(&cluster, "own");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn without_a_majority_of_clocks_a_slow_node_serves_and_expires_nothing() {
    let cluster = start_cluster("", "");
    cluster
        .sandbox
        .run("topic create own --assign 3 -c message.timestamp.type=LogAppendTime")
        .assert_success();
    cluster.sandbox.run("topic create brief --assign 3 -c retention.ms=1").assert_success();
    cluster.sandbox.cluster("stop 2").assert_success();
    fs::write(skew_flag(&cluster), "").unwrap();
    restart_node_3_with_skew(&cluster, -8);
    cluster.sandbox.produce("own", "x");
    // By the node's own clock, this record is further in the future than
    // `message.timestamp.after.max.ms` allows.
    cluster.sandbox.produce("brief", "x");
    wait_for_log(&cluster, 3, "no majority of the nodes' clocks");
    wait_for_retention_on(&cluster, 3);
    assert_eq!(cluster.sandbox.run("consume brief -e").stdout, "x\n");
    assert_stamped_now(&cluster, "own");
    cluster.sandbox.cluster("start 2").assert_success();
    until("retention resumes", TEST_TIMEOUT, || {
        cluster.sandbox.run("consume brief -e").assert_success().stdout.is_empty().then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_metric_names_the_dead_replica_that_holds_back_tombstones() {
    let mut nodes = InProcessCluster::prepare(
        3,
        &[STABLE_CONTROLLER, "log.cleaner.backoff.ms=50"],
        "127.0.0.1",
    );
    nodes.http = Some("127.0.0.1:0".to_owned());
    nodes.start_prepared(1..=3).await;
    let sandbox = Sandbox::new();
    let brokers = nodes.server(1).address();
    let http = nodes.server(1).http_address().unwrap().to_string();
    sandbox.run(&format!("topic create t -b {brokers} --assign 1:2:3 {EAGER}")).assert_success();
    nodes.stop(3).await;
    let put = |lines| sandbox.produce(&format!("t -b {brokers} -K: -Z"), lines);
    let churn_until_holdbacks = |expected: &[&str]| {
        until("the metric changes", TEST_TIMEOUT, || {
            put("filler:x");
            let page = get(&http, "/metrics").1;
            let samples = page
                .lines()
                .filter_map(|line| line.strip_prefix("klog_log_tombstone_removal_blocked"));
            samples.eq(expected.iter().copied()).then_some(())
        });
    };
    put("erased:old\nerased:");
    churn_until_holdbacks(&[r#"{topic="t",partition="0",replica="3"} 1"#]);
    sandbox.run(&format!("topic replicas t -b {brokers} --assign 1:2 -y")).assert_success();
    churn_until_holdbacks(&[]);
}

#[test]
fn a_warning_names_the_dead_replica_that_holds_back_tombstones() {
    let cluster = start_cluster(EAGER, "");
    cluster.sandbox.cluster("stop 2").assert_success();
    put(&cluster, "erased:old\nerased:");
    let warnings = || {
        cluster
            .sandbox
            .cluster("logs 3")
            .stdout
            .lines()
            .filter(|line| line.contains("tombstone_removal_blocked"))
            .count()
    };
    churn(&cluster, "the leader warns", || warnings() > 0);
    wait_for_log(
        &cluster,
        3,
        "node 2 holds back the removal of expired tombstones and transaction markers in 1 \
         partition(s), such as t-0",
    );
    cluster.sandbox.cluster("start 2").assert_success();
    churn(&cluster, "the tombstone expires", || !holds(&cluster, 3, "erased"));
    assert_eq!(warnings(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_reaches_the_controller_but_no_follower_resigns() {
    let nodes = InProcessCluster::start(
        5,
        &[LONG_SESSION, STABLE_CONTROLLER, "replica.lag.time.max.ms=4000", "min.insync.replicas=2"],
    )
    .await;
    let controller = nodes.controller().await;
    let [leader, first, second] = [1, 2, 3].map(|step| (controller + step - 1) % 5 + 1);
    create(&nodes, &[&[leader, first, second]]).await;
    let produce = async |node, acks| {
        let response = nodes.call(node, 9, &write(TOPIC, acks, 30_000, &["v".into()])).await;
        ErrorCode::from(response.responses[0].partition_responses[0].error_code)
    };
    assert_eq!(produce(leader, -1).await, ErrorCode::None);
    block(&nodes, leader, &[first, second]);
    assert_eq!(produce(leader, 1).await, ErrorCode::None);
    let partition = |node: &klog::internal::broker::Node| {
        node.image().topic(TOPIC).unwrap().partitions[0].clone()
    };
    nodes.until(first, "the ISR shrinks", |node| partition(node).isr.len() < 3).await;
    assert_eq!(partition(nodes.server(first).node()).isr, [id(first), id(second)]);
    assert_eq!(produce(first, -1).await, ErrorCode::None);
    nodes.heal(leader);
    nodes.stop_all().await;
}
