//! Transforms fetched records, has their target check them and passes them to the job.
//!
//! A compressed batch whose records all stay as they are is sent without compressing it again. It
//! is not even decompressed if no transform and no guard needs its records.

use std::ops::ControlFlow;

use super::dead_letters::DeadLetters;
use super::delivery::{REPARTITIONED, send};
use super::overwrites::Overwrites;
use super::routes::Route;
use super::{Copier, Transform, Transformed, source_truncated};
use crate::client::{
    ClientError, CompressedRecords, Compression, ConsumerRecord, Fetched, FetchedBatch, Header,
    NO_TIMESTAMP, NewRecord, StoredBatch,
};
use crate::records::record::{HeaderView, InputRecord, RecordView};
use crate::tools::write::job::Job;
use crate::tools::write::target::Origin;
use crate::tools::{ToolError, ToolErrorKind};
use crate::types::{Offset, TopicPartition, WallMs};

/// A request holds one batch per partition, so small batches are merged, even though that means
/// compressing them again. These are the uncompressed sizes from which it no longer pays: for gzip,
/// for the fast codecs, and for any codec once the target has been slow.
const REUSED_GZIP_BYTES_MIN: usize = 8 << 10;
const REUSED_BYTES_MIN: usize = 64 << 10;
const REUSED_SLOW_BYTES_MIN: usize = 256 << 10;

/// A parallel transform gets the records of about this many decompressed bytes at a time.
const GROUP_BYTES: usize = 2 << 20;

/// Why the rest of a fetch is not copied.
enum Stop {
    /// The end offset is reached.
    End,
    /// The target does not admit the record at this offset.
    Refused(Offset, ToolError),
    Failed(ToolError),
    Corrupt(ClientError),
}

/// The parts of a [`Copier`] that write one fetch.
struct FetchWriter<'c, 'a> {
    fetched: &'c Fetched,
    end: Offset,
    route: &'c mut Route<'a>,
    job: &'c mut Job<'a>,
    dead_letters: Option<&'c mut DeadLetters<'a>>,
    overwrites: Option<&'c mut Overwrites<'a>>,
}

/// A record that has passed the guards of its target.
struct Admitted<'r> {
    record: NewRecord<'r>,
    /// Whether it has left a partition that other records keep.
    has_moved: bool,
}

/// The first records of a batch that may be reused. They are admitted, but not sent yet.
struct Held<'b> {
    records: CompressedRecords<'b>,
    first_offset: Option<Offset>,
    count: usize,
}

impl Copier<'_> {
    /// Passes the fetched records to the job. Stops at `end`, or at the first record that cannot be
    /// copied.
    pub(super) fn write(
        &mut self,
        fetched: &Fetched,
        end: Offset,
        transform: Option<&mut (dyn Transform + '_)>,
    ) -> Result<(), ToolError> {
        let tp = fetched.tp();
        if let Some(rewound) = fetched.rewound() {
            if self.job.is_transactional() {
                return Err(source_truncated(tp, rewound.end));
            }
            // Records from before the truncation may still be in flight.
            self.job.flush()?;
            if let Some(offset_map) = self.routes.deliveries().offset_maps.get_mut(tp) {
                offset_map.rewind(rewound.start);
            }
        }

        let Some(route) = self.routes.writable(&tp.topic) else { return Ok(()) };
        let target = route.target.name().clone();
        let dead_letters = self.dead_letters.as_mut();
        if let Some(overwrites) = &mut self.overwrites {
            overwrites.on_fetch(&self.job);
        }
        let overwrites = self.overwrites.as_mut();
        let mut writer =
            FetchWriter { fetched, end, route, job: &mut self.job, dead_letters, overwrites };
        let failure = match writer.write_all(transform) {
            Ok(()) | Err(Stop::End) => None,
            Err(Stop::Refused(offset, error)) => self.on_refused(tp, offset, error),
            Err(Stop::Failed(failure)) => Some(failure),
            Err(Stop::Corrupt(error)) => return Err(error.into()),
        };
        if let Some(failure) = failure {
            self.routes.deliveries().failures.entry(target).or_insert(failure);
        }
        self.routes.check()
    }

    /// Returns the failure of the copy, unless its other partitions can go on.
    fn on_refused(
        &mut self,
        tp: &TopicPartition,
        offset: Offset,
        error: ToolError,
    ) -> Option<ToolError> {
        let error = error.context(format!("cannot copy {tp} from offset {offset}"));
        if matches!(error.kind, ToolErrorKind::SchemaConflict) {
            // The checkpoint stays at this end, so the next run starts at the same record.
            self.source.end_at(tp, offset);
            self.incomplete.insert(tp.topic.clone(), error);
            return None;
        }
        let position = (tp.clone(), offset.get().unsigned_abs());
        self.routes.deliveries().first_undelivered.get_or_insert(position);
        Some(error)
    }
}

/// Passes all records to the job, or fails at the first that cannot be written.
pub(in crate::tools) fn write_fetched<'a>(
    fetched: &Fetched,
    route: &mut Route<'a>,
    job: &mut Job<'a>,
    transform: Option<&mut (dyn Transform + '_)>,
) -> Result<(), ToolError> {
    let end = fetched.next_offset();
    let mut writer = FetchWriter { fetched, end, route, job, dead_letters: None, overwrites: None };
    match writer.write_all(transform) {
        Ok(()) | Err(Stop::End) => Ok(()),
        Err(Stop::Refused(_, error) | Stop::Failed(error)) => Err(error),
        Err(Stop::Corrupt(error)) => Err(error.into()),
    }
}

impl FetchWriter<'_, '_> {
    fn write_all(&mut self, mut transform: Option<&mut (dyn Transform + '_)>) -> Result<(), Stop> {
        if let Some(transform) = transform.as_deref_mut().filter(|it| it.is_parallel()) {
            return self.write_groups(transform);
        }
        let fetched = self.fetched;
        for stored in fetched.stored_batches() {
            let stored = stored.map_err(Stop::Corrupt)?;
            if transform.is_none() && self.write_unread(&stored)? {
                continue;
            }
            let batch = stored.decompress().map_err(Stop::Corrupt)?;
            self.write_batch(&batch, transform.as_deref_mut())?;
        }
        Ok(())
    }

    /// Sends a batch without decompressing it. Returns false if its records are needed.
    fn write_unread(&mut self, batch: &StoredBatch<'_>) -> Result<bool, Stop> {
        let Some(records) = batch.compressed() else { return Ok(false) };
        let offsets = batch.offsets();
        if offsets.end > self.end || !self.is_worth_reusing(&records) {
            return Ok(false);
        }
        if !self.route.target.admits_unread(WallMs(records.base_timestamp)) {
            return Ok(false);
        }
        // With check.crcs=false, damage would otherwise get a valid CRC from the producer.
        if batch.view().check_crc().is_err() {
            return Ok(false);
        }
        self.push_compressed(&records, offsets.start)
    }

    fn write_groups(&mut self, transform: &mut dyn Transform) -> Result<(), Stop> {
        let fetched = self.fetched;
        let mut group = Vec::new();
        let mut group_bytes = 0;
        for batch in fetched.batches() {
            if batch.is_err() || group_bytes >= GROUP_BYTES {
                self.write_group(&std::mem::take(&mut group), transform)?;
                group_bytes = 0;
            }
            let batch = batch.map_err(Stop::Corrupt)?;
            group_bytes += batch.bytes_len();
            group.push(batch);
        }
        self.write_group(&group, transform)
    }

    fn write_group(
        &mut self,
        batches: &[FetchedBatch<'_>],
        transform: &mut dyn Transform,
    ) -> Result<(), Stop> {
        let mut records = Vec::new();
        let collected = batches.iter().flat_map(FetchedBatch::records).try_for_each(|record| {
            let record = record.map_err(Stop::Corrupt)?;
            if record.offset >= self.end {
                return Err(Stop::End);
            }
            records.push(record);
            Ok(())
        });
        let fetched = self.fetched;
        let headers = Vec::from_iter(records.iter().map(HeaderView::all));
        let views = records.iter().zip(&headers);
        let views = Vec::from_iter(views.map(|(record, all)| RecordView::of(fetched, record, all)));

        let mut sources = records.iter();
        let mut written = Ok(());
        transform.apply_all(&views, &mut |results| {
            let source = sources.next().expect("each record has one outcome");
            written = match results {
                Ok(results) => self.write_results(&results, source),
                Err(error) => self.set_aside(source, Stop::Failed(error)),
            };
            if written.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        written.and(collected)
    }

    fn write_batch(
        &mut self,
        batch: &FetchedBatch<'_>,
        mut transform: Option<&mut (dyn Transform + '_)>,
    ) -> Result<(), Stop> {
        let reusable = batch.compressed().filter(|records| self.is_worth_reusing(records));
        let mut held = reusable.map(Held::new);
        let mut write = |record: &ConsumerRecord<'_>| -> Result<(), Stop> {
            let views;
            let mut transformed = Ok(Transformed::Unchanged);
            if record.offset >= self.end {
                transformed = Err(Stop::End);
            } else if let Some(transform) = &mut transform {
                views = HeaderView::all(record);
                let view = RecordView::of(self.fetched, record, &views);
                transformed = transform.apply(&view).map_err(Stop::Failed);
            }
            if !matches!(transformed, Ok(Transformed::Unchanged)) {
                self.release(batch, held.take())?;
            }
            match transformed {
                Ok(Transformed::Unchanged) => {}
                Ok(Transformed::Replaced(results)) => return self.write_results(&results, record),
                Err(stop) => return self.set_aside(record, stop),
            }

            let headers: Vec<Header<'_>> = record.headers.collect();
            let admitted = self.admit(self.unchanged(record, &headers), record.offset);
            if let Some(first) = &mut held {
                if admitted.is_ok() && first.add(record) {
                    return Ok(());
                }
                self.release(batch, held.take())?;
            }
            match admitted {
                Ok(admitted) => self.push(&admitted, record),
                Err(stop) => self.set_aside(record, stop),
            }
        };
        let flow = batch.for_each(&mut |record| match write(record) {
            Ok(()) => ControlFlow::Continue(()),
            Err(stop) => ControlFlow::Break(stop),
        });
        if let ControlFlow::Break(stop) = flow.map_err(Stop::Corrupt)? {
            return Err(stop);
        }

        if let Some(Held { records, first_offset: Some(first), count }) = &held
            && *count as i64 == i64::from(records.records_count)
            && self.push_compressed(records, *first)?
        {
            return Ok(());
        }
        self.release(batch, held)
    }

    /// Makes a record a dead letter if `stop` concerns only that record, and else returns `stop`.
    fn set_aside(&mut self, record: &ConsumerRecord<'_>, stop: Stop) -> Result<(), Stop> {
        match (&mut self.dead_letters, &stop) {
            (Some(letters), Stop::Refused(_, error) | Stop::Failed(error))
                if matches!(error.kind, ToolErrorKind::RecordRejected) =>
            {
                let sent = letters.send(self.job, self.fetched.tp(), record, &error.message);
                sent.map_err(Stop::Failed)
            }
            _ => Err(stop),
        }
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

    /// Sends the held records of a batch one by one.
    fn release(&mut self, batch: &FetchedBatch<'_>, held: Option<Held<'_>>) -> Result<(), Stop> {
        let Some(held) = held else { return Ok(()) };
        for source in batch.records().take(held.count) {
            let source = source.map_err(Stop::Corrupt)?;
            let headers: Vec<Header<'_>> = source.headers.collect();
            let record = self.unchanged(&source, &headers);
            self.push(&Admitted { record, has_moved: false }, &source)?;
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
            match self.admit(new, source.offset) {
                Ok(new) => admitted.push(new),
                Err(stop) => return self.set_aside(source, stop),
            }
        }
        for new in &admitted {
            if let NewRecord { key: Some(key), value: None, .. } = new.record
                && let Some(overwrites) = &mut self.overwrites
                && overwrites.contains(key, self.job).map_err(Stop::Failed)?
            {
                continue;
            }
            self.push(new, source)?;
        }
        Ok(())
    }

    #[inline]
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

    /// `offset` is that of the record's source.
    #[inline]
    fn admit<'r>(
        &mut self,
        mut record: NewRecord<'r>,
        offset: Offset,
    ) -> Result<Admitted<'r>, Stop> {
        let refused = |error| Stop::Refused(offset, error);
        let has_moved = self.route.keeps_partitions && record.partition.is_none();
        let origin = Origin::at(self.fetched.tp().partition, offset);
        self.route.target.admit(&mut record, origin).map_err(refused)?;
        Ok(Admitted { record, has_moved })
    }

    #[inline]
    fn push(&mut self, new: &Admitted<'_>, source: &ConsumerRecord<'_>) -> Result<(), Stop> {
        let flags = if new.has_moved { REPARTITIONED } else { 0 };
        let writer = self.route.target.writer();
        send(self.job, writer, &new.record, (self.fetched.tp(), source), flags)
            .map_err(Stop::Failed)
    }

    /// Returns false if the records must be sent one by one.
    fn push_compressed(
        &mut self,
        records: &CompressedRecords<'_>,
        first: Offset,
    ) -> Result<bool, Stop> {
        let writer = self.route.target.writer();
        let partition = self.fetched.tp().partition;
        let tag = first.get().unsigned_abs();
        self.job.send_compressed(writer, records, partition, tag).map_err(Stop::Failed)
    }
}

impl<'b> Held<'b> {
    fn new(records: CompressedRecords<'b>) -> Held<'b> {
        // Some producers leave the header's timestamp wrong, and retention depends on it.
        let records = CompressedRecords { max_timestamp: NO_TIMESTAMP.0, ..records };
        Held { records, first_offset: None, count: 0 }
    }

    /// Returns false if compaction has removed a record before this one.
    #[inline]
    fn add(&mut self, record: &ConsumerRecord<'_>) -> bool {
        let first = *self.first_offset.get_or_insert(record.offset);
        if (record.offset - first).get() != self.count as i64 {
            return false;
        }
        self.count += 1;
        let timestamp = record.timestamp.unwrap_or(NO_TIMESTAMP);
        self.records.max_timestamp = self.records.max_timestamp.max(timestamp.0);
        true
    }
}

fn headers_of<'r>(record: &'r InputRecord<'_>) -> Vec<Header<'r>> {
    record.headers.iter().map(|(key, value)| Header { key, value: value.as_deref() }).collect()
}
