//! Key 11, JoinGroup: versions 0-9, flexible from 6.

use crate::protocol::codec::message;
use bytes::Bytes;

message! {
    /// The JoinGroup request, versions 0-9.
    JoinGroupRequest {
        group_id: String => 0..,
        session_timeout_ms: i32 => 0..,
        rebalance_timeout_ms: i32 => 1..; default -1,
        member_id: String => 0..,
        group_instance_id: Option<String> => 5..; null 5..,
        protocol_type: String => 0..,
        protocols: Vec<RequestProtocol> => 0..,
        reason: Option<String> => 8..; null 8..,
    }
    /// Part of the JoinGroup request.
    RequestProtocol {
        name: String => 0..,
        metadata: Bytes => 0..,
    }
    /// The JoinGroup response, versions 0-9.
    JoinGroupResponse {
        throttle_time_ms: i32 => 2..,
        error_code: i16 => 0..,
        generation_id: i32 => 0..; default -1,
        protocol_type: Option<String> => 7..; null 7..,
        protocol_name: Option<String> => 0..; null 7..,
        leader: String => 0..,
        skip_assignment: bool => 9..,
        member_id: String => 0..,
        members: Vec<ResponseMember> => 0..,
    }
    /// Part of the JoinGroup response.
    ResponseMember {
        member_id: String => 0..,
        group_instance_id: Option<String> => 5..; null 5..,
        metadata: Bytes => 0..,
    }
}

pub(super) fn beyond(request: &JoinGroupRequest, version: i16) -> Option<&'static str> {
    (version < 5 && request.group_instance_id.is_some())
        .then_some("static members (group.instance.id)")
}
