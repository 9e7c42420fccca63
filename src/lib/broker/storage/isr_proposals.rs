//! The queue of ISR changes that partition leaders propose. The replication driver sends them to
//! the controller.

use std::sync::Mutex;

use tokio::sync::Notify;

pub use crate::broker::partition::IsrProposal;
use crate::broker::runtime::lock::MutexExt as _;

/// ISR proposals that have not been sent yet. The queue is bounded because a partition has at most
/// one outstanding proposal.
#[derive(Debug, Default)]
pub struct IsrProposals {
    queued: Mutex<Vec<IsrProposal>>,
    wake: Notify,
}

impl IsrProposals {
    /// Queues a proposal. Called under the partition's lock.
    pub fn push(&self, proposal: IsrProposal) {
        self.queued.locked().push(proposal);
        self.wake.notify_one();
    }

    /// Waits until the queue is not empty, and takes all proposals.
    pub async fn take(&self) -> Vec<IsrProposal> {
        loop {
            let queued = std::mem::take(&mut *self.queued.locked());
            if !queued.is_empty() {
                return queued;
            }
            self.wake.notified().await;
        }
    }
}
