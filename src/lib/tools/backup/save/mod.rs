//! Performs the runs of a backup.
//!
//! A run fetches the groups, then the end offsets, then the schemas. So no group is past the end of
//! its saved records, and no saved record lacks its schema.

mod lost_keys;
mod monitor;
mod records;
mod schema_ids;
mod topics;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

use regex::Regex;

use super::directory::DirectoryWriter;
use super::expiry::expire;
use super::format::{Manifest, Run, SavedPartition, SavedPieces, State, TopicKey};
use super::groups::FetchedGroups;
use super::schemas;
use super::segment::{SegmentWriter, SeriesKey};
use crate::client::{ClientError, Cluster, ErrorCode, TopicInfo};
use crate::records::time::now_ms;
use crate::registry::RegistryClient;
use crate::tools::{CancellationToken, Endpoint, Reporter, ToolError, ToolErrorKind};
use crate::types::{Offset, TopicName, TopicPartition};
use schema_ids::SchemaOutcome;

/// Old runs expire in this many steps during the time for which they are kept.
const EXPIRY_STEPS: i64 = 30;
const GAP_HINT: &str = "the backup is otherwise complete; run it more often, or use --follow";

/// What a backup saves.
pub struct BackupParams<'a> {
    /// Returns whether a topic is wanted, even if the cluster does not list it.
    pub is_selected: &'a dyn Fn(&str) -> bool,
    /// Whether the user has named the topics, and so needs only their schemas.
    pub names_topics: bool,
    /// Selects the groups. Each pattern is paired with its original text. No pattern selects all.
    pub groups: Vec<(String, Regex)>,
    /// Whether to save the schemas.
    pub saves_schemas: bool,
    /// Without it, the schemas come from the cluster's `_schemas`.
    pub registry: Option<&'a RegistryClient>,
    /// Whether to save the configs of the groups.
    pub saves_group_configs: bool,
    /// For how long an open transaction may hide records.
    pub timeout: Duration,
    /// Whether a run leaves such records to the next one, instead of waiting for them.
    pub follows: bool,
}

/// The result of [`Backup::run`].
#[derive(Debug, Default)]
pub struct RunSummary {
    /// The number of new records.
    pub records: u64,
    /// The size of their batches.
    pub bytes: u64,
    /// The number of groups that have offsets in the selected topics.
    pub groups: usize,
    /// Whether a restore can use the run.
    pub is_complete: bool,
    /// What the cluster had lost before it was saved.
    pub losses: Vec<ToolError>,
    /// What a later run may still save.
    pub errors: Vec<ToolError>,
}

/// A locked directory, and the cluster that is saved to it.
pub struct Backup<'a> {
    from: Endpoint<'a>,
    params: BackupParams<'a>,
    writer: DirectoryWriter,
    /// The state after the committed runs. It is read again after a failure.
    committed: Option<State>,
    /// The losses of the incomplete runs at the end.
    unreported: Vec<String>,
    /// The end of the last piece of each series whose file is missing or damaged, and that problem.
    missing: BTreeMap<SeriesKey, (i64, String)>,
    /// When [`Self::expire`] next has work.
    expiry_due_ms: i64,
    /// The offset at which an open transaction has held back each partition, and since when.
    held_since: BTreeMap<TopicPartition, (Offset, Instant)>,
    has_reported_glue: bool,
    reporter: &'a dyn Reporter,
}

/// A run in progress.
struct Saver<'b, 'a> {
    backup: &'b mut Backup<'a>,
    committed: State,
    state: State,
    cluster_id: Option<String>,
    time_ms: i64,
    /// The generation of each selected topic.
    keys: BTreeMap<TopicName, TopicKey>,
    /// The offset up to which each partition is to be saved.
    ends: BTreeMap<TopicPartition, Offset>,
    /// The partitions in which an open transaction hides records from this run.
    held_back: BTreeSet<TopicPartition>,
    /// The partitions for which no earlier run has set a start. Nothing before it is a gap.
    loose_starts: BTreeSet<TopicPartition>,
    /// The partitions that this run reads from their start, and how many records it has found.
    fresh: BTreeMap<TopicPartition, u64>,
    /// The records and bytes that it has added to the present series of each partition.
    added: BTreeMap<TopicPartition, (u64, u64)>,
    /// The timestamp of the last batch that it has saved of each partition.
    last_times_ms: BTreeMap<TopicPartition, i64>,
    /// The pieces and gaps since the last commit.
    segments: SegmentWriter,
    gaps: BTreeMap<TopicKey, i64>,
    /// The losses since the last commit.
    losses: Vec<String>,
    schemas: SchemaOutcome,
    /// The partitions whose first new batch has been searched for schema ids.
    sampled: BTreeSet<TopicPartition>,
    summary: RunSummary,
    cancellation: Option<&'b CancellationToken>,
}

impl<'a> Backup<'a> {
    /// Locks the directory, and creates it if it is missing.
    pub fn open(
        path: &Path,
        from: Endpoint<'a>,
        params: BackupParams<'a>,
        reporter: &'a dyn Reporter,
    ) -> Result<Backup<'a>, ToolError> {
        let writer = DirectoryWriter::open(path)?;
        Ok(Backup {
            from,
            params,
            writer,
            committed: None,
            unreported: Vec::new(),
            missing: BTreeMap::new(),
            expiry_due_ms: 0,
            held_since: BTreeMap::new(),
            has_reported_glue: false,
            reporter,
        })
    }

    /// Returns whether an earlier run has saved a topic with this name.
    pub fn has_topic(&mut self, name: &str) -> Result<bool, ToolError> {
        let state = self.take_committed()?;
        let has_topic = state.topics.keys().any(|key| key.name.as_str() == name);
        self.committed = Some(state);
        Ok(has_topic)
    }

    /// Saves what is new in `topics`, which are among all those of `cluster`. `definitions` has a
    /// text for each name. `on_progress` receives the number of saved records.
    pub fn run(
        &mut self,
        (cluster, topics): (&Cluster, &[TopicInfo]),
        definitions: BTreeMap<String, String>,
        cancellation: Option<&CancellationToken>,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<RunSummary, ToolError> {
        self.check_cluster(cluster)?;
        let committed = self.take_committed()?;
        let segments = SegmentWriter::new(self.writer.partial_dir());
        let mut saver = Saver {
            backup: self,
            state: committed.clone(),
            committed,
            cluster_id: cluster.id.clone(),
            time_ms: 0,
            keys: BTreeMap::new(),
            ends: BTreeMap::new(),
            held_back: BTreeSet::new(),
            loose_starts: BTreeSet::new(),
            fresh: BTreeMap::new(),
            added: BTreeMap::new(),
            last_times_ms: BTreeMap::new(),
            segments,
            gaps: BTreeMap::new(),
            losses: Vec::new(),
            schemas: SchemaOutcome::LeftOut,
            sampled: BTreeSet::new(),
            summary: RunSummary::default(),
            cancellation,
        };
        saver.state.definitions.extend(definitions);
        saver.save(cluster, topics, on_progress)?;
        let Saver { committed, mut summary, .. } = saver;
        self.committed = Some(committed);
        if summary.is_complete {
            let loss = |message| ToolError::new(ToolErrorKind::SourceGap, message).hint(GAP_HINT);
            summary.losses = std::mem::take(&mut self.unreported).into_iter().map(loss).collect();
        }
        Ok(summary)
    }

    /// Deletes what no moment of the last `keep` needs. Call it after a complete run.
    pub fn expire(&mut self, keep: Duration) -> Result<(), ToolError> {
        let keep_ms = i64::try_from(keep.as_millis()).unwrap_or(i64::MAX);
        let step_ms = keep_ms / EXPIRY_STEPS;
        let time_ms = self.writer.directory.manifest.time_ms;
        if time_ms < self.expiry_due_ms {
            return Ok(());
        }
        self.expiry_due_ms = time_ms.saturating_add(step_ms);
        // A base changes the state, and a failure leaves files to discard.
        let committed = self.committed.take();
        if !expire(&self.writer, time_ms.saturating_sub(keep_ms), step_ms)? {
            self.committed = committed;
        }
        Ok(())
    }

    fn check_cluster(&self, cluster: &Cluster) -> Result<(), ToolError> {
        let directory = &self.writer.directory;
        let (Some(saved), Some(found)) = (&directory.manifest.cluster_id, &cluster.id) else {
            return Ok(());
        };
        if saved == found {
            return Ok(());
        }
        let message = format!(
            "{} is a backup of the cluster with id {saved}, and this cluster has id {found}",
            directory.path.display()
        );
        Err(ToolError::new(ToolErrorKind::OtherCluster, message)
            .hint("select that cluster, or name a new directory"))
    }

    fn take_committed(&mut self) -> Result<State, ToolError> {
        if let Some(state) = self.committed.take() {
            return Ok(state);
        }
        self.writer.discard_uncommitted()?;
        let mut state = State::default();
        self.missing.clear();
        let directory = &self.writer.directory;
        self.unreported.clear();
        directory.for_each_run(&mut |run| {
            state.apply(run.changes);
            self.unreported.extend(run.losses);
            if run.is_complete {
                self.unreported.clear();
            }
            let checks = Vec::from_iter(run.data.iter().map(|file| directory.check_file(file)));
            for (topic, partitions) in &run.pieces {
                for SavedPieces { partition, series, pieces, .. } in partitions {
                    for piece in pieces {
                        let Err(error) = &checks[piece.file as usize] else { continue };
                        let key = SeriesKey {
                            topic: topic.clone(),
                            partition: *partition,
                            series: *series,
                        };
                        self.missing.insert(key, (piece.end, error.message.clone()));
                    }
                }
            }
        })?;
        Ok(state)
    }
}

impl Saver<'_, '_> {
    fn save(
        &mut self,
        cluster: &Cluster,
        topics: &[TopicInfo],
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<(), ToolError> {
        let from = self.backup.from;
        let mut groups =
            from.wait(FetchedGroups::fetch(from.client, &self.backup.params.groups))?;
        if self.backup.params.saves_group_configs {
            from.wait(groups.add_configs(from.client, topics));
        }
        let logs = self.fetch_ends(topics)?;
        self.time_ms = now_ms().max(self.manifest().time_ms + 1);
        self.update_topics(cluster, topics, &logs)?;
        self.update_configs()?;
        self.update_groups(&mut groups);
        self.update_schemas();
        if self.manifest().time_ms == 0 || self.state.names_topics == Some(true) {
            self.state.names_topics = Some(self.backup.params.names_topics);
        }
        self.publish_positions();

        let saved = self.save_records(cluster, on_progress);
        self.summary.is_complete = match saved {
            Ok(()) => true,
            Err(error) if matches!(error.kind, ToolErrorKind::Cancelled) => false,
            Err(error) => return Err(error),
        };
        self.report_lacking_schemas();
        self.commit(self.summary.is_complete)
    }

    fn update_groups(&mut self, groups: &mut FetchedGroups) {
        let mut names = BTreeSet::new();
        for key in self.keys.values() {
            let saved = self.state.groups.entry(key.clone()).or_default();
            groups.update(&key.name, saved, &self.backup.params.groups);
            names.extend(saved.keys().cloned());
        }
        for (text, pattern) in &self.backup.params.groups {
            if !self.backup.params.follows && !names.iter().any(|it| pattern.is_match(it)) {
                let warning = format!("no group with offsets in these topics matches '{text}'");
                self.backup.reporter.warn(&warning);
            }
        }
        self.summary.groups = names.len();
        self.summary.errors.append(&mut groups.errors);
    }

    fn update_schemas(&mut self) {
        let Backup { from, params, reporter, .. } = &*self.backup;
        if !params.saves_schemas {
            return;
        }
        if params.registry.is_some_and(RegistryClient::is_glue) {
            // Records with Confluent's ids would still lack their schemas.
            self.schemas = SchemaOutcome::NoneFound;
            self.report_glue();
            return;
        }
        match schemas::fetch(*from, params.registry, *reporter) {
            Ok(archive) => {
                let is_empty = archive.subjects().next().is_none();
                self.schemas =
                    if is_empty { SchemaOutcome::NoneFound } else { SchemaOutcome::Saved };
                // A run that is not told of the registry cannot know that its schemas are gone.
                if !is_empty || params.registry.is_some() {
                    self.state.schemas.get_or_insert_default().update(archive);
                }
            }
            // The brokers deny a missing `_schemas` too. The records show whether it is needed.
            Err(error)
                if params.names_topics
                    && error.client_error().and_then(ClientError::code)
                        == Some(ErrorCode::TopicAuthorizationFailed) =>
            {
                self.schemas = SchemaOutcome::NoneFound;
            }
            Err(error) => self.summary.errors.push(
                error
                    .context("cannot save the schemas")
                    .hint("to leave them out, pass --without schemas"),
            ),
        }
    }

    /// Commits the files and changes since the last commit.
    fn commit(&mut self, is_complete: bool) -> Result<(), ToolError> {
        let mut manifest = self.manifest().clone();
        let mut run = Run {
            since_ms: manifest.time_ms,
            time_ms: self.time_ms,
            is_complete,
            changes: self.state.changes_since(&self.committed),
            gaps: std::mem::take(&mut self.gaps),
            losses: std::mem::take(&mut self.losses),
            ..Run::default()
        };
        self.segments.finish(&mut run);
        self.backup.unreported.extend(run.losses.iter().cloned());
        let losses_count = run.losses.len() as u64;
        let is_empty = run.changes == State::default()
            && run.data.is_empty()
            && run.gaps.is_empty()
            && run.losses.is_empty();
        let has_file = !is_empty || (is_complete && manifest.has_incomplete_run);
        if has_file {
            manifest.has_incomplete_run = !is_complete;
        }
        if is_complete {
            manifest.time_ms = self.time_ms;
        }
        manifest.cluster_id = manifest.cluster_id.or(self.cluster_id.clone());
        self.backup.writer.commit(manifest, has_file.then_some(run))?;
        self.committed.clone_from(&self.state);
        if let Some(status) = self.backup.reporter.status() {
            // An alert on the age of the last commit must fire while something is not saved.
            if self.summary.errors.is_empty() {
                status.on_commit();
            }
            status.losses.add(losses_count);
        }
        self.publish_positions();
        Ok(())
    }

    fn manifest(&self) -> &Manifest {
        &self.backup.writer.directory.manifest
    }

    fn partition(&mut self, tp: &TopicPartition) -> &mut SavedPartition {
        let topic = self.state.topics.get_mut(&self.keys[&tp.topic]).expect("it is selected");
        &mut topic.partitions[tp.partition.get().unsigned_abs() as usize]
    }

    /// Leaves a partition behind in this run.
    fn give_up(&mut self, tp: &TopicPartition, error: ClientError) {
        self.ends.remove(tp);
        self.held_back.remove(tp);
        self.summary.errors.push(ToolError::from(error).context(format!("cannot save {tp}")));
    }
}
