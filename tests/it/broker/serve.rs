//! `klog serve` as a process: readiness, shutdown, rejected configs and directories, and durability
//! across restarts.

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};

use klog::broker::{Server, ServerConfig};
use klog::internal::protocol::api::k20_delete_topics::DeleteTopicsRequest;
use nix::sys::signal::{Signal, kill};
use nix::sys::stat::Mode;
use nix::unistd::{Pid, mkfifo};

use crate::support::cli::{lines, ok};
use crate::support::node::startup_error;
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT, in_mount_namespace, shutdown_signals, until};

/// Produces `count` records to partition 0 and waits for their acknowledgement.
fn fill(node: &Node, topic: &str, count: u32) {
    ok(node, &["produce", topic, "-p", "0"], lines(1..=count).as_bytes());
}

/// Returns the end offset of partition 0, which must not be empty.
fn end_offset(node: &Node, topic: &str) -> i64 {
    let last = ok(node, &["consume", topic, "-p", "0", "-o", "-1", "-e", "-f", "%o"], b"");
    String::from_utf8(last).unwrap().parse::<i64>().unwrap() + 1
}

#[test]
fn records_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = Node::open(&data, &[]);
    fill(&node, "kept", 100);
    let (status, _) = node.stop();
    assert!(status.success(), "{status}");

    let mut node = Node::open(&data, &[]);
    assert_eq!(end_offset(&node, "kept"), 100);
    fill(&node, "kept", 50);
    node.kill();
    let node = Node::open(&data, &[]);
    assert_eq!(end_offset(&node, "kept"), 150, "the kernel has what a killed process wrote");
}

/// This includes SIGHUP, from closing the node's terminal.
#[test]
fn every_shutdown_signal_stops_the_node_cleanly() {
    for signal in shutdown_signals() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let mut node = Node::open(&data, &[]);
        node.signal(signal);
        until("it stopped", TEST_TIMEOUT, || (!node.is_alive()).then_some(()));
        assert!(data.join(".kafka_cleanshutdown").exists(), "{signal}");
    }
}

/// Clients do not depend on the ready line.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn node_serves_even_if_stdout_is_unwritable() {
    let dir = tempfile::tempdir().unwrap();
    let full = fs::File::options().write(true).open("/dev/full").unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["serve", "-q", "--listen", "127.0.0.1:0", "--data"]).arg(dir.path().join("data"));
    let mut node =
        command.stdin(Stdio::null()).stdout(full).stderr(Stdio::piped()).spawn().unwrap();
    let mut message = String::new();
    BufReader::new(node.stderr.as_mut().unwrap()).read_line(&mut message).unwrap();
    let address = message.trim_end().rsplit(' ').next().unwrap();
    let listed = Command::new(env!("CARGO_BIN_EXE_klog"))
        .args(["-b", address, "topic", "list"])
        .output()
        .unwrap();
    node.kill().unwrap();
    node.wait().unwrap();
    assert!(
        message.contains("cannot write to stdout") && listed.status.success(),
        "{message}{listed:?}"
    );
}

#[test]
fn idle_node_uses_little_memory() {
    let node = Node::start();
    fill(&node, "small", 10);
    // A debug build's private memory is close to that of a release build.
    assert!(node.private_kib() < 32 * 1024, "{} KiB", node.private_kib());
}

/// One of these descriptors is the node's own client listener.
#[test]
fn descriptor_that_was_not_inherited_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    for number in 3..20 {
        let text = startup_error(&[
            "--listen",
            "127.0.0.1:0",
            "--http",
            &format!("fd:{number}"),
            "--data",
            dir.path().to_str().unwrap(),
        ]);
        assert!(text.contains(&format!("fd:{number}")), "{text}");
    }
}

#[test]
fn second_process_on_the_same_data_dir_is_rejected() {
    let node = Node::start();
    let text = startup_error(&["--listen", "127.0.0.1:0", "--data", node.data().to_str().unwrap()]);
    assert!(text.contains(node.data().to_str().unwrap()), "{text}");
    // An operator might delete the lock file, thinking that it is stale.
    fs::remove_file(node.data().join(".lock")).unwrap();
    assert!(
        startup_error(&["--listen", "127.0.0.1:0", "--data", node.data().to_str().unwrap()])
            .contains("in use")
    );
    fill(&node, "untouched", 1);
}

#[test]
fn inconsistent_configs_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    for (settings, message) in [
        (
            &["log.cleaner.min.compaction.lag.ms=2", "log.cleaner.max.compaction.lag.ms=1"][..],
            "must not be more than",
        ),
        (
            &["group.consumer.session.timeout.ms=3000"],
            "at least 45000 (group.consumer.min.session.timeout.ms)",
        ),
        (
            &["group.consumer.min.session.timeout.ms=1", "group.consumer.session.timeout.ms=5000"],
            "more than consumer.heartbeat.interval.ms",
        ),
        (
            &["group.min.session.timeout.ms=2000000"],
            "must not be more than group.max.session.timeout.ms",
        ),
        (&["default.replication.factor=0"], "at least 1"),
        (&["group.consumer.assignors=com.example.Mine"], "one of: uniform, range"),
        (&["principal.builder.class=com.example.Mine"], "DefaultKafkaPrincipalBuilder"),
        (
            &["authorizer.class.name=com.example.StandardAuthorizer", "super.users=User:a"],
            "unsupported authorizer com.example",
        ),
        (&["listener.security.protocol.map=PLAINTEXT:SASL_SSL"], "PLAINTEXT uses SASL_SSL"),
        (&["max.connections.per.ip=0"], "allows at least one address"),
        (&["offsets.topic.num.partitions=10001"], "no more than 10000"),
    ] {
        let mut arguments = vec!["--listen", "127.0.0.1:0", "--data", dir.path().to_str().unwrap()];
        arguments.extend(settings.iter().flat_map(|setting| ["--set", setting]));
        let text = startup_error(&arguments);
        assert!(text.contains(message), "{text}");
    }
}

#[test]
fn node_that_cannot_join_logs_why() {
    let dir = tempfile::tempdir().unwrap();
    let other = crate::support::port::Port::free();
    let port = other.address().to_string();
    let _first = Node::open_with_env(
        &dir.path().join("first"),
        &["--internal-listen", &port, "--peers", &format!("1@{port}")],
        ("KLOG_CLUSTER_SECRET", "one"),
    );
    let message = dir.path().join("said");
    let mut second = Command::new(env!("CARGO_BIN_EXE_klog"));
    second.args([
        "serve",
        "--listen",
        "127.0.0.1:0",
        "--internal-listen",
        "127.0.0.1:0",
        "--node-id",
        "2",
        "--peers",
        &format!("1@{port}"),
    ]);
    second.arg("--data").arg(dir.path().join("second")).env("KLOG_CLUSTER_SECRET", "another");
    let mut second =
        second.stdout(Stdio::null()).stderr(fs::File::create(&message).unwrap()).spawn().unwrap();
    let result = std::panic::catch_unwind(|| {
        for words in ["failed: the cluster secrets differ", "waiting for a majority of the voters"]
        {
            until(words, TEST_TIMEOUT / 4, || {
                fs::read_to_string(&message).unwrap().contains(words).then_some(())
            });
        }
    });
    second.kill().and_then(|()| second.wait()).unwrap();
    result.unwrap();
}

/// Shutdown must not wait for long operations such as compaction. The supervisor would kill the
/// node, or find its directory still locked.
#[test]
fn node_blocked_on_disk_io_still_stops_on_sigterm() {
    let dir = tempfile::tempdir().unwrap();
    let certificate = dir.path().join("certificate.pem");
    mkfifo(&certificate, Mode::S_IRUSR | Mode::S_IWUSR).unwrap();
    let setting = format!("ssl.keystore.location={}", certificate.display());
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command
        .args(["serve", "--listen", "127.0.0.1:0", "--set", &setting, "--data"])
        .arg(dir.path().join("data"));
    let mut node = command.stdout(Stdio::null()).spawn().unwrap();
    // Opening the FIFO succeeds once the node reads it, and the read blocks while it stays open.
    let reading = fs::OpenOptions::new().write(true).open(&certificate).unwrap();
    kill(Pid::from_raw(node.id().cast_signed()), Signal::SIGTERM).unwrap();
    let status = until("the node ended", TEST_TIMEOUT, || node.try_wait().unwrap());
    assert!(status.success(), "{status}");
    drop(reading);
}

/// The files are deleted in the background.
#[test]
fn deleted_topic_leaves_no_files() {
    let node = Node::start();
    fill(&node, "gone", 10);
    let found = || {
        fs::read_dir(node.data())
            .unwrap()
            .any(|entry| entry.unwrap().file_name().to_str().unwrap().starts_with("gone-"))
    };
    assert!(found());
    let request = DeleteTopicsRequest {
        topic_names: vec!["gone".to_owned()],
        timeout_ms: 30_000,
        ..DeleteTopicsRequest::default()
    };
    assert_eq!(
        RawConnection::connect(node.address()).unwrap().call(5, &request).responses[0].error_code,
        0
    );
    until("the files are gone", TEST_TIMEOUT, || (!found()).then_some(()));
}

#[test]
fn port_in_use_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let text =
        startup_error(&["--listen", &address, "--data", dir.path().join("data").to_str().unwrap()]);
    assert!(text.contains(&address), "{text}");
}

#[test]
fn data_dir_of_another_node_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = Node::open(&data, &["--node-id", "7"]);
    node.stop();
    let text = startup_error(&[
        "--listen",
        "127.0.0.1:0",
        "--node-id",
        "8",
        "--data",
        data.to_str().unwrap(),
    ]);
    assert!(text.contains('7') && text.contains('8'), "{text}");
}

/// A node treats partitions that are missing from the metadata as deleted. Without metadata, that
/// would be all of them.
#[test]
fn partitions_without_metadata_prevent_startup_and_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = Node::open(&data, &[]);
    fill(&node, "first", 1);
    node.stop();
    let quorum = data.join("klog-quorum");
    let copy = dir.path().join("copy");
    let away = dir.path().join("away");
    assert!(Command::new("cp").arg("-r").args([&quorum, &copy]).status().unwrap().success());
    let mut node = Node::open(&data, &[]);
    fill(&node, "second", 3);
    node.stop();
    fs::rename(&quorum, &away).unwrap();
    let arguments = ["--listen", "127.0.0.1:0", "--data", data.to_str().unwrap()];
    let text = startup_error(&arguments);
    assert!(text.contains("contains partitions but no metadata log"), "{text}");
    fs::rename(&copy, &quorum).unwrap();
    let text = startup_error(&arguments);
    assert!(text.contains("newer metadata"), "{text}");
    fs::remove_dir_all(&quorum).unwrap();
    fs::rename(&away, &quorum).unwrap();
    let node = Node::open(&data, &[]);
    assert_eq!((end_offset(&node, "first"), end_offset(&node, "second")), (1, 3));
}

/// The truncation looks like a torn write, and the topic that it lost would look deleted.
#[test]
fn truncated_metadata_log_prevents_startup_and_keeps_partitions() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = Node::open(&data, &[]);
    fill(&node, "first", 1);
    fill(&node, "second", 3);
    node.kill();
    let log = data.join("klog-quorum/raft.log");
    let whole = fs::read(&log).unwrap();
    let truncated = &whole[..whole.windows(6).position(|bytes| bytes == b"second").unwrap()];
    fs::write(&log, truncated).unwrap();
    // Repeated attempts must keep failing.
    for _ in 0..3 {
        let text = startup_error(&["--listen", "127.0.0.1:0", "--data", data.to_str().unwrap()]);
        assert!(
            text.contains("corrupt or missing")
                && text.contains("klog-applied and klog-broker-epoch"),
            "{text}"
        );
    }
    assert!(fs::read(&log).unwrap() == truncated, "a failed startup changes nothing");
    fs::write(&log, &whole).unwrap();
    assert_eq!(end_offset(&Node::open(&data, &[]), "second"), 3);
    // An operator without a backup can continue with what is left.
    fs::write(&log, truncated).unwrap();
    ["klog-applied", "klog-broker-epoch"]
        .iter()
        .for_each(|name| fs::remove_file(data.join(name)).unwrap());
    assert_eq!(end_offset(&Node::open(&data, &[]), "first"), 1);
}

#[test]
fn metadata_log_inconsistent_with_its_snapshot_is_rejected_without_a_panic() {
    let dir = tempfile::tempdir().unwrap();
    let [own, other] = ["own", "other"].map(|name| dir.path().join(name));
    let mut node =
        Node::open(&own, &["--set", "metadata.log.max.record.bytes.between.snapshots=1"]);
    ["t", "a", "b", "c"].iter().for_each(|topic| drop(ok(&node, &["topic", "create", topic], b"")));
    node.stop();
    let mut node = Node::open(&other, &[]);
    ["a", "b", "c", "d", "e", "f", "t"]
        .iter()
        .for_each(|topic| drop(ok(&node, &["topic", "create", topic], b"")));
    node.stop();
    fs::copy(other.join("klog-quorum/raft.log"), own.join("klog-quorum/raft.log")).unwrap();
    let text = startup_error(&["--listen", "127.0.0.1:0", "--data", own.to_str().unwrap()]);
    assert!(
        text.contains("is inconsistent with earlier entries") && !text.contains("panicked"),
        "{text}"
    );
}

#[test]
fn producer_id_block_lost_from_the_metadata_is_not_reused() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let log = dir.path().join("data/klog-quorum/raft.log");
    let mut node = Node::open(&data, &[]);
    ok(&node, &["topic", "create", "t"], b"");
    let before = fs::read(&log).unwrap();
    ok(&node, &["produce", "t"], b"first\n");
    node.kill();
    fs::write(&log, before).unwrap();
    ["klog-applied", "klog-broker-epoch"]
        .iter()
        .for_each(|name| fs::remove_file(data.join(name)).unwrap());
    let node = Node::open(&data, &[]);
    ok(&node, &["produce", "t"], b"second\n");
    assert_eq!(end_offset(&node, "t"), 2);
}

/// A directory written by Apache Kafka has no klog metadata either.
#[test]
fn kafka_log_dir_is_left_untouched() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/kafka-data");
    assert!(Command::new("cp").arg("-r").args([&golden, &data]).status().unwrap().success());
    let text = startup_error(&["--listen", "127.0.0.1:0", "--data", data.to_str().unwrap()]);
    assert!(text.contains("contains partitions but no metadata log"), "{text}");
    for entry in fs::read_dir(golden).unwrap() {
        assert!(data.join(entry.unwrap().file_name()).exists());
    }
}

/// Otherwise the operator would assume that all data was flushed.
#[test]
fn failed_flush_at_shutdown_exits_with_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::open(&dir.path().join("data"), &[]);
    fill(&node, "t", 1);
    fs::rename(node.data(), dir.path().join("away")).unwrap();
    let (status, _) = node.stop();
    assert_eq!(status.code(), Some(1));
    assert!(node.stderr().contains("without flushing all data"), "{}", node.stderr());
}

#[test]
fn unknown_config_key_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let text = startup_error(&[
        "--listen",
        "127.0.0.1:0",
        "--data",
        data.to_str().unwrap(),
        "--set",
        "num.partitons=3",
    ]);
    assert!(text.contains("num.partitons"), "{text}");
    assert!(!data.exists() || fs::read_dir(&data).unwrap().next().is_none(), "nothing was made");
}

#[test]
fn repeated_compaction_failure_is_logged_once() {
    let settings =
        ["log.cleaner.backoff.ms=20", "log.cleanup.policy=compact", "log.segment.bytes=1048576"];
    let node = Node::start_with(settings.map(|setting| ["--set", setting]).as_flattened());
    let send = || ok(&node, &["produce", "t", "-k", "k", "-z", "none"], &vec![b'x'; 600_000]);
    send();
    // A file blocks the directory that compaction creates.
    let in_the_way = node.data().join("t-0/compacting");
    fs::write(&in_the_way, "").unwrap();
    send();
    let wait_for_log =
        |words: &str| until(words, TEST_TIMEOUT, || node.stderr().contains(words).then_some(()));
    wait_for_log(&format!("compaction failed and will be retried: {}", in_the_way.display()));
    fs::remove_file(&in_the_way).unwrap();
    wait_for_log("compaction has recovered");
    assert_eq!(node.stderr().matches("compaction failed").count(), 1);
}

/// Its length would not fit the 16-bit string length of non-flexible versions.
#[test]
fn oversized_rack_is_truncated_for_old_versions() {
    let node = Node::start_with(&["--set", &format!("broker.rack={}", "é".repeat(20_000))]);
    let response = RawConnection::connect(node.address())
        .unwrap()
        .call(1, &klog::internal::protocol::api::k03_metadata::MetadataRequest::default());
    assert_eq!(response.brokers[0].rack.as_ref().map(String::len), Some(32_766));
}

/// Each malloc arena keeps freed memory and reserves 64 MiB of address space, so the virtual size
/// counts them.
#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn many_threads_share_few_malloc_arenas() {
    let data = tempfile::tempdir().unwrap();
    let node = Node::open_with_env(data.path(), &[], ("TOKIO_WORKER_THREADS", "16"));
    fill(&node, "t", 1);
    assert!(node.status_kib("VmSize:") < 448 << 10, "{} KiB", node.status_kib("VmSize:"));
    let status = fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    assert!(!status.contains("THP_enabled:\t1"), "huge pages would fill them again");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn listen_backlog_holds_hundreds_of_connections() {
    let allowed: usize = fs::read_to_string("/proc/sys/net/core/somaxconn")
        .map_or(128, |text| text.trim().parse().unwrap());
    let node = Node::start();
    node.pause();
    for waiting in 0..allowed.min(500) {
        // A closed connection keeps its place in the backlog.
        TcpStream::connect_timeout(&node.address().parse().unwrap(), TEST_TIMEOUT / 4)
            .unwrap_or_else(|error| panic!("behind {waiting}: {error}"));
    }
}

#[test]
fn listen_host_name_prefers_ipv4() {
    let (dir, Some(mut command)) = (tempfile::tempdir().unwrap(), in_mount_namespace()) else {
        return;
    };
    let hosts = dir.path().join("hosts");
    fs::write(&hosts, "::1 both\n127.0.0.1 both\n").unwrap();
    command
        .args(["sh", "-c", "mount --bind \"$0\" /etc/hosts && exec \"$@\""])
        .arg(hosts)
        .arg(env!("CARGO_BIN_EXE_klog"));
    let node = Node::open_with_command(command, &dir.path().join("data"), &["--listen", "both:0"]);
    assert!(node.address().starts_with("127.0.0.1:"), "{}", node.address());
}

/// If this config were ignored, the broker would require no authentication.
#[tokio::test]
async fn embedded_server_rejects_a_misspelled_config() {
    let dir = tempfile::tempdir().unwrap();
    let settings = [("sasl.enabled.mechanism".to_owned(), "PLAIN".to_owned())].into();
    let config = ServerConfig {
        listen: "127.0.0.1:0".to_owned(),
        data: dir.path().join("data"),
        settings,
        ..ServerConfig::default()
    };
    assert!(
        Server::start(config)
            .await
            .is_err_and(|error| error.to_string().contains("sasl.enabled.mechanism"))
    );
}
