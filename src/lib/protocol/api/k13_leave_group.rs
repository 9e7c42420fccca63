//! Key 13, LeaveGroup: versions 0-5, flexible from 4.

use crate::protocol::codec::message;

message! {
    /// The LeaveGroup request, versions 0-5.
    LeaveGroupRequest {
        group_id: String => 0..,
        member_id: String => 0..=2,
        members: Vec<RequestMember> => 3..,
    }
    /// Part of the LeaveGroup request.
    RequestMember {
        member_id: String => 3..,
        group_instance_id: Option<String> => 3..; null 3..,
        reason: Option<String> => 5..; null 5..,
    }
    /// The LeaveGroup response, versions 0-5.
    LeaveGroupResponse {
        throttle_time_ms: i32 => 1..,
        error_code: i16 => 0..,
        members: Vec<ResponseMember> => 3..,
    }
    /// Part of the LeaveGroup response.
    ResponseMember {
        member_id: String => 3..,
        group_instance_id: Option<String> => 3..; null 3..,
        error_code: i16 => 3..,
    }
}
