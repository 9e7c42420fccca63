//! Translates between the controller's view of a partition and a replica's: assignments, ISR
//! proposals and their results.

use std::collections::BTreeMap;

use crate::broker::controller::{BrokerRef, ClusterImage, ControllerError, IsrChange, Partition};
use crate::broker::replica::{Assignment, IsrResponse};
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionIndex, TopicId};

/// An ISR change that a leader requests from the controller. See
/// [`crate::broker::replica::Effect::ProposeIsr`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrProposal {
    /// The topic id.
    pub topic: TopicId,
    /// The partition index.
    pub index: PartitionIndex,
    /// The epoch of the proposing leader.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch that the change applies to.
    pub partition_epoch: i32,
    /// The new ISR, with each member's broker epoch if the leader knows it. It is empty if the
    /// leader resigns.
    pub isr: BTreeMap<BrokerId, Option<BrokerEpoch>>,
}

impl IsrProposal {
    /// Builds the AlterPartition entry. Broker epochs that the leader does not know come from
    /// `image`.
    pub(crate) fn to_change(&self, image: &ClusterImage) -> IsrChange {
        let member = |(id, epoch): (&BrokerId, &Option<BrokerEpoch>)| {
            let epoch = epoch.or_else(|| image.broker(*id).map(|broker| broker.epoch))?;
            Some(BrokerRef { broker: *id, epoch })
        };
        let IsrProposal { topic, index, leader_epoch, partition_epoch, .. } = *self;
        IsrChange {
            topic,
            index,
            leader_epoch,
            partition_epoch,
            isr: self.isr.iter().filter_map(member).collect(),
        }
    }
}

/// Interprets the controller's response to a proposal made in `leader_epoch` (Kafka's
/// `Partition.handleAlterPartitionError`).
pub(crate) fn isr_response_of(
    outcome: Result<Partition, ControllerError>,
    leader_epoch: LeaderEpoch,
) -> IsrResponse {
    match outcome {
        Ok(partition) if partition.leader_epoch == leader_epoch => IsrResponse::Accepted {
            isr: partition.isr.into_iter().collect(),
            partition_epoch: partition.partition_epoch,
        },
        // The change was applied and started a new leader epoch.
        Ok(_) => IsrResponse::Superseded,
        Err(
            ControllerError::Ineligible { .. }
            | ControllerError::BadIsr { .. }
            | ControllerError::NotTheLeader { .. }
            | ControllerError::Twice { .. },
        ) => IsrResponse::Rejected,
        Err(
            ControllerError::FencedLeaderEpoch { .. }
            | ControllerError::OldPartitionEpoch { .. }
            | ControllerError::UnknownTopic { .. }
            | ControllerError::UnknownPartition { .. }
            | ControllerError::UnknownTopicId { .. },
        ) => IsrResponse::Superseded,
        // The safe default: the leader assumes that the change may have been applied, and retries.
        Err(_) => IsrResponse::Unanswered,
    }
}

/// Returns the brokers that may join an ISR, with their current epochs.
pub(crate) fn active_brokers(image: &ClusterImage) -> BTreeMap<BrokerId, BrokerEpoch> {
    image
        .brokers()
        .filter(|broker| broker.is_active())
        .map(|broker| (broker.id, broker.epoch))
        .collect()
}

/// Maps a partition's metadata to the assignment of its replicas. `active` comes from
/// [`active_brokers`].
pub(crate) fn assignment_of(
    partition: &Partition,
    active: &BTreeMap<BrokerId, BrokerEpoch>,
) -> Assignment {
    let isr = partition.isr.iter().copied();
    #[cfg(test)]
    let isr = isr.filter(|id| !super::planted::omits_from_isr(partition, *id));
    Assignment {
        leader: partition.leader,
        leader_epoch: partition.leader_epoch,
        partition_epoch: partition.partition_epoch,
        isr: isr.collect(),
        replicas: partition.replicas.iter().copied().collect(),
        removing: partition.removing.iter().copied().collect(),
        replication_factor: partition.replication_factor(),
        eligible: partition
            .replicas
            .iter()
            .filter_map(|id| Some((*id, *active.get(id)?)))
            .collect(),
    }
}
