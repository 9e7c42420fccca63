//! Key 32, DescribeConfigs: the value, source, type and documentation of each config key.

use std::collections::BTreeSet;

use crate::broker::api::context::Context;
use crate::broker::controller::{ClusterImage, Resource};
use crate::config::{ConfigLayer, Entry, Layers, Scope, Settings, key, keys, unimplemented};
use crate::protocol::api::k32_describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResponse, RequestResource, ResponseConfig,
    ResponseResult, ResponseSynonym,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::limits::DESCRIBED_RESOURCES_MAX;
use crate::types::{TopicName, default_min_isr};

use super::configs::{
    Failure, SOURCE_OF_LOGGERS, authorize, broker_named, kind, source_number, topic_entries,
    type_number,
};
use super::merged;

/// The optional details that the client requested.
#[derive(Clone, Copy)]
struct DescribeOptions {
    synonyms: bool,
    documentation: bool,
}

/// Responds from the image and the node's static configs.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    let image = cx.node.image();
    let options = DescribeOptions {
        synonyms: request.include_synonyms,
        documentation: request.include_documentation,
    };
    let requested = merged(
        request.resources,
        |resource| (resource.resource_type, resource.resource_name.clone()),
        merge_keys,
    );

    // Topics need no limit, because only existing ones have configs. Any name is a valid group.
    let mut others_count = 0;
    let mut results = Vec::with_capacity(requested.len());
    for resource in requested {
        let RequestResource { resource_type, resource_name, configuration_keys } = resource;
        others_count += usize::from(resource_type != kind::TOPIC);
        let allowed = if resource_type == kind::TOPIC || others_count <= DESCRIBED_RESOURCES_MAX {
            authorize(cx, AclOperation::DescribeConfigs, resource_type, &resource_name)
        } else {
            Err((
                ErrorCode::InvalidRequest,
                format!(
                    "A request can describe at most {DESCRIBED_RESOURCES_MAX} groups and brokers."
                ),
            ))
        };

        let described =
            allowed.and_then(|()| describe(cx, &image, resource_type, &resource_name, options));
        let (error_code, error_message, configs) = match described {
            Ok(configs) => (0, None, filter_keys(configs, configuration_keys)),
            Err((code, text)) => (code.code(), Some(text), Vec::new()),
        };
        results.push(ResponseResult {
            error_code,
            error_message,
            resource_type,
            resource_name,
            configs,
        });
    }
    DescribeConfigsResponse { results, ..DescribeConfigsResponse::default() }
}

fn merge_keys(first: &mut RequestResource, repeat: RequestResource) {
    match (&mut first.configuration_keys, repeat.configuration_keys) {
        (Some(keys), Some(more)) if !keys.is_empty() && !more.is_empty() => keys.extend(more),
        (keys, _) => *keys = None,
    }
}

/// Keeps the requested keys. A null or empty list selects all.
fn filter_keys(configs: Vec<ResponseConfig>, keys: Option<Vec<String>>) -> Vec<ResponseConfig> {
    let Some(keys) = keys.filter(|keys| !keys.is_empty()) else { return configs };
    let keys: BTreeSet<String> = keys.into_iter().collect();
    configs.into_iter().filter(|config| keys.contains(&config.name)).collect()
}

fn describe(
    cx: &Context,
    image: &ClusterImage,
    resource_type: i8,
    name: &str,
    options: DescribeOptions,
) -> Result<Vec<ResponseConfig>, Failure> {
    let layers = cx.node.metadata.layers(image);
    match resource_type {
        kind::TOPIC => {
            TopicName::new(name)
                .map_err(|error| (ErrorCode::InvalidTopicException, error.to_string()))?;
            let unknown = || {
                (ErrorCode::UnknownTopicOrPartition, format!("The topic '{name}' does not exist."))
            };
            let topic = image.topic(name).ok_or_else(unknown)?;
            let entries = topic_entries(&layers, &topic.settings, topic.replication_factor());
            Ok(entries.map(|entry| to_response(entry, options)).collect())
        }
        kind::BROKER => match broker_named(cx, name)? {
            Some(_) => Ok(describe_broker(image, layers, options)),
            None => Ok(describe_cluster_defaults(image, layers, options)),
        },
        kind::BROKER_LOGGER => match broker_named(cx, name)? {
            Some(_) => Ok(vec![root_logger()]),
            None => Err((ErrorCode::InvalidRequest, "Broker id must not be empty".to_owned())),
        },
        kind::GROUP if name.is_empty() => {
            Err((ErrorCode::InvalidRequest, "Group name must not be empty".to_owned()))
        }
        kind::GROUP => {
            let own = image.settings(&Resource::Group(name.to_owned()));
            Ok(keys(Scope::Group)
                .map(|key| to_response(layers.own_entry(key, own), options))
                .collect())
        }
        kind::CLIENT_METRICS => {
            Err((ErrorCode::InvalidRequest, "Client metrics are not supported.".to_owned()))
        }
        other => Err((ErrorCode::InvalidRequest, format!("Unsupported resource type: {other}"))),
    }
}

/// Describes every broker config, and the unimplemented ones that are set.
fn describe_broker(
    image: &ClusterImage,
    layers: Layers<'_>,
    options: DescribeOptions,
) -> Vec<ResponseConfig> {
    let ignored = unimplemented::keys()
        .map(|key| layers.broker_entry(key))
        .filter(|entry| entry.source != ConfigLayer::Default);
    let factor = image.default_replication_factor();
    let configured =
        key(Scope::Broker, "default.replication.factor").map(|key| layers.broker_entry(key));
    let configured = configured.filter(|entry| entry.source != ConfigLayer::Default);
    let in_effect = configured.and_then(|entry| entry.value?.parse().ok()).unwrap_or(factor);
    let min_isr = default_min_isr(in_effect.unsigned_abs().into());
    keys(Scope::Broker)
        .map(|key| layers.broker_entry(key))
        .map(|entry| entry.with_default("default.replication.factor", factor))
        .map(|entry| entry.with_default("min.insync.replicas", min_isr))
        .chain(ignored)
        .map(|entry| to_response(entry, options))
        .collect()
}

/// Describes the cluster-wide defaults that are set, without this broker's own overrides.
fn describe_cluster_defaults(
    image: &ClusterImage,
    layers: Layers<'_>,
    options: DescribeOptions,
) -> Vec<ResponseConfig> {
    let defaults = image.settings(&Resource::Cluster);
    let no_overrides = Settings::new();
    let layers = Layers { node: &no_overrides, ..layers };
    keys(Scope::Broker)
        .chain(unimplemented::keys())
        .filter(|key| defaults.contains_key(key.name))
        .map(|key| to_response(layers.broker_entry(key), options))
        .collect()
}

fn to_response(entry: Entry, options: DescribeOptions) -> ResponseConfig {
    let settings = if options.synonyms { entry.synonyms } else { Vec::new() };
    let synonyms = settings.into_iter().map(|setting| ResponseSynonym {
        name: setting.name.to_owned(),
        value: setting.value,
        source: source_number(setting.source),
    });
    ResponseConfig {
        name: entry.key.name.to_owned(),
        value: entry.value,
        read_only: !entry.key.dynamic,
        config_source: source_number(entry.source),
        is_sensitive: entry.key.is_sensitive(),
        synonyms: synonyms.collect(),
        config_type: type_number(entry.key.kind),
        documentation: options.documentation.then(|| entry.key.doc.to_owned()),
    }
}

fn root_logger() -> ResponseConfig {
    ResponseConfig {
        name: "root".to_owned(),
        value: Some("INFO".to_owned()),
        config_source: SOURCE_OF_LOGGERS,
        ..ResponseConfig::default()
    }
}
