//! Ends a reading, and decides the result of the run.

use super::processed::{RunEnd, report_before_closing};
use super::reading::{Interrupted, Reading};
use super::recipient::Recipient;
use crate::error::{self, Code, FAILED, Failure, SilentExit};
use crate::output::report::count_of;

impl Reading<'_> {
    /// Drains the recipient, commits what was processed and leaves the group, whatever the result.
    pub async fn close(
        mut self,
        recipient: &mut dyn Recipient,
        result: anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let is_bounded = self.options.range.to.is_some() || self.options.count.is_some();
        let records_count = recipient.records_count();
        let records = count_of(records_count, "record");
        // Race: Ctrl-C also ends the reader of a pipeline, so a write may fail before the signal is
        // checked. That is not a success.
        let is_interrupted = result.as_ref().is_err_and(|error| {
            error.is::<Interrupted>()
                || error::is_broken_pipe(error) && self.shutdown.is_cancelled()
        });
        let result = match (is_interrupted, is_bounded) {
            // Partial output must not be mistaken for complete.
            (true, true) => {
                Err(Failure::interrupted(format!("interrupted before the end, after {records}"))
                    .into())
            }
            (true, false) => Ok(()),
            (false, _) => result,
        };

        let drained = recipient.drain(&mut self.commits());
        let has_failed = result.is_err();
        let result = report_before_closing(result.and(drained), self.out);
        let end = RunEnd::new(is_bounded, result.is_ok());
        let committed = match &mut self.membership {
            Some(membership) => {
                let stdout = recipient.stdout();
                membership.finish(&self.source, stdout, &self.shutdown, end, records_count).await
            }
            None => Ok(()),
        };
        self.out.debug(records);
        let left = self.source.leave().await;

        // After an earlier failure, a second message about the coordinator adds nothing.
        if let Err(error) = left
            && !has_failed
            && committed.is_ok()
        {
            self.out.warn(format!(
                "cannot leave the group, which may wait for this member until session.timeout.ms \
                 expires: {error}"
            ));
        }

        match result {
            Err(error) if !error::is_broken_pipe(&error) => {
                // The user must still learn where the group is.
                if let Err(second) = committed
                    && let Some(failure) = second.downcast_ref::<Failure>()
                    && [Code::ReaderFailed, Code::NotMovedBack].contains(&failure.code)
                {
                    self.out.error(failure);
                }
                Err(error)
            }
            // A broken pipe is not a failure, but it must not hide one.
            _ if self.is_incomplete => committed.and(Err(SilentExit(FAILED).into())),
            result => committed.and(result),
        }
    }
}
