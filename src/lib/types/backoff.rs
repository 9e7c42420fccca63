//! Exponential backoff, and the delays before failed operations are retried.
//!
//! A [`Backoff`] grows with each failure, and a `Duration` stays the same. The simulations run most
//! of these policies, so a changed delay gives their fixed seeds other schedules.

use std::time::Duration;

use crate::host;

/// Another thread or process is about to release a descriptor or a directory.
pub const RESOURCE_BUSY: Duration = Duration::from_millis(10);
/// The previous transaction is completing, which takes milliseconds. This delay replaces
/// `retry.backoff.ms`, and grows like it.
pub const CONCURRENT_TRANSACTIONS: Duration = Duration::from_millis(10);
/// The controller or a partition's leader is changing.
pub const LEADER_CHANGE: Duration = Duration::from_millis(25);
/// `accept` or `listen` has failed, for example for lack of file descriptors.
pub const LISTENER: Duration = Duration::from_millis(50);
/// A broker's registration or heartbeat has failed, or could not be sent.
pub const BROKER_HEARTBEAT: Duration = Duration::from_millis(50);
/// A request or a flush has failed, and the next one will probably succeed.
pub const TRANSIENT_FAILURE: Duration = Duration::from_millis(100);
/// The cause will probably last for a while, like a full disk or a server that is down.
pub const OUTAGE: Duration = Duration::from_secs(1);
/// Files could not be loaded or deleted. Each attempt is expensive.
pub const STORAGE_FAILURE: Duration = Duration::from_secs(3);

/// The persistent connection to another node has failed.
pub const PEER_RECONNECT: Backoff = Backoff::from_millis(10, 250);
/// A replica fetch or the write of a transaction marker has failed. For fetches,
/// `replica.fetch.backoff.ms` replaces the maximum.
pub const INTER_BROKER: Backoff = Backoff::from_millis(10, 500);
/// A share-partition could not load or store its state, or write its dead letters.
pub const SHARE_STATE: Backoff = Backoff::from_millis(20, 500);
/// An HTTP server has responded with status 429 or 5xx.
pub const HTTP: Backoff = Backoff::from_millis(250, 5_000);
/// A broker has reported its connection rate limit, which it counts per second.
pub const CONNECTION_RATE_LIMIT: Backoff = Backoff::from_millis(500, 4_000);

/// The largest deviation from the nominal delay, as a fraction of it.
const JITTER: f64 = 0.2;

/// A delay that doubles with each retry, up to a maximum.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    /// The delay before the first retry.
    pub first: Duration,
    /// The longest delay. If it is less than `first`, it is the only delay.
    pub max: Duration,
}

impl Backoff {
    const fn from_millis(first_ms: u64, max_ms: u64) -> Backoff {
        Backoff { first: Duration::from_millis(first_ms), max: Duration::from_millis(max_ms) }
    }

    /// Returns the delay before retry number `retry`, counted from 0.
    pub fn delay(self, retry: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(retry)).min(self.max)
    }

    /// Returns [`Backoff::delay`] plus or minus 20 % (KIP-580), so that clients that failed
    /// together do not all retry together. The result is at most `max`. If `first >= max`, it is
    /// exactly `max`, which tests that depend on the delay rely on.
    pub fn jittered(self, retry: u32) -> Duration {
        self.jittered_by(retry, host::random::fraction())
    }

    /// `random` ranges from 0 (the shortest delay) to 1 (the longest).
    fn jittered_by(self, retry: u32, random: f64) -> Duration {
        if self.first >= self.max {
            return self.max;
        }
        let factor = 1.0 + JITTER * (2.0 * random - 1.0);
        let seconds = self.delay(retry).as_secs_f64() * factor;
        Duration::try_from_secs_f64(seconds).unwrap_or(self.max).min(self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the delays of the first six retries.
    fn check(first_ms: u64, max_ms: u64, random: f64, expected_ms: [u64; 6]) {
        let backoff = Backoff::from_millis(first_ms, max_ms);
        let delays = [0, 1, 2, 3, 4, 5].map(|retry| backoff.jittered_by(retry, random));
        assert_eq!(delays, expected_ms.map(Duration::from_millis), "random = {random}");
    }

    #[test]
    fn delays_double_with_jitter_up_to_the_maximum() {
        check(100, 1000, 0.0, [80, 160, 320, 640, 800, 800]);
        check(100, 1000, 0.5, [100, 200, 400, 800, 1000, 1000]);
        check(100, 1000, 1.0, [120, 240, 480, 960, 1000, 1000]);
        check(0, 1000, 1.0, [0; 6]);
        let longest = Backoff { first: Duration::MAX / 2, max: Duration::MAX };
        assert_eq!(longest.jittered_by(u32::MAX, 1.0), Duration::MAX);
    }

    #[test]
    fn a_delay_that_starts_at_the_maximum_is_constant() {
        for random in [0.0, 1.0] {
            check(300, 300, random, [300; 6]);
            check(500, 300, random, [300; 6]);
        }
    }
}
