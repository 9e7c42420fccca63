//! Key 75, DescribeTopicPartitions: describes topics with pagination (KIP-966).

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::access::AclOperation;
use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::controller::{ClusterImage, Topic};
use crate::types::{BrokerId, TopicName};
use crate::wire::api::k75_describe_topic_partitions::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, RequestCursor,
    ResponseNextCursor, ResponsePartition, ResponseTopic,
};
use crate::wire::error::ErrorCode;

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
        let error_code = ErrorCode::InvalidRequest.code();
        let topics = once(request.topics, |topic| topic.name.clone()).map(|topic| ResponseTopic {
            error_code,
            name: Some(topic.name),
            ..ResponseTopic::default()
        });
        return DescribeTopicPartitionsResponse {
            topics: topics.collect(),
            ..DescribeTopicPartitionsResponse::default()
        };
    }

    let image = cx.node.image();
    let limit_max = cx.node.settings().request_partitions_max;
    let mut left =
        usize::try_from(request.response_partition_limit).unwrap_or(0).clamp(1, limit_max.max(1));
    let from = request.cursor.as_ref().map_or("", |cursor| cursor.topic_name.as_str());
    let names: BTreeSet<&str> = request
        .topics
        .iter()
        .map(|topic| topic.name.as_str())
        .filter(|name| *name >= from)
        .collect();

    // An empty list selects all topics.
    let may_describe = |name: &str| cx.may(AclOperation::Describe, AclResource::Topic(name));
    let requested: Box<dyn Iterator<Item = TopicLookup>> = if request.topics.is_empty() {
        Box::new(
            image
                .topics_from(from)
                .filter(|topic| {
                    cx.has_right(AclOperation::Describe, AclResource::Topic(topic.name.as_str()))
                })
                .map(Ok),
        )
    } else {
        Box::new(names.into_iter().map(|name| {
            may_describe(name)
                .and_then(|()| image.topic(name).ok_or_else(|| unknown(name)))
                .map_err(|code| (name, code))
        }))
    };

    let mut response = DescribeTopicPartitionsResponse::default();
    for topic in requested {
        let topic = match topic {
            Ok(topic) => topic,
            Err((name, code)) => {
                let operations = if may_describe(name).is_ok() {
                    cx.operations(AclResource::Topic(name))
                } else {
                    OPERATIONS_OMITTED
                };
                let none = ResponseTopic {
                    error_code: code.code(),
                    name: Some(name.to_owned()),
                    ..ResponseTopic::default()
                };
                response
                    .topics
                    .push(ResponseTopic { topic_authorized_operations: operations, ..none });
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
