//! Key 69, ConsumerGroupDescribe: the members of KIP-848 groups, with their current and target
//! assignments.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::group::{
    ConsumerDescription, ConsumerGroupDescription, GroupError, Groups, InstanceId,
};
use crate::broker::to_wire;
use crate::protocol::api::k69_consumer_group_describe::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, ResponseAssignment, ResponseGroup,
    ResponseMember, ResponseTargetAssignment, ResponseTopicPartition,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::{TopicId, TopicName};

use super::groups::NOT_SERVED;
use super::{OPERATIONS_OMITTED, once};

/// The values of `member_type`.
const CLASSIC: i8 = 0;
const CONSUMER: i8 = 1;
/// The epoch of a static member that has left temporarily (KIP-848).
const STATIC_LEAVE_EPOCH: i32 = -2;

/// Describes each group. As in Kafka, the results for empty group ids come first.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: ConsumerGroupDescribeRequest,
) -> ConsumerGroupDescribeResponse {
    if !cx.node.settings().group_consumer.served {
        let rejected = |group_id| ResponseGroup {
            error_message: Some(NOT_SERVED.to_owned()),
            ..failed(group_id, ErrorCode::UnsupportedVersion)
        };
        let groups = request.group_ids.into_iter().map(rejected).collect();
        return ConsumerGroupDescribeResponse {
            groups,
            ..ConsumerGroupDescribeResponse::default()
        };
    }

    let (nameless, named): (Vec<String>, Vec<String>) =
        request.group_ids.into_iter().partition(String::is_empty);
    let mut groups: Vec<ResponseGroup> =
        nameless.into_iter().map(|group_id| failed(group_id, ErrorCode::InvalidGroupId)).collect();
    for group_id in once(named, String::clone) {
        groups.push(describe_group(cx, group_id, request.include_authorized_operations).await);
    }
    ConsumerGroupDescribeResponse { groups, ..ConsumerGroupDescribeResponse::default() }
}

/// Authorizes and describes one group.
async fn describe_group(
    cx: &Context,
    group_id: String,
    includes_operations: bool,
) -> ResponseGroup {
    if let Err(code) = cx.may(AclOperation::Describe, AclResource::Group(&group_id)) {
        return failed(group_id, code);
    }
    let operations = if includes_operations {
        cx.operations(AclResource::Group(&group_id))
    } else {
        OPERATIONS_OMITTED
    };

    let describe = |groups: &Groups| {
        groups.describe_consumers(&group_id).ok_or_else(|| groups.contains(&group_id))
    };
    let found = cx.node.group_service.read_group(&group_id, describe).await;
    let described = match found {
        Ok(Ok(described)) => described,
        Ok(Err(exists)) => return not_found(group_id, exists),
        Err(unavailable) => return failed(group_id, to_wire::unavailable(unavailable)),
    };

    if !may_describe_topics(cx, &described) {
        let message =
            "The group has described topic(s) that the client is not authorized to describe.";
        return ResponseGroup {
            error_message: Some(message.to_owned()),
            ..failed(group_id, ErrorCode::TopicAuthorizationFailed)
        };
    }
    ResponseGroup { authorized_operations: operations, ..known(group_id, described) }
}

/// Builds the result for a group that is missing or uses another protocol.
fn not_found(group_id: String, exists: bool) -> ResponseGroup {
    let message = if exists {
        format!("Group {group_id} is not a consumer group.")
    } else {
        format!("Group {group_id} not found.")
    };
    ResponseGroup {
        error_message: Some(message),
        ..failed(group_id, to_wire::group(GroupError::GroupNotFound))
    }
}

fn failed(group_id: String, code: ErrorCode) -> ResponseGroup {
    ResponseGroup { error_code: code.code(), group_id, ..ResponseGroup::default() }
}

/// Returns whether the client may describe every topic in the group's assignments. As in Kafka,
/// mere subscriptions do not count.
fn may_describe_topics(cx: &Context, described: &ConsumerGroupDescription) -> bool {
    let read = |member: &ConsumerDescription| {
        let mut topics =
            member.assigned.iter().chain(&member.target).map(|(_, name, _)| name.as_str());
        topics.all(|topic| cx.may(AclOperation::Describe, AclResource::Topic(topic)).is_ok())
    };
    described.members.iter().all(read)
}

fn known(group_id: String, described: ConsumerGroupDescription) -> ResponseGroup {
    ResponseGroup {
        group_id,
        group_state: described.state.name().to_owned(),
        group_epoch: described.epoch.get(),
        assignment_epoch: described.assigned_epoch.get(),
        assignor_name: described.assignor.name().to_owned(),
        members: described.members.into_iter().map(member).collect(),
        ..ResponseGroup::default()
    }
}

fn member(member: ConsumerDescription) -> ResponseMember {
    let metadata = member.metadata;
    ResponseMember {
        member_id: member.id.to_string(),
        instance_id: metadata.instance.as_ref().map(InstanceId::to_string),
        rack_id: metadata.rack.as_deref().map(str::to_owned),
        member_epoch: if member.is_away { STATIC_LEAVE_EPOCH } else { member.epoch.get() },
        client_id: metadata.client_id.to_string(),
        client_host: metadata.client_host.to_string(),
        subscribed_topic_names: metadata.topics,
        subscribed_topic_regex: Some(metadata.pattern.unwrap_or_default()),
        assignment: ResponseAssignment { topic_partitions: partitions(member.assigned) },
        target_assignment: ResponseTargetAssignment { topic_partitions: partitions(member.target) },
        member_type: if metadata.classic.is_some() { CLASSIC } else { CONSUMER },
    }
}

fn partitions(topics: Vec<(TopicId, TopicName, Vec<i32>)>) -> Vec<ResponseTopicPartition> {
    let topic = |(topic_id, name, partitions): (TopicId, TopicName, Vec<i32>)| {
        ResponseTopicPartition { topic_id, topic_name: name.to_string(), partitions }
    };
    topics.into_iter().map(topic).collect()
}
