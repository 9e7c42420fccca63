//! Reads the lifetime of a token that is a JWT, without verifying it.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

/// Returns the time until the `exp` claim, or `None` unless `token` is a JWT that expires in the
/// future.
pub fn jwt_lifetime(token: &str) -> Option<Duration> {
    let claims: Value =
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?).ok()?;
    Duration::try_from_secs_f64(
        claims["exp"].as_f64()? - jiff::Timestamp::now().as_duration().as_secs_f64(),
    )
    .ok()
}
