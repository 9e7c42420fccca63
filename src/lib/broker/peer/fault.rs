//! Injects network faults between two nodes, for tests.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// A simulated fault on the link to another node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fault {
    /// Whether traffic is held in both directions. Connections stay open, and only requests that
    /// are cancelled while blocked are lost.
    pub blocked: bool,
    /// The latency added to each message.
    pub delay: Duration,
}

/// Applies a link's current `Fault` to one connection.
#[derive(Clone, Debug)]
pub struct FaultGate {
    fault: Option<watch::Receiver<Fault>>,
}

impl FaultGate {
    /// Returns a gate that never has a fault.
    pub fn open() -> FaultGate {
        FaultGate { fault: None }
    }

    /// Returns a gate that follows the changes of `fault`.
    pub fn of(fault: watch::Receiver<Fault>) -> FaultGate {
        FaultGate { fault: Some(fault) }
    }

    /// Waits while the link is blocked.
    pub async fn pass(&mut self) {
        let Some(fault) = &mut self.fault else { return };
        if !fault.borrow().blocked {
            return;
        }
        let is_closed = fault.wait_for(|fault| !fault.blocked).await.is_err();
        if is_closed {
            // The sender is gone, so the node is shutting down.
            self.fault = None;
        }
    }

    /// Waits until the delay has passed for a message that was queued at `queued_at`. Follows
    /// changes, so healing releases the message.
    pub(crate) async fn wait_out_delay(&self, queued_at: Instant) {
        let Some(mut fault) = self.fault.clone() else { return };
        loop {
            let due = queued_at + fault.borrow_and_update().delay;
            let changed = timeout_at(due, fault.changed()).await;
            if !matches!(changed, Ok(Ok(()))) {
                return;
            }
        }
    }

    /// Returns the current latency of the link.
    pub fn delay(&self) -> Duration {
        self.fault.as_ref().map_or(Duration::ZERO, |fault| fault.borrow().delay)
    }
}
