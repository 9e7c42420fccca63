//! Missing, failing and slow system calls: a node falls back or logs the failure.
//! `syscall_faults.c` injects the faults through `LD_PRELOAD`.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Instant;

use klog::internal::protocol::api::k26_end_txn::EndTxnRequest;
use klog::internal::protocol::api::k65_describe_transactions::DescribeTransactionsRequest;
use klog::internal::protocol::error::ErrorCode;
use nix::errno::Errno;

use crate::support::cli::{check, klog, ok};
use crate::support::local_cluster::{LocalCluster, isr_is, produce};
use crate::support::produce_process::open_transaction;
use crate::support::raw::RawConnection;
use crate::support::sandbox::Sandbox;
use crate::support::{Node, TEST_TIMEOUT, until};

/// A pseudo-errno that makes the call block until it is allowed again.
const HANGS: Errno = Errno::EINPROGRESS;
/// A pseudo-errno that delays the call by 100 ms.
const IS_SLOW: Errno = Errno::EALREADY;
/// For nodes that are too busy to respond promptly.
const SLOW_ELECTIONS: [&str; 2] = ["--set", "controller.quorum.election.timeout.ms=3000"];

/// A directory with the node's data, the preloaded library, and one file per failing call.
struct FaultySystem(tempfile::TempDir);

impl FaultySystem {
    fn new() -> FaultySystem {
        let dir = tempfile::tempdir().unwrap();
        let mut cc = Command::new("cc");
        cc.args(["-shared", "-fPIC", &format!("-DFOLDER={:?}", dir.path()), "-o"])
            .arg(dir.path().join("refuse.so"));
        assert!(
            cc.args([
                concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/storage/syscall_faults.c"),
                "-ldl"
            ])
            .status()
            .unwrap()
            .success()
        );
        FaultySystem(dir)
    }

    fn start(&self) -> Node {
        Node::open_with_env(
            &self.0.path().join("data"),
            &["--set", "log.segment.bytes=1048576"],
            ("LD_PRELOAD", &self.library()),
        )
    }

    /// Starts three nodes that tolerate a hung disk for three seconds.
    fn start_cluster(&self, session_ms: u32) -> LocalCluster {
        self.start_cluster_with(session_ms, &[], &[])
    }

    fn start_cluster_with(
        &self,
        session_ms: u32,
        more: &[&str],
        variables: &[(&str, &str)],
    ) -> LocalCluster {
        let sandbox = Sandbox::new();
        let mut up = sandbox.command(&[
            "cluster",
            "up",
            "-d",
            "--port",
            "auto",
            "--set",
            "replica.lag.time.max.ms=3000",
            "--set",
        ]);
        let up = up
            .arg(format!("broker.session.timeout.ms={session_ms}"))
            .args(more)
            .envs(variables.iter().copied())
            .env("LD_PRELOAD", self.library())
            .output()
            .unwrap();
        assert!(up.status.success(), "{up:?}");
        LocalCluster::from_sandbox(sandbox)
    }

    fn library(&self) -> String {
        self.0.path().join("refuse.so").display().to_string()
    }

    fn allow(&self, call: &str) {
        fs::remove_file(self.0.path().join(call)).unwrap();
    }

    fn inject(&self, call: &str, errno: Errno) {
        fs::write(self.0.path().join(call), vec![0; errno as usize]).unwrap();
    }
}

/// Produces more than one segment to topic `t`.
fn fill(node: &Node) {
    for key in ["1", "2", "3", "4"] {
        ok(
            node,
            &[
                "produce",
                "t",
                "-k",
                key,
                "-X",
                "delivery.timeout.ms=10000",
                "-X",
                "request.timeout.ms=5000",
            ],
            &[b'x'; 400_000],
        );
    }
}

#[test]
fn node_falls_back_if_the_file_system_lacks_calls() {
    let system = FaultySystem::new();
    ["sendfile64", "posix_fallocate", "fsync"]
        .into_iter()
        .for_each(|call| system.inject(call, Errno::EINVAL));
    system.inject("syncfs", Errno::ENOSYS);
    let mut node = system.start();
    fill(&node);
    check(&node, &["consume", "t", "-e", "-f", "%k:%S "], "1:400000 2:400000 3:400000 4:400000 ");
    node.stop();
    assert_eq!(node.warnings(), "");
    assert!(system.0.path().join("data/.kafka_cleanshutdown").exists());
}

#[test]
fn node_runs_without_flock_as_on_nfs() {
    let system = FaultySystem::new();
    system.inject("flock", Errno::EINVAL);
    ok(&system.start(), &["produce", "t"], b"a\n");
}

#[test]
fn disk_of_unknown_size_is_not_full() {
    let system = FaultySystem::new();
    system.inject("statvfs", Errno::EINVAL);
    system.start_cluster(20_000).create("t", &[1, 2, 3], &[]);
}

#[test]
fn compaction_works_without_futimens() {
    let system = FaultySystem::new();
    system.inject("futimens", Errno::EPERM);
    let node = Node::open_with_env(
        &system.0.path().join("data"),
        &["--set", "log.cleaner.backoff.ms=50"],
        ("LD_PRELOAD", &system.library()),
    );
    ok(
        &node,
        &["topic", "create", "t", "-c", "cleanup.policy=compact", "-c", "segment.bytes=1048576"],
        b"",
    );
    (0..3).for_each(|_| drop(ok(&node, &["produce", "t", "-k", "k"], &[b'x'; 400_000])));
    until("the first is gone", TEST_TIMEOUT / 4, || {
        (ok(&node, &["consume", "t", "-e", "-f", "%o"], b"") == b"12").then_some(())
    });
}

/// The node would accept records and then fail to restart.
#[test]
fn file_system_without_mmap_is_rejected_at_startup() {
    let system = FaultySystem::new();
    system.inject("mmap64", Errno::ENODEV);
    let mut klog = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    klog.args(["serve", "--listen", "127.0.0.1:0"])
        .current_dir(system.0.path())
        .env("LD_PRELOAD", system.library());
    let output = klog.timeout(TEST_TIMEOUT / 4).output().unwrap();
    assert!(
        output.status.code() == Some(1)
            && String::from_utf8_lossy(&output.stderr).contains("does not support mmap"),
        "{output:?}"
    );
}

/// The second topic would share the first one's directory, and deleting one would delete both.
#[test]
fn topics_differing_only_in_case_are_rejected_on_a_case_insensitive_file_system() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(".LOCK"), "").unwrap();
    let node = Node::open(dir.path(), &[]);
    for names in [&["orders", "Orders"][..], &["ORDERS"]] {
        let output = klog(&node, &[&["topic", "create"], names].concat(), b"");
        let message =
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(
            output.status.code() == Some(1) && message.contains("is case-insensitive"),
            "{message}"
        );
    }
    ok(&node, &["topic", "create", "orders", "--if-not-exists"], b"");
    ok(&Node::start(), &["topic", "create", "orders", "Orders"], b"");
}

#[test]
fn sendfile_failure_is_logged() {
    let system = FaultySystem::new();
    let node = system.start();
    fill(&node);
    system.inject("sendfile64", Errno::EIO);
    let mut reader = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
    reader.args(["consume", "t", "-b", node.address(), "-f", "%k", "-e"]).timeout(TEST_TIMEOUT / 4);
    let read = std::thread::spawn(move || reader.output().unwrap());
    node.wait_for_log("t-0/00000000000000000000.log: Input/output error");
    system.allow("sendfile64");
    assert_eq!(read.join().unwrap().stdout, b"1234");
}

#[test]
fn flush_failure_is_logged_with_partition_and_cause() {
    let system = FaultySystem::new();
    let node = system.start();
    ok(&node, &["topic", "create", "t", "-c", "write.caching=true"], b"");
    ok(&node, &["produce", "t"], b"first\n");
    system.inject("fdatasync", Errno::EIO);
    // The third record rolls the segment, which triggers a flush.
    (0..3).for_each(|_| {
        drop(ok(&node, &["produce", "t", "-X", "enable.idempotence=false"], &[b'x'; 400_000]))
    });
    node.wait_for_log("t-0 rejects writes until the node restarts: ");
    node.wait_for_log("Input/output error");
}

#[test]
fn consumer_commits_nothing_that_it_cannot_sync_to_its_output_file() {
    let system = FaultySystem::new();
    let node = Node::start();
    ok(&node, &["produce", "t"], b"first\n");
    system.inject("fdatasync", Errno::EIO);
    for flag in ["-g", "--share"] {
        let group = format!("group{flag}");
        let arguments = ["consume", "t", flag, &group, "-e"];
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        command.args(["-b", node.address()]).args(arguments).env("LD_PRELOAD", system.library());
        command.stdout(fs::File::create(system.0.path().join("output")).unwrap());
        let output = command.output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        check(&node, &arguments, "first\n");
    }
}

/// A power failure could lose the commit decision, and the remaining partitions would be aborted.
#[test]
fn transaction_is_not_committed_if_its_decision_failed_to_flush() {
    let system = FaultySystem::new();
    let node = system.start();
    ok(&node, &["produce", "t"], b"first\n");
    let (mut child, _stdin) = open_transaction(&node, "t", "id");
    ok(&node, &["topic", "config", "set", "__transaction_state", "flush.messages=1"], b"");
    let mut conn = RawConnection::connect(node.address()).unwrap();
    let open = conn
        .call(0, &DescribeTransactionsRequest { transactional_ids: vec!["id".to_owned()] })
        .transaction_states
        .remove(0);
    let commit = EndTxnRequest {
        transactional_id: "id".to_owned(),
        producer_id: open.producer_id,
        producer_epoch: open.producer_epoch,
        committed: true,
    };
    system.inject("fdatasync", Errno::EIO);
    let codes = [(); 3].map(|()| conn.call(3, &commit).error_code);
    child.kill().and_then(|()| child.wait()).unwrap();
    assert!(!codes.contains(&0), "{codes:?}");
    let read = klog(&node, &["consume", "t", "-e", "--timeout", "1s"], b"");
    assert_eq!((read.status.code(), read.stdout.as_slice()), (Some(1), &b"first\n"[..]));
}

#[test]
fn unlink_failure_is_logged() {
    let system = FaultySystem::new();
    let node = system.start();
    fill(&node);
    system.inject("unlink", Errno::EPERM);
    ok(&node, &["topic", "trim", "t", "-o", "3", "-y"], b"");
    node.wait_for_log("cannot delete log files: ");
}

#[test]
fn partition_open_failure_is_logged_and_retried() {
    let node = Node::start();
    let in_the_way = node.data().join("t-0");
    fs::write(&in_the_way, "").unwrap();
    ok(&node, &["topic", "create", "t"], b"");
    node.wait_for_log("t-0: File exists");
    fs::remove_file(&in_the_way).unwrap();
    until("it is opened", TEST_TIMEOUT, || in_the_way.is_dir().then_some(()));
    ok(&node, &["produce", "t"], b"a\n");
}

#[test]
fn thread_spawn_failure_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    for words in
        ["serve --listen 127.0.0.1:0", "produce t -b 127.0.0.1:1", "consume t -b 127.0.0.1:1"]
    {
        let mut klog = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        // No address space can hold a stack of this size.
        klog.args(words.split(' '))
            .current_dir(dir.path())
            .env("RUST_MIN_STACK", (1u64 << 60).to_string());
        let output = klog.timeout(TEST_TIMEOUT / 4).output().unwrap();
        assert!(
            output.status.code() == Some(1)
                && String::from_utf8_lossy(&output.stderr).contains("ulimit -u"),
            "{words}: {output:?}"
        );
    }
}

/// The node ids, with the controller last.
fn controller_last(cluster: &LocalCluster) -> [i32; 3] {
    let controller = cluster.controller();
    [controller % 3 + 1, (controller + 1) % 3 + 1, controller]
}

#[test]
fn leader_with_disk_errors_yields_leadership_until_they_stop() {
    let system = FaultySystem::new();
    let cluster = system.start_cluster(20_000);
    let [faulty, a, b] = controller_last(&cluster);
    cluster.create("t", &[faulty, a, b], &[]);
    let call = format!("pwritev.{}", cluster.node_status(faulty, "pid"));
    system.inject(&call, Errno::EIO);
    until("it leads no more", TEST_TIMEOUT, || {
        (cluster.produce(faulty, "t", -1, b"a") == ErrorCode::NotLeaderOrFollower).then_some(())
    });
    let leader = cluster.wait_for_partition(a, "t", "the others go on", isr_is(&[a, b])).leader_id;
    until("a record is accepted", TEST_TIMEOUT, || {
        (cluster.produce(leader, "t", -1, b"b") == ErrorCode::None).then_some(())
    });
    system.allow(&call);
    cluster.wait_for_partition(a, "t", "it is back", isr_is(&[1, 2, 3]));
    assert_eq!(cluster.values(leader, "t"), ["b"]);
}

#[test]
fn leader_with_a_hung_flush_yields_leadership() {
    let system = FaultySystem::new();
    let cluster = system.start_cluster(20_000);
    let [hung, a, b] = controller_last(&cluster);
    cluster.create("t", &[hung, a, b], &[("flush.messages", "1")]);
    let call = format!("fdatasync.{}", cluster.node_status(hung, "pid"));
    system.inject(&call, HANGS);
    let mut to = cluster.raw(hung);
    let waiting = std::thread::spawn(move || produce(&mut to, "t", 1, b"a"));
    until("the message is logged", TEST_TIMEOUT, || {
        cluster
            .sandbox
            .cluster(&format!("logs {hung}"))
            .stdout
            .contains("is returning errors or stalling")
            .then_some(())
    });
    cluster.wait_for_partition(a, "t", "the others go on", isr_is(&[a, b]));
    system.allow(&call);
    waiting.join().unwrap();
}

/// Topic `other` needs two in-sync replicas, and none of its files fails.
#[test]
fn disk_errors_remove_at_most_one_node_and_only_if_that_helps() {
    let system = FaultySystem::new();
    let cluster = system.start_cluster(20_000);
    let [a, b, c] = controller_last(&cluster);
    for (name, replicas) in
        [("alone", &[c][..]), ("of-a", &[a, b, c]), ("of-b", &[b, a, c]), ("other", &[c, a, b])]
    {
        cluster.create(name, replicas, &[]);
    }
    [a, b, c].iter().for_each(|id| {
        system.inject(&format!("pwritev.{}", cluster.node_status(*id, "pid")), Errno::EIO)
    });
    let has_disk_errors = |id: i32| {
        cluster
            .sandbox
            .cluster(&format!("logs {id}"))
            .stdout
            .contains("is returning errors or stalling")
    };
    let produce_error = |id, name| {
        assert_eq!(cluster.produce(c, "alone", 1, b"x"), ErrorCode::KafkaStorageError);
        cluster.produce(id, name, 1, b"x")
    };
    until("the first leaves", TEST_TIMEOUT, || {
        (produce_error(a, "of-a") == ErrorCode::NotLeaderOrFollower).then_some(())
    });
    until("the second node logs disk errors", TEST_TIMEOUT, || {
        (produce_error(b, "of-b") != ErrorCode::None && has_disk_errors(b)).then_some(())
    });
    // Wait for at least five heartbeats, with any of which the node could leave.
    let started = Instant::now();
    until("a second has passed", TEST_TIMEOUT, || {
        (produce_error(b, "of-b") != ErrorCode::None && started.elapsed().as_secs() >= 1)
            .then_some(())
    });
    assert!(!has_disk_errors(c));
    assert!(cluster.wait_for_partition(c, "other", "it is there", |_| true).isr_nodes.len() >= 2);
}

/// Runs `command`, which works on many partitions of a slow disk for longer than a session, and
/// asserts that `t` keeps accepting records.
fn check_does_not_block(cluster: &LocalCluster, command: &mut Command) {
    let mut working = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut to = cluster.raw(1);
    let ended = until("it has ended", TEST_TIMEOUT, || {
        assert_eq!(produce(&mut to, "t", 1, b"a"), ErrorCode::None);
        working.try_wait().unwrap()
    });
    assert!(ended.success(), "{:?}", working.wait_with_output());
}

#[test]
fn slow_topic_creation_does_not_block_other_topics() {
    let system = FaultySystem::new();
    let cluster = system.start_cluster_with(4_000, &SLOW_ELECTIONS, &[]);
    cluster.create("t", &[1, 2, 3], &[]);
    system.inject("mkdir", IS_SLOW);
    // Partitions are created in parallel, so scale their number with the cores.
    let count = 80 * std::thread::available_parallelism().unwrap().get().min(8);
    check_does_not_block(
        &cluster,
        &mut cluster.sandbox.command(&[
            "topic",
            "create",
            "wide",
            "-r",
            "3",
            "-p",
            &count.to_string(),
        ]),
    );
}

/// The first append creates each partition's leader epoch file. If a leader wrote its 50 files
/// without yielding its one thread, or if followers wrote theirs on that thread, the timeouts would
/// expire.
#[test]
fn first_appends_to_many_partitions_do_not_block_other_topics() {
    check_first_appends_with_slow_nodes(&[1, 2, 3]);
}

/// Node 1 sends 50 first batches in one response. If its followers applied them all before they
/// fetched again, it would resign.
#[test]
fn slow_followers_keep_fetching_during_first_appends() {
    check_first_appends_with_slow_nodes(&[2, 3]);
}

fn check_first_appends_with_slow_nodes(slow: &[i32]) {
    let system = FaultySystem::new();
    let cluster =
        system.start_cluster_with(4_000, &SLOW_ELECTIONS, &[("TOKIO_WORKER_THREADS", "1")]);
    cluster.create("t", &[1, 2, 3], &[]);
    assert!(
        cluster
            .sandbox
            .command(&["topic", "create", "wide", "-r", "3", "-p", "150"])
            .output()
            .unwrap()
            .status
            .success()
    );
    let lines = cluster.sandbox.path("lines");
    fs::write(&lines, (0..1_000).map(|key| format!("{key}:a\n")).collect::<String>()).unwrap();
    slow.iter().for_each(|id| {
        system.inject(&format!("rename.{}", cluster.node_status(*id, "pid")), IS_SLOW)
    });
    check_does_not_block(
        &cluster,
        cluster.sandbox.command(&["produce", "wide", "-K:", "-l"]).arg(lines),
    );
}
