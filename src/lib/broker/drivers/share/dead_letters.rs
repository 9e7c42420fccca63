//! Builds the dead letters of a share-partition (KIP-1191) and appends them to the group's
//! dead-letter topic.

use bytes::Bytes;

use crate::broker::controller::{ClusterImage, Command, NewTopic, Reply, Resource, Topic};
use crate::broker::coordinator::share::{Cause, DeadLetters};
use crate::broker::drivers::coordinators::{AppendStatus, CommitError, CoordinatorLog};
use crate::broker::log::validate;
use crate::broker::runtime::supervisor::spawn_blocking_isolated;
use crate::broker::to_wire;
use crate::config::TopicConfig;
use crate::config::share::{DEAD_LETTERS_ENABLE, DeadLetterConfig};
use crate::protocol::api::k00_produce::{ProduceRequest, RequestPartitionData, RequestTopicData};
use crate::protocol::api::k19_create_topics::{CreateTopicsRequest, RequestConfig, RequestTopic};
use crate::protocol::codec::Records;
use crate::protocol::error::ErrorCode;
use crate::protocol::records::{BatchBuilder, BatchFull, BatchOptions, Header, Record};
use crate::types::{BrokerId, Clock as _, PartitionIndex, WallMs};

use super::ShareService;
use super::scan::{Content, LedPartition, decompress};

const BATCH_BYTES_MAX: usize = 1 << 20;
const PRODUCE_VERSION: i16 = 13;
const CREATE_TOPICS_VERSION: i16 = 7;
/// Shorter than the timeout of an inter-broker request.
const TIMEOUT_MS: i32 = 5_000;
const CREATED_TOPIC_CONFIGS: [(&str, &str); 2] =
    [(DEAD_LETTERS_ENABLE, "true"), ("message.timestamp.type", "CreateTime")];

/// The error code and message of a failed append, as in a Produce response.
type ProduceError = (ErrorCode, Option<String>);

/// The inputs of one batch of dead letters.
#[derive(Clone)]
struct BatchParams {
    group: String,
    source: LedPartition,
    letters: Vec<DeadLetters>,
    /// The batch covers no offset from here on.
    end: i64,
    copies_records: bool,
    /// The largest batch that the dead-letter topic accepts.
    bytes_max: usize,
    now: WallMs,
}

impl ShareService {
    /// Makes one attempt to write a batch of the first `letters`, and returns the offset below
    /// which they may be archived. An error has the dead-letter topic and the reason.
    pub(super) async fn write_dead_letters(
        &self,
        group: &str,
        source: &LedPartition,
        letters: &[DeadLetters],
    ) -> Result<i64, (String, String)> {
        let metadata = &self.groups.runtime.metadata;
        let image = metadata.image();
        let config = DeadLetterConfig::read(
            &metadata.layers(&image),
            image.settings(&Resource::Group(group.to_owned())),
        );
        let Some(config) = config else { return Ok(i64::MAX) };

        let failed = |why: String| (config.topic.clone(), why);
        let (topic, bytes_max) =
            self.find_or_create_topic(&image, &config).await.map_err(failed)?;
        let index = source.partition.tp().partition.get() % topic.partitions_count().max(1);

        let mut params = BatchParams {
            group: group.to_owned(),
            source: source.clone(),
            letters: letters.to_vec(),
            end: i64::MAX,
            copies_records: config.copies_records,
            bytes_max,
            now: self.groups.runtime.clock.wall(),
        };
        loop {
            let own = params.clone();
            let built =
                spawn_blocking_isolated("a read of dead letters", move || own.build()).await;
            let (batch, end) = built
                .unwrap_or_else(|| Err("the records cannot be read".to_owned()))
                .map_err(failed)?;
            if batch.is_empty() {
                return Ok(end);
            }
            match self.append(topic, index, batch).await {
                Ok(()) => return Ok(end),
                // A batch this large has one record, whose headers can still be written.
                Err((ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge, _))
                    if params.copies_records =>
                {
                    params.end = end;
                    params.copies_records = false;
                }
                Err((code, message)) => {
                    return Err(failed(message.unwrap_or_else(|| code.to_string())));
                }
            }
        }
    }

    /// Returns the topic and its batch size limit if the group may write to it. Otherwise creates
    /// it, if that is allowed, for a retry.
    async fn find_or_create_topic<'a>(
        &self,
        image: &'a ClusterImage,
        config: &DeadLetterConfig,
    ) -> Result<(&'a Topic, usize), String> {
        if !config.topic.starts_with(&config.prefix) {
            return Err(format!(
                "the name must start with '{}' (errors.deadletterqueue.topic.name.prefix)",
                config.prefix
            ));
        }

        let Some(topic) = image.topic(&config.topic) else {
            if !config.may_create {
                return Err(format!(
                    "the topic does not exist; create it with {DEAD_LETTERS_ENABLE}=true"
                ));
            }
            let why = self
                .create_topic(&config.topic)
                .await
                .unwrap_or_else(|| "waiting for the controller".to_owned());
            return Err(format!("the topic is not created yet: {why}"));
        };

        let layers = self.groups.runtime.metadata.layers(image);
        let own = image.settings(&Resource::Topic(config.topic.clone()));
        if !DeadLetterConfig::is_enabled_on(&layers, own) {
            return Err(format!(
                "the topic does not accept dead letters; set {DEAD_LETTERS_ENABLE}=true on it"
            ));
        }
        let limits = TopicConfig::read(&layers, own);
        Ok((&**topic, limits.max_message_bytes.min(limits.segment_bytes) as usize))
    }

    /// Returns the controller's reason if it rejects the topic.
    async fn create_topic(&self, name: &str) -> Option<String> {
        let controller = &self.groups.controller;
        let metadata = &self.groups.runtime.metadata;
        let settings = Vec::from(
            CREATED_TOPIC_CONFIGS.map(|(key, value)| (key.to_owned(), Some(value.to_owned()))),
        );
        let controller_id = controller.controller_id()?;
        if controller_id == metadata.node_id() {
            let topics =
                vec![NewTopic { settings, ..NewTopic::on_demand(name, &metadata.config()) }];
            let reply =
                controller.control(Command::CreateTopics { topics, validate_only: false }).await;
            let Ok(Reply::Created(mut results)) = reply else { return None };
            return results.pop()?.1.err().map(|error| error.to_string());
        }

        let configs =
            settings.into_iter().map(|(name, value)| RequestConfig { name, value }).collect();
        let topic = RequestTopic {
            name: name.to_owned(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: Vec::new(),
            configs,
        };
        let request = CreateTopicsRequest {
            topics: vec![topic],
            timeout_ms: TIMEOUT_MS,
            validate_only: false,
        };
        let mut response = self.call(controller_id, CREATE_TOPICS_VERSION, &request).await?;
        response.topics.pop()?.error_message
    }

    /// Appends a batch with `acks=all`, on this node or another.
    async fn append(&self, topic: &Topic, index: i32, batch: Bytes) -> Result<(), ProduceError> {
        let leader = PartitionIndex::new(index).and_then(|index| topic.partition(index)?.leader);
        let Some(leader) = leader else { return Err(leader_not_available(index)) };
        if leader == self.groups.runtime.metadata.node_id() {
            self.append_locally(topic, index, batch).await
        } else {
            self.append_remotely(leader, topic, index, batch).await
        }
    }

    /// Sends a batch to the partition's leader in a Produce request.
    async fn append_remotely(
        &self,
        leader: BrokerId,
        topic: &Topic,
        index: i32,
        batch: Bytes,
    ) -> Result<(), ProduceError> {
        let partition_data = vec![RequestPartitionData { index, records: Records::Here(batch) }];
        let topic_data =
            vec![RequestTopicData { name: String::new(), topic_id: topic.id, partition_data }];
        let request =
            ProduceRequest { transactional_id: None, acks: -1, timeout_ms: TIMEOUT_MS, topic_data };
        let response = self.call(leader, PRODUCE_VERSION, &request).await;
        let result = response
            .and_then(|mut response| response.responses.pop()?.partition_responses.pop())
            .ok_or_else(|| leader_not_available(index))?;
        if result.error_code != 0 {
            return Err((result.error_code.into(), result.error_message));
        }
        Ok(())
    }

    /// Appends a batch to a partition that this node leads, and waits until it is committed.
    async fn append_locally(
        &self,
        topic: &Topic,
        index: i32,
        batch: Bytes,
    ) -> Result<(), ProduceError> {
        let runtime = &self.groups.runtime;
        let unavailable = || leader_not_available(index);
        let partition = runtime
            .partitions
            .table()
            .topic_by_id(topic.id)
            .and_then(|topic| topic.partition(index).cloned());
        let partition = partition.ok_or_else(unavailable)?;
        let rules = partition.rules();
        let now = runtime.clock.wall();
        let epoch = partition.offsets(None).map_err(|_| unavailable())?.leader_epoch;

        // Validation compresses the batch if the topic has a codec.
        let valid = spawn_blocking_isolated("a validation of dead letters", move || {
            validate(&batch, &rules, now)
        })
        .await;
        let valid = valid
            .ok_or_else(unavailable)?
            .map_err(|error| (to_wire::invalid_batch(&error), Some(error.to_string())))?;
        let log = CoordinatorLog::new(partition, epoch);
        let status = log
            .append(runtime, &valid)
            .map_err(|error| (to_wire::write(&error), Some(error.to_string())))?;
        let AppendStatus::Pending(written) = status else { return Ok(()) };
        log.committed(runtime, &written).await.map_err(|error| match error {
            CommitError::NotLeader => unavailable(),
            CommitError::NotReplicated => (ErrorCode::NotEnoughReplicasAfterAppend, None),
            CommitError::Storage => (ErrorCode::KafkaStorageError, None),
        })
    }
}

impl BatchParams {
    /// Returns a batch, and the offset below which it covers `letters`. The batch has no bytes if
    /// those offsets need no letter. Blocks.
    fn build(&self) -> Result<(Bytes, i64), String> {
        // Half the limit leaves space for a codec that expands the records. A single record may
        // exceed it.
        let mut builder = BatchBuilder::new(BatchOptions {
            bytes_max: BATCH_BYTES_MAX.min(self.bytes_max / 2),
            ..BatchOptions::default()
        });
        let end =
            self.fill(&mut builder).map_err(|why| format!("the records cannot be read: {why}"))?;
        Ok((if builder.is_empty() { Bytes::new() } else { builder.finish().into() }, end))
    }

    fn fill(&self, builder: &mut BatchBuilder) -> Result<i64, String> {
        let all = self
            .letters
            .iter()
            .flat_map(|letters| letters.offsets.clone().map(move |offset| (offset, letters)));
        let mut waiting = all.take_while(|(offset, _)| *offset < self.end).peekable();
        while let Some(&(from, letters)) = waiting.peek() {
            if letters.cause == Cause::Rejected && !self.copies_records {
                if self.append(builder, from, letters, None).is_err() {
                    return Ok(from);
                }
                waiting.next();
                continue;
            }

            let found =
                self.source.content(from..from + 1, false).map_err(|error| error.to_string())?;
            let (content, end) = found.ok_or("they are not replicated yet")?;
            let bytes = match &content {
                Content::Batch(slice) => slice.to_vec().map_err(|error| error.to_string())?,
                Content::Deleted | Content::Empty => Vec::new(),
            };
            let batch = decompress(&bytes);
            let records = batch.iter().flat_map(|batch| {
                batch.records().map_while(Result::ok).map(move |one| (batch.offset_of(&one), one))
            });
            let mut records = records.peekable();
            while let Some((offset, letters)) = waiting.next_if(|(offset, _)| *offset < end) {
                while records.next_if(|(at, _)| *at < offset).is_some() {}
                let original = records.next_if(|(at, _)| *at == offset).map(|(_, record)| record);
                // Markers and compacted offsets are acquired like records, so they also reach the
                // limit if a member never acknowledges.
                let is_gap =
                    matches!(content, Content::Empty) || (batch.is_some() && original.is_none());
                if is_gap && letters.cause == Cause::DeliveryLimit {
                    continue;
                }
                if self.append(builder, offset, letters, original).is_err() {
                    return Ok(offset);
                }
            }
        }
        Ok(self.end)
    }

    /// Appends one dead letter. The headers, their order and the messages are those of Kafka 4.4.
    fn append(
        &self,
        builder: &mut BatchBuilder,
        offset: i64,
        letters: &DeadLetters,
        original: Option<Record<'_>>,
    ) -> Result<i32, BatchFull> {
        let tp = self.source.partition.tp();
        let [partition, offset, count] =
            [tp.partition.get().into(), offset, letters.delivery_count.into()]
                .map(|n: i64| n.to_string());
        let message = match letters.cause {
            Cause::Rejected => "Offset rejected by client.",
            Cause::DeliveryLimit => "Offset delivery count exceeded the threshold.",
        };
        let headers = [
            ("__dlq.errors.topic", tp.topic.as_str()),
            ("__dlq.errors.partition", partition.as_str()),
            ("__dlq.errors.offset", offset.as_str()),
            ("__dlq.errors.group", self.group.as_str()),
            ("__dlq.errors.delivery.count", count.as_str()),
            ("__dlq.errors.message", message),
        ];
        let headers = headers
            .map(|(key, value)| Header { key: key.as_bytes(), value: Some(value.as_bytes()) });
        let fits = |record: &Record<'_>| {
            record.key.unwrap_or_default().len() + record.value.unwrap_or_default().len()
                < self.bytes_max
        };
        let (key, value) = original
            .filter(|record| self.copies_records && fits(record))
            .map_or((None, None), |one| (one.key, one.value));
        builder.append(self.now.0, key, value, &headers)
    }
}

fn leader_not_available(index: i32) -> ProduceError {
    let message = format!("the leader of its partition {index} is not available");
    (ErrorCode::LeaderNotAvailable, Some(message))
}
