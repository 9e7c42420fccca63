//! Key 36, SaslAuthenticate: versions 0-2, flexible from 2.

use crate::protocol::codec::message;
use bytes::Bytes;

message! {
    /// The SaslAuthenticate request, versions 0-2.
    SaslAuthenticateRequest {
        auth_bytes: Bytes => 0..,
    }
    /// The SaslAuthenticate response, versions 0-2.
    SaslAuthenticateResponse {
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        auth_bytes: Bytes => 0..,
        session_lifetime_ms: i64 => 1..,
    }
}
