//! Authenticates HTTP clients against a fixed list of users, or by connecting to the brokers with
//! their credentials.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::http::{HeaderMap, header};
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::error::{ApiError, ApiResult, Code};
use super::grants::Grants;
use super::lock;
use crate::client::{Client, ClientConfig, ClientError, LoginMechanism, Password};
use crate::net::http_server::credentials;

/// How long reads rely on what the brokers have accepted and allowed.
pub const CACHE_TTL: Duration = Duration::from_secs(60);
const CACHED_MAX: usize = 10_000;
const CONCURRENT_CONNECTIONS_MAX: usize = 8;

type Digest = [u8; 32];

pub struct Authenticator {
    requires_auth: bool,
    /// The digests of `USER:PASSWORD`.
    users: Vec<Digest>,
    /// The registry's own connection, which is the template for those of its callers if it uses
    /// SASL.
    brokers: ClientConfig,
    /// By the digest of the `Authorization` header.
    sessions: Mutex<HashMap<Digest, Arc<Session>>>,
    connections: Semaphore,
}

/// The sender of a request.
#[derive(Clone)]
pub struct Caller {
    /// `None` if the registry requires no authentication.
    credentials: Option<Credentials>,
    session: Arc<Session>,
}

#[derive(Clone)]
struct Credentials {
    /// `None` for a bearer token.
    user: Option<String>,
    secret: Password,
}

struct Session {
    started: Instant,
    /// The SASL mechanism with which the brokers accepted the credentials. `None` for a fixed or an
    /// anonymous user.
    mechanism: Option<&'static str>,
    grants: Mutex<Grants>,
}

impl Authenticator {
    pub fn new(requires_auth: bool, users: &[Password], brokers: ClientConfig) -> Authenticator {
        let users = users.iter().map(|user| digest(user.reveal())).collect();
        Authenticator {
            requires_auth,
            users,
            brokers,
            sessions: Mutex::default(),
            connections: Semaphore::new(CONCURRENT_CONNECTIONS_MAX),
        }
    }

    pub async fn check(&self, headers: &HeaderMap) -> ApiResult<Caller> {
        let (key, credentials) = if self.requires_auth {
            let header = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
            let header = header
                .ok_or_else(|| Code::Unauthorized.with("the registry requires authentication"))?;
            (digest(header), Some(Credentials::parse(header).ok_or_else(rejected)?))
        } else {
            (Digest::default(), None)
        };
        let is_current = |session: &Session| session.started.elapsed() < CACHE_TTL;
        if let Some(session) = lock(&self.sessions).get(&key).filter(|session| is_current(session))
        {
            return Ok(Caller { credentials, session: Arc::clone(session) });
        }
        let mechanism = match &credentials {
            Some(given) if !self.is_fixed_user(given) => Some(self.find_mechanism(given).await?),
            Some(_) | None => None,
        };
        let session =
            Arc::new(Session { started: Instant::now(), mechanism, grants: Mutex::default() });
        let mut sessions = lock(&self.sessions);
        sessions.retain(|_, session| is_current(session));
        if sessions.len() < CACHED_MAX {
            sessions.insert(key, Arc::clone(&session));
        }
        Ok(Caller { credentials, session })
    }

    /// Fails if the brokers no longer accept credentials that the cache has from them.
    pub async fn confirm(&self, caller: &Caller) -> ApiResult<()> {
        if caller.session.mechanism.is_some() {
            drop(self.connect_as(caller).await?);
        }
        Ok(())
    }

    /// Connects to the brokers as `caller`, or as the registry for an anonymous one. The permit
    /// limits the number of such connections.
    pub async fn connect_as(
        &self,
        caller: &Caller,
    ) -> ApiResult<(Client, Option<SemaphorePermit<'_>>)> {
        let permit = self.connections.acquire().await.ok();
        let Some(credentials) = &caller.credentials else {
            let client = Box::pin(Client::connect(self.brokers.clone())).await;
            let unavailable = |error| Code::Store.with(format!("cannot check the ACLs: {error}"));
            return Ok((client.map_err(unavailable)?, permit));
        };
        let mechanism = caller.session.mechanism.ok_or_else(|| {
            Code::Denied.with("not authorized: the brokers do not know this user")
        })?;
        let client = self.connect(mechanism, credentials).await?;
        Ok((client.ok_or_else(rejected)?, permit))
    }

    fn is_fixed_user(&self, Credentials { user, secret }: &Credentials) -> bool {
        let given = user.as_ref().map(|user| digest(&format!("{user}:{}", secret.reveal())));
        given.is_some_and(|given| self.users.iter().any(|known| known.ct_eq(&given).into()))
    }

    async fn find_mechanism(&self, credentials: &Credentials) -> ApiResult<&'static str> {
        if !self.brokers.security.login || credentials.secret.reveal().is_empty() {
            return Err(rejected());
        }
        let mechanisms = match (&credentials.user, self.brokers.security.mechanism) {
            (None, _) => vec!["OAUTHBEARER"],
            (Some(_), Some(own @ LoginMechanism::Password(_))) => vec![own.name()],
            (
                Some(_),
                Some(LoginMechanism::OAuthBearer | LoginMechanism::MskIam | LoginMechanism::Gssapi)
                | None,
            ) => {
                vec!["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"]
            }
        };
        let _permit = self.connections.acquire().await;
        for mechanism in mechanisms {
            let is_accepted = self.connect(mechanism, credentials).await?.is_some();
            if is_accepted {
                return Ok(mechanism);
            }
        }
        Err(rejected())
    }

    /// Returns `None` if the brokers reject the credentials.
    async fn connect(
        &self,
        mechanism: &str,
        credentials: &Credentials,
    ) -> ApiResult<Option<Client>> {
        let mut config = self.brokers.clone();
        let user = credentials.user.clone().unwrap_or_default();
        config.security.replace_credentials(user, credentials.secret.clone());
        config.security.mechanism = LoginMechanism::of_name(mechanism);
        match Box::pin(Client::connect(config)).await {
            Err(error) if error.is_retriable() && !matches!(error, ClientError::NoToken { .. }) => {
                Err(Code::Store.with("cannot verify the credentials: the brokers are unavailable"))
            }
            connected => Ok(connected.ok()),
        }
    }
}

impl Caller {
    /// The operations that earlier requests with these credentials were allowed.
    pub fn grants(&self) -> &Mutex<Grants> {
        &self.session.grants
    }
}

impl Credentials {
    fn parse(header: &str) -> Option<Credentials> {
        let parsed = credentials::Credentials::parse(header)?;
        Some(Credentials { user: parsed.user, secret: Password::new(parsed.secret) })
    }
}

fn rejected() -> ApiError {
    Code::Unauthorized.with("the registry rejected the credentials")
}

fn digest(text: &str) -> Digest {
    Sha256::digest(text).into()
}
