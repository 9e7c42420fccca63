//! Stores the source offsets of a transactional copy.
//!
//! The [`ProgressStore`] in the target has them, and does not expire. Within one cluster, each
//! transaction also commits them to the group with the transactional id's name, which shows the
//! copy's lag. While that group has an offset, it counts: the user may have reset it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Copier, target_deleted};
use crate::client::{CommittedOffset, TopicInfo};
use crate::tools::checkpoint::CopyCheckpoint;
use crate::tools::write::job::{Entries, Job, ProgressStore};
use crate::tools::{Endpoint, Reporter, ToolError, ToolErrorKind};
use crate::types::{LeaderEpoch, Offset, PartitionIndex, TopicName, TopicPartition};

/// The key of a checkpoint is `copy:TOPIC:PARTITION`.
const KEY_PREFIX: &str = "copy:";
/// Takes the partition's place in the key of an entry that is ignored. Version 0.2.0 wrote it before
/// it created a target.
const CLAIM: &str = "new";

/// The next source offset of each partition. The metadata is a [`CopyCheckpoint`].
pub(super) type StoredOffsets = BTreeMap<TopicPartition, CommittedOffset>;

/// The checkpoints of one transactional id.
pub(super) struct CheckpointStore {
    pub id: String,
    /// Whether the offsets are committed to the group too.
    pub has_group: bool,
    /// The replication factor of a new progress topic.
    pub replicas: Option<i16>,
    pub filter_hash: Option<u64>,
    /// The ids of the producers of all runs, if the copy has a filter. A transactional id gets a
    /// new one when it expires, and when its epochs run out.
    pub producer_ids: BTreeSet<i64>,
    /// Whether earlier runs have stored theirs.
    pub knows_producers: bool,
    /// Whether this producer has stored checkpoints.
    has_put: bool,
}

/// What earlier runs have committed.
#[derive(Default)]
pub(super) struct Saved {
    pub checkpoints: StoredOffsets,
    entries: Entries,
}

/// The value of a checkpoint's entry.
#[derive(Deserialize, Serialize)]
struct StoredCheckpoint {
    offset: i64,
    leader_epoch: Option<i32>,
    /// A [`CopyCheckpoint`].
    target: String,
    keeps_partitions: bool,
    /// Whether the same transaction has committed the offset to the group.
    is_in_group: bool,
    /// Only the first partition has them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    producer_ids: BTreeSet<i64>,
}

impl CheckpointStore {
    pub fn new(id: &str, has_group: bool, filter_hash: Option<u64>) -> CheckpointStore {
        CheckpointStore {
            id: id.to_owned(),
            has_group,
            replicas: None,
            filter_hash,
            producer_ids: BTreeSet::new(),
            knows_producers: false,
            has_put: false,
        }
    }

    /// Reads the checkpoints without changing anything. An earlier run may still commit later ones.
    pub fn peek(
        &self,
        progress: &ProgressStore,
        to: Endpoint<'_>,
        reporter: &dyn Reporter,
    ) -> Result<Saved, ToolError> {
        self.merge(progress, to, progress.peek(to, reporter)?)
    }

    /// Returns exactly what earlier runs have committed. The job's producer must be new.
    pub fn load(
        &mut self,
        job: &mut Job<'_>,
        to: Endpoint<'_>,
        source: &TopicInfo,
    ) -> Result<Saved, ToolError> {
        let entries = job.load_progress(self.replicas)?;
        self.has_put = false;
        for stored in entries.values().flat_map(|it| serde_json::from_str::<StoredCheckpoint>(it)) {
            self.producer_ids.extend(stored.producer_ids);
        }
        self.knows_producers = !self.producer_ids.is_empty();
        self.add_producer(job);
        // A deposed coordinator may serve stale offsets, but cannot accept a commit. So an offset
        // in an aborted transaction locates the current one.
        if self.has_group
            && let Some(partition) = source.partitions.first()
        {
            job.send_offsets(
                &self.id,
                &[(source.tp(partition), CommittedOffset::at(Offset::ZERO))],
            )?;
            job.abort()?;
        }
        self.merge(job.progress(), to, entries)
    }

    /// Combines the entries of the progress store with the offsets of the group.
    fn merge(
        &self,
        progress: &ProgressStore,
        to: Endpoint<'_>,
        entries: Entries,
    ) -> Result<Saved, ToolError> {
        let mut checkpoints = StoredOffsets::new();
        if self.has_group {
            checkpoints = to.wait(to.client.admin().group_offsets(&self.id, None))?;
        }
        for (key, value) in entries.iter().filter(|(key, _)| !is_claim(key)) {
            let Some((tp, committed, is_in_group)) = decode(key, value) else {
                let message = format!(
                    "transactional id '{}' is in use: '{}' has progress that is not a copy's",
                    self.id,
                    progress.topic()
                );
                let error = ToolError::new(ToolErrorKind::GroupInUse, message);
                return Err(error.hint("choose another --txn"));
            };
            let in_group = checkpoints.get(&tp).and_then(|at| CopyCheckpoint::decode(&at.metadata));
            if !is_in_group || in_group.is_none() {
                checkpoints.insert(tp, committed);
            }
        }
        Ok(Saved { checkpoints, entries })
    }

    /// Commits the copied records together with their source offsets. An idle copy sends nothing,
    /// except at the start, where it renews the group's offsets.
    pub fn commit(&mut self, copier: &mut Copier<'_>) -> Result<(), ToolError> {
        let checkpoints = copier.checkpoint()?;
        let Some(route) = copier.assigned.first().and_then(|tp| copier.routes.get(&tp.topic))
        else {
            return Ok(());
        };
        let to = route.target.name().clone();
        let keeps_partitions = route.keeps_partitions;
        // Records must not be committed without the offset of each partition.
        if checkpoints.len() < copier.assigned.len() {
            return Err(target_deleted(&to));
        }

        self.add_producer(&copier.job);
        let mut producer_ids = self.producer_ids.clone();
        let mut offsets = Vec::new();
        for (tp, (offset, offset_map)) in checkpoints {
            // Store both topic ids, because a topic may be recreated before the commit.
            let checkpoint = CopyCheckpoint {
                to: to.clone(),
                target: offset_map.target,
                source: offset_map.topic,
                end_min: Some(offset_map.end_min()).filter(|end| *end > Offset::ZERO),
                filter_hash: self.filter_hash,
            };
            let stored = StoredCheckpoint {
                offset: offset.get(),
                leader_epoch: offset_map.epoch.map(LeaderEpoch::get),
                target: checkpoint.to_string(),
                keeps_partitions,
                is_in_group: self.has_group,
                producer_ids: std::mem::take(&mut producer_ids),
            };
            let value = serde_json::to_string(&stored).expect("the fields are plain values");
            copier.job.put(&key_of(&tp.topic, tp.partition), Some(&value))?;
            let metadata = stored.target;
            offsets.push((tp, CommittedOffset { offset, epoch: offset_map.epoch, metadata }));
        }

        let is_first = !std::mem::replace(&mut self.has_put, true);
        if self.has_group && (is_first || copier.job.is_open()) {
            copier.job.send_offsets(&self.id, &offsets)?;
        }
        copier.job.commit()
    }

    fn add_producer(&mut self, job: &Job<'_>) {
        if self.filter_hash.is_some() {
            self.producer_ids.extend(job.producer().id());
        }
    }
}

impl Saved {
    /// Returns whether the records of `from` have kept their partition. A group's offsets alone do
    /// not say.
    pub fn keeps_partitions(&self, from: &TopicName) -> Option<bool> {
        let tp = self.checkpoints.keys().find(|tp| tp.topic == *from)?;
        let value = self.entries.get(&key_of(from, tp.partition))?;
        Some(serde_json::from_str::<StoredCheckpoint>(value).ok()?.keeps_partitions)
    }
}

fn key_of(topic: &TopicName, partition: impl std::fmt::Display) -> String {
    format!("{KEY_PREFIX}{topic}:{partition}")
}

fn is_claim(key: &str) -> bool {
    key.starts_with(KEY_PREFIX) && key.rsplit(':').next() == Some(CLAIM)
}

/// Returns the checkpoint in an entry, and whether the group has had it too.
fn decode(key: &str, value: &str) -> Option<(TopicPartition, CommittedOffset, bool)> {
    let (topic, partition) = key.strip_prefix(KEY_PREFIX)?.split_once(':')?;
    let tp = TopicPartition {
        topic: TopicName::new(topic).ok()?,
        partition: PartitionIndex::new(partition.parse().ok()?)?,
    };
    let stored: StoredCheckpoint = serde_json::from_str(value).ok()?;
    let committed = CommittedOffset {
        offset: Offset::new(stored.offset)?,
        epoch: stored.leader_epoch.and_then(LeaderEpoch::new),
        metadata: stored.target,
    };
    Some((tp, committed, stored.is_in_group))
}
