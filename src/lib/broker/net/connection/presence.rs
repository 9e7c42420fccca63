//! Whether anybody is there to be answered. Owns the one timer of a connection; must never know what is waited for.
//!
//! A client that goes away while its request waits is not heard of by reading: more requests may lie unread before the end of what it
//! sent. So whoever waits for long looks now and then how the socket stands. A client may also close its own side only and listen on, as
//! Kafka allows; from here both look the same, and for a short while both are waited for.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep};

/// How often a client is looked after while it waits.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How long a request is still worked on when its client has closed its side.
const LEFT_MAX: Duration = Duration::from_secs(5);
/// In place of no limit, where a moment has to be named.
const FOREVER: Duration = Duration::from_secs(365 * 24 * 3600);

/// The other side of one connection.
pub struct Presence {
    /// It is set once a second at most, so a busy connection pays nothing for it.
    timer: Pin<Box<Sleep>>,
    left_max: Duration,
    /// How long nothing at all may happen.
    pub idle_max: Duration,
    /// When something was last waited for, so that others had the chance to run on the connection's thread.
    pub waited: Instant,
}

/// Nobody is there, or nothing has happened for too long.
#[derive(Debug, PartialEq, Eq)]
pub struct Absent;

impl Presence {
    /// One that allows silence for so long, where there is a limit.
    pub fn new(idle_max: Option<Duration>) -> Presence {
        let timer = Box::pin(tokio::time::sleep(LOOK_EVERY));
        Presence { timer, left_max: LEFT_MAX, idle_max: idle_max.unwrap_or(FOREVER), waited: Instant::now() }
    }

    /// The timer, for whoever waits for the client itself.
    pub fn timer(&mut self) -> Pin<&mut Sleep> {
        self.timer.as_mut()
    }

    /// Waits for what the client waits for, as long as it is there.
    pub async fn wait_for<T>(&mut self, stream: &TcpStream, work: impl Future<Output = T>) -> Result<T, Absent> {
        let mut work = pin!(work);
        if let Poll::Ready(done) = poll_fn(|task| Poll::Ready(work.as_mut().poll(task))).await {
            return Ok(done);
        }
        let began = Instant::now();
        let end = began + self.idle_max;
        let (mut left, mut look_at) = (None, end.min(began + LOOK_EVERY));
        loop {
            if look_at < self.timer.deadline() {
                self.timer.as_mut().reset(look_at);
            }
            tokio::select! {
                biased;
                done = work.as_mut() => {
                    self.waited = Instant::now();
                    return Ok(done);
                }
                () = self.timer.as_mut() => (),
            }
            let now = Instant::now();
            let leaves = has_closed(stream).then(|| *left.get_or_insert(now) + self.left_max);
            let end = leaves.map_or(end, |at| end.min(at));
            if end <= now {
                return Err(Absent);
            }
            look_at = end.min(now + LOOK_EVERY);
            self.timer.as_mut().reset(look_at);
        }
    }
}

/// Whether the client sends nothing more, or the connection is broken. What it sent before may still be unread.
fn has_closed(stream: &TcpStream) -> bool {
    let mut sockets = [PollFd::new(stream, PollFlags::RDHUP)];
    let now = Timespec { tv_sec: 0, tv_nsec: 0 };
    // Where it cannot be told, the limit on silence is left.
    poll(&mut sockets, Some(&now)).is_ok_and(|found| 0 < found)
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
    async fn nobody_is_waited_for_who_left() {
        let (mut client, stream) = pair().await;
        let mut presence = Presence::new(None);
        presence.left_max = Duration::ZERO;
        // What lies there unread hides the end from whoever reads.
        client.write_all(b"one more").await.expect("writes");
        drop(client);
        assert_eq!(presence.wait_for(&stream, pending::<()>()).await, Err(Absent));
        assert_eq!(presence.wait_for(&stream, async { 7 }).await, Ok(7), "what is there is told");
    }

    #[tokio::test]
    async fn who_only_stopped_sending_is_waited_for_a_while() {
        let (mut client, stream) = pair().await;
        client.shutdown().await.expect("closes its side");
        let answer = tokio::time::sleep(LOOK_EVERY + Duration::from_millis(100));
        assert_eq!(Presence::new(None).wait_for(&stream, answer).await, Ok(()));
    }

    #[tokio::test]
    async fn a_wait_ends_with_the_limit_on_silence() {
        let (_client, stream) = pair().await;
        let mut presence = Presence::new(Some(Duration::from_millis(1)));
        assert_eq!(presence.wait_for(&stream, pending::<()>()).await, Err(Absent));
    }
}
