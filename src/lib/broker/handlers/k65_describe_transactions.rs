//! Key 65, DescribeTransactions: how far transactions are (KIP-664).

use crate::access::AclOperation;
use crate::txn::Txn;
use crate::types::TopicPartition;
use crate::wire::api::k65_describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ResponseTopic, ResponseTransactionState,
};
use crate::wire::error::ErrorCode;

use super::super::context::Context;
use super::super::rights::On;
use super::super::to_wire;
use super::once;

/// Describes each transactional id that this node coordinates.
pub async fn handle(cx: &Context, _version: i16, request: DescribeTransactionsRequest) -> DescribeTransactionsResponse {
    let mut response = DescribeTransactionsResponse::default();
    for id in once(request.transactional_ids, String::clone) {
        let may_see = |topic: &str| cx.has_right(AclOperation::Describe, On::Topic(topic));
        let described = |txn: &Txn| described(txn, may_see);
        let found = match cx.may(AclOperation::Describe, On::Transaction(&id)) {
            Err(code) => Err(code),
            Ok(()) if id.is_empty() => Err(ErrorCode::InvalidRequest),
            Ok(()) => match cx.node.read_transaction(&id, |transactions| transactions.describe(&id).map(described)).await {
                Ok(found) => found.ok_or(ErrorCode::TransactionalIdNotFound),
                Err(unavailable) => Err(to_wire::unavailable(unavailable)),
            },
        };
        let state =
            found.unwrap_or_else(|code| ResponseTransactionState { error_code: code.code(), ..ResponseTransactionState::default() });
        response.transaction_states.push(ResponseTransactionState { transactional_id: id, ..state });
    }
    response
}

fn described(txn: &Txn, may_see: impl Fn(&str) -> bool) -> ResponseTransactionState {
    let mut topics: Vec<ResponseTopic> = Vec::new();
    for TopicPartition { topic, partition } in txn.partitions.iter().filter(|at| may_see(at.topic.as_str())) {
        match topics.last_mut().filter(|last| last.topic == topic.as_str()) {
            Some(last) => last.partitions.push(partition.get()),
            None => topics.push(ResponseTopic { topic: topic.to_string(), partitions: vec![partition.get()] }),
        }
    }
    ResponseTransactionState {
        transaction_state: txn.state.name().to_owned(),
        transaction_timeout_ms: txn.timeout_ms,
        transaction_start_time_ms: txn.started_at.map_or(-1, |at| at.0),
        producer_id: txn.producer.id.get(),
        producer_epoch: txn.producer.epoch.get(),
        topics,
        ..ResponseTransactionState::default()
    }
}
