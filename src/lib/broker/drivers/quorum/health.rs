//! Health checks that decide what a heartbeat asks for: is the disk working, and is metadata being applied?

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use crate::broker::state::metadata::Metadata;
use crate::broker::storage::disk::{Disk, DiskState};
use crate::broker::storage::flushes::Flushes;
use crate::broker::storage::partitions::Partitions;
use crate::broker::telemetry::notices::Notice;
use crate::controller::ClusterImage;
use crate::types::limits::STANDSTILL_MIN;
use crate::types::{BrokerId, TopicPartition};

use super::QuorumHandle;
use super::controller::Intent;

/// Tracks the health of the disk and of the metadata applier between heartbeats.
pub struct HealthCheck {
    metadata: Metadata,
    quorum: QuorumHandle,
    partitions: Partitions,
    flushes: Flushes,
    disk: Disk,

    /// The oldest sync that somebody waits for, by when it began.
    sync: Stall<std::time::Instant>,
    /// Where the metadata stand while the controller's are known to be further: what is applied, and the applier's step.
    applier: Stall<(u64, Option<u64>)>,
    has_stood_still: bool,
}

impl HealthCheck {
    pub fn new(metadata: Metadata, quorum: QuorumHandle, partitions: Partitions, flushes: Flushes, disk: Disk) -> HealthCheck {
        // The check runs with every heartbeat, so a longer gap means that the process was paused.
        let gap_max = 2 * Duration::from_millis(metadata.config().broker_session_ms);
        HealthCheck {
            metadata,
            quorum,
            partitions,
            flushes,
            disk,
            sync: Stall::new(gap_max),
            applier: Stall::new(gap_max),
            has_stood_still: false,
        }
    }

    /// What a node that runs on means to do. One whose disk takes nothing, or fails, can neither lead nor follow, and while it is in an ISR no write with
    /// acks=all would end: it has others lead, if there are any, and stays out until there is room again, or until it was started anew.
    pub fn intent(&mut self) -> Intent {
        let image = self.metadata.image();
        let left = image.broker(self.metadata.node_id()).is_some_and(|broker| broker.in_controlled_shutdown);
        let hangs = self.stall_timeout() <= self.sync.look(self.flushes.oldest(), Instant::now());
        let is_unfit = match self.disk.look(self.partitions.folder(), hangs || self.has_io_errors(&image)) {
            DiskState::Good => false,
            // Nodes report in step after a change of controller: without chance, two could leave and come back together for ever.
            DiskState::Faltering => may_rest(&image, self.metadata.node_id()) && (left || fastrand::bool()),
            DiskState::Full | DiskState::Unwritable | DiskState::Failing => true,
        };
        let others = || image.brokers().any(|broker| broker.id != self.metadata.node_id() && broker.is_active());
        match (is_unfit, left) {
            // Once it has begun to stop there is no way back.
            (_, true) if self.quorum.stops.load(Ordering::Relaxed) => Intent::Leave,
            (true, true) => Intent::Leave,
            (true, false) if others() => Intent::Leave,
            (false, true) => Intent::Return,
            (_, false) => Intent::Serve,
        }
    }

    /// Looks again, and gives whether the metadata have not moved for too long. The operator is told when that begins and ends.
    pub fn is_stalled(&mut self) -> bool {
        let applied = self.metadata.applied();
        let is_behind = self.quorum.answered().is_some_and(|(_, index)| applied < index);
        let place = is_behind.then(|| (applied, self.partitions.watchdog().current()));
        let is_stalled = self.stall_timeout() <= self.applier.look(place, Instant::now());
        if std::mem::replace(&mut self.has_stood_still, is_stalled) != is_stalled {
            self.partitions.notices().log(if is_stalled { &Notice::Standstill } else { &Notice::Moving });
        }
        is_stalled
    }

    /// Whether the disk gives errors for a partition that another node could lead.
    fn has_io_errors(&self, image: &ClusterImage) -> bool {
        let has_others = |tp: &TopicPartition| {
            image.topic(tp.topic.as_str()).and_then(|topic| topic.partition(tp.partition)).is_some_and(|now| 1 < now.replicas.len())
        };
        self.partitions.faults().erring().iter().any(has_others)
    }

    /// For how long the disk may hang before others take over: as long as a leader waits for a follower.
    fn stall_timeout(&self) -> Duration {
        Duration::from_millis(self.metadata.config().replica_lag_ms_max).max(STANDSTILL_MIN)
    }
}

/// A disk that falters serves most partitions, and these would have too few replicas in sync with two nodes out. So its node stays out only while
/// no other one is with which it shares any. Two that have left at once both come back.
fn may_rest(image: &ClusterImage, me: BrokerId) -> bool {
    let is_out = |id: &BrokerId| *id != me && image.broker(*id).is_none_or(|other| !other.is_active());
    let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
    !partitions.any(|partition| partition.replicas.contains(&me) && partition.replicas.iter().any(is_out))
}

/// For how long some work has been at one place. Time in which the process stood still, and so could not work, is not in it.
struct Stall<P> {
    looks_apart_max: Duration,
    /// The place, when it was last seen, and for how long it had been so then.
    seen: Option<(P, Instant, Duration)>,
}

impl<P: PartialEq> Stall<P> {
    fn new(looks_apart_max: Duration) -> Stall<P> {
        Stall { looks_apart_max, seen: None }
    }

    /// `place` is `None` where there is no work.
    fn look(&mut self, place: Option<P>, now: Instant) -> Duration {
        let before = self.seen.take().filter(|(before, ..)| Some(before) == place.as_ref());
        let awake = |at: Instant| Some(now - at).filter(|passed| *passed <= self.looks_apart_max).unwrap_or_default();
        let lasted = before.map_or(Duration::ZERO, |(_, at, lasted)| lasted + awake(at));
        self.seen = place.map(|place| (place, now, lasted));
        lasted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_that_was_paused_has_no_disk_that_hangs() {
        let (began, mut stall) = (Instant::now(), Stall::new(Duration::from_secs(10)));
        for (second, place, lasted) in [
            (0, Some('a'), 0),
            (10, Some('a'), 10),
            (70, Some('a'), 10),
            (72, Some('a'), 12),
            (74, Some('b'), 0),
            (76, None, 0),
            (78, Some('b'), 0),
        ] {
            assert_eq!(stall.look(place, began + Duration::from_secs(second)).as_secs(), lasted, "at {second}");
        }
    }
}
