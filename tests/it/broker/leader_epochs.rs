//! Fetches from logs that span several leader epochs.

use klog::internal::protocol::api::k01_fetch::{self as k01, FetchRequest};
use klog::internal::protocol::codec::Records;
use klog::internal::protocol::records::split_batches;

use crate::support::cli::ok;
use crate::support::raw::RawConnection;
use crate::support::{Node, TEST_TIMEOUT, until};

/// Fetches from `from` to the end. Returns the base offset and record count of each batch.
fn fetched(raw: &mut RawConnection, mut from: i64, bytes_max: i32) -> Vec<(i64, i32)> {
    let mut batches = Vec::new();
    loop {
        let partitions = vec![k01::RequestPartition {
            fetch_offset: from,
            partition_max_bytes: bytes_max,
            ..Default::default()
        }];
        let topics =
            vec![k01::RequestTopic { topic: "t".into(), partitions, ..Default::default() }];
        let response =
            raw.call(11, &FetchRequest { topics, max_bytes: bytes_max, ..FetchRequest::default() });
        let response = &response.responses[0].partitions[0];
        if from == response.high_watermark {
            return batches;
        }
        let Records::Here(bytes) = &response.records else { panic!("nothing at {from}") };
        assert!(!bytes.is_empty(), "nothing at {from}");
        for batch in split_batches(bytes) {
            let header = *batch.unwrap().header();
            batches.push((header.base_offset, header.records_count));
            from = header.last_offset() + 1;
        }
    }
}

/// Kafka never returns such batches, and several clients fail on them.
#[test]
fn consumers_get_no_empty_epoch_start_batches_from_a_compacted_log() {
    let dir = tempfile::tempdir().unwrap();
    let open = || Node::open(dir.path(), &["--set", "log.cleaner.backoff.ms=10"]);
    let mut node = open();
    ok(
        &node,
        &[
            "topic",
            "create",
            "t",
            "-c",
            "segment.ms=1000",
            "-c",
            "min.cleanable.dirty.ratio=0",
            "-c",
            "retention.ms=-1",
        ],
        b"",
    );
    let write = |node: &Node, record: &str, time: &str| {
        ok(
            node,
            &[
                "produce",
                "t",
                "-K",
                ":",
                "--allow-expired",
                "--timestamp",
                time,
                "-X",
                "enable.idempotence=false",
            ],
            record.as_bytes(),
        );
    };
    // Each list is written in its own epoch. The record after them rolls the segment.
    for records in [&["a:0", "z:1"][..], &["z:2", "z:3"], &["z:4", "b:5"], &["z:6\nz:7", "z:8"]] {
        node.stop();
        node = open();
        records.iter().for_each(|record| write(&node, record, "1"));
    }
    write(&node, "c:9", "5000");
    ok(&node, &["topic", "config", "set", "t", "cleanup.policy=compact", "-y"], b"");
    until("it is compacted", TEST_TIMEOUT, || {
        (ok(&node, &["consume", "t", "-e"], b"") == b"0\n5\n8\n9\n").then_some(())
    });
    let check = |node: &Node| {
        let mut raw = RawConnection::connect(node.address()).unwrap();
        for (from, bytes_max) in (0..10).flat_map(|from| [(from, 1), (from, 1 << 20)]) {
            let expected: Vec<_> = [0, 5, 8, 9]
                .into_iter()
                .filter(|offset| from <= *offset)
                .map(|offset| (offset, 1))
                .collect();
            assert_eq!(fetched(&mut raw, from, bytes_max), expected, "from {from} by {bytes_max}");
        }
    };
    check(&node);
    // The empty batches stay hidden after compaction is turned off.
    ok(&node, &["topic", "config", "set", "t", "cleanup.policy=delete", "-y"], b"");
    node.stop();
    check(&open());
}
