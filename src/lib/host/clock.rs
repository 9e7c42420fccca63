//! The monotonic clock and the wall clock.

use std::time::SystemTime;

#[cfg(not(test))]
pub use std::time::Instant;
/// Unlike the standard one, it follows a runtime whose clock is paused.
#[cfg(test)]
pub use tokio::time::Instant;

/// Converts the instant of a tokio timer.
#[inline]
pub fn to_instant(instant: tokio::time::Instant) -> Instant {
    #[cfg(test)]
    return instant;
    #[cfg(not(test))]
    return instant.into_std();
}

/// Returns the time that this machine's own clock shows.
#[inline]
pub fn system_time() -> SystemTime {
    #[cfg(test)]
    if let Some(machine) = super::simulated::current_machine() {
        return machine.system_time();
    }
    SystemTime::now()
}

/// Converts an instant to the type that tokio's timers take.
#[inline]
pub fn to_deadline(instant: Instant) -> tokio::time::Instant {
    #[cfg(test)]
    return instant;
    #[cfg(not(test))]
    return instant.into();
}
