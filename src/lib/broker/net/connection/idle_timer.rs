//! The idle timeout of a connection, and the detection of clients that disconnect while their
//! request waits.
//!
//! Reading cannot detect such a disconnect, because unread requests may precede the end of the
//! stream. A long wait therefore polls the socket's state periodically. Kafka allows a client to
//! close only its write side and keep reading. That looks the same from here, so both cases get a
//! short grace period.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;

use rustix::event::{PollFd, Timespec, poll};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep};

/// How often the socket is checked during a wait.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a request continues after its client has closed the write side.
const CLOSE_GRACE: Duration = Duration::from_secs(5);
/// Stands in for an unlimited timeout, because the timer needs an instant.
const FOREVER: Duration = Duration::from_secs(365 * 24 * 3600);

/// The only timer of a connection.
pub struct IdleTimer {
    /// Reset at most once a second, so it costs a busy connection almost nothing.
    timer: Pin<Box<Sleep>>,
    close_grace: Duration,
    /// The idle timeout.
    pub idle_max: Duration,
    /// When the connection's task last waited, which let other tasks use its thread.
    pub last_wait: Instant,
}

/// The client has disconnected, or the idle timeout has expired.
#[derive(Debug, PartialEq, Eq)]
pub struct ClientGone;

impl IdleTimer {
    /// Creates a timer. `None` disables the idle timeout.
    pub fn new(idle_max: Option<Duration>) -> IdleTimer {
        let timer = Box::pin(tokio::time::sleep(CHECK_INTERVAL));
        IdleTimer {
            timer,
            close_grace: CLOSE_GRACE,
            idle_max: idle_max.unwrap_or(FOREVER),
            last_wait: Instant::now(),
        }
    }

    /// Returns the underlying timer, for a caller that waits for the socket itself.
    pub fn timer(&mut self) -> Pin<&mut Sleep> {
        self.timer.as_mut()
    }

    /// Waits for `work`, unless the client disconnects or the idle timeout expires first.
    pub async fn wait_for<T>(
        &mut self,
        stream: &TcpStream,
        work: impl Future<Output = T>,
    ) -> Result<T, ClientGone> {
        let mut work = pin!(work);
        if let Poll::Ready(done) = poll_fn(|task| Poll::Ready(work.as_mut().poll(task))).await {
            return Ok(done);
        }

        let began = Instant::now();
        let end = began + self.idle_max;
        let mut closed_at = None;
        let mut check_at = end.min(began + CHECK_INTERVAL);
        loop {
            if check_at < self.timer.deadline() {
                self.timer.as_mut().reset(check_at);
            }
            tokio::select! {
                biased;
                done = work.as_mut() => {
                    self.last_wait = Instant::now();
                    return Ok(done);
                }
                () = self.timer.as_mut() => (),
            }
            let now = Instant::now();
            let mut end = end;
            if has_closed(stream) {
                let closed_at = *closed_at.get_or_insert(now);
                end = end.min(closed_at + self.close_grace);
            }
            if now >= end {
                return Err(ClientGone);
            }
            check_at = end.min(now + CHECK_INTERVAL);
            self.timer.as_mut().reset(check_at);
        }
    }
}

/// Returns whether the client has closed its write side or the connection is broken. There may
/// still be unread data.
pub(super) fn has_closed(stream: &TcpStream) -> bool {
    let mut sockets = [PollFd::new(stream, crate::os::sys::PEER_CLOSED)];
    let now = Timespec { tv_sec: 0, tv_nsec: 0 };
    // If `poll` fails, the idle timeout still applies.
    poll(&mut sockets, Some(&now)).is_ok_and(|found| found > 0)
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpListener;

    use super::*;

    async fn pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("listens");
        let address = listener.local_addr().expect("has an address");
        let (client, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
        (client.expect("connects"), accepted.expect("accepts").0)
    }

    #[tokio::test]
    async fn wait_ends_when_the_client_disconnects() {
        let (mut client, stream) = pair().await;
        let mut idle_timer = IdleTimer::new(None);
        idle_timer.close_grace = Duration::ZERO;
        // Unread data hides the end of the stream from a reader.
        client.write_all(b"one more").await.expect("writes");
        drop(client);
        assert_eq!(idle_timer.wait_for(&stream, pending::<()>()).await, Err(ClientGone));
        assert_eq!(
            idle_timer.wait_for(&stream, async { 7 }).await,
            Ok(7),
            "a ready result is still returned"
        );
    }

    #[tokio::test]
    async fn half_closed_client_gets_a_grace_period() {
        let (mut client, stream) = pair().await;
        client.shutdown().await.expect("closes its side");
        let response = tokio::time::sleep(CHECK_INTERVAL + Duration::from_millis(100));
        assert_eq!(IdleTimer::new(None).wait_for(&stream, response).await, Ok(()));
    }

    #[tokio::test]
    async fn wait_ends_at_the_idle_timeout() {
        let (_client, stream) = pair().await;
        let mut idle_timer = IdleTimer::new(Some(Duration::from_millis(1)));
        assert_eq!(idle_timer.wait_for(&stream, pending::<()>()).await, Err(ClientGone));
    }
}
