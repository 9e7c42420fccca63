//! Interprets the scripts in `tests/scripts/replica` against one replica. `types/script.rs`
//! describes the file format.
//!
//! Arguments in brackets are optional. Brokers are numbers, and broker N has the broker epoch 10 ×
//! N by default.
//!
//! ```text
//! replica ME leader=N [epoch=E] [pe=P] isr=N,… [replicas=N,…] [eligible=N[@EPOCH],…]
//!     [min=N] [lag=MS] [start=] [hw=] [end=]
//! assign [leader=] [epoch=] [pe=] [isr=] [replicas=] [eligible=]
//!     omitted fields are unchanged; `leader=-` is no leader
//! rules [min=] [lag=] [unclean=1]
//! append END · synced END|- · died N · cut START END · learn HW START
//! fetch BY END [epoch=] [start=] [synced=]
//!     `epoch=-` omits the broker epoch
//! answer accepted isr=N,… pe=P | refused | superseded | unanswered [epoch= at=P]
//! await T UPTO [for=MS] · wait MS
//!     `wait` fires every timer that becomes due
//! admit all|leader · lead [E] · known [E] · follower N [EPOCH] · settled · hw · isr · deadline
//! end-of E [latest=E] [found=E:END] · low START · has N OFFSET
//! ask [last=E]
//!     builds a follower's fetch
//! said records|range START END|outside|notnow|failed|diverging E|- END [own=E:END]
//! ```
//!
//! `said` handles a response to the last `ask`. Its option `start=N` is the leader's log start
//! offset. The follower's log is described by `last=E` (last epoch), `own_start=N`, `compacted=N`
//! (compaction reach) and `open=yes` (a transaction is open).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Write as _};

use super::*;
use crate::types::script::play;

pub(super) fn run(script: &str) -> String {
    let mut harness = None;
    play(script, |commands| {
        let mut output = String::new();
        for line in commands {
            let args = Args::of(line);
            if args.at(0) == "replica" {
                harness = Some(Harness::new(&args));
            } else {
                harness.as_mut().expect("a replica comes first").command(&args, &mut output);
            }
        }
        output
    })
}

struct Args<'a>(Vec<&'a str>, BTreeMap<&'a str, &'a str>);

impl<'a> Args<'a> {
    fn of(line: &'a str) -> Args<'a> {
        let (named, plain): (Vec<&str>, Vec<&str>) =
            line.split_whitespace().partition(|word| word.contains('='));
        Args(plain, named.into_iter().filter_map(|w| w.split_once('=')).collect())
    }
    fn at(&self, n: usize) -> &'a str {
        self.0.get(n).copied().unwrap_or_default()
    }
    fn maybe(&self, key: &str) -> Option<&'a str> {
        self.1.get(key).copied()
    }
    fn number(&self, key: &str, default: i64) -> i64 {
        self.maybe(key).map_or(default, number)
    }
}

fn number(text: &str) -> i64 {
    text.parse().unwrap_or_else(|_| panic!("{text:?} is no number"))
}

fn broker(text: &str) -> BrokerId {
    BrokerId::new(number(text) as i32).expect("not negative")
}

fn offset(text: &str) -> Offset {
    Offset::new(number(text)).expect("not negative")
}

fn epoch(text: &str) -> LeaderEpoch {
    LeaderEpoch::new(number(text) as i32).expect("not negative")
}

fn registration(number: i64) -> BrokerEpoch {
    BrokerEpoch::new(number).expect("not negative")
}

fn brokers(text: &str) -> BTreeSet<BrokerId> {
    text.split(',').filter(|one| !one.is_empty()).map(broker).collect()
}

fn eligible(text: &str) -> BTreeMap<BrokerId, BrokerEpoch> {
    let one = |one: &str| match one.split_once('@') {
        Some((id, epoch)) => (broker(id), registration(number(epoch))),
        None => (broker(one), registration(number(one) * 10)),
    };
    text.split(',').filter(|one| !one.is_empty()).map(one).collect()
}

fn epoch_end(text: &str) -> (LeaderEpoch, Offset) {
    let (at, end) = text.split_once(':').expect("epoch:end");
    (epoch(at), offset(end))
}

fn join(ids: impl IntoIterator<Item = impl std::fmt::Display>) -> String {
    ids.into_iter().map(|id| id.to_string()).collect::<Vec<_>>().join(",")
}

struct Harness {
    replica: Replica,
    now: Tick,
    last_fetch: Option<FollowerFetch>,
}

impl Harness {
    fn new(args: &Args<'_>) -> Harness {
        let isr = args.maybe("isr").unwrap_or("1");
        let replicas = args.maybe("replicas").unwrap_or(isr);
        let assignment = Assignment {
            leader: args.maybe("leader").filter(|id| *id != "-").map(broker),
            leader_epoch: epoch(args.maybe("epoch").unwrap_or("0")),
            partition_epoch: args.number("pe", 0) as i32,
            isr: brokers(isr),
            replicas: brokers(replicas),
            replication_factor: brokers(replicas).len(),
            removing: brokers(args.maybe("removing").unwrap_or_default()),
            eligible: eligible(args.maybe("eligible").unwrap_or(replicas)),
        };
        let rules = ReplicaConfig {
            min_in_sync: Some(args.number("min", 1) as u32),
            lag_ms_max: args.number("lag", 30_000) as u64,
            elects_uncleanly: false,
        };
        let at = |key| offset(args.maybe(key).unwrap_or("0"));
        let offsets = LogOffsets {
            start: at("start"),
            high_watermark: at("hw"),
            end: at("end"),
            synced_end: None,
        };
        let now = Tick::from_ms(1_000_000);
        Harness {
            replica: Replica::new(broker(args.at(1)), now, assignment, rules, offsets),
            now,
            last_fetch: None,
        }
    }

    fn command(&mut self, args: &Args<'_>, output: &mut String) {
        match args.at(0) {
            "assign" => self.assign(args, output),
            "rules" => {
                let before = self.replica.rules();
                let rules = ReplicaConfig {
                    min_in_sync: Some(
                        args.number("min", before.min_in_sync.unwrap_or(1).into()) as u32
                    ),
                    lag_ms_max: args.number("lag", before.lag_ms_max as i64) as u64,
                    elects_uncleanly: args.number("unclean", before.elects_uncleanly.into()) == 1,
                };
                self.step(Event::Rules(rules), output);
            }
            "append" => self.step(Event::Appended { end: offset(args.at(1)) }, output),
            "synced" => {
                let end = Some(args.at(1)).filter(|end| *end != "-").map(offset);
                self.step(Event::Synced(end), output)
            }
            "died" => self.step(Event::Died(broker(args.at(1))), output),
            "cut-off" => self.step(Event::Isolated(true), output),
            "serve" => output.push_str(&format!(
                "{:?}\n",
                self.replica
                    .check_readable(None, true, None)
                    .map_err(|refusal| refusal.to_string())
            )),
            "back" => self.step(Event::Isolated(false), output),
            "cut" => self.step(
                Event::Truncated { start: offset(args.at(1)), end: offset(args.at(2)) },
                output,
            ),
            "learn" => self.step(
                Event::LeaderOffsets {
                    high_watermark: offset(args.at(1)),
                    start: offset(args.at(2)),
                },
                output,
            ),
            "fetch" => {
                let default = number(args.at(1)) * 10;
                let broker_epoch =
                    Some(args.maybe("epoch").map_or(Some(default), |text| text.parse().ok()))
                        .flatten();
                let event = Event::Fetched {
                    by: broker(args.at(1)),
                    broker_epoch: broker_epoch.map(registration),
                    start: args.maybe("start").map(offset),
                    end: offset(args.at(2)),
                    synced_end: args.maybe("synced").map(offset),
                };
                self.step(event, output);
            }
            "answer" => self.answer(args, output),
            "await" => {
                let deadline = self.now.plus_ms(args.number("for", 10_000) as u64);
                let ticket = Ticket(number(args.at(1)) as u64);
                let upto = offset(args.at(2));
                let epoch =
                    args.maybe("under").map_or(self.replica.assignment().leader_epoch, epoch);
                self.step(Event::Await { ticket, upto, epoch, deadline }, output);
            }
            "wait" => self.wait(number(args.at(1)) as u64, output),
            _ => self.query(args, output),
        }
    }

    fn assign(&mut self, args: &Args<'_>, output: &mut String) {
        let mut assignment = self.replica.assignment().clone();
        if let Some(leader) = args.maybe("leader") {
            assignment.leader = Some(leader).filter(|id| *id != "-").map(broker);
        }
        assignment.leader_epoch = args.maybe("epoch").map_or(assignment.leader_epoch, epoch);
        assignment.partition_epoch = args.number("pe", assignment.partition_epoch.into()) as i32;
        assignment.isr = args.maybe("isr").map_or(assignment.isr, brokers);
        assignment.replicas = args.maybe("replicas").map_or(assignment.replicas, brokers);
        assignment.eligible = args.maybe("eligible").map_or(assignment.eligible, eligible);
        self.step(Event::Assigned(assignment), output);
    }

    fn answer(&mut self, args: &Args<'_>, output: &mut String) {
        let current = self.replica.assignment();
        let leader_epoch = args.maybe("epoch").map_or(current.leader_epoch, epoch);
        let partition_epoch = args.number("at", current.partition_epoch.into()) as i32;
        let response = match args.at(1) {
            "accepted" => IsrResponse::Accepted {
                isr: brokers(args.maybe("isr").expect("isr=")),
                partition_epoch: args.number("pe", i64::from(partition_epoch) + 1) as i32,
            },
            "refused" => IsrResponse::Rejected,
            "superseded" => IsrResponse::Superseded,
            "unanswered" => IsrResponse::Unanswered,
            other => panic!("no answer {other}"),
        };
        self.step(Event::IsrResponse { leader_epoch, partition_epoch, response }, output);
    }

    fn wait(&mut self, ms: u64, output: &mut String) {
        let end = self.now.plus_ms(ms);
        while let Some(at) = self.replica.next_deadline().filter(|at| *at <= end) {
            self.now = self.now.max(at);
            self.step(Event::Timer, output);
            assert!(
                self.replica.next_deadline() != Some(at),
                "a timer that fired is no longer due"
            );
        }
        self.now = end;
    }

    fn query(&mut self, args: &Args<'_>, output: &mut String) {
        let replica = &self.replica;
        let at = |n: usize| Some(args.at(n)).filter(|text| !text.is_empty());
        let named = |key| args.maybe(key);
        let line = match args.at(0) {
            "admit" => format_result(&replica.admit(if args.at(1) == "all" {
                Acks::All
            } else {
                Acks::Leader
            })),
            "lead" => format_result(&replica.check_leader(at(1).map(epoch))),
            "known" => format_result(&replica.check_leader_epoch(at(1).map(epoch))),
            "follower" => format_result(
                &replica
                    .check_follower(
                        broker(args.at(1)),
                        at(2).map(|text| registration(number(text))),
                    )
                    .map(|()| "may copy"),
            ),
            "settled" => format_result(&replica.check_high_watermark().map(|()| "settled")),
            "hw" => format!("high watermark {}", replica.high_watermark()),
            "isr" => format!(
                "isr {} epoch {}",
                join(&replica.assignment().isr),
                replica.assignment().partition_epoch
            ),
            "deadline" => match replica.next_deadline() {
                Some(at) => format!("in {} ms", at.ms_since(self.now)),
                None => "no deadline".to_owned(),
            },
            "end-of" => match replica.end_of_epoch(
                epoch(args.at(1)),
                named("latest").map(epoch),
                named("found").map(epoch_end),
            ) {
                Some((epoch, end)) => format!("epoch {epoch} ended at {end}"),
                None => "nothing of that epoch".to_owned(),
            },
            "low" => {
                format!(
                    "low watermark {}",
                    replica
                        .low_watermark(offset(args.at(1)))
                        .map_or("unknown".to_owned(), |o| o.to_string())
                )
            }
            "has" => format!("has {}", replica.has(broker(args.at(1)), offset(args.at(2)))),
            "ask" => {
                self.last_fetch = replica.next_fetch(named("last").map(epoch));
                match self.last_fetch {
                    Some(ask) => format!(
                        "asks {} of epoch {} from {}",
                        ask.leader, ask.leader_epoch, ask.from
                    ),
                    None => "asks nobody".to_owned(),
                }
            }
            "said" => {
                let last_fetch = self.last_fetch.expect("asked before");
                let last_epoch =
                    named("last").map_or(last_fetch.last_epoch, |text| Some(epoch(text)));
                let [start, compaction_reach] =
                    ["own_start", "compacted"].map(|key| named(key).map_or(Offset::ZERO, offset));
                let own = FollowerLog {
                    start,
                    last_epoch,
                    has_open: named("open").is_some(),
                    compaction_reach,
                };
                format!(
                    "{:?}",
                    replica.handle_fetch_response(&last_fetch, own, parse_response(args))
                )
                .to_lowercase()
            }
            other => panic!("no command {other}"),
        };
        output.push_str(&line);
        output.push('\n');
    }

    fn step(&mut self, event: Event, output: &mut String) {
        let mut out = Vec::new();
        self.replica.step(self.now, event, &mut out);
        for effect in out {
            let _ = match effect {
                Effect::HighWatermarkMoved(to) => writeln!(output, "high watermark {to}"),
                Effect::Complete { ticket, outcome } => {
                    writeln!(output, "{}: {outcome:?}", ticket.0)
                }
                Effect::ProposeIsr { leader_epoch, partition_epoch, isr } => {
                    let one = |(id, epoch): (BrokerId, Option<BrokerEpoch>)| match epoch {
                        Some(epoch) => format!("{id}@{epoch}"),
                        None => id.to_string(),
                    };
                    writeln!(
                        output,
                        "propose isr {} at {leader_epoch}/{partition_epoch}",
                        join(isr.into_iter().map(one))
                    )
                }
                Effect::RaiseStart(to) => writeln!(output, "start {to}"),
                Effect::LowWatermarkMoved => writeln!(output, "low watermark moved"),
            };
        }
    }
}

fn format_result<T: Debug>(outcome: &Result<T, ReplicaError>) -> String {
    match outcome {
        Ok(fine) => format!("{fine:?}").replace('"', ""),
        Err(error) => {
            format!("{}: {error}", format!("{error:?}").split(' ').next().unwrap_or_default())
        }
    }
}

fn parse_response(args: &Args<'_>) -> LeaderResponse {
    let start = args.maybe("start").map_or(Offset::ZERO, offset);
    match args.at(1) {
        "records" => LeaderResponse::Records { start },
        "outside" => LeaderResponse::OutOfRange,
        "range" => LeaderResponse::Range { start: offset(args.at(2)), end: offset(args.at(3)) },
        "notnow" => LeaderResponse::NotNow,
        "failed" => LeaderResponse::Failed,
        "diverging" => LeaderResponse::Diverging {
            epoch: Some(args.at(2)).filter(|text| *text != "-").map(epoch),
            end: offset(args.at(3)),
            own: args.maybe("own").map(epoch_end),
            start,
        },
        other => panic!("a leader does not say {other}"),
    }
}
