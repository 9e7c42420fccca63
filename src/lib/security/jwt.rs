//! Validates signed JSON Web Tokens (RFC 7515, RFC 7519) against a JSON Web Key Set (RFC 7517).
//!
//! Signatures are verified with ring. The jsonwebtoken crate has one crypto provider per process,
//! which belongs to the program that embeds klog.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD, URL_SAFE_NO_PAD};
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use serde_json::Value;

use crate::types::limits::TEXT_BYTES_MAX;

/// Bounds the JSON that an unauthenticated client can make the broker parse.
const HEADER_BYTES_MAX: usize = 16 << 10;
/// The registered signature and key management algorithms for public keys (RFC 7518, RFC 8037).
const REGISTERED_ALGORITHMS: &str = "RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 ES512 EdDSA \
    RSA1_5 RSA-OAEP RSA-OAEP-256 ECDH-ES ECDH-ES+A128KW ECDH-ES+A192KW ECDH-ES+A256KW";

/// Why a token is rejected. The messages contain nothing from the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error("the token is not a signed JWT")]
    Malformed,
    #[error("the token has a critical header extension, which is not supported")]
    Critical,
    #[error("the JWKS has no key for the token's key id and algorithm")]
    UnknownKey,
    #[error("the token's signature is invalid")]
    Signature,
    #[error("the token has expired or has no 'exp' claim")]
    Expired,
    #[error("the token is not valid yet")]
    NotYetValid,
    #[error("the token's issuer is not sasl.oauthbearer.expected.issuer")]
    Issuer,
    #[error("the token's audience does not match sasl.oauthbearer.expected.audience")]
    Audience,
    #[error("the token has no valid user name in the claim of sasl.oauthbearer.sub.claim.name")]
    Subject,
}

/// The public signature keys of an issuer.
#[derive(Debug, Default)]
pub struct KeySet(Vec<Value>);

impl KeySet {
    /// Parses a JWKS. Keys for other purposes are skipped.
    pub fn parse(text: &str) -> Result<KeySet, String> {
        let set: Value =
            serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))?;
        let keys = set["keys"].as_array().ok_or("expected a JSON object with a \"keys\" array")?;
        let verifies = |key: &&Value| {
            matches!(key["kty"].as_str(), Some("RSA" | "EC" | "OKP"))
                && (key["use"].is_null() || key["use"] == "sig")
                && key["key_ops"].as_array().is_none_or(|operations| {
                    operations.iter().any(|operation| operation == "verify")
                })
        };
        Ok(KeySet(keys.iter().filter(verifies).cloned().collect()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the claims of a token that one of the keys has signed. Keys and URLs in the token's
    /// header are never used.
    pub fn verify(&self, token: &str) -> Result<Value, TokenError> {
        let (signed, signature) = token.rsplit_once('.').ok_or(TokenError::Malformed)?;
        let (header, claims) = signed
            .split_once('.')
            .filter(|(header, _)| header.len() <= HEADER_BYTES_MAX)
            .ok_or(TokenError::Malformed)?;
        let header = json_object(header)?;
        let signature =
            decode(signature).filter(|bytes| !bytes.is_empty()).ok_or(TokenError::Malformed)?;
        let algorithm = header["alg"].as_str().ok_or(TokenError::Malformed)?;
        if header.get("crit").is_some() {
            return Err(TokenError::Critical);
        }

        let fits = |key: &&Value| {
            (header["kid"].is_null() || header["kid"] == key["kid"]) && allows(key, algorithm)
        };
        match self
            .0
            .iter()
            .filter(fits)
            .filter_map(|key| is_signed_by(key, algorithm, signed.as_bytes(), &signature))
            .max()
        {
            Some(true) => json_object(claims),
            Some(false) => Err(TokenError::Signature),
            None => Err(TokenError::UnknownKey),
        }
    }
}

/// A key that names an algorithm is used only with that one (RFC 8725, section 3.1). Unregistered
/// names such as `RSA` restrict nothing.
fn allows(key: &Value, algorithm: &str) -> bool {
    key["alg"]
        .as_str()
        .filter(|own| REGISTERED_ALGORITHMS.split(' ').any(|name| name == *own))
        .is_none_or(|own| own == algorithm)
}

/// Returns `None` if the key cannot be used with the algorithm (RFC 7518, RFC 8037).
fn is_signed_by(key: &Value, algorithm: &str, message: &[u8], signature: &[u8]) -> Option<bool> {
    let field = |name: &str| decode_key_field(key[name].as_str()?);
    // Some issuers encode integers as Java's BigInteger does: with a sign byte, and without leading
    // zeros.
    let integer = |name: &str| {
        Some(field(name)?.into_iter().skip_while(|byte| *byte == 0).collect::<Vec<u8>>())
    };
    let rsa = |padding| {
        Some(
            RsaPublicKeyComponents { n: integer("n")?, e: integer("e")? }
                .verify(padding, message, signature)
                .is_ok(),
        )
    };
    let curve = |scheme: &'static dyn VerificationAlgorithm, key: Vec<u8>| {
        Some(UnparsedPublicKey::new(scheme, key).verify(message, signature).is_ok())
    };
    let coordinate = |name, len: usize| {
        integer(name)
            .and_then(|digits| Some([vec![0; len.checked_sub(digits.len())?], digits].concat()))
    };
    let point = |len| Some([vec![4], coordinate("x", len)?, coordinate("y", len)?].concat());

    match (algorithm, key["kty"].as_str()?, key["crv"].as_str()) {
        ("RS256", "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
        ("RS384", "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
        ("RS512", "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
        ("PS256", "RSA", _) => rsa(&signature::RSA_PSS_2048_8192_SHA256),
        ("PS384", "RSA", _) => rsa(&signature::RSA_PSS_2048_8192_SHA384),
        ("PS512", "RSA", _) => rsa(&signature::RSA_PSS_2048_8192_SHA512),
        ("ES256", "EC", Some("P-256")) => curve(&signature::ECDSA_P256_SHA256_FIXED, point(32)?),
        ("ES384", "EC", Some("P-384")) => curve(&signature::ECDSA_P384_SHA384_FIXED, point(48)?),
        ("EdDSA", "OKP", Some("Ed25519")) => curve(&signature::ED25519, field("x")?),
        _ => None,
    }
}

/// Decodes base64 as leniently as Kafka's validator: either alphabet, with any padding, whitespace
/// and trailing bits.
fn decode_key_field(text: &str) -> Option<Vec<u8>> {
    const LENIENT: GeneralPurpose = GeneralPurpose::new(
        &base64::alphabet::URL_SAFE,
        NO_PAD.with_decode_allow_trailing_bits(true),
    );
    let compact: String = text.split_whitespace().collect();
    LENIENT.decode(compact.trim_end_matches('=').replace('+', "-").replace('/', "_")).ok()
}

fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

fn json_object(part: &str) -> Result<Value, TokenError> {
    decode(part)
        .and_then(|json| serde_json::from_slice(&json).ok())
        .filter(Value::is_object)
        .ok_or(TokenError::Malformed)
}

/// The requirements on a token's claims.
#[derive(Debug)]
pub struct ExpectedClaims {
    /// `None` accepts any issuer.
    pub issuer: Option<String>,
    /// If empty, only tokens without an audience are accepted (RFC 7519, section 4.1.3).
    pub audiences: Vec<String>,
    pub subject_claim: String,
    pub clock_skew: Duration,
}

impl ExpectedClaims {
    /// Returns the user, and how much longer the token is accepted. `now` is in seconds since the
    /// Unix epoch.
    pub fn check(&self, claims: &Value, now: f64) -> Result<(String, Duration), TokenError> {
        let skew = self.clock_skew.as_secs_f64();
        let seconds_left = claims["exp"]
            .as_f64()
            .map(|exp| exp + skew - now)
            .filter(|left| *left > 0.0)
            .ok_or(TokenError::Expired)?;
        if claims.get("nbf").is_some_and(|nbf| nbf.as_f64().is_none_or(|nbf| now + skew < nbf)) {
            return Err(TokenError::NotYetValid);
        }
        if self.issuer.as_ref().is_some_and(|issuer| claims["iss"] != *issuer) {
            return Err(TokenError::Issuer);
        }

        let is_expected =
            |audience: &Value| self.audiences.iter().any(|expected| audience == expected);
        let has_audience = match &claims["aud"] {
            Value::Null => self.audiences.is_empty(),
            Value::Array(audiences) => audiences.iter().any(is_expected),
            audience => is_expected(audience),
        };
        if !has_audience {
            return Err(TokenError::Audience);
        }

        let user = claims[&self.subject_claim]
            .as_str()
            .filter(|user| !user.trim().is_empty() && user.len() <= TEXT_BYTES_MAX);
        // Clients convert the session lifetime to nanoseconds, which must not overflow.
        Ok((
            user.ok_or(TokenError::Subject)?.to_owned(),
            Duration::from_secs_f64(seconds_left.clamp(0.001, f64::from(i32::MAX))),
        ))
    }
}

/// Returns the authorization id, if any, and the token of a client's OAUTHBEARER message (RFC 7628,
/// section 3.1). Extensions are ignored.
pub fn parse_bearer_message(message: &[u8]) -> Option<(Option<String>, &str)> {
    let mut parts = std::str::from_utf8(message).ok()?.strip_suffix("\x01\x01")?.split('\x01');
    let authorization_id = match parts.next()?.strip_prefix("n,")?.strip_suffix(',')? {
        "" | "a=" => None,
        id => Some(id.strip_prefix("a=")?.replace("=2C", ",").replace("=3D", "=")),
    };
    let (scheme, token) = parts.find_map(|part| part.strip_prefix("auth="))?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| (authorization_id, token.trim_start()))
}
