//! Stores the source offsets of a transactional copy.
//!
//! The [`ProgressStore`] in the target has them, and does not expire. Within one cluster, each
//! transaction also commits them to the group with the transactional id's name, which shows the
//! copy's lag. While that group has an offset, it counts: the user may have reset it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::progress::{Entries, ProgressStore};
use super::stall::StallMonitor;
use crate::client::{CommittedOffset, GroupMetadata, Producer, TopicInfo};
use crate::tools::checkpoint::CopyCheckpoint;
use crate::tools::{Endpoint, Reporter, ToolError, ToolErrorKind};
use crate::types::{LeaderEpoch, Offset, PartitionIndex, TopicName, TopicPartition};

/// The key of a checkpoint is `copy:TOPIC:PARTITION`.
const KEY_PREFIX: &str = "copy:";
/// Takes the partition's place in the key of an entry that names a target about to be created.
const CLAIM: &str = "new";

/// The next source offset of each partition. The metadata is a [`CopyCheckpoint`].
pub(super) type Checkpoints = BTreeMap<TopicPartition, CommittedOffset>;

/// The checkpoints of one transactional id.
pub(super) struct CheckpointStore {
    pub id: String,
    pub progress: ProgressStore,
    /// Whether the offsets are committed to the group too.
    pub has_group: bool,
    /// The replication factor of a new progress topic.
    pub replicas: Option<i16>,
    pub filter_hash: Option<u64>,
    /// The contents of `progress`, including the open transaction.
    entries: Entries,
    /// Whether this producer has stored checkpoints.
    has_put: bool,
}

/// What earlier runs have committed.
#[derive(Default)]
pub(super) struct Saved {
    pub checkpoints: Checkpoints,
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
}

impl CheckpointStore {
    pub fn new(id: &str, progress: ProgressStore) -> CheckpointStore {
        CheckpointStore {
            id: id.to_owned(),
            progress,
            has_group: false,
            replicas: None,
            filter_hash: None,
            entries: Entries::new(),
            has_put: false,
        }
    }

    /// Reads the checkpoints without changing anything. An earlier run may still commit later ones.
    pub fn peek(&self, to: Endpoint<'_>, reporter: &dyn Reporter) -> Result<Saved, ToolError> {
        let entries = self.progress.peek(to, reporter)?;
        self.merge(to, entries)
    }

    /// Opens the progress store for a new producer, and begins a transaction.
    pub fn open(
        &mut self,
        to: Endpoint<'_>,
        producer: &Producer,
        reporter: &dyn Reporter,
    ) -> Result<(), ToolError> {
        self.entries = self.progress.open(to, producer, self.replicas, reporter)?;
        Ok(to.wait(producer.begin())?)
    }

    /// Returns exactly what earlier runs have committed. The open transaction must be empty.
    pub fn load(
        &self,
        to: Endpoint<'_>,
        producer: &Producer,
        source: &TopicInfo,
    ) -> Result<Saved, ToolError> {
        // A deposed coordinator may serve stale offsets, but cannot accept a commit. So an offset
        // in an aborted transaction locates the current one.
        if self.has_group
            && let Some(partition) = source.partitions.first()
        {
            let offsets = [(source.tp(partition), CommittedOffset::at(Offset::ZERO))];
            to.wait(async {
                producer.send_offsets(&GroupMetadata::of_group(&self.id), &offsets).await?;
                producer.abort().await?;
                producer.begin().await
            })?;
        }
        self.merge(to, self.entries.clone())
    }

    /// Combines the entries of the progress store with the offsets of the group.
    fn merge(&self, to: Endpoint<'_>, entries: Entries) -> Result<Saved, ToolError> {
        let mut checkpoints = Checkpoints::new();
        if self.has_group {
            checkpoints = to.wait(to.client.admin().group_offsets(&self.id, None))?;
        }
        for (key, value) in entries.iter().filter(|(key, _)| !is_claim(key)) {
            let Some((tp, committed, is_in_group)) = decode(key, value) else {
                let message = format!(
                    "transactional id '{}' is in use: '{}' has progress that is not a copy's",
                    self.id,
                    self.progress.topic()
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

    /// Records that this copy is about to create its target.
    pub fn claim(&mut self, from: &TopicName, to: &TopicName) -> Result<(), ToolError> {
        let key = key_of(from, CLAIM);
        self.progress.put(&key, Some(to.as_str()))?;
        self.entries.insert(key, to.to_string());
        Ok(())
    }

    /// Adds the checkpoints that have changed to the open transaction. Returns whether it needs a
    /// commit. A run's first one always does, so that it renews the group's offsets.
    pub fn put(
        &mut self,
        offsets: &[(TopicPartition, CommittedOffset)],
        keeps_partitions: bool,
    ) -> Result<bool, ToolError> {
        let is_first = !std::mem::replace(&mut self.has_put, true);
        let mut has_changed = false;
        for (tp, committed) in offsets {
            let claim = key_of(&tp.topic, CLAIM);
            if is_first && self.entries.contains_key(&claim) {
                self.progress.put(&claim, None)?;
                self.entries.remove(&claim);
            }

            let stored = StoredCheckpoint {
                offset: committed.offset.get(),
                leader_epoch: committed.epoch.map(LeaderEpoch::get),
                target: committed.metadata.clone(),
                keeps_partitions,
                is_in_group: self.has_group,
            };
            let key = key_of(&tp.topic, tp.partition);
            let value = serde_json::to_string(&stored).expect("the fields are plain values");
            if self.entries.get(&key) != Some(&value) {
                self.progress.put(&key, Some(&value))?;
                self.entries.insert(key, value);
                has_changed = true;
            }
        }
        Ok(is_first || has_changed)
    }

    /// Commits the open transaction, with `offsets` for the group, and begins the next one.
    pub fn commit(
        &self,
        producer: &Producer,
        stall: &StallMonitor<'_>,
        offsets: &[(TopicPartition, CommittedOffset)],
    ) -> Result<(), ToolError> {
        let committed = stall.wait_for_all(async {
            if self.has_group {
                producer.send_offsets(&GroupMetadata::of_group(&self.id), offsets).await?;
            }
            producer.commit().await?;
            producer.begin().await
        });
        Ok(committed??)
    }
}

impl Saved {
    /// Returns whether a run was about to create `to`, and has stored no checkpoint since.
    pub fn claims(&self, from: &TopicName, to: &TopicName) -> bool {
        self.entries.get(&key_of(from, CLAIM)).is_some_and(|target| target == to.as_str())
    }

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
