//! Selects the acquired records from the batches of a ShareFetch response.

use std::ops::ControlFlow;

use bytes::Bytes;

use super::PartitionKey;
use crate::client::{ClientError, ConsumerRecord, Fetched};
use crate::protocol::api::k78_share_fetch::AcquiredRecords;
use crate::protocol::records::split_batches;
use crate::types::{BrokerId, Offset, TopicPartition};

/// One delivery of a record, to pass to
/// [`ShareConsumer::acknowledge`](super::ShareConsumer::acknowledge).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShareDelivery {
    pub(super) origin: Origin,
    offset: Offset,
    count: i16,
}

/// The fetch that acquired a record. It keeps a late acknowledgement from applying to a later
/// delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Origin {
    pub broker: BrokerId,
    pub partition: PartitionKey,
    pub fetch_id: u64,
}

/// The records acquired from one partition, in offset order.
#[derive(Debug)]
pub struct ShareRecords {
    fetched: Fetched,
    deliveries: Vec<ShareDelivery>,
}

impl ShareDelivery {
    /// Returns the record's offset.
    pub fn offset(&self) -> Offset {
        self.offset
    }

    /// Returns how many times the group has delivered the record, starting at 1.
    pub fn count(&self) -> i16 {
        self.count
    }
}

impl ShareRecords {
    /// Returns one delivery for each record.
    pub fn deliveries(&self) -> &[ShareDelivery] {
        &self.deliveries
    }

    /// Returns the partition and its raw batches, which can also contain records that were not
    /// acquired.
    pub fn fetched(&self) -> &Fetched {
        &self.fetched
    }

    /// Calls `visit` with each acquired record, until it returns `Break`.
    pub fn for_each<B>(
        &self,
        mut visit: impl FnMut(&ConsumerRecord<'_>, ShareDelivery) -> ControlFlow<B>,
    ) -> Result<ControlFlow<B>, ClientError> {
        let mut deliveries = self.deliveries.iter().peekable();
        let flow = self.fetched.for_each(|record| {
            match deliveries.next_if(|delivery| delivery.offset == record.offset) {
                Some(delivery) => visit(record, *delivery).map_break(Some),
                None if deliveries.peek().is_none() => ControlFlow::Break(None),
                None => ControlFlow::Continue(()),
            }
        })?;
        Ok(flow.break_value().flatten().map_or(ControlFlow::Continue(()), ControlFlow::Break))
    }

    /// Validates the batches and finds the records in the `acquired` ranges, which must be sorted.
    pub(super) fn decode(
        tp: &TopicPartition,
        origin: Origin,
        records: Bytes,
        acquired: &[AcquiredRecords],
        check_crcs: bool,
    ) -> Result<ShareRecords, ClientError> {
        let offset = acquired.first().map_or(0, |range| range.first_offset);
        let corrupt =
            |reason: String| ClientError::CorruptRecords { tp: tp.clone(), offset, reason };
        let are_valid = acquired.iter().all(|range| range.first_offset <= range.last_offset)
            && acquired.is_sorted_by(|a, b| a.last_offset < b.first_offset);
        let end = acquired.last().and_then(|range| Offset::new(range.last_offset.checked_add(1)?));
        let bounds = if are_valid { Offset::new(offset).zip(end) } else { None };
        let Some((start, end)) = bounds else {
            return Err(corrupt("the acquired offset ranges are invalid".to_owned()));
        };

        // A size limit can cut off a batch after the acquired ones, so stop at the last of those.
        let mut bytes_len = 0;
        let mut is_complete = false;
        for batch in split_batches(&records) {
            let batch = batch.map_err(|error| corrupt(error.to_string()))?;
            if check_crcs {
                batch.check_crc().map_err(|error| corrupt(error.to_string()))?;
            }
            bytes_len += batch.bytes().len();
            is_complete = batch.header().last_offset() >= end.get() - 1;
            if is_complete {
                break;
            }
        }
        if !is_complete && bytes_len < records.len() {
            return Err(corrupt("an acquired batch is truncated".to_owned()));
        }

        let fetched = Fetched {
            records: records.slice(..bytes_len),
            ..Fetched::jump(tp.clone(), start, end)
        };
        let mut deliveries = Vec::new();
        let mut ranges = acquired.iter().peekable();
        let _ = fetched.for_each(|record| {
            while ranges.next_if(|range| range.last_offset < record.offset.get()).is_some() {}
            let Some(range) = ranges.peek() else { return ControlFlow::Break(()) };
            if range.first_offset <= record.offset.get() {
                deliveries.push(ShareDelivery {
                    origin,
                    offset: record.offset,
                    count: range.delivery_count,
                });
            }
            ControlFlow::Continue(())
        })?;
        if !deliveries.is_sorted_by(|a, b| a.offset < b.offset) {
            return Err(corrupt("the record offsets do not increase".to_owned()));
        }
        Ok(ShareRecords { fetched, deliveries })
    }

    /// Returns the first and last offset of each acquired range without records: transaction
    /// markers and compacted offsets.
    pub(super) fn gaps(&self, acquired: &[AcquiredRecords]) -> Vec<(i64, i64)> {
        let mut gaps = Vec::new();
        let mut offsets = self.deliveries.iter().map(|delivery| delivery.offset.get()).peekable();
        for range in acquired {
            let mut first = range.first_offset;
            while first <= range.last_offset {
                let end = offsets
                    .next_if(|offset| *offset <= range.last_offset)
                    .unwrap_or(range.last_offset + 1);
                if first < end {
                    gaps.push((first, end - 1));
                }
                first = end.saturating_add(1);
            }
        }
        gaps
    }
}
