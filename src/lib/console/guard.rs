//! Runs before routing: removes a path prefix, and checks Host, Origin, the token and read-only
//! mode. Adds headers to every response.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Redirect, Response};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use subtle::ConstantTimeEq;

use super::error::{PageError, Result};
use super::request::{header_text, root_of};
use super::{Console, ConsoleConfig, PublicUrl, pages, render};

const RESPONSE_HEADERS: [(&str, &str); 7] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src \
         'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "strict-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cache-control", "no-store"),
    // nginx would otherwise hold back the rows of a search or a live tail.
    ("x-accel-buffering", "no"),
];

pub struct Guard {
    /// Whether only this machine can reach the console.
    is_loopback: bool,
    public_url: Option<PublicUrl>,
    read_only: bool,
    token: Option<String>,
    /// Cookies ignore ports, so the name includes the port to let several consoles share a host.
    cookie_prefix: String,
    is_https: bool,
}

impl Guard {
    pub fn new(address: SocketAddr, config: &ConsoleConfig) -> io::Result<Guard> {
        let security = &config.client.security;
        let has_credentials = security.login
            || security.own.source.is_some()
            || security.own.key.is_some()
            || config.registry.as_ref().is_some_and(|registry| registry.has_credentials());
        let is_loopback = address.ip().is_loopback() && config.public_url.is_none();
        let mut token = config.token.clone();
        if token.is_none() && (has_credentials || !is_loopback) {
            let mut random = [0; 24];
            getrandom::fill(&mut random).map_err(|error| io::Error::other(error.to_string()))?;
            token = Some(URL_SAFE_NO_PAD.encode(random));
        }
        Ok(Guard {
            is_loopback,
            is_https: config
                .public_url
                .as_ref()
                .map_or(config.tls.is_some(), |url| url.origin.starts_with("https:")),
            public_url: config.public_url.clone(),
            read_only: config.read_only,
            token,
            cookie_prefix: format!("klog_console_{}=", address.port()),
        })
    }

    pub fn token(&self) -> Option<&str> {
        self.token.as_deref()
    }

    /// Returns the path prefix, which is empty by default.
    fn prefix(&self) -> &str {
        self.public_url.as_ref().map_or("", |url| url.prefix.as_str())
    }

    /// Removes the path prefix, unless the proxy has. Returns a redirect for the bare prefix, from
    /// which relative links would leave it.
    fn remove_prefix(&self, request: &mut Request) -> Option<Response> {
        if self.prefix().is_empty() {
            return None;
        }
        let rest = request.uri().path_and_query()?.as_str().strip_prefix(self.prefix())?.to_owned();
        if rest.is_empty() || rest.starts_with('?') {
            return Some(Redirect::to(&format!("{}/{rest}", self.prefix())).into_response());
        }
        if rest.starts_with('/') {
            *request.uri_mut() = rest.parse().ok()?;
        }
        None
    }

    /// Returns `None` to admit the request, or a redirect, such as the one that exchanges a token
    /// in the URL for a cookie.
    fn check(&self, request: &mut Request) -> Result<Option<Response>> {
        if let Some(redirect) = self.remove_prefix(request) {
            return Ok(Some(redirect));
        }
        self.check_source(request)?;
        if let Some(token) = self.token()
            && !pages::is_static_file(request.uri().path())
            && let Some(redirect) = self.check_token(request, token)?
        {
            return Ok(Some(redirect));
        }
        if self.read_only && !request.method().is_safe() {
            return Err(PageError::forbidden("this console is read-only"));
        }
        Ok(None)
    }

    /// Fails unless the request has the token. For a token in the URL, returns the redirect that
    /// sets the cookie.
    fn check_token(&self, request: &Request, token: &str) -> Result<Option<Response>> {
        let path = request.uri().path();
        let is_valid = |given: Option<&str>| {
            given.is_some_and(|given| given.as_bytes().ct_eq(token.as_bytes()).into())
        };
        let query = request.uri().query().unwrap_or_default().split('&');
        if query.clone().any(|pair| is_valid(pair.strip_prefix("token="))) {
            let rest =
                query.filter(|pair| !pair.starts_with("token=")).collect::<Vec<_>>().join("&");
            let location =
                format!("{}{}?{rest}", root_of(path), path.trim_start_matches(['/', '\\']));
            let secure = if self.is_https { "; Secure" } else { "" };
            let cookie = format!(
                "{}{token}; Path={}/; HttpOnly; SameSite=Lax{secure}",
                self.cookie_prefix,
                self.prefix()
            );
            return Ok(Some(
                ([(header::SET_COOKIE, cookie)], Redirect::to(location.trim_end_matches('?')))
                    .into_response(),
            ));
        }

        let [cookies, authorization] = ["cookie", "authorization"]
            .map(|name| header_text(request.headers(), name).unwrap_or_default());
        let has_cookie = cookies
            .split(';')
            .any(|cookie| is_valid(cookie.trim().strip_prefix(&self.cookie_prefix)));
        // The scheme is case-insensitive (RFC 9110, section 11.1).
        let bearer = authorization
            .split_once(' ')
            .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
        if !has_cookie && !is_valid(bearer.map(|(_, given)| given.trim())) {
            let message = "Open the URL that 'klog console' printed when it started, or enter \
                 the token from that URL.";
            return Err(PageError::new(
                StatusCode::UNAUTHORIZED,
                "A valid token is required",
                message,
            ));
        }
        Ok(None)
    }

    fn check_source(&self, request: &Request) -> Result<()> {
        let get = |name| header_text(request.headers(), name);
        // On other addresses any name may lead here, and the token defeats DNS rebinding.
        if self.is_loopback && !crate::net::http_server::is_local_host(request.headers()) {
            let message = "unexpected Host header: open the console as localhost or by its IP \
                 address, or start it with its public URL";
            return Err(PageError::forbidden(message));
        }

        let is_own_origin = match get("origin") {
            // A proxy may have replaced the Host header. Pages cannot set Sec-Fetch-Site.
            Some(_) if get("sec-fetch-site").as_deref() == Some("same-origin") => true,
            Some(origin) if self.public_url.as_ref().is_some_and(|url| url.origin == *origin) => {
                true
            }
            Some(origin) => origin
                .split_once("://")
                .is_some_and(|(_, host)| Some(host) == get("host").as_deref()),
            None => request.method().is_safe(),
        };

        // Other sites may link to a page, but may not load anything in the background.
        let is_embedded =
            matches!(get("sec-fetch-site").as_deref(), Some("cross-site" | "same-site"))
                && get("sec-fetch-dest").as_deref() != Some("document");
        if !is_own_origin || is_embedded {
            return Err(PageError::forbidden(
                "cross-origin request: the Origin header must match the Host header or the public \
                 URL",
            ));
        }
        Ok(())
    }
}

/// Returns the console's pages behind the guard.
pub(super) fn guarded_pages(console: Arc<Console>) -> Router {
    let guard = axum::middleware::from_fn_with_state(Arc::clone(&console), middleware);
    // A router's layers run after its routing, and the guard may change the path.
    Router::new().fallback_service(pages::router(console)).layer(guard)
}

async fn middleware(
    State(console): State<Arc<Console>>,
    mut request: Request,
    next: Next,
) -> Response {
    let mut response = match console.guard.check(&mut request) {
        Ok(None) => next.run(request).await,
        Ok(Some(redirect)) => redirect,
        Err(error) => render::rejection(request.uri().path(), request.headers(), &error),
    };
    for (name, value) in RESPONSE_HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
