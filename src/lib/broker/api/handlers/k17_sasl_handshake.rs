//! Key 17, SaslHandshake, outside of authentication. The real exchange is in
//! `net/connection/sasl.rs`.

use crate::broker::api::context::Context;
use crate::protocol::api::k17_sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use crate::protocol::error::ErrorCode;

/// Responds with ILLEGAL_SASL_STATE and keeps the connection open.
pub async fn handle(
    _cx: &Context,
    _version: i16,
    _request: SaslHandshakeRequest,
) -> SaslHandshakeResponse {
    SaslHandshakeResponse { error_code: ErrorCode::IllegalSaslState.code(), mechanisms: Vec::new() }
}
