//! The configuration a node is started with, and its validation.

mod client_security;
pub mod inter_broker;
pub mod listeners;
pub mod protocol_map;

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::broker::peer::Secret;
use crate::config::{BrokerConfig, Settings};
use crate::os::memory_limit;
use crate::security::Password;
use crate::types::{BrokerId, HostPort};

use listeners::ListenerConfig;

/// The startup configuration of a [`Server`](crate::broker::Server).
///
/// The default is a single node that listens on `127.0.0.1:9092`, without TLS or authentication,
/// and keeps its data in `./klog-data`. Override the fields that you need, and pass the result to
/// [`Server::start`](crate::broker::Server::start), which validates it.
///
/// The fields describe the node's identity and addresses. Everything else, such as retention, TLS
/// and SASL, is a Kafka broker config in [`settings`](Self::settings). To run several nodes as a
/// cluster, give each a distinct [`node_id`](Self::node_id) and a [`ClusterConfig`].
///
/// # Examples
///
/// ```
/// use klog::broker::ServerConfig;
/// use klog::types::HostPort;
///
/// let mut config = ServerConfig {
///     listen: "0.0.0.0:9092".into(),
///     advertise: Some(HostPort { host: "broker.example.com".into(), port: 9092 }),
///     data: "/var/lib/klog".into(),
///     ..ServerConfig::default()
/// };
/// config.settings.insert("num.partitions".into(), "3".into());
///
/// config.check_listeners()?;
/// assert_eq!(config.listeners()[0].name, "PLAINTEXT");
/// # Ok::<(), klog::broker::ListenerError>(())
/// ```
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// The node id, unique within the cluster. The default is 1. It is stored in the data directory
    /// and cannot change afterwards.
    pub node_id: BrokerId,
    /// The `host:port` of the first client listener. Port 0 picks a free port. `fd:N` takes
    /// ownership of the listening socket inherited as file descriptor N. Every listener on
    /// 127.0.0.1 or 0.0.0.0 also serves `[::1]`, unless another listener names that address.
    pub listen: String,
    /// The address advertised to clients. By default, a single node advertises the address that
    /// each client connected to, and a node in a cluster advertises its listen address. Port 0
    /// means the port that the listener is bound to.
    pub advertise: Option<HostPort>,
    /// The name of the first listener; see [`ListenerConfig::name`]. By default the listener is
    /// named after its protocol: it uses TLS if `ssl.keystore.location` is set, and SASL if
    /// `sasl.enabled.mechanisms` is set.
    pub listener_name: Option<String>,
    /// Additional client listeners.
    pub more_listeners: Vec<ListenerConfig>,
    /// The data directory. It is created if it does not exist, and is locked while the node runs.
    pub data: PathBuf,
    /// The `host:port` or `fd:N` that serves `/metrics`, `/healthz` and `/readyz`. If `None`, no
    /// request metrics are collected.
    pub http: Option<String>,
    /// Static broker configs by their Kafka names, as in `server.properties`. An unknown key or an
    /// invalid value fails the start.
    pub settings: Settings,
    /// How to reach the other nodes. `None` runs a single node.
    pub cluster: Option<ClusterConfig>,
    /// A super user to create if the cluster has no users.
    pub first_user: Option<FirstUser>,
}

impl Default for ServerConfig {
    fn default() -> Self {
        ServerConfig {
            node_id: BrokerId::new(1).expect("1 is not negative"),
            listen: "127.0.0.1:9092".to_owned(),
            advertise: None,
            listener_name: None,
            more_listeners: Vec::new(),
            data: PathBuf::from("klog-data"),
            http: None,
            settings: Settings::new(),
            cluster: None,
            first_user: None,
        }
    }
}

impl ServerConfig {
    /// Adds configs that keep the node within the memory limit of the process; see
    /// [`BrokerConfig::fit_to_memory`].
    pub fn fit_to_memory(&mut self) {
        if let Some(memory_bytes) = memory_limit() {
            BrokerConfig::fit_to_memory(&mut self.settings, memory_bytes);
        }
    }

    /// Returns whether the configuration names other voters, from which this node could fetch the
    /// metadata.
    pub(crate) fn has_other_voters(&self) -> bool {
        self.cluster
            .as_ref()
            .is_some_and(|cluster| cluster.voters.keys().any(|id| *id != self.node_id))
    }
}

/// The configuration of a node that is part of a cluster.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// The `host:port` or `fd:N` of the inter-broker listener.
    pub internal_listen: String,
    /// The initial voters of the metadata quorum, by node id, with the `host:port` of their
    /// inter-broker listeners.
    pub voters: BTreeMap<BrokerId, String>,
    /// The shared secret that nodes use to authenticate each other.
    pub secret: Secret,
}

/// A super user that is created at startup if the cluster has no users.
#[derive(Clone, Debug)]
pub struct FirstUser {
    /// The user name, without the `User:` prefix.
    pub name: String,
    /// The password.
    pub password: Password,
}
