//! The producer's background task, which sends ready batches to their leaders.
//!
//! The producer id changes only when nothing is in flight and no batch is in doubt. A batch that
//! may have been appended under the old id is therefore never resent under the new one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::FutureExt;

use super::DeliveryReport;
use super::accumulator::{Accumulator, Head};
use super::batch::{Batch, Identity};
use super::send_state::PartitionSendState;
use super::transaction::{Admission, Transactions};
use crate::client::connection::Connection;
use crate::client::{Acks, Client, ClientError, Codec, ConnectionClass, Recipient, Topics, lock};
use crate::host::{self, Instant, JoinSet};
use crate::protocol::api::k00_produce::{
    ProduceRequest, ProduceResponse, RequestPartitionData, RequestTopicData, ZSTD_VERSION,
};
use crate::protocol::api::k22_init_producer_id::InitProducerIdRequest;
use crate::protocol::codec::Records;
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, Sequence, TopicName, TopicPartition, Uuid};

pub(super) type DeliveryCallback = Box<dyn FnMut(&DeliveryReport) + Send>;

/// Without `linger.ms`, how long a batch lingers after its partition's previous batch was sent.
const LINGER: Duration = Duration::from_millis(5);
/// The linger time per active partition, if that sum is longer. A batch costs both sides as much as
/// a hundred small records, and records that are spread over thousands of partitions would
/// otherwise be sent two or three at a time.
const LINGER_PER_PARTITION: Duration = Duration::from_micros(100);
const LINGER_MAX: Duration = Duration::from_millis(100);
/// The limit on the batch bytes of a request; a larger batch is sent alone. A request of this size
/// completes before a slow link or a quota causes a timeout. Hosted brokers also close the
/// connection above 1 MiB, which no other client exceeds by default.
const REQUEST_BYTES: usize = 1_000_000;
/// How long records wait for a topic that is missing from the metadata.
const MISSING_TOPIC_TIMEOUT: Duration = Duration::from_secs(5);
/// How long records wait for a leader before a stall is reported. Most elections finish sooner.
const STALL_THRESHOLD: Duration = Duration::from_secs(5);
/// The maximum metadata age while a partition has no leader. Records without a key avoid that
/// partition, so nothing else may trigger a refresh.
const LEADERLESS_AGE_MAX: Duration = Duration::from_secs(5);

pub(super) struct Sender {
    pub(super) client: Client,
    pub(super) accumulator: Arc<Accumulator>,
    pub(super) on_delivery: DeliveryCallback,
    pub(super) identity: IdentityState,
    pub(super) partitions: BTreeMap<TopicPartition, PartitionSendState>,
    active: BTreeSet<TopicPartition>,
    /// The end of the [`Sender::scan_interval`] that began with the last scan of all active
    /// partitions.
    next_scan: Instant,
    /// Whether something should not wait for `next_scan`, such as a full batch, `send_now` or a
    /// flush.
    is_urgent: bool,
    brokers: BTreeMap<BrokerId, BrokerState>,
    tasks: JoinSet<TaskResult>,
    /// Whether a metadata request is in flight.
    is_refreshing: bool,
    needs_refresh: bool,
    pub(super) requests_in_flight: usize,
    /// The time of the last `send_now`. Batches opened before it do not linger, however long they
    /// are delayed for other reasons.
    send_requested: Option<Instant>,
    /// Supplies the producer id of a transactional producer.
    pub(super) transactions: Option<Arc<Transactions>>,
    pub(super) after_failure: AfterFailure,
    /// Whether a coordinator has issued the producer id. Another one would escape the fencing.
    pub(super) keeps_identity: bool,
}

/// The policy for a partition's later records after one has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AfterFailure {
    /// They are sent as usual.
    Continue,
    /// They fail too.
    Stop,
}

/// The state of the producer id.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum IdentityState {
    /// The producer is not idempotent.
    None,
    /// An id must be requested before anything is sent.
    Needed,
    /// InitProducerId is in flight.
    Requested,
    Valid(Identity),
    /// The id or its epoch is replaced once nothing is in flight and no batch is in doubt.
    Stale(Identity, Renewal),
}

/// How an idempotent producer restarts its sequences. If both ways are due, it takes the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Renewal {
    /// The next epoch of the same id (KIP-360), after a batch has failed in doubt. If that batch
    /// reaches the leader after later records, its old epoch gets it rejected.
    NextEpoch,
    /// A new id, because a broker has lost the state of this one or has rejected it. That does not
    /// fence a late batch of the old id.
    NewId,
}

#[derive(Default)]
struct BrokerState {
    connection: Option<Arc<Connection>>,
    connecting: bool,
    /// The error of the last connection attempt.
    failure: Option<ClientError>,
    in_flight: usize,
    /// The partitions that the last scan skipped because of the in-flight limit, longest waiting
    /// first.
    deferred: VecDeque<TopicPartition>,
    /// The number of the next request, counted over all connections.
    next_sent: u64,
    /// The number of the request whose response must be handled next.
    next_to_handle: u64,
    /// The results of tasks that finished before those of earlier requests, by request number.
    completed: BTreeMap<u64, ProduceResult>,
    last_response: Option<Instant>,
}

impl BrokerState {
    /// Takes the next result in request order, if it has arrived.
    fn take_result(&mut self) -> Option<ProduceResult> {
        let outcome = self.completed.remove(&self.next_to_handle)?;
        self.next_to_handle += 1;
        self.in_flight -= 1;
        if outcome.result.is_ok() {
            self.last_response = Some(Instant::now());
        }
        Some(outcome)
    }
}

/// What one call of [`Sender::dispatch`] collects from the partitions that it visits.
struct Round {
    now: Instant,
    /// Whether a flush is in progress, so that no batch lingers.
    forced: bool,
    in_flight_max: usize,
    wake_at: Instant,
    ready: BTreeMap<BrokerId, ReadyBatches>,
    /// The partitions that must be added to the transaction.
    to_add: BTreeSet<TopicPartition>,
    /// The cause for the first stalled partition.
    stall_cause: Option<ClientError>,
}

/// The batches that a round sends to one broker.
#[derive(Default)]
struct ReadyBatches {
    bytes_len: usize,
    batches: Vec<(TopicPartition, Batch)>,
}

impl Round {
    /// Returns whether a broker with `in_flight` requests can take another batch. The requests that
    /// this round has already filled count too.
    fn has_capacity(&self, broker: BrokerId, in_flight: usize) -> bool {
        let filled = self.ready.get(&broker).map_or(0, |ready| ready.bytes_len / REQUEST_BYTES);
        in_flight + filled < self.in_flight_max
    }
}

/// The result of a Produce request. With `acks=0`, a successful one has no response.
pub(super) struct ProduceResult {
    result: Result<Option<ProduceResponse>, ClientError>,
    batches: Vec<(TopicPartition, Batch)>,
}

/// The result of one of the sender's tasks.
pub(super) enum TaskResult {
    Connected(BrokerId, Result<Arc<Connection>, ClientError>),
    Refreshed,
    ProducerId(Result<Identity, ClientError>),
    /// AddPartitionsToTxn has completed, or the transaction has failed.
    PartitionsAdded,
    /// The request with this number to this broker has completed.
    Produced(BrokerId, u64, ProduceResult),
}

/// Releases all waiters if the runtime shuts down or the delivery callback panics.
impl Drop for Sender {
    fn drop(&mut self) {
        self.accumulator.on_sender_stopped();
        if let Some(transactions) = &self.transactions {
            transactions.finish_adding_partitions();
        }
    }
}

impl Sender {
    pub(super) fn new(
        client: Client,
        accumulator: Arc<Accumulator>,
        on_delivery: DeliveryCallback,
        transactions: Option<Arc<Transactions>>,
    ) -> Sender {
        let new_identity = match &transactions {
            Some(transactions) => transactions.take_new_identity(),
            None => None,
        };
        let identity = match new_identity {
            Some(identity) => IdentityState::Valid(identity),
            None if accumulator.config.is_idempotent() => IdentityState::Needed,
            None => IdentityState::None,
        };
        Sender {
            keeps_identity: transactions.is_some(),
            client,
            accumulator,
            on_delivery,
            identity,
            partitions: BTreeMap::new(),
            active: BTreeSet::new(),
            next_scan: Instant::now(),
            is_urgent: false,
            brokers: BTreeMap::new(),
            tasks: JoinSet::new(),
            is_refreshing: false,
            needs_refresh: false,
            requests_in_flight: 0,
            send_requested: None,
            transactions,
            after_failure: AfterFailure::Continue,
        }
    }

    /// Runs until the producer is closed.
    pub(super) async fn run(mut self) {
        let accumulator = Arc::clone(&self.accumulator);
        let mut refreshed = Instant::now();
        loop {
            // The flag is read first, so that the announcements include every batch pushed before
            // the close.
            let is_closed = accumulator.closed.load(Ordering::Acquire);
            for queue in accumulator.announcements() {
                let tp = queue.tp.clone();
                self.partitions.entry(tp.clone()).or_insert_with(|| PartitionSendState::new(queue));
                self.active.insert(tp);
            }
            if is_closed {
                self.fail_all(&accumulator.close_reason());
                abort_open_transaction(self.transactions.take()).await;
                return;
            }

            let now = Instant::now();
            let age_max = self.client.config().metadata_age_max;
            let age_max = if accumulator.leaderless.load(Ordering::Acquire) {
                age_max.min(LEADERLESS_AGE_MAX)
            } else {
                age_max
            };
            if now >= refreshed + age_max {
                self.needs_refresh = true;
                refreshed = now;
            }

            self.update_identity();
            let wake_at = self.dispatch(now).await.min(refreshed + age_max);
            self.refresh();

            let next_scan = self.next_scan;
            let batch_opened = async {
                wait_until(next_scan).await;
                accumulator.opened.notified().await;
            };
            host::select! {
                () = batch_opened => (),
                () = accumulator.wake.notified() => self.is_urgent = true,
                Some(result) = self.tasks.join_next() => {
                    if let Ok(result) = result {
                        self.on_task_result(result);
                    }
                    while let Some(Ok(result)) = self.tasks.try_join_next() {
                        self.on_task_result(result);
                    }
                }
                () = tokio::time::sleep_until(host::to_deadline(wake_at)) => (),
            }
        }
    }

    /// Boxes the task, so that Tokio's task code is compiled for only one future type.
    fn spawn(&mut self, task: impl Future<Output = TaskResult> + Send + 'static) {
        self.tasks.spawn(task.boxed());
    }

    fn is_settled(&self) -> bool {
        self.requests_in_flight == 0
            && !self.partitions.values().any(PartitionSendState::has_in_doubt)
    }

    fn needs_identity(&self) -> bool {
        match &self.identity {
            IdentityState::Needed => true,
            IdentityState::Stale(..) => self.is_settled(),
            IdentityState::None | IdentityState::Requested | IdentityState::Valid(_) => false,
        }
    }

    /// Requests or adopts a new producer id if one is due.
    fn update_identity(&mut self) {
        if let Some(transactions) = &self.transactions {
            if !self.is_settled() {
                return;
            }
            if let Some(identity) = transactions.take_new_identity() {
                self.adopt_identity(identity);
            }
            return;
        }
        if !self.needs_identity() {
            return;
        }
        if let IdentityState::Stale(identity, Renewal::NextEpoch) = self.identity
            && let Some(epoch) = identity.epoch.checked_add(1).filter(|epoch| *epoch < i16::MAX)
        {
            self.adopt_identity(Identity { epoch, ..identity });
            return;
        }

        self.identity = IdentityState::Requested;
        let client = self.client.clone();
        self.spawn(async move {
            let request = InitProducerIdRequest {
                transaction_timeout_ms: i32::MAX,
                ..InitProducerIdRequest::default()
            };
            let call = client
                .request(Recipient::Any, &request)
                .class(ConnectionClass::Produce)
                .retry(|response| response.error_code);
            let result = call.send().await;
            TaskResult::ProducerId(result.and_then(|response| {
                ClientError::check(|| "InitProducerId".to_owned(), response.error_code, None)?;
                Ok(Identity {
                    id: response.producer_id,
                    epoch: response.producer_epoch,
                    transactional: false,
                })
            }))
        });
    }

    /// Sends the ready batches, and returns when to call this again.
    async fn dispatch(&mut self, now: Instant) -> Instant {
        let forced = self.accumulator.flushing.load(Ordering::Acquire) > 0;
        let is_send_requested = self.accumulator.send_requested.swap(false, Ordering::AcqRel);
        if is_send_requested {
            self.send_requested = Some(Instant::now());
        }

        let mut round = Round {
            now,
            forced,
            in_flight_max: self.in_flight_max(),
            wake_at: now + Duration::from_secs(1),
            ready: BTreeMap::new(),
            to_add: BTreeSet::new(),
            stall_cause: None,
        };
        self.is_urgent |= forced;
        let is_full_scan = self.should_scan(now);
        if is_full_scan {
            for tp in self.start_scan(now) {
                self.visit_partition(tp, &mut round);
            }
        }
        while let Some(tp) = self.take_deferred(&round) {
            self.visit_partition(tp, &mut round);
        }

        let Round { mut wake_at, ready, to_add, stall_cause, .. } = round;
        // Only a full scan has seen every stall and every linger deadline.
        if is_full_scan {
            *lock(&self.accumulator.retry_status.stall_cause) = stall_cause;
            *lock(&self.accumulator.retry_status.missing_topics) = self.missing_topics(now);
        } else {
            wake_at = if self.should_scan(now) { now } else { self.next_scan };
        }
        self.add_partitions(to_add);

        // A partition that sent a batch may have more, so the next round starts immediately.
        if !ready.is_empty() {
            wake_at = now;
        }
        for (broker, ReadyBatches { batches, .. }) in ready {
            self.send(broker, batches).await;
        }
        wake_at
    }

    /// Adds the partition's next batch to the round, or records why it has to wait.
    fn visit_partition(&mut self, tp: TopicPartition, round: &mut Round) {
        let now = round.now;
        self.expire(&tp, now);
        // Race: the partition is empty here, and then the caller ends its transaction, begins the
        // next and pushes a record. That batch was not admitted and would be sent with the old
        // epoch, so it must wait for the next round.
        let has_batches = self.partitions.get(&tp).is_some_and(PartitionSendState::has_batches);
        if has_batches {
            let is_admitted = self.admit(&tp, &mut round.to_add);
            if !is_admitted {
                return;
            }
        }

        let Some(leader) = self.leader_of(&tp, now) else {
            self.on_leaderless(&tp, round);
            return;
        };
        let Some(in_flight) = self.ensure_connected(leader) else {
            self.record_stall(&tp, Some(leader), round);
            return;
        };
        if !round.has_capacity(leader, in_flight) {
            self.brokers.entry(leader).or_default().deferred.push_back(tp);
            return;
        }

        let next = if has_batches {
            self.next_batch(&tp, leader, now, round.forced)
        } else if self.is_partition_idle(&tp) {
            Next::Nothing
        } else {
            Next::Later
        };
        // A full batch that stays queued should not wait for `next_scan`.
        if matches!(next, Next::Send(_) | Next::Later)
            && !self.is_urgent
            && let Some(send_state) = self.partitions.get(&tp)
        {
            self.is_urgent = send_state.queue.has_full_batch();
        }
        match next {
            Next::Send(batch) => {
                let ready = round.ready.entry(leader).or_default();
                ready.bytes_len += batch.bytes.len();
                ready.batches.push((tp, batch));
            }
            Next::At(at) => round.wake_at = round.wake_at.min(at),
            Next::Later if matches!(self.identity, IdentityState::Requested) => {
                self.record_stall(&tp, Some(leader), round);
            }
            Next::Later => (),
            Next::Nothing => {
                self.active.remove(&tp);
            }
        }
    }

    /// Requests new metadata for a partition without a leader, unless it has nothing to send.
    fn on_leaderless(&mut self, tp: &TopicPartition, round: &mut Round) {
        self.record_stall(tp, None, round);
        if self.is_partition_idle(tp) {
            self.active.remove(tp);
            return;
        }
        self.needs_refresh = true;
        round.wake_at = round.wake_at.min(round.now + self.client.config().retry_delay());
    }

    /// Records why the partition has stalled, if it is the round's first that has.
    fn record_stall(&self, tp: &TopicPartition, leader: Option<BrokerId>, round: &mut Round) {
        if round.stall_cause.is_none() {
            round.stall_cause = self.stall_cause(tp, leader, round.now);
        }
    }

    fn is_partition_idle(&self, tp: &TopicPartition) -> bool {
        self.partitions.get(tp).is_none_or(PartitionSendState::is_idle)
    }

    /// Takes the longest waiting deferred partition of the first broker that has one and can take
    /// another batch.
    fn take_deferred(&mut self, round: &Round) -> Option<TopicPartition> {
        for (broker, node) in &mut self.brokers {
            if round.has_capacity(*broker, node.in_flight) && !node.deferred.is_empty() {
                return node.deferred.pop_front();
            }
        }
        None
    }

    fn in_flight_max(&self) -> usize {
        // Without responses, only this limit keeps the batches of a partition in order.
        if self.accumulator.config.acks == Acks::None {
            1
        } else {
            self.accumulator.config.in_flight_max
        }
    }

    /// Returns whether to visit all active partitions, instead of only the deferred ones. With many
    /// partitions, a scan after every response would cost more than the requests do.
    fn should_scan(&self, now: Instant) -> bool {
        let needs_work =
            |node: &BrokerState| node.deferred.is_empty() && node.in_flight < self.in_flight_max();
        now >= self.next_scan || (self.is_urgent && self.brokers.values().any(needs_work))
    }

    /// Returns the active partitions, longest waiting first, because the in-flight limit may not
    /// admit all of them.
    fn start_scan(&mut self, now: Instant) -> Vec<TopicPartition> {
        self.next_scan = now + self.scan_interval();
        self.is_urgent = false;
        for node in self.brokers.values_mut() {
            node.deferred.clear();
        }
        let mut active: Vec<TopicPartition> = self.active.iter().cloned().collect();
        active.sort_by_cached_key(|tp| {
            self.partitions.get(tp).and_then(|send_state| send_state.last_sent)
        });
        active
    }

    /// How long a scan may be postponed. It is zero for up to 50 active partitions, or if
    /// `linger.ms` is set.
    fn scan_interval(&self) -> Duration {
        if self.accumulator.config.linger.is_some() {
            Duration::ZERO
        } else {
            (self.default_linger() - LINGER) / 4
        }
    }

    /// Returns whether the transaction and earlier failures allow sending to a partition. If it
    /// must first be added to the transaction, it is inserted into `to_add`.
    fn admit(&mut self, tp: &TopicPartition, to_add: &mut BTreeSet<TopicPartition>) -> bool {
        let Some(send_state) = self.partitions.get(tp) else { return true };
        let admission = match (send_state.stopped_by(), &self.transactions) {
            (Some(error), _) => Admission::Rejected(error.duplicate()),
            (None, Some(transactions)) => transactions.admit(tp),
            (None, None) => Admission::Allowed,
        };
        match admission {
            Admission::Allowed => return true,
            Admission::Later => (),
            Admission::NeedsAdding => {
                to_add.insert(tp.clone());
            }
            Admission::Rejected(error) if !send_state.is_in_flight() => {
                self.fail_partition(tp, None, &error)
            }
            Admission::Rejected(_) => (),
        }
        false
    }

    fn add_partitions(&mut self, partitions: BTreeSet<TopicPartition>) {
        if partitions.is_empty() {
            return;
        }
        let Some(transactions) = self.transactions.clone() else { return };
        let has_started = transactions.start_adding_partitions();
        if !has_started {
            return;
        }
        self.spawn(async move {
            transactions.add_partitions(partitions).await;
            TaskResult::PartitionsAdded
        });
    }

    fn default_linger(&self) -> Duration {
        (LINGER_PER_PARTITION * u32::try_from(self.active.len()).unwrap_or(u32::MAX))
            .clamp(LINGER, LINGER_MAX)
    }

    fn next_batch(
        &mut self,
        tp: &TopicPartition,
        leader: BrokerId,
        now: Instant,
        forced: bool,
    ) -> Next {
        let (identity, only_in_doubt) = match &self.identity {
            IdentityState::None => (None, false),
            IdentityState::Valid(identity) => (Some(*identity), false),
            IdentityState::Stale(identity, _) => (Some(*identity), true),
            IdentityState::Needed | IdentityState::Requested => return Next::Later,
        };
        let linger = self.accumulator.config.linger;
        let by_default = self.default_linger();
        let Some(send_state) = self.partitions.get_mut(tp) else { return Next::Nothing };
        if !send_state.may_send_to(leader, identity) {
            return Next::Later;
        }
        if let Some(at) = send_state.backoff_until.filter(|at| now < *at) {
            return Next::At(at);
        }

        send_state.unblock(identity);
        if send_state.has_retries_pending() || only_in_doubt {
            let is_blocked = send_state.is_blocked() || only_in_doubt;
            if is_blocked && send_state.is_in_flight() {
                return Next::Later;
            }
            return match send_state.take_retry(is_blocked) {
                Some(batch) => {
                    send_state.on_sent(&batch, leader, now);
                    Next::Send(batch)
                }
                None => Next::Later,
            };
        }

        let last_sent = send_state.last_sent;
        let send_requested = self.send_requested;
        let due_at = |opened: Instant| match (linger, last_sent) {
            _ if forced => now,
            _ if send_requested.is_some_and(|at| opened <= at) => opened,
            (Some(linger), _) => opened + linger,
            (None, Some(last)) => opened.max(last + by_default),
            (None, None) => opened,
        };
        match send_state.queue.head(&self.accumulator, now, due_at) {
            Head::Empty if !send_state.is_in_flight() => Next::Nothing,
            Head::Empty | Head::Compressing => Next::Later,
            // Each scan visits all partitions, so batches that are due at about the same time are
            // sent together.
            Head::Lingers(at) => Next::At(at.max(now + self.scan_interval())),
            Head::Ready(open) => {
                let sequence = send_state.take_sequence(open.builder.records_count());
                let batch = Batch::seal(open, identity, sequence);
                send_state.on_sent(&batch, leader, now);
                Next::Send(batch)
            }
        }
    }

    /// Returns the partition's leader, if known. Fails its batches if the topic was recreated or
    /// has been missing for too long.
    fn leader_of(&mut self, tp: &TopicPartition, now: Instant) -> Option<BrokerId> {
        let cluster = self.client.cluster();
        let topic = cluster.topics.get(&tp.topic);
        let partition = topic.and_then(|topic| topic.partition(tp.partition));
        let leader = partition
            .and_then(|partition| partition.leader)
            .filter(|leader| cluster.brokers.contains_key(leader));
        let send_state = self.partitions.get_mut(tp)?;
        if cluster.is_recreated(&tp.topic, send_state.pinned()) {
            if !send_state.is_in_flight() {
                self.fail_partition(
                    tp,
                    None,
                    &ClientError::UnknownTopic { topic: tp.topic.clone() },
                );
            }
            return None;
        }
        if partition.is_some() {
            send_state.missing_since = None;
            return leader;
        }

        // Later batches wait as long as the first did, because the topic may reappear.
        let missing_since = *send_state.missing_since.get_or_insert(now);
        let waits_since = send_state.oldest().map(|oldest| oldest.max(missing_since));
        if waits_since.is_some_and(|since| now.duration_since(since) >= MISSING_TOPIC_TIMEOUT)
            && !send_state.is_in_flight()
        {
            let error = match topic {
                Some(topic) => ClientError::UnknownPartition {
                    tp: tp.clone(),
                    partitions_count: topic.partitions.len(),
                },
                None => ClientError::UnknownTopic { topic: tp.topic.clone() },
            };
            self.fail_partition(tp, now.checked_sub(MISSING_TOPIC_TIMEOUT), &error);
        }
        None
    }

    fn missing_topics(&self, now: Instant) -> BTreeSet<TopicName> {
        let cluster = self.client.cluster();
        let missing = self.active.iter().filter(|tp| {
            self.partitions.get(*tp).is_some_and(|send_state| send_state.stays_missing(now))
        });
        missing
            .filter(|tp| !cluster.topics.contains_key(&tp.topic))
            .map(|tp| tp.topic.clone())
            .collect()
    }

    /// Returns the cause if a partition's records have waited too long for a reachable leader or a
    /// producer id.
    fn stall_cause(
        &self,
        tp: &TopicPartition,
        leader: Option<BrokerId>,
        now: Instant,
    ) -> Option<ClientError> {
        let send_state = self.partitions.get(tp)?;
        let since = send_state.last_sent.max(Some(send_state.oldest()?))?;
        if now < since + STALL_THRESHOLD {
            return None;
        }
        let Some(leader) = leader else { return Some(ClientError::NoLeader { tp: tp.clone() }) };
        if let Some(failure) = &self.brokers.get(&leader)?.failure {
            return Some(failure.duplicate());
        }
        if self.transactions.is_some() || self.identity != IdentityState::Requested {
            return None;
        }
        let cause = "brokers need a controller to allocate one; set enable.idempotence=false to \
                     produce without it";
        let code = ErrorCode::RequestTimedOut;
        Some(ClientError::broker("cannot get a producer id", code, Some(cause.to_owned())))
    }

    /// Returns the number of requests in flight to a broker. If there is no connection, starts
    /// connecting and returns `None`.
    fn ensure_connected(&mut self, broker: BrokerId) -> Option<usize> {
        let node = self.brokers.entry(broker).or_default();
        if node.connection.as_ref().is_some_and(|connection| connection.close_reason().is_none()) {
            return Some(node.in_flight);
        }
        // With `acks=0`, closing the connection is the broker's only way to reject records, so the
        // leader may have changed.
        if node.connection.is_some() {
            node.connection = None;
            self.needs_refresh = true;
        }
        if !node.connecting {
            node.connecting = true;
            let client = self.client.clone();
            self.spawn(async move {
                let connected = client.connection_to(broker, ConnectionClass::Produce).await;
                TaskResult::Connected(broker, connected)
            });
        }
        None
    }

    fn refresh(&mut self) {
        if !self.needs_refresh || self.is_refreshing {
            return;
        }
        self.needs_refresh = false;
        self.is_refreshing = true;
        let client = self.client.clone();
        let accumulator = Arc::clone(&self.accumulator);
        let wait = client.config().retry_delay();
        self.spawn(async move {
            let names: Vec<TopicName> = lock(&accumulator.topics).keys().cloned().collect();
            let has_failed = client.refresh_metadata(Topics::Named(&names), false).await.is_err();
            // The delays keep a persistent failure from causing a tight loop.
            if has_failed {
                tokio::time::sleep(wait).await;
            }
            accumulator.update(&client.cluster());
            tokio::time::sleep(wait).await;
            TaskResult::Refreshed
        });
    }

    /// Fails the batches that have exceeded `delivery.timeout.ms`. The time counts from the last
    /// progress, so that batches do not expire while earlier ones are being acknowledged, however
    /// slowly.
    fn expire(&mut self, tp: &TopicPartition, now: Instant) {
        let limit = self.accumulator.config.delivery_timeout;
        let Some(send_state) = self.partitions.get(tp) else { return };
        if send_state.is_in_flight() {
            return;
        }
        if let Err(error) = self.client.check_cluster() {
            self.fail_partition(tp, None, &error);
            return;
        }
        if send_state.oldest().is_none_or(|oldest| now < oldest + limit) {
            return;
        }

        let leader = self.client.cluster().partition(tp).and_then(|partition| partition.leader);
        // After a failure, only the partition's own progress counts, and the full timeout starts at
        // that failure.
        let node = match leader {
            Some(leader) if send_state.retries().next().is_none() => self.brokers.get(&leader),
            Some(_) | None => None,
        };
        let progress = send_state
            .last_acknowledged
            .max(send_state.failing_since)
            .max(node.and_then(|node| node.last_response));
        if progress.is_some_and(|at| now < at + limit) {
            return;
        }

        let cause = self
            .stall_cause(tp, leader, now)
            .or_else(|| send_state.last_error.as_ref().map(ClientError::duplicate));
        let what = cause.map_or_else(
            || format!("producing to {tp}"),
            |cause| format!("{cause}, so producing to {tp}"),
        );
        let error = ClientError::Timeout { what, after: limit, setting: "delivery.timeout.ms" };
        self.fail_partition(tp, now.checked_sub(limit), &error);
    }

    /// Fails the batches of a partition that were opened at or before `before`, or all of them.
    /// None may be in flight.
    pub(super) fn fail_partition(
        &mut self,
        tp: &TopicPartition,
        before: Option<Instant>,
        error: &ClientError,
    ) {
        let Some(send_state) = self.partitions.get_mut(tp) else { return };
        let mut expired = send_state.take_older(before);
        for batch in &expired {
            send_state.record_gap(batch.sequence);
        }
        let renewal = if send_state.is_acknowledged_past_gap() {
            Some(Renewal::NewId)
        } else {
            expired.iter().any(|batch| batch.in_doubt).then_some(Renewal::NextEpoch)
        };
        // Unsent batches have no sequence, so they leave no gap.
        let unsent = send_state
            .queue
            .take_older(before)
            .into_iter()
            .map(|open| Batch::seal(open, None, Sequence::ZERO));
        expired.extend(unsent);

        for mut batch in expired {
            // The batch's last error explains more than the timeout.
            let batch_error = match batch.failure.take() {
                Some(last) if !matches!(error, ClientError::ClusterChanged { .. }) => last,
                Some(_) | None => error.duplicate(),
            };
            self.on_failure(tp, &batch_error);
            batch.finish(tp, Err(batch_error), &self.accumulator, &mut *self.on_delivery);
        }
        if let Some(renewal) = renewal {
            self.renew(renewal);
        }
    }

    fn fail_all(&mut self, error: &ClientError) {
        self.tasks.abort_all();
        for tp in self.partitions.keys().cloned().collect::<Vec<_>>() {
            self.fail_partition(&tp, None, error);
        }
    }

    /// Makes the open transaction abort-only after a failed record, and stops the partition of a
    /// gapless producer.
    pub(super) fn on_failure(&mut self, tp: &TopicPartition, error: &ClientError) {
        if self.after_failure == AfterFailure::Stop
            && let Some(send_state) = self.partitions.get_mut(tp)
        {
            send_state.stop(error);
        }
        if let Some(transactions) = &self.transactions {
            transactions.fail(error);
        }
    }

    /// Marks the producer id or its epoch for replacement. A transactional producer gets a new
    /// epoch when its transaction ends.
    pub(super) fn renew(&mut self, renewal: Renewal) {
        if self.keeps_identity {
            return;
        }
        match &mut self.identity {
            IdentityState::Valid(identity) => {
                self.identity = IdentityState::Stale(*identity, renewal)
            }
            IdentityState::Stale(_, due) => *due = renewal.max(*due),
            IdentityState::None | IdentityState::Needed | IdentityState::Requested => (),
        }
    }

    fn on_task_result(&mut self, result: TaskResult) {
        self.is_urgent |= !matches!(result, TaskResult::Produced(..));
        match result {
            TaskResult::Refreshed => self.is_refreshing = false,
            TaskResult::Connected(broker, connected) => {
                let node = self.brokers.entry(broker).or_default();
                node.connecting = false;
                node.failure = connected.as_ref().err().map(ClientError::duplicate);
                node.connection = connected.ok();
                self.needs_refresh |= node.connection.is_none();
            }
            TaskResult::PartitionsAdded => (),
            TaskResult::ProducerId(Ok(identity)) => self.adopt_identity(identity),
            TaskResult::ProducerId(Err(error)) if error.is_retriable() => {
                self.identity = IdentityState::Needed
            }
            TaskResult::ProducerId(Err(error)) => {
                // The next turn of `run` fails every record, including those just announced.
                self.identity = IdentityState::Needed;
                let _ = self.accumulator.fatal_error.set(error);
                self.accumulator.close();
            }
            TaskResult::Produced(broker, number, outcome) => {
                self.brokers.entry(broker).or_default().completed.insert(number, outcome);
                // Each request is awaited in its own task, and the tasks can finish in any order.
                while let Some(ProduceResult { result, batches }) =
                    self.brokers.get_mut(&broker).and_then(BrokerState::take_result)
                {
                    self.requests_in_flight -= 1;
                    if matches!(result, Err(ClientError::Timeout { .. })) {
                        self.client.mark_unresponsive(broker);
                    }
                    self.on_response(result, batches);
                }
            }
        }
    }

    fn adopt_identity(&mut self, identity: Identity) {
        self.accumulator.producer_id.store(identity.id, Ordering::Release);
        self.identity = IdentityState::Valid(identity);
        for send_state in self.partitions.values_mut() {
            send_state.renew(identity);
        }
    }

    /// Delays the partition's next attempt.
    pub(super) fn back_off(&mut self, tp: &TopicPartition, attempts: u32) {
        let config = self.client.config();
        let wait = config.retry_policy().jittered(attempts.saturating_sub(1));
        if let Some(send_state) = self.partitions.get_mut(tp) {
            send_state.backoff_until = Some(Instant::now() + wait);
        }
    }

    pub(super) fn request_refresh(&mut self) {
        self.needs_refresh = true;
    }
}

/// Unlike Tokio's timer, does not round a deadline that has just passed up to the next millisecond.
async fn wait_until(deadline: Instant) {
    if deadline > Instant::now() {
        tokio::time::sleep_until(host::to_deadline(deadline)).await;
    }
}

/// Aborts the open transaction of a dropped producer, so that consumers need not wait for its
/// timeout.
async fn abort_open_transaction(transactions: Option<Arc<Transactions>>) {
    if let Some(transactions) = transactions.filter(|transactions| transactions.is_open()) {
        // If this fails, the transaction times out later.
        let _ = transactions.end(false).await;
    }
}

/// The result of looking for a partition's next batch.
enum Next {
    Send(Batch),
    /// A batch may be ready at this time.
    At(Instant),
    /// A batch may be ready after a response, or once it is compressed.
    Later,
    /// The partition has no batches.
    Nothing,
}

mod requests;
#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;
