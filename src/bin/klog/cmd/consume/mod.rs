//! `klog consume`: what is fetched becomes bytes on stdout, up to an end or for ever.
//!
//! `Consumer (fetches ahead) → Printer (filters, formats) → Handed (stdout, and what of it was taken) → commits, in a group`

mod commits;
mod decoding;
mod ends;
mod handed;
mod held;
mod later;
mod member;
mod options;
mod printer;
mod records;
mod share;
mod tail;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use clap::ArgMatches;
use futures_util::FutureExt as _;
use klog::client::{ClientError, Consumer, ErrorCode, Event, Fetched, GroupProtocol, OffsetReset, Topics, try_together};
use klog::toolkit::format::offset_expr::{OffsetExpr, OffsetRange};
use klog::toolkit::format::time::now_ms;
use klog::toolkit::offsets::{self, NO_LEADER_TIMEOUT};
use klog::types::{Offset, TopicId, TopicName, TopicPartition};

use crate::cmd::topic;
use crate::exit::{self, FAILED, Failure, Silent};
use crate::flags::patterns;
use crate::output::report::count_of;
use crate::output::{self, Talk, Unit};
use crate::process::signals::Stop;
use crate::session::{self, Own, Session};
use commits::Commits;
use ends::Plan;
use handed::{Handed, Until};
use held::Merge;
use later::{Later, Silence, Wanted};
use options::Options;
use printer::Printer;
use tail::Windows;

/// What holds unless somebody sets it: positions wait a second to be committed, and who follows sees new partitions soon.
const DEFAULTS: &[(&str, &str)] = &[("enable.auto.commit", "true"), ("auto.commit.interval.ms", "1000"), ("metadata.max.age.ms", "5000")];
/// Records that are there come, however few.
const AT_ONCE: (&str, &str) = ("fetch.min.bytes", "1");
/// How long one wait for records lasts.
const POLL: Duration = Duration::from_millis(200);
/// When a person begins to wonder why nothing comes.
const TOLD_AFTER: Duration = Duration::from_secs(5);
/// Why a group may take long to let a member in.
const WAITS_FOR_ANOTHER: &str = "the rebalance may be waiting for a dead member (see 'klog group describe')";

/// Reads until there is a reason to stop.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let share = share::ShareOptions::read(matches)?;
    let options = Options::read(matches, talk)?;
    if let Some(share) = share {
        return share::run(matches, &share, options, talk);
    }
    // Who says where reading begins, or where it ends without a group, does not mean the end where records are gone or nothing is said.
    let is_placed = options.range.from.is_some_and(|from| from != OffsetExpr::Stored)
        || options.group.is_none() && (options.exit || options.range.to.is_some() || options.tail.is_some());
    let needs: Vec<_> = [AT_ONCE].into_iter().chain(is_placed.then_some(("auto.offset.reset", "earliest"))).collect();
    let mut target = session::config_with(matches, talk, Own { defaults: DEFAULTS, needs: &needs })?;
    for (key, value) in &options.properties {
        target.client.set(key, value)?;
    }
    if options.group.is_none() && target.client.consumer.group_id.is_some() {
        return Err(Failure::usage("cannot join a group through the group.id property").hint("use -g GROUP").into());
    }
    let session = Session::open_parallel(target)?;
    let wanted = wanted(&options)?;
    let topics = topics(&session, &options, &wanted, talk)?;
    let mut plan = match options.tail {
        Some(_) => Plan::default(),
        None => Plan::new(&session, &options, &topics, talk)?,
    };
    let failed = !plan.failed.is_empty();
    plan.failed.iter().for_each(tell);
    if options.count == Some(0) || options.tail.is_none() && plan.is_done() {
        return if failed { Err(Silent(FAILED).into()) } else { Ok(()) };
    }
    let windows = options.tail.map(|count| Windows::new(&session, &options, &topics, count)).transpose()?;
    let leaderless = if plan.has_end() { BTreeSet::new() } else { tell_leaderless(&session, &topics, &options, talk) };
    // Up to here nothing was read, so a signal ended the process at once.
    let mut reading = Reading {
        printer: Printer::new(&options, talk.headers),
        merge: options.by_time.then(Merge::default),
        out: Handed::stdout(options.group.is_some())?,
        stop: Stop::install(talk)?,
        consumer: session.enter(|| Consumer::new(&session.client)),
        in_group: options.group.is_some(),
        ours: BTreeSet::new(),
        first_ends: BTreeMap::new(),
        unheeded: options.group.clone().filter(|_| options.range.from.is_some_and(|edge| edge != OffsetExpr::Stored)),
        commits: Commits::new(&session.client.config().consumer, talk),
        told_remade: BTreeMap::new(),
        later: None,
        silence: Silence::new(leaderless),
        failed,
        talk,
    };
    reading.consumer.show_control(options.control);
    let ended = session.wait(async {
        if let Some(windows) = windows {
            let Some(after) = reading.tail(windows, &options).await? else { return Ok(reading.outcome()) };
            plan = after;
        }
        // The group says what its members read.
        if options.group.is_none() && !plan.has_end() {
            reading.later = Some(Later::new(&session.client, wanted, options.partitions.clone()));
        }
        reading.read(&options, &topics, &mut plan).await
    });
    let wants_all = options.exit || plan.has_end() || options.count.is_some();
    // Race: Ctrl-C also ends the reader of a pipeline, so a write may fail before the signal is checked. That is not a success.
    let is_interrupted = |error: &anyhow::Error| error.is::<Stopped>() || (exit::is_broken_pipe(error) && reading.stop.asked());
    let ended = ended.or_else(|error| if is_interrupted(&error) { reading.stopped(wants_all) } else { Err(error) });
    let ended = session.wait(reading.end(ended));
    match ended? {
        Ended::Failed => Err(Silent(FAILED).into()),
        Ended::Done => Ok(()),
    }
}

fn wanted(options: &Options) -> anyhow::Result<Wanted> {
    if options.regex {
        let named: Vec<&str> = options.topics.iter().map(String::as_str).collect();
        return Ok(Wanted::Fitting(patterns(&named)?.into_iter().map(|(_, pattern)| pattern).collect()));
    }
    let names = options.topics.iter().map(|topic| TopicName::new(topic).map_err(ClientError::from));
    Ok(Wanted::Named(names.collect::<Result<_, _>>()?))
}

/// The topics to read; with patterns, those that there are now.
fn topics(session: &Session, options: &Options, wanted: &Wanted, talk: Talk) -> anyhow::Result<Vec<TopicName>> {
    if let Wanted::Named(names) = wanted {
        session.wait(try_together(names.iter().map(|name| session.client.topic_now(name, false))))?;
        return Ok(names.clone());
    }
    let cluster = session.wait(session.client.metadata(Topics::All))?;
    let found: Vec<TopicName> = wanted.of(&cluster).into_iter().map(|topic| topic.name.clone()).collect();
    if found.is_empty() && options.group.is_none() {
        let failure = Failure::failed("unknown_topic", format!("no topic matches '{}'", options.topics.join("', '")));
        return Err(failure.hint("see 'klog topic list'").into());
    }
    let named: Vec<&str> = options.topics.iter().map(String::as_str).collect();
    topic::tell_unfound(&cluster, &patterns(&named)?, options.range.to.is_none(), talk)?;
    Ok(found)
}

/// What is read of these topics. A topic that is named has to have the partitions that are; of those that fit a pattern, one has to.
fn partitions(session: &Session, options: &Options, topics: &[TopicName]) -> anyhow::Result<Vec<TopicPartition>> {
    let named = options.partitions.as_ref().filter(|_| !options.regex);
    let mut tps =
        session.wait(try_together(topics.iter().map(|topic| offsets::list_partitions(&session.client, topic.as_str(), named))))?.concat();
    if let Some(wanted) = &options.partitions {
        tps.retain(|tp| wanted.contains(&tp.partition.get()));
        if tps.is_empty() {
            let message = format!("no topic matching '{}' has any of the requested partitions", options.topics.join("', '"));
            return Err(Failure::failed("unknown_partition", message).into());
        }
    }
    Ok(tps)
}

/// Why a partition is not read, or not any more.
fn tell(error: &ClientError) {
    output::failure(&exit::of_client(error, error.to_string()));
}

/// Whoever follows a topic waits for all of it: what cannot be read now is told, and read when it can be. Gives what was told.
fn tell_leaderless(session: &Session, topics: &[TopicName], options: &Options, talk: Talk) -> BTreeSet<TopicPartition> {
    let cluster = session.client.cluster();
    let mut told = BTreeSet::new();
    let wanted = |index: i32| options.partitions.as_ref().is_none_or(|partitions| partitions.contains(&index));
    for topic in topics.iter().filter_map(|name| cluster.topics.get(name)) {
        for partition in topic.partitions.iter().filter(|partition| partition.leader.is_none() && wanted(partition.index.get())) {
            let tp = topic.tp(partition);
            talk.warn(format!("{tp} has no leader; waiting for one"));
            told.insert(tp);
        }
    }
    told
}

/// A signal came: reading ends where it is.
#[derive(Debug, thiserror::Error)]
#[error("interrupted")]
struct Stopped;

enum Ended {
    Done,
    Failed,
}

struct Reading<'a> {
    printer: Printer<'a>,
    out: Handed,
    stop: Stop,
    consumer: Consumer,
    /// What waits for its turn where partitions are merged by time.
    merge: Option<Merge>,
    in_group: bool,
    /// What the group gave us. The consumer has what it takes away until the next poll, when others may have it.
    ours: BTreeSet<TopicPartition>,
    /// Where each partition ended when its first records came.
    first_ends: BTreeMap<TopicPartition, Offset>,
    /// The group, while somebody who gave a position has not heard whether it counts.
    unheeded: Option<String>,
    commits: Commits,
    /// The last topic of each name of which it was said that it is a new one.
    told_remade: BTreeMap<TopicName, Option<TopicId>>,
    /// Where what comes later is read, too.
    later: Option<Later>,
    silence: Silence,
    failed: bool,
    talk: Talk,
}

impl Reading<'_> {
    async fn read(&mut self, options: &Options, topics: &[TopicName], plan: &mut Plan) -> anyhow::Result<Ended> {
        if self.in_group {
            self.subscribe(options, topics).await?;
        } else {
            self.consumer.assign_more(&plan.positions(), &plan.as_of).await?;
            plan.unplaced().for_each(|tp| self.consumer.pause(tp));
        }
        // Whoever follows waits for as long as it takes.
        self.consumer.give_up_after(plan.has_end().then_some(NO_LEADER_TIMEOUT));
        let mut progress = self.talk.progress("consumed", plan.total(), Unit::Records);
        if !plan.has_end() || !output::is_out_of_sight() {
            progress.clear();
        }
        let (mut last_record, mut last_fetched) = (Instant::now(), Instant::now());
        let (mut outside_since, mut outside_told) = (last_record, false);
        let (mut cut_off, mut reasons_told) = (false, BTreeSet::new());
        // Records are written out when nothing more is at hand: never held back, never written one by one when many come.
        let mut idle = false;
        let mut full = false;
        while !self.stop.asked() && !full && !plan.is_done() {
            let wait = if idle { POLL } else { Duration::ZERO };
            let asked_at = Instant::now();
            let event = tokio::select! {
                event = self.consumer.poll(wait) => event?,
                () = self.stop.wait() => break,
            };
            if let Some(merge) = &mut self.merge {
                merge.waits(asked_at.elapsed());
            }
            let before = self.printer.printed;
            match event {
                None => {
                    let began = Instant::now();
                    if idle {
                        plan.cut(offsets::truncated_ends(&self.talk, &self.consumer, plan.ends_seen()).await);
                    }
                    full = self.idle(options.count, plan, idle)?;
                    // The time that a slow reader takes is no silence of the brokers.
                    last_record += began.elapsed();
                    let unreachable = self.consumer.unreachable();
                    cut_off = unreachable.is_some();
                    // One that is back may be out of reach for another reason, such as its certificate.
                    match unreachable.filter(|_| !plan.has_end()) {
                        Some(error) if reasons_told.insert(error.to_string()) => self.talk.warn(format!("{error}; waiting for a broker")),
                        Some(_) => (),
                        None => reasons_told.clear(),
                    }
                    idle = true;
                }
                Some(event) => {
                    idle = false;
                    if matches!(event, Event::Records(_)) {
                        last_fetched = Instant::now();
                    }
                    let is_backlog = matches!(&event, Event::Records(fetched) if self.is_backlog(fetched));
                    // The time that a group takes to tell its positions is no silence of the partitions.
                    let is_new = matches!(&event, Event::Assigned(partitions) if !partitions.is_empty());
                    full = self.on_event(event, options, plan).await?;
                    if is_backlog || is_new {
                        last_record = Instant::now();
                    }
                }
            }
            if before < self.printer.printed {
                last_record = Instant::now();
                progress.set(self.printer.printed);
            } else if self.out.reader_is_gone() {
                // The next write would say so, and may never come.
                return Err(io::Error::from(io::ErrorKind::BrokenPipe).into());
            }
            if !self.is_outside(plan) {
                outside_since = Instant::now();
            } else if let Some(error) = self.kept_out(plan) {
                return Err(anyhow::Error::from(error).context("cannot join the group"));
            } else if !cut_off && outside_since.elapsed() < self.consumer.client().config().api_timeout {
                // Nothing can come before the group has given us something, so that is not what --timeout is for. By default this
                // outlasts the session of a member that has died (45 s).
                last_record = Instant::now();
                if !outside_told && TOLD_AFTER <= outside_since.elapsed() {
                    outside_told = true;
                    let why = self.consumer.group_trouble().map(|(_, error)| error.to_string());
                    let why = why.as_deref().unwrap_or(WAITS_FOR_ANOTHER);
                    self.talk.note(format!("waiting for a partition assignment: {why}"));
                }
            }
            // Who follows would take what is held for all that there is.
            let holds = || !plan.has_end() && self.merge.as_ref().is_some_and(Merge::holds_records);
            if !full && !plan.is_done() && options.timeout.is_some_and(|timeout| timeout <= last_record.elapsed()) && !holds() {
                full = self.emit(options.count, plan, true)?;
                return if full { Ok(self.outcome()) } else { self.timed_out(options, plan, last_fetched) };
            }
            self.commit_if_due()?;
            self.catch_up(plan).await?;
        }
        if !full && plan.is_done() {
            self.emit(options.count, plan, true)?;
            self.stop.clone().unless_asked(self.check_unfinished(plan)).await.ok_or(Stopped)??;
        }
        progress.clear();
        if full || plan.is_done() { Ok(self.outcome()) } else { Err(Stopped.into()) }
    }

    /// Whether more follows of what a partition had when it was first heard of: what a filter looks for may lie there, however long that takes.
    fn is_backlog(&mut self, fetched: &Fetched) -> bool {
        fetched.end().is_some_and(|end| fetched.next_offset() < *self.first_ends.entry(fetched.tp().clone()).or_insert(end))
    }

    /// Whoever wanted all up to an end must not take what came before a signal for that.
    fn stopped(&self, wants_all: bool) -> anyhow::Result<Ended> {
        let came = count_of(self.printer.printed, "record");
        if wants_all { Err(Failure::interrupted(format!("interrupted before the end, after {came}")).into()) } else { Ok(self.outcome()) }
    }

    fn outcome(&self) -> Ended {
        if self.failed { Ended::Failed } else { Ended::Done }
    }

    async fn on_event(&mut self, event: Event, options: &Options, plan: &mut Plan) -> anyhow::Result<bool> {
        if let Event::Records(fetched) = &event {
            if self.ours.contains(fetched.tp()) {
                self.out.began(fetched.tp(), fetched.from_offset());
            }
            // What was read ahead still comes when a partition is done. It is not printed, so it must move no position.
            if plan.has_end() && !plan.open().contains(fetched.tp()) {
                self.consumer.pause(fetched.tp());
                return Ok(false);
            }
            offsets::warn_discontinuity(&self.talk, fetched, plan.end(fetched.tp()));
            if let Some(rewound) = fetched.rewound() {
                self.out.rewind(fetched.tp(), rewound.start);
                // The offset that the group has may be reached again, under another epoch.
                self.commits.forget(fetched.tp());
            }
        }
        match event {
            Event::Records(fetched) if self.merge.is_some() => return self.hold(&fetched, options.count, plan),
            Event::Records(fetched) => return self.print(&fetched, options.count, plan),
            Event::Assigned(partitions) => {
                let patience = if plan.has_end() { Duration::ZERO } else { options.timeout.unwrap_or(Duration::MAX) };
                self.stop.clone().unless_asked(self.assigned(&partitions, plan, patience)).await.unwrap_or(Ok(()))?;
            }
            Event::Revoked(partitions) => {
                self.hand_over(Until::Taken)?;
                let positions = self.positions();
                let settled = self.stop.clone().unless_asked(self.commits.settle(&self.consumer, positions)).await;
                // The last commit says it all: until the next poll, which never comes, the partitions are ours.
                let Some(refusal) = settled.transpose()? else { return Ok(false) };
                if self.commits.take_put_out() {
                    self.tell_put_out();
                } else if let Some(error) = refusal.filter(|_| 0 < self.printer.printed) {
                    self.talk
                        .warn(format!("the offset commit before a rebalance was not confirmed, so records may be redelivered: {error}"));
                }
                let is_classic = self.consumer.client().config().consumer.group_protocol == GroupProtocol::Classic;
                self.lose(&partitions, plan, is_classic || partitions.len() == self.consumer.assignment().len());
                if !plan.has_end() {
                    tokio::spawn(member::tell_deleted(self.consumer.client().clone(), partitions, self.talk).boxed());
                }
            }
            Event::Lost(partitions) => {
                self.tell_put_out();
                self.lose(&partitions, plan, self.consumer.assignment().is_empty());
            }
            Event::Remade(partitions) => self.remade(&partitions, plan)?,
            Event::Failed { tp, error } => self.fail(&tp, error, plan)?,
        }
        Ok(false)
    }

    /// Whatever is known of positions in a partition counts no more.
    fn forget(&mut self, tp: &TopicPartition, plan: &mut Plan) {
        self.first_ends.remove(tp);
        self.out.forget(tp);
        self.commits.forget(tp);
        if self.merge.as_mut().is_some_and(|merge| merge.forget(tp)) {
            plan.reopen(tp);
        }
    }

    /// These partitions are another topic's of the same name by now. Whoever follows reads that one; an end that was pinned in the old one
    /// means nothing in it.
    fn remade(&mut self, partitions: &BTreeSet<TopicPartition>, plan: &mut Plan) -> Result<(), ClientError> {
        for tp in partitions {
            self.forget(tp, plan);
            if plan.has_end() {
                self.ours.remove(tp);
                self.consumer.pause(tp);
                if plan.open().contains(tp) {
                    self.fail(tp, ClientError::Remade { tp: tp.clone() }, plan)?;
                }
            }
        }
        if !plan.has_end() {
            self.tell_remade(partitions.iter());
        }
        Ok(())
    }

    fn tell_remade<'a>(&mut self, partitions: impl Iterator<Item = &'a TopicPartition>) {
        for tp in partitions {
            let id = self.consumer.topic_id(tp);
            if self.told_remade.insert(tp.topic.clone(), id) != Some(id) {
                self.talk.note(format!("topic '{}' was deleted and recreated; reading it from the beginning", tp.topic));
            }
        }
    }

    /// One partition cannot be read. Without any broker none can, and who sets `auto.offset.reset=none` wants to hear of a group without
    /// positions before anything else happens. A member that follows, and is not let in, would keep the partition for good from those that are.
    fn fail(&mut self, tp: &TopicPartition, error: ClientError, plan: &mut Plan) -> Result<(), ClientError> {
        let is_not_let_in = matches!(error, ClientError::Login { .. }) || error.code() == Some(ErrorCode::TopicAuthorizationFailed);
        let keeps_it = self.in_group && !plan.has_end() && is_not_let_in;
        if keeps_it || matches!(error, ClientError::NoBroker { .. } | ClientError::NoOffset { .. }) {
            return Err(error);
        }
        self.failed = true;
        if let (ClientError::UnknownTopic { .. } | ClientError::UnknownPartition { .. }, Some(later)) = (&error, &mut self.later) {
            later.gone(tp);
        }
        // What was read stands before what is said of it. A failure is met again by the next write.
        let _ = self.hand_over(Until::Written);
        tell(&error);
        plan.lost(tp);
        Ok(())
    }

    /// Whoever follows has what there was. Whoever wanted so many records, or all up to an end, must not take a part for that.
    fn timed_out(&self, options: &Options, plan: &Plan, last_fetched: Instant) -> anyhow::Result<Ended> {
        if self.is_outside(plan) {
            let untold = Failure::failed("timeout", "timed out waiting for a partition assignment (--timeout)").hint(WAITS_FOR_ANOTHER);
            let trouble = self.consumer.group_trouble().map(|(_, error)| anyhow::Error::from(error).context("cannot join the group"));
            return Err(trouble.unwrap_or_else(|| untold.into()));
        }
        let printed = self.printer.printed;
        let message = match options.count {
            Some(count) => format!("timed out after {printed} of {count} records (--timeout)"),
            None if plan.has_end() => format!("timed out before the end (--timeout), after {}", count_of(printed, "record")),
            None => {
                let has_more = |tp: &&TopicPartition| self.consumer.position(tp).is_some_and(|at| Some(at) < self.consumer.end_heard(tp));
                // A quota's pause is silence too. Records that a filter leaves out are not, and may be under way just now.
                let is_silent = options.timeout.is_some_and(|timeout| timeout / 2 <= last_fetched.elapsed());
                if let Some(tp) = self.consumer.assignment().iter().find(has_more).filter(|_| is_silent) {
                    self.talk.warn(format!("{tp} has more records, but fetching them timed out (--timeout)"));
                }
                return Ok(self.outcome());
            }
        };
        Err(Failure::failed("timeout", message).into())
    }

    /// However it ended: what can still be written is, what was taken is committed, and the group is left.
    async fn end(mut self, ended: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        let handed = self.hand_over(Until::Taken).or_else(|error| if error.is::<Stopped>() { Ok(()) } else { Err(error) });
        let flushed = handed.and(self.out.close().map_err(anyhow::Error::from));
        let committed = self.commit_last().await;
        // Who has failed at a commit has heard of the coordinator already.
        if let (Err(error), Ok(_), Ok(())) = (self.consumer.close().await, &ended, &committed) {
            self.talk.warn(format!("cannot leave the group, which may wait for this member until session.timeout.ms expires: {error}"));
        }
        self.talk.explain(count_of(self.printer.printed, "record"));
        match ended.and_then(|ended| flushed.map(|()| ended)) {
            // A reader that went away is no failure, and hides none.
            Err(error) if exit::is_broken_pipe(&error) && self.failed => committed.and(Ok(Ended::Failed)),
            Err(error) if exit::is_broken_pipe(&error) => committed.and(Err(error)),
            Err(error) => Err(error),
            Ok(ended) => committed.map(|()| ended),
        }
    }
}

/// Where reading begins unless `-o` says it: as `auto.offset.reset` does.
fn first_edge(range: OffsetRange, reset: OffsetReset, in_group: bool) -> OffsetExpr {
    match (range.from, reset) {
        (Some(edge), _) if edge != OffsetExpr::Stored => edge,
        (_, OffsetReset::Earliest) => OffsetExpr::Start,
        (_, OffsetReset::Latest) => OffsetExpr::End,
        (_, OffsetReset::ByDuration(age)) => OffsetExpr::Time(now_ms().saturating_sub(i64::try_from(age.as_millis()).unwrap_or(i64::MAX))),
        // Only a group has positions that can be missing.
        (_, OffsetReset::None) if in_group => OffsetExpr::Stored,
        (_, OffsetReset::None) => OffsetExpr::Start,
    }
}

/// What the tests of this command speak of.
#[cfg(test)]
mod sample {
    use klog::types::{Offset, PartitionIndex, TopicName, TopicPartition};

    pub fn tp(partition: i32) -> TopicPartition {
        TopicPartition { topic: TopicName::new("t").expect("a name"), partition: PartitionIndex::new(partition).expect("not negative") }
    }

    pub fn offset(number: i64) -> Offset {
        Offset::new(number).expect("not negative")
    }
}
