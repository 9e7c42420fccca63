//! Key 33, AlterConfigs: versions 0-2, flexible from 2.

use crate::protocol::codec::message;

message! {
    /// The AlterConfigs request, versions 0-2.
    AlterConfigsRequest {
        resources: Vec<RequestResource> => 0..,
        validate_only: bool => 0..,
    }
    /// Part of the AlterConfigs request.
    RequestResource {
        resource_type: i8 => 0..,
        resource_name: String => 0..,
        configs: Vec<RequestConfig> => 0..,
    }
    /// Part of the AlterConfigs request.
    RequestConfig {
        name: String => 0..,
        value: Option<String> => 0..; null 0..,
    }
    /// The AlterConfigs response, versions 0-2.
    AlterConfigsResponse {
        throttle_time_ms: i32 => 0..,
        responses: Vec<ResponseResource> => 0..,
    }
    /// Part of the AlterConfigs response.
    ResponseResource {
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        resource_type: i8 => 0..,
        resource_name: String => 0..,
    }
}
