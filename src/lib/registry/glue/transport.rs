//! Sends signed requests in AWS's JSON 1.1 protocol, and retries those that Glue throttles.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;

use super::address::{GlueAddress, GlueEndpoint};
use crate::client::sasl::aws::{AwsCredentials, SigningScope};
use crate::client::{ClientConfig, CredentialSource, Password};
use crate::net::blocking::block_on;
use crate::net::http_client::{
    HttpBody, HttpClient, HttpEndpoint, HttpPolicy, HttpRequest, HttpResponse, Method,
};
use crate::registry::{GlueErrorKind, RegistryError};
use crate::types::{backoff, visible};

const CONTENT_TYPE: &str = "application/x-amz-json-1.1";
const HTTP_POLICY: HttpPolicy = HttpPolicy {
    timeout: Duration::from_secs(30),
    retries: 5,
    backoff: backoff::HTTP,
    response_bytes_max: 16 << 20,
};

/// Calls the operations of Glue in one region.
#[derive(Debug)]
pub struct Transport {
    url: String,
    region: String,
    endpoint: GlueEndpoint,
    http: HttpClient,
    credentials: CredentialSource,
}

impl Transport {
    pub fn new(address: &GlueAddress, config: &ClientConfig) -> Result<Self, RegistryError> {
        let url = address.url();
        let endpoint = address.endpoint();
        let endpoint = endpoint
            .map_err(|message| RegistryError::Glue { kind: GlueErrorKind::Other, message })?;
        // The credentials of a Confluent registry are not sent.
        let origin =
            HttpEndpoint { url: endpoint.origin.clone(), headers: Vec::new(), is_local: false };
        let http = HttpClient::with_proxy(
            vec![origin],
            &config.security.tls_client(),
            HTTP_POLICY,
            config.route.proxy.as_ref(),
        );
        let http = http.map_err(|error| RegistryError::unreachable(&url, &error))?;
        let credentials = config.security.credential_source.clone();
        Ok(Transport { url, region: address.region.clone(), endpoint, http, credentials })
    }

    /// Returns the output of an operation that changes nothing. `missing` is the kind of the error
    /// if its entity does not exist.
    pub fn call(
        &self,
        operation: &str,
        input: &Value,
        missing: GlueErrorKind,
        timeout: Option<Duration>,
    ) -> Result<Value, RegistryError> {
        let body = input.to_string();
        let mut has_renewed = false;
        loop {
            let credentials = block_on(AwsCredentials::find(&self.credentials));
            let credentials = credentials.map_err(|error| RegistryError::Glue {
                kind: GlueErrorKind::Unauthenticated,
                message: format!("cannot authenticate to {}: {error}", self.url),
            })?;
            let response = self.send(operation, &body, &credentials, timeout)?;
            if response.status.is_success() {
                let output = serde_json::from_slice(&response.body);
                return output
                    .map_err(|error| self.malformed(&format!("the body is not JSON: {error}")));
            }

            let (kind, reason) = read_error(&response, missing);
            if kind == GlueErrorKind::Unauthenticated
                && !has_renewed
                && let Some(output) = &credentials.output
            {
                output.invalidate();
                has_renewed = true;
                continue;
            }

            let reason = visible(&format!("{:.1000}", credentials.redact(&reason)));
            let mut message = format!("{operation} failed at {}: {reason}", self.url);
            if matches!(kind, GlueErrorKind::Unauthenticated | GlueErrorKind::Denied) {
                message += &format!(" (credentials from {})", credentials.source);
            }
            return Err(RegistryError::Glue { kind, message });
        }
    }

    pub fn malformed(&self, reason: &str) -> RegistryError {
        RegistryError::Malformed {
            url: self.url.clone(),
            reason: visible(&format!("{reason:.300}")),
        }
    }

    fn send(
        &self,
        operation: &str,
        body: &str,
        credentials: &AwsCredentials,
        timeout: Option<Duration>,
    ) -> Result<HttpResponse, RegistryError> {
        let GlueEndpoint { origin, host, path } = &self.endpoint;
        let headers = vec![
            ("host", Password::new(host.as_str())),
            ("x-amz-target", Password::new(format!("AWSGlue.{operation}"))),
        ];
        let scope = SigningScope { region: &self.region, service: "glue", time: Timestamp::now() };
        let response = self.http.send_request(HttpRequest {
            method: &Method::POST,
            path,
            body: Some(HttpBody { content_type: CONTENT_TYPE, text: body }),
            authorization: None,
            headers: &scope.sign_post(credentials, path, headers, body),
            // Glue throttles with status 400.
            is_transient: Some(|response| {
                response.status.is_client_error()
                    && read_error(response, GlueErrorKind::Other).0 == GlueErrorKind::Unavailable
            }),
            timeout,
        });
        response.map_err(|error| {
            RegistryError::unreachable(&format!("{} ({origin})", self.url), &error)
        })
    }
}

/// Returns the kind and the text of an error response.
fn read_error(response: &HttpResponse, missing: GlueErrorKind) -> (GlueErrorKind, String) {
    let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    // The type may have the form `NAMESPACE#NAME:URL`.
    let qualified = body["__type"].as_str().and_then(|text| text.split(':').next());
    let name = qualified.and_then(|text| text.rsplit('#').next()).unwrap_or_default();
    let kind = match (name, response.status.as_u16()) {
        ("EntityNotFoundException", _) => missing,
        ("AccessDeniedException", _) => GlueErrorKind::Denied,
        (
            "ExpiredTokenException"
            | "IncompleteSignatureException"
            | "InvalidSignatureException"
            | "MissingAuthenticationTokenException"
            | "UnrecognizedClientException",
            _,
        ) => GlueErrorKind::Unauthenticated,
        ("ThrottlingException" | "OperationTimeoutException" | "InternalServiceException", _)
        | (_, 429 | 500 | 502..=504) => GlueErrorKind::Unavailable,
        _ => GlueErrorKind::Other,
    };
    let reason = match (name, body["Message"].as_str().or(body["message"].as_str())) {
        ("", _) => format!("HTTP {}", response.status),
        (name, None) => name.to_owned(),
        (name, Some(message)) => format!("{name}: {message}"),
    };
    (kind, reason)
}
