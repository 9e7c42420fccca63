//! The table of what klog does with each service, and the checks before a start.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use klog::cluster::{Cluster, ClusterError, ClusterState, Home, Service};
use klog::types::BrokerId;
use serde::Serialize;

use super::service::PublishedPort;
use crate::error::hints::shell_quote;
use crate::error::{Code, Failure};
use crate::output::Output;
use crate::output::report::{self, Row as _};

pub struct Summary {
    pub rows: Vec<Row>,
    /// The ports that the project fixes, each with its service.
    pub ports: Vec<(PublishedPort, String)>,
    pub directory: PathBuf,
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

/// A [`Row`] as it is printed.
#[derive(Serialize)]
pub struct ServiceRow<'a> {
    service: &'a str,
    action: &'static str,
    address: Option<&'a str>,
    detail: &'a str,
}

impl report::Row for ServiceRow<'_> {
    const HEADERS: &'static [&'static str] = &["service", "action", "address", "detail"];

    fn cells(&self) -> Vec<String> {
        [self.service, self.action, self.address.unwrap_or("-"), self.detail]
            .map(str::to_owned)
            .to_vec()
    }
}

impl Summary {
    /// Fails if a port is in use.
    pub fn check_ports(&self, home: &Home) -> Result<(), Failure> {
        for (port, service) in &self.ports {
            let failure = |error: ClusterError| {
                let Failure { code, message, .. } = Failure::from(error);
                Failure::failed(code, format!("{}: {message}", port.location)).hint(
                    "stop what uses it (for containers: docker compose down), or pick free ports \
                     with --port auto",
                )
            };
            home.check_port(port.number, &format!("service '{service}'")).map_err(failure)?;
        }
        Ok(())
    }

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

    pub fn service_rows(&self) -> Vec<ServiceRow<'_>> {
        self.rows
            .iter()
            .map(|row| ServiceRow {
                service: &row.service,
                action: row.action,
                address: row.target.as_ref().map(|(_, address)| address.as_str()),
                detail: &row.detail,
            })
            .collect()
    }

    /// Prints the table. If a script reads stdout for the broker addresses, the table goes to
    /// stderr.
    pub fn print(&self, out: Output) -> io::Result<()> {
        let rows: Vec<Vec<String>> = self.service_rows().iter().map(ServiceRow::cells).collect();
        if out.dry_run || io::stdout().is_terminal() && !out.quiet {
            return out.table(ServiceRow::HEADERS, &rows);
        }
        let width = |column: usize| {
            rows.iter()
                .map(|row| row[column].chars().count())
                .max()
                .unwrap_or(0)
                .min(u16::MAX.into())
        };
        let service = width(0);
        let address = width(2);
        for row in &rows {
            out.info(format!("{:service$}  {:8}  {:address$}  {}", row[0], row[1], row[2], row[3]));
        }
        Ok(())
    }
}

/// Fails if the cluster exists and does not come from the project in `directory`.
pub fn check_owner(home: &Home, directory: &Path) -> Result<(), Failure> {
    let Ok(state) = Cluster::peek(home) else { return Ok(()) };
    let owner = match &state.options().compose {
        _ if state.nodes.is_empty() => return Ok(()),
        Some(project) if project.directory == directory => return Ok(()),
        Some(project) => {
            format!("belongs to the compose project in {}", project.directory.display())
        }
        None => "was not started from a compose file".to_owned(),
    };
    let name = home.name();
    let hint = format!(
        "choose another name with --name or COMPOSE_PROJECT_NAME, or delete it: klog cluster rm \
         --name {}",
        shell_quote(&name)
    );
    Err(Failure::failed(Code::Different, format!("cluster '{name}' already exists and {owner}"))
        .hint(hint))
}
