//! Key 33, AlterConfigs: replaces all dynamic configs of a resource.

use crate::broker::api::context::Context;
use crate::broker::controller::ConfigUpdate;
use crate::protocol::api::k33_alter_configs::{
    AlterConfigsRequest, AlterConfigsResponse, ResponseResource,
};

use super::configs::{ResourceChange, alter};

/// Replaces the configs of each resource.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: AlterConfigsRequest,
) -> AlterConfigsResponse {
    let requested = request.resources.into_iter().map(|resource| ResourceChange {
        resource_type: resource.resource_type,
        resource_name: resource.resource_name,
        change: Ok(ConfigUpdate::All(
            resource.configs.into_iter().map(|config| (config.name, config.value)).collect(),
        )),
    });
    let results = alter(cx, requested.collect(), request.validate_only).await;
    let responses = results.into_iter().map(|(resource_type, resource_name, altered)| {
        let (error_code, error_message) =
            altered.err().map_or((0, None), |(code, text)| (code.code(), Some(text)));
        ResponseResource { error_code, error_message, resource_type, resource_name }
    });
    AlterConfigsResponse { responses: responses.collect(), ..AlterConfigsResponse::default() }
}
