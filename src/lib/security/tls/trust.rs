//! Decides whether a server's or client's certificate is trusted. Host names are checked elsewhere.
//!
//! rustls verifies chains. This file adds the rules of Java and OpenSSL that Kafka users rely on:
//!
//! - A certificate that is itself in the truststore is trusted.
//! - Only a CA certificate can sign others.
//! - X.509 v1 certificates are accepted. `openssl x509 -req` created those until OpenSSL 3.2.

use std::sync::Arc;
use std::time::Duration;

use tokio_rustls::rustls::client::danger::HandshakeSignatureValid;
use tokio_rustls::rustls::crypto::{self, CryptoProvider, WebPkiSupportedAlgorithms, ring};
use tokio_rustls::rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime};
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
};
use x509_parser::prelude::{FromDer as _, X509Certificate, X509Version};

use super::algorithms::{UnsupportedAlgorithm, key_algorithm};

/// Java rejects handshake messages over 32 KiB.
const SUBJECTS_BYTES_MAX: usize = 30_000;

/// The result of verifying that the peer holds its certificate's private key.
pub type SignatureResult = Result<HandshakeSignatureValid, Error>;

/// The certificates of a truststore.
#[derive(Debug)]
pub struct TrustedCertificates {
    /// The CA certificates, at which a chain may end. May be empty.
    pub authorities: Arc<RootCertStore>,
    /// All certificates, including the CAs.
    pub certificates: Vec<CertificateDer<'static>>,
}

/// Returns the ring provider, which needs only a C compiler to build. It is deprecated because it
/// lacks post-quantum key exchange, which no broker requires.
#[allow(deprecated)]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Returns the supported signature algorithms.
pub fn algorithms() -> WebPkiSupportedAlgorithms {
    provider().signature_verification_algorithms
}

impl TrustedCertificates {
    /// Returns `None` if no certificate can be parsed. Others are skipped, because system and Java
    /// truststores contain some very old ones.
    pub(super) fn new(
        mut certificates: Vec<CertificateDer<'static>>,
    ) -> Option<TrustedCertificates> {
        certificates.retain(|der| parsed(der).is_some());
        let mut authorities = RootCertStore::empty();
        authorities.add_parsable_certificates(
            certificates
                .iter()
                .filter(|der| parsed(der).is_some_and(|one| is_authority(&one)))
                .cloned(),
        );
        (!certificates.is_empty())
            .then(|| TrustedCertificates { authorities: Arc::new(authorities), certificates })
    }

    /// Returns the subjects, from which a client chooses its certificate. If they are too large,
    /// returns none, which allows any certificate.
    pub fn subjects(&self) -> Vec<DistinguishedName> {
        let all: Vec<DistinguishedName> =
            self.all().map(|one| one.subject().as_raw().to_vec().into()).collect();
        if all.iter().map(|name| 2 + name.as_ref().len()).sum::<usize>() <= SUBJECTS_BYTES_MAX {
            all
        } else {
            Vec::new()
        }
    }

    /// Returns whether any certificate in the chain, or any trusted issuer of one, has name
    /// constraints.
    pub(super) fn has_name_constraints(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
    ) -> bool {
        let Some(chain) = intermediates
            .iter()
            .chain([end_entity])
            .map(|der| parsed(der))
            .collect::<Option<Vec<_>>>()
        else {
            return true;
        };
        let is_issuer = |authority: &X509Certificate<'_>| {
            chain.iter().any(|one| one.issuer().as_raw() == authority.subject().as_raw())
        };
        chain.iter().any(is_constrained)
            || self.all().any(|authority| is_issuer(&authority) && is_constrained(&authority))
    }

    fn all(&self) -> impl Iterator<Item = X509Certificate<'_>> {
        self.certificates.iter().filter_map(|der| parsed(der))
    }

    /// Verifies that `end_entity` is trusted at `now`. `verify_chain` handles the certificates that
    /// need no special rule.
    pub fn verify(
        &self,
        end_entity: &CertificateDer<'_>,
        now: UnixTime,
        verify_chain: impl FnOnce() -> Result<(), Error>,
    ) -> Result<(), Error> {
        let Some(certificate) = parsed(end_entity) else { return verify_chain() };
        if !may_be_used_for_tls(&certificate) {
            return Err(CertificateError::InvalidPurpose.into());
        }
        if self.certificates.contains(end_entity) {
            return verify_dates(&certificate, now);
        }
        let is_v1 = certificate.version() == X509Version::V1 && certificate.extensions().is_empty();
        let result = if is_v1 { self.verify_v1(&certificate, now) } else { verify_chain() };

        // An algorithm that cannot be verified may look like a forgery.
        let Err(Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        )) = result
        else {
            return result;
        };
        let issuer = self.all().find(|it| it.subject().as_raw() == certificate.issuer().as_raw());
        let Some(issuer) = issuer else { return result };
        let supported = algorithms().all;
        UnsupportedAlgorithm::of_key(&issuer, supported)
            .or_else(|| UnsupportedAlgorithm::of_signature(&certificate, end_entity, supported))
            .map_or(result, |algorithm| Err(algorithm.into()))
    }

    /// A v1 certificate has no extensions to check. Only rustls can apply name constraints, so a CA
    /// that has them is not accepted here.
    fn verify_v1(&self, certificate: &X509Certificate<'_>, now: UnixTime) -> Result<(), Error> {
        let has_signed = |authority: X509Certificate<'_>| {
            let is_its_issuer = authority.subject().as_raw() == certificate.issuer().as_raw();
            let may_sign = is_authority(&authority) && !is_constrained(&authority);
            let message = certificate.tbs_certificate.as_ref();
            let signature = &certificate.signature_value.data;
            is_its_issuer
                && may_sign
                && verify_signature(&authority, algorithms().all, message, signature)
        };
        if self.all().any(has_signed) {
            verify_dates(certificate, now)
        } else {
            Err(CertificateError::UnknownIssuer.into())
        }
    }
}

/// Verifies a TLS 1.2 handshake signature.
pub fn verify_tls12(
    message: &[u8],
    end_entity: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> SignatureResult {
    let Some(certificate) = parse_v1(end_entity) else {
        return crypto::verify_tls12_signature(message, end_entity, signed, &algorithms())
            .map_err(|error| blame_key(end_entity, error));
    };
    let of_scheme = algorithms()
        .mapping
        .iter()
        .find(|(scheme, _)| *scheme == signed.scheme)
        .map_or(&[][..], |(_, algorithms)| algorithms);
    if verify_signature(&certificate, of_scheme, message, signed.signature()) {
        Ok(HandshakeSignatureValid::assertion())
    } else {
        Err(blame_key(end_entity, CertificateError::BadSignature.into()))
    }
}

/// Verifies a TLS 1.3 handshake signature.
pub fn verify_tls13(
    message: &[u8],
    end_entity: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> SignatureResult {
    let result = match parse_v1(end_entity) {
        Some(certificate) => crypto::verify_tls13_signature_with_raw_key(
            message,
            &certificate.public_key().raw.into(),
            signed,
            &algorithms(),
        ),
        None => crypto::verify_tls13_signature(message, end_entity, signed, &algorithms()),
    };
    result.map_err(|error| blame_key(end_entity, error))
}

/// Replaces the error of a handshake signature if the certificate's key is the reason.
fn blame_key(end_entity: &CertificateDer<'_>, error: Error) -> Error {
    let key = parsed(end_entity).and_then(|it| UnsupportedAlgorithm::of_key(&it, algorithms().all));
    key.map_or(error, Error::from)
}

pub(super) fn parsed(der: &[u8]) -> Option<X509Certificate<'_>> {
    X509Certificate::from_der(der)
        .ok()
        .filter(|(rest, _)| rest.is_empty())
        .map(|(_, certificate)| certificate)
}

fn parse_v1(der: &[u8]) -> Option<X509Certificate<'_>> {
    parsed(der).filter(|certificate| certificate.version() == X509Version::V1)
}

/// Follows OpenSSL's rule for `keyUsage`, which rustls does not read.
fn may_be_used_for_tls(certificate: &X509Certificate<'_>) -> bool {
    certificate.key_usage().is_ok_and(|usage| {
        usage.is_none_or(|usage| {
            let usage = usage.value;
            usage.digital_signature() || usage.key_encipherment() || usage.key_agreement()
        })
    })
}

/// Follows OpenSSL's rules. Without this check, a client whose own certificate is trusted could
/// issue one for any name.
fn is_authority(certificate: &X509Certificate<'_>) -> bool {
    match (certificate.basic_constraints(), certificate.key_usage()) {
        (Ok(Some(constraints)), Ok(usage)) => {
            constraints.value.ca && usage.is_none_or(|usage| usage.value.key_cert_sign())
        }
        (Ok(None), Ok(Some(usage))) => usage.value.key_cert_sign(),
        (Ok(None), Ok(None)) => {
            certificate.version() == X509Version::V1
                && certificate.subject().as_raw() == certificate.issuer().as_raw()
        }
        (Err(_), _) | (_, Err(_)) => false,
    }
}

fn is_constrained(authority: &X509Certificate<'_>) -> bool {
    !matches!(authority.name_constraints(), Ok(None))
}

fn verify_dates(certificate: &X509Certificate<'_>, time: UnixTime) -> Result<(), Error> {
    let validity = certificate.validity();
    let [not_before, not_after] = [validity.not_before, validity.not_after].map(|date| {
        UnixTime::since_unix_epoch(Duration::from_secs(
            u64::try_from(date.timestamp()).unwrap_or(0),
        ))
    });
    if time < not_before {
        return Err(CertificateError::NotValidYetContext { time, not_before }.into());
    }
    if time > not_after {
        Err(CertificateError::ExpiredContext { time, not_after }.into())
    } else {
        Ok(())
    }
}

/// Returns whether `signature` was made with the key of `signer`, using one of `algorithms`.
fn verify_signature(
    signer: &X509Certificate<'_>,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = signer.public_key();
    let kind = key_algorithm(signer);
    let mut of_kind =
        algorithms.iter().filter(|algorithm| Some(algorithm.public_key_alg_id().as_ref()) == kind);
    of_kind.any(|algorithm| {
        algorithm.verify_signature(&key.subject_public_key.data, message, signature).is_ok()
    })
}

#[cfg(test)]
mod tests {
    use tokio_rustls::rustls::pki_types::pem::PemObject as _;

    use super::*;

    fn certificate(name: &str) -> CertificateDer<'static> {
        CertificateDer::from_pem_file(format!(
            "{}/tests/tls/{name}.pem",
            env!("CARGO_MANIFEST_DIR")
        ))
        .expect("is there")
    }

    #[test]
    fn subjects_are_omitted_if_they_exceed_a_handshake_message() {
        let named = |count| {
            TrustedCertificates::new(vec![certificate("ca"); count])
                .expect("are some")
                .subjects()
                .len()
        };
        assert_eq!([3, 3000].map(named), [3, 0]);
    }

    #[test]
    fn name_constraints_of_an_intermediate_apply() {
        let trusted = TrustedCertificates::new(vec![certificate("self-signed")]).expect("is one");
        assert!(trusted.has_name_constraints(&certificate("beyond"), &[certificate("limited")]));
        assert!(!trusted.has_name_constraints(&certificate("old"), &[certificate("self-signed")]));
    }
}
