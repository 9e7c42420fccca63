//! The file of `-F`: client properties that were written for another program, such as the `client.properties` of Kafka's tools or
//! kcat's configuration. Owns which of them count here; must never know what a verb does with them.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use anyhow::Context;
use clap::ArgMatches;
use klog::client::{ClientConfig, ConfigError, oauth_module_properties};
use klog::registry::URL_PROPERTY;
use klog::toolkit::properties::providers::Providers;
use klog::toolkit::properties::{self, Property};
use klog::types::shown_key;

use crate::exit::Failure;
use crate::flags::{in_kafkas_words, typed_properties};
use crate::output::Talk;
use crate::session::profiles::Profile;
use crate::session::registry;

/// The property that names brokers.
pub const BROKERS: &str = "bootstrap.servers";

/// The one that names who is asked for tokens.
const PROVIDER: &str = "sasl.oauthbearer.token.endpoint.url";

/// Properties of which the last that is set counts.
const SYNONYMS: &[&[&str]] = &[
    &["https.ca.location", "https.ca.pem"],
    &["sasl.mechanism", "sasl.mechanisms"],
    &["sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.id"],
    &["sasl.oauthbearer.client.credentials.client.secret", "sasl.oauthbearer.client.secret"],
    &["ssl.ca.location", "ssl.ca.pem", "ssl.truststore.certificates", "ssl.truststore.location"],
    &["ssl.certificate.location", "ssl.certificate.pem", "ssl.keystore.certificate.chain", "ssl.keystore.location"],
    &["ssl.key.location", "ssl.key.pem", "ssl.keystore.key"],
];

/// How the keys begin that say who is trusted, what is seen and what counts as stored. A value that klog cannot take is an error there; others
/// only tune, and should keep nobody from listing topics.
const BINDING: [&str; 7] = ["acks", BROKERS, "https.", "isolation.level", "sasl.", "security.", "ssl."];

/// These say who the other program is, and that it commits by itself. With them a look at a topic would take records from its group, or put
/// it out of that; and a group of our own would get the same records each time.
const OF_ITS_OWNER: [&str; 3] = ["group.id", "group.instance.id", "enable.auto.commit"];

/// What counts of one.
#[derive(Debug, Default)]
pub struct ClientFile {
    /// As it was typed.
    pub path: String,
    /// Its [`BROKERS`].
    pub brokers: Option<String>,
    /// The others, by Kafka's names; a client takes them in this order.
    pub properties: Vec<(String, String)>,
    /// Whether a variable in it stood for something from elsewhere.
    pub has_variables: bool,
    /// Whether a line of it was passed over.
    has_unused: bool,
}

/// The file that was typed, if any.
pub fn typed(matches: &ArgMatches) -> Option<&str> {
    matches.get_one::<String>("properties").map(String::as_str)
}

/// The brokers that that names, if any. One that has lines which klog cannot use may name any in words of its own, and gives an empty text.
pub fn brokers(matches: &ArgMatches) -> Option<String> {
    let Ok(file) = ClientFile::read(matches, Talk { quiet: true, ..Talk::default() }) else { return Some(String::new()) };
    file.brokers.or_else(|| file.has_unused.then(String::new))
}

/// Whether setting `key` leaves nothing of `other`.
pub fn replaces(key: &str, other: &str) -> bool {
    let is_in_jaas = key == "sasl.jaas.config" && ["sasl.username", "sasl.password"].contains(&other);
    key == other || is_in_jaas || SYNONYMS.iter().any(|names| names.contains(&key) && names.contains(&other))
}

/// What a property stands for, where it is a login module for OAuth.
pub fn oauth_module(key: &str, value: &str) -> Option<Vec<(&'static str, String)>> {
    oauth_module_properties(value).filter(|_| key == "sasl.jaas.config")
}

impl ClientFile {
    /// Reads the one that was typed, and says what of it does not count. Without one there are no properties.
    pub fn read(matches: &ArgMatches, talk: Talk) -> anyhow::Result<ClientFile> {
        let Some(path) = typed(matches) else { return Ok(ClientFile::default()) };
        let mut entries: Vec<Property> = read_once(path).with_context(|| path.to_owned())?.iter().map(renamed).collect();
        let typed: Vec<&str> = typed_properties(matches).map(|(key, _)| key).collect();
        // What -X says may be there because the file's value is of no use here.
        let counts = |entry: &Property| registry::is_property(&entry.key) || !typed.iter().any(|key| replaces(key, &entry.key));
        let mut file = ClientFile { path: path.to_owned(), ..ClientFile::default() };
        let providers = Providers::take_from(&mut entries);
        let mut unresolved = Vec::new();
        for entry in &mut entries {
            match providers.resolve(&entry.value) {
                Ok(value) => file.has_variables |= std::mem::replace(&mut entry.value, value) != entry.value,
                Err(why) if counts(entry) && is_binding(&entry.key) => {
                    return Err(Failure::usage(format!("{path}, line {}: {why}", entry.line)).into());
                }
                Err(_) => unresolved.push(entry.line),
            }
        }
        // As in Java, what a login module says counts less than a property of its own, wherever that stands.
        let (modules, others): (Vec<Property>, _) = entries.into_iter().partition(|entry| oauth_module(&entry.key, &entry.value).is_some());
        let of_module = |Property { line, key, value }: Property| {
            oauth_module(&key, &value).into_iter().flatten().map(move |(key, value)| Property { line, key: key.to_owned(), value })
        };
        let entries: Vec<Property> = modules.into_iter().flat_map(of_module).chain(others).collect();
        let codec = entries.iter().rfind(|entry| entry.key == "compression.type").map_or("", |entry| &entry.value);
        let (mut probe, mut passed_over) = (ClientConfig::default(), Vec::new());
        for entry in entries.iter().filter(|entry| counts(entry)) {
            let value = if unresolved.contains(&entry.line) { Ok(None) } else { value_of(entry, codec, &mut probe) };
            match value.with_context(|| format!("{path}, line {}", entry.line))? {
                None => passed_over.push(if entry.has_printable_key() { entry.key.clone() } else { format!("line {}", entry.line) }),
                Some(value) if entry.key == BROKERS => file.brokers = Some(value),
                Some(value) => file.properties.push((entry.key.clone(), value)),
            }
        }
        // It may name brokers in words of its own, and others would be asked.
        if passed_over.len() == entries.len() {
            let failure = Failure::usage(format!("{path} has no client properties that klog uses"));
            return Err(failure.hint("expected KEY=VALUE lines; see 'klog profile properties' for the keys").into());
        }
        file.has_unused = !passed_over.is_empty();
        if file.has_unused {
            talk.note(format!("{path}: ignored: {}", passed_over.join(", ")));
        }
        Ok(file)
    }

    /// Those properties of a profile that count beside it: what that has for its provider of tokens is not for another, which is said.
    pub fn leaves(&self, profile: &Profile, talk: Talk) -> BTreeMap<String, String> {
        let mut left = profile.properties.clone();
        let provider = self.properties.iter().rfind(|(key, _)| key == PROVIDER).map(|(_, url)| url);
        if provider.zip(left.get(PROVIDER)).is_some_and(|(ours, its)| ours != its) {
            talk.note(format!(
                "{} uses a different token endpoint: ignoring the profile's sasl.oauthbearer.* and https.* properties",
                self.path
            ));
            left.retain(|key, _| !key.starts_with("sasl.oauthbearer.") && !key.starts_with("https."));
        }
        let url = self.properties.iter().rfind(|(key, _)| key == URL_PROPERTY).map(|(_, url)| url);
        if url.zip(left.get(URL_PROPERTY)).is_some_and(|(ours, its)| ours != its) {
            left.retain(|key, _| !registry::is_property(key));
        }
        left
    }

    /// The brokers that were `typed`, else the file's; each with who names them.
    pub fn brokers_unless<'a>(&'a self, typed: Option<(&'a str, &'a str)>) -> Option<(&'a str, &'a str)> {
        typed.or_else(|| Some((self.brokers.as_deref()?, &self.path)))
    }
}

fn is_binding(key: &str) -> bool {
    BINDING.iter().any(|begin| key.starts_with(begin))
}

/// A command has one file, which may be a pipe. Both the Kafka client and the registry client need it.
fn read_once(path: &str) -> std::io::Result<&'static Vec<Property>> {
    static ENTRIES: OnceLock<Vec<Property>> = OnceLock::new();
    ENTRIES.get().map_or_else(|| properties::read(path).map(|entries| ENTRIES.get_or_init(|| entries)), Ok)
}

fn renamed(Property { line, key, value }: &Property) -> Property {
    let (key, value) = in_kafkas_words((key, value));
    Property { line: *line, key: key.to_owned(), value: value.to_owned() }
}

/// What `probe` has taken of an entry; nothing where that is passed over. `codec` is the file's.
fn value_of(Property { key, value, .. }: &Property, codec: &str, probe: &mut ClientConfig) -> anyhow::Result<Option<String>> {
    if key == BROKERS && value.contains('=') {
        return Err(Failure::usage(format!("the value of {key} contains another property: does the line end in a backslash?")).into());
    }
    let level_of = key.strip_prefix("compression.").and_then(|rest| rest.strip_suffix(".level"));
    // librdkafka's word for the authorities of the system.
    let is_default = key.ends_with(".ca.location") && value == "probe";
    if OF_ITS_OWNER.contains(&key.as_str()) || level_of.is_some_and(|of| of != codec) || is_default {
        return Ok(None);
    }
    // Java takes most words in any case.
    let small = value.to_ascii_lowercase();
    match probe.set(key, value) {
        Ok(()) => Ok(Some(value.clone())),
        Err(ConfigError::Unknown { .. }) => Ok(registry::is_property(key).then(|| value.clone())),
        Err(ConfigError::BadValue { .. }) if !key.ends_with(".location") && !key.starts_with("sasl.") && probe.set(key, &small).is_ok() => {
            Ok(Some(small))
        }
        // A line that ends in a backslash has the next one in its value, and that may have a password.
        Err(ConfigError::BadValue { key, value, expected }) if is_binding(key) => {
            Err(ConfigError::BadValue { key, value: shown_key(&value), expected }.into())
        }
        Err(ConfigError::BadValue { .. }) => Ok(None),
    }
}
