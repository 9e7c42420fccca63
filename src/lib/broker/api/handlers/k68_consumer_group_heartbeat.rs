//! Key 68, ConsumerGroupHeartbeat: a member joins, stays in or leaves a consumer group (KIP-848).

use std::collections::BTreeSet;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::group::{
    ConsumerHeartbeat, ConsumerHeartbeatReply, Event, HeartbeatKind, InstanceId, MemberId, Reply,
    TopicIdPartition,
};
use crate::broker::to_wire;
use crate::protocol::api::k68_consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, RequestTopicPartition,
    ResponseAssignment, ResponseTopicPartition,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::PartitionIndex;

use super::groups::{NOT_SERVED, member, random_uuid, submit};

/// First version in which members generate their own ids.
const OWN_IDS_FROM: i16 = 1;

/// Processes the heartbeat, and returns the member's epoch and any new assignment.
pub async fn handle(
    cx: &Context,
    version: i16,
    request: ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatResponse {
    if !cx.node.settings().group_consumer.served {
        let error_message = Some(NOT_SERVED.to_owned());
        return ConsumerGroupHeartbeatResponse {
            error_code: ErrorCode::UnsupportedVersion.code(),
            error_message,
            ..Default::default()
        };
    }

    if let Err(code) = authorize(cx, &request) {
        return ConsumerGroupHeartbeatResponse {
            error_code: code.code(),
            ..ConsumerGroupHeartbeatResponse::default()
        };
    }

    let group = request.group_id.clone();
    let epoch = request.member_epoch;
    let member_id = request.member_id.clone();
    let beat = Box::new(heartbeat(cx, version, request));
    let (error, message) =
        match submit!(cx, &group, ConsumerHeartbeat, |ticket| Event::ConsumerHeartbeat(
            ticket, beat
        )) {
            Ok(Ok(reply)) => {
                if reply.assignment.is_some() {
                    cx.record_assignment(&group, &reply.member.to_string());
                } else {
                    cx.record_heartbeat(&group, &member_id);
                }
                return response(reply, epoch);
            }
            Ok(Err(error)) => {
                let code = super::heartbeat_error(&cx.node, epoch, to_wire::group(error));
                super::restored::record_removed_member(cx, &group, &member_id, code);
                (code, error.to_string())
            }
            Err(unavailable) => (to_wire::unavailable(unavailable), unavailable.to_string()),
        };

    ConsumerGroupHeartbeatResponse {
        error_code: error.code(),
        error_message: Some(message),
        ..ConsumerGroupHeartbeatResponse::default()
    }
}

fn authorize(cx: &Context, request: &ConsumerGroupHeartbeatRequest) -> Result<(), ErrorCode> {
    cx.may(AclOperation::Read, AclResource::Group(&request.group_id))?;
    for topic in request.subscribed_topic_names.iter().flatten() {
        cx.may(AclOperation::Describe, AclResource::Topic(topic))?;
    }
    Ok(())
}

fn heartbeat(
    cx: &Context,
    version: i16,
    request: ConsumerGroupHeartbeatRequest,
) -> ConsumerHeartbeat {
    let purpose = HeartbeatKind::of(request.member_epoch);
    let needs_id = version < OWN_IDS_FROM && purpose == Some(HeartbeatKind::Join);
    let topics = request.subscribed_topic_names.map(|mut topics| {
        topics.sort();
        topics.dedup();
        topics
    });
    ConsumerHeartbeat {
        group: request.group_id.into(),
        member: member(&request.member_id)
            .or_else(|| needs_id.then(|| MemberId::new(&random_uuid()))),
        purpose,
        instance: request.instance_id.as_deref().map(InstanceId::new),
        rack: request.rack_id.map(Into::into),
        client_id: cx.client_id.clone(),
        client_host: cx.client_host.clone(),
        user: cx.user.clone(),
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|ms| *ms >= 0),
        topics,
        pattern: request.subscribed_topic_regex,
        assignor: request.server_assignor,
        holds: request.topic_partitions.map(slots),
    }
}

fn slots(topics: Vec<RequestTopicPartition>) -> BTreeSet<TopicIdPartition> {
    let of_topic = |topic: RequestTopicPartition| {
        topic
            .partitions
            .into_iter()
            .filter_map(PartitionIndex::new)
            .map(move |partition| (topic.topic_id, partition))
    };
    topics.into_iter().flat_map(of_topic).collect()
}

fn response(reply: ConsumerHeartbeatReply, request_epoch: i32) -> ConsumerGroupHeartbeatResponse {
    let assignment = reply.assignment.map(|topics| {
        let topics = topics
            .into_iter()
            .map(|(topic_id, partitions)| ResponseTopicPartition { topic_id, partitions });
        ResponseAssignment { topic_partitions: topics.collect() }
    });
    ConsumerGroupHeartbeatResponse {
        member_id: Some(reply.member.to_string()),
        // A leaving member gets back the epoch that it sent.
        member_epoch: reply.epoch.map_or(request_epoch, |epoch| epoch.get()),
        heartbeat_interval_ms: i32::try_from(reply.interval_ms).unwrap_or(i32::MAX),
        assignment,
        ..ConsumerGroupHeartbeatResponse::default()
    }
}
