//! Finds the processes that read klog's stdout, directly or through further pipes, and learns how
//! they end.
//!
//! A stage is a process whose stdin is such a pipe. Two kinds of process are no stages:
//!
//! - An ancestor, because it may be waiting for klog.
//! - A process that inherits the pipe as its parent's stdin, such as a command in a shell loop. Its
//!   parent handles its failure.
//!
//! A system that cannot tell has no stages.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::Path;
use std::process::ExitStatus;
use std::time::Duration;

use klog::internal::os::sys;
use nix::libc::{STDERR_FILENO, STDIN_FILENO, STDOUT_FILENO};
use rustix::process::Pid;

/// These exit with 1 if no line matched, which is no failure.
const SEARCH_PROGRAMS: [&str; 4] = ["grep", "egrep", "fgrep", "rg"];

/// The stages behind stdout, each after the one that it reads from.
#[derive(Default)]
pub struct Pipeline {
    stages: Vec<Stage>,
    /// Whether the first stage was also the reader of stderr.
    had_stderr: bool,
}

struct Stage {
    pid: i32,
    handle: OwnedFd,
    /// The ids of the pipes that are its stdin and its stdout.
    input: u64,
    output: Option<u64>,
    program: String,
}

/// Whether the stages can still end while klog runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    Running,
    /// The input of each remaining stage has another writer, such as a script that waits for klog.
    Blocked,
    Ended,
}

/// How the stages that have ended did so.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PipelineStatus {
    Succeeded,
    /// The program and status of each stage that failed.
    Failed(Vec<(String, ExitStatus)>),
    Unknown,
}

impl Pipeline {
    pub fn is_empty(&self) -> bool {
        self.stages.is_empty()
    }

    /// Adds the stages that have started since the last call.
    pub fn discover(&mut self) {
        if let Some(stdout) = sys::pipe_id(own_pid(), STDOUT_FILENO) {
            self.discover_behind(stdout);
        }
    }

    /// Like [`Pipeline::discover`], for the pipe with this id.
    pub fn discover_behind(&mut self, stdout: u64) {
        let ancestors =
            BTreeSet::from_iter(std::iter::successors(Some(own_pid()), |pid| sys::parent_of(*pid)));
        let mut candidates = Vec::new();
        for pid in sys::all_pids().filter(|pid| !ancestors.contains(pid)) {
            if let Some(input) = sys::pipe_id(pid, STDIN_FILENO) {
                candidates.push((pid, input));
            }
        }

        self.add_readers(stdout, &candidates);
        let mut index = 0;
        while let Some(stage) = self.stages.get_mut(index) {
            stage.refresh();
            if let Some(output) = stage.output {
                self.add_readers(output, &candidates);
            }
            index += 1;
        }
    }

    fn add_readers(&mut self, pipe: u64, candidates: &[(i32, u64)]) {
        if self.stages.iter().any(|stage| stage.input == pipe) {
            return;
        }
        for &(pid, input) in candidates.iter().filter(|(_, input)| *input == pipe) {
            let Some(parent) = sys::parent_of(pid) else { continue };
            if sys::pipe_id(parent, STDIN_FILENO) == Some(pipe) {
                continue;
            }
            if let Some(Ok(handle)) = Pid::from_raw(pid).map(sys::open_process) {
                self.stages.push(Stage {
                    pid,
                    handle,
                    input,
                    output: None,
                    program: String::new(),
                });
            }
        }
    }

    /// Returns the id of the pipe that the first stage reads.
    pub fn input(&self) -> Option<u64> {
        self.stages.first().map(|stage| stage.input)
    }

    /// Closes klog's stdout, and its stderr if that is the same pipe. `--json` prints errors to
    /// stdout, and they must still be seen, so both get [`Pipeline::outside_stderr`].
    pub fn close_input(&mut self) -> io::Result<()> {
        if is_stderr_in_stdout() {
            rustix::stdio::dup2_stderr(self.outside_stderr()?)?;
            self.had_stderr = true;
        }
        Ok(rustix::stdio::dup2_stdout(io::stderr())?)
    }

    /// Gives stderr its pipe back, if the first stage still reads that.
    pub fn reopen_stderr(&self) {
        let stage = self.stages.first().filter(|stage| self.had_stderr && stage.is_blocked());
        if let Some(Ok(pipe)) = stage.map(|stage| sys::open_for_writing(stage.pid, STDIN_FILENO)) {
            let _ = rustix::stdio::dup2_stderr(&pipe);
            let _ = rustix::stdio::dup2_stdout(&pipe);
        }
    }

    /// Returns a place for messages that keeps no stage from the end of its input: klog's stderr, or
    /// else that of a stage.
    pub fn outside_stderr(&self) -> io::Result<OwnedFd> {
        let is_outside = |pid| {
            let pipe = sys::pipe_id(pid, STDERR_FILENO);
            self.stages.iter().all(|stage| Some(stage.input) != pipe)
        };
        if is_outside(own_pid()) {
            return io::stderr().as_fd().try_clone_to_owned();
        }
        for stage in self.stages.iter().filter(|it| !it.has_ended() && is_outside(it.pid)) {
            if let Ok(stderr) = sys::open_for_writing(stage.pid, STDERR_FILENO) {
                return Ok(stderr.into());
            }
        }
        Ok(File::options().write(true).open("/dev/null")?.into())
    }

    /// Waits until one more stage has ended, or for `timeout`.
    pub fn wait(&self, timeout: Duration) {
        let running = self.stages.iter().filter(|stage| !stage.has_ended());
        let handles: Vec<_> = running.map(|stage| stage.handle.as_fd()).collect();
        if !handles.is_empty() {
            let _ = sys::wait_readable(&handles, Some(timeout));
        }
    }

    /// Call it after klog has closed its stdout.
    pub fn activity(&self) -> Activity {
        let running: Vec<&Stage> = self.stages.iter().filter(|stage| !stage.has_ended()).collect();
        if running.is_empty() {
            Activity::Ended
        } else if running.iter().all(|stage| stage.is_blocked()) {
            Activity::Blocked
        } else {
            Activity::Running
        }
    }

    pub fn status(&self) -> PipelineStatus {
        let mut failures = Vec::new();
        let mut has_success = false;
        let mut has_unknown = false;
        for stage in self.stages.iter().filter(|stage| stage.has_ended()) {
            match sys::exit_status(stage.pid, &stage.handle) {
                Some(status) if stage.is_success(status) => has_success = true,
                Some(status) => failures.push((stage.program.clone(), status)),
                None => has_unknown = true,
            }
        }
        if !failures.is_empty() {
            PipelineStatus::Failed(failures)
        } else if has_success && !has_unknown {
            PipelineStatus::Succeeded
        } else {
            PipelineStatus::Unknown
        }
    }
}

impl Stage {
    /// Reads the program and stdout again, because the shell sets them after the stdin.
    fn refresh(&mut self) {
        if self.has_ended() {
            return;
        }
        self.output = sys::pipe_id(self.pid, STDOUT_FILENO).or(self.output);
        let arguments = sys::command_line(self.pid);
        if let Some(name) = arguments.first().and_then(|path| Path::new(path).file_name()) {
            self.program = name.to_string_lossy().into_owned();
        }
    }

    fn is_blocked(&self) -> bool {
        sys::stdin_has_writers(self.pid, self.input)
    }

    fn has_ended(&self) -> bool {
        matches!(sys::wait_readable(&[self.handle.as_fd()], Some(Duration::ZERO)), Ok(Some(_)))
    }

    fn is_success(&self, status: ExitStatus) -> bool {
        status.success()
            || status.code() == Some(1) && SEARCH_PROGRAMS.contains(&self.program.as_str())
    }
}

/// Returns whether stdout and stderr are one pipe, as after `2>&1`.
pub fn is_stderr_in_stdout() -> bool {
    let stdout = sys::pipe_id(own_pid(), STDOUT_FILENO);
    stdout.is_some() && stdout == sys::pipe_id(own_pid(), STDERR_FILENO)
}

fn own_pid() -> i32 {
    std::process::id().cast_signed()
}
