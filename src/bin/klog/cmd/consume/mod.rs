//! `klog consume`: what is fetched becomes bytes on stdout, up to an end or for ever.
//!
//! `Consumer (fetches ahead) → Printer (filters, formats) → Handed (stdout, and what of it was taken) → commits, in a group`

mod commits;
mod ends;
mod handed;
mod held;
mod later;
mod options;
mod printer;
mod tail;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use clap::ArgMatches;
use klog::client::{ClientError, Consumer, Event, Fetched, GroupProtocol, OffsetReset, Position, Topics};
use klog::types::{Offset, TopicName, TopicPartition};
use regex::Regex;

use crate::cmd::place;
use crate::cmd::topic::{now_ms, patterns};
use crate::exit::{self, FAILED, Failure, Silent};
use crate::output::{self, Talk, Unit};
use crate::report::count_of;
use crate::session::{self, LEADERLESS_MAX, Session};
use crate::signals::Stop;
use crate::text::offsets::{Edge, Range};
use commits::Commits;
use ends::Plan;
use handed::Handed;
use held::{Held, Item, Merge};
use later::{Later, Silence, Wanted};
use options::Options;
use printer::Printer;
use tail::Windows;

/// What holds unless somebody sets it: positions wait a second to be committed, and who follows sees new partitions soon.
const DEFAULTS: &[(&str, &str)] = &[("enable.auto.commit", "true"), ("auto.commit.interval.ms", "1000"), ("metadata.max.age.ms", "5000")];
/// How long one wait for records lasts.
const POLL: Duration = Duration::from_millis(200);
/// How long a member that ends waits until its group takes commits again.
const LAST_COMMIT_MAX: Duration = Duration::from_secs(5);
/// When a person begins to wonder why nothing comes.
const TOLD_AFTER: Duration = Duration::from_secs(5);
/// How long a group may take to let a member in: until the session of one that died is over (45 s), and a little.
const OUTSIDE_MAX: Duration = Duration::from_secs(60);

/// Reads until there is a reason to stop.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let options = Options::read(matches, talk.json)?;
    let mut target = session::config_over(matches, talk, DEFAULTS)?;
    for (key, value) in &options.properties {
        target.client.set(key, value)?;
    }
    if options.group.is_none() && target.client.consumer.group_id.is_some() {
        return Err(Failure::usage("group.id makes no member of a group").hint("-g GROUP does").into());
    }
    let session = Session::open_parallel(target)?;
    let wanted = wanted(&options)?;
    let topics = topics(&session, &options, &wanted)?;
    let mut plan = match options.tail {
        Some(_) => Plan::default(),
        None => Plan::new(&session, &options, &topics)?,
    };
    let failed = !plan.failed.is_empty();
    plan.failed.iter().for_each(tell);
    if options.count == Some(0) || options.tail.is_none() && plan.is_done() {
        return if failed { Err(Silent(FAILED).into()) } else { Ok(()) };
    }
    let leaderless = if plan.has_end() { BTreeSet::new() } else { tell_leaderless(&session, &topics, &options, talk) };
    let windows = options.tail.map(|count| Windows::new(&session, &options, &topics, count)).transpose()?;
    // Up to here nothing was read, so a signal ended the process at once.
    let stop = session.enter(Stop::install)?;
    let mut reading = Reading {
        printer: Printer::new(&options),
        merge: options.by_time.then(Merge::default),
        out: Handed::stdout(options.group.is_some(), stop.clone())?,
        consumer: session.enter(|| Consumer::new(&session.client)),
        in_group: options.group.is_some(),
        ours: BTreeSet::new(),
        first_ends: BTreeMap::new(),
        unheeded: options.group.clone().filter(|_| options.range.from.is_some_and(|edge| edge != Edge::Stored)),
        commits: Commits::new(&session.client.config().consumer, talk),
        later: None,
        silence: Silence::new(leaderless),
        failed,
        talk,
    };
    reading.consumer.show_control(options.control);
    let ended = session.wait(async {
        if let Some(windows) = windows {
            let Some(ends) = reading.tail(windows, &options, stop.clone()).await? else { return Ok(reading.outcome()) };
            plan = Plan::after(&ends);
        }
        // The group says what its members read.
        if options.group.is_none() && !plan.has_end() {
            reading.later = Some(Later::new(&session.client, wanted, options.partitions.clone()));
        }
        reading.read(&options, &topics, &mut plan, stop).await
    });
    let ended = session.wait(reading.end(ended, &options));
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
fn topics(session: &Session, options: &Options, wanted: &Wanted) -> anyhow::Result<Vec<TopicName>> {
    if let Wanted::Named(names) = wanted {
        for name in names {
            session.wait(session.client.topic_now(name, false))?;
        }
        return Ok(names.clone());
    }
    let cluster = session.wait(session.client.metadata(Topics::All))?;
    let found: Vec<TopicName> = wanted.of(&cluster).into_iter().map(|topic| topic.name.clone()).collect();
    if found.is_empty() && options.group.is_none() {
        let failure = Failure::failed("unknown_topic", format!("no topic matches '{}'", options.topics.join("', '")));
        return Err(failure.hint("klog topic list shows what there is").into());
    }
    Ok(found)
}

/// What is read of these topics. A topic that is named has to have the partitions that are; of those that fit a pattern, one has to.
fn partitions(session: &Session, options: &Options, topics: &[TopicName]) -> anyhow::Result<Vec<TopicPartition>> {
    let named = options.partitions.as_ref().filter(|_| !options.regex);
    let mut tps = Vec::new();
    for topic in topics {
        tps.extend(place::partitions_of(session, topic.as_str(), named)?);
    }
    if let Some(wanted) = &options.partitions {
        tps.retain(|tp| wanted.contains(&tp.partition.get()));
        if tps.is_empty() {
            let message = format!("no topic that matches '{}' has such a partition", options.topics.join("', '"));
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
            let tp = TopicPartition { topic: topic.name.clone(), partition: partition.index };
            talk.warn(format!("{tp} has no leader at the moment: it is read when it has one"));
            told.insert(tp);
        }
    }
    told
}

enum Ended {
    Done,
    Failed,
}

struct Reading<'a> {
    printer: Printer<'a>,
    out: Handed,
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
    /// Where what comes later is read, too.
    later: Option<Later>,
    silence: Silence,
    failed: bool,
    talk: Talk,
}

impl Reading<'_> {
    async fn read(&mut self, options: &Options, topics: &[TopicName], plan: &mut Plan, mut stop: Stop) -> anyhow::Result<Ended> {
        if self.in_group {
            self.subscribe(options, topics).await?;
        } else {
            self.assign(&plan.positions()).await?;
            plan.unplaced().for_each(|tp| self.consumer.pause(tp));
        }
        // Whoever follows waits for as long as it takes.
        self.consumer.give_up_after(plan.has_end().then_some(LEADERLESS_MAX));
        let mut progress = self.talk.progress("consumed", plan.total(), Unit::Records);
        if !plan.has_end() || !output::is_out_of_sight() {
            progress.clear();
        }
        let mut last_record = Instant::now();
        let (mut outside_since, mut outside_told) = (last_record, false);
        let (mut cut_off, mut reasons_told) = (false, BTreeSet::new());
        // Records are written out when nothing more is at hand: never held back, never written one by one when many come.
        let mut idle = false;
        let mut full = false;
        while !stop.asked() && !full && !plan.is_done() {
            let wait = if idle { POLL } else { Duration::ZERO };
            let asked_at = Instant::now();
            let event = tokio::select! {
                event = self.consumer.poll(wait) => event?,
                () = stop.wait() => break,
            };
            if let Some(merge) = &mut self.merge {
                merge.waits(asked_at.elapsed());
            }
            let before = self.printer.printed;
            match event {
                None => {
                    let began = Instant::now();
                    full = self.idle(options.count, plan, idle)?;
                    // The time that a slow reader takes is no silence of the brokers.
                    last_record += began.elapsed();
                    let unreachable = self.consumer.unreachable();
                    cut_off = unreachable.is_some();
                    // One that is back may be out of reach for another reason, such as its certificate.
                    match unreachable.filter(|_| !plan.has_end()) {
                        Some(error) if reasons_told.insert(error.to_string()) => {
                            self.talk.warn(format!("{error}; records come when one is back"))
                        }
                        Some(_) => (),
                        None => reasons_told.clear(),
                    }
                    idle = true;
                }
                Some(event) => {
                    idle = false;
                    let is_backlog = matches!(&event, Event::Records(fetched) if self.is_backlog(fetched));
                    full = self.on_event(event, options.count, plan, &mut stop).await?;
                    if is_backlog {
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
            if !self.in_group || plan.is_known() || !self.ours.is_empty() {
                outside_since = Instant::now();
            } else if let Some(error) = self.kept_out(plan) {
                return Err(anyhow::Error::from(error).context("joining the group"));
            } else if !cut_off && outside_since.elapsed() < OUTSIDE_MAX {
                // Nothing can come before the group has given us something, so that is not what --timeout is for.
                last_record = Instant::now();
                if !outside_told && TOLD_AFTER <= outside_since.elapsed() {
                    outside_told = true;
                    let why = self.consumer.group_trouble().map(|(_, error)| error.to_string());
                    let why = why.as_deref().unwrap_or("it may wait for a member that is gone (klog group describe)");
                    self.talk.note(format!("the group has given us nothing yet: {why}"));
                }
            }
            // Who follows would take what is held for all that there is.
            let holds = || !plan.has_end() && self.merge.as_ref().is_some_and(Merge::holds_records);
            if !full && !plan.is_done() && options.timeout.is_some_and(|timeout| timeout <= last_record.elapsed()) && !holds() {
                full = self.emit(options.count, plan, true)?;
                return if full { Ok(self.outcome()) } else { self.timed_out(options, plan) };
            }
            if self.commits.is_due() {
                let positions = self.positions();
                self.commits.say(&self.consumer, positions).await?;
            }
            self.catch_up(plan).await?;
        }
        if !full && plan.is_done() {
            self.emit(options.count, plan, true)?;
        }
        progress.clear();
        if !full && !plan.is_done() && (plan.has_end() || options.count.is_some()) {
            return Err(self.interrupted());
        }
        Ok(self.outcome())
    }

    /// Why the group cannot be joined, where that has been so for too long for somebody who reads up to an end.
    fn kept_out(&self, plan: &Plan) -> Option<ClientError> {
        let (lasts, error) = self.consumer.group_trouble().filter(|_| plan.has_end())?;
        (self.consumer.client().config().api_timeout <= lasts).then_some(error)
    }

    /// Whether more follows of what a partition had when it was first heard of: what a filter looks for may lie there, however long that takes.
    fn is_backlog(&mut self, fetched: &Fetched) -> bool {
        fetched.end().is_some_and(|end| fetched.next_offset() < *self.first_ends.entry(fetched.tp().clone()).or_insert(end))
    }

    /// Whoever wanted all up to an end must not take what came for that.
    fn interrupted(&self) -> anyhow::Error {
        let came = count_of(self.printer.printed, "record");
        Failure::interrupted(format!("a signal came before the end, after {came}")).into()
    }

    /// Reads these partitions, also those that were paused before.
    async fn assign(&mut self, positions: &[(TopicPartition, Position)]) -> Result<(), ClientError> {
        self.consumer.assign(positions).await?;
        positions.iter().for_each(|(tp, _)| self.consumer.resume(tp));
        Ok(())
    }

    fn outcome(&self) -> Ended {
        if self.failed { Ended::Failed } else { Ended::Done }
    }

    async fn on_event(&mut self, event: Event, count: Option<u64>, plan: &mut Plan, stop: &mut Stop) -> anyhow::Result<bool> {
        if let Event::Records(fetched) = &event {
            if self.ours.contains(fetched.tp()) {
                self.out.began(fetched.tp(), fetched.from_offset());
            }
            // What was read ahead still comes when a partition is done. It is not printed, so it must move no position.
            if plan.has_end() && !plan.open().contains(fetched.tp()) {
                self.consumer.pause(fetched.tp());
                return Ok(false);
            }
            place::tell_jump(self.talk, fetched, plan.end(fetched.tp()));
        }
        match event {
            Event::Records(fetched) if self.merge.is_some() => return self.hold(&fetched, count, plan),
            Event::Records(fetched) => return self.print(&fetched, count, plan),
            Event::Assigned(partitions) => self.assigned(&partitions, plan, stop).await?,
            Event::Revoked(partitions) => {
                self.out.flush()?;
                let positions = self.positions();
                tokio::select! {
                    settled = self.commits.settle(&self.consumer, positions) => drop(settled?),
                    // The last commit says it all: until the next poll, which never comes, the partitions are ours.
                    () = stop.wait() => return Ok(false),
                }
                let is_classic = self.consumer.client().config().consumer.group_protocol == GroupProtocol::Classic;
                self.lose(&partitions, plan, is_classic || partitions.len() == self.consumer.assignment().len());
            }
            Event::Lost(partitions) => {
                let why = "the group has put us out, as it does where nothing is taken for max.poll.interval.ms";
                self.talk.warn(format!("{why}: what was printed since the last commit may come again"));
                self.lose(&partitions, plan, self.consumer.assignment().is_empty());
            }
            Event::Remade(partitions) => self.remade(&partitions, plan)?,
            Event::Failed { tp, error } => self.fail(&tp, error, plan)?,
        }
        Ok(false)
    }

    /// Nothing came: at once, or, where that was so before, for a while. What can be written is.
    fn idle(&mut self, count: Option<u64>, plan: &mut Plan, for_long: bool) -> anyhow::Result<bool> {
        let mut full = false;
        if for_long {
            // Records up to the end may have been deleted since it was pinned: then none will ever show that it is reached.
            let reached: Vec<_> = plan.open().iter().filter_map(|tp| Some((tp.clone(), self.consumer.position(tp)?))).collect();
            let known = if self.in_group && self.merge.is_none() { self.out.positions() } else { BTreeMap::new() };
            for (tp, next) in reached {
                // The place to read from may have moved without a record: the group has to know, for the next member would move elsewhere.
                if known.get(&tp).is_some_and(|known| *known < next) {
                    let index = self.out.index(&tp);
                    self.out.passed(index, next);
                }
                plan.reached(&tp, next);
            }
            full = self.emit(count, plan, false)?;
        }
        self.out.flush()?;
        Ok(full)
    }

    async fn subscribe(&mut self, options: &Options, topics: &[TopicName]) -> anyhow::Result<()> {
        if !options.regex {
            return Ok(self.consumer.subscribe(topics).await?);
        }
        let each: Vec<String> = options.topics.iter().map(|text| format!("(?:{text})")).collect();
        Ok(self.consumer.subscribe_pattern(Regex::new(&each.join("|"))?).await?)
    }

    /// Prints what is before the end of the range. Gives whether the count is full.
    fn print(&mut self, fetched: &Fetched, count: Option<u64>, plan: &mut Plan) -> anyhow::Result<bool> {
        let tp = fetched.tp();
        let end = plan.end(tp);
        let index = self.out.index(tp);
        let Reading { printer, out, .. } = self;
        let flow = fetched.for_each(|record| {
            if end.is_some_and(|end| end <= record.offset) {
                return ControlFlow::Break(Ok(false));
            }
            if printer.print(out.buffer(), fetched, record) {
                if let Err(error) = out.ended(index, record.offset.next()) {
                    return ControlFlow::Break(Err(error));
                }
                if count.is_some_and(|count| count <= printer.printed) {
                    return ControlFlow::Break(Ok(true));
                }
            }
            ControlFlow::Continue(())
        })?;
        let full = match flow {
            ControlFlow::Break(outcome) => outcome?,
            ControlFlow::Continue(()) => false,
        };
        if !full {
            // Markers, and records that do not show or were left out, count as read too.
            self.out.passed(index, read_up_to(fetched, end));
        }
        if plan.reached(tp, fetched.next_offset()) {
            self.consumer.pause(tp);
        }
        Ok(full)
    }

    /// Keeps what is before the end of the range until its turn comes.
    fn hold(&mut self, fetched: &Fetched, count: Option<u64>, plan: &mut Plan) -> anyhow::Result<bool> {
        let tp = fetched.tp();
        let end = plan.end(tp);
        let Reading { printer, merge: Some(merge), in_group, .. } = self else { return Ok(false) };
        merge.heard(tp);
        let _ = fetched.for_each(|record| {
            if end.is_some_and(|end| end <= record.offset) {
                return ControlFlow::Break(());
            }
            if printer.keeps(fetched, record) {
                merge.push(tp, Item::Record(Held::of(fetched, record)));
            }
            ControlFlow::Continue(())
        })?;
        if *in_group {
            merge.push(tp, Item::Passed(read_up_to(fetched, end)));
        }
        if plan.reached(tp, fetched.next_offset()) {
            self.consumer.pause(tp);
        }
        self.emit(count, plan, false)
    }

    /// Prints held records whose turn it is; `all`: every one. Up to an end, all partitions are waited for. Gives whether the count is full.
    fn emit(&mut self, count: Option<u64>, plan: &Plan, all: bool) -> anyhow::Result<bool> {
        let Reading { printer, merge: Some(merge), out, .. } = self else { return Ok(false) };
        let wait_max = if all { Some(Duration::ZERO) } else { (!plan.has_end()).then_some(POLL) };
        // Silence says that a partition has nothing older only once all that it had was read.
        let behind: Vec<_> = plan.open().iter().filter(|tp| !all && !plan.has_end() && self.consumer.is_behind(tp)).collect();
        while !merge.misses(&behind)
            && let Some((tp, item)) = merge.next(plan.open(), wait_max)
        {
            let index = out.index(&tp);
            match item {
                Item::Passed(next) => out.passed(index, next),
                Item::Record(held) => {
                    held.see(&tp, |row| printer.print_row(out.buffer(), row));
                    out.ended(index, held.offset.next())?;
                    if count.is_some_and(|count| count <= printer.printed) {
                        return Ok(true);
                    }
                }
            }
        }
        for (tp, is_full) in merge.turned() {
            // One that came to its end stays paused.
            if is_full {
                self.consumer.pause(&tp)
            } else if plan.open().contains(&tp) {
                self.consumer.resume(&tp)
            }
        }
        Ok(false)
    }

    /// In a group: where nothing was committed, reading begins as `-o` says.
    async fn assigned(&mut self, partitions: &BTreeSet<TopicPartition>, plan: &mut Plan, stop: &mut Stop) -> anyhow::Result<()> {
        let tps: Vec<TopicPartition> = partitions.iter().cloned().collect();
        let mut unheeded = if tps.is_empty() { None } else { self.unheeded.take() };
        let committed = loop {
            let asked = tokio::select! {
                asked = self.consumer.committed(&tps) => asked,
                () = stop.wait() => return Ok(()),
            };
            match asked {
                Err(error) if error.is_retriable() && !plan.has_end() => self.talk.explain(format!("positions are not known yet: {error}")),
                asked => break asked?,
            }
        };
        for tp in &tps {
            let position = match committed.get(tp) {
                Some(committed) => {
                    if let Some(group) = unheeded.take() {
                        let how = format!("klog group reset {group} --to WHERE moves it");
                        self.talk.note(format!("group {group} goes on where it was, -o counts where it committed nothing: {how}"));
                    }
                    self.commits.learn(tp, committed.offset);
                    Position::At(committed.offset)
                }
                None => plan.position(tp),
            };
            // The group may have taken it away again; the next event says so.
            if self.consumer.seek(tp, position).is_err() {
                continue;
            }
            if plan.assigned(tp, position) {
                self.consumer.pause(tp);
            }
        }
        self.ours.extend(tps.iter().cloned());
        plan.joined();
        self.talk.explain(format!("assigned {}", tps.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")));
        Ok(())
    }

    /// `awaits_assignment`: one will follow, and only that says whether something is left to read.
    fn lose(&mut self, partitions: &BTreeSet<TopicPartition>, plan: &mut Plan, awaits_assignment: bool) {
        if awaits_assignment {
            plan.left();
        }
        for tp in partitions {
            self.ours.remove(tp);
            self.forget(tp);
            plan.lost(tp);
        }
    }

    /// Whatever is known of positions in a partition counts no more.
    fn forget(&mut self, tp: &TopicPartition) {
        self.first_ends.remove(tp);
        self.out.forget(tp);
        self.commits.forget(tp);
        if let Some(merge) = &mut self.merge {
            merge.forget(tp);
        }
    }

    /// These partitions are another topic's of the same name by now. Whoever follows reads that one; an end that was pinned in the old one
    /// means nothing in it.
    fn remade(&mut self, partitions: &BTreeSet<TopicPartition>, plan: &mut Plan) -> Result<(), ClientError> {
        for tp in partitions {
            self.forget(tp);
            if plan.has_end() {
                self.ours.remove(tp);
                self.consumer.pause(tp);
                if plan.open().contains(tp) {
                    self.fail(tp, ClientError::Remade { tp: tp.clone() }, plan)?;
                }
            }
        }
        if !plan.has_end() {
            let topics: BTreeSet<&TopicName> = partitions.iter().map(|tp| &tp.topic).collect();
            topics.iter().for_each(|topic| self.talk.note(format!("{topic} was deleted and made again: it is read from its start")));
        }
        Ok(())
    }

    /// One partition cannot be read. Without any broker none can, and who sets `auto.offset.reset=none` wants to hear of a group without
    /// positions before anything else happens.
    fn fail(&mut self, tp: &TopicPartition, error: ClientError, plan: &mut Plan) -> Result<(), ClientError> {
        if let ClientError::NoBroker { .. } | ClientError::NoOffset { .. } = error {
            return Err(error);
        }
        self.failed = true;
        if let (ClientError::UnknownTopic { .. }, Some(later)) = (&error, &mut self.later) {
            later.gone(tp);
        }
        // What was read stands before what is said of it. A failure is met again by the next write.
        let _ = self.out.flush();
        tell(&error);
        plan.lost(tp);
        Ok(())
    }

    /// Whoever follows has what there was. Whoever wanted so many records, or all up to an end, must not take a part for that.
    fn timed_out(&self, options: &Options, plan: &Plan) -> anyhow::Result<Ended> {
        let printed = self.printer.printed;
        let message = match options.count {
            Some(count) => format!("only {printed} of {count} records came in time (--timeout)"),
            None if plan.has_end() => format!("the end did not come in time (--timeout), after {}", count_of(printed, "record")),
            None => return Ok(self.outcome()),
        };
        Err(Failure::failed("timeout", message).into())
    }

    /// What may be committed: where reading began, and what was handed over since.
    fn positions(&mut self) -> BTreeMap<TopicPartition, Offset> {
        for tp in &self.ours {
            if let Some(at) = self.consumer.position(tp) {
                self.out.began(tp, at);
            }
        }
        self.out.positions()
    }

    /// The last commit: a group that takes none for now is waited for.
    async fn commit_last(&mut self) -> anyhow::Result<()> {
        let until = Instant::now() + LAST_COMMIT_MAX;
        let positions = self.positions();
        while let Some(error) = self.commits.settle(&self.consumer, positions.clone()).await? {
            if until < Instant::now() {
                let failure = exit::of_client(&error, format!("what was printed last is not committed, and will come again: {error}"));
                return Err(Failure { code: "not_committed", ..failure }.into());
            }
            tokio::time::sleep(POLL).await;
        }
        if 0 < self.printer.printed && self.commits.lacks(&positions) {
            self.talk.warn("the last commit was not taken, for we are out of the group or the topic is gone: records may come again");
        }
        Ok(())
    }

    /// However it ended: what can still be written is, what was handed over is committed, and the group is left.
    async fn end(mut self, ended: anyhow::Result<Ended>, options: &Options) -> anyhow::Result<Ended> {
        let flushed = self.out.flush().map_err(anyhow::Error::from);
        let committed = self.commit_last().await;
        let closed = self.consumer.close().await;
        self.talk.explain(count_of(self.printer.printed, "record"));
        match ended.and_then(|ended| flushed.map(|()| ended)) {
            // A reader that went away is no failure, and hides none.
            Err(error) if exit::is_broken_pipe(&error) => committed.and(Err(error)),
            Err(error) => Err(error),
            Ok(ended) => {
                committed?;
                if options.group.is_some() {
                    closed?;
                }
                Ok(ended)
            }
        }
    }
}

/// How far a fetch counts as read: not beyond the end, nor back to one that lies before it.
fn read_up_to(fetched: &Fetched, end: Option<Offset>) -> Offset {
    let next = fetched.next_offset();
    // Where the log was cut, `next` lies before where it began.
    end.map_or(next, |end| end.max(fetched.from_offset()).min(next))
}

/// Where reading begins unless `-o` says it: as `auto.offset.reset` does.
fn first_edge(range: Range, reset: OffsetReset, in_group: bool) -> Edge {
    match (range.from, reset) {
        (Some(edge), _) if edge != Edge::Stored => edge,
        (_, OffsetReset::Earliest) => Edge::Start,
        (_, OffsetReset::Latest) => Edge::End,
        (_, OffsetReset::ByDuration(age)) => Edge::Time(now_ms().saturating_sub(i64::try_from(age.as_millis()).unwrap_or(i64::MAX))),
        // Only a group has positions that can be missing.
        (_, OffsetReset::None) if in_group => Edge::Stored,
        (_, OffsetReset::None) => Edge::Start,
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
