//! Presigns the action `kafka-cluster:Connect` with AWS Signature Version 4.

use hmac::{Hmac, KeyInit as _, Mac as _};
use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sha2::{Digest as _, Sha256};

use super::AwsCredentials;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const EXPIRES_S: u32 = 900;
/// Everything but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Returns the query parameters of a signed `GET https://{host}/`.
pub fn presign(
    credentials: &AwsCredentials,
    host: &str,
    region: &str,
    now: Timestamp,
) -> Vec<(&'static str, String)> {
    let date = now.strftime("%Y%m%d").to_string();
    let time = now.strftime("%Y%m%dT%H%M%SZ").to_string();
    let scope_parts = [date.as_str(), region, "kafka-cluster", "aws4_request"];
    let scope = scope_parts.join("/");
    // The signature covers the parameters sorted by name.
    let mut parameters = vec![
        ("Action", "kafka-cluster:Connect".to_owned()),
        ("X-Amz-Algorithm", ALGORITHM.to_owned()),
        ("X-Amz-Credential", format!("{}/{scope}", credentials.access_key_id)),
        ("X-Amz-Date", time.clone()),
        ("X-Amz-Expires", EXPIRES_S.to_string()),
    ];
    parameters.extend(
        credentials
            .session_token
            .iter()
            .map(|token| ("X-Amz-Security-Token", token.reveal().to_owned())),
    );
    parameters.push(("X-Amz-SignedHeaders", "host".to_owned()));

    let request = format!(
        "GET\n/\n{}\nhost:{host}\n\nhost\n{}",
        query(&parameters),
        hex::encode(Sha256::digest(b""))
    );
    let message = format!("{ALGORITHM}\n{time}\n{scope}\n{}", hex::encode(Sha256::digest(request)));
    let secret = format!("AWS4{}", credentials.secret_access_key.reveal()).into_bytes();
    let key = scope_parts.iter().fold(secret, |key, part| hmac(&key, part));
    parameters.push(("X-Amz-Signature", hex::encode(hmac(&key, &message))));
    parameters
}

pub fn query(parameters: &[(&str, String)]) -> String {
    Vec::from_iter(parameters.iter().map(|(name, value)| format!("{name}={}", encode(value))))
        .join("&")
}

pub fn encode(value: &str) -> String {
    utf8_percent_encode(value, ESCAPED).to_string()
}

fn hmac(key: &[u8], message: &str) -> Vec<u8> {
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.chain_update(message).finalize().into_bytes().to_vec()
}
