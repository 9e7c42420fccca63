//! The error of a registry call.

use crate::client::{ClientError, ConnectFailure, CredentialFailure};

/// Why a registry call failed.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RegistryError {
    /// No response arrived.
    #[error("cannot reach the schema registry at {url}: {reason}")]
    Unreachable {
        /// The registry.
        url: String,
        /// The network or TLS error.
        reason: String,
        /// The typed cause, if it is a known one.
        cause: Option<ConnectFailure>,
    },
    /// The token endpoint or the password command supplied no credentials.
    #[error("cannot authenticate to the schema registry at {url}: {reason}")]
    NoCredentials {
        /// The registry.
        url: String,
        /// Why there are no credentials.
        reason: String,
        /// The typed cause, if the token endpoint is unreachable for a known one.
        cause: Option<ConnectFailure>,
    },
    /// The registry responded with an error.
    #[error("{message} (schema registry error {code})")]
    Rejected {
        /// The HTTP status.
        status: u16,
        /// The `error_code`, such as 40401; the HTTP status if the response has none.
        code: u32,
        /// The registry's explanation.
        message: String,
    },
    /// The response is not one of the registry API.
    #[error("unexpected response from the schema registry at {url}: {reason}")]
    Malformed {
        /// The registry.
        url: String,
        /// Why the response is invalid.
        reason: String,
    },
    /// The request could change the registry, and the client is read-only.
    #[error("the schema registry at {url} was not changed, because the connection is read-only")]
    ReadOnly {
        /// The registry.
        url: String,
    },
    /// A schema cannot be parsed.
    #[error("{0}")]
    Schema(String),
    /// A call of AWS Glue Schema Registry failed.
    #[error("{message}")]
    Glue {
        /// The cause.
        kind: GlueErrorKind,
        /// Names the registry, and has Glue's explanation if there is one.
        message: String,
    },
}

/// The causes of [`RegistryError::Glue`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GlueErrorKind {
    /// No schema has this name.
    UnknownSchema,
    /// The schema has no usable version with this number.
    UnknownVersion,
    /// No version has this id.
    UnknownId,
    /// There are no credentials, or AWS has rejected them.
    Unauthenticated,
    /// An IAM policy does not allow the operation.
    Denied,
    /// Glue has throttled or failed the request, also when it was retried.
    Unavailable,
    /// klog only reads schemas from Glue.
    Unsupported,
    /// Any other cause.
    Other,
}

impl RegistryError {
    pub(super) fn unreachable(url: &str, error: &std::io::Error) -> RegistryError {
        RegistryError::Unreachable {
            url: url.to_owned(),
            reason: error.to_string(),
            cause: ConnectFailure::from_io(error),
        }
    }

    pub(super) fn no_credentials(url: &str, error: &ClientError) -> RegistryError {
        let cause = match error {
            ClientError::NoToken { cause: Some(CredentialFailure::Endpoint(cause)), .. } => {
                Some(*cause)
            }
            _ => None,
        };
        RegistryError::NoCredentials { url: url.to_owned(), reason: error.to_string(), cause }
    }

    /// Whether the subject, version, schema or config does not exist. A plain 404, as from a wrong
    /// URL, does not count.
    pub fn is_not_found(&self) -> bool {
        use GlueErrorKind::{UnknownId, UnknownSchema, UnknownVersion};
        matches!(
            self,
            RegistryError::Rejected { code: 40401..=40499, .. }
                | RegistryError::Glue { kind: UnknownSchema | UnknownVersion | UnknownId, .. }
        )
    }
}
