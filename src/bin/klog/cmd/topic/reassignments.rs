//! Counts replicas during reassignments, when the metadata lists the old and the new replicas
//! together.

use std::collections::BTreeMap;
use std::time::Duration;

use klog::client::{PartitionInfo, Reassignment, TopicInfo};
use klog::types::TopicPartition;

use crate::session::Session;

/// The reassignments in progress. Empty if they cannot be listed in time, or the user is not
/// authorized.
#[derive(Debug, Default)]
pub struct Reassignments(BTreeMap<TopicPartition, Reassignment>);

impl Reassignments {
    /// Lists the reassignments of `topics`. Only under-replicated partitions can have one, so
    /// usually no request is needed.
    pub fn fetch<'a>(
        session: &Session,
        topics: impl IntoIterator<Item = &'a TopicInfo>,
        timeout: Duration,
    ) -> Reassignments {
        let under_replicated = |topic: &'a TopicInfo| {
            topic
                .partitions
                .iter()
                .filter(|partition| partition.in_sync.len() < partition.replicas.len())
                .map(|partition| topic.tp(partition))
        };
        let under_replicated: Vec<TopicPartition> =
            topics.into_iter().flat_map(under_replicated).collect();
        if under_replicated.is_empty() {
            return Reassignments::default();
        }
        let admin = session.client.admin();
        let reassignment = session.block_on(async {
            tokio::time::timeout(timeout, admin.list_reassignments(Some(&under_replicated))).await
        });
        Reassignments(
            reassignment
                .into_iter()
                .flatten()
                .flatten()
                .map(|reassignment| (reassignment.tp.clone(), reassignment))
                .collect(),
        )
    }

    /// Returns the replication factor that a topic has after its reassignments.
    pub fn replication_factor(&self, topic: &TopicInfo) -> usize {
        let count = |partition: &PartitionInfo| {
            self.0
                .get(&topic.tp(partition))
                .map_or(partition.replicas.len(), |reassignment| reassignment.target().len())
        };
        topic.partitions.iter().map(count).max().unwrap_or(0)
    }

    /// Returns the number of adding replicas that are not in the ISR yet. As in Kafka, they do not
    /// make a partition under-replicated.
    pub fn catching_up_count(&self, topic: &TopicInfo, partition: &PartitionInfo) -> usize {
        let adding = self
            .0
            .get(&topic.tp(partition))
            .into_iter()
            .flat_map(|reassignment| &reassignment.adding);
        adding.filter(|id| partition.synced().all(|synced| synced != **id)).count()
    }
}
