//! The runtime's thread that has heard of a request serves it, and wakes no other to listen meanwhile (tokio issue 4730): one costly request, or
//! one wait for the disk, would stop all connections and the heartbeats. Any new task wakes one, which listens from then on.

use std::convert::Infallible;
use std::sync::mpsc;
use std::time::Duration;

/// How long nobody looks at sockets and timers at most, while one request keeps its thread.
const DEAF_MAX: Duration = Duration::from_millis(200);

/// A thread that gives the runtime empty tasks, until this is dropped.
pub struct Waker {
    _kept: mpsc::Sender<Infallible>,
}

impl Waker {
    /// Fails where the system gives no thread.
    pub fn start(runtime: tokio::runtime::Handle) -> std::io::Result<Waker> {
        let (_kept, end) = mpsc::channel();
        let wake = move || {
            while end.recv_timeout(DEAF_MAX) == Err(mpsc::RecvTimeoutError::Timeout) {
                runtime.spawn(async {});
            }
        };
        std::thread::Builder::new().name("klog-waker".to_owned()).spawn(wake).map(|_| Waker { _kept })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_that_keeps_its_thread_stops_no_timer() {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime");
        let _waker = Waker::start(runtime.handle().clone()).expect("a thread");
        let (done, waiting) = mpsc::channel();
        // Both threads rest until the first timer, and the one that hears it runs its task.
        let after = |ms| tokio::time::sleep(Duration::from_millis(ms));
        runtime.spawn(async move { (after(150).await, done.send(())) });
        let keeping = runtime.spawn(async move { (after(50).await, waiting.recv_timeout(Duration::from_secs(20))).1 });
        assert_eq!(runtime.block_on(keeping).expect("no panic"), Ok(()));
    }
}
