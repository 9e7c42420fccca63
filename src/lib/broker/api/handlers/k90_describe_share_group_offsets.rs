//! Key 90, DescribeShareGroupOffsets: the start offset and lag of share-partitions.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::share::{PartitionId, ShareGroup};
use crate::protocol::api::k90_describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse, RequestGroup,
    RequestTopic, ResponseGroup, ResponsePartition, ResponseTopic,
};
use crate::protocol::share_records::StateValue;
use crate::security::AclOperation;
use crate::types::TopicId;

use super::once;
use super::share::{Failure, by_topic};

pub async fn handle(
    cx: &Context,
    _version: i16,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let mut groups = Vec::new();
    for RequestGroup { group_id, topics } in once(request.groups, |group| group.group_id.clone()) {
        groups.push(match describe(cx, &group_id, topics).await {
            Ok(topics) => ResponseGroup { group_id, topics, ..Default::default() },
            Err(failure) => ResponseGroup {
                group_id,
                topics: Vec::new(),
                error_code: failure.code(),
                error_message: failure.message(),
            },
        });
    }
    DescribeShareGroupOffsetsResponse { groups, ..Default::default() }
}

/// An unknown group, topic or partition has no start offset, which is not an error. Lag is unknown
/// while a partition has no leader.
async fn describe(
    cx: &Context,
    id: &str,
    topics: Option<Vec<RequestTopic>>,
) -> Result<Vec<ResponseTopic>, Failure> {
    cx.may(AclOperation::Describe, AclResource::Group(id))?;
    let mut states = cx
        .node
        .group_service
        .with_share_groups(id, |groups, _| Ok(groups.get(id).map(states_of).unwrap_or_default()))
        .await?;

    let image = cx.node.image();
    let topics = topics.unwrap_or_else(|| {
        let named = |(topic_id, partitions)| {
            Some(RequestTopic {
                topic_name: image.topic_by_id(topic_id)?.name.to_string(),
                partitions,
            })
        };
        let all = by_topic(states.keys().copied()).filter_map(named);
        all.filter(|topic| {
            cx.is_authorized(AclOperation::Describe, AclResource::Topic(&topic.topic_name))
        })
        .collect()
    });

    let requested: BTreeSet<TopicId> =
        topics.iter().filter_map(|topic| Some(image.topic(&topic.topic_name)?.id)).collect();
    states.retain(|(topic, _), _| requested.contains(topic));
    let lags = cx.node.share_service.lags(id, &states).await;

    let describe_topic = |RequestTopic { topic_name, partitions }| {
        let denied = cx.may(AclOperation::Describe, AclResource::Topic(&topic_name)).err();
        let topic_id = match image.topic(&topic_name) {
            Some(topic) if denied.is_none() => topic.id,
            Some(_) | None => TopicId::ZERO,
        };
        let partitions = once(partitions, i32::clone).map(|index| {
            let stored = states.get(&(topic_id, index));
            ResponsePartition {
                partition_index: index,
                start_offset: stored.map_or(-1, |stored| stored.state.start_offset),
                leader_epoch: stored.map_or(0, |stored| stored.leader_epoch),
                lag: lags.get(&(topic_id, index)).copied().unwrap_or(-1),
                error_code: denied.map_or(0, |code| code.code()),
                error_message: None,
            }
        });
        ResponseTopic { topic_name, topic_id, partitions: partitions.collect() }
    };
    Ok(topics.into_iter().map(describe_topic).collect())
}

/// Returns the stored states, and an empty one for each assigned partition that no member has
/// fetched from.
fn states_of(group: &ShareGroup) -> BTreeMap<PartitionId, StateValue> {
    let mut states = group.partitions.clone();
    for topic in group.members.values().flat_map(|member| &member.assignment.assigned_partitions) {
        for index in &topic.partitions {
            states.entry((topic.topic_id, *index)).or_default();
        }
    }
    states
}
