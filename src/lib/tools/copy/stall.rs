//! Warns when a copy is stalled by its target. One leaderless partition blocks all others.

use std::cell::Cell;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::client::RetryStatus;
use crate::tools::{CancellationToken, Endpoint, Reporter, ToolError, ToolErrorKind};

/// How long a wait lasts before it counts as a stall.
const WARN_AFTER: Duration = Duration::from_secs(10);
/// How long a transaction's records are awaited after cancellation.
const CANCEL_GRACE: Duration = Duration::from_secs(3);

/// Waits for the producer and warns once per stall.
pub struct StallMonitor<'a> {
    to: Endpoint<'a>,
    setback: Arc<RetryStatus>,
    has_warned: Cell<bool>,
    /// Set only for transactional copies, which can abort. Other copies wait for their records even
    /// after cancellation.
    pub cancellation: Option<CancellationToken>,
    reporter: &'a dyn Reporter,
}

impl<'a> StallMonitor<'a> {
    /// `setback` is the producer's last retriable error.
    pub fn new(
        to: Endpoint<'a>,
        setback: Arc<RetryStatus>,
        reporter: &'a dyn Reporter,
    ) -> StallMonitor<'a> {
        StallMonitor { to, setback, has_warned: Cell::default(), cancellation: None, reporter }
    }

    /// Blocks on `wait` and warns if it stalls.
    pub fn wait_for_some<T>(&self, wait: impl Future<Output = T>) -> Result<T, ToolError> {
        let warn = async {
            tokio::time::sleep(WARN_AFTER).await;
            if !self.has_warned.get() {
                self.has_warned.set(true);
                let why = self
                    .setback
                    .stall_cause()
                    .or_else(|| self.setback.last_error())
                    .map(|failure| format!(": {failure}"))
                    .unwrap_or_default();
                self.reporter
                    .warn(&format!("stalled waiting for the target to acknowledge records{why}"));
            }
            std::future::pending::<Infallible>().await
        };

        let cancelled = async {
            let Some(cancellation) = self.cancellation.clone() else {
                return std::future::pending().await;
            };
            cancellation.cancelled().await;
            tokio::time::sleep(CANCEL_GRACE).await;
        };
        self.to.wait(async {
            tokio::select! {
                waited = wait => Ok(waited),
                never = warn => match never {},
                () = cancelled => {
                    let message =
                        "interrupted while waiting for the target to acknowledge the last records";
                    Err(ToolError::new(ToolErrorKind::Cancelled, message))
                }
            }
        })
    }

    /// Blocks on a flush. A fast flush ends the stall, so that the next one is reported again.
    pub fn wait_for_all<T>(&self, wait: impl Future<Output = T>) -> Result<T, ToolError> {
        let began = Instant::now();
        let waited = self.wait_for_some(wait);
        if self.has_warned.get() && began.elapsed() < WARN_AFTER {
            self.has_warned.set(false);
            if waited.is_ok() {
                self.reporter.info("recovered: the target responds again");
            }
        }
        waited
    }
}
