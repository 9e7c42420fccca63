//! Decides the ISR changes that leaders propose (KIP-497, KIP-903).
//!
//! The rules follow `validateAlterPartitionData` in Kafka's `ReplicationControlManager`.

use std::collections::BTreeSet;

use crate::types::{BrokerId, PartitionIndex, TopicId};

use super::brokers::registered;
use super::change::{Elector, PartitionChange};
use super::command::{BrokerRef, IsrChange};
use super::decide::DecisionContext;
use super::error::{ControllerError, Ineligibility};
use super::image::{ClusterImage, Partition};
use super::record::Record;
use super::reply::IsrChangeResult;

/// Decides AlterPartitions.
pub(super) fn alter(
    image: &ClusterImage,
    from: BrokerRef,
    changes: &[IsrChange],
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) -> Result<Vec<IsrChangeResult>, ControllerError> {
    registered(image, from)?;
    let elector = Elector::new(image, cx);
    let mut altered = BTreeSet::new();
    let mut results = Vec::with_capacity(changes.len());
    for change in changes {
        let outcome = alter_partition(image, from, change, &elector, &mut altered);
        if let Ok(partition) = &outcome {
            records.push(Record::Partition {
                topic: change.topic,
                index: change.index,
                partition: partition.clone(),
            });
        }
        results.push(IsrChangeResult { topic: change.topic, index: change.index, outcome });
    }
    Ok(results)
}

/// Validates one proposal, and returns the partition's new state. `altered` holds the partitions
/// that the request has already changed.
fn alter_partition(
    image: &ClusterImage,
    from: BrokerRef,
    change: &IsrChange,
    elector: &Elector<'_>,
    altered: &mut BTreeSet<(TopicId, PartitionIndex)>,
) -> Result<Partition, ControllerError> {
    let Some(topic) = image.topic_by_id(change.topic) else {
        return Err(ControllerError::UnknownTopicId { id: change.topic });
    };
    let Some(current) = topic.partition(change.index) else {
        return Err(ControllerError::UnknownPartition {
            topic: topic.name.to_string(),
            partition: change.index.get(),
        });
    };
    let resigns = change.isr.is_empty();
    if resigns {
        check_resignation(current, from, change, elector)?;
    } else {
        check(image, current, from, change)?;
    }
    let is_first = altered.insert((change.topic, change.index));
    if !is_first {
        return Err(ControllerError::Twice {
            what: format!("Partition {}-{}", topic.name, change.index),
        });
    }

    let isr: Vec<BrokerId> = change.isr.iter().map(|member| member.broker).collect();
    let mut next = if resigns {
        PartitionChange::new(current).remove_from_isr(from.broker)
    } else {
        PartitionChange::new(current).with_isr(&isr)
    };
    if image.broker(from.broker).is_some_and(|broker| broker.in_controlled_shutdown) {
        // The broker kept leading only because it was the last ISR member. Another member can take
        // over now.
        next = next.remove_from_isr(from.broker);
    }

    // Bump the partition epoch even if nothing else changes. A leader proposes the current ISR to
    // invalidate its earlier proposals, which may still be in flight.
    let changed = next.build(elector, elector.config_of(topic));
    Ok(changed.unwrap_or_else(|| current.with_next_epoch()))
}

/// Validates an empty proposal, with which a damaged replica gives up its ISR membership and
/// leadership. Another member must be active.
fn check_resignation(
    current: &Partition,
    from: BrokerRef,
    change: &IsrChange,
    elector: &Elector<'_>,
) -> Result<(), ControllerError> {
    if change.partition_epoch != current.partition_epoch {
        return Err(ControllerError::OldPartitionEpoch {
            given: change.partition_epoch,
            now: current.partition_epoch,
        });
    }
    let has_successor = current.isr.iter().any(|id| *id != from.broker && elector.is_active(*id));
    if current.isr.contains(&from.broker) && has_successor {
        Ok(())
    } else {
        Err(ControllerError::BadIsr { isr: Vec::new() })
    }
}

/// Validates a proposal. The order of the checks matters: a leader steps down on a stale leader
/// epoch, but retries on a stale partition epoch.
fn check(
    image: &ClusterImage,
    current: &Partition,
    from: BrokerRef,
    change: &IsrChange,
) -> Result<(), ControllerError> {
    if change.leader_epoch > current.leader_epoch
        || change.partition_epoch > current.partition_epoch
    {
        return Err(ControllerError::NewerThanController);
    }
    if change.leader_epoch < current.leader_epoch {
        return Err(ControllerError::FencedLeaderEpoch {
            given: change.leader_epoch,
            now: current.leader_epoch,
        });
    }
    if current.leader != Some(from.broker) {
        return Err(ControllerError::NotTheLeader { from: from.broker });
    }
    if change.partition_epoch < current.partition_epoch {
        return Err(ControllerError::OldPartitionEpoch {
            given: change.partition_epoch,
            now: current.partition_epoch,
        });
    }

    let members: BTreeSet<BrokerId> = change.isr.iter().map(|member| member.broker).collect();
    let is_valid = members.len() == change.isr.len()
        && members.contains(&from.broker)
        && members.iter().all(|id| current.replicas.contains(id));
    if !is_valid {
        return Err(ControllerError::BadIsr {
            isr: change.isr.iter().map(|member| member.broker).collect(),
        });
    }
    for member in &change.isr {
        check_eligible(image, from, *member)?;
    }
    Ok(())
}

fn check_eligible(
    image: &ClusterImage,
    from: BrokerRef,
    member: BrokerRef,
) -> Result<(), ControllerError> {
    let reject = |why| Err(ControllerError::Ineligible { id: member.broker, why });
    match image.broker(member.broker) {
        None => reject(Ineligibility::NotRegistered),
        Some(broker) if broker.fenced => reject(Ineligibility::Fenced),
        // A leader that is shutting down may keep itself in the ISR. The replica that it adds then
        // takes over.
        Some(broker) if broker.in_controlled_shutdown && broker.id != from.broker => {
            reject(Ineligibility::ShuttingDown)
        }
        Some(broker) if broker.epoch != member.epoch => reject(Ineligibility::OldEpoch),
        Some(_) => Ok(()),
    }
}
