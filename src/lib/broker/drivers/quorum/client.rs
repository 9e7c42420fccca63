//! The controller client: sends commands and heartbeats to the active controller, and retries them.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::broker::controller::{
    BrokerRef, Command, ControllerError, IsrChange, IsrChangeResult, Reply, check_size,
};
use crate::broker::error::ControlError;
use crate::broker::peer::PeerConnectionClass;
use crate::broker::state::metadata::Metadata;
use crate::broker::state::peers::Peers;
use crate::broker::state::producer_ids::ProducerIds;
use crate::host;
use crate::protocol::api::k30001_control::{
    ControlRequest, ControlResponse, CreateOnDemand, DONE, LATER, STALE,
};
use crate::types::{BrokerEpoch, BrokerId, ProducerId, backoff};

use super::QuorumHandle;
use super::control_codec::{
    auto_create_command, heartbeat_to_wire, index_of, reply_of, to_request,
};
use super::controller_request::{
    BrokerHeartbeat, CommandResult, ControllerRequest, HeartbeatReply,
};

/// How long a broker's own command is retried, across controller changes.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// How long automatic topic creation looks for a controller. The client retries, and its later
/// requests wait behind this one.
const AUTO_CREATE_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout of one request. The controller may be paused, and replaced during the wait.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Sends commands to the active controller, on this node or another.
#[derive(Clone)]
pub struct ControllerClient {
    pub metadata: Metadata,
    pub quorum: QuorumHandle,
    pub peers: Arc<Peers>,
}

impl ControllerClient {
    /// Runs a command, and returns once its result is committed and visible on this node. A
    /// broker's own commands (registration, producer ids, the first user) are idempotent: they go
    /// to the controller wherever it is, and are retried for 30 seconds. ISR changes are sent at
    /// most once. Commands for clients fail unless this node is the controller, because their
    /// requests are forwarded whole.
    pub async fn control(&self, command: Command) -> Result<Reply, ControlError> {
        let deadline = Instant::now() + COMMAND_TIMEOUT;
        match to_request(&command) {
            None => {
                check_size(&command)?;
                let done = self.decide_locally(command).await?;
                self.wait_until_applied(done, deadline).await
            }
            Some(request) => self.send_with_retries(&command, &request, deadline).await,
        }
    }

    /// Creates the topics that do not exist yet, with default configs. Fails if there is no
    /// controller within a second.
    pub async fn create_on_demand(&self, names: &[&str]) -> Result<Reply, ControlError> {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let request = ControlRequest {
            create: Some(CreateOnDemand { names: names.clone() }),
            ..ControlRequest::default()
        };
        self.send_with_retries(
            &auto_create_command(&self.metadata, &names),
            &request,
            Instant::now() + AUTO_CREATE_TIMEOUT,
        )
        .await
    }

    /// Sends one heartbeat, without retrying.
    pub async fn send_heartbeat(
        &self,
        heartbeat: BrokerHeartbeat,
    ) -> Result<HeartbeatReply, ControlError> {
        let role = self.quorum.roles.role();
        match role.leader {
            _ if role.is_active_leader => {
                self.quorum.controller_session_ms.store(0, Ordering::Relaxed);
                self.heartbeat_locally(heartbeat).await
            }
            Some(leader) if leader != self.metadata.node_id() => {
                let request = ControlRequest {
                    heartbeat: Some(heartbeat_to_wire(&heartbeat)),
                    ..ControlRequest::default()
                };
                let response =
                    self.call_controller(leader, PeerConnectionClass::Heartbeat, &request).await?;
                match response.outcome {
                    DONE => {
                        self.quorum.controller_session_ms.store(
                            u64::try_from(response.session_ms).unwrap_or(0),
                            Ordering::Relaxed,
                        );
                        Ok(HeartbeatReply::Known {
                            fenced: response.fenced,
                            index: index_of(&response),
                        })
                    }
                    STALE => Ok(HeartbeatReply::Stale),
                    _ => Err(ControlError::NotController),
                }
            }
            Some(_) | None => Err(ControlError::NotController),
        }
    }

    /// Sends ISR changes to the controller.
    pub async fn alter_partitions(
        &self,
        changes: Vec<IsrChange>,
    ) -> Result<Vec<IsrChangeResult>, ControlError> {
        let Some(epoch) = self.broker_epoch() else { return Ok(Vec::new()) };
        let reply = self
            .control(Command::AlterPartitions {
                from: BrokerRef { broker: self.metadata.node_id(), epoch },
                changes,
            })
            .await?;
        // The only other reply rejects the whole request because this broker's registration has
        // ended.
        if let Reply::PartitionsAltered(Ok(results)) = reply { Ok(results) } else { Ok(Vec::new()) }
    }

    /// Returns a new producer id, and requests another block if `ids` is exhausted.
    pub async fn next_producer_id(&self, ids: &ProducerIds) -> Result<ProducerId, ControlError> {
        loop {
            if let Some(id) = ids.take() {
                return Ok(id);
            }
            // Concurrent callers may each request a block. All of the blocks get used.
            match self.control(Command::AllocateProducerIds).await? {
                Reply::ProducerIds { first } => ids.add_block(first),
                other => unreachable!("unexpected reply to AllocateProducerIds: {other:?}"),
            }
        }
    }

    /// Returns the epoch of this broker's registration, once it is registered.
    pub fn broker_epoch(&self) -> Option<BrokerEpoch> {
        self.quorum.broker_ref().map(|incarnation| incarnation.epoch)
    }

    /// Returns the leader of the metadata quorum, if known.
    pub fn controller_id(&self) -> Option<BrokerId> {
        self.quorum.roles.role().leader
    }

    /// Whether the metadata is no older than the broker session timeout plus one heartbeat
    /// interval. Retention and compaction must not run on a stale config, because followers adopt
    /// the leader's log start offset. Voters that appear dead may have restarted, so they count as
    /// alive.
    pub fn is_up_to_date(&self) -> bool {
        let ack = self.quorum.last_ack();
        let is_recent = ack.is_some_and(|(recent, index)| {
            Instant::now() <= recent.end && self.metadata.applied() >= index
        });
        is_recent || !self.may_be_outvoted(|_| true)
    }

    /// Whether this node has applied all metadata committed before `moment`. This normally holds
    /// one heartbeat later.
    pub fn knows_all_before(&self, moment: Instant) -> bool {
        self.quorum.last_ack().is_some_and(|(recent, index)| {
            recent.start >= moment && self.metadata.applied() >= index
        })
    }

    /// Whether the voters that may be alive form a majority without this node.
    pub(super) fn may_be_outvoted(&self, may_be_alive: impl Fn(BrokerId) -> bool) -> bool {
        let voters = self.quorum.roles.members().voters;
        let others = voters
            .iter()
            .filter(|id| **id != self.metadata.node_id() && may_be_alive(**id))
            .count();
        others > voters.len() / 2
    }

    /// Asks a peer whether it knows a controller other than this node. That may be the peer itself.
    pub(super) async fn has_other_controller(&self, peer: BrokerId) -> bool {
        let request = ControlRequest { who_leads: true, ..ControlRequest::default() };
        let response = self.call_controller(peer, PeerConnectionClass::Heartbeat, &request).await;
        response.is_ok_and(|response| {
            BrokerId::new(response.leader).is_some_and(|leader| leader != self.metadata.node_id())
        })
    }

    /// Sends a broker's own command to the controller, and retries until it has a result or
    /// `deadline` passes.
    async fn send_with_retries(
        &self,
        command: &Command,
        request: &ControlRequest,
        deadline: Instant,
    ) -> Result<Reply, ControlError> {
        // An election takes at most twice the election timeout, unless it has to be repeated.
        let election =
            Duration::from_millis(self.metadata.config().quorum_election_ms.saturating_mul(2));
        let mut leader_seen_at = Instant::now();
        loop {
            let role = self.quorum.roles.role();
            if role.leader.is_some() {
                leader_seen_at = Instant::now();
            }

            let may_be_removed = request.register.is_some() && leader_seen_at.elapsed() >= election;
            let attempt = async {
                match role.leader {
                    _ if role.is_active_leader => self.decide_locally(command.clone()).await,
                    Some(leader) if leader != self.metadata.node_id() => {
                        self.send_to(leader, command, request).await
                    }
                    Some(_) => Err(ControlError::NotController),
                    None if may_be_removed || !self.is_member() => {
                        self.send_to_any_peer(command, request).await
                    }
                    None => Err(ControlError::NotController),
                }
            };
            let result = host::select! {
                result = attempt => result,
                // The old controller may be paused or isolated, and never respond.
                _ = self.quorum.roles.changed_from(role) => Err(ControlError::Lost),
            };
            let error = match result {
                Ok(done) => return self.wait_until_applied(done, deadline).await,
                Err(error) => error,
            };

            // Do not retry an ISR change that may have been delivered. The replica retries by
            // itself, and must know that the first attempt may still be applied.
            let is_in_doubt =
                matches!(command, Command::AlterPartitions { .. }) && role.leader.is_some();
            if is_in_doubt || Instant::now() >= deadline {
                return Err(error);
            }
            host::select! {
                _ = self.quorum.roles.changed_from(role) => (),
                () = tokio::time::sleep(backoff::LEADER_CHANGE) => (),
            }
        }
    }

    /// Returns whether this node is a voter or an observer, according to its own log.
    fn is_member(&self) -> bool {
        let members = self.quorum.roles.members();
        members.voters.contains(&self.metadata.node_id())
            || members.learners.contains(&self.metadata.node_id())
    }

    /// Tries each known peer, which is either the controller or redirects to it.
    ///
    /// Raft does not announce the leader to a node that is not a member yet. The same holds,
    /// whatever its own log says, for a node that was removed while it was down and for an observer
    /// whose address has changed.
    async fn send_to_any_peer(
        &self,
        command: &Command,
        request: &ControlRequest,
    ) -> Result<CommandResult, ControlError> {
        for peer in self.peers.ids() {
            if let Ok(done) = self.send_to(peer, command, request).await {
                return Ok(done);
            }
        }
        Err(ControlError::NotController)
    }

    async fn send_to(
        &self,
        leader: BrokerId,
        command: &Command,
        request: &ControlRequest,
    ) -> Result<CommandResult, ControlError> {
        let class = if request.register.is_some() {
            PeerConnectionClass::Heartbeat
        } else {
            PeerConnectionClass::Control
        };

        let response = self.call_controller(leader, class, request).await?;
        match response.outcome {
            DONE => {
                let index = index_of(&response);
                // `reply_of` reads the partition states from the image, so the image must be
                // current.
                self.metadata.wait_for(index, Instant::now() + REQUEST_TIMEOUT).await;
                let reply = reply_of(&self.metadata, command, &response)
                    .ok_or(ControlError::NotController)?;
                Ok(CommandResult { reply, index })
            }
            LATER if request.register.is_some() => {
                let reply = Reply::Registered(Err(ControllerError::DuplicateRegistration {
                    id: self.metadata.node_id(),
                }));
                // Nothing was committed, so there is no index to wait for. An unregistered node
                // might never reach one.
                Ok(CommandResult { reply, index: 0 })
            }
            LATER => Err(ControlError::Busy),
            _ => {
                if let Some((leader, address)) =
                    BrokerId::new(response.leader).zip(response.leader_address)
                {
                    self.peers.refer(leader, &address);
                }
                Err(ControlError::NotController)
            }
        }
    }

    async fn call_controller(
        &self,
        leader: BrokerId,
        class: PeerConnectionClass,
        request: &ControlRequest,
    ) -> Result<ControlResponse, ControlError> {
        let result =
            tokio::time::timeout(REQUEST_TIMEOUT, self.peers.call(leader, class, 0, request)).await;
        result.map_err(|_| ControlError::TimedOut)?.map_err(|_| ControlError::NotController)
    }

    /// Runs a command on this node, if it is the controller.
    pub(crate) async fn decide_locally(
        &self,
        command: Command,
    ) -> Result<CommandResult, ControlError> {
        let (reply, result) = oneshot::channel();
        self.enqueue(ControllerRequest::Command { command, reply })?;
        result.await.map_err(|_| ControlError::Stopping)?
    }

    /// Passes a heartbeat to this node's controller task.
    pub(super) async fn heartbeat_locally(
        &self,
        heartbeat: BrokerHeartbeat,
    ) -> Result<HeartbeatReply, ControlError> {
        let (reply, result) = oneshot::channel();
        self.enqueue(ControllerRequest::Heartbeat { heartbeat, reply })?;
        result.await.map_err(|_| ControlError::Stopping)?
    }

    fn enqueue(&self, request: ControllerRequest) -> Result<(), ControlError> {
        self.quorum.controller.try_send(request).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => ControlError::Busy,
            mpsc::error::TrySendError::Closed(_) => ControlError::Stopping,
        })
    }

    /// Waits until this node has applied the command's result.
    async fn wait_until_applied(
        &self,
        done: CommandResult,
        deadline: Instant,
    ) -> Result<Reply, ControlError> {
        let is_applied = self.metadata.wait_for(done.index, deadline).await;
        if is_applied { Ok(done.reply) } else { Err(ControlError::TimedOut) }
    }
}
