//! A snapshot of a cluster's brokers, topics and partition leaders, and the rules for merging
//! responses into it.

use std::collections::BTreeMap;

use super::error::ClientError;
use crate::protocol::api::k03_metadata::{MetadataResponse, ResponsePartition, ResponseTopic};
use crate::protocol::error::ErrorCode;
use crate::types::{
    BrokerId, LeaderEpoch, PartitionIndex, TopicId, TopicName, TopicPartition, Uuid, join_host_port,
};

/// A broker and its advertised address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerInfo {
    /// The broker id.
    pub id: BrokerId,
    /// `host:port`.
    pub address: String,
    /// The broker's rack, if it has one.
    pub rack: Option<String>,
}

/// A topic's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicInfo {
    /// The topic name.
    pub name: TopicName,
    /// The topic id, if the broker reported it.
    pub id: Option<TopicId>,
    /// Whether this is an internal topic, such as `__consumer_offsets`.
    pub internal: bool,
    /// The partitions, sorted by index.
    pub partitions: Vec<PartitionInfo>,
}

/// A partition's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionInfo {
    /// The partition index.
    pub index: PartitionIndex,
    /// The leader, if it has one.
    pub leader: Option<BrokerId>,
    /// Whether there is a leader that the broker cannot name, because it lacks the listener that
    /// this client uses (LISTENER_NOT_FOUND).
    pub has_hidden_leader: bool,
    /// The leader epoch, if the broker reported it.
    pub epoch: Option<LeaderEpoch>,
    /// The replicas, preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// The in-sync replicas (ISR).
    pub in_sync: Vec<BrokerId>,
    /// The replicas that are offline.
    pub offline: Vec<BrokerId>,
}

impl PartitionInfo {
    /// Returns whether the partition has no leader at all, not even a hidden one.
    pub fn is_leaderless(&self) -> bool {
        self.leader.is_none() && !self.has_hidden_leader
    }

    /// Returns the in-sync replicas that are online. The last in-sync replica stays in
    /// [`PartitionInfo::in_sync`] when it goes offline.
    pub fn synced(&self) -> impl Iterator<Item = BrokerId> {
        self.in_sync.iter().copied().filter(|id| !self.offline.contains(id))
    }
}

/// A snapshot of a cluster's metadata. It contains only the topics that were requested.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cluster {
    /// The cluster id, if the broker reported it.
    pub id: Option<String>,
    /// The broker that accepts requests for the controller.
    pub controller: Option<BrokerId>,
    /// The live brokers.
    pub brokers: BTreeMap<BrokerId, BrokerInfo>,
    /// The topics.
    pub topics: BTreeMap<TopicName, TopicInfo>,
    /// The requested topics that could not be described, with their error codes.
    pub failed: BTreeMap<String, ErrorCode>,
}

/// The topics of a metadata request.
#[derive(Clone, Copy, Debug)]
pub enum Topics<'a> {
    /// No topics, only brokers.
    None,
    /// All topics that the client is authorized to describe.
    All,
    /// The named topics.
    Named(&'a [TopicName]),
}

impl Cluster {
    pub(crate) fn from_wire(response: MetadataResponse) -> Cluster {
        let mut cluster = Cluster {
            id: response.cluster_id,
            controller: BrokerId::new(response.controller_id),
            ..Cluster::default()
        };
        for broker in response.brokers {
            let Some(id) = BrokerId::new(broker.node_id) else { continue };
            cluster.brokers.insert(
                id,
                BrokerInfo {
                    id,
                    address: join_host_port(&broker.host, broker.port),
                    rack: broker.rack,
                },
            );
        }

        for topic in response.topics {
            let name = topic.name.clone().unwrap_or_default();
            let code = ErrorCode::from(topic.error_code);
            let described = TopicName::new(&name).ok().map(|name| topic_from_wire(name, topic));
            match (code, described.filter(|topic| !topic.partitions.is_empty())) {
                // A new topic is described even if its partitions have no leaders yet.
                (ErrorCode::None | ErrorCode::LeaderNotAvailable, Some(topic)) => {
                    cluster.topics.insert(topic.name.clone(), topic);
                }
                (ErrorCode::None, None) => {
                    cluster.failed.insert(name, ErrorCode::LeaderNotAvailable);
                }
                (code, _) => {
                    cluster.failed.insert(name, code);
                }
            }
        }
        cluster
    }

    /// Returns a partition's metadata.
    pub fn partition(&self, tp: &TopicPartition) -> Option<&PartitionInfo> {
        self.topics.get(&tp.topic)?.partition(tp.partition)
    }

    /// Returns a topic's id, or `None` if the topic is unknown or the brokers have no topic ids
    /// (before Kafka 2.8).
    pub fn topic_id(&self, topic: &TopicName) -> Option<TopicId> {
        self.topics.get(topic)?.id
    }

    /// Returns whether the topic is known to have been recreated since it had the id `then`.
    pub fn is_recreated(&self, topic: &TopicName, then: Option<TopicId>) -> bool {
        then.zip(self.topic_id(topic)).is_some_and(|(then, now)| then != now)
    }

    /// Returns a topic if it has at least `partitions_min` partitions, and those from index
    /// `partitions_min - 1` on have leaders. The error is retriable if waiting can help.
    pub(super) fn ready_topic(
        &self,
        name: &TopicName,
        partitions_min: usize,
    ) -> Result<&TopicInfo, ClientError> {
        let is_ready = |topic: &&TopicInfo| {
            let mut new = topic.partitions.iter().skip(partitions_min.saturating_sub(1));
            topic.partitions.len() >= partitions_min
                && new.all(|partition| !partition.is_leaderless())
        };
        self.topics.get(name).filter(is_ready).ok_or_else(|| {
            // Permission to create a topic does not imply permission to describe it.
            let code = match self.failed.get(name.as_str()) {
                Some(ErrorCode::TopicAuthorizationFailed) => ErrorCode::TopicAuthorizationFailed,
                Some(_) | None => ErrorCode::LeaderNotAvailable,
            };
            ClientError::broker(format!("topic '{name}'"), code, None)
        })
    }

    /// Sets a partition's leader if `epoch` is newer than the known one, and returns whether it
    /// was.
    pub(crate) fn update_leader(
        &mut self,
        tp: &TopicPartition,
        leader: BrokerId,
        epoch: LeaderEpoch,
    ) -> bool {
        let known =
            self.topics.get_mut(&tp.topic).and_then(|topic| topic.partition_mut(tp.partition));
        let Some(partition) = known.filter(|partition| partition.epoch < Some(epoch)) else {
            return false;
        };
        partition.leader = Some(leader);
        partition.epoch = Some(epoch);
        true
    }

    /// Merges a newer response, which replaces the brokers and the topics that it contains.
    ///
    /// For an unchanged topic id, fewer partitions or an older leader epoch come from a lagging
    /// broker and are ignored. Without topic ids the response always wins, because the epochs of a
    /// recreated topic restart from zero.
    pub(crate) fn merge(&mut self, newer: &Cluster, all_topics: bool) {
        if newer.id.is_some() {
            self.id.clone_from(&newer.id);
        }
        self.controller = newer.controller;
        if !newer.brokers.is_empty() {
            self.brokers.clone_from(&newer.brokers);
        }
        if all_topics {
            self.topics.retain(|name, _| newer.topics.contains_key(name));
        }
        for name in newer.failed.keys() {
            self.topics.remove(name.as_str());
        }

        for (name, topic) in &newer.topics {
            let mut topic = topic.clone();
            if let Some(known) =
                self.topics.get(name).filter(|known| known.id.is_some() && known.id == topic.id)
            {
                for partition in &mut topic.partitions {
                    let Some(old) =
                        known.partition(partition.index).filter(|old| partition.epoch < old.epoch)
                    else {
                        continue;
                    };
                    *partition = old.clone();
                }
                topic
                    .partitions
                    .extend(known.partitions.iter().skip(topic.partitions.len()).cloned());
            }
            self.topics.insert(name.clone(), topic);
        }
    }
}

impl TopicInfo {
    /// Returns the topic name and index of one of this topic's partitions.
    pub fn tp(&self, partition: &PartitionInfo) -> TopicPartition {
        TopicPartition { topic: self.name.clone(), partition: partition.index }
    }

    /// Returns a partition's metadata.
    pub fn partition(&self, index: PartitionIndex) -> Option<&PartitionInfo> {
        self.partitions
            .binary_search_by_key(&index, |partition| partition.index)
            .ok()
            .and_then(|at| self.partitions.get(at))
    }

    fn partition_mut(&mut self, index: PartitionIndex) -> Option<&mut PartitionInfo> {
        self.partitions
            .binary_search_by_key(&index, |partition| partition.index)
            .ok()
            .and_then(|at| self.partitions.get_mut(at))
    }
}

/// Lists each partition up to the highest index exactly once. A partition that the response omits
/// gets no leader: without an entry, a consumer would skip it and a producer would hash keys to the
/// wrong partitions.
fn topic_from_wire(name: TopicName, topic: ResponseTopic) -> TopicInfo {
    /// An index that implies more missing partitions than this is ignored, to limit memory.
    const MISSING_MAX: i32 = 1000;
    let mut partitions: Vec<PartitionInfo> =
        topic.partitions.into_iter().filter_map(partition_from_wire).collect();
    let end = i32::try_from(partitions.len()).unwrap_or(i32::MAX).saturating_add(MISSING_MAX);
    partitions.retain(|partition| partition.index.get() < end);
    partitions.sort_by_key(|partition| partition.index);
    partitions.dedup_by_key(|partition| partition.index);

    let is_missing = |number: &i32| {
        partitions.binary_search_by_key(number, |partition| partition.index.get()).is_err()
    };
    let missing: Vec<i32> =
        (0..partitions.last().map_or(0, |last| last.index.get())).filter(is_missing).collect();
    let leaderless = |partition_index| ResponsePartition {
        partition_index,
        leader_id: -1,
        leader_epoch: -1,
        ..ResponsePartition::default()
    };
    partitions.extend(missing.into_iter().map(leaderless).filter_map(partition_from_wire));
    partitions.sort_by_key(|partition| partition.index);
    let id = Some(topic.topic_id).filter(|id| *id != Uuid::ZERO);
    TopicInfo { name, id, internal: topic.is_internal, partitions }
}

fn partition_from_wire(partition: ResponsePartition) -> Option<PartitionInfo> {
    let brokers = |ids: Vec<i32>| ids.into_iter().filter_map(BrokerId::new).collect();
    Some(PartitionInfo {
        index: PartitionIndex::new(partition.partition_index)?,
        leader: BrokerId::new(partition.leader_id),
        has_hidden_leader: partition.error_code == ErrorCode::ListenerNotFound.code(),
        epoch: LeaderEpoch::new(partition.leader_epoch),
        replicas: brokers(partition.replica_nodes),
        in_sync: brokers(partition.isr_nodes),
        offline: brokers(partition.offline_replicas),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> TopicName {
        TopicName::new(text).expect("a topic name")
    }

    fn cluster(leader: i32, epoch: i32) -> Cluster {
        cluster_with(Uuid::from_bytes([1; 16]), leader, epoch)
    }

    fn cluster_with(topic_id: Uuid, leader: i32, epoch: i32) -> Cluster {
        let partition = ResponsePartition {
            partition_index: 0,
            leader_id: leader,
            leader_epoch: epoch,
            ..ResponsePartition::default()
        };
        let topic = ResponseTopic {
            name: Some("t".into()),
            topic_id,
            partitions: vec![partition],
            ..ResponseTopic::default()
        };
        Cluster::from_wire(MetadataResponse { topics: vec![topic], ..MetadataResponse::default() })
    }

    fn leader(cluster: &Cluster) -> Option<i32> {
        cluster.topics.get(&name("t"))?.partitions.first()?.leader.map(BrokerId::get)
    }

    #[test]
    fn omitted_and_duplicate_partitions_are_normalized() {
        for (numbers, expected) in [
            (&[2, 0, 1][..], "+++"),
            (&[3, 1], "-+-+"),
            (&[0, 0], "+"),
            (&[0, i32::MAX], "+"),
            (&[-1], ""),
            (&[], ""),
        ] {
            let partitions = numbers
                .iter()
                .map(|number| ResponsePartition { partition_index: *number, ..<_>::default() })
                .collect();
            let topic =
                ResponseTopic { name: Some("t".into()), partitions, ..ResponseTopic::default() };
            let cluster = Cluster::from_wire(MetadataResponse {
                topics: vec![topic],
                ..MetadataResponse::default()
            });
            let partitions = cluster.topics.values().flat_map(|topic| &topic.partitions);
            assert_eq!(
                partitions
                    .map(|partition| partition.leader.map_or('-', |_| '+'))
                    .collect::<String>(),
                expected
            );
            assert_eq!(
                cluster.failed.get("t"),
                expected.is_empty().then_some(&ErrorCode::LeaderNotAvailable),
                "{numbers:?}"
            );
        }
    }

    #[test]
    fn stale_leaders_are_ignored() {
        let mut known = cluster(1, 5);
        known.merge(&cluster(2, 4), false);
        assert_eq!(leader(&known), Some(1));
        known.merge(&cluster(3, 6), false);
        assert_eq!(leader(&known), Some(3));
        let tp = TopicPartition {
            topic: name("t"),
            partition: PartitionIndex::new(0).expect("positive"),
        };
        assert!(!known.update_leader(
            &tp,
            BrokerId::new(9).expect("positive"),
            LeaderEpoch::new(6).expect("positive")
        ));
        assert!(known.update_leader(
            &tp,
            BrokerId::new(9).expect("positive"),
            LeaderEpoch::new(7).expect("positive")
        ));
        assert_eq!(leader(&known), Some(9));
    }

    #[test]
    fn a_stale_response_does_not_remove_partitions() {
        let mut known = cluster(1, 5);
        let topic = known.topics.get_mut("t").expect("is there");
        topic.partitions.push(PartitionInfo {
            index: PartitionIndex::new(1).expect("positive"),
            ..topic.partitions[0].clone()
        });
        known.merge(&cluster(1, 5), false);
        assert_eq!(known.topics["t"].partitions.len(), 2);
        known.merge(&cluster_with(Uuid::from_bytes([2; 16]), 1, 0), false);
        assert_eq!(known.topics["t"].partitions.len(), 1, "the topic was recreated");
    }

    #[test]
    fn a_recreated_topic_restarts_its_epochs() {
        for (before, after) in
            [(Uuid::ZERO, Uuid::ZERO), (Uuid::from_bytes([1; 16]), Uuid::from_bytes([2; 16]))]
        {
            let mut known = cluster_with(before, 1, 5);
            known.merge(&cluster_with(after, 2, 0), false);
            assert_eq!(leader(&known), Some(2));
        }
    }

    #[test]
    fn deleted_topics_are_removed() {
        let mut known = cluster(1, 5);
        known.merge(
            &Cluster {
                failed: [("t".to_owned(), ErrorCode::UnknownTopicOrPartition)].into(),
                ..Cluster::default()
            },
            false,
        );
        assert!(known.topics.is_empty());
        let mut known = cluster(1, 5);
        known.merge(&Cluster::default(), true);
        assert!(known.topics.is_empty());
    }
}
