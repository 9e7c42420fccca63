//! Ends the transactions of `--txn` and `--follow`, and says what became of their records.

use klog::client::{ClientError, ErrorCode};
use klog::internal::tools::write::job::is_recoverable;
use klog::internal::tools::{ToolError, ToolErrorKind};

use super::delivery::Delivery;
use super::recovery::{Recovery, RejectedRecords};
use crate::error::{self, Code, Failure};
use crate::output::report::count_of;

/// See [`Delivery::check_after_ms`].
const CHECK_AFTER_MS: u64 = 100;

/// The hint for errors that mean that the transaction no longer exists.
const TRANSACTION_ENDED_HINT: &str = "the transaction was ended by another client, or timed out; \
     increase the timeout with -X transaction.timeout.ms=MS";

impl Delivery<'_> {
    /// Fails if the transaction can no longer be committed, so that reading stops early.
    pub fn check(&self) -> Result<(), Failure> {
        if self.options.txn.is_some() && self.tracker.has_failed_transaction() {
            return Err(Failure::failed(Code::NotStored, "a record was not stored"));
        }
        Ok(())
    }

    /// Returns how long to wait for input before the next [`Delivery::check`]. A failed transaction
    /// must be aborted promptly, because it blocks `read_committed` consumers while it is open.
    pub fn check_after_ms(&self) -> Option<u64> {
        // Race: check for pending records first. A record that fails between the two checks is then
        // seen by one of them.
        (self.options.txn.is_some()
            && (self.tracker.has_pending() || self.tracker.has_failed_transaction()))
        .then_some(CHECK_AFTER_MS)
    }

    /// Commits the open transaction, if there is one and none of its records has failed.
    pub fn commit(&mut self) -> anyhow::Result<()> {
        let is_open = self.job.is_open();
        self.check()?;
        self.job.flush()?;
        self.check()?;
        self.tracker.save_rejected()?;
        self.job.commit()?;
        if is_open {
            self.tracker.on_commit();
            self.rejected = RejectedRecords::default();
        }
        Ok(())
    }

    /// Gives `--follow` a new producer after a failed transaction. Returns an error that would only
    /// occur again.
    pub fn recover(&mut self, error: anyhow::Error) -> anyhow::Result<()> {
        let cause = match self.tracker.take_recovery() {
            Some(Recovery::Stop) => return Err(error),
            Some(Recovery::Skip(rejected)) => {
                self.rejected.extend(rejected);
                None
            }
            Some(Recovery::Retry(cause)) => Some(ToolError::from(cause)),
            None => match error.downcast_ref::<ToolError>() {
                Some(cause) if cause.client_cause().is_some_and(is_recoverable) => {
                    Some(error.downcast()?)
                }
                Some(_) | None => return Err(error),
            },
        };
        // If this fails, the next producer aborts the transaction.
        let _ = self.job.abort();
        let restarted = match cause.map_or_else(|| self.job.restart(), Err) {
            Ok(()) => Ok(()),
            Err(cause) => self.job.recover(cause),
        };
        self.tracker.on_abort();
        Ok(restarted?)
    }

    /// Commits the open transaction if all input was sent, and aborts it otherwise. The error then
    /// states what happened to the transaction. Without `--txn`, returns `input_result`.
    pub fn finish_transaction(
        &mut self,
        input_result: anyhow::Result<()>,
        is_interrupted: bool,
    ) -> anyhow::Result<()> {
        let Some(txn) = &self.options.txn else { return input_result };
        let error = match input_result {
            Err(error) => error,
            Ok(()) if is_interrupted => {
                Failure::interrupted("interrupted before the end of the input").into()
            }
            Ok(()) => match self.commit() {
                Ok(()) => return Ok(()),
                Err(error) => error,
            },
        };
        if self.options.follows() && !self.job.is_open() {
            return Err(error);
        }

        let earlier = self.committed_earlier();
        let cause = error.downcast_ref::<ToolError>();
        let mut failure = error::classify(&error);
        // The commit may have succeeded, so the transaction must not be reported as aborted.
        if let Some(ClientError::Undecided { .. }) = cause.and_then(ToolError::client_error) {
            return Err(Failure { message: failure.message + &earlier, ..failure }.into());
        }
        if let Some(first) = self.tracker.take_transaction_failure() {
            failure = first;
        } else if cause.is_some_and(|cause| matches!(cause.kind, ToolErrorKind::Cancelled)) {
            failure =
                Failure::interrupted("interrupted before the end, with records still in flight");
        }
        let ended = [ErrorCode::InvalidProducerEpoch, ErrorCode::InvalidTxnState];
        if ended.map(Code::from).contains(&failure.code) {
            failure = failure.hint(TRANSACTION_ENDED_HINT);
        }

        let state = self.abort();
        let message = format!("{}; transaction '{}' {state}{earlier}", failure.message, txn.id);
        Err(Failure { message, ..failure }.into())
    }

    /// Aborts the transaction if it is open. Returns what happened to it, for an error message.
    fn abort(&mut self) -> String {
        if !self.job.is_open() {
            return "was not open".to_owned();
        }
        match self.job.abort() {
            // The producer that fenced this one has aborted the transaction.
            Err(error) if !matches!(error.client_error(), Some(ClientError::Fenced { .. })) => {
                let seconds = self.session.client.config().producer.transaction_timeout.as_secs();
                format!(
                    "was not committed and will time out after {seconds} s, because the abort \
                     failed: {error}"
                )
            }
            Ok(()) | Err(_) => {
                "was aborted: read_committed consumers see none of its records".to_owned()
            }
        }
    }

    /// Formats the committed totals as a suffix for an error message, if there are any.
    fn committed_earlier(&self) -> String {
        let transactions = self.tracker.transactions();
        if transactions == 0 {
            return String::new();
        }
        let records = count_of(self.job.committed().records, "record");
        format!("; committed earlier: {records}, {}", count_of(transactions, "transaction"))
    }
}
