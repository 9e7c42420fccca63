//! Classifies errors into a code, a message, a hint and an exit status.

mod apply;
mod client;
pub mod cluster;
mod code;
mod connection;
mod containers;
pub mod hints;
mod pipeline;
mod registry;
mod serdes;
mod spelling;
mod tools;

use std::fmt::Display;
use std::io;

use klog::client::{ClientError, ConfigError};
use klog::cluster::ClusterError;
use klog::internal::cluster::containers::ContainerError;
use klog::internal::tools::ToolError;
use klog::internal::tools::apply::ApplyError;
use klog::internal::tools::read::pipeline::PipelineError;

pub use self::client::{from_client, from_config_request};
pub use self::code::Code;
use self::hints::Hint;

/// The exit status after any failure other than a usage error.
pub const FAILED: u8 = 1;
/// The exit status for an invalid command line.
pub const USAGE: u8 = 2;
/// The hint for the code `no_registry`.
pub const NO_REGISTRY_HINT: &str = "pass --registry URL (for AWS Glue, glue://REGION/REGISTRY), \
     set KLOG_SCHEMA_REGISTRY_URL, or start a local cluster with '--with registry'";

/// The hint for the code `read_only`.
const READ_ONLY_HINT: &str = "the profile was saved with --read-only, which also rules out consumer groups; use another profile";

/// An error as it is reported to the user.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// A stable identifier for scripts.
    pub code: Code,
    /// What failed and why.
    pub message: String,
    /// What the user can do about it.
    pub hint: Option<Hint>,
    /// [`FAILED`] or [`USAGE`].
    pub status: u8,
}

impl Failure {
    /// The state changed while the confirmation prompt was shown.
    pub fn outdated(what: &str) -> Failure {
        Failure::failed(
            Code::Outdated,
            format!("{what} after the confirmation prompt was shown: nothing was changed"),
        )
        .hint("run the command again")
    }

    pub fn failed(code: Code, message: impl Into<String>) -> Failure {
        Failure { code, message: message.into(), hint: None, status: FAILED }
    }

    pub fn usage(message: impl Into<String>) -> Failure {
        Failure { code: Code::Usage, message: message.into(), hint: None, status: USAGE }
    }

    /// A signal stopped the command before it finished.
    pub fn interrupted(message: impl Into<String>) -> Failure {
        Failure::failed(Code::Interrupted, message)
    }

    /// A server of this process cannot listen on `address`.
    pub fn cannot_listen(address: &dyn Display, error: &io::Error) -> Failure {
        let is_taken = error.kind() == io::ErrorKind::AddrInUse;
        let code = if is_taken { Code::PortTaken } else { Code::Io };
        Failure::failed(code, format!("cannot listen on {address}: {error}"))
    }

    pub fn hint(self, hint: impl Into<Hint>) -> Failure {
        Failure { hint: Some(hint.into()), ..self }
    }
}

/// Exits with this status and prints nothing. The failure was already reported, or the status is
/// that of another program.
#[derive(Debug, thiserror::Error)]
#[error("exit code {0}")]
pub struct SilentExit(pub u8);

/// Returns whether the reader of stdout has closed it. That counts as success.
pub fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error
        .chain()
        .filter_map(|cause| cause.downcast_ref::<io::Error>())
        .any(|cause| cause.kind() == io::ErrorKind::BrokenPipe)
}

/// Classifies `error` by its first cause of a known type. The message includes all context.
pub fn classify(error: &anyhow::Error) -> Failure {
    let message = full_message(error);
    for cause in error.chain() {
        if let Some(failure) = cause.downcast_ref::<Failure>() {
            return Failure { message, hint: failure.hint.clone(), ..*failure };
        }
        if let Some(error) = cause.downcast_ref::<ToolError>() {
            return Failure { message, ..error.into() };
        }
        if let Some(error) = cause.downcast_ref::<ApplyError>() {
            return Failure { message, ..error.into() };
        }
        if let Some(error) = cause.downcast_ref::<PipelineError>() {
            return Failure { message, ..error.clone().into() };
        }
        if let Some(error) = cause.downcast_ref::<ClientError>() {
            return from_client(error, message);
        }
        if let Some(error) = cause.downcast_ref::<ClusterError>() {
            return Failure { message, ..cluster::failure(error) };
        }
        if let Some(error) = cause.downcast_ref::<ContainerError>() {
            return Failure { message, ..error.clone().into() };
        }
        if let Some(error) = cause.downcast_ref() {
            return registry::failure(error, message);
        }
        if let Some(error) = cause.downcast_ref::<ConfigError>() {
            return client::from_property(error, message);
        }
        if cause.downcast_ref::<io::Error>().is_some() {
            return Failure::failed(Code::Io, message);
        }
    }
    Failure::failed(Code::Failed, message)
}

/// Joins the messages of the error and its causes. Skips a cause that the previous message already
/// includes.
fn full_message(error: &anyhow::Error) -> String {
    let mut text = String::new();
    // The message of a `ClusterError` is complete without its sources.
    let count = error
        .chain()
        .position(|cause| cause.is::<ClusterError>())
        .map_or(usize::MAX, |index| index + 1);
    for cause in error.chain().take(count).map(ToString::to_string) {
        if text.ends_with(&cause) {
            continue;
        }
        if !text.is_empty() {
            text.push_str(": ");
        }
        text.push_str(&cause);
    }
    text
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use anyhow::Context;
    use klog::client::ErrorCode;

    use super::*;

    #[test]
    fn context_keeps_code_hint_and_status() {
        let error: anyhow::Error = Failure::usage("no such flag").hint("try --help").into();
        let failure = classify(&error.context("reading the command line"));
        assert_eq!(failure.message, "reading the command line: no such flag");
        assert_eq!(failure.status, USAGE);
        assert_eq!(failure.hint, Some("try --help".into()));
    }

    #[test]
    fn container_error_is_a_usage_error_with_its_hint() {
        let hint = Some("remove it".to_owned());
        let failure = classify(&ContainerError { message: "no effect".to_owned(), hint }.into());
        assert_eq!(failure.code, Code::Usage);
        assert_eq!(failure.message, "no effect");
        assert_eq!(failure.status, USAGE);
        assert_eq!(failure.hint, Some("remove it".into()));
    }

    #[test]
    fn batch_blocked_by_an_earlier_one_gets_no_hint() {
        let hint = |message: &str| {
            let subject = "t-0".to_owned();
            let message = Some(message.to_owned());
            classify(
                &ClientError::Broker { subject, code: ErrorCode::NotEnoughReplicas, message }
                    .into(),
            )
            .hint
        };
        assert!(hint("1 of 2 replicas is in sync").is_some());
        assert_eq!(hint("an earlier batch of this producer was refused a moment ago"), None);
    }

    #[test]
    fn repeated_cause_is_printed_once() {
        let error = ClientError::Connect {
            address: "h:1".to_owned(),
            source: io::Error::other("refused"),
            cause: None,
        };
        assert_eq!(
            classify(&anyhow::Error::from(error).context("asking")).message,
            "asking: cannot connect to h:1: refused"
        );
    }

    #[test]
    fn broken_pipe_is_found_under_context() {
        let error = Err::<(), _>(io::Error::from(io::ErrorKind::BrokenPipe))
            .context("writing")
            .unwrap_err();
        assert!(is_broken_pipe(&error));
        let error =
            Err::<(), _>(io::Error::from(io::ErrorKind::NotFound)).context("writing").unwrap_err();
        assert!(!is_broken_pipe(&error));
    }
}
