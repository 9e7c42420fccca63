//! The accept loop of the client listeners, the table of open connections, and the connection
//! limits.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};

use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Poll;
use std::time::Duration;

use nix::errno::Errno;

use tokio::sync::Notify;

use super::revocation::ClientSession;
use crate::broker::api::node::Node;
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::state::listener::Listener;
use crate::broker::telemetry::notices::{CloseReason, Notice};
use crate::config::BrokerConfig;
use crate::host::net::{StoppedListener, TcpListener, TcpStream};
use crate::host::{self, HashMap};
use crate::os::socket::Keepalive;
use crate::os::{self, Acceptor, ClientSocket};
use crate::types::{backoff, host_identity};

/// The longest wait before a limit is checked again.
const LIMIT_POLL_INTERVAL: Duration = Duration::from_millis(50);
const KEEPALIVE: Keepalive =
    Keepalive { is_enabled: true, idle_s: 60, interval_s: Some(10), probes_count: Some(6) };

/// The sockets of all open client connections.
#[derive(Default)]
pub struct Connections {
    open: Mutex<ConnectionTable>,
    ended: Notify,
}

#[derive(Default)]
struct ConnectionTable {
    last_id: u64,
    sockets: HashMap<u64, (IpAddr, Arc<ClientSession>)>,
    by_address: HashMap<IpAddr, usize>,
}

/// One connection's entry in the table. Dropping it removes the entry.
struct Entry {
    id: u64,
    connections: Arc<Connections>,
    /// Counts the socket in the descriptor budget, which makes logs close files if necessary.
    _counted: os::BudgetGuard,
    _socket: ClientSocket,
}

impl Connections {
    fn open(&self) -> MutexGuard<'_, ConnectionTable> {
        self.open.locked()
    }

    /// Returns the number of open connections.
    pub fn count(&self) -> usize {
        self.open().sockets.len()
    }

    /// Shuts down the read side of every socket. Each connection responds to the requests that it
    /// has read, and then ends.
    pub fn stop_reading(&self) {
        for (_, session) in self.open().sockets.values() {
            os::socket::shut_down_reading(&session.socket);
        }
    }

    /// Closes the connections of users who are deleted or get a new password, until dropped.
    pub async fn close_revoked(self: Arc<Self>, node: Arc<Node>) {
        let mut snapshots = node.metadata.watch();
        let mut checked = None;
        loop {
            let image = Arc::clone(&snapshots.borrow_and_update().image);
            let credentials = &image.access().credentials;
            if !checked.as_ref().is_some_and(|checked| Arc::ptr_eq(checked, credentials)) {
                let sessions: Vec<_> =
                    self.open().sockets.values().map(|(_, session)| Arc::clone(session)).collect();
                for session in sessions {
                    session.check(&image);
                }
                checked = Some(Arc::clone(credentials));
            }
            drop(image);
            let changed = snapshots.changed().await;
            if changed.is_err() {
                return;
            }
        }
    }

    /// Registers a connection. Returns `None` if its IP address has reached
    /// `max.connections.per.ip`.
    fn register(
        self: &Arc<Self>,
        session: &Arc<ClientSession>,
        from: IpAddr,
        config: &BrokerConfig,
    ) -> Option<Entry> {
        let mut open = self.open();
        let host = host_identity(from);
        let count = open.by_address.get(&host).copied().unwrap_or(0);
        if count >= config.connections_max_of(from) {
            return None;
        }
        open.by_address.insert(host, count + 1);
        open.last_id += 1;
        let id = open.last_id;
        open.sockets.insert(id, (host, Arc::clone(session)));
        Some(Entry {
            id,
            connections: Arc::clone(self),
            _counted: os::DESCRIPTORS.hold(),
            _socket: ClientSocket::hold(),
        })
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        let mut open = self.connections.open();
        let Some((from, _)) = open.sockets.remove(&self.id) else { return };
        match open.by_address.get_mut(&from) {
            Some(count) if *count > 1 => *count -= 1,
            Some(_) | None => {
                open.by_address.remove(&from);
            }
        }
        drop(open);
        self.connections.ended.notify_one();
    }
}

/// Accepts client connections until dropped. `acceptors` has one entry per listener of the node, in
/// the same order.
///
/// The limits apply to all listeners together. At the connection limit, new clients wait in the
/// kernel's backlog, as in Kafka. While the node is isolated, connections are refused, which makes
/// clients try other brokers.
pub async fn accept(acceptors: Vec<Acceptor>, node: Arc<Node>, connections: Arc<Connections>) {
    let mut listeners = Listeners::new();
    for (acceptor, listener) in acceptors.into_iter().zip(node.listeners.iter()) {
        for (at, socket) in acceptor.into_sockets().into_iter().enumerate() {
            listeners.push_back((
                socket,
                SocketRole { listener: Arc::clone(listener), is_optional: at > 0 },
            ));
        }
    }

    let descriptor_limit = ClientSocket::count_max();
    loop {
        wait_until_below_limit(&node, &connections, descriptor_limit).await;
        let next = host::select! {
            next = accept_next(&mut listeners) => Some(next),
            () = node.quorum.wait_for_isolation(true) => None,
        };
        let closed = match next {
            Some((Ok((stream, peer)), listener)) => {
                start_connection(&node, listener, &connections, stream, peer);
                pace(&node).await;
                continue;
            }
            None => {
                let Ok(closed) = deregister_last(listeners.len(), &mut listeners) else { return };
                for (socket, ..) in &closed {
                    let _ = os::socket::stop_listening(socket);
                }
                node.quorum.wait_for_isolation(false).await;
                closed
            }
            // The socket is no longer listening. Fault injection does that to redirect clients
            // while it pauses the process.
            Some((Err(error), _)) if error.raw_os_error() == Some(Errno::EINVAL as i32) => {
                let Ok(closed) = deregister_last(1, &mut listeners) else { return };
                closed
            }
            // The process is out of descriptors, or the peer has already disconnected. The listener
            // is intact.
            Some((Err(_), _)) => {
                tokio::time::sleep(backoff::LISTENER).await;
                continue;
            }
        };
        let reopened = reopen(&node, closed, &mut listeners).await;
        if reopened.is_err() {
            return;
        }
    }
}

/// Waits until `max.connections` and `descriptor_limit` allow another connection. The second also
/// counts the connections of the schema registry.
async fn wait_until_below_limit(node: &Node, connections: &Connections, descriptor_limit: usize) {
    loop {
        let limit = node.settings().connections_max.min(descriptor_limit);
        if connections.count() < limit && ClientSocket::count() < descriptor_limit {
            return;
        }
        node.partitions.notices().log_once(&Notice::ConnectionLimit(limit));
        // Use a timeout, because the limit may be raised during the wait.
        let _ = tokio::time::timeout(LIMIT_POLL_INTERVAL, connections.ended.notified()).await;
    }
}

/// The sockets of all listeners, least recently served first.
type Listeners = VecDeque<(TcpListener, SocketRole)>;

/// What a socket serves.
struct SocketRole {
    listener: Arc<Listener>,
    /// Whether this is a further socket of the listener, on `[::1]` or a container bridge.
    is_optional: bool,
}

/// Accepts the next connection on any listener. Listeners are polled round-robin, so a busy one
/// cannot starve the others.
async fn accept_next(
    listeners: &mut Listeners,
) -> (io::Result<(TcpStream, SocketAddr)>, Arc<Listener>) {
    poll_fn(|waker| {
        for (at, (socket, role)) in listeners.iter().enumerate() {
            if let Poll::Ready(accepted) = socket.poll_accept(waker) {
                let listener = Arc::clone(&role.listener);
                listeners.rotate_left(at + 1);
                return Poll::Ready((accepted, listener));
            }
        }
        Poll::Pending
    })
    .await
}

/// Waits after an accept until `max.connection.creation.rate` allows the next. New clients queue in
/// the kernel's backlog.
async fn pace(node: &Node) {
    let mut accepted_count = 1;
    // Sleep in steps, because the rate may be raised during the wait.
    while let Some(rate) = node.settings().connections_per_s_max {
        let pause = node.quotas.taken(node.clock().tick(), rate, accepted_count);
        if pause.is_zero() {
            return;
        }
        accepted_count = 0;
        tokio::time::sleep(pause.min(LIMIT_POLL_INTERVAL)).await;
    }
}

/// Removes the last `count` listeners, and takes their sockets from Tokio, which considers a
/// stopped one permanently closed.
fn deregister_last(
    count: usize,
    listeners: &mut Listeners,
) -> io::Result<Vec<(StoppedListener, SocketAddr, SocketRole)>> {
    let mut closed = Vec::with_capacity(count);
    for (socket, role) in listeners.split_off(listeners.len() - count) {
        let address = socket.local_addr()?;
        let socket = socket.into_std()?;
        closed.push((socket, address, role));
    }
    Ok(closed)
}

/// Makes the sockets from [`deregister_last`] listen again, and returns them to `listeners`.
async fn reopen(
    node: &Node,
    closed: Vec<(StoppedListener, SocketAddr, SocketRole)>,
    listeners: &mut Listeners,
) -> io::Result<()> {
    for (socket, address, role) in closed {
        // Waiting for an optional socket's port would keep the other sockets from being served.
        if !role.is_optional {
            listen_again(node, &socket, address).await;
        } else if let Err(error) = os::socket::listen_again(&socket, address) {
            tracing::warn!(
                target: "klog::broker",
                "cannot listen on {address} again ({error}); the listener serves its other \
                 addresses"
            );
            continue;
        }
        let socket = TcpListener::from_std(socket)?;
        listeners.push_back((socket, role));
    }
    Ok(())
}

/// Makes a socket listen again at its address.
async fn listen_again(node: &Node, socket: &StoppedListener, address: SocketAddr) {
    while let Err(error) = os::socket::listen_again(socket, address) {
        node.partitions
            .notices()
            .log_once(&Notice::ListenFailed { address, why: error.to_string() });
        tokio::time::sleep(backoff::LISTENER).await;
    }
}

/// Applies the per-address limits to a new connection and starts its task.
fn start_connection(
    node: &Arc<Node>,
    listener: Arc<Listener>,
    connections: &Arc<Connections>,
    stream: TcpStream,
    peer: SocketAddr,
) {
    let Ok(local) = stream.local_addr() else { return };
    // Nagle's algorithm would delay responses until the client's ACK. A failure only costs speed.
    let _ = stream.set_nodelay(true);
    // Without keepalive, a client whose machine has vanished is detected only by the idle timeout.
    let _ = os::socket::set_keepalive(&stream, KEEPALIVE);
    let session = Arc::new(ClientSession::new(Arc::new(stream)));
    let Some(entry) = connections.register(&session, peer.ip(), &node.settings()) else {
        node.partitions.notices().log_closed(CloseReason::TooManyConnections);
        return;
    };
    let throttle = node.quotas.connect(node.clock().tick(), peer.ip());
    let serving = Arc::clone(node);
    node.tasks.serve(async move {
        if !throttle.is_zero() {
            // Delay the close, because the client would reconnect immediately.
            tokio::time::sleep(throttle).await;
            return;
        }
        super::connection::serve(serving, listener, session, peer, local).await;
        drop(entry);
    });
}
