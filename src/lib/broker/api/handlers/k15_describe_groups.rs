//! Key 15, DescribeGroups: the state, members and assignments of classic groups.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::group::{
    ClassicGroupDescription, DescribedMember, GroupError, GroupState, Groups, InstanceId,
    Rebalances,
};
use crate::broker::to_wire;
use crate::protocol::api::k15_describe_groups::{
    DescribeGroupsRequest, DescribeGroupsResponse, ResponseGroup, ResponseMember,
};
use crate::security::AclOperation;

use super::{OPERATIONS_OMITTED, once};

/// First version in which an unknown group is an error. Earlier versions report it as `Dead`.
const MISSING_GROUPS_FROM: i16 = 6;

/// Describes each group.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: DescribeGroupsRequest,
) -> DescribeGroupsResponse {
    let mut groups = Vec::with_capacity(request.groups.len());
    for group_id in once(request.groups, String::clone) {
        if let Err(code) = cx.may(AclOperation::Describe, AclResource::Group(&group_id)) {
            groups.push(ResponseGroup {
                error_code: code.code(),
                group_id,
                ..ResponseGroup::default()
            });
            continue;
        }

        let operations = if request.include_authorized_operations {
            cx.operations(AclResource::Group(&group_id))
        } else {
            OPERATIONS_OMITTED
        };

        let describe =
            |groups: &Groups| groups.describe(&group_id).ok_or_else(|| groups.contains(&group_id));
        let mut described = match cx.node.group_service.read_group(&group_id, describe).await {
            Ok(Ok(described)) => known(group_id, described),
            Ok(Err(has_other_protocol)) => missing(version, group_id, has_other_protocol),
            Err(unavailable) => ResponseGroup {
                error_code: to_wire::unavailable(unavailable).code(),
                group_id,
                ..ResponseGroup::default()
            },
        };
        if request.include_rebalance {
            add_rebalance(cx, &mut described).await;
        }
        groups.push(ResponseGroup { authorized_operations: operations, ..described });
    }
    DescribeGroupsResponse { groups, ..DescribeGroupsResponse::default() }
}

/// Adds klog's own fields. A consumer group gets them too, although this API cannot describe it.
async fn add_rebalance(cx: &Context, described: &mut ResponseGroup) {
    let id = &described.group_id;
    let read = |groups: &Groups| (groups.generation(id), groups.rebalances(id).cloned());
    let Ok((generation, rebalances)) = cx.node.group_service.read_group(id, read).await else {
        return;
    };
    described.generation = generation.map_or(0, |generation| generation.get());
    if let Some(Rebalances { last_at: Some(at), reason, .. }) = rebalances {
        described.rebalanced_at_ms = at.0;
        described.rebalance_reason = reason;
    }
}

fn known(group_id: String, described: ClassicGroupDescription) -> ResponseGroup {
    ResponseGroup {
        group_id,
        group_state: described.state.name().to_owned(),
        protocol_type: described.protocol_type.to_string(),
        protocol_data: described.protocol.as_deref().unwrap_or_default().to_owned(),
        members: described.members.into_iter().map(member).collect(),
        ..ResponseGroup::default()
    }
}

fn member(member: DescribedMember) -> ResponseMember {
    ResponseMember {
        member_id: member.id.to_string(),
        group_instance_id: member.instance.as_ref().map(InstanceId::to_string),
        client_id: member.client_id.to_string(),
        client_host: member.client_host.to_string(),
        member_metadata: member.metadata,
        member_assignment: member.assignment,
    }
}

fn missing(version: i16, group_id: String, has_other_protocol: bool) -> ResponseGroup {
    let dead = ResponseGroup {
        group_state: GroupState::Dead.name().to_owned(),
        ..ResponseGroup::default()
    };
    if version < MISSING_GROUPS_FROM {
        return ResponseGroup { group_id, ..dead };
    }
    let error_message = Some(format!(
        "Group {group_id} {}.",
        if has_other_protocol { "is not a classic group" } else { "not found" }
    ));
    ResponseGroup {
        error_code: to_wire::group(GroupError::GroupNotFound).code(),
        error_message,
        group_id,
        ..dead
    }
}
