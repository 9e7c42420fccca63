//! The request context: the node, the client's identity, and the addresses of its connection.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::broker::controller::{ClusterImage, RequestAttempt};
use crate::broker::state::fetch_history::ClientName;
use crate::broker::state::listener::Listener;
use crate::broker::telemetry::notices::Notice;
use crate::types::{BrokerId, Uuid};

use super::node::Node;

/// Kafka's user name for an unauthenticated client.
pub const ANONYMOUS: &str = "ANONYMOUS";

/// The node, connection and client identity of a request.
#[derive(Clone)]
pub struct Context {
    /// The node that handles the request.
    pub node: Arc<Node>,
    /// The listener that the client connected to. For an inter-broker connection, this is the first
    /// client listener.
    pub listener: Arc<Listener>,
    /// The authenticated user, or `ANONYMOUS`.
    pub user: Arc<str>,
    /// Whether SASL authentication is still in progress. No quota is charged until it completes,
    /// whatever the client id.
    pub is_authenticating: bool,
    /// The client id from the request header, or an empty string.
    pub client_id: Arc<str>,
    /// Whether the client identified itself as based on librdkafka on this connection (KIP-511).
    /// Some such clients do not.
    pub is_librdkafka: Arc<AtomicBool>,
    /// The client's IP address in Kafka's format: `/127.0.0.1`.
    pub client_host: Arc<str>,
    /// The port at the client's end of a client connection.
    pub client_port: u16,
    /// The local address of the connection, which the client is evidently able to reach.
    pub local_addr: SocketAddr,
    /// The server name that the client requested with TLS SNI, which the certificate is valid for.
    pub local_name: Option<Arc<str>>,
    /// Whether the caller has proved the cluster secret, or is this node. Such a caller may do
    /// everything.
    pub is_internal: bool,
    /// The authenticated node that sent the request. It is `None` for clients, whatever replica id
    /// they claim.
    pub peer: Option<BrokerId>,
    /// The node that forwarded the request, if the client sent it to another node.
    pub via: Option<BrokerId>,
    /// For a request that the controller handles, its random id and the number of earlier attempts.
    pub sent: Option<(Uuid, u16)>,
}

impl Context {
    /// Creates the context of a new, unauthenticated client connection.
    pub fn of_client(
        node: Arc<Node>,
        listener: Arc<Listener>,
        from: IpAddr,
        local_addr: SocketAddr,
    ) -> Context {
        Context {
            node,
            listener,
            user: ANONYMOUS.into(),
            is_authenticating: false,
            client_id: "".into(),
            is_librdkafka: Arc::default(),
            client_host: format!("/{}", from.to_canonical()).into(),
            client_port: 0,
            local_addr,
            local_name: None,
            is_internal: false,
            peer: None,
            via: None,
            sent: None,
        }
    }

    /// Returns whether quotas may apply to this request.
    pub fn has_quotas(&self) -> bool {
        self.node.quotas.in_force() && !self.is_authenticating
    }

    /// Returns the client's id and connection.
    pub(crate) fn client_name(&self) -> ClientName {
        ClientName {
            id: Arc::clone(&self.client_id),
            host: Arc::clone(&self.client_host),
            port: self.client_port,
            node_port: self.local_addr.port(),
        }
    }

    /// On a local cluster, records that this client gets a new assignment as a member of `group`.
    pub(crate) fn record_assignment(&self, group: &str, member: &str) {
        if let Some(history) = &self.node.fetch_history {
            history.record_assignment(group, member, self.client_name(), self.node.clock().wall());
        }
    }

    /// On a local cluster, records that this client has sent a heartbeat as a member of `group`.
    pub(crate) fn record_heartbeat(&self, group: &str, member: &str) {
        if let Some(history) = &self.node.fetch_history {
            history.record_member(group, member, self.client_name());
        }
    }

    /// Returns whether the caller is a tool that knows the cluster secret, such as the launcher.
    pub(crate) fn is_operator(&self) -> bool {
        self.is_internal && self.peer.is_none() && self.via.is_none()
    }

    /// Returns the node to which the client sent the request.
    pub fn addressed_broker(&self) -> BrokerId {
        self.via.unwrap_or(self.node.id())
    }

    /// Returns whether the request was already sent to a controller that failed or was replaced
    /// before responding.
    ///
    /// If the requested state already exists, the handler then reports success. The first attempt
    /// may have produced it, and there is no way to tell.
    pub fn is_retry(&self) -> bool {
        self.sent.is_some_and(|(_, earlier_count)| earlier_count > 0)
    }

    /// Returns the identity of one item of the request, which lets the controller apply it only
    /// once across retries.
    pub fn sending(&self, item: u16) -> Option<RequestAttempt> {
        self.sent.map(|(request, earlier_count)| RequestAttempt { request, earlier_count, item })
    }

    /// Returns the host and port to advertise to this client for node `id`, or `None` if that node
    /// lacks the client's listener.
    ///
    /// In a cluster, all nodes advertise the address that the node registered for this listener. A
    /// client that is given a different one closes its connection and resends its in-flight
    /// requests.
    pub fn address_of(&self, id: BrokerId, image: &ClusterImage) -> Option<(String, u16)> {
        let registered = image.broker(id).filter(|broker| {
            broker.advertised.is_some() && (id != self.node.id() || !self.is_alone(image))
        });
        let Some(broker) = registered else { return Some(self.local_endpoint()) };
        if let Some(address) = broker.listeners.get(&self.listener.name) {
            return Some(address.clone());
        }
        // If both nodes have a single listener, the names need not match. A stored registration
        // of an early release has no names, and its listener corresponds to the first one here.
        let has_no_choice = match broker.listeners.len() {
            0 => self.node.listeners.first().is_some_and(|first| first.name == self.listener.name),
            count => count == 1 && self.node.listeners.len() == 1,
        };
        if has_no_choice || self.is_internal || self.via.is_some() {
            return broker.advertised.clone();
        }
        if !broker.fenced {
            self.node
                .partitions
                .notices()
                .log_once(&Notice::NoListener { id, name: self.listener.name.clone() });
        }
        None
    }

    /// Returns whether no other node exists or is expected that would also advertise this one.
    fn is_alone(&self, image: &ClusterImage) -> bool {
        self.node
            .config
            .cluster
            .as_ref()
            .is_none_or(|cluster| image.brokers().len() <= 1 && cluster.voters.len() <= 1)
    }

    /// Returns the configured advertised address, or else the address that the client connected to.
    fn local_endpoint(&self) -> (String, u16) {
        if let Some(fixed) = &self.listener.advertise {
            return (fixed.host.clone(), fixed.port);
        }
        let host = self
            .local_name
            .as_deref()
            .map_or_else(|| self.local_addr.ip().to_canonical().to_string(), str::to_owned);
        (host, self.local_addr.port())
    }
}
