//! Iterates over fetched records without copying them. Skips control records, aborted transactions
//! and records before the position.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range, RangeInclusive};

use bytes::Bytes;

use crate::client::{ClientError, Isolation};
use crate::protocol::records::{
    BatchHeader, BatchView, Compression, ControlType, DecompressedBatch, Headers, Record,
    RecordError, TimestampType, split_batches,
};
#[cfg(feature = "console")]
use crate::protocol::records::{CompressedRecords, declared_zstd_len};
use crate::types::{
    LeaderEpoch, Offset, ProducerEpoch, ProducerId, TopicPartition, WallMs, limits,
};

/// The records fetched from one partition. It keeps the whole response buffer in memory.
#[derive(Clone, Debug)]
pub struct Fetched {
    pub(super) tp: TopicPartition,
    pub(super) records: Bytes,
    /// The fetch offset. The first batch can start before it.
    pub(super) from: Offset,
    pub(super) next: Offset,
    pub(super) aborted: Vec<AbortedRange>,
    pub(super) isolation: Isolation,
    pub(super) includes_control: bool,
    pub(super) partition_offsets: PartitionOffsets,
}

/// A partition's offsets, as reported in a fetch response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PartitionOffsets {
    /// The log start offset, if the broker reported it.
    pub log_start: Option<Offset>,
    /// The last stable offset, if the broker reported it.
    pub last_stable: Option<Offset>,
    /// The high watermark.
    pub high_watermark: Option<Offset>,
}

impl PartitionOffsets {
    /// Returns the end of the readable records at this isolation level, if the broker reported it.
    pub(super) fn end(&self, isolation: Isolation) -> Option<Offset> {
        match isolation {
            Isolation::ReadCommitted => self.last_stable.or(self.high_watermark),
            Isolation::ReadUncommitted => self.high_watermark,
        }
    }
}

/// An aborted transaction. It covers the producer's transactional records from `first_offset` to
/// its next abort marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AbortedRange {
    pub(super) first_offset: i64,
    pub(super) producer_id: i64,
}

/// A consumed record, which borrows its bytes from a [`Fetched`] or a decompressed batch.
#[derive(Clone, Copy, Debug)]
pub struct ConsumerRecord<'a> {
    /// The offset in its partition.
    pub offset: Offset,
    /// The timestamp, if the record has one.
    pub timestamp: Option<WallMs>,
    /// The key. A null key differs from an empty one.
    pub key: Option<&'a [u8]>,
    /// The value. `None` is a tombstone in a compacted topic.
    pub value: Option<&'a [u8]>,
    /// The headers, in order.
    pub headers: Headers<'a>,
    /// The attributes of the record's batch.
    pub batch: &'a BatchInfo,
}

/// The attributes of a record batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchInfo {
    /// The epoch of the leader that appended the batch.
    pub leader_epoch: Option<LeaderEpoch>,
    /// Whether the producer or the broker set the timestamps.
    pub timestamp_type: TimestampType,
    /// The compression codec.
    pub compression: Compression,
    /// Whether the batch is part of a transaction.
    pub transactional: bool,
    /// Whether it is a control batch, which holds a transaction marker.
    pub control: bool,
    /// The producer id and epoch, if the producer was idempotent.
    pub producer: Option<(ProducerId, ProducerEpoch)>,
}

/// A decompressed record batch.
#[derive(Debug)]
pub struct FetchedBatch<'a> {
    info: BatchInfo,
    unpacked: DecompressedBatch<'a>,
    #[cfg(feature = "console")]
    compressed: &'a [u8],
    from: Offset,
    tp: &'a TopicPartition,
}

/// A record batch as it was fetched, for a caller that decompresses batches on several threads.
#[derive(Debug)]
pub struct StoredBatch<'a> {
    fetched: &'a Fetched,
    batch: BatchView<'a>,
}

impl Fetched {
    /// Creates a result without records that moves the position, after an offset reset or a
    /// truncation.
    pub(super) fn jump(tp: TopicPartition, from: Offset, next: Offset) -> Fetched {
        Fetched {
            tp,
            records: Bytes::new(),
            from,
            next,
            aborted: Vec::new(),
            isolation: Isolation::ReadUncommitted,
            includes_control: false,
            partition_offsets: PartitionOffsets::default(),
        }
    }

    /// Wraps complete batches that have no aborted records. Those before the range are hidden.
    #[cfg(feature = "console")]
    pub(crate) fn of_batches(tp: TopicPartition, records: Bytes, range: Range<Offset>) -> Fetched {
        Fetched { records, ..Fetched::jump(tp, range.start, range.end) }
    }

    /// Returns the partition.
    pub fn tp(&self) -> &TopicPartition {
        &self.tp
    }

    /// Returns the consumer's position before these records.
    pub fn from_offset(&self) -> Offset {
        self.from
    }

    /// Returns the position after these records, which is the offset to commit. It also advances
    /// past markers and aborted records.
    pub fn next_offset(&self) -> Offset {
        self.next
    }

    /// Returns the offsets skipped because the position was out of range and `auto.offset.reset`
    /// chose a later one.
    pub fn skipped(&self) -> Option<Range<Offset>> {
        (self.records.is_empty() && self.from < self.next).then_some(self.from..self.next)
    }

    /// Returns the offsets that may be delivered again, because the log was truncated or
    /// `auto.offset.reset` chose an earlier position.
    pub fn rewound(&self) -> Option<Range<Offset>> {
        (self.next < self.from).then_some(self.next..self.from)
    }

    /// Returns the partition's offsets at the time of the fetch.
    pub fn partition_offsets(&self) -> &PartitionOffsets {
        &self.partition_offsets
    }

    /// Returns the partition's end offset at this consumer's isolation level, if the broker
    /// reported it.
    pub fn end(&self) -> Option<Offset> {
        self.partition_offsets.end(self.isolation)
    }

    /// Returns the size of the batches in bytes, before decompression.
    pub fn bytes_len(&self) -> usize {
        self.records.len()
    }

    /// Returns the number of records in the batches that have one to deliver.
    #[cfg(feature = "console")]
    pub(crate) fn records_count(&self) -> u64 {
        let count = |stored: StoredBatch<'_>| {
            let Range { start, end } = stored.offsets();
            i64::from(stored.batch.header().records_count).min((end - start).get()).unsigned_abs()
        };
        self.stored_batches().flatten().map(count).sum()
    }

    /// Returns a copy that does not keep the rest of the response in memory.
    #[doc(hidden)]
    pub fn detached(&self) -> Fetched {
        Fetched { records: Bytes::copy_from_slice(&self.records), ..self.clone() }
    }

    /// Hides the records before `offset`.
    #[doc(hidden)]
    pub fn skip_to(&mut self, offset: Offset) {
        self.from = self.from.max(offset);
    }

    /// Returns whether compaction or retention has removed a record from the fetched offsets before
    /// `end`. Markers and aborted records are not removed, but only hidden.
    #[doc(hidden)]
    pub fn has_removed_before(&self, end: Offset) -> bool {
        self.intact_end(end).is_some()
    }

    /// Returns the offset up to which no record is removed, if one before `end` is.
    pub(crate) fn intact_end(&self, end: Offset) -> Option<i64> {
        let mut expected = self.from.get();
        for batch in split_batches(&self.records).flatten() {
            let header = batch.header();
            if header.base_offset >= end.get() {
                break;
            }
            if header.base_offset > expected || header.records_count <= header.last_offset_delta {
                return Some(expected);
            }
            expected = header.last_offset().saturating_add(1);
        }
        (expected < self.next.min(end).get()).then_some(expected)
    }

    /// Returns a copy whose batches include the transaction markers.
    #[cfg(feature = "console")]
    pub(crate) fn with_markers(&self) -> Fetched {
        Fetched { includes_control: true, ..self.clone() }
    }

    /// Iterates over the batches, skipping those with no record to deliver. A batch that cannot be
    /// decompressed yields [`ClientError::CorruptRecords`].
    ///
    /// Records borrow from their batch, so none is copied and only one batch at a time is
    /// decompressed.
    ///
    /// # Examples
    ///
    /// ```
    /// # fn print(fetched: klog::client::Fetched) -> Result<(), klog::client::ClientError> {
    /// for batch in fetched.batches() {
    ///     for record in batch?.records() {
    ///         let record = record?;
    ///         println!("{}: {:?}", record.offset, record.value);
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn batches(&self) -> impl Iterator<Item = Result<FetchedBatch<'_>, ClientError>> {
        self.stored_batches().map(|batch| batch?.decompress())
    }

    /// Like [`Fetched::batches`], but does not decompress them.
    #[doc(hidden)]
    pub fn stored_batches(&self) -> impl Iterator<Item = Result<StoredBatch<'_>, ClientError>> {
        let mut filter = AbortFilter::new(self.isolation, &self.aborted);
        split_batches(&self.records).filter_map(move |batch| match batch {
            Err(error) => Some(Err(self.corrupt(self.from, error))),
            Ok(batch) => self.visible(batch, &mut filter).transpose(),
        })
    }

    /// Calls `visit` with each record in order, until it returns `Break`.
    ///
    /// # Errors
    ///
    /// Returns [`ClientError::CorruptRecords`] at the first corrupt batch, after visiting the
    /// records before it.
    pub fn for_each<B>(
        &self,
        mut visit: impl FnMut(&ConsumerRecord<'_>) -> ControlFlow<B>,
    ) -> Result<ControlFlow<B>, ClientError> {
        for batch in self.batches() {
            if let ControlFlow::Break(value) = batch?.for_each(&mut visit)? {
                return Ok(ControlFlow::Break(value));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    fn visible<'a>(
        &'a self,
        batch: BatchView<'a>,
        filter: &mut AbortFilter,
    ) -> Result<Option<StoredBatch<'a>>, ClientError> {
        let header = batch.header();
        let stored = StoredBatch { fetched: self, batch };
        let is_aborted = filter.is_aborted(&batch).map_err(|error| stored.corrupt(error))?;
        let is_hidden = is_aborted || header.attributes.is_control() && !self.includes_control;
        Ok((!is_hidden && header.last_offset() >= self.from.get()).then_some(stored))
    }

    fn corrupt(&self, at: Offset, error: RecordError) -> ClientError {
        corrupt(&self.tp, at, error)
    }
}

impl<'a> StoredBatch<'a> {
    /// Returns whether decompressing the batch costs more than passing it to another thread.
    pub fn is_worth_a_thread(&self) -> bool {
        self.batch.bytes().len() >= 2 << 10
            && self.batch.header().attributes.compression() != Ok(Compression::None)
    }

    /// Returns the whole batch, including any records before the consumer's position.
    #[cfg(feature = "console")]
    pub(crate) fn view(&self) -> BatchView<'a> {
        self.batch
    }

    /// Returns the offsets of the batch, from the consumer's position on.
    pub fn offsets(&self) -> Range<Offset> {
        let header = self.batch.header();
        let from = self.fetched.from;
        let clamp = |offset| Offset::new(offset).map_or(from, |offset| offset.max(from));
        clamp(header.base_offset)..clamp(header.last_offset().saturating_add(1))
    }

    /// Returns the bounds that the header gives for the records' timestamps. It has no minimum,
    /// unless all records have the same timestamp.
    pub fn timestamp_bounds(&self) -> RangeInclusive<i64> {
        let header = self.batch.header();
        let is_uniform = header.last_offset_delta == 0
            || header.attributes.timestamp_type() == TimestampType::LogAppendTime;
        match header.max_timestamp {
            // Some producers do not set the maximum.
            ..0 => i64::MIN..=i64::MAX,
            max if is_uniform => max..=max,
            max => i64::MIN..=max,
        }
    }

    /// Like [`FetchedBatch::compressed`], if the headers tell all of that without the records.
    #[cfg(feature = "console")]
    pub(crate) fn compressed(&self) -> Option<CompressedRecords<'a>> {
        let header = self.batch.header();
        // Some producers do not set the maximum.
        let has_times = (0..=header.max_timestamp).contains(&header.base_timestamp);
        if !has_times || header.attributes.compression() != Ok(Compression::Zstd) {
            return None;
        }
        let payload = self.batch.payload();
        reusable(header, payload, declared_zstd_len(payload)?, self.fetched.from)
    }

    /// Decompresses the records.
    pub fn decompress(self) -> Result<FetchedBatch<'a>, ClientError> {
        let header = self.batch.header();
        let unpacked = self
            .batch
            .decompress(limits::UNCOMPRESSED_BYTES_MAX)
            .map_err(|error| self.corrupt(error))?;
        let compression = header.attributes.compression().map_err(|error| self.corrupt(error))?;
        Ok(FetchedBatch {
            info: info(header, compression),
            unpacked,
            #[cfg(feature = "console")]
            compressed: self.batch.payload(),
            from: self.fetched.from,
            tp: &self.fetched.tp,
        })
    }

    fn corrupt(&self, error: RecordError) -> ClientError {
        self.fetched.corrupt(
            Offset::new(self.batch.header().base_offset).unwrap_or(self.fetched.from),
            error,
        )
    }
}

impl FetchedBatch<'_> {
    /// Calls `visit` with each record of the batch in order, until it returns `Break`. Fails if a
    /// record is malformed.
    pub fn for_each<B>(
        &self,
        visit: &mut impl FnMut(&ConsumerRecord<'_>) -> ControlFlow<B>,
    ) -> Result<ControlFlow<B>, ClientError> {
        for record in self.unpacked.records() {
            if let Some(record) = self.delivered(record.map_err(|error| self.corrupt(error))?)
                && let ControlFlow::Break(value) = visit(&record)
            {
                return Ok(ControlFlow::Break(value));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Iterates over the records. A malformed one ends the iteration with an error.
    pub fn records(&self) -> impl Iterator<Item = Result<ConsumerRecord<'_>, ClientError>> {
        self.unpacked.records().filter_map(|record| {
            record
                .map(|record| self.delivered(record))
                .map_err(|error| self.corrupt(error))
                .transpose()
        })
    }

    /// Returns the size of the decompressed records in bytes.
    #[doc(hidden)]
    pub fn bytes_len(&self) -> usize {
        self.unpacked.bytes().len()
    }

    /// Returns the records as they were fetched, if a producer may send them like that.
    #[cfg(feature = "console")]
    pub(crate) fn compressed(&self) -> Option<CompressedRecords<'_>> {
        reusable(self.unpacked.header(), self.compressed, self.bytes_len(), self.from)
    }

    /// Returns `None` for a record before the consumer's position.
    #[inline(always)]
    fn delivered<'r>(&'r self, record: Record<'r>) -> Option<ConsumerRecord<'r>> {
        // A corrupt offset beyond the batch would make a bounded read stop early, so it is clamped.
        let offset =
            Offset::new(self.unpacked.offset_of(&record).min(self.unpacked.header().last_offset()))
                .unwrap_or(self.from);
        let timestamp =
            Some(self.unpacked.timestamp_of(&record)).filter(|ms| *ms != -1).map(WallMs);
        let Record { key, value, headers, .. } = record;
        (offset >= self.from).then_some(ConsumerRecord {
            offset,
            timestamp,
            key,
            value,
            headers,
            batch: &self.info,
        })
    }

    fn corrupt(&self, error: RecordError) -> ClientError {
        corrupt(
            self.tp,
            Offset::new(self.unpacked.header().base_offset).unwrap_or(self.from),
            error,
        )
    }
}

/// Returns `None` for a batch that is not compressed, that starts before the position `from`, or
/// that the broker has changed.
#[cfg(feature = "console")]
fn reusable<'a>(
    header: &BatchHeader,
    bytes: &'a [u8],
    uncompressed_len: usize,
    from: Offset,
) -> Option<CompressedRecords<'a>> {
    let compression = header.attributes.compression().ok()?;
    let is_as_produced = header.attributes.timestamp_type() == TimestampType::CreateTime
        && !header.attributes.is_control()
        && !header.attributes.has_delete_horizon()
        && header.records_count > 0
        && header.last_offset_delta == header.records_count - 1;
    let is_reusable =
        is_as_produced && compression != Compression::None && header.base_offset >= from.get();
    is_reusable.then_some(CompressedRecords {
        bytes,
        compression,
        uncompressed_len,
        records_count: header.records_count,
        base_timestamp: header.base_timestamp,
        max_timestamp: header.max_timestamp,
    })
}

fn corrupt(tp: &TopicPartition, at: Offset, error: RecordError) -> ClientError {
    ClientError::CorruptRecords { tp: tp.clone(), offset: at.get(), reason: error.to_string() }
}

fn info(header: &BatchHeader, compression: Compression) -> BatchInfo {
    BatchInfo {
        leader_epoch: LeaderEpoch::new(header.leader_epoch),
        timestamp_type: header.attributes.timestamp_type(),
        compression,
        transactional: header.attributes.is_transactional(),
        control: header.attributes.is_control(),
        producer: ProducerId::new(header.producer_id)
            .zip(ProducerEpoch::new(header.producer_epoch)),
    }
}

/// Identifies the batches of aborted transactions, as the Java consumer does. Such a transaction
/// extends from its first offset in the broker's list to its abort marker.
struct AbortFilter {
    upcoming: BTreeSet<AbortedRange>,
    open: BTreeSet<i64>,
    active: bool,
}

impl AbortFilter {
    fn new(isolation: Isolation, aborted: &[AbortedRange]) -> AbortFilter {
        let active = isolation == Isolation::ReadCommitted && !aborted.is_empty();
        AbortFilter { upcoming: aborted.iter().copied().collect(), open: BTreeSet::new(), active }
    }

    fn is_aborted(&mut self, batch: &BatchView<'_>) -> Result<bool, RecordError> {
        let header = batch.header();
        if !self.active || header.producer_id < 0 {
            return Ok(false);
        }
        while let Some(&range) = self.upcoming.first()
            && range.first_offset <= header.last_offset()
        {
            self.upcoming.pop_first();
            self.open.insert(range.producer_id);
        }
        if header.attributes.is_control() {
            if control_type(batch)? == Some(ControlType::Abort) {
                self.open.remove(&header.producer_id);
            }
            return Ok(false);
        }
        Ok(header.attributes.is_transactional() && self.open.contains(&header.producer_id))
    }
}

fn control_type(batch: &BatchView<'_>) -> Result<Option<ControlType>, RecordError> {
    let unpacked = batch.decompress(limits::UNCOMPRESSED_BYTES_MAX)?;
    let first = unpacked.records().next().transpose()?;
    Ok(first.and_then(|record| record.key).and_then(ControlType::from_key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::records::{
        Attributes, BatchBuilder, BatchMut, BatchOptions, ProducerStamp, control_batch,
    };
    use crate::types::{PartitionIndex, TopicName};

    fn batch(at: i64, values: &[&str], compression: Compression, producer: Option<i64>) -> Vec<u8> {
        let mut builder =
            BatchBuilder::new(BatchOptions { compression, ..BatchOptions::default() });
        if let Some(id) = producer {
            builder.set_attributes(Attributes::default().transactional());
            builder.set_producer(ProducerStamp { id, epoch: 0, base_sequence: 0 });
        }
        for value in values {
            builder.append(1000, None, Some(value.as_bytes()), &[]).expect("fits");
        }
        with_base_offset(builder.finish(), at)
    }

    fn with_base_offset(mut bytes: Vec<u8>, at: i64) -> Vec<u8> {
        BatchMut::new(&mut bytes).expect("valid").set_base_offset(at);
        bytes
    }

    fn marker(at: i64, control: ControlType, producer: i64) -> Vec<u8> {
        with_base_offset(
            control_batch(
                control,
                0,
                ProducerStamp { id: producer, epoch: 0, base_sequence: -1 },
                1000,
            ),
            at,
        )
    }

    fn check(
        batches: &[Vec<u8>],
        from: i64,
        aborted: &[(i64, i64)],
        isolation: Isolation,
        expected: &[(i64, &str)],
    ) {
        let tp = TopicPartition {
            topic: TopicName::new("t").expect("name"),
            partition: PartitionIndex::new(0).expect("valid"),
        };
        let fetched = Fetched {
            tp,
            records: Bytes::from(batches.concat()),
            from: Offset::new(from).expect("valid"),
            next: Offset::ZERO,
            aborted: aborted
                .iter()
                .map(|(producer_id, first_offset)| AbortedRange {
                    first_offset: *first_offset,
                    producer_id: *producer_id,
                })
                .collect(),
            isolation,
            includes_control: false,
            partition_offsets: PartitionOffsets::default(),
        };
        let mut visited = Vec::new();
        let end = fetched.for_each(|record| {
            let value = record.value.map(|value| String::from_utf8_lossy(value).into_owned());
            visited.push((record.offset.get(), value.unwrap_or_default()));
            ControlFlow::<()>::Continue(())
        });
        assert!(end.expect("readable").is_continue());
        let expected: Vec<(i64, String)> =
            expected.iter().map(|(offset, value)| (*offset, (*value).to_owned())).collect();
        assert_eq!(visited, expected);

        let mut iterated = Vec::new();
        for batch in fetched.batches() {
            for record in batch.expect("decompresses").records() {
                let record = record.expect("is valid");
                let value = String::from_utf8_lossy(record.value.unwrap_or_default());
                iterated.push((record.offset.get(), value.into_owned()));
            }
        }
        assert_eq!(iterated, expected);
    }

    #[test]
    fn record_offsets_are_clamped_to_their_batch() {
        /// The position of the last offset delta in a batch header.
        const LAST_DELTA: Range<usize> = 23..27;
        let mut short = batch(5, &["a", "b"], Compression::None, None);
        short[LAST_DELTA].fill(0);
        check(&[short], 5, &[], Isolation::ReadCommitted, &[(5, "a"), (5, "b")]);
    }

    #[test]
    fn records_before_the_position_are_skipped_in_every_codec() {
        for compression in Compression::ALL {
            let batches = [
                batch(5, &["a", "b"], compression, None),
                batch(7, &["c", "d"], compression, None),
            ];
            check(&batches, 8, &[], Isolation::ReadCommitted, &[(8, "d")]);
        }
    }

    #[test]
    fn incomplete_last_batch_is_ignored() {
        let mut partial = batch(2, &["c"], Compression::None, None);
        partial.truncate(partial.len() - 1);
        check(
            &[batch(0, &["a", "b"], Compression::None, None), partial],
            0,
            &[],
            Isolation::ReadCommitted,
            &[(0, "a"), (1, "b")],
        );
    }

    #[test]
    fn aborted_transactions_are_hidden_from_read_committed_only() {
        let none = Compression::None;
        let batches = [
            batch(0, &["plain"], none, None),
            batch(1, &["void"], none, Some(7)),
            batch(2, &["kept"], none, Some(8)),
            marker(3, ControlType::Abort, 7),
            batch(4, &["later"], none, Some(7)),
            marker(5, ControlType::Commit, 8),
            marker(6, ControlType::Commit, 7),
        ];
        let aborted = [(7, 1)];
        check(
            &batches,
            0,
            &aborted,
            Isolation::ReadCommitted,
            &[(0, "plain"), (2, "kept"), (4, "later")],
        );
        check(
            &batches,
            0,
            &aborted,
            Isolation::ReadUncommitted,
            &[(0, "plain"), (1, "void"), (2, "kept"), (4, "later")],
        );
    }
}
