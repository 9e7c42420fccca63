//! Runs before routing: removes a path prefix, and checks Host, Origin, the credentials and
//! read-only mode. Adds headers to every response.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::HeaderValue;
use axum::middleware::Next;
use axum::response::{IntoResponse, Redirect, Response};

use super::error::{PageError, Result};
use super::login::Gate;
use super::request::{header_text, root_of};
use super::{ConsoleConfig, PublicUrl, pages, render};
use crate::net::http_server;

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
    pub gate: Gate,
}

impl Guard {
    pub fn new(address: SocketAddr, config: ConsoleConfig) -> io::Result<Guard> {
        let is_loopback = address.ip().is_loopback() && config.public_url.is_none();
        Ok(Guard {
            is_loopback,
            public_url: config.public_url.clone(),
            read_only: config.client.read_only,
            gate: Gate::new(address, config, is_loopback)?,
        })
    }

    /// Returns the path prefix, which is empty by default.
    fn prefix(&self) -> &str {
        self.public_url.as_ref().map_or("", |url| url.prefix.as_str())
    }

    /// Removes the path prefix, unless the proxy has. Returns a redirect for the bare prefix, which
    /// the path of the cookie does not cover.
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

    async fn serve(&self, mut request: Request, next: Next) -> Response {
        if let Some(redirect) = self.remove_prefix(&mut request) {
            return redirect;
        }
        let path = request.uri().path().to_owned();
        let root = root_of(&path, self.public_url.as_ref().map(|url| url.prefix.as_str()));
        if let Err(error) = self.check_source(&request) {
            return render::rejection(&root, request.headers(), &error, None);
        }
        if pages::is_static_file(&path) {
            return next.run(request).await;
        }
        if self.gate.is_endpoint(&path) {
            return self.gate.serve_endpoint(&root, request).await;
        }

        let headers = request.headers().clone();
        let Some(caller) = self.gate.authenticate(&headers).await else {
            return self.gate.ask_for_credentials(&root, &headers);
        };
        if let Some(redirect) = without_token(&root, &request) {
            return redirect;
        }
        if self.read_only && !request.method().is_safe() {
            let error = PageError::forbidden("this console is read-only");
            return render::rejection(&root, &headers, &error, None);
        }
        caller.serve(request, next).await
    }

    fn check_source(&self, request: &Request) -> Result<()> {
        let get = |name| header_text(request.headers(), name);
        // On other addresses any name may lead here, and authentication defeats DNS rebinding.
        if self.is_loopback && !http_server::is_local_host(request.headers()) {
            let message = "unexpected Host header: open the console as localhost or by its IP \
                 address, or start it with its public URL";
            return Err(PageError::forbidden(message));
        }

        let public_origin = self.public_url.as_ref().map(|url| url.origin.as_str());
        let is_own_origin = match http_server::is_own_origin(request.headers()) {
            Some(is_own) => is_own || get("origin").as_deref() == public_origin,
            None => request.method().is_safe(),
        };

        // Other sites may link to a page, but may not load anything in the background.
        let is_embedded = http_server::is_from_other_site(request.headers())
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

/// Returns a redirect that takes the token out of the address bar of a browser that is already
/// authenticated. For any other, `assets/login.js` does that.
fn without_token(root: &str, request: &Request) -> Option<Response> {
    let pairs = request.uri().query()?.split('&');
    let (tokens, rest): (Vec<_>, Vec<_>) = pairs.partition(|pair| pair.starts_with("token="));
    if tokens.is_empty() {
        return None;
    }
    let path = request.uri().path();
    let relative = path.trim_start_matches(['/', '\\']);
    let location = format!("{root}{relative}?{}", rest.join("&"));
    Some(Redirect::to(location.trim_end_matches('?')).into_response())
}

/// Returns the console's pages behind the guard.
pub(super) fn guarded_pages(guard: Guard) -> Router {
    let guard = axum::middleware::from_fn_with_state(Arc::new(guard), middleware);
    // A router's layers run after its routing, and the guard may change the path.
    Router::new().fallback_service(pages::router()).layer(guard)
}

async fn middleware(State(guard): State<Arc<Guard>>, request: Request, next: Next) -> Response {
    let mut response = guard.serve(request, next).await;
    for (name, value) in RESPONSE_HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
