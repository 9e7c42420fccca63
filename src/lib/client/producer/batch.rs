//! A sealed batch, which can be restamped, split and completed.

use bytes::Bytes;

use super::accumulator::{Accumulator, OpenBatch, Waiter};
use super::{DeliveryReport, NewRecord, RecordMetadata};
use crate::client::ClientError;
use crate::host::Instant;
use crate::protocol::records::{
    Attributes, BatchBuilder, BatchMut, BatchOptions, BatchView, Header, ProducerStamp,
};
use crate::types::{Sequence, TopicPartition, WallMs, limits};

/// The producer id and epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) id: i64,
    pub(super) epoch: i16,
    /// Whether batches are marked as transactional.
    pub(super) transactional: bool,
}

/// A sealed batch that has no result yet.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) bytes: Bytes,
    pub(super) uncompressed_len: usize,
    pub(super) records_count: i32,
    pub(super) tags: Vec<(u64, u32)>,
    pub(super) waiters: Vec<Waiter>,
    pub(super) opened: Instant,
    pub(super) charged: usize,
    /// The sequence of the first record. Only an idempotent producer sends it.
    pub(super) sequence: Sequence,
    pub(super) attempts: u32,
    /// Whether the broker may have appended the batch, because a response was lost or inconclusive.
    /// Its sequence must not change then. Only an idempotent producer sets this.
    pub(super) in_doubt: bool,
    /// Whether any attempt was inconclusive, with or without idempotence.
    pub(super) may_be_stored: bool,
    /// Whether it was split from an in-doubt batch. A broker that has the original rejects the part
    /// as out of order, not as a duplicate.
    pub(super) is_part_of_in_doubt: bool,
    /// The error of the last attempt.
    pub(super) failure: Option<ClientError>,
}

impl Batch {
    pub(super) fn seal(open: OpenBatch, identity: Option<Identity>, sequence: Sequence) -> Batch {
        let OpenBatch { mut builder, tags, waiters, opened, charged, .. } = open;
        let uncompressed_len = builder.bytes_len();
        let records_count = builder.records_count();
        if identity.is_some_and(|identity| identity.transactional) {
            builder.set_attributes(Attributes::default().transactional());
        }
        builder.set_producer(stamp(identity, sequence));
        let bytes = Bytes::from(builder.finish());
        Batch {
            bytes,
            uncompressed_len,
            records_count,
            tags,
            waiters,
            opened,
            charged,
            sequence,
            attempts: 0,
            in_doubt: false,
            may_be_stored: false,
            is_part_of_in_doubt: false,
            failure: None,
        }
    }

    /// Replaces the producer id, epoch and sequence.
    pub(super) fn restamp(&mut self, identity: Option<Identity>, sequence: Sequence) {
        let mut bytes = Vec::from(std::mem::take(&mut self.bytes));
        let mut batch = BatchMut::new(&mut bytes).expect("a sealed batch is valid");
        batch.set_producer(stamp(identity, sequence));
        batch.recompute_crc();
        self.bytes = Bytes::from(bytes);
        self.sequence = sequence;
    }

    /// Returns the sequence after the last record.
    pub(super) fn next_sequence(&self) -> Sequence {
        self.sequence.plus(self.records_count)
    }

    /// Returns whether all records can be read, which [`Self::split`] needs. A copy may pass on a
    /// compressed batch without having read them.
    pub(super) fn is_readable(&self) -> bool {
        let batch = BatchView::first(&self.bytes).expect("a sealed batch is valid");
        let Ok(unpacked) = batch.decompress(limits::UNCOMPRESSED_BYTES_MAX) else { return false };
        let count = unpacked.records().try_fold(0, |count, record| record.map(|_| count + 1));
        count == Ok(self.records_count)
    }

    /// Splits the batch into two non-empty parts. `is_second` selects the second part's records by
    /// index. The first part keeps the memory charge.
    pub(super) fn split(
        self,
        accumulator: &Accumulator,
        identity: Option<Identity>,
        is_second: impl Fn(i32) -> bool,
    ) -> Vec<Batch> {
        accumulator.on_batch_split();
        let compression =
            BatchView::first(&self.bytes).and_then(|batch| batch.header().attributes.compression());
        let options = BatchOptions {
            bytes_max: i32::MAX as usize,
            ..accumulator.options(compression.expect("a sealed batch is valid"))
        };
        let empty = || OpenBatch {
            builder: BatchBuilder::new(options),
            tags: Vec::new(),
            next_tag: 0,
            waiters: Vec::new(),
            opened: self.opened,
            charged: 0,
            job: None,
        };
        let mut opens = [empty(), empty()];

        let mut waiters = self.waiters.into_iter().peekable();
        let tags: Vec<u64> = each_tag(&self.tags).collect();
        visit(&self.bytes, |nth, timestamp, record| {
            let open = &mut opens[usize::from(is_second(nth))];
            // This cannot fail, because a part is never larger than the original.
            let Ok(at) = open.builder.append(timestamp, record.key, record.value, record.headers)
            else {
                return;
            };
            open.tags.extend(tags.get(nth as usize).map(|tag| (*tag, 1)));
            if let Some((_, waiter)) = waiters.next_if(|(waits_for, _)| *waits_for == nth) {
                open.waiters.push((at, waiter));
            }
        });

        let mut charged = self.charged;
        let mut sequence = self.sequence;
        let mut parts = Vec::new();
        for mut open in opens.into_iter().filter(|open| !open.builder.is_empty()) {
            open.charged = std::mem::take(&mut charged);
            let part = Batch {
                attempts: self.attempts,
                may_be_stored: self.may_be_stored,
                ..Batch::seal(open, identity, sequence)
            };
            sequence = part.next_sequence();
            parts.push(part);
        }
        parts
    }

    /// Reports the result and frees the memory.
    pub(super) fn finish(
        mut self,
        tp: &TopicPartition,
        outcome: Result<RecordMetadata, ClientError>,
        accumulator: &Accumulator,
        on_delivery: &mut (dyn FnMut(&DeliveryReport) + Send),
    ) {
        for (nth, waiter) in self.waiters.drain(..) {
            let result = match &outcome {
                Ok(stored) => Ok(stored.plus(nth)),
                Err(error) => Err(error.duplicate()),
            };
            // The caller may have stopped waiting.
            drop(waiter.send(result));
        }

        let failed = if outcome.is_err() { self.bytes.clone() } else { Bytes::new() };
        on_delivery(&DeliveryReport {
            tp: tp.clone(),
            tags: self.tags,
            outcome,
            failed,
            may_be_stored: self.may_be_stored,
        });
        let buffer = self.bytes.try_into_mut().ok().map(Vec::from);
        accumulator.on_batch_completed(self.charged, buffer);
    }
}

fn stamp(identity: Option<Identity>, sequence: Sequence) -> ProducerStamp {
    match identity {
        Some(Identity { id, epoch, .. }) => {
            ProducerStamp { id, epoch, base_sequence: sequence.get() }
        }
        None => ProducerStamp::NONE,
    }
}

pub(super) fn each_tag(tags: &[(u64, u32)]) -> impl Iterator<Item = u64> {
    tags.iter().flat_map(|(first, count)| (0..u64::from(*count)).map(|nth| first.wrapping_add(nth)))
}

/// Calls `visitor` with the index, timestamp and contents of each record of a sealed batch.
pub(super) fn visit(bytes: &[u8], mut visitor: impl FnMut(i32, i64, &NewRecord<'_>)) {
    let batch = BatchView::first(bytes).expect("a sealed batch is valid");
    let unpacked =
        batch.decompress(limits::UNCOMPRESSED_BYTES_MAX).expect("a sealed batch decompresses");
    for (nth, record) in (0..).zip(unpacked.records()) {
        let record = record.expect("a sealed batch has valid records");
        let headers: Vec<Header<'_>> = record.headers.collect();
        let timestamp = unpacked.timestamp_of(&record);
        let visited = NewRecord {
            key: record.key,
            value: record.value,
            headers: &headers,
            timestamp: Some(WallMs(timestamp)),
            partition: None,
        };
        visitor(nth, timestamp, &visited);
    }
}

#[cfg(all(test, feature = "console"))]
mod tests {
    use super::*;
    use crate::protocol::records::{CompressedRecords, Compression};

    fn sealed(bytes: &[u8], records_count: i32) -> Batch {
        let records = CompressedRecords {
            bytes,
            compression: Compression::Zstd,
            uncompressed_len: 0,
            records_count,
            base_timestamp: 0,
            max_timestamp: 0,
        };
        let open = OpenBatch {
            builder: BatchBuilder::of_compressed(&records),
            tags: Vec::new(),
            next_tag: 0,
            waiters: Vec::new(),
            opened: Instant::now(),
            charged: 0,
            job: None,
        };
        Batch::seal(open, None, Sequence::ZERO)
    }

    #[test]
    fn a_malformed_compressed_batch_is_not_split() {
        let options = BatchOptions { compression: Compression::Zstd, ..BatchOptions::default() };
        let mut builder = BatchBuilder::new(options);
        builder.append(0, None, Some(&[7; 1000]), &[]).expect("fits");
        let bytes = builder.finish();
        let payload = BatchView::first(&bytes).expect("is valid").payload();
        assert!(sealed(payload, 1).is_readable());
        assert!(!sealed(payload, 2).is_readable());
        assert!(!sealed(b"garbage", 1).is_readable());
    }
}
