//! The addresses that a cluster's processes bind, and those at which the launcher reaches its
//! nodes.

use std::net::Ipv4Addr;

use super::ports::HOST;
use crate::client::{Client, ClientConfig, ClientError};
use crate::cluster::{ClusterError, ClusterState, NodeState};
use crate::config;
use crate::os::bridges;

impl ClusterState {
    /// Connects the launcher to the cluster through `brokers`, which must be among its nodes.
    #[doc(hidden)]
    pub async fn connect_launcher(&self, brokers: &str) -> Result<Client, ClientError> {
        let mut config = self.launcher_config(brokers);
        self.pin_nodes(&mut config);
        Client::connect(config).await
    }

    /// Makes a client reach each node at the port that the launcher bound for it. A configured
    /// advertised address may lead to any other broker, which would get the cluster's records and
    /// its generated password.
    #[doc(hidden)]
    pub fn pin_nodes(&self, config: &mut ClientConfig) {
        for node in &self.nodes {
            let mut keys = self.settings.keys().chain(node.settings.keys());
            if keys.any(|key| key.starts_with("advertised.")) {
                config.route.pinned.insert(node.id(), node.address());
            }
        }
    }

    /// Fails if other machines could use the cluster without a password, unless the user chose the
    /// address to bind.
    pub(in crate::cluster) fn check_exposure(&self) -> Result<(), ClusterError> {
        let options = &self.options;
        if options.sasl.is_some() || options.expose_on.is_some() {
            return Ok(());
        }
        let Some(Ok(ip)) = options.expose.as_deref().map(str::parse::<Ipv4Addr>) else {
            return Ok(());
        };
        let is_reachable = bridges::is_network_address(ip)
            .map_err(|source| ClusterError::Io { path: "--expose".into(), source })?;
        if is_reachable {
            return Err(self.invalid(&format!(
                "{ip} is not on a container bridge, so other machines could use the cluster; add \
                 --sasl SCRAM-SHA-512, or allow that with --expose {ip}@{ip}"
            )));
        }
        Ok(())
    }

    /// Returns the container bridges that the exposed listeners bind besides loopback.
    #[doc(hidden)]
    pub fn bridge_addresses(&self) -> Vec<Ipv4Addr> {
        if !self.options.is_bridged() {
            return Vec::new();
        }
        bridges::bridge_addresses().unwrap_or_default()
    }

    /// Describes each address that `node` listens on.
    #[doc(hidden)]
    pub fn bound_addresses(&self, node: &NodeState) -> Vec<String> {
        let mut addresses =
            vec![node.address(), format!("{} (between nodes)", node.internal_address())];
        if let Some((ip, port)) = self.options.exposed_ip().zip(node.exposed_port) {
            addresses.push(format!("{ip}:{port} (EXPOSED)"));
        }
        for listener in self.options.published_listeners(node) {
            let ip = if listener.is_exposed() {
                self.options.exposed_ip().unwrap_or(HOST)
            } else {
                HOST
            };
            addresses.push(format!("{ip}:{} ({})", listener.port, listener.name));
        }
        // The client listener replaces the first configured one. The node binds the others itself.
        let settings = self.settings_of(node);
        let configured = config::items_of(&settings, "listeners")
            .skip(1)
            .filter_map(|listener| listener.split_once("://"));
        for (name, address) in configured.filter(|(_, address)| !address.starts_with("fd:")) {
            let all_interfaces = if address.starts_with(':') { "0.0.0.0" } else { "" };
            addresses.push(format!("{all_interfaces}{address} ({name})"));
        }
        addresses
    }
}
