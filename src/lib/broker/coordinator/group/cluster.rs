//! The part of the cluster metadata that the group coordinator uses: topics, group configs and
//! ACLs.

use imbl::OrdMap;

use crate::security::{AclOperation, Acls, Authorizer, Requester, ResourceKind};
use crate::types::persistent::changed_keys;
use crate::types::{GroupId, PartitionIndex, TopicId, TopicName};

/// A partition, identified by its topic id and index.
pub type TopicIdPartition = (TopicId, PartitionIndex);

/// A snapshot of the cluster metadata that affects groups. Clones share their unchanged entries.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterView {
    topics: OrdMap<TopicName, (TopicId, i32)>,
    names: OrdMap<TopicId, TopicName>,
    /// The config of groups that have no overrides.
    pub rules: ConsumerGroupConfig,
    /// The configs of groups that have overrides.
    pub group_configs: OrdMap<GroupId, ConsumerGroupConfig>,
    /// The config of streams groups that have no overrides.
    pub streams_rules: StreamsGroupConfig,
    /// The configs of streams groups that have overrides.
    pub streams_configs: OrdMap<GroupId, StreamsGroupConfig>,
    /// Limits the topics that a regex subscription can match. `None` if authorization is disabled.
    pub authorization: Option<Authorization>,
}

/// An authorizer together with the current ACLs.
#[derive(Clone, Debug, PartialEq)]
pub struct Authorization {
    /// The authorizer.
    pub authorizer: Authorizer,
    /// The ACLs that it evaluates.
    pub acls: Acls,
}

/// A group's `consumer.*` configs, which apply to the consumer protocol (KIP-848). All values are
/// in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsumerGroupConfig {
    /// `consumer.session.timeout.ms`: how long a member may go without a heartbeat.
    pub session_timeout_ms: u64,
    /// `consumer.heartbeat.interval.ms`: how often members send heartbeats.
    pub heartbeat_interval_ms: u64,
    /// `consumer.assignment.interval.ms`: the minimum time between two target assignments
    /// (KIP-1263).
    pub assignment_interval_ms: u64,
}

impl Default for ConsumerGroupConfig {
    /// Kafka's defaults.
    fn default() -> ConsumerGroupConfig {
        ConsumerGroupConfig {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            assignment_interval_ms: 1_000,
        }
    }
}

/// A group's `streams.*` configs, which apply to the streams protocol (KIP-1071).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsGroupConfig {
    /// `streams.session.timeout.ms`
    pub session_timeout_ms: u64,
    /// `streams.heartbeat.interval.ms`
    pub heartbeat_interval_ms: u64,
    /// `streams.assignment.interval.ms`: the minimum time between two target assignments.
    pub assignment_interval_ms: u64,
    /// `streams.initial.rebalance.delay.ms`: how long an empty group waits for more members.
    pub initial_rebalance_delay_ms: u64,
    /// `streams.num.standby.replicas`
    pub standby_replicas: usize,
    /// `streams.task.offset.interval.ms`: how often members report their changelog offsets.
    pub task_offset_interval_ms: i32,
    /// `streams.acceptable.recovery.lag`, which is only passed on to the members.
    pub acceptable_recovery_lag: i64,
    /// `streams.rack.aware.assignment.tags`: the client tags that every member should have.
    pub rack_aware_tags: Vec<String>,
}

impl Default for StreamsGroupConfig {
    /// Kafka's defaults, except for a shorter heartbeat interval and no initial rebalance delay.
    fn default() -> StreamsGroupConfig {
        StreamsGroupConfig {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 1_000,
            assignment_interval_ms: 1_000,
            initial_rebalance_delay_ms: 0,
            standby_replicas: 0,
            task_offset_interval_ms: 60_000,
            acceptable_recovery_lag: 10_000,
            rack_aware_tags: Vec::new(),
        }
    }
}

impl ClusterView {
    /// Adds a topic.
    pub fn add_topic(&mut self, name: TopicName, id: TopicId, partitions_count: i32) {
        self.names.insert(id, name.clone());
        self.topics.insert(name, (id, partitions_count));
    }

    /// Removes a topic, if it exists.
    pub fn remove_topic(&mut self, name: &str) {
        if let Some((id, _)) = self.topics.remove(name) {
            self.names.remove(&id);
        }
    }

    /// Returns a topic's id and partition count.
    pub fn topic(&self, name: &str) -> Option<(TopicId, i32)> {
        self.topics.get(name).copied()
    }

    /// Returns the name of the topic with this id.
    pub fn name(&self, id: TopicId) -> Option<&TopicName> {
        self.names.get(&id)
    }

    /// Returns all topic names in order.
    pub(super) fn names(&self) -> impl Iterator<Item = &TopicName> {
        self.topics.keys()
    }

    /// Returns the topics that were created, deleted, recreated or given more partitions.
    pub(super) fn changed_since(&self, before: &ClusterView) -> Vec<TopicName> {
        changed_keys(&before.topics, &self.topics).cloned().collect()
    }

    /// Resolves a topic name and index to a partition, if it exists.
    pub(super) fn resolve(
        &self,
        name: &str,
        partition: PartitionIndex,
    ) -> Option<TopicIdPartition> {
        let (id, count) = self.topic(name)?;
        (partition.get() < count).then_some((id, partition))
    }

    /// Whether a principal is authorized to describe a topic.
    pub(super) fn may_describe(&self, topic: &str, principal: Requester<'_>) -> bool {
        let allows = |rights: &Authorization| {
            rights.authorizer.allows(
                &rights.acls,
                principal,
                AclOperation::Describe,
                ResourceKind::Topic,
                topic,
            )
        };
        self.authorization.as_ref().is_none_or(allows)
    }

    /// Hashes the ids and partition counts of those topics that exist, with FNV-1a.
    pub(super) fn hash_topics<'a>(&self, names: impl Iterator<Item = &'a str>) -> i64 {
        let mut hash = 0xcbf2_9ce4_8422_2325u64;
        for (id, partitions_count) in names.filter_map(|name| self.topic(name)) {
            for byte in id.to_bytes().into_iter().chain(partitions_count.to_be_bytes()) {
                hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
            }
        }
        i64::from_ne_bytes(hash.to_ne_bytes())
    }

    /// Returns the effective config of a streams group.
    pub(super) fn streams_config_of(&self, group: &str) -> &StreamsGroupConfig {
        self.streams_configs.get(group).unwrap_or(&self.streams_rules)
    }

    /// Returns the effective config of a consumer group.
    pub(super) fn config_of(&self, group: &str) -> ConsumerGroupConfig {
        self.group_configs.get(group).copied().unwrap_or(self.rules)
    }
}
