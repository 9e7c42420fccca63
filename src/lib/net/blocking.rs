//! Runs blocking calls that cannot be cancelled, such as DNS lookups, and lets blocking code wait
//! for a future.

use std::io;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};

use nix::sys::signal::SigSet;
use tokio::sync::oneshot;

/// Runs `work` on a new thread called `name`. Unlike with `spawn_blocking`, the runtime does not
/// wait for it at shutdown.
pub async fn run_detached<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    let (sender, receiver) = oneshot::channel();
    spawn_detached(name, Box::new(move || drop(sender.send(work()))))?;
    receiver.await.map_err(io::Error::other)
}

/// Like [`run_detached`], without waiting for the result.
pub fn spawn_detached(name: &str, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
    let run = move || {
        // The application decides which threads handle signals. The call fails only for an invalid
        // argument.
        let _ = SigSet::all().thread_block();
        work();
    };
    thread::Builder::new().name(name.to_owned()).spawn(run).map(drop)
}

/// Blocks until `future` completes. It must not need a runtime: no sockets, timers or tasks.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    struct Unpark(Thread);
    impl Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    // On a runtime's thread, an exhausted budget would defer the wakeup to a scheduler that is
    // blocked here.
    let mut future = std::pin::pin!(tokio::task::unconstrained(future));
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(output) => return output,
            Poll::Pending => thread::park(),
        }
    }
}
