//! Key 51, AlterUserScramCredentials: versions 0-0, flexible from 0.

use crate::protocol::codec::message;
use bytes::Bytes;

message! {
    /// The AlterUserScramCredentials request, versions 0-0.
    AlterUserScramCredentialsRequest {
        deletions: Vec<RequestDeletion> => 0..,
        upsertions: Vec<RequestUpsertion> => 0..,
    }
    /// Part of the AlterUserScramCredentials request.
    RequestDeletion {
        name: String => 0..,
        mechanism: i8 => 0..,
    }
    /// Part of the AlterUserScramCredentials request.
    RequestUpsertion {
        name: String => 0..,
        mechanism: i8 => 0..,
        iterations: i32 => 0..,
        salt: Bytes => 0..,
        salted_password: Bytes => 0..,
    }
    /// The AlterUserScramCredentials response, versions 0-0.
    AlterUserScramCredentialsResponse {
        throttle_time_ms: i32 => 0..,
        results: Vec<ResponseResult> => 0..,
    }
    /// Part of the AlterUserScramCredentials response.
    ResponseResult {
        user: String => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
    }
}
