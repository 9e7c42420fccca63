//! Tasks, blocking jobs, and the choice among futures that are ready together.

use tokio::task::JoinHandle;

#[cfg(test)]
pub use super::simulated::JoinSet;
#[cfg(not(test))]
pub use tokio::task::JoinSet;

/// `tokio::select!`. A simulation takes the first branch to poll from its seed.
#[cfg(not(test))]
macro_rules! select_branch {
    ($($branches:tt)*) => { tokio::select! { $($branches)* } };
}

/// Tokio's own generator can be seeded only with `--cfg tokio_unstable`, so this calls the rule of
/// its macro that takes the first branch as a parameter.
#[cfg(test)]
macro_rules! select_branch {
    (biased; $($branches:tt)*) => { tokio::select! { biased; $($branches)* } };
    ($($branches:tt)*) => {
        tokio::select!(@{ start={ $crate::host::simulated::first_branch() }; () } $($branches)*)
    };
}

pub(crate) use select_branch as select;

/// Starts a task.
#[inline]
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    #[cfg(test)]
    let task = super::simulated::scheduled(Box::pin(task));
    tokio::spawn(task)
}

/// Runs `work` on a thread that may block.
///
/// A simulation runs it in an instant, at some point during the time that the disk takes. It must
/// therefore not wait for a task.
pub fn spawn_blocking<T: Send + 'static>(work: Box<dyn FnOnce() -> T + Send>) -> JoinHandle<T> {
    #[cfg(test)]
    if super::simulated::is_running() {
        return spawn(async move {
            super::disk::wait().await;
            let output = work();
            super::disk::wait().await;
            output
        });
    }
    tokio::task::spawn_blocking(work)
}

/// Marks the end of a computation that can be long, during which the other threads have gone on.
/// It takes time only in a simulation, which computes in an instant.
#[inline]
pub async fn long_computation() {
    #[cfg(test)]
    if let Some(machine) = super::simulated::current_machine() {
        machine.compute().await;
    }
}

/// Returns how many threads can run at once.
pub fn cores_count() -> usize {
    #[cfg(test)]
    if super::simulated::is_running() {
        return 1;
    }
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Returns whether a task may block for a moment, because another thread runs the other tasks.
pub fn has_spare_worker() -> bool {
    tokio::runtime::Handle::current().metrics().num_workers() > 1
}
