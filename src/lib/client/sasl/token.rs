//! Obtains passwords and OAUTHBEARER tokens: from the configuration, from a command, from a file
//! that another process refreshes, or from a provider with the client credentials grant (RFC 6749,
//! section 4.4; KIP-768).

use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::cache::{FetchError, Issued, Secret, SecretCache};
use super::command::{Invocation, first_line};
use super::error::{no_token, sanitize};
use super::jwt::jwt_lifetime;
use super::source::CredentialSource;
use crate::client::{
    AuthFailure, ClientError, ConnectFailure, CredentialFailure, OAuthConfig, SecurityConfig,
};
use crate::config::text;
use crate::net::blocking::block_on;
use crate::net::http_client::{
    HttpBody, HttpClient, HttpEndpoint, HttpPolicy, HttpResponse, Method,
};
use crate::net::socks::SocksProxy;
use crate::security::Password;
use crate::security::tls::TlsClientConfig;
use crate::types::backoff;

const HTTP_POLICY: HttpPolicy = HttpPolicy {
    timeout: Duration::from_secs(10),
    retries: 3,
    backoff: backoff::HTTP,
    response_bytes_max: 1 << 20,
};
/// The lifetime of a token if neither the response nor the token states one.
const DEFAULT_LIFETIME: Duration = Duration::from_secs(60);
const NO_TOKEN_SOURCE: &str = "OAUTHBEARER needs sasl.oauthbearer.token.endpoint.url, or a token \
     in sasl.password or from sasl.password.command with no username or OAuth client id set";
const NO_CLIENT_CREDENTIALS: &str = "cannot request a token: set sasl.oauthbearer.client.id and \
     sasl.oauthbearer.client.secret (or KLOG_SASL_PASSWORD)";

/// Supplies the secrets of one client. [`ClientError::NoToken`] means that a retry may succeed.
#[derive(Debug)]
pub struct CredentialProvider {
    /// The way to the token endpoint.
    proxy: Option<SocksProxy>,
    /// The token from the token endpoint.
    tokens: Arc<SecretCache>,
}

impl CredentialProvider {
    pub fn new(proxy: Option<SocksProxy>) -> CredentialProvider {
        CredentialProvider { proxy, tokens: Arc::default() }
    }

    /// Returns the password for PLAIN or SCRAM.
    pub async fn password(&self, config: &SecurityConfig) -> Result<Secret, ClientError> {
        command_output_or(&config.credential_source, &config.password).await
    }

    /// Returns the token for OAUTHBEARER.
    pub async fn token(&self, config: &SecurityConfig) -> Result<Secret, ClientError> {
        let Some(url) = &config.oauth.endpoint else { return self.password_as_token(config).await };
        if let Some(path) = url.strip_prefix("file:") {
            let token = text::read(path).map_err(|error| no_token(url, error))?;
            return validate(&token, url).map(Secret::new);
        }
        let config = config.clone();
        let endpoint = url.clone();
        let proxy = self.proxy.clone();
        let fetch = move || request_token(&config, &endpoint, proxy.as_ref());
        self.tokens.get(url, Box::new(fetch)).await
    }

    async fn password_as_token(&self, config: &SecurityConfig) -> Result<Secret, ClientError> {
        let command = config.credential_source.command.as_ref();
        // Next to a username or client id, the password is a secret that must not be sent to the
        // broker as a token.
        if !config.username.is_empty()
            || !config.oauth.client_id.is_empty()
            || (command.is_none() && config.password.reveal().is_empty())
        {
            return Err(ClientError::Usage(NO_TOKEN_SOURCE));
        }
        let Some(command) = command else {
            return validate(config.password.reveal(), "sasl.password").map(Secret::new);
        };
        let token = self.password(config).await?;
        let source = command.to_string();
        if let Err(error) = validate(token.text.reveal(), &source) {
            token.invalidate();
            return Err(error.caused_by(CredentialFailure::Command));
        }
        Ok(token)
    }
}

/// Returns the output of `sasl.password.command`, or `configured` if there is no command.
async fn command_output_or(
    source: &CredentialSource,
    configured: &Password,
) -> Result<Secret, ClientError> {
    let Some(command) = &source.command else { return Ok(Secret::new(configured.clone())) };
    let timeout = source.command_timeout;
    command
        .get(Invocation { timeout, parse: first_line, failure: CredentialFailure::Command })
        .await
}

/// Requests a token with the client credentials grant. Blocks.
fn request_token(
    config: &SecurityConfig,
    url: &str,
    proxy: Option<&SocksProxy>,
) -> Result<Issued, FetchError> {
    let oauth = &config.oauth;
    let client_secret = match oauth.client_secret.reveal() {
        "" => block_on(command_output_or(&config.credential_source, &oauth.client_secret))?,
        _ => Secret::new(oauth.client_secret.clone()),
    };
    let requested_at = Instant::now();
    let id = oauth.client_id.as_str();
    let secret = client_secret.text.reveal();
    if id.is_empty() || secret.is_empty() {
        return Err(ClientError::Usage(NO_CLIENT_CREDENTIALS).into());
    }

    let response = post_grant(oauth, secret, url, proxy)?;
    let status = response.status;
    let body: Value = serde_json::from_slice(&response.body).unwrap_or(Value::Null);
    if !status.is_success() {
        let mut reason = format!("HTTP {status}");
        for key in ["error", "error_description"] {
            if let Some(text) = body[key].as_str() {
                reason += &format!(": {}", sanitize(text));
            }
        }
        // Only these statuses reject the credentials (RFC 6749, section 5.2). Any other may come
        // from a proxy during an outage.
        let is_rejected = matches!(status.as_u16(), 400 | 401);
        let may_retry = if is_rejected { client_secret.invalidate() } else { true };
        let error = if may_retry {
            no_token(url, reason)
        } else {
            let cause = Some(AuthFailure::TokenEndpoint);
            ClientError::Login { address: url.to_owned(), user: id.to_owned(), reason, cause }
        };
        return Err(FetchError { error: Box::new(error), retry_after: response.retry_after });
    }

    let Some(token) = body["access_token"].as_str() else {
        return Err(no_token(url, "the response has no access_token").into());
    };
    let text = validate(token, url)?;
    Ok(Issued {
        lifetime: lifetime(&body["expires_in"], text.reveal()).unwrap_or(DEFAULT_LIFETIME),
        text,
        requested_at,
    })
}

/// Sends the grant to the token endpoint. Blocks.
fn post_grant(
    oauth: &OAuthConfig,
    secret: &str,
    url: &str,
    proxy: Option<&SocksProxy>,
) -> Result<HttpResponse, ClientError> {
    let credentials = format!("{}:{}", encoded(oauth, &oauth.client_id), encoded(oauth, secret));
    let headers = vec![
        ("accept", Password::new("application/json")),
        ("authorization", Password::new(format!("Basic {}", STANDARD.encode(credentials)))),
    ];
    let mut form = "grant_type=client_credentials".to_owned();
    if !oauth.scope.is_empty() {
        form += &format!("&scope={}", encoded(oauth, &oauth.scope));
    }

    let security = TlsClientConfig { trusted: oauth.trusted.clone(), ..TlsClientConfig::default() };
    let endpoints = vec![HttpEndpoint { url: url.to_owned(), headers, is_local: false }];
    let http = HttpClient::with_proxy(endpoints, &security, HTTP_POLICY, proxy)
        .map_err(|error| endpoint_error(url, error, Some(ConnectFailure::TrustStore)))?;

    let body = HttpBody { content_type: "application/x-www-form-urlencoded", text: &form };
    let response = http.send(&Method::POST, "", Some(body));
    response.map_err(|error| endpoint_error(url, &error, ConnectFailure::from_io(&error)))
}

fn endpoint_error(
    url: &str,
    reason: impl std::fmt::Display,
    cause: Option<ConnectFailure>,
) -> ClientError {
    ClientError::NoToken {
        from: url.to_owned(),
        reason: reason.to_string(),
        cause: cause.map(CredentialFailure::Endpoint),
    }
}

/// Prefers `expires_in`, which is independent of clocks, to the `exp` claim of a JWT.
fn lifetime(expires_in: &Value, token: &str) -> Option<Duration> {
    match expires_in.as_f64().or_else(|| expires_in.as_str()?.parse().ok()) {
        Some(seconds) => Duration::try_from_secs_f64(seconds).ok(),
        None => jwt_lifetime(token),
    }
}

/// Allows only the characters of RFC 6750, section 2.1, so that the content of an unrelated file is
/// not sent.
fn validate(text: &str, from: &str) -> Result<Password, ClientError> {
    let text = text.trim();
    let is_token = !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~+/=".contains(&byte));
    if is_token {
        Ok(Password::new(text))
    } else {
        Err(no_token(from, "invalid token: expected only letters, digits and -._~+/="))
    }
}

/// Encodes a parameter of the grant, if the config asks for that.
fn encoded(oauth: &OAuthConfig, text: &str) -> String {
    if oauth.is_url_encoded {
        form_urlencoded::byte_serialize(text.as_bytes()).collect()
    } else {
        text.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;

    #[test]
    fn lifetime_comes_from_the_response_or_the_claims() {
        let jwt = |seconds: i64| {
            format!(
                "h.{}.s",
                URL_SAFE_NO_PAD.encode(format!(
                    r#"{{"exp":{}}}"#,
                    jiff::Timestamp::now().as_second() + seconds
                ))
            )
        };
        let hours = |expires_in: Value, token: &str| {
            lifetime(&expires_in, token).map(|lifetime| lifetime.as_secs() / 3600)
        };
        assert_eq!(hours(7200.into(), &jwt(0)), Some(2));
        assert_eq!(hours("7200".into(), "opaque"), Some(2));
        assert_eq!(hours(Value::Null, &jwt(5400)), Some(1));
        for (expires_in, token) in [
            (Value::Null, "opaque"),
            (Value::Null, &jwt(-1)),
            ((-1).into(), ""),
            (1e300.into(), ""),
        ] {
            assert_eq!(hours(expires_in, token), None);
        }
    }
}
