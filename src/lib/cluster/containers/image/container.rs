//! Reads the configs of a Kafka container from outside it, by the rules of `--env`. The caller
//! decides which addresses to bind.

use std::path::Path;

use super::environment::{Environment, Variable};
use super::ignored::Ignored;
use super::mounts::Mounts;
use super::{security, server_properties};
use crate::broker::{ListenerConfig, ServerConfig};
use crate::cluster::containers::ContainerError;
use crate::config::properties::providers::PROVIDERS;
use crate::config::properties::{self, Property};
use crate::config::{self, Key, Settings, start_key};

/// The broker configs of a container.
pub struct Container {
    pub settings: Settings,
    environment: Environment,
    ignored: Ignored,
}

impl Container {
    /// Merges, in rising precedence, the mounted `file` or the image's default one, the variables,
    /// and `overrides` (`KEY=VALUE`).
    pub fn read(
        variables: &Settings,
        mounts: &Mounts,
        file: Option<&Path>,
        overrides: &[String],
    ) -> Result<Container, ContainerError> {
        let mut environment =
            Environment::new(variables.iter().map(|(name, value)| (name.into(), value.into())));
        environment.mounts = Some(mounts.clone());
        let mut container =
            Container { settings: Settings::new(), environment, ignored: Ignored::default() };

        if let Some(path) =
            file.map(Path::to_owned).or_else(|| container.environment.mounted_config())
        {
            let entries = mounts.read(&path).and_then(|bytes| properties::decode(&bytes));
            let entries = entries.map_err(|error| {
                ContainerError::new(format!("cannot read {}: {error}", path.display()))
            })?;
            let named = |Property { line, key, value }| Variable {
                name: format!("{}, line {line}", path.display()),
                key,
                value,
            };
            container.apply(entries.into_iter().map(named).collect())?;
        }

        let variables = container.environment.configs(&container.settings)?;
        container.apply(variables)?;

        let named = |(key, value): (&str, &str)| Variable {
            name: format!("--override {key}"),
            key: key.into(),
            value: value.into(),
        };
        container.apply(
            overrides.iter().filter_map(|setting| setting.split_once('=')).map(named).collect(),
        )?;
        Ok(container)
    }

    fn apply(&mut self, variables: Vec<Variable>) -> Result<(), ContainerError> {
        // A provider would read the host's files and variables instead of the container's.
        if let Some(variable) = variables.iter().find(|variable| variable.key == PROVIDERS) {
            return Err(ContainerError::new(format!(
                "{}: config providers are not supported here; set the values themselves",
                variable.name
            )));
        }
        let settings = &mut self.settings;
        let mut set = |key: &str, value: &str| {
            config::set(settings, &format!("{key}={value}")).map_err(|error| error.to_string())
        };
        server_properties::apply_variables(variables, &mut self.ignored.foreign, &mut set)
    }

    /// Applies the image's users and certificates to the named client listeners, and checks their
    /// security configs. Returns the configs that take effect, and the names of the others. Paths
    /// are still the container's. No node will listen on those that are also `unserved`.
    pub fn finish(
        self,
        listeners: &[&str],
        unserved: &[&str],
    ) -> Result<(Settings, Vec<String>), ContainerError> {
        let Container { settings, environment, mut ignored } = self;
        let listener = |name: &&str| ListenerConfig {
            name: (*name).to_owned(),
            listen: String::new(),
            advertise: None,
        };
        let mut config = ServerConfig {
            settings,
            listener_name: listeners.first().map(|name| (*name).to_owned()),
            more_listeners: listeners.iter().skip(1).map(listener).collect(),
            ..ServerConfig::default()
        };

        ignored.names.extend(security::apply(&environment, &mut config)?);
        ignored.take_redundant_jaas(&mut config);
        ignored.take_stray_overrides(&mut config, unserved)?;
        config.check_listeners().map_err(|error| ContainerError::new(error.to_string()))?;
        ignored.check_client_properties(&config)?;

        let mut names: Vec<String> =
            ignored.names.into_iter().chain(ignored.foreign.into_keys()).collect();
        let is_unimplemented =
            |name: &String, _: &mut String| start_key(name).is_some_and(Key::is_ignored);
        for (name, _) in config.settings.extract_if(.., is_unimplemented) {
            names.push(name);
        }
        Ok((config.settings, names))
    }
}
