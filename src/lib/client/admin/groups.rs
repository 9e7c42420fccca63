//! Admin calls for consumer groups and their committed offsets.

use std::collections::BTreeMap;
use std::time::Duration;

use super::recheck::{NoNewerCommit, OffsetsChange};
use super::{
    Admin, BrokerErrors, ClientError, CommittedOffset, ItemResults, MemberTasks, accept_repeat,
    indexes_by_topic, parse_partition,
};
use crate::client::internal_topics::GROUPS_TOPIC;
use crate::client::recipient::is_coordinator_error;
use crate::client::{Client, CoordinatorKey, Effect, Outcome, Recipient, concurrently};
use crate::protocol::api::k08_offset_commit::{
    OffsetCommitRequest, OffsetCommitResponse, RequestPartition as CommitPartition,
    RequestTopic as CommitTopic,
};
use crate::protocol::api::k09_offset_fetch::{
    OffsetFetchRequest, OffsetFetchResponse, RequestGroup, RequestGroupTopic,
    RequestTopic as FetchTopic,
};
use crate::protocol::api::k13_leave_group::{LeaveGroupRequest, LeaveGroupResponse, RequestMember};
use crate::protocol::api::k15_describe_groups::{DescribeGroupsRequest, ResponseGroup};
use crate::protocol::api::k16_list_groups::{ListGroupsRequest, ResponseGroup as ListedGroup};
use crate::protocol::api::k42_delete_groups::DeleteGroupsRequest;
use crate::protocol::api::k47_offset_delete::{
    OffsetDeleteRequest, RequestPartition as ForgetPartition, RequestTopic as ForgetTopic,
};
use crate::protocol::api::k69_consumer_group_describe::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
    ResponseMember as ConsumerGroupMember, ResponseTopicPartition,
};
use crate::protocol::consumer_protocol::{Subscription, decode_assignment};
use crate::protocol::error::ErrorCode;
use crate::types::{BrokerId, LeaderEpoch, Offset, TopicId, TopicName, TopicPartition, WallMs};

/// The state of a group that may have members, if the broker cannot describe them.
const UNKNOWN_STATE: &str = "Unknown";

/// The last version of OffsetCommit with a retention time.
const RETENTION_VERSION_MAX: i16 = 4;
/// The last version of OffsetCommit that identifies topics by name.
const TOPIC_NAME_VERSION_MAX: i16 = 9;

/// The id of each partition's topic, which distinguishes it from a recreated topic of the same
/// name.
pub(crate) type TopicIds = BTreeMap<TopicPartition, TopicId>;

/// An entry of [`Admin::list_groups`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct GroupListing {
    /// The group id.
    pub group: String,
    /// `consumer` for groups that read topics.
    pub protocol_type: String,
    /// Kafka's name for the group's state, if the broker reported it.
    pub state: Option<String>,
    /// The group type.
    pub kind: GroupKind,
}

/// A group and its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupInfo {
    /// The group id.
    pub group: String,
    /// Kafka's name for the group's state, such as `Stable`, `Empty` or `Dead`.
    pub state: String,
    /// `consumer` for groups that read topics.
    pub protocol_type: String,
    /// The assignor.
    pub protocol: String,
    /// The group type.
    pub kind: GroupKind,
    /// The group's coordinator.
    pub coordinator: BrokerId,
    /// The members, sorted by id. Empty for [`GroupKind::Other`], whose members cannot be
    /// described.
    pub members: Vec<GroupMember>,
    /// The group's epoch or generation, which each rebalance increases. Only klog reports that of a
    /// classic group.
    pub epoch: Option<i32>,
    /// When and why the group last rebalanced. Only klog reports it.
    pub last_rebalance: Option<(WallMs, String)>,
}

impl GroupInfo {
    /// Returns whether the members are consumers. Other groups, such as those of Kafka Connect, do
    /// not assign partitions.
    pub fn is_of_consumers(&self) -> bool {
        is_of_consumers(&self.protocol_type)
    }

    /// Returns whether [`GroupMember::assigned`] has the partitions that each member reads.
    pub fn assigns_partitions(&self) -> bool {
        self.is_of_consumers() || matches!(self.kind, GroupKind::Share | GroupKind::Streams)
    }

    /// Returns the number of members, or `None` if they could not be described.
    pub fn members_count(&self) -> Option<usize> {
        ((self.kind.is_describable() && self.state != UNKNOWN_STATE)
            || self.state == "Empty"
            || !self.members.is_empty())
        .then_some(self.members.len())
    }
}

/// The type of a group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupKind {
    /// A group that rebalances with JoinGroup and SyncGroup.
    Classic,
    /// A group whose coordinator assigns the partitions (KIP-848).
    Consumer,
    /// A share group (KIP-932). It has no committed offsets; see [`Admin::share_group_offsets`].
    Share,
    /// A Kafka Streams application whose coordinator assigns the tasks (KIP-1071).
    Streams,
    /// Any other.
    Other(String),
}

impl GroupKind {
    /// Parses the `group_type` of ListGroups. A broker that omits it has only classic groups.
    fn from_wire(group_type: &str) -> GroupKind {
        match group_type.to_lowercase().as_str() {
            "" | "classic" => GroupKind::Classic,
            "consumer" => GroupKind::Consumer,
            "share" => GroupKind::Share,
            "streams" => GroupKind::Streams,
            other => GroupKind::Other(other.to_owned()),
        }
    }

    /// Whether every broker that lists such a group can also describe it.
    fn is_describable(&self) -> bool {
        matches!(self, GroupKind::Classic | GroupKind::Consumer)
    }

    /// Returns Kafka's name for the type, in lower case.
    pub fn as_str(&self) -> &str {
        match self {
            GroupKind::Classic => "classic",
            GroupKind::Consumer => "consumer",
            GroupKind::Share => "share",
            GroupKind::Streams => "streams",
            GroupKind::Other(name) => name,
        }
    }
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMember {
    /// The member id, assigned by the coordinator.
    pub id: String,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    /// The member's `client.id`.
    pub client_id: String,
    /// The host that the member connects from.
    pub host: String,
    /// The subscribed topics. In a streams group, the source and repartition topics.
    pub topics: Vec<String>,
    /// The subscribed regular expression. Only known for [`GroupKind::Consumer`].
    pub pattern: Option<String>,
    /// The assigned partitions. In a streams group, those of the active tasks.
    pub assigned: Vec<TopicPartition>,
    /// The target assignment, which applies once other members have released its partitions. Only
    /// known for [`GroupKind::Consumer`] and [`GroupKind::Streams`].
    pub target: Option<Vec<TopicPartition>>,
    /// The tasks of a member of a streams group.
    pub tasks: Option<MemberTasks>,
}

/// The member that commits offsets. The default is a non-member, whose commits only an empty group
/// accepts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Membership {
    pub(crate) generation: Option<i32>,
    pub(crate) member_id: String,
    pub(crate) instance_id: Option<String>,
}

/// A group id with a member's id and generation, for
/// [`Producer::send_offsets`](crate::client::Producer::send_offsets).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMetadata {
    pub(crate) group: String,
    pub(crate) membership: Membership,
}

impl GroupMetadata {
    /// Returns metadata for committing as a non-member, for a group without active members.
    pub fn of_group(group: &str) -> GroupMetadata {
        GroupMetadata { group: group.to_owned(), membership: Membership::default() }
    }
}

impl Client {
    /// Returns a group's committed offsets, after waiting for open transactions that would change
    /// them (KIP-447).
    pub(crate) async fn stable_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
        self.retry("OffsetFetch", || self.fetch_offsets(group, Some(partitions), true)).await
    }

    async fn fetch_offsets(
        &self,
        group: &str,
        partitions: Option<&[TopicPartition]>,
        require_stable: bool,
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
        // Version 8 moved the topics into `groups`.
        let old = |(name, partition_indexes)| FetchTopic { name, partition_indexes };
        let new = |(name, partition_indexes)| RequestGroupTopic {
            name,
            partition_indexes,
            ..RequestGroupTopic::default()
        };
        let topics = partitions.map(|partitions| indexes_by_topic(partitions).map(new).collect());
        let request = OffsetFetchRequest {
            group_id: group.to_owned(),
            topics: partitions.map(|partitions| indexes_by_topic(partitions).map(old).collect()),
            groups: vec![RequestGroup {
                group_id: group.to_owned(),
                topics,
                ..RequestGroup::default()
            }],
            require_stable,
        };

        let code = |r: &OffsetFetchResponse| {
            r.groups.first().map_or(r.error_code, |group| group.error_code)
        };
        let response = self
            .request(Recipient::Coordinator(&CoordinatorKey::group(group)), &request)
            .retry(code)
            .send()
            .await?;
        ClientError::check(|| subject(group), code(&response), None)?;
        committed(group, response)
    }

    /// Commits offsets on behalf of `membership`. See [`Admin::commit_offsets`].
    pub(crate) async fn commit_offsets(
        &self,
        group: &str,
        membership: &Membership,
        offsets: &[(TopicPartition, CommittedOffset)],
        ids: &TopicIds,
        retention: Option<Duration>,
    ) -> Result<ItemResults<TopicPartition, ()>, ClientError> {
        self.admin().commit_offsets(group, membership, offsets, ids, retention).await
    }
}

impl Admin {
    /// Commits offsets on behalf of `membership`.
    ///
    /// If `ids` covers all partitions and the broker has OffsetCommit 10, topics are identified by
    /// id. The broker then rejects an offset for a topic that has been recreated.
    async fn commit_offsets(
        &self,
        group: &str,
        membership: &Membership,
        offsets: &[(TopicPartition, CommittedOffset)],
        ids: &TopicIds,
        retention: Option<Duration>,
    ) -> Result<ItemResults<TopicPartition, ()>, ClientError> {
        let request = OffsetCommitRequest {
            group_id: group.to_owned(),
            generation_id_or_member_epoch: membership.generation.unwrap_or(-1),
            member_id: membership.member_id.clone(),
            group_instance_id: membership.instance_id.clone(),
            retention_time_ms: retention
                .map_or(-1, |retention| i64::try_from(retention.as_millis()).unwrap_or(i64::MAX)),
            topics: commit_topics(offsets, ids),
        };

        let version_max = match retention {
            Some(_) => RETENTION_VERSION_MAX,
            None if offsets.iter().all(|(tp, _)| ids.contains_key(tp)) => i16::MAX,
            None => TOPIC_NAME_VERSION_MAX,
        };
        let key = CoordinatorKey::group(group);
        let change = OffsetsChange::Set(offsets.iter().map(|(tp, at)| (tp, at.offset)).collect());
        let precondition = NoNewerCommit { admin: self, group, change };
        let response = self
            .client
            .request(Recipient::Coordinator(&key), &request)
            .max_version(version_max)
            .retry(commit_coordinator_error)
            .retry_if(&precondition)
            .effect(Effect::Write)
            .send()
            .await?;
        Ok(commit_results(&key, &response, offsets, ids))
    }

    /// Returns the groups of all available coordinators, sorted by name, and an error for each
    /// coordinator that failed.
    pub async fn list_groups(&self) -> Result<(Vec<GroupListing>, BrokerErrors), ClientError> {
        let (parts, failed) = self
            .list_at_coordinators(GROUPS_TOPIC, &ListGroupsRequest::default(), |part| {
                part.error_code
            })
            .await?;
        let listing = |group: ListedGroup| GroupListing {
            group: group.group_id,
            protocol_type: group.protocol_type,
            state: Some(group.group_state).filter(|state| !state.is_empty()),
            kind: GroupKind::from_wire(&group.group_type),
        };
        let mut groups: Vec<GroupListing> =
            parts.into_iter().flat_map(|(_, part)| part.groups).map(listing).collect();
        groups.sort();
        groups.dedup();
        Ok((groups, failed))
    }

    /// Describes groups and their members. A group that does not exist has the state `Dead`.
    pub async fn describe_groups(
        &self,
        groups: &[String],
    ) -> Result<ItemResults<String, GroupInfo>, ClientError> {
        // Iterates over indexes, because the compiler cannot prove that the future is `Send` with a
        // closure over references.
        let described =
            concurrently((0..groups.len()).map(|at| self.describe_group(&groups[at]))).await;
        Ok(groups.iter().cloned().zip(described).collect())
    }

    pub(crate) async fn describe_group(&self, group: &str) -> Result<GroupInfo, ClientError> {
        let request = DescribeGroupsRequest {
            groups: vec![group.to_owned()],
            include_rebalance: true,
            ..DescribeGroupsRequest::default()
        };
        let code = |r: &crate::protocol::api::k15_describe_groups::DescribeGroupsResponse| {
            r.groups.first().map_or(0, |g| g.error_code)
        };
        let key = CoordinatorKey::group(group);
        let result =
            self.client.request(Recipient::Coordinator(&key), &request).retry(code).send().await;
        let response = match result {
            Err(error) if error.is_unsupported() => {
                return self.describe_without_members(group).await.ok_or(error);
            }
            response => response?,
        };

        let coordinator = self.client.coordinator(group).await?;
        let Some(described) = response.groups.into_iter().next() else {
            return Err(ClientError::broker(subject(group), ErrorCode::UnknownServerError, None));
        };

        // DescribeGroups reports a group of a newer type as dead or unknown.
        let unknown = ErrorCode::from(described.error_code) == ErrorCode::GroupIdNotFound;
        if unknown || described.group_state == "Dead" {
            if let Some(info) = self.describe_consumer_group(group, coordinator).await? {
                return Ok(GroupInfo { last_rebalance: last_rebalance(&described), ..info });
            }
            if let Some(info) = self.describe_share_group(group, coordinator).await? {
                return Ok(info);
            }
            if let Some(info) = self.describe_streams_group(group, coordinator).await? {
                return Ok(GroupInfo { last_rebalance: last_rebalance(&described), ..info });
            }
            if let Some(info) = self.describe_other_group(group, coordinator).await {
                return Ok(info);
            }
        }
        if unknown {
            let dead = ResponseGroup {
                group_state: "Dead".to_owned(),
                group_id: group.to_owned(),
                ..ResponseGroup::default()
            };
            return Ok(group_info(dead, coordinator));
        }
        ClientError::check(
            || subject(group),
            described.error_code,
            described.error_message.clone(),
        )?;
        Ok(group_info(described, coordinator))
    }

    /// Describes a KIP-848 group. Returns `None` if the group has another type, or the broker lacks
    /// the protocol.
    async fn describe_consumer_group(
        &self,
        group: &str,
        coordinator: BrokerId,
    ) -> Result<Option<GroupInfo>, ClientError> {
        let request = ConsumerGroupDescribeRequest {
            group_ids: vec![group.to_owned()],
            ..ConsumerGroupDescribeRequest::default()
        };
        let code = |r: &ConsumerGroupDescribeResponse| r.groups.first().map_or(0, |g| g.error_code);
        let key = CoordinatorKey::group(group);
        let result =
            self.client.request(Recipient::Coordinator(&key), &request).retry(code).send().await;
        let response = match result {
            Ok(response) => response,
            Err(ClientError::Unsupported { .. }) => return Ok(None),
            Err(error) => return Err(error),
        };

        let Some(described) = response.groups.into_iter().find(|g| !is_other_type(g.error_code))
        else {
            return Ok(None);
        };
        ClientError::check(
            || subject(group),
            described.error_code,
            described.error_message.clone(),
        )?;

        let mut members: Vec<GroupMember> =
            described.members.into_iter().map(consumer_group_member).collect();
        members.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(Some(GroupInfo {
            group: described.group_id,
            state: described.group_state,
            protocol_type: "consumer".to_owned(),
            protocol: described.assignor_name,
            kind: GroupKind::Consumer,
            coordinator,
            members,
            epoch: Some(described.group_epoch),
            last_rebalance: None,
        }))
    }

    /// Describes a group from the listing of a coordinator that lacks DescribeGroups. Returns
    /// `None` if that fails too.
    async fn describe_without_members(&self, group: &str) -> Option<GroupInfo> {
        let coordinator = self.client.coordinator(group).await.ok()?;
        let response = self
            .client
            .request(Recipient::Broker(coordinator), &ListGroupsRequest::default())
            .send()
            .await;
        let response = response.ok().filter(|response| response.error_code == 0)?;

        let (state, protocol_type, kind) =
            match response.groups.into_iter().find(|listed| listed.group_id == group) {
                None => ("Dead", String::new(), GroupKind::Classic),
                Some(listed) => {
                    let state = if listed.group_state == "Empty" { "Empty" } else { UNKNOWN_STATE };
                    (state, listed.protocol_type, GroupKind::from_wire(&listed.group_type))
                }
            };
        let group = group.to_owned();
        let state = state.to_owned();
        Some(GroupInfo {
            group,
            state,
            protocol_type,
            protocol: String::new(),
            kind,
            coordinator,
            members: Vec::new(),
            epoch: None,
            last_rebalance: None,
        })
    }

    /// Describes a group of an unsupported type from its coordinator's listing. Returns `None` if
    /// it is not listed.
    async fn describe_other_group(&self, group: &str, coordinator: BrokerId) -> Option<GroupInfo> {
        let listed = self
            .client
            .request(Recipient::Broker(coordinator), &ListGroupsRequest::default())
            .send()
            .await
            .ok()?;
        let listed = listed.groups.into_iter().find(|listed| listed.group_id == group)?;
        // A listed group of a supported type was created after it was described.
        let kind =
            Some(GroupKind::from_wire(&listed.group_type)).filter(|kind| !kind.is_describable())?;
        Some(GroupInfo {
            group: listed.group_id,
            state: listed.group_state,
            protocol_type: listed.protocol_type,
            protocol: String::new(),
            kind,
            coordinator,
            members: Vec::new(),
            epoch: None,
            last_rebalance: None,
        })
    }

    /// Returns a group's committed offsets for `partitions`, or for all partitions if it is `None`.
    /// Partitions without one are omitted.
    pub async fn group_offsets(
        &self,
        group: &str,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
        self.client.fetch_offsets(group, partitions, false).await
    }

    /// Sets the committed offsets of a group, which must have no active members. `retention`
    /// overrides `offsets.retention.minutes`.
    pub async fn commit_group_offsets(
        &self,
        group: &str,
        offsets: &[(TopicPartition, CommittedOffset)],
        retention: Option<Duration>,
    ) -> Result<ItemResults<TopicPartition, ()>, ClientError> {
        self.commit_offsets(group, &Membership::default(), offsets, &TopicIds::new(), retention)
            .await
    }

    /// Like [`Admin::commit_group_offsets`], but leaves out `retention` if the broker offers only
    /// versions that cannot carry it. Also returns whether it was left out.
    #[cfg(feature = "console")]
    pub(crate) async fn commit_group_offsets_preferring(
        &self,
        group: &str,
        offsets: &[(TopicPartition, CommittedOffset)],
        retention: Option<Duration>,
    ) -> Result<(ItemResults<TopicPartition, ()>, bool), ClientError> {
        match self.commit_group_offsets(group, offsets, retention).await {
            Err(ClientError::Unsupported { .. }) if retention.is_some() => {
                Ok((self.commit_group_offsets(group, offsets, None).await?, true))
            }
            result => Ok((result?, false)),
        }
    }

    /// Like [`Admin::commit_group_offsets`], for offsets that belong to the topics `ids`. Brokers
    /// with OffsetCommit v10 reject those of a topic that was recreated.
    #[cfg(feature = "console")]
    pub(crate) async fn commit_group_offsets_by_id(
        &self,
        group: &str,
        offsets: &[(TopicPartition, CommittedOffset)],
        ids: &TopicIds,
    ) -> Result<ItemResults<TopicPartition, ()>, ClientError> {
        self.commit_offsets(group, &Membership::default(), offsets, ids, None).await
    }

    /// Deletes groups that have no members.
    pub async fn delete_groups(
        &self,
        groups: &[String],
    ) -> Result<ItemResults<String, ()>, ClientError> {
        let delete = async |group: &String| {
            let request = DeleteGroupsRequest { groups_names: vec![group.clone()] };
            let code = |r: &crate::protocol::api::k42_delete_groups::DeleteGroupsResponse| {
                r.results.first().map_or(ErrorCode::UnknownServerError.code(), |g| g.error_code)
            };
            let key = CoordinatorKey::group(group);
            let precondition =
                NoNewerCommit { admin: self, group, change: OffsetsChange::DeleteAll };
            let Outcome { result, in_doubt } = self
                .client
                .request(Recipient::Coordinator(&key), &request)
                .retry(code)
                .retry_if(&precondition)
                .effect(Effect::Write)
                .send_tracked()
                .await;
            let check = |response| ClientError::check(|| subject(group), code(&response), None);
            let deleted = result.and_then(|response| {
                accept_repeat(check(response), in_doubt, ErrorCode::GroupIdNotFound)
            });
            (group.clone(), deleted)
        };
        Ok(concurrently(groups.iter().map(delete)).await)
    }

    /// Deletes a group's committed offsets. The group must not be subscribed to the partitions'
    /// topics.
    pub async fn delete_group_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Result<ItemResults<TopicPartition, ()>, ClientError> {
        let topic = |(name, indexes): (String, Vec<i32>)| ForgetTopic {
            name,
            partitions: indexes
                .into_iter()
                .map(|partition_index| ForgetPartition { partition_index })
                .collect(),
        };
        let request = OffsetDeleteRequest {
            group_id: group.to_owned(),
            topics: indexes_by_topic(partitions).map(topic).collect(),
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
        ClientError::check(|| subject(group), response.error_code, None)?;

        let mut results = BTreeMap::new();
        for topic in &response.topics {
            for partition in &topic.partitions {
                let Some(tp) = parse_partition(&topic.name, partition.partition_index) else {
                    continue;
                };
                results.insert(tp, partition.error_code);
            }
        }
        let checked = |tp: &TopicPartition| {
            ClientError::check_item(
                || format!("{key}, {tp}"),
                results.get(tp).map(|code| (*code, None)),
            )
        };
        Ok(partitions.iter().map(|tp| (tp.clone(), checked(tp))).collect())
    }

    /// Removes members from a group, which reassigns their partitions. The members can rejoin.
    pub async fn remove_members(
        &self,
        group: &str,
        members: &[GroupMember],
        reason: &str,
    ) -> Result<ItemResults<String, ()>, ClientError> {
        let key = CoordinatorKey::group(group);
        let mut results = Vec::new();
        for member in members {
            let Outcome { result, in_doubt } = match member.tasks {
                Some(_) => self.remove_streams_member(group, member).await,
                None => self.remove_consumer(group, member, reason).await,
            };
            let removed = result.and_then(|code| {
                let checked =
                    ClientError::check(|| format!("{key}, member '{}'", member.id), code, None);
                accept_repeat(checked, in_doubt, ErrorCode::UnknownMemberId)
            });
            results.push((member.id.clone(), removed));
        }
        Ok(results)
    }

    /// Sends LeaveGroup for `member`, and returns the error code.
    async fn remove_consumer(
        &self,
        group: &str,
        member: &GroupMember,
        reason: &str,
    ) -> Outcome<i16> {
        let leaving = RequestMember {
            member_id: member.id.clone(),
            group_instance_id: member.instance_id.clone(),
            reason: Some(reason.to_owned()),
        };
        let request = LeaveGroupRequest {
            group_id: group.to_owned(),
            member_id: member.id.clone(),
            members: vec![leaving],
        };
        let code = |r: &LeaveGroupResponse| match r.members.first() {
            Some(member) if r.error_code == 0 => member.error_code,
            Some(_) | None => r.error_code,
        };
        let key = CoordinatorKey::group(group);
        let Outcome { result, in_doubt } = self
            .client
            .request(Recipient::Coordinator(&key), &request)
            .retry(code)
            .effect(Effect::Write)
            .send_tracked()
            .await;
        Outcome { result: result.map(|response| code(&response)), in_doubt }
    }
}

/// Returns whether the description of one type of group has failed because the group has another
/// type, or because the broker has disabled this one.
pub(super) fn is_other_type(code: i16) -> bool {
    matches!(ErrorCode::from(code), ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion)
}

pub(super) fn subject(group: &str) -> String {
    format!("group '{group}'")
}

/// Groups offsets by topic. A topic that is not in `ids` gets the zero id.
fn commit_topics(
    offsets: &[(TopicPartition, CommittedOffset)],
    ids: &TopicIds,
) -> Vec<CommitTopic> {
    let mut topics: BTreeMap<(&str, TopicId), Vec<CommitPartition>> = BTreeMap::new();
    for (tp, committed) in offsets {
        let topic_id = ids.get(tp).copied().unwrap_or(TopicId::ZERO);
        let partition = commit_partition(tp.partition.get(), committed.clone());
        topics.entry((tp.topic.as_str(), topic_id)).or_default().push(partition);
    }
    topics
        .into_iter()
        .map(|((name, topic_id), partitions)| CommitTopic {
            name: name.to_owned(),
            topic_id,
            partitions,
        })
        .collect()
}

fn commit_partition(partition_index: i32, committed: CommittedOffset) -> CommitPartition {
    CommitPartition {
        partition_index,
        committed_offset: committed.offset.get(),
        committed_leader_epoch: committed.epoch.map_or(-1, LeaderEpoch::get),
        committed_metadata: Some(committed.metadata),
    }
}

/// Returns the first coordinator error of any partition, or 0. OffsetCommit has no top-level error.
fn commit_coordinator_error(response: &OffsetCommitResponse) -> i16 {
    response
        .topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .map(|partition| partition.error_code)
        .find(|code| is_coordinator_error(ErrorCode::from(*code)))
        .unwrap_or(0)
}

/// Returns the result of each of `offsets`, in their order.
fn commit_results(
    key: &CoordinatorKey,
    response: &OffsetCommitResponse,
    offsets: &[(TopicPartition, CommittedOffset)],
    ids: &TopicIds,
) -> ItemResults<TopicPartition, ()> {
    let mut codes = BTreeMap::new();
    for topic in &response.topics {
        for partition in &topic.partitions {
            codes.insert(
                (topic.name.as_str(), topic.topic_id, partition.partition_index),
                partition.error_code,
            );
        }
    }

    let mut results = Vec::with_capacity(offsets.len());
    for (tp, _) in offsets {
        // The response has either the topic's name or its id, depending on the version.
        let index = tp.partition.get();
        let by_name = (tp.topic.as_str(), TopicId::ZERO, index);
        let by_id = ("", ids.get(tp).copied().unwrap_or(TopicId::ZERO), index);
        let code = codes.get(&by_name).or_else(|| codes.get(&by_id));
        let result =
            ClientError::check_item(|| format!("{key}, {tp}"), code.map(|code| (*code, None)));
        results.push((tp.clone(), result));
    }
    results
}

/// Converts a member of a KIP-848 group.
fn consumer_group_member(member: ConsumerGroupMember) -> GroupMember {
    GroupMember {
        id: member.member_id,
        instance_id: member.instance_id,
        client_id: member.client_id,
        host: member.client_host,
        topics: member.subscribed_topic_names,
        pattern: member.subscribed_topic_regex.filter(|pattern| !pattern.is_empty()),
        assigned: assigned_partitions(member.assignment.topic_partitions),
        target: Some(assigned_partitions(member.target_assignment.topic_partitions)),
        tasks: None,
    }
}

/// Flattens an assignment, and skips invalid names and indexes.
fn assigned_partitions(topics: Vec<ResponseTopicPartition>) -> Vec<TopicPartition> {
    let mut partitions = Vec::new();
    for topic in topics {
        for index in topic.partitions {
            if let Some(tp) = parse_partition(&topic.topic_name, index) {
                partitions.push(tp);
            }
        }
    }
    partitions
}

/// A group that only stores offsets has no protocol type.
fn is_of_consumers(protocol_type: &str) -> bool {
    matches!(protocol_type, "consumer" | "")
}

fn last_rebalance(described: &ResponseGroup) -> Option<(WallMs, String)> {
    let at = WallMs(described.rebalanced_at_ms);
    (!described.rebalance_reason.is_empty()).then(|| (at, described.rebalance_reason.clone()))
}

fn group_info(described: ResponseGroup, coordinator: BrokerId) -> GroupInfo {
    let last_rebalance = last_rebalance(&described);
    let consumers = is_of_consumers(&described.protocol_type);
    let member = |m: crate::protocol::api::k15_describe_groups::ResponseMember| {
        // Other protocol types have their own formats for these bytes.
        let subscribed =
            if consumers { Subscription::decode(m.member_metadata).ok() } else { None };
        let assigned = if consumers { decode_assignment(m.member_assignment).ok() } else { None };
        GroupMember {
            id: m.member_id,
            instance_id: m.group_instance_id,
            client_id: m.client_id,
            host: m.client_host,
            topics: subscribed.map(|subscribed| subscribed.topics).unwrap_or_default(),
            pattern: None,
            assigned: assigned.unwrap_or_default().into_iter().collect(),
            target: None,
            tasks: None,
        }
    };
    let mut members: Vec<GroupMember> = described.members.into_iter().map(member).collect();
    members.sort_by(|a, b| a.id.cmp(&b.id));
    GroupInfo {
        epoch: Some(described.generation).filter(|generation| *generation > 0),
        last_rebalance,
        group: described.group_id,
        state: described.group_state,
        protocol_type: described.protocol_type,
        protocol: described.protocol_data,
        kind: GroupKind::Classic,
        coordinator,
        members,
    }
}

fn committed(
    group: &str,
    response: OffsetFetchResponse,
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
    let mut all: Vec<(String, i32, i64, i32, Option<String>, i16)> = Vec::new();
    for topic in response.topics {
        let rows = topic.partitions.into_iter();
        all.extend(rows.map(|p| {
            (
                topic.name.clone(),
                p.partition_index,
                p.committed_offset,
                p.committed_leader_epoch,
                p.metadata,
                p.error_code,
            )
        }));
    }
    for topic in response.groups.into_iter().flat_map(|group| group.topics) {
        let rows = topic.partitions.into_iter();
        all.extend(rows.map(|p| {
            (
                topic.name.clone(),
                p.partition_index,
                p.committed_offset,
                p.committed_leader_epoch,
                p.metadata,
                p.error_code,
            )
        }));
    }

    let mut offsets = BTreeMap::new();
    for (topic, partition, offset, epoch, metadata, code) in all {
        let Ok(name) = TopicName::new(&topic) else { continue };
        // A deleted topic has no offset, and must not fail the other topics.
        if ErrorCode::from(code) == ErrorCode::UnknownTopicOrPartition {
            continue;
        }
        ClientError::check(|| format!("{}, {name}-{partition}", subject(group)), code, None)?;
        let (Some(tp), Some(offset)) = (parse_partition(&topic, partition), Offset::new(offset))
        else {
            continue;
        };
        let epoch = LeaderEpoch::new(epoch);
        offsets
            .insert(tp, CommittedOffset { offset, epoch, metadata: metadata.unwrap_or_default() });
    }
    Ok(offsets)
}
