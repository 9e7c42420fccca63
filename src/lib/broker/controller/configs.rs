//! Decides dynamic config changes. The rules follow Kafka's `ConfigurationControlManager`.

use std::collections::BTreeSet;

use crate::config::share::ShareConfig;
use crate::config::streams::StreamsConfig;
use crate::config::{
    self, BrokerConfig, ConfigError, GroupConsumerConfig, Key, Kind, Layers, Scope, Settings,
};
use crate::types::limits::TEXT_BYTES_MAX;

use super::command::{ConfigChange, ConfigUpdate, Operation, Resource};
use super::create::check_consistency;
use super::decide::{DecisionContext, reject_duplicates};
use super::error::ControllerError;
use super::image::ClusterImage;
use super::record::Record;
use super::reply::Altered;

/// Decides AlterConfigs and IncrementalAlterConfigs. The changes to one resource are atomic.
pub(super) fn alter(
    image: &ClusterImage,
    changes: &[ConfigChange],
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) -> Vec<(Resource, Result<Altered, ControllerError>)> {
    let distinct = reject_duplicates(
        changes,
        |change| change.resource.clone(),
        |change| describe(&change.resource),
    );
    let mut results = Vec::with_capacity(distinct.len());
    for (resource, change) in distinct {
        let altered = match change {
            Ok(change) => alter_resource(image, change, cx, records),
            Err(error) => Err(error),
        };
        results.push((resource, altered));
    }
    results
}

fn describe(resource: &Resource) -> String {
    match resource {
        Resource::Topic(name) => format!("Topic '{name}'"),
        Resource::Broker(id) => format!("Broker {id}"),
        Resource::Cluster => "The default broker".to_owned(),
        Resource::Group(name) => format!("Group '{name}'"),
    }
}

fn alter_resource(
    image: &ClusterImage,
    change: &ConfigChange,
    cx: &DecisionContext<'_>,
    records: &mut Vec<Record>,
) -> Result<Altered, ControllerError> {
    let resource = &change.resource;
    check_resource(image, resource)?;
    let before = image.settings(resource);
    let after = match &change.change {
        ConfigUpdate::Each(operations) => apply_operations(image, resource, operations, cx)?,
        ConfigUpdate::All(pairs) => replace_all(resource, pairs)?,
    };

    if let Resource::Topic(_) = resource {
        check_consistency(image, &after, cx)?;
    }
    if let Resource::Broker(_) | Resource::Cluster = resource {
        check_defaults(image, resource, &after, cx).map_err(ControllerError::BrokerConfig)?;
    }

    let names: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let changed: Vec<&String> =
        names.into_iter().filter(|name| before.get(*name) != after.get(*name)).collect();
    if let Resource::Group(_) = resource {
        // Check only the changed keys. Others may have been set while the broker's limits were
        // wider.
        for name in &changed {
            if let Some(value) = after.get(*name) {
                cx.config.group_consumer.check(name, value)?;
            }
        }
        let none = Settings::new();
        let layers = Layers { node: &none, cluster: &none, fixed: cx.fixed };
        let together = |own| {
            GroupConsumerConfig::check_together(&layers, own)
                .and_then(|()| ShareConfig::check(&layers, own))
                .and_then(|()| StreamsConfig { layers: &layers, own }.check())
        };
        if together(&after) != together(before) {
            together(&after)?;
        }
    }

    records.extend(
        changed
            .into_iter()
            .map(|name| config_record(image, resource, name, after.get(name).cloned())),
    );
    Ok(Altered)
}

/// Checks that the resulting config is consistent for every registered broker, and for one that
/// joins later. An error that existed before the change is ignored.
fn check_defaults(
    image: &ClusterImage,
    resource: &Resource,
    after: &Settings,
    cx: &DecisionContext<'_>,
) -> Result<(), ConfigError> {
    let none = Settings::new();
    let nodes = image.brokers().map(|broker| Some(Resource::Broker(broker.id))).chain([None]);
    for node in nodes {
        let cluster = image.settings(&Resource::Cluster);
        let current = Layers {
            node: node.as_ref().map_or(&none, |node| image.settings(node)),
            cluster,
            fixed: cx.fixed,
        };
        let proposed = match resource {
            Resource::Cluster => Layers { cluster: after, ..current },
            _ if node.as_ref() == Some(resource) => Layers { node: after, ..current },
            _ => continue,
        };
        let checked = BrokerConfig::check_together(&proposed);
        if checked.is_err() && checked != BrokerConfig::check_together(&current) {
            return checked;
        }
    }
    Ok(())
}

fn config_record(
    image: &ClusterImage,
    resource: &Resource,
    name: &str,
    value: Option<String>,
) -> Record {
    let name = name.to_owned();
    match resource {
        Resource::Topic(topic) => {
            let topic = image.topic(topic).expect("check_resource saw it in the same image").id;
            Record::TopicSetting { topic, name, value }
        }
        Resource::Broker(_) | Resource::Cluster | Resource::Group(_) => {
            Record::Setting { resource: resource.clone(), name, value }
        }
    }
}

fn check_resource(image: &ClusterImage, resource: &Resource) -> Result<(), ControllerError> {
    match resource {
        Resource::Topic(name) if name.is_empty() => Err(ControllerError::NoName { what: "topic" }),
        Resource::Topic(name) if image.topic(name).is_none() => {
            Err(ControllerError::UnknownTopic { name: name.clone() })
        }
        Resource::Broker(id) if image.broker(*id).is_none() => {
            Err(ControllerError::UnknownBroker { id: *id })
        }
        Resource::Group(name) if name.is_empty() => Err(ControllerError::NoName { what: "group" }),
        Resource::Topic(_) | Resource::Broker(_) | Resource::Cluster | Resource::Group(_) => Ok(()),
    }
}

fn scope(resource: &Resource) -> Scope {
    match resource {
        Resource::Topic(_) => Scope::Topic,
        Resource::Broker(_) | Resource::Cluster => Scope::Broker,
        Resource::Group(_) => Scope::Group,
    }
}

fn apply_operations(
    image: &ClusterImage,
    resource: &Resource,
    operations: &[(String, Operation)],
    cx: &DecisionContext<'_>,
) -> Result<Settings, ControllerError> {
    let mut settings = image.settings(resource).clone();
    let mut seen = BTreeSet::new();
    for (name, operation) in operations {
        if !seen.insert(name) {
            return Err(ControllerError::Twice { what: format!("Config key '{name}'") });
        }
        let null = || ControllerError::NullValue { name: name.clone() };
        match operation {
            Operation::Set(value) => {
                let value = value.as_ref().ok_or_else(null)?;
                check_value(resource, name, value)?;
                settings.insert(name.clone(), value.clone());
            }
            // Deleting an unknown key is not an error.
            Operation::Delete => {
                settings.remove(name);
            }
            Operation::Append(value) => {
                let mut items = current_items(image, resource, name, "APPEND", cx)?;
                let mut existing: BTreeSet<String> = items.iter().cloned().collect();
                for item in split_list(value.as_ref().ok_or_else(null)?) {
                    let is_new = existing.insert(item.clone());
                    if is_new {
                        items.push(item);
                    }
                }
                check_value(resource, name, &items.join(","))?;
                settings.insert(name.clone(), items.join(","));
            }
            Operation::Subtract(value) => {
                let removed: BTreeSet<String> =
                    split_list(value.as_ref().ok_or_else(null)?).collect();
                let mut items = current_items(image, resource, name, "SUBTRACT", cx)?;
                items.retain(|item| !removed.contains(item));
                check_value(resource, name, &items.join(","))?;
                settings.insert(name.clone(), items.join(","));
            }
        }
    }
    Ok(settings)
}

fn replace_all(
    resource: &Resource,
    pairs: &[(String, Option<String>)],
) -> Result<Settings, ControllerError> {
    let mut settings = Settings::new();
    for (name, value) in pairs {
        let value =
            value.as_ref().ok_or_else(|| ControllerError::NullValue { name: name.clone() })?;
        check_value(resource, name, value)?;
        if settings.insert(name.clone(), value.clone()).is_some() {
            return Err(ControllerError::Twice { what: format!("Config key '{name}'") });
        }
    }
    Ok(settings)
}

fn lookup_key(resource: &Resource, name: &str) -> Result<&'static Key, ControllerError> {
    let scope = scope(resource);
    Ok(config::accepted_key(scope, name)
        .ok_or_else(|| ConfigError::Unknown { scope, name: name.to_owned() })?)
}

fn check_value(resource: &Resource, name: &str, value: &str) -> Result<(), ControllerError> {
    let key = lookup_key(resource, name)?;
    // Repeated appends could otherwise build a value that is too long for old versions of
    // DescribeConfigs.
    if value.len() > TEXT_BYTES_MAX {
        let allowed = format!("Value must have at most {TEXT_BYTES_MAX} bytes");
        return Err(
            ConfigError::NotAllowed { name: key.name, value: value.to_owned(), allowed }.into()
        );
    }

    if key.scope == Scope::Broker {
        if !key.dynamic {
            return Err(ControllerError::NotDynamic { name: name.to_owned() });
        }
        if matches!(resource, Resource::Broker(_)) && config::OF_ALL_NODES.contains(&name) {
            return Err(ControllerError::OfAllNodes { name: key.name });
        }
        if *resource == Resource::Cluster && name == config::cordon::KEY {
            let allowed =
                "It must be set for a single broker, not as a cluster-wide default".to_owned();
            return Err(ControllerError::BrokerConfig(ConfigError::NotAllowed {
                name: key.name,
                value: value.to_owned(),
                allowed,
            }));
        }
        return key.check(value).map(|_| ()).map_err(ControllerError::BrokerConfig);
    }
    key.check(value)?;
    Ok(())
}

fn split_list(text: &str) -> impl Iterator<Item = String> {
    text.split(',').map(|item| item.trim().to_owned()).filter(|item| !item.is_empty())
}

/// Returns the effective items of a list config, which are its default if it is not set.
fn current_items(
    image: &ClusterImage,
    resource: &Resource,
    name: &str,
    operation: &'static str,
    cx: &DecisionContext<'_>,
) -> Result<Vec<String>, ControllerError> {
    let key = lookup_key(resource, name)?;
    if key.kind != Kind::List {
        return Err(ControllerError::NotAList { operation, name: name.to_owned() });
    }

    let own = image.settings(resource);
    let none = Settings::new();
    let value = match resource {
        Resource::Topic(_) | Resource::Group(_) => {
            let layers = Layers {
                node: &none,
                cluster: image.settings(&Resource::Cluster),
                fixed: cx.fixed,
            };
            layers.own(key, own)
        }
        Resource::Broker(_) => {
            Layers { node: own, cluster: image.settings(&Resource::Cluster), fixed: cx.fixed }
                .broker(key)
        }
        Resource::Cluster => Layers { node: &none, cluster: own, fixed: cx.fixed }.broker(key),
    };
    Ok(value.map_or(Vec::new(), |value| split_list(&value.to_string()).collect()))
}
