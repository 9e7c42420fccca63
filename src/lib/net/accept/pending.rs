//! Bounds the connections that have not completed their handshake or first request.

use std::collections::VecDeque;
use std::net::IpAddr;

use tokio::sync::oneshot;

use crate::host;
use crate::os::ClientSocket;
use crate::types::host_identity;
use crate::types::limits::PENDING_CONNECTIONS_MAX;

/// The pending connections of one listener, oldest first.
#[derive(Default)]
pub struct PendingConnections(VecDeque<(IpAddr, oneshot::Sender<()>)>);

/// A connection counts as pending until this is dropped.
pub struct PendingConnection(oneshot::Receiver<()>);

impl PendingConnections {
    /// Returns the limit of one listener, which is at most a sixteenth of the descriptors.
    pub fn count_max() -> usize {
        (ClientSocket::count_max() / 12).clamp(1, PENDING_CONNECTIONS_MAX)
    }

    /// Registers a connection. At the limit, evicts the oldest one from the IP address that has the
    /// most, so that idle sockets cannot lock out other clients.
    pub fn enter(&mut self, from: IpAddr) -> PendingConnection {
        self.0.retain(|(_, sender)| !sender.is_closed());
        if self.0.len() >= PendingConnections::count_max() {
            let count_of = |address| self.0.iter().filter(|(other, _)| *other == address).count();
            let oldest =
                self.0.iter().enumerate().rev().max_by_key(|(_, (address, _))| count_of(*address));
            self.0.remove(oldest.map_or(0, |(i, _)| i));
        }
        let (sender, evicted) = oneshot::channel();
        self.0.push_back((host_identity(from), sender));
        PendingConnection(evicted)
    }
}

impl PendingConnection {
    /// Runs `work`, or returns `None` if the connection is evicted first.
    pub async fn during<T>(self, work: impl Future<Output = Option<T>>) -> Option<T> {
        host::select! {
            biased;
            done = work => done,
            _ = self.0 => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busiest_address_loses_its_oldest_connections() {
        let mut pending = PendingConnections::default();
        let mut enter = |host| pending.enter(IpAddr::from([127, 0, 0, host]));
        let mut all = vec![enter(1)];
        // A connection that is no longer pending does not count.
        drop(enter(2));
        all.extend((0..=PendingConnections::count_max()).map(|_| enter(2)));
        let is_evicted = |connection: &mut PendingConnection| {
            connection.0.try_recv() == Err(oneshot::error::TryRecvError::Closed)
        };
        let gone: Vec<usize> = all
            .iter_mut()
            .enumerate()
            .filter_map(|(i, connection)| is_evicted(connection).then_some(i))
            .collect();
        assert_eq!(gone, [1, 2]);
    }
}
