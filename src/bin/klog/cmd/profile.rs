//! `klog profile`: shows and edits profiles.

use std::collections::BTreeMap;

use klog::client::{ClientConfig, PROPERTIES, Property};
use klog::internal::registry::{ISSUER_PROPERTY, RegistryConfig, RegistryProperty, URL_PROPERTY};
use serde::Serialize;

use crate::args;
use crate::command::{Names, NoArgs, Subcommand};
use crate::context::Context;
use crate::error::hints::shell_quote;
use crate::error::{self, Code, Failure};
use crate::output::Output;
use crate::output::report::{Report, Row, or_dash};
use crate::session;
use crate::session::client_file::{
    self, BOOTSTRAP_SERVERS, ClientFile, TOKEN_ENDPOINT, login_module, overrides,
};
use crate::session::profiles::{Profile, Profiles};

#[derive(clap::Args)]
struct SetArgs {
    /// Profile name
    name: String,
    /// Allow no change of the cluster or its schema registry
    ///
    /// Commands can then read records without a group, describe everything and make dry runs.
    #[arg(long, conflicts_with = "read_write")]
    read_only: bool,
    /// Undo --read-only
    #[arg(long)]
    read_write: bool,
}

#[derive(clap::Args)]
struct UnsetArgs {
    /// Profile name
    name: String,
    /// Client property names
    #[arg(required = true)]
    key: Vec<String>,
}

#[derive(clap::Args)]
struct UseArgs {
    /// Profile name
    name: Option<String>,
}

#[derive(clap::Args)]
struct DeleteArgs {
    /// Profile name
    name: String,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Only check that the profile exists
    #[arg(long)]
    dry_run: bool,
}

/// A saved profile. Its secrets are hidden.
#[derive(Serialize)]
struct ProfileRow<'a> {
    name: &'a str,
    brokers: &'a str,
    properties: BTreeMap<String, String>,
    current: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    read_only: bool,
}

impl Row for ProfileRow<'_> {
    const HEADERS: &'static [&'static str] = &["profile", "brokers", "properties", "current"];

    fn cells(&self) -> Vec<String> {
        let mut properties = Vec::from_iter(self.read_only.then(|| "(read-only)".to_owned()));
        properties.extend(self.properties.iter().map(|(key, value)| format!("{key}={value}")));
        vec![
            self.name.to_owned(),
            self.brokers.to_owned(),
            or_dash((!properties.is_empty()).then(|| properties.join(" "))),
            if self.current { "*" } else { "-" }.to_owned(),
        ]
    }
}

/// A client property and the values that it accepts.
#[derive(Serialize)]
struct PropertyRow {
    name: String,
    takes: &'static str,
}

impl Row for PropertyRow {
    const HEADERS: &'static [&'static str] = &["property", "takes"];

    fn cells(&self) -> Vec<String> {
        vec![self.name.clone(), self.takes.to_owned()]
    }
}

/// What a subcommand did to a profile.
#[derive(Serialize)]
struct ResultRow<'a> {
    name: &'a str,
    result: &'a str,
}

impl Row for ResultRow<'_> {
    const HEADERS: &'static [&'static str] = &["profile", "result"];

    fn cells(&self) -> Vec<String> {
        vec![self.name.to_owned(), self.result.to_owned()]
    }
}

pub fn command() -> Subcommand {
    Subcommand::group("profile", "Manage connection profiles (brokers and client properties)")
        .details(
            "Profiles are stored in $XDG_CONFIG_HOME/klog/config.yaml (by default under \
             ~/.config). Commands use the profile given by --profile, or else the current \
             profile. -b overrides the brokers of either. KLOG_BROKERS and KLOG_CLUSTER override \
             the current profile.\n\nA profile's properties, including its password, are used only with its \
             own brokers. To use them with other brokers, pass both -b and --profile.",
        )
        .examples(&[
            (
                "klog profile set prod -b k1:9092,k2:9092 -X client.id=me",
                "Create or update the profile 'prod'",
            ),
            ("klog profile use prod", "Use 'prod' by default"),
        ])
        .subcommands([
            list_command(),
            set_command(),
            properties_command(),
            unset_command(),
            use_command(),
            delete_command(),
        ])
        .complete("name", Names::Profiles)
        .complete("key", Names::Properties)
}

fn list_command() -> Subcommand {
    Subcommand::new("list", "List profiles", list)
        .examples(&[("klog profile list --no-headers | cut -f1", "Print only the names")])
}

fn set_command() -> Subcommand {
    Subcommand::new("set", "Create or update a profile from -b, -F and -X", set)
        .details(
            "The properties in the -F file are copied into the profile. If the file names \
             different brokers, the profile's previous properties are removed. Unsupported \
             properties in the file are reported and ignored. The file's group.id and \
             group.instance.id are ignored too, because they belong to \
             another application.\n\n--proxy, --address-map and --password-command are saved as \
             proxy.url, address.map and sasl.password.command.",
        )
        .examples(&[
            (
                "klog profile set prod -b k1:9092,k2:9092 -X client.id=me",
                "Create or update the profile 'prod'",
            ),
            (
                "klog profile set cloud -F client.properties",
                "Import brokers and credentials from a Kafka or kcat config file",
            ),
        ])
}

fn properties_command() -> Subcommand {
    Subcommand::new("properties", "List the client properties that -X accepts", properties)
        .details(
            "The environment variable KLOG_SASL_PASSWORD sets sasl.password without exposing it \
             in the process list. With OAUTHBEARER it holds the token, or the client secret if \
             none is set.",
        )
        .examples(&[("klog profile properties | grep ssl", "List the TLS properties")])
}

fn unset_command() -> Subcommand {
    Subcommand::new("unset", "Remove properties from a profile", unset)
        .examples(&[("klog profile unset prod client.id", "Go back to the default client ID")])
}

fn use_command() -> Subcommand {
    Subcommand::new("use", "Set the current profile, or clear it if NAME is omitted", set_current)
        .examples(&[("klog profile use prod", "Use 'prod' by default")])
}

fn delete_command() -> Subcommand {
    Subcommand::new("delete", "Delete a profile", delete)
        .examples(&[("klog profile delete prod -y", "Delete the profile without confirmation")])
}

fn list(_: NoArgs, ctx: &Context) -> anyhow::Result<()> {
    let file = Profiles::read()?;
    let mut report = Report::new(ctx.out, "profiles");
    for (name, profile) in &file.profiles {
        let current = file.current.as_ref() == Some(name);
        let display = |(key, value): (&String, &String)| {
            (
                klog::internal::types::shown_key(key),
                if is_secret(key, value) { "…".to_owned() } else { value.clone() },
            )
        };
        let properties: BTreeMap<_, _> = profile.properties.iter().map(display).collect();
        report.add(ProfileRow {
            name,
            brokers: &profile.brokers,
            properties,
            current,
            read_only: profile.read_only,
        });
    }
    report.finish()
}

/// An unknown key may be a mistyped password property, and a URL may contain a password.
fn is_secret(key: &str, value: &str) -> bool {
    match RegistryProperty::find(key) {
        Some(property) => property.is_secret || value.contains('@'),
        None => Property::find(key).is_none_or(|property| {
            property.is_secret() || (property.is_privileged() && value.contains('@'))
        }),
    }
}

fn properties(_: NoArgs, ctx: &Context) -> anyhow::Result<()> {
    let mut report = Report::new(ctx.out, "properties");
    let registry_properties =
        RegistryProperty::all().map(|property| (property.key, property.expects));
    for (key, expects) in PROPERTIES
        .iter()
        .map(|property| (property.key.to_owned(), property.expects))
        .chain(registry_properties)
    {
        report.add(PropertyRow { name: key, takes: expects });
    }
    report.finish()
}

fn set(args: SetArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let name = args.name.as_str();
    let client_file = ClientFile::read(ctx)?;
    let (brokers, source) =
        client_file.brokers_with_override(ctx.connection.explicit_brokers()).unzip();
    let mut probe =
        session::parse_brokers(brokers.unwrap_or("localhost"), source.unwrap_or_default())?;
    for property in &ctx.connection.property {
        args::key_value(property)?;
    }
    let properties = new_properties(ctx, &client_file, &mut probe)?;
    probe.security.check_files()?;

    Profiles::update(out, |file| {
        let is_new = !file.profiles.contains_key(name);
        if is_new && brokers.is_none() {
            return Err(Failure::usage(format!(
                "a new profile needs brokers; run: klog profile set {} -b HOST:PORT",
                shell_quote(name)
            )));
        }
        let profile = file.profiles.entry(name.to_owned()).or_default();
        profile.read_only = args.read_only || (profile.read_only && !args.read_write);
        if let Some(brokers) = brokers {
            if source == Some(&client_file.path) && !session::belong_to(brokers, profile) {
                clear_properties(profile, name, &client_file, out);
            }
            brokers.clone_into(&mut profile.brokers);
            profile.properties.remove(BOOTSTRAP_SERVERS);
        }

        let before = profile.properties.clone();
        profile.properties = client_file.applicable_properties(profile, out);
        let supplied: Vec<String> = properties.iter().map(|(key, _)| key.clone()).collect();
        for (key, value) in properties {
            insert_property(&mut profile.properties, key, value);
        }

        if ctx.connection.property(URL_PROPERTY).is_none() {
            check_inherited_secret(&before, &profile.properties, &supplied)?;
            note_removed_credentials(&before, &profile.properties, &client_file, out);
        }
        report_local_reads(&client_file, profile, out);
        check_idempotence(profile, &mut probe)
    })?;

    if client_file.has_variables {
        out.info(format!(
            "profile '{name}' stores the current values of the variables in {}, including \
             passwords",
            client_file.path
        ));
    }
    print_result(name, "set", out)
}

/// Removes the properties of a profile whose brokers `file` replaces. The user did not ask to send
/// the old brokers' credentials to the new ones.
fn clear_properties(profile: &mut Profile, name: &str, file: &ClientFile, out: Output) {
    if profile.properties.is_empty() {
        return;
    }
    profile.properties.clear();
    out.info(format!(
        "{} specifies different brokers; removing the previous properties of profile '{name}'",
        file.path
    ));
}

/// Prints a note if the profile lost credentials because `file` names another schema registry.
fn note_removed_credentials(
    before: &BTreeMap<String, String>,
    after: &BTreeMap<String, String>,
    file: &ClientFile,
    out: Output,
) {
    let Some(url) = file.property(URL_PROPERTY) else { return };
    let is_new_registry = before.get(URL_PROPERTY).map(String::as_str) != Some(url);
    let has_lost_credential = before
        .keys()
        .any(|key| session::registry_keys::is_credential(key) && !after.contains_key(key));
    if is_new_registry && has_lost_credential {
        out.info(format!(
            "{} specifies another schema registry; removing the previous credentials for it",
            file.path
        ));
    }
}

/// Checks `acks` and `enable.idempotence` together, in the order in which a client applies them.
/// One of the two may have been saved earlier.
fn check_idempotence(profile: &Profile, probe: &mut ClientConfig) -> Result<(), Failure> {
    for key in ["acks", session::IDEMPOTENCE] {
        if let Some(value) = profile.properties.get(key) {
            probe.set(key, value).map_err(|error| error::classify(&error.into()))?;
        }
    }
    Ok(())
}

/// Returns the properties of `-F` and `-X` as the profile stores them. Validates each by applying
/// it to `probe`.
fn new_properties(
    ctx: &Context,
    client_file: &ClientFile,
    probe: &mut ClientConfig,
) -> anyhow::Result<Vec<(String, String)>> {
    let out = ctx.out;
    let explicit = ctx.connection.properties().flat_map(|(key, value)| {
        login_module(key, value).unwrap_or_else(|| vec![(key, value.to_owned())])
    });
    for (key, value) in ctx.connection.properties() {
        client_file::report_ignored_options("-X", key, value, out);
    }

    let mut properties = Vec::new();
    for (key, value) in client_file
        .properties
        .iter()
        .map(|(key, value)| (key.as_str(), value.clone()))
        .chain(explicit)
    {
        if let Some(property) = RegistryProperty::find(key) {
            match RegistryConfig::default().set(key, &value) {
                Ok(()) if property.is_file => properties
                    .push((property.key, std::path::absolute(value.trim())?.display().to_string())),
                Ok(()) => properties.push((property.key, value)),
                Err(error) if ctx.connection.property(key).is_some() => return Err(error.into()),
                // The rest of the file is still valid for the brokers.
                Err(error) => out.info(format!("{}: ignored: {error}", client_file.path)),
            }
            continue;
        }

        // Validate now, instead of in every command that uses the profile.
        probe.set(key, &value)?;
        // Store absolute paths, because the profile is used from any directory.
        // A Kerberos setting may also be empty, or a name such as `KEYRING:…`.
        let is_file = Property::find(key).is_some_and(Property::is_file)
            && std::path::Path::new(value.trim()).exists();
        let value =
            if is_file { std::path::absolute(value.trim())?.display().to_string() } else { value };
        if key != BOOTSTRAP_SERVERS {
            properties.push((key.to_owned(), value));
        }
    }
    Ok(properties)
}

/// Fails if a change makes the profile's registry inherit a SASL secret, unless the change brings
/// both the registry and the secret. The profile does not record whether its registry came from a
/// file. `supplied` has the keys that this invocation sets.
fn check_inherited_secret(
    before: &BTreeMap<String, String>,
    after: &BTreeMap<String, String>,
    supplied: &[String],
) -> Result<(), Failure> {
    let Some(url) = inheriting_registry(after) else { return Ok(()) };
    let brings_both =
        sasl_secrets(after).chain([URL_PROPERTY]).all(|key| supplied.iter().any(|own| own == key));
    if brings_both || inheriting_registry(before) == Some(url) {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "the credentials of the profile are not sent to {} unless you confirm that registry; add \
         -X {URL_PROPERTY}=URL to this command",
        client_file::shown_servers(url)
    )))
}

/// Returns the URL of the registry if these properties send it a SASL secret.
fn inheriting_registry(properties: &BTreeMap<String, String>) -> Option<&str> {
    let inherits =
        properties.iter().any(|(key, value)| session::registry_keys::inherits(key, value));
    if !inherits || sasl_secrets(properties).next().is_none() {
        return None;
    }
    properties.get(URL_PROPERTY).map(String::as_str)
}

/// Returns the keys that hold a SASL secret, or lead to one.
fn sasl_secrets(properties: &BTreeMap<String, String>) -> impl Iterator<Item = &str> {
    let secrets = properties.iter().filter(|(key, value)| {
        let is_token_file = *key == TOKEN_ENDPOINT && value.starts_with("file:");
        key.starts_with("sasl.") && !value.is_empty() && (is_token_file || is_secret(key, value))
    });
    secrets.map(|(key, _)| key.as_str())
}

/// Says where the profile will send the values that the file takes from this machine.
fn report_local_reads(file: &ClientFile, profile: &Profile, out: Output) {
    let saved = |key: &str| profile.properties.get(key).map(String::as_str);
    let brokers = client_file::with_token_endpoint(&profile.brokers, saved(TOKEN_ENDPOINT));
    file.report_local_reads(|key| !session::registry_keys::is_property(key), &brokers, out);
    let registry = client_file::with_token_endpoint(
        saved(URL_PROPERTY).unwrap_or("the schema registry"),
        saved(ISSUER_PROPERTY),
    );
    file.report_local_reads(session::registry_keys::is_property, &registry, out);
}

/// Inserts a property and removes those that it overrides. They are stored sorted by name, so an
/// older synonym could otherwise win.
fn insert_property(properties: &mut BTreeMap<String, String>, key: String, value: String) {
    const MODULE: &str = "sasl.jaas.config";
    properties.retain(|other, _| !overrides(&key, other));
    // A stored login module always has a user name and password, because the other modules are
    // expanded into properties.
    if key == MODULE {
        properties.retain(|other, mechanism| {
            !overrides("sasl.mechanism", other)
                || !["OAUTHBEARER", "AWS_MSK_IAM", "GSSAPI"].contains(&mechanism.as_str())
        });
    } else if key == "sasl.username" && value.is_empty() {
        properties.remove(MODULE);
    }
    let is_unset_if_empty = key.starts_with("sasl.")
        || [Property::ADDRESS_MAP, Property::PROXY].contains(&key.as_str());
    if !(value.is_empty() && is_unset_if_empty) {
        properties.insert(key, value);
    }
}

fn unset(args: UnsetArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let name = args.name.as_str();
    Profiles::update(out, |file| {
        let failure = unknown(file, name);
        let profile = file.profiles.get_mut(name).ok_or(failure)?;
        for (key, _) in args.key.iter().map(|key| args::to_kafka_property((key, ""))) {
            if profile.properties.remove(key).is_none() {
                return Err(Failure::failed(
                    Code::UnknownProperty,
                    format!("profile '{name}' has no property '{key}'"),
                ));
            }
        }
        Ok(())
    })?;
    print_result(name, "changed", out)
}

fn set_current(args: UseArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let wanted = args.name.as_deref();
    Profiles::update(out, |file| {
        if let Some(name) = wanted.filter(|name| !file.profiles.contains_key(*name)) {
            return Err(unknown(file, name));
        }
        file.current = wanted.map(str::to_owned);
        Ok(())
    })?;
    if let (Some(name), Ok(brokers)) = (wanted, std::env::var("KLOG_BROKERS"))
        && Profiles::read()?
            .profiles
            .get(name)
            .is_some_and(|profile| !session::belong_to(&brokers, profile))
    {
        out.warn(format!(
            "KLOG_BROKERS={brokers} overrides profile '{name}'; unset it to use the profile"
        ));
    }
    print_result(wanted.unwrap_or("-"), "current", out)
}

fn delete(args: DeleteArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let name = args.name.as_str();
    let file = Profiles::read()?;
    let profile = file.profiles.get(name).ok_or_else(|| unknown(&file, name))?;
    if args.dry_run {
        return print_result(name, "would be deleted", out);
    }
    out.confirm(&format!("Delete profile {name} ({})?", profile.brokers), args.yes)?;
    Profiles::update(out, |file| {
        if file.profiles.remove(name).is_none() {
            return Err(unknown(file, name));
        }
        // A dangling current profile would make every command fail.
        if file.current.as_deref() == Some(name) {
            file.current = None;
        }
        Ok(())
    })?;
    print_result(name, "deleted", out)
}

fn print_result(name: &str, result: &str, out: Output) -> anyhow::Result<()> {
    let mut report = Report::new(out, "profiles");
    report.add(ResultRow { name, result });
    report.finish()
}

fn unknown(file: &Profiles, name: &str) -> Failure {
    Failure::failed(Code::UnknownProfile, format!("profile '{name}' does not exist"))
        .hint(file.list_hint())
}
