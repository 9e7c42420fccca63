//! The sizes of partitions, and the space that brokers have for more.

use std::collections::{BTreeMap, HashMap};

use crate::client::LogDirInfo;
use crate::types::{BrokerId, TopicPartition};

/// A plan leaves this fraction of each volume free.
const RESERVE_DIVISOR: i64 = 10;
/// A fuller volume still takes this fraction of its free space, so that small partitions can move.
const HARMLESS_DIVISOR: i64 = 100;

/// What the brokers have reported about their log directories.
#[derive(Clone, Debug, Default)]
pub struct Disks {
    /// The size of each partition's largest replica.
    sizes: HashMap<TopicPartition, i64>,
    room_bytes: BTreeMap<BrokerId, i64>,
}

impl Disks {
    /// Sums up the result of `describe_log_dirs`.
    pub fn new(dirs: &[LogDirInfo]) -> Disks {
        let mut disks = Disks::default();
        for replica in dirs.iter().flat_map(|dir| &dir.partitions) {
            let size = disks.sizes.entry(replica.tp.clone()).or_default();
            *size = replica.bytes.max(*size);
        }
        for of_broker in dirs.chunk_by(|a, b| a.broker == b.broker) {
            // A broker spreads new replicas over its directories whatever their free space.
            if let Some(least) = of_broker.iter().filter_map(room_of).min() {
                let room = least.saturating_mul(of_broker.len() as i64);
                disks.room_bytes.insert(of_broker[0].broker, room);
            }
        }
        disks
    }

    /// Returns the size of one replica of the partition, or 0 if it is unknown.
    pub fn size_of(&self, tp: &TopicPartition) -> i64 {
        self.sizes.get(tp).copied().unwrap_or(0)
    }

    /// Returns the bytes that a broker may receive. One that reports no space is assumed to have it.
    pub fn room_bytes(&self, broker: BrokerId) -> i64 {
        self.room_bytes.get(&broker).copied().unwrap_or(i64::MAX / 2)
    }

    /// Counts a new replica of the partition against the broker's space.
    pub fn reserve(&mut self, broker: BrokerId, tp: &TopicPartition) {
        let room = self.room_bytes(broker) - self.size_of(tp);
        self.room_bytes.insert(broker, room);
    }
}

/// Returns the bytes that a log directory may receive, if its broker reports the space.
pub fn room_of(dir: &LogDirInfo) -> Option<i64> {
    let total = dir.total_bytes.filter(|total| *total > 0)?;
    let usable = dir.usable_bytes?;
    Some((usable - total / RESERVE_DIVISOR).max(usable / HARMLESS_DIVISOR))
}
