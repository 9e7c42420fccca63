//! Key 77, ShareGroupDescribe (KIP-932): version 1, flexible.

use crate::protocol::codec::message;
use crate::types::Uuid;

message! {
    /// The ShareGroupDescribe request.
    ShareGroupDescribeRequest {
        group_ids: Vec<String> => 0..,
        include_authorized_operations: bool => 0..,
    }
    /// The ShareGroupDescribe response.
    ShareGroupDescribeResponse {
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
        assignor_name: String => 0..,
        members: Vec<ResponseMember> => 0..,
        authorized_operations: i32 => 0..; default i32::MIN,
    }
    /// One member of a group.
    ResponseMember {
        member_id: String => 0..,
        rack_id: Option<String> => 0..; null 0..,
        member_epoch: i32 => 0..,
        client_id: String => 0..,
        client_host: String => 0..,
        subscribed_topic_names: Vec<String> => 0..,
        assignment: ResponseAssignment => 0..,
    }
    /// The partitions that a member may fetch from.
    ResponseAssignment {
        topic_partitions: Vec<ResponseTopicPartition> => 0..,
    }
    /// The assigned partitions of one topic.
    ResponseTopicPartition {
        topic_id: Uuid => 0..,
        topic_name: String => 0..,
        partitions: Vec<i32> => 0..,
    }
}
