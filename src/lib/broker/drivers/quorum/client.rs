//! The controller client, and the conversion between controller commands and their inter-broker
//! messages.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::access::Mechanism;
use crate::broker::error::ControlError;
use crate::broker::state::metadata::Metadata;
use crate::broker::state::peers::Peers;
use crate::broker::state::producer_ids::ProducerIds;
use crate::broker::to_wire;
use crate::client::peer::PeerConnectionClass;
use crate::controller::{
    BrokerRef, Command, ControllerError, CredentialChange, Ineligibility, InternalCommand,
    IsrChange, IsrChangeResult, LogCondition, NewTopic, Registration, Reply, SaltedPassword,
    check_size,
};
use crate::host;
use crate::types::{
    BrokerEpoch, BrokerId, CollectMap as _, LeaderEpoch, PartitionIndex, ProducerId,
};
use crate::wire::api::k30001_control::{
    Address, AlterPartitions, ControlRequest, ControlResponse, CreateOnDemand, DONE,
    FirstCredential, Heartbeat, IsrMember, LATER, Listener, NOT_CONTROLLER, PartitionAnswer,
    PartitionChange, Register, STALE, ShortLog,
};
use crate::wire::error::ErrorCode;

use super::QuorumHandle;
use super::controller::{
    AnyCommand, BrokerHeartbeat, CommandResult, ControllerRequest, HeartbeatReply, Intent,
};

/// How long a broker's own command is retried, across controller changes.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// How long automatic topic creation looks for a controller. The client retries, and its later
/// requests wait behind this one.
const AUTO_CREATE_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout of one request. The controller may be paused, and replaced during the wait.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause between attempts.
const RETRY_BACKOFF: Duration = Duration::from_millis(25);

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
            &on_demand(self, &names),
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
            _ if role.i_lead => {
                self.quorum.controller_session_ms.store(0, Ordering::Relaxed);
                self.heartbeat_locally(heartbeat).await
            }
            Some(leader) if leader != self.metadata.node_id() => {
                let request = ControlRequest {
                    heartbeat: Some(heartbeat_to_wire(&heartbeat)),
                    ..ControlRequest::default()
                };
                let response =
                    self.call_controller(leader, PeerConnectionClass::Beat, &request).await?;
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
        if let Reply::IsrAnswered(Ok(results)) = reply { Ok(results) } else { Ok(Vec::new()) }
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
        self.quorum.life().map(|incarnation| incarnation.epoch)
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
    pub(super) fn may_be_outvoted(&self, may_live: impl Fn(BrokerId) -> bool) -> bool {
        let voters = self.quorum.roles.members().voters;
        let others =
            voters.iter().filter(|id| **id != self.metadata.node_id() && may_live(**id)).count();
        others > voters.len() / 2
    }

    /// Asks a peer whether it knows a controller other than this node. That may be the peer itself.
    pub(super) async fn has_other_controller(&self, peer: BrokerId) -> bool {
        let request = ControlRequest { who_leads: true, ..ControlRequest::default() };
        let response = self.call_controller(peer, PeerConnectionClass::Beat, &request).await;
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
                    _ if role.i_lead => self.decide_locally(command.clone()).await,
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
                () = tokio::time::sleep(RETRY_BACKOFF) => (),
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
            PeerConnectionClass::Beat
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
                let reply = self.reply_of(command, &response).ok_or(ControlError::NotController)?;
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
        self.submit(AnyCommand::Command(command)).await
    }

    /// Commits an internal command if this node is the controller, and returns the index of its
    /// entry.
    pub(super) async fn commit_locally(
        &self,
        command: InternalCommand,
    ) -> Result<u64, ControlError> {
        self.submit(AnyCommand::Internal(command)).await.map(|done| done.index)
    }

    pub(super) async fn submit(&self, work: AnyCommand) -> Result<CommandResult, ControlError> {
        let (reply, result) = oneshot::channel();
        self.enqueue(ControllerRequest::Command { command: work, reply })?;
        result.await.map_err(|_| ControlError::Stopping)?
    }

    async fn heartbeat_locally(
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

    /// Rebuilds the reply to `command` from a remote controller's response.
    fn reply_of(&self, command: &Command, response: &ControlResponse) -> Option<Reply> {
        if let Command::RegisterBroker(_) = command {
            return Some(Reply::Registered(Ok(BrokerEpoch::new(response.epoch)?)));
        }
        if let Command::AllocateProducerIds = command {
            return Some(Reply::ProducerIds { first: ProducerId::new(response.producer_id)? });
        }
        if let Command::CreateTopics { .. } = command {
            // The caller reads the outcome from the image.
            return Some(Reply::Created(Vec::new()));
        }
        if let Command::MakeFirstUser(_) = command {
            // The caller reads the outcome from the image.
            return Some(Reply::CredentialsAltered(Vec::new()));
        }

        let Command::AlterPartitions { from, changes } = command else { return None };
        let changes =
            changes.iter().map(|change| ((change.topic, change.index.get()), change)).collect_map();
        let results = response.altered.iter().filter_map(|result| {
            Some(self.isr_result(from.broker, changes.get(&(result.topic, result.index))?, result))
        });
        Some(Reply::IsrAnswered(match ErrorCode::from(response.error_code) {
            ErrorCode::None => Ok(results.collect()),
            _ => Err(ControllerError::NotRegistered { id: from.broker }),
        }))
    }

    /// Converts a remote controller's result for one partition. The details of an error are filled
    /// in from this node's image.
    fn isr_result(
        &self,
        from: BrokerId,
        change: &IsrChange,
        result: &PartitionAnswer,
    ) -> IsrChangeResult {
        let index = change.index;
        let image = self.metadata.image();
        let now = image.topic_by_id(result.topic).and_then(|topic| topic.partition(index));
        let unknown = ControllerError::UnknownTopicId { id: result.topic };
        let outcome = match (ErrorCode::from(result.error_code), now) {
            (ErrorCode::None, Some(now)) => Ok(now.clone()),
            (
                ErrorCode::None | ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId,
                _,
            ) => Err(unknown),
            (ErrorCode::FencedLeaderEpoch, Some(now)) => Err(ControllerError::FencedLeaderEpoch {
                given: change.leader_epoch,
                now: now.leader_epoch,
            }),
            (ErrorCode::InvalidUpdateVersion, Some(now)) => {
                Err(ControllerError::OldPartitionEpoch {
                    given: change.partition_epoch,
                    now: now.partition_epoch,
                })
            }
            (ErrorCode::InvalidRequest, _) => Err(ControllerError::NotTheLeader { from }),
            (ErrorCode::IneligibleReplica, _) => {
                Err(ControllerError::Ineligible { id: from, why: Ineligibility::OldEpoch })
            }
            // Any other error is retriable.
            (_, _) => Err(ControllerError::NewerThanController),
        };
        IsrChangeResult { topic: result.topic, index, outcome }
    }
}

pub(super) fn index_of(response: &ControlResponse) -> u64 {
    u64::try_from(response.index).unwrap_or(0)
}

fn on_demand(client: &ControllerClient, names: &[String]) -> Command {
    let config = client.metadata.config();
    let topics = names.iter().map(|name| NewTopic::on_demand(name, &config)).collect();
    Command::CreateTopics { topics, validate_only: false }
}

/// Encodes a broker's own command. Returns `None` for commands that come from clients.
fn to_request(command: &Command) -> Option<ControlRequest> {
    let empty = ControlRequest::default();
    match command {
        Command::RegisterBroker(registration) => {
            Some(ControlRequest { register: Some(register_to_wire(registration)), ..empty })
        }
        Command::AllocateProducerIds => Some(ControlRequest { producer_ids: true, ..empty }),
        Command::AlterPartitions { from, changes } => {
            let changes = changes.iter().map(change_to_wire).collect();
            let alter =
                AlterPartitions { from: from.broker.get(), epoch: from.epoch.get(), changes };
            Some(ControlRequest { alter: Some(alter), ..empty })
        }
        Command::MakeFirstUser(changes) => Some(ControlRequest {
            first_user: changes.iter().filter_map(credential_to_wire).collect(),
            ..empty
        }),
        Command::UnfenceBroker(_)
        | Command::FenceBroker(_)
        | Command::BeginShutdown(_)
        | Command::EndShutdown(_)
        | Command::UnregisterBroker { .. }
        | Command::Reassign { .. }
        | Command::BalanceLeaders
        | Command::Confirm
        | Command::CreateTopics { .. }
        | Command::DeleteTopics { .. }
        | Command::CreatePartitions { .. }
        | Command::AlterConfigs { .. }
        | Command::ElectLeaders { .. }
        | Command::AlterCredentials { .. }
        | Command::AlterQuotas { .. }
        | Command::CreateAcls(_)
        | Command::DeleteAcls(_) => None,
    }
}

fn address_to_wire(address: &(String, u16)) -> Address {
    Address { host: address.0.clone(), port: address.1 }
}

/// The value of `clean_epoch` for [`LogCondition::Gone`].
const LOGS_GONE: i64 = -2;
/// The value of `clean_epoch` with which klog 0.1 lists its empty logs in `short`. They need not
/// have lost anything.
const LOGS_BARE: i64 = -3;

fn register_to_wire(registration: &Registration) -> Register {
    Register {
        broker: registration.broker.get(),
        incarnation: registration.incarnation,
        clean_epoch: match registration.logs {
            LogCondition::Whole(epoch) => epoch.get(),
            LogCondition::Unsure | LogCondition::Short(_) => -1,
            LogCondition::Gone => LOGS_GONE,
        },
        advertised: registration.advertised.as_ref().map(address_to_wire),
        listeners: registration
            .listeners
            .iter()
            .map(|(name, at)| Listener { name: name.clone(), address: address_to_wire(at) })
            .collect(),
        internal: registration.internal.as_ref().map(address_to_wire),
        rack: registration.rack.clone(),
        min_in_sync: registration.min_in_sync.unwrap_or(0).cast_signed(),
        has_default_min_isr: registration.has_default_min_isr,
        short: match &registration.logs {
            LogCondition::Short(logs) => logs
                .iter()
                .map(|(topic, index)| ShortLog { topic: *topic, index: index.get() })
                .collect(),
            LogCondition::Whole(_) | LogCondition::Unsure | LogCondition::Gone => Vec::new(),
        },
    }
}

fn change_to_wire(change: &IsrChange) -> PartitionChange {
    PartitionChange {
        topic: change.topic,
        index: change.index.get(),
        leader_epoch: change.leader_epoch.get(),
        partition_epoch: change.partition_epoch,
        isr: change
            .isr
            .iter()
            .map(|member| IsrMember { broker: member.broker.get(), epoch: member.epoch.get() })
            .collect(),
    }
}

fn credential_to_wire(change: &CredentialChange) -> Option<FirstCredential> {
    let SaltedPassword { salt, salted, iterations } = change.password.clone()?;
    let user = change.user.clone();
    let mechanism = change.mechanism?.number();
    Some(FirstCredential { user, mechanism, iterations, salt: salt.into(), salted: salted.into() })
}

fn credential_of(
    FirstCredential { user, mechanism, iterations, salt, salted }: FirstCredential,
) -> CredentialChange {
    let password = SaltedPassword { salt: salt.into(), salted: salted.into(), iterations };
    CredentialChange { user, mechanism: Mechanism::of_number(mechanism), password: Some(password) }
}

fn heartbeat_to_wire(heartbeat: &BrokerHeartbeat) -> Heartbeat {
    Heartbeat {
        broker: heartbeat.life.broker.get(),
        epoch: heartbeat.life.epoch.get(),
        applied: i64::try_from(heartbeat.applied).unwrap_or(i64::MAX),
        ready: heartbeat.ready,
        leaving: heartbeat.intent == Intent::Leave,
        returning: heartbeat.intent == Intent::Return,
    }
}

fn incarnation_of(broker: i32, epoch: i64) -> Option<BrokerRef> {
    Some(BrokerRef { broker: BrokerId::new(broker)?, epoch: BrokerEpoch::new(epoch)? })
}

fn registration_of(register: Register) -> Option<Registration> {
    let address = |address: Option<Address>| address.map(|address| (address.host, address.port));
    let named: Vec<_> = register
        .short
        .iter()
        .map(|log| Some((log.topic, PartitionIndex::new(log.index)?)))
        .collect::<Option<_>>()?;
    Some(Registration {
        broker: BrokerId::new(register.broker)?,
        incarnation: register.incarnation,
        logs: match register.clean_epoch {
            LOGS_BARE => LogCondition::Short(Vec::new()),
            _ if !named.is_empty() => LogCondition::Short(named),
            LOGS_GONE => LogCondition::Gone,
            epoch => BrokerEpoch::new(epoch).map_or(LogCondition::Unsure, LogCondition::Whole),
        },
        advertised: address(register.advertised),
        listeners: register
            .listeners
            .into_iter()
            .map(|Listener { name, address }| (name, (address.host, address.port)))
            .collect_map(),
        internal: address(register.internal),
        rack: register.rack,
        min_in_sync: u32::try_from(register.min_in_sync).ok().filter(|min| *min > 0),
        has_default_min_isr: register.has_default_min_isr,
    })
}

fn change_of(change: &PartitionChange) -> Option<IsrChange> {
    Some(IsrChange {
        topic: change.topic,
        index: PartitionIndex::new(change.index)?,
        leader_epoch: LeaderEpoch::new(change.leader_epoch)?,
        partition_epoch: change.partition_epoch,
        isr: change
            .isr
            .iter()
            .map(|member| incarnation_of(member.broker, member.epoch))
            .collect::<Option<_>>()?,
    })
}

/// A decoded Control request.
enum PeerRequest {
    Command(Command),
    Beat(BrokerHeartbeat),
}

/// Returns `None` if the request is invalid or names a broker other than `peer`.
fn parse_request(
    client: &ControllerClient,
    peer: BrokerId,
    request: ControlRequest,
) -> Option<PeerRequest> {
    if let Some(register) = request.register {
        if register.broker != peer.get() {
            return None;
        }
        return Some(PeerRequest::Command(Command::RegisterBroker(registration_of(register)?)));
    }

    if let Some(heartbeat) = request.heartbeat {
        if heartbeat.broker != peer.get() {
            return None;
        }
        let applied = u64::try_from(heartbeat.applied).ok()?;
        let incarnation = incarnation_of(heartbeat.broker, heartbeat.epoch)?;
        let intent = if heartbeat.leaving {
            Intent::Leave
        } else if heartbeat.returning {
            Intent::Return
        } else {
            Intent::Serve
        };
        return Some(PeerRequest::Beat(BrokerHeartbeat {
            life: incarnation,
            applied,
            ready: heartbeat.ready,
            intent,
        }));
    }

    if let Some(alter) = request.alter {
        if alter.from != peer.get() {
            return None;
        }
        let changes = alter.changes.iter().map(change_of).collect::<Option<_>>()?;
        return Some(PeerRequest::Command(Command::AlterPartitions {
            from: incarnation_of(alter.from, alter.epoch)?,
            changes,
        }));
    }

    if let Some(create) = request.create {
        return Some(PeerRequest::Command(on_demand(client, &create.names)));
    }

    if !request.first_user.is_empty() {
        return Some(PeerRequest::Command(Command::MakeFirstUser(
            request.first_user.into_iter().map(credential_of).collect(),
        )));
    }
    if request.confirm {
        return Some(PeerRequest::Command(Command::Confirm));
    }
    request.producer_ids.then_some(PeerRequest::Command(Command::AllocateProducerIds))
}

/// Handles a peer's Control request. Returns `None` if the request is invalid.
pub async fn handle_control(
    client: &ControllerClient,
    peer: BrokerId,
    request: ControlRequest,
) -> Option<ControlResponse> {
    if request.who_leads && !request.confirm {
        return Some(ControlResponse {
            leader: client.controller_id().map_or(-1, BrokerId::get),
            ..done(0)
        });
    }

    let handled = match parse_request(client, peer, request)? {
        PeerRequest::Beat(heartbeat) => {
            client.heartbeat_locally(heartbeat).await.map(|result| match result {
                HeartbeatReply::Known { fenced, index } => ControlResponse {
                    fenced,
                    session_ms: client.metadata.config().broker_session_ms.cast_signed(),
                    ..done(index)
                },
                HeartbeatReply::Stale => {
                    ControlResponse { outcome: STALE, ..ControlResponse::default() }
                }
            })
        }
        PeerRequest::Command(command) => client.decide_locally(command).await.map(control_reply),
    };
    Some(handled.unwrap_or_else(|error| {
        let outcome = match error {
            ControlError::NotController | ControlError::Lost | ControlError::Stopping => {
                NOT_CONTROLLER
            }
            ControlError::Busy | ControlError::TimedOut | ControlError::TooLarge(_) => LATER,
        };
        let leader = client.controller_id();
        let leader_address = leader.and_then(|leader| client.peers.called_at(leader));
        ControlResponse {
            outcome,
            leader: leader.map_or(-1, BrokerId::get),
            leader_address,
            ..ControlResponse::default()
        }
    }))
}

fn done(index: u64) -> ControlResponse {
    ControlResponse {
        outcome: DONE,
        index: i64::try_from(index).unwrap_or(i64::MAX),
        ..ControlResponse::default()
    }
}

fn control_reply(CommandResult { reply, index }: CommandResult) -> ControlResponse {
    let done = done(index);
    match reply {
        Reply::Registered(Ok(epoch)) => ControlResponse { epoch: epoch.get(), ..done },
        Reply::Registered(Err(_)) => ControlResponse { outcome: LATER, ..done },
        Reply::ProducerIds { first } => ControlResponse { producer_id: first.get(), ..done },
        Reply::IsrAnswered(Err(rejection)) => {
            ControlResponse { error_code: to_wire::refusal(&rejection).code(), ..done }
        }
        Reply::IsrAnswered(Ok(results)) => {
            ControlResponse { altered: results.iter().map(isr_result_to_wire).collect(), ..done }
        }
        Reply::Broker(_)
        | Reply::Reassigned(_)
        | Reply::Balanced { .. }
        | Reply::Created(_)
        | Reply::Deleted(_)
        | Reply::Grown(_)
        | Reply::Altered(_)
        | Reply::Elected(_)
        | Reply::CredentialsAltered(_)
        | Reply::QuotasAltered
        | Reply::AclsCreated
        | Reply::AclsDeleted(_) => done,
    }
}

fn isr_result_to_wire(result: &IsrChangeResult) -> PartitionAnswer {
    let error_code =
        result.outcome.as_ref().err().map_or(0, |rejection| to_wire::refusal(rejection).code());
    PartitionAnswer { topic: result.topic, index: result.index.get(), error_code }
}
