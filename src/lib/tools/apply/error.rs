//! Why a plan, or one of its changes, has failed.

use std::fmt::Display;
use std::sync::Arc;

use super::kind::Kind;
use crate::client::{ClientError, ErrorCode};
use crate::registry::RegistryError;
use crate::registry::serdes::SerdeError;
use crate::tools::ToolError;

/// A failed plan or change. It can be cloned, because one request fails several changes.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct ApplyError {
    pub cause: Cause,
    /// What failed and why.
    pub message: String,
    /// A suggested fix, beyond any that follows from the cause.
    pub hint: Option<String>,
    /// The kind that was being compared with the cluster.
    pub kind: Option<Kind>,
}

/// The cause of an [`ApplyError`].
#[derive(Clone, Debug)]
pub enum Cause {
    /// A declaration is invalid.
    Invalid,
    /// No request can resolve the difference.
    Impossible,
    /// The user who runs the plan would lose access.
    LockedOut,
    /// A user has to be created, and has no password.
    NoPassword,
    /// An earlier change has failed.
    Skipped,
    /// The user lacks the operation `alter` on the cluster.
    MayNotAlterCluster,
    NoController,
    /// A request failed that set these topic configs.
    TopicRequest(Arc<ClientError>, Arc<[(String, String)]>),
    Tool(Arc<ToolError>),
    /// A schema file is invalid, or a request to the registry failed.
    Schema(Arc<SerdeError>),
}

impl ApplyError {
    pub(super) fn new(cause: Cause, message: impl Into<String>) -> ApplyError {
        ApplyError { cause, message: message.into(), hint: None, kind: None }
    }

    pub(super) fn invalid(message: impl Into<String>) -> ApplyError {
        ApplyError::new(Cause::Invalid, message)
    }

    pub(super) fn of_topic_request<'a>(
        error: ClientError,
        configs: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> ApplyError {
        let message = error.to_string();
        let configs = configs.map(|(name, value)| (name.to_owned(), value.to_owned()));
        ApplyError::new(Cause::TopicRequest(Arc::new(error), configs.collect()), message)
    }

    pub(super) fn hint(self, hint: impl Into<String>) -> ApplyError {
        ApplyError { hint: Some(hint.into()), ..self }
    }

    /// Returns the error of the request to a broker, if that is the cause.
    pub(super) fn client_error(&self) -> Option<&ClientError> {
        match &self.cause {
            Cause::TopicRequest(error, _) => Some(error.as_ref()),
            Cause::Tool(error) => error.client_error(),
            Cause::Invalid
            | Cause::Impossible
            | Cause::LockedOut
            | Cause::NoPassword
            | Cause::Skipped
            | Cause::MayNotAlterCluster
            | Cause::NoController
            | Cause::Schema(_) => None,
        }
    }

    /// Returns whether the brokers' ACLs do not allow the change.
    pub(super) fn is_denied(&self) -> bool {
        matches!(self.cause, Cause::MayNotAlterCluster)
            || matches!(
                self.client_error().and_then(ClientError::code),
                Some(
                    ErrorCode::TopicAuthorizationFailed
                        | ErrorCode::GroupAuthorizationFailed
                        | ErrorCode::ClusterAuthorizationFailed
                )
            )
    }

    /// Prefixes the message with `context`.
    pub fn context(self, context: impl Display) -> ApplyError {
        ApplyError { message: format!("{context}: {}", self.message), ..self }
    }
}

impl From<ToolError> for ApplyError {
    fn from(error: ToolError) -> ApplyError {
        let message = error.message.clone();
        ApplyError::new(Cause::Tool(Arc::new(error)), message)
    }
}

impl From<ClientError> for ApplyError {
    fn from(error: ClientError) -> ApplyError {
        ToolError::from(error).into()
    }
}

impl From<SerdeError> for ApplyError {
    fn from(error: SerdeError) -> ApplyError {
        let message = error.to_string();
        ApplyError::new(Cause::Schema(Arc::new(error)), message)
    }
}

impl From<RegistryError> for ApplyError {
    fn from(error: RegistryError) -> ApplyError {
        SerdeError::from(error).into()
    }
}

/// Says which change an error belongs to.
pub(super) fn failure(context: impl Display, error: impl Into<ApplyError>) -> ApplyError {
    error.into().context(context)
}
