//! Key 19, CreateTopics.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::api::quotas::{Charge, Mutations};
use crate::broker::controller::{
    Assignment, ClusterImage, Command, Created, NewTopic, Replication, Reply, RequestAttempt,
};
use crate::broker::to_wire;
use crate::protocol::api::k19_create_topics::{
    CreateTopicsRequest, CreateTopicsResponse, RequestTopic, ResponseConfig, ResponseTopic,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::TopicId;

use super::configs::{source_number, topic_entries};
use super::{NOT_AUTHORIZED, OVER_QUOTA};

/// First version whose clients understand THROTTLING_QUOTA_EXCEEDED (KIP-599).
const QUOTA_ERROR_FROM: i16 = 6;

/// Creates topics, or only validates the request if `validate_only` is set.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: CreateTopicsRequest,
) -> CreateTopicsResponse {
    let validate_only = request.validate_only;
    let may_create_any = cx.is_authorized(AclOperation::Create, AclResource::Cluster);
    let mut authorized = Vec::new();
    let mut denied = Vec::new();
    for (item, requested) in request.topics.into_iter().enumerate() {
        // An item beyond `u16::MAX` gets a random topic id. No request may create that many topics,
        // so a retry need not recognize it.
        let attempt = u16::try_from(item).ok().and_then(|item| cx.sending(item));
        let topic = new_topic(requested, attempt);
        if may_create_any || cx.may(AclOperation::Create, AclResource::Topic(&topic.name)).is_ok() {
            authorized.push(topic);
        } else {
            denied.push(topic.name);
        }
    }

    let image = cx.node.image();
    let count = |topic: &NewTopic| if validate_only { 0 } else { added_count(cx, &image, topic) };
    let Mutations { allowed, throttled, mut charge } =
        cx.node.quotas.mutate(cx, authorized, version >= QUOTA_ERROR_FROM, count);

    let mut topics = create(cx, allowed, validate_only, &mut charge).await;
    for name in denied {
        let code = ErrorCode::TopicAuthorizationFailed;
        topics.push(failed(name, code.code(), NOT_AUTHORIZED.to_owned()));
    }
    for topic in throttled {
        let code = ErrorCode::ThrottlingQuotaExceeded;
        topics.push(failed(topic.name, code.code(), OVER_QUOTA.to_owned()));
    }
    CreateTopicsResponse { topics, throttle_time_ms: charge.throttle_ms() }
}

/// Returns how many partitions the creation of `topic` would add.
fn added_count(cx: &Context, image: &ClusterImage, topic: &NewTopic) -> usize {
    if image.topic(&topic.name).is_some() {
        return 0;
    }
    match (topic.partitions, topic.assignments.len()) {
        (Some(count), 0) => usize::try_from(count).unwrap_or(0),
        (None, 0) => usize::try_from(cx.node.settings().num_partitions).unwrap_or(0),
        (_, count) => count,
    }
}

/// Sends the topics to the controller, and refunds the quota for those that it rejects.
async fn create(
    cx: &Context,
    topics: Vec<NewTopic>,
    validate_only: bool,
    charge: &mut Charge,
) -> Vec<ResponseTopic> {
    let names: Vec<String> = topics.iter().map(|topic| topic.name.clone()).collect();
    let command = Command::CreateTopics { topics, validate_only };
    let results = match cx.node.controller_client.control(command).await {
        Ok(Reply::Created(results)) => results,
        Ok(other) => unreachable!("unexpected reply to CreateTopics: {other:?}"),
        Err(error) => {
            let code = to_wire::control(&error).code();
            return names.into_iter().map(|name| failed(name, code, error.to_string())).collect();
        }
    };

    let created_counts = results
        .iter()
        .filter_map(|(_, result)| usize::try_from(result.as_ref().ok()?.partitions_count).ok());
    charge.keep(cx, created_counts.sum());

    let image = cx.node.image();
    let responses = results.into_iter().map(|(name, result)| match result {
        Ok(created) => created_result(cx, &image, name, &created),
        Err(rejection) => {
            failed(name, to_wire::controller_rejection(&rejection).code(), rejection.to_string())
        }
    });
    responses.collect()
}

fn new_topic(topic: RequestTopic, sending: Option<RequestAttempt>) -> NewTopic {
    let assignments = topic.assignments.into_iter();
    NewTopic {
        name: topic.name,
        partitions: Some(topic.num_partitions).filter(|count| *count != -1),
        replication: if topic.replication_factor == -1 {
            Replication::Default
        } else {
            Replication::Exactly(topic.replication_factor)
        },
        assignments: assignments
            .map(|row| Assignment { partition: row.partition_index, replicas: row.broker_ids })
            .collect(),
        settings: topic.configs.into_iter().map(|config| (config.name, config.value)).collect(),
        sending,
    }
}

fn created_result(
    cx: &Context,
    image: &ClusterImage,
    name: String,
    created: &Created,
) -> ResponseTopic {
    if !cx.is_authorized(AclOperation::DescribeConfigs, AclResource::Topic(&name)) {
        return without_configs(name, created.id);
    }
    ResponseTopic {
        name,
        topic_id: created.id,
        num_partitions: created.partitions_count,
        replication_factor: created.replicas_count,
        configs: Some(configs(cx, image, created)),
        ..ResponseTopic::default()
    }
}

/// The result for a client that created a topic but may not describe its configs.
pub fn without_configs(name: String, topic_id: TopicId) -> ResponseTopic {
    let topic_config_error_code = ErrorCode::TopicAuthorizationFailed.code();
    ResponseTopic {
        name,
        topic_id,
        topic_config_error_code,
        configs: Some(Vec::new()),
        ..ResponseTopic::default()
    }
}

fn configs(cx: &Context, image: &ClusterImage, created: &Created) -> Vec<ResponseConfig> {
    let layers = cx.node.metadata.layers(image);
    let replication_factor = usize::try_from(created.replicas_count).unwrap_or(0);
    topic_entries(&layers, &created.settings, replication_factor)
        .map(|entry| ResponseConfig {
            name: entry.key.name.to_owned(),
            value: entry.value,
            read_only: false,
            config_source: source_number(entry.source),
            is_sensitive: entry.key.is_sensitive(),
        })
        .collect()
}

/// Builds an error result. `configs` is empty instead of null, which would make Java's admin client
/// fail.
fn failed(name: String, error_code: i16, message: String) -> ResponseTopic {
    ResponseTopic {
        name,
        error_code,
        error_message: Some(message),
        configs: Some(Vec::new()),
        ..ResponseTopic::default()
    }
}
