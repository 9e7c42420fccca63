//! The consumer's background task, which resolves positions and prefetches records from leaders and
//! preferred replicas.
//!
//! Each broker has at most one fetch in flight. The next one is sent while the caller processes the
//! last response, unless the prefetch queue has reached `queued.max.messages.kbytes`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;

use super::epochs::EpochHistory;
use super::fetch_session::{FetchParams, FetchSession, SessionRequest};
use super::fetched::{AbortedRange, PartitionOffsets};
use super::preferred_replica::PreferredReplicas;
use super::rate_limit::{ROUND_MIN, RateLimiter};
use super::resolve::{Resolutions, ResolvedOffset, before_now, resolve};
use super::state::{Shared, State};
use super::{Fetched, Position, millis};
use crate::client::error::is_retriable;
use crate::client::{Client, ClientError, ConnectionClass, ConsumerConfig, OffsetReset, Topics};
use crate::host::{self, Instant, JoinSet};
use crate::protocol::api::k01_fetch::{
    FetchRequest, FetchResponse, ResponseCurrentLeader, ResponsePartition,
};
use crate::protocol::error::ErrorCode;
use crate::protocol::records::{BatchView, split_batches};
use crate::types::backoff::{self, Backoff};
use crate::types::{
    BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicName, TopicPartition, Uuid, join_host_port,
    limits,
};

/// How long a partition waits for a topic that is missing from the metadata.
const MISSING_TOPIC_TIMEOUT: Duration = Duration::from_secs(5);

/// How long fetches to other brokers avoid waiting while a leader's first response, which names the
/// preferred replicas, is outstanding.
const REDIRECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The timeout of the first attempt to resolve positions. Partitions whose leader responded can
/// then start. The others are retried with a doubled timeout, because a leader may be distant or
/// have a large log to search.
const FIRST_RESOLVE_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Fetcher {
    client: Client,
    shared: Arc<Shared>,
    brokers: BTreeMap<BrokerId, BrokerState>,
    replicas: PreferredReplicas,
    tasks: JoinSet<TaskResult>,
    needs_refresh: bool,
    is_refreshing: bool,
}

#[derive(Default)]
struct BrokerState {
    session: FetchSession,
    /// When the fetch in flight was sent.
    in_flight_since: Option<Instant>,
    has_responded: bool,
    failures: u32,
    backoff_until: Option<Instant>,
    /// Limits the rate of fetches that return no records.
    limiter: RateLimiter,
    /// The size of the largest first batch in the last response that had records.
    batch_bytes: usize,
}

/// One partition's part of a fetch request.
#[derive(Clone, Copy, Debug)]
struct PartitionFetch {
    token: u64,
    params: FetchParams,
    /// Whether it is the first fetch since a pause.
    is_first_since_pause: bool,
    is_follower: bool,
}

/// The partitions of one fetch request, sorted.
type Fetches = Vec<(TopicPartition, PartitionFetch)>;

/// Whether and how fetches may be sent now.
struct FetchMode {
    /// Whether the prefetch queue is full, so that nothing is fetched.
    is_full: bool,
    /// Whether a fetch may wait at the broker.
    may_wait: bool,
}

/// The batches of a partition's response, up to the first corrupt one.
struct ValidBatches {
    bytes_len: usize,
    /// The next fetch offset.
    next: Offset,
    /// The leader epoch of the last fetched record.
    last_epoch: Option<LeaderEpoch>,
    /// Why the batch after them is corrupt, if there is one.
    corruption: Option<String>,
}

enum TaskResult {
    Refreshed(Result<(), ClientError>),
    Resolved(Resolutions),
    Fetched { broker: BrokerId, fetches: Fetches, response: Result<FetchResponse, ClientError> },
}

impl Fetcher {
    pub(super) fn new(client: Client, shared: Arc<Shared>) -> Fetcher {
        Fetcher {
            client,
            shared,
            brokers: BTreeMap::new(),
            replicas: PreferredReplicas::default(),
            tasks: JoinSet::new(),
            needs_refresh: false,
            is_refreshing: false,
        }
    }

    /// Runs until its task is aborted.
    pub(super) async fn run(mut self) {
        let shared = Arc::clone(&self.shared);
        let mut refreshed = Instant::now();
        loop {
            let now = Instant::now();
            let age_max = self.replicas.metadata_age_max(self.client.config().metadata_age_max);
            if now >= refreshed + age_max {
                self.needs_refresh = true;
                refreshed = now;
                self.replicas.expire(now);
            }
            self.resolve_positions(now);
            let wake_at = self.send_fetches(now).min(refreshed + age_max);
            let in_flight =
                self.brokers.iter().map(|(id, node)| Some((node.in_flight_since?, *id)));
            shared.state().oldest_fetch = in_flight.flatten().min();
            self.refresh();
            host::select! {
                () = shared.wake_fetcher.notified() => (),
                Some(result) = self.tasks.join_next() => {
                    if let Ok(result) = result {
                        self.on_task_result(result);
                    }
                }
                () = tokio::time::sleep_until(host::to_deadline(wake_at)) => (),
            }
        }
    }

    /// Starts resolving the positions that are due.
    fn resolve_positions(&mut self, now: Instant) {
        let mut state = self.shared.state();
        if state.is_rebalancing() {
            return;
        }

        // Partitions are grouped by their number of failures, so that a new one does not share the
        // long timeout of a failing one.
        let mut seeks: BTreeMap<u32, Vec<(TopicPartition, u64, Position)>> = BTreeMap::new();
        for (tp, assigned) in &mut state.partitions {
            let is_due = assigned.backoff_until.is_none_or(|at| now >= at);
            if let Some(position) = assigned.pending_seek
                && is_due
                && !assigned.is_resolving
                && !assigned.failed
            {
                assigned.is_resolving = true;
                seeks.entry(assigned.resolve_failures).or_default().push((
                    tp.clone(),
                    assigned.token,
                    position,
                ));
            }
        }
        drop(state);

        for (failures, seeks) in seeks {
            let max = self.client.config().request_timeout;
            let timeout = Backoff { first: FIRST_RESOLVE_TIMEOUT, max }.delay(failures);
            let client = self.client.clone();
            let shared = Arc::clone(&self.shared);
            let task = async move {
                let resolved = resolve(&client, &shared, timeout, seeks).await;
                TaskResult::Resolved(resolved)
            };
            self.tasks.spawn(task.boxed());
        }
    }

    /// Sends a fetch to each broker that has none in flight. Returns when to call this again.
    fn send_fetches(&mut self, now: Instant) -> Instant {
        let mut wake_at = now + Duration::from_secs(1);
        let (fetches, FetchMode { is_full, may_wait }) = self.plan_fetches(now, &mut wake_at);

        // A leader may be about to redirect partitions to another broker, where they would queue
        // behind a waiting fetch.
        let is_new = |broker| self.brokers.get(broker).is_none_or(|node| !node.has_responded);
        let may_redirect = |node: &BrokerState| {
            !node.has_responded
                && node.in_flight_since.is_some_and(|at| now < at + REDIRECT_TIMEOUT)
        };
        let may_wait = may_wait
            && (self.client.config().rack.is_empty()
                || !fetches.keys().any(is_new) && !self.brokers.values().any(may_redirect));

        // The session of a broker with no partitions left stays open until the broker evicts it.
        for (broker, partitions) in fetches {
            let node = self.brokers.entry(broker).or_default();
            if let Some(at) = node.backoff_until.filter(|at| now < *at) {
                wake_at = wake_at.min(at);
                continue;
            }
            if is_full {
                continue;
            }

            node.in_flight_since = Some(now);
            let session =
                node.session.next_request(partitions.iter().map(|(tp, fetch)| (tp, &fetch.params)));
            let max_version = if session.by_id { i16::MAX } else { 12 };
            let mut request = request(&self.shared.config, session);
            request.rack_id = self.replicas.rack(&self.client.config().rack, now).to_owned();
            if !may_wait {
                request.max_wait_ms = 0;
            }
            let client = self.client.clone();
            let task = async move {
                let response = send_fetch(&client, broker, max_version, &request).await;
                TaskResult::Fetched { broker, response, fetches: partitions }
            };
            self.tasks.spawn(task.boxed());
        }
        wake_at
    }

    fn refresh(&mut self) {
        if !self.needs_refresh || self.is_refreshing {
            return;
        }
        self.needs_refresh = false;
        self.is_refreshing = true;
        let mut names: Vec<TopicName> =
            self.shared.state().partitions.keys().map(|tp| tp.topic.clone()).collect();
        names.dedup();
        let client = self.client.clone();
        let wait = client.config().retry_delay();
        self.tasks.spawn(
            async move {
                let response = client.refresh_metadata(Topics::Named(&names), false).await;
                // The delay keeps a persistent failure from causing a tight loop.
                tokio::time::sleep(wait).await;
                TaskResult::Refreshed(response.map(|_| ()))
            }
            .boxed(),
        );
    }

    fn on_task_result(&mut self, result: TaskResult) {
        match result {
            TaskResult::Refreshed(response) => {
                self.is_refreshing = false;
                if let Err(error) = self.client.check_cluster() {
                    self.shared.fail(error);
                }
                self.shared.state().unreachable = match response {
                    Err(ClientError::NoBroker { tried }) => Some(tried),
                    Ok(()) | Err(_) => None,
                };
            }
            TaskResult::Resolved(resolved) => {
                for (tp, token, position) in resolved {
                    self.on_resolved(&tp, token, position);
                }
            }
            TaskResult::Fetched { broker, fetches, response } => {
                // Fetches can resume without another metadata refresh.
                if response.is_ok() {
                    self.shared.state().unreachable = None;
                }
                self.on_fetched(broker, fetches, response)
            }
        }
    }

    fn on_resolved(
        &mut self,
        tp: &TopicPartition,
        token: u64,
        position: Result<ResolvedOffset, ClientError>,
    ) {
        let now = Instant::now();
        let mut state = self.shared.state();
        let retries_forever = state.retry_timeout.is_none();
        let Some(assigned) = state.current(tp, token) else { return };
        assigned.is_resolving = false;
        match position {
            Ok((offset, epoch)) => {
                assigned.pending_seek = None;
                assigned.resolve_failures = 0;
                // The epoch of the previous position does not apply to the new one.
                assigned.last_epoch = epoch;
                match assigned.fetch_offset.replace(offset) {
                    // The jump is queued behind the prefetched records, and moves the caller's
                    // position when it is delivered.
                    Some(from) => state.queue(token, Fetched::jump(tp.clone(), from, offset)),
                    None => {
                        assigned.position = Some(offset);
                        assigned.epochs =
                            EpochHistory::starting_at(Position::resumed(offset, epoch));
                    }
                }
                drop(state);
                // The caller may be waiting for the position.
                self.shared.wake_caller.notify_one();
            }
            // The leader is missing, unresponsive or failing. Other partitions are fetched until
            // the next attempt.
            Err(error)
                if (error.is_retriable() || error.code().is_some_and(is_transient))
                    && (retries_forever || !matches!(error, ClientError::NoBroker { .. })) =>
            {
                assigned.resolve_failures = assigned.resolve_failures.saturating_add(1);
                assigned.backoff_until = Some(now + self.client.config().retry_delay());
                assigned.record_failure(error);
                drop(state);
                // The broker that named this leader may have stale metadata.
                self.client.rotate_brokers();
            }
            // A group can assign new partitions before every broker knows them.
            Err(
                error @ (ClientError::UnknownTopic { .. } | ClientError::UnknownPartition { .. }),
            ) => {
                let missing_since = *assigned.missing_since.get_or_insert(now);
                if now.duration_since(missing_since) < MISSING_TOPIC_TIMEOUT {
                    assigned.backoff_until = Some(now + self.client.config().retry_delay());
                } else {
                    drop(state);
                    self.shared.fail_partition(tp, token, error);
                }
            }
            Err(error) => {
                drop(state);
                self.shared.fail_partition(tp, token, error);
            }
        }
    }

    fn on_fetched(
        &mut self,
        broker: BrokerId,
        fetches: impl IntoIterator<Item = (TopicPartition, PartitionFetch)>,
        response: Result<FetchResponse, ClientError>,
    ) {
        let fetches = Vec::from_iter(fetches);
        let node = self.brokers.entry(broker).or_default();
        node.in_flight_since = None;
        node.has_responded = true;
        let response = match response {
            Ok(response) => response,
            Err(error) => {
                self.on_fetch_failed(broker, fetches, &error, false);
                return;
            }
        };

        let code = ErrorCode::from(response.error_code);
        let is_valid = node.session.on_response(code, response.session_id);
        if !is_valid {
            // A first session error is routine and is retried immediately. Any repeated error
            // causes a backoff.
            let is_routine = node.failures == 0 && is_session_error(code);
            let error = ClientError::broker("Fetch", code, None);
            self.on_fetch_failed(broker, fetches, &error, is_routine);
            return;
        }
        node.failures = 0;
        self.on_fetch_response(broker, &fetches, response);
    }

    /// Handles a fetch that got no response, or a top-level error. A routine error causes no
    /// backoff.
    fn on_fetch_failed(
        &mut self,
        broker: BrokerId,
        mut fetches: Fetches,
        error: &ClientError,
        is_routine: bool,
    ) {
        let node = self.brokers.entry(broker).or_default();
        if matches!(error, ClientError::Timeout { .. }) {
            self.client.mark_unresponsive(broker);
        }
        if error.code().is_none() {
            node.session.restart();
        }

        let failures = node.failures;
        node.failures = failures.saturating_add(1);
        if is_routine {
            node.backoff_until = None;
            return;
        }
        let config = self.client.config();
        let wait = config.retry_policy().jittered(failures);
        node.backoff_until = Some(Instant::now() + wait);
        self.needs_refresh = true;

        for (tp, _) in fetches.extract_if(.., |(_, fetch)| fetch.is_follower) {
            self.replicas.fall_back(&tp, Instant::now());
        }
        // A retry cannot fix these.
        if matches!(error, ClientError::Login { .. } | ClientError::Unsupported { .. }) {
            for (tp, fetch) in &fetches {
                self.shared.fail_partition(tp, fetch.token, error.duplicate());
            }
        } else {
            let mut state = self.shared.state();
            for (tp, fetch) in &fetches {
                state.on_fetch_result(tp, fetch.token, Err(error.duplicate()));
            }
        }
    }

    /// Handles each partition of a response without a top-level error, and schedules the broker's
    /// next fetch.
    fn on_fetch_response(
        &mut self,
        broker: BrokerId,
        fetches: &[(TopicPartition, PartitionFetch)],
        response: FetchResponse,
    ) {
        let names = topic_names(fetches);
        let endpoints: Vec<(i32, String)> = response
            .node_endpoints
            .iter()
            .map(|node| (node.node_id, join_host_port(&node.host, node.port)))
            .collect();

        let mut included = BTreeSet::new();
        let mut has_advanced = false;
        let mut batch_bytes = 0;
        for topic in response.responses {
            let name = if topic.topic.is_empty() {
                names.get(&topic.topic_id).cloned()
            } else {
                TopicName::new(&topic.topic).ok()
            };
            let Some(name) = name else { continue };
            for partition in topic.partitions {
                let Some(index) = PartitionIndex::new(partition.partition_index) else { continue };
                let tp = TopicPartition { topic: name.clone(), partition: index };
                let Ok(at) = fetches.binary_search_by(|(other, _)| other.cmp(&tp)) else {
                    continue;
                };
                let (_, fetch) = fetches[at];
                included.insert(at);
                if let Some(records) = partition.records.bytes()
                    && !records.is_empty()
                {
                    let first_bytes =
                        BatchView::first(records).map_or(0, |batch| batch.bytes().len());
                    batch_bytes = batch_bytes.max(first_bytes);
                    self.brokers.entry(broker).or_default().session.served(&tp);
                }
                let has_records = self.on_partition(tp, fetch, partition, &endpoints);
                has_advanced |= has_records;
            }
        }

        let mut state = self.shared.state();
        if response.session_id != 0 {
            record_omitted(&mut state, fetches, &included);
        }
        self.record_resumed(&mut state, fetches);
        drop(state);

        let node = self.brokers.entry(broker).or_default();
        if has_advanced {
            node.limiter = RateLimiter::default();
            node.batch_bytes = batch_bytes;
        }
        // A response that the broker delayed for `fetch.max.wait.ms` never counts as fast.
        node.backoff_until =
            node.limiter.next(Instant::now(), ROUND_MIN.min(self.shared.config.fetch_wait_max / 2));
    }

    /// Records that the partitions that were fetched for the first time since a pause have a
    /// current end offset, unless they are paused again.
    fn record_resumed(&self, state: &mut State, fetches: &[(TopicPartition, PartitionFetch)]) {
        for (tp, _) in fetches.iter().filter(|(_, fetch)| fetch.is_first_since_pause) {
            if let Some(assigned) = state.partitions.get_mut(tp) {
                assigned.is_end_stale = assigned.paused;
            }
            state.has_resume_response = state.merge_fetch_bytes.is_some();
            self.shared.wake_caller.notify_one();
        }
    }

    /// Returns whether the partition had new records.
    fn on_partition(
        &mut self,
        tp: TopicPartition,
        fetch: PartitionFetch,
        response: ResponsePartition,
        endpoints: &[(i32, String)],
    ) -> bool {
        let code = ErrorCode::from(response.error_code);
        if fetch.is_follower && (code != ErrorCode::None || response.diverging_epoch.epoch >= 0) {
            self.replicas.fall_back(&tp, Instant::now());
            return false;
        }

        let is_current = self.record_response(&tp, fetch, &response);
        if !is_current {
            return false;
        }

        match code {
            ErrorCode::None if response.diverging_epoch.epoch >= 0 => {
                self.on_diverged(&tp, fetch, response.diverging_epoch.end_offset)
            }
            ErrorCode::None => {
                if let Some(follower) = BrokerId::new(response.preferred_read_replica) {
                    self.replicas.set(tp.clone(), follower, Instant::now());
                }
                return self.on_records(&tp, fetch, response);
            }
            // The cause may be a corrupt epoch, which no checksum covers.
            ErrorCode::OffsetOutOfRange if fetch.params.last_epoch.is_some() => {
                self.retry_without_epoch(&tp, fetch)
            }
            ErrorCode::OffsetOutOfRange => self.on_out_of_range(&tp, fetch),
            // For a producer, this code means corruption in transit. For a fetch, the log itself is
            // corrupt, so a retry cannot help.
            ErrorCode::CorruptMessage => {
                let offset = fetch.params.offset.get();
                let reason = "they are damaged in the broker's log".to_owned();
                let error = ClientError::CorruptRecords { tp: tp.clone(), offset, reason };
                self.shared.fail_partition(&tp, fetch.token, error);
            }
            _ if is_transient(code) => {
                self.on_transient_error(&tp, fetch, &response.current_leader, endpoints)
            }
            _ => {
                let error = ClientError::broker(tp.to_string(), code, None);
                self.shared.fail_partition(&tp, fetch.token, error);
            }
        }
        false
    }

    /// Records the partition's end offset, and whether it was readable. Returns `false`, and
    /// records only the end offset, if the position has changed since the fetch.
    fn record_response(
        &self,
        tp: &TopicPartition,
        fetch: PartitionFetch,
        response: &ResponsePartition,
    ) -> bool {
        let result = match ErrorCode::from(response.error_code) {
            ErrorCode::None => Ok(()),
            ErrorCode::NotLeaderOrFollower | ErrorCode::LeaderNotAvailable => {
                Err(ClientError::NoLeader { tp: tp.clone() })
            }
            code => Err(ClientError::broker(tp.to_string(), code, None)),
        };

        let mut state = self.shared.state();
        let Some(assigned) = state.partitions.get_mut(tp) else { return false };
        let end = partition_offsets(response).end(self.shared.config.isolation);
        // A follower's end offset can lag behind one that was reported earlier.
        assigned.end = if fetch.is_follower { end.max(assigned.end) } else { end.or(assigned.end) };

        // After a leader change, both leaders may have a fetch for the same offset. The first
        // response wins.
        let is_current = assigned.token == fetch.token
            && assigned.pending_seek.is_none()
            && assigned.fetch_offset == Some(fetch.params.offset);
        if is_current {
            state.on_fetch_result(tp, fetch.token, result);
        }
        is_current
    }

    /// Makes the partition's next fetch send the offset alone.
    fn retry_without_epoch(&mut self, tp: &TopicPartition, fetch: PartitionFetch) {
        let mut backoff_until = None;
        // The broker may be a former leader that has not noticed yet, so wait for new metadata.
        if fetch.params.leader_epoch < fetch.params.last_epoch {
            self.needs_refresh = true;
            backoff_until = Some(Instant::now() + backoff::OUTAGE);
        }
        if let Some(assigned) = self.shared.state().partitions.get_mut(tp) {
            assigned.last_epoch = None;
            assigned.backoff_until = backoff_until;
        }
    }

    /// Adopts the leader that the response names (KIP-951) or requests new metadata, and backs off.
    fn on_transient_error(
        &mut self,
        tp: &TopicPartition,
        fetch: PartitionFetch,
        leader: &ResponseCurrentLeader,
        endpoints: &[(i32, String)],
    ) {
        let is_updated =
            self.client.update_leader(tp, leader.leader_id, leader.leader_epoch, endpoints);
        if !is_updated {
            self.needs_refresh = true;
        }
        let wait = self.client.config().retry_delay();
        if let Some(assigned) = self.shared.state().current(tp, fetch.token) {
            assigned.backoff_until = Some(Instant::now() + wait);
        }
    }

    /// Validates and queues the batches. Returns whether any of them advanced the fetch offset.
    fn on_records(
        &mut self,
        tp: &TopicPartition,
        fetch: PartitionFetch,
        response: ResponsePartition,
    ) -> bool {
        let mut records = response.records.bytes().cloned().unwrap_or_default();
        let ValidBatches { bytes_len, next, last_epoch, corruption } =
            self.validate_batches(&records, fetch.params, response.high_watermark);
        if let Some(reason) = corruption {
            if fetch.is_follower {
                self.replicas.fall_back(tp, Instant::now());
            } else if next == fetch.params.offset {
                let error =
                    ClientError::CorruptRecords { tp: tp.clone(), offset: next.get(), reason };
                self.shared.fail_partition(tp, fetch.token, error);
            }
            // The batches before the corruption are valid. The next fetch starts at the corrupt
            // batch, and fails unless the corruption happened in transit.
            records.truncate(bytes_len);
        }
        if next == fetch.params.offset {
            return false;
        }

        let aborted = response.aborted_transactions.iter().flatten();
        let aborted = aborted
            .map(|txn| AbortedRange {
                first_offset: txn.first_offset,
                producer_id: txn.producer_id,
            })
            .collect();
        let mut state = self.shared.state();
        let includes_control = state.includes_control;
        let Some(assigned) = state.current(tp, fetch.token) else { return false };
        assigned.fetch_offset = Some(next);
        assigned.last_epoch = last_epoch;
        let fetched = Fetched {
            tp: tp.clone(),
            records,
            from: fetch.params.offset,
            next,
            aborted,
            isolation: self.shared.config.isolation,
            includes_control,
            partition_offsets: partition_offsets(&response),
        };
        state.queue(fetch.token, fetched);
        drop(state);
        self.shared.wake_caller.notify_one();
        true
    }

    /// Validates the batches in `records`, and stops at the first corrupt one.
    fn validate_batches(
        &self,
        records: &[u8],
        params: FetchParams,
        high_watermark: i64,
    ) -> ValidBatches {
        let mut valid = ValidBatches {
            bytes_len: 0,
            next: params.offset,
            last_epoch: params.last_epoch,
            corruption: None,
        };
        let mut previous_end = Offset::ZERO;
        for batch in split_batches(records) {
            let batch = match batch {
                Ok(batch) => batch,
                Err(error) => return ValidBatches { corruption: Some(error.to_string()), ..valid },
            };

            // No checksum covers the base offset. A wrong one would repeat or skip records.
            let base = batch.header().base_offset;
            // The high watermark may have been read before the newest batch was.
            let is_beyond = valid.next.get() < high_watermark && base > high_watermark;
            if base < previous_end.get() || is_beyond {
                let reason = format!("a batch has unexpected base offset {base}");
                return ValidBatches { corruption: Some(reason), ..valid };
            }
            let end = match self.validated_end(&batch) {
                Ok(end) => end,
                Err(reason) => return ValidBatches { corruption: Some(reason), ..valid },
            };

            previous_end = end;
            valid.bytes_len += batch.bytes().len();
            valid.next = valid.next.max(end);
            valid.last_epoch = LeaderEpoch::new(batch.header().leader_epoch).or(valid.last_epoch);
        }
        valid
    }

    /// Validates a batch and returns its end offset.
    fn validated_end(&self, batch: &BatchView<'_>) -> Result<Offset, String> {
        if self.shared.config.check_crcs {
            batch.check_crc().map_err(|error| error.to_string())?;
        }
        let end = batch
            .header()
            .last_offset()
            .checked_add(1)
            .filter(|end| batch.header().base_offset < *end)
            .and_then(Offset::new);
        end.ok_or_else(|| "a batch has an invalid offset range".to_owned())
    }

    /// Applies `auto.offset.reset` to a position that was deleted or truncated.
    fn on_out_of_range(&self, tp: &TopicPartition, fetch: PartitionFetch) {
        let position = match self.shared.config.offset_reset {
            OffsetReset::Earliest => Position::Earliest,
            OffsetReset::Latest => Position::Latest,
            OffsetReset::ByDuration(age) => Position::AtTime(before_now(age)),
            OffsetReset::None => {
                let error = ClientError::OffsetOutOfRange {
                    tp: tp.clone(),
                    offset: fetch.params.offset.get(),
                };
                self.shared.fail_partition(tp, fetch.token, error);
                return;
            }
        };
        let mut state = self.shared.state();
        // The prefetched records stay valid, so the token does not change.
        let Some(assigned) = state.current(tp, fetch.token) else { return };
        assigned.pending_seek = Some(position);
    }

    /// Handles a leader whose log diverges from the fetched records at `end`.
    fn on_diverged(&self, tp: &TopicPartition, fetch: PartitionFetch, end: i64) {
        let end = Offset::new(end).unwrap_or_default();
        if self.shared.config.offset_reset == OffsetReset::None {
            // `end` belongs to an earlier epoch, which may extend further in the leader's log than
            // in the log that was fetched.
            let offset = fetch.params.offset.get();
            let error = ClientError::Truncated {
                tp: tp.clone(),
                offset,
                end: end.get().min(offset - 1).max(0),
            };
            self.shared.fail_partition(tp, fetch.token, error);
            return;
        }

        let mut state = self.shared.state();
        let Some(assigned) = state.current(tp, fetch.token) else { return };
        assigned.last_epoch = None;
        // The same leader, in the same epoch, has returned this batch again and rejected its epoch
        // again. So the batch's epoch, which no checksum covers, is corrupt.
        let previous = assigned.last_divergence.replace(fetch.params);
        if previous == Some(fetch.params) {
            return;
        }
        assigned.fetch_offset = Some(end.min(fetch.params.offset));
        if end < fetch.params.offset {
            state.queue(fetch.token, Fetched::jump(tp.clone(), fetch.params.offset, end));
            drop(state);
            self.shared.wake_caller.notify_one();
        }
    }
}

async fn send_fetch(
    client: &Client,
    broker: BrokerId,
    max_version: i16,
    request: &FetchRequest,
) -> Result<FetchResponse, ClientError> {
    let connection = client.connection_to(broker, ConnectionClass::Fetch).await?;
    let pending = connection.submit(max_version, request, Vec::new()).await?;
    // The broker may first wait for `fetch.max.wait.ms`.
    let timeout = client.config().request_timeout + client.config().consumer.fetch_wait_max;
    connection.receive(pending.timeout(timeout)).await
}

/// Maps topic ids to names, because a response to a fetch by id has no names.
fn topic_names(fetches: &[(TopicPartition, PartitionFetch)]) -> BTreeMap<Uuid, TopicName> {
    fetches
        .chunk_by(|(_, a), (_, b)| a.params.topic_id == b.params.topic_id)
        .filter_map(<[_]>::first)
        .map(|(tp, fetch)| (fetch.params.topic_id, tp.topic.clone()))
        .collect()
}

/// Records a success for each partition that an incremental response omitted as unchanged.
/// `included` has the indexes of the others.
///
/// Errors are never omitted, so these partitions are readable, even if the metadata had no leader
/// in between.
fn record_omitted(
    state: &mut State,
    fetches: &[(TopicPartition, PartitionFetch)],
    included: &BTreeSet<usize>,
) {
    for (at, (tp, fetch)) in fetches.iter().enumerate() {
        if !included.contains(&at) {
            state.on_fetch_result(tp, fetch.token, Ok(()));
        }
    }
}

fn partition_offsets(response: &ResponsePartition) -> PartitionOffsets {
    PartitionOffsets {
        log_start: Offset::new(response.log_start_offset),
        last_stable: Offset::new(response.last_stable_offset),
        high_watermark: Offset::new(response.high_watermark),
    }
}

fn request(config: &ConsumerConfig, session: SessionRequest) -> FetchRequest {
    FetchRequest {
        max_wait_ms: millis(config.fetch_wait_max),
        min_bytes: config.fetch_bytes_min,
        max_bytes: config
            .fetch_bytes_max
            .min(i32::try_from(limits::FETCH_BYTES_MAX).unwrap_or(i32::MAX)),
        isolation_level: config.isolation.wire(),
        session_id: session.session_id,
        session_epoch: session.session_epoch,
        topics: session.topics,
        forgotten_topics_data: session.forgotten,
        ..FetchRequest::default()
    }
}

fn is_session_error(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::FetchSessionIdNotFound
            | ErrorCode::InvalidFetchSessionEpoch
            | ErrorCode::FetchSessionTopicIdError
    )
}

/// Returns whether a fetch may succeed later. Unlike the producer, the consumer retries
/// UNKNOWN_SERVER_ERROR, which Apache Kafka returns when a single read from tiered storage fails.
fn is_transient(code: ErrorCode) -> bool {
    is_retriable(code) || code == ErrorCode::UnknownServerError
}

mod planner;
#[cfg(test)]
mod tests;
