//! Client listener configuration (KIP-103): names, security protocols and per-listener overrides.

use crate::config::{self, JAAS, Settings, items_of};
use crate::security::{DeclaredUsers, PLAIN_MODULE};
use crate::types::HostPort;

use super::ServerConfig;
use super::inter_broker::{LISTENER_KEYS, PROTOCOL, TLS_MODE, TlsMode, is_plaintext_by_omission};
use super::protocol_map::{PROTOCOL_MAP, protocol_of};

pub const MECHANISMS: &str = "sasl.enabled.mechanisms";
/// The mechanism prefixes that [`JAAS`] may have. If a misspelled prefix were ignored, PLAIN would
/// accept all of the cluster's users instead of the declared ones.
const MECHANISM_PREFIXES: [&str; 5] =
    ["plain.", "scram-sha-256.", "scram-sha-512.", "oauthbearer.", "gssapi."];
/// Kafka's default listener name.
const DEFAULT_NAME: &str = "PLAINTEXT";
/// The name of the inter-broker listener if no config names it.
const INTER_BROKER: &str = "CONTROLLER";

/// The path of the node's key store.
pub const KEYSTORE_LOCATION: &str = "ssl.keystore.location";

/// The node's certificate chain as PEM text, an alternative to [`KEYSTORE_LOCATION`].
pub const KEYSTORE_CHAIN: &str = "ssl.keystore.certificate.chain";

/// Whether clients must present a certificate.
pub const CLIENT_AUTH: &str = "ssl.client.auth";

/// The configuration of one client listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerConfig {
    /// The listener name, case-insensitive. Clients receive the addresses of the listeners with the
    /// same name on other nodes. The security protocol comes from `listener.security.protocol.map`,
    /// or from the name itself.
    pub name: String,
    /// See [`ServerConfig::listen`].
    pub listen: String,
    /// See [`ServerConfig::advertise`].
    pub advertise: Option<HostPort>,
}

/// An inconsistent listener configuration. A node refuses to start rather than run with less
/// security than was configured.
#[derive(Debug, thiserror::Error)]
pub enum ListenerError {
    /// Two listeners have the same name.
    #[error(
        "two listeners are named {name}: give each its own name and map the names to protocols in \
         {PROTOCOL_MAP}"
    )]
    Twice {
        /// The duplicate name.
        name: String,
    },
    /// `listener.security.protocol.map` is malformed or ambiguous.
    #[error(
        "{PROTOCOL_MAP} has an invalid entry '{pair}': expected NAME:PROTOCOL, with one protocol \
         per name"
    )]
    Map {
        /// The entry that is not `NAME:PROTOCOL`, or that contradicts an earlier entry for the same
        /// name.
        pair: String,
    },
    /// A listener has no security protocol.
    #[error(
        "listener {name} has no security protocol: set {PROTOCOL_MAP}={name}:PLAINTEXT (or SSL, \
         SASL_PLAINTEXT, SASL_SSL)"
    )]
    NoProtocol {
        /// The listener name.
        name: String,
    },
    /// A config that the listener's protocol requires is missing.
    #[error("listener {name} uses {protocol}, which needs {key}")]
    Lacks {
        /// The listener name.
        name: String,
        /// The listener's security protocol.
        protocol: &'static str,
        /// The missing config key.
        key: &'static str,
    },
    /// A security config is set, but no listener uses a protocol to which it applies.
    #[error("{key} is set but applies to no listener: it needs a listener that uses {protocols}")]
    Unused {
        /// The config key, as given.
        key: String,
        /// The protocols to which it would apply.
        protocols: &'static str,
    },
    /// A `sasl.jaas.config` key lacks a valid mechanism prefix. Kafka would silently ignore it.
    #[error("{key} would be ignored: declare PLAIN users in listener.name.NAME.plain.{JAAS}")]
    LooseModule {
        /// The config key, as given.
        key: String,
    },
    /// The login module for PLAIN is unsupported or malformed.
    #[error(
        "invalid {JAAS} for PLAIN on listener {name}: expected {PLAIN_MODULE} required \
         user_NAME=\"PASSWORD\" …;"
    )]
    OtherModule {
        /// The listener's name.
        name: String,
    },
    /// A `listener.name.NAME.*` config refers to a listener that does not exist.
    #[error("{key} matches no listener of this node: the valid names in a config key are {names}")]
    NoSuch {
        /// The config key, as given.
        key: String,
        /// The valid listener names, separated by commas.
        names: String,
    },
    /// Clients on the network must use TLS, and no config says whether the nodes must.
    #[error(
        "clients must use TLS, but the nodes would replicate their records in plaintext: set \
         {PROTOCOL}=SSL, or allow plaintext between the nodes with {TLS_MODE}=disabled"
    )]
    PlaintextBetweenNodes,
}

impl ServerConfig {
    /// Returns all client listeners with upper-case names, starting with that of
    /// [`ServerConfig::listen`].
    pub fn listeners(&self) -> Vec<ListenerConfig> {
        let name =
            self.listener_name.clone().unwrap_or_else(|| default_name(&self.settings).to_owned());
        let first =
            ListenerConfig { name, listen: self.listen.clone(), advertise: self.advertise.clone() };
        let all = [first].into_iter().chain(self.more_listeners.iter().cloned());
        all.map(|listener| ListenerConfig { name: listener.name.to_ascii_uppercase(), ..listener })
            .collect()
    }

    /// Checks that each listener has the configs that its protocol needs, and that each security
    /// config applies to some listener.
    pub fn check_listeners(&self) -> Result<(), ListenerError> {
        check_map(&self.settings)?;
        let mut all: Vec<(String, Protocol)> = Vec::new();
        for ListenerConfig { name, .. } in self.listeners() {
            if all.iter().any(|(other, _)| *other == name) {
                return Err(ListenerError::Twice { name });
            }
            let protocol = Protocol::of(&self.settings, &name)?;
            let settings = listener_settings(&self.settings, &name);
            for (key, is_needed) in [
                (KEYSTORE_LOCATION, protocol.has_tls && !has_keystore(&settings)),
                (MECHANISMS, protocol.has_sasl),
            ] {
                if is_needed && set(&settings, key).is_none() {
                    return Err(ListenerError::Lacks { name, protocol: protocol.name(), key });
                }
            }
            declared_users(&settings, &name)?;
            all.push((name, protocol));
        }

        if is_plaintext_by_omission(self) {
            return Err(ListenerError::PlaintextBetweenNodes);
        }
        let mut inter_broker = Vec::new();
        if self.cluster.is_some() && TlsMode::of(&self.settings) != TlsMode::Disabled {
            let names: Vec<_> = inter_broker_listeners(&self.settings).map(str::to_owned).collect();
            if !has_keystore(&inter_broker_settings(&self.settings)) {
                return Err(ListenerError::Lacks {
                    name: names.join("/"),
                    protocol: "TLS between nodes",
                    key: KEYSTORE_LOCATION,
                });
            }
            inter_broker.extend(
                names.into_iter().map(|name| (name, Protocol { has_tls: true, has_sasl: false })),
            );
        }

        for (key, value) in &self.settings {
            let applies_between_nodes = !inter_broker.is_empty()
                && check_applies(&self.settings, &inter_broker, key, value).is_ok();
            if !applies_between_nodes {
                check_applies(&self.settings, &all, key, value)?;
            }
        }
        Ok(())
    }
}

/// Checks that a config takes effect on at least one of the listeners in `all`.
fn check_applies(
    settings: &Settings,
    all: &[(String, Protocol)],
    key: &str,
    value: &str,
) -> Result<(), ListenerError> {
    let (listener, plain) =
        config::of_listener(key).map_or((None, key), |(name, plain)| (Some(name), plain));
    let targets: Vec<_> = all
        .iter()
        .filter(|(name, _)| listener.is_none_or(|listener| matches_listener(listener, name)))
        .collect();
    if targets.is_empty() {
        if listener.is_some_and(|name| is_controllers(settings, name)) {
            return Ok(());
        }
        let names: Vec<String> = all.iter().map(|(name, _)| name.to_ascii_lowercase()).collect();
        return Err(ListenerError::NoSuch { key: key.to_owned(), names: names.join(", ") });
    }

    let is_sasl_config = plain == MECHANISMS
        || plain.ends_with(JAAS)
        || plain.ends_with("sasl.oauthbearer.jwks.endpoint.url");
    let protocols = match (plain, value) {
        (_, "") | (CLIENT_AUTH, "none") => return Ok(()),
        (_, _)
            if plain
                .strip_suffix(JAAS)
                .is_some_and(|mechanism| !MECHANISM_PREFIXES.contains(&mechanism)) =>
        {
            return Err(ListenerError::LooseModule { key: key.to_owned() });
        }
        (KEYSTORE_LOCATION | KEYSTORE_CHAIN | "ssl.keystore.key", _)
            if !targets.iter().any(|(_, protocol)| protocol.has_tls) =>
        {
            "SSL or SASL_SSL"
        }
        (CLIENT_AUTH, _) if !targets.iter().any(|(_, protocol)| protocol.has_tls) => {
            "SSL or SASL_SSL, with ssl.keystore.location"
        }
        (_, _) if is_sasl_config && !targets.iter().any(|(_, protocol)| protocol.has_sasl) => {
            "SASL_PLAINTEXT or SASL_SSL"
        }
        (_, _) => return Ok(()),
    };
    Err(ListenerError::Unused { key: key.to_owned(), protocols })
}

/// A listener name in a config key must be in lower case. Kafka ignores any other spelling and
/// falls back to the broker-wide value.
fn matches_listener(in_key: &str, name: &str) -> bool {
    in_key == name.to_ascii_lowercase()
}

/// Checks that the protocol map is well-formed and has one protocol per name. Ignoring an entry
/// could leave a listener without TLS.
fn check_map(settings: &Settings) -> Result<(), ListenerError> {
    let is_wrong = |pair: &&str| {
        pair.split_once(':').is_none_or(|(name, protocol)| {
            !protocol_of(settings, name.trim()).eq_ignore_ascii_case(protocol.trim())
        })
    };
    items_of(settings, PROTOCOL_MAP)
        .find(is_wrong)
        .map_or(Ok(()), |pair| Err(ListenerError::Map { pair: pair.to_owned() }))
}

/// Returns whether `name` is in `controller.listener.names`. Such a listener does not serve
/// clients.
pub fn is_controllers(settings: &Settings, name: &str) -> bool {
    items_of(settings, "controller.listener.names").any(|named| named.eq_ignore_ascii_case(name))
}

/// Returns the name of an unnamed listener: the protocol that the TLS and SASL configs imply. If
/// the protocol map has another protocol for `PLAINTEXT`, the listener keeps that name, as in
/// Kafka.
fn default_name(settings: &Settings) -> &'static str {
    if !protocol_of(settings, DEFAULT_NAME).eq_ignore_ascii_case(DEFAULT_NAME) {
        return DEFAULT_NAME;
    }
    let has_sasl = set(settings, MECHANISMS).is_some();
    Protocol { has_tls: has_keystore(settings), has_sasl }.name()
}

/// A listener's security protocol.
#[derive(Clone, Copy)]
pub struct Protocol {
    pub has_tls: bool,
    pub has_sasl: bool,
}

impl Protocol {
    pub fn of(settings: &Settings, name: &str) -> Result<Protocol, ListenerError> {
        let mut all = [false, true]
            .into_iter()
            .flat_map(|has_tls| [false, true].map(|has_sasl| Protocol { has_tls, has_sasl }));
        let found =
            all.find(|protocol| protocol.name().eq_ignore_ascii_case(protocol_of(settings, name)));
        found.ok_or_else(|| ListenerError::NoProtocol { name: name.to_owned() })
    }

    fn name(self) -> &'static str {
        match (self.has_tls, self.has_sasl) {
            (false, false) => "PLAINTEXT",
            (false, true) => "SASL_PLAINTEXT",
            (true, false) => "SSL",
            (true, true) => "SASL_SSL",
        }
    }
}

/// Returns the node's configs with the `listener.name.NAME.*` overrides of one listener applied.
pub fn listener_settings(settings: &Settings, name: &str) -> Settings {
    let own = settings.iter().filter_map(|(key, value)| {
        let (of, plain) = config::of_listener(key)?;
        matches_listener(of, name).then(|| (plain.to_owned(), value.clone()))
    });
    settings.clone().into_iter().chain(own).collect()
}

fn inter_broker_listeners(settings: &Settings) -> impl Iterator<Item = &str> {
    let [brokers, controllers] = LISTENER_KEYS.map(|key| items_of(settings, key).next());
    brokers.into_iter().chain([controllers.unwrap_or(INTER_BROKER)])
}

/// The node's configs with the overrides that apply between nodes.
pub fn inter_broker_settings(settings: &Settings) -> Settings {
    inter_broker_listeners(settings)
        .fold(settings.clone(), |settings, name| listener_settings(&settings, name))
}

/// Returns the users that the listener's PLAIN login module declares. As in Kafka, SCRAM users come
/// from the cluster metadata instead.
pub fn declared_users(
    settings: &Settings,
    name: &str,
) -> Result<Option<DeclaredUsers>, ListenerError> {
    let module = set(settings, &format!("plain.{JAAS}"));
    module
        .map(|text| {
            DeclaredUsers::read(text)
                .ok_or_else(|| ListenerError::OtherModule { name: name.to_owned() })
        })
        .transpose()
}

fn has_keystore(settings: &Settings) -> bool {
    set(settings, KEYSTORE_LOCATION).or(set(settings, KEYSTORE_CHAIN)).is_some()
}

/// Returns a config value, treating an empty one as unset.
pub fn set<'a>(settings: &'a Settings, name: &str) -> Option<&'a str> {
    settings.get(name).map(String::as_str).filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `names` lists the listeners. If it is empty, there is one unnamed listener.
    #[track_caller]
    fn check(names: &str, set: &str, expected: &str) {
        let mut names = names.split_whitespace().map(str::to_owned);
        let mut config = ServerConfig { listener_name: names.next(), ..ServerConfig::default() };
        config.more_listeners = names
            .map(|name| ListenerConfig { name, listen: String::new(), advertise: None })
            .collect();
        set.split_whitespace()
            .for_each(|setting| config::set(&mut config.settings, setting).expect("a setting"));
        let names: Vec<_> = config.listeners().into_iter().map(|listener| listener.name).collect();
        match config.check_listeners() {
            Ok(()) => assert_eq!(names.join(" "), expected),
            Err(error) => assert!(
                error.to_string().starts_with(expected) && expected.contains(' '),
                "{error}"
            ),
        }
    }

    #[test]
    fn unnamed_listener_takes_its_protocol_from_the_config() {
        check("", "", "PLAINTEXT");
        check("", "sasl.enabled.mechanisms=PLAIN", "SASL_PLAINTEXT");
        check("", "sasl.enabled.mechanisms=PLAIN ssl.keystore.location=f", "SASL_SSL");
        check(
            "",
            "listener.security.protocol.map=PLAINTEXT:SSL ssl.keystore.location=f",
            "PLAINTEXT",
        );
        check(
            "",
            "listener.security.protocol.map=PLAINTEXT:SSL",
            "listener PLAINTEXT uses SSL, which needs ssl.keystore.location",
        );
        check("", "ssl.client.auth=required", "ssl.client.auth is set but applies to no listener");
    }

    #[test]
    fn configs_that_would_weaken_security_are_rejected() {
        let map = "listener.security.protocol.map=IN:PLAINTEXT,OUT:sasl_plaintext,ODD:TLS";
        let with_map = |names, set: &str, expected| check(names, &format!("{map} {set}"), expected);
        with_map("in Out", "sasl.enabled.mechanisms=PLAIN", "IN OUT");
        with_map("in out", "listener.name.out.sasl.enabled.mechanisms=PLAIN", "IN OUT");
        with_map(
            "in out",
            "",
            "listener OUT uses SASL_PLAINTEXT, which needs sasl.enabled.mechanisms",
        );
        with_map(
            "out",
            "sasl.enabled.mechanisms=PLAIN listener.name.out.sasl.enabled.mechanisms=",
            "listener OUT uses",
        );
        with_map("in SSL", "", "listener SSL uses SSL, which needs ssl.keystore.location");
        with_map(
            "in PLAINTEXT",
            "sasl.enabled.mechanisms=PLAIN",
            "sasl.enabled.mechanisms is set but applies to no listener",
        );
        with_map(
            "in",
            "ssl.keystore.location=f",
            "ssl.keystore.location is set but applies to no listener",
        );
        let required = "ssl.keystore.location=f listener.name.in.ssl.client.auth=required";
        with_map(
            "in SSL",
            required,
            "listener.name.in.ssl.client.auth is set but applies to no listener",
        );
        with_map(
            "SSL",
            required,
            "listener.name.in.ssl.client.auth matches no listener of this node: the valid names \
             in a config key are ssl",
        );
        with_map(
            "SSL",
            "ssl.keystore.location=f listener.name.SSL.ssl.client.auth=none",
            "listener.name.SSL.ssl.client.auth matches no listener",
        );
        let own = "controller.listener.names=PLAINTEXT \
             listener.name.plaintext.sasl.enabled.mechanisms=PLAIN";
        check(
            "",
            own,
            "listener.name.plaintext.sasl.enabled.mechanisms is set but applies to no listener",
        );
        check(
            "",
            "listener.security.protocol.map=X:PLAINTEXT,x:SSL",
            "listener.security.protocol.map has an invalid entry 'x:SSL'",
        );
        check(
            "",
            "listener.security.protocol.map=PLAINTEXT=SSL",
            "listener.security.protocol.map has an invalid entry 'PLAINTEXT=SSL'",
        );
        with_map("SSL", &format!("{required} controller.listener.names=IN"), "SSL");
        let plain = "sasl.enabled.mechanisms=PLAIN";
        with_map(
            "in out",
            &format!("{plain} listener.name.out.scram-sha-256.sasl.jaas.config=m"),
            "IN OUT",
        );
        with_map(
            "in out",
            &format!("{plain} listener.name.out.plain.sasl.jaas.config=m"),
            "invalid sasl.jaas.config for PLAIN on listener OUT",
        );
        with_map(
            "in out",
            &format!("{plain} listener.name.in.gssapi.sasl.jaas.config=m"),
            "listener.name.in.gssapi.sasl.jaas.config is set but",
        );
        with_map(
            "out",
            &format!("{plain} sasl.jaas.config=m"),
            "sasl.jaas.config would be ignored",
        );
        for mechanism in ["plian", "PLAIN"] {
            let key = format!("listener.name.out.{mechanism}.sasl.jaas.config");
            check("out", &format!("{map} {plain} {key}=m"), &format!("{key} would be ignored"));
        }
        check("", "listener.security.protocol.map=X:SSL,X:SSL", "PLAINTEXT");
        with_map("in IN", "", "two listeners are named IN");
        with_map("in odd", "", "listener ODD has no security protocol");
        with_map("other", "", "listener OTHER has no security protocol");
    }
}
