//! Maps the addresses that brokers advertise to addresses that this machine can reach, and suggests
//! a map if one is missing.

use std::collections::BTreeMap;

use super::{BrokerInfo, Cluster, ConfigError};
use crate::config::items;
use crate::types::{HostPort, join_host_port, split_host_port, with_brackets};

/// The client property that sets the map.
pub(super) const PROPERTY: &str = "address.map";

/// The first of the local ports that a suggestion assigns to brokers.
const SUGGESTED_PORT: usize = 19092;
/// Once these are mapped, the next error suggests entries for more brokers.
const SUGGESTED_ENTRIES_MAX: usize = 12;
/// The port of an address that names none. An entry then matches every port, or keeps the port.
const NO_PORT: u16 = 0;

/// The entries of `address.map`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct AddressMap {
    entries: Vec<Entry>,
    /// Whether brokers may share an address, because a TLS router there selects one by the server
    /// name.
    pub uses_sni: bool,
}

#[derive(Clone, Debug, PartialEq)]
struct Entry {
    /// Matches any host that ends with that of `advertised`.
    is_wildcard: bool,
    advertised: HostPort,
    reachable: HostPort,
}

impl AddressMap {
    /// Adds comma-separated entries, or removes all if `list` is empty. Returns `None`, and changes
    /// nothing, if an entry is invalid.
    pub fn add(&mut self, list: &str) -> Option<()> {
        let entries: Vec<Entry> = items(list).map(Entry::parse).collect::<Option<_>>()?;
        if entries.is_empty() {
            self.entries.clear();
        }
        self.entries.extend(entries);
        Some(())
    }

    /// Returns the replacement of `address` (`host:port`). The most specific entry applies, and of
    /// equal ones the last.
    pub fn get(&self, address: &str) -> Option<String> {
        let address = parse_address(address)?;
        let specificity = |entry: &&Entry| {
            (!entry.is_wildcard, entry.advertised.host.len(), entry.advertised.port != NO_PORT)
        };
        let Entry { reachable, .. } =
            self.entries.iter().filter(|entry| entry.matches(&address)).max_by_key(specificity)?;
        let port = [reachable.port, address.port].into_iter().find(|port| *port != NO_PORT)?;
        Some(join_host_port(&reachable.host, port))
    }

    /// Fails if the map sends two brokers to one address. One of them would receive the other's
    /// requests.
    pub fn check(&self, cluster: &Cluster) -> Result<(), ConfigError> {
        if self.entries.is_empty() || self.uses_sni {
            return Ok(());
        }
        let mut seen = BTreeMap::new();
        for broker in cluster.brokers.values() {
            let reachable = self.apply(&broker.address);
            let previous = seen.insert(canonical(&reachable), broker);
            if let Some(other) = previous
                && other.address != broker.address
            {
                return Err(ConfigError::BadValue {
                    key: PROPERTY,
                    value: format!("{}={reachable},{}={reachable}", other.address, broker.address),
                    expected: format!(
                        "a separate address for each broker, but it sends brokers {} and {} to \
                         the same one; forward a port to each, or set address.map.sni=true if a \
                         TLS router listens there",
                        other.id, broker.id
                    ),
                });
            }
        }
        Ok(())
    }

    /// Explains why the advertised address `failed` may be unreachable, with the flags to try.
    /// `reached` has the addresses that the client has connected to, the bootstrap address first.
    ///
    /// Returns `None` if the broker is probably just down, because it is mapped or because another
    /// broker needs no map.
    pub fn suggest(&self, failed: &str, cluster: &Cluster, reached: &[String]) -> Option<String> {
        let brokers: Vec<&BrokerInfo> = cluster.brokers.values().collect();
        let unmapped =
            || brokers.iter().enumerate().filter(|(_, broker)| self.get(&broker.address).is_none());
        let was_reached =
            |address: &str| reached.iter().any(|other| canonical(other) == canonical(address));
        if !unmapped().any(|(_, broker)| broker.address == failed)
            || unmapped().any(|(_, broker)| was_reached(&broker.address))
        {
            return None;
        }

        let bootstrap = self.apply(reached.first()?);
        let host = parse_address(&bootstrap)?.host;
        let port = |broker: &BrokerInfo| {
            parse_address(&broker.address).map_or(NO_PORT, |address| address.port)
        };
        // Brokers with distinct ports usually share a host, as containers do.
        let share_a_host = brokers
            .iter()
            .all(|broker| brokers.iter().filter(|other| port(other) == port(broker)).count() == 1);
        let flag = |(index, broker): (usize, &&BrokerInfo)| {
            let entry = match (brokers.len(), share_a_host) {
                (1, _) => format!("{}={bootstrap}", broker.address),
                (_, true) => format!("{}={}", broker.address, join_host_port(&host, port(broker))),
                (_, false) => format!("{}=localhost:{}", broker.address, SUGGESTED_PORT + index),
            };
            if entry.contains('[') {
                format!(" --address-map '{entry}'")
            } else {
                format!(" --address-map {entry}")
            }
        };

        // The address comes from the broker, and the user may paste the flags into a shell.
        let valid = unmapped().filter(|(_, broker)| parse_address(&broker.address).is_some());
        let flags: String = valid.take(SUGGESTED_ENTRIES_MAX).map(flag).collect();
        let action = if share_a_host {
            "try"
        } else {
            "use --proxy, or forward a local port to each broker and try"
        };
        (!flags.is_empty()).then(|| {
            format!(
                "the bootstrap address {bootstrap} works, but this advertised address does not: \
                 {action}{flags}"
            )
        })
    }

    fn apply(&self, address: &str) -> String {
        self.get(address).unwrap_or_else(|| address.to_owned())
    }
}

impl Entry {
    fn parse(text: &str) -> Option<Entry> {
        let (advertised, reachable) = text.split_once('=')?;
        let suffix = advertised.strip_prefix('*');
        let advertised = parse_address(suffix.unwrap_or(advertised))?;
        let reachable = parse_address(reachable)?;
        let has_hosts =
            (suffix.is_some() || !advertised.host.is_empty()) && !reachable.host.is_empty();
        has_hosts.then_some(Entry { is_wildcard: suffix.is_some(), advertised, reachable })
    }

    fn matches(&self, address: &HostPort) -> bool {
        let HostPort { host, port } = &self.advertised;
        let is_host = if self.is_wildcard {
            // The brackets keep a suffix from matching a part of an IPv6 address.
            with_brackets(&address.host).ends_with(&with_brackets(host))
        } else {
            address.host == *host
        };
        is_host && (*port == NO_PORT || *port == address.port)
    }
}

fn parse_address(text: &str) -> Option<HostPort> {
    HostPort::parse_strict(text, NO_PORT)
}

/// Gives the names of the loopback address one spelling. A port forward usually listens on all of
/// them.
fn canonical(address: &str) -> String {
    match split_host_port(address) {
        Some(("127.0.0.1" | "::1", port)) => format!("localhost:{port}"),
        Some(_) | None => address.to_ascii_lowercase(),
    }
}

/// Normalizes a `bootstrap.servers` entry to `host:port`: removes any `PROTOCOL://` prefix, and
/// adds port 9092 if there is none.
pub fn with_port(server: &str) -> String {
    let server = server.rsplit_once("://").map_or(server, |(_, server)| server);
    let is_bare_ipv6 = !server.starts_with('[') && server.matches(':').count() > 1;
    if is_bare_ipv6 {
        join_host_port(server, 9092)
    } else if HostPort::parse(server).is_some() {
        server.to_owned()
    } else {
        format!("{server}:9092")
    }
}
