//! Key 88, StreamsGroupHeartbeat: a Kafka Streams thread joins, stays in or leaves its group
//! (KIP-1071). Missing repartition and changelog topics are created on its behalf.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::group::{
    Event, Groups, Reply, StreamsHeartbeat, StreamsHeartbeatReply, StreamsStatus,
};
use crate::broker::to_wire;
use crate::protocol::api::k19_create_topics::{
    CreateTopicsRequest, CreateTopicsResponse, RequestConfig, RequestTopic,
};
use crate::protocol::api::k88_streams_group_heartbeat::{
    KeyValue, RequestTopology, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
    TopicInfo,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::TopicName;

use super::groups::{STREAMS_NOT_SERVED, submit};

/// First version whose clients know the status MISSING_CLIENT_TAGS.
const CLIENT_TAGS_STATUS_FROM: i16 = 1;
/// How long a heartbeat waits for its topics. The next one tries again, so this only has to keep
/// the member's session alive while there is no controller.
const CREATE_TIMEOUT: Duration = Duration::from_secs(2);
/// How many topics an error or a status names.
const NAMED_TOPICS_MAX: usize = 3;

/// An error code and its message.
type Rejection = (ErrorCode, Option<String>);

/// Processes the heartbeat. `create_topics` sends a request to the controller as this client.
pub async fn handle<F: Future<Output = Option<CreateTopicsResponse>>>(
    cx: &Context,
    version: i16,
    request: StreamsGroupHeartbeatRequest,
    create_topics: impl FnOnce(Context, CreateTopicsRequest) -> F,
) -> StreamsGroupHeartbeatResponse {
    let StreamsHeartbeatReply { mut response, topics_to_create } =
        match heartbeat(cx, request).await {
            Ok(reply) => *reply,
            Err((code, error_message)) => {
                let error_code = code.code();
                return StreamsGroupHeartbeatResponse {
                    error_code,
                    error_message,
                    ..Default::default()
                };
            }
        };

    let statuses = response.status.get_or_insert_default();
    if version < CLIENT_TAGS_STATUS_FROM {
        statuses.retain(|it| it.status_code != StreamsStatus::MissingClientTags as i8);
    }
    let missing =
        statuses.iter_mut().find(|it| it.status_code == StreamsStatus::MissingInternalTopics as i8);
    if let Some(missing) = missing
        && let Err(why) = create_missing(cx, topics_to_create, create_topics).await
    {
        missing.status_detail = format!("{}; {why}", missing.status_detail);
    }
    response
}

async fn heartbeat(
    cx: &Context,
    request: StreamsGroupHeartbeatRequest,
) -> Result<Box<StreamsHeartbeatReply>, Rejection> {
    if !cx.node.settings().group_streams_served {
        return Err((ErrorCode::UnsupportedVersion, Some(STREAMS_NOT_SERVED.to_owned())));
    }
    let group = request.group_id.clone();
    cx.may(AclOperation::Read, AclResource::Group(&group)).map_err(|code| (code, None))?;
    if let Some(topology) = &request.topology {
        check_topics(cx, topology)?;
        check_upgraded(cx, &group).await?;
    }

    let epoch = request.member_epoch;
    let member_id = request.member_id.clone();
    let client_id = cx.client_id.clone();
    let client_host = cx.client_host.clone();
    let beat = Box::new(StreamsHeartbeat { request, client_id, client_host });
    match submit!(cx, &group, StreamsHeartbeat, |ticket| Event::StreamsHeartbeat(ticket, beat)) {
        Ok(Ok(reply)) => {
            if reply.response.active_tasks.is_some() {
                cx.record_assignment(&group, &member_id);
            } else {
                cx.record_heartbeat(&group, &member_id);
            }
            Ok(reply)
        }
        Ok(Err(error)) => {
            let code = super::heartbeat_error(&cx.node, epoch, to_wire::group(error));
            super::restored::record_removed_member(cx, &group, &member_id, code);
            Err((code, Some(error.to_string())))
        }
        Err(unavailable) => Err((to_wire::unavailable(unavailable), Some(unavailable.to_string()))),
    }
}

/// Checks that the topology's topics have valid names, and that the client may describe them.
fn check_topics(cx: &Context, topology: &RequestTopology) -> Result<(), Rejection> {
    let mut names = BTreeSet::new();
    for part in &topology.subtopologies {
        names.extend(part.source_topics.iter().chain(&part.repartition_sink_topics));
        let created = part.repartition_source_topics.iter().chain(&part.state_changelog_topics);
        names.extend(created.map(|topic| &topic.name));
    }

    let invalid = |message| Err((ErrorCode::StreamsInvalidTopology, Some(message)));
    for name in &names {
        match TopicName::new(name) {
            Ok(topic) if topic.is_internal() => {
                return invalid(format!("A topology must not use the internal topic {topic}."));
            }
            Ok(_) => (),
            Err(error) => {
                return invalid(format!("The topology has the topic '{name:.255}', but {error}."));
            }
        }
    }
    for name in names {
        cx.may(AclOperation::Describe, AclResource::Topic(name)).map_err(|code| (code, None))?;
    }
    Ok(())
}

/// Rejects a new streams group during a rolling upgrade. An older node that became its coordinator
/// could not read its records.
async fn check_upgraded(cx: &Context, group: &str) -> Result<(), Rejection> {
    let Some(older) = cx.node.peers.without_streams_groups() else { return Ok(()) };
    let exists = |groups: &Groups| groups.describe_streams(group).is_some();
    match cx.node.group_service.read_group(group, exists).await {
        Ok(true) => Ok(()),
        Ok(false) => {
            let message = format!(
                "Node {older} runs an older klog without streams groups. Upgrade all nodes, or \
                 set group.protocol=classic until then."
            );
            Err((ErrorCode::UnsupportedVersion, Some(message)))
        }
        Err(unavailable) => Err((to_wire::unavailable(unavailable), Some(unavailable.to_string()))),
    }
}

/// Creates the internal topics, or returns why it cannot. As in Kafka, a client that may not create
/// one of them creates none.
async fn create_missing<F: Future<Output = Option<CreateTopicsResponse>>>(
    cx: &Context,
    topics: Vec<TopicInfo>,
    create_topics: impl FnOnce(Context, CreateTopicsRequest) -> F,
) -> Result<(), String> {
    if !cx.is_authorized(AclOperation::Create, AclResource::Cluster) {
        let names = topics.iter().map(|topic| topic.name.clone());
        let denied: Vec<String> = names
            .filter(|name| cx.may(AclOperation::Create, AclResource::Topic(name)).is_err())
            .collect();
        if !denied.is_empty() {
            return Err(format!("Unauthorized to CREATE on topics {}.", listed(&denied)));
        }
    }

    let topics = topics.into_iter().map(new_topic).collect();
    let request = CreateTopicsRequest { topics, ..CreateTopicsRequest::default() };
    let creating = tokio::time::timeout(CREATE_TIMEOUT, create_topics(cx.clone(), request));
    let Ok(Some(response)) = creating.await else {
        return Err("The controller has not confirmed their creation yet.".to_owned());
    };

    let mut failures = Vec::new();
    for topic in response.topics {
        let code = ErrorCode::from(topic.error_code);
        // All threads of an application ask for the same topics.
        if !matches!(code, ErrorCode::None | ErrorCode::TopicAlreadyExists) {
            let why = topic.error_message.unwrap_or_else(|| code.to_string());
            failures.push(format!("{} ({why})", topic.name));
        }
    }
    if failures.is_empty() {
        Ok(())
    } else {
        Err(format!("Creation failed: {}.", listed(&failures)))
    }
}

fn new_topic(topic: TopicInfo) -> RequestTopic {
    let config = |KeyValue { key, value }| RequestConfig { name: key, value: Some(value) };
    RequestTopic {
        name: topic.name,
        num_partitions: topic.partitions,
        replication_factor: if topic.replication_factor == 0 {
            -1
        } else {
            topic.replication_factor
        },
        configs: topic.topic_configs.into_iter().map(config).collect(),
        ..RequestTopic::default()
    }
}

fn listed(items: &[String]) -> String {
    match items.split_at_checked(NAMED_TOPICS_MAX) {
        Some((named, rest @ [_, ..])) => format!("{} and {} more", named.join(", "), rest.len()),
        _ => items.join(", "),
    }
}
