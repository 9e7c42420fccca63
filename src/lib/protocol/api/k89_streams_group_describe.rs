//! Key 89, StreamsGroupDescribe (KIP-1071): versions 0-1, flexible.

use crate::protocol::codec::message;

use super::k88_streams_group_heartbeat::{Endpoint, KeyValue, TaskIds, TaskOffset, TopicInfo};

message! {
    /// The StreamsGroupDescribe request.
    StreamsGroupDescribeRequest {
        group_ids: Vec<String> => 0..,
        include_authorized_operations: bool => 0..,
        include_topology_description: bool => 1..,
    }
    /// The StreamsGroupDescribe response.
    StreamsGroupDescribeResponse {
        throttle_time_ms: i32 => 0..,
        groups: Vec<ResponseGroup> => 0..,
    }
    /// One described group.
    ResponseGroup {
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        group_id: String => 0..,
        group_state: String => 0..,
        group_epoch: i32 => 0..,
        assignment_epoch: i32 => 0..,
        topology: Option<ResponseTopology> => 0..; null 0..,
        members: Vec<ResponseMember> => 0..,
        authorized_operations: i32 => 0..; default i32::MIN,
        topology_description: Option<ResponseDescription> => 1..; null 1..,
        topology_description_status: i8 => 1..,
        assignor_name: Option<String> => 1..; null 1..,
    }
    /// The topology of a group.
    ResponseTopology {
        epoch: i32 => 0..,
        subtopologies: Option<Vec<ResponseSubtopology>> => 0..; null 0..,
    }
    /// The topics of one subtopology.
    ResponseSubtopology {
        subtopology_id: String => 0..,
        source_topics: Vec<String> => 0..,
        repartition_sink_topics: Vec<String> => 0..,
        state_changelog_topics: Vec<TopicInfo> => 0..,
        repartition_source_topics: Vec<TopicInfo> => 0..,
    }
    /// One member of a group.
    ResponseMember {
        member_id: String => 0..,
        member_epoch: i32 => 0..,
        instance_id: Option<String> => 0..; null 0..,
        rack_id: Option<String> => 0..; null 0..,
        client_id: String => 0..,
        client_host: String => 0..,
        topology_epoch: i32 => 0..,
        process_id: String => 0..,
        user_endpoint: Option<Endpoint> => 0..; null 0..,
        client_tags: Vec<KeyValue> => 0..,
        task_offsets: Vec<TaskOffset> => 0..,
        task_end_offsets: Vec<TaskOffset> => 0..,
        assignment: ResponseAssignment => 0..,
        target_assignment: ResponseAssignment => 0..,
        is_classic: bool => 0..,
    }
    /// The tasks of a member.
    ResponseAssignment {
        active_tasks: Vec<TaskIds> => 0..,
        standby_tasks: Vec<TaskIds> => 0..,
        warmup_tasks: Vec<TaskIds> => 0..,
    }
    /// The processors of a topology, which only a broker with a plugin stores (KIP-1331).
    ResponseDescription {
        subtopologies: Vec<ResponseDescribedSubtopology> => 1..,
        global_stores: Vec<ResponseGlobalStore> => 1..,
    }
    /// The processors of one subtopology.
    ResponseDescribedSubtopology {
        subtopology_id: String => 1..,
        nodes: Vec<ResponseNode> => 1..,
    }
    /// The processors that fill a global store.
    ResponseGlobalStore {
        source: ResponseNode => 1..,
        processor: ResponseNode => 1..,
    }
    /// A source, a processor or a sink.
    ResponseNode {
        name: String => 1..,
        node_type: i8 => 1..,
        source_topics: Vec<String> => 1..,
        sink_topic: Option<String> => 1..; null 1..,
        stores: Vec<String> => 1..,
        successors: Vec<String> => 1..,
    }
}
