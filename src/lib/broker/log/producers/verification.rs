//! Transaction markers, and the verification of a transaction before its first append (KIP-98,
//! KIP-890, KIP-1228).
//!
//! A transaction's first batch in a partition is appended only after the coordinator confirms that
//! the partition is part of the transaction. Otherwise no marker would ever end it there, and
//! `read_committed` consumers would stall forever.
//!
//! A guard links the verification to the append. A marker in between invalidates the guard, so a
//! confirmation cannot reopen an ended transaction.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::proof::{TxnProof, VerificationGuard};
use crate::broker::log::{AppendError, Log, ValidBatch};
use crate::protocol::records::{BatchHeader, ControlType, ProducerStamp, control_batch};
use crate::types::limits::PRODUCERS_PER_PARTITION_MAX;
use crate::types::{Sequence, WallMs};

/// The marker that a coordinator wants written to a partition to end a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndTxn {
    /// The transaction's producer id.
    pub producer_id: i64,
    /// The producer epoch. With `epoch_is_raised`, it is the bumped epoch that the next transaction
    /// uses.
    pub producer_epoch: i16,
    /// `true` to commit, `false` to abort.
    pub commits: bool,
    /// The leader epoch of the `__transaction_state` partition that holds the transaction.
    pub coordinator_epoch: i32,
    /// Whether the coordinator bumps the epoch with each transaction (`transaction.version` 2). If
    /// so, the marker cannot end a transaction that is open in the marker's own epoch.
    pub epoch_is_raised: bool,
}

impl EndTxn {
    /// Returns the marker's control type.
    pub fn control(&self) -> ControlType {
        if self.commits { ControlType::Commit } else { ControlType::Abort }
    }
}

impl ValidBatch {
    /// Builds the marker batch that ends a transaction.
    pub fn marker(end: &EndTxn, now: WallMs) -> ValidBatch {
        let producer =
            ProducerStamp { id: end.producer_id, epoch: end.producer_epoch, base_sequence: -1 };
        let bytes =
            Bytes::from(control_batch(end.control(), end.coordinator_epoch, producer, now.0));
        let proof = if end.epoch_is_raised { TxnProof::RaisedEpoch } else { TxnProof::Trusted };
        ValidBatch { proof, ..ValidBatch::trusted(bytes).expect("the marker is a valid batch") }
    }
}

/// The verifications in progress, by producer id.
#[derive(Debug, Default)]
pub(in crate::broker::log) struct Verifications {
    pending: BTreeMap<i64, Verification>,
    /// Only increases while the log is open, so a guard is never reused.
    last_guard: u64,
}

/// The verification of one producer's transaction.
#[derive(Clone, Copy, Debug)]
pub(in crate::broker::log) struct Verification {
    guard: VerificationGuard,
    epoch: i16,
    /// The lowest base sequence seen. No later batch may overtake an earlier one whose verification
    /// failed with a retriable error.
    pub(in crate::broker::log) lowest_sequence: Sequence,
    /// Whether each transaction has a new producer epoch, so that its first batch must have
    /// sequence 0.
    pub(in crate::broker::log) begins_at_zero: bool,
    started_at: WallMs,
}

impl Verifications {
    fn begin(
        &mut self,
        producer: ProducerStamp,
        begins_at_zero: bool,
        now: WallMs,
    ) -> VerificationGuard {
        if self.pending.len() >= PRODUCERS_PER_PARTITION_MAX
            && !self.pending.contains_key(&producer.id)
        {
            self.evict_oldest();
        }
        let last_guard = &mut self.last_guard;
        let verification = self.pending.entry(producer.id).or_insert_with(|| {
            *last_guard += 1;
            let guard = VerificationGuard(*last_guard);
            let lowest_sequence = Sequence::wrapped(producer.base_sequence);
            Verification {
                guard,
                epoch: producer.epoch,
                lowest_sequence,
                begins_at_zero,
                started_at: now,
            }
        });
        let sequence = Sequence::wrapped(producer.base_sequence);
        if producer.epoch > verification.epoch
            || (verification.epoch == producer.epoch
                && sequence.is_before(verification.lowest_sequence))
        {
            verification.epoch = producer.epoch;
            verification.lowest_sequence = sequence;
        }
        verification.guard
    }

    /// Returns the producer's verification if it is still pending under this guard.
    pub(in crate::broker::log) fn get(
        &self,
        producer_id: i64,
        guard: VerificationGuard,
    ) -> Option<&Verification> {
        self.pending.get(&producer_id).filter(|verification| verification.guard == guard)
    }

    /// Ends the producer's verification after a transactional batch was appended, because the
    /// transaction is now open or ended.
    ///
    /// The exception is a marker with a bumped epoch. The producer may start its next transaction
    /// before that marker is written, so the pending verification belongs to the next transaction
    /// and stays.
    pub(in crate::broker::log) fn settle(&mut self, batch: &BatchHeader) {
        if self.pending.is_empty() || !batch.attributes.is_transactional() {
            return;
        }
        let ends_previous_txn = |verification: &Verification| {
            batch.attributes.is_control()
                && verification.begins_at_zero
                && batch.producer_epoch <= verification.epoch
        };
        if !self.pending.get(&batch.producer_id).is_some_and(ends_previous_txn) {
            self.pending.remove(&batch.producer_id);
        }
    }

    /// Evicts at least the oldest eighth. Verifications that reach no coordinator stay pending, and
    /// a client could use a new producer id for each.
    fn evict_oldest(&mut self) {
        let kept_max = PRODUCERS_PER_PARTITION_MAX as u64 / 8 * 7;
        let newest_evicted = self.last_guard.saturating_sub(kept_max);
        self.pending.retain(|_, verification| verification.guard.0 > newest_evicted);
    }

    /// Drops the verifications that are older than `expiry_ms`.
    pub(in crate::broker::log) fn expire(&mut self, now: WallMs, expiry_ms: i64) {
        self.pending
            .retain(|_, verification| now.0.saturating_sub(verification.started_at.0) < expiry_ms);
    }

    pub(in crate::broker::log) fn clear(&mut self) {
        self.pending.clear();
    }
}

impl Log {
    /// Returns the evidence that a producer's batch needs. That is `TxnProof::OpenHere` if its
    /// transaction is already open, and otherwise a guard under which the caller must query the
    /// coordinator. Fails for a fenced producer.
    ///
    /// Set `begins_at_zero` if each transaction has a new producer epoch.
    pub fn begin_verification(
        &mut self,
        producer: ProducerStamp,
        begins_at_zero: bool,
        now: WallMs,
    ) -> Result<TxnProof, AppendError> {
        self.producers.check_epoch(producer.id, producer.epoch)?;
        if self.producers.is_open(producer.id, producer.epoch) {
            return Ok(TxnProof::OpenHere);
        }
        Ok(TxnProof::Verified(self.verifications.begin(producer, begins_at_zero, now)))
    }

    /// Drops a guard after the coordinator rejected the transaction. It stays if a newer epoch of
    /// the producer shares it, because that epoch's transaction may be valid.
    pub fn end_verification(&mut self, producer: ProducerStamp, guard: VerificationGuard) {
        if self
            .verifications
            .get(producer.id, guard)
            .is_some_and(|verification| verification.epoch <= producer.epoch)
        {
            self.verifications.pending.remove(&producer.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_pending_verifications_are_evicted_at_the_limit() {
        let mut verifications = Verifications::default();
        let ask = |id: usize| ProducerStamp { id: id as i64, epoch: 0, base_sequence: 0 };
        let guards: Vec<_> = (0..=PRODUCERS_PER_PARTITION_MAX)
            .map(|id| verifications.begin(ask(id), false, WallMs(0)))
            .collect();
        assert!(verifications.pending.len() < PRODUCERS_PER_PARTITION_MAX);
        let verification = |id: usize| verifications.get(id as i64, guards[id]).is_some();
        assert_eq!(
            [verification(0), verification(guards.len() / 4), verification(guards.len() - 1)],
            [false, true, true]
        );
    }
}
