//! The data folder as a start finds it, held against the cluster's image and the last run's notes: what is too much there, and what is missing.
//! Owns which folders may be deleted; must never open a log.

use std::collections::BTreeSet;

use crate::config::TopicConfig;
use crate::controller::{ClusterImage, Partition};
use crate::log::{Checkpoint, FoundPartition, Log, LogError, Removal, Shutdown, set_stray_aside};
use crate::types::{PartitionIndex, TopicId, TopicPartition};

use super::super::notices::Notice;
use super::notes::Noted;
use super::{Partitions, PartitionsError, Wanted};

impl Partitions {
    /// Takes away the folders that are not to be served: those of topics that are gone, of an earlier life of a topic (KIP-516), or outdated.
    pub(super) fn sort_out(&self, wanted: &Wanted<'_>, noted: &Noted, removed: &BTreeSet<TopicId>) -> Result<Sorted, PartitionsError> {
        let image = wanted.image;
        self.remove_later(self.folder.leftovers()?);
        let missing = noted.marks.keys().filter(|tp| self.is_given(image, tp)).cloned().collect();
        let mut sorted = Sorted { here: BTreeSet::new(), missing };
        for found in self.folder.partitions()? {
            sorted.missing.remove(&found.tp);
            let is_of_this_life = image.topic(found.tp.topic.as_str()).is_some_and(|topic| found.topic_id.is_none_or(|id| id == topic.id));
            let is_given = is_of_this_life && self.is_given(image, &found.tp);
            if is_given && !self.may_be_outdated(wanted, &found.tp) {
                sorted.here.insert(found.tp);
            } else if is_given {
                self.remove_later([Removal::of_partition(&found.folder)?]);
                self.notices.add(&Notice::Outdated { folder: found.folder });
            } else if was_deleted(&found, image, noted, removed) {
                self.remove_later([Removal::of_partition(&found.folder)?]);
            } else {
                self.set_aside(&found.folder)?;
            }
        }
        Ok(sorted)
    }

    fn is_given(&self, image: &ClusterImage, tp: &TopicPartition) -> bool {
        let partition = image.topic(tp.topic.as_str()).and_then(|topic| topic.partition(tp.partition));
        partition.is_some_and(|partition| partition.replicas.contains(&self.me))
    }

    /// Whether a compacted partition is being moved here. The folder may be from before it was moved away, and nobody has kept tombstones and
    /// markers for it in between. Where nobody leads it may be all that is left.
    fn may_be_outdated(&self, wanted: &Wanted<'_>, tp: &TopicPartition) -> bool {
        let Some(topic) = wanted.image.topic(tp.topic.as_str()) else { return false };
        let is_coming = |now: &Partition| {
            now.leader.is_some() && now.adding.contains(&self.me) && !now.isr.contains(&self.me) && !now.elr.contains(&self.me)
        };
        topic.partition(tp.partition).is_some_and(is_coming) && TopicConfig::read(&wanted.layers, &topic.settings).compact
    }

    /// Gives a folder a name that no partition has, and says so.
    pub(super) fn set_aside(&self, folder: &std::path::Path) -> Result<(), LogError> {
        self.notices.add(&Notice::SetAside { folder: set_stray_aside(folder)? });
        Ok(())
    }

    /// Says which logs end before what was committed in them. Returns those of which no power cut explains that. The others have lost no more
    /// than any replica may have, and their marks are lowered at once: the next start does not know of the power cut.
    pub(super) fn find_short(&self, image: &ClusterImage, noted: &Noted, sorted: &Sorted) -> Vec<(TopicId, PartitionIndex)> {
        let (table, mut short, mut marks) = (self.table(), Vec::new(), noted.marks.clone());
        for (tp, committed) in &noted.marks {
            let Some(topic) = image.topic(tp.topic.as_str()) else { continue };
            let opened = table.topic_by_id(topic.id).and_then(|opened| opened.partition(tp.partition.get()));
            let Some(end) = opened.and_then(|opened| opened.with_log(Log::end)).filter(|end| end < committed) else { continue };
            let (folder, committed) = (self.folder.partition(tp), *committed);
            let is_only_copy = topic.partition(tp.partition).is_some_and(|partition| partition.replicas.len() == 1);
            self.notices.add(&if is_only_copy {
                Notice::Lost { folder, end, committed }
            } else {
                Notice::Short { folder, end, committed }
            });
            if end < noted.whole_to(tp) || sorted.missing.contains(tp) {
                short.push((topic.id, tp.partition));
            } else {
                marks.insert(tp.clone(), end);
            }
        }
        if marks != noted.marks {
            // What cannot be written now is tried again within seconds.
            let _ = self.folder.write_checkpoint(Checkpoint::HighWatermark, &marks);
        }
        short
    }
}

/// What [`Partitions::sort_out`] leaves.
pub(super) struct Sorted {
    /// The partitions whose folders are left.
    pub(super) here: BTreeSet<TopicPartition>,
    /// Those that were noted, are to be here, and have no folder at all.
    pub(super) missing: BTreeSet<TopicPartition>,
}

/// Whether a folder that is not to be served was a partition here, which went while the node was away. Any other is somebody's copy, or the
/// sign of an accident. `removed` are topics that are known to be deleted.
fn was_deleted(found: &FoundPartition, image: &ClusterImage, noted: &Noted, removed: &BTreeSet<TopicId>) -> bool {
    let (has_died, is_removed) = (noted.shutdown != Shutdown::Clean, found.topic_id.is_some_and(|id| removed.contains(&id)));
    // Nobody deletes anything while the only node is away, but it may have died amid that.
    if image.brokers().len() == 1 {
        return has_died && is_removed;
    }
    let now = image.topic(found.tp.topic.as_str());
    let same = now.filter(|topic| found.topic_id.is_none_or(|id| id == topic.id)).and_then(|topic| topic.partition(found.tp.partition));
    // A partition of one replica is hardly moved while its node is away, and this may be that replica, in the wrong node's hands.
    let has_gone = is_removed || same.is_some_and(|partition| 1 < partition.replicas.len());
    // Notes know a name alone, which may be that of the topic that has it now. Only a clean stop has noted the newest partitions, too.
    if noted.marks.contains_key(&found.tp) { has_gone || now.is_none() } else { has_died && has_gone }
}
