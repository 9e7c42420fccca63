//! Buffers records in one batch queue per partition, within `buffer.memory`. Writers fill the
//! queues, and the sender drains them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError, RwLock};
use std::time::Duration;

use tokio::sync::{Notify, oneshot};

use super::compressor::{CompressionJob, POOLED_BYTES_MIN};
use super::{NewRecord, PushError, RecordMetadata};
use crate::client::{ClientError, Cluster, Codec, ProducerConfig, TopicInfo, lock};
use crate::host::{self, Instant};
use crate::protocol::records::{BatchBuilder, BatchOptions, Compression};
use crate::types::{BrokerId, PartitionIndex, TopicId, TopicName, TopicPartition, WallMs, limits};

/// A batch that is still open this long after `linger.ms` indicates a slow leader.
const OVERDUE_AFTER: Duration = Duration::from_millis(200);

/// A caller that waits for one record's result, with the record's index in its batch.
pub(super) type Waiter = (i32, oneshot::Sender<Result<RecordMetadata, ClientError>>);

/// A batch that has not been sealed yet.
#[derive(Debug)]
pub(super) struct OpenBatch {
    pub(super) builder: BatchBuilder,
    /// The records' tags, as runs of a first tag and a count.
    pub(super) tags: Vec<(u64, u32)>,
    /// The tag that would continue the last run. With many partitions, reading it from `tags` would
    /// miss the cache for each record.
    pub(super) next_tag: u64,
    pub(super) waiters: Vec<Waiter>,
    pub(super) opened: Instant,
    /// Bytes charged to `buffer.memory`.
    pub(super) charged: usize,
    /// Set while the pool has the records. `builder` is empty then.
    pub(super) job: Option<Arc<CompressionJob>>,
}

impl OpenBatch {
    /// Appends a tag. Consecutive tags are stored as one run, whose count cannot overflow in a
    /// batch of at most 2 GiB.
    #[inline]
    fn push_tag(&mut self, tag: u64) {
        match self.tags.last_mut() {
            Some((_, count)) if tag == self.next_tag => *count += 1,
            Some(_) | None => self.tags.push((tag, 1)),
        }
        self.next_tag = tag.wrapping_add(1);
    }

    fn is_for_pool(&self) -> bool {
        self.builder.needs_compression() && self.builder.bytes_len() >= POOLED_BYTES_MIN
    }

    /// Takes the records back from the pool.
    fn reclaimed(mut self) -> OpenBatch {
        if let Some(job) = self.job.take() {
            self.builder = job.reclaim();
        }
        self
    }
}

/// The unsent batches of one partition.
#[derive(Debug)]
pub(super) struct PartitionQueue {
    pub(super) tp: TopicPartition,
    state: Mutex<QueueState>,
    /// See [`TopicWriter::pin`](super::TopicWriter::pin).
    pub(super) pinned: Mutex<Option<TopicId>>,
}

#[derive(Debug, Default)]
struct QueueState {
    open: Option<OpenBatch>,
    full: VecDeque<OpenBatch>,
    /// Whether the sender knows that this queue is not empty.
    announced: bool,
    /// The bytes and the tag runs of the last batch that the sender took; `None` until a batch is
    /// opened.
    last_size: Option<(usize, usize)>,
}

/// A topic's partition queues and routing information.
#[derive(Debug)]
pub(super) struct Topic {
    pub(super) name: TopicName,
    partitions: RwLock<Partitions>,
    /// Incremented with every change of `partitions`, so that writers take the lock only then.
    pub(super) version: AtomicUsize,
}

#[derive(Debug, Default)]
struct Partitions {
    id: Option<TopicId>,
    /// One queue for each partition that ever existed. None is removed, because the sender keeps
    /// its references.
    queues: Vec<Arc<PartitionQueue>>,
    /// The current number of partitions.
    count: usize,
    /// The partitions that have a leader, or all partitions if none has one.
    available: Vec<usize>,
    /// See [`Topic::limit_batches`].
    batch_bytes_max: Option<usize>,
}

/// The state that the writers and the sender share.
#[derive(Debug, Default)]
pub(super) struct Accumulator {
    pub(super) config: ProducerConfig,
    pub(super) topics: Mutex<BTreeMap<TopicName, Arc<Topic>>>,
    /// Whether any partition has no leader.
    pub(super) leaderless: AtomicBool,
    /// The queues that became non-empty since the sender last checked.
    announced: Mutex<Vec<Arc<PartitionQueue>>>,
    /// Wakes the sender.
    pub(super) wake: Notify,
    /// Wakes the sender for a new batch that may linger, or for one of several compressed ones.
    /// Unlike `wake`, it can be served late.
    pub(super) opened: Notify,
    /// The number of batches that the pool has not compressed yet.
    compressing: AtomicUsize,
    charged: AtomicUsize,
    /// The number of queues that have ever had a batch.
    queues_count: AtomicUsize,
    /// The number of batches that have been opened and have no result yet.
    outstanding: AtomicU64,
    idle: Notify,
    freed: Notify,
    /// The number of threads that wait for `unblocked`.
    blocked: Mutex<usize>,
    unblocked: Condvar,
    pub(super) send_requested: AtomicBool,
    pub(super) flushing: AtomicUsize,
    pub(super) closed: AtomicBool,
    /// The producer id that the sender has last adopted, or -1.
    pub(super) producer_id: AtomicI64,
    /// Whether the sender has stopped, so that outstanding batches never get a result.
    has_sender_stopped: AtomicBool,
    /// The fatal error that closed the producer, if any.
    pub(super) fatal_error: OnceLock<ClientError>,
    spare: Mutex<Vec<Vec<u8>>>,
    pub(super) retry_status: Arc<super::RetryStatus>,
    pub(super) unacknowledged: super::unacknowledged::UnacknowledgedSends,
}

/// The state that one writer keeps between records.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct WriterState {
    pub(super) clock: CachedClock,
    /// See [`TopicWriter::set_compression`](super::TopicWriter::set_compression).
    pub(super) compression: Compression,
    /// See [`Topic::limit_batches`].
    pub(super) batch_bytes_max: Option<usize>,
}

/// The timestamp for records that have none. Reading the clock costs as much as storing a record,
/// so several records share one reading. A new batch always takes a new one.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CachedClock {
    ms: i64,
    uses_left: u32,
}

impl CachedClock {
    const USES: u32 = 16;

    #[inline]
    fn read(&mut self) -> i64 {
        if self.uses_left == 0 {
            self.ms = WallMs::from(host::system_time()).0;
            self.uses_left = CachedClock::USES;
        }
        self.uses_left -= 1;
        self.ms
    }

    /// Makes the next record read the clock.
    pub(super) fn invalidate(&mut self) {
        self.uses_left = 0;
    }
}

/// The state of a queue's first batch.
#[derive(Debug)]
pub(super) enum Head {
    Empty,
    /// The open batch lingers until this time.
    Lingers(Instant),
    /// The pool wakes the sender when it has compressed the batch.
    Compressing,
    Ready(OpenBatch),
}

impl Topic {
    pub(super) fn new(name: TopicName) -> Topic {
        Topic { name, partitions: RwLock::default(), version: AtomicUsize::new(0) }
    }

    /// Applies new metadata. Returns whether every partition has a leader.
    pub(super) fn update(&self, info: &TopicInfo, cluster: &Cluster) -> bool {
        let mut partitions = self.partitions.write().unwrap_or_else(PoisonError::into_inner);
        // Only a recreated topic can have fewer partitions. A lower count for the same id comes
        // from a lagging broker.
        let is_same_topic = info.id.is_some() && info.id == partitions.id;
        let count = info.partitions.len().max(if is_same_topic { partitions.count } else { 0 });
        let has_leader = |leader: Option<BrokerId>| {
            leader.is_some_and(|leader| cluster.brokers.contains_key(&leader))
        };
        let with_leader = info.partitions.iter().filter(|partition| has_leader(partition.leader));
        let mut available: Vec<usize> =
            with_leader.map(|partition| partition.index.get() as usize).collect();
        let has_all_leaders = available.len() == count;
        if available.is_empty() {
            available.extend(0..count);
        }

        partitions.id = info.id;
        if (partitions.count, &partitions.available) != (count, &available) {
            let numbers = (partitions.queues.len()..count)
                .filter_map(|number| PartitionIndex::new(i32::try_from(number).ok()?));
            let added =
                numbers.map(|partition| TopicPartition { topic: self.name.clone(), partition });
            let added: Vec<_> = added.map(PartitionQueue::new).collect();
            partitions.queues.extend(added);
            partitions.count = count;
            partitions.available = available;
            self.version.fetch_add(1, Ordering::Release);
        }
        has_all_leaders
    }

    /// Lowers the size limit of new batches, whatever `batch.size` allows.
    pub(super) fn limit_batches(&self, bytes_max: usize) {
        let mut partitions = self.partitions.write().unwrap_or_else(PoisonError::into_inner);
        if partitions.batch_bytes_max.is_none_or(|current| bytes_max < current) {
            partitions.batch_bytes_max = Some(bytes_max);
            self.version.fetch_add(1, Ordering::Release);
        }
    }

    pub(super) fn batch_bytes_max(&self) -> Option<usize> {
        self.partitions.read().unwrap_or_else(PoisonError::into_inner).batch_bytes_max
    }

    /// Returns the queue of each partition, and the partitions that a record without a key may go
    /// to.
    pub(super) fn partitions(&self) -> (Vec<Arc<PartitionQueue>>, Vec<usize>) {
        let partitions = self.partitions.read().unwrap_or_else(PoisonError::into_inner);
        (
            partitions.queues.iter().take(partitions.count).cloned().collect(),
            partitions.available.clone(),
        )
    }
}

impl Accumulator {
    pub(super) fn new(config: ProducerConfig) -> Accumulator {
        Accumulator { config, producer_id: AtomicI64::new(-1), ..Accumulator::default() }
    }

    /// Applies new metadata. A missing topic keeps its partitions, because it may reappear while
    /// its records wait.
    pub(super) fn update(&self, cluster: &Cluster) {
        let topics = lock(&self.topics);
        let mut has_all_leaders = true;
        for topic in topics.values() {
            let Some(info) = cluster.topics.get(&topic.name) else { continue };
            let has_leaders = topic.update(info, cluster);
            has_all_leaders &= has_leaders;
        }
        self.leaderless.store(!has_all_leaders, Ordering::Release);
    }

    /// Returns the options of a new batch. `otherwise` is the codec if `compression.type` sets
    /// none.
    pub(super) fn options(&self, otherwise: Compression) -> BatchOptions {
        batch_options(&self.config, otherwise)
    }

    /// Appends a record to its partition's open batch, or to a new one.
    #[inline]
    pub(super) fn push(
        self: &Arc<Self>,
        queue: &Arc<PartitionQueue>,
        record: &NewRecord<'_>,
        writer: &mut WriterState,
        tag: u64,
        waiter: Option<oneshot::Sender<Result<RecordMetadata, ClientError>>>,
    ) -> Result<(), PushError> {
        let mut state = lock(&queue.state);
        if let Some(open) = &mut state.open {
            // Memory is charged first. After that, the append can fail only if the batch is full,
            // and the charge then stays with the batch.
            if open.charged <= open.builder.bytes_len() + record_len(record) {
                self.charge(
                    &mut open.charged,
                    open.builder.bytes_len() + record_len(record),
                    false,
                )?;
            }
            let timestamp = match record.timestamp {
                Some(at) => at.0,
                None => writer.clock.read(),
            };
            if let Ok(nth) =
                open.builder.append(timestamp, record.key, record.value, record.headers)
            {
                open.push_tag(tag);
                if let Some(waiter) = waiter {
                    open.waiters.push((nth, waiter));
                }
                return Ok(());
            }
        }
        self.push_opening(queue, &mut state, record, writer, tag, waiter)
    }

    #[cold]
    fn push_opening(
        self: &Arc<Self>,
        queue: &Arc<PartitionQueue>,
        state: &mut QueueState,
        record: &NewRecord<'_>,
        writer: &mut WriterState,
        tag: u64,
        waiter: Option<oneshot::Sender<Result<RecordMetadata, ClientError>>>,
    ) -> Result<(), PushError> {
        if self.closed.load(Ordering::Acquire) {
            return Err(PushError::Closed);
        }
        let bytes_len = record_len(record);
        if bytes_len > self.config.request_bytes_max {
            return Err(PushError::TooLarge {
                bytes_len,
                bytes_max: self.config.request_bytes_max,
            });
        }

        let mut charged = 0;
        self.charge(&mut charged, bytes_len, true)?;
        // Any amount of time may have passed since the last batch.
        writer.clock = CachedClock::default();
        let timestamp = match record.timestamp {
            Some(at) => at.0,
            None => writer.clock.read(),
        };
        let (buffer, mut tags) = self.allocate(state);
        tags.push((tag, 1));
        let mut options = self.options(writer.compression);
        options.bytes_max = options.bytes_max.min(writer.batch_bytes_max.unwrap_or(usize::MAX));
        let mut builder = BatchBuilder::with_buffer(options, buffer);
        if builder.append(timestamp, record.key, record.value, record.headers).is_err() {
            self.discharge(charged);
            return Err(PushError::TooLarge { bytes_len, bytes_max: i32::MAX as usize });
        }

        let waiters = waiter.map(|waiter| (0, waiter)).into_iter().collect();
        let opened = OpenBatch {
            builder,
            tags,
            next_tag: tag.wrapping_add(1),
            waiters,
            opened: Instant::now(),
            charged,
            job: None,
        };

        self.outstanding.fetch_add(1, Ordering::AcqRel);
        if let Some(full) = state.open.replace(opened) {
            state.full.push_back(full);
        }
        self.announce(queue, state);
        Ok(())
    }

    /// Queues a complete batch behind the partition's earlier records. Its records get consecutive
    /// tags.
    #[cfg(feature = "console")]
    pub(super) fn push_compressed(
        &self,
        queue: &Arc<PartitionQueue>,
        records: &crate::client::CompressedRecords<'_>,
        first_tag: u64,
    ) -> Result<(), PushError> {
        let state = &mut *lock(&queue.state);
        if self.closed.load(Ordering::Acquire) {
            return Err(PushError::Closed);
        }
        let mut charged = 0;
        self.charge(&mut charged, records.bytes.len(), true)?;
        self.outstanding.fetch_add(1, Ordering::AcqRel);
        state.full.extend(state.open.take());
        state.full.push_back(OpenBatch {
            builder: BatchBuilder::of_compressed(records),
            tags: vec![(first_tag, records.records_count.unsigned_abs())],
            next_tag: 0,
            waiters: Vec::new(),
            opened: Instant::now(),
            charged,
            job: None,
        });
        self.announce(queue, state);
        Ok(())
    }

    /// Tells the sender about a new batch of the queue.
    fn announce(&self, queue: &Arc<PartitionQueue>, state: &mut QueueState) {
        if !state.announced {
            state.announced = true;
            lock(&self.announced).push(Arc::clone(queue));
        }
        if state.full.is_empty() {
            self.opened.notify_one();
        } else {
            self.wake.notify_one();
        }
    }

    /// Returns the record and tag buffers of a new batch, sized like the partition's last one so
    /// that they rarely have to grow. Each partition preallocates at most an equal share of
    /// `buffer.memory`.
    fn allocate(&self, state: &mut QueueState) -> (Vec<u8>, Vec<(u64, u32)>) {
        if state.last_size.is_none() {
            self.queues_count.fetch_add(1, Ordering::Relaxed);
        }
        let (bytes_len, runs_count) = *state.last_size.get_or_insert((0, 0));
        let share = self.config.buffer_bytes / self.queues_count.load(Ordering::Relaxed).max(1);
        let capacity = (bytes_len + bytes_len / 4).min(self.config.batch_bytes).min(share);
        let spare =
            lock(&self.spare).pop().filter(|spare| spare.capacity() >= bytes_len.min(capacity));
        let runs_max = (share - capacity) / size_of::<(u64, u32)>();
        (
            spare.unwrap_or_else(|| Vec::with_capacity(capacity)),
            Vec::with_capacity((runs_count + runs_count / 4).min(runs_max)),
        )
    }

    /// Charges `wanted` bytes in total, plus a margin for later records. If the buffer is empty, a
    /// new batch may exceed its size.
    fn charge(&self, charged: &mut usize, wanted: usize, opening: bool) -> Result<(), PushError> {
        let margin = wanted
            .max(self.config.buffer_bytes / limits::PRODUCER_BATCHES_MAX)
            .min(limits::PRODUCER_CHARGE_STEP_MAX);
        let step = (wanted + margin).saturating_sub(*charged);
        let before = self.charged.fetch_add(step, Ordering::AcqRel);
        let is_only_batch = opening && before == 0;
        if before + step > self.config.buffer_bytes && !is_only_batch {
            self.charged.fetch_sub(step, Ordering::AcqRel);
            // Open batches must be sent now to free memory.
            self.send_requested.store(true, Ordering::Release);
            self.wake.notify_one();
            return Err(PushError::Full { bytes_len: step });
        }
        *charged += step;
        Ok(())
    }

    fn discharge(&self, bytes_len: usize) {
        self.charged.fetch_sub(bytes_len, Ordering::AcqRel);
        self.freed.notify_waiters();
        // A blocking writer holds `blocked` from its capacity check until it waits, so it cannot
        // miss this notification.
        let blocked = lock(&self.blocked);
        if *blocked > 0 {
            self.unblocked.notify_all();
        }
    }

    /// Frees the memory of a completed batch, and keeps its buffer for reuse.
    pub(super) fn on_batch_completed(&self, charged: usize, buffer: Option<Vec<u8>>) {
        if let Some(buffer) = buffer {
            let mut spare = lock(&self.spare);
            if spare.len() < limits::PRODUCER_BUFFERS_KEPT {
                spare.push(buffer);
            }
        }
        self.discharge(charged);
        if self.outstanding.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.idle.notify_waiters();
        }
    }

    /// Counts the additional batch of a split.
    pub(super) fn on_batch_split(&self) {
        self.outstanding.fetch_add(1, Ordering::AcqRel);
    }

    /// Returns whether `bytes_len` more bytes can be charged. An empty buffer accepts any size.
    fn has_capacity(&self, bytes_len: usize) -> bool {
        let charged = self.charged.load(Ordering::Acquire);
        charged == 0 || charged + bytes_len <= self.config.buffer_bytes
    }

    pub(super) async fn wait_for_capacity(&self, bytes_len: usize) {
        loop {
            let notified = self.freed.notified();
            if self.has_capacity(bytes_len) || self.closed.load(Ordering::Acquire) {
                return;
            }
            notified.await;
        }
    }

    pub(super) fn wait_for_capacity_blocking(&self, bytes_len: usize) {
        let mut blocked = lock(&self.blocked);
        *blocked += 1;
        while !self.has_capacity(bytes_len) && !self.closed.load(Ordering::Acquire) {
            // The timeout only guards against a missed wakeup.
            let waited = self
                .unblocked
                .wait_timeout(blocked, Duration::from_secs(1))
                .unwrap_or_else(PoisonError::into_inner);
            blocked = waited.0;
        }
        *blocked -= 1;
    }

    /// Sends open batches immediately, and waits until every batch has a result. Fails if the
    /// sender stops first.
    pub(super) async fn flush(&self) -> Result<(), ClientError> {
        let _flushing = Flushing::begin(&self.flushing);
        self.wake.notify_one();
        loop {
            let notified = self.idle.notified();
            if self.outstanding.load(Ordering::Acquire) == 0 {
                return Ok(());
            }
            if self.has_sender_stopped.load(Ordering::Acquire) {
                return Err(self.close_reason());
            }
            notified.await;
        }
    }

    /// Closes the accumulator and discards its batches, after the sender has stopped.
    pub(super) fn on_sender_stopped(&self) {
        self.has_sender_stopped.store(true, Ordering::Release);
        self.close();
        // All queues are locked, not only the announced ones, to wait for pushes that are in
        // progress.
        let topics: Vec<Arc<Topic>> = lock(&self.topics).values().cloned().collect();
        for topic in &topics {
            let queues =
                topic.partitions.read().unwrap_or_else(PoisonError::into_inner).queues.clone();
            for queue in queues {
                queue.take_older(None);
            }
        }
        self.idle.notify_waiters();
    }

    pub(super) fn close_reason(&self) -> ClientError {
        self.fatal_error.get().map_or(ClientError::Closed("producer"), ClientError::duplicate)
    }

    /// Rejects new batches and wakes all waiting writers.
    pub(super) fn close(&self) {
        self.closed.store(true, Ordering::Release);
        self.wake.notify_one();
        self.freed.notify_waiters();
        drop(lock(&self.blocked));
        self.unblocked.notify_all();
    }

    /// Returns the queues that became non-empty since the last call.
    pub(super) fn announcements(&self) -> Vec<Arc<PartitionQueue>> {
        std::mem::take(&mut *lock(&self.announced))
    }

    /// Lends the records of `builder` to the pool, and wakes the sender when they are compressed.
    fn start_compression(self: &Arc<Self>, builder: &mut BatchBuilder) -> Arc<CompressionJob> {
        self.compressing.fetch_add(1, Ordering::AcqRel);
        let accumulator = Arc::clone(self);
        CompressionJob::start(builder, Box::new(move || accumulator.finish_compression()))
    }

    fn finish_compression(&self) {
        // With many partitions, an urgent scan after each batch would cost more than compressing
        // it.
        let is_last = self.compressing.fetch_sub(1, Ordering::AcqRel) == 1;
        if is_last {
            self.wake.notify_one();
        } else {
            self.opened.notify_one();
        }
    }
}

/// Counts a flush while its caller waits. The caller may cancel it.
struct Flushing<'a>(&'a AtomicUsize);

impl Flushing<'_> {
    fn begin(count: &AtomicUsize) -> Flushing<'_> {
        count.fetch_add(1, Ordering::AcqRel);
        Flushing(count)
    }
}

impl Drop for Flushing<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}

impl PartitionQueue {
    pub(super) fn new(tp: TopicPartition) -> Arc<PartitionQueue> {
        Arc::new(PartitionQueue { tp, state: Mutex::default(), pinned: Mutex::default() })
    }

    /// Takes the first batch if it is full or due. `due_at` maps a batch's opening time to the end
    /// of its linger.
    ///
    /// Large batches are compressed first. All full ones go to the pool at once, so that even one
    /// partition uses every core.
    pub(super) fn head(
        &self,
        accumulator: &Arc<Accumulator>,
        now: Instant,
        due_at: impl FnOnce(Instant) -> Instant,
    ) -> Head {
        let state = &mut *lock(&self.state);
        if state.full.is_empty() {
            let Some(at) = state.open.as_ref().map(|open| due_at(open.opened)) else {
                state.announced = false;
                return Head::Empty;
            };
            if now < at {
                return Head::Lingers(at);
            }
            state.full.extend(state.open.take());
        }

        for batch in state.full.iter_mut().filter(|batch| batch.is_for_pool()) {
            batch.job = Some(accumulator.start_compression(&mut batch.builder));
        }
        let Some(batch) =
            state.full.pop_front_if(|batch| batch.job.as_ref().is_none_or(|job| job.is_done()))
        else {
            return Head::Compressing;
        };
        let batch = batch.reclaimed();
        state.last_size = Some((batch.builder.bytes_len(), batch.tags.len()));
        Head::Ready(batch)
    }

    /// Returns whether the queue is empty. If so, the next record announces it again.
    pub(super) fn is_drained(&self) -> bool {
        let mut state = lock(&self.state);
        let is_drained = state.open.is_none() && state.full.is_empty();
        state.announced &= !is_drained;
        is_drained
    }

    /// Takes the batches that were opened at or before `before`, or all of them.
    pub(super) fn take_older(&self, before: Option<Instant>) -> Vec<OpenBatch> {
        let mut state = lock(&self.state);
        let old = |batch: &OpenBatch| before.is_none_or(|before| batch.opened <= before);
        let mut taken = Vec::new();
        while let Some(batch) = state.full.pop_front_if(|batch| old(batch)) {
            taken.push(batch.reclaimed());
        }
        if state.full.is_empty() && state.open.as_ref().is_some_and(old) {
            taken.extend(state.open.take());
        }
        taken
    }

    /// Counts the batches that should have been sent: the full ones, and an open one that is
    /// overdue.
    pub(super) fn backlog(&self, linger: Option<Duration>) -> usize {
        let state = lock(&self.state);
        let is_overdue =
            |open: &OpenBatch| open.opened.elapsed() > linger.unwrap_or_default() + OVERDUE_AFTER;
        state.full.len() + usize::from(state.open.as_ref().is_some_and(is_overdue))
    }

    pub(super) fn has_full_batch(&self) -> bool {
        !lock(&self.state).full.is_empty()
    }

    /// Returns when the oldest batch was opened.
    pub(super) fn oldest(&self) -> Option<Instant> {
        let state = lock(&self.state);
        state.full.front().or(state.open.as_ref()).map(|batch| batch.opened)
    }
}

/// Estimates a record's encoded size.
#[inline]
pub(super) fn record_len(record: &NewRecord<'_>) -> usize {
    let headers: usize = record
        .headers
        .iter()
        .map(|header| 10 + header.key.len() + header.value.map_or(0, <[u8]>::len))
        .sum();
    32 + record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len) + headers
}

/// See [`Accumulator::options`].
pub(super) fn batch_options(config: &ProducerConfig, otherwise: Compression) -> BatchOptions {
    let (compression, level) = match config.codec() {
        Codec::None => (otherwise, None),
        Codec::Gzip(level) => (Compression::Gzip, level),
        Codec::Snappy => (Compression::Snappy, None),
        Codec::Lz4 => (Compression::Lz4, None),
        Codec::Zstd(level) => (Compression::Zstd, level),
    };
    // With this limit, an oversized record never fits into an open batch, so only `push_opening`
    // has to check for one.
    BatchOptions { compression, level, bytes_max: config.batch_bytes.min(config.request_bytes_max) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_small_record_per_partition_does_not_fill_the_buffer() {
        let topic = TopicName::new("t").expect("valid");
        for (buffer_bytes, partitions_count) in
            [(ProducerConfig::default().buffer_bytes, 20_000), (100_000, 1000)]
        {
            let accumulator = Arc::new(Accumulator::new(ProducerConfig {
                buffer_bytes,
                ..ProducerConfig::default()
            }));
            for partition in (0..partitions_count).filter_map(PartitionIndex::new) {
                let queue = PartitionQueue::new(TopicPartition { topic: topic.clone(), partition });
                accumulator
                    .push(&queue, &NewRecord::default(), &mut WriterState::default(), 0, None)
                    .expect("fits");
            }
        }
    }

    #[test]
    fn preallocation_is_limited_to_a_share_of_the_buffer() {
        let accumulator =
            Accumulator::new(ProducerConfig { buffer_bytes: 100_000, ..ProducerConfig::default() });
        let allocated = |last_size| {
            let (buffer, tags) =
                accumulator.allocate(&mut QueueState { last_size, ..QueueState::default() });
            (buffer.capacity(), tags.capacity())
        };
        assert_eq!([None; 10].map(allocated), [(0, 0); 10]);
        assert_eq!(allocated(Some((4000, 40))), (5000, 50));
        assert_eq!(allocated(Some((90_000, 900))), (10_000, 0));
    }

    #[test]
    fn overdue_open_batch_counts_as_backlog() {
        let accumulator = Arc::new(Accumulator::new(ProducerConfig::default()));
        let topic = TopicName::new("t").expect("valid");
        let queue = PartitionQueue::new(TopicPartition {
            topic,
            partition: PartitionIndex::new(0).expect("valid"),
        });
        accumulator
            .push(&queue, &NewRecord::default(), &mut WriterState::default(), 0, None)
            .expect("fits");
        lock(&queue.state).open.iter_mut().for_each(|open| open.opened -= 2 * OVERDUE_AFTER);
        assert_eq!(
            [None, Some(Duration::from_secs(3600))].map(|linger| queue.backlog(linger)),
            [1, 0]
        );
    }

    #[tokio::test]
    async fn pooled_batches_keep_their_order_and_can_be_failed_at_any_time() {
        let config = ProducerConfig {
            compression: Codec::Zstd(None),
            batch_bytes: 1,
            ..ProducerConfig::default()
        };
        let accumulator = Arc::new(Accumulator::new(config));
        let topic = TopicName::new("t").expect("valid");
        let queue = PartitionQueue::new(TopicPartition {
            topic,
            partition: PartitionIndex::new(0).expect("valid"),
        });
        // The small batches bypass the pool, and must not overtake the others.
        let lengths = [1 << 20, 10, POOLED_BYTES_MIN, 10, 1 << 19, 1 << 18, 10, 1 << 17];
        for len in lengths {
            let record = NewRecord { value: Some(&vec![7; len]), ..NewRecord::default() };
            accumulator.push(&queue, &record, &mut WriterState::default(), 0, None).expect("fits");
        }
        let mut batches = Vec::new();
        while batches.len() < 3 {
            match queue.head(&accumulator, Instant::now(), |opened| opened) {
                Head::Ready(open) => batches.push(open),
                _ => {
                    tokio::select! {
                        () = accumulator.wake.notified() => (),
                        () = accumulator.opened.notified() => (),
                    }
                }
            }
        }
        assert_eq!(
            batches.iter().map(|open| open.builder.needs_compression()).collect::<Vec<_>>(),
            [false, true, false]
        );
        let mut found = Vec::new();
        for open in batches.into_iter().chain(queue.take_older(None)) {
            super::super::batch::visit(&open.builder.finish(), |_, _, record| {
                found.extend(record.value.map(<[u8]>::len))
            });
        }
        assert_eq!(found, lengths);
    }

    #[tokio::test]
    async fn capacity_wait_ends_when_the_record_fits() {
        let accumulator = Arc::new(Accumulator::new(ProducerConfig {
            buffer_bytes: 200_000,
            ..ProducerConfig::default()
        }));
        let topic = TopicName::new("t").expect("valid");
        let tp = |number| TopicPartition {
            topic: topic.clone(),
            partition: PartitionIndex::new(number).expect("valid"),
        };
        let queues = [0, 1].map(|number| PartitionQueue::new(tp(number)));
        let value = vec![0; 100_000];
        let push = |queue| {
            let record = NewRecord { value: Some(&value), ..NewRecord::default() };
            accumulator.push(queue, &record, &mut WriterState::default(), 0, None)
        };
        push(&queues[0]).expect("fits");
        let Err(PushError::Full { bytes_len }) = push(&queues[1]) else { panic!("two do not fit") };
        // The free space would suffice for a smaller record.
        assert!(
            tokio::time::timeout(Duration::ZERO, accumulator.wait_for_capacity(bytes_len))
                .await
                .is_err()
        );
        let Head::Ready(open) = queues[0].head(&accumulator, Instant::now(), |opened| opened)
        else {
            panic!("a batch is ready")
        };
        accumulator.on_batch_completed(open.charged, None);
        accumulator.wait_for_capacity(bytes_len).await;
        push(&queues[1]).expect("fits");
    }
}
