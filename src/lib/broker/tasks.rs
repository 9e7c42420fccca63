//! What runs beside the one who began it: connections, and work that outlives a request. Owns when all of it ends, which is with the node: none of
//! it goes on serving, or holds the data folder, after a node that was dropped.

use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};

use futures_util::future::BoxFuture;
use tokio::sync::Notify;
use tokio::task::JoinSet;

/// See the file's head.
pub struct Tasks {
    /// `None` once the node is gone.
    running: Mutex<Option<JoinSet<()>>>,
    panicked: Arc<Notify>,
}

/// Tells of a panic that drops it.
struct Watch(Arc<Notify>);

impl Drop for Watch {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.notify_one();
        }
    }
}

impl Default for Tasks {
    fn default() -> Self {
        Tasks { running: Mutex::new(Some(JoinSet::new())), panicked: Arc::default() }
    }
}

impl Tasks {
    /// Begins a part of the node's own work; nothing, where the node is gone.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(Box::pin(task));
    }

    /// Not generic, or the runtime's code for a task would be compiled anew for each.
    fn spawn_boxed(&self, task: BoxFuture<'static, ()>) {
        let watch = Watch(self.panicked.clone());
        self.serve(async move {
            let _watch = watch;
            task.await;
        });
    }

    /// Waits until a part of the node's own work panics: whoever waits for what it did would wait for ever.
    pub async fn panicked(&self) {
        self.panicked.notified().await;
    }

    /// The same as [`Tasks::spawn`] for a client's connection. A panic ends that connection alone: no client is to end the node.
    pub fn serve(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(running) = &mut *self.running.lock().unwrap_or_else(PoisonError::into_inner) {
            while running.try_join_next().is_some() {}
            running.spawn(task);
        }
    }

    /// Ends everything as it is.
    pub fn end(&self) {
        drop(self.running.lock().unwrap_or_else(PoisonError::into_inner).take());
    }
}
