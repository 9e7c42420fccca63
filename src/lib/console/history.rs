//! Samples throughput, sizes and lag in the background while the console is in use.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use tokio::sync::watch;

use super::sampler::{Sample, Sampler, TopicFilter};
use super::{Console, lock};
use crate::tools::offsets::BEST_EFFORT_TIMEOUT;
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
    pub partitions: BTreeMap<TopicPartition, PartitionCounters>,
    pub broker_sizes: BTreeMap<BrokerId, i64>,
    /// The last log end offset that a page saw, to show where an unreachable replica stopped.
    pub log_ends: BTreeMap<(TopicName, Option<TopicId>), ReplicaOffsets>,
}

pub type ReplicaOffsets = BTreeMap<(PartitionIndex, BrokerId), i64>;

#[derive(Clone, Copy, Default)]
pub struct PartitionCounters {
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

impl Samples {
    /// Adds a sample whose partition leaders were queried at `now`.
    fn record(&mut self, now: Instant, sample: Sample) {
        // Without metadata, every topic would appear to be deleted.
        if sample.brokers.is_empty() {
            return;
        }
        self.forget_deleted(&sample);
        self.record_partitions(now, &sample);
        self.record_lag(&sample);
        self.broker_sizes = sample.broker_sizes;
    }

    fn forget_deleted(&mut self, sample: &Sample) {
        let info = |name: &TopicName| sample.topics.get(name).map(|topic| &topic.info);
        self.partitions.retain(|tp, _| {
            info(&tp.topic).is_some_and(|topic| topic.partition(tp.partition).is_some())
        });
        self.log_ends.retain(|(name, id), _| info(name).is_some_and(|topic| topic.id == *id));
    }

    fn record_partitions(&mut self, now: Instant, sample: &Sample) {
        let mut records = None;
        let mut bytes = None;
        let add = |total: Option<f64>, rate: Option<f64>| {
            rate.map(|rate| rate + total.unwrap_or(0.0)).or(total)
        };
        for topic in sample.topics.values() {
            for (partition, reading) in topic.info.partitions.iter().zip(&topic.partitions) {
                let counters = self.partitions.entry(topic.info.tp(partition)).or_default();
                counters.end.update(now, reading.end());
                counters.size.update(now, reading.bytes);
                if !topic.info.internal {
                    records = add(records, counters.end.rate);
                    bytes = add(bytes, counters.size.rate);
                }
            }
        }
        self.records.push(records);
        self.bytes.push(bytes);
    }

    fn record_lag(&mut self, sample: &Sample) {
        // A group that is not listed keeps its samples, because its coordinator may be failing
        // over.
        self.lag.retain(|_, series| series.0.back().is_some_and(|(at, _)| at.elapsed() < WINDOW));
        for (name, group) in &sample.groups {
            // Without the group's members, its lag may be incomplete.
            if group.state.is_none() {
                continue;
            }
            let lag = group.lag.value().map(|lag| lag as f64);
            self.lag.entry(name.clone()).or_default().push(lag);
        }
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
    let mut sampler = None;
    while viewed.wait_for(|at| at.is_some_and(|at| at.elapsed() < WINDOW)).await.is_ok() {
        // Failures are ignored. Pages report the errors of their own requests.
        if let Ok(client) = console.client().await {
            let sampler = sampler.get_or_insert_with(|| {
                let all_topics = TopicFilter { patterns: Vec::new(), internal: true };
                Sampler::new(client.clone(), all_topics, None).within(BEST_EFFORT_TIMEOUT)
            });
            let sample = sampler.sample().await;
            console.history.samples().record(sampler.instant_of(&sample), sample);
        }
        tokio::time::sleep(console.history.period()).await;
    }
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
