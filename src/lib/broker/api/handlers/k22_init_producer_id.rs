//! Key 22, InitProducerId: assigns an id to an idempotent producer, or an id and epoch to a
//! transactional one.

use std::sync::Arc;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::txn::{InitParams, TxnError, TxnRequest, TxnResponse};
use crate::broker::drivers::txn::producer_of;
use crate::broker::storage::TRANSACTIONS_TOPIC;
use crate::broker::to_wire;
use crate::protocol::api::k22_init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::ProducerId;

use super::downgrade_fenced;

/// First version that knows PRODUCER_FENCED.
const FENCED_FROM: i16 = 4;

/// Without a transactional id, returns a new producer id with epoch 0 and ignores the rest of the
/// request.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: InitProducerIdRequest,
) -> InitProducerIdResponse {
    let given = match &request.transactional_id {
        None => match cx.may_write_somewhere() {
            Ok(()) => new_producer_id(cx).await.map(|id| (id.get(), 0)),
            Err(code) => Err(code),
        },
        Some(transactional_id) => transactional(cx, transactional_id, &request).await,
    };
    match given {
        Ok((producer_id, producer_epoch)) => InitProducerIdResponse {
            producer_id,
            producer_epoch,
            ..InitProducerIdResponse::default()
        },
        Err(code) => {
            let error_code = downgrade_fenced(FENCED_FROM, version, code).code();
            InitProducerIdResponse {
                error_code,
                producer_epoch: -1,
                ..InitProducerIdResponse::default()
            }
        }
    }
}

async fn new_producer_id(cx: &Context) -> Result<ProducerId, ErrorCode> {
    cx.node
        .controller_client
        .next_producer_id(&cx.node.producer_ids)
        .await
        .map_err(|error| to_wire::no_producer_id(&error))
}

async fn transactional(
    cx: &Context,
    transactional_id: &str,
    request: &InitProducerIdRequest,
) -> Result<(i64, i16), ErrorCode> {
    cx.may(AclOperation::Write, AclResource::Transaction(transactional_id))?;
    let known = match (request.producer_id, request.producer_epoch) {
        (-1, -1) => None,
        (-1, _) | (_, -1) => return Err(ErrorCode::InvalidRequest),
        (id, epoch) => Some(producer_of(id, epoch).map_err(to_wire::transaction)?),
    };
    if cx.node.image().topic(TRANSACTIONS_TOPIC).is_none() {
        // A client may skip FindCoordinator if it remembers its coordinator from before the
        // cluster's data was reset.
        let _ = cx.node.controller_client.create_on_demand(&[TRANSACTIONS_TOPIC]).await;
    }

    let id = Arc::from(transactional_id);
    let mut fresh_id = None;
    loop {
        let init =
            InitParams { timeout_ms: request.transaction_timeout_ms, known, fresh: fresh_id };
        let reply = cx.node.txn_service.submit(&id, TxnRequest::Init(init)).await;
        match reply.map_err(to_wire::unavailable)? {
            Ok(TxnResponse::Producer(producer)) => {
                return Ok((producer.id.get(), producer.epoch.get()));
            }
            // An id is allocated only on demand. Most requests need none, and allocating may take a
            // round trip to the controller.
            Err(TxnError::ProducerIdNeeded) => fresh_id = Some(new_producer_id(cx).await?),
            Err(error) => return Err(to_wire::transaction(error)),
            Ok(other @ (TxnResponse::Added | TxnResponse::Verified(_))) => {
                unreachable!("unexpected reply to Init: {other:?}")
            }
        }
    }
}
