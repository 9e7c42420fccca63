//! Offsets that open transactions have brought to a group (KIP-98, KIP-447): they count when their transaction is committed, by where they stand
//! in the log, and go when it is aborted. Owns what waits for which producer; must never know who coordinates a transaction.

use std::collections::BTreeMap;

use super::event::AppendId;
use super::offsets::{Committed, Offsets};
use super::record::Record;
use super::state::Group;
use crate::types::TopicPartition;

/// Offsets of one group in open transactions.
#[derive(Debug, Default)]
pub(super) struct Staged {
    /// Oldest first. A producer has several for one partition only while its last one is on its way into the log.
    waiting: BTreeMap<TopicPartition, Vec<Waiting>>,
}

#[derive(Debug)]
struct Waiting {
    producer_id: i64,
    append: AppendId,
    committed: Committed,
}

impl Staged {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Whether a transaction may yet change the offset of that partition.
    pub(super) fn touches(&self, at: &TopicPartition) -> bool {
        self.waiting.contains_key(at)
    }

    /// The partitions that transactions may yet change.
    pub(super) fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.waiting.keys()
    }

    /// What they may bring.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&TopicPartition, &Committed)> {
        self.waiting.iter().flat_map(|(at, waiting)| waiting.iter().map(move |one| (at, &one.committed)))
    }

    /// The offset of that partition was forgotten by a later record: what was staged before goes with it.
    pub(super) fn forget(&mut self, at: &TopicPartition, before: AppendId) {
        self.retain(at, |waiting| before < waiting.append);
    }

    fn put(&mut self, at: TopicPartition, producer_id: i64, append: AppendId, committed: Committed) {
        let waiting = self.waiting.entry(at).or_default();
        // A commit may name a partition any number of times: the last counts, as it does for who reads the log.
        waiting.pop_if(|last| last.producer_id == producer_id && last.append == append);
        waiting.push(Waiting { producer_id, append, committed });
    }

    /// The append is committed: earlier ones of the transaction for the same partition have no say any more.
    fn settle(&mut self, at: &TopicPartition, producer_id: i64, append: AppendId) {
        self.retain(at, |waiting| waiting.producer_id != producer_id || append <= waiting.append);
    }

    /// The append did not happen.
    fn take_back(&mut self, at: &TopicPartition, append: AppendId) {
        self.retain(at, |waiting| waiting.append != append);
    }

    fn retain(&mut self, at: &TopicPartition, stays: impl FnMut(&Waiting) -> bool) {
        let Some(waiting) = self.waiting.get_mut(at) else { return };
        waiting.retain(stays);
        if waiting.is_empty() {
            self.waiting.remove(at);
        }
    }

    /// Takes out what that producer staged before its marker, and says whether there is more of it behind.
    fn take(&mut self, producer_id: i64, marker: AppendId) -> (Vec<(TopicPartition, AppendId, Committed)>, bool) {
        let (mut taken, mut more) = (Vec::new(), false);
        self.waiting.retain(|at, waiting| {
            for ended in waiting.extract_if(.., |waiting| waiting.producer_id == producer_id && waiting.append < marker) {
                taken.push((at.clone(), ended.append, ended.committed));
            }
            more |= waiting.iter().any(|waiting| waiting.producer_id == producer_id);
            !waiting.is_empty()
        });
        (taken, more)
    }
}

impl Group {
    /// Offsets of a transaction are on their way into the log. From now on nobody may take the present ones for the last word.
    pub(super) fn stage(&mut self, producer_id: i64, append: AppendId, records: &[Record]) {
        for record in records {
            if let Record::Offset(_, at, Some(committed)) = record {
                self.offsets.staged.put(at.clone(), producer_id, append, committed.clone());
            }
        }
    }

    /// They are in the log.
    pub(super) fn staged(&mut self, producer_id: i64, append: AppendId, records: &[Record]) {
        for record in records {
            if let Record::Offset(_, at, _) = record {
                self.offsets.staged.settle(at, producer_id, append);
            }
        }
    }

    /// They are not in the log, and will not be.
    pub(super) fn not_staged(&mut self, append: AppendId, records: &[Record]) {
        for record in records {
            if let Record::Offset(_, at, _) = record {
                self.offsets.staged.take_back(at, append);
            }
        }
    }

    /// A producer's transaction has ended. Returns whether it has staged more behind the marker.
    pub(super) fn end_transaction(&mut self, producer_id: i64, commits: bool, marker: AppendId) -> bool {
        let (ended, more) = self.offsets.staged.take(producer_id, marker);
        for (at, append, committed) in ended.into_iter().filter(|_| commits) {
            self.is_written |= self.offsets.set_if_newer(&at, committed, append);
        }
        more
    }
}

impl Offsets {
    /// Keeps an offset unless a later record of the log has set another. Returns whether it did.
    fn set_if_newer(&mut self, at: &TopicPartition, committed: Committed, append: AppendId) -> bool {
        let is_newer = self.set_by(at).is_none_or(|known| known < append);
        if is_newer {
            self.set(at, Some(committed), append);
        }
        is_newer
    }
}
