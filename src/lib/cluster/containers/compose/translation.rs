//! The state that is collected while the services of a project are translated.

use super::role::Role;
use super::script::Script;
use super::service::{PublishedPort, Service};
use super::setup::Setup;
use super::summary::{Replacement, Row};
use crate::cluster::containers::ContainerError;
use crate::cluster::{OptionChange, PortChoice};

/// The flags that take precedence over the project.
pub struct Flags<'a> {
    /// Replaces the ports that the project publishes.
    pub port: Option<PortChoice>,
    /// The options and services to turn on or off, in order.
    pub changes: &'a [OptionChange],
    /// Returns the host of an earlier `--expose`, given the project's name.
    pub saved_expose: &'a dyn Fn(&str) -> Option<String>,
}

/// A service that Compose would start.
pub struct Active<'a> {
    pub service: &'a Service,
    pub role: Role,
    pub script: Script,
}

pub struct Translation<'a> {
    pub flags: &'a Flags<'a>,
    /// The host at which containers reach the cluster.
    pub expose: Option<String>,
    pub setup: Setup,
    pub rows: Vec<Row>,
    pub ports: Vec<(PublishedPort, String)>,
    /// The registry and the console.
    pub changes: Vec<OptionChange>,
}

impl Translation<'_> {
    pub fn add_row(
        &mut self,
        service: &Service,
        action: &'static str,
        target: Option<(Replacement, String)>,
        detail: impl Into<String>,
    ) {
        self.rows.push(Row {
            service: service.name.clone(),
            action,
            target,
            detail: detail.into(),
        });
    }

    /// Reports the mistakes in a service that klog uses.
    pub fn require(&mut self, service: &Service) -> Result<(), ContainerError> {
        for name in &service.unset {
            self.setup.warnings.insert(format!(
                "the variable {name} is not set, so it is empty in service '{}'",
                service.name
            ));
        }
        service.error.clone().map_or(Ok(()), Err)
    }

    /// Returns the number of a host port, or 0 for any free one.
    pub fn reserve(
        &mut self,
        port: Option<&PublishedPort>,
        service: &Service,
    ) -> Result<u16, ContainerError> {
        let Some(port) = port.filter(|port| port.number != 0) else { return Ok(0) };
        if let Some((_, other)) = self.ports.iter().find(|(taken, _)| taken.number == port.number) {
            return Err(service.error_at(
                &port.location,
                &format!("port {} is already published by service '{other}'", port.number),
            ));
        }
        self.ports.push((port.clone(), service.name.clone()));
        Ok(port.number)
    }
}

pub fn planned_address(host: &str, port: u16) -> String {
    if port == 0 { format!("{host}:auto") } else { format!("{host}:{port}") }
}
