//! Tracks whether the brokers have an authorizer, and so whether the registry applies their ACLs.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::auth::CACHE_TTL;
use super::lock;
use crate::client::{Client, ClientError, ErrorCode};

/// Known schemas are served while the brokers are unreachable, so a request waits only briefly.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether a registry limits its callers by the brokers' ACLs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Authorization {
    /// It does if the brokers have an authorizer.
    #[default]
    FollowBrokers,
    /// It always asks the brokers, and its callers must authenticate with SASL.
    Always,
    /// Every caller may do everything.
    Never,
}

/// The brokers can gain an authorizer in a rolling restart, while the registry keeps running.
pub struct AuthorizerWatch {
    authorization: Authorization,
    /// Stays set, because brokers that lose their authorizer allow every operation.
    was_found: AtomicBool,
    checked_at: Mutex<Instant>,
}

impl AuthorizerWatch {
    pub fn new(authorization: Authorization, has_authorizer: bool) -> AuthorizerWatch {
        AuthorizerWatch {
            authorization,
            was_found: AtomicBool::new(has_authorizer),
            checked_at: Mutex::new(Instant::now()),
        }
    }

    /// Returns whether the ACLs apply. Asks the brokers again if the last check is out of date.
    pub async fn acls_apply(&self, client: &Client) -> bool {
        if self.is_waiting() && self.start_check() {
            // The last result stands until the brokers respond.
            let _ = tokio::time::timeout(CHECK_TIMEOUT, self.has_appeared(client)).await;
        }
        match self.authorization {
            Authorization::FollowBrokers => self.was_found.load(Ordering::SeqCst),
            Authorization::Always => true,
            Authorization::Never => false,
        }
    }

    /// Returns whether the brokers now have an authorizer that the registry must follow.
    pub async fn has_appeared(&self, client: &Client) -> Result<bool, ClientError> {
        if self.is_waiting() {
            let is_found = has_authorizer(client).await?;
            self.was_found.fetch_or(is_found, Ordering::SeqCst);
        }
        Ok(self.was_found.load(Ordering::SeqCst))
    }

    fn is_waiting(&self) -> bool {
        self.authorization == Authorization::FollowBrokers && !self.was_found.load(Ordering::SeqCst)
    }

    /// Returns false if a check began recently.
    fn start_check(&self) -> bool {
        let mut checked_at = lock(&self.checked_at);
        if checked_at.elapsed() < CACHE_TTL {
            return false;
        }
        *checked_at = Instant::now();
        true
    }
}

pub async fn has_authorizer(client: &Client) -> Result<bool, ClientError> {
    match client.admin().describe_acls().await {
        Ok(_) => Ok(true),
        Err(ClientError::Unsupported { .. }) => Ok(false),
        Err(error) => match error.code() {
            Some(ErrorCode::ClusterAuthorizationFailed) => Ok(true),
            Some(ErrorCode::SecurityDisabled) => Ok(false),
            _ => Err(error),
        },
    }
}
