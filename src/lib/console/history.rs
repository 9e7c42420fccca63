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
/// A sample that takes longer is waiting for a broker that does not respond.
const SAMPLE_TIME_MAX: Duration = Duration::from_secs(10);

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
    /// The last log end offset that a page saw, which is all that is known of an unreachable replica.
    pub log_ends: BTreeMap<(TopicName, Option<TopicId>), ReplicaOffsets>,
}

/// The log end offset of each replica, and when it was read.
pub type ReplicaOffsets = BTreeMap<(PartitionIndex, BrokerId), (i64, Instant)>;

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

/// Values over time. `None` is a sample that failed.
#[derive(Default)]
pub struct Series(VecDeque<(Instant, Option<f64>)>);

impl History {
    pub fn mark_viewed(&self) {
        self.viewed.send_replace(Some(Instant::now()));
    }

    /// Waits until the cluster is being sampled, because a page was viewed recently.
    pub async fn sampling(&self) {
        let mut viewed = self.viewed.subscribe();
        // The sender is in `self`, so the channel stays open.
        let _ = viewed.wait_for(is_recent).await;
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
            return self.record_gap(now);
        }
        self.forget_deleted(&sample);
        self.record_partitions(now, &sample);
        self.record_lag(now, &sample);
        self.broker_sizes = sample.broker_sizes;
    }

    /// Records that nothing is known from `now` on.
    fn record_gap(&mut self, now: Instant) {
        for series in [&mut self.records, &mut self.bytes].into_iter().chain(self.lag.values_mut())
        {
            series.push(now, None);
        }
        for counters in self.partitions.values_mut() {
            *counters = PartitionCounters::default();
        }
        self.broker_sizes.clear();
    }

    fn forget_deleted(&mut self, sample: &Sample) {
        let info = |name: &TopicName| sample.topics.get(name).map(|topic| &topic.info);
        self.partitions.retain(|tp, _| {
            info(&tp.topic).is_some_and(|topic| topic.partition(tp.partition).is_some())
        });
        self.log_ends.retain(|(name, id), _| info(name).is_some_and(|topic| topic.id == *id));
    }

    fn record_partitions(&mut self, now: Instant, sample: &Sample) {
        let mut records = Total::default();
        let mut bytes = Total::default();
        for topic in sample.topics.values() {
            for (partition, reading) in topic.info.partitions.iter().zip(&topic.partitions) {
                let tp = topic.info.tp(partition);
                let before = self.partitions.get(&tp).copied();
                let counters = self.partitions.entry(tp).or_default();
                counters.end.update(now, reading.end());
                counters.size.update(now, reading.bytes);
                // A partition without a leader cannot grow.
                if let Some(before) = before
                    && !topic.info.internal
                    && !partition.is_leaderless()
                {
                    records.add(before.end, counters.end);
                    bytes.add(before.size, counters.size);
                }
            }
        }
        self.records.push(now, records.value());
        self.bytes.push(now, bytes.value());
    }

    fn record_lag(&mut self, now: Instant, sample: &Sample) {
        for name in sample.groups.keys() {
            self.lag.entry(name.clone()).or_default();
        }
        for (name, series) in &mut self.lag {
            // Without the group's members, its lag may be incomplete.
            let group = sample.groups.get(name).filter(|group| group.state.is_some());
            let lag = group.and_then(|group| group.lag.value());
            series.push(now, lag.map(|lag| lag as f64));
        }
        // A group that is not listed keeps its samples, because its coordinator may be failing
        // over.
        self.lag.retain(|name, series| {
            sample.groups.contains_key(name) || series.0.iter().any(|(_, lag)| lag.is_some())
        });
    }
}

/// The sum of the partitions' rates.
#[derive(Default)]
struct Total {
    sum: Option<f64>,
    is_incomplete: bool,
}

impl Total {
    fn add(&mut self, before: Counter, now: Counter) {
        self.is_incomplete |= before.reading.is_none() || now.reading.is_none();
        if let Some(rate) = now.rate {
            *self.sum.get_or_insert(0.0) += rate;
        }
    }

    /// Returns `None` if a reading is missing, because the sum would be too low.
    fn value(&self) -> Option<f64> {
        if self.is_incomplete { None } else { self.sum }
    }
}

impl Counter {
    pub fn value(&self) -> Option<i64> {
        self.reading.map(|(_, value)| value)
    }

    /// A rate needs two successive readings. A decrease, as after retention, gives none.
    fn update(&mut self, now: Instant, value: Option<i64>) {
        self.rate = self.reading.zip(value).and_then(|((then, before), value)| {
            (before <= value && then < now)
                .then(|| value.abs_diff(before) as f64 / (now - then).as_secs_f64())
        });
        self.reading = value.map(|value| (now, value));
    }
}

impl Series {
    fn push(&mut self, now: Instant, value: Option<f64>) {
        self.0.retain(|(at, _)| now - *at < WINDOW);
        self.0.push_back((now, value));
    }

    /// Returns the value of the last sample, unless the next one is overdue.
    pub fn latest(&self, period: Duration) -> Option<f64> {
        let (at, value) = self.0.back()?;
        if at.elapsed() < 2 * period + SAMPLE_TIME_MAX { *value } else { None }
    }

    /// Returns `(seconds ago, value)` pairs, oldest first.
    pub fn points(&self) -> Vec<(f64, Option<f64>)> {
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
    while viewed.wait_for(is_recent).await.is_ok() {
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
        if !is_recent(&viewed.borrow()) {
            console.history.samples().record_gap(Instant::now());
        }
    }
}

fn is_recent(viewed: &Option<Instant>) -> bool {
    viewed.is_some_and(|at| at.elapsed() < WINDOW)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_readings_and_decreases_give_no_rate() {
        let start = Instant::now();
        let mut counter = Counter::default();
        for (second, value, rate) in [
            (0, Some(100), None),
            (2, Some(120), Some(10.0)),
            (3, None, None),
            (5, Some(135), None),
            (6, Some(140), Some(5.0)),
            (7, Some(1), None),
        ] {
            counter.update(start + Duration::from_secs(second), value);
            assert_eq!(counter.rate, rate, "at second {second}");
        }
    }
}
