//! How a client and a broker come to trust each other: what is set about it, and TLS made of that. Logging in is `login.rs`'s.
//! Must never know what is said over the connection.

use std::io;
use std::sync::Arc;

use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{CertificateError, ClientConfig as TlsConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use crate::access::{Password, SaslMechanism, subject_of};
use crate::config::text;

/// Java's programs have their certificates in JKS or PKCS #12.
const NOT_PEM: &str = "it is not in PEM, which `keytool -list -rfc -keystore FILE` writes of a trust store, \
                       `openssl pkcs12 -nodes -in FILE` of a key store (one in JKS after `keytool -importkeystore`), \
                       and `openssl x509 -inform der -in FILE` of a certificate";

/// What is set about security, by Kafka's names and librdkafka's.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SecurityConfig {
    /// `security.protocol`: whether the broker wants TLS.
    pub tls: bool,
    /// `security.protocol`: whether the broker wants a login.
    pub login: bool,
    /// `sasl.mechanism`.
    pub mechanism: Option<SaslMechanism>,
    /// `sasl.username`, or what `sasl.jaas.config` says.
    pub username: String,
    /// `sasl.password`, or what `sasl.jaas.config` says.
    pub password: Password,
    /// `ssl.ca.location`, `ssl.truststore.location`: a PEM file with those who may vouch for brokers, or brokers' own certificates. Without it those whom the system trusts.
    pub authorities: Option<String>,
    /// `ssl.certificate.location`, `ssl.keystore.location`: a PEM file with the client's own certificate.
    pub certificate: Option<String>,
    /// `ssl.key.location`: a PEM file with its key, where that is another.
    pub key: Option<String>,
    /// `ssl.endpoint.identification.algorithm` is not `https`: a broker's certificate may be for another name.
    pub any_name: bool,
}

impl SecurityConfig {
    /// Fails, with the file's name, where TLS is wanted and a file for it cannot be used. A client reads them for each connection, and
    /// would take every broker for one that cannot be reached.
    pub fn check_files(&self) -> io::Result<()> {
        if !self.tls {
            return Ok(());
        }
        self.authorities.as_deref().map(|file| authorities(Some(file))).transpose()?;
        self.own_certificate().map(drop)
    }

    fn own_certificate(&self) -> io::Result<Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>> {
        self.certificate.as_ref().map(|file| certificate_and_key(file, self.key.as_ref().unwrap_or(file))).transpose()
    }

    /// `security.protocol`.
    pub(super) fn set_protocol(&mut self, name: &str) -> Option<()> {
        (self.login, self.tls) = match name.to_ascii_uppercase().as_str() {
            "PLAINTEXT" => (false, false),
            "SSL" => (false, true),
            "SASL_PLAINTEXT" => (true, false),
            "SASL_SSL" => (true, true),
            _ => return None,
        };
        Some(())
    }

    /// `sasl.jaas.config`: `org.apache.kafka.….ScramLoginModule required username="…" password="…";`
    pub(super) fn set_jaas(&mut self, text: &str) -> Option<()> {
        self.username = option(text, "username")?;
        self.password = Password::new(option(text, "password")?);
        if text.contains("PlainLoginModule") && self.mechanism.is_none() {
            self.mechanism = Some(SaslMechanism::Plain);
        }
        Some(())
    }
}

/// An option of a login module, as Kafka's `JaasConfig` reads it: the last of that name that stands neither in quotes nor in a comment.
fn option(mut text: &str, name: &str) -> Option<String> {
    let mut found = None;
    while let Some((before, rest)) = text.split_once('=') {
        let comment = [("/*", "*/"), ("//", "\n")].into_iter().filter_map(|(begin, end)| Some((before.find(begin)?, end))).min();
        if let Some((at, end)) = comment {
            text = text[at + 2..].split_once(end).map_or("", |(_, rest)| rest);
            continue;
        }
        let (value, rest) = option_value(rest.trim_start())?;
        if before.split_whitespace().next_back() == Some(name) {
            found = Some(value);
        }
        text = rest;
    }
    found
}

/// The value with which `text` begins, with or without quotes, and what follows it.
fn option_value(text: &str) -> Option<(String, &str)> {
    let mut letters = text.chars();
    let Some(quote) = letters.next().filter(|quote| matches!(quote, '"' | '\'')) else {
        let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        return Some((word.trim_end_matches(';').to_owned(), rest));
    };
    let mut value = String::new();
    loop {
        match letters.next()? {
            '\\' => value.push(match letters.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                other => other,
            }),
            letter if letter == quote => return Some((value, letters.as_str())),
            letter => value.push(letter),
        }
    }
}

pub(crate) fn bad(error: impl std::fmt::Display, place: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, format!("{place}: {error}"))
}

/// What a file says that is to be in PEM.
fn pem(file: &str) -> io::Result<Vec<u8>> {
    let bytes = std::fs::read(file).map_err(|error| bad(error, file))?;
    match text::decode(&bytes) {
        Ok(text) => Ok(text.into_bytes()),
        // What stands around the blocks may be in any encoding (RFC 7468, section 2).
        Err(_) if memchr::memmem::find(&bytes, b"-BEGIN ").is_some() => Ok(bytes),
        Err(_) => Err(bad(NOT_PEM, file)),
    }
}

fn certificates(file: &str) -> io::Result<Vec<CertificateDer<'static>>> {
    let all = CertificateDer::pem_slice_iter(&pem(file)?).collect::<Result<Vec<_>, _>>().map_err(|error| bad(error, file))?;
    if all.is_empty() { Err(bad("there is no certificate in PEM in it", file)) } else { Ok(all) }
}

pub(crate) fn authorities(file: Option<&str>) -> io::Result<RootCertStore> {
    let mut trusted = RootCertStore::empty();
    match file {
        Some(file) => {
            for certificate in certificates(file)? {
                trusted.add(certificate).map_err(|error| bad(error, file))?;
            }
        }
        None => _ = trusted.add_parsable_certificates(rustls_native_certs::load_native_certs().certs),
    }
    match trusted.is_empty() {
        true => Err(bad("the system trusts nobody", "ssl.ca.location names a file with authorities")),
        false => Ok(trusted),
    }
}

/// The one that a C compiler alone can build. It is marked as old for want of key exchanges that quantum computers cannot break, which no
/// broker asks for.
#[allow(deprecated)]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

fn tls_config(config: &SecurityConfig) -> io::Result<TlsConfig> {
    let trusted = Arc::new(authorities(config.authorities.as_deref())?);
    let provider = provider();
    let builder = TlsConfig::builder_with_provider(Arc::clone(&provider)).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| bad(error, "TLS"))?;
    let authorities = WebPkiServerVerifier::builder_with_provider(trusted, provider).build().map_err(|error| bad(error, "TLS"))?;
    let itself = config.authorities.as_deref().map(certificates).transpose()?.unwrap_or_default();
    let trust = Trust { authorities, itself, any_name: config.any_name };
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(trust));
    let (Some(file), Some((certificates, key))) = (&config.certificate, config.own_certificate()?) else {
        return Ok(builder.with_no_client_auth());
    };
    builder.with_client_auth_cert(certificates, key).map_err(|error| bad(error, file))
}

/// One's own certificate, with those that vouch for it, and the key to it.
pub(crate) fn certificate_and_key(file: &str, key_file: &str) -> io::Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)> {
    let key = PrivateKeyDer::from_pem_slice(&pem(key_file)?);
    let key = key.map_err(|error| bad(format!("no key in PEM that is not encrypted ({error})"), key_file))?;
    Ok((certificates(file)?, key))
}

/// Speaks TLS with a broker from here on. `address` is its `host:port`.
pub(super) async fn secure(stream: TcpStream, address: &str, config: &SecurityConfig) -> io::Result<TlsStream<TcpStream>> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
    let name = ServerName::try_from(host).map_err(|error| bad(error, address))?;
    TlsConnector::from(Arc::new(tls_config(config)?)).connect(name, stream).await
}

/// Whether a broker is who it should be.
#[derive(Debug)]
struct Trust {
    authorities: Arc<WebPkiServerVerifier>,
    /// Certificates that are trusted when a broker shows them itself: one that is self-signed says of itself that it is an authority's.
    itself: Vec<CertificateDer<'static>>,
    /// Only who vouches for the broker counts, not its name.
    any_name: bool,
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let mut verified = self.authorities.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now);
        // What it is for is looked at after its dates, so nothing but the name is left to be checked.
        let is_odd = matches!(&verified, Err(Error::InvalidCertificate(CertificateError::Other(_))));
        if is_odd && self.itself.iter().any(|known| known == end_entity) {
            let parsed = ParsedCertificate::try_from(end_entity)?;
            verified = verify_server_name(&parsed, server_name).map(|()| ServerCertVerified::assertion());
        }
        match verified {
            // The name is looked at last, so everything else is right.
            Err(Error::InvalidCertificate(CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }))
                if self.any_name =>
            {
                Ok(ServerCertVerified::assertion())
            }
            // As Java does, where the certificate names no host but in its subject.
            Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. }))
                if presented.is_empty() && is_common_name(end_entity, server_name) =>
            {
                Ok(ServerCertVerified::assertion())
            }
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.authorities.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.authorities.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.authorities.supported_verify_schemes()
    }
}

/// Whether a certificate's subject has the host's name as its common name.
fn is_common_name(certificate: &CertificateDer<'_>, host: &ServerName<'_>) -> bool {
    let (Some(subject), ServerName::DnsName(host)) = (subject_of(certificate), host) else { return false };
    // A comma that is part of a value has a backslash before it.
    let mut is_inside = false;
    let mut parts = subject.split(',').filter(|part| !std::mem::replace(&mut is_inside, part.ends_with('\\')));
    parts.find_map(|part| part.strip_prefix("CN=")).is_some_and(|name| name.eq_ignore_ascii_case(host.as_ref()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(jaas: &str, expected: Option<(&str, &str, Option<SaslMechanism>)>) {
        let mut config = SecurityConfig::default();
        let set = config.set_jaas(jaas).map(|()| (config.username.as_str(), config.password.reveal(), config.mechanism));
        assert_eq!(set, expected, "{jaas}");
    }

    #[test]
    fn login_modules() {
        let scram = "org.apache.kafka.common.security.scram.ScramLoginModule required";
        check(&format!("{scram} username=\"a\" password=\"b c\\\"d\";"), Some(("a", "b c\"d", None)));
        check(&format!("{scram} username='a' password=b;"), Some(("a", "b", None)));
        let plain = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"a\" password=\"b\";";
        check(plain, Some(("a", "b", Some(SaslMechanism::Plain))));
        check(&format!("{scram} username=\"a\";"), None);
        check(&format!("{scram} username=\"a\" password=\"b"), None);
    }

    #[test]
    fn a_self_signed_certificate_is_believed_for_its_own_name() {
        check_name("self-signed");
    }

    /// As `keytool` makes it unless told otherwise.
    #[test]
    fn a_certificate_may_have_its_name_in_the_subject_alone() {
        check_name("common-name");
    }

    /// A certificate that vouches for itself as localhost.
    fn check_name(certificate: &str) {
        let file = format!("{}/tests/tls/{certificate}.pem", env!("CARGO_MANIFEST_DIR"));
        let itself = certificates(&file).expect("is there");
        let trusted = Arc::new(authorities(Some(&file)).expect("is one"));
        for (host, any_name, is_believed) in [("localhost", false, true), ("other", false, false), ("other", true, true)] {
            let authorities = WebPkiServerVerifier::builder_with_provider(Arc::clone(&trusted), provider()).build().expect("is one");
            let trust = Trust { authorities, itself: itself.clone(), any_name };
            let name = ServerName::try_from(host).expect("a name");
            let verified = trust.verify_server_cert(&itself[0], &[], &name, &[], UnixTime::now());
            assert_eq!(verified.is_ok(), is_believed, "{host}: {verified:?}");
        }
    }
}
