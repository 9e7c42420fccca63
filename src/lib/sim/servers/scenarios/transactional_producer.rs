//! Transactions in single requests.

use std::time::Duration;

use crate::host::simulated::Machine;
use crate::protocol::api::k00_produce::ProduceRequest;
use crate::protocol::api::k22_init_producer_id::InitProducerIdRequest;
use crate::protocol::api::k26_end_txn::EndTxnRequest;
use crate::protocol::api::{k24_add_partitions_to_txn as k24, k61_describe_producers as k61};
use crate::protocol::error::ErrorCode;
use crate::protocol::records::{Attributes, BatchBuilder, BatchOptions, ProducerStamp};

use super::requests::{NO_TIMEOUT_MS, RawClient, now_ms, produce_request};
use super::steps::{Attempts, TOPIC};

pub const TRANSACTIONAL_ID: &str = "worker-1";
/// How long the previous transaction may take to complete.
const ADD_TIMEOUT: Duration = Duration::from_secs(4);

/// A producer that takes each step of a transaction with single requests.
pub struct TransactionalProducer {
    coordinator: RawClient,
    pub leader: RawClient,
    id: i64,
    epoch: i16,
}

impl TransactionalProducer {
    pub async fn init(coordinator: Machine, leader: Machine) -> TransactionalProducer {
        let coordinator = RawClient::connect(coordinator).await;
        let leader = RawClient::connect(leader).await;
        let request = InitProducerIdRequest {
            transactional_id: Some(TRANSACTIONAL_ID.into()),
            transaction_timeout_ms: NO_TIMEOUT_MS,
            ..Default::default()
        };
        let response = coordinator.call_until_ok(4, &request).await;
        let id = response.producer_id;
        TransactionalProducer { coordinator, leader, id, epoch: response.producer_epoch }
    }

    /// Begins a transaction, once the previous one is complete, and writes one record.
    pub async fn write(&self, base_sequence: i32) {
        let partitions = vec![0];
        let topic = k24::RequestTopic { name: TOPIC.into(), partitions, ..Default::default() };
        let add = k24::AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: TRANSACTIONAL_ID.into(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![topic],
            ..Default::default()
        };
        let mut attempts = Attempts::new("the partition is added", ADD_TIMEOUT);
        loop {
            let added = self.coordinator.call(3, &add).await;
            let topic = &added.results_by_topic_v3_and_below[0];
            if topic.results_by_partition[0].partition_error_code == 0 {
                break;
            }
            attempts.pause().await;
        }

        self.leader.call_until_ok(11, &self.one_record(base_sequence)).await;
    }

    /// Sends one record without adding its partition to the transaction.
    pub async fn write_unregistered(&self) -> ErrorCode {
        let response = self.leader.call(11, &self.one_record(0)).await;
        response.responses[0].partition_responses[0].error_code.into()
    }

    fn one_record(&self, base_sequence: i32) -> ProduceRequest {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.set_producer(ProducerStamp { id: self.id, epoch: self.epoch, base_sequence });
        batch.set_attributes(Attributes::default().transactional());
        batch.append(now_ms(), None, Some(b"done"), &[]).expect("the record is small");
        let mut produce = produce_request(batch);
        produce.transactional_id = Some(TRANSACTIONAL_ID.into());
        produce
    }

    pub async fn commit(&self) {
        let request = EndTxnRequest {
            transactional_id: TRANSACTIONAL_ID.into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed: true,
        };
        let response = self.coordinator.call(3, &request).await;
        assert_eq!(ErrorCode::from(response.error_code), ErrorCode::None);
    }

    /// Returns the first offset of the open transaction, or -1.
    pub async fn open_transaction_start(&self) -> i64 {
        let topics = vec![k61::RequestTopic { name: TOPIC.into(), partition_indexes: vec![0] }];
        let response = self.leader.call(0, &k61::DescribeProducersRequest { topics }).await;
        response.topics[0].partitions[0].active_producers[0].current_txn_start_offset
    }
}
