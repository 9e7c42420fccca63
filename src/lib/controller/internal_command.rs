//! Commands that only the broker issues. They are separate because a new
//! variant of the public `Command` would be a breaking change.

use crate::types::{BrokerId, LeaderEpoch, PartitionIndex, ProducerId, TopicId, limits};

use super::annotations::{Annotation, Trim};
use super::decide::{Decision, DecisionContext};
use super::error::ControllerError;
use super::image::{ClusterImage, Partition};
use super::record::Record;
use super::reply::Reply;
use super::unclean::UncleanElection;

/// Far more producer ids than a cluster issues between a restore and its recovery.
const SKIPPED_PRODUCER_IDS: i64 = 100_000 * limits::PRODUCER_IDS_PER_BLOCK;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum InternalCommand {
    Annotate(Annotation),
    /// Prepares for a broker's logs that were written under discarded metadata, each given with its
    /// latest leader epoch. Raises the leader epochs above those, and skips the producer ids that
    /// the logs may contain: a new producer's records would be taken for duplicates.
    RecoverLogs(BrokerId, Vec<(TopicId, PartitionIndex, LeaderEpoch)>),
    /// Stores trims for the partitions' later leaders. Fails if a leader epoch has ended.
    RecordTrims(Vec<(TopicId, PartitionIndex, Trim)>),
    /// Commits an entry without records. A node that receives it is alive and has caught up.
    Barrier,
    ElectUncleanly(UncleanElection),
}

impl InternalCommand {
    /// Returns the records to commit, and the reply.
    pub(crate) fn decide(&self, image: &ClusterImage, cx: &DecisionContext<'_>) -> Decision {
        let records = match self {
            InternalCommand::Annotate(annotation) => vec![annotation.to_record()],
            InternalCommand::RecoverLogs(broker, logs) => {
                let recover = |&(topic, index, used): &(TopicId, PartitionIndex, LeaderEpoch)| {
                    let partition = with_discarded_log(
                        image.topic_by_id(topic)?.partition(index)?,
                        *broker,
                        used,
                    )?;
                    Some(Record::Partition { topic, index, partition })
                };
                let next = image
                    .producer_id_next()
                    .get()
                    .checked_add(SKIPPED_PRODUCER_IDS)
                    .and_then(ProducerId::new);
                logs.iter()
                    .filter_map(recover)
                    .chain(next.map(|next| Record::ProducerIds { next }))
                    .collect()
            }
            InternalCommand::RecordTrims(trims) => return record_trims(image, trims),
            InternalCommand::Barrier => Vec::new(),
            InternalCommand::ElectUncleanly(election) => return election.decide(image, cx),
        };
        Decision { records, reply: Reply::Broker(Ok(())) }
    }
}

fn record_trims(image: &ClusterImage, trims: &[(TopicId, PartitionIndex, Trim)]) -> Decision {
    let mut records = Vec::new();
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
    Decision { records, reply: Reply::Broker(result) }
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
