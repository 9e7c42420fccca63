//! Decides which partitions to fetch now, and from which broker.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::{FetchMode, Fetcher, Fetches, MISSING_TOPIC_TIMEOUT, PartitionFetch};
use crate::client::consumer::fetch_session::FetchParams;
use crate::client::consumer::preferred_replica::FOLLOWER_TIMEOUT;
use crate::client::consumer::rate_limit::RateLimiter;
use crate::client::consumer::state::{PartitionState, State};
use crate::client::consumer::{Event, Position};
use crate::client::{ClientError, Cluster, FailedAttempt, PartitionInfo};
use crate::host::Instant;
use crate::types::{BrokerId, Offset, TopicId, TopicPartition};

/// Caps the retry timeout while no broker is reachable.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(5);

/// One pass over the assigned partitions. It copies fields of [`State`], because the pass borrows
/// the state's partitions.
struct Planner<'a> {
    fetcher: &'a mut Fetcher,
    cluster: &'a Cluster,
    now: Instant,
    is_full: bool,
    is_assigned_by_id: bool,
    merge_fetch_bytes: Option<usize>,
    retry_timeout: Option<Duration>,
    unreachable: Option<Vec<FailedAttempt>>,
}

/// What to do with one partition.
enum Action {
    Fetch(BrokerId, PartitionFetch),
    Skip,
    BackOffUntil(Instant),
    /// The topic was recreated.
    Restart,
    Fail(ClientError),
}

impl Fetcher {
    /// Returns the fetchable partitions, sorted, for each broker that has no fetch in flight. Also
    /// fails partitions that have timed out, and restarts those of recreated topics.
    pub(super) fn plan_fetches(
        &mut self,
        now: Instant,
        wake_at: &mut Instant,
    ) -> (BTreeMap<BrokerId, Fetches>, FetchMode) {
        let cluster = self.client.cluster();
        let shared = Arc::clone(&self.shared);
        let mut state = shared.state();
        let is_full = shared.is_full(&state);
        // A partition that is about to be fetched must not queue behind a fetch that waits.
        let is_merging = state.merge_fetch_bytes.is_some();
        let is_imminent = |assigned: &PartitionState| {
            is_merging && assigned.is_end_stale || is_about_to_start(assigned)
        };
        let may_wait = !state.partitions.values().any(is_imminent);

        // Empty responses for other partitions, including those still in flight, must not delay a
        // resumed partition.
        if std::mem::take(&mut state.has_resumed) {
            self.reset_rate_limits();
        }

        let mut planner = Planner {
            fetcher: self,
            cluster: &cluster,
            now,
            is_full,
            is_assigned_by_id: state.is_assigned_by_id,
            merge_fetch_bytes: state.merge_fetch_bytes,
            retry_timeout: retry_timeout(&state),
            unreachable: state.unreachable.clone(),
        };
        let mut by_broker: BTreeMap<BrokerId, Fetches> = BTreeMap::new();
        let mut recreated = BTreeSet::new();
        let mut failed = Vec::new();
        for (tp, assigned) in &mut state.partitions {
            match planner.plan(tp, assigned) {
                Action::Fetch(broker, fetch) => {
                    by_broker.entry(broker).or_default().push((tp.clone(), fetch));
                }
                Action::Skip => (),
                Action::BackOffUntil(at) => *wake_at = (*wake_at).min(at),
                Action::Restart => {
                    recreated.insert(tp.clone());
                }
                Action::Fail(error) => failed.push((tp.clone(), assigned.token, error)),
            }
        }

        if !recreated.is_empty() {
            self.restart_recreated(&mut state, recreated);
        }
        // `fail_partition` takes the lock itself.
        drop(state);
        for (tp, token, error) in failed {
            shared.fail_partition(&tp, token, error);
        }
        (by_broker, FetchMode { is_full, may_wait })
    }

    /// Ends the backoffs that empty responses have caused, but not those after a failure.
    fn reset_rate_limits(&mut self) {
        for node in self.brokers.values_mut().filter(|node| node.failures == 0) {
            node.backoff_until = None;
            node.limiter = RateLimiter::default();
        }
    }

    /// Moves partitions to the log start. The old position is meaningless in a recreated topic, all
    /// of whose records are new.
    fn restart_recreated(&self, state: &mut State, recreated: BTreeSet<TopicPartition>) {
        for tp in &recreated {
            state.add(tp, Position::Earliest);
        }
        state.discard_stale();
        state.emit(Event::TopicRecreated(recreated));
        self.shared.wake_fetcher.notify_one();
        self.shared.wake_caller.notify_one();
    }
}

impl Planner<'_> {
    fn plan(&mut self, tp: &TopicPartition, assigned: &mut PartitionState) -> Action {
        if let Some(error) = self.take_expired_failure(assigned) {
            return Action::Fail(error);
        }
        if let Some(at) = assigned.backoff_until
            && self.now < at
        {
            return Action::BackOffUntil(at);
        }
        let Some(offset) = fetchable_offset(assigned) else { return Action::Skip };

        let cluster = self.cluster;
        let topic = cluster.topics.get(&tp.topic);
        let Some(partition) = topic.and_then(|topic| topic.partition(tp.partition)) else {
            return self.on_missing(tp, assigned);
        };
        assigned.missing_since = None;

        let topic_id = topic.and_then(|topic| topic.id);
        if let Some(id) = topic_id {
            if self.is_assigned_by_id && assigned.has_other_topic_id(id) {
                // Either the group is about to revoke the partition, or the metadata is stale.
                self.fetcher.needs_refresh = true;
                return Action::Skip;
            }
            let is_recreated = assigned.observe_topic_id(id);
            if is_recreated {
                return Action::Restart;
            }
        }

        let leader = partition.leader.filter(|leader| cluster.brokers.contains_key(leader));
        if leader.is_none() {
            assigned.record_failure(ClientError::NoLeader { tp: tp.clone() });
            self.fetcher.needs_refresh = true;
        }
        // This also drops an unusable follower, so it runs even if there is no leader.
        let follower = self.choose_follower(tp, partition);
        let Some(leader) = leader else { return Action::Skip };
        let broker = follower.unwrap_or(leader);
        if self.fetcher.brokers.get(&broker).is_some_and(|node| node.in_flight_since.is_some()) {
            return Action::Skip;
        }

        let params = FetchParams {
            topic_id: topic_id.unwrap_or(TopicId::ZERO),
            offset,
            leader_epoch: partition.epoch,
            last_epoch: assigned.last_epoch,
            bytes_max: self.partition_bytes_max(broker),
        };
        let fetch = PartitionFetch {
            token: assigned.token,
            params,
            is_first_since_pause: assigned.is_end_stale,
            is_follower: follower.is_some(),
        };
        Action::Fetch(broker, fetch)
    }

    /// Takes the error of a partition that has been unreadable for the whole retry timeout.
    fn take_expired_failure(&self, assigned: &mut PartitionState) -> Option<ClientError> {
        // Time during which the partition would not be fetched does not count towards the timeout.
        if self.is_full || assigned.paused || assigned.failed {
            assigned.fetch_failure = None;
        }
        let (since, _) = assigned.fetch_failure.as_ref()?;
        let timeout = self.retry_timeout?;
        if self.now.duration_since(*since) < timeout {
            return None;
        }
        let (_, cause) = assigned.fetch_failure.take()?;
        match &self.unreachable {
            Some(tried) => Some(ClientError::NoBroker { tried: tried.clone() }),
            None => Some(cause),
        }
    }

    /// Waits for a partition that is not in the metadata, until [`MISSING_TOPIC_TIMEOUT`].
    fn on_missing(&mut self, tp: &TopicPartition, assigned: &mut PartitionState) -> Action {
        self.fetcher.needs_refresh = true;
        let missing_since = *assigned.missing_since.get_or_insert(self.now);
        if self.now.duration_since(missing_since) < MISSING_TOPIC_TIMEOUT {
            return Action::Skip;
        }
        let error = match self.cluster.topics.get(&tp.topic) {
            Some(topic) => ClientError::UnknownPartition {
                tp: tp.clone(),
                partitions_count: topic.partitions.len(),
            },
            None => ClientError::UnknownTopic { topic: tp.topic.clone() },
        };
        Action::Fail(error)
    }

    /// Returns the preferred replica, if it is a live, in-sync follower with no overdue fetch.
    fn choose_follower(
        &mut self,
        tp: &TopicPartition,
        partition: &PartitionInfo,
    ) -> Option<BrokerId> {
        let cluster = self.cluster;
        let now = self.now;
        let timeout = self.fetcher.shared.config.fetch_wait_max + FOLLOWER_TIMEOUT;
        let brokers = &self.fetcher.brokers;
        let is_available = |follower: BrokerId| {
            let sent_at = brokers.get(&follower).and_then(|node| node.in_flight_since);
            cluster.brokers.contains_key(&follower) && sent_at.is_none_or(|at| now < at + timeout)
        };
        self.fetcher.replicas.follower(tp, partition, is_available, now)
    }

    /// Returns the fetch size of each partition on `broker`.
    fn partition_bytes_max(&self, broker: BrokerId) -> i32 {
        let configured = self.fetcher.shared.config.partition_bytes_max;
        let Some(merge_bytes) = self.merge_fetch_bytes else { return configured };
        // A broker exceeds the partition limit for only one partition per fetch, so each larger
        // batch would need its own fetch.
        let batch_bytes = self.fetcher.brokers.get(&broker).map_or(0, |node| node.batch_bytes);
        let merge_limit = merge_bytes.max(batch_bytes.next_power_of_two());
        configured.min(i32::try_from(merge_limit).unwrap_or(i32::MAX))
    }
}

/// Returns how long a partition may be unreadable, or `None` if there is no limit.
fn retry_timeout(state: &State) -> Option<Duration> {
    let timeout = state.retry_timeout?;
    Some(if state.unreachable.is_some() { timeout.min(UNREACHABLE_TIMEOUT) } else { timeout })
}

/// Returns whether the partition only lacks a position, and no attempt to resolve that has failed.
fn is_about_to_start(assigned: &PartitionState) -> bool {
    let has_failed =
        assigned.failed || assigned.resolve_failures > 0 || assigned.missing_since.is_some();
    assigned.pending_seek.is_some() && !assigned.paused && !has_failed
}

/// Returns the offset to fetch from, or `None` if the partition must not be fetched.
fn fetchable_offset(assigned: &PartitionState) -> Option<Offset> {
    if assigned.paused || assigned.failed || assigned.pending_seek.is_some() {
        return None;
    }
    assigned.fetch_offset.filter(|offset| assigned.range_end.is_none_or(|end| *offset < end))
}
