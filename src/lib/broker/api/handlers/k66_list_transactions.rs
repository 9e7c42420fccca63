//! Key 66, ListTransactions: the transactional ids that this node coordinates (KIP-664, KIP-994,
//! KIP-1152).

use std::collections::BTreeSet;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::txn::{Txn, TxnState};
use crate::broker::to_wire;
use crate::protocol::api::k66_list_transactions::{
    ListTransactionsRequest, ListTransactionsResponse, ResponseTransactionState,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::{Clock as _, TransactionalId, WallMs, limits, pattern};

/// Lists the transactions that match all given filters.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: ListTransactionsRequest,
) -> ListTransactionsResponse {
    let failed = |code: ErrorCode| ListTransactionsResponse {
        error_code: code.code(),
        ..ListTransactionsResponse::default()
    };
    let is_state = |name: &String| TxnState::ALL.iter().any(|state| state.name() == name);
    let unknown_state_filters =
        request.state_filters.iter().filter(|name| !is_state(name)).cloned().collect();
    let states: BTreeSet<&str> = request.state_filters.iter().map(String::as_str).collect();
    let producers: BTreeSet<i64> = request.producer_id_filters.iter().copied().collect();
    let now = cx.node.clock.wall();
    let matches = |id: &TransactionalId, txn: &Txn| {
        (states.is_empty() || states.contains(txn.state.name()))
            && (producers.is_empty() || producers.contains(&txn.producer.id.get()))
            && (request.duration_filter < 0 || age(txn, now) >= request.duration_filter)
            && cx.is_authorized(AclOperation::Describe, AclResource::Transaction(id))
    };

    let mut transaction_states = Vec::new();
    let listed = cx.node.txn_service.read_transactions(|transactions| {
        let matching = transactions.list().filter(|(id, txn)| matches(id, txn));
        transaction_states.extend(matching.map(|(id, txn)| ResponseTransactionState {
            transactional_id: id.to_string(),
            producer_id: txn.producer.id.get(),
            transaction_state: txn.state.name().to_owned(),
        }));
    });
    let listed = listed.await;

    if let Some(text) = request.transactional_id_pattern.filter(|text| !text.is_empty()) {
        // Any client can send a pattern, so it is compiled and matched on a thread pool.
        let matching = move || {
            let pattern = pattern::compile(&text, limits::PATTERN_BYTES_MAX)?;
            transaction_states.retain(|state| pattern.is_match(&state.transactional_id));
            Some(transaction_states)
        };
        let Some(Some(matching)) = cx.node.pools.cpu.run(matching).await else {
            return failed(ErrorCode::InvalidRegularExpression);
        };
        transaction_states = matching;
    }

    match listed {
        Ok(()) => ListTransactionsResponse {
            unknown_state_filters,
            transaction_states,
            ..ListTransactionsResponse::default()
        },
        Err(unavailable) => failed(to_wire::unavailable(unavailable)),
    }
}

/// Returns the milliseconds since the transaction began. As in Kafka, an id that never had a
/// transaction passes any duration filter.
fn age(txn: &Txn, now: WallMs) -> i64 {
    txn.started_at.map_or(i64::MAX, |at| now.0 - at.0)
}
