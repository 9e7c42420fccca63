//! Key 28, TxnOffsetCommit: stores group offsets that take effect when the producer's transaction
//! commits (KIP-98, KIP-447).

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::group::{CommitOffsets, OffsetToCommit};
use crate::broker::drivers::txn::{InTxn, producer_error_code};
use crate::broker::to_wire;
use crate::protocol::api::k28_txn_offset_commit::{
    ResponsePartition, ResponseTopic, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use crate::protocol::error::ErrorCode;
use crate::protocol::records::ProducerStamp;
use crate::security::AclOperation;

use super::groups::{commit_codes, commit_event, committed_topic, member_identity, to_commit};
use super::restored::{ensure_transactions_topic, remove_impossible_offsets};

/// First version whose clients understand TRANSACTION_ABORTABLE (KIP-890).
const ABORTABLE_VERSION: i16 = 4;
/// First version in which the broker adds the offsets partition to the transaction for the client
/// (KIP-890).
const ADDING_VERSION: i16 = 5;
/// First version that names topics by id, and has distinct errors for an unknown group and a stale
/// member epoch (KIP-1319).
const IDS_FROM: i16 = 6;

/// Stores the valid offsets as pending. Each partition gets its own result.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: TxnOffsetCommitRequest,
) -> TxnOffsetCommitResponse {
    let table = cx.node.partitions.table();
    let mut topics = Vec::with_capacity(request.topics.len());
    let mut offsets = Vec::new();
    let mut positions = Vec::new();
    let authorized = authorize(cx, &request);
    for (topic_position, requested) in request.topics.iter().enumerate() {
        let id = (version >= IDS_FROM).then_some(requested.topic_id);
        let topic = authorized.and_then(|()| committed_topic(cx, &table, &requested.name, id));
        // The result of the commit replaces this code for each partition that exists.
        let error_code = topic.err().unwrap_or(ErrorCode::UnknownTopicOrPartition).code();
        let mut partitions = Vec::with_capacity(requested.partitions.len());
        for (partition_position, partition) in requested.partitions.iter().enumerate() {
            let partition_index = partition.partition_index;
            partitions.push(ResponsePartition { partition_index, error_code });
            if let Some(offset) = to_commit(
                topic.ok(),
                partition_index,
                partition.committed_offset,
                partition.committed_leader_epoch,
                partition.committed_metadata.as_deref(),
            ) {
                positions.push((topic_position, partition_position));
                offsets.push(offset);
            }
        }
        topics.push(ResponseTopic {
            name: requested.name.clone(),
            topic_id: requested.topic_id,
            partitions,
        });
    }

    if !offsets.is_empty() {
        let rejected = remove_impossible_offsets(cx, &mut offsets, &mut positions).await;
        let codes = stage(cx, version, &request, offsets, &mut positions).await;
        for ((topic, partition), code) in rejected.merge(positions, codes) {
            topics[topic].partitions[partition].error_code = code.code();
        }
    }
    TxnOffsetCommitResponse { topics, ..TxnOffsetCommitResponse::default() }
}

/// Authorizes the transactional id and the group.
fn authorize(cx: &Context, request: &TxnOffsetCommitRequest) -> Result<(), ErrorCode> {
    cx.may(AclOperation::Write, AclResource::Transaction(&request.transactional_id))?;
    cx.may(AclOperation::Read, AclResource::Group(&request.group_id))
}

/// Verifies the transaction and stores the offsets. Returns one code for each entry that remains in
/// `positions`, or an error for all.
async fn stage(
    cx: &Context,
    version: i16,
    request: &TxnOffsetCommitRequest,
    offsets: Vec<OffsetToCommit>,
    positions: &mut Vec<(usize, usize)>,
) -> Result<Vec<ErrorCode>, ErrorCode> {
    let mode = if version < ADDING_VERSION { InTxn::Verify } else { InTxn::Add };
    let producer =
        ProducerStamp { id: request.producer_id, epoch: request.producer_epoch, base_sequence: -1 };
    let partition = cx
        .node
        .group_service
        .partition_of_group(&request.group_id)
        .map_err(to_wire::unavailable)?;
    ensure_transactions_topic(&cx.node).await;
    let proofs = cx
        .node
        .txn_service
        .verify_transaction(
            mode,
            &request.transactional_id,
            producer,
            &[(partition, producer.base_sequence)],
        )
        .await;
    let proof = proofs.into_iter().next().unwrap_or(Err(ErrorCode::UnknownServerError));
    let proof = proof.map_err(|code| {
        producer_error_code(
            code,
            mode,
            version >= ABORTABLE_VERSION,
            ErrorCode::CoordinatorNotAvailable,
        )
    })?;

    let commit = CommitOffsets {
        sender: member_identity(
            &request.group_id,
            &request.member_id,
            request.group_instance_id.as_deref(),
            request.generation_id,
        ),
        knows_missing_groups: version >= IDS_FROM,
        retention_ms: None,
        producer_id: Some(producer.id),
        offsets,
    };
    let event = |ticket| commit_event(&cx.node, ticket, commit, positions);
    let groups = &cx.node.group_service;
    let reply = groups.submit_in_transaction(&request.group_id, (producer, proof), event).await;
    commit_codes(reply)
}
