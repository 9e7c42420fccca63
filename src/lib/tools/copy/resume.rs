//! Decides where a copy of one topic starts, from the checkpoints of earlier runs.
//!
//! [`CopyPlan::new`] checks those checkpoints without changing anything. The caller then creates
//! the target if it is missing. [`CopyPlan::start`] reads the checkpoints again, now that the
//! copier has fenced earlier runs, and assigns the remaining offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::group::check_checkpoint_group;
use super::split_keys::SplitKeyCheck;
use super::{Copier, Route, source_truncated, target_truncated};
use crate::client::{ClientError, Cluster, CommittedOffset, Position, TopicInfo, Topics};
use crate::records::offset_expr::{OffsetExpr, OffsetRange};
use crate::records::text::shell_quote;
use crate::tools::admin::topic_config::policy_of;
use crate::tools::checkpoint::{CheckpointOwner, CopyCheckpoint};
use crate::tools::offset_map::OffsetMap;
use crate::tools::offsets::{self, Watermarks};
use crate::tools::read::range_reader::Ranges;
use crate::tools::read::time_range;
use crate::tools::{Endpoint, Reporter, ToolError, ToolErrorKind, log_end};
use crate::types::{CollectMap as _, Offset, TopicName, TopicPartition};

/// The committed source offsets of earlier runs.
type Checkpoints = BTreeMap<TopicPartition, CommittedOffset>;

/// What to copy, within one cluster.
#[derive(Clone, Copy, Debug)]
pub struct CopyParams<'a> {
    /// The source topic.
    pub from: &'a TopicName,
    /// The target topic.
    pub to: &'a TopicName,
    /// The transactional id, which also names the group with the checkpoints.
    pub txn: Option<&'a str>,
    /// The offsets or times to copy.
    pub range: OffsetRange,
    /// Identifies the selection of records. `None` if all are selected.
    pub filter_hash: Option<u64>,
    /// False if only the target topic is to be created.
    pub copies_records: bool,
    /// How long to wait for the transactions that are open in the source.
    pub timeout: Duration,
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
         filter"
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
    params: CopyParams<'a>,
    tps: Vec<TopicPartition>,
    /// The metadata that the source's offsets belong to.
    as_of: Arc<Cluster>,
    endpoint: Endpoint<'a>,
    reporter: &'a dyn Reporter,
}

impl<'a> CopyPlan<'a> {
    /// Looks up both topics and the checkpoints.
    pub fn new(
        endpoint: Endpoint<'a>,
        params: CopyParams<'a>,
        reporter: &'a dyn Reporter,
    ) -> Result<CopyPlan<'a>, ResumeError> {
        let CopyParams { from, to, .. } = params;
        let client = endpoint.client;
        let source = endpoint.wait(client.refresh_topic(from, false))?;
        let tps = endpoint.wait(offsets::list_partitions(client, from.as_str(), None))?;
        let as_of = client.cluster();
        let metadata = endpoint.wait(client.metadata(Topics::Named(std::slice::from_ref(to))))?;
        let existing_target = metadata.topics.get(to).cloned();

        if let Some(id) = params.txn {
            let is_own = |checkpoint: &str| {
                checkpoint == to.as_str()
                    || CheckpointOwner::of(checkpoint) == Some(CheckpointOwner::Copy)
            };
            check_checkpoint_group(endpoint, ("--txn", id), |topic| topic == from, is_own)?;
        }

        let mut plan = CopyPlan {
            source,
            existing_target,
            resumes: false,
            params,
            tps,
            as_of,
            endpoint,
            reporter,
        };
        let Some(id) = plan.earlier_id() else { return Ok(plan) };
        let checkpoints = plan.fetch_checkpoints(id)?;
        let matching = plan.matching(checkpoints.clone());
        plan.check_filter(&matching)?;
        plan.resumes = matching.keys().any(|tp| tp.topic == *from);
        if !plan.resumes
            && let Some(other) = plan.other_target(&checkpoints)
        {
            return Err(ResumeError::OtherTarget {
                id: id.to_owned(),
                from: from.clone(),
                to: to.clone(),
                other,
            });
        }
        Ok(plan)
    }

    /// Waits until all selected records that the source has now can be read. Call it before the
    /// target is created, so that a timeout or an unresponsive source leaves nothing behind.
    pub fn wait_for_source(&self) -> Result<(), ToolError> {
        let CopyParams { range, timeout, copies_records, .. } = self.params;
        if !copies_records {
            return Ok(());
        }
        let client = self.endpoint.client;
        let wait =
            log_end::wait_until_readable(client, &self.tps, range.to, timeout, self.reporter);
        self.endpoint.wait(wait)?.pop_first().map_or(Ok(()), |(_, error)| Err(error))
    }

    /// Warns if a copy into a new target will overwrite the checkpoints of another copy. Does
    /// nothing if they cannot be fetched.
    pub fn warn_other_target(&self) {
        let Some(id) = self.params.txn else { return };
        let Ok(checkpoints) = self.fetch_checkpoints(id) else { return };
        if let Some(other) = self.other_target(&checkpoints) {
            let from = self.params.from;
            self.reporter.warn(&format!(
                "this transactional id tracked the copy of {from} to {other}, which can no longer \
                 be resumed; use one id per target"
            ));
        }
    }

    /// Assigns the offsets that are left to `copier`, and returns their number. With a
    /// transactional id, also commits the first checkpoint. The target must exist by now.
    pub fn start(
        &self,
        copier: &mut Copier<'_>,
        target_partitions: usize,
    ) -> Result<i64, ResumeError> {
        let CopyParams { from, to, txn, .. } = self.params;
        let keeps_partitions = target_partitions == self.source.partitions.len();
        let route = Route { to: to.clone(), keeps_partitions };
        copier.add_routes(&BTreeMap::from([(from.clone(), route)]))?;

        let checkpoints = self.reload_checkpoints(copier)?;
        // Every run commits an offset for each source partition.
        let earlier_count = checkpoints.keys().filter(|tp| tp.topic == *from).count();
        if earlier_count > 0 && keeps_partitions != (earlier_count == target_partitions) {
            self.check_moved_keys(copier)?;
        }
        if !keeps_partitions && self.tps.len() > 1 && self.protects_compacted_target(copier)? {
            copier.split_keys = Some(SplitKeyCheck::default());
        }
        self.check_filter(&checkpoints)?;
        copier.filter_hash = self.params.filter_hash;

        let ends = self.check_source(copier, &checkpoints)?;
        let offset_maps = match txn {
            Some(id) => self.check_target(id, &checkpoints)?,
            None => BTreeMap::new(),
        };
        let ranges = self.resolve_ranges(&ends, earlier_count == 0)?;

        let mut total = 0;
        let mut positions = Vec::new();
        for tp in &self.tps {
            let Some(range) = ranges.get(tp) else { continue };
            let checkpoint = checkpoints.get(tp);
            let [start, end] = [range.start, range.end]
                .map(|offset| checkpoint.map_or(offset, |at| at.offset.max(offset)));
            total += (end - start).get();
            // Partitions with nothing to copy are needed only for their checkpoints.
            if txn.is_some() || start != end {
                let epoch = checkpoint.filter(|at| at.offset == start).and_then(|at| at.epoch);
                positions.push((tp.clone(), Position::resumed(start, epoch), Some(end)));
            }
        }
        copier.assign(&positions, &offset_maps, &self.as_of)?;

        if txn.is_some() {
            // The first checkpoint tells later runs that this copy owns the target.
            copier.next_transaction()?;
        }
        Ok(total)
    }

    /// Fails if keys that move to another partition would keep old values in a compacted target.
    fn check_moved_keys(&self, copier: &Copier<'_>) -> Result<(), ResumeError> {
        let CopyParams { from, to, .. } = self.params;
        let message = format!(
            "{from} has gained partitions since the last run: a key may now map to a different \
             partition of {to}"
        );
        if self.protects_compacted_target(copier)? {
            let message = format!("{message}, where a tombstone would not delete its old value");
            let error = ToolError::new(ToolErrorKind::LossyTarget, message);
            return Err(error.hint("copy into a new topic, or pass --allow-loss").into());
        }
        self.reporter.warn(&message);
        Ok(())
    }

    /// Returns whether the user accepts no loss, and the target may be compacted.
    fn protects_compacted_target(&self, copier: &Copier<'_>) -> Result<bool, ClientError> {
        if copier.expiry.is_none() {
            return Ok(false);
        }
        let client = self.endpoint.client;
        let to = self.params.to.as_str();
        let admin = client.admin();
        // A broker may not know a new topic yet.
        match self.endpoint.wait(client.retry("DescribeConfigs", || admin.topic_configs(to))) {
            Ok(entries) => Ok(policy_of(&entries).contains("compact")),
            Err(error) if error.is_retriable() => Err(error),
            Err(_) => Ok(true),
        }
    }

    /// Returns the transactional id if its checkpoints matter, which they do only if the target
    /// still exists.
    fn earlier_id(&self) -> Option<&'a str> {
        self.existing_target.as_ref().and(self.params.txn)
    }

    fn fetch_checkpoints(&self, id: &str) -> Result<Checkpoints, ClientError> {
        self.endpoint.wait(self.endpoint.client.admin().group_offsets(id, None))
    }

    /// Reads the checkpoints again now that earlier producers are fenced. The last transaction of a
    /// previous run may just have committed.
    fn reload_checkpoints(&self, copier: &Copier<'_>) -> Result<Checkpoints, ClientError> {
        let Some(id) = self.earlier_id() else { return Ok(Checkpoints::new()) };
        if let Some(tp) = self.tps.first() {
            copier.verify_coordinator(tp)?;
        }
        let checkpoints = self.fetch_checkpoints(id)?;
        Ok(self.matching(checkpoints))
    }

    /// Returns the checkpoints that belong to the current source and target.
    fn matching(&self, mut checkpoints: Checkpoints) -> Checkpoints {
        let to = self.params.to;
        let cluster = self.endpoint.client.cluster();
        checkpoints.retain(|tp, committed| {
            // Older klog versions stored no topic ids, or only the target's.
            CopyCheckpoint::decode(&committed.metadata).is_some_and(|checkpoint| {
                checkpoint.to == *to
                    && !cluster.is_recreated(to, checkpoint.target)
                    && !cluster.is_recreated(&tp.topic, checkpoint.source)
            })
        });
        checkpoints
    }

    /// Returns another target to which earlier runs copied this source. An id has one offset per
    /// partition, so runs that alternate between two targets would each copy everything again.
    fn other_target(&self, checkpoints: &Checkpoints) -> Option<TopicName> {
        decode_all(checkpoints, self.params.from)
            .map(|checkpoint| checkpoint.to)
            .find(|target| target != self.params.to)
    }

    fn check_filter(&self, checkpoints: &Checkpoints) -> Result<(), ResumeError> {
        let CopyParams { from, filter_hash, .. } = self.params;
        if decode_all(checkpoints, from).any(|checkpoint| checkpoint.filter_hash != filter_hash) {
            return Err(ResumeError::FilterChanged(from.clone()));
        }
        Ok(())
    }

    /// Fetches the source's watermarks, and reports records that will not be copied. Fails if the
    /// source ends before a checkpoint.
    fn check_source(
        &self,
        copier: &mut Copier<'_>,
        checkpoints: &Checkpoints,
    ) -> Result<Watermarks, ResumeError> {
        let isolation = self.endpoint.client.config().consumer.isolation;
        let ends = self.endpoint.watermarks_at(&self.tps, isolation)?.require_all()?;
        for (tp, committed) in checkpoints {
            let Some((start, end)) = ends.of(tp) else { continue };
            // A recreated source cannot cause this, because its old checkpoints were filtered out.
            if end < committed.offset {
                return Err(source_truncated(tp, committed.offset).into());
            }
            copier.on_gap(tp, committed.offset..start);
        }
        Ok(ends)
    }

    /// Returns where the copied records end in the target. Fails if the target has lost some, for
    /// example in an unclean election, because resuming would leave a gap.
    fn check_target(
        &self,
        id: &str,
        checkpoints: &Checkpoints,
    ) -> Result<BTreeMap<TopicPartition, (Offset, OffsetMap)>, ResumeError> {
        let to = self.params.to;
        let ending = |at: &CommittedOffset| {
            let end_min = CopyCheckpoint::decode(&at.metadata)?.end_min?;
            Some((at.offset, OffsetMap::ending_at(at.offset, end_min)))
        };
        let offset_maps =
            checkpoints.iter().filter_map(|(tp, at)| Some((tp.clone(), ending(at)?))).collect_map();

        let target_of =
            |tp: &TopicPartition| TopicPartition { topic: to.clone(), partition: tp.partition };
        // Several source partitions may map to one target partition.
        let targets: BTreeSet<_> = offset_maps.keys().map(target_of).collect();
        let ends = self.endpoint.watermarks(&Vec::from_iter(targets))?;

        for (source, (_, offset_map)) in &offset_maps {
            let target = target_of(source);
            if ends.of(&target).is_some_and(|(_, end)| end < offset_map.end_min()) {
                let reset = format!(
                    "klog group reset {} -t {}:{} --to OFFSET",
                    shell_quote(id),
                    source.topic,
                    source.partition
                );
                let hint = format!(
                    "to start over, run 'klog topic delete {to}'; to choose where to resume, run: \
                     {reset}"
                );
                return Err(target_truncated(&target, offset_map.end_min()).hint(hint).into());
            }
        }
        Ok(offset_maps)
    }

    /// A start that is relative to the log applies only to the first run. Later it would skip
    /// records.
    fn resolve_ranges(&self, ends: &Watermarks, is_first_run: bool) -> Result<Ranges, ClientError> {
        let mut range = self.params.range;
        let is_absolute = matches!(range.from, Some(OffsetExpr::At(_) | OffsetExpr::Time(_)));
        if !is_first_run && !is_absolute {
            range.from = None;
        }
        self.endpoint.wait(time_range::resolve(self.endpoint.client, range, ends, self.reporter))
    }
}

/// Decodes the checkpoints of one source topic.
fn decode_all(checkpoints: &Checkpoints, from: &TopicName) -> impl Iterator<Item = CopyCheckpoint> {
    checkpoints
        .iter()
        .filter(move |(tp, _)| tp.topic == *from)
        .filter_map(|(_, committed)| CopyCheckpoint::decode(&committed.metadata))
}
