//! AWS Signature Version 4, for the action `kafka-cluster:Connect` and for calls of AWS's APIs.

use hmac::{Hmac, KeyInit as _, Mac as _};
use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sha2::{Digest as _, Sha256};

use super::AwsCredentials;
#[cfg(feature = "registry")]
use crate::security::Password;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const EXPIRES_S: u32 = 900;
/// Everything but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// What a signature is valid for.
pub struct SigningScope<'a> {
    pub region: &'a str,
    pub service: &'a str,
    pub time: Timestamp,
}

impl SigningScope<'_> {
    /// Returns the headers that authenticate a POST of `body` to `path`. `headers` are those to
    /// sign, with lowercase names, and are part of the result.
    #[cfg(feature = "registry")]
    pub fn sign_post(
        &self,
        credentials: &AwsCredentials,
        path: &str,
        mut headers: Vec<(&'static str, Password)>,
        body: &str,
    ) -> Vec<(&'static str, Password)> {
        headers.push(("x-amz-date", Password::new(self.date_time())));
        if let Some(token) = &credentials.session_token {
            headers.push(("x-amz-security-token", token.clone()));
        }
        headers.sort_by_key(|(name, _)| *name);

        let names = Vec::from_iter(headers.iter().map(|(name, _)| *name)).join(";");
        let lines = headers.iter().map(|(name, value)| format!("{name}:{}\n", value.reveal()));
        let lines = String::from_iter(lines);
        let path = Vec::from_iter(path.split('/').map(encode)).join("/");
        let digest = hex::encode(Sha256::digest(body));
        let signature =
            self.sign(credentials, &format!("POST\n{path}\n\n{lines}\n{names}\n{digest}"));
        let authorization = format!(
            "{ALGORITHM} Credential={}, SignedHeaders={names}, Signature={signature}",
            self.credential(credentials)
        );
        headers.push(("authorization", Password::new(authorization)));
        headers
    }

    fn date_time(&self) -> String {
        self.time.strftime("%Y%m%dT%H%M%SZ").to_string()
    }

    fn parts(&self) -> [String; 4] {
        let date = self.time.strftime("%Y%m%d").to_string();
        [date.as_str(), self.region, self.service, "aws4_request"].map(str::to_owned)
    }

    fn credential(&self, credentials: &AwsCredentials) -> String {
        format!("{}/{}", credentials.access_key_id, self.parts().join("/"))
    }

    fn sign(&self, credentials: &AwsCredentials, canonical_request: &str) -> String {
        let parts = self.parts();
        let digest = hex::encode(Sha256::digest(canonical_request));
        let message = format!("{ALGORITHM}\n{}\n{}\n{digest}", self.date_time(), parts.join("/"));
        let secret = format!("AWS4{}", credentials.secret_access_key.reveal()).into_bytes();
        let key = parts.iter().fold(secret, |key, part| hmac(&key, part));
        hex::encode(hmac(&key, &message))
    }
}

/// Returns the query parameters of a signed `GET https://{host}/`.
pub fn presign(
    credentials: &AwsCredentials,
    host: &str,
    region: &str,
    now: Timestamp,
) -> Vec<(&'static str, String)> {
    let scope = SigningScope { region, service: "kafka-cluster", time: now };
    // The signature covers the parameters sorted by name.
    let mut parameters = vec![
        ("Action", "kafka-cluster:Connect".to_owned()),
        ("X-Amz-Algorithm", ALGORITHM.to_owned()),
        ("X-Amz-Credential", scope.credential(credentials)),
        ("X-Amz-Date", scope.date_time()),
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
    parameters.push(("X-Amz-Signature", scope.sign(credentials, &request)));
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
