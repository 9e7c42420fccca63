//! The StreamsGroupHeartbeat request and its response, and the checks that need no group state.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::super::heartbeat::{HeartbeatKind, InvalidHeartbeat};
use super::super::ids::InstanceId;
use super::record::StreamsMemberRecord;
use super::task::{Role, Task, from_list};
use crate::protocol::api::k88_streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, TopicInfo,
};

/// The limit on a member's client tags. Each also counts two bytes for its lengths.
const TAGS_BYTES_MAX: usize = 64 << 10;

/// A StreamsGroupHeartbeat request and its sender.
#[derive(Clone, Debug)]
pub struct StreamsHeartbeat {
    /// The request. A field that is `None` is unchanged.
    pub request: StreamsGroupHeartbeatRequest,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address, with a leading slash as in Kafka.
    pub client_host: Arc<str>,
}

/// The response to a heartbeat.
#[derive(Clone, Debug, PartialEq)]
pub struct StreamsHeartbeatReply {
    /// The response.
    pub response: StreamsGroupHeartbeatResponse,
    /// The internal topics that the caller must create, with their partition counts.
    pub topics_to_create: Vec<TopicInfo>,
}

impl StreamsHeartbeat {
    /// Checks the shape of the request, and returns its kind.
    pub(super) fn check(&self) -> Result<HeartbeatKind, InvalidHeartbeat> {
        let request = &self.request;
        let mut subtopologies = request.topology.iter().flat_map(|it| &it.subtopologies);
        if subtopologies.any(|it| !it.source_topic_regex.is_empty()) {
            return Err(InvalidHeartbeat::SourceRegex);
        }
        let is_blank = |text: &str| text.trim().is_empty();
        if is_blank(&request.member_id) {
            return Err(InvalidHeartbeat::Member);
        }
        if is_blank(&request.group_id) {
            return Err(InvalidHeartbeat::Group);
        }
        if request.instance_id.as_deref().is_some_and(is_blank) {
            return Err(InvalidHeartbeat::Instance);
        }
        if request.rack_id.as_deref().is_some_and(is_blank) {
            return Err(InvalidHeartbeat::Rack);
        }
        let tags = request.client_tags.iter().flatten();
        if tags.map(|tag| tag.key.len() + tag.value.len() + 2).sum::<usize>() > TAGS_BYTES_MAX {
            return Err(InvalidHeartbeat::Tags);
        }

        let kind = HeartbeatKind::of(request.member_epoch).ok_or(InvalidHeartbeat::Epoch)?;
        let joins = kind == HeartbeatKind::Join;
        let lists = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
        if kind == HeartbeatKind::Pause && request.instance_id.is_none() {
            Err(InvalidHeartbeat::Pause)
        } else if joins && request.rebalance_timeout_ms == -1 {
            Err(InvalidHeartbeat::RebalanceTimeout)
        } else if joins && !lists.iter().all(|list| list.as_ref().is_some_and(Vec::is_empty)) {
            Err(InvalidHeartbeat::Tasks)
        } else if lists.iter().any(|list| list.is_some() != request.active_tasks.is_some()) {
            Err(InvalidHeartbeat::TaskLists)
        } else if joins != request.topology.is_some() {
            Err(InvalidHeartbeat::Topology)
        } else {
            Ok(kind)
        }
    }

    pub(super) fn instance(&self) -> Option<InstanceId> {
        self.request.instance_id.as_deref().map(InstanceId::new)
    }

    /// Returns the tasks that the member runs, if it has reported them. A warm-up task is a standby
    /// task to the client.
    pub(super) fn reported_tasks(&self) -> Option<BTreeSet<Task>> {
        let active = from_list(Role::Active, self.request.active_tasks.as_deref()?);
        let standby = from_list(Role::Standby, self.request.standby_tasks.as_deref()?);
        let warmup = from_list(Role::Standby, self.request.warmup_tasks.as_deref()?);
        Some(active.chain(standby).chain(warmup).collect())
    }

    /// Merges the request into the member's stored metadata.
    pub(super) fn merge_into(&self, known: &StreamsMemberRecord) -> StreamsMemberRecord {
        let request = &self.request;
        // A join without an endpoint removes the stored one.
        let known_endpoint = known.endpoint.as_ref().filter(|_| request.topology.is_none());
        StreamsMemberRecord {
            instance: self.instance().or_else(|| known.instance.clone()),
            rack: request.rack_id.as_ref().or(known.rack.as_ref()).cloned(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            rebalance_timeout_ms: match request.rebalance_timeout_ms {
                -1 => known.rebalance_timeout_ms,
                sent => sent,
            },
            topology_epoch: request.topology.as_ref().map_or(known.topology_epoch, |it| it.epoch),
            process: request.process_id.as_ref().unwrap_or(&known.process).clone(),
            endpoint: request.user_endpoint.as_ref().or(known_endpoint).cloned(),
            tags: request.client_tags.as_ref().unwrap_or(&known.tags).clone(),
        }
    }
}
