//! Draws progress bars and spinners on stderr.

use std::fmt;
use std::io::{self, IsTerminal as _, Write as _};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use indicatif::{
    HumanBytes, HumanCount, HumanDuration, ProgressBar, ProgressDrawTarget, ProgressState,
    ProgressStyle, WeakProgressBar,
};

use super::Output;

/// Work that finishes sooner gets no progress bar.
const DRAW_DELAY: Duration = Duration::from_secs(1);

/// The bar that is currently drawn. It is process-wide because stderr is.
static ACTIVE_BAR: Mutex<Option<WeakProgressBar>> = Mutex::new(None);

impl Output {
    /// Returns whether stderr is a terminal and the flags allow progress output.
    pub fn shows_progress(&self) -> bool {
        !self.quiet && !self.json && io::stderr().is_terminal()
    }

    pub fn progress(&self, label: &str, length: Option<u64>, unit: Unit) -> Progress {
        Progress {
            enabled: self.shows_progress(),
            started: Instant::now(),
            hidden_since: Instant::now(),
            label: label.to_owned(),
            length,
            unit,
            bar: None,
        }
    }

    /// Awaits `work`, and shows a spinner if it takes longer than a second.
    pub async fn with_spinner<T>(self, label: &str, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        tokio::select! {
            result = &mut work => return result,
            () = tokio::time::sleep(DRAW_DELAY), if self.shows_progress() => (),
        }
        // Dropping the spinner erases it, also if this future is cancelled.
        let bar = register_as_active(
            ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr())
                .with_message(label.to_owned()),
        );
        bar.enable_steady_tick(Duration::from_millis(100));
        work.await
    }
}

/// Writes `lines` with one call, so that other writers cannot interleave. Suspends the progress
/// bar, which would overwrite them.
pub(super) fn write_stderr(lines: &str) {
    let write = || _ = io::stderr().write_all(lines.as_bytes());
    let bar = ACTIVE_BAR.lock().ok().and_then(|active| active.as_ref()?.upgrade());
    match bar {
        Some(bar) => bar.suspend(write),
        None => write(),
    }
}

/// What a progress bar counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Bytes,
    Records,
    Partitions,
}

/// A progress bar that appears after one second.
#[derive(Debug)]
pub struct Progress {
    enabled: bool,
    started: Instant,
    hidden_since: Instant,
    label: String,
    length: Option<u64>,
    unit: Unit,
    bar: Option<ProgressBar>,
}

/// Registers `bar`, so that messages are printed above it.
fn register_as_active(bar: ProgressBar) -> ProgressBar {
    if let Ok(mut active) = ACTIVE_BAR.lock() {
        *active = Some(bar.downgrade());
    }
    bar
}

impl Progress {
    /// Sets the position. This is cheap enough to call for every chunk.
    pub fn set(&mut self, position: u64) {
        if !self.enabled {
            return;
        }
        if self.bar.is_none() && self.hidden_since.elapsed() > DRAW_DELAY {
            self.bar = Some(self.draw(position));
        }
        if let Some(bar) = &self.bar {
            bar.set_position(position);
        }
    }

    /// Creates the bar on stderr, and registers it as [`ACTIVE_BAR`].
    fn draw(&self, position: u64) -> ProgressBar {
        let bar = match self.length {
            Some(length) => ProgressBar::new(length),
            None => ProgressBar::new_spinner(),
        };
        // Include the time before the bar appeared, or the rate would be too high.
        let bar = bar.with_position(position).with_elapsed(self.started.elapsed());
        bar.set_draw_target(ProgressDrawTarget::stderr_with_hz(5));

        let template = match (self.unit, self.length) {
            (Unit::Bytes, Some(_)) => "{msg} {wide_bar} {bytes}/{total_bytes} {rate} {left}",
            (Unit::Bytes, None) => "{msg} {bytes} {rate}",
            (Unit::Records | Unit::Partitions, Some(_)) => {
                "{msg} {wide_bar} {human_pos}/{human_len} {rate} {left}"
            }
            (Unit::Records | Unit::Partitions, None) => "{msg} {human_pos} {rate}",
        };
        if let Ok(style) = ProgressStyle::with_template(template) {
            let unit = self.unit;
            let rate = move |state: &ProgressState, out: &mut dyn fmt::Write| {
                _ = out.write_str(&format_rate(unit, state.pos(), state.elapsed()))
            };
            let left = |state: &ProgressState, out: &mut dyn fmt::Write| {
                _ = out.write_str(&time_left(
                    state.pos(),
                    state.len().unwrap_or(0),
                    state.elapsed(),
                ));
            };
            bar.set_style(style.with_key("rate", rate).with_key("left", left));
        }

        bar.set_message(self.label.clone());
        register_as_active(bar)
    }

    /// Returns whether the bar may still appear.
    pub fn is_enabled(&self) -> bool {
        self.enabled
    }

    /// Erases the bar for at least a second.
    pub fn hide(&mut self) {
        if let Some(bar) = self.bar.take() {
            bar.finish_and_clear();
        }
        self.hidden_since = Instant::now();
    }

    /// Erases the bar permanently.
    pub fn clear(&mut self) {
        self.hide();
        self.enabled = false;
    }
}

/// Formats the average rate since the start.
fn format_rate(unit: Unit, done: u64, elapsed: Duration) -> String {
    let rate =
        u64::try_from(u128::from(done) * 1000 / elapsed.as_millis().max(1)).unwrap_or(u64::MAX);
    match unit {
        Unit::Bytes => format!("{}/s", HumanBytes(rate)),
        Unit::Records | Unit::Partitions => format!("{}/s", HumanCount(rate)),
    }
}

/// Estimates the remaining time from the average rate. Returns an empty string if nothing is done
/// yet.
fn time_left(done: u64, total: u64, elapsed: Duration) -> String {
    let left = Duration::try_from_secs_f64(
        elapsed.as_secs_f64() * total.saturating_sub(done) as f64 / done as f64,
    );
    left.map(|left| format!("{:#}", HumanDuration(left))).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_is_averaged_from_the_start() {
        let elapsed = Duration::from_secs(2);
        assert_eq!(
            [format_rate(Unit::Records, 300_001, elapsed), format_rate(Unit::Bytes, 4096, elapsed)],
            ["150,000/s", "2.00 KiB/s"]
        );
        assert_eq!([time_left(100, 600, elapsed), time_left(0, 600, elapsed)], ["10s", ""]);
    }
}
