//! The small HTTP server for metrics and health checks, of a broker or of a long-running tool.

mod page;

use std::io::Cursor;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use hyper::header::{ALLOW, CONTENT_TYPE};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
pub use page::{Page, Samples, escaped};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, BufReader};
use tokio::sync::{Semaphore, mpsc};

use crate::host;
use crate::host::net::TcpStream;
use crate::net::accept::AcceptLoop;
use crate::net::accept::pending::{PendingConnection, PendingConnections};
use crate::os::Acceptor;
use crate::types::limits;

/// The time allowed for a connection to send its request and read the response.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);
const METRICS_PATH: &str = "/metrics";

/// What the server shows.
pub trait Monitored: Send + Sync {
    /// Returns the paths of the health checks.
    fn checks(&self) -> &'static [&'static str];

    /// Returns why the check with this path fails, if it does.
    fn check(&self, path: &str) -> Option<String>;

    /// Renders the metrics. Returns `None` after a failure that it has logged.
    fn metrics(&self) -> BoxFuture<'_, Option<Page>>;

    /// Wraps the task of a connection.
    fn supervise(&self, task: BoxFuture<'static, ()>) -> BoxFuture<'static, ()> {
        task
    }
}

/// Serves HTTP until dropped.
pub async fn serve(mut listener: Acceptor, monitored: Arc<dyn Monitored>) {
    // Bounds the metrics pages held in memory. Health checks need no permit.
    let scrapes = Arc::new(Semaphore::new(limits::MONITOR_CALLS_MAX));
    let mut pending = PendingConnections::default();
    let serve = |stream: TcpStream, from: SocketAddr| {
        let slot = pending.enter(from.ip());
        let serving = serve_connection(monitored.clone(), scrapes.clone(), stream, slot);
        let supervised = monitored.supervise(Box::pin(serving));
        tokio::time::timeout(CONNECTION_TIMEOUT, supervised).map(|_| ()).boxed()
    };
    // An evicted connection closes only when its task runs, so a burst could use up the descriptors.
    let connections_max = PendingConnections::count_max() + limits::MONITOR_CALLS_MAX + 1;
    AcceptLoop::new(connections_max).run(&mut listener, serve).await;
}

/// Serves one request. The connection can be evicted until its request has arrived and has the
/// permit it needs.
async fn serve_connection(
    monitored: Arc<dyn Monitored>,
    scrapes: Arc<Semaphore>,
    stream: TcpStream,
    pending: PendingConnection,
) {
    let (admit, mut admitted) = mpsc::channel(1);
    let service = service_fn(move |request: Request<Incoming>| {
        let monitored = monitored.clone();
        let scrapes = scrapes.clone();
        let admit = admit.clone();
        async move {
            let path = request.uri().path();
            let permit =
                if path == METRICS_PATH { scrapes.acquire_owned().await.ok() } else { None };
            let _ = admit.try_send(permit);
            respond(&*monitored, request.method(), path).await
        }
    });

    let mut http = http1::Builder::new();
    http.keep_alive(false)
        .half_close(true)
        .title_case_headers(true)
        .max_buf_size(limits::MONITOR_REQUEST_BYTES_MAX);
    let mut connection = pin!(async move {
        let stream = as_http_1_1(stream).await?;
        http.serve_connection(TokioIo::new(stream), service).await.ok()
    });
    let admission = async {
        host::select! {
            _ = &mut connection => None,
            permit = admitted.recv() => permit,
        }
    };
    if let Some(_permit) = pending.during(admission).await {
        // An error means that the client has disconnected.
        let _ = connection.await;
    }
}

async fn respond(
    monitored: &dyn Monitored,
    method: &Method,
    path: &str,
) -> hyper::http::Result<Response<String>> {
    let text = |status| {
        Response::builder()
            .status::<StatusCode>(status)
            .header(CONTENT_TYPE, "text/plain; charset=utf-8")
    };
    if method != Method::GET && method != Method::HEAD {
        return text(StatusCode::METHOD_NOT_ALLOWED)
            .header(ALLOW, "GET, HEAD")
            .body("method not allowed; use GET or HEAD\n".to_owned());
    }

    if path == METRICS_PATH {
        return match monitored.metrics().await {
            Some(page) => Response::builder()
                .header(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")
                .body(page.0),
            None => text(StatusCode::INTERNAL_SERVER_ERROR)
                .body("cannot collect the metrics; see the log\n".to_owned()),
        };
    }
    if !monitored.checks().contains(&path) {
        let checks = monitored.checks().join(" and ");
        let body = format!("not found; the endpoints are {METRICS_PATH}, {checks}\n");
        return text(StatusCode::NOT_FOUND).body(body);
    }
    match monitored.check(path) {
        None => text(StatusCode::OK).body("ok\n".to_owned()),
        Some(reason) => text(StatusCode::SERVICE_UNAVAILABLE).body(format!("{reason}\n")),
    }
}

/// Rewrites a request line that has no version, or HTTP/1.0, to HTTP/1.1. Shell probes send
/// `GET /healthz`, which hyper would reject, and match on `HTTP/1.1 200`. Every response has a
/// length and closes the connection, so HTTP/1.0 clients can read it.
async fn as_http_1_1(stream: TcpStream) -> Option<impl AsyncRead + AsyncWrite + Unpin> {
    let (reader, writer) = stream.into_split();
    let mut reader = BufReader::new(reader);
    let mut line = Vec::new();
    (&mut reader)
        .take(limits::MONITOR_REQUEST_BYTES_MAX as u64)
        .read_until(b'\n', &mut line)
        .await
        .ok()?;
    let unversioned = line.trim_ascii().strip_suffix(b" HTTP/1.0").unwrap_or(line.trim_ascii());
    if line.ends_with(b"\n") && unversioned.split(|byte| *byte == b' ').count() == 2 {
        line = [unversioned, b" HTTP/1.1\r\n"].concat();
    }
    Some(tokio::io::join(Cursor::new(line).chain(reader), writer))
}
