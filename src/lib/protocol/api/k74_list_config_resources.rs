//! Key 74, ListConfigResources: versions 0-1, flexible from 0.

use crate::protocol::codec::message;

message! {
    /// The ListConfigResources request, versions 0-1.
    ListConfigResourcesRequest {
        resource_types: Vec<i8> => 1..,
    }
    /// The ListConfigResources response, versions 0-1.
    ListConfigResourcesResponse {
        throttle_time_ms: i32 => 0..,
        error_code: i16 => 0..,
        config_resources: Vec<ResponseConfigResource> => 0..,
    }
    /// Part of the ListConfigResources response.
    ResponseConfigResource {
        resource_name: String => 0..,
        resource_type: i8 => 1..; default 16,
    }
}

pub(super) fn beyond(request: &ListConfigResourcesRequest, version: i16) -> Option<&'static str> {
    (version < 1 && !request.resource_types.is_empty())
        .then_some("listing the groups that have configs")
}
