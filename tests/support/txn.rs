//! The steps of a transaction, as single requests.

use klog::internal::protocol::api::k00_produce::ProduceRequest;
use klog::internal::protocol::api::k22_init_producer_id::InitProducerIdRequest;
use klog::internal::protocol::api::k24_add_partitions_to_txn as k24;
use klog::internal::protocol::api::k26_end_txn::EndTxnRequest;
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{Attributes, BatchBuilder, BatchOptions, ProducerStamp};

use super::produce::Produce;
use super::raw::RawConnection;
use super::wait::{TEST_TIMEOUT, until};

pub const TOPIC: &str = "orders";

pub const ID: &str = "worker-1";

pub struct Producer {
    pub id: i64,
    pub epoch: i16,
}

pub fn init(conn: &mut RawConnection) -> Producer {
    let request = InitProducerIdRequest {
        transactional_id: Some(ID.into()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    };
    until("a producer id", TEST_TIMEOUT, || {
        let response = conn.call(4, &request);
        (response.error_code == 0)
            .then_some(Producer { id: response.producer_id, epoch: response.producer_epoch })
    })
}

pub fn produce(
    conn: &mut RawConnection,
    version: i16,
    producer: &Producer,
    base_sequence: i32,
) -> ErrorCode {
    conn.call(version, &one_batch(producer, base_sequence)).responses[0].partition_responses[0]
        .error_code
        .into()
}

pub fn one_batch(producer: &Producer, base_sequence: i32) -> ProduceRequest {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.set_producer(ProducerStamp { id: producer.id, epoch: producer.epoch, base_sequence });
    builder.set_attributes(Attributes::default().transactional());
    builder.append(1_700_000_000_000, None, Some(b"done"), &[]).unwrap();
    Produce::to(TOPIC).transactional_id(ID).batch(0, builder.finish()).build()
}

pub fn add_partition(conn: &mut RawConnection, producer: &Producer) {
    let request = k24::AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: ID.into(),
        v3_and_below_producer_id: producer.id,
        v3_and_below_producer_epoch: producer.epoch,
        v3_and_below_topics: vec![k24::RequestTopic {
            name: TOPIC.into(),
            partitions: vec![0],
            ..Default::default()
        }],
        ..Default::default()
    };
    until("the partition is in", TEST_TIMEOUT, || {
        let response = conn.call(3, &request);
        (response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
            == 0)
            .then_some(())
    });
}

/// Ends the transaction, retrying while the coordinator is loading.
pub fn end(conn: &mut RawConnection, producer: &Producer, committed: bool) -> ErrorCode {
    let request = EndTxnRequest {
        transactional_id: ID.into(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        committed,
    };
    until("the coordinator has loaded", TEST_TIMEOUT, || {
        let code = ErrorCode::from(conn.call(3, &request).error_code);
        (code != ErrorCode::CoordinatorLoadInProgress).then_some(code)
    })
}
