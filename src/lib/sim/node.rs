//! A simulated broker, in place of `broker/`: its quorum member, metadata image, controller role
//! and replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::LazyLock;

use bytes::{BufMut as _, Bytes, BytesMut};

use super::bug::Bug;
use super::checks::Checks;
use super::disk::SimDisk;
use super::groups::{self, Coordinator, GroupRequest, GroupResponse};
use super::partition::{
    FetchRequest, FetchResponse, OpenParams, ProduceRequest, SimPartition, dir_name,
};
use super::report::Scenario;
use super::share::{self, ShareMessage, ShareNode};
use super::transactions;
use crate::broker::controller::{
    self, BrokerRef, ClusterImage, Command, DecisionContext, Leases, LogCondition, Record,
    Registration, Reply,
};
use crate::broker::coordinator::txn;
use crate::broker::log::Shutdown;
use crate::broker::partition::{
    AppendParams, IsrProposal, ReadPhase, active_brokers, assignment_of, isr_response_of,
};
use crate::broker::quorum::{Message as RaftMessage, Output, Proposed, Quorum, QuorumConfig};
use crate::broker::replica::{Acks, IsrResponse, Outcome, ReplicaConfig};
use crate::config::{BrokerConfig, Settings};
use crate::protocol::api::k78_share_fetch::AcquiredRecords;
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, Tick, TransactionalId, Uuid};

/// A message on the simulated network. Addresses below 100 are nodes, and the others are clients.
///
/// `call` is the *call number*, which matches a response to its request like Kafka's correlation
/// id.
#[derive(Clone, Debug)]
pub enum Message {
    Raft(Bytes),
    Heartbeat { broker_ref: BrokerRef, applied: u64 },
    HeartbeatResponse,
    ControllerRequest { call: u64, command: Command },
    ControllerResponse { call: u64, reply: Reply },
    Fetch { partition: i32, request: FetchRequest },
    FetchResponse { partition: i32, request: FetchRequest, response: FetchResponse },
    Produce { call: u64, partition: i32, bytes: Bytes, acks: Acks },
    Produced { call: u64, first: Option<Offset> },
    Read { call: u64, partition: i32, from: Offset },
    ReadResponse { call: u64, bytes: Option<Bytes> },
    Group { call: u64, request: GroupRequest },
    GroupResponse { call: u64, response: Option<GroupResponse> },
    Txn { call: u64, id: TransactionalId, request: txn::TxnRequest },
    TxnResponse { call: u64, reply: Option<txn::Reply> },
    Share(ShareMessage),
    ShareRecords { batches: Bytes, acquired: Vec<AcquiredRecords> },
}

/// The latest committed metadata, updated by the first node that applies each entry.
#[derive(Debug, Default)]
pub struct CommittedMetadata {
    pub index: u64,
    pub image: ClusterImage,
}

/// The inputs of one step of a node, and the outputs that the simulation processes afterwards.
pub struct NodeContext<'a> {
    pub now: u64,
    pub bug: Option<Bug>,
    pub expires_tombstones: bool,
    pub checks: &'a mut Checks,
    pub metadata: &'a mut CommittedMetadata,
    pub random: &'a mut fastrand::Rng,
    pub sends: Vec<(i32, Message)>,
    /// The new high watermarks of the partitions that this node leads.
    pub high_watermarks: Vec<(i32, LeaderEpoch, Offset)>,
    /// The partitions and end offsets of the acks=all writes that were acknowledged.
    pub committed: Vec<(i32, Offset)>,
    /// A follower truncated its log.
    pub truncated: bool,
    /// The coordinators' appends that have completed.
    pub completed_appends: Vec<(u64, Outcome)>,
    /// The committed metadata has changed.
    pub metadata_changed: bool,
    /// The quorum is poisoned, so the process must exit.
    pub must_exit: bool,
}

/// A machine, with the state that survives its processes.
pub struct Node {
    pub id: BrokerId,
    pub voters: Vec<BrokerId>,
    pub disk: SimDisk,
    pub dir: PathBuf,
    pub rules: ReplicaConfig,
    /// The broker epoch under which the logs were written.
    stored_epoch: Option<BrokerEpoch>,
    /// Whether the logs may have lost records since then.
    pub unclean: bool,
    pub shutdown: Shutdown,
    checkpointed_high_watermarks: BTreeMap<i32, Offset>,
    /// The log end offsets when the last process exited.
    pub log_ends: BTreeMap<i32, Offset>,
    pub incarnation: u32,
    /// The speed of its clock, in thousandths of real time.
    pub clock_rate: u64,
    pub process: Option<Process>,
}

/// A node's checkpointed state, which a backup includes along with its logs.
pub struct StoredState {
    pub epoch: Option<BrokerEpoch>,
    is_unclean: bool,
    shutdown: Shutdown,
    high_watermarks: BTreeMap<i32, Offset>,
    log_ends: BTreeMap<i32, Offset>,
}

impl StoredState {
    /// The state of a new disk.
    pub fn empty() -> StoredState {
        StoredState {
            epoch: None,
            is_unclean: true,
            shutdown: Shutdown::Clean,
            high_watermarks: BTreeMap::new(),
            log_ends: BTreeMap::new(),
        }
    }
}

/// The in-memory state of a running broker process.
pub struct Process {
    pub quorum: Quorum<SimDisk>,
    pub image: ClusterImage,
    pub applied: u64,
    pub is_controller: bool,
    leases: Leases,
    queue: Vec<(Command, Option<(i32, u64)>)>,
    in_flight: Option<(Proposed, Replies)>,
    pub epoch: Option<BrokerEpoch>,
    incarnation: Uuid,
    /// This node's replicas, by partition index.
    pub parts: BTreeMap<i32, SimPartition>,
    /// The peers whose processes are known to have exited.
    pub exited_peers: BTreeSet<BrokerId>,
    /// When the controller last responded to a heartbeat.
    contact_at: u64,
    maintenance_at: u64,
    pub coordinator: Option<Coordinator>,
    pub transactions: Option<transactions::Coordinator>,
    pub share: ShareNode,
    proposals: BTreeMap<u64, (i32, LeaderEpoch, i32, u64)>,
    register_call: u64,
    pub next_call: u64,
    register_at: u64,
    heartbeat_at: u64,
    checkpoint_at: u64,
}

/// The controller's replies, each with its recipient and call number. `None` is a command from this
/// node itself.
type Replies = Vec<(Option<(i32, u64)>, Reply)>;

const LEASE_MS: u64 = 600;
/// The interval of compaction, and of reminding the partitions of exited peers.
const MAINTENANCE_MS: u64 = 100;

static BROKER_CONFIG: LazyLock<BrokerConfig> = LazyLock::new(BrokerConfig::default);

impl Node {
    pub fn new(
        id: BrokerId,
        voters: &[BrokerId],
        dir: PathBuf,
        rules: ReplicaConfig,
        bug: Option<Bug>,
        clock_rate: u64,
    ) -> Node {
        // WAL frames without a proposal, such as votes, are at most this large.
        let unsynced = if bug == Some(Bug::VoteNotSynced) { 70 } else { 0 };
        Node {
            id,
            voters: voters.to_vec(),
            disk: SimDisk::with_unsynced(unsynced),
            dir,
            rules,
            stored_epoch: None,
            unclean: false,
            shutdown: Shutdown::Clean,
            checkpointed_high_watermarks: BTreeMap::new(),
            log_ends: BTreeMap::new(),
            incarnation: 0,
            clock_rate,
            process: None,
        }
    }

    pub fn stored_state(&self) -> StoredState {
        let high_watermarks = self.checkpointed_high_watermarks.clone();
        let log_ends = self.log_ends.clone();
        StoredState {
            epoch: self.stored_epoch,
            is_unclean: self.unclean,
            shutdown: self.shutdown,
            high_watermarks,
            log_ends,
        }
    }

    pub fn set_stored_state(&mut self, state: StoredState) {
        self.stored_epoch = state.epoch;
        self.unclean = state.is_unclean;
        self.shutdown = state.shutdown;
        self.checkpointed_high_watermarks = state.high_watermarks;
        self.log_ends = state.log_ends;
    }

    fn tick(&self, now: u64) -> Tick {
        Tick::from_ms(1_000 + now * self.clock_rate / 1_000)
    }

    pub fn start(&mut self, cx: &mut NodeContext<'_>) {
        self.incarnation += 1;
        let config = QuorumConfig {
            me: self.id,
            voters: self.voters.iter().copied().collect(),
            election_ticks: 20,
            heartbeat_ticks: 4,
            seed: cx.random.u64(..),
        };
        let quorum =
            Quorum::open(self.disk.clone(), config).expect("a crash leaves files that open");
        self.process = Some(Process {
            quorum,
            image: ClusterImage::default(),
            applied: 0,
            is_controller: false,
            leases: Leases::new(LEASE_MS),
            queue: Vec::new(),
            in_flight: None,
            epoch: None,
            incarnation: Uuid::from_bytes(cx.random.u128(..).to_be_bytes()),
            parts: BTreeMap::new(),
            exited_peers: BTreeSet::new(),
            contact_at: cx.now,
            maintenance_at: 0,
            coordinator: None,
            transactions: None,
            share: ShareNode::default(),
            proposals: BTreeMap::new(),
            register_call: 0,
            // Make call numbers unique across restarts, so that responses to the previous process
            // are ignored.
            next_call: u64::from(self.incarnation) << 32 | 1,
            register_at: 0,
            heartbeat_at: 0,
            checkpoint_at: 0,
        });
        self.drain(cx);
    }

    /// Kills the process.
    pub fn kill(&mut self) {
        let Some(process) = self.process.take() else { return };
        // If the process never opened its logs, they remain as the previous one left them.
        self.log_ends.extend(process.parts.iter().map(|(index, part)| (*index, part.log().end())));
        if !process.parts.is_empty() {
            self.shutdown = Shutdown::ProcessDied;
        }
    }

    /// Runs the periodic work, every 10 ms of the node's own clock.
    pub fn poll(&mut self, cx: &mut NodeContext<'_>) {
        let tick = self.tick(cx.now);
        let Some(process) = &mut self.process else { return };
        process.quorum.tick();
        self.drain(cx);
        self.register_or_heartbeat(cx);
        let Some(process) = &mut self.process else { return };
        if process.is_controller {
            for broker_ref in process.leases.expired(tick) {
                process.queue.push((Command::FenceBroker(broker_ref), None));
            }
        }
        if process.checkpoint_at <= cx.now {
            process.checkpoint_at = cx.now + 300;
            self.checkpointed_high_watermarks = process
                .parts
                .iter()
                .map(|(index, part)| (*index, part.replica().high_watermark()))
                .collect();
        }
        let late: Vec<u64> = process
            .proposals
            .iter()
            .filter(|(_, (.., at))| *at <= cx.now)
            .map(|(call, _)| *call)
            .collect();
        for call in late {
            self.handle_isr_response(call, IsrResponse::Unanswered, cx);
        }
        self.poll_partitions(tick, cx);
        if let Some(process) = &mut self.process {
            groups::poll(process, tick, cx);
            transactions::poll(process, tick, cx);
            share::poll(process, cx);
        }
        self.run_controller(cx);
    }

    fn register_or_heartbeat(&mut self, cx: &mut NodeContext<'_>) {
        let stored_epoch = if self.unclean && cx.bug != Some(Bug::CleanShutdownClaimed) {
            None
        } else {
            self.stored_epoch
        };
        let Some(process) = &mut self.process else { return };
        // Like `Lifecycle::join`, register again if a delayed registration has replaced this one
        // before it was ever unfenced.
        if let Some(broker) = process.image.broker(self.id) {
            process
                .epoch
                .take_if(|epoch| broker.epoch > *epoch && broker.served_epoch < Some(*epoch));
        }
        let due_at =
            if process.epoch.is_some() { process.heartbeat_at } else { process.register_at };
        if cx.now < due_at {
            return;
        }
        let Some(controller) = process.quorum.status().leader.map(|id| id.get()) else { return };
        match process.epoch {
            None => {
                process.register_at = cx.now + 150;
                process.register_call = process.next_call;
                process.next_call += 1;
                let registration = Registration {
                    broker: self.id,
                    incarnation: process.incarnation,
                    logs: stored_epoch.map_or(LogCondition::Unverified, LogCondition::Intact),
                    advertised: None,
                    listeners: BTreeMap::new(),
                    internal: None,
                    rack: None,
                    min_in_sync: None,
                    has_default_min_isr: false,
                };
                cx.sends.push((
                    controller,
                    Message::ControllerRequest {
                        call: process.register_call,
                        command: Command::RegisterBroker(registration),
                    },
                ));
            }
            Some(epoch) => {
                process.heartbeat_at = cx.now + 100;
                cx.sends.push((
                    controller,
                    Message::Heartbeat {
                        broker_ref: BrokerRef { broker: self.id, epoch },
                        applied: process.applied,
                    },
                ));
            }
        }
    }

    fn poll_partitions(&mut self, tick: Tick, cx: &mut NodeContext<'_>) {
        let Some(process) = &mut self.process else { return };
        let Some(epoch) = process.epoch else { return };
        // Without contact to a controller, a node keeps serving only if too few peers are alive to
        // elect one without it.
        let live_peers_count = self.voters.len() - 1 - process.exited_peers.len();
        let is_isolated =
            process.contact_at + LEASE_MS <= cx.now && live_peers_count > self.voters.len() / 2;
        for part in process.parts.values_mut() {
            part.set_isolated(tick, is_isolated);
            part.poll(tick, epoch, cx);
        }
        if cx.now < process.maintenance_at {
            return;
        }
        process.maintenance_at = cx.now + MAINTENANCE_MS;
        for part in process.parts.values_mut() {
            for id in &process.exited_peers {
                part.driver().handle_broker_exit(tick, *id);
            }
            part.compact(cx);
        }
    }

    /// Handles a message.
    pub fn receive(&mut self, from: i32, message: Message, cx: &mut NodeContext<'_>) {
        let tick = self.tick(cx.now);
        let Some(process) = &mut self.process else { return };
        match message {
            Message::Raft(bytes) => {
                let message = RaftMessage::decode(bytes).expect("what was encoded");
                // A reordered message may be rejected, which is harmless.
                let _ = process.quorum.receive(message);
                // Sometimes skip the drain, so that several messages share one sync.
                if cx.random.u32(0..5) > 0 {
                    self.drain(cx);
                }
            }
            Message::Heartbeat { broker_ref, applied } if process.is_controller => {
                let Some(broker) = process
                    .image
                    .broker(broker_ref.broker)
                    .filter(|broker| broker.epoch == broker_ref.epoch)
                else {
                    return;
                };
                process.leases.renew(tick, broker_ref);
                cx.sends.push((from, Message::HeartbeatResponse));
                if broker.fenced && broker_ref.epoch.get() <= i64::try_from(applied).expect("few") {
                    process.queue.push((Command::UnfenceBroker(broker_ref), None));
                }
            }
            Message::ControllerRequest { call, command } if process.is_controller => {
                process.queue.push((command, Some((from, call))))
            }
            Message::Heartbeat { .. } | Message::ControllerRequest { .. } => (),
            Message::ControllerResponse { call, reply } => {
                self.handle_controller_response(call, reply, cx)
            }
            Message::HeartbeatResponse => process.contact_at = cx.now,
            Message::Fetch { partition, request } => {
                let Some(part) = process.parts.get_mut(&partition) else { return };
                part.serve_follower(request, ReadPhase::First { at: tick }, cx);
            }
            Message::FetchResponse { partition, request, response } => {
                let Some(part) = process.parts.get_mut(&partition) else { return };
                part.handle_fetch_response(tick, &request, &response, cx);
            }
            Message::Produce { call, partition, bytes, acks } => {
                let Some(part) = process.parts.get_mut(&partition) else { return };
                let params = AppendParams { epoch: None, acks, may_buffer: cx.random.bool() };
                let request = ProduceRequest { client: from, call, params };
                let is_accepted = part.produce(tick, bytes, request, cx);
                if !is_accepted && acks != Acks::None {
                    cx.sends.push((from, Message::Produced { call, first: None }));
                }
            }
            Message::Read { call, partition, from: offset } => {
                let Some(part) = process.parts.get_mut(&partition) else { return };
                let bytes = part.serve_consumer(offset);
                cx.sends.push((from, Message::ReadResponse { call, bytes }));
            }
            Message::Group { call, request: requested } => {
                groups::handle_request(process, (from, call), requested, tick, cx)
            }
            Message::Txn { call, id, request: ask } => {
                transactions::handle_request(process, (from, call), id, ask, tick, cx)
            }
            Message::Produced { call, first } => {
                transactions::handle_marker_response(process, call, first.is_some(), tick, cx)
            }
            Message::Share(message) => {
                share::receive(process, from, message, tick, cx);
            }
            Message::ShareRecords { .. }
            | Message::ReadResponse { .. }
            | Message::GroupResponse { .. }
            | Message::TxnResponse { .. } => (),
        }
        self.run_controller(cx);
    }

    /// Processes the output of the partition drivers, and what the coordinators do in turn, until
    /// none is left.
    pub fn process_outputs(&mut self, cx: &mut NodeContext<'_>) {
        let tick = self.tick(cx.now);
        let Some(process) = &mut self.process else { return };
        loop {
            while let Some(part) = process.parts.values_mut().find(|part| part.has_output) {
                for proposal in part.process_output(cx) {
                    process.propose_isr(self.id, &proposal, cx);
                }
            }
            if cx.completed_appends.is_empty() {
                return;
            }
            for (call, outcome) in std::mem::take(&mut cx.completed_appends) {
                groups::handle_append_outcome(process, call, outcome, tick, cx);
                transactions::handle_append_outcome(process, call, outcome, tick, cx);
            }
        }
    }

    fn handle_controller_response(&mut self, call: u64, reply: Reply, cx: &mut NodeContext<'_>) {
        let Some(process) = &mut self.process else { return };
        match reply {
            Reply::Registered(Ok(epoch))
                if process.epoch.is_none() && call == process.register_call =>
            {
                process.epoch = Some(epoch);
                process.contact_at = cx.now;
                self.stored_epoch = Some(epoch);
                self.unclean = false;
                self.apply_assignments(cx);
            }
            Reply::PartitionsAltered(Ok(results)) => {
                let Some(result) = results.into_iter().next() else { return };
                let Some(&(_, leader_epoch, ..)) = process.proposals.get(&call) else { return };
                self.handle_isr_response(call, isr_response_of(result.outcome, leader_epoch), cx);
            }
            _ => (),
        }
    }

    fn handle_isr_response(&mut self, call: u64, result: IsrResponse, cx: &mut NodeContext<'_>) {
        let tick = self.tick(cx.now);
        let Some(process) = &mut self.process else { return };
        let Some((partition, leader_epoch, partition_epoch, _)) = process.proposals.remove(&call)
        else {
            return;
        };
        let Some(part) = process.parts.get_mut(&partition) else { return };
        part.driver().handle_isr_response(tick, leader_epoch, partition_epoch, result);
    }

    /// Reports that another node's process has exited.
    pub fn handle_peer_exit(&mut self, peer: BrokerId, cx: &mut NodeContext<'_>) {
        let Some(process) = &mut self.process else { return };
        process.exited_peers.insert(peer);
        process.maintenance_at = cx.now;
        process.quorum.peer_gone(peer);
        self.drain(cx);
        let Some(process) = &mut self.process else { return };
        if let Some(broker) =
            process.image.broker(peer).filter(|broker| process.is_controller && !broker.fenced)
        {
            process.queue.push((
                Command::FenceBroker(BrokerRef { broker: peer, epoch: broker.epoch }),
                None,
            ));
        }
        self.run_controller(cx);
    }

    /// Submits a command directly, if this node is the controller.
    pub fn command(&mut self, command: Command, cx: &mut NodeContext<'_>) {
        if let Some(process) = self.process.as_mut().filter(|process| process.is_controller) {
            process.queue.push((command, None));
        }
        self.run_controller(cx);
    }

    /// Decides all queued commands in order, and proposes their records as one entry.
    fn run_controller(&mut self, cx: &mut NodeContext<'_>) {
        let Some(process) = &mut self.process else { return };
        if !process.is_controller || process.in_flight.is_some() || process.queue.is_empty() {
            return;
        }
        let config = &*BROKER_CONFIG;
        let fixed = Settings::new();
        let mut image = process.image.clone();
        let mut entry = BytesMut::new();
        let mut replies = Vec::new();
        let batch = std::mem::take(&mut process.queue);
        for (command, caller) in &batch {
            let mut new_id = || Uuid::from_random(cx.random.u128(..).to_be_bytes());
            let next_index = process.quorum.next_index();
            let mut rules = DecisionContext {
                config,
                fixed: &fixed,
                next_index,
                new_id: &mut new_id,
                coming_count: 0,
                folds_case: false,
            };
            let decision = controller::decide(&image, command, &mut rules);
            for record in &decision.records {
                image.apply(record);
                put_record(&mut entry, record);
            }
            replies.push((*caller, decision.reply));
        }
        let proposed = if entry.is_empty() {
            Err(())
        } else {
            process.quorum.propose(entry.to_vec()).map_err(|_| ())
        };
        match proposed {
            Ok(proposed) if cx.bug == Some(Bug::RespondedEarly) => {
                send_replies(&mut cx.sends, std::mem::take(&mut replies));
                process.in_flight = Some((proposed, replies));
            }
            Ok(proposed) => process.in_flight = Some((proposed, replies)),
            Err(()) if entry.is_empty() => send_replies(&mut cx.sends, replies),
            Err(()) => {
                // A leadership transfer is in progress and may fail. Keep the commands, because an
                // expired lease is reported only once.
                process.queue = batch;
                return;
            }
        }
        self.drain(cx);
    }

    pub fn drain(&mut self, cx: &mut NodeContext<'_>) {
        let Some(process) = &mut self.process else { return };
        let mut outputs = Vec::new();
        let drained = process.quorum.drain(&mut outputs);
        if drained.is_err() {
            cx.must_exit = true;
            return;
        }
        if outputs.iter().any(|output| matches!(output, Output::Send { .. })) {
            cx.checks.check_term(self.id, process.quorum.status().term);
        }
        let mut applied = false;
        for output in outputs {
            let Some(process) = &mut self.process else { return };
            match output {
                Output::Send { to, message } => {
                    cx.sends.push((to.get(), Message::Raft(message.encode())));
                }
                Output::Restore { index, state } => {
                    process.image = ClusterImage::default();
                    for record in &read_records(state) {
                        process.image.apply(record);
                    }
                    process.applied = index;
                    applied = true;
                }
                Output::Commit { index, term, entry } => {
                    self.apply(index, term, entry, cx);
                    applied = true;
                }
                Output::Role { leader, term, is_active_leader } => {
                    self.handle_role_change(leader, term, is_active_leader, cx)
                }
                Output::Members { .. } => (),
                Output::SnapshotWanted => self.compact(),
            }
        }
        if applied {
            self.apply_assignments(cx);
            let grown = self.process.as_ref().map_or(0, |process| process.quorum.log_grown_bytes());
            if grown > 4_000 {
                self.compact();
            }
        }
        self.run_controller(cx);
    }

    fn handle_role_change(
        &mut self,
        leader: Option<BrokerId>,
        term: u64,
        is_active_leader: bool,
        cx: &mut NodeContext<'_>,
    ) {
        let tick = self.tick(cx.now);
        let Some(process) = &mut self.process else { return };
        if leader == Some(self.id) {
            cx.checks.check_term_leader(self.id, term);
        }
        if is_active_leader && !process.is_controller {
            process.leases.begin(tick, &process.image, None);
        }
        process.is_controller = is_active_leader;
        if !is_active_leader {
            process.queue.clear();
            process.in_flight = None;
        }
    }

    fn apply(&mut self, index: u64, term: u64, entry: Bytes, cx: &mut NodeContext<'_>) {
        let Some(process) = &mut self.process else { return };
        let records = read_records(entry);
        for record in &records {
            process.image.apply(record);
        }
        process.applied = index;
        if index > cx.metadata.index {
            assert!(
                cx.metadata.index + 1 == index || cx.metadata.index == 0,
                "entries are applied in order"
            );
            cx.metadata.index = index;
            for record in &records {
                cx.metadata.image.apply(record);
            }
            cx.metadata_changed = true;
        }
        if let Some((proposed, replies)) =
            process.in_flight.take_if(|(proposed, _)| proposed.index <= index)
            && proposed == (Proposed { index, term })
        {
            send_replies(&mut cx.sends, replies);
        }
    }

    fn compact(&mut self) {
        let Some(process) = &mut self.process else { return };
        let mut state = BytesMut::new();
        for record in &process.image.to_records() {
            put_record(&mut state, record);
        }
        // The next drain reports a full disk.
        let _ = process.quorum.compact(process.applied, state.freeze());
    }

    /// Deletes the replicas that are no longer assigned to this node, including those that were
    /// moved while it was down.
    fn delete_removed_replicas(&mut self, topic: &controller::Topic, cx: &mut NodeContext<'_>) {
        let Some(process) = &mut self.process else { return };
        for (partition, number) in topic.partitions.iter().zip(0..) {
            let deletes_early =
                cx.bug == Some(Bug::ReplicaDeletedEarly) && partition.removing.contains(&self.id);
            if partition.replicas.contains(&self.id) && !deletes_early {
                continue;
            }
            if let Some(part) = process.parts.remove(&number) {
                part.close(cx);
            }
            self.checkpointed_high_watermarks.remove(&number);
            self.log_ends.remove(&number);
            let dir = self.dir.join(dir_name(number));
            if dir.exists() {
                std::fs::remove_dir_all(dir).expect("the directory is writable");
            }
        }
    }

    /// Runs DeleteRecords if this node leads the partition, then deletes the obsolete segments of
    /// all its logs.
    pub fn trim(&mut self, partition: i32, to: Offset, cx: &mut NodeContext<'_>) {
        let Some(process) = &mut self.process else { return };
        let Some(part) = process.parts.get_mut(&partition) else { return };
        let to = if cx.bug == Some(Bug::TooMuchDeleted) { None } else { Some(to) };
        // Every node gets the request, and all but the leader reject it.
        let _ = part.driver().delete_records(to);
        for part in process.parts.values_mut() {
            part.delete_old_segments();
        }
    }

    /// Applies the current metadata to this node's replicas: opens new ones, deletes removed ones
    /// and updates the others.
    fn apply_assignments(&mut self, cx: &mut NodeContext<'_>) {
        let tick = self.tick(cx.now);
        let Some(process) = &mut self.process else { return };
        let is_registered =
            process.image.broker(self.id).is_some_and(|broker| Some(broker.epoch) == process.epoch);
        if !is_registered {
            return;
        }
        let Some(topic) = process.image.topic("t").cloned() else { return };
        self.delete_removed_replicas(&topic, cx);
        let Some(process) = &mut self.process else { return };
        let active = active_brokers(&process.image);
        for (partition, index) in topic
            .partitions
            .iter()
            .zip(0..)
            .filter(|(partition, _)| partition.replicas.contains(&self.id))
        {
            let assignment = assignment_of(partition, &active);
            let part = process.parts.entry(index).or_insert_with(|| {
                let params = OpenParams {
                    node_dir: &self.dir,
                    index,
                    topic: topic.id,
                    shutdown: self.shutdown,
                    high_watermark: self
                        .checkpointed_high_watermarks
                        .get(&index)
                        .copied()
                        .unwrap_or(Offset::ZERO),
                    expires_tombstones: cx.expires_tombstones,
                    bug: cx.bug,
                };
                SimPartition::open(params, self.id, tick, assignment.clone(), self.rules)
            });
            part.assign(tick, assignment);
        }
    }
}

impl Process {
    /// Sends an ISR proposal to the controller. If there is none, the proposal times out.
    fn propose_isr(&mut self, me: BrokerId, proposal: &IsrProposal, cx: &mut NodeContext<'_>) {
        let call = self.next_call;
        let partition = proposal.index.get();
        self.next_call += 1;
        self.proposals.insert(
            call,
            (partition, proposal.leader_epoch, proposal.partition_epoch, cx.now + 250),
        );
        let part = &self.parts[&partition];
        let mut removed =
            part.replica().assignment().isr.iter().filter(|id| !proposal.isr.contains_key(id));
        let may_lag = part.replica().rules().lag_ms_max < cx.now;
        let removes_exited = !may_lag && removed.any(|id| self.exited_peers.contains(id));
        cx.checks.cover(Scenario::ExitedFollowerRemoved, removes_exited);
        let (Some(epoch), Some(controller)) = (self.epoch, self.quorum.status().leader) else {
            return;
        };
        let command = Command::AlterPartitions {
            from: BrokerRef { broker: me, epoch },
            changes: vec![proposal.to_change(&self.image)],
        };
        cx.sends.push((controller.get(), Message::ControllerRequest { call, command }));
    }
}

fn send_replies(sends: &mut Vec<(i32, Message)>, replies: Replies) {
    sends.extend(replies.into_iter().filter_map(|(caller, reply)| {
        caller.map(|(to, call)| (to, Message::ControllerResponse { call, reply }))
    }));
}

fn put_record(out: &mut BytesMut, record: &Record) {
    let bytes = record.encode();
    out.put_u32(u32::try_from(bytes.len()).expect("small"));
    out.put_slice(&bytes);
}

fn read_records(mut bytes: Bytes) -> Vec<Record> {
    let mut records = Vec::new();
    while bytes.len() >= 4 {
        let len = u32::from_be_bytes(bytes.split_to(4)[..].try_into().expect("four"));
        records.push(
            Record::decode(bytes.split_to(usize::try_from(len).expect("small")))
                .expect("what was encoded"),
        );
    }
    records
}
