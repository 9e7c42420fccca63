//! An authenticated connection to another node. Requests are pipelined, and matched to responses by correlation id.

use std::collections::HashMap;
use std::io;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use futures_util::FutureExt as _;
use nix::sys::socket::{setsockopt, sockopt};
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadHalf};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedReadHalf;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tokio_rustls::client::TlsStream;

use super::fault::FaultGate;
use super::handshake::{HandshakeConfig, dial};
use super::{PeerConnectionClass, PeerError};
use crate::types::{BrokerId, limits};
use crate::wire::api::{ApiKey, ApiRequest};
use crate::wire::codec::{DecodeError, Reader, Wire};
use crate::wire::header::{RequestHeader, decode_response, encode_request};

/// The minimum free buffer space for a read.
const READ_BYTES_MIN: usize = 16 << 10;
/// How much of a large frame is allocated before its bytes arrive.
const READ_BYTES_TRUSTED: usize = 1 << 20;
/// Queued messages are combined into one write up to this size.
const WRITE_BYTES_MAX: usize = 256 << 10;

/// How long sent data may stay unacknowledged before the connection is closed (`TCP_USER_TIMEOUT`). By default the kernel retransmits for
/// 15 minutes with exponential backoff, so a healed link would stay unused for as long again as it was down.
const USER_TIMEOUT_MS: u32 = 3_000;
/// The idle time before a keepalive probe, and the interval between probes. A node that awaits a response sends nothing, and would not
/// otherwise notice that the other machine is gone. A paused process still passes, because its kernel acknowledges the probes.
const KEEPALIVE_S: u32 = 1;

/// An open connection to a node. Dropping it closes the socket.
#[derive(Debug)]
pub struct PeerConnection {
    peer: BrokerId,
    next_correlation_id: AtomicI32,
    outgoing: mpsc::Sender<Outgoing>,
    shared: Arc<Shared>,
    ended: watch::Receiver<bool>,
    tasks: [AbortHandle; 2],
}

#[derive(Debug)]
struct Shared {
    /// The requests that await a response, by correlation id. `None` once the connection is closed.
    in_flight: Mutex<Option<HashMap<i32, oneshot::Sender<Bytes>>>>,
    ended: watch::Sender<bool>,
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
    fn in_flight(&self) -> MutexGuard<'_, Option<HashMap<i32, oneshot::Sender<Bytes>>>> {
        self.in_flight.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `false` for a cancelled request. Its caller may have repeated it elsewhere and moved on, so it must not be executed again.
    fn should_send(&self, outgoing: &Outgoing) -> bool {
        outgoing
            .awaited_id
            .is_none_or(|correlation| self.in_flight().as_ref().is_some_and(|in_flight| in_flight.contains_key(&correlation)))
    }

    /// Marks the connection as closed, and fails the requests in flight by dropping their senders.
    fn close(&self) {
        self.ended.send_replace(true);
        self.in_flight().take();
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
        let dialed = tokio::time::timeout(timeout, dial(address, to, class, config)).await.map_err(|_| PeerError::TimedOut)??;
        Ok(PeerConnection::over(dialed.stream, to, FaultGate::open()))
    }

    /// Takes over a socket whose handshake is complete.
    pub fn over(stream: TcpStream, peer: BrokerId, gate: FaultGate) -> PeerConnection {
        // If this fails, a broken link is only detected later.
        let _ = enable_dead_peer_detection(&stream);
        let (reading, writing) = stream.into_split();
        PeerConnection::start(Incoming::Plain(reading), Box::new(writing), peer, gate)
    }

    /// Like [`Self::over`], for a TLS connection.
    pub(crate) fn over_tls(stream: TlsStream<TcpStream>, peer: BrokerId, gate: FaultGate) -> PeerConnection {
        let _ = enable_dead_peer_detection(stream.get_ref().0);
        let (reading, writing) = tokio::io::split(stream);
        PeerConnection::start(Incoming::Tls(reading), Box::new(writing), peer, gate)
    }

    fn start(reading: Incoming, writing: WriteHalf, peer: BrokerId, gate: FaultGate) -> PeerConnection {
        let (sender, ended) = watch::channel(false);
        let shared = Arc::new(Shared { in_flight: Mutex::new(Some(HashMap::new())), ended: sender });
        let (outgoing, queue) = mpsc::channel(limits::PEER_MESSAGES_QUEUED_MAX);
        let writer = tokio::spawn(write_requests(writing, queue, gate.clone(), shared.clone()).boxed()).abort_handle();
        let reader = tokio::spawn(read_responses(reading, gate, shared.clone()).boxed()).abort_handle();
        PeerConnection { peer, next_correlation_id: AtomicI32::new(0), outgoing, shared, ended, tasks: [writer, reader] }
    }

    /// Sends a request and waits for its response. There is no timeout, so the caller must set one.
    pub async fn call<R: ApiRequest>(&self, version: i16, request: &R) -> Result<R::Response, PeerError> {
        let (sender, response_frame) = oneshot::channel();
        let correlation = self.correlation();
        match &mut *self.shared.in_flight() {
            Some(in_flight) => in_flight.insert(correlation, sender),
            None => return Err(PeerError::Ended),
        };
        let guard = CancelGuard { shared: &self.shared, correlation };
        let outgoing = Outgoing { frame: frame(correlation, version, request), queued_at: Instant::now(), awaited_id: Some(correlation) };
        self.outgoing.send(outgoing).await.map_err(|_| PeerError::Ended)?;
        let frame = response_frame.await.map_err(|_| PeerError::Ended)?;
        drop(guard);
        let (_, response) = decode_response::<R>(version, frame)?;
        Ok(response)
    }

    /// Queues a message that has no response. Fails with [`PeerError::Busy`] if the queue is full.
    pub fn post<R: ApiRequest>(&self, version: i16, request: &R) -> Result<(), PeerError> {
        let outgoing = Outgoing { frame: frame(self.correlation(), version, request), queued_at: Instant::now(), awaited_id: None };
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
        if let Some(in_flight) = &mut *self.shared.in_flight() {
            in_flight.remove(&self.correlation);
        }
    }
}

/// Makes the kernel close an inter-broker connection within seconds if the peer becomes unreachable. Both ends must call this.
pub fn enable_dead_peer_detection(stream: &TcpStream) -> nix::Result<()> {
    crate::os::sys::set_unacknowledged_timeout(stream, USER_TIMEOUT_MS)?;
    crate::os::sys::set_keepalive_idle(stream, KEEPALIVE_S)?;
    setsockopt(stream, sockopt::TcpKeepInterval, &KEEPALIVE_S)?;
    setsockopt(stream, sockopt::KeepAlive, &true)
}

fn frame<R: ApiRequest>(correlation_id: i32, version: i16, request: &R) -> Vec<u8> {
    let header = RequestHeader { key: R::API.number(), version, correlation_id, client_id: None };
    let written = encode_request(&header, request);
    assert!(written.gaps.is_empty(), "inter-broker requests have no external record buffers");
    let mut frame = Vec::with_capacity(4 + written.bytes.len());
    frame.extend_from_slice(&u32::try_from(written.bytes.len()).expect("requests between nodes are far below 4 GiB").to_be_bytes());
    frame.extend_from_slice(&written.bytes);
    frame
}

async fn write_requests(mut socket: WriteHalf, mut queue: mpsc::Receiver<Outgoing>, mut gate: FaultGate, shared: Arc<Shared>) {
    while let Some(first) = queue.recv().await {
        let delay = gate.delay();
        if !delay.is_zero() {
            // The delay counts from when the message was queued, so that the delays of consecutive messages do not add up.
            gate.wait_out_delay(first.queued_at).await;
        }
        gate.pass().await;
        // A delayed message simulates one that is already on the network, so it cannot be cancelled.
        let mut frame = if !delay.is_zero() || shared.should_send(&first) { first.frame } else { Vec::new() };
        while delay.is_zero()
            && frame.len() < WRITE_BYTES_MAX
            && let Ok(next) = queue.try_recv()
        {
            if shared.should_send(&next) {
                frame.extend_from_slice(&next.frame);
            }
        }
        if socket.write_all(&frame).await.is_err() || socket.flush().await.is_err() {
            return shared.close();
        }
    }
}

async fn read_responses(mut socket: Incoming, mut gate: FaultGate, shared: Arc<Shared>) {
    let mut buffer = BytesMut::new();
    loop {
        let frame = read_frame(&mut socket, &mut buffer, limits::ANSWER_BYTES_MAX, &mut gate).await;
        let Some((correlation, frame)) = frame.ok().and_then(|frame| Some((correlation_of(&frame).ok()?, frame))) else {
            return shared.close();
        };
        let waiter = shared.in_flight().as_mut().and_then(|in_flight| in_flight.remove(&correlation));
        // The caller may have stopped waiting.
        if let Some(waiter) = waiter {
            let _ = waiter.send(frame);
        }
    }
}

fn correlation_of(frame: &Bytes) -> Result<i32, DecodeError> {
    i32::get(ApiKey::ApiVersions.version(0), &mut Reader::new(frame.clone()))
}

/// Reads one frame of at most `bytes_max` bytes, and returns it without its length prefix. Later bytes stay in `buffer`.
///
/// Nothing is returned from the socket while the gate is blocked. The length is untrusted, so the buffer grows only as bytes arrive.
async fn read_frame(socket: &mut Incoming, buffer: &mut BytesMut, bytes_max: usize, gate: &mut FaultGate) -> io::Result<Bytes> {
    loop {
        let missing = match buffer.first_chunk::<4>() {
            None => 4 - buffer.len(),
            Some(prefix) => {
                let len = usize::try_from(i32::from_be_bytes(*prefix)).ok().filter(|len| *len <= bytes_max);
                let len = len.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "invalid frame size"))?;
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
            Ok(_) => (),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => (),
            Err(error) => return Err(error),
        }
    }
}
