//! The producer: records in, outcomes out.
//! Owns what a caller holds; must never know what is in flight.
//!
//! `TopicWriter::push → Accumulator (a queue of batches per partition) → Sender (one task) → leaders → Deliveries`. A record is copied once,
//! into the batch that travels; nothing is allocated for it. The writers and the sender meet at one mutex per partition.

mod accumulator;
mod answers;
mod batch;
mod lane;
mod partitioner;
mod sender;
mod transaction;

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;

use super::error::partitions_text;
use super::{Acks, Client, ClientError, CommittedOffset, ConfigResource, GroupMetadata, lock};
use crate::types::{Offset, PartitionIndex, RecordCount, TopicId, TopicName, TopicPartition, WallMs};
use crate::wire::records::{Compression, Header};
use accumulator::{Accumulator, PartitionQueue, Pen, Topic};
use partitioner::Chooser;
use sender::{AfterFailure, Sender};
use transaction::Transactions;

/// How long a producer without acks waits to hear how large a topic's batches may be.
const LIMIT_TOLD_WITHIN: Duration = Duration::from_secs(2);
/// How large it makes them where it is not told: the `batch.size` of Kafka's own producer.
const UNTOLD_BATCH_BYTES: usize = 16 << 10;

/// A record to store. Everything is borrowed: the bytes are copied once, into the batch that will travel.
#[derive(Clone, Copy, Debug, Default)]
pub struct NewRecord<'a> {
    /// Its key; null and empty differ.
    pub key: Option<&'a [u8]>,
    /// Its value; null is a tombstone under compaction.
    pub value: Option<&'a [u8]>,
    /// Its headers, in order.
    pub headers: &'a [Header<'a>],
    /// Its time; `None` is now, [`NO_TIME`] none at all.
    pub timestamp: Option<WallMs>,
    /// Where it goes; `None` leaves that to the partitioner.
    pub partition: Option<PartitionIndex>,
}

/// The time of a record that has none, as in copies of records of before there were timestamps.
pub const NO_TIME: WallMs = WallMs(-1);

/// Why a record was not taken. Nothing was kept of it.
#[derive(Debug, thiserror::Error)]
pub enum PushError {
    /// `buffer.memory` is used up: wait for [`Producer::room`].
    #[error("the buffer is full (buffer.memory)")]
    Full {
        /// The room that it takes, in bytes.
        bytes_len: usize,
    },
    /// No batch can hold it.
    #[error("the record has {bytes_len} bytes, more than {bytes_max} (max.request.size)")]
    TooLarge {
        /// Bytes of the record.
        bytes_len: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// The topic has no such partition.
    #[error("{tp}: the topic has {}", partitions_text(*partitions_count))]
    NoPartition {
        /// As asked for.
        tp: TopicPartition,
        /// How many there are.
        partitions_count: usize,
    },
    /// The producer was closed or has failed for good.
    #[error("the producer is closed")]
    Closed,
}

/// The outcome of some records of one partition that travelled together.
#[derive(Debug)]
pub struct Deliveries {
    tp: TopicPartition,
    tags: Vec<(u64, u32)>,
    outcome: Result<Stored, ClientError>,
    failed: Bytes,
    may_be_stored: bool,
}

/// Where records were stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The first record's offset; `None` where the broker did not say (acks=0, or a retry of something already stored).
    pub base_offset: Option<Offset>,
    /// The time that the broker gave them, where the topic says so.
    pub append_time: Option<WallMs>,
}

/// Why records wait. A producer tries on by itself for up to `delivery.timeout.ms`, and a person who waits may be able to help.
#[derive(Debug, Default)]
pub struct Setback {
    failure: Mutex<Option<ClientError>>,
    cut_off: Mutex<Option<ClientError>>,
}

impl Setback {
    /// The last failure after which some went again; `None` once records were stored since.
    pub fn now(&self) -> Option<ClientError> {
        lock(&self.failure).as_ref().map(ClientError::again)
    }

    /// Why the leader of some partition is missing, or the producer id, for which records have waited for 5 s. Others may be stored
    /// meanwhile.
    pub fn cut_off(&self) -> Option<ClientError> {
        lock(&self.cut_off).as_ref().map(ClientError::again)
    }
}

/// Stores records. Dropping it drops what has no outcome yet: [`Producer::close`] does not.
#[derive(Debug)]
pub struct Producer {
    client: Client,
    accumulator: Arc<Accumulator>,
    transactions: Option<Arc<Transactions>>,
}

/// Takes records for one topic. Each thread that produces has its own.
#[derive(Debug)]
pub struct TopicWriter {
    topic: Arc<Topic>,
    accumulator: Arc<Accumulator>,
    queues: Vec<Arc<PartitionQueue>>,
    /// The numbers of those among which a record goes that may go anywhere.
    led: Vec<usize>,
    version: usize,
    chooser: Chooser,
    pen: Pen,
    lingers: bool,
}

impl Producer {
    /// A producer with the settings of the client's [`ProducerConfig`](super::ProducerConfig). Every record's outcome goes to
    /// `on_delivery`, in order within a partition; it is called in the background and must be quick. Where it panics, or the producer is
    /// dropped, records that are under way get none; after a panic only [`Producer::abort`] and [`Producer::close`] end a transaction before its
    /// time is over. Needs a tokio runtime around it.
    pub fn new(client: &Client, on_delivery: impl FnMut(&Deliveries) + Send + 'static) -> Producer {
        Producer::start(client, Box::new(on_delivery), None, AfterFailure::GoOn)
    }

    /// The same, but once a record of a partition is not stored, none behind it is (as librdkafka's `enable.gapless.guarantee`, by partition).
    /// Without `enable.idempotence` those that are under way by then may be.
    pub fn gapless(client: &Client, on_delivery: impl FnMut(&Deliveries) + Send + 'static) -> Producer {
        Producer::start(client, Box::new(on_delivery), None, AfterFailure::Stop)
    }

    /// A producer whose records are part of transactions: what is pushed between [`Producer::begin`] and [`Producer::commit`] is seen whole,
    /// or, after [`Producer::abort`], not at all, by whoever reads committed records. Makes the transactional id ours: a producer that had
    /// it before is fenced, and what it left open is aborted (KIP-98).
    ///
    /// Fails with [`ClientError::Usage`] without `acks=all` and `enable.idempotence`.
    pub async fn transactional(
        client: &Client,
        transactional_id: &str,
        on_delivery: impl FnMut(&Deliveries) + Send + 'static,
    ) -> Result<Producer, ClientError> {
        let config = &client.config().producer;
        if !config.is_idempotent() {
            return Err(ClientError::Usage("transactions need acks=all and enable.idempotence=true"));
        }
        let transactions = Transactions::open(client, transactional_id).await?;
        Ok(Producer::start(client, Box::new(on_delivery), Some(Arc::new(transactions)), AfterFailure::GoOn))
    }

    fn start(client: &Client, tell: sender::Tell, transactions: Option<Arc<Transactions>>, after_failure: AfterFailure) -> Producer {
        let accumulator = Arc::new(Accumulator::new(client.config().producer.clone()));
        let mut sender = Sender::new(client.clone(), Arc::clone(&accumulator), tell, transactions.clone());
        sender.after_failure = after_failure;
        tokio::spawn(sender.run());
        Producer { client: client.clone(), accumulator, transactions }
    }

    /// A writer for a topic, which must exist or be made by the cluster itself (`allow.auto.create.topics`).
    pub async fn topic(&self, topic: &TopicName) -> Result<TopicWriter, ClientError> {
        let known = self.client.topic(topic, self.client.config().allow_auto_create).await?;
        let needs_limit = self.accumulator.config.acks == Acks::None && !lock(&self.accumulator.topics).contains_key(topic);
        let limit = if needs_limit { Some(self.topic_batch_bytes(topic).await) } else { None };
        let cluster = self.client.cluster();
        let mut topics = lock(&self.accumulator.topics);
        let shared = topics.entry(topic.clone()).or_insert_with(|| Arc::new(Topic::new(topic.clone())));
        if let Some(limit) = limit {
            shared.limit_batches(limit);
        }
        let all_led = shared.learn(&known, &cluster);
        self.accumulator.leaderless.fetch_or(!all_led, Ordering::AcqRel);
        let config = &self.accumulator.config;
        let version = shared.version.load(Ordering::Acquire);
        let (queues, led) = shared.partitions();
        Ok(TopicWriter {
            topic: Arc::clone(shared),
            accumulator: Arc::clone(&self.accumulator),
            queues,
            led,
            version,
            chooser: Chooser::new(config.partitioner, seed(), config.batch_bytes),
            pen: Pen { batch_bytes_max: shared.batch_bytes_max(), ..Pen::default() },
            lingers: config.linger.is_some_and(|linger| Duration::from_millis(5) < linger),
        })
    }

    /// Without acks nobody says that a batch was too large, and all its records are lost. Half of the topic's limit leaves room for what
    /// grows when it is packed, here or by the broker.
    async fn topic_batch_bytes(&self, topic: &TopicName) -> usize {
        let told = self.client.admin().within(LIMIT_TOLD_WITHIN).configs_if_told(ConfigResource::topic(topic.as_str()), false).await;
        let limits = told.into_iter().flatten().filter(|entry| matches!(entry.name.as_str(), "max.message.bytes" | "segment.bytes"));
        limits.filter_map(|entry| entry.value?.parse::<usize>().ok()).min().map_or(UNTOLD_BATCH_BYTES, |limit| limit / 2)
    }

    /// Waits until there is as much room as [`PushError::Full`] says.
    pub async fn room(&self, bytes_len: usize) {
        self.accumulator.room(bytes_len).await;
    }

    /// Sends now what waits for company: the caller knows that no more comes soon.
    pub fn nudge(&self) {
        nudge(&self.accumulator);
    }

    /// What tells why records wait, also to another task.
    pub fn setback(&self) -> Arc<Setback> {
        Arc::clone(&self.accumulator.setback)
    }

    /// Sends everything now and waits until every record has its outcome, also those that others push meanwhile. Whether they are stored is
    /// told to `on_delivery` alone: this fails only where the background work has ended.
    pub async fn flush(&self) -> Result<(), ClientError> {
        self.accumulator.flush().await
    }

    /// Begins a transaction. Records that were pushed before wait for it.
    pub async fn begin(&self) -> Result<(), ClientError> {
        self.transactions()?.begin().await?;
        self.accumulator.wake.notify_one();
        Ok(())
    }

    /// Commits a group's positions as part of the transaction: they hold if it is committed, and only then (KIP-447). `group` says which
    /// member of which generation speaks, so that a member that lost its partitions cannot commit for them.
    pub async fn send_offsets(&self, group: &GroupMetadata, offsets: &[(TopicPartition, CommittedOffset)]) -> Result<(), ClientError> {
        self.transactions()?.send_offsets(group, offsets).await
    }

    /// Stores everything and commits. Where one record or offset was not stored, or the commit is refused, that is the error, and
    /// [`Producer::abort`] is what is left. After [`ClientError::Fenced`] and [`ClientError::Undecided`] the producer can only be closed. Push nothing meanwhile.
    pub async fn commit(&self) -> Result<(), ClientError> {
        let transactions = self.transactions()?;
        self.accumulator.flush().await?;
        transactions.check()?;
        let ended = transactions.end(true).await;
        self.accumulator.wake.notify_one();
        ended
    }

    /// Aborts: what was not sent is not sent any more, and nobody who reads committed records sees the rest. Where the coordinator does not
    /// answer, it does the same once `transaction.timeout.ms` is over, or when this is called again.
    pub async fn abort(&self) -> Result<(), ClientError> {
        let transactions = self.transactions()?;
        transactions.give_up().await;
        // Also where the sender is no more: readers would wait for the transaction's end.
        let flushed = self.accumulator.flush().await;
        let ended = transactions.end(false).await;
        self.accumulator.wake.notify_one();
        flushed.and(ended)
    }

    fn transactions(&self) -> Result<&Arc<Transactions>, ClientError> {
        self.transactions.as_ref().ok_or(ClientError::Usage("cannot use transactions: the producer has no transactional id"))
    }

    /// Flushes and ends the background work. A transaction that is open is aborted.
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
    /// Where its records go.
    pub fn topic(&self) -> &TopicName {
        &self.topic.name
    }

    /// Takes a record; `tag` comes back with its outcome. Never waits. Gives the partition.
    #[inline]
    pub fn push(&mut self, record: &NewRecord<'_>, tag: u64) -> Result<PartitionIndex, PushError> {
        self.push_waited(record, tag, None)
    }

    /// The same from a thread that may wait for room. Not from a task: it would keep the sender from running.
    pub fn push_blocking(&mut self, record: &NewRecord<'_>, tag: u64) -> Result<PartitionIndex, PushError> {
        loop {
            match self.push(record, tag) {
                Err(PushError::Full { bytes_len }) => self.accumulator.room_blocking(bytes_len),
                taken => return taken,
            }
        }
    }

    /// Stores one record and waits for its outcome.
    pub async fn send(&mut self, record: &NewRecord<'_>) -> Result<(PartitionIndex, Stored), ClientError> {
        let (partition, outcome) = loop {
            let (sender, outcome) = oneshot::channel();
            match self.push_waited(record, 0, Some(sender)) {
                Ok(partition) => break (partition, outcome),
                Err(PushError::Full { bytes_len }) => self.accumulator.room(bytes_len).await,
                Err(PushError::Closed) => return Err(self.why_closed()),
                Err(PushError::NoPartition { tp, partitions_count }) => {
                    return Err(ClientError::UnknownPartition { tp, partitions_count });
                }
                Err(PushError::TooLarge { bytes_len, bytes_max }) => {
                    return Err(ClientError::RecordTooLarge { bytes_len, bytes_max });
                }
            }
        };
        self.nudge();
        let stored = outcome.await.map_err(|_| self.why_closed())??;
        Ok((partition, stored))
    }

    /// The partitions that the topic has now take records only while it has this id: one that is made again under its name gets none, and
    /// they fail. Brokers that take records by name (before Kafka 4.1) store them until the client has heard of the new one. With another
    /// id than before, partitions that [`Producer::gapless`] has stopped go on; nothing of the topic may be under way then.
    pub fn pin(&mut self, id: Option<TopicId>) {
        self.queues.iter().for_each(|queue| *lock(&queue.pinned) = id);
    }

    /// Batches that this writer begins from now on are packed so, unless `compression.type` names a codec: for who passes records on.
    pub fn pack_as(&mut self, compression: Compression) {
        self.pen.compression = compression;
    }

    /// What became of the producer, after [`PushError::Closed`].
    pub fn why_closed(&self) -> ClientError {
        self.accumulator.why_closed()
    }

    /// As [`Producer::nudge`].
    pub fn nudge(&self) {
        nudge(&self.accumulator);
    }

    #[inline]
    fn push_waited(
        &mut self,
        record: &NewRecord<'_>,
        tag: u64,
        waiter: Option<oneshot::Sender<Result<Stored, ClientError>>>,
    ) -> Result<PartitionIndex, PushError> {
        if self.version != self.topic.version.load(Ordering::Relaxed) {
            self.version = self.topic.version.load(Ordering::Acquire);
            (self.queues, self.led) = self.topic.partitions();
            self.pen.batch_bytes_max = self.topic.batch_bytes_max();
        }
        let number = match record.partition {
            Some(partition) => partition.get() as usize,
            None => {
                let bytes_len = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
                let config = &self.accumulator.config;
                let backlog =
                    |number: usize| self.queues.get(number).filter(|_| config.adaptive).map_or(0, |queue| queue.backlog(config.linger));
                self.chooser.choose(record.key, bytes_len, self.queues.len(), &self.led, backlog)
            }
        };
        let Some(queue) = self.queues.get(number) else {
            let partition = record.partition.unwrap_or(self.queues.first().ok_or(PushError::Closed)?.tp.partition);
            let tp = TopicPartition { topic: self.topic.name.clone(), partition };
            return Err(PushError::NoPartition { tp, partitions_count: self.queues.len() });
        };
        // Batches that wait long may get their records slowly: then each has its own time.
        if self.lingers {
            self.pen.now.forget();
        }
        self.accumulator.push(queue, record, &mut self.pen, tag, waiter)?;
        Ok(queue.tp.partition)
    }
}

fn nudge(accumulator: &Accumulator) {
    accumulator.nudged.store(true, Ordering::Release);
    accumulator.wake.notify_one();
}

fn seed() -> u64 {
    getrandom::u64().unwrap_or(0x9e37_79b9_7f4a_7c15)
}

impl Stored {
    /// The same for the record `nth` places behind the first.
    fn plus(self, nth: i32) -> Stored {
        Stored { base_offset: self.base_offset.map(|base| base + RecordCount::new(i64::from(nth))), ..self }
    }
}

impl Deliveries {
    /// The partition.
    pub fn tp(&self) -> &TopicPartition {
        &self.tp
    }

    /// How many records.
    pub fn records_count(&self) -> u64 {
        self.tags.iter().map(|(_, count)| u64::from(*count)).sum()
    }

    /// What became of them, all alike.
    pub fn outcome(&self) -> Result<&Stored, &ClientError> {
        self.outcome.as_ref()
    }

    /// Of records that failed: whether a broker may have them all the same, for an answer got lost or left it open. Sent again, they may be there twice.
    pub fn may_be_stored(&self) -> bool {
        self.may_be_stored
    }

    /// The tags of the records, in the order of their offsets.
    pub fn tags(&self) -> impl Iterator<Item = u64> {
        batch::each_tag(&self.tags)
    }

    /// Tag and offset of each record that was stored at an offset that is known.
    pub fn offsets(&self) -> impl Iterator<Item = (u64, Offset)> {
        let base = self.outcome.as_ref().ok().and_then(|stored| stored.base_offset);
        let at = move |nth: i64| base.map(|base| base + RecordCount::new(nth));
        self.tags().zip(0..).filter_map(move |(tag, nth)| Some((tag, at(nth)?)))
    }

    /// The records themselves, where they were not stored, with their tags.
    pub fn failed(&self, mut see: impl FnMut(u64, &NewRecord<'_>)) {
        if self.failed.is_empty() {
            return;
        }
        let mut tags = self.tags();
        batch::visit(&self.failed, |_, _, record| see(tags.next().unwrap_or_default(), record));
    }
}

#[cfg(test)]
mod tests;
