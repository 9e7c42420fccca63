//! Names the signature and key algorithms that klog cannot use.

use std::sync::Arc;

use der::Decode as _;
use der::asn1::AnyRef;
use tokio_rustls::rustls::pki_types::SignatureVerificationAlgorithm;
use tokio_rustls::rustls::{CertificateError, Error, OtherError};
use x509_parser::der_parser::oid::Oid;
use x509_parser::objects::{oid_registry, oid2sn};
use x509_parser::prelude::{FromDer as _, X509Certificate};
use x509_parser::public_key::PublicKey;

const RSA_BITS: std::ops::RangeInclusive<usize> = 2048..=8192;
/// The algorithm of all EC keys. Its parameter is the curve.
const EC_KEY: &str = "1.2.840.10045.2.1";
/// The names that x509-parser lacks, or that few users would recognize.
const NAMES: &[(&str, &str)] = &[
    ("1.2.840.10040.4.1", "DSA"),
    ("1.2.840.10045.3.1.7", "P-256"),
    ("1.2.840.10045.4.1", "ecdsa-with-SHA1"),
    ("1.2.840.113549.1.1.1", "RSA"),
    ("1.2.840.113549.1.1.10", "RSA-PSS"),
    ("1.3.36.3.3.2.8.1.1.7", "brainpoolP256r1"),
    ("1.3.36.3.3.2.8.1.1.11", "brainpoolP384r1"),
    ("1.3.36.3.3.2.8.1.1.13", "brainpoolP512r1"),
    ("1.3.101.112", "Ed25519"),
    ("1.3.101.113", "Ed448"),
    ("1.3.132.0.10", "secp256k1"),
    ("1.3.132.0.33", "P-224"),
    ("1.3.132.0.34", "P-384"),
    ("1.3.132.0.35", "P-521"),
    ("2.16.840.1.101.3.4.3.2", "dsa-with-SHA256"),
];

/// An algorithm in the peer's certificate chain that klog cannot verify.
#[derive(Clone, Debug, thiserror::Error)]
pub enum UnsupportedAlgorithm {
    #[error(
        "it is signed with {0}, which klog does not support; reissue it with SHA-256 or SHA-384 \
         by a CA with an RSA, P-256 or P-384 key"
    )]
    Signature(String),
    #[error(
        "its chain has a key of type {0}, which klog does not support; use RSA (2048 bits or \
         more), P-256, P-384 or Ed25519 keys"
    )]
    Key(String),
}

impl UnsupportedAlgorithm {
    /// Returns the algorithm that caused `error`, if one did.
    pub fn of_error(error: &Error) -> Option<UnsupportedAlgorithm> {
        match error {
            Error::InvalidCertificate(CertificateError::UnsupportedSignatureAlgorithmContext {
                signature_algorithm_id,
                ..
            }) => Some(UnsupportedAlgorithm::Signature(name(signature_algorithm_id))),
            Error::InvalidCertificate(
                CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext {
                    public_key_algorithm_id,
                    ..
                },
            ) => Some(UnsupportedAlgorithm::Key(name(public_key_algorithm_id))),
            Error::InvalidCertificate(CertificateError::Other(other)) => {
                other.0.downcast_ref().cloned()
            }
            _ => None,
        }
    }

    /// Returns the algorithm of a certificate's signature, unless it is one of `supported`.
    pub(super) fn of_signature(
        certificate: &X509Certificate<'_>,
        der: &[u8],
        supported: &[&dyn SignatureVerificationAlgorithm],
    ) -> Option<UnsupportedAlgorithm> {
        let id = field(der, 1)?;
        let is_supported = supported.iter().any(|it| it.signature_alg_id().as_ref() == id);
        let name = oid_name(&certificate.signature_algorithm.algorithm);
        (!is_supported).then_some(UnsupportedAlgorithm::Signature(name))
    }

    /// Returns the type of a certificate's key, unless one of `supported` can use it.
    pub(super) fn of_key(
        certificate: &X509Certificate<'_>,
        supported: &[&dyn SignatureVerificationAlgorithm],
    ) -> Option<UnsupportedAlgorithm> {
        let id = key_algorithm(certificate)?;
        let is_supported = supported.iter().any(|it| it.public_key_alg_id().as_ref() == id)
            && rsa_bits(certificate).is_none_or(|bits| RSA_BITS.contains(&bits));
        (!is_supported).then(|| UnsupportedAlgorithm::Key(key_type(certificate)))
    }
}

impl From<UnsupportedAlgorithm> for Error {
    fn from(algorithm: UnsupportedAlgorithm) -> Error {
        CertificateError::Other(OtherError(Arc::new(algorithm))).into()
    }
}

/// Returns the type of a certificate's key, such as `P-521` or `RSA-1024`.
pub(super) fn key_type(certificate: &X509Certificate<'_>) -> String {
    let name = name(key_algorithm(certificate).unwrap_or_default());
    match rsa_bits(certificate) {
        Some(bits) => format!("{name}-{bits}"),
        None => name,
    }
}

/// Returns the content of the AlgorithmIdentifier of a certificate's key.
pub(super) fn key_algorithm<'a>(certificate: &X509Certificate<'a>) -> Option<&'a [u8]> {
    field(certificate.tbs_certificate.subject_pki.raw, 0)
}

/// Returns the content of one field of a DER sequence.
fn field(sequence: &[u8], index: usize) -> Option<&[u8]> {
    let fields = Vec::<AnyRef<'_>>::from_der(sequence).ok()?;
    Some(fields.get(index)?.value())
}

fn rsa_bits(certificate: &X509Certificate<'_>) -> Option<usize> {
    let Ok(PublicKey::RSA(key)) = certificate.public_key().parsed() else { return None };
    Some(8 * key.modulus.iter().skip_while(|byte| **byte == 0).count())
}

/// Names an algorithm, given the content of its AlgorithmIdentifier.
fn name(id: &[u8]) -> String {
    let Ok((parameters, oid)) = Oid::from_der(id) else { return "an unknown one".to_owned() };
    match Oid::from_der(parameters) {
        Ok((_, curve)) if oid.to_id_string() == EC_KEY => oid_name(&curve),
        Ok(_) | Err(_) => oid_name(&oid),
    }
}

fn oid_name(oid: &Oid<'_>) -> String {
    let number = oid.to_id_string();
    let listed = NAMES.iter().find(|(known, _)| *known == number).map(|(_, name)| *name);
    let name = listed.or_else(|| oid2sn(oid, oid_registry()).ok());
    name.map_or_else(|| format!("OID {number}"), str::to_owned)
}
