//! Limits the data between two flushes to what the target can take in about two seconds.
//!
//! A full producer buffer could take a slow target minutes to drain, which would exceed the
//! transaction timeout and delay checkpoints.

use std::time::{Duration, Instant};

use super::stall::StallMonitor;
use crate::client::{NewRecord, Producer};
use crate::tools::ToolError;

/// The initial and minimum burst size.
const BYTES_MIN: usize = 1 << 20;
/// The burst size doubles after a flush that is faster than this, and halves otherwise.
const FLUSH_TARGET: Duration = Duration::from_secs(2);

/// The records sent since the last flush.
pub struct Burst {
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
    /// Counts a record's key, value and headers.
    pub fn add(&mut self, record: &NewRecord<'_>) {
        let len = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
        self.bytes_len += len(record.key) + len(record.value);
        self.bytes_len +=
            record.headers.iter().map(|header| header.key.len() + len(header.value)).sum::<usize>();
    }

    /// Flushes at the end of the burst, and adapts the size of the next one to the speed of the
    /// target.
    pub fn flush_if_full(
        &mut self,
        producer: &Producer,
        stall: &StallMonitor<'_>,
    ) -> Result<(), ToolError> {
        if self.bytes_len >= self.bytes_max {
            let began = Instant::now();
            stall.wait_for_all(producer.flush())??;
            let next = if began.elapsed() < FLUSH_TARGET {
                self.bytes_max.saturating_mul(2)
            } else {
                self.is_target_slow = true;
                self.bytes_max / 2
            };
            self.bytes_len = 0;
            self.bytes_max = next.max(BYTES_MIN);
        }
        Ok(())
    }
}
