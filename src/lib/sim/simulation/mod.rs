//! One simulation run: the clock, the network and fault injection, followed by a phase in which the
//! cluster must recover.

mod invariants;
mod stale;
mod storage;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;

use super::bug::Bug;
use super::checks::Checks;
use super::classic_members::{ClassicMember, REQUEST_TIMEOUT_MS};
use super::clients::{Consumer, Outgoing, Producer};
use super::consumer_members::ConsumerMember;
use super::disk::tear_log;
use super::groups::GROUP_PARTITION;
use super::node::{CommittedMetadata, Message, Node, NodeContext};
use super::partition::{KEYED_PARTITION, dir_name};
use super::report::{Invariant, Scenario, Summary, Violation};
use super::share_consumers::ShareConsumer;
use super::txn_producers::TxnProducer;
use crate::broker::controller::{Command, NewTopic, Partition, Reassignment, Replication};
use crate::broker::log::Shutdown;
use crate::broker::partition::planted::plant;
use crate::broker::replica::{Acks, ReplicaConfig};
use crate::types::{BrokerId, Offset};

/// Two plain partitions, one for each coordinator, and [`KEYED_PARTITION`].
const PARTITIONS: i32 = 5;
/// The first network address of clients.
const FIRST_CLIENT: i32 = 100;
/// The first network address of group members.
const FIRST_MEMBER: i32 = 300;
/// The values that the maximum message delay switches between.
const DELAYS_MS: [u64; 4] = [3, 10, 40, 120];
/// The maximum extra delay of a message on an abandoned connection.
const LATE_MS_MAX: u64 = 1_500;
/// When the faults start. The topic exists and has some records by then.
const FAULTS_FROM_MS: u64 = 700;
/// A `replica.lag.time.max.ms` that outlasts the faults, so that only fast failover and fencing
/// shrink an ISR.
const LONG_LAG_MS: u64 = 30_000;
/// How long the cluster may take to recover after the faults have stopped.
const RECOVERY_MS_MAX: u64 = 20_000;

/// A scheduled event.
#[derive(Debug)]
enum SimEvent {
    Deliver { from: i32, to: i32, to_incarnation: u32, message: Message },
    Poll { node: i32, incarnation: u32 },
    Clients,
    Fault,
    Storage,
    Stale,
    Start { node: i32 },
    PeerExited { at: i32, peer: BrokerId },
    Heal,
    PlanTrim { partition: i32 },
    Trim { partition: i32, to: Offset },
}

pub struct Simulation {
    seed: u64,
    now: u64,
    next_number: u64,
    events: BTreeMap<(u64, u64), SimEvent>,
    nodes: BTreeMap<i32, Node>,
    producers: Vec<Producer>,
    consumers: Vec<Consumer>,
    classic_members: Vec<ClassicMember>,
    consumer_members: Vec<ConsumerMember>,
    txn_producers: Vec<TxnProducer>,
    share_consumers: Vec<ShareConsumer>,
    /// The arrival time of the last message in each direction between a client and a node. A
    /// connection preserves their order.
    last_due: BTreeMap<(i32, i32), u64>,
    /// The partition epoch at which each ISR was last checked.
    isr_checked: BTreeMap<i32, i32>,
    random: fastrand::Rng,
    bug: Option<Bug>,
    checks: Checks,
    metadata: CommittedMetadata,
    blocked_links: BTreeSet<(i32, i32)>,
    loss_percent: u32,
    delay_ms_max: u64,
    late_permille: u32,
    min_in_sync: u32,
    /// Whether [`KEYED_PARTITION`] has a `delete.retention.ms` that runs out.
    expires_tombstones: bool,
    trace: Option<DefaultHasher>,
    faults_end_at: u64,
    is_recovering: bool,
    has_storage_faults: bool,
    has_stale_replicas: bool,
    backups: BTreeMap<i32, stale::Backup>,
    /// The nodes that have lost log data and have not rejoined all their ISRs yet.
    nodes_with_data_loss: BTreeSet<i32>,
    _dir: tempfile::TempDir,
}

impl Drop for Simulation {
    fn drop(&mut self) {
        plant(None);
    }
}

fn id(node: i32) -> BrokerId {
    BrokerId::new(node).expect("positive")
}

impl Simulation {
    pub fn new(seed: u64, bug: Option<Bug>) -> Simulation {
        let mut random = fastrand::Rng::with_seed(seed);
        let dir = match std::path::Path::new("/dev/shm") {
            memory if memory.is_dir() => tempfile::tempdir_in(memory),
            _ => tempfile::tempdir(),
        };
        let dir = dir.expect("the directory exists");
        let count = if random.u32(0..5) == 0 { 5 } else { 3 };
        let min_in_sync = if random.u32(0..4) == 0 { 1 } else { 2 };
        let lag_ms_max = if random.u32(0..4) == 0 { LONG_LAG_MS } else { 400 };
        let rules =
            ReplicaConfig { min_in_sync: Some(min_in_sync), lag_ms_max, elects_uncleanly: false };
        let voters: Vec<BrokerId> = (1..=count).map(id).collect();

        let mut nodes = BTreeMap::new();
        for number in 1..=count {
            let clock_rate = random.u64(950..1_050);
            let node_dir = dir.path().join(number.to_string());
            std::fs::create_dir(&node_dir).expect("the directory is writable");
            nodes.insert(number, Node::new(id(number), &voters, node_dir, rules, bug, clock_rate));
        }
        let producers = vec![
            Producer::new(101, 0, Acks::All, true),
            Producer::new(102, 1, Acks::All, true),
            Producer::new(103, 0, Acks::Leader, false),
            Producer::new(104, 1, Acks::All, false),
            Producer::new(105, 1, Acks::None, false),
            Producer::new(106, KEYED_PARTITION, Acks::Leader, false),
        ];
        let consumers = (0..GROUP_PARTITION)
            .map(|partition| Consumer::new(200 + partition, partition))
            .collect();
        Simulation {
            seed,
            now: 0,
            next_number: 0,
            events: BTreeMap::new(),
            nodes,
            producers,
            consumers,
            classic_members: (1..=3).map(|n| ClassicMember::new(FIRST_MEMBER + n)).collect(),
            consumer_members: (4..=6).map(|n| ConsumerMember::new(FIRST_MEMBER + n)).collect(),
            txn_producers: vec![TxnProducer::new(111), TxnProducer::new(112)],
            share_consumers: Vec::new(),
            last_due: BTreeMap::new(),
            isr_checked: BTreeMap::new(),
            faults_end_at: FAULTS_FROM_MS + random.u64(1_500..4_000),
            random,
            bug,
            checks: Checks::default(),
            metadata: CommittedMetadata::default(),
            blocked_links: BTreeSet::new(),
            loss_percent: 0,
            delay_ms_max: 3,
            late_permille: 0,
            min_in_sync,
            expires_tombstones: min_in_sync == 1,
            trace: None,
            is_recovering: false,
            has_storage_faults: false,
            has_stale_replicas: false,
            backups: BTreeMap::new(),
            nodes_with_data_loss: BTreeSet::new(),
            _dir: dir,
        }
    }

    /// Adds a share group, which reads the compacted partition if the seed is odd.
    pub fn with_share_group(mut self) -> Simulation {
        let partition = if self.seed % 2 == 1 { KEYED_PARTITION } else { 0 };
        self.share_consumers = (250..253).map(|id| ShareConsumer::new(id, partition)).collect();
        self
    }

    /// Replaces the consumer group with a streams group of two processes with two threads each.
    pub fn with_streams_group(mut self) -> Simulation {
        let member = |n| ConsumerMember::of_streams(FIRST_MEMBER + n, n % 2);
        self.consumer_members = (4..=7).map(member).collect();
        self
    }

    /// Makes the run hash every event. Formatting the events is slow, so this is off by default.
    pub fn traced(mut self) -> Simulation {
        self.trace = Some(DefaultHasher::new());
        self
    }

    /// Runs until the cluster has recovered or an invariant is violated.
    pub fn run(mut self) -> Result<Summary, Violation> {
        plant(if let Some(Bug::Driver(bug)) = self.bug { Some(bug) } else { None });
        for node in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.schedule(self.now, SimEvent::Start { node });
        }
        self.schedule(1, SimEvent::Clients);
        self.schedule(FAULTS_FROM_MS, SimEvent::Fault);
        self.schedule(self.faults_end_at, SimEvent::Heal);
        loop {
            let ((now, _), event) =
                self.events.pop_first().expect("the clients' timer is always pending");
            self.now = now;
            if let Some(trace) = &mut self.trace {
                trace.write(format!("{now} {event:?} {}", self.random.get_seed()).as_bytes());
            }
            let mut has_recovered =
                self.is_recovering && matches!(event, SimEvent::Clients) && self.has_recovered();
            if has_recovered {
                let must_go_on = self.restore_last_backup();
                has_recovered = !must_go_on;
            }
            if has_recovered {
                self.check_undamaged();
                self.check_final();
            } else if now > self.faults_end_at + RECOVERY_MS_MAX {
                let state = self.state();
                self.checks.fail(Invariant::Liveness, || {
                    format!("no recovery within {RECOVERY_MS_MAX} ms after the last fault: {state}")
                });
            } else {
                self.handle_event(event);
            }
            if let Some(Violation { invariant, details }) = self.checks.violation.take() {
                return Err(Violation { invariant, details: format!("at {now} ms: {details}") });
            }
            if has_recovered {
                let scenarios = std::mem::take(&mut self.checks.scenarios);
                let trace_hash = self.trace.as_ref().map(Hasher::finish);
                return Ok(Summary {
                    acked_count: self.checks.acked_count(),
                    accepted_count: self.checks.share.confirmed.len(),
                    repairs_count: self.checks.repairs_count,
                    scenarios,
                    trace_hash,
                });
            }
        }
    }

    fn schedule(&mut self, when: u64, event: SimEvent) {
        self.next_number += 1;
        self.events.insert((when, self.next_number), event);
    }

    fn handle_event(&mut self, event: SimEvent) {
        match event {
            SimEvent::Deliver { from, to, to_incarnation, message } => {
                self.deliver(from, to, to_incarnation, message)
            }
            SimEvent::Poll { node, incarnation } => {
                let Some(sim_node) = self.nodes.get(&node).filter(|sim_node| {
                    sim_node.incarnation == incarnation && sim_node.process.is_some()
                }) else {
                    return;
                };
                let pause = (10_000 / sim_node.clock_rate).max(1);
                self.schedule(self.now + pause, SimEvent::Poll { node, incarnation });
                self.step_node(node, Node::poll);
            }
            SimEvent::Clients => {
                self.schedule(self.now + 10, SimEvent::Clients);
                self.poll_clients();
            }
            SimEvent::Fault if !self.is_recovering => {
                let pause = self.random.u64(10..250);
                self.schedule(self.now + pause, SimEvent::Fault);
                self.inject_fault();
            }
            SimEvent::Fault => (),
            SimEvent::Storage => self.storage_step(),
            SimEvent::Stale => self.stale_step(),
            SimEvent::Start { node } => self.start(node),
            SimEvent::PeerExited { peer, .. } if self.nodes[&peer.get()].process.is_some() => (),
            SimEvent::PeerExited { at, peer } => {
                self.step_node(at, |sim_node, cx| sim_node.handle_peer_exit(peer, cx))
            }
            SimEvent::Heal => self.heal(),
            SimEvent::PlanTrim { partition } => self.plan_trim(partition),
            SimEvent::Trim { partition, to } => self.trim(partition, to),
        }
    }

    /// Runs `act` on a node, then checks its outputs and sends its messages.
    fn step_node(&mut self, node: i32, act: impl FnOnce(&mut Node, &mut NodeContext<'_>)) {
        let mut cx = NodeContext {
            now: self.now,
            bug: self.bug,
            expires_tombstones: self.expires_tombstones,
            checks: &mut self.checks,
            metadata: &mut self.metadata,
            random: &mut self.random,
            sends: Vec::new(),
            high_watermarks: Vec::new(),
            committed: Vec::new(),
            truncated: false,
            completed_appends: Vec::new(),
            metadata_changed: false,
            must_exit: false,
        };
        let sim_node = self.nodes.get_mut(&node).expect("a node");
        act(sim_node, &mut cx);
        sim_node.process_outputs(&mut cx);
        let NodeContext {
            sends,
            high_watermarks,
            committed,
            truncated,
            metadata_changed,
            must_exit,
            ..
        } = cx;
        self.checks.cover(Scenario::FollowerTruncated, truncated);
        if truncated {
            self.isr_checked.clear();
        }
        if metadata_changed || truncated {
            self.check_isr();
        }
        for (partition, epoch, high_watermark) in high_watermarks {
            self.check_high_watermark(partition, epoch, node, high_watermark);
        }
        for (partition, end) in committed {
            self.check_min_isr(partition, end);
        }
        for (to, message) in sends {
            self.send(node, to, message);
        }
        if must_exit {
            self.kill(node);
        }
    }

    fn send(&mut self, from: i32, to: i32, message: Message) {
        let lost = from != to
            && (self.blocked_links.contains(&(from, to))
                || self.random.u32(0..100) < self.loss_percent);
        if lost {
            return;
        }
        let mut due = self.now;
        if from != to {
            due += self.random.u64(0..=self.delay_ms_max);
            if self.random.u32(0..1_000) < self.late_permille {
                // The message was sent on an abandoned connection, so later messages can overtake
                // it.
                due += self.random.u64(0..LATE_MS_MAX);
            } else if from.max(to) >= FIRST_CLIENT {
                let last = self.last_due.entry((from, to)).or_default();
                due = due.max(*last);
                *last = due;
            }
        }
        if from >= FIRST_MEMBER && due > self.now + REQUEST_TIMEOUT_MS {
            return;
        }
        let to_incarnation = self.nodes.get(&to).map_or(0, |node| node.incarnation);
        self.schedule(due, SimEvent::Deliver { from, to, to_incarnation, message });
    }

    fn deliver(&mut self, from: i32, to: i32, to_incarnation: u32, message: Message) {
        if let Some(node) = self.nodes.get(&to) {
            // Drop messages that were sent to an earlier process of the node.
            if node.incarnation == to_incarnation && !self.blocked_links.contains(&(from, to)) {
                self.step_node(to, |sim_node, cx| sim_node.receive(from, message, cx));
            }
            return;
        }
        match message {
            Message::GroupResponse { call, response } => {
                if let Some(member) = self.classic_members.iter_mut().find(|member| member.id == to)
                {
                    member.receive(from, call, response, &mut self.checks);
                } else if let Some(reporter) =
                    self.consumer_members.iter_mut().find(|reporter| reporter.id == to)
                {
                    reporter.receive(from, call, response, &mut self.checks);
                    self.check_consumer_ownership();
                }
            }
            Message::Produced { call, first } => {
                if let Some(producer) = self.producers.iter_mut().find(|producer| producer.id == to)
                {
                    producer.receive(self.now, call, first, &mut self.random, &mut self.checks);
                }
                if let Some(txn_producer) =
                    self.txn_producers.iter_mut().find(|txn_producer| txn_producer.id == to)
                {
                    txn_producer.produced(self.now, call, first, &mut self.random);
                }
            }
            Message::TxnResponse { call, reply } => {
                if let Some(txn_producer) =
                    self.txn_producers.iter_mut().find(|txn_producer| txn_producer.id == to)
                {
                    txn_producer.receive(self.now, call, reply, &mut self.checks);
                }
            }
            Message::ShareRecords { batches, acquired } => {
                if let Some(consumer) =
                    self.share_consumers.iter_mut().find(|consumer| consumer.id == to)
                {
                    consumer.receive(&batches, &acquired, &mut self.random, &mut self.checks);
                }
            }
            Message::ReadResponse { call, bytes } => {
                if let Some(consumer) = self.consumers.iter_mut().find(|consumer| consumer.id == to)
                {
                    consumer.receive(self.now, call, bytes, &mut self.checks);
                }
            }
            _ => (),
        }
    }

    fn poll_clients(&mut self) {
        self.create_topic();
        let now = self.now;
        let may_begin = !self.is_recovering && self.metadata.image.topic("t").is_some();
        let mut outgoing: Vec<(i32, Outgoing, Option<i32>)> = Vec::new();
        for producer in &mut self.producers {
            for request in producer.poll(now, may_begin, &mut self.random) {
                outgoing.push((producer.id, request, None));
            }
        }
        for txn_producer in &mut self.txn_producers {
            for request in txn_producer.poll(now, may_begin, &mut self.random) {
                outgoing.push((txn_producer.id, request, None));
            }
        }
        for consumer in &mut self.consumers {
            if let Some(request) = consumer.poll(now) {
                outgoing.push((consumer.id, request, None));
            }
        }
        for consumer in &mut self.share_consumers {
            if let Some(request) = consumer.poll(&mut self.random) {
                outgoing.push((consumer.id, request, None));
            }
        }
        for member in &mut self.classic_members {
            let request = member.poll(now, self.is_recovering, &mut self.random);
            outgoing.extend(
                request.map(|(node, message)| (member.id, (GROUP_PARTITION, message), node)),
            );
        }
        for reporter in &mut self.consumer_members {
            let request = reporter.poll(now, self.is_recovering, &mut self.random);
            outgoing.extend(
                request.map(|(node, message)| (reporter.id, (GROUP_PARTITION, message), node)),
            );
        }
        for (from, (partition, message), known) in outgoing {
            if let Some(known) = known {
                self.send(from, known, message);
                continue;
            }
            // Look up the leader in a random node's metadata, which may be stale.
            let up: Vec<&Node> =
                self.nodes.values().filter(|node| node.process.is_some()).collect();
            if up.is_empty() {
                continue;
            }
            let asked = up[self.random.usize(0..up.len())];
            let image = asked.process.as_ref().map(|process| &process.image);
            let leader = image.and_then(|image| {
                Some(
                    image
                        .topic("t")?
                        .partitions
                        .get(usize::try_from(partition).ok()?)?
                        .leader?
                        .get(),
                )
            });
            if let Some(leader) = leader {
                self.send(from, leader, message);
            }
        }
    }

    fn controller(&self) -> Option<i32> {
        self.nodes
            .iter()
            .find(|(_, node)| node.process.as_ref().is_some_and(|process| process.is_controller))
            .map(|(number, _)| *number)
    }

    fn create_topic(&mut self) {
        if self.metadata.image.topic("t").is_some()
            || self.metadata.image.brokers().filter(|broker| broker.is_active()).count()
                < self.nodes.len()
        {
            return;
        }
        let Some(controller) = self.controller() else { return };
        let topic = NewTopic {
            name: "t".to_owned(),
            partitions: Some(PARTITIONS),
            replication: Replication::Exactly(3),
            assignments: Vec::new(),
            settings: vec![("min.insync.replicas".to_owned(), Some(self.min_in_sync.to_string()))],
            sending: None,
        };
        self.step_node(controller, |sim_node, cx| {
            sim_node
                .command(Command::CreateTopics { topics: vec![topic], validate_only: false }, cx)
        });
    }

    fn start(&mut self, node: i32) {
        if self.nodes.get(&node).is_some_and(|sim_node| sim_node.process.is_none()) {
            self.step_node(node, Node::start);
            let incarnation = self.nodes.get(&node).map_or(0, |sim_node| sim_node.incarnation);
            self.schedule(self.now, SimEvent::Poll { node, incarnation });
            let running = self
                .nodes
                .iter()
                .filter(|(_, sim_node)| sim_node.process.is_some())
                .map(|(node, _)| id(*node))
                .collect();
            for process in self.nodes.values_mut().filter_map(|sim_node| sim_node.process.as_mut())
            {
                process.quorum.peers_reached(&running);
                process.exited_peers.remove(&id(node));
            }
        }
    }

    fn kill(&mut self, node: i32) {
        if self.nodes.get(&node).is_none_or(|sim_node| sim_node.process.is_none()) {
            return;
        }
        self.nodes.get_mut(&node).expect("a node").kill();
        // A leader removes an exited follower itself only after a second in which the controller
        // has not fenced it.
        let outage_ms =
            if self.nodes[&node].rules.lag_ms_max == LONG_LAG_MS { 600..2_000 } else { 20..1_200 };
        let restart = self.now + if self.is_recovering { 50 } else { self.random.u64(outage_ms) };
        self.schedule(restart, SimEvent::Start { node });
        for other in self.nodes.keys().copied().collect::<Vec<_>>() {
            if other != node && self.random.u32(0..10) < 7 {
                let when = self.now + self.random.u64(1..20);
                self.schedule(when, SimEvent::PeerExited { at: other, peer: id(node) });
            }
        }
    }

    /// Injects or clears one random fault, or runs an admin operation.
    fn inject_fault(&mut self) {
        let numbers: Vec<i32> = self.nodes.keys().copied().collect();
        let node = numbers[self.random.usize(0..numbers.len())];
        let other = numbers[self.random.usize(0..numbers.len())];
        let at = self.random.i32(0..PARTITIONS);
        let target = match self.random.u32(0..3) {
            0 => self.controller().unwrap_or(node),
            1 => self
                .partition(at)
                .and_then(|partition| Some(partition.leader?.get()))
                .unwrap_or(node),
            _ => node,
        };
        match self.random.u32(0..112) {
            0..14 => self.kill(target),
            14..20 | 100..107 if self.has_storage_faults => (),
            14..20 => self.lose_power(target),
            20..26 => self.lose_quorum_disk(target),
            26..28 => self.nodes.get(&node).expect("a node").disk.set_full(true),
            28..32 => self.free_disks(),
            32..42 => self.isolate(target),
            42..48 => {
                self.blocked_links.insert((node, other));
            }
            48..66 => self.blocked_links.clear(),
            66..72 => self.loss_percent = self.random.u32(0..25),
            72..76 => self.loss_percent = 0,
            76..82 => self.delay_ms_max = DELAYS_MS[self.random.usize(0..4)],
            82..86 => self.late_permille = [0, 5, 30][self.random.usize(0..3)],
            86..92 => {
                if let Some(controller) = self.controller() {
                    self.step_node(controller, |sim_node, cx| {
                        sim_node.command(Command::BalanceLeaders, cx)
                    });
                }
            }
            92..100 => {
                if let Some(process) = self
                    .controller()
                    .and_then(|at| self.nodes.get_mut(&at))
                    .and_then(|sim_node| sim_node.process.as_mut())
                {
                    let _ = process.quorum.transfer_to(id(other));
                }
            }
            100..107 => self.reassign(at),
            _ => self.plan_trim(at % GROUP_PARTITION),
        }
    }

    /// Starts a random reassignment, which may change the replication factor, or sometimes cancels
    /// the current one.
    fn reassign(&mut self, partition: i32) {
        let Some(controller) = self.controller() else { return };
        let mut replicas: Vec<i32> = self.nodes.keys().copied().collect();
        self.random.shuffle(&mut replicas);
        replicas.truncate(self.random.usize(2..4));
        let replicas = if self.random.u32(0..4) == 0 { None } else { Some(replicas) };
        let partitions = vec![Reassignment { topic: "t".to_owned(), partition, replicas }];
        self.step_node(controller, |sim_node, cx| {
            sim_node.command(Command::Reassign { partitions, replication_may_change: true }, cx)
        });
    }

    /// Schedules a DeleteRecords for records that no client can still retry: those of finished
    /// transactions that idempotent producers no longer need.
    fn plan_trim(&mut self, partition: i32) {
        if self.txn_producers.iter().any(TxnProducer::is_writing) {
            self.schedule(self.now + 20, SimEvent::PlanTrim { partition });
            return;
        }
        let leader = self
            .partition(partition)
            .and_then(|partition| partition.leader)
            .and_then(|leader| self.nodes.get(&leader.get()));
        let Some(part) = leader.and_then(|leader| leader.process.as_ref()?.parts.get(&partition))
        else {
            return;
        };
        let high_watermark = part.replica().high_watermark();
        let stable = part
            .log()
            .first_unstable(high_watermark)
            .map_or(high_watermark, |first| first.min(high_watermark));
        let to = self
            .producers
            .iter()
            .filter_map(|producer| producer.retention_floor(partition))
            .fold(stable, Offset::min);
        self.schedule(self.now + DELAYS_MS[3] + LATE_MS_MAX, SimEvent::Trim { partition, to });
    }

    fn trim(&mut self, partition: i32, to: Offset) {
        self.checks.record_deletion(partition, to);
        for node in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.step_node(node, |sim_node, cx| sim_node.trim(partition, to, cx));
        }
    }

    /// Partitions a node from the other nodes, and sometimes from the clients too.
    fn isolate(&mut self, node: i32) {
        let clients = if self.random.bool() { FIRST_CLIENT..FIRST_MEMBER + 10 } else { 0..0 };
        let others: Vec<i32> =
            self.nodes.keys().copied().chain(clients).filter(|other| *other != node).collect();
        for other in others {
            self.blocked_links.insert((node, other));
            self.blocked_links.insert((other, node));
        }
    }

    /// Whether the node runs, and every acknowledged record is on another node too.
    fn may_lose_logs(&self, node: i32) -> bool {
        let full = (0..PARTITIONS).all(|at| {
            self.partition(at)
                .is_some_and(|partition| partition.isr.len() == partition.replicas.len())
        });
        self.min_in_sync >= 2
            && full
            && self.nodes_with_data_loss.is_empty()
            && self.nodes.get(&node).is_some_and(|sim_node| sim_node.process.is_some())
    }

    /// Simulates a power loss, which drops the node's unsynced data.
    fn lose_power(&mut self, node: i32) {
        if !self.may_lose_logs(node) {
            return;
        }
        self.kill(node);
        self.nodes_with_data_loss.insert(node);
        let sim_node = self.nodes.get_mut(&node).expect("a node");
        sim_node.unclean = true;
        sim_node.shutdown = Shutdown::PowerLost;
        sim_node.disk.lose_power(&mut self.random);
        for at in sim_node.log_ends.keys() {
            tear_log(&sim_node.dir.join(dir_name(*at)), &mut self.random);
        }
    }

    /// Kills the node and drops the unsynced data of its quorum disk. Its logs are on another disk
    /// and stay intact.
    fn lose_quorum_disk(&mut self, node: i32) {
        if self.nodes.get(&node).is_some_and(|sim_node| sim_node.process.is_some()) {
            self.kill(node);
            self.nodes.get(&node).expect("a node").disk.lose_power(&mut self.random);
        }
    }

    fn heal(&mut self) {
        self.is_recovering = true;
        self.blocked_links.clear();
        self.loss_percent = 0;
        self.delay_ms_max = 3;
        self.late_permille = 0;
        self.free_disks();
        for node in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.schedule(self.now + 50, SimEvent::Start { node });
        }
    }

    fn free_disks(&self) {
        for node in self.nodes.values() {
            node.disk.set_full(false);
        }
    }

    fn partition(&self, at: i32) -> Option<Arc<Partition>> {
        self.metadata.image.topic("t")?.partitions.get(usize::try_from(at).ok()?).cloned()
    }
}
