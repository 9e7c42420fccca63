//! A process that stood still, stopped by a signal or a freezer, goes on as if it had not: it would answer what has queued in its sockets
//! as the leader that it was. Owns from when on clients have to wait; must never know what they ask.

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::Notify;
use tokio::time::Instant;

/// Until when this node cannot have been replaced without its knowledge for having stood still. That is a time and no flag, because requests
/// may be served before any timer rings.
pub struct Standstill {
    origin: Instant,
    /// From `origin`.
    sure_until_ms: AtomicU64,
    moved: Notify,
}

impl Standstill {
    /// One of which nobody has taken care yet: it holds up nobody.
    pub(super) fn new() -> Standstill {
        Standstill { origin: Instant::now(), sure_until_ms: AtomicU64::new(u64::MAX), moved: Notify::new() }
    }

    /// Whether the node may have stood still before that moment, and has not caught up since.
    pub fn is_unsure(&self, moment: Instant) -> bool {
        self.sure_until_ms.load(Ordering::Relaxed) < self.ms_of(moment)
    }

    /// Waits until it has.
    pub async fn caught_up(&self, moment: Instant) {
        loop {
            let moved = self.moved.notified();
            if !self.is_unsure(moment) {
                return;
            }
            moved.await;
        }
    }

    pub(super) fn set_sure_until(&self, moment: Instant) {
        self.sure_until_ms.store(self.ms_of(moment), Ordering::Relaxed);
        self.moved.notify_waiters();
    }

    fn ms_of(&self, moment: Instant) -> u64 {
        u64::try_from(moment.saturating_duration_since(self.origin).as_millis()).unwrap_or(u64::MAX)
    }
}
