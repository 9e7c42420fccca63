//! Converts controller commands, heartbeats and their results to and from the inter-broker Control
//! request and response.

use std::collections::BTreeMap;

use crate::broker::controller::{
    BrokerRef, Command, ControllerError, CredentialChange, Ineligibility, IsrChange,
    IsrChangeResult, LogCondition, NewTopic, Registration, Reply, SaltedPassword,
};
use crate::broker::state::metadata::Metadata;
use crate::broker::to_wire;
use crate::protocol::api::k30001_control::{
    Address, AlterPartitions, ControlRequest, ControlResponse, DONE, FirstCredential, Heartbeat,
    IsrMember, LATER, Listener, PartitionAnswer, PartitionChange, Register, ShortLog,
};
use crate::protocol::error::ErrorCode;
use crate::security::Mechanism;
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionIndex, ProducerId};

use super::controller_request::{BrokerHeartbeat, CommandResult, Intent};

/// The value of `clean_epoch` for [`LogCondition::Gone`].
const LOGS_GONE: i64 = -2;
/// The value of `clean_epoch` with which klog 0.1.3 lists its empty logs in `short`. They need not
/// have lost anything, so they must not count as short. The handshake cannot reject that release,
/// which has the protocol version of 0.2.0.
const LOGS_BARE: i64 = -3;

/// A decoded Control request.
pub(super) enum PeerRequest {
    Command(Command),
    Heartbeat(BrokerHeartbeat),
}

/// Encodes a broker's own command. Returns `None` for commands that come from clients or from
/// the controller's own node.
pub(super) fn to_request(command: &Command) -> Option<ControlRequest> {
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
        Command::CreateFirstUser(changes) => Some(ControlRequest {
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
        | Command::DeleteAcls(_)
        | Command::Annotate(_)
        | Command::RecoverLogs(..)
        | Command::RecordTrims(_)
        | Command::Barrier
        | Command::ElectUncleanly(_) => None,
    }
}

fn address_to_wire(address: &(String, u16)) -> Address {
    Address { host: address.0.clone(), port: address.1 }
}

fn register_to_wire(registration: &Registration) -> Register {
    Register {
        broker: registration.broker.get(),
        incarnation: registration.incarnation,
        clean_epoch: match registration.logs {
            LogCondition::Intact(epoch) => epoch.get(),
            LogCondition::Unverified | LogCondition::Short(_) => -1,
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
            LogCondition::Intact(_) | LogCondition::Unverified | LogCondition::Gone => Vec::new(),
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

pub(super) fn heartbeat_to_wire(heartbeat: &BrokerHeartbeat) -> Heartbeat {
    Heartbeat {
        broker: heartbeat.broker_ref.broker.get(),
        epoch: heartbeat.broker_ref.epoch.get(),
        applied: i64::try_from(heartbeat.applied).unwrap_or(i64::MAX),
        ready: heartbeat.ready,
        leaving: heartbeat.intent == Intent::Leave,
        returning: heartbeat.intent == Intent::Return,
    }
}

/// Decodes a request. Returns `None` if it is invalid or names a broker other than `peer`.
pub(super) fn parse_request(
    metadata: &Metadata,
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
        return Some(PeerRequest::Heartbeat(BrokerHeartbeat {
            broker_ref: incarnation,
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
        return Some(PeerRequest::Command(auto_create_command(metadata, &create.names)));
    }

    if !request.first_user.is_empty() {
        return Some(PeerRequest::Command(Command::CreateFirstUser(
            request.first_user.into_iter().map(credential_of).collect(),
        )));
    }
    if request.confirm {
        return Some(PeerRequest::Command(Command::Confirm));
    }
    request.producer_ids.then_some(PeerRequest::Command(Command::AllocateProducerIds))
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
            epoch => BrokerEpoch::new(epoch).map_or(LogCondition::Unverified, LogCondition::Intact),
        },
        advertised: address(register.advertised),
        listeners: register
            .listeners
            .into_iter()
            .map(|Listener { name, address }| (name, (address.host, address.port)))
            .collect(),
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

/// Returns the command that creates these topics with this node's defaults.
pub(super) fn auto_create_command(metadata: &Metadata, names: &[String]) -> Command {
    let config = metadata.config();
    let topics = names.iter().map(|name| NewTopic::on_demand(name, &config)).collect();
    Command::CreateTopics { topics, validate_only: false }
}

/// Returns the response for a success that is visible at the log index `index`.
pub(super) fn done(index: u64) -> ControlResponse {
    ControlResponse {
        outcome: DONE,
        index: i64::try_from(index).unwrap_or(i64::MAX),
        ..ControlResponse::default()
    }
}

/// Encodes the result of a peer's command.
pub(super) fn to_response(CommandResult { reply, index }: CommandResult) -> ControlResponse {
    let done = done(index);
    match reply {
        Reply::Registered(Ok(epoch)) => ControlResponse { epoch: epoch.get(), ..done },
        Reply::Registered(Err(_)) => ControlResponse { outcome: LATER, ..done },
        Reply::ProducerIds { first } => ControlResponse { producer_id: first.get(), ..done },
        Reply::PartitionsAltered(Err(rejection)) => {
            ControlResponse { error_code: to_wire::controller_rejection(&rejection).code(), ..done }
        }
        Reply::PartitionsAltered(Ok(results)) => {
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
    let error_code = result
        .outcome
        .as_ref()
        .err()
        .map_or(0, |rejection| to_wire::controller_rejection(rejection).code());
    PartitionAnswer { topic: result.topic, index: result.index.get(), error_code }
}

/// Rebuilds the reply to `command` from a remote controller's response.
pub(super) fn reply_of(
    metadata: &Metadata,
    command: &Command,
    response: &ControlResponse,
) -> Option<Reply> {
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
    if let Command::CreateFirstUser(_) = command {
        // The caller reads the outcome from the image.
        return Some(Reply::CredentialsAltered(Vec::new()));
    }

    let Command::AlterPartitions { from, changes } = command else { return None };
    let changes: BTreeMap<_, _> =
        changes.iter().map(|change| ((change.topic, change.index.get()), change)).collect();
    let results = response.altered.iter().filter_map(|result| {
        let change = changes.get(&(result.topic, result.index))?;
        Some(isr_result(metadata, from.broker, change, result))
    });
    Some(Reply::PartitionsAltered(match ErrorCode::from(response.error_code) {
        ErrorCode::None => Ok(results.collect()),
        _ => Err(ControllerError::NotRegistered { id: from.broker }),
    }))
}

/// Converts a remote controller's result for one partition. The details of an error are filled
/// in from this node's image.
fn isr_result(
    metadata: &Metadata,
    from: BrokerId,
    change: &IsrChange,
    result: &PartitionAnswer,
) -> IsrChangeResult {
    let index = change.index;
    let image = metadata.image();
    let now = image.topic_by_id(result.topic).and_then(|topic| topic.partition(index));
    let unknown = ControllerError::UnknownTopicId { id: result.topic };
    let outcome = match (ErrorCode::from(result.error_code), now) {
        (ErrorCode::None, Some(now)) => Ok(now.clone()),
        (ErrorCode::None | ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId, _) => {
            Err(unknown)
        }
        (ErrorCode::FencedLeaderEpoch, Some(now)) => Err(ControllerError::FencedLeaderEpoch {
            given: change.leader_epoch,
            now: now.leader_epoch,
        }),
        (ErrorCode::InvalidUpdateVersion, Some(now)) => Err(ControllerError::OldPartitionEpoch {
            given: change.partition_epoch,
            now: now.partition_epoch,
        }),
        (ErrorCode::InvalidRequest, _) => Err(ControllerError::NotTheLeader { from }),
        (ErrorCode::IneligibleReplica, _) => {
            Err(ControllerError::Ineligible { id: from, why: Ineligibility::OldEpoch })
        }
        // Any other error is retriable.
        (_, _) => Err(ControllerError::NewerThanController),
    };
    IsrChangeResult { topic: result.topic, index, outcome }
}

/// Returns the log index that a node must apply to see the result.
pub(super) fn index_of(response: &ControlResponse) -> u64 {
    u64::try_from(response.index).unwrap_or(0)
}
