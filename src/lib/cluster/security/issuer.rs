//! The OAuth token endpoint of a local cluster: the client credentials grant (RFC 6749, section
//! 4.4) for the cluster's users.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use futures_util::FutureExt as _;
use hyper::header::{AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use rcgen::KeyPair;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use super::credentials::{ISSUER_KEY, key_pair};
use crate::client::{ClientError, KeyStore, Password, SecurityConfig};
use crate::cluster::monitor::probe;
use crate::cluster::store::home::io_error_at;
use crate::cluster::{Cluster, ClusterError, Home, State};
use crate::net::accept::AcceptLoop;
use crate::os::Acceptor;

pub const ISSUER: &str = "klog-local-cluster";
pub const AUDIENCE: &str = "kafka";
const KEY_ID: &str = "local";
const TOKEN_SECONDS: i64 = 3600;
const CONNECTIONS_MAX: usize = 256;
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(30);
const NODE_TIMEOUT: Duration = Duration::from_secs(5);

/// An HTTP status and an OAuth error code.
type Rejection = (StatusCode, &'static str);
const INVALID_CLIENT: Rejection = (StatusCode::UNAUTHORIZED, "invalid_client");
const UNAVAILABLE: Rejection = (StatusCode::SERVICE_UNAVAILABLE, "temporarily_unavailable");

/// Issues JWTs that the nodes of a local cluster accept. The client id and secret are a user's name
/// and password.
#[derive(Debug)]
pub struct TokenIssuer {
    home: Home,
    key: EcdsaKeyPair,
}

impl TokenIssuer {
    /// Loads the cluster's signing key.
    pub fn new(home: &Home) -> Result<TokenIssuer, ClusterError> {
        let state = Cluster::peek(home)?;
        if !state.options.uses_oauth() {
            return Err(state
                .invalid("OAUTHBEARER is not enabled; start the cluster with --sasl OAUTHBEARER"));
        }
        let der = key_pair(home, ISSUER_KEY)?.serialize_der();
        let key =
            EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &der, &SystemRandom::new());
        let key = key.map_err(|_| {
            io_error_at(&home.dir().join(ISSUER_KEY))(io::Error::other("expected a P-256 key"))
        })?;
        Ok(TokenIssuer { home: home.clone(), key })
    }

    /// Serves POST requests to any path until dropped. With a keystore, it serves HTTPS, and fails
    /// if the keystore cannot be loaded.
    pub async fn serve(
        self,
        mut listener: Acceptor,
        keystore: Option<&KeyStore>,
    ) -> io::Result<()> {
        let tls: Option<TlsAcceptor> = keystore.map(KeyStore::acceptor).transpose()?;
        let issuer = Arc::new(self);
        let mut connections = AcceptLoop::new(CONNECTIONS_MAX);
        let accepting = connections.run(&mut listener, |stream, _| {
            let issuer = Arc::clone(&issuer);
            let tls = tls.clone();
            let connection = async move {
                match tls {
                    Some(tls) => issuer.serve_connection(tls.accept(stream).await?).await,
                    None => issuer.serve_connection(stream).await,
                }
            };
            timeout(CONNECTION_TIMEOUT, connection).map(|_| ()).boxed()
        });
        accepting.await;
        Ok(())
    }

    async fn serve_connection(
        self: Arc<Self>,
        stream: impl AsyncRead + AsyncWrite + Unpin,
    ) -> io::Result<()> {
        let service = service_fn(move |request: Request<_>| {
            let issuer = Arc::clone(&self);
            let authorization = if request.method() == Method::POST {
                request.headers().get(AUTHORIZATION).cloned()
            } else {
                None
            };
            async move {
                let granted = issuer.grant(authorization).await;
                Ok::<_, Infallible>(response(granted))
            }
        });
        let served = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
        served.map_err(io::Error::other)
    }

    /// Returns a token for the Basic credentials in `authorization`. The issuer stores no
    /// passwords: it checks them by authenticating to a running node that no network fault hides
    /// from clients.
    async fn grant(&self, authorization: Option<HeaderValue>) -> Result<String, Rejection> {
        let (username, password) =
            authorization.as_ref().and_then(basic_credentials).ok_or(INVALID_CLIENT)?;
        let state = self.home.read().ok().flatten().ok_or(UNAVAILABLE)?;
        let security = SecurityConfig { username, password, ..state.security() };
        for node in state.nodes.iter().filter(|node| {
            node.state() == State::Running && !state.hidden.contains(&node.id().get())
        }) {
            match probe::connect(&node.address(), &security, NODE_TIMEOUT).await {
                Ok(_) => return self.sign(&security.username).ok_or(UNAVAILABLE),
                Err(ClientError::Login { .. } | ClientError::Usage(_)) => {
                    return Err(INVALID_CLIENT);
                }
                Err(_) => (),
            }
        }
        Err(UNAVAILABLE)
    }

    fn sign(&self, user: &str) -> Option<String> {
        let now = jiff::Timestamp::now().as_second();
        let header = json!({ "alg": "ES256", "typ": "JWT", "kid": KEY_ID });
        let claims = json!({
            "iss": ISSUER,
            "aud": AUDIENCE,
            "sub": user,
            "iat": now,
            "exp": now + TOKEN_SECONDS,
        });
        let signed =
            [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = self.key.sign(&SystemRandom::new(), signed.as_bytes()).ok()?;
        Some(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }
}

fn basic_credentials(header: &HeaderValue) -> Option<(String, Password)> {
    let text = String::from_utf8(STANDARD.decode(header.as_bytes().strip_prefix(b"Basic ")?).ok()?)
        .ok()?;
    text.split_once(':').map(|(user, password)| (user.to_owned(), Password::new(password)))
}

fn response(granted: Result<String, Rejection>) -> Response<String> {
    let (status, body) = match granted {
        Ok(token) => (
            StatusCode::OK,
            json!({ "access_token": token, "token_type": "Bearer", "expires_in": TOKEN_SECONDS }),
        ),
        Err((status, error)) => (status, json!({ "error": error })),
    };
    let response = Response::builder()
        .status(status)
        .header(CONTENT_TYPE, "application/json")
        .header(CACHE_CONTROL, "no-store");
    response.body(body.to_string()).expect("the headers are valid")
}

/// Returns the JWKS with the public part of a P-256 key.
pub fn key_set(key: &KeyPair) -> Value {
    // An uncompressed point is one tag byte and the two coordinates.
    let point = key.public_key_raw().get(1..).unwrap_or_default();
    let [x, y] = <[&[u8]; 2]>::from(point.split_at(point.len() / 2))
        .map(|coordinate| URL_SAFE_NO_PAD.encode(coordinate));
    json!({
        "keys": [{
            "kty": "EC",
            "crv": "P-256",
            "alg": "ES256",
            "use": "sig",
            "kid": KEY_ID,
            "x": x,
            "y": y,
        }]
    })
}
