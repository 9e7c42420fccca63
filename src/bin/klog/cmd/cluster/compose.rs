//! The table of the services of a Compose project, and the checks before the project starts.

use std::io::{self, IsTerminal};
use std::path::Path;

use klog::cluster::{Cluster, ClusterError, Home};
use klog::internal::cluster::containers::compose::Summary;
use serde::Serialize;

use crate::error::hints::shell_quote;
use crate::error::{Code, Failure};
use crate::output::Output;
use crate::output::report::{self, Row as _};

/// A row of a [`Summary`] as it is printed.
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

pub fn service_rows(summary: &Summary) -> Vec<ServiceRow<'_>> {
    summary
        .rows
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
pub fn print_services(summary: &Summary, out: Output) -> io::Result<()> {
    let rows: Vec<Vec<String>> = service_rows(summary).iter().map(ServiceRow::cells).collect();
    if out.dry_run || io::stdout().is_terminal() && !out.quiet {
        return out.table(ServiceRow::HEADERS, &rows);
    }
    let width = |column: usize| {
        rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0).min(u16::MAX.into())
    };
    let service = width(0);
    let address = width(2);
    for row in &rows {
        out.info(format!("{:service$}  {:8}  {:address$}  {}", row[0], row[1], row[2], row[3]));
    }
    Ok(())
}

/// Fails if a port is in use.
pub fn check_ports(summary: &Summary, home: &Home) -> Result<(), Failure> {
    for (port, service) in &summary.ports {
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
