//! Decides what follows each attempt to process the first records of a partition.

use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use nix::libc::{SIGHUP, SIGINT, SIGTERM};

use super::options::ExecOptions;
use super::runner::{Ending, Outcome};

/// A service manager signals klog and its commands in any order. If a termination signal has ended
/// the last attempt, klog waits this long for its own before it gives the record up.
pub const SIGNAL_GRACE: Duration = Duration::from_secs(1);

/// The attempts for one batch, or for one record without `--batch`.
pub struct Delivery {
    /// The number of records that are not processed yet.
    pub records_count: usize,
    /// Set once the batch has used up its retries: the number of commands that got all of it. Its
    /// records then go to a command one by one.
    split_after: Option<u32>,
    /// The number of commands that got the current records.
    pub delivery_count: u32,
    /// How many of those have failed, not counting the failures of a batch that was split.
    failures: u32,
    pub step: Step,
    /// When the delay before `step` began, and its length.
    delay: (Instant, Duration),
}

/// The next action for a delivery: run the command, or give up.
#[derive(Clone)]
pub enum Step {
    Run,
    /// The record has used up its retries. This was the last outcome.
    GiveUp(Outcome),
}

/// The action after a failed command. `Split` retries a batch record by record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterFailure {
    Retry(Duration),
    Split,
    GiveUp,
}

impl Delivery {
    pub fn new(records_count: usize, now: Instant) -> Delivery {
        Delivery {
            records_count,
            split_after: None,
            delivery_count: 0,
            failures: 0,
            step: Step::Run,
            delay: (now, Duration::ZERO),
        }
    }

    /// Returns the number of records that the current command gets.
    pub fn current_count(&self) -> usize {
        if self.split_after.is_some() { 1 } else { self.records_count }
    }

    /// Returns the time until the next step is due.
    pub fn due_in(&self, now: Instant) -> Duration {
        let (since, delay) = self.delay;
        delay.saturating_sub(now.saturating_duration_since(since))
    }

    /// Moves past the current records, which are processed or have become a dead letter.
    pub fn advance(&mut self, now: Instant) {
        *self = Delivery {
            split_after: self.split_after,
            delivery_count: self.split_after.unwrap_or(0),
            ..Delivery::new(self.records_count - self.current_count(), now)
        };
    }

    pub fn fail(&mut self, outcome: Outcome, options: &ExecOptions, now: Instant) -> AfterFailure {
        self.failures = self.failures.saturating_add(1);
        if self.failures <= options.retries {
            let delay = options.retry_delay(self.failures);
            self.delay = (now, delay);
            return AfterFailure::Retry(delay);
        }
        let is_signalled = matches!(outcome.ending, Ending::Exited(it) if is_terminated(it));
        self.delay = (now, if is_signalled { SIGNAL_GRACE } else { Duration::ZERO });
        if self.current_count() > 1 {
            self.split_after = Some(self.delivery_count);
            self.failures = 0;
            return AfterFailure::Split;
        }
        self.step = Step::GiveUp(outcome);
        AfterFailure::GiveUp
    }
}

/// Returns whether a termination signal ended the shell, or a program that the shell ran.
pub fn is_terminated(status: ExitStatus) -> bool {
    let signal = status.signal().or(status.code().map(|code| code - 128));
    matches!(signal, Some(SIGHUP | SIGINT | SIGTERM))
}
