//! Maps typed errors to Kafka error codes.
//!
//! The matches are exhaustive, so a new error variant does not compile until it has a code.

use crate::broker::controller::{ControllerError, CredentialError};
use crate::broker::coordinator::group::{AppendFailure, GroupError};
use crate::broker::coordinator::share::ShareError;
use crate::broker::coordinator::txn::{self, TxnError};
use crate::broker::error::{ControlError, Unavailable};
use crate::broker::log::{AppendError, InvalidBatch, ReadError};
use crate::broker::replica;
use crate::broker::state::fetch_sessions::SessionError;
use crate::broker::storage::partition::{DeleteRecordsError, PartitionReadError, WriteError};
use crate::protocol::error::ErrorCode;
use crate::security::ResourceKind;

/// The code for a partition that was removed during a request. It may have been deleted or
/// reassigned; the client finds out which when it refreshes its metadata.
const GONE: ErrorCode = ErrorCode::NotLeaderOrFollower;

/// Maps the controller's rejection of a command.
pub fn controller_rejection(rejection: &ControllerError) -> ErrorCode {
    match rejection {
        ControllerError::BadName(_)
        | ControllerError::Collision { .. }
        | ControllerError::SameDirectories { .. } => ErrorCode::InvalidTopicException,
        ControllerError::Exists { .. } => ErrorCode::TopicAlreadyExists,
        ControllerError::UnknownTopic { .. } | ControllerError::UnknownPartition { .. } => {
            ErrorCode::UnknownTopicOrPartition
        }
        ControllerError::UnknownTopicId { .. } => ErrorCode::UnknownTopicId,
        ControllerError::PartitionsNotPositive
        | ControllerError::NoIncrease { .. }
        | ControllerError::FixedPartitions { .. } => ErrorCode::InvalidPartitions,
        ControllerError::TooManyPartitions { .. } | ControllerError::TooManyMatches => {
            ErrorCode::PolicyViolation
        }
        ControllerError::ReplicationNotPositive
        | ControllerError::TooFewNodes { .. }
        | ControllerError::ReplicationChanges { .. } => ErrorCode::InvalidReplicationFactor,
        ControllerError::BadAssignment { .. }
        | ControllerError::NoActiveReplica { .. }
        | ControllerError::ReassignmentUnclean { .. }
        | ControllerError::HasReplicas { .. } => ErrorCode::InvalidReplicaAssignment,
        ControllerError::DuplicateRegistration { .. } => ErrorCode::DuplicateBrokerRegistration,
        ControllerError::NotRegistered { .. } => ErrorCode::BrokerIdNotRegistered,
        ControllerError::StaleBrokerEpoch { .. } => ErrorCode::StaleBrokerEpoch,
        ControllerError::NewerThanController => ErrorCode::NotController,
        ControllerError::FencedLeaderEpoch { .. } => ErrorCode::FencedLeaderEpoch,
        ControllerError::OldPartitionEpoch { .. } => ErrorCode::InvalidUpdateVersion,
        ControllerError::Ineligible { .. } => ErrorCode::IneligibleReplica,
        ControllerError::NoReassignment => ErrorCode::NoReassignmentInProgress,
        ControllerError::Config(_)
        | ControllerError::NullSetting { .. }
        | ControllerError::NotAList { .. }
        | ControllerError::OfAllNodes { .. } => ErrorCode::InvalidConfig,
        ControllerError::Reserved { .. }
        | ControllerError::Twice { .. }
        | ControllerError::CountAndAssignment { .. }
        | ControllerError::BrokerConfig(_)
        | ControllerError::NullValue { .. }
        | ControllerError::NotDynamic { .. }
        | ControllerError::NoName { .. }
        | ControllerError::LastBroker { .. }
        | ControllerError::NotTheLeader { .. }
        | ControllerError::BadIsr { .. }
        | ControllerError::UnknownBroker { .. } => ErrorCode::InvalidRequest,
        ControllerError::ElectionNotNeeded => ErrorCode::ElectionNotNeeded,
        ControllerError::PreferredNotAvailable => ErrorCode::PreferredLeaderNotAvailable,
        ControllerError::NoEligibleLeader => ErrorCode::EligibleLeadersNotAvailable,
        ControllerError::DeletionDisabled => ErrorCode::TopicDeletionDisabled,
    }
}

/// Returns the authorization error for a resource type.
pub fn denied(kind: ResourceKind) -> ErrorCode {
    match kind {
        ResourceKind::Topic => ErrorCode::TopicAuthorizationFailed,
        ResourceKind::Group => ErrorCode::GroupAuthorizationFailed,
        ResourceKind::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
        ResourceKind::DelegationToken => ErrorCode::DelegationTokenAuthorizationFailed,
        ResourceKind::Cluster | ResourceKind::User => ErrorCode::ClusterAuthorizationFailed,
    }
}

/// Maps a rejected SCRAM credential change.
pub fn credential(rejection: &CredentialError) -> ErrorCode {
    match rejection {
        CredentialError::NoName
        | CredentialError::Iterations { .. }
        | CredentialError::LongSalt => ErrorCode::UnacceptableCredential,
        CredentialError::UnknownMechanism => ErrorCode::UnsupportedSaslMechanism,
        CredentialError::NotThere => ErrorCode::ResourceNotFound,
        CredentialError::Twice => ErrorCode::DuplicateResource,
    }
}

/// Maps a failure to get a result from the controller.
pub fn control(error: &ControlError) -> ErrorCode {
    match error {
        ControlError::NotController | ControlError::Lost => ErrorCode::NotController,
        ControlError::TimedOut | ControlError::Busy => ErrorCode::RequestTimedOut,
        ControlError::Stopping => ErrorCode::BrokerNotAvailable,
        ControlError::TooLarge(_) => ErrorCode::PolicyViolation,
    }
}

/// Maps a failure to allocate a producer id. As in Kafka, every cause gets a code that all
/// producers retry. Older producers treat controller errors as fatal.
pub fn no_producer_id(error: &ControlError) -> ErrorCode {
    match error {
        ControlError::NotController
        | ControlError::Lost
        | ControlError::TimedOut
        | ControlError::Busy
        | ControlError::TooLarge(_)
        | ControlError::Stopping => ErrorCode::CoordinatorLoadInProgress,
    }
}

/// Maps a batch validation error.
pub fn invalid_batch(error: &InvalidBatch) -> ErrorCode {
    match error {
        InvalidBatch::Corrupt(_) => ErrorCode::CorruptMessage,
        InvalidBatch::NoBatch
        | InvalidBatch::MoreThanOne
        | InvalidBatch::OldFormat { .. }
        | InvalidBatch::BaseOffset { .. }
        | InvalidBatch::Count { .. }
        | InvalidBatch::Control
        | InvalidBatch::Sequence { .. }
        | InvalidBatch::Malformed(_)
        | InvalidBatch::NullKeys { .. } => ErrorCode::InvalidRecord,
        InvalidBatch::UnsupportedCompression { .. } => ErrorCode::UnsupportedCompressionType,
        InvalidBatch::TooLarge { .. } => ErrorCode::MessageTooLarge,
        InvalidBatch::LargerThanSegment { .. } => ErrorCode::RecordListTooLarge,
        InvalidBatch::Timestamps { .. } => ErrorCode::InvalidTimestamp,
    }
}

/// Maps a replica's rejection of a request that needs the leader.
pub fn replica_rejection(rejection: &replica::ReplicaError) -> ErrorCode {
    match rejection {
        replica::ReplicaError::NotLeader { .. } | replica::ReplicaError::StaleReplica { .. } => {
            ErrorCode::NotLeaderOrFollower
        }
        replica::ReplicaError::Fenced { .. } => ErrorCode::FencedLeaderEpoch,
        replica::ReplicaError::UnknownEpoch { .. } => ErrorCode::UnknownLeaderEpoch,
        replica::ReplicaError::TooFewInSync { .. } => ErrorCode::NotEnoughReplicas,
        replica::ReplicaError::HighWatermarkBehind { .. } => ErrorCode::OffsetNotAvailable,
    }
}

/// Maps a failed append to a log.
pub fn append(error: &AppendError) -> ErrorCode {
    match error {
        AppendError::Io(_) | AppendError::Poisoned => ErrorCode::KafkaStorageError,
        AppendError::OutOfOrderSequence { .. } => ErrorCode::OutOfOrderSequenceNumber,
        // Producers respond by aborting and bumping their epoch (KIP-360).
        // OUT_OF_ORDER_SEQUENCE_NUMBER is fatal for librdkafka.
        AppendError::SequenceAborted { .. } => ErrorCode::UnknownProducerId,
        AppendError::OldProducerEpoch { .. } | AppendError::MarkerTooLate { .. } => {
            ErrorCode::InvalidProducerEpoch
        }
        AppendError::TransactionOpen { .. } | AppendError::NoTransaction { .. } => {
            ErrorCode::InvalidTxnState
        }
        AppendError::OldCoordinatorEpoch { .. } => ErrorCode::TransactionCoordinatorFenced,
        AppendError::NotNext { .. } | AppendError::Damaged(_) => ErrorCode::CorruptMessage,
    }
}

/// Maps a failed write to a partition.
pub fn write(error: &WriteError) -> ErrorCode {
    match error {
        WriteError::Rejected(error) => replica_rejection(error),
        WriteError::Append(error) => append(error),
        WriteError::Gone => GONE,
    }
}

/// Maps the result of waiting for replication.
pub fn outcome(outcome: replica::Outcome) -> ErrorCode {
    match outcome {
        replica::Outcome::Committed => ErrorCode::None,
        replica::Outcome::TooFewInSync => ErrorCode::NotEnoughReplicasAfterAppend,
        replica::Outcome::TimedOut => ErrorCode::RequestTimedOut,
        replica::Outcome::LeaderChanged => ErrorCode::NotLeaderOrFollower,
    }
}

/// Maps a failed read from a log.
pub fn log_read(error: &ReadError) -> ErrorCode {
    match error {
        ReadError::OutOfRange { .. } => ErrorCode::OffsetOutOfRange,
        ReadError::Io(_) | ReadError::OnDisk(_) => ErrorCode::KafkaStorageError,
        // Consumers stop and report the offset. They would retry KAFKA_STORAGE_ERROR forever.
        ReadError::Damaged { .. } => ErrorCode::CorruptMessage,
    }
}

/// Maps a failed read from a partition.
pub fn read(error: &PartitionReadError) -> ErrorCode {
    match error {
        PartitionReadError::Rejected(error) => replica_rejection(error),
        PartitionReadError::Read(error) => log_read(error),
        PartitionReadError::EpochUnknown { .. } => ErrorCode::OffsetOutOfRange,
        PartitionReadError::Gone => GONE,
    }
}

/// Maps a DeleteRecords error.
pub fn delete_records(error: &DeleteRecordsError) -> ErrorCode {
    match error {
        DeleteRecordsError::Rejected(error) => replica_rejection(error),
        DeleteRecordsError::OutOfRange { .. } => ErrorCode::OffsetOutOfRange,
        DeleteRecordsError::Log(_) => ErrorCode::KafkaStorageError,
        DeleteRecordsError::Gone => GONE,
    }
}

/// Maps a share group error.
pub fn share(error: ShareError) -> ErrorCode {
    match error {
        ShareError::Invalid(_) => ErrorCode::InvalidRequest,
        ShareError::InvalidGroupId => ErrorCode::InvalidGroupId,
        ShareError::GroupNotFound | ShareError::NotShareGroup => ErrorCode::GroupIdNotFound,
        ShareError::NonEmptyGroup => ErrorCode::NonEmptyGroup,
        ShareError::GroupFull => ErrorCode::GroupMaxSizeReached,
        ShareError::UnknownMember => ErrorCode::UnknownMemberId,
        ShareError::FencedMember => ErrorCode::FencedMemberEpoch,
        ShareError::NoState => ErrorCode::UnknownTopicOrPartition,
        ShareError::FencedState => ErrorCode::NotLeaderOrFollower,
        ShareError::NotAcquired | ShareError::RenewalDisabled => ErrorCode::InvalidRecordState,
        ShareError::SessionNotFound => ErrorCode::ShareSessionNotFound,
        ShareError::InvalidSessionEpoch => ErrorCode::InvalidShareSessionEpoch,
        ShareError::SessionLimit => ErrorCode::ShareSessionLimitReached,
        ShareError::NotCoordinator => ErrorCode::NotCoordinator,
        ShareError::Loading => ErrorCode::CoordinatorLoadInProgress,
        ShareError::Unavailable => ErrorCode::CoordinatorNotAvailable,
        ShareError::Storage => ErrorCode::KafkaStorageError,
        ShareError::Unconfirmed => ErrorCode::RequestTimedOut,
    }
}

/// Maps a fetch session error.
pub fn session(error: SessionError) -> ErrorCode {
    match error {
        SessionError::NotFound { .. } => ErrorCode::FetchSessionIdNotFound,
        SessionError::WrongEpoch { .. } => ErrorCode::InvalidFetchSessionEpoch,
        SessionError::TopicForm { .. } => ErrorCode::FetchSessionTopicIdError,
    }
}

/// Maps a group coordinator error.
pub fn group(error: GroupError) -> ErrorCode {
    match error {
        GroupError::InvalidGroupId => ErrorCode::InvalidGroupId,
        GroupError::InvalidSessionTimeout => ErrorCode::InvalidSessionTimeout,
        GroupError::InconsistentProtocol => ErrorCode::InconsistentGroupProtocol,
        GroupError::MemberIdRequired => ErrorCode::MemberIdRequired,
        GroupError::UnknownMember => ErrorCode::UnknownMemberId,
        GroupError::IllegalGeneration => ErrorCode::IllegalGeneration,
        GroupError::FencedInstance => ErrorCode::FencedInstanceId,
        GroupError::RebalanceInProgress => ErrorCode::RebalanceInProgress,
        GroupError::GroupFull => ErrorCode::GroupMaxSizeReached,
        GroupError::NonEmptyGroup => ErrorCode::NonEmptyGroup,
        GroupError::GroupNotFound => ErrorCode::GroupIdNotFound,
        GroupError::InvalidHeartbeat(_) => ErrorCode::InvalidRequest,
        GroupError::FencedEpoch => ErrorCode::FencedMemberEpoch,
        GroupError::StaleEpoch => ErrorCode::StaleMemberEpoch,
        GroupError::MemberEpochUnsupported => ErrorCode::UnsupportedVersion,
        GroupError::UnreleasedInstance => ErrorCode::UnreleasedInstanceId,
        GroupError::UnsupportedAssignor => ErrorCode::UnsupportedAssignor,
        GroupError::InvalidPattern => ErrorCode::InvalidRegularExpression,
        GroupError::InvalidTopology(_) => ErrorCode::StreamsInvalidTopology,
        GroupError::CannotUpgrade | GroupError::OtherGroupType => ErrorCode::GroupIdNotFound,
        GroupError::SubscribedToTopic => ErrorCode::GroupSubscribedToTopic,
        GroupError::MetadataTooLarge => ErrorCode::OffsetMetadataTooLarge,
        GroupError::Dead | GroupError::NotCommitted(AppendFailure::NotReplicated) => {
            ErrorCode::CoordinatorNotAvailable
        }
        GroupError::NotCommitted(AppendFailure::NotLeader | AppendFailure::Storage) => {
            ErrorCode::NotCoordinator
        }
        GroupError::NotCommitted(AppendFailure::TooLarge) => ErrorCode::UnknownServerError,
        GroupError::NotCommitted(AppendFailure::OldProducer) => ErrorCode::InvalidProducerEpoch,
        GroupError::NotCommitted(AppendFailure::OldCoordinator) => {
            ErrorCode::TransactionCoordinatorFenced
        }
        GroupError::NotCommitted(AppendFailure::NoTransaction) => ErrorCode::InvalidTxnState,
    }
}

/// Like [`group`], for an offset commit.
pub fn commit(error: GroupError) -> ErrorCode {
    match error {
        GroupError::NotCommitted(AppendFailure::TooLarge) => ErrorCode::InvalidCommitOffsetSize,
        other => group(other),
    }
}

/// Maps a transaction coordinator error.
pub fn transaction(error: TxnError) -> ErrorCode {
    match error {
        TxnError::EmptyId => ErrorCode::InvalidRequest,
        TxnError::InvalidTimeout => ErrorCode::InvalidTransactionTimeout,
        TxnError::NotItsProducer => ErrorCode::InvalidProducerIdMapping,
        TxnError::Fenced => ErrorCode::ProducerFenced,
        TxnError::InvalidState => ErrorCode::InvalidTxnState,
        TxnError::Busy => ErrorCode::ConcurrentTransactions,
        TxnError::ProducerIdNeeded | TxnError::NotCommitted(txn::AppendFailure::NotReplicated) => {
            ErrorCode::CoordinatorNotAvailable
        }
        TxnError::NotCommitted(txn::AppendFailure::NotLeader | txn::AppendFailure::Storage) => {
            ErrorCode::NotCoordinator
        }
        TxnError::NotCommitted(txn::AppendFailure::TooLarge) => ErrorCode::UnknownServerError,
    }
}

/// Maps the result of writing a transaction marker to `__consumer_offsets`. Coordinator errors
/// become NOT_LEADER_OR_FOLLOWER, because the sender looks for the partition's leader and not for a
/// group coordinator.
pub fn offsets_marker(offsets_marker: Result<Result<(), GroupError>, Unavailable>) -> ErrorCode {
    match offsets_marker {
        Ok(Ok(())) => ErrorCode::None,
        Err(_) => ErrorCode::NotLeaderOrFollower,
        Ok(Err(error)) => match group(error) {
            ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable => {
                ErrorCode::NotLeaderOrFollower
            }
            other => other,
        },
    }
}

/// Maps the absence of a coordinator.
pub fn unavailable(unavailable: Unavailable) -> ErrorCode {
    match unavailable {
        Unavailable::NotCoordinator => ErrorCode::NotCoordinator,
        Unavailable::Loading => ErrorCode::CoordinatorLoadInProgress,
        Unavailable::Unreadable => ErrorCode::CoordinatorNotAvailable,
    }
}
