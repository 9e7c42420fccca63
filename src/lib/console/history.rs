//! Samples throughput, sizes and lag in the background while the console is in use.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use tokio::sync::watch;

use super::error::Warnings;
use super::{Console, lock, topology};
use crate::client::{ClientError, Topics};
use crate::toolkit::groups;
use crate::types::{BrokerId, PartitionIndex, TopicId, TopicName, TopicPartition};

/// How long samples are kept, and how long sampling continues after the last request.
const WINDOW: Duration = Duration::from_secs(300);
/// The sampling period is one second, plus one for each of these amounts, up to the maximum.
const PARTITIONS_PER_SECOND: usize = 2000;
const GROUPS_PER_SECOND: usize = 50;
const PERIOD_SECONDS_MAX: usize = 30;

#[derive(Default)]
pub struct History {
    viewed: watch::Sender<Option<Instant>>,
    samples: Mutex<Samples>,
}

#[derive(Default)]
pub struct Samples {
    /// Records appended per second, excluding internal topics.
    pub records: Series,
    /// The growth of the leader replicas in bytes per second, excluding internal topics.
    pub bytes: Series,
    pub lag: BTreeMap<String, Series>,
    pub partitions: BTreeMap<TopicPartition, PartitionSample>,
    pub broker_sizes: BTreeMap<BrokerId, i64>,
    /// The last log end offset that a page saw, to show where an unreachable replica stopped.
    pub log_ends: BTreeMap<(TopicName, Option<TopicId>), ReplicaOffsets>,
}

pub type ReplicaOffsets = BTreeMap<(PartitionIndex, BrokerId), i64>;

#[derive(Clone, Copy, Default)]
pub struct PartitionSample {
    pub end: Counter,
    pub size: Counter,
}

/// The last reading of a growing value, and its growth per second.
#[derive(Clone, Copy, Default)]
pub struct Counter {
    reading: Option<(Instant, i64)>,
    pub rate: Option<f64>,
}

#[derive(Default)]
pub struct Series(VecDeque<(Instant, f64)>);

impl History {
    pub fn mark_viewed(&self) {
        self.viewed.send_replace(Some(Instant::now()));
    }

    pub fn samples(&self) -> MutexGuard<'_, Samples> {
        lock(&self.samples)
    }

    /// Returns the period of sampling and of page refreshes. It grows with the cluster, to bound
    /// the load on the brokers.
    pub fn period(&self) -> Duration {
        let samples = self.samples();
        let seconds = 1
            + samples.partitions.len() / PARTITIONS_PER_SECOND
            + samples.lag.len() / GROUPS_PER_SECOND;
        Duration::from_secs(seconds.min(PERIOD_SECONDS_MAX) as u64)
    }
}

impl Counter {
    pub fn value(&self) -> Option<i64> {
        self.reading.map(|(_, value)| value)
    }

    /// A missing reading keeps the previous one. A decrease, as after retention, gives no rate.
    fn update(&mut self, now: Instant, value: Option<i64>) {
        self.rate = self.reading.zip(value).and_then(|((then, before), value)| {
            (before <= value && then < now && now - then < WINDOW)
                .then(|| value.abs_diff(before) as f64 / (now - then).as_secs_f64())
        });
        self.reading = value.map(|value| (now, value)).or(self.reading);
    }
}

impl Series {
    fn push(&mut self, value: Option<f64>) {
        let now = Instant::now();
        self.0.retain(|(at, _)| now - *at < WINDOW);
        if let Some(value) = value {
            self.0.push_back((now, value));
        }
    }

    /// Returns `(seconds ago, value)` pairs, oldest first.
    pub fn points(&self) -> Vec<(f64, f64)> {
        self.0
            .iter()
            .filter(|(at, _)| at.elapsed() < WINDOW)
            .map(|(at, value)| (at.elapsed().as_secs_f64(), *value))
            .collect()
    }
}

pub async fn sample_while_viewed(console: Arc<Console>) {
    let mut viewed = console.history.viewed.subscribe();
    while viewed.wait_for(|at| at.is_some_and(|at| at.elapsed() < WINDOW)).await.is_ok() {
        // A failed sample is omitted. Pages report the errors of their own requests.
        let _ = tokio::join!(Box::pin(sample_partitions(&console)), Box::pin(sample_lag(&console)));
        tokio::time::sleep(console.history.period()).await;
    }
}

async fn sample_partitions(console: &Console) -> Result<(), ClientError> {
    let client = console.client().await?;
    let cluster = client.metadata(Topics::All).await?;
    let now = Instant::now();
    let admin = topology::best_effort(client);
    let (watermarks, dirs) = tokio::join!(
        topology::watermarks(client, &Vec::from_iter(cluster.topics.values())),
        admin.describe_log_dirs()
    );
    let (dirs, _) = dirs.unwrap_or_default();

    let mut samples = console.history.samples();
    samples.partitions.retain(|tp, _| cluster.partition(tp).is_some());
    samples
        .log_ends
        .retain(|(name, id), _| cluster.topics.get(name).is_some_and(|topic| topic.id == *id));
    samples.broker_sizes.clear();
    let mut sizes = BTreeMap::new();
    for dir in &dirs {
        *samples.broker_sizes.entry(dir.broker).or_default() +=
            dir.partitions.iter().map(|replica| replica.bytes).sum::<i64>();
        sizes.extend(
            dir.partitions.iter().map(|replica| ((Some(dir.broker), &replica.tp), replica.bytes)),
        );
    }

    let mut records = None;
    let mut bytes = None;
    let add = |total: Option<f64>, rate: Option<f64>| {
        rate.map(|rate| rate + total.unwrap_or(0.0)).or(total)
    };
    for topic in cluster.topics.values() {
        for partition in &topic.partitions {
            let tp = topic.tp(partition);
            let sample = samples.partitions.entry(tp.clone()).or_default();
            sample.end.update(now, watermarks.of(&tp).map(|(_, end)| end.get()));
            sample.size.update(now, sizes.get(&(partition.leader, &tp)).copied());
            if !topic.internal {
                records = add(records, sample.end.rate);
                bytes = add(bytes, sample.size.rate);
            }
        }
    }

    samples.records.push(records);
    samples.bytes.push(bytes);
    Ok(())
}

async fn sample_lag(console: &Console) -> Result<(), ClientError> {
    let client = console.client().await?;
    let admin = topology::best_effort(client);
    let names: Vec<String> =
        admin.list_groups().await?.0.into_iter().map(|listing| listing.group).collect();
    let described = groups::describe(&admin, &names).await;
    let states: Vec<_> = described.iter().filter_map(|(_, state)| state.as_ref().ok()).collect();
    let lags = groups::fetch_lags(client, &states, &Warnings::default()).await?;

    let mut samples = console.history.samples();
    // A group that is not listed keeps its samples, because its coordinator may be failing over.
    samples.lag.retain(|_, series| series.0.back().is_some_and(|(at, _)| at.elapsed() < WINDOW));
    for state in states {
        samples
            .lag
            .entry(state.info.group.clone())
            .or_default()
            .push(state.total_lag(&lags).value().map(|lag| lag as f64));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_span_missing_readings_and_ignore_decreases() {
        let start = Instant::now();
        let mut counter = Counter::default();
        for (second, value, rate) in [
            (0, Some(100), None),
            (2, Some(120), Some(10.0)),
            (3, None, None),
            (6, Some(140), Some(5.0)),
            (7, Some(1), None),
            (999, Some(9), None),
        ] {
            counter.update(start + Duration::from_secs(second), value);
            assert_eq!(counter.rate, rate, "at second {second}");
        }
    }
}
