//! Errors and warnings as a page shows them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use axum::http::StatusCode;
use serde_json::{Value, json};

use super::lock;
use crate::client::ClientError;
use crate::registry::RegistryError;
use crate::tools::admin::required_acls::Resource;
use crate::tools::read::pipeline::PipelineErrorKind;
use crate::tools::read::scan::ScanError;
use crate::tools::{Reporter, ToolError, ToolErrorKind};

pub type Result<T> = std::result::Result<T, PageError>;

#[derive(Debug)]
pub struct PageError {
    pub status: StatusCode,
    pub title: &'static str,
    pub message: String,
    /// The type of resource on which the brokers denied a request.
    pub denied: Option<Resource>,
}

impl PageError {
    pub fn new(status: StatusCode, title: &'static str, message: impl ToString) -> PageError {
        PageError { status, title, message: message.to_string(), denied: None }
    }

    pub fn invalid(message: impl ToString) -> PageError {
        PageError::new(StatusCode::BAD_REQUEST, "Invalid request", message)
    }

    pub fn not_found(message: impl ToString) -> PageError {
        PageError::new(StatusCode::NOT_FOUND, "Not found", message)
    }

    pub fn unauthorized(message: impl ToString) -> PageError {
        PageError::new(StatusCode::UNAUTHORIZED, "Cannot sign in", message)
    }

    pub fn forbidden(message: impl ToString) -> PageError {
        PageError::new(StatusCode::FORBIDDEN, "Not allowed", message)
    }

    pub fn conflict(message: impl ToString) -> PageError {
        PageError::new(StatusCode::CONFLICT, "Conflict", message)
    }

    pub fn internal(message: impl ToString) -> PageError {
        PageError::new(StatusCode::INTERNAL_SERVER_ERROR, "Internal error", message)
    }

    /// An error after which the browser retries.
    pub fn unavailable(title: &'static str, message: impl ToString) -> PageError {
        PageError::new(StatusCode::SERVICE_UNAVAILABLE, title, message)
    }

    /// Fails if any item of a change has failed. `outcome` follows their number, as in
    /// "2 of 3 partitions were not reset".
    pub fn check_items<K, T>(
        results: &[(K, std::result::Result<T, ClientError>)],
        outcome: &str,
    ) -> Result<()> {
        let errors = Vec::from_iter(results.iter().filter_map(|(_, result)| result.as_ref().err()));
        let Some(error) = errors.first() else { return Ok(()) };
        let message = format!("{} of {} {outcome}: {error}", errors.len(), results.len());
        let denied = error.code().and_then(Resource::denied_by);
        Err(PageError { denied, ..PageError::conflict(message) })
    }

    /// Returns whether the same request may succeed once the cluster has recovered.
    pub fn is_temporary(&self) -> bool {
        self.status == StatusCode::SERVICE_UNAVAILABLE
    }

    /// Adds a line to the message.
    pub fn with_line(mut self, line: &str) -> PageError {
        self.message = format!("{}\n{line}", self.message);
        self
    }

    pub fn json(&self) -> Value {
        json!({
            "title": self.title,
            "error": self.message,
            "retry": self.is_temporary(),
        })
    }

    fn of_client(error: &ClientError, message: String) -> PageError {
        if let denied @ Some(_) = error.code().and_then(Resource::denied_by) {
            return PageError { denied, ..PageError::forbidden(message) };
        }
        match error {
            ClientError::UnknownTopic { .. } | ClientError::UnknownPartition { .. } => {
                PageError::not_found(message)
            }
            ClientError::Login { .. } | ClientError::NoToken { .. } => PageError::new(
                StatusCode::BAD_GATEWAY,
                "Cannot authenticate to the brokers",
                message,
            ),
            ClientError::NoBroker { tried } if !tried.is_empty() => {
                let attempts = BTreeSet::from_iter(
                    tried.iter().map(|attempt| format!("{}: {}", attempt.address, attempt.reason)),
                );
                PageError::unavailable(
                    "Cannot reach the brokers",
                    Vec::from_iter(attempts).join("\n"),
                )
            }
            ClientError::NoBroker { .. } | ClientError::Timeout { .. } => {
                PageError::unavailable("Cannot reach the brokers", message)
            }
            _ if error.is_retriable() => {
                PageError::unavailable("The cluster is unavailable", message)
            }
            _ => PageError::new(StatusCode::BAD_REQUEST, "The request failed", message),
        }
    }
}

impl From<ClientError> for PageError {
    fn from(error: ClientError) -> PageError {
        PageError::of_client(&error, error.to_string())
    }
}

impl From<ToolError> for PageError {
    fn from(error: ToolError) -> PageError {
        // The hints of `tools` name the flags of the command line.
        let message = match error.kind {
            ToolErrorKind::GroupActive => format!("{error}\nstop the consumers first"),
            ToolErrorKind::CannotRedrive => format!(
                "{error}\nenter a target topic, or leave such records out with a search or a range"
            ),
            _ => error.to_string(),
        };
        match error.client_cause() {
            Some(cause) => PageError::of_client(cause, message),
            None => PageError::invalid(message),
        }
    }
}

impl From<ScanError> for PageError {
    fn from(error: ScanError) -> PageError {
        let is_retriable = error.is_retriable();
        let error = match error {
            ScanError::Client(error) => return error.into(),
            ScanError::Invalid(message) => return PageError::invalid(message),
            ScanError::Changed(message) => return PageError::conflict(message),
            ScanError::Internal(message) => return PageError::internal(message),
            ScanError::Record(error) => error,
        };
        let hint = match &error.kind {
            PipelineErrorKind::UnknownField { hint } => hint,
            PipelineErrorKind::Expression { is_catchable: true, .. } => {
                "to skip such records, use try (EXPR)"
            }
            PipelineErrorKind::Expression { .. } => {
                "change the expression, because try does not catch this error"
            }
            PipelineErrorKind::Unreadable(_) => "select a format that decodes it",
            PipelineErrorKind::Edits => "use a condition, such as .value.id == 7",
            PipelineErrorKind::Registry(_)
            | PipelineErrorKind::NoRegistry
            | PipelineErrorKind::UnknownSchema
            | PipelineErrorKind::OtherRegistry
            | PipelineErrorKind::InvalidSchema
            | PipelineErrorKind::Undecodable
            | PipelineErrorKind::Interrupted
            | PipelineErrorKind::KeyHasSchema
            | PipelineErrorKind::Unmasked { .. }
            | PipelineErrorKind::Unmappable => {
                "to use the stored bytes, select Raw as the format of that part"
            }
        };
        if is_retriable {
            PageError::unavailable("Cannot reach the schema registry", &error).with_line(hint)
        } else {
            PageError::invalid(&error).with_line(hint)
        }
    }
}

impl From<RegistryError> for PageError {
    fn from(error: RegistryError) -> PageError {
        match error {
            _ if error.is_not_found() => PageError::not_found(error),
            RegistryError::Rejected { status: 409 | 422, .. } => PageError::invalid(error),
            RegistryError::Rejected { status: 403, .. } => PageError::forbidden(error),
            RegistryError::Unreachable { .. } | RegistryError::Rejected { status: 500.., .. } => {
                PageError::unavailable("Cannot reach the schema registry", error)
            }
            _ => {
                PageError::new(StatusCode::BAD_GATEWAY, "The schema registry request failed", error)
            }
        }
    }
}

/// Collects the problems that leave a page incomplete.
#[derive(Default)]
pub struct Warnings {
    of_page: Mutex<Vec<String>>,
    of_groups: Mutex<BTreeMap<String, Vec<String>>>,
}

impl Warnings {
    /// Removes all warnings that are left, for the banners of the page.
    pub fn take(&self) -> Vec<String> {
        let mut all = std::mem::take(&mut *lock(&self.of_page));
        all.extend(std::mem::take(&mut *lock(&self.of_groups)).into_values().flatten());
        all
    }

    /// Removes the warnings about one group, for its row.
    pub fn take_about_group(&self, group: &str) -> Vec<String> {
        lock(&self.of_groups).remove(group).unwrap_or_default()
    }
}

impl Reporter for Warnings {
    fn warn(&self, message: &str) {
        lock(&self.of_page).push(message.to_owned());
    }

    fn warn_about_group(&self, group: &str, message: &str) {
        lock(&self.of_groups).entry(group.to_owned()).or_default().push(message.to_owned());
    }

    fn info(&self, message: &str) {
        self.warn(message);
    }

    fn debug(&self, _: &str) {}
}
