//! Totals and indexes over all topics, updated with each record, so that a command about one topic
//! does not scan the others. They are derived from the topics and never stored.

use std::collections::BTreeSet;

use imbl::{OrdMap, OrdSet};

use crate::types::persistent::update_or_remove;
use crate::types::{BrokerId, PartitionIndex, TopicName};

/// The part of a `ClusterImage` that is derived from its topics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TopicIndex {
    pub partitions_count: usize,
    /// How many partitions have each replica list. The number of brokers limits its size.
    pub replica_lists: OrdMap<Vec<BrokerId>, usize>,
    pub unsettled: OrdSet<(TopicName, PartitionIndex)>,
    /// The names that differ from their [`folded`] form, by that form.
    by_folded_name: OrdMap<String, BTreeSet<TopicName>>,
}

/// What the index needs to know about a partition.
#[derive(Clone, Copy)]
pub(super) struct PartitionSummary<'a> {
    pub replicas: &'a [BrokerId],
    /// Whether it is offline, has eligible leader replicas or is being reassigned.
    pub is_unsettled: bool,
}

impl TopicIndex {
    /// Adds a topic that has no partitions yet.
    pub(super) fn add_topic(&mut self, name: &TopicName) {
        let key = folded(name.as_str());
        if key != name.as_str() {
            self.by_folded_name.entry(key).or_default().insert(name.clone());
        }
    }

    /// Removes a topic whose partitions have been removed.
    pub(super) fn remove_topic(&mut self, name: &TopicName) {
        let key = folded(name.as_str());
        if key != name.as_str() {
            update_or_remove(&mut self.by_folded_name, &key, |names| _ = names.remove(name));
        }
    }

    /// Adds, changes or removes a partition. `None` means that it does not exist.
    pub(super) fn replace_partition(
        &mut self,
        topic: &TopicName,
        index: PartitionIndex,
        old: Option<PartitionSummary<'_>>,
        new: Option<PartitionSummary<'_>>,
    ) {
        if old.map(|old| old.replicas) != new.map(|new| new.replicas) {
            if let Some(old) = old {
                self.partitions_count -= 1;
                update_or_remove(&mut self.replica_lists, &old.replicas.to_vec(), |count| {
                    *count -= 1
                });
            }
            if let Some(new) = new {
                self.partitions_count += 1;
                update_or_remove(&mut self.replica_lists, &new.replicas.to_vec(), |count| {
                    *count += 1
                });
            }
        }

        match (old.is_some_and(|old| old.is_unsettled), new.is_some_and(|new| new.is_unsettled)) {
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

/// Returns a topic name in lower case and with `_` for `.`. Only names with the same result can
/// collide, in metrics or on a case-insensitive file system.
pub(super) fn folded(name: &str) -> String {
    name.to_ascii_lowercase().replace('.', "_")
}
