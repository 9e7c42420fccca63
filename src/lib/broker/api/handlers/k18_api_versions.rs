//! Key 18, ApiVersions: which keys and versions this node serves.

use std::sync::atomic::Ordering;

use crate::broker::api::context::Context;
use crate::broker::state::features;
use crate::wire::api::k18_api_versions::{ApiVersionsRequest, ApiVersionsResponse, ResponseApiKey};
use crate::wire::error::ErrorCode;

/// From here on a client names itself, and is told features.
const FEATURES_FROM: i16 = 3;

/// Lists everything; a client that names itself badly is told so.
pub async fn handle(cx: &Context, version: i16, request: ApiVersionsRequest, served: &[ResponseApiKey]) -> ApiVersionsResponse {
    let named = [&request.client_software_name, &request.client_software_version].into_iter().all(|text| is_software_word(text));
    if FEATURES_FROM <= version && !named {
        return ApiVersionsResponse { error_code: ErrorCode::InvalidRequest.code(), ..ApiVersionsResponse::default() };
    }
    // Some that are built on it have a name of their own, and tell of it in their version.
    let is_librdkafka = |text: &String| text.contains("rdkafka") || text.starts_with("confluent-kafka");
    cx.is_librdkafka
        .store(is_librdkafka(&request.client_software_name) || is_librdkafka(&request.client_software_version), Ordering::Relaxed);
    let mut response = ApiVersionsResponse { api_keys: served.to_vec(), ..ApiVersionsResponse::default() };
    if FEATURES_FROM <= version {
        response.supported_features = features::supported(version);
        response.finalized_features = features::finalized();
        // Clients take to features of a higher epoch than they have seen. As in Kafka it is how far the metadata goes.
        response.finalized_features_epoch = i64::try_from(cx.node.metadata.applied()).unwrap_or(i64::MAX);
    }
    response
}

/// The answer, in version 0, to a version that this node does not know (KIP-511): the range of this key alone.
pub fn unknown_version(own_range: &ResponseApiKey) -> ApiVersionsResponse {
    ApiVersionsResponse {
        error_code: ErrorCode::UnsupportedVersion.code(),
        api_keys: vec![own_range.clone()],
        ..ApiVersionsResponse::default()
    }
}

/// `[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?`, as Kafka's `ApiVersionsRequest.isValid` asks.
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
        for (text, good) in
            [("librdkafka", true), ("e.d-g.e", true), ("a", true), ("", false), ("-a", false), ("a-", false), ("a b", false), ("é", false)]
        {
            assert_eq!(is_software_word(text), good, "{text}");
        }
    }
}
