//! Hooks in production code that test the simulation itself: bugs that it must find, and rare
//! branches that it must reach.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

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
}

thread_local! {
    static PLANTED: Cell<Option<PlantedBug>> = const { Cell::new(None) };
    static REACHED: RefCell<BTreeSet<Branch>> = const { RefCell::new(BTreeSet::new()) };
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
    /// A node registered logs that have lost records, or are empty.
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
