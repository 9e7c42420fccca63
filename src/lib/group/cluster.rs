//! What a coordinator has to know of the cluster: which topics there are, and what an operator has set for groups. Made by whoever follows
//! the metadata; must never know how it gets here.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::access::{AclOperation, Acls, Asker, Authorizer, ResourceKind};
use crate::types::{GroupId, PartitionIndex, TopicId, TopicName};

/// One partition, in the life of its topic that the id names.
pub type Slot = (TopicId, PartitionIndex);

/// The cluster at one moment, as far as groups care.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterView {
    topics: BTreeMap<TopicName, (TopicId, i32)>,
    names: BTreeMap<TopicId, TopicName>,
    /// What holds for a group for which nothing was set.
    pub rules: ConsumerRules,
    /// What holds for the others.
    pub own_rules: BTreeMap<GroupId, ConsumerRules>,
    /// Who may know of which topics; anybody of any where this is not set.
    pub rights: Option<Rights>,
}

/// Who may do what, as far as the brokers have an authorizer.
#[derive(Clone, Debug, PartialEq)]
pub struct Rights {
    /// It decides.
    pub authorizer: Authorizer,
    /// By these rules.
    pub acls: Arc<Acls>,
}

/// Times of the consumer group protocol, in milliseconds (Kafka's `consumer.*` keys of a group).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsumerRules {
    /// `consumer.session.timeout.ms`: how long a member may be silent.
    pub session_timeout_ms: u64,
    /// `consumer.heartbeat.interval.ms`: how often it reports.
    pub heartbeat_interval_ms: u64,
    /// `consumer.assignment.interval.ms`: how much time lies between two assignments (KIP-1263).
    pub assignment_interval_ms: u64,
}

impl Default for ConsumerRules {
    /// Kafka's defaults.
    fn default() -> ConsumerRules {
        ConsumerRules { session_timeout_ms: 45_000, heartbeat_interval_ms: 5_000, assignment_interval_ms: 1_000 }
    }
}

impl ClusterView {
    /// A cluster without topics.
    pub fn new(rules: ConsumerRules, own_rules: BTreeMap<GroupId, ConsumerRules>) -> ClusterView {
        ClusterView { rules, own_rules, ..ClusterView::default() }
    }

    /// Adds a topic, by its name, id and count of partitions.
    pub fn add_topic(&mut self, name: TopicName, id: TopicId, partitions_count: i32) {
        self.names.insert(id, name.clone());
        self.topics.insert(name, (id, partitions_count));
    }

    /// The id of a topic and how many partitions it has.
    pub fn topic(&self, name: &str) -> Option<(TopicId, i32)> {
        self.topics.get(name).copied()
    }

    /// The topic of that id.
    pub fn name(&self, id: TopicId) -> Option<&TopicName> {
        self.names.get(&id)
    }

    /// All topics, by name.
    pub(super) fn names(&self) -> impl Iterator<Item = &TopicName> {
        self.topics.keys()
    }

    /// The topics that came, went, grew or were made anew.
    pub(super) fn changed_since(&self, before: &ClusterView) -> Vec<TopicName> {
        let mut changed = Vec::new();
        // Both are in order.
        let mut known = before.topics.iter().peekable();
        for (name, topic) in &self.topics {
            changed.extend(std::iter::from_fn(|| known.next_if(|(known, _)| *known < name)).map(|(gone, _)| gone.clone()));
            if known.next_if(|(known, _)| *known == name).is_none_or(|(_, was)| was != topic) {
                changed.push(name.clone());
            }
        }
        changed.extend(known.map(|(gone, _)| gone.clone()));
        changed
    }

    /// The partition of that number, if there is one.
    pub(super) fn slot(&self, name: &str, partition: PartitionIndex) -> Option<Slot> {
        let (id, count) = self.topic(name)?;
        (partition.get() < count).then_some((id, partition))
    }

    /// Whether somebody may know of a topic.
    pub(super) fn shows(&self, topic: &str, asker: Asker<'_>) -> bool {
        let may = |rights: &Rights| rights.authorizer.allows(&rights.acls, asker, AclOperation::Describe, ResourceKind::Topic, topic);
        self.rights.as_ref().is_none_or(may)
    }

    /// What holds for a group.
    pub(super) fn rules_of(&self, group: &str) -> ConsumerRules {
        self.own_rules.get(group).copied().unwrap_or(self.rules)
    }
}
