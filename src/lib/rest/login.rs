//! Finds the caller for the credentials of a request, which the brokers check.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::http::{HeaderMap, header};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use sha2::{Digest as _, Sha256};

use super::caller::Caller;
use super::error::{Code, Result};
use super::limits::LOGINS_MAX;
use super::{Proxy, lock};
use crate::client::{ClientError, Password};
use crate::net::http_server::credentials::{Credentials, is_valid_login};
use crate::net::http_server::session::{Session, SessionState};
use crate::net::http_server::throttle::Throttle;

type Digest = [u8; 32];

/// The credentials that the brokers have accepted.
pub struct Logins {
    proxy: Arc<Proxy>,
    /// By the digest of the user name and the secret.
    sessions: Mutex<HashMap<Digest, Login>>,
    throttle: Throttle,
}

struct Login {
    session: Arc<Session<Caller>>,
    used_at: Instant,
}

impl Login {
    /// Returns whether only this login and its checking task hold the session, and no request.
    fn is_idle(&self) -> bool {
        Arc::strong_count(&self.session) <= 2
    }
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
        let takes_tokens = self.proxy.config.takes_tokens();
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
        let mut sessions = lock(&self.sessions);
        let login = sessions.get_mut(key).filter(|login| !login.session.has_ended())?;
        login.used_at = Instant::now();
        Some(Arc::clone(&login.session))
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
        sessions.retain(|_, login| !login.session.has_ended());
        if let Some(login) = sessions.get(&key) {
            return Ok(Arc::clone(&login.session));
        }
        if sessions.len() >= LOGINS_MAX {
            evict_one(&mut sessions)?;
        }
        let session = Arc::new(Session::new(caller));
        let checked = Arc::clone(&session);
        sessions.insert(key, Login { session: Arc::clone(&session), used_at: Instant::now() });
        drop(sessions);

        let logins = Arc::clone(self);
        tokio::spawn(async move {
            tokio::select! {
                () = checked.check_while_used() => checked.end(),
                () = checked.ended() => (),
            }
            lock(&logins.sessions).retain(|_, login| !login.session.has_ended());
        });
        Ok(session)
    }
}

/// Ends the login that has been idle longest. Its caller notices nothing, because the next request
/// signs in again. Otherwise a script that gets a token for each request would lock others out.
fn evict_one(sessions: &mut HashMap<Digest, Login>) -> Result<()> {
    let idle = sessions.iter().filter(|(_, login)| login.is_idle());
    let oldest = idle.min_by_key(|(_, login)| login.used_at).map(|(key, _)| *key);
    let Some(login) = oldest.and_then(|key| sessions.remove(&key)) else {
        return Err(Code::TOO_MANY.with(format!(
            "requests of {LOGINS_MAX} users or tokens are in progress, which is the limit"
        )));
    };
    login.session.end();
    Ok(())
}
