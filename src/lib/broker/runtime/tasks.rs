//! Tasks that outlive their caller, but not the node: once the node is dropped, none of them serves
//! clients or holds the data directory.

use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};

use futures_util::future::FutureExt as _;

use super::lock::MutexExt as _;
use super::supervisor::Supervisor;
use crate::host::JoinSet;

/// The connections and background tasks of one node. Clones share their state.
#[derive(Clone)]
pub struct Tasks {
    /// `None` after [`Tasks::end`].
    running: Arc<Mutex<Option<JoinSet<()>>>>,
    supervisor: Supervisor,
}

impl Tasks {
    pub(crate) fn new(supervisor: Supervisor) -> Tasks {
        Tasks { running: Arc::new(Mutex::new(Some(JoinSet::new()))), supervisor }
    }

    pub(crate) fn supervisor(&self) -> &Supervisor {
        &self.supervisor
    }

    /// Starts a background task, unless the node has stopped. If the task panics, the node stops.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.insert(
            self.supervisor.clone().critical("a background task", Box::pin(task)).map(drop),
        );
    }

    /// Starts the task of a connection, unless the node has stopped. If the task panics, only that
    /// connection ends.
    pub fn serve(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.insert(self.supervisor.clone().connection(Box::pin(task)));
    }

    fn insert(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(running) = &mut *self.running.locked() {
            while running.try_join_next().is_some() {}
            running.spawn(task);
        }
    }

    /// Waits until a panic stops the node.
    pub async fn panicked(&self) {
        self.supervisor.failed().await;
    }

    /// Aborts all tasks.
    pub fn end(&self) {
        // Runs when a server is dropped, so it must not unwind.
        drop(self.running.lock().unwrap_or_else(PoisonError::into_inner).take());
    }
}
