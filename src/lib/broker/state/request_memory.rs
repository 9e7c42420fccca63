//! The memory budget for receiving client requests (`queued.max.request.bytes`, KIP-72).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, Notify};

use crate::host::Instant;

/// Each connection may use this much outside the budget, so heartbeats and offset commits never
/// wait.
pub const UNCOUNTED_BYTES: usize = 16 << 10;
/// Requests up to this size do not queue behind larger ones.
const MEDIUM_BYTES_MAX: usize = 256 << 10;

/// The budget of one node.
#[derive(Debug)]
pub struct RequestMemory {
    /// For buffers that connections reuse. No connection waits for this pool, so a lease can be
    /// held indefinitely.
    leases: Arc<Pool>,
    medium: Arc<Pool>,
    large: Arc<Pool>,
}

#[derive(Debug, Default)]
struct Pool {
    bytes_max: usize,
    used: AtomicUsize,
    /// A fair lock, held by the first waiter.
    queue: Mutex<()>,
    released: Notify,
}

/// A part of the budget, released on drop.
#[derive(Debug)]
pub struct Reservation {
    pool: Arc<Pool>,
    bytes_len: usize,
    /// How long it took to obtain.
    pub waited: Duration,
}

impl RequestMemory {
    pub fn new(bytes_max: usize) -> RequestMemory {
        let pool =
            |divisor| Arc::new(Pool { bytes_max: bytes_max.div_ceil(divisor), ..Pool::default() });
        RequestMemory { leases: pool(4), medium: pool(4), large: pool(2) }
    }

    /// Returns an empty reservation for a reusable buffer.
    pub fn lease(&self) -> Reservation {
        Reservation { pool: Arc::clone(&self.leases), bytes_len: 0, waited: Duration::ZERO }
    }

    /// Reserves a whole request, in arrival order. As in Kafka, any free byte admits it, so no
    /// request is too large for the budget.
    pub async fn reserve(&self, bytes_len: usize) -> Reservation {
        let pool = if bytes_len <= MEDIUM_BYTES_MAX { &self.medium } else { &self.large };
        let began = Instant::now();
        let _first = pool.queue.lock().await;
        while pool.used.load(Ordering::Acquire) >= pool.bytes_max {
            pool.released.notified().await;
        }
        pool.used.fetch_add(bytes_len, Ordering::AcqRel);
        Reservation { pool: Arc::clone(pool), bytes_len, waited: began.elapsed() }
    }
}

impl Reservation {
    pub fn bytes_len(&self) -> usize {
        self.bytes_len
    }

    /// Whether another request waits for the same pool.
    pub fn is_contended(&self) -> bool {
        self.pool.queue.try_lock().is_err()
    }

    /// Whether it holds memory of a pool that is more than three quarters full.
    pub fn is_scarce(&self) -> bool {
        self.bytes_len > 0 && self.pool.used.load(Ordering::Acquire) > self.pool.bytes_max / 4 * 3
    }

    /// Grows to at least `bytes_len` if the pool has that much free.
    pub fn try_grow_to(&mut self, bytes_len: usize) -> bool {
        let more = bytes_len.saturating_sub(self.bytes_len);
        let add = |used: usize| Some(used + more).filter(|used| *used <= self.pool.bytes_max);
        let fits = self.pool.used.try_update(Ordering::AcqRel, Ordering::Acquire, add).is_ok();
        if fits {
            self.bytes_len += more;
        }
        fits
    }

    /// Shrinks to zero.
    pub fn release(&mut self) {
        self.pool.used.fetch_sub(std::mem::take(&mut self.bytes_len), Ordering::AcqRel);
        self.pool.released.notify_one();
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release();
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    fn poll_reservation(
        future: &mut Pin<Box<impl Future<Output = Reservation>>>,
    ) -> Option<Reservation> {
        match future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(reservation) => Some(reservation),
            Poll::Pending => None,
        }
    }

    #[test]
    fn leases_stay_within_their_pool_and_block_no_reservation() {
        let memory = RequestMemory::new(40);
        let mut first = memory.lease();
        let mut second = memory.lease();
        assert!(first.try_grow_to(6) && first.try_grow_to(10) && first.try_grow_to(3));
        assert!(!second.try_grow_to(1));
        assert!(poll_reservation(&mut Box::pin(memory.reserve(5))).is_some());
        drop(first);
        assert!(second.try_grow_to(10));
    }

    #[test]
    fn reservations_are_granted_in_order_while_any_memory_is_free() {
        let memory = RequestMemory::new(40);
        let [mut a, mut b, mut cancelled, mut c, mut d] =
            [9, 100, 1, 1, 1].map(|bytes_len| Box::pin(memory.reserve(bytes_len)));
        let first = poll_reservation(&mut a).expect("all is left");
        let second = poll_reservation(&mut b).expect("one byte is left");
        assert!(
            [&mut cancelled, &mut c, &mut d]
                .into_iter()
                .all(|taking| poll_reservation(taking).is_none())
        );
        drop((cancelled, second));
        assert!(poll_reservation(&mut d).is_none(), "it is not its turn");
        let _third = poll_reservation(&mut c).expect("one byte is left again");
        assert!(poll_reservation(&mut d).is_none(), "nothing is left");
        drop(first);
        assert!(poll_reservation(&mut d).is_some());
    }
}
