//! Owns what printing and `--exec` share: the source, the group and its offsets, and `--timeout`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal as _};
use std::time::{Duration, Instant};

use klog::client::{ClientError, Consumer, ErrorCode, Fetched};
use klog::internal::records::jq::interrupt_long_evaluations;
use klog::internal::tools::read::source::{Plan, Resumed, Source, SourceEvent};
use klog::internal::tools::{CancellationToken, Side};
use klog::types::{Offset, TopicPartition};

use super::commits::Commits;
use super::membership::Membership;
use super::mode::Mode;
use super::options::Options;
use super::recipient::Recipient;
use super::stdout::TrackedStdout;
use crate::error::hints::shell_quote;
use crate::error::{self, Code, Failure};
use crate::output::report::count_of;
use crate::output::{Output, STATUS};
use crate::process::signals;
use crate::session::Session;

/// How long a member waits for an assignment before klog prints the reason.
const NOTICE_AFTER: Duration = Duration::from_secs(5);
/// The most partitions that a message names.
const NAMED_MAX: usize = 12;
const SLOW_REBALANCE_HINT: &str =
    "the rebalance may be waiting for a dead member (see 'klog group describe')";

/// The input of a run without `--share`. A loop takes its records, and passes them to a
/// [`Recipient`].
pub struct Reading<'a> {
    pub options: &'a Options,
    pub source: Source<'a>,
    /// Set with `-g`.
    pub membership: Option<Membership>,
    pub shutdown: CancellationToken,
    pub out: Output,
    /// Whether a part of the result is missing. The errors are already printed.
    pub is_incomplete: bool,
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

/// A signal ended the run.
#[derive(Debug, thiserror::Error)]
#[error("interrupted")]
pub struct Interrupted;

impl<'a> Reading<'a> {
    /// Installs the signal handlers, and creates a source without partitions.
    pub fn open(
        session: &'a Session,
        options: &'a Options,
        mode: &Mode,
    ) -> io::Result<Reading<'a>> {
        let membership = Membership::new(session, options, mode);
        let shutdown = signals::install_with(session.out, interrupt_long_evaluations)?;
        let mut consumer = session.enter(|| Consumer::new(&session.client));
        consumer.show_control(options.control);
        let now = Instant::now();
        Ok(Reading {
            options,
            source: Source::new(consumer, &session.out),
            membership,
            shutdown,
            out: session.out,
            is_incomplete: false,
            last_record: now,
            last_fetch: now,
            first_ends: BTreeMap::new(),
            unassigned_since: now,
            has_reported_rebalance: false,
            announced: None,
        })
    }

    /// Joins the group, or assigns the partitions of the plan. The timers start after that.
    pub async fn start(&mut self, plan: Plan) -> Result<(), ClientError> {
        let Reading { options, source, .. } = self;
        if self.membership.is_some() {
            source.join(plan, &options.subscription).await?;
        } else {
            if !plan.has_end() {
                let interval = source.client().config().metadata_age_max;
                source.follow(options.subscription.clone(), options.partitions.clone(), interval);
            }
            source.start(plan).await?;
        }
        let now = Instant::now();
        self.last_record = now;
        self.last_fetch = now;
        self.unassigned_since = now;
        Ok(())
    }

    /// Lends the group's offsets to the recipient.
    pub fn commits(&mut self) -> Commits<'_> {
        Commits::new(&self.source, self.membership.as_mut())
    }

    pub fn membership(&mut self) -> &mut Membership {
        self.membership.as_mut().expect("only a member gets the events of a group")
    }

    /// Returns whether the group has assigned `tp` to this member.
    pub fn owns(&self, tp: &TopicPartition) -> bool {
        self.membership.as_ref().is_some_and(|membership| membership.owned.contains(tp))
    }

    /// Does what an event requires apart from its records. The caller first drops the records that
    /// it holds of partitions which are assigned, revoked, lost or recreated, and commits before a
    /// revocation.
    pub async fn on_event(
        &mut self,
        event: SourceEvent,
        recipient: &mut dyn Recipient,
    ) -> anyhow::Result<()> {
        match event {
            SourceEvent::Records { fetched, .. } => self.on_fetch(&fetched),
            SourceEvent::Gap { error, .. } => self.report_incomplete(&error.into(), recipient),
            SourceEvent::Truncated { .. } | SourceEvent::Added(_) => {}
            SourceEvent::Recreated(partitions) => {
                for tp in &partitions {
                    self.forget(tp, self.source.has_end());
                    if !self.source.has_end() {
                        self.rewind(tp, Offset::ZERO);
                    }
                }
            }
            SourceEvent::Failed {
                error: ClientError::TopicRecreated { .. },
                was_finished: true,
                ..
            } => {}
            SourceEvent::Failed { error, .. } => self.fail(error, recipient)?,
            SourceEvent::Assigned(partitions) => {
                self.on_assigned(&partitions, recipient).await?;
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
            self.rewind(tp, rewound.start);
            // The committed offset may be reached again with another leader epoch, and must then be
            // committed again.
            if let Some(membership) = &mut self.membership {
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
        first_ends.any(|(tp, end)| self.source.fetch_position(tp).is_some_and(|at| at < *end))
    }

    /// Lets the group commit positions that have advanced without a record, or the next member
    /// would reset to a different offset. The caller still holds records of the `unfinished`.
    pub fn commit_idle_positions(
        &mut self,
        unfinished: &BTreeSet<TopicPartition>,
        stdout: &mut TrackedStdout,
    ) {
        let Some(membership) = &mut self.membership else { return };
        membership.offsets.advance(stdout.read());
        for (tp, committable) in membership.offsets.positions() {
            let next = self.source.position(&tp).filter(|next| committable < *next);
            if let Some(next) = next
                && !unfinished.contains(&tp)
            {
                let index = membership.offsets.index(&tp);
                membership.offsets.add(index, next, stdout.total_len());
            }
        }
    }

    async fn on_assigned(
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
        recipient: &mut dyn Recipient,
    ) -> anyhow::Result<()> {
        let retry_for = match self.options.timeout {
            _ if self.source.has_end() => Duration::ZERO,
            timeout => timeout.unwrap_or(Duration::MAX),
        };
        let resuming = self.source.resume(partitions, retry_for);
        let Some(resumed) = self.shutdown.run_until_cancelled(resuming).await else {
            return Ok(());
        };
        let Resumed { partitions, restarted } = resumed?;
        for tp in &restarted {
            self.rewind(tp, Offset::ZERO);
        }
        if partitions.is_empty() {
            return Ok(());
        }

        let mut resume_notice = self.membership().resume_notice.take();
        for (tp, committed) in partitions {
            if let Some(committed) = committed {
                if let Some(group) = resume_notice.take() {
                    self.out.info(format!(
                        "resuming group '{group}' from its committed offsets (-o applies only to \
                         partitions without one); to reset them, run: klog group reset {} --to WHERE",
                        shell_quote(&group)
                    ));
                }
                self.membership().committer.set_committed(&tp, committed);
                recipient.resume(&tp);
            }
            self.membership().owned.insert(tp);
        }
        // Time spent fetching the committed offsets does not count towards `--timeout`.
        self.last_record = Instant::now();
        Ok(())
    }

    /// Tells a user at a terminal what the member reads, because it may stay blank.
    fn announce_assignment(&mut self) {
        let Some(Membership { owned, runs_commands, .. }) = &self.membership else { return };
        let is_watched = !runs_commands && self.out.shows_progress() && io::stdout().is_terminal();
        if !is_watched || self.announced.as_ref() == Some(owned) {
            return;
        }
        let named = Vec::from_iter(owned.iter().take(NAMED_MAX).map(ToString::to_string));
        self.out.info(match owned.len() - named.len() {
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
        if let Some(membership) = &mut self.membership {
            membership.offsets.forget(tp);
            membership.committer.forget(tp);
            if disowns {
                membership.owned.remove(tp);
            }
        }
    }

    /// Keeps a group from committing an offset past `end`, where the log was truncated.
    fn rewind(&mut self, tp: &TopicPartition, end: Offset) {
        if let Some(membership) = &mut self.membership {
            membership.offsets.rewind(tp, end);
        }
    }

    /// Prints why a part of the result is missing. The run continues, and exits with 1.
    pub fn report_incomplete(&mut self, failure: &Failure, recipient: &mut dyn Recipient) {
        self.is_incomplete = true;
        // Print the earlier records before the error. If this write fails, the next one reports it.
        let _ = recipient.write_pending(&mut self.commits());
        self.out.error(failure);
    }

    /// Reports that one partition cannot be consumed. Returns the error instead if no broker is
    /// reachable, or if the group has no offset and `auto.offset.reset` is `none`.
    pub fn fail(
        &mut self,
        error: ClientError,
        recipient: &mut dyn Recipient,
    ) -> Result<(), ClientError> {
        if matches!(error, ClientError::NoBroker { .. } | ClientError::NoOffset { .. }) {
            return Err(error);
        }
        // A member in follow mode would keep the partition from authorized members indefinitely.
        let is_denied = matches!(error, ClientError::Login { .. })
            || error.code() == Some(ErrorCode::TopicAuthorizationFailed);
        if is_denied && self.membership.is_some() && !self.source.has_end() {
            return Err(error);
        }
        self.report_incomplete(&error::from_client(&error, error.to_string()), recipient);
        Ok(())
    }

    /// Reports the topics that were deleted or recreated before their end. Call it at the end.
    pub async fn finish(&mut self, recipient: &mut dyn Recipient) -> anyhow::Result<()> {
        let checked = self.shutdown.run_until_cancelled(self.source.check_unfinished()).await;
        for error in checked.ok_or(Interrupted)?? {
            self.fail(error, recipient)?;
        }
        Ok(())
    }

    /// Returns whether the member has no partitions and waits for some.
    fn is_unassigned(&self) -> bool {
        self.source.is_awaiting_assignment()
            && self.membership.as_ref().is_some_and(|membership| membership.owned.is_empty())
    }

    /// Fails if a run with an end has failed to join the group for `default.api.timeout.ms`.
    pub fn check_join(&self) -> anyhow::Result<()> {
        let timeout = self.source.client().config().api_timeout;
        match self.source.coordinator_error() {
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
        let waited = self.unassigned_since.elapsed();
        if self.source.is_unreachable() || waited >= self.source.client().config().api_timeout {
            return Ok(());
        }
        self.last_record = Instant::now();
        if !self.has_reported_rebalance && waited >= NOTICE_AFTER {
            self.has_reported_rebalance = true;
            let reason = self.source.coordinator_error().map(|(_, error)| error.to_string());
            self.out.info(format!(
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
        self.options.timeout.is_some_and(|timeout| self.last_record.elapsed() >= timeout)
    }

    /// Returns the result after `--timeout`. Follow mode succeeds if it has caught up. A run with
    /// `-c` or an end fails, because its output is incomplete.
    pub fn timed_out(&self, recipient: &dyn Recipient) -> anyhow::Result<()> {
        if self.is_unassigned() {
            let message = "timed out waiting for a partition assignment (--timeout)";
            return Err(match self.source.coordinator_error() {
                Some((_, error)) => cannot_join(error),
                None => Failure::failed(Code::Timeout, message).hint(SLOW_REBALANCE_HINT).into(),
            });
        }

        let printed = recipient.records_count();
        let message = match self.options.count {
            Some(count) => format!("timed out after {printed} of {count} records (--timeout)"),
            None if self.source.has_end() => format!(
                "timed out before the end (--timeout), after {}",
                count_of(printed, "record")
            ),
            None => {
                // An outage is not idle time.
                let cause = self.source.outage_cause();
                let cause = cause.map(|error| error.to_string()).or(STATUS.outage(Side::Source));
                if let Some(cause) = cause {
                    let message = format!("timed out during an outage (--timeout): {cause}");
                    return Err(Failure::failed(Code::Timeout, message).into());
                }
                // Throttling counts as a stall. Records that a filter drops do not, and more of
                // them may be in flight right now.
                let timeout = self.options.timeout.unwrap_or(Duration::MAX);
                let is_stalled = self.last_fetch.elapsed() >= timeout / 2;
                match self.source.assignment().iter().find(|tp| self.source.has_more(tp)) {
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
