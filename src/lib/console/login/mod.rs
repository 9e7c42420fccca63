//! Decides whose console a request may use, and serves the endpoints that sign in and out.

mod config;
mod secret;
mod session;
mod sessions;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::Request;
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use serde_json::json;

use super::error::{PageError, Result};
use super::request::LOGIN_ENDPOINTS;
use super::{Console, ConsoleConfig, render};
pub use config::LoginConfigError;
use secret::Carrier;
use session::Session;
pub use session::authorize_node_control;
use sessions::Sessions;

const FORM_BYTES_MAX: usize = 16 << 10;

/// Authenticates requests.
pub struct Gate {
    access: Access,
    carrier: Carrier,
}

enum Access {
    /// Every request uses the one console.
    Open(Arc<Console>),
    /// Whoever has the token uses the one console. A browser exchanges the token, which may outlive
    /// this process, for a secret that is useless to the next server on this port.
    Token { console: Arc<Console>, token: String, browser_secret: String },
    /// Each session has a console of its own.
    Login(Arc<Sessions>),
}

/// The sender of an authenticated request.
pub enum Caller {
    Shared(Arc<Console>),
    User(Arc<Session>),
}

impl Gate {
    /// `is_private` says whether only this machine can reach the console.
    pub fn new(address: SocketAddr, config: ConsoleConfig, is_private: bool) -> io::Result<Gate> {
        let carrier = Carrier::new(address, config.public_url.as_ref());
        if let Some(lifetime) = config.session_lifetime {
            return Ok(Gate { access: Access::Login(Sessions::new(config, lifetime)), carrier });
        }

        let security = &config.client.security;
        let has_credentials = security.login
            || security.own.source.is_some()
            || security.own.key.is_some()
            || config.registry.as_ref().is_some_and(|registry| registry.has_credentials());
        let mut token = config.token.clone();
        if token.is_none() && (has_credentials || !is_private) {
            token = Some(secret::generate()?);
        }
        let console = Arc::new(Console::new(config));
        let access = match token {
            Some(token) => Access::Token { console, token, browser_secret: secret::generate()? },
            None => Access::Open(console),
        };
        Ok(Gate { access, carrier })
    }

    pub fn token(&self) -> Option<&str> {
        match &self.access {
            Access::Token { token, .. } => Some(token),
            Access::Open(_) | Access::Login(_) => None,
        }
    }

    /// Returns the console that all requests share, unless users sign in.
    pub fn shared_console(&self) -> Option<&Arc<Console>> {
        match &self.access {
            Access::Open(console) | Access::Token { console, .. } => Some(console),
            Access::Login(_) => None,
        }
    }

    /// Returns `None` if the request lacks valid credentials.
    pub async fn authenticate(&self, headers: &HeaderMap) -> Option<Caller> {
        let presented = self.carrier.presented(headers);
        match &self.access {
            Access::Open(console) => Some(Caller::Shared(Arc::clone(console))),
            Access::Token { console, token, browser_secret } => {
                let is_valid = presented.iter().any(|given| {
                    secret::matches(given, token) || secret::matches(given, browser_secret)
                });
                is_valid.then(|| Caller::Shared(Arc::clone(console)))
            }
            Access::Login(sessions) => {
                let session = sessions.find(&presented)?;
                let is_valid = session.admit().await;
                is_valid.then_some(Caller::User(session))
            }
        }
    }

    /// Returns the form that asks for credentials, or the error for a script.
    pub fn ask_for_credentials(&self, root: &str, headers: &HeaderMap) -> Response {
        let (form, title, message) = match &self.access {
            Access::Login(_) => (
                "password",
                "Sign in",
                "You are not signed in, or your session has ended. Sign in from another tab to \
                 keep your input.",
            ),
            Access::Open(_) | Access::Token { .. } => (
                "token",
                "A valid token is required",
                "Open the URL that 'klog console' printed when it started, or enter the token \
                 from that URL.",
            ),
        };
        let error = PageError::new(StatusCode::UNAUTHORIZED, title, message);
        render::rejection(root, headers, &error, Some(form))
    }

    /// Returns whether the request is for [`Gate::serve_endpoint`].
    pub fn is_endpoint(&self, path: &str) -> bool {
        let is_known = path.strip_prefix('/').is_some_and(|name| LOGIN_ENDPOINTS.contains(&name));
        is_known && !matches!(self.access, Access::Open(_))
    }

    /// Serves the requests of `assets/login.js` and `assets/session.js`.
    pub async fn serve_endpoint(&self, root: &str, request: Request) -> Response {
        let (parts, body) = request.into_parts();
        let headers = &parts.headers;
        let is_post = parts.method == Method::POST;
        match parts.uri.path() {
            "/login" if is_post => {
                let signed_in = match axum::body::to_bytes(body, FORM_BYTES_MAX).await {
                    Ok(form) => self.sign_in(headers, &form).await,
                    Err(_) => Err(PageError::invalid("the name or the password is too long")),
                };
                signed_in.unwrap_or_else(|error| {
                    (error.status, render::json(&error.json())).into_response()
                })
            }
            "/logout" if is_post => {
                self.end_session(headers);
                StatusCode::NO_CONTENT.into_response()
            }
            path => match self.authenticate(headers).await {
                Some(caller) => render::json(&json!({ "user": caller.console().user() })),
                // No other response has a challenge, for which a browser would show its own dialog.
                None if path == "/login" && parts.uri.query() == Some("challenge") => {
                    let challenge = [(header::WWW_AUTHENTICATE, "Basic realm=\"klog console\"")];
                    (StatusCode::UNAUTHORIZED, challenge).into_response()
                }
                None => self.ask_for_credentials(root, headers),
            },
        }
    }

    async fn sign_in(&self, headers: &HeaderMap, form: &[u8]) -> Result<Response> {
        let field = |name: &str| {
            let found = form_urlencoded::parse(form).find(|(key, _)| key == name);
            found.map(|(_, value)| value.into_owned()).unwrap_or_default()
        };
        let secret = match &self.access {
            Access::Token { token, browser_secret, .. }
                if secret::matches(field("token").trim(), token) =>
            {
                browser_secret.clone()
            }
            Access::Open(_) | Access::Token { .. } => {
                return Err(PageError::unauthorized("This is not the console's token."));
            }
            Access::Login(sessions) => {
                // An attempt completes even if the caller disconnects, so that it is throttled.
                let attempt = Arc::clone(sessions).sign_in(field("user"), field("password"));
                let secret = tokio::spawn(attempt).await.map_err(PageError::internal)??;
                // A browser has room for one secret, so it could no longer end its last session.
                self.end_session(headers);
                secret
            }
        };
        Ok(self.carrier.deliver(&secret))
    }

    fn end_session(&self, headers: &HeaderMap) {
        if let Access::Login(sessions) = &self.access
            && let Some(session) = sessions.find(&self.carrier.presented(headers))
        {
            session.end();
        }
    }
}

impl Caller {
    fn console(&self) -> &Arc<Console> {
        match self {
            Caller::Shared(console) => console,
            Caller::User(session) => &session.state,
        }
    }

    /// Runs a page's handler with this caller's console.
    pub async fn serve(self, mut request: Request, next: Next) -> Response {
        request.extensions_mut().insert(Arc::clone(self.console()));
        let response = next.run(request).await;
        match self {
            Caller::Shared(_) => response,
            Caller::User(session) => response.map(|body| session.stream_while_valid(body)),
        }
    }
}
