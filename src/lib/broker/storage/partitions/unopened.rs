//! Tracks the replicas that are assigned to this node but are not open, and removes their
//! directories when the assignment ends.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::controller::ClusterImage;
use crate::broker::log::Removal;
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::storage::capacity::open_replicas_max;
use crate::broker::telemetry::notices::FileOperation;
use crate::types::{PartitionIndex, TopicId, TopicName, TopicPartition};

use super::checkpoints::{CheckpointedOffsets, DirectoryScan};
use super::{MissingReplica, Opened, Partitions};

/// Identifies a replica on this node.
pub(super) type ReplicaKey = (TopicId, PartitionIndex);

/// Why a replica is not open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// Opening it failed. Every metadata update tries again.
    Failed,
    /// It is new, and the node has no memory for it. It is opened as soon as there is.
    NoMemory,
    /// It has a log from an earlier run, and the node had no memory for it at startup. It stays
    /// closed until a restart, because recovery and the report of lost records are part of startup.
    SkippedAtStartup,
}

/// The unopened replicas of a node.
pub(super) type Unopened = BTreeMap<ReplicaKey, (TopicName, Cause)>;

impl Partitions {
    /// Returns whether a replica that is assigned to this node is not open, for example because the
    /// disk is full.
    pub fn lacks_some(&self) -> bool {
        self.unopened_count() > 0
    }

    /// Returns the number of replicas that are assigned to this node but are not open.
    pub(crate) fn unopened_count(&self) -> usize {
        self.shared.unopened.locked().len()
    }

    /// Returns the replicas that are assigned to this node but are not open.
    pub(crate) fn unopened(&self) -> Vec<ReplicaKey> {
        self.shared.unopened.locked().keys().copied().collect()
    }

    pub(super) fn unopened_cause(&self, key: &ReplicaKey) -> Option<Cause> {
        self.shared.unopened.locked().get(key).map(|(_, cause)| *cause)
    }

    pub(super) fn has_unopened(&self, cause: Cause) -> bool {
        self.shared.unopened.locked().values().any(|(_, own)| *own == cause)
    }

    /// Returns how many more replicas fit in memory.
    pub(super) fn free_capacity(&self, image: &ClusterImage) -> usize {
        open_replicas_max(self.shared.memory_bytes, image.partitions_count())
            .saturating_sub(self.table().replicas_count())
    }

    pub(super) fn skipped_at_startup(&self) -> BTreeSet<TopicPartition> {
        let unopened = self.shared.unopened.locked();
        let skipped = unopened.iter().filter(|(_, (_, cause))| *cause == Cause::SkippedAtStartup);
        skipped
            .map(|((_, partition), (topic, _))| TopicPartition {
                topic: topic.clone(),
                partition: *partition,
            })
            .collect()
    }

    /// Returns the indexes of the replicas that are worth another attempt, by topic.
    pub(super) fn retriable(&self, image: &ClusterImage) -> BTreeMap<TopicId, BTreeSet<usize>> {
        let has_capacity = self.has_unopened(Cause::NoMemory) && self.free_capacity(image) > 0;
        let is_retriable = |cause| match cause {
            Cause::Failed => true,
            Cause::NoMemory => has_capacity,
            Cause::SkippedAtStartup => false,
        };
        let mut retriable: BTreeMap<TopicId, BTreeSet<usize>> = BTreeMap::new();
        for ((topic, index), _) in
            self.shared.unopened.locked().iter().filter(|(_, (_, cause))| is_retriable(*cause))
        {
            retriable.entry(*topic).or_default().extend(usize::try_from(index.get()));
        }
        retriable
    }

    /// Removes from `missing` the replicas that do not fit in memory. Small topics are preferred,
    /// and internal topics always open.
    pub(super) fn defer_excess(
        &self,
        missing: &mut Vec<MissingReplica<'_>>,
        image: &ClusterImage,
        checkpointed: &CheckpointedOffsets,
        found: Option<&DirectoryScan>,
    ) {
        if missing.is_empty() {
            return;
        }

        missing.sort_by_key(|replica| {
            (!replica.topic.name.is_internal(), replica.topic.partitions.len())
        });
        let internal_count = missing.partition_point(|replica| replica.topic.name.is_internal());
        let excess =
            missing.split_off(self.free_capacity(image).clamp(internal_count, missing.len()));
        let mut is_new = false;
        for replica in &excess {
            let tp = replica.tp();
            let has_log = found
                .is_some_and(|found| found.present.contains(&tp) || found.missing.contains(&tp));
            if has_log {
                self.shared.checkpoints.keep_unopened(&tp, checkpointed);
            }
            let cause = if has_log { Cause::SkippedAtStartup } else { Cause::NoMemory };
            let key = (replica.topic.id, replica.index);
            let previous = self.shared.unopened.locked().insert(key, (tp.topic, cause));
            is_new |= previous.is_none();
        }

        if is_new && let Some(largest) = excess.last() {
            self.log_out_of_capacity(excess.len(), &largest.topic.name);
        }
    }

    /// Records which of the replicas that were attempted are open now.
    pub(super) fn record_attempts(&self, attempted: &[MissingReplica<'_>], opened: &Opened) {
        let mut unopened = self.shared.unopened.locked();
        for MissingReplica { topic, index, .. } in attempted {
            if opened.contains_key(&(topic.id, index.get())) {
                unopened.remove(&(topic.id, *index));
            } else {
                unopened.insert((topic.id, *index), (topic.name.clone(), Cause::Failed));
            }
        }
    }

    /// Forgets the unopened replicas that `image` no longer assigns to this node, and deletes their
    /// directories.
    pub(super) fn remove_unassigned(&self, image: &ClusterImage) {
        let is_assigned = |(id, index): &ReplicaKey| {
            image
                .topic_by_id(*id)
                .and_then(|topic| topic.partition(*index))
                .is_some_and(|it| it.replicas.contains(&self.shared.me))
        };
        let removed: Vec<_> =
            self.shared.unopened.locked().extract_if(.., |key, _| !is_assigned(key)).collect();
        for ((id, partition), (topic, _)) in removed {
            self.shared.watchdog.step();
            let tp = TopicPartition { topic, partition };
            // A directory that stays is dealt with when its name is needed, or by the next start.
            let found = self.shared.dir.topic_id(&tp);
            if found.is_ok_and(|found| found == Some(id)) {
                let removal = Removal::of_partition(&self.shared.dir.partition(&tp));
                if let Err(error) = &removal {
                    self.shared.faults.file_failed(FileOperation::Delete, error);
                }
                self.remove_later(removal);
            }
            self.shared.checkpoints.forget_unopened(&tp);
        }
    }

    fn log_out_of_capacity(&self, count: usize, largest: &TopicName) {
        let node = self.shared.me.get();
        let memory_mib = self.shared.memory_bytes >> 20;
        tracing::error!(
            target: "klog::broker", node, event = "too_many_replicas",
            "{count} partition replicas are offline, because they do not fit in {memory_mib} MiB \
             of memory: delete or reassign topics, such as '{largest}', or raise the memory \
             limit; then restart the node if replicas are still offline"
        );
    }
}
