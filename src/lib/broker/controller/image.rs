//! The cluster metadata, and how each record changes it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use crate::config::Settings;
use crate::types::persistent::{changed_keys, update_or_remove};
use crate::types::{
    BrokerEpoch, BrokerId, DEFAULT_REPLICATION_FACTOR, Host, LeaderEpoch, PartitionIndex,
    Placement, ProducerId, TopicId, TopicName, Uuid,
};

use super::access::Access;
use super::annotations::{Annotation, Annotations};
use super::command::Resource;
use super::record::Record;
use super::topic_index::{PartitionSummary, TopicIndex, folded};

/// A registered broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    /// The broker id.
    pub id: BrokerId,
    /// The epoch of its current registration.
    pub epoch: BrokerEpoch,
    /// The last epoch under which it was unfenced. Logs from an earlier epoch are a stale backup.
    pub served_epoch: Option<BrokerEpoch>,
    /// A random id of the process, generated at every start.
    pub incarnation: Uuid,
    /// Whether it is presumed dead or has not caught up yet. A fenced broker neither leads nor
    /// joins an ISR.
    pub fenced: bool,
    /// Whether it is shutting down. It then joins no ISR, and leads only partitions that no other
    /// broker can lead.
    pub in_controlled_shutdown: bool,
    /// The advertised host and port of the first listener. If `None`, each client is given the
    /// address that it connected to.
    pub advertised: Option<(String, u16)>,
    /// The advertised address of each listener, by name. Empty for a standalone broker and in
    /// the stored registrations of early releases.
    pub listeners: BTreeMap<String, (String, u16)>,
    /// The host and port for inter-broker traffic. `None` for a standalone broker.
    pub internal: Option<(String, u16)>,
    /// The broker's rack.
    pub rack: Option<String>,
    /// The broker's static `min.insync.replicas`, at least 1. `None` if its version of klog does
    /// not report it.
    pub min_in_sync: Option<u32>,
    /// Whether its static config leaves `min.insync.replicas` to the replication factor.
    /// `min_in_sync` is then the lowest default.
    pub has_default_min_isr: bool,
}

impl Broker {
    /// Whether it may become leader and join an ISR.
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }

    /// Whether its current process has been unfenced.
    pub(super) fn has_served(&self) -> bool {
        self.served_epoch == Some(self.epoch)
    }

    /// Returns an active broker without addresses.
    #[cfg(test)]
    pub(crate) fn for_test(id: BrokerId, epoch: BrokerEpoch) -> Broker {
        Broker {
            id,
            epoch,
            served_epoch: None,
            incarnation: Uuid::ZERO,
            fenced: false,
            in_controlled_shutdown: false,
            advertised: None,
            listeners: BTreeMap::new(),
            internal: None,
            rack: None,
            min_in_sync: None,
            has_default_min_isr: false,
        }
    }
}

/// The replica assignment and leadership of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partition {
    /// The assigned brokers, the preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// The in-sync replicas.
    pub isr: Vec<BrokerId>,
    /// The eligible leader replicas (KIP-966). They left the ISR while it was below
    /// `min.insync.replicas`, so they still hold all committed records.
    pub elr: Vec<BrokerId>,
    /// The former ISR and ELR members that had every committed record, but may have lost those that
    /// were not synced. The last member of the ISR comes first, and the next one stands in for it
    /// if it has lost its log.
    pub last_known_elr: Vec<BrokerId>,
    /// The former ISR members, the most recently removed first.
    pub left: Vec<BrokerId>,
    /// The replicas that have lost committed records since they were last in sync and since the
    /// last unclean election. Despite the name, their logs need not be empty: see `bare`.
    ///
    /// An unclean election considers them last, in this order: first those with shortened logs,
    /// then those that were empty, by how long they may have replicated since.
    pub emptied: Vec<BrokerId>,
    /// The members of `emptied` whose logs are empty, or were written under discarded metadata, and
    /// that have had no leader to replicate from since.
    pub bare: Vec<BrokerId>,
    /// The replicas that a reassignment is adding.
    pub adding: Vec<BrokerId>,
    /// The replicas that are removed when the reassignment completes.
    pub removing: Vec<BrokerId>,
    /// The leader, or `None` if the partition is offline.
    pub leader: Option<BrokerId>,
    /// Incremented when the leader changes or a replica is removed.
    pub leader_epoch: LeaderEpoch,
    /// Whether the leader was elected from outside the ISR and ELR, and has not proposed an ISR
    /// yet.
    pub recovering: bool,
    /// Incremented with every change to this state.
    pub partition_epoch: i32,
}

impl Partition {
    /// Whether a broker's replica is out of sync. As in Kafka, a replica that a reassignment is
    /// adding does not count.
    pub fn misses(&self, id: BrokerId) -> bool {
        self.replicas.contains(&id) && !self.isr.contains(&id) && !self.adding.contains(&id)
    }

    /// Whether a reassignment is in progress.
    pub(super) fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// Whether a change of `min.insync.replicas` can change this state.
    pub(super) fn depends_on_min_isr(&self) -> bool {
        self.leader.is_none() || !self.elr.is_empty() || !self.last_known_elr.is_empty()
    }

    fn summary(&self) -> PartitionSummary<'_> {
        let is_unsettled = self.depends_on_min_isr() || self.is_reassigning();
        PartitionSummary { replicas: &self.replicas, is_unsettled }
    }

    /// Returns the number of replicas before or after the reassignment in progress, whichever is
    /// lower. The default of `min.insync.replicas` follows it, so no write waits for a new replica.
    pub(crate) fn replication_factor(&self) -> usize {
        self.replicas.len().saturating_sub(self.adding.len().max(self.removing.len()))
    }

    /// Returns the last known leader, if no replica is certain to have all committed records. The
    /// next leader is that replica, or one whose log continues its log.
    pub(crate) fn last_known_leader(&self) -> Option<BrokerId> {
        let has_eligible = !self.isr.is_empty() || !self.elr.is_empty();
        if has_eligible { None } else { self.last_known_elr.first().copied() }
    }

    /// Returns a copy with the next partition epoch.
    pub(super) fn with_next_epoch(&self) -> Partition {
        let partition_epoch =
            self.partition_epoch.checked_add(1).expect("no partition changes 2^31 times");
        Partition { partition_epoch, ..self.clone() }
    }
}

/// One topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// The topic's name.
    pub name: TopicName,
    /// The topic's id. A topic that is deleted and created again gets a new one.
    pub id: TopicId,
    /// The topic's partitions, by index. Images share them, so changing one partition does not copy
    /// the others.
    pub partitions: Vec<Arc<Partition>>,
    /// The topic's config overrides.
    pub settings: Settings,
}

impl Topic {
    /// Returns a partition by index.
    pub fn partition(&self, index: PartitionIndex) -> Option<&Partition> {
        self.partitions.get(usize::try_from(index.get()).ok()?).map(Arc::as_ref)
    }

    /// Returns the partitions with their indexes.
    fn indexed_partitions(&self) -> impl Iterator<Item = (PartitionIndex, &Partition)> {
        (0..).filter_map(PartitionIndex::new).zip(self.partitions.iter().map(Arc::as_ref))
    }

    /// Returns the lowest replication factor of its partitions.
    pub(crate) fn replication_factor(&self) -> usize {
        self.partitions.iter().map(|partition| partition.replication_factor()).min().unwrap_or(0)
    }

    /// Returns the number of partitions.
    pub fn partitions_count(&self) -> i32 {
        i32::try_from(self.partitions.len()).expect("far fewer partitions are made")
    }
}

/// The cluster metadata at one point in the metadata log.
///
/// Whatever grows with topics, groups or users is in persistent maps. A clone shares them, and a
/// record copies only the path to the entry that it changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterImage {
    cluster_id: Uuid,
    brokers: BTreeMap<BrokerId, Broker>,
    departed: BTreeSet<BrokerId>,
    topics: OrdMap<TopicName, Arc<Topic>>,
    names: OrdMap<TopicId, TopicName>,
    index: TopicIndex,
    settings: OrdMap<Resource, Arc<Settings>>,
    producer_id_next: i64,
    access: Access,
    annotations: Annotations,
}

impl ClusterImage {
    /// The cluster's id, [`Uuid::ZERO`] before the first record.
    pub fn cluster_id(&self) -> Uuid {
        self.cluster_id
    }

    /// Returns the registered brokers in id order.
    pub fn brokers(&self) -> impl ExactSizeIterator<Item = &Broker> {
        self.brokers.values()
    }

    /// Returns the current load of the brokers, for placing new replicas.
    pub(super) fn placement(&self) -> Placement<'_> {
        let hosts = self.brokers().map(|broker| Host {
            id: broker.id,
            rack: broker.rack.as_deref(),
            is_active: broker.is_active(),
        });
        let mut placement = Placement::new(hosts, std::iter::empty());
        for (replicas, partitions_count) in self.replica_lists() {
            placement.add_partitions(replicas, partitions_count);
        }
        placement
    }

    /// Returns each distinct replica list, with the number of partitions that have it.
    pub(crate) fn replica_lists(&self) -> impl Iterator<Item = (&[BrokerId], usize)> {
        self.index.replica_lists.iter().map(|(replicas, count)| (&replicas[..], *count))
    }

    /// Returns the number of partitions of all topics.
    pub(crate) fn partitions_count(&self) -> usize {
        self.index.partitions_count
    }

    /// Returns the replication factor of a new topic, if no config sets it.
    pub(crate) fn default_replication_factor(&self) -> i16 {
        let count = self.brokers().filter(|broker| !self.is_cordoned(broker.id)).count();
        i16::try_from(count).unwrap_or(i16::MAX).clamp(1, DEFAULT_REPLICATION_FACTOR)
    }

    /// Returns a registered broker.
    pub fn broker(&self, id: BrokerId) -> Option<&Broker> {
        self.brokers.get(&id)
    }

    /// Returns the brokers that were unregistered and have not registered again. They no longer
    /// count as expected brokers.
    pub fn departed(&self) -> &BTreeSet<BrokerId> {
        &self.departed
    }

    /// Returns the topics in name order.
    pub fn topics(&self) -> impl ExactSizeIterator<Item = &Arc<Topic>> {
        self.topics.values()
    }

    /// Returns the topics in name order, starting at `name`.
    pub fn topics_from<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Arc<Topic>> + use<'a> {
        self.topics
            .range::<_, str>((std::ops::Bound::Included(name), std::ops::Bound::Unbounded))
            .map(|(_, topic)| topic)
    }

    /// Returns a topic by name.
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.get(name)
    }

    /// Returns a topic by id.
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.topics.get(self.names.get(&id)?)
    }

    /// Returns, in order, the names of the topics that were created, changed or deleted since the
    /// image `before`. The cost follows the number of changes.
    pub(crate) fn topics_changed_since<'a>(
        &'a self,
        before: &'a ClusterImage,
    ) -> impl Iterator<Item = &'a TopicName> {
        changed_keys(&before.topics, &self.topics)
    }

    /// Like [`Self::topics_changed_since`], for the dynamic configs of all other resources.
    pub(crate) fn resources_changed_since<'a>(
        &'a self,
        before: &'a ClusterImage,
    ) -> impl Iterator<Item = &'a Resource> {
        changed_keys(&before.settings, &self.settings)
    }

    /// Returns the topic names that differ from `name` at most in case, or in `.` and `_`.
    pub(super) fn names_like<'a>(
        &'a self,
        name: &str,
    ) -> impl Iterator<Item = &'a TopicName> + use<'a> {
        let key = folded(name);
        let plain = self.topic(&key).map(|topic| &topic.name);
        self.index.names_folding_to(&key).chain(plain)
    }

    /// Returns all partitions, in topic order.
    pub(super) fn partitions(&self) -> impl Iterator<Item = (&Topic, PartitionIndex, &Partition)> {
        self.topics().map(Arc::as_ref).flat_map(|topic: &Topic| {
            topic.indexed_partitions().map(move |(index, partition)| (topic, index, partition))
        })
    }

    /// Returns the partitions that are offline, have an ELR or a last known ELR, or are being
    /// reassigned, in topic order. It does not visit the others.
    pub(super) fn unsettled_partitions(
        &self,
    ) -> impl Iterator<Item = (&Topic, PartitionIndex, &Partition)> {
        self.index.unsettled.iter().map(|(name, index)| {
            let topic: &Topic = self.topics.get(name).expect("only existing topics are indexed");
            (topic, *index, topic.partition(*index).expect("partitions are never removed"))
        })
    }

    /// Returns the partitions that are being reassigned, in topic order.
    pub fn reassignments(&self) -> impl Iterator<Item = (&Topic, PartitionIndex, &Partition)> {
        self.unsettled_partitions().filter(|(_, _, partition)| partition.is_reassigning())
    }

    /// Returns the dynamic configs of a resource, which are empty if it has none or does not exist.
    pub fn settings(&self, resource: &Resource) -> &Settings {
        static NONE: Settings = Settings::new();
        match resource {
            Resource::Topic(name) => self.topic(name).map_or(&NONE, |topic| &topic.settings),
            Resource::Broker(_) | Resource::Cluster | Resource::Group(_) => {
                self.settings.get(resource).map_or(&NONE, Arc::as_ref)
            }
        }
    }

    /// Returns the resources, other than topics, that have dynamic configs.
    pub fn resources_set(&self) -> impl Iterator<Item = &Resource> {
        self.settings.keys()
    }

    /// Returns the first producer id that has not been allocated.
    pub fn producer_id_next(&self) -> ProducerId {
        ProducerId::new(self.producer_id_next).expect("it only grows, from 0")
    }

    /// Returns the credentials, quotas and ACLs.
    pub fn access(&self) -> &Access {
        &self.access
    }

    /// Deleted topics, replica limits and explicit quorum roles.
    pub(crate) fn annotations(&self) -> &Annotations {
        &self.annotations
    }

    /// Whether a record can be applied to this image. A record from another cluster's log may not
    /// be applicable.
    pub fn fits(&self, record: &Record) -> bool {
        match record {
            Record::Topic { name, id } => {
                !self.topics.contains_key(name) && !self.names.contains_key(id)
            }
            Record::Partition { topic, index, .. } => self
                .topic_by_id(*topic)
                .is_some_and(|topic| index.get() <= topic.partitions_count()),
            Record::RemoveTopic { id } | Record::TopicSetting { topic: id, .. } => {
                self.names.contains_key(id)
            }
            _ => true,
        }
    }

    /// Applies a committed record.
    ///
    /// # Panics
    ///
    /// Panics if the record does not [fit](Self::fits) the image.
    pub fn apply(&mut self, record: &Record) {
        if let Some(annotation) = Annotation::of_record(record) {
            self.annotations.apply(annotation);
            return;
        }
        match record {
            Record::Cluster { id } => self.cluster_id = *id,
            Record::Broker(broker) => {
                self.brokers.insert(broker.id, broker.clone());
                self.departed.remove(&broker.id);
            }
            Record::RemoveBroker { id } => {
                self.brokers.remove(id);
                self.departed.insert(*id);
            }
            Record::Topic { name, id } => {
                let topic = Topic {
                    name: name.clone(),
                    id: *id,
                    partitions: Vec::new(),
                    settings: Settings::new(),
                };
                let before = self.topics.insert(name.clone(), Arc::new(topic));
                assert!(before.is_none(), "a topic is removed before its name is used again");
                self.names.insert(*id, name.clone());
                self.index.add_topic(name);
            }
            Record::Partition { topic, index, partition } => {
                self.set_partition(*topic, *index, partition)
            }
            Record::RemoveTopic { id } => {
                let name = self.names.remove(id).expect("only a topic that is there is removed");
                let topic = self.topics.remove(&name).expect("both maps hold the same topics");
                for (index, partition) in topic.indexed_partitions() {
                    self.index.replace_partition(&name, index, Some(partition.summary()), None);
                }
                self.index.remove_topic(&name);
                self.annotations.apply(Annotation::DeletedTopic(*id, name));
            }
            Record::TopicSetting { topic, name, value } => {
                set_or_remove(&mut self.topic_mut(*topic).settings, name, value.as_deref())
            }
            Record::Setting { resource, name, value } => {
                update_or_remove(&mut self.settings, resource, |settings| {
                    set_or_remove(Arc::make_mut(settings), name, value.as_deref())
                })
            }
            Record::ProducerIds { next } => self.producer_id_next = next.get(),
            Record::Credential { user, mechanism, credential } => {
                self.access.set_credential(user, *mechanism, credential.as_ref())
            }
            Record::Quota { entity, key, quota } => self.access.set_quota(entity, *key, *quota),
            Record::Acl { acl, is_there: true } => self.access.acls.insert(acl),
            Record::Acl { acl, is_there: false } => self.access.acls.remove(acl),
        }
    }

    fn set_partition(&mut self, id: TopicId, index: PartitionIndex, partition: &Partition) {
        let topic = self.topic_mut(id);
        let at = usize::try_from(index.get()).expect("not negative");
        assert!(at <= topic.partitions.len(), "partitions are made in order");
        let old = topic.partitions.get(at).cloned();
        match topic.partitions.get_mut(at) {
            Some(slot) => *slot = Arc::new(partition.clone()),
            None => topic.partitions.push(Arc::new(partition.clone())),
        }
        let name = topic.name.clone();
        let old = old.as_deref().map(Partition::summary);
        self.index.replace_partition(&name, index, old, Some(partition.summary()));
    }

    /// Returns the image that `records` produce.
    pub(super) fn after(&self, records: &[Record]) -> ClusterImage {
        let mut image = self.clone();
        for record in records {
            image.apply(record);
        }
        image
    }

    fn topic_mut(&mut self, id: TopicId) -> &mut Topic {
        let name = self.names.get(&id).expect("records refer to existing topics");
        Arc::make_mut(self.topics.get_mut(name).expect("both maps hold the same topics"))
    }

    /// Returns a snapshot: the records that rebuild this image from an empty one.
    pub fn to_records(&self) -> Vec<Record> {
        let mut records = vec![Record::Cluster { id: self.cluster_id }];
        records.extend(self.brokers.values().cloned().map(Record::Broker));
        records.extend(self.departed.iter().map(|id| Record::RemoveBroker { id: *id }));

        for topic in self.topics.values() {
            records.push(Record::Topic { name: topic.name.clone(), id: topic.id });
            records.extend(topic.indexed_partitions().map(|(index, partition)| {
                Record::Partition { topic: topic.id, index, partition: partition.clone() }
            }));
            records.extend(topic.settings.iter().map(|(name, value)| Record::TopicSetting {
                topic: topic.id,
                name: name.clone(),
                value: Some(value.clone()),
            }));
        }

        for (resource, settings) in &self.settings {
            records.extend(settings.iter().map(|(name, value)| Record::Setting {
                resource: resource.clone(),
                name: name.clone(),
                value: Some(value.clone()),
            }));
        }

        records.push(Record::ProducerIds { next: self.producer_id_next() });
        records.extend(self.access.to_records());
        records.extend(self.annotations.to_records());
        records
    }
}

fn set_or_remove(settings: &mut Settings, name: &str, value: Option<&str>) {
    match value {
        Some(value) => settings.insert(name.to_owned(), value.to_owned()),
        None => settings.remove(name),
    };
}
