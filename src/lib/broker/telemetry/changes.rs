//! Log events for routine state changes: elections, ISR changes, topics, brokers and rebalances.

use crate::broker::controller::{ClusterImage, Record};
use crate::broker::coordinator::group;
use crate::types::BrokerId;

const METADATA_LOG: &str = "klog::metadata";
const GROUP_LOG: &str = "klog::group";
/// A failover can change thousands of partitions in one metadata entry. Changes beyond this count
/// are logged at debug level.
const INFO_CHANGES_MAX: usize = 10;

/// Logs the changes in one entry of the metadata log.
pub struct MetadataChanges {
    node: BrokerId,
    count: usize,
}

impl MetadataChanges {
    pub fn new(node: BrokerId) -> MetadataChanges {
        MetadataChanges { node, count: 0 }
    }

    /// Logs what `record` is about to change in `image`. Partitions without a replica on this node
    /// are skipped.
    pub fn log(&mut self, image: &ClusterImage, record: &Record) {
        let node = self.node.get();
        macro_rules! change {
            ($($event:tt)*) => {{
                self.count += 1;
                if self.count <= INFO_CHANGES_MAX {
                    tracing::info!(target: METADATA_LOG, node, $($event)*);
                } else {
                    tracing::debug!(target: METADATA_LOG, node, $($event)*);
                }
            }};
        }

        match record {
            Record::Broker(new)
                if image.broker(new.id).is_none_or(|old| old.fenced) != new.fenced =>
            {
                let message = if new.fenced { "broker is offline" } else { "broker is online" };
                let broker = new.id.get();
                let epoch = new.epoch.get();
                tracing::info!(target: METADATA_LOG, node, broker, epoch, "{message}");
            }
            Record::Topic { name, .. } => change!(topic = %name, "topic created"),
            Record::RemoveTopic { id } => {
                if let Some(topic) = image.topic_by_id(*id) {
                    change!(topic = %topic.name, "topic deleted");
                }
            }
            Record::Partition { topic, index, partition: new }
                if new.replicas.contains(&self.node) =>
            {
                let Some((topic, old)) = image
                    .topic_by_id(*topic)
                    .and_then(|topic| Some((&topic.name, topic.partition(*index)?)))
                else {
                    return;
                };
                let partition = index.get();
                let leader = new.leader.map_or(-1, BrokerId::get);
                if old.leader != new.leader {
                    let previous = old.leader.map_or(-1, BrokerId::get);
                    let epoch = new.leader_epoch.get();
                    change!(
                        %topic, partition, leader, previous, epoch, isr = %list(&new.isr),
                        "partition leader changed"
                    );
                } else if old.isr != new.isr {
                    change!(
                        %topic, partition, leader, isr = %list(&new.isr),
                        previous_isr = %list(&old.isr), "ISR changed"
                    );
                }
            }
            _ => (),
        }
    }

    /// Logs how many changes were left out at info level.
    pub fn finish(self) {
        if let count @ 1.. = self.count.saturating_sub(INFO_CHANGES_MAX) {
            tracing::info!(
                target: METADATA_LOG, node = self.node.get(), count,
                "more topic and partition changes; see the debug level"
            );
        }
    }
}

fn list(ids: &[BrokerId]) -> String {
    ids.iter().map(BrokerId::to_string).collect::<Vec<_>>().join(",")
}

/// Logs the rebalances in records that a group coordinator is about to append.
pub fn log_rebalances(node: BrokerId, records: &[group::Record], groups: &group::Groups) {
    let node = node.get();
    let reason_of = |id: &str| groups.rebalances(id).map_or("", |it| it.reason.as_str());
    for record in records {
        match record {
            group::Record::Group(id, Some(state)) => {
                let group = format!("{id:.255}");
                let generation = state.generation.get();
                let members = state.members.len();
                tracing::info!(
                    target: GROUP_LOG, node, group, protocol = "classic", generation, members,
                    reason = reason_of(id),
                    "group rebalanced"
                );
            }
            group::Record::Consumers(id, Some(state)) => {
                let group = format!("{id:.255}");
                let epoch = state.epoch.get();
                tracing::info!(
                    target: GROUP_LOG, node, group, protocol = "consumer", epoch,
                    reason = reason_of(id),
                    "group rebalanced"
                );
            }
            group::Record::Streams(id, record) => {
                let Some(epoch) = record.group_epoch() else { continue };
                let group = format!("{id:.255}");
                tracing::info!(
                    target: GROUP_LOG, node, group, protocol = "streams", epoch = epoch.get(),
                    reason = reason_of(id),
                    "group rebalanced"
                );
            }
            _ => (),
        }
    }
}
