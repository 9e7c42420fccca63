//! Decides where a copy of one topic starts, from the checkpoints of earlier runs.
//!
//! [`CopyPlan::new`] checks those checkpoints without changing anything. [`CopyPlan::copier`] fences
//! earlier runs, and the caller then creates the target if it is missing. [`CopyPlan::start`] uses
//! the checkpoints as they are after the fencing, and assigns the remaining offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::checkpoints::{CheckpointStore, Saved, StoredOffsets};
use super::dead_letters::DeadLetters;
use super::delivery::target_truncated;
use super::group::check_checkpoint_group;
use super::overwrites::Overwrites;
use super::{
    Checkpoints, Copier, CopierParams, is_same_cluster, named_offset, partitions_of,
    source_truncated,
};
use crate::client::{
    ClientError, Cluster, CommittedOffset, Consumer, ErrorCode, Position, TopicInfo, Topics,
    TransactionFilter,
};
use crate::records::offset_expr::{OffsetExpr, OffsetRange};
use crate::records::text::shell_quote;
use crate::tools::checkpoint::{CheckpointOwner, CopyCheckpoint};
use crate::tools::offset_map::OffsetMap;
use crate::tools::offsets::{BEST_EFFORT_TIMEOUT, Watermarks};
use crate::tools::read::pipeline::Progress;
use crate::tools::read::source::{POLL_TIMEOUT, Ranges, Source, SourceEvent, Subscription};
use crate::tools::read::time_range;
use crate::tools::write::job::{Guarantee, Job, JobParams, ProgressStore};
use crate::tools::write::target::{SchemaIdCheck, SplitKeys, Target, TargetRules};
use crate::tools::{
    CancellationToken, Endpoint, Reporter, Side, Silent, ToolError, ToolErrorKind, log_end,
};
use crate::types::{Offset, TopicName, TopicPartition};

/// How often a copy that follows looks for new partitions and for a deleted target.
pub(super) const DISCOVERY_INTERVAL: Duration = Duration::from_secs(2);

/// What to copy.
#[derive(Clone, Copy, Debug)]
pub struct CopyParams<'a> {
    /// The source topic.
    pub from: &'a TopicName,
    /// The target topic.
    pub to: &'a TopicName,
    /// The transactional id, under which the checkpoints are stored.
    pub txn: Option<&'a str>,
    /// Replaces the default topic of those checkpoints.
    pub progress_topic: Option<&'a TopicName>,
    /// The topic in the source's cluster for the records that cannot be processed.
    pub dead_letter: Option<&'a TopicName>,
    /// The offsets or times to copy.
    pub range: OffsetRange,
    /// Identifies the selection and the edits of records. `None` if all are copied as they are.
    pub filter_hash: Option<u64>,
    /// What earlier releases have stored for the same flags.
    pub released_filter_hashes: [Option<u64>; 2],
    /// Whether the keys of records may be edited.
    pub edits_keys: bool,
    /// Whether an edited key may equal the key of a record that keeps its own.
    pub merges_keys: bool,
    /// Whether the plan is only shown.
    pub is_dry_run: bool,
    /// False if only the target topic is to be created.
    pub copies_records: bool,
    /// Whether the target may have records from elsewhere.
    pub appends: bool,
    /// Whether to continue past the current end of the source.
    pub follows: bool,
    /// Whether to copy even if the target would lose records.
    pub allows_loss: bool,
    /// Whether the user has named the partitioner.
    pub names_partitioner: bool,
    /// See [`TargetRules::unspecified_schemas`].
    pub unspecified_schemas: [bool; 2],
    /// Applies only between two clusters.
    pub schema_ids: SchemaIds,
    /// How long to wait for the transactions that are open in the source.
    pub timeout: Duration,
}

/// What a copy does about the schema ids in records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaIds {
    /// It stops before an id that has another schema in the target's `_schemas`.
    Compare,
    /// Nothing. The user or the caller's transform is responsible.
    Ignore,
}

/// Why a copy cannot start or resume.
#[derive(Debug, thiserror::Error)]
pub enum ResumeError {
    /// The target exists, but the checkpoints belong to another one.
    #[error(
        "cannot resume copying into existing topic '{to}': transactional id '{id}' tracks the \
         copy of {from} to {other}"
    )]
    OtherTarget {
        /// The transactional id.
        id: String,
        /// The source topic.
        from: TopicName,
        /// The target of this run.
        to: TopicName,
        /// The target of earlier runs.
        other: TopicName,
    },
    /// Earlier runs filtered this source topic differently. The checkpoints are already past the
    /// records that they left out.
    #[error(
        "cannot resume the copy of {0}: earlier runs with this transactional id used a different \
         filter or expression"
    )]
    FilterChanged(TopicName),
    /// A request failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// Any other failure, such as a source or target that has lost copied records.
    #[error(transparent)]
    Tool(#[from] ToolError),
}

/// A copy whose parameters agree with the checkpoints of earlier runs.
pub struct CopyPlan<'a> {
    /// The source topic.
    pub source: TopicInfo,
    /// The target topic, if it existed before this run.
    pub existing_target: Option<TopicInfo>,
    /// Whether an earlier run with this transactional id copied the source into that target.
    pub resumes: bool,
    /// How far those runs have come.
    pub progress: Progress,
    /// Whether that target has no records, so that nothing in it can be duplicated.
    pub has_empty_target: bool,
    /// Whether both topics are in one cluster.
    pub shares_cluster: bool,
    pub(super) params: CopyParams<'a>,
    /// `None` without a transactional id.
    pub(super) store: Option<CheckpointStore>,
    /// The checkpoints that the next start resumes from.
    saved: Saved,
    /// The metadata that the source's offsets belong to.
    pub(super) as_of: Arc<Cluster>,
    pub(super) from: Endpoint<'a>,
    pub(super) to: Endpoint<'a>,
    pub(super) reporter: &'a dyn Reporter,
}

impl<'a> CopyPlan<'a> {
    /// Looks up the target and the checkpoints. `source` must be current metadata.
    pub fn new(
        (from, source): (Endpoint<'a>, TopicInfo),
        to: Endpoint<'a>,
        params: CopyParams<'a>,
        reporter: &'a dyn Reporter,
    ) -> Result<CopyPlan<'a>, ResumeError> {
        let as_of = from.client.cluster();
        let names = [params.to.clone(), params.from.clone()];
        let names = if params.from == params.to { &names[..1] } else { &names[..] };
        let metadata = to.wait(to.client.metadata(Topics::Named(names)))?;
        let shares_cluster =
            std::ptr::eq(from.client, to.client) || is_same_cluster(&as_of, &metadata);
        if shares_cluster && params.from == params.to {
            return Err(ToolError::invalid("cannot copy a topic to itself").into());
        }
        // Another name for the cluster must not lift the restriction.
        if shares_cluster && from.client.config().read_only && !params.is_dry_run {
            return Err(ClientError::ReadOnly { api: "Produce" }.into());
        }

        let mut plan = CopyPlan {
            source,
            existing_target: metadata.topics.get(params.to).cloned(),
            resumes: false,
            progress: Progress::None,
            has_empty_target: false,
            shares_cluster,
            params,
            // A group can have offsets only for topics of its own cluster.
            store: params
                .txn
                .map(|id| CheckpointStore::new(id, shares_cluster, params.filter_hash)),
            saved: Saved::default(),
            as_of,
            from,
            to,
            reporter,
        };
        if let Some(target) = &plan.existing_target {
            let watermarks = to.watermarks(&partitions_of(target))?;
            let is_empty = |tp| watermarks.of(&tp).is_some_and(|(start, end)| start == end);
            plan.has_empty_target = partitions_of(target).into_iter().all(is_empty);
        }
        plan.check_earlier_runs()?;
        Ok(plan)
    }

    fn check_earlier_runs(&mut self) -> Result<(), ResumeError> {
        let CopyParams { from, to, progress_topic, .. } = self.params;
        let Some(store) = &self.store else { return Ok(()) };
        let id = store.id.as_str();
        if progress_topic == Some(to) || (self.shares_cluster && progress_topic == Some(from)) {
            return Err(ToolError::invalid("--progress-topic needs a topic of its own").into());
        }
        if self.shares_cluster {
            let is_own = |checkpoint: &str| {
                checkpoint == to.as_str()
                    || CheckpointOwner::of(checkpoint) == Some(CheckpointOwner::Copy)
            };
            check_checkpoint_group(self.to, ("--txn", id), |topic| topic == from, is_own)?;
        }

        let saved = store.peek(&ProgressStore::new(id, progress_topic), self.to, self.reporter)?;
        let other_target = self.other_target(&saved.checkpoints);
        if self.existing_target.is_some() {
            let matching = self.matching(saved.checkpoints);
            self.check_filter(&matching)?;
            let own = matching.iter().filter(|(tp, _)| tp.topic == *from);
            self.progress = Progress::of(own.map(|(_, committed)| committed.offset));
            self.resumes = self.progress != Progress::None;
        }
        let (Some(other), false) = (other_target, self.resumes) else { return Ok(()) };
        if self.existing_target.is_some() && !self.has_empty_target {
            let id = id.to_owned();
            return Err(ResumeError::OtherTarget { id, from: from.clone(), to: to.clone(), other });
        }
        self.reporter.warn(&format!(
            "this transactional id tracked the copy of {from} to {other}, which this one \
             replaces; use one id per target"
        ));
        Ok(())
    }

    /// Waits until all selected records that the source has now can be read. Call it before the
    /// target is created, so that a timeout or an unresponsive source leaves nothing behind.
    pub fn wait_for_source(&self) -> Result<(), ToolError> {
        let CopyParams { range, timeout, copies_records, follows, .. } = self.params;
        if !copies_records || follows {
            return Ok(());
        }
        let tps = partitions_of(&self.source);
        let wait =
            log_end::wait_until_readable(self.from.client, &tps, range.to, timeout, self.reporter);
        self.from.wait(wait)?.pop_first().map_or(Ok(()), |(_, error)| Err(error))
    }

    /// Returns the source offsets that this run would read. Until [`CopyPlan::copier`] has loaded
    /// the checkpoints, they are those of a first run.
    pub fn ranges(&self) -> Result<Ranges, ClientError> {
        self.resolve_ranges(&self.source_watermarks()?, &self.saved.checkpoints)
    }

    /// Creates the copier, and fences earlier runs. Call it before the target is created, so that a
    /// rejected transactional id leaves no target behind. `replicas` is the target's replication
    /// factor.
    pub fn copier(
        &mut self,
        replicas: Option<i16>,
        cancellation: &CancellationToken,
    ) -> Result<Copier<'a>, ToolError> {
        let CopyParams { txn, progress_topic, follows, allows_loss, .. } = self.params;
        let progress = txn.map(|id| ProgressStore::new(id, progress_topic));
        let guarantee = progress.map(Box::new).map_or(Guarantee::Gapless, Guarantee::Resumable);
        let CopyPlan { from, to, reporter, .. } = *self;
        let params = CopierParams { from, to, follows, allows_loss, reporter };
        let mut copier = Copier::new(params, guarantee, cancellation)?;
        copier.dead_letters = self.dead_letters(&copier)?;
        if let Some(store) = &mut self.store {
            store.replicas = replicas;
        }
        if let Err(error) = self.load_checkpoints(&mut copier) {
            copier.close();
            return Err(error);
        }
        Ok(copier)
    }

    /// Returns the dead-letter topic, if the copy has one. Fails if it is not suitable.
    pub fn dead_letter_target(&self) -> Result<Option<Target<'a>>, ToolError> {
        let CopyParams { from, to, progress_topic, dead_letter, .. } = self.params;
        let Some(name) = dead_letter else { return Ok(None) };
        let is_beside_target = self.shares_cluster && (name == to || Some(name) == progress_topic);
        if name == from || is_beside_target {
            return Err(ToolError::invalid("--dead-letter needs a topic of its own"));
        }
        Target::for_dead_letters(self.from, name.clone(), self.reporter).map(Some)
    }

    fn dead_letters(&self, copier: &Copier<'a>) -> Result<Option<DeadLetters<'a>>, ToolError> {
        let Some(target) = self.dead_letter_target()? else { return Ok(None) };
        if self.shares_cluster {
            return Ok(Some(DeadLetters::new(target, None, self.reporter)));
        }
        let on_delivery = copier.routes.on_failure();
        let follows = self.params.follows;
        let params = JobParams { guarantee: Guarantee::Gapless, follows, on_delivery };
        let mut job = Job::on_side(Side::Source, self.from, params, self.reporter)?;
        job.cancellation = copier.job.cancellation.clone();
        Ok(Some(DeadLetters::new(target, Some(job), self.reporter)))
    }

    /// Makes `copier` drop a transform's tombstone if another producer writes its key from now on.
    pub fn spare_overwritten_keys(&self, copier: &mut Copier<'a>) -> Result<(), ClientError> {
        let target = (self.params.to, self.existing_target.as_ref());
        let overwrites = Overwrites::new(self.to, target, self.params.follows, self.reporter)?;
        copier.overwrites = Some(overwrites);
        Ok(())
    }

    /// Stores these producers with the progress, if there is any, as earlier runs of this copy.
    pub fn adopt_producers(&mut self, ids: BTreeSet<i64>) {
        if let Some(store) = &mut self.store {
            store.producer_ids.extend(ids.into_iter().filter(|id| *id >= 0));
        }
    }

    /// Returns those of the target's transactional producers that were runs of this copy. Only a
    /// copy with a filter can tell, between [`CopyPlan::copier`] and [`CopyPlan::start`].
    pub fn own_producers(&mut self, mut found: BTreeSet<i64>) -> Result<BTreeSet<i64>, ToolError> {
        let Some(store) = &mut self.store else { return Ok(BTreeSet::new()) };
        found.retain(|id| !store.producer_ids.contains(id));
        if store.knows_producers || found.is_empty() {
            return Ok(store.producer_ids.clone());
        }

        // Up to 0.3.0, no ids were stored. One that another transactional id has is not the copy's.
        let admin = self.to.client.admin();
        let listed = self.to.wait(admin.list_transactions(&TransactionFilter::default()));
        for other in listed.map(|(listed, _)| listed).unwrap_or_default() {
            found.remove(&other.producer_id);
        }
        if !self.params.appends {
            store.producer_ids.extend(found);
        } else if !found.is_empty() && !self.params.allows_loss {
            let message = format!(
                "cannot tell which keys of '{}' this copy has written, and must delete when they \
                 stop matching: an earlier version of klog has not stored that",
                self.params.to
            );
            return Err(ToolError::new(ToolErrorKind::LossyTarget, message).hint(
                "run it once without --append if no other transactional producer has written to \
                 the topic, or once with --allow-loss to keep the keys in doubt",
            ));
        }
        Ok(store.producer_ids.clone())
    }

    /// Fails if the client may not read the target, which a resumed run is going to need.
    pub fn check_readable(&self, target: &TopicInfo) -> Result<(), ClientError> {
        let Some(tp) = partitions_of(target).into_iter().next() else { return Ok(()) };
        let mut source = Source::new(self.to.enter(|| Consumer::new(self.to.client)), &Silent);
        let start = [(tp.clone(), Position::At(Offset::ZERO), None)];
        let fetch = async {
            source.add(&start, &self.to.client.cluster()).await?;
            while !source.has_fetched(&tp) {
                if let Some(SourceEvent::Failed { error, .. }) = source.next(POLL_TIMEOUT).await? {
                    return Err(error);
                }
            }
            Ok(())
        };
        let timeout = BEST_EFFORT_TIMEOUT;
        self.to.wait(async { tokio::time::timeout(timeout, fetch).await }).unwrap_or(Ok(()))
    }

    /// Assigns the offsets that are left to `copier`, and returns their number. With a
    /// transactional id, also commits the first checkpoint.
    pub fn start(
        &mut self,
        copier: &mut Copier<'a>,
        target: &TopicInfo,
    ) -> Result<i64, ResumeError> {
        let CopyParams { from, txn, follows, .. } = self.params;
        let saved = std::mem::take(&mut self.saved);
        let checkpoints = &saved.checkpoints;
        self.check_filter(checkpoints)?;
        self.add_route(copier, &saved, target.partitions.len())?;
        // A later route would compare records with those of this very run.
        self.params.unspecified_schemas = [false; 2];
        if let Some(dead_letters) = &mut copier.dead_letters {
            dead_letters.attach(&copier.job)?;
        }

        let ends = self.check_source(copier, checkpoints)?;
        let offset_maps = match txn {
            Some(id) => self.check_target(id, checkpoints)?,
            None => BTreeMap::new(),
        };
        let ranges = self.resolve_ranges(&ends, checkpoints)?;

        let mut total = 0;
        let mut positions = Vec::new();
        for (tp, range) in &ranges {
            let checkpoint = checkpoints.get(tp);
            let Range { start, end } = *range;
            total += (end - start).get();
            // Partitions with nothing to copy are needed only for their checkpoints.
            if txn.is_some() || follows || start != end {
                let epoch = checkpoint.filter(|at| at.offset == start).and_then(|at| at.epoch);
                let end = (!follows).then_some(end);
                positions.push((tp.clone(), Position::resumed(start, epoch), end));
            }
        }
        copier.assign(&positions, &offset_maps, &self.as_of)?;
        if follows {
            copier.source.follow(Subscription::Named(vec![from.clone()]), None, DISCOVERY_INTERVAL);
        }

        if let Some(store) = &mut self.store {
            // The first checkpoint tells later runs that this copy owns the target.
            store.commit(copier)?;
        }
        Ok(total)
    }

    /// Decides whether records keep their partition, which must not change between runs.
    fn add_route(
        &self,
        copier: &mut Copier<'a>,
        saved: &Saved,
        mut target_count: usize,
    ) -> Result<(), ResumeError> {
        let CopyParams { from, to, follows, appends, names_partitioner, .. } = self.params;
        // A run that was refused at its first record has a checkpoint, but has decided nothing.
        let has_kept = decode_all(&saved.checkpoints, from).any(|it| it.end_min.is_some());
        if appends && names_partitioner && !has_kept && saved.keeps_partitions(from) != Some(false)
        {
            let mut target = self.target(false);
            if target.may_be_compacted()? {
                return Ok(copier.add_route(from, target, false)?);
            }
        }
        let source_count = self.source.partitions.len();
        // Every run commits an offset for each source partition.
        let earlier_count = saved.checkpoints.keys().filter(|tp| tp.topic == *from).count();
        let stored = saved.keeps_partitions(from);
        let kept = stored.or((earlier_count > 0).then_some(earlier_count == target_count));
        if follows && kept == Some(true) && target_count < source_count {
            self.grow_target(source_count)?;
            target_count = source_count;
        }

        let keeps_partitions = target_count == source_count && stored != Some(false);
        let mut target = self.target(keeps_partitions);
        if kept.is_some_and(|kept| kept != keeps_partitions) {
            self.check_moved_keys(
                &mut target,
                if target_count > source_count { to } else { from },
            )?;
        }
        Ok(copier.add_route(from, target, keeps_partitions)?)
    }

    /// Returns the target with the guards that this copy needs.
    pub(super) fn target(&self, keeps_partitions: bool) -> Target<'a> {
        let CopyParams { from, to, follows, edits_keys, merges_keys, .. } = self.params;
        let moves_keys = !keeps_partitions || edits_keys;
        let split_keys = match moves_keys && (self.source.partitions.len() > 1 || follows) {
            false => SplitKeys::Ignore,
            true if merges_keys => SplitKeys::All,
            true => SplitKeys::Moved,
        };
        let compares_ids = self.params.schema_ids == SchemaIds::Compare && !self.shares_cluster;
        // A run that a check has stopped leaves a checkpoint, so later runs need the checks too.
        let has_records = self.existing_target.is_some() && !self.has_empty_target;
        let rules = TargetRules {
            source: Some((self.from, from.clone())),
            allows_loss: self.params.allows_loss,
            names_partitioner: self.params.names_partitioner,
            checks_partitions: self.params.appends && has_records,
            split_keys,
            schema_ids: compares_ids.then(|| SchemaIdCheck::new(self.from, self.to)),
            unspecified_schemas: self.params.unspecified_schemas.map(|it| it && has_records),
            ..TargetRules::default()
        };
        Target::new(self.to, to.clone(), rules, self.reporter)
    }

    /// Gives the target as many partitions as the source has now.
    pub(super) fn grow_target(&self, count: usize) -> Result<(), ToolError> {
        let CopyParams { from, to, .. } = self.params;
        let client = self.to.client;
        let wanted = i32::try_from(count).unwrap_or(i32::MAX);
        match self.to.wait(client.admin().create_partitions(to, wanted, &[], false)) {
            Ok(()) => self.reporter.info(&format!("{to} now has {count} partitions, like {from}")),
            // Someone else, or an earlier attempt, has added them.
            Err(error) if error.code() == Some(ErrorCode::InvalidPartitions) => {}
            Err(error) => {
                let context = format!("cannot add the new partitions of {from} to {to}");
                return Err(ToolError::from(error).context(context));
            }
        }
        self.to.wait(client.wait_for_topic(to, count))?;
        Ok(())
    }

    /// Fails if keys that move to another partition would keep old values in a compacted target.
    fn check_moved_keys(
        &self,
        target: &mut Target<'_>,
        grown: &TopicName,
    ) -> Result<(), ResumeError> {
        let to = self.params.to;
        let message = format!(
            "{grown} has gained partitions since the last run: a key may now map to a different \
             partition of {to}"
        );
        if !self.params.allows_loss && target.may_be_compacted()? {
            let message = format!("{message}, where a tombstone would not delete its old value");
            let error = ToolError::new(ToolErrorKind::LossyTarget, message);
            return Err(error.hint("copy into a new topic, or pass --allow-loss").into());
        }
        self.reporter.warn(&message);
        Ok(())
    }

    /// Reads the checkpoints again now that earlier producers are fenced. The last transaction of a
    /// previous run may just have committed.
    pub(super) fn load_checkpoints(&mut self, copier: &mut Copier<'_>) -> Result<(), ToolError> {
        let CopyParams { from, to, .. } = self.params;
        let Some(store) = &mut self.store else { return Ok(()) };
        let mut saved = store.load(&mut copier.job, self.to, &self.source)?;
        // StoredOffsets matter only if their target still exists.
        if self.existing_target.is_none() {
            return Ok(());
        }
        saved.checkpoints = self.matching(saved.checkpoints);
        if self.resumes && saved.checkpoints.keys().all(|tp| tp.topic != *from) {
            let message = format!("the progress of the copy of {from} to {to} was deleted");
            return Err(ToolError::new(ToolErrorKind::StateTopic, message));
        }
        self.saved = saved;
        Ok(())
    }

    /// Returns the checkpoints that belong to the current source and target.
    fn matching(&self, mut checkpoints: StoredOffsets) -> StoredOffsets {
        let to = self.params.to;
        let targets = self.to.client.cluster();
        let sources = self.from.client.cluster();
        checkpoints.retain(|tp, committed| {
            // Older klog versions stored no topic ids, or only the target's.
            CopyCheckpoint::decode(&committed.metadata).is_some_and(|checkpoint| {
                checkpoint.to == *to
                    && !targets.is_recreated(to, checkpoint.target)
                    && !sources.is_recreated(&tp.topic, checkpoint.source)
            })
        });
        checkpoints
    }

    /// Returns another target to which earlier runs copied this source. An id has one offset per
    /// partition, so runs that alternate between two targets would each copy everything again.
    fn other_target(&self, checkpoints: &StoredOffsets) -> Option<TopicName> {
        decode_all(checkpoints, self.params.from)
            .filter(|checkpoint| !self.as_of.is_recreated(self.params.from, checkpoint.source))
            .map(|checkpoint| checkpoint.to)
            .find(|target| target != self.params.to)
    }

    fn check_filter(&self, checkpoints: &StoredOffsets) -> Result<(), ResumeError> {
        let CopyParams { from, filter_hash, released_filter_hashes: [old, older], .. } =
            self.params;
        let accepted = [filter_hash, old, older];
        // A run that failed at its first record has left nothing out.
        if checkpoints.values().all(|committed| committed.offset == Offset::ZERO) {
            return Ok(());
        }
        if decode_all(checkpoints, from)
            .any(|checkpoint| !accepted.contains(&checkpoint.filter_hash))
        {
            return Err(ResumeError::FilterChanged(from.clone()));
        }
        Ok(())
    }

    /// Fetches the source's watermarks, and reports records that will not be copied. Fails if the
    /// source ends before a checkpoint.
    fn check_source(
        &self,
        copier: &mut Copier<'_>,
        checkpoints: &StoredOffsets,
    ) -> Result<Watermarks, ResumeError> {
        let ends = self.source_watermarks()?;
        let [first, last] = [self.params.range.from, self.params.range.to].map(named_offset);
        for tp in partitions_of(&self.source) {
            let Some((start, end)) = ends.of(&tp) else { continue };
            let committed = checkpoints.get(&tp).map(|committed| committed.offset);
            // A recreated source cannot cause this, because its old checkpoints were filtered out.
            if let Some(committed) = committed.filter(|committed| end < *committed) {
                return Err(source_truncated(&tp, committed).into());
            }
            if let Some(wanted) = committed.max(first) {
                copier.on_gap(&tp, wanted..last.map_or(start, |last| last.min(start)));
            }
        }
        Ok(ends)
    }

    fn source_watermarks(&self) -> Result<Watermarks, ClientError> {
        let isolation = self.from.client.config().consumer.isolation;
        self.from.watermarks_at(&partitions_of(&self.source), isolation)?.require_all()
    }

    /// Returns where the copied records end in the target. Fails if the target has lost some, for
    /// example in an unclean election, because resuming would leave a gap.
    fn check_target(
        &self,
        id: &str,
        checkpoints: &StoredOffsets,
    ) -> Result<Checkpoints, ResumeError> {
        let to = self.params.to;
        let ending = |at: &CommittedOffset| {
            let end_min = CopyCheckpoint::decode(&at.metadata)?.end_min?;
            Some((at.offset, OffsetMap::ending_at(at.offset, end_min)))
        };
        let offset_maps: BTreeMap<_, _> =
            checkpoints.iter().filter_map(|(tp, at)| Some((tp.clone(), ending(at)?))).collect();

        let target_of =
            |tp: &TopicPartition| TopicPartition { topic: to.clone(), partition: tp.partition };
        // Several source partitions may map to one target partition.
        let targets: BTreeSet<_> = offset_maps.keys().map(target_of).collect();
        let ends = self.to.watermarks(&Vec::from_iter(targets))?;

        for (source, (_, offset_map)) in &offset_maps {
            let target = target_of(source);
            if ends.of(&target).is_some_and(|(_, end)| end < offset_map.end_min()) {
                let mut hint = format!("to start over, run 'klog topic delete {to}'");
                if self.shares_cluster {
                    hint += &format!(
                        "; to choose where to resume, run: klog group reset {} -t {}:{} --to OFFSET",
                        shell_quote(id),
                        source.topic,
                        source.partition
                    );
                }
                return Err(target_truncated(&target, offset_map.end_min()).hint(hint).into());
            }
        }
        Ok(offset_maps)
    }

    /// Returns the selected offsets after the checkpoints. A start that is relative to the log
    /// applies only to the first run. Later it would skip records.
    fn resolve_ranges(
        &self,
        ends: &Watermarks,
        checkpoints: &StoredOffsets,
    ) -> Result<Ranges, ClientError> {
        let is_first_run = checkpoints.keys().all(|tp| tp.topic != *self.params.from);
        let mut range = self.params.range;
        let is_absolute = matches!(range.from, Some(OffsetExpr::At(_) | OffsetExpr::Time(_)));
        if !is_first_run && !is_absolute {
            range.from = None;
        }
        let resolve = time_range::resolve(self.from.client, range, ends, self.reporter);
        let mut ranges = self.from.wait(resolve)?;
        for (tp, range) in &mut ranges {
            if let Some(at) = checkpoints.get(tp) {
                *range = range.start.max(at.offset)..range.end.max(at.offset);
            }
        }
        Ok(ranges)
    }
}

/// Decodes the checkpoints of one source topic.
fn decode_all(
    checkpoints: &StoredOffsets,
    from: &TopicName,
) -> impl Iterator<Item = CopyCheckpoint> {
    checkpoints
        .iter()
        .filter(move |(tp, _)| tp.topic == *from)
        .filter_map(|(_, committed)| CopyCheckpoint::decode(&committed.metadata))
}
