//! What a cluster saves about the Compose project that defines it: the project's identity, and the
//! listeners that it publishes.
//!
//! A node's client listener is the first published one if the project has no security. Otherwise
//! the node keeps a listener for the generated user, so that the launcher and the services work
//! without the project's passwords and certificates.

use std::fmt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::cluster::security::credentials::USER;
use crate::cluster::system::ports::{self, HOST, PortError};
use crate::cluster::system::spawn;
use crate::cluster::{ClusterError, ClusterState, Environment, Home, NodeState, OptionChange};
use crate::config::Settings;
use crate::resources::entries::User;
use crate::types::BrokerId;

/// The Compose project of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ComposeProject {
    /// The project directory, which tells two projects of the same name apart.
    pub directory: PathBuf,
    /// Whether the project uses SASL, TLS or ACLs.
    pub is_secured: bool,
    /// The listeners besides each node's client listener.
    pub listeners: Vec<PublishedListener>,
    /// Whether the UI that the console replaces has a login.
    pub console_needs_token: bool,
    /// Whether the UI that the console replaces is read-only.
    pub console_is_read_only: bool,
    /// The default compatibility level of the project's registry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub registry_compatibility: Option<String>,
}

/// An additional listener of one node.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PublishedListener {
    /// The node id.
    pub node: i32,
    /// The listener name.
    pub name: String,
    /// The security protocol.
    pub protocol: String,
    /// The advertised host: a name of the loopback address, or the host of `--expose`.
    pub host: String,
    /// The port, or 0 if none has been chosen yet.
    pub port: u16,
    /// Whether the project chose the port.
    pub port_fixed: bool,
    /// The TLS and SASL configs, without the listener prefix. They include passwords.
    pub configs: Settings,
}

impl fmt::Debug for PublishedListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{} of node {}", self.name, self.address(), self.node)
    }
}

impl PublishedListener {
    /// The most published listeners of one node. Each takes a descriptor below those of the
    /// launcher's sockets.
    pub const PER_NODE_MAX: usize = 8;

    /// Returns the advertised `host:port`.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Returns whether the listener is for containers, and binds the exposed address instead of
    /// loopback.
    pub fn is_exposed(&self) -> bool {
        !["127.0.0.1", "localhost"].contains(&self.host.as_str())
    }
}

impl ComposeProject {
    /// Moves the listeners for containers to another host, or removes them.
    pub(super) fn set_exposed_host(&mut self, host: Option<&str>) {
        let Some(host) = host else {
            self.listeners.retain(|listener| !listener.is_exposed());
            return;
        };
        for listener in self.listeners.iter_mut().filter(|listener| listener.is_exposed()) {
            host.clone_into(&mut listener.host);
        }
    }

    /// Keeps the automatic ports that `saved` has for the same listeners.
    pub(super) fn keep_ports(&mut self, saved: &ComposeProject) {
        for listener in self.listeners.iter_mut().filter(|listener| !listener.port_fixed) {
            let same = saved.listeners.iter().find(|old| {
                old.node == listener.node && old.name == listener.name && !old.port_fixed
            });
            listener.port = same.map_or(0, |old| old.port);
        }
    }

    /// Returns the listeners of a node. One that the project does not define gets those of the
    /// first node, on automatic ports.
    pub(in crate::cluster) fn listeners_mut(
        &mut self,
        id: BrokerId,
    ) -> impl Iterator<Item = &mut PublishedListener> {
        let node = id.get();
        if self.listeners.iter().all(|listener| listener.node != node) {
            let first =
                self.listeners.iter().filter(|listener| listener.node == self.listeners[0].node);
            let copies: Vec<_> = first
                .map(|listener| PublishedListener {
                    node,
                    port: 0,
                    port_fixed: false,
                    ..listener.clone()
                })
                .collect();
            self.listeners.extend(copies);
        }
        self.listeners.iter_mut().filter(move |listener| listener.node == node)
    }
}

impl ClusterState {
    /// Returns the published listeners of a node, in the order of their descriptors.
    #[doc(hidden)]
    pub fn published_listeners(&self, node: &NodeState) -> Vec<&PublishedListener> {
        self.options.published_listeners(node)
    }

    /// Returns the `bootstrap.servers` of applications. They differ from [`ClusterState::brokers`]
    /// in a secured Compose project.
    #[doc(hidden)]
    pub fn application_brokers(&self) -> String {
        let address = |node: &NodeState| match self.published_listeners(node).first() {
            Some(listener) if self.options.has_secured_project() => listener.address(),
            Some(_) | None => node.address(),
        };
        self.nodes.iter().map(address).collect::<Vec<_>>().join(",")
    }
}

impl Home {
    /// Checks that a loopback port is free, or that this cluster holds it. `what` names its purpose
    /// in the error.
    #[doc(hidden)]
    pub fn check_port(&self, port: u16, what: &str) -> Result<(), ClusterError> {
        let holders = || {
            let nodes = spawn::running_nodes_of(self.dir()).into_iter().map(|(pid, _)| pid);
            nodes.chain(self.services().into_iter().filter_map(|status| status.pid))
        };
        match self.take_port(HOST, port) {
            Ok(_) => Ok(()),
            Err(PortError::Taken { .. })
                if holders().any(|pid| ports::listening_ports_of(pid).contains(&port)) =>
            {
                Ok(())
            }
            Err(PortError::Taken { holder }) => {
                Err(ClusterError::PortTaken { port, what: what.to_owned(), holder })
            }
            Err(PortError::Io(source)) => {
                Err(ClusterError::Io { path: format!("port {port} ({what})").into(), source })
            }
        }
    }
}

impl Environment {
    /// Creates the environment of the Compose file at `path`. `users` are the names and passwords
    /// of its SCRAM users.
    pub(in crate::cluster) fn of_compose_file(
        path: &Path,
        changes: Vec<OptionChange>,
        users: &Settings,
    ) -> Result<Environment, ClusterError> {
        if users.contains_key(USER) {
            let reason = format!("the user name '{USER}' is reserved for the generated super user");
            return Err(ClusterError::Description { path: path.to_owned(), reason });
        }
        let users = users.iter().map(|(name, password)| User::new(name, password)).collect();
        Ok(Environment { changes, path: path.to_owned(), users, ..Environment::default() })
    }
}

/// In a node of a local cluster, returns the sensitive broker configs, which the launcher keeps off
/// the command line.
pub fn sensitive_node_configs() -> Settings {
    std::env::var(spawn::SENSITIVE_CONFIGS)
        .ok()
        .and_then(|json| serde_json::from_str(&json).ok())
        .unwrap_or_default()
}
