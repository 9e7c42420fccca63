//! The error type of `records` and `tools`.

use std::error::Error;
use std::fmt;

use crate::client::ClientError;

/// A failed operation.
#[derive(Debug)]
pub struct ToolError {
    /// The cause, for callers that handle causes differently.
    pub kind: ToolErrorKind,
    /// What failed and why.
    pub message: String,
    /// A suggested fix.
    pub hint: Option<String>,
}

/// The cause of a [`ToolError`].
#[derive(Debug)]
pub enum ToolErrorKind {
    /// An argument or an input file is invalid.
    InvalidInput,
    /// A request failed.
    Client(Box<ClientError>),
    /// A record was not delivered, and the producer has stopped retrying.
    Delivery(Box<ClientError>),
    /// A size does not fit its field in the output format.
    FormatTooNarrow,
    /// A requested broker is not alive.
    UnknownBroker,
    /// The replication factor exceeds the number of eligible brokers.
    TooFewBrokers,
    /// A reassignment or an election has not completed.
    NotDone,
    /// A source topic was deleted during the run.
    SourceDeleted,
    /// The source lost records that were already copied.
    SourceTruncated,
    /// The source deleted records before they were copied.
    SourceGap,
    /// A target topic was deleted during the run.
    TargetDeleted,
    /// The target lost records that it had acknowledged.
    TargetTruncated,
    /// A target topic exists but is missing from the metadata.
    TopicHidden,
    /// Other mirrors copy the target topic back to the source.
    MirrorLoop,
    /// Copying would overwrite a schema in the target's registry.
    SchemaConflict,
    /// The target would delete records that the source keeps, or replace their timestamps.
    LossyTarget,
    /// A record is older than the retention of the topic that it would be written to.
    RecordExpired,
    /// Records did not become readable in time, as behind an open transaction.
    Unreadable,
    /// A file cannot be read or written.
    UnreadableFile,
    /// The change would break a service that keeps its state in the topic.
    StateTopic,
    /// An offset is past the end of the log.
    OffsetPastEnd,
    /// A named group does not exist.
    UnknownGroup,
    /// No selected topic can be mirrored any more.
    NoTopicsLeft,
    /// The producer rejected a record before sending it.
    RecordRejected,
    /// The checkpoint group belongs to another application.
    GroupInUse,
    /// The group has members.
    GroupActive,
    /// An offset reset selects no partition.
    NothingToReset,
    /// The group does not support offset commits.
    UnsupportedGroupType,
    /// An offset precedes all retained offset syncs and cannot be translated.
    OffsetTooOld,
    /// A dead letter has no usable target or no original, or the record of earlier redrives does
    /// not fit the topic.
    CannotRedrive,
    /// The caller's filter failed on a record. The text is the caller's error code.
    FilterFailed(&'static str),
    /// The groups, keys or periods of a result exceed their limit.
    LimitExceeded,
    /// The schema of a record is invalid, or cannot be fetched.
    Undecodable,
    /// A key would go to another partition than its earlier records.
    WrongPartition,
    /// Another run with the same transactional id has taken over.
    Superseded,
    /// A file of a backup is missing or has changed.
    DamagedBackup,
    /// Another process is writing to the backup.
    BackupInUse,
    /// A backup belongs to another cluster.
    OtherCluster,
    /// A topic has records that a restore has not written.
    TargetNotEmpty,
    /// The caller cancelled the operation.
    Cancelled,
}

impl ToolError {
    pub(crate) fn new(kind: ToolErrorKind, message: impl Into<String>) -> ToolError {
        ToolError { kind, message: message.into(), hint: None }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> ToolError {
        ToolError::new(ToolErrorKind::InvalidInput, message)
    }

    /// Sets the suggested fix.
    pub fn hint(self, hint: impl Into<String>) -> ToolError {
        ToolError { hint: Some(hint.into()), ..self }
    }

    /// Prefixes the message with `context`.
    pub fn context(self, context: impl fmt::Display) -> ToolError {
        ToolError { message: format!("{context}: {}", self.message), ..self }
    }

    /// Returns the error of the failed request, if the kind is [`ToolErrorKind::Client`].
    pub fn client_error(&self) -> Option<&ClientError> {
        if let ToolErrorKind::Client(error) = &self.kind { Some(error) } else { None }
    }

    /// Returns the error of the failed request or delivery, if there is one.
    pub fn client_cause(&self) -> Option<&ClientError> {
        let (ToolErrorKind::Client(cause) | ToolErrorKind::Delivery(cause)) = &self.kind else {
            return None;
        };
        Some(cause)
    }

    pub(crate) fn is_retriable(&self) -> bool {
        self.client_error().is_some_and(ClientError::is_retriable)
    }
}

impl From<ClientError> for ToolError {
    fn from(error: ClientError) -> ToolError {
        let message = error.to_string();
        ToolError::new(ToolErrorKind::Client(Box::new(error)), message)
    }
}

/// The alternate form, `{:#}`, appends the underlying causes.
impl fmt::Display for ToolError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        if f.alternate() {
            let first = self.client_error().and_then(Error::source);
            for cause in std::iter::successors(first, |&cause| cause.source()) {
                write!(f, ": {cause}")?;
            }
        }
        Ok(())
    }
}

impl Error for ToolError {}

/// Applies [`ToolError::context`] to the error of a `Result`.
pub(crate) trait Context<T>: Sized {
    fn with_context(self, context: impl FnOnce() -> String) -> Result<T, ToolError>;

    fn context(self, context: &str) -> Result<T, ToolError> {
        self.with_context(|| context.to_owned())
    }
}

impl<T, E: Into<ToolError>> Context<T> for Result<T, E> {
    fn with_context(self, context: impl FnOnce() -> String) -> Result<T, ToolError> {
        self.map_err(|error| error.into().context(context()))
    }
}
