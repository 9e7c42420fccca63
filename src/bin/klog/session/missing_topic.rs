//! Lets a subcommand without an end start before the application that creates its topic.

use std::time::{Duration, Instant};

use klog::client::ClientError;
use klog::internal::tools::{CancellationToken, Reporter as _, Side};

use super::Session;
use crate::error::{self, Code, FAILED, Failure, SilentExit};
use crate::output::Output;
use crate::process::signals;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A poll that takes longer is an outage. The request itself times out much later.
const UNANSWERED_MAX: Duration = Duration::from_secs(3);
const STOPPED: &str = "stopped waiting for the topic";

impl Session {
    /// Calls `find` until it no longer fails for a missing topic, or until `timeout`. Its argument
    /// says whether it has failed before. A signal ends the wait and the subcommand, with success.
    pub fn await_topic<T>(
        &self,
        timeout: Duration,
        mut find: impl FnMut(bool) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let started = Instant::now();
        let mut is_waiting = false;
        loop {
            let mut alarm = None;
            if is_waiting {
                let left = timeout.saturating_sub(started.elapsed());
                let watch = watch_poll(signals::install(self.out)?, left, self.out);
                alarm = Some(self.runtime.spawn(watch));
            }
            let found = find(is_waiting);
            if let Some(alarm) = alarm {
                alarm.abort();
            }
            let error = match found {
                Err(error) if started.elapsed() < timeout => error,
                result => return result.inspect(|_| self.out.recovered(Side::Source)),
            };
            let shutdown = signals::install(self.out)?;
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
            let sleep = async { tokio::time::sleep(pause).await };
            if self.block_on(shutdown.run_until_cancelled(sleep)).is_none() {
                self.out.info(STOPPED);
                return Err(SilentExit(0).into());
            }
        }
    }

    /// Says once that the subcommand waits for the topic which `missing` names.
    pub fn report_awaited(&self, missing: &Failure) {
        let suggestion = self.out.hints.spelling.suggest(missing);
        let suggestion = suggestion.map(|question| format!(" ({question})")).unwrap_or_default();
        self.out.info_once(format!("{}; waiting for it{suggestion}", missing.message));
    }
}

/// Reports a poll that hangs. It cannot be interrupted, and no work is pending, so a signal or the
/// end of the time that is `left` exits the process.
async fn watch_poll(shutdown: CancellationToken, left: Duration, out: Output) {
    tokio::time::sleep(UNANSWERED_MAX).await;
    let what = "Metadata".to_owned();
    let error = ClientError::Timeout { what, after: UNANSWERED_MAX, setting: "no response" };
    out.outage(Side::Source, &error, "retrying");
    let left = left.saturating_sub(UNANSWERED_MAX);
    if tokio::time::timeout(left, shutdown.cancelled()).await.is_ok() {
        out.info(STOPPED);
        std::process::exit(0);
    }
    let mut failure = error::from_client(&error, error.to_string());
    // No property sets this timeout.
    failure.hint = None;
    out.error(&failure);
    std::process::exit(FAILED.into());
}
