//! The table of routes, and what every request passes through: the browser guard, authentication and body limits.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Query, RawPathParams};
use axum::http::{HeaderMap, Method, header};
use axum::routing::{MethodFilter, get, on};
use axum::{RequestPartsExt as _, Router};
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::auth::Authenticator;
use super::error::{ApiResult, Code};
use super::request::{Handler, Reply, Request};
use super::store::Store;
use super::writer::Writer;
use super::{delete, read, register, settings};
use crate::registry::model::CONTENT_TYPE;

const BODY_BYTES_MAX: usize = 4 << 20;
/// Bounds the memory of request bodies.
const CONCURRENT_BODIES_MAX: usize = 64;

const GET: MethodFilter = MethodFilter::GET;
const POST: MethodFilter = MethodFilter::POST;
const PUT: MethodFilter = MethodFilter::PUT;
const DELETE: MethodFilter = MethodFilter::DELETE;

/// Routes whose successful responses do not go out of date, so they need no request to the brokers.
const IMMUTABLE_ROUTES: &[(MethodFilter, &str, Handler)] = &[
    (GET, "/schemas/types", |_, _| Reply::json(json!(["JSON", "PROTOBUF", "AVRO"]))),
    (GET, "/schemas/ids/{id}", read::schema),
    (GET, "/schemas/ids/{id}/schema", read::schema_text),
    (GET, "/schemas/guids/{guid}", read::schema),
];

const ROUTES: &[(MethodFilter, &str, Handler)] = &[
    (GET, "/contexts", read::contexts),
    (GET, "/schemas", read::schemas),
    (GET, "/schemas/ids/{id}/subjects", read::subjects_of_id),
    (GET, "/schemas/ids/{id}/versions", read::versions_of_id),
    (GET, "/schemas/guids/{guid}/ids", read::ids_of_guid),
    (GET, "/subjects", read::subjects),
    (POST, "/subjects/{subject}", register::lookup),
    (DELETE, "/subjects/{subject}", delete::subject),
    (GET, "/subjects/{subject}/metadata", read::latest_with_metadata),
    (GET, "/subjects/{subject}/versions", read::versions),
    (POST, "/subjects/{subject}/versions", register::register),
    (GET, "/subjects/{subject}/versions/{version}", read::schema),
    (DELETE, "/subjects/{subject}/versions/{version}", delete::version),
    (GET, "/subjects/{subject}/versions/{version}/schema", read::schema_text),
    (GET, "/subjects/{subject}/versions/{version}/referencedby", read::referenced_by),
    (POST, "/compatibility/subjects/{subject}/versions", register::check),
    (POST, "/compatibility/subjects/{subject}/versions/{version}", register::check),
    (GET, "/config", settings::get_config),
    (PUT, "/config", settings::put_config),
    (DELETE, "/config", settings::delete_config),
    (GET, "/config/{subject}", settings::get_config),
    (PUT, "/config/{subject}", settings::put_config),
    (DELETE, "/config/{subject}", settings::delete_config),
    (GET, "/mode", settings::get_mode),
    (PUT, "/mode", settings::put_mode),
    (DELETE, "/mode", settings::delete_mode),
    (GET, "/mode/{subject}", settings::get_mode),
    (PUT, "/mode/{subject}", settings::put_mode),
    (DELETE, "/mode/{subject}", settings::delete_mode),
];

struct Api {
    store: Arc<Store>,
    writer: Writer,
    authenticator: Option<Authenticator>,
    is_loopback: bool,
    bodies: Semaphore,
}

pub fn router(store: Arc<Store>, authenticator: Option<Authenticator>, is_loopback: bool) -> Router {
    let api = Arc::new(Api { store, writer: Writer::default(), authenticator, is_loopback, bodies: Semaphore::new(CONCURRENT_BODIES_MAX) });
    let ok = |body: String| ([(header::CONTENT_TYPE, CONTENT_TYPE), (header::X_CONTENT_TYPE_OPTIONS, "nosniff")], body);
    let mut router = Router::new().route("/", get(move || async move { ok("{}".to_owned()) }));
    for (routes, is_immutable) in [(IMMUTABLE_ROUTES, true), (ROUTES, false)] {
        for &(method, path, handler) in routes {
            let api = Arc::clone(&api);
            let route =
                on(method, move |request| async move { api.serve(handler, is_immutable, request).await.map(|reply| ok(reply.body)) });
            for path in [path.to_owned(), format!("{path}/"), format!("/contexts/{{context}}{path}")] {
                router = router.route(&path, route.clone());
            }
        }
    }
    router
        .fallback(async || Code::UnknownRoute.with("HTTP 404 Not Found"))
        .method_not_allowed_fallback(async || Code::MethodNotAllowed.with("HTTP 405 Method Not Allowed"))
}

impl Api {
    async fn serve(&self, handler: Handler, is_immutable: bool, request: axum::extract::Request) -> ApiResult<Reply> {
        let (mut head, body) = request.into_parts();
        self.reject_web_pages(&head.headers)?;
        if let Some(authenticator) = &self.authenticator {
            authenticator.check(&head.headers).await?;
        }
        let path: RawPathParams = head.extract().await.map_err(|_| Code::BadRequest.with("the path is not UTF-8"))?;
        let path = path.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let Query(query) = Query::try_from_uri(&head.uri).map_err(|error| Code::BadRequest.with(error.body_text()))?;
        let (_permit, body) = match head.method {
            Method::POST | Method::PUT => (self.bodies.acquire().await.ok(), read_body(&head.headers, body).await?),
            _ => (None, Value::Null),
        };
        let request = Arc::new(Request { path, query, body });
        if is_immutable && let Ok(reply) = self.store.run(handler, &request).await {
            return Ok(reply);
        }
        if head.method.is_safe() {
            return self.store.run_or_stale(handler, &request).await;
        }
        // Most registrations repeat a known schema, and need no transaction.
        let reply = self.store.run_current(handler, &request).await?;
        if reply.records.is_empty() { Ok(reply) } else { self.writer.write(&self.store, handler, &request).await }
    }

    /// Browsers add `Origin` to every POST, PUT and DELETE, even to what DNS rebinding has made the page's own origin.
    /// A rebound GET has no `Origin`, but a foreign `Host`. Other clients may use any host name.
    fn reject_web_pages(&self, headers: &HeaderMap) -> ApiResult<()> {
        let is_browser = headers.get(header::USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"));
        if headers.contains_key(header::ORIGIN) {
            return Err(Code::Forbidden.with("requests with an Origin header are rejected, so that web pages cannot use the registry"));
        }
        if self.is_loopback && is_browser && !crate::http::is_local_host(headers) {
            return Err(Code::Forbidden.with("a browser must address this registry as localhost or by IP address"));
        }
        Ok(())
    }
}

async fn read_body(headers: &HeaderMap, body: Body) -> ApiResult<Value> {
    let too_large = |_| Code::BodyTooLarge.with(format!("the request body is incomplete or exceeds {} MiB", BODY_BYTES_MAX >> 20));
    let bytes = axum::body::to_bytes(body, BODY_BYTES_MAX).await.map_err(too_large)?;
    // These are the types that an HTML form cannot send.
    let content_type = headers.get(header::CONTENT_TYPE).map_or(Ok(CONTENT_TYPE), |value| value.to_str()).unwrap_or_default();
    let media_type = content_type.split([';', ',']).next().unwrap_or_default().trim().to_ascii_lowercase();
    if !media_type.ends_with("json") && media_type != "application/octet-stream" {
        return Err(Code::UnsupportedMediaType.with(format!("set the Content-Type header to application/json or {CONTENT_TYPE}")));
    }
    // serde_json rejects nesting beyond 128 levels.
    let object = serde_json::from_slice(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes));
    object.map(Value::Object).map_err(|error| Code::BadRequest.with(format!("the request body is not a JSON object: {error}")))
}
