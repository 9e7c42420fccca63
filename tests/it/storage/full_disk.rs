//! Full and unwritable disks: appends are rejected and logged, acknowledged records stay readable,
//! and writes resume when space is freed.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use klog::internal::protocol::api::k00_produce::ProduceRequest;
use klog::internal::protocol::api::k01_fetch::{self, FetchRequest};
use klog::internal::protocol::api::k19_create_topics::{self, CreateTopicsRequest};
use klog::internal::protocol::api::k20_delete_topics::DeleteTopicsRequest;
use klog::internal::protocol::api::k21_delete_records::{self, DeleteRecordsRequest};
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions, split_batches};
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

use crate::support::cli::ok;
use crate::support::http::{get, http_address};
use crate::support::produce::Produce;
use crate::support::raw::RawConnection;
use crate::support::sandbox::Sandbox;
use crate::support::{Node, TEST_TIMEOUT, until};

const TOPIC: &str = "filling";
const DISK_BYTES: u64 = 24 << 20;
const FAST_RETENTION_CHECK: &str = "log.retention.check.interval.ms=100";
const SEGMENT: &str = "log.segment.bytes=2097152";

/// Builds a request with one record of `bytes_len` bytes.
fn request(bytes_len: usize) -> ProduceRequest {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1_700_000_000_000, None, Some(&vec![b'x'; bytes_len]), &[]).unwrap();
    Produce::to(TOPIC).timeout_ms(10_000).batch(0, builder.finish()).build()
}

/// Produces one record. Returns the error code and the offset.
fn produce(raw: &mut RawConnection, bytes_len: usize) -> (ErrorCode, i64) {
    raw.send(9, &request(bytes_len)).unwrap();
    read_response(raw)
}

/// Reads the next Produce response. Returns the error code and the offset.
fn read_response(raw: &mut RawConnection) -> (ErrorCode, i64) {
    let (_, read_response) = raw.read::<ProduceRequest>(9).unwrap().unwrap();
    let partition = &read_response.responses[0].partition_responses[0];
    (ErrorCode::from(partition.error_code), partition.base_offset)
}

/// Counts the records that can be fetched from `from` on.
fn readable(raw: &mut RawConnection, mut from: i64) -> i64 {
    let started = from;
    loop {
        let partition = k01_fetch::RequestPartition {
            fetch_offset: from,
            partition_max_bytes: 4 << 20,
            ..k01_fetch::RequestPartition::default()
        };
        let topic = k01_fetch::RequestTopic {
            topic: TOPIC.to_owned(),
            partitions: vec![partition],
            ..k01_fetch::RequestTopic::default()
        };
        let read_response = raw.call(
            11,
            &FetchRequest { max_wait_ms: 0, topics: vec![topic], ..FetchRequest::default() },
        );
        let partition = &read_response.responses[0].partitions[0];
        assert_eq!(
            ErrorCode::from(partition.error_code),
            ErrorCode::None,
            "reading from {from}, committed up to {}",
            partition.high_watermark
        );
        let blob = partition.records.bytes().cloned().unwrap_or_default();
        for batch in split_batches(&blob) {
            let batch = batch.unwrap();
            batch.check_crc().unwrap();
            from = batch.header().last_offset() + 1;
        }
        if partition.high_watermark <= from {
            return from - started;
        }
    }
}

/// Appends until the disk is full. Returns the number of accepted records.
fn fill(raw: &mut RawConnection, bytes_len: usize) -> i64 {
    let mut accepted = 0;
    loop {
        match produce(raw, bytes_len) {
            (ErrorCode::None, _) => accepted += 1,
            (code, _) => {
                assert_eq!(code, ErrorCode::KafkaStorageError);
                return accepted;
            }
        }
        assert!(accepted < 1_000_000, "the disk never fills up");
    }
}

/// Starts a node on a small disk and creates the topic. Returns `None` without mount namespaces.
fn node(data: &Path, settings: [&str; 2]) -> Option<(Node, RawConnection)> {
    let [one, other] = settings;
    let heartbeat = "broker.heartbeat.interval.ms=100";
    let arguments = [
        "--http",
        "127.0.0.1:0",
        "--set",
        heartbeat,
        "--set",
        SEGMENT,
        "--set",
        one,
        "--set",
        other,
    ];
    let node = Node::open_on_small_disk(data, DISK_BYTES, &arguments)?;
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let topic = k19_create_topics::RequestTopic {
        name: TOPIC.to_owned(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let created =
        raw.call(5, &CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() });
    assert_eq!(created.topics[0].error_code, 0);
    Some((node, raw))
}

/// Retries an append until it is accepted, and returns its offset.
fn wait_until_accepted(raw: &mut RawConnection, bytes_len: usize) -> i64 {
    until("an append is accepted again", TEST_TIMEOUT, || match produce(raw, bytes_len) {
        (ErrorCode::None, offset) => Some(offset),
        _ => None,
    })
}

#[test]
fn full_disk_rejects_only_appends() {
    let dir = tempfile::tempdir().unwrap();
    let Some((mut node, mut raw)) =
        node(&dir.path().join("data"), [FAST_RETENTION_CHECK, "log.retention.ms=-1"])
    else {
        return;
    };
    // Fill the disk with mapped appends, then with direct writes, then down to the last pages.
    let mut accepted = fill(&mut raw, 20_000) + fill(&mut raw, 500_000) + fill(&mut raw, 100);
    assert!(accepted as u64 * 20_000 > DISK_BYTES * 3 / 4, "only {accepted} records fit");
    assert_eq!(readable(&mut raw, 0), accepted, "all that was acknowledged, and nothing else");
    // Stay full for a while, to check that periodic tasks lose nothing.
    let started = Instant::now();
    while started.elapsed() < Duration::from_secs(3) {
        // A rejected append releases its preallocated window, so another one fits occasionally.
        accepted += fill(&mut raw, 20_000);
        assert_eq!(readable(&mut raw, 0), accepted);
    }
    assert!(node.is_alive());

    delete_before(&mut raw, accepted / 2);
    assert_eq!(wait_until_accepted(&mut raw, 20_000), accepted, "offsets go on without a hole");
    assert_eq!(readable(&mut raw, accepted / 2), accepted - accepted / 2 + 1);
    node.stop();
}

/// Deletes all records before `offset`.
fn delete_before(raw: &mut RawConnection, offset: i64) {
    assert_eq!(try_delete_before(raw, offset), ErrorCode::None);
}

fn try_delete_before(raw: &mut RawConnection, offset: i64) -> ErrorCode {
    let partition = k21_delete_records::RequestPartition { partition_index: 0, offset };
    let topic =
        k21_delete_records::RequestTopic { name: TOPIC.to_owned(), partitions: vec![partition] };
    let deleted = raw.call(2, &DeleteRecordsRequest { topics: vec![topic], timeout_ms: 5000 });
    ErrorCode::from(deleted.topics[0].partitions[0].error_code)
}

/// Producers retry silently, so the operator would not otherwise know what to do.
#[test]
fn full_disk_is_reported_to_operator_and_producer() {
    let dir = tempfile::tempdir().unwrap();
    let Some((mut node, mut raw)) =
        node(&dir.path().join("data"), [FAST_RETENTION_CHECK, "log.retention.ms=-1"])
    else {
        return;
    };
    let http = http_address(&node);
    let accepted = fill(&mut raw, 500_000);
    until("it is not ready", TEST_TIMEOUT, || {
        (get(&http, "/readyz") == (503, "the disk is full\n".to_owned())).then_some(())
    });
    until("the node logs it", TEST_TIMEOUT, || {
        node.stderr().contains("is full: writes are rejected").then_some(())
    });
    let health = Sandbox::new().run(&format!("cluster health -b {}", node.address()));
    let table = health.assert_failure(1, &["is unhealthy"]).stdout;
    assert!(table.contains("disks\tunhealthy\t") && table.contains("broker 1 is full"), "{table}");

    let input = dir.path().join("input");
    let message = dir.path().join("said");
    std::fs::write(&input, "x".repeat(900_000)).unwrap();
    let mut produce = Command::new(env!("CARGO_BIN_EXE_klog"))
        .args(["produce", "-b", node.address(), "-X", "compression.type=none", TOPIC])
        .stdin(File::open(&input).unwrap())
        .stderr(File::create(&message).unwrap())
        .spawn()
        .unwrap();
    until("klog produce says why it waits", TEST_TIMEOUT, || {
        let message = std::fs::read_to_string(&message).unwrap();
        (message.contains("KAFKA_STORAGE_ERROR") && message.contains("delivery.timeout.ms"))
            .then_some(())
    });
    delete_before(&mut raw, accepted);
    assert!(produce.wait().unwrap().success());
    until("the node has free space", TEST_TIMEOUT, || {
        node.stderr().contains("has free space again").then_some(())
    });
    assert_eq!(get(&http, "/readyz").0, 200);
    node.stop();
}

#[test]
fn disk_filling_during_coalesced_writes_keeps_acknowledged_records() {
    let dir = tempfile::tempdir().unwrap();
    let Some((mut node, mut raw)) =
        node(&dir.path().join("data"), [FAST_RETENTION_CHECK, "log.retention.ms=-1"])
    else {
        return;
    };
    let mut accepted = 0;
    let mut rejected = 0;
    // Continue past the first rejection, because another append fits occasionally.
    while rejected < 500 {
        let sizes = [20_000, 6_000, 20_000, 100, 20_000, 11_000, 20_000, 20_000];
        raw.send_pipelined(9, &sizes.map(request)).unwrap();
        for _ in sizes {
            match read_response(&mut raw) {
                (ErrorCode::None, offset) => {
                    assert_eq!(offset, accepted);
                    accepted += 1;
                }
                (code, _) => {
                    assert_eq!(code, ErrorCode::KafkaStorageError);
                    rejected += 1;
                }
            }
        }
    }
    assert!(accepted as u64 * 20_000 > DISK_BYTES * 3 / 4, "only {accepted} records fit");
    assert_eq!(readable(&mut raw, 0), accepted, "all that was acknowledged, and nothing else");
    node.stop();
}

#[test]
fn retention_frees_space_on_a_full_disk() {
    let dir = tempfile::tempdir().unwrap();
    // All records, including those in the active segment, are past retention. The disk fills before
    // the first or the second check.
    let settings = ["log.retention.check.interval.ms=3000", "log.retention.ms=86400000"];
    let Some((mut node, mut raw)) = node(&dir.path().join("data"), settings) else { return };
    let accepted = fill(&mut raw, 500_000);
    assert!(accepted <= wait_until_accepted(&mut raw, 500_000), "offsets go on");
    node.stop();
}

#[test]
fn partition_that_failed_to_open_is_retried_without_a_metadata_change() {
    let node = Node::start();
    // A file blocks the partition's directory.
    let obstacle = node.data().join(format!("{TOPIC}-0"));
    std::fs::write(&obstacle, "in the way").unwrap();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let topic = k19_create_topics::RequestTopic {
        name: TOPIC.to_owned(),
        num_partitions: 1,
        replication_factor: 1,
        ..k19_create_topics::RequestTopic::default()
    };
    raw.call(5, &CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() });
    assert_eq!(produce(&mut raw, 10).0, ErrorCode::KafkaStorageError);
    std::fs::remove_file(&obstacle).unwrap();
    until("the partition is there", TEST_TIMEOUT, || {
        (produce(&mut raw, 10) == (ErrorCode::None, 0)).then_some(())
    });
}

/// The node's data directory through `/proc`, because its mount is private.
fn data_dir_of(node: &Node) -> PathBuf {
    PathBuf::from(format!("/proc/{}/root{}", node.pid(), node.data().display()))
}

#[test]
fn disk_without_free_inodes_is_full() {
    let dir = tempfile::tempdir().unwrap();
    let Some((node, _)) =
        node(&dir.path().join("data"), [FAST_RETENTION_CHECK, "log.retention.ms=-1"])
    else {
        return;
    };
    let http = http_address(&node);
    let others = data_dir_of(&node).join("others");
    std::fs::create_dir(&others).unwrap();
    (0..).map_while(|number| File::create(others.join(format!("{number}"))).ok()).for_each(drop);
    until("it is not ready", TEST_TIMEOUT / 4, || (get(&http, "/readyz").0 == 503).then_some(()));
    std::fs::remove_dir_all(others).unwrap();
    until("it is ready", TEST_TIMEOUT, || (get(&http, "/readyz").0 == 200).then_some(()));
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn freeing_space_needs_no_free_space() {
    let dir = tempfile::tempdir().unwrap();
    let Some((node, mut raw)) =
        node(&dir.path().join("data"), [FAST_RETENTION_CHECK, "log.retention.ms=-1"])
    else {
        return;
    };
    (0..3).for_each(|_| assert_eq!(produce(&mut raw, 10).0, ErrorCode::None));
    delete_before(&mut raw, 1);
    std::io::copy(
        &mut std::io::repeat(0),
        &mut File::create(data_dir_of(&node).join("others")).unwrap(),
    )
    .unwrap_err();
    delete_before(&mut raw, 2);
    let checkpoint =
        std::fs::read_to_string(data_dir_of(&node).join("log-start-offset-checkpoint")).unwrap();
    assert!(
        checkpoint.contains(&format!("{TOPIC} 0 2\n")),
        "the new log start offset is not checkpointed: {checkpoint}"
    );
    // More than fits in the last page of the metadata log.
    let long = format!("leader.replication.throttled.replicas={}", ["0:1"; 2000].join(","));
    ok(&node, &["topic", "config", "set", TOPIC, &long], b"");
    ok(&node, &["topic", "delete", TOPIC, "-y"], b"");
}

fn limit_files(pid: u32, bytes_max: Option<u64>) {
    prlimit(
        Pid::from_raw(pid.cast_signed()),
        Resource::Fsize,
        Rlimit { current: bytes_max, maximum: None },
    )
    .unwrap();
}

#[test]
fn file_size_limit_is_logged_once_and_does_not_kill_the_node() {
    let node = Node::start();
    ok(&node, &["topic", "create", TOPIC], b"");
    limit_files(node.pid(), Some(1 << 20));
    let mut raw = RawConnection::connect(node.address()).unwrap();
    assert_eq!(
        [(); 2].map(|()| produce(&mut raw, 700_000).0),
        [ErrorCode::None, ErrorCode::KafkaStorageError]
    );
    assert_eq!(readable(&mut raw, 0), 1);
    assert_eq!(produce(&mut raw, 700_000).0, ErrorCode::KafkaStorageError);
    let message = format!("{TOPIC}-0 cannot be written: File too large");
    until("the cause is logged", TEST_TIMEOUT / 4, || {
        node.stderr().contains(&message).then_some(())
    });
    assert_eq!(node.stderr().matches(&message).count(), 1);
}

#[test]
fn checkpoint_write_failures_are_logged() {
    for (file, interval) in [
        ("recovery-point-offset-checkpoint", "log.flush.offset.checkpoint.interval.ms=100"),
        ("replication-offset-checkpoint", "replica.high.watermark.checkpoint.interval.ms=100"),
    ] {
        let node = Node::start_with(&["--set", interval]);
        let path = node.data().join(file);
        // A file cannot be renamed over a directory.
        until("a directory blocks the file", TEST_TIMEOUT, || {
            std::fs::create_dir(&path).inspect_err(|_| _ = std::fs::remove_file(&path)).ok()
        });
        ok(&node, &["produce", TOPIC], b"x\n");
        node.wait_for_log(&format!("trimmed records may reappear): {}", path.display()));
    }
}

/// They may be what is filling the disk.
#[test]
fn failed_file_deletion_is_retried() {
    let node = Node::start();
    ok(&node, &["produce", TOPIC], b"x\n");
    let mut raw = RawConnection::connect(node.address()).unwrap();
    assert_eq!(readable(&mut raw, 0), 1);
    let pid = Pid::from_raw(node.pid().cast_signed());
    let own = getrlimit(Resource::Nofile);
    let before = prlimit(pid, Resource::Nofile, Rlimit { current: Some(3), ..own }).unwrap();
    raw.call(
        4,
        &DeleteTopicsRequest {
            topic_names: vec![TOPIC.into()],
            timeout_ms: 30_000,
            ..Default::default()
        },
    );
    node.wait_for_log("cannot delete log files");
    prlimit(pid, Resource::Nofile, before).unwrap();
    let is_of_topic = |entry: std::io::Result<std::fs::DirEntry>| {
        entry.unwrap().file_name().to_string_lossy().starts_with(TOPIC)
    };
    until("its directory is deleted", TEST_TIMEOUT / 2, || {
        (!std::fs::read_dir(node.data()).unwrap().any(is_of_topic)).then_some(())
    });
}

#[test]
fn follower_logs_its_write_error_and_catches_up_afterwards() {
    let obstacle = Sandbox::new();
    obstacle.cluster("up -d -n 2 --port auto").assert_success();
    obstacle.run(&format!("topic create {TOPIC} --assign 1:2")).assert_success();
    let nodes = &obstacle.status()["nodes"];
    let follower = nodes[1]["pid"].as_u64().unwrap().try_into().unwrap();
    limit_files(follower, Some(1 << 20));
    let mut raw = RawConnection::connect(nodes[0]["address"].as_str().unwrap()).unwrap();
    until("the leader has two batches", TEST_TIMEOUT, || {
        raw.send(9, &ProduceRequest { acks: 1, ..request(700_000) }).unwrap();
        (read_response(&mut raw) == (ErrorCode::None, 1)).then_some(())
    });
    let message = format!("{TOPIC}-0 cannot be replicated from its leader: File too large");
    until("the cause is logged", TEST_TIMEOUT / 4, || {
        obstacle.cluster("logs 2").stdout.contains(&message).then_some(())
    });
    limit_files(follower, None);
    until("both are committed", TEST_TIMEOUT, || (readable(&mut raw, 0) == 2).then_some(()));
}

/// Simulates a file system that turns read-only, which a test cannot cause on every machine.
#[test]
fn unwritable_data_dir_is_reported_and_fails_delete_records() {
    let node =
        Node::start_with(&["--http", "127.0.0.1:0", "--set", "broker.heartbeat.interval.ms=100"]);
    ok(&node, &["topic", "create", TOPIC], b"");
    let http = http_address(&node);
    let away = node.data().with_extension("away");
    let mut raw = RawConnection::connect(node.address()).unwrap();
    assert_eq!(produce(&mut raw, 10).0, ErrorCode::None);
    std::fs::rename(node.data(), &away).unwrap();
    assert_eq!(
        try_delete_before(&mut raw, 1),
        ErrorCode::KafkaStorageError,
        "a restart would bring the record back"
    );
    until("it is not ready", TEST_TIMEOUT / 4, || (get(&http, "/readyz").0 == 503).then_some(()));
    until("the message is logged", TEST_TIMEOUT, || {
        node.stderr().contains("is not writable").then_some(())
    });
    // An empty mount point must not be mistaken for the data directory.
    std::fs::create_dir(node.data()).unwrap();
    let topics = vec![k19_create_topics::RequestTopic {
        name: "new".to_owned(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    }];
    raw.call(7, &CreateTopicsRequest { topics, ..CreateTopicsRequest::default() });
    assert!(!node.data().join("new-0").exists(), "records would be acknowledged into it");
    assert_eq!(try_delete_before(&mut raw, 1), ErrorCode::KafkaStorageError);
    std::fs::remove_dir_all(node.data()).unwrap();
    std::fs::rename(&away, node.data()).unwrap();
    until("it is ready", TEST_TIMEOUT, || (get(&http, "/readyz").0 == 200).then_some(()));
    delete_before(&mut raw, 1);
}
