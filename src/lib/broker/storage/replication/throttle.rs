//! A token bucket that limits replication traffic (KIP-73).

use std::sync::Mutex;

use crate::broker::runtime::lock::MutexExt as _;
use crate::types::Tick;

/// A longer pause is split, because the rate may change during it.
const PAUSE_MS_MAX: u64 = 1000;

/// A bucket that holds one second's worth of bytes and starts full.
#[derive(Debug, Default)]
pub struct Throttle {
    /// The time of the last update, and the balance in bytes. A negative balance is a debt.
    balance: Mutex<Option<(Tick, f64)>>,
}

impl Throttle {
    /// Returns until when replication must pause at `rate` bytes per second, or `None` if it may
    /// proceed. One response may overdraw the bucket.
    pub fn pause(&self, now: Tick, rate: u64) -> Option<Tick> {
        let balance = self.take(now, rate, 0);
        let pause_ms = (-balance * 1000.0 / rate as f64).ceil();
        // The cast saturates, which also covers a rate of 0.
        (balance < 0.0).then(|| now.plus_ms((pause_ms as u64).clamp(1, PAUSE_MS_MAX)))
    }

    /// Refills the bucket, takes `bytes_len` from it, and returns the balance.
    pub fn take(&self, now: Tick, rate: u64, bytes_len: usize) -> f64 {
        let capacity = rate as f64;
        let mut bucket = self.balance.locked();
        let balance = bucket.map_or(capacity, |(at, balance)| {
            (balance + capacity * now.ms_since(at) as f64 / 1000.0).min(capacity)
        }) - bytes_len as f64;
        // Two tasks may read the clock in one order and take the lock in the other.
        let at = bucket.map_or(now, |(at, _)| at.max(now));
        *bucket = Some((at, balance));
        balance
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Tick {
        Tick::from_ms(ms)
    }

    #[test]
    fn throughput_matches_the_rate() {
        let throttle = Throttle::default();
        assert_eq!(throttle.pause(at(0), 1000), None);
        throttle.take(at(0), 1000, 1500);
        assert_eq!(throttle.pause(at(0), 1000), Some(at(500)));
        assert_eq!(throttle.pause(at(499), 1000), Some(at(500)));
        assert_eq!(throttle.pause(at(500), 1000), None);
        // After any idle time, the burst is at most one second's worth.
        throttle.take(at(60_000), 1000, 1001);
        assert_eq!(throttle.pause(at(60_000), 1000), Some(at(60_001)));
        let mut copied = 0;
        for ms in (60_001..70_001).filter(|ms| ms % 7 == 0) {
            if throttle.pause(at(ms), 1000).is_none() {
                throttle.take(at(ms), 1000, 300);
                copied += 300;
            }
        }
        assert!((9_700..=10_300).contains(&copied), "{copied} bytes in ten seconds");
    }

    #[test]
    fn rate_change_applies_immediately() {
        let throttle = Throttle::default();
        throttle.take(at(0), 0, 1);
        assert_eq!(throttle.pause(at(50_000), 0), Some(at(51_000)), "a rate of 0 never refills");
        assert_eq!(throttle.pause(at(50_001), 1000), None);
        throttle.take(at(50_001), 1, 1 << 30);
        assert_eq!(throttle.pause(at(50_002), 1), Some(at(51_002)));
        assert!(throttle.pause(at(50_003), 1 << 31).is_some());
        assert_eq!(throttle.pause(at(51_003), 1 << 31), None);
    }
}
