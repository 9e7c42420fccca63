//! Reads the file of `-F`, such as Kafka's `client.properties` or a kcat config, and selects the
//! properties that klog uses.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use anyhow::Context as _;

use klog::client::{ClientConfig, ConfigError, Property as ClientProperty};
use klog::internal::client::{ignored_login_options, login_module_properties};
use klog::internal::config::properties::providers::Providers;
use klog::internal::config::properties::{self, Property};
use klog::internal::registry::{ISSUER_PROPERTY, URL_PROPERTY};
use klog::internal::types::shown_key;

use super::profiles::Profile;
use super::registry_keys;
use crate::args::to_kafka_property;
use crate::context::Context;
use crate::error::Failure;
use crate::output::Output;

pub const BOOTSTRAP_SERVERS: &str = "bootstrap.servers";

pub const TOKEN_ENDPOINT: &str = "sasl.oauthbearer.token.endpoint.url";
/// The properties that supply the secret for a token endpoint.
const CLIENT_SECRETS: [&str; 3] = [
    "sasl.oauthbearer.client.credentials.client.secret",
    "sasl.oauthbearer.client.secret",
    ClientProperty::PASSWORD_COMMAND,
];

/// Groups of properties that override each other.
const SYNONYMS: &[&[&str]] = &[
    &["https.ca.location", "https.ca.pem"],
    &["sasl.mechanism", "sasl.mechanisms"],
    &["sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.id"],
    &["sasl.oauthbearer.client.credentials.client.secret", "sasl.oauthbearer.client.secret"],
    &["sasl.password", ClientProperty::PASSWORD_COMMAND],
    &["ssl.ca.location", "ssl.ca.pem", "ssl.truststore.certificates", "ssl.truststore.location"],
    &[
        "ssl.certificate.location",
        "ssl.certificate.pem",
        "ssl.keystore.certificate.chain",
        "ssl.keystore.location",
    ],
    &["ssl.key.location", "ssl.key.pem", "ssl.keystore.key"],
];

/// Prefixes of the properties that affect security, visibility or durability. An invalid value for
/// these is an error. Other properties only tune the client, so invalid values are ignored.
const STRICT_PREFIXES: [&str; 8] = [
    "acks",
    BOOTSTRAP_SERVERS,
    "enable.auto.commit",
    "https.",
    "isolation.level",
    "sasl.",
    "security.",
    "ssl.",
];

/// Properties that belong to the program that the file was written for. With its group id, klog
/// would take records from that group, and with its instance id it would fence that program.
const IGNORED: [&str; 2] = ["group.id", "group.instance.id"];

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
    local_reads: Vec<LocalRead>,
}

/// A value that the file takes from this machine. Whoever wrote the file also chose where it is
/// sent.
#[derive(Debug)]
struct LocalRead {
    key: String,
    /// A config provider variable, or the path of a token file.
    source: String,
}

/// The config provider variables in a file.
#[derive(Default)]
struct Variables {
    /// The key and the variables of each line.
    by_line: BTreeMap<usize, (String, Vec<String>)>,
    /// The lines that are ignored because a variable could not be substituted.
    unresolved_lines: Vec<usize>,
}

/// Returns the brokers in the file. Returns an empty string if the file is unreadable or has
/// ignored lines, which might name brokers.
pub fn brokers(ctx: &Context) -> Option<String> {
    let Ok(file) = ClientFile::read(&ctx.quiet()) else { return Some(String::new()) };
    file.brokers.or_else(|| file.has_ignored.then(String::new))
}

/// Returns whether setting `key` completely overrides `other`.
pub fn overrides(key: &str, other: &str) -> bool {
    let is_in_jaas = key == "sasl.jaas.config"
        && ["sasl.username", "sasl.password", ClientProperty::PASSWORD_COMMAND].contains(&other);
    key == other
        || is_in_jaas
        || SYNONYMS.iter().any(|names| names.contains(&key) && names.contains(&other))
}

/// Expands a `sasl.jaas.config` with an OAuth or IAM login module into the equivalent properties.
pub fn login_module(key: &str, value: &str) -> Option<Vec<(&'static str, String)>> {
    if key == "sasl.jaas.config" { login_module_properties(value) } else { None }
}

/// Lists the options of a login module that have no effect. `source` names where the property was
/// set.
pub fn report_ignored_options(source: &str, key: &str, value: &str, out: Output) {
    let ignored = if key == "sasl.jaas.config" { ignored_login_options(value) } else { Vec::new() };
    if !ignored.is_empty() {
        out.info_once(format!("{source}: ignored in {key}: {}", ignored.join(", ")));
    }
}

/// Lists servers for a message, without the parts of a URL that may hold a secret.
pub fn shown_servers(servers: &str) -> String {
    let shown = |server: &str| {
        let Some((scheme, rest)) = server.split_once("://") else { return server.to_owned() };
        let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
        format!("{scheme}://{}", authority.rsplit('@').next().unwrap_or_default())
    };
    servers.split(',').map(shown).collect::<Vec<_>>().join(",")
}

/// Names a server together with the token endpoint that is used for it, if that is another server.
pub fn with_token_endpoint(servers: &str, endpoint: Option<&str>) -> String {
    match endpoint.filter(|url| url.starts_with("http")) {
        Some(url) => format!("{} or {}", shown_servers(servers), shown_servers(url)),
        None => shown_servers(servers),
    }
}

impl ClientFile {
    /// Reads the file of `-F`, and lists the lines that it ignores. Returns no properties if there
    /// is no file.
    pub fn read(ctx: &Context) -> anyhow::Result<ClientFile> {
        let Some(path) = ctx.connection.file.as_deref() else { return Ok(ClientFile::default()) };
        let entries = read_once(path).with_context(|| path.to_owned())?;
        let mut entries: Vec<Property> = entries.iter().map(with_kafka_name).collect();
        reject_privileged(path, &entries)?;

        let overridden: Vec<&str> = ctx.connection.properties().map(|(key, _)| key).collect();
        let mut file = ClientFile { path: path.to_owned(), ..ClientFile::default() };
        let variables = file.resolve_variables(&mut entries, &overridden)?;
        let jaas = entries
            .iter()
            .rfind(|entry| entry.key == "sasl.jaas.config" && applies(entry, &overridden))
            .cloned();
        let entries = expand_login_modules(entries);
        let ignored = file.add_entries(&entries, &overridden, variables)?;

        // The file may name brokers in an unknown format, and klog would then connect to other
        // brokers.
        if ignored.len() == entries.len() {
            let failure = Failure::usage(format!("{path} has no client properties that klog uses"));
            return Err(failure
                .hint("expected KEY=VALUE lines; see 'klog profile properties' for the keys")
                .into());
        }
        file.has_ignored = !ignored.is_empty();
        if file.has_ignored {
            ctx.out.info(format!("{path}: ignored: {}", ignored.join(", ")));
        }
        if let Some(Property { key, value, .. }) = &jaas {
            report_ignored_options(path, key, value, ctx.out);
        }
        Ok(file)
    }

    /// Removes the declarations of config providers, and substitutes their variables.
    fn resolve_variables(
        &mut self,
        entries: &mut Vec<Property>,
        overridden: &[&str],
    ) -> Result<Variables, Failure> {
        let providers = Providers::take_from(entries);
        let mut variables = Variables::default();
        for entry in entries {
            let used = providers.variables(&entry.value);
            variables.by_line.insert(entry.line, (entry.key.clone(), used));
            match providers.resolve(&entry.value) {
                Ok(value) => {
                    self.has_variables |= value != entry.value;
                    entry.value = value;
                }
                Err(reason) if applies(entry, overridden) && is_strict(&entry.key) => {
                    let message = format!("{}, line {}: {reason}", self.path, entry.line);
                    return Err(Failure::usage(message));
                }
                Err(_) => variables.unresolved_lines.push(entry.line),
            }
        }
        Ok(variables)
    }

    /// Adds the entries that klog uses. Returns the names of those that it ignores.
    fn add_entries(
        &mut self,
        entries: &[Property],
        overridden: &[&str],
        mut variables: Variables,
    ) -> anyhow::Result<Vec<String>> {
        let codec = entries
            .iter()
            .rfind(|entry| entry.key == "compression.type")
            .map_or("", |entry| &entry.value);
        let mut probe = ClientConfig::default();
        let mut ignored = Vec::new();
        for entry in entries.iter().filter(|entry| applies(entry, overridden)) {
            let value = if variables.unresolved_lines.contains(&entry.line) {
                None
            } else {
                usable_value(entry, codec, &mut probe)
                    .with_context(|| format!("{}, line {}", self.path, entry.line))?
            };
            let Some(value) = value else {
                ignored.push(printable_name(entry));
                continue;
            };

            self.record_local_reads(&entry.key, &value, variables.by_line.remove(&entry.line));
            if entry.key == BOOTSTRAP_SERVERS {
                self.brokers = Some(value);
            } else {
                self.properties.push((entry.key.clone(), value));
            }
        }
        Ok(ignored)
    }

    /// Records what an applied property reads from this machine. `variables` has the key and the
    /// variables of its line.
    fn record_local_reads(
        &mut self,
        key: &str,
        value: &str,
        variables: Option<(String, Vec<String>)>,
    ) {
        // Keystores and their passwords never leave the process.
        if let Some((key, sources)) =
            variables.filter(|(key, _)| !key.contains("ssl.") && !key.contains("https."))
        {
            self.local_reads
                .extend(sources.into_iter().map(|source| LocalRead { key: key.clone(), source }));
        }

        let is_token_endpoint =
            key == TOKEN_ENDPOINT || registry_keys::is_named(key, ISSUER_PROPERTY);
        if is_token_endpoint && let Some(path) = value.strip_prefix("file:") {
            self.local_reads.push(LocalRead {
                key: key.to_owned(),
                source: format!("the token in /{}", path.trim_start_matches('/')),
            });
        }
    }

    /// Warns that what the selected properties read from this machine goes to `destination`.
    pub fn report_local_reads(
        &self,
        is_selected: fn(&str) -> bool,
        destination: &str,
        out: Output,
    ) {
        for LocalRead { key, source } in
            self.local_reads.iter().filter(|read| is_selected(&read.key))
        {
            out.warn_once(format!("{}: {key} sends {source} to {destination}", self.path));
        }
    }

    /// Returns the last value of a property, under any of its spellings.
    pub fn property(&self, name: &str) -> Option<&str> {
        self.properties
            .iter()
            .rfind(|(key, _)| key == name || registry_keys::is_named(key, name))
            .map(|(_, value)| value.as_str())
    }

    /// Returns the profile's properties that apply together with this file. Its secrets are dropped
    /// if they would go to a token endpoint or schema registry that only the file names.
    pub fn applicable_properties(
        &self,
        profile: &Profile,
        out: Output,
    ) -> BTreeMap<String, String> {
        let mut properties = profile.properties.clone();
        let saved = |key: &str| profile.properties.get(key).map(String::as_str);
        match (self.property(TOKEN_ENDPOINT), saved(TOKEN_ENDPOINT)) {
            (Some(url), Some(saved)) if url != saved => {
                out.info(format!(
                    "{} uses a different token endpoint: ignoring the profile's \
                     sasl.oauthbearer.* and https.* properties",
                    self.path
                ));
                properties.retain(|key, _| {
                    !key.starts_with("sasl.oauthbearer.") && !key.starts_with("https.")
                });
                // The command prints the client secret.
                properties.remove(ClientProperty::PASSWORD_COMMAND);
            }
            (Some(url), None) if url.starts_with("http") => {
                self.withhold(
                    &mut properties,
                    |key| CLIENT_SECRETS.contains(&key),
                    (TOKEN_ENDPOINT, url),
                    out,
                );
            }
            _ => (),
        }

        if let Some(url) =
            self.property(ISSUER_PROPERTY).filter(|url| Some(*url) != saved(ISSUER_PROPERTY))
        {
            self.withhold(
                &mut properties,
                registry_keys::is_oauth_client,
                (ISSUER_PROPERTY, url),
                out,
            );
        }
        match (self.property(URL_PROPERTY), saved(URL_PROPERTY)) {
            (Some(url), Some(saved)) if url != saved => {
                properties.retain(|key, _| !registry_keys::is_property(key))
            }
            // The callers that use the registry report this.
            (Some(_), None) => properties.retain(|key, _| !registry_keys::is_credential(key)),
            _ => (),
        }
        properties
    }

    /// Removes the secrets that would go to the URL that this file sets in `key`.
    fn withhold(
        &self,
        properties: &mut BTreeMap<String, String>,
        is_secret: fn(&str) -> bool,
        (key, url): (&str, &str),
        out: Output,
    ) {
        let has_secret = properties.iter().any(|(key, value)| is_secret(key) && !value.is_empty());
        properties.retain(|key, _| !is_secret(key));
        if has_secret {
            out.info_once(withheld("the profile", &self.path, key, url));
        }
    }

    /// Returns `explicit`, or else the file's brokers. The second element names the source.
    pub fn brokers_with_override<'a>(
        &'a self,
        explicit: Option<(&'a str, &'a str)>,
    ) -> Option<(&'a str, &'a str)> {
        explicit.or_else(|| Some((self.brokers.as_deref()?, &self.path)))
    }
}

/// Explains why the credentials of `owner` are not sent to the `url` that `source` sets in `key`.
pub fn withheld(owner: &str, source: &str, key: &str, url: &str) -> String {
    format!(
        "the credentials of {owner} are not sent to {}, which only {source} names; to allow that, \
         pass -X {key}=URL",
        shown_servers(url)
    )
}

/// Fails if the file sets a property that could run a program or redirect credentials.
fn reject_privileged(path: &str, entries: &[Property]) -> Result<(), Failure> {
    let privileged = entries
        .iter()
        .find(|entry| ClientProperty::find(&entry.key).is_some_and(ClientProperty::is_privileged));
    let Some(Property { line, key, .. }) = privileged else { return Ok(()) };
    let message = format!(
        "{path}, line {line}: a -F file cannot set {key}, because it could run a program or \
         redirect credentials"
    );
    let hint =
        format!("remove the line and pass -X {key}=VALUE, which 'klog profile set' can save");
    Err(Failure::usage(message).hint(hint))
}

/// Returns whether an entry applies despite the keys that `-X` sets. An overridden one is skipped,
/// because its value may be invalid for klog.
fn applies(entry: &Property, overridden: &[&str]) -> bool {
    registry_keys::is_property(&entry.key)
        || !overridden.iter().any(|key| overrides(key, &entry.key))
}

/// Names an entry by its key, or by its line if the key may be part of a password.
fn printable_name(entry: &Property) -> String {
    if entry.has_printable_key() { entry.key.clone() } else { format!("line {}", entry.line) }
}

/// Replaces each OAuth or IAM login module with the equivalent properties.
fn expand_login_modules(entries: Vec<Property>) -> Vec<Property> {
    // As in the Java client, a separate property overrides the login module's option,
    // regardless of their order.
    let (modules, others): (Vec<Property>, _) =
        entries.into_iter().partition(|entry| login_module(&entry.key, &entry.value).is_some());
    let expand_module = |Property { line, key, value }: Property| {
        login_module(&key, &value).into_iter().flatten().map(move |(key, value)| Property {
            line,
            key: key.to_owned(),
            value,
        })
    };

    modules.into_iter().flat_map(expand_module).chain(others).collect()
}

fn is_strict(key: &str) -> bool {
    STRICT_PREFIXES.iter().any(|prefix| key.starts_with(prefix))
}

/// Caches the file, because it may be a pipe and both the Kafka client and the registry client need
/// it.
fn read_once(path: &str) -> std::io::Result<&'static Vec<Property>> {
    static ENTRIES: OnceLock<Vec<Property>> = OnceLock::new();
    if let Some(entries) = ENTRIES.get() {
        return Ok(entries);
    }
    let entries = properties::read(path)?;
    Ok(ENTRIES.get_or_init(|| entries))
}

fn with_kafka_name(Property { line, key, value }: &Property) -> Property {
    let (key, value) = to_kafka_property((key, value));
    Property { line: *line, key: key.to_owned(), value: value.to_owned() }
}

/// Validates an entry by applying it to `probe`. Returns the value to use, or `None` to ignore it.
/// `codec` is the file's compression type.
fn usable_value(
    Property { key, value, .. }: &Property,
    codec: &str,
    probe: &mut ClientConfig,
) -> anyhow::Result<Option<String>> {
    if key == BOOTSTRAP_SERVERS && value.contains('=') {
        return Err(Failure::usage(format!(
            "the value of {key} contains another property: does the line end in a backslash?"
        ))
        .into());
    }
    let is_other_grant = key.starts_with("sasl.oauthbearer.assertion.")
        || (key == "sasl.oauthbearer.grant.type" && value != "client_credentials");
    if is_other_grant && !value.is_empty() {
        let failure = Failure::usage(format!(
            "{} selects an OAuth grant that klog does not support",
            shown_key(key)
        ));
        return Err(failure
            .hint("use only client credentials, or get the token with --password-command")
            .into());
    }

    let level_codec = key.strip_prefix("compression.").and_then(|rest| rest.strip_suffix(".level"));
    // In librdkafka, "probe" selects the system's CA certificates.
    let is_default = key.ends_with(".ca.location") && value == "probe";
    if IGNORED.contains(&key.as_str())
        || level_codec.is_some_and(|name| name != codec)
        || is_default
    {
        return Ok(None);
    }

    // The Java client accepts most values in any case.
    let lowercase = value.to_ascii_lowercase();
    let mut set = |value: &str| probe.set(key, value);
    match set(value) {
        Ok(()) => Ok(Some(value.clone())),
        Err(ConfigError::Unknown { .. }) => {
            Ok(registry_keys::is_property(key).then(|| value.clone()))
        }
        Err(ConfigError::BadValue { .. })
            if !key.ends_with(".location")
                && !key.starts_with("sasl.")
                && set(&lowercase).is_ok() =>
        {
            Ok(Some(lowercase))
        }
        // klog implements the callback handlers of Kafka and Strimzi without being told to.
        Err(ConfigError::BadValue { key, .. }) if key.ends_with(".callback.handler.class") => {
            Ok(None)
        }
        // After a trailing backslash, the value includes the next line, which may hold a password.
        Err(ConfigError::BadValue { key, value, expected }) if is_strict(key) => {
            Err(ConfigError::BadValue { key, value: shown_key(&value), expected }.into())
        }
        Err(ConfigError::BadValue { .. }) => Ok(None),
    }
}
