//! Signs users in, and keeps the table of their sessions.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::http::StatusCode;
use futures_util::future::BoxFuture;

use super::secret;
use super::session::{Session, authenticate, run};
use crate::client::{AuthFailure, ClientError, Password};
use crate::console::error::{PageError, Result};
use crate::console::{Console, ConsoleConfig, lock};
use crate::net::http_server::credentials::is_valid_login;
use crate::net::http_server::throttle::Throttle;
use crate::records::command_line::quote;

/// Each session has its own connections, and samples the cluster while it is in use.
const SESSIONS_MAX: usize = 100;
/// A further session replaces the user's oldest, so that one user cannot fill the table.
const SESSIONS_PER_USER_MAX: usize = 5;

pub struct Sessions {
    /// Each session has a copy with its user's credentials. Nothing connects with this one.
    template: ConsoleConfig,
    lifetime: Duration,
    /// The secret of each session, oldest first.
    open: Mutex<Vec<(String, Arc<Session>)>>,
    throttle: Throttle,
}

impl Sessions {
    pub fn new(template: ConsoleConfig, lifetime: Duration) -> Arc<Sessions> {
        Arc::new(Sessions { template, lifetime, open: Mutex::default(), throttle: Throttle::new() })
    }

    /// Returns the session that has one of these secrets.
    pub fn find(&self, presented: &[String]) -> Option<Arc<Session>> {
        let open = lock(&self.open);
        let (_, session) = open
            .iter()
            .find(|(own, _)| presented.iter().any(|given| secret::matches(given, own)))?;
        Some(Arc::clone(session))
    }

    /// Starts a session if the brokers accept the credentials, and returns its secret.
    pub fn sign_in(
        self: Arc<Self>,
        user: String,
        password: String,
    ) -> BoxFuture<'static, Result<String>> {
        Box::pin(async move {
            if user.is_empty() || password.is_empty() {
                return Err(PageError::invalid("Enter your user name and password."));
            }
            if !is_valid_login(&user, &password) {
                return Err(PageError::invalid(
                    "The user name is too long, or a field has a control character.",
                ));
            }

            let attempt = self.throttle.begin(&user).await.map_err(|error| {
                PageError::new(StatusCode::TOO_MANY_REQUESTS, "Too many attempts", error)
            })?;
            let console = self.console_for(&user, password)?;
            let authenticated = authenticate(&console).await;
            // Nobody is signed in yet, so the errors do not name the brokers.
            match authenticated {
                Ok(()) => attempt.succeed(),
                Err(ClientError::Login { cause: Some(AuthFailure::Credentials), .. }) => {
                    attempt.fail().await;
                    return Err(PageError::unauthorized("Wrong user name or password."));
                }
                Err(ClientError::Login { reason, .. }) => {
                    attempt.fail().await;
                    return Err(PageError::unauthorized(format!("Cannot authenticate: {reason}")));
                }
                Err(_) => {
                    return Err(PageError::unavailable(
                        "Cannot reach the brokers",
                        "The console cannot reach the brokers to check your password. On its \
                         machine, 'klog cluster health' shows why.",
                    ));
                }
            }
            self.start(console)
        })
    }

    fn console_for(&self, user: &str, password: String) -> Result<Console> {
        let mut config = self.template.clone();
        if let Some(registry) =
            self.template.registry.as_ref().filter(|it| it.takes_sasl_passwords())
        {
            let own = registry.for_user(user, &password);
            config.registry =
                Some(own.map_err(|_| PageError::internal("cannot load the registry's TLS files"))?);
        }
        config.client.security.replace_credentials(user.to_owned(), Password::new(password));
        let property = format!("sasl.username={user}");
        config.broker_flags += &format!(" -X {}", quote(&property));
        Ok(Console::new(config))
    }

    fn start(self: &Arc<Self>, mut console: Console) -> Result<String> {
        let secret = secret::generate().map_err(PageError::internal)?;
        let mut open = lock(&self.open);
        open.retain(|(_, session)| !session.has_ended());
        let sessions = open.iter().map(|(_, session)| session);
        let own = Vec::from_iter(sessions.filter(|other| other.state.user() == console.user()));
        if own.len() >= SESSIONS_PER_USER_MAX {
            own[0].end();
        } else if open.len() >= SESSIONS_MAX {
            return Err(PageError::unavailable(
                "The console is busy",
                format!("The console has {SESSIONS_MAX} sessions. Try again when one has ended."),
            ));
        }
        // The limit on scans applies to a user, however many sessions they open.
        if let Some(other) = own.first() {
            console.scans = Arc::clone(&other.state.scans);
        }
        let session = Arc::new(Session::new(console));
        open.push((secret.clone(), Arc::clone(&session)));
        drop(open);

        let sessions = Arc::clone(self);
        tokio::spawn(async move {
            run(&session, sessions.lifetime).await;
            lock(&sessions.open).retain(|(_, session)| !session.has_ended());
        });
        Ok(secret)
    }
}
