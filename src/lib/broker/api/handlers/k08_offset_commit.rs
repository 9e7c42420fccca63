//! Key 8, OffsetCommit: stores a group's offsets.

use crate::access::AclOperation;
use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::group::{CommitOffsets, MemberRef};
use crate::wire::api::k08_offset_commit::{
    OffsetCommitRequest, OffsetCommitResponse, ResponsePartition, ResponseTopic,
};
use crate::wire::error::ErrorCode;

use super::groups::{commit_codes, commit_event, member_identity, to_commit};
use super::restored::{record_removed_member, remove_impossible_offsets};

/// First version that names topics by id.
const IDS_FROM: i16 = 10;
/// First version with a distinct error for an unknown group.
const MISSING_GROUPS_FROM: i16 = 9;

/// Commits the valid offsets. Each partition gets its own result.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    let table = cx.node.partitions.table();
    let mut topics = Vec::with_capacity(request.topics.len());
    let mut offsets = Vec::new();
    let mut positions = Vec::new();
    let group_denied = cx.may(AclOperation::Read, AclResource::Group(&request.group_id)).err();
    for (at, requested) in request.topics.into_iter().enumerate() {
        let topic = if version < IDS_FROM {
            table.topic(&requested.name)
        } else {
            table.topic_by_id(requested.topic_id)
        };

        let unknown = match topic {
            None if version >= IDS_FROM => ErrorCode::UnknownTopicId,
            None | Some(_) => ErrorCode::UnknownTopicOrPartition,
        };
        let named = topic
            .map(|topic| topic.name.as_str())
            .or((version < IDS_FROM).then_some(&requested.name));
        let denied = group_denied.or_else(|| {
            named.and_then(|name| cx.may(AclOperation::Read, AclResource::Topic(name)).err())
        });
        let (topic, unknown) = denied.map_or((topic, unknown), |code| (None, code));
        let mut partitions = Vec::with_capacity(requested.partitions.len());
        for (nth, partition) in requested.partitions.iter().enumerate() {
            let index = partition.partition_index;
            let metadata = partition.committed_metadata.as_deref();
            partitions
                .push(ResponsePartition { partition_index: index, error_code: unknown.code() });
            if let Some(offset) = to_commit(
                topic,
                index,
                partition.committed_offset,
                partition.committed_leader_epoch,
                metadata,
            ) {
                positions.push((at, nth));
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
        let whom = if cx.is_operator() {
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
            whom,
            knows_missing_groups: version >= MISSING_GROUPS_FROM,
            retention_ms: u64::try_from(request.retention_time_ms).ok(),
            producer_id: None,
            offsets,
        };
        let reply = cx
            .node
            .group_service
            .submit(&request.group_id, |ticket| {
                commit_event(&cx.node, ticket, commit, &mut positions)
            })
            .await;
        let codes = commit_codes(reply);
        if let Err(code) = codes {
            record_removed_member(cx, &request.group_id, &request.member_id, code);
        }
        for ((at, nth), code) in rejected.merge(positions, codes) {
            topics[at].partitions[nth].error_code = code.code();
        }
    }
    OffsetCommitResponse { topics, ..OffsetCommitResponse::default() }
}
