//! The task that owns a connection's socket. It writes queued requests, and passes each response
//! frame to the caller that awaits it.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::{self, IoSlice};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt as _;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;
use tokio::time::Instant;

use crate::client::{ConnectFailure, lock};
use crate::host;
use crate::protocol::api::ApiKey;
use crate::protocol::codec::{Reader, Wire};
use crate::security::tls::explain;
use crate::types::limits;

/// A plain or TLS socket.
pub(super) struct Transport<S> {
    pub socket: S,
    /// Makes the kernel discard unsent data and reset the connection when the socket is closed.
    pub reset_on_close: fn(&S) -> io::Result<()>,
    pub state: Arc<TransportState>,
}

/// The state that a connection shares with its task.
#[derive(Debug, Default)]
pub(super) struct TransportState {
    /// The requests that await a response, by correlation id.
    in_flight: Mutex<BTreeMap<i32, Unanswered>>,
    pub closed: OnceLock<Closed>,
    /// Whether a request without a response was written. Its caller considers it sent, so it must
    /// not be discarded.
    has_unacknowledged: AtomicBool,
    /// When bytes last arrived. While the broker throttles the client, this is the end of the
    /// throttle time.
    pub last_read: AtomicInstant,
    last_write: AtomicInstant,
}

/// A request whose response has not arrived.
#[derive(Debug)]
struct Unanswered {
    response: oneshot::Sender<Bytes>,
    written_at: Arc<OnceLock<Instant>>,
}

/// Why a connection was closed.
#[derive(Debug)]
pub(super) struct Closed {
    pub reason: String,
    pub cause: Option<ConnectFailure>,
    had_requests_in_flight: bool,
}

/// A request in the task's queue.
#[derive(Debug)]
pub(super) struct Outgoing {
    pub correlation_id: i32,
    pub parts: Vec<Bytes>,
    /// Receives the response. If none is expected, it receives an empty frame once the request is
    /// written.
    pub response: oneshot::Sender<Bytes>,
    pub expects_response: bool,
    pub written_at: Arc<OnceLock<Instant>>,
}

/// An instant that only moves forward, with millisecond resolution.
#[derive(Debug)]
pub(super) struct AtomicInstant {
    base: Instant,
    elapsed_ms: AtomicU64,
}

/// A length prefix that cannot begin a Kafka response.
#[derive(Debug, thiserror::Error)]
enum BadFrame {
    #[error("the server answers in HTTP, not in the Kafka protocol")]
    Http,
    #[error("the server answers in TLS")]
    Tls,
    #[error("not a Kafka response: invalid frame size of {0} bytes")]
    Size(i32),
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Transport<S> {
    /// Spawns the task, which runs until a read or write fails.
    pub fn spawn(mut self, mut queue: mpsc::Receiver<Outgoing>) -> AbortHandle {
        let run = async move {
            let Transport { socket, state, .. } = &mut self;
            let (reader, writer) = tokio::io::split(socket);
            let error = host::select! {
                Err(error) = read_responses(reader, state) => error,
                Err(error) = write_requests(writer, &mut queue, state) => error,
            };
            state.fail(&explain(error));
        };
        host::spawn(run.boxed()).abort_handle()
    }
}

impl<S> Drop for Transport<S> {
    /// Resets the connection if requests were abandoned. After a normal close, the kernel
    /// retransmits for minutes, so on a lossy network an abandoned commit or deletion could arrive
    /// after the caller's later requests.
    fn drop(&mut self) {
        // The writer may have taken another request since the connection was closed.
        let has_late_request = !lock(&self.state.in_flight).is_empty();
        self.state.close("closed".to_owned(), None);
        let has_abandoned = has_late_request
            || self.state.closed.get().is_some_and(|closed| closed.had_requests_in_flight);
        if has_abandoned && !self.state.has_unacknowledged.load(Ordering::Relaxed) {
            let _ = (self.reset_on_close)(&self.socket);
        }
    }
}

impl TransportState {
    /// Returns when a request last saw progress. Writes count only until the request itself is
    /// written, because the kernel accepts data for a stalled broker for a while.
    pub fn last_progress(&self, written_at: Option<Instant>) -> Instant {
        written_at.unwrap_or_else(|| self.last_write.get()).max(self.last_read.get())
    }

    /// Returns when the oldest request last saw progress, if its caller has stopped waiting.
    pub fn last_progress_of_abandoned(&self) -> Option<Instant> {
        let in_flight = lock(&self.in_flight);
        let (_, oldest) = in_flight.first_key_value()?;
        if !oldest.response.is_closed() {
            return None;
        }
        Some(self.last_progress(oldest.written_at.get().copied()))
    }

    /// Marks the connection as closed, and fails the requests in flight by dropping their senders.
    /// The first reason is kept.
    pub fn close(&self, reason: String, cause: Option<ConnectFailure>) {
        let mut in_flight = lock(&self.in_flight);
        let _ = self.closed.set(Closed {
            reason,
            cause,
            had_requests_in_flight: !in_flight.is_empty(),
        });
        in_flight.clear();
    }

    fn fail(&self, error: &io::Error) {
        if error.kind() == io::ErrorKind::UnexpectedEof {
            let reason = "the broker closed the connection".to_owned();
            self.close(reason, Some(ConnectFailure::Closed));
            return;
        }
        let is_tls =
            matches!(error.get_ref().and_then(|inner| inner.downcast_ref()), Some(BadFrame::Tls));
        let cause = if is_tls {
            Some(ConnectFailure::UnexpectedTls)
        } else {
            ConnectFailure::from_io(error)
        };
        self.close(error.to_string(), cause);
    }
}

impl Default for AtomicInstant {
    fn default() -> AtomicInstant {
        AtomicInstant { base: Instant::now(), elapsed_ms: AtomicU64::new(0) }
    }
}

impl AtomicInstant {
    /// Advances to the current time plus `ahead`.
    pub fn advance(&self, ahead: Duration) {
        let ms = u64::try_from((self.base.elapsed() + ahead).as_millis()).unwrap_or(u64::MAX);
        self.elapsed_ms.fetch_max(ms, Ordering::Relaxed);
    }

    pub fn get(&self) -> Instant {
        self.base + Duration::from_millis(self.elapsed_ms.load(Ordering::Relaxed))
    }
}

async fn write_requests(
    mut socket: impl AsyncWrite + Unpin,
    queue: &mut mpsc::Receiver<Outgoing>,
    state: &TransportState,
) -> io::Result<()> {
    while let Some(Outgoing { correlation_id, parts, response, expects_response, written_at }) =
        queue.recv().await
    {
        let mut on_written = None;
        if expects_response {
            let request = Unanswered { response, written_at: Arc::clone(&written_at) };
            lock(&state.in_flight).insert(correlation_id, request);
        } else {
            state.has_unacknowledged.store(true, Ordering::Relaxed);
            on_written = Some(response);
        }
        write_parts(&mut socket, &parts, &state.last_write).await?;
        let _ = written_at.set(Instant::now());
        if let Some(sender) = on_written {
            // The caller may have stopped waiting.
            drop(sender.send(Bytes::new()));
        }
    }
    Ok(())
}

async fn write_parts(
    socket: &mut (impl AsyncWrite + Unpin),
    parts: &[Bytes],
    last_write: &AtomicInstant,
) -> io::Result<()> {
    let mut slices: Vec<IoSlice<'_>> =
        parts.iter().filter(|part| !part.is_empty()).map(|part| IoSlice::new(part)).collect();
    let mut remaining = slices.as_mut_slice();
    while !remaining.is_empty() {
        let written = socket.write_vectored(remaining).await?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        last_write.advance(Duration::ZERO);
        IoSlice::advance_slices(&mut remaining, written);
    }
    // A TLS stream buffers its output.
    socket.flush().await
}

async fn read_responses(
    socket: impl AsyncRead + Unpin,
    state: &TransportState,
) -> io::Result<Infallible> {
    let mut input = BufReader::with_capacity(16 << 10, socket);
    // The first response, ApiVersions, is short. A low limit for it detects servers of other
    // protocols.
    let mut bytes_max = limits::API_VERSIONS_RESPONSE_BYTES_MAX;
    loop {
        let frame = read_frame(&mut input, bytes_max, &state.last_read).await?;
        bytes_max = limits::RESPONSE_BYTES_MAX;
        let correlation_id =
            i32::get(ApiKey::ApiVersions.version(0), &mut Reader::new(frame.clone())).unwrap_or(-1);
        let unexpected = || {
            io::Error::other(format!(
                "received a response with unexpected correlation id {correlation_id}"
            ))
        };
        let request = lock(&state.in_flight).remove(&correlation_id).ok_or_else(unexpected)?;
        // The caller may have stopped waiting.
        drop(request.response.send(frame));
    }
}

async fn read_frame(
    input: &mut BufReader<impl AsyncRead + Unpin>,
    bytes_max: usize,
    last_read: &AtomicInstant,
) -> io::Result<Bytes> {
    let len = input.read_i32().await?;
    last_read.advance(Duration::ZERO);
    let bad_frame = || {
        let error = match len.to_be_bytes() {
            [b'H', b'T', b'T', b'P'] => BadFrame::Http,
            // The record type of a TLS alert, and the major version.
            [21, 3, ..] => BadFrame::Tls,
            _ => BadFrame::Size(len),
        };
        io::Error::new(io::ErrorKind::InvalidData, error)
    };
    let len = usize::try_from(len)
        .ok()
        .filter(|len| (4..=bytes_max).contains(len))
        .ok_or_else(bad_frame)?;

    // The length is untrusted, so the buffer grows only as bytes arrive.
    let mut frame = BytesMut::with_capacity(len.min(limits::RESPONSE_PREALLOCATION_BYTES_MAX));
    while frame.len() < len {
        if frame.len() == frame.capacity() {
            frame.reserve((len - frame.len()).min(frame.len()));
        }
        let missing = (len - frame.len()) as u64;
        let read_len = input.take(missing).read_buf(&mut frame).await?;
        if read_len == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        last_read.advance(Duration::ZERO);
    }
    Ok(frame.freeze())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn writes_after_a_request_are_not_progress() {
        let state = TransportState::default();
        let now = Instant::now();
        let minute = Duration::from_secs(60);
        state.last_write.advance(minute);
        assert!(state.last_progress(Some(now)) <= now);
        assert!(state.last_progress(None) > now, "any write is progress for a queued request");
        state.last_read.advance(minute);
        assert!(state.last_progress(Some(now)) > now);
    }
}
