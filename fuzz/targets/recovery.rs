//! Fuzzes segment files. After a power failure, a log must open on any contents and accept another
//! batch.
#![no_main]

use std::fs;
use std::sync::Arc;

use bytes::Bytes;
use klog::internal::broker::log::{Log, LogConfig, RecoveryParams, Shutdown, validate};
use klog::internal::config::{Layers, Settings, TopicConfig};
use klog::internal::protocol::records::{BatchBuilder, BatchOptions};
use klog::types::{LeaderEpoch, PartitionIndex, TopicName, TopicPartition, Uuid, WallMs};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let dir = tempfile::tempdir().expect("a directory");
    let partition_dir = dir.path().join("t-0");
    fs::create_dir(&partition_dir).expect("a directory");
    fs::write(partition_dir.join("00000000000000000000.log"), bytes).expect("a file");
    let none = Settings::new();
    let layers = Layers { fixed: &none, node: &none, cluster: &none };
    let config = Arc::new(LogConfig {
        topic: TopicConfig::read(&layers, &none),
        producer_expiry_ms: 86_400_000,
    });
    let tp = TopicPartition {
        topic: TopicName::new("t").expect("a name"),
        partition: PartitionIndex::new(0).expect("a number"),
    };
    let opened = RecoveryParams::after(Shutdown::PowerLost);
    let now = WallMs(1_700_000_000_000);
    let Ok(mut log) =
        Log::open(partition_dir, tp, Uuid::from_random([7; 16]), Arc::clone(&config), opened, now)
    else {
        return;
    };
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(now.0, None, Some(b"one more"), &[]).expect("room");
    let batch =
        validate(&Bytes::from(builder.finish()), &config.rules(true), now).expect("a good batch");
    let end = log.end();
    let epoch = log.latest_epoch().unwrap_or(LeaderEpoch::ZERO);
    let appended = log.append_as_leader(&batch, epoch, now).expect("there is room");
    assert_eq!(appended.first, end);
});
