//! Runs the scripts in `tests/scripts/group/` against one coordinator.
//!
//! A script consists of blocks that are separated by blank lines. Each block has commands, `----`
//! and the expected output. `UPDATE_EXPECT=1` rewrites the expectations. In the commands below, `A`
//! labels the request and brackets mark optional arguments.
//!
//! ```text
//! rules [delay=MS] [max=N] [retention=MS]       start a new coordinator
//! join A GROUP [id=] [instance=] [client=] [session=MS] [rebalance=MS] [type=] [protocols=NAME:DATA,…] [v=N]
//! sync A GROUP GENERATION ID [instance=] [type=] [protocol=] [give=ID:DATA,…]
//! heartbeat A GROUP GENERATION ID [instance=]
//! leave A GROUP [ID]/[INSTANCE] …
//! commit A GROUP TOPIC:PARTITION=OFFSET,… [id=] [instance=] [gen=] [metadata=] [keep=MS] [v=N] [txn=PRODUCER]
//! end A PRODUCER commit|abort                   write a transaction marker
//! stable GROUP TOPIC:PARTITION …                print whether these have pending transactional offsets
//! beat A GROUP ID EPOCH [topics=T,…] [regex=] [holds=T:P,…|-] [rebalance=MS] [instance=] [assignor=] [user=]
//!                                               ConsumerGroupHeartbeat; epoch 0 defaults `holds` and `rebalance`
//! stream A GROUP ID EPOCH [topology=] [version=] [holds=TASK,…|-] [disk=TASK,…] [process=] [instance=]
//!        [host=] [seen=MAP] [tag=] [shutdown=yes]  StreamsGroupHeartbeat; see `streams/script.rs`
//! streams [standbys=N] [delay=MS] [interval=MS] [tag=]   set the config of streams groups
//! tasks GROUP                                   describe a streams group
//! records on|off                                print the records of streams groups, or not
//! compact                                       keep only the last value of each key in the log
//! topics NAME:COUNT … [may=USER/TOPIC,…]        set the topics and the Describe ACLs; no `may` disables authorization
//! hangup A …                                    disconnect the senders of these requests
//! delete A GROUP                                delete a group
//! forget A GROUP TOPIC:PARTITION …              delete offsets
//! gone TOPIC · expire                           delete a topic; expire offsets
//! wait MS                                       advance the clock and fire the timers
//! hold · release                                delay appends; commit the delayed ones
//! refuse [storage|leader|replicas|large]        reject the delayed appends
//! late                                          time out the delayed appends, which can still commit
//! members GROUP                                 describe a consumer group
//! describe GROUP · list · offsets GROUP · restart · deadline
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

use bytes::Bytes;

use super::*;
use crate::protocol::consumer_protocol::{Subscription, encode_assignment};
use crate::security::{Acl, Acls, Authorizer};
use crate::types::script::play;
use crate::types::{PartitionIndex, Tick, TopicName, TopicPartition, WallMs};

pub(super) fn run(script: &str) -> String {
    let mut harness = Harness::new(GroupCoordinatorConfig::default());
    play(script, |commands| {
        for line in commands {
            harness.command(line);
        }
        std::mem::take(&mut harness.output)
    })
}

pub(super) struct Words<'a>(Vec<&'a str>, BTreeMap<&'a str, &'a str>);

impl<'a> Words<'a> {
    fn of(line: &'a str) -> Words<'a> {
        let is_named =
            |word: &&str| word.split_once('=').is_some_and(|(key, _)| !key.contains(':'));
        let (named, plain): (Vec<&str>, Vec<&str>) = line.split_whitespace().partition(is_named);
        Words(plain, named.into_iter().filter_map(|w| w.split_once('=')).collect())
    }
    pub(super) fn at(&self, n: usize) -> &'a str {
        self.0.get(n).copied().unwrap_or_default()
    }
    pub(super) fn text(&self, key: &str, default: &'a str) -> &'a str {
        self.1.get(key).copied().unwrap_or(default)
    }
    pub(super) fn number(&self, key: &str, default: i64) -> i64 {
        self.1.get(key).map_or(default, |n| n.parse().unwrap_or_else(|_| panic!("{key}={n}")))
    }
    pub(super) fn maybe(&self, key: &str) -> Option<&'a str> {
        self.1.get(key).copied()
    }
}

/// An entry of the simulated log.
#[derive(Clone)]
enum Logged {
    Plain(Record, WallMs),
    InTransaction(i64, Record),
    End(EndTransaction),
}

struct Harness {
    groups: Groups,
    config: Arc<GroupCoordinatorConfig>,
    cluster: Arc<ClusterView>,
    now: Now,
    log: Vec<Logged>,
    waiting: Vec<(AppendId, Vec<Logged>)>,
    /// The transaction that the last command referred to.
    transaction: Option<EndTransaction>,
    delays_appends: bool,
    prints_streams_records: bool,
    names: Vec<String>,
    id_counter: u32,
    output: String,
}

impl Harness {
    fn new(config: GroupCoordinatorConfig) -> Harness {
        let config = Arc::new(config);
        let now = Now { tick: Tick::from_ms(0), wall: WallMs(1_000_000) };
        let groups = Groups::new(config.clone());
        Harness {
            groups,
            config,
            cluster: Arc::default(),
            now,
            log: vec![],
            waiting: vec![],
            transaction: None,
            delays_appends: false,
            prints_streams_records: false,
            names: vec![],
            id_counter: 0,
            output: String::new(),
        }
    }

    fn command(&mut self, line: &str) {
        let words = Words::of(line);
        let group: Arc<str> = if words.at(2) == "''" { "".into() } else { words.at(2).into() };
        match words.at(0) {
            "rules" => {
                *self = Harness::new(GroupCoordinatorConfig {
                    initial_rebalance_delay_ms: words.number("delay", 0) as u64,
                    members_max: words.number("max", 1000) as usize,
                    offsets_retention_ms: words.number("retention", 604_800_000) as u64,
                    consumers_max: words.number("consumers", 1000) as usize,
                    streams_members_max: words.number("consumers", 1000) as usize,
                    migration: match words.text("policy", "bidirectional") {
                        "disabled" => MigrationPolicy { upgrades: false, downgrades: false },
                        _ => MigrationPolicy { upgrades: true, downgrades: true },
                    },
                    ..GroupCoordinatorConfig::default()
                });
            }
            "join" => {
                let ticket = self.ticket(words.at(1));
                let join = self.join(group, &words);
                self.step(Event::Join(ticket, join));
            }
            "hangup" => {
                let names = &words.0[1..];
                let tickets = (0..)
                    .zip(&self.names)
                    .filter(|(_, name)| names.contains(&name.as_str()))
                    .map(|(ticket, _)| ticket);
                let tickets = tickets.collect();
                self.step(Event::Disconnected(tickets));
            }
            "sync" => {
                let ticket = self.ticket(words.at(1));
                let assignments = pairs(words.text("give", ""))
                    .into_iter()
                    .map(|(id, data)| (MemberId::new(id), bytes(data)))
                    .collect();
                let sync = Sync {
                    sender: member_ref(group, words.at(3), words.at(4), &words),
                    protocol_type: words.maybe("type").map(Into::into),
                    protocol: words.maybe("protocol").map(Into::into),
                    must_name_protocol: words.number("v", 3) >= 5,
                    assignments,
                };
                self.step(Event::Sync(ticket, sync));
            }
            "heartbeat" => {
                let ticket = self.ticket(words.at(1));
                self.step(Event::Heartbeat(
                    ticket,
                    member_ref(group, words.at(3), words.at(4), &words),
                ));
            }
            "leave" => {
                let ticket = self.ticket(words.at(1));
                let leaving = words.0.iter().skip(3).map(|one| {
                    let (member, instance) = one.split_once('/').unwrap_or((one, ""));
                    LeavingMember {
                        reason: None,
                        member: member_id(member),
                        instance: (!instance.is_empty()).then(|| InstanceId::new(instance)),
                    }
                });
                self.step(Event::Leave(ticket, group, leaving.collect()));
            }
            "commit" => {
                let ticket = self.ticket(words.at(1));
                let commit = CommitOffsets {
                    sender: member_ref(
                        group,
                        words.text("gen", "-1"),
                        words.text("id", ""),
                        &words,
                    ),
                    knows_missing_groups: words.number("v", 8) >= 9,
                    retention_ms: words.maybe("keep").and_then(|ms| ms.parse().ok()),
                    producer_id: words.maybe("txn").map(|id| id.parse().expect("a producer's id")),
                    offsets: words
                        .at(3)
                        .split(',')
                        .map(|one| offset_to_commit(one, words.text("metadata", "")))
                        .collect(),
                };
                self.transaction = commit
                    .producer_id
                    .map(|producer_id| EndTransaction { producer_id, commits: false });
                self.step(Event::Commit(ticket, commit));
            }
            "end" => {
                let ticket = self.ticket(words.at(1));
                let end = EndTransaction {
                    producer_id: words.at(2).parse().expect("a producer's id"),
                    commits: words.at(3) == "commit",
                };
                self.transaction = Some(end);
                self.step(Event::EndTransaction(ticket, end));
            }
            "beat" => {
                let ticket = self.ticket(words.at(1));
                let heartbeat_request = self.heartbeat_request(group, &words);
                self.step(Event::ConsumerHeartbeat(ticket, Box::new(heartbeat_request)));
            }
            "stream" => {
                let ticket = self.ticket(words.at(1));
                let heartbeat = streams::script::heartbeat(&words);
                self.step(Event::StreamsHeartbeat(ticket, Box::new(heartbeat)));
            }
            "streams" => {
                Arc::make_mut(&mut self.cluster).streams_rules = StreamsGroupConfig {
                    standby_replicas: words.number("standbys", 0) as usize,
                    initial_rebalance_delay_ms: words.number("delay", 0) as u64,
                    assignment_interval_ms: words.number("interval", 0) as u64,
                    rack_aware_tags: words.maybe("tag").map(str::to_owned).into_iter().collect(),
                    ..StreamsGroupConfig::default()
                };
                self.step(Event::Cluster(self.cluster.clone()));
            }
            "records" => self.prints_streams_records = words.at(1) == "on",
            "compact" => self.compact(),
            "topics" => {
                let mut cluster = ClusterView::default();
                cluster.streams_rules = self.cluster.streams_rules.clone();
                for (name, count) in words.0.iter().skip(1).filter_map(|one| one.split_once(':')) {
                    // A trailing `'` gives the topic a new id, as if it had been recreated.
                    let id = topic_id(name);
                    cluster.add_topic(
                        topic(name.trim_end_matches('\'')),
                        id,
                        count.parse().expect("a count"),
                    );
                }
                cluster.authorization = words.maybe("may").map(authorization);
                self.cluster = Arc::new(cluster);
                match words.maybe("amid") {
                    Some("restart") => self.restart(),
                    _ => self.step(Event::Cluster(self.cluster.clone())),
                }
            }
            "delete" => {
                let ticket = self.ticket(words.at(1));
                self.step(Event::Delete(ticket, group));
            }
            "forget" => {
                let ticket = self.ticket(words.at(1));
                let which = words.0.iter().skip(3).map(|at| partition(at)).collect();
                self.step(Event::DeleteOffsets(ticket, group, which));
            }
            "gone" => {
                self.step(Event::TopicsGone(vec![(topic(words.at(1)), topic_id(words.at(1)))]))
            }
            "expire" => self.step(Event::ExpireOffsets),
            "wait" => self.wait(words.at(1).parse().expect("milliseconds")),
            "hold" => self.delays_appends = true,
            "release" => {
                self.delays_appends = false;
                self.commit_appends();
            }
            "late" => {
                for (append, _) in self.waiting.clone() {
                    self.step(Event::Late(append, AppendFailure::NotReplicated));
                }
            }
            "refuse" => {
                let why = match words.at(1) {
                    "leader" => AppendFailure::NotLeader,
                    "replicas" => AppendFailure::NotReplicated,
                    "large" => AppendFailure::TooLarge,
                    "producer" => AppendFailure::OldProducer,
                    _ => AppendFailure::Storage,
                };
                self.delays_appends = false;
                for (append, _) in std::mem::take(&mut self.waiting) {
                    self.step(Event::Rejected(append, why));
                }
            }
            "restart" => self.restart(),
            _ => self.inspect(&words),
        }
    }

    fn inspect(&mut self, words: &Words<'_>) {
        match words.at(0) {
            "describe" => {
                let output = match self.groups.describe(words.at(1)) {
                    None => "no such group\n".to_owned(),
                    Some(d) => {
                        let mut output = format!(
                            "{} {:?} {:?}\n",
                            d.state.name(),
                            d.protocol_type,
                            d.protocol.as_deref()
                        );
                        for m in d.members {
                            let instance = m.instance.map_or(String::new(), |i| format!("/{i}"));
                            let _ = writeln!(
                                output,
                                "  {}{instance} {:?} {:?}",
                                m.id, m.metadata, m.assignment
                            );
                        }
                        output
                    }
                };
                self.output.push_str(&output);
            }
            "members" => {
                let Some(d) = self.groups.describe_consumers(words.at(1)) else {
                    self.output.push_str("no such group\n");
                    return;
                };
                let _ = writeln!(
                    self.output,
                    "{} epoch {} assigned {}",
                    d.state.name(),
                    d.epoch.get(),
                    d.assigned_epoch.get()
                );
                for m in d.members {
                    let text = |topics: &[(crate::types::TopicId, TopicName, Vec<i32>)]| {
                        topics
                            .iter()
                            .map(|(_, name, partitions)| format!("{name}{partitions:?}"))
                            .collect::<String>()
                    };
                    let kind = if m.metadata.classic.is_some() { " classic" } else { "" };
                    let _ = writeln!(
                        self.output,
                        "  {} epoch {}{kind} has {} target {}",
                        m.id,
                        m.epoch.get(),
                        text(&m.assigned),
                        text(&m.target)
                    );
                }
            }
            "tasks" => match self.groups.describe_streams(words.at(1)) {
                Some(group) => self.output.push_str(&streams::script::description_text(&group)),
                None => self.output.push_str("no such group\n"),
            },
            "list" => {
                for one in self.groups.list() {
                    let _ = writeln!(
                        self.output,
                        "{:?} {:?} {}",
                        one.group,
                        one.protocol_type,
                        one.state.name()
                    );
                }
            }
            "offsets" => {
                for (topic, partition, value) in self.groups.all_committed(words.at(1)) {
                    let _ = writeln!(
                        self.output,
                        "{topic}:{partition}={} {:?}",
                        value.offset, value.metadata
                    );
                }
            }
            "stable" => {
                for at in words.0.iter().skip(2) {
                    let stable = if self.groups.is_unstable(words.at(1), &partition(at)) {
                        "may change"
                    } else {
                        "stable"
                    };
                    let _ = writeln!(self.output, "{at} {stable}");
                }
            }
            "deadline" => {
                let _ = writeln!(
                    self.output,
                    "deadline {:?}",
                    self.groups.next_deadline().map(Tick::as_ms)
                );
            }
            other => panic!("no command {other}"),
        }
    }

    fn join(&mut self, group: Arc<str>, words: &Words<'_>) -> Join {
        let member = member_id(words.text("id", ""));
        self.id_counter += u32::from(member.is_none());
        let version = words.number("v", 3);
        let protocols = pairs(words.text("protocols", "range:meta"));
        Join {
            group,
            member,
            instance: words.maybe("instance").map(InstanceId::new),
            client_id: words.text("client", "c").into(),
            client_host: "/127.0.0.1".into(),
            session_timeout_ms: words.number("session", 10_000) as i32,
            rebalance_timeout_ms: Some(words.number("rebalance", 60_000) as u64),
            protocol_type: words.text("type", "consumer").into(),
            protocols: protocols
                .into_iter()
                .map(|(name, data)| Protocol { name: name.into(), metadata: bytes(data) })
                .collect(),
            id_first: version >= 4,
            may_skip_assignment: version >= 9,
            fresh: self.id_counter.to_string().into(),
        }
    }

    fn ticket(&mut self, name: &str) -> Ticket {
        self.names.push(name.to_owned());
        (self.names.len() - 1) as Ticket
    }

    fn wait(&mut self, ms: u64) {
        let end = self.now.tick.plus_ms(ms);
        loop {
            let next = self.groups.next_deadline().filter(|at| *at <= end);
            let to = next.unwrap_or(end);
            self.now.wall = WallMs(self.now.wall.0 + to.ms_since(self.now.tick) as i64);
            self.now.tick = self.now.tick.max(to);
            if next.is_none() {
                return;
            }
            self.step(Event::TimePassed);
        }
    }

    /// Drops tombstones and overwritten records from a log without transactions.
    fn compact(&mut self) {
        let mut keys = BTreeSet::new();
        for logged in std::mem::take(&mut self.log).into_iter().rev() {
            let Logged::Plain(record, _) = &logged else { panic!("a transaction") };
            let (key, value) = record.encode();
            let is_last = keys.insert(key);
            if is_last && value.is_some() {
                self.log.insert(0, logged);
            }
        }
    }

    fn restart(&mut self) {
        self.groups = Groups::new(self.config.clone());
        for logged in self.log.clone() {
            match logged {
                Logged::Plain(record, written) => self.groups.replay(record, written),
                Logged::InTransaction(producer_id, record) => {
                    self.groups.replay_in_transaction(producer_id, record)
                }
                Logged::End(end) => self.groups.replay_end(end),
            }
        }
        let mut out = vec![];
        self.groups.replayed(self.now, self.cluster.clone(), &mut out);
        self.handle_effects(out);
        if self.groups.follows_cluster() {
            self.step(Event::Cluster(self.cluster.clone()));
        }
    }

    fn heartbeat_request(&self, group: Arc<str>, words: &Words<'_>) -> ConsumerHeartbeat {
        let epoch: i32 = words.at(4).parse().expect("an epoch");
        let joins = epoch == 0;
        let list = |text: &str| {
            text.split(',')
                .filter(|one| !one.is_empty() && *one != "-")
                .map(str::to_owned)
                .collect::<Vec<_>>()
        };
        let tp = |text: &String| {
            let at = partition(text);
            (topic_id(at.topic.as_str()), at.partition)
        };
        ConsumerHeartbeat {
            group,
            member: member_id(words.at(3)),
            purpose: HeartbeatKind::of(epoch),
            instance: words.maybe("instance").map(InstanceId::new),
            rack: None,
            client_id: "c".into(),
            client_host: words.text("host", "/127.0.0.1").into(),
            user: words.text("user", "u").into(),
            rebalance_timeout_ms: words
                .maybe("rebalance")
                .map(|ms| ms.parse().expect("ms"))
                .or(joins.then_some(60_000)),
            topics: words.maybe("topics").map(list),
            pattern: words.maybe("regex").map(str::to_owned),
            assignor: words.maybe("assignor").map(str::to_owned),
            holds: words
                .maybe("holds")
                .or(joins.then_some(""))
                .map(|text| list(text).iter().map(tp).collect()),
        }
    }

    fn step(&mut self, event: Event) {
        let mut out = vec![];
        self.groups.step(self.now, event, &mut out);
        self.handle_effects(out);
        if !self.delays_appends {
            self.commit_appends();
        }
    }

    fn commit_appends(&mut self) {
        let waiting = std::mem::take(&mut self.waiting);
        let Some((last, _)) = waiting.last() else { return };
        let last = *last;
        self.log.extend(waiting.into_iter().flat_map(|(_, records)| records));
        self.step(Event::Committed(last));
    }

    fn handle_effects(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Append(id, records) => {
                    for record in &records {
                        self.print_record(record);
                    }
                    self.waiting.push((
                        id,
                        records
                            .into_iter()
                            .map(|record| Logged::Plain(record, self.now.wall))
                            .collect(),
                    ));
                }
                Effect::AppendInTransaction(id, records) => {
                    let producer = self.transaction.expect("a commit in a transaction").producer_id;
                    let _ = writeln!(self.output, "in the transaction of {producer}:");
                    for record in &records {
                        self.print_record(record);
                    }
                    self.waiting.push((
                        id,
                        records
                            .into_iter()
                            .map(|record| Logged::InTransaction(producer, record))
                            .collect(),
                    ));
                }
                Effect::AppendMarker(id) => {
                    let end = self.transaction.expect("an end");
                    let _ = writeln!(
                        self.output,
                        "marker: {} of {}",
                        if end.commits { "commit" } else { "abort" },
                        end.producer_id
                    );
                    self.waiting.push((id, vec![Logged::End(end)]));
                }
                Effect::Reply(ticket, reply) => {
                    let name = &self.names[ticket as usize];
                    let _ = writeln!(self.output, "{name}: {}", reply_text(reply));
                }
                Effect::Expelled(_, member, why) => {
                    _ = writeln!(self.output, "expelled: {member} ({why:?})")
                }
            }
        }
    }

    fn print_record(&mut self, record: &Record) {
        let _ = match record {
            Record::Streams(group, value) => {
                let (key, bytes) = record.encode();
                let decoded = Record::decode(&key, bytes.as_ref()).expect("it decodes");
                assert_eq!(decoded.map(|it| it.encode()), Some((key, bytes)));
                if !self.prints_streams_records {
                    return;
                }
                writeln!(self.output, "record: {group} {}", streams::script::record_text(value))
            }
            Record::Consumers(group, value) => writeln!(
                self.output,
                "record: {group} epoch {:?}",
                value.map(|value| value.epoch.get())
            ),
            Record::Targets(group, value) => writeln!(
                self.output,
                "record: {group} targets of {:?}",
                value.map(|value| value.epoch.get())
            ),
            Record::Consumer(group, id, value) => {
                let metadata = value.as_ref().map(|value| {
                    format!("{:?} {:?}", value.topics, value.pattern.as_deref().unwrap_or_default())
                });
                writeln!(
                    self.output,
                    "record: {group} {id} reads {}",
                    metadata.unwrap_or("nothing, it is gone".into())
                )
            }
            Record::Target(group, id, value) => {
                writeln!(
                    self.output,
                    "record: {group} {id} target {}",
                    value.as_ref().map_or("-".into(), |slots| slots_text(slots.iter()))
                )
            }
            Record::Current(group, id, None) => {
                writeln!(self.output, "record: {group} {id} has nothing")
            }
            Record::Current(group, id, Some(value)) => {
                let revoking = if value.revoking.is_empty() {
                    String::new()
                } else {
                    format!(" gives up {}", slots_text(value.revoking.keys()))
                };
                let away = if value.is_away { " away" } else { "" };
                let has = slots_text(value.assigned.keys());
                writeln!(
                    self.output,
                    "record: {group} {id}{away} {:?} epoch {} has {has}{revoking}",
                    value.state,
                    value.epoch.get()
                )
            }
            Record::Group(group, None) => writeln!(self.output, "record: {group} is gone"),
            Record::Group(group, Some(r)) => {
                let members: Vec<_> =
                    r.members.iter().map(|m| format!("{}={:?}", m.id, m.assignment)).collect();
                writeln!(
                    self.output,
                    "record: {group} generation {} {:?} [{}]",
                    r.generation.get(),
                    r.protocol.as_deref(),
                    members.join(" ")
                )
            }
            Record::Offset(group, at, None) => {
                writeln!(self.output, "record: {group} {}:{} is gone", at.topic, at.partition)
            }
            Record::Offset(group, at, Some(c)) => {
                writeln!(self.output, "record: {group} {}:{}={}", at.topic, at.partition, c.offset)
            }
        };
    }
}

fn reply_text(reply: Reply) -> String {
    let each = |results: Vec<Result<(), GroupError>>| {
        results
            .into_iter()
            .map(|one| one.map_or_else(|e| format!("{e:?}"), |()| "ok".into()))
            .collect::<Vec<_>>()
            .join(", ")
    };
    match reply {
        Reply::Join(Ok(j)) => {
            let members: Vec<_> =
                j.members.iter().map(|m| format!("{}:{:?}", m.id, m.metadata)).collect();
            let skip = if j.skip_assignment { " skip" } else { "" };
            let protocol = j.protocol.as_deref().unwrap_or("-").to_owned();
            let leader = j.leader.map_or("-".into(), |leader| leader.to_string());
            format!(
                "joined as {} generation {} {protocol} leader {leader}{skip} [{}]",
                j.member,
                j.generation.get(),
                members.join(" ")
            )
        }
        Reply::Join(Err(JoinRejection { member, error })) => {
            format!("{error:?} {}", member.map_or("-".into(), |m| m.to_string()))
        }
        Reply::Sync(Ok(s)) => format!("gets {:?}", s.assignment),
        Reply::Sync(Err(error)) => format!("{error:?}"),
        Reply::Heartbeat(result) | Reply::Delete(result) | Reply::EndTransaction(result) => {
            result.map_or_else(|e| format!("{e:?}"), |()| "ok".into())
        }
        Reply::ConsumerHeartbeat(Ok(beaten)) => {
            let epoch =
                beaten.epoch.map_or("gone".into(), |epoch| format!("epoch {}", epoch.get()));
            let slots = |(id, partitions): &(crate::types::TopicId, Vec<i32>)| {
                format!("{}{partitions:?}", id_text(*id))
            };
            let has = beaten.assignment.map_or(String::new(), |topics| {
                format!(" has {}", topics.iter().map(slots).collect::<String>())
            });
            format!("{} {epoch} next {}{has}", beaten.member, beaten.interval_ms)
        }
        Reply::StreamsHeartbeat(Ok(reply)) => streams::script::reply_text(&reply),
        Reply::ConsumerHeartbeat(Err(error)) | Reply::StreamsHeartbeat(Err(error)) => {
            format!("{error:?}")
        }
        Reply::Leave(result) | Reply::Commit(result) | Reply::DeleteOffsets(result) => {
            result.map_or_else(|e| format!("{e:?}"), each)
        }
    }
}

fn pairs(text: &str) -> Vec<(&str, &str)> {
    text.split(',')
        .filter(|one| !one.is_empty())
        .map(|one| one.split_once(':').unwrap_or((one, "")))
        .collect()
}

/// Encodes consumer protocol data. `@TOPIC=TOPIC/0/1` is a subscription with owned partitions, and
/// `=TOPIC/0/1` is an assignment.
fn consumer_bytes(topics: &str, partitions: &str) -> Bytes {
    let mut parts = partitions.split('/');
    let name = parts.next().unwrap_or_default();
    let owned = parts.map(|index| partition(&format!("{name}:{index}"))).collect();
    // A `!` before the `=` adds user data.
    let (topics, user_data) = topics
        .strip_suffix('!')
        .map_or((topics, None), |topics| (topics, Some(Bytes::from_static(b"own"))));
    match (topics.strip_prefix('@'), user_data) {
        (None, None) => encode_assignment(&owned),
        (None, Some(_)) => [
            encode_assignment(&owned).strip_suffix(&[0xff; 4]).unwrap_or_default(),
            b"\0\0\0\x03own",
        ]
        .concat()
        .into(),
        (Some(topics), user_data) => Subscription {
            topics: topics.split('+').map(str::to_owned).collect(),
            owned,
            user_data,
            ..Subscription::default()
        }
        .encode(),
    }
}

/// Encodes `@a+b` as a subscription to those topics, and text with `=` by [`consumer_bytes`]. Other
/// text is used as is.
fn bytes(text: &str) -> Bytes {
    if let Some((topics, partitions)) = text.split_once('=') {
        return consumer_bytes(topics, partitions);
    }
    let Some(topics) = text.strip_prefix('@') else {
        return Bytes::copy_from_slice(text.as_bytes());
    };
    let topics: Vec<_> = topics.split('+').filter(|t| !t.is_empty()).collect();
    let mut out = vec![0, 1];
    out.extend((topics.len() as i32).to_be_bytes());
    for topic in topics {
        out.extend((topic.len() as i16).to_be_bytes());
        out.extend(topic.as_bytes());
    }
    out.into()
}

fn member_id(text: &str) -> Option<MemberId> {
    (!text.is_empty()).then(|| MemberId::new(text))
}

fn member_ref(group: Arc<str>, generation: &str, member: &str, words: &Words<'_>) -> MemberRef {
    MemberRef {
        group,
        member: member_id(member),
        instance: words.maybe("instance").map(InstanceId::new),
        generation: Generation::new(generation.parse().expect("a generation")),
    }
}

/// Derives a topic id from the bytes of its name.
fn topic_id(name: &str) -> crate::types::TopicId {
    let mut bytes = [0; 16];
    for (to, from) in bytes.iter_mut().zip(name.bytes()) {
        *to = from;
    }
    crate::types::Uuid::from_bytes(bytes)
}

fn id_text(id: crate::types::TopicId) -> String {
    id.to_bytes().iter().take_while(|byte| **byte != 0).map(|byte| char::from(*byte)).collect()
}

fn slots_text<'a>(slots: impl Iterator<Item = &'a TopicIdPartition>) -> String {
    let texts: Vec<String> =
        slots.map(|(id, partition)| format!("{}:{partition}", id_text(*id))).collect();
    if texts.is_empty() { "nothing".into() } else { texts.join(",") }
}

fn topic(name: &str) -> TopicName {
    TopicName::new(name).expect("a topic")
}

/// Parses `USER/TOPIC,…` into ACLs that allow Describe.
fn authorization(text: &str) -> Authorization {
    let mut acls = Acls::default();
    for (user, topic) in text.split(',').filter_map(|one| one.split_once('/')) {
        acls.insert(&Acl::parse_for_test(&format!("allow {user} * describe topic {topic}")));
    }
    Authorization { authorizer: Authorizer::default(), acls }
}

fn partition(text: &str) -> TopicPartition {
    let (name, index) = text.split_once(':').expect("topic:partition");
    TopicPartition {
        topic: topic(name.trim_end_matches('\'')),
        partition: PartitionIndex::new(index.parse().expect("a number")).expect("not negative"),
    }
}

fn offset_to_commit(text: &str, metadata: &str) -> OffsetToCommit {
    let (at, offset) = text.split_once('=').expect("topic:partition=offset");
    let metadata = match metadata.strip_prefix('*') {
        Some(count) => "é".repeat(count.parse().expect("how many")).into(),
        None => metadata.into(),
    };
    let offset = offset.parse().expect("an offset");
    // A commit for a recreated topic carries its topic id.
    let topic_id =
        at.split_once(':').map(|(name, _)| name).filter(|name| name.ends_with('\'')).map(topic_id);
    let committed = Committed {
        offset,
        leader_epoch: None,
        metadata,
        committed_at: WallMs(0),
        expires_at: None,
        topic_id,
    };
    OffsetToCommit { partition: partition(at), committed }
}
