//! Waits until a topic has enough records, or until a group has caught up or has its members.
//!
//! A wait succeeds only on evidence. What a check has found missing stays missing until a later
//! check sees it done, even if the topic, the records or the group's subscription are gone by then.

mod group;
pub(in crate::tools) mod last_record;
mod obligation;
pub(super) mod repartition;
mod topic;

use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout_at};

use crate::client::ClientError;
use crate::tools::offsets::BEST_EFFORT_TIMEOUT;

pub use group::{GroupWait, matched_topics, missing_members};
pub use topic::TopicWait;

/// The pause between checks is a tenth of the time waited so far, within these limits.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(250);
/// The first check gets this long even if the timeout is shorter.
const FIRST_CHECK_TIMEOUT: Duration = Duration::from_secs(3);
/// A timeout of zero asks for the result of one check, so a slow broker must not cut it short.
const ONLY_CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// What a check has not found. The wait has succeeded if it is empty.
#[derive(Debug, Default)]
pub struct Shortfall {
    /// Descriptions of what may still happen.
    pub missing: Vec<String>,
    /// Descriptions of what can no longer happen. Any of them ends the wait.
    pub lost: Vec<String>,
}

impl Shortfall {
    /// Returns a shortfall in which nothing is lost.
    pub fn of(missing: Vec<String>) -> Shortfall {
        Shortfall { missing, lost: Vec::new() }
    }

    /// Returns whether nothing is missing or lost.
    pub fn is_empty(&self) -> bool {
        self.missing.is_empty() && self.lost.is_empty()
    }
}

/// Repeats `check` until nothing is missing, something is lost or the timeout has passed, and
/// returns its last result. An error that may end by itself counts as something missing.
pub async fn poll(
    timeout: Duration,
    mut check: impl AsyncFnMut() -> Result<Shortfall, ClientError>,
) -> Result<Shortfall, ClientError> {
    let start = Instant::now();
    // About 30 years is the most that tokio's clock is sure to represent.
    let deadline = start + timeout.min(Duration::from_secs(30 * 365 * 86_400));
    let mut shortfall = Shortfall::of(vec![
        "the first check did not finish: a broker or partition may be unavailable".to_owned(),
    ]);
    let first_timeout = if timeout.is_zero() { ONLY_CHECK_TIMEOUT } else { FIRST_CHECK_TIMEOUT };
    let mut check_deadline = deadline.max(start + first_timeout);
    while let Ok(checked) = timeout_at(check_deadline, check()).await {
        shortfall = match checked {
            Ok(shortfall) => shortfall,
            Err(error) if is_transient(&error) => Shortfall::of(vec![error.to_string()]),
            Err(error) => return Err(error),
        };
        if shortfall.is_empty() || !shortfall.lost.is_empty() || Instant::now() >= deadline {
            break;
        }

        let pause = (start.elapsed() / 10).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX);
        sleep_until(deadline.min(Instant::now() + pause)).await;
        check_deadline = deadline + BEST_EFFORT_TIMEOUT;
    }
    Ok(shortfall)
}

fn is_transient(error: &ClientError) -> bool {
    use ClientError::{
        OffsetOutOfRange, TopicRecreated, Truncated, UnknownPartition, UnknownTopic,
    };
    error.is_retriable()
        || matches!(
            error,
            UnknownTopic { .. }
                | UnknownPartition { .. }
                | TopicRecreated { .. }
                | OffsetOutOfRange { .. }
                | Truncated { .. }
        )
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    /// Returns whether a wait succeeds if its first check does so after `check_time`.
    async fn succeeds(timeout: Duration, check_time: Duration) -> bool {
        let check = async || {
            tokio::time::sleep(check_time).await;
            Ok(Shortfall::default())
        };
        poll(timeout, check).await.unwrap().is_empty()
    }

    #[tokio::test(start_paused = true)]
    async fn a_timeout_of_zero_waits_for_a_slow_check_but_not_forever() {
        let seconds = Duration::from_secs;
        assert!(succeeds(Duration::ZERO, seconds(10)).await);
        assert!(!succeeds(Duration::ZERO, seconds(3600)).await);
        assert!(!succeeds(seconds(5), seconds(10)).await);
    }
}
