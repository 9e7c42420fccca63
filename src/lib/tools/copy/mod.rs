//! Copies records between topics or clusters, preserving keys, values, headers and timestamps.
//!
//! The copy stops at the first record that cannot be delivered, so the target never has a gap.

mod burst;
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

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::client::{
    Acks, ClientError, Cluster, CommittedOffset, Consumer, DeliveryReport, ErrorCode, Event,
    Fetched, GroupMetadata, Header, NO_TIMESTAMP, NewRecord, Position, Producer, PushError,
    TopicWriter, Topics,
};
use crate::records::filter::Predicate;
use crate::records::record::{HeaderView, RecordView};
use crate::tools::admin::expiry::ExpiryCheck;
use crate::tools::checkpoint::CopyCheckpoint;
use crate::tools::offset_map::OffsetMap;
use crate::tools::offsets::{self, NO_LEADER_TIMEOUT};
use crate::tools::{CancellationToken, Endpoint, Reporter, ToolError, ToolErrorKind};
use crate::types::{CollectMap as _, Offset, TopicId, TopicName, TopicPartition};
pub(super) use burst::Burst;
pub use group::check_checkpoint_group;
use schema_ids::SchemaIdCheck;
pub use schemas::check_schema_conflicts;
use split_keys::SplitKeyCheck;
use stall::StallMonitor;

/// The longest wait for records in one poll.
const POLL_TIMEOUT: Duration = Duration::from_millis(200);
/// How long a transaction stays open. `read_committed` consumers of the target lag by this much.
pub(super) const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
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

/// Why [`Copier::run_until`] returned.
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

/// State updated by the producer's delivery callback.
#[derive(Debug, Default)]
struct DeliveryState {
    /// Maps target partitions to source partitions, for routes that keep partitions.
    sources: BTreeMap<TopicPartition, TopicPartition>,
    offset_maps: BTreeMap<TopicPartition, OffsetMap>,
    stored: u64,
    /// The first error of each target topic.
    failures: BTreeMap<TopicName, ToolError>,
    /// The target partition and source offset of the first failed record.
    first_undelivered: Option<(TopicPartition, u64)>,
    /// Source partitions whose target lost acknowledged records.
    truncated: BTreeSet<TopicPartition>,
}

/// Connects a consumer to a producer and tracks the target offset of each record.
pub struct Copier<'a> {
    from: Endpoint<'a>,
    to: Endpoint<'a>,
    consumer: Consumer,
    producer: Producer,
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
    /// Whether any partition was assigned without an end offset (follow mode).
    follows: bool,
    /// Source topics that were deleted in follow mode.
    deleted_topics: BTreeSet<TopicName>,
    /// Source topics that were recreated in follow mode.
    pub(super) recreated: BTreeSet<TopicName>,
    /// The total size of the keys and values sent.
    pub bytes: u64,
    burst: Burst,
    /// Identifies the filter in the checkpoints of a transactional copy.
    pub filter_hash: Option<u64>,
    /// The group to which each transaction commits its source offsets. `None` without transactions.
    checkpoint_group: Option<GroupMetadata>,
    committed_at: Instant,
    stall: StallMonitor<'a>,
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
    /// Creates the consumer and the producer.
    ///
    /// With a transactional id (`txn`), each transaction also commits the source offsets to the
    /// group of that name. The copy is then exactly-once across restarts, and both endpoints must
    /// be the same cluster.
    pub fn new(
        from: Endpoint<'a>,
        to: Endpoint<'a>,
        txn: Option<&str>,
        reporter: &'a dyn Reporter,
    ) -> Result<Copier<'a>, ToolError> {
        let delivery_state = Arc::new(Mutex::new(DeliveryState::default()));
        let shared = Arc::clone(&delivery_state);
        let take = move |deliveries: &DeliveryReport| lock(&shared).on_delivery(deliveries);
        let producer = match txn {
            Some(id) => to.wait(Producer::transactional(to.client, id, take))?,
            None => to.enter(|| Producer::gapless(to.client, take)),
        };
        let consumer = from.enter(|| Consumer::new(from.client));
        if txn.is_some() {
            to.wait(producer.begin())?;
        }
        Ok(Copier {
            from,
            to,
            consumer,
            stall: StallMonitor::new(to, producer.retry_status(), reporter),
            producer,
            writers: BTreeMap::new(),
            targets: BTreeMap::new(),
            without_target: BTreeSet::new(),
            delivery_state,
            ends: BTreeMap::new(),
            open: BTreeSet::new(),
            follows: false,
            deleted_topics: BTreeSet::new(),
            recreated: BTreeSet::new(),
            bytes: 0,
            burst: Burst::default(),
            filter_hash: None,
            checkpoint_group: txn.map(GroupMetadata::of_group),
            committed_at: Instant::now(),
            expiry: Some(ExpiryCheck::default()),
            schema_ids: None,
            split_keys: None,
            incomplete: BTreeMap::new(),
            reporter,
        })
    }

    /// Also copies records that are older than the target's retention, and only warns about those
    /// that the source deletes first.
    pub fn allow_loss(&mut self) {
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
    pub fn take_incomplete(&mut self) -> BTreeMap<TopicName, ToolError> {
        std::mem::take(&mut self.incomplete)
    }

    /// Carries over the record and byte counts of the copier that this one replaces.
    pub(super) fn with_totals_of(mut self, earlier: &Copier<'_>) -> Copier<'a> {
        self.bytes += earlier.bytes;
        lock(&self.delivery_state).stored += earlier.stored();
        self
    }

    /// Opens a writer for each route. The map is keyed by source topic.
    pub fn add_routes(&mut self, routes: &BTreeMap<TopicName, Route>) -> Result<(), ToolError> {
        for (topic, route) in routes {
            let mut writer = self.to.wait(self.producer.topic(&route.to))?;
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
    pub fn assign(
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
            self.follows |= end.is_none();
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

    /// Copies the records that pass `filter` until the end offsets, the deadline or cancellation.
    /// `on_progress` receives the number of acknowledged records.
    pub fn run_until(
        &mut self,
        cancellation: &mut CancellationToken,
        until: Option<Instant>,
        mut filter: Option<&mut Predicate<'_>>,
        mut on_progress: impl FnMut(u64),
    ) -> Result<CopyOutcome, ToolError> {
        let mut idle = false;
        self.stall.cancellation = self.checkpoint_group.as_ref().map(|_| cancellation.clone());
        loop {
            if self.open.is_empty() && !self.follows {
                return Ok(CopyOutcome::Done);
            }
            if until.is_some_and(|until| until <= Instant::now()) {
                return Ok(CopyOutcome::Yielded);
            }
            self.check()?;
            if self.checkpoint_group.is_some() && self.committed_at.elapsed() >= COMMIT_INTERVAL {
                self.next_transaction()?;
            }
            on_progress(self.stored());

            let wait = if idle { POLL_TIMEOUT } else { Duration::ZERO };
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
                    self.producer.send_now();
                    if idle {
                        self.lower_truncated_ends();
                    }
                    idle = true;
                    self.pause_finished();
                }
                Some(Event::Records(fetched)) => {
                    idle = false;
                    self.write(&fetched, filter.as_deref_mut())?;
                    self.reached(fetched.tp(), fetched.next_offset());
                    self.burst.flush_if_full(&self.producer, &self.stall)?;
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
        self.flush()?;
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

    /// Handles a truncation of the source or a gap in it, if one precedes the fetched records.
    fn check_continuity(
        &mut self,
        fetched: &Fetched,
        end: Option<Offset>,
    ) -> Result<(), ToolError> {
        let tp = fetched.tp();
        if let Some(rewound) = fetched.rewound() {
            if self.checkpoint_group.is_some() {
                return Err(source_truncated(tp, rewound.end));
            }
            // Records from before the truncation may still be in flight.
            self.flush()?;
            if let Some(offset_map) = lock(&self.delivery_state).offset_maps.get_mut(tp) {
                offset_map.rewind(rewound.start);
            }
        }

        if let Some(skipped) = fetched.skipped() {
            self.on_gap(tp, skipped.start..skipped.end.min(end.unwrap_or(skipped.end)));
        }
        Ok(())
    }

    /// Passes the fetched records to the producer. Stops at the end offset, or at the first record
    /// that cannot be copied.
    fn write(
        &mut self,
        fetched: &Fetched,
        mut filter: Option<&mut Predicate<'_>>,
    ) -> Result<(), ToolError> {
        let tp = fetched.tp();
        let end = self.end(tp);
        if self.writers.contains_key(&tp.topic) {
            self.check_continuity(fetched, end)?;
        }

        let Some((writer, route)) = self.writers.get_mut(&tp.topic) else { return Ok(()) };
        offsets::warn_rewound(self.reporter, fetched);
        let mut bytes = 0;
        // Only a record that is older than all checked ones needs another check.
        let mut oldest_checked = ExpiryCheck::checked_before();
        let mut conflict = None;
        let flow = fetched.for_each(|record| {
            if end.is_some_and(|end| end <= record.offset) {
                return ControlFlow::Break(Ok(()));
            }
            if let Some(filter) = &mut filter {
                match filter(&RecordView::of(fetched, record, &HeaderView::all(record))) {
                    Ok(true) => {}
                    Ok(false) => return ControlFlow::Continue(()),
                    Err(error) => return ControlFlow::Break(Err(error)),
                }
            }

            if let Some(expiry) = &mut self.expiry
                && let Some(time) = record.timestamp.filter(|time| *time < oldest_checked)
            {
                let source = Some((self.from, &tp.topic));
                if let Err(error) = expiry.check(source, (self.to, &route.to), time) {
                    let position = (tp.clone(), record.offset.get().unsigned_abs());
                    lock(&self.delivery_state).first_undelivered.get_or_insert(position);
                    return ControlFlow::Break(Err(not_copied(tp, record.offset, error)));
                }
                oldest_checked = time;
            }

            if let (Some(split_keys), Some(key)) = (&mut self.split_keys, record.key)
                && let Err(error) = split_keys.check(tp, key)
            {
                return ControlFlow::Break(Err(error));
            }

            let headers: Vec<Header<'_>> = record.headers.collect();
            let new = NewRecord {
                key: record.key,
                value: record.value,
                headers: &headers,
                timestamp: Some(record.timestamp.unwrap_or(NO_TIMESTAMP)),
                partition: route.keeps_partitions.then_some(tp.partition),
            };
            if let Some(schema_ids) = &mut self.schema_ids {
                match schema_ids.conflict(&new) {
                    Ok(None) => {}
                    Ok(Some(reason)) => {
                        conflict = Some((record.offset, reason));
                        return ControlFlow::Break(Ok(()));
                    }
                    Err(error) => {
                        let error = ToolError::from(error).context("cannot compare schema ids");
                        return ControlFlow::Break(Err(error));
                    }
                }
            }

            bytes +=
                (record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len)) as u64;
            self.burst.add(&new);
            // Keep the codec. Uncompressed records need more space and may exceed the target's size
            // limit.
            writer.set_compression(record.batch.compression);
            match push(writer, (&self.producer, &self.stall), &new, tp, record.offset) {
                Ok(()) => ControlFlow::Continue(()),
                Err(error) => ControlFlow::Break(Err(error)),
            }
        })?;
        self.bytes += bytes;
        if let Some((offset, reason)) = conflict {
            // The checkpoint stays at this end, so the next run starts at the same record.
            self.ends.insert(tp.clone(), Some(offset));
            self.incomplete.insert(tp.topic.clone(), schema_conflict(tp, offset, &reason));
        }

        if let ControlFlow::Break(Err(failure)) = flow {
            lock(&self.delivery_state).failures.entry(route.to.clone()).or_insert(failure);
        }
        self.check()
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
    pub fn refresh_targets(&mut self, within: Duration) {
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
    pub fn topics_with_deleted_target(&self) -> BTreeSet<TopicName> {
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

    /// Returns the number of acknowledged records.
    pub fn stored(&self) -> u64 {
        lock(&self.delivery_state).stored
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

    /// Waits for all in-flight records.
    fn flush(&self) -> Result<(), ToolError> {
        Ok(self.stall.wait_for_all(self.producer.flush())??)
    }

    /// Flushes and commits the open transaction, if any. Returns the next source offset and the
    /// offset map of each partition.
    pub fn checkpoint(
        &mut self,
    ) -> Result<BTreeMap<TopicPartition, (Offset, OffsetMap)>, ToolError> {
        self.flush()?;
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

        let checkpoints: BTreeMap<TopicPartition, (Offset, OffsetMap)> = checkpoints.collect_map();
        drop(delivery_state);
        if let Some(group) = &self.checkpoint_group {
            // Store both topic ids, because a topic may be recreated before the commit.
            let committed = |tp: &TopicPartition, offset, offset_map: &OffsetMap| {
                let end_min = Some(offset_map.end_min()).filter(|end| *end > Offset::ZERO);
                let note = |(_, route): &(_, Route)| CopyCheckpoint {
                    to: route.to.clone(),
                    target: offset_map.target,
                    source: offset_map.topic,
                    end_min,
                    filter_hash: self.filter_hash,
                };
                let metadata = self
                    .writers
                    .get(&tp.topic)
                    .map(|writer| note(writer).to_string())
                    .unwrap_or_default();
                CommittedOffset { offset, epoch: offset_map.epoch, metadata }
            };
            let offsets: Vec<_> = checkpoints
                .iter()
                .map(|(tp, (at, offset_map))| (tp.clone(), committed(tp, *at, offset_map)))
                .collect();
            self.to.wait(async {
                if !offsets.is_empty() {
                    self.producer.send_offsets(group, &offsets).await?;
                }
                self.producer.commit().await
            })?;
            self.committed_at = Instant::now();
        }
        Ok(checkpoints)
    }

    /// Flushes after a failure and returns checkpoints for the delivered records. This requires
    /// idempotence: without it, records after a rejected one may have been written. Partitions
    /// whose target was truncated always restart at offset 0.
    pub(super) fn checkpoint_after_failure(
        &mut self,
    ) -> BTreeMap<TopicPartition, (Offset, OffsetMap)> {
        let mut is_gapless = false;
        if self.to.client.config().producer.is_idempotent() {
            is_gapless = self.flush().is_ok();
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

    /// Locates the current group coordinator by sending an offset and aborting the transaction.
    /// Call it before copying any record. A deposed coordinator may serve stale offsets, but cannot
    /// accept a commit.
    pub fn verify_coordinator(&self, tp: &TopicPartition) -> Result<(), ClientError> {
        let Some(group) = &self.checkpoint_group else { return Ok(()) };
        self.to.wait(async {
            self.producer
                .send_offsets(group, &[(tp.clone(), CommittedOffset::at(Offset::ZERO))])
                .await?;
            self.producer.abort().await?;
            self.producer.begin().await
        })
    }

    /// Commits the open transaction and begins the next one.
    pub fn next_transaction(&mut self) -> Result<(), ToolError> {
        self.checkpoint()?;
        Ok(self.to.wait(self.producer.begin())?)
    }

    /// Closes the producer and aborts any open transaction. If that fails, the transaction times
    /// out on the broker.
    pub fn abort(self) {
        let _ = self.to.wait(self.producer.close());
    }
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
pub fn target_deleted(topic: &TopicName) -> ToolError {
    ToolError::new(
        ToolErrorKind::TargetDeleted,
        format!(
            "target topic '{topic}' was deleted during the run, along with the records copied so \
             far"
        ),
    )
}

/// Returns the error for a record that did not pass the [`ExpiryCheck`].
fn not_copied(tp: &TopicPartition, offset: Offset, error: ToolError) -> ToolError {
    let error = error.context(format!("cannot copy {tp} from offset {offset}"));
    if !matches!(error.kind, ToolErrorKind::RecordExpired) {
        return error;
    }
    error.hint("give the target retention.ms=-1, or copy anyway with --allow-loss")
}

/// Returns the error for a record whose schema id may mean another schema in the target.
fn schema_conflict(tp: &TopicPartition, offset: Offset, reason: &str) -> ToolError {
    let message = format!("cannot mirror {tp} from offset {offset}: {reason}");
    ToolError::new(ToolErrorKind::SchemaConflict, message).hint(
        "encode them again with 'klog consume -s auto -J | klog produce -J --value-schema', or \
         pass --keep-schema-ids and decode them with the source's registry",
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

/// Returns the error for a target partition that lost acknowledged records.
fn target_truncated(tp: &TopicPartition, end_min: Offset) -> ToolError {
    ToolError::new(
        ToolErrorKind::TargetTruncated,
        format!("{tp} has lost records in the target: its end offset was {end_min}"),
    )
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

/// Passes a record to the producer, and waits while its buffer is full. `tp` and `offset` are the
/// record's position in the source.
pub(super) fn push(
    writer: &mut TopicWriter,
    (producer, stall): (&Producer, &StallMonitor<'_>),
    new: &NewRecord<'_>,
    tp: &TopicPartition,
    offset: Offset,
) -> Result<(), ToolError> {
    let tag = offset.get().unsigned_abs();
    let pushed = loop {
        match writer.push(new, tag) {
            Err(PushError::Full { bytes_len }) => {
                stall.wait_for_some(producer.wait_for_capacity(bytes_len))?
            }
            Err(PushError::Closed) => return Err(writer.close_reason().into()),
            pushed => break pushed,
        }
    };
    pushed.map(drop).map_err(|error| {
        ToolError::new(ToolErrorKind::RecordRejected, format!("{tp} offset {offset}: {error}"))
    })
}

impl DeliveryState {
    fn on_delivery(&mut self, deliveries: &DeliveryReport) {
        let failed = match deliveries.outcome() {
            Ok(_) => self.on_acknowledged(deliveries).err(),
            Err(error) => {
                let offset = deliveries.tags().next().unwrap_or_default();
                self.first_undelivered.get_or_insert_with(|| (deliveries.tp().clone(), offset));
                Some(failure(deliveries, offset, error))
            }
        };
        if let Some(failure) = failed {
            self.failures.entry(deliveries.tp().topic.clone()).or_insert(failure);
        }
    }

    /// Updates the offset map. Fails if the target reuses offsets, as after an unclean election;
    /// the loss cannot be detected later.
    fn on_acknowledged(&mut self, deliveries: &DeliveryReport) -> Result<(), ToolError> {
        self.stored += deliveries.records_count();
        let Some(tp) = self.sources.get(deliveries.tp()) else { return Ok(()) };
        let offset_map = self.offset_maps.entry(tp.clone()).or_default();
        for (tag, target) in deliveries.offsets() {
            // The tag is the source's offset.
            let source = i64::try_from(tag).ok().and_then(Offset::new).unwrap_or_default();
            // A retried batch may be acknowledged after later batches.
            if target < offset_map.end_min() && offset_map.source_end() <= Some(source) {
                self.truncated.insert(tp.clone());
                return Err(target_truncated(deliveries.tp(), offset_map.end_min()));
            }
            offset_map.record(source, target);
        }
        Ok(())
    }
}

fn failure(deliveries: &DeliveryReport, offset: u64, error: &ClientError) -> ToolError {
    let fate =
        if deliveries.may_be_stored() { "may not have been written" } else { "was not written" };
    ToolError::new(
        ToolErrorKind::Delivery(Box::new(error.duplicate())),
        format!("{}: the record at source offset {offset} {fate}: {error}", deliveries.tp()),
    )
}

fn lock(delivery_state: &Mutex<DeliveryState>) -> MutexGuard<'_, DeliveryState> {
    delivery_state.lock().unwrap_or_else(PoisonError::into_inner)
}
