//! Logging in to a broker by SASL (KIP-43, KIP-152), the first thing on a connection where that is asked for. Must never know how bytes travel.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::connection::Connection;
use super::error::ClientError;
use super::security::SecurityConfig;
use crate::access::{ClientExchange, SaslMechanism, ScramError};
use crate::wire::api::k17_sasl_handshake::SaslHandshakeRequest;
use crate::wire::api::k36_sasl_authenticate::SaslAuthenticateRequest;
use crate::wire::error::ErrorCode;

/// Proves who the client is.
pub async fn log_in(connection: &Connection, config: &SecurityConfig) -> Result<(), ClientError> {
    let Some(mechanism) = config.mechanism.filter(|_| !config.username.is_empty()) else {
        return Err(ClientError::Usage("security.protocol asks for a login: set sasl.mechanism, sasl.username and sasl.password"));
    };
    let refused = |reason: String| ClientError::Login { address: connection.address().to_owned(), user: config.username.clone(), reason };
    let hello = connection.call(&SaslHandshakeRequest { mechanism: mechanism.name().to_owned() }).await?;
    match ErrorCode::from(hello.error_code) {
        ErrorCode::None => (),
        ErrorCode::UnsupportedSaslMechanism => {
            return Err(refused(format!("it has no {}, only {}", mechanism.name(), hello.mechanisms.join(", "))));
        }
        ErrorCode::IllegalSaslState => {
            return Err(refused("nobody has to log in there: security.protocol=PLAINTEXT, or SSL under TLS".to_owned()));
        }
        code => return Err(refused(code.to_string())),
    }
    let say = async |message: String| {
        let answer = connection.call(&SaslAuthenticateRequest { auth_bytes: message.into() }).await?;
        match ErrorCode::from(answer.error_code) {
            ErrorCode::None => Ok(String::from_utf8_lossy(&answer.auth_bytes).into_owned()),
            code => Err(refused(answer.error_message.filter(|text| !text.is_empty()).unwrap_or_else(|| code.to_string()))),
        }
    };
    match mechanism {
        SaslMechanism::Plain => _ = say(format!("\0{}\0{}", config.username, config.password.reveal())).await?,
        SaslMechanism::Scram(mechanism) => {
            let mut bytes = [0; 24];
            getrandom::fill(&mut bytes).expect("the system always has randomness");
            let (exchange, first) = ClientExchange::begin(mechanism, &config.username, config.password.reveal(), &STANDARD.encode(bytes));
            let failed = |error: ScramError| refused(error.to_string());
            let (last, proof) = exchange.answer(&say(first).await?).map_err(failed)?;
            proof.check(&say(last).await?).map_err(failed)?;
        }
    }
    Ok(())
}
