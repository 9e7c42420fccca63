//! What klog does with each service of a project, and the ports that it needs.

use std::path::PathBuf;

use super::service::PublishedPort;
use crate::cluster::{ClusterState, Home, Service};
use crate::types::BrokerId;

/// What a translated project starts, replaces and skips.
pub struct Summary {
    /// One row per service, in the order of the project.
    pub rows: Vec<Row>,
    /// The ports that the project fixes, each with its service.
    pub ports: Vec<(PublishedPort, String)>,
    /// The canonical directory of the project's first file.
    pub directory: PathBuf,
    /// Whether the project defines its own security.
    pub is_secured: bool,
}

pub struct Row {
    pub service: String,
    /// `started`, `replaced` or `skipped`.
    pub action: &'static str,
    /// The service's replacement, and its planned address.
    pub target: Option<(Replacement, String)>,
    pub detail: String,
}

/// The part of klog that replaces a service.
#[derive(Clone, Copy)]
pub enum Replacement {
    Node(BrokerId),
    Service(Service),
}

impl Summary {
    /// Replaces the planned addresses with those of the running cluster.
    pub fn set_addresses(&mut self, home: &Home, state: &ClusterState) {
        for (target, address) in self.rows.iter_mut().filter_map(|row| row.target.as_mut()) {
            match *target {
                Replacement::Service(service) => {
                    *address = home.service_url(service).unwrap_or_default()
                }
                Replacement::Node(id) => {
                    let Ok(node) = state.node(id) else { continue };
                    let published = state
                        .published_listeners(node)
                        .into_iter()
                        .map(|listener| listener.address());
                    let mut addresses = Vec::new();
                    if !self.is_secured {
                        addresses.push(node.address());
                    }
                    addresses.extend(published);
                    *address = addresses.join(" ");
                }
            }
        }
    }
}
