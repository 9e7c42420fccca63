//! Key 74, ListConfigResources: the resources whose configs can be described.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::controller::Resource;
use crate::protocol::api::k74_list_config_resources::{
    ListConfigResourcesRequest, ListConfigResourcesResponse, ResponseConfigResource,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;

use super::configs::kind;

const ALL: [i8; 5] =
    [kind::TOPIC, kind::BROKER, kind::BROKER_LOGGER, kind::CLIENT_METRICS, kind::GROUP];

/// Lists the resources of the requested types, or of all types if none is given. Version 0 lists
/// only client metrics, of which klog has none.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: ListConfigResourcesRequest,
) -> ListConfigResourcesResponse {
    if let Err(code) = cx.may(AclOperation::DescribeConfigs, AclResource::Cluster) {
        return ListConfigResourcesResponse {
            error_code: code.code(),
            ..ListConfigResourcesResponse::default()
        };
    }

    let kinds = match request.resource_types {
        _ if version == 0 => vec![kind::CLIENT_METRICS],
        kinds if kinds.is_empty() => ALL.to_vec(),
        kinds => kinds,
    };
    if kinds.iter().any(|kind| !ALL.contains(kind)) {
        return ListConfigResourcesResponse {
            error_code: ErrorCode::UnsupportedVersion.code(),
            ..ListConfigResourcesResponse::default()
        };
    }

    let image = cx.node.image();
    let nodes = || image.brokers().map(|broker| broker.id.to_string());
    let groups = || {
        image.resources_set().filter_map(|resource| match resource {
            Resource::Group(name) => Some(name.clone()),
            Resource::Topic(_) | Resource::Broker(_) | Resource::Cluster => None,
        })
    };

    let mut config_resources = Vec::new();
    for kind in ALL.into_iter().filter(|kind| kinds.contains(kind)) {
        let names: Vec<String> = match kind {
            kind::TOPIC => image.topics().map(|topic| topic.name.to_string()).collect(),
            kind::BROKER | kind::BROKER_LOGGER => nodes().collect(),
            kind::GROUP => groups().collect(),
            _ => Vec::new(),
        };
        for resource_name in names {
            config_resources.push(ResponseConfigResource { resource_name, resource_type: kind });
        }
    }
    ListConfigResourcesResponse { config_resources, ..ListConfigResourcesResponse::default() }
}
