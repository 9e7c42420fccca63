//! The JSON fields that identify an item, for failures and for the rows of several commands.

use klog::types::TopicPartition;
use serde::Serialize;

/// A topic or a config, in a list of those.
#[derive(Serialize)]
pub struct NameKey<'a> {
    pub name: &'a str,
}

/// A topic, in a list of partitions or producers.
#[derive(Serialize)]
pub struct TopicKey<'a> {
    pub topic: &'a str,
}

#[derive(Serialize)]
pub struct GroupKey<'a> {
    pub group: &'a str,
}

#[derive(Serialize)]
pub struct TransactionKey<'a> {
    pub transactional_id: &'a str,
}

#[derive(Serialize)]
pub struct PartitionKey {
    pub topic: String,
    pub partition: i32,
}

impl PartitionKey {
    pub fn of(tp: &TopicPartition) -> PartitionKey {
        PartitionKey { topic: tp.topic.to_string(), partition: tp.partition.get() }
    }
}
