//! Cooperative cancellation of long-running operations.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::watch;

/// Tells an operation to finish its pending work and return.
#[derive(Clone, Debug)]
pub struct CancellationToken {
    receiver: watch::Receiver<bool>,
    flag: Arc<AtomicBool>,
}

impl CancellationToken {
    /// Creates a token that is cancelled when `receiver` becomes true. The sender must outlive the
    /// token.
    /// A signal handler, which cannot use the channel, may set `flag` first so that
    /// [`Self::is_cancelled`] sees the signal at once.
    pub fn new(receiver: watch::Receiver<bool>, flag: Arc<AtomicBool>) -> CancellationToken {
        CancellationToken { receiver, flag }
    }

    /// Returns whether cancellation was requested.
    pub fn is_cancelled(&self) -> bool {
        self.flag.load(Ordering::SeqCst) || *self.receiver.borrow()
    }

    /// Waits until cancellation is requested.
    pub async fn cancelled(&mut self) {
        let _ = self.receiver.wait_for(|cancelled| *cancelled).await;
    }
}
