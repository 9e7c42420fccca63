//! Keeps the target equal to the selected part of a compacted source.
//!
//! If the filters drop a tombstone or a key's newer value, the target would keep the older value
//! forever. So it gets a tombstone, but only if the key was copied: the others would reveal keys that
//! the user did not select, and with `--append` delete records that the copy did not write.

use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher as _;

use anyhow::Context as _;
use klog::internal::records::offset_expr::OffsetRange;
use klog::internal::records::record::{InputRecord, RecordView};
use klog::internal::registry::serdes::RecordPart;
use klog::internal::tools::admin::topic_config::policy_of;
use klog::internal::tools::copy::resume::CopyPlan;
use klog::internal::tools::read::blocking::read_records;
use klog::internal::tools::read::pipeline::{Map, PipelineError, Worker};
use klog::internal::tools::read::snapshot;

use super::args::CopyArgs;
use super::clusters::Clusters;
use crate::cmd::topic::filter::Filter;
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

impl Deletions {
    /// Returns `None` if the filters alone decide. Earlier runs must have been fenced.
    pub fn new(
        filter: &Filter,
        plan: &mut CopyPlan<'_>,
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
            resumes: plan.resumes,
        };
        let has_records = plan.existing_target.is_some() && !plan.has_empty_target;
        if plan.resumes {
            let context = format!("cannot read the keys that '{}' already has", args.to);
            let writers = deletions.read_writers(clusters.target(), args).context(context)?;
            let own = plan.own_producers(writers.values().copied().collect())?;
            let copied = writers.into_iter().filter(|(_, writer)| own.contains(writer));
            deletions.keys.extend(copied.map(|(hash, _)| (hash, CopiedKey::default())));
        } else if is_compacted && args.txn.is_none() && has_records {
            clusters.source.out.warn(
                "keys from an earlier run may stay in the target after they stop matching; only a \
                 copy with --txn knows which keys it has written",
            );
        }
        Ok(Some(deletions))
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
        let hash = tombstone.key.as_deref().map(|key| self.keys.hasher().hash_one(key));
        hash.and_then(|hash| self.keys.get(&hash)).is_some_and(|copied| {
            copied.source.is_none_or(|source| source == self.source_hash(record))
                && copied.deleted_at.is_none_or(|offset| record.offset <= offset)
        })
    }

    fn source_hash(&self, record: &RecordView<'_>) -> u32 {
        self.keys.hasher().hash_one(record.key) as u32
    }

    /// Returns the producer id for the hash of each key that a transaction has last given a value.
    fn read_writers(&self, target: &Session, args: &CopyArgs) -> anyhow::Result<HashMap<u64, i64>> {
        let tps = target.partitions(&args.to, None)?;
        let endpoint = target.endpoint();
        let all = OffsetRange { from: None, to: None };
        let timeout = args.safety.wait.timeout();
        let ranges = snapshot::ranges(endpoint, &tps, all, timeout, &target.out)?;
        let isolation = target.client.config().consumer.isolation;
        let mut writers = HashMap::new();
        read_records(endpoint, ranges, isolation, &target.out, &mut |_, record| {
            let hash = self.keys.hasher().hash_one(record.key.unwrap_or_default());
            match (record.value, record.batch.producer) {
                (Some(_), Some((id, _))) if record.batch.transactional => {
                    writers.insert(hash, id.get())
                }
                _ => writers.remove(&hash),
            };
            Ok(())
        })?;
        Ok(writers)
    }
}

/// Returns whether a topic is compacted, or `None` if the broker refuses to say.
fn compacts(session: &Session, topic: &str) -> anyhow::Result<Option<bool>> {
    match session.topic_configs(topic) {
        Ok(entries) => Ok(Some(policy_of(&entries).contains("compact"))),
        Err(error) if error.is_retriable() => Err(error.into()),
        Err(_) => Ok(None),
    }
}
