//! `klog consume`: prints records to stdout, up to an end or indefinitely (follow mode).
//!
//! `Consumer (prefetches) → Printer (filters, formats) → TrackedStdout (knows what was read) →
//! Committer (in a group)`

mod backlog;
mod command;
mod committer;
pub mod decoding;
mod emit;
mod follow;
mod group;
mod key_offsets;
mod last_per_key;
mod merge;
mod options;
mod owned_record;
mod parallel;
mod plan;
mod printer;
mod share;
mod stdout;
mod tail;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use klog::client::{
    ClientError, Consumer, ErrorCode, Event, Fetched, GroupProtocol, OffsetReset, Topics,
    try_concurrently,
};
use klog::toolkit::format::offset_expr::{OffsetExpr, OffsetRange};
use klog::toolkit::format::time::now_ms;
use klog::toolkit::offsets::{self, NO_LEADER_TIMEOUT};
use klog::types::{Offset, TopicId, TopicName, TopicPartition};

use crate::cmd::topic;
use crate::context::Context;
use crate::error::{self, FAILED, Failure, SilentExit};
use crate::output::report::count_of;
use crate::output::{self, Output, Unit};
use crate::process::signals::Shutdown;
use crate::session::{self, CommandProperties, Session};
use backlog::Backlog;
use command::ConsumeArgs;
pub use command::command;
use committer::Committer;
use follow::{PartitionWatcher, StallDetector, Subscription};
use merge::Merge;
use options::Options;
use plan::Plan;
use printer::Printer;
use stdout::{FlushUntil, TrackedStdout, UNMEASURABLE};
use tail::TailSearch;

/// Default client properties: commit every second, and find new partitions quickly.
const DEFAULTS: &[(&str, &str)] = &[
    ("enable.auto.commit", "true"),
    ("auto.commit.interval.ms", "1000"),
    ("metadata.max.age.ms", "5000"),
];
/// Fetch records as soon as there are any.
const FETCH_MIN_BYTES: (&str, &str) = ("fetch.min.bytes", "1");
const POLL_TIMEOUT: Duration = Duration::from_millis(200);
/// How long a wait may last before klog prints the reason.
const NOTICE_AFTER: Duration = Duration::from_secs(5);
const SLOW_REBALANCE_HINT: &str =
    "the rebalance may be waiting for a dead member (see 'klog group describe')";

fn run(args: ConsumeArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let share = share::ShareOptions::new(&args, &ctx.connection)?;
    let mut options = Options::new(&args, ctx)?;
    if let Some(share) = share {
        share.adapt(&args, &mut options);
        return share::run(&share, &options, ctx);
    }
    // With an explicit start, or with an end and no group, a missing or deleted offset must not
    // reset to the log end.
    let resets_to_earliest = options.range.from.is_some_and(|from| from != OffsetExpr::Stored)
        || options.group.is_none()
            && (options.exit || options.range.to.is_some() || options.tail.is_some());
    let required: Vec<_> = [FETCH_MIN_BYTES]
        .into_iter()
        .chain(resets_to_earliest.then_some(("auto.offset.reset", "earliest")))
        .collect();
    let mut config =
        session::config_with(ctx, CommandProperties { defaults: DEFAULTS, required: &required })?;
    for (key, value) in &options.properties {
        config.client.set(key, value)?;
    }
    if options.group.is_none() && config.client.consumer.group_id.is_some() {
        return Err(Failure::usage("cannot join a group through the group.id property")
            .hint("use -g GROUP")
            .into());
    }
    let session = Session::open_parallel(config)?;
    let backlog =
        options.backlog.as_deref().map(|group| Backlog::fetch(&session, group)).transpose()?;
    let topics = match &backlog {
        Some(backlog) if options.topics.is_empty() => backlog.topics(&session)?,
        Some(_) | None => topics(&session, &options)?,
    };
    let mut plan = match options.tail {
        Some(_) => Plan::default(),
        None => Plan::new(&session, &options, &topics, backlog.as_ref(), out)?,
    };
    let failed = !plan.errors.is_empty();
    plan.errors.iter().for_each(|error| report_partition_error(error, out));
    if options.count == Some(0) || options.tail.is_none() && plan.is_done() {
        return if failed { Err(SilentExit(FAILED).into()) } else { Ok(()) };
    }
    let search = options
        .tail
        .map(|count| TailSearch::new(&session, &options, &topics, count))
        .transpose()?;
    let leaderless = if plan.has_end() {
        BTreeSet::new()
    } else {
        warn_leaderless(&session, &topics, &options, out)
    };
    // Nothing was consumed before this point, so a signal could terminate the process at once.
    let mut reader = Reader {
        printer: Printer::new(&options, out.headers),
        formatters: Vec::new(),
        merge: options.merges_by_time.then(Merge::default),
        stdout: TrackedStdout::open(options.group.is_some())?,
        shutdown: Shutdown::install(out)?,
        consumer: session.enter(|| Consumer::new(&session.client)),
        in_group: options.group.is_some(),
        owned: BTreeSet::new(),
        first_ends: BTreeMap::new(),
        resume_notice: options
            .group
            .clone()
            .filter(|_| options.range.from.is_some_and(|expr| expr != OffsetExpr::Stored)),
        committer: Committer::new(&session.client.config().consumer, out),
        reported_topic_ids: BTreeMap::new(),
        watcher: None,
        stalls: StallDetector::new(leaderless),
        failed,
        out,
    };
    if reader.in_group && !reader.stdout.is_measurable() {
        out.warn(format!("the last 1 MiB of output will not be committed: {UNMEASURABLE}"));
    }
    reader.consumer.show_control(options.control);
    let outcome = session.block_on(async {
        if options.last_per_key {
            return reader.last_per_key(&plan, &options).await;
        }
        if let Some(search) = search {
            let Some(after) = reader.tail(search, &options).await? else {
                return Ok(reader.outcome());
            };
            plan = after;
        }
        // In a group, new partitions arrive through the assignment.
        if options.group.is_none() && !plan.has_end() {
            reader.watcher = Some(PartitionWatcher::new(
                &session.client,
                options.subscription.clone(),
                options.partitions.clone(),
            ));
        }
        reader.consume(&options, &topics, &mut plan).await
    });
    let is_bounded = options.exit || plan.has_end() || options.count.is_some();
    // Race: Ctrl-C also ends the reader of a pipeline, so a write may fail before the signal is
    // checked. That is not a success.
    let is_interrupted = |error: &anyhow::Error| {
        error.is::<Interrupted>()
            || (error::is_broken_pipe(error) && reader.shutdown.is_requested())
    };
    let outcome = outcome.or_else(|error| {
        if is_interrupted(&error) { reader.interrupted(is_bounded) } else { Err(error) }
    });
    match session.block_on(reader.close(outcome))? {
        Outcome::PartlyFailed => Err(SilentExit(FAILED).into()),
        Outcome::Done => Ok(()),
    }
}

/// Returns the topics to consume. Patterns select from the topics that exist now.
fn topics(session: &Session, options: &Options) -> anyhow::Result<Vec<TopicName>> {
    let patterns = match &options.subscription {
        Subscription::Named(names) => {
            session.block_on(try_concurrently(
                names.iter().map(|name| session.client.refresh_topic(name, false)),
            ))?;
            return Ok(names.clone());
        }
        Subscription::Patterns(patterns) => patterns,
    };
    let cluster = session.block_on(session.client.metadata(Topics::All))?;
    let found: Vec<TopicName> =
        options.subscription.select(&cluster).into_iter().map(|topic| topic.name.clone()).collect();
    if found.is_empty() && options.group.is_none() {
        let failure = Failure::failed(
            "unknown_topic",
            format!("no topic matches '{}'", options.topics.join("', '")),
        );
        return Err(failure.hint("see 'klog topic list'").into());
    }
    topic::check_patterns(&cluster, patterns, options.range.to.is_none(), session.out)?;
    Ok(found)
}

/// Returns the partitions to consume. A named topic must have all partitions of `-p`. With
/// patterns, one match is enough.
fn partitions(
    session: &Session,
    options: &Options,
    topics: &[TopicName],
) -> anyhow::Result<Vec<TopicPartition>> {
    let named = options.partitions.as_ref().filter(|_| !options.regex);
    let mut tps = session
        .block_on(try_concurrently(
            topics
                .iter()
                .map(|topic| offsets::list_partitions(&session.client, topic.as_str(), named)),
        ))?
        .concat();
    if let Some(selected) = &options.partitions {
        tps.retain(|tp| selected.contains(&tp.partition.get()));
        if tps.is_empty() {
            let message = format!(
                "no topic matching '{}' has any of the requested partitions",
                options.topics.join("', '")
            );
            return Err(Failure::failed("unknown_partition", message).into());
        }
    }
    Ok(tps)
}

fn report_partition_error(error: &ClientError, out: Output) {
    out.error(&error::from_client(error, error.to_string()));
}

/// Warns about partitions without a leader, which follow mode waits for. Returns those partitions.
fn warn_leaderless(
    session: &Session,
    topics: &[TopicName],
    options: &Options,
    out: Output,
) -> BTreeSet<TopicPartition> {
    let cluster = session.client.cluster();
    let mut reported = BTreeSet::new();
    let is_selected = |index: i32| {
        options.partitions.as_ref().is_none_or(|partitions| partitions.contains(&index))
    };
    for topic in topics.iter().filter_map(|name| cluster.topics.get(name)) {
        for partition in topic
            .partitions
            .iter()
            .filter(|partition| partition.leader.is_none() && is_selected(partition.index.get()))
        {
            let tp = topic.tp(partition);
            out.warn(format!("{tp} has no leader; waiting for one"));
            reported.insert(tp);
        }
    }
    reported
}

/// A signal ended the run.
#[derive(Debug, thiserror::Error)]
#[error("interrupted")]
struct Interrupted;

enum Outcome {
    Done,
    /// Some partitions failed, and their errors are already printed.
    PartlyFailed,
}

/// The state of a run without `--share`.
struct Reader<'a> {
    printer: Printer<'a>,
    /// A printer for each thread that formats records. They are kept for the schemas that they have
    /// fetched.
    formatters: Vec<Printer<'a>>,
    stdout: TrackedStdout,
    shutdown: Shutdown,
    consumer: Consumer,
    /// Set with `--order time`.
    merge: Option<Merge>,
    in_group: bool,
    /// The partitions that the group assigned. The consumer lists revoked partitions until the next
    /// poll, even if another member already has them.
    owned: BTreeSet<TopicPartition>,
    /// The end offset of each partition at its first fetch.
    first_ends: BTreeMap<TopicPartition, Offset>,
    /// The group's name, until klog has printed the notice that committed offsets override `-o`.
    resume_notice: Option<String>,
    committer: Committer,
    /// The last id of each topic that was reported as recreated.
    reported_topic_ids: BTreeMap<TopicName, Option<TopicId>>,
    /// Set in follow mode without a group.
    watcher: Option<PartitionWatcher>,
    stalls: StallDetector,
    failed: bool,
    out: Output,
}

/// The timers and notices of the poll loop.
struct WaitState {
    /// The start of the idle time that `--timeout` limits.
    last_record: Instant,
    last_fetch: Instant,
    unassigned_since: Instant,
    has_reported_rebalance: bool,
    /// Whether no broker was reachable at the last empty poll.
    is_disconnected: bool,
    /// The connection errors of the current outage that already had a warning.
    reported_errors: BTreeSet<String>,
}

impl Reader<'_> {
    async fn consume(
        &mut self,
        options: &Options,
        topics: &[TopicName],
        plan: &mut Plan,
    ) -> anyhow::Result<Outcome> {
        if self.in_group {
            self.subscribe(options, topics).await?;
        } else {
            self.consumer.assign_more(&plan.positions(), &plan.metadata).await?;
            plan.unresolved().for_each(|tp| self.consumer.pause(tp));
        }
        // Follow mode waits for leaders indefinitely.
        self.consumer.set_retry_timeout(plan.has_end().then_some(NO_LEADER_TIMEOUT));
        let mut progress = self.out.progress("consumed", plan.total(), Unit::Records);
        if !plan.has_end() || !output::is_stdout_redirected() {
            progress.clear();
        }
        let now = Instant::now();
        let mut waits = WaitState {
            last_record: now,
            last_fetch: now,
            unassigned_since: now,
            has_reported_rebalance: false,
            is_disconnected: false,
            reported_errors: BTreeSet::new(),
        };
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
                    let restarts_timeout = match &event {
                        Event::Records(fetched) => {
                            waits.last_fetch = Instant::now();
                            self.is_backlog(fetched)
                        }
                        // Time spent fetching the committed offsets does not count towards
                        // `--timeout`.
                        Event::Assigned(partitions) => !partitions.is_empty(),
                        Event::Revoked(_)
                        | Event::Lost(_)
                        | Event::Remade(_)
                        | Event::Failed { .. } => false,
                    };
                    let count_reached = self.on_event(event, options, plan).await?;
                    if restarts_timeout {
                        waits.last_record = Instant::now();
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
            let has_timed_out =
                options.timeout.is_some_and(|timeout| waits.last_record.elapsed() >= timeout);
            if has_timed_out && !count_reached && !plan.is_done() && !has_buffered() {
                count_reached = self.emit_merged(options.count, plan, true)?;
                return if count_reached {
                    Ok(self.outcome())
                } else {
                    self.timed_out(options, plan, waits.last_fetch)
                };
            }
            self.commit_if_due()?;
            self.follow_changes(plan).await?;
        }
        if !count_reached && plan.is_done() {
            self.emit_merged(options.count, plan, true)?;
            self.shutdown
                .clone()
                .run_until_requested(self.check_unfinished(plan))
                .await
                .ok_or(Interrupted)??;
        }
        progress.clear();
        if count_reached || plan.is_done() { Ok(self.outcome()) } else { Err(Interrupted.into()) }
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
            plan.truncate_ends(
                offsets::truncated_ends(&self.out, &self.consumer, plan.existing_ends()).await,
            );
        }
        let count_reached = self.on_idle(options.count, plan, has_waited)?;
        // Time spent on a slow reader does not count towards `--timeout`.
        waits.last_record += started.elapsed();
        let unreachable = self.consumer.unreachable();
        waits.is_disconnected = unreachable.is_some();
        // A broker that comes back can fail for a new reason, such as its certificate, so report
        // each distinct error.
        match unreachable.filter(|_| !plan.has_end()) {
            Some(error) if waits.reported_errors.insert(error.to_string()) => {
                self.out.warn(format!("{error}; waiting for a broker"))
            }
            Some(_) => (),
            None => waits.reported_errors.clear(),
        }
        Ok(count_reached)
    }

    /// Holds back `--timeout` while the member waits for an assignment, and explains a long wait.
    /// Fails if the group cannot be joined.
    fn check_assignment_wait(&self, plan: &Plan, waits: &mut WaitState) -> anyhow::Result<()> {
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

    /// Returns whether the partition has more records that already existed at its first fetch.
    /// `--timeout` does not run during this backlog, because a filter may match any of them.
    fn is_backlog(&mut self, fetched: &Fetched) -> bool {
        fetched.end().is_some_and(|end| {
            fetched.next_offset() < *self.first_ends.entry(fetched.tp().clone()).or_insert(end)
        })
    }

    /// Returns the result after a signal. A bounded run fails, so that partial output is not
    /// mistaken for complete.
    fn interrupted(&self, is_bounded: bool) -> anyhow::Result<Outcome> {
        let records = count_of(self.printer.printed, "record");
        if is_bounded {
            Err(Failure::interrupted(format!("interrupted before the end, after {records}")).into())
        } else {
            Ok(self.outcome())
        }
    }

    fn outcome(&self) -> Outcome {
        if self.failed { Outcome::PartlyFailed } else { Outcome::Done }
    }

    /// Returns whether `-c` is reached.
    async fn on_event(
        &mut self,
        event: Event,
        options: &Options,
        plan: &mut Plan,
    ) -> anyhow::Result<bool> {
        if let Event::Records(fetched) = &event {
            if self.owned.contains(fetched.tp()) {
                self.stdout.set_start(fetched.tp(), fetched.from_offset());
            }
            // Prefetched records still arrive after a partition is finished. They are not printed,
            // so they must not advance its position.
            if plan.has_end() && !plan.open().contains(fetched.tp()) {
                self.consumer.pause(fetched.tp());
                return Ok(false);
            }
            offsets::warn_discontinuity(&self.out, fetched, plan.end(fetched.tp()));
            if let Some(rewound) = fetched.rewound() {
                self.stdout.rewind(fetched.tp(), rewound.start);
                // The committed offset may be reached again with another leader epoch, and must
                // then be committed again.
                self.committer.forget(fetched.tp());
            }
        }
        match event {
            Event::Records(fetched) if self.merge.is_some() => {
                return self.buffer_for_merge(&fetched, options.count, plan);
            }
            Event::Records(fetched) => return self.print(&fetched, options.count, plan),
            Event::Assigned(partitions) => {
                let retry_for = if plan.has_end() {
                    Duration::ZERO
                } else {
                    options.timeout.unwrap_or(Duration::MAX)
                };
                self.shutdown
                    .clone()
                    .run_until_requested(self.assigned(&partitions, plan, retry_for))
                    .await
                    .unwrap_or(Ok(()))?;
            }
            Event::Revoked(partitions) => {
                self.flush_stdout(FlushUntil::Read)?;
                let positions = self.positions();
                let result = self
                    .shutdown
                    .clone()
                    .run_until_requested(self.committer.commit_and_wait(&self.consumer, positions))
                    .await;
                // After a signal, the final commit covers these partitions. They stay assigned,
                // because there is no further poll.
                let Some(retriable_error) = result.transpose()? else { return Ok(false) };
                if self.committer.take_evicted() {
                    self.warn_evicted();
                } else if let Some(error) = retriable_error.filter(|_| self.printer.printed > 0) {
                    self.out.warn(format!(
                        "the offset commit before a rebalance was not confirmed, so records may \
                         be redelivered: {error}"
                    ));
                }
                let is_classic = self.consumer.client().config().consumer.group_protocol
                    == GroupProtocol::Classic;
                self.drop_partitions(
                    &partitions,
                    plan,
                    is_classic || partitions.len() == self.consumer.assignment().len(),
                );
                if !plan.has_end() {
                    tokio::spawn(
                        group::warn_deleted_topics(
                            self.consumer.client().clone(),
                            partitions,
                            self.out,
                        )
                        .boxed(),
                    );
                }
            }
            Event::Lost(partitions) => {
                self.warn_evicted();
                self.drop_partitions(&partitions, plan, self.consumer.assignment().is_empty());
            }
            Event::Remade(partitions) => self.on_recreated(&partitions, plan)?,
            Event::Failed { tp, error } => self.fail(&tp, error, plan)?,
        }
        Ok(false)
    }

    /// Drops all state about the position in `tp`.
    fn forget(&mut self, tp: &TopicPartition, plan: &mut Plan) {
        self.first_ends.remove(tp);
        self.stdout.forget(tp);
        self.committer.forget(tp);
        if self.merge.as_mut().is_some_and(|merge| merge.forget(tp)) {
            plan.reopen(tp);
        }
    }

    /// Handles partitions whose topic was deleted and recreated. Follow mode consumes the new
    /// topic. A run with an end fails, because its end offsets belong to the old topic.
    fn on_recreated(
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
                    self.fail(tp, ClientError::Remade { tp: tp.clone() }, plan)?;
                }
            }
        }
        if !plan.has_end() {
            self.report_recreated(partitions.iter());
        }
        Ok(())
    }

    fn report_recreated<'a>(&mut self, partitions: impl Iterator<Item = &'a TopicPartition>) {
        for tp in partitions {
            let id = self.consumer.topic_id(tp);
            if self.reported_topic_ids.insert(tp.topic.clone(), id) != Some(id) {
                self.out.info(format!(
                    "topic '{}' was deleted and recreated; reading it from the beginning",
                    tp.topic
                ));
            }
        }
    }

    /// Reports that one partition cannot be consumed, and continues with the others.
    ///
    /// These errors end the whole run instead:
    /// - No broker is reachable.
    /// - The group has no offset and `auto.offset.reset` is `none`.
    /// - A group member in follow mode is denied access. It would keep the partition from
    ///   authorized members indefinitely.
    fn fail(
        &mut self,
        tp: &TopicPartition,
        error: ClientError,
        plan: &mut Plan,
    ) -> Result<(), ClientError> {
        let is_denied = matches!(error, ClientError::Login { .. })
            || error.code() == Some(ErrorCode::TopicAuthorizationFailed);
        let blocks_group = self.in_group && !plan.has_end() && is_denied;
        if blocks_group
            || matches!(error, ClientError::NoBroker { .. } | ClientError::NoOffset { .. })
        {
            return Err(error);
        }
        self.failed = true;
        if let (
            ClientError::UnknownTopic { .. } | ClientError::UnknownPartition { .. },
            Some(watcher),
        ) = (&error, &mut self.watcher)
        {
            watcher.mark_deleted(tp);
        }
        // Print the earlier records before the error. If this write fails, the next one reports it.
        let _ = self.flush_stdout(FlushUntil::Written);
        report_partition_error(&error, self.out);
        plan.remove(tp);
        Ok(())
    }

    /// Returns the result after `--timeout`. Follow mode succeeds. A run with `-c` or an end fails,
    /// because its output is incomplete.
    fn timed_out(
        &self,
        options: &Options,
        plan: &Plan,
        last_fetch: Instant,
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
        let printed = self.printer.printed;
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
                let is_stalled =
                    options.timeout.is_some_and(|timeout| last_fetch.elapsed() >= timeout / 2);
                if let Some(tp) =
                    self.consumer.assignment().iter().find(has_more).filter(|_| is_stalled)
                {
                    self.out.warn(format!(
                        "{tp} has more records, but fetching them timed out (--timeout)"
                    ));
                }
                return Ok(self.outcome());
            }
        };
        Err(Failure::failed("timeout", message).into())
    }

    /// Flushes stdout, commits what was read and leaves the group, whatever the outcome.
    async fn close(mut self, outcome: anyhow::Result<Outcome>) -> anyhow::Result<Outcome> {
        let drained = self
            .flush_stdout(FlushUntil::Read)
            .or_else(|error| if error.is::<Interrupted>() { Ok(()) } else { Err(error) });
        let flushed = drained.and(self.stdout.close().map_err(anyhow::Error::from));
        let committed = self.commit_final().await;
        // After an earlier failure, a second message about the coordinator adds nothing.
        if let (Err(error), Ok(_), Ok(())) = (self.consumer.close().await, &outcome, &committed) {
            self.out.warn(format!(
                "cannot leave the group, which may wait for this member until session.timeout.ms \
                 expires: {error}"
            ));
        }
        self.out.debug(count_of(self.printer.printed, "record"));
        match outcome.and_then(|outcome| flushed.map(|()| outcome)) {
            // A broken pipe is not a failure, but it must not hide one.
            Err(error) if error::is_broken_pipe(&error) && self.failed => {
                committed.and(Ok(Outcome::PartlyFailed))
            }
            Err(error) if error::is_broken_pipe(&error) => committed.and(Err(error)),
            Err(error) => Err(error),
            Ok(outcome) => committed.map(|()| outcome),
        }
    }
}

/// Returns the start offset from `-o`, or else from `auto.offset.reset`.
fn start_offset(range: OffsetRange, reset: OffsetReset, in_group: bool) -> OffsetExpr {
    match (range.from, reset) {
        (Some(expr), _) if expr != OffsetExpr::Stored => expr,
        (_, OffsetReset::Earliest) => OffsetExpr::Start,
        (_, OffsetReset::Latest) => OffsetExpr::End,
        (_, OffsetReset::ByDuration(age)) => OffsetExpr::Time(
            now_ms().saturating_sub(i64::try_from(age.as_millis()).unwrap_or(i64::MAX)),
        ),
        // Only a group can lack a committed offset.
        (_, OffsetReset::None) if in_group => OffsetExpr::Stored,
        (_, OffsetReset::None) => OffsetExpr::Start,
    }
}

/// Constructors for this module's tests.
#[cfg(test)]
mod sample {
    use klog::types::{Offset, PartitionIndex, TopicName, TopicPartition};

    pub fn tp(partition: i32) -> TopicPartition {
        TopicPartition {
            topic: TopicName::new("t").expect("a name"),
            partition: PartitionIndex::new(partition).expect("not negative"),
        }
    }

    pub fn offset(number: i64) -> Offset {
        Offset::new(number).expect("not negative")
    }
}
