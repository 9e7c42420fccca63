//! Key 44, IncrementalAlterConfigs: versions 0-1, flexible from 1.

use crate::protocol::codec::message;

message! {
    /// The IncrementalAlterConfigs request, versions 0-1.
    IncrementalAlterConfigsRequest {
        resources: Vec<RequestResource> => 0..,
        validate_only: bool => 0..,
    }
    /// Part of the IncrementalAlterConfigs request.
    RequestResource {
        resource_type: i8 => 0..,
        resource_name: String => 0..,
        configs: Vec<RequestConfig> => 0..,
    }
    /// Part of the IncrementalAlterConfigs request.
    RequestConfig {
        name: String => 0..,
        config_operation: i8 => 0..,
        value: Option<String> => 0..; null 0..,
    }
    /// The IncrementalAlterConfigs response, versions 0-1.
    IncrementalAlterConfigsResponse {
        throttle_time_ms: i32 => 0..,
        responses: Vec<ResponseResource> => 0..,
    }
    /// Part of the IncrementalAlterConfigs response.
    ResponseResource {
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        resource_type: i8 => 0..,
        resource_name: String => 0..,
    }
}
