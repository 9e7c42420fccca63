//! What printing and `--exec` share: the source, its effects on the group's offsets, and
//! `--timeout`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::IsTerminal as _;
use std::time::{Duration, Instant};

use klog::client::{ClientError, ErrorCode, Fetched};
use klog::internal::tools::Side;
use klog::internal::tools::read::source::{Plan, Resumed, Source, SourceEvent};
use klog::types::{Offset, TopicPartition};

use super::membership::Membership;
use super::sink::{Interrupted, Sink};
use crate::error::hints::shell_quote;
use crate::error::{Code, Failure};
use crate::output::STATUS;
use crate::output::report::count_of;

/// How long a member waits for an assignment before klog prints the reason.
const NOTICE_AFTER: Duration = Duration::from_secs(5);
/// The most partitions that a message names.
const NAMED_MAX: usize = 12;
const SLOW_REBALANCE_HINT: &str =
    "the rebalance may be waiting for a dead member (see 'klog group describe')";

/// A source whose records are taken as they arrive.
pub struct Reading<'r, 'a> {
    pub sink: &'r mut Sink<'a>,
    pub source: &'r mut Source<'a>,
    /// The start of the idle time that `--timeout` limits.
    pub last_record: Instant,
    last_fetch: Instant,
    /// The end offset of each partition at its first fetch.
    first_ends: BTreeMap<TopicPartition, Offset>,
    unassigned_since: Instant,
    has_reported_rebalance: bool,
    /// The partitions that the user was last told about.
    announced: Option<BTreeSet<TopicPartition>>,
}

impl<'r, 'a> Reading<'r, 'a> {
    /// Joins the group, or assigns the partitions of the plan.
    pub async fn start(
        sink: &'r mut Sink<'a>,
        source: &'r mut Source<'a>,
        plan: Plan,
    ) -> Result<Reading<'r, 'a>, ClientError> {
        let options = sink.options;
        if sink.membership.is_some() {
            source.join(plan, &options.subscription).await?;
        } else {
            if !plan.has_end() {
                let interval = source.consumer.client().config().metadata_age_max;
                source.follow(options.subscription.clone(), options.partitions.clone(), interval);
            }
            source.start(plan).await?;
        }
        let now = Instant::now();
        Ok(Reading {
            sink,
            source,
            last_record: now,
            last_fetch: now,
            first_ends: BTreeMap::new(),
            unassigned_since: now,
            has_reported_rebalance: false,
            announced: None,
        })
    }

    pub fn membership(&mut self) -> &mut Membership {
        self.sink.membership.as_mut().expect("only a member gets the events of a group")
    }

    /// Returns whether the group has assigned `tp` to this member.
    pub fn owns(&self, tp: &TopicPartition) -> bool {
        self.sink.membership.as_ref().is_some_and(|membership| membership.owned.contains(tp))
    }

    /// Does what an event requires apart from its records. The caller first drops the records that
    /// it holds of partitions which are assigned, revoked, lost or recreated, and commits before a
    /// revocation.
    pub async fn on_event(&mut self, event: SourceEvent) -> anyhow::Result<()> {
        match event {
            SourceEvent::Records { fetched, .. } => self.on_fetch(&fetched),
            SourceEvent::Gap { error, .. } => {
                self.sink.report_incomplete(&self.source.consumer, &error.into());
            }
            SourceEvent::Truncated { .. } | SourceEvent::Added(_) => {}
            SourceEvent::Recreated(partitions) => {
                for tp in &partitions {
                    self.forget(tp, self.source.has_end());
                    if !self.source.has_end() {
                        self.sink.rewind(tp, Offset::ZERO);
                    }
                }
            }
            SourceEvent::Failed {
                error: ClientError::TopicRecreated { .. },
                was_finished: true,
                ..
            } => {}
            SourceEvent::Failed { error, .. } => self.fail(error)?,
            SourceEvent::Assigned(partitions) => {
                self.on_assigned(&partitions).await?;
                self.announce_assignment();
            }
            SourceEvent::Revoked(partitions) => self.release(&partitions),
            SourceEvent::Lost(partitions) => {
                self.membership().warn_evicted();
                self.release(&partitions);
            }
        }
        Ok(())
    }

    /// Handles the start of a partition and a truncation of it.
    pub fn on_fetch(&mut self, fetched: &Fetched) {
        let tp = fetched.tp();
        self.last_fetch = Instant::now();
        if let Some(end) = fetched.end() {
            self.first_ends.entry(tp.clone()).or_insert(end);
        }
        if self.owns(tp) {
            self.membership().offsets.set_start(tp, fetched.from_offset());
        }
        if let Some(rewound) = fetched.rewound() {
            self.sink.rewind(tp, rewound.start);
            // The committed offset may be reached again with another leader epoch, and must then be
            // committed again.
            if let Some(membership) = &mut self.sink.membership {
                membership.committer.forget(tp);
            }
        }
    }

    /// Keeps a fetch whose processing began at `started` out of `--timeout`, because a filter may
    /// match any of the records that existed at the first fetch. Returns whether some partition had
    /// such records left.
    pub fn exclude_catching_up(&mut self, fetched: &Fetched, started: Instant) -> bool {
        let first_end = self.first_ends.get(fetched.tp()).copied().unwrap_or_default();
        let is_catching_up = fetched.from_offset() < first_end || self.is_before_first_ends();
        if fetched.next_offset() < first_end {
            self.last_record = Instant::now();
        } else if is_catching_up {
            self.exclude_scan(started);
        }
        is_catching_up
    }

    /// Takes a scan that began at `started` out of the idle time. The timer does not restart,
    /// because the first record of each partition that was empty would prolong the run.
    pub fn exclude_scan(&mut self, started: Instant) {
        self.last_record += started.elapsed();
        self.last_fetch = Instant::now();
    }

    pub fn is_before_first_ends(&self) -> bool {
        let mut first_ends = self.first_ends.iter();
        first_ends.any(|(tp, end)| self.source.consumer.position(tp).is_some_and(|at| at < *end))
    }

    /// Lets the group commit positions that have advanced without a record, or the next member
    /// would reset to a different offset. The caller still holds records of the `unfinished`.
    pub fn commit_idle_positions(&mut self, unfinished: &BTreeSet<TopicPartition>) {
        let Some(membership) = &mut self.sink.membership else { return };
        membership.offsets.advance(self.sink.stdout.read());
        for (tp, committable) in membership.offsets.positions() {
            let next = self.source.position(&tp).filter(|next| committable < *next);
            if let Some(next) = next
                && !unfinished.contains(&tp)
            {
                let index = self.sink.index(&tp);
                self.sink.skip_to(index, next);
            }
        }
    }

    async fn on_assigned(&mut self, partitions: &BTreeSet<TopicPartition>) -> anyhow::Result<()> {
        let retry_for = match self.sink.options.timeout {
            _ if self.source.has_end() => Duration::ZERO,
            timeout => timeout.unwrap_or(Duration::MAX),
        };
        let resuming = self.source.resume(partitions, retry_for);
        let Some(resumed) = self.sink.shutdown.run_until_cancelled(resuming).await else {
            return Ok(());
        };
        let Resumed { partitions, restarted } = resumed?;
        for tp in &restarted {
            self.sink.rewind(tp, Offset::ZERO);
        }
        if partitions.is_empty() {
            return Ok(());
        }

        let mut resume_notice = self.membership().resume_notice.take();
        for (tp, committed) in partitions {
            if let Some(committed) = committed {
                if let Some(group) = resume_notice.take() {
                    self.sink.out.info(format!(
                        "resuming group '{group}' from its committed offsets (-o applies only to \
                         partitions without one); to reset them, run: klog group reset {} --to WHERE",
                        shell_quote(&group)
                    ));
                }
                self.membership().committer.set_committed(&tp, committed);
                self.sink.printer.resume(&tp);
            }
            self.membership().owned.insert(tp);
        }
        // Time spent fetching the committed offsets does not count towards `--timeout`.
        self.last_record = Instant::now();
        Ok(())
    }

    /// Tells a user at a terminal what the member reads, because it may stay blank.
    fn announce_assignment(&mut self) {
        let Some(Membership { owned, .. }) = &self.sink.membership else { return };
        let is_watched =
            self.sink.prints && self.sink.out.shows_progress() && std::io::stdout().is_terminal();
        if !is_watched || self.announced.as_ref() == Some(owned) {
            return;
        }
        let named = Vec::from_iter(owned.iter().take(NAMED_MAX).map(ToString::to_string));
        self.sink.out.info(match owned.len() - named.len() {
            0 if named.is_empty() => "this member has no partitions".to_owned(),
            0 => format!("this member reads {}", named.join(", ")),
            more => format!("this member reads {} and {more} more", named.join(", ")),
        });
        self.announced = Some(owned.clone());
    }

    /// Forgets revoked or lost partitions.
    pub fn release(&mut self, partitions: &BTreeSet<TopicPartition>) {
        for tp in partitions {
            self.forget(tp, true);
        }
        self.source.release(partitions);
    }

    /// Drops all state about the position in `tp`. If the member `disowns` it, nothing more is
    /// committed there.
    pub fn forget(&mut self, tp: &TopicPartition, disowns: bool) {
        self.first_ends.remove(tp);
        if let Some(membership) = &mut self.sink.membership {
            membership.offsets.forget(tp);
            membership.committer.forget(tp);
            if disowns {
                membership.owned.remove(tp);
            }
        }
    }

    /// Like [`Sink::fail`]. But a group member in follow mode that is denied access ends the run,
    /// because it would keep the partition from authorized members indefinitely.
    fn fail(&mut self, error: ClientError) -> Result<(), ClientError> {
        let is_denied = matches!(error, ClientError::Login { .. })
            || error.code() == Some(ErrorCode::TopicAuthorizationFailed);
        if is_denied && self.sink.membership.is_some() && !self.source.has_end() {
            return Err(error);
        }
        self.sink.fail(&self.source.consumer, error)
    }

    /// Reports the topics that were deleted or recreated before their end. Call it at the end.
    pub async fn finish(&mut self) -> anyhow::Result<()> {
        let checked = self.sink.shutdown.run_until_cancelled(self.source.check_unfinished()).await;
        for error in checked.ok_or(Interrupted)?? {
            self.fail(error)?;
        }
        Ok(())
    }

    /// Returns whether the member has no partitions and waits for some.
    fn is_unassigned(&self) -> bool {
        self.source.is_awaiting_assignment()
            && self.sink.membership.as_ref().is_some_and(|membership| membership.owned.is_empty())
    }

    /// Fails if a run with an end has failed to join the group for `default.api.timeout.ms`.
    pub fn check_join(&self) -> anyhow::Result<()> {
        let consumer = &self.source.consumer;
        let timeout = consumer.client().config().api_timeout;
        match consumer.coordinator_error() {
            Some((age, error)) if self.source.has_end() && age >= timeout => {
                Err(cannot_join(error))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Holds back `--timeout` while the member waits for an assignment, and explains a long wait.
    /// Fails if the group cannot be joined.
    pub fn check_assignment_wait(&mut self) -> anyhow::Result<()> {
        if !self.is_unassigned() {
            self.unassigned_since = Instant::now();
            return Ok(());
        }
        self.check_join()?;
        // The default API timeout is longer than the session timeout of a dead member (45 s), which
        // can delay a rebalance.
        let consumer = &self.source.consumer;
        let waited = self.unassigned_since.elapsed();
        if consumer.unreachable().is_some() || waited >= consumer.client().config().api_timeout {
            return Ok(());
        }
        self.last_record = Instant::now();
        if !self.has_reported_rebalance && waited >= NOTICE_AFTER {
            self.has_reported_rebalance = true;
            let reason = consumer.coordinator_error().map(|(_, error)| error.to_string());
            self.sink.out.info(format!(
                "waiting for a partition assignment: {}",
                reason.as_deref().unwrap_or(SLOW_REBALANCE_HINT)
            ));
        }
        Ok(())
    }

    /// Explains a wait for an open transaction, and fails once it has lasted too long.
    pub fn check_transaction_wait(&mut self) -> anyhow::Result<()> {
        Ok(self.source.check_transactions(self.last_record.elapsed())?)
    }

    pub fn has_timed_out(&self) -> bool {
        self.sink.options.timeout.is_some_and(|timeout| self.last_record.elapsed() >= timeout)
    }

    /// Returns the result after `--timeout`. Follow mode succeeds if it has caught up. A run with
    /// `-c` or an end fails, because its output is incomplete.
    pub fn timed_out(&self) -> anyhow::Result<()> {
        let consumer = &self.source.consumer;
        if self.is_unassigned() {
            let message = "timed out waiting for a partition assignment (--timeout)";
            return Err(match consumer.coordinator_error() {
                Some((_, error)) => cannot_join(error),
                None => Failure::failed(Code::Timeout, message).hint(SLOW_REBALANCE_HINT).into(),
            });
        }

        let printed = self.sink.records_count();
        let message = match self.sink.options.count {
            Some(count) => format!("timed out after {printed} of {count} records (--timeout)"),
            None if self.source.has_end() => format!(
                "timed out before the end (--timeout), after {}",
                count_of(printed, "record")
            ),
            None => {
                // An outage is not idle time.
                let mut errors =
                    self.source.open().iter().filter_map(|tp| consumer.fetch_error(tp));
                let cause = consumer.unreachable().or_else(|| errors.next());
                let cause = cause.map(|error| error.to_string()).or(STATUS.outage(Side::Source));
                if let Some(cause) = cause {
                    let message = format!("timed out during an outage (--timeout): {cause}");
                    return Err(Failure::failed(Code::Timeout, message).into());
                }
                let has_more = |tp: &&TopicPartition| {
                    consumer
                        .position(tp)
                        .is_some_and(|at| Some(at) < consumer.cached_end_offset(tp))
                };
                // Throttling counts as a stall. Records that a filter drops do not, and more of
                // them may be in flight right now.
                let timeout = self.sink.options.timeout.unwrap_or(Duration::MAX);
                let is_stalled = self.last_fetch.elapsed() >= timeout / 2;
                match consumer.assignment().iter().find(has_more) {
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

fn cannot_join(error: ClientError) -> anyhow::Error {
    anyhow::Error::from(error).context("cannot join the group")
}
