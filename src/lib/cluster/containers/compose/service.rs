//! The attributes of a service that matter to klog, merged from its definitions and interpolated.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use indexmap::IndexMap;

use super::env_file::{EnvFiles, Format};
use super::location::error_at;
use super::variables::Variables;
use super::yaml::{Merge, Node, Value};
use crate::cluster::containers::ContainerError;
use crate::cluster::containers::image::mounts::{Mount, Mounts};
use crate::config::Settings;

/// A service. Reading one never fails, because a mistake in a service that klog skips does not
/// matter.
#[derive(Clone, Default)]
pub struct Service {
    pub name: String,
    pub location: String,
    /// The image without its tag, in lower case.
    pub image: String,
    /// Why Compose would not start the service.
    pub inactive: Option<String>,
    pub replicas: Option<usize>,
    pub entrypoint: Vec<String>,
    pub command: Vec<String>,
    pub command_location: String,
    /// The commands of `post_start`.
    pub hooks: Vec<Vec<String>>,
    pub health_check: Vec<String>,
    pub environment: Settings,
    /// The location of each variable.
    pub variable_locations: Settings,
    pub ports: Vec<PortMapping>,
    pub has_host_network: bool,
    pub mounts: Mounts,
    pub working_dir: PathBuf,
    /// The names under which other containers reach it.
    pub host_names: Vec<String>,
    pub depends_on: Vec<String>,
    /// The first mistake in the definition.
    pub error: Option<ContainerError>,
    /// The referenced variables that have neither a value nor a default.
    pub unset: Vec<String>,
}

/// An entry of `ports`.
#[derive(Clone)]
pub struct PortMapping {
    pub container: RangeInclusive<u16>,
    /// The host port of the first container port, or 0 for any free port.
    pub host: u16,
    pub location: String,
}

/// A port on the host, or 0 for any free port, and the location that publishes it.
#[derive(Clone, Default)]
pub struct PublishedPort {
    pub number: u16,
    pub location: String,
}

impl Service {
    /// `layers` are the service's definitions and `documents` the project's files, both in rising
    /// precedence. `variables` are those of the top-level project.
    pub fn read(
        name: &str,
        layers: &[Node],
        documents: &[Node],
        variables: &Variables,
        active_profiles: &[&str],
    ) -> Service {
        let location = layers
            .iter()
            .rfind(|layer| layer.get("image").is_some())
            .or(layers.last())
            .map(Node::location)
            .unwrap_or_default();
        let mut service = Service {
            name: name.to_owned(),
            location,
            host_names: vec![name.to_owned()],
            ..Service::default()
        };

        let image = service.optional_text(last_value(layers, "image")).to_ascii_lowercase();
        service.image = without_tag(&image).to_owned();
        service.read_commands(layers);
        service.working_dir = service.optional_text(last_value(layers, "working_dir")).into();
        service.has_host_network =
            service.optional_text(last_value(layers, "network_mode")) == "host";
        service.read_activation(layers, active_profiles);

        for node in values(layers, "environment") {
            service.add_environment(node);
        }
        service.add_env_files(&list_items(layers, "env_file"), variables);
        for entry in list_items(layers, "ports") {
            service.add_port(entry);
        }
        for entry in list_items(layers, "volumes") {
            service.add_volume(entry);
        }
        for (kind, directory) in [("secrets", "/run/secrets"), ("configs", "/")] {
            for entry in list_items(layers, kind) {
                service.add_file(entry, &values(documents, kind), directory);
            }
        }

        service.read_host_names(layers);
        for entry in list_items(layers, "depends_on") {
            service.depends_on.extend(entry.entries().iter().map(|(name, _)| name.clone()));
            if let Value::Text(name) = &entry.value {
                service.depends_on.push(name.clone());
            }
        }
        service
    }

    /// The last part of the image's name, such as `cp-kafka`.
    pub fn image_name(&self) -> &str {
        self.image.rsplit('/').next().unwrap_or_default()
    }

    pub fn variable(&self, name: &str) -> Option<&str> {
        self.environment.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// Returns the host port that leads to a port of the container. The last mapping wins.
    pub fn host_port(&self, container: u16) -> Option<PublishedPort> {
        if self.has_host_network {
            return Some(PublishedPort { number: container, location: self.location.clone() });
        }
        let mapping = self.ports.iter().rfind(|mapping| mapping.container.contains(&container))?;
        let number = if mapping.host == 0 {
            0
        } else {
            mapping.host.checked_add(container - mapping.container.start())?
        };
        Some(PublishedPort { number, location: mapping.location.clone() })
    }

    /// Returns this port of the host, if the service publishes it.
    pub fn published(&self, number: u16) -> Option<PublishedPort> {
        let has_port = |mapping: &&PortMapping| {
            mapping.host != 0
                && number
                    .checked_sub(mapping.host)
                    .is_some_and(|offset| usize::from(offset) < mapping.container.len())
        };
        self.ports
            .iter()
            .rfind(has_port)
            .map(|mapping| PublishedPort { number, location: mapping.location.clone() })
    }

    /// Adds the service and a line to an error: that of the variable which the message is about, or
    /// else that of the service.
    pub fn blame(&self, error: ContainerError) -> ContainerError {
        let message = error.message.to_ascii_uppercase().replace(['.', '-'], "_");
        let rank = |name: &str| {
            let key = name.trim_start_matches("KAFKA_").trim_start_matches("CFG_");
            // Prefer the first full name in the message, and otherwise the longest config key.
            let by_name =
                error.message.find(name).map(|position| (usize::MAX - position, name.len()));
            by_name.or_else(|| {
                (key.len() < name.len() && key.len() > 4 && message.contains(key))
                    .then_some((0, key.len()))
            })
        };
        let variable = self
            .variable_locations
            .iter()
            .filter_map(|(name, location)| Some((rank(name)?, location)))
            .max();
        ContainerError {
            hint: error.hint.clone(),
            ..self
                .error_at(variable.map_or(&self.location, |(_, location)| location), &error.message)
        }
    }

    pub fn error_at(&self, location: &str, reason: &str) -> ContainerError {
        error_at(location, &format!("service '{}': {reason}", self.name))
    }

    /// Reads the entrypoint, the command, the hooks and the health check.
    fn read_commands(&mut self, layers: &[Node]) {
        let entrypoint = last_value(layers, "entrypoint");
        let command = last_value(layers, "command");
        if let Some(node) = entrypoint {
            self.entrypoint = self.arguments(node);
        }
        if let Some(node) = command {
            self.command = self.arguments(node);
        }
        self.command_location = match command.or(entrypoint) {
            Some(node) => node.location(),
            None => self.location.clone(),
        };
        for hook in list_items(layers, "post_start") {
            if let Some(command) = hook.get("command") {
                let arguments = self.arguments(command);
                self.hooks.push(arguments);
            }
        }
        if let Some(test) = last_field(layers, "healthcheck", "test") {
            self.health_check = self.health_check_arguments(test);
        }
    }

    /// Reads the replicas and profiles, which decide whether Compose would start the service.
    fn read_activation(&mut self, layers: &[Node], active_profiles: &[&str]) {
        let replicas = last_field(layers, "deploy", "replicas").or(last_value(layers, "scale"));
        self.replicas = self.optional_text(replicas).parse().ok();

        let profiles = self.texts(list_items(layers, "profiles"));
        let has_active_profile = active_profiles
            .iter()
            .any(|active| *active == "*" || profiles.iter().any(|own| own == active));
        if !profiles.is_empty() && !has_active_profile {
            self.inactive =
                Some(format!("COMPOSE_PROFILES does not include {}", profiles.join(" or ")));
        } else if self.replicas == Some(0) {
            self.inactive = Some("it has 0 replicas".to_owned());
        }
    }

    /// Reads the network aliases, the host name and the container name.
    fn read_host_names(&mut self, layers: &[Node]) {
        let aliases = values(layers, "networks")
            .into_iter()
            .flat_map(Node::entries)
            .filter_map(|(_, network)| network.get("aliases"));
        let nodes = aliases
            .flat_map(Node::items)
            .chain(last_value(layers, "hostname"))
            .chain(last_value(layers, "container_name"));
        for node in nodes {
            let name = self.text(node);
            self.host_names.push(name);
        }
    }

    fn fail(&mut self, node: &Node, reason: &str) {
        if self.error.is_none() {
            self.error = Some(self.error_at(&node.location(), reason));
        }
    }

    /// If the interpolation fails, returns the text as written, which may still identify an image.
    fn interpolate(&mut self, text: &str, node: &Node) -> String {
        match node.source.variables.interpolate(text, &mut self.unset) {
            Ok(text) => text,
            Err(reason) => {
                self.fail(node, &reason);
                text.to_owned()
            }
        }
    }

    fn text(&mut self, node: &Node) -> String {
        match &node.value {
            Value::Text(text) => return self.interpolate(text, node),
            Value::Null => {}
            Value::List(_) | Value::Map(_) => {
                self.fail(node, "expected a string; put the value in quotes")
            }
        }
        String::new()
    }

    fn optional_text(&mut self, node: Option<&Node>) -> String {
        match node {
            Some(node) => self.text(node),
            None => String::new(),
        }
    }

    fn texts<'n>(&mut self, nodes: impl IntoIterator<Item = &'n Node>) -> Vec<String> {
        let mut texts = Vec::new();
        for node in nodes {
            texts.push(self.text(node));
        }
        texts
    }

    /// Compose splits a string like a shell, but stops at the first operator.
    fn arguments(&mut self, node: &Node) -> Vec<String> {
        if !matches!(node.value, Value::Text(_)) {
            return self.texts(node.items());
        }
        let Some(words) = shlex::split(&self.text(node)) else {
            self.fail(node, "a quote in the command is not closed");
            return Vec::new();
        };
        words
            .into_iter()
            .take_while(|word| !["&&", "||", ";", "|", "&"].contains(&word.as_str()))
            .collect()
    }

    fn health_check_arguments(&mut self, test: &Node) -> Vec<String> {
        let words = self.texts(test.items());
        let script = match words.split_first() {
            Some((kind, arguments)) if kind == "CMD" => return arguments.to_vec(),
            Some((kind, script)) if kind == "CMD-SHELL" => script,
            Some(_) | None => &words,
        };
        vec!["sh".to_owned(), "-c".to_owned(), script.join(" ")]
    }

    fn set_variable(&mut self, name: String, value: Option<String>, location: String) {
        match value {
            Some(value) => self.environment.insert(name.clone(), value),
            None => self.environment.remove(&name),
        };
        self.variable_locations.insert(name, location);
    }

    /// Adds the variables that `environment` does not name. Even in an included project, the files
    /// refer to the `variables` of the top-level one.
    fn add_env_files(&mut self, entries: &[&Node], variables: &Variables) {
        // A repeated path keeps its first position, and takes its last attributes.
        let mut unique = IndexMap::new();
        for &entry in entries {
            let path = self.text(entry.get("path").unwrap_or(entry));
            unique.insert((&entry.source.directory, path), entry);
        }

        let environment = self.environment.clone();
        let mut files = EnvFiles::new(variables, &environment);
        for ((_, path), entry) in unique {
            let path = host_path(entry, &path);
            let required = self.optional_text(entry.get("required")).to_ascii_lowercase();
            if ["false", "no", "n", "off"].contains(&required.as_str()) && !path.exists() {
                continue;
            }
            let read = match self.optional_text(entry.get("format")).as_str() {
                "" => files.read(&path, Format::Dotenv),
                "raw" => files.read(&path, Format::Raw),
                _ => Err(ContainerError::new("the only 'format' of an env_file is 'raw'")),
            };
            if let Err(error) = read {
                self.fail(entry, &error.message);
            }
        }
        for (name, location) in files.locations {
            if !self.variable_locations.contains_key(&name) {
                let value = files.values.remove(&name);
                self.set_variable(name, value, location);
            }
        }
    }

    fn add_environment(&mut self, environment: &Node) {
        // A name without a value takes that of the project's variable.
        let inherited = |name: &str| environment.source.variables.get(name).map(str::to_owned);
        match &environment.value {
            Value::Null => {}
            Value::Text(_) => {
                self.fail(environment, "'environment' must be a mapping, or a list of NAME=VALUE")
            }
            Value::Map(entries) => {
                for (name, node) in entries.iter() {
                    if node.merge == Merge::Reset {
                        self.environment.remove(name);
                        self.variable_locations.remove(name);
                        continue;
                    }
                    let value = if matches!(node.value, Value::Null) {
                        inherited(name)
                    } else {
                        Some(self.text(node))
                    };
                    self.set_variable(name.clone(), value, node.location());
                }
            }
            Value::List(items) => {
                for node in items.iter() {
                    let text = self.text(node);
                    let (name, value) =
                        text.split_once('=').map_or((&*text, inherited(&text)), |(name, value)| {
                            (name, Some(value.into()))
                        });
                    self.set_variable(name.trim().to_owned(), value, node.location());
                }
            }
        }
    }

    /// The host's address is ignored, because klog binds only loopback.
    fn add_port(&mut self, entry: &Node) {
        let text = match entry.value {
            Value::Map(_) => {
                let [host, container, protocol] = ["published", "target", "protocol"]
                    .map(|key| self.optional_text(entry.get(key)));
                format!("{host}:{container}/{protocol}")
            }
            Value::Null | Value::Text(_) | Value::List(_) => self.text(entry),
        };
        let (ports, protocol) = text.split_once('/').unwrap_or((&text, ""));
        let mut parts = ports.rsplit(':').map(str::trim);
        let range = |text: &str| -> Option<RangeInclusive<u16>> {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            Some(first.parse::<u16>().ok()?..=last.parse().ok()?).filter(|range| !range.is_empty())
        };
        if protocol.eq_ignore_ascii_case("udp") {
            return;
        }

        let container = parts.next().and_then(range);
        let host = range(parts.next().filter(|host| !host.is_empty()).unwrap_or("0"));
        match (container, host) {
            (Some(container), Some(host)) => self.ports.push(PortMapping {
                container,
                host: *host.start(),
                location: entry.location(),
            }),
            _ => self
                .fail(entry, &format!("invalid port '{ports}': expected HOST_PORT:CONTAINER_PORT")),
        }
    }

    fn add_volume(&mut self, entry: &Node) {
        let (source, target, is_bind) = if matches!(entry.value, Value::Map(_)) {
            let [source, target, kind] =
                ["source", "target", "type"].map(|key| self.optional_text(entry.get(key)));
            (source, target, kind == "bind")
        } else {
            let text = self.text(entry);
            let (source, rest) = text.split_once(':').unwrap_or(("", &text));
            (
                source.to_owned(),
                rest.split(':').next().unwrap_or_default().to_owned(),
                source.starts_with(['.', '/', '~']),
            )
        };
        let mount = if is_bind { Mount::Bind(host_path(entry, &source)) } else { Mount::Opaque };
        self.mounts.0.push((target.into(), mount));
    }

    /// Mounts a secret or config, whose top-level definition has a file, the content, or a variable
    /// that holds it.
    fn add_file(&mut self, entry: &Node, definitions: &[&Node], directory: &str) {
        let name = self.text(entry.get("source").unwrap_or(entry));
        let target = match entry.get("target") {
            Some(target) => self.text(target),
            None => name.clone(),
        };
        let target = Path::new(directory).join(target);

        let attribute =
            |key: &str| definitions.iter().rev().find_map(|all| all.get(&name)?.get(key));
        let mount = if let Some(file) = attribute("file") {
            Mount::Bind(host_path(file, &self.text(file)))
        } else if let Some(content) = attribute("content") {
            Mount::Inline(self.text(content).into())
        } else if let Some(variable) = attribute("environment") {
            variable
                .source
                .variables
                .get(&self.text(variable))
                .map_or(Mount::Opaque, |value| Mount::Inline(value.into()))
        } else {
            Mount::Opaque
        };
        self.mounts.0.push((target, mount));
    }
}

/// Returns the values of `key` that `!override` and `!reset` leave in effect.
fn values<'a>(layers: &'a [Node], key: &str) -> Vec<&'a Node> {
    let mut values = Vec::new();
    for node in layers.iter().filter_map(|layer| layer.get(key)) {
        if node.merge != Merge::Extend {
            values.clear();
        }
        if node.merge != Merge::Reset {
            values.push(node);
        }
    }
    values
}

/// Returns the value of `key` with the highest precedence.
fn last_value<'a>(layers: &'a [Node], key: &str) -> Option<&'a Node> {
    values(layers, key).pop()
}

/// Returns the value of `field` in the mapping `key` with the highest precedence.
fn last_field<'a>(layers: &'a [Node], key: &str, field: &str) -> Option<&'a Node> {
    values(layers, key).into_iter().rev().find_map(|mapping| mapping.get(field))
}

/// Returns the items of the list `key`, merged from all layers.
fn list_items<'a>(layers: &'a [Node], key: &str) -> Vec<&'a Node> {
    values(layers, key).into_iter().flat_map(Node::items).collect()
}

/// Removes an image's tag and digest. A colon before the last slash belongs to a registry's port.
fn without_tag(image: &str) -> &str {
    let name_start = image.rfind('/').map_or(0, |slash| slash + 1);
    match image[name_start..].find([':', '@']) {
        Some(name_len) => &image[..name_start + name_len],
        None => image,
    }
}

fn host_path(node: &Node, path: &str) -> PathBuf {
    match path.strip_prefix("~/").zip(node.source.variables.get("HOME")) {
        Some((rest, home)) => Path::new(home).join(rest),
        None => node.source.directory.join(path.trim_start_matches("./")),
    }
}
