//! Startup, `klog log verify` and `klog log repair` on damaged data directories. Valid data is
//! never destroyed, and losses are reported.

mod repair;

use std::ffi::OsStr;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use crate::support::blocking_producer::BlockingProducer;
use crate::support::cli::{check, klog, ok};
use crate::support::sandbox::{Sandbox, roles};
use crate::support::{Node, TEST_TIMEOUT, until};

/// Indexes every batch, and keeps segments and internal topics small.
const SETTINGS: [&str; 4] = [
    "log.index.interval.bytes=0",
    "log.segment.bytes=1048576",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
];

/// A temporary data directory.
struct DataDir(tempfile::TempDir);

impl DataDir {
    /// Starts a node, runs `work` and stops the node cleanly.
    fn after(work: impl FnOnce(&Node)) -> DataDir {
        let data = DataDir(tempfile::tempdir().unwrap());
        let mut node = data.start(&[]);
        work(&node);
        node.stop();
        data
    }

    /// Creates topic `t` with one batch for each key from 1 to 9, three per segment.
    fn with_segments() -> DataDir {
        DataDir::after(|node| {
            for number in 1..=9 {
                ok(node, &["produce", "t", "-k", &number.to_string()], &[b'x'; 300_000]);
            }
        })
    }

    /// Removes the manifest, as in a directory from an earlier release or from Apache Kafka.
    /// `repair.rs` has the cases with a manifest.
    fn without_manifest(self) -> DataDir {
        fs::remove_file(self.path("t-0/klog-manifest")).unwrap();
        self
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("data").join(name)
    }

    fn file(&self, base: i64, extension: &str) -> PathBuf {
        self.path(&format!("t-0/{base:020}.{extension}"))
    }

    fn start(&self, more: &[&str]) -> Node {
        let arguments: Vec<&str> =
            SETTINGS.iter().chain(more).flat_map(|setting| ["--set", setting]).collect();
        Node::open(&self.0.path().join("data"), &arguments)
    }

    /// Runs `klog WORDS…` with the data directory as the last argument.
    fn run(&self, words: &str) -> Output {
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        command
            .args(words.split(' '))
            .arg(self.path(""))
            .timeout(TEST_TIMEOUT / 4)
            .output()
            .unwrap()
    }

    /// The file position of the batch of topic `t` that starts at `offset`.
    fn position_of(&self, offset: i64) -> u64 {
        let batches = String::from_utf8(self.run("log dump --json").stdout).unwrap();
        let mut batches =
            batches.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        batches.find(|batch| batch["topic"] == "t" && batch["first"] == offset).unwrap()["position"]
            .as_u64()
            .unwrap()
    }

    #[track_caller]
    fn assert_fails(&self, words: &str, message: &str) {
        let output = self.run(words);
        assert!(
            output.status.code() == Some(1)
                && String::from_utf8_lossy(&output.stderr).contains(message),
            "{output:?}"
        );
    }

    #[track_caller]
    fn repair(&self) {
        for words in ["log repair -y", "log verify"] {
            let output = self.run(words);
            assert!(output.status.success(), "{output:?}");
        }
    }
}

fn write_at(path: &Path, position: u64, bytes: &[u8]) {
    fs::File::options().write(true).open(path).unwrap().write_all_at(bytes, position).unwrap();
}

#[track_caller]
fn assert_keys(node: &Node, from: &str, expected: &str) {
    check(node, &["consume", "t", "-e", "-o", from, "-f", "%k"], expected);
}

#[test]
fn valid_records_after_corruption_are_not_truncated() {
    for (base, left) in [(0, "13456789"), (6, "12345679")] {
        let data = DataDir::with_segments().without_manifest();
        write_at(&data.file(base, "log"), 400_000, b"?");
        fs::remove_file(data.file(base, "index")).unwrap();
        for _ in 0..2 {
            data.assert_fails(
                "serve --listen 127.0.0.1:0 --data",
                "valid records follow: run 'klog log repair'",
            );
        }
        assert!(data.file(0, "gapless").exists());
        data.repair();
        assert!(
            !data.file(0, "gapless").exists(),
            "recovery after a power failure would truncate at the gap"
        );
        assert_keys(&data.start(&[]), "0", left);
    }
}

#[test]
fn corruption_that_fails_a_fetch_is_logged() {
    let data = DataDir::with_segments();
    // Corrupt the length of the first batch.
    write_at(&data.file(0, "log"), 8, &[0x7f]);
    let node = data.start(&[]);
    assert!(!klog(&node, &["consume", "t", "-e"], b"").status.success());
    node.wait_for_log("00000000000000000000.log is damaged: at byte 0");
}

/// If the member exited, the partition would be reassigned and stop the next member too.
#[test]
fn member_keeps_consuming_other_partitions_beside_a_corrupt_one() {
    let data = DataDir::with_segments();
    write_at(&data.file(0, "log"), 1000, b"?");
    let node = data.start(&[]);
    ok(&node, &["topic", "create", "u"], b"");
    let mut member = Command::new(env!("CARGO_BIN_EXE_klog"));
    member.args([
        "-b",
        node.address(),
        "consume",
        "t",
        "u",
        "-g",
        "g",
        "-o",
        "start",
        "-c",
        "1",
        "--timeout",
        "50s",
    ]);
    let mut member = member.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut message = BufReader::new(member.stderr.take().unwrap()).lines().map_while(Result::ok);
    assert!(message.any(|line| line.contains("cannot be read")));
    ok(&node, &["produce", "u"], b"later\n");
    let output = member.wait_with_output().unwrap();
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(1), &b"later\n"[..]));
}

#[test]
fn interrupted_repair_leaves_no_stale_index() {
    let data = DataDir::with_segments();
    [0, 3].into_iter().for_each(|base| write_at(&data.file(base, "log"), 100, b"?"));
    // Make the repair fail after the first segment.
    fs::create_dir(data.file(3, "log.repaired")).unwrap();
    data.assert_fails("log repair -y", "t-0");
    assert!(!data.file(0, "index").exists() && !data.path(".kafka_cleanshutdown").exists());
}

#[test]
fn verify_warns_that_a_broker_may_be_writing() {
    let data = DataDir::with_segments();
    let _node = data.start(&[]);
    write_at(&data.file(0, "log"), 100, b"?");
    data.assert_fails("log verify", "a broker is using this directory");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn paths_that_are_not_utf8_are_reported() {
    let data = DataDir::with_segments();
    write_at(&data.file(0, "log"), 100, b"?");
    let moved = data.0.path().join(OsStr::from_bytes(b"caf\xe9"));
    fs::rename(data.path(""), &moved).unwrap();
    for words in ["log verify", "log verify --json", "log repair --dry-run --json"] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        let output = command.args(words.split(' ')).arg(&moved).output().unwrap();
        let expected_code = i32::from(words.contains("verify"));
        assert_eq!(output.status.code(), Some(expected_code), "{output:?}");
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(printed.contains("caf\u{fffd}/t-0/"), "{words}: {printed}");
    }
}

#[test]
fn symlinks_are_followed() {
    let data = DataDir::with_segments();
    for (name, path) in [
        ("closed", data.file(3, "log")),
        ("active", data.file(6, "log")),
        ("folder", data.path("t-0")),
    ] {
        let elsewhere = data.0.path().join(name);
        fs::rename(&path, &elsewhere).and_then(|()| symlink(&elsewhere, &path)).unwrap();
    }
    assert!(String::from_utf8_lossy(&data.run("log verify").stdout).contains("t-0\t3\t9"));
    let mut node = data.start(&[]);
    assert_keys(&node, "0", "123456789");
    ok(&node, &["topic", "trim", "t", "-o", "1", "-y"], b"");
    node.stop();
    assert_keys(&data.start(&[]), "start", "23456789");
    fs::rename(data.0.path().join("folder"), data.0.path().join("unmounted")).unwrap();
    data.assert_fails("serve --listen 127.0.0.1:0 --data", "t-0: broken symbolic link");
}

#[test]
fn corrupt_offset_index_hides_no_records() {
    let data = DataDir::with_segments();
    // One index's first entry points past the end of the file, and the other's points to a later
    // batch.
    write_at(&data.file(0, "index"), 4, &[0x7f]);
    write_at(&data.file(3, "index"), 0, &[0; 4]);
    let node = data.start(&[]);
    assert_keys(&node, "1", "23456789");
    assert_keys(&node, "3", "456789");
}

#[test]
fn corrupt_time_index_deletes_no_records() {
    let data = DataDir::after(|node| {
        ok(node, &["topic", "create", "old"], b"");
        ok(node, &["produce", "old", "--allow-expired", "--timestamp", "1000"], b"goes\n");
        (1..=5).for_each(|number| {
            drop(ok(node, &["produce", "t", "-k", &number.to_string()], &[b'x'; 400_000]))
        });
    });
    fs::write(data.file(0, "timeindex"), [0; 24]).unwrap();
    fs::write(data.file(2, "timeindex"), []).unwrap();
    let mut node = data.start(&["log.retention.check.interval.ms=1"]);
    until("retention has run", TEST_TIMEOUT, || {
        ok(&node, &["consume", "old", "-e"], b"").is_empty().then_some(())
    });
    node.stop();
    assert!(fs::metadata(data.file(2, "timeindex")).unwrap().len() > 0, "the index is rebuilt");
    assert_keys(&data.start(&[]), "start", "12345");
}

#[test]
fn first_retention_check_follows_the_initial_task_delay() {
    let data = DataDir::after(|node| {
        drop(ok(node, &["produce", "t", "--allow-expired", "--timestamp", "1000"], b"goes\n"))
    });
    let node =
        data.start(&["log.retention.check.interval.ms=3600000", "log.initial.task.delay.ms=0"]);
    until("retention has run", TEST_TIMEOUT, || {
        ok(&node, &["consume", "t", "-e"], b"").is_empty().then_some(())
    });
}

/// Creates topic `t` with keys `a`, `b` and `c` in separate transactions. The second is aborted.
fn with_transactions() -> DataDir {
    DataDir::after(|node| {
        let producer = BlockingProducer::connect(node.address(), Some("id"), &[]);
        for key in ["a", "b", "c"] {
            producer.begin_with("t", key, "v");
            if key == "b" { producer.abort() } else { producer.commit() }
        }
        until("the last marker is written", TEST_TIMEOUT, || {
            (ok(node, &["consume", "t", "-e", "-f", "%k"], b"") == b"ac").then_some(())
        });
    })
}

/// Operators often delete the index files of a suspect log.
#[test]
fn aborted_records_stay_aborted_after_indexes_are_deleted() {
    let data = with_transactions();
    ["index", "timeindex", "txnindex"]
        .iter()
        .for_each(|extension| fs::remove_file(data.file(0, extension)).unwrap());
    assert_keys(&data.start(&[]), "0", "ac");
}

#[test]
fn compaction_does_not_rechecksum_corrupt_data() {
    let data = DataDir::after(|node| {
        ok(node, &["produce", "t", "-K", ":"], b"a:first\nb:first\nb:second\n");
        (0..2).for_each(|_| drop(ok(node, &["produce", "t", "-k", "c"], &[b'x'; 600_000])));
    });
    let bytes = fs::read(data.file(0, "log")).unwrap();
    write_at(
        &data.file(0, "log"),
        bytes.windows(5).position(|bytes| bytes == b"first").unwrap() as u64,
        b"w",
    );
    let node = data.start(&["log.cleanup.policy=compact", "log.cleaner.backoff.ms=10"]);
    node.wait_for_log("00000000000000000000.log is damaged: at byte 0");
    data.assert_fails("log verify", "problem");
}

#[test]
fn data_loss_is_logged_once() {
    for (lost, end) in [("t-0/00000000000000000006.log", 6), ("t-0", 0)] {
        let data = DataDir::with_segments().without_manifest();
        fs::rename(data.path(lost), data.0.path().join("lost")).unwrap();
        let mut node = data.start(&[]);
        node.wait_for_log(&format!(
            "t-0 ends at offset {end} but was committed up to 9: the missing records are lost"
        ));
        ok(&node, &["produce", "t"], b"new\n");
        check(&node, &["consume", "t", "-e", "-o", "-1", "-f", "%o"], &end.to_string());
        node.kill();
        assert_eq!(data.start(&[]).warnings(), "");
    }
}

#[test]
fn stray_copy_of_a_partition_is_renamed() {
    let data = DataDir::with_segments().without_manifest();
    assert!(
        Command::new("cp")
            .arg("-r")
            .args([data.path("t-0"), data.path("t-0-20260101")])
            .status()
            .unwrap()
            .success()
    );
    fs::write(data.path("t-0/partition.metadata"), "version: 0\ntopic_id: BwcHBwcHRweHBwcHBwcHBw")
        .unwrap();
    let mut node = data.start(&[]);
    node.wait_for_log("-stray is not a partition of this node");
    node.stop();
    let dirs = fs::read_dir(data.path("")).unwrap().map(|entry| entry.unwrap().path());
    let strays: Vec<PathBuf> =
        dirs.filter(|dir| dir.to_string_lossy().ends_with("-stray")).collect();
    assert!(
        strays.len() == 2 && strays.iter().all(|dir| dir.join("00000000000000000006.log").exists()),
        "{strays:?}"
    );
}

#[test]
fn invalid_checkpoint_does_not_prevent_startup() {
    let data = DataDir::with_segments();
    fs::write(data.path("replication-offset-checkpoint"), [0; 10]).unwrap();
    fs::write(data.path("recovery-point-offset-checkpoint"), [0xff; 10]).unwrap();
    let node = data.start(&[]);
    assert_eq!(
        node.stderr().matches("not a valid checkpoint; ignoring this checkpoint").count(),
        2
    );
    assert_keys(&node, "0", "123456789");
}

#[test]
fn checkpointed_start_past_the_log_end_deletes_no_records() {
    let data = DataDir::with_segments();
    fs::write(data.path("log-start-offset-checkpoint"), "0\n1\nt 0 10\n").unwrap();
    let mut node = data.start(&[]);
    node.wait_for_log("t-0 has a checkpointed log start offset 10 beyond its end: using 0");
    ok(&node, &["produce", "t", "-k", "+"], b"a\nb\n");
    node.kill();
    assert_keys(&data.start(&[]), "start", "123456789++");
}

#[test]
fn deleted_records_stay_deleted_if_the_log_tail_is_lost() {
    let data = DataDir::with_segments().without_manifest();
    fs::write(data.path("log-start-offset-checkpoint"), "0\n1\nt 0 7\n").unwrap();
    fs::remove_file(data.file(6, "log")).unwrap();
    assert_keys(&data.start(&[]), "start", "");
}

#[test]
fn deleted_records_stay_deleted_after_a_crash() {
    let data = DataDir::with_segments();
    let mut node = data.start(&[]);
    ok(&node, &["topic", "trim", "t", "-o", "2", "-y"], b"");
    node.kill();
    assert_keys(&data.start(&[]), "start", "3456789");
}

#[test]
fn corrupt_offset_commit_is_logged_and_not_served() {
    let data = DataDir::after(|node| {
        ok(node, &["produce", "t"], b"a\nb\nc\n");
        (1..=3).for_each(|to| {
            drop(ok(node, &["group", "reset", "g", "-t", "t", "--to", &to.to_string(), "-y"], b""))
        });
    });
    write_at(&data.path("__consumer_offsets-0/00000000000000000000.log"), 85, b"?");
    let mut node = data.start(&[]);
    node.wait_for_log("__consumer_offsets-0/00000000000000000000.log: at byte 0");
    node.stop();
    data.repair();
    check(&data.start(&[]), &["consume", "t", "-g", "g", "-e"], "");
}

#[test]
fn follower_logs_a_corrupt_batch_from_its_leader() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d --port auto --set log.scrub.bytes.per.second=0").assert_success();
    sandbox.run("topic create t --assign 1:2").assert_success();
    sandbox.cluster("stop 2").assert_success();
    for line in ["first", "second"] {
        fs::write(sandbox.path("line"), line).unwrap();
        sandbox.run(&format!("produce t -l {}", sandbox.path("line").display())).assert_success();
    }
    let segment = sandbox.clusters().join("dev/node-1/t-0/00000000000000000000.log");
    let mut begin = [0; 256];
    fs::File::open(&segment).unwrap().read_at(&mut begin, 0).unwrap();
    write_at(&segment, begin.windows(6).position(|bytes| bytes == b"second").unwrap() as u64, b"w");
    sandbox.cluster("start 2").assert_success();
    let message = "t-0: received a corrupt batch from the leader at offset 1,";
    until(message, TEST_TIMEOUT, || {
        sandbox.cluster("logs 2").assert_success().stdout.contains(message).then_some(())
    });
    until("the leader has verified it", TEST_TIMEOUT, || {
        sandbox
            .cluster("logs 1")
            .assert_success()
            .stdout
            .contains("offsets 1 to 1 are affected")
            .then_some(())
    });
}

/// Writes `a` and `b` to topic `t` and stops all three nodes, node 1 last. `accident` gets node 1's
/// data directory and a copy of it from before `b`. Returns the stopped cluster.
fn after_accident_of_last_leader(min_in_sync: u32, accident: impl FnOnce(&Path, &Path)) -> Sandbox {
    let sandbox = Sandbox::with_nodes(3);
    let dir = sandbox.clusters().join("dev/node-1");
    let copy = sandbox.path("copy");
    let write = |line: &str| {
        fs::write(sandbox.path("line"), line).unwrap();
        sandbox.run(&format!("produce t -l {}", sandbox.path("line").display())).assert_success();
    };
    sandbox
        .run(&format!("topic create t --assign 1:2:3 -c min.insync.replicas={min_in_sync}"))
        .assert_success();
    write("a");
    sandbox.cluster("stop 1").assert_success();
    assert!(Command::new("cp").arg("-a").args([&dir, &copy]).status().unwrap().success());
    sandbox.cluster("start 1").assert_success();
    until("all are in sync", TEST_TIMEOUT, || {
        (sandbox.status()["under_replicated"] == 0).then_some(())
    });
    write("b");
    sandbox.cluster("stop 2").assert_success();
    sandbox.cluster("stop 3").assert_success();
    sandbox.cluster("stop 1").assert_success();
    accident(&dir, &copy);
    sandbox
}

#[test]
fn replica_that_lost_records_does_not_truncate_the_others() {
    let sandbox =
        after_accident_of_last_leader(2, |dir, _| fs::remove_dir_all(dir.join("t-0")).unwrap());
    sandbox.cluster("up -d").assert_success();
    assert_eq!(sandbox.run("consume t -e").assert_success().stdout, "a\nb\n");
    assert!(
        sandbox
            .cluster("logs 1")
            .assert_success()
            .stdout
            .contains("t-0 ends at offset 0 but was committed up to 2")
    );
}

/// Simulates a power failure before `t-0` or any checkpoint of it reached the disk.
fn cut_power_early(dir: &Path) {
    fs::remove_dir_all(dir.join("t-0")).unwrap();
    let files = [
        "klog-boot",
        ".kafka_cleanshutdown",
        "replication-offset-checkpoint",
        "recovery-point-offset-checkpoint",
    ];
    files.iter().for_each(|name| fs::remove_file(dir.join(name)).unwrap());
}

#[test]
fn replica_wiped_by_a_power_failure_does_not_truncate_the_others() {
    let sandbox = after_accident_of_last_leader(1, |dir, _| cut_power_early(dir));
    sandbox.cluster("up -d").assert_success();
    assert_eq!(sandbox.run("consume t -e").assert_success().stdout, "a\nb\n");
}

#[test]
fn election_prefers_a_replica_missing_one_batch_to_an_empty_one() {
    let sandbox = Sandbox::with_nodes(5);
    sandbox.run("topic create t --assign 1:3:2").assert_success();
    for line in ["a", "b"] {
        fs::write(sandbox.path("line"), line).unwrap();
        sandbox.run(&format!("produce t -l {}", sandbox.path("line").display())).assert_success();
    }
    let dir = |node: u32| sandbox.clusters().join(format!("dev/node-{node}"));
    for node in [2, 3, 1] {
        sandbox.cluster(&format!("stop {node}")).assert_success();
    }
    let segment =
        fs::File::options().write(true).open(dir(3).join("t-0/00000000000000000000.log")).unwrap();
    segment.set_len(segment.metadata().unwrap().len() / 2).unwrap();
    fs::remove_file(dir(3).join("t-0/klog-manifest")).unwrap();
    fs::remove_dir_all(dir(2).join("t-0")).unwrap();
    cut_power_early(&dir(1));
    for node in [3, 2, 1] {
        sandbox.cluster(&format!("start {node}")).assert_success();
    }
    assert_eq!(sandbox.run("consume t -e").assert_success().stdout, "a\n");
}

#[test]
fn empty_partition_gets_a_leader_after_power_failure_despite_an_absent_replica() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d --port auto").assert_success();
    sandbox.run("topic create t --assign 1:2:3").assert_success();
    sandbox.cluster("stop 3").assert_success();
    sandbox.cluster("kill 1 2").assert_success();
    for node in [1, 2] {
        fs::remove_file(sandbox.clusters().join(format!("dev/node-{node}/klog-boot"))).unwrap();
    }
    sandbox.cluster("start 1 2").assert_success();
    until("it has a leader", TEST_TIMEOUT, || {
        sandbox.run("topic describe --health offline --no-headers").stdout.is_empty().then_some(())
    });
    assert_eq!(sandbox.run("consume t -e").assert_success().stdout, "");
    until("the message appears", TEST_TIMEOUT, || {
        sandbox
            .cluster("logs")
            .assert_success()
            .stdout
            .contains("stopped waiting for node 3")
            .then_some(())
    });
}

#[test]
fn partition_gets_a_leader_after_power_failure_wipes_all_replicas() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d --port auto").assert_success();
    sandbox.run("topic create t -p 3 -r 3").assert_success();
    sandbox.cluster("down").assert_success();
    for dir in (1..=3).map(|node| sandbox.clusters().join(format!("dev/node-{node}"))) {
        cut_power_early(&dir);
        // Partition 1 keeps only its directory, and partition 2 its empty log.
        fs::remove_dir_all(dir.join("t-1")).and_then(|()| fs::create_dir(dir.join("t-1"))).unwrap();
    }
    sandbox.cluster("up -d").assert_success();
    until("all partitions are fully replicated", TEST_TIMEOUT, || {
        (sandbox.status()["under_replicated"] == 0).then_some(())
    });
    assert_eq!(
        sandbox.run("topic describe --health offline --no-headers").assert_success().stdout,
        ""
    );
}

#[test]
fn corrupt_metadata_log_is_refetched() {
    let sandbox = after_accident_of_last_leader(1, |dir, _| {
        write_at(&dir.join("klog-quorum/raft.log"), 40, b"damage")
    });
    let data = sandbox.clusters().join("dev/node-1");
    sandbox
        .run(&format!("log verify {}", data.display()))
        .assert_failure(1, &["raft.log is damaged at byte 16"]);
    sandbox.cluster("up -d").assert_success();
    assert!(data.join("klog-quorum/quarantine/raft.log").exists());
    assert_eq!(sandbox.run("consume t -e").assert_success().stdout, "a\nb\n");
}

#[test]
fn stale_single_voter_metadata_does_not_form_a_separate_cluster() {
    let sandbox = Sandbox::new();
    let quorum = sandbox.clusters().join("dev/node-1/klog-quorum");
    let copy = sandbox.path("copy");
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    assert!(Command::new("cp").arg("-a").args([&quorum, &copy]).status().unwrap().success());
    (0..2).for_each(|_| _ = sandbox.cluster("add").assert_success());
    until("there are three voters", TEST_TIMEOUT, || {
        (roles(&sandbox) == ["controller", "voter", "voter"]).then_some(())
    });
    sandbox.run("topic create t --assign 1").assert_success();
    sandbox.cluster("stop 1").assert_success();
    fs::remove_dir_all(&quorum).and_then(|()| fs::rename(copy, &quorum)).unwrap();
    sandbox.cluster("start 1").assert_failure(1, &["move klog-quorum away instead"]);
    fs::remove_dir_all(&quorum).unwrap();
    sandbox.cluster("start 1").assert_success();
    assert!(quorum.with_file_name("t-0").exists());
}

#[test]
fn node_restored_from_an_old_copy_does_not_become_leader() {
    let sandbox = after_accident_of_last_leader(1, |dir, copy| {
        // Keep the current metadata log. Together with node 2, which stopped first, an old one
        // could outvote node 3.
        fs::remove_dir_all(copy.join("klog-quorum"))
            .and_then(|()| fs::rename(dir.join("klog-quorum"), copy.join("klog-quorum")))
            .unwrap();
        fs::remove_dir_all(dir).and_then(|()| fs::rename(copy, dir)).unwrap();
    });
    let up = sandbox.cluster("up -d").assert_success();
    assert!(up.stderr.contains("klog cluster elect --unclean"), "{up:?}");
    sandbox.cluster("elect --unclean -y").assert_success();
    assert_eq!(sandbox.run("consume t -e").assert_success().stdout, "a\nb\n");
}

#[test]
fn verify_finds_incomplete_indexes() {
    let data = with_transactions();
    fs::remove_file(data.file(0, "txnindex")).unwrap();
    data.assert_fails(
        "log verify",
        "missing entry for the transaction at offset 2, aborted at offset 3",
    );
    data.repair();
    assert_keys(&data.start(&[]), "0", "ac");
    let data = DataDir::with_segments();
    fs::write(data.file(0, "timeindex"), [0; 24]).unwrap();
    data.assert_fails("log verify", "does not end with the largest timestamp");
    data.repair();
}

#[test]
fn repair_of_a_corrupt_marker_removes_only_aborted_records() {
    for offset in [1, 3] {
        let data = with_transactions();
        write_at(&data.file(0, "log"), data.position_of(offset) + 30, b"???");
        data.repair();
        assert_keys(&data.start(&[]), "0", "ac");
    }
}

/// The aborted records in earlier segments would appear committed.
#[test]
fn single_segment_repair_is_rejected_if_its_lost_marker_affects_another() {
    let data = with_transactions().without_manifest();
    let log = fs::read(data.file(0, "log")).unwrap();
    let at = usize::try_from(data.position_of(3)).unwrap();
    fs::write(data.file(0, "log"), &log[..at]).unwrap();
    fs::write(data.file(3, "log"), &log[at..]).unwrap();
    fs::rename(data.file(0, "txnindex"), data.file(3, "txnindex")).unwrap();
    write_at(&data.file(3, "log"), 30, b"???");
    let mut repair = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    let output = repair.args(["log", "repair", "-y"]).arg(data.file(3, "log")).output().unwrap();
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("repair the whole partition directory"),
        "{output:?}"
    );
    data.repair();
    assert_keys(&data.start(&[]), "0", "ac");
}

#[test]
fn interrupted_repair_of_a_lost_marker_hides_no_committed_records() {
    let data = with_transactions();
    let listed = fs::read(data.file(0, "txnindex")).unwrap();
    write_at(&data.file(0, "log"), data.position_of(3) + 30, b"???");
    data.repair();
    fs::write(data.file(0, "txnindex"), listed).unwrap();
    data.assert_fails("log verify", "klog log repair");
    data.repair();
    assert_keys(&data.start(&[]), "0", "ac");
}

#[test]
fn wrong_txn_index_entry_removes_no_records_after_an_earlier_repair() {
    let data = with_transactions();
    fs::write(data.file(0, "log.damaged-61"), "?").unwrap();
    write_at(&data.file(0, "txnindex"), 24, &[1]);
    data.repair();
    assert_keys(&data.start(&[]), "0", "ac");
}

/// The merged segment's index has already replaced that of the first segment.
#[test]
fn interrupted_compaction_is_not_corruption() {
    let data = with_transactions().without_manifest();
    let log = fs::read(data.file(0, "log")).unwrap();
    let at = usize::try_from(data.position_of(2)).unwrap();
    fs::write(data.file(0, "log"), &log[..at])
        .and_then(|()| fs::write(data.file(2, "log"), &log[at..]))
        .unwrap();
    fs::copy(data.file(0, "txnindex"), data.file(2, "txnindex")).unwrap();
    ["index", "timeindex"]
        .iter()
        .for_each(|extension| fs::remove_file(data.file(0, extension)).unwrap());
    data.start(&[]).stop();
    let verified = data.run("log verify");
    assert!(verified.status.success(), "{verified:?}");
    fs::remove_file(data.file(2, "txnindex")).unwrap();
    let verified = data.run("log verify");
    assert!(format!("{verified:?}").contains("was aborted at offset 3"), "{verified:?}");
}

/// Otherwise the startup error would suggest a repair that does nothing.
#[test]
fn repair_fixes_everything_that_prevents_startup() {
    for (position, bytes, left) in [(300_073, &[0; 600_146][..], "1234789"), (7, &[1], "12356789")]
    {
        let data = DataDir::with_segments().without_manifest();
        assert_eq!(fs::metadata(data.file(3, "log")).unwrap().len(), 3 * 300_073);
        write_at(&data.file(3, "log"), position, bytes);
        fs::remove_file(data.file(3, "index")).unwrap();
        data.assert_fails("serve --listen 127.0.0.1:0 --data", "klog log repair");
        data.repair();
        assert_keys(&data.start(&[]), "0", left);
    }
}

/// The second startup does not know about the power failure, and must not report its losses again.
#[test]
fn crash_soon_after_a_power_failure_reports_no_further_loss() {
    let data = DataDir::with_segments();
    fs::File::options().write(true).open(data.file(6, "log")).unwrap().set_len(300_073).unwrap();
    ["klog-boot", ".kafka_cleanshutdown"]
        .iter()
        .for_each(|name| fs::remove_file(data.path(name)).unwrap());
    let mut node = data.start(&[]);
    node.wait_for_log("ends at offset 7 but was committed up to 9");
    node.kill();
    assert_eq!(data.start(&[]).warnings(), "");
}

/// A topic's metadata reaches the disk before its partition directories do.
#[test]
fn partition_lost_in_a_power_failure_gets_a_leader() {
    let data = DataDir::after(|node| _ = ok(node, &["topic", "create", "t"], b""));
    ["klog-boot", ".kafka_cleanshutdown"]
        .iter()
        .for_each(|name| fs::remove_file(data.path(name)).unwrap());
    fs::write(data.path("klog-broker-epoch"), "").unwrap();
    fs::remove_dir_all(data.path("t-0")).unwrap();
    ok(
        &data.start(&[]),
        &["produce", "t", "-X", "delivery.timeout.ms=20000", "-X", "request.timeout.ms=10000"],
        b"a\n",
    );
}

/// A single node crashed between committing a topic deletion and removing the directory.
#[test]
fn partition_being_deleted_at_a_crash_is_not_kept_as_stray() {
    let data = DataDir::with_segments();
    let copy = data.0.path().join("copy");
    assert!(
        Command::new("cp").arg("-r").args([&data.path("t-0"), &copy]).status().unwrap().success()
    );
    let mut node = data.start(&[]);
    ok(&node, &["topic", "delete", "t", "-y"], b"");
    let checkpoint = || fs::read_to_string(data.path("replication-offset-checkpoint")).unwrap();
    until("its high watermark is removed from the checkpoint", TEST_TIMEOUT, || {
        (!checkpoint().contains("t 0")).then_some(())
    });
    node.kill();
    fs::rename(copy, data.path("t-0")).unwrap();
    assert_eq!(data.start(&[]).warnings(), "");
    assert!(!data.path("t-0").exists());
}

#[test]
fn segments_without_timestamps_are_not_rescanned_at_startup() {
    let line = format!("{{\"timestamp\":-1,\"value\":\"{}\"}}", "x".repeat(600_000));
    let data = DataDir::after(|node| {
        (0..2).for_each(|_| drop(ok(node, &["produce", "t", "-J"], line.as_bytes())))
    });
    // A scan would find this corruption and fail the startup.
    write_at(&data.file(0, "log"), 1000, b"?");
    data.start(&[]);
}

/// The corrupt epoch makes the broker reject the next fetch as out of range.
#[test]
fn corrupt_leader_epoch_does_not_rewind_a_consumer() {
    let data = DataDir::with_segments();
    write_at(&data.file(0, "log"), 2 * 300_073 + 13, &[0xff]);
    assert_keys(&data.start(&[]), "0", "123456789");
}

#[test]
fn corrupt_base_offset_deletes_no_segments() {
    // Flip one bit in the last batch of a closed segment, which startup rescans after a crash or if
    // its index is missing.
    for (byte, has_index, may_have_gaps) in
        [(6, true, false), (0, true, false), (6, false, false), (0, false, false), (6, false, true)]
    {
        let data = DataDir::with_segments().without_manifest();
        if may_have_gaps {
            fs::remove_file(data.file(0, "gapless")).unwrap();
            fs::write(data.file(9, "log"), "").unwrap();
        }
        write_at(&data.file(3, "log"), 2 * 300_073 + byte, &[0x40]);
        // A marker that an interrupted startup left for a later segment makes no difference.
        fs::write(data.file(6, "reindexing"), "").unwrap();
        match has_index {
            true => [".kafka_cleanshutdown", "recovery-point-offset-checkpoint"]
                .into_iter()
                .for_each(|name| fs::remove_file(data.path(name)).unwrap()),
            false => fs::remove_file(data.file(3, "index")).unwrap(),
        }
        data.assert_fails(
            "serve --listen 127.0.0.1:0 --data",
            "valid records follow: run 'klog log repair'",
        );
        data.repair();
        assert_keys(&data.start(&[]), "0", "12345789");
    }
}

#[test]
fn compaction_rejects_a_corrupt_base_offset() {
    for wrong in [0x80, 0x40] {
        let data = DataDir::with_segments();
        write_at(&data.file(0, "log"), 300_073, &[wrong]);
        data.start(&["log.cleanup.policy=compact", "log.cleaner.backoff.ms=10"])
            .wait_for_log("is damaged: at byte 300073: unexpected offset");
    }
}

#[test]
fn segment_with_an_out_of_range_base_offset_is_reported() {
    let data = DataDir::with_segments();
    fs::write(data.file(i64::MAX, "log"), "").unwrap();
    data.assert_fails("serve --listen 127.0.0.1:0 --data", "log start offset is out of range");
}

#[test]
fn startup_does_not_truncate_legacy_messages() {
    let data = DataDir::after(|node| drop(ok(node, &["topic", "create", "t"], b"")));
    fs::write(data.file(0, "log"), crate::support::golden::OLD_MESSAGE).unwrap();
    data.assert_fails("serve --listen 127.0.0.1:0 --data", "before Kafka 0.11");
    assert_eq!(fs::read(data.file(0, "log")).unwrap(), crate::support::golden::OLD_MESSAGE);
}

#[test]
fn partition_dir_added_after_a_crash_is_not_deleted() {
    let theirs = DataDir::with_segments();
    let data = DataDir::after(|node| drop(ok(node, &["produce", "u"], b"1\n")));
    fs::remove_file(data.path(".kafka_cleanshutdown")).unwrap();
    fs::rename(theirs.path("t-0"), data.path("t-0")).unwrap();
    data.start(&[]).wait_for_log("-stray is not a partition of this node");
    // The log asks the operator to inspect the stray directory, so `log dump` must accept it.
    let mut dirs = fs::read_dir(data.path("")).unwrap().map(|entry| entry.unwrap().path());
    let stray = dirs.find(|dir| dir.to_string_lossy().ends_with("-stray")).unwrap();
    let dumped = Command::new(env!("CARGO_BIN_EXE_klog"))
        .args(["log", "dump", "-f", "%t%k"])
        .arg(stray)
        .output()
        .unwrap();
    assert_eq!(String::from_utf8_lossy(&dumped.stdout), "t1t2t3t4t5t6t7t8t9");
}

/// Apache Kafka refuses to start if its log directory contains one of klog's directories.
#[test]
fn nothing_is_created_in_a_kafka_log_dir() {
    let data = DataDir(tempfile::tempdir().unwrap());
    fs::create_dir_all(data.path("__cluster_metadata-0")).unwrap();
    data.assert_fails("serve --listen 127.0.0.1:0 --data", "belongs to Apache Kafka");
    assert!(!data.path("klog-quorum").exists());
}

#[test]
fn kafka_swap_file_is_reported() {
    let data = DataDir::with_segments();
    fs::rename(data.file(3, "log"), data.file(3, "log.swap")).unwrap();
    for subcommand in ["verify", "dump", "repair -y"] {
        data.assert_fails(&format!("log {subcommand}"), "log.swap");
    }
    // This holds even if the directory contains nothing else.
    let kept = data.file(3, "log.swap");
    let others = fs::read_dir(kept.parent().unwrap())
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| *path != kept);
    others.for_each(|path| fs::remove_file(path).unwrap());
    data.assert_fails("log verify", "log.swap");
}

/// Up to Kafka 3.8, followers and compaction index the last offset of several batches at the
/// position of the first.
#[test]
fn index_entry_may_cover_several_batches() {
    let data = DataDir::with_segments();
    for (relative, is_valid) in [(2, true), (3, false)] {
        fs::write(data.file(0, "index"), [[0, 0, 0, relative], 300_073u32.to_be_bytes()].concat())
            .unwrap();
        assert_eq!(data.run("log verify").status.success(), is_valid, "{relative}");
    }
}

/// The directory may belong to another node, and its partitions would be treated as reassigned
/// away.
#[test]
fn partitions_without_meta_properties_are_left_alone() {
    let data = DataDir::with_segments();
    fs::remove_file(data.path("meta.properties")).unwrap();
    data.assert_fails("serve --listen 127.0.0.1:0 --data", "no meta.properties");
}

/// Applies `harm` to a segment of a running node, reads from it, and waits until the node logs
/// `words`.
fn check_logged_on_read(harm: impl FnOnce(&Path), words: &str) {
    let data = DataDir::with_segments();
    let node = data.start(&[]);
    harm(&data.file(3, "log"));
    let mut consume = Command::new(env!("CARGO_BIN_EXE_klog"));
    let mut reader = consume
        .args(["-b", node.address(), "consume", "t", "-o", "3", "--timeout", "30s"])
        .spawn()
        .unwrap();
    node.wait_for_log(words);
    reader.kill().and_then(|()| reader.wait()).unwrap();
}

#[test]
fn segment_deleted_under_a_running_node_is_logged() {
    check_logged_on_read(
        |file| fs::remove_file(file).unwrap(),
        "00000000000000000003.log is damaged: the file is missing",
    );
}

#[test]
fn unopenable_segment_is_logged_with_the_cause() {
    // Use a symlink loop, because file permissions do not stop root.
    let harm = |file: &Path| fs::remove_file(file).and_then(|()| symlink(file, file)).unwrap();
    check_logged_on_read(harm, "t-0 cannot be read: Too many levels of symbolic links");
}
