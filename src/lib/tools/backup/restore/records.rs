//! Writes the records that the partitions of the target lack.

use std::borrow::Cow;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, PoisonError};

use super::claims::count_key;
use super::{PartitionTarget, Progress, Restore, WRITING_KEY};
use crate::client::{DeliveryReport, Fetched};
use crate::protocol::records::{BatchBuilder, BatchOptions};
use crate::records::record::{HeaderView, InputRecord, RecordView};
use crate::records::time::now_ms;
use crate::registry::archive::NewIds;
use crate::registry::serdes::{IdTranslator, RecordPart};
use crate::tools::admin::retention::RETENTION_MS;
use crate::tools::backup::format::offset;
use crate::tools::backup::schemas::registry_error;
use crate::tools::backup::segment::{DataFiles, SegmentReader};
use crate::tools::backup::selected::{Filter, MomentPartition};
use crate::tools::copy::routes::Routes;
use crate::tools::copy::write::write_fetched;
use crate::tools::copy::{Transform, Transformed};
use crate::tools::write::job::{Guarantee, Job, JobParams, Totals};
use crate::tools::write::target::{OnExpired, Target, TargetRules};
use crate::tools::{CancellationToken, ToolError, ToolErrorKind};
use crate::types::{Offset, TopicPartition};

/// What the target has acknowledged in this run.
#[derive(Clone, Copy, Default)]
struct Acknowledged {
    count: u64,
    end: i64,
}

type Acknowledgements = Mutex<BTreeMap<TopicPartition, Acknowledged>>;

/// The records of a partition that are not written yet.
struct Cursor<'m> {
    topic_index: usize,
    partition: &'m MomentPartition,
    files: &'m DataFiles,
    piece_index: usize,
    reader: SegmentReader<'m>,
}

/// Leaves out the records after the moment, and translates schema ids.
struct RecordEdit<'m, 't> {
    filter: Filter<'m>,
    ids: &'m mut TopicIds<'t>,
}

#[derive(Default)]
struct TopicIds<'t> {
    translators: Vec<(RecordPart, IdTranslator<'t>)>,
    /// Whether a key must keep its bytes, because they decide where its later values go.
    needs_keys: bool,
}

/// The producer of a run.
struct Writer<'a> {
    job: Job<'a>,
    routes: Routes<'a>,
    acknowledged: Arc<Acknowledgements>,
}

impl<'a> Restore<'a> {
    /// Returns early after a cancellation.
    pub(super) fn write_records(
        &self,
        targets: &mut [PartitionTarget],
        new_ids: &NewIds,
        progress: &mut Progress<'_>,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<Totals, ToolError> {
        let mut writer = self.new_writer(progress)?;
        self.find_written(targets, progress.entries.contains_key(WRITING_KEY), &writer.job)?;
        self.write_rest(&mut writer, targets, new_ids, progress, on_progress)?;
        progress.job.put(WRITING_KEY, None)?;
        progress.job.commit()?;
        Ok(writer.job.totals())
    }

    /// Deletes keys in the target of a partition of the topic with this index.
    pub(super) fn write_tombstones(
        &self,
        index: usize,
        source: &TopicPartition,
        keys: &BTreeSet<Vec<u8>>,
        progress: &Progress<'_>,
    ) -> Result<(), ToolError> {
        if keys.is_empty() {
            return Ok(());
        }
        let mut writer = self.new_writer(progress)?;
        self.open_route(&mut writer, index)?;
        for key in keys {
            let mut builder = BatchBuilder::new(BatchOptions::default());
            builder
                .append(now_ms(), Some(key.as_slice()), None, &[])
                .expect("the key fitted into a batch");
            let batch = builder.finish();
            let fetched = Fetched::of_batches(source.clone(), batch.into(), offset(0)..offset(1));
            let route = writer.routes.writable(&source.topic).expect("the route is open");
            write_fetched(&fetched, route, &mut writer.job, None)?;
        }
        writer.job.flush()?;
        writer.routes.check()
    }

    fn new_writer(&self, progress: &Progress<'_>) -> Result<Writer<'a>, ToolError> {
        let routes = Routes::new(self.to, false);
        let on_failure = routes.on_failure();
        let acknowledged = Arc::new(Acknowledgements::default());
        let shared = Arc::clone(&acknowledged);
        let on_delivery = Arc::new(move |report: &DeliveryReport| {
            let Ok(metadata) = report.outcome() else { return on_failure(report) };
            let mut all = shared.lock().unwrap_or_else(PoisonError::into_inner);
            let partition = all.entry(report.tp().clone()).or_default();
            partition.count += report.records_count();
            let base = metadata.base_offset.unwrap_or_default().get();
            partition.end = partition.end.max(base.saturating_add_unsigned(report.records_count()));
        });
        let id = format!("{}-records", progress.job.progress().transactional_id());
        let params = JobParams { guarantee: Guarantee::Exclusive(id), follows: false, on_delivery };
        let mut job = Job::new(self.to, params, self.reporter)?;
        job.cancellation.clone_from(&progress.job.cancellation);
        Ok(Writer { job, routes, acknowledged })
    }

    fn write_rest(
        &self,
        writer: &mut Writer<'a>,
        targets: &[PartitionTarget],
        new_ids: &NewIds,
        progress: &mut Progress<'_>,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<(), ToolError> {
        let mut cursors = VecDeque::new();
        let mut ids = BTreeMap::new();
        for target in targets {
            let Some(cursor) = self.cursor(target)? else { continue };
            if let Entry::Vacant(entry) = ids.entry(target.topic_index) {
                self.open_route(writer, target.topic_index)?;
                entry.insert(self.topic_ids(target.topic_index, new_ids));
            }
            cursors.push_back(cursor);
        }

        let earlier_count: u64 = targets.iter().map(|target| target.written_count).sum();
        // Taking turns keeps all brokers busy.
        while let Some(mut cursor) = cursors.pop_front() {
            if writer.job.cancellation.as_ref().is_some_and(CancellationToken::is_cancelled) {
                break;
            }
            let Some(fetched) = cursor.next()? else { continue };
            // The commit fails if another run has taken over.
            if progress.job.is_commit_due() {
                writer.commit(targets, progress)?;
            }
            let ids = ids.get_mut(&cursor.topic_index).expect("each cursor has them");
            let filter = cursor.partition.filter(cursor.files, cursor.piece_index);
            writer.write(&fetched, RecordEdit { filter, ids })?;
            on_progress(earlier_count + writer.job.totals().records);
            cursors.push_back(cursor);
        }
        writer.job.flush()?;
        writer.commit(targets, progress)
    }

    fn open_route(&self, writer: &mut Writer<'a>, index: usize) -> Result<(), ToolError> {
        let is_chosen = self.params.configs.contains_key(RETENTION_MS);
        let rules = TargetRules {
            allows_loss: self.params.allows_loss,
            on_expired: if is_chosen { OnExpired::Allow } else { OnExpired::Keep },
            ..TargetRules::default()
        };
        let target = Target::new(self.to, self.names[index].clone(), rules, self.reporter);
        Ok(writer.routes.open(
            self.moment.topics[index].name(),
            target,
            true,
            writer.job.producer(),
        )?)
    }

    fn topic_ids<'t>(&'t self, index: usize, new_ids: &'t NewIds) -> TopicIds<'t> {
        let topic = &self.moment.topics[index];
        let Some(registry) = self.params.registry else { return TopicIds::default() };
        if new_ids.is_empty() {
            return TopicIds::default();
        }
        let translator =
            |part| (part, IdTranslator::new(part, topic.name().as_str(), new_ids, registry));
        TopicIds {
            translators: [RecordPart::Key, RecordPart::Value].map(translator).into(),
            needs_keys: topic.is_compacted()
                && topic.partitions.len() > 1
                && !self.params.allows_loss,
        }
    }

    pub(super) fn partition(&self, target: &PartitionTarget) -> &MomentPartition {
        &self.moment.topics[target.topic_index].partitions[target.index]
    }

    /// Returns `None` if the target has all records.
    fn cursor(&self, target: &PartitionTarget) -> Result<Option<Cursor<'_>>, ToolError> {
        let files = &self.moment.files;
        let partition = self.partition(target);
        let mut next: Option<(usize, Offset)> = None;
        partition.for_each_from(files, target.written_count, &mut |piece_index, record| {
            next = Some((piece_index, record.offset));
            ControlFlow::Break(())
        })?;
        Ok(next.map(|(piece_index, from)| Cursor {
            topic_index: target.topic_index,
            partition,
            files,
            piece_index,
            reader: partition.read(files, piece_index, from),
        }))
    }
}

impl Writer<'_> {
    fn write(&mut self, fetched: &Fetched, mut edit: RecordEdit<'_, '_>) -> Result<(), ToolError> {
        let has_work = !edit.filter.has_all() || !edit.ids.translators.is_empty();
        let transform = has_work.then_some(&mut edit as &mut dyn Transform);
        let route = self.routes.writable(&fetched.tp().topic).expect("the route is open");
        write_fetched(fetched, route, &mut self.job, transform)?;
        self.routes.check()
    }

    /// Stores the acknowledged counts. Fails if a partition has got another producer's records.
    fn commit(
        &mut self,
        targets: &[PartitionTarget],
        progress: &mut Progress<'_>,
    ) -> Result<(), ToolError> {
        let mut counts = self.counts(targets);
        // A batch that was retried may be acknowledged after later ones.
        if counts.is_err() {
            self.job.flush()?;
            counts = self.counts(targets);
        }
        self.routes.check()?;
        for (target, count) in targets.iter().zip(counts?) {
            progress.job.put(&count_key(&target.tp), Some(&count.to_string()))?;
        }
        progress.job.commit()
    }

    fn counts(&self, targets: &[PartitionTarget]) -> Result<Vec<u64>, ToolError> {
        let acknowledged = self.acknowledged.lock().unwrap_or_else(PoisonError::into_inner);
        let count = |target: &PartitionTarget| {
            let Acknowledged { count, end } =
                acknowledged.get(&target.tp).copied().unwrap_or_default();
            let count = target.written_count + count;
            if end <= target.base.saturating_add_unsigned(count) {
                return Ok(count);
            }
            let message =
                format!("another producer has written to {} during the restore", target.tp);
            Err(ToolError::new(ToolErrorKind::TargetNotEmpty, message)
                .hint("stop it, delete the topic, and run the same command again"))
        };
        targets.iter().map(count).collect()
    }
}

impl Cursor<'_> {
    fn next(&mut self) -> Result<Option<Fetched>, ToolError> {
        loop {
            if let Some(fetched) = self.reader.next()? {
                return Ok(Some(fetched));
            }
            // The file of a piece without selected records may be gone.
            let mut later = self.piece_index + 1..self.partition.pieces.len();
            let Some(index) = later.find(|index| self.partition.count_in(*index) > 0) else {
                return Ok(None);
            };
            self.piece_index = index;
            self.reader = self.partition.read(self.files, index, Offset::ZERO);
        }
    }
}

impl Transform for RecordEdit<'_, '_> {
    fn apply<'r>(&mut self, record: &RecordView<'r>) -> Result<Transformed<'r>, ToolError> {
        let producer_id = record.batch.transactional.then_some(record.batch.producer_id);
        if !self.filter.has(record.offset, record.timestamp, producer_id) {
            return Ok(Transformed::Replaced(Vec::new()));
        }
        if self.ids.translators.is_empty() {
            return Ok(Transformed::Unchanged);
        }
        let header = |it: &HeaderView<'r>| (Cow::from(it.name), it.value.map(Cow::from));
        let mut new = InputRecord {
            key: record.key.map(Cow::from),
            value: record.value.map(Cow::from),
            headers: record.headers.iter().map(header).collect(),
            ..InputRecord::default()
        };
        let mut has_changed = false;
        for (part, translator) in &mut self.ids.translators {
            let translated = new.replace_schema_id(
                *part == RecordPart::Key,
                part.header(),
                &mut |bytes, header| translator.translate(bytes, header),
            );
            has_changed |= translated.map_err(registry_error)?;
        }
        if self.ids.needs_keys && new.key.as_deref() != record.key {
            let message = format!(
                "the keys of the compacted topic '{}' would get other schema ids, so their later \
                 values and tombstones would go to other partitions",
                record.topic
            );
            return Err(ToolError::new(ToolErrorKind::LossyTarget, message).hint(
                "restore to a cluster with an empty registry, and place the keys with 'klog topic \
                 copy --to' from there; or restore anyway with --allow-loss",
            ));
        }
        // The offsets of the groups count on each record's partition.
        new.partition = Some(record.partition);
        Ok(if has_changed { Transformed::Replaced(vec![new]) } else { Transformed::Unchanged })
    }
}
