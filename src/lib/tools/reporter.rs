//! The callback through which long-running operations send diagnostics.

use super::status::{Side, Status};
use crate::client::ClientError;

/// Receives diagnostic messages. The caller decides whether and where to show them.
pub trait Reporter: Sync {
    /// Reports a problem that does not stop the operation.
    fn warn(&self, message: &str);
    /// Reports a normal event.
    fn info(&self, message: &str);
    /// Reports a detail that helps with troubleshooting.
    fn debug(&self, message: &str);

    /// Reports a problem of one group, which a table of groups can show in its row.
    fn warn_about_group(&self, _group: &str, message: &str) {
        self.warn(message);
    }

    /// Returns where the operation records what it does. Without one, outages are not reported.
    fn status(&self) -> Option<&Status> {
        None
    }

    /// Returns a reporter for a background task. Without one, the task is not started.
    fn for_task(&self) -> Option<Box<dyn Reporter + Send>> {
        None
    }

    /// Reports that `error` keeps the operation from reading or writing, unless this outage was
    /// already reported. `action` says what happens next, such as "retrying".
    fn outage(&self, side: Side, error: &ClientError, action: &str) {
        if let Some(notice) = self.status().and_then(|status| status.start_outage(side, error)) {
            self.warn(&format!("{notice}; {action}"));
        }
    }

    /// Counts a gap: records that were deleted before the operation read them.
    fn count_gap(&self) {
        if let Some(status) = self.status() {
            status.losses.add(1);
        }
    }

    /// Reports the end of the outage, if there is one. Call it after a request has succeeded.
    fn recovered(&self, side: Side) {
        if let Some(notice) = self.status().and_then(|status| status.end_outage(side)) {
            self.warn(&notice);
        }
    }
}

/// Drops all diagnostics.
pub struct Silent;

impl Reporter for Silent {
    fn warn(&self, _: &str) {}
    fn info(&self, _: &str) {}
    fn debug(&self, _: &str) {}
}
