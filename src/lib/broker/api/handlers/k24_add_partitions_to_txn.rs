//! Key 24, AddPartitionsToTxn: adds partitions to a transaction. From version 4, brokers use it to
//! add or verify partitions for several transactions at once.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::txn::{Protocol, TxnRequest, TxnResponse};
use crate::broker::drivers::txn::{InTxn, partitions_of, producer_of};
use crate::broker::to_wire;
use crate::host::JoinSet;
use crate::protocol::api::k24_add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, RequestTopic, RequestTransaction,
    ResponseResultsByPartition, ResponseResultsByTransaction, ResponseTopic, ResponseTopicResult,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::{TopicName, TopicPartition, limits};

use super::downgrade_fenced;

/// First version that can hold several transactions.
const SEVERAL_FROM: i16 = 4;
/// First version that knows PRODUCER_FENCED.
const FENCED_FROM: i16 = 2;

/// Returns a result for each partition of each transaction, in request order.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: AddPartitionsToTxnRequest,
) -> AddPartitionsToTxnResponse {
    if version >= SEVERAL_FROM {
        // Only brokers may use these versions.
        if let Err(code) = cx.may(AclOperation::ClusterAction, AclResource::Cluster) {
            return AddPartitionsToTxnResponse {
                error_code: code.code(),
                ..AddPartitionsToTxnResponse::default()
            };
        }
        return handle_batch(cx, request.transactions).await;
    }

    let one = RequestTransaction {
        transactional_id: request.v3_and_below_transactional_id,
        producer_id: request.v3_and_below_producer_id,
        producer_epoch: request.v3_and_below_producer_epoch,
        verify_only: false,
        topics: request.v3_and_below_topics,
    };
    let codes = match denied(cx, &one) {
        Some(codes) => codes,
        None => add_partitions(cx, &one, Protocol::V1).await,
    };
    let codes =
        codes.into_iter().map(|code| downgrade_fenced(FENCED_FROM, version, code)).collect();
    let results = results(one.topics, codes).into_iter();
    let results_by_topic_v3_and_below = results
        .map(|ResponseTopicResult { name, results_by_partition }| ResponseTopic {
            name,
            results_by_partition,
        })
        .collect();
    AddPartitionsToTxnResponse {
        results_by_topic_v3_and_below,
        ..AddPartitionsToTxnResponse::default()
    }
}

/// Returns the error code of each partition if any part of the request is denied. Nothing is added
/// in that case.
fn denied(cx: &Context, transaction: &RequestTransaction) -> Option<Vec<ErrorCode>> {
    let of_id =
        cx.may(AclOperation::Write, AclResource::Transaction(&transaction.transactional_id));
    let of_topic = |name: &str| {
        // Only coordinators write to internal topics, whatever the ACLs say.
        if TopicName::new(name).is_ok_and(|name| name.is_internal()) {
            return Err(ErrorCode::TopicAuthorizationFailed);
        }
        cx.may(AclOperation::Write, AclResource::Topic(name))
    };
    let code = |topic: &RequestTopic| of_id.and_then(|()| of_topic(&topic.name)).err();
    let codes: Vec<(Option<ErrorCode>, usize)> =
        transaction.topics.iter().map(|topic| (code(topic), topic.partitions.len())).collect();
    let each = || {
        codes.iter().flat_map(|(code, count)| {
            std::iter::repeat_n(code.unwrap_or(ErrorCode::OperationNotAttempted), *count)
        })
    };
    (of_id.is_err() || codes.iter().any(|(code, _)| code.is_some())).then(|| each().collect())
}

/// Handles a bounded number of transactions concurrently, so that their records are replicated
/// together.
async fn handle_batch(
    cx: &Context,
    transactions: Vec<RequestTransaction>,
) -> AddPartitionsToTxnResponse {
    let mut response = AddPartitionsToTxnResponse::default();
    let mut transactions = transactions.into_iter();
    let is_single = transactions.len() == 1;
    loop {
        let mut tasks = JoinSet::new();
        for (nth, transaction) in
            transactions.by_ref().take(limits::TRANSACTIONS_AT_ONCE_MAX).enumerate()
        {
            let cx = cx.clone();
            if is_single {
                let result = handle_transaction(&cx, transaction).await;
                response.results_by_transaction.push(result);
            } else {
                tasks.spawn(async move { (nth, handle_transaction(&cx, transaction).await) });
            }
        }
        if tasks.is_empty() {
            return response;
        }
        let mut done = tasks.join_all().await;
        done.sort_by_key(|(nth, _)| *nth);
        response.results_by_transaction.extend(done.into_iter().map(|(_, result)| result));
    }
}

async fn handle_transaction(
    cx: &Context,
    transaction: RequestTransaction,
) -> ResponseResultsByTransaction {
    // These versions add partitions on a client's behalf, which implies the newer transaction
    // protocol.
    let codes = add_partitions(cx, &transaction, Protocol::V2).await;
    let RequestTransaction { transactional_id, topics, .. } = transaction;
    ResponseResultsByTransaction { transactional_id, topic_results: results(topics, codes) }
}

async fn add_partitions(
    cx: &Context,
    transaction: &RequestTransaction,
    protocol: Protocol,
) -> Vec<ErrorCode> {
    let named = partitions_of(&cx.node.image(), &transaction.topics);
    let all = |code: ErrorCode| named.iter().map(|_| code).collect::<Vec<_>>();
    if transaction.transactional_id.is_empty() {
        return all(ErrorCode::InvalidRequest);
    }

    let known: Vec<TopicPartition> = named.iter().flatten().cloned().collect();
    if known.len() < named.len() && !transaction.verify_only {
        // All or nothing: if one partition is unknown, none is added.
        let code = |tp: &Option<TopicPartition>| match tp {
            Some(_) => ErrorCode::OperationNotAttempted,
            None => ErrorCode::UnknownTopicOrPartition,
        };
        return named.iter().map(code).collect();
    }

    let producer = match producer_of(transaction.producer_id, transaction.producer_epoch) {
        Ok(producer) => producer,
        Err(error) => return all(to_wire::transaction(error)),
    };
    let id = transaction.transactional_id.as_str().into();
    if transaction.verify_only {
        let verified =
            cx.node.txn_service.add_or_verify_locally(InTxn::Verify, &id, producer, &known).await;
        let mut verified = verified.into_iter();
        let mut codes = Vec::with_capacity(named.len());
        for tp in &named {
            let code = match tp {
                Some(_) => verified.next().and_then(Result::err).unwrap_or(ErrorCode::None),
                None => ErrorCode::UnknownTopicOrPartition,
            };
            codes.push(code);
        }
        return codes;
    }

    let add = TxnRequest::Add { producer, partitions: known.into_iter().collect(), protocol };
    match cx.node.txn_service.submit(&id, add).await {
        Ok(Ok(TxnResponse::Added | TxnResponse::Producer(_) | TxnResponse::Verified(_))) => {
            all(ErrorCode::None)
        }
        Ok(Err(error)) => all(to_wire::transaction(error)),
        Err(unavailable) => all(to_wire::unavailable(unavailable)),
    }
}

/// Pairs each partition with its error code, in request order.
fn results(topics: Vec<RequestTopic>, codes: Vec<ErrorCode>) -> Vec<ResponseTopicResult> {
    let mut codes = codes.into_iter();
    let mut results = Vec::with_capacity(topics.len());
    for topic in topics {
        let result = |(partition_index, code): (i32, ErrorCode)| ResponseResultsByPartition {
            partition_index,
            partition_error_code: code.code(),
        };
        let results_by_partition =
            topic.partitions.into_iter().zip(codes.by_ref()).map(result).collect();
        results.push(ResponseTopicResult { name: topic.name, results_by_partition });
    }
    results
}
