//! Describes TLS errors in words. rustls prints most of them as Rust values.

use std::{fmt, io};

use jiff::Timestamp;
use tokio_rustls::rustls::pki_types::UnixTime;
use tokio_rustls::rustls::{AlertDescription, CertificateError, Error};

use super::algorithms::UnsupportedAlgorithm;

/// A TLS error with a message for users. It has no `source`, which would be printed too.
#[derive(Debug, thiserror::Error)]
#[error("{}", describe(.0))]
pub struct TlsError(pub Error);

/// Replaces the message of a TLS error. Returns other errors unchanged.
pub fn explain(error: io::Error) -> io::Error {
    let tls: Option<&Error> = error.get_ref().and_then(|inner| inner.downcast_ref());
    match tls {
        Some(tls) => io::Error::new(error.kind(), TlsError(tls.clone())),
        None => error,
    }
}

fn describe(error: &Error) -> String {
    if let Some(algorithm) = UnsupportedAlgorithm::of_error(error) {
        return format!("cannot verify the peer's certificate: {algorithm}");
    }
    match error {
        Error::InvalidCertificate(error) => {
            format!("invalid peer certificate: {}", describe_certificate(error))
        }
        // The server does not send its certificate, so the algorithm is unknown.
        Error::AlertReceived(AlertDescription::HandshakeFailure) => {
            "the peer sent the TLS alert 'handshake failure': it needs a client certificate, has \
             no ECDHE cipher with GCM or ChaCha20, or has a certificate with an algorithm that \
             klog does not support, such as a P-521, Ed448 or DSA key or ecdsa-with-SHA512"
                .to_owned()
        }
        Error::AlertReceived(AlertDescription::DecryptError) => {
            "the peer sent the TLS alert 'decrypt error': it cannot verify this side's \
             certificate, perhaps because it is signed with ecdsa-with-SHA512 or by a P-521 key"
                .to_owned()
        }
        Error::AlertReceived(alert) => format!("the peer sent the TLS alert '{}'", words(alert)),
        Error::InvalidMessage(why) => {
            format!("the peer does not use TLS, or its message is corrupt: {}", words(why))
        }
        Error::PeerIncompatible(why) => format!("the peer's TLS is incompatible: {}", words(why)),
        Error::PeerMisbehaved(why) => format!("the peer violates TLS: {}", words(why)),
        Error::General(text) => format!("TLS failed: {text}"),
        error => format!("TLS failed: {}", words(error)),
    }
}

fn describe_certificate(error: &CertificateError) -> String {
    match error {
        CertificateError::NotValidForNameContext { expected, presented } => {
            // webpki formats a name like `DnsName("a")`.
            let bare = |name: &String| {
                let inner = name.strip_suffix(')').and_then(|name| name.split_once('('));
                inner.map_or(name.as_str(), |(_, inner)| inner.trim_matches('"')).to_owned()
            };
            let names: Vec<String> = presented.iter().map(bare).collect();
            let names = if names.is_empty() { "no host".to_owned() } else { names.join(", ") };
            format!("not valid for name '{}'; it names {names}", expected.to_str())
        }
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("the certificate expired at {}", date(*not_after))
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("the certificate is not valid before {}", date(*not_before))
        }
        CertificateError::InvalidPurpose => {
            "its keyUsage does not allow TLS; issue one with digitalSignature".to_owned()
        }
        CertificateError::InvalidPurposeContext { .. } => error.to_string(),
        CertificateError::Other(other) => words(&other.0),
        error => words(error),
    }
}

fn date(time: UnixTime) -> Timestamp {
    let seconds = i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX)
}

/// Spells the name of an enum variant as words: `UnknownCA` becomes `unknown ca`.
fn words(variant: &dyn fmt::Debug) -> String {
    let mut words = String::new();
    let mut is_in_word = false;
    for letter in format!("{variant:?}").chars().take_while(char::is_ascii_alphanumeric) {
        if letter.is_ascii_uppercase() && is_in_word {
            words.push(' ');
        }
        is_in_word = !letter.is_ascii_uppercase();
        words.push(letter.to_ascii_lowercase());
    }
    words
}
