//! The poll loop: handles the consumer's events until an end, `-c`, `--timeout` or a signal.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use klog::client::{ClientError, Consumer, ErrorCode, Event, Fetched};
use klog::internal::tools::offsets::{self, NO_LEADER_TIMEOUT};
use klog::internal::tools::{Reporter as _, Side};
use klog::types::{Offset, TopicId, TopicName, TopicPartition};
use regex::Regex;

use super::merge::Merge;
use super::options::Options;
use super::plan::Plan;
use super::sink::{Interrupted, Sink};
use super::stdout::FlushUntil;
use super::timeouts::{NOTICE_AFTER, POLL_TIMEOUT};
use super::transactions;
use super::watch::Follower;
use crate::error::{Code, Failure};
use crate::output::report::count_of;
use crate::output::{self, Unit};

const SLOW_REBALANCE_HINT: &str =
    "the rebalance may be waiting for a dead member (see 'klog group describe')";

/// The state of the modes that take records as they arrive. `emit.rs`, `group.rs` and `follow.rs`
/// handle its events.
pub struct Poller<'p, 'a> {
    pub sink: &'p mut Sink<'a>,
    pub consumer: &'p mut Consumer,
    pub plan: Plan,
    pub waits: WaitState,
    /// Set with `--order time`.
    pub merge: Option<Merge>,
    /// Set if the plan has no end.
    pub follower: Option<Follower>,
    /// The last id of each topic that was reported as recreated.
    reported_topic_ids: BTreeMap<TopicName, Option<TopicId>>,
}

/// The timers and notices of the poll loop.
pub struct WaitState {
    /// The start of the idle time that `--timeout` limits.
    pub last_record: Instant,
    last_fetch: Instant,
    /// The end offset of each partition at its first fetch.
    pub first_ends: BTreeMap<TopicPartition, Offset>,
    unassigned_since: Instant,
    has_reported_rebalance: bool,
    /// Whether no broker was reachable at the last empty poll.
    is_disconnected: bool,
}

impl WaitState {
    fn new() -> WaitState {
        let now = Instant::now();
        WaitState {
            last_record: now,
            last_fetch: now,
            first_ends: BTreeMap::new(),
            unassigned_since: now,
            has_reported_rebalance: false,
            is_disconnected: false,
        }
    }

    /// Takes a scan that began at `started` out of the idle time. The timer does not restart,
    /// because the first record of each partition that was empty would prolong the run.
    pub fn exclude_scan(&mut self, started: Instant) {
        self.last_record += started.elapsed();
        self.last_fetch = Instant::now();
    }

    pub fn has_timed_out(&self, options: &Options) -> bool {
        options.timeout.is_some_and(|timeout| self.last_record.elapsed() >= timeout)
    }
}

impl<'p, 'a> Poller<'p, 'a> {
    /// Joins the group, or assigns the partitions of the plan.
    pub async fn start(
        sink: &'p mut Sink<'a>,
        consumer: &'p mut Consumer,
        plan: Plan,
        topics: &[TopicName],
    ) -> anyhow::Result<Poller<'p, 'a>> {
        let options = sink.options;
        let in_group = sink.membership.is_some();
        let follower = if plan.has_end() {
            None
        } else {
            Some(Follower::start(consumer.client(), options, topics, in_group, sink.out))
        };
        // Follow mode waits for leaders indefinitely.
        consumer.set_retry_timeout(plan.has_end().then_some(NO_LEADER_TIMEOUT));
        if !in_group {
            consumer.assign_more(&plan.positions(), &plan.metadata).await?;
            for tp in plan.unresolved() {
                consumer.pause(tp);
            }
        } else if options.regex {
            let alternatives: Vec<String> =
                options.topics.iter().map(|text| format!("(?:{text})")).collect();
            consumer.subscribe_pattern(Regex::new(&alternatives.join("|"))?).await?;
        } else {
            consumer.subscribe(topics).await?;
        }
        Ok(Poller {
            sink,
            consumer,
            plan,
            waits: WaitState::new(),
            merge: options.merges_by_time.then(Merge::default),
            follower,
            reported_topic_ids: BTreeMap::new(),
        })
    }

    /// Prints until the plan is done, or until `-c`, `--timeout` or a signal ends the run.
    pub async fn run(mut self) -> anyhow::Result<()> {
        let mut progress = self.sink.out.progress("consumed", self.plan.total(), Unit::Records);
        if !self.plan.has_end() || !output::is_stdout_redirected() || self.sink.is_search() {
            progress.clear();
        }

        // Output is flushed when no more records are ready. That adds no delay, and a busy topic
        // still gets large writes.
        let mut is_idle = false;
        let mut count_reached = false;
        while !self.sink.shutdown.is_cancelled() && !count_reached && !self.plan.is_done() {
            let wait = if is_idle { POLL_TIMEOUT } else { Duration::ZERO };
            let poll_started = Instant::now();
            let event = tokio::select! {
                event = self.consumer.poll(wait) => event?,
                () = self.sink.shutdown.cancelled() => break,
            };
            if let Some(merge) = &mut self.merge {
                merge.add_wait_time(poll_started.elapsed());
            }

            let before = self.sink.printer.printed;
            let has_waited = std::mem::replace(&mut is_idle, event.is_none());
            count_reached = match event {
                None => self.on_empty_poll(has_waited).await?,
                Some(event) => {
                    let restarts_timeout = self.observe(&event);
                    let is_catching_up = self.is_catching_up(&event);
                    let started = Instant::now();
                    let count_reached = self.on_event(event).await?;
                    if restarts_timeout {
                        self.waits.last_record = Instant::now();
                    } else if is_catching_up {
                        self.waits.exclude_scan(started);
                    }
                    count_reached
                }
            };
            if self.sink.printer.printed > before {
                self.waits.last_record = Instant::now();
                progress.set(self.sink.printer.printed);
            } else if self.sink.stdout.is_reader_closed() {
                // Do not wait for a write to fail, because there may be no more records.
                return Err(io::Error::from(io::ErrorKind::BrokenPipe).into());
            }

            self.check_assignment_wait()?;
            // In follow mode, timing out with records still in the merge would look like a complete
            // result.
            let has_buffered =
                || !self.plan.has_end() && self.merge.as_ref().is_some_and(Merge::has_records);
            let has_timed_out = self.waits.has_timed_out(self.sink.options);
            if is_idle && !count_reached {
                self.check_transaction_wait()?;
            }
            if has_timed_out && !count_reached && !self.plan.is_done() && !has_buffered() {
                count_reached = self.emit_merged(true)?;
                return if count_reached { Ok(()) } else { self.timed_out() };
            }
            self.sink.commit_if_due(self.consumer)?;
            self.follow_changes().await?;
        }

        if !count_reached && self.plan.is_done() {
            self.emit_merged(true)?;
            self.finish_plan().await?;
        }
        progress.clear();
        if count_reached || self.plan.is_done() { Ok(()) } else { Err(Interrupted.into()) }
    }

    /// Notes the time of a fetch and the first end offset of its partition. Returns whether the
    /// event restarts `--timeout`.
    pub fn observe(&mut self, event: &Event) -> bool {
        match event {
            Event::Records(fetched) => {
                self.waits.last_fetch = Instant::now();
                let Some(end) = fetched.end() else { return false };
                let first_end = *self.waits.first_ends.entry(fetched.tp().clone()).or_insert(end);
                // A filter may match any of the records that already existed at the first fetch.
                fetched.next_offset() < first_end
            }
            // Time spent fetching the committed offsets does not count towards `--timeout`.
            Event::Assigned(partitions) => !partitions.is_empty(),
            Event::Revoked(_)
            | Event::Lost(_)
            | Event::TopicRecreated(_)
            | Event::Failed { .. } => false,
        }
    }

    /// Returns whether the event is a fetch that arrived before every partition had reached the end
    /// offset of its first fetch. Call it after [`Poller::observe`].
    pub fn is_catching_up(&self, event: &Event) -> bool {
        let Event::Records(fetched) = event else { return false };
        let first_end = self.waits.first_ends.get(fetched.tp());
        first_end.is_some_and(|end| fetched.from_offset() < *end) || self.is_before_first_ends()
    }

    fn is_before_first_ends(&self) -> bool {
        let mut first_ends = self.waits.first_ends.iter();
        first_ends.any(|(tp, end)| self.consumer.position(tp).is_some_and(|at| at < *end))
    }

    /// Flushes the output and reports unreachable brokers. Returns whether `-c` is reached.
    async fn on_empty_poll(&mut self, has_waited: bool) -> anyhow::Result<bool> {
        let started = Instant::now();
        if has_waited {
            self.check_ends(&BTreeSet::new()).await;
        }
        let count_reached = self.emit_merged(false)?;
        let is_behind = |tp| self.consumer.is_behind(tp);
        if !self.plan.has_end() && (has_waited || !self.plan.open().iter().any(is_behind)) {
            self.sink.release_rows();
        }
        self.sink.flush(self.consumer, FlushUntil::Written)?;
        // Time spent on a slow reader does not count towards `--timeout`.
        self.waits.last_record += started.elapsed();
        self.report_unreachable();
        Ok(count_reached)
    }

    pub fn report_unreachable(&mut self) {
        let unreachable = self.consumer.unreachable();
        self.waits.is_disconnected = unreachable.is_some();
        let can_fetch = |tp: &TopicPartition| !self.consumer.waits_for_leader(tp);
        match unreachable {
            _ if self.plan.has_end() => (),
            Some(error) => self.sink.out.outage(Side::Source, &error, "waiting for a broker"),
            None if self.plan.open().iter().any(can_fetch) => self.sink.out.recovered(Side::Source),
            None => (),
        }
    }

    /// Holds back `--timeout` while the member waits for an assignment, and explains a long wait.
    /// Fails if the group cannot be joined.
    pub fn check_assignment_wait(&mut self) -> anyhow::Result<()> {
        if !self.is_awaiting_assignment() {
            self.waits.unassigned_since = Instant::now();
        } else if let Some(error) = self.join_error() {
            return Err(anyhow::Error::from(error).context("cannot join the group"));
        } else if !self.waits.is_disconnected
            && self.waits.unassigned_since.elapsed() < self.consumer.client().config().api_timeout
        {
            // The default API timeout is longer than the session timeout of a dead member (45 s),
            // which can delay a rebalance.
            self.waits.last_record = Instant::now();
            if !self.waits.has_reported_rebalance
                && self.waits.unassigned_since.elapsed() >= NOTICE_AFTER
            {
                self.waits.has_reported_rebalance = true;
                let reason = self.consumer.coordinator_error().map(|(_, error)| error.to_string());
                self.sink.out.info(format!(
                    "waiting for a partition assignment: {}",
                    reason.as_deref().unwrap_or(SLOW_REBALANCE_HINT)
                ));
            }
        }
        Ok(())
    }

    /// Explains a wait for an open transaction, and fails once it has lasted too long.
    pub fn check_transaction_wait(&self) -> Result<(), Failure> {
        for (tp, held) in self.plan.held_back() {
            let stable_end = self.consumer.cached_end_offset(tp).unwrap_or(held.start);
            if stable_end < held.end && self.consumer.position(tp) >= Some(stable_end) {
                let waited = self.waits.last_record.elapsed();
                let offsets = stable_end..held.end;
                return transactions::check_wait(
                    tp,
                    &offsets,
                    waited,
                    self.sink.options.timeout,
                    self.sink.out,
                );
            }
        }
        Ok(())
    }

    /// Returns whether `-c` is reached.
    async fn on_event(&mut self, event: Event) -> anyhow::Result<bool> {
        match event {
            Event::Records(fetched) => return self.on_records(&fetched),
            Event::Assigned(partitions) => self.on_assigned(&partitions).await?,
            Event::Revoked(partitions) => self.on_revoked(partitions).await?,
            Event::Lost(partitions) => self.on_lost(&partitions),
            Event::TopicRecreated(partitions) => self.on_recreated(&partitions)?,
            Event::Failed { tp, error } => self.fail(&tp, error)?,
        }
        Ok(false)
    }

    /// Returns whether `-c` is reached.
    fn on_records(&mut self, fetched: &Fetched) -> anyhow::Result<bool> {
        let is_wanted = self.accept_fetch(fetched);
        if !is_wanted {
            return Ok(false);
        }
        self.sink.sample_columns(fetched);
        let count_reached = if self.merge.is_some() {
            self.buffer_for_merge(fetched)?
        } else {
            self.print(fetched)?
        };
        if self.sink.search.is_enabled() && !count_reached {
            self.show_search_progress(fetched)?;
        }
        Ok(count_reached)
    }

    /// Prints the matches so far, and updates the progress bar. Follow mode has one only until it
    /// has caught up.
    fn show_search_progress(&mut self, fetched: &Fetched) -> anyhow::Result<()> {
        self.sink.flush(self.consumer, FlushUntil::Written)?;
        self.sink.search.add(fetched, self.plan.end(fetched.tp()));
        if self.plan.has_end() || self.is_before_first_ends() {
            self.sink.search.show();
        } else {
            self.sink.search.hide();
        }
        Ok(())
    }

    /// Handles the start of a partition and the gaps in it. Returns false if the records are past
    /// its end.
    pub fn accept_fetch(&mut self, fetched: &Fetched) -> bool {
        if self.owns(fetched.tp()) {
            self.sink.stdout.set_start(fetched.tp(), fetched.from_offset());
        }
        // Prefetched records still arrive after a partition is finished. They are not printed, so
        // they must not advance its position.
        if self.plan.has_end() && !self.plan.open().contains(fetched.tp()) {
            self.consumer.pause(fetched.tp());
            return false;
        }
        offsets::warn_discontinuity(&self.sink.out, fetched, self.plan.end(fetched.tp()));
        if let Some(rewound) = fetched.rewound() {
            self.sink.stdout.rewind(fetched.tp(), rewound.start);
            // The committed offset may be reached again with another leader epoch, and must then be
            // committed again.
            if let Some(membership) = &mut self.sink.membership {
                membership.committer.forget(fetched.tp());
            }
        }
        true
    }

    /// Handles partitions whose topic was deleted and recreated. Follow mode consumes the new
    /// topic. A run with an end fails, because its end offsets belong to the old topic.
    pub fn on_recreated(
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
    ) -> Result<(), ClientError> {
        for tp in partitions {
            self.forget(tp);
            if self.plan.has_end() {
                self.disown(tp);
                self.consumer.pause(tp);
                if self.plan.open().contains(tp) {
                    self.fail(tp, ClientError::TopicRecreated { tp: tp.clone() })?;
                }
            }
        }
        if !self.plan.has_end() {
            self.report_recreated(partitions.iter());
        }
        Ok(())
    }

    /// Reports that these partitions start again, and discards the offsets of their old topic.
    pub fn report_recreated<'t>(&mut self, partitions: impl Iterator<Item = &'t TopicPartition>) {
        for tp in partitions {
            self.sink.stdout.rewind(tp, Offset::ZERO);
            let id = self.consumer.topic_id(tp);
            let reported = self.reported_topic_ids.insert(tp.topic.clone(), id);
            if reported != Some(id) {
                self.sink.out.info(format!(
                    "topic '{}' was deleted and recreated; reading it from the beginning",
                    tp.topic
                ));
            }
        }
    }

    /// Drops all state about the position in `tp`.
    pub fn forget(&mut self, tp: &TopicPartition) {
        self.waits.first_ends.remove(tp);
        self.sink.stdout.forget(tp);
        if let Some(membership) = &mut self.sink.membership {
            membership.committer.forget(tp);
        }
        if let Some(merge) = &mut self.merge {
            let had_records = merge.forget(tp);
            if had_records {
                self.plan.reopen(tp);
            }
        }
    }

    /// Like [`Sink::fail`], and stops reading the partition.
    ///
    /// A group member in follow mode that is denied access ends the run instead. It would keep the
    /// partition from authorized members indefinitely.
    pub fn fail(&mut self, tp: &TopicPartition, error: ClientError) -> Result<(), ClientError> {
        let is_denied = matches!(error, ClientError::Login { .. })
            || error.code() == Some(ErrorCode::TopicAuthorizationFailed);
        if is_denied && self.sink.membership.is_some() && !self.plan.has_end() {
            return Err(error);
        }
        if matches!(error, ClientError::UnknownTopic { .. } | ClientError::UnknownPartition { .. })
            && let Some(Follower { watcher: Some(watcher), .. }) = &mut self.follower
        {
            watcher.mark_deleted(tp);
        }
        self.sink.fail(self.consumer, error)?;
        self.plan.remove(tp);
        Ok(())
    }

    /// Returns the result after `--timeout`. Follow mode succeeds if it has caught up. A run with
    /// `-c` or an end fails, because its output is incomplete.
    pub fn timed_out(&self) -> anyhow::Result<()> {
        if self.is_awaiting_assignment() {
            let failure = Failure::failed(
                Code::Timeout,
                "timed out waiting for a partition assignment (--timeout)",
            )
            .hint(SLOW_REBALANCE_HINT);
            let join_error = self
                .consumer
                .coordinator_error()
                .map(|(_, error)| anyhow::Error::from(error).context("cannot join the group"));
            return Err(join_error.unwrap_or_else(|| failure.into()));
        }

        let printed = self.sink.records_count();
        let message = match self.sink.options.count {
            Some(count) => format!("timed out after {printed} of {count} records (--timeout)"),
            None if self.plan.has_end() => format!(
                "timed out before the end (--timeout), after {}",
                count_of(printed, "record")
            ),
            None => {
                let has_more = |tp: &&TopicPartition| {
                    self.consumer
                        .position(tp)
                        .is_some_and(|at| Some(at) < self.consumer.cached_end_offset(tp))
                };
                // Throttling counts as a stall. Records that a filter drops do not, and more of
                // them may be in flight right now.
                let is_stalled = self
                    .sink
                    .options
                    .timeout
                    .is_some_and(|timeout| self.waits.last_fetch.elapsed() >= timeout / 2);
                match self.consumer.assignment().iter().find(has_more) {
                    Some(tp) if is_stalled => {
                        format!("{tp} has more records, but fetching them timed out (--timeout)")
                    }
                    Some(_) | None => return Ok(()),
                }
            }
        };
        Err(Failure::failed(Code::Timeout, message).into())
    }
}
