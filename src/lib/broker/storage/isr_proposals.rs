//! The queue of ISR changes that partition leaders propose. The replication driver sends them to the controller.

use std::sync::Mutex;

use tokio::sync::Notify;

use crate::broker::runtime::lock::MutexExt as _;
pub use crate::partition::IsrProposal;

/// Proposals that were made and not taken yet. A partition has one at most, so there are no more than partitions.
#[derive(Debug, Default)]
pub struct IsrProposals {
    made: Mutex<Vec<IsrProposal>>,
    wake: Notify,
}

impl IsrProposals {
    /// Adds one; called under its partition's lock.
    pub fn push(&self, proposal: IsrProposal) {
        self.made.locked().push(proposal);
        self.wake.notify_one();
    }

    /// All there are; waits for one at least.
    pub async fn take(&self) -> Vec<IsrProposal> {
        loop {
            let made = std::mem::take(&mut *self.made.locked());
            if !made.is_empty() {
                return made;
            }
            self.wake.notified().await;
        }
    }
}
