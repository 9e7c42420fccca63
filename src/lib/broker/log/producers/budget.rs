//! Bounds the producer state of all logs in the process. An entry is one producer on one partition.
//!
//! | Entries, relative to the limit | Effect |
//! |---|---|
//! | 3/4 | Idle producers expire early |
//! | 1 | Leaders reject producers that are new to a partition |
//! | 3/2 | The oldest entries are evicted. Only replication and recovery get here, because they cannot reject a batch |

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

use crate::broker::log::Log;
use crate::os::usable_memory;
use crate::types::limits::PRODUCERS_PER_PARTITION_MAX;

/// The heap size of an entry with five batches, including its share of a half-full B-tree node.
const ENTRY_BYTES: usize = 400;
/// Three times the longest default delivery timeout, which is librdkafka's.
const EARLY_EXPIRY_MS: i64 = 15 * 60_000;
/// A partition with fewer entries is never evicted from, because its oldest producers are likely to
/// be active.
const EVICTION_ENTRIES_MIN: usize = 1024;
const WARNING_INTERVAL_S: u64 = 60;

static ENTRIES: AtomicUsize = AtomicUsize::new(0);
static ENTRIES_MAX: LazyLock<usize> = LazyLock::new(|| usable_memory() / 4 / ENTRY_BYTES);

/// One log's contribution to the total.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct EntryCount(usize);

impl EntryCount {
    pub(super) fn set(&mut self, count: usize) {
        if count != self.0 {
            ENTRIES.fetch_add(count.wrapping_sub(self.0), Ordering::Relaxed);
            self.0 = count;
        }
    }
}

impl Clone for EntryCount {
    fn clone(&self) -> EntryCount {
        let mut copy = EntryCount(0);
        copy.set(self.0);
        copy
    }
}

impl Drop for EntryCount {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// The number of entries in the process, and their limit.
#[derive(Clone, Copy)]
pub(super) struct Usage {
    entries: usize,
    entries_max: usize,
}

impl Usage {
    pub(super) fn current() -> Usage {
        Usage { entries: ENTRIES.load(Ordering::Relaxed), entries_max: *ENTRIES_MAX }
    }

    /// How long an idle producer is kept.
    pub(super) fn expiry_ms(self, configured_ms: i64) -> i64 {
        if self.entries >= self.entries_max / 4 * 3 {
            configured_ms.min(EARLY_EXPIRY_MS)
        } else {
            configured_ms
        }
    }

    fn is_full(self) -> bool {
        self.entries >= self.entries_max
    }

    /// Whether a partition with this many entries must evict some before it adds one.
    pub(super) fn must_evict(self, partition_entries: usize) -> bool {
        partition_entries >= PRODUCERS_PER_PARTITION_MAX
            || (partition_entries >= EVICTION_ENTRIES_MIN
                && self.entries >= self.entries_max / 2 * 3)
    }
}

/// An action that the limit has forced.
#[derive(Clone, Copy)]
pub(super) enum LimitEvent {
    ExpiredEarly,
    Rejected,
    Evicted,
}

impl LimitEvent {
    /// Logs each kind at most once a minute.
    #[cold]
    pub(super) fn log(self) {
        static START: LazyLock<Instant> = LazyLock::new(Instant::now);
        static LAST_INTERVAL: [AtomicU64; 3] = [const { AtomicU64::new(u64::MAX) }; 3];
        let interval = START.elapsed().as_secs() / WARNING_INTERVAL_S;
        if LAST_INTERVAL[self as usize].swap(interval, Ordering::Relaxed) == interval {
            return;
        }
        let (event, effect) = match self {
            LimitEvent::ExpiredEarly => (
                "producers_expired_early",
                "expired those idle for 15 minutes, so their retries are not deduplicated",
            ),
            LimitEvent::Rejected => ("producer_rejected", "rejecting new ones until others expire"),
            LimitEvent::Evicted => (
                "producers_evicted",
                "evicted the oldest of a partition, so their retries are not deduplicated",
            ),
        };
        let Usage { entries, entries_max } = Usage::current();
        let advice = "reuse producers, lower producer.id.expiration.ms or add memory";
        tracing::warn!(
            target: "klog::broker",
            %event,
            entries,
            entries_max,
            "too many idempotent producers: {effect}; {advice}"
        );
    }
}

impl Log {
    /// Whether [`Log::admits_producer`] can be false. Needs no lock.
    pub(crate) fn is_producer_state_full() -> bool {
        Usage::current().is_full()
    }

    /// Whether this log knows the producer, or there is memory for another. Logs a rejection.
    pub(crate) fn admits_producer(&self, producer_id: i64) -> bool {
        let admits =
            self.producers.entries.contains_key(&producer_id) || !Log::is_producer_state_full();
        if !admits {
            LimitEvent::Rejected.log();
        }
        admits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_comes_before_rejection_and_eviction_comes_last() {
        for (entries, expected) in [
            (2999, [false; 3]),
            (3000, [true, false, false]),
            (4000, [true, true, false]),
            (5999, [true, true, false]),
            (6000, [true; 3]),
        ] {
            let usage = Usage { entries, entries_max: 4000 };
            assert_eq!(
                [
                    usage.expiry_ms(i64::MAX) == EARLY_EXPIRY_MS,
                    usage.is_full(),
                    usage.must_evict(2000)
                ],
                expected,
                "{entries}"
            );
            assert_eq!(usage.expiry_ms(10), 10);
            assert!(!usage.must_evict(10));
        }
    }
}
