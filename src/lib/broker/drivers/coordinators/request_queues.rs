//! Batches requests to other nodes. While one request to a node is in flight, new items queue up
//! for the next.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use tokio::sync::oneshot;

use crate::broker::runtime::lock::MutexExt as _;
use crate::types::BrokerId;

/// A queued item, and the sender for its result.
pub type Queued<Q, A> = (Q, oneshot::Sender<A>);

/// The queued items for each node. A node has an entry as long as a task is sending to it.
pub struct RequestQueues<Q, A>(Mutex<BTreeMap<BrokerId, Vec<Queued<Q, A>>>>);

impl<Q, A> Default for RequestQueues<Q, A> {
    fn default() -> RequestQueues<Q, A> {
        RequestQueues(Mutex::default())
    }
}

impl<Q, A> RequestQueues<Q, A> {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<BrokerId, Vec<Queued<Q, A>>>> {
        self.0.locked()
    }

    /// Queues an item and returns the receiver of its result. The flag is `true` if no task is
    /// sending to that node; the caller must then start one.
    pub fn push(&self, to: BrokerId, item: Q) -> (oneshot::Receiver<A>, bool) {
        let (sender, receiver) = oneshot::channel();
        let mut queues = self.lock();
        let is_first = !queues.contains_key(&to);
        queues.entry(to).or_default().push((item, sender));
        (receiver, is_first)
    }

    /// Takes all items for a node. Returns `None` if there are none, and the sending task must then
    /// end.
    pub fn take(&self, to: BrokerId) -> Option<Vec<Queued<Q, A>>> {
        let mut queues = self.lock();
        let items = std::mem::take(queues.get_mut(&to)?);
        if items.is_empty() {
            queues.remove(&to);
            return None;
        }
        Some(items)
    }
}
