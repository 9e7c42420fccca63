//! Kafka's keys for where a node listens, who it is and where its data lies, as the flags of `klog serve` that say the same.
//! Must never know what a flag does.

use klog::broker::{is_controllers, protocol_of};
use klog::config::{Settings, items_of};

use crate::exit::Failure;
use crate::flags::items;

/// The flag that a key stands for and its value there, or why klog cannot do that. Nothing where the key is a setting like any other, or `set`
/// holds its newer name, which counts. Listeners are not among them: other keys say what they are for ([`Listeners`]).
pub fn flag_of(key: &str, value: &str, set: &Settings) -> Option<(&'static str, Result<String, String>)> {
    Some(match key {
        "node.id" => ("node-id", Ok(value.to_owned())),
        "broker.id" if value != "-1" && !set.contains_key("node.id") => ("node-id", Ok(value.to_owned())),
        "log.dirs" => ("data", only(value).map(str::to_owned)),
        "log.dir" if !set.contains_key("log.dirs") => ("data", only(value).map(str::to_owned)),
        "controller.quorum.voters" if items(value).next().is_some() => ("peers", Ok(value.to_owned())),
        _ => return None,
    })
}

/// The addresses in `listeners` or `advertised.listeners`, each as `host:port`; the host may be empty.
#[derive(Debug, Default)]
pub struct Listeners {
    /// Those for clients, each behind its name.
    pub clients: Vec<(String, String)>,
    /// The first that `controller.listener.names` names.
    pub controller: Option<String>,
}

impl Listeners {
    /// Reads `key`. It is an error where it has no listener for clients, or a name twice.
    pub fn of(set: &Settings, key: &str) -> Result<Listeners, Failure> {
        let mut read = Listeners::default();
        let Some(list) = set.get(key) else { return Ok(read) };
        for listener in items(list) {
            let (name, address) = listener
                .split_once("://")
                .filter(|(name, _)| !name.is_empty())
                .ok_or_else(|| Failure::usage(format!("invalid listener '{listener}' in {key}: expected NAME://HOST:PORT")))?;
            if is_controllers(set, name) {
                read.controller.get_or_insert_with(|| address.to_owned());
            } else if read.address_of(name).is_some() {
                return Err(Failure::usage(format!("{key} has two listeners named {name}"))
                    .hint("give each listener a unique name, and set its protocol with listener.security.protocol.map=NAME:PLAINTEXT,…"));
            } else {
                read.clients.push((name.to_owned(), address.to_owned()));
            }
        }
        if read.clients.is_empty() {
            return Err(Failure::usage(format!("{key} has no listener for clients: '{list}'"))
                .hint("every node is also a broker; add a listener that is not in controller.listener.names"));
        }
        Ok(read)
    }

    /// Fails where one of several for clients may be meant for the controller: it would let clients in that the others keep out.
    pub fn check_controller(&self, set: &Settings, is_voter: bool) -> Result<(), Failure> {
        let has_role = items_of(set, "process.roles").any(|role| role == "controller");
        let is_listened_on = |name: &str| {
            items_of(set, "listeners").any(|listener| listener.split_once("://").is_some_and(|(own, _)| own.eq_ignore_ascii_case(name)))
        };
        let is_misspelt = (has_role || is_voter) && !items_of(set, "controller.listener.names").all(is_listened_on);
        if 1 < self.clients.len() && (is_misspelt || (has_role && self.controller.is_none()) || self.address_of("CONTROLLER").is_some()) {
            return Err(Failure::usage(
                "the controller listener is not in controller.listener.names, so it would accept client connections",
            )
            .hint("set controller.listener.names=NAME to its name in listeners"));
        }
        Ok(())
    }

    /// The address of the listener for clients that has this name.
    pub fn address_of(&self, name: &str) -> Option<&str> {
        self.clients.iter().find(|(named, _)| named.eq_ignore_ascii_case(name)).map(|(_, address)| address.as_str())
    }
}

/// What nodes say to each other is never in TLS, and nobody is to start without the TLS that was named.
pub fn check_between_nodes(set: &Settings) -> Result<(), Failure> {
    for key in ["security.inter.broker.protocol", "inter.broker.listener.name", "controller.listener.names"] {
        if items_of(set, key).any(|name| protocol_of(set, name).to_ascii_uppercase().ends_with("SSL")) {
            return Err(Failure::usage(format!("{key} requires TLS between nodes, which is not supported")).hint(
                "use PLAINTEXT (see listener.security.protocol.map): \
                 nodes authenticate with the cluster secret, and records are sent unencrypted",
            ));
        }
    }
    Ok(())
}

/// Where Kafka would look for its controllers (KIP-853).
pub fn controllers(set: &Settings) -> impl Iterator<Item = &str> {
    items_of(set, "controller.quorum.bootstrap.servers")
}

/// The one thing in a list.
fn only(list: &str) -> Result<&str, String> {
    let mut items = items(list);
    match (items.next(), items.next()) {
        (Some(only), None) => Ok(only),
        (_, _) => Err(format!("expected exactly one directory, got '{list}'")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_flags() {
        let none = Settings::new();
        let newer = Settings::from(["node.id", "log.dirs"].map(|key| (key.to_owned(), String::new())));
        for (key, value, set, expected) in [
            ("broker.id", "2", &none, "node-id 2"),
            ("broker.id", "2", &newer, "nothing"),
            ("broker.id", "-1", &none, "nothing"),
            ("log.dirs", "/data,", &newer, "data /data"),
            ("log.dirs", "/a,/b", &newer, "refused"),
            ("log.dirs", "", &newer, "refused"),
            ("log.dir", "/data", &none, "data /data"),
            ("log.dir", "/data", &newer, "nothing"),
            ("controller.quorum.voters", "1@a:1,2@b:1", &newer, "peers 1@a:1,2@b:1"),
            ("controller.quorum.voters", "", &newer, "nothing"),
            ("num.partitions", "3", &newer, "nothing"),
        ] {
            let got = match flag_of(key, value, set) {
                Some((flag, Ok(value))) => format!("{flag} {value}"),
                Some((_, Err(_))) => "refused".to_owned(),
                None => "nothing".to_owned(),
            };
            assert_eq!(got, expected, "{key}={value}");
        }
    }

    #[test]
    fn listeners_are_for_clients_or_for_the_controller() {
        for (listeners, expected) in [
            (" PLAINTEXT://[::1]:9092 ", r#"[("PLAINTEXT", "[::1]:9092")] None"#),
            ("controller://a:2,PLAINTEXT://:1,OPEN://a:1", r#"[("PLAINTEXT", ":1"), ("OPEN", "a:1")] Some("a:2")"#),
            ("OPEN://a:1,open://a:2", "two listeners named open"),
            ("CONTROLLER://a:2", "no listener for clients"),
            ("a:1", "expected NAME://HOST:PORT"),
            ("://a:1", "expected NAME://HOST:PORT"),
        ] {
            let set = [("listeners", listeners), ("controller.listener.names", "CONTROLLER")];
            let got = match Listeners::of(&set.map(|(key, value)| (key.to_owned(), value.to_owned())).into(), "listeners") {
                Ok(Listeners { clients, controller }) => format!("{clients:?} {controller:?}"),
                Err(failure) => failure.message,
            };
            assert!(got.contains(expected), "{listeners}: {got}");
        }
    }
}
