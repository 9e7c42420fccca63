//! Key 19, CreateTopics: versions 2-7, flexible from 5.

use crate::protocol::codec::message;
use crate::types::Uuid;

message! {
    /// The CreateTopics request, versions 2-7.
    CreateTopicsRequest {
        topics: Vec<RequestTopic> => 0..,
        timeout_ms: i32 => 0..; default 60000,
        validate_only: bool => 0..,
    }
    /// Part of the CreateTopics request.
    RequestTopic {
        name: String => 0..,
        num_partitions: i32 => 0..,
        replication_factor: i16 => 0..,
        assignments: Vec<RequestAssignment> => 0..,
        configs: Vec<RequestConfig> => 0..,
    }
    /// Part of the CreateTopics request.
    RequestAssignment {
        partition_index: i32 => 0..,
        broker_ids: Vec<i32> => 0..,
    }
    /// Part of the CreateTopics request.
    RequestConfig {
        name: String => 0..,
        value: Option<String> => 0..; null 0..,
    }
    /// The CreateTopics response, versions 2-7.
    CreateTopicsResponse {
        throttle_time_ms: i32 => 0..,
        topics: Vec<ResponseTopic> => 0..,
    }
    /// Part of the CreateTopics response.
    ResponseTopic {
        name: String => 0..,
        topic_id: Uuid => 7..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        topic_config_error_code: i16 => 5..; tag 0,
        num_partitions: i32 => 5..; default -1,
        replication_factor: i16 => 5..; default -1,
        configs: Option<Vec<ResponseConfig>> => 5..; null 5..,
    }
    /// Part of the CreateTopics response.
    ResponseConfig {
        name: String => 5..,
        value: Option<String> => 5..; null 5..,
        read_only: bool => 5..,
        config_source: i8 => 5..; default -1,
        is_sensitive: bool => 5..,
    }
}

/// Names the feature that brokers before KIP-464 lack. They require an explicit partition count and
/// replication factor.
pub const TOPIC_DEFAULTS: &str =
    "creating topics with the default partition count or replication factor";

pub(super) fn beyond(request: &CreateTopicsRequest, version: i16) -> Option<&'static str> {
    let uses_defaults = |topic: &RequestTopic| {
        topic.assignments.is_empty()
            && (topic.num_partitions == -1 || topic.replication_factor == -1)
    };
    (version < 4 && request.topics.iter().any(uses_defaults)).then_some(TOPIC_DEFAULTS)
}
