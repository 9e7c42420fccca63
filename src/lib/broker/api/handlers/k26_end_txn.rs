//! Key 26, EndTxn: commits or aborts a transaction.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::txn::{
    Producer, Protocol, TxnError, TxnRequest, TxnResponse, TxnResult,
};
use crate::broker::drivers::txn::producer_of;
use crate::broker::to_wire;
use crate::protocol::api::k26_end_txn::{EndTxnRequest, EndTxnResponse};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;

use super::downgrade_fenced;

/// First version that knows PRODUCER_FENCED.
const FENCED_FROM: i16 = 2;
/// First version in which ending a transaction bumps the producer epoch (KIP-890).
const BUMPS_FROM: i16 = 5;

/// Responds once the decision is durable. The coordinator sends the markers afterwards.
pub async fn handle(cx: &Context, version: i16, request: EndTxnRequest) -> EndTxnResponse {
    let protocol = if version >= BUMPS_FROM { Protocol::V2 } else { Protocol::V1 };
    match end(cx, protocol, &request).await {
        Ok(producer) => EndTxnResponse {
            producer_id: producer.id.get(),
            producer_epoch: producer.epoch.get(),
            ..EndTxnResponse::default()
        },
        Err(code) => EndTxnResponse {
            error_code: downgrade_fenced(FENCED_FROM, version, code).code(),
            ..EndTxnResponse::default()
        },
    }
}

async fn end(
    cx: &Context,
    protocol: Protocol,
    request: &EndTxnRequest,
) -> Result<Producer, ErrorCode> {
    cx.may(AclOperation::Write, AclResource::Transaction(&request.transactional_id))?;
    let producer =
        producer_of(request.producer_id, request.producer_epoch).map_err(to_wire::transaction)?;
    let ending = if request.committed { TxnResult::Commit } else { TxnResult::Abort };
    let id = request.transactional_id.as_str().into();
    let mut fresh = None;
    loop {
        let end_txn = TxnRequest::End { producer, ending, protocol, fresh };
        match cx.node.txn_service.submit(&id, end_txn).await.map_err(to_wire::unavailable)? {
            Ok(TxnResponse::Producer(producer)) => return Ok(producer),
            // The producer's epochs are exhausted: the markers use the last one, so it needs a new
            // id.
            Err(TxnError::ProducerIdNeeded) => {
                let id = cx.node.controller_client.next_producer_id(&cx.node.producer_ids).await;
                fresh = Some(id.map_err(|error| to_wire::no_producer_id(&error))?);
            }
            Err(error) => return Err(to_wire::transaction(error)),
            Ok(other @ (TxnResponse::Added | TxnResponse::Verified(_))) => {
                unreachable!("unexpected reply to End: {other:?}")
            }
        }
    }
}
