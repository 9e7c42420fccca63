//! Exponential backoff with jitter (KIP-580), so that clients that failed together do not all retry
//! together.

use std::time::Duration;

use super::ClientConfig;
use crate::host;

/// The largest deviation from the nominal delay, as a fraction of it.
const JITTER: f64 = 0.2;

/// Returns the delay before retry number `attempt`, counted from 0: [`exponential`] plus or minus
/// 20 %, and at most `max`. If `first >= max`, the delay is always exactly `max`. Tests that depend
/// on the delay rely on this.
pub(super) fn backoff(first: Duration, max: Duration, attempt: u32) -> Duration {
    backoff_with(first, max, attempt, host::random::fraction())
}

/// Returns `first` doubled `attempt` times, and at most `max`. It has no jitter: use it directly
/// only for timeouts.
pub(super) fn exponential(first: Duration, max: Duration, attempt: u32) -> Duration {
    first.saturating_mul(1 << attempt.min(16)).min(max)
}

impl ClientConfig {
    /// Returns `retry.backoff.ms` with jitter, for retries whose delay does not grow.
    #[doc(hidden)]
    pub fn retry_delay(&self) -> Duration {
        backoff(self.retry_backoff, self.retry_backoff_max.max(self.retry_backoff), 0)
    }
}

/// `random` ranges from 0 (the shortest delay) to 1 (the longest).
fn backoff_with(first: Duration, max: Duration, attempt: u32, random: f64) -> Duration {
    if max <= first {
        return max;
    }
    let factor = 1.0 + JITTER * (2.0 * random - 1.0);
    Duration::try_from_secs_f64(exponential(first, max, attempt).as_secs_f64() * factor)
        .unwrap_or(max)
        .min(max)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the delays of the first six retries.
    fn check(first_ms: u64, max_ms: u64, random: f64, expected_ms: [u64; 6]) {
        let first = Duration::from_millis(first_ms);
        let max = Duration::from_millis(max_ms);
        let delays = [0, 1, 2, 3, 4, 5].map(|attempt| backoff_with(first, max, attempt, random));
        assert_eq!(delays, expected_ms.map(Duration::from_millis), "random = {random}");
    }

    #[test]
    fn delays_double_with_jitter_up_to_the_maximum() {
        check(100, 1000, 0.0, [80, 160, 320, 640, 800, 800]);
        check(100, 1000, 0.5, [100, 200, 400, 800, 1000, 1000]);
        check(100, 1000, 1.0, [120, 240, 480, 960, 1000, 1000]);
        check(0, 1000, 1.0, [0; 6]);
        assert_eq!(backoff_with(Duration::MAX / 2, Duration::MAX, u32::MAX, 1.0), Duration::MAX);
    }

    #[test]
    fn a_delay_that_starts_at_the_maximum_is_constant() {
        for random in [0.0, 1.0] {
            check(300, 300, random, [300; 6]);
            check(500, 300, random, [300; 6]);
        }
    }

    #[test]
    fn default_retry_delays_spread_over_the_whole_range() {
        fastrand::seed(1);
        let config = ClientConfig::default();
        let delays_ms: Vec<u128> = (0..2000).map(|_| config.retry_delay().as_millis()).collect();
        assert_eq!(delays_ms.iter().min(), Some(&80));
        assert_eq!(delays_ms.iter().max(), Some(&119));
    }
}
