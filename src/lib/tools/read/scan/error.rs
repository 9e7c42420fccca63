//! The error of a scan.

use crate::client::ClientError;
use crate::registry::RegistryError;
use crate::tools::read::pipeline::{PipelineError, PipelineErrorKind};

/// Why a scan has stopped.
#[derive(Debug, thiserror::Error)]
pub enum ScanError {
    /// A request to a broker failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// A record cannot be decoded or evaluated.
    #[error(transparent)]
    Record(#[from] PipelineError),
    /// The search is invalid, has exceeded a limit, or was cancelled.
    #[error("{0}")]
    Invalid(String),
    /// Offsets no longer refer to the records that were requested.
    #[error("{0}")]
    Changed(String),
    /// A thread or a process of the scan failed.
    #[error("{0}")]
    Internal(String),
}

impl ScanError {
    /// Returns whether a new scan may succeed once the cluster or the registry has recovered.
    pub fn is_retriable(&self) -> bool {
        match self {
            ScanError::Client(
                ClientError::UnknownTopic { .. }
                | ClientError::UnknownPartition { .. }
                | ClientError::Login { .. }
                | ClientError::NoToken { .. },
            )
            | ScanError::Invalid(_)
            | ScanError::Changed(_)
            | ScanError::Internal(_) => false,
            ScanError::Client(error) => {
                error.is_retriable() || matches!(error, ClientError::Timeout { .. })
            }
            ScanError::Record(error) => matches!(
                error.kind,
                PipelineErrorKind::Registry(
                    RegistryError::Unreachable { .. }
                        | RegistryError::Rejected { status: 429 | 500.., .. }
                )
            ),
        }
    }
}
