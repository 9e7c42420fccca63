//! The client's errors, and which of them are retriable.

use std::io;
use std::time::Duration;

use super::diagnostics::{AuthFailure, ConnectFailure, CredentialFailure};
use crate::protocol::codec::DecodeError;
use crate::protocol::error::ErrorCode;
use crate::types::{TopicName, TopicNameError, TopicPartition};

/// The marker in the `error_message` of a Produce response. See
/// [`ClientError::is_blocked_by_earlier_batch`].
const EARLIER_BATCH: &str = "an earlier batch";

/// A failed attempt to reach one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedAttempt {
    /// The server's `host:port`.
    pub address: String,
    /// Why the attempt failed.
    pub reason: String,
    /// The typed cause, if it is a known one.
    pub cause: Option<ConnectFailure>,
}

/// Why a client's call failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No bootstrap server or known broker is reachable.
    #[error("no broker can be reached: {}", attempts_text(tried))]
    NoBroker {
        /// The failed attempt for each server.
        tried: Vec<FailedAttempt>,
    },
    /// A connection could not be established.
    #[error("cannot connect to {address}: {source}")]
    Connect {
        /// The `host:port` tried.
        address: String,
        /// The I/O or TLS error.
        source: io::Error,
        /// The typed cause, if it is a known one.
        cause: Option<ConnectFailure>,
    },
    /// The connection closed while a request was in flight.
    #[error("{address} closed the connection during {api}: {reason}")]
    Disconnected {
        /// The `host:port`.
        address: String,
        /// The name of the request's API.
        api: &'static str,
        /// Why the connection was closed.
        reason: String,
        /// The typed cause, if it is a known one.
        cause: Option<ConnectFailure>,
    },
    /// Authentication failed.
    #[error("cannot authenticate to {address}{}: {reason}", user_text(user))]
    Login {
        /// The broker's `host:port`, or the URL of the OAuth token endpoint.
        address: String,
        /// The username or OAuth client id; empty if only a token identifies the client.
        user: String,
        /// Why authentication failed.
        reason: String,
        /// The typed cause, if it is a known one.
        cause: Option<AuthFailure>,
    },
    /// An OAuth token, a password or AWS credentials could not be obtained. Retriable.
    #[error("cannot get credentials from {from}: {reason}")]
    NoToken {
        /// The source: an endpoint URL, a file, a command or a property name.
        from: String,
        /// Why the credentials could not be obtained.
        reason: String,
        /// The typed cause, if it is a known one.
        cause: Option<CredentialFailure>,
    },
    /// An operation timed out.
    #[error("{what} timed out after {} ms ({setting})", after.as_millis())]
    Timeout {
        /// The operation.
        what: String,
        /// The timeout.
        after: Duration,
        /// The property that sets the timeout.
        setting: &'static str,
    },
    /// The request failed with a Kafka error code.
    #[error("{subject}: {}", broker_text(*code, message.as_deref()))]
    Broker {
        /// The topic, partition, group or API that the error concerns.
        subject: String,
        /// The Kafka error code.
        code: ErrorCode,
        /// The error message, if there is one.
        message: Option<String>,
    },
    /// Client and broker have no version of a request in common, or the broker lacks a feature.
    #[error("{address} does not support {feature}")]
    Unsupported {
        /// The `host:port`.
        address: String,
        /// The request or feature.
        feature: String,
    },
    /// A response could not be decoded.
    #[error("{address} sent a malformed {api} response: {source}")]
    Malformed {
        /// The `host:port`.
        address: String,
        /// The name of the request's API.
        api: &'static str,
        /// The decoding error.
        source: DecodeError,
    },
    /// Fetched record batches are corrupt.
    #[error("{tp}: the records at offset {offset} cannot be read: {reason}")]
    CorruptRecords {
        /// The partition.
        tp: TopicPartition,
        /// The offset of the corrupt data.
        offset: i64,
        /// Why the records are invalid.
        reason: String,
    },
    /// The topic does not exist.
    #[error("topic '{topic}' does not exist")]
    UnknownTopic {
        /// The topic name.
        topic: TopicName,
    },
    /// The topic was deleted and recreated before the partition was read to its end. For callers
    /// that treat [`Event::TopicRecreated`](super::Event::TopicRecreated) as an error.
    #[error("{tp} was not read to its end: the topic was deleted and recreated")]
    TopicRecreated {
        /// The partition.
        tp: TopicPartition,
    },
    /// A partition that the topic does not have.
    #[error(
        "topic '{}' has {}, so there is no partition {}",
        tp.topic,
        partitions_text(*partitions_count),
        tp.partition
    )]
    UnknownPartition {
        /// The requested partition.
        tp: TopicPartition,
        /// The topic's partition count.
        partitions_count: usize,
    },
    /// A partition without a leader.
    #[error("{tp} has no leader at the moment")]
    NoLeader {
        /// The partition.
        tp: TopicPartition,
    },
    /// The consumer's position is out of range, and `auto.offset.reset` is `none`.
    #[error("{tp}: offset {offset} is out of range and auto.offset.reset is none")]
    OffsetOutOfRange {
        /// The partition.
        tp: TopicPartition,
        /// The position.
        offset: i64,
    },
    /// No committed offset, and `auto.offset.reset` is `none`.
    #[error("{tp}: there is no committed offset and auto.offset.reset is none")]
    NoOffset {
        /// The partition.
        tp: TopicPartition,
    },
    /// The log was truncated below the consumer's position, typically by an unclean leader
    /// election.
    #[error(
        "{tp}: the log was truncated at or before offset {end}; records already consumed before \
         position {offset} no longer exist"
    )]
    Truncated {
        /// The partition.
        tp: TopicPartition,
        /// The consumer's position.
        offset: i64,
        /// An upper bound on the offset at which the log diverged.
        end: i64,
    },
    /// The API was used incorrectly: for example, a commit without `group.id`, a manual assignment
    /// after subscribing, or a string that is too long for the protocol.
    #[error("{0}")]
    Usage(&'static str),
    /// The request could change the cluster, and the client is
    /// [read-only](super::ClientConfig::read_only).
    #[error("{api} was not sent, because the connection is read-only")]
    ReadOnly {
        /// The name of the request's API.
        api: &'static str,
    },
    /// The topic name is invalid.
    #[error(transparent)]
    TopicName(#[from] TopicNameError),
    /// A property that is unknown or has a bad value.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The record exceeds `max.request.size`.
    #[error("the record has {bytes_len} bytes, more than {bytes_max} (max.request.size)")]
    RecordTooLarge {
        /// The size of the record.
        bytes_len: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// Another producer took over the transactional id, or the transaction timed out. The producer
    /// can only be closed.
    #[error(
        "transactional id '{transactional_id}' is fenced: another producer uses it, or a \
         transaction was open longer than transaction.timeout.ms"
    )]
    Fenced {
        /// The transactional id.
        transactional_id: String,
    },
    /// A transaction commit got no definite response. The transaction is either committed or will
    /// be aborted.
    #[error(
        "transactional id '{transactional_id}': the outcome of the commit is unknown: {reason}"
    )]
    Undecided {
        /// The transactional id.
        transactional_id: String,
        /// Why the commit request failed.
        reason: Box<ClientError>,
    },
    /// A request was sent but got no definite response, so its change may have been applied.
    /// [`ClientError::code`] and [`ClientError::is_retriable`] use the wrapped error.
    #[error("{0}; the change may still have been applied")]
    Unsure(Box<ClientError>),
    /// A change of a group's offsets was not retried, because it would have undone a newer commit.
    /// See [`Admin::expecting`](super::Admin::expecting).
    #[error(
        "group '{group}' committed an offset in {tp} during the change, so the request was not \
         retried; an earlier attempt may have been applied"
    )]
    NewerCommit {
        /// The group id.
        group: String,
        /// The partition of the commit.
        tp: TopicPartition,
    },
    /// The brokers report another cluster id than before. The client can no longer be used.
    #[error(
        "the cluster at {servers} was replaced by a different cluster: its id is {now}, and was \
         {before}"
    )]
    ClusterChanged {
        /// `bootstrap.servers`.
        servers: String,
        /// The first cluster id.
        before: String,
        /// The new cluster id.
        now: String,
    },
    /// The producer or consumer was closed.
    #[error("the {0} is closed")]
    Closed(&'static str),
}

/// A property that cannot be set.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// No such property.
    #[error("unknown property '{}'{}", crate::types::shown_key(key), suggestion_text(*near))]
    Unknown {
        /// The property name as given.
        key: String,
        /// A known property with a similar name.
        near: Option<&'static str>,
    },
    /// A value that the property cannot take.
    #[error("invalid value '{value}' for '{key}': expected {expected}")]
    BadValue {
        /// The property.
        key: &'static str,
        /// The value as given, or `…` if it may be secret or is too long.
        value: String,
        /// A description of the valid values.
        expected: String,
    },
}

/// Formats a count as `1 partition` or `2 partitions`.
pub(super) fn partitions_text(count: usize) -> String {
    format!("{count} partition{}", if count == 1 { "" } else { "s" })
}

fn user_text(user: &str) -> String {
    if user.is_empty() { String::new() } else { format!(" as '{user}'") }
}

fn suggestion_text(near: Option<&str>) -> String {
    near.map(|near| format!(", did you mean '{near}'?")).unwrap_or_default()
}

fn attempts_text(tried: &[FailedAttempt]) -> String {
    let each: Vec<String> =
        tried.iter().map(|tried| format!("{} ({})", tried.address, tried.reason)).collect();
    each.join(", ")
}

/// Returns the broker's message followed by the error code, or only the code if the message adds
/// nothing.
fn broker_text(code: ErrorCode, message: Option<&str>) -> String {
    match message {
        // After an authorization failure, Kafka may send a dump of the whole request.
        Some(message) if message.contains("Request(processor=") => code.name().to_owned(),
        Some(message) if !message.is_empty() && message != code.name() => {
            format!("{message} ({code})")
        }
        Some(_) | None => code.name().to_owned(),
    }
}

impl ClientError {
    /// Creates a [`ClientError::Broker`].
    pub fn broker(
        subject: impl Into<String>,
        code: ErrorCode,
        message: Option<String>,
    ) -> ClientError {
        ClientError::Broker { subject: subject.into(), code, message }
    }

    /// Returns a [`ClientError::Broker`] unless `code` is NONE.
    pub(crate) fn check(
        subject: impl FnOnce() -> String,
        code: i16,
        message: Option<String>,
    ) -> Result<(), ClientError> {
        match ErrorCode::from(code) {
            ErrorCode::None => Ok(()),
            code => Err(ClientError::broker(subject(), code, message)),
        }
    }

    /// Like [`ClientError::check`], for the code and message of one item of a request. An item that
    /// the response omits has failed.
    pub(crate) fn check_item(
        subject: impl FnOnce() -> String,
        result: Option<(i16, Option<String>)>,
    ) -> Result<(), ClientError> {
        let (code, message) = result.unwrap_or((ErrorCode::UnknownServerError.code(), None));
        ClientError::check(subject, code, message)
    }

    /// Returns the Kafka error code, if there is one.
    pub fn code(&self) -> Option<ErrorCode> {
        if let ClientError::Broker { code, .. } = self.reason() { Some(*code) } else { None }
    }

    /// Wraps the error in [`ClientError::Unsure`] if a write is in doubt. An error that is not
    /// retriable is a final response.
    pub(crate) fn in_doubt_if(self, in_doubt: bool) -> ClientError {
        if in_doubt && self.is_retriable() { ClientError::Unsure(Box::new(self)) } else { self }
    }

    /// Returns the error without [`ClientError::Unsure`].
    pub(super) fn reason(&self) -> &ClientError {
        if let ClientError::Unsure(reason) = self { reason } else { self }
    }

    /// Returns whether the broker lacks the API or feature. Some services advertise an API and then
    /// reject every request for it.
    pub fn is_unsupported(&self) -> bool {
        matches!(self, ClientError::Unsupported { .. })
            || self.code() == Some(ErrorCode::UnsupportedVersion)
    }

    /// Returns whether a klog broker rejected a batch only because it had rejected an earlier batch
    /// of the same producer.
    ///
    /// The protocol has no error code for that, so the broker reuses an unrelated retriable code
    /// and explains it in the response.
    pub fn is_blocked_by_earlier_batch(&self) -> bool {
        matches!(
            self.reason(),
            ClientError::Broker { message: Some(message), .. } if message.contains(EARLIER_BATCH)
        )
    }

    /// Returns whether the same call may succeed if retried.
    pub fn is_retriable(&self) -> bool {
        let is_retriable_kind = matches!(
            self.reason(),
            ClientError::NoBroker { .. }
                | ClientError::Connect { .. }
                | ClientError::NoToken { .. }
                | ClientError::Disconnected { .. }
                | ClientError::Timeout { .. }
                | ClientError::NoLeader { .. }
        );
        is_retriable_kind || self.code().is_some_and(is_retriable)
    }

    /// Returns whether the client could not connect at all. Such errors are retried only briefly.
    pub(crate) fn is_connect_error(&self) -> bool {
        matches!(
            self,
            ClientError::NoBroker { .. }
                | ClientError::Connect { .. }
                | ClientError::NoToken { .. }
        )
    }

    /// Sets the cause of a [`ClientError::NoToken`].
    pub(crate) fn caused_by(mut self, failure: CredentialFailure) -> ClientError {
        if let ClientError::NoToken { cause, .. } = &mut self {
            *cause = Some(failure);
        }
        self
    }

    /// Copies the error for another caller. An I/O error keeps only its kind and message.
    #[doc(hidden)]
    pub fn duplicate(&self) -> ClientError {
        match self {
            ClientError::NoBroker { tried } => ClientError::NoBroker { tried: tried.clone() },
            ClientError::Connect { address, source, cause } => ClientError::Connect {
                address: address.clone(),
                source: io::Error::new(source.kind(), source.to_string()),
                cause: *cause,
            },
            ClientError::Disconnected { address, api, reason, cause } => {
                ClientError::Disconnected {
                    address: address.clone(),
                    api,
                    reason: reason.clone(),
                    cause: *cause,
                }
            }
            ClientError::Login { address, user, reason, cause } => ClientError::Login {
                address: address.clone(),
                user: user.clone(),
                reason: reason.clone(),
                cause: *cause,
            },
            ClientError::NoToken { from, reason, cause } => {
                ClientError::NoToken { from: from.clone(), reason: reason.clone(), cause: *cause }
            }
            ClientError::Timeout { what, after, setting } => {
                ClientError::Timeout { what: what.clone(), after: *after, setting }
            }
            ClientError::Broker { subject, code, message } => ClientError::Broker {
                subject: subject.clone(),
                code: *code,
                message: message.clone(),
            },
            ClientError::Unsupported { address, feature } => {
                ClientError::Unsupported { address: address.clone(), feature: feature.clone() }
            }
            ClientError::Malformed { address, api, source } => {
                ClientError::Malformed { address: address.clone(), api, source: *source }
            }
            ClientError::CorruptRecords { tp, offset, reason } => ClientError::CorruptRecords {
                tp: tp.clone(),
                offset: *offset,
                reason: reason.clone(),
            },
            ClientError::UnknownTopic { topic } => {
                ClientError::UnknownTopic { topic: topic.clone() }
            }
            ClientError::UnknownPartition { tp, partitions_count } => {
                ClientError::UnknownPartition {
                    tp: tp.clone(),
                    partitions_count: *partitions_count,
                }
            }
            ClientError::TopicRecreated { tp } => ClientError::TopicRecreated { tp: tp.clone() },
            ClientError::NoLeader { tp } => ClientError::NoLeader { tp: tp.clone() },
            ClientError::OffsetOutOfRange { tp, offset } => {
                ClientError::OffsetOutOfRange { tp: tp.clone(), offset: *offset }
            }
            ClientError::NoOffset { tp } => ClientError::NoOffset { tp: tp.clone() },
            ClientError::Truncated { tp, offset, end } => {
                ClientError::Truncated { tp: tp.clone(), offset: *offset, end: *end }
            }
            ClientError::Usage(text) => ClientError::Usage(text),
            ClientError::ReadOnly { api } => ClientError::ReadOnly { api },
            ClientError::TopicName(error) => ClientError::TopicName(error.clone()),
            ClientError::Config(error) => ClientError::Config(error.clone()),
            ClientError::RecordTooLarge { bytes_len, bytes_max } => {
                ClientError::RecordTooLarge { bytes_len: *bytes_len, bytes_max: *bytes_max }
            }
            ClientError::Fenced { transactional_id } => {
                ClientError::Fenced { transactional_id: transactional_id.clone() }
            }
            ClientError::Undecided { transactional_id, reason } => ClientError::Undecided {
                transactional_id: transactional_id.clone(),
                reason: Box::new(reason.duplicate()),
            },
            ClientError::Unsure(reason) => ClientError::Unsure(Box::new(reason.duplicate())),
            ClientError::NewerCommit { group, tp } => {
                ClientError::NewerCommit { group: group.clone(), tp: tp.clone() }
            }
            ClientError::ClusterChanged { servers, before, now } => ClientError::ClusterChanged {
                servers: servers.clone(),
                before: before.clone(),
                now: now.clone(),
            },
            ClientError::Closed(what) => ClientError::Closed(what),
        }
    }
}

/// Returns whether Kafka's own clients retry after `code`.
pub(crate) fn is_retriable(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::CorruptMessage
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::LeaderNotAvailable
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::RequestTimedOut
            | ErrorCode::ReplicaNotAvailable
            | ErrorCode::NetworkException
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator
            | ErrorCode::NotEnoughReplicas
            | ErrorCode::NotEnoughReplicasAfterAppend
            | ErrorCode::NotController
            | ErrorCode::KafkaStorageError
            | ErrorCode::FetchSessionIdNotFound
            | ErrorCode::InvalidFetchSessionEpoch
            | ErrorCode::ListenerNotFound
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::UnknownLeaderEpoch
            | ErrorCode::OffsetNotAvailable
            | ErrorCode::UnstableOffsetCommit
            | ErrorCode::ThrottlingQuotaExceeded
            | ErrorCode::UnknownTopicId
            | ErrorCode::InconsistentTopicId
            | ErrorCode::FetchSessionTopicIdError
            | ErrorCode::ConcurrentTransactions
            | ErrorCode::BrokerNotAvailable
            | ErrorCode::RebootstrapRequired
    )
}
