//! Runs many requests concurrently. In sequence, describing a thousand groups of a distant cluster
//! would take minutes.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use futures_util::stream::{self, StreamExt, TryStreamExt};

use crate::host::Instant;

/// A broker handles the requests of a connection in order, so more would only queue there.
const CONCURRENCY_MAX: usize = 64;

tokio::task_local! {
    /// When any of the concurrent requests last received a response, plus its throttle time.
    static LAST_RESPONSE: Cell<Instant>;
}

/// Runs up to 64 `requests` at a time, and returns their outputs in order.
///
/// A request that is queued at a slow or throttling broker does not time out while the others
/// receive responses.
pub async fn concurrently<T>(
    requests: impl IntoIterator<Item = impl Future<Output = T>>,
) -> Vec<T> {
    let started = Cell::new(Instant::now());
    let outputs = stream::iter(requests).buffered(CONCURRENCY_MAX).collect();
    LAST_RESPONSE.scope(started, outputs).await
}

/// Runs up to 64 `requests` at a time, and returns their outputs in order. The first error in that
/// order cancels the rest.
pub async fn try_concurrently<T, E>(
    requests: impl IntoIterator<Item = impl Future<Output = Result<T, E>>>,
) -> Result<Vec<T>, E> {
    let started = Cell::new(Instant::now());
    let outputs = stream::iter(requests).buffered(CONCURRENCY_MAX).try_collect();
    LAST_RESPONSE.scope(started, outputs).await
}

/// Extends the timeouts of the requests that run concurrently with the current one, if there are
/// any. They cannot get a response during the `throttle` time.
pub(super) fn record_response(throttle: Duration) {
    let _ = LAST_RESPONSE.try_with(|at| at.set(at.get().max(Instant::now() + throttle)));
}

/// Returns the output of `attempt`, or `None` after `timeout`.
///
/// An attempt that is one of many concurrent requests continues until none of them has received a
/// response for `idle_timeout`.
pub(super) async fn extended_timeout<T>(
    timeout: Duration,
    idle_timeout: Duration,
    attempt: impl Future<Output = T>,
) -> Option<T> {
    let mut attempt = pin!(attempt);
    let mut expiry = pin!(expiry(timeout, idle_timeout));
    poll_fn(|context| match attempt.as_mut().poll(context) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        Poll::Pending => expiry.as_mut().poll(context).map(|()| None),
    })
    .await
}

/// Completes after `first`, or later while concurrent requests have received a response within
/// `idle_timeout`.
async fn expiry(first: Duration, idle_timeout: Duration) {
    let mut next = Some(first);
    while let Some(wait) = next {
        tokio::time::sleep(wait).await;
        next = LAST_RESPONSE
            .try_with(|at| {
                idle_timeout.checked_sub(Instant::now().saturating_duration_since(at.get()))
            })
            .ok()
            .flatten();
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    #[tokio::test]
    async fn concurrent_responses_extend_a_timeout() {
        let idle_timeout = Duration::from_secs(50);
        let queued = extended_timeout(
            Duration::ZERO,
            idle_timeout,
            tokio::time::sleep(Duration::from_millis(20)),
        );
        assert_eq!(concurrently([queued]).await, [Some(())]);
        assert_eq!(
            extended_timeout(Duration::ZERO, idle_timeout, pending::<()>()).await,
            None,
            "a single request gets no extension"
        );
        let stalled = extended_timeout(Duration::ZERO, Duration::from_millis(20), pending::<()>());
        assert_eq!(concurrently([stalled]).await, [None]);
    }
}
