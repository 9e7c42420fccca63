//! The table of routes, and what every request passes through: the browser guard, authentication,
//! body limits and read-only mode.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Query, RawPathParams};
use axum::http::{HeaderMap, Method, header};
use axum::routing::{MethodFilter, get, on};
use axum::{RequestPartsExt as _, Router};
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::auth::{Authenticator, Caller};
use super::authorizer::AuthorizerWatch;
use super::error::{ApiResult, Code};
use super::permissions::Permissions;
use super::request::{Handler, Reply, Request};
use super::store::Store;
use super::writer::Writer;
use super::{delete, read, register, settings};
use crate::client::AclOperation::{self, AlterConfigs, Delete, Describe};
use crate::registry::model::CONTENT_TYPE;
use crate::types::text::bom_len;

const BODY_BYTES_MAX: usize = 4 << 20;
/// Bounds the memory of request bodies.
const CONCURRENT_BODIES_MAX: usize = 64;

/// A handler finds further subjects to check only through an alias, or if the state changes between
/// its runs.
const PERMISSION_FETCHES_MAX: usize = 8;

const GET: MethodFilter = MethodFilter::GET;
const POST: MethodFilter = MethodFilter::POST;
const PUT: MethodFilter = MethodFilter::PUT;
const DELETE: MethodFilter = MethodFilter::DELETE;

/// The operation is what the caller needs on the subject or scope in the path. Adding a version
/// also needs `Write`.
type Route = (MethodFilter, &'static str, AclOperation, Handler);

/// Routes whose successful responses do not go out of date, so they need no request to the brokers.
const IMMUTABLE_ROUTES: &[Route] = &[
    (GET, "/schemas/types", Describe, |_, _| Reply::json(json!(["JSON", "PROTOBUF", "AVRO"]))),
    (GET, "/schemas/ids/{id}", Describe, read::schema),
    (GET, "/schemas/ids/{id}/schema", Describe, read::schema_text),
    (GET, "/schemas/guids/{guid}", Describe, read::schema),
];

const ROUTES: &[Route] = &[
    (GET, "/contexts", Describe, read::contexts),
    (GET, "/schemas", Describe, read::schemas),
    (GET, "/schemas/ids/{id}/subjects", Describe, read::subjects_of_id),
    (GET, "/schemas/ids/{id}/versions", Describe, read::versions_of_id),
    (GET, "/schemas/guids/{guid}/ids", Describe, read::ids_of_guid),
    (GET, "/subjects", Describe, read::subjects),
    (POST, "/subjects/{subject}", Describe, register::lookup),
    (DELETE, "/subjects/{subject}", Delete, delete::subject),
    (GET, "/subjects/{subject}/metadata", Describe, read::latest_with_metadata),
    (GET, "/subjects/{subject}/versions", Describe, read::versions),
    (POST, "/subjects/{subject}/versions", Describe, register::register),
    (GET, "/subjects/{subject}/versions/{version}", Describe, read::schema),
    (DELETE, "/subjects/{subject}/versions/{version}", Delete, delete::version),
    (GET, "/subjects/{subject}/versions/{version}/schema", Describe, read::schema_text),
    (GET, "/subjects/{subject}/versions/{version}/referencedby", Describe, read::referenced_by),
    (POST, "/compatibility/subjects/{subject}/versions", Describe, register::check),
    (POST, "/compatibility/subjects/{subject}/versions/{version}", Describe, register::check),
    (GET, "/config", Describe, settings::get_config),
    (PUT, "/config", AlterConfigs, settings::put_config),
    (DELETE, "/config", AlterConfigs, settings::delete_config),
    (GET, "/config/{subject}", Describe, settings::get_config),
    (PUT, "/config/{subject}", AlterConfigs, settings::put_config),
    (DELETE, "/config/{subject}", AlterConfigs, settings::delete_config),
    (GET, "/mode", Describe, settings::get_mode),
    (PUT, "/mode", AlterConfigs, settings::put_mode),
    (DELETE, "/mode", AlterConfigs, settings::delete_mode),
    (GET, "/mode/{subject}", Describe, settings::get_mode),
    (PUT, "/mode/{subject}", AlterConfigs, settings::put_mode),
    (DELETE, "/mode/{subject}", AlterConfigs, settings::delete_mode),
];

struct Api {
    store: Arc<Store>,
    writer: Writer,
    policy: AccessPolicy,
    is_loopback: bool,
    bodies: Semaphore,
}

/// How callers are authenticated and authorized.
pub struct AccessPolicy {
    pub authenticator: Authenticator,
    pub authorizer: AuthorizerWatch,
    pub read_only: bool,
}

pub fn router(store: Arc<Store>, policy: AccessPolicy, is_loopback: bool) -> Router {
    let api = Arc::new(Api {
        store,
        writer: Writer::default(),
        policy,
        is_loopback,
        bodies: Semaphore::new(CONCURRENT_BODIES_MAX),
    });
    let ok = |body: String| {
        ([(header::CONTENT_TYPE, CONTENT_TYPE), (header::X_CONTENT_TYPE_OPTIONS, "nosniff")], body)
    };

    let mut router = Router::new().route("/", get(move || async move { ok("{}".to_owned()) }));
    for (routes, is_immutable) in [(IMMUTABLE_ROUTES, true), (ROUTES, false)] {
        for &(method, path, operation, handler) in routes {
            let api = Arc::clone(&api);
            let route = on(method, move |request| async move {
                api.serve(operation, handler, is_immutable, request)
                    .await
                    .map(|reply| ok(reply.body))
            });
            for path in
                [path.to_owned(), format!("{path}/"), format!("/contexts/{{context}}{path}")]
            {
                router = router.route(&path, route.clone());
            }
        }
    }

    router
        .fallback(async || Code::UnknownRoute.with("HTTP 404 Not Found"))
        .method_not_allowed_fallback(async || {
            Code::MethodNotAllowed.with("HTTP 405 Method Not Allowed")
        })
}

impl Api {
    async fn serve(
        &self,
        operation: AclOperation,
        handler: Handler,
        is_immutable: bool,
        request: axum::extract::Request,
    ) -> ApiResult<Reply> {
        let (mut head, body) = request.into_parts();
        self.reject_web_pages(&head.headers)?;
        let caller = self.policy.authenticator.check(&head.headers).await?;
        let acls_apply = self.policy.authorizer.acls_apply(&self.store.client).await;
        let permissions = acls_apply.then(|| Permissions::new(caller.clone()));

        let path: RawPathParams =
            head.extract().await.map_err(|_| Code::BadRequest.with("the path is not UTF-8"))?;
        let path: BTreeMap<_, _> =
            path.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let Query(query) = Query::try_from_uri(&head.uri)
            .map_err(|error| Code::BadRequest.with(error.body_text()))?;
        let (_permit, body) = match head.method {
            Method::POST | Method::PUT => {
                let permit = self.bodies.acquire().await.ok();
                let body = read_body(&head.headers, body).await?;
                (permit, body)
            }
            _ => (None, Value::Null),
        };

        let request = Arc::new(Request { path, query, body, operation, permissions });
        // With a subject, the result changes if that subject gets the id in another context.
        let is_immutable = is_immutable && request.param("subject").is_empty();
        for _ in 0..PERMISSION_FETCHES_MAX {
            let reply = self.dry_run(handler, is_immutable, &head.method, &request).await;
            if let Some(permissions) = &request.permissions {
                let has_fetched = permissions.fetch_missing(&self.policy.authenticator).await?;
                if has_fetched {
                    continue;
                }
            }
            // Most registrations repeat a known schema, and need no transaction.
            return match reply? {
                reply if reply.records.is_empty() => Ok(reply),
                _ if self.policy.read_only => {
                    Err(Code::NotPermitted.with("this registry instance was started read-only"))
                }
                _ => {
                    if !acls_apply {
                        self.confirm_unrestricted(&caller).await?;
                    }
                    self.writer.write(&self.store, handler, &request).await
                }
            };
        }
        Err(Code::Store
            .with("cannot check the ACLs, because the subjects keep changing; try again"))
    }

    /// Checks before a change that the caller still exists, and that the brokers still have no
    /// authorizer.
    async fn confirm_unrestricted(&self, caller: &Caller) -> ApiResult<()> {
        self.policy.authenticator.confirm(caller).await?;
        match self.policy.authorizer.has_appeared(&self.store.client).await {
            Ok(false) => Ok(()),
            Ok(true) => Err(Code::Store.with("the brokers have begun to enforce ACLs; try again")),
            Err(error) => Err(Code::Store.with(format!("cannot check the ACLs: {error}"))),
        }
    }

    /// Runs a handler without writing its records.
    async fn dry_run(
        &self,
        handler: Handler,
        is_immutable: bool,
        method: &Method,
        request: &Arc<Request>,
    ) -> ApiResult<Reply> {
        if is_immutable {
            let reply = self.store.run(handler, request).await;
            if reply.is_ok() {
                return reply;
            }
        }
        if method.is_safe() {
            self.store.run_or_stale(handler, request).await
        } else {
            self.store.run_current(handler, request).await
        }
    }

    /// Browsers add `Origin` to every POST, PUT and DELETE, even to what DNS rebinding has made the
    /// page's own origin. A rebound GET has no `Origin`, but a foreign `Host`. Other clients may
    /// use any host name.
    fn reject_web_pages(&self, headers: &HeaderMap) -> ApiResult<()> {
        let is_browser = headers
            .get(header::USER_AGENT)
            .is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"));
        if headers.contains_key(header::ORIGIN) {
            return Err(Code::Forbidden.with(
                "requests with an Origin header are rejected, so that web pages cannot use the \
                 registry",
            ));
        }
        if self.is_loopback && is_browser && !crate::net::http_server::is_local_host(headers) {
            return Err(Code::Forbidden
                .with("a browser must address this registry as localhost or by IP address"));
        }
        Ok(())
    }
}

async fn read_body(headers: &HeaderMap, body: Body) -> ApiResult<Value> {
    let too_large = |_| {
        Code::BodyTooLarge
            .with(format!("the request body is incomplete or exceeds {} MiB", BODY_BYTES_MAX >> 20))
    };
    let bytes = axum::body::to_bytes(body, BODY_BYTES_MAX).await.map_err(too_large)?;
    // These are the types that an HTML form cannot send.
    let content_type = headers
        .get(header::CONTENT_TYPE)
        .map_or(Ok(CONTENT_TYPE), |value| value.to_str())
        .unwrap_or_default();
    let media_type =
        content_type.split([';', ',']).next().unwrap_or_default().trim().to_ascii_lowercase();
    if !media_type.ends_with("json") && media_type != "application/octet-stream" {
        return Err(Code::UnsupportedMediaType
            .with(format!("set the Content-Type header to application/json or {CONTENT_TYPE}")));
    }
    // serde_json rejects nesting beyond 128 levels.
    let object = serde_json::from_slice(&bytes[bom_len(&bytes)..]);
    object.map(Value::Object).map_err(|error| {
        Code::BadRequest.with(format!("the request body is not a JSON object: {error}"))
    })
}
