//! Nodes with many partitions: idle ones cause no work, and those that a node cannot open or
//! checkpoint lose nothing.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Instant;

use klog::internal::broker::Partition;
use klog::internal::protocol::api::k00_produce::ProduceRequest;
use klog::internal::protocol::api::k01_fetch as k01;
use klog::internal::protocol::api::k19_create_topics::{
    CreateTopicsRequest, RequestAssignment, RequestConfig, RequestTopic,
};
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions};

use crate::support::cli::{check, ok};
use crate::support::http::{get, http_address};
use crate::support::in_process::{InProcessCluster, id};
use crate::support::produce::Produce;
use crate::support::raw::RawConnection;
use crate::support::{NO_TIMEOUTS, Node, TEST_TIMEOUT, until};

/// Creates a topic whose partitions are all on nodes 1 to 3, and led by node 1.
async fn create(nodes: &InProcessCluster, name: &str, count: i32, configs: &[(&str, &str)]) {
    let topic = RequestTopic {
        name: name.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: (0..count)
            .map(|partition_index| RequestAssignment { partition_index, broker_ids: vec![1, 2, 3] })
            .collect(),
        configs: configs
            .iter()
            .map(|(name, value)| RequestConfig {
                name: (*name).into(),
                value: Some((*value).into()),
            })
            .collect(),
    };
    let response = nodes
        .call(
            1,
            7,
            &CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() },
        )
        .await;
    assert_eq!(response.topics[0].error_code, 0, "{response:?}");
    for number in nodes.running() {
        nodes.until(number, "the topic exists", |node| node.image().topic(name).is_some()).await;
    }
}

fn produce_request(topic: &str, partitions: impl IntoIterator<Item = i32>) -> ProduceRequest {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(1, Some(b"key"), Some(b"value"), &[]).unwrap();
    Produce::to(topic).batch_for_each(partitions, batch.finish()).build()
}

/// Writes one record to partition 0 with `acks=all`, and returns the offset after it.
async fn produce(nodes: &InProcessCluster, leader: i32, topic: &str) -> i64 {
    let response = nodes.call(leader, 9, &produce_request(topic, [0])).await;
    let partition = &response.responses[0].partition_responses[0];
    assert_eq!(ErrorCode::from(partition.error_code), ErrorCode::None);
    partition.base_offset + 1
}

fn replicas(node: &klog::internal::broker::Node, topic: &str) -> Vec<Arc<Partition>> {
    node.partitions.table().topic(topic).unwrap().partitions.iter().flatten().cloned().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn replication_consumers_and_maintenance_do_not_visit_idle_partitions() {
    const IDLE: i32 = 100;
    let configs = [
        "broker.session.timeout.ms=600000",
        "replica.lag.time.max.ms=4000",
        "replica.high.watermark.checkpoint.interval.ms=100",
        "log.flush.offset.checkpoint.interval.ms=100",
        "log.cleaner.backoff.ms=100",
        "log.initial.task.delay.ms=600000",
    ];
    let nodes = InProcessCluster::start(3, &configs).await;
    create(&nodes, "idle", IDLE, &[]).await;
    create(&nodes, "busy", 1, &[("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1")])
        .await;
    produce(&nodes, 1, "idle").await;
    let at_end = |partition| k01::RequestPartition {
        partition,
        fetch_offset: i64::from(partition == 0),
        ..Default::default()
    };
    let topic = k01::RequestTopic {
        topic: "idle".into(),
        partitions: (0..IDLE).map(at_end).collect(),
        ..Default::default()
    };
    let full = k01::FetchRequest {
        replica_id: -1,
        session_epoch: 0,
        topics: vec![topic],
        ..Default::default()
    };
    let session_id = nodes.call(1, 12, &full).await.session_id;

    let idle: Vec<_> =
        (1..=3).flat_map(|number| replicas(nodes.server(number).node(), "idle")).collect();
    assert_eq!(idle.len(), 3 * IDLE as usize);
    let visits = || idle.iter().map(|partition| partition.visits_count()).sum::<u64>();
    // New partitions take a few rounds to become idle. After that, a whole round must pass without
    // a visit.
    let deadline = Instant::now() + TEST_TIMEOUT;
    for session_epoch in 1.. {
        let before = visits();
        let end = produce(&nodes, 1, "busy").await;
        let fetched = nodes
            .call(
                1,
                12,
                &k01::FetchRequest {
                    replica_id: -1,
                    session_id,
                    session_epoch,
                    ..Default::default()
                },
            )
            .await;
        assert_eq!((fetched.error_code, fetched.session_id), (0, session_id));
        // The record gets there through replication, housekeeping, a flush, compaction and a
        // checkpoint.
        for number in 1..=3 {
            let path = nodes.data(number).join("cleaner-offset-checkpoint");
            let is_compacted = || {
                fs::read_to_string(&path)
                    .is_ok_and(|text| text.contains(&format!("busy 0 {end}\n")))
            };
            nodes.until(number, "the record is compacted", |_| is_compacted()).await;
        }
        let count = visits() - before;
        if count == 0 {
            break;
        }
        assert!(
            Instant::now() < deadline,
            "idle partitions were visited {count} times in one round"
        );
    }
    assert_eq!(produce(&nodes, 1, "idle").await, 2, "an idle partition still replicates");
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_cannot_be_opened_leaves_the_isr_until_it_can() {
    let nodes = InProcessCluster::start(3, &NO_TIMEOUTS).await;
    // Node 1 is the first leader and node 3 a follower.
    for (topic, broken, leader) in [("led", 1, 2), ("followed", 3, 1)] {
        let obstacle = nodes.data(broken).join(format!("{topic}-0"));
        fs::write(&obstacle, "not a directory").unwrap();
        create(&nodes, topic, 1, &[]).await;
        let state = |node: &klog::internal::broker::Node| {
            let partition = Arc::clone(&node.image().topic(topic).unwrap().partitions[0]);
            (partition.leader, partition.isr.contains(&id(broken)))
        };
        nodes
            .until(leader, "it has left the ISR", |node| state(node) == (Some(id(leader)), false))
            .await;
        assert_eq!(produce(&nodes, leader, topic).await, 1);
        fs::remove_file(&obstacle).unwrap();
        nodes.until(leader, "it is back in the ISR", |node| state(node).1).await;
        assert_eq!(
            replicas(nodes.server(broken).node(), topic)[0].with_log(|log| log.end().get()),
            Some(1)
        );
    }
    nodes.stop_all().await;
}

fn open_with_memory(data: &Path, mib: usize) -> Node {
    let mut command = Command::new("sh");
    command.args([
        "-c",
        &format!("ulimit -d {}; exec \"$0\" \"$@\"", mib << 10),
        env!("CARGO_BIN_EXE_klog"),
    ]);
    // Thread stacks count toward the limit.
    command.env("TOKIO_WORKER_THREADS", "2");
    Node::open_with_command(command, data, &["--http", "127.0.0.1:0"])
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_node_with_more_replicas_than_memory_starts_loses_nothing_and_deletes_topics() {
    const LONG_TIMEOUTS: [&str; 4] =
        ["-X", "default.api.timeout.ms=60000", "-X", "request.timeout.ms=60000"];
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let offline = |node: &Node, count: usize| {
        let line = format!("kafka_server_replicamanager_offlinereplicacount {count}\n");
        get(&http_address(node), "/metrics").1.contains(&line)
    };
    let mut node = Node::open(&data, &[]);
    ok(&node, &[&["topic", "create", "many", "-p", "3000"][..], &LONG_TIMEOUTS].concat(), b"");
    ok(&node, &["produce", "few"], b"kept\n");
    ok(&node, &["produce", "many", "-p", "2999"], b"trimmed\nkept\n");
    ok(&node, &["topic", "trim", "many", "-p", "2999", "-o", "1", "-y"], b"");
    node.kill();

    let mut node = open_with_memory(&data, 38);
    node.wait_for_log(
        "1049 partition replicas are offline, because they do not fit in 38 MiB of memory",
    );
    assert!(offline(&node, 1049));
    check(&node, &["consume", "few", "-e"], "kept\n");
    assert!(node.stop().0.success());
    assert!(!data.join(".kafka_cleanshutdown").exists(), "the offline logs still need recovery");
    for (file, entry) in [
        ("log-start-offset-checkpoint", "many 2999 1\n"),
        ("replication-offset-checkpoint", "many 2999 2\n"),
    ] {
        assert!(fs::read_to_string(data.join(file)).unwrap().contains(entry), "{file}");
    }

    let node = open_with_memory(&data, 38);
    ok(&node, &[&["topic", "delete", "many", "-y"][..], &LONG_TIMEOUTS].concat(), b"");
    assert!(offline(&node, 0));
    assert!(!data.join("many-0").exists() && !data.join("many-2999").exists());
    ok(&node, &["produce", "new"], b"new\n");
}

#[test]
fn a_trim_on_a_full_disk_survives_a_crash_however_large_the_checkpoint_is() {
    // The checkpoint of these partitions is larger than a page, so it cannot be overwritten in
    // place.
    let topic = "t".repeat(200);
    let count = 30;
    let dir = tempfile::tempdir().unwrap();
    let Some(node) = Node::open_on_small_disk(&dir.path().join("data"), 8 << 20, &[]) else {
        return;
    };
    ok(&node, &["topic", "create", &topic, "-p", &count.to_string()], b"");
    let mut client = RawConnection::connect(node.address()).unwrap();
    for _ in 0..3 {
        let response = client.call(9, &produce_request(&topic, 0..count));
        assert!(
            response.responses[0]
                .partition_responses
                .iter()
                .all(|partition| partition.error_code == 0)
        );
    }
    ok(&node, &["topic", "trim", &topic, "-o", "1", "-y"], b"");
    let data = format!("/proc/{}/root{}", node.pid(), node.data().display());
    let is_idle = || {
        (0..count).all(|index| Path::new(&format!("{data}/{topic}-{index}/klog-manifest")).exists())
    };
    until("the manifests are written", TEST_TIMEOUT, || is_idle().then_some(()));
    std::io::copy(&mut std::io::repeat(0), &mut File::create(format!("{data}/filler")).unwrap())
        .unwrap_err();
    ok(&node, &["topic", "trim", &topic, "-o", "2", "-y"], b"");

    // The disk goes away with the process, so the restart uses a copy. Manifests also store the
    // offset, but only a second later.
    node.pause();
    let copy = dir.path().join("copy");
    assert!(Command::new("cp").args(["-r", &data]).arg(&copy).status().unwrap().success());
    (0..count).for_each(|index| {
        fs::remove_file(copy.join(format!("{topic}-{index}/klog-manifest"))).unwrap()
    });
    let mut node = Node::open(&copy, &[]);
    check(&node, &["consume", &topic, "-e"], &"value\n".repeat(count as usize));
    assert!(node.stop().0.success());
    assert!(
        !copy.join(format!("{topic}-0/klog-log-start-2")).exists(),
        "the checkpoint has replaced the markers"
    );
}
