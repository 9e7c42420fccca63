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

/// Lists all supported APIs. An invalid software name or version gets INVALID_REQUEST.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: ApiVersionsRequest,
    served: &[ResponseApiKey],
) -> ApiVersionsResponse {
    let named = [&request.client_software_name, &request.client_software_version]
        .into_iter()
        .all(|text| is_software_word(text));
    if version >= FEATURES_FROM && !named {
        return ApiVersionsResponse {
            error_code: ErrorCode::InvalidRequest.code(),
            ..ApiVersionsResponse::default()
        };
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
