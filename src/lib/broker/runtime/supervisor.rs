//! Panic handling. Every panic is caught and logged, and none unwinds into a program that embeds
//! the broker.
//!
//! * *Critical* work is what the node needs to function: drivers, flushes, retention. A panic there
//!   stops the node.
//! * *Isolated* work serves one client. A panic there ends only that connection or request, unless
//!   it poisons a lock.

use std::any::Any;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use tokio::sync::Notify;
use tokio::task::{JoinError, JoinHandle};

use crate::host;
use crate::types::visible;

use super::lock::Poisoned;

type Payload = Box<dyn Any + Send>;

/// Records the first fatal panic of a node. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Supervisor(Arc<Failure>);

#[derive(Debug, Default)]
struct Failure {
    reason: OnceLock<String>,
    changed: Notify,
}

impl Supervisor {
    /// Stops the node. Only the first reason is kept.
    pub fn fail(&self, reason: String) {
        if self.0.reason.set(reason).is_ok() {
            tracing::error!(
                target: "klog::broker", reason = self.failure(),
                "stopping the node after an internal error"
            );
            self.0.changed.notify_waiters();
        }
    }

    /// Returns why the node has failed, if it has.
    pub fn failure(&self) -> Option<&str> {
        self.0.reason.get().map(String::as_str)
    }

    /// Waits until the node fails, and returns the reason.
    pub async fn failed(&self) -> String {
        loop {
            let changed = self.0.changed.notified();
            if let Some(reason) = self.failure() {
                return reason.to_owned();
            }
            changed.await;
        }
    }

    /// Runs critical work on this thread. Returns `None` if it panicked.
    pub fn run<T>(&self, name: &str, work: impl FnOnce() -> T) -> Option<T> {
        let result = catch_unwind(AssertUnwindSafe(work));
        if let Err(panic) = &result {
            self.fail(log_panic(name, panic));
        }
        result.ok()
    }

    /// Runs a critical future. Returns `None` if it panicked.
    pub async fn critical<T>(self, name: &'static str, task: BoxFuture<'static, T>) -> Option<T> {
        let result = catch(task).await;
        if let Err(panic) = &result {
            self.fail(log_panic(name, panic));
        }
        result.ok()
    }

    /// Runs the future of one connection.
    pub async fn connection(self, task: BoxFuture<'static, ()>) {
        if let Err(panic) = catch(task).await {
            let reason = log_panic("a connection", &panic);
            if panic.is::<Poisoned>() {
                self.fail(reason);
            }
        }
    }

    /// Starts a critical task that ends by itself.
    pub fn spawn<T: Send + 'static>(
        &self,
        name: &'static str,
        task: impl Future<Output = T> + Send + 'static,
    ) -> BackgroundJob<T> {
        BackgroundJob(host::spawn(self.clone().critical(name, Box::pin(task))))
    }

    /// Starts critical work on a blocking thread.
    pub fn spawn_blocking<T: Send + 'static>(
        &self,
        name: &'static str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> BackgroundJob<T> {
        let supervisor = self.clone();
        BackgroundJob::blocking(Box::new(move || supervisor.run(name, work)))
    }
}

/// Work that runs whether or not it is awaited. Resolves to `None` if it panicked, which has been
/// reported by then, or if the runtime is shutting down.
pub struct BackgroundJob<T>(JoinHandle<Option<T>>);

impl<T: Send + 'static> BackgroundJob<T> {
    /// Takes a trait object, because tokio's task code is compiled again for each closure type.
    fn blocking(work: Box<dyn FnOnce() -> Option<T> + Send>) -> BackgroundJob<T> {
        BackgroundJob(host::spawn_blocking(work))
    }
}

impl<T> Future for BackgroundJob<T> {
    type Output = Option<T>;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Option<T>> {
        Pin::new(&mut self.0).poll(task).map(|result| joined(result).flatten())
    }
}

/// Starts an isolated task that ends by itself.
pub fn spawn_isolated(name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
    host::spawn(async move {
        if let Err(panic) = catch(Box::pin(task)).await {
            log_panic(name, &panic);
        }
    });
}

/// Starts isolated work on a blocking thread.
pub fn spawn_blocking_isolated<T: Send + 'static>(
    name: &'static str,
    work: impl FnOnce() -> T + Send + 'static,
) -> BackgroundJob<T> {
    BackgroundJob::blocking(Box::new(move || {
        let result = catch_unwind(AssertUnwindSafe(work));
        if let Err(panic) = &result {
            log_panic(name, panic);
        }
        result.ok()
    }))
}

/// Returns the output of a child task, or `None` if it was cancelled. If the child panicked, the
/// panic continues in the caller.
pub fn joined<T>(result: Result<T, JoinError>) -> Option<T> {
    match result.map_err(JoinError::try_into_panic) {
        Ok(output) => Some(output),
        Err(Ok(panic)) => resume_unwind(panic),
        Err(Err(_cancelled)) => None,
    }
}

async fn catch<T>(mut task: BoxFuture<'static, T>) -> Result<T, Payload> {
    poll_fn(|context| catch_unwind(AssertUnwindSafe(|| task.as_mut().poll(context)))?.map(Ok)).await
}

/// Logs a panic and returns the message.
fn log_panic(name: &str, panic: &Payload) -> String {
    let text = panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    let message = match text {
        Some(text) => format!("{name} panicked: {}", visible(text)),
        None if panic.is::<Poisoned>() => {
            format!("{name} found a lock poisoned by an earlier panic")
        }
        None => format!("{name} panicked"),
    };
    tracing::error!(target: "klog::broker", "{message}");
    message
}
