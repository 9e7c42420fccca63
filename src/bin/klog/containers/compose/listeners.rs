//! Works out which of a broker's listeners the host uses, and on which ports.

use klog::broker::protocol_of;
use klog::config::{Settings, items_of};
use klog::toolkit::listeners::is_loopback;

use super::service::{HostPort, Service};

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
    pub port: Option<HostPort>,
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

/// Returns the client listeners, with the inter-broker listener last.
pub fn client_listeners(service: &Service, settings: &Settings) -> Result<Vec<Listener>, String> {
    let bound = parse(settings, "listeners")?;
    let advertised = parse(settings, "advertised.listeners")?;
    let get = |key: &str| settings.get(key).map(String::as_str);
    let legacy = |host: &str, port: &str| {
        let port = get(port).or(get("port")).unwrap_or("9092").parse::<u16>().ok();
        vec![("PLAINTEXT".to_owned(), get(host).unwrap_or_default().to_owned(), port)]
    };
    let has_legacy_address = get("advertised.host.name").or(get("advertised.port")).is_some();
    let bound = [bound, advertised.clone()]
        .into_iter()
        .find(|all| !all.is_empty())
        .unwrap_or_else(|| legacy("host.name", "port"));
    let advertised = if !advertised.is_empty() {
        advertised
    } else if has_legacy_address {
        legacy("advertised.host.name", "advertised.port")
    } else {
        bound.clone()
    };

    let is_named =
        |key: &str, name: &str| items_of(settings, key).any(|own| own.eq_ignore_ascii_case(name));
    let mut listeners = Vec::new();
    for (name, _, container_port) in
        bound.into_iter().filter(|(name, ..)| !is_named("controller.listener.names", name))
    {
        let (_, host, port) =
            advertised.iter().find(|(own, ..)| *own == name).cloned().unwrap_or_default();
        let is_local = is_loopback(&host);
        let mapped = container_port.and_then(|port| service.host_port(port));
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
        let protocol = protocol_of(settings, &name).to_ascii_uppercase();
        listeners.push(Listener {
            name,
            protocol,
            advertised_host: host,
            advertised_port: port,
            port: published,
            audience,
        });
    }

    listeners.sort_by_key(|listener| is_named("inter.broker.listener.name", &listener.name));
    if listeners.is_empty() {
        Err("listeners has no listener for clients".to_owned())
    } else {
        Ok(listeners)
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

/// Parses names, hosts and ports. A host is never used, so it may be anything, and a port may be a
/// placeholder of the image.
fn parse(settings: &Settings, key: &str) -> Result<Vec<(String, String, Option<u16>)>, String> {
    let parse = |listener: &str| {
        let (name, address) = listener.split_once("://").filter(|(name, _)| !name.is_empty())?;
        let (host, port) = address.rsplit_once(':')?;
        let number = port.trim().parse::<u16>().ok();
        (number.is_some() || port.starts_with("_{"))
            .then(|| (name.to_ascii_uppercase(), host.replace(['"', '\''], ""), number))
    };
    let invalid = |listener: &str| {
        format!("invalid listener '{listener}' in {key}: expected NAME://HOST:PORT")
    };
    items_of(settings, key)
        .map(|listener| parse(listener).ok_or_else(|| invalid(listener)))
        .collect()
}
