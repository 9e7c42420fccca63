//! Translates the flags and config files of a Redpanda broker into the variables of a Kafka image.

use std::path::Path;

use super::program_config::{is_off, is_one_of};
use super::role::redpanda_arguments;
use super::script::Script;
use super::service::{PublishedPort, Service};
use super::setup::{Arguments, Setup};
use super::yaml;
use crate::cluster;
use crate::cluster::containers::ContainerError;
use crate::config::{Settings, items};
use crate::types::HostPort;

/// Redpanda's properties and their variables, without `KAFKA_`.
const EQUIVALENTS: [(&str, &str); 12] = [
    ("node_id", "NODE_ID"),
    ("rack", "BROKER_RACK"),
    ("auto_create_topics_enabled", "AUTO_CREATE_TOPICS_ENABLE"),
    ("default_topic_partitions", "NUM_PARTITIONS"),
    ("default_topic_replications", "DEFAULT_REPLICATION_FACTOR"),
    ("kafka_batch_max_bytes", "MESSAGE_MAX_BYTES"),
    ("log_cleanup_policy", "LOG_CLEANUP_POLICY"),
    ("log_retention_ms", "LOG_RETENTION_MS"),
    ("delete_retention_ms", "LOG_RETENTION_MS"),
    ("log_segment_size", "LOG_SEGMENT_BYTES"),
    ("kafka_sasl_max_reauth_ms", "CONNECTIONS_MAX_REAUTH_MS"),
    ("sasl_mechanisms", "SASL_ENABLED_MECHANISMS"),
];
/// Prefixes of properties that are read separately, or that configure servers other than the
/// broker.
const OTHER_PREFIXES: &str = "kafka_api. advertised_ seed_servers superusers enable_sasl \
     kafka_enable_authorization admin rpc_server pandaproxy rpk. audit schema_registry_client \
     data_directory developer_mode";
/// The properties that protect the Kafka listeners, and that klog cannot apply.
const BROKER_SECURITY: [&str; 2] =
    ["kafka_api_tls.enabled", "sasl_mechanisms_overrides.sasl_mechanisms"];
/// Those that protect the built-in schema registry.
const REGISTRY_SECURITY: [&str; 3] = [
    "schema_registry.schema_registry_api.authentication_method",
    "schema_registry.schema_registry_api_tls.enabled",
    "schema_registry_enable_authorization",
];
/// Those that protect the built-in HTTP proxy.
const PROXY_SECURITY: [&str; 2] =
    ["pandaproxy.pandaproxy_api.authentication_method", "pandaproxy.pandaproxy_api_tls.enabled"];
const CONFIG_FILES: [&str; 2] = ["/etc/redpanda/.bootstrap.yaml", "/etc/redpanda/redpanda.yaml"];

/// The places that can list the addresses of a server, in falling precedence.
struct AddressSources {
    flag: &'static str,
    variable: &'static str,
    property: &'static str,
}

const KAFKA_API: AddressSources = AddressSources {
    flag: "kafka-addr",
    variable: "REDPANDA_KAFKA_ADDRESS",
    property: "kafka_api",
};
const ADVERTISED_KAFKA_API: AddressSources = AddressSources {
    flag: "advertise-kafka-addr",
    variable: "REDPANDA_ADVERTISE_KAFKA_ADDRESS",
    property: "advertised_kafka_api",
};
const REGISTRY_API: AddressSources = AddressSources {
    flag: "schema-registry-addr",
    variable: "REDPANDA_SCHEMA_REGISTRY_ADDRESS",
    property: "schema_registry.schema_registry_api",
};
const PROXY_API: AddressSources = AddressSources {
    flag: "pandaproxy-addr",
    variable: "REDPANDA_PANDAPROXY_ADDRESS",
    property: "pandaproxy.pandaproxy_api",
};

pub struct Redpanda {
    /// The service, with a Kafka image's variables.
    pub service: Service,
    /// The built-in schema registry and HTTP proxy, if they are published.
    pub servers: Vec<BuiltinServer>,
    /// Whether the broker joins others instead of founding a cluster.
    pub has_seeds: bool,
    /// The properties that have no effect.
    pub ignored: Vec<String>,
}

pub struct BuiltinServer {
    /// The service of klog that replaces it.
    pub kind: cluster::Service,
    pub port: PublishedPort,
    /// A security setting that klog cannot apply.
    pub security: Option<String>,
}

pub fn read(
    service: &Service,
    script: &Script,
    setup: &mut Setup,
) -> Result<Redpanda, ContainerError> {
    let arguments = Arguments::parse(&redpanda_arguments(script).unwrap_or_default());
    let properties = properties(service, &arguments, setup)?;

    let mut bound = addresses(service, &arguments, &properties, &KAFKA_API);
    let advertised = addresses(service, &arguments, &properties, &ADVERTISED_KAFKA_API);
    if bound.is_empty() {
        let name = advertised.first().map_or("PLAINTEXT", |(name, _)| name.as_str());
        bound.push((name.to_owned(), ":9092".to_owned()));
    }
    let protocols = protocols(service, &properties, &bound)?;
    if let Some(key) = enabled(&properties, &BROKER_SECURITY) {
        return Err(unsupported(service, &key));
    }

    let mut variables = Settings::new();
    set(&mut variables, "LISTENERS", &listener_list(&bound));
    set(&mut variables, "ADVERTISED_LISTENERS", &listener_list(&advertised));
    set(&mut variables, "LISTENER_SECURITY_PROTOCOL_MAP", &protocols.join(","));
    set_authorizer(&mut variables, &properties);
    let ignored = set_equivalents(&mut variables, &properties);
    if let Some(id) = arguments.last("node-id") {
        set(&mut variables, "NODE_ID", id);
    }
    translate_mechanisms(&mut variables, &protocols);

    let mut credential = service.variable("RP_BOOTSTRAP_USER").unwrap_or_default().split(':');
    if let (Some(name), Some(password)) = (credential.next(), credential.next()) {
        setup.users.insert(name.to_owned(), password.to_owned());
    }

    let mut servers = Vec::new();
    for (kind, sources, default_port, security) in [
        (cluster::Service::Registry, &REGISTRY_API, 8081, &REGISTRY_SECURITY[..]),
        (cluster::Service::Rest, &PROXY_API, 8082, &PROXY_SECURITY[..]),
    ] {
        let listeners = addresses(service, &arguments, &properties, sources);
        if let Some(port) = published_port(service, &listeners, default_port) {
            servers.push(BuiltinServer { kind, port, security: enabled(&properties, security) });
        }
    }

    let has_seeds = arguments.last("seeds").is_some()
        || properties.keys().any(|key| key.starts_with("seed_servers."));
    let variable_locations =
        variables.keys().map(|name| (name.clone(), service.command_location.clone())).collect();
    Ok(Redpanda {
        service: Service { environment: variables, variable_locations, ..service.clone() },
        servers,
        has_seeds,
        ignored,
    })
}

/// Returns the name and address of each listener of a server.
fn addresses(
    service: &Service,
    arguments: &Arguments<'_>,
    properties: &Settings,
    sources: &AddressSources,
) -> Vec<(String, String)> {
    let by_flag = arguments.all(sources.flag).join(",");
    if !by_flag.is_empty() {
        return items(&by_flag).map(listener).collect();
    }
    match service.variable(sources.variable) {
        Some(list) => items(list).map(listener).collect(),
        None => listeners_in(properties, sources.property),
    }
}

/// Formats listeners as `NAME://HOST:PORT,…`.
fn listener_list(listeners: &[(String, String)]) -> String {
    let listeners = listeners.iter().map(|(name, address)| format!("{name}://{address}"));
    listeners.collect::<Vec<_>>().join(",")
}

/// Sets the variable `KAFKA_{name}`.
fn set(variables: &mut Settings, name: &str, value: &str) {
    variables.insert(format!("KAFKA_{name}"), value.to_owned());
}

/// Sets the authorizer and the super users, if authorization is on. It defaults to `enable_sasl`.
fn set_authorizer(variables: &mut Settings, properties: &Settings) {
    let is_enabled = properties.get("kafka_enable_authorization").or(properties.get("enable_sasl"));
    if is_enabled.map(String::as_str) != Some("true") {
        return;
    }
    let users = items(properties.get("superusers").map_or("", String::as_str));
    set(variables, "AUTHORIZER_CLASS_NAME", "StandardAuthorizer");
    set(variables, "SUPER_USERS", &users.map(|user| format!("User:{user};")).collect::<String>());
}

/// Sets the variables in [`EQUIVALENTS`], and returns the properties that have no effect.
fn set_equivalents(variables: &mut Settings, properties: &Settings) -> Vec<String> {
    let mut ignored = Vec::new();
    for (key, value) in properties {
        match EQUIVALENTS.iter().find(|(own, _)| *own == key.as_str()) {
            Some((_, variable)) => set(variables, variable, value),
            None if OTHER_PREFIXES.split(' ').any(|prefix| key.starts_with(prefix)) => {}
            None if key.starts_with("schema_registry.") => {}
            None => ignored.push(key.clone()),
        }
    }
    ignored
}

/// Replaces Redpanda's default mechanism `SCRAM` with Kafka's two. Removes the mechanisms if no
/// listener uses SASL.
fn translate_mechanisms(variables: &mut Settings, protocols: &[String]) {
    let mechanisms =
        variables.remove("KAFKA_SASL_ENABLED_MECHANISMS").unwrap_or("SCRAM".to_owned());
    if protocols.iter().any(|protocol| protocol.ends_with(":SASL_PLAINTEXT")) {
        let mechanisms = mechanisms.replace("SCRAM", "SCRAM-SHA-256,SCRAM-SHA-512");
        set(variables, "SASL_ENABLED_MECHANISMS", &mechanisms);
    }
}

/// Returns `NAME:PROTOCOL` for each listener.
fn protocols(
    service: &Service,
    properties: &Settings,
    bound: &[(String, String)],
) -> Result<Vec<String>, ContainerError> {
    let get = |key: &str| properties.get(key).map(String::as_str);
    let mut protocols = Vec::new();
    for (index, (name, _)) in bound.iter().enumerate() {
        let default = if get("enable_sasl") == Some("true") { "sasl" } else { "none" };
        let method = get(&format!("kafka_api.{index}.authentication_method"))
            .or(get("kafka_api.authentication_method"))
            .unwrap_or(default);
        let protocol = match method {
            "none" => "PLAINTEXT",
            "sasl" => "SASL_PLAINTEXT",
            other => return Err(unsupported(service, &format!("authentication_method {other}"))),
        };
        protocols.push(format!("{name}:{protocol}"));
    }
    Ok(protocols)
}

/// Returns where the service publishes the server with these listeners.
fn published_port(
    service: &Service,
    listeners: &[(String, String)],
    default_port: u16,
) -> Option<PublishedPort> {
    let ports = listeners.iter().filter_map(|(_, address)| Some(HostPort::parse(address)?.port));
    ports
        .chain(listeners.is_empty().then_some(default_port))
        .filter_map(|port| service.host_port(port))
        .next_back()
}

/// Returns the first of these properties that is turned on.
fn enabled(properties: &Settings, names: &[&str]) -> Option<String> {
    properties
        .iter()
        .find(|(key, value)| is_one_of(key, names) && !is_off(value))
        .map(|(key, _)| key.clone())
}

fn unsupported(service: &Service, setting: &str) -> ContainerError {
    service.error_at(
        &service.command_location,
        &format!("klog cannot apply Redpanda's security setting {setting}"),
    )
}

/// Merges the mounted config files, `--set` and `rpk cluster config set`. Keys are dotted paths
/// without `redpanda.`.
fn properties(
    service: &Service,
    arguments: &Arguments<'_>,
    setup: &Setup,
) -> Result<Settings, ContainerError> {
    let mut entries = Vec::new();
    for path in CONFIG_FILES.into_iter().chain(arguments.last("config")) {
        if !service.mounts.may_exist(Path::new(path)) {
            continue;
        }
        let text = service.mounts.read_text(Path::new(path)).map_err(|error| error.to_string());
        let parsed = text.and_then(|text| yaml::parse_flat("", &text));
        entries.extend(parsed.map_err(|reason| {
            service.error_at(&service.location, &format!("cannot read {path}: {reason}"))
        })?);
    }

    let flags = arguments.all("set");
    let flags = flags
        .iter()
        .map(|flag| flag.trim_matches(['"', '\'']).split_once('=').unwrap_or((flag, "?")));
    for (key, value) in flags
        .chain(setup.redpanda_configs.iter().map(|(key, value)| (key.as_str(), value.as_str())))
    {
        let key = key.replace('[', ".").replace(']', "");
        let parsed = yaml::parse_flat(&key, value);
        entries.extend(parsed.map_err(|_| {
            service.error_at(&service.command_location, &format!("cannot read the value of {key}"))
        })?);
    }
    Ok(entries
        .into_iter()
        .map(|(key, value)| (key.trim_start_matches("redpanda.").to_owned(), value))
        .collect())
}

/// Parses `[NAME://]HOST[:PORT]`.
fn listener(text: &str) -> (String, String) {
    let (name, address) =
        text.trim_matches(['"', '\'']).split_once("://").unwrap_or(("PLAINTEXT", text));
    (
        name.to_ascii_uppercase(),
        if address.contains(':') { address.to_owned() } else { format!("{address}:9092") },
    )
}

/// Returns the listeners of a property that is a mapping with `name`, `address` and `port`, or a
/// list of them.
fn listeners_in(properties: &Settings, key: &str) -> Vec<(String, String)> {
    let ports = properties.iter().filter_map(|(own, port)| {
        Some((own.strip_suffix("port").filter(|own| own.starts_with(key))?, port))
    });
    let field = |prefix: &str, name: &str| properties.get(&format!("{prefix}{name}")).cloned();
    let listener = |(prefix, port): (&str, &String)| {
        let name =
            field(prefix, "name").map_or("PLAINTEXT".to_owned(), |name| name.to_ascii_uppercase());
        (name, format!("{}:{port}", field(prefix, "address").unwrap_or_default()))
    };
    ports.filter(|(prefix, _)| !prefix.contains("_tls")).map(listener).collect()
}
