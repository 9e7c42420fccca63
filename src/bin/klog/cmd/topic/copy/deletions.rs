//! Keeps the target equal to the selected part of a compacted source.
//!
//! If the filters drop a tombstone or a key's newer value, the target would keep the older value
//! forever. So it gets a tombstone, but only if the key was copied: the others would reveal keys that
//! the user did not select, and with `--append` delete records that the copy did not write.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use anyhow::Context as _;
use klog::client::{ClientError, ConsumerRecord, ErrorCode, Fetched, Isolation, TopicInfo};
use klog::internal::records::offset_expr::OffsetRange;
use klog::internal::records::record::{BatchMetadata, HeaderView, InputRecord, RecordView};
use klog::internal::registry::serdes::RecordPart;
use klog::internal::tools::admin::topic_config::policy_of;
use klog::internal::tools::copy::Copier;
use klog::internal::tools::copy::resume::CopyPlan;
use klog::internal::tools::read::blocking::{for_each_before, read_fetches, read_records};
use klog::internal::tools::read::pipeline::{Map, PipelineError, ProblemKind, Worker};
use klog::internal::tools::read::snapshot;
use klog::internal::tools::read::source::Ranges;
use klog::internal::tools::read::time_range::TimeFilter;
use klog::internal::tools::{Silent, ToolError, ToolErrorKind};

use super::args::CopyArgs;
use super::clusters::Clusters;
use crate::cmd::topic::filter::Filter;
use crate::output::report::count_of;
use crate::session::Session;

/// Decides which of the records that the filters drop delete a key in the target.
pub struct Deletions {
    /// The copy's pipeline, without its tests of the value and the headers.
    worker: Worker,
    edits_keys: bool,
    /// False if neither topic is known to be compacted. Only a tombstone then deletes a key.
    is_compacted: bool,
    /// By the hash of each copied key, as it is in the target.
    keys: HashMap<u64, CopiedKey>,
    /// With `edits_keys`, the hashes of the source keys that this run has copied.
    sources: HashSet<u64>,
    /// By the hash of another writer's key, the partition and offset of the record that ends its
    /// match. An earlier value would replace that writer's, and then be deleted.
    superseded: HashMap<u64, (i32, i64)>,
    /// Whether an earlier run has copied some of the keys.
    resumes: bool,
}

#[derive(Clone, Copy, Default)]
struct CopiedKey {
    /// The hash of the source key that has set it last, unless that was in an earlier run. A map may
    /// give several source keys one target key.
    source: Option<u32>,
    /// The source offset that has deleted it. After an aborted transaction, that record comes again.
    deleted_at: Option<i64>,
}

/// The last record of a key that has a value in the target before the run.
struct StoredKey {
    producer_id: i64,
    is_transactional: bool,
    /// `None` if the broker has replaced it.
    timestamp: Option<i64>,
    fingerprint: u64,
}

impl StoredKey {
    /// Identifies the writer of the key with this hash. Without a producer id, each key has its own.
    fn writer(&self, hash: u64) -> (i64, Option<u64>) {
        (self.producer_id, (self.producer_id < 0).then_some(hash))
    }
}

impl Deletions {
    /// Returns `None` if the filters alone decide. Earlier runs must have been fenced.
    pub fn new<'a>(
        filter: &Filter,
        (plan, copier): (&mut CopyPlan<'a>, &mut Copier<'a>),
        clusters: &Clusters,
        args: &CopyArgs,
    ) -> anyhow::Result<Option<Deletions>> {
        if filter.excludes_tombstones {
            return Ok(None);
        }
        let Some(pipeline) = filter.pipeline.for_tombstones() else { return Ok(None) };
        let source = compacts(&clusters.source, &args.from);
        let is_compacted = match source.map_err(|error| clusters.source_error(error))? {
            Some(false) => return Ok(None),
            Some(true) => true,
            None if plan.existing_target.is_some() => {
                compacts(clusters.target(), &args.to)? == Some(true)
            }
            None => args.overrides().any(|it| it.0 == "cleanup.policy" && it.1.contains("compact")),
        };

        let mut deletions = Deletions {
            worker: pipeline.worker(),
            edits_keys: pipeline.map.as_ref().is_some_and(Map::names_key),
            is_compacted,
            keys: HashMap::new(),
            sources: HashSet::new(),
            superseded: HashMap::new(),
            resumes: plan.resumes,
        };
        plan.spare_overwritten_keys(copier)?;
        let target = clusters.target();
        let context = format!("cannot read the keys that '{}' already has", args.to);
        let mut foreign = HashSet::new();
        if plan.resumes {
            let tps = target.partitions(&args.to, None)?;
            let all = OffsetRange { from: None, to: None };
            let timeout = args.safety.wait.timeout();
            let ranges = snapshot::ranges(target.endpoint(), &tps, all, timeout, &target.out);
            let stored = ranges.and_then(|ranges| deletions.read_keys(target, ranges));
            let stored = stored.context(context)?;
            let transactional = stored.values().filter(|key| key.is_transactional);
            let own = plan.own_producers(transactional.map(|key| key.producer_id).collect())?;
            for (hash, key) in stored {
                if own.contains(&key.producer_id) {
                    deletions.keys.insert(hash, CopiedKey::default());
                } else {
                    foreign.insert(hash);
                }
            }
        } else if let Some(existing) = &plan.existing_target
            && is_compacted
            && !plan.has_empty_target
        {
            let own;
            (own, foreign) = deletions.adopt_keys(filter, (&*plan, existing), clusters, args)?;
            plan.adopt_producers(own);
        }
        if is_compacted && !foreign.is_empty() {
            deletions.find_superseded(filter, plan, clusters, &foreign)?;
        }
        Ok(Some(deletions))
    }

    /// Returns whether a result of `record` must be left out, as if compaction had removed it.
    pub fn is_superseded(&self, record: &RecordView<'_>, result: &InputRecord<'_>) -> bool {
        if self.superseded.is_empty() {
            return false;
        }
        let end = self.key_hash(result).and_then(|hash| self.superseded.get(&hash));
        end.is_some_and(|(partition, offset)| {
            *partition == record.partition && record.offset < *offset
        })
    }

    /// Reads the records of this run ahead, for the `foreign` keys that it would write and delete.
    fn find_superseded(
        &mut self,
        filter: &Filter,
        plan: &CopyPlan<'_>,
        clusters: &Clusters,
        foreign: &HashSet<u64>,
    ) -> Result<(), ToolError> {
        let source = clusters.source.endpoint();
        let isolation = source.client.config().consumer.isolation;
        let times = TimeFilter::bounded(filter.range);
        let mut worker = filter.pipeline.worker();
        // The hash of the source key that would have set each of them last.
        let mut sources = HashMap::new();
        read_records(source, plan.ranges()?, isolation, &Silent, &mut |fetched, record| {
            let headers = HeaderView::all(record);
            let view = RecordView::of(fetched, record, &headers);
            if !times.contains(view.timestamp) {
                return Ok(());
            }
            // The copy itself reports a failure.
            let Ok(results) = worker.map(&view) else { return Ok(()) };
            let source_hash = self.source_hash(&view);
            for result in &results {
                if let Some(hash) = self.key_hash(result).filter(|hash| foreign.contains(hash)) {
                    sources.insert(hash, source_hash);
                    self.superseded.remove(&hash);
                }
            }
            let is_skipped = worker.problems().iter().any(|it| it.kind == ProblemKind::Skipped);
            if !results.is_empty() || sources.is_empty() || is_skipped && view.value.is_some() {
                return Ok(());
            }
            for tombstone in self.tombstones(&view).unwrap_or_default() {
                if let Some(hash) = self.key_hash(&tombstone)
                    && sources.get(&hash) == Some(&source_hash)
                {
                    self.superseded.insert(hash, (view.partition, view.offset));
                }
            }
            Ok(())
        })
    }

    /// Notes that the target gets `result` for `record`.
    pub fn add(&mut self, record: &RecordView<'_>, result: &InputRecord<'_>) {
        if self.edits_keys {
            self.sources.insert(self.keys.hasher().hash_one(record.key));
        }
        if let Some(key) = result.key.as_deref() {
            let deleted_at = result.value.is_none().then_some(record.offset);
            let copied = CopiedKey { source: Some(self.source_hash(record)), deleted_at };
            self.keys.insert(self.keys.hasher().hash_one(key), copied);
        }
    }

    /// Returns the tombstones that may stand in for a record that the filters have dropped.
    pub fn candidates<'r>(
        &mut self,
        record: &RecordView<'r>,
    ) -> Result<Vec<InputRecord<'r>>, PipelineError> {
        if self.keys.is_empty() || record.value.is_some() && !self.is_compacted {
            return Ok(Vec::new());
        }
        self.tombstones(record)
    }

    fn tombstones<'r>(
        &mut self,
        record: &RecordView<'r>,
    ) -> Result<Vec<InputRecord<'r>>, PipelineError> {
        let tombstone = RecordView { value: None, ..*record };
        let mut results = self.worker.map(&tombstone)?;
        let is_unmapped = results.is_empty() && !self.worker.problems().is_empty();
        if is_unmapped && !self.edits_keys {
            // The map needs a value, but the key is known without it.
            results.push(Map::unchanged(&tombstone));
        }
        if is_unmapped || record.value.is_some() {
            // These headers were not selected, or not edited.
            let schema_id = RecordPart::Key.header().as_bytes();
            for result in &mut results {
                result.headers.retain(|(name, _)| **name == *schema_id);
            }
        }
        results.dedup_by(|one, other| one.key == other.key);
        Ok(results)
    }

    /// Returns whether a dropped record should delete a copied key that the map takes from the
    /// value, and `candidates` therefore lack.
    pub fn misses_key(&self, record: &RecordView<'_>, candidates: &[InputRecord<'_>]) -> bool {
        let has_failed = candidates.is_empty() && !self.worker.problems().is_empty();
        let is_tombstone = record.value.is_none();
        let may_be_copied = self.sources.contains(&self.keys.hasher().hash_one(record.key))
            || self.resumes && is_tombstone;
        self.edits_keys
            && !self.keys.is_empty()
            && record.key.is_some()
            && may_be_copied
            && (is_tombstone || self.is_compacted)
            && (has_failed || candidates.iter().any(|candidate| candidate.key.is_none()))
    }

    /// Returns whether the target has a value that this candidate for `record` must delete.
    pub fn is_due(&self, record: &RecordView<'_>, tombstone: &InputRecord<'_>) -> bool {
        self.key_hash(tombstone).and_then(|hash| self.keys.get(&hash)).is_some_and(|copied| {
            copied.source.is_none_or(|source| source == self.source_hash(record))
                && copied.deleted_at.is_none_or(|offset| record.offset <= offset)
        })
    }

    fn key_hash(&self, result: &InputRecord<'_>) -> Option<u64> {
        result.key.as_deref().map(|key| self.keys.hasher().hash_one(key))
    }

    fn source_hash(&self, record: &RecordView<'_>) -> u32 {
        self.keys.hasher().hash_one(record.key) as u32
    }

    /// Takes over the keys of earlier runs that have stored no progress. Such a run has written a
    /// selected record of the source, and no dropped one. Fails if one of its keys is outdated, and
    /// no record of this run would delete it. Returns the producer ids of those runs, and the
    /// hashes of other writers' keys.
    fn adopt_keys(
        &mut self,
        filter: &Filter,
        (plan, existing): (&CopyPlan<'_>, &TopicInfo),
        clusters: &Clusters,
        args: &CopyArgs,
    ) -> Result<(BTreeSet<i64>, HashSet<u64>), ToolError> {
        let isolation = Isolation::ReadCommitted;
        let target = clusters.target();
        let read = self.read_keys(target, target.endpoint().stored_ranges(existing, isolation)?);
        let code =
            read.as_ref().err().and_then(ToolError::client_error).and_then(ClientError::code);
        if code == Some(ErrorCode::TopicAuthorizationFailed) {
            return Ok(Default::default());
        }
        let stored = read?;

        let copied = plan.ranges()?;
        let source = clusters.source.endpoint();
        let all = source.stored_ranges(&plan.source, isolation)?;
        let mut worker = filter.pipeline.worker();
        let mut is_earlier_run = HashMap::new();
        // Whether each key's last record in the source has a selected value, and is past the start.
        let mut last = HashMap::new();
        // A map may give other results than in an earlier run, whose keys only a replay would
        // delete. So a key is in doubt if it has the time of a selected record, unless its value is
        // what the map makes of a dropped one.
        let has_map = filter.pipeline.map.is_some();
        let mut in_doubt = HashSet::new();
        let mut of_dropped = HashSet::new();
        // The latest timestamp of a record that follows removed ones.
        let mut removed_until = None;
        let mut next_offsets = HashMap::new();
        let mut visit = |fetched: &Fetched, record: &ConsumerRecord<'_>, has_removed: bool| {
            let headers = HeaderView::all(record);
            let view = RecordView::of(fetched, record, &headers);
            let expected_offset = next_offsets.insert(view.partition, view.offset + 1).unwrap_or(0);
            if has_removed && view.offset > expected_offset {
                removed_until = removed_until.max(Some(view.timestamp));
            }
            let is_reached = copied.get(fetched.tp()).is_some_and(|it| record.offset >= it.start);
            let mut results = worker.map(&view).unwrap_or_default();
            let is_selected = !results.is_empty();
            if !is_selected && self.edits_keys {
                results = self.worker.map(&view).unwrap_or_default();
            } else if !is_selected {
                results.push(Map::unchanged(&view));
            }
            for result in results {
                let hash = self.keys.hasher().hash_one(result.key.as_deref().unwrap_or_default());
                let Some(key) = stored.get(&hash) else { continue };
                let value = result.value.as_deref();
                let timestamp = result.timestamp.unwrap_or(view.timestamp);
                if key.fingerprint == fingerprint(timestamp, value) {
                    *is_earlier_run.entry(key.writer(hash)).or_insert(true) &= is_selected;
                }
                last.insert(hash, (is_selected && value.is_some(), is_reached));
                if has_map && is_selected {
                    let is_retimed = timestamp != view.timestamp;
                    if is_retimed || key.timestamp.is_none_or(|stored| stored == timestamp) {
                        in_doubt.insert(hash);
                    }
                } else if has_map {
                    for mapped in self.worker.map(&view).unwrap_or_default() {
                        let timestamp = mapped.timestamp.unwrap_or(view.timestamp);
                        if key.fingerprint == fingerprint(timestamp, mapped.value.as_deref()) {
                            of_dropped.insert(hash);
                        }
                    }
                }
            }
            Ok(())
        };
        // Markers and aborted records leave gaps too, so only the batches prove a removal.
        let mut have_removed = HashMap::new();
        read_fetches(source, all, isolation, &Silent, &mut |fetched, end| {
            let is_trimmed = fetched.from_offset().get() > 0;
            let has_removed = have_removed.entry(fetched.tp().partition).or_insert(is_trimmed);
            *has_removed |= fetched.has_removed_before(end);
            for_each_before(fetched, end, |record| visit(fetched, record, *has_removed))
        })?;

        let mut foreign = HashSet::new();
        for (hash, key) in &stored {
            let may_be_own = in_doubt.contains(hash) && !of_dropped.contains(hash);
            if !is_earlier_run.get(&key.writer(*hash)).copied().unwrap_or(may_be_own) {
                foreign.insert(*hash);
            }
        }
        if let Some(until) = removed_until
            && !args.safety.allow_loss
        {
            let unexplained = stored
                .iter()
                .filter(|(hash, key)| !is_earlier_run.contains_key(&key.writer(**hash)));
            let keys = unexplained.map(|(hash, key)| {
                let may_be_removed = key.timestamp.is_none_or(|timestamp| timestamp <= until);
                let in_source = last.get(hash).filter(|_| may_be_removed);
                (key.producer_id, in_source.map(|(is_selected, _)| *is_selected))
            });
            check_unknown_writers(keys, &args.to)?;
        }
        is_earlier_run.retain(|_, is_run| *is_run);
        let own = is_earlier_run.keys().map(|(id, _)| *id).filter(|id| *id >= 0).collect();
        let mut outdated_count = 0_u64;
        for (hash, key) in stored {
            if !is_earlier_run.contains_key(&key.writer(hash)) {
                continue;
            }
            match last.get(&hash) {
                // This run copies it again.
                Some((true, true)) => continue,
                Some((false, false)) | None => outdated_count += 1,
                Some(_) => self.resumes = true,
            }
            self.keys.insert(hash, CopiedKey::default());
        }
        if outdated_count == 0 || args.safety.allow_loss {
            return Ok((own, foreign));
        }
        let message = format!(
            "an earlier copy has left {} in '{}' that the source no longer has with a matching \
             value, and this run would not delete",
            count_of(outdated_count, "key"),
            args.to
        );
        let hint = "copy into a new topic, with --txn so that later runs resume, or accept \
             outdated keys with --allow-loss";
        Err(ToolError { kind: ToolErrorKind::LossyTarget, message, hint: Some(hint.to_owned()) })
    }

    /// Returns the keys that have a value, by their hashes.
    fn read_keys(
        &self,
        target: &Session,
        ranges: Ranges,
    ) -> Result<HashMap<u64, StoredKey>, ToolError> {
        let isolation = target.client.config().consumer.isolation;
        let mut keys = HashMap::new();
        read_records(target.endpoint(), ranges, isolation, &target.out, &mut |_, record| {
            let Some(key) = record.key else { return Ok(()) };
            let hash = self.keys.hasher().hash_one(key);
            let batch = BatchMetadata::of(record);
            let timestamp = record.timestamp.map_or(-1, |time| time.0);
            let stored = StoredKey {
                producer_id: batch.producer_id,
                is_transactional: batch.transactional,
                timestamp: (!batch.log_append_time).then_some(timestamp),
                fingerprint: fingerprint(timestamp, record.value),
            };
            match record.value {
                Some(_) => keys.insert(hash, stored),
                None => keys.remove(&hash),
            };
            Ok(())
        })?;
        Ok(keys)
    }
}

/// Fails if a writer may be an earlier run, all of whose records compaction has removed from the
/// source. Each key comes with its writer, and with whether the source's last record of it is
/// selected. `None` means that no removed record can explain the key, so its writer is another one.
fn check_unknown_writers(
    keys: impl Iterator<Item = (i64, Option<bool>)>,
    target: &str,
) -> Result<(), ToolError> {
    let mut dropped_counts: HashMap<i64, Option<u64>> = HashMap::new();
    for (producer_id, is_selected) in keys {
        let count = dropped_counts.entry(producer_id).or_insert(Some(0));
        *count = count.zip(is_selected).map(|(count, is_selected)| count + u64::from(!is_selected));
    }
    let doubtful_count: u64 = dropped_counts.into_values().flatten().sum();
    if doubtful_count == 0 {
        return Ok(());
    }
    let message = format!(
        "'{target}' has {} that the source no longer has with a matching value; compaction may \
         have removed the records that would show whether an earlier copy is their writer",
        count_of(doubtful_count, "key")
    );
    let hint = "copy into a new topic, with --txn so that later runs resume, or keep those keys \
         with --allow-loss";
    Err(ToolError { kind: ToolErrorKind::LossyTarget, message, hint: Some(hint.to_owned()) })
}

/// Hashes what a copy keeps of a record. It may replace a schema id.
fn fingerprint(timestamp: i64, value: Option<&[u8]>) -> u64 {
    let payload = match value {
        Some([0, _, _, _, _, payload @ ..]) => Some(payload),
        other => other,
    };
    BuildHasherDefault::<DefaultHasher>::default().hash_one((timestamp, payload))
}

/// Returns whether a topic is compacted, or `None` if the broker refuses to say.
fn compacts(session: &Session, topic: &str) -> anyhow::Result<Option<bool>> {
    match session.topic_configs(topic) {
        Ok(entries) => Ok(Some(policy_of(&entries).contains("compact"))),
        Err(error) if error.is_retriable() => Err(error.into()),
        Err(_) => Ok(None),
    }
}
