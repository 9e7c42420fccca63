//! Key 14, SyncGroup: the group leader submits the assignments, and each member receives its own.

use bytes::Bytes;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::group::{Event, MemberId, Reply, Sync};
use crate::broker::to_wire;
use crate::protocol::api::k14_sync_group::{SyncGroupRequest, SyncGroupResponse};
use crate::security::AclOperation;

use super::groups::{member_identity, submit};

/// First version in which a member must name the group's protocol.
const MUST_NAME_PROTOCOL_FROM: i16 = 5;

/// Returns the member's assignment, once the leader has submitted it.
pub async fn handle(cx: &Context, version: i16, request: SyncGroupRequest) -> SyncGroupResponse {
    if let Err(code) = cx.may(AclOperation::Read, AclResource::Group(&request.group_id)) {
        return SyncGroupResponse { error_code: code.code(), ..SyncGroupResponse::default() };
    }

    let assignments = request.assignments.into_iter();
    let sync = Sync {
        sender: member_identity(
            &request.group_id,
            &request.member_id,
            request.group_instance_id.as_deref(),
            request.generation_id,
        ),
        protocol_type: request.protocol_type.map(Into::into),
        protocol: request.protocol_name.map(Into::into),
        must_name_protocol: version >= MUST_NAME_PROTOCOL_FROM,
        // Copy the assignments. They live as long as the generation, and must not keep the request
        // frame alive.
        assignments: assignments
            .map(|one| (MemberId::new(&one.member_id), Bytes::copy_from_slice(&one.assignment)))
            .collect(),
    };
    let code = match submit!(cx, &request.group_id, Sync, |ticket| Event::Sync(ticket, sync)) {
        Ok(Ok(synced)) => {
            cx.record_assignment(&request.group_id, &request.member_id);
            return SyncGroupResponse {
                protocol_type: synced.protocol_type.as_deref().map(str::to_owned),
                protocol_name: synced.protocol.as_deref().map(str::to_owned),
                assignment: synced.assignment,
                ..SyncGroupResponse::default()
            };
        }
        Ok(Err(error)) => to_wire::group(error),
        Err(unavailable) => to_wire::unavailable(unavailable),
    };
    SyncGroupResponse { error_code: code.code(), ..SyncGroupResponse::default() }
}
