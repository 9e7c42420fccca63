//! Key 13, LeaveGroup: members leave a classic group, or an admin client removes them.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::group::{Event, InstanceId, LeavingMember, Reply};
use crate::broker::to_wire;
use crate::protocol::api::k13_leave_group::{
    LeaveGroupRequest, LeaveGroupResponse, RequestMember, ResponseMember,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;

use super::groups::{code_of, member, submit};

/// First version that can name several members.
const SEVERAL_FROM: i16 = 3;

/// Removes the members. Each gets its own result.
pub async fn handle(cx: &Context, version: i16, request: LeaveGroupRequest) -> LeaveGroupResponse {
    if let Err(code) = cx.may(AclOperation::Read, AclResource::Group(&request.group_id)) {
        return failed(code);
    }

    let members = if version < SEVERAL_FROM {
        vec![RequestMember { member_id: request.member_id, ..RequestMember::default() }]
    } else {
        request.members
    };

    let leaving = members.iter().map(|one| LeavingMember {
        member: member(&one.member_id),
        instance: one.group_instance_id.as_deref().map(InstanceId::new),
        reason: one.reason.clone(),
    });
    let group = request.group_id;
    let leaving = leaving.collect();
    let event = |ticket| Event::Leave(ticket, group.as_str().into(), leaving);
    let results = match submit!(cx, &group, Leave, event) {
        Ok(Ok(results)) => results,
        Ok(Err(error)) => return failed(to_wire::group(error)),
        Err(unavailable) => return failed(to_wire::unavailable(unavailable)),
    };
    if version < SEVERAL_FROM {
        let error_code = results.first().map_or(0, code_of);
        return LeaveGroupResponse { error_code, ..LeaveGroupResponse::default() };
    }

    let members = members.into_iter().zip(&results).map(|(one, result)| ResponseMember {
        member_id: one.member_id,
        group_instance_id: one.group_instance_id,
        error_code: code_of(result),
    });
    LeaveGroupResponse { members: members.collect(), ..LeaveGroupResponse::default() }
}

fn failed(code: ErrorCode) -> LeaveGroupResponse {
    LeaveGroupResponse { error_code: code.code(), ..LeaveGroupResponse::default() }
}
