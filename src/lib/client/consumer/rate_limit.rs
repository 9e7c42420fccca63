//! Slows down a request loop that makes no progress.

use std::time::Duration;

use crate::host::{self, Instant};

/// The number of consecutive fast rounds that are allowed. A member needs three or four to join a
/// group.
const BURST_ROUNDS: u32 = 8;

/// The default minimum duration of a round after such a burst.
pub(super) const ROUND_MIN: Duration = Duration::from_millis(50);

/// Limits the rate of one loop. Brokers should delay a response until there is something to report.
/// Without a limit, a client would flood those that respond immediately.
#[derive(Debug, Default)]
pub(super) struct RateLimiter {
    /// When the last round started.
    started: Option<Instant>,
    fast_rounds: u32,
}

impl RateLimiter {
    /// Ends a round. Returns the start of the next one, if it must be delayed.
    pub(super) fn next(&mut self, now: Instant, round_min: Duration) -> Option<Instant> {
        // If the caller skipped the last delay, that delay is not added to this one.
        let due = self.started.map(|started| started.min(now) + round_min).filter(|due| now < *due);
        self.fast_rounds = if due.is_some() { self.fast_rounds.saturating_add(1) } else { 0 };
        let due = if self.fast_rounds >= BURST_ROUNDS { due } else { None };
        self.started = due.or(Some(now));
        due
    }

    /// Ends a round and waits for the next one.
    pub(super) async fn wait(&mut self) {
        if let Some(due) = self.next(Instant::now(), ROUND_MIN) {
            tokio::time::sleep_until(host::to_deadline(due)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_are_delayed_from_the_ninth_until_one_is_slow() {
        let mut limiter = RateLimiter::default();
        let mut now = Instant::now();
        let mut round = |takes_ms| {
            now += Duration::from_millis(takes_ms);
            let ended = now;
            now = limiter.next(now, ROUND_MIN).unwrap_or(now);
            (now - ended).as_millis()
        };
        let waits: Vec<u128> = [1; 10].into_iter().chain([50, 1]).map(&mut round).collect();
        assert_eq!(waits, [0, 0, 0, 0, 0, 0, 0, 0, 49, 49, 0, 0]);
    }

    #[test]
    fn skipped_delays_do_not_accumulate() {
        let mut limiter = RateLimiter::default();
        let now = Instant::now();
        assert_eq!(
            (0..300).filter_map(|_| limiter.next(now, ROUND_MIN)).max().map(|due| due - now),
            Some(ROUND_MIN)
        );
    }
}
