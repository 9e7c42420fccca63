//! Translates a Docker Compose project into the definition of a local cluster.
//!
//! `yaml`, `variables`, `env_file`, `project` and `service` follow Compose. `role` recognizes
//! each service, and `shell`, `script` and `setup` read what its command would create. `broker`,
//! `redpanda`, `listeners` and `nodes` turn the brokers into nodes. `program_config` and `services`
//! replace the schema registry, the UI and the REST proxy.
//! Nothing in a project is ever executed, and no address in it is bound or dialled.

mod broker;
mod env_file;
mod listeners;
mod location;
mod nodes;
mod program_config;
mod project;
mod redpanda;
mod role;
mod script;
mod service;
mod services;
mod setup;
mod shell;
mod summary;
mod translation;
mod variables;
mod yaml;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::cluster::containers::ContainerError;
use crate::cluster::{self, ComposeProject, Description, Environment, OptionChange};
use broker::Broker;
use location::{error_at, location};
pub use project::{Project, is_compose_file};
use redpanda::BuiltinServer;
use role::Role;
use script::Script;
use service::Service;
use setup::{Contribution, Setup};
pub use summary::Summary;
pub use translation::Flags;
use translation::{Active, Translation};

/// How many topics a row of the table names.
const NAMES_SHOWN_MAX: usize = 8;

/// Reads the project of `first` and the files that override it. Passes each warning to `warn`.
pub fn load(
    first: &Path,
    overrides: &[PathBuf],
    flags: &Flags<'_>,
    warn: &dyn Fn(&str),
) -> Result<(Description, Environment, Summary), ContainerError> {
    let project = Project::read(first, overrides)?;
    let services = project.services()?;

    let mut translation = Translation {
        flags,
        expose: exposed_host(flags, &project.name),
        setup: Setup::default(),
        rows: Vec::new(),
        ports: Vec::new(),
        changes: Vec::new(),
    };

    let active = translation.recognize(&services);
    // The scripts come first, because they may configure the brokers.
    translation.read_scripts(&active)?;
    let (brokers, builtin_servers) = translation.read_brokers(&active)?;
    if brokers.is_empty() {
        let location = project.location().unwrap_or_else(|| location(first, 1));
        return Err(no_broker(&location, &services, &active));
    }
    let mut saved =
        ComposeProject { directory: project.directory.clone(), ..ComposeProject::default() };
    let mut description = translation.add_nodes(&brokers, &mut saved)?;
    translation.add_services(&active, &builtin_servers, &mut saved)?;
    translation.add_skipped(&active, &brokers);

    let Translation { mut setup, mut rows, ports, changes: services_changes, .. } = translation;
    if let Some(error) = setup.acl_error.take()
        && brokers.iter().any(Broker::has_authorizer)
    {
        return Err(error);
    }
    if saved.is_secured && flags.changes.iter().any(changes_security) {
        return Err(ContainerError::new(format!(
            "{} defines its own security, which --tls, --sasl and --without sasl cannot change",
            first.display()
        )));
    }

    limit_replication_factors(&mut setup, brokers.len());
    for warning in &setup.warnings {
        warn(warning);
    }

    description.name = Some(project.name);
    description.topics = setup.topics;
    rows.sort_by_key(|row| services.iter().position(|service| service.name == row.service));
    let summary =
        Summary { rows, ports, directory: project.directory, is_secured: saved.is_secured };

    // Without security, nobody could authenticate as these users.
    if !saved.is_secured {
        setup.users.clear();
    }
    let mut changes = Vec::from(cluster::Service::OPTIONAL.map(OptionChange::Without));
    changes.extend(services_changes);
    changes.push(OptionChange::Compose(Some(saved)));
    let environment = Environment::of_compose_file(first, changes, &setup.users)
        .map_err(|error| ContainerError::new(error.to_string()))?;
    Ok((description, environment, summary))
}

/// Returns the host of the last `--expose`, or else the one that the project was started with.
fn exposed_host(flags: &Flags<'_>, project_name: &str) -> Option<String> {
    for change in flags.changes.iter().rev() {
        match change {
            OptionChange::Expose(host) => return host.clone(),
            OptionChange::ExposeOn(host, _) => return Some(host.clone()),
            _ => {}
        }
    }
    (flags.saved_expose)(project_name)
}

fn changes_security(change: &OptionChange) -> bool {
    matches!(change, OptionChange::Tls(true) | OptionChange::Sasl(_))
}

/// Lowers each replication factor that exceeds the number of brokers, with a warning.
fn limit_replication_factors(setup: &mut Setup, brokers_count: usize) {
    let nodes_count = i16::try_from(brokers_count).unwrap_or(i16::MAX);
    for topic in setup.topics.iter_mut().filter(|topic| topic.replicas > Some(nodes_count)) {
        setup.warnings.insert(format!(
            "topic '{}' gets replication factor {nodes_count}, the number of brokers",
            topic.name
        ));
        topic.replicas = Some(nodes_count);
    }
}

/// A Redpanda broker, and its schema registry or HTTP proxy.
type ServiceServer<'s> = (&'s Service, BuiltinServer);

impl Translation<'_> {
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
        // Applications may share a broker's `env_file`, so variables count only if no image is
        // known.
        if active.iter().all(|each| each.role != Role::Broker) {
            for each in &mut active {
                if each.role == Role::Other && role::has_broker_variables(each.service) {
                    each.role = Role::Broker;
                }
            }
        }
        active
    }

    /// Collects the topics, users and configs that the services set up, and adds a row for each
    /// init container.
    fn read_scripts(&mut self, active: &[Active]) -> Result<(), ContainerError> {
        for each in active.iter().filter(|each| each.role == Role::Broker) {
            self.require(each.service)?;
            self.setup.add_variables(each.service);
            self.setup.add_script(each.service, &each.script, true);
        }
        for each in active.iter().filter(|each| {
            !matches!(each.role, Role::Broker | Role::Registry | Role::Ui | Role::RestProxy)
        }) {
            let contribution =
                self.setup.add_script(each.service, &each.script, each.role == Role::Tool);
            if let Some((action, detail)) = describe_init(&contribution) {
                self.require(each.service)?;
                self.add_row(each.service, action, None, detail);
            }
        }
        let scripts: Vec<&Script> = active.iter().map(|each| &each.script).collect();
        for each in active.iter().filter(|each| matches!(each.role, Role::Broker | Role::Tool)) {
            self.setup.warn_unapplied(each.service, &scripts);
        }
        Ok(())
    }

    /// Reads the brokers. Also returns Redpanda's registries and HTTP proxies.
    fn read_brokers<'s>(
        &mut self,
        active: &[Active<'s>],
    ) -> Result<(Vec<Broker>, Vec<ServiceServer<'s>>), ContainerError> {
        let mut brokers = Vec::new();
        let mut servers = Vec::new();
        let mut ignored = BTreeSet::<String>::new();
        // The Redpanda broker that has no seeds, and therefore founds the cluster.
        let mut founder: Option<&Service> = None;
        for &Active { service, ref script, .. } in
            active.iter().filter(|each| each.role == Role::Broker)
        {
            let mut translated = None;
            if role::is_redpanda(service) {
                let redpanda = redpanda::read(service, script, &mut self.setup)?;
                if !redpanda.has_seeds {
                    if let Some(other) = founder {
                        return Err(second_founder(service, other));
                    }
                    founder = Some(service);
                }
                servers.extend(redpanda.servers.into_iter().map(|server| (service, server)));
                ignored.extend(redpanda.ignored);
                translated = Some(redpanda.service);
            }

            let broker =
                Broker::read(translated.as_ref().unwrap_or(service), script, &mut self.setup)?;
            let Some(broker) = broker else {
                self.add_row(
                    service,
                    "skipped",
                    None,
                    "a dedicated controller; klog's brokers are also the controllers",
                );
                continue;
            };
            if let Some(count) = service.replicas.filter(|count| *count > 1) {
                self.setup.warnings.insert(format!(
                    "service '{}' has {count} replicas, but klog starts one node for it",
                    service.name
                ));
            }
            ignored.extend(
                broker.ignored.iter().filter(|name| !name.starts_with("zookeeper.")).cloned(),
            );
            brokers.push(broker);
        }

        if !ignored.is_empty() {
            self.setup.warnings.insert(format!(
                "these configs have no effect in klog: {}",
                Vec::from_iter(ignored).join(", ")
            ));
        }
        Ok((brokers, servers))
    }

    /// Adds a row for each remaining service, and names those that would not find the brokers.
    fn add_skipped(&mut self, active: &[Active], brokers: &[Broker]) {
        let servers: Vec<&Service> = brokers.iter().map(|broker| &broker.service).collect();
        let mut clients = Vec::new();
        for &Active { service, role, .. } in active {
            if self.rows.iter().any(|row| row.service == service.name) {
                continue;
            }
            let kind = if service.image_name().contains("connect") {
                "Kafka Connect"
            } else {
                "this image"
            };
            let detail = match (role, role::reference_to(service, &servers)) {
                (Role::ZooKeeper, _) => "klog needs no ZooKeeper".to_owned(),
                (Role::Tool, _) => {
                    "it has a broker's image, but klog recognizes no broker and no topics in its \
                     command"
                        .to_owned()
                }
                (_, None) => format!("klog does not replace {kind}"),
                (_, Some(reference)) => {
                    clients.push(service.name.as_str());
                    format!("klog does not replace {kind}; {reference}")
                }
            };
            self.add_row(service, "skipped", None, detail);
        }

        if !clients.is_empty() && self.expose.is_none() {
            self.setup.warnings.insert(format!(
                "containers cannot reach klog by a broker's service name: {}. Add --expose HOST \
                 and give them the printed addresses",
                clients.join(", ")
            ));
        }
    }
}

/// Returns the error for a Redpanda broker that has no seeds although `founder` has none either.
fn second_founder(service: &Service, founder: &Service) -> ContainerError {
    let reason =
        format!("it has no --seeds, so it forms another cluster than service '{}'", founder.name);
    service.error_at(&service.command_location, &reason).hint(nodes::SEVERAL_CLUSTERS)
}

/// Returns the action and detail of an init container's row, or `None` for another service.
fn describe_init(
    Contribution { topics, users, is_incomplete }: &Contribution,
) -> Option<(&'static str, String)> {
    let list = |kind: &str, names: &BTreeSet<String>| match names.len() {
        0 => None,
        1..=NAMES_SHOWN_MAX => {
            Some(format!("{kind} {}", Vec::from_iter(names.iter().cloned()).join(", ")))
        }
        count => Some(format!("{count} {kind}")),
    };
    let created: Vec<String> =
        list("topics", topics).into_iter().chain(list("users", users)).collect();
    if created.is_empty() {
        return is_incomplete.then(|| ("skipped", "klog cannot apply its script".to_owned()));
    }
    let skipped = if *is_incomplete { ", and skips part of its script" } else { "" };
    Some(("replaced", format!("klog creates {}{skipped}", created.join(" and "))))
}

fn no_broker(location: &str, services: &[Service], active: &[Active]) -> ContainerError {
    let error = error_at(location, "no service runs a Kafka broker");
    let is_broker =
        |service: &Service| role::role_of(service, &role::script_of(service)) == Role::Broker;
    for service in services {
        if let Some(reason) = &service.inactive
            && is_broker(service)
        {
            return error.hint(format!("service '{}' is skipped: {reason}", service.name));
        }
    }

    // A variable without a value may hide the image.
    let hidden = active
        .iter()
        .filter(|each| each.service.image.contains('$'))
        .find_map(|each| each.service.error.clone());
    hidden.unwrap_or_else(|| {
        error.hint(
            "klog knows the broker images of Apache, Confluent, Bitnami, wurstmeister and Redpanda",
        )
    })
}
