//! The typed causes of connection and authentication failures, with which an application can
//! suggest a fix without parsing error messages.

use std::io;

use tokio_rustls::rustls::{self, AlertDescription, CertificateError};

use crate::net::socks::{ProxyError, ProxyFailure};
use crate::security::tls::{CaUsedAsEndEntity, TlsError, UnsupportedAlgorithm};

/// Why a connection failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectFailure {
    /// The DNS lookup timed out.
    DnsTimeout,
    /// The broker closed the connection. A listener that requires SASL does so without giving a
    /// reason.
    Closed,
    /// The server reset the connection.
    Reset,
    /// The broker closed the connection during the TLS handshake.
    TlsHandshakeClosed,
    /// The broker responded to a plaintext request with a TLS alert.
    UnexpectedTls,
    /// The client rejected the server's certificate.
    Certificate(CertificateProblem),
    /// The server requires a client certificate, or rejected the one that it got.
    ClientCertificateRejected,
    /// The server sent any other fatal TLS alert.
    TlsAlert,
    /// TLS failed for another reason, or the handshake timed out.
    Tls,
    /// The keystore or the truststore for brokers cannot be loaded.
    TlsFiles,
    /// The truststore for the OAuth token endpoint cannot be loaded.
    TrustStore,
    /// The SOCKS5 proxy cannot be reached or used.
    Proxy,
    /// The SOCKS5 proxy cannot reach the server.
    ProxyTarget,
    /// The address that `address.map` gives for the server cannot be reached.
    MappedAddress,
}

/// Why the client rejected a server's certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CertificateProblem {
    /// No trusted CA has signed it.
    UnknownIssuer,
    /// It is a CA certificate, as most self-signed ones are, and is not in the truststore.
    SelfSigned,
    /// It is not valid for the host name.
    WrongName,
    /// The validity period has ended.
    Expired,
    /// The validity period has not begun.
    NotYetValid,
    /// Its chain has a signature or a key that the client cannot verify.
    UnsupportedAlgorithm,
    /// Any other reason.
    Other,
}

/// Why authentication failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AuthFailure {
    /// The OAuth token endpoint rejected the client id, secret or scope.
    TokenEndpoint,
    /// The broker rejected the OAuth token.
    Token,
    /// The broker rejected the username or password.
    Credentials,
    /// The broker rejected the signed IAM request.
    AwsIam,
    /// Kerberos failed.
    Kerberos(KerberosFailure),
}

/// Why Kerberos authentication failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KerberosFailure {
    /// The system's GSSAPI library cannot be loaded.
    NoLibrary,
    /// The program is linked statically, so it cannot load any library.
    StaticBinary,
    /// The system's library takes neither a keytab nor the name of a ticket cache, as on macOS.
    OnlyDefaultCache,
    /// `krb5.conf` is invalid, or does not name the realm or its KDC.
    Realm,
    /// The ticket cache is absent, or belongs to another principal.
    NoTicket,
    /// The ticket has expired.
    Expired,
    /// The keytab has no key that the KDC accepts for the principal.
    Keytab,
    /// The keytab is absent, or cannot be opened.
    UnreadableKeytab,
    /// `sasl.kerberos.service.name` has a host or a realm.
    ServiceName,
    /// The KDC does not know the broker's service principal.
    UnknownService,
    /// The clocks of this machine and of the KDC differ too much.
    ClockSkew,
    /// The broker rejected the ticket. Kafka does not say why.
    Rejected,
    /// The broker offers only Kerberos, and the client has selected another mechanism.
    NotSelected,
    /// Any other reason.
    Other,
}

/// Why the client could not obtain its credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CredentialFailure {
    /// `sasl.password.command` failed.
    Command,
    /// No valid AWS credentials were found.
    Aws,
    /// No Kerberos KDC responds.
    Kdc,
    /// The OAuth token endpoint cannot be reached.
    Endpoint(ConnectFailure),
}

impl ConnectFailure {
    /// Classifies a socket or TLS error. The meaning of an unexpected EOF depends on the phase, so
    /// callers classify that.
    pub(crate) fn from_io(error: &io::Error) -> Option<ConnectFailure> {
        if let Some(error) = error.get_ref().and_then(|inner| inner.downcast_ref::<ProxyError>()) {
            return Some(match error.cause {
                ProxyFailure::Unusable => ConnectFailure::Proxy,
                ProxyFailure::TargetUnreachable => ConnectFailure::ProxyTarget,
            });
        }
        if error.kind() == io::ErrorKind::ConnectionReset {
            return Some(ConnectFailure::Reset);
        }
        let inner = error.get_ref()?;
        let explained = inner.downcast_ref::<TlsError>().map(|error| &error.0);
        match explained.or(inner.downcast_ref()) {
            Some(error) if UnsupportedAlgorithm::of_error(error).is_some() => {
                Some(ConnectFailure::Certificate(CertificateProblem::UnsupportedAlgorithm))
            }
            Some(rustls::Error::InvalidCertificate(error)) => {
                Some(ConnectFailure::Certificate(certificate_problem(error)))
            }
            Some(rustls::Error::AlertReceived(alert)) if rejects_certificate(*alert) => {
                Some(ConnectFailure::ClientCertificateRejected)
            }
            Some(rustls::Error::AlertReceived(_)) => Some(ConnectFailure::TlsAlert),
            Some(_) => Some(ConnectFailure::Tls),
            // The HTTP client wraps errors to name the proxy.
            None => ConnectFailure::from_io(inner.source()?.downcast_ref()?),
        }
    }
}

fn certificate_problem(error: &CertificateError) -> CertificateProblem {
    match error {
        CertificateError::UnknownIssuer => CertificateProblem::UnknownIssuer,
        CertificateError::Other(other) if other.0.is::<CaUsedAsEndEntity>() => {
            CertificateProblem::SelfSigned
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            CertificateProblem::WrongName
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            CertificateProblem::Expired
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            CertificateProblem::NotYetValid
        }
        _ => CertificateProblem::Other,
    }
}

fn rejects_certificate(alert: AlertDescription) -> bool {
    matches!(
        alert,
        AlertDescription::BadCertificate
            | AlertDescription::BadCertificateHashValue
            | AlertDescription::BadCertificateStatusResponse
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateRequired
            | AlertDescription::CertificateRevoked
            | AlertDescription::CertificateUnknown
            | AlertDescription::CertificateUnobtainable
            | AlertDescription::DecryptError
            | AlertDescription::UnknownCA
            | AlertDescription::UnsupportedCertificate
    )
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio_rustls::rustls::pki_types::CertificateDer;
    use tokio_rustls::rustls::pki_types::pem::PemObject as _;

    use super::*;
    use crate::client::fake::FakeBroker;
    use crate::client::{ClientConfig, ClientError, Connection, ErrorCode};
    use crate::protocol::api::ApiKey;
    use crate::security::tls::client::tests::{file, verify};

    #[tokio::test]
    async fn a_connection_error_has_its_cause() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("binds");
        let address = listener.local_addr().expect("is bound").to_string();
        let alert = |description: AlertDescription| vec![21, 3, 3, 0, 2, 2, u8::from(description)];
        for (tls, response, expected) in [
            (false, Vec::new(), Some(ConnectFailure::Closed)),
            (false, alert(AlertDescription::DecodeError), Some(ConnectFailure::UnexpectedTls)),
            (false, b"HTTP/1.1 400".to_vec(), None),
            (true, Vec::new(), Some(ConnectFailure::TlsHandshakeClosed)),
            (
                true,
                alert(AlertDescription::UnknownCA),
                Some(ConnectFailure::ClientCertificateRejected),
            ),
            (true, alert(AlertDescription::HandshakeFailure), Some(ConnectFailure::TlsAlert)),
        ] {
            let mut config = ClientConfig::default();
            config.security.tls = tls;
            config.security.any_certificate = true;
            let server = async {
                let (mut stream, _) = listener.accept().await.expect("accepts");
                stream.read_u8().await.expect("the client sends first");
                stream.write_all(&response).await.expect("writes");
                stream.shutdown().await.expect("shuts down");
                // Closing with unread data would reset the connection.
                stream
            };
            let (connected, _stream) = tokio::join!(Connection::open(&address, &config), server);
            let cause = match &connected {
                Err(ClientError::Connect { cause, .. }) => *cause,
                Err(ClientError::Disconnected { cause, .. }) => *cause,
                other => panic!("{other:?}"),
            };
            assert_eq!(cause, expected, "{connected:?}");
        }
    }

    #[tokio::test]
    async fn rejected_credentials_are_the_cause_of_the_error() {
        let broker = FakeBroker::start(|api, _| {
            Some(if api == ApiKey::SaslAuthenticate {
                ErrorCode::SaslAuthenticationFailed
            } else {
                ErrorCode::None
            })
        })
        .await;
        let client = broker.sasl_client();
        let address = &client.config().bootstrap_servers[0];
        let error = Connection::open(address, client.config()).await.expect_err("is rejected");
        assert!(
            matches!(error, ClientError::Login { cause: Some(AuthFailure::Credentials), .. }),
            "{error:?}"
        );
    }

    #[test]
    fn rejected_certificates_have_typed_causes() {
        for (trusted, presented, host, problem, message) in [
            ("ca", "old", "-", CertificateProblem::UnknownIssuer, "UnknownIssuer"),
            (
                "ca",
                "self-signed",
                "-",
                CertificateProblem::SelfSigned,
                "Other(OtherError(CaUsedAsEndEntity))",
            ),
            ("ca", "broker", "localhost", CertificateProblem::WrongName, "not valid for name"),
            ("self-signed", "old-expired", "-", CertificateProblem::Expired, "certificate expired"),
            ("ca", "client", "-", CertificateProblem::Other, "extended key usage"),
        ] {
            let certificate = CertificateDer::from_pem_file(file(presented)).expect("loads");
            let error =
                io::Error::other(verify(trusted, &certificate, host).expect_err("is rejected"));
            assert_eq!(
                ConnectFailure::from_io(&error),
                Some(ConnectFailure::Certificate(problem)),
                "{error}"
            );
            assert!(error.to_string().contains(message), "{error}");
        }
    }
}
