//! The thread that runs Raft for the metadata quorum.
//!
//! It feeds ticks, messages and proposals to [`Quorum`] and dispatches its outputs. Messages go to
//! the peers. Committed entries go to the applier, the thread that turns them into the metadata
//! image and opens partitions. This thread blocks on the disk, but never on the applier or the
//! network.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SendError, TrySendError};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;

use crate::broker::controller::SilentBroker;
use crate::broker::quorum::{
    ChangeBasis, DivergenceCause, EntryBasis, MembershipChange, MembershipChangeError, Message,
    Output, ProposeError, Proposed, Quorum, QuorumReport, RaftError, ReportOrigin, Status,
};
use crate::broker::state::peers::{Peers, Reachability};
use crate::broker::telemetry::watchdog::Watchdog;
#[cfg(test)]
use crate::host::simulated::probes::{Branch, PlantedBug};
use crate::host::thread::{BoundedSender, Receiver, Sender, bounded_queue};
use crate::host::{self, Instant};
use crate::os::DirDisk;
use crate::protocol::api::k30000_raft::RaftRequest;
use crate::types::{BrokerId, limits};

use super::applier_command::ApplierCommand;
use super::recovery::{self, Diverged};
use super::roles::{Role, Roles};

/// The length of a Raft tick.
pub const TICK: Duration = Duration::from_millis(20);

/// A command for the Raft driver thread.
pub enum DriverCommand {
    /// Process another node's message.
    Receive(Message),
    /// Propose an entry, unless the state on which it was decided is out of date.
    Propose {
        entry: Vec<u8>,
        basis: EntryBasis,
        reply: oneshot::Sender<Result<Proposed, ProposeError>>,
    },
    /// The set of connected or dead peers has changed.
    Reachability(Reachability),
    /// Replace the log up to an index with a snapshot.
    Compact {
        /// The last index that the snapshot includes.
        index: u64,
        /// The encoded snapshot.
        state: Bytes,
    },
    /// Add, promote or remove a member.
    Change(MembershipChange, ChangeBasis, oneshot::Sender<Result<Proposed, MembershipChangeError>>),
    /// Turn a voter into an observer, which [`Quorum`] calls a learner.
    Demote(BrokerId, ChangeBasis, oneshot::Sender<Result<Proposed, MembershipChangeError>>),
    /// Transfer leadership to another voter.
    TransferLeadership,
    /// Return the quorum's status.
    Status(oneshot::Sender<Status>),
    /// Return this node's report for another node.
    Report(oneshot::Sender<QuorumReport>),
    /// Take another node's report. The reply says whether the report must be renewed.
    ReceiveReport {
        peer: BrokerId,
        origin: ReportOrigin,
        report: QuorumReport,
        reply: oneshot::Sender<bool>,
    },
    /// Withdraw a node's report, or stop waiting for one.
    ForgetReport(BrokerId),
    /// End the thread.
    Stop,
}

/// Why the driver stopped.
#[derive(Debug, thiserror::Error)]
pub enum DriverError {
    #[error(transparent)]
    Raft(#[from] RaftError),
    #[error(transparent)]
    Diverged(#[from] Diverged),
}

/// The sender of commands to the driver thread.
#[derive(Clone)]
pub struct DriverInbox(BoundedSender<DriverCommand>);

/// The receiving end of a [`DriverInbox`].
pub type DriverQueue = Receiver<DriverCommand>;

/// The driver's queue is full, or the driver has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unavailable;

impl DriverInbox {
    pub fn new() -> (DriverInbox, DriverQueue) {
        let (sender, receiver) = bounded_queue(limits::QUORUM_REQUESTS_MAX);
        (DriverInbox(sender), receiver)
    }

    /// Queues a command without waiting. Dropping a Raft message is safe, because Raft retransmits.
    pub fn try_send(&self, command: DriverCommand) -> Result<(), Unavailable> {
        self.0.try_send(command).map_err(|error| match error {
            TrySendError::Full(_) | TrySendError::Disconnected(_) => Unavailable,
        })
    }

    /// Queues a command, and blocks while the queue is full. Do not call it from async code.
    pub fn send_blocking(&self, command: DriverCommand) -> Result<(), Unavailable> {
        self.0.send_blocking(command).map_err(|_| Unavailable)
    }

    /// Queues a command and waits for its reply.
    pub async fn call<T>(
        &self,
        command: impl FnOnce(oneshot::Sender<T>) -> DriverCommand,
    ) -> Result<T, Unavailable> {
        let (reply, receiver) = oneshot::channel();
        self.try_send(command(reply))?;
        receiver.await.map_err(|_| Unavailable)
    }
}

/// The Raft state machine and the handles that its thread uses.
pub struct Driver {
    pub quorum: Quorum<DirDisk>,
    pub queue: DriverQueue,
    /// The queue to the applier. It needs no bound: the controller proposes one entry at a time, so
    /// the queue holds only the committed entries that this node has not applied yet, which Raft
    /// keeps in memory anyway.
    pub applier: Sender<ApplierCommand>,
    pub peers: Arc<Peers>,
    /// Publishes the leader and the members.
    pub roles: Arc<Roles>,
    pub me: BrokerId,
    /// The data directory.
    pub data: PathBuf,
    /// The log growth that triggers a snapshot (`metadata.log.max.record.bytes.between.snapshots`).
    pub snapshot_bytes: u64,
    /// The applier's progress counter.
    pub watchdog: Arc<Watchdog>,
    /// How long the applier may stall before this node gives up leadership. It should be less than
    /// `broker.session.timeout.ms`, after which the other brokers consider themselves isolated.
    pub stall_timeout: Duration,
}

/// The state that the driver's loop keeps between commands.
struct LoopState {
    dead: BTreeSet<BrokerId>,
    /// Whether the applier has been asked for a snapshot and has not delivered it yet.
    snapshot_requested: bool,
    /// Whether an entry was committed since the last request for a snapshot. Without one, a
    /// snapshot would not shorten the log, and would be requested again at once.
    has_new_entries: bool,
    next_tick: Instant,
    /// The last leader other than this node. If this node wins an election, it passes that leader
    /// and its time of silence to the controller, whose lease for that broker counts from when it
    /// fell silent.
    last_other_leader: Option<BrokerId>,
    /// Ticks since the last message from that leader. A pause of this process adds only a few.
    silent_ticks: u32,
    /// The last value of the applier's progress counter, and for how many ticks it has been
    /// unchanged. `None` while the applier is idle.
    step: Option<(u64, u32)>,
}

impl Driver {
    /// Runs until it is stopped, the disk fails, or the cluster turns out to lack metadata that
    /// this node has.
    pub async fn run(mut self) -> Result<(), DriverError> {
        let next_tick = Instant::now() + TICK;
        let mut state = LoopState {
            dead: BTreeSet::new(),
            snapshot_requested: false,
            has_new_entries: false,
            next_tick,
            last_other_leader: None,
            silent_ticks: 0,
            step: None,
        };

        let mut out = Vec::new();
        loop {
            let bytes_before = self.quorum.log_grown_bytes();
            self.quorum.drain_with(&mut out, &mut |sends| send(&self.peers, sends))?;
            if self.quorum.log_grown_bytes() != bytes_before {
                host::disk::wait_for_append().await;
            }
            self.check_divergence()?;
            self.dispatch_outputs(&mut out, &mut state);
            let mut next = match self.wait(&mut state).await {
                Ok(command) => Some(command),
                Err(RecvTimeoutError::Timeout) => None,
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
            };
            // Process all queued commands before the next drain, so that one fsync covers them all.
            let mut left = limits::QUORUM_REQUESTS_MAX;
            while let Some(command) = next {
                if matches!(command, DriverCommand::Stop) {
                    return Ok(());
                }
                self.handle(command, &mut state)?;
                self.check_divergence()?;
                left -= 1;
                next = if left > 0 { self.queue.try_recv().ok() } else { None };
            }

            if Instant::now() >= state.next_tick {
                self.tick(&mut state);
                self.watch_applier(&mut state);
                // Do not catch up on ticks after a pause. Messages from the other nodes should
                // arrive before any timeout fires.
                state.next_tick = Instant::now() + TICK;
            }
        }
    }

    /// Fails if this node's history must not go on. If it can rejoin the cluster by itself,
    /// prepares that for the next start.
    fn check_divergence(&self) -> Result<(), DriverError> {
        let Some(divergence) = self.quorum.divergence() else { return Ok(()) };
        if let DivergenceCause::CommittedAlone { .. } = divergence.cause {
            recovery::mark_outdated(&self.data).map_err(|error| RaftError::Io { error })?;
        }
        Err(Diverged { divergence, data: self.data.clone() }.into())
    }

    /// Transfers leadership if the applier has stalled. The controller cannot respond then, but
    /// Raft heartbeats would prevent an election.
    fn watch_applier(&mut self, state: &mut LoopState) {
        let ticks_at = |step| {
            state
                .step
                .filter(|(before, _)| *before == step)
                .map_or(0, |(_, ticks)| ticks.saturating_add(1))
        };
        state.step = self.watchdog.current().map(|step| (step, ticks_at(step)));
        // Until a transfer starts, try at every tick. Then count again, so that stalled nodes do
        // not pass leadership around at once.
        let is_stalled = state.step.is_some_and(|(_, ticks)| TICK * ticks >= self.stall_timeout);
        if is_stalled {
            let has_started = self.transfer_leadership();
            #[cfg(test)]
            if PlantedBug::HandoverMissed.is_planted() {
                state.step = None;
            }
            if has_started {
                #[cfg(test)]
                Branch::StalledControllerHandedOver.reach();
                state.step = None;
            }
        }
    }

    /// Starts a leadership transfer. Returns `false` if this node is not the leader or has no
    /// successor.
    fn transfer_leadership(&mut self) -> bool {
        let Some(successor) = self.quorum.best_successor() else { return false };
        self.quorum.transfer_to(successor).is_ok()
    }

    fn tick(&mut self, state: &mut LoopState) {
        self.quorum.tick();
        state.silent_ticks = state.silent_ticks.saturating_add(1);
    }

    /// Waits for a command or for the next tick that acts, and makes up for the ticks in between.
    async fn wait(&mut self, state: &mut LoopState) -> Result<DriverCommand, RecvTimeoutError> {
        if self.quorum.leads_alone() {
            // A quorum of one needs no ticks.
            return self.queue.recv(None).await;
        }
        let quiet_ticks = if state.step.is_none() { self.quorum.quiet_ticks() } else { 0 };
        let due = state.next_tick + TICK * quiet_ticks;
        let received = self.queue.recv(Some(due.saturating_duration_since(Instant::now()))).await;
        let now = Instant::now();
        for _ in 0..quiet_ticks {
            if now < state.next_tick {
                break;
            }
            self.tick(state);
            state.next_tick += TICK;
        }
        received
    }

    fn handle(&mut self, command: DriverCommand, memory: &mut LoopState) -> Result<(), RaftError> {
        match command {
            DriverCommand::Receive(message) => {
                if memory.last_other_leader == Some(message.from()) {
                    memory.silent_ticks = 0;
                }
                match self.quorum.receive(message) {
                    // An invalid message is treated as lost.
                    Ok(()) | Err(RaftError::BadMessage { .. } | RaftError::Decode(_)) => (),
                    Err(error) => return Err(error),
                }
            }
            DriverCommand::Propose { entry, basis, reply } => {
                let proposed = self.quorum.propose_on(basis, entry);
                let _ = reply.send(proposed);
            }
            DriverCommand::Reachability(reachability) => {
                self.update_reachability(reachability, memory)
            }
            DriverCommand::Compact { index, state } => {
                memory.snapshot_requested = false;
                self.quorum.compact(index, state)?;
            }
            DriverCommand::Change(change, basis, reply) => {
                let proposed = match self.quorum.check_change_basis(&basis) {
                    Ok(()) => self.quorum.change_members(change),
                    Err(error) => Err(error),
                };
                let _ = reply.send(proposed);
            }
            DriverCommand::Demote(node, basis, reply) => {
                let proposed = match self.quorum.check_change_basis(&basis) {
                    Ok(()) => self.quorum.demote(node),
                    Err(error) => Err(error),
                };
                let _ = reply.send(proposed);
            }
            DriverCommand::TransferLeadership => {
                self.transfer_leadership();
            }
            DriverCommand::Status(reply) => {
                let _ = reply.send(self.quorum.status());
            }
            DriverCommand::Report(reply) => {
                let _ = reply.send(self.quorum.report());
            }
            DriverCommand::ReceiveReport { peer, origin, report, reply } => {
                let contradicts = self.quorum.receive_report(peer, origin, report);
                let _ = reply.send(contradicts);
            }
            DriverCommand::ForgetReport(peer) => self.quorum.forget_report(peer),
            DriverCommand::Stop => (),
        }
        Ok(())
    }

    fn update_reachability(&mut self, reachability: Reachability, state: &mut LoopState) {
        for gone in reachability.dead.difference(&state.dead) {
            self.quorum.peer_gone(*gone);
        }
        if reachability.is_founded {
            self.quorum.cluster_exists();
        }
        self.quorum.peers_reached(&reachability.connected);
        state.dead = reachability.dead;
    }

    fn dispatch_outputs(&mut self, out: &mut Vec<Output>, memory: &mut LoopState) {
        let mut sends = Vec::new();
        for output in out.drain(..) {
            // Sending to the applier fails only if it has stopped, and then nothing needs to be
            // applied.
            let _ = match output {
                Output::Send { .. } => {
                    sends.push(output);
                    Ok(())
                }
                Output::Restore { index, state } => {
                    self.applier.send(ApplierCommand::Restore { index, state })
                }
                Output::Commit { index, term: _, entry } => {
                    memory.has_new_entries = true;
                    self.applier.send(ApplierCommand::Commit { index, entry })
                }
                Output::Role { leader, term, is_active_leader } => {
                    self.change_role(Role { leader, term, is_active_leader, before: None }, memory)
                }
                Output::Members { voters, learners } => {
                    self.roles.publish_members(voters, learners);
                    Ok(())
                }
                Output::SnapshotWanted => self.request_snapshot(memory),
            };
        }

        let is_log_long = self.quorum.log_grown_bytes() > self.snapshot_bytes;
        if is_log_long && memory.has_new_entries && !memory.snapshot_requested {
            let _ = self.request_snapshot(memory);
        }
        send(&self.peers, sends);
    }

    /// Logs and publishes a leader change. A win also names the previous leader.
    fn change_role(
        &self,
        mut role: Role,
        state: &mut LoopState,
    ) -> Result<(), SendError<ApplierCommand>> {
        let Role { leader, term, is_active_leader, .. } = role;
        if let Some(leader) = leader.filter(|leader| is_active_leader || *leader != self.me) {
            tracing::info!(
                target: "klog::raft", node = self.me.get(), controller = leader.get(), term,
                "controller elected"
            );
        }

        if let Some(other) = leader.filter(|leader| *leader != self.me) {
            state.last_other_leader = Some(other);
            state.silent_ticks = 0;
        }
        let for_ms = u64::try_from((TICK * state.silent_ticks).as_millis()).unwrap_or(u64::MAX);
        if is_active_leader {
            let previous = state.last_other_leader.take();
            role.before = previous.map(|broker| SilentBroker { broker, for_ms });
        }

        let role = self.roles.next(role);
        // A loss of leadership is published at once. A win is published by the applier, after all
        // earlier entries.
        if !is_active_leader {
            self.roles.publish(role);
        }
        self.applier.send(ApplierCommand::Role(role))
    }

    fn request_snapshot(&self, state: &mut LoopState) -> Result<(), SendError<ApplierCommand>> {
        state.snapshot_requested = true;
        state.has_new_entries = false;
        self.applier.send(ApplierCommand::Snapshot)
    }
}

/// Sends the messages among the outputs, in one request for each peer.
fn send(peers: &Peers, outputs: Vec<Output>) {
    let mut messages: BTreeMap<BrokerId, Vec<Bytes>> = BTreeMap::new();
    for output in outputs {
        if let Output::Send { to, message } = output {
            messages.entry(to).or_default().push(message.encode());
        }
    }
    for (to, messages) in messages {
        // A message that cannot be sent now is dropped. Raft retransmits.
        let _ = peers.post(to, 0, &RaftRequest { messages });
    }
}
