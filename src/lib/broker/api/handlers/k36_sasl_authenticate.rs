//! Key 36, SaslAuthenticate, where nobody has to log in.

use crate::broker::api::context::Context;
use crate::wire::api::k36_sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use crate::wire::error::ErrorCode;

/// Says so; the connection goes on.
pub async fn handle(_cx: &Context, _version: i16, _request: SaslAuthenticateRequest) -> SaslAuthenticateResponse {
    let error_message = Some("SaslAuthenticate request received after successful authentication".to_owned());
    SaslAuthenticateResponse { error_code: ErrorCode::IllegalSaslState.code(), error_message, ..SaslAuthenticateResponse::default() }
}
