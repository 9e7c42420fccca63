//! The lookup table from topics to this node's open replicas, which requests read.

use std::sync::Arc;

use crate::broker::storage::partition::Partition;
use crate::host::PersistentHashMap;
use crate::types::{TopicId, TopicName};

/// A topic's partitions on this node.
#[derive(Debug)]
pub struct Topic {
    /// The topic name.
    pub name: TopicName,
    /// The topic id.
    pub id: TopicId,
    /// The partitions by index. An entry is `None` if this node has no open replica of that
    /// partition.
    pub partitions: Vec<Option<Arc<Partition>>>,
}

impl Topic {
    /// Returns this node's replica of a partition. `index` may be any value from a request.
    pub fn partition(&self, index: i32) -> Option<&Arc<Partition>> {
        self.partitions.get(usize::try_from(index).ok()?)?.as_ref()
    }

    fn replicas_count(&self) -> usize {
        self.partitions.iter().flatten().count()
    }
}

/// A snapshot of the topics and of this node's replicas. Snapshots share their unchanged entries.
#[derive(Clone, Debug, Default)]
pub struct Table {
    by_name: PersistentHashMap<TopicName, Arc<Topic>>,
    by_id: PersistentHashMap<TopicId, Arc<Topic>>,
    replicas_count: usize,
}

impl Table {
    /// Looks up a topic by name.
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.by_name.get(name)
    }

    /// Looks up a topic by id.
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.by_id.get(&id)
    }

    /// Returns all topics, in no particular order.
    pub(super) fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_name.values()
    }

    /// Returns all replicas on this node, in no particular order.
    pub fn partitions(&self) -> impl Iterator<Item = &Arc<Partition>> {
        self.topics().flat_map(|topic| topic.partitions.iter().flatten())
    }

    /// Returns the number of replicas on this node.
    pub(super) fn replicas_count(&self) -> usize {
        self.replicas_count
    }

    /// Adds a topic, or replaces the one with the same id.
    pub(super) fn insert(&mut self, topic: Topic) {
        let topic = Arc::new(topic);
        self.replicas_count += topic.replicas_count();
        self.by_name.insert(topic.name.clone(), Arc::clone(&topic));
        if let Some(replaced) = self.by_id.insert(topic.id, topic) {
            self.replicas_count -= replaced.replicas_count();
        }
    }

    /// Removes a topic and returns it.
    pub(super) fn remove(&mut self, id: TopicId) -> Option<Arc<Topic>> {
        let topic = self.by_id.remove(&id)?;
        self.by_name.remove(&topic.name);
        self.replicas_count -= topic.replicas_count();
        Some(topic)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_snapshot_copies_few_entries() {
        let id = |number: u128| TopicId::from_bytes(number.to_be_bytes());
        let topic = |number| {
            let name = TopicName::new(&format!("t{number}")).expect("a name");
            Topic { name, id: id(number), partitions: vec![None] }
        };
        let mut before = Table::default();
        for number in 0..5000 {
            before.insert(topic(number));
        }
        let mut after = before.clone();
        after.insert(topic(5000));
        after.remove(id(7));
        // Each of the two maps holds one reference to a topic that was not copied.
        let copied_count = before.topics().filter(|topic| Arc::strong_count(topic) > 2).count();
        assert!(copied_count < 200, "{copied_count}");
        assert!(before.topic("t7").is_some() && before.topic_by_id(id(5000)).is_none());
        assert!(after.topic("t7").is_none() && after.topic_by_id(id(5000)).is_some());
    }
}
