//! Key 92, DeleteShareGroupOffsets: deletes the state that a share group without members has for
//! some topics.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::share::ShareError;
use crate::protocol::api::k92_delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse, ResponseTopic,
};
use crate::security::AclOperation;
use crate::types::TopicId;

use super::once;
use super::share::{Failure, readable_topic};

pub async fn handle(
    cx: &Context,
    _version: i16,
    request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    match delete(cx, request).await {
        Ok(responses) => DeleteShareGroupOffsetsResponse { responses, ..Default::default() },
        Err(failure) => DeleteShareGroupOffsetsResponse {
            error_code: failure.code(),
            error_message: failure.message(),
            ..Default::default()
        },
    }
}

async fn delete(
    cx: &Context,
    request: DeleteShareGroupOffsetsRequest,
) -> Result<Vec<ResponseTopic>, Failure> {
    let id = &request.group_id;
    cx.may(AclOperation::Delete, AclResource::Group(id))?;
    let names =
        once(request.topics, |topic| topic.topic_name.clone()).map(|topic| topic.topic_name);
    let topics: Vec<_> =
        names.map(|name| (readable_topic(cx, &name).map(|(topic_id, _)| topic_id), name)).collect();
    let allowed = topics.iter().filter_map(|(found, _)| found.ok()).collect();
    let deleted = cx
        .node
        .group_service
        .with_share_groups(id, |groups, env| groups.delete_offsets(env, id, &allowed))
        .await?;
    let responses = topics.into_iter().map(|(found, topic_name)| {
        let failure = match found {
            Ok(topic_id) if deleted.contains(&topic_id) => Failure::NONE,
            Ok(_) => ShareError::NoState.into(),
            Err(code) => code.into(),
        };
        ResponseTopic {
            topic_name,
            topic_id: found.unwrap_or(TopicId::ZERO),
            error_code: failure.code(),
            error_message: failure.message(),
        }
    });
    Ok(responses.collect())
}
