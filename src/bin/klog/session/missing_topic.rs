//! Lets a subcommand without an end start before the application that creates its topic.

use std::time::{Duration, Instant};

use klog::client::ClientError;
use klog::internal::tools::{Reporter as _, Side};

use super::Session;
use crate::error::{self, Code, Failure};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Session {
    /// Calls `find` until it no longer fails for a missing topic, or until `timeout`. Its argument
    /// says whether it has failed before.
    pub fn await_topic<T>(
        &self,
        timeout: Duration,
        mut find: impl FnMut(bool) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let started = Instant::now();
        let mut is_waiting = false;
        loop {
            let error = match find(is_waiting) {
                Err(error) if started.elapsed() < timeout => error,
                result => return result.inspect(|_| self.out.recovered(Side::Source)),
            };
            let failure = error::classify(&error);
            match error.downcast_ref::<ClientError>() {
                _ if failure.code == Code::UnknownTopic => {
                    self.out.recovered(Side::Source);
                    self.report_awaited(&failure);
                }
                Some(cause) if is_waiting && cause.is_retriable() => {
                    self.out.outage(Side::Source, cause, "retrying");
                }
                Some(_) | None => return Err(error),
            }
            is_waiting = true;
            // Brokers do not announce new topics.
            let pause = POLL_INTERVAL.min(timeout.saturating_sub(started.elapsed()));
            self.block_on(async { tokio::time::sleep(pause).await });
        }
    }

    /// Says once that the subcommand waits for the topic which `missing` names.
    pub fn report_awaited(&self, missing: &Failure) {
        let suggestion = self.out.hints.spelling.suggest(missing);
        let suggestion = suggestion.map(|question| format!(" ({question})")).unwrap_or_default();
        self.out.info_once(format!("{}; waiting for it{suggestion}", missing.message));
    }
}
