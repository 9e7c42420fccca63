//! DeleteRecords, compaction and retention on replicated partitions.

use std::sync::Arc;
use std::time::Instant;

use klog::log::LogConfig;
use klog::types::Offset;
use klog::wire::api::k21_delete_records as k21;
use klog::wire::error::ErrorCode;
use klog::wire::records::{BatchBuilder, BatchOptions};

use super::{
    TOPIC, create, leader, non_controller_follower, partition, produce, wait_for_isr,
    wait_until_replicated,
};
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
            nodes.server(number).node().folder.path().join("log-start-offset-checkpoint"),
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

/// The configs may have changed meanwhile, and once the node leads, the other replicas would adopt
/// its log start offset.
#[tokio::test(flavor = "multi_thread")]
async fn isolated_node_does_not_apply_retention() {
    let quick = [
        "broker.session.timeout.ms=4000",
        "broker.heartbeat.interval.ms=100",
        "log.retention.check.interval.ms=1",
    ];
    let nodes = InProcessCluster::start(3, &quick).await;
    create(&nodes, TOPIC, &[("retention.ms", "-1")]).await;
    let leader_id = leader(&nodes, TOPIC).unwrap();
    assert_eq!(
        produce(&nodes, leader_id, TOPIC, -1, 30_000, &["a".into()]).await.0,
        ErrorCode::None
    );
    wait_until_replicated(&nodes, TOPIC).await;
    let away = non_controller_follower(&nodes, leader_id).await;
    // Only a leader applies retention, and only a sole replica is sure to lead again after healing.
    crate::support::assignment::reassign_to(
        &mut crate::support::in_process::connect(&nodes, leader_id),
        TOPIC,
        0..1,
        away,
    );
    wait_for_isr(&nodes, TOPIC, &[away]).await;
    nodes.isolate(away);
    let node = nodes.server(away).node();
    until("the node is no longer up to date", TEST_TIMEOUT, || {
        (node.quorum.is_cut_off() && !node.is_up_to_date()).then_some(())
    });
    let copy = partition(node, TOPIC).unwrap();
    let mut config = copy.with_log(|log| LogConfig::clone(log.config())).unwrap();
    // The flush shows that a maintenance round has finished.
    config.topic.retention_ms = Some(1);
    config.topic.flush_ms = Some(1);
    copy.configure(node.clock().tick(), &Arc::new(config));
    let offsets = || copy.with_log(|log| (log.recovery_point().get(), log.start().get())).unwrap();
    assert_eq!(
        until("a maintenance round has run", TEST_TIMEOUT, || Some(offsets())
            .filter(|offsets| offsets.0 == 1)),
        (1, 0)
    );
    nodes.heal(away);
    until("retention is applied again", TEST_TIMEOUT, || (offsets().1 == 1).then_some(()));
    nodes.stop_all().await;
}
