//! Resolves a committed entry that contradicts an earlier one.
//!
//! A controller of klog 0.1.2 or earlier could decide an entry against an image that lacked earlier
//! entries. If both created the same topic, for example, every node of those versions stops at the
//! second one. No node has therefore published it, and no client has its results. The resolution
//! depends only on the image and the entry, so all nodes get the same image.
//!
//! | The stale entry's decision | Result |
//! |---|---|
//! | Creates the cluster or a topic that exists, or changes a deleted topic | Dropped: the earlier entry wins |
//! | Changes a broker, or an existing partition | Dropped, because it may rely on a stale ISR or registration. Brokers repeat such requests |
//! | Uses producer ids, a leader epoch or a partition epoch | They are skipped, and never issued again |
//! | Anything else, such as another topic, a config or an ACL | Applied |

use std::collections::BTreeSet;

use crate::types::{BrokerId, TopicId, Uuid};

use super::image::{ClusterImage, Partition};
use super::record::Record;

/// Returns the records to apply in place of a stale entry, or `None` if the entry does not
/// contradict the image in that way.
pub(crate) fn resolve(image: &ClusterImage, records: &[Record]) -> Option<Vec<Record>> {
    if !is_stale(image, records) {
        return None;
    }
    let mut image = image.clone();
    let mut duplicates = BTreeSet::new();
    let mut resolved = Vec::new();
    for record in records {
        if let Record::Topic { id, .. } = record
            && !image.fits(record)
        {
            duplicates.insert(*id);
        }
        let is_of_duplicate = topic_of(record).is_some_and(|id| duplicates.contains(&id));
        if is_of_duplicate || !image.fits(record) {
            continue;
        }
        if let Some(record) = resolve_record(&image, record) {
            image.apply(&record);
            resolved.push(record);
        }
    }
    Some(resolved)
}

/// Whether the entry creates a cluster or topic that exists, or refers to a topic that an earlier
/// entry deleted.
fn is_stale(image: &ClusterImage, records: &[Record]) -> bool {
    let mut created = BTreeSet::new();
    let mut removed = BTreeSet::new();
    for record in records {
        match record {
            Record::Cluster { id } if ![Uuid::ZERO, *id].contains(&image.cluster_id()) => {
                return true;
            }
            Record::Topic { name, .. }
                if image.topic(name.as_str()).is_some_and(|topic| !removed.contains(&topic.id)) =>
            {
                return true;
            }
            Record::Topic { id, .. } => _ = created.insert(*id),
            Record::RemoveTopic { id } => _ = removed.insert(*id),
            _ => (),
        }
        if let Some(id) = topic_of(record)
            && !created.contains(&id)
            && image.topic_by_id(id).is_none()
        {
            return image.annotations().deleted_topics.iter().any(|(deleted, _)| *deleted == id);
        }
    }
    false
}

fn topic_of(record: &Record) -> Option<TopicId> {
    match record {
        Record::Topic { id, .. } | Record::RemoveTopic { id } => Some(*id),
        Record::Partition { topic, .. } | Record::TopicSetting { topic, .. } => Some(*topic),
        Record::Cluster { .. }
        | Record::Broker(_)
        | Record::RemoveBroker { .. }
        | Record::Setting { .. }
        | Record::ProducerIds { .. }
        | Record::Credential { .. }
        | Record::Quota { .. }
        | Record::Acl { .. } => None,
    }
}

/// Returns what remains of a record that fits the image.
fn resolve_record(image: &ClusterImage, record: &Record) -> Option<Record> {
    match record {
        Record::Cluster { .. } | Record::Broker(_) | Record::RemoveBroker { .. } => None,
        Record::ProducerIds { next } => {
            Some(Record::ProducerIds { next: image.producer_id_next().max(*next) })
        }
        Record::Partition { topic, index, partition: stale } => {
            let partition = match image.topic_by_id(*topic)?.partition(*index) {
                Some(current) => with_epochs_after(current, stale),
                None => without_fenced_brokers(image, stale),
            };
            Some(Record::Partition { topic: *topic, index: *index, partition })
        }
        Record::Topic { .. }
        | Record::RemoveTopic { .. }
        | Record::TopicSetting { .. }
        | Record::Setting { .. }
        | Record::Credential { .. }
        | Record::Quota { .. }
        | Record::Acl { .. } => Some(record.clone()),
    }
}

/// Returns the current state, with epochs above those of both states.
fn with_epochs_after(current: &Partition, stale: &Partition) -> Partition {
    let leader_epoch = current.leader_epoch.max(stale.leader_epoch).next();
    let partition_epoch = current.partition_epoch.max(stale.partition_epoch).saturating_add(1);
    Partition { leader_epoch, partition_epoch, ..current.clone() }
}

/// Returns a new partition that does not wait for a broker which is already fenced. Without a
/// leader, the first broker to return leads.
fn without_fenced_brokers(image: &ClusterImage, new: &Partition) -> Partition {
    let is_active = |id: &BrokerId| image.broker(*id).is_some_and(|broker| broker.is_active());
    let active: Vec<BrokerId> = new.isr.iter().copied().filter(is_active).collect();
    let leader = new.leader.filter(is_active).or(active.first().copied());
    let isr = if active.is_empty() { new.isr.clone() } else { active };
    Partition { leader, isr, ..new.clone() }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::super::image::Broker;
    use super::*;
    use crate::types::{BrokerEpoch, LeaderEpoch, PartitionIndex, ProducerId, TopicName};

    fn brokers(ids: &[i32]) -> Vec<BrokerId> {
        ids.iter().map(|id| BrokerId::new(*id).unwrap()).collect()
    }

    fn broker(id: i32, fenced: bool) -> Record {
        Record::Broker(Broker {
            fenced,
            ..Broker::for_test(BrokerId::new(id).unwrap(), BrokerEpoch::new(1).unwrap())
        })
    }

    fn id(number: u8) -> TopicId {
        TopicId::from_random([number; 16])
    }

    fn topic(name: &str, number: u8) -> Record {
        Record::Topic { name: TopicName::new(name).unwrap(), id: id(number) }
    }

    fn state(isr: &[i32], epoch: i32) -> Partition {
        Partition {
            replicas: brokers(&[1, 2, 3]),
            isr: brokers(isr),
            leader: BrokerId::new(isr[0]),
            leader_epoch: LeaderEpoch::new(epoch).unwrap(),
            partition_epoch: epoch,
            ..Partition::default()
        }
    }

    fn partition(topic: u8, index: i32, partition: Partition) -> Record {
        Record::Partition {
            topic: id(topic),
            index: PartitionIndex::new(index).unwrap(),
            partition,
        }
    }

    fn setting(topic: u8) -> Record {
        Record::TopicSetting {
            topic: id(topic),
            name: "retention.ms".to_owned(),
            value: Some("1".to_owned()),
        }
    }

    fn producer_ids(next: i64) -> Record {
        Record::ProducerIds { next: ProducerId::new(next).unwrap() }
    }

    /// Broker 3 is fenced, `t` has the id 1, and the topic with the id 9 is deleted.
    fn image() -> ClusterImage {
        let cluster = [
            Record::Cluster { id: id(100) },
            producer_ids(2000),
            broker(1, false),
            broker(2, false),
            broker(3, true),
        ];
        let topics = [
            topic("t", 1),
            partition(1, 0, state(&[1, 2], 4)),
            topic("gone", 9),
            Record::RemoveTopic { id: id(9) },
        ];
        let mut image = ClusterImage::default();
        for record in cluster.iter().chain(&topics) {
            image.apply(record);
        }
        image
    }

    #[test]
    fn an_entry_that_earlier_versions_apply_is_left_alone() {
        for records in [
            vec![producer_ids(1000), partition(1, 0, state(&[3], 1)), broker(3, false)],
            vec![
                Record::RemoveTopic { id: id(1) },
                topic("t", 2),
                partition(2, 0, state(&[1], 0)),
                setting(2),
            ],
            vec![topic("gone", 9), partition(9, 0, state(&[1], 0))],
            vec![Record::Cluster { id: id(100) }],
        ] {
            assert_eq!(resolve(&image(), &records), None, "{records:?}");
        }
        assert_eq!(resolve(&ClusterImage::default(), &image().to_records()), None);
    }

    #[test]
    fn an_entry_about_a_topic_that_never_existed_is_not_explained_by_a_stale_decision() {
        assert_eq!(resolve(&image(), &[setting(7)]), None);
    }

    #[test]
    fn each_contradiction_is_dropped_and_the_other_topic_is_created() {
        let other = [topic("other", 5), partition(5, 0, state(&[1, 2], 0)), setting(5)];
        for contradiction in [
            vec![topic("t", 2), partition(2, 0, state(&[2], 0)), setting(2)],
            // After a reset of a local cluster, both creations use the reserved id.
            vec![topic("t", 1), partition(1, 0, state(&[2], 0)), partition(1, 1, state(&[2], 0))],
            vec![Record::RemoveTopic { id: id(9) }],
            vec![partition(9, 0, state(&[2], 1)), setting(9)],
            vec![Record::Cluster { id: id(101) }],
        ] {
            let records = [&contradiction[..], &other].concat();
            assert_eq!(resolve(&image(), &records).unwrap(), other, "{contradiction:?}");
        }
    }

    #[test]
    fn no_producer_id_or_epoch_is_reused_and_no_stale_isr_is_applied() {
        let records = [
            producer_ids(1000),
            broker(3, false),
            partition(1, 0, state(&[3, 1, 2], 6)),
            topic("t", 2),
            producer_ids(3000),
        ];
        let expected = [producer_ids(2000), partition(1, 0, state(&[1, 2], 7)), producer_ids(3000)];
        assert_eq!(resolve(&image(), &records).unwrap(), expected);
    }

    #[test]
    fn a_new_partition_is_not_led_by_a_fenced_broker() {
        let records =
            [topic("t", 2), partition(1, 1, state(&[3, 2], 0)), partition(1, 2, state(&[3], 0))];
        let expected = [
            partition(1, 1, state(&[2], 0)),
            partition(1, 2, Partition { leader: None, ..state(&[3], 0) }),
        ];
        assert_eq!(resolve(&image(), &records).unwrap(), expected);
    }
}
