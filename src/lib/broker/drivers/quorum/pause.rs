//! Holds back client requests after the process was paused, for example by SIGSTOP or a cgroup
//! freezer.
//!
//! A resumed process would otherwise serve the requests queued in its sockets as the leader,
//! although it may have been replaced.

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::Notify;
use tokio::time::Instant;

/// The time until which this node is known not to have been paused. The heartbeat task keeps
/// advancing it.
///
/// It is a time and not a flag, because a resumed process may serve requests before any timer
/// fires.
pub struct PauseDetector {
    origin: Instant,
    /// Relative to `origin`.
    fresh_until_ms: AtomicU64,
    advanced: Notify,
}

impl PauseDetector {
    /// Creates a detector that holds nothing back until a time is set.
    pub(super) fn new() -> PauseDetector {
        PauseDetector {
            origin: Instant::now(),
            fresh_until_ms: AtomicU64::new(u64::MAX),
            advanced: Notify::new(),
        }
    }

    /// Returns whether the node may have been paused before `moment` and has not caught up since.
    pub fn may_be_stale(&self, moment: Instant) -> bool {
        self.ms_of(moment) > self.fresh_until_ms.load(Ordering::Relaxed)
    }

    /// Waits until [`PauseDetector::may_be_stale`] is false for `moment`.
    pub async fn caught_up(&self, moment: Instant) {
        loop {
            let advanced = self.advanced.notified();
            if !self.may_be_stale(moment) {
                return;
            }
            advanced.await;
        }
    }

    pub(super) fn set_fresh_until(&self, moment: Instant) {
        self.fresh_until_ms.store(self.ms_of(moment), Ordering::Relaxed);
        self.advanced.notify_waiters();
    }

    fn ms_of(&self, moment: Instant) -> u64 {
        u64::try_from(moment.saturating_duration_since(self.origin).as_millis()).unwrap_or(u64::MAX)
    }
}
