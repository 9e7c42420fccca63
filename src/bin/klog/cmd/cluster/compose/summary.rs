//! The table of what klog does with each service, and the checks before a start.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use klog::cluster::{Cluster, ClusterError, ClusterState, Home};
use serde_json::{Value, json};

use super::super::services::Target;
use super::service::HostPort;
use crate::error::Failure;
use crate::error::hints::shell_quote;
use crate::output::Output;

const HEADERS: [&str; 4] = ["service", "action", "address", "detail"];

pub struct Summary {
    pub rows: Vec<Row>,
    /// The ports that the project fixes, each with its service.
    pub ports: Vec<(HostPort, String)>,
    pub directory: PathBuf,
    pub is_secured: bool,
}

pub struct Row {
    pub service: String,
    /// `started`, `replaced` or `skipped`.
    pub action: &'static str,
    /// What runs in place of the service, and its planned address.
    pub target: Option<(Target, String)>,
    pub detail: String,
}

impl Summary {
    /// Fails if a port is in use.
    pub fn check_ports(&self, home: &Home) -> Result<(), Failure> {
        self.ports.iter().try_for_each(|(port, service)| {
            let failure = |error: ClusterError| {
                let Failure { code, message, .. } = Failure::from(error);
                Failure::failed(code, format!("{}: {message}", port.location)).hint(
                    "stop what uses it (for containers: docker compose down), or pick free ports \
                     with --port auto",
                )
            };
            home.check_port(port.number, &format!("service '{service}'")).map_err(failure)
        })
    }

    /// Replaces the planned addresses with those of the running cluster.
    pub fn set_addresses(&mut self, home: &Home, state: &ClusterState) {
        for (target, address) in self.rows.iter_mut().filter_map(|row| row.target.as_mut()) {
            match *target {
                Target::Service(service) => {
                    *address = home.service_url(service).unwrap_or_default()
                }
                Target::Node(id) => {
                    let Ok(node) = state.node(id) else { continue };
                    let published = state
                        .published_listeners(node)
                        .into_iter()
                        .map(|listener| listener.address());
                    *address = (!self.is_secured)
                        .then(|| node.address())
                        .into_iter()
                        .chain(published)
                        .collect::<Vec<_>>()
                        .join(" ");
                }
            }
        }
    }

    pub fn json(&self) -> Value {
        let object = |row: &Row| {
            let address = row.target.as_ref().map(|(_, address)| address);
            json!({ "service": row.service, "action": row.action, "address": address, "detail": row.detail })
        };
        self.rows.iter().map(object).collect()
    }

    /// Prints the table. If a script reads stdout for the broker addresses, the table goes to
    /// stderr.
    pub fn print(&self, out: Output) -> io::Result<()> {
        let cells = |row: &Row| {
            let address = row.target.as_ref().map_or("-", |(_, address)| address.as_str());
            [row.service.as_str(), row.action, address, row.detail.as_str()]
                .map(str::to_owned)
                .to_vec()
        };
        let rows: Vec<Vec<String>> = self.rows.iter().map(cells).collect();
        if out.dry_run || io::stdout().is_terminal() && !out.quiet {
            return out.table(&HEADERS, &rows);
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
        rows.iter().for_each(|row| {
            out.info(format!("{:service$}  {:8}  {:address$}  {}", row[0], row[1], row[2], row[3]))
        });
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
    Err(Failure::failed("different", format!("cluster '{name}' already exists and {owner}"))
        .hint(hint))
}
