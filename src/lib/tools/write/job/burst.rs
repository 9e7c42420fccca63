//! Limits the data between two flushes to what the target can take in about two seconds.
//!
//! A full producer buffer could take a slow target minutes to drain, which would exceed the
//! transaction timeout and delay checkpoints.

use std::time::Duration;

/// The initial and minimum burst size.
const BYTES_MIN: usize = 1 << 20;
/// The burst size doubles after a flush that is faster than this, and halves otherwise.
const FLUSH_TARGET: Duration = Duration::from_secs(2);

/// The records sent since the last flush.
pub(super) struct Burst {
    bytes_len: usize,
    /// The size that triggers a flush.
    bytes_max: usize,
    /// Whether a flush has ever been slow.
    pub is_target_slow: bool,
}

impl Default for Burst {
    fn default() -> Burst {
        Burst { bytes_len: 0, bytes_max: BYTES_MIN, is_target_slow: false }
    }
}

impl Burst {
    /// Counts records. Returns whether the burst is complete.
    pub fn add(&mut self, bytes_len: usize) -> bool {
        self.bytes_len += bytes_len;
        self.bytes_len >= self.bytes_max
    }

    /// Starts the next burst, with a size that suits the duration of the flush.
    pub fn on_flush(&mut self, elapsed: Duration) {
        let is_slow = elapsed >= FLUSH_TARGET;
        let next = if is_slow { self.bytes_max / 2 } else { self.bytes_max.saturating_mul(2) };
        self.is_target_slow |= is_slow;
        self.bytes_len = 0;
        self.bytes_max = next.max(BYTES_MIN);
    }
}
