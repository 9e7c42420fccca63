//! Key 25, AddOffsetsToTxn: prepares a transaction to commit a group's offsets.

use std::collections::BTreeSet;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::txn::{Protocol, TxnRequest};
use crate::broker::drivers::txn::producer_of;
use crate::broker::storage::OFFSETS_TOPIC;
use crate::broker::to_wire;
use crate::protocol::api::k25_add_offsets_to_txn::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::{PartitionIndex, TopicName, TopicPartition};

use super::downgrade_fenced;

/// First version that knows PRODUCER_FENCED.
const FENCED_FROM: i16 = 2;

/// Adds the group's partition of `__consumer_offsets` to the transaction.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: AddOffsetsToTxnRequest,
) -> AddOffsetsToTxnResponse {
    let code = add(cx, &request).await.err().unwrap_or(ErrorCode::None);
    AddOffsetsToTxnResponse {
        error_code: downgrade_fenced(FENCED_FROM, version, code).code(),
        ..AddOffsetsToTxnResponse::default()
    }
}

async fn add(cx: &Context, request: &AddOffsetsToTxnRequest) -> Result<(), ErrorCode> {
    cx.may(AclOperation::Write, AclResource::Transaction(&request.transactional_id))?;
    cx.may(AclOperation::Read, AclResource::Group(&request.group_id))?;
    if cx.node.image().topic(OFFSETS_TOPIC).is_none() {
        let _ = cx.node.controller_client.create_on_demand(&[OFFSETS_TOPIC]).await;
    }
    let index = cx
        .node
        .metadata
        .partition_of_key(OFFSETS_TOPIC, &request.group_id)
        .and_then(PartitionIndex::new);
    let partition = index.ok_or(ErrorCode::CoordinatorNotAvailable)?;
    let topic = TopicName::new(OFFSETS_TOPIC).expect("it is a topic's name");
    let producer =
        producer_of(request.producer_id, request.producer_epoch).map_err(to_wire::transaction)?;
    let add = TxnRequest::Add {
        producer,
        partitions: BTreeSet::from([TopicPartition { topic, partition }]),
        protocol: Protocol::V1,
    };
    let id = request.transactional_id.as_str().into();
    let reply = cx.node.txn_service.submit(&id, add).await.map_err(to_wire::unavailable)?;
    reply.map(drop).map_err(to_wire::transaction)
}
