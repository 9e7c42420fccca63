//! Admin calls for the configs of topics, brokers and groups.

use super::{Admin, ClientError, ItemResults, not_controller_in, write_unless};
use crate::client::Target;
use crate::protocol::api::k32_describe_configs::{
    DescribeConfigsRequest, RequestResource, ResponseConfig,
};
use crate::protocol::api::k44_incremental_alter_configs::{
    IncrementalAlterConfigsRequest, RequestConfig as AlterOnWire, RequestResource as AlterResource,
};
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, OrderBy as _};

/// The type of a config resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigKind {
    /// A topic, by name.
    Topic,
    /// A broker, by id. The empty name selects the cluster-wide defaults.
    Broker,
    /// A group, by id.
    Group,
}

/// A topic, broker or group whose configs are described or changed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConfigResource {
    /// The resource type.
    pub kind: ConfigKind,
    /// The topic name, broker id or group id.
    pub name: String,
}

/// The source of a config value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigSource {
    /// Kafka's built-in default.
    Default,
    /// Set on this topic.
    Topic,
    /// A dynamic config of this broker.
    Broker,
    /// A dynamic default for all brokers.
    BrokerDefault,
    /// The broker's config file or command line.
    StaticBroker,
    /// Set on this group.
    Group,
    /// Another or unknown source.
    Other,
}

/// A config and its effective value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    /// The config name.
    pub name: String,
    /// The value, or `None` if it is unset or sensitive.
    pub value: Option<String>,
    /// The source of the value.
    pub source: ConfigSource,
    /// Whether the config cannot be changed at runtime.
    pub read_only: bool,
    /// Whether the broker hides the value.
    pub sensitive: bool,
    /// All sources that set this config, in order of precedence.
    pub synonyms: Vec<ConfigSynonym>,
    /// The description, if it was requested.
    pub documentation: Option<String>,
}

/// One source of a config's value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigSynonym {
    /// The config's name in that source.
    pub name: String,
    /// The value in that source.
    pub value: Option<String>,
    /// The source.
    pub source: ConfigSource,
}

/// A change to one config.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlterConfig {
    /// The config name.
    pub name: String,
    /// The operation.
    pub op: AlterOp,
}

/// An operation on a config.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AlterOp {
    /// Sets the value.
    Set(String),
    /// Reverts to the default.
    Delete,
    /// Adds values to a list.
    Append(String),
    /// Removes values from a list.
    Subtract(String),
}

impl ConfigResource {
    /// Returns the resource for a topic.
    pub fn topic(name: &str) -> ConfigResource {
        ConfigResource { kind: ConfigKind::Topic, name: name.to_owned() }
    }

    /// Returns the resource for a broker.
    pub fn broker(id: BrokerId) -> ConfigResource {
        ConfigResource { kind: ConfigKind::Broker, name: id.to_string() }
    }

    /// Returns the resource for a group.
    pub fn group(id: &str) -> ConfigResource {
        ConfigResource { kind: ConfigKind::Group, name: id.to_owned() }
    }

    /// Returns the broker that must get the request, if no other can handle it.
    fn owner(&self) -> Option<BrokerId> {
        match self.kind {
            ConfigKind::Broker => self.name.parse().ok().and_then(BrokerId::new),
            ConfigKind::Topic | ConfigKind::Group => None,
        }
    }

    /// Names the resource in an error.
    fn subject(&self) -> String {
        let name = &self.name;
        match self.kind {
            ConfigKind::Topic => format!("topic '{name}'"),
            ConfigKind::Broker if name.is_empty() => "all brokers".to_owned(),
            ConfigKind::Broker => format!("broker {name}"),
            ConfigKind::Group => super::groups::subject(name),
        }
    }
}

impl ConfigKind {
    fn to_wire(self) -> i8 {
        match self {
            ConfigKind::Topic => 2,
            ConfigKind::Broker => 4,
            ConfigKind::Group => 32,
        }
    }
}

impl ConfigSource {
    fn from_wire(number: i8) -> ConfigSource {
        match number {
            1 => ConfigSource::Topic,
            2 => ConfigSource::Broker,
            3 => ConfigSource::BrokerDefault,
            4 => ConfigSource::StaticBroker,
            5 => ConfigSource::Default,
            8 => ConfigSource::Group,
            _ => ConfigSource::Other,
        }
    }
}

impl Admin {
    /// Returns each resource's configs, sorted by name. With `documentation`, includes their
    /// descriptions.
    pub async fn describe_configs(
        &self,
        resources: &[ConfigResource],
        documentation: bool,
    ) -> Result<ItemResults<ConfigResource, Vec<ConfigEntry>>, ClientError> {
        let requests: Vec<_> = resources
            .iter()
            .map(|resource| self.describe_resource(resource, documentation))
            .collect();
        let described = crate::client::try_concurrently(requests).await?;
        Ok(resources.iter().cloned().zip(described).collect())
    }

    async fn describe_resource(
        &self,
        resource: &ConfigResource,
        documentation: bool,
    ) -> Result<Result<Vec<ConfigEntry>, ClientError>, ClientError> {
        let request = DescribeConfigsRequest {
            resources: vec![RequestResource {
                resource_type: resource.kind.to_wire(),
                resource_name: resource.name.clone(),
                configuration_keys: None,
            }],
            include_synonyms: true,
            include_documentation: documentation,
        };

        // The response has no top-level error code, so only network errors are retried.
        let target = resource.owner().map_or(Target::Any, Target::Broker);
        let result = self.client.request(target, &request).retry(|_| 0).send().await;
        let response = match result {
            // Other brokers may still respond, and many callers can do without configs.
            Err(error) if resource.owner().is_some() || error.is_unsupported() => {
                return Ok(Err(error));
            }
            response => response?,
        };

        let Some(result) = response.results.into_iter().next() else {
            let code = ErrorCode::UnknownServerError;
            return Ok(Err(ClientError::broker(resource.subject(), code, None)));
        };
        let checked =
            ClientError::check(|| resource.subject(), result.error_code, result.error_message);
        Ok(checked.map(|()| {
            let mut entries: Vec<ConfigEntry> = result.configs.into_iter().map(entry).collect();
            entries.order_by(|a, b| a.name.cmp(&b.name));
            entries
        }))
    }

    /// Like [`Admin::describe_configs`], for a single resource.
    pub async fn configs_of(
        &self,
        resource: ConfigResource,
        documentation: bool,
    ) -> Result<Vec<ConfigEntry>, ClientError> {
        self.describe_resource(&resource, documentation).await?
    }

    /// Like [`Admin::configs_of`], but returns `None` on any error or timeout (see
    /// [`Admin::within`]).
    pub async fn try_configs_of(
        &self,
        resource: ConfigResource,
        documentation: bool,
    ) -> Option<Vec<ConfigEntry>> {
        tokio::time::timeout(self.timeout, self.configs_of(resource, documentation))
            .await
            .ok()?
            .ok()
    }

    /// Returns a topic's configs, sorted by name, without descriptions.
    pub async fn topic_configs(&self, topic: &str) -> Result<Vec<ConfigEntry>, ClientError> {
        self.configs_of(ConfigResource::topic(topic), false).await
    }

    /// Applies incremental changes to a resource's configs atomically. With `validate_only`,
    /// nothing is changed.
    pub async fn alter_configs(
        &self,
        resource: &ConfigResource,
        changes: &[AlterConfig],
        validate_only: bool,
    ) -> Result<(), ClientError> {
        let request = IncrementalAlterConfigsRequest {
            resources: vec![AlterResource {
                resource_type: resource.kind.to_wire(),
                resource_name: resource.name.clone(),
                configs: changes.iter().map(alter_to_wire).collect(),
            }],
            validate_only,
        };
        let request = match resource.owner() {
            Some(broker) => self.client.request(Target::Broker(broker), &request).retry(|_| 0),
            None => self
                .client
                .request(Target::Controller, &request)
                .retry(|r| not_controller_in(r.responses.iter().map(|it| it.error_code))),
        };
        let response = request.effect(write_unless(validate_only)).send().await?;
        let result = response.responses.into_iter().next();
        ClientError::check_item(
            || resource.subject(),
            result.map(|result| (result.error_code, result.error_message)),
        )
    }

    /// Returns a group's configs, sorted by name. They exist independently of the group.
    pub async fn group_configs(&self, group: &str) -> Result<Vec<ConfigEntry>, ClientError> {
        self.configs_of(ConfigResource::group(group), false).await
    }

    /// Like [`Admin::alter_configs`], for a group.
    pub async fn alter_group_configs(
        &self,
        group: &str,
        changes: &[AlterConfig],
        validate_only: bool,
    ) -> Result<(), ClientError> {
        self.alter_configs(&ConfigResource::group(group), changes, validate_only).await
    }
}

fn entry(config: ResponseConfig) -> ConfigEntry {
    let synonyms = config.synonyms.into_iter();
    ConfigEntry {
        name: config.name,
        value: config.value,
        source: ConfigSource::from_wire(config.config_source),
        read_only: config.read_only,
        sensitive: config.is_sensitive,
        synonyms: synonyms
            .map(|s| ConfigSynonym {
                name: s.name,
                value: s.value,
                source: ConfigSource::from_wire(s.source),
            })
            .collect(),
        documentation: config.documentation,
    }
}

fn alter_to_wire(change: &AlterConfig) -> AlterOnWire {
    let (config_operation, value) = match &change.op {
        AlterOp::Set(value) => (0, Some(value.clone())),
        AlterOp::Delete => (1, None),
        AlterOp::Append(value) => (2, Some(value.clone())),
        AlterOp::Subtract(value) => (3, Some(value.clone())),
    };
    AlterOnWire { name: change.name.clone(), config_operation, value }
}
