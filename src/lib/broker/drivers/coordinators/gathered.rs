//! What is asked of other nodes for many transactions or share-partitions at once: while one request is under way to a node, what comes is gathered for the next.
//! Owns the queues; must never know what is asked.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use tokio::sync::oneshot;

use crate::broker::runtime::lock::MutexExt as _;
use crate::types::BrokerId;

/// A question, and who waits for its answer.
pub type Question<Q, A> = (Q, oneshot::Sender<A>);

/// The questions for each node. A node that stands here is being asked.
pub struct Gathered<Q, A>(Mutex<BTreeMap<BrokerId, Vec<Question<Q, A>>>>);

impl<Q, A> Default for Gathered<Q, A> {
    fn default() -> Gathered<Q, A> {
        Gathered(Mutex::default())
    }
}

impl<Q, A> Gathered<Q, A> {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<BrokerId, Vec<Question<Q, A>>>> {
        self.0.locked()
    }

    /// Puts a question. Returns whether the caller has to see to it that questions are taken from here on, for nobody does.
    pub fn put(&self, to: BrokerId, question: Q) -> (oneshot::Receiver<A>, bool) {
        let (sender, receiver) = oneshot::channel();
        let mut queues = self.lock();
        let is_first = !queues.contains_key(&to);
        queues.entry(to).or_default().push((question, sender));
        (receiver, is_first)
    }

    /// Takes all questions for a node. Nothing once there are none: then the caller's part is over.
    pub fn take(&self, to: BrokerId) -> Option<Vec<Question<Q, A>>> {
        let mut queues = self.lock();
        let questions = std::mem::take(queues.get_mut(&to)?);
        if questions.is_empty() {
            queues.remove(&to);
            return None;
        }
        Some(questions)
    }
}
