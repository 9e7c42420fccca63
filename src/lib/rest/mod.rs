//! The REST proxy: produces and consumes over HTTP, for any Kafka cluster. `README.md` has the
//! design notes.

mod caller;
mod config;
mod consumers;
mod error;
mod guard;
mod limits;
mod login;
mod media;
mod metadata;
mod produce;
mod request;
mod schemas;
mod tail;
mod v3;
mod writer;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::http::{HeaderMap, Method, Uri, header};
use axum::routing::get;
use futures_util::future::BoxFuture;
use tokio::sync::{Semaphore, watch};

use crate::net::http_server::{self, ServerTls};
use crate::os::Acceptor;
pub use config::{RestConfig, RestConfigError, parse_origin};
use error::{Code, RestError};
use limits::{BUFFERED_BYTES_MAX, PRODUCE_STREAMS_MAX, WRITERS_MAX};

const HEALTH_PATH: &str = "/health";
/// How long a stop waits for consumer instances to leave their groups.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// A REST proxy that is bound to its address.
pub struct RestServer {
    listener: Acceptor,
    proxy: Arc<Proxy>,
}

/// The state that all callers share.
struct Proxy {
    config: RestConfig,
    address: SocketAddr,
    /// One permit for each byte of a request body.
    buffered: Arc<Semaphore>,
    writers: Arc<Semaphore>,
    produce_streams: Arc<Semaphore>,
    is_stopping: watch::Sender<bool>,
}

impl RestServer {
    /// Prepares the proxy. It connects to the brokers only when a request needs them.
    pub fn new(listener: Acceptor, config: RestConfig) -> Result<RestServer, RestConfigError> {
        let address = listener.address();
        config.check(address)?;
        crate::os::keep_heaps_small();
        let proxy = Proxy {
            config,
            address,
            buffered: Arc::new(Semaphore::new(BUFFERED_BYTES_MAX)),
            writers: Arc::new(Semaphore::new(WRITERS_MAX)),
            produce_streams: Arc::new(Semaphore::new(PRODUCE_STREAMS_MAX)),
            is_stopping: watch::Sender::new(false),
        };
        Ok(RestServer { listener, proxy: Arc::new(proxy) })
    }

    /// Returns the URL for clients on this machine.
    pub fn url(&self) -> String {
        self.proxy.base_url(&HeaderMap::new())
    }

    /// Returns the address that the proxy listens on.
    pub fn address(&self) -> SocketAddr {
        self.proxy.address
    }

    /// Serves requests until `stop` completes.
    pub async fn serve(self, stop: BoxFuture<'_, ()>) {
        let RestServer { listener, proxy } = self;
        let router = guard::guarded(Arc::clone(&proxy), routes());
        let stop = async {
            stop.await;
            proxy.is_stopping.send_replace(true);
        };
        http_server::serve(listener, proxy.config.tls.clone(), router, stop).await;
        let _ = tokio::time::timeout(STOP_TIMEOUT, proxy.is_stopping.closed()).await;
    }
}

impl Proxy {
    /// Returns the scheme and the host under which a request has reached the proxy.
    fn base_url(&self, headers: &HeaderMap) -> String {
        let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        let scheme = match text("x-forwarded-proto") {
            Some("https") => "https",
            Some(_) | None => ServerTls::scheme(self.config.tls.as_ref()),
        };
        match text(header::HOST.as_str()) {
            Some(host) => format!("{scheme}://{host}"),
            None if self.address.ip().is_unspecified() => {
                format!("{scheme}://localhost:{}", self.address.port())
            }
            None => format!("{scheme}://{}", self.address),
        }
    }

    /// Returns a flag that is set when the proxy stops. The stop waits until it is dropped.
    fn stopping(&self) -> watch::Receiver<bool> {
        self.is_stopping.subscribe()
    }
}

fn routes() -> Router {
    Router::new()
        .route("/", get(async || media::bytes(media::V2, "{}")))
        .route(HEALTH_PATH, get(async || media::bytes(media::JSON, r#"{"status":"ok"}"#)))
        .merge(metadata::routes())
        .merge(produce::routes())
        .merge(consumers::routes())
        .merge(tail::routes())
        .merge(v3::routes())
        .fallback(unknown_route)
        .method_not_allowed_fallback(unknown_method)
}

async fn unknown_route(uri: Uri) -> RestError {
    let path = uri.path();
    let served = if path.starts_with("/v3") {
        "of the v3 API, it has only clusters, topics and the production of records"
    } else {
        "its routes start with /topics, /consumers, /brokers and /v3/clusters"
    };
    Code::NOT_FOUND.with(format!("klog rest does not serve {path}; {served}"))
}

async fn unknown_method(method: Method, uri: Uri) -> RestError {
    Code::METHOD_NOT_ALLOWED.with(format!("klog rest does not serve {method} for {}", uri.path()))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
