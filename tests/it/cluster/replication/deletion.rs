//! DeleteRecords and compaction on replicated partitions.

use std::time::Instant;

use klog::internal::protocol::api::k21_delete_records as k21;
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions};
use klog::types::Offset;

use super::{TOPIC, create, leader, partition, produce, wait_for_isr};
use crate::support::in_process::InProcessCluster;
use crate::support::produce::Produce;
use crate::support::{NO_TIMEOUTS, TEST_TIMEOUT, until};

#[tokio::test(flavor = "multi_thread")]
async fn delete_records_applies_to_every_replica() {
    let nodes = InProcessCluster::start(
        3,
        &[
            "broker.session.timeout.ms=600000",
            "replica.high.watermark.checkpoint.interval.ms=600000",
        ],
    )
    .await;
    create(&nodes, TOPIC, &[]).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    for value in ["a", "b", "c"] {
        assert_eq!(
            produce(&nodes, leader_id, TOPIC, -1, 30_000, &[value.to_owned()]).await.0,
            ErrorCode::None
        );
    }
    let partition_asked = k21::RequestPartition { partition_index: 0, offset: 2 };
    let topic = k21::RequestTopic { name: TOPIC.into(), partitions: vec![partition_asked] };
    let response = nodes
        .call(leader_id, 2, &k21::DeleteRecordsRequest { topics: vec![topic], timeout_ms: 30_000 })
        .await;
    let response = &response.topics[0].partitions[0];
    assert_eq!((response.error_code, response.low_watermark), (0, 2));
    for number in 1..=3 {
        let start = partition(nodes.server(number).node(), TOPIC)
            .unwrap()
            .with_log(|log| log.start().get());
        assert_eq!(start, Some(2), "node {number}");
        let checkpoint = std::fs::read_to_string(
            nodes.server(number).node().data_dir.path().join("log-start-offset-checkpoint"),
        );
        assert!(
            checkpoint.is_ok_and(|checkpoint| checkpoint.contains("copied 0 2")),
            "node {number} would have them again after a crash"
        );
    }
    nodes.stop_all().await;
}

/// The absent replica would keep the value forever. The same rule protects markers, without which
/// it would keep a transaction open or commit it with a later one.
#[tokio::test(flavor = "multi_thread")]
async fn tombstone_is_retained_for_an_absent_replica() {
    let mut nodes =
        InProcessCluster::start(3, &[NO_TIMEOUTS[0], NO_TIMEOUTS[1], "log.cleaner.backoff.ms=10"])
            .await;
    let eager = [
        ("cleanup.policy", "compact"),
        ("segment.ms", "1"),
        ("delete.retention.ms", "0"),
        ("min.cleanable.dirty.ratio", "0"),
    ];
    create(&nodes, TOPIC, &eager).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    let away = leader_id % 3 + 1;
    let other = (leader_id + 1) % 3 + 1;
    nodes.kill(away);
    wait_for_isr(&nodes, TOPIC, &[leader_id, other]).await;
    let led = partition(nodes.server(leader_id).node(), TOPIC).unwrap();
    let mut time = 0;
    // The first compaction sets the tombstone's delete horizon, and a later one may remove it.
    let mut compact_thrice = async |nodes: &InProcessCluster, first_key: &[u8]| {
        for key in [first_key, b"x", b"x", b"x"] {
            let mut builder = BatchBuilder::new(BatchOptions::default());
            time += 1000;
            builder.append(time, Some(key), (key == b"x").then_some(b"v"), &[]).unwrap();
            let request = Produce::to(TOPIC).batch(0, builder.finish()).build();
            let offset = nodes.call(leader_id, 9, &request).await.responses[0].partition_responses
                [0]
            .base_offset;
            assert!(offset >= 0);
            until("it is compacted", TEST_TIMEOUT, || {
                led.with_log(|log| offset <= log.cleaned_to().get()).filter(|is| *is)
            });
        }
    };
    let has_tombstone = || {
        led.read_copy(Offset::ZERO, 1)
            .unwrap()
            .is_some_and(|batch| batch.windows(4).any(|key| key == b"gone"))
    };
    compact_thrice(&nodes, b"gone").await;
    assert!(has_tombstone());
    nodes.open(away).await;
    wait_for_isr(&nodes, TOPIC, &[1, 2, 3]).await;
    // The followers compact and report that on their own schedule.
    let deadline = Instant::now() + TEST_TIMEOUT;
    while has_tombstone() {
        assert!(Instant::now() < deadline, "the tombstone was not removed");
        compact_thrice(&nodes, b"x").await;
    }
    nodes.stop_all().await;
}
