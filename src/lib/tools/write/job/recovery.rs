//! Replaces a job's producer after a failure, as a new run would.

use std::time::Duration;

use super::{Job, new_producer};
use crate::client::{ClientError, ErrorCode};
use crate::tools::{ToolError, ToolErrorKind};

/// The wait after a failed transaction. It lets a run that has fenced this one announce itself.
const RETRY_DELAY: Duration = Duration::from_secs(2);

impl Job<'_> {
    /// Restarts a resumable job that follows, however long the brokers are unavailable. The caller
    /// then loads the progress and opens its writers again. Returns the `error` of any other job,
    /// and one that would only occur again.
    pub fn recover(&mut self, mut error: ToolError) -> Result<(), ToolError> {
        if !self.params.follows || self.params.progress().is_none() {
            return Err(error);
        }
        while error.client_cause().is_some_and(is_recoverable) {
            self.activity.set_failing(true);
            // Another run explains a fenced producer better.
            if !error.client_cause().is_some_and(is_fenced) {
                self.report_failure(&error);
            }
            if !self.sleep(RETRY_DELAY) {
                let message =
                    format!("interrupted before a failed transaction was repeated: {error}");
                let error = ToolError::new(ToolErrorKind::Cancelled, message);
                return Err(error.hint("run the same command again to resume"));
            }
            match self.restart() {
                Ok(()) => {
                    self.report_failure(&error);
                    return Ok(());
                }
                Err(next) => error = next,
            }
        }
        Err(error)
    }

    /// Replaces the producer at once, which aborts the open transaction. Fails if another run has
    /// taken over.
    pub fn restart(&mut self) -> Result<(), ToolError> {
        if let Some(progress) = self.params.progress()
            && progress.is_superseded(self.to, self.reporter)?
        {
            return Err(progress.superseded());
        }
        self.activity.next_generation();
        self.producer = self.wait(new_producer(self.to, &self.params, &self.activity))??;
        self.is_open = false;
        let totals = if self.activity.is_transactional { self.committed } else { self.totals() };
        self.activity.reset(totals);
        Ok(())
    }

    fn report_failure(&mut self, error: &ToolError) {
        if !std::mem::replace(&mut self.has_reported_failure, true) {
            self.reporter.warn(&format!("{error}; resuming from the last commit"));
        }
    }

    /// Waits before a retry. Returns false if the job is cancelled first.
    pub(crate) fn sleep(&self, duration: Duration) -> bool {
        let sleep = async { tokio::time::sleep(duration).await };
        let Some(cancellation) = &self.cancellation else {
            self.to.wait(sleep);
            return true;
        };
        self.to.wait(cancellation.run_until_cancelled(sleep)).is_some()
    }
}

/// Returns whether a producer was fenced. A partition leader reports that with its own error code.
pub fn is_fenced(error: &ClientError) -> bool {
    matches!(error, ClientError::Fenced { .. })
        || matches!(error.code(), Some(ErrorCode::InvalidProducerEpoch | ErrorCode::ProducerFenced))
}

/// Returns whether a new producer may succeed after a transaction has failed with `error`, provided
/// that no other run has taken over.
pub fn is_recoverable(error: &ClientError) -> bool {
    use ErrorCode::{
        InvalidProducerIdMapping, InvalidTxnState, OutOfOrderSequenceNumber, TransactionAbortable,
        UnknownProducerId,
    };
    let has_lost_its_state = matches!(
        error.code(),
        Some(
            InvalidProducerIdMapping
                | InvalidTxnState
                | OutOfOrderSequenceNumber
                | TransactionAbortable
                | UnknownProducerId
        )
    );
    has_lost_its_state
        || error.is_retriable()
        || is_fenced(error)
        || matches!(error, ClientError::Undecided { .. })
}
