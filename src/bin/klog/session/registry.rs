//! Selects the schema registry of a subcommand, and the credentials that may be sent to it.

use anyhow::Context as _;

use klog::client::{ClientConfig, Property};
use klog::cluster::Service;
use klog::internal::registry::{
    ISSUER_PROPERTY, RegistryClient, RegistryConfig, URL_PROPERTY, USER_INFO_PROPERTY,
};

use super::client_file::{self, ClientFile};
use super::config::{self, BrokerSource, SecretStore, SessionConfig, announce_current_profile};
use super::profiles::Profiles;
use super::registry_keys::{inherits, is_credential, is_named, is_oauth_client, is_property};
use crate::args::to_kafka_property;
use crate::context::Context;
use crate::error::{Code, Failure, NO_REGISTRY_HINT};
use crate::output::Output;

pub const URL_VARIABLE: &str = "KLOG_SCHEMA_REGISTRY_URL";
const USER_INFO_VARIABLE: &str = "KLOG_SCHEMA_REGISTRY_USER_INFO";

/// The registry properties of the command line, a file, the environment or a profile.
struct RegistryProperties {
    kind: SourceKind,
    name: String,
    properties: Vec<(String, String)>,
    proxy: Option<String>,
    is_read_only: bool,
}

#[derive(Clone, PartialEq, Eq)]
enum SourceKind {
    CommandLine,
    File,
    Environment,
    /// `current` has the name of a profile that `--profile` did not select.
    Profile {
        current: Option<String>,
    },
}

impl RegistryProperties {
    fn new(
        kind: SourceKind,
        name: impl Into<String>,
        properties: impl IntoIterator<Item = (String, String)>,
    ) -> RegistryProperties {
        let mut properties = Vec::from_iter(properties);
        let proxy =
            properties.iter().rfind(|(key, _)| key == Property::PROXY).map(|(_, url)| url.clone());
        properties.retain(|(key, value)| is_property(key) && !value.is_empty());
        RegistryProperties { kind, name: name.into(), properties, proxy, is_read_only: false }
    }

    fn url(&self) -> Option<&str> {
        self.properties.iter().rfind(|(key, _)| key == URL_PROPERTY).map(|(_, url)| url.as_str())
    }

    fn issuer(&self) -> Option<&str> {
        self.properties
            .iter()
            .rfind(|(key, _)| is_named(key, ISSUER_PROPERTY))
            .map(|(_, url)| url.as_str())
    }

    fn inherits_sasl(&self) -> bool {
        self.properties.iter().any(|(key, value)| inherits(key, value))
    }

    fn is_profile(&self) -> bool {
        matches!(self.kind, SourceKind::Profile { .. })
    }

    /// Credentials that were saved with one registry are not sent to another.
    fn applies_to(&self, config: &RegistryConfig) -> bool {
        let covers = |own: RegistryConfig| {
            config.url().split(',').all(|url| own.url().split(',').any(|known| known == url))
        };
        self.url().is_none_or(|url| RegistryConfig::new(url).is_ok_and(covers))
    }
}

/// How the registry was selected, which decides the credentials that it may receive.
struct Selection<'a> {
    /// The name of what supplied the URL.
    origin: &'a str,
    /// Whether the URL comes from a file, the environment or a profile.
    is_implicit: bool,
    /// Whether the profile's credentials are withheld, because only a file or the environment names
    /// the registry.
    withholds_profile: bool,
    /// The sources that apply to the registry, in rising precedence.
    applicable: Vec<&'a RegistryProperties>,
}

impl Selection<'_> {
    /// Returns the source whose token endpoint is used.
    fn issuer_source(&self) -> Option<&RegistryProperties> {
        self.applicable.iter().rev().find(|source| source.issuer().is_some()).copied()
    }

    fn issuer(&self) -> Option<&str> {
        self.issuer_source()?.issuer()
    }

    /// Returns whether the client credentials of `source` were saved for another token endpoint.
    fn has_other_issuer(&self, source: &RegistryProperties) -> bool {
        match source.issuer() {
            Some(own) => Some(own) != self.issuer(),
            None => {
                source.is_profile()
                    && self.issuer_source().is_some_and(|other| other.kind == SourceKind::File)
            }
        }
    }

    /// Applies the properties of each source, except for credentials that belong to another server.
    fn apply_properties(&self, config: &mut RegistryConfig, out: Output) -> anyhow::Result<()> {
        for source in &self.applicable {
            let has_other_issuer = self.has_other_issuer(source);
            let withholds = source.is_profile() && self.withholds_profile;
            if withholds && source.properties.iter().any(|(key, _)| is_credential(key)) {
                out.warn_once(self.withheld_message(&source.name, config));
            }

            for (key, value) in &source.properties {
                let is_dropped =
                    (has_other_issuer && is_oauth_client(key)) || (withholds && is_credential(key));
                if !is_dropped {
                    config.set(key, value).with_context(|| source.name.clone())?;
                }
            }
        }
        Ok(())
    }

    /// Fails if the registry may not receive the brokers' SASL secret, which comes from `store`.
    fn check_inherited_secret(
        &self,
        store: Option<SecretStore>,
        config: &RegistryConfig,
        file: &ClientFile,
        quiet: &Context,
    ) -> Result<(), Failure> {
        // The profile's registry may itself have come from a file.
        let only_file_inherits = self
            .applicable
            .iter()
            .all(|source| source.kind == SourceKind::File || !source.inherits_sasl());
        let is_unconfirmed = only_file_inherits && self.is_implicit;
        match store {
            Some(SecretStore::Profile) if self.withholds_profile => {
                Err(Failure::usage(self.withheld_message("the profile", config)))
            }
            Some(SecretStore::Profile) if is_unconfirmed && !is_local_registry(quiet, config) => {
                Err(Failure::usage(format!(
                    "the credentials of the profile are not sent to {}, because only {} asks for \
                     that; to allow it, pass -X {URL_PROPERTY}=URL",
                    client_file::shown_servers(config.url()),
                    file.path
                )))
            }
            Some(SecretStore::LocalCluster)
                if self.is_implicit && !is_local_registry(quiet, config) =>
            {
                Err(Failure::usage(self.withheld_message("the local cluster", config)))
            }
            Some(SecretStore::Profile | SecretStore::LocalCluster) | None => Ok(()),
        }
    }

    fn withheld_message(&self, owner: &str, config: &RegistryConfig) -> String {
        client_file::withheld(owner, self.origin, URL_PROPERTY, config.url())
    }
}

/// Like [`find`], but it is an error if no registry is known.
pub fn require(ctx: &Context, flag_url: Option<&str>) -> anyhow::Result<RegistryClient> {
    let client = find(ctx, flag_url)?;
    Ok(client.ok_or_else(|| {
        Failure::failed(Code::NoRegistry, "no schema registry is configured").hint(NO_REGISTRY_HINT)
    })?)
}

/// Returns a client for the configured registry, or else for that of the local cluster. `flag_url`
/// is the value of `--registry`. Does not connect.
///
/// Reads the `-F` file, the profiles and the local cluster's state. Names an implicit profile or
/// local cluster, and warns about withheld credentials and about local data that it will send. If
/// it needs the brokers' config, it also sets the hints, as [`config::config`] does.
pub fn find(ctx: &Context, flag_url: Option<&str>) -> anyhow::Result<Option<RegistryClient>> {
    // Notes about the brokers and the file belong to the subcommand's own session.
    let quiet = ctx.quiet();
    let file = ClientFile::read(&quiet)?;
    let sources = sources(&quiet, &file, flag_url)?;

    let with_url = sources.iter().find_map(|source| Some((source.url()?, source)));
    let (mut config, origin) = match with_url {
        Some((url, RegistryProperties { name, .. })) => {
            (RegistryConfig::new(url).with_context(|| name.clone())?, name.as_str())
        }
        None => {
            let Some(config) = local_registry(&quiet, ctx.out)? else { return Ok(None) };
            (config, "the local cluster")
        }
    };

    config.read_only = sources.iter().any(|source| source.is_read_only);

    // A stored secret goes only to a registry that is stored with it, or that the command line
    // names.
    let is_from_elsewhere = with_url.is_some_and(|(_, source)| {
        matches!(source.kind, SourceKind::File | SourceKind::Environment)
    });
    let is_foreign = is_from_elsewhere && !is_local_registry(&quiet, &config);
    if config.url().starts_with("https:") && is_local_registry(&quiet, &config) {
        trust_local_cluster(&quiet, &mut config)?;
    }

    let applicable: Vec<&RegistryProperties> =
        sources.iter().rev().filter(|source| source.applies_to(&config)).collect();
    let is_in_profile =
        applicable.iter().any(|source| source.is_profile() && source.url().is_some());
    let selection = Selection {
        origin,
        is_implicit: with_url.is_some_and(|(_, source)| source.kind != SourceKind::CommandLine),
        withholds_profile: is_foreign && !is_in_profile,
        applicable,
    };
    selection.apply_properties(&mut config, ctx.out)?;
    if let Some((url, name)) =
        sources.iter().find_map(|source| Some((source.proxy.as_ref()?, &source.name)))
    {
        config.set_proxy(url).with_context(|| name.clone())?;
    }

    if config.is_glue() {
        config.inherit_aws(&config::config(&quiet)?.client);
    }
    if config.inherits_sasl() {
        let SessionConfig { client, secret_store, .. } = config::config(&quiet)?;
        selection.check_inherited_secret(secret_store, &config, &file, &quiet)?;
        config.inherit_sasl(client);
        file.report_local_reads(
            |key| key.starts_with("sasl."),
            &client_file::shown_servers(config.url()),
            ctx.out,
        );
    }

    if sources.iter().any(|source| source.kind == SourceKind::File && source.applies_to(&config)) {
        file.report_local_reads(
            is_property,
            &client_file::with_token_endpoint(config.url(), selection.issuer()),
            ctx.out,
        );
    }
    if let Some((_, RegistryProperties { kind: SourceKind::Profile { current: Some(name) }, .. })) =
        with_url
    {
        announce_current_profile(name, ctx.out);
    }
    ctx.out.debug(format!("schema registry {} ({origin})", config.url()));
    Ok(Some(RegistryClient::new(config)?))
}

/// Returns the config for the registry of the local cluster whose brokers are in use. Prints the
/// name of that cluster if nothing selected it, and sets the hints as [`config::config`] does.
fn local_registry(quiet: &Context, out: Output) -> anyhow::Result<Option<RegistryConfig>> {
    let session = config::config(quiet)?;
    let home = session.local_cluster();
    let SessionConfig { client, brokers, .. } = session;
    let Some(url) = home.and_then(|home| home.service_url(Service::Registry)) else {
        return Ok(None);
    };
    if let BrokerSource::LocalCluster(name) = &brokers.source {
        config::name_local_cluster(name, out);
    }
    let mut config = RegistryConfig::new(&url)?;
    if client.security.login {
        config.inherit_sasl(client);
    }
    Ok(Some(config))
}

/// Reaches the registry of the local cluster with that cluster's CA, and through no HTTPS proxy.
fn trust_local_cluster(ctx: &Context, config: &mut RegistryConfig) -> anyhow::Result<()> {
    let state = config::read_state(config::selected_local_cluster(ctx));
    if let Some(ca) = state.and_then(|state| state.ca_file()) {
        config.set("schema.registry.ssl.ca.location", &ca)?;
    }
    config.is_local = true;
    Ok(())
}

/// Returns whether `config` names only the registry of the local cluster whose brokers are in use.
fn is_local_registry(ctx: &Context, config: &RegistryConfig) -> bool {
    let home = config::selected_local_cluster(ctx);
    home.and_then(|home| home.service_url(Service::Registry))
        .is_some_and(|url| url == config.url().replace("//localhost:", "//127.0.0.1:"))
}

/// Returns the sources in order of precedence.
fn sources(
    ctx: &Context,
    file: &ClientFile,
    flag_url: Option<&str>,
) -> anyhow::Result<Vec<RegistryProperties>> {
    let mut explicit = Vec::new();
    for property in &ctx.connection.property {
        let (key, value) = to_kafka_property(
            property
                .split_once('=')
                .ok_or_else(|| Failure::usage("invalid -X: expected KEY=VALUE"))?,
        );
        if !is_property(key) {
            // Reports a misspelled key, even if the subcommand never connects to a broker.
            ClientConfig::default().set(key, value)?;
        }
        explicit.push((key.to_owned(), value.to_owned()));
    }

    let flag = flag_url.map(|url| (URL_PROPERTY.to_owned(), url.to_owned()));
    let variables = [(URL_PROPERTY, URL_VARIABLE), (USER_INFO_PROPERTY, USER_INFO_VARIABLE)];
    let variables = if ctx.connection.ignores_environment { &[][..] } else { &variables[..] };
    let variables = variables
        .iter()
        .filter_map(|&(key, name)| Some((key.to_owned(), std::env::var(name).ok()?)));
    let profiles = Profiles::read()?;
    let mut sources = vec![
        RegistryProperties::new(
            SourceKind::CommandLine,
            "the command line",
            explicit.into_iter().chain(flag),
        ),
        RegistryProperties::new(SourceKind::File, &file.path, file.properties.clone()),
        RegistryProperties::new(SourceKind::Environment, "the environment", variables),
    ];

    let selected = profiles.select(ctx.connection.profile.as_deref())?;
    // Schema ids mean something else in another cluster, so a profile's registry is used only with
    // its brokers.
    let given = file.brokers_with_override(ctx.connection.explicit_brokers());
    let chosen = config::choose_with_environment(given, selected)?;
    if let (Some(selected), Some((_, Some(profile)))) = (selected, chosen) {
        let current = (!selected.explicit).then(|| selected.name.to_owned());
        let source = RegistryProperties::new(
            SourceKind::Profile { current },
            format!("the profile '{}'", selected.name),
            profile.properties.clone(),
        );
        let source = RegistryProperties { is_read_only: profile.read_only, ..source };
        // An explicit --profile takes precedence over the environment.
        sources.insert(sources.len() - usize::from(selected.explicit), source);
    }
    Ok(sources)
}
