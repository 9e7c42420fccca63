//! Selects the schema registry of a subcommand, and the credentials that may be sent to it.

use anyhow::Context as _;

use klog::client::{ClientConfig, ConnectOptions, ConnectProperty};
use klog::cluster::Service;
use klog::registry::{ISSUER_PROPERTY, RegistryClient, RegistryConfig, RegistryProperty, URL_PROPERTY, USER_INFO_PROPERTY};

use super::SessionConfig;
use super::client_file::ClientFile;
use super::profiles::Profiles;
use crate::args::to_kafka_property;
use crate::context::Context;
use crate::error::Failure;

const URL_VARIABLE: &str = "KLOG_SCHEMA_REGISTRY_URL";
const USER_INFO_VARIABLE: &str = "KLOG_SCHEMA_REGISTRY_USER_INFO";

/// The registry properties of the command line, a file, the environment or a profile.
struct Source {
    name: String,
    properties: Vec<(String, String)>,
    proxy: Option<String>,
}

impl Source {
    fn new(name: impl Into<String>, properties: impl IntoIterator<Item = (String, String)>) -> Source {
        let mut properties = Vec::from_iter(properties);
        let proxy = properties.iter().rfind(|(key, _)| key == ConnectProperty::PROXY).map(|(_, url)| url.clone());
        properties.retain(|(key, value)| is_property(key) && !value.is_empty());
        Source { name: name.into(), properties, proxy }
    }

    fn url(&self) -> Option<&str> {
        self.properties.iter().rfind(|(key, _)| key == URL_PROPERTY).map(|(_, url)| url.as_str())
    }

    fn issuer(&self) -> Option<&str> {
        self.properties.iter().rfind(|(key, _)| is_named(key, ISSUER_PROPERTY)).map(|(_, url)| url.as_str())
    }

    /// Credentials that were saved with one registry are not sent to another.
    fn applies_to(&self, config: &RegistryConfig) -> bool {
        let covers = |own: RegistryConfig| config.url().split(',').all(|url| own.url().split(',').any(|known| known == url));
        self.url().is_none_or(|url| RegistryConfig::new(url).is_ok_and(covers))
    }
}

/// Whether `key` configures the registry client instead of the Kafka client.
pub fn is_property(key: &str) -> bool {
    RegistryProperty::find(key).is_some()
}

/// Whether `key` is a spelling of the registry property `name`.
pub fn is_named(key: &str, name: &str) -> bool {
    RegistryProperty::find(key).is_some_and(|property| property.key == name)
}

/// Whether `key` is the registry's OAuth client id or secret.
pub fn is_oauth_client(key: &str) -> bool {
    RegistryProperty::find(key).is_some_and(|property| property.key.starts_with("bearer.auth.client."))
}

/// Like [`find`], but it is an error if no registry is known.
pub fn require(ctx: &Context, flag_url: Option<&str>) -> anyhow::Result<RegistryClient> {
    let hint = format!("pass --registry URL, set {URL_VARIABLE}, or start a local cluster with '--with registry'");
    Ok(find(ctx, flag_url)?.ok_or_else(|| Failure::failed("no_registry", "no schema registry is configured").hint(hint))?)
}

/// Returns a client for the configured registry, or else for that of the local cluster. `flag_url` is the value of `--registry`. Does not
/// connect.
pub fn find(ctx: &Context, flag_url: Option<&str>) -> anyhow::Result<Option<RegistryClient>> {
    // Notes about the brokers and the file belong to the subcommand's own session.
    let quiet = ctx.quiet();
    let sources = sources(&quiet, flag_url)?;
    let (mut config, origin) = match sources.iter().find_map(|source| Some((source.url()?, &source.name))) {
        Some((url, name)) => (RegistryConfig::new(url).with_context(|| name.clone())?, name.as_str()),
        None => {
            let session = super::config(&quiet)?;
            let (home, SessionConfig { client, options, .. }) = (session.local_cluster(), session);
            let Some(url) = home.and_then(|home| home.service_url(Service::Registry)) else { return Ok(None) };
            let mut config = RegistryConfig::new(&url)?;
            if client.security.login {
                config.inherit_sasl(client.security, options);
            }
            (config, "the local cluster")
        }
    };
    let applicable: Vec<&Source> = sources.iter().rev().filter(|source| source.applies_to(&config)).collect();
    let issuer = applicable.iter().rev().find_map(|source| source.issuer());
    for source in applicable {
        // Client credentials that were saved with one token endpoint are not sent to another.
        let has_other_issuer = source.issuer().is_some_and(|own| Some(own) != issuer);
        let mut properties = source.properties.iter().filter(|(key, _)| !(has_other_issuer && is_oauth_client(key)));
        properties.try_for_each(|(key, value)| config.set(key, value)).with_context(|| source.name.clone())?;
    }
    if let Some((url, name)) = sources.iter().find_map(|source| Some((source.proxy.as_ref()?, &source.name))) {
        config.set_proxy(url).with_context(|| name.clone())?;
    }
    if config.inherits_sasl() {
        let SessionConfig { client, options, .. } = super::config(&quiet)?;
        config.inherit_sasl(client.security, options);
    }
    ctx.out.debug(format!("schema registry {} ({origin})", config.url()));
    Ok(Some(RegistryClient::new(config)?))
}

/// Returns the sources in order of precedence.
fn sources(ctx: &Context, flag_url: Option<&str>) -> anyhow::Result<Vec<Source>> {
    let mut explicit = Vec::new();
    for property in &ctx.connection.property {
        let (key, value) = to_kafka_property(property.split_once('=').ok_or_else(|| Failure::usage("invalid -X: expected KEY=VALUE"))?);
        if !is_property(key) {
            // Reports a misspelled key, even if the subcommand never connects to a broker.
            ConnectOptions::default().set(&mut ClientConfig::default(), key, value)?;
        }
        explicit.push((key.to_owned(), value.to_owned()));
    }
    let flag = flag_url.map(|url| (URL_PROPERTY.to_owned(), url.to_owned()));
    let variables = [(URL_PROPERTY, URL_VARIABLE), (USER_INFO_PROPERTY, USER_INFO_VARIABLE)];
    let variables = variables.into_iter().filter_map(|(key, name)| Some((key.to_owned(), std::env::var(name).ok()?)));
    let (file, profiles) = (ClientFile::read(ctx)?, Profiles::read()?);
    let mut sources = vec![
        Source::new("the command line", explicit.into_iter().chain(flag)),
        Source::new(&file.path, file.properties.clone()),
        Source::new("the environment", variables),
    ];
    let (selected, brokers) = (profiles.select(ctx.connection.profile.as_deref())?, std::env::var("KLOG_BROKERS").ok());
    // Schema ids mean something else in another cluster, so a profile's registry is used only with its brokers.
    let chosen = super::config::choose(file.brokers_with_override(ctx.connection.explicit_brokers()), brokers.as_deref(), selected)?;
    if let (Some(selected), Some((_, Some(profile)))) = (selected, chosen) {
        let source = Source::new(format!("the profile '{}'", selected.name), profile.properties.clone());
        // An explicit --profile takes precedence over the environment.
        sources.insert(sources.len() - usize::from(selected.explicit), source);
    }
    Ok(sources)
}
