//! The one way out of a topic: reads partitions from a start, to an end or indefinitely.
//!
//! A [`Source`] turns the consumer's events into those that a tool must handle. It finds the ends,
//! which may have no record, and reports gaps, truncations, recreated topics, new partitions, open
//! transactions and outages. Kafka reads only forwards, so
//! [`backward_search`](super::backward_search) yields successively earlier ranges for it.

mod ends;
mod fetching;
mod follow;
mod group;
mod monitor;
mod plan;
mod session;
mod subscription;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

pub use ends::{gap_error, read_up_to};
use follow::Discovery;
pub use group::Resumed;
use monitor::Monitor;
pub use plan::{Plan, PlanParams};
pub use subscription::Subscription;

use crate::client::{Client, ClientError, Cluster, Consumer, Event, Fetched, Position};
use crate::tools::offsets::NO_LEADER_TIMEOUT;
use crate::tools::{Reporter, ToolError, ToolErrorKind};
use crate::types::{LeaderEpoch, Offset, TopicId, TopicName, TopicPartition};

/// The longest wait for records between two checks of the ends and the timers.
pub const POLL_TIMEOUT: Duration = Duration::from_millis(200);

/// An offset range for each partition.
pub type Ranges = BTreeMap<TopicPartition, Range<Offset>>;

/// Reads partitions. Give it a [`Plan`], ranges or single partitions, and call [`Self::next`] until
/// [`Self::is_done`].
pub struct Source<'a> {
    consumer: Consumer,
    reporter: &'a dyn Reporter,
    plan: Plan,
    /// The partitions that are being read.
    open: BTreeSet<TopicPartition>,
    /// The partitions that were read to their end.
    finished: BTreeSet<TopicPartition>,
    group: group::State,
    /// Set if new partitions are read too.
    discovery: Option<Discovery>,
    monitor: Monitor,
    /// The last id of each topic that was reported as recreated.
    reported_topic_ids: BTreeMap<TopicName, Option<TopicId>>,
    pending: VecDeque<SourceEvent>,
}

/// A result of [`Source::next`].
#[derive(Debug)]
pub enum SourceEvent {
    /// The next records of a partition. After a truncation below the position,
    /// [`Fetched::rewound`] is set and offsets repeat.
    Records {
        /// The records.
        fetched: Fetched,
        /// The caller must ignore the records from this offset on. See [`read_up_to`].
        end: Offset,
    },
    /// Records were deleted before they were read. Reading continues after them, because stopping
    /// would let the brokers delete more, but the result is incomplete.
    Gap {
        /// The partition.
        tp: TopicPartition,
        /// Names the missing offsets.
        error: ToolError,
    },
    /// The log was truncated between the position and the end. Reading continues up to the new end.
    Truncated {
        /// The partition.
        tp: TopicPartition,
        /// The new log end.
        end: Offset,
    },
    /// The topic of these partitions was deleted and recreated. Those without an end start again,
    /// and [`SourceEvent::Failed`] follows for the others.
    Recreated(BTreeSet<TopicPartition>),
    /// A partition cannot be read any more.
    Failed {
        /// The partition.
        tp: TopicPartition,
        /// The cause.
        error: ClientError,
        /// Whether it had been read to its end.
        was_finished: bool,
    },
    /// [`Source::follow`] has found these partitions. Their records follow.
    Added(Vec<TopicPartition>),
    /// The group has assigned these partitions. Call [`Source::resume`] for them.
    Assigned(BTreeSet<TopicPartition>),
    /// The group waits for these partitions. Commit, and call [`Source::release`].
    Revoked(BTreeSet<TopicPartition>),
    /// The group has taken these partitions away. Call [`Source::release`].
    Lost(BTreeSet<TopicPartition>),
}

impl<'a> Source<'a> {
    /// Creates a source without partitions.
    pub fn new(consumer: Consumer, reporter: &'a dyn Reporter) -> Source<'a> {
        Source {
            consumer,
            reporter,
            plan: Plan::default(),
            open: BTreeSet::new(),
            finished: BTreeSet::new(),
            group: group::State::default(),
            discovery: None,
            monitor: Monitor::default(),
            reported_topic_ids: BTreeMap::new(),
            pending: VecDeque::new(),
        }
    }

    /// Replaces all partitions with the non-empty `ranges`.
    pub async fn read(&mut self, mut ranges: Ranges) -> Result<(), ClientError> {
        ranges.retain(|_, range| !range.is_empty());
        self.consumer.assign_ranges(&ranges).await?;
        self.open = ranges.keys().cloned().collect();
        self.finished.clear();
        self.pending.clear();
        self.set_plan(Plan::of_ranges(&ranges));
        Ok(())
    }

    /// Replaces all partitions with those of a plan without a group.
    pub async fn start(&mut self, plan: Plan) -> Result<(), ClientError> {
        self.consumer.unassign(&self.consumer.assignment());
        self.consumer.assign_more(&plan.positions(), &plan.metadata).await?;
        for tp in plan.unresolved.keys() {
            self.consumer.pause(tp);
        }
        self.open = plan.from.keys().cloned().collect();
        self.finished.clear();
        self.set_plan(plan);
        Ok(())
    }

    /// Adds partitions, each with a start and an optional end. The offsets refer to the topic ids
    /// in `as_of`.
    pub async fn add(
        &mut self,
        partitions: &[(TopicPartition, Position, Option<Offset>)],
        as_of: &Cluster,
    ) -> Result<(), ClientError> {
        let starts = Vec::from_iter(partitions.iter().map(|(tp, start, _)| (tp.clone(), *start)));
        self.consumer.assign_more(&starts, as_of).await?;
        for (tp, start, end) in partitions {
            self.finished.remove(tp);
            self.open.insert(tp.clone());
            match end {
                Some(end) => self.plan.to.insert(tp.clone(), *end),
                None => self.plan.to.remove(tp),
            };
            self.plan.follows |= end.is_none();
            // A start with an epoch may still prove to be truncated.
            if let Position::At(start) = start {
                self.advance(tp, *start);
            }
        }
        self.set_retry_timeout();
        Ok(())
    }

    /// Stops reading partitions, and discards their prefetched records.
    pub fn remove(&mut self, partitions: &BTreeSet<TopicPartition>) {
        self.consumer.unassign(partitions);
        for tp in partitions {
            self.close(tp);
            self.finished.remove(tp);
        }
    }

    /// Returns the next event, or `None` if there was none within `wait`. Only such a wait finds an
    /// end that has no record, so do not poll with zero forever. Cancel safe.
    pub async fn next(&mut self, wait: Duration) -> Result<Option<SourceEvent>, ClientError> {
        if self.pending.is_empty() {
            self.monitor();
            self.find_partitions().await?;
        }
        while self.pending.is_empty() {
            let Some(event) = self.consumer.poll(wait).await? else {
                if !wait.is_zero() {
                    self.check_ends().await;
                }
                break;
            };
            self.on_event(event);
        }

        let mut event = self.pending.pop_front();
        // The caller may have reopened the partition since the failure was queued.
        if let Some(SourceEvent::Failed { tp, was_finished, .. }) = &mut event {
            *was_finished = !self.open.contains(tp) && self.finished.contains(tp);
            self.close(tp);
        }
        Ok(event)
    }

    /// Waits for the next event. Returns `None` once all partitions have ended. Cancel safe.
    pub async fn next_event(&mut self) -> Result<Option<SourceEvent>, ClientError> {
        while !self.is_done() {
            if let Some(event) = self.next(POLL_TIMEOUT).await? {
                return Ok(Some(event));
            }
        }
        Ok(None)
    }

    /// Returns the next records and the offset at which they end, or `None` once all partitions
    /// have ended. Cancel safe.
    ///
    /// Fails if offsets no longer identify the same records. After [`ToolErrorKind::SourceGap`],
    /// the caller may continue.
    pub async fn next_records(&mut self) -> Result<Option<(Fetched, Offset)>, ToolError> {
        let truncated = |tp: &TopicPartition| {
            let message = format!("{tp} was truncated while it was read");
            ToolError::new(ToolErrorKind::SourceTruncated, message).hint("run the command again")
        };
        while let Some(event) = self.next_event().await? {
            match event {
                SourceEvent::Records { fetched, .. } if fetched.rewound().is_some() => {
                    return Err(truncated(fetched.tp()));
                }
                SourceEvent::Records { fetched, end } => return Ok(Some((fetched, end))),
                SourceEvent::Gap { error, .. } => return Err(error),
                SourceEvent::Truncated { tp, .. } => return Err(truncated(&tp)),
                SourceEvent::Failed { error, was_finished, .. }
                    if !was_finished || matches!(error, ClientError::TopicRecreated { .. }) =>
                {
                    return Err(error.into());
                }
                _ => {}
            }
        }
        Ok(None)
    }

    /// Like [`Self::next_records`], for a reader that wants whichever records still exist.
    pub async fn next_existing(&mut self) -> Result<Option<(Fetched, Offset)>, ToolError> {
        loop {
            match self.next_records().await {
                Err(gap) if matches!(gap.kind, ToolErrorKind::SourceGap) => {
                    self.reporter.warn(&gap.message);
                }
                next => return next,
            }
        }
    }

    /// Returns whether nothing is left to read. A group member without an end is never done,
    /// because it may be assigned more.
    pub fn is_done(&self) -> bool {
        let may_get_more = self.group.is_awaiting || self.plan.in_group && self.plan.follows;
        !may_get_more && self.open.is_empty() && self.pending.is_empty()
    }

    /// Returns whether every partition has an end.
    pub fn has_end(&self) -> bool {
        self.plan.has_end()
    }

    /// Returns the exclusive end offset of a partition, if it has one.
    pub fn end(&self, tp: &TopicPartition) -> Option<Offset> {
        self.plan.end(tp)
    }

    /// Returns the partitions that are being read.
    pub fn open(&self) -> &BTreeSet<TopicPartition> {
        &self.open
    }

    /// Returns the next offset of an open or finished partition, up to its end, if it is known.
    pub fn position(&self, tp: &TopicPartition) -> Option<Offset> {
        let position = self.consumer.position(tp)?;
        if self.open.contains(tp) {
            return Some(position);
        }
        self.end(self.finished.get(tp)?).map(|end| end.min(position))
    }

    /// Returns the client that reads.
    pub fn client(&self) -> &Client {
        self.consumer.client()
    }

    /// Returns all partitions that the source holds, including those that have ended or failed.
    pub fn assignment(&self) -> BTreeSet<TopicPartition> {
        self.consumer.assignment()
    }

    /// Returns the id of the topic that the offsets of a partition refer to, if it has one.
    pub(crate) fn topic_id(&self, tp: &TopicPartition) -> Option<TopicId> {
        self.consumer.topic_id(tp)
    }

    /// Returns the leader epoch of the record before `offset`, if that was read recently. A reader
    /// that resumes there needs it to detect a truncation.
    pub(crate) fn epoch_before(&self, tp: &TopicPartition, offset: Offset) -> Option<LeaderEpoch> {
        self.consumer.epoch_before(tp, offset)
    }

    fn set_plan(&mut self, plan: Plan) {
        self.plan = plan;
        self.set_retry_timeout();
    }

    /// A read without an end waits for leaders indefinitely.
    fn set_retry_timeout(&mut self) {
        self.consumer.set_retry_timeout(self.has_end().then_some(NO_LEADER_TIMEOUT));
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Records(fetched) => self.on_records(fetched),
            Event::Assigned(partitions) => {
                self.pending.push_back(SourceEvent::Assigned(partitions))
            }
            Event::Revoked(partitions) => self.pending.push_back(SourceEvent::Revoked(partitions)),
            Event::Lost(partitions) => self.pending.push_back(SourceEvent::Lost(partitions)),
            Event::TopicRecreated(partitions) => {
                self.pending.push_back(SourceEvent::Recreated(partitions.clone()));
                for tp in partitions {
                    self.on_recreated(tp);
                }
            }
            Event::Failed { tp, error } => self.fail(tp, error),
        }
    }

    fn on_records(&mut self, fetched: Fetched) {
        let tp = fetched.tp();
        let end = self.end(tp);
        // Prefetched records still arrive after a partition is finished.
        if end.is_some() && !self.open.contains(tp) {
            self.consumer.pause(tp);
            return;
        }

        let is_loose_start = self.plan.loose_starts.remove(tp);
        if let Some(Range { start, end: next }) = fetched.skipped()
            && let Some(error) = gap_error(tp, start..end.map_or(next, |end| end.min(next)))
        {
            if is_loose_start {
                self.reporter.warn(&error.message);
            } else {
                if let Some(status) = self.status() {
                    status.losses.add(1);
                }
                self.pending.push_back(SourceEvent::Gap { tp: tp.clone(), error });
            }
        }
        // Readers of ranges start again or fail, so they repeat nothing.
        if let Some(Range { start, end: was }) = fetched.rewound()
            && !self.plan.is_ranges
        {
            self.reporter.warn(&format!(
                "{tp}: the log ends or was truncated before offset {was}; resuming from {start}, \
                 so records may be repeated"
            ));
        }
        self.count(&fetched);
        self.advance(tp, fetched.next_offset());
        self.pending.push_back(SourceEvent::Records { end: read_up_to(&fetched, end), fetched });
    }

    /// Fails a partition whose end offset belongs to the old topic, and reports any other.
    fn on_recreated(&mut self, tp: TopicPartition) {
        if self.end(&tp).is_some() {
            self.consumer.pause(&tp);
            self.fail(tp.clone(), ClientError::TopicRecreated { tp });
            return;
        }
        let id = self.consumer.topic_id(&tp);
        let reported = self.reported_topic_ids.insert(tp.topic.clone(), id);
        if reported != Some(id) {
            self.reporter.info(&format!(
                "topic '{}' was deleted and recreated in the source; any unread records are lost",
                tp.topic
            ));
        }
    }

    fn fail(&mut self, tp: TopicPartition, error: ClientError) {
        if matches!(error, ClientError::UnknownTopic { .. } | ClientError::UnknownPartition { .. })
            && let Some(discovery) = &mut self.discovery
        {
            discovery.mark_deleted(&tp);
        }
        self.pending.push_back(SourceEvent::Failed { tp, error, was_finished: false });
    }

    /// Forgets a partition that has failed or was revoked.
    fn close(&mut self, tp: &TopicPartition) {
        self.open.remove(tp);
        self.plan.unresolved.remove(tp);
        self.group.forget(tp);
    }
}
