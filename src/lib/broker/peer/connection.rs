//! An authenticated connection to another node. Requests are pipelined, and matched to responses by
//! correlation id.

use std::io;

use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use futures_util::FutureExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadHalf};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tokio_rustls::client::TlsStream;

use super::fault::FaultGate;
use super::handshake::{HandshakeConfig, dial};
use super::progress::{Progress, Sample};
use super::socket::{UserTimeout, enable_dead_peer_detection};
use super::{PeerConnectionClass, PeerError};
use crate::host::net::{OwnedDescriptor, OwnedReadHalf, Socket as _, TcpStream};
use crate::host::{self, HashMap};
use crate::protocol::api::{ApiKey, Request};
use crate::protocol::codec::{DecodeError, Reader, Wire};
use crate::protocol::header::{RequestHeader, decode_response, encode_request};
use crate::types::{BrokerId, limits};

/// The minimum free buffer space for a read.
const READ_BYTES_MIN: usize = 16 << 10;
/// How much of a large frame is allocated before its bytes arrive.
const READ_BYTES_TRUSTED: usize = 1 << 20;
/// Queued messages are combined into one write up to this size.
const WRITE_BYTES_MAX: usize = 256 << 10;
/// How often progress is sampled per timeout. Silence is counted in these steps, so a pause of this
/// process counts as only one.
const SAMPLES_PER_TIMEOUT: u32 = 10;

/// An open connection to a node. Dropping it closes the socket.
#[derive(Debug)]
pub struct PeerConnection {
    peer: BrokerId,
    /// The inter-broker protocol version from the handshake, or 0 if it is not known.
    pub(crate) protocol_version: i16,
    next_correlation_id: AtomicI32,
    outgoing: mpsc::Sender<Outgoing>,
    shared: Arc<Shared>,
    ended: watch::Receiver<bool>,
    tasks: [AbortHandle; 2],
}

#[derive(Debug)]
struct Shared {
    /// `None` once the connection is closed.
    open: Mutex<Option<OpenState>>,
    ended: watch::Sender<bool>,
    /// Whether the connection was closed for lack of progress, by the kernel or by
    /// [`PeerConnection::close_if_stalled`].
    has_stalled: AtomicBool,
}

#[derive(Debug, Default)]
struct OpenState {
    /// The requests whose callers await a response, by correlation id.
    in_flight: HashMap<i32, oneshot::Sender<Bytes>>,
    progress: Progress,
    /// A second descriptor for setting options, because the tasks own the socket. `None` if the
    /// process had none to spare.
    socket: Option<OwnedDescriptor>,
    user_timeout: UserTimeout,
}

#[derive(Debug)]
struct Outgoing {
    frame: Vec<u8>,
    queued_at: Instant,
    /// The correlation id, if a response is expected.
    awaited_id: Option<i32>,
}

type WriteHalf = Box<dyn AsyncWrite + Unpin + Send>;

enum Incoming {
    Plain(OwnedReadHalf),
    Tls(ReadHalf<TlsStream<TcpStream>>),
}

impl Incoming {
    /// Waits for bytes and for an open gate. May return `WouldBlock`.
    async fn read(&mut self, buffer: &mut BytesMut, gate: &mut FaultGate) -> io::Result<usize> {
        match self {
            Incoming::Plain(socket) => {
                socket.readable().await?;
                gate.pass().await;
                socket.try_read_buf(buffer)
            }
            Incoming::Tls(stream) => {
                let read = stream.read_buf(buffer).await;
                gate.pass().await;
                read
            }
        }
    }
}

impl Shared {
    fn open(&self) -> MutexGuard<'_, Option<OpenState>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the state, unless the connection is closed.
    fn update(&self, change: impl FnOnce(&mut OpenState)) {
        if let Some(open) = &mut *self.open() {
            change(open);
        }
    }

    /// Appends a message to the next write, unless it is a cancelled request. Its caller may have
    /// repeated that elsewhere and moved on, so it must not be executed again.
    fn take_unless_cancelled(&self, outgoing: Outgoing, frames: &mut Vec<u8>) {
        let is_awaited = |correlation| {
            self.open().as_ref().is_some_and(|open| open.in_flight.contains_key(&correlation))
        };
        if outgoing.awaited_id.is_none_or(is_awaited) {
            self.take(outgoing, frames);
        }
    }

    /// Appends a message to the next write.
    fn take(&self, outgoing: Outgoing, frames: &mut Vec<u8>) {
        self.update(|open| {
            open.progress.on_frame(outgoing.frame.len(), outgoing.awaited_id, outgoing.queued_at);
            open.update_user_timeout();
        });
        if frames.is_empty() {
            *frames = outgoing.frame;
        } else {
            frames.extend_from_slice(&outgoing.frame);
        }
    }

    /// Passes a response to its caller.
    fn deliver(&self, correlation: i32, frame: Bytes) {
        self.update(|open| {
            open.progress.on_response(correlation);
            open.update_user_timeout();
            // The caller may have stopped waiting.
            if let Some(waiter) = open.in_flight.remove(&correlation) {
                let _ = waiter.send(frame);
            }
        });
    }

    /// Returns the byte counts, or `None` while no response is due.
    fn sample(&self) -> Option<Sample> {
        let open = self.open();
        let open = open.as_ref()?;
        let is_waiting = !open.in_flight.is_empty() || open.progress.unanswered().next().is_some();
        is_waiting.then(|| open.progress.sample())
    }

    /// Waits until a response has been due for `timeout` without any progress.
    async fn stalled(&self, timeout: Duration) {
        let step = timeout / SAMPLES_PER_TIMEOUT;
        let mut previous = None;
        let mut silence = Duration::ZERO;
        loop {
            tokio::time::sleep(step).await;
            let sample = self.sample();
            silence = if sample == previous { silence + step } else { Duration::ZERO };
            if sample.is_some_and(|sample| silence >= timeout + sample.transfer_time()) {
                return;
            }
            previous = sample;
        }
    }

    fn reset_on_close(&self) {
        if let Some(OpenState { socket: Some(socket), .. }) = &*self.open() {
            // If this fails, the peer rejects the late requests that could do harm.
            let _ = crate::os::socket::reset_on_close(socket);
        }
    }

    /// Marks the connection as closed, and fails the requests in flight by dropping their senders.
    fn close(&self) {
        self.ended.send_replace(true);
        self.open().take();
    }

    /// Closes the connection after an error.
    fn fail(&self, kind: io::ErrorKind) {
        if kind == io::ErrorKind::TimedOut {
            self.has_stalled.store(true, Ordering::Release);
        }
        self.close();
    }

    /// Returns the error of a request on the closed connection.
    fn close_error(&self) -> PeerError {
        if self.has_stalled.load(Ordering::Acquire) {
            PeerError::TimedOut
        } else {
            PeerError::Ended
        }
    }
}

impl OpenState {
    /// Sets the options of a new connection's socket, and returns its initial state.
    fn of(stream: &TcpStream) -> OpenState {
        // If this fails, a broken link is only detected later.
        let _ = enable_dead_peer_detection(stream);
        OpenState { socket: stream.duplicate().ok(), ..OpenState::default() }
    }

    fn update_user_timeout(&mut self) {
        if let Some(socket) = &self.socket {
            self.user_timeout.update(socket, self.progress.undelivered_bytes());
        }
    }
}

impl PeerConnection {
    /// Connects and performs the handshake, all within `timeout`.
    pub async fn open(
        address: &str,
        to: BrokerId,
        class: PeerConnectionClass,
        config: &HandshakeConfig,
        timeout: Duration,
    ) -> Result<PeerConnection, PeerError> {
        let stream = tokio::time::timeout(timeout, dial(address, to, class, config))
            .await
            .map_err(|_| PeerError::TimedOut)??;
        Ok(PeerConnection::over(stream, to, FaultGate::open()))
    }

    /// Takes over a socket whose handshake is complete.
    pub fn over(stream: TcpStream, peer: BrokerId, gate: FaultGate) -> PeerConnection {
        let open = OpenState::of(&stream);
        let (reading, writing) = stream.into_split();
        PeerConnection::start(Incoming::Plain(reading), Box::new(writing), open, peer, gate)
    }

    /// Like [`Self::over`], for a TLS connection.
    pub(crate) fn over_tls(
        stream: TlsStream<TcpStream>,
        peer: BrokerId,
        gate: FaultGate,
    ) -> PeerConnection {
        let open = OpenState::of(stream.get_ref().0);
        let (reading, writing) = tokio::io::split(stream);
        PeerConnection::start(Incoming::Tls(reading), Box::new(writing), open, peer, gate)
    }

    fn start(
        reading: Incoming,
        writing: WriteHalf,
        open: OpenState,
        peer: BrokerId,
        gate: FaultGate,
    ) -> PeerConnection {
        let (sender, ended) = watch::channel(false);
        let shared = Arc::new(Shared {
            open: Mutex::new(Some(open)),
            ended: sender,
            has_stalled: AtomicBool::new(false),
        });
        let (outgoing, queue) = mpsc::channel(limits::PEER_MESSAGES_QUEUED_MAX);
        let writer =
            host::spawn(write_requests(writing, queue, gate.clone(), shared.clone()).boxed())
                .abort_handle();
        let reader =
            host::spawn(read_responses(reading, gate, shared.clone()).boxed()).abort_handle();
        PeerConnection {
            peer,
            protocol_version: 0,
            next_correlation_id: AtomicI32::new(0),
            outgoing,
            shared,
            ended,
            tasks: [writer, reader],
        }
    }

    /// From now on, resets the connection and calls `on_stall` if a response is due and there is no
    /// progress for `timeout`. The requests in flight then fail with [`PeerError::TimedOut`]. It
    /// also calls `on_stall` if the kernel gives up on the peer.
    pub(crate) fn close_if_stalled(
        &self,
        timeout: Duration,
        on_stall: impl FnOnce() + Send + 'static,
    ) {
        let shared = Arc::clone(&self.shared);
        let tasks = self.tasks.clone();
        let mut ended = self.ended.clone();
        let watchdog = async move {
            host::select! {
                () = ended.wait_for(|ended| *ended).map(drop) => (),
                () = shared.stalled(timeout) => {
                    shared.reset_on_close();
                    shared.fail(io::ErrorKind::TimedOut);
                    for task in &tasks {
                        task.abort();
                    }
                }
            }
            if shared.has_stalled.load(Ordering::Acquire) {
                on_stall();
            }
        };
        host::spawn(watchdog.boxed());
    }

    /// Returns the age of the oldest request that was sent, has no response, and whose caller has
    /// stopped waiting.
    pub(crate) fn abandoned_request_age(&self) -> Option<Duration> {
        let open = self.shared.open();
        let open = open.as_ref()?;
        let abandoned = open
            .progress
            .unanswered()
            .find(|request| !open.in_flight.contains_key(&request.correlation))?;
        Some(abandoned.sent_at.elapsed())
    }

    /// Makes the kernel discard unsent requests when the connection is dropped.
    pub(crate) fn reset_on_close(&self) {
        self.shared.reset_on_close();
    }

    /// Sends a request and waits for its response. There is no timeout, so the caller must set one.
    pub async fn call<R: Request>(
        &self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, PeerError> {
        let (sender, response_frame) = oneshot::channel();
        let correlation = self.correlation();
        match &mut *self.shared.open() {
            Some(open) => open.in_flight.insert(correlation, sender),
            None => return Err(self.shared.close_error()),
        };
        let guard = CancelGuard { shared: &self.shared, correlation };
        let outgoing = Outgoing {
            frame: frame(correlation, version, request),
            queued_at: Instant::now(),
            awaited_id: Some(correlation),
        };
        self.outgoing.send(outgoing).await.map_err(|_| self.shared.close_error())?;
        let frame = response_frame.await.map_err(|_| self.shared.close_error())?;
        drop(guard);
        let (_, response) = decode_response::<R>(version, frame)?;
        Ok(response)
    }

    /// Queues a message that has no response. Fails with [`PeerError::Busy`] if the queue is full.
    pub fn post<R: Request>(&self, version: i16, request: &R) -> Result<(), PeerError> {
        let outgoing = Outgoing {
            frame: frame(self.correlation(), version, request),
            queued_at: Instant::now(),
            awaited_id: None,
        };
        self.outgoing.try_send(outgoing).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => PeerError::Busy(self.peer),
            mpsc::error::TrySendError::Closed(_) => PeerError::Ended,
        })
    }

    /// Waits until the connection is closed.
    pub async fn ended(&self) {
        let mut ended = self.ended.clone();
        let _ = ended.wait_for(|ended| *ended).await;
    }

    /// Returns whether the connection is closed.
    pub fn has_ended(&self) -> bool {
        *self.ended.borrow()
    }

    fn correlation(&self) -> i32 {
        self.next_correlation_id.fetch_add(1, Ordering::Relaxed) & i32::MAX
    }
}

impl Drop for PeerConnection {
    fn drop(&mut self) {
        self.shared.close();
        for task in &self.tasks {
            task.abort();
        }
    }
}

/// Removes a request from the in-flight map if its caller stops waiting.
struct CancelGuard<'a> {
    shared: &'a Shared,
    correlation: i32,
}

impl Drop for CancelGuard<'_> {
    fn drop(&mut self) {
        self.shared.update(|open| {
            open.in_flight.remove(&self.correlation);
        });
    }
}

fn frame<R: Request>(correlation_id: i32, version: i16, request: &R) -> Vec<u8> {
    let header = RequestHeader { key: R::KEY.number(), version, correlation_id, client_id: None };
    let written = encode_request(&header, request);
    assert!(written.gaps.is_empty(), "inter-broker requests have no external record buffers");
    let mut frame = Vec::with_capacity(4 + written.bytes.len());
    frame.extend_from_slice(
        &u32::try_from(written.bytes.len())
            .expect("requests between nodes are far below 4 GiB")
            .to_be_bytes(),
    );
    frame.extend_from_slice(&written.bytes);
    frame
}

async fn write_requests(
    mut socket: WriteHalf,
    mut queue: mpsc::Receiver<Outgoing>,
    mut gate: FaultGate,
    shared: Arc<Shared>,
) {
    while let Some(first) = queue.recv().await {
        let delay = gate.delay();
        if !delay.is_zero() {
            // The delay counts from when the message was queued, so that the delays of consecutive
            // messages do not add up.
            gate.wait_out_delay(first.queued_at).await;
        }
        gate.pass().await;

        let mut frames = Vec::new();
        if delay.is_zero() {
            shared.take_unless_cancelled(first, &mut frames);
            while frames.len() < WRITE_BYTES_MAX
                && let Ok(next) = queue.try_recv()
            {
                shared.take_unless_cancelled(next, &mut frames);
            }
        } else {
            // A delayed message simulates one that is already on the network, so it cannot be
            // cancelled.
            shared.take(first, &mut frames);
        }

        if let Err(error) = write_frames(&mut socket, &frames, &shared).await {
            shared.fail(error.kind());
            return;
        }
    }
}

async fn write_frames(
    socket: &mut WriteHalf,
    mut frames: &[u8],
    shared: &Shared,
) -> io::Result<()> {
    while !frames.is_empty() {
        let len = socket.write(frames).await?;
        if len == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        shared.update(|open| open.progress.on_written(len));
        frames.advance(len);
    }
    socket.flush().await
}

async fn read_responses(mut socket: Incoming, mut gate: FaultGate, shared: Arc<Shared>) {
    let mut buffer = BytesMut::new();
    loop {
        let frame = match read_frame(&mut socket, &mut buffer, &mut gate, &shared).await {
            Ok(frame) => frame,
            Err(error) => {
                shared.fail(error.kind());
                return;
            }
        };
        let Ok(correlation) = correlation_of(&frame) else {
            shared.close();
            return;
        };
        shared.deliver(correlation, frame);
    }
}

fn correlation_of(frame: &Bytes) -> Result<i32, DecodeError> {
    i32::get(ApiKey::ApiVersions.version(0), &mut Reader::new(frame.clone()))
}

/// Reads one frame, and returns it without its length prefix. Later bytes stay in `buffer`.
///
/// Nothing is returned from the socket while the gate is blocked. The length is untrusted, so the
/// buffer grows only as bytes arrive.
async fn read_frame(
    socket: &mut Incoming,
    buffer: &mut BytesMut,
    gate: &mut FaultGate,
    shared: &Shared,
) -> io::Result<Bytes> {
    loop {
        let missing = match buffer.first_chunk::<4>() {
            None => 4 - buffer.len(),
            Some(prefix) => {
                let len = usize::try_from(i32::from_be_bytes(*prefix))
                    .ok()
                    .filter(|len| *len <= limits::RESPONSE_BYTES_MAX);
                let len = len.ok_or_else(|| {
                    io::Error::new(io::ErrorKind::InvalidData, "invalid frame size")
                })?;
                if buffer.len() >= 4 + len {
                    buffer.advance(4);
                    return Ok(buffer.split_to(len).freeze());
                }
                4 + len - buffer.len()
            }
        };

        buffer.reserve(missing.clamp(READ_BYTES_MIN, READ_BYTES_TRUSTED.max(buffer.len())));
        match socket.read(buffer, gate).await {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(len) => shared.update(|open| open.progress.on_read(len)),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => (),
            Err(error) => return Err(error),
        }
    }
}
