//! Reads a broker service: its id, its configs, and the security of its listeners.

use std::path::Path;

use super::listeners::{Listener, client_listeners, never_served};
use super::role::arguments_of;
use super::script::{Script, UNKNOWN};
use super::service::Service;
use super::setup::{Arguments, Setup};
use crate::broker::config::protocol_map::protocol_of;
use crate::client::LoginMechanism;
use crate::cluster::containers::ContainerError;
use crate::cluster::containers::image::container::Container;
use crate::config::{self, Key, Settings, items_of};
use crate::types::BrokerId;

const MECHANISMS: &str = "sasl.enabled.mechanisms";
const PLAIN_USERS: &str = "plain.sasl.jaas.config";
const AUTHORIZER: &str = "authorizer.class.name";
/// Prefixes of the configs that the launcher replaces, or that become part of a listener.
const REPLACED_PREFIXES: &str = "node.id broker.id process.roles controller.listener. \
     controller.quorum.voters controller.quorum.bootstrap. log.dir listener advertised. host.name \
     port inter.broker. security.inter.broker. sasl.enabled. sasl.mechanism. sasl.oauthbearer. \
     ssl.";
/// The listeners that confluent-local defines, whose protocols a file need not repeat.
const CONFLUENT_LOCAL_PROTOCOLS: &str =
    "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT";

pub struct Broker {
    pub service: Service,
    pub id: Option<BrokerId>,
    pub listeners: Vec<Listener>,
    /// All configs that klog implements.
    settings: Settings,
    /// The names of the others.
    pub ignored: Vec<String>,
}

impl Broker {
    /// Returns `None` for a dedicated controller.
    pub fn read(
        service: &Service,
        script: &Script,
        setup: &mut Setup,
    ) -> Result<Option<Broker>, ContainerError> {
        let mut container = read_container(service, script, setup)?;
        let settings = &mut container.settings;
        if items_of(settings, "process.roles").eq(["controller"]) {
            return Ok(None);
        }
        settings
            .entry("controller.listener.names".to_owned())
            .or_insert_with(|| "CONTROLLER".to_owned());
        if service.image_name() == "confluent-local" {
            settings
                .entry("listener.security.protocol.map".to_owned())
                .or_insert_with(|| CONFLUENT_LOCAL_PROTOCOLS.to_owned());
        }
        let listeners = client_listeners(service, settings)
            .map_err(|reason| service.blame(ContainerError::new(reason)))?;
        let names: Vec<&str> = listeners.iter().map(|listener| listener.name.as_str()).collect();
        let (settings, ignored) = container
            .finish(&names, &never_served(&listeners))
            .map_err(|error| service.blame(error))?;
        check_authorizer(service, &settings)?;

        add_scram_users(&settings, setup);
        let id = settings
            .get("node.id")
            .or(settings.get("broker.id"))
            .and_then(|id| id.parse().ok())
            .and_then(BrokerId::new);
        Ok(Some(Broker { service: service.clone(), id, listeners, settings, ignored }))
    }

    pub fn has_authorizer(&self) -> bool {
        self.settings.get(AUTHORIZER).is_some_and(|class| !class.is_empty())
    }

    /// Whether the file secures the traffic between brokers.
    pub fn has_inter_broker_security(&self) -> bool {
        let by_name = items_of(&self.settings, "inter.broker.listener.name")
            .map(|name| protocol_of(&self.settings, name));
        by_name
            .chain(items_of(&self.settings, "security.inter.broker.protocol"))
            .any(|protocol| !protocol.eq_ignore_ascii_case("PLAINTEXT"))
    }

    /// Values that are equal on all brokers of one cluster, if they are set.
    pub fn cluster_identity(&self) -> [String; 2] {
        let mut voters: Vec<&str> = items_of(&self.settings, "controller.quorum.voters")
            .filter_map(|voter| voter.split('@').next())
            .collect();
        voters.sort_unstable();
        [self.settings.get("cluster.id").cloned().unwrap_or_default(), voters.join(",")]
    }

    /// The configs that a node takes over unchanged.
    pub fn node_configs(&self) -> Settings {
        let mut configs = self.settings.clone();
        let is_replaced =
            |name: &str| REPLACED_PREFIXES.split(' ').any(|prefix| name.starts_with(prefix));
        configs.retain(|name, _| {
            !is_replaced(name) && !config::start_key(name).is_some_and(Key::is_sensitive)
        });
        configs
    }

    /// Returns the TLS and SASL configs in effect on a listener, with the host's paths.
    pub fn security_of(
        &self,
        listener: &Listener,
        setup: &mut Setup,
    ) -> Result<Settings, ContainerError> {
        let prefix = format!("listener.name.{}.", listener.name.to_ascii_lowercase());
        let mut configs = self.settings.clone();
        configs.extend(self.settings.iter().filter_map(|(name, value)| {
            Some((name.strip_prefix(&prefix)?.to_owned(), value.clone()))
        }));
        let has_tls = listener.protocol.ends_with("SSL");
        let has_sasl = listener.protocol.starts_with("SASL");
        configs.retain(|name, _| {
            has_tls && name.starts_with("ssl.")
                || has_sasl && [MECHANISMS, PLAIN_USERS].contains(&name.as_str())
        });

        let fail = |reason: String| self.service.blame(ContainerError::new(reason));
        for (name, path) in configs
            .iter_mut()
            .filter(|(name, path)| name.ends_with(".location") && !path.is_empty())
        {
            let on_host =
                self.service.mounts.resolve(Path::new(path)).and_then(|path| path.canonicalize());
            *path = on_host
                .map_err(|error| fail(format!("cannot read {path} ({name}): {error}")))?
                .display()
                .to_string();
        }

        // OAUTHBEARER would fetch keys from an address in the file.
        let is_supported = |name: &&str| {
            matches!(LoginMechanism::of_name(name), Some(LoginMechanism::Password(_)))
        };
        if let Some(name) = items_of(&configs, MECHANISMS).find(|name| !is_supported(name)) {
            return Err(fail(format!(
                "klog cannot apply {name} ({MECHANISMS}) from a compose file; it supports PLAIN \
                 and SCRAM"
            )));
        }
        if has_sasl && !configs.contains_key(PLAIN_USERS) && setup.users.is_empty() {
            setup.warnings.insert(format!(
                "the project defines no users for listener {}; add one with 'klog user create'",
                listener.name
            ));
        }
        Ok(configs)
    }
}

/// Merges the broker's properties file, its variables and the `--override` flags of its command.
fn read_container(
    service: &Service,
    script: &Script,
    setup: &mut Setup,
) -> Result<Container, ContainerError> {
    let arguments = arguments_of(script, "kafka-server-start")
        .unwrap_or_default()
        .iter()
        .map(|word| word.replace(UNKNOWN, "unknown"));
    let words: Vec<String> = arguments.filter(|word| word != "-daemon").collect();
    let arguments = Arguments::parse(&words.iter().map(String::as_str).collect::<Vec<_>>());
    // klog cannot read a file that exists only in the image.
    let file = arguments.operands.first().map(|path| service.working_dir.join(path));
    let file = file.filter(|path| service.mounts.covers(path));
    let variables = variables(service, script, setup);
    Container::read(&variables, &service.mounts, file.as_deref(), &arguments.all("override"))
        .map_err(|error| service.blame(error))
}

/// Fails if the broker has an authorizer other than Kafka's own.
fn check_authorizer(service: &Service, settings: &Settings) -> Result<(), ContainerError> {
    let Some(class) = settings.get(AUTHORIZER) else { return Ok(()) };
    let names = ["StandardAuthorizer", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"];
    let is_builtin = names.contains(&class.as_str())
        || class.starts_with("kafka.security.") && class.ends_with("AclAuthorizer");
    if class.is_empty() || is_builtin {
        return Ok(());
    }
    Err(service.blame(ContainerError::new(format!(
        "klog cannot load {class} ({AUTHORIZER}); it has only Kafka's authorizer"
    ))))
}

/// Adds the `NAME=PASSWORD` pairs of `sasl.scram.initial.users` to the set-up.
fn add_scram_users(settings: &Settings, setup: &mut Setup) {
    let Some(users) = settings.get("sasl.scram.initial.users") else { return };
    for (name, password) in users.split_whitespace().filter_map(|user| user.split_once('=')) {
        setup.users.insert(name.to_owned(), password.to_owned());
    }
}

/// Returns the variables that the broker's process would see, except those that hold commands or
/// topics.
fn variables(service: &Service, script: &Script, setup: &mut Setup) -> Settings {
    let mut variables = service.environment.clone();
    variables.extend(script.exports.clone());

    let mut kept = Settings::new();
    for (name, mut value) in variables {
        if name.ends_with("LISTENERS") {
            value = value.replace(UNKNOWN, "unknown");
        }
        let needs_command =
            name.starts_with("KAFKA_") && value.contains(UNKNOWN) || name.ends_with("_COMMAND");
        if needs_command && name != "HOSTNAME_COMMAND" && name != "PORT_COMMAND" {
            let location =
                service.variable_locations.get(&name).unwrap_or(&service.command_location);
            let reason = format!("{name} is ignored, because klog runs no commands");
            setup.warnings.insert(service.error_at(location, &reason).message);
        }
        if !needs_command && !name.starts_with("KAFKA_CREATE_TOPICS") {
            kept.insert(name, value);
        }
    }
    kept
}
