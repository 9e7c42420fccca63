//! Key 65, DescribeTransactions: the state of transactions (KIP-664).

use std::time::Duration;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::txn::{Transactions, Txn};
use crate::broker::to_wire;
use crate::host::Instant;
use crate::protocol::api::k65_describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ResponseTopic,
    ResponseTransactionState,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::TopicPartition;

use super::once;

/// How long a request waits for commits that are being replicated, and how often it checks.
const UNDECIDED_MAX: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Describes each transactional id that this node coordinates.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: DescribeTransactionsRequest,
) -> DescribeTransactionsResponse {
    let mut response = DescribeTransactionsResponse::default();
    let until = Instant::now() + UNDECIDED_MAX;
    for id in once(request.transactional_ids, String::clone) {
        let found = match cx.may(AclOperation::Describe, AclResource::Transaction(&id)) {
            Err(code) => Err(code),
            Ok(()) if id.is_empty() => Err(ErrorCode::InvalidRequest),
            Ok(()) => describe(cx, &id, until).await,
        };
        let state = found.unwrap_or_else(|code| ResponseTransactionState {
            error_code: code.code(),
            ..ResponseTransactionState::default()
        });
        response
            .transaction_states
            .push(ResponseTransactionState { transactional_id: id, ..state });
    }
    response
}

/// Unlike Kafka, this does not report a transaction as ongoing while its commit is being
/// replicated. A caller that then fenced the producer would be ordered after the commit, and would
/// wrongly believe that it had aborted the transaction. If the wait times out,
/// COORDINATOR_LOAD_IN_PROGRESS makes the client retry.
async fn describe(
    cx: &Context,
    id: &str,
    until: Instant,
) -> Result<ResponseTransactionState, ErrorCode> {
    let may_describe =
        |topic: &str| cx.is_authorized(AclOperation::Describe, AclResource::Topic(topic));
    loop {
        let read = |all: &Transactions| {
            (!all.is_undecided(id))
                .then(|| all.describe(id).map(|txn| described(txn, may_describe)))
        };
        match cx.node.txn_service.read_transaction(id, read).await.map_err(to_wire::unavailable)? {
            Some(found) => return found.ok_or(ErrorCode::TransactionalIdNotFound),
            None if Instant::now() < until => tokio::time::sleep(POLL_INTERVAL).await,
            None => return Err(ErrorCode::CoordinatorLoadInProgress),
        }
    }
}

fn described(txn: &Txn, may_describe: impl Fn(&str) -> bool) -> ResponseTransactionState {
    let mut topics: Vec<ResponseTopic> = Vec::new();
    for TopicPartition { topic, partition } in
        txn.partitions.iter().filter(|at| may_describe(at.topic.as_str()))
    {
        match topics.last_mut().filter(|last| last.topic == topic.as_str()) {
            Some(last) => last.partitions.push(partition.get()),
            None => topics.push(ResponseTopic {
                topic: topic.to_string(),
                partitions: vec![partition.get()],
            }),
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
