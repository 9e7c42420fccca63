//! The send state of one partition, which keeps an idempotent producer's batches in sequence order
//! across retries.
//!
//! Several batches can be in flight. After a failure the partition is *blocked*: the broker rejects
//! the following batches as out of order, and nothing is sent until all have returned. They are
//! then resent in order. If a batch fails permanently and is certainly not in the log, it leaves a
//! gap, and the following batches get new sequences that close it.
//!
//! A batch is *in doubt* if the broker may have appended it. It keeps its sequence until a response
//! settles that. It is also sent alone, because a broker detects duplicates only among the last
//! five batches, and others would evict it.

use std::collections::VecDeque;
use std::sync::Arc;

use super::accumulator::PartitionQueue;
use super::batch::{Batch, Identity};
use crate::client::{ClientError, lock};
use crate::host::Instant;
use crate::types::{BrokerId, Sequence, TopicId};

#[derive(Debug)]
pub(super) struct PartitionSendState {
    pub(super) queue: Arc<PartitionQueue>,
    /// The base sequences of the batches in flight.
    in_flight: Vec<Sequence>,
    /// Whether the last batch sent was in doubt.
    last_was_in_doubt: bool,
    /// The broker that the last batch was sent to.
    sent_to: Option<BrokerId>,
    /// The batches to resend, in sequence order.
    retries: VecDeque<Batch>,
    next_sequence: Sequence,
    /// The producer id that the leader has just accepted. It is cleared after a pause or a failure,
    /// because producer state can expire and the topic can be recreated.
    accepted_id: Option<i64>,
    /// The sequence after the last acknowledged record of the current producer id.
    acknowledged_end: Option<Sequence>,
    is_blocked: bool,
    /// The start of the gap that failed batches have left.
    gap_start: Option<Sequence>,
    pub(super) last_sent: Option<Instant>,
    pub(super) last_acknowledged: Option<Instant>,
    /// Since when batches have been failing without any acknowledgement.
    pub(super) failing_since: Option<Instant>,
    /// Also reported for batches that time out while queued behind the failed one.
    pub(super) last_error: Option<ClientError>,
    pub(super) backoff_until: Option<Instant>,
    /// Since when the topic or partition has been missing from the metadata.
    pub(super) missing_since: Option<Instant>,
    /// The error that stopped a gapless producer's partition, and the topic id that was pinned at
    /// the time.
    stopped_by: Option<(ClientError, Option<TopicId>)>,
}

impl PartitionSendState {
    pub(super) fn new(queue: Arc<PartitionQueue>) -> PartitionSendState {
        PartitionSendState {
            queue,
            in_flight: Vec::new(),
            last_was_in_doubt: false,
            sent_to: None,
            retries: VecDeque::new(),
            next_sequence: Sequence::ZERO,
            accepted_id: None,
            acknowledged_end: None,
            is_blocked: false,
            gap_start: None,
            last_sent: None,
            last_acknowledged: None,
            failing_since: None,
            last_error: None,
            backoff_until: None,
            missing_since: None,
            stopped_by: None,
        }
    }

    /// Returns whether the partition has been missing for longer than a script usually takes to
    /// delete and create its topic.
    pub(super) fn stays_missing(&self, now: Instant) -> bool {
        self.missing_since.is_some_and(|since| now.duration_since(since).as_secs() >= 1)
    }

    /// Returns the topic id that the writer has pinned.
    pub(super) fn pinned(&self) -> Option<TopicId> {
        *lock(&self.queue.pinned)
    }

    /// Stops the partition. The first error is kept.
    pub(super) fn stop(&mut self, error: &ClientError) {
        if self.stopped_by().is_none() {
            self.stopped_by = Some((error.duplicate(), self.pinned()));
        }
    }

    /// Returns the error that stopped the partition. It does not apply once a different topic id is
    /// pinned.
    pub(super) fn stopped_by(&self) -> Option<&ClientError> {
        self.stopped_by.as_ref().filter(|(_, then)| *then == self.pinned()).map(|(error, _)| error)
    }

    /// Allocates the sequences of a new batch and returns the first.
    pub(super) fn take_sequence(&mut self, records_count: i32) -> Sequence {
        let sequence = self.next_sequence;
        self.next_sequence = sequence.plus(records_count);
        sequence
    }

    pub(super) fn on_sent(&mut self, batch: &Batch, to: BrokerId, now: Instant) {
        self.in_flight.push(batch.sequence);
        self.last_was_in_doubt = batch.in_doubt;
        self.sent_to = Some(to);
        self.last_sent = Some(now);
    }

    /// Returns whether another batch may be sent to `leader`. It may not while batches are in
    /// flight to a previous leader, or until the leader has accepted one. A broker without producer
    /// state accepts any sequence as the first, so it could reject the first batch and append the
    /// second.
    pub(super) fn may_send_to(&self, leader: BrokerId, identity: Option<Identity>) -> bool {
        let is_known = identity.is_none_or(|identity| self.accepted_id == Some(identity.id));
        let goes_alone =
            self.last_was_in_doubt || self.retries.front().is_some_and(|next| next.in_doubt);
        self.in_flight.is_empty() || (is_known && !goes_alone && self.sent_to == Some(leader))
    }

    /// Records the acknowledgement of a batch that ends before sequence `end`.
    pub(super) fn on_acknowledged(&mut self, identity: Option<Identity>, end: Sequence) {
        self.last_acknowledged = Some(Instant::now());
        self.failing_since = None;
        self.last_error = None;
        self.accepted_id = match identity {
            Some(identity) if self.is_in_flight() || self.has_batches() => Some(identity.id),
            Some(_) | None => None,
        };
        if self.acknowledged_end.is_none_or(|known| known.is_before(end)) {
            self.acknowledged_end = Some(end);
        }
    }

    /// Handles the acknowledgement of part of an in-doubt batch. It proves that neither the
    /// original nor any later batch was appended.
    pub(super) fn clear_doubts(&mut self) {
        for batch in &mut self.retries {
            batch.in_doubt = false;
            batch.may_be_stored = false;
            batch.is_part_of_in_doubt = false;
        }
    }

    /// Returns whether a broker that had lost the producer state accepted a batch after a gap. The
    /// gap must not be closed then: new records would reuse acknowledged sequences, and the broker
    /// would drop them as duplicates.
    pub(super) fn is_acknowledged_past_gap(&self) -> bool {
        self.gap_start.zip(self.acknowledged_end).is_some_and(|(from, end)| from.is_before(end))
    }

    /// Removes a batch from those in flight, whatever its result.
    pub(super) fn on_returned(&mut self, sequence: Sequence) {
        self.in_flight.retain(|other| *other != sequence);
    }

    pub(super) fn is_in_flight(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// Returns whether an earlier batch has failed or may still fail, which explains an
    /// out-of-order error.
    pub(super) fn is_behind_a_failure(&self, sequence: Sequence) -> bool {
        self.is_blocked || self.in_flight.iter().any(|other| other.is_before(sequence))
    }

    /// Returns whether a batch before this sequence has no result yet.
    pub(super) fn has_pending_before(&self, sequence: Sequence) -> bool {
        self.retries()
            .map(|batch| batch.sequence)
            .chain(self.in_flight.iter().copied())
            .any(|other| other.is_before(sequence))
    }

    /// Returns whether earlier batches must return or be resent before a new one is sent.
    pub(super) fn has_retries_pending(&self) -> bool {
        self.is_blocked || !self.retries.is_empty()
    }

    /// Returns whether sending must wait until all batches in flight have returned.
    pub(super) fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    pub(super) fn has_in_doubt(&self) -> bool {
        self.retries.iter().any(|batch| batch.in_doubt)
    }

    /// Returns whether the partition needs no attention until more records arrive.
    pub(super) fn is_idle(&self) -> bool {
        !self.is_in_flight() && self.retries.is_empty() && self.queue.is_drained()
    }

    /// Returns whether any batch is waiting to be sent.
    pub(super) fn has_batches(&self) -> bool {
        !self.retries.is_empty() || self.queue.oldest().is_some()
    }

    /// Returns when the oldest waiting batch was opened.
    pub(super) fn oldest(&self) -> Option<Instant> {
        self.retries().map(|batch| batch.opened).chain(self.queue.oldest()).min()
    }

    pub(super) fn retries(&self) -> impl Iterator<Item = &Batch> {
        self.retries.iter()
    }

    /// Queues a batch for a retry, in sequence order.
    pub(super) fn requeue(&mut self, batch: Batch) {
        let index = self
            .retries
            .iter()
            .position(|other| batch.sequence.is_before(other.sequence))
            .unwrap_or(self.retries.len());
        self.retries.insert(index, batch);
        self.failing_since.get_or_insert_with(Instant::now);
        self.is_blocked = true;
    }

    /// Records the gap of a failed batch that is certainly not in the log.
    pub(super) fn record_gap(&mut self, sequence: Sequence) {
        let from = self
            .gap_start
            .map_or(sequence, |from| if from.is_before(sequence) { from } else { sequence });
        self.gap_start = Some(from);
        self.is_blocked = true;
    }

    /// Unblocks the partition and closes any gap, if nothing is in flight.
    pub(super) fn unblock(&mut self, identity: Option<Identity>) {
        if self.is_in_flight() || !self.is_blocked {
            return;
        }
        // In-doubt batches are resent first, with their original sequences.
        if self.has_in_doubt() && self.gap_start.is_some() {
            return;
        }
        // This needs a new producer id. Without idempotence, the broker never sees the sequences.
        if identity.is_some() && self.is_acknowledged_past_gap() {
            return;
        }
        self.is_blocked = false;
        self.accepted_id = None;
        if let Some(gap) = self.gap_start.take() {
            let before_gap =
                self.retries.iter().take_while(|batch| batch.sequence.is_before(gap)).count();
            self.resequence(before_gap, identity, gap);
        }
    }

    /// Renumbers the retries after the first `kept`, starting at `sequence`.
    fn resequence(&mut self, kept: usize, identity: Option<Identity>, mut sequence: Sequence) {
        for batch in self.retries.iter_mut().skip(kept) {
            batch.restamp(identity, sequence);
            sequence = batch.next_sequence();
        }
        self.next_sequence = sequence;
    }

    /// Switches to a new producer id or epoch, whose sequences start at 0.
    pub(super) fn renew(&mut self, identity: Identity) {
        assert!(!self.is_in_flight(), "an identity changes only when nothing is in flight");
        assert!(!self.has_in_doubt(), "an identity changes only when no batch is in doubt");
        self.acknowledged_end = None;
        self.gap_start = None;
        self.accepted_id = None;
        self.is_blocked = false;
        self.resequence(0, Some(identity), Sequence::ZERO);
    }

    /// Takes the first retry, or the first one that is in doubt.
    pub(super) fn take_retry(&mut self, only_in_doubt: bool) -> Option<Batch> {
        let index = self.retries.iter().position(|batch| !only_in_doubt || batch.in_doubt)?;
        self.retries.remove(index)
    }

    /// Takes the retries that were opened at or before `before`, or all of them.
    pub(super) fn take_older(&mut self, before: Option<Instant>) -> Vec<Batch> {
        let is_old = |batch: &Batch| before.is_none_or(|before| batch.opened <= before);
        let (old, kept) = std::mem::take(&mut self.retries).into_iter().partition(is_old);
        self.retries = kept;
        self.accepted_id = None;
        if self.retries.is_empty() {
            self.failing_since = None;
        }
        Vec::from(old)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::ProducerConfig;
    use crate::client::producer::NewRecord;
    use crate::client::producer::accumulator::{Accumulator, Head, WriterState};
    use crate::protocol::records::BatchView;
    use crate::types::{PartitionIndex, TopicName, TopicPartition};

    const IDENTITY: Identity = Identity { id: 7, epoch: 0, transactional: false };

    /// Creates a partition with batches of these record counts in flight.
    fn with_in_flight(counts: &[usize]) -> (PartitionSendState, Vec<Batch>) {
        let accumulator = Arc::new(Accumulator::new(ProducerConfig::default()));
        let partition = PartitionIndex::new(0).expect("valid");
        let queue = PartitionQueue::new(TopicPartition {
            topic: TopicName::new("t").expect("valid"),
            partition,
        });
        let mut send_state = PartitionSendState::new(Arc::clone(&queue));
        let mut batches = Vec::new();
        for count in counts {
            for nth in 0..*count {
                let record = NewRecord { value: Some(b"v"), ..NewRecord::default() };
                accumulator
                    .push(&queue, &record, &mut WriterState::default(), nth as u64, None)
                    .expect("fits");
            }
            let Head::Ready(open) = queue.head(&accumulator, Instant::now(), |opened| opened)
            else {
                panic!("a batch is ready")
            };
            let sequence = send_state.take_sequence(open.builder.records_count());
            let batch = Batch::seal(open, Some(IDENTITY), sequence);
            send_state.on_sent(&batch, BrokerId::new(1).expect("valid"), Instant::now());
            batches.push(batch);
        }
        (send_state, batches)
    }

    fn requeue(send_state: &mut PartitionSendState, batch: Batch) {
        send_state.on_returned(batch.sequence);
        send_state.requeue(batch);
    }

    fn record_gap(send_state: &mut PartitionSendState, batch: Batch) {
        send_state.on_returned(batch.sequence);
        send_state.record_gap(batch.sequence);
    }

    fn id_and_sequence(batch: &Batch) -> (i64, i32) {
        let view = BatchView::first(&batch.bytes).expect("valid");
        view.check_crc().expect("restamping updates the checksum");
        (view.header().producer_id, view.header().base_sequence)
    }

    #[test]
    fn retries_are_resent_in_order_after_all_have_returned() {
        let (mut send_state, mut batches) = with_in_flight(&[2, 3, 4]);
        for index in [1, 1, 0] {
            send_state.unblock(Some(IDENTITY));
            requeue(&mut send_state, batches.remove(index));
            assert!(send_state.is_blocked());
        }
        send_state.unblock(Some(IDENTITY));
        assert!(!send_state.is_blocked());
        let order: Vec<i32> = std::iter::from_fn(|| send_state.take_retry(false))
            .map(|batch| id_and_sequence(&batch).1)
            .collect();
        assert_eq!(order, [0, 2, 5]);
    }

    #[test]
    fn gap_is_closed() {
        let (mut send_state, mut batches) = with_in_flight(&[2, 3, 4]);
        record_gap(&mut send_state, batches.remove(0));
        for batch in batches {
            requeue(&mut send_state, batch);
        }
        send_state.unblock(Some(IDENTITY));
        let order: Vec<i32> = std::iter::from_fn(|| send_state.take_retry(false))
            .map(|batch| id_and_sequence(&batch).1)
            .collect();
        assert_eq!(order, [0, 3]);
        assert_eq!(send_state.take_sequence(1).get(), 7);
    }

    #[test]
    fn batch_before_a_gap_keeps_its_sequence() {
        let (mut send_state, mut batches) = with_in_flight(&[2, 3, 4]);
        record_gap(&mut send_state, batches.remove(1));
        batches.into_iter().for_each(|batch| requeue(&mut send_state, batch));
        send_state.unblock(Some(IDENTITY));
        assert_eq!(
            Vec::from_iter(send_state.retries().map(|batch| id_and_sequence(batch).1)),
            [0, 2]
        );
    }

    #[test]
    fn acknowledged_sequence_is_never_reused() {
        let (mut send_state, mut batches) = with_in_flight(&[2, 3, 4]);
        record_gap(&mut send_state, batches.remove(0));
        send_state.on_returned(batches[0].sequence);
        assert!(!send_state.is_acknowledged_past_gap());
        send_state.on_acknowledged(Some(IDENTITY), batches.remove(0).next_sequence());
        assert!(send_state.is_acknowledged_past_gap());
        requeue(&mut send_state, batches.remove(0));
        send_state.unblock(Some(IDENTITY));
        assert!(
            send_state.is_blocked(),
            "the third batch would look like a duplicate of the second"
        );
        send_state.renew(Identity { id: 9, epoch: 0, transactional: false });
        assert_eq!(send_state.take_retry(false).map(|batch| id_and_sequence(&batch)), Some((9, 0)));
    }

    #[test]
    fn in_doubt_batch_keeps_its_sequence() {
        let (mut send_state, mut batches) = with_in_flight(&[2, 3]);
        let mut second = batches.remove(1);
        second.in_doubt = true;
        record_gap(&mut send_state, batches.remove(0));
        requeue(&mut send_state, second);
        send_state.unblock(Some(IDENTITY));
        assert!(send_state.is_blocked());
        let mut resent = send_state.take_retry(true).expect("the in-doubt batch is resent");
        assert_eq!(id_and_sequence(&resent).1, 2);
        resent.in_doubt = false;
        send_state.requeue(resent);
        send_state.unblock(Some(IDENTITY));
        assert_eq!(send_state.take_retry(false).map(|batch| id_and_sequence(&batch).1), Some(0));
    }

    #[test]
    fn new_identity_starts_at_sequence_zero() {
        let (mut send_state, mut batches) = with_in_flight(&[2, 3]);
        requeue(&mut send_state, batches.remove(1));
        send_state.on_returned(batches.remove(0).sequence);
        send_state.renew(Identity { id: 9, epoch: 0, transactional: false });
        assert_eq!(send_state.take_retry(false).map(|batch| id_and_sequence(&batch)), Some((9, 0)));
        assert_eq!(send_state.take_sequence(1).get(), 3);
    }

    #[test]
    fn only_an_earlier_batch_explains_an_out_of_order_error() {
        let (mut send_state, batches) = with_in_flight(&[2, 3]);
        assert!(!send_state.is_behind_a_failure(batches[0].sequence));
        assert!(send_state.is_behind_a_failure(batches[1].sequence));
        send_state.on_returned(batches[0].sequence);
        assert!(!send_state.is_behind_a_failure(batches[1].sequence));
    }
}
