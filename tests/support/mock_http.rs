//! A mock HTTP server on loopback that records its requests.

use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Instant;

use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ServerConfig, ServerConnection, StreamOwned};

pub const TLS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tls");

/// An HTTP server that records its requests.
pub struct MockServer {
    pub url: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

#[derive(Clone, Debug)]
pub struct Request {
    /// The path and the query.
    pub target: String,
    pub authorization: String,
    pub body: String,
    pub received: Instant,
}

impl MockServer {
    /// `respond` maps the number of earlier requests and the target to a status, which may be
    /// followed by headers, and a body.
    pub fn start(
        tls: Option<Arc<ServerConfig>>,
        respond: impl Fn(usize, &str) -> (&'static str, String) + Send + 'static,
    ) -> MockServer {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!(
            "{}://{}",
            if tls.is_some() { "https" } else { "http" },
            listener.local_addr().unwrap()
        );
        let server = MockServer { url, requests: Arc::default() };
        let requests = Arc::clone(&server.requests);
        thread::spawn(move || {
            let respond = |request: Request| {
                let mut requests = requests.lock().unwrap();
                requests.push(request.clone());
                respond(requests.len() - 1, &request.target)
            };
            for stream in listener.incoming().flatten() {
                match &tls {
                    Some(tls) => serve(
                        StreamOwned::new(ServerConnection::new(Arc::clone(tls)).unwrap(), stream),
                        &respond,
                    ),
                    None => serve(stream, &respond),
                };
            }
        });
        server
    }

    /// Responds with these statuses in turn, and then always with the last.
    pub fn with_statuses(statuses: &'static [&'static str], body: &'static str) -> MockServer {
        MockServer::start(None, move |count, _| {
            (statuses[count.min(statuses.len() - 1)], body.to_owned())
        })
    }

    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }
}

fn serve(
    stream: impl Read + Write,
    respond: &dyn Fn(Request) -> (&'static str, String),
) -> Option<()> {
    let mut stream = BufReader::new(stream);
    let head: Vec<String> =
        (&mut stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let header = |name| head.iter().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
    let mut body = vec![0; header("content-length: ").parse().unwrap_or(0)];
    stream.read_exact(&mut body).ok()?;
    let body = String::from_utf8(body).ok()?;
    let target = head.first()?.split(' ').nth(1)?.to_owned();
    let (status, body) = respond(Request {
        target,
        authorization: header("authorization: ").to_owned(),
        body,
        received: Instant::now(),
    });
    write!(
        stream.get_mut(),
        "HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
    .ok()
}

#[allow(deprecated)] // The default provider is ring, the only one that is built.
pub fn server_tls() -> Option<Arc<ServerConfig>> {
    let certificate = CertificateDer::from_pem_file(format!("{TLS}/localhost.pem")).unwrap();
    let key = PrivateKeyDer::from_pem_file(format!("{TLS}/localhost-key.pem")).unwrap();
    Some(Arc::new(
        ServerConfig::builder()
            .with_no_client_auth()
            .with_single_cert(vec![certificate], key)
            .unwrap(),
    ))
}
