//! Records what brokers report about their logs: leader epochs from discarded metadata, and trims.

use crate::types::{BrokerId, LeaderEpoch, PartitionIndex, ProducerId, TopicId, limits};

use super::annotations::{Annotation, Trim};
use super::error::ControllerError;
use super::image::{ClusterImage, Partition};
use super::record::Record;

/// Far more producer ids than a cluster issues between a restore and its recovery.
const SKIPPED_PRODUCER_IDS: i64 = 100_000 * limits::PRODUCER_IDS_PER_BLOCK;

/// Decides [`Command::RecoverLogs`](super::Command::RecoverLogs).
pub(super) fn recover(
    image: &ClusterImage,
    broker: BrokerId,
    epochs: &[(TopicId, PartitionIndex, LeaderEpoch)],
    records: &mut Vec<Record>,
) {
    for &(topic, index, used) in epochs {
        let Some(current) = image.topic_by_id(topic).and_then(|topic| topic.partition(index))
        else {
            continue;
        };
        if let Some(partition) = with_discarded_log(current, broker, used) {
            records.push(Record::Partition { topic, index, partition });
        }
    }

    let next = image.producer_id_next().get().checked_add(SKIPPED_PRODUCER_IDS);
    if let Some(next) = next.and_then(ProducerId::new) {
        records.push(Record::ProducerIds { next });
    }
}

/// Decides [`Command::RecordTrims`](super::Command::RecordTrims).
pub(super) fn record_trims(
    image: &ClusterImage,
    trims: &[(TopicId, PartitionIndex, Trim)],
    records: &mut Vec<Record>,
) -> Result<(), ControllerError> {
    let mut result = Ok(());
    for &(id, index, trim) in trims {
        let Some(partition) = image.topic_by_id(id).and_then(|topic| topic.partition(index)) else {
            continue;
        };
        // A leader applies the trim when it is elected. The client must retry with the new one.
        if trim.leader_epoch != partition.leader_epoch {
            let now = partition.leader_epoch;
            result = Err(ControllerError::FencedLeaderEpoch { given: trim.leader_epoch, now });
        } else if image.annotations().trim(id, index) < Some(trim) {
            records.push(Annotation::Trim(id, index, trim).to_record());
        }
    }
    result
}

/// Raises the leader epoch above `used`, and ranks the broker's log below those of the kept history
/// in an unclean election. Returns `None` if nothing changes.
fn with_discarded_log(
    current: &Partition,
    broker: BrokerId,
    used: LeaderEpoch,
) -> Option<Partition> {
    let mut next = current.clone();
    next.leader_epoch = current.leader_epoch.max(LeaderEpoch::new(used.get().checked_add(1)?)?);
    if current.leader.is_none()
        && current.emptied.contains(&broker)
        && !current.bare.contains(&broker)
    {
        // It goes after the shortened logs, and before the empty ones.
        next.emptied.retain(|id| *id != broker);
        let position = next
            .emptied
            .iter()
            .position(|id| current.bare.contains(id))
            .unwrap_or(next.emptied.len());
        next.emptied.insert(position, broker);
        next.bare.push(broker);
    }
    (next != *current).then(|| next.with_next_epoch())
}
