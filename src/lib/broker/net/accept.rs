//! Taking clients' connections: the accept loop, the table of open sockets, and how many there may be. Must never know what is said on them.

use std::collections::{HashMap, VecDeque};
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Poll;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::socket::{Shutdown, setsockopt, shutdown, sockopt};
use rustix::process::{Resource, getrlimit};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

use crate::broker::api::node::Node;
use crate::broker::runtime::lock::MutexExt as _;
use crate::broker::state::listener::Listener;
use crate::broker::telemetry::notices::{CloseReason, Notice};
use crate::config::BrokerConfig;
use crate::os;

/// How long accepting rests after the system refused another socket, or when there are as many as there may be.
const ACCEPT_REST: Duration = Duration::from_millis(50);
/// Of all descriptors that the process may have, the rest is for files: clients cannot keep a log from its next segment.
const DESCRIPTORS_FOR_CLIENTS: (u64, u64) = (3, 4);
/// A client is asked whether it still runs after so many seconds without a sign of life, then as often again at so many seconds.
const PROBES: (u32, u32, u32) = (60, 6, 10);

/// The sockets of all open connections.
#[derive(Default)]
pub struct Connections {
    open: Mutex<Open>,
    ended: Notify,
}

#[derive(Default)]
struct Open {
    last_id: u64,
    sockets: HashMap<u64, (IpAddr, Arc<TcpStream>)>,
    by_address: HashMap<IpAddr, usize>,
}

/// One connection's place in the table, until this is dropped.
struct Entry {
    id: u64,
    connections: Arc<Connections>,
    /// Logs make room for it.
    _counted: os::Held,
}

impl Connections {
    fn open(&self) -> MutexGuard<'_, Open> {
        self.open.locked()
    }

    /// How many there are.
    pub fn count(&self) -> usize {
        self.open().sockets.len()
    }

    /// Every connection then answers what it has already read, and ends.
    pub fn stop_reading(&self) {
        for (_, stream) in self.open().sockets.values() {
            // A peer that is gone already is as good as stopped.
            let _ = shutdown(stream.as_raw_fd(), Shutdown::Read);
        }
    }

    /// Notes a connection; `None` where its address has as many as it may have.
    fn enter(self: &Arc<Self>, stream: &Arc<TcpStream>, from: IpAddr, config: &BrokerConfig) -> Option<Entry> {
        let mut open = self.open();
        let count = open.by_address.get(&from).copied().unwrap_or(0);
        if config.connections_max_of(from) <= count {
            return None;
        }
        open.by_address.insert(from, count + 1);
        open.last_id += 1;
        let id = open.last_id;
        open.sockets.insert(id, (from, Arc::clone(stream)));
        Some(Entry { id, connections: Arc::clone(self), _counted: os::DESCRIPTORS.hold() })
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        let mut open = self.connections.open();
        let Some((from, _)) = open.sockets.remove(&self.id) else { return };
        match open.by_address.get_mut(&from) {
            Some(count) if 1 < *count => *count -= 1,
            Some(_) | None => drop(open.by_address.remove(&from)),
        }
        drop(open);
        self.connections.ended.notify_one();
    }
}

/// Takes connections until it is dropped. Where there are as many as there may be, the next ones wait in the system's queue, as in Kafka.
/// While the node is cut off they are refused: clients know what that means, and ask the other nodes. `sockets` are those of the node's listeners,
/// in their order; the limits hold for all of them together.
pub async fn accept(sockets: Vec<TcpListener>, node: Arc<Node>, connections: Arc<Connections>) {
    let mut doors: Doors = sockets.into_iter().zip(node.listeners.iter().cloned()).collect();
    let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let possible = descriptors / DESCRIPTORS_FOR_CLIENTS.1 * DESCRIPTORS_FOR_CLIENTS.0;
    let possible = usize::try_from(possible).unwrap_or(usize::MAX);
    loop {
        while let Some(limit) = Some(node.settings().connections_max.min(possible)).filter(|limit| *limit <= connections.count()) {
            node.partitions.notices().log_once(&Notice::Crowded(limit));
            // The limit may be raised meanwhile.
            let _ = tokio::time::timeout(ACCEPT_REST, connections.ended.notified()).await;
        }
        let next = tokio::select! {
            next = accept_next(&mut doors) => Some(next),
            () = node.quorum.cut_off_comes_to(true) => None,
        };
        let closed_count = match next {
            Some((Ok((stream, peer)), listener)) => {
                begin(&node, listener, &connections, stream, peer);
                pace(&node).await;
                continue;
            }
            None => {
                doors.iter().for_each(|(socket, _)| _ = os::stop_listening(socket));
                node.quorum.cut_off_comes_to(false).await;
                doors.len()
            }
            // Nobody listens there: the process was paused, and whoever did that has sent its clients on.
            Some((Err(error), _)) if error.raw_os_error() == Some(Errno::EINVAL as i32) => 1,
            // Out of descriptors, or a peer that left again: the listener itself is well.
            Some((Err(_), _)) => {
                tokio::time::sleep(ACCEPT_REST).await;
                continue;
            }
        };
        for (socket, listener) in doors.split_off(doors.len() - closed_count) {
            let Ok(again) = listen_again(&node, socket).await else { return };
            doors.push_back((again, listener));
        }
    }
}

/// The listeners with their sockets; the one that was served last stands last.
type Doors = VecDeque<(TcpListener, Arc<Listener>)>;

/// What comes first at any of them. They take turns, so that a crowd at one keeps nobody from another.
async fn accept_next(doors: &mut Doors) -> (io::Result<(TcpStream, SocketAddr)>, Arc<Listener>) {
    poll_fn(|waker| {
        let ready = doors.iter().enumerate().find_map(|(at, (socket, listener))| match socket.poll_accept(waker) {
            Poll::Ready(accepted) => Some((at, (accepted, Arc::clone(listener)))),
            Poll::Pending => None,
        });
        let Some((at, next)) = ready else { return Poll::Pending };
        doors.rotate_left(at + 1);
        Poll::Ready(next)
    })
    .await
}

/// Waits behind a connection that was taken until the next may come. All others wait in the system's queue meanwhile.
async fn pace(node: &Node) {
    let mut taken = 1;
    // The rate may be raised meanwhile.
    while let Some(rate) = node.settings().connections_per_s_max {
        let pause = node.quotas.taken(node.clock().tick(), rate, taken);
        if pause.is_zero() {
            return;
        }
        taken = 0;
        tokio::time::sleep(pause.min(ACCEPT_REST)).await;
    }
}

/// The same socket at the same address. The runtime gets it anew, for to its mind it has ended for good.
async fn listen_again(node: &Node, listener: TcpListener) -> io::Result<TcpListener> {
    let address = listener.local_addr()?;
    let socket = listener.into_std()?;
    while let Err(error) = os::listen_again(&socket, address) {
        node.partitions.notices().log_once(&Notice::Deaf { address, why: error.to_string() });
        tokio::time::sleep(ACCEPT_REST).await;
    }
    TcpListener::from_std(socket)
}

fn begin(node: &Arc<Node>, listener: Arc<Listener>, connections: &Arc<Connections>, stream: TcpStream, peer: SocketAddr) {
    let Ok(local) = stream.local_addr() else { return };
    // Without it an answer may wait for the client's acknowledgement; a refusal costs speed alone.
    let _ = stream.set_nodelay(true);
    // Without it a client whose machine is gone is noticed when it has been idle for too long.
    let _ = watch_for_life(&stream);
    let stream = Arc::new(stream);
    let Some(entry) = connections.enter(&stream, peer.ip().to_canonical(), &node.settings()) else {
        return node.partitions.notices().log_closed(CloseReason::TooMany);
    };
    let early = node.quotas.connect(node.clock().tick(), peer.ip());
    let serving = Arc::clone(node);
    node.tasks.serve(async move {
        if !early.is_zero() {
            // Closed at once, it would be back at once.
            return tokio::time::sleep(early).await;
        }
        super::connection::serve(serving, listener, stream, peer, local).await;
        drop(entry);
    });
}

fn watch_for_life(stream: &TcpStream) -> nix::Result<()> {
    let (idle_s, count, interval_s) = PROBES;
    setsockopt(stream, sockopt::TcpKeepIdle, &idle_s)?;
    setsockopt(stream, sockopt::TcpKeepInterval, &interval_s)?;
    setsockopt(stream, sockopt::TcpKeepCount, &count)?;
    setsockopt(stream, sockopt::KeepAlive, &true)
}
