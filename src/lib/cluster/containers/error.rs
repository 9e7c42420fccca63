//! The error type of reading the configuration of containers.

/// A Compose project or the configuration of a container is unreadable, invalid or unsupported.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct ContainerError {
    /// What is wrong, and where.
    pub message: String,
    /// What the user can do about it.
    pub hint: Option<String>,
}

impl ContainerError {
    pub(super) fn new(message: impl Into<String>) -> ContainerError {
        ContainerError { message: message.into(), hint: None }
    }

    pub(super) fn hint(self, hint: impl Into<String>) -> ContainerError {
        ContainerError { hint: Some(hint.into()), ..self }
    }
}
