//! Health checks that decide what a heartbeat asks for: is the disk working, and is metadata being
//! applied?

use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use crate::broker::controller::{ClusterImage, Partition};
use crate::broker::state::metadata::Metadata;
use crate::broker::storage::disk::{Disk, DiskState};
use crate::broker::storage::flushes::Flushes;
use crate::broker::storage::partitions::Partitions;
use crate::broker::telemetry::notices::Notice;
use crate::host;
use crate::types::limits::DISK_STALL_MIN;
use crate::types::{BrokerId, TopicPartition};

use super::QuorumHandle;
use super::controller_request::Intent;

/// How long after its start a node with a full disk stays, at least and at most, so that the ISRs
/// of its partitions can form.
const REJOIN_TIME: Range<Duration> = Duration::from_secs(1)..Duration::from_secs(5);

/// Tracks the health of the disk and of the metadata applier between heartbeats.
pub struct HealthCheck {
    metadata: Metadata,
    quorum: QuorumHandle,
    partitions: Partitions,
    flushes: Flushes,
    disk: Disk,

    /// Tracks the oldest flush that a request waits for, identified by its start time.
    sync: StallTimer<host::Instant>,
    /// Tracks the applied index and the applier's step while this node is behind the controller.
    applier: StallTimer<(u64, Option<u64>)>,
    was_stalled: bool,
    /// When the node started. `None` once it has rejoined; see [`HealthCheck::is_rejoining`].
    started_at: Option<Instant>,
}

impl HealthCheck {
    pub fn new(
        metadata: Metadata,
        quorum: QuorumHandle,
        partitions: Partitions,
        flushes: Flushes,
        disk: Disk,
    ) -> HealthCheck {
        // The check runs with every heartbeat, so a longer gap means that the process was paused.
        let gap_max = 2 * Duration::from_millis(metadata.config().broker_session_ms);
        HealthCheck {
            metadata,
            quorum,
            partitions,
            flushes,
            disk,
            sync: StallTimer::new(gap_max),
            applier: StallTimer::new(gap_max),
            was_stalled: false,
            started_at: Some(Instant::now()),
        }
    }

    /// Checks the disk, and returns what the next heartbeat should request.
    ///
    /// A node with a full or failed disk can neither lead nor follow, and would block `acks=all`
    /// writes while it is in an ISR. If other brokers are active, it requests a controlled
    /// shutdown, and stays in it until the disk recovers or the node restarts.
    pub fn check_disk(&mut self) -> Intent {
        let image = self.metadata.image();
        let is_shutting_down = image
            .broker(self.metadata.node_id())
            .is_some_and(|broker| broker.in_controlled_shutdown);
        let hangs =
            self.sync.observe(self.flushes.oldest(), Instant::now()) >= self.stall_timeout();
        let is_faltering = hangs || self.has_io_errors(&image);
        let disk_state = self.disk.check(self.partitions.dir(), is_faltering);
        let is_unhealthy = match disk_state {
            DiskState::Good => false,
            DiskState::Full => {
                let is_rejoining = self.is_rejoining(&image);
                !is_rejoining && !is_awaited(&image, self.metadata.node_id())
            }
            // Heartbeats are synchronized after a controller change. Without randomness, two
            // nodes could leave and return together forever.
            DiskState::Faltering => {
                may_step_aside(&image, self.metadata.node_id())
                    && (is_shutting_down || host::random::fraction() < 0.5)
            }
            DiskState::Unwritable | DiskState::Failing => true,
        };

        let others = || {
            image.brokers().any(|broker| broker.id != self.metadata.node_id() && broker.is_active())
        };
        if is_shutting_down {
            // A real shutdown is never cancelled.
            let is_stopping = self.quorum.is_stopping.load(Ordering::Relaxed);
            if is_stopping || is_unhealthy { Intent::Leave } else { Intent::Return }
        } else if is_unhealthy && others() {
            Intent::Leave
        } else {
            Intent::Serve
        }
    }

    /// Returns whether the node has just started, and the ISRs of its partitions are still forming.
    ///
    /// After a crash, a high watermark reaches the last acknowledged records only once enough
    /// replicas are in sync. If all disks are full and all nodes left at once, it never would.
    fn is_rejoining(&mut self, image: &ClusterImage) -> bool {
        let Some(age) = self.started_at.map(|at| at.elapsed()) else { return false };
        let me = self.metadata.node_id();
        let lacks_replica =
            |it: &Partition| it.replicas.contains(&me) && it.isr.len() < it.replicas.len();
        let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
        let is_rejoining = age < REJOIN_TIME.start
            || (age < REJOIN_TIME.end && partitions.any(|partition| lacks_replica(partition)));
        if !is_rejoining {
            self.started_at = None;
        }
        is_rejoining
    }

    /// Returns whether this node has been behind the controller without progress for too long. Logs
    /// when that starts and ends.
    pub fn detect_stall(&mut self) -> bool {
        let applied = self.metadata.applied();
        let is_behind = self.quorum.last_ack().is_some_and(|(_, index)| applied < index);
        let position = is_behind.then(|| (applied, self.partitions.watchdog().current()));
        let is_stalled = self.applier.observe(position, Instant::now()) >= self.stall_timeout();
        if self.was_stalled != is_stalled {
            self.was_stalled = is_stalled;
            self.partitions.notices().log(if is_stalled {
                &Notice::MetadataStalled
            } else {
                &Notice::MetadataResumed
            });
        }
        is_stalled
    }

    /// Returns whether the disk has persistent errors on a partition that has other replicas.
    fn has_io_errors(&self, image: &ClusterImage) -> bool {
        let has_others = |tp: &TopicPartition| {
            image
                .topic(tp.topic.as_str())
                .and_then(|topic| topic.partition(tp.partition))
                .is_some_and(|now| now.replicas.len() > 1)
        };
        self.partitions.faults().failing_partitions().iter().any(has_others)
    }

    /// Returns how long the disk may hang before other nodes take over: as long as a leader waits
    /// for a follower.
    fn stall_timeout(&self) -> Duration {
        Duration::from_millis(self.metadata.config().replica_lag_ms_max).max(DISK_STALL_MIN)
    }
}

/// Returns whether an offline partition waits for this broker, which must be active to be elected.
/// On a full disk, it can then at least serve reads.
fn is_awaited(image: &ClusterImage, me: BrokerId) -> bool {
    let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
    partitions.any(|it| {
        it.leader.is_none()
            && (it.isr.contains(&me) || it.elr.contains(&me) || it.last_known_leader() == Some(me))
    })
}

/// Returns whether all brokers that share a partition with this one are active.
///
/// A faltering disk still serves most partitions, and those would have too few in-sync replicas
/// with two brokers out. If two brokers have stepped aside at the same time, both return.
fn may_step_aside(image: &ClusterImage, me: BrokerId) -> bool {
    let is_out =
        |id: &BrokerId| *id != me && image.broker(*id).is_none_or(|other| !other.is_active());
    !image
        .replica_lists()
        .any(|(replicas, _)| replicas.contains(&me) && replicas.iter().any(is_out))
}

/// Measures how long some work has been at the same position, not counting process pauses.
struct StallTimer<P> {
    /// A longer gap between observations is a pause.
    gap_max: Duration,
    /// The last position, when it was observed, and how long it had been unchanged by then.
    last: Option<(P, Instant, Duration)>,
}

impl<P: PartialEq> StallTimer<P> {
    fn new(gap_max: Duration) -> StallTimer<P> {
        StallTimer { gap_max, last: None }
    }

    /// Records the current position, which is `None` if there is no work, and returns how long it
    /// has been unchanged.
    fn observe(&mut self, position: Option<P>, now: Instant) -> Duration {
        let before = self.last.take().filter(|(before, ..)| Some(before) == position.as_ref());
        let awake = |at: Instant| {
            Some(now - at).filter(|passed| *passed <= self.gap_max).unwrap_or_default()
        };
        let lasted = before.map_or(Duration::ZERO, |(_, at, lasted)| lasted + awake(at));
        self.last = position.map(|position| (position, now, lasted));
        lasted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_pause_does_not_count_as_a_stall() {
        let began = Instant::now();
        let mut stall = StallTimer::new(Duration::from_secs(10));
        for (second, position, lasted) in [
            (0, Some('a'), 0),
            (10, Some('a'), 10),
            (70, Some('a'), 10),
            (72, Some('a'), 12),
            (74, Some('b'), 0),
            (76, None, 0),
            (78, Some('b'), 0),
        ] {
            assert_eq!(
                stall.observe(position, began + Duration::from_secs(second)).as_secs(),
                lasted,
                "at {second}"
            );
        }
    }
}
