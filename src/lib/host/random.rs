//! Random numbers.

/// Fills `bytes` with randomness that is fit for secrets.
pub fn try_fill(bytes: &mut [u8]) -> Result<(), getrandom::Error> {
    #[cfg(test)]
    if super::simulated::is_running() {
        super::simulated::with_random(|random| random.fill(bytes));
        return Ok(());
    }
    getrandom::fill(bytes)
}

/// Like [`try_fill`], for callers that cannot go on without.
pub fn fill(bytes: &mut [u8]) {
    try_fill(bytes).expect("the system always has randomness");
}

/// Returns a cheap random number from 0 to just below 1, for jitter.
pub fn fraction() -> f64 {
    #[cfg(test)]
    if super::simulated::is_running() {
        return super::simulated::with_random(fastrand::Rng::f64);
    }
    fastrand::f64()
}
