//! The optional parts of a local cluster (TLS, SASL, an exposed listener, services) and the broker
//! configs that implement them.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::client::{LoginMechanism, Mechanism};
use crate::cluster::security::credentials::{BROKER_KEYSTORE, JWKS};
use crate::cluster::security::issuer;
use crate::cluster::system::spawn;
use crate::cluster::{
    ClusterError, ClusterState, ComposeProject, NodeState, PublishedListener, Service,
};
use crate::os::sys;

pub(in crate::cluster) const MECHANISMS: &str = "sasl.enabled.mechanisms";
const PROTOCOL_MAP: &str = "listener.security.protocol.map";

/// The saved options of a cluster. They have their own file, so a cluster that loses its state file
/// stays secured.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Options {
    /// Whether the client listeners use TLS.
    pub tls: bool,
    /// The SASL mechanism for applications.
    pub sasl: Option<String>,
    /// The advertised host of a second listener, for clients outside the loopback network.
    pub expose: Option<String>,
    /// The address that the exposed listeners bind, if the user chose it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expose_on: Option<Ipv4Addr>,
    /// The services to run, each with its port if one was requested.
    pub services: BTreeMap<Service, Option<u16>>,
    /// Whether the schema registry applies the brokers' ACLs to its clients. By default, it does
    /// if they have an authorizer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub registry_authorizes: Option<bool>,
    /// The Compose project that defines the cluster.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compose: Option<ComposeProject>,
}

/// A validated change to `Options`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OptionChange {
    /// Enables or disables TLS.
    Tls(bool),
    /// Sets the SASL mechanism, or disables SASL.
    Sasl(Option<LoginMechanism>),
    /// Sets the exposed host, or removes the listener.
    Expose(Option<String>),
    /// Sets the exposed host, and the address to bind for it.
    ExposeOn(String, Ipv4Addr),
    /// Adds a service. Without a port, a saved port is kept.
    With(Service, Option<u16>),
    /// Removes a service.
    Without(Service),
    /// Sets the Compose project, or detaches the cluster from it.
    #[doc(hidden)]
    Compose(Option<ComposeProject>),
    /// Adds the schema registry and makes it apply the ACLs, or makes it ignore them.
    RegistryAuthorize(bool),
}

impl OptionChange {
    /// Parses a SASL mechanism in any case, or `none`.
    pub fn sasl(name: &str) -> Result<OptionChange, String> {
        match LoginMechanism::of_name(&name.to_ascii_uppercase()) {
            None if name != "none" => Err(format!(
                "invalid SASL mechanism '{name}': expected PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or \
                 OAUTHBEARER"
            )),
            mechanism => Ok(OptionChange::Sasl(mechanism)),
        }
    }

    /// Parses `HOST[@ADDRESS]` or `none`. `0.0.0.0` alone advertises the machine's host name.
    pub fn expose(text: &str) -> Result<OptionChange, String> {
        if text.parse() == Ok(Ipv4Addr::UNSPECIFIED) {
            return Ok(OptionChange::ExposeOn(sys::host_name(), Ipv4Addr::UNSPECIFIED));
        }
        let (host, address) =
            text.split_once('@').map_or((text, None), |(host, address)| (host, Some(address)));
        let is_label = |label: &str| {
            !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
        };
        // With SASL, a name opens all interfaces, so a mistyped address or a YAML boolean must not
        // pass for one.
        let is_name = host.split('.').all(is_label)
            && host.rsplit('.').next().is_some_and(|last| last.starts_with(char::is_alphabetic))
            && !["true", "false", "yes", "no", "on", "off", "null", "none", "localhost"]
                .contains(&host.to_ascii_lowercase().as_str());
        let is_host = is_name || host.parse::<Ipv4Addr>().is_ok_and(|ip| !ip.is_unspecified());
        match (host, address.map(str::parse)) {
            ("none" | "false", None) => Ok(OptionChange::Expose(None)),
            (_, None) if is_host => Ok(OptionChange::Expose(Some(host.to_owned()))),
            (_, Some(Ok(address))) if is_host => {
                Ok(OptionChange::ExposeOn(host.to_owned(), address))
            }
            _ => Err(format!(
                "invalid host '{text}': expected the IPv4 address or name at which containers \
                 reach this machine, such as 172.17.0.1 or host.docker.internal, optionally with \
                 @ADDRESS to bind"
            )),
        }
    }

    /// Parses `SERVICE[:PORT]`.
    pub fn with(text: &str) -> Result<OptionChange, String> {
        let (name, port) =
            text.split_once(':').map_or((text, None), |(name, port)| (name, Some(port)));
        match (optional_service(name), port.map(str::parse).transpose()) {
            (Some(service), Ok(port)) => Ok(OptionChange::With(service, port)),
            _ => Err(format!(
                "invalid service '{text}': expected registry, console or rest, optionally with :PORT"
            )),
        }
    }

    /// Parses the name of an option or service to turn off.
    pub fn without(name: &str) -> Result<OptionChange, String> {
        match name {
            "tls" => Ok(OptionChange::Tls(false)),
            "sasl" => Ok(OptionChange::Sasl(None)),
            "expose" => Ok(OptionChange::Expose(None)),
            "registry-authorize" => Ok(OptionChange::RegistryAuthorize(false)),
            _ => optional_service(name).map(OptionChange::Without).ok_or_else(|| {
                format!(
                    "invalid option '{name}': expected tls, sasl, expose, registry, \
                     registry-authorize, console or rest"
                )
            }),
        }
    }
}

fn optional_service(name: &str) -> Option<Service> {
    Service::named(name).filter(|service| Service::OPTIONAL.contains(service))
}

impl Options {
    fn apply(&mut self, change: &OptionChange) {
        match change {
            OptionChange::Tls(tls) => self.tls = *tls,
            OptionChange::Sasl(mechanism) => {
                self.sasl = mechanism.map(|mechanism| mechanism.name().to_owned());
                self.services.remove(&Service::Issuer);
                if self.uses_oauth() {
                    self.services.insert(Service::Issuer, None);
                }
            }
            OptionChange::Expose(host) => {
                self.expose.clone_from(host);
                self.expose_on = None;
                if let Some(project) = &mut self.compose {
                    project.set_exposed_host(host.as_deref());
                }
            }
            OptionChange::ExposeOn(host, address) => {
                self.apply(&OptionChange::Expose(Some(host.clone())));
                self.expose_on = Some(*address);
            }
            OptionChange::With(service, port) => {
                let saved = self.services.entry(*service).or_default();
                *saved = port.or(*saved).filter(|port| *port != 0);
            }
            OptionChange::Without(service) => {
                self.services.remove(service);
            }
            OptionChange::RegistryAuthorize(authorizes) => {
                self.registry_authorizes = Some(*authorizes);
                if *authorizes {
                    self.services.entry(Service::Registry).or_default();
                }
            }
            OptionChange::Compose(project) => {
                let was_secured = self.has_secured_project();
                let saved =
                    std::mem::replace(&mut self.compose, project.clone()).unwrap_or_default();
                let Some(project) = &mut self.compose else { return };
                project.keep_ports(&saved);
                if project.is_secured {
                    let mechanism = LoginMechanism::of_name(Mechanism::Sha256.name());
                    self.apply(&OptionChange::Sasl(mechanism));
                } else if was_secured {
                    self.apply(&OptionChange::Sasl(None));
                }
            }
        }
    }

    pub(in crate::cluster) fn has_secured_project(&self) -> bool {
        self.compose.as_ref().is_some_and(|project| project.is_secured)
    }

    pub(in crate::cluster) fn published_listeners(
        &self,
        node: &NodeState,
    ) -> Vec<&PublishedListener> {
        self.compose
            .iter()
            .flat_map(|project| &project.listeners)
            .filter(|listener| listener.node == node.id().get())
            .collect()
    }

    /// Returns the `security.protocol` of the client listeners.
    pub fn protocol(&self) -> &'static str {
        let [plaintext, encrypted] =
            if self.sasl.is_some() { ["SASL_PLAINTEXT", "SASL_SSL"] } else { ["PLAINTEXT", "SSL"] };
        if self.tls { encrypted } else { plaintext }
    }

    pub(in crate::cluster) fn uses_oauth(&self) -> bool {
        self.sasl.as_deref() == Some(LoginMechanism::OAuthBearer.name())
    }

    /// The mechanism of klog's own commands, which must work while the token issuer is down.
    pub(in crate::cluster) fn password_mechanism(&self) -> Option<&str> {
        if self.uses_oauth() { Some(Mechanism::Sha256.name()) } else { self.sasl.as_deref() }
    }

    /// Returns the address that the launcher binds for exposed listeners.
    ///
    /// A name may resolve only inside containers. With SASL, it means all interfaces. Without, it
    /// means loopback, to which the processes add the container bridges.
    pub fn exposed_ip(&self) -> Option<IpAddr> {
        let host = self.expose.as_ref()?;
        let for_name =
            if self.sasl.is_some() { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST };
        Some(self.expose_on.or(host.parse().ok()).unwrap_or(for_name).into())
    }

    /// Returns whether the exposed listeners also bind the container bridges.
    pub fn is_bridged(&self) -> bool {
        let is_name = self.expose.as_ref().is_some_and(|host| host.parse::<Ipv4Addr>().is_err());
        is_name && self.sasl.is_none() && self.expose_on.is_none()
    }

    /// The broker configs that the launcher controls, apart from [`MECHANISMS`].
    pub(in crate::cluster) fn broker_configs(&self, node: &NodeState) -> BTreeMap<String, String> {
        let path =
            |name| node.log.parent().unwrap_or(Path::new("")).join(name).display().to_string();
        let mut configs = Vec::new();
        if self.tls {
            configs.push(("ssl.keystore.location", path(BROKER_KEYSTORE)));
        }
        if self.uses_oauth() {
            configs.push((
                "sasl.oauthbearer.jwks.endpoint.url",
                format!("file:{}", path(JWKS).replace('%', "%25")),
            ));
            configs.push(("sasl.oauthbearer.expected.issuer", issuer::ISSUER.to_owned()));
            configs.push(("sasl.oauthbearer.expected.audience", issuer::AUDIENCE.to_owned()));
        }
        configs
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value))
            .chain(self.listener_configs(node))
            .collect()
    }

    /// The configs of the listeners that follow the client listener: the exposed one, then the
    /// published ones.
    fn listener_configs(&self, node: &NodeState) -> Vec<(String, String)> {
        let protocol = self.protocol();
        let published = self.published_listeners(node);
        let mut configs = Vec::new();
        let mut more: Vec<(&str, &str, String)> = Vec::new();
        if let Some(host) = &self.expose {
            more.push(("EXPOSED", protocol, format!("{host}:{}", node.exposed_port.unwrap_or(0))));
        }
        for listener in &published {
            let protocol =
                if self.has_secured_project() { listener.protocol.as_str() } else { protocol };
            more.push((listener.name.as_str(), protocol, listener.address()));
            let prefix = format!("listener.name.{}.", listener.name.to_ascii_lowercase());
            configs.extend(
                listener
                    .configs
                    .iter()
                    .map(|(key, value)| (format!("{prefix}{key}"), value.clone())),
            );
        }
        if more.is_empty() {
            return configs;
        }

        // A published listener may be named after the client listener's protocol.
        let (first, mut protocols) = if published.is_empty() {
            (protocol, Vec::new())
        } else {
            ("KLOG", vec![format!("KLOG:{protocol}")])
        };
        let mut listeners = vec![format!("{first}://fd:{}", spawn::CLIENT_LISTENER_FD)];
        let mut advertised = Vec::new();
        for ((name, protocol, address), descriptor) in
            more.into_iter().zip(spawn::EXPOSED_LISTENER_FD..)
        {
            listeners.push(format!("{name}://fd:{descriptor}"));
            advertised.push(format!("{name}://{address}"));
            protocols.push(format!("{name}:{protocol}"));
        }

        let lists = [
            ("listeners", listeners),
            ("advertised.listeners", advertised),
            (PROTOCOL_MAP, protocols),
        ];
        configs.extend(lists.map(|(key, list)| (key.to_owned(), list.join(","))));
        configs
    }
}

impl ClusterState {
    /// Returns the cluster's security options and services.
    pub fn options(&self) -> &Options {
        &self.options
    }

    /// Returns the `bootstrap.servers` for containers, if the cluster is exposed.
    pub fn exposed_brokers(&self) -> Option<String> {
        let host = self.options.expose.as_ref()?;
        Some(
            self.nodes
                .iter()
                .filter_map(|node| Some(format!("{host}:{}", node.exposed_port?)))
                .collect::<Vec<_>>()
                .join(","),
        )
    }

    pub(in crate::cluster) fn change_options(
        &mut self,
        changes: &[OptionChange],
    ) -> Result<(), ClusterError> {
        let listeners = |options: &Options| {
            (options.tls, options.sasl.clone(), options.expose.clone(), options.expose_on)
        };
        let before = self.options.clone();
        for change in changes {
            self.options.apply(change);
        }

        let is_changed = |node: &NodeState| {
            before.published_listeners(node) != self.options.published_listeners(node)
        };
        if self.nodes.iter().any(is_changed) && !self.live_ids().is_empty() {
            return Err(self.invalid(
                "cannot change the listeners of a compose file while nodes are running; run 'klog \
                 cluster down' first",
            ));
        }
        if listeners(&self.options) != listeners(&before) && !self.live_ids().is_empty() {
            return Err(self.invalid(
                "cannot change tls, sasl or expose while nodes are running; run 'klog cluster \
                 down' first",
            ));
        }

        if self.options.registry_authorizes == Some(true)
            && self.options.sasl.is_none()
            && self.options.services.contains_key(&Service::Registry)
        {
            return Err(self.invalid(
                "registry-authorize needs SASL: add --sasl SCRAM-SHA-512, or --without \
                 registry-authorize",
            ));
        }

        let is_secured = self.options.tls || self.options.sasl.is_some();
        for node in &self.nodes {
            let controlled = self.options.broker_configs(node);
            let conflicts = |key: &&String| {
                controlled.contains_key(*key)
                    || is_secured && ["listeners", PROTOCOL_MAP].contains(&key.as_str())
            };
            if let Some(key) = self.settings.keys().chain(node.settings.keys()).find(conflicts) {
                return Err(self.invalid(&format!(
                    "{key} conflicts with tls, sasl or expose; omit it, or remove it with --unset \
                     {key}"
                )));
            }
        }
        Ok(())
    }

    pub(in crate::cluster) fn invalid(&self, reason: &str) -> ClusterError {
        ClusterError::Description {
            path: PathBuf::from(format!("cluster '{}'", self.name)),
            reason: reason.to_owned(),
        }
    }
}
