//! The routes. A GET never changes anything, which is how the guard enforces read-only mode.

mod acls;
mod cluster;
mod configs;
mod dead_letter;
mod export;
mod groups;
mod produce;
mod record;
mod records;
mod redrive;
mod replicas;
mod schemas;
mod topic_schemas;
mod topics;
mod users;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{DefaultBodyLimit, Extension, Request};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, get, on};
use futures_util::future::BoxFuture;
use tokio::time::timeout;

use super::error::{PageError, Result};
use super::request::PageRequest;
use super::{Console, render};
use crate::tools::admin::required_acls::{RequiredAcls, Resource};

/// Fits a record of 2 MiB in hex.
const FORM_BYTES_MAX: usize = 8 << 20;
/// Shorter than the HTTP server's own limit, whose response does not explain anything.
const HANDLER_TIMEOUT: Duration = Duration::from_secs(55);
/// Follows the error of a change that may have reached a broker or the registry.
const UNKNOWN_OUTCOME: &str =
    "The outcome is unknown: the change may still take effect, so check before you repeat it.";

type Handler = for<'a> fn(&'a PageRequest) -> BoxFuture<'a, Result<Response>>;

macro_rules! routes {
    ($($method:ident $path:literal => $handler:path,)*) => {
        &[$((MethodFilter::$method, $path, |request| Box::pin($handler(request)))),*]
    };
}

/// Groups, subjects and users are named in the query, because a name such as `..` cannot be a path
/// segment.
const ROUTES: &[(MethodFilter, &str, Handler)] = routes! {
    GET "/" => cluster::show,
    GET "/outage" => cluster::outage,
    POST "/nodes/{node}/{action}" => cluster::act,
    POST "/faults/remove" => cluster::remove_fault,
    GET "/topics" => topics::list,
    GET "/create-topic" => topics::create_form,
    POST "/create-topic" => topics::create,
    GET "/topics/{topic}" => records::show,
    GET "/topics/{topic}/partitions" => replicas::show,
    GET "/topics/{topic}/consumers" => groups::of_topic,
    GET "/topics/{topic}/manage" => topics::manage,
    POST "/topics/{topic}/grow" => topics::grow,
    POST "/topics/{topic}/purge" => topics::purge,
    POST "/topics/{topic}/delete" => topics::delete,
    GET "/topics/{topic}/configs" => configs::list,
    GET "/topics/{topic}/configs/{config}" => configs::form,
    POST "/topics/{topic}/configs/{config}" => configs::alter_topic,
    GET "/topics/{topic}/records" => records::show,
    GET "/topics/{topic}/scan" => records::scan,
    GET "/topics/{topic}/export" => export::download,
    GET "/topics/{topic}/records/{partition}/{offset}" => record::show,
    GET "/topics/{topic}/records/{partition}/{offset}/{part}" => record::download,
    GET "/topics/{topic}/produce" => produce::form,
    POST "/produce" => produce::send,
    GET "/topics/{topic}/redrive" => redrive::preview,
    POST "/topics/{topic}/redrive" => redrive::send,
    GET "/groups" => groups::list,
    GET "/groups/show" => groups::show,
    GET "/groups/reset" => groups::preview_reset,
    POST "/groups/reset" => groups::reset,
    POST "/groups/delete" => groups::delete,
    GET "/schemas" => schemas::list,
    GET "/schemas/show" => schemas::show,
    GET "/schemas/register" => schemas::register_form,
    POST "/schemas/register" => schemas::register,
    GET "/configs" => configs::list,
    GET "/configs/{config}" => configs::form,
    POST "/configs/{config}" => configs::alter_broker,
    GET "/users" => users::list,
    GET "/users/edit" => users::form,
    POST "/users/edit" => users::save,
    POST "/users/delete" => users::delete,
    GET "/acls" => acls::list,
    GET "/acls/add" => acls::form,
    POST "/acls/add" => acls::add,
    POST "/acls/remove" => acls::remove,
};

const JAVASCRIPT: &str = "text/javascript; charset=utf-8";
const STATIC_FILES: &[(&str, &str, &str)] = &[
    ("/healthz", "text/plain", "ok\n"),
    ("/assets/console.css", "text/css; charset=utf-8", include_str!("../assets/console.css")),
    ("/assets/icons.svg", "image/svg+xml", include_str!("../assets/icons.svg")),
    ("/assets/login.js", JAVASCRIPT, include_str!("../assets/login.js")),
    ("/assets/session.js", JAVASCRIPT, include_str!("../assets/session.js")),
    ("/assets/theme.js", JAVASCRIPT, include_str!("../assets/theme.js")),
    ("/assets/console.js", JAVASCRIPT, include_str!("../assets/console.js")),
    ("/assets/dom.js", JAVASCRIPT, include_str!("../assets/dom.js")),
    ("/assets/export.js", JAVASCRIPT, include_str!("../assets/export.js")),
    ("/assets/forms.js", JAVASCRIPT, include_str!("../assets/forms.js")),
    ("/assets/live.js", JAVASCRIPT, include_str!("../assets/live.js")),
    ("/assets/records.js", JAVASCRIPT, include_str!("../assets/records.js")),
];

/// Returns the routes. The guard adds the caller's console to each request for a page.
pub fn router() -> Router {
    let adapt = |handler: Handler| {
        move |Extension(console): Extension<Arc<Console>>, request: Request| {
            dispatch(console, request, handler)
        }
    };
    let mut router = Router::new().fallback(adapt(|_| {
        Box::pin(async { Err(PageError::not_found("this page does not exist")) })
    }));
    for &(method, path, handler) in ROUTES {
        router = router.route(path, on(method, adapt(handler)));
    }
    for &(path, content_type, text) in STATIC_FILES {
        router =
            router.route(
                path,
                get(move || async move {
                    ([(header::CONTENT_TYPE, content_type)], text).into_response()
                }),
            );
    }
    router.layer(DefaultBodyLimit::max(FORM_BYTES_MAX))
}

/// Returns whether `path` is served without credentials. Any other response may name the brokers,
/// even that for an unknown path.
pub fn is_static_file(path: &str) -> bool {
    STATIC_FILES.iter().any(|(known, ..)| *known == path)
}

/// Returns whether a route's path starts with this segment.
pub fn is_section(segment: &str) -> bool {
    let mut paths =
        ROUTES.iter().map(|(_, path, _)| path).chain(STATIC_FILES.iter().map(|(path, ..)| path));
    paths.any(|path| path.split('/').nth(1) == Some(segment))
}

async fn dispatch(console: Arc<Console>, http: Request, handler: Handler) -> Response {
    let mut request = PageRequest::new(console, &http);
    let headers = http.headers().clone();
    let is_change = !http.method().is_safe();
    let timed_out = |_| {
        let seconds = HANDLER_TIMEOUT.as_secs();
        let message = format!("the brokers or the registry did not respond within {seconds} s");
        let error = PageError::unavailable("The request timed out", message);
        Err(if is_change { error.with_line(UNKNOWN_OUTCOME) } else { error })
    };
    let response = match request.read_params(http).await {
        Ok(()) => timeout(HANDLER_TIMEOUT, handler(&request)).await.unwrap_or_else(timed_out),
        Err(error) => Err(error),
    };
    // Every page polls this path, also one that shows no samples.
    if request.path != "/outage" {
        request.console.history.mark_viewed();
    }
    response.unwrap_or_else(|error| {
        render::error(&request, &headers, &with_acl_hint(error, &request.path, is_change))
    })
}

/// Adds the ACL that a page needs to an authorization error.
fn with_acl_hint(error: PageError, path: &str, is_change: bool) -> PageError {
    match error.denied {
        Some(denied) => error.with_line(&required_acls(path, is_change).hint(denied)),
        None => error,
    }
}

/// Returns the ACLs that a page needs, which are those of its equivalent command.
fn required_acls(path: &str, is_change: bool) -> RequiredAcls {
    use Resource::{Cluster, Group, Topic};
    let segments = Vec::from_iter(path.split('/').skip(1));
    let operations: &[_] = match (segments.as_slice(), is_change) {
        (["produce"], _) => &[(Topic, "write")],
        (["create-topic"], _) => &[(Topic, "create")],
        (["topics", _, "grow"], _) => &[(Topic, "alter")],
        (["topics", _, "purge" | "delete"], _) => &[(Topic, "delete")],
        (["topics", _, "configs", ..], true) => &[(Topic, "alter-configs")],
        (["topics", _, "configs", ..], false) => &[(Topic, "describe-configs")],
        (["topics", _, "scan" | "export" | "records", ..], _) => &[(Topic, "read")],
        (["topics", _, "redrive"], _) => return RequiredAcls::REDRIVE,
        (["groups", "reset"], _) => &[(Topic, "read"), (Group, "read")],
        (["groups", "delete"], _) => &[(Group, "delete")],
        (["configs", ..], true) => &[(Cluster, "alter-configs")],
        (["configs", ..], false) => &[(Cluster, "describe-configs")],
        (_, true) => &[(Cluster, "alter")],
        (_, false) => &[(Topic, "describe"), (Group, "describe"), (Cluster, "describe")],
    };
    RequiredAcls { operations, topic_note: "" }
}

/// Runs code that calls the schema registry, whose client blocks.
async fn blocking<T: Send + 'static>(
    request: &PageRequest,
    work: impl FnOnce(&PageRequest) -> Result<T> + Send + 'static,
) -> Result<T> {
    let request = request.clone();
    tokio::task::spawn_blocking(move || work(&request)).await.map_err(PageError::internal)?
}
