//! *Staged* offsets: the pending offsets of open transactions (KIP-98, KIP-447).
//!
//! They take effect, in log order, when their transaction commits, and are discarded when it
//! aborts.

use std::collections::BTreeMap;

use super::event::AppendId;
use super::offsets::Offsets;
use super::record::{Committed, Record};
use super::state::Group;
use crate::types::TopicPartition;

/// The offsets of one group that belong to open transactions.
#[derive(Debug, Default)]
pub(super) struct StagedOffsets {
    /// Oldest first. A producer has several entries for a partition only while its latest append is
    /// in flight.
    waiting: BTreeMap<TopicPartition, Vec<StagedOffset>>,
}

#[derive(Debug)]
struct StagedOffset {
    producer_id: i64,
    append: AppendId,
    committed: Committed,
}

impl StagedOffsets {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Whether the partition has a staged offset.
    pub(super) fn contains(&self, at: &TopicPartition) -> bool {
        self.waiting.contains_key(at)
    }

    /// Returns the partitions that have staged offsets.
    pub(super) fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.waiting.keys()
    }

    /// Returns all staged offsets.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&TopicPartition, &Committed)> {
        self.waiting
            .iter()
            .flat_map(|(at, waiting)| waiting.iter().map(move |one| (at, &one.committed)))
    }

    /// Drops the offsets of a partition that were staged before its tombstone.
    pub(super) fn drop_before(&mut self, at: &TopicPartition, before: AppendId) {
        self.retain(at, |waiting| waiting.append > before);
    }

    fn put(
        &mut self,
        at: TopicPartition,
        producer_id: i64,
        append: AppendId,
        committed: Committed,
    ) {
        let waiting = self.waiting.entry(at).or_default();
        // If one request repeats a partition, the last offset wins, as it does when the log is
        // replayed.
        waiting.pop_if(|last| last.producer_id == producer_id && last.append == append);
        waiting.push(StagedOffset { producer_id, append, committed });
    }

    /// Drops the producer's earlier offsets for a partition once `append` is committed.
    fn supersede(&mut self, at: &TopicPartition, producer_id: i64, append: AppendId) {
        self.retain(at, |waiting| waiting.producer_id != producer_id || waiting.append >= append);
    }

    /// Drops the offset that a rejected append had staged.
    fn unstage(&mut self, at: &TopicPartition, append: AppendId) {
        self.retain(at, |waiting| waiting.append != append);
    }

    fn retain(&mut self, at: &TopicPartition, keep: impl FnMut(&StagedOffset) -> bool) {
        let Some(waiting) = self.waiting.get_mut(at) else { return };
        waiting.retain(keep);
        if waiting.is_empty() {
            self.waiting.remove(at);
        }
    }

    /// Removes and returns the offsets that a producer staged before its marker. Also returns
    /// whether it has staged any after it.
    fn take(
        &mut self,
        producer_id: i64,
        marker: AppendId,
    ) -> (Vec<(TopicPartition, AppendId, Committed)>, bool) {
        let mut taken = Vec::new();
        let mut more = false;
        for (at, waiting) in &mut self.waiting {
            let is_ended =
                |one: &mut StagedOffset| one.producer_id == producer_id && one.append < marker;
            for ended in waiting.extract_if(.., is_ended) {
                taken.push((at.clone(), ended.append, ended.committed));
            }
            more |= waiting.iter().any(|waiting| waiting.producer_id == producer_id);
        }
        self.waiting.retain(|_, waiting| !waiting.is_empty());
        (taken, more)
    }
}

impl Group {
    /// Stages the offsets of an in-flight transactional append. Their partitions count as unstable
    /// from now on.
    pub(super) fn stage(&mut self, producer_id: i64, append: AppendId, records: &[Record]) {
        for record in records {
            if let Record::Offset(_, at, Some(committed)) = record {
                self.offsets.staged.put(at.clone(), producer_id, append, committed.clone());
            }
        }
    }

    /// Handles the commit of a transactional append. Its offsets stay staged until the marker.
    pub(super) fn on_staged_committed(
        &mut self,
        producer_id: i64,
        append: AppendId,
        records: &[Record],
    ) {
        for record in records {
            if let Record::Offset(_, at, _) = record {
                self.offsets.staged.supersede(at, producer_id, append);
            }
        }
    }

    /// Handles the rejection of a transactional append.
    pub(super) fn on_staged_rejected(&mut self, append: AppendId, records: &[Record]) {
        for record in records {
            if let Record::Offset(_, at, _) = record {
                self.offsets.staged.unstage(at, append);
            }
        }
    }

    /// Applies a transaction marker. Returns whether the producer has staged more offsets after it.
    pub(super) fn end_transaction(
        &mut self,
        producer_id: i64,
        commits: bool,
        marker: AppendId,
    ) -> bool {
        let (ended, more) = self.offsets.staged.take(producer_id, marker);
        if !commits {
            return more;
        }
        for (at, append, committed) in ended {
            let was_set = self.offsets.set_if_newer(&at, committed, append);
            if was_set {
                self.is_written = true;
            }
        }
        more
    }
}

impl Offsets {
    /// Sets an offset unless a later record in the log has already set one. Returns whether it did.
    fn set_if_newer(
        &mut self,
        at: &TopicPartition,
        committed: Committed,
        append: AppendId,
    ) -> bool {
        let is_newer = self.set_by(at).is_none_or(|known| known < append);
        if is_newer {
            self.set(at, Some(committed), append);
        }
        is_newer
    }
}
