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

    /// Returns the effective config of a group.
    pub(super) fn config_of(&self, group: &str) -> ConsumerGroupConfig {
        self.group_configs.get(group).copied().unwrap_or(self.rules)
    }
}
