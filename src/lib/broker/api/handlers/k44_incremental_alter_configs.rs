//! Key 44, IncrementalAlterConfigs: changes individual config keys (KIP-339).

use crate::broker::api::context::Context;
use crate::broker::controller::{ConfigUpdate, Operation};
use crate::protocol::api::k44_incremental_alter_configs::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, RequestConfig,
    ResponseResource,
};
use crate::protocol::error::ErrorCode;

use super::configs::{Failure, ResourceChange, alter};

/// The operations of Kafka's `AlterConfigOp.OpType` that add a value.
pub const SET: i8 = 0;
pub const APPEND: i8 = 2;

/// Applies the operations to each resource.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let requested = request.resources.into_iter().map(|resource| ResourceChange {
        resource_type: resource.resource_type,
        resource_name: resource.resource_name,
        change: resource
            .configs
            .into_iter()
            .map(operation)
            .collect::<Result<_, _>>()
            .map(ConfigUpdate::Each),
    });
    let results = alter(cx, requested.collect(), request.validate_only).await;
    let responses = results.into_iter().map(|(resource_type, resource_name, altered)| {
        let (error_code, error_message) =
            altered.err().map_or((0, None), |(code, text)| (code.code(), Some(text)));
        ResponseResource { error_code, error_message, resource_type, resource_name }
    });
    IncrementalAlterConfigsResponse {
        responses: responses.collect(),
        ..IncrementalAlterConfigsResponse::default()
    }
}

/// Kafka's `AlterConfigOp.OpType`.
fn operation(config: RequestConfig) -> Result<(String, Operation), Failure> {
    let operation = match config.config_operation {
        SET => Operation::Set(config.value),
        1 => Operation::Delete,
        APPEND => Operation::Append(config.value),
        3 => Operation::Subtract(config.value),
        other => {
            return Err((
                ErrorCode::InvalidRequest,
                format!("Unknown operation {other} on {}.", config.name),
            ));
        }
    };
    Ok((config.name, operation))
}
