//! Whether this node is fit to serve, by its disk and by how its metadata get on, and what it is to report therefore. Must never send a report.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use crate::controller::ClusterImage;
use crate::types::limits::STANDSTILL_MIN;
use crate::types::{BrokerId, TopicPartition};

use super::super::disk::DiskState;
use super::super::node::Node;
use super::controller::Intent;

/// What a node that runs on means to do. One whose disk takes nothing, or fails, can neither lead nor follow, and while it is in an ISR no write with
/// acks=all would end: it has others lead, if there are any, and stays out until there is room again, or until it was started anew.
pub fn intent(node: &Node) -> Intent {
    let image = node.image();
    let left = image.broker(node.id()).is_some_and(|broker| broker.in_controlled_shutdown);
    let is_unfit = match node.disk.look(&node.folder, falters(node, &image)) {
        DiskState::Good => false,
        // Nodes report in step after a change of controller: without chance, two could leave and come back together for ever.
        DiskState::Faltering => may_rest(&image, node.id()) && (left || fastrand::bool()),
        DiskState::Full | DiskState::Unwritable | DiskState::Failing => true,
    };
    let others = || image.brokers().any(|broker| broker.id != node.id() && broker.is_active());
    match (is_unfit, left) {
        // Once it has begun to stop there is no way back.
        (_, true) if node.quorum.stops.load(Ordering::Relaxed) => Intent::Leave,
        (true, true) => Intent::Leave,
        (true, false) if others() => Intent::Leave,
        (false, true) => Intent::Return,
        (_, false) => Intent::Serve,
    }
}

/// Whether the disk hangs, or gives errors for a partition that another node could lead.
fn falters(node: &Node, image: &ClusterImage) -> bool {
    let has_others = |tp: &TopicPartition| {
        image.topic(tp.topic.as_str()).and_then(|topic| topic.partition(tp.partition)).is_some_and(|now| 1 < now.replicas.len())
    };
    node.partitions.faults().erring().iter().any(has_others) || standstill_max(node) <= node.flushes.longest()
}

/// A disk that falters serves most partitions, and these would have too few replicas in sync with two nodes out. So its node stays out only while
/// no other one is with which it shares any. Two that have left at once both come back.
fn may_rest(image: &ClusterImage, me: BrokerId) -> bool {
    let is_out = |id: &BrokerId| *id != me && image.broker(*id).is_none_or(|other| !other.is_active());
    let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
    !partitions.any(|partition| partition.replicas.contains(&me) && partition.replicas.iter().any(is_out))
}

/// For how long the disk may hang before others take over: as long as a leader waits for a follower.
fn standstill_max(node: &Node) -> Duration {
    Duration::from_millis(node.settings().replica_lag_ms_max).max(STANDSTILL_MIN)
}

/// Where this node's metadata stand while the controller's are known to be further, and since when.
#[derive(Default)]
pub struct Lag(Option<((u64, Option<u64>), Instant)>);

impl Lag {
    /// Looks again, and gives whether they have not moved for too long.
    pub fn stands_still(&mut self, node: &Node) -> bool {
        let (applied, now) = (node.metadata.applied(), Instant::now());
        let place = (applied, node.partitions.headway().current());
        let since = self.0.filter(|(before, _)| *before == place).map_or(now, |(_, since)| since);
        self.0 = node.quorum.answered().is_some_and(|(_, index)| applied < index).then_some((place, since));
        self.0.is_some_and(|(_, since)| standstill_max(node) <= now - since)
    }
}
