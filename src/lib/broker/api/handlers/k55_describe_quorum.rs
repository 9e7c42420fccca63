//! Key 55, DescribeQuorum: the members of the metadata quorum and their progress, which only its
//! leader knows.

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::quorum::Status;
use crate::protocol::api::k55_describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumResponse, ResponseCurrentVoter, ResponseListener,
    ResponseNode, ResponseObserver, ResponsePartition, ResponseTopic,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::{BrokerId, Clock as _};

use super::NOT_AUTHORIZED;

/// Describes partition 0 of `__cluster_metadata`, the only quorum.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: DescribeQuorumRequest,
) -> DescribeQuorumResponse {
    // A denial is not logged. klog's CLI sends this to find a node that can reach the controller,
    // and works without the result.
    if !cx.is_authorized(AclOperation::Describe, AclResource::Cluster) {
        let code = ErrorCode::ClusterAuthorizationFailed;
        let error_message = Some(NOT_AUTHORIZED.to_owned());
        return DescribeQuorumResponse {
            error_code: code.code(),
            error_message,
            ..DescribeQuorumResponse::default()
        };
    }

    let status = cx.node.quorum.status().await.ok().filter(|status| status.is_active_leader);
    let topics = request.topics.into_iter().map(|topic| {
        let is_metadata = topic.topic_name == "__cluster_metadata";
        let partitions = topic.partitions.into_iter().map(|partition| {
            match (partition.partition_index, &status) {
                (0, Some(status)) if is_metadata => quorum(cx, status),
                (0, None) if is_metadata => {
                    failed(0, ErrorCode::NotLeaderOrFollower, "This node is not the quorum leader.")
                }
                (index, _) => {
                    failed(index, ErrorCode::UnknownTopicOrPartition, "There is no such quorum.")
                }
            }
        });
        ResponseTopic { partitions: partitions.collect(), topic_name: topic.topic_name }
    });
    let topics = topics.collect();
    let image = cx.node.image();
    let members = status.iter().flat_map(|status| status.voters.union(&status.learners));
    let nodes = members.filter_map(|id| {
        let (host, port) = cx.address_of(*id, &image)?;
        Some(ResponseNode {
            node_id: id.get(),
            listeners: vec![ResponseListener { name: cx.listener.name.clone(), host, port }],
        })
    });
    DescribeQuorumResponse {
        error_message: Some(String::new()),
        topics,
        nodes: nodes.collect(),
        ..DescribeQuorumResponse::default()
    }
}

fn failed(partition_index: i32, code: ErrorCode, text: &str) -> ResponsePartition {
    ResponsePartition {
        partition_index,
        error_code: code.code(),
        error_message: Some(text.to_owned()),
        ..ResponsePartition::default()
    }
}

/// Offsets count metadata log entries. As in any Kafka log, an end offset is one past the last
/// entry.
fn quorum(cx: &Context, status: &Status) -> ResponsePartition {
    let now = cx.node.clock.wall().0;
    let end = |index: u64| i64::try_from(index).unwrap_or(i64::MAX).saturating_add(1);
    let replica = |id: &BrokerId| {
        let progress = status.progress.get(id);
        let is_leader = status.leader == Some(*id);
        let matched = progress.map_or(0, |progress| progress.matched);
        let matched = if is_leader { status.last_index } else { matched };
        let is_active = is_leader || progress.is_some_and(|progress| progress.active);
        ResponseCurrentVoter {
            replica_id: id.get(),
            log_end_offset: end(matched),
            last_fetch_timestamp: if is_active { now } else { -1 },
            last_caught_up_timestamp: if is_active && matched == status.last_index {
                now
            } else {
                -1
            },
            ..ResponseCurrentVoter::default()
        }
    };
    ResponsePartition {
        error_message: Some(String::new()),
        leader_id: status.leader.map_or(-1, BrokerId::get),
        leader_epoch: i32::try_from(status.term).unwrap_or(i32::MAX),
        high_watermark: end(status.commit_index),
        current_voters: status.voters.iter().map(replica).collect(),
        observers: status.learners.iter().map(replica).map(observer).collect(),
        ..ResponsePartition::default()
    }
}

fn observer(replica: ResponseCurrentVoter) -> ResponseObserver {
    ResponseObserver {
        replica_id: replica.replica_id,
        log_end_offset: replica.log_end_offset,
        last_fetch_timestamp: replica.last_fetch_timestamp,
        last_caught_up_timestamp: replica.last_caught_up_timestamp,
        ..ResponseObserver::default()
    }
}
