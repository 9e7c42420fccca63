//! Replaces a project's schema registry, UI and REST proxy with klog's, and carries over or reports
//! the settings that protect them.
//!
//! A setting counts only by its whole name. Parts of names mislead: these programs also have logins
//! and TLS for reaching the brokers.

use super::program_config::{ProgramConfig, Setting, is_off};
use super::redpanda::BuiltinServer;
use super::role::Role;
use super::service::{PublishedPort, Service};
use super::summary::Replacement;
use super::translation::{Active, Translation, planned_address};
use crate::cluster::containers::ContainerError;
use crate::cluster::{self, ComposeProject, OptionChange, PortChoice};
use crate::registry::compatibility_level;

/// The container ports of the known UIs.
const UI_PORTS: [u16; 5] = [8080, 9000, 9021, 8000, 3000];
const UI_PORT_SETTINGS: [&str; 3] = ["server.port", "micronaut.server.port", "server.listenPort"];
const UI_LOGIN: &[&str] = &[
    // Kafka UI, kafka-console-ui
    "auth.type",
    "auth.enabled",
    "auth.enable",
    // AKHQ
    "micronaut.security.enabled",
    // Redpanda Console
    "login.enabled",
    "authentication.basic.enabled",
    "authentication.oidc.enabled",
    // Conduktor
    "cdk.admin.email",
    "cdk.admin.password",
    "admin.email",
    // Control Center
    "control.center.rest.authentication.method",
    "confluent.controlcenter.rest.authentication.method",
    // CMAK
    "kafka.manager.auth.enabled",
    "kafka.manager.ldap.enabled",
    "basicAuthentication.enabled",
    // Kpow, Kouncil, kafka-map
    "auth.provider.type",
    "kouncil.auth.active-provider",
    "default.password",
];
/// Spring Boot uses TLS if it has a certificate, unless this is off.
const SPRING_TLS_SWITCH: [&str; 1] = ["server.ssl.enabled"];
const SPRING_TLS: [&str; 4] =
    ["server.ssl.enabled", "server.ssl.key-store", "server.ssl.certificate", "server.ssl.bundle"];
const UI_TLS: [&str; 6] = [
    "micronaut.ssl.enabled",
    "micronaut.server.ssl.enabled",
    "server.tls.enabled",
    "cdk.platform.https.cert.path",
    "platform.https.cert.path",
    "enable.https",
];
const UI_LISTENERS: [&str; 2] =
    ["control.center.rest.listeners", "confluent.controlcenter.rest.listeners"];
const KAFKA_UI_READ_ONLY: [&str; 1] = ["kafka.clusters.readOnly"];
const KAFKA_UI_MASKING: [&str; 1] = ["kafka.clusters.masking.type"];
const AKHQ_DEFAULT_GROUP: [&str; 1] = ["akhq.security.default-group"];
/// The console cannot forbid only one of these.
const KAFDROP_WRITES: [&str; 2] = ["topic.deleteEnabled", "topic.createEnabled"];

/// The registries' variables have a prefix that their files omit.
const REGISTRY_LISTENERS: [&str; 2] = ["schema.registry.listeners", "listeners"];
const REGISTRY_TOPIC: [&str; 2] = ["schema.registry.kafkastore.topic", "kafkastore.topic"];
/// A registry that can never be the leader accepts no writes of its own.
const REGISTRY_MAY_LEAD: [&str; 4] = [
    "schema.registry.leader.eligibility",
    "leader.eligibility",
    "schema.registry.master.eligibility",
    "master.eligibility",
];
const REGISTRY_PROTOCOL_MAP: [&str; 2] =
    ["schema.registry.listener.protocol.map", "listener.protocol.map"];
const REGISTRY_SECURITY: &[&str] = &[
    // Confluent
    "authentication.method",
    "schema.registry.authentication.method",
    "resource.extension.class",
    "schema.registry.resource.extension.class",
    "schema.registry.schema.registry.resource.extension.class",
    "rest.servlet.initializor.classes",
    "schema.registry.rest.servlet.initializor.classes",
    // Karapace
    "registry_authfile",
    "karapace_registry_authfile",
    "server_tls_certfile",
    "karapace_server_tls_certfile",
    "sasl_oauthbearer_authorization_enabled",
    "karapace_sasl_oauthbearer_authorization_enabled",
];
const REGISTRY_COMPATIBILITY: &[&str] = &[
    "schema.compatibility.level",
    "avro.compatibility.level",
    "schema.registry.compatibility.level",
    "schema.registry.schema.compatibility.level",
    "schema.registry.avro.compatibility.level",
    "compatibility",
    "karapace_compatibility",
];

/// The proxy's variables have a prefix that its file omits.
const PROXY_LISTENERS: [&str; 4] = ["kafka.rest.listeners", "listeners", "kafka.rest.port", "port"];
const PROXY_SECURITY: &[&str] = &[
    "authentication.method",
    "kafka.rest.authentication.method",
    "kafka.rest.resource.extension.class",
    "kafka.rest.kafka.rest.resource.extension.class",
    "rest.servlet.initializor.classes",
    "kafka.rest.rest.servlet.initializor.classes",
];
const PROXY_PROTOCOL_MAP: [&str; 2] = ["kafka.rest.listener.protocol.map", "listener.protocol.map"];
const PROXY_ORIGINS: [&str; 2] =
    ["kafka.rest.access.control.allow.origin", "access.control.allow.origin"];

impl Translation<'_> {
    /// Replaces the first schema registry, the first UI and the first REST proxy.
    pub fn add_services(
        &mut self,
        active: &[Active],
        builtin: &[(&Service, BuiltinServer)],
        saved: &mut ComposeProject,
    ) -> Result<(), ContainerError> {
        for each in active {
            match each.role {
                Role::Registry => self.add_registry(each.service, saved)?,
                Role::Ui => self.add_console(each.service, saved)?,
                Role::RestProxy => self.add_confluent_proxy(each.service, saved)?,
                Role::Broker
                    if each.service.image_name() == "confluent-local"
                        && proxy_port(each.service).is_some() =>
                {
                    self.add_confluent_proxy(each.service, saved)?;
                }
                Role::Broker | Role::ZooKeeper | Role::Tool | Role::Other => {}
            }
        }

        for (service, server) in builtin {
            if server.kind == cluster::Service::Rest {
                self.add_proxy(service, &server.port, server.security.as_deref(), saved)?;
            } else if let Some(reason) = self.reason_to_skip(cluster::Service::Registry) {
                self.add_row(service, "skipped", None, format!("its schema registry: {reason}"));
            } else if let Some(name) = &server.security {
                return Err(unsupported_in_registry(service, &service.command_location, name));
            } else {
                self.add_service(
                    service,
                    cluster::Service::Registry,
                    Some(&server.port),
                    "its schema registry, by klog's",
                )?;
            }
        }
        Ok(())
    }

    fn add_registry(
        &mut self,
        service: &Service,
        saved: &mut ComposeProject,
    ) -> Result<(), ContainerError> {
        if let Some(reason) = self.reason_to_skip(cluster::Service::Registry) {
            self.add_row(service, "skipped", None, reason);
            return Ok(());
        }
        self.require(service)?;

        let config = ProgramConfig::read(service);
        let https = config
            .all(&REGISTRY_LISTENERS)
            .chain(config.all(&REGISTRY_PROTOCOL_MAP))
            .find(|setting| uses_https(setting));
        if let Some(setting) = config.enabled(REGISTRY_SECURITY).or(https) {
            return Err(unsupported_in_registry(service, &setting.location, &setting.name));
        }

        if let Some(problem) = config.unreadable.first() {
            let reason = format!("its config may require a login or TLS: cannot read {problem}");
            let error = service.error_at(&service.location, &reason);
            return Err(error.hint("provide the file, or skip it with --without registry"));
        }
        if let Some(level) = config.all(REGISTRY_COMPATIBILITY).next() {
            let known = compatibility_level(&level.value)
                .map_err(|reason| service.error_at(&level.location, &reason))?;
            saved.registry_compatibility = Some(known.to_owned());
        }
        if let Some(topic) = config.all(&REGISTRY_TOPIC).find(|topic| topic.value != "_schemas") {
            self.warn_at(
                service,
                &topic.location,
                &format!("{} is not applied; the registry uses the topic _schemas", topic.name),
            );
        }
        if let Some(setting) = config.all(&REGISTRY_MAY_LEAD).find(|setting| is_off(&setting.value))
        {
            self.warn_at(
                service,
                &setting.location,
                &format!("{} is not applied; the registry accepts writes", setting.name),
            );
        }

        let configured =
            config.all(&REGISTRY_LISTENERS).next().map_or("8081", |setting| &setting.value);
        let port = host_port(service, configured);
        self.add_service(
            service,
            cluster::Service::Registry,
            port.as_ref(),
            "by klog's schema registry",
        )
    }

    fn add_console(
        &mut self,
        service: &Service,
        saved: &mut ComposeProject,
    ) -> Result<(), ContainerError> {
        if let Some(reason) = self.reason_to_skip(cluster::Service::Console) {
            self.add_row(service, "skipped", None, reason);
            return Ok(());
        }

        let config = ProgramConfig::read(service);
        let configured = config.all(&UI_PORT_SETTINGS).next().map_or("", |setting| &setting.value);
        let Some(port) = host_port(service, configured) else {
            self.add_row(service, "skipped", None, "it publishes no port");
            return Ok(());
        };
        self.require(service)?;
        for problem in &config.unreadable {
            self.warn_at(
                service,
                &service.location,
                &format!("the console requires a token, because klog cannot read {problem}"),
            );
        }

        saved.console_needs_token =
            config.enabled(UI_LOGIN).is_some() || !config.unreadable.is_empty();
        saved.console_is_read_only = is_read_only(&config);
        let unsupported = match (ui_tls(&config), config.enabled(&KAFKA_UI_MASKING)) {
            (Some(setting), _) => Some((setting, "TLS", "over plain HTTP")),
            (None, Some(setting)) => Some((setting, "masking", "that shows whole records")),
            (None, None) => None,
        };
        if let Some((setting, kind, effect)) = unsupported {
            let reason = format!("klog cannot apply its {kind} setting {}", setting.name);
            self.warn_at(
                service,
                &setting.location,
                &format!("{reason}; add --with console for a console {effect}"),
            );
            self.add_row(service, "skipped", None, reason);
            return Ok(());
        }

        let mut detail = "by klog's console".to_owned();
        if saved.console_is_read_only {
            detail += ", read-only";
        }
        if saved.console_needs_token {
            detail += ", with a token in its URL instead of the login";
        }
        self.add_service(service, cluster::Service::Console, Some(&port), &detail)
    }

    fn add_confluent_proxy(
        &mut self,
        service: &Service,
        saved: &ComposeProject,
    ) -> Result<(), ContainerError> {
        let Some(port) = proxy_port(service) else {
            self.add_row(service, "skipped", None, "it publishes no port");
            return Ok(());
        };
        let config = ProgramConfig::read(service);
        let https = config
            .all(&PROXY_LISTENERS)
            .chain(config.all(&PROXY_PROTOCOL_MAP))
            .find(|setting| uses_https(setting));
        let security = config.enabled(PROXY_SECURITY).or(https).map(|setting| setting.name.clone());
        let unreadable =
            config.unreadable.first().map(|problem| format!("that may be in {problem}"));
        if let Some(setting) = config.enabled(&PROXY_ORIGINS) {
            let reason = format!(
                "{} is not applied; for web pages, run 'klog rest --allow-origin ORIGIN'",
                setting.name
            );
            self.warn_at(service, &setting.location, &reason);
        }
        self.add_proxy(service, &port, security.or(unreadable).as_deref(), saved)
    }

    /// `security` names a setting that protects the project's proxy. The brokers start without
    /// such a proxy, since none of them depends on it.
    fn add_proxy(
        &mut self,
        service: &Service,
        port: &PublishedPort,
        security: Option<&str>,
        saved: &ComposeProject,
    ) -> Result<(), ContainerError> {
        if let Some(reason) = self.reason_to_skip(cluster::Service::Rest) {
            self.add_row(service, "skipped", None, format!("its REST proxy: {reason}"));
            return Ok(());
        }
        if let Some(name) = security {
            let reason = format!("klog cannot apply the REST proxy's security setting {name}");
            self.warn_at(
                service,
                &service.location,
                &format!("{reason}; add --with rest for a proxy without it"),
            );
            self.add_row(service, "skipped", None, reason);
            return Ok(());
        }
        self.require(service)?;
        let mut detail = "its REST proxy, by klog's".to_owned();
        if saved.is_secured {
            detail += ", which requires the password of a Kafka user";
        }
        self.add_service(service, cluster::Service::Rest, Some(port), &detail)
    }

    fn warn_at(&mut self, service: &Service, location: &str, reason: &str) {
        self.setup.warnings.insert(service.error_at(location, reason).message);
    }

    fn reason_to_skip(&self, kind: cluster::Service) -> Option<String> {
        if self.flags.changes.contains(&OptionChange::Without(kind)) {
            return Some(format!("--without {kind}"));
        }
        let first = self.rows.iter().find(
            |row| matches!(row.target, Some((Replacement::Service(other), _)) if other == kind),
        )?;
        Some(format!("klog runs one {}, in place of {}", kind.noun(), first.service))
    }

    fn add_service(
        &mut self,
        service: &Service,
        kind: cluster::Service,
        port: Option<&PublishedPort>,
        detail: &str,
    ) -> Result<(), ContainerError> {
        let by_flag = self.flags.changes.iter().find_map(|change| match change {
            OptionChange::With(other, port) if *other == kind => *port,
            _ => None,
        });
        let port = match by_flag.or(self
            .flags
            .port
            .filter(|choice| *choice == PortChoice::Auto)
            .map(|_| 0))
        {
            Some(port) => port,
            None => self.reserve(port, service)?,
        };
        self.changes.push(OptionChange::With(kind, Some(port)));
        self.add_row(
            service,
            "replaced",
            Some((Replacement::Service(kind), planned_address("http://127.0.0.1", port))),
            detail,
        );
        Ok(())
    }
}

/// Returns where the service publishes Confluent's REST proxy.
fn proxy_port(service: &Service) -> Option<PublishedPort> {
    let config = ProgramConfig::read(service);
    let configured = config.all(&PROXY_LISTENERS).next().map_or("8082", |setting| &setting.value);
    let mut ports = configured.split(',').filter_map(last_port);
    ports.find_map(|port| service.host_port(port))
}

fn is_read_only(config: &ProgramConfig) -> bool {
    config.enabled(&KAFKA_UI_READ_ONLY).is_some()
        || config.all(&AKHQ_DEFAULT_GROUP).any(|group| group.value == "reader")
        || config.all(&KAFDROP_WRITES).any(|setting| is_off(&setting.value))
}

/// Returns the setting with which a UI serves HTTPS.
fn ui_tls(config: &ProgramConfig) -> Option<&Setting> {
    let is_switched_off =
        config.all(&SPRING_TLS_SWITCH).next().is_some_and(|switch| is_off(&switch.value));
    let spring = if is_switched_off { None } else { config.enabled(&SPRING_TLS) };
    spring
        .or(config.enabled(&UI_TLS))
        .or(config.all(&UI_LISTENERS).find(|setting| uses_https(setting)))
}

/// Takes a list of `https://HOST:PORT` or `NAME:https`.
fn uses_https(setting: &Setting) -> bool {
    let value = setting.value.to_ascii_lowercase();
    value
        .split(',')
        .map(str::trim)
        .any(|item| item.starts_with("https://") || item.ends_with(":https"))
}

fn unsupported_in_registry(service: &Service, location: &str, name: &str) -> ContainerError {
    let error =
        service.error_at(location, &format!("klog cannot apply the security setting {name}"));
    error.hint("skip the registry with --without registry, and secure one with 'klog schema serve'")
}

/// Returns where the service publishes the port at the end of `configured`, or else its most likely
/// port.
fn host_port(service: &Service, configured: &str) -> Option<PublishedPort> {
    let others =
        UI_PORTS.into_iter().chain(service.ports.iter().map(|mapping| *mapping.container.start()));
    last_port(configured).into_iter().chain(others).find_map(|port| service.host_port(port))
}

/// Parses the port at the end of a URL or an address.
fn last_port(text: &str) -> Option<u16> {
    text.trim().trim_end_matches('/').rsplit(':').next()?.parse().ok()
}
