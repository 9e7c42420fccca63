//! Key 50, DescribeUserScramCredentials: versions 0-0, flexible from 0.

use crate::protocol::codec::message;

message! {
    /// The DescribeUserScramCredentials request, versions 0-0.
    DescribeUserScramCredentialsRequest {
        users: Option<Vec<RequestUser>> => 0..; null 0..,
    }
    /// Part of the DescribeUserScramCredentials request.
    RequestUser {
        name: String => 0..,
    }
    /// The DescribeUserScramCredentials response, versions 0-0.
    DescribeUserScramCredentialsResponse {
        throttle_time_ms: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        results: Vec<ResponseResult> => 0..,
    }
    /// Part of the DescribeUserScramCredentials response.
    ResponseResult {
        user: String => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        credential_infos: Vec<ResponseCredentialInfo> => 0..,
    }
    /// Part of the DescribeUserScramCredentials response.
    ResponseCredentialInfo {
        mechanism: i8 => 0..,
        iterations: i32 => 0..,
    }
}
