//! Key 36, SaslAuthenticate, outside of authentication. The real exchange is in
//! `net/connection/sasl.rs`.

use crate::broker::api::context::Context;
use crate::protocol::api::k36_sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use crate::protocol::error::ErrorCode;

/// Responds with ILLEGAL_SASL_STATE and keeps the connection open.
pub async fn handle(
    _cx: &Context,
    _version: i16,
    _request: SaslAuthenticateRequest,
) -> SaslAuthenticateResponse {
    let error_message =
        Some("SaslAuthenticate request received after successful authentication".to_owned());
    SaslAuthenticateResponse {
        error_code: ErrorCode::IllegalSaslState.code(),
        error_message,
        ..SaslAuthenticateResponse::default()
    }
}
