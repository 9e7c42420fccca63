//! Finds the caller for the credentials of a request, which the brokers check.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::http::{HeaderMap, header};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use sha2::{Digest as _, Sha256};

use super::caller::Caller;
use super::error::{Code, Result};
use super::limits::USERS_MAX;
use super::{Proxy, lock};
use crate::client::{ClientError, LoginMechanism, Password};
use crate::net::http_server::credentials::{Credentials, is_valid_login};
use crate::net::http_server::session::{Session, SessionState};
use crate::net::http_server::throttle::Throttle;

type Digest = [u8; 32];

/// The credentials that the brokers have accepted.
pub struct Logins {
    proxy: Arc<Proxy>,
    /// By the digest of the user name and the secret.
    sessions: Mutex<HashMap<Digest, Arc<Session<Caller>>>>,
    throttle: Throttle,
}

impl SessionState for Caller {
    const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

    fn is_rejected(&self) -> BoxFuture<'_, bool> {
        self.dedicated_client().map(|it| matches!(it, Err(ClientError::Login { .. }))).boxed()
    }
}

impl Logins {
    pub(super) fn new(proxy: Arc<Proxy>) -> Logins {
        Logins { proxy, sessions: Mutex::default(), throttle: Throttle::new() }
    }

    pub async fn authenticate(
        self: &Arc<Self>,
        headers: &HeaderMap,
    ) -> Result<Arc<Session<Caller>>> {
        let credentials = self.credentials_in(headers)?;
        let key: Digest = Sha256::new()
            .chain_update(credentials.user.as_deref().unwrap_or_default())
            .chain_update(":")
            .chain_update(&credentials.secret)
            .finalize()
            .into();
        if let Some(session) = self.find(&key) {
            let is_valid = session.admit().await;
            if is_valid {
                return Ok(session);
            }
        }
        // An attempt completes even if the caller disconnects, so that it is throttled.
        let attempt = tokio::spawn(Arc::clone(self).sign_in(key, credentials).boxed());
        attempt.await.map_err(|error| Code::INTERNAL.with(error))?
    }

    fn credentials_in(&self, headers: &HeaderMap) -> Result<Credentials> {
        let mechanism = self.proxy.config.client.security.mechanism;
        let takes_tokens = mechanism == Some(LoginMechanism::OAuthBearer);
        let is_usable = |given: &Credentials| {
            let user = given.user.as_deref();
            user.is_none() == takes_tokens
                && user != Some("")
                && !given.secret.is_empty()
                && is_valid_login(user.unwrap_or_default(), &given.secret)
        };
        let header = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        header.and_then(Credentials::parse).filter(is_usable).ok_or_else(|| {
            Code::UNAUTHENTICATED.with(if takes_tokens {
                "send your Kafka token in the header 'Authorization: Bearer TOKEN'"
            } else {
                "send your Kafka user name and password with HTTP Basic authentication"
            })
        })
    }

    fn find(&self, key: &Digest) -> Option<Arc<Session<Caller>>> {
        lock(&self.sessions).get(key).filter(|session| !session.has_ended()).cloned()
    }

    async fn sign_in(
        self: Arc<Self>,
        key: Digest,
        credentials: Credentials,
    ) -> Result<Arc<Session<Caller>>> {
        let name = credentials.user.clone().unwrap_or_else(|| hex::encode(key));
        let attempt = self.throttle.begin(&name).await.map_err(|it| Code::TOO_MANY.with(it))?;
        // A client that opens many connections sends the same credentials on each.
        if let Some(session) = self.find(&key) {
            return Ok(session);
        }

        let caller = self.caller_for(name, credentials)?;
        let connected = caller.dedicated_client().await;
        // The sender is still a stranger, so the errors do not name the brokers.
        match connected {
            Ok(_) => attempt.succeed(),
            Err(ClientError::Login { .. }) => {
                attempt.fail().await;
                return Err(Code::UNAUTHENTICATED.with("the brokers rejected the credentials"));
            }
            Err(_) => {
                let message = "cannot reach the brokers to check the credentials";
                return Err(Code::UNAVAILABLE.with(message));
            }
        }
        self.start(key, caller)
    }

    fn caller_for(
        &self,
        name: String,
        Credentials { user, secret }: Credentials,
    ) -> Result<Caller> {
        let config = &self.proxy.config;
        let registry = match (&config.registry, &user) {
            (Some(own), Some(user)) if own.takes_sasl_passwords() => {
                Some(own.for_user(user, &secret)?)
            }
            (Some(own), None) if own.takes_sasl_passwords() => None,
            (own, _) => own.clone(),
        };
        let mut client = config.client.clone();
        client.security.replace_credentials(user.unwrap_or_default(), Password::new(secret));
        Ok(Caller::new(Arc::clone(&self.proxy), Some(name), client, registry))
    }

    fn start(self: &Arc<Self>, key: Digest, caller: Caller) -> Result<Arc<Session<Caller>>> {
        let mut sessions = lock(&self.sessions);
        sessions.retain(|_, session| !session.has_ended());
        if let Some(session) = sessions.get(&key) {
            return Ok(Arc::clone(session));
        }
        if sessions.len() >= USERS_MAX {
            let message = format!("{USERS_MAX} users are active, which is the limit");
            return Err(Code::TOO_MANY.with(message));
        }
        let session = Arc::new(Session::new(caller));
        sessions.insert(key, Arc::clone(&session));
        drop(sessions);

        let logins = Arc::clone(self);
        let checked = Arc::clone(&session);
        tokio::spawn(async move {
            checked.check_while_used().await;
            checked.end();
            lock(&logins.sessions).retain(|_, session| !session.has_ended());
        });
        Ok(session)
    }
}
