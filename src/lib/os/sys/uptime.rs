//! A monotonic clock that, unlike `Instant`, keeps running while the machine is suspended.
#![allow(unsafe_code)]

use std::time::Duration;

use nix::libc;

#[cfg(target_os = "linux")]
const CLOCK: libc::clockid_t = libc::CLOCK_BOOTTIME;
#[cfg(target_os = "macos")]
const CLOCK: libc::clockid_t = libc::CLOCK_MONOTONIC;

/// Returns the time since the machine started. Setting the system's time does not change it.
pub(crate) fn uptime() -> Duration {
    #[cfg(test)]
    if crate::host::simulated::is_running() {
        return crate::host::simulated::elapsed();
    }
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the call writes one `timespec`, and `time` is one.
    let result = unsafe { libc::clock_gettime(CLOCK, &raw mut time) };
    assert_eq!(result, 0, "every supported system has this clock");
    Duration::new(u64::try_from(time.tv_sec).unwrap_or(0), u32::try_from(time.tv_nsec).unwrap_or(0))
}
