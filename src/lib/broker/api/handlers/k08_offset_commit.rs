//! Key 8, OffsetCommit: stores a group's offsets.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::group::{CommitOffsets, MemberRef, OffsetToCommit};
use crate::protocol::api::k08_offset_commit::{
    OffsetCommitRequest, OffsetCommitResponse, ResponsePartition, ResponseTopic,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;

use super::groups::{commit_codes, commit_event, committed_topic, member_identity, to_commit};
use super::restored::{record_removed_member, remove_impossible_offsets};

/// First version that names topics by id.
const IDS_FROM: i16 = 10;
/// First version with a distinct error for an unknown group.
const MISSING_GROUPS_FROM: i16 = 9;

/// Commits the valid offsets. Each partition gets its own result.
pub async fn handle(
    cx: &Context,
    version: i16,
    mut request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    let table = cx.node.partitions.table();
    let mut topics = Vec::with_capacity(request.topics.len());
    let mut offsets = Vec::new();
    let mut positions = Vec::new();
    let authorized = cx.may(AclOperation::Read, AclResource::Group(&request.group_id));
    for (topic_position, requested) in std::mem::take(&mut request.topics).into_iter().enumerate() {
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
            name: requested.name,
            topic_id: requested.topic_id,
            partitions,
        });
    }

    if !offsets.is_empty() {
        let rejected = remove_impossible_offsets(cx, &mut offsets, &mut positions).await;
        let codes = submit_commit(cx, version, &request, offsets, &mut positions).await;
        if let Err(code) = codes {
            record_removed_member(cx, &request.group_id, &request.member_id, code);
        }
        for ((topic, partition), code) in rejected.merge(positions, codes) {
            topics[topic].partitions[partition].error_code = code.code();
        }
    }
    OffsetCommitResponse { topics, ..OffsetCommitResponse::default() }
}

/// Passes the offsets to the coordinator. Returns one code for each entry that remains in
/// `positions`, or an error for all.
async fn submit_commit(
    cx: &Context,
    version: i16,
    request: &OffsetCommitRequest,
    offsets: Vec<OffsetToCommit>,
    positions: &mut Vec<(usize, usize)>,
) -> Result<Vec<ErrorCode>, ErrorCode> {
    let member = if cx.is_operator() {
        MemberRef::operator(request.group_id.as_str().into())
    } else {
        member_identity(
            &request.group_id,
            &request.member_id,
            request.group_instance_id.as_deref(),
            request.generation_id_or_member_epoch,
        )
    };
    let commit = CommitOffsets {
        sender: member,
        knows_missing_groups: version >= MISSING_GROUPS_FROM,
        retention_ms: u64::try_from(request.retention_time_ms).ok(),
        producer_id: None,
        offsets,
    };
    let event = |ticket| commit_event(&cx.node, ticket, commit, positions);
    let reply = cx.node.group_service.submit(&request.group_id, event).await;
    commit_codes(reply)
}
