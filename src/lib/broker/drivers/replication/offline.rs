//! Takes replicas that this node cannot open out of their ISRs, so that another replica leads and
//! `acks=all` does not wait for them.
//!
//! Once such a replica is open, it fetches and rejoins like any other follower.

use std::sync::Arc;

use crate::broker::controller::{Broker, ClusterImage, IsrChange};
use crate::types::{PartitionIndex, TopicId, backoff};

use super::Replicator;

/// Bounds the size of one metadata log entry.
const CHANGES_PER_REQUEST_MAX: usize = 1000;

impl Replicator {
    /// Runs until dropped. Partitions are opened before an image is published, so it is enough to
    /// check each new image.
    pub(super) async fn resign_offline_replicas(self: Arc<Self>) {
        let mut updates = self.metadata.watch();
        loop {
            let image = Arc::clone(&updates.borrow_and_update().image);
            let resignations = self
                .partitions
                .unopened()
                .into_iter()
                .filter_map(|(topic, index)| self.resignation(&image, topic, index));
            let changes: Vec<IsrChange> = resignations.take(CHANGES_PER_REQUEST_MAX).collect();
            drop(image);
            if !changes.is_empty() {
                let results = self.controller.alter_partitions(changes).await.unwrap_or_default();
                // There may be no controller.
                if !results.iter().any(|result| result.outcome.is_ok()) {
                    tokio::time::sleep(backoff::OUTAGE).await;
                    continue;
                }
            }
            if updates.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns the request to leave the ISR, if this node is a member and another member can lead.
    fn resignation(
        &self,
        image: &ClusterImage,
        topic: TopicId,
        index: PartitionIndex,
    ) -> Option<IsrChange> {
        let me = self.metadata.node_id();
        let partition = image.topic_by_id(topic)?.partition(index)?;
        let has_successor = partition
            .isr
            .iter()
            .any(|id| *id != me && image.broker(*id).is_some_and(Broker::is_active));
        (partition.isr.contains(&me) && has_successor).then(|| IsrChange {
            topic,
            index,
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            isr: Vec::new(),
        })
    }
}
