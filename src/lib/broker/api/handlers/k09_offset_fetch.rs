//! Key 9, OffsetFetch: returns committed offsets. A partition without one has the offset -1, which
//! is not an error.

use std::collections::BTreeMap;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::group::{Committed, Groups};
use crate::broker::storage::partitions::Table;
use crate::broker::to_wire;
use crate::protocol::api::k09_offset_fetch::{
    OffsetFetchRequest, OffsetFetchResponse, RequestGroup, RequestGroupTopic, ResponseGroup,
    ResponseGroupTopic, ResponseGroupTopicPartition, ResponsePartition, ResponseTopic,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::{LeaderEpoch, PartitionIndex, TopicName, TopicPartition, Uuid};

use super::groups::member_identity;
use super::{merged, once};

/// First version that can name several groups.
const GROUPS_FROM: i16 = 8;
/// First version that names topics by id.
const IDS_FROM: i16 = 10;
/// First version with a group-level error code.
const GROUP_ERROR_FROM: i16 = 2;
/// How often one request may name the same group. Further repeats are ignored; no real client sends
/// any.
const SAME_GROUP_MAX: usize = 16;
/// The offset of a partition that has no committed offset.
const NONE: i64 = -1;

/// Handles each group separately. A request for a single group in an older version is converted to
/// the newer form and back.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: OffsetFetchRequest,
) -> OffsetFetchResponse {
    let table = cx.node.partitions.table();
    if version >= GROUPS_FROM {
        let mut groups = Vec::with_capacity(request.groups.len());
        let mut requested = BTreeMap::<String, usize>::new();
        for group in request.groups {
            // Limit repeats, because a group's offsets can be far larger than its entry in the
            // request.
            let count = requested.entry(group.group_id.clone()).or_default();
            *count += 1;
            if *count > SAME_GROUP_MAX {
                continue;
            }
            groups.push(fetch_group(cx, &table, version, request.require_stable, group).await);
        }
        return OffsetFetchResponse { groups, ..OffsetFetchResponse::default() };
    }

    let newer = |topics: Vec<_>| topics.into_iter().map(newer_topic).collect();
    let group = RequestGroup {
        group_id: request.group_id,
        topics: request.topics.map(newer),
        ..RequestGroup::default()
    };
    let requested = group.topics.clone().unwrap_or_default();
    let mut result = fetch_group(cx, &table, version, request.require_stable, group).await;
    if version < GROUP_ERROR_FROM && result.error_code != ErrorCode::None.code() {
        result.topics =
            requested.into_iter().map(|topic| failed(topic, result.error_code)).collect();
    }
    let topics = result.topics.into_iter().map(older_topic).collect();
    OffsetFetchResponse { topics, error_code: result.error_code, ..OffsetFetchResponse::default() }
}

async fn fetch_group(
    cx: &Context,
    table: &Table,
    version: i16,
    require_stable: bool,
    requested: RequestGroup,
) -> ResponseGroup {
    let group_id = requested.group_id;
    // Versions up to 8 have no member id.
    let member = member_identity(
        &group_id,
        requested.member_id.as_deref().unwrap_or_default(),
        None,
        requested.member_epoch,
    );

    if let Err(code) = cx.may(AclOperation::Describe, AclResource::Group(&group_id)) {
        return failed_group(group_id, code);
    }

    let found = cx.node.group_service.read_group(&group_id, |groups| {
        groups.may_fetch(&member)?;
        let mut topics = fetch_topics(cx, groups, &group_id, table, version, requested.topics);
        if require_stable {
            for topic in &mut topics {
                withhold_unstable(groups, &group_id, table, topic);
            }
        }
        Ok(topics)
    });
    match found.await {
        Ok(Ok(topics)) => ResponseGroup { group_id, topics, error_code: ErrorCode::None.code() },
        Ok(Err(error)) => failed_group(group_id, to_wire::group(error)),
        Err(unavailable) => failed_group(group_id, to_wire::unavailable(unavailable)),
    }
}

fn failed_group(group_id: String, code: ErrorCode) -> ResponseGroup {
    ResponseGroup { group_id, topics: Vec::new(), error_code: code.code() }
}

/// Returns a group's offsets for the requested topics. `None` selects all topics that the client
/// may describe.
fn fetch_topics(
    cx: &Context,
    groups: &Groups,
    group: &str,
    table: &Table,
    version: i16,
    requested: Option<Vec<RequestGroupTopic>>,
) -> Vec<ResponseGroupTopic> {
    let Some(requested) = requested else {
        let mut topics = all_topics(groups, group, table, version);
        topics.retain(|topic| {
            cx.is_authorized(AclOperation::Describe, AclResource::Topic(&topic.name))
        });
        return topics;
    };
    let distinct = merged(
        requested,
        |topic| (topic.name.clone(), topic.topic_id),
        |first, repeat| first.partition_indexes.extend(repeat.partition_indexes),
    );
    distinct.map(|topic| fetch_topic(cx, groups, group, table, version, topic)).collect()
}

fn fetch_topic(
    cx: &Context,
    groups: &Groups,
    group: &str,
    table: &Table,
    version: i16,
    requested: RequestGroupTopic,
) -> ResponseGroupTopic {
    let by_id = version >= IDS_FROM;
    let name = if by_id {
        table.topic_by_id(requested.topic_id).map(|topic| topic.name.clone())
    } else {
        // Offsets may outlive their topic, so the name is enough.
        TopicName::new(&requested.name).ok()
    };

    if by_id && name.is_none() {
        return failed(requested, ErrorCode::UnknownTopicId.code());
    }
    let acl_name = name.as_ref().map_or(requested.name.as_str(), |name| name.as_str());
    if let Err(code) = cx.may(AclOperation::Describe, AclResource::Topic(acl_name)) {
        return failed(requested, code.code());
    }

    // A name refers to the topic that has it now.
    let topic_id = if by_id {
        Some(requested.topic_id)
    } else {
        table.topic(&requested.name).map(|topic| topic.id)
    };

    let partitions = once(requested.partition_indexes, |index| *index).map(|index| {
        let target = name.as_ref().zip(PartitionIndex::new(index));
        partition(
            index,
            target.and_then(|(name, index)| groups.committed(group, name, topic_id, index)),
        )
    });
    ResponseGroupTopic {
        name: requested.name,
        topic_id: requested.topic_id,
        partitions: partitions.collect(),
    }
}

fn all_topics(
    groups: &Groups,
    group: &str,
    table: &Table,
    version: i16,
) -> Vec<ResponseGroupTopic> {
    let mut topics: Vec<ResponseGroupTopic> = Vec::new();
    for (name, index, committed) in groups.all_committed(group) {
        let known = table.topic(name.as_str());
        // The offsets of a deleted topic remain until their tombstones are committed.
        let is_deleted =
            committed.topic_id.is_some_and(|id| known.is_none_or(|topic| topic.id != id));
        if is_deleted || version >= IDS_FROM && known.is_none() {
            continue;
        }
        if topics.last().is_none_or(|last| last.name != name.as_str()) {
            let topic_id = known.map_or(Uuid::ZERO, |topic| topic.id);
            topics.push(ResponseGroupTopic {
                name: name.to_string(),
                topic_id,
                partitions: Vec::new(),
            });
        }
        topics
            .last_mut()
            .expect("just pushed")
            .partitions
            .push(partition(index.get(), Some(committed)));
    }
    topics
}

/// Replaces the offsets that an open transaction may still change with UNSTABLE_OFFSET_COMMIT
/// (KIP-447). A consumer that started there would reprocess what the transaction has handled.
fn withhold_unstable(
    groups: &Groups,
    group: &str,
    table: &Table,
    response: &mut ResponseGroupTopic,
) {
    let name = if response.name.is_empty() {
        table.topic_by_id(response.topic_id).map(|topic| topic.name.clone())
    } else {
        TopicName::new(&response.name).ok()
    };
    let Some(name) = name else { return };
    for found in
        response.partitions.iter_mut().filter(|found| found.error_code == ErrorCode::None.code())
    {
        let at = PartitionIndex::new(found.partition_index)
            .map(|partition| TopicPartition { topic: name.clone(), partition });
        if at.is_some_and(|at| groups.is_unstable(group, &at)) {
            *found = ResponseGroupTopicPartition {
                error_code: ErrorCode::UnstableOffsetCommit.code(),
                ..partition(found.partition_index, None)
            };
        }
    }
}

fn partition(partition_index: i32, committed: Option<&Committed>) -> ResponseGroupTopicPartition {
    ResponseGroupTopicPartition {
        partition_index,
        committed_offset: committed.map_or(NONE, |committed| committed.offset),
        committed_leader_epoch: committed
            .and_then(|committed| committed.leader_epoch)
            .map_or(-1, LeaderEpoch::get),
        metadata: Some(committed.map_or(String::new(), |committed| committed.metadata.to_string())),
        error_code: ErrorCode::None.code(),
    }
}

fn failed(requested: RequestGroupTopic, error_code: i16) -> ResponseGroupTopic {
    let partitions = requested
        .partition_indexes
        .into_iter()
        .map(|index| ResponseGroupTopicPartition { error_code, ..partition(index, None) });
    ResponseGroupTopic {
        name: requested.name,
        topic_id: requested.topic_id,
        partitions: partitions.collect(),
    }
}

fn newer_topic(topic: crate::protocol::api::k09_offset_fetch::RequestTopic) -> RequestGroupTopic {
    RequestGroupTopic {
        name: topic.name,
        topic_id: Uuid::ZERO,
        partition_indexes: topic.partition_indexes,
    }
}

fn older_topic(topic: ResponseGroupTopic) -> ResponseTopic {
    let partitions = topic.partitions.into_iter().map(|p| ResponsePartition {
        partition_index: p.partition_index,
        committed_offset: p.committed_offset,
        committed_leader_epoch: p.committed_leader_epoch,
        metadata: p.metadata,
        error_code: p.error_code,
    });
    ResponseTopic { name: topic.name, partitions: partitions.collect() }
}
