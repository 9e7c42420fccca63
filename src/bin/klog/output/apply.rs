//! Words the failures of a plan. Their hints depend on the invocation.

use klog::cluster::ClusterError;
use klog::internal::cluster::NotApplied;
use klog::internal::tools::apply::{ApplyError, Kind};

use super::{Output, sanitize};
use crate::error::{self, Code, FAILED, Failure};

impl Output {
    /// Adds the flag that leaves `kind` out to the hint, unless the error is in a file.
    pub fn cannot_read(&self, kind: Kind, error: anyhow::Error) -> Failure {
        let key = kind.key();
        let failure = error::classify(&error.context(key));
        if failure.status != FAILED {
            return failure;
        }
        let flag = format!("to leave them out, pass --without {key}");
        let hints: Vec<String> = self.hint(&failure).into_iter().chain([flag]).collect();
        failure.hint(hints.join("; "))
    }

    /// Classifies `error`, and names the kind that could not be read.
    pub fn apply_failure(&self, error: &ApplyError) -> Failure {
        match error.kind {
            Some(kind) => self.cannot_read(kind, error.clone().into()),
            None => error.into(),
        }
    }

    /// Classifies `error`. If a cluster file could not be applied, the message has each failure
    /// with its hint, as `klog apply` prints them.
    pub fn cluster_failure(&self, error: ClusterError) -> Failure {
        if let ClusterError::Io { path, source } = &error
            && let Some(NotApplied(errors)) = source.get_ref().and_then(|it| it.downcast_ref())
        {
            let mut message = format!("{}: {}:", path.display(), NotApplied::SUMMARY);
            for failure in errors.iter().map(|error| self.apply_failure(error)) {
                message += &format!("\nklog: {}", sanitize(&failure.message));
                if let Some(hint) = self.hint(&failure) {
                    message += &format!("\n  hint: {}", sanitize(&hint));
                }
            }
            return Failure::failed(Code::Io, message);
        }
        error.into()
    }
}
