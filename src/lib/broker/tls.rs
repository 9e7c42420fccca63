//! TLS on the client listener: what is set about it (`ssl.keystore.location` and the like) as the two sides of a handshake need it, and who a
//! client is by its certificate. Must never know what is said under it.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use tokio::net::TcpStream;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::server::WebPkiClientVerifier;

use crate::access::{SubjectRules, subject_of};
use crate::client::security::{authorities, bad, certificate_and_key, provider};
use crate::config::Settings;

use super::line::Line;

/// How long a client may take to agree on TLS.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);
/// The one kind of files that klog reads.
const PEM: &str = "PEM";
const OWN: &str = "ssl.keystore.location";
const TRUSTED: &str = "ssl.truststore.location";
const CLIENTS: &str = "ssl.client.auth";

/// How clients are to speak TLS.
pub struct Tls {
    settings: Settings,
    rules: SubjectRules,
    /// When the certificate was written, and what was made of it.
    made: Mutex<(Option<SystemTime>, Arc<ServerConfig>)>,
}

fn set<'a>(settings: &'a Settings, name: &str) -> Option<&'a str> {
    settings.get(name).map(String::as_str).filter(|value| !value.is_empty())
}

/// Kafka's name for what a listener with these settings speaks.
pub fn security_protocol(settings: &Settings) -> &'static str {
    match (set(settings, OWN), set(settings, "sasl.enabled.mechanisms")) {
        (None, None) => "PLAINTEXT",
        (None, Some(_)) => "SASL_PLAINTEXT",
        (Some(_), None) => "SSL",
        (Some(_), Some(_)) => "SASL_SSL",
    }
}

impl Tls {
    /// What the node was started with; `None` where its clients speak no TLS.
    pub fn read(settings: &Settings) -> io::Result<Option<Tls>> {
        let Some(own) = set(settings, OWN) else {
            return match set(settings, CLIENTS) {
                None | Some("none") => Ok(None),
                Some(_) => Err(bad(format!("without TLS no client shows a certificate; set {OWN} too"), CLIENTS)),
            };
        };
        for name in ["ssl.keystore.type", "ssl.truststore.type"] {
            if set(settings, name).is_some_and(|kind| !kind.eq_ignore_ascii_case(PEM)) {
                return Err(bad("klog reads PEM alone; `openssl pkcs12 -nodes` makes it of other files", name));
            }
        }
        let rules = SubjectRules::read(set(settings, "ssl.principal.mapping.rules").unwrap_or("DEFAULT"));
        let rules = rules.map_err(|error| bad(error, "ssl.principal.mapping.rules"))?;
        let made = Mutex::new((written(own), server_config(settings, own)?));
        Ok(Some(Tls { settings: settings.clone(), rules, made }))
    }

    /// The present certificate. One that was renewed is taken without a start; until it can be read the one before serves on.
    fn config(&self) -> Arc<ServerConfig> {
        let mut made = self.made.lock().unwrap_or_else(PoisonError::into_inner);
        let own = set(&self.settings, OWN).expect("without it there is no TLS");
        let now = written(own);
        if now != made.0
            && let Ok(config) = server_config(&self.settings, own)
        {
            *made = (now, config);
        }
        Arc::clone(&made.1)
    }

    /// Agrees on TLS with a client; `None` where that fails.
    pub async fn admit(&self, socket: Arc<TcpStream>) -> Option<Line> {
        tokio::time::timeout(HANDSHAKE_MAX, Line::secure(socket, self.config())).await.ok()?.ok()
    }

    /// The user that a certificate is for; `None` where no rule makes one of it.
    pub fn user_of(&self, certificate: &[u8]) -> Option<String> {
        self.rules.user_of(&subject_of(certificate)?)
    }
}

fn written(file: &str) -> Option<SystemTime> {
    std::fs::metadata(Path::new(file)).and_then(|file| file.modified()).ok()
}

fn server_config(settings: &Settings, own: &str) -> io::Result<Arc<ServerConfig>> {
    let provider = provider();
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider)).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| bad(error, "TLS"))?;
    let builder = match set(settings, CLIENTS).unwrap_or("none") {
        "none" => builder.with_no_client_auth(),
        asked => {
            let trusted = set(settings, TRUSTED).ok_or_else(|| bad(format!("{TRUSTED} has to name who may vouch for clients"), CLIENTS))?;
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(authorities(Some(trusted))?), provider);
            let verifier = if asked == "requested" { verifier.allow_unauthenticated() } else { verifier };
            builder.with_client_cert_verifier(verifier.build().map_err(|error| bad(error, trusted))?)
        }
    };
    let (certificates, key) = certificate_and_key(own, own)?;
    Ok(Arc::new(builder.with_single_cert(certificates, key).map_err(|error| bad(error, own))?))
}
