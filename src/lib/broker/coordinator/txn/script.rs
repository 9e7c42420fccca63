//! Runs the scripts in `tests/scripts/txn/` against one coordinator.
//!
//! A script consists of blocks that are separated by blank lines. Each block has commands, `----`
//! and the expected output. `UPDATE_EXPECT=1` rewrites the expectations. In the commands below, `A`
//! labels the request, `P:E` is a producer id and epoch, and brackets mark optional arguments.
//!
//! ```text
//! rules [expiration=MS]                         start a new coordinator
//! init A ID [known=P:E] [timeout=MS]
//! add A ID P:E TOPIC:PARTITION,… [v2] · verify A ID P:E TOPIC:PARTITION,…
//! end A ID P:E commit|abort [v2]
//! slow · marked                                 delay markers; write the delayed ones
//! hold · release                                delay appends; commit the delayed ones
//! refuse [storage|leader|replicas|large]        reject the delayed appends
//! late                                          time out the delayed appends, which can still commit
//! wait MS                                       advance the clock and fire the timers
//! overdue · forget                              abort timed-out transactions; remove expired ids
//! show · restart · deadline
//! aged ID EPOCH                                 restart with the id at this epoch
//! ```

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::Arc;

use super::*;
use crate::types::script::{check_all, play};
use crate::types::{
    PartitionIndex, ProducerEpoch, ProducerId, Tick, TopicName, TopicPartition, TransactionalId,
    WallMs,
};

#[test]
fn scripts() {
    check_all("tests/scripts/txn", run);
}

fn run(script: &str) -> String {
    let mut harness = Harness::new(TxnCoordinatorConfig::default());
    play(script, |commands| {
        for line in commands {
            harness.command(line);
        }
        std::mem::take(&mut harness.output)
    })
}

struct Harness {
    transactions: Transactions,
    config: Arc<TxnCoordinatorConfig>,
    now: Now,
    log: Vec<Record>,
    waiting: Vec<(AppendId, Vec<Record>)>,
    delays_appends: bool,
    markers: Vec<TxnMarkers>,
    delays_markers: bool,
    /// The request of each ticket. One that needs a producer id is repeated with one, as the broker
    /// does.
    requests: Vec<(String, TransactionalId, TxnRequest)>,
    last_id: i64,
    output: String,
}

impl Harness {
    fn new(config: TxnCoordinatorConfig) -> Harness {
        let config = Arc::new(config);
        Harness {
            transactions: Transactions::new(config.clone()),
            config,
            now: Now { tick: Tick::from_ms(0), wall: WallMs(1_000_000) },
            log: vec![],
            waiting: vec![],
            delays_appends: false,
            markers: vec![],
            delays_markers: false,
            requests: vec![],
            last_id: 0,
            output: String::new(),
        }
    }

    fn command(&mut self, line: &str) {
        let words: Vec<_> = line.split_whitespace().collect();
        let word = |n: usize| words.get(n).copied().unwrap_or_default();
        let named =
            |name: &str| words.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
        let protocol = if words.contains(&"v2") { Protocol::V2 } else { Protocol::V1 };
        match word(0) {
            "rules" => {
                let id_expiration_ms =
                    named("expiration").map_or(1_000, |ms| ms.parse().expect("milliseconds"));
                *self = Harness::new(TxnCoordinatorConfig {
                    id_expiration_ms,
                    ..TxnCoordinatorConfig::default()
                });
            }
            "init" => {
                let timeout_ms =
                    named("timeout").map_or(60_000, |ms| ms.parse().expect("milliseconds"));
                self.send(
                    word(1),
                    word(2),
                    TxnRequest::Init(InitParams {
                        timeout_ms,
                        known: named("known").map(producer),
                        fresh: None,
                    }),
                );
            }
            "add" => {
                let partitions = partitions(word(4));
                self.send(
                    word(1),
                    word(2),
                    TxnRequest::Add { producer: producer(word(3)), partitions, protocol },
                );
            }
            "verify" => {
                let partitions = partitions(word(4)).into_iter().collect();
                self.send(
                    word(1),
                    word(2),
                    TxnRequest::Verify { producer: producer(word(3)), partitions },
                );
            }
            "end" => {
                let result = if word(4) == "commit" { TxnResult::Commit } else { TxnResult::Abort };
                self.send(
                    word(1),
                    word(2),
                    TxnRequest::End {
                        producer: producer(word(3)),
                        ending: result,
                        protocol,
                        fresh: None,
                    },
                );
            }
            "slow" => self.delays_markers = true,
            "marked" => {
                self.delays_markers = false;
                self.write_markers();
            }
            "hold" => self.delays_appends = true,
            "release" => {
                self.delays_appends = false;
                self.commit_appends();
            }
            "refuse" => self.reject_appends(word(1)),
            "late" => {
                for (append, _) in self.waiting.clone() {
                    self.step(Event::Late(append, AppendFailure::NotReplicated));
                }
            }
            "wait" => self.wait(word(1).parse().expect("milliseconds")),
            "overdue" => self.step(Event::AbortOverdue),
            "forget" => self.step(Event::ForgetUnused),
            "aged" => {
                let last = self
                    .log
                    .iter()
                    .rfind(|(id, _)| **id == *word(1))
                    .expect("an id of the log")
                    .clone();
                let epoch =
                    ProducerEpoch::new(word(2).parse().expect("a number")).expect("not negative");
                let aged =
                    last.1.map(|txn| Txn { producer: Producer { epoch, ..txn.producer }, ..txn });
                self.log.push((last.0, aged));
                self.restart();
            }
            "show" => self.show(),
            "restart" => self.restart(),
            "deadline" => {
                let _ = writeln!(
                    self.output,
                    "deadline {:?}",
                    self.transactions.next_deadline().map(Tick::as_ms)
                );
            }
            other => panic!("no command {other}"),
        }
    }

    fn send(&mut self, name: &str, id: &str, request: TxnRequest) {
        let id: TransactionalId = id.trim_matches('\'').into();
        self.requests.push((name.to_owned(), id.clone(), request.clone()));
        self.step(Event::Request((self.requests.len() - 1) as Ticket, id, request));
    }

    fn reject_appends(&mut self, cause: &str) {
        let cause = match cause {
            "leader" => AppendFailure::NotLeader,
            "replicas" => AppendFailure::NotReplicated,
            "large" => AppendFailure::TooLarge,
            _ => AppendFailure::Storage,
        };
        self.delays_appends = false;
        for (append, _) in std::mem::take(&mut self.waiting) {
            self.step(Event::Rejected(append, cause));
        }
    }

    fn wait(&mut self, ms: u64) {
        let end = self.now.tick.plus_ms(ms);
        loop {
            let next = self.transactions.next_deadline().filter(|at| *at <= end);
            let to = next.unwrap_or(end);
            self.now.wall = WallMs(self.now.wall.0 + to.ms_since(self.now.tick) as i64);
            self.now.tick = self.now.tick.max(to);
            if next.is_none() {
                return;
            }
            self.step(Event::TimePassed);
        }
    }

    fn restart(&mut self) {
        self.transactions = Transactions::new(self.config.clone());
        self.markers.clear();
        // Round-trip the records through their encoding, which drops the fields that exist only in
        // memory.
        for (key, value) in self.log.iter().map(super::layout::encode) {
            self.transactions.replay(
                super::layout::decode(&key, value.as_ref()).expect("well-formed").expect("known"),
            );
        }
        let mut out = vec![];
        self.transactions.replayed(&mut out);
        self.handle_effects(out);
    }

    fn step(&mut self, event: Event) {
        let mut out = vec![];
        self.transactions.step(self.now, event, &mut out);
        self.handle_effects(out);
    }

    fn handle_effects(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Append(append, records) => {
                    for (id, txn) in &records {
                        let _ = writeln!(
                            self.output,
                            "record: {id} {}",
                            txn.as_ref().map_or("is forgotten".into(), txn_text)
                        );
                    }
                    self.waiting.push((append, records));
                }
                Effect::WriteMarkers(markers) => {
                    let TxnMarkers { id, producer, ending: result, protocol, partitions } =
                        &markers;
                    let _ = writeln!(
                        self.output,
                        "mark: {id} {} {result:?} {protocol:?} {}",
                        name(*producer),
                        names(partitions)
                    );
                    self.markers.push(markers);
                }
                Effect::Reply(ticket, reply) => self.reply(ticket, reply),
                Effect::TimedOut(id, timeout_ms) => {
                    _ = writeln!(self.output, "timed out: {id} after {timeout_ms} ms")
                }
            }
        }
        if !self.delays_appends {
            self.commit_appends();
        }
        if !self.delays_markers {
            self.write_markers();
        }
    }

    fn reply(&mut self, ticket: Ticket, reply: Reply) {
        let (label, id, request) = self.requests[ticket as usize].clone();
        if reply == Err(TxnError::ProducerIdNeeded) {
            self.last_id += 1;
            let new_id = ProducerId::new(self.last_id);
            let request = match request {
                TxnRequest::Init(init) => TxnRequest::Init(InitParams { fresh: new_id, ..init }),
                TxnRequest::End { producer, ending: result, protocol, .. } => {
                    TxnRequest::End { producer, ending: result, protocol, fresh: new_id }
                }
                TxnRequest::Add { .. } | TxnRequest::Verify { .. } => {
                    panic!("nobody needs an id for {request:?}")
                }
            };
            self.step(Event::Request(ticket, id, request));
            return;
        }
        let text = match reply {
            Ok(TxnResponse::Producer(producer)) => format!("is {}", name(producer)),
            Ok(TxnResponse::Added) => "ok".into(),
            Ok(TxnResponse::Verified(is_added)) => format!("{is_added:?}"),
            Err(error) => format!("{error:?}"),
        };
        let _ = writeln!(self.output, "{label}: {text}");
    }

    fn commit_appends(&mut self) {
        let waiting = std::mem::take(&mut self.waiting);
        let Some((last, _)) = waiting.last() else { return };
        let last = *last;
        self.log.extend(waiting.into_iter().flat_map(|(_, records)| records));
        self.step(Event::Committed(last));
    }

    fn write_markers(&mut self) {
        for TxnMarkers { id, producer, .. } in std::mem::take(&mut self.markers) {
            self.step(Event::MarkersWritten(id, producer));
        }
    }

    fn show(&mut self) {
        for (id, txn) in self.transactions.list() {
            let _ = writeln!(self.output, "{id} {}", txn_text(txn));
        }
    }
}

fn txn_text(txn: &Txn) -> String {
    let next = txn.next_id.map_or(String::new(), |id| format!(" then {id}"));
    format!("{} {}{next} {}", txn.state.name(), name(txn.producer), names(&txn.partitions))
        .trim_end()
        .to_owned()
}

fn name(producer: Producer) -> String {
    format!("{}:{}", producer.id, producer.epoch)
}

fn names(partitions: &BTreeSet<TopicPartition>) -> String {
    partitions
        .iter()
        .map(|at| format!("{}:{}", at.topic, at.partition))
        .collect::<Vec<_>>()
        .join(",")
}

fn producer(text: &str) -> Producer {
    let (id, epoch) = text.split_once(':').expect("id:epoch");
    Producer {
        id: ProducerId::new(id.parse().expect("a number")).expect("not negative"),
        epoch: ProducerEpoch::new(epoch.parse().expect("a number")).expect("not negative"),
    }
}

fn partitions(text: &str) -> BTreeSet<TopicPartition> {
    let one = |text: &str| {
        let (topic, index) = text.split_once(':').expect("topic:partition");
        let partition =
            PartitionIndex::new(index.parse().expect("a number")).expect("not negative");
        TopicPartition { topic: TopicName::new(topic).expect("a topic"), partition }
    };
    text.split(',').filter(|one| !one.is_empty()).map(one).collect()
}
