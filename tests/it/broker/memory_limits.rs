//! A node under a memory limit delays or rejects work instead of aborting.

use std::io::Write as _;
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use klog::internal::protocol::api::k00_produce::ResponsePartitionResponse;
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions, Compression, ProducerStamp};
use tempfile::TempDir;

use crate::support::cli::ok;
use crate::support::produce::Produce;
use crate::support::raw::{RawConnection, padded_request};
use crate::support::{Node, TEST_TIMEOUT, until};

fn limited_node(mib: usize, arguments: &[&str]) -> (TempDir, Node) {
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new("sh");
    command.args([
        "-c",
        &format!("ulimit -d {}; exec \"$0\" \"$@\"", mib << 10),
        env!("CARGO_BIN_EXE_klog"),
    ]);
    // Thread stacks count towards the limit.
    command.env("TOKIO_WORKER_THREADS", "2").env("KLOG_NEW_PASSWORD", "secret");
    let node = Node::open_with_command(command, &dir.path().join("data"), arguments);
    (dir, node)
}

fn is_served(node: &Node, bytes_len: usize) -> bool {
    let mut client = RawConnection::connect(node.address()).unwrap();
    client.send_bytes(&padded_request(bytes_len)).unwrap();
    client.read_frame().unwrap().is_some()
}

/// Sends one record to each of the first `partitions` partitions of topic `t`.
fn produce(
    client: &mut RawConnection,
    partitions: i32,
    mut batch: BatchBuilder,
    value: &[u8],
) -> Vec<ResponsePartitionResponse> {
    batch.append(1, None, Some(value), &[]).unwrap();
    let request = Produce::to("t").batch_for_each(0..partitions, batch.finish()).build();
    client.call(9, &request).responses.remove(0).partition_responses
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn partly_received_requests_stay_within_the_budget_with_and_without_sasl() {
    for arguments in [&[][..], &["--set", "sasl.enabled.mechanisms=PLAIN", "--first-user", "admin"]]
    {
        let (_dir, node) = limited_node(128, arguments);
        let request = padded_request(250_000);
        let mut clients: Vec<_> =
            (0..600).map(|_| RawConnection::connect(node.address()).unwrap()).collect();
        clients.iter_mut().for_each(|client| client.send_bytes(&request[..20_000]).unwrap());
        assert!(is_served(&node, 16_000), "small requests do not wait");
        node.wait_for_log("too slowly");
        drop(clients);
        assert!(is_served(&node, 250_000));
    }
}

#[test]
fn requests_larger_than_the_budget_are_all_served() {
    let node = Node::start_with(&["--set", "queued.max.request.bytes=1"]);
    let sizes = [100, 16_380, 16_381, 70_000, 20, 300_000, 3_000_000, 8_000];
    let pipeline = || {
        let mut client = RawConnection::connect(node.address()).unwrap();
        client.send_bytes(&sizes.map(padded_request).concat()).unwrap();
        assert!(sizes.iter().all(|_| client.read_frame().unwrap().is_some()));
    };
    std::thread::scope(|scope| (0..8).for_each(|_| drop(scope.spawn(pipeline))));
}

#[test]
fn a_stalled_client_cannot_keep_the_reusable_buffers() {
    let node = Node::start_with(&["--set", "queued.max.request.bytes=1048576"]);
    let mut stalled = RawConnection::connect(node.address()).unwrap();
    stalled.send_bytes(&padded_request(250_000)[..20_000]).unwrap();
    node.wait_for_log("too slowly");
    assert_eq!(stalled.read_frame().unwrap(), None);
}

#[test]
fn a_trickling_client_cannot_keep_the_budget() {
    let node = Node::start_with(&["--set", "queued.max.request.bytes=1"]);
    let mut slow = TcpStream::connect(node.address()).unwrap();
    slow.write_all(&padded_request(300_000)[..100]).unwrap();
    let mut other = RawConnection::connect(node.address()).unwrap();
    let request = padded_request(300_000);
    other.set_read_timeout(TEST_TIMEOUT / 2);
    std::thread::scope(|scope| {
        let trickle = scope.spawn(|| {
            until("the slow client is disconnected", Duration::from_secs(25), || {
                slow.write_all(&[0]).err()
            })
        });
        while !trickle.is_finished() {
            other.send_bytes(&request).unwrap();
            assert!(other.read_frame().unwrap().is_some());
        }
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn new_producers_are_rejected_at_the_limit_and_known_ones_stay_idempotent() {
    let (_dir, node) = limited_node(128, &[]);
    ok(&node, &["topic", "create", "t", "-p", "50"], b"");
    let mut client = RawConnection::connect(node.address()).unwrap();
    let mut send = |id, base_sequence| {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.set_producer(ProducerStamp { id, epoch: 0, base_sequence });
        let last = produce(&mut client, 50, batch, b"v").pop().unwrap();
        (ErrorCode::from(last.error_code), last.base_offset)
    };
    let admitted =
        (0..2000).find(|id| send(*id, 0).0 != ErrorCode::None).expect("there is a limit");
    assert_eq!(admitted, (128 << 20) / 1600 / 50);
    assert_eq!(send(admitted, 0).0, ErrorCode::KafkaStorageError);
    assert_eq!(send(0, 0), (ErrorCode::None, 0), "a retry is deduplicated");
    assert_eq!(send(0, 1), (ErrorCode::None, admitted));
    assert_eq!(send(-1, -1).0, ErrorCode::None);
    node.wait_for_log("too many idempotent producers");
    ok(&node, &["config", "set", "producer.id.expiration.ms=1"], b"");
    until("expiry frees the budget", TEST_TIMEOUT, || {
        (send(admitted, 0).0 == ErrorCode::None).then_some(())
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn running_out_of_memory_for_a_batch_is_retriable() {
    let (_dir, node) = limited_node(96, &[]);
    ok(&node, &["topic", "create", "t", "-c", "max.message.bytes=10000000"], b"");
    let mut client = RawConnection::connect(node.address()).unwrap();
    for compression in [Compression::Gzip, Compression::Snappy, Compression::Zstd] {
        let batch =
            || BatchBuilder::new(BatchOptions { compression, level: Some(1), ..<_>::default() });
        let response = produce(&mut client, 1, batch(), &vec![0; 97 << 20]).remove(0);
        assert_eq!(
            ErrorCode::from(response.error_code),
            ErrorCode::KafkaStorageError,
            "{compression}"
        );
        assert!(response.error_message.unwrap().contains("enough memory"));
        assert_eq!(produce(&mut client, 1, batch(), b"small")[0].error_code, 0);
    }
}
