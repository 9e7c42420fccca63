//! Key 88, StreamsGroupHeartbeat (KIP-1071): versions 0-1, flexible.

use crate::protocol::codec::message;

message! {
    /// The StreamsGroupHeartbeat request. A null field has not changed since the last heartbeat.
    StreamsGroupHeartbeatRequest {
        group_id: String => 0..,
        member_id: String => 0..,
        member_epoch: i32 => 0..,
        endpoint_information_epoch: i32 => 0..,
        instance_id: Option<String> => 0..; null 0..,
        rack_id: Option<String> => 0..; null 0..,
        rebalance_timeout_ms: i32 => 0..; default -1,
        topology: Option<RequestTopology> => 0..; null 0..,
        active_tasks: Option<Vec<TaskIds>> => 0..; null 0..,
        standby_tasks: Option<Vec<TaskIds>> => 0..; null 0..,
        warmup_tasks: Option<Vec<TaskIds>> => 0..; null 0..,
        process_id: Option<String> => 0..; null 0..,
        user_endpoint: Option<Endpoint> => 0..; null 0..,
        client_tags: Option<Vec<KeyValue>> => 0..; null 0..,
        task_offsets: Option<Vec<TaskOffset>> => 0..; null 0..,
        task_end_offsets: Option<Vec<TaskOffset>> => 0..; null 0..,
        shutdown_application: bool => 0..,
    }
    /// The topology of an application, which a member sends when it joins.
    RequestTopology {
        epoch: i32 => 0..,
        subtopologies: Vec<RequestSubtopology> => 0..,
    }
    /// A part of a topology, which runs as one task per input partition.
    RequestSubtopology {
        subtopology_id: String => 0..,
        source_topics: Vec<String> => 0..,
        source_topic_regex: Vec<String> => 0..,
        state_changelog_topics: Vec<TopicInfo> => 0..,
        repartition_sink_topics: Vec<String> => 0..,
        repartition_source_topics: Vec<TopicInfo> => 0..,
        copartition_groups: Vec<RequestCopartitionGroup> => 0..,
    }
    /// Topics that must have equally many partitions, as indexes into the subtopology's lists.
    RequestCopartitionGroup {
        source_topics: Vec<i16> => 0..,
        source_topic_regex: Vec<i16> => 0..,
        repartition_source_topics: Vec<i16> => 0..,
    }
    /// The StreamsGroupHeartbeat response. A null field has not changed since the last response.
    StreamsGroupHeartbeatResponse {
        throttle_time_ms: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        member_id: String => 0..,
        member_epoch: i32 => 0..,
        heartbeat_interval_ms: i32 => 0..,
        acceptable_recovery_lag_legacy: i32 => 0..=0,
        task_offset_interval_ms: i32 => 0..,
        acceptable_recovery_lag: i64 => 1..; default -1,
        status: Option<Vec<ResponseStatus>> => 0..; null 0..; default Some(Vec::new()),
        active_tasks: Option<Vec<TaskIds>> => 0..; null 0..,
        standby_tasks: Option<Vec<TaskIds>> => 0..; null 0..,
        warmup_tasks: Option<Vec<TaskIds>> => 0..; null 0..,
        topology_description_required: bool => 1..,
        endpoint_information_epoch: i32 => 0..,
        partitions_by_user_endpoint: Option<Vec<ResponseEndpointPartitions>> => 0..; null 0..,
    }
    /// A reason why a member has no tasks yet, or must stop.
    ResponseStatus {
        status_code: i8 => 0..,
        status_detail: String => 0..,
    }
    /// The input partitions of one member's tasks, for interactive queries.
    ResponseEndpointPartitions {
        user_endpoint: Endpoint => 0..,
        active_partitions: Vec<ResponseTopicPartitions> => 0..,
        standby_partitions: Vec<ResponseTopicPartitions> => 0..,
    }
    /// Partitions of one topic.
    ResponseTopicPartitions {
        topic: String => 0..,
        partitions: Vec<i32> => 0..,
    }
    /// A repartition or changelog topic. A count of 0 leaves the choice to the broker.
    TopicInfo {
        name: String => 0..,
        partitions: i32 => 0..,
        replication_factor: i16 => 0..,
        topic_configs: Vec<KeyValue> => 0..,
    }
    /// A topic config or a client tag.
    KeyValue {
        key: String => 0..,
        value: String => 0..,
    }
    /// The `application.server` of a member.
    Endpoint {
        host: String => 0..,
        port: u16 => 0..,
    }
    /// The sum of the changelog offsets of one task.
    TaskOffset {
        subtopology_id: String => 0..,
        partition: i32 => 0..,
        offset: i64 => 0..,
    }
    /// Tasks of one subtopology.
    TaskIds {
        subtopology_id: String => 0..,
        partitions: Vec<i32> => 0..,
    }
}
