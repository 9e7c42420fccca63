//! The TLS configuration of a listener: certificates and their reloading, cipher suites, and the
//! mapping from client certificates to users.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{Arc, Mutex};

use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use tokio_rustls::rustls::sign::SingleCertAndKey;
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, ServerConfig,
    SignatureScheme,
};

use crate::broker::config::listeners::{CLIENT_AUTH, KEYSTORE_CHAIN, KEYSTORE_LOCATION, set};
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::telemetry::notices::{Notice, Notices};
use crate::config::{Settings, items_of};
use crate::security::tls::trust::{self, SignatureResult, TrustedCertificates};
use crate::security::tls::{KeyStore, StoreSource, TlsClientConfig, TrustStore, invalid_input};
use crate::security::{Password, SubjectRules, subject_of};

/// The first byte of a TLS connection.
pub const HANDSHAKE_RECORD: u8 = 22;

const TRUSTSTORE_LOCATION: &str = "ssl.truststore.location";
const TRUSTSTORE_CERTIFICATES: &str = "ssl.truststore.certificates";
const KEYSTORE_KEY: &str = "ssl.keystore.key";

/// The TLS configuration of one listener.
pub struct Tls {
    settings: Settings,
    rules: SubjectRules,
    /// The rustls config, and the state of the store files from which it was built.
    cached: Mutex<(FileStamps, Arc<ServerConfig>)>,
}

impl Tls {
    /// Loads the key store and trust store from a listener's configs. Blocks.
    pub fn read(settings: Settings) -> io::Result<Tls> {
        for name in ["ssl.keystore.type", "ssl.truststore.type"] {
            if set(&settings, name).is_some_and(|kind| !StoreSource::is_supported_type(kind)) {
                return Err(invalid_input(
                    "unsupported store type; expected PEM, PKCS12 or JKS",
                    name,
                ));
            }
        }
        let rules =
            SubjectRules::read(set(&settings, "ssl.principal.mapping.rules").unwrap_or("DEFAULT"));
        let rules = rules.map_err(|error| invalid_input(error, "ssl.principal.mapping.rules"))?;
        let cached = Mutex::new((file_stamps(&settings), server_config(&settings)?));
        Ok(Tls { settings, rules, cached })
    }

    /// Returns whether the listener requests client certificates.
    pub fn requests_client_certificates(&self) -> bool {
        set(&self.settings, CLIENT_AUTH).is_some_and(|client_auth| client_auth.trim() != "none")
    }

    /// Returns the rustls config, and rebuilds it first if the store files have changed. If the new
    /// files are invalid, the previous config stays in use.
    pub(crate) fn config(&self, notices: &Notices) -> Arc<ServerConfig> {
        let mut cached = self.cached.locked();
        let now = file_stamps(&self.settings);
        if now != cached.0 {
            match server_config(&self.settings) {
                Ok(config) => *cached = (now, config),
                // Log once per version of the files, because a later renewal may fail with the same
                // message.
                Err(error) => notices
                    .log_once_per(format!("renewal {now:?}"), &Notice::TlsReloadFailed(error)),
            }
        }
        Arc::clone(&cached.1)
    }

    /// The same stores, for connecting to another node.
    pub(crate) fn client_config(&self) -> TlsClientConfig {
        let algorithm = self.settings.get("ssl.endpoint.identification.algorithm");
        let any_name =
            algorithm.is_some_and(|name| name.is_empty() || name.eq_ignore_ascii_case("none"));
        let (own, trusted) = stores(&self.settings);
        TlsClientConfig { trusted, own, any_name, any_certificate: false }
    }

    /// The allowed versions and cipher suites, for connecting to another node.
    pub(crate) fn provider(&self) -> io::Result<Arc<CryptoProvider>> {
        provider(&self.settings)
    }

    /// Returns the user for a client certificate, or `None` if no mapping rule matches.
    pub fn user_of(&self, certificate: &[u8]) -> Option<String> {
        // An empty name is rejected, because it means ANONYMOUS in forwarded requests.
        self.rules.user_of(&subject_of(certificate)?).filter(|user| !user.is_empty())
    }
}

/// The inode, length and ctime of the key store and the trust store. The mtime is unreliable:
/// container images give all files the same one.
type FileStamps = [Option<(u64, u64, i64, i64)>; 2];

fn file_stamps(settings: &Settings) -> FileStamps {
    let stamp = |file: std::fs::Metadata| (file.ino(), file.len(), file.ctime(), file.ctime_nsec());
    [KEYSTORE_LOCATION, TRUSTSTORE_LOCATION]
        .map(|name| std::fs::metadata(set(settings, name)?).map(stamp).ok())
}

fn stores(settings: &Settings) -> (KeyStore, TrustStore) {
    let file = |name| set(settings, name).map(|path| StoreSource::File(path.to_owned()));
    let password = |name| set(settings, name).map(Password::new);
    let pem = |name| password(name).map(StoreSource::Text);
    let own = KeyStore {
        source: file(KEYSTORE_LOCATION).or(pem(KEYSTORE_CHAIN)),
        key: pem(KEYSTORE_KEY),
        password: password("ssl.keystore.password"),
        key_password: password("ssl.key.password"),
    };
    (
        own,
        TrustStore {
            source: file(TRUSTSTORE_LOCATION).or(pem(TRUSTSTORE_CERTIFICATES)),
            password: password("ssl.truststore.password"),
        },
    )
}

/// Keeps only the allowed cipher suites. That also restricts the versions, as rustls does not
/// negotiate one that has no suite.
fn provider(settings: &Settings) -> io::Result<Arc<CryptoProvider>> {
    let allows = |key, name: &str| {
        set(settings, key).is_none() || items_of(settings, key).any(|allowed| allowed == name)
    };
    let mut provider = Arc::unwrap_or_clone(trust::provider());
    provider.cipher_suites.retain(|suite| match suite.tls13() {
        Some(_) => {
            allows("ssl.enabled.protocols", "TLSv1.3")
                && set(settings, "ssl.protocol") != Some("TLSv1.2")
        }
        None => allows("ssl.enabled.protocols", "TLSv1.2"),
    });

    if provider.cipher_suites.is_empty() {
        return Err(invalid_input(
            "must contain TLSv1.2 or TLSv1.3, no higher than ssl.protocol",
            "ssl.enabled.protocols",
        ));
    }

    let name_of = |suite: &tokio_rustls::rustls::SupportedCipherSuite| {
        suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_")
    };
    let available: Vec<String> = provider.cipher_suites.iter().map(name_of).collect();
    provider.cipher_suites.retain(|suite| allows("ssl.cipher.suites", &name_of(suite)));

    if provider.cipher_suites.is_empty() {
        return Err(invalid_input(
            format!("must contain one of {}", available.join(", ")),
            "ssl.cipher.suites",
        ));
    }
    Ok(Arc::new(provider))
}

fn server_config(settings: &Settings) -> io::Result<Arc<ServerConfig>> {
    for (file, pem) in [
        (KEYSTORE_LOCATION, KEYSTORE_CHAIN),
        (KEYSTORE_LOCATION, KEYSTORE_KEY),
        (TRUSTSTORE_LOCATION, TRUSTSTORE_CERTIFICATES),
    ] {
        if set(settings, file).and(set(settings, pem)).is_some() {
            return Err(invalid_input(format!("cannot be combined with {file}"), pem));
        }
    }

    let (store, trusted) = stores(settings);
    if store.source.is_none() {
        return Err(invalid_input("this config is required", KEYSTORE_LOCATION));
    }

    let builder = ServerConfig::builder_with_provider(provider(settings)?)
        .with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| invalid_input(error, "TLS"))?;
    let client_auth = set(settings, CLIENT_AUTH).unwrap_or("none");
    let builder = match client_auth {
        "none" => builder.with_no_client_auth(),
        client_auth => {
            if trusted.source.is_none() {
                return Err(invalid_input(
                    format!("set {TRUSTSTORE_LOCATION} to the CAs that sign client certificates"),
                    CLIENT_AUTH,
                ));
            }
            let trusted = trusted.read()?;
            let chains = WebPkiClientVerifier::builder_with_provider(
                Arc::clone(&trusted.authorities),
                trust::provider(),
            )
            .build()
            .ok();
            let subjects = trusted.subjects();
            let is_required = client_auth != "requested";
            builder.with_client_cert_verifier(Arc::new(ClientVerifier {
                trusted,
                chains,
                subjects,
                is_required,
            }))
        }
    };

    let own = store.read()?.expect("it has a source");
    let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
    if client_auth != "none" {
        // A resumed session presents no certificate, so an expired one would stay usable forever.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
    }
    Ok(Arc::new(config))
}

/// Verifies client certificates against the trust store.
#[derive(Debug)]
struct ClientVerifier {
    trusted: TrustedCertificates,
    /// `None` if the trust store has no CA certificate.
    chains: Option<Arc<dyn ClientCertVerifier>>,
    subjects: Vec<DistinguishedName>,
    /// Whether a client without a certificate is rejected.
    is_required: bool,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let by_chain = || {
            self.chains
                .as_ref()
                .ok_or(CertificateError::UnknownIssuer)?
                .verify_client_cert(certificate, intermediates, now)
                .map(drop)
        };
        self.trusted.verify(certificate, now, by_chain).map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> SignatureResult {
        trust::verify_tls12(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> SignatureResult {
        trust::verify_tls13(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        trust::algorithms().supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaced_file_with_the_same_mtime_is_detected() {
        let dir = tempfile::tempdir().expect("a directory");
        let [old, new] = ["old", "new"].map(|name| dir.path().join(name));
        for path in [&old, &new] {
            std::fs::File::create(path)
                .and_then(|file| file.set_modified(std::time::UNIX_EPOCH))
                .expect("creates");
        }
        let settings =
            Settings::from([(TRUSTSTORE_LOCATION.to_owned(), old.display().to_string())]);
        let before = file_stamps(&settings);
        std::fs::rename(&new, &old).expect("is replaced");
        assert_ne!(file_stamps(&settings), before);
    }

    #[test]
    fn client_auth_disables_session_resumption() {
        let pem = |name: &str| format!("{}/tests/tls/{name}.pem", env!("CARGO_MANIFEST_DIR"));
        let own = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(
            &own,
            ["localhost-key", "localhost"]
                .map(|name| std::fs::read(pem(name)).expect("reads"))
                .concat(),
        )
        .expect("writes");
        for (client_auth, resumes) in [("none", true), ("requested", false), ("required", false)] {
            let settings = [
                (CLIENT_AUTH, client_auth.to_owned()),
                (TRUSTSTORE_LOCATION, pem("ca")),
                (KEYSTORE_LOCATION, own.path().display().to_string()),
            ];
            let config =
                server_config(&settings.map(|(key, value)| (key.to_owned(), value)).into())
                    .expect("creates");
            assert_eq!(
                config.session_storage.can_cache() || config.ticketer.enabled(),
                resumes,
                "{client_auth}"
            );
        }
    }
}
