//! The client side of TLS: the handshake, and verification of the server's certificate and host
//! name.

use std::io;
use std::sync::Arc;

use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::sign::SingleCertAndKey;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig as TlsConfig, DigitallySignedStruct, Error, OtherError,
    SignatureScheme,
};
use x509_parser::prelude::{GeneralName, X509Certificate};

use super::store::{KeyStore, TrustStore, invalid_input};
use super::trust::{self, SignatureResult, TrustedCertificates};
use crate::host::net::TcpStream;
use crate::types::split_host_port;

/// Which servers a TLS client trusts, and how it identifies itself.
#[derive(Clone, Debug, Default)]
pub struct TlsClientConfig {
    /// Trusted CA certificates or server certificates.
    pub trusted: TrustStore,
    /// The client certificate and key, for mutual TLS.
    pub own: KeyStore,
    /// Skips host name verification.
    pub any_name: bool,
    /// Accepts any server certificate. Insecure.
    pub any_certificate: bool,
}

impl TlsClientConfig {
    /// Checks that the truststore and the keystore can be loaded. The error names the file.
    pub fn check_files(&self) -> io::Result<()> {
        if self.trusted.source.is_some() {
            self.trusted.read()?;
        }
        self.own.read().map(drop)
    }
}

/// Performs the TLS handshake with the broker at `address` (`host:port`).
pub async fn connect_tls(
    stream: TcpStream,
    address: &str,
    config: &TlsClientConfig,
) -> io::Result<TlsStream<TcpStream>> {
    connect_tls_with(stream, address, config, trust::provider()).await
}

/// Like [`connect_tls`], but only with the cipher suites of `provider`.
pub async fn connect_tls_with(
    stream: TcpStream,
    address: &str,
    config: &TlsClientConfig,
    provider: Arc<CryptoProvider>,
) -> io::Result<TlsStream<TcpStream>> {
    let host = split_host_port(address).map_or(address, |(host, _)| host).to_owned();
    let name = ServerName::try_from(host).map_err(|error| invalid_input(error, address))?;
    let tls = tls_config(config, provider)?;
    TlsConnector::from(Arc::new(tls)).connect(name, stream).await
}

/// Loads the truststore and the keystore.
pub fn tls_config(
    config: &TlsClientConfig,
    provider: Arc<CryptoProvider>,
) -> io::Result<TlsConfig> {
    let builder = TlsConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder
        .map_err(|error| invalid_input(error, "TLS"))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(ServerVerifier::new(config)?));
    Ok(match config.own.read()? {
        Some(own) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own))),
        None => builder.with_no_client_auth(),
    })
}

/// Verifies the certificate of a broker or an HTTPS server.
#[derive(Debug)]
struct ServerVerifier {
    /// `None` accepts any certificate.
    trusted: Option<TrustedCertificates>,
    /// Skips host name verification.
    any_name: bool,
}

impl ServerVerifier {
    fn new(config: &TlsClientConfig) -> io::Result<ServerVerifier> {
        let trusted = if config.any_certificate { None } else { Some(config.trusted.read()?) };
        Ok(ServerVerifier { trusted, any_name: config.any_name })
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(trusted) = &self.trusted else { return Ok(ServerCertVerified::assertion()) };
        trusted.verify(end_entity, now, || {
            let parsed = ParsedCertificate::try_from(end_entity)?;
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &trusted.authorities,
                intermediates,
                now,
                trust::algorithms().all,
            )
            .map_err(|error| CaUsedAsEndEntity::tag(error, end_entity))
        })?;
        if !self.any_name {
            verify_name(end_entity, host, || {
                !trusted.has_name_constraints(end_entity, intermediates)
            })?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        end_entity: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> SignatureResult {
        trust::verify_tls12(message, end_entity, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        end_entity: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> SignatureResult {
        trust::verify_tls13(message, end_entity, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        trust::algorithms().supported_schemes()
    }
}

/// Replaces webpki's error for a server that presents a CA certificate, whose type rustls hides.
#[derive(Debug, thiserror::Error)]
#[error("a CA certificate is used as a server's")]
pub struct CaUsedAsEndEntity;

impl CaUsedAsEndEntity {
    fn tag(error: Error, end_entity: &CertificateDer<'_>) -> Error {
        match error {
            // webpki checks the basic constraints before it looks for an issuer, so this is the
            // error that a CA certificate gets.
            Error::InvalidCertificate(CertificateError::Other(_))
                if trust::parsed(end_entity).is_some_and(|parsed| parsed.is_ca()) =>
            {
                CertificateError::Other(OtherError(Arc::new(CaUsedAsEndEntity))).into()
            }
            error => error,
        }
    }
}

/// Verifies the host name. As in Java, the subject's common name is used if no alternative name
/// applies (RFC 6125, section 6.4.4).
///
/// The common name never matches an IP address. It also requires `allows_common_name`, because
/// rustls applies a CA's name constraints only to the alternative names.
fn verify_name(
    end_entity: &CertificateDer<'_>,
    host: &ServerName<'_>,
    allows_common_name: impl Fn() -> bool,
) -> Result<(), Error> {
    let is_no_host = |name: &GeneralName<'_>| {
        matches!(name, GeneralName::IPAddress(_) | GeneralName::URI(_) | GeneralName::RFC822Name(_))
    };
    let names_no_host =
        |certificate: &X509Certificate<'_>| match certificate.subject_alternative_name() {
            Ok(Some(names)) => {
                matches!(host, ServerName::DnsName(_))
                    && names.value.general_names.iter().all(is_no_host)
            }
            Ok(None) => true,
            Err(_) => false,
        };
    let Some(certificate) = trust::parsed(end_entity).filter(names_no_host) else {
        return verify_server_name(&ParsedCertificate::try_from(end_entity)?, host);
    };

    let presented = match certificate.subject().iter_common_name().last() {
        Some(name) if allows_common_name() => str::from_utf8(name.as_slice()).ok(),
        Some(_) | None => None,
    };
    match (presented, host) {
        (Some(name), ServerName::DnsName(host)) if matches_host(name, host.as_ref()) => Ok(()),
        _ => {
            let presented =
                presented.map(|name| format!("CN={}", name.escape_debug())).into_iter().collect();
            Err(CertificateError::NotValidForNameContext { expected: host.to_owned(), presented }
                .into())
        }
    }
}

/// A wildcard matches only the first label, and at least two labels must follow it.
fn matches_host(name: &str, host: &str) -> bool {
    match name.strip_prefix("*.").filter(|domain| domain.contains('.')) {
        Some(domain) => {
            host.split_once('.').is_some_and(|(_, of_host)| of_host.eq_ignore_ascii_case(domain))
        }
        None => name.eq_ignore_ascii_case(host),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use tokio_rustls::rustls::pki_types::pem::PemObject as _;

    use super::super::store::StoreSource;
    use super::*;

    pub(crate) fn file(name: &str) -> String {
        format!("{}/tests/tls/{name}.pem", env!("CARGO_MANIFEST_DIR"))
    }

    pub(crate) fn verify(
        trusted: &str,
        certificate: &CertificateDer<'_>,
        host: &str,
    ) -> Result<ServerCertVerified, Error> {
        let store = TrustStore { source: Some(StoreSource::File(file(trusted))), password: None };
        let verifier = ServerVerifier::new(&TlsClientConfig {
            trusted: store,
            any_name: host == "-",
            ..<_>::default()
        })
        .expect("loads");
        let name =
            ServerName::try_from(if host == "-" { "anybody" } else { host }).expect("a name");
        verifier.verify_server_cert(certificate, &[], &name, &[], UnixTime::now())
    }

    #[test]
    fn server_certificates_are_verified_as_in_java() {
        const WRONG_NAME: &str = "not valid for name";
        const UNKNOWN_ISSUER: &str = "UnknownIssuer";
        // The truststore, the server's certificate, the host name (`-` skips that check), and the
        // expected error.
        for (trusted, end_entity, host, expected) in [
            ("ca", "localhost", "127.0.0.1", ""),
            ("ca", "broker", "localhost", WRONG_NAME),
            ("ca", "client", "-", "extended key usage"),
            ("localhost", "localhost", "localhost", ""),
            ("self-signed", "self-signed", "localhost", ""),
            ("self-signed", "self-signed", "other", WRONG_NAME),
            ("self-signed", "self-signed", "-", ""),
            // The default output of `keytool`.
            ("common-name", "common-name", "localhost", ""),
            ("common-name", "common-name", "other", WRONG_NAME),
            ("self-signed", "old", "localhost", ""),
            ("self-signed", "old", "127.0.0.1", WRONG_NAME),
            ("ca", "old", "-", UNKNOWN_ISSUER),
            ("self-signed", "old-wildcard", "a.EXAMPLE.org", ""),
            ("self-signed", "old-wildcard", "a.b.example.org", WRONG_NAME),
            ("self-signed", "old-wildcard", "example.org", WRONG_NAME),
            ("self-signed", "old-expired", "-", "certificate expired"),
            ("old-expired", "old-expired", "-", "certificate expired"),
            ("limited", "beyond", "-", ""),
            ("limited", "beyond", "localhost", WRONG_NAME),
            ("powerless", "beyond", "-", UNKNOWN_ISSUER),
            ("self-signed", "not-for-tls", "localhost", "InvalidPurpose"),
            ("not-for-tls", "not-for-tls", "localhost", "InvalidPurpose"),
            ("client", "forged", "-", UNKNOWN_ISSUER),
            ("old-wildcard", "old-forged", "-", UNKNOWN_ISSUER),
        ] {
            let verify = |der: &CertificateDer<'_>| verify(trusted, der, host);
            let der = CertificateDer::from_pem_file(file(end_entity)).expect("is there");
            let message = verify(&der).err().map(|error| error.to_string()).unwrap_or_default();
            assert!(
                message.contains(expected) && message.is_empty() == expected.is_empty(),
                "{trusted} {end_entity} {host}: {message}"
            );
            let mut changed = der.to_vec();
            *changed.last_mut().expect("has a signature") ^= 1;
            assert!(verify(&changed.into()).is_err(), "{trusted} {end_entity} {host}");
        }
    }
}
