//! Authenticates HTTP clients against a fixed list of users, or by logging in to the brokers with their credentials.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use axum::http::{HeaderMap, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;
use tokio::sync::Semaphore;

use super::error::{ApiResult, Code};
use crate::client::{Client, ClientConfig, ClientError, LoginMechanism, OAuthConfig, Password};

/// How long accepted credentials are not checked again.
const CACHE_TTL: Duration = Duration::from_secs(60);
const CACHED_MAX: usize = 10_000;
const CONCURRENT_LOGINS_MAX: usize = 8;

type Digest = [u8; 32];

pub struct Authenticator {
    /// The digests of `USER:PASSWORD`.
    users: Vec<Digest>,
    /// The registry's own connection, which is the template for logins if it uses SASL.
    brokers: ClientConfig,
    /// When each `Authorization` header was accepted by the brokers.
    accepted: Mutex<HashMap<Digest, Instant>>,
    logins: Semaphore,
}

impl Authenticator {
    pub fn new(users: &[Password], brokers: ClientConfig) -> Authenticator {
        let users = users.iter().map(|user| digest(user.reveal())).collect();
        Authenticator { users, brokers, accepted: Mutex::default(), logins: Semaphore::new(CONCURRENT_LOGINS_MAX) }
    }

    pub async fn check(&self, headers: &HeaderMap) -> ApiResult<()> {
        let header = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let header = header.ok_or_else(|| Code::Unauthorized.with("the registry requires authentication"))?;
        if self.is_valid(header).await? { Ok(()) } else { Err(Code::Unauthorized.with("the registry rejected the credentials")) }
    }

    async fn is_valid(&self, header: &str) -> ApiResult<bool> {
        let key = digest(header);
        if self.accepted().get(&key).is_some_and(|at| at.elapsed() < CACHE_TTL) {
            return Ok(true);
        }
        let is_valid = match header.split_once(' ') {
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => self.log_in(&["OAUTHBEARER"], "", token.trim()).await?,
            Some((scheme, encoded)) if scheme.eq_ignore_ascii_case("basic") => {
                let user_info = STANDARD.decode(encoded.trim()).ok().and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or_default();
                let Some((user, password)) = user_info.split_once(':') else { return Ok(false) };
                let mechanisms = match self.brokers.security.mechanism {
                    Some(own @ LoginMechanism::Password(_)) => vec![own.name()],
                    Some(LoginMechanism::OAuthBearer) | None => vec!["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"],
                };
                self.users.iter().any(|known| known.ct_eq(&digest(&user_info)).into()) || self.log_in(&mechanisms, user, password).await?
            }
            _ => false,
        };
        if is_valid {
            let mut accepted = self.accepted();
            if accepted.len() >= CACHED_MAX {
                accepted.clear();
            }
            accepted.insert(key, Instant::now());
        }
        Ok(is_valid)
    }

    async fn log_in(&self, mechanisms: &[&str], user: &str, secret: &str) -> ApiResult<bool> {
        if !self.brokers.security.login || secret.is_empty() {
            return Ok(false);
        }
        let _permit = self.logins.acquire().await;
        for mechanism in mechanisms {
            let mut config = self.brokers.clone();
            // None of the registry's own SASL credentials may remain.
            let security = &mut config.security;
            (security.username, security.password) = (user.to_owned(), Password::new(secret));
            (security.mechanism, security.is_delegated, security.oauth) =
                (LoginMechanism::of_name(mechanism), false, OAuthConfig::default());
            match Box::pin(Client::connect(config)).await {
                Ok(_) => return Ok(true),
                Err(error) if error.is_retriable() && !matches!(error, ClientError::NoToken { .. }) => {
                    return Err(Code::Store.with("cannot verify the credentials: the brokers are unavailable"));
                }
                Err(_) => (),
            }
        }
        Ok(false)
    }

    fn accepted(&self) -> MutexGuard<'_, HashMap<Digest, Instant>> {
        self.accepted.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn digest(text: &str) -> Digest {
    Sha256::digest(text).into()
}
