//! The replica fetcher: one task per leader that replicates all partitions which this node follows
//! there.
//!
//! One fetch at a time is delayed at the leader. A partition that is new, or whose backoff has
//! ended, does not wait for it. It is fetched at once over a second connection, which makes the
//! leader release the delayed fetch, so that the next one includes the partition.
//!
//! On a slow disk, the fetches go on during a sync, so that the next sync covers all that has
//! arrived. Each fetch then says where the synced records end, and a report over the second
//! connection says so as soon as a sync is done.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt as _};

use crate::broker::log::{AppendError, Log};
use crate::broker::partition::LeaderCompaction;
use crate::broker::runtime::SHARE_THREAD_AFTER;
use crate::broker::storage::partition::{
    FetcherAction, LeaderFetchResult, Partition, ReplicaFetchError,
};
use crate::broker::storage::partitions::Partitions;
use crate::broker::storage::replication::FetcherInbox;
#[cfg(test)]
use crate::host::simulated::probes::{Branch, PlantedBug};
use crate::host::{self, Instant};
use crate::protocol::api::k01_fetch::{FetchResponse, ResponsePartition};
use crate::protocol::api::k02_list_offsets as k02;
use crate::protocol::codec::Records;
use crate::protocol::error::ErrorCode;
use crate::protocol::records::split_batches;
use crate::types::backoff::{self, Backoff};
use crate::types::{BrokerId, Clock as _, LeaderEpoch, Offset, Tick, WallMs};

use super::Replicator;
use super::session::{FetchLimits, FollowerSession, Key, PartitionFetch};
use super::syncs::Syncs;

const LIST_OFFSETS_VERSION: i16 = 9;
/// The timeout of a fetch that the leader does not delay.
const IMMEDIATE_FETCH_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the report of a corrupt batch may hold up the other partitions. Its response is not
/// needed.
const REPORT_TIMEOUT: Duration = Duration::from_millis(200);
/// How long to wait for a released fetch to return before releasing it again.
const RELEASE_RETRY_MS: u64 = 20;
/// How many new partitions are fetched again while the waiting fetch has not returned.
const REPEATED_PARTITIONS_MAX: usize = 256;
/// How long one response may spend on starting leader epochs. Each start writes a file, and the
/// leader's other partitions would fall out of the ISR while thousands are written. The remaining
/// records are fetched again.
const NEW_EPOCHS_TIME_MAX: Duration = Duration::from_millis(100);
/// How much longer than two commits of the journal a partition's sync may hold up the others.
const SLOW_SYNC_AFTER: Duration = Duration::from_millis(5);
/// A faster commit of the journal is awaited, because a report would cost more CPU than it saves
/// time.
const OVERLAPPED_COMMIT_MIN: Duration = Duration::from_micros(500);

/// A partition that this fetcher replicates.
struct Followed {
    partition: Arc<Partition>,
    /// The retries since the last success.
    retries: u32,
}

/// What must be checkpointed before the next fetch. Each variant includes the earlier ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CheckpointScope {
    None,
    /// The high watermarks and log start offsets.
    Offsets,
    All,
}

/// The replica fetcher for one leader.
pub(super) struct Fetcher {
    replicator: Arc<Replicator>,
    leader: BrokerId,
    inbox: Arc<FetcherInbox>,
    followed: BTreeMap<Key, Followed>,
    /// The partitions that are backing off or throttled, and until when.
    backoffs: BTreeMap<Key, Tick>,
    /// The next fetch of each partition that is not backing off.
    fetchable: BTreeMap<Key, PartitionFetch>,
    /// The partitions whose entry in `fetchable` may differ from what the leader's session has.
    changed: BTreeSet<Key>,
    session: FollowerSession,
    syncs: Syncs,
}

impl Fetcher {
    pub(super) fn new(
        replicator: Arc<Replicator>,
        leader: BrokerId,
        inbox: Arc<FetcherInbox>,
    ) -> Fetcher {
        Fetcher {
            replicator,
            leader,
            inbox,
            followed: BTreeMap::new(),
            backoffs: BTreeMap::new(),
            fetchable: BTreeMap::new(),
            changed: BTreeSet::new(),
            session: FollowerSession::default(),
            syncs: Syncs::default(),
        }
    }

    /// Replicates until dropped.
    pub(super) async fn run(mut self) {
        let mut retries: u32 = 0;
        loop {
            self.refresh();
            let synced = self.syncs.take_ended();
            self.changed.extend(synced);
            self.flush().await;
            if self.fetchable.is_empty() {
                // The leader evicts the abandoned session eventually.
                self.session.restart();
                self.changed.clear();
                wait(&self.inbox, &self.replicator, self.next_backoff_end()).await;
                continue;
            }
            if self.fetch().await {
                retries = 0;
                continue;
            }

            // The leader may be down or shutting down. Refresh all partitions, because they may get
            // another leader at any moment.
            let followed: Vec<Key> = self.followed.keys().copied().collect();
            for key in followed {
                self.refresh_partition(key);
            }
            let delay = self.backoff().delay(retries);
            retries = retries.saturating_add(1);
            let until = self.replicator.clock.tick().plus(delay);
            self.session.restart();
            wait(&self.inbox, &self.replicator, Some(until)).await;
        }
    }

    fn backoff(&self) -> Backoff {
        let first = backoff::INTER_BROKER.first;
        let max = Duration::from_millis(self.replicator.metadata.config().replica_fetch_backoff_ms);
        Backoff { first, max: max.max(first) }
    }

    fn limits(&self, wait_ms: i32) -> FetchLimits {
        let settings = self.replicator.metadata.config();
        FetchLimits {
            me: self.replicator.metadata.node_id(),
            broker_epoch: self.replicator.controller.broker_epoch(),
            wait_ms,
            bytes_min: settings.replica_fetch_bytes_min,
            bytes_max: settings.replica_fetch_response_bytes_max,
            partition_bytes_max: settings.replica_fetch_bytes_max,
        }
    }

    fn next_backoff_end(&self) -> Option<Tick> {
        self.backoffs.values().copied().min()
    }

    /// Processes the inbox and ends expired backoffs. Returns the partitions that have become
    /// fetchable.
    fn refresh(&mut self) -> BTreeSet<Key> {
        let now = self.replicator.clock.tick();
        let mut fresh = BTreeSet::new();
        for partition in self.inbox.take() {
            let key = (partition.topic_id(), partition.tp().partition);
            self.followed.insert(key, Followed { partition, retries: 0 });
            fresh.insert(key);
        }
        fresh.extend(self.backoffs.iter().filter(|(_, until)| **until <= now).map(|(key, _)| *key));
        for key in &fresh {
            self.refresh_partition(*key);
        }
        self.apply_throttle(now);
        fresh.retain(|key| self.fetchable.contains_key(key));
        fresh
    }

    /// Pauses throttled partitions while this node is over `follower.replication.throttled.rate`.
    fn apply_throttle(&mut self, now: Tick) {
        let Some(rate) = self.replicator.metadata.config().follower_throttle_rate else { return };
        let Some(until) = self.replicator.partitions.replication().taken.pause(now, rate) else {
            return;
        };
        let me = self.replicator.metadata.node_id();
        for (key, followed) in &self.followed {
            if self.fetchable.contains_key(key) && followed.partition.is_throttled(me, me) {
                self.fetchable.remove(key);
                self.changed.insert(*key);
                self.backoffs.insert(*key, until);
            }
        }
    }

    /// Charges the fetched bytes to the throttle, if the partition is throttled.
    fn charge_throttle(&self, partition: &Partition, result: &ResponsePartition) {
        let Some(rate) = self.replicator.metadata.config().follower_throttle_rate else { return };
        let me = self.replicator.metadata.node_id();
        if let Records::Here(bytes) = &result.records
            && partition.is_throttled(me, me)
        {
            self.replicator.partitions.replication().taken.take(
                self.replicator.clock.tick(),
                rate,
                bytes.len(),
            );
        }
    }

    /// Ends a partition's backoff and computes its next fetch. Drops the partition if it no longer
    /// follows this leader.
    fn refresh_partition(&mut self, key: Key) {
        self.changed.insert(key);
        self.backoffs.remove(&key);
        let Some(followed) = self.followed.get(&key) else { return };
        match followed.partition.next_fetch().filter(|(fetch, _)| fetch.leader == self.leader) {
            Some((position, log_start)) => {
                let compaction = followed.partition.compaction_report();
                let mut fetch =
                    PartitionFetch { position, log_start, synced_end: None, compaction };
                fetch.update_synced_end(&followed.partition);
                self.fetchable.insert(key, fetch);
            }
            None => {
                self.fetchable.remove(&key);
                self.followed.remove(&key);
            }
        }
    }

    /// Suspends a partition with exponential backoff.
    fn back_off(&mut self, key: Key) {
        let now = self.replicator.clock.tick();
        let backoff = self.backoff();
        self.fetchable.remove(&key);
        self.changed.insert(key);
        if let Some(followed) = self.followed.get_mut(&key) {
            self.backoffs.insert(key, now.plus(backoff.delay(followed.retries)));
            followed.retries = followed.retries.saturating_add(1);
        }
    }

    /// Waits for the syncs and flushes that the fetched records need, or watches the syncs. Call it
    /// before each fetch.
    ///
    /// A partition that takes much longer than a commit of the journal is left out until it is
    /// done, so that it does not delay the others. One that fails backs off.
    async fn flush(&mut self) {
        let now = self.replicator.clock.wall();
        let commit_time = self.replicator.partitions.sync_queue().last_commit_time();
        let may_overlap = self.may_overlap(commit_time);
        let mut started = Vec::new();
        for key in &self.changed {
            let (Some(Followed { partition, .. }), Some(fetch)) =
                (self.followed.get(key), self.fetchable.get_mut(key))
            else {
                continue;
            };
            // First, so that a sync which ends in between is still watched.
            let sync = partition.synced();
            fetch.update_synced_end(partition);
            let due = partition.with_log(|log| log.flush_due(now).then(|| log.end())).flatten();
            let flush = due.map(|end| self.replicator.flushes.begin(partition, end, now));
            // A flush covers all that a sync would.
            if let Some(flush) = flush {
                started.push((*key, flush.succeeds().boxed()));
            } else if let Some(sync) = sync {
                if may_overlap && partition.with_log(Log::may_append_unsynced) == Some(true) {
                    self.syncs.watch(*key, sync);
                } else {
                    started.push((*key, sync.succeeds().boxed()));
                }
            }
        }
        if started.is_empty() {
            return;
        }

        let deadline = tokio::time::Instant::now() + 2 * commit_time + SLOW_SYNC_AFTER;
        for (key, mut durable) in started {
            // Without other partitions there is nothing to fetch meanwhile.
            let ended = if self.fetchable.len() == 1 {
                Ok((&mut durable).await)
            } else {
                tokio::time::timeout_at(deadline, &mut durable).await
            };
            match ended {
                Ok(true) => drop(self.update_synced_end(key)),
                Ok(false) => self.back_off(key),
                Err(_) => self.pause_until(key, durable),
            }
        }
    }

    /// Returns whether to fetch during syncs.
    fn may_overlap(&self, commit_time: Duration) -> bool {
        // A simulated sync takes no time, and both ways must be tested.
        let is_slow = if host::is_simulated() {
            host::random::fraction() < 0.8
        } else {
            commit_time >= OVERLAPPED_COMMIT_MIN
        };
        is_slow && self.replicator.peers.takes_synced_end(self.leader)
    }

    /// Updates a partition's next fetch after a sync, and returns it.
    fn update_synced_end(&mut self, key: Key) -> Option<PartitionFetch> {
        let fetch = self.fetchable.get_mut(&key)?;
        fetch.update_synced_end(&self.followed.get(&key)?.partition);
        Some(*fetch)
    }

    /// Tells the leader of syncs that have ended while a fetch is delayed. If that fails, the next
    /// fetch does it.
    fn report_syncs(&mut self, synced: Vec<Key>) {
        let mut reported = BTreeMap::new();
        for key in synced {
            self.changed.insert(key);
            if self.fetchable.contains_key(&key) {
                self.refresh_partition(key);
            }
            let Some(followed) = self.followed.get(&key) else { continue };
            // A log whose sync has failed would end each wait at once.
            if followed.partition.with_log(Log::is_poisoned) != Some(false) {
                continue;
            }
            if let Some(sync) = followed.partition.synced() {
                self.syncs.watch(key, sync);
            }
            reported.extend(self.update_synced_end(key).map(|fetch| (key, fetch)));
        }
        // A wait of zero would release the delayed fetch.
        let limits = FetchLimits { bytes_min: 0, bytes_max: 0, ..self.limits(1) };
        let request = self.session.sessionless_request(&reported, &limits);
        let replicator = Arc::clone(&self.replicator);
        let leader = self.leader;
        let report = async move {
            let sending = replicator.peers.fetch(leader, &request);
            let _ = tokio::time::timeout(IMMEDIATE_FETCH_TIMEOUT, sending).await;
        };
        self.syncs.set_report(
            self.replicator.partitions.faults().supervisor().spawn("a report of syncs", report),
        );
    }

    /// Leaves a partition out of the fetches until its sync has ended.
    fn pause_until(&mut self, key: Key, durable: BoxFuture<'static, bool>) {
        self.fetchable.remove(&key);
        let Some(Followed { partition, .. }) = self.followed.get(&key) else { return };
        let partition = Arc::clone(partition);
        let inbox = Arc::clone(&self.inbox);
        self.replicator.partitions.faults().supervisor().spawn("a log flush", async move {
            durable.await;
            inbox.push(partition);
        });
    }

    /// Runs one delayed fetch, and fetches new partitions separately while it waits. Returns
    /// `false` if the fetcher should back off.
    async fn fetch(&mut self) -> bool {
        let limits = self.limits(self.replicator.metadata.config().replica_fetch_wait_ms);
        let request = self.session.start_request(&self.fetchable, &self.changed, &limits);
        self.changed.clear();
        let replicator = Arc::clone(&self.replicator);
        let inbox = Arc::clone(&self.inbox);
        let leader = self.leader;
        let mut delayed = pin!(replicator.peers.fetch(leader, &request));
        // `fresh` has the partitions that the delayed fetch lacks. That fetch may reach the leader
        // after the request that should release it, so the release is repeated until it returns.
        let mut fresh = BTreeSet::new();
        let mut repeat_at = None;
        let response = loop {
            let until = [self.next_backoff_end(), repeat_at].into_iter().flatten().min();
            host::select! {
                response = &mut delayed => break response,
                synced = self.syncs.next_report() => self.report_syncs(synced),
                () = wait(&inbox, &replicator, until) => {
                    let refreshed = self.refresh();
                    fresh.extend(refreshed);
                    // An ISR change leaves the fetch as it is. A separate one would only delay
                    // the other partitions.
                    fresh.retain(|key| self.has_unsent_fetch(key));
                    repeat_at = None;
                    if !fresh.is_empty() {
                        // Do not repeat after a timeout. The late response still uses bandwidth,
                        // and more of them would slow the delayed fetch.
                        let is_in_time = self.fetch_fresh(&fresh).await;
                        let now = self.replicator.clock.tick();
                        repeat_at = is_in_time.then(|| now.plus_ms(RELEASE_RETRY_MS));
                        // After a failover, `fresh` has thousands of partitions. Repeat only a few;
                        // the rest can wait for the session's next request.
                        fresh = fresh.into_iter().take(REPEATED_PARTITIONS_MAX).collect();
                    }
                }
            }
        };
        let Ok(response) = response else { return false };
        let was_full = self.session.is_new();
        let is_accepted = self.session.handle_response(&response);
        if !is_accepted {
            // If only the session was lost, retry at once with a full request. If a full request
            // was rejected, back off.
            return !was_full;
        }

        let requested: BTreeMap<Key, PartitionFetch> = keys(&response)
            .into_iter()
            .filter_map(|key| Some((key, *self.session.sent(&key)?)))
            .collect();
        self.handle_response(response, &requested).await;
        true
    }

    /// Returns whether a partition's next fetch differs from the one in the leader's session.
    fn has_unsent_fetch(&self, key: &Key) -> bool {
        #[cfg(test)]
        if PlantedBug::ExtraFetchAfterIsrChange.is_planted() {
            return self.fetchable.contains_key(key);
        }
        // A sync has its own report.
        let apart_from_sync =
            |fetch: &PartitionFetch| PartitionFetch { synced_end: None, ..*fetch };
        let sent = self.session.sent(key).map(apart_from_sync);
        self.fetchable.get(key).is_some_and(|fetch| sent != Some(apart_from_sync(fetch)))
    }

    /// Fetches new partitions outside the session, without a delay and with a small byte limit.
    /// Returns `false` on a timeout.
    async fn fetch_fresh(&mut self, fresh: &BTreeSet<Key>) -> bool {
        #[cfg(test)]
        Branch::FreshPartitionsFetched.reach();
        self.flush().await;
        let requested: BTreeMap<Key, PartitionFetch> =
            fresh.iter().filter_map(|key| Some((*key, *self.fetchable.get(key)?))).collect();
        let limits = self.limits(0);
        let request = self.session.sessionless_request(
            &requested,
            &FetchLimits { bytes_max: limits.bytes_max.min(limits.partition_bytes_max), ..limits },
        );
        // An error can be ignored here, because the delayed fetch fails too.
        let calling = self.replicator.peers.fetch(self.leader, &request);
        let Ok(called) = tokio::time::timeout(IMMEDIATE_FETCH_TIMEOUT, calling).await else {
            return false;
        };
        if let Ok(response) = called {
            self.handle_response(response, &requested).await;
        }
        true
    }

    /// Applies the response of each partition, and then writes the checkpoints that they need.
    async fn handle_response(
        &mut self,
        response: FetchResponse,
        requested: &BTreeMap<Key, PartitionFetch>,
    ) {
        let mut checkpoint = CheckpointScope::None;
        let mut began = Instant::now();
        let mut first_new_epoch = None;
        for topic in response.responses {
            for result in topic.partitions {
                // Appends may create files, and there is one fetcher per leader. Without yielding,
                // they could occupy all workers and starve the heartbeats.
                if began.elapsed() >= SHARE_THREAD_AFTER {
                    tokio::task::yield_now().await;
                    began = Instant::now();
                }

                let Some(key) = key(topic.topic_id, result.partition_index) else { continue };
                let (Some(requested), Some(followed)) =
                    (requested.get(&key), self.followed.get(&key))
                else {
                    continue;
                };

                self.charge_throttle(&followed.partition, &result);
                if let Some(records) = result.records.bytes().filter(|records| !records.is_empty())
                {
                    if starts_epoch(requested, records) {
                        let since = *first_new_epoch.get_or_insert_with(Instant::now);
                        if since.elapsed() >= NEW_EPOCHS_TIME_MAX {
                            continue;
                        }
                    }
                    self.session.mark_served(key);
                }

                let action = self
                    .handle_partition(Arc::clone(&followed.partition), *requested, result)
                    .await;
                let needed = self.handle_action(key, action).await;
                checkpoint = checkpoint.max(needed);
            }
        }

        let partitions = &self.replicator.partitions;
        match checkpoint {
            CheckpointScope::None => (),
            CheckpointScope::Offsets => {
                partitions.checkpoint_offsets().await;
            }
            CheckpointScope::All => {
                partitions.spawn_blocking("a checkpoint", Partitions::checkpoint).await;
            }
        }
    }

    /// Schedules a partition's next fetch after its response was applied, and returns what must be
    /// checkpointed first.
    async fn handle_action(
        &mut self,
        key: Key,
        action: Result<FetcherAction, ReplicaFetchError>,
    ) -> CheckpointScope {
        match action {
            Ok(FetcherAction::Ignored) => self.refresh_partition(key),
            Ok(FetcherAction::Fetch) => self.continue_after_success(key),
            Ok(FetcherAction::CheckpointLogStart) => {
                self.continue_after_success(key);
                return CheckpointScope::Offsets;
            }
            Ok(FetcherAction::CheckpointRecoveryPoint) => {
                self.continue_after_success(key);
                return CheckpointScope::All;
            }
            Err(ReplicaFetchError::Append(
                AppendError::Damaged(_) | AppendError::NotNext { .. },
            )) => {
                if let Some(followed) = self.followed.get(&key) {
                    self.report_corrupt_batch(&followed.partition).await;
                }
                self.back_off(key);
            }
            // Retry a failed append or truncation later, when the disk may have space again.
            Ok(FetcherAction::BackOff | FetcherAction::ListOffsets)
            | Err(ReplicaFetchError::Append(_)) => {
                self.back_off(key);
            }
            Err(ReplicaFetchError::Truncate(_)) => {
                self.back_off(key);
                // The truncation may have been partly done.
                return CheckpointScope::All;
            }
            Err(ReplicaFetchError::Gone) => {
                self.followed.remove(&key);
                self.fetchable.remove(&key);
                self.changed.insert(key);
            }
        }
        CheckpointScope::None
    }

    /// Resets a partition's exponential backoff and computes its next fetch.
    fn continue_after_success(&mut self, key: Key) {
        if let Some(followed) = self.followed.get_mut(&key) {
            followed.retries = 0;
        }
        self.refresh_partition(key);
    }

    /// Makes the leader verify the next batch, and repair it if the damage is in its log.
    async fn report_corrupt_batch(&self, partition: &Partition) {
        let Some(end) = partition.with_log(Log::end) else { return };
        let read = self.replicator.read_from_peer(partition, self.leader, end);
        let _ = tokio::time::timeout(REPORT_TIMEOUT, read).await;
    }

    /// Applies one partition's response. If the fetch offset was out of range, also looks up and
    /// applies the leader's offset range.
    async fn handle_partition(
        &self,
        partition: Arc<Partition>,
        requested: PartitionFetch,
        result: ResponsePartition,
    ) -> Result<FetcherAction, ReplicaFetchError> {
        let action = apply_response(&self.replicator, partition.clone(), requested, result).await?;
        if action != FetcherAction::ListOffsets {
            return Ok(action);
        }
        let Some((start, end)) = self.leader_offset_range(&partition, &requested).await else {
            return Ok(FetcherAction::BackOff);
        };
        let replicator = Arc::clone(&self.replicator);
        let truncate = move |_: &Partitions| {
            partition.apply_fetch_response(
                &requested.position,
                LeaderFetchResult::Range { start, end },
                replicator.clock.tick(),
                replicator.clock.wall(),
            )
        };
        self.replicator
            .partitions
            .spawn_blocking("a log truncation", truncate)
            .await
            .unwrap_or(Ok(FetcherAction::BackOff))
    }

    /// Returns the leader's log start and end offsets, using ListOffsets.
    async fn leader_offset_range(
        &self,
        partition: &Partition,
        requested: &PartitionFetch,
    ) -> Option<(Offset, Offset)> {
        let mut found = [None; 2];
        for (slot, timestamp) in found.iter_mut().zip([-2, -1]) {
            let query = k02::RequestPartition {
                partition_index: partition.tp().partition.get(),
                current_leader_epoch: requested.position.leader_epoch.get(),
                timestamp,
            };
            let topic = k02::RequestTopic {
                name: partition.tp().topic.to_string(),
                partitions: vec![query],
            };
            let request = k02::ListOffsetsRequest {
                replica_id: self.replicator.metadata.node_id().get(),
                topics: vec![topic],
                ..Default::default()
            };
            let response = self
                .replicator
                .peers
                .call_replica(self.leader, LIST_OFFSETS_VERSION, &request)
                .await
                .ok()?;
            let result = response.topics.into_iter().next()?.partitions.into_iter().next()?;
            if result.error_code == ErrorCode::None.code() {
                *slot = Offset::new(result.offset);
            }
        }
        let [start, end] = found;
        Some((start?, end?))
    }
}

impl PartitionFetch {
    fn update_synced_end(&mut self, partition: &Partition) {
        self.synced_end = partition.unsynced_from().filter(|end| *end < self.position.from);
        #[cfg(test)]
        if PlantedBug::FetchedReportedAsSynced.is_planted() {
            self.synced_end = None;
        }
    }
}

/// Waits for a change in the inbox, or until `until`.
async fn wait(inbox: &FetcherInbox, replicator: &Replicator, until: Option<Tick>) {
    match until {
        None => inbox.wake.notified().await,
        Some(until) => {
            let timeout = Duration::from_millis(until.ms_since(replicator.clock.tick()));
            let _ = tokio::time::timeout(timeout, inbox.wake.notified()).await;
        }
    }
}

/// Returns whether appending the fetched records would start a leader epoch in the log.
fn starts_epoch(requested: &PartitionFetch, records: &[u8]) -> bool {
    let latest = requested.position.last_epoch;
    latest < Some(requested.position.leader_epoch)
        && split_batches(records)
            .flatten()
            .any(|batch| LeaderEpoch::new(batch.header().leader_epoch) > latest)
}

fn key(topic: crate::types::TopicId, index: i32) -> Option<Key> {
    Some((topic, crate::types::PartitionIndex::new(index)?))
}

fn keys(response: &FetchResponse) -> Vec<Key> {
    let of_topic = |topic: &crate::protocol::api::k01_fetch::ResponseTopic| {
        topic
            .partitions
            .iter()
            .filter_map(|result| key(topic.topic_id, result.partition_index))
            .collect::<Vec<_>>()
    };
    response.responses.iter().flat_map(of_topic).collect()
}

/// Applies one partition's response. Records are appended inline, as a producer's are. A truncation
/// and the start of a leader epoch write other files too, so they run on a blocking thread.
async fn apply_response(
    replicator: &Arc<Replicator>,
    partition: Arc<Partition>,
    requested: PartitionFetch,
    result: ResponsePartition,
) -> Result<FetcherAction, ReplicaFetchError> {
    let tick = replicator.clock.tick();
    let wall = replicator.clock.wall();
    let diverging = &result.diverging_epoch;
    if result.error_code == ErrorCode::None.code()
        && let Some(end) = Offset::new(diverging.end_offset)
    {
        let log_start = Offset::new(result.log_start_offset).unwrap_or_default();
        let outcome = LeaderFetchResult::Diverging {
            epoch: LeaderEpoch::new(diverging.epoch),
            end,
            log_start,
        };
        #[cfg(test)]
        Branch::FollowerTruncated.reach();
        let truncate = move |_: &Partitions| {
            partition.apply_fetch_response(&requested.position, outcome, tick, wall)
        };
        return replicator
            .partitions
            .spawn_blocking("a log truncation", truncate)
            .await
            .unwrap_or(Ok(FetcherAction::BackOff));
    }

    if result.records.bytes().is_some_and(|records| starts_epoch(&requested, records)) {
        let append =
            move |_: &Partitions| apply_records(&partition, &requested, &result, tick, wall);
        return replicator
            .partitions
            .spawn_blocking("the start of a leader epoch", append)
            .await
            .unwrap_or(Ok(FetcherAction::BackOff));
    }
    apply_records(&partition, &requested, &result, tick, wall)
}

/// Applies a response that needs no truncation.
fn apply_records(
    partition: &Arc<Partition>,
    requested: &PartitionFetch,
    result: &ResponsePartition,
    tick: Tick,
    wall: WallMs,
) -> Result<FetcherAction, ReplicaFetchError> {
    let none = bytes::Bytes::new();
    let outcome = match ErrorCode::from(result.error_code) {
        ErrorCode::None => match (
            Offset::new(result.high_watermark),
            Offset::new(result.log_start_offset),
            &result.records,
        ) {
            (Some(high_watermark), Some(log_start), records) => {
                let batches: &[u8] = match records {
                    Records::Here(bytes) => bytes,
                    Records::Null | Records::Elsewhere { .. } => &none,
                };
                LeaderFetchResult::Records { batches, high_watermark, log_start }
            }
            (None, _, _) | (_, None, _) => LeaderFetchResult::Failed,
        },
        ErrorCode::OffsetOutOfRange => LeaderFetchResult::OutOfRange,
        ErrorCode::NotLeaderOrFollower
        | ErrorCode::FencedLeaderEpoch
        | ErrorCode::UnknownLeaderEpoch => LeaderFetchResult::NotNow,
        _ => LeaderFetchResult::Failed,
    };
    partition.handle_fetch_response(
        &requested.position,
        outcome,
        LeaderCompaction::decode(&result.snapshot_id),
        tick,
        wall,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::Server;
    use crate::broker::log::{LogConfig, ValidBatch};
    use crate::broker::replica::{Acks, Assignment};
    use crate::broker::storage::TRANSACTIONS_TOPIC;
    use crate::protocol::records::{BatchBuilder, BatchOptions};

    /// The next fetch acknowledges the records. Without the flush, a power failure of all nodes
    /// would lose acknowledged records.
    #[tokio::test]
    async fn records_are_flushed_before_the_next_fetch() {
        let dir = tempfile::tempdir().expect("a directory");
        let server = Server::alone(dir.path()).await;
        let node = Arc::clone(server.node());
        let leader = BrokerId::new(7).expect("not negative");
        let _ = node.controller_client.create_on_demand(&[TRANSACTIONS_TOPIC]).await;
        let partition = node
            .txn_service
            .runtime
            .local_partition(TRANSACTIONS_TOPIC, "t")
            .expect("this node is the leader");
        let mut config = partition.with_log(|log| LogConfig::clone(log.config())).expect("is open");
        config.topic.flush_messages = Some(1);
        let (tick, wall) = (node.clock.tick(), node.clock.wall());
        partition.configure(tick, &Arc::new(config));
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(0, None, Some(b"v"), &[]).expect("fits");
        let batch = ValidBatch::trusted(builder.finish().into()).expect("a batch");
        let epoch = partition.append(&batch, Acks::Leader, tick, wall).expect("appends").epoch;
        let replicas = std::collections::BTreeSet::from([node.id(), leader]);
        let assignment = Assignment {
            removing: [].into(),
            leader: Some(leader),
            leader_epoch: epoch.next(),
            partition_epoch: 9,
            replication_factor: replicas.len(),
            isr: replicas.clone(),
            replicas,
            eligible: BTreeMap::new(),
        };
        partition.assigned(tick, assignment);
        let inbox = Arc::new(FetcherInbox::default());
        inbox.push(Arc::clone(&partition));
        let mut fetcher =
            Fetcher::new(crate::broker::server::wiring::replicator(&node), leader, inbox);
        assert_eq!(fetcher.refresh().len(), 1);
        fetcher.flush().await;
        assert_eq!(partition.with_log(|log| log.recovery_point().get()), Some(1));
        assert_eq!(fetcher.fetchable.len(), 1);
        server.stop().await.expect("stops");
    }
}
