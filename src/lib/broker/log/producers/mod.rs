//! A partition's producer state: sequences, epochs and open transactions, like Kafka's
//! `ProducerStateManager`.
//!
//! The same batches produce the same state on every replica and after every restart, except for
//! entries that expire or exceed the memory budget.

mod budget;
pub(super) mod proof;
pub(super) mod replay;
pub(super) mod snapshot;
pub(super) mod verification;

use std::collections::{BTreeMap, VecDeque};

use crate::broker::log::AppendError;
use crate::broker::log::segment::index::AbortedTxn;
use crate::protocol::records::{BatchHeader, ControlType};
use crate::types::limits::PRODUCER_BATCHES_KEPT;
use crate::types::{Offset, RecordCount, Sequence, WallMs};
use budget::{EntryCount, LimitEvent, Usage};
use verification::Verification;

/// How soon Kafka forgets a producer whose timestamps have expired
/// (`producer.id.expiration.check.interval.ms`).
pub(in crate::broker::log) const KAFKA_EXPIRY_INTERVAL_MS: i64 = 600_000;

/// The state of all unexpired producers of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::broker::log) struct Producers {
    pub(in crate::broker::log) entries: BTreeMap<i64, Producer>,
    /// Maps the first offset of each open transaction to its producer id.
    ongoing: BTreeMap<Offset, i64>,
    /// Maps the first offset of each ended transaction to its marker's offset, until the marker is
    /// below the high watermark.
    ended: BTreeMap<Offset, Offset>,
    counted: EntryCount,
}

/// The state of one producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::broker::log) struct Producer {
    pub(in crate::broker::log) epoch: i16,
    pub(in crate::broker::log) coordinator_epoch: i32,
    pub(in crate::broker::log) last_timestamp: i64,
    pub(in crate::broker::log) txn_first: Option<Offset>,
    /// The latest batches, oldest first.
    pub(in crate::broker::log) batches: VecDeque<SequencedBatch>,
    /// Since when it has been idle, by the broker's clock. Not stored in snapshots.
    pub(in crate::broker::log) idle_since: Option<WallMs>,
}

/// A recent batch, kept to recognize a retry of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broker::log) struct SequencedBatch {
    pub(in crate::broker::log) last_sequence: i32,
    pub(in crate::broker::log) last: Offset,
    pub(in crate::broker::log) offset_delta: i32,
    pub(in crate::broker::log) timestamp: i64,
}

impl SequencedBatch {
    fn first_sequence(&self) -> i32 {
        Sequence::new(self.last_sequence).map_or(-1, |last| last.plus(-self.offset_delta).get())
    }

    pub(in crate::broker::log) fn first(&self) -> Offset {
        self.last + RecordCount::new(-i64::from(self.offset_delta))
    }
}

/// A summary of one producer's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerView {
    /// The producer id.
    pub id: i64,
    /// The current producer epoch.
    pub epoch: i16,
    /// The last sequence in that epoch, or −1.
    pub last_sequence: i32,
    /// The largest timestamp of its last batch.
    pub last_timestamp: i64,
    /// The coordinator epoch of its last marker, or −1.
    pub coordinator_epoch: i32,
    /// The first offset of its open transaction.
    pub txn_first: Option<Offset>,
}

/// The contents of a transaction marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker {
    /// Commit or abort.
    pub control: ControlType,
    /// The epoch of the coordinator that wrote it.
    pub coordinator_epoch: i32,
}

/// The source of a batch, which decides how it is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broker::log) enum Origin {
    /// A client. Epochs and sequences are checked.
    Client,
    /// A group or transaction coordinator on this broker. Only epochs are checked.
    Coordinator,
    /// The leader, or a replay of this log. The batch was checked when it was first appended.
    Replication,
}

/// The evidence that a batch's transaction exists.
#[derive(Clone, Copy, Debug)]
pub(in crate::broker::log) enum TxnEvidence<'a> {
    /// No evidence is needed.
    Trusted,
    /// The transaction must be open in this log, unless its coordinator has verified it (`Some`).
    OpenOrVerified(Option<&'a Verification>),
    /// The batch is a marker whose epoch must be higher than that of the transaction's records.
    RaisedEpoch,
}

/// The result of checking a valid batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broker::log) enum Verdict {
    /// The batch is new.
    Append,
    /// The batch is a retry of this one.
    Duplicate(SequencedBatch),
}

impl Producers {
    /// Checks whether a batch may be appended, without changing any state.
    pub(in crate::broker::log) fn check(
        &self,
        batch: &BatchHeader,
        marker: Option<Marker>,
        origin: Origin,
        known: TxnEvidence<'_>,
    ) -> Result<Verdict, AppendError> {
        if batch.producer_id < 0 || origin == Origin::Replication {
            return Ok(Verdict::Append);
        }
        let producer = self.entries.get(&batch.producer_id);
        if let (Origin::Client, Some(known)) =
            (origin, producer.and_then(|producer| producer.find(batch)))
        {
            return Ok(Verdict::Duplicate(*known));
        }
        self.check_epoch(batch.producer_id, batch.producer_epoch)?;
        match (marker, producer) {
            (Some(marker), Some(producer)) => producer.check_marker(batch, marker, known)?,
            (Some(_), None) => (),
            (None, producer) => Producer::check_data(producer, batch, origin, known)?,
        }
        Ok(Verdict::Append)
    }

    pub(in crate::broker::log) fn is_in_sequence(&self, batch: &BatchHeader) -> bool {
        self.entries.get(&batch.producer_id).is_some_and(|producer| {
            producer.find(batch).is_some() || producer.check_sequence(batch).is_ok()
        })
    }

    /// Returns whether a sequence gap before this batch may be the result of compaction.
    ///
    /// Compaction keeps a producer's last batch only while the producer is known. A replica that
    /// fetches the log later may therefore learn an outdated sequence from an earlier batch. The
    /// gap is accepted only if Kafka would have expired the producer and accepted any sequence. Old
    /// timestamps alone are not enough: a mirror has them too, and must not overtake one of its
    /// rejected batches.
    pub(in crate::broker::log) fn may_have_compacted_gap(
        &self,
        batch: &BatchHeader,
        now: WallMs,
        expiry_ms: i64,
    ) -> bool {
        self.entries.get(&batch.producer_id).is_some_and(|producer| {
            let is_ahead = batch.producer_epoch > producer.epoch
                || Sequence::wrapped(producer.last_sequence())
                    .is_before(Sequence::wrapped(batch.base_sequence));
            let is_plain = producer.txn_first.is_none() && !batch.attributes.is_transactional();
            let is_idle = producer
                .idle_since
                .is_some_and(|since| now.0.saturating_sub(since.0) >= KAFKA_EXPIRY_INTERVAL_MS);
            is_ahead
                && is_plain
                && is_idle
                && now.0.saturating_sub(producer.last_timestamp) >= expiry_ms
        })
    }

    /// Returns the last offset of an earlier batch that has this batch's base sequence and belongs
    /// to an ended transaction.
    pub(in crate::broker::log) fn ended_with_sequence(
        &self,
        batch: &BatchHeader,
    ) -> Option<Offset> {
        let producer = self.transactional_producer(batch)?;
        let known = producer.batches.iter().find(|known| {
            batch.base_sequence >= 0 && known.first_sequence() == batch.base_sequence
        })?;
        producer.txn_first.is_none_or(|first| known.last < first).then_some(known.last)
    }

    /// Returns the last offset that this transactional batch's producer wrote, if that transaction
    /// has ended.
    pub(in crate::broker::log) fn ended_last(&self, batch: &BatchHeader) -> Option<Offset> {
        let producer =
            self.transactional_producer(batch).filter(|producer| producer.txn_first.is_none())?;
        producer.batches.back().map(|known| known.last)
    }

    /// Returns the producer of a transactional batch, if its epoch matches.
    fn transactional_producer(&self, batch: &BatchHeader) -> Option<&Producer> {
        let id = batch.attributes.is_transactional().then_some(batch.producer_id)?;
        self.entries.get(&id).filter(|producer| producer.epoch == batch.producer_epoch)
    }

    /// Returns whether the producer has an open transaction in that epoch.
    pub(in crate::broker::log) fn is_open(&self, producer_id: i64, epoch: i16) -> bool {
        self.entries
            .get(&producer_id)
            .is_some_and(|producer| producer.txn_first.is_some() && producer.epoch == epoch)
    }

    /// Rejects a producer that was fenced by a newer epoch.
    pub(in crate::broker::log) fn check_epoch(
        &self,
        producer_id: i64,
        epoch: i16,
    ) -> Result<(), AppendError> {
        match self.entries.get(&producer_id) {
            Some(producer) if epoch < producer.epoch => {
                Err(AppendError::OldProducerEpoch { producer_id, epoch, current: producer.epoch })
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Updates the state for an appended batch. If the batch is an abort marker, returns the
    /// aborted transaction.
    pub(in crate::broker::log) fn apply(
        &mut self,
        batch: &BatchHeader,
        marker: Option<Marker>,
    ) -> Option<AbortedTxn> {
        if batch.producer_id < 0 {
            return None;
        }
        let first = Offset::new(batch.base_offset)?;
        let last = Offset::new(batch.last_offset())?;
        let producer = match self.entries.get_mut(&batch.producer_id) {
            Some(producer) => producer,
            None => {
                if Usage::current().must_evict(self.entries.len()) {
                    self.evict_oldest();
                }
                self.counted.set(self.entries.len() + 1);
                self.entries
                    .entry(batch.producer_id)
                    .or_insert_with(|| Producer::new(batch.producer_epoch))
            }
        };

        if batch.producer_epoch > producer.epoch {
            producer.epoch = batch.producer_epoch;
            producer.batches.clear();
        }
        producer.last_timestamp = batch.max_timestamp;
        producer.idle_since = None;

        let Some(marker) = marker else {
            if !batch.attributes.is_control() {
                producer.push(batch, last);
                if producer.txn_first.is_none() && batch.attributes.is_transactional() {
                    producer.txn_first = Some(first);
                    self.ongoing.insert(first, batch.producer_id);
                }
            }
            return None;
        };

        producer.coordinator_epoch = marker.coordinator_epoch;
        let txn_first = producer.txn_first.take()?;
        self.ongoing.remove(&txn_first);
        self.ended.insert(txn_first, last);
        let last_stable =
            self.ongoing.first_key_value().map_or(last.next(), |(offset, _)| *offset).get();
        (marker.control == ControlType::Abort).then_some(AbortedTxn {
            producer_id: batch.producer_id,
            first: txn_first.get(),
            last: last.get(),
            last_stable,
        })
    }

    /// Returns the first offset of the oldest transaction that has no marker below the high
    /// watermark.
    pub(in crate::broker::log) fn first_unstable(&self, high_watermark: Offset) -> Option<Offset> {
        let ended = self
            .ended
            .iter()
            .find(|(_, marker)| **marker >= high_watermark)
            .map(|(first, _)| *first);
        let ongoing = self.ongoing.first_key_value().map(|(first, _)| *first);
        ended.into_iter().chain(ongoing).min()
    }

    /// Returns whether any known producer has a transaction marker in this log.
    pub(in crate::broker::log) fn have_markers(&self) -> bool {
        self.entries.values().any(|producer| producer.coordinator_epoch >= 0)
    }

    /// Drops the oldest ended transactions whose markers are below the high watermark.
    pub(in crate::broker::log) fn settle(&mut self, high_watermark: Offset) {
        // Stop at the first unstable one. Later ones cannot affect the last stable offset before it
        // does.
        while let Some(first) =
            self.ended.first_entry().filter(|first| *first.get() < high_watermark)
        {
            first.remove();
        }
    }

    /// Expires producers that have been idle for the expiry time and have no open transaction.
    ///
    /// Idle time starts at the first call after a producer's last append. Kafka uses record
    /// timestamps instead, which expires an active producer that copies old records, so that its
    /// retries are stored twice.
    pub(in crate::broker::log) fn expire(&mut self, now: WallMs, configured_ms: i64) {
        let expiry_ms = Usage::current().expiry_ms(configured_ms);
        let count_before = self.entries.len();
        self.entries.retain(|_, producer| {
            // One pass starts the idle time and expires, because the scan blocks appends.
            let since = *producer.idle_since.get_or_insert(now);
            producer.txn_first.is_some() || now.0.saturating_sub(since.0) < expiry_ms
        });
        self.counted.set(self.entries.len());
        if expiry_ms < configured_ms && self.entries.len() < count_before {
            LimitEvent::ExpiredEarly.log();
        }
    }

    /// Evicts the eighth of the producers that wrote least recently, except those with an open
    /// transaction. Evicting many keeps this rare. It orders them by offset, which is the same on
    /// every replica.
    fn evict_oldest(&mut self) {
        let last = |producer: &Producer| producer.batches.back().map(|batch| batch.last);
        let mut ends: Vec<_> = self.entries.values().map(last).collect();
        let (_, newest_evicted, _) = ends.select_nth_unstable(self.entries.len() / 8);
        self.entries
            .retain(|_, producer| producer.txn_first.is_some() || last(producer) > *newest_evicted);
        LimitEvent::Evicted.log();
    }

    /// Drops the idempotent producers whose last batch is below `offset`. Transactional ones stay.
    pub(in crate::broker::log) fn forget_before(&mut self, offset: Offset) {
        self.entries.retain(|_, producer| {
            let is_transactional = producer.txn_first.is_some() || producer.coordinator_epoch >= 0;
            is_transactional || producer.batches.back().is_none_or(|batch| batch.last >= offset)
        });
        self.counted.set(self.entries.len());
    }

    /// Adds a producer from a snapshot.
    pub(in crate::broker::log) fn insert(&mut self, id: i64, producer: Producer) {
        if let Some(first) = producer.txn_first {
            self.ongoing.insert(first, id);
        }
        self.entries.insert(id, producer);
        self.counted.set(self.entries.len());
    }

    /// Returns all producers, ordered by id.
    pub(in crate::broker::log) fn views(&self) -> impl Iterator<Item = ProducerView> + '_ {
        self.entries.iter().map(|(id, producer)| ProducerView {
            id: *id,
            epoch: producer.epoch,
            last_sequence: producer.last_sequence(),
            last_timestamp: producer.last_timestamp,
            coordinator_epoch: producer.coordinator_epoch,
            txn_first: producer.txn_first,
        })
    }
}

impl Producer {
    fn new(epoch: i16) -> Producer {
        Producer {
            epoch,
            coordinator_epoch: -1,
            last_timestamp: -1,
            txn_first: None,
            batches: VecDeque::new(),
            idle_since: None,
        }
    }

    fn last_sequence(&self) -> i32 {
        self.batches.back().map_or(-1, |batch| batch.last_sequence)
    }

    fn find(&self, batch: &BatchHeader) -> Option<&SequencedBatch> {
        let same = |known: &&SequencedBatch| {
            known.first_sequence() == batch.base_sequence
                && known.last_sequence == batch.last_sequence()
        };
        if self.epoch == batch.producer_epoch { self.batches.iter().find(same) } else { None }
    }

    /// Checks a marker like Kafka's `ProducerAppendInfo.appendEndTxnMarker`.
    ///
    /// A coordinator resends a marker if the response was lost. A marker with its transaction's own
    /// epoch is always accepted again. One with a bumped epoch is accepted again only if no new
    /// transaction is open.
    fn check_marker(
        &self,
        batch: &BatchHeader,
        marker: Marker,
        evidence: TxnEvidence<'_>,
    ) -> Result<(), AppendError> {
        let producer_id = batch.producer_id;
        let epoch = batch.producer_epoch;
        if matches!(evidence, TxnEvidence::RaisedEpoch)
            && epoch == self.epoch
            && self.txn_first.is_some()
        {
            return Err(AppendError::MarkerTooLate { producer_id, epoch });
        }
        if marker.coordinator_epoch < self.coordinator_epoch {
            return Err(AppendError::OldCoordinatorEpoch {
                epoch: marker.coordinator_epoch,
                current: self.coordinator_epoch,
            });
        }
        Ok(())
    }

    /// Checks a data batch against its producer's state, which is `None` for an unknown producer.
    fn check_data(
        producer: Option<&Producer>,
        batch: &BatchHeader,
        origin: Origin,
        evidence: TxnEvidence<'_>,
    ) -> Result<(), AppendError> {
        let producer_id = batch.producer_id;
        let is_open = producer.is_some_and(|producer| {
            producer.txn_first.is_some() && producer.epoch == batch.producer_epoch
        });
        let verified = match evidence {
            TxnEvidence::OpenOrVerified(None)
                if batch.attributes.is_transactional() && !is_open =>
            {
                return Err(AppendError::NoTransaction { producer_id });
            }
            TxnEvidence::OpenOrVerified(verified) => verified,
            TxnEvidence::Trusted | TxnEvidence::RaisedEpoch => None,
        };

        if origin == Origin::Client {
            let overtakes = verified.is_some_and(|verified| {
                verified.lowest_sequence.is_before(Sequence::wrapped(batch.base_sequence))
                    || (verified.begins_at_zero && producer.is_none() && batch.base_sequence != 0)
            });
            if overtakes {
                return Err(AppendError::OutOfOrderSequence {
                    producer_id,
                    sequence: batch.base_sequence,
                    last_sequence: -1,
                });
            }
            // An unknown producer's earlier records may all be deleted, so any sequence is
            // accepted.
            if let Some(producer) = producer {
                producer.check_sequence(batch)?;
            }
        }

        if producer.is_some_and(|producer| producer.txn_first.is_some())
            && !batch.attributes.is_transactional()
        {
            return Err(AppendError::TransactionOpen { producer_id });
        }
        Ok(())
    }

    /// Kafka's `ProducerAppendInfo.checkSequence`.
    fn check_sequence(&self, batch: &BatchHeader) -> Result<(), AppendError> {
        let last_sequence =
            if self.epoch == batch.producer_epoch { self.last_sequence() } else { -1 };
        let next = Sequence::new(last_sequence).map_or(0, |last| last.plus(1).get());
        if batch.base_sequence == next {
            return Ok(());
        }
        Err(AppendError::OutOfOrderSequence {
            producer_id: batch.producer_id,
            sequence: batch.base_sequence,
            last_sequence,
        })
    }

    fn push(&mut self, batch: &BatchHeader, last: Offset) {
        if self.batches.len() >= PRODUCER_BATCHES_KEPT {
            self.batches.pop_front();
        }
        self.batches.push_back(SequencedBatch {
            last_sequence: batch.last_sequence(),
            last,
            offset_delta: batch.last_offset_delta,
            timestamp: batch.max_timestamp,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::records::Attributes;
    use crate::types::limits::PRODUCERS_PER_PARTITION_MAX;

    #[test]
    fn oldest_producers_are_evicted_at_the_limit() {
        let batch = |number: i64| BatchHeader {
            base_offset: number,
            batch_len: 0,
            leader_epoch: 0,
            crc: 0,
            // The first one's transaction stays open.
            attributes: Attributes::from_bits(if number == 0 { 1 << 4 } else { 0 }),
            last_offset_delta: 0,
            base_timestamp: 0,
            max_timestamp: 0,
            producer_id: number,
            producer_epoch: 0,
            base_sequence: 0,
            records_count: 1,
        };
        let mut producers = Producers::default();
        for number in 0..=PRODUCERS_PER_PARTITION_MAX as i64 {
            producers.apply(&batch(number), None);
        }
        assert!(producers.entries.len() < PRODUCERS_PER_PARTITION_MAX);
        let known = |number: i64| producers.entries.contains_key(&number);
        let newest = PRODUCERS_PER_PARTITION_MAX as i64;
        assert_eq!(
            [known(0), known(1), known(newest / 4), known(newest)],
            [true, false, true, true]
        );
    }
}
