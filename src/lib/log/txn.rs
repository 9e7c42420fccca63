//! What batches of transactions have to show before they are appended (KIP-98, KIP-890, KIP-1228). Owns which producers' transactions are being
//! asked about; must never know how their coordinator is asked.
//!
//! The first batch that a transaction brings to a partition is appended only when the transaction's coordinator has said that the partition
//! is part of it: else nobody would ever write the marker that ends it there, and readers of committed records would stand still for good. A
//! guard lies between question and append. A marker takes it away, so a "yes" from before that marker opens nothing behind it.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{AppendError, Log, ValidBatch};
use crate::types::limits::PRODUCERS_PER_PARTITION_MAX;
use crate::types::{Sequence, WallMs};
use crate::wire::records::{BatchHeader, ControlType, ProducerStamp, control_batch};

/// The end of a transaction, as its coordinator wants it written to a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndTxn {
    /// Whose transaction.
    pub producer_id: i64,
    /// The producer's epoch; with `epoch_is_raised` the one that it goes on with.
    pub producer_epoch: i16,
    /// Whether its records count.
    pub commits: bool,
    /// Epoch of the coordinator: how often the partition that holds the transaction has changed its leader.
    pub coordinator_epoch: i32,
    /// Whether the coordinator raises the epoch for each transaction (`transaction.version` 2): an epoch under which the producer has a
    /// transaction open cannot be the one that ends it, then.
    pub epoch_is_raised: bool,
}

impl EndTxn {
    /// Abort or commit.
    pub fn control(&self) -> ControlType {
        if self.commits { ControlType::Commit } else { ControlType::Abort }
    }
}

impl ValidBatch {
    /// The marker that ends a transaction.
    pub fn marker(end: &EndTxn, now: WallMs) -> ValidBatch {
        let producer = ProducerStamp { id: end.producer_id, epoch: end.producer_epoch, base_sequence: -1 };
        let bytes = Bytes::from(control_batch(end.control(), end.coordinator_epoch, producer, now.0));
        let proof = if end.epoch_is_raised { TxnProof::RaisedEpoch } else { TxnProof::Trusted };
        ValidBatch { proof, ..ValidBatch::trusted(bytes).expect("a marker is a batch") }
    }
}

/// What shows that a transactional batch belongs to a transaction which its coordinator knows of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TxnProof {
    /// Who made it.
    #[default]
    Trusted,
    /// This log: the producer must have the transaction open here.
    OpenHere,
    /// The coordinator was asked under this guard, and said yes.
    Verified(VerificationGuard),
    /// Of a marker: its epoch is greater than that of the records which it ends.
    RaisedEpoch,
}

/// Names one time of asking, in one log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerificationGuard(u64);

/// The transactions that are being asked about, by producer.
#[derive(Debug, Default)]
pub(super) struct Verifications {
    asked: BTreeMap<i64, Verification>,
    /// Never starts over while the log is open, so that no guard is ever given twice.
    last_guard: u64,
}

/// One of them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Verification {
    guard: VerificationGuard,
    epoch: i16,
    /// Batches are lined up: none may overtake an earlier one that found no coordinator.
    pub(super) lowest_sequence: Sequence,
    /// The producer's epoch grows with each transaction, so its first batch here has sequence 0 in any case.
    pub(super) begins_at_zero: bool,
    at: WallMs,
}

impl Verifications {
    fn ask(&mut self, by: ProducerStamp, begins_at_zero: bool, now: WallMs) -> VerificationGuard {
        if PRODUCERS_PER_PARTITION_MAX <= self.asked.len() && !self.asked.contains_key(&by.id) {
            self.forget_oldest();
        }
        let last_guard = &mut self.last_guard;
        let known = self.asked.entry(by.id).or_insert_with(|| {
            *last_guard += 1;
            let (guard, lowest_sequence) = (VerificationGuard(*last_guard), Sequence::wrapped(by.base_sequence));
            Verification { guard, epoch: by.epoch, lowest_sequence, begins_at_zero, at: now }
        });
        let sequence = Sequence::wrapped(by.base_sequence);
        if known.epoch < by.epoch || (known.epoch == by.epoch && sequence.is_before(known.lowest_sequence)) {
            (known.epoch, known.lowest_sequence) = (by.epoch, sequence);
        }
        known.guard
    }

    /// What is known of a producer, if it was asked about under that guard and nothing came of it yet.
    pub(super) fn under(&self, producer_id: i64, guard: VerificationGuard) -> Option<&Verification> {
        self.asked.get(&producer_id).filter(|known| known.guard == guard)
    }

    /// A transactional batch of the producer was appended: its transaction is open here, or over. But where the epoch grows with each
    /// transaction, a marker has that of the next one: a producer need not wait for it before it begins, and may be asked about already.
    pub(super) fn settle(&mut self, batch: &BatchHeader) {
        if self.asked.is_empty() || !batch.attributes.is_transactional() {
            return;
        }
        let is_of_the_one_before =
            |known: &Verification| batch.attributes.is_control() && known.begins_at_zero && batch.producer_epoch <= known.epoch;
        if !self.asked.get(&batch.producer_id).is_some_and(is_of_the_one_before) {
            self.asked.remove(&batch.producer_id);
        }
    }

    /// Forgets one in eight at least, those that were asked about longest ago: questions that find no coordinator stay, and a client may bring
    /// a new producer with each of them.
    fn forget_oldest(&mut self) {
        let kept_max = PRODUCERS_PER_PARTITION_MAX as u64 / 8 * 7;
        let forgotten = self.last_guard.saturating_sub(kept_max);
        self.asked.retain(|_, known| forgotten < known.guard.0);
    }

    /// Forgets what was asked long ago: the producer has not come back.
    pub(super) fn expire(&mut self, now: WallMs, expiry_ms: i64) {
        self.asked.retain(|_, known| now.0.saturating_sub(known.at.0) < expiry_ms);
    }

    /// Forgets all of them.
    pub(super) fn clear(&mut self) {
        self.asked.clear();
    }
}

impl Log {
    /// What a producer has to show before its batch is appended: nothing but the log where its transaction is open here, else its coordinator's
    /// word, which is about to be asked for under a guard. With `begins_at_zero` the producer's epoch grows with each transaction. Refuses a
    /// producer that is known to be replaced: it need not ask.
    pub fn begin_verification(&mut self, by: ProducerStamp, begins_at_zero: bool, now: WallMs) -> Result<TxnProof, AppendError> {
        self.producers.check_epoch(by.id, by.epoch)?;
        if self.producers.is_open(by.id, by.epoch) {
            return Ok(TxnProof::OpenHere);
        }
        Ok(TxnProof::Verified(self.verifications.ask(by, begins_at_zero, now)))
    }

    /// The coordinator knows of no such transaction: nothing will come of that guard, unless a newer epoch of the producer has asked since. That
    /// one has the same guard, and its transaction may well be known.
    pub fn end_verification(&mut self, by: ProducerStamp, guard: VerificationGuard) {
        if self.verifications.under(by.id, guard).is_some_and(|known| known.epoch <= by.epoch) {
            self.verifications.asked.remove(&by.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_questions_without_answers_has_the_oldest_forgotten() {
        let mut verifications = Verifications::default();
        let ask = |id: usize| ProducerStamp { id: id as i64, epoch: 0, base_sequence: 0 };
        let guards: Vec<_> = (0..=PRODUCERS_PER_PARTITION_MAX).map(|id| verifications.ask(ask(id), false, WallMs(0))).collect();
        assert!(verifications.asked.len() < PRODUCERS_PER_PARTITION_MAX);
        let known = |id: usize| verifications.under(id as i64, guards[id]).is_some();
        assert_eq!([known(0), known(guards.len() / 4), known(guards.len() - 1)], [false, true, true]);
    }
}
