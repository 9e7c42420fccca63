//! Counts the bytes of an inter-broker connection, to tell a slow link from a silent one.
//!
//! Bytes that arrive are progress. Bytes that leave prove less, because the kernel and any proxy
//! accept them for a peer that never gets them. They count only until the oldest unanswered request
//! is written, and then earn the time that a slow link needs to deliver them.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// The slowest link for which data in the send buffers gets enough time.
const BYTES_PER_S_MIN: u64 = 16 << 10;
/// The most data that is assumed to be in those buffers. This is Linux's default limit for one
/// socket.
const BUFFERED_BYTES_MAX: u64 = 4 << 20;

/// The byte counts of one connection. The outgoing ones are positions in the stream.
#[derive(Debug, Default)]
pub(super) struct Progress {
    read_bytes: u64,
    /// The end of the frames that the writer has taken.
    taken_end: u64,
    /// The end of what the socket has accepted.
    written_end: u64,
    /// The end of the last request that was answered.
    delivered_end: u64,
    /// Oldest first. It includes requests whose callers have stopped waiting.
    unanswered: VecDeque<SentRequest>,
}

/// A request that has no response yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct SentRequest {
    pub correlation: i32,
    pub sent_at: Instant,
    end: u64,
}

/// A snapshot of [`Progress`]. Two are equal if there was no progress between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sample {
    read_bytes: u64,
    /// The written bytes that may still have to reach the peer before it can respond.
    buffered_bytes: u64,
}

impl Progress {
    /// Records a frame that is about to be written. `correlation` is set if it gets a response.
    pub fn on_frame(&mut self, len: usize, correlation: Option<i32>, now: Instant) {
        self.taken_end += len as u64;
        if let Some(correlation) = correlation {
            self.unanswered.push_back(SentRequest {
                correlation,
                sent_at: now,
                end: self.taken_end,
            });
        }
    }

    pub fn on_written(&mut self, len: usize) {
        self.written_end += len as u64;
    }

    pub fn on_read(&mut self, len: usize) {
        self.read_bytes += len as u64;
    }

    pub fn on_response(&mut self, correlation: i32) {
        let position =
            self.unanswered.iter().position(|request| request.correlation == correlation);
        let Some(position) = position else { return };
        if let Some(request) = self.unanswered.remove(position) {
            self.delivered_end = self.delivered_end.max(request.end);
        }
    }

    /// Returns the unanswered requests, oldest first.
    pub fn unanswered(&self) -> impl Iterator<Item = &SentRequest> {
        self.unanswered.iter()
    }

    /// Returns how many outgoing bytes the peer is not known to have.
    pub fn undelivered_bytes(&self) -> u64 {
        self.taken_end - self.delivered_end
    }

    pub fn sample(&self) -> Sample {
        let needed_end = self
            .unanswered
            .front()
            .map_or(self.written_end, |oldest| oldest.end.min(self.written_end));
        Sample {
            read_bytes: self.read_bytes,
            buffered_bytes: needed_end.saturating_sub(self.delivered_end),
        }
    }
}

impl Sample {
    /// Returns how long a slow link may need to deliver the buffered bytes.
    pub fn transfer_time(self) -> Duration {
        Duration::from_millis(self.buffered_bytes.min(BUFFERED_BYTES_MAX) * 1000 / BYTES_PER_S_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn send(progress: &mut Progress, len: usize, correlation: Option<i32>) {
        progress.on_frame(len, correlation, Instant::now());
        progress.on_written(len);
    }

    /// A proxy that discards the data accepts Raft's heartbeats forever.
    #[test]
    fn writes_behind_an_unanswered_request_are_not_progress() {
        let mut progress = Progress::default();
        progress.on_frame(20, Some(0), Instant::now());
        let unwritten = progress.sample();
        progress.on_written(20);
        let written = progress.sample();
        assert_ne!(written, unwritten);
        send(&mut progress, 100, None);
        send(&mut progress, 20, Some(1));
        assert_eq!(progress.sample(), written);
        progress.on_read(1);
        assert_ne!(progress.sample(), written);
    }

    #[test]
    fn data_before_a_request_earns_time_until_the_response() {
        let mut progress = Progress::default();
        send(&mut progress, 160 << 10, None);
        send(&mut progress, 1, Some(0));
        assert_eq!(progress.sample().transfer_time(), Duration::from_secs(10));
        progress.on_response(0);
        assert_eq!(progress.sample().transfer_time(), Duration::ZERO);
        assert_eq!(progress.undelivered_bytes(), 0);
        send(&mut progress, 1 << 30, Some(1));
        assert_eq!(
            progress.sample().transfer_time(),
            Duration::from_secs(256),
            "the buffers hold only a part"
        );
    }
}
