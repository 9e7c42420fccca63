//! Keeps Tokio's I/O driver polled while a task blocks a worker thread.
//!
//! The worker that receives an I/O event runs the woken task itself, and wakes no other worker to
//! poll the driver meanwhile (tokio issue 4730). One expensive request or one disk wait would
//! therefore stall all connections and heartbeats. Spawning any task wakes another worker, which
//! then takes over the driver.

use std::convert::Infallible;
use std::sync::mpsc;
use std::time::Duration;

/// The longest time for which sockets and timers can go unpolled.
const WAKE_INTERVAL: Duration = Duration::from_millis(200);

/// A thread that periodically spawns an empty task. It ends when this value is dropped.
pub struct WorkerWaker {
    _kept: mpsc::Sender<Infallible>,
}

impl WorkerWaker {
    /// Starts the thread.
    pub fn start(runtime: tokio::runtime::Handle) -> std::io::Result<WorkerWaker> {
        let (_kept, end) = mpsc::channel();
        // No task of a simulation blocks.
        #[cfg(test)]
        if crate::host::simulated::is_running() {
            return Ok(WorkerWaker { _kept });
        }
        let wake = move || {
            while end.recv_timeout(WAKE_INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
                runtime.spawn(async {});
            }
        };
        std::thread::Builder::new().name("klog-waker".to_owned()).spawn(wake)?;
        Ok(WorkerWaker { _kept })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocked_worker_does_not_stall_timers() {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .expect("a runtime");
        let _waker = WorkerWaker::start(runtime.handle().clone()).expect("a thread");
        let (done, waiting) = mpsc::channel();
        // Both workers are parked until the first timer fires. The worker that polls the driver
        // then runs the blocking task.
        let after = |ms| tokio::time::sleep(Duration::from_millis(ms));
        runtime.spawn(async move { (after(150).await, done.send(())) });
        let blocking = runtime.spawn(async move {
            (after(50).await, waiting.recv_timeout(Duration::from_secs(20))).1
        });
        assert_eq!(runtime.block_on(blocking).expect("no panic"), Ok(()));
    }
}
