//! Maps schema registry errors to failure codes and hints.

use klog::client::{CertificateProblem, ConnectFailure};
use klog::internal::registry::{GlueErrorKind, RegistryError};

use super::connection::{INSPECT_TLS, PROXY_DOWN};
use super::{Code, Failure};

const CHECK_URL: &str = "check the registry URL; -v shows where it is configured";

pub fn failure(error: &RegistryError, message: String) -> Failure {
    let failed = |code| Failure::failed(code, message);
    match error {
        RegistryError::Unreachable { cause, .. } => {
            failed(Code::RegistryUnreachable).hint(match cause {
                Some(ConnectFailure::Certificate(CertificateProblem::UnsupportedAlgorithm)) => {
                    "if only a CA's key or signature is unsupported, trust the registry's \
                     certificate itself: pass a copy with -X schema.registry.ssl.ca.location=FILE"
                }
                Some(ConnectFailure::Certificate(_)) => {
                    "the host name must match the certificate; set its CA with -X \
                     schema.registry.ssl.ca.location=FILE"
                }
                Some(ConnectFailure::ClientCertificateRejected | ConnectFailure::TlsAlert) => {
                    "the registry may require a client certificate: set -X \
                     schema.registry.ssl.keystore.location=FILE"
                }
                Some(ConnectFailure::Proxy) => PROXY_DOWN,
                _ => CHECK_URL,
            })
        }
        RegistryError::NoCredentials { cause, .. } => {
            failed(Code::RegistryUnauthorized).hint(match cause {
                Some(ConnectFailure::Certificate(_) | ConnectFailure::TrustStore) => {
                    "set the CA certificate of the token endpoint with -X \
                     schema.registry.https.ca.location=FILE"
                }
                Some(ConnectFailure::TlsAlert | ConnectFailure::Tls) => INSPECT_TLS,
                Some(ConnectFailure::Proxy) => PROXY_DOWN,
                _ => {
                    "check bearer.auth.issuer.endpoint.url, .client.id, .client.secret and .scope, \
                     or the inherited SASL credentials"
                }
            })
        }
        RegistryError::Glue { kind, .. } => match kind {
            GlueErrorKind::UnknownSchema => {
                failed(Code::UnknownSubject).hint("see 'klog schema list'")
            }
            GlueErrorKind::UnknownVersion => {
                failed(Code::UnknownVersion).hint("see 'klog schema list SUBJECT'")
            }
            GlueErrorKind::UnknownId => failed(Code::UnknownSchema),
            GlueErrorKind::Unauthenticated => failed(Code::RegistryUnauthorized)
                .hint("check the credentials with 'aws sts get-caller-identity'"),
            GlueErrorKind::Denied => failed(Code::RegistryForbidden).hint(
                "the IAM policy must allow glue:GetSchemaVersion, and for lists glue:ListSchemas \
                 and glue:ListSchemaVersions",
            ),
            GlueErrorKind::Unavailable => failed(Code::RegistryError).hint("try again later"),
            GlueErrorKind::Unsupported => {
                failed(Code::RegistryError).hint("manage its schemas with 'aws glue'")
            }
            GlueErrorKind::Other => failed(Code::RegistryError),
        },
        RegistryError::ReadOnly { .. } => failed(Code::ReadOnly).hint(super::READ_ONLY_HINT),
        RegistryError::Rejected { status: 401, .. } => failed(Code::RegistryUnauthorized).hint(
            "set KLOG_SCHEMA_REGISTRY_USER_INFO=USER:PASSWORD, or the property \
             basic.auth.user.info or bearer.auth.token",
        ),
        RegistryError::Rejected { code: 40301, .. } => {
            failed(Code::RegistryForbidden).hint("an administrator can allow it with 'klog acl'")
        }
        RegistryError::Rejected { status: 403, .. } => failed(Code::RegistryForbidden),
        RegistryError::Rejected { status: 409, .. } => failed(Code::IncompatibleSchema)
            .hint("change the schema, or the subject's level with 'klog schema compatibility'"),
        RegistryError::Rejected { code: 40401, .. } => {
            failed(Code::UnknownSubject).hint("see 'klog schema list'")
        }
        RegistryError::Rejected { code: 40402, .. } => {
            failed(Code::UnknownVersion).hint("see 'klog schema list SUBJECT'")
        }
        RegistryError::Rejected { code: 40403, .. } => failed(Code::UnknownSchema),
        RegistryError::Rejected { code: 42201, .. } | RegistryError::Schema(_) => {
            failed(Code::InvalidSchema)
        }
        RegistryError::Rejected { code: 300..=399 | 404, .. } | RegistryError::Malformed { .. } => {
            failed(Code::RegistryError).hint(CHECK_URL)
        }
        _ => failed(Code::RegistryError),
    }
}
