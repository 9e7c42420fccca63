//! Handles changes in follow mode: new partitions, new topics that match a pattern, recreated
//! topics and unresponsive leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use klog::client::{Client, ClientError, Cluster, OffsetSpec, Position, TopicInfo, Topics};
use klog::toolkit::offsets::BEST_EFFORT_TIMEOUT;
use klog::types::{BrokerId, CollectMap as _, Offset, TopicName, TopicPartition};
use regex::Regex;
use tokio::task::JoinHandle;

use super::plan::Plan;
use super::{NOTICE_AFTER, Reader};

/// A partition that matched a pattern is forgotten after it is missing from this many metadata
/// refreshes, which is one minute by default. If it reappears sooner, it resumes at its position.
const MISSED_MAX: u32 = 12;

/// The topics to consume.
#[derive(Clone, Debug)]
pub enum Subscription {
    Named(Vec<TopicName>),
    /// The non-internal topics whose whole name matches one of these patterns. Each has its source
    /// text.
    Patterns(Vec<(String, Regex)>),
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

impl Subscription {
    /// Returns the subscribed topics in `cluster`.
    pub fn select<'c>(&self, cluster: &'c Cluster) -> Vec<&'c TopicInfo> {
        match self {
            Subscription::Named(names) => {
                names.iter().filter_map(|name| cluster.topics.get(name)).collect()
            }
            Subscription::Patterns(patterns) => {
                let is_match = |topic: &&TopicInfo| {
                    !topic.internal
                        && patterns.iter().any(|(_, pattern)| pattern.is_match(topic.name.as_str()))
                };
                cluster.topics.values().filter(is_match).collect()
            }
        }
    }
}

impl PartitionWatcher {
    pub fn new(
        client: &Client,
        subscription: Subscription,
        partitions: Option<BTreeSet<i32>>,
    ) -> PartitionWatcher {
        let next_check = Instant::now() + client.config().metadata_age_max;
        PartitionWatcher {
            client: client.clone(),
            subscription,
            partitions,
            deleted: BTreeMap::new(),
            next_check,
            refresh: None,
        }
    }

    /// Records that the topic of `tp` was deleted, so that `tp` counts as new when it reappears.
    pub fn mark_deleted(&mut self, tp: &TopicPartition) {
        self.deleted.insert(tp.clone(), 0);
    }

    /// Removes and returns the partitions that have been missing for too long. Only patterns need
    /// this, because they can match an unlimited number of topics over time.
    fn take_expired(&mut self) -> BTreeSet<TopicPartition> {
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
        self.deleted.values_mut().for_each(|missed| *missed = missed.saturating_add(1));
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
        Some(tps.filter(|tp| self.deleted.remove(tp).is_some() || !assigned.contains(tp)).collect())
    }
}

/// Finds the partitions that keep waiting for their leader.
#[derive(Debug)]
pub struct StallDetector {
    next_check: Instant,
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
    fn update(&mut self, waiting: BTreeSet<TopicPartition>) -> BTreeSet<TopicPartition> {
        let before = std::mem::replace(&mut self.suspected, waiting);
        let stalled: BTreeSet<_> = before
            .intersection(&self.suspected)
            .filter(|tp| !self.reported.contains(*tp))
            .cloned()
            .collect();
        self.reported.extend(stalled.iter().cloned());
        stalled
    }
}

impl Reader<'_> {
    /// Starts to consume partitions that have become available, and warns about stalled ones.
    pub async fn follow_changes(&mut self, plan: &mut Plan) -> Result<(), ClientError> {
        self.add_new_partitions(plan).await;
        self.warn_stalled(plan);
        self.resolve_starts(plan).await
    }

    /// Assigns new partitions from their start.
    async fn add_new_partitions(&mut self, plan: &mut Plan) {
        let Some(watcher) = &mut self.watcher else { return };
        let Some(found) = watcher.poll(|| self.consumer.assignment()).await else { return };
        let expired = watcher.take_expired();
        self.consumer.unassign(&expired);
        self.first_ends.retain(|tp, _| !expired.contains(tp));
        for tp in found {
            // A partition that was missing resumes at its position. The consumer restarts it if the
            // topic was recreated.
            let before = self.consumer.position(&tp).map_or(Position::Earliest, Position::At);
            if self.consumer.seek(&tp, before).is_ok() {
                self.consumer.resume(&tp);
            } else if self
                .consumer
                .assign_more(&[(tp.clone(), Position::Earliest)], &Cluster::default())
                .await
                .is_err()
            {
                // The partition was deleted again, which is not an error.
                continue;
            }
            self.out.debug(format!("found new partition {tp}"));
            plan.add(tp);
        }
    }

    /// Resolves the start offsets of partitions whose leaders were unavailable at first and have
    /// now responded.
    async fn resolve_starts(&mut self, plan: &mut Plan) -> Result<(), ClientError> {
        let starts: BTreeMap<TopicPartition, Offset> = plan
            .unresolved()
            .filter_map(|tp| Some((tp.clone(), self.consumer.position(tp)?)))
            .collect_map();
        if starts.is_empty() {
            return Ok(());
        }
        let client = self.consumer.client();
        let request: Vec<(TopicPartition, OffsetSpec)> =
            starts.keys().map(|tp| (tp.clone(), OffsetSpec::Latest)).collect();
        let response = client
            .admin()
            .within(BEST_EFFORT_TIMEOUT)
            .list_offsets(&request, client.config().consumer.isolation)
            .await;
        let mut ends = response.into_iter().flatten().collect_map();
        for (tp, start) in starts {
            let from = match ends.remove(&tp) {
                Some(Ok(end)) => plan.resolve_start(&tp, start, end.offset.unwrap_or_default()),
                Some(Err(error)) if !error.is_retriable() => {
                    self.fail(&tp, error, plan)?;
                    continue;
                }
                Some(Err(_)) | None => None,
            };
            // If the leader is unavailable again, the partition stays paused and the consumer looks
            // up its log start in the background.
            self.consumer.seek(&tp, from.map_or(Position::Earliest, Position::At))?;
            if from.is_some() {
                self.consumer.resume(&tp);
            }
        }
        Ok(())
    }

    /// Warns about unresponsive leaders, because follow mode waits for them indefinitely.
    fn warn_stalled(&mut self, plan: &Plan) {
        // There is a separate warning if no broker is reachable.
        if plan.has_end()
            || Instant::now() < self.stalls.next_check
            || self.consumer.unreachable().is_some()
        {
            return;
        }
        self.stalls.next_check = Instant::now() + NOTICE_AFTER;
        let waiting =
            plan.open().iter().filter(|tp| self.consumer.waits_for_leader(tp)).cloned().collect();
        let stalled = self.stalls.update(waiting);
        stall_warnings(
            &self.consumer.client().cluster(),
            stalled.iter().map(|tp| (tp, self.consumer.fetch_error(tp))),
        )
        .iter()
        .for_each(|line| self.out.warn(line));
    }
}

/// Returns one warning for each combination of leader and error.
fn stall_warnings<'a>(
    cluster: &Cluster,
    waiting: impl Iterator<Item = (&'a TopicPartition, Option<ClientError>)>,
) -> Vec<String> {
    let mut by_leader: BTreeMap<(Option<BrokerId>, String), Vec<String>> = BTreeMap::new();
    for (tp, error) in waiting {
        let leader = cluster.partition(tp).and_then(|partition| partition.leader);
        let reason = match error.filter(|_| leader.is_some()) {
            Some(ClientError::Broker { code, .. }) => format!(" ({})", code.name()),
            Some(error @ ClientError::NoToken { .. }) => format!(" ({error})"),
            _ => String::new(),
        };
        by_leader.entry((leader, reason)).or_default().push(tp.to_string());
    }
    let line = |((leader, reason), tps): ((Option<BrokerId>, String), Vec<String>)| {
        let tps = tps.join(", ");
        let broker = leader.and_then(|leader| cluster.brokers.get(&leader));
        match broker {
            Some(broker) => format!(
                "cannot fetch {tps} from broker {} at {}{reason}; retrying",
                broker.id, broker.address
            ),
            None => format!("no leader for {tps}; waiting for one"),
        }
    };
    by_leader.into_iter().map(line).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use klog::client::{BrokerInfo, PartitionInfo};
    use klog::types::PartitionIndex;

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
    }

    #[test]
    fn warnings_group_partitions_by_leader() {
        let topic = TopicName::new("t").unwrap();
        let id = BrokerId::new(7).unwrap();
        let index = |number| PartitionIndex::new(number).unwrap();
        let partition = |number| PartitionInfo {
            index: index(number),
            leader: Some(id).filter(|_| number < 2),
            has_hidden_leader: false,
            epoch: None,
            replicas: Vec::new(),
            in_sync: Vec::new(),
            offline: Vec::new(),
        };
        let info = TopicInfo {
            name: topic.clone(),
            id: None,
            internal: false,
            partitions: (0..3).map(partition).collect(),
        };
        let cluster = Cluster {
            brokers: BTreeMap::from([(
                id,
                BrokerInfo { id, address: "h:1".to_owned(), rack: None },
            )]),
            topics: BTreeMap::from([(topic.clone(), info)]),
            ..Cluster::default()
        };
        let tps: Vec<TopicPartition> = (0..3).map(tp).collect();
        let reported = [
            "no leader for t-2; waiting for one",
            "cannot fetch t-0, t-1 from broker 7 at h:1; retrying",
        ];
        assert_eq!(stall_warnings(&cluster, tps.iter().map(|tp| (tp, None))), reported);
        let warnings = stall_warnings(
            &cluster,
            [(
                &tps[0],
                Some(ClientError::broker("t-0", klog::client::ErrorCode::KafkaStorageError, None)),
            )]
            .into_iter(),
        );
        assert_eq!(
            warnings,
            ["cannot fetch t-0 from broker 7 at h:1 (KAFKA_STORAGE_ERROR); retrying"]
        );
    }
}
