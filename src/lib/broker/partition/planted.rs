//! Deliberate bugs in the driver, compiled into unit tests only. The simulator must detect each of
//! them.

use std::cell::Cell;

use crate::broker::controller::Partition;
use crate::broker::replica::Event;
use crate::types::{BrokerId, Offset};

use super::{Driver, FetchingFollower, Observer, ReadParams, ReadPhase, Reader};

/// A broken safety rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DriverBug {
    /// The leader skips the divergence check.
    DivergenceIgnored,
    /// Consumers read up to the log end offset.
    ReadPastHighWatermark,
    /// A diverged follower does not truncate.
    TruncationSkipped,
    /// A diverged follower truncates to its own high watermark, as before KIP-101.
    TruncatedToHighWatermark,
    /// The assignment omits a follower that the controller has in the ISR.
    IsrMemberOmitted,
    /// A follower's fetch offset counts as progress before the epochs of the fetch are checked.
    StaleEpochAccepted,
    /// A follower is credited with one record more than it has.
    ProgressOffByOne,
    /// A follower is credited with everything below the high watermark, so it joins the ISR at
    /// once.
    IsrJoinedEarly,
    /// An isolated leader keeps accepting writes.
    IsolationIgnored,
    /// A buffered append does not wake delayed follower fetches.
    BufferedWakeupLost,
    /// Compaction removes tombstones that an out-of-sync replica has not fetched yet.
    TombstonesRemovedEarly,
    /// A follower whose log predates the removal offset keeps it.
    StaleReplicaKept,
}

thread_local! {
    /// Thread-local, because a simulation runs on one thread while other tests use the driver on
    /// theirs.
    static PLANTED: Cell<Option<DriverBug>> = const { Cell::new(None) };
}

/// Sets the bug for all drivers that run on this thread.
pub fn plant(bug: Option<DriverBug>) {
    PLANTED.set(bug);
}

impl DriverBug {
    pub(super) fn is_planted(self) -> bool {
        PLANTED.get() == Some(self)
    }
}

/// Returns the log end offset that the leader records for a follower that fetches at `from`.
pub(super) fn follower_progress(from: Offset, high_watermark: Offset, log_end: Offset) -> Offset {
    match PLANTED.get() {
        Some(DriverBug::ProgressOffByOne) if from < log_end => from.next(),
        Some(DriverBug::IsrJoinedEarly) => from.max(high_watermark),
        _ => from,
    }
}

/// Returns whether the assignment leaves out this ISR member.
pub(super) fn omits_from_isr(partition: &Partition, member: BrokerId) -> bool {
    DriverBug::IsrMemberOmitted.is_planted()
        && partition.isr.get(2) == Some(&member)
        && partition.leader != Some(member)
}

/// Implements [`DriverBug::StaleEpochAccepted`].
pub(super) fn before_fetch(driver: &mut Driver<impl Observer>, params: &ReadParams) {
    if DriverBug::StaleEpochAccepted.is_planted()
        && let Reader::Replica(FetchingFollower {
            id: by,
            broker_epoch,
            log_start: start,
            synced_end,
            phase: ReadPhase::First { at },
        }) = params.by
        && let Some(end) = Offset::new(params.from).min(driver.log().map(|log| log.end()))
    {
        driver.step(at, Event::Fetched { by, broker_epoch, start, end, synced_end });
    }
}
