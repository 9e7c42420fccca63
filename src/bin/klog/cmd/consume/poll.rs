//! The poll loop: handles the consumer's events until an end, `-c`, `--timeout` or a signal.

use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use klog::client::{ClientError, Event, Fetched, GroupProtocol};
use klog::internal::tools::offsets::{self, NO_LEADER_TIMEOUT};
use klog::types::{TopicName, TopicPartition};

use super::group;
use super::merge::Merge;
use super::options::Options;
use super::plan::Plan;
use super::processed::RunEnd;
use super::reader::{Interrupted, Outcome, Reader};
use super::replay::{NOT_MOVED_BACK, READER_FAILED};
use super::stdout::FlushUntil;
use super::timeouts::{NOTICE_AFTER, POLL_TIMEOUT};
use super::transactions;
use crate::error::{self, Failure};
use crate::output::report::count_of;
use crate::output::{self, Unit};

const SLOW_REBALANCE_HINT: &str =
    "the rebalance may be waiting for a dead member (see 'klog group describe')";

/// The timers and notices of the poll loop.
pub(super) struct WaitState {
    /// The start of the idle time that `--timeout` limits.
    pub last_record: Instant,
    last_fetch: Instant,
    unassigned_since: Instant,
    has_reported_rebalance: bool,
    /// Whether no broker was reachable at the last empty poll.
    is_disconnected: bool,
}

impl WaitState {
    pub fn new() -> WaitState {
        let now = Instant::now();
        WaitState {
            last_record: now,
            last_fetch: now,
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

impl Reader<'_> {
    /// Consumes until the plan is done, or until `-c`, `--timeout` or a signal ends the run.
    pub async fn consume(
        &mut self,
        options: &Options,
        topics: &[TopicName],
        plan: &mut Plan,
    ) -> anyhow::Result<Outcome> {
        if self.in_group {
            self.subscribe(options, topics).await?;
        } else {
            self.consumer.assign_more(&plan.positions(), &plan.metadata).await?;
            for tp in plan.unresolved() {
                self.consumer.pause(tp);
            }
        }

        // Follow mode waits for leaders indefinitely.
        self.consumer.set_retry_timeout(plan.has_end().then_some(NO_LEADER_TIMEOUT));
        let mut progress = self.out.progress("consumed", plan.total(), Unit::Records);
        if !plan.has_end() || !output::is_stdout_redirected() || options.is_search() {
            progress.clear();
        }

        let mut waits = WaitState::new();

        // Output is flushed when no more records are ready. That adds no delay, and a busy topic
        // still gets large writes.
        let mut is_idle = false;
        let mut count_reached = false;
        while !self.shutdown.is_requested() && !count_reached && !plan.is_done() {
            let wait = if is_idle { POLL_TIMEOUT } else { Duration::ZERO };
            let poll_started = Instant::now();
            let event = tokio::select! {
                event = self.consumer.poll(wait) => event?,
                () = self.shutdown.wait() => break,
            };
            if let Some(merge) = &mut self.merge {
                merge.add_wait_time(poll_started.elapsed());
            }

            let before = self.printer.printed;
            let has_waited = std::mem::replace(&mut is_idle, event.is_none());
            count_reached = match event {
                None => self.on_empty_poll(options, plan, has_waited, &mut waits).await?,
                Some(event) => {
                    let restarts_timeout = self.observe(&event, &mut waits);
                    let is_catching_up = self.is_catching_up(&event);
                    let started = Instant::now();
                    let count_reached = self.on_event(event, options, plan).await?;
                    if restarts_timeout {
                        waits.last_record = Instant::now();
                    } else if is_catching_up {
                        waits.exclude_scan(started);
                    }
                    count_reached
                }
            };
            if self.printer.printed > before {
                waits.last_record = Instant::now();
                progress.set(self.printer.printed);
            } else if self.stdout.is_reader_closed() {
                // Do not wait for a write to fail, because there may be no more records.
                return Err(io::Error::from(io::ErrorKind::BrokenPipe).into());
            }

            self.check_assignment_wait(plan, &mut waits)?;
            // In follow mode, timing out with records still in the merge would look like a complete
            // result.
            let has_buffered =
                || !plan.has_end() && self.merge.as_ref().is_some_and(Merge::has_records);
            let has_timed_out = waits.has_timed_out(options);
            if is_idle && !count_reached {
                self.check_transaction_wait(options, plan, &waits)?;
            }
            if has_timed_out && !count_reached && !plan.is_done() && !has_buffered() {
                count_reached = self.emit_merged(options.count, plan, true)?;
                return if count_reached {
                    Ok(self.outcome())
                } else {
                    self.timed_out(options, plan, &waits)
                };
            }
            self.commit_if_due()?;
            self.follow_changes(plan).await?;
        }

        if !count_reached && plan.is_done() {
            self.emit_merged(options.count, plan, true)?;
            self.finish_plan(plan).await?;
        }
        progress.clear();
        if count_reached || plan.is_done() { Ok(self.outcome()) } else { Err(Interrupted.into()) }
    }

    /// Reports the partitions that a completed plan has left unread.
    pub(super) async fn finish_plan(&mut self, plan: &mut Plan) -> anyhow::Result<()> {
        let checked = self.shutdown.clone().run_until_requested(self.check_unfinished(plan)).await;
        Ok(checked.ok_or(Interrupted)??)
    }

    /// Notes the time of a fetch and the first end offset of its partition. Returns whether the
    /// event restarts `--timeout`.
    pub(super) fn observe(&mut self, event: &Event, waits: &mut WaitState) -> bool {
        match event {
            Event::Records(fetched) => {
                waits.last_fetch = Instant::now();
                let Some(end) = fetched.end() else { return false };
                let first_end = *self.first_ends.entry(fetched.tp().clone()).or_insert(end);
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
    /// offset of its first fetch. Call it after [`Reader::observe`].
    pub(super) fn is_catching_up(&self, event: &Event) -> bool {
        let Event::Records(fetched) = event else { return false };
        let first_end = self.first_ends.get(fetched.tp());
        first_end.is_some_and(|end| fetched.from_offset() < *end) || self.is_before_first_ends()
    }

    fn is_before_first_ends(&self) -> bool {
        let mut first_ends = self.first_ends.iter();
        first_ends.any(|(tp, end)| self.consumer.position(tp).is_some_and(|at| at < *end))
    }

    /// Flushes the output and reports unreachable brokers. Returns whether `-c` is reached.
    async fn on_empty_poll(
        &mut self,
        options: &Options,
        plan: &mut Plan,
        has_waited: bool,
        waits: &mut WaitState,
    ) -> anyhow::Result<bool> {
        let started = Instant::now();
        if has_waited {
            self.check_ends(plan, &BTreeSet::new()).await;
        }
        let count_reached = self.emit_merged(options.count, plan, false)?;
        self.flush_stdout(FlushUntil::Written)?;
        // Time spent on a slow reader does not count towards `--timeout`.
        waits.last_record += started.elapsed();
        self.report_unreachable(plan, waits);
        Ok(count_reached)
    }

    pub(super) fn report_unreachable(&self, plan: &Plan, waits: &mut WaitState) {
        let unreachable = self.consumer.unreachable();
        waits.is_disconnected = unreachable.is_some();
        let can_fetch = |tp: &TopicPartition| !self.consumer.waits_for_leader(tp);
        match unreachable {
            _ if plan.has_end() => (),
            Some(error) => self.out.outage(&error, format!("{error}; waiting for a broker")),
            None if plan.open().iter().any(can_fetch) => self.out.end_outage(),
            None => (),
        }
    }

    /// Holds back `--timeout` while the member waits for an assignment, and explains a long wait.
    /// Fails if the group cannot be joined.
    pub(super) fn check_assignment_wait(
        &self,
        plan: &Plan,
        waits: &mut WaitState,
    ) -> anyhow::Result<()> {
        if !self.is_awaiting_assignment(plan) {
            waits.unassigned_since = Instant::now();
        } else if let Some(error) = self.join_error(plan) {
            return Err(anyhow::Error::from(error).context("cannot join the group"));
        } else if !waits.is_disconnected
            && waits.unassigned_since.elapsed() < self.consumer.client().config().api_timeout
        {
            // The default API timeout is longer than the session timeout of a dead member (45 s),
            // which can delay a rebalance.
            waits.last_record = Instant::now();
            if !waits.has_reported_rebalance && waits.unassigned_since.elapsed() >= NOTICE_AFTER {
                waits.has_reported_rebalance = true;
                let reason = self.consumer.coordinator_error().map(|(_, error)| error.to_string());
                self.out.info(format!(
                    "waiting for a partition assignment: {}",
                    reason.as_deref().unwrap_or(SLOW_REBALANCE_HINT)
                ));
            }
        }
        Ok(())
    }

    /// Explains a wait for an open transaction, and fails once it has lasted too long.
    pub(super) fn check_transaction_wait(
        &self,
        options: &Options,
        plan: &Plan,
        waits: &WaitState,
    ) -> Result<(), Failure> {
        for (tp, held) in plan.held_back() {
            let stable_end = self.consumer.cached_end_offset(tp).unwrap_or(held.start);
            if stable_end < held.end && self.consumer.position(tp) >= Some(stable_end) {
                let waited = waits.last_record.elapsed();
                let offsets = stable_end..held.end;
                return transactions::check_wait(tp, &offsets, waited, options.timeout, self.out);
            }
        }
        Ok(())
    }

    /// Returns whether `-c` is reached.
    async fn on_event(
        &mut self,
        event: Event,
        options: &Options,
        plan: &mut Plan,
    ) -> anyhow::Result<bool> {
        match event {
            Event::Records(fetched) => return self.on_records(&fetched, options.count, plan),
            Event::Assigned(partitions) => self.on_assigned(&partitions, options, plan).await?,
            Event::Revoked(partitions) => self.on_revoked(partitions, plan).await?,
            Event::Lost(partitions) => self.on_lost(&partitions, plan),
            Event::TopicRecreated(partitions) => self.on_recreated(&partitions, plan)?,
            Event::Failed { tp, error } => self.fail(&tp, error, plan)?,
        }
        Ok(false)
    }

    /// Returns whether `-c` is reached.
    fn on_records(
        &mut self,
        fetched: &Fetched,
        count: Option<u64>,
        plan: &mut Plan,
    ) -> anyhow::Result<bool> {
        let is_wanted = self.accept_fetch(fetched, plan);
        if !is_wanted {
            return Ok(false);
        }
        let count_reached = if self.merge.is_some() {
            self.buffer_for_merge(fetched, count, plan)?
        } else {
            self.print(fetched, count, plan)?
        };
        if self.search.is_enabled() && !count_reached {
            self.show_search_progress(fetched, plan)?;
        }
        Ok(count_reached)
    }

    /// Prints the matches so far, and updates the progress bar. Follow mode has one only until it
    /// has caught up.
    fn show_search_progress(&mut self, fetched: &Fetched, plan: &Plan) -> anyhow::Result<()> {
        self.flush_stdout(FlushUntil::Written)?;
        self.search.add(fetched, plan.end(fetched.tp()));
        if plan.has_end() || self.is_before_first_ends() {
            self.search.show();
        } else {
            self.search.hide();
        }
        Ok(())
    }

    /// Handles the start of a partition and the gaps in it. Returns false if the records are past
    /// its end.
    pub(super) fn accept_fetch(&mut self, fetched: &Fetched, plan: &Plan) -> bool {
        if self.owned.contains(fetched.tp()) {
            self.stdout.set_start(fetched.tp(), fetched.from_offset());
        }
        // Prefetched records still arrive after a partition is finished. They are not printed, so
        // they must not advance its position.
        if plan.has_end() && !plan.open().contains(fetched.tp()) {
            self.consumer.pause(fetched.tp());
            return false;
        }
        offsets::warn_discontinuity(&self.out, fetched, plan.end(fetched.tp()));
        if let Some(rewound) = fetched.rewound() {
            self.stdout.rewind(fetched.tp(), rewound.start);
            // The committed offset may be reached again with another leader epoch, and must then be
            // committed again.
            self.committer.forget(fetched.tp());
        }
        true
    }

    pub(super) async fn on_assigned(
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
        options: &Options,
        plan: &mut Plan,
    ) -> anyhow::Result<()> {
        let retry_for =
            if plan.has_end() { Duration::ZERO } else { options.timeout.unwrap_or(Duration::MAX) };
        let shutdown = self.shutdown.clone();
        let assigned = self.assigned(partitions, plan, retry_for);
        shutdown.run_until_requested(assigned).await.unwrap_or(Ok(()))
    }

    pub(super) fn on_lost(&mut self, partitions: &BTreeSet<TopicPartition>, plan: &mut Plan) {
        self.warn_evicted();
        self.drop_partitions(partitions, plan, self.consumer.assignment().is_empty());
    }

    /// Commits what was read from stdout, and then gives up the partitions.
    async fn on_revoked(
        &mut self,
        partitions: BTreeSet<TopicPartition>,
        plan: &mut Plan,
    ) -> anyhow::Result<()> {
        self.flush_stdout(FlushUntil::Read)?;
        let positions = self.positions()?;
        let result = self
            .shutdown
            .clone()
            .run_until_requested(self.committer.commit_and_wait(&self.consumer, positions))
            .await;
        // After a signal, the final commit covers these partitions. They stay assigned,
        // because there is no further poll.
        let Some(retriable_error) = result.transpose()? else { return Ok(()) };
        self.report_rebalance_commit(retriable_error);
        self.complete_revocation(partitions, plan);
        Ok(())
    }

    /// Warns if the commit before a rebalance has failed.
    pub(super) fn report_rebalance_commit(&mut self, retriable_error: Option<ClientError>) {
        let was_evicted = self.committer.take_evicted();
        if was_evicted {
            self.warn_evicted();
        } else if let Some(error) = retriable_error
            && self.records_count() > 0
        {
            self.out.warn(format!(
                "the offset commit before a rebalance was not confirmed, so records may be \
                 redelivered: {error}"
            ));
        }
    }

    pub(super) fn complete_revocation(
        &mut self,
        partitions: BTreeSet<TopicPartition>,
        plan: &mut Plan,
    ) {
        let is_classic =
            self.consumer.client().config().consumer.group_protocol == GroupProtocol::Classic;
        let has_lost_all = is_classic || partitions.len() == self.consumer.assignment().len();
        self.drop_partitions(&partitions, plan, has_lost_all);
        if !plan.has_end() {
            tokio::spawn(
                group::warn_deleted_topics(self.consumer.client().clone(), partitions, self.out)
                    .boxed(),
            );
        }
    }

    /// Handles partitions whose topic was deleted and recreated. Follow mode consumes the new
    /// topic. A run with an end fails, because its end offsets belong to the old topic.
    pub(super) fn on_recreated(
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
        plan: &mut Plan,
    ) -> Result<(), ClientError> {
        for tp in partitions {
            self.forget(tp, plan);
            if plan.has_end() {
                self.owned.remove(tp);
                self.consumer.pause(tp);
                if plan.open().contains(tp) {
                    self.fail(tp, ClientError::TopicRecreated { tp: tp.clone() }, plan)?;
                }
            }
        }
        if !plan.has_end() {
            self.report_recreated(partitions.iter());
        }
        Ok(())
    }

    /// Returns the result after `--timeout`. Follow mode succeeds if it has caught up. A run with
    /// `-c` or an end fails, because its output is incomplete.
    pub(super) fn timed_out(
        &self,
        options: &Options,
        plan: &Plan,
        waits: &WaitState,
    ) -> anyhow::Result<Outcome> {
        if self.is_awaiting_assignment(plan) {
            let failure = Failure::failed(
                "timeout",
                "timed out waiting for a partition assignment (--timeout)",
            )
            .hint(SLOW_REBALANCE_HINT);
            let join_error = self
                .consumer
                .coordinator_error()
                .map(|(_, error)| anyhow::Error::from(error).context("cannot join the group"));
            return Err(join_error.unwrap_or_else(|| failure.into()));
        }

        let printed = self.records_count();
        let message = match options.count {
            Some(count) => format!("timed out after {printed} of {count} records (--timeout)"),
            None if plan.has_end() => format!(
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
                let is_stalled = options
                    .timeout
                    .is_some_and(|timeout| waits.last_fetch.elapsed() >= timeout / 2);
                match self.consumer.assignment().iter().find(has_more) {
                    Some(tp) if is_stalled => {
                        format!("{tp} has more records, but fetching them timed out (--timeout)")
                    }
                    Some(_) | None => return Ok(self.outcome()),
                }
            }
        };
        Err(Failure::failed("timeout", message).into())
    }

    /// Flushes stdout, commits what was processed and leaves the group, whatever the outcome.
    pub async fn close(
        mut self,
        outcome: anyhow::Result<Outcome>,
        is_bounded: bool,
    ) -> anyhow::Result<Outcome> {
        self.search.clear();
        let drained = match self.flush_stdout(FlushUntil::Read) {
            Err(error) if error.is::<Interrupted>() => Ok(()),
            drained => drained,
        };
        let closed = self.stdout.close().map_err(anyhow::Error::from);
        let flushed = drained.and(closed);
        let end = RunEnd::new(is_bounded, outcome.is_ok() && flushed.is_ok());
        let committed = self.commit_processed(end).await;
        self.out.debug(count_of(self.records_count(), "record"));
        let left = self.consumer.close().await;

        // After an earlier failure, a second message about the coordinator adds nothing.
        if let Err(error) = left
            && outcome.is_ok()
            && committed.is_ok()
        {
            self.out.warn(format!(
                "cannot leave the group, which may wait for this member until session.timeout.ms \
                 expires: {error}"
            ));
        }

        match outcome.and_then(|outcome| flushed.map(|()| outcome)) {
            // A broken pipe is not a failure, but it must not hide one.
            Err(error) if error::is_broken_pipe(&error) && self.failed => {
                committed.and(Ok(Outcome::PartlyFailed))
            }
            Err(error) if error::is_broken_pipe(&error) => committed.and(Err(error)),
            Err(error) => {
                // The user must still learn where the group is.
                if let Err(second) = committed
                    && let Some(failure) = second.downcast_ref::<Failure>()
                    && [READER_FAILED, NOT_MOVED_BACK].contains(&failure.code)
                {
                    self.out.error(failure);
                }
                Err(error)
            }
            Ok(outcome) => committed.map(|()| outcome),
        }
    }
}
