//! Nodes with more segments or partitions than file descriptors still append, fetch, flush, compact
//! and recover.

use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use klog::internal::protocol::api::k00_produce::ProduceRequest;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions};

use crate::support::cli::ok;
use crate::support::http::{http_address, send_request};
use crate::support::produce::Produce;
use crate::support::raw::RawConnection;
use crate::support::{LONG_SESSION, Node, STABLE_CONTROLLER, TEST_TIMEOUT, until};

const DESCRIPTORS_MAX: usize = 256;
const SEGMENTS_COUNT: i64 = 400;

fn node(data: &Path, arguments: &[&str]) -> Node {
    let mut command = Command::new("sh");
    command.args([
        "-c",
        &format!("ulimit -n {DESCRIPTORS_MAX} && exec \"$0\" \"$@\""),
        env!("CARGO_BIN_EXE_klog"),
    ]);
    Node::open_with_command(command, data, arguments)
}

/// Builds one batch for each of the first partitions. All use one key, and the timestamp rolls a
/// new segment for each offset.
fn request(partitions_count: i32, offset: i64, value: &[u8]) -> ProduceRequest {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1_700_000_000_000 + 2000 * offset, Some(b"k"), Some(value), &[]).unwrap();
    Produce::to("t")
        .acks(1)
        .timeout_ms(10_000)
        .batch_for_each(0..partitions_count, builder.finish())
        .build()
}

fn produce(raw: &mut RawConnection, offset: i64) {
    let response = raw.call(9, &request(1, offset, offset.to_string().as_bytes()));
    let response = &response.responses[0].partition_responses[0];
    assert_eq!(
        (response.error_code, response.base_offset),
        (0, offset),
        "{:?}",
        response.error_message
    );
}

fn fill(node: &Node) {
    ok(node, &["topic", "create", "t", "-c", "segment.ms=1000", "-c", "retention.ms=-1"], b"");
    let mut raw = RawConnection::connect(node.address()).unwrap();
    (0..SEGMENTS_COUNT).for_each(|offset| produce(&mut raw, offset));
    assert_eq!(segments_count(node.data()), SEGMENTS_COUNT);
}

/// Returns the directory of a node that was killed before it checkpointed any segment as flushed.
fn killed() -> tempfile::TempDir {
    let data = tempfile::tempdir().unwrap();
    let mut node =
        Node::open(data.path(), &["--set", "log.flush.offset.checkpoint.interval.ms=3600000"]);
    fill(&node);
    node.kill();
    data
}

fn segments_count(data: &Path) -> i64 {
    let files = fs::read_dir(data.join("t-0")).unwrap().flatten();
    files
        .filter(|file| file.path().extension().is_some_and(|extension| extension == "log"))
        .count()
        .try_into()
        .unwrap()
}

fn values(node: &Node) -> Vec<i64> {
    String::from_utf8(ok(node, &["consume", "t", "-e"], b""))
        .unwrap()
        .lines()
        .map(|line| line.parse().unwrap())
        .collect()
}

fn assert_never_lacked_files(node: &Node) {
    assert!(!node.stderr().contains("Too many open files"), "{}", node.stderr());
}

#[test]
fn many_segments_are_written_and_read() {
    let data = tempfile::tempdir().unwrap();
    let node = node(data.path(), &[]);
    fill(&node);
    assert!(values(&node).into_iter().eq(0..SEGMENTS_COUNT));
    assert_never_lacked_files(&node);
}

#[test]
fn many_segments_are_flushed_and_read_after_a_kill() {
    let data = killed();
    let node = node(data.path(), &["--set", "log.flush.offset.checkpoint.interval.ms=100"]);
    let checkpoint = data.path().join("recovery-point-offset-checkpoint");
    let all = format!("t 0 {}\n", SEGMENTS_COUNT - 1);
    until("the closed ones are synced", TEST_TIMEOUT, || {
        fs::read_to_string(&checkpoint).is_ok_and(|text| text.contains(&all)).then_some(())
    });
    assert!(values(&node).into_iter().eq(0..SEGMENTS_COUNT));
    assert_never_lacked_files(&node);
}

#[test]
fn synchronous_flush_of_many_segments_completes() {
    let data = killed();
    let node = node(data.path(), &["--set", "log.flush.interval.messages=1"]);
    produce(&mut RawConnection::connect(node.address()).unwrap(), SEGMENTS_COUNT);
    assert_never_lacked_files(&node);
}

#[test]
fn many_segments_are_compacted() {
    let data = killed();
    let node = node(data.path(), &["--set", "log.cleaner.backoff.ms=100"]);
    ok(
        &node,
        &[
            "topic",
            "config",
            "set",
            "t",
            "cleanup.policy=compact",
            "min.cleanable.dirty.ratio=0",
            "max.compaction.lag.ms=3600000",
            "-y",
        ],
        b"",
    );
    until("they are merged", TEST_TIMEOUT, || {
        (segments_count(data.path()) < SEGMENTS_COUNT / 2).then_some(())
    });
    until("old values are gone", TEST_TIMEOUT, || {
        values(&node).iter().all(|value| *value >= SEGMENTS_COUNT - 2).then_some(())
    });
    assert_eq!(values(&node).last(), Some(&(SEGMENTS_COUNT - 1)));
    assert_never_lacked_files(&node);
}

/// As after a power failure.
#[test]
fn full_recovery_keeps_few_files_open() {
    let data = killed();
    let epochs = data.path().join("t-0/leader-epoch-checkpoint");
    fs::write(&epochs, "").unwrap();
    fs::remove_file(data.path().join("klog-boot")).unwrap();
    let node = node(data.path(), &[]);
    assert!(values(&node).into_iter().eq(0..SEGMENTS_COUNT));
    assert_eq!(fs::read_to_string(&epochs).unwrap(), "0\n1\n0 0\n");
    assert_never_lacked_files(&node);
}

#[test]
fn many_partitions_work_alongside_many_clients() {
    let data = tempfile::tempdir().unwrap();
    let node = node(data.path(), &["--set", "num.partitions=400"]);
    let _clients: Vec<_> =
        (0..DESCRIPTORS_MAX / 2).map(|_| RawConnection::connect(node.address()).unwrap()).collect();
    let keyed: String = (0..3000).map(|number| format!("{number}:{number}\n")).collect();
    ok(&node, &["produce", "t", "-K", ":"], keyed.as_bytes());
    let mut read = values(&node);
    read.sort_unstable();
    assert!(read.into_iter().eq(0..3000));
    node.wait_for_log("raise ulimit -Hn");
    assert_never_lacked_files(&node);
}

/// Whether all socket queues on the node's port are empty.
fn has_read_all(node: &Node) -> bool {
    let sockets = fs::read_to_string("/proc/net/tcp").unwrap();
    let port = format!("0100007F:{:04X} ", node.port());
    sockets
        .lines()
        .filter(|line| line.contains(&port))
        .all(|line| line.split_whitespace().nth(4) == Some("00000000:00000000"))
}

/// Batches of this size are buffered for coalescing if the next request has already arrived.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn coalesced_batches_leave_no_files_open() {
    let data = tempfile::tempdir().unwrap();
    let node = node(data.path(), &[]);
    ok(&node, &["topic", "create", "t", "-p", "400"], b"");
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let (frames, _) = raw.frames(9, &[request(400, 0, &[b'x'; 5000]), request(1, 0, b"x")]);
    let (most, rest) = frames.split_at(frames.len() - 1000);
    raw.send_bytes(most).unwrap();
    until("the node has read that", TEST_TIMEOUT, || has_read_all(&node).then_some(()));
    raw.send_bytes(rest).unwrap();
    let (_, response) = raw.read::<ProduceRequest>(9).unwrap().unwrap();
    assert!(
        response.responses[0].partition_responses.iter().all(|response| response.error_code == 0),
        "{}",
        node.stderr()
    );
}

/// Like a busy follower, it fetches many batches per partition at once.
#[test]
fn follower_catches_up_on_many_partitions() {
    let temporary = tempfile::tempdir().unwrap();
    let inner = "set -e; klog topic create t -p 400 -r 3; klog cluster kill 3
        for round in $(seq 10); do seq 3000 | sed 's/$/:x/' | klog produce t -K :; done
        klog cluster start 3; klog topic config set t min.insync.replicas=3; seq 3000 | sed 's/$/:x/' | klog produce t -K :
        klog cluster logs 3";
    let script = format!(
        r#"ulimit -n {DESCRIPTORS_MAX}; exec "$0" cluster run -n 3 --set {LONG_SESSION} --set {STABLE_CONTROLLER} -- sh -c "$1""#
    );
    let mut command = assert_cmd::Command::new("sh");
    command
        .args(["-c", &script, env!("CARGO_BIN_EXE_klog"), inner])
        .env("TMPDIR", temporary.path());
    // The timeout covers all steps of the script.
    let message = String::from_utf8(
        command.timeout(5 * TEST_TIMEOUT).assert().success().get_output().stdout.clone(),
    )
    .unwrap();
    assert!(message.contains("ready on") && !message.contains("Too many open files"), "{message}");
}

#[test]
fn idle_http_connections_leave_descriptors_for_segments_and_clients() {
    let data = tempfile::tempdir().unwrap();
    let node = node(data.path(), &["--registry-listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]);
    let registry = node.ready_line().split("registry http://").nth(1).unwrap();
    let registry = registry.trim_end().trim_end_matches(')');
    let request = "GET /subjects HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    // The response shows that the registry has started.
    assert_eq!(send_request(registry, request).0, 200);
    let mut idle = Vec::new();
    for address in [registry, &http_address(&node)] {
        idle.extend((0..DESCRIPTORS_MAX).map(|_| TcpStream::connect(address).unwrap()));
    }
    fill(&node);
    assert!(!node.stderr().contains("Too many open files"));
    drop(idle);
    assert_eq!(send_request(registry, request).0, 200);
}
