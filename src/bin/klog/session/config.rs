//! Selects the brokers of a subcommand and builds the client config.
//!
//! The brokers come from the first of: `-b`, the `-F` file, `--profile`, `KLOG_BROKERS`,
//! `KLOG_CLUSTER`, the current profile, a running local cluster, `localhost:9092`.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::Context as _;
use klog::client::{ClientConfig, ConfigError, LoginMechanism, Password, Property, SecurityConfig};
use klog::cluster::ClusterError;
use klog::internal::client::with_port;
use klog::internal::cluster;

use super::client_file::{self, BOOTSTRAP_SERVERS, ClientFile};
use super::profiles::{self, Profile, Profiles, SelectedProfile};
use super::registry_keys;
use crate::args::to_kafka_property;
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::output::Output;

pub const IDEMPOTENCE: &str = "enable.idempotence";
const VERIFY_CERTIFICATES: &str = "enable.ssl.certificate.verification";

const PASSWORD_COMMAND_HINT: &str = "check sasl.username, and the password that \
     --password-command (sasl.password.command) prints";
const NO_PASSWORD_HINT: &str = "sasl.password is not set: pass the password in KLOG_SASL_PASSWORD";
const OVERRIDDEN_PASSWORD_HINT: &str =
    "KLOG_SASL_PASSWORD overrode the password in the profile or -F file: unset it to use that one";

/// Everything needed to open a `Session`.
#[derive(Debug)]
pub struct SessionConfig {
    pub client: ClientConfig,
    /// Whether a proxy or an address map applies. A loopback address then belongs to another
    /// machine.
    pub(super) is_tunneled: bool,
    pub(super) brokers: Brokers,
    /// Where the SASL secret was stored, unless this invocation supplied it.
    pub(super) secret_store: Option<SecretStore>,
    pub(super) out: Output,
}

/// A place in which klog keeps secrets between invocations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SecretStore {
    Profile,
    LocalCluster,
}

impl SessionConfig {
    /// Returns the local cluster that the bootstrap brokers belong to.
    pub fn local_cluster(&self) -> Option<cluster::Home> {
        if self.is_tunneled { None } else { cluster::Home::serving(&self.client.bootstrap_servers) }
    }
}

/// The bootstrap brokers and where they were configured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Brokers {
    pub list: String,
    pub source: BrokerSource,
    /// The current profile, if it has properties that are ignored because these are not its
    /// brokers.
    pub unused_profile: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BrokerSource {
    /// The flag, argument or file with this name.
    Explicit(String),
    /// `KLOG_BROKERS`.
    Environment,
    Profile(String),
    LocalCluster(String),
    Default,
}

impl fmt::Display for BrokerSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BrokerSource::Explicit(flag) => f.write_str(flag),
            BrokerSource::Environment => f.write_str("KLOG_BROKERS"),
            BrokerSource::Profile(name) => write!(f, "the profile '{name}'"),
            BrokerSource::LocalCluster(name) => write!(f, "the local cluster '{name}'"),
            BrokerSource::Default => f.write_str("the default"),
        }
    }
}

impl Brokers {
    fn new(list: impl Into<String>, source: BrokerSource) -> Brokers {
        Brokers { list: list.into(), source, unused_profile: None }
    }
}

/// Builds the client config from the flags, the environment and the profile.
///
/// Prints notes about the chosen brokers. Stores the broker flags and the password hint in
/// `ctx.out.hints`, for later error messages.
pub fn config(ctx: &Context) -> anyhow::Result<SessionConfig> {
    config_with(ctx, CommandProperties::default())
}

/// Client properties that a subcommand sets itself.
#[derive(Clone, Copy, Debug, Default)]
pub struct CommandProperties<'a> {
    /// Any other source overrides these.
    pub defaults: &'a [(&'a str, &'a str)],
    /// The subcommand's guarantees depend on these. Only `-X` overrides them, because a profile or
    /// file was not written for this subcommand.
    pub required: &'a [(&'a str, &'a str)],
}

/// Like [`config`], with properties from the subcommand.
pub fn config_with(ctx: &Context, command: CommandProperties<'_>) -> anyhow::Result<SessionConfig> {
    let profiles = Profiles::read()?;
    let selected = profiles.select(ctx.connection.profile.as_deref())?;
    let file = ClientFile::read(ctx)?;
    let explicit_brokers = ctx.connection.explicit_brokers();
    let given = file.brokers_with_override(explicit_brokers);
    // Each may have a password that must not be sent to the other's brokers.
    if let (None, Some((brokers, path)), Some(SelectedProfile { name, profile, explicit: true })) =
        (explicit_brokers, given, selected)
        && !belong_to(brokers, profile)
    {
        let failure = Failure::usage(format!(
            "--profile {name} conflicts with {path}, which sets different brokers: {brokers}"
        ));
        return Err(failure
            .hint("choose the brokers with -b; the properties of both then apply")
            .into());
    }

    let (chosen, profile) = match choose_with_environment(given, selected)? {
        Some(chosen) => chosen,
        None => (local(ctx.out)?, None),
    };
    if let BrokerSource::Profile(name) = &chosen.source
        && selected.is_some_and(|selected| !selected.explicit)
    {
        announce_current_profile(name, ctx.out);
    }

    ctx.repeat_broker_flags_in_hints();
    let password = if ctx.connection.ignores_environment { None } else { password_from_env() };
    configure(ctx, Sources { command, profile, password, file }, chosen)
}

/// Returns the local cluster whose brokers a subcommand would use. Unlike [`config`], it prints
/// nothing.
pub(super) fn selected_local_cluster(ctx: &Context) -> Option<cluster::Home> {
    let profiles = Profiles::read().ok()?;
    let selected = profiles.select(ctx.connection.profile.as_deref()).ok()?;
    let file = ClientFile::read(&ctx.quiet()).ok()?;
    let given = file.brokers_with_override(ctx.connection.explicit_brokers());
    let brokers = match choose_with_environment(given, selected).ok()? {
        Some((chosen, _)) => chosen.list,
        None => cluster::running().ok()??.brokers,
    };
    cluster::Home::serving(&ClientConfig::new(&brokers).bootstrap_servers)
}

/// Names the profile that a subcommand uses without `--profile`.
pub(super) fn announce_current_profile(name: &str, out: Output) {
    out.info_once(format!("current profile '{name}'"));
}

/// Returns the value of `KLOG_CLUSTER` if `brokers` are not those of the cluster that it names.
fn other_local_cluster(brokers: &str) -> Option<String> {
    let name = cluster::named_by_environment()?;
    let state = read_state(cluster::Home::pick(None).ok());
    if state.is_some_and(|state| lead_to(brokers, &state)) { None } else { Some(name) }
}

/// Reads the state file of a local cluster. An unreadable file counts as no cluster.
pub(super) fn read_state(home: Option<cluster::Home>) -> Option<cluster::ClusterState> {
    home?.read().ok()?
}

/// Returns whether one of `brokers` is a node of this local cluster.
fn lead_to(brokers: &str, state: &cluster::ClusterState) -> bool {
    let addresses = |list: &str| -> Vec<String> {
        ClientConfig::new(list)
            .bootstrap_servers
            .iter()
            .map(|server| with_port(server).replace("localhost:", "127.0.0.1:"))
            .collect()
    };
    let own = addresses(
        &[
            state.brokers(),
            state.application_brokers(),
            state.exposed_brokers().unwrap_or_default(),
        ]
        .join(","),
    );
    addresses(brokers).iter().any(|address| own.contains(address))
}

/// Warns if a command without flags would not use this local cluster.
pub fn warn_if_not_default(state: &cluster::ClusterState, out: Output) {
    let Ok(profiles) = Profiles::read() else { return };
    let Ok(selected) = profiles.select(None) else { return };
    let name = &state.name;
    match choose_with_environment(None, selected) {
        Ok(Some((Brokers { list, source, .. }, _))) if !lead_to(&list, state) => {
            let fix = if source == BrokerSource::Environment {
                "unset KLOG_BROKERS"
            } else {
                "run 'klog profile use' without a name"
            };
            out.warn(format!(
                "client commands go to {list} ({source}), not to cluster '{name}'; pass -b, or \
                 {fix}"
            ));
        }
        Ok(None) => {
            if let Some(other) =
                cluster::running().ok().flatten().filter(|running| running.name != *name)
            {
                out.info(format!(
                    "client commands go to cluster '{}'; select this one with {}={name}",
                    other.name,
                    cluster::VARIABLE
                ));
            }
        }
        Ok(Some(_)) | Err(_) => (),
    }
}

/// Builds the config for one side of a subcommand that uses two clusters. `side` is the value of
/// the argument `name`: a profile, which then applies only to this side, a local cluster or a
/// broker list.
pub fn config_for_side(
    ctx: &Context,
    side: &str,
    name: &str,
    command: CommandProperties<'_>,
) -> anyhow::Result<SessionConfig> {
    if let Some(path) = ctx.connection.file.as_deref() {
        let failure = Failure::usage(format!(
            "cannot use -F {path}: its properties, including any password, would apply to both \
             clusters"
        ));
        return Err(failure
            .hint("create a profile for each cluster with 'klog profile set NAME -F FILE'")
            .into());
    }
    if ctx.connection.property(BOOTSTRAP_SERVERS).is_some() {
        return Err(Failure::usage(format!(
            "cannot use -X {BOOTSTRAP_SERVERS}: the brokers are set by {name}"
        ))
        .into());
    }

    let profiles = Profiles::read()?;
    let (chosen, profile) = match profiles.profiles.get(side) {
        Some(profile) => {
            (Brokers::new(&profile.brokers, BrokerSource::Profile(side.to_owned())), Some(profile))
        }
        None => match local_brokers(side)? {
            Some(list) => (Brokers::new(list, BrokerSource::LocalCluster(side.to_owned())), None),
            None => {
                choose_explicit(side, name, profiles.select(ctx.connection.profile.as_deref())?)
            }
        },
    };
    // The hint about passing --profile with -b does not apply to one side.
    let chosen = Brokers { unused_profile: None, ..chosen };

    // Both sides share KLOG_SASL_PASSWORD, so it does not override the password in a profile.
    let has_own = |profile: &Profile| {
        ["sasl.password", Property::PASSWORD_COMMAND, "sasl.jaas.config"]
            .iter()
            .any(|key| profile.properties.contains_key(*key))
    };
    let password = if profile.is_some_and(has_own) { None } else { password_from_env() };
    let sources = Sources { command, profile, password, ..Sources::default() };
    let mut config = configure(ctx, sources, chosen)?;
    // A side may be the cluster of --profile under another name.
    if let Some(name) = ctx.connection.profile.as_deref() {
        config.client.read_only |= profiles.profiles.get(name).is_some_and(|it| it.read_only);
    }
    Ok(config)
}

/// Returns the brokers of the local cluster with this name, if there is one.
pub(super) fn local_brokers(name: &str) -> Result<Option<String>, Failure> {
    let Some(state) = read_state(cluster::Home::named(name).ok()) else { return Ok(None) };
    if state.live_ids().is_empty() {
        let failure =
            Failure::failed(Code::Unreachable, format!("cluster '{name}' has no running nodes"));
        return Err(failure.hint(format!("start it with 'klog cluster up --name {name} -d'")));
    }
    Ok(Some(state.brokers()))
}

/// Builds the config for brokers that klog started itself. Profiles and `-F` do not apply.
pub fn config_for_brokers(
    ctx: &Context,
    brokers: &str,
    source: &str,
) -> anyhow::Result<SessionConfig> {
    let given = Sources { password: password_from_env(), ..Sources::default() };
    configure(ctx, given, Brokers::new(brokers, BrokerSource::Explicit(source.to_owned())))
}

fn password_from_env() -> Option<String> {
    std::env::var("KLOG_SASL_PASSWORD").ok().filter(|password| !password.is_empty())
}

/// The sources of properties. In rising precedence: the subcommand's defaults, the profile, the
/// file, the password variable, the subcommand's required properties and `-X`.
#[derive(Default)]
struct Sources<'a> {
    command: CommandProperties<'a>,
    profile: Option<&'a Profile>,
    file: ClientFile,
    password: Option<String>,
}

fn configure(ctx: &Context, given: Sources<'_>, chosen: Brokers) -> anyhow::Result<SessionConfig> {
    let Sources { command, profile, password, file } = given;
    let out = ctx.out;
    out.debug(format!("brokers {} ({})", chosen.list, chosen.source));
    let mut client = parse_brokers(&chosen.list, &chosen.source.to_string())?;

    client.read_only = profile.is_some_and(|profile| profile.read_only);

    let is_tunneled = has_tunnel(ctx, profile);
    let generated_user = if is_tunneled { None } else { apply_local_cluster(ctx, &mut client) };
    for (key, value) in command.defaults {
        client.set(key, value)?;
    }

    let from_profile =
        profile.map(|profile| file.applicable_properties(profile, out)).unwrap_or_default();
    apply_profile(ctx, &from_profile, &file, &mut client)?;
    let profile_secrets = ProfileSecrets::new(&client.security, &from_profile);

    for (key, value) in &file.properties {
        set_property(&mut client, key, value).with_context(|| file.path.clone())?;
    }
    apply_protocol_prefix(&chosen.list, profile, &mut client.security);

    let had_command = client.security.has_external_credentials();
    let saved_password = client.security.password.reveal().to_owned();
    if let Some(password) = &password {
        client.set("sasl.password", password)?;
    }
    for (key, value) in command.required {
        client.set(key, value)?;
    }
    apply_explicit_properties(ctx, &mut client)?;

    let is_supplied = client.security.has_external_credentials();
    let uses_saved_secret = profile_secrets.are_used(&client.security, is_supplied);
    let mut secret_store = uses_saved_secret.then_some(SecretStore::Profile);
    let lacks_user = client.security.username.is_empty()
        && client.security.mechanism != Some(LoginMechanism::OAuthBearer);
    if lacks_user && let Some((user, generated)) = generated_user {
        client.security.username = user;
        // KLOG_SASL_PASSWORD alone is probably meant for another cluster.
        if saved_password.is_empty() && ctx.connection.property("sasl.password").is_none() {
            client.security.password = generated;
            secret_store = secret_store.or(Some(SecretStore::LocalCluster));
        }
    }

    if client.security.login && !client.security.username.is_empty() {
        let used = client.security.password.reveal();
        let had_other = had_command || (!saved_password.is_empty() && saved_password != used);
        if is_supplied {
            out.hints.set_password_hint(PASSWORD_COMMAND_HINT);
        } else if used.is_empty() {
            out.hints.set_password_hint(NO_PASSWORD_HINT);
        } else if had_other && password.as_deref() == Some(used) {
            out.hints.set_password_hint(OVERRIDDEN_PASSWORD_HINT);
        }
    }

    // Set it again, so that a later `acks` causes an error instead of silently disabling
    // idempotence.
    if let Some(wanted) = ctx.connection.property(IDEMPOTENCE) {
        client.set(IDEMPOTENCE, wanted)?;
    }
    // KLOG_SASL_PASSWORD may be meant for other brokers, so it does not replace a configured OAuth
    // client secret.
    if !is_supplied
        && client.security.oauth.client_secret.reveal().is_empty()
        && let Some(password) = password
    {
        client.set("sasl.oauthbearer.client.secret", &password)?;
    }

    if client.security.tls
        && client.security.any_certificate
        && ctx.connection.property(VERIFY_CERTIFICATES).is_none()
    {
        out.info(format!("broker certificates are not verified: {VERIFY_CERTIFICATES}=false"));
    }
    let destination =
        client_file::with_token_endpoint(&chosen.list, client.security.oauth.endpoint.as_deref());
    file.report_local_reads(|key| !registry_keys::is_property(key), &destination, out);
    Ok(SessionConfig { client, is_tunneled, brokers: chosen, secret_store, out })
}

/// The secrets that a profile supplies, before other sources override them.
struct ProfileSecrets {
    password: Password,
    client_secret: Password,
    has_command: bool,
    token_file: Option<String>,
}

impl ProfileSecrets {
    /// Call this right after `from_profile` is applied.
    fn new(security: &SecurityConfig, from_profile: &BTreeMap<String, String>) -> ProfileSecrets {
        ProfileSecrets {
            password: security.password.clone(),
            client_secret: security.oauth.client_secret.clone(),
            has_command: security.has_external_credentials()
                && from_profile.contains_key(Property::PASSWORD_COMMAND),
            token_file: security.oauth.endpoint.clone().filter(|url| url.starts_with("file:")),
        }
    }

    /// Returns whether the final config still uses one of them. `is_supplied` is the final result
    /// of [`SecurityConfig::has_external_credentials`].
    fn are_used(&self, security: &SecurityConfig, is_supplied: bool) -> bool {
        let is_kept =
            |saved: &Password, used: &Password| saved == used && !used.reveal().is_empty();
        is_kept(&self.password, &security.password)
            || is_kept(&self.client_secret, &security.oauth.client_secret)
            || (self.has_command && is_supplied)
            || (self.token_file.is_some() && self.token_file == security.oauth.endpoint)
    }
}

/// Returns whether `-X` or the profile sets a proxy or an address map.
fn has_tunnel(ctx: &Context, profile: Option<&Profile>) -> bool {
    [Property::PROXY, Property::ADDRESS_MAP].into_iter().any(|key| {
        let saved = profile.and_then(|profile| profile.properties.get(key)).map(String::as_str);
        ctx.connection.property(key).or(saved).is_some_and(|value| !value.is_empty())
    })
}

/// Applies a prefix such as `SASL_SSL://` on the brokers, in the list or in their profile. It takes
/// precedence over the profile's and the file's properties.
fn apply_protocol_prefix(brokers: &str, profile: Option<&Profile>, security: &mut SecurityConfig) {
    let in_profile = profile
        .filter(|profile| belong_to(brokers, profile))
        .map_or("", |profile| &profile.brokers);
    let as_written = ClientConfig::new(&format!("{brokers},{in_profile}")).security;
    security.tls |= as_written.tls;
    security.login |= as_written.login;
}

/// Applies the defaults of the local cluster that the brokers belong to. Returns its generated user
/// and password without applying them, because that password is used only with its own user name.
fn apply_local_cluster(ctx: &Context, client: &mut ClientConfig) -> Option<(String, Password)> {
    let state = read_state(cluster::Home::serving(&client.bootstrap_servers))?;
    if ctx.connection.property("client.id") == Some(cluster::LAUNCHER_CLIENT_ID) {
        state.pin_nodes(client);
    }

    client.security = state.security();
    if !client.security.login {
        return None;
    }
    let username = std::mem::take(&mut client.security.username);
    let password = std::mem::take(&mut client.security.password);
    Some((username, password))
}

/// Applies the properties of a profile.
fn apply_profile(
    ctx: &Context,
    from_profile: &BTreeMap<String, String>,
    file: &ClientFile,
    client: &mut ClientConfig,
) -> anyhow::Result<()> {
    // Skip profile properties that are overridden. Their values may be invalid by now, such as the
    // path of a deleted file.
    let mut later: Vec<&str> = file
        .properties
        .iter()
        .map(|(key, _)| key.as_str())
        .chain(ctx.connection.properties().map(|(key, _)| key))
        .collect();
    // Address map entries add to those of the profile.
    later.retain(|key| *key != Property::ADDRESS_MAP);

    for (key, value) in from_profile
        .iter()
        .filter(|(key, _)| !later.iter().any(|later| client_file::overrides(later, key)))
    {
        set_property(client, key, value).with_context(|| {
            format!("invalid profile in {}", profiles::path().unwrap_or_default().display())
        })?;
    }
    Ok(())
}

/// Applies the `-X` properties.
fn apply_explicit_properties(ctx: &Context, client: &mut ClientConfig) -> anyhow::Result<()> {
    for property in &ctx.connection.property {
        let Some((key, value)) = property.split_once('=').map(to_kafka_property) else {
            return Err(Failure::usage(format!(
                "invalid -X '{}': expected KEY=VALUE",
                klog::internal::types::shown_key(property)
            ))
            .into());
        };
        set_property(client, key, value)?;
        client_file::report_ignored_options("-X", key, value, ctx.out);
    }
    Ok(())
}

/// Skips the properties of the schema registry, so that they cannot fail a subcommand that does not
/// use it.
fn set_property(client: &mut ClientConfig, key: &str, value: &str) -> Result<(), ConfigError> {
    if registry_keys::is_property(key) { Ok(()) } else { client.set(key, value) }
}

/// Strips a prefix such as `SASL_SSL://`.
fn without_protocol(server: &str) -> &str {
    server.rsplit_once("://").map_or(server, |(_, server)| server)
}

/// Validates a broker list and returns a default config for it. `source` names the list in error
/// messages.
pub fn parse_brokers(servers: &str, source: &str) -> Result<ClientConfig, Failure> {
    let config = ClientConfig::new(servers);
    if config.bootstrap_servers.is_empty() {
        return Err(Failure::usage(format!("{source}: the broker list is empty"))
            .hint("expected HOST:PORT[,HOST:PORT...]"));
    }
    // An address with several colons is IPv6.
    let no_port = |server: &&String| {
        let server = without_protocol(server);
        let after_host = server.rsplit_once(']').map_or(server, |(_, rest)| rest);
        server.is_empty()
            || after_host
                .split_once(':')
                .is_some_and(|(_, port)| !port.contains(':') && port.parse::<u16>().is_err())
    };
    match config.bootstrap_servers.iter().find(no_port) {
        Some(server) => Err(Failure::usage(format!(
            "{source}: invalid broker address '{server}': expected HOST:PORT"
        ))),
        None => Ok(config),
    }
}

/// Like [`choose`], with this process's variables. `KLOG_CLUSTER` overrides a current profile that
/// leads elsewhere, and conflicts with a `KLOG_BROKERS` that does.
pub(super) fn choose_with_environment<'a>(
    given: Option<(&str, &str)>,
    selected: Option<SelectedProfile<'a>>,
) -> Result<Option<Chosen<'a>>, Failure> {
    let environment = std::env::var("KLOG_BROKERS").ok();
    let Some((brokers, profile)) = choose(given, environment.as_deref(), selected)? else {
        return Ok(None);
    };
    let is_by_flag = given.is_some() || selected.is_some_and(|selected| selected.explicit);
    if is_by_flag {
        return Ok(Some((brokers, profile)));
    }
    match other_local_cluster(&brokers.list) {
        None => Ok(Some((brokers, profile))),
        Some(name) if brokers.source == BrokerSource::Environment => {
            let failure = Failure::usage(format!(
                "{}={name} conflicts with KLOG_BROKERS, which sets different brokers: {}",
                cluster::VARIABLE,
                brokers.list
            ));
            Err(failure.hint("unset one of them, or choose the brokers with -b"))
        }
        Some(_) => Ok(None),
    }
}

/// Selects the brokers, and the profile whose properties apply to them.
///
/// A profile may hold a password, so its properties apply only to its own brokers, unless both `-b`
/// and `--profile` are given. `--profile` without `-b` means the profile's brokers, so it conflicts
/// with different brokers in the environment.
fn choose<'a>(
    given: Option<(&str, &str)>,
    environment: Option<&str>,
    selected: Option<SelectedProfile<'a>>,
) -> Result<Option<Chosen<'a>>, Failure> {
    let environment = environment.filter(|brokers| !brokers.is_empty());
    Ok(Some(match (given, environment, selected) {
        (Some((brokers, source)), _, _) => choose_explicit(brokers, source, selected),
        (None, Some(brokers), Some(SelectedProfile { name, profile, explicit: true }))
            if !belong_to(brokers, profile) =>
        {
            let message = format!(
                "--profile {name} conflicts with KLOG_BROKERS, which sets different brokers: \
                 {brokers}"
            );
            let hint = format!(
                "to use the profile's brokers, unset KLOG_BROKERS or pass -b {}",
                profile.brokers
            );
            return Err(Failure::usage(message).hint(hint));
        }
        (None, Some(brokers), _) => {
            with_matching_profile(Brokers::new(brokers, BrokerSource::Environment), selected)
        }
        (None, None, Some(selected)) => (
            Brokers::new(
                &selected.profile.brokers,
                BrokerSource::Profile(selected.name.to_owned()),
            ),
            Some(selected.profile),
        ),
        (None, None, None) => return Ok(None),
    }))
}

/// Brokers, and the profile whose properties apply to them.
type Chosen<'a> = (Brokers, Option<&'a Profile>);

/// Selects brokers that are given on the command line.
fn choose_explicit<'a>(
    brokers: &str,
    flag: &str,
    selected: Option<SelectedProfile<'a>>,
) -> Chosen<'a> {
    let chosen = Brokers::new(brokers, BrokerSource::Explicit(flag.to_owned()));
    match selected {
        Some(SelectedProfile { profile, explicit: true, .. }) => (chosen, Some(profile)),
        selected => with_matching_profile(chosen, selected),
    }
}

/// Applies the profile only if the brokers are its own.
fn with_matching_profile(chosen: Brokers, selected: Option<SelectedProfile<'_>>) -> Chosen<'_> {
    match selected {
        Some(selected) if belong_to(&chosen.list, selected.profile) => {
            (chosen, Some(selected.profile))
        }
        Some(selected) if !selected.profile.properties.is_empty() => {
            (Brokers { unused_profile: Some(selected.name.to_owned()), ..chosen }, None)
        }
        Some(_) | None => (chosen, None),
    }
}

/// Returns whether all of `brokers` are in the profile. Protocol prefixes are ignored.
pub fn belong_to(brokers: &str, profile: &Profile) -> bool {
    let addresses = |brokers: &str| {
        ClientConfig::new(brokers)
            .bootstrap_servers
            .iter()
            .map(|server| with_port(server))
            .collect::<Vec<_>>()
    };
    let profile_addresses = addresses(&profile.brokers);
    addresses(brokers).iter().all(|address| profile_addresses.contains(address))
}

/// Returns the brokers that a command without flags would use, unless they are the built-in
/// default.
pub fn default_brokers() -> Option<String> {
    let profiles = Profiles::read().ok()?;
    match choose_with_environment(None, profiles.select(None).ok()?).ok()? {
        Some((chosen, _)) => Some(chosen.list),
        None => Some(cluster::running().ok()??.brokers),
    }
}

/// Names the local cluster that a subcommand uses by default, if there are others.
pub(super) fn name_local_cluster(name: &str, out: Output) {
    let has_others = klog::cluster::names().is_ok_and(|names| names.len() > 1);
    if has_others && cluster::named_by_environment().is_none() {
        out.info_once(format!("local cluster '{name}'"));
    }
}

/// Falls back to the running local cluster, or else to Kafka's default address.
fn local(out: Output) -> Result<Brokers, Failure> {
    let to_failure = |error: ClusterError| match error {
        several @ ClusterError::Several { .. } => Failure::from(several)
            .hint("select a cluster with KLOG_CLUSTER=NAME, or brokers with -b HOST:PORT"),
        error => error.into(),
    };
    match cluster::running().map_err(to_failure)? {
        Some(running) => {
            name_local_cluster(&running.name, out);
            Ok(Brokers::new(running.brokers, BrokerSource::LocalCluster(running.name)))
        }
        // A broker at the default address would not be the cluster that the variable names.
        None => match cluster::named_by_environment() {
            Some(name) => {
                let failure = Failure::failed(
                    Code::Unreachable,
                    format!(
                        "cluster '{name}' has no running nodes (selected by {})",
                        cluster::VARIABLE
                    ),
                );
                Err(failure.hint("start it with 'klog cluster up -d'"))
            }
            None => Ok(Brokers::new("localhost:9092", BrokerSource::Default)),
        },
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::session::profiles::tests::example;

    #[test]
    fn first_source_of_brokers_wins() {
        let profiles = example();
        let dev = profiles.select(None).unwrap();
        let prod = profiles.select(Some("prod")).unwrap();
        for (given, environment, selected, expected) in [
            (Some("a:1"), Some("b:1"), dev, Some("a:1 (-b)")),
            (None, Some("b:1"), dev, Some("b:1 (KLOG_BROKERS)")),
            (None, Some(""), dev, Some("d:1 (the profile 'dev')")),
            (None, None, prod, Some("p:1,p:2 (the profile 'prod')")),
            (None, None, None, None),
        ] {
            let chosen = choose(given.zip(Some("-b")), environment, selected)
                .unwrap()
                .map(|(chosen, _)| format!("{} ({})", chosen.list, chosen.source));
            assert_eq!(chosen.as_deref(), expected, "{given:?} {environment:?}");
        }
    }

    #[test]
    fn profile_properties_apply_only_to_its_brokers() {
        let mut profiles = example();
        let original = profiles.clone();
        let explicit = original.select(Some("prod")).unwrap();
        profiles.current = Some("prod".to_owned());
        let current = profiles.select(None).unwrap();
        for (given, environment, selected, applies) in [
            (None, None, current, true),
            (Some("a:1"), None, current, false),
            (None, Some("a:1"), current, false),
            (Some("p:2"), None, current, true),
            (Some("SASL_SSL://p:2"), None, current, true),
            (None, Some("p:2,p:1"), current, true),
            (None, Some("p:2,a:1"), current, false),
            (Some("a:1"), None, explicit, true),
            (None, Some("p:1"), explicit, true),
        ] {
            let (chosen, profile) =
                choose(given.zip(Some("-b")), environment, selected).unwrap().unwrap();
            assert_eq!(profile.is_some(), applies, "{chosen:?}");
            // The error for a failed connection mentions the unused profile.
            assert_eq!(
                chosen.unused_profile.as_deref(),
                (!applies).then_some("prod"),
                "{chosen:?}"
            );
        }
        // An explicit profile conflicts with other brokers in the environment.
        let failure = choose(None, Some("a:1"), explicit).unwrap_err();
        assert!(
            failure.to_string().contains("KLOG_BROKERS, which sets different brokers: a:1"),
            "{failure}"
        );
    }

    #[test]
    fn brokers_match_a_profile_with_or_without_a_port() {
        let profile = Profile { brokers: "[::1]:9092,h:9092".to_owned(), ..Profile::default() };
        assert_eq!(
            ["[::1]", "h", "[::1]:1"].map(|brokers| belong_to(brokers, &profile)),
            [true, true, false]
        );
    }
}
