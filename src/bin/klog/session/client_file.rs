//! Reads the file of `-F`, such as Kafka's `client.properties` or a kcat config, and selects the properties that klog uses.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use anyhow::Context as _;

use klog::client::{ClientConfig, ConfigError, ConnectOptions, ConnectProperty, login_module_properties};
use klog::registry::{ISSUER_PROPERTY, URL_PROPERTY};
use klog::toolkit::properties::providers::Providers;
use klog::toolkit::properties::{self, Property};
use klog::types::shown_key;

use crate::args::to_kafka_property;
use crate::context::Context;
use crate::error::Failure;
use crate::output::Output;
use crate::session::profiles::Profile;
use crate::session::registry;

pub const BOOTSTRAP_SERVERS: &str = "bootstrap.servers";

const TOKEN_ENDPOINT: &str = "sasl.oauthbearer.token.endpoint.url";

/// Groups of properties that override each other.
const SYNONYMS: &[&[&str]] = &[
    &["https.ca.location", "https.ca.pem"],
    &["sasl.mechanism", "sasl.mechanisms"],
    &["sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.id"],
    &["sasl.oauthbearer.client.credentials.client.secret", "sasl.oauthbearer.client.secret"],
    &["sasl.password", ConnectProperty::PASSWORD_COMMAND],
    &["ssl.ca.location", "ssl.ca.pem", "ssl.truststore.certificates", "ssl.truststore.location"],
    &["ssl.certificate.location", "ssl.certificate.pem", "ssl.keystore.certificate.chain", "ssl.keystore.location"],
    &["ssl.key.location", "ssl.key.pem", "ssl.keystore.key"],
];

/// Prefixes of the properties that affect security, visibility or durability. An invalid value for these is an error. Other properties only
/// tune the client, so invalid values are ignored.
const STRICT_PREFIXES: [&str; 7] = ["acks", BOOTSTRAP_SERVERS, "https.", "isolation.level", "sasl.", "security.", "ssl."];

/// Properties that belong to the program that the file was written for. With its group id, klog would take records from that group, and
/// with its instance id it would fence that program. Disabled commits would make klog's own group reread the same records.
const IGNORED: [&str; 3] = ["group.id", "group.instance.id", "enable.auto.commit"];

/// The usable contents of the file.
#[derive(Debug, Default)]
pub struct ClientFile {
    /// The path as given on the command line.
    pub path: String,
    pub brokers: Option<String>,
    /// The other properties under Kafka's names, in the order in which to apply them.
    pub properties: Vec<(String, String)>,
    /// Whether a config provider variable was substituted.
    pub has_variables: bool,
    /// Whether any line was ignored.
    has_ignored: bool,
}

/// Returns the brokers in the file. Returns an empty string if the file is unreadable or has ignored lines, which might name brokers.
pub fn brokers(ctx: &Context) -> Option<String> {
    let Ok(file) = ClientFile::read(&ctx.quiet()) else { return Some(String::new()) };
    file.brokers.or_else(|| file.has_ignored.then(String::new))
}

/// Returns whether setting `key` completely overrides `other`.
pub fn overrides(key: &str, other: &str) -> bool {
    let is_in_jaas = key == "sasl.jaas.config" && ["sasl.username", "sasl.password", ConnectProperty::PASSWORD_COMMAND].contains(&other);
    key == other || is_in_jaas || SYNONYMS.iter().any(|names| names.contains(&key) && names.contains(&other))
}

/// Expands a `sasl.jaas.config` with an OAuth or IAM login module into the equivalent properties.
pub fn login_module(key: &str, value: &str) -> Option<Vec<(&'static str, String)>> {
    login_module_properties(value).filter(|_| key == "sasl.jaas.config")
}

impl ClientFile {
    /// Reads the file of `-F`, and lists the lines that it ignores. Returns no properties if there is no file.
    pub fn read(ctx: &Context) -> anyhow::Result<ClientFile> {
        let Some(path) = ctx.connection.file.as_deref() else { return Ok(ClientFile::default()) };
        let mut entries: Vec<Property> = read_once(path).with_context(|| path.to_owned())?.iter().map(with_kafka_name).collect();
        if let Some(Property { line, key, .. }) =
            entries.iter().find(|entry| ConnectProperty::find(&entry.key).is_some_and(ConnectProperty::is_privileged))
        {
            let message =
                format!("{path}, line {line}: a -F file cannot set {key}, because it could run a program or redirect credentials");
            return Err(Failure::usage(message)
                .hint(format!("remove the line and pass -X {key}=VALUE, which 'klog profile set' can save"))
                .into());
        }
        let overridden: Vec<&str> = ctx.connection.properties().map(|(key, _)| key).collect();
        // Skip properties that -X overrides, because their values may be invalid for klog.
        let applies = |entry: &Property| registry::is_property(&entry.key) || !overridden.iter().any(|key| overrides(key, &entry.key));
        let mut file = ClientFile { path: path.to_owned(), ..ClientFile::default() };
        let providers = Providers::take_from(&mut entries);
        let mut unresolved = Vec::new();
        for entry in &mut entries {
            match providers.resolve(&entry.value) {
                Ok(value) => file.has_variables |= std::mem::replace(&mut entry.value, value) != entry.value,
                Err(reason) if applies(entry) && is_strict(&entry.key) => {
                    return Err(Failure::usage(format!("{path}, line {}: {reason}", entry.line)).into());
                }
                Err(_) => unresolved.push(entry.line),
            }
        }
        // As in the Java client, a separate property overrides the login module's option, regardless of their order.
        let (modules, others): (Vec<Property>, _) = entries.into_iter().partition(|entry| login_module(&entry.key, &entry.value).is_some());
        let expand_module = |Property { line, key, value }: Property| {
            login_module(&key, &value).into_iter().flatten().map(move |(key, value)| Property { line, key: key.to_owned(), value })
        };
        let entries: Vec<Property> = modules.into_iter().flat_map(expand_module).chain(others).collect();
        let codec = entries.iter().rfind(|entry| entry.key == "compression.type").map_or("", |entry| &entry.value);
        let (mut probe, mut ignored) = (ClientConfig::default(), Vec::new());
        for entry in entries.iter().filter(|entry| applies(entry)) {
            let value = if unresolved.contains(&entry.line) { Ok(None) } else { usable_value(entry, codec, &mut probe) };
            match value.with_context(|| format!("{path}, line {}", entry.line))? {
                None => ignored.push(if entry.has_printable_key() { entry.key.clone() } else { format!("line {}", entry.line) }),
                Some(value) if entry.key == BOOTSTRAP_SERVERS => file.brokers = Some(value),
                Some(value) => file.properties.push((entry.key.clone(), value)),
            }
        }
        // The file may name brokers in an unknown format, and klog would then connect to other brokers.
        if ignored.len() == entries.len() {
            let failure = Failure::usage(format!("{path} has no client properties that klog uses"));
            return Err(failure.hint("expected KEY=VALUE lines; see 'klog profile properties' for the keys").into());
        }
        file.has_ignored = !ignored.is_empty();
        if file.has_ignored {
            ctx.out.info(format!("{path}: ignored: {}", ignored.join(", ")));
        }
        Ok(file)
    }

    /// Returns the profile's properties that apply together with this file. The credentials for one token endpoint or schema registry are
    /// dropped if the file names another.
    pub fn applicable_properties(&self, profile: &Profile, out: Output) -> BTreeMap<String, String> {
        let mut properties = profile.properties.clone();
        let endpoint = self.properties.iter().rfind(|(key, _)| key == TOKEN_ENDPOINT).map(|(_, url)| url);
        if endpoint.zip(properties.get(TOKEN_ENDPOINT)).is_some_and(|(from_file, from_profile)| from_file != from_profile) {
            out.info(format!(
                "{} uses a different token endpoint: ignoring the profile's sasl.oauthbearer.* and https.* properties",
                self.path
            ));
            properties.retain(|key, _| !key.starts_with("sasl.oauthbearer.") && !key.starts_with("https."));
            // The command prints the client secret.
            properties.remove(ConnectProperty::PASSWORD_COMMAND);
        }
        let issuer = self.properties.iter().rfind(|(key, _)| registry::is_named(key, ISSUER_PROPERTY)).map(|(_, url)| url);
        if issuer.zip(properties.get(ISSUER_PROPERTY)).is_some_and(|(from_file, from_profile)| from_file != from_profile) {
            properties.retain(|key, _| !registry::is_oauth_client(key));
        }
        let url = self.properties.iter().rfind(|(key, _)| key == URL_PROPERTY).map(|(_, url)| url);
        if url.zip(properties.get(URL_PROPERTY)).is_some_and(|(from_file, from_profile)| from_file != from_profile) {
            properties.retain(|key, _| !registry::is_property(key));
        }
        properties
    }

    /// Returns `explicit`, or else the file's brokers. The second element names the source.
    pub fn brokers_with_override<'a>(&'a self, explicit: Option<(&'a str, &'a str)>) -> Option<(&'a str, &'a str)> {
        explicit.or_else(|| Some((self.brokers.as_deref()?, &self.path)))
    }
}

fn is_strict(key: &str) -> bool {
    STRICT_PREFIXES.iter().any(|prefix| key.starts_with(prefix))
}

/// Caches the file, because it may be a pipe and both the Kafka client and the registry client need it.
fn read_once(path: &str) -> std::io::Result<&'static Vec<Property>> {
    static ENTRIES: OnceLock<Vec<Property>> = OnceLock::new();
    ENTRIES.get().map_or_else(|| properties::read(path).map(|entries| ENTRIES.get_or_init(|| entries)), Ok)
}

fn with_kafka_name(Property { line, key, value }: &Property) -> Property {
    let (key, value) = to_kafka_property((key, value));
    Property { line: *line, key: key.to_owned(), value: value.to_owned() }
}

/// Validates an entry by applying it to `probe`. Returns the value to use, or `None` to ignore it. `codec` is the file's compression type.
fn usable_value(Property { key, value, .. }: &Property, codec: &str, probe: &mut ClientConfig) -> anyhow::Result<Option<String>> {
    if key == BOOTSTRAP_SERVERS && value.contains('=') {
        return Err(Failure::usage(format!("the value of {key} contains another property: does the line end in a backslash?")).into());
    }
    let level_codec = key.strip_prefix("compression.").and_then(|rest| rest.strip_suffix(".level"));
    // In librdkafka, "probe" selects the system's CA certificates.
    let is_default = key.ends_with(".ca.location") && value == "probe";
    if IGNORED.contains(&key.as_str()) || level_codec.is_some_and(|name| name != codec) || is_default {
        return Ok(None);
    }
    // The Java client accepts most values in any case.
    let lowercase = value.to_ascii_lowercase();
    let mut set = |value: &str| ConnectOptions::default().set(probe, key, value);
    match set(value) {
        Ok(()) => Ok(Some(value.clone())),
        Err(ConfigError::Unknown { .. }) => Ok(registry::is_property(key).then(|| value.clone())),
        Err(ConfigError::BadValue { .. }) if !key.ends_with(".location") && !key.starts_with("sasl.") && set(&lowercase).is_ok() => {
            Ok(Some(lowercase))
        }
        // klog implements the callback handlers of Kafka and Strimzi without being told to.
        Err(ConfigError::BadValue { key, .. }) if key.ends_with(".callback.handler.class") => Ok(None),
        // After a trailing backslash, the value includes the next line, which may hold a password.
        Err(ConfigError::BadValue { key, value, expected }) if is_strict(key) => {
            Err(ConfigError::BadValue { key, value: shown_key(&value), expected }.into())
        }
        Err(ConfigError::BadValue { .. }) => Ok(None),
    }
}
