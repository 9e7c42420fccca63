//! Key 26, EndTxn: a transaction is committed or aborted. From version 5 on its producer gets another epoch with each end (KIP-890).

use crate::access::AclOperation;
use crate::broker::api::authorization::On;
use crate::broker::api::context::Context;
use crate::broker::drivers::txn::producer_of;
use crate::broker::to_wire;
use crate::txn::{Ask, Ending, Producer, Protocol, Replied, TxnError};
use crate::wire::api::k26_end_txn::{EndTxnRequest, EndTxnResponse};
use crate::wire::error::ErrorCode;

use super::fenced_since;

/// From here on clients know PRODUCER_FENCED.
const FENCED_FROM: i16 = 2;
/// From here on an end bumps the epoch.
const BUMPS_FROM: i16 = 5;

/// Answers as soon as the end is decided for good; the partitions are told by the coordinator.
pub async fn handle(cx: &Context, version: i16, request: EndTxnRequest) -> EndTxnResponse {
    let protocol = if BUMPS_FROM <= version { Protocol::V2 } else { Protocol::V1 };
    match end(cx, protocol, &request).await {
        Ok(producer) => {
            EndTxnResponse { producer_id: producer.id.get(), producer_epoch: producer.epoch.get(), ..EndTxnResponse::default() }
        }
        Err(code) => EndTxnResponse { error_code: fenced_since(FENCED_FROM, version, code).code(), ..EndTxnResponse::default() },
    }
}

async fn end(cx: &Context, protocol: Protocol, request: &EndTxnRequest) -> Result<Producer, ErrorCode> {
    cx.may(AclOperation::Write, On::Transaction(&request.transactional_id))?;
    let producer = producer_of(request.producer_id, request.producer_epoch).map_err(to_wire::transaction)?;
    let ending = if request.committed { Ending::Commit } else { Ending::Abort };
    let id = request.transactional_id.as_str().into();
    let mut fresh = None;
    loop {
        let ask = Ask::End { producer, ending, protocol, fresh };
        match cx.node.txn_service.ask_transaction(&id, ask).await.map_err(to_wire::unavailable)? {
            Ok(Replied::Producer(producer)) => return Ok(producer),
            // Its last epoch goes to the markers.
            Err(TxnError::ProducerIdNeeded) => {
                fresh = Some(
                    cx.node
                        .controller_client
                        .next_producer_id(&cx.node.producer_ids)
                        .await
                        .map_err(|error| to_wire::no_producer_id(&error))?,
                );
            }
            Err(error) => return Err(to_wire::transaction(error)),
            Ok(other @ (Replied::Added | Replied::Verified(_))) => unreachable!("an end is answered by a producer, not {other:?}"),
        }
    }
}
