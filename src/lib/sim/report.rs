//! The result of a run: the invariant that it violated, or the scenarios that it reached.

use std::collections::BTreeSet;
use std::fmt;

/// The checked invariants. The numbers are those of ARCHITECTURE.md.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invariant {
    /// Acknowledged records survive any power loss, and every ISR member has all committed records.
    Durability = 1,
    /// A committed record is the same on all replicas and never changes.
    LogMatching,
    /// A leader's high watermark never falls and never passes the log of an ISR member.
    HighWatermark,
    /// There is one leader per epoch and per term, and an isolated leader accepts no writes.
    SingleLeader,
    /// Offsets and epochs increase within a log.
    LogOrder,
    /// Consumers receive exactly the committed records, in order.
    CommittedReads,
    /// An acknowledged record is on `min.insync.replicas` replicas.
    MinInSync,
    /// A partition or an active task has one owner in a group, and committed offsets are not lost.
    GroupOwnership,
    /// An append wakes delayed follower fetches, and the cluster recovers once the faults stop.
    Liveness,
    /// A transaction is visible in all of its partitions or in none.
    Atomicity,
    /// An idempotent producer's records are stored once, in order.
    Idempotence,
    /// Every replica of a compacted partition has the latest value of each key, and no deleted or
    /// aborted value.
    Compaction,
    /// A share group skips no record.
    ShareDelivery,
    /// Within a state epoch, at most one member of a share group holds a record.
    ShareExclusion,
    /// After a confirmed accept, neither that leader nor a later one delivers the record again.
    ShareAcceptance,
    /// No node exits unless the manual says so, and nothing panics.
    NodesStayUp,
    /// A confirmed change of the metadata lasts.
    SameMetadata,
    /// One node's slow or hung disk neither isolates a healthy node nor removes it from an ISR.
    Containment,
    /// A coordinator confirms and shows only what is committed in its log.
    CommittedState,
    /// The records that a confirmed trim has deleted never return.
    Trim,
}

/// The first check that failed in a run.
#[derive(Debug)]
pub struct Violation {
    pub invariant: Invariant,
    pub details: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "I{} {:?}: {}", self.invariant as u8, self.invariant, self.details)
    }
}

/// Situations that the default seeds must reach, so that a change to the workload cannot silently
/// stop testing them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scenario {
    FollowerTruncated,
    /// A batch arrived while earlier ones were buffered.
    CoalescedAppend,
    ProduceToIsolatedLeader,
    /// A leader proposed to remove a follower from the ISR because it had exited, before
    /// `replica.lag.time.max.ms` ran out.
    ExitedFollowerRemoved,
    RecordsCompacted,
    TombstoneExpired,
    BackupRestored,
    DiskReplaced,
    /// A follower found that it had missed tombstones or markers which the leader has compacted
    /// away, and rebuilt its log.
    StaleReplicaRebuilt,
    MarkerExpired,
}

impl Scenario {
    /// The scenarios that runs with stale replicas must reach.
    pub const STALE: [Scenario; 5] = [
        Scenario::TombstoneExpired,
        Scenario::BackupRestored,
        Scenario::DiskReplaced,
        Scenario::StaleReplicaRebuilt,
        Scenario::MarkerExpired,
    ];
    pub const ALL: [Scenario; 6] = [
        Scenario::FollowerTruncated,
        Scenario::CoalescedAppend,
        Scenario::ProduceToIsolatedLeader,
        Scenario::ExitedFollowerRemoved,
        Scenario::RecordsCompacted,
        Scenario::TombstoneExpired,
    ];
}

/// The result of a run that violated nothing.
#[derive(Debug)]
pub struct Summary {
    pub acked_count: usize,
    /// The number of records whose acceptance was confirmed to a share group member.
    pub accepted_count: usize,
    pub repairs_count: usize,
    pub scenarios: BTreeSet<Scenario>,
    /// The hash of every event with its time and payload, if the run was traced.
    pub trace_hash: Option<u64>,
}
