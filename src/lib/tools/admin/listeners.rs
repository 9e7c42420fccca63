//! Parses and validates listener and voter addresses in broker configs.

use std::collections::BTreeMap;
use std::net::UdpSocket;

use crate::config::{Settings, items, items_of};
use crate::tools::ToolError;
use crate::types::{BrokerId, HostPort, is_loopback, split_host_port};

/// The addresses in `listeners` or `advertised.listeners`, each as `host:port`; the host may be
/// empty.
#[derive(Debug, Default)]
pub struct Listeners {
    /// The name and address of each client listener.
    pub clients: Vec<(String, String)>,
    /// The address of the first listener that is in `controller.listener.names`.
    pub controller: Option<String>,
}

impl Listeners {
    /// Parses the config `key`. Fails if it has no client listener or a duplicate name.
    pub fn parse(settings: &Settings, key: &str) -> Result<Listeners, ToolError> {
        let mut parsed = Listeners::default();
        let Some(list) = settings.get(key) else { return Ok(parsed) };
        for listener in items(list) {
            let (name, address) = listener
                .split_once("://")
                .filter(|(name, _)| !name.is_empty())
                .ok_or_else(|| {
                ToolError::invalid(format!(
                    "invalid listener '{listener}' in {key}: expected NAME://HOST:PORT"
                ))
            })?;
            if items_of(settings, "controller.listener.names")
                .any(|controller| controller.eq_ignore_ascii_case(name))
            {
                parsed.controller.get_or_insert_with(|| address.to_owned());
            } else if parsed.address_of(name).is_some() {
                return Err(ToolError::invalid(format!("{key} has two listeners named {name}"))
                    .hint(
                        "give each listener a unique name, and set its protocol with \
                         listener.security.protocol.map=NAME:PLAINTEXT,…",
                    ));
            } else {
                parsed.clients.push((name.to_owned(), address.to_owned()));
            }
        }

        if parsed.clients.is_empty() {
            return Err(ToolError::invalid(format!("{key} has no listener for clients: '{list}'"))
                .hint(
                    "every node is also a broker; add a listener that is not in \
                     controller.listener.names",
                ));
        }
        Ok(parsed)
    }

    /// Fails if a client listener appears to be meant for the controller. Clients could use it to
    /// bypass authentication.
    pub fn check_controller(&self, settings: &Settings, is_voter: bool) -> Result<(), ToolError> {
        let has_role = items_of(settings, "process.roles").any(|role| role == "controller");
        let is_listened_on = |name: &str| {
            items_of(settings, "listeners").any(|listener| {
                listener.split_once("://").is_some_and(|(own, _)| own.eq_ignore_ascii_case(name))
            })
        };
        let is_misspelt = (has_role || is_voter)
            && !items_of(settings, "controller.listener.names").all(is_listened_on);
        if self.clients.len() > 1
            && (is_misspelt
                || (has_role && self.controller.is_none())
                || self.address_of("CONTROLLER").is_some())
        {
            return Err(ToolError::invalid(
                "the controller listener is not in controller.listener.names, so it would accept \
                 client connections",
            )
            .hint("set controller.listener.names=NAME to its name in listeners"));
        }
        Ok(())
    }

    /// Returns the address of the client listener with this name, ignoring case.
    pub fn address_of(&self, name: &str) -> Option<&str> {
        self.clients
            .iter()
            .find(|(named, _)| named.eq_ignore_ascii_case(name))
            .map(|(_, address)| address.as_str())
    }
}

/// Gives `:PORT` the host 127.0.0.1, so that only an explicit host opens a port to the network.
/// Kafka's `listeners` config has the opposite rule: see [`with_default_host`].
pub fn with_loopback_host(address: &str) -> String {
    match address.strip_prefix(':').map(str::parse::<u16>) {
        Some(Ok(port)) => format!("127.0.0.1:{port}"),
        Some(Err(_)) | None => address.to_owned(),
    }
}

/// Validates a bind address: `[HOST]:PORT`, or `fd:N` for an inherited socket.
pub fn parse_listen_address(value: &str) -> Result<String, String> {
    let address = with_loopback_host(value);
    if address.starts_with("fd:") || parse_host_port(&address).is_some() {
        Ok(address)
    } else {
        Err(format!("invalid address '{value}': expected HOST:PORT"))
    }
}

/// Parses an advertised address. Wildcard addresses are rejected.
pub fn parse_advertised_address(value: &str) -> Result<HostPort, String> {
    let advertised = parse_host_port(value)
        .ok_or_else(|| format!("invalid address '{value}': expected HOST:PORT"))?;
    if advertised.is_wildcard() {
        return Err(format!(
            "cannot advertise the wildcard address '{value}': use a host name or address that \
             clients can reach"
        ));
    }
    Ok(advertised)
}

/// Parses `HOST:PORT`, and rejects a host that is empty, too long or part of a URL.
pub fn parse_host_port(address: &str) -> Option<HostPort> {
    /// RFC 1035.
    const HOST_BYTES_MAX: usize = 253;
    let parsed = HostPort::parse(address)?;
    let is_host = (1..=HOST_BYTES_MAX).contains(&parsed.host.len())
        && !parsed.host.contains(|c: char| c.is_whitespace() || "/@".contains(c));
    is_host.then_some(parsed)
}

/// Parses a voter list such as `1@host:port,2@host:port`.
pub fn parse_voters(value: &str) -> Result<BTreeMap<BrokerId, String>, String> {
    let mut peers = BTreeMap::new();
    for peer in value.split(',') {
        let parsed = peer.trim().split_once('@').and_then(|(id, address)| {
            Some((id.parse().ok().and_then(BrokerId::new)?, parse_host_port(address)?))
        });
        let Some((id, address)) = parsed else {
            return Err(format!("invalid peer '{peer}': expected ID@HOST:PORT"));
        };
        if address.port == 0 && value.contains(',') {
            return Err(format!("invalid peer '{peer}': other nodes cannot connect to port 0"));
        }
        let address = address.to_string();
        if peers.iter().any(|(other, known)| *other != id && *known == address) {
            return Err(format!("two nodes have the address {address}"));
        }
        if peers.insert(id, address).is_some() {
            return Err(format!("duplicate node id {id} in '{value}'"));
        }
    }
    Ok(peers)
}

/// Replaces the empty host of a bind address with [`wildcard_host`].
pub fn with_default_host(address: &str) -> String {
    if address.starts_with(':') {
        format!("{}{address}", wildcard_host())
    } else {
        address.to_owned()
    }
}

/// Returns `[::]` if the system supports dual-stack sockets, and `0.0.0.0` otherwise.
pub fn wildcard_host() -> &'static str {
    if crate::os::sys::is_dual_stack() && UdpSocket::bind("[::1]:0").is_ok() {
        "[::]"
    } else {
        "0.0.0.0"
    }
}

/// Returns the host of `HOST:PORT` without brackets, or `None` for an inherited socket.
pub fn host_of(address: &str) -> Option<&str> {
    split_host_port(address).map(|(host, _)| host).filter(|host| *host != "fd")
}

fn port_of(address: &str) -> Option<&str> {
    split_host_port(address).map(|(_, port)| port)
}

/// Fails if `controller.quorum.bootstrap.servers` (KIP-853) names another node. Without a voter
/// list, each node would form its own cluster.
pub fn check_standalone(
    settings: &Settings,
    bound: &Listeners,
    advertised: &Listeners,
) -> Result<(), ToolError> {
    let is_own = |address: &str| {
        let is_ours = |host: &str| {
            is_loopback(host)
                || advertised
                    .clients
                    .iter()
                    .any(|(_, advertised)| host_of(advertised) == Some(host))
        };
        let is_here =
            |own: &str| host_of(address).is_some_and(is_ours) && port_of(own) == port_of(address);
        advertised.controller.as_deref() == Some(address)
            || bound.controller.as_deref().is_some_and(|own| own == address || is_here(own))
    };
    match items_of(settings, "controller.quorum.bootstrap.servers").find(|address| !is_own(address))
    {
        Some(other) => Err(ToolError::invalid(format!(
            "controller.quorum.bootstrap.servers contains {other}, which is not a listener of \
             this node"
        ))
        .hint(
            "list the voters with their node ids: use controller.quorum.voters=1@HOST:PORT,… or \
             --peers",
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_are_numbers_and_addresses() {
        let parsed = parse_voters("1@127.0.0.1:1,2@h:2, 3@[::1]:3").expect("three");
        let shown: Vec<String> =
            parsed.iter().map(|(id, address)| format!("{id} {address}")).collect();
        assert_eq!(shown, ["1 127.0.0.1:1", "2 h:2", "3 [::1]:3"]);
        for (text, words) in [
            ("", "expected ID@HOST:PORT"),
            ("1@h:1,1@h:2,3@h:3", "duplicate node id 1"),
            ("-1@h:1", "expected ID@HOST:PORT"),
            ("h:1", "expected ID@HOST:PORT"),
            ("1@h", "expected ID@HOST:PORT"),
            ("1@http://h:1", "expected ID@HOST:PORT"),
            ("1@h:1,2@h:2,3@h:0", "cannot connect to port 0"),
            ("1@h:1,2@h:2,3@h:2", "two nodes have the address h:2"),
        ] {
            assert!(parse_voters(text).expect_err(text).contains(words), "{text}");
        }
    }

    #[test]
    fn listeners_are_for_clients_or_for_the_controller() {
        for (listeners, expected) in [
            (" PLAINTEXT://[::1]:9092 ", r#"[("PLAINTEXT", "[::1]:9092")] None"#),
            (
                "controller://a:2,PLAINTEXT://:1,OPEN://a:1",
                r#"[("PLAINTEXT", ":1"), ("OPEN", "a:1")] Some("a:2")"#,
            ),
            ("OPEN://a:1,open://a:2", "two listeners named open"),
            ("CONTROLLER://a:2", "no listener for clients"),
            ("a:1", "expected NAME://HOST:PORT"),
            ("://a:1", "expected NAME://HOST:PORT"),
        ] {
            let settings = [("listeners", listeners), ("controller.listener.names", "CONTROLLER")];
            let got = match Listeners::parse(
                &settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
                "listeners",
            ) {
                Ok(Listeners { clients, controller }) => format!("{clients:?} {controller:?}"),
                Err(failure) => failure.message,
            };
            assert!(got.contains(expected), "{listeners}: {got}");
        }
    }
}
