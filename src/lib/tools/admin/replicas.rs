//! Finds where each replica's log ends, which shows replication at work.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::client::{Admin, Isolation, OffsetSpec, PartitionInfo, TopicInfo, concurrently};
use crate::types::{BrokerId, TopicPartition};

/// The width of a bar, in characters.
const BAR_WIDTH: usize = 24;

/// The log end offset of each replica that has responded.
pub type LogEnds = BTreeMap<(TopicPartition, BrokerId), i64>;

/// The state and offsets of one replica.
#[derive(Clone, Debug, Serialize)]
pub struct ReplicaState {
    /// The broker that has it.
    pub broker: i32,
    /// One of `leader`, `in sync`, `catching up`, `unreachable` and `offline`.
    pub state: &'static str,
    /// Whether the metadata lists it in the ISR.
    pub in_sync: bool,
    /// The offset after its last record.
    pub log_end: Option<i64>,
    /// The partition's high watermark, up to which consumers can read.
    pub high_watermark: Option<i64>,
    /// How far it ends before the longest replica.
    pub lag: Option<i64>,
    /// The size of the replica on disk.
    pub bytes: Option<i64>,
}

impl ReplicaState {
    /// Draws its log. The part above the high watermark is shaded.
    pub fn bar(&self) -> String {
        let (Some(end), Some(lag)) = (self.log_end, self.lag) else { return String::new() };
        bar(end, self.high_watermark, end + lag)
    }
}

/// Describes the replicas of `partitions`. Requests go only to the live `brokers`.
pub async fn describe(
    admin: &Admin,
    partitions: &[(&TopicInfo, &PartitionInfo)],
    brokers: &[BrokerId],
) -> BTreeMap<TopicPartition, Vec<ReplicaState>> {
    let led = partitions.iter().filter(|(_, it)| it.leader.is_some_and(|id| brokers.contains(&id)));
    let latest = Vec::from_iter(led.map(|(topic, it)| (topic.tp(it), OffsetSpec::Latest)));
    let offsets = async {
        let listed = admin.list_offsets(&latest, Isolation::ReadUncommitted).await;
        (listed.unwrap_or_default(), log_ends(admin, partitions, brokers).await)
    };
    let ((listed, ends), dirs) = tokio::join!(offsets, admin.describe_log_dirs());
    let watermarks = listed.into_iter().filter_map(|(tp, it)| Some((tp, it.ok()?.offset?.get())));
    let watermarks = BTreeMap::from_iter(watermarks);
    let mut sizes = BTreeMap::new();
    for dir in dirs.unwrap_or_default().0 {
        sizes.extend(dir.partitions.into_iter().map(|it| ((it.tp, dir.broker), it.bytes)));
    }

    let mut states = BTreeMap::new();
    for (topic, partition) in partitions {
        let tp = topic.tp(partition);
        let high_watermark = watermarks.get(&tp).copied();
        let end_of = |id: &BrokerId| ends.get(&(tp.clone(), *id)).copied();
        let newest = partition.replicas.iter().filter_map(end_of).chain(high_watermark).max();
        let state = |id: &BrokerId| ReplicaState {
            broker: id.get(),
            state: role(partition, *id, end_of(id)),
            in_sync: partition.in_sync.contains(id),
            log_end: end_of(id),
            high_watermark,
            lag: newest.zip(end_of(id)).map(|(newest, end)| newest - end),
            bytes: sizes.get(&(tp.clone(), *id)).copied(),
        };
        let mut replicas = Vec::from_iter(partition.replicas.iter().map(state));
        replicas.sort_by_key(|replica| replica.broker);
        states.insert(tp, replicas);
    }
    states
}

/// Asks each of `brokers` for the log ends of its replicas. Fetch the high watermarks first, so that
/// no in-sync replica seems to end before its high watermark.
pub async fn log_ends(
    admin: &Admin,
    partitions: &[(&TopicInfo, &PartitionInfo)],
    brokers: &[BrokerId],
) -> LogEnds {
    let mut held: BTreeMap<BrokerId, Vec<TopicPartition>> = BTreeMap::new();
    for (topic, partition) in partitions {
        for id in partition.replicas.iter().filter(|id| brokers.contains(id)) {
            held.entry(*id).or_default().push(topic.tp(partition));
        }
    }
    let mut requests = Vec::new();
    for (id, tps) in &held {
        requests.push(admin.replica_log_ends(*id, tps));
    }
    let mut ends = LogEnds::new();
    for (id, listed) in held.keys().zip(concurrently(requests).await) {
        ends.extend(listed.into_iter().flatten().map(|(tp, end)| ((tp, *id), end.get())));
    }
    ends
}

/// Names the state of a replica. `end` is its log end, if it has responded.
pub fn role(partition: &PartitionInfo, broker: BrokerId, end: Option<i64>) -> &'static str {
    let is_in_sync = partition.in_sync.contains(&broker);
    match end {
        None if is_in_sync && !partition.offline.contains(&broker) => "unreachable",
        None => "offline",
        Some(_) if partition.leader == Some(broker) => "leader",
        Some(_) if is_in_sync => "in sync",
        Some(_) => "catching up",
    }
}

/// Returns the length of the bar of an offset that is `behind` the newest one. The logarithmic scale
/// shows a lag of one record as well as one of millions.
pub fn percent(behind: i64) -> f64 {
    (96.0 - 13.0 * (behind.max(0) as f64 + 1.0).log10()).max(2.0).round()
}

fn bar(end: i64, high_watermark: Option<i64>, newest: i64) -> String {
    let width = |offset: i64| (percent(newest - offset) / 96.0 * BAR_WIDTH as f64) as usize;
    let committed = width(high_watermark.map_or(end, |offset| offset.min(end)));
    "█".repeat(committed) + &"░".repeat(width(end) - committed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bar_shows_one_record_above_the_high_watermark() {
        assert_eq!(bar(1_000_001, Some(1_000_000), 1_000_001), "█".repeat(23) + "░");
        assert_eq!(bar(1_000_000, Some(1_000_000), 1_000_001), "█".repeat(23));
        assert_eq!(bar(0, Some(1_000_000), 1_000_001), "█".repeat(4));
    }
}
