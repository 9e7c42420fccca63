//! Key 18, ApiVersions: the APIs, versions and features that this node supports.

use std::sync::atomic::Ordering;

use crate::broker::api::context::Context;
use crate::broker::state::features;
use crate::protocol::api::k18_api_versions::{
    ApiVersionsRequest, ApiVersionsResponse, ResponseApiKey,
};
use crate::protocol::error::ErrorCode;

/// First version with the client's software name in the request and features in the response.
const FEATURES_FROM: i16 = 3;

/// Lists all supported APIs.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: ApiVersionsRequest,
    served: &[ResponseApiKey],
) -> ApiVersionsResponse {
    if let Err(code) = validate(cx, version, &request) {
        return ApiVersionsResponse { error_code: code.code(), ..ApiVersionsResponse::default() };
    }

    // Some clients that wrap librdkafka have their own name, and mention it only in their version.
    let is_librdkafka =
        |text: &String| text.contains("rdkafka") || text.starts_with("confluent-kafka");
    cx.is_librdkafka.store(
        is_librdkafka(&request.client_software_name)
            || is_librdkafka(&request.client_software_version),
        Ordering::Relaxed,
    );
    let mut response =
        ApiVersionsResponse { api_keys: served.to_vec(), ..ApiVersionsResponse::default() };
    if version >= FEATURES_FROM {
        response.supported_features = features::supported(version);
        response.finalized_features = features::finalized();
        // Clients adopt features only with a higher epoch than they have seen. As in Kafka, the
        // epoch is the metadata log index.
        response.finalized_features_epoch =
            i64::try_from(cx.node.metadata.applied()).unwrap_or(i64::MAX);
    }
    response
}

/// Builds the version 0 response to an unsupported ApiVersions version (KIP-511). It lists only
/// this API's range.
pub fn unknown_version(own_range: &ResponseApiKey) -> ApiVersionsResponse {
    ApiVersionsResponse {
        error_code: ErrorCode::UnsupportedVersion.code(),
        api_keys: vec![own_range.clone()],
        ..ApiVersionsResponse::default()
    }
}

/// Checks the software name, and that this is the node that the client expects (KIP-1242).
fn validate(cx: &Context, version: i16, request: &ApiVersionsRequest) -> Result<(), ErrorCode> {
    let is_named = is_software_word(&request.client_software_name)
        && is_software_word(&request.client_software_version);
    let has_node_id = request.node_id != -1;
    if (version >= FEATURES_FROM && !is_named) || request.cluster_id.is_some() != has_node_id {
        return Err(ErrorCode::InvalidRequest);
    }
    let Some(cluster_id) = &request.cluster_id else { return Ok(()) };
    let own_cluster_id = cx.node.metadata.reported_cluster_id(&cx.node.image());
    if *cluster_id == own_cluster_id && request.node_id == cx.node.id().get() {
        Ok(())
    } else {
        Err(ErrorCode::RebootstrapRequired)
    }
}

/// Matches `[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?`, like Kafka's `ApiVersionsRequest.isValid`.
fn is_software_word(text: &str) -> bool {
    let bytes = text.as_bytes();
    let (Some(first), Some(last)) = (bytes.first(), bytes.last()) else { return false };
    first.is_ascii_alphanumeric()
        && last.is_ascii_alphanumeric()
        && bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn software_names() {
        for (text, good) in [
            ("librdkafka", true),
            ("e.d-g.e", true),
            ("a", true),
            ("", false),
            ("-a", false),
            ("a-", false),
            ("a b", false),
            ("é", false),
        ] {
            assert_eq!(is_software_word(text), good, "{text}");
        }
    }
}
