//! The producer, which batches records and sends them to the partition leaders.
//!
//! `TopicWriter::push → Accumulator (a batch queue per partition) → Sender (one task) → leaders →
//! DeliveryReport`
//!
//! A record is copied once, into the batch that is sent, and causes no allocation of its own.
//! Writers and the sender synchronize on one mutex per partition.

mod accumulator;
mod batch;
mod compressor;
mod partitioner;
mod responses;
mod send_state;
mod sender;
#[cfg(feature = "console")]
mod size;
mod transaction;
mod unacknowledged;

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use tokio::sync::oneshot;

use super::error::partitions_text;
use super::{Acks, Client, ClientError, CommittedOffset, ConfigResource, GroupMetadata, lock};
use crate::host;
use crate::protocol::records::{Compression, Header};
use crate::types::{
    BrokerId, Offset, PartitionIndex, RecordCount, TopicId, TopicName, TopicPartition, WallMs,
};
use accumulator::{Accumulator, PartitionQueue, Topic, WriterState};
use partitioner::PartitionSelector;
use sender::{AfterFailure, Sender};
use transaction::Transactions;

/// How long an `acks=0` producer waits for a topic's batch size limit.
const TOPIC_CONFIG_TIMEOUT: Duration = Duration::from_secs(2);
/// The batch size if that limit is unavailable. It is the default `batch.size` of the Java
/// producer.
const FALLBACK_BATCH_BYTES: usize = 16 << 10;

/// A record to produce. Its bytes are borrowed, and copied once into a batch.
#[derive(Clone, Copy, Debug, Default)]
pub struct NewRecord<'a> {
    /// The key. A null key differs from an empty one.
    pub key: Option<&'a [u8]>,
    /// The value. `None` is a tombstone in a compacted topic.
    pub value: Option<&'a [u8]>,
    /// The headers, in order.
    pub headers: &'a [Header<'a>],
    /// The timestamp. `None` means the current time, and [`NO_TIMESTAMP`] means no timestamp.
    pub timestamp: Option<WallMs>,
    /// The target partition. `None` lets the partitioner choose.
    pub partition: Option<PartitionIndex>,
}

/// Marks a record as having no timestamp, as in copies of records from old message formats.
pub const NO_TIMESTAMP: WallMs = WallMs(-1);

/// Why a record was rejected. The record was not buffered.
#[derive(Debug, thiserror::Error)]
pub enum PushError {
    /// `buffer.memory` is used up. Call [`Producer::wait_for_capacity`] and try again.
    #[error("the buffer is full (buffer.memory)")]
    Full {
        /// The free space needed, in bytes.
        bytes_len: usize,
    },
    /// The record exceeds `max.request.size`.
    #[error("the record has {bytes_len} bytes, more than {bytes_max} (max.request.size)")]
    TooLarge {
        /// The record's size in bytes.
        bytes_len: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// The topic has no such partition.
    #[error("{tp}: the topic has {}", partitions_text(*partitions_count))]
    NoPartition {
        /// The requested partition.
        tp: TopicPartition,
        /// The topic's partition count.
        partitions_count: usize,
    },
    /// The producer was closed or had a fatal error. See [`TopicWriter::close_reason`].
    #[error("the producer is closed")]
    Closed,
}

/// The delivery report for one batch of records in one partition.
#[derive(Debug)]
pub struct DeliveryReport {
    tp: TopicPartition,
    tags: Vec<(u64, u32)>,
    outcome: Result<RecordMetadata, ClientError>,
    failed: Bytes,
    may_be_stored: bool,
}

/// The broker's acknowledgement of a record or batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordMetadata {
    /// The first record's offset; `None` if the broker did not report it (`acks=0`, or a duplicate
    /// of an older batch).
    pub base_offset: Option<Offset>,
    /// The broker's timestamp, if the topic uses `LogAppendTime`.
    pub append_time: Option<WallMs>,
}

/// The errors that a producer is currently retrying. Use it to report a stall before
/// `delivery.timeout.ms` expires.
#[derive(Debug, Default)]
pub struct RetryStatus {
    last_error: Mutex<Option<ClientError>>,
    stall_cause: Mutex<Option<ClientError>>,
    missing_topics: Mutex<BTreeSet<TopicName>>,
}

impl RetryStatus {
    /// Returns the last retriable error; `None` if records have been acknowledged since.
    pub fn last_error(&self) -> Option<ClientError> {
        lock(&self.last_error).as_ref().map(ClientError::duplicate)
    }

    /// Returns the cause if records have waited 5 s for a reachable leader or a producer id. Other
    /// partitions may be unaffected.
    pub fn stall_cause(&self) -> Option<ClientError> {
        lock(&self.stall_cause).as_ref().map(ClientError::duplicate)
    }

    /// Returns the topics that have been missing for a second while records wait for them. Those
    /// records fail after five seconds.
    pub fn missing_topics(&self) -> BTreeSet<TopicName> {
        lock(&self.missing_topics).clone()
    }
}

/// Sends records to topics. A background task batches, compresses and retries them.
///
/// Get a [`TopicWriter`] from [`Producer::topic`] to write records. Finish with
/// [`Producer::close`]: dropping the producer discards undelivered records.
///
/// # Examples
///
/// ```
/// # use klog::broker::{Server, ServerConfig};
/// use klog::client::{Client, ClientConfig, NewRecord, Producer};
/// use klog::types::{Offset, TopicName};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let directory = tempfile::tempdir()?;
/// # let config = ServerConfig {
/// #     listen: "127.0.0.1:0".to_owned(),
/// #     data: directory.path().join("data"),
/// #     ..ServerConfig::default()
/// # };
/// # let server = Server::start(config).await?;
/// let client = Client::connect(ClientConfig::new(&server.address().to_string())).await?;
/// # let new_topic = klog::client::NewTopic {
/// #     name: "orders".to_owned(),
/// #     partitions: Some(1),
/// #     ..Default::default()
/// # };
/// # client.admin().create_topics(&[new_topic], false).await?.remove(0).1?;
/// # client.wait_for_topic(&TopicName::new("orders")?, 1).await?;
/// let producer = Producer::new(&client, |report| {
///     if let Err(error) = report.outcome() {
///         eprintln!("{} records failed: {error}", report.records_count());
///     }
/// });
/// let mut writer = producer.topic(&TopicName::new("orders")?).await?;
///
/// // `push` only buffers the record. Its result goes to the callback.
/// writer.push(&NewRecord { value: Some("first".as_bytes()), ..NewRecord::default() }, 1)?;
/// // `send` waits for the acknowledgement.
/// let record = NewRecord { value: Some("second".as_bytes()), ..NewRecord::default() };
/// let (_partition, stored) = writer.send(&record).await?;
/// assert_eq!(stored.base_offset, Offset::new(1));
///
/// producer.close().await?;
/// # server.stop().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Producer {
    client: Client,
    accumulator: Arc<Accumulator>,
    transactions: Option<Arc<Transactions>>,
}

/// Writes records to one topic. Use one writer for each producing thread.
#[derive(Debug)]
pub struct TopicWriter {
    topic: Arc<Topic>,
    accumulator: Arc<Accumulator>,
    queues: Vec<Arc<PartitionQueue>>,
    /// The partitions that a record without a key may go to.
    available: Vec<usize>,
    version: usize,
    selector: PartitionSelector,
    writer: WriterState,
    /// Whether `linger.ms` is so long that each record needs its own clock reading.
    lingers: bool,
}

impl Producer {
    /// Creates a producer with the client's [`ProducerConfig`](super::ProducerConfig). Must be
    /// called within a Tokio runtime.
    ///
    /// `on_delivery` receives the result of every record, in order within each partition. It runs
    /// on the background task and must not block. If it panics, or the producer is dropped,
    /// in-flight records get no report. After a panic, an open transaction stays open until
    /// [`Producer::abort`], [`Producer::close`] or its timeout.
    pub fn new(
        client: &Client,
        on_delivery: impl FnMut(&DeliveryReport) + Send + 'static,
    ) -> Producer {
        Producer::start(client, Box::new(on_delivery), None, AfterFailure::Continue)
    }

    /// Like [`Producer::new`], but once a record fails, all later records of its partition fail
    /// too. This is librdkafka's `enable.gapless.guarantee`, per partition. Without idempotence,
    /// records already in flight may still be written.
    pub fn gapless(
        client: &Client,
        on_delivery: impl FnMut(&DeliveryReport) + Send + 'static,
    ) -> Producer {
        Producer::start(client, Box::new(on_delivery), None, AfterFailure::Stop)
    }

    /// Creates a transactional producer (KIP-98). Fences any earlier producer with this id, and
    /// aborts its open transaction.
    ///
    /// `read_committed` consumers see the records pushed after [`Producer::begin`] only if the
    /// transaction commits.
    ///
    /// # Errors
    ///
    /// Returns [`ClientError::Usage`] unless `acks=all` and `enable.idempotence=true`. Also fails
    /// if the transaction coordinator does not issue a producer id.
    pub async fn transactional(
        client: &Client,
        transactional_id: &str,
        on_delivery: impl FnMut(&DeliveryReport) + Send + 'static,
    ) -> Result<Producer, ClientError> {
        let config = &client.config().producer;
        if !config.is_idempotent() {
            return Err(ClientError::Usage(
                "transactions need acks=all and enable.idempotence=true",
            ));
        }
        let transactions = Transactions::open(client, transactional_id).await?;
        Ok(Producer::start(
            client,
            Box::new(on_delivery),
            Some(Arc::new(transactions)),
            AfterFailure::Continue,
        ))
    }

    /// Like [`Producer::gapless`], with the producer id of a transactional id and its next epoch. It
    /// has no transactions. Once it has written to a partition, the leader rejects the earlier
    /// producers of that id, even their delayed requests.
    #[cfg(feature = "console")]
    pub(crate) async fn exclusive(
        client: &Client,
        transactional_id: &str,
        on_delivery: impl FnMut(&DeliveryReport) + Send + 'static,
    ) -> Result<Producer, ClientError> {
        let mut identity = Transactions::open(client, transactional_id).await?.identity();
        identity.transactional = false;
        let accumulator = Arc::new(Accumulator::new(client.config().producer.clone()));
        let mut sender =
            Sender::new(client.clone(), Arc::clone(&accumulator), Box::new(on_delivery), None);
        sender.after_failure = AfterFailure::Stop;
        sender.identity = sender::IdentityState::Valid(identity);
        sender.keeps_identity = true;
        host::spawn(sender.run().boxed());
        Ok(Producer { client: client.clone(), accumulator, transactions: None })
    }

    fn start(
        client: &Client,
        on_delivery: sender::DeliveryCallback,
        transactions: Option<Arc<Transactions>>,
        after_failure: AfterFailure,
    ) -> Producer {
        let accumulator = Arc::new(Accumulator::new(client.config().producer.clone()));
        let mut sender = Sender::new(
            client.clone(),
            Arc::clone(&accumulator),
            on_delivery,
            transactions.clone(),
        );
        sender.after_failure = after_failure;
        host::spawn(sender.run().boxed());
        Producer { client: client.clone(), accumulator, transactions }
    }

    /// Returns a writer for `topic`.
    ///
    /// # Errors
    ///
    /// Fails if the metadata cannot be fetched, or if the topic does not exist and is not
    /// auto-created. Auto-creation requires both `allow.auto.create.topics` and the broker's
    /// permission.
    pub async fn topic(&self, topic: &TopicName) -> Result<TopicWriter, ClientError> {
        let info = self.client.topic(topic, self.client.config().allow_auto_create).await?;
        let needs_limit = self.accumulator.config.acks == Acks::None
            && !lock(&self.accumulator.topics).contains_key(topic);
        let limit = if needs_limit { Some(self.topic_batch_bytes(topic).await) } else { None };

        let cluster = self.client.cluster();
        let mut topics = lock(&self.accumulator.topics);
        let shared =
            topics.entry(topic.clone()).or_insert_with(|| Arc::new(Topic::new(topic.clone())));
        if let Some(limit) = limit {
            shared.limit_batches(limit);
        }
        let has_all_leaders = shared.update(&info, &cluster);
        self.accumulator.leaderless.fetch_or(!has_all_leaders, Ordering::AcqRel);

        let config = &self.accumulator.config;
        let version = shared.version.load(Ordering::Acquire);
        let (queues, available) = shared.partitions();
        Ok(TopicWriter {
            topic: Arc::clone(shared),
            accumulator: Arc::clone(&self.accumulator),
            queues,
            available,
            version,
            selector: PartitionSelector::new(config.partitioner, seed(), config.batch_bytes),
            writer: WriterState {
                batch_bytes_max: shared.batch_bytes_max(),
                ..WriterState::default()
            },
            lingers: config.linger.is_some_and(|linger| linger > Duration::from_millis(5)),
        })
    }

    /// Returns the batch size for `acks=0`, with which an oversized batch would be lost without an
    /// error. Half of the topic's limit allows for data that grows when the producer or the broker
    /// compresses it.
    async fn topic_batch_bytes(&self, topic: &TopicName) -> usize {
        let configs = self
            .client
            .admin()
            .within(TOPIC_CONFIG_TIMEOUT)
            .try_configs_of(ConfigResource::topic(topic.as_str()), false)
            .await;
        let limits = configs
            .into_iter()
            .flatten()
            .filter(|entry| matches!(entry.name.as_str(), "max.message.bytes" | "segment.bytes"));
        limits
            .filter_map(|entry| entry.value?.parse::<usize>().ok())
            .min()
            .map_or(FALLBACK_BATCH_BYTES, |limit| limit / 2)
    }

    /// Waits until the buffer has `bytes_len` bytes free, or the producer is closed. Call it after
    /// [`PushError::Full`].
    ///
    /// This method is cancel safe. It does not reserve the space, so another writer may take it
    /// first.
    pub async fn wait_for_capacity(&self, bytes_len: usize) {
        self.accumulator.wait_for_capacity(bytes_len).await;
    }

    /// Sends buffered records without waiting for `linger.ms`. Returns immediately.
    pub fn send_now(&self) {
        request_send(&self.accumulator);
    }

    /// Returns a handle that reports why delivery is stalled. It can be shared with other tasks.
    pub fn retry_status(&self) -> Arc<RetryStatus> {
        Arc::clone(&self.accumulator.retry_status)
    }

    /// Returns the brokers whose connection ended after records were sent to them with `acks=0`.
    /// Such records may be lost.
    ///
    /// Call it after [`Producer::flush`]. It waits up to two seconds for the brokers to process
    /// what was sent.
    pub async fn disconnected_brokers(&self) -> Vec<BrokerId> {
        self.accumulator.unacknowledged.disconnected_brokers().await.into_iter().collect()
    }

    /// Sends all buffered records and waits for their results, including those of records pushed
    /// during the call.
    ///
    /// # Errors
    ///
    /// Fails only if the background task has stopped. Delivery failures are reported to
    /// `on_delivery`.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is cancelled, the remaining records are sent after their
    /// usual linger time.
    pub async fn flush(&self) -> Result<(), ClientError> {
        self.accumulator.flush().await
    }

    /// Begins a transaction. Records pushed while no transaction was open become part of it.
    ///
    /// # Errors
    ///
    /// Returns [`ClientError::Usage`] if the producer is not transactional or a transaction is
    /// open. Also fails if the producer was fenced, if its last commit is undecided, or if it
    /// cannot get a new epoch after an abort.
    pub async fn begin(&self) -> Result<(), ClientError> {
        self.transactions()?.begin().await?;
        self.accumulator.wake.notify_one();
        Ok(())
    }

    /// Returns the current producer id, if there is one.
    pub(crate) fn id(&self) -> Option<i64> {
        match self.transactions() {
            Ok(transactions) => Some(transactions.identity().id),
            Err(_) => {
                Some(self.accumulator.producer_id.load(Ordering::Acquire)).filter(|id| *id >= 0)
            }
        }
    }

    /// Adds a group's offsets to the transaction, so they are committed only if it commits
    /// (KIP-447).
    ///
    /// `group` carries the member id and generation, so a member that lost its partitions cannot
    /// commit offsets for them. A concurrent [`Producer::commit`] waits for this call, and
    /// [`Producer::abort`] makes it fail.
    ///
    /// # Errors
    ///
    /// Fails if no transaction is open, if the transaction has already failed, or if the offsets
    /// are rejected. In the last two cases, call [`Producer::abort`].
    ///
    /// # Cancel safety
    ///
    /// If the call is cancelled, the offsets may or may not be part of the transaction.
    pub async fn send_offsets(
        &self,
        group: &GroupMetadata,
        offsets: &[(TopicPartition, CommittedOffset)],
    ) -> Result<(), ClientError> {
        self.transactions()?.send_offsets(group, offsets).await
    }

    /// Flushes and commits the transaction. Do not push records during the call.
    ///
    /// # Errors
    ///
    /// If a record, an offset or the commit itself fails, returns that error; call
    /// [`Producer::abort`] next. After [`ClientError::Fenced`] or [`ClientError::Undecided`], the
    /// producer can only be closed.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. If it is cancelled, the transaction may or may not commit,
    /// and the producer should be closed.
    pub async fn commit(&self) -> Result<(), ClientError> {
        let transactions = self.transactions()?;
        self.accumulator.flush().await?;
        transactions.flush_offsets().await;
        transactions.check()?;
        let ended = transactions.end(true).await;
        self.accumulator.wake.notify_one();
        ended
    }

    /// Aborts the transaction. Unsent records are discarded, and `read_committed` consumers skip
    /// those already sent.
    ///
    /// # Errors
    ///
    /// Fails if the producer was fenced, if its last commit is undecided, or if the coordinator
    /// does not confirm the abort. In the last case, call this again, or let the transaction expire
    /// after `transaction.timeout.ms`.
    ///
    /// # Cancel safety
    ///
    /// If the call is cancelled, call it again before the next transaction.
    pub async fn abort(&self) -> Result<(), ClientError> {
        let transactions = self.transactions()?;
        transactions.stop_sending().await;
        // The transaction is ended even if the sender has stopped, because it would block
        // `read_committed` consumers.
        let flushed = self.accumulator.flush().await;
        let ended = transactions.end(false).await;
        self.accumulator.wake.notify_one();
        flushed.and(ended)
    }

    fn transactions(&self) -> Result<&Arc<Transactions>, ClientError> {
        self.transactions.as_ref().ok_or(ClientError::Usage(
            "cannot use transactions: the producer has no transactional id",
        ))
    }

    /// Flushes and stops the producer. Aborts an open transaction.
    ///
    /// # Errors
    ///
    /// Fails like [`Producer::flush`], or like [`Producer::abort`] if a transaction is open.
    ///
    /// # Cancel safety
    ///
    /// Cancelling the call has the same effect as dropping the producer.
    pub async fn close(self) -> Result<(), ClientError> {
        if self.transactions.as_ref().is_some_and(|transactions| transactions.is_open()) {
            return self.abort().await;
        }
        self.flush().await
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        self.accumulator.close();
    }
}

impl TopicWriter {
    /// Returns the topic name.
    pub fn topic(&self) -> &TopicName {
        &self.topic.name
    }

    /// Returns the topic's partition count as of the last record.
    #[doc(hidden)]
    pub fn partitions_count(&self) -> usize {
        self.queues.len()
    }

    /// Buffers a record without blocking, and returns its partition. `tag` identifies the record in
    /// its [`DeliveryReport`].
    ///
    /// # Errors
    ///
    /// Fails if the buffer is full, the record is too large, its partition does not exist or the
    /// producer is closed. The record is then not buffered and gets no report.
    #[inline]
    pub fn push(&mut self, record: &NewRecord<'_>, tag: u64) -> Result<PartitionIndex, PushError> {
        self.push_with_waiter(record, tag, None)
    }

    /// Like [`TopicWriter::push`], but blocks while the buffer is full. Do not call it from an
    /// async task: it could block the sender.
    pub fn push_blocking(
        &mut self,
        record: &NewRecord<'_>,
        tag: u64,
    ) -> Result<PartitionIndex, PushError> {
        loop {
            match self.push(record, tag) {
                Err(PushError::Full { bytes_len }) => {
                    self.accumulator.wait_for_capacity_blocking(bytes_len)
                }
                result => return result,
            }
        }
    }

    /// Sends one record and waits for its result. For throughput, use [`TopicWriter::push`].
    ///
    /// The call waits while the buffer is full. The result is also reported to `on_delivery`, with
    /// tag 0.
    ///
    /// # Errors
    ///
    /// Fails if the record cannot be buffered or is not delivered.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. Once the record is buffered, it is sent even if the call is
    /// cancelled.
    pub async fn send(
        &mut self,
        record: &NewRecord<'_>,
    ) -> Result<(PartitionIndex, RecordMetadata), ClientError> {
        let (partition, outcome) = loop {
            let (sender, outcome) = oneshot::channel();
            match self.push_with_waiter(record, 0, Some(sender)) {
                Ok(partition) => break (partition, outcome),
                Err(PushError::Full { bytes_len }) => {
                    self.accumulator.wait_for_capacity(bytes_len).await
                }
                Err(PushError::Closed) => return Err(self.close_reason()),
                Err(PushError::NoPartition { tp, partitions_count }) => {
                    return Err(ClientError::UnknownPartition { tp, partitions_count });
                }
                Err(PushError::TooLarge { bytes_len, bytes_max }) => {
                    return Err(ClientError::RecordTooLarge { bytes_len, bytes_max });
                }
            }
        };
        self.send_now();
        let stored = outcome.await.map_err(|_| self.close_reason())??;
        Ok((partition, stored))
    }

    /// Binds the topic's current partitions to this topic id, so that their records fail if the
    /// topic is deleted and recreated.
    ///
    /// Brokers before Kafka 4.1 identify the topic by name, and accept records until the client
    /// sees the new id. Pinning a different id restarts partitions that [`Producer::gapless`] has
    /// stopped; the topic must have no pending records at that time.
    pub fn pin(&mut self, id: Option<TopicId>) {
        for queue in &self.queues {
            *lock(&queue.pinned) = id;
        }
    }

    /// Sets the codec for this writer's new batches, unless `compression.type` sets one. Use it to
    /// keep the source's codec when copying.
    pub fn set_compression(&mut self, compression: Compression) {
        self.writer.compression = compression;
    }

    /// Returns the cause of a [`PushError::Closed`].
    pub fn close_reason(&self) -> ClientError {
        self.accumulator.close_reason()
    }

    /// Same as [`Producer::send_now`].
    pub fn send_now(&self) {
        request_send(&self.accumulator);
    }

    /// Buffers compressed records as one batch, with consecutive tags. Returns false if the
    /// producer's config or the topic's limit calls for other batches.
    #[cfg(feature = "console")]
    pub(crate) fn push_compressed(
        &mut self,
        records: &super::CompressedRecords<'_>,
        partition: PartitionIndex,
        first_tag: u64,
    ) -> Result<bool, PushError> {
        self.refresh();
        let config = &self.accumulator.config;
        let is_allowed = matches!(config.codec(), super::Codec::None)
            && records.bytes.len() <= config.batch_bytes
            && records.uncompressed_len <= config.request_bytes_max
            && self.writer.batch_bytes_max.is_none_or(|max| records.uncompressed_len <= max);
        match self.queues.get(partition.get() as usize) {
            Some(queue) if is_allowed => {
                self.accumulator.push_compressed(queue, records, first_tag).map(|()| true)
            }
            Some(_) | None => Ok(false),
        }
    }

    /// Adopts the topic's current partitions and batch size limit.
    #[inline]
    fn refresh(&mut self) {
        if self.version != self.topic.version.load(Ordering::Relaxed) {
            self.version = self.topic.version.load(Ordering::Acquire);
            (self.queues, self.available) = self.topic.partitions();
            self.writer.batch_bytes_max = self.topic.batch_bytes_max();
        }
    }

    #[inline]
    fn push_with_waiter(
        &mut self,
        record: &NewRecord<'_>,
        tag: u64,
        waiter: Option<oneshot::Sender<Result<RecordMetadata, ClientError>>>,
    ) -> Result<PartitionIndex, PushError> {
        self.refresh();
        let number = match record.partition {
            Some(partition) => partition.get() as usize,
            None => {
                let bytes_len =
                    record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
                let config = &self.accumulator.config;
                let backlog = |number: usize| match self.queues.get(number) {
                    Some(queue) if config.adaptive => queue.backlog(config.linger),
                    Some(_) | None => 0,
                };
                self.selector.choose(
                    record.key,
                    bytes_len,
                    self.queues.len(),
                    &self.available,
                    backlog,
                )
            }
        };
        let Some(queue) = self.queues.get(number) else {
            let partition = record
                .partition
                .unwrap_or(self.queues.first().ok_or(PushError::Closed)?.tp.partition);
            let tp = TopicPartition { topic: self.topic.name.clone(), partition };
            return Err(PushError::NoPartition { tp, partitions_count: self.queues.len() });
        };

        // A batch that lingers long may fill slowly, so a cached time would be too old.
        if self.lingers {
            self.writer.clock.invalidate();
        }
        self.accumulator.push(queue, record, &mut self.writer, tag, waiter)?;
        Ok(queue.tp.partition)
    }
}

fn request_send(accumulator: &Accumulator) {
    accumulator.send_requested.store(true, Ordering::Release);
    accumulator.wake.notify_one();
}

fn seed() -> u64 {
    let mut seed = [0; 8];
    match host::random::try_fill(&mut seed) {
        Ok(()) => u64::from_le_bytes(seed),
        Err(_) => 0x9e37_79b9_7f4a_7c15,
    }
}

impl RecordMetadata {
    /// Returns the metadata of the batch's `nth` record.
    fn plus(self, nth: i32) -> RecordMetadata {
        RecordMetadata {
            base_offset: self.base_offset.map(|base| base + RecordCount::new(i64::from(nth))),
            ..self
        }
    }
}

impl DeliveryReport {
    /// Returns the partition.
    pub fn tp(&self) -> &TopicPartition {
        &self.tp
    }

    /// Returns the number of records in the batch.
    pub fn records_count(&self) -> u64 {
        self.tags.iter().map(|(_, count)| u64::from(*count)).sum()
    }

    /// Returns the result, which applies to every record in the batch.
    pub fn outcome(&self) -> Result<&RecordMetadata, &ClientError> {
        self.outcome.as_ref()
    }

    /// Returns whether failed records may have been written anyway, because a response was lost or
    /// inconclusive. Resending them may create duplicates.
    pub fn may_be_stored(&self) -> bool {
        self.may_be_stored
    }

    /// Returns the tags of the records, in offset order.
    pub fn tags(&self) -> impl Iterator<Item = u64> {
        batch::each_tag(&self.tags)
    }

    /// Returns the tag and offset of each delivered record, if the broker reported offsets.
    pub fn offsets(&self) -> impl Iterator<Item = (u64, Offset)> {
        let base = self.outcome.as_ref().ok().and_then(|stored| stored.base_offset);
        let at = move |nth: i64| base.map(|base| base + RecordCount::new(nth));
        self.tags().zip(0..).filter_map(move |(tag, nth)| Some((tag, at(nth)?)))
    }

    /// Calls `visit` with the tag and contents of each record, if the batch failed.
    pub fn failed(&self, mut visit: impl FnMut(u64, &NewRecord<'_>)) {
        if self.failed.is_empty() {
            return;
        }
        let mut tags = self.tags();
        batch::visit(&self.failed, |_, _, record| visit(tags.next().unwrap_or_default(), record));
    }
}

#[cfg(test)]
mod tests;
