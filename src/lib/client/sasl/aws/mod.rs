//! IAM authentication to Amazon MSK, as the mechanism `AWS_MSK_IAM` or as an OAUTHBEARER token.
//! Both carry a presigned request. The client of Glue Schema Registry uses the same credentials.

mod credentials;
mod region;
mod signature;

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jiff::Timestamp;
use serde_json::{Map, Value};

pub use self::credentials::AwsCredentials;
#[cfg(feature = "registry")]
pub use self::{region::region_in, signature::SigningScope};
use super::source::AwsConfig;
use crate::client::{ClientError, CredentialSource};
use crate::types::{split_host_port, with_brackets};

/// The name of the SASL mechanism.
pub const MSK_IAM: &str = "AWS_MSK_IAM";
const PAYLOAD_VERSION: &str = "2020_10_22";
const USER_AGENT: &str = concat!("klog/", env!("CARGO_PKG_VERSION"));

/// Signs the authentication to one broker.
pub struct IamSigner {
    pub credentials: AwsCredentials,
    /// The advertised host, even if the connection goes through a tunnel.
    host: String,
    region: String,
    region_source: &'static str,
}

impl AwsConfig {
    /// Returns `None` for a URL, because the AWS CLI would replace such an argument with the
    /// content of a file or a web page.
    pub fn set(&mut self, field: fn(&mut AwsConfig) -> &mut String, value: &str) -> Option<()> {
        if value.contains("://") || value.contains(char::is_control) {
            return None;
        }
        *field(self) = value.to_owned();
        self.cache = Arc::default();
        Some(())
    }
}

impl AwsCredentials {
    /// Removes the session token from a server's message.
    pub fn redact(&self, message: &str) -> String {
        match self.session_token.as_ref().map(|token| token.reveal()) {
            Some(token) => message.replace(token, "…").replace(&signature::encode(token), "…"),
            None => message.to_owned(),
        }
    }
}

impl IamSigner {
    /// Finds the region and the credentials for the broker at `address` (`host:port`).
    pub async fn new(address: &str, source: &CredentialSource) -> Result<IamSigner, ClientError> {
        let host = with_brackets(split_host_port(address).map_or(address, |(host, _)| host));
        let (region, region_source) = region::find(&host, &source.aws)?;
        let credentials = AwsCredentials::find(source).await?;
        Ok(IamSigner { credentials, host, region, region_source })
    }

    /// Returns the client's message for `AWS_MSK_IAM`: the presigned request as JSON, with
    /// lowercase keys.
    pub fn payload(&self) -> String {
        let parameters =
            signature::presign(&self.credentials, &self.host, &self.region, Timestamp::now());
        let fields =
            [("version", PAYLOAD_VERSION), ("host", &self.host), ("user-agent", USER_AGENT)];
        let mut payload = Map::new();
        for (name, value) in
            parameters.iter().map(|(name, value)| (*name, value.as_str())).chain(fields)
        {
            payload.insert(name.to_ascii_lowercase(), value.into());
        }
        Value::Object(payload).to_string()
    }

    /// Returns the OAUTHBEARER token: a presigned URL in base64.
    pub fn token(&self) -> String {
        let host = format!("kafka.{}.amazonaws.com", self.region);
        let mut parameters =
            signature::presign(&self.credentials, &host, &self.region, Timestamp::now());
        parameters.push(("User-Agent", USER_AGENT.to_owned()));
        URL_SAFE_NO_PAD.encode(format!("https://{host}/?{}", signature::query(&parameters)))
    }

    /// Adds the identity and the region to the reason of a rejection, and removes the session token
    /// if the broker quotes it.
    pub fn explain(&self, reason: &str) -> String {
        let IamSigner { credentials, region, region_source, .. } = self;
        let reason = credentials.redact(reason);
        format!(
            "{reason} (credentials from {}, region {region} from {region_source})",
            credentials.source
        )
    }
}

/// Returns an environment variable, unless it is empty.
pub fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
