//! Writes a moment of a backup to a cluster.
//!
//! The records are in no transaction, because a consumer with `read_uncommitted` would see those
//! that a killed restore leaves. Instead, a restore is the only writer of its topics, so their end
//! offsets say how far it has come. The progress store says which topics are its own.

mod claims;
mod deleted_keys;
mod group_configs;
mod groups;
mod records;
mod resume;
mod subjects;
mod topics;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use regex::Regex;

use super::directory::Directory;
use super::moment::Moment;
use super::schemas;
use super::selected::MomentTopic;
use crate::client::{ClientError, Topics};
use crate::records::error::Context as _;
use crate::registry::RegistryClient;
use crate::registry::archive::{Destination, NewIds};
use crate::tools::admin::topic_config::Configs;
use crate::tools::write::job::{Entries, Guarantee, Job, JobParams, ProgressStore, is_fenced};
use crate::tools::write::restored::{RESTORE_ID_PREFIX, mark_restored};
use crate::tools::{CancellationToken, Endpoint, Reporter, ToolError, ToolErrorKind};
use crate::types::{TopicName, TopicPartition};

/// This entry exists while a run may have records in flight.
const WRITING_KEY: &str = "restore:writing";
/// This entry exists while subjects may be in the registry's IMPORT mode.
const IMPORTING_KEY: &str = "restore:importing";

/// How to restore.
pub struct RestoreParams<'a> {
    /// What precedes the name of each topic.
    pub prefix: &'a str,
    /// The replication factor, or `None` to follow the source.
    pub replicas: Option<i16>,
    /// The overrides that the user has chosen for all topics.
    pub configs: Configs,
    /// Selects the groups. Each pattern is paired with its original text. No pattern selects all,
    /// or none if there is a prefix.
    pub groups: Vec<(String, Regex)>,
    /// The configs of the groups that were saved without theirs, as by release 0.3.0.
    pub group_configs: BTreeMap<String, Configs>,
    /// Whether the user has named the topics, and so wants only their subjects.
    pub names_topics: bool,
    /// Whether to leave the cluster's schemas, and the ids in the records, as they are.
    pub keeps_schema_ids: bool,
    /// Without it, the schemas go to the cluster's `_schemas`.
    pub registry: Option<&'a RegistryClient>,
    /// Whether a topic may lack a config that keeps its records.
    pub allows_loss: bool,
    /// Replaces the default topic of the progress.
    pub progress_topic: Option<&'a TopicName>,
    /// What the user has written for the moment. See [`Restore::resumed_until`].
    pub until_text: Option<&'a str>,
}

/// The result of [`Restore::run`].
#[derive(Debug, Default)]
pub struct RestoreSummary {
    /// The number of records that this run has written.
    pub records: u64,
    /// Their uncompressed size.
    pub bytes: u64,
    /// The number of records that earlier runs have written to these topics.
    pub earlier_records: u64,
    /// The number of groups whose offsets it has set.
    pub groups: usize,
    /// One error for each topic that it has left out, and for each group whose offsets or configs it
    /// could not set.
    pub errors: Vec<ToolError>,
}

/// The restore of one moment to one cluster.
pub struct Restore<'a> {
    moment: Moment,
    to: Endpoint<'a>,
    params: RestoreParams<'a>,
    /// The target of each topic of the moment.
    names: Vec<TopicName>,
    /// One error for each topic whose earlier restore the moment cannot continue.
    left_out: Vec<ToolError>,
    reporter: &'a dyn Reporter,
}

/// The progress store of a run, and what earlier runs have stored in it.
struct Progress<'a> {
    job: Job<'a>,
    entries: Entries,
}

/// A partition and its target.
struct PartitionTarget {
    topic_index: usize,
    index: usize,
    tp: TopicPartition,
    /// The offset of its first record in the target.
    base: i64,
    /// The number of its records that the target is known to have.
    written_count: u64,
}

impl<'a> Restore<'a> {
    /// Verifies the backup, and fails if a target has other records. Changes nothing.
    pub fn new(
        mut moment: Moment,
        to: Endpoint<'a>,
        params: RestoreParams<'a>,
        reporter: &'a dyn Reporter,
    ) -> Result<Restore<'a>, ToolError> {
        let mut names = Vec::new();
        for name in moment.topics.iter().map(MomentTopic::name) {
            let prefixed =
                TopicName::new(&format!("{}{name}", params.prefix)).map_err(ClientError::from);
            names.push(prefixed.with_context(|| format!("cannot add the prefix to '{name}'"))?);
        }
        if params.progress_topic.is_some_and(|topic| names.contains(topic)) {
            return Err(ToolError::invalid("--progress-topic needs a topic of its own"));
        }
        if params.names_topics || moment.names_topics {
            subjects::select_own_subjects(&mut moment);
        }
        let mut restore = Restore { moment, to, params, names, left_out: Vec::new(), reporter };
        restore.find_claims(&restore.store().peek(to, reporter)?)?;
        if restore.restores_schemas() {
            restore.moment.check_schema_ids()?;
        }
        restore.moment.report_left_out(reporter);
        Ok(restore)
    }

    /// Returns the moment of a stopped restore of selected topics whose `--until` had this text. A
    /// text such as `-2h` means another time by now.
    pub fn resumed_until(
        (path, text): (&Path, &str),
        is_selected: &dyn Fn(&str) -> bool,
        (to, prefix, progress_topic): (Endpoint<'_>, &str, Option<&TopicName>),
        reporter: &dyn Reporter,
    ) -> Result<Option<i64>, ToolError> {
        let store = store_of(&Directory::open_or_recover(path)?.0, prefix, progress_topic);
        Restore::stored_until((to, &store.peek(to, reporter)?), text, is_selected)
    }

    /// Returns what is restored.
    pub fn moment(&self) -> &Moment {
        &self.moment
    }

    /// Writes what earlier runs have left. `on_progress` receives the number of records that the
    /// target has.
    pub fn run(
        &mut self,
        cancellation: &CancellationToken,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<RestoreSummary, ToolError> {
        self.try_run(cancellation, on_progress).map_err(|error| {
            if !error.client_cause().is_some_and(is_fenced) {
                return error;
            }
            let message = "another restore of this backup has taken over";
            ToolError::new(ToolErrorKind::Superseded, message).hint("run only one at a time")
        })
    }

    fn try_run(
        &mut self,
        cancellation: &CancellationToken,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<RestoreSummary, ToolError> {
        let guarantee = Guarantee::Resumable(Box::new(self.store()));
        let params = JobParams { guarantee, follows: false, on_delivery: Arc::new(|_| {}) };
        let mut job = Job::new(self.to, params, self.reporter)?;
        job.cancellation = Some(cancellation.clone());
        let entries = job.load_progress(self.params.replicas)?;
        let mut progress = Progress { job, entries };

        let mut states = self.find_claims(&progress.entries)?;
        let holes = self.find_holes(&states);
        let new_ids = self.restore_schemas(&mut progress)?;
        self.delete_missing_keys(&mut states, &new_ids, &progress)?;
        let claims = self.prepare_topics(states)?;
        let mut targets = self.store_claims(&claims, &mut progress)?;
        self.mark_restored(&targets, &mut progress)?;
        let totals = self.write_records(&mut targets, &new_ids, &mut progress, on_progress)?;
        if cancellation.is_cancelled() {
            let message = "interrupted before the end of the backup: the restore is incomplete";
            let error = ToolError::new(ToolErrorKind::Cancelled, message);
            return Err(error.hint("run the same command again to resume"));
        }
        let selected: u64 = self.moment.topics.iter().map(MomentTopic::records_count).sum();
        let earlier: u64 = claims.iter().map(|claim| claim.earlier_count).sum();
        let mut summary = RestoreSummary {
            records: totals.records,
            earlier_records: (earlier + selected).saturating_sub(totals.records),
            bytes: totals.bytes,
            ..RestoreSummary::default()
        };
        summary.errors = self.restore_group_configs();
        self.restore_groups(&targets, &claims, &mut progress, &mut summary)?;
        if summary.errors.is_empty() {
            self.finish_claims(claims, &mut progress)?;
        }
        summary.errors.append(&mut self.left_out);
        for hole in holes {
            if self.params.allows_loss {
                self.reporter.warn(&hole.message);
            } else {
                summary.errors.push(hole);
            }
        }
        progress.job.commit()?;
        progress.job.close()?;
        Ok(summary)
    }

    /// Tells other jobs about the records before they arrive.
    fn mark_restored(
        &self,
        targets: &[PartitionTarget],
        progress: &mut Progress<'_>,
    ) -> Result<(), ToolError> {
        let cluster = self.to.wait(self.to.client.metadata(Topics::Named(&self.names)))?;
        let end = |it: &PartitionTarget| {
            it.base.saturating_add_unsigned(self.partition(it).records_count())
        };
        for partitions in targets.chunk_by(|one, next| one.topic_index == next.topic_index) {
            let name = &partitions[0].tp.topic;
            let topic = match cluster.topics.get(name) {
                Some(topic) => topic.clone(),
                // This broker has not heard of the new topic yet.
                None => self.to.wait(self.to.client.wait_for_topic(name, partitions.len()))?,
            };
            let ends = partitions.iter().map(end).collect();
            mark_restored(&mut progress.job, &progress.entries, &topic, ends)?;
        }
        progress.job.commit()
    }

    fn restore_schemas(&self, progress: &mut Progress<'_>) -> Result<NewIds, ToolError> {
        let Moment { schemas, topics, other_subjects, .. } = &self.moment;
        let used = topics.iter().flat_map(MomentTopic::contents).flat_map(|it| &it.schema_ids);
        let saved = schemas.without(other_subjects, &BTreeSet::from_iter(used.copied()));
        if !self.restores_schemas() || saved.subjects().next().is_none() {
            return Ok(NewIds::new());
        }

        let was_interrupted = progress.entries.contains_key(IMPORTING_KEY);
        progress.job.put(IMPORTING_KEY, Some(""))?;
        progress.job.commit()?;
        let RestoreParams { registry, prefix, .. } = self.params;
        let restored = schemas::fetch(self.to, registry, self.reporter).and_then(|existing| {
            let to = Destination {
                existing: &existing,
                is_beside: !prefix.is_empty(),
                foreign_subjects: other_subjects,
                was_interrupted,
            };
            schemas::restore(&saved, (self.to, registry), &to, self.reporter)
        });
        let new_ids = restored.context("cannot restore the schemas")?;
        progress.job.put(IMPORTING_KEY, None)?;
        progress.job.commit()?;
        if !new_ids.is_empty() {
            self.reporter
                .info("the registry has other ids for some schemas, so any records with those ids get them");
        }
        Ok(new_ids)
    }

    fn store(&self) -> ProgressStore {
        store_of(&self.moment.directory, self.params.prefix, self.params.progress_topic)
    }
}

/// Stored progress depends on the id.
fn store_of(directory: &Directory, prefix: &str, topic: Option<&TopicName>) -> ProgressStore {
    let id = format!("{RESTORE_ID_PREFIX}{}-{prefix}", directory.manifest.id);
    ProgressStore::new(id.trim_end_matches('-'), topic)
}
