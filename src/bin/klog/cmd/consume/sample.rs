//! Constructors for the tests of `klog consume`.

use klog::internal::records::record::{BatchMetadata, LogOffsets, RecordView};
use klog::internal::tools::read::OwnedRecord;
use klog::types::{Offset, PartitionIndex, TopicName, TopicPartition};

pub fn tp(partition: i32) -> TopicPartition {
    TopicPartition {
        topic: TopicName::new("t").expect("a name"),
        partition: PartitionIndex::new(partition).expect("not negative"),
    }
}

pub fn offset(number: i64) -> Offset {
    Offset::new(number).expect("not negative")
}

/// Returns a record whose value has `bytes_len` bytes.
pub fn record(offset: i64, timestamp: i64, bytes_len: usize) -> OwnedRecord {
    OwnedRecord::of(&RecordView {
        topic: "t",
        partition: 0,
        offset,
        timestamp,
        batch: BatchMetadata::default(),
        key: None,
        value: Some(&vec![0; bytes_len]),
        headers: &[],
        offsets: LogOffsets::default(),
        index: 0,
    })
}
