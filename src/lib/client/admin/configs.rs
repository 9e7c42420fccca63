//! Admin calls for the configs of topics, brokers and groups.

use std::collections::BTreeMap;

use super::batch::{Change, Results};
use super::{Admin, ClientError, ItemResults, not_controller_in, write_unless};
use crate::client::{Recipient, try_concurrently};
use crate::protocol::api::k32_describe_configs::{
    DescribeConfigsRequest, RequestResource, ResponseConfig, ResponseResult,
};
use crate::protocol::api::k44_incremental_alter_configs::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, RequestConfig as AlterOnWire,
    RequestResource as AlterResource,
};
use crate::protocol::api::k74_list_config_resources::ListConfigResourcesRequest;
use crate::protocol::error::ErrorCode;
use crate::types::BrokerId;

/// The number of topics in one DescribeConfigs request. Each adds about 3 KB to the response.
const DESCRIBED_TOPICS_MAX: usize = 200;

/// A resource and the changes of its configs, which are atomic.
type ResourceChanges = (ConfigResource, Vec<AlterConfig>);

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
        let are_topics = resources.iter().all(|resource| resource.kind == ConfigKind::Topic);
        let requests: Vec<_> = resources
            .chunks(if are_topics { DESCRIBED_TOPICS_MAX } else { 1 })
            .map(|batch| self.describe_batch(batch, documentation))
            .collect();
        let described = try_concurrently(requests).await?;
        Ok(resources.iter().cloned().zip(described.into_iter().flatten()).collect())
    }

    /// Describes one resource, or several topics.
    async fn describe_batch(
        &self,
        resources: &[ConfigResource],
        documentation: bool,
    ) -> Result<Results<Vec<ConfigEntry>>, ClientError> {
        let request = DescribeConfigsRequest {
            resources: resources.iter().map(resource_to_wire).collect(),
            include_synonyms: true,
            include_documentation: documentation,
        };

        // The response has no top-level error code, so only network errors are retried.
        let owner = resources.first().and_then(ConfigResource::owner);
        let target = owner.map_or(Recipient::Any, Recipient::Broker);
        let result = self.client.request(target, &request).retry(|_| 0).send().await;
        match result {
            Ok(response) => Ok(described(resources, response.results)),
            // Other brokers may still respond, and many callers can do without configs.
            Err(error) if owner.is_some() || error.is_unsupported() => {
                Ok(resources.iter().map(|_| Err(error.duplicate())).collect())
            }
            Err(error) => Err(error),
        }
    }

    /// Like [`Admin::describe_configs`], for a single resource.
    pub async fn configs_of(
        &self,
        resource: ConfigResource,
        documentation: bool,
    ) -> Result<Vec<ConfigEntry>, ClientError> {
        self.describe_batch(&[resource], documentation).await?.remove(0)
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
        let change = (resource.clone(), changes.to_vec());
        let Some(broker) = resource.owner() else {
            return self.send_changes(&[change], validate_only).await?.remove(0).result;
        };
        let request = ResourceChanges::request(&[&change], self.timeout_ms(), validate_only);
        let request = self.client.request(Recipient::Broker(broker), &request).retry(|_| 0);
        let response = request.effect(write_unless(validate_only)).send().await?;
        ResourceChanges::results(&[&change], response).remove(0)
    }

    /// Like [`Admin::alter_configs`], for a broker that is down. A klog cluster accepts that from
    /// any other broker. Kafka responds with `INVALID_REQUEST`.
    pub(crate) async fn alter_fenced_broker_configs(
        &self,
        broker: BrokerId,
        changes: &[AlterConfig],
        validate_only: bool,
    ) -> Result<(), ClientError> {
        let change = (ConfigResource::broker(broker), changes.to_vec());
        self.send_changes(&[change], validate_only).await?.remove(0).result
    }

    /// Like [`Admin::alter_configs`], for several topics. The changes of each topic are atomic.
    pub async fn alter_topic_configs(
        &self,
        topics: Vec<(String, Vec<AlterConfig>)>,
        validate_only: bool,
    ) -> Result<ItemResults<String, ()>, ClientError> {
        self.alter_named_configs(ConfigKind::Topic, topics, validate_only).await
    }

    /// Like [`Admin::alter_topic_configs`], for groups.
    pub async fn alter_many_group_configs(
        &self,
        groups: Vec<(String, Vec<AlterConfig>)>,
        validate_only: bool,
    ) -> Result<ItemResults<String, ()>, ClientError> {
        self.alter_named_configs(ConfigKind::Group, groups, validate_only).await
    }

    async fn alter_named_configs(
        &self,
        kind: ConfigKind,
        resources: Vec<(String, Vec<AlterConfig>)>,
        validate_only: bool,
    ) -> Result<ItemResults<String, ()>, ClientError> {
        let mut changes = Vec::with_capacity(resources.len());
        for (name, configs) in resources {
            changes.push((ConfigResource { kind, name }, configs));
        }
        let outcomes = self.send_changes(&changes, validate_only).await?;
        let names = changes.into_iter().map(|(resource, _)| resource.name);
        Ok(names.zip(outcomes.into_iter().map(|outcome| outcome.result)).collect())
    }

    /// Returns a group's configs, sorted by name. They exist independently of the group.
    pub async fn group_configs(&self, group: &str) -> Result<Vec<ConfigEntry>, ClientError> {
        self.configs_of(ConfigResource::group(group), false).await
    }

    /// Returns the groups that have configs of their own. Apache Kafka supports this from 4.1.
    pub async fn groups_with_configs(&self) -> Result<Vec<String>, ClientError> {
        let request =
            ListConfigResourcesRequest { resource_types: vec![ConfigKind::Group.to_wire()] };
        let request = self.client.request(Recipient::Any, &request);
        let response = request.retry(|response| response.error_code).send().await?;
        ClientError::check(|| "group configs".to_owned(), response.error_code, None)?;
        Ok(response.config_resources.into_iter().map(|group| group.resource_name).collect())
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

impl Change for ResourceChanges {
    type Request = IncrementalAlterConfigsRequest;
    type Output = ();

    fn weight(&self) -> usize {
        1 + self.1.len()
    }

    fn subject(&self) -> String {
        self.0.subject()
    }

    fn request(batch: &[&Self], _: i32, validate_only: bool) -> IncrementalAlterConfigsRequest {
        let to_wire = |(resource, changes): &ResourceChanges| AlterResource {
            resource_type: resource.kind.to_wire(),
            resource_name: resource.name.clone(),
            configs: changes.iter().map(alter_to_wire).collect(),
        };
        let resources = batch.iter().copied().map(to_wire).collect();
        IncrementalAlterConfigsRequest { resources, validate_only }
    }

    fn error_code(response: &IncrementalAlterConfigsResponse) -> i16 {
        not_controller_in(response.responses.iter().map(|result| result.error_code))
    }

    /// The resources of a batch have one type, so their names identify them.
    fn results(batch: &[&Self], response: IncrementalAlterConfigsResponse) -> Results<()> {
        let results = response.responses.iter();
        let by_name: BTreeMap<_, _> = results.map(|it| (it.resource_name.as_str(), it)).collect();
        let result = |(resource, _): &ResourceChanges| {
            let result = by_name.get(resource.name.as_str());
            let result = result.map(|result| (result.error_code, result.error_message.clone()));
            ClientError::check_item(|| resource.subject(), result)
        };
        batch.iter().copied().map(result).collect()
    }
}

fn resource_to_wire(resource: &ConfigResource) -> RequestResource {
    RequestResource {
        resource_type: resource.kind.to_wire(),
        resource_name: resource.name.clone(),
        configuration_keys: None,
    }
}

/// Returns the configs of each resource. Brokers reorder the results, and merge those of a repeated
/// resource.
fn described(
    resources: &[ConfigResource],
    results: Vec<ResponseResult>,
) -> Results<Vec<ConfigEntry>> {
    let mut by_name = BTreeMap::new();
    for result in results {
        let name = if let [only] = resources { only.name.clone() } else { result.resource_name };
        by_name.insert(name, (result.error_code, result.error_message, result.configs));
    }

    let mut described: Results<Vec<ConfigEntry>> = Vec::with_capacity(resources.len());
    for resource in resources {
        let Some((code, message, configs)) = by_name.remove(&resource.name) else {
            let earlier = resources.iter().zip(&described).find(|(other, _)| *other == resource);
            let repeated = match earlier {
                Some((_, result)) => result.as_ref().cloned().map_err(ClientError::duplicate),
                None => Err(ClientError::broker(
                    resource.subject(),
                    ErrorCode::UnknownServerError,
                    None,
                )),
            };
            described.push(repeated);
            continue;
        };
        let mut entries: Vec<ConfigEntry> = configs.into_iter().map(entry).collect();
        entries.sort_by(|a, b| a.name.cmp(&b.name));
        described.push(ClientError::check(|| resource.subject(), code, message).map(|()| entries));
    }
    described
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
