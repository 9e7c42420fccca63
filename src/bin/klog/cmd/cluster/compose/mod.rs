//! Translates a Docker Compose project into the definition of a local cluster.
//!
//! `yaml`, `variables`, `project` and `service` follow the Compose specification. `role` recognizes each service, and `shell`, `script`
//! and `setup` read what its command would create. `broker`, `redpanda`, `listeners` and `nodes` turn the brokers into nodes.
//! Nothing in a project is ever executed, and no address in it is bound or dialled.

mod broker;
mod listeners;
mod nodes;
mod project;
mod redpanda;
mod role;
mod script;
mod service;
mod setup;
mod shell;
mod summary;
mod variables;
mod yaml;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use klog::cluster::{self, ComposeProject, Description, Environment, OptionChange, PortChoice};

use super::services::Target;
use crate::error::Failure;
use crate::output::Output;
use broker::Broker;
pub use project::{Project, is_compose_file};
use role::Role;
use script::Script;
use service::{HostPort, Service};
use setup::{Contribution, Setup};
use summary::Row;
pub use summary::{Summary, check_owner};

/// The container ports of the known UIs.
const UI_PORTS: [u16; 5] = [8080, 9000, 9021, 8000, 3000];
/// Parts of the variables with which those UIs get a login. Their credentials for the brokers have other names.
const UI_LOGIN_VARIABLES: [&str; 8] = [
    "AUTH_TYPE",
    "SPRING_SECURITY_",
    "CDK_ADMIN_",
    "_AUTH_ENABLED",
    "AUTHENTICATION_METHOD",
    "AUTH_PROVIDER",
    "LOGIN_",
    "MICRONAUT_SECURITY",
];
/// How many topics a row of the table names.
const NAMES_SHOWN_MAX: usize = 8;

/// The flags that take precedence over the project.
pub struct Flags<'a> {
    pub port: Option<PortChoice>,
    pub changes: &'a [OptionChange],
}

/// Reads the project of `first` and the files that override it, and prints its warnings.
pub fn load(first: &Path, overrides: &[PathBuf], flags: &Flags<'_>, out: Output) -> Result<(Description, Environment, Summary), Failure> {
    let project = Project::read(first, overrides)?;
    let services = project.services()?;
    let mut translation = Translation { flags, setup: Setup::default(), rows: Vec::new(), ports: Vec::new(), changes: Vec::new() };
    let active = translation.recognize(&services);
    let (brokers, builtin_registries) = translation.read_brokers(&active)?;
    if brokers.is_empty() {
        return Err(no_broker(&project.location().unwrap_or_else(|| location(first, 1)), &services, &active));
    }
    let mut saved = ComposeProject { directory: project.directory.clone(), ..ComposeProject::default() };
    let mut description = translation.add_nodes(&brokers, &mut saved)?;
    translation.add_services(&active, &builtin_registries, &mut saved)?;
    translation.add_skipped(&active, &brokers);

    let Translation { mut setup, mut rows, ports, changes: services_changes, .. } = translation;
    if let Some(error) = setup.acl_error.take().filter(|_| brokers.iter().any(Broker::has_authorizer)) {
        return Err(error);
    }
    if saved.is_secured && flags.changes.iter().any(|change| matches!(change, OptionChange::Tls(true) | OptionChange::Sasl(_))) {
        return Err(Failure::usage(format!(
            "{} defines its own security, which --tls, --sasl and --without sasl cannot change",
            first.display()
        )));
    }
    let nodes_count = i16::try_from(brokers.len()).unwrap_or(i16::MAX);
    for topic in setup.topics.iter_mut().filter(|topic| topic.replicas > Some(nodes_count)) {
        setup.warnings.insert(format!("topic '{}' gets replication factor {nodes_count}, the number of brokers", topic.name));
        topic.replicas = Some(nodes_count);
    }
    setup.warnings.iter().for_each(|warning| out.warn(warning));
    (description.name, description.topics) = (Some(project.name), setup.topics);
    rows.sort_by_key(|row| services.iter().position(|service| service.name == row.service));
    let summary = Summary { rows, ports, directory: project.directory, is_secured: saved.is_secured };
    // Without security, nobody could authenticate as these users.
    setup.users.retain(|_, _| saved.is_secured);
    let mut changes = Vec::from([cluster::Service::Registry, cluster::Service::Console].map(OptionChange::Without));
    changes.extend(services_changes.into_iter().chain([OptionChange::Compose(Some(saved))]));
    Ok((description, Environment::of_compose_file(first, changes, &setup.users)?, summary))
}

/// A service and one of its published ports.
type ServicePort<'s> = (&'s Service, HostPort);

/// A service that Compose would start.
struct Active<'a> {
    service: &'a Service,
    role: Role,
    script: Script,
}

struct Translation<'a> {
    flags: &'a Flags<'a>,
    setup: Setup,
    rows: Vec<Row>,
    ports: Vec<(HostPort, String)>,
    /// The registry and the console.
    changes: Vec<OptionChange>,
}

impl Translation<'_> {
    fn add_row(&mut self, service: &Service, action: &'static str, target: Option<(Target, String)>, detail: impl Into<String>) {
        self.rows.push(Row { service: service.name.clone(), action, target, detail: detail.into() });
    }

    /// Reports the mistakes in a service that klog uses.
    fn require(&mut self, service: &Service) -> Result<(), Failure> {
        for name in &service.unset {
            self.setup.warnings.insert(format!("the variable {name} is not set, so it is empty in service '{}'", service.name));
        }
        service.error.clone().map_or(Ok(()), Err)
    }

    /// Returns the number of a host port, or 0 for any free one.
    fn reserve(&mut self, port: Option<&HostPort>, service: &Service) -> Result<u16, Failure> {
        let Some(port) = port.filter(|port| port.number != 0) else { return Ok(0) };
        if let Some((_, other)) = self.ports.iter().find(|(taken, _)| taken.number == port.number) {
            return Err(service.error_at(&port.location, &format!("port {} is already published by service '{other}'", port.number)));
        }
        self.ports.push((port.clone(), service.name.clone()));
        Ok(port.number)
    }

    fn recognize<'s>(&mut self, services: &'s [Service]) -> Vec<Active<'s>> {
        let mut active = Vec::new();
        for service in services {
            if let Some(reason) = &service.inactive {
                self.add_row(service, "skipped", None, reason);
                continue;
            }
            let script = role::script_of(service);
            active.push(Active { service, role: role::role_of(service, &script), script });
        }
        // Applications may share a broker's `env_file`, so variables count only if no image is known.
        if active.iter().all(|each| each.role != Role::Broker) {
            let is_broker = |each: &&mut Active| each.role == Role::Other && role::has_broker_variables(each.service);
            active.iter_mut().filter(is_broker).for_each(|each| each.role = Role::Broker);
        }
        active
    }

    /// Reads all scripts, then the brokers, which they may configure. Also returns the ports of Redpanda's registry.
    fn read_brokers<'s>(&mut self, active: &[Active<'s>]) -> Result<(Vec<Broker>, Vec<ServicePort<'s>>), Failure> {
        let is_broker = |each: &&Active| each.role == Role::Broker;
        for each in active.iter().filter(is_broker) {
            self.require(each.service)?;
            self.setup.add_variable(each.service);
            self.setup.add_script(each.service, &each.script, true);
        }
        for each in active.iter().filter(|each| !matches!(each.role, Role::Broker | Role::Registry | Role::Ui)) {
            let contribution = self.setup.add_script(each.service, &each.script, each.role == Role::Tool);
            if let Some((action, detail)) = describe_init(&contribution) {
                self.require(each.service)?;
                self.add_row(each.service, action, None, detail);
            }
        }
        let (mut brokers, mut registries, mut ignored, mut founder) = (Vec::new(), Vec::new(), BTreeSet::<String>::new(), None);
        for &Active { service, ref script, .. } in active.iter().filter(is_broker) {
            let mut translated = None;
            if role::is_redpanda(service) {
                let redpanda = redpanda::read(service, script, &mut self.setup)?;
                if let Some(other) = (!redpanda.has_seeds).then(|| founder.replace(&service.name)).flatten() {
                    let reason = format!("it has no --seeds, so it forms another cluster than service '{other}'");
                    return Err(service.error_at(&service.command_location, &reason).hint(nodes::SEVERAL_CLUSTERS));
                }
                registries.extend(redpanda.registry.map(|port| (service, port)));
                ignored.extend(redpanda.ignored);
                translated = Some(redpanda.service);
            }
            let Some(broker) = Broker::read(translated.as_ref().unwrap_or(service), script, &mut self.setup)? else {
                self.add_row(service, "skipped", None, "a dedicated controller; klog's brokers are also the controllers");
                continue;
            };
            if let Some(count) = service.replicas.filter(|count| *count > 1) {
                self.setup.warnings.insert(format!("service '{}' has {count} replicas, but klog starts one node for it", service.name));
            }
            ignored.extend(broker.ignored.iter().filter(|name| !name.starts_with("zookeeper.")).cloned());
            brokers.push(broker);
        }
        if !ignored.is_empty() {
            self.setup.warnings.insert(format!("these configs have no effect in klog: {}", Vec::from_iter(ignored).join(", ")));
        }
        Ok((brokers, registries))
    }

    /// Replaces the first schema registry and the first UI.
    fn add_services(&mut self, active: &[Active], builtin: &[(&Service, HostPort)], saved: &mut ComposeProject) -> Result<(), Failure> {
        for &Active { service, role, .. } in active.iter().filter(|each| matches!(each.role, Role::Registry | Role::Ui)) {
            let kind = if role == Role::Registry { cluster::Service::Registry } else { cluster::Service::Console };
            let configured = match kind {
                cluster::Service::Registry => service.variable("SCHEMA_REGISTRY_LISTENERS").or(Some("8081")),
                _ => service.variable("SERVER_PORT"),
            };
            let configured = configured.and_then(|address| address.trim_end_matches('/').rsplit(':').next()?.parse::<u16>().ok());
            let others = UI_PORTS.into_iter().chain(service.ports.iter().map(|mapping| *mapping.container.start()));
            let port = configured.into_iter().chain(others).find_map(|port| service.host_port(port));
            if let Some(reason) =
                self.reason_to_skip(kind).or((port.is_none() && role == Role::Ui).then(|| "it publishes no port".to_owned()))
            {
                self.add_row(service, "skipped", None, reason);
                continue;
            }
            self.require(service)?;
            if role == Role::Registry {
                self.check_registry(service)?;
            } else {
                let is_on =
                    |name: &String| service.variable(name).is_some_and(|value| !is_off(value) && !value.eq_ignore_ascii_case("none"));
                let has = |part: &str| service.environment.keys().any(|name| name.contains(part) && is_on(name));
                saved.console_needs_token = UI_LOGIN_VARIABLES.into_iter().any(has);
                saved.console_is_read_only = has("READONLY");
            }
            let detail = match (role, saved.console_needs_token) {
                (Role::Registry, _) => "by klog's schema registry",
                (_, true) => "by klog's console, with a token in its URL instead of the login",
                (_, false) => "by klog's console",
            };
            self.add_service(service, kind, port.as_ref(), detail)?;
        }
        for (service, port) in builtin {
            match self.reason_to_skip(cluster::Service::Registry) {
                Some(reason) => self.add_row(service, "skipped", None, format!("its schema registry: {reason}")),
                None => self.add_service(service, cluster::Service::Registry, Some(port), "its schema registry, by klog's")?,
            }
        }
        Ok(())
    }

    fn reason_to_skip(&self, kind: cluster::Service) -> Option<String> {
        if self.flags.changes.contains(&OptionChange::Without(kind)) {
            return Some(format!("--without {kind}"));
        }
        let first = self.rows.iter().find(|row| matches!(row.target, Some((Target::Service(other), _)) if other == kind))?;
        Some(format!("klog runs one {kind}, in place of {}", first.service))
    }

    fn add_service(&mut self, service: &Service, kind: cluster::Service, port: Option<&HostPort>, detail: &str) -> Result<(), Failure> {
        let by_flag = self.flags.changes.iter().find_map(|change| match change {
            OptionChange::With(other, port) if *other == kind => *port,
            _ => None,
        });
        let port = match by_flag.or(self.flags.port.filter(|choice| *choice == PortChoice::Auto).map(|_| 0)) {
            Some(port) => port,
            None => self.reserve(port, service)?,
        };
        self.changes.push(OptionChange::With(kind, Some(port)));
        self.add_row(service, "replaced", Some((Target::Service(kind), planned_address("http://127.0.0.1", port))), detail);
        Ok(())
    }

    fn check_registry(&mut self, service: &Service) -> Result<(), Failure> {
        for (name, value) in service.environment.iter().filter(|(_, value)| !is_off(value)) {
            let location = service.variable_locations.get(name).unwrap_or(&service.location);
            let is_security = ["AUTHENTICATION_METHOD", "RESOURCE_EXTENSION_CLASS", "AUTHFILE"].iter().any(|end| name.ends_with(end))
                && !value.eq_ignore_ascii_case("none")
                || name == "SCHEMA_REGISTRY_LISTENERS" && value.contains("https://");
            if is_security {
                let failure = service.error_at(location, &format!("klog cannot apply the security setting {name}"));
                return Err(failure.hint("skip the registry with --without registry, and secure one with 'klog schema serve'"));
            }
            if name.ends_with("COMPATIBILITY_LEVEL") && !value.eq_ignore_ascii_case("backward") {
                let reason = format!("{name} is not applied; set it with 'klog schema compatibility'");
                self.setup.warnings.insert(service.error_at(location, &reason).message);
            }
        }
        Ok(())
    }

    /// Adds a row for each remaining service, and names those that would not find the brokers.
    fn add_skipped(&mut self, active: &[Active], brokers: &[Broker]) {
        let servers: Vec<&Service> = brokers.iter().map(|broker| &broker.service).collect();
        let mut clients = Vec::new();
        for &Active { service, role, .. } in active {
            if self.rows.iter().any(|row| row.service == service.name) {
                continue;
            }
            let kind = if service.image_name().contains("connect") { "Kafka Connect" } else { "this image" };
            let detail = match (role, role::reference_to(service, &servers)) {
                (Role::ZooKeeper, _) => "klog needs no ZooKeeper".to_owned(),
                (Role::Tool, _) => "it has a broker's image, but starts no broker and creates no topics".to_owned(),
                (_, None) => format!("klog does not replace {kind}"),
                (_, Some(reference)) => {
                    clients.push(service.name.as_str());
                    format!("klog does not replace {kind}; {reference}")
                }
            };
            self.add_row(service, "skipped", None, detail);
        }
        if !clients.is_empty() && !self.flags.changes.iter().any(|change| matches!(change, OptionChange::Expose(Some(_)))) {
            self.setup.warnings.insert(format!(
                "containers cannot reach klog by a broker's service name: {}. Add --expose HOST and give them the printed addresses",
                clients.join(", ")
            ));
        }
    }
}

/// Returns the action and detail of an init container's row, or `None` for another service.
fn describe_init(Contribution { topics, users, is_incomplete }: &Contribution) -> Option<(&'static str, String)> {
    let list = |kind: &str, names: &BTreeSet<String>| match names.len() {
        0 => None,
        1..=NAMES_SHOWN_MAX => Some(format!("{kind} {}", Vec::from_iter(names.iter().cloned()).join(", "))),
        count => Some(format!("{count} {kind}")),
    };
    let created: Vec<String> = list("topics", topics).into_iter().chain(list("users", users)).collect();
    match (created.is_empty(), *is_incomplete) {
        (true, false) => None,
        (true, true) => Some(("skipped", "klog cannot apply its script".to_owned())),
        (false, false) => Some(("replaced", format!("klog creates {}", created.join(" and ")))),
        (false, true) => Some(("replaced", format!("klog creates {}, and skips part of its script", created.join(" and ")))),
    }
}

fn no_broker(location: &str, services: &[Service], active: &[Active]) -> Failure {
    let failure = error_at(location, "no service runs a Kafka broker");
    let is_broker = |service: &Service| role::role_of(service, &role::script_of(service)) == Role::Broker;
    let inactive = services.iter().find_map(|service| Some((service, service.inactive.as_ref().filter(|_| is_broker(service))?)));
    if let Some((service, reason)) = inactive {
        return failure.hint(format!("service '{}' is skipped: {reason}", service.name));
    }
    // A variable without a value may hide the image.
    let hidden = active.iter().filter(|each| each.service.image.contains('$')).find_map(|each| each.service.error.clone());
    hidden.unwrap_or_else(|| failure.hint("klog knows the broker images of Apache, Confluent, Bitnami, wurstmeister and Redpanda"))
}

fn is_off(value: &str) -> bool {
    ["", "false", "disabled"].iter().any(|off| value.eq_ignore_ascii_case(off))
}

fn planned_address(host: &str, port: u16) -> String {
    if port == 0 { format!("{host}:auto") } else { format!("{host}:{port}") }
}

fn location(path: &Path, line: usize) -> String {
    format!("{}, line {line}", path.display())
}

fn error_at(location: &str, reason: &str) -> Failure {
    Failure::usage(format!("{location}: {reason}"))
}
