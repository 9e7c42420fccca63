//! Key 11, JoinGroup: a member joins or rejoins a classic group. The response may wait for the
//! other members.

use bytes::Bytes;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::group::{
    Event, InstanceId, Join, JoinRejection, JoinReply, MemberId, Protocol, Reply,
};
use crate::broker::to_wire;
use crate::protocol::api::k11_join_group::{JoinGroupRequest, JoinGroupResponse, ResponseMember};
use crate::security::AclOperation;

use super::groups::{member, random_uuid, submit};
use super::restored::record_removed_member;

/// First version in which a new member must join again with the id that it is given (KIP-394).
const ID_FIRST_FROM: i16 = 4;
/// First version in which the response can make the leader skip the assignment (KIP-814).
const SKIP_FROM: i16 = 9;

/// Joins the group, and waits until the rebalance's join phase ends.
pub async fn handle(cx: &Context, version: i16, request: JoinGroupRequest) -> JoinGroupResponse {
    if let Err(code) = cx.may(AclOperation::Read, AclResource::Group(&request.group_id)) {
        return JoinGroupResponse { error_code: code.code(), ..JoinGroupResponse::default() };
    }
    let member_id = request.member_id.clone();
    let group = request.group_id.clone();
    let join = join(cx, version, request);
    let (member_id, error) = match submit!(cx, &group, Join, |ticket| Event::Join(ticket, join)) {
        Ok(Ok(joined)) => {
            let response = response(joined);
            cx.record_assignment(&group, &response.member_id);
            return response;
        }
        Ok(Err(JoinRejection { member, error })) => {
            (member.map_or(String::new(), |member| member.to_string()), to_wire::group(error))
        }
        Err(unavailable) => (member_id, to_wire::unavailable(unavailable)),
    };
    record_removed_member(cx, &group, &member_id, error);
    JoinGroupResponse { error_code: error.code(), member_id, ..JoinGroupResponse::default() }
}

fn join(cx: &Context, version: i16, request: JoinGroupRequest) -> Join {
    // Copy the metadata. It lives as long as the member, and must not keep the request frame alive.
    let protocol = |p: crate::protocol::api::k11_join_group::RequestProtocol| Protocol {
        name: p.name.into(),
        metadata: Bytes::copy_from_slice(&p.metadata),
    };
    Join {
        group: request.group_id.into(),
        member: member(&request.member_id),
        instance: request.group_instance_id.as_deref().map(InstanceId::new),
        client_id: cx.client_id.clone(),
        client_host: cx.client_host.clone(),
        session_timeout_ms: request.session_timeout_ms,
        rebalance_timeout_ms: u64::try_from(request.rebalance_timeout_ms).ok(),
        protocol_type: request.protocol_type.into(),
        protocols: request.protocols.into_iter().map(protocol).collect(),
        id_first: version >= ID_FIRST_FROM,
        may_skip_assignment: version >= SKIP_FROM,
        fresh: random_uuid(),
    }
}

fn response(joined: JoinReply) -> JoinGroupResponse {
    let members = joined.members.into_iter().map(|one| ResponseMember {
        member_id: one.id.to_string(),
        group_instance_id: one.instance.as_ref().map(InstanceId::to_string),
        metadata: one.metadata,
    });
    JoinGroupResponse {
        generation_id: joined.generation.get(),
        protocol_type: joined.protocol_type.as_deref().map(str::to_owned),
        protocol_name: joined.protocol.as_deref().map(str::to_owned),
        leader: joined.leader.as_ref().map_or(String::new(), MemberId::to_string),
        skip_assignment: joined.skip_assignment,
        member_id: joined.member.to_string(),
        members: members.collect(),
        ..JoinGroupResponse::default()
    }
}
