//! Decides which requests a read-only client may send.

use std::any::Any;

use crate::protocol::api::ApiKey;
use crate::protocol::api::k03_metadata::MetadataRequest;
use crate::protocol::api::k19_create_topics::CreateTopicsRequest;
use crate::protocol::api::k37_create_partitions::CreatePartitionsRequest;
use crate::protocol::api::k44_incremental_alter_configs::IncrementalAlterConfigsRequest;
use crate::protocol::api::k49_alter_client_quotas::AlterClientQuotasRequest;

/// Lists what is allowed, so that a new API counts as a change.
pub(super) fn changes_nothing(api: ApiKey, request: &dyn Any) -> bool {
    match api {
        ApiKey::ApiVersions
        | ApiKey::SaslHandshake
        | ApiKey::SaslAuthenticate
        | ApiKey::FindCoordinator
        | ApiKey::Fetch
        | ApiKey::OffsetFetch
        | ApiKey::OffsetForLeaderEpoch
        | ApiKey::ConsumerGroupDescribe
        | ApiKey::ShareGroupDescribe
        | ApiKey::StreamsGroupDescribe
        | ApiKey::QuorumReport => true,
        ApiKey::Metadata => request
            .downcast_ref::<MetadataRequest>()
            .is_some_and(|it| !it.allow_auto_topic_creation || it.topics.is_none()),
        ApiKey::CreateTopics => {
            request.downcast_ref::<CreateTopicsRequest>().is_some_and(|it| it.validate_only)
        }
        ApiKey::CreatePartitions => {
            request.downcast_ref::<CreatePartitionsRequest>().is_some_and(|it| it.validate_only)
        }
        ApiKey::IncrementalAlterConfigs => request
            .downcast_ref::<IncrementalAlterConfigsRequest>()
            .is_some_and(|it| it.validate_only),
        ApiKey::AlterClientQuotas => {
            request.downcast_ref::<AlterClientQuotasRequest>().is_some_and(|it| it.validate_only)
        }
        _ => ["Describe", "List"].iter().any(|verb| api.name().starts_with(verb)),
    }
}
