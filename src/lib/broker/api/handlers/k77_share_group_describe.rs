//! Key 77, ShareGroupDescribe: the members of share groups, and their assignments.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::share::ShareGroup;
use crate::protocol::api::k77_share_group_describe::{
    ResponseAssignment, ResponseGroup, ResponseMember, ResponseTopicPartition,
    ShareGroupDescribeRequest, ShareGroupDescribeResponse,
};
use crate::security::AclOperation;

use super::once;
use super::share::Failure;

pub async fn handle(
    cx: &Context,
    _version: i16,
    request: ShareGroupDescribeRequest,
) -> ShareGroupDescribeResponse {
    let mut groups = Vec::new();
    for group_id in once(request.group_ids, String::clone) {
        groups.push(match describe(cx, &group_id).await {
            Ok(group) if request.include_authorized_operations => ResponseGroup {
                authorized_operations: cx.operations(AclResource::Group(&group_id)),
                group_id,
                ..group
            },
            Ok(group) => ResponseGroup { group_id, ..group },
            Err(failure) => ResponseGroup {
                group_id,
                error_code: failure.code(),
                error_message: failure.message(),
                ..Default::default()
            },
        });
    }
    ShareGroupDescribeResponse { groups, ..Default::default() }
}

async fn describe(cx: &Context, id: &str) -> Result<ResponseGroup, Failure> {
    cx.may(AclOperation::Describe, AclResource::Group(id))?;
    let group = cx
        .node
        .group_service
        .with_share_groups(id, |groups, env| Ok(describe_group(cx, groups.find(env, id)?)))
        .await?;
    for topic in group.members.iter().flat_map(|member| &member.assignment.topic_partitions) {
        cx.may(AclOperation::Describe, AclResource::Topic(&topic.topic_name))?;
    }
    Ok(group)
}

fn describe_group(cx: &Context, group: &ShareGroup) -> ResponseGroup {
    let image = cx.node.image();
    let members = group.members.iter().map(|(id, member)| {
        let topics = member.assignment.assigned_partitions.iter().filter_map(|assigned| {
            let topic = image.topic_by_id(assigned.topic_id)?;
            Some(ResponseTopicPartition {
                topic_id: topic.id,
                topic_name: topic.name.to_string(),
                partitions: assigned.partitions.clone(),
            })
        });
        let metadata = member.metadata.clone();
        ResponseMember {
            member_id: id.clone(),
            rack_id: metadata.rack_id,
            member_epoch: member.assignment.member_epoch,
            client_id: metadata.client_id,
            client_host: metadata.client_host,
            subscribed_topic_names: metadata.subscribed_topic_names,
            assignment: ResponseAssignment { topic_partitions: topics.collect() },
        }
    });
    ResponseGroup {
        group_state: group.state().to_owned(),
        group_epoch: group.epoch,
        assignment_epoch: group.epoch,
        assignor_name: "simple".to_owned(),
        members: members.collect(),
        ..Default::default()
    }
}
