//! What went wrong, as codes of the wire: the only place where they are made. No `_` arms, so a new error cannot ship without its code.

use crate::access::ResourceKind;
use crate::broker::error::{ControlError, Unavailable};
use crate::broker::state::sessions::SessionError;
use crate::broker::storage::partition::{DeleteRecordsError, PartitionReadError, WriteError};
use crate::controller::{CredentialRefusal, Refusal};
use crate::group::{AppendFailure, GroupError};
use crate::log::{AppendError, InvalidBatch, ReadError};
use crate::replica;
use crate::share::ShareError;
use crate::txn::{self, TxnError};
use crate::wire::error::ErrorCode;

/// Of a partition that was taken from under a request. It may be deleted or on another node now: whoever looks for its leader finds out.
const GONE: ErrorCode = ErrorCode::NotLeaderOrFollower;

/// The code of the controller's refusal.
pub fn refusal(refusal: &Refusal) -> ErrorCode {
    match refusal {
        Refusal::BadName(_) | Refusal::Collision { .. } | Refusal::SameFolders { .. } => ErrorCode::InvalidTopicException,
        Refusal::Exists { .. } => ErrorCode::TopicAlreadyExists,
        Refusal::UnknownTopic { .. } | Refusal::UnknownPartition { .. } => ErrorCode::UnknownTopicOrPartition,
        Refusal::UnknownTopicId { .. } => ErrorCode::UnknownTopicId,
        Refusal::PartitionsNotPositive | Refusal::NoIncrease { .. } | Refusal::FixedPartitions { .. } => ErrorCode::InvalidPartitions,
        Refusal::TooManyPartitions { .. } | Refusal::TooManyMatches => ErrorCode::PolicyViolation,
        Refusal::ReplicationNotPositive | Refusal::TooFewNodes { .. } | Refusal::ReplicationChanges { .. } => {
            ErrorCode::InvalidReplicationFactor
        }
        Refusal::BadAssignment { .. }
        | Refusal::NobodyActive { .. }
        | Refusal::ReassignmentUnclean { .. }
        | Refusal::HasReplicas { .. } => ErrorCode::InvalidReplicaAssignment,
        Refusal::DuplicateRegistration { .. } => ErrorCode::DuplicateBrokerRegistration,
        Refusal::NotRegistered { .. } => ErrorCode::BrokerIdNotRegistered,
        Refusal::StaleBrokerEpoch { .. } => ErrorCode::StaleBrokerEpoch,
        Refusal::NewerThanController => ErrorCode::NotController,
        Refusal::FencedLeaderEpoch { .. } => ErrorCode::FencedLeaderEpoch,
        Refusal::OldPartitionEpoch { .. } => ErrorCode::InvalidUpdateVersion,
        Refusal::Ineligible { .. } => ErrorCode::IneligibleReplica,
        Refusal::NoReassignment => ErrorCode::NoReassignmentInProgress,
        Refusal::Config(_) | Refusal::NullSetting { .. } | Refusal::NotAList { .. } | Refusal::OfAllNodes { .. } => {
            ErrorCode::InvalidConfig
        }
        Refusal::Reserved { .. }
        | Refusal::Twice { .. }
        | Refusal::CountAndAssignment { .. }
        | Refusal::BrokerConfig(_)
        | Refusal::NullValue { .. }
        | Refusal::NotDynamic { .. }
        | Refusal::NoName { .. }
        | Refusal::LastBroker { .. }
        | Refusal::NotTheLeader { .. }
        | Refusal::BadIsr { .. }
        | Refusal::UnknownBroker { .. } => ErrorCode::InvalidRequest,
        Refusal::ElectionNotNeeded => ErrorCode::ElectionNotNeeded,
        Refusal::PreferredNotAvailable => ErrorCode::PreferredLeaderNotAvailable,
        Refusal::NobodyCanLead => ErrorCode::EligibleLeadersNotAvailable,
        Refusal::DeletionDisabled => ErrorCode::TopicDeletionDisabled,
    }
}

/// The code for a client that may not do what it wants with something of that kind.
pub fn denied(kind: ResourceKind) -> ErrorCode {
    match kind {
        ResourceKind::Topic => ErrorCode::TopicAuthorizationFailed,
        ResourceKind::Group => ErrorCode::GroupAuthorizationFailed,
        ResourceKind::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
        ResourceKind::DelegationToken => ErrorCode::DelegationTokenAuthorizationFailed,
        ResourceKind::Cluster | ResourceKind::User => ErrorCode::ClusterAuthorizationFailed,
    }
}

/// The code of a credential that stays as it is.
pub fn credential(refusal: &CredentialRefusal) -> ErrorCode {
    match refusal {
        CredentialRefusal::NoName | CredentialRefusal::Iterations { .. } | CredentialRefusal::LongSalt => ErrorCode::UnacceptableCredential,
        CredentialRefusal::UnknownMechanism => ErrorCode::UnsupportedSaslMechanism,
        CredentialRefusal::NotThere => ErrorCode::ResourceNotFound,
        CredentialRefusal::Twice => ErrorCode::DuplicateResource,
    }
}

/// The code of a command that was not carried out.
pub fn control(error: &ControlError) -> ErrorCode {
    match error {
        ControlError::NotController | ControlError::Lost => ErrorCode::NotController,
        ControlError::TimedOut | ControlError::Busy => ErrorCode::RequestTimedOut,
        ControlError::Stopping => ErrorCode::BrokerNotAvailable,
        ControlError::TooLarge(_) => ErrorCode::PolicyViolation,
    }
}

/// Why there is no producer id at hand. The producer is to ask again, whatever it was: as in Kafka, it is told the code that all of them take
/// for that. Older ones give up for good at those of a controller.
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

/// Why a producer's batch is not sound.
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

/// Why a leader's work was refused.
pub fn not_leading(refusal: &replica::Refusal) -> ErrorCode {
    match refusal {
        replica::Refusal::NotLeader { .. } | replica::Refusal::StaleReplica { .. } => ErrorCode::NotLeaderOrFollower,
        replica::Refusal::Fenced { .. } => ErrorCode::FencedLeaderEpoch,
        replica::Refusal::UnknownEpoch { .. } => ErrorCode::UnknownLeaderEpoch,
        replica::Refusal::TooFewInSync { .. } => ErrorCode::NotEnoughReplicas,
        replica::Refusal::MarkBehind { .. } => ErrorCode::OffsetNotAvailable,
    }
}

/// Why a batch was not appended.
pub fn append(error: &AppendError) -> ErrorCode {
    match error {
        AppendError::Io(_) | AppendError::Poisoned => ErrorCode::KafkaStorageError,
        AppendError::OutOfOrderSequence { .. } => ErrorCode::OutOfOrderSequenceNumber,
        // Producers abort for this one and raise their epoch (KIP-360). The one above is the end of librdkafka's.
        AppendError::SequenceAborted { .. } => ErrorCode::UnknownProducerId,
        AppendError::OldProducerEpoch { .. } | AppendError::MarkerTooLate { .. } => ErrorCode::InvalidProducerEpoch,
        AppendError::TransactionOpen { .. } | AppendError::NoTransaction { .. } => ErrorCode::InvalidTxnState,
        AppendError::OldCoordinatorEpoch { .. } => ErrorCode::TransactionCoordinatorFenced,
        AppendError::NotNext { .. } | AppendError::Damaged(_) => ErrorCode::CorruptMessage,
    }
}

/// Why a partition took no batch.
pub fn write(error: &WriteError) -> ErrorCode {
    match error {
        WriteError::Refused(error) => not_leading(error),
        WriteError::Append(error) => append(error),
        WriteError::Gone => GONE,
    }
}

/// How waiting for replicas ended.
pub fn outcome(outcome: replica::Outcome) -> ErrorCode {
    match outcome {
        replica::Outcome::Committed => ErrorCode::None,
        replica::Outcome::TooFewInSync => ErrorCode::NotEnoughReplicasAfterAppend,
        replica::Outcome::TimedOut => ErrorCode::RequestTimedOut,
        replica::Outcome::LeaderChanged => ErrorCode::NotLeaderOrFollower,
    }
}

/// Why a log has nothing to read there.
pub fn log_read(error: &ReadError) -> ErrorCode {
    match error {
        ReadError::OutOfRange { .. } => ErrorCode::OffsetOutOfRange,
        ReadError::Io(_) | ReadError::OnDisk(_) => ErrorCode::KafkaStorageError,
        // Consumers give up on this, and say where; after the other they ask again for ever.
        ReadError::Damaged { .. } => ErrorCode::CorruptMessage,
    }
}

/// Why a partition has nothing to read there.
pub fn read(error: &PartitionReadError) -> ErrorCode {
    match error {
        PartitionReadError::Refused(error) => not_leading(error),
        PartitionReadError::Read(error) => log_read(error),
        PartitionReadError::EpochUnknown { .. } => ErrorCode::OffsetOutOfRange,
        PartitionReadError::Gone => GONE,
    }
}

/// Why records were not deleted.
pub fn delete_records(error: &DeleteRecordsError) -> ErrorCode {
    match error {
        DeleteRecordsError::Refused(error) => not_leading(error),
        DeleteRecordsError::OutOfRange { .. } => ErrorCode::OffsetOutOfRange,
        DeleteRecordsError::Log(_) => ErrorCode::KafkaStorageError,
        DeleteRecordsError::Gone => GONE,
    }
}

/// Why a share group request failed.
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

/// Why a fetch session cannot go on.
pub fn session(error: SessionError) -> ErrorCode {
    match error {
        SessionError::NotFound { .. } => ErrorCode::FetchSessionIdNotFound,
        SessionError::WrongEpoch { .. } => ErrorCode::InvalidFetchSessionEpoch,
        SessionError::TopicForm { .. } => ErrorCode::FetchSessionTopicIdError,
    }
}

/// Why a group's request is refused.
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
        GroupError::BadBeat(_) => ErrorCode::InvalidRequest,
        GroupError::FencedEpoch => ErrorCode::FencedMemberEpoch,
        GroupError::StaleEpoch => ErrorCode::StaleMemberEpoch,
        GroupError::EpochsNotSpoken => ErrorCode::UnsupportedVersion,
        GroupError::UnreleasedInstance => ErrorCode::UnreleasedInstanceId,
        GroupError::UnsupportedAssignor => ErrorCode::UnsupportedAssignor,
        GroupError::InvalidPattern => ErrorCode::InvalidRegularExpression,
        GroupError::CannotUpgrade => ErrorCode::GroupIdNotFound,
        GroupError::SubscribedToTopic => ErrorCode::GroupSubscribedToTopic,
        GroupError::MetadataTooLarge => ErrorCode::OffsetMetadataTooLarge,
        GroupError::Dead | GroupError::NotCommitted(AppendFailure::NotReplicated) => ErrorCode::CoordinatorNotAvailable,
        GroupError::NotCommitted(AppendFailure::NotLeader | AppendFailure::Storage) => ErrorCode::NotCoordinator,
        GroupError::NotCommitted(AppendFailure::TooLarge) => ErrorCode::UnknownServerError,
        GroupError::NotCommitted(AppendFailure::OldProducer) => ErrorCode::InvalidProducerEpoch,
        GroupError::NotCommitted(AppendFailure::OldCoordinator) => ErrorCode::TransactionCoordinatorFenced,
        GroupError::NotCommitted(AppendFailure::NoTransaction) => ErrorCode::InvalidTxnState,
    }
}

/// Why offsets are not committed.
pub fn commit(error: GroupError) -> ErrorCode {
    match error {
        GroupError::NotCommitted(AppendFailure::TooLarge) => ErrorCode::InvalidCommitOffsetSize,
        other => group(other),
    }
}

/// Why a transaction's request is refused.
pub fn transaction(error: TxnError) -> ErrorCode {
    match error {
        TxnError::EmptyId => ErrorCode::InvalidRequest,
        TxnError::InvalidTimeout => ErrorCode::InvalidTransactionTimeout,
        TxnError::NotItsProducer => ErrorCode::InvalidProducerIdMapping,
        TxnError::Fenced => ErrorCode::ProducerFenced,
        TxnError::InvalidState => ErrorCode::InvalidTxnState,
        TxnError::Busy => ErrorCode::ConcurrentTransactions,
        TxnError::ProducerIdNeeded | TxnError::NotCommitted(txn::AppendFailure::NotReplicated) => ErrorCode::CoordinatorNotAvailable,
        TxnError::NotCommitted(txn::AppendFailure::NotLeader | txn::AppendFailure::Storage) => ErrorCode::NotCoordinator,
        TxnError::NotCommitted(txn::AppendFailure::TooLarge) => ErrorCode::UnknownServerError,
    }
}

/// What became of a transaction's end in a partition that holds groups' offsets: its coordinator looks for the partition's leader, not a group's.
pub fn ended(ended: Result<Result<(), GroupError>, Unavailable>) -> ErrorCode {
    match ended {
        Ok(Ok(())) => ErrorCode::None,
        Err(_) => ErrorCode::NotLeaderOrFollower,
        Ok(Err(error)) => match group(error) {
            ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable => ErrorCode::NotLeaderOrFollower,
            other => other,
        },
    }
}

/// Why no coordinator answers.
pub fn unavailable(unavailable: Unavailable) -> ErrorCode {
    match unavailable {
        Unavailable::NotCoordinator => ErrorCode::NotCoordinator,
        Unavailable::Loading => ErrorCode::CoordinatorLoadInProgress,
        Unavailable::Unreadable => ErrorCode::CoordinatorNotAvailable,
    }
}
