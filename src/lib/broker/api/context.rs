//! What a handler knows about who asks: the node, the client's name, and the two ends of its connection.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::broker::state::listener::Listener;
use crate::broker::telemetry::notices::Notice;
use crate::controller::{ClusterImage, Sending};
use crate::types::{BrokerId, Uuid};

use super::node::Node;

/// Kafka's name of who has not logged in.
pub const ANONYMOUS: &str = "ANONYMOUS";

/// The surroundings of one request.
#[derive(Clone)]
pub struct Context {
    /// The node that is asked.
    pub node: Arc<Node>,
    /// The listener that the client came to; the first one for who came to that for nodes.
    pub listener: Arc<Listener>,
    /// Who has logged in; `ANONYMOUS` where nobody has to.
    pub user: Arc<str>,
    /// Whether it has yet to log in. Nobody's quota pays for it then, whatever it calls itself.
    pub is_at_door: bool,
    /// The name that the client gave itself; empty where it gave none.
    pub client_id: Arc<str>,
    /// Whether it has said on this connection that it is librdkafka, or built on it (KIP-511). Not all that are say so.
    pub is_librdkafka: Arc<AtomicBool>,
    /// Where the client calls from, as Kafka writes it: `/127.0.0.1`.
    pub client_host: Arc<str>,
    /// The end of the connection on this node: what the client was able to reach.
    pub local_addr: SocketAddr,
    /// The name by which the client asked for this node in TLS, which the certificate is for.
    pub local_name: Option<Arc<str>>,
    /// Whether somebody asks who has proven to know the cluster's secret, or the node itself: they may do everything.
    pub inside: bool,
    /// The node of this cluster that asks; none for clients, whatever they say in a request.
    pub peer: Option<BrokerId>,
    /// The node that the client asked, where that is not this one: it has forwarded the request.
    pub via: Option<BrokerId>,
    /// What names a request that is the controller's, and how often it was sent before; none for all others.
    pub sent: Option<(Uuid, u16)>,
}

impl Context {
    /// A client that has said nothing yet.
    pub fn of_client(node: Arc<Node>, listener: Arc<Listener>, from: IpAddr, local_addr: SocketAddr) -> Context {
        Context {
            node,
            listener,
            user: ANONYMOUS.into(),
            is_at_door: false,
            client_id: "".into(),
            is_librdkafka: Arc::default(),
            client_host: format!("/{}", from.to_canonical()).into(),
            local_addr,
            local_name: None,
            inside: false,
            peer: None,
            via: None,
            sent: None,
        }
    }

    /// Whether quotas may hold for it.
    pub fn has_quotas(&self) -> bool {
        self.node.quotas.in_force() && !self.is_at_door
    }

    /// The node that the client asked.
    pub fn asked(&self) -> BrokerId {
        self.via.unwrap_or(self.node.id())
    }

    /// Whether the request was sent before, to a controller that was lost while it worked. What is as it was asked for is then taken for the work
    /// of the first sending: nobody can know it any more, and whoever asked has what was asked for.
    pub fn is_sent_again(&self) -> bool {
        self.sent.is_some_and(|(_, earlier_count)| 0 < earlier_count)
    }

    /// What an item of the request is called by, so that it is carried out once though the request is sent again.
    pub fn sending(&self, item: u16) -> Option<Sending> {
        self.sent.map(|(request, earlier_count)| Sending { request, earlier_count, item })
    }

    /// The host and port that this client should call a node by. In a cluster that is the one address under which the node has registered the
    /// listener that the client came to: a client that hears of another one ends its connection, and sends again what was under way.
    /// None where that node has no such listener.
    pub fn address_of(&self, id: BrokerId, image: &ClusterImage) -> Option<(String, u16)> {
        let registered = image.broker(id).filter(|broker| broker.advertised.is_some() && (id != self.node.id() || !self.is_alone(image)));
        let Some(broker) = registered else { return Some(self.reached()) };
        if let Some(address) = broker.listeners.get(&self.listener.name) {
            return Some(address.clone());
        }
        // Where there is no choice on either side, names need not agree. An earlier version says none, and has what is the first one here.
        let has_no_choice = match broker.listeners.len() {
            0 => self.node.listeners.first().is_some_and(|first| first.name == self.listener.name),
            count => count == 1 && self.node.listeners.len() == 1,
        };
        if has_no_choice || self.inside || self.via.is_some() {
            return broker.advertised.clone();
        }
        if !broker.fenced {
            self.node.partitions.notices().log_once(&Notice::NoListener { id, name: self.listener.name.clone() });
        }
        None
    }

    /// Whether no other node is there, or to come, that would tell clients where this one is.
    fn is_alone(&self, image: &ClusterImage) -> bool {
        self.node.config.cluster.as_ref().is_none_or(|cluster| image.brokers().len() <= 1 && cluster.voters.len() <= 1)
    }

    /// The configured host and port, else those on which the client reached this node.
    fn reached(&self) -> (String, u16) {
        if let Some(fixed) = &self.listener.advertise {
            return (fixed.host.clone(), fixed.port);
        }
        let host = self.local_name.as_deref().map_or_else(|| self.local_addr.ip().to_canonical().to_string(), str::to_owned);
        (host, self.local_addr.port())
    }
}
