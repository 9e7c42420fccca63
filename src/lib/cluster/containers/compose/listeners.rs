//! Works out which of a broker's listeners the host uses, and on which ports.

use super::service::{PublishedPort, Service};
use crate::broker::config::protocol_map::protocol_of;
use crate::config::{Settings, items_of};
use crate::types::is_loopback;

/// A client listener of a container.
#[derive(Clone)]
pub struct Listener {
    /// In upper case, like `protocol`.
    pub name: String,
    pub protocol: String,
    /// The host that the file advertises, which may be empty.
    pub advertised_host: String,
    pub advertised_port: Option<u16>,
    /// `None` if the service does not publish the listener.
    pub port: Option<PublishedPort>,
    pub audience: Audience,
}

/// Whom a listener is meant for. The host uses the listeners of the first kind that a broker has.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Audience {
    /// It is published, and advertises loopback with the published port.
    Host,
    /// It is published, and advertises a name or address that is not the container's.
    Network,
    /// It is published, but its advertised address works only in containers.
    Containers,
    /// It advertises loopback, but is not published.
    UnpublishedHost,
    Unpublished,
}

/// An entry of `listeners` or `advertised.listeners`.
#[derive(Clone, Default)]
struct Endpoint {
    /// In upper case.
    name: String,
    host: String,
    port: Option<u16>,
}

/// Returns the client listeners, with the inter-broker listener last.
pub fn client_listeners(service: &Service, settings: &Settings) -> Result<Vec<Listener>, String> {
    let (bound, advertised) = endpoints(settings)?;
    let mut listeners = Vec::new();
    for endpoint in bound {
        if is_named_by(settings, "controller.listener.names", &endpoint.name) {
            continue;
        }
        let as_advertised = advertised
            .iter()
            .find(|other| other.name == endpoint.name)
            .cloned()
            .unwrap_or_default();
        listeners.push(Listener::new(service, settings, endpoint, as_advertised));
    }
    if listeners.is_empty() {
        return Err("listeners has no listener for clients".to_owned());
    }
    listeners.sort_by_key(|listener| {
        is_named_by(settings, "inter.broker.listener.name", &listener.name)
    });
    Ok(listeners)
}

impl Listener {
    /// Finds the host port and the audience of the listener that is `bound` in the container.
    fn new(
        service: &Service,
        settings: &Settings,
        bound: Endpoint,
        advertised: Endpoint,
    ) -> Listener {
        let Endpoint { host, port, .. } = advertised;
        let is_local = is_loopback(&host);
        let mapped = bound.port.and_then(|port| service.host_port(port));
        let is_internal = !is_local
            && (["", "0.0.0.0"].contains(&host.as_str()) || service.host_names.contains(&host));
        // Applications end up at the advertised port, whichever port of the container it leads to.
        let as_advertised =
            if is_internal { None } else { port.and_then(|port| service.published(port)) };
        let published = as_advertised.or(mapped);
        let audience = match &published {
            Some(published) if is_local && Some(published.number) == port => Audience::Host,
            Some(_) if is_local || is_internal => Audience::Containers,
            Some(_) => Audience::Network,
            None if is_local => Audience::UnpublishedHost,
            None => Audience::Unpublished,
        };
        let protocol = protocol_of(settings, &bound.name).to_ascii_uppercase();
        Listener {
            name: bound.name,
            protocol,
            advertised_host: host,
            advertised_port: port,
            port: published,
            audience,
        }
    }
}

/// Returns the listeners that the host uses. If none is published, that is one, which gets a free
/// port.
pub fn used_by_host(listeners: &[Listener]) -> Vec<&Listener> {
    let audience = listeners.iter().map(|listener| listener.audience).min();
    let number = |listener: &Listener| listener.port.as_ref().map(|port| port.number);
    let mut used: Vec<&Listener> = Vec::new();
    for listener in listeners.iter().filter(|listener| Some(listener.audience) == audience) {
        if number(listener) == Some(0) || used.iter().all(|other| number(other) != number(listener))
        {
            used.push(listener);
        }
    }
    used
}

/// Returns the names of the listeners that not even `--expose` serves.
pub fn never_served(listeners: &[Listener]) -> Vec<&str> {
    // If none is published, any of them may get a free port.
    let has_published = listeners.iter().any(|listener| listener.port.is_some());
    let unserved = listeners.iter().filter(|listener| has_published && listener.port.is_none());
    unserved.map(|listener| listener.name.as_str()).collect()
}

/// Returns the bound and the advertised endpoints. Each list defaults to the other one, or to the
/// configs that preceded `listeners`.
fn endpoints(settings: &Settings) -> Result<(Vec<Endpoint>, Vec<Endpoint>), String> {
    let mut bound = parse(settings, "listeners")?;
    let mut advertised = parse(settings, "advertised.listeners")?;
    if bound.is_empty() {
        bound.clone_from(&advertised);
    }
    if bound.is_empty() {
        bound.push(legacy_endpoint(settings, "host.name", "port"));
    }
    if advertised.is_empty() {
        if settings.contains_key("advertised.host.name") || settings.contains_key("advertised.port")
        {
            advertised.push(legacy_endpoint(settings, "advertised.host.name", "advertised.port"));
        } else {
            advertised.clone_from(&bound);
        }
    }
    Ok((bound, advertised))
}

/// Returns the endpoint of a broker that has separate configs for its host and port.
fn legacy_endpoint(settings: &Settings, host_key: &str, port_key: &str) -> Endpoint {
    let port = settings.get(port_key).or(settings.get("port")).map_or("9092", String::as_str);
    Endpoint {
        name: "PLAINTEXT".to_owned(),
        host: settings.get(host_key).cloned().unwrap_or_default(),
        port: port.parse().ok(),
    }
}

/// Returns whether the config `key` lists the listener `name`.
fn is_named_by(settings: &Settings, key: &str, name: &str) -> bool {
    items_of(settings, key).any(|own| own.eq_ignore_ascii_case(name))
}

/// Parses names, hosts and ports. A host is never used, so it may be anything, and a port may be a
/// placeholder of the image.
fn parse(settings: &Settings, key: &str) -> Result<Vec<Endpoint>, String> {
    let mut endpoints = Vec::new();
    for listener in items_of(settings, key) {
        let Some(endpoint) = parse_endpoint(listener) else {
            return Err(format!(
                "invalid listener '{listener}' in {key}: expected NAME://HOST:PORT"
            ));
        };
        endpoints.push(endpoint);
    }
    Ok(endpoints)
}

fn parse_endpoint(listener: &str) -> Option<Endpoint> {
    let (name, address) = listener.split_once("://").filter(|(name, _)| !name.is_empty())?;
    let (host, port) = address.rsplit_once(':')?;
    let number = port.trim().parse::<u16>().ok();
    if number.is_none() && !port.starts_with("_{") {
        return None;
    }
    Some(Endpoint {
        name: name.to_ascii_uppercase(),
        host: host.replace(['"', '\''], ""),
        port: number,
    })
}
