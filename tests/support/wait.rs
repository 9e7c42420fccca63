//! Waits for conditions with a deadline. This is the only file of the tests that sleeps.

use std::thread;
use std::time::{Duration, Instant};

/// Timeout for any step of a test. It is generous because a busy machine can stall for a long time.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Polls `condition` until it returns a value. Panics with `what` after `deadline`.
#[track_caller]
pub fn until<T>(what: &str, deadline: Duration, condition: impl FnMut() -> Option<T>) -> T {
    let Some(found) = poll(deadline, condition) else { panic!("not within {deadline:?}: {what}") };
    found
}

/// Takes as long as a simulated link needs for `bytes`. It limits a rate, and must not be used to
/// wait for anything.
pub async fn transmit(bytes: usize, bytes_per_s: usize) {
    tokio::time::sleep(Duration::from_millis((bytes * 1000 / bytes_per_s) as u64)).await;
}

/// Polls `condition` until it returns a value or `deadline` has passed.
pub fn poll<T>(deadline: Duration, mut condition: impl FnMut() -> Option<T>) -> Option<T> {
    let start = Instant::now();
    loop {
        let attempt = Instant::now();
        let found = condition();
        if found.is_some() || start.elapsed() >= deadline {
            return found;
        }
        // An expensive condition, such as one that starts a process, backs off to leave the CPU to
        // what is awaited.
        thread::sleep(
            (attempt.elapsed() * 4)
                .min(start.elapsed() / 10)
                .clamp(Duration::from_millis(5), Duration::from_millis(200)),
        );
    }
}

/// Delays a mock's response, for a test whose input is a slow network. To wait for something, use
/// [`until`].
pub fn inject_latency(latency: Duration) {
    thread::sleep(latency);
}
