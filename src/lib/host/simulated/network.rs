//! TCP in memory: ordered streams with a latency and a window, and the ways in which they fail.
//!
//! | Fault | Effect |
//! |---|---|
//! | A blocked link | Data waits in the sender's kernel, even after a close. `TCP_USER_TIMEOUT` ends the connection |
//! | A stalled connection | Data waits in the network, as in a proxy that forwards nothing. No kernel notices |
//! | A reset connection | Both ends get `ECONNRESET`, and the data on its way is lost |
//! | A machine that is off | Like blocked links. Afterwards, it resets its old connections |

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use rustix::io::Errno;
use tokio::time::Instant;

use super::{Machine, Process, current_process, random_delay, scheduler, trace, with_random};

const LATENCY_MIN: Duration = Duration::from_millis(1);
/// The interval of keepalive probes, and of the retransmission of a SYN.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The longest wait for a retransmission after a link works again.
const RETRANSMISSION_DELAY_MAX: Duration = Duration::from_secs(3);
/// One in this many writes arrives in two parts.
const WRITES_PER_SPLIT: u32 = 16;
const FIRST_EPHEMERAL_PORT: u64 = 32_768;

thread_local! {
    static NETWORK: RefCell<Network> = RefCell::default();
}

/// One end of a connection. The ids of the two ends differ in their lowest bit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SocketId(u64);

impl SocketId {
    fn peer(self) -> SocketId {
        SocketId(self.0 ^ 1)
    }
}

#[derive(Default)]
struct Network {
    connections_count: u64,
    sockets: BTreeMap<SocketId, SocketState>,
    listeners: BTreeMap<SocketAddr, Backlog>,
    /// The links that carry nothing, by sender and receiver, once for each fault that blocks them.
    blocked: Vec<(Machine, Machine)>,
    /// The longest delay that is added to a packet from or to a machine.
    delays: BTreeMap<Machine, Duration>,
    /// The most unread data in one direction. 0 means no limit.
    window_bytes: usize,
}

struct Backlog {
    process: Process,
    connections: VecDeque<(SocketId, SocketAddr)>,
    waker: Option<Waker>,
}

enum Segment {
    Data(Bytes),
    Fin,
    Reset,
}

struct SocketState {
    process: Process,
    peer_machine: Machine,
    /// What has not arrived yet, each with the earliest time at which it can.
    sent: VecDeque<(Instant, Segment)>,
    sent_bytes: usize,
    received: BytesMut,
    is_read_closed: bool,
    is_write_closed: bool,
    /// Whether the process has closed the socket. It exists until `sent` is empty.
    is_orphan: bool,
    error: Option<Errno>,
    resets_on_close: bool,
    user_timeout: Option<Duration>,
    unreachable_for: Duration,
    stalled_until: Option<Instant>,
    readers: Vec<Waker>,
    writers: Vec<Waker>,
}

impl SocketState {
    fn new(process: Process, peer_machine: Machine) -> SocketState {
        SocketState {
            process,
            peer_machine,
            sent: VecDeque::new(),
            sent_bytes: 0,
            received: BytesMut::new(),
            is_read_closed: false,
            is_write_closed: false,
            is_orphan: false,
            error: None,
            resets_on_close: false,
            user_timeout: None,
            unreachable_for: Duration::ZERO,
            stalled_until: None,
            readers: Vec::new(),
            writers: Vec::new(),
        }
    }

    fn is_stalled(&self) -> bool {
        self.stalled_until.is_some_and(|until| Instant::now() < until)
    }

    fn is_readable(&self) -> bool {
        !self.received.is_empty() || self.is_read_closed || self.error.is_some()
    }

    fn discard_sent(&mut self) {
        self.sent.clear();
        self.sent_bytes = 0;
    }

    fn fail(&mut self, error: Errno) {
        self.error.get_or_insert(error);
        self.discard_sent();
        wake(&mut self.readers);
        wake(&mut self.writers);
    }
}

impl Network {
    fn carries(&self, from: Machine, to: Machine) -> bool {
        !self.blocked.contains(&(from, to)) && !from.state().is_off && !to.state().is_off
    }

    fn carries_both_ways(&self, one: Machine, other: Machine) -> bool {
        self.carries(one, other) && self.carries(other, one)
    }

    fn latency(&self, from: Machine, to: Machine) -> Duration {
        let delay_of = |machine| self.delays.get(&machine).copied().unwrap_or_default();
        LATENCY_MIN + random_delay(delay_of(from).max(delay_of(to)))
    }

    fn free_window(&self, id: SocketId) -> usize {
        if self.window_bytes == 0 {
            return usize::MAX;
        }
        let sent_bytes = self.sockets.get(&id).map_or(0, |socket| socket.sent_bytes);
        let unread_bytes = self.sockets.get(&id.peer()).map_or(0, |peer| peer.received.len());
        self.window_bytes.saturating_sub(sent_bytes + unread_bytes)
    }

    fn send(&mut self, id: SocketId, segment: Segment) {
        let Some(socket) = self.sockets.get(&id) else { return };
        let earliest = Instant::now() + self.latency(socket.process.machine, socket.peer_machine);
        let due = socket.sent.back().map_or(earliest, |(last, _)| earliest.max(*last));

        let socket = self.sockets.get_mut(&id).expect("found above");
        if let Segment::Data(bytes) = &segment {
            socket.sent_bytes += bytes.len();
        }
        socket.sent.push_back((due, segment));
        deliver_at(due, id);
    }

    /// Moves the segments that are due to the peer, if they can get there.
    fn deliver(&mut self, id: SocketId) {
        let Some(socket) = self.sockets.get(&id) else { return };
        let from = socket.process.machine;
        let to = socket.peer_machine;
        if socket.is_stalled() || !self.carries(from, to) {
            return;
        }

        let now = Instant::now();
        while let Some(socket) = self.sockets.get_mut(&id)
            && let Some((_, segment)) = socket.sent.pop_front_if(|(due, _)| *due <= now)
        {
            if let Segment::Data(bytes) = &segment {
                socket.sent_bytes -= bytes.len();
            }
            let is_rejected = !self.receive(id.peer(), segment);
            if is_rejected && self.carries(to, from) {
                self.reject(id);
            }
        }

        if self.sockets.get(&id).is_some_and(|socket| socket.is_orphan && socket.sent.is_empty()) {
            self.sockets.remove(&id);
        }
    }

    /// Returns `false` if the kernel responds with a reset.
    fn receive(&mut self, id: SocketId, segment: Segment) -> bool {
        let open = self.sockets.get_mut(&id);
        let Some(socket) = open.filter(|socket| !socket.is_orphan && socket.error.is_none()) else {
            return !matches!(segment, Segment::Data(_));
        };
        match segment {
            Segment::Data(bytes) => socket.received.extend_from_slice(&bytes),
            Segment::Fin => socket.is_read_closed = true,
            Segment::Reset => socket.fail(Errno::CONNRESET),
        }
        wake(&mut socket.readers);
        true
    }

    /// Resets a socket whose peer is closed. What the peer sent before it closed arrives first.
    fn reject(&mut self, id: SocketId) {
        let is_peer_sending =
            self.sockets.get(&id.peer()).is_some_and(|peer| !peer.sent.is_empty());
        if is_peer_sending {
            self.send(id.peer(), Segment::Reset);
        } else if let Some(socket) = self.sockets.get_mut(&id) {
            socket.fail(Errno::CONNRESET);
        }
    }

    fn close(&mut self, id: SocketId) {
        let Some(socket) = self.sockets.get(&id).filter(|socket| !socket.is_orphan) else { return };
        if socket.error.is_some() || socket.process.machine.state().is_off {
            self.sockets.remove(&id);
            return;
        }

        let has_left = self.carries(socket.process.machine, socket.peer_machine);
        let socket = self.sockets.get_mut(&id).expect("found above");
        let is_reset = socket.resets_on_close || !socket.received.is_empty();
        socket.is_orphan = true;
        socket.received.clear();
        if is_reset && !has_left {
            socket.discard_sent();
        }
        self.send(id, if is_reset { Segment::Reset } else { Segment::Fin });
    }

    fn stop_listening(&mut self, address: SocketAddr) {
        let Some(backlog) = self.listeners.remove(&address) else { return };
        for (id, _) in backlog.connections {
            self.close(id);
        }
    }

    /// Sends a keepalive probe on each connection that has a user timeout.
    fn probe(&mut self) {
        let is_probed = |socket: &SocketState| {
            socket.user_timeout.is_some() && socket.error.is_none() && !socket.is_stalled()
        };
        let probed = self.sockets.iter().filter(|(_, socket)| is_probed(socket));
        let probed: Vec<SocketId> = probed.map(|(id, _)| *id).collect();
        for id in probed {
            let socket = &self.sockets[&id];
            let is_reachable = self.carries_both_ways(socket.process.machine, socket.peer_machine);
            let has_peer = self.sockets.get(&id.peer()).is_some_and(|peer| peer.error.is_none());

            let socket = self.sockets.get_mut(&id).expect("listed above");
            if is_reachable {
                socket.unreachable_for = Duration::ZERO;
            } else {
                socket.unreachable_for += PROBE_INTERVAL;
            }
            if Some(socket.unreachable_for) > socket.user_timeout {
                socket.fail(Errno::TIMEDOUT);
            } else if is_reachable && !has_peer {
                socket.fail(Errno::CONNRESET);
            }
        }
    }

    /// Creates a connection and queues it at the listener.
    fn establish(&mut self, process: Process, address: SocketAddr) -> io::Result<Endpoint> {
        let backlog = self.listeners.get_mut(&address).ok_or(Errno::CONNREFUSED)?;
        self.connections_count += 1;
        let id = SocketId(2 * self.connections_count);
        let port = FIRST_EPHEMERAL_PORT + self.connections_count % FIRST_EPHEMERAL_PORT;
        let local = SocketAddr::new(process.machine.ip(), u16::try_from(port).expect("below 2^16"));

        self.sockets.insert(id, SocketState::new(process, backlog.process.machine));
        self.sockets.insert(id.peer(), SocketState::new(backlog.process, process.machine));
        backlog.connections.push_back((id.peer(), local));
        if let Some(waker) = backlog.waker.take() {
            waker.wake();
        }
        Ok(Endpoint { id, local, peer: address })
    }
}

fn with_network<T>(change: impl FnOnce(&mut Network) -> T) -> T {
    NETWORK.with_borrow_mut(change)
}

fn deliver_at(at: Instant, id: SocketId) {
    scheduler::run_at(at, move || with_network(|network| network.deliver(id)));
}

fn wake(wakers: &mut Vec<Waker>) {
    for waker in wakers.drain(..) {
        waker.wake();
    }
}

fn register(wakers: &mut Vec<Waker>, context: &Context<'_>) {
    if !wakers.iter().any(|waker| waker.will_wake(context.waker())) {
        wakers.push(context.waker().clone());
    }
}

/// Starts the keepalive probes.
pub(super) fn start() {
    with_network(Network::probe);
    scheduler::run_at(Instant::now() + PROBE_INTERVAL, start);
}

/// Closes the sockets and listeners of a process that was killed.
pub(super) fn close_all(process: Process) {
    with_network(|network| {
        network.listeners.retain(|_, backlog| backlog.process != process);
        let owned = network.sockets.iter().filter(|(_, socket)| socket.process == process);
        let owned: Vec<SocketId> = owned.map(|(id, _)| *id).collect();
        for id in owned {
            network.close(id);
        }
    });
}

/// Makes every socket send again what has not arrived.
pub(super) fn retransmit_all() {
    with_network(|network| {
        for (id, _) in network.sockets.iter().filter(|(_, socket)| !socket.sent.is_empty()) {
            deliver_at(Instant::now() + random_delay(RETRANSMISSION_DELAY_MAX), *id);
        }
    });
}

/// Limits the unread data of each connection in each direction.
pub fn set_window(window_bytes: usize) {
    with_network(|network| network.window_bytes = window_bytes);
}

/// Delays each packet from or to `machine` by a random time up to `delay_max`.
pub fn set_delay(machine: Machine, delay_max: Duration) {
    with_network(|network| network.delays.insert(machine, delay_max));
}

/// Blocks one direction of a link.
pub fn block(from: Machine, to: Machine) {
    with_network(|network| network.blocked.push((from, to)));
}

/// Undoes one call of [`block`].
pub fn unblock(from: Machine, to: Machine) {
    with_network(|network| {
        let index = network.blocked.iter().position(|link| *link == (from, to));
        network.blocked.swap_remove(index.expect("the link is blocked"));
    });
    retransmit_all();
}

/// Returns the dialing end of each open connection, with the machines at its two ends.
pub fn connections() -> Vec<(SocketId, Machine, Machine)> {
    with_network(|network| {
        let open = network.sockets.iter().filter(|(id, socket)| {
            id.0.is_multiple_of(2) && !socket.is_orphan && socket.error.is_none()
        });
        open.map(|(id, socket)| (*id, socket.process.machine, socket.peer_machine)).collect()
    })
}

/// Holds the data of a connection in both directions, and delivers it after `duration`.
pub fn stall(id: SocketId, duration: Duration) {
    let until = Instant::now() + duration;
    for id in [id, id.peer()] {
        with_socket(id, |socket| socket.stalled_until = Some(until));
        deliver_at(until, id);
    }
}

/// Resets both ends of a connection.
pub fn reset(id: SocketId) {
    for id in [id, id.peer()] {
        with_socket(id, |socket| socket.fail(Errno::CONNRESET));
    }
}

/// Returns `None` if the socket's process was killed.
fn with_socket<T>(id: SocketId, change: impl FnOnce(&mut SocketState) -> T) -> Option<T> {
    with_network(|network| network.sockets.get_mut(&id).map(change))
}

/// A process's handle of one end of a connection. Dropping it closes the socket.
#[derive(Debug)]
pub struct Endpoint {
    id: SocketId,
    pub local: SocketAddr,
    pub peer: SocketAddr,
}

impl Endpoint {
    /// Connects, and tries again for as long as the address cannot be reached.
    pub(super) async fn connect(address: SocketAddr) -> io::Result<Arc<Endpoint>> {
        let process = current_process();
        let from = process.machine;
        let to = Machine::with_ip(address.ip()).ok_or(Errno::NETUNREACH)?;
        while !with_network(|network| network.carries_both_ways(from, to)) {
            tokio::time::sleep(PROBE_INTERVAL).await;
        }

        tokio::time::sleep(with_network(|network| network.latency(from, to))).await;
        let established = with_network(|network| network.establish(process, address));
        tokio::time::sleep(with_network(|network| network.latency(to, from))).await;
        established.map(Arc::new)
    }

    pub(super) fn poll_read_ready(&self, context: &Context<'_>) -> Poll<io::Result<()>> {
        let polled = with_socket(self.id, |socket| {
            if socket.is_readable() {
                return Poll::Ready(Ok(()));
            }
            register(&mut socket.readers, context);
            Poll::Pending
        });
        polled.unwrap_or(Poll::Pending)
    }

    pub(super) fn poll_write_ready(&self, context: &Context<'_>) -> Poll<io::Result<()>> {
        let has_window = with_network(|network| network.free_window(self.id) > 0);
        let polled = with_socket(self.id, |socket| {
            if has_window || socket.error.is_some() {
                return Poll::Ready(Ok(()));
            }
            register(&mut socket.writers, context);
            Poll::Pending
        });
        polled.unwrap_or(Poll::Pending)
    }

    /// Copies received bytes without consuming them.
    pub(super) fn try_peek(&self, into: &mut [u8]) -> io::Result<usize> {
        let peeked = with_socket(self.id, |socket| match socket.error {
            _ if !socket.received.is_empty() => {
                let len = into.len().min(socket.received.len());
                into[..len].copy_from_slice(&socket.received[..len]);
                Ok(len)
            }
            Some(error) => Err(error),
            None if socket.is_read_closed => Ok(0),
            None => Err(Errno::AGAIN),
        });
        Ok(peeked.unwrap_or(Err(Errno::BADF))?)
    }

    /// Returns the number of received bytes that have not been read.
    pub(super) fn unread_len(&self) -> usize {
        with_socket(self.id, |socket| socket.received.len()).unwrap_or(0)
    }

    pub(super) fn try_read(&self, into: &mut [u8]) -> io::Result<usize> {
        let len = self.try_peek(into)?;
        with_socket(self.id, |socket| socket.received.advance(len));
        with_socket(self.id.peer(), |peer| wake(&mut peer.writers));
        Ok(len)
    }

    pub fn try_write(&self, parts: &[io::IoSlice<'_>]) -> io::Result<usize> {
        with_network(|network| {
            let open = network.sockets.get(&self.id).filter(|socket| !socket.is_orphan);
            let socket = open.ok_or(Errno::BADF)?;
            if let Some(error) = socket.error {
                return Err(error.into());
            }
            if socket.is_write_closed {
                return Err(Errno::PIPE.into());
            }
            let window = network.free_window(self.id);
            if window == 0 {
                return Err(Errno::AGAIN.into());
            }

            let mut bytes = BytesMut::new();
            for part in parts {
                bytes.extend_from_slice(&part[..part.len().min(window - bytes.len())]);
            }
            let len = bytes.len();
            trace((self.id, &bytes));
            if len > 1 && with_random(|random| random.u32(..WRITES_PER_SPLIT)) == 0 {
                let first = bytes.split_to(with_random(|random| random.usize(1..len)));
                network.send(self.id, Segment::Data(first.freeze()));
            }
            network.send(self.id, Segment::Data(bytes.freeze()));
            Ok(len)
        })
    }

    pub fn shut_down_reading(&self) {
        with_socket(self.id, |socket| {
            socket.is_read_closed = true;
            wake(&mut socket.readers);
        });
    }

    pub(super) fn shut_down_writing(&self) {
        with_network(|network| {
            let Some(socket) = network.sockets.get_mut(&self.id) else { return };
            let is_open = !socket.is_write_closed && !socket.is_orphan && socket.error.is_none();
            socket.is_write_closed = true;
            if is_open {
                network.send(self.id, Segment::Fin);
            }
        });
    }

    pub fn has_peer_closed(&self) -> bool {
        with_socket(self.id, |socket| socket.is_read_closed || socket.error.is_some())
            .unwrap_or(true)
    }

    pub fn reset_on_close(&self) {
        with_socket(self.id, |socket| socket.resets_on_close = true);
    }

    pub fn set_user_timeout(&self, timeout: Duration) {
        with_socket(self.id, |socket| socket.user_timeout = Some(timeout));
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        with_network(|network| network.close(self.id));
    }
}

/// A process's handle of a listening socket. Dropping it frees the address.
#[derive(Debug)]
pub struct Listener {
    process: Process,
    pub address: SocketAddr,
}

impl Listener {
    pub fn bind(address: SocketAddr) -> io::Result<Listener> {
        let listener = Listener { process: current_process(), address };
        listener.listen()?;
        Ok(listener)
    }

    pub fn listen(&self) -> io::Result<()> {
        with_network(|network| {
            if network.listeners.contains_key(&self.address) {
                return Err(Errno::ADDRINUSE.into());
            }
            let backlog =
                Backlog { process: self.process, connections: VecDeque::new(), waker: None };
            network.listeners.insert(self.address, backlog);
            Ok(())
        })
    }

    /// Refuses new connections, and closes those that were not accepted.
    pub fn stop(&self) {
        if self.process.is_alive() {
            with_network(|network| network.stop_listening(self.address));
        }
    }

    pub(super) fn poll_accept(&self, context: &Context<'_>) -> Poll<Arc<Endpoint>> {
        with_network(|network| {
            let backlog = network.listeners.get_mut(&self.address).expect("the socket listens");
            let Some((id, peer)) = backlog.connections.pop_front() else {
                backlog.waker = Some(context.waker().clone());
                return Poll::Pending;
            };
            Poll::Ready(Arc::new(Endpoint { id, local: self.address, peer }))
        })
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.stop();
    }
}
