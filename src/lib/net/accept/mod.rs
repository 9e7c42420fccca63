//! The accept loop of the inter-broker listener and of the HTTP servers.
//!
//! The broker's client listeners have their own, in `broker/net/accept.rs`, because they share
//! limits that can change, and stop listening while the node is isolated.

pub mod pending;

use std::net::SocketAddr;

use futures_util::future::BoxFuture;

use crate::host::JoinSet;
use crate::host::net::TcpStream;
use crate::os::{Acceptor, ClientSocket, DESCRIPTORS};
use crate::types::backoff;

/// Runs a task for each connection of a listener. Dropping it aborts the tasks.
pub struct AcceptLoop {
    connections: JoinSet<()>,
    connections_max: usize,
    /// Whether the connections count as [`ClientSocket`]s.
    shares_limit: bool,
}

impl AcceptLoop {
    /// Creates a loop that leaves connections beyond `connections_max` in the listen backlog.
    pub fn new(connections_max: usize) -> AcceptLoop {
        AcceptLoop { connections: JoinSet::new(), connections_max, shares_limit: false }
    }

    /// Like [`AcceptLoop::new`], for connections that clients may keep open. They share the limit
    /// of the process with a broker's clients, and leave those a third of it.
    #[cfg(feature = "registry")]
    pub fn for_clients(connections_max: usize) -> AcceptLoop {
        let connections_max = connections_max.min(ClientSocket::count_max() / 3 * 2);
        AcceptLoop { shares_limit: true, ..AcceptLoop::new(connections_max) }
    }

    /// Creates a loop for a caller that limits its connections itself.
    pub fn unlimited() -> AcceptLoop {
        AcceptLoop::new(usize::MAX)
    }

    /// Accepts connections, and spawns the task that `serve` returns for each. It never completes.
    /// Cancelling it leaves the tasks running.
    pub async fn run(
        &mut self,
        listener: &mut Acceptor,
        mut serve: impl FnMut(TcpStream, SocketAddr) -> BoxFuture<'static, ()>,
    ) {
        loop {
            while self.connections.try_join_next().is_some() {}
            if self.connections.len() >= self.connections_max {
                self.connections.join_next().await;
            }
            while self.shares_limit && ClientSocket::count() >= ClientSocket::count_max() {
                tokio::time::sleep(backoff::LISTENER).await;
            }
            // After an error, the listener is intact: the process is out of descriptors, or the
            // peer has already disconnected.
            let Ok((stream, from)) = listener.accept().await else {
                tokio::time::sleep(backoff::LISTENER).await;
                continue;
            };
            let counted = (DESCRIPTORS.hold(), self.shares_limit.then(ClientSocket::hold));
            let serving = serve(stream, from);
            self.connections.spawn(async move {
                serving.await;
                drop(counted);
            });
        }
    }

    /// Waits until all tasks have ended.
    #[cfg(feature = "registry")]
    pub async fn drain(&mut self) {
        while self.connections.join_next().await.is_some() {}
    }
}
