//! Cluster state without a record type of its own: for example deleted topics, replica limits and
//! explicit quorum roles.
//!
//! A node stops at an unknown record type, and drops unknown fields from its snapshots. This state
//! is therefore stored as configs of a reserved broker id, which a node of an earlier release keeps
//! and never shows. Clients cannot set these keys, because unknown config keys are rejected.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use imbl::{OrdMap, Vector};

use crate::types::{BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName};

use super::command::Resource;
use super::internal_topics::HeldMinIsr;
use super::record::Record;

/// The number of deleted topics to remember. A node that misses more deletions moves the
/// directories of the oldest ones out of the way, instead of deleting them.
const DELETED_TOPICS_MAX: usize = 10_000;
const RESERVED_BROKER_ID: i32 = i32::MAX;
/// The value of an [`Annotation::HeldMinIsr`] that ends the hold.
const RELEASED: &str = "released";

/// The role in the metadata quorum that an operator has chosen for a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuorumRole {
    Voter,
    Observer,
}

/// A DeleteRecords request that not every replica has confirmed. Later trims compare as greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Trim {
    /// The epoch of the leader that deleted the records.
    pub leader_epoch: LeaderEpoch,
    /// The new log start offset.
    pub start: Offset,
}

/// One change of [`Annotations`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Annotation {
    /// A deleted topic. Only snapshots contain this annotation. In the log, `RemoveTopic` implies
    /// it.
    DeletedTopic(TopicId, TopicName),
    /// The number of partition replicas that fit in a broker's memory.
    ReplicaLimit(BrokerId, usize),
    /// Whether a broker's static config cordons it.
    StaticCordon(BrokerId, bool),
    QuorumRole(BrokerId, QuorumRole),
    /// The lowest leader epoch since a local cluster was last reset or restored. Records with lower
    /// epochs were written before that.
    RestoreEpoch(LeaderEpoch),
    /// The id of a topic that a reset or restore removed. The next topic of that name gets it,
    /// because open clients still use it.
    ReservedTopicId(TopicId, TopicName),
    /// The leader epoch that a partition's last unclean election began.
    UncleanEpoch(TopicId, PartitionIndex, LeaderEpoch),
    Trim(TopicId, PartitionIndex, Trim),
    /// `None` releases the config.
    HeldMinIsr(TopicId, Option<HeldMinIsr>),
}

impl Annotation {
    pub(crate) fn to_record(&self) -> Record {
        let (name, value) = match self {
            Annotation::DeletedTopic(id, name) => (format!("klog.deleted/{id}"), name.to_string()),
            Annotation::ReplicaLimit(broker, limit) => {
                (format!("klog.replica.limit/{broker}"), limit.to_string())
            }
            Annotation::StaticCordon(broker, is_cordoned) => {
                (format!("klog.cordoned/{broker}"), is_cordoned.to_string())
            }
            Annotation::QuorumRole(broker, QuorumRole::Voter) => {
                (format!("klog.quorum.role/{broker}"), "voter".to_owned())
            }
            Annotation::QuorumRole(broker, QuorumRole::Observer) => {
                (format!("klog.quorum.role/{broker}"), "observer".to_owned())
            }
            Annotation::RestoreEpoch(epoch) => ("klog.restore/epoch".to_owned(), epoch.to_string()),
            Annotation::ReservedTopicId(id, name) => {
                (format!("klog.reserved/{id}"), name.to_string())
            }
            Annotation::UncleanEpoch(id, index, epoch) => {
                (format!("klog.unclean/{index}/{id}"), epoch.to_string())
            }
            Annotation::Trim(id, index, Trim { leader_epoch, start }) => {
                (format!("klog.trim/{index}/{id}"), format!("{leader_epoch}/{start}"))
            }
            Annotation::HeldMinIsr(id, held) => (
                format!("klog.min.isr/{id}"),
                held.map_or(RELEASED.to_owned(), HeldMinIsr::to_text),
            ),
        };
        let resource = Resource::Broker(BrokerId::new(RESERVED_BROKER_ID).expect("not negative"));
        Record::Setting { resource, name, value: Some(value) }
    }

    /// Returns `None` for any other record. An annotation of a later version is kept as an ordinary
    /// config.
    pub(crate) fn of_record(record: &Record) -> Option<Annotation> {
        let Record::Setting { resource: Resource::Broker(owner), name, value: Some(value) } =
            record
        else {
            return None;
        };
        if owner.get() != RESERVED_BROKER_ID {
            return None;
        }

        let (kind, subject) = name.split_once('/')?;
        let broker = || subject.parse().ok().and_then(BrokerId::new);
        match (kind, value.as_str()) {
            ("klog.deleted", name) => {
                Some(Annotation::DeletedTopic(TopicId::parse(subject)?, TopicName::new(name).ok()?))
            }
            ("klog.replica.limit", limit) => {
                Some(Annotation::ReplicaLimit(broker()?, limit.parse().ok()?))
            }
            ("klog.cordoned", is_cordoned) => {
                Some(Annotation::StaticCordon(broker()?, is_cordoned.parse().ok()?))
            }
            ("klog.quorum.role", "voter") => {
                Some(Annotation::QuorumRole(broker()?, QuorumRole::Voter))
            }
            ("klog.quorum.role", "observer") => {
                Some(Annotation::QuorumRole(broker()?, QuorumRole::Observer))
            }
            ("klog.restore", epoch) => {
                Some(Annotation::RestoreEpoch(LeaderEpoch::new(epoch.parse().ok()?)?))
            }
            ("klog.reserved", name) => Some(Annotation::ReservedTopicId(
                TopicId::parse(subject)?,
                TopicName::new(name).ok()?,
            )),
            ("klog.unclean", epoch) => {
                let (index, id) = subject.split_once('/')?;
                let index = PartitionIndex::new(index.parse().ok()?)?;
                Some(Annotation::UncleanEpoch(
                    TopicId::parse(id)?,
                    index,
                    LeaderEpoch::new(epoch.parse().ok()?)?,
                ))
            }
            ("klog.trim", trim) => {
                let (index, id) = subject.split_once('/')?;
                let index = PartitionIndex::new(index.parse().ok()?)?;
                let (epoch, start) = trim.split_once('/')?;
                let leader_epoch = LeaderEpoch::new(epoch.parse().ok()?)?;
                let start = Offset::new(start.parse().ok()?)?;
                Some(Annotation::Trim(TopicId::parse(id)?, index, Trim { leader_epoch, start }))
            }
            ("klog.min.isr", RELEASED) => {
                Some(Annotation::HeldMinIsr(TopicId::parse(subject)?, None))
            }
            ("klog.min.isr", held) => Some(Annotation::HeldMinIsr(
                TopicId::parse(subject)?,
                Some(HeldMinIsr::parse(held)?),
            )),
            _ => None,
        }
    }
}

/// The part of a `ClusterImage` that annotations build.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Annotations {
    /// The most recently deleted topics, oldest first.
    pub deleted_topics: Vector<(TopicId, TopicName)>,
    /// How many replicas fit on each broker. A broker has no limit until it reports one.
    pub replica_limits: BTreeMap<BrokerId, usize>,
    /// Whether its static config cordons a broker, for those where it ever has. A dynamic config
    /// overrides it.
    pub static_cordons: BTreeMap<BrokerId, bool>,
    pub quorum_roles: BTreeMap<BrokerId, QuorumRole>,
    pub restore_epoch: LeaderEpoch,
    pub reserved_topic_ids: Arc<VecDeque<(TopicId, TopicName)>>,
    unclean_epochs: OrdMap<TopicId, OrdMap<PartitionIndex, LeaderEpoch>>,
    trims: OrdMap<TopicId, OrdMap<PartitionIndex, Trim>>,
    pub held_min_isr: BTreeMap<TopicId, HeldMinIsr>,
}

impl Annotations {
    /// Returns the leader epoch that the partition's last unclean election began. Versions before
    /// 0.1.3 do not record it.
    pub(crate) fn unclean_epoch(
        &self,
        topic: TopicId,
        index: PartitionIndex,
    ) -> Option<LeaderEpoch> {
        self.unclean_epochs.get(&topic)?.get(&index).copied()
    }

    /// Returns the partition's last trim that not every replica had confirmed.
    pub(crate) fn trim(&self, topic: TopicId, index: PartitionIndex) -> Option<Trim> {
        self.trims.get(&topic)?.get(&index).copied()
    }

    pub(super) fn apply(&mut self, annotation: Annotation) {
        match annotation {
            Annotation::DeletedTopic(id, name) => {
                if let Some(index) =
                    self.reserved_topic_ids.iter().position(|(reserved, _)| *reserved == id)
                {
                    Arc::make_mut(&mut self.reserved_topic_ids).remove(index);
                }
                self.unclean_epochs.remove(&id);
                self.trims.remove(&id);
                self.held_min_isr.remove(&id);

                if self.deleted_topics.len() >= DELETED_TOPICS_MAX {
                    self.deleted_topics.pop_front();
                }
                self.deleted_topics.push_back((id, name));
            }
            Annotation::ReplicaLimit(broker, limit) => {
                _ = self.replica_limits.insert(broker, limit)
            }
            Annotation::StaticCordon(broker, is_cordoned) => {
                _ = self.static_cordons.insert(broker, is_cordoned)
            }
            Annotation::QuorumRole(broker, role) => _ = self.quorum_roles.insert(broker, role),
            Annotation::RestoreEpoch(epoch) => self.restore_epoch = epoch,
            Annotation::ReservedTopicId(id, name) => {
                Arc::make_mut(&mut self.reserved_topic_ids).push_back((id, name))
            }
            Annotation::UncleanEpoch(id, index, epoch) => {
                self.unclean_epochs.entry(id).or_default().insert(index, epoch);
            }
            Annotation::Trim(id, index, trim) => {
                self.trims.entry(id).or_default().insert(index, trim);
            }
            Annotation::HeldMinIsr(id, Some(held)) => _ = self.held_min_isr.insert(id, held),
            Annotation::HeldMinIsr(id, None) => _ = self.held_min_isr.remove(&id),
        }
    }

    pub(super) fn to_records(&self) -> impl Iterator<Item = Record> {
        let deleted = self
            .deleted_topics
            .iter()
            .map(|(id, name)| Annotation::DeletedTopic(*id, name.clone()));
        let limits = self
            .replica_limits
            .iter()
            .map(|(broker, limit)| Annotation::ReplicaLimit(*broker, *limit));
        let cordons = self
            .static_cordons
            .iter()
            .map(|(broker, is_cordoned)| Annotation::StaticCordon(*broker, *is_cordoned));
        let roles =
            self.quorum_roles.iter().map(|(broker, role)| Annotation::QuorumRole(*broker, *role));
        let restore = (self.restore_epoch > LeaderEpoch::ZERO)
            .then_some(Annotation::RestoreEpoch(self.restore_epoch));
        let reserved = self
            .reserved_topic_ids
            .iter()
            .map(|(id, name)| Annotation::ReservedTopicId(*id, name.clone()));
        let unclean = self.unclean_epochs.iter().flat_map(|(id, all)| {
            all.iter().map(|(index, epoch)| Annotation::UncleanEpoch(*id, *index, *epoch))
        });
        let trims = self.trims.iter().flat_map(|(id, all)| {
            all.iter().map(|(index, trim)| Annotation::Trim(*id, *index, *trim))
        });
        let held =
            self.held_min_isr.iter().map(|(id, held)| Annotation::HeldMinIsr(*id, Some(*held)));

        deleted
            .chain(unclean)
            .chain(trims)
            .chain(held)
            .chain(limits)
            .chain(cordons)
            .chain(roles)
            .chain(restore)
            .chain(reserved)
            .map(|annotation| annotation.to_record())
    }
}

#[cfg(test)]
mod tests {
    use super::super::ClusterImage;
    use super::*;

    #[test]
    fn a_snapshot_keeps_the_annotations_and_only_the_latest_deletions() {
        let mut image = ClusterImage::default();
        let broker = BrokerId::new(4).expect("an id");
        let id_of = |number: usize| TopicId::from_bytes((number as u128).to_be_bytes());
        for number in 0..DELETED_TOPICS_MAX + 2 {
            image.apply(&Record::Topic {
                name: TopicName::new("t").expect("a name"),
                id: id_of(number),
            });
            image.apply(&Record::RemoveTopic { id: id_of(number) });
        }
        image.apply(&Annotation::ReplicaLimit(broker, 9).to_record());
        image.apply(&Annotation::QuorumRole(broker, QuorumRole::Observer).to_record());
        image.apply(&Annotation::StaticCordon(broker, true).to_record());
        let mut restored = ClusterImage::default();
        for record in image.to_records() {
            restored.apply(&Record::decode(record.encode().into()).expect("decodes"));
        }
        assert_eq!(restored, image);
        let Annotations { deleted_topics, replica_limits, quorum_roles, .. } =
            restored.annotations();
        assert!(
            deleted_topics.iter().map(|(id, _)| *id).eq((2..DELETED_TOPICS_MAX + 2).map(id_of))
        );
        assert_eq!((replica_limits[&broker], quorum_roles[&broker]), (9, QuorumRole::Observer));
        assert!(restored.is_cordoned(broker));
        assert_eq!(restored.resources_set().count(), 0);
    }
}
