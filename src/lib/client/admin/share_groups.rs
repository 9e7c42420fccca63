//! Admin calls for share groups (KIP-932): members, start offsets and lag.

use std::collections::{BTreeMap, BTreeSet};

use super::groups::{is_other_type, subject};
use super::recheck::{NoNewerCommit, OffsetsChange};
use super::{
    Admin, ClientError, GroupInfo, GroupKind, GroupMember, ItemResults, by_topic, parse_partition,
};
use crate::client::{CoordinatorKey, Effect, Recipient};
use crate::protocol::api::k77_share_group_describe::{
    ResponseMember, ShareGroupDescribeRequest, ShareGroupDescribeResponse,
};
use crate::protocol::api::k90_describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse, RequestGroup,
};
use crate::protocol::api::k91_alter_share_group_offsets::{
    self as alter, AlterShareGroupOffsetsRequest,
};
use crate::protocol::api::k92_delete_share_group_offsets::{
    self as delete, DeleteShareGroupOffsetsRequest,
};
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, Offset, TopicName, TopicPartition};

/// A share group's progress in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShareOffset {
    /// All records before this offset are complete. `None` if the broker has not stored a start
    /// offset yet.
    pub start: Option<Offset>,
    /// The number of offsets that are not complete, if the broker reported it.
    pub lag: Option<i64>,
}

impl Admin {
    /// Returns the start offset and lag of each partition of a share group. The result is empty if
    /// the group does not exist.
    pub async fn share_group_offsets(
        &self,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, ShareOffset>, ClientError> {
        let request = DescribeShareGroupOffsetsRequest {
            groups: vec![RequestGroup { group_id: group.to_owned(), topics: None }],
        };
        let key = CoordinatorKey::group(group);
        // The coordinator queries other brokers for each partition, so a failover can also fail
        // single partitions.
        let attempt = || async {
            let request = self.client.request(Recipient::Coordinator(&key), &request);
            let response =
                request.retry(|r| r.groups.first().map_or(0, |g| g.error_code)).send().await?;
            share_offsets(response)
        };
        self.client.retry("DescribeShareGroupOffsets", attempt).await
    }

    /// Sets start offsets, and discards the partitions' acknowledgements and delivery counts.
    ///
    /// The group must have no members. It is created if it does not exist.
    pub async fn alter_share_group_offsets(
        &self,
        group: &str,
        offsets: &[(TopicPartition, Offset)],
    ) -> Result<ItemResults<TopicPartition, ()>, ClientError> {
        let partition = |(partition_index, start): (i32, Offset)| alter::RequestPartition {
            partition_index,
            start_offset: start.get(),
        };
        let topics =
            by_topic(offsets).into_iter().map(|(topic_name, partitions)| alter::RequestTopic {
                topic_name,
                partitions: partitions.into_iter().map(partition).collect(),
            });
        let request =
            AlterShareGroupOffsetsRequest { group_id: group.to_owned(), topics: topics.collect() };
        let key = CoordinatorKey::group(group);
        let change = OffsetsChange::Set(offsets.iter().map(|(tp, at)| (tp, *at)).collect());
        let precondition = NoNewerCommit { admin: self, group, change };
        let response = self
            .client
            .request(Recipient::Coordinator(&key), &request)
            .retry(|r| r.error_code)
            .retry_if(&precondition)
            .effect(Effect::Write)
            .send()
            .await?;
        ClientError::check(|| subject(group), response.error_code, response.error_message)?;

        let mut results = BTreeMap::new();
        for topic in &response.responses {
            results.extend(topic.partitions.iter().map(|partition| {
                ((topic.topic_name.as_str(), partition.partition_index), partition)
            }));
        }
        let result = |tp: &TopicPartition| {
            let found = results.get(&(tp.topic.as_str(), tp.partition.get()));
            let found =
                found.map(|partition| (partition.error_code, partition.error_message.clone()));
            ClientError::check_item(|| format!("{key}, {tp}"), found)
        };
        Ok(offsets.iter().map(|(tp, _)| (tp.clone(), result(tp))).collect())
    }

    /// Deletes a share group's state for the whole topics of `partitions`. The group must have no
    /// members.
    pub async fn delete_share_group_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Result<ItemResults<TopicPartition, ()>, ClientError> {
        let topics = BTreeSet::from_iter(partitions.iter().map(|tp| &tp.topic));
        let request = DeleteShareGroupOffsetsRequest {
            group_id: group.to_owned(),
            topics: topics
                .iter()
                .map(|name| delete::RequestTopic { topic_name: name.to_string() })
                .collect(),
        };
        let key = CoordinatorKey::group(group);
        let change = OffsetsChange::Delete(partitions);
        let precondition = NoNewerCommit { admin: self, group, change };
        let response = self
            .client
            .request(Recipient::Coordinator(&key), &request)
            .retry(|r| r.error_code)
            .retry_if(&precondition)
            .effect(Effect::Write)
            .send()
            .await?;
        ClientError::check(|| subject(group), response.error_code, response.error_message)?;

        let result = |name: &TopicName| {
            let found = response.responses.iter().find(|topic| topic.topic_name == name.as_str());
            ClientError::check_item(
                || format!("{key}, topic '{name}'"),
                found.map(|topic| (topic.error_code, topic.error_message.clone())),
            )
        };
        Ok(partitions.iter().map(|tp| (tp.clone(), result(&tp.topic))).collect())
    }

    /// Returns `None` if the group is not a share group or the broker does not support them.
    pub(super) async fn describe_share_group(
        &self,
        group: &str,
        coordinator: BrokerId,
    ) -> Result<Option<GroupInfo>, ClientError> {
        let request = ShareGroupDescribeRequest {
            group_ids: vec![group.to_owned()],
            include_authorized_operations: false,
        };
        let code = |r: &ShareGroupDescribeResponse| r.groups.first().map_or(0, |g| g.error_code);
        let key = CoordinatorKey::group(group);
        let result =
            self.client.request(Recipient::Coordinator(&key), &request).retry(code).send().await;
        let response = match result {
            Err(ClientError::Unsupported { .. }) => return Ok(None),
            result => result?,
        };

        let Some(found) =
            response.groups.into_iter().find(|found| !is_other_type(found.error_code))
        else {
            return Ok(None);
        };
        ClientError::check(|| subject(group), found.error_code, found.error_message)?;

        let mut members: Vec<GroupMember> = found.members.into_iter().map(member).collect();
        members.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(Some(GroupInfo {
            group: found.group_id,
            state: found.group_state,
            protocol_type: "share".to_owned(),
            protocol: found.assignor_name,
            kind: GroupKind::Share,
            coordinator,
            members,
            epoch: Some(found.group_epoch),
            last_rebalance: None,
        }))
    }
}

fn share_offsets(
    response: DescribeShareGroupOffsetsResponse,
) -> Result<BTreeMap<TopicPartition, ShareOffset>, ClientError> {
    let mut offsets = BTreeMap::new();
    for group in response.groups {
        ClientError::check(|| subject(&group.group_id), group.error_code, group.error_message)?;
        for topic in group.topics {
            for partition in topic.partitions {
                let is_deleted =
                    ErrorCode::from(partition.error_code) == ErrorCode::UnknownTopicOrPartition;
                if is_deleted {
                    continue;
                }
                let Some(tp) = parse_partition(&topic.topic_name, partition.partition_index) else {
                    continue;
                };
                ClientError::check(
                    || format!("{}, {tp}", subject(&group.group_id)),
                    partition.error_code,
                    partition.error_message,
                )?;
                let lag = Some(partition.lag).filter(|lag| *lag >= 0);
                offsets.insert(tp, ShareOffset { start: Offset::new(partition.start_offset), lag });
            }
        }
    }
    Ok(offsets)
}

fn member(member: ResponseMember) -> GroupMember {
    let topics = member.assignment.topic_partitions.iter();
    GroupMember {
        assigned: topics
            .flat_map(|topic| {
                topic
                    .partitions
                    .iter()
                    .filter_map(|index| parse_partition(&topic.topic_name, *index))
            })
            .collect(),
        id: member.member_id,
        instance_id: None,
        client_id: member.client_id,
        host: member.client_host,
        topics: member.subscribed_topic_names,
        pattern: None,
        target: None,
        tasks: None,
    }
}
