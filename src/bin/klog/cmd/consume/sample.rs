//! Constructors for the tests of `klog consume`.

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
