//! Compares the data directory with the cluster metadata and the checkpoints at startup.
//!
//! Directories that are not assigned to this node are deleted or renamed as strays. Logs that have
//! lost committed records are reported.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::controller::ClusterImage;
use crate::broker::error::PartitionsError;
use crate::broker::log::{
    Checkpoint, DataDirError, FoundPartition, Log, LogError, Removal, Shutdown, set_stray_aside,
};
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::telemetry::notices::{FileOperation, Notice};
use crate::types::files::DIVERGED_QUORUM;
use crate::types::{BrokerId, Clock, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};

use super::checkpoints::{CheckpointedOffsets, DirectoryScan};
use super::{Partitions, ReconcileTarget};

impl Partitions {
    /// Lists the partition directories, and removes those that must not be served: their topic was
    /// deleted or created again under a new id (KIP-516), or their partition is not assigned to
    /// this node.
    pub(super) fn scan_directories(
        &self,
        target: &ReconcileTarget<'_>,
        checkpointed: &CheckpointedOffsets,
        removed: &Deletions,
    ) -> Result<DirectoryScan, PartitionsError> {
        let image = target.image;
        let (deleted, leftovers): (BTreeSet<String>, Vec<Removal>) =
            self.shared.dir.leftovers()?.into_iter().unzip();
        self.remove_later(leftovers);
        // If a partition was being deleted, its checkpointed high watermark does not belong to the
        // next partition with that name.
        let expected = checkpointed
            .high_watermarks
            .keys()
            .filter(|tp| self.is_assigned(image, tp) && !deleted.contains(&tp.to_string()));

        // A power failure can leave an empty directory for a log that was never flushed. That is
        // not a loss of durable data.
        let is_unflushed = |tp| {
            checkpointed.shutdown == Shutdown::PowerLost
                && checkpointed.durable_end(tp) == Offset::ZERO
        };

        let mut missing = BTreeSet::new();
        for tp in expected {
            let is_explained = is_unflushed(tp) && self.shared.dir.partition(tp).is_dir();
            if !is_explained {
                missing.insert(tp.clone());
            }
        }

        let mut scan = DirectoryScan { present: BTreeSet::new(), missing };
        let is_recovering = self.shared.dir.path().join(DIVERGED_QUORUM).exists();
        for mut found in self.shared.dir.partitions()? {
            scan.missing.remove(&found.tp);
            // A power failure may have lost the topic id. If the topic has been replaced, assume
            // the old id: leader epochs restart with each topic, so the leader could not detect
            // that the records belong to the old one.
            found.topic_id =
                found.topic_id.or_else(|| removed.missed.get(&found.tp.topic).copied());
            let is_current_topic = image
                .topic(found.tp.topic.as_str())
                .is_some_and(|topic| found.topic_id.is_none_or(|id| id == topic.id));
            let is_assigned = is_current_topic && self.is_assigned(image, &found.tp);
            if is_recovering && (!is_assigned || self.has_better_replica(image, &found.tp)) {
                self.rename_as_stray(&found.dir)?;
            } else if is_assigned {
                scan.present.insert(found.tp);
            } else if UnassignedDirectory::of(&found, image, checkpointed, removed).was_deleted() {
                let removal = Removal::of_partition(&found.dir)?;
                self.remove_later([removal]);
            } else {
                self.rename_as_stray(&found.dir)?;
            }
        }
        Ok(scan)
    }

    /// Whether another replica is the source for a log that was written under discarded metadata.
    /// The two logs may have different records under the same leader epoch, which truncation would
    /// not find.
    fn has_better_replica(&self, image: &ClusterImage, tp: &TopicPartition) -> bool {
        let partition =
            image.topic(tp.topic.as_str()).and_then(|topic| topic.partition(tp.partition));
        let is_other = |id: &BrokerId| *id != self.shared.me && image.broker(*id).is_some();
        partition.is_some_and(|state| {
            state.replicas.iter().any(|id| is_other(id) && !state.emptied.contains(id))
        })
    }

    /// Sets aside the partitions of topics that a snapshot neither has nor lists as deleted. Call
    /// it before following that snapshot.
    pub(crate) fn quarantine_unknown_topics(&self, image: &ClusterImage, clock: &dyn Clock) {
        let seen = self.shared.reconciled.locked();
        let deleted: BTreeSet<TopicId> =
            image.annotations().deleted_topics.iter().map(|(id, _)| *id).collect();
        let table = self.table();
        let is_unexplained = |id: TopicId| {
            !seen.is_closed && image.topic_by_id(id).is_none() && !deleted.contains(&id)
        };
        let unopened: Vec<TopicPartition> = (self.shared.unopened.locked().iter())
            .filter(|((id, _), _)| is_unexplained(*id))
            .map(|((_, partition), (topic, _))| TopicPartition {
                topic: topic.clone(),
                partition: *partition,
            })
            .collect();
        for tp in &unopened {
            let directory = self.shared.dir.partition(tp);
            if !directory.exists() {
                continue;
            }
            if let Err(error) = self.rename_as_stray(&directory) {
                self.shared.faults.file_failed(FileOperation::Reconcile, &error);
            }
        }

        for partition in table
            .topics()
            .filter(|topic| is_unexplained(topic.id))
            .flat_map(|topic| topic.partitions.iter().flatten())
        {
            self.shared.watchdog.step();
            let Some(log) = partition.take_log() else { continue };
            let closed = log.close(clock.wall());
            let renamed = self.rename_as_stray(&self.shared.dir.partition(partition.tp()));
            if let Err(error) = renamed.and(closed) {
                self.shared.faults.file_failed(FileOperation::Reconcile, &error);
            }
        }
    }

    /// Returns whether every partition of the previous run is open.
    pub(super) fn has_opened(&self, scan: &DirectoryScan) -> bool {
        let table = self.table();
        scan.present.iter().chain(&scan.missing).all(|tp| {
            table
                .topic(tp.topic.as_str())
                .is_some_and(|topic| topic.partition(tp.partition.get()).is_some())
        })
    }

    fn is_assigned(&self, image: &ClusterImage, tp: &TopicPartition) -> bool {
        let partition =
            image.topic(tp.topic.as_str()).and_then(|topic| topic.partition(tp.partition));
        partition.is_some_and(|partition| partition.replicas.contains(&self.shared.me))
    }

    /// Renames a directory as a stray, and logs that.
    pub(super) fn rename_as_stray(&self, dir: &std::path::Path) -> Result<(), LogError> {
        let dir = set_stray_aside(dir)?;
        self.shared.notices.log_once(&Notice::StrayDirectory { dir });
        Ok(())
    }

    /// Finds logs that rejected their checkpointed start offset because it is beyond their end, and
    /// corrects the checkpoint. Otherwise a later start would accept that offset once the log has
    /// grown.
    pub(super) fn fix_invalid_starts(
        &self,
        checkpointed: &CheckpointedOffsets,
    ) -> Result<(), DataDirError> {
        let mut starts = checkpointed.starts.clone();
        for partition in self.table().partitions() {
            if let (Some(checkpointed), Some(start)) =
                (starts.get_mut(partition.tp()), partition.with_log(Log::start))
                && start < *checkpointed
            {
                self.shared.notices.log_once(&Notice::InvalidLogStart {
                    dir: self.shared.dir.partition(partition.tp()),
                    noted: *checkpointed,
                    start,
                });
                *checkpointed = start;
            }
        }
        if starts == checkpointed.starts {
            Ok(())
        } else {
            self.shared.dir.write_checkpoint(Checkpoint::LogStart, &starts)
        }
    }

    /// Warns about logs that end below their checkpointed high watermark, and returns those whose
    /// loss a power failure does not explain.
    ///
    /// The others have lost only unflushed records, as any replica may. Their checkpoints are
    /// lowered immediately, because the next start will not know of the power failure.
    pub(super) fn find_incomplete(
        &self,
        image: &ClusterImage,
        checkpointed: &CheckpointedOffsets,
        scan: &DirectoryScan,
    ) -> Vec<(TopicId, PartitionIndex)> {
        let table = self.table();
        let mut short = Vec::new();
        let mut high_watermarks = checkpointed.high_watermarks.clone();
        for (tp, committed) in &checkpointed.high_watermarks {
            let Some(topic) = image.topic(tp.topic.as_str()) else { continue };
            let opened =
                table.topic_by_id(topic.id).and_then(|opened| opened.partition(tp.partition.get()));
            let Some(end) =
                opened.and_then(|opened| opened.with_log(Log::end)).filter(|end| end < committed)
            else {
                continue;
            };
            let dir = self.shared.dir.partition(tp);
            let committed = *committed;
            let is_only_copy = topic
                .partition(tp.partition)
                .is_some_and(|partition| partition.replicas.len() == 1);
            self.shared.notices.log_once(&if is_only_copy {
                Notice::RecordsLost { dir, end, committed }
            } else {
                Notice::LogIncomplete { dir, end, committed }
            });
            if end < checkpointed.durable_end(tp) || scan.missing.contains(tp) {
                short.push((topic.id, tp.partition));
            } else {
                high_watermarks.insert(tp.clone(), end);
            }
        }

        if high_watermarks != checkpointed.high_watermarks {
            // If this fails, the periodic checkpoint retries within seconds.
            let _ = self.shared.dir.write_checkpoint(Checkpoint::HighWatermark, &high_watermarks);
        }
        short
    }
}

/// The topics that are known at startup to be deleted, from the replayed metadata log or from the
/// image's list of deletions.
#[derive(Debug, Default)]
pub struct Deletions {
    /// The name of each deleted topic. A directory that has the id but another name is an
    /// operator's copy.
    names: BTreeMap<TopicId, TopicName>,
    /// For each name, the first topic whose deletion the previous run cannot have seen. No local
    /// directory belongs to a later topic of that name.
    missed: BTreeMap<TopicName, TopicId>,
}

impl Deletions {
    /// Records a deletion. `is_missed` is set if the deletion comes after the last entry that this
    /// node's metadata log had at startup.
    pub fn note(&mut self, name: &TopicName, id: TopicId, is_missed: bool) {
        self.names.insert(id, name.clone());
        if is_missed {
            self.missed.entry(name.clone()).or_insert(id);
        }
    }
}

/// The logs that the controller must learn of before this node may lead.
#[derive(Debug, Default)]
pub struct IncompleteLogs {
    /// Logs that have lost committed records. See
    /// [`LogCondition::Short`](crate::broker::controller::LogCondition::Short).
    pub short: Vec<(TopicId, PartitionIndex)>,
}

/// The evidence about a directory that is not assigned to this node.
#[derive(Clone, Copy, Debug)]
struct UnassignedDirectory {
    /// Whether this is the cluster's only node.
    is_alone: bool,
    /// Whether the previous run ended uncleanly, so that its checkpoints may lack the newest
    /// partitions.
    has_crashed: bool,
    /// Whether the checkpoint has an entry for the partition.
    is_checkpointed: bool,
    partition: PartitionFate,
}

/// The state, in the metadata, of the partition that has a directory's name and topic id.
#[derive(Clone, Copy, Debug, PartialEq)]
enum PartitionFate {
    /// The topic is known to be deleted.
    Deleted,
    /// The partition has several replicas, all on other nodes.
    Reassigned,
    /// The topic or partition is unknown, the name belongs to another topic, or the only replica is
    /// on another node. A sole replica is unlikely to be reassigned while its node is down, so the
    /// directory may be that replica, mounted on the wrong node. After an unclean election, the
    /// directory may also have committed records that the other nodes lack.
    Unexplained,
}

impl UnassignedDirectory {
    fn of(
        found: &FoundPartition,
        image: &ClusterImage,
        checkpointed: &CheckpointedOffsets,
        removed: &Deletions,
    ) -> UnassignedDirectory {
        let same = image
            .topic(found.tp.topic.as_str())
            .filter(|topic| found.topic_id.is_none_or(|id| id == topic.id));
        let unclean_epoch =
            same.and_then(|topic| image.annotations().unclean_epoch(topic.id, found.tp.partition));
        let is_deleted =
            found.topic_id.is_some_and(|id| removed.names.get(&id) == Some(&found.tp.topic));
        let partition = match same.and_then(|topic| topic.partition(found.tp.partition)) {
            _ if is_deleted => PartitionFate::Deleted,
            Some(partition) if partition.replicas.len() > 1 && unclean_epoch.is_none() => {
                PartitionFate::Reassigned
            }
            Some(_) | None => PartitionFate::Unexplained,
        };
        let is_alone = image.brokers().len() == 1;
        let has_crashed = checkpointed.shutdown != Shutdown::Clean;
        UnassignedDirectory {
            is_alone,
            has_crashed,
            is_checkpointed: checkpointed.high_watermarks.contains_key(&found.tp),
            partition,
        }
    }

    /// Returns whether this node hosted the partition and lost it while it was down. Any other
    /// directory is a copy or the result of an accident, and must be kept.
    fn was_deleted(self) -> bool {
        match self.partition {
            // Nothing can be deleted while the only node is down, but it may have crashed during a
            // deletion.
            state if self.is_alone => state == PartitionFate::Deleted && self.has_crashed,
            // Only after a clean shutdown does the checkpoint list all partitions.
            PartitionFate::Deleted | PartitionFate::Reassigned => {
                self.is_checkpointed || self.has_crashed
            }
            PartitionFate::Unexplained => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::broker::controller::{Partition, Record};
    use crate::broker::log::DataDir;
    use crate::config::{Layers, Settings};
    use crate::types::SystemClock;

    #[test]
    fn a_running_node_deletes_only_the_topics_that_a_snapshot_lists_as_deleted() {
        let me = BrokerId::new(1).expect("an id");
        let none = Settings::new();
        let clock = SystemClock::default();
        let id_of = |name: &str| TopicId::from_random([name.as_bytes()[0]; 16]);
        let image_of = |names: &[&str]| {
            let mut image = ClusterImage::default();
            for name in names {
                let partition = Partition {
                    replicas: vec![me],
                    isr: vec![me],
                    leader: Some(me),
                    ..Partition::default()
                };
                image.apply(&Record::Topic {
                    name: TopicName::new(name).expect("a name"),
                    id: id_of(name),
                });
                image.apply(&Record::Partition {
                    topic: id_of(name),
                    index: PartitionIndex::new(0).expect("an index"),
                    partition,
                });
            }
            image
        };
        let before = image_of(&["deleted", "forgotten"]);
        let mut snapshot = image_of(&["deleted"]);
        snapshot.apply(&Record::RemoveTopic { id: id_of("deleted") });
        let target = |image| ReconcileTarget {
            image,
            layers: Layers { node: &none, cluster: &none, fixed: &none },
            clock: &clock,
        };
        let data = tempfile::tempdir().expect("a directory");
        let partitions = Partitions::new(me, Arc::new(DataDir::open(data.path()).expect("opens")));
        partitions.open(&target(&before), &Deletions::default()).expect("opens");
        partitions.quarantine_unknown_topics(&snapshot, &clock);
        partitions.follow(&target(&snapshot)).expect("follows");
        let names: Vec<_> = std::fs::read_dir(data.path())
            .expect("lists")
            .map(|entry| entry.expect("an entry").file_name())
            .collect();
        for (prefix, suffix) in [("deleted-0.", "-delete"), ("forgotten-0.", "-stray")] {
            assert!(
                names
                    .iter()
                    .filter_map(|name| name.to_str())
                    .any(|name| name.starts_with(prefix) && name.ends_with(suffix)),
                "{names:?}"
            );
        }
    }

    #[test]
    fn only_partitions_removed_during_downtime_are_deleted() {
        // Columns: clean shutdown without and with a checkpoint entry, then a crash without and
        // with one.
        for (is_alone, partition, deleted) in [
            (true, PartitionFate::Deleted, [false, false, true, true]),
            (true, PartitionFate::Reassigned, [false; 4]),
            (true, PartitionFate::Unexplained, [false; 4]),
            (false, PartitionFate::Deleted, [false, true, true, true]),
            (false, PartitionFate::Reassigned, [false, true, true, true]),
            (false, PartitionFate::Unexplained, [false; 4]),
        ] {
            let runs = [(false, false), (false, true), (true, false), (true, true)];
            let found = runs.map(|(has_crashed, is_checkpointed)| {
                UnassignedDirectory { is_alone, has_crashed, is_checkpointed, partition }
                    .was_deleted()
            });
            assert_eq!(found, deleted, "{partition:?}, alone: {is_alone}");
        }
    }
}
