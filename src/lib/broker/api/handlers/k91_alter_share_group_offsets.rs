//! Key 91, AlterShareGroupOffsets: sets the start offsets of a share group that has no members.

use std::collections::BTreeMap;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::protocol::api::k91_alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, RequestPartition,
    ResponsePartition, ResponseTopic,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::TopicId;

use super::share::{Failure, readable_topic};

pub async fn handle(
    cx: &Context,
    _version: i16,
    request: AlterShareGroupOffsetsRequest,
) -> AlterShareGroupOffsetsResponse {
    match alter(cx, request).await {
        Ok(responses) => AlterShareGroupOffsetsResponse { responses, ..Default::default() },
        Err(failure) => AlterShareGroupOffsetsResponse {
            error_code: failure.code(),
            error_message: failure.message(),
            ..Default::default()
        },
    }
}

async fn alter(
    cx: &Context,
    request: AlterShareGroupOffsetsRequest,
) -> Result<Vec<ResponseTopic>, Failure> {
    let id = &request.group_id;
    cx.may(AclOperation::Read, AclResource::Group(id))?;
    let mut offsets = BTreeMap::new();
    let mut responses = Vec::new();
    for topic in request.topics {
        let found = readable_topic(cx, &topic.topic_name);
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for RequestPartition { partition_index, start_offset } in topic.partitions {
            let code = match found {
                Ok((topic_id, count)) if (0..count).contains(&partition_index) => {
                    offsets.insert((topic_id, partition_index), start_offset);
                    ErrorCode::None
                }
                Ok(_) => ErrorCode::UnknownTopicOrPartition,
                Err(code) => code,
            };
            partitions.push(ResponsePartition {
                partition_index,
                error_code: code.code(),
                error_message: None,
            });
        }
        let topic_id = found.map_or(TopicId::ZERO, |(topic_id, _)| topic_id);
        responses.push(ResponseTopic { topic_name: topic.topic_name, topic_id, partitions });
    }

    cx.node
        .group_service
        .with_share_groups(id, |groups, env| {
            if cx.is_operator() {
                groups.overwrite_offsets(env, id, &offsets)
            } else {
                groups.alter_offsets(env, id, &offsets)
            }
        })
        .await?;
    Ok(responses)
}
