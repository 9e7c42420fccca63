//! Retries a request with backoff until `default.api.timeout.ms` has elapsed.

use std::time::Duration;

use super::{Client, ClientConfig, ClientError, ErrorCode, concurrent};
use crate::host::Instant;
use crate::types::backoff::{self, Backoff};

/// The part of [`Client::retry`] that is not generic, so that it is compiled only once.
struct Attempts<'a> {
    client: &'a Client,
    started: Instant,
    count: u32,
    last_error: Option<ClientError>,
}

impl Client {
    /// Calls `attempt` until it succeeds, fails with an error that is not retriable, or times out.
    pub(crate) async fn retry<T, F, Fut>(
        &self,
        what: &str,
        mut attempt: F,
    ) -> Result<T, ClientError>
    where
        F: FnMut() -> Fut,
        Fut: Future<Output = Result<T, ClientError>>,
    {
        let mut attempts =
            Attempts { client: self, started: Instant::now(), count: 0, last_error: None };
        loop {
            let idle_timeout = self.config().api_timeout;
            let result =
                concurrent::extended_timeout(attempts.time_left(), idle_timeout, attempt()).await;
            let error = match result {
                Some(Ok(value)) => return Ok(value),
                Some(Err(error)) => error,
                None => return Err(attempts.timed_out(what)),
            };
            attempts.back_off(error).await?;
        }
    }
}

impl Attempts<'_> {
    fn time_left(&self) -> Duration {
        self.client.config().api_timeout.saturating_sub(self.started.elapsed())
    }

    /// Prefers the previous attempt's error, which explains more than the timeout.
    fn timed_out(&mut self, what: &str) -> ClientError {
        let after = self.client.config().api_timeout;
        self.last_error.take().unwrap_or_else(|| ClientError::Timeout {
            what: what.to_owned(),
            after,
            setting: "default.api.timeout.ms",
        })
    }

    /// Waits for the next attempt, or returns `error` if there is none.
    async fn back_off(&mut self, error: ClientError) -> Result<(), ClientError> {
        let config = self.client.config();
        let limit = if error.is_connect_error() {
            self.client.unreachable_timeout.min(config.api_timeout)
        } else {
            config.api_timeout
        };
        let wait = config.retry_policy_after(&error).jittered(self.count);
        if !error.is_retriable() || self.started.elapsed() + wait >= limit {
            return Err(error);
        }
        self.count = self.count.saturating_add(1);
        self.last_error = Some(error);
        self.client.rotate_brokers();
        tokio::time::sleep(wait).await;
        Ok(())
    }
}

impl ClientConfig {
    /// Returns the backoff from `retry.backoff.ms` to `retry.backoff.max.ms`.
    pub(super) fn retry_policy(&self) -> Backoff {
        Backoff { first: self.retry_backoff, max: self.retry_backoff_max }
    }

    /// Like [`ClientConfig::retry_policy`], but starts lower if the cause is brief.
    pub(super) fn retry_policy_after(&self, error: &ClientError) -> Backoff {
        let first = match error.code() {
            Some(ErrorCode::ConcurrentTransactions) => backoff::CONCURRENT_TRANSACTIONS,
            // A new topic or coordinator is usually ready within milliseconds.
            Some(
                ErrorCode::LeaderNotAvailable
                | ErrorCode::NotCoordinator
                | ErrorCode::CoordinatorNotAvailable
                | ErrorCode::CoordinatorLoadInProgress,
            ) => self.retry_backoff / 32,
            Some(_) | None => self.retry_backoff,
        };
        Backoff { first, ..self.retry_policy() }
    }

    /// Returns the backoff from `reconnect.backoff.ms` to `reconnect.backoff.max.ms`.
    pub(super) fn reconnect_policy(&self) -> Backoff {
        Backoff { first: self.reconnect_backoff, max: self.reconnect_backoff_max }
    }

    /// Returns `retry.backoff.ms` with jitter, for retries whose delay does not grow.
    #[doc(hidden)]
    pub fn retry_delay(&self) -> Duration {
        let first = self.retry_backoff;
        Backoff { first, max: self.retry_backoff_max.max(first) }.jittered(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_retry_delays_spread_over_the_whole_range() {
        fastrand::seed(1);
        let config = ClientConfig::default();
        let delays_ms: Vec<u128> = (0..2000).map(|_| config.retry_delay().as_millis()).collect();
        assert_eq!(delays_ms.iter().min(), Some(&80));
        assert_eq!(delays_ms.iter().max(), Some(&119));
    }
}
