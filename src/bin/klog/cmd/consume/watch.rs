//! Detects new partitions and unresponsive leaders in follow mode.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use klog::client::{Client, ClientError, Cluster, Topics};
use klog::types::{TopicName, TopicPartition};
use tokio::task::JoinHandle;

use super::options::Options;
use super::subscription::Subscription;
use crate::output::Output;

/// A partition that matched a pattern is forgotten after it is missing from this many metadata
/// refreshes, which is one minute by default. If it reappears sooner, it resumes at its position.
const MISSED_MAX: u32 = 12;

/// The state of follow mode.
pub struct Follower {
    /// `None` in a group, where new partitions arrive through the assignment.
    pub watcher: Option<PartitionWatcher>,
    pub stalls: StallDetector,
}

impl Follower {
    /// Warns about the partitions without a leader, which follow mode waits for.
    pub fn start(
        client: &Client,
        options: &Options,
        topics: &[TopicName],
        in_group: bool,
        out: Output,
    ) -> Follower {
        let cluster = client.cluster();
        let mut leaderless = BTreeSet::new();
        for topic in topics.iter().filter_map(|name| cluster.topics.get(name)) {
            for partition in topic.partitions.iter().filter(|partition| partition.leader.is_none())
            {
                if options.partitions.as_ref().is_none_or(|it| it.contains(&partition.index.get()))
                {
                    let tp = topic.tp(partition);
                    out.warn(format!("{tp} has no leader; waiting for one"));
                    leaderless.insert(tp);
                }
            }
        }
        let watcher = (!in_group).then(|| PartitionWatcher::new(client, options));
        Follower { watcher, stalls: StallDetector::new(leaderless) }
    }
}

/// Finds new partitions by refreshing the metadata in the background, every `metadata.max.age.ms`.
#[derive(Debug)]
pub struct PartitionWatcher {
    client: Client,
    subscription: Subscription,
    /// The value of `-p`.
    partitions: Option<BTreeSet<i32>>,
    /// The partitions of deleted topics, each with the number of refreshes since the deletion.
    deleted: BTreeMap<TopicPartition, u32>,
    next_check: Instant,
    refresh: Option<JoinHandle<Result<Arc<Cluster>, ClientError>>>,
}

impl PartitionWatcher {
    fn new(client: &Client, options: &Options) -> PartitionWatcher {
        PartitionWatcher {
            client: client.clone(),
            subscription: options.subscription.clone(),
            partitions: options.partitions.clone(),
            deleted: BTreeMap::new(),
            next_check: Instant::now() + client.config().metadata_age_max,
            refresh: None,
        }
    }

    /// Records that the topic of `tp` was deleted, so that `tp` counts as new when it reappears.
    pub fn mark_deleted(&mut self, tp: &TopicPartition) {
        self.deleted.insert(tp.clone(), 0);
    }

    /// Removes and returns the partitions that have been missing for too long. Only patterns need
    /// this, because they can match an unlimited number of topics over time.
    pub fn take_expired(&mut self) -> BTreeSet<TopicPartition> {
        let is_unbounded = matches!(self.subscription, Subscription::Patterns(_));
        self.deleted
            .extract_if(.., |_, missed| is_unbounded && *missed >= MISSED_MAX)
            .map(|(tp, _)| tp)
            .collect()
    }

    /// Returns the new partitions if a refresh has completed, and starts a refresh if one is due.
    /// Never waits.
    pub async fn poll(
        &mut self,
        assigned: impl FnOnce() -> BTreeSet<TopicPartition>,
    ) -> Option<Vec<TopicPartition>> {
        let Some(refresh) = self.refresh.take_if(|refresh| refresh.is_finished()) else {
            if self.refresh.is_none() && self.next_check <= Instant::now() {
                let client = self.client.clone();
                let subscription = self.subscription.clone();
                self.refresh = Some(tokio::spawn(async move {
                    match subscription {
                        Subscription::Named(names) => client.metadata(Topics::Named(&names)).await,
                        Subscription::Patterns(_) => client.metadata(Topics::All).await,
                    }
                }));
            }
            return None;
        };
        self.next_check = Instant::now() + self.client.config().metadata_age_max;

        // Ignore a failure, because the next refresh retries.
        let cluster = refresh.await.ok()?.ok()?;
        let assigned = assigned();
        for missed in self.deleted.values_mut() {
            *missed = missed.saturating_add(1);
        }

        let tps = self
            .subscription
            .select(&cluster)
            .into_iter()
            .flat_map(|topic| topic.partitions.iter().map(|partition| topic.tp(partition)));
        let tps = tps.filter(|tp| {
            self.partitions
                .as_ref()
                .is_none_or(|partitions| partitions.contains(&tp.partition.get()))
        });
        let mut found = Vec::new();
        for tp in tps {
            let was_deleted = self.deleted.remove(&tp).is_some();
            if was_deleted || !assigned.contains(&tp) {
                found.push(tp);
            }
        }
        Some(found)
    }
}

/// Finds the partitions that keep waiting for their leader.
#[derive(Debug)]
pub struct StallDetector {
    pub next_check: Instant,
    /// The partitions that were waiting at the previous check.
    suspected: BTreeSet<TopicPartition>,
    /// The partitions that already had a warning.
    reported: BTreeSet<TopicPartition>,
}

impl StallDetector {
    pub fn new(reported: BTreeSet<TopicPartition>) -> StallDetector {
        StallDetector { next_check: Instant::now(), suspected: BTreeSet::new(), reported }
    }

    /// Returns the unreported partitions that were also waiting at the previous check. One check is
    /// not enough, because a leader may just have changed or received its request.
    pub fn update(&mut self, waiting: BTreeSet<TopicPartition>) -> BTreeSet<TopicPartition> {
        let before = std::mem::replace(&mut self.suspected, waiting);
        let stalled: BTreeSet<_> = before
            .intersection(&self.suspected)
            .filter(|tp| !self.reported.contains(*tp))
            .cloned()
            .collect();
        self.reported.extend(stalled.iter().cloned());
        stalled
    }

    /// Makes the next two checks start over, so that leaders get time to return after an outage.
    pub fn forget_suspects(&mut self) {
        self.suspected.clear();
    }

    /// Returns the reported partitions among `open` that were not waiting at the last check. Their
    /// next stall is reported again.
    pub fn take_resumed(&mut self, open: &BTreeSet<TopicPartition>) -> Vec<TopicPartition> {
        let has_resumed = |tp: &TopicPartition| open.contains(tp) && !self.suspected.contains(tp);
        self.reported.extract_if(.., has_resumed).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::tp;
    use super::*;

    #[test]
    fn partition_is_reported_once_after_two_checks() {
        let mut stalls = StallDetector::new(BTreeSet::from([tp(0)]));
        let checks: [(&[i32], &[i32]); 4] =
            [(&[0, 1, 2], &[]), (&[0, 1, 3], &[1]), (&[1, 3], &[3]), (&[1, 3], &[])];
        for (waiting, reported) in checks {
            let tps = |numbers: &[i32]| numbers.iter().copied().map(tp).collect::<BTreeSet<_>>();
            assert_eq!(stalls.update(tps(waiting)), tps(reported), "{waiting:?}");
        }
        assert_eq!(stalls.take_resumed(&(0..4).map(tp).collect()), [tp(0)]);
        stalls.update(BTreeSet::from([tp(0)]));
        stalls.forget_suspects();
        assert_eq!(stalls.update(BTreeSet::from([tp(0)])), BTreeSet::new());
        assert_eq!(stalls.update(BTreeSet::from([tp(0)])), BTreeSet::from([tp(0)]));
    }
}
