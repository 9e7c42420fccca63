//! Checks fetched records, transforms them and passes them to the producer.
//!
//! A compressed batch whose records all stay as they are is sent without compressing it again.

use std::ops::ControlFlow;
use std::sync::Mutex;

use super::delivery::{DeliveryState, REPARTITIONED, lock};
use super::schema_ids::SchemaIdCheck;
use super::split_keys::SplitKeyCheck;
use super::{Copier, Route, source_truncated};
use crate::client::{
    ClientError, CompressedRecords, Compression, ConsumerRecord, Fetched, FetchedBatch, Header,
    NO_TIMESTAMP, NewRecord, PushError, TopicWriter,
};
use crate::records::record::{HeaderView, InputRecord, RecordView};
use crate::tools::admin::expiry::ExpiryCheck;
use crate::tools::write::job::Job;
use crate::tools::{Endpoint, ToolError, ToolErrorKind, offsets};
use crate::types::{Offset, TopicPartition, WallMs};

/// A request holds one batch per partition, so small batches are merged, even though that means
/// compressing them again. These are the uncompressed sizes from which it no longer pays: for gzip,
/// for the fast codecs, and for any codec once the target has been slow.
const REUSED_GZIP_BYTES_MIN: usize = 8 << 10;
const REUSED_BYTES_MIN: usize = 64 << 10;
const REUSED_SLOW_BYTES_MIN: usize = 256 << 10;

/// Selects and edits the records of a copy.
pub trait Transform {
    /// Returns what to write for a record. An error stops the copy.
    fn apply<'r>(&mut self, record: &RecordView<'r>) -> Result<Transformed<'r>, ToolError>;
}

/// The result of a [`Transform`].
#[derive(Debug)]
pub enum Transformed<'r> {
    /// The record itself.
    Unchanged,
    /// Any number of records. One without a partition is partitioned again.
    Replaced(Vec<InputRecord<'r>>),
}

/// Why the rest of a fetch is not copied.
enum Stop {
    /// The end offset is reached.
    End,
    /// The record at this offset has a schema id that must not be copied.
    SchemaConflict(Offset, String),
    Failed(ToolError),
    Corrupt(ClientError),
}

/// The parts of a [`Copier`] that write one fetch.
struct FetchWriter<'c, 'a> {
    fetched: &'c Fetched,
    end: Option<Offset>,
    from: Endpoint<'a>,
    to: Endpoint<'a>,
    route: &'c Route,
    writer: &'c mut TopicWriter,
    job: &'c mut Job<'a>,
    delivery_state: &'c Mutex<DeliveryState>,
    expiry: &'c mut Option<ExpiryCheck>,
    /// Only a record that is older than all checked ones needs another check.
    oldest_checked: WallMs,
    split_keys: &'c mut Option<SplitKeyCheck>,
    schema_ids: &'c mut Option<SchemaIdCheck<'a>>,
}

impl Copier<'_> {
    /// Passes the fetched records to the producer. Stops at the end offset, or at the first record
    /// that cannot be copied.
    pub(super) fn write(
        &mut self,
        fetched: &Fetched,
        transform: Option<&mut (dyn Transform + '_)>,
    ) -> Result<(), ToolError> {
        let tp = fetched.tp();
        let end = self.end(tp);
        if self.writers.contains_key(&tp.topic) {
            self.check_continuity(fetched, end)?;
        }

        let Some((writer, route)) = self.writers.get_mut(&tp.topic) else { return Ok(()) };
        offsets::warn_rewound(self.reporter, fetched);
        let mut fetch_writer = FetchWriter {
            fetched,
            end,
            from: self.from,
            to: self.to,
            route,
            writer,
            job: &mut self.job,
            delivery_state: &self.delivery_state,
            expiry: &mut self.expiry,
            oldest_checked: ExpiryCheck::checked_before(),
            split_keys: &mut self.split_keys,
            schema_ids: &mut self.schema_ids,
        };
        match fetch_writer.write_all(transform) {
            Ok(()) | Err(Stop::End) => {}
            Err(Stop::SchemaConflict(offset, reason)) => {
                // The checkpoint stays at this end, so the next run starts at the same record.
                self.ends.insert(tp.clone(), Some(offset));
                self.incomplete.insert(tp.topic.clone(), schema_conflict(tp, offset, &reason));
            }
            Err(Stop::Failed(failure)) => {
                lock(&self.delivery_state).failures.entry(route.to.clone()).or_insert(failure);
            }
            Err(Stop::Corrupt(error)) => return Err(error.into()),
        }
        self.check()
    }

    /// Handles a truncation of the source or a gap in it, if one precedes the fetched records.
    fn check_continuity(
        &mut self,
        fetched: &Fetched,
        end: Option<Offset>,
    ) -> Result<(), ToolError> {
        let tp = fetched.tp();
        if let Some(rewound) = fetched.rewound() {
            if self.job.is_transactional() {
                return Err(source_truncated(tp, rewound.end));
            }
            // Records from before the truncation may still be in flight.
            self.job.flush()?;
            if let Some(offset_map) = lock(&self.delivery_state).offset_maps.get_mut(tp) {
                offset_map.rewind(rewound.start);
            }
        }

        if let Some(skipped) = fetched.skipped() {
            self.on_gap(tp, skipped.start..skipped.end.min(end.unwrap_or(skipped.end)));
        }
        Ok(())
    }
}

impl FetchWriter<'_, '_> {
    fn write_all(&mut self, mut transform: Option<&mut (dyn Transform + '_)>) -> Result<(), Stop> {
        let fetched = self.fetched;
        for batch in fetched.batches() {
            self.write_batch(&batch.map_err(Stop::Corrupt)?, transform.as_deref_mut())?;
        }
        Ok(())
    }

    fn write_batch(
        &mut self,
        batch: &FetchedBatch<'_>,
        mut transform: Option<&mut (dyn Transform + '_)>,
    ) -> Result<(), Stop> {
        let mut reusable = batch.compressed().filter(|records| self.is_worth_reusing(records));
        // While the batch may be reused, its records are only checked and counted.
        let mut held_count = 0;
        let mut held_bytes = 0;
        let mut first_offset = None;
        let mut max_timestamp = NO_TIMESTAMP;
        let mut write = |record: &ConsumerRecord<'_>| -> Result<(), Stop> {
            let views;
            let mut transformed = Ok(Transformed::Unchanged);
            if self.end.is_some_and(|end| end <= record.offset) {
                transformed = Err(Stop::End);
            } else if let Some(transform) = &mut transform {
                views = HeaderView::all(record);
                let view = RecordView::of(self.fetched, record, &views);
                transformed = transform.apply(&view).map_err(Stop::Failed);
            }

            let headers: Vec<Header<'_>> = record.headers.collect();
            let unchanged = self.unchanged(record, &headers);
            if let Ok(Transformed::Unchanged) = transformed
                && let Err(stop) = self.admit(&unchanged, record.offset)
            {
                transformed = Err(stop);
            }
            if reusable.is_some() {
                let first = *first_offset.get_or_insert(record.offset);
                let is_consecutive = (record.offset - first).get() == held_count as i64;
                if is_consecutive && matches!(transformed, Ok(Transformed::Unchanged)) {
                    held_count += 1;
                    held_bytes +=
                        record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
                    max_timestamp = max_timestamp.max(record.timestamp.unwrap_or(NO_TIMESTAMP));
                    return Ok(());
                }
                reusable = None;
                self.push_first(batch, held_count)?;
            }

            match transformed? {
                Transformed::Unchanged => self.push(&unchanged, record),
                Transformed::Replaced(results) => self.write_results(&results, record),
            }
        };
        let flow = batch.for_each(&mut |record| match write(record) {
            Ok(()) => ControlFlow::Continue(()),
            Err(stop) => ControlFlow::Break(stop),
        });
        if let ControlFlow::Break(stop) = flow.map_err(Stop::Corrupt)? {
            return Err(stop);
        }

        let (Some(records), Some(first_offset)) = (reusable, first_offset) else { return Ok(()) };
        // Some producers leave the header's timestamp wrong, and retention depends on it.
        let records = CompressedRecords { max_timestamp: max_timestamp.0, ..records };
        let partition = self.fetched.tp().partition;
        let is_complete = held_count as i64 == i64::from(records.records_count);
        if is_complete {
            let tag = first_offset.get().unsigned_abs();
            let sent =
                self.job.send_compressed(self.writer, (&records, held_bytes), partition, tag);
            if sent.map_err(Stop::Failed)? {
                return Ok(());
            }
        }
        self.push_first(batch, held_count)
    }

    fn is_worth_reusing(&self, records: &CompressedRecords<'_>) -> bool {
        let bytes_min = if self.job.is_target_slow() {
            REUSED_SLOW_BYTES_MIN
        } else if records.compression == Compression::Gzip {
            REUSED_GZIP_BYTES_MIN
        } else {
            REUSED_BYTES_MIN
        };
        self.route.keeps_partitions && records.uncompressed_len >= bytes_min
    }

    /// Pushes the first records of a batch, which have passed [`Self::admit`].
    fn push_first(&mut self, batch: &FetchedBatch<'_>, count: usize) -> Result<(), Stop> {
        for record in batch.records().take(count) {
            let record = record.map_err(Stop::Corrupt)?;
            let headers: Vec<Header<'_>> = record.headers.collect();
            let unchanged = self.unchanged(&record, &headers);
            self.push(&unchanged, &record)?;
        }
        Ok(())
    }

    fn write_results(
        &mut self,
        results: &[InputRecord<'_>],
        source: &ConsumerRecord<'_>,
    ) -> Result<(), Stop> {
        let headers: Vec<Vec<Header<'_>>> = results.iter().map(headers_of).collect();
        let original = self.unchanged(source, &[]);
        let mut admitted = Vec::with_capacity(results.len());
        // A checkpoint cannot lie between two results, so all are checked before one is sent.
        for (result, headers) in results.iter().zip(&headers) {
            let new = NewRecord {
                key: result.key.as_deref(),
                value: result.value.as_deref(),
                headers,
                timestamp: result.timestamp.map(WallMs).or(original.timestamp),
                partition: result.partition.and(original.partition),
            };
            self.admit(&new, source.offset)?;
            admitted.push(new);
        }
        for new in &admitted {
            self.push(new, source)?;
        }
        Ok(())
    }

    fn unchanged<'r>(
        &self,
        record: &ConsumerRecord<'r>,
        headers: &'r [Header<'r>],
    ) -> NewRecord<'r> {
        NewRecord {
            key: record.key,
            value: record.value,
            headers,
            timestamp: Some(record.timestamp.unwrap_or(NO_TIMESTAMP)),
            partition: self.route.keeps_partitions.then_some(self.fetched.tp().partition),
        }
    }

    /// Checks that the target would keep the record and that consumers can decode it.
    /// `offset` is that of its source.
    #[inline]
    fn admit(&mut self, new: &NewRecord<'_>, offset: Offset) -> Result<(), Stop> {
        let tp = self.fetched.tp();
        if let Some(expiry) = self.expiry.as_mut()
            && let Some(time) = new.timestamp
            && time < self.oldest_checked
            && time != NO_TIMESTAMP
        {
            let source = Some((self.from, &tp.topic));
            if let Err(error) = expiry.check(source, (self.to, &self.route.to), time) {
                let position = (tp.clone(), offset.get().unsigned_abs());
                lock(self.delivery_state).first_undelivered.get_or_insert(position);
                return Err(Stop::Failed(not_copied(tp, offset, error)));
            }
            self.oldest_checked = time;
        }

        if let Some(split_keys) = self.split_keys.as_mut()
            && let Some(key) = new.key
        {
            split_keys.check(tp, key, new.partition.is_none()).map_err(Stop::Failed)?;
        }

        if let Some(schema_ids) = self.schema_ids.as_mut() {
            let conflict = schema_ids.conflict(new).map_err(|error| {
                Stop::Failed(ToolError::from(error).context("cannot compare schema ids"))
            })?;
            if let Some(reason) = conflict {
                return Err(Stop::SchemaConflict(offset, reason));
            }
        }
        Ok(())
    }

    #[inline]
    fn push(&mut self, new: &NewRecord<'_>, source: &ConsumerRecord<'_>) -> Result<(), Stop> {
        // Keep the codec. Uncompressed records need more space and may exceed the target's size
        // limit.
        self.writer.set_compression(source.batch.compression);
        let has_moved = self.route.keeps_partitions && new.partition.is_none();
        let flag = if has_moved { REPARTITIONED } else { 0 };
        let position = (self.fetched.tp(), source.offset);
        send(self.job, self.writer, new, position, flag).map_err(Stop::Failed)
    }
}

/// Passes a record to the job. Its tag is its source offset with the bits of `flags`.
#[inline]
pub(super) fn send(
    job: &mut Job<'_>,
    writer: &mut TopicWriter,
    new: &NewRecord<'_>,
    (tp, offset): (&TopicPartition, Offset),
    flags: u64,
) -> Result<(), ToolError> {
    let Err(error) = job.send(writer, new, offset.get().unsigned_abs() | flags)? else {
        return Ok(());
    };
    let message = format!("{tp} offset {offset}: {error}");
    let PushError::TooLarge { bytes_len, bytes_max } = error else {
        return Err(ToolError::new(ToolErrorKind::RecordRejected, message));
    };
    Err(ToolError { message, ..ClientError::RecordTooLarge { bytes_len, bytes_max }.into() })
}

fn headers_of<'r>(record: &'r InputRecord<'_>) -> Vec<Header<'r>> {
    record.headers.iter().map(|(key, value)| Header { key, value: value.as_deref() }).collect()
}

/// Returns the error for a record that did not pass the [`ExpiryCheck`].
fn not_copied(tp: &TopicPartition, offset: Offset, error: ToolError) -> ToolError {
    let error = error.context(format!("cannot copy {tp} from offset {offset}"));
    if !matches!(error.kind, ToolErrorKind::RecordExpired) {
        return error;
    }
    error.hint("give the target retention.ms=-1, or copy anyway with --allow-loss")
}

/// Returns the error for a record whose schema id may mean another schema in the target.
fn schema_conflict(tp: &TopicPartition, offset: Offset, reason: &str) -> ToolError {
    let message = format!("cannot copy {tp} from offset {offset}: {reason}");
    ToolError::new(ToolErrorKind::SchemaConflict, message).hint(
        "give them the target's ids with 'topic copy --to', --registry and --to-registry, or pass \
         --keep-schema-ids and decode them with the source's registry",
    )
}
