//! Decides partition reassignments (KIP-455). The rules follow Kafka's
//! `ReplicationControlManager.alterPartitionReassignments`.
//!
//! During a reassignment, the replica list holds the target replicas followed by those being
//! removed. It completes (see `change.rs`) when all target replicas are in the ISR. Kafka waits
//! only for the added ones, which can leave a lagging replica as the only copy.

use std::collections::BTreeSet;

use crate::types::{BrokerId, PartitionIndex};

use super::capacity::Capacity;
use super::change::{Elector, PartitionChange};
use super::command::Reassignment;
use super::create::check_replicas;
use super::decide::DecisionContext;
use super::error::ControllerError;
use super::image::{ClusterImage, Partition};
use super::record::Record;
use super::reply::Reassigned;

/// Decides Reassign.
pub(super) fn partitions(
    image: &ClusterImage,
    rows: &[Reassignment],
    replication_may_change: bool,
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) -> Vec<((String, i32), Result<Reassigned, ControllerError>)> {
    let elector = Elector::new(image, cx);
    let placement = image.placement();
    let mut capacity = Capacity::of(image);
    let mut seen = BTreeSet::new();
    let mut reassign_one = |row: &Reassignment| {
        let unknown = || ControllerError::UnknownPartition {
            topic: row.topic.clone(),
            partition: row.partition,
        };
        let topic = image.topic(&row.topic).ok_or_else(unknown)?;
        let index = PartitionIndex::new(row.partition).ok_or_else(unknown)?;
        let current = topic.partition(index).ok_or_else(unknown)?;
        if !seen.insert((topic.id, index)) {
            return Err(ControllerError::Twice {
                what: format!("Partition {}-{index}", topic.name),
            });
        }

        let config = elector.config_of(topic);
        let next = match &row.replicas {
            Some(replicas) => {
                start(current, check_replicas(replicas, None, &placement)?, replication_may_change)?
            }
            None => cancel(current)?,
        };
        // The removed replicas would delete what may be the only copy of the data, so the topic
        // must allow unclean elections.
        if next.drops_all_eligible() && !config.is_unclean() {
            return Err(ControllerError::ReassignmentUnclean {
                topic: row.topic.clone(),
                partition: row.partition,
            });
        }

        if let Some(partition) = next.build(&elector, config) {
            let added =
                partition.replicas.iter().copied().filter(|id| !current.replicas.contains(id));
            capacity.for_topic(&topic.name, |capacity| capacity.reserve(added))?;
            records.push(Record::Partition { topic: topic.id, index, partition });
        }
        Ok(Reassigned)
    };

    let mut results = Vec::with_capacity(rows.len());
    for row in rows {
        let result = reassign_one(row);
        results.push(((row.topic.clone(), row.partition), result));
    }
    results
}

/// Returns the replicas from before the reassignment in progress.
fn original_replicas(current: &Partition) -> impl Iterator<Item = BrokerId> {
    current.replicas.iter().copied().filter(|id| !current.adding.contains(id))
}

fn start(
    current: &Partition,
    target: Vec<BrokerId>,
    replication_may_change: bool,
) -> Result<PartitionChange<'_>, ControllerError> {
    let before: Vec<BrokerId> = original_replicas(current).collect();
    if !replication_may_change && before.len() != target.len() {
        return Err(ControllerError::ReplicationChanges {
            now: before.len(),
            requested: target.len(),
        });
    }

    // A replica added by an earlier reassignment may be electable by now, or even the only copy.
    // Keep it until this reassignment completes or is cancelled.
    let must_keep = |id: &BrokerId| {
        before.contains(id)
            || [&current.isr, &current.elr, &current.last_known_elr]
                .iter()
                .any(|ids| ids.contains(id))
    };
    let removing: Vec<BrokerId> = current
        .replicas
        .iter()
        .copied()
        .filter(|id| !target.contains(id) && must_keep(id))
        .collect();
    let mut replicas = target;
    replicas.extend(&removing);
    let adding = replicas.iter().copied().filter(|id| !before.contains(id)).collect();
    Ok(PartitionChange::new(current).with_replicas(replicas, adding, removing))
}

fn cancel(current: &Partition) -> Result<PartitionChange<'_>, ControllerError> {
    if !current.is_reassigning() {
        return Err(ControllerError::NoReassignment);
    }
    Ok(PartitionChange::new(current).with_replicas(
        original_replicas(current).collect(),
        Vec::new(),
        Vec::new(),
    ))
}
