//! A randomized model test of three replicas and a controller.
//!
//! The faults are late metadata, lost responses, proposals that arrive after their retry, crashes
//! and deleted records. In every order, acknowledged records survive (I1), logs agree below the
//! high watermark (I2), the high watermark never decreases (I3), and an acknowledged record is on
//! `min.insync.replicas` nodes (I7).

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::*;

const NODES: [i32; 3] = [1, 2, 3];
const MIN_IN_SYNC: u32 = 2;

type Entry = (LeaderEpoch, u64);

fn broker(id: i32) -> BrokerId {
    BrokerId::new(id).expect("not negative")
}

fn offset(at: usize) -> Offset {
    Offset::new(i64::try_from(at).expect("small")).expect("not negative")
}

fn index(at: Offset) -> usize {
    usize::try_from(at.get()).expect("small")
}

/// The epochs and values of a log's records. Deleted records stay, because their effect on producer
/// and transaction state remains.
#[derive(Default)]
struct Log {
    /// `None` below the offset at which the log was restarted.
    entries: Vec<Option<Entry>>,
    start: Offset,
}

impl Log {
    fn end(&self) -> Offset {
        offset(self.entries.len())
    }
    /// Returns whether the log has this record, or was restarted after it.
    fn holds(&self, index_in_log: usize, entry: Entry) -> bool {
        self.entries.get(index_in_log).is_some_and(|known| known.is_none_or(|known| known == entry))
    }
    /// The epochs that a real log would know, with offsets: those from the log start on, or the
    /// last one if no record is left.
    fn epochs(&self) -> impl DoubleEndedIterator<Item = (LeaderEpoch, Offset)> {
        let known = self
            .entries
            .iter()
            .enumerate()
            .skip(index(self.start).min(self.entries.len().saturating_sub(1)));
        known.filter_map(|(index_in_log, entry)| {
            Some((entry.as_ref()?.0, offset(index_in_log).max(self.start)))
        })
    }
    fn latest(&self) -> Option<LeaderEpoch> {
        self.epochs().next_back().map(|(epoch, _)| epoch)
    }
    /// Models `Log::end_of_epoch`.
    fn end_of(&self, requested: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        if self.latest()? == requested {
            return Some((requested, self.end()));
        }
        let (_, next) = self.epochs().find(|(epoch, _)| *epoch > requested)?;
        Some((
            self.epochs()
                .rfind(|(epoch, _)| *epoch <= requested)
                .map_or(requested, |(floor, _)| floor),
            next,
        ))
    }
    fn start_at(&mut self, start: Offset) {
        *self = Log { entries: vec![None; index(start)], start };
    }
}

/// The state of a follower's fetch.
enum Fetch {
    Requested(FollowerFetch),
    Responded(FollowerFetch, LeaderResponse, Vec<Option<Entry>>, Offset),
}

struct Node {
    id: BrokerId,
    log: Log,
    /// `None` while the process is dead.
    replica: Option<Replica>,
    /// How many entries of the controller's history it has applied.
    applied_count: usize,
    /// The last checkpointed high watermark.
    checkpointed: Offset,
    registration: BrokerEpoch,
    fetch: Option<Fetch>,
    /// Waiting `acks=all` producers, each with the offset after its record.
    waiting: BTreeMap<Ticket, (Offset, Entry)>,
}

/// An ISR proposal in flight.
#[derive(Clone)]
struct SentProposal {
    from: BrokerId,
    leader_epoch: LeaderEpoch,
    partition_epoch: i32,
    isr: BTreeMap<BrokerId, Option<BrokerEpoch>>,
    /// Whether the sender still waits for the response.
    awaited: bool,
}

struct World {
    random: fastrand::Rng,
    now: Tick,
    nodes: Vec<Node>,
    history: Vec<Assignment>,
    proposals: Vec<SentProposal>,
    acked: BTreeMap<usize, Entry>,
    /// The leader's highest high watermark in each epoch.
    high_watermarks: BTreeMap<LeaderEpoch, Offset>,
    values: u64,
    registrations: i64,
    lag_ms: u64,
    /// Each node's probability of acting, in percent. Slow nodes get their metadata late.
    pace: [u8; 3],
}

impl World {
    fn new(seed: u64) -> World {
        let all: BTreeSet<BrokerId> = NODES.map(broker).into();
        let registration = |id: i32| BrokerEpoch::new(i64::from(id)).expect("not negative");
        let first = Assignment {
            removing: BTreeSet::new(),
            leader: Some(broker(1)),
            leader_epoch: LeaderEpoch::ZERO,
            partition_epoch: 0,
            replication_factor: all.len(),
            isr: all.clone(),
            replicas: all,
            eligible: NODES.map(|id| (broker(id), registration(id))).into(),
        };
        let mut random = fastrand::Rng::with_seed(seed);
        let lag_ms = random.u64(10..300);
        let rules = ReplicaConfig {
            min_in_sync: Some(MIN_IN_SYNC),
            lag_ms_max: lag_ms,
            elects_uncleanly: false,
        };
        let offsets = LogOffsets {
            start: Offset::ZERO,
            high_watermark: Offset::ZERO,
            end: Offset::ZERO,
            synced_end: None,
        };
        let node = |id: i32| Node {
            id: broker(id),
            log: Log::default(),
            replica: Some(Replica::new(broker(id), Tick::default(), first.clone(), rules, offsets)),
            applied_count: 1,
            checkpointed: Offset::ZERO,
            registration: registration(id),
            fetch: None,
            waiting: BTreeMap::new(),
        };
        let pace = [(); 3].map(|()| random.u8(20..=100));
        World {
            random,
            now: Tick::default(),
            nodes: NODES.map(node).into(),
            history: vec![first],
            proposals: Vec::new(),
            acked: BTreeMap::new(),
            high_watermarks: BTreeMap::new(),
            values: 0,
            registrations: 10,
            lag_ms,
            pace,
        }
    }

    fn at(&self, id: BrokerId) -> usize {
        self.nodes.iter().position(|node| node.id == id).expect("one of three")
    }

    fn present(&self) -> &Assignment {
        self.history.last().expect("never empty")
    }

    fn step(&mut self, at: usize, event: Event) {
        let now = self.now;
        let mut out = Vec::new();
        let Some(replica) = &mut self.nodes[at].replica else { return };
        replica.step(now, event, &mut out);
        let from = self.nodes[at].id;
        for effect in out {
            match effect {
                Effect::HighWatermarkMoved(_) | Effect::LowWatermarkMoved => (),
                Effect::RaiseStart(start) => {
                    self.nodes[at].log.start = start.max(self.nodes[at].log.start)
                }
                Effect::Complete { ticket, outcome } => self.complete(at, ticket, outcome),
                Effect::ProposeIsr { leader_epoch, partition_epoch, isr } => {
                    self.proposals.push(SentProposal {
                        from,
                        leader_epoch,
                        partition_epoch,
                        isr,
                        awaited: true,
                    });
                }
            }
        }
    }

    fn complete(&mut self, at: usize, ticket: Ticket, outcome: Outcome) {
        let (upto, entry) =
            self.nodes[at].waiting.remove(&ticket).expect("a ticket completes once");
        if outcome != Outcome::Committed {
            return;
        }
        let index_in_log = index(upto) - 1;
        let holders = self.nodes.iter().filter(|node| node.log.holds(index_in_log, entry)).count();
        assert!(holders >= MIN_IN_SYNC as usize, "I7: acknowledged with {holders} copies");
        self.acked.insert(index_in_log, entry);
    }

    fn produce(&mut self, at: usize) {
        let Some(replica) = &self.nodes[at].replica else { return };
        let acks = if self.random.u8(..4) == 0 { Acks::Leader } else { Acks::All };
        let Ok(epoch) = replica.admit(acks) else { return };
        self.values += 1;
        let entry = (epoch, self.values);
        self.nodes[at].log.entries.push(Some(entry));
        let end = self.nodes[at].log.end();
        self.step(at, Event::Appended { end });
        if acks == Acks::All {
            let ticket = Ticket(self.values);
            let deadline = self.now.plus_ms(1000);
            self.nodes[at].waiting.insert(ticket, (end, entry));
            self.step(at, Event::Await { ticket, upto: end, epoch, deadline });
        }
    }

    /// Deletes some or all committed records on a leader.
    fn trim(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let Some(high_watermark) = node
            .replica
            .as_ref()
            .filter(|replica| replica.is_leader())
            .map(Replica::high_watermark)
        else {
            return;
        };
        node.log.start = node
            .log
            .start
            .max(offset(index(high_watermark).saturating_sub(self.random.usize(..3))));
    }

    /// Advances a follower's fetch by one stage: send it, serve it, or handle the response.
    fn fetch(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let Some(replica) = &node.replica else { return };
        match node.fetch.take() {
            None => node.fetch = replica.next_fetch(node.log.latest()).map(Fetch::Requested),
            Some(Fetch::Requested(request)) => {
                let (response, records, high_watermark) = self.serve_fetch(at, request);
                self.nodes[at].fetch =
                    Some(Fetch::Responded(request, response, records, high_watermark));
            }
            Some(Fetch::Responded(request, response, records, high_watermark)) => {
                self.handle_response(at, request, response, records, high_watermark)
            }
        }
    }

    fn serve_fetch(
        &mut self,
        by: usize,
        request: FollowerFetch,
    ) -> (LeaderResponse, Vec<Option<Entry>>, Offset) {
        let id = self.nodes[by].id;
        let registration = self.nodes[by].registration;
        let leader = self.at(request.leader);
        let node = &self.nodes[leader];
        let none = |response| (response, Vec::new(), Offset::ZERO);
        let Some(replica) = &node.replica else { return none(LeaderResponse::Failed) };
        if replica.check_follower(id, Some(registration)).is_err()
            || replica.check_leader(Some(request.leader_epoch)).is_err()
        {
            return none(LeaderResponse::NotNow);
        }
        let start = node.log.start;
        if let Some(requested) = request.last_epoch {
            let Some((epoch, end)) =
                replica.end_of_epoch(requested, node.log.latest(), node.log.end_of(requested))
            else {
                return none(LeaderResponse::OutOfRange);
            };
            if epoch < requested || end < request.from {
                return none(LeaderResponse::Diverging {
                    epoch: Some(epoch),
                    end,
                    own: None,
                    start,
                });
            }
        }
        if request.from < start || request.from > node.log.end() {
            return none(LeaderResponse::OutOfRange);
        }
        self.step(
            leader,
            Event::Fetched {
                by: id,
                broker_epoch: Some(registration),
                start: None,
                end: request.from,
                synced_end: None,
            },
        );
        let most = self.random.usize(1..4);
        let node = &self.nodes[leader];
        let high_watermark = node.replica.as_ref().map_or(Offset::ZERO, Replica::high_watermark);
        (
            LeaderResponse::Records { start },
            node.log.entries.iter().skip(index(request.from)).take(most).copied().collect(),
            high_watermark,
        )
    }

    fn handle_response(
        &mut self,
        at: usize,
        request: FollowerFetch,
        mut response: LeaderResponse,
        records: Vec<Option<Entry>>,
        high_watermark: Offset,
    ) {
        let node = &mut self.nodes[at];
        if let LeaderResponse::Diverging { epoch: Some(epoch), own, .. } = &mut response {
            *own = node.log.end_of(*epoch);
        }
        let Some(replica) = &node.replica else { return };
        // Assume the worst: a transaction is open, and any committed record may have replaced an
        // earlier one.
        let own = FollowerLog {
            start: node.log.start,
            last_epoch: node.log.latest(),
            has_open: true,
            compaction_reach: replica.high_watermark(),
        };
        match replica.handle_fetch_response(&request, own, response) {
            FollowerAction::Nothing | FollowerAction::BackOff => (),
            FollowerAction::Append => {
                let LeaderResponse::Records { start } = response else {
                    panic!("{response:?} has nothing to append")
                };
                node.log.entries.extend(records);
                let end = node.log.end();
                self.step(at, Event::Appended { end });
                self.step(at, Event::LeaderOffsets { high_watermark, start });
            }
            FollowerAction::TruncateTo(end) if node.log.start <= end => {
                node.log.entries.truncate(index(end));
                let start = node.log.start;
                self.step(at, Event::Truncated { start, end });
            }
            FollowerAction::TruncateTo(start) | FollowerAction::StartAt(start) => {
                node.log.start_at(start);
                self.step(at, Event::Truncated { start, end: start });
            }
            FollowerAction::TruncateFully(_) => {
                node.log.start_at(own.start);
                self.step(at, Event::Truncated { start: own.start, end: own.start });
            }
            FollowerAction::ListOffsets => {
                let leader = &self.nodes[self.at(request.leader)];
                let range =
                    LeaderResponse::Range { start: leader.log.start, end: leader.log.end() };
                let leads = leader
                    .replica
                    .as_ref()
                    .is_some_and(|leader| leader.check_leader(Some(request.leader_epoch)).is_ok());
                if leads {
                    self.handle_response(at, request, range, Vec::new(), high_watermark);
                }
            }
        }
    }

    fn decide(&mut self, assignment: Assignment) {
        self.history
            .push(Assignment { partition_epoch: self.present().partition_epoch + 1, ..assignment });
    }

    /// The controller decides on a random proposal. The response may be lost.
    fn decide_proposal(&mut self, lose_answer: bool) {
        let at = self.random.usize(..self.proposals.len());
        let sent = self.proposals.swap_remove(at);
        let present = self.present();
        let response = if (sent.leader_epoch, sent.partition_epoch)
            != (present.leader_epoch, present.partition_epoch)
        {
            IsrResponse::Superseded
        } else if sent
            .isr
            .iter()
            .any(|(id, epoch)| epoch.is_none() || present.eligible.get(id) != epoch.as_ref())
        {
            IsrResponse::Rejected
        } else {
            let isr: BTreeSet<BrokerId> = sent.isr.keys().copied().collect();
            self.decide(Assignment { isr: isr.clone(), ..self.present().clone() });
            IsrResponse::Accepted { isr, partition_epoch: sent.partition_epoch + 1 }
        };
        let response = if lose_answer { IsrResponse::Unanswered } else { response };
        self.respond(&sent, response);
    }

    fn respond(&mut self, sent: &SentProposal, response: IsrResponse) {
        if sent.awaited {
            let leader_epoch = sent.leader_epoch;
            let partition_epoch = sent.partition_epoch;
            self.step(
                self.at(sent.from),
                Event::IsrResponse { leader_epoch, partition_epoch, response },
            );
        }
    }

    /// The sender times out on a proposal, which still arrives later.
    fn give_up(&mut self) {
        let at = self.random.usize(..self.proposals.len());
        let sent = self.proposals[at].clone();
        self.proposals[at].awaited = false;
        self.respond(&sent, IsrResponse::Unanswered);
    }

    /// Kills a node. The controller removes it from the ISR unless it is the last member, and
    /// elects a leader.
    fn die(&mut self, at: usize) {
        let alive = self.nodes.iter().filter(|node| node.replica.is_some()).count();
        let id = self.nodes[at].id;
        let node = &mut self.nodes[at];
        if node.replica.is_none() || alive < 2 {
            return;
        }
        node.replica = None;
        node.fetch = None;
        node.waiting.clear();
        for sent in &mut self.proposals {
            if sent.from == id {
                sent.awaited = false;
            }
        }
        let mut next = self.present().clone();
        next.eligible.remove(&id);
        if next.isr.len() > 1 {
            next.isr.remove(&id);
        }
        self.elect(next);
    }

    /// Elects an eligible ISR member if the leader is not eligible.
    fn elect(&mut self, mut next: Assignment) {
        let leads = next.leader.is_some_and(|leader| next.eligible.contains_key(&leader));
        if !leads {
            next.leader = next.isr.iter().copied().find(|id| next.eligible.contains_key(id));
            next.leader_epoch = next.leader_epoch.next();
        }
        self.decide(next);
    }

    fn restart(&mut self, at: usize) {
        if self.nodes[at].replica.is_some() {
            return;
        }
        self.registrations += 1;
        let registration = BrokerEpoch::new(self.registrations).expect("not negative");
        let mut next = self.present().clone();
        next.eligible.insert(self.nodes[at].id, registration);
        self.elect(next);
        let assignment = self.present().clone();
        let applied_count = self.history.len();
        let now = self.now;
        let rules = ReplicaConfig {
            min_in_sync: Some(MIN_IN_SYNC),
            lag_ms_max: self.lag_ms,
            elects_uncleanly: false,
        };
        let node = &mut self.nodes[at];
        let offsets = LogOffsets {
            start: node.log.start,
            high_watermark: node.checkpointed,
            end: node.log.end(),
            synced_end: None,
        };
        node.registration = registration;
        node.replica = Some(Replica::new(node.id, now, assignment, rules, offsets));
        node.applied_count = applied_count;
    }

    /// Delivers the next metadata change to a node.
    fn deliver_metadata(&mut self, at: usize) {
        if let Some(next) = self.history.get(self.nodes[at].applied_count).cloned()
            && self.nodes[at].replica.is_some()
        {
            self.nodes[at].applied_count += 1;
            self.step(at, Event::Assigned(next));
        }
    }

    fn advance_time(&mut self, ms: u64) {
        self.now = self.now.plus_ms(ms);
        for at in 0..self.nodes.len() {
            let due = self.nodes[at]
                .replica
                .as_ref()
                .and_then(Replica::next_deadline)
                .is_some_and(|due| self.now >= due);
            if due {
                self.step(at, Event::Timer);
            }
        }
    }

    fn act(&mut self) {
        let at = self.random.usize(..NODES.len());
        let is_idle = self.pace[at] < self.random.u8(..100);
        match self.random.u8(..100) {
            0..78 if is_idle => (),
            0..20 => self.produce(at),
            20..60 => self.fetch(at),
            60..64 => self.nodes[at].fetch = None,
            64..78 => self.deliver_metadata(at),
            78..84 => {
                let ms = self.random.u64(1..120);
                self.advance_time(ms);
            }
            84..90 if !self.proposals.is_empty() => {
                let lost = self.random.u8(..3) == 0;
                self.decide_proposal(lost);
            }
            90..93 if !self.proposals.is_empty() => self.give_up(),
            93..95 => self.die(at),
            95..98 => self.restart(at),
            98 => self.trim(at),
            _ => {
                let high_watermark = self.nodes[at].replica.as_ref().map(Replica::high_watermark);
                self.nodes[at].checkpointed = high_watermark.unwrap_or(self.nodes[at].checkpointed);
            }
        }
        self.check();
    }

    fn check(&mut self) {
        for node in &self.nodes {
            let Some(replica) = &node.replica else { continue };
            let high_watermark = replica.high_watermark();
            assert!(high_watermark <= node.log.end(), "I3: the high watermark is within the log");
            let epoch = replica.assignment().leader_epoch;
            if replica.is_leader() {
                let before = self.high_watermarks.insert(epoch, high_watermark).unwrap_or_default();
                assert!(
                    high_watermark >= before,
                    "I3: the high watermark of epoch {epoch} fell from {before} to \
                     {high_watermark}"
                );
                if Some(&epoch) == self.high_watermarks.keys().max() {
                    for (index_in_log, entry) in &self.acked {
                        assert!(
                            node.log.holds(*index_in_log, *entry),
                            "I1: a leader lacks what was acknowledged"
                        );
                    }
                }
            }
            for other in &self.nodes {
                let common = high_watermark
                    .min(other.replica.as_ref().map_or(Offset::ZERO, Replica::high_watermark));
                let agrees = |index_in_log: usize| {
                    node.log.entries[index_in_log]
                        .is_none_or(|entry| other.log.holds(index_in_log, entry))
                };
                assert!((0..index(common)).all(agrees), "I2: logs differ below the high watermark");
            }
            assert!(
                node.log.entries.iter().flatten().is_sorted_by_key(|(epoch, _)| epoch),
                "I5: epochs never decrease"
            );
        }
    }

    /// Restarts all nodes, runs without faults, and checks that the logs converge.
    fn converge(&mut self) {
        for at in 0..NODES.len() {
            self.restart(at);
        }
        for _ in 0..400 {
            for at in 0..NODES.len() {
                self.deliver_metadata(at);
                self.fetch(at);
            }
            while !self.proposals.is_empty() {
                self.decide_proposal(false);
            }
            self.advance_time(20);
            self.check();
        }
        let leader = self.present().leader.expect("all nodes are running");
        let replica = self.nodes[self.at(leader)].replica.as_ref().expect("all nodes are running");
        assert_eq!(self.present().isr.len(), NODES.len(), "I9: the ISR is full again");
        assert_eq!(
            replica.high_watermark(),
            self.nodes[self.at(leader)].log.end(),
            "I9: everything is committed"
        );
        let leader_log = &self.nodes[self.at(leader)].log;
        for Node { log, .. } in &self.nodes {
            assert!(leader_log.start <= log.start, "what the leader deleted is gone everywhere");
            assert_eq!(
                log.entries[index(log.start)..],
                leader_log.entries[index(log.start)..],
                "all logs are equal"
            );
        }
    }
}

proptest! {
    #![proptest_config(proptest::test_runner::Config {
        cases: 1000,
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        failure_persistence: None,
        ..Default::default()
    })]
    #[test]
    fn nothing_acknowledged_is_lost(seed in any::<u64>()) {
        let mut world = World::new(seed);
        for _ in 0..600 {
            world.act();
        }
        world.converge();
    }
}
