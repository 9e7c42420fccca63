//! Serves an axum router over HTTP/1, with optional TLS, timeouts, a connection limit and a
//! graceful stop.

pub mod credentials;
pub mod session;
pub mod throttle;
mod tls;

use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::pin;
use std::time::Duration;

use axum::Router;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::IntoResponse as _;
use futures_util::FutureExt as _;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::host::net::TcpStream;
use crate::net::accept::AcceptLoop;
use crate::os::Acceptor;
pub use tls::ServerTls;

/// The largest request line with its headers.
const HEAD_BYTES_MAX: usize = 64 << 10;
/// How long a client may leave a response unread.
const WRITE_TIMEOUT_MS: u32 = 60_000;
const TIMED_OUT: &str = "the request timed out; if it was a change, its outcome is unknown\n";

/// A connection with or without TLS.
trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

#[derive(Clone, Copy)]
struct Limits {
    /// Further connections wait in the listen backlog.
    connections_max: usize,
    /// The wait for a TLS handshake or a complete request head, which is also the idle timeout.
    head_timeout: Duration,
    /// From the request head to the response head. A streamed response body has no limit.
    handler_timeout: Duration,
    /// The wait for requests in progress when the server stops.
    drain_timeout: Duration,
}

const LIMITS: Limits = Limits {
    connections_max: 1024,
    head_timeout: Duration::from_secs(30),
    handler_timeout: Duration::from_secs(60),
    drain_timeout: Duration::from_secs(2),
};

/// Serves `router` until `stop` completes, then lets requests in progress finish.
pub async fn serve(
    listener: Acceptor,
    tls: Option<ServerTls>,
    router: Router,
    stop: impl Future<Output = ()> + Send,
) {
    serve_within(LIMITS, listener, tls, router, stop).await;
}

/// Whether the `Host` header is an IP address or `localhost`. DNS rebinding can point any other
/// name at a loopback server.
pub fn is_local_host(headers: &HeaderMap) -> bool {
    let Some(authority) =
        headers.get(header::HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok())
    else {
        return false;
    };
    let host = authority.host().to_ascii_lowercase();
    host == "localhost"
        || host.ends_with(".localhost")
        || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
}

/// Returns whether the `Origin` header is that of this server's own pages, or `None` without one.
pub fn is_own_origin(headers: &HeaderMap) -> Option<bool> {
    let origin = headers.get(header::ORIGIN)?.to_str().unwrap_or_default();
    // A proxy may have replaced the Host header. Pages cannot set Sec-Fetch-Site.
    if headers.get("sec-fetch-site").is_some_and(|site| site == "same-origin") {
        return Some(true);
    }
    let hosts = origin.split_once("://").zip(headers.get(header::HOST));
    Some(hosts.is_some_and(|((_, named), host)| host == named))
}

/// Returns whether a browser says that a page of another origin has caused the request.
pub fn is_from_other_site(headers: &HeaderMap) -> bool {
    headers.get("sec-fetch-site").is_some_and(|site| site == "cross-site" || site == "same-site")
}

async fn serve_within(
    limits: Limits,
    mut listener: Acceptor,
    tls: Option<ServerTls>,
    router: Router,
    stop: impl Future<Output = ()>,
) {
    let close = watch::Sender::new(());
    let mut connections = AcceptLoop::for_clients(limits.connections_max);
    let serve = |stream, _| {
        serve_connection(limits, stream, tls.clone(), router.clone(), close.subscribe()).boxed()
    };
    tokio::select! {
        () = stop => (),
        () = connections.run(&mut listener, serve) => (),
    }

    drop(listener);
    drop(close);
    let _ = timeout(limits.drain_timeout, connections.drain()).await;
}

async fn serve_connection(
    limits: Limits,
    stream: TcpStream,
    tls: Option<ServerTls>,
    router: Router,
    mut close: watch::Receiver<()>,
) {
    // The connection also works without these options.
    let _ = stream.set_nodelay(true);
    let _ = crate::os::socket::set_user_timeout(&stream, WRITE_TIMEOUT_MS);
    let stream: Box<dyn Transport> = match tls {
        None => Box::new(stream),
        Some(tls) => match timeout(limits.head_timeout, tls.0.accept(stream)).await {
            Ok(Ok(secured)) => Box::new(secured),
            Ok(Err(_)) | Err(_) => return,
        },
    };

    let router = TowerToHyperService::new(router);
    let service = service_fn(move |request| {
        let response = timeout(limits.handler_timeout, router.call(request));
        let timed_out =
            |_| Ok::<_, Infallible>((StatusCode::SERVICE_UNAVAILABLE, TIMED_OUT).into_response());
        async move { response.await.unwrap_or_else(timed_out) }
    });

    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new())
        .header_read_timeout(limits.head_timeout)
        .max_buf_size(HEAD_BYTES_MAX);
    let mut connection = pin!(http.serve_connection(TokioIo::new(stream), service));

    // An error means that the client has disconnected or does not speak HTTP.
    tokio::select! {
        _ = connection.as_mut() => return,
        _ = close.changed() => connection.as_mut().graceful_shutdown(),
    }
    let _ = connection.await;
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::future::pending;
    use std::net::SocketAddr;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;

    use super::*;

    const REQUEST: &str =
        "POST / HTTP/1.1\r\nConnection: close\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\n";

    async fn echo_server(
        limits: Limits,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> SocketAddr {
        let listener =
            Acceptor::new(crate::os::bind_listener("127.0.0.1:0").unwrap(), None).unwrap();
        let address = listener.address();
        tokio::spawn(
            serve_within(
                limits,
                listener,
                None,
                Router::new().fallback(async |body: String| body),
                stop,
            )
            .boxed(),
        );
        address
    }

    async fn send(address: SocketAddr, text: &str) -> TcpStream {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(text.as_bytes()).await.unwrap();
        stream
    }

    async fn rest(mut stream: TcpStream) -> String {
        let mut text = String::new();
        timeout(Duration::from_secs(20), stream.read_to_string(&mut text)).await.unwrap().unwrap();
        text
    }

    #[tokio::test]
    async fn stalled_clients_time_out_and_free_their_connection() {
        let short = Duration::from_millis(100);
        let started = std::time::Instant::now();
        let address = echo_server(
            Limits { connections_max: 1, head_timeout: short, handler_timeout: short, ..LIMITS },
            pending(),
        )
        .await;
        let silent = send(address, "").await;
        let without_body = send(address, REQUEST).await;
        assert!(rest(without_body).await.contains(" 503 "));
        assert!(started.elapsed() >= 2 * short, "the second connection did not wait for the first");
        assert_eq!(rest(silent).await, "");
    }

    #[tokio::test]
    async fn a_stop_closes_idle_connections_and_finishes_requests() {
        let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
        let address =
            echo_server(Limits { drain_timeout: Duration::from_secs(60), ..LIMITS }, async {
                stopped.await.unwrap()
            })
            .await;
        let idle = send(address, "").await;
        let mut busy = send(address, REQUEST).await;
        // "100 Continue" shows that the handler has started.
        busy.read_u8().await.unwrap();
        stop.send(()).unwrap();
        assert_eq!(rest(idle).await, "");
        busy.write_all(b"done").await.unwrap();
        assert!(rest(busy).await.ends_with("done"));
    }

    #[test]
    fn only_addresses_and_localhost_are_local() {
        let is_local = |host: &str| {
            is_local_host(&HeaderMap::from_iter([(header::HOST, host.parse().unwrap())]))
        };
        assert_eq!(
            ["LocalHost:1", "a.localhost", "127.0.0.1:1", "[::1]:1"].map(is_local),
            [true; 4]
        );
        assert_eq!(
            ["localhost.example", "127.0.0.1.example:1", "notlocalhost", ""].map(is_local),
            [false; 4]
        );
    }
}
