//! Writes the output of `-T` and `--report` to stdout on a separate thread.
//!
//! A slow reader then blocks only the reading of more input. It does not delay records in flight,
//! which could time out, or the end of a transaction.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use nix::libc::PIPE_BUF;

use klog::internal::tools::CancellationToken;

use crate::output::{Output, ignore_broken_pipe};
use crate::process::signals;

/// No more input is read while the backlog exceeds this.
const BACKLOG_BYTES_MAX: usize = 1 << 20;
const SIGNAL_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// A handle to the writer thread. After a write error, the output is discarded and producing
/// continues. A broken pipe is not a failure.
#[derive(Clone)]
pub struct BackgroundStdout {
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    backlog: Mutex<Backlog>,
    changed: Condvar,
}

#[derive(Default)]
struct Backlog {
    bytes: Vec<u8>,
    /// The length of `bytes`, plus what the thread is currently writing.
    bytes_len: usize,
    has_failed: bool,
}

impl BackgroundStdout {
    /// Starts the writer thread. It prints a warning when a write fails.
    pub fn start(out: Output) -> io::Result<BackgroundStdout> {
        let shared = Arc::new(Shared::default());
        let stdout = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        let writer = Arc::clone(&shared);
        thread::Builder::new().spawn(move || writer.write_to(Some(stdout), out))?;
        Ok(BackgroundStdout { shared })
    }

    /// Queues `bytes` without blocking.
    pub fn write(&self, bytes: &[u8]) {
        let mut backlog = self.shared.backlog();
        backlog.bytes.extend_from_slice(bytes);
        backlog.bytes_len += bytes.len();
        self.shared.changed.notify_all();
    }

    /// Blocks until the backlog is within its limit or a signal arrives. Calls `on_wait` before it
    /// blocks.
    pub fn wait_for_reader(&self, shutdown: &CancellationToken, on_wait: impl FnOnce()) {
        let mut on_wait = Some(on_wait);
        while self.shared.backlog().bytes_len > BACKLOG_BYTES_MAX && !shutdown.is_cancelled() {
            if let Some(on_wait) = on_wait.take() {
                on_wait();
            }
            drop(self.shared.changed.wait_timeout_while(
                self.shared.backlog(),
                SIGNAL_CHECK_INTERVAL,
                |backlog| backlog.bytes_len > BACKLOG_BYTES_MAX,
            ));
        }
    }

    /// Waits until everything is written. Returns false if a write failed.
    pub fn finish(&self) -> bool {
        !self.shared.wait_until(|backlog| backlog.bytes_len == 0).has_failed
    }
}

impl Shared {
    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wait_until(&self, condition: impl Fn(&Backlog) -> bool) -> MutexGuard<'_, Backlog> {
        self.changed
            .wait_while(self.backlog(), |backlog| !condition(backlog))
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs until the process exits.
    fn write_to(&self, mut stdout: Option<File>, out: Output) {
        signals::block_in_this_thread();
        let mut bytes = Vec::new();
        loop {
            let mut backlog = self.wait_until(|backlog| !backlog.bytes.is_empty());
            std::mem::swap(&mut bytes, &mut backlog.bytes);
            drop(backlog);

            let written = match &mut stdout {
                Some(stdout) => write_lines(stdout, &bytes),
                None => Ok(()),
            };
            if written.is_err() {
                stdout = None;
            }
            let result = ignore_broken_pipe(written);
            if let Err(error) = &result {
                out.warn(format!("{error}; continuing to produce"));
            }

            let mut backlog = self.backlog();
            backlog.has_failed |= result.is_err();
            backlog.bytes_len -= bytes.len();
            bytes.clear();
            self.changed.notify_all();
        }
    }
}

/// Writes chunks of whole lines up to `PIPE_BUF`, which are atomic. Stderr and `--failed` may share
/// the pipe.
fn write_lines(stdout: &mut File, mut bytes: &[u8]) -> io::Result<()> {
    while let Some(head) = bytes.get(..PIPE_BUF) {
        let (chunk, rest) =
            bytes.split_at(memchr::memrchr(b'\n', head).map_or(PIPE_BUF, |at| at + 1));
        stdout.write_all(chunk)?;
        bytes = rest;
    }
    stdout.write_all(bytes)
}
