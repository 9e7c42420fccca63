//! How much memory the large requests of all clients may take while they arrive (`queued.max.request.bytes`, KIP-72). Must never know a socket.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Mutex, Notify};

/// That of one node. As in Kafka a request is let in while any is left, so the limit is passed by less than one request, and none is too large
/// for it or keeps smaller ones waiting for all of it.
#[derive(Debug)]
pub struct RequestMemory {
    bytes_max: usize,
    taken: AtomicUsize,
    /// Held by whoever is next.
    turn: Mutex<()>,
    given_back: Notify,
}

/// The memory of one request, until this is dropped.
#[derive(Debug)]
pub struct Share {
    of: Arc<RequestMemory>,
    bytes_len: usize,
}

impl RequestMemory {
    /// One of so many bytes, at least 1.
    pub fn new(bytes_max: usize) -> Arc<RequestMemory> {
        Arc::new(RequestMemory { bytes_max, taken: AtomicUsize::new(0), turn: Mutex::new(()), given_back: Notify::new() })
    }

    /// Waits, behind those who came before, until a request of so many bytes may be read.
    pub async fn take(self: Arc<Self>, bytes_len: usize) -> Share {
        let _turn = self.turn.lock().await;
        while self.bytes_max <= self.taken.load(Ordering::Acquire) {
            self.given_back.notified().await;
        }
        self.taken.fetch_add(bytes_len, Ordering::AcqRel);
        Share { of: Arc::clone(&self), bytes_len }
    }
}

impl Share {
    /// Whether somebody waits for memory.
    pub fn is_wanted(&self) -> bool {
        self.of.turn.try_lock().is_err()
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.of.taken.fetch_sub(self.bytes_len, Ordering::AcqRel);
        self.of.given_back.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    fn share_now(taking: &mut Pin<Box<impl Future<Output = Share>>>) -> Option<Share> {
        match taking.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(share) => Some(share),
            Poll::Pending => None,
        }
    }

    #[test]
    fn requests_are_let_in_by_turns_while_anything_is_left() {
        let memory = RequestMemory::new(10);
        let [mut a, mut b, mut leaves, mut c, mut d] = [9, 100, 1, 1, 1].map(|bytes_len| Box::pin(Arc::clone(&memory).take(bytes_len)));
        let first = share_now(&mut a).expect("all is left");
        let second = share_now(&mut b).expect("one byte is left");
        assert!([&mut leaves, &mut c, &mut d].into_iter().all(|taking| share_now(taking).is_none()));
        drop((leaves, second));
        assert!(share_now(&mut d).is_none(), "it is not its turn");
        let _third = share_now(&mut c).expect("one byte is left again");
        assert!(share_now(&mut d).is_none(), "nothing is left");
        drop(first);
        assert!(share_now(&mut d).is_some());
    }
}
