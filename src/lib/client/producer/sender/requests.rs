//! Builds the Produce requests for the batches that the sender has chosen, and submits them.

use bytes::Bytes;

use super::{
    Acks, BTreeMap, Batch, BrokerId, ClientError, Codec, Connection, PartitionSendState,
    ProduceRequest, ProduceResponse, ProduceResult, REQUEST_BYTES, Records, RequestPartitionData,
    RequestTopicData, Sender, TaskResult, TopicName, TopicPartition, Uuid, ZSTD_VERSION, lock,
};

impl Sender {
    /// Sends batches to a broker, in requests of at most [`REQUEST_BYTES`] and `max.request.size`.
    pub(super) async fn send(&mut self, broker: BrokerId, batches: Vec<(TopicPartition, Batch)>) {
        let mut request = Vec::new();
        let mut bytes_len = 0;
        for (tp, batch) in batches {
            let is_full = bytes_len + batch.bytes.len()
                > REQUEST_BYTES.min(self.accumulator.config.request_bytes_max);
            if is_full && !request.is_empty() {
                self.send_request(broker, std::mem::take(&mut request)).await;
                bytes_len = 0;
            }
            bytes_len += batch.bytes.len();
            request.push((tp, batch));
        }
        self.send_request(broker, request).await;
    }

    /// Returns the configured acks, but `acks=1` in place of `acks=0` if a record may be too large
    /// for its topic. The broker would reject it by closing the connection, which loses the
    /// requests behind it.
    fn acks_for(&self, batches: &[(TopicPartition, Batch)]) -> Acks {
        let may_be_too_large = |(tp, batch): &(TopicPartition, Batch)| {
            let limit = lock(&self.accumulator.topics).get(&tp.topic)?.batch_bytes_max()?;
            Some(batch.uncompressed_len > limit)
        };
        match self.accumulator.config.acks {
            Acks::None if batches.iter().any(|it| may_be_too_large(it) == Some(true)) => {
                Acks::Leader
            }
            acks => acks,
        }
    }

    /// Returns the request for `batches`, its record buffers by slot, and its highest version.
    fn build_request(
        &self,
        batches: &[(TopicPartition, Batch)],
    ) -> (ProduceRequest, Vec<Bytes>, i16) {
        let cluster = self.client.cluster();
        let mut topics: BTreeMap<&TopicName, RequestTopicData> = BTreeMap::new();
        let mut slots = Vec::with_capacity(batches.len());
        let mut all_ids = true;
        for (slot, (tp, batch)) in (0..).zip(batches) {
            let topic = topics.entry(&tp.topic).or_insert_with(|| {
                let topic_id = self
                    .partitions
                    .get(tp)
                    .and_then(PartitionSendState::pinned)
                    .or_else(|| cluster.topic_id(&tp.topic))
                    .unwrap_or(Uuid::ZERO);
                RequestTopicData {
                    name: tp.topic.as_str().to_owned(),
                    topic_id,
                    partition_data: Vec::new(),
                }
            });
            all_ids &= topic.topic_id != Uuid::ZERO;
            let records = Records::Elsewhere { slot, bytes_len: batch.bytes.len() };
            topic.partition_data.push(RequestPartitionData { index: tp.partition.get(), records });
            slots.push(batch.bytes.clone());
        }

        let request_timeout = self.client.config().request_timeout;
        let request = ProduceRequest {
            transactional_id: self
                .transactions
                .as_ref()
                .map(|transactions| transactions.id().to_owned()),
            acks: self.acks_for(batches).wire(),
            timeout_ms: i32::try_from(request_timeout.as_millis()).unwrap_or(i32::MAX),
            topic_data: topics.into_values().collect(),
        };

        // Produce v13 identifies topics only by id.
        let max_version = if all_ids { i16::MAX } else { 12 };
        let max_version = self.transactions.as_ref().map_or(max_version, |transactions| {
            max_version.min(transactions.produce_max_version())
        });
        (request, slots, max_version)
    }

    async fn send_request(&mut self, broker: BrokerId, batches: Vec<(TopicPartition, Batch)>) {
        let (request, slots, max_version) = self.build_request(&batches);
        let node = self.brokers.entry(broker).or_default();
        node.in_flight += 1;
        self.requests_in_flight += 1;
        let number = node.next_sent;
        node.next_sent += 1;
        let produced =
            move |result| TaskResult::Produced(broker, number, ProduceResult { result, batches });

        let connection = node.connection.clone().ok_or(ClientError::Closed("connection"));
        let checked =
            connection.and_then(|connection| self.check_codec(&connection).map(|()| connection));
        let connection = match checked {
            Ok(connection) => connection,
            Err(error) => {
                self.on_task_result(produced(Err(error)));
                return;
            }
        };

        if request.acks == Acks::None.wire() {
            self.accumulator.unacknowledged.record(broker, &connection);
            // A separate task sends it, so that a broker that stops reading does not delay the
            // others.
            self.spawn(async move {
                let sent = connection.send_without_response(max_version, &request, slots).await;
                produced(sent.map(|()| None))
            });
            return;
        }
        match connection.submit(max_version, &request, slots).await {
            Err(error) => self.on_task_result(produced(Err(error))),
            Ok(pending) => self.spawn(async move {
                let result = connection.receive(pending).await;
                produced(result.map(|response| Some(with_topic_names(response, &request))))
            }),
        }
    }

    /// Checks for zstd support (KIP-110), because an older broker has no error code that would
    /// explain the rejection.
    fn check_codec(&self, connection: &Connection) -> Result<(), ClientError> {
        let is_zstd = matches!(self.accumulator.config.compression, Codec::Zstd(_));
        if is_zstd && connection.version::<ProduceRequest>(i16::MAX)? < ZSTD_VERSION {
            return Err(connection.unsupported("zstd (requires Kafka 2.1 or later)".to_owned()));
        }
        Ok(())
    }
}

/// Fills in the topic names, which v13 responses omit. They come from the request, because the
/// metadata may have changed since.
fn with_topic_names(mut response: ProduceResponse, request: &ProduceRequest) -> ProduceResponse {
    for topic in response.responses.iter_mut().filter(|topic| topic.name.is_empty()) {
        if let Some(requested) =
            request.topic_data.iter().find(|requested| requested.topic_id == topic.topic_id)
        {
            topic.name.clone_from(&requested.name);
        }
    }
    response
}
