//! How fast replicas may catch up (KIP-73): what is copied on one side comes out of a store that fills at a rate. Must never know who copies what.

use std::sync::Mutex;

use crate::broker::runtime::lock::MutexExt as _;
use crate::types::Tick;

/// A longer pause is looked at again after so many milliseconds: the rate may be another one by then.
const PAUSE_MS_MAX: u64 = 1000;

/// The store holds what may be copied in one second, and is full where nothing was copied yet.
#[derive(Debug, Default)]
pub struct Throttle {
    /// When it was last looked at, and how many bytes were in it then; below zero, so many were copied too early.
    left: Mutex<Option<(Tick, f64)>>,
}

impl Throttle {
    /// Until when nothing may be copied at that rate, in bytes a second; `None` where something may. One answer may take more than there is.
    pub fn pause(&self, now: Tick, rate: u64) -> Option<Tick> {
        let left = self.take(now, rate, 0);
        let pause_ms = (-left * 1000.0 / rate as f64).ceil();
        // A float beyond the type's end becomes its end, also where the rate is 0.
        (left < 0.0).then(|| now.plus_ms((pause_ms as u64).clamp(1, PAUSE_MS_MAX)))
    }

    /// Takes out what was copied. Returns what is left.
    pub fn take(&self, now: Tick, rate: u64, bytes_len: usize) -> f64 {
        let full = rate as f64;
        let mut store = self.left.locked();
        let left = store.map_or(full, |(at, left)| (left + full * now.ms_since(at) as f64 / 1000.0).min(full)) - bytes_len as f64;
        // Two tasks may look at the clock in one order and come here in the other.
        let at = store.map_or(now, |(at, _)| at.max(now));
        *store = Some((at, left));
        left
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Tick {
        Tick::from_ms(ms)
    }

    #[test]
    fn copies_keep_to_the_rate() {
        let throttle = Throttle::default();
        assert_eq!(throttle.pause(at(0), 1000), None);
        throttle.take(at(0), 1000, 1500);
        assert_eq!(throttle.pause(at(0), 1000), Some(at(500)));
        assert_eq!(throttle.pause(at(499), 1000), Some(at(500)));
        assert_eq!(throttle.pause(at(500), 1000), None);
        // However long nothing was copied, no more than a second's worth comes at once.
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
    fn another_rate_holds_at_once() {
        let throttle = Throttle::default();
        throttle.take(at(0), 0, 1);
        assert_eq!(throttle.pause(at(50_000), 0), Some(at(51_000)), "nothing more is ever copied");
        assert_eq!(throttle.pause(at(50_001), 1000), None);
        throttle.take(at(50_001), 1, 1 << 30);
        assert_eq!(throttle.pause(at(50_002), 1), Some(at(51_002)));
        assert!(throttle.pause(at(50_003), 1 << 31).is_some());
        assert_eq!(throttle.pause(at(51_003), 1 << 31), None);
    }
}
