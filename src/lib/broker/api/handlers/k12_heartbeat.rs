//! Key 12, Heartbeat: keeps a classic group member's session alive, and tells it whether to rejoin.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::group::{Event, Reply};
use crate::broker::to_wire;
use crate::protocol::api::k12_heartbeat::{HeartbeatRequest, HeartbeatResponse};
use crate::security::AclOperation;

use super::groups::{code_of, member_identity, submit};
use super::restored::record_removed_member;

pub async fn handle(cx: &Context, _version: i16, request: HeartbeatRequest) -> HeartbeatResponse {
    if let Err(code) = cx.may(AclOperation::Read, AclResource::Group(&request.group_id)) {
        return HeartbeatResponse { error_code: code.code(), ..HeartbeatResponse::default() };
    }
    let member = member_identity(
        &request.group_id,
        &request.member_id,
        request.group_instance_id.as_deref(),
        request.generation_id,
    );
    let event = |ticket| Event::Heartbeat(ticket, member);
    let error_code = match submit!(cx, &request.group_id, Heartbeat, event) {
        Ok(result) => code_of(&result),
        Err(unavailable) => to_wire::unavailable(unavailable).code(),
    };
    if error_code == 0 {
        cx.record_heartbeat(&request.group_id, &request.member_id);
    }
    record_removed_member(cx, &request.group_id, &request.member_id, error_code.into());
    HeartbeatResponse { error_code, ..HeartbeatResponse::default() }
}
