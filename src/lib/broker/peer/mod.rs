//! Inter-broker connections. Both ends prove that they know the cluster secret before any request
//! is sent.

mod connection;
mod fault;
mod handshake;
mod progress;
mod socket;

pub use connection::PeerConnection;
pub use fault::{Fault, FaultGate};
pub(crate) use handshake::{AcceptOptions, PeerInfo, accept, connect_to, initiate};
pub use handshake::{AcceptedPeer, HandshakeConfig, Secret, admit};
pub(crate) use socket::UserTimeout;
pub use socket::enable_dead_peer_detection;

use std::io;

use crate::protocol::codec::DecodeError;
use crate::types::BrokerId;

/// The purpose of a connection. Each class has its own connection, so that a delayed request cannot
/// block urgent ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PeerConnectionClass {
    /// Messages of the metadata quorum. The connection stays open, so that a crash of the peer is
    /// noticed.
    Raft,
    /// Broker registration and heartbeats.
    Heartbeat,
    /// A broker's requests to the controller.
    Control,
    /// Client requests that are forwarded to the controller.
    Forward,
    /// Replica fetches.
    Fetch,
    /// Liveness probes, which are never delayed.
    Ping,
    /// Transaction markers, sent to partition leaders.
    Markers,
    /// A partition leader's requests to a transaction coordinator.
    Transactions,
}

impl PeerConnectionClass {
    fn code(self) -> i8 {
        match self {
            PeerConnectionClass::Raft => 0,
            PeerConnectionClass::Heartbeat => 1,
            PeerConnectionClass::Control => 2,
            PeerConnectionClass::Forward => 3,
            PeerConnectionClass::Fetch => 4,
            PeerConnectionClass::Ping => 5,
            PeerConnectionClass::Markers => 6,
            PeerConnectionClass::Transactions => 7,
        }
    }

    fn from_code(code: i8) -> Option<PeerConnectionClass> {
        let early = [
            PeerConnectionClass::Raft,
            PeerConnectionClass::Heartbeat,
            PeerConnectionClass::Control,
            PeerConnectionClass::Forward,
        ];
        let all = early.into_iter().chain([
            PeerConnectionClass::Fetch,
            PeerConnectionClass::Ping,
            PeerConnectionClass::Markers,
            PeerConnectionClass::Transactions,
        ]);
        all.into_iter().find(|class| class.code() == code)
    }
}

/// Why a handshake was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeError {
    /// The two sides have different secrets.
    #[error("the cluster secrets differ")]
    Secret,
    /// The two sides have different cluster ids.
    #[error("the nodes belong to different clusters")]
    Cluster,
    /// The dialer expected another node at this address.
    #[error("the address belongs to a different node")]
    Node,
    /// The dialer has the listener's node id.
    #[error("both nodes have the same node id")]
    Same,
    /// The version ranges do not overlap.
    #[error("the nodes have no inter-broker protocol version in common; upgrade the older node")]
    Version,
    /// The other node's versions are all below ours. It is sent as [`HandshakeError::Version`],
    /// which that node knows.
    #[error(
        "node {0} runs klog 0.1.2 or earlier, which is too old for this release; upgrade it to \
         0.3.0 first, or restart all nodes together with this release"
    )]
    OldNode(BrokerId),
}

impl HandshakeError {
    fn code(self) -> i8 {
        match self {
            HandshakeError::Secret => 1,
            HandshakeError::Cluster => 2,
            HandshakeError::Node => 3,
            HandshakeError::Same => 4,
            HandshakeError::Version | HandshakeError::OldNode(_) => 5,
        }
    }

    fn from_code(code: i8) -> Option<HandshakeError> {
        [
            HandshakeError::Secret,
            HandshakeError::Cluster,
            HandshakeError::Node,
            HandshakeError::Same,
            HandshakeError::Version,
        ]
        .into_iter()
        .find(|r| r.code() == code)
    }
}

/// Why a request to another node failed.
#[derive(Debug, thiserror::Error)]
pub enum PeerError {
    /// The node's address is unknown.
    #[error("the address of node {0} is not known")]
    NoAddress(BrokerId),
    /// The connection could not be established.
    #[error("cannot connect to {address}: {source}")]
    Connect {
        /// The node's `host:port`.
        address: String,
        /// The I/O error.
        source: io::Error,
    },
    /// The connection failed.
    #[error("the connection failed: {0}")]
    Io(#[from] io::Error),
    /// The peer did not respond in time.
    #[error("timed out waiting for a response")]
    TimedOut,
    /// One side rejected the handshake.
    #[error("handshake rejected: {0}")]
    Rejected(#[from] HandshakeError),
    /// A handshake message or a response could not be decoded.
    #[error("the peer sent a malformed message: {0}")]
    Malformed(#[from] DecodeError),
    /// The connection was closed before the response arrived.
    #[error("the connection was closed")]
    Ended,
    /// The connection's queue is full.
    #[error("too many messages are queued for node {0}")]
    Busy(BrokerId),
}

impl PeerError {
    /// Returns whether the connection was refused, which proves that no process listens at the
    /// address.
    pub fn is_connection_refused(&self) -> bool {
        let PeerError::Connect { source, .. } = self else { return false };
        source.kind() == io::ErrorKind::ConnectionRefused
    }
}
