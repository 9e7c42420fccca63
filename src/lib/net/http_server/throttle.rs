//! Slows down the guessing of passwords, for one user name and across all of them.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep, timeout};

/// A failed attempt keeps its slot for [`FAILURE_DELAY`]. That limits the rate of all failures,
/// and with [`FAILURES_KEPT`] the size of the table.
const SLOTS: usize = 4;
const FAILURE_DELAY: Duration = Duration::from_secs(1);
const SLOT_TIMEOUT: Duration = Duration::from_secs(10);
/// From this many failures on, a name must wait before its next attempt.
const FAILURES_BEFORE_BACKOFF: u32 = 5;
const BACKOFF_MIN: Duration = Duration::from_secs(15);
/// Anyone can fail under another user's name, so the wait stays short.
const BACKOFF_MAX: Duration = Duration::from_secs(60);
const FAILURES_KEPT: Duration = Duration::from_secs(900);

pub struct Throttle {
    slots: Semaphore,
    /// By the lowercase name, because a directory behind SASL/PLAIN may ignore case.
    failures: Mutex<HashMap<String, Failures>>,
}

/// Why a password may not be tried now.
#[derive(Debug, thiserror::Error)]
pub enum Throttled {
    #[error("Too many sign-ins are in progress. Try again.")]
    Busy,
    #[error("Too many failed attempts. Try again in {seconds} s.")]
    BackingOff { seconds: u64 },
}

struct Failures {
    count: u32,
    last: Instant,
}

/// The permission to try one password. Dropping it counts neither as a success nor as a failure.
pub struct Attempt<'a> {
    throttle: &'a Throttle,
    name: String,
    _slot: SemaphorePermit<'a>,
}

impl Throttle {
    pub fn new() -> Throttle {
        Throttle { slots: Semaphore::new(SLOTS), failures: Mutex::default() }
    }

    /// Waits for a slot. Fails if there is none, or if this name must wait.
    pub async fn begin(&self, user: &str) -> Result<Attempt<'_>, Throttled> {
        let Ok(Ok(slot)) = timeout(SLOT_TIMEOUT, self.slots.acquire()).await else {
            return Err(Throttled::Busy);
        };
        let name = user.to_lowercase();
        let mut failures = self.failures();
        failures.retain(|_, failures| failures.last.elapsed() < FAILURES_KEPT);
        let wait = failures.get(&name).map_or(Duration::ZERO, Failures::remaining_backoff);
        if !wait.is_zero() {
            return Err(Throttled::BackingOff { seconds: wait.as_secs() + 1 });
        }
        Ok(Attempt { throttle: self, name, _slot: slot })
    }

    fn failures(&self) -> MutexGuard<'_, HashMap<String, Failures>> {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Failures {
    fn remaining_backoff(&self) -> Duration {
        let Some(doublings) = self.count.checked_sub(FAILURES_BEFORE_BACKOFF) else {
            return Duration::ZERO;
        };
        let backoff = BACKOFF_MIN.saturating_mul(2_u32.saturating_pow(doublings));
        backoff.min(BACKOFF_MAX).saturating_sub(self.last.elapsed())
    }
}

impl Attempt<'_> {
    pub fn succeed(self) {
        self.throttle.failures().remove(&self.name);
    }

    pub async fn fail(self) {
        self.record_failure();
        sleep(FAILURE_DELAY).await;
    }

    fn record_failure(&self) {
        let mut failures = self.throttle.failures();
        let earlier = failures.get(&self.name).map_or(0, |failures| failures.count);
        let count = earlier.saturating_add(1);
        failures.insert(self.name.clone(), Failures { count, last: Instant::now() });
    }
}
