//! Moves records from a [`Source`] through their routes to a [`Job`].

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, Instant};

use super::dead_letters::DeadLetters;
use super::overwrites::Overwrites;
use super::routes::Routes;
use super::{Checkpoints, Transform};
use crate::client::{ClientError, Cluster, Consumer, Position};
use crate::tools::offset_map::OffsetMap;
use crate::tools::read::source::{POLL_TIMEOUT, Source, SourceEvent, gap_error};
use crate::tools::write::job::{Guarantee, Job, JobParams, Totals};
use crate::tools::write::target::Target;
use crate::tools::{CancellationToken, Endpoint, Reporter, ToolError};
use crate::types::{Offset, TopicName, TopicPartition};

/// Why a copy ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyOutcome {
    /// All records up to the end offsets were passed to the job.
    Done,
    /// The deadline has passed, a commit is due, or the source's topics have changed.
    Yielded,
    /// The caller cancelled the copy.
    Cancelled,
}

/// What a copy and a mirror both tell their copier.
#[derive(Clone, Copy)]
pub(super) struct CopierParams<'a> {
    pub from: Endpoint<'a>,
    pub to: Endpoint<'a>,
    /// Whether the partitions have no end offsets.
    pub follows: bool,
    /// Whether a gap in the source is only worth a warning.
    pub allows_loss: bool,
    pub reporter: &'a dyn Reporter,
}

/// Copies the assigned partitions, and tracks the target offset of each record.
pub struct Copier<'a> {
    pub(super) params: CopierParams<'a>,
    pub(super) source: Source<'a>,
    pub(super) routes: Routes<'a>,
    pub(super) job: Job<'a>,
    pub(super) dead_letters: Option<DeadLetters<'a>>,
    /// Set if the transform's tombstones must spare the keys of other producers.
    pub(super) overwrites: Option<Overwrites<'a>>,
    /// The source partitions that get checkpoints.
    pub(super) assigned: BTreeSet<TopicPartition>,
    /// What has happened in the source. The caller takes what it has handled.
    pub(super) changes: SourceChanges,
    /// The first gap or conflicting schema id of each source topic, until the caller takes it.
    pub(super) incomplete: BTreeMap<TopicName, ToolError>,
    cancellation: CancellationToken,
    /// Whether the last poll returned nothing.
    is_idle: bool,
}

/// The changes of a source that has no end.
#[derive(Default)]
pub(super) struct SourceChanges {
    pub deleted: BTreeSet<TopicName>,
    pub recreated: BTreeSet<TopicName>,
    /// The partitions that [`Source::follow`] has found. They must be assigned before the copy goes
    /// on.
    pub added: Vec<TopicPartition>,
}

impl<'a> Copier<'a> {
    /// Creates the source and the job.
    pub(super) fn new(
        params: CopierParams<'a>,
        guarantee: Guarantee,
        cancellation: &CancellationToken,
    ) -> Result<Copier<'a>, ToolError> {
        let CopierParams { to, follows, reporter, .. } = params;
        let routes = Routes::new(to, follows);
        let on_delivery = routes.on_delivery();
        let mut job = Job::new(to, JobParams { guarantee, follows, on_delivery }, reporter)?;
        job.cancellation = Some(cancellation.clone());
        Ok(Copier {
            params,
            source: new_source(params),
            routes,
            job,
            dead_letters: None,
            overwrites: None,
            assigned: BTreeSet::new(),
            changes: SourceChanges::default(),
            incomplete: BTreeMap::new(),
            cancellation: cancellation.clone(),
            is_idle: false,
        })
    }

    /// Forgets all partitions, after the job has restarted.
    pub(super) fn clear(&mut self) {
        self.source = new_source(self.params);
        self.routes.close_all();
        self.assigned.clear();
        self.changes = SourceChanges::default();
    }

    /// Sends the records of the topic `source` to `target`.
    pub(super) fn add_route(
        &mut self,
        source: &TopicName,
        target: Target<'a>,
        keeps_partitions: bool,
    ) -> Result<(), ClientError> {
        self.routes.open(source, target, keeps_partitions, self.job.producer())
    }

    /// Adds partitions, each with a start position and an optional end offset. `saved` holds
    /// earlier checkpoints. Both refer to the topic ids in `as_of`.
    pub(super) fn assign(
        &mut self,
        positions: &[(TopicPartition, Position, Option<Offset>)],
        saved: &Checkpoints,
        as_of: &Cluster,
    ) -> Result<(), ClientError> {
        self.params.from.wait(self.source.add(positions, as_of))?;
        for (tp, ..) in positions {
            self.assigned.insert(tp.clone());
            self.routes.track(tp, saved.get(tp).map(|(_, offset_map)| offset_map));
        }
        Ok(())
    }

    /// Copies records until one of the [`CopyOutcome`]s. `on_progress` receives the number of
    /// acknowledged records.
    pub(super) fn run_until(
        &mut self,
        until: Option<Instant>,
        mut transform: Option<&mut (dyn Transform + '_)>,
        on_progress: &mut dyn FnMut(u64),
    ) -> Result<CopyOutcome, ToolError> {
        loop {
            if self.source.is_done() && self.source.has_end() {
                return Ok(CopyOutcome::Done);
            }
            if self.cancellation.is_cancelled() {
                return Ok(CopyOutcome::Cancelled);
            }
            if until.is_some_and(|until| until <= Instant::now()) {
                return Ok(CopyOutcome::Yielded);
            }
            self.routes.check()?;
            on_progress(self.totals().records);

            let has_changed = self.poll(transform.as_deref_mut())?;
            if has_changed || self.job.is_commit_due() {
                return Ok(CopyOutcome::Yielded);
            }
        }
    }

    /// Handles the source's next event. Returns whether the caller must see the changes at once.
    fn poll(&mut self, transform: Option<&mut (dyn Transform + '_)>) -> Result<bool, ToolError> {
        let wait = if self.is_idle { POLL_TIMEOUT } else { Duration::ZERO };
        let event = self.params.from.wait(self.source.next(wait))?;
        self.is_idle = event.is_none();
        match event {
            // Send lingering batches now.
            None => self.job.producer().send_now(),
            Some(SourceEvent::Records { fetched, end }) => self.write(&fetched, end, transform)?,
            Some(SourceEvent::Gap { tp, error }) => {
                self.report_gap(&tp, error);
                // The position is already past the records that follow, so no checkpoint may come
                // before them.
                return self.poll(transform);
            }
            Some(SourceEvent::Failed {
                tp,
                error: ClientError::UnknownTopic { .. } | ClientError::UnknownPartition { .. },
                ..
            }) if self.source.end(&tp).is_none() => {
                // The event may be for a partition that was already removed.
                if self.assigned.contains(&tp) {
                    self.changes.deleted.insert(tp.topic);
                }
            }
            Some(SourceEvent::Failed { error, .. }) => return Err(error.into()),
            Some(SourceEvent::Recreated(tps)) => {
                self.on_recreated(tps)?;
                return Ok(true);
            }
            Some(SourceEvent::Added(tps)) => {
                self.changes.added.extend(tps);
                return Ok(true);
            }
            // The source has lowered the end, and a copy is in no group.
            Some(
                SourceEvent::Truncated { .. }
                | SourceEvent::Assigned(_)
                | SourceEvent::Revoked(_)
                | SourceEvent::Lost(_),
            ) => {}
        }
        Ok(false)
    }

    /// Reports the offsets that the source had deleted before the run, if there are any.
    pub(super) fn on_gap(&mut self, tp: &TopicPartition, skipped: Range<Offset>) {
        if let Some(error) = gap_error(tp, skipped) {
            self.params.reporter.count_gap();
            self.report_gap(tp, error);
        }
    }

    fn report_gap(&mut self, tp: &TopicPartition, error: ToolError) {
        if self.params.allows_loss {
            self.params.reporter.warn(&error.message);
        } else {
            self.incomplete.entry(tp.topic.clone()).or_insert(error.hint(super::GAP_HINT));
        }
    }

    /// Handles source partitions whose topic was recreated. Fails if one has an end offset.
    fn on_recreated(&mut self, tps: BTreeSet<TopicPartition>) -> Result<(), ToolError> {
        // The old offset maps do not apply to the new topic. Flush first, because in-flight records
        // still update them.
        self.job.flush()?;
        for tp in tps {
            self.routes.deliveries().offset_maps.remove(&tp);
            if self.source.end(&tp).is_some() {
                return Err(ClientError::TopicRecreated { tp }.into());
            }
            // A removed topic restarts from the beginning when it is added again.
            if !self.assigned.contains(&tp) {
                self.routes.close(&tp.topic);
            }
            self.changes.recreated.insert(tp.topic);
        }
        Ok(())
    }

    /// Returns the assigned source topics whose target was deleted or recreated.
    pub(super) fn topics_with_lost_target(&self) -> BTreeSet<TopicName> {
        let read: BTreeSet<&TopicName> = self.assigned.iter().map(|tp| &tp.topic).collect();
        read.into_iter().filter(|topic| self.routes.must_restart(topic)).cloned().collect()
    }

    /// Stops fetching these topics. Prefetched records are still written until
    /// [`Self::purge_removed`], unless the target was deleted.
    pub(super) fn remove_topics(&mut self, topics: &BTreeSet<TopicName>) {
        for topic in self.topics_with_lost_target().intersection(topics) {
            self.routes.close(topic);
        }
        for tp in self.assigned.extract_if(.., |tp| topics.contains(&tp.topic)) {
            self.source.finish(&tp);
        }
    }

    /// Drops the state of removed topics so that they can be added again. No records may be in
    /// flight.
    pub(super) fn purge_removed(&mut self) {
        let left = &self.source.assignment() - &self.assigned;
        self.source.remove(&left);
        self.routes.remove(&left);
    }

    /// Discards the prefetched records of each topic whose id matches the one in `source`.
    pub(super) fn close_current(&mut self, source: &Cluster) {
        for tp in self.source.assignment() {
            let id = source.topic_id(&tp.topic);
            if id.is_some() && id == self.source.topic_id(&tp) {
                self.routes.close(&tp.topic);
            }
        }
    }

    /// Flushes, and returns the checkpoint of each partition whose records were all delivered.
    pub(super) fn checkpoint(&mut self) -> Result<Checkpoints, ToolError> {
        self.job.flush()?;
        if let Some(job) = self.dead_letter_job() {
            job.flush()?;
        }
        self.routes.check()?;
        let mut checkpoints = Checkpoints::new();
        for tp in self.assigned.iter().filter(|tp| !self.routes.has_failed(&tp.topic)) {
            let Some(position) = self.source.fetch_position(tp) else { continue };
            // A fetch may reach beyond the end.
            let at = self.source.end(tp).map_or(position, |end| position.min(end));
            checkpoints.insert(tp.clone(), self.checkpoint_at(tp, at));
        }
        Ok(checkpoints)
    }

    /// Flushes after a failure and returns checkpoints for the delivered records. This requires
    /// idempotence: without it, records after a rejected one may have been written. Partitions
    /// whose target was truncated always restart at offset 0.
    pub(super) fn checkpoint_after_failure(&mut self) -> Checkpoints {
        let mut checkpoints = Checkpoints::new();
        if self.params.to.client.config().producer.is_idempotent() && self.job.flush().is_ok() {
            for tp in &self.assigned {
                let end = self.routes.deliveries().offset_maps.get(tp).map(OffsetMap::source_end);
                if let Some(end) = end.flatten() {
                    checkpoints.insert(tp.clone(), self.checkpoint_at(tp, end));
                }
            }
        }
        for tp in &self.routes.deliveries().truncated {
            checkpoints.insert(tp.clone(), (Offset::ZERO, OffsetMap::default()));
        }
        checkpoints
    }

    /// Builds the checkpoint of one partition. It includes both topic ids, because offset commits
    /// identify topics only by name.
    fn checkpoint_at(&self, tp: &TopicPartition, at: Offset) -> (Offset, OffsetMap) {
        let mut offset_map =
            self.routes.deliveries().offset_maps.get(tp).cloned().unwrap_or_default();
        offset_map.topic = self.source.topic_id(tp);
        offset_map.target = self.routes.target_id(&tp.topic);
        offset_map.epoch = self.source.epoch_before(tp, at);
        (at, offset_map)
    }

    /// Returns what was written.
    pub fn totals(&self) -> Totals {
        let totals = self.job.totals();
        let Some(job) = self.dead_letter_job() else { return totals };
        Totals { dead_letters: job.totals().dead_letters, ..totals }
    }

    fn dead_letter_job(&self) -> Option<&Job<'a>> {
        self.dead_letters.as_ref()?.job.as_ref()
    }

    /// Ends the job, which aborts an open transaction.
    pub fn close(self) {
        let _ = self.job.close();
    }
}

fn new_source<'a>(CopierParams { from, reporter, .. }: CopierParams<'a>) -> Source<'a> {
    let mut source = Source::new(from.enter(|| Consumer::new(from.client)), reporter);
    source.publish(false);
    source
}
