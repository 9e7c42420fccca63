//! Retries a request with backoff until `default.api.timeout.ms` has elapsed.

use std::time::Duration;

use super::{Client, ClientError, ErrorCode, backoff, concurrent};
use crate::host::Instant;

/// The first backoff while the previous transaction completes, which takes milliseconds.
const TRANSACTION_BACKOFF: Duration = Duration::from_millis(10);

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
        let first = if error.code() == Some(ErrorCode::ConcurrentTransactions) {
            TRANSACTION_BACKOFF
        } else {
            config.retry_backoff
        };
        let wait = backoff(first, config.retry_backoff_max, self.count);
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
