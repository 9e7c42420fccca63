//! Kafka's keys for where a node listens, who it is and where its data lies, as the flags of `klog serve` that say the same.
//! Must never know what a flag does.

use klog::broker::security_protocol;
use klog::config::Settings;

use crate::exit::Failure;
use crate::flags::items;

/// The name of Kafka's listener where `listeners` is not set.
const UNNAMED: &str = "PLAINTEXT";

/// The flag that a key stands for and its value there, or why klog cannot do that. Nothing where the key is a setting like any other, or `set`
/// holds its newer name, which counts. Listeners are not among them: other keys say what they are for ([`Listeners`]).
pub fn flag_of(key: &str, value: &str, set: &Settings) -> Option<(&'static str, Result<String, String>)> {
    Some(match key {
        "node.id" => ("node-id", Ok(value.to_owned())),
        "broker.id" if !set.contains_key("node.id") => ("node-id", Ok(value.to_owned())),
        "log.dirs" => ("data", only(value).map(str::to_owned)),
        "log.dir" if !set.contains_key("log.dirs") => ("data", only(value).map(str::to_owned)),
        "controller.quorum.voters" if items(value).next().is_some() => ("peers", Ok(value.to_owned())),
        _ => return None,
    })
}

/// The addresses in `listeners` or `advertised.listeners`, each as `host:port`; the host may be empty.
#[derive(Debug, Default)]
pub struct Listeners {
    /// The one for clients.
    pub clients: Option<String>,
    /// The first that `controller.listener.names` names.
    pub controller: Option<String>,
}

impl Listeners {
    /// Reads `key`. It is an error where it has several listeners for clients, or none, or one that is to speak otherwise than the node does.
    pub fn of(set: &Settings, key: &str) -> Result<Listeners, Failure> {
        // The listener that Kafka has where none is named goes by the map, too.
        if !set.contains_key("listeners") && !protocol_of(set, UNNAMED).eq_ignore_ascii_case(UNNAMED) {
            check_protocol(set, "listener.security.protocol.map", UNNAMED)?;
        }
        let Some(list) = set.get(key) else { return Ok(Listeners::default()) };
        let wrong = |listener: &str| Failure::usage(format!("'{listener}' in {key} is not NAME://HOST:PORT"));
        let all: Vec<_> =
            items(list).map(|listener| listener.split_once("://").ok_or_else(|| wrong(listener))).collect::<Result<_, _>>()?;
        let is_controllers = |name: &str| items_of(set, "controller.listener.names").any(|named| named.eq_ignore_ascii_case(name));
        let (controllers, clients): (Vec<_>, Vec<_>) = all.into_iter().partition(|(name, _)| is_controllers(name));
        let [(name, address)] = clients[..] else {
            return Err(Failure::usage(format!("{key} has {} listeners for clients, and a node has one: '{list}'", clients.len())).hint(
                "keep one in listeners and in advertised.listeners, beside those of controller.listener.names; a node that is alone and \
                 advertises nothing tells each client the address that it came to",
            ));
        };
        check_protocol(set, key, name)?;
        Ok(Listeners { clients: Some(address.to_owned()), controller: controllers.first().map(|(_, address)| (*address).to_owned()) })
    }
}

/// What a listener speaks goes by its name in Kafka. In klog other settings say that, and nobody is to listen without the TLS that was named.
fn check_protocol(set: &Settings, key: &str, name: &str) -> Result<(), Failure> {
    let (protocol, spoken) = (protocol_of(set, name), security_protocol(set));
    if protocol.eq_ignore_ascii_case(spoken) {
        return Ok(());
    }
    let meaning = if protocol == name { String::new() } else { format!(", which is to speak {protocol}") };
    let hint = match protocol.eq_ignore_ascii_case(UNNAMED) {
        true => "here ssl.keystore.location and sasl.enabled.mechanisms count wherever they are set: take them out",
        false => "ssl.keystore.location makes it speak TLS, sasl.enabled.mechanisms ask for a login; --listen and --advertise take no name",
    };
    Err(Failure::usage(format!("{key} names {name}{meaning}, and this node's one listener is {spoken}")).hint(hint))
}

/// The same for what nodes say to each other, which is never in TLS.
pub fn check_between_nodes(set: &Settings) -> Result<(), Failure> {
    for key in ["security.inter.broker.protocol", "inter.broker.listener.name", "controller.listener.names"] {
        if items_of(set, key).any(|name| protocol_of(set, name).to_ascii_uppercase().ends_with("SSL")) {
            return Err(Failure::usage(format!("{key} asks for TLS between nodes, and klog has none there"))
                .hint("without that key they know each other by the cluster's secret, and records travel in clear"));
        }
    }
    Ok(())
}

fn protocol_of<'a>(set: &'a Settings, name: &'a str) -> &'a str {
    let mut pairs = items_of(set, "listener.security.protocol.map").filter_map(|pair| pair.split_once(':'));
    pairs.find(|(named, _)| named.trim().eq_ignore_ascii_case(name)).map_or(name, |(_, protocol)| protocol.trim())
}

/// Where Kafka would look for its controllers (KIP-853).
pub fn controllers(set: &Settings) -> impl Iterator<Item = &str> {
    items_of(set, "controller.quorum.bootstrap.servers")
}

fn items_of<'a>(set: &'a Settings, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    items(set.get(key).map_or("", String::as_str))
}

/// The one thing in a list.
fn only(list: &str) -> Result<&str, String> {
    let mut items = items(list);
    match (items.next(), items.next()) {
        (Some(only), None) => Ok(only),
        (_, _) => Err(format!("klog has one, not '{list}'")),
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
    fn one_listener_is_for_clients() {
        for (listeners, expected) in [
            (" PLAINTEXT://[::1]:9092 ", "[::1]:9092 -"),
            ("controller://a:2,PLAINTEXT://:1", ":1 a:2"),
            ("OPEN://a:1,CONTROLLER://a:2", "a:1 a:2"),
            ("SAFE://a:1", "names SAFE, which is to speak SSL"),
            ("SSL://a:1", "names SSL, and"),
            ("PLAINTEXT://a:1,OPEN://a:2", "2 listeners for clients"),
            ("CONTROLLER://a:2", "0 listeners for clients"),
            ("a:1", "is not NAME://HOST:PORT"),
        ] {
            let set = [
                ("listeners", listeners),
                ("controller.listener.names", "CONTROLLER"),
                ("listener.security.protocol.map", "CONTROLLER:PLAINTEXT, OPEN:PLAINTEXT,SAFE:SSL,SSL:SSL"),
            ];
            let shown = |address: Option<String>| address.unwrap_or_else(|| "-".to_owned());
            let got = match Listeners::of(&set.map(|(key, value)| (key.to_owned(), value.to_owned())).into(), "listeners") {
                Ok(Listeners { clients, controller }) => format!("{} {}", shown(clients), shown(controller)),
                Err(failure) => failure.message,
            };
            assert!(got.contains(expected), "{listeners}: {got}");
        }
    }
}
