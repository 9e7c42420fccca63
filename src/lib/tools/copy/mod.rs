//! Copies records between topics or clusters, as they are or through a [`Transform`].
//!
//! The copy stops at the first record that cannot be delivered, so the target never has a gap.

mod checkpoints;
mod delivery;
mod follow;
mod group;
pub mod mirror;
pub mod progress;
pub mod redrive;
pub mod resume;
mod schema_ids;
mod schemas;
mod split_keys;
pub(super) mod stall;
pub mod target;
mod write;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::client::{
    Acks, ClientError, Cluster, Consumer, DeliveryReport, ErrorCode, Event, Position, TopicInfo,
    TopicWriter, Topics,
};
use crate::tools::admin::expiry::ExpiryCheck;
use crate::tools::offset_map::OffsetMap;
use crate::tools::offsets::{self, NO_LEADER_TIMEOUT};
use crate::tools::write::job::{Guarantee, Job, JobParams, Totals};
use crate::tools::{CancellationToken, Endpoint, Reporter, ToolError, ToolErrorKind};
use crate::types::{CollectMap as _, Offset, TopicId, TopicName, TopicPartition};
use delivery::{DeliveryState, lock};
pub use group::check_checkpoint_group;
use schema_ids::SchemaIdCheck;
pub use schemas::check_schema_conflicts;
use split_keys::SplitKeyCheck;
use write::send;
pub use write::{Transform, Transformed};

/// The longest wait for records in one poll.
const POLL_TIMEOUT: Duration = Duration::from_millis(200);
/// Client properties that a copy needs to preserve order, avoid duplicates, skip aborted records
/// and resume at the log start.
pub const CLIENT_PROPERTIES: &[(&str, &str)] = &[
    ("acks", "all"),
    ("enable.idempotence", "true"),
    ("isolation.level", "read_committed"),
    ("auto.offset.reset", "earliest"),
    ("fetch.min.bytes", "1"),
];

/// The destination of a source topic.
#[derive(Clone, Debug)]
pub struct Route {
    /// The target topic.
    pub to: TopicName,
    /// Whether records keep their partition number. Otherwise the partitioner chooses.
    pub keeps_partitions: bool,
}

/// Why a copy ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyOutcome {
    /// All records up to the end offsets were passed to the producer.
    Done,
    /// The deadline passed, or a source topic was recreated and the target's configs may need an
    /// update.
    Yielded,
    /// The caller cancelled the copy.
    Cancelled,
}

/// Connects a consumer to a producer and tracks the target offset of each record.
pub struct Copier<'a> {
    from: Endpoint<'a>,
    to: Endpoint<'a>,
    consumer: Consumer,
    job: Job<'a>,
    writers: BTreeMap<TopicName, (TopicWriter, Route)>,
    /// The target of each source topic, with its topic id at the time the route was added.
    targets: BTreeMap<TopicName, (TopicName, Option<TopicId>)>,
    /// Source topics whose target was reported as unknown.
    without_target: BTreeSet<TopicName>,
    delivery_state: Arc<Mutex<DeliveryState>>,
    /// The assigned partitions and their end offsets, if bounded.
    ends: BTreeMap<TopicPartition, Option<Offset>>,
    /// Partitions that have not reached their end offset.
    open: BTreeSet<TopicPartition>,
    /// Whether the partitions have no end offsets.
    follows: bool,
    /// Whether the last poll returned nothing.
    is_idle: bool,
    /// Source topics that were deleted in follow mode.
    deleted_topics: BTreeSet<TopicName>,
    /// Source topics that were recreated in follow mode.
    pub(super) recreated: BTreeSet<TopicName>,
    /// `None` if the user accepts a loss of records.
    expiry: Option<ExpiryCheck>,
    /// `None` unless the target has another schema registry.
    schema_ids: Option<SchemaIdCheck<'a>>,
    /// `None` unless records are partitioned again for a compacted target.
    split_keys: Option<SplitKeyCheck>,
    /// See [`Self::take_incomplete`].
    incomplete: BTreeMap<TopicName, ToolError>,
    reporter: &'a dyn Reporter,
}

impl<'a> Copier<'a> {
    /// Creates the consumer and the job.
    fn new(
        (from, to): (Endpoint<'a>, Endpoint<'a>),
        guarantee: Guarantee,
        follows: bool,
        cancellation: &CancellationToken,
        reporter: &'a dyn Reporter,
    ) -> Result<Copier<'a>, ToolError> {
        let delivery_state = Arc::new(Mutex::new(DeliveryState::default()));
        let shared = Arc::clone(&delivery_state);
        let on_delivery =
            Arc::new(move |report: &DeliveryReport| lock(&shared).on_delivery(report));
        let mut job = Job::new(to, JobParams { guarantee, follows, on_delivery }, reporter)?;
        job.cancellation = Some(cancellation.clone());
        Ok(Copier {
            from,
            to,
            consumer: from.enter(|| Consumer::new(from.client)),
            job,
            writers: BTreeMap::new(),
            targets: BTreeMap::new(),
            without_target: BTreeSet::new(),
            delivery_state,
            ends: BTreeMap::new(),
            open: BTreeSet::new(),
            follows,
            is_idle: false,
            deleted_topics: BTreeSet::new(),
            recreated: BTreeSet::new(),
            expiry: Some(ExpiryCheck::default()),
            schema_ids: None,
            split_keys: None,
            incomplete: BTreeMap::new(),
            reporter,
        })
    }

    /// Forgets all partitions and routes, after the job has restarted.
    fn clear(&mut self) {
        self.consumer = self.from.enter(|| Consumer::new(self.from.client));
        *lock(&self.delivery_state) = DeliveryState::default();
        self.writers.clear();
        self.targets.clear();
        self.without_target.clear();
        self.ends.clear();
        self.open.clear();
        self.deleted_topics.clear();
        self.recreated.clear();
        if let Some(expiry) = &mut self.expiry {
            *expiry = ExpiryCheck::default();
        }
    }

    /// Also copies records that are older than the target's retention, and only warns about those
    /// that the source deletes first.
    fn allow_loss(&mut self) {
        self.expiry = None;
    }

    /// Reports the offsets in `skipped`, which the source deleted before they were copied. The copy
    /// continues, because stopping would let the source delete more.
    fn on_gap(&mut self, tp: &TopicPartition, skipped: Range<Offset>) {
        let Some(error) = source_gap(tp, skipped) else { return };
        if self.expiry.is_none() {
            self.reporter.warn(&error.message);
        } else {
            self.incomplete.entry(tp.topic.clone()).or_insert(error);
        }
    }

    /// Ends a partition before a record whose schema id means another schema in the target. See
    /// [`Self::take_incomplete`].
    pub(super) fn check_schema_ids(&mut self) {
        self.schema_ids = Some(SchemaIdCheck::new(self.from, self.to));
    }

    /// Returns the source topics that got a gap or were stopped by a schema id since the last call.
    fn take_incomplete(&mut self) -> BTreeMap<TopicName, ToolError> {
        std::mem::take(&mut self.incomplete)
    }

    /// Opens a writer for each route. The map is keyed by source topic.
    fn add_routes(&mut self, routes: &BTreeMap<TopicName, Route>) -> Result<(), ToolError> {
        for (topic, route) in routes {
            let mut writer = self.to.wait(self.job.producer().topic(&route.to))?;
            // A topic that gained partitions is already assigned, and its checkpoints refer to the
            // original target.
            if self.ends.keys().all(|tp| tp.topic != *topic) {
                self.targets.insert(
                    topic.clone(),
                    (route.to.clone(), self.to.client.cluster().topic_id(&route.to)),
                );
            }
            writer.pin(self.target(topic));
            self.writers.insert(topic.clone(), (writer, route.clone()));
        }
        if let Some(expiry) = &mut self.expiry {
            expiry.prefetch(self.to, routes.iter().map(|(source, route)| (source, &route.to)));
        }
        Ok(())
    }

    /// Adds partitions to the assignment, each with a start position and an optional end offset.
    /// `saved` holds earlier checkpoints. Both refer to the topic ids in `as_of`.
    fn assign(
        &mut self,
        positions: &[(TopicPartition, Position, Option<Offset>)],
        saved: &BTreeMap<TopicPartition, (Offset, OffsetMap)>,
        as_of: &Cluster,
    ) -> Result<(), ClientError> {
        let assigned: Vec<(TopicPartition, Position)> =
            positions.iter().map(|(tp, position, _)| (tp.clone(), *position)).collect();
        self.from.wait(self.consumer.assign_more(&assigned, as_of))?;
        for (tp, _, end) in positions {
            self.open.insert(tp.clone());
            self.ends.insert(tp.clone(), *end);
            match saved.get(tp) {
                Some((_, offset_map)) => {
                    lock(&self.delivery_state).offset_maps.insert(tp.clone(), offset_map.clone())
                }
                None => lock(&self.delivery_state).offset_maps.remove(tp),
            };
            if let Some((_, route)) =
                self.writers.get(&tp.topic).filter(|(_, route)| route.keeps_partitions)
            {
                let target = TopicPartition { topic: route.to.clone(), partition: tp.partition };
                lock(&self.delivery_state).sources.insert(target, tp.clone());
            }
        }
        // Follow mode waits indefinitely for a leader.
        self.consumer.set_retry_timeout((!self.follows).then_some(NO_LEADER_TIMEOUT));
        Ok(())
    }

    /// Copies records until the end offsets, the deadline, a due commit or cancellation.
    /// `on_progress` receives the number of acknowledged records.
    fn run_until(
        &mut self,
        cancellation: &CancellationToken,
        until: Option<Instant>,
        mut transform: Option<&mut (dyn Transform + '_)>,
        mut on_progress: impl FnMut(u64),
    ) -> Result<CopyOutcome, ToolError> {
        loop {
            if self.open.is_empty() && !self.follows {
                return Ok(CopyOutcome::Done);
            }
            if until.is_some_and(|until| until <= Instant::now()) {
                return Ok(CopyOutcome::Yielded);
            }
            self.check()?;
            on_progress(self.totals().records);

            let wait = if self.is_idle { POLL_TIMEOUT } else { Duration::ZERO };
            let Copier { from, consumer, .. } = self;
            let event = from.wait(async {
                tokio::select! {
                    event = consumer.poll(wait) => Some(event),
                    () = cancellation.cancelled() => None,
                }
            });
            let Some(event) = event else { return Ok(CopyOutcome::Cancelled) };
            match event? {
                None => {
                    // The source is idle, so send lingering batches now.
                    self.job.producer().send_now();
                    if self.is_idle {
                        self.lower_truncated_ends();
                    }
                    self.is_idle = true;
                    self.pause_finished();
                }
                Some(Event::Records(fetched)) => {
                    self.is_idle = false;
                    self.write(&fetched, transform.as_deref_mut())?;
                    self.reached(fetched.tp(), fetched.next_offset());
                }
                Some(Event::Failed {
                    tp,
                    error: ClientError::UnknownTopic { .. } | ClientError::UnknownPartition { .. },
                }) if self.end(&tp).is_none() => {
                    // The event may be for a partition that was already removed.
                    if self.ends.contains_key(&tp) {
                        self.deleted_topics.insert(tp.topic);
                    }
                }
                Some(Event::Failed { error, .. }) => return Err(error.into()),
                Some(Event::TopicRecreated(tps)) => {
                    self.on_recreated(tps)?;
                    return Ok(CopyOutcome::Yielded);
                }
                // Only group members receive these events.
                Some(Event::Assigned(_) | Event::Revoked(_) | Event::Lost(_)) => {}
            }
            if self.job.is_commit_due() {
                return Ok(CopyOutcome::Yielded);
            }
        }
    }

    /// Lowers the end offsets of source logs that were truncated.
    fn lower_truncated_ends(&mut self) {
        let ends = self.open.iter().filter_map(|tp| Some((tp, self.end(tp)?)));
        let truncated =
            self.from.wait(offsets::truncated_ends(self.reporter, &self.consumer, ends));
        self.ends.extend(truncated.into_iter().map(|(tp, end)| (tp, Some(end))));
    }

    /// Pauses the partitions whose position has reached the end offset without a record.
    fn pause_finished(&mut self) {
        let bounded = self.ends.iter().filter(|(_, end)| end.is_some());
        let positions: Vec<_> =
            bounded.filter_map(|(tp, _)| Some((tp.clone(), self.consumer.position(tp)?))).collect();
        for (tp, at) in positions {
            self.reached(&tp, at);
        }
    }

    /// Handles source partitions whose topic was recreated. Fails if one has an end offset.
    fn on_recreated(&mut self, tps: BTreeSet<TopicPartition>) -> Result<(), ToolError> {
        // The old offset maps do not apply to the new topic. Flush first, because
        // in-flight records still update them.
        self.job.flush()?;
        lock(&self.delivery_state).offset_maps.retain(|tp, _| !tps.contains(tp));
        // A removed topic restarts from the beginning when it is added again.
        for tp in &tps - &self.partitions() {
            self.stop_writing(&tp.topic);
        }
        if let Some(tp) = tps.iter().find(|tp| self.end(tp).is_some()) {
            return Err(ClientError::TopicRecreated { tp: tp.clone() }.into());
        }
        for topic in BTreeSet::from_iter(tps.into_iter().map(|tp| tp.topic)) {
            self.reporter.info(&format!(
                "topic '{topic}' was deleted and recreated in the source; its unread \
                             records are lost"
            ));
            self.recreated.insert(topic);
        }
        Ok(())
    }

    /// Pauses the partition if `at` has reached its end offset.
    fn reached(&mut self, tp: &TopicPartition, at: Offset) {
        if self.end(tp).is_some_and(|end| end <= at) && self.open.contains(tp) {
            self.open.remove(tp);
            self.consumer.pause(tp);
        }
    }

    fn end(&self, tp: &TopicPartition) -> Option<Offset> {
        self.ends.get(tp).copied().flatten()
    }

    /// Returns the assigned source partitions.
    pub(super) fn partitions(&self) -> BTreeSet<TopicPartition> {
        self.ends.keys().cloned().collect()
    }

    /// Returns the source topics found deleted since the last call.
    pub(super) fn take_deleted(&mut self) -> BTreeSet<TopicName> {
        std::mem::take(&mut self.deleted_topics)
    }

    /// Refreshes metadata to detect deleted targets, including idle ones. Changes nothing if the
    /// request fails or times out.
    fn refresh_targets(&mut self, within: Duration) {
        let names: Vec<TopicName> = self.targets.values().map(|(name, _)| name.clone()).collect();
        let requested = async {
            tokio::time::timeout(within, self.to.client.metadata(Topics::Named(&names))).await
        };
        let Ok(Ok(now)) = self.to.wait(requested) else { return };
        // An authorization error also hides a topic, but its records still exist.
        let is_deleted = |name: &TopicName| {
            now.failed.get(name.as_str()) == Some(&ErrorCode::UnknownTopicOrPartition)
        };
        let deleted =
            self.targets.iter().filter(|(_, (name, id))| id.is_some() && is_deleted(name));
        self.without_target.extend(deleted.map(|(source, _)| source.clone()));
    }

    /// Returns the assigned source topics whose target was deleted or recreated.
    fn topics_with_deleted_target(&self) -> BTreeSet<TopicName> {
        let read: BTreeSet<&TopicName> = self.ends.keys().map(|tp| &tp.topic).collect();
        // A broker may not know a new topic yet. Only follow mode trusts the error, because it can
        // restart the topic safely.
        let is_lost = |source: &&TopicName| {
            self.has_recreated_target(source)
                || self.follows && self.without_target.contains(*source)
        };
        read.into_iter().filter(is_lost).cloned().collect()
    }

    fn has_recreated_target(&self, source: &TopicName) -> bool {
        self.targets
            .get(source)
            .is_some_and(|(name, id)| self.to.client.cluster().is_recreated(name, *id))
    }

    fn target(&self, source: &TopicName) -> Option<TopicId> {
        self.targets.get(source).and_then(|(_, id)| *id)
    }

    /// Stops fetching these topics. Prefetched records are still written until
    /// [`Self::purge_removed`], unless the target was deleted.
    pub(super) fn remove_topics(&mut self, topics: &BTreeSet<TopicName>) {
        for topic in self.topics_with_deleted_target().intersection(topics) {
            self.stop_writing(topic);
        }
        let is_left = |tp: &TopicPartition| topics.contains(&tp.topic);
        for tp in self.ends.keys().filter(|tp| is_left(tp)) {
            self.consumer.pause(tp);
        }
        self.open.retain(|tp| !is_left(tp));
        self.ends.retain(|tp, _| !is_left(tp));
    }

    /// Drops the state of removed topics so that they can be added again. No records may be in
    /// flight.
    pub(super) fn purge_removed(&mut self) {
        let left = &self.consumer.assignment() - &self.partitions();
        self.consumer.unassign(&left);
        let mut delivery_state = lock(&self.delivery_state);
        for tp in &left {
            self.writers.remove(&tp.topic);
            if let Some((target, _)) = self.targets.remove(&tp.topic) {
                delivery_state.failures.remove(&target);
            }
            self.without_target.remove(&tp.topic);
            if let Some(expiry) = &mut self.expiry {
                expiry.forget(&tp.topic);
            }
        }
        delivery_state.truncated.retain(|source| !left.contains(source));
        delivery_state.sources.retain(|_, source| !left.contains(source));
        delivery_state.offset_maps.retain(|source, _| !left.contains(source));
    }

    /// Discards the topic's prefetched records. They are fetched again if the topic is added again.
    fn stop_writing(&mut self, topic: &TopicName) {
        self.writers.remove(topic);
    }

    /// Calls [`Self::stop_writing`] for each assigned topic whose id matches the one in `source`.
    pub(super) fn stop_writing_current(&mut self, source: &Cluster) {
        for tp in self.consumer.assignment() {
            if source.topic_id(&tp.topic).is_some_and(|id| self.consumer.topic_id(&tp) == Some(id))
            {
                self.stop_writing(&tp.topic);
            }
        }
    }

    /// Returns the target partition and source offset of the first failed record.
    pub(super) fn first_undelivered(&self) -> Option<(TopicPartition, u64)> {
        lock(&self.delivery_state).first_undelivered.clone()
    }

    /// Returns what was written.
    pub fn totals(&self) -> Totals {
        self.job.totals()
    }

    /// Fails if a delivery failed. Follow mode ignores failures for a deleted target, which is
    /// copied again from the beginning.
    fn check(&mut self) -> Result<(), ToolError> {
        if lock(&self.delivery_state).failures.keys().any(|target| !self.is_lost(target)) {
            self.refresh_targets(NO_LEADER_TIMEOUT);
        }
        let mut delivery_state = lock(&self.delivery_state);
        let failed = delivery_state
            .failures
            .extract_if(.., |target, _| !(self.follows && self.is_lost(target)))
            .next();
        match failed {
            Some((target, _)) if self.is_lost(&target) => Err(target_deleted(&target)),
            Some((_, failure)) => Err(failure),
            None => Ok(()),
        }
    }

    fn is_lost(&self, target: &TopicName) -> bool {
        let mut sources =
            self.targets.iter().filter(|(_, (name, _))| name == target).map(|(source, _)| source);
        sources
            .any(|source| self.without_target.contains(source) || self.has_recreated_target(source))
    }

    /// Flushes, and returns the next source offset and the offset map of each partition.
    fn checkpoint(&mut self) -> Result<BTreeMap<TopicPartition, (Offset, OffsetMap)>, ToolError> {
        self.job.flush()?;
        self.check()?;
        let delivery_state = lock(&self.delivery_state);
        let has_failed = |source| {
            self.targets
                .get(source)
                .is_some_and(|(target, _)| delivery_state.failures.contains_key(target))
        };
        let checkpoints =
            self.ends.iter().filter(|(tp, _)| !has_failed(&tp.topic)).filter_map(|(tp, end)| {
                let position = self.consumer.position(tp)?;
                // A fetch may reach beyond the end.
                let at = end.map_or(position, |end| position.min(end));
                Some((tp.clone(), self.checkpoint_at(&delivery_state, tp, at)))
            });

        Ok(checkpoints.collect_map())
    }

    /// Flushes after a failure and returns checkpoints for the delivered records. This requires
    /// idempotence: without it, records after a rejected one may have been written. Partitions
    /// whose target was truncated always restart at offset 0.
    pub(super) fn checkpoint_after_failure(
        &mut self,
    ) -> BTreeMap<TopicPartition, (Offset, OffsetMap)> {
        let mut is_gapless = false;
        if self.to.client.config().producer.is_idempotent() {
            is_gapless = self.job.flush().is_ok();
        }

        let delivery_state = lock(&self.delivery_state);
        let mut checkpoints = BTreeMap::new();
        if is_gapless {
            for tp in self.ends.keys() {
                if let Some(end) =
                    delivery_state.offset_maps.get(tp).and_then(OffsetMap::source_end)
                {
                    checkpoints.insert(tp.clone(), self.checkpoint_at(&delivery_state, tp, end));
                }
            }
        }
        for tp in &delivery_state.truncated {
            checkpoints.insert(tp.clone(), (Offset::ZERO, OffsetMap::default()));
        }
        checkpoints
    }

    /// Builds the checkpoint of one partition. It includes both topic ids, because offset commits
    /// identify topics only by name.
    fn checkpoint_at(
        &self,
        delivery_state: &DeliveryState,
        tp: &TopicPartition,
        at: Offset,
    ) -> (Offset, OffsetMap) {
        let mut offset_map = delivery_state.offset_maps.get(tp).cloned().unwrap_or_default();
        offset_map.topic = self.consumer.topic_id(tp);
        offset_map.target = self.target(&tp.topic);
        offset_map.epoch = self.consumer.epoch_before(tp, at);
        (at, offset_map)
    }

    /// Closes the producer and aborts any open transaction. If that fails, the transaction times
    /// out on the broker.
    pub fn close(self) {
        let _ = self.job.close();
    }
}

/// Compares topic ids too, because clusters started from one container image share a cluster id.
fn is_same_cluster(source: &Cluster, target: &Cluster) -> bool {
    let is_on_both = |topic: &TopicInfo| {
        target.topics.get(&topic.name).is_some_and(|existing| existing.id == topic.id)
    };
    source.id.is_some()
        && source.id == target.id
        && (source.topics.is_empty() || source.topics.values().any(is_on_both))
}

/// Fails if the target client uses `acks=0`.
pub fn require_acks(to: Endpoint<'_>) -> Result<(), ToolError> {
    if to.client.config().producer.acks != Acks::None {
        return Ok(());
    }
    Err(ToolError::invalid(
        "cannot copy with acks=0: the target would not confirm writes or report their offsets",
    )
    .hint("remove -X acks=0"))
}

/// Returns the error for a target topic that was deleted during the run.
fn target_deleted(topic: &TopicName) -> ToolError {
    ToolError::new(
        ToolErrorKind::TargetDeleted,
        format!(
            "target topic '{topic}' was deleted during the run, along with the records copied so \
             far"
        ),
    )
}

/// Returns the error for offsets that the source deleted before they were copied, if there are any.
pub(super) fn source_gap(tp: &TopicPartition, skipped: Range<Offset>) -> Option<ToolError> {
    let Range { start, end } = skipped;
    if end <= start {
        return None;
    }
    let message =
        format!("{tp}: offset {start} was deleted before it was read; skipping to offset {end}");
    let hint = "the target lacks those records; raise the source's retention, or accept gaps with \
         --allow-loss";
    Some(ToolError::new(ToolErrorKind::SourceGap, message).hint(hint))
}

/// Returns the error for a source partition that was truncated below a transactional copy's
/// checkpoint.
fn source_truncated(tp: &TopicPartition, copied_to: Offset) -> ToolError {
    let message = format!(
        "{tp} was copied up to offset {copied_to}, but the source no longer has all of those \
         records"
    );
    let hint =
        "if the source was truncated, copy into a new topic: new records reuse the lost offsets";
    ToolError::new(ToolErrorKind::SourceTruncated, message).hint(hint)
}
