//! The loop of `-g --exec`: keeps the membership, and commits what the commands have processed.
//!
//! These rules keep each partition in order and lose no record:
//!
//! - A partition's position is its first queued record, and never the consumer's position.
//! - The loop does not wait for a command. It goes on polling, and pauses full partitions.
//! - A poll completes a revocation. So the loop stops polling until the commands of the revoked
//!   partitions have ended or are killed, and their offsets are committed.
//! - No command runs without a session, because its partition may have another owner.
//! - After Ctrl-Z, the commands stay stopped until those without a session are killed.
//! - After a signal or an error, nothing starts: no command, no retry and no dead letter.

use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, Instant};

use klog::client::ConsumerConfig;
use klog::internal::tools::read::source::{POLL_TIMEOUT, Plan, Source, SourceEvent};
use klog::types::TopicPartition;

use super::feed::Feed;
use super::jobs::Joined;
use super::processor::{BACKLOG_BYTES_MAX, Processor};
use crate::cmd::consume::reading::{Interrupted, Reading};
use crate::output::is_peer_closed;

/// The share of a rebalance's time that commands get. The rest is for the commit and the join.
const REBALANCE_SHARE: f64 = 0.9;

struct Member<'m, 'a> {
    reading: &'m mut Reading<'a>,
    feed: &'m mut Feed<'a>,
    processor: Processor<'m>,
    /// Whether the queues may hold records that existed at the start.
    is_catching_up: bool,
    /// The partitions that are paused because too much is queued.
    paused: BTreeSet<TopicPartition>,
    revocation: Option<Revocation>,
    stop: Option<Stop>,
    /// False once the consumer has failed.
    can_poll: bool,
}

/// Partitions that the group waits for.
struct Revocation {
    partitions: BTreeSet<TopicPartition>,
    /// When their commands are killed.
    deadline: Instant,
}

/// Why the run ends once the running jobs have.
struct Stop {
    error: anyhow::Error,
    /// When the jobs are killed.
    deadline: Instant,
}

/// Processes records until the plan is done, or until `-c`, `--timeout`, a signal or an error ends
/// the run. The caller commits the final positions.
pub async fn run<'a>(
    reading: &mut Reading<'a>,
    feed: &mut Feed<'a>,
    plan: Plan,
    processor: Processor<'_>,
) -> anyhow::Result<()> {
    reading.source.publish(true);
    reading.source.limit_fetches(Some(BACKLOG_BYTES_MAX));
    reading.start(plan).await?;
    let mut member = Member {
        reading,
        feed,
        processor,
        is_catching_up: false,
        paused: BTreeSet::new(),
        revocation: None,
        stop: None,
        can_poll: true,
    };
    let outcome = member.run().await;
    member.processor.report_dead_letters();
    outcome
}

impl Member<'_, '_> {
    async fn run(&mut self) -> anyhow::Result<()> {
        loop {
            // The order matters. Ended jobs come first, so that none is killed as overdue. A stop
            // is noticed before a job can start. The positions are passed on before the outcome,
            // because the final commit sees only those.
            while let Some(joined) = self.processor.jobs.try_join_next() {
                self.on_job_end(joined);
            }
            self.check_stop();
            self.supervise_commands();
            let started = Instant::now();
            let wait = self.start_jobs();
            if self.is_catching_up {
                self.reading.exclude_scan(started);
                self.is_catching_up = !self.processor.is_idle();
            }
            self.update_positions();

            if self.processor.jobs.count() == 0
                && let Some(outcome) = self.outcome().await
            {
                return outcome;
            }
            let result = self.step(wait.min(POLL_TIMEOUT)).await;
            self.stop_on_error(result);
        }
    }

    fn config(&self) -> &ConsumerConfig {
        &self.reading.source.client().config().consumer
    }

    /// Stops the run. The first error is its result, but any other replaces a signal.
    fn stop_on_error(&mut self, result: anyhow::Result<()>) {
        let Err(error) = result else { return };
        let deadline = Instant::now() + self.config().poll_interval_max;
        match &mut self.stop {
            None => self.stop = Some(Stop { error, deadline }),
            Some(stop) if stop.error.is::<Interrupted>() => stop.error = error,
            Some(_) => self.reading.out.warn_once(format!("{error:#}")),
        }
    }

    fn check_stop(&mut self) {
        if self.stop.is_some() {
            return;
        }
        if self.reading.shutdown.is_cancelled() {
            self.stop_on_error(Err(Interrupted.into()));
        } else if is_peer_closed(&io::stdout()) {
            // The commands inherit stdout, so they would all fail.
            self.stop_on_error(Err(io::Error::from(io::ErrorKind::BrokenPipe).into()));
        }
    }

    fn on_job_end(&mut self, joined: Joined) {
        // Race: the loop finds no signal and waits, a signal arrives, and a command fails before
        // the next turn. Without this check, that failure could lead to a dead letter.
        self.check_stop();
        let result = self.processor.finish(joined, self.stop.is_some());
        self.stop_on_error(result);
        self.reading.last_record = Instant::now();
    }

    /// Kills overdue commands, and continues the others if Ctrl-Z has stopped them.
    fn supervise_commands(&mut self) {
        let children = &self.processor.jobs.runner.children;
        let Some(suspension) = children.suspension() else { return self.kill_overdue() };
        // A rebalance removes a silent member after this time, even if its session lasts longer.
        let config = self.config();
        let allowed = config.poll_interval_max.saturating_sub(config.heartbeat_interval);
        if suspension.since.elapsed() >= allowed {
            self.reading.source.expire_session();
        }
        self.kill_overdue();
        children.resume(suspension);
    }

    /// Kills the commands that must not run any longer.
    fn kill_overdue(&mut self) {
        let now = Instant::now();
        let is_revoked = |tp: &TopicPartition| {
            let revocation = self.revocation.as_ref();
            revocation.is_some_and(|it| now >= it.deadline && it.partitions.contains(tp))
        };
        let has_session = self.reading.source.has_session();
        for tp in self.processor.jobs.partitions() {
            let reason = if !has_session {
                "the group session has expired (session.timeout.ms)"
            } else if is_revoked(&tp) {
                "the rebalance cannot wait any longer (max.poll.interval.ms)"
            } else if self.stop.as_ref().is_some_and(|stop| now >= stop.deadline) {
                "the shutdown cannot wait any longer (max.poll.interval.ms)"
            } else {
                continue;
            };
            self.processor.kill(&tp, reason);
        }
    }

    /// Returns the time until another job may be due.
    fn start_jobs(&mut self) -> Duration {
        if self.stop.is_some() {
            return Duration::MAX;
        }
        let Reading { source, shutdown, .. } = &*self.reading;
        let may_start = |tp: &TopicPartition| {
            let is_revoked = self.revocation.as_ref().is_some_and(|it| it.partitions.contains(tp));
            !is_revoked
                && !source.is_revocation_pending(tp)
                && source.has_session()
                && !shutdown.is_cancelled()
        };
        let is_at_end = |tp: &TopicPartition| !source.open().contains(tp);
        match self.processor.start_jobs(&mut self.feed.printer, &may_start, &is_at_end) {
            Ok(wait) => wait,
            Err(error) => {
                self.stop_on_error(Err(error));
                Duration::ZERO
            }
        }
    }

    /// Passes the progress on to the reading, which commits it.
    fn update_positions(&mut self) {
        for (tp, position) in self.processor.take_positions() {
            let mut commits = self.reading.commits();
            let index = commits.index(&tp);
            commits.skip_to(index, position, &self.feed.stdout);
            self.feed.stdout.note_write();
            self.reading.source.on_processed(&tp, position);
        }
        self.feed.finished_count = self.processor.finished_count;
    }

    /// Returns the result if the run is over. Call it only while no job is running.
    async fn outcome(&mut self) -> Option<anyhow::Result<()>> {
        let is_done = self.reading.source.is_done() && self.processor.is_idle();
        let is_count_reached = self.processor.is_count_reached();
        if let Some(Stop { error, .. }) = self.stop.take() {
            // A signal during the last command has not cut the run short.
            let is_complete = error.is::<Interrupted>() && (is_done || is_count_reached);
            return Some(if is_complete { Ok(()) } else { Err(error) });
        }
        if is_count_reached {
            return Some(Ok(()));
        }
        if is_done {
            return Some(self.reading.finish(self.feed).await);
        }
        if self.processor.has_work() && self.reading.source.has_session() {
            self.reading.last_record = Instant::now();
        }
        let has_timed_out = self.reading.has_timed_out();
        if let Err(failure) = self.reading.check_transaction_wait() {
            return Some(Err(failure));
        }
        if !has_timed_out {
            return None;
        }
        Some(self.reading.timed_out(self.feed))
    }

    /// Waits up to `wait` for a job to end or for an event, and handles it.
    async fn step(&mut self, wait: Duration) -> anyhow::Result<()> {
        let jobs = &self.processor.jobs;
        let is_drained = |it: &mut Revocation| !it.partitions.iter().any(|tp| jobs.is_running(tp));
        if let Some(revocation) = self.revocation.take_if(is_drained) {
            return self.give_up(revocation.partitions).await;
        }

        self.pause_full_partitions();
        if self.can_poll && self.revocation.is_none() {
            self.poll(wait).await?;
        } else {
            self.reading.source.keep_alive();
            tokio::select! {
                Some(joined) = self.processor.jobs.join_next() => self.on_job_end(joined),
                () = tokio::time::sleep(wait) => {}
            }
        }

        self.update_positions();
        self.reading.commits().commit_if_due(&mut self.feed.stdout)?;
        if self.stop.is_some() {
            return Ok(());
        }
        self.reading.check_join()?;
        self.reading.check_assignment_wait()
    }

    fn pause_full_partitions(&mut self) {
        let full = self.processor.full_partitions(&self.reading.membership().owned);
        for tp in full.difference(&self.paused) {
            self.reading.source.set_paused(tp, true);
        }
        for tp in self.paused.difference(&full) {
            // A partition stays paused at the end of its range.
            if self.reading.source.open().contains(tp) {
                self.reading.source.set_paused(tp, false);
            }
        }
        self.paused = full;
    }

    async fn poll(&mut self, wait: Duration) -> anyhow::Result<()> {
        let polled = tokio::select! {
            biased;
            polled = self.reading.source.next(wait) => polled,
            Some(joined) = self.processor.jobs.join_next() => {
                self.on_job_end(joined);
                return Ok(());
            }
        };
        self.can_poll = polled.is_ok();
        match polled? {
            Some(event) => self.on_event(event).await?,
            None if self.stop.is_none() => {
                self.reading
                    .commit_idle_positions(&self.processor.unfinished(), &mut self.feed.stdout);
            }
            None => {}
        }
        Ok(())
    }

    async fn on_event(&mut self, event: SourceEvent) -> anyhow::Result<()> {
        match &event {
            SourceEvent::Records { fetched, .. } if !self.reading.owns(fetched.tp()) => {
                self.reading.source.set_paused(fetched.tp(), true);
                return Ok(());
            }
            SourceEvent::Records { fetched, .. } => {
                self.reading.on_fetch(fetched);
                self.is_catching_up |= self.reading.exclude_catching_up(fetched, Instant::now());
                self.processor.push(fetched.clone(), self.reading.source.end(fetched.tp()));
                return Ok(());
            }
            // These partitions stay unowned, so nothing is queued or committed for them.
            SourceEvent::Assigned(_) if self.stop.is_some() => return Ok(()),
            // The consumer also restarts partitions whose topic has reappeared.
            SourceEvent::Assigned(all) => self.discard(all, "its partition was assigned again"),
            SourceEvent::Revoked(partitions) => {
                for tp in partitions.iter().filter(|tp| self.processor.jobs.is_running(tp)) {
                    self.reading.out.debug(format!("waiting for {tp} before the rebalance"));
                }
                // The group's timer may have started one heartbeat before this member heard of it.
                let config = self.config();
                let allowed = config.poll_interval_max.saturating_sub(config.heartbeat_interval);
                let deadline = Instant::now() + allowed.mul_f64(REBALANCE_SHARE);
                self.revocation = Some(Revocation { partitions: partitions.clone(), deadline });
                return Ok(());
            }
            SourceEvent::Lost(partitions) => self.discard(partitions, "its partition was lost"),
            SourceEvent::Recreated(partitions) => self.discard(partitions, "its topic was deleted"),
            SourceEvent::Gap { .. }
            | SourceEvent::Truncated { .. }
            | SourceEvent::Failed { .. }
            | SourceEvent::Added(_) => {}
        }
        self.reading.on_event(event, self.feed).await
    }

    /// Commits, and drops revoked partitions whose commands have ended.
    async fn give_up(&mut self, partitions: BTreeSet<TopicPartition>) -> anyhow::Result<()> {
        let Reading { membership: Some(membership), source, .. } = &mut *self.reading else {
            return Ok(());
        };
        let positions = membership.positions(source, &mut self.feed.stdout)?;
        // The commands of other partitions must be killed if the session expires meanwhile.
        let committed = tokio::select! {
            result = membership.committer.commit_and_wait(source, positions) => Some(result),
            () = session_end(source) => None,
        };
        self.discard(&partitions, "its partition was revoked");
        self.reading.release(&partitions);
        let membership = self.reading.membership();
        match committed.transpose()? {
            Some(retriable_error) => {
                membership.report_rebalance_commit(retriable_error, self.processor.finished_count)
            }
            None => membership.warn_evicted(),
        }
        Ok(())
    }

    /// Kills the commands of partitions and drops their records and positions.
    fn discard(&mut self, partitions: &BTreeSet<TopicPartition>, reason: &str) {
        for tp in partitions {
            let had_records = self.processor.discard(tp, reason);
            if had_records {
                self.reading.source.reopen(tp);
            }
            self.reading.forget(tp, false);
            let was_paused = self.paused.remove(tp);
            if was_paused {
                self.reading.source.set_paused(tp, false);
            }
        }
    }
}

async fn session_end(source: &Source<'_>) {
    while source.has_session() {
        source.keep_alive();
        tokio::time::sleep(POLL_TIMEOUT).await;
    }
}
