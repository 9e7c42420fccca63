//! Mirrors topics, configs, records and consumer group offsets from one cluster to another.
//!
//! Checkpoints are offset commits in the source cluster, with an [`OffsetMap`] as metadata. A run
//! resumes from the last checkpoint, so delivery is at-least-once.

mod groups;
mod loops;
mod plan;
mod progress;
mod topics;
mod validate;

use std::cell::{Cell, RefCell};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::client::{
    ClientError, Cluster, CommittedOffset, ErrorCode, Isolation, Position, TopicInfo, Topics,
    try_concurrently,
};
use crate::records::error::Context;
use crate::records::text::shell_quote;
use crate::tools::admin::retention::LossCheck;
use crate::tools::admin::topic_config::Configs;
use crate::tools::checkpoint::{CHECKPOINT_RETENTION, METADATA_BYTES_MAX};
use crate::tools::copy::{Copier, CopyOutcome, Route, is_same_cluster, source_gap, target_deleted};
use crate::tools::offset_map::OffsetMap;
use crate::tools::offsets::{self, Watermarks, is_unknown_topic};
use crate::tools::write::job::Guarantee;
use crate::tools::{CancellationToken, Endpoint, Reporter, ToolError, ToolErrorKind, log_end};
use crate::types::{CollectMap as _, Offset, TopicName, TopicPartition};
pub use plan::PlanEvent;

/// How often all checkpoints are committed, and groups, topics and configs are synced.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(5);
/// How long a checkpoint may block copying in follow mode.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(10);
/// The prefix of default checkpoint group names.
const GROUP_PREFIX: &str = "klog-mirror";
/// How often follow mode retries a record that the target's configs reject. A config change takes
/// time to reach the leader.
const REJECTIONS_MAX: u32 = 3;
/// The hint for a target that lost records.
const RESTART_HINT: &str = "run the same command again to mirror it from the beginning";

/// Selects the topics to mirror from the source's current metadata.
pub type TopicSelector<'a> = &'a dyn Fn(&Cluster) -> Vec<TopicInfo>;

type Checkpoints = BTreeMap<TopicPartition, (Offset, OffsetMap)>;

/// The parameters of a [`Mirror`].
pub struct MirrorOptions<'a> {
    /// The consumer group in the source that stores checkpoints. The default is derived from the
    /// target's cluster id.
    pub name: Option<&'a str>,
    /// Selects the groups whose offsets are synced. Each pattern is paired with its original text.
    pub groups: Vec<(String, regex::Regex)>,
    /// The replication factor of new topics, or `None` to follow the source.
    pub replicas: Option<i16>,
    /// Whether a target may delete records that the source keeps, or replace their timestamps.
    pub allows_loss: bool,
    /// Whether to copy records whose schema ids mean other schemas in the target.
    pub keeps_schema_ids: bool,
    /// How long to wait for the transactions that are open in the source, unless it follows.
    pub timeout: Duration,
    /// Whether to run until cancelled instead of stopping at the current end offsets.
    pub follows: bool,
    /// The arguments, with a leading space, that point a command suggested in a hint at the source.
    pub source_args: String,
    /// The same for the target.
    pub target_args: String,
    /// Called once for each topic or group that is skipped because of an error.
    pub on_skipped: &'a dyn Fn(&ToolError),
}

/// The result of [`Mirror::run`].
#[derive(Debug)]
pub struct MirrorSummary {
    /// The number of records that the target acknowledged.
    pub records: u64,
    /// The total size of the keys and values sent.
    pub bytes: u64,
    /// The number of groups whose offsets changed in the target.
    pub groups: usize,
    /// The time spent copying.
    pub elapsed: Duration,
    /// Whether the run was cancelled before it reached the end offsets. Always false in follow
    /// mode.
    pub is_incomplete: bool,
    /// One error for each skipped topic or group.
    pub skipped: Vec<ToolError>,
}

/// Mirrors one cluster to another. Call [`Self::prepare_topics`], [`Self::start_offsets`] and
/// [`Self::run`] in that order.
pub struct Mirror<'a> {
    from: Endpoint<'a>,
    to: Endpoint<'a>,
    options: MirrorOptions<'a>,
    /// The checkpoint group in the source.
    name: String,
    /// The config overrides that each target topic was given, in the order of their next sync.
    topic_configs: RefCell<VecDeque<(TopicName, Configs)>>,
    /// The overrides of removed topics. They are unset in the target if the topic is recreated
    /// without them.
    removed_configs: RefCell<BTreeMap<TopicName, Configs>>,
    /// Whether each target topic had records when this run first saw it. If so, its retention is
    /// never lowered.
    had_records: RefCell<BTreeMap<TopicName, bool>>,
    /// Skipped topics and groups, with the reason.
    skipped: RefCell<BTreeMap<Skipped, ToolError>>,
    /// Groups already reported as having offsets too old to translate.
    untranslated_groups: RefCell<BTreeSet<String>>,
    /// Groups already reported as active in the target.
    active_groups: RefCell<BTreeSet<String>>,
    /// Group patterns already reported as matching nothing.
    unmatched_patterns: RefCell<BTreeSet<String>>,
    /// Topic configs that the target's version does not support.
    unsupported_configs: RefCell<BTreeSet<String>>,
    /// Compares the configs of targets with the records of the source.
    loss: LossCheck<'a>,
    /// Whether the user was told that the checkpoints can expire.
    has_reported_expiry: Cell<bool>,
    loops: loops::LoopDetector<'a>,
    reporter: &'a dyn Reporter,
}

/// A resource that is not fully mirrored.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Skipped {
    Topic(TopicName),
    Group(String),
}

/// The offsets from which a run starts.
pub struct StartOffsets {
    positions: Vec<(TopicPartition, Position, Option<Offset>)>,
    /// The checkpoints of earlier runs.
    saved: Checkpoints,
    /// The source metadata that the offsets refer to.
    as_of: Arc<Cluster>,
    /// The number of offsets left to copy.
    pub total: i64,
}

impl StartOffsets {
    /// Adds a partition whose offsets in the source are not known yet, without an end offset.
    fn add_leaderless(&mut self, tp: TopicPartition) {
        let position = match self.saved.get(&tp) {
            Some((at, offset_map)) if *offset_map != OffsetMap::default() => {
                Position::resumed(*at, offset_map.epoch)
            }
            Some(_) | None => Position::Earliest,
        };
        self.positions.push((tp, position, None));
    }
}

impl<'a> Mirror<'a> {
    /// Creates a mirror without sending any request. `target` is the current metadata of `to`.
    pub fn new(
        from: Endpoint<'a>,
        to: Endpoint<'a>,
        target: &Cluster,
        options: MirrorOptions<'a>,
        reporter: &'a dyn Reporter,
    ) -> Mirror<'a> {
        // Checkpoints are valid for one target only, so each target gets its own group.
        let default_name = || {
            target
                .id
                .as_ref()
                .map_or_else(|| GROUP_PREFIX.to_owned(), |id| format!("{GROUP_PREFIX}-{id}"))
        };
        Mirror {
            from,
            to,
            name: options.name.map_or_else(default_name, str::to_owned),
            options,
            topic_configs: RefCell::default(),
            removed_configs: RefCell::default(),
            had_records: RefCell::default(),
            has_reported_expiry: Cell::new(false),
            skipped: RefCell::default(),
            active_groups: RefCell::default(),
            untranslated_groups: RefCell::default(),
            unmatched_patterns: RefCell::default(),
            unsupported_configs: RefCell::default(),
            loss: LossCheck::new(from.client),
            loops: loops::LoopDetector::new(from, to, reporter),
            reporter,
        }
    }

    /// Skips a topic or group after a permanent error. A retriable error is returned instead.
    fn skip_unless_retriable(&self, what: Skipped, error: ToolError) -> Result<(), ToolError> {
        if error.is_retriable() {
            return Err(error);
        }
        self.skip(what, error);
        Ok(())
    }

    /// Records a skipped resource. It is reported once, although follow mode keeps retrying it.
    fn skip(&self, what: Skipped, why: ToolError) {
        if let Entry::Vacant(entry) = self.skipped.borrow_mut().entry(what) {
            (self.options.on_skipped)(entry.insert(why));
        }
    }

    /// Makes the run fail at its end, or only warns if the user accepts a loss of records.
    fn report_loss(&self, what: Skipped, why: ToolError) {
        if self.options.allows_loss {
            self.reporter.warn(&why.message);
        } else {
            self.skip(what, why);
        }
    }

    /// Handles a source topic that was deleted between two requests. This is an error except in
    /// follow mode.
    fn on_source_deleted(&self, topic: &TopicName) -> Result<(), ToolError> {
        if self.options.follows {
            self.reporter.info(&format!("deleted in the source: {topic}"));
            return Ok(());
        }
        self.skip_unless_retriable(Skipped::Topic(topic.clone()), source_deleted(topic))
    }

    /// Determines where to resume each partition of `topics`, except the partitions in `read`.
    pub fn start_offsets(
        &self,
        topics: &[TopicInfo],
        read: &BTreeSet<TopicPartition>,
    ) -> Result<StartOffsets, ToolError> {
        let follows = self.options.follows;
        let (mut tps, mut deleted_topics) = self.list_partitions(topics)?;
        tps.retain(|tp| !read.contains(tp));
        if !follows {
            self.wait_for_source(&tps)?;
        }
        let mut target = self.to.watermarks(&tps)?;
        if follows {
            let end = |tp: &TopicPartition| target.of(tp).map_or(Offset::ZERO, |(_, end)| end);
            self.loops.check(tps.iter().map(|tp| (tp.clone(), end(tp))).collect_map())?;
        }

        let as_of = self.from.client.cluster();
        let saved = self.load_checkpoints(&tps, &as_of, &mut target)?;
        let isolation: Isolation = self.from.client.config().consumer.isolation;
        let mut ends = self.from.watermarks_at(&tps, isolation)?;

        let mut offsets = StartOffsets { positions: Vec::new(), saved, as_of, total: 0 };
        for (tp, error) in std::mem::take(&mut ends.failed) {
            if is_unknown_topic(&error) {
                deleted_topics.insert(tp.topic);
            } else if follows && error.is_retriable() {
                // Follow mode waits for a leader, as it does during the run.
                self.reporter.warn(&format!(
                    "{error}; mirroring of this partition starts when its leader is available"
                ));
                offsets.add_leaderless(tp);
            } else {
                return Err(error.into());
            }
        }

        for topic in &deleted_topics {
            self.on_source_deleted(topic)?;
        }
        self.report_discontinuities(&tps, &offsets.saved, &ends, &target);

        for tp in &tps {
            if let Some((start, end)) = ends.of(tp) {
                self.add_start_offset(&mut offsets, tp, start..end);
            }
        }
        Ok(offsets)
    }

    /// Adds a partition whose source has the offsets in `log`. It resumes at its checkpoint, unless
    /// the source has deleted that record.
    fn add_start_offset(
        &self,
        offsets: &mut StartOffsets,
        tp: &TopicPartition,
        log: Range<Offset>,
    ) {
        let checkpoint = offsets.saved.get(tp);
        let (at, epoch) = match checkpoint {
            Some((at, offset_map)) if *at >= log.start => (log.end.min(*at), offset_map.epoch),
            Some(_) | None => (log.start, None),
        };
        offsets.total += (log.end - at).get();

        let position = Position::resumed(at, epoch);
        if self.options.follows {
            offsets.positions.push((tp.clone(), position, None));
        } else if at < log.end {
            offsets.positions.push((tp.clone(), position, Some(log.end)));
        } else if checkpoint.is_none_or(|(_, offset_map)| *offset_map == OffsetMap::default()) {
            // Checkpoint empty partitions too. Groups have offsets in them, and the next run must
            // detect skipped records.
            let mut offset_map = OffsetMap::default();
            offset_map.topic = offsets.as_of.topic_id(&tp.topic);
            offset_map.target = self.to.client.cluster().topic_id(&tp.topic);
            offsets.saved.insert(tp.clone(), (at, offset_map));
        }
    }

    /// Waits until all records that the source has now can be read. After the timeout, a topic is
    /// mirrored as far as possible and counts as skipped.
    fn wait_for_source(&self, tps: &[TopicPartition]) -> Result<(), ClientError> {
        let timeout = self.options.timeout;
        let wait =
            log_end::wait_until_readable(self.from.client, tps, None, timeout, self.reporter);
        for (topic, error) in self.from.wait(wait)? {
            self.skip(Skipped::Topic(topic), error);
        }
        Ok(())
    }

    /// Returns the partitions of `topics` in the source, and the topics that have been deleted
    /// there.
    fn list_partitions(
        &self,
        topics: &[TopicInfo],
    ) -> Result<(Vec<TopicPartition>, BTreeSet<TopicName>), ClientError> {
        let list = async |topic: &TopicInfo| {
            let listed =
                offsets::list_partitions(self.from.client, topic.name.as_str(), None).await;
            match listed {
                Err(error) if is_unknown_topic(&error) => Ok(None),
                found => found.map(Some),
            }
        };
        let listed = self.from.wait(try_concurrently(topics.iter().map(list)))?;

        let mut tps = Vec::new();
        let mut deleted_topics = BTreeSet::new();
        for (topic, found) in topics.iter().zip(listed) {
            let Some(found) = found else {
                deleted_topics.insert(topic.name.clone());
                continue;
            };
            // Partitions added since `topics` was fetched do not exist in the target yet.
            tps.extend(found.into_iter().filter(|tp| topic.partition(tp.partition).is_some()));
        }
        Ok((tps, deleted_topics))
    }

    /// Reports partitions in which the run may cause duplicates or a gap.
    fn report_discontinuities(
        &self,
        tps: &[TopicPartition],
        saved: &Checkpoints,
        source: &Watermarks,
        target: &Watermarks,
    ) {
        let mut added = BTreeSet::new();
        for tp in tps {
            let Some((start, end)) = source.of(tp) else { continue };
            let is_first =
                saved.get(tp).is_none_or(|(_, offset_map)| offset_map.source_end().is_none());
            if start < end && is_first && target.of(tp).is_some_and(|(start, end)| start < end) {
                added.insert(tp.topic.as_str());
            }
            // The checkpoint for a new target is 0, regardless of the source's log start offset.
            if let Some((at, _)) =
                saved.get(tp).filter(|(_, offset_map)| *offset_map != OffsetMap::default())
            {
                if let Some(gap) = source_gap(tp, *at..start) {
                    self.report_loss(Skipped::Topic(tp.topic.clone()), gap);
                }
                if end < *at && !self.options.follows {
                    let advice = "new records at those offsets are mirrored with --follow, or \
                         once the log grows past that offset";
                    let message = format!(
                        "{tp} was truncated in the source after being mirrored up to offset {at}; \
                         {advice}"
                    );
                    let error = ToolError::new(ToolErrorKind::SourceTruncated, message);
                    self.report_loss(Skipped::Topic(tp.topic.clone()), error);
                }
            }
        }

        if !added.is_empty() {
            let names = added.into_iter().collect::<Vec<_>>().join(", ");
            self.reporter.info(&format!(
                "appending all source records to target topics that are not empty: {names}"
            ));
        }
    }

    /// Loads the checkpoints of earlier runs, dropping those whose source or target topic was
    /// recreated.
    fn load_checkpoints(
        &self,
        tps: &[TopicPartition],
        from: &Cluster,
        target: &mut Watermarks,
    ) -> Result<Checkpoints, ToolError> {
        let committed =
            self.from.wait(self.from.client.admin().group_offsets(&self.name, Some(tps)))?;
        let mut saved: Checkpoints = committed
            .into_iter()
            .map(|(tp, at)| (tp, (at.offset, OffsetMap::decode(&at.metadata))))
            .collect_map();
        // The offsets may have been reset manually.
        for (at, offset_map) in saved.values_mut() {
            offset_map.rewind(*at);
        }

        let to = self.to.client.cluster();
        saved.retain(|tp, (_, offset_map)| !from.is_recreated(&tp.topic, offset_map.topic));
        let of_others: Checkpoints = saved
            .extract_if(.., |tp, (_, offset_map)| to.is_recreated(&tp.topic, offset_map.target))
            .collect_map();
        if let Some(tp) =
            of_others.keys().find(|tp| target.of(tp).is_some_and(|(start, end)| start < end))
        {
            self.reporter.warn(&format!(
                "target topic '{}' is not the one that mirror '{}' last wrote to: it was \
                 recreated, or this is another cluster with the same id, which needs its own \
                 --name",
                tp.topic, self.name
            ));
        }

        // Older brokers have no topic ids. A target that ends before the mirrored records also
        // counts as recreated.
        saved.retain(|tp, (_, offset_map)| {
            target.of(tp).is_none_or(|(_, end)| offset_map.end_min() <= end)
        });
        match target.failed.drain(..).find(|(tp, _)| {
            saved.get(tp).is_some_and(|(_, offset_map)| offset_map.target.is_none())
        }) {
            Some((tp, error)) => Err(error)
                .with_context(|| format!("cannot get the end offset of {tp} in the target")),
            None => Ok(saved),
        }
    }

    /// Syncs configs and starts copying new topics and partitions, except the topics in `left`.
    fn discover_partitions(
        &self,
        copier: &mut Copier<'_>,
        select: TopicSelector<'_>,
        left: &BTreeSet<TopicName>,
    ) -> Result<(), ToolError> {
        self.sync_configs(&std::mem::take(&mut copier.recreated))?;
        let source = self.from.wait(self.from.client.metadata(Topics::All))?;
        let read = copier.partitions();
        let is_new = |topic: &TopicInfo| {
            !left.contains(&topic.name)
                && topic.partitions.iter().any(|partition| !read.contains(&topic.tp(partition)))
        };
        let topics: Vec<TopicInfo> = select(&source).into_iter().filter(is_new).collect();
        if topics.is_empty() {
            return Ok(());
        }

        let target = self.target(&source)?;
        let topics = self.prepare_topics(topics, &target)?;
        if topics.is_empty() {
            return Ok(());
        }
        copier.add_routes(&routes(&topics))?;
        let start_offsets = self.start_offsets(&topics, &read)?;
        match copier.assign(&start_offsets.positions, &start_offsets.saved, &start_offsets.as_of) {
            // A topic changed concurrently. The next checkpoint retries.
            Err(error) if is_unknown_topic(&error) => return Ok(()),
            read => read?,
        }

        let names: BTreeSet<&str> =
            start_offsets.positions.iter().map(|(tp, ..)| tp.topic.as_str()).collect();
        if !names.is_empty() {
            self.reporter.info(&format!(
                "new in the source: {}",
                names.into_iter().collect::<Vec<_>>().join(", ")
            ));
        }
        Ok(())
    }

    /// Fetches the target's metadata, and checks that the target is not the source.
    fn target(&self, source: &Cluster) -> Result<Arc<Cluster>, ToolError> {
        let target = self.to.wait(self.to.client.metadata(Topics::All))?;
        require_distinct_clusters(source, &target)?;
        Ok(target)
    }

    fn copier(&self, cancellation: &CancellationToken) -> Result<Copier<'_>, ToolError> {
        let MirrorOptions { follows, allows_loss, keeps_schema_ids, .. } = self.options;
        let ends = (self.from, self.to);
        let mut copier =
            Copier::new(ends, Guarantee::Gapless, follows, cancellation, self.reporter)?;
        if allows_loss {
            copier.allow_loss();
        }
        if !keeps_schema_ids {
            copier.check_schema_ids();
        }
        Ok(copier)
    }

    /// Restarts after the target rejected a record, which may depend on a config change that is not
    /// synced yet. Returns `None` to give up.
    fn retry_rejected(
        &self,
        error: &ToolError,
        failed: &mut Copier<'_>,
        select: TopicSelector<'_>,
        rejections: &mut BTreeMap<Option<(TopicPartition, u64)>, u32>,
    ) -> Option<Checkpoints> {
        let undelivered = failed.first_undelivered()?;
        // Without idempotence each retry causes duplicates, so all records share one retry limit.
        let record = self.to.client.config().producer.is_idempotent().then_some(undelivered);
        let count = rejections.entry(record).or_default();
        if !is_rejected_by_config(error) || *count >= REJECTIONS_MAX {
            return None;
        }

        if *count == 0 {
            self.reporter
                .info(&format!("{error:#}; retrying with the source's current topic configs"));
        } else {
            let delay = offsets::BEST_EFFORT_TIMEOUT * *count;
            self.from.wait(async { tokio::time::sleep(delay).await });
        }
        *count += 1;

        match self.restart(failed, select) {
            Ok(restarted) => Some(restarted),
            Err(error) => {
                self.reporter.debug(&format!("{error:#}"));
                None
            }
        }
    }

    /// Commits the progress of the failed copier and starts it again.
    fn restart(
        &self,
        failed: &mut Copier<'_>,
        select: TopicSelector<'_>,
    ) -> Result<Checkpoints, ToolError> {
        let delivered = failed.checkpoint_after_failure();
        self.commit(&delivered)?;
        let source = self.from.wait(self.from.client.metadata(Topics::All))?;
        let selected = select(&source);
        let target = self.target(&source)?;
        let topics = self.prepare_topics(selected, &target)?;
        if topics.is_empty() {
            return Err(ToolError::new(ToolErrorKind::NoTopicsLeft, "no topics left to mirror"));
        }
        let mut start_offsets = self.start_offsets(&topics, &BTreeSet::new())?;
        // Commit metadata holds only the newest offset syncs, and lagging groups need the older
        // ones.
        for (tp, complete) in delivered {
            if let Some(saved) =
                start_offsets.saved.get_mut(&tp).filter(|saved| saved.0 == complete.0)
            {
                *saved = complete;
            }
        }
        failed.job.restart()?;
        failed.clear();
        start(failed, &topics, start_offsets)
    }

    /// Copies records until the end offsets or cancellation. Follow mode uses `select` to discover
    /// new topics. `on_progress` receives the number of acknowledged records.
    pub fn run(
        &self,
        topics: &[TopicInfo],
        start_offsets: StartOffsets,
        select: TopicSelector<'_>,
        cancellation: &CancellationToken,
        mut on_progress: impl FnMut(u64),
    ) -> Result<MirrorSummary, ToolError> {
        let select = self.options.follows.then_some(select);
        let mut copier = self.copier(cancellation)?;
        let began = Instant::now();
        let mut checkpoints = start(&mut copier, topics, start_offsets)?;
        let mut synced = BTreeSet::new();
        let mut is_behind = false;
        let mut rejections = BTreeMap::new();
        let outcome = loop {
            let outcome = self.copy_until_checkpoint(
                &mut copier,
                &mut checkpoints,
                began,
                cancellation,
                &mut on_progress,
            );
            for (topic, error) in copier.take_incomplete() {
                self.skip(Skipped::Topic(topic), error);
            }
            if let Err(error) = &outcome
                && let Some(select) = select
                && !cancellation.is_cancelled()
                && let Some(restart) =
                    self.retry_rejected(error, &mut copier, select, &mut rejections)
            {
                checkpoints = restart;
                continue;
            }

            let outcome = match outcome {
                Ok(outcome) => outcome,
                Err(error) => {
                    return Err(self.checkpoint_and_fail(&mut copier, error, cancellation));
                }
            };
            rejections.clear();

            let discovery = if outcome == CopyOutcome::Yielded { select } else { None };
            let checked = self.checkpoint(&mut copier, &mut checkpoints, &mut synced, discovery);
            is_behind = self.report_checkpoint(checked, outcome, is_behind)?;
            if outcome != CopyOutcome::Yielded {
                break outcome;
            }
            if self.options.follows {
                self.check_for_loop(&copier, &checkpoints)?;
            }
        };
        let totals = copier.totals();
        copier.close();
        Ok(MirrorSummary {
            records: totals.records,
            bytes: totals.bytes,
            groups: synced.len(),
            elapsed: began.elapsed(),
            is_incomplete: outcome == CopyOutcome::Cancelled && !self.options.follows,
            skipped: self.skipped.take().into_values().collect(),
        })
    }

    /// Reports the first of a series of failed checkpoints, and the recovery. Returns whether the
    /// saved checkpoints are now behind, or the error if it ends the run.
    fn report_checkpoint(
        &self,
        result: Result<(), ToolError>,
        outcome: CopyOutcome,
        was_behind: bool,
    ) -> Result<bool, ToolError> {
        match result {
            Ok(()) => {
                if was_behind {
                    self.reporter.info("recovered: the mirror saves its checkpoints again");
                }
                Ok(false)
            }
            // Keep copying. The next checkpoint replaces this one.
            Err(error) if outcome == CopyOutcome::Yielded && error.is_retriable() => {
                if !was_behind {
                    self.reporter.warn(&format!("{error:#}; retrying"));
                }
                Ok(true)
            }
            Err(error) => Err(error),
        }
    }

    /// Fails if this mirror closes a loop of mirrors.
    fn check_for_loop(
        &self,
        copier: &Copier<'_>,
        checkpoints: &Checkpoints,
    ) -> Result<(), ToolError> {
        let end = |tp: &TopicPartition| {
            checkpoints.get(tp).map_or(Offset::ZERO, |(_, offset_map)| offset_map.end_min())
        };
        self.loops.check(copier.partitions().iter().map(|tp| (tp.clone(), end(tp))).collect_map())
    }

    /// Commits the progress so far, so that the next run does not duplicate it. Returns the error,
    /// with a hint if there is one.
    fn checkpoint_and_fail(
        &self,
        copier: &mut Copier<'_>,
        failure: ToolError,
        cancellation: &CancellationToken,
    ) -> ToolError {
        let delivered = copier.checkpoint_after_failure();
        let mut saved = self.commit(&delivered);
        if !matches!(failure.kind, ToolErrorKind::TargetTruncated) {
            return if matches!(failure.kind, ToolErrorKind::TargetDeleted) {
                failure.hint(RESTART_HINT)
            } else {
                failure
            };
        }

        // The next run can learn of the truncation only from this checkpoint.
        let is_worth_a_try = |saved: &Result<_, ToolError>| {
            self.options.follows
                && !cancellation.is_cancelled()
                && saved.as_ref().is_err_and(ToolError::is_retriable)
        };
        if is_worth_a_try(&saved) {
            self.reporter
                .warn(&format!("{failure}; waiting for the source cluster to checkpoint the loss"));
        }
        while is_worth_a_try(&saved) {
            self.from.wait(async { tokio::time::sleep(offsets::BEST_EFFORT_TIMEOUT).await });
            saved = self.commit(&delivered);
        }

        match saved {
            Ok(_) => failure.hint(RESTART_HINT),
            Err(error) => {
                let reset = format!(
                    "klog group reset{} {} -t TOPIC:PARTITION --to earliest",
                    self.options.source_args,
                    shell_quote(&self.name)
                );
                failure.hint(format!(
                    "cannot checkpoint the loss ({error:#}); the next run skips the lost records \
                     unless you run: {reset}"
                ))
            }
        }
    }

    /// Commits checkpoints, removes deleted topics and syncs groups. With `select`, also discovers
    /// new topics.
    fn checkpoint(
        &self,
        copier: &mut Copier<'_>,
        checkpoints: &mut Checkpoints,
        synced: &mut BTreeSet<String>,
        select: Option<TopicSelector<'_>>,
    ) -> Result<(), ToolError> {
        const DELETED: &str = "deleted in the source";
        const LOST: &str = "deleted or recreated in the target, mirroring again from the beginning";
        let lost = |topic: &TopicName| target_deleted(topic).hint(RESTART_HINT);
        copier.purge_removed();
        copier.refresh_targets(offsets::BEST_EFFORT_TIMEOUT);
        let deleted_topics = copier.take_deleted();
        let before = copier.partitions();
        self.remove_topics(copier, checkpoints, &deleted_topics, DELETED, source_deleted)?;
        self.remove_topics(copier, checkpoints, &copier.topics_with_deleted_target(), LOST, lost)?;
        let deleted_topics = if select.is_some() {
            self.commit_with_timeout(checkpoints)
        } else {
            self.commit(checkpoints)
        }?;
        self.remove_topics(copier, checkpoints, &deleted_topics, DELETED, source_deleted)?;

        let groups = self.sync_groups(checkpoints, synced);
        // Do not add these again yet: another broker may still list a topic that was just deleted.
        let left: BTreeSet<TopicName> =
            (&before - &copier.partitions()).into_iter().map(|tp| tp.topic).collect();
        let discovered = match select {
            Some(select) => self.discover_partitions(copier, select, &left),
            None => Ok(()),
        };

        // Discovery may have recreated the target of a topic that gained partitions. That topic
        // must restart from the beginning.
        self.remove_topics(copier, checkpoints, &copier.topics_with_deleted_target(), LOST, lost)?;
        discovered.and(groups)
    }

    /// In follow mode, stops copying these topics and reports `why`. Otherwise fails.
    fn remove_topics(
        &self,
        copier: &mut Copier<'_>,
        checkpoints: &mut Checkpoints,
        topics: &BTreeSet<TopicName>,
        why: &str,
        failure: impl Fn(&TopicName) -> ToolError,
    ) -> Result<(), ToolError> {
        let Some(first) = topics.first() else { return Ok(()) };
        let mut left: Checkpoints =
            checkpoints.extract_if(.., |tp, _| topics.contains(&tp.topic)).collect_map();
        if !self.options.follows {
            // Avoid duplicates in the other topics.
            let _ = self.commit(checkpoints);
            return Err(failure(first));
        }
        copier.remove_topics(topics);

        // A topic recreated with fewer partitions is also removed. It resumes from this commit, so
        // write nothing more until then.
        let names: Vec<_> = topics.iter().cloned().collect();
        let metadata = self.from.wait(self.from.client.metadata(Topics::Named(&names)));
        if let Ok(now) = metadata {
            left.retain(|tp, (_, offset_map)| {
                now.topics
                    .get(&tp.topic)
                    .is_some_and(|topic| topic.id.is_some() && topic.id == offset_map.topic)
            });
            copier.stop_writing_current(&now);
            let _ = self.commit(&left);
        }

        self.stop_syncing_configs(topics);
        self.reporter.info(&format!(
            "{why}: {}",
            topics.iter().map(TopicName::as_str).collect::<Vec<_>>().join(", ")
        ));
        Ok(())
    }

    /// Commits checkpoints in the source. Returns the topics that no longer exist there.
    fn commit(&self, checkpoints: &Checkpoints) -> Result<BTreeSet<TopicName>, ToolError> {
        self.from.wait(self.commit_async(checkpoints))
    }

    /// Like [`Self::commit`], limited to [`CHECKPOINT_TIMEOUT`].
    fn commit_with_timeout(
        &self,
        checkpoints: &Checkpoints,
    ) -> Result<BTreeSet<TopicName>, ToolError> {
        let late = |_| {
            let failure = format!(
                "cannot commit the mirror's offsets in the source within {} s",
                CHECKPOINT_TIMEOUT.as_secs()
            );
            ClientError::broker(&self.name, ErrorCode::RequestTimedOut, Some(failure))
        };
        self.from
            .wait(async {
                tokio::time::timeout(CHECKPOINT_TIMEOUT, self.commit_async(checkpoints)).await
            })
            .map_err(late)?
    }

    /// The async form of [`Self::commit`].
    async fn commit_async(
        &self,
        checkpoints: &Checkpoints,
    ) -> Result<BTreeSet<TopicName>, ToolError> {
        let offset = |(tp, (at, offset_map)): (&TopicPartition, &(Offset, OffsetMap))| {
            (
                tp.clone(),
                CommittedOffset {
                    metadata: offset_map.encode(METADATA_BYTES_MAX),
                    ..CommittedOffset::at(*at)
                },
            )
        };
        let offsets: Vec<(TopicPartition, CommittedOffset)> =
            checkpoints.iter().map(offset).collect();
        let mut deleted_topics = BTreeSet::new();
        if offsets.is_empty() {
            return Ok(deleted_topics);
        }

        let admin = self.from.client.admin();
        let (outcomes, can_expire) = admin
            .commit_group_offsets_preferring(&self.name, &offsets, Some(CHECKPOINT_RETENTION))
            .await?;
        if can_expire && !self.has_reported_expiry.get() {
            self.has_reported_expiry.set(true);
            self.reporter.warn(
                "the source cannot keep the mirror's progress beyond its \
                 offsets.retention.minutes (seven days by default); a run after a longer pause \
                 may copy records again",
            );
        }

        for (tp, outcome) in outcomes {
            match outcome {
                Err(error) if is_unknown_topic(&error) => {
                    deleted_topics.insert(tp.topic);
                }
                outcome => outcome
                    .with_context(|| format!("cannot commit the mirror's offset for {tp}"))?,
            }
        }
        Ok(deleted_topics)
    }
}

/// Fails if source and target are the same cluster.
pub fn require_distinct_clusters(source: &Cluster, target: &Cluster) -> Result<(), ToolError> {
    if is_same_cluster(source, target) {
        return Err(ToolError::invalid("source and target are the same cluster")
            .hint("use 'klog topic copy' to copy within a cluster"));
    }
    Ok(())
}

/// Assigns the topics to the copier, and returns their checkpoints.
fn start(
    copier: &mut Copier<'_>,
    topics: &[TopicInfo],
    offsets: StartOffsets,
) -> Result<Checkpoints, ToolError> {
    copier.add_routes(&routes(topics))?;
    copier.assign(&offsets.positions, &offsets.saved, &offsets.as_of)?;
    Ok(offsets.saved)
}

/// Routes each partition to the same topic name and partition number.
fn routes(topics: &[TopicInfo]) -> BTreeMap<TopicName, Route> {
    topics
        .iter()
        .map(|topic| (topic.name.clone(), Route { to: topic.name.clone(), keeps_partitions: true }))
        .collect_map()
}

/// Returns whether the target might accept the record with different topic configs.
fn is_rejected_by_config(error: &ToolError) -> bool {
    use ErrorCode::{InvalidRecord, InvalidTimestamp, MessageTooLarge, RecordListTooLarge};
    let Some(cause) = error.client_cause() else {
        return matches!(error.kind, ToolErrorKind::RecordExpired);
    };
    matches!(
        cause.code(),
        Some(MessageTooLarge | RecordListTooLarge | InvalidRecord | InvalidTimestamp)
    )
}

fn source_deleted(topic: &TopicName) -> ToolError {
    ToolError::new(
        ToolErrorKind::SourceDeleted,
        format!("topic '{topic}' was deleted in the source while mirroring"),
    )
}
