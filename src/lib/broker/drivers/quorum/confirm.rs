//! Proves that this node's metadata is current, for a response that a client cannot take back.
//!
//! Heartbeats do not prove it. A leader can be replaced between two of them, and one whose disk
//! hangs keeps its last acknowledgement for a whole session.

use std::time::Duration;

use tokio::time::Instant;

use crate::broker::controller::Command;
use crate::broker::peer::PeerConnectionClass;
use crate::protocol::api::k30001_control::{ControlRequest, DONE};

use super::ControllerClient;
use super::control_codec::index_of;

const TIMEOUT: Duration = Duration::from_secs(3);
/// The shortest time between two requests of one node. Each commits an entry, and any consumer can
/// cause them.
const INTERVAL: Duration = Duration::from_millis(100);

/// The last request for a confirmation.
#[derive(Default)]
pub(super) struct LastConfirmation {
    sent_at: Option<Instant>,
    /// The controller's log index, if it has responded.
    index: Option<u64>,
}

impl ControllerClient {
    /// Waits until this node has applied all metadata that was committed before the call. Returns
    /// `false` if that fails or takes too long.
    pub(crate) async fn confirm_metadata(&self) -> bool {
        let now = Instant::now();
        let deadline = now + TIMEOUT;
        let Ok(Some(index)) = tokio::time::timeout_at(deadline, self.index_after(now)).await else {
            return false;
        };
        self.metadata.wait_for(index, deadline).await
    }

    /// Returns the controller's log index at a time after `moment`. Concurrent callers share one
    /// request.
    async fn index_after(&self, moment: Instant) -> Option<u64> {
        let mut last = self.quorum.last_confirmation.lock().await;
        if let Some(sent_at) = last.sent_at {
            if sent_at > moment {
                return last.index;
            }
            tokio::time::sleep_until(sent_at + INTERVAL).await;
        }
        *last = LastConfirmation { sent_at: Some(Instant::now()), index: None };
        last.index = self.request_index().await;
        last.index
    }

    async fn request_index(&self) -> Option<u64> {
        let controller = self.controller_id()?;
        if controller == self.metadata.node_id() {
            return self.decide_locally(Command::Confirm).await.ok().map(|done| done.index);
        }
        let request = ControlRequest { confirm: true, ..Default::default() };
        let call = self.peers.call(controller, PeerConnectionClass::Control, 0, &request);
        let response = call.await.ok()?;
        (response.outcome == DONE).then(|| index_of(&response))
    }
}
