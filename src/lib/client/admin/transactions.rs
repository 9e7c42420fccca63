//! Admin calls that list and describe transactions and producers, and abort hanging transactions.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::{Admin, BrokerErrors, ClientError, ItemResults, indexes_by_topic, parse_partition};
use crate::client::error::is_retriable;
use crate::client::internal_topics::TRANSACTIONS_TOPIC;
use crate::client::{CoordinatorKey, Effect, Recipient};
use crate::protocol::api::k22_init_producer_id::InitProducerIdRequest;
use crate::protocol::api::k27_write_txn_markers::{
    RequestMarker, RequestTopic as MarkerTopic, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use crate::protocol::api::k61_describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, RequestTopic as ProducersTopic,
    ResponseActiveProducer,
};
use crate::protocol::api::k65_describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ResponseTransactionState,
};
use crate::protocol::api::k66_list_transactions::{
    ListTransactionsRequest, ResponseTransactionState as ListedState,
};
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, Offset, ProducerEpoch, ProducerId, TopicPartition, WallMs};

/// An entry of [`Admin::list_transactions`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransactionListing {
    /// The transactional id.
    pub id: String,
    /// Kafka's name for the state, such as `Empty`, `Ongoing`, `PrepareCommit` or `CompleteCommit`.
    pub state: String,
    /// The id of the current producer.
    pub producer_id: i64,
    /// The transaction coordinator.
    pub coordinator: BrokerId,
}

/// Filters for [`Admin::list_transactions`]. All of them must match. The default matches
/// everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransactionFilter {
    /// The states to match; empty matches any.
    pub states: Vec<String>,
    /// The producer ids to match; empty matches any.
    pub producer_ids: Vec<ProducerId>,
    /// Matches only transactions that have been open for longer than this.
    pub open_longer_than: Option<Duration>,
}

/// A transactional id and its last transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionInfo {
    /// The transactional id.
    pub id: String,
    /// Kafka's name for the state.
    pub state: String,
    /// The transaction coordinator.
    pub coordinator: BrokerId,
    /// The id and epoch of the current producer.
    pub producer: Option<(ProducerId, ProducerEpoch)>,
    /// The producer's `transaction.timeout.ms`.
    pub timeout: Duration,
    /// When the open transaction began.
    pub started: Option<WallMs>,
    /// The partitions that the open transaction wrote to.
    pub partitions: Vec<TopicPartition>,
}

/// A producer whose state a partition still holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveProducer {
    /// The producer id.
    pub id: ProducerId,
    /// The producer epoch.
    pub epoch: ProducerEpoch,
    /// The sequence number of the producer's last record.
    pub last_sequence: Option<i32>,
    /// The timestamp of the producer's last record.
    pub last_written: Option<WallMs>,
    /// The epoch of the coordinator that wrote the producer's last transaction marker in this
    /// partition.
    pub coordinator_epoch: Option<i32>,
    /// The first offset of the producer's open transaction in this partition.
    pub open_from: Option<Offset>,
}

impl TransactionInfo {
    /// Returns whether a transaction is open.
    pub fn is_open(&self) -> bool {
        self.state == "Ongoing"
    }

    /// Returns whether no transaction is open or still completing. Until then, `read_committed`
    /// consumers wait.
    pub fn is_ended(&self) -> bool {
        is_ended(&self.state)
    }
}

impl Admin {
    /// Returns the matching transactional ids, sorted, and an error for each coordinator that
    /// failed.
    ///
    /// Fails with [`ClientError::Unsupported`] if the filter has a duration and a broker does not
    /// support that.
    pub async fn list_transactions(
        &self,
        filter: &TransactionFilter,
    ) -> Result<(Vec<TransactionListing>, BrokerErrors), ClientError> {
        let duration = |longest: Duration| i64::try_from(longest.as_millis()).unwrap_or(i64::MAX);
        let request = ListTransactionsRequest {
            state_filters: filter.states.clone(),
            producer_id_filters: filter.producer_ids.iter().map(|id| id.get()).collect(),
            duration_filter: filter.open_longer_than.map_or(-1, duration),
            ..ListTransactionsRequest::default()
        };
        let (parts, mut failed) =
            self.list_at_coordinators(TRANSACTIONS_TOPIC, &request, |part| part.error_code).await?;
        let is_unsupported = |_: &BrokerId, error: &mut ClientError| {
            matches!(error, ClientError::Unsupported { .. })
        };
        let unsupported = failed.extract_if(.., is_unsupported).next();
        if let Some((_, error)) = unsupported {
            return Err(error);
        }

        let mut listed = Vec::new();
        for (broker, response) in parts {
            // Brokers apply the duration filter to an id's last transaction even if it has
            // completed.
            let is_match = |state: &ListedState| {
                filter.open_longer_than.is_none() || !is_ended(&state.transaction_state)
            };
            listed.extend(response.transaction_states.into_iter().filter(is_match).map(|state| {
                TransactionListing {
                    id: state.transactional_id,
                    state: state.transaction_state,
                    producer_id: state.producer_id,
                    coordinator: broker,
                }
            }));
        }
        listed.sort();
        Ok((listed, failed))
    }

    /// Describes the current transaction of each transactional id.
    pub async fn describe_transactions(
        &self,
        ids: &[String],
    ) -> Result<ItemResults<String, TransactionInfo>, ClientError> {
        let requests = ids.iter().map(async |id| (id.clone(), self.describe_transaction(id).await));
        Ok(crate::client::concurrently(requests).await)
    }

    /// Like [`Admin::describe_transactions`], for a single id.
    pub async fn describe_transaction(&self, id: &str) -> Result<TransactionInfo, ClientError> {
        let key = CoordinatorKey::Transaction(id.to_owned());
        let request = DescribeTransactionsRequest { transactional_ids: vec![id.to_owned()] };
        let code = |r: &DescribeTransactionsResponse| {
            r.transaction_states.first().map_or(0, |state| state.error_code)
        };
        let response = self
            .client
            .request(Recipient::Coordinator(&key), &request)
            .retry(code)
            .retry_codes(is_retriable)
            .send()
            .await?;
        ClientError::check(|| key.to_string(), code(&response), None)?;
        let coordinator = self.client.coordinator_of(&key).await?;
        let missing =
            || ClientError::broker(key.to_string(), ErrorCode::TransactionalIdNotFound, None);
        response
            .transaction_states
            .into_iter()
            .next()
            .map(|state| transaction_info(state, coordinator))
            .ok_or_else(missing)
    }

    /// Returns each partition's active producers and their open transactions.
    pub async fn describe_producers(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<ItemResults<TopicPartition, Vec<ActiveProducer>>, ClientError> {
        let requested: Vec<(TopicPartition, ())> =
            partitions.iter().map(|tp| (tp.clone(), ())).collect();
        let build = |items: &[(TopicPartition, ())]| {
            let topic = |(name, partition_indexes)| ProducersTopic { name, partition_indexes };
            DescribeProducersRequest {
                topics: indexes_by_topic(items.iter().map(|(tp, ())| tp)).map(topic).collect(),
            }
        };

        let parse = |response: DescribeProducersResponse| {
            let mut results = Vec::new();
            for topic in response.topics {
                for partition in topic.partitions {
                    let Some(tp) = parse_partition(&topic.name, partition.partition_index) else {
                        continue;
                    };
                    let checked = ClientError::check(
                        || tp.to_string(),
                        partition.error_code,
                        partition.error_message,
                    );
                    let producers = partition
                        .active_producers
                        .into_iter()
                        .filter_map(active_producer)
                        .collect();
                    results.push((tp, checked.map(|()| producers)));
                }
            }
            results
        };
        self.client.send_to_leaders(&requested, Effect::Read, self.timeout, build, parse).await
    }

    /// Fences the producer that uses this transactional id, which aborts its open transaction.
    pub async fn fence_producer(&self, id: &str) -> Result<(), ClientError> {
        let key = CoordinatorKey::Transaction(id.to_owned());
        // The timeout is never used, because the next producer sets its own.
        let request = InitProducerIdRequest {
            transactional_id: Some(id.to_owned()),
            transaction_timeout_ms: 1,
            ..InitProducerIdRequest::default()
        };
        let request =
            self.client.request(Recipient::Coordinator(&key), &request).effect(Effect::Write);
        let response = request.retry(|r| r.error_code).retry_codes(is_retriable).send().await?;
        ClientError::check(|| key.to_string(), response.error_code, None)
    }

    /// Aborts a hanging transaction by writing an abort marker directly to one partition (KIP-664).
    ///
    /// Use it only for a transaction that no coordinator knows, which would otherwise block
    /// `read_committed` consumers forever.
    ///
    /// The marker would also abort the producer's next transaction, so it is retried only while
    /// this one is still open.
    pub async fn abort_in_partition(
        &self,
        tp: &TopicPartition,
        producer: &ActiveProducer,
    ) -> Result<(), ClientError> {
        let topic = MarkerTopic {
            name: tp.topic.to_string(),
            partition_indexes: vec![tp.partition.get()],
            ..MarkerTopic::default()
        };
        let marker = RequestMarker {
            producer_id: producer.id.get(),
            producer_epoch: producer.epoch.get(),
            transaction_result: false,
            topics: vec![topic],
            coordinator_epoch: producer.coordinator_epoch.unwrap_or(0),
            ..RequestMarker::default()
        };
        let request = WriteTxnMarkersRequest { markers: vec![marker] };

        let was_sent = AtomicBool::new(false);
        let attempt = || async {
            if was_sent.load(Ordering::Relaxed) && !self.is_still_open(tp, producer).await? {
                return Ok(());
            }
            let leader = self.current_leader(tp).await?;
            was_sent.store(true, Ordering::Relaxed);
            let response = self
                .client
                .request(Recipient::Broker(leader), &request)
                .total_timeout(self.timeout)
                .send()
                .await?;
            ClientError::check_item(
                || tp.to_string(),
                marker_error(&response).map(|code| (code, None)),
            )
        };
        let aborted = self.client.retry("WriteTxnMarkers", attempt).await;
        aborted.map_err(|error| error.in_doubt_if(was_sent.into_inner()))
    }

    /// Returns whether the transaction that `producer` had open when it was described is still
    /// open.
    async fn is_still_open(
        &self,
        tp: &TopicPartition,
        producer: &ActiveProducer,
    ) -> Result<bool, ClientError> {
        let mut active = Vec::new();
        for (_, found) in self.describe_producers(std::slice::from_ref(tp)).await? {
            active.extend(found?);
        }
        Ok(active.iter().any(|now| now.id == producer.id && now.open_from == producer.open_from))
    }

    async fn current_leader(&self, tp: &TopicPartition) -> Result<BrokerId, ClientError> {
        let topic = self.client.refresh_topic(&tp.topic, false).await?;
        let Some(partition) = topic.partition(tp.partition) else {
            return Err(ClientError::UnknownPartition {
                tp: tp.clone(),
                partitions_count: topic.partitions.len(),
            });
        };
        partition.leader.ok_or_else(|| ClientError::NoLeader { tp: tp.clone() })
    }
}

/// Returns the result of a request for one marker in one partition.
fn marker_error(response: &WriteTxnMarkersResponse) -> Option<i16> {
    Some(response.markers.first()?.topics.first()?.partitions.first()?.error_code)
}

fn is_ended(state: &str) -> bool {
    matches!(state, "Empty" | "CompleteCommit" | "CompleteAbort" | "Dead")
}

fn transaction_info(state: ResponseTransactionState, coordinator: BrokerId) -> TransactionInfo {
    let topics = state.topics.into_iter();
    let partitions: BTreeSet<TopicPartition> = topics
        .flat_map(|topic| {
            topic
                .partitions
                .into_iter()
                .filter_map(move |number| parse_partition(&topic.topic, number))
        })
        .collect();
    TransactionInfo {
        id: state.transactional_id,
        state: state.transaction_state,
        coordinator,
        producer: ProducerId::new(state.producer_id).zip(ProducerEpoch::new(state.producer_epoch)),
        timeout: Duration::from_millis(
            u64::try_from(state.transaction_timeout_ms).unwrap_or_default(),
        ),
        started: Some(state.transaction_start_time_ms).filter(|ms| *ms >= 0).map(WallMs),
        partitions: partitions.into_iter().collect(),
    }
}

fn active_producer(producer: ResponseActiveProducer) -> Option<ActiveProducer> {
    let non_negative = |number: i32| Some(number).filter(|number| *number >= 0);
    Some(ActiveProducer {
        id: ProducerId::new(producer.producer_id)?,
        epoch: ProducerEpoch::new(i16::try_from(producer.producer_epoch).ok()?)?,
        last_sequence: non_negative(producer.last_sequence),
        last_written: Some(producer.last_timestamp).filter(|ms| *ms >= 0).map(WallMs),
        coordinator_epoch: non_negative(producer.coordinator_epoch),
        open_from: Offset::new(producer.current_txn_start_offset),
    })
}
