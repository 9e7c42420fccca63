//! Hooks in production code that test the simulation itself: bugs that it must find, rare
//! branches that it must reach, and state that its checks cannot sample from outside.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

/// A deliberate bug. A release had each of the first four.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlantedBug {
    /// Raft accepts a proposal that was decided in an earlier term, or on an older image.
    UnfencedProposal,
    /// An inter-broker connection that carries nothing is never replaced.
    SilentConnectionKept,
    /// Raft knows no successor between a quorum check and the next heartbeat response, and a
    /// controller whose disk hangs tries to hand over only once per timeout.
    HandoverMissed,
    /// Every ISR change makes a follower send an extra fetch, which waits behind its requests to
    /// the controller.
    ExtraFetchAfterIsrChange,
    /// A new group coordinator does not replay its log.
    GroupLogNotReplayed,
    /// A transaction completes as soon as one of its partitions has the marker.
    OneMarkerEnough,
    /// A group coordinator responds as soon as it has appended its records.
    CommitConfirmedEarly,
    /// A new coordinator serves before its log is committed.
    UncommittedLogServed,
    /// DeleteRecords responds without storing the log start offset.
    TrimNotStored,
    /// Records count as synced once they are in a frame of the journal, before its sync.
    AcknowledgedBeforeSync,
    /// A checkpoint retires a file of the journal without flushing its partitions.
    JournalRetiredEarly,
    /// The journal ignores a failed sync.
    FailedSyncIgnored,
    /// A follower that fetches during its sync reports its fetch offset as synced.
    FetchedReportedAsSynced,
    /// A truncation leaves its records in the journal.
    TruncationNotJournaled,
    /// A truncation does not lower the end of the synced records.
    TruncatedRecordsStaySynced,
}

thread_local! {
    static PLANTED: Cell<Option<PlantedBug>> = const { Cell::new(None) };
    static REACHED: RefCell<BTreeSet<Branch>> = const { RefCell::new(BTreeSet::new()) };
    static HIGH_WATERMARKS: RefCell<BTreeMap<i32, i64>> = const { RefCell::new(BTreeMap::new()) };
}

impl PlantedBug {
    /// Puts the bug into all nodes of this thread's simulation.
    pub fn plant(self) {
        PLANTED.set(Some(self));
    }

    pub fn is_planted(self) -> bool {
        PLANTED.get() == Some(self)
    }
}

macro_rules! branches {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A rare branch of a driver.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Branch {
            $($(#[$doc])* $name,)*
        }

        impl Branch {
            pub const ALL: &[Branch] = &[$(Branch::$name),*];
        }
    };
}

branches! {
    /// Raft had appended an entry since the controller's decision.
    ProposalBehind,
    /// The controller's term ended between its decision and its proposal.
    ProposalAfterTermEnded,
    /// The controller's term ended while its entry was being committed.
    ProposalInDoubt,
    /// The controller answered a heartbeat while its applier was busy.
    HeartbeatWhileApplying,
    /// A controller whose applier had stalled began to hand over.
    StalledControllerHandedOver,
    /// A running node replaced its image with the leader's snapshot.
    SnapshotInstalled,
    /// The applier retried a partition that it could not open or remove.
    ReconciliationRetried,
    NodeIsolated,
    PauseDetected,
    /// A node asked to hand over its partitions because of its disk.
    UnhealthyDiskReported,
    /// A node registered logs that have lost records.
    IncompleteLogsReported,
    /// The controller surveyed logs for an unclean election.
    LogsSurveyed,
    /// An inter-broker connection was closed for lack of progress.
    SilentConnectionClosed,
    /// An inter-broker connection was replaced because an abandoned request blocked it.
    BlockedConnectionRetired,
    /// A follower fetched new partitions beside its delayed fetch.
    FreshPartitionsFetched,
    FollowerTruncated,
    /// A restored founder that had served alone discarded its metadata.
    FounderRejoined,
    /// A node exited because the cluster had lost metadata that it has.
    MetadataDiverged,
    LogCompacted,
    PowerCutInSync,
    /// A power loss left only a part of a file's unsynced writes.
    WriteTorn,
    SyncFailed,
}

impl Branch {
    pub fn reach(self) {
        REACHED.with_borrow_mut(|reached| reached.insert(self));
    }
}

/// Returns the branches that this thread's simulation has reached.
pub fn reached() -> BTreeSet<Branch> {
    REACHED.with_borrow(BTreeSet::clone)
}

/// Records the high watermark of a replica of `__consumer_offsets`.
pub fn record_offsets_high_watermark(partition: i32, offset: i64) {
    let highest = offsets_high_watermark(partition).max(offset);
    HIGH_WATERMARKS.with_borrow_mut(|all| all.insert(partition, highest));
}

/// Returns the highest high watermark that a partition of `__consumer_offsets` has ever had.
pub fn offsets_high_watermark(partition: i32) -> i64 {
    HIGH_WATERMARKS.with_borrow(|all| all.get(&partition).copied().unwrap_or(0))
}
