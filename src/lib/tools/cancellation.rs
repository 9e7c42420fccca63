//! Cooperative cancellation of long-running operations.

use std::io;
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::watch;

use crate::os::sys;

/// Tells an operation to finish its pending work and return. Tasks and threads can wait for it.
#[derive(Clone, Debug)]
pub struct CancellationToken(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    flag: Arc<AtomicBool>,
    tasks: watch::Sender<bool>,
    /// A pipe that becomes readable at the cancellation.
    threads: (OwnedFd, OwnedFd),
}

/// The event that ended [`CancellationToken::wait_for`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ready {
    /// The input is readable or at its end.
    Input,
    /// The time has passed.
    TimedOut,
    /// The token is cancelled.
    Cancelled,
}

impl CancellationToken {
    /// Creates a token. A signal handler, which cannot call [`Self::cancel`], may set `flag` first
    /// so that [`Self::is_cancelled`] sees the signal at once.
    pub fn new(flag: Arc<AtomicBool>) -> io::Result<CancellationToken> {
        let shared =
            Shared { flag, tasks: watch::Sender::new(false), threads: rustix::pipe::pipe()? };
        Ok(CancellationToken(Arc::new(shared)))
    }

    /// Requests the cancellation, and wakes all that wait for it.
    pub fn cancel(&self) {
        self.0.flag.store(true, Ordering::SeqCst);
        if !self.0.tasks.send_replace(true) {
            let _ = rustix::io::write(&self.0.threads.1, b"!");
        }
    }

    /// Returns whether cancellation was requested.
    pub fn is_cancelled(&self) -> bool {
        self.0.flag.load(Ordering::SeqCst)
    }

    /// Waits until cancellation is requested.
    pub async fn cancelled(&self) {
        let _ = self.0.tasks.subscribe().wait_for(|cancelled| *cancelled).await;
    }

    /// Runs `work` to completion, or drops it and returns `None` if the cancellation comes first.
    pub async fn run_until_cancelled<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            result = work => Some(result),
            () = self.cancelled() => None,
        }
    }

    /// Blocks until `input` is readable, the token is cancelled or `wait_ms` has passed.
    pub fn wait_for(
        &self,
        input: Option<BorrowedFd<'_>>,
        wait_ms: Option<u64>,
    ) -> io::Result<Ready> {
        let files: Vec<_> = [self.0.threads.0.as_fd()].into_iter().chain(input).collect();
        match sys::wait_readable(&files, wait_ms.map(Duration::from_millis)) {
            Ok(Some(0)) => Ok(Ready::Cancelled),
            Ok(Some(_)) => Ok(Ready::Input),
            Ok(None) => Ok(Ready::TimedOut),
            // A signal interrupted the poll. Its handler may have set only the flag so far.
            Err(rustix::io::Errno::INTR) => {
                Ok(if self.is_cancelled() { Ready::Cancelled } else { Ready::TimedOut })
            }
            Err(error) => Err(error.into()),
        }
    }
}
