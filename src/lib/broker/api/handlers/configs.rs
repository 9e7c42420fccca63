//! Helpers for the config handlers: Kafka's codes for resource types, sources and value types, and
//! the logic of altering configs.

use std::collections::BTreeMap;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::controller::{Command, ConfigChange, ConfigUpdate, Operation, Reply, Resource};
use crate::broker::to_wire;
use crate::config::{ConfigLayer, Entry, Kind, Layers, Scope, Settings, cordon, keys};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::{BrokerId, default_min_isr};

use super::NOT_AUTHORIZED;

/// Kafka's `ConfigResource.Type`.
pub mod kind {
    /// A topic.
    pub const TOPIC: i8 = 2;
    /// A broker, or the cluster-wide default if the name is empty.
    pub const BROKER: i8 = 4;
    /// A broker's loggers.
    pub const BROKER_LOGGER: i8 = 8;
    /// A client metrics subscription.
    pub const CLIENT_METRICS: i8 = 16;
    /// A consumer group.
    pub const GROUP: i8 = 32;
}

/// Kafka's `ConfigSource`.
pub fn source_number(source: ConfigLayer) -> i8 {
    match source {
        ConfigLayer::Topic => 1,
        ConfigLayer::DynamicBroker => 2,
        ConfigLayer::DynamicDefault => 3,
        ConfigLayer::Static => 4,
        ConfigLayer::Default => 5,
        ConfigLayer::Group => 8,
    }
}

/// Kafka's `ConfigSource` of a logger's level.
pub const SOURCE_OF_LOGGERS: i8 = 6;

/// Kafka's `ConfigType`.
pub fn type_number(kind: Kind) -> i8 {
    match kind {
        Kind::Boolean => 1,
        Kind::Text => 2,
        Kind::Int => 3,
        Kind::Short => 4,
        Kind::Long => 5,
        Kind::Double => 6,
        Kind::List => 7,
        Kind::Class => 8,
        Kind::Password => 9,
    }
}

/// Describes the configs of a topic with the overrides `own`.
pub fn topic_entries(
    layers: &Layers<'_>,
    own: &Settings,
    replication_factor: usize,
) -> impl Iterator<Item = Entry> {
    let min_isr = default_min_isr(replication_factor);
    keys(Scope::Topic)
        .map(move |key| layers.own_entry(key, own).with_default("min.insync.replicas", min_isr))
}

/// An error code and its message.
pub type Failure = (ErrorCode, String);

fn invalid_request<T>(text: impl Into<String>) -> Result<T, Failure> {
    Err((ErrorCode::InvalidRequest, text.into()))
}

/// Parses the name of a broker resource. `None` is the cluster-wide default. A request for a
/// broker's configs must be sent to that broker.
pub fn broker_named(cx: &Context, name: &str) -> Result<Option<BrokerId>, Failure> {
    if name.is_empty() {
        return Ok(None);
    }
    match name.parse().ok().and_then(BrokerId::new) {
        Some(id) if id == cx.addressed_broker() => Ok(Some(id)),
        Some(id) => invalid_request(format!(
            "Unexpected broker id, expected {} or empty string, but received {id}",
            cx.addressed_broker()
        )),
        None => invalid_request(format!("Node id must be an integer, but it is: {name}")),
    }
}

/// Authorizes an operation on a config resource.
pub fn authorize(
    cx: &Context,
    operation: AclOperation,
    resource_type: i8,
    name: &str,
) -> Result<(), Failure> {
    cx.may(operation, config_resource(resource_type, name))
        .map_err(|code| (code, NOT_AUTHORIZED.to_owned()))
}

/// The ACL resource that guards a config resource.
pub fn config_resource(resource_type: i8, name: &str) -> AclResource<'_> {
    match resource_type {
        kind::TOPIC => AclResource::Topic(name),
        kind::GROUP => AclResource::Group(name),
        _ => AclResource::Cluster,
    }
}

/// Resolves a resource that a request wants to alter.
pub fn resource_to_change(
    cx: &Context,
    resource_type: i8,
    name: &str,
) -> Result<Resource, Failure> {
    match resource_type {
        kind::TOPIC => Ok(Resource::Topic(name.to_owned())),
        kind::BROKER => {
            // A fenced broker cannot take the request itself, but a drain must cordon it.
            let image = cx.node.image();
            let named = name.parse().ok().and_then(BrokerId::new).and_then(|id| image.broker(id));
            match named {
                Some(broker) if broker.fenced => Ok(Resource::Broker(broker.id)),
                _ => Ok(broker_named(cx, name)?.map_or(Resource::Cluster, Resource::Broker)),
            }
        }
        kind::GROUP => Ok(Resource::Group(name.to_owned())),
        kind::BROKER_LOGGER => Err((
            ErrorCode::InvalidConfig,
            "Broker loggers are not supported. Set the log level with 'klog serve \
                 --log-level'."
                .to_owned(),
        )),
        kind::CLIENT_METRICS => invalid_request("Client metrics are not supported."),
        other => invalid_request(format!("Unknown resource type {other}.")),
    }
}

/// One resource of an AlterConfigs or IncrementalAlterConfigs request.
pub struct ResourceChange {
    /// The resource type, as sent.
    pub resource_type: i8,
    /// The resource name, as sent.
    pub resource_name: String,
    /// The change, or the reason why it is invalid.
    pub change: Result<ConfigUpdate, Failure>,
}

/// Alters configs, and returns the type, name and result of each resource. The controller returns
/// one result for a resource that is named twice.
pub async fn alter(
    cx: &Context,
    requested: Vec<ResourceChange>,
    validate_only: bool,
) -> Vec<(i8, String, Result<(), Failure>)> {
    let mut results = Vec::new();
    let mut changes = Vec::new();
    let mut sent = Vec::new();
    for ResourceChange { resource_type, resource_name, change } in requested {
        let change = match validate_change(cx, resource_type, &resource_name, change) {
            Ok(change) => change,
            Err(failure) => {
                results.push((resource_type, resource_name, Err(failure)));
                continue;
            }
        };

        sent.push((change.resource.clone(), (resource_type, resource_name)));
        changes.push(change);
    }

    // If two names resolve to the same resource, the response uses the first.
    let names: BTreeMap<&Resource, &(i8, String)> =
        sent.iter().rev().map(|(resource, name)| (resource, name)).collect();
    let command = Command::AlterConfigs { changes, validate_only };
    match cx.node.controller_client.control(command).await {
        Ok(Reply::Altered(altered)) => {
            for (resource, result) in altered {
                let (resource_type, name) = names
                    .get(&resource)
                    .copied()
                    .cloned()
                    .expect("the controller returns only requested resources");
                let result = match result {
                    Ok(_) => Ok(()),
                    Err(rejection) => {
                        Err((to_wire::controller_rejection(&rejection), rejection.to_string()))
                    }
                };
                results.push((resource_type, name, result));
            }
        }
        Ok(other) => unreachable!("unexpected reply to AlterConfigs: {other:?}"),
        Err(error) => {
            for (_, (resource_type, name)) in &sent {
                let failure = (to_wire::control(&error), error.to_string());
                results.push((*resource_type, name.clone(), Err(failure)));
            }
        }
    }
    results
}

/// Authorizes a change, and runs the checks that need no other node.
fn validate_change(
    cx: &Context,
    resource_type: i8,
    resource_name: &str,
    change: Result<ConfigUpdate, Failure>,
) -> Result<ConfigChange, Failure> {
    authorize(cx, AclOperation::AlterConfigs, resource_type, resource_name)?;
    let resource = resource_to_change(cx, resource_type, resource_name)?;
    let change = change?;
    check_cordon(cx, resource_type, resource_name, added_values(&change))?;
    Ok(ConfigChange { resource, change })
}

/// Checks `cordoned.log.dirs` among the new `values` of a resource, if that is this broker. No
/// other node knows its directory.
pub fn check_cordon<'a>(
    cx: &Context,
    resource_type: i8,
    resource_name: &str,
    values: impl IntoIterator<Item = (&'a String, &'a Option<String>)>,
) -> Result<(), Failure> {
    if resource_type != kind::BROKER || resource_name.parse() != Ok(cx.node.id().get()) {
        return Ok(());
    }
    for (_, value) in values.into_iter().filter(|(name, _)| *name == cordon::KEY) {
        let checked = cordon::check(value.as_deref().unwrap_or_default(), &cx.node.config.data);
        checked.map_err(|error| (ErrorCode::InvalidRequest, error.to_string()))?;
    }
    Ok(())
}

/// Returns the values that a change sets or appends, with their keys.
fn added_values(change: &ConfigUpdate) -> Vec<(&String, &Option<String>)> {
    match change {
        ConfigUpdate::Each(operations) => {
            let added = operations.iter().filter_map(|(name, operation)| match operation {
                Operation::Set(value) | Operation::Append(value) => Some((name, value)),
                Operation::Delete | Operation::Subtract(_) => None,
            });
            added.collect()
        }
        ConfigUpdate::All(pairs) => pairs.iter().map(|(name, value)| (name, value)).collect(),
    }
}
