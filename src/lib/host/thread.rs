//! Threads of their own, and their queues of commands.
//!
//! The body of such a thread is a future that awaits only the functions of `host`. On a real thread
//! these block, so the future completes in one poll. A simulation runs it as a task.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError, SendError, TryRecvError, TrySendError};
use std::task::{Context, Waker};
use std::time::Duration;

use futures_util::future::BoxFuture;

/// A thread that was started by [`start`].
#[derive(Debug)]
pub struct Thread(Option<std::thread::JoinHandle<()>>);

/// Starts a thread.
pub fn start(name: &str, mut body: BoxFuture<'static, ()>) -> io::Result<Thread> {
    #[cfg(test)]
    if super::simulated::is_running() {
        super::spawn(body);
        return Ok(Thread(None));
    }
    let run = move || {
        let polled = body.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        assert!(polled.is_ready(), "a thread awaits only functions that block");
    };
    let thread = std::thread::Builder::new().name(name.to_owned()).spawn(run)?;
    Ok(Thread(Some(thread)))
}

impl Thread {
    /// Blocks until the thread has ended. A simulation cannot block, and returns at once.
    pub fn join(self) {
        if let Some(thread) = self.0 {
            let _ = thread.join();
        }
    }
}

/// The sending end of a queue without a bound.
pub struct Sender<T>(mpsc::Sender<T>, Wakeup);

/// The sending end of a bounded queue.
pub struct BoundedSender<T>(mpsc::SyncSender<T>, Wakeup);

/// The receiving end of a queue.
pub struct Receiver<T>(mpsc::Receiver<T>, Wakeup);

/// Creates a queue without a bound.
pub fn queue<T>() -> (Sender<T>, Receiver<T>) {
    let (sender, receiver) = mpsc::channel();
    let wakeup = Wakeup::default();
    (Sender(sender, wakeup.clone()), Receiver(receiver, wakeup))
}

/// Creates a queue of at most `capacity` commands.
pub fn bounded_queue<T>(capacity: usize) -> (BoundedSender<T>, Receiver<T>) {
    let (sender, receiver) = mpsc::sync_channel(capacity);
    let wakeup = Wakeup::default();
    (BoundedSender(sender, wakeup.clone()), Receiver(receiver, wakeup))
}

impl<T> Sender<T> {
    pub fn send(&self, command: T) -> Result<(), SendError<T>> {
        self.1.signal();
        self.0.send(command)
    }
}

impl<T: Send + 'static> BoundedSender<T> {
    pub fn try_send(&self, command: T) -> Result<(), TrySendError<T>> {
        self.1.signal();
        self.0.try_send(command)
    }

    /// Blocks while the queue is full. A simulation cannot block, and sends the command later.
    pub fn send_blocking(&self, command: T) -> Result<(), SendError<T>> {
        #[cfg(test)]
        if super::simulated::is_running() {
            self.send_eventually(command);
            return Ok(());
        }
        self.0.send(command)
    }

    #[cfg(test)]
    fn send_eventually(&self, command: T) {
        let Err(TrySendError::Full(command)) = self.try_send(command) else { return };
        let sender = self.clone();
        super::spawn(async move {
            tokio::time::sleep(Duration::from_millis(10)).await;
            sender.send_eventually(command);
        });
    }
}

impl<T> Receiver<T> {
    /// Waits for the next command, for at most `timeout` if there is one.
    pub async fn recv(&mut self, timeout: Option<Duration>) -> Result<T, RecvTimeoutError> {
        #[cfg(test)]
        if super::simulated::is_running() {
            let Some(timeout) = timeout else { return Ok(self.recv_simulated().await) };
            let received = tokio::time::timeout(timeout, self.recv_simulated()).await;
            return received.map_err(|_| RecvTimeoutError::Timeout);
        }
        match timeout {
            Some(timeout) => self.0.recv_timeout(timeout),
            None => Ok(self.0.recv()?),
        }
    }

    pub fn try_recv(&self) -> Result<T, TryRecvError> {
        self.0.try_recv()
    }

    #[cfg(test)]
    async fn recv_simulated(&mut self) -> T {
        loop {
            if let Ok(command) = self.0.try_recv() {
                return command;
            }
            self.1.notify.notified().await;
        }
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Sender<T> {
        Sender(self.0.clone(), self.1.clone())
    }
}

impl<T> Clone for BoundedSender<T> {
    fn clone(&self) -> BoundedSender<T> {
        BoundedSender(self.0.clone(), self.1.clone())
    }
}

/// Wakes a simulated receiver, which runs only after the sender's poll. Empty in a normal build.
#[derive(Clone, Default)]
struct Wakeup {
    #[cfg(test)]
    notify: std::sync::Arc<tokio::sync::Notify>,
}

impl Wakeup {
    #[inline]
    fn signal(&self) {
        #[cfg(test)]
        self.notify.notify_one();
    }
}
