//! Batches that are cheap to send but expensive to validate, which the broker offloads from the
//! connection's task.

use std::fs;
use std::process::Command;

use bytes::Bytes;
use klog::internal::protocol::api::k00_produce::{ProduceRequest, ProduceResponse};
use klog::internal::protocol::api::k18_api_versions::ApiVersionsRequest;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions, Compression};

use crate::support::cli::{lines, ok};
use crate::support::produce::Produce;
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT, until};

/// Builds a zstd batch of `records_count` records with values of `value_len` bytes.
fn compressed_batch(records_count: usize, key: Option<&[u8]>, value_len: usize) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions {
        compression: Compression::Zstd,
        ..BatchOptions::default()
    });
    let value = vec![7; value_len];
    (0..records_count)
        .for_each(|_| _ = builder.append(1_700_000_000_000, key, Some(&value), &[]).unwrap());
    builder.finish().into()
}

/// Builds a request with one batch per partition of `t`, starting at partition 0.
fn produce(acks: i16, batches: &[&Bytes]) -> ProduceRequest {
    let mut request = Produce::to("t").acks(acks);
    for (index, batch) in (0..).zip(batches) {
        request = request.batch(index, Bytes::clone(batch));
    }
    request.build()
}

#[test]
fn expensive_request_does_not_block_other_clients() {
    let data = tempfile::tempdir().unwrap();
    let node = Node::open_with_env(data.path(), &[], ("TOKIO_WORKER_THREADS", "1"));
    ok(&node, &["topic", "create", "t", "-p", "200"], b"");
    let mut slow = RawConnection::connect(node.address()).unwrap();
    slow.send(9, &produce(1, &vec![&compressed_batch(200_000, None, 0); 200])).unwrap();
    let has_records = |index: i32| {
        fs::metadata(data.path().join(format!("t-{index}/00000000000000000000.log")))
            .is_ok_and(|log| log.len() > 0)
    };
    until("the node is processing the request", TEST_TIMEOUT, || has_records(0).then_some(()));
    assert_eq!(
        RawConnection::connect(node.address())
            .unwrap()
            .call(0, &ApiVersionsRequest::default())
            .error_code,
        0
    );
    assert!(!has_records(199), "the response waited for the expensive request");
}

/// With this memory limit, only one large batch is decompressed at a time.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn small_batches_do_not_each_wait_for_a_large_one() {
    let data = tempfile::tempdir().unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -d 500000 && exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_klog")]);
    let node = Node::open_with_command(command, data.path(), &[]);
    ok(&node, &["topic", "create", "t", "-p", "200"], b"");
    let ([mut slow, mut other], small) = (
        [(); 2].map(|()| RawConnection::connect(node.address()).unwrap()),
        compressed_batch(1, None, 200_000),
    );
    slow.send(9, &produce(1, &vec![&compressed_batch(90, None, 1 << 20); 200])).unwrap();
    other.call(9, &produce(1, &vec![&small; 200]));
    let is_large = |log: fs::Metadata| small.len() < usize::try_from(log.len()).unwrap();
    assert!(
        !fs::metadata(data.path().join("t-100/00000000000000000000.log")).is_ok_and(is_large),
        "half of the large ones came first"
    );
}

#[test]
fn offloaded_validation_preserves_order() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "2", "-c", "cleanup.policy=compact"], b"");
    let small = compressed_batch(1, Some(b"k"), 1);
    let large = compressed_batch(10, Some(b"k"), 1 << 20);
    let keyless = compressed_batch(10, None, 1 << 20);
    let requests = [
        produce(1, &[&small, &large]),
        produce(0, &[&large]),
        produce(-1, &[&small, &keyless]),
        produce(1, &[&large, &small]),
    ];
    let mut raw = RawConnection::connect(node.address()).unwrap();
    raw.send_pipelined(9, &requests).unwrap();
    let mut next = || {
        let (_, ProduceResponse { responses, .. }) =
            raw.read::<ProduceRequest>(9).unwrap().unwrap();
        responses[0]
            .partition_responses
            .iter()
            .map(|response| (response.index, response.error_code, response.base_offset))
            .collect::<Vec<_>>()
    };
    assert_eq!(
        [next(), next(), next()],
        [[(0, 0, 0), (1, 0, 0)], [(0, 0, 11), (1, 87, -1)], [(0, 0, 12), (1, 0, 10)]]
    );
    raw.send(9, &produce(0, &[&keyless])).unwrap();
    assert_eq!(raw.read_frame().unwrap(), None, "with acks=0, a rejection closes the connection");
}

#[test]
fn transaction_can_start_with_a_large_batch() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-p", "1", "-c", "compression.type=gzip"], b"");
    let line = [&vec![b'x'; 500_000][..], b"\n"].concat();
    ok(&node, &["produce", "t", "--txn", "one"], &line);
    assert!(
        ok(&node, &["consume", "t", "-e", "-X", "isolation.level=read_committed"], b"") == line
    );
}

#[test]
fn offloaded_time_counts_against_the_request_quota() {
    let node = Node::start();
    ok(
        &node,
        &[
            "topic",
            "create",
            "t",
            "-p",
            "1",
            "-c",
            "compression.type=zstd",
            "-c",
            "compression.zstd.level=22",
        ],
        b"",
    );
    // The quota allows about 20 ms across all windows. Compressing these records takes ten times
    // that.
    ok(&node, &["quota", "set", "--user-defaults", "request_percentage=0.2"], b"");
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1_700_000_000_000, None, Some(lines(1..=140_000).as_bytes()), &[]).unwrap();
    let response = RawConnection::connect(node.address())
        .unwrap()
        .call(9, &produce(1, &[&builder.finish().into()]));
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    assert!(response.throttle_time_ms > 0);
}
