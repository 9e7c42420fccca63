//! Key 89, StreamsGroupDescribe: the topology, members and tasks of streams groups (KIP-1071).

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::coordinator::group::Groups;
use crate::broker::to_wire;
use crate::protocol::api::k89_streams_group_describe::{
    ResponseGroup, ResponseSubtopology, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
};
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;

use super::groups::STREAMS_NOT_SERVED;
use super::once;

/// The `topology_description_status` of a broker without a plugin that stores them (KIP-1331).
const DESCRIPTION_NOT_STORED: i8 = 1;

/// Describes each group. As in Kafka, the results for empty group ids come first.
pub async fn handle(
    cx: &Context,
    _version: i16,
    mut request: StreamsGroupDescribeRequest,
) -> StreamsGroupDescribeResponse {
    let mut group_ids = std::mem::take(&mut request.group_ids);
    group_ids.sort_by_key(|id| !id.is_empty());
    let mut groups = Vec::new();
    for group_id in once(group_ids, String::clone) {
        groups.push(match describe(cx, &group_id, &request).await {
            Ok(group) => group,
            Err((code, error_message)) => ResponseGroup {
                error_code: code.code(),
                error_message,
                group_id,
                ..ResponseGroup::default()
            },
        });
    }
    StreamsGroupDescribeResponse { groups, ..StreamsGroupDescribeResponse::default() }
}

async fn describe(
    cx: &Context,
    id: &str,
    request: &StreamsGroupDescribeRequest,
) -> Result<ResponseGroup, (ErrorCode, Option<String>)> {
    if !cx.node.settings().group_streams_served {
        return Err((ErrorCode::UnsupportedVersion, Some(STREAMS_NOT_SERVED.to_owned())));
    }
    cx.may(AclOperation::Describe, AclResource::Group(id)).map_err(|code| (code, None))?;
    if id.is_empty() {
        return Err((ErrorCode::InvalidGroupId, None));
    }

    let read = |groups: &Groups| groups.describe_streams(id).ok_or_else(|| groups.contains(id));
    let found = cx.node.group_service.read_group(id, read).await;
    let found = found.map_err(|unavailable| (to_wire::unavailable(unavailable), None))?;
    let mut group = found.map_err(|exists| {
        let why = if exists { "is not a streams group" } else { "not found" };
        (ErrorCode::GroupIdNotFound, Some(format!("Group {id} {why}.")))
    })?;

    let parts = group.topology.as_ref().and_then(|topology| topology.subtopologies.as_deref());
    if !parts.unwrap_or_default().iter().all(|part| may_describe_topics(cx, part)) {
        let message = "The group uses topics that the client is not authorized to describe.";
        return Err((ErrorCode::TopicAuthorizationFailed, Some(message.to_owned())));
    }
    if request.include_authorized_operations {
        group.authorized_operations = cx.operations(AclResource::Group(id));
    }
    if request.include_topology_description {
        group.topology_description_status = DESCRIPTION_NOT_STORED;
    }
    Ok(group)
}

fn may_describe_topics(cx: &Context, part: &ResponseSubtopology) -> bool {
    let created = part.repartition_source_topics.iter().chain(&part.state_changelog_topics);
    let named = part.source_topics.iter().chain(&part.repartition_sink_topics);
    named
        .chain(created.map(|topic| &topic.name))
        .all(|name| cx.may(AclOperation::Describe, AclResource::Topic(name)).is_ok())
}
