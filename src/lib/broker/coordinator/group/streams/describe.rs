//! Describes a streams group: to admin clients, and its endpoints to its members.

use super::super::cluster::ClusterView;
use super::super::event::GroupState;
use super::super::ids::InstanceId;
use super::task::{Role, Task, to_list};
use super::topology::{Topology, inputs};
use super::{StreamsGroup, StreamsMember};
use crate::protocol::api::k88_streams_group_heartbeat::{
    ResponseEndpointPartitions, ResponseTopicPartitions, TopicInfo,
};
use crate::protocol::api::k89_streams_group_describe::{
    ResponseAssignment, ResponseGroup, ResponseMember, ResponseSubtopology, ResponseTopology,
};

impl StreamsGroup {
    /// Describes the group for StreamsGroupDescribe.
    pub(in super::super) fn describe(&self, group: &str, state: GroupState) -> ResponseGroup {
        ResponseGroup {
            group_id: group.to_owned(),
            group_state: state.name().to_owned(),
            group_epoch: self.epoch.get(),
            assignment_epoch: self.assigned_epoch.get(),
            topology: self.protocol.topology.as_ref().map(|it| self.describe_topology(it)),
            members: self.members.values().map(describe_member).collect(),
            assignor_name: Some("sticky".to_owned()),
            ..ResponseGroup::default()
        }
    }

    /// Describes the topology. Its internal topics have their partition counts once it is ready.
    fn describe_topology(&self, topology: &Topology) -> ResponseTopology {
        let layout = &self.protocol.layout;
        let sorted = |names: &[String]| {
            let mut names = names.to_vec();
            names.sort();
            names
        };
        let internal = |topics: &[TopicInfo]| {
            let mut topics = topics.to_vec();
            topics.sort_by(|a, b| a.name.cmp(&b.name));
            for topic in &mut topics {
                if layout.problem.is_none()
                    && let Some(count) = layout.partition_counts.get(&topic.name)
                {
                    topic.partitions = *count;
                }
            }
            topics
        };
        let mut subtopologies: Vec<ResponseSubtopology> = topology
            .subtopologies()
            .iter()
            .map(|subtopology| ResponseSubtopology {
                subtopology_id: subtopology.subtopology_id.clone(),
                source_topics: sorted(&subtopology.source_topics),
                repartition_sink_topics: sorted(&subtopology.repartition_sink_topics),
                state_changelog_topics: internal(&subtopology.state_changelog_topics),
                repartition_source_topics: internal(&subtopology.repartition_source_topics),
            })
            .collect();
        subtopologies.sort_by(|a, b| a.subtopology_id.cmp(&b.subtopology_id));
        ResponseTopology { epoch: topology.stored.epoch, subtopologies: Some(subtopologies) }
    }

    /// Returns the input partitions of each member that serves interactive queries.
    pub(super) fn endpoints(&self, cluster: &ClusterView) -> Vec<ResponseEndpointPartitions> {
        let Some(topology) = &self.protocol.topology else { return Vec::new() };
        let describe = |member: &StreamsMember| {
            Some(ResponseEndpointPartitions {
                user_endpoint: member.metadata.endpoint.clone()?,
                active_partitions: input_partitions(member, Role::Active, topology, cluster),
                standby_partitions: input_partitions(member, Role::Standby, topology, cluster),
            })
        };
        self.members.values().filter_map(describe).collect()
    }
}

fn input_partitions(
    member: &StreamsMember,
    role: Role,
    topology: &Topology,
    cluster: &ClusterView,
) -> Vec<ResponseTopicPartitions> {
    let mut topics = Vec::new();
    for tasks in to_list(role, member.current.assigned.keys()) {
        for topic in topology.subtopology(&tasks.subtopology_id).into_iter().flat_map(inputs) {
            // An input can have fewer partitions than its subtopology has tasks.
            let count = cluster.topic(topic).map_or(0, |(_, count)| count);
            let partitions: Vec<i32> =
                tasks.partitions.iter().copied().filter(|index| *index < count).collect();
            if !partitions.is_empty() {
                topics.push(ResponseTopicPartitions { topic: topic.to_owned(), partitions });
            }
        }
    }
    topics
}

fn describe_member(member: &StreamsMember) -> ResponseMember {
    let metadata = &member.metadata;
    let (member_epoch, _) = member.current.stored_epochs();
    ResponseMember {
        member_id: member.id.to_string(),
        member_epoch,
        instance_id: metadata.instance.as_ref().map(InstanceId::to_string),
        rack_id: metadata.rack.clone(),
        client_id: metadata.client_id.to_string(),
        client_host: metadata.client_host.to_string(),
        topology_epoch: metadata.topology_epoch,
        process_id: metadata.process.clone(),
        user_endpoint: metadata.endpoint.clone(),
        client_tags: metadata.tags.clone(),
        task_offsets: member.transient.positions.clone(),
        task_end_offsets: member.transient.ends.clone(),
        assignment: describe_tasks(member.current.assigned.keys()),
        target_assignment: describe_tasks(member.target.iter()),
        is_classic: false,
    }
}

fn describe_tasks<'a>(tasks: impl Iterator<Item = &'a Task> + Clone) -> ResponseAssignment {
    ResponseAssignment {
        active_tasks: to_list(Role::Active, tasks.clone()),
        standby_tasks: to_list(Role::Standby, tasks),
        warmup_tasks: Vec::new(),
    }
}
