//! Key 17, SaslHandshake, where nobody has to log in.

use crate::broker::api::context::Context;
use crate::wire::api::k17_sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use crate::wire::error::ErrorCode;

/// Says so; the connection goes on.
pub async fn handle(_cx: &Context, _version: i16, _request: SaslHandshakeRequest) -> SaslHandshakeResponse {
    SaslHandshakeResponse { error_code: ErrorCode::IllegalSaslState.code(), mechanisms: Vec::new() }
}
