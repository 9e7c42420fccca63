//! Runs before routing: checks Host, Origin and the credentials, and serves CORS preflights. Adds
//! headers to every response.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};

use super::caller::Caller;
use super::config::ANY;
use super::error::{Code, Result};
use super::login::Logins;
use super::{HEALTH_PATH, Proxy};
use crate::net::http_server::{is_from_other_site, is_local_host, is_own_origin};

/// No browser may run a response as a page or a script, and no cache may keep it.
static RESPONSE_HEADERS: [(HeaderName, HeaderValue); 4] = [
    (header::CONTENT_SECURITY_POLICY, HeaderValue::from_static("default-src 'none'")),
    (header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
    (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
    // nginx would otherwise hold back a stream.
    (HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no")),
];

struct Guard {
    proxy: Arc<Proxy>,
    access: Access,
}

enum Access {
    Open(Arc<Caller>),
    Login(Arc<Logins>),
}

/// Returns `routes` behind the guard.
pub(super) fn guarded(proxy: Arc<Proxy>, routes: Router) -> Router {
    let config = &proxy.config;
    let access = if config.has_logins() {
        Access::Login(Arc::new(Logins::new(Arc::clone(&proxy))))
    } else {
        let registry = config.registry.clone();
        Access::Open(Arc::new(Caller::new(
            Arc::clone(&proxy),
            None,
            config.client.clone(),
            registry,
        )))
    };
    let guard = axum::middleware::from_fn_with_state(Arc::new(Guard { proxy, access }), middleware);
    // A router's layers run after its routing, and the guard may change the path.
    Router::new().fallback_service(routes).layer(guard)
}

async fn middleware(State(guard): State<Arc<Guard>>, request: Request, next: Next) -> Response {
    let mut response = match guard.check_source(request.headers()) {
        Err(error) => error.into_response(),
        Ok(None) => guard.serve(request, next).await,
        Ok(Some(origin)) if request.method() == Method::OPTIONS => {
            shared_with(origin, preflight(request.headers()))
        }
        Ok(Some(origin)) => shared_with(origin, guard.serve(request, next).await),
    };
    for (name, value) in &RESPONSE_HEADERS {
        response.headers_mut().insert(name, value.clone());
    }
    if response.status() == StatusCode::UNAUTHORIZED {
        let challenge = if guard.proxy.config.takes_tokens() {
            r#"Bearer realm="klog rest""#
        } else {
            r#"Basic realm="klog rest""#
        };
        response
            .headers_mut()
            .insert(header::WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
    }
    response
}

impl Guard {
    /// Fails if a web page may have sent the request without permission. For an allowed page,
    /// returns the value of `Access-Control-Allow-Origin`.
    fn check_source(&self, headers: &HeaderMap) -> Result<Option<HeaderValue>> {
        // Authentication defeats DNS rebinding, because a browser keeps credentials by name.
        if matches!(self.access, Access::Open(_)) && !self.is_known_host(headers) {
            return Err(Code::FORBIDDEN.with(
                "unexpected Host header: use localhost or an IP address, or start 'klog rest \
                 --allow-host NAME'",
            ));
        }
        let is_foreign = match is_own_origin(headers) {
            Some(is_own) => !is_own,
            None => is_from_other_site(headers),
        };
        if !is_foreign {
            return Ok(None);
        }

        let allowed = &self.proxy.config.allowed_origins;
        let allows_any = allowed.iter().any(|it| it == ANY);
        match headers.get(header::ORIGIN) {
            Some(origin) if allowed.iter().any(|it| it.as_bytes() == origin.as_bytes()) => {
                Ok(Some(origin.clone()))
            }
            Some(_) if allows_any => Ok(Some(HeaderValue::from_static(ANY))),
            Some(_) | None => Err(Code::FORBIDDEN.with(
                "cross-origin request: to let a web page use the proxy, start 'klog rest \
                 --allow-origin ORIGIN'",
            )),
        }
    }

    fn is_known_host(&self, headers: &HeaderMap) -> bool {
        // A browser always sends the header. Devices and load balancers may not.
        let Some(host) = headers.get(header::HOST) else { return true };
        if is_local_host(headers) {
            return true;
        }
        let Ok(authority) = Authority::try_from(host.as_bytes()) else { return false };
        let mut allowed = self.proxy.config.allowed_hosts.iter();
        allowed.any(|name| name == ANY || name.eq_ignore_ascii_case(authority.host()))
    }

    async fn serve(&self, mut request: Request, next: Next) -> Response {
        remove_trailing_slash(&mut request);
        match &self.access {
            Access::Open(caller) => {
                request.extensions_mut().insert(Arc::clone(caller));
                next.run(request).await
            }
            Access::Login(_) if request.uri().path() == HEALTH_PATH => next.run(request).await,
            Access::Login(logins) => {
                let authenticated = logins.authenticate(request.headers()).await;
                let session = match authenticated {
                    Ok(session) => session,
                    Err(error) => return error.into_response(),
                };
                request.extensions_mut().insert(Arc::clone(&session.state));
                let response = next.run(request).await;
                response.map(|body| session.stream_while_valid(body))
            }
        }
    }
}

/// Confluent's proxy ignores it, and its guides use that.
fn remove_trailing_slash(request: &mut Request) {
    let uri = request.uri();
    let Some(path) = uri.path().strip_suffix('/').filter(|path| !path.is_empty()) else { return };
    let Ok(trimmed) = format!("{path}?{}", uri.query().unwrap_or_default()).parse() else { return };
    *request.uri_mut() = trimmed;
}

fn preflight(asked: &HeaderMap) -> Response {
    let fixed = [
        ("access-control-allow-methods", "GET, POST, DELETE"),
        ("access-control-allow-private-network", "true"),
        ("access-control-max-age", "600"),
    ];
    let mut response = (StatusCode::NO_CONTENT, fixed).into_response();
    if let Some(names) = asked.get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
        response.headers_mut().insert(header::ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
    }
    response
}

/// Lets a page of `origin` read the response. Only a named origin may use the credentials that a
/// browser has stored.
fn shared_with(origin: HeaderValue, mut response: Response) -> Response {
    let headers = response.headers_mut();
    if origin != ANY {
        headers.insert(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    }
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    response
}
