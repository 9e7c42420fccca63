//! Planted bugs, each with the invariant that must detect it.

use super::report::Invariant;
use crate::broker::partition::planted::DriverBug;

/// A deliberate bug. The first two variants are in production code, the others in the simulated
/// broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A bug in the partition driver.
    Driver(DriverBug),
    /// A follower joins the ISR before it has reached the start offset of the leader's epoch.
    EpochStartIgnored,
    /// A Raft vote and its term are not synced.
    VoteNotSynced,
    /// A new leader does not recognize duplicates of batches that the previous leader wrote.
    DedupeNotRebuilt,
    /// A node that lost power registers as if it had lost no data.
    CleanShutdownClaimed,
    /// The controller responds before its records are committed.
    RespondedEarly,
    /// A new group coordinator does not replay its log.
    GroupLogNotReplayed,
    /// Every heartbeat counts as a revocation of all of the member's partitions.
    RevocationAssumed,
    /// The active tasks that a member of a streams group reports are ignored.
    ActiveTasksForgotten,
    /// A new transaction coordinator does not complete prepared transactions.
    MarkersNotResent,
    /// A transaction completes as soon as one of its partitions has the marker.
    OneMarkerEnough,
    /// A replica that is being removed deletes its log before the reassignment completes.
    ReplicaDeletedEarly,
    /// DeleteRecords deletes more than was requested.
    TooMuchDeleted,
    /// A share-partition's stored start offset passes records that are only acquired.
    AcquiredStoredAsComplete,
    /// Acquisition locks expire before the duration that members were promised.
    LockExpiredEarly,
    /// An accept is confirmed before it is stored.
    AcceptConfirmedEarly,
}

/// Each bug, the invariant that it must violate, and a seed to try first. A stale seed only costs a
/// search; the test prints the new one.
pub const PLANTED: &[(Bug, Invariant, u64)] = &[
    (Bug::Driver(DriverBug::DivergenceIgnored), Invariant::LogMatching, 0),
    (Bug::Driver(DriverBug::ReadPastHighWatermark), Invariant::CommittedReads, 0),
    (Bug::Driver(DriverBug::TruncationSkipped), Invariant::Liveness, 0),
    (Bug::Driver(DriverBug::TruncatedToHighWatermark), Invariant::Durability, 106),
    (Bug::Driver(DriverBug::IsrMemberOmitted), Invariant::HighWatermark, 0),
    (Bug::Driver(DriverBug::StaleEpochAccepted), Invariant::Durability, 1),
    (Bug::Driver(DriverBug::ProgressOffByOne), Invariant::HighWatermark, 0),
    (Bug::Driver(DriverBug::IsrJoinedEarly), Invariant::Durability, 0),
    (Bug::Driver(DriverBug::IsolationIgnored), Invariant::SingleLeader, 0),
    (Bug::Driver(DriverBug::BufferedWakeupLost), Invariant::Liveness, 0),
    (Bug::Driver(DriverBug::TombstonesRemovedEarly), Invariant::Compaction, 32),
    (Bug::Driver(DriverBug::StaleReplicaKept), Invariant::Compaction, 3),
    (Bug::EpochStartIgnored, Invariant::Durability, 1),
    (Bug::VoteNotSynced, Invariant::SingleLeader, 29),
    (Bug::DedupeNotRebuilt, Invariant::Idempotence, 1),
    (Bug::CleanShutdownClaimed, Invariant::Durability, 24),
    (Bug::RespondedEarly, Invariant::HighWatermark, 2),
    (Bug::GroupLogNotReplayed, Invariant::GroupOwnership, 1),
    (Bug::RevocationAssumed, Invariant::GroupOwnership, 6),
    (Bug::ActiveTasksForgotten, Invariant::GroupOwnership, 2),
    (Bug::MarkersNotResent, Invariant::Liveness, 0),
    (Bug::OneMarkerEnough, Invariant::Atomicity, 8),
    (Bug::ReplicaDeletedEarly, Invariant::Durability, 3),
    (Bug::TooMuchDeleted, Invariant::Durability, 13),
    (Bug::AcquiredStoredAsComplete, Invariant::ShareDelivery, 2),
    (Bug::LockExpiredEarly, Invariant::ShareExclusion, 0),
    (Bug::AcceptConfirmedEarly, Invariant::ShareAcceptance, 0),
];
