//! Key 42, DeleteGroups: versions 0-3, flexible from 2.

use crate::protocol::codec::message;

message! {
    /// The DeleteGroups request, versions 0-3.
    DeleteGroupsRequest {
        groups_names: Vec<String> => 0..,
    }
    /// The DeleteGroups response, versions 0-3.
    DeleteGroupsResponse {
        throttle_time_ms: i32 => 0..,
        results: Vec<ResponseResult> => 0..,
    }
    /// Part of the DeleteGroups response.
    ResponseResult {
        group_id: String => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 3..; null 3..,
    }
}
