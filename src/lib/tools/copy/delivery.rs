//! Tags each record with its source offset, and tracks what the target has acknowledged or rejected.

use std::collections::{BTreeMap, BTreeSet};

use crate::client::{
    ClientError, ConsumerRecord, DeliveryReport, NewRecord, PushError, TopicWriter,
};
use crate::tools::offset_map::OffsetMap;
use crate::tools::write::job::{DEAD_LETTER, Job};
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::{Offset, TopicName, TopicPartition};

/// A record's tag is its source offset, with this bit if the partitioner has placed it.
pub(super) const REPARTITIONED: u64 = 1 << 63;

/// State updated by the producer's delivery callback.
#[derive(Debug, Default)]
pub(super) struct DeliveryState {
    /// Maps target partitions to source partitions, for routes that keep partitions.
    pub sources: BTreeMap<TopicPartition, TopicPartition>,
    pub offset_maps: BTreeMap<TopicPartition, OffsetMap>,
    /// The first error of each target topic.
    pub failures: BTreeMap<TopicName, ToolError>,
    /// The target partition and source offset of the first failed record.
    pub first_undelivered: Option<(TopicPartition, u64)>,
    /// Source partitions whose target lost acknowledged records.
    pub truncated: BTreeSet<TopicPartition>,
}

impl DeliveryState {
    pub fn on_delivery(&mut self, deliveries: &DeliveryReport) {
        if deliveries.outcome().is_ok()
            && let Err(failure) = self.on_acknowledged(deliveries)
        {
            self.failures.entry(deliveries.tp().topic.clone()).or_insert(failure);
        }
        self.on_failure(deliveries);
    }

    /// Notes a batch if it has failed.
    pub fn on_failure(&mut self, deliveries: &DeliveryReport) {
        let Err(error) = deliveries.outcome() else { return };
        let offset = deliveries.tags().next().unwrap_or_default() & !(REPARTITIONED | DEAD_LETTER);
        self.first_undelivered.get_or_insert_with(|| (deliveries.tp().clone(), offset));
        let topic = deliveries.tp().topic.clone();
        self.failures.entry(topic).or_insert_with(|| failure(deliveries, offset, error));
    }

    /// Updates the offset map. Fails if the target reuses offsets, as after an unclean election;
    /// the loss cannot be detected later.
    fn on_acknowledged(&mut self, deliveries: &DeliveryReport) -> Result<(), ToolError> {
        let Some(tp) = self.sources.get(deliveries.tp()) else { return Ok(()) };
        let offset_map = self.offset_maps.entry(tp.clone()).or_default();
        for (tag, target) in deliveries.offsets() {
            // A record that was partitioned again may have come from any partition.
            let Some(source) = i64::try_from(tag).ok().and_then(Offset::new) else { continue };
            // A retried batch may be acknowledged after later batches.
            if target < offset_map.end_min() && offset_map.source_end() <= Some(source) {
                self.truncated.insert(tp.clone());
                return Err(target_truncated(deliveries.tp(), offset_map.end_min()));
            }
            offset_map.record(source, target);
        }
        Ok(())
    }
}

/// Passes a record to the job. Its tag is the offset of its `source` with the bits of `flags`.
#[inline]
pub(super) fn send(
    job: &mut Job<'_>,
    writer: &mut TopicWriter,
    new: &NewRecord<'_>,
    (tp, source): (&TopicPartition, &ConsumerRecord<'_>),
    flags: u64,
) -> Result<(), ToolError> {
    // Keep the codec. Uncompressed records need more space and may exceed the target's size limit.
    writer.set_compression(source.batch.compression);
    let Err(error) = job.send(writer, new, source.offset.get().unsigned_abs() | flags)? else {
        return Ok(());
    };
    let message = format!("{tp} offset {}: {error}", source.offset);
    let PushError::TooLarge { bytes_len, bytes_max } = error else {
        return Err(ToolError::new(ToolErrorKind::RecordRejected, message));
    };
    Err(ToolError { message, ..ClientError::RecordTooLarge { bytes_len, bytes_max }.into() })
}

fn failure(deliveries: &DeliveryReport, offset: u64, error: &ClientError) -> ToolError {
    let fate =
        if deliveries.may_be_stored() { "may not have been written" } else { "was not written" };
    ToolError::new(
        ToolErrorKind::Delivery(Box::new(error.duplicate())),
        format!("{}: the record at source offset {offset} {fate}: {error}", deliveries.tp()),
    )
}

/// Returns the error for a target partition that lost acknowledged records.
pub(super) fn target_truncated(tp: &TopicPartition, end_min: Offset) -> ToolError {
    ToolError::new(
        ToolErrorKind::TargetTruncated,
        format!("{tp} has lost records in the target: its end offset was {end_min}"),
    )
}
