//! One partition on this broker: the partition driver behind a mutex, and the requests that wait
//! for it.
//!
//! Requests call the driver inline on their own task. Slow work, such as a flush, runs without the
//! lock and takes it again to apply its result. A panic under the lock takes the partition offline
//! and stops the node.

mod activity;
mod maintenance;
mod repair;
mod sync;
mod sync_queue;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, RwLock};

use bytes::Bytes;
use tokio::sync::{Notify, oneshot};

use crate::broker::controller::Trim;
use crate::broker::log::{
    AppendError, Log, LogConfig, ReadError, ReadFrom, Span, TxnProof, ValidBatch, ValidationConfig,
    VerificationGuard,
};
use crate::broker::partition::{
    AppendParams, CompactionReport, Driver, IsrProposal, LeaderCompaction, Observer, SpanParams,
    StorageEvent,
};
use crate::broker::replica::{
    Acks, Assignment, FollowerFetch, IsrResponse, Outcome, Replica, ReplicaError, Ticket,
};
use crate::broker::runtime::lock::poisoned;
use crate::broker::runtime::supervisor::Supervisor;
use crate::broker::telemetry::notices::LogOperation;
use crate::os::is_disk_full;
use crate::protocol::records::{BatchHeader, ProducerStamp};
use crate::types::{BrokerId, LeaderEpoch, Offset, Tick, TopicId, TopicPartition, WallMs};

use super::faults::StorageFaults;
use super::isr_proposals::IsrProposals;
use super::watch::{Watch, Watches};
use activity::Membership;
use sync::SyncTracker;

pub use crate::broker::partition::{
    DeleteRecordsError, FetchResult, FetcherAction, FetchingFollower, Isolation, LeaderFetchResult,
    PartitionOffsets, PartitionReadError, ReadParams, ReadPhase, Reader, ReplicaFetchError,
    WriteError, Written,
};
pub(crate) use activity::{Activity, PartitionSet, ReplicaOffsets};
pub(crate) use sync::{ReadBarrier, SyncWait};
pub(crate) use sync_queue::SyncQueue;

/// One partition replica on this broker.
#[derive(Debug)]
pub struct Partition {
    tp: TopicPartition,
    topic_id: TopicId,
    driver: Mutex<Driver<BrokerObserver>>,
    /// Outside the driver's lock, so that batches are validated without it.
    rules: RwLock<Arc<ValidationConfig>>,
    /// Wakes the task that flushes the closed segments of all partitions.
    rolled: Arc<Notify>,
    /// See [`Partition::lock_flush`].
    flushing: tokio::sync::Mutex<()>,
    /// Held during a compaction pass, because passes share a work directory.
    compacting: Mutex<()>,
    supervisor: Supervisor,
    /// The bytes that producers have written, for the metrics.
    pub(crate) produced_bytes: AtomicU64,
    /// The bytes that consumers have fetched, for the metrics.
    pub(crate) consumed_bytes: AtomicU64,
}

impl Partition {
    /// Wraps an open log. `rolled` is notified when closed segments need a flush; `faults` receives
    /// storage errors.
    pub(super) fn new(
        log: Log,
        replica: Replica,
        proposals: Arc<IsrProposals>,
        rolled: Arc<Notify>,
        faults: Arc<StorageFaults>,
        activity: Arc<Activity>,
        syncs: Arc<SyncQueue>,
    ) -> Arc<Partition> {
        let partition = Arc::new_cyclic(|partition| {
            let consumers = Watches::default();
            let followers = Watches::default();
            let supervisor = faults.supervisor().clone();
            let membership = Membership::new(activity, partition.clone());
            let observer = BrokerObserver {
                consumers,
                followers,
                producers: BTreeMap::new(),
                last_ticket: 0,
                proposals,
                faults,
                membership,
                sync: SyncTracker::new(syncs, partition.clone()),
            };
            Partition {
                tp: log.tp().clone(),
                topic_id: log.topic_id(),
                rules: RwLock::new(Arc::new(log.config().rules(true))),
                driver: Mutex::new(Driver::new(log, replica, observer)),
                rolled,
                flushing: tokio::sync::Mutex::default(),
                produced_bytes: AtomicU64::new(0),
                consumed_bytes: AtomicU64::new(0),
                compacting: Mutex::default(),
                supervisor,
            }
        });
        partition.activate();
        partition
    }

    /// Returns the topic name and partition index.
    pub fn tp(&self) -> &TopicPartition {
        &self.tp
    }

    /// Returns the topic id.
    pub fn topic_id(&self) -> TopicId {
        self.topic_id
    }

    /// Returns the config for validating produced batches.
    pub fn rules(&self) -> Arc<ValidationConfig> {
        Arc::clone(&self.rules.read().unwrap_or_else(poisoned))
    }

    /// Appends a validated batch.
    pub fn append(
        self: &Arc<Self>,
        batch: &ValidBatch,
        acks: Acks,
        tick: Tick,
        now: WallMs,
    ) -> Result<Written, WriteError> {
        self.append_under(None, batch, acks, tick, now)
    }

    /// Like [`Partition::append`], but fails if `epoch` is set and is not the current leader epoch.
    pub fn append_under(
        self: &Arc<Self>,
        epoch: Option<LeaderEpoch>,
        batch: &ValidBatch,
        acks: Acks,
        tick: Tick,
        now: WallMs,
    ) -> Result<Written, WriteError> {
        self.append_with(batch, AppendParams { epoch, acks, may_buffer: false }, tick, now)
    }

    /// Like [`Partition::append`], but may buffer the batch to write it together with the following
    /// ones.
    /// No response may be sent until [`Partition::publish`] has succeeded.
    pub fn append_buffered(
        self: &Arc<Self>,
        batch: &ValidBatch,
        acks: Acks,
        tick: Tick,
        now: WallMs,
    ) -> Result<Written, WriteError> {
        self.append_with(batch, AppendParams { epoch: None, acks, may_buffer: true }, tick, now)
    }

    fn append_with(
        &self,
        batch: &ValidBatch,
        params: AppendParams,
        tick: Tick,
        now: WallMs,
    ) -> Result<Written, WriteError> {
        let mut appended = self.lock_for_append().append(batch, params, tick, now);
        if let Err(WriteError::Append(AppendError::Io(error))) = &appended
            && is_disk_full(error)
        {
            let activity = Arc::clone(&self.lock().observer.membership.activity);
            activity.free_preallocated();
            appended = self.lock_for_append().append(batch, params, tick, now);
        }
        let (written, jobs) = appended?;
        self.spawn(jobs);
        Ok(written)
    }

    /// Writes the buffered appends of all connections. Fails if any of them may have been lost.
    pub fn publish(&self) -> Result<(), AppendError> {
        let has_failed = self.lock().log().map_or_else(|| self.has_panicked(), Log::is_poisoned);
        if has_failed { Err(AppendError::Poisoned) } else { Ok(()) }
    }

    /// Returns whether this broker is the leader and lacks an earlier batch of this batch's
    /// producer.
    pub fn lacks_earlier_batch(&self, batch: &BatchHeader) -> bool {
        let driver = self.lock();
        driver.replica().check_leader(None).is_ok()
            && driver.log().is_some_and(|log| !log.is_in_sequence(batch))
    }

    /// Starts verifying that a producer's transaction includes this partition. See
    /// [`Log::begin_verification`].
    pub fn begin_verification(
        &self,
        by: ProducerStamp,
        begins_at_zero: bool,
        now: WallMs,
    ) -> Result<TxnProof, WriteError> {
        self.lock().begin_verification(by, begins_at_zero, now)
    }

    /// Cancels a verification that the transaction coordinator rejected.
    pub fn end_verification(&self, by: ProducerStamp, guard: VerificationGuard) {
        self.lock().end_verification(by, guard);
    }

    /// Waits until the records below `upto`, which were in the log during `epoch`, are committed,
    /// or until `deadline`. The wait starts with this call, not when the future is first polled.
    pub fn committed(
        &self,
        upto: Offset,
        epoch: LeaderEpoch,
        tick: Tick,
        deadline: Tick,
    ) -> impl Future<Output = Outcome> {
        let (sender, mut receiver) = oneshot::channel();
        let mut driver = self.lock();
        driver.observer.last_ticket += 1;
        let ticket = Ticket(driver.observer.last_ticket);
        driver.observer.producers.insert(ticket, sender);
        driver.wait_for_commit(tick, ticket, upto, epoch, deadline);
        driver.observer.sync.count_wait();
        drop(driver);
        let until =
            tokio::time::Instant::now() + std::time::Duration::from_millis(deadline.ms_since(tick));
        async move {
            if let Ok(outcome) = tokio::time::timeout_at(until, &mut receiver).await {
                return outcome.unwrap_or(Outcome::LeaderChanged);
            }
            self.handle_timeout(deadline);
            receiver.await.unwrap_or(Outcome::LeaderChanged)
        }
    }

    /// Serves a fetch. Returns a file region and copies no records.
    pub fn read(&self, params: &ReadParams) -> Result<FetchResult, PartitionReadError> {
        self.lock().fetch(params)
    }

    /// [`Partition::read`] that also exchanges the compaction state if the reader is a follower.
    pub(crate) fn read_with_report(
        &self,
        params: &ReadParams,
        report: CompactionReport,
    ) -> Result<(FetchResult, Option<LeaderCompaction>), PartitionReadError> {
        self.lock().fetch_with_report(params, report)
    }

    /// Returns what this replica reports to its leader in each fetch.
    pub(crate) fn compaction_report(&self) -> CompactionReport {
        self.lock().compaction_report().unwrap_or_default()
    }

    /// Serves a share group's read. Returns a file region and copies no records.
    pub(crate) fn read_span(
        &self,
        params: &SpanParams,
    ) -> Result<Option<Span>, PartitionReadError> {
        self.lock().read_span(params)
    }

    /// Copies at least one committed batch at or after `from`; `None` at the high watermark.
    pub fn read_copy(
        &self,
        from: Offset,
        bytes_max: usize,
    ) -> Result<Option<Bytes>, PartitionReadError> {
        let slice = self.lock().read_below_high_watermark(from, bytes_max)?;
        let Some(slice) = slice else { return Ok(None) };
        let bytes = slice.to_vec().map_err(ReadError::from)?;
        Ok(Some(Bytes::from(bytes)))
    }

    /// Notifies `watch`, until it is dropped, whenever this reader's fetch result may have changed.
    pub(crate) fn watch(&self, by: Reader, watch: &Arc<Watch>) {
        let mut driver = self.lock();
        match by {
            Reader::Consumer | Reader::Claims(_) => driver.observer.consumers.add(watch),
            Reader::Replica(_) => driver.observer.followers.add(watch),
        }
    }

    /// Returns the leader and its epoch.
    pub fn leader(&self) -> Option<(BrokerId, LeaderEpoch)> {
        let driver = self.lock();
        let assignment = driver.replica().assignment();
        if self.has_panicked() {
            return None;
        }
        Some((assignment.leader?, assignment.leader_epoch))
    }

    /// Fails while a new leader's high watermark may be behind the previous leader's. See
    /// `Replica::check_high_watermark`.
    pub fn check_high_watermark(&self) -> Result<(), ReplicaError> {
        self.lock().replica().check_high_watermark()
    }

    /// Returns the offsets if this broker is the leader, and `epoch` is absent or current.
    pub fn offsets(
        &self,
        epoch: Option<LeaderEpoch>,
    ) -> Result<PartitionOffsets, PartitionReadError> {
        self.lock().leader_offsets(epoch)
    }

    /// Like [`Partition::offsets`], but also succeeds on a follower.
    pub fn local_offsets(
        &self,
        epoch: Option<LeaderEpoch>,
    ) -> Result<PartitionOffsets, PartitionReadError> {
        self.lock().local_offsets(epoch)
    }

    /// Returns this replica's high watermark.
    pub fn high_watermark(&self) -> Offset {
        self.lock().replica().high_watermark()
    }

    /// Returns whether the ISR is smaller than `min.insync.replicas`.
    pub fn is_below_min(&self) -> bool {
        self.lock().replica().is_below_min()
    }

    /// Returns whether the partition has a replica on another broker.
    pub(crate) fn has_other_replicas(&self) -> bool {
        self.lock().replica().assignment().replicas.len() > 1
    }

    /// Returns whether the follower's log includes the offset, according to its last fetch.
    pub fn has(&self, follower: BrokerId, at: Offset) -> bool {
        self.lock().replica().has(follower, at)
    }

    /// Returns whether this broker, `me`, throttles replication to `follower` (KIP-73). In-sync
    /// replicas are never throttled.
    pub fn is_throttled(&self, me: BrokerId, follower: BrokerId) -> bool {
        let driver = self.lock();
        let Some(log) = driver.log() else { return false };
        let topic = &log.config().topic;
        let throttled =
            if me == follower { &topic.follower_throttled } else { &topic.leader_throttled };
        throttled.contains(self.tp.partition, me)
            && !driver.replica().assignment().isr.contains(&follower)
    }

    /// Runs `query` under the lock, on any replica. Returns `None` if the partition is offline.
    pub fn with_log<R>(&self, query: impl FnOnce(&Log) -> R) -> Option<R> {
        self.lock().log().map(query)
    }

    /// Like [`Partition::with_log`], for data that may not be in the page cache. Blocks, without
    /// the lock, while that is loaded.
    pub fn with_uncached_log<R>(
        &self,
        query: impl Fn(&Log, ReadFrom) -> Result<R, ReadError>,
    ) -> Result<R, PartitionReadError> {
        let mut loads_count = 0;
        loop {
            let found = self.with_log(|log| {
                query(log, ReadFrom::after_loads(loads_count))
                    .map_err(|error| log.retriable_if_repairable(error))
            });
            match found.ok_or(PartitionReadError::Gone)? {
                // If loading keeps failing, the last attempt reads the disk itself and returns the
                // error.
                Err(ReadError::OnDisk(missing)) => {
                    let _ = missing.load();
                }
                found => {
                    self.lock().release_files(Offset::ZERO);
                    return Ok(found?);
                }
            }
            loads_count += 1;
        }
    }

    /// Returns the largest epoch that is not above `epoch`, and its end offset (KIP-101). `known`
    /// is the caller's current leader epoch.
    pub fn end_of_epoch(
        &self,
        known: Option<LeaderEpoch>,
        epoch: LeaderEpoch,
    ) -> Result<Option<(LeaderEpoch, Offset)>, PartitionReadError> {
        let driver = self.lock();
        driver.replica().check_leader(known)?;
        driver.end_of_epoch(epoch)
    }

    /// Advances the log start offset to `before`, or to the high watermark if `None`, and returns
    /// it.
    pub fn delete_records(&self, before: Option<Offset>) -> Result<Offset, DeleteRecordsError> {
        self.lock().delete_records(before)
    }

    /// Returns the smallest log start offset of the live replicas; `None` until all of them have
    /// reported one.
    pub fn low_watermark(&self) -> Result<Option<Offset>, DeleteRecordsError> {
        self.lock().low_watermark()
    }

    /// Returns the next replica fetch and the local log start offset; `None` unless this replica
    /// follows a leader.
    pub fn next_fetch(&self) -> Option<(FollowerFetch, Offset)> {
        self.lock().next_fetch()
    }

    /// Applies the leader's response to a replica fetch. Blocks briefly if the log must be
    /// truncated.
    pub fn apply_fetch_response(
        self: &Arc<Self>,
        request: &FollowerFetch,
        response: LeaderFetchResult<'_>,
        tick: Tick,
        now: WallMs,
    ) -> Result<FetcherAction, ReplicaFetchError> {
        self.handle_fetch_response(request, response, None, tick, now)
    }

    /// [`Partition::apply_fetch_response`] with the leader's compaction state.
    pub(crate) fn handle_fetch_response(
        &self,
        request: &FollowerFetch,
        response: LeaderFetchResult<'_>,
        compaction: Option<LeaderCompaction>,
        tick: Tick,
        now: WallMs,
    ) -> Result<FetcherAction, ReplicaFetchError> {
        let (next, jobs) =
            self.lock().handle_fetch_response(request, response, compaction, tick, now)?;
        self.spawn(jobs);
        Ok(next)
    }

    /// Applies the leader, ISR and replica set from the cluster metadata.
    pub fn assigned(&self, tick: Tick, assignment: Assignment) {
        self.lock().assign(tick, assignment);
    }

    /// Records the leader epoch that an unclean election began.
    pub(crate) fn set_unclean_epoch(&self, epoch: LeaderEpoch) {
        self.lock().set_unclean_epoch(epoch);
    }

    /// Records a trim that this replica may have missed.
    pub(crate) fn set_trim(&self, trim: Trim) {
        self.lock().set_trim(trim);
    }

    /// Returns the trim to `start`, if a replica has not confirmed it to this leader.
    pub(crate) fn unconfirmed_trim(
        &self,
        start: Offset,
    ) -> Result<Option<Trim>, DeleteRecordsError> {
        self.lock().unconfirmed_trim(start)
    }

    /// Returns whether this replica has not been assigned `epoch` or a later one.
    pub(crate) fn predates(&self, epoch: LeaderEpoch) -> bool {
        self.lock().replica().assignment().leader_epoch < epoch
    }

    /// Applies a topic config.
    pub fn configure(&self, tick: Tick, config: &Arc<LogConfig>) {
        let mut driver = self.lock();
        let has_changed = driver.configure(tick, config);
        if has_changed {
            *self.rules.write().unwrap_or_else(poisoned) = Arc::new(config.rules(true));
            driver.observer.membership.set(PartitionSet::Active, true);
        }
    }

    /// Applies the result of the ISR proposal that was made in these epochs.
    pub fn handle_isr_response(
        &self,
        tick: Tick,
        leader_epoch: LeaderEpoch,
        partition_epoch: i32,
        response: IsrResponse,
    ) {
        self.lock().handle_isr_response(tick, leader_epoch, partition_epoch, response);
    }

    /// Records that another broker's process has exited.
    pub fn handle_broker_exit(&self, tick: Tick, id: BrokerId) {
        self.lock().handle_broker_exit(tick, id);
    }

    /// Sets whether this broker is isolated from the rest of the cluster.
    pub fn set_isolated(&self, tick: Tick, is_isolated: bool) {
        self.lock().set_isolated(tick, is_isolated);
    }

    /// Fires the timers that are due and returns the next deadline.
    pub fn handle_timeout(&self, tick: Tick) -> Option<Tick> {
        self.lock().handle_timeout(tick)
    }

    /// Removes the log so that it can be closed or deleted, and fails all waiting requests.
    pub fn take_log(&self) -> Option<Log> {
        let mut driver = self.lock();
        driver.observer.producers.clear();
        driver.take_log()
    }

    /// Returns whether a thread panicked under the lock. If so, the log needs recovery and its
    /// offsets must not be checkpointed.
    pub(crate) fn has_panicked(&self) -> bool {
        self.driver.is_poisoned()
    }

    /// Locks the driver and writes its buffered appends, so that every assigned offset can be read.
    fn lock(&self) -> DriverGuard<'_> {
        let mut driver = self.lock_for_append();
        // A failure poisons the log, and `publish` reports that to the producers of the batches.
        let _ = driver.write_buffered();
        driver
    }

    fn lock_for_append(&self) -> DriverGuard<'_> {
        DriverGuard { driver: self.lock_or_take_offline(), _check: PanicCheck(self) }
    }

    /// The only place that takes the mutex, so no caller sees the log after a panic.
    fn lock_or_take_offline(&self) -> MutexGuard<'_, Driver<BrokerObserver>> {
        self.driver.lock().unwrap_or_else(|poisoned| {
            let mut driver = poisoned.into_inner();
            self.take_offline(&mut driver);
            driver
        })
    }

    /// Drops a possibly half-updated log without flushing or closing it, which leaves its files as
    /// a crash would.
    #[cold]
    fn take_offline(&self, driver: &mut Driver<BrokerObserver>) {
        driver.observer.producers.clear();
        driver.observer.sync.fail_waiters();
        driver.observer.membership.activity.record_panic();
        let was_online = driver.take_log().is_some();
        if was_online {
            self.supervisor.fail(format!("partition {} is offline after a panic", self.tp));
        }
    }
}

/// Exclusive access to a partition's driver.
struct DriverGuard<'a> {
    driver: MutexGuard<'a, Driver<BrokerObserver>>,
    /// Must be declared after `driver`, so that it is dropped after the mutex is released.
    _check: PanicCheck<'a>,
}

impl Deref for DriverGuard<'_> {
    type Target = Driver<BrokerObserver>;

    fn deref(&self) -> &Self::Target {
        &self.driver
    }
}

impl DerefMut for DriverGuard<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.driver
    }
}

impl Drop for DriverGuard<'_> {
    fn drop(&mut self) {
        // A panic may have left the driver half-updated.
        if !std::thread::panicking() {
            activity::update(&mut self.driver);
            sync::update(&mut self.driver);
        }
        #[cfg(test)]
        if let Some(log) = self.log()
            && log.tp().topic.as_str() == super::OFFSETS_TOPIC
        {
            let partition = log.tp().partition.get();
            let offset = self.replica().high_watermark().get();
            crate::host::simulated::probes::record_offsets_high_watermark(partition, offset);
        }
    }
}

/// Takes the partition offline while a panic unwinds, instead of leaving that to the next request.
struct PanicCheck<'a>(&'a Partition);

impl Drop for PanicCheck<'_> {
    fn drop(&mut self) {
        if self.0.has_panicked() {
            drop(self.0.lock_or_take_offline());
        }
    }
}

/// Delivers a driver's output to waiting requests, the ISR proposal queue and the broker's log.
#[derive(Debug)]
struct BrokerObserver {
    /// Delayed fetches that wait for committed records.
    consumers: Watches,
    /// Delayed fetches that wait for any record.
    followers: Watches,
    /// Appends that wait for replication. Dropping a sender completes its wait with
    /// [`Outcome::LeaderChanged`].
    producers: BTreeMap<Ticket, oneshot::Sender<Outcome>>,
    last_ticket: u64,
    proposals: Arc<IsrProposals>,
    faults: Arc<StorageFaults>,
    membership: Membership,
    sync: SyncTracker,
}

impl Observer for BrokerObserver {
    fn wake_consumers(&mut self) {
        self.consumers.wake();
    }

    fn wake_followers(&mut self) {
        self.followers.wake();
    }

    fn mark_changed_for_followers(&mut self) {
        self.followers.mark();
    }

    fn last_fetch_of(&self, follower: BrokerId) -> Option<Tick> {
        self.membership.activity.last_replica_fetch(follower)
    }

    fn complete(&mut self, ticket: Ticket, outcome: Outcome) {
        if let Some(sender) = self.producers.remove(&ticket) {
            // The request may have been cancelled.
            let _ = sender.send(outcome);
        }
    }

    fn propose_isr(&mut self, proposal: IsrProposal) {
        self.proposals.push(proposal);
    }

    fn report(&mut self, tp: &TopicPartition, event: StorageEvent<'_>) {
        match event {
            StorageEvent::AppendFailed(error) => self.faults.failed(tp, LogOperation::Write, error),
            StorageEvent::ReplicationFailed(error) => {
                self.faults.failed(tp, LogOperation::Replicate, error)
            }
            StorageEvent::CorruptBatchFetched(at) => self.faults.corrupt_batch_fetched(tp, at),
            StorageEvent::Truncated { removed, high_watermark } => {
                self.faults.truncated(tp, removed, high_watermark)
            }
            StorageEvent::TailCopied { from, copy } => self.faults.tail_copied(tp, from, copy),
            StorageEvent::Stale { copy } => self.faults.stale(tp, copy),
        }
    }

    fn is_clock_trusted(&self) -> bool {
        self.faults.clocks.is_trusted()
    }

    fn file_lag_ms(&self) -> i64 {
        self.faults.clocks.file_lag_ms()
    }
}
