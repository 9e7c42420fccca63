//! The read buffer of a connection, charged to the node's [`RequestMemory`].
//!
//! Normally the buffer grows under a lease and is reused, and a request costs no accounting. If the
//! lease cannot grow, the connection waits for a [`Reservation`] for one request. It does nothing
//! but read while it holds that, under a deadline, so the wait cannot deadlock.

use std::io;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use tokio::time::{Instant, timeout};

use crate::broker::api::node::Node;
use crate::broker::state::request_memory::{RequestMemory, Reservation, UNCOUNTED_BYTES};
use crate::broker::telemetry::notices::CloseReason;

use super::transport::Transport;

/// The initial read size.
const READ_BYTES_MIN: usize = 8 << 10;
/// The read size doubles up to this while reads fill it.
const READ_BYTES_MAX: usize = 256 << 10;
/// If this much of a frame is missing, reads stop at its end. The buffer is then empty after it,
/// and nothing has to be moved.
const LARGE_FRAME_BYTES: usize = 64 << 10;
/// The most that is allocated for a frame when only its length prefix has arrived.
const TRUSTED_BYTES: usize = 2 << 20;

/// How long a client may stall with a reservation that others wait for. The time that it waited for
/// the reservation is deducted, down to [`GRACE_MIN`]: it could fill the socket buffers during that
/// wait, and a queue of stalled clients must drain quickly.
const GRACE_MAX: Duration = Duration::from_secs(5);
const GRACE_MIN: Duration = Duration::from_secs(1);
/// The rate that such a client must sustain after the grace period, in bytes per second.
const RATE_MIN: f64 = 256.0 * 1024.0;
/// How long it may take in total: the default `request.timeout.ms` of clients.
const RECEIVE_TIME_MAX: Duration = Duration::from_secs(30);

/// Bytes received and not yet handled.
pub struct Inbox {
    pub bytes: BytesMut,
    read_bytes: usize,
    /// Covers the capacity of `bytes`. `None` between nodes: replication must not wait for clients,
    /// which may be waiting for it.
    lease: Option<Reservation>,
    /// Whether the buffer has outgrown its lease and must be freed with the current frame.
    pub exceeds_lease: bool,
}

impl Inbox {
    pub fn new(memory: Option<&RequestMemory>) -> Inbox {
        Inbox {
            bytes: BytesMut::new(),
            read_bytes: READ_BYTES_MIN,
            lease: memory.map(RequestMemory::lease),
            exceeds_lease: false,
        }
    }

    /// Removes the first frame, if it is complete. `length` is its length prefix.
    pub fn take_frame(&mut self, length: usize) -> Option<Bytes> {
        if self.bytes.len() < 4 + length {
            return None;
        }
        self.bytes.advance(4);
        let frame = self.bytes.split_to(length).freeze();
        if self.exceeds_lease {
            self.release();
        }
        Some(frame)
    }

    /// Frees the buffer, which must be empty.
    pub fn release(&mut self) {
        assert!(self.bytes.is_empty());
        self.bytes = BytesMut::new();
        self.read_bytes = READ_BYTES_MIN;
        self.exceeds_lease = false;
        if let Some(lease) = &mut self.lease {
            lease.release();
        }
    }

    /// Whether the client has stalled within a request while holding a lease that others could use.
    pub fn wastes_lease(&self, stalled: Duration) -> bool {
        stalled >= GRACE_MAX
            && !self.bytes.is_empty()
            && self.lease.as_ref().is_some_and(Reservation::is_scarce)
    }

    /// Reads without waiting. `length` is the prefix of the incomplete first frame, or 0 if it has
    /// not arrived. Returns `None` if that frame needs a reservation.
    pub fn receive(
        &mut self,
        transport: &mut Transport,
        length: usize,
    ) -> io::Result<Option<usize>> {
        let len = self.bytes.len();
        let missing = (4 + length).saturating_sub(self.bytes.len());
        let is_large = missing >= LARGE_FRAME_BYTES;
        let read_len =
            if is_large { allocation_len(len, missing) } else { self.read_bytes.max(missing) };
        if !self.bytes.try_reclaim(read_len.min(TRUSTED_BYTES)) {
            let capacity = if len + read_len <= TRUSTED_BYTES {
                (len + read_len).next_power_of_two()
            } else {
                len + read_len
            };
            let may_grow = match &mut self.lease {
                Some(lease) if capacity > UNCOUNTED_BYTES => lease.try_grow_to(capacity),
                Some(_) | None => true,
            };
            if may_grow {
                grow(&mut self.bytes, capacity)?;
            } else if len + missing <= UNCOUNTED_BYTES {
                grow(&mut self.bytes, UNCOUNTED_BYTES)?;
            } else if !self.bytes.try_reclaim(missing) {
                return Ok(None);
            }
        }

        let received =
            transport.receive(&mut self.bytes, if is_large { missing } else { usize::MAX })?;
        if !is_large && received >= read_len {
            self.read_bytes = (self.read_bytes * 2).min(READ_BYTES_MAX);
        }
        Ok(Some(received))
    }
}

/// Reads until `bytes` has exactly the size of the reservation. Fails if the client is too slow
/// while others wait for memory.
pub async fn receive_reserved(
    node: &Node,
    transport: &mut Transport,
    bytes: &mut BytesMut,
    reservation: Reservation,
) -> io::Result<()> {
    let idle_max =
        node.settings().connections_idle_ms_max.map_or(Duration::MAX, Duration::from_millis);
    let began = Instant::now();
    let mut last_read = began;
    while bytes.len() < reservation.bytes_len() {
        let len = bytes.len();
        let missing = reservation.bytes_len() - bytes.len();
        if len == bytes.capacity() {
            grow(bytes, len + allocation_len(len, missing))?;
        }
        match transport.receive(bytes, missing) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(_) => last_read = Instant::now(),
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
            Err(_) if last_read.elapsed() >= idle_max => return Err(io::ErrorKind::TimedOut.into()),
            Err(_)
                if is_too_slow(reservation.waited, began.elapsed(), last_read.elapsed(), len)
                    && reservation.is_contended() =>
            {
                node.partitions.notices().log_closed(CloseReason::TooSlow);
                return Err(io::ErrorKind::TimedOut.into());
            }
            Err(_) => timeout(GRACE_MIN, transport.socket().readable()).await.unwrap_or(Ok(()))?,
        }
        tokio::task::consume_budget().await;
    }
    Ok(())
}

fn is_too_slow(waited: Duration, held: Duration, stalled: Duration, received: usize) -> bool {
    let grace = GRACE_MAX.saturating_sub(waited).max(GRACE_MIN);
    stalled >= grace
        || held >= RECEIVE_TIME_MAX.min(grace + Duration::from_secs_f64(received as f64 / RATE_MIN))
}

/// How many of the missing bytes to allocate now. Memory follows what has arrived.
fn allocation_len(received: usize, missing: usize) -> usize {
    missing.min(received.max(TRUSTED_BYTES))
}

/// Unlike [`BytesMut::reserve`], allocates no more than `capacity` and does not abort if that
/// fails.
fn grow(bytes: &mut BytesMut, capacity: usize) -> io::Result<()> {
    // These conversions keep the allocation, unless a frame still shares it.
    let mut buffer = Vec::from(std::mem::take(bytes));
    buffer.try_reserve_exact(capacity - buffer.len())?;
    *bytes = BytesMut::from(Bytes::from(buffer));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_grows_to_exactly_the_leased_capacity_and_is_reused() {
        let mut bytes = BytesMut::new();
        grow(&mut bytes, 100).expect("allocates");
        assert_eq!(bytes.capacity(), 100);
        bytes.extend_from_slice(b"firstnext");
        drop(bytes.split_to(5));
        grow(&mut bytes, 101).expect("allocates");
        assert_eq!((&bytes[..], bytes.capacity()), (&b"next"[..], 101));
        drop(bytes.split().freeze());
        assert!(bytes.try_reclaim(101));
    }

    #[test]
    fn stalled_and_trickling_clients_are_too_slow() {
        for (seconds, received, expected) in [
            ([0, 4, 4], 0, false),
            ([0, 5, 5], 50 << 20, true),
            ([9, 1, 1], 50 << 20, true),
            ([0, 6, 0], 1000, true),
            ([0, 8, 0], 1 << 20, false),
            ([0, 30, 0], 50 << 20, true),
        ] {
            let [waited, held, stalled] = seconds.map(Duration::from_secs);
            assert_eq!(
                is_too_slow(waited, held, stalled, received),
                expected,
                "{seconds:?} {received}"
            );
        }
    }
}
