//! The heartbeats and standby tasks of a simulated member of the streams group. The topology has
//! one stateful subtopology, so a task is a partition of the shared topic.

use std::collections::BTreeSet;

use super::groups::{CHANGELOG_TOPIC, CONSUMER_GROUP, SHARED_TOPIC};
use crate::broker::coordinator::group::{MemberId, StreamsHeartbeat};
use crate::protocol::api::k88_streams_group_heartbeat::{
    RequestSubtopology, RequestTopology, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse, TaskIds, TopicInfo,
};

const SUBTOPOLOGY: &str = "0";

/// The active and the standby tasks of a member.
type Tasks = (BTreeSet<i32>, BTreeSet<i32>);

/// The state that a member has only in a streams group.
pub struct StreamsThread {
    pub process: i32,
    pub standbys: BTreeSet<i32>,
    /// The tasks at the last heartbeat.
    last_sent: Option<Tasks>,
    /// Whether that heartbeat succeeded. Like the Java client, it then omits unchanged tasks.
    is_acknowledged: bool,
}

impl StreamsThread {
    pub fn new(process: i32) -> StreamsThread {
        StreamsThread {
            process,
            standbys: BTreeSet::new(),
            last_sent: None,
            is_acknowledged: false,
        }
    }

    pub fn heartbeat(
        &mut self,
        member: &MemberId,
        epoch: i32,
        active: BTreeSet<i32>,
    ) -> StreamsHeartbeat {
        let mut request = StreamsGroupHeartbeatRequest {
            group_id: CONSUMER_GROUP.to_owned(),
            member_id: member.to_string(),
            member_epoch: epoch,
            ..StreamsGroupHeartbeatRequest::default()
        };
        if epoch == 0 {
            request.rebalance_timeout_ms = 2_000;
            request.process_id = Some(self.process.to_string());
            request.topology = Some(topology());
        }
        let tasks = (active, self.standbys.clone());
        if !self.is_acknowledged || self.last_sent.as_ref() != Some(&tasks) {
            request.active_tasks = Some(to_list(&tasks.0));
            request.standby_tasks = Some(to_list(&tasks.1));
            request.warmup_tasks = Some(Vec::new());
        }
        self.last_sent = Some(tasks);
        self.is_acknowledged = false;
        StreamsHeartbeat { request, client_id: "s".into(), client_host: "/there".into() }
    }

    /// Takes the standby tasks of a response, and returns its active tasks if it has an assignment.
    pub fn receive(&mut self, response: &StreamsGroupHeartbeatResponse) -> Option<BTreeSet<i32>> {
        self.is_acknowledged = true;
        self.standbys = from_list(response.standby_tasks.as_deref()?);
        response.active_tasks.as_deref().map(from_list)
    }
}

fn topology() -> RequestTopology {
    let changelog = TopicInfo { name: CHANGELOG_TOPIC.to_owned(), ..TopicInfo::default() };
    let subtopology = RequestSubtopology {
        subtopology_id: SUBTOPOLOGY.to_owned(),
        source_topics: vec![SHARED_TOPIC.to_owned()],
        state_changelog_topics: vec![changelog],
        ..RequestSubtopology::default()
    };
    RequestTopology { epoch: 0, subtopologies: vec![subtopology] }
}

fn to_list(partitions: &BTreeSet<i32>) -> Vec<TaskIds> {
    if partitions.is_empty() {
        return Vec::new();
    }
    let partitions = partitions.iter().copied().collect();
    vec![TaskIds { subtopology_id: SUBTOPOLOGY.to_owned(), partitions }]
}

fn from_list(list: &[TaskIds]) -> BTreeSet<i32> {
    list.iter().flat_map(|ids| &ids.partitions).copied().collect()
}
