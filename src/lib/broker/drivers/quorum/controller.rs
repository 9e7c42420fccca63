//! The task that acts as the controller while this node leads the metadata quorum.
//!
//! It decides queued commands against the image, proposes all their records as one Raft entry, and
//! replies once that entry is applied on this node. It also fences brokers that have crashed or
//! stopped sending heartbeats. The decisions themselves are in [`crate::broker::controller`].

use std::collections::{BTreeSet, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use crate::broker::controller::{
    Annotation, BrokerRef, ClusterImage, Command, Contacts, ControllerError, Decision,
    DecisionContext, Leases, Record, Reply, decide, decide_with_contacts, first_records,
};
use crate::broker::error::ControlError;
use crate::broker::log::DataDir;
use crate::broker::quorum::{ChangeBasis, EntryBasis, MembershipChange, ProposeError};
use crate::broker::state::metadata::{Metadata, MetadataSnapshot, random_id};
use crate::broker::state::peers::Peers;
use crate::broker::telemetry::incidents::{self, Incident};
use crate::broker::telemetry::notices::Notices;
use crate::broker::telemetry::watchdog::Watchdog;
use crate::host;
#[cfg(test)]
use crate::host::simulated::probes::Branch;
use crate::types::{BrokerId, Clock as _, SystemClock, Tick, Uuid, backoff, limits};

use super::controller_request::{
    BrokerHeartbeat, CommandResult, ControllerRequest, HeartbeatReply, Intent,
};
use super::driver::DriverCommand;
use super::elections::contacts_of;
use super::membership::next_member_change;
use super::report::replica_limit;
use super::roles::{Members, Role};
use super::{QuorumHandle, entry};

/// How often the quorum's members are compared with the registered brokers.
const MEMBERS_CHECK_MS: u64 = 500;
/// How long configured voters that have never registered count as expected brokers. A new cluster
/// starts node by node, but a node may never start.
const NEW_VOTERS_AWAITED_MS: u64 = 300_000;
/// Limits how often a failed automatic topic creation is logged, because clients retry it several
/// times a second.
const AUTO_CREATION_LOG_INTERVAL_MS: u64 = 60_000;
/// How often heartbeats are served while an entry is being applied.
const HEARTBEAT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A command in the current batch, and the recipient of its result.
struct PendingCommand {
    command: Command,
    recipient: Recipient,
}

impl PendingCommand {
    fn new(command: Command, recipient: Recipient) -> PendingCommand {
        PendingCommand { command, recipient }
    }
}

enum Recipient {
    Command(oneshot::Sender<Result<CommandResult, ControlError>>),
    Heartbeat(BrokerId, oneshot::Sender<Result<HeartbeatReply, ControlError>>),
    None,
}

impl Recipient {
    fn reject(self, error: ControlError) {
        match self {
            Recipient::Command(reply) => {
                let _ = reply.send(Err(error));
            }
            Recipient::Heartbeat(_, reply) => {
                let _ = reply.send(Err(error));
            }
            Recipient::None => (),
        }
    }
}

/// The controller's queue of requests.
struct RequestQueue {
    /// Requests that were received while looking for heartbeats or checking the role. They run
    /// first.
    early: VecDeque<ControllerRequest>,
    queue: mpsc::Receiver<ControllerRequest>,
}

impl RequestQueue {
    /// Returns `None` once all senders are dropped.
    async fn next(&mut self) -> Option<ControllerRequest> {
        match self.early.pop_front() {
            None => self.queue.recv().await,
            early => early,
        }
    }

    fn try_next(&mut self) -> Option<ControllerRequest> {
        match self.early.pop_front() {
            None => self.queue.try_recv().ok(),
            early => early,
        }
    }
}

/// The task that acts as the controller while this node leads the metadata quorum.
pub struct Controller {
    pub clock: SystemClock,
    pub metadata: Metadata,
    pub quorum: QuorumHandle,
    pub peers: Arc<Peers>,
    pub dir: Arc<DataDir>,
    pub notices: Arc<Notices>,
    pub watchdog: Arc<Watchdog>,
}

impl Controller {
    /// Runs until the queue is closed.
    pub async fn run(self, queue: mpsc::Receiver<ControllerRequest>) {
        let mut requests = RequestQueue { early: VecDeque::new(), queue };
        loop {
            let role = self.quorum.roles.role();
            if role.is_active_leader {
                if let Some(before) = role.before {
                    self.notices.log_incident(&Incident::ControllerFailover {
                        before: before.broker,
                        term: role.term,
                    });
                }
                let leases = Leases::new(self.metadata.config().broker_session_ms);
                let awaits_until = self.clock.tick().plus_ms(NEW_VOTERS_AWAITED_MS);
                let term = Term {
                    controller: &self,
                    role,
                    leases,
                    leaving: BTreeSet::new(),
                    awaits_until,
                    has_more_to_balance: false,
                    lacks_voter_since: None,
                    auto_creation_logged_at: None,
                };
                if term.serve(&mut requests).await.is_none() {
                    return;
                }
                continue;
            }

            for request in requests.early.drain(..) {
                reject(request);
            }

            host::select! {
                _ = self.quorum.roles.changed_from(role) => (),
                // This node may have become the leader since `role` was read, and the sender may
                // have seen that. Check the role again before rejecting the request.
                request = requests.queue.recv() => match request {
                    Some(request) => requests.early.push_back(request),
                    None => return,
                },
            }
        }
    }
}

fn reject(request: ControllerRequest) {
    match request {
        ControllerRequest::Command { reply, .. } => {
            let _ = reply.send(Err(ControlError::NotController));
        }
        ControllerRequest::Heartbeat { reply, .. } => {
            let _ = reply.send(Err(ControlError::NotController));
        }
    }
}

fn reject_batch(batch: Vec<PendingCommand>, error: fn() -> ControlError) {
    for pending in batch {
        pending.recipient.reject(error());
    }
}

fn apply_all(image: &mut ClusterImage, records: &[Record]) {
    for record in records {
        image.apply(record);
    }
}

/// The outcome of proposing an entry.
enum ProposalOutcome {
    /// The entry has this log index. It may not be committed yet.
    Appended(u64),
    /// Nothing was appended, and the batch must be decided again.
    Retry,
    TermEnded,
    DriverUnavailable,
}

/// One term in which this node is the controller.
struct Term<'a> {
    controller: &'a Controller,
    role: Role,
    leases: Leases,
    /// Nodes that were asked to be unregistered in this term. The image has no record of one that
    /// never registered.
    leaving: BTreeSet<BrokerId>,
    /// Until when voters that have never registered count as expected brokers.
    awaits_until: Tick,
    /// Whether the last preferred leader election reached its limit. If so, the next one runs
    /// immediately.
    has_more_to_balance: bool,
    /// The commit index at the time when an observer was first found to be needed as a voter.
    lacks_voter_since: Option<u64>,
    auto_creation_logged_at: Option<Tick>,
}

impl Term<'_> {
    /// Serves until the term ends. Returns `None` if the queue is closed.
    async fn serve(mut self, requests: &mut RequestQueue) -> Option<()> {
        let config = self.controller.metadata.config();
        let mut reachability = self.controller.peers.watch_reachability();
        // Brokers that died before this term must be fenced too.
        reachability.mark_changed();
        let balance_every_ms = config.leader_imbalance_check_s.max(1).saturating_mul(1_000);
        let mut now = self.now();
        let mut balance_at = now.plus_ms(balance_every_ms);
        let mut members_at = now;
        let mut members = self.controller.quorum.roles.members();
        self.leases.begin(now, &self.controller.metadata.image(), self.role.before);

        loop {
            let wake = self
                .leases
                .next_deadline()
                .unwrap_or(members_at)
                .min(members_at)
                .min(balance_at)
                .max(now);

            let roles = &self.controller.quorum.roles;
            let mut batch = Vec::new();
            host::select! {
                _ = roles.changed_from(self.role) => return Some(()),
                changed = reachability.changed() => changed.ok()?,
                // React at once: growing from one voter to three passes through two, when any
                // failure loses the majority.
                () = roles.members_changed_from(&members) => members_at = now,
                () = tokio::time::sleep(Duration::from_millis(wake.ms_since(now))) => (),
                request = requests.next() => self.handle_request(request?, &mut batch),
            }

            while batch.len() < limits::CONTROLLER_BATCH_MAX
                && let Some(request) = requests.try_next()
            {
                self.handle_request(request, &mut batch);
            }

            now = self.now();
            // If the task woke late, the process was paused. That time must not count against the
            // brokers' leases.
            self.leases.prolong(now.ms_since(wake));
            let expired = self.fence(now, &mut batch);

            if now >= balance_at {
                balance_at = now.plus_ms(balance_every_ms);
                if config.auto_leader_rebalance {
                    batch.push(PendingCommand::new(Command::BalanceLeaders, Recipient::None));
                }
            }

            if !batch.is_empty() || self.controller.metadata.image().cluster_id() == Uuid::ZERO {
                self.commit(batch, requests).await;
                members_at = now;
            }
            if self.has_more_to_balance {
                self.has_more_to_balance = false;
                balance_at = now;
            }

            self.renew_unfenced_leases(expired);
            if now >= members_at {
                members_at = now.plus_ms(MEMBERS_CHECK_MS);
                members = self.adjust_members().await;
            }
            // Time spent on commits must not count as a pause.
            now = self.now();
        }
    }

    /// Returns what this node knows about the brokers' processes.
    fn contacts(&self) -> Contacts {
        let Controller { metadata, quorum, peers, .. } = self.controller;
        contacts_of(metadata.node_id(), quorum.incarnation(), peers)
    }

    /// Returns the nodes that were unregistered. They are not expected to start, and they lose
    /// their vote unless they register again.
    fn unregistered(&self) -> BTreeSet<BrokerId> {
        self.controller.metadata.image().departed() | &self.leaving
    }

    fn now(&self) -> Tick {
        self.controller.clock.tick()
    }

    fn handle_request(&mut self, request: ControllerRequest, batch: &mut Vec<PendingCommand>) {
        match request {
            ControllerRequest::Command { command, reply } => {
                if let Command::RegisterBroker(registration) = &command {
                    self.fence_previous_incarnation(
                        registration.broker,
                        registration.incarnation,
                        batch,
                    );
                }
                if let Command::UnregisterBroker { broker } = &command {
                    self.leaving.insert(*broker);
                }
                batch.push(PendingCommand::new(command, Recipient::Command(reply)));
            }
            ControllerRequest::Heartbeat { heartbeat, reply } => {
                self.handle_heartbeat(heartbeat, reply, batch)
            }
        }
    }

    /// Fences a broker's previous incarnation before a new one registers, if the old process is
    /// known to be gone.
    ///
    /// The registration alone does not prove that. It is proven if the broker is this node, if the
    /// peer was found dead, or if the broker's listener responds with the new incarnation id.
    fn fence_previous_incarnation(
        &mut self,
        broker: BrokerId,
        incarnation: Uuid,
        batch: &mut Vec<PendingCommand>,
    ) {
        let image = self.controller.metadata.image();
        let Some(before) = image
            .broker(broker)
            .filter(|before| !before.fenced && before.incarnation != incarnation)
        else {
            return;
        };
        let peers = &self.controller.peers;
        if broker == self.controller.metadata.node_id()
            || peers.is_dead(broker)
            || peers.incarnation(broker) == Some(incarnation)
        {
            let broker_ref = BrokerRef { broker, epoch: before.epoch };
            batch.push(PendingCommand::new(Command::FenceBroker(broker_ref), Recipient::None));
        }
    }

    fn handle_heartbeat(
        &mut self,
        heartbeat: BrokerHeartbeat,
        reply: oneshot::Sender<Result<HeartbeatReply, ControlError>>,
        batch: &mut Vec<PendingCommand>,
    ) {
        let id = heartbeat.broker_ref.broker;
        let image = self.controller.metadata.image();
        let Some(broker) =
            image.broker(id).filter(|broker| broker.epoch == heartbeat.broker_ref.epoch)
        else {
            let _ = reply.send(Ok(HeartbeatReply::Stale));
            return;
        };
        self.leases.renew(self.now(), heartbeat.broker_ref);
        let caught_up = u64::try_from(broker.epoch.get())
            .is_ok_and(|registered| heartbeat.applied >= registered);
        let recipient = Recipient::Heartbeat(id, reply);
        if heartbeat.intent == Intent::Leave {
            batch
                .push(PendingCommand::new(Command::BeginShutdown(heartbeat.broker_ref), recipient));
        } else if heartbeat.intent == Intent::Return {
            batch.push(PendingCommand::new(Command::EndShutdown(heartbeat.broker_ref), recipient));
        } else if broker.fenced && heartbeat.ready && caught_up {
            batch
                .push(PendingCommand::new(Command::UnfenceBroker(heartbeat.broker_ref), recipient));
        } else {
            self.send_reply(recipient, None);
        }
    }

    /// Renews the leases of brokers that should have been fenced but were not, for example because
    /// a leadership transfer began and then failed. An expired lease is reported only once.
    fn renew_unfenced_leases(&mut self, expired: Vec<BrokerRef>) {
        let image = self.controller.metadata.image();
        let is_still_there = |broker_ref: &BrokerRef| {
            image
                .broker(broker_ref.broker)
                .is_some_and(|broker| !broker.fenced && broker.epoch == broker_ref.epoch)
        };
        for broker_ref in expired.into_iter().filter(is_still_there) {
            self.leases.renew(self.now(), broker_ref);
        }
    }

    /// Queues the fencing of brokers that are dead or whose lease has expired, and returns them.
    /// This node is never fenced, because its own heartbeats are only late if this task is.
    fn fence(&mut self, now: Tick, batch: &mut Vec<PendingCommand>) -> Vec<BrokerRef> {
        let image = self.controller.metadata.image();
        let dead = image
            .brokers()
            .filter(|broker| !broker.fenced && self.controller.peers.is_dead(broker.id));
        let dead = dead.map(|broker| BrokerRef { broker: broker.id, epoch: broker.epoch });
        let mut gone: Vec<BrokerRef> = dead.collect();
        gone.extend(self.leases.expired(now));
        for broker_ref in &gone {
            self.leases.forget(broker_ref.broker);
            if broker_ref.broker == self.controller.metadata.node_id() {
                self.leases.renew(now, *broker_ref);
            } else {
                batch.push(PendingCommand::new(Command::FenceBroker(*broker_ref), Recipient::None));
            }
        }
        gone
    }

    /// Decides the commands of a batch in order, each against the image that the previous ones
    /// produce.
    fn decide(
        &self,
        batch: &[PendingCommand],
        snapshot: &MetadataSnapshot,
    ) -> (Vec<Record>, Vec<Reply>) {
        let index = snapshot.index + 1;
        let config = self.controller.metadata.config();
        let me = self.controller.metadata.node_id();
        let awaited = self.awaited_voters();
        let mut image = ClusterImage::clone(&snapshot.image);
        let mut records = self.apply_own_records(&mut image);

        let mut replies = Vec::new();
        let contacts = self.contacts();
        for pending in batch {
            let mut new_id = random_id;
            let coming_count = awaited.iter().filter(|id| image.broker(**id).is_none()).count();
            let fixed = &self.controller.metadata.fixed;
            let folds_case = self.controller.dir.folds_case();
            let mut context = DecisionContext {
                config: &config,
                fixed,
                next_index: index,
                new_id: &mut new_id,
                coming_count,
                folds_case,
            };
            let Decision { records: more, reply } =
                decide_with_contacts(&image, &pending.command, &mut context, &contacts);

            apply_all(&mut image, &more);
            records.extend(more);

            // A standalone broker is unfenced in the same entry, which saves one fsync at startup.
            if let Reply::Registered(Ok(epoch)) = reply
                && self.is_alone(&image)
            {
                let unfence = Command::UnfenceBroker(BrokerRef { broker: me, epoch });
                let more = decide(&image, &unfence, &mut context).records;
                apply_all(&mut image, &more);
                records.extend(more);
            }
            replies.push(reply);
        }
        (records, replies)
    }

    /// Returns the voters that count as expected brokers even if they have never registered.
    fn awaited_voters(&self) -> BTreeSet<BrokerId> {
        if self.now() < self.awaits_until {
            &self.controller.quorum.roles.members().voters - &self.unregistered()
        } else {
            BTreeSet::new()
        }
    }

    /// Applies and returns the records that no command requests: the first records of a new
    /// cluster, and this node's replica limit.
    fn apply_own_records(&self, image: &mut ClusterImage) -> Vec<Record> {
        let mut records: Vec<Record> = Vec::new();
        if image.cluster_id() == Uuid::ZERO {
            records.extend(first_records(self.first_cluster_id(), random_id()));
            apply_all(image, &records);
        }

        let me = self.controller.metadata.node_id();
        if image.annotations().replica_limits.get(&me) != Some(&replica_limit()) {
            let record = Annotation::ReplicaLimit(me, replica_limit()).to_record();
            image.apply(&record);
            records.push(record);
        }
        records
    }

    /// Returns the cluster id for an empty metadata log. Reads the data directory.
    ///
    /// If all nodes have lost their metadata but this one has partitions, the id is a new one.
    /// Under the old id, the partitions would be treated as deleted.
    fn first_cluster_id(&self) -> Uuid {
        let Some(noted) = self.controller.metadata.stored_cluster_id() else { return random_id() };
        let partitions = self.controller.dir.partitions();
        if partitions.is_ok_and(|found| found.is_empty()) { noted } else { random_id() }
    }

    /// A Metadata response has no message, so only the log can say that a topic does not fit in
    /// memory.
    fn log_rejected_auto_creation(&mut self, command: &Command, reply: &Reply) {
        if let Command::CreateTopics { topics, .. } = command
            && let Reply::Created(results) = reply
            && topics.iter().all(|topic| topic.sending.is_none())
            && let Some((topic, Err(error))) = results
                .iter()
                .find(|(_, result)| matches!(result, Err(ControllerError::BadAssignment { .. })))
            && self
                .auto_creation_logged_at
                .is_none_or(|at| self.now().ms_since(at) >= AUTO_CREATION_LOG_INTERVAL_MS)
        {
            self.auto_creation_logged_at = Some(self.now());
            let node = self.controller.metadata.node_id().get();
            let event = "replica_limit";
            tracing::warn!(
                target: "klog::broker", node, %event,
                "cannot create topic {topic} automatically: {error}"
            );
        }
    }

    fn is_alone(&self, image: &ClusterImage) -> bool {
        let members = self.controller.quorum.roles.members();
        members.voters.len() == 1
            && members.learners.is_empty()
            && image.brokers().all(|broker| broker.id == self.controller.metadata.node_id())
    }

    /// Decides a batch, commits its records as one entry, and sends the replies.
    ///
    /// Deciding can take long enough for this node to lose the leadership and regain it. The Raft
    /// driver therefore accepts the entry only in this term, and only directly after the entries
    /// that the decision has seen.
    async fn commit(&mut self, batch: Vec<PendingCommand>, requests: &mut RequestQueue) {
        loop {
            let before = self.controller.metadata.snapshot();
            // A later term's controller may have changed this image, and only a proposal would be
            // fenced, not a reply without an entry.
            if self.controller.quorum.roles.role() != self.role {
                reject_batch(batch, || ControlError::NotController);
                return;
            }

            let (records, replies) = self.decide(&batch, &before);
            host::long_computation().await;
            for (pending, reply) in batch.iter().zip(&replies) {
                self.log_rejected_auto_creation(&pending.command, reply);
            }

            if records.is_empty() && !self.needs_empty_entry(&batch) {
                self.send_replies(batch, replies, before.index);
                return;
            }

            let hit_limit = |reply: &Reply| {
                matches!(reply, Reply::Balanced { moved_count: limits::ELECTIONS_PER_BALANCE_MAX })
            };
            self.has_more_to_balance = replies.iter().any(hit_limit);
            let outcome = self.propose(entry::encode(&records), before.index, requests).await;
            let index = match outcome {
                ProposalOutcome::Appended(index) => index,
                ProposalOutcome::Retry => continue,
                ProposalOutcome::TermEnded => {
                    reject_batch(batch, || ControlError::NotController);
                    return;
                }
                ProposalOutcome::DriverUnavailable => {
                    reject_batch(batch, || ControlError::Stopping);
                    return;
                }
            };

            self.await_applied(index, requests).await;
            // The entry at `index` is this proposal only if the role has not changed. Both events
            // may have happened before this task woke.
            if self.controller.quorum.roles.role() != self.role {
                #[cfg(test)]
                Branch::ProposalInDoubt.reach();
                reject_batch(batch, || ControlError::Lost);
                return;
            }

            self.log_incidents(&before.image, &records);
            self.send_replies(batch, replies, index);
            return;
        }
    }

    /// Returns whether a batch must commit an entry even if it has no records.
    ///
    /// Another node may have become the controller and changed the state that a reply reports.
    /// Committing an empty entry proves that this node still leads.
    fn needs_empty_entry(&self, batch: &[PendingCommand]) -> bool {
        let has_other_voters = self.controller.quorum.roles.members().voters.len() > 1;
        batch.iter().any(|PendingCommand { command, .. }| {
            command.always_commits() || (has_other_voters && command.vouches_for_state())
        })
    }

    /// Proposes an entry that was decided at the log index `applied`. If Raft rejects it, waits
    /// until a retry can succeed.
    async fn propose(
        &mut self,
        entry: Vec<u8>,
        applied: u64,
        requests: &mut RequestQueue,
    ) -> ProposalOutcome {
        let driver = &self.controller.quorum.driver;
        let basis = EntryBasis { term: self.role.term, applied };
        let proposed = driver.call(|reply| DriverCommand::Propose { entry, basis, reply }).await;
        match proposed {
            Ok(Ok(proposed)) => ProposalOutcome::Appended(proposed.index),
            // Raft appended an entry of its own. Decide again after it, because a broker epoch is
            // the index of its registration.
            Ok(Err(ProposeError::Behind { last_index })) => {
                #[cfg(test)]
                Branch::ProposalBehind.reach();
                self.await_applied(last_index, requests).await;
                ProposalOutcome::Retry
            }
            // The role is about to change, or a leadership transfer is in progress. If the transfer
            // fails, this node continues.
            Ok(Err(ProposeError::NotLeader)) => {
                #[cfg(test)]
                Branch::ProposalAfterTermEnded.reach();
                let role_change = self.controller.quorum.roles.changed_from(self.role);
                let has_ended =
                    tokio::time::timeout(backoff::LEADER_CHANGE, role_change).await.is_ok();
                if has_ended { ProposalOutcome::TermEnded } else { ProposalOutcome::Retry }
            }
            Err(_) => ProposalOutcome::DriverUnavailable,
        }
    }

    /// Logs the fencings, unclean elections and ISR removals in `records`, which were just applied
    /// to the image `before`.
    fn log_incidents(&self, before: &ClusterImage, records: &[Record]) {
        let Controller { metadata, peers, notices, .. } = self.controller;
        let incidents =
            incidents::find_in_records(before, &metadata.image(), records, |id| peers.is_dead(id));
        for incident in &incidents {
            notices.log_incident(incident);
        }
    }

    /// Waits until the entry at `index` is applied, or the term ends.
    async fn await_applied(&mut self, index: u64, requests: &mut RequestQueue) {
        let controller = self.controller;
        let mut snapshot = controller.metadata.watch();
        host::select! {
            _ = snapshot.wait_for(|snapshot| snapshot.index >= index) => (),
            _ = controller.quorum.roles.changed_from(self.role) => (),
            never = self.serve_heartbeats_while_applying(requests, index) => match never {},
        }
    }

    /// Responds to routine heartbeats while the entry at `index` is being applied. Creating
    /// thousands of directories can take longer than the broker session timeout, and all brokers
    /// would then consider themselves isolated.
    ///
    /// Heartbeats are served only while the applier makes progress. A node whose disk hangs may no
    /// longer be the controller.
    async fn serve_heartbeats_while_applying(
        &mut self,
        requests: &mut RequestQueue,
        index: u64,
    ) -> Infallible {
        let mut before = None;
        loop {
            tokio::time::sleep(HEARTBEAT_POLL_INTERVAL).await;
            let step = self.controller.watchdog.current();
            let is_progressing = before != step && step.is_some();
            before = step;
            let image = self.controller.metadata.image();
            let serves = |broker_ref: BrokerRef| {
                image
                    .broker(broker_ref.broker)
                    .is_some_and(|broker| !broker.fenced && broker.epoch == broker_ref.epoch)
            };
            while is_progressing
                && requests.early.len() < limits::CONTROLLER_REQUESTS_MAX
                && let Ok(request) = requests.queue.try_recv()
            {
                match request {
                    ControllerRequest::Heartbeat { heartbeat, reply }
                        if heartbeat.intent == Intent::Serve && serves(heartbeat.broker_ref) =>
                    {
                        self.leases.renew(self.now(), heartbeat.broker_ref);
                        #[cfg(test)]
                        Branch::HeartbeatWhileApplying.reach();
                        let _ = reply.send(Ok(HeartbeatReply::Known { fenced: false, index }));
                    }
                    later => requests.early.push_back(later),
                }
            }
        }
    }

    fn send_replies(&self, batch: Vec<PendingCommand>, replies: Vec<Reply>, index: u64) {
        for (pending, reply) in batch.into_iter().zip(replies) {
            self.send_reply(pending.recipient, Some(CommandResult { reply, index }));
        }
    }

    /// Sends a result. The recipient may have stopped waiting.
    fn send_reply(&self, recipient: Recipient, done: Option<CommandResult>) {
        match (recipient, done) {
            (Recipient::Command(reply), Some(done)) => {
                let _ = reply.send(Ok(done));
            }
            (Recipient::Heartbeat(id, reply), _) => {
                let fenced =
                    self.controller.metadata.image().broker(id).is_none_or(|broker| broker.fenced);
                let _ = reply.send(Ok(HeartbeatReply::Known {
                    fenced,
                    index: self.controller.metadata.applied(),
                }));
            }
            (Recipient::Command(_) | Recipient::None, _) => (),
        }
    }

    /// Starts the next change of the quorum's members, if one is needed. Returns the members before
    /// the change.
    async fn adjust_members(&mut self) -> Members {
        let members = self.controller.quorum.roles.members();
        // An operator's change is in progress. Waiting here would deadlock, because it needs this
        // task to commit.
        let Ok(_guard) = self.controller.quorum.changing_members.try_lock() else { return members };
        let driver = &self.controller.quorum.driver;
        let me = self.controller.metadata.node_id();
        let image = self.controller.metadata.image();
        let unregistered = self.unregistered();
        let mut active = BTreeSet::from([me]);
        let mut behind = BTreeSet::new();
        let lacks_voter = matches!(
            next_member_change(&members, &image, &unregistered, &active, &behind),
            Some(MembershipChange::AddVoter(_))
        );
        if !lacks_voter {
            self.lacks_voter_since = None;
        }

        if (lacks_voter || !members.voters.is_disjoint(&unregistered))
            && let Ok(status) = self.controller.quorum.status().await
        {
            active.extend(
                status.progress.iter().filter(|(_, progress)| progress.active).map(|(id, _)| *id),
            );
            if lacks_voter {
                let since = *self.lacks_voter_since.get_or_insert(status.commit_index);
                behind.extend(
                    status
                        .progress
                        .iter()
                        .filter(|(_, progress)| progress.matched < since)
                        .map(|(id, _)| *id),
                );
            }
        }

        match next_member_change(&members, &image, &unregistered, &active, &behind) {
            None => (),
            // A leader does not remove itself. It transfers leadership, and its successor removes
            // it.
            Some(MembershipChange::Remove(id)) if id == me => {
                let _ = driver.try_send(DriverCommand::TransferLeadership);
            }
            // One change at a time. A rejected one is retried at the next check.
            Some(change) => {
                let basis = ChangeBasis { term: self.role.term, voters: members.voters.clone() };
                let _ = driver.call(|reply| DriverCommand::Change(change, basis, reply)).await;
            }
        }
        members
    }
}
