//! The inter-broker listener. A caller must prove that it knows the cluster secret before it can
//! send a request.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio_rustls::rustls::ServerConnection;

use crate::broker::api::node::Node;
use crate::broker::peer::{PeerConnectionClass, enable_dead_peer_detection};
use crate::broker::state::peers::{ConnectionNumber, IncomingPeer};
use crate::host::net::TcpStream;
use crate::net::accept::AcceptLoop;
use crate::os::Acceptor;

use super::connection::{self, Caller};
use crate::net::accept::pending::PendingConnections;

/// The time that a caller has to authenticate.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Accepts inter-broker connections until dropped, which also closes them.
pub async fn listen(mut listener: Acceptor, node: Arc<Node>) {
    let mut pending = PendingConnections::default();
    let mut accepted_count = 0;
    let serve = |mut stream: TcpStream, from: SocketAddr| {
        let number = ConnectionNumber(accepted_count);
        accepted_count += 1;
        let slot = pending.enter(from.ip());
        let node = node.clone();
        let supervisor = node.tasks.supervisor().clone();
        let connection = Box::pin(async move {
            let authenticated = slot.during(Box::pin(handshake(&node, &mut stream))).await;
            let Some((tls, caller, incoming)) = authenticated else { return };
            let serving = connection::serve_internal(
                Arc::clone(&node),
                Arc::new(stream),
                tls,
                caller,
                number,
            );
            match incoming {
                Some(peer) => node.peers.track_incoming(peer, serving).await,
                None => serving.await,
            }
        });
        supervisor.connection(connection).boxed()
    };
    AcceptLoop::unlimited().run(&mut listener, serve).await;
}

/// Authenticates a caller, or returns `None`. For a peer's persistent connection, also returns the
/// address at which to call it back.
async fn handshake(
    node: &Node,
    stream: &mut TcpStream,
) -> Option<(Option<Box<ServerConnection>>, Caller, Option<IncomingPeer>)> {
    let config = node.peers.handshake_config()?;
    let _ = stream.set_nodelay(true);
    let accepting = node.peers.security.accept(stream, node.id(), &config);
    let (admitted, tls) = tokio::time::timeout(HANDSHAKE_TIMEOUT, accepting).await.ok()?.ok()?;
    let tls = tls.map(Box::new);
    let Some(peer) = admitted.peer else { return Some((tls, Caller::Operator, None)) };
    // Otherwise a connection that the peer has abandoned would stay open forever, and TCP's
    // retransmission backoff would delay a follower's response.
    let _ = enable_dead_peer_detection(stream);
    let mut gate = node.peers.gate(peer);
    gate.pass().await;
    node.peers.record_contact(peer);
    let is_persistent = admitted.class == PeerConnectionClass::Raft;
    let incoming = match admitted.address {
        Some(address) if is_persistent => Some(IncomingPeer { id: peer, address }),
        Some(_) | None => None,
    };
    Some((tls, Caller::Node(peer, gate), incoming))
}
