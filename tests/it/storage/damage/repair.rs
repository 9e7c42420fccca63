//! Damage to one replica's files is detected and repaired from the others, without an operator and
//! without losing a record.

#[path = "../../../../src/lib/broker/log/tests/harm.rs"]
mod harm;

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use crate::support::blocking_producer::BlockingProducer;
use crate::support::cli::{check, klog, ok, without_age};
use crate::support::http::{get, http_address};
use crate::support::in_process::InProcessCluster;
use crate::support::local_cluster::LocalCluster;
use crate::support::sandbox::Sandbox;
use crate::support::{Node, TEST_TIMEOUT, until};

/// Commands, and their output before any damage.
type Outputs = Vec<(&'static str, String)>;

/// The offset and value of the last record of each key.
type LastRecords = std::collections::BTreeMap<Vec<u8>, (i64, Option<Vec<u8>>)>;

/// Starts three nodes. Topic `t` has four segments, is trimmed to offset 10, and prefers node 1.
fn start_cluster() -> (LocalCluster, Outputs) {
    let cluster = LocalCluster::start(&[
        "offsets.topic.num.partitions=1",
        "transaction.state.log.num.partitions=1",
        "log.segment.bytes=1048576",
        "log.cleaner.backoff.ms=100",
        "log.retention.check.interval.ms=100",
    ]);
    cluster.sandbox.run("topic create t --assign 1:2:3 -c min.insync.replicas=2").assert_success();
    fill(&cluster, "t");
    cluster.sandbox.run("topic trim t -o 10 -y").assert_success();

    let outputs = vec![output_of(&cluster, "consume t -e")];
    (cluster, outputs)
}

fn fill(cluster: &LocalCluster, topic: &str) {
    let lines: String = (0..400).map(|n| format!("{}:{n:09000}\n", n % 150)).collect();
    fs::write(cluster.sandbox.path("lines"), lines).unwrap();
    cluster
        .sandbox
        .run(&format!(
            "produce {topic} -K: -X batch.size=16384 -l {}",
            cluster.sandbox.path("lines").display()
        ))
        .assert_success();
}

/// Adds topic `x` with a committed, an aborted and a committed transaction, and group `g` with
/// a committed offset.
fn add_internal_topics(cluster: &LocalCluster, outputs: &mut Outputs) {
    cluster.sandbox.run("topic create x --assign 1:2:3").assert_success();
    let producer = BlockingProducer::connect(&cluster.sandbox.brokers(), Some("id"), &[]);
    for value in ["a", "b", "c"] {
        producer.begin_with("x", "k", value);
        if value == "b" { producer.abort() } else { producer.commit() }
    }
    until("the last marker is written", TEST_TIMEOUT, || {
        (cluster.sandbox.run("consume x -e").stdout == "a\nc\n").then_some(())
    });
    for to in 20..23 {
        cluster.sandbox.run(&format!("group reset g -t t --to {to} -y")).assert_success();
    }
    outputs.push(output_of(cluster, "consume x -e"));
    outputs.push(output_of(cluster, "group describe g"));
}

fn output_of(cluster: &LocalCluster, words: &'static str) -> (&'static str, String) {
    (words, without_age(&cluster.sandbox.run(words).assert_success().stdout))
}

fn segment(cluster: &LocalCluster, node: i32, nth: usize) -> PathBuf {
    harm::files_in(&cluster.data(node).join("t-0"))
        .into_iter()
        .filter(|file| file.extension() == Some("log".as_ref()))
        .nth(nth)
        .unwrap()
}

fn leader_of(cluster: &LocalCluster, topic: &str) -> Option<i32> {
    cluster
        .sandbox
        .run(&format!("topic describe {topic} --no-headers"))
        .stdout
        .split_whitespace()
        .nth(2)?
        .parse()
        .ok()
}

fn verifies(cluster: &LocalCluster, path: &Path) -> bool {
    cluster.sandbox.command(&["log", "verify"]).arg(path).output().unwrap().status.success()
}

/// Damages a stopped node, which `log verify` must notice, and expects it to recover.
fn survives(
    cluster: &LocalCluster,
    outputs: &Outputs,
    node: i32,
    what: &str,
    damage: impl FnOnce(),
) {
    cluster.sandbox.cluster(&format!("stop {node}")).assert_success();
    damage();
    assert!(!verifies(cluster, &cluster.data(node)), "{what}: log verify finds nothing");
    cluster.sandbox.cluster(&format!("start {node}")).assert_success();
    recovers(cluster, outputs, &cluster.data(node), what);
}

/// Waits until `path` is intact and the preferred replicas lead. Until then, no command may
/// succeed with a different output.
fn recovers(cluster: &LocalCluster, outputs: &Outputs, path: &Path, what: &str) {
    until(what, TEST_TIMEOUT, || {
        let is_repaired =
            verifies(cluster, path) && cluster.sandbox.status()["under_replicated"] == 0;
        cluster.sandbox.cluster("elect");
        let mut serves = leader_of(cluster, "t") == Some(1);
        for (words, expected) in outputs {
            let output =
                cluster.sandbox.command(&words.split(' ').collect::<Vec<_>>()).output().unwrap();
            let is_same = without_age(&String::from_utf8_lossy(&output.stdout)) == *expected;
            // A group is also described while the end offset of its partition is unknown.
            assert!(
                is_same || !output.status.success() || words.starts_with("group"),
                "{what}: '{words}' has a different output"
            );
            serves &= is_same;
        }
        (is_repaired && serves).then_some(())
    });
}

/// The last record of each key in a replica's files.
fn last_records(cluster: &LocalCluster, node: i32, partition: &str) -> Option<LastRecords> {
    use std::ops::ControlFlow::Continue;
    let mut last = std::collections::BTreeMap::new();
    for segment in &klog::internal::broker::inspect::partitions(&cluster.data(node).join(partition))
        .ok()?
        .first()?
        .segments
    {
        let scanned = klog::internal::broker::inspect::scan(&segment.path, |piece| {
            if let klog::internal::broker::inspect::Piece::Batch(batch) = piece {
                let read = batch.records(|offset, _, record| {
                    last.insert(
                        record.key.unwrap().to_vec(),
                        (offset, record.value.map(<[u8]>::to_vec)),
                    );
                    Continue(())
                });
                read.unwrap();
            }
            Continue(())
        });
        scanned.ok()?;
    }
    Some(last)
}

fn write_at(path: &Path, position: u64, bytes: &[u8]) {
    fs::File::options().write(true).open(path).unwrap().write_all_at(bytes, position).unwrap();
}

fn replace_in(path: &Path, old: &str, new: &str) {
    let text = fs::read_to_string(path).unwrap();
    assert!(text.contains(old), "{text}");
    fs::write(path, text.replacen(old, new, 1)).unwrap();
}

#[test]
fn damaged_segments_and_a_wrong_log_start_lose_no_record() {
    let (cluster, outputs) = start_cluster();
    survives(&cluster, &outputs, 1, "oldest segment removed", || {
        fs::remove_file(segment(&cluster, 1, 0)).unwrap()
    });
    survives(&cluster, &outputs, 1, "log start raised", || {
        replace_in(&cluster.data(1).join("log-start-offset-checkpoint"), "t 0 10\n", "t 0 90\n")
    });
    survives(&cluster, &outputs, 1, "middle segment removed", || {
        fs::remove_file(segment(&cluster, 1, 1)).unwrap()
    });
    survives(&cluster, &outputs, 1, "middle segment emptied", || {
        fs::write(segment(&cluster, 1, 1), "").unwrap()
    });
    survives(&cluster, &outputs, 1, "byte changed", || {
        write_at(&segment(&cluster, 1, 1), 500_000, b"X")
    });
    cluster.sandbox.cluster("stop 1").assert_success();
    assert!(cluster.sandbox.run("consume t -e").assert_success().stdout == outputs[0].1);
}

#[test]
fn damaged_commits_and_transaction_indexes_are_repaired() {
    let (cluster, mut outputs) = start_cluster();
    add_internal_topics(&cluster, &mut outputs);
    let coordinator = leader_of(&cluster, "__consumer_offsets").unwrap();
    let offsets = cluster.data(coordinator).join("__consumer_offsets-0/00000000000000000000.log");
    survives(&cluster, &outputs, coordinator, "byte changed in the last commit", || {
        write_at(&offsets, offsets.metadata().unwrap().len() - 20, b"?")
    });
    let index = cluster.data(1).join("x-0/00000000000000000000.txnindex");
    survives(&cluster, &outputs, 1, "transaction index removed", || {
        fs::remove_file(&index).unwrap()
    });
    survives(&cluster, &outputs, 1, "first offset zeroed", || write_at(&index, 10, &[0; 8]));
}

#[test]
fn all_replicas_damaged_in_different_places_repair_each_other() {
    let (cluster, outputs) = start_cluster();
    cluster.sandbox.cluster("down").assert_success();
    (1..=3).for_each(|node| {
        _ = cluster.sandbox.cluster(&format!("corrupt {node} t -o {}", 20 * node)).assert_success()
    });
    cluster.sandbox.cluster("up -d").assert_success();
    (1..=3).for_each(|node| {
        recovers(&cluster, &outputs, &cluster.data(node), "each has what the others lack")
    });
}

#[test]
fn damage_under_a_running_leader_is_repaired() {
    let (cluster, mut outputs) = start_cluster();
    cluster.sandbox.cluster("corrupt 1 nothing").assert_failure(1, &["no matching records"]);
    assert_eq!(
        cluster.sandbox.cluster("corrupt 1 t -o 200 --json").assert_success().json()["offset"],
        200
    );
    recovers(&cluster, &outputs, &cluster.data(1), "byte changed");
    assert!(
        cluster
            .sandbox
            .cluster("logs 1")
            .assert_success()
            .stdout
            .contains("offsets 200 to 200 are affected")
    );
    assert_eq!(harm::files_in(&cluster.data(1).join("t-0/quarantine")).len(), 1);

    // Small appends go through a mapping, where a truncated file raises SIGBUS.
    let producer = BlockingProducer::connect(&cluster.sandbox.brokers(), None, &[]);
    for n in 0..20 {
        if n == 15 {
            fs::write(segment(&cluster, 1, 3), "").unwrap();
        }
        producer.send("t", "k", "more");
        outputs[0].1.push_str("more\n");
    }
    recovers(&cluster, &outputs, &cluster.data(1), "active segment truncated");

    let second = segment(&cluster, 1, 1);
    fs::remove_file(segment(&cluster, 1, 0)).unwrap();
    cluster.sandbox.run("topic config set t retention.ms=1 -y").assert_success();
    until("retention passes the removed segment", TEST_TIMEOUT, || {
        (!second.exists()).then_some(())
    });
}

/// `KLOG_DAMAGE_SEEDS` sets how many seeds run. The log's own property test covers many more
/// without a cluster.
#[test]
fn any_damage_to_any_file_of_one_replica_loses_no_record() {
    const PARTITIONS: [&str; 5] =
        ["t-0", "c-0", "x-0", "__consumer_offsets-0", "__transaction_state-0"];
    let (cluster, mut outputs) = start_cluster();
    add_internal_topics(&cluster, &mut outputs);
    cluster.sandbox.run("topic create c --assign 1:2:3 -c cleanup.policy=compact").assert_success();
    fill(&cluster, "c");
    let expected = PARTITIONS.map(|partition| {
        until("the replica is read", TEST_TIMEOUT, || last_records(&cluster, 2, partition))
    });
    for seed in 0..std::env::var("KLOG_DAMAGE_SEEDS").map_or(14, |count| count.parse().unwrap()) {
        let mut rng = fastrand::Rng::with_seed(seed as u64);
        cluster.sandbox.cluster("stop 1").assert_success();
        let mut files = harm::files_in(
            &cluster.data(1).join([&PARTITIONS[..], &["", "klog-quorum"]].concat()[seed % 7]),
        );
        files.retain(|file| seed % 14 >= 5 || file.extension() == Some("log".as_ref()));
        let file = rng.choice(files).unwrap();
        let original = fs::read(&file).unwrap();
        let what = format!("seed {seed}: {}", harm::harm(&file, &mut rng));
        let started = cluster.sandbox.command(&["cluster", "start", "1"]).output().unwrap();
        let is_newer = || {
            cluster
                .sandbox
                .run(&format!("log verify {}", cluster.data(1).display()))
                .stderr
                .contains("newer version")
        };
        if !started.status.success() || is_newer() {
            // A node guesses neither its identity nor a format.
            assert!(
                file.ends_with("meta.properties")
                    || format!("{started:?}").contains("newer version")
                    || is_newer(),
                "{what}: {started:?}"
            );
            fs::write(&file, original).unwrap();
            cluster.sandbox.cluster("up -d").assert_success();
        }
        recovers(&cluster, &outputs, &cluster.data(1), &what);
        let has_all = |node| {
            PARTITIONS
                .iter()
                .zip(&expected)
                .all(|(name, it)| last_records(&cluster, node, name).as_ref() == Some(it))
        };
        until(&what, TEST_TIMEOUT, || (1..=3).all(has_all).then_some(()));
    }
}

#[test]
fn status_shows_damage_until_the_good_copy_is_back() {
    let sandbox = Sandbox::with_nodes(3);
    sandbox.run("topic create t --assign 1:2").assert_success();
    fs::write(sandbox.path("line"), "a").unwrap();
    sandbox.run(&format!("produce t -l {}", sandbox.path("line").display())).assert_success();
    sandbox.cluster("stop 2").assert_success();
    sandbox.cluster("corrupt 1 t").assert_success();
    until("it is shown", TEST_TIMEOUT, || {
        sandbox.cluster("status").stderr.contains("node 1 has damaged records in t-0").then_some(())
    });
    assert_eq!(sandbox.status()["nodes"][0]["damaged"][0], "t-0");
    sandbox.cluster("start 2").assert_success();
    until("it is repaired", TEST_TIMEOUT, || {
        sandbox.status()["nodes"][0]["damaged"][0].is_null().then_some(())
    });
    assert_eq!(sandbox.run("consume t -e").assert_success().stdout, "a\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_not_ready_while_it_waits_for_a_good_copy() {
    let mut nodes = InProcessCluster::prepare(3, &[], "127.0.0.1");
    let sandbox = Sandbox::new();
    nodes.http = Some("127.0.0.1:0".to_owned());
    nodes.start_prepared(1..=3).await;
    let address = nodes.server(1).address();
    let http = nodes.server(1).http_address().unwrap().to_string();
    fs::write(sandbox.path("line"), "a").unwrap();
    sandbox.run(&format!("topic create t --assign 1:2 -b {address}")).assert_success();
    sandbox
        .run(&format!("produce t -b {address} -l {}", sandbox.path("line").display()))
        .assert_success();
    nodes.stop(2).await;
    // Nothing reads the partition, so only the scrub can find this.
    write_at(&nodes.data(1).join("t-0/00000000000000000000.log"), 30, b"???");
    until("it is not ready", TEST_TIMEOUT, || {
        get(&http, "/readyz").1.contains("repairing a damaged replica").then_some(())
    });
    assert!(get(&http, "/metrics").1.contains("klog_log_damaged_partitions 1\n"));
    nodes.open(2).await;
    until("it is repaired", TEST_TIMEOUT, || {
        get(&http, "/metrics").1.contains("klog_log_repaired_files_total 1\n").then_some(())
    });
    until("it is ready", TEST_TIMEOUT, || (get(&http, "/readyz").0 == 200).then_some(()));
    nodes.stop_all().await;
}

/// The directory of a stopped single node whose topic `t` has the keys 0 to 8, three in a segment.
fn single_node() -> tempfile::TempDir {
    let data = tempfile::tempdir().unwrap();
    let mut node = Node::open(data.path(), &["--set", "log.segment.bytes=1048576"]);
    (0..9).for_each(|key| {
        drop(ok(&node, &["produce", "t", "-k", &key.to_string()], &[b'x'; 300_000]))
    });
    node.stop();
    data
}

#[test]
fn without_a_good_copy_the_rest_is_served_until_the_loss_is_accepted() {
    for (base, intact, left) in [(0, "3", "345678"), (3, "6", "012678"), (6, "0", "012345")] {
        let data = single_node();
        let dir = data.path().join("t-0");
        let name = format!("{base:020}.log");
        fs::remove_file(dir.join(&name)).unwrap();
        let mut node = Node::open(data.path(), &["--http", "127.0.0.1:0"]);
        node.wait_for_log(&format!(
            "{name}: the file is missing; offsets {base} to {} are affected",
            base + 2
        ));
        node.wait_for_log(&format!("accept the loss with: klog log repair {}", dir.display()));
        assert!(
            get(&http_address(&node), "/metrics")
                .1
                .contains("klog_log_unrepairable_partitions 1\n")
        );
        assert_eq!(get(&http_address(&node), "/readyz").0, 200);
        assert!(!klog(&node, &["consume", "t", "-e"], b"").status.success());
        check(&node, &["consume", "t", "-o", intact, "-c", "1", "-f", "%k"], intact);
        node.stop();
        Sandbox::new().run(&format!("log repair -y {}", dir.display())).assert_success();
        let node = Node::open(data.path(), &[]);
        check(&node, &["consume", "t", "-e", "-f", "%k"], left);
        ok(&node, &["produce", "t"], b"new\n");
        check(&node, &["consume", "t", "-e", "-o", "-1", "-f", "%o"], "9");
        assert_eq!(node.warnings(), "");
    }
}

#[test]
fn a_file_from_a_newer_version_is_reported_and_left_alone() {
    let data = single_node();
    let sandbox = Sandbox::new();
    let manifest =
        format!("klog-manifest 9\ncrc32c {}\n", crc_fast::crc32_iscsi(b"klog-manifest 9\n"));
    for (name, newer) in [
        ("meta.properties", "version=9\n"),
        ("log-start-offset-checkpoint", "9\n0\n"),
        ("t-0/leader-epoch-checkpoint", "9\n0\n"),
        ("t-0/00000000000000000009.snapshot", "\0\x09 and more"),
        ("t-0/klog-manifest", &manifest),
    ] {
        let path = data.path().join(name);
        let original = fs::read(&path).unwrap();
        fs::write(&path, newer).unwrap();
        for command in ["log verify", "log repair -y", "serve --listen 127.0.0.1:0 --data"] {
            sandbox
                .run(&format!("{command} {}", data.path().display()))
                .assert_failure(1, &["newer version", name.rsplit('/').next().unwrap()]);
        }
        assert_eq!(fs::read_to_string(&path).unwrap(), newer);
        fs::write(&path, original).unwrap();
    }
}

/// An older broker rewrites the checkpoints without checksums, and changes segments without
/// updating the manifest.
#[test]
fn a_manifest_from_before_a_downgrade_is_discarded() {
    let data = single_node();
    fs::remove_file(data.path().join("t-0/00000000000000000006.log")).unwrap();
    fs::write(data.path().join("log-start-offset-checkpoint"), "0\n0\n").unwrap();
    fs::write(data.path().join("replication-offset-checkpoint"), "0\n1\nt 0 6\n").unwrap();
    let node = Node::open(data.path(), &[]);
    check(&node, &["consume", "t", "-e", "-f", "%k"], "012345");
    assert_eq!(node.warnings(), "");
}

#[test]
fn a_node_restarts_on_a_full_disk_with_a_partition_that_it_could_not_create() {
    // The small disk exists for as long as this other node runs.
    let mount = tempfile::tempdir().unwrap();
    let Some(holder) = Node::open_on_small_disk(mount.path(), 16 << 20, &[]) else { return };
    let disk = PathBuf::from(format!("/proc/{}/root{}", holder.pid(), holder.data().display()));
    let data = disk.join("data");
    let mut node = Node::open(&data, &[]);
    ok(&node, &["produce", "old"], &[b'x'; 900_000]);
    node.stop();
    let mut node = Node::open(&data, &[]);
    fs::write(disk.join("filler"), vec![1; 16 << 20]).unwrap_err();
    ok(&node, &["topic", "create", "new"], b"");
    node.kill();
    assert!(!data.join("new-0/partition.metadata").exists());
    let node = Node::open(&data, &[]);
    ok(&node, &["topic", "delete", "old", "-y"], b"");
    ok(&node, &["produce", "new"], b"record\n");
    check(&node, &["consume", "new", "-e"], "record\n");
}
