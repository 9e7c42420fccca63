//! Derives the addresses that a configuration leaves out, from ZooKeeper-era keys and the defaults
//! of container images.

use std::net::{Ipv4Addr, SocketAddr};

use klog::broker::ServerConfig;
use klog::internal::cluster::containers::image::ignored::Ignored;
use klog::internal::config::{Settings, items_of};
use klog::internal::tools::admin::listeners::{
    parse_advertised_address, parse_listen_address, wildcard_host,
};
use klog::internal::types::{join_host_port, split_host_port};
use klog::types::HostPort;

use super::flags::{CLIENT_PORT, ClusterFlags};
use crate::error::Failure;

/// With `--env`, binds each advertised port unless `listeners` is set: on the host of `--listen`,
/// `host.name` or all interfaces.
pub fn derive_listeners(config: &mut ServerConfig, flags: &ClusterFlags) -> Result<(), Failure> {
    let settings = &mut config.settings;
    if !settings.contains_key("listeners") && settings.contains_key("advertised.listeners") {
        let listen = if flags.has_listen { split_host_port(&config.listen) } else { None };
        let host = match (listen, settings.get("host.name")) {
            // An inherited socket names no host.
            (Some(("fd", _)), None) => "127.0.0.1",
            (Some(("fd", _)) | None, Some(host)) => host.as_str(),
            (Some((host, _)), _) => host,
            (None, None) => "",
        };
        let bind = |listener: &str| {
            let (name, address) = listener.split_once("://")?;
            let (_, port) = split_host_port(address)?;
            Some(format!("{name}://{}", join_host_port(host, port)))
        };
        let listeners: Option<Vec<String>> =
            items_of(settings, "advertised.listeners").map(bind).collect();
        let listeners = listeners.ok_or_else(|| {
            Failure::usage("invalid advertised.listeners: expected NAME://HOST:PORT,…")
        })?;
        settings.insert("listeners".to_owned(), listeners.join(","));
        settings.remove("host.name");
    }

    if items_of(settings, "listeners").any(|listener| listener.starts_with("CONTROLLER://")) {
        settings
            .entry("controller.listener.names".to_owned())
            .or_insert_with(|| "CONTROLLER".to_owned());
    }
    Ok(())
}

/// Applies `host.name`, `port` and their `advertised.` forms. As in Kafka 2, the listener configs
/// replace them.
pub fn apply_legacy(
    config: &mut ServerConfig,
    flags: &mut ClusterFlags,
    in_container: bool,
    ignored: &mut Ignored,
) -> Result<(), Failure> {
    let legacy = legacy_address(&config.settings, ["host.name", "port"], flags.has_listen, ignored);
    if let Some([host, port]) = legacy {
        let host = match host {
            Some(host) => host.as_str(),
            None if in_container => wildcard_host(),
            None => "127.0.0.1",
        };
        let address = join_host_port(host, port.unwrap_or(&CLIENT_PORT.to_string()));
        config.listen = parse_listen_address(&address)
            .map_err(|reason| Failure::usage(format!("{reason} (in host.name)")))?;
        flags.has_listen = true;
    }

    let is_replaced =
        config.advertise.is_some() || config.settings.contains_key("advertised.listeners");
    let keys = ["advertised.host.name", "advertised.port"];
    let legacy = legacy_address(&config.settings, keys, is_replaced, ignored);
    if let Some([host, port]) = legacy {
        let host = host
            .or(config.settings.get("host.name"))
            .cloned()
            .unwrap_or_else(klog::internal::os::sys::host_name);
        let address = parse_advertised_address(&format!(
            "{}:{}",
            host.trim(),
            port.map_or("0", String::as_str)
        ));
        let address = address
            .map_err(|reason| Failure::usage(format!("{reason} (in advertised.host.name)")))?;
        config.advertise = Some(address);
    }
    Ok(())
}

/// Returns the values of a legacy host key and port key, if one is set. If a newer config replaces
/// them, adds them to `ignored` instead.
fn legacy_address<'a>(
    settings: &'a Settings,
    keys: [&str; 2],
    is_replaced: bool,
    ignored: &mut Ignored,
) -> Option<[Option<&'a String>; 2]> {
    let values = keys.map(|key| settings.get(key).filter(|value| !value.is_empty()));
    if !is_replaced {
        return values.iter().any(Option::is_some).then_some(values);
    }

    for (key, value) in keys.into_iter().zip(values) {
        if value.is_some() {
            ignored.names.insert(key.to_owned());
        }
    }
    None
}

/// With `--env`, listens on all interfaces unless an address is configured.
pub fn apply_container_defaults(
    config: &mut ServerConfig,
    flags: &mut ClusterFlags,
    ignored: &Ignored,
) {
    let voters =
        flags.peers.as_ref().filter(|voters| voters.keys().any(|id| *id != config.node_id));
    if !flags.has_listen && flags.internal_listen.is_none() {
        config.listen = format!("{}:{CLIENT_PORT}", wildcard_host());
        flags.has_listen = true;
        // This is apache/kafka's default. The ZooKeeper-era images advertise an address that other
        // containers can reach.
        if voters.is_none() && !ignored.has_zookeeper() {
            config
                .advertise
                .get_or_insert(HostPort { host: "localhost".to_owned(), port: CLIENT_PORT });
        }
    }

    // A Kafka node without the controller role has no controller listener, but every klog node
    // needs one.
    let voter = voters.and_then(|voters| voters.get(&config.node_id).or(voters.values().next()));
    if let Some((_, port)) = voter.and_then(|address| split_host_port(address)) {
        flags.internal_listen.get_or_insert_with(|| format!("{}:{port}", wildcard_host()));
    }
}

/// Returns the addresses of all listeners that are configured by IP address.
pub fn configured(config: &ServerConfig, registry: Option<&str>) -> Vec<SocketAddr> {
    let clients = config.listeners();
    let internal = config.cluster.as_ref().map(|cluster| cluster.internal_listen.as_str());
    let all = clients
        .iter()
        .map(|listener| listener.listen.as_str())
        .chain(internal)
        .chain(config.http.as_deref())
        .chain(registry);
    all.filter_map(|address| address.parse().ok()).collect()
}

/// Applies [`widen`] to each listener of the broker.
pub fn widen_all(config: &mut ServerConfig, configured: &[SocketAddr]) {
    let more = config.more_listeners.iter_mut().map(|more| &mut more.listen);
    let internal = config.cluster.as_mut().map(|cluster| &mut cluster.internal_listen);
    for address in
        [&mut config.listen].into_iter().chain(more).chain(internal).chain(&mut config.http)
    {
        widen(address, configured);
    }
}

/// With `--env`, 0.0.0.0 serves IPv6 too, as in Kafka, unless one of the `configured` listeners has
/// that port on an IPv6 address.
pub fn widen(address: &mut String, configured: &[SocketAddr]) {
    let Ok(parsed) = address.parse::<SocketAddr>() else { return };
    let port = parsed.port();
    let is_shared =
        port != 0 && configured.iter().any(|other| other.is_ipv6() && other.port() == port);
    if parsed.ip() == Ipv4Addr::UNSPECIFIED && !is_shared {
        *address = format!("{}:{port}", wildcard_host());
    }
}
