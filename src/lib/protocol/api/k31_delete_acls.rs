//! Key 31, DeleteAcls: versions 1-3, flexible from 2.

use crate::protocol::codec::message;

message! {
    /// The DeleteAcls request, versions 1-3.
    DeleteAclsRequest {
        filters: Vec<RequestFilter> => 0..,
    }
    /// Part of the DeleteAcls request.
    RequestFilter {
        resource_type_filter: i8 => 0..,
        resource_name_filter: Option<String> => 0..; null 0..,
        pattern_type_filter: i8 => 0..; default 3,
        principal_filter: Option<String> => 0..; null 0..,
        host_filter: Option<String> => 0..; null 0..,
        operation: i8 => 0..,
        permission_type: i8 => 0..,
    }
    /// The DeleteAcls response, versions 1-3.
    DeleteAclsResponse {
        throttle_time_ms: i32 => 0..,
        filter_results: Vec<ResponseFilterResult> => 0..,
    }
    /// Part of the DeleteAcls response.
    ResponseFilterResult {
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        matching_acls: Vec<ResponseMatchingAcl> => 0..,
    }
    /// Part of the DeleteAcls response.
    ResponseMatchingAcl {
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        resource_type: i8 => 0..,
        resource_name: String => 0..,
        pattern_type: i8 => 0..; default 3,
        principal: String => 0..,
        host: String => 0..,
        operation: i8 => 0..,
        permission_type: i8 => 0..,
    }
}
