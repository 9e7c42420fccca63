//! Key 75, DescribeTopicPartitions: describes topics with pagination (KIP-966).

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::controller::{ClusterImage, Topic};
use crate::protocol::api::k75_describe_topic_partitions::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, RequestCursor,
    ResponseNextCursor, ResponsePartition, ResponseTopic,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::{BrokerId, TopicName};

use super::{OPERATIONS_OMITTED, offline, once};

/// A topic, or its name and the error for it.
type TopicLookup<'a> = Result<&'a Arc<Topic>, (&'a str, ErrorCode)>;

/// Returns topics in name order, from the cursor until the partition limit is reached.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    if request.cursor.as_ref().is_some_and(|cursor| !is_valid(cursor, &request)) {
        return invalid_cursor(request);
    }

    let image = cx.node.image();
    let limit_max = cx.node.settings().request_partitions_max;
    let mut left =
        usize::try_from(request.response_partition_limit).unwrap_or(0).clamp(1, limit_max.max(1));

    let mut response = DescribeTopicPartitionsResponse::default();
    for topic in requested_topics(cx, &image, &request) {
        let topic = match topic {
            Ok(topic) => topic,
            Err((name, code)) => {
                response.topics.push(failed(cx, name, code));
                continue;
            }
        };
        let first = first_partition(topic, request.cursor.as_ref());
        if left == 0 {
            response.next_cursor = Some(cursor(topic, first));
            break;
        }

        let end = first.saturating_add(left).min(topic.partitions.len());
        left -= end.saturating_sub(first);
        let operations = cx.operations(AclResource::Topic(topic.name.as_str()));
        response.topics.push(ResponseTopic {
            topic_authorized_operations: operations,
            ..known(&image, topic, first, end)
        });
        if end < topic.partitions.len() {
            response.next_cursor = Some(cursor(topic, end));
            break;
        }
    }
    response
}

/// Returns the requested topics in name order, from the cursor on. Each is authorized only when the
/// iterator reaches it.
fn requested_topics<'a>(
    cx: &'a Context,
    image: &'a ClusterImage,
    request: &'a DescribeTopicPartitionsRequest,
) -> Box<dyn Iterator<Item = TopicLookup<'a>> + 'a> {
    let from = request.cursor.as_ref().map_or("", |cursor| cursor.topic_name.as_str());
    // An empty list selects all topics.
    if request.topics.is_empty() {
        let visible = image.topics_from(from).filter(move |topic| {
            cx.is_authorized(AclOperation::Describe, AclResource::Topic(topic.name.as_str()))
        });
        return Box::new(visible.map(Ok));
    }

    let names: BTreeSet<&str> = request
        .topics
        .iter()
        .map(|topic| topic.name.as_str())
        .filter(|name| *name >= from)
        .collect();
    Box::new(names.into_iter().map(move |name| find_topic(cx, image, name)))
}

/// Authorizes and looks up a topic.
fn find_topic<'a>(cx: &Context, image: &'a ClusterImage, name: &'a str) -> TopicLookup<'a> {
    cx.may(AclOperation::Describe, AclResource::Topic(name)).map_err(|code| (name, code))?;
    image.topic(name).ok_or_else(|| (name, unknown(name)))
}

/// Builds a topic's error result. It has the authorized operations if the client may describe the
/// topic.
fn failed(cx: &Context, name: &str, code: ErrorCode) -> ResponseTopic {
    let resource = AclResource::Topic(name);
    let operations = match cx.may(AclOperation::Describe, resource) {
        Ok(()) => cx.operations(resource),
        Err(_) => OPERATIONS_OMITTED,
    };
    ResponseTopic {
        error_code: code.code(),
        name: Some(name.to_owned()),
        topic_authorized_operations: operations,
        ..ResponseTopic::default()
    }
}

/// Fails each requested topic, because the response has no top-level error code.
fn invalid_cursor(request: DescribeTopicPartitionsRequest) -> DescribeTopicPartitionsResponse {
    let error_code = ErrorCode::InvalidRequest.code();
    let topics = once(request.topics, |topic| topic.name.clone()).map(|topic| ResponseTopic {
        error_code,
        name: Some(topic.name),
        ..ResponseTopic::default()
    });
    DescribeTopicPartitionsResponse {
        topics: topics.collect(),
        ..DescribeTopicPartitionsResponse::default()
    }
}

fn is_valid(cursor: &RequestCursor, request: &DescribeTopicPartitionsRequest) -> bool {
    cursor.partition_index >= 0
        && (request.topics.is_empty()
            || request.topics.iter().any(|topic| topic.name == cursor.topic_name))
}

fn first_partition(topic: &Topic, cursor: Option<&RequestCursor>) -> usize {
    let cursor = cursor.filter(|cursor| cursor.topic_name == topic.name.as_str());
    cursor.map_or(0, |cursor| usize::try_from(cursor.partition_index).unwrap_or(0))
}

fn cursor(topic: &Topic, partition: usize) -> ResponseNextCursor {
    ResponseNextCursor {
        topic_name: topic.name.to_string(),
        partition_index: i32::try_from(partition).unwrap_or(i32::MAX),
    }
}

fn known(image: &ClusterImage, topic: &Topic, first: usize, end: usize) -> ResponseTopic {
    let ids = |ids: &[BrokerId]| ids.iter().map(|id| id.get()).collect::<Vec<_>>();
    let partitions = topic.partitions.iter().zip(0..).take(end).skip(first).map(
        |(partition, partition_index)| ResponsePartition {
            // Unlike Metadata, this has no error for a partition without a leader.
            error_code: ErrorCode::None.code(),
            partition_index,
            leader_id: partition.leader.map_or(-1, BrokerId::get),
            leader_epoch: partition.leader_epoch.get(),
            replica_nodes: ids(&partition.replicas),
            isr_nodes: ids(&partition.isr),
            // Null would make Java's admin client fail.
            eligible_leader_replicas: Some(ids(&partition.elr)),
            last_known_elr: Some(ids(&partition.last_known_elr)),
            offline_replicas: offline(image, &partition.replicas),
        },
    );
    ResponseTopic {
        name: Some(topic.name.to_string()),
        topic_id: topic.id,
        is_internal: topic.name.is_internal(),
        partitions: partitions.collect(),
        ..ResponseTopic::default()
    }
}

fn unknown(name: &str) -> ErrorCode {
    if TopicName::new(name).is_ok() {
        ErrorCode::UnknownTopicOrPartition
    } else {
        ErrorCode::InvalidTopicException
    }
}
