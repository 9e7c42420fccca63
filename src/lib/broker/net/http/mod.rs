//! The HTTP endpoints: `/metrics` for Prometheus, `/healthz` for liveness and `/readyz` for
//! readiness.

mod metrics;

use std::io::Cursor;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt as _;
use hyper::body::Incoming;
use hyper::header::{ALLOW, CONTENT_TYPE};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, BufReader};
use tokio::sync::{Semaphore, mpsc};

use crate::broker::api::node::Node;
use crate::broker::controller::{Broker, ClusterImage};
use crate::broker::log::{Log, RepairStage};
use crate::broker::runtime::supervisor::spawn_blocking_isolated;
use crate::broker::storage::disk::DiskState;
use crate::broker::storage::partition::PartitionSet;
use crate::host;
use crate::host::net::TcpStream;
use crate::net::accept::AcceptLoop;
use crate::os::Acceptor;
use crate::types::limits;

use super::pending::{PendingConnection, PendingConnections};

/// The time allowed for a connection to send its request and read the response.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);
const METRICS_PATH: &str = "/metrics";

struct Endpoints {
    node: Arc<Node>,
    /// Bounds the metrics pages held in memory. Health checks need no permit.
    scrapes: Arc<Semaphore>,
    /// Set once the node has been in all its ISRs. Falling behind later does not make it unready.
    has_caught_up: AtomicBool,
}

/// Serves HTTP until dropped.
pub async fn serve(mut listener: Acceptor, node: Arc<Node>) {
    let supervisor = node.tasks.supervisor().clone();
    let scrapes = Arc::new(Semaphore::new(limits::MONITOR_CALLS_MAX));
    let endpoints = Arc::new(Endpoints { node, scrapes, has_caught_up: AtomicBool::new(false) });
    let mut pending = PendingConnections::default();
    let serve = |stream: TcpStream, from: SocketAddr| {
        let slot = pending.enter(from.ip());
        let serving = Box::pin(endpoints.clone().serve_connection(stream, slot));
        let supervised = supervisor.clone().connection(serving);
        tokio::time::timeout(CONNECTION_TIMEOUT, supervised).map(|_| ()).boxed()
    };
    // An evicted connection closes only when its task runs, so a burst could use up the descriptors.
    let connections_max = PendingConnections::count_max() + limits::MONITOR_CALLS_MAX + 1;
    AcceptLoop::new(connections_max).run(&mut listener, serve).await;
}

impl Endpoints {
    /// Serves one request. The connection can be evicted until its request has arrived and has the
    /// permit it needs.
    async fn serve_connection(self: Arc<Self>, stream: TcpStream, pending: PendingConnection) {
        let (admit, mut admitted) = mpsc::channel(1);
        let service = service_fn(move |request: Request<Incoming>| {
            let endpoints = self.clone();
            let admit = admit.clone();
            async move {
                let path = request.uri().path();
                let permit = if path == METRICS_PATH {
                    endpoints.scrapes.clone().acquire_owned().await.ok()
                } else {
                    None
                };
                let _ = admit.try_send(permit);
                endpoints.respond(request.method(), path).await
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

    async fn respond(&self, method: &Method, path: &str) -> hyper::http::Result<Response<String>> {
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

        match path {
            METRICS_PATH => {
                // The page has lines for every partition, so building it would stall a worker
                // thread.
                let node = Arc::clone(&self.node);
                match spawn_blocking_isolated("a metrics scrape", move || metrics::page(&node))
                    .await
                {
                    Some(page) => Response::builder()
                        .header(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")
                        .body(page),
                    None => text(StatusCode::INTERNAL_SERVER_ERROR)
                        .body("cannot collect the metrics; see the broker log\n".to_owned()),
                }
            }
            "/healthz" => text(StatusCode::OK).body("ok\n".to_owned()),
            "/readyz" => match self.unready_reason() {
                None => text(StatusCode::OK).body("ok\n".to_owned()),
                Some(reason) => text(StatusCode::SERVICE_UNAVAILABLE).body(format!("{reason}\n")),
            },
            _ => text(StatusCode::NOT_FOUND)
                .body("not found; the endpoints are /metrics, /healthz and /readyz\n".to_owned()),
        }
    }

    /// Why clients should use another node, or why a rolling restart should wait.
    fn unready_reason(&self) -> Option<&'static str> {
        let node = &self.node;
        if !node
            .request_metrics
            .as_ref()
            .is_some_and(|request_metrics| request_metrics.has_joined.load(Ordering::Relaxed))
        {
            return Some("the node has not joined its cluster yet");
        }
        let image = node.image();
        match node.disk.state() {
            DiskState::Full => Some("the disk is full"),
            DiskState::Unwritable => Some("the data directory is not writable"),
            DiskState::Failing => Some("the disk failed"),
            _ if node.quorum.is_isolated() => {
                Some("the node is isolated from the controller, or cannot apply metadata")
            }
            _ if !image.broker(node.id()).is_some_and(Broker::is_active) => {
                Some("the node is fenced or shutting down")
            }
            _ if self.is_repairing() => Some("the node is repairing a damaged replica"),
            DiskState::Good | DiskState::Faltering => (!self.has_caught_up(&image))
                .then_some("the node has not caught up with all its partitions yet"),
        }
    }

    /// Damage that no replica can repair does not count: taking the node out of service would only
    /// hide its intact records.
    fn is_repairing(&self) -> bool {
        let faults = self.node.partitions.faults();
        let activity = self.node.partitions.activity();
        // The counters spare a healthy node the partition locks, which a hanging disk may hold.
        faults.damaged_files.load(Ordering::Relaxed) > faults.repaired_files.load(Ordering::Relaxed)
            && activity.members(PartitionSet::Active).iter().any(|partition| {
                matches!(
                    partition.with_log(Log::repair_stage).flatten(),
                    Some(RepairStage::Fetching | RepairStage::Waiting)
                )
            })
    }

    /// Whether the node is, or has been, in the ISR of all its partitions that have a leader.
    /// Replicas being added do not count.
    fn has_caught_up(&self, image: &ClusterImage) -> bool {
        let mut led = image
            .topics()
            .flat_map(|topic| &topic.partitions)
            .filter(|partition| partition.leader.is_some());
        if !self.has_caught_up.load(Ordering::Relaxed)
            && !led.any(|partition| partition.misses(self.node.id()))
        {
            self.has_caught_up.store(true, Ordering::Relaxed);
        }
        self.has_caught_up.load(Ordering::Relaxed)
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
