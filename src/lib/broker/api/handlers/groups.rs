//! Helpers for the group handlers: conversions between request fields and the group coordinator's
//! types.

use std::sync::Arc;

use crate::broker::api::authorization::AclResource;
use crate::broker::api::context::Context;
use crate::broker::api::node::Node;
use crate::broker::coordinator::group::{
    CommitOffsets, Committed, Event, Generation, GroupError, InstanceId, MemberId, MemberRef,
    OffsetToCommit, Reply, Ticket,
};
use crate::broker::error::Unavailable;
use crate::broker::storage::partitions::{Table, Topic};
use crate::broker::to_wire;
use crate::host;
use crate::protocol::error::ErrorCode;
use crate::security::AclOperation;
use crate::types::{LeaderEpoch, PartitionIndex, TopicId, TopicPartition, WallMs};

/// The error message if `group.coordinator.rebalance.protocols` does not include `consumer`.
pub const NOT_SERVED: &str = "The consumer group protocol is disabled on this broker \
     (group.coordinator.rebalance.protocols).";
/// The same for `streams`.
pub const STREAMS_NOT_SERVED: &str = "The streams group protocol is disabled on this broker \
     (group.coordinator.rebalance.protocols).";

/// Parses a member id. An empty string means none.
pub fn member(id: &str) -> Option<MemberId> {
    (!id.is_empty()).then(|| MemberId::new(id))
}

/// Builds a member's identity from request fields.
pub fn member_identity(
    group: &str,
    member_id: &str,
    instance: Option<&str>,
    generation: i32,
) -> MemberRef {
    MemberRef {
        group: group.into(),
        member: member(member_id),
        instance: instance.map(InstanceId::new),
        generation: Generation::new(generation),
    }
}

/// Returns the error code for a reply without a value.
pub fn code_of(result: &Result<(), GroupError>) -> i16 {
    result.map_or_else(to_wire::group, |()| ErrorCode::None).code()
}

/// Returns the partition if the topic exists and has that index.
pub fn partition_of(topic: Option<&Arc<Topic>>, index: i32) -> Option<TopicPartition> {
    let topic = topic?;
    let partition = PartitionIndex::new(index)?;
    (usize::try_from(index).ok()? < topic.partitions.len())
        .then(|| TopicPartition { topic: topic.name.clone(), partition })
}

/// Authorizes and looks up the topic of a commit, by `id` if the request's version has one. An
/// unknown id has no name to authorize.
pub fn committed_topic<'a>(
    cx: &Context,
    table: &'a Table,
    name: &str,
    id: Option<TopicId>,
) -> Result<&'a Arc<Topic>, ErrorCode> {
    let Some(id) = id else {
        cx.may(AclOperation::Read, AclResource::Topic(name))?;
        return table.topic(name).ok_or(ErrorCode::UnknownTopicOrPartition);
    };
    let topic = table.topic_by_id(id).ok_or(ErrorCode::UnknownTopicId)?;
    cx.may(AclOperation::Read, AclResource::Topic(topic.name.as_str()))?;
    Ok(topic)
}

/// Builds an offset to commit, or returns `None` if the partition does not exist. The coordinator
/// sets the commit time.
pub fn to_commit(
    topic: Option<&Arc<Topic>>,
    index: i32,
    offset: i64,
    epoch: i32,
    metadata: Option<&str>,
) -> Option<OffsetToCommit> {
    let committed = Committed {
        offset,
        leader_epoch: LeaderEpoch::new(epoch),
        metadata: metadata.unwrap_or_default().into(),
        committed_at: WallMs(0),
        expires_at: None,
        topic_id: Some(topic?.id),
    };
    Some(OffsetToCommit { partition: partition_of(topic, index)?, committed })
}

/// Returns one error code per committed offset, or an error for the whole commit.
pub fn commit_codes(reply: Result<Reply, Unavailable>) -> Result<Vec<ErrorCode>, ErrorCode> {
    let code =
        |result: Result<(), GroupError>| result.map_or_else(to_wire::commit, |()| ErrorCode::None);
    match reply.map_err(to_wire::unavailable)? {
        Reply::Commit(results) => {
            Ok(results.map_err(to_wire::commit)?.into_iter().map(code).collect())
        }
        other => unreachable!("unexpected reply to a commit: {other:?}"),
    }
}

/// Builds a commit event, and drops the offsets and `positions` of topics that were deleted since
/// they were looked up. Call it under the coordinator's lock. Otherwise a delayed commit could
/// overwrite one for a new topic of the same name.
pub fn commit_event<P>(
    node: &Node,
    ticket: Ticket,
    mut commit: CommitOffsets,
    positions: &mut Vec<P>,
) -> Event {
    let table = node.partitions.table();
    let exists = |one: &OffsetToCommit| {
        one.committed.topic_id.is_some_and(|id| table.topic_by_id(id).is_some())
    };
    let mut kept_count = 0;
    for (index, offset) in commit.offsets.iter().enumerate() {
        if exists(offset) {
            positions.swap(kept_count, index);
            kept_count += 1;
        }
    }
    positions.truncate(kept_count);
    commit.offsets.retain(exists);
    Event::Commit(ticket, commit)
}

/// Returns a random UUID in its textual form.
pub fn random_uuid() -> Arc<str> {
    let mut bytes = [0; 16];
    host::random::fill(&mut bytes);
    let n = u128::from_be_bytes(crate::types::Uuid::from_random(bytes).to_bytes());
    let part = |shift: u32, bits: u32| (n >> shift) & ((1 << bits) - 1);
    format!(
        "{:08x}-{:04x}-{:04x}-{:04x}-{:012x}",
        part(96, 32),
        part(80, 16),
        part(64, 16),
        part(48, 16),
        part(0, 48)
    )
    .into()
}

/// Submits an event to a group's coordinator, and unwraps the reply variant `$kind`.
macro_rules! submit {
    ($cx:expr, $group:expr, $kind:ident, $event:expr) => {
        match $cx.node.group_service.submit($group, $event).await {
            Ok(Reply::$kind(result)) => Ok(result),
            Ok(other) => {
                unreachable!(concat!("unexpected reply to ", stringify!($kind), ": {:?}"), other)
            }
            Err(unavailable) => Err(unavailable),
        }
    };
}
pub(super) use submit;

/// Deletes one group.
pub async fn delete(cx: &Context, group: &str) -> Result<Result<(), GroupError>, Unavailable> {
    submit!(cx, group, Delete, |ticket| Event::Delete(ticket, group.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::Server;
    use crate::broker::storage::OFFSETS_TOPIC;
    use crate::types::Uuid;

    #[tokio::test]
    async fn delayed_commit_skips_a_replaced_topic() {
        let dir = tempfile::tempdir().expect("a directory");
        let server = Server::alone(dir.path()).await;
        let node = server.node();
        let _ = node.controller_client.create_on_demand(&[OFFSETS_TOPIC]).await;
        let table = node.partitions.table();
        let topic = table.topic(OFFSETS_TOPIC);
        let offset = to_commit(topic, 0, 7, -1, None).expect("is there");
        let mut before = offset.clone();
        let present = offset.committed.topic_id;
        before.committed.topic_id = Some(Uuid::from_random([1; 16]));
        let offsets = vec![before, offset];
        let commit = CommitOffsets {
            sender: member_identity("g", "", None, -1),
            knows_missing_groups: true,
            retention_ms: None,
            producer_id: None,
            offsets,
        };
        let mut positions = vec!["before", "present"];
        let Event::Commit(_, commit) = commit_event(node, 0, commit, &mut positions) else {
            panic!("is no commit")
        };
        assert_eq!(
            (commit.offsets.iter().map(|one| one.committed.topic_id).collect(), positions),
            (vec![present], vec!["present"])
        );
        server.stop().await.expect("stops");
    }
}
