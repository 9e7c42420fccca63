//! Key 76, ShareGroupHeartbeat: a member joins, stays in or leaves a share group, and learns its
//! assignment.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::share::Heartbeat;
use crate::protocol::api::k76_share_group_heartbeat::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};
use crate::security::AclOperation;

use super::share::Failure;

pub async fn handle(
    cx: &Context,
    _version: i16,
    request: ShareGroupHeartbeatRequest,
) -> ShareGroupHeartbeatResponse {
    let epoch = request.member_epoch;
    let failed = |failure: Failure| ShareGroupHeartbeatResponse {
        error_code: super::heartbeat_error(&cx.node, epoch, failure.0).code(),
        error_message: failure.message(),
        ..Default::default()
    };
    heartbeat(cx, request).await.unwrap_or_else(failed)
}

async fn heartbeat(
    cx: &Context,
    request: ShareGroupHeartbeatRequest,
) -> Result<ShareGroupHeartbeatResponse, Failure> {
    let group = request.group_id.clone();
    cx.may(AclOperation::Read, AclResource::Group(&group))?;
    for topic in request.subscribed_topic_names.iter().flatten() {
        cx.may(AclOperation::Describe, AclResource::Topic(topic))?;
    }
    let heartbeat = Heartbeat { request, client_id: &cx.client_id, client_host: &cx.client_host };
    Ok(cx
        .node
        .group_service
        .with_share_groups(&group, |groups, env| groups.heartbeat(env, heartbeat))
        .await?)
}
