//! Totals and indexes over all topics, updated with each record, so that a command about one topic
//! does not scan the others. They are derived from the topics and never stored.

use std::collections::BTreeSet;

use imbl::{OrdMap, OrdSet};

use crate::types::persistent::update_or_remove;
use crate::types::{BrokerId, PartitionIndex, TopicName};

use super::image::{Partition, Topic};

/// The part of a `ClusterImage` that is derived from its topics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TopicIndex {
    pub partitions_count: usize,
    /// How many partitions have each replica list. The number of brokers limits its size.
    pub replica_lists: OrdMap<Vec<BrokerId>, usize>,
    /// The partitions that are offline, have eligible leader replicas or are being reassigned.
    pub unsettled: OrdSet<(TopicName, PartitionIndex)>,
    /// The names that differ from their [`folded`] form, by that form.
    by_folded_name: OrdMap<String, BTreeSet<TopicName>>,
}

impl TopicIndex {
    /// Adds a topic that has no partitions yet.
    pub(super) fn add_topic(&mut self, name: &TopicName) {
        let key = folded(name.as_str());
        if key != name.as_str() {
            self.by_folded_name.entry(key).or_default().insert(name.clone());
        }
    }

    /// Removes a topic with its partitions.
    pub(super) fn remove_topic(&mut self, topic: &Topic) {
        for (index, partition) in topic.indexed_partitions() {
            self.replace_partition(&topic.name, index, Some(partition), None);
        }
        let key = folded(topic.name.as_str());
        if key != topic.name.as_str() {
            update_or_remove(&mut self.by_folded_name, &key, |names| _ = names.remove(&topic.name));
        }
    }

    /// Adds, changes or removes a partition. `None` means that it does not exist.
    pub(super) fn replace_partition(
        &mut self,
        topic: &TopicName,
        index: PartitionIndex,
        old: Option<&Partition>,
        new: Option<&Partition>,
    ) {
        if old.map(|old| &old.replicas) != new.map(|new| &new.replicas) {
            if let Some(old) = old {
                self.partitions_count -= 1;
                update_or_remove(&mut self.replica_lists, &old.replicas, |count| *count -= 1);
            }
            if let Some(new) = new {
                self.partitions_count += 1;
                update_or_remove(&mut self.replica_lists, &new.replicas, |count| *count += 1);
            }
        }

        match (old.is_some_and(is_unsettled), new.is_some_and(is_unsettled)) {
            (false, true) => _ = self.unsettled.insert((topic.clone(), index)),
            (true, false) => _ = self.unsettled.remove(&(topic.clone(), index)),
            (false, false) | (true, true) => (),
        }
    }

    /// Returns the names that fold to `key`, other than `key` itself.
    pub(super) fn names_folding_to<'a>(
        &'a self,
        key: &str,
    ) -> impl Iterator<Item = &'a TopicName> + use<'a> {
        self.by_folded_name.get(key).into_iter().flatten()
    }
}

fn is_unsettled(partition: &Partition) -> bool {
    partition.leader.is_none() || !partition.elr.is_empty() || partition.is_reassigning()
}

/// Returns a topic name in lower case and with `_` for `.`. Only names with the same result can
/// collide, in metrics or on a case-insensitive file system.
pub(super) fn folded(name: &str) -> String {
    name.to_ascii_lowercase().replace('.', "_")
}
