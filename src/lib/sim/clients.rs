//! Simulated producers, which retry until they are acknowledged, and consumers.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::checks::{Checks, LoggedRecord};
use super::node::Message;
use super::partition::KEYED_PARTITION;
use crate::broker::replica::Acks;
use crate::protocol::records::{BatchBuilder, BatchOptions, Header, ProducerStamp, split_batches};
use crate::types::Offset;

/// A partition, and a message for its leader.
pub type Outgoing = (i32, Message);

/// The maximum distance from the oldest to the newest in-flight batch of an idempotent producer.
/// Leaders remember that many (KIP-98).
const IN_FLIGHT_MAX: u64 = 5;

/// Makes a batch large enough for the log to buffer it.
const PADDING: &[Header<'static>] = &[Header { key: b"padding", value: Some(&[0; 4096]) }];

/// A producer for one partition. An idempotent one pipelines its batches.
pub struct Producer {
    pub id: i32,
    pub idempotent: bool,
    acks: Acks,
    partition: i32,
    next_number: u64,
    sequence: i32,
    next_at: u64,
    next_call: u64,
    /// The number of batches created so far.
    batches_count: u64,
    /// Whether any of its batches has been acknowledged.
    has_ack: bool,
    /// The base offset of the newest acknowledged batch that has no unacknowledged batch before it.
    last_contiguous_ack: Option<Offset>,
    /// Batches that were acknowledged before an older one.
    early: BTreeMap<u64, Offset>,
    pending: VecDeque<Pending>,
}

struct Pending {
    number: u64,
    calls: Vec<u64>,
    bytes: Bytes,
    values: Vec<Vec<u8>>,
    retry_at: u64,
}

impl Producer {
    pub fn new(id: i32, partition: i32, acks: Acks, idempotent: bool) -> Producer {
        Producer {
            id,
            idempotent,
            acks,
            partition,
            next_number: 0,
            sequence: 0,
            next_at: 0,
            next_call: 1,
            batches_count: 0,
            has_ack: false,
            last_contiguous_ack: None,
            early: BTreeMap::new(),
            pending: VecDeque::new(),
        }
    }

    pub fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    /// Returns the first offset that must not be deleted for this producer's sake.
    ///
    /// Detecting a duplicate needs the batch before it, and a replica that starts from the new log
    /// start offset has no older producer state.
    pub fn retention_floor(&self, partition: i32) -> Option<Offset> {
        if self.idempotent && self.partition == partition {
            Some(self.last_contiguous_ack.unwrap_or(Offset::ZERO))
        } else {
            None
        }
    }

    /// Sends new batches. Resends a batch that failed or timed out, followed by all later ones in
    /// order.
    pub fn poll(&mut self, now: u64, may_begin: bool, random: &mut fastrand::Rng) -> Vec<Outgoing> {
        // As in Kafka, a leader accepts any first sequence number from an unknown producer, so the
        // first batch is sent alone.
        let in_flight_max = if self.idempotent && self.has_ack { IN_FLIGHT_MAX } else { 1 };
        let has_capacity = |producer: &Producer| {
            producer
                .pending
                .front()
                .is_none_or(|oldest| producer.batches_count < oldest.number + in_flight_max)
        };
        while has_capacity(self) && may_begin && self.next_at <= now {
            let pending = self.batch(random);
            self.pending.push_back(pending);
            // Sometimes send several batches at once.
            self.next_at = if self.idempotent && random.u32(0..3) == 0 {
                now
            } else {
                now + random.u64(1..40)
            };
        }
        let first = self
            .pending
            .iter()
            .position(|pending| pending.retry_at <= now)
            .unwrap_or(self.pending.len());
        let retry_at = now + random.u64(100..500);
        let mut outgoing = Vec::new();
        for pending in self.pending.range_mut(first..) {
            pending.retry_at = retry_at;
            pending.calls.push(self.next_call);
            let call = self.next_call;
            let partition = self.partition;
            let acks = self.acks;
            self.next_call += 1;
            outgoing.push((
                partition,
                Message::Produce { call, partition, bytes: pending.bytes.clone(), acks },
            ));
        }
        if self.acks == Acks::None {
            self.pending.clear();
        }
        outgoing
    }

    fn batch(&mut self, random: &mut fastrand::Rng) -> Pending {
        let count = random.u64(1..4);
        let padding = " ".repeat(random.usize(0..40));
        let values: Vec<Vec<u8>> = (0..count)
            .map(|n| format!("{} {}{padding}", self.id, self.next_number + n).into_bytes())
            .collect();
        let mut builder = BatchBuilder::new(BatchOptions::default());
        if self.idempotent {
            builder.set_producer(ProducerStamp {
                id: i64::from(self.id),
                epoch: 0,
                base_sequence: self.sequence,
            });
        }
        let mut headers = if random.u32(0..40) == 0 { PADDING } else { &[] };
        for value in &values {
            if self.partition == KEYED_PARTITION {
                // The keys in use keep changing, so that later writes do not hide a lost value or
                // tombstone.
                let key = (self.next_number / 4 + random.u64(0..6)).to_be_bytes();
                let is_tombstone = random.u32(0..3) == 0;
                builder
                    .append(1, Some(&key), (!is_tombstone).then_some(value.as_slice()), &[])
                    .expect("it fits");
            } else {
                builder
                    .append(1, None, Some(value), std::mem::take(&mut headers))
                    .expect("it fits");
            }
        }
        self.next_number += count;
        self.sequence += i32::try_from(count).expect("few");
        let number = self.batches_count;
        self.batches_count += 1;
        Pending { number, calls: Vec::new(), bytes: builder.finish().into(), values, retry_at: 0 }
    }

    pub fn receive(
        &mut self,
        now: u64,
        call: u64,
        first: Option<Offset>,
        random: &mut fastrand::Rng,
        checks: &mut Checks,
    ) {
        let Some(at) = self.pending.iter().position(|pending| pending.calls.contains(&call)) else {
            return;
        };
        let Some(first) = first else {
            let pending = &mut self.pending[at];
            // Ignore errors from earlier attempts.
            if pending.calls.last() == Some(&call) {
                pending.retry_at = pending.retry_at.min(now + random.u64(5..50));
            }
            return;
        };
        let pending = self.pending.remove(at).expect("found just now");
        self.has_ack = true;
        self.early.insert(pending.number, first);
        while let Some(oldest) = self.early.first_entry()
            && self.pending.front().is_none_or(|front| *oldest.key() < front.number)
        {
            self.last_contiguous_ack = Some(oldest.remove());
        }
        if self.acks == Acks::All {
            for (value, at) in pending.values.into_iter().zip(first.get()..) {
                checks.acked(self.partition, at, value);
            }
        }
        if !self.idempotent {
            self.next_at = now + random.u64(0..30);
        }
    }
}

/// A consumer that reads one partition from its beginning.
pub struct Consumer {
    pub id: i32,
    pub partition: i32,
    pub at: Offset,
    call: u64,
    waits_until: u64,
}

impl Consumer {
    pub fn new(id: i32, partition: i32) -> Consumer {
        Consumer { id, partition, at: Offset::ZERO, call: 0, waits_until: 0 }
    }

    pub fn poll(&mut self, now: u64) -> Option<Outgoing> {
        if now < self.waits_until {
            return None;
        }
        self.call += 1;
        self.waits_until = now + 200;
        Some((
            self.partition,
            Message::Read { call: self.call, partition: self.partition, from: self.at },
        ))
    }

    pub fn receive(&mut self, now: u64, call: u64, bytes: Option<Bytes>, checks: &mut Checks) {
        if call != self.call {
            return;
        }
        self.waits_until = now + 20;
        for batch in split_batches(&bytes.unwrap_or_default()) {
            let decompressed =
                batch.expect("batches are complete").decompress(1 << 20).expect("decompresses");
            for record in decompressed.records() {
                let record = record.expect("valid");
                let offset = decompressed.offset_of(&record);
                if self.at.get() <= offset {
                    let logged = LoggedRecord::new(decompressed.header(), &record);
                    checks.check_consumed(self.partition, offset, &logged, self.at.get());
                    self.at = Offset::new(offset).expect("positive").next();
                }
            }
        }
    }
}
