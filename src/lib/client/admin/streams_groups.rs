//! Admin calls for streams groups (KIP-1071), whose members own tasks instead of partitions.

use std::collections::BTreeSet;

use super::groups::{is_other_type, subject};
use super::{
    Admin, ClientError, GroupInfo, GroupKind, GroupMember, MemberTasks, TaskId, parse_partition,
};
use crate::client::{CoordinatorKey, Effect, Outcome, Recipient, Topics};
use crate::protocol::api::k88_streams_group_heartbeat::{StreamsGroupHeartbeatRequest, TaskIds};
use crate::protocol::api::k89_streams_group_describe::{
    ResponseGroup, ResponseMember, ResponseSubtopology, StreamsGroupDescribeRequest,
    StreamsGroupDescribeResponse,
};
use crate::types::{BrokerId, TopicName, TopicPartition};

/// The member epoch of a heartbeat that leaves the group.
const LEAVE_EPOCH: i32 = -1;

impl Admin {
    /// Returns `None` if the group is not a streams group or the broker does not support them.
    pub(super) async fn describe_streams_group(
        &self,
        group: &str,
        coordinator: BrokerId,
    ) -> Result<Option<GroupInfo>, ClientError> {
        let request = StreamsGroupDescribeRequest {
            group_ids: vec![group.to_owned()],
            ..StreamsGroupDescribeRequest::default()
        };
        let code = |r: &StreamsGroupDescribeResponse| r.groups.first().map_or(0, |g| g.error_code);
        let key = CoordinatorKey::group(group);
        let result =
            self.client.request(Recipient::Coordinator(&key), &request).retry(code).send().await;
        let response = match result {
            Err(ClientError::Unsupported { .. }) => return Ok(None),
            result => result?,
        };
        let Some(found) = response.groups.into_iter().find(|it| !is_other_type(it.error_code))
        else {
            return Ok(None);
        };
        ClientError::check(|| subject(group), found.error_code, found.error_message.clone())?;

        let mut members = streams_members(&found);
        if subtopologies(&found).iter().any(|subtopology| inputs(subtopology).count() > 1) {
            self.drop_missing_partitions(&mut members).await?;
        }
        Ok(Some(GroupInfo {
            group: found.group_id,
            state: found.group_state,
            protocol_type: "streams".to_owned(),
            protocol: found.assignor_name.unwrap_or_default(),
            kind: GroupKind::Streams,
            coordinator,
            members,
            epoch: Some(found.group_epoch),
            last_rebalance: None,
        }))
    }

    /// Sends the heartbeat with which `member` would leave. LeaveGroup does not know such members.
    pub(super) async fn remove_streams_member(
        &self,
        group: &str,
        member: &GroupMember,
    ) -> Outcome<i16> {
        let request = StreamsGroupHeartbeatRequest {
            group_id: group.to_owned(),
            member_id: member.id.clone(),
            member_epoch: LEAVE_EPOCH,
            ..StreamsGroupHeartbeatRequest::default()
        };
        let key = CoordinatorKey::group(group);
        let Outcome { result, in_doubt } = self
            .client
            .request(Recipient::Coordinator(&key), &request)
            .retry(|response| response.error_code)
            .effect(Effect::Write)
            .send_tracked()
            .await;
        Outcome { result: result.map(|response| response.error_code), in_doubt }
    }

    async fn drop_missing_partitions(
        &self,
        members: &mut [GroupMember],
    ) -> Result<(), ClientError> {
        let assigned = members.iter().flat_map(|member| &member.assigned);
        let names: BTreeSet<TopicName> = assigned.map(|tp| tp.topic.clone()).collect();
        if names.is_empty() {
            return Ok(());
        }
        let cluster = self.client.metadata(Topics::Named(&Vec::from_iter(names))).await?;
        let may_exist = |tp: &TopicPartition| {
            !cluster.topics.contains_key(&tp.topic) || cluster.partition(tp).is_some()
        };
        for member in members {
            member.assigned.retain(may_exist);
            if let Some(target) = &mut member.target {
                target.retain(may_exist);
            }
        }
        Ok(())
    }
}

/// Converts the members of a group, and sorts them by id.
///
/// A subtopology has as many tasks as its largest input has partitions. So if it merges topics of
/// different sizes, the result includes partitions that do not exist.
pub(crate) fn streams_members(group: &ResponseGroup) -> Vec<GroupMember> {
    let subtopologies = subtopologies(group);
    let mut members: Vec<_> = group.members.iter().map(|it| member(it, subtopologies)).collect();
    members.sort_by(|a, b| a.id.cmp(&b.id));
    members
}

fn member(member: &ResponseMember, subtopologies: &[ResponseSubtopology]) -> GroupMember {
    let topics: BTreeSet<&str> = subtopologies.iter().flat_map(inputs).collect();
    let endpoint = member.user_endpoint.as_ref();
    let tasks = MemberTasks {
        process_id: member.process_id.clone(),
        endpoint: endpoint.map(|endpoint| format!("{}:{}", endpoint.host, endpoint.port)),
        active: task_ids(&member.assignment.active_tasks),
        standby: task_ids(&member.assignment.standby_tasks),
        warmup: task_ids(&member.assignment.warmup_tasks),
    };
    GroupMember {
        id: member.member_id.clone(),
        instance_id: member.instance_id.clone(),
        client_id: member.client_id.clone(),
        host: member.client_host.clone(),
        topics: topics.into_iter().map(str::to_owned).collect(),
        pattern: None,
        assigned: partitions(&member.assignment.active_tasks, subtopologies),
        target: Some(partitions(&member.target_assignment.active_tasks, subtopologies)),
        tasks: Some(tasks),
    }
}

/// Sorts by subtopology, with `10` after `9`.
fn task_ids(tasks: &[TaskIds]) -> Vec<TaskId> {
    let mut ids = Vec::new();
    for TaskIds { subtopology_id, partitions } in tasks {
        for partition in partitions {
            ids.push(TaskId { subtopology: subtopology_id.clone(), partition: *partition });
        }
    }
    ids.sort_by(|a, b| (a.subtopology.len(), a).cmp(&(b.subtopology.len(), b)));
    ids
}

/// Returns the input partitions of tasks.
fn partitions(tasks: &[TaskIds], subtopologies: &[ResponseSubtopology]) -> Vec<TopicPartition> {
    let mut found = BTreeSet::new();
    for TaskIds { subtopology_id, partitions } in tasks {
        let subtopology = subtopologies.iter().find(|it| it.subtopology_id == *subtopology_id);
        for topic in subtopology.into_iter().flat_map(inputs) {
            found.extend(partitions.iter().filter_map(|index| parse_partition(topic, *index)));
        }
    }
    found.into_iter().collect()
}

fn subtopologies(group: &ResponseGroup) -> &[ResponseSubtopology] {
    let known = group.topology.as_ref().and_then(|topology| topology.subtopologies.as_deref());
    known.unwrap_or_default()
}

/// Returns the topics whose offsets the group commits. It reads changelogs without the group.
fn inputs(subtopology: &ResponseSubtopology) -> impl Iterator<Item = &str> {
    let repartitioned = subtopology.repartition_source_topics.iter().map(|topic| &topic.name);
    subtopology.source_topics.iter().chain(repartitioned).map(String::as_str)
}
