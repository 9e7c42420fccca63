//! Key 37, CreatePartitions: versions 0-3, flexible from 2.

use crate::protocol::codec::message;

message! {
    /// The CreatePartitions request, versions 0-3.
    CreatePartitionsRequest {
        topics: Vec<RequestTopic> => 0..,
        timeout_ms: i32 => 0..,
        validate_only: bool => 0..,
    }
    /// Part of the CreatePartitions request.
    RequestTopic {
        name: String => 0..,
        count: i32 => 0..,
        assignments: Option<Vec<RequestAssignment>> => 0..; null 0..,
    }
    /// Part of the CreatePartitions request.
    RequestAssignment {
        broker_ids: Vec<i32> => 0..,
    }
    /// The CreatePartitions response, versions 0-3.
    CreatePartitionsResponse {
        throttle_time_ms: i32 => 0..,
        results: Vec<ResponseResult> => 0..,
    }
    /// Part of the CreatePartitions response.
    ResponseResult {
        name: String => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
    }
}
