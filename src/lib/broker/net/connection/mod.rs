//! The task of one client or inter-broker connection. It reads request frames and sends the
//! responses in request order.
//!
//! As in Kafka, requests are handled one at a time. All requests in the read buffer are handled
//! before any response is sent, so many small requests share one read and one write. A request that
//! has to wait first flushes the earlier responses.
//!
//! Consecutive Produce requests are the exception. Their appends are written together, and the next
//! one starts while earlier ones still wait for replication or a flush. A pipelining client's
//! batches are therefore replicated together.

mod idle_timer;
mod inbox;
mod outbox;
pub(crate) mod sasl;
pub mod transport;

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_rustls::rustls::ServerConnection;

use super::revocation::ClientSession;
use crate::broker::api::buffer::ResponseBuffer;
use crate::broker::api::coalescer::{WriteCoalescer, WriteFailed};
use crate::broker::api::context::Context;
use crate::broker::api::dispatch;
use crate::broker::api::node::Node;
use crate::broker::api::reply::{Close, PendingResponse, Reply, close_connection};
use crate::broker::peer::{FaultGate, UserTimeout};
use crate::broker::runtime::SHARE_THREAD_AFTER;
use crate::broker::state::listener::Listener;
use crate::broker::state::peers::ConnectionNumber;
use crate::broker::state::tls::Tls;
use crate::broker::telemetry::notices::{CloseReason, Notices};
use crate::host;
use crate::host::net::TcpStream;
use crate::os::socket::has_peer_closed;
use crate::types::{BrokerId, limits};

use idle_timer::{ClientGone, IdleTimer};
use inbox::Inbox;
use outbox::{Outbox, SendStatus};
use transport::Transport;

/// The outbox is flushed when it holds more than this.
const OUT_BYTES_MAX: usize = 256 << 10;
/// The maximum number of pending responses while further requests are started.
const PENDING_MAX: usize = 128;
/// A connection that is idle for this long frees its buffers.
const RELEASE_AFTER: Duration = Duration::from_secs(1);

/// The timeout of the TLS handshake.
const TLS_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Serves one client until either side closes the connection.
pub async fn serve(
    node: Arc<Node>,
    listener: Arc<Listener>,
    session: Arc<ClientSession>,
    peer: SocketAddr,
    local_addr: SocketAddr,
) {
    let stream = Arc::clone(&session.socket);
    let settings = node.settings();
    let limits = Limits {
        frame_bytes_max: settings.socket_request_bytes_max,
        idle_max: settings.connections_idle_ms_max.map(Duration::from_millis),
    };
    drop(settings);
    let mut cx = Context::of_client(node, listener, peer.ip(), local_addr);
    cx.client_port = peer.port();
    let mut transport = match &cx.listener.tls {
        None => Transport::new(stream, None),
        Some(tls) => {
            let Some(transport) = handshake(tls, stream, cx.node.partitions.notices()).await else {
                return;
            };
            if let Some(certificate) = transport.certificate() {
                let Some(user) = tls.user_of(certificate) else {
                    cx.node.partitions.notices().log_closed(CloseReason::NoPrincipal);
                    return;
                };
                cx.user = user.into();
            }
            cx.local_name = transport.server_name().map(Into::into);
            transport
        }
    };

    let mut sasl_session = None;
    if !cx.listener.sasl.is_empty() {
        let Ok(authenticated) = sasl::authenticate(&cx, &mut transport).await else { return };
        cx.user = authenticated.user.as_str().into();
        sasl_session = Some(SaslSession::begin(session, authenticated, &cx.node));
    }
    run(cx, transport, ConnectionKind::Client, limits, sasl_session).await;
}

/// Performs the TLS handshake with a client. Returns `None` if it fails or times out.
pub async fn handshake(tls: &Tls, socket: Arc<TcpStream>, notices: &Notices) -> Option<Transport> {
    let securing = Transport::secure(socket, tls.config(notices), notices);
    tokio::time::timeout(TLS_HANDSHAKE_TIMEOUT, securing).await.ok()?.ok()
}

/// An authenticated caller on the inter-broker listener.
pub enum Caller {
    /// Another node, with the gate that applies injected network faults.
    Node(BrokerId, FaultGate),
    /// A tool that knows the cluster secret, such as the launcher of local clusters.
    Operator,
}

/// Serves one inter-broker connection until either side closes it.
pub async fn serve_internal(
    node: Arc<Node>,
    stream: Arc<TcpStream>,
    tls: Option<Box<ServerConnection>>,
    caller: Caller,
    number: ConnectionNumber,
) {
    let (Ok(peer), Ok(local_addr)) = (stream.peer_addr(), stream.local_addr()) else { return };
    let (peer_id, gate) = match caller {
        Caller::Node(id, gate) => (Some(id), gate),
        Caller::Operator => (None, FaultGate::open()),
    };
    let Some(first) = node.listeners.first().cloned() else { return };
    let cx = Context {
        is_internal: true,
        peer: peer_id,
        ..Context::of_client(node, first, peer.ip(), local_addr)
    };
    run(
        cx,
        Transport::new(stream, tls),
        ConnectionKind::Internal { gate, number, user_timeout: UserTimeout::default() },
        Limits { frame_bytes_max: limits::RESPONSE_BYTES_MAX, idle_max: None },
        None,
    )
    .await;
}

async fn run(
    cx: Context,
    transport: Transport,
    kind: ConnectionKind,
    limits: Limits,
    sasl_session: Option<SaslSession>,
) {
    let mut connection = Connection {
        sasl_session,
        inbox: Inbox::new(
            matches!(kind, ConnectionKind::Client).then_some(&cx.node.request_memory),
        ),
        cx: Arc::new(cx),
        transport,
        kind,
        needs_memory: false,
        outbox: Outbox::default(),
        pending: VecDeque::new(),
        unpolled_count: 0,
        coalescer: WriteCoalescer::default(),
        last_active: Instant::now(),
        frame_bytes_max: limits.frame_bytes_max,
        idle_timer: IdleTimer::new(limits.idle_max),
    };
    if let ConnectionKind::Internal { number, .. } = connection.kind {
        connection.coalescer.connection_number = number;
    }
    if connection.cx.node.fetch_history.is_some() {
        let socket = connection.transport.weak_socket();
        let has_closed = move || socket.upgrade().is_none_or(|socket| has_peer_closed(&socket));
        connection.coalescer.close_probe = Some(Arc::new(has_closed));
    }

    if let Err(Disconnect::OutOfMemory) = connection.run().await {
        connection.cx.node.partitions.notices().log_closed(CloseReason::OutOfMemory);
    }
}

/// The limits of one connection.
struct Limits {
    /// The largest frame: `socket.request.max.bytes` for clients.
    frame_bytes_max: usize,
    /// `connections.max.idle.ms` for clients. Inter-broker connections have no idle timeout.
    idle_max: Option<Duration>,
}

/// The kind of connection. It decides which injected faults apply, and whether memory and traffic
/// are accounted.
enum ConnectionKind {
    Client,
    /// An inter-broker connection, with the fault gate of its peer.
    Internal {
        gate: FaultGate,
        number: ConnectionNumber,
        user_timeout: UserTimeout,
    },
}

struct Connection {
    cx: Arc<Context>,
    transport: Transport,
    kind: ConnectionKind,
    sasl_session: Option<SaslSession>,
    inbox: Inbox,
    /// Whether the rest of the current frame needs a reservation.
    needs_memory: bool,
    outbox: Outbox,
    /// The responses that follow those in the outbox, in request order. The first is not ready yet.
    pending: VecDeque<Slot>,
    /// The length of the tail of `pending` that starts with the first response not polled yet.
    /// Polling must wait until the coalesced appends are written.
    unpolled_count: usize,
    /// Combines the appends of pipelined Produce requests.
    coalescer: WriteCoalescer,
    /// When bytes were last received or sent.
    last_active: Instant,
    frame_bytes_max: usize,
    idle_timer: IdleTimer,
}

/// The latest SASL authentication of a client.
struct SaslSession {
    client: Arc<ClientSession>,
    /// The client must re-authenticate before its next request after this time.
    expiry: Option<Instant>,
}

impl SaslSession {
    fn begin(
        client: Arc<ClientSession>,
        authenticated: sasl::Authenticated,
        node: &Node,
    ) -> SaslSession {
        client.set_credentials(authenticated.credentials);
        client.check(&node.image());
        SaslSession { client, expiry: authenticated.expiry }
    }
}

/// A response in the pending queue.
enum Slot {
    /// The response is complete, but an earlier one is not.
    Ready(ResponseBuffer),
    /// The response is still being computed.
    Pending(PendingResponse),
}

/// Why a connection ends.
enum Disconnect {
    /// The client has disconnected or timed out.
    ClientGone,
    /// The client sent a request that cannot be served.
    Rejected,
    /// The socket or the disk failed. Unsent responses are dropped.
    Broken,
    /// The buffer for a request could not be allocated.
    OutOfMemory,
}

impl From<io::Error> for Disconnect {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::OutOfMemory {
            Disconnect::OutOfMemory
        } else {
            Disconnect::Broken
        }
    }
}

impl From<Close> for Disconnect {
    fn from(_: Close) -> Self {
        Disconnect::Rejected
    }
}

impl From<ClientGone> for Disconnect {
    fn from(_: ClientGone) -> Self {
        Disconnect::ClientGone
    }
}

/// The first bytes of a Produce request: its API key.
const PRODUCE: [u8; 2] = [0, 0];
/// The first bytes of a SaslHandshake request.
const SASL_HANDSHAKE: [u8; 2] = [0, 17];
/// The first bytes of an AlterUserScramCredentials request.
const ALTER_CREDENTIALS: [u8; 2] = [0, 51];

/// Polls a future once, and returns its output if it is ready.
async fn poll_once<T>(mut work: impl Future<Output = T> + Unpin) -> Option<T> {
    poll_fn(|task| match Pin::new(&mut work).poll(task) {
        Poll::Ready(done) => Poll::Ready(Some(done)),
        Poll::Pending => Poll::Ready(None),
    })
    .await
}

impl Connection {
    async fn run(&mut self) -> Result<(), Disconnect> {
        loop {
            let mut now = self.last_active;
            while let Some(frame) = self.next_frame().transpose() {
                let result = match frame {
                    Ok(frame) => self.handle_request(frame, now).await,
                    Err(end) => {
                        let drained = self.drain_pending(0).await;
                        drained.and(Err(end))
                    }
                };
                if let Err(end) = result {
                    if matches!(end, Disconnect::Rejected) {
                        // The requests before the invalid one still get their responses.
                        self.flush().await?;
                    }
                    return Err(end);
                }
                self.apply_throttle().await?;
                if self.outbox.waiting() > OUT_BYTES_MAX {
                    self.flush().await?;
                }
                now = self.yield_if_busy().await?;
            }

            self.flush().await?;
            if self.pending.is_empty() {
                self.read().await?;
            } else {
                self.read_or_complete().await?;
            }

            if self.needs_memory {
                self.needs_memory = false;
                Box::pin(self.read_reserved()).await?;
            }
            self.apply_throttle().await?;
        }
    }

    /// Waits for memory and receives the rest of the current frame.
    async fn read_reserved(&mut self) -> Result<(), Disconnect> {
        // Finish everything that can block first, so that it does not block while others wait for
        // the reservation.
        self.drain_pending(0).await?;
        self.flush().await?;
        self.apply_throttle().await?;
        let node = Arc::clone(&self.cx.node);
        let length = self.frame_length()?.unwrap_or(0);
        // The frame may be a Produce with acks=0, which must be read even if the client has closed
        // the connection.
        self.coalescer.expects_no_response |=
            self.inbox.bytes.get(4..).is_none_or(|frame| frame.starts_with(&PRODUCE));
        let reservation = self.wait_muted(node.request_memory.reserve(4 + length)).await?;
        inbox::receive_reserved(&node, &mut self.transport, &mut self.inbox.bytes, reservation)
            .await?;
        self.inbox.exceeds_lease = true;
        self.wait_for_faults().await;
        self.last_active = Instant::now();
        Ok(())
    }

    /// Waits for `until` without reading from the socket. After a Produce with `acks=0`, a closed
    /// socket does not end the wait, because the client's last requests may still be unread.
    async fn wait_muted<T>(&mut self, until: impl Future<Output = T>) -> Result<T, ClientGone> {
        if self.coalescer.expects_no_response {
            tokio::time::timeout(self.idle_timer.idle_max, until).await.map_err(|_| ClientGone)
        } else {
            self.idle_timer.wait_for(self.transport.socket(), until).await
        }
    }

    /// Yields the worker thread if this task has run for too long without waiting. The socket of a
    /// fast client is never empty, so no other `await` here would ever yield. Returns the current
    /// time, so that each request reads the clock only once.
    async fn yield_if_busy(&mut self) -> Result<Instant, Disconnect> {
        let now = Instant::now();
        if now < self.idle_timer.last_wait + SHARE_THREAD_AFTER {
            return Ok(now);
        }
        self.flush().await?;
        tokio::task::yield_now().await;
        self.idle_timer.last_wait = Instant::now();
        Ok(self.idle_timer.last_wait)
    }

    /// Mutes a throttled connection for its throttle time (KIP-219). Earlier requests get their
    /// responses first.
    async fn apply_throttle(&mut self) -> Result<(), Disconnect> {
        let ms = self.outbox.take_throttle_ms();
        if ms == 0 {
            return Ok(());
        }
        self.coalescer.has_next = false;
        self.write_coalesced().await?;
        self.drain_pending(0).await?;
        self.flush().await?;
        self.wait_muted(tokio::time::sleep(Duration::from_millis(ms.into()))).await?;
        self.last_active = Instant::now();
        Ok(())
    }

    /// Writes any buffered appends and sends the outbox. Injected network faults can delay this.
    async fn flush(&mut self) -> Result<(), Disconnect> {
        self.coalescer.end().map_err(|WriteFailed| Disconnect::Broken)?;
        if self.outbox.waiting() == 0 {
            return Ok(());
        }

        self.wait_for_faults().await;
        if let (ConnectionKind::Client, Some(metrics)) = (&self.kind, &self.cx.node.request_metrics)
        {
            metrics.sent(self.outbox.waiting());
        }

        if let ConnectionKind::Internal { gate, user_timeout, .. } = &mut self.kind {
            user_timeout.raise(self.transport.socket(), self.outbox.waiting() as u64);
            if !gate.delay().is_zero() {
                gate.wait_out_delay(tokio::time::Instant::now()).await;
            }
        }

        loop {
            match self.transport.send(&mut self.outbox) {
                Ok(SendStatus::All) => break,
                Ok(SendStatus::Full) => {
                    self.idle_timer
                        .wait_for(self.transport.socket(), self.transport.socket().writable())
                        .await??
                }
                Ok(SendStatus::OnDisk(region)) => outbox::load(region).await,
                Err(error) => {
                    if let Some(records) = self.outbox.region() {
                        self.cx.node.partitions.faults().send_failed(records, error);
                    }
                    return Err(Disconnect::Broken);
                }
            }
        }
        self.last_active = Instant::now();
        Ok(())
    }

    /// Flushes while also polling `work`, and returns its result if it finishes first. It may hold
    /// a shared resource, such as a peer connection or a pool thread, and a client that does not
    /// read must not delay its release.
    async fn flush_while_polling(
        &mut self,
        work: &mut PendingResponse,
    ) -> Result<Option<Result<ResponseBuffer, Close>>, Disconnect> {
        let mut flush = pin!(self.flush());
        host::select! {
            biased;
            flushed = &mut flush => flushed.map(|()| None),
            done = work => flush.await.map(|()| Some(done)),
        }
    }

    /// Waits while an injected fault blocks this connection.
    async fn wait_for_faults(&mut self) {
        match &mut self.kind {
            ConnectionKind::Client => self.cx.node.peers.faults().pass_clients().await,
            ConnectionKind::Internal { gate, .. } => gate.pass().await,
        }
    }

    /// Takes the next complete frame from the buffer, without its length prefix.
    fn next_frame(&mut self) -> Result<Option<Bytes>, Disconnect> {
        let Some(length) = self.frame_length()? else { return Ok(None) };
        Ok(self.inbox.take_frame(length))
    }

    /// Returns the length of the first frame in the buffer, once its prefix has arrived. Fails if
    /// it exceeds the limit.
    fn frame_length(&self) -> Result<Option<usize>, Disconnect> {
        let Some(prefix) = self.inbox.bytes.first_chunk::<4>() else { return Ok(None) };
        match usize::try_from(i32::from_be_bytes(*prefix)) {
            Ok(length) if length <= self.frame_bytes_max => Ok(Some(length)),
            Ok(_) | Err(_) => {
                self.cx
                    .node
                    .partitions
                    .notices()
                    .log_closed(transport::oversized_frame_reason(*prefix));
                Err(Disconnect::Rejected)
            }
        }
    }

    /// Handles one request. If the request has to wait, earlier responses are sent first.
    async fn handle_request(&mut self, frame: Bytes, now: Instant) -> Result<(), Disconnect> {
        if let Some(SaslSession { client, expiry }) = &self.sasl_session {
            // Both cases are boxed because they are rare, and would otherwise enlarge the future of
            // every connection.
            if !client.admits(frame.starts_with(&ALTER_CREDENTIALS)) {
                return Box::pin(self.close_revoked()).await;
            }
            if expiry.is_some_and(|end| frame.starts_with(&SASL_HANDSHAKE) || Instant::now() >= end)
            {
                return Box::pin(self.reauthenticate(frame)).await;
            }
        }

        let is_produce = frame.starts_with(&PRODUCE);
        let pending_max = if is_produce { PENDING_MAX - 1 } else { 0 };
        let has_to_wait = self.pending.len() > pending_max;
        self.drain_pending(pending_max).await?;
        let now = if has_to_wait { Instant::now() } else { now };
        if matches!(self.kind, ConnectionKind::Client)
            && self.cx.node.quorum.pause_detector.may_be_stale(now)
        {
            self.flush_before_wait().await?;
            self.cx.node.quorum.pause_detector.caught_up(now).await;
            // The requests that arrived during the pause must see the faults that were added during
            // it.
            self.cx.node.interceptor.load();
        }

        self.coalescer.has_next = is_produce && self.produce_follows();
        if !self.pending.is_empty() {
            return self.handle_pipelined(frame).await;
        }

        let mut reply =
            dispatch::begin(&mut self.cx, frame, self.outbox.responses(), &mut self.coalescer)?;
        loop {
            match reply {
                Reply::Done => return self.write_coalesced().await,
                Reply::Pending(mut work) => {
                    let done = match poll_once(&mut work).await {
                        None => self.flush_while_polling(&mut work).await?,
                        done => done,
                    };
                    let responses = match done {
                        Some(responses) => responses?,
                        None => self.idle_timer.wait_for(self.transport.socket(), work).await??,
                    };
                    self.outbox.append(responses);
                    return Ok(());
                }
                Reply::Pipelined(work) => return self.enqueue(work).await,
                Reply::Suspended(work) => {
                    self.flush_before_wait().await?;
                    let resume = work.await;
                    reply = resume(self.outbox.responses(), &mut self.coalescer)?;
                }
            }
        }
    }

    /// Completes all earlier requests, and then re-authenticates the client. Closes the connection
    /// if `frame` is not a SaslHandshake.
    async fn reauthenticate(&mut self, frame: Bytes) -> Result<(), Disconnect> {
        self.flush_before_wait().await?;
        self.drain_pending(0).await?;
        if !frame.starts_with(&SASL_HANDSHAKE) {
            return Err(close_connection(&self.cx, CloseReason::SessionExpired).into());
        }
        self.flush().await?;
        let authenticated =
            sasl::reauthenticate(&self.cx, &mut self.transport, &mut self.inbox.bytes, frame)
                .await?;
        if let Some(SaslSession { client, .. }) = self.sasl_session.take() {
            self.sasl_session = Some(SaslSession::begin(client, authenticated, &self.cx.node));
        }
        Ok(())
    }

    /// Writes the appends that were admitted earlier, and ends the connection.
    async fn close_revoked(&mut self) -> Result<(), Disconnect> {
        self.flush_before_wait().await?;
        Err(Disconnect::Rejected)
    }

    /// Handles one request while earlier responses are still pending.
    async fn handle_pipelined(&mut self, frame: Bytes) -> Result<(), Disconnect> {
        let mut responses = ResponseBuffer::default();
        let mut reply = dispatch::begin(&mut self.cx, frame, &mut responses, &mut self.coalescer);
        loop {
            match reply {
                Ok(Reply::Done) => {
                    if responses.is_empty() {
                        self.outbox.responses().throttle(responses.throttle_ms());
                    } else {
                        self.pending.push_back(Slot::Ready(responses));
                        if self.unpolled_count > 0 {
                            self.unpolled_count += 1;
                        }
                    }
                    return self.write_coalesced().await;
                }
                Ok(Reply::Pipelined(work)) => return self.enqueue(work).await,
                Ok(Reply::Pending(work)) => {
                    // This request has not taken effect yet, so later ones must not overtake it.
                    self.coalescer.has_next = false;
                    self.enqueue(work).await?;
                    return self.drain_pending(0).await;
                }
                Ok(Reply::Suspended(work)) => {
                    self.flush_before_wait().await?;
                    let is_done = Notify::new();
                    // Keep polling the work even if the client reads slowly, because other
                    // connections may be queued behind it.
                    let work = async {
                        let resume = work.await;
                        is_done.notify_one();
                        resume
                    };
                    let (resume, result) = tokio::join!(work, self.send_pending_until(&is_done));
                    reply = resume(&mut responses, &mut self.coalescer);
                    result?;
                }
                Err(close) => {
                    // The requests before the invalid one still get their responses.
                    self.drain_pending(0).await?;
                    return Err(close.into());
                }
            }
        }
    }

    /// Writes the buffered appends and sends the responses that are ready. Call it before a long
    /// wait.
    async fn flush_before_wait(&mut self) -> Result<(), Disconnect> {
        self.coalescer.has_next = false;
        self.write_coalesced().await?;
        self.flush().await
    }

    /// Returns whether the next frame in the buffer is a complete Produce request.
    fn produce_follows(&self) -> bool {
        let is_complete =
            matches!(self.frame_length(), Ok(Some(length)) if 4 + length <= self.inbox.bytes.len());
        is_complete && self.inbox.bytes.get(4..).is_some_and(|frame| frame.starts_with(&PRODUCE))
    }

    /// Queues a response that may not be ready yet.
    async fn enqueue(&mut self, work: PendingResponse) -> Result<(), Disconnect> {
        self.pending.push_back(Slot::Pending(work));
        self.unpolled_count += 1;
        self.write_coalesced().await
    }

    /// Unless another Produce request follows, writes the buffered appends and starts their pending
    /// responses.
    async fn write_coalesced(&mut self) -> Result<(), Disconnect> {
        if self.coalescer.has_next {
            return Ok(());
        }
        self.coalescer.end().map_err(|WriteFailed| Disconnect::Broken)?;
        let first = self.pending.len().saturating_sub(self.unpolled_count);
        self.unpolled_count = 0;
        for slot in self.pending.iter_mut().skip(first) {
            // The first poll starts the flush and the wait for replication, which then proceed
            // without further polls.
            if let Slot::Pending(work) = slot
                && let Some(responses) = poll_once(work).await
            {
                *slot = Slot::Ready(responses?);
            }
        }
        self.take_ready().await
    }

    /// Waits until at most `left` responses are pending, and sends the others as they complete.
    async fn drain_pending(&mut self, left: usize) -> Result<(), Disconnect> {
        self.take_ready().await?;
        while self.pending.len() > left {
            self.flush().await?;
            if let Some(Slot::Pending(work)) = self.pending.front_mut() {
                let responses = self.idle_timer.wait_for(self.transport.socket(), work).await??;
                self.pending.pop_front();
                self.outbox.append(responses);
            }
            self.take_ready().await?;
        }
        Ok(())
    }

    /// Sends pending responses as they complete, until none is left or `stop` is notified. The
    /// first one must not be ready yet.
    async fn send_pending_until(&mut self, stop: &Notify) -> Result<(), Disconnect> {
        while let Some(Slot::Pending(work)) = self.pending.front_mut() {
            let responses = host::select! {
                responses = work => responses?,
                () = stop.notified() => break,
            };
            self.pending.pop_front();
            self.outbox.append(responses);
            self.take_ready().await?;
            self.flush().await?;
        }
        Ok(())
    }

    /// Moves completed responses from the front of the queue to the outbox.
    async fn take_ready(&mut self) -> Result<(), Disconnect> {
        while let Some(slot) = self.pending.front_mut() {
            let responses = match slot {
                Slot::Ready(responses) => std::mem::take(responses),
                Slot::Pending(work) => match poll_once(work).await {
                    Some(responses) => responses?,
                    None => return Ok(()),
                },
            };
            self.pending.pop_front();
            self.outbox.append(responses);
        }
        Ok(())
    }

    /// Waits for the first pending response or for more data from the client, whichever comes
    /// first.
    async fn read_or_complete(&mut self) -> Result<(), Disconnect> {
        enum Woken {
            Completed(Result<ResponseBuffer, Close>),
            Readable(io::Result<()>),
        }

        let transport = &self.transport;
        let pending = &mut self.pending;
        let reads = pending.len() < PENDING_MAX;
        let woken = poll_fn(|task| {
            let result = match pending.front_mut() {
                Some(Slot::Pending(work)) => work.as_mut().poll(task),
                Some(Slot::Ready(_)) | None => Poll::Ready(Ok(ResponseBuffer::default())),
            };
            match result {
                Poll::Ready(responses) => Poll::Ready(Woken::Completed(responses)),
                Poll::Pending if reads && transport.has_more() => {
                    Poll::Ready(Woken::Readable(Ok(())))
                }
                Poll::Pending if reads => {
                    transport.socket().poll_read_ready(task).map(Woken::Readable)
                }
                Poll::Pending => Poll::Pending,
            }
        });

        match self.idle_timer.wait_for(self.transport.socket(), woken).await? {
            Woken::Completed(responses) => {
                if let Some(Slot::Pending(_)) = self.pending.front() {
                    self.pending.pop_front();
                    self.outbox.append(responses?);
                }
                // One follower fetch often completes many responses.
                self.take_ready().await
            }
            Woken::Readable(ready) => {
                ready?;
                self.wait_for_faults().await;
                match self.read_now() {
                    // The client may have closed only its write side, so finish its earlier
                    // requests and send the responses.
                    Err(Disconnect::ClientGone) => {
                        self.drain_pending(0).await?;
                        self.flush().await?;
                        Err(Disconnect::ClientGone)
                    }
                    read => read.map(drop),
                }
            }
        }
    }

    /// Reads from the socket, and waits if it has no data. The buffers are freed during a long
    /// wait.
    async fn read(&mut self) -> Result<(), Disconnect> {
        loop {
            self.wait_for_faults().await;
            if self.read_now()? {
                return Ok(());
            }
            self.wait().await?;
        }
    }

    /// Reads without waiting. Returns false if the caller should wait for the socket.
    fn read_now(&mut self) -> Result<bool, Disconnect> {
        let length = self.frame_length()?.unwrap_or(0);
        match self.inbox.receive(&mut self.transport, length) {
            Ok(None) => {
                self.needs_memory = true;
                Ok(true)
            }
            Ok(Some(0)) => Err(Disconnect::ClientGone),
            Ok(Some(_)) => {
                self.last_active = Instant::now();
                // After an idle period, the timer is set to the idle timeout. Move it forward
                // again.
                if self.idle_timer.timer().deadline() > self.last_active + RELEASE_AFTER {
                    self.idle_timer.timer().reset(self.last_active + RELEASE_AFTER);
                }
                Ok(true)
            }
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => Ok(false),
            Err(e) => Err(e.into()),
        }
    }

    /// Waits until the socket is readable.
    async fn wait(&mut self) -> Result<(), Disconnect> {
        enum Woken {
            Readable,
            Idle,
        }
        loop {
            let stream = self.transport.socket();
            let mut timer = self.idle_timer.timer();
            let woken = poll_fn(|task| {
                if let Poll::Ready(ready) = stream.poll_read_ready(task) {
                    return Poll::Ready(ready.map(|()| Woken::Readable));
                }
                timer.as_mut().poll(task).map(|()| Ok(Woken::Idle))
            });
            match woken.await? {
                Woken::Readable => {
                    self.idle_timer.last_wait = Instant::now();
                    return Ok(());
                }
                Woken::Idle => self.handle_idle_timer()?,
            }
        }
    }

    /// Handles the idle timer: closes the connection, frees its buffers, or sets the timer again.
    /// The timer is set at most once a second, so it costs a busy connection almost nothing.
    fn handle_idle_timer(&mut self) -> Result<(), Disconnect> {
        let idle = self.last_active.elapsed();
        if idle >= self.idle_timer.idle_max {
            return Err(Disconnect::ClientGone);
        }
        if self.inbox.wastes_lease(idle) {
            self.cx.node.partitions.notices().log_closed(CloseReason::TooSlow);
            return Err(Disconnect::ClientGone);
        }
        let closing = self.last_active + self.idle_timer.idle_max;
        let next = if idle < RELEASE_AFTER {
            closing.min(self.last_active + RELEASE_AFTER)
        } else if self.inbox.bytes.is_empty() {
            self.inbox.release();
            self.outbox.release();
            closing
        } else {
            closing.min(Instant::now() + RELEASE_AFTER)
        };
        self.idle_timer.timer().reset(next);
        Ok(())
    }
}
