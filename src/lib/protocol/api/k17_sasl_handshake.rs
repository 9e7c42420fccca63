//! Key 17, SaslHandshake: versions 0-1, never flexible.

use crate::protocol::codec::message;

message! {
    /// The SaslHandshake request, versions 0-1.
    SaslHandshakeRequest {
        mechanism: String => 0..,
    }
    /// The SaslHandshake response, versions 0-1.
    SaslHandshakeResponse {
        error_code: i16 => 0..,
        mechanisms: Vec<String> => 0..,
    }
}
