//! Recognizes what a service is by its image and command. Its name says nothing: an application can
//! be called `schema-registry`.

use super::script::{self, Script, program_name};
use super::service::Service;
use super::setup::mentions_setup;
use crate::types::HostPort;

const BROKER_IMAGES: &str = "kafka kafka-native kafka-kraft bitnami-kafka cp-kafka cp-server \
     cp-enterprise-kafka confluent-local redpanda";
/// A name with a slash counts only with that owner.
const REGISTRY_IMAGES: &str = "cp-schema-registry confluentinc-cp-schema-registry \
     bitnami/schema-registry bitnamilegacy/schema-registry confluent/schema-registry";
const UI_IMAGES: &str = "kafka-ui kafdrop akhq kafkahq kowl redpandadata/console \
     vectorized/console conduktor-console conduktor-platform cp-enterprise-control-center \
     cp-enterprise-control-center-next-gen kafka-manager cmak kafka-topics-ui kouncil kpow \
     kpow-ce kafka-map kafka-console-ui kafka-magic kadeck";
const REST_PROXY_IMAGES: &str = "cp-kafka-rest confluentinc-cp-kafka-rest";
/// The ends of the paths that start an image's server.
const START_SCRIPTS: [&str; 5] =
    ["/docker/run", "/docker/launch", "/run.sh", "start-kafka.sh", "/docker-entrypoint.sh"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Broker,
    ZooKeeper,
    Registry,
    Ui,
    RestProxy,
    /// A broker's image that runs something else, such as an init script.
    Tool,
    Other,
}

/// Reads the service's command, hooks and health check.
pub fn script_of(service: &Service) -> Script {
    let mut main = [service.entrypoint.as_slice(), service.command.as_slice()].concat();
    // The entry point of Redpanda's image splits its arguments again and passes them to rpk.
    let is_for_rpk = |first: &String| {
        !["sh", "bash", "sleep", "tail"]
            .contains(&program_name(first.split(' ').next().unwrap_or_default()))
    };
    if is_redpanda(service) && service.entrypoint.is_empty() && main.first().is_some_and(is_for_rpk)
    {
        let words = main
            .iter()
            .flat_map(|argument| argument.split_whitespace())
            .skip_while(|word| program_name(word) == "rpk");
        main = std::iter::once("rpk").chain(words).map(str::to_owned).collect();
    }

    let mut command_lines = vec![main];
    command_lines.extend_from_slice(&service.hooks);
    // Some projects create their topics in the health check, so that applications wait for them.
    if mentions_setup(&service.health_check.join(" ")) {
        command_lines.push(service.health_check.clone());
    }
    script::read(service, &command_lines)
}

pub fn role_of(service: &Service, script: &Script) -> Role {
    let is_among = |images: &str| {
        images.split(' ').any(|image| format!("/{}", service.image).ends_with(&format!("/{image}")))
    };
    let calls = |program: &str| arguments_of(script, program).is_some();
    // A mounted script of such a name is the project's own.
    let is_start_script = |word: &String| {
        START_SCRIPTS.iter().any(|end| word.ends_with(end))
            && !service.mounts.covers(&service.working_dir.join(word))
    };
    let runs_server = service.entrypoint.is_empty() && service.command.is_empty()
        || script.commands.iter().flatten().any(is_start_script);

    if service.image_name().contains("zookeeper") && service.command.is_empty()
        || calls("zookeeper-server-start")
    {
        Role::ZooKeeper
    } else if is_among(BROKER_IMAGES) {
        let starts_broker = calls("kafka-server-start") || redpanda_arguments(script).is_some();
        // An init container may inherit a broker's variables through an anchor, but it cannot
        // publish the same ports.
        let is_published = has_broker_variables(service) && !service.ports.is_empty();
        if runs_server || starts_broker || is_published { Role::Broker } else { Role::Tool }
    } else if is_among(REGISTRY_IMAGES)
        && (runs_server || calls("schema-registry-start") || !service.ports.is_empty())
        || service.image_name() == "karapace"
            && service.variable("KARAPACE_KARAPACE_REST").is_none_or(|is_rest| is_rest == "false")
            && !script.commands.iter().flatten().any(|word| word.contains("rest"))
    {
        Role::Registry
    } else if is_among(UI_IMAGES) {
        Role::Ui
    } else if is_among(REST_PROXY_IMAGES)
        && (runs_server || calls("kafka-rest-start") || !service.ports.is_empty())
    {
        Role::RestProxy
    } else {
        Role::Other
    }
}

/// Whether the service is configured like a broker. That identifies one whose image is built
/// locally.
pub fn has_broker_variables(service: &Service) -> bool {
    let keys = ["LISTENERS", "ADVERTISED_LISTENERS", "ADVERTISED_HOST_NAME"];
    keys.iter().any(|key| {
        service
            .variable(&format!("KAFKA_{key}"))
            .or(service.variable(&format!("KAFKA_CFG_{key}")))
            .is_some()
    })
}

pub fn is_redpanda(service: &Service) -> bool {
    service.image_name() == "redpanda"
}

/// Returns the arguments of the first call of `program`.
pub fn arguments_of<'a>(script: &'a Script, program: &str) -> Option<&'a [String]> {
    script.commands.iter().find_map(|words| {
        Some(&words[words.iter().position(|word| program_name(word) == program)? + 1..])
    })
}

/// Returns the arguments of `rpk redpanda start`.
pub fn redpanda_arguments(script: &Script) -> Option<Vec<&str>> {
    script.commands.iter().find_map(|command| {
        let words: Vec<&str> =
            command.iter().flat_map(|argument| argument.split_whitespace()).collect();
        let start = words.windows(2).position(|pair| {
            ["redpanda", "rpk"].contains(&program_name(pair[0])) && pair[1] == "start"
        })?;
        Some(words[start + 2..].to_vec())
    })
}

/// Returns how a service refers to one of `servers` by a name that only containers can resolve.
pub fn reference_to(service: &Service, servers: &[&Service]) -> Option<String> {
    let texts = || service.environment.values().chain(&service.entrypoint).chain(&service.command);
    let is_separator = |c: char| !c.is_alphanumeric() && !"_-.:".contains(c);
    let is_server = |word: &&str| {
        let Some(HostPort { host, .. }) = HostPort::parse(word) else { return false };
        host != "localhost" && servers.iter().any(|server| server.host_names.contains(&host))
    };
    let address = texts()
        .flat_map(|text| text.split(is_separator))
        .find(is_server)
        .map(|address| format!("it connects to {address}"));
    let dependency =
        service.depends_on.iter().find(|name| servers.iter().any(|server| server.name == **name));
    address.or(dependency.map(|name| format!("it depends on {name}")))
}
