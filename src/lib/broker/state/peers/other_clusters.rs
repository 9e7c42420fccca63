//! Contact with nodes that have this node's secret but another cluster id.
//!
//! A founding node whose data directory was emptied creates a second cluster. The nodes of the
//! first keep dialling its address.

use tokio::sync::watch;

use crate::broker::peer::{HandshakeConfig, PeerConnectionClass, PeerError, connect_to};
use crate::protocol::api::Request;
use crate::types::{BrokerId, Uuid};

use super::security::Destination;
use super::{IncomingPeer, Peers};

impl Peers {
    /// Waits until this node has a cluster id, and returns it.
    pub(crate) async fn cluster_known(&self) -> Uuid {
        let mut cluster = self.cluster.subscribe();
        // This cannot fail, because `self` owns the sender.
        cluster
            .wait_for(|cluster| *cluster != Uuid::ZERO)
            .await
            .map_or(Uuid::ZERO, |cluster| *cluster)
    }

    /// Subscribes to the last node that proved the secret and asked for this node's id, but was
    /// rejected because of its cluster id.
    pub(crate) fn foreign_caller(&self) -> watch::Receiver<Option<IncomingPeer>> {
        self.security.foreign_caller.subscribe()
    }

    /// Sends one request on a connection of its own, which does not compare cluster ids. Returns
    /// the peer's cluster id and the response.
    pub(crate) async fn call_any_cluster<R: Request>(
        &self,
        to: BrokerId,
        address: &str,
        request: &R,
    ) -> Result<(Uuid, R::Response), PeerError> {
        let config = self.handshake_config().ok_or(PeerError::NoAddress(to))?;
        let config = HandshakeConfig { cluster: Uuid::ZERO, ..config };
        let mut gate = self.faults.gate(to);
        gate.pass().await;
        let stream = connect_to(address).await?;
        let destination = Destination { id: to, address, class: PeerConnectionClass::Ping, gate };
        let (connection, info) = self.security.initiate(stream, destination, &config).await?;
        let response = connection.call(0, request).await?;
        Ok((info.cluster, response))
    }
}
