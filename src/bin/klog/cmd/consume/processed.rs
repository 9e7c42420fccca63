//! Decides at the end of a run how much of what was read from stdout counts as processed.
//!
//! Reading a record does not prove that it was processed. A program that fails may have any amount
//! of its input in a buffer, so nothing of the run counts then.

use std::process::ExitStatus;
use std::time::{Duration, Instant};

use klog::internal::os::sys;
use klog::internal::tools::CancellationToken;

use super::exec::delivery::{SIGNAL_GRACE, is_terminated};
use super::pipeline::{Activity, PipelineStatus, is_stderr_in_stdout};
use super::stdout::TrackedStdout;
use super::watcher::Watcher;
use crate::error::{self, Failure, SilentExit};
use crate::output::Output;

const CHECK_INTERVAL: Duration = Duration::from_millis(2);
/// How long stages that will not see the end of their input get to fail on what they have.
const BLOCKED_WAIT: Duration = Duration::from_millis(200);
/// How long the stages get to end after a signal has stopped a run in follow mode.
const SHUTDOWN_WAIT: Duration = Duration::from_secs(2);

/// What the reader of stdout has processed.
pub enum Processed {
    /// If the reader is still running, the watcher can undo this.
    AllRead(Option<Watcher>),
    /// The reader succeeded before the end of its input, and may have dropped part of its last read.
    BeforeLastRead,
    /// The reader failed, for this reason.
    Nothing(String),
}

/// How a run has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunEnd {
    /// It has reached the end that `-e`, `-c` or a range sets.
    Complete,
    /// It has such an end, but stopped before it.
    Incomplete,
    /// It has no such end.
    Following,
}

impl RunEnd {
    pub fn new(is_bounded: bool, has_succeeded: bool) -> RunEnd {
        match (is_bounded, has_succeeded) {
            (true, true) => RunEnd::Complete,
            (true, false) => RunEnd::Incomplete,
            (false, _) => RunEnd::Following,
        }
    }
}

/// Fails if there is no stdout, because a group would lose all that it prints.
pub fn require_stdout() -> Result<(), Failure> {
    if !sys::was_stdout_closed() {
        return Ok(());
    }
    let failure = Failure::usage("stdout is closed, so the group would lose its records");
    Err(failure.hint("to discard them, redirect stdout to /dev/null"))
}

/// Prints the error of a run at once if [`wait_for_reader`] is about to close stderr.
pub fn report_before_closing(result: anyhow::Result<()>, out: Output) -> anyhow::Result<()> {
    let Err(error) = &result else { return result };
    if error::is_broken_pipe(error) || error.is::<SilentExit>() || !is_stderr_in_stdout() {
        return result;
    }
    let failure = error::classify(error);
    out.error(&failure);
    Err(SilentExit(failure.status).into())
}

/// Ends the reader's input and waits for its result. Calls `keep_alive` meanwhile.
pub async fn wait_for_reader(
    stdout: &mut TrackedStdout,
    end: RunEnd,
    shutdown: &CancellationToken,
    keep_alive: &dyn Fn(),
) -> Processed {
    let has_closed_early = end != RunEnd::Complete && stdout.is_reader_closed();
    if stdout.read().all == 0 {
        return Processed::AllRead(None);
    }
    let may_have_dropped = has_closed_early && !stdout.was_read_one_by_one();
    let pipeline = stdout.hang_up();

    let mut last_running = Instant::now();
    let mut last_unsignalled = Instant::now();
    let mut watcher = None;
    let status = loop {
        // Race: the status comes second, so that it includes every stage that has ended. Otherwise
        // it could show no failure, the last stage could then fail, and `Ended` would end the loop
        // with the stale status.
        let activity = pipeline.activity();
        let status = pipeline.status();
        if activity == Activity::Running {
            last_running = Instant::now();
        }
        if end != RunEnd::Following || !shutdown.is_cancelled() {
            last_unsignalled = Instant::now();
        }
        if activity == Activity::Ended {
            watcher = None;
        } else if activity == Activity::Blocked && watcher.is_none() {
            watcher = Watcher::start(&pipeline, end == RunEnd::Following).ok();
        }
        if activity == Activity::Ended
            || matches!(status, PipelineStatus::Failed(_))
            || last_running.elapsed() >= BLOCKED_WAIT
            || last_unsignalled.elapsed() >= SHUTDOWN_WAIT
        {
            break status;
        }
        keep_alive();
        tokio::time::sleep(CHECK_INTERVAL).await;
    };

    pipeline.reopen_stderr();

    // Ctrl-C and service managers stop a whole pipeline, which is the normal end of follow mode.
    // Moving back then would repeat all records after every restart.
    let may_be_stopped = match &status {
        PipelineStatus::Failed(failures) => failures.iter().any(|(_, it)| is_terminated(*it)),
        PipelineStatus::Unknown => may_have_dropped,
        PipelineStatus::Succeeded => shutdown.is_cancelled(),
    };
    if end == RunEnd::Following && may_be_stopped {
        let signal = tokio::time::timeout(SIGNAL_GRACE, shutdown.cancelled()).await;
        if signal.is_ok() {
            return Processed::AllRead(watcher);
        }
    }

    match status {
        PipelineStatus::Failed(failures) => Processed::Nothing(describe_failures(&failures)),
        PipelineStatus::Unknown if may_have_dropped => Processed::Nothing(
            "the reader closed stdout early, and its exit status is unknown".to_owned(),
        ),
        PipelineStatus::Succeeded if may_have_dropped => Processed::BeforeLastRead,
        PipelineStatus::Unknown | PipelineStatus::Succeeded => Processed::AllRead(watcher),
    }
}

/// Names the programs that have failed, and their statuses.
pub fn describe_failures(failures: &[(String, ExitStatus)]) -> String {
    let each = failures.iter().map(|(program, status)| format!("'{program}' ended with {status}"));
    format!("the reader of stdout failed: {}", each.collect::<Vec<_>>().join(", "))
}
