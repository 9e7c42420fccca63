//! What the handlers of group requests share: members, generations and topics as the wire names them. Must never hold a group's rule.

use std::sync::Arc;

use crate::broker::api::context::Context;
use crate::broker::api::node::Node;
use crate::broker::error::Unavailable;
use crate::broker::storage::partitions::Topic;
use crate::broker::to_wire;
use crate::group::{CommitOffsets, Committed, Event, Generation, GroupError, InstanceId, MemberId, OffsetToCommit, Reply, Ticket, Whom};
use crate::types::{LeaderEpoch, PartitionIndex, TopicPartition, WallMs};
use crate::wire::error::ErrorCode;

/// Said to members of the newer protocol where `group.coordinator.rebalance.protocols` leaves it out.
pub const NOT_SERVED: &str = "The consumer group protocol is disabled on this broker (group.coordinator.rebalance.protocols).";

/// A member's id: the empty one is none.
pub fn member(id: &str) -> Option<MemberId> {
    (!id.is_empty()).then(|| MemberId::new(id))
}

/// A member as requests name it.
pub fn whom(group: &str, member_id: &str, instance: Option<&str>, generation: i32) -> Whom {
    Whom {
        group: group.into(),
        member: member(member_id),
        instance: instance.map(InstanceId::new),
        generation: Generation::new(generation),
    }
}

/// The code of a reply that says nothing but whether it worked.
pub fn code_of(result: &Result<(), GroupError>) -> i16 {
    result.map_or_else(to_wire::group, |()| ErrorCode::None).code()
}

/// A partition of a topic that is there, by its number as it came.
pub fn partition_of(topic: Option<&Arc<Topic>>, index: i32) -> Option<TopicPartition> {
    let topic = topic?;
    let partition = PartitionIndex::new(index)?;
    (usize::try_from(index).ok()? < topic.partitions.len()).then(|| TopicPartition { topic: topic.name.clone(), partition })
}

/// An offset as a request has it, where its topic is there and has that partition. The time is the coordinator's to put in.
pub fn to_commit(topic: Option<&Arc<Topic>>, index: i32, offset: i64, epoch: i32, metadata: Option<&str>) -> Option<OffsetToCommit> {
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

/// One code for each offset of a commit, or one for all.
pub fn commit_codes(reply: Result<Reply, Unavailable>) -> Result<Vec<ErrorCode>, ErrorCode> {
    let code = |answer: Result<(), GroupError>| answer.map_or_else(to_wire::commit, |()| ErrorCode::None);
    match reply.map_err(to_wire::unavailable)? {
        Reply::Commit(answers) => Ok(answers.map_err(to_wire::commit)?.into_iter().map(code).collect()),
        other => unreachable!("an event is answered in kind, not by {other:?}"),
    }
}

/// The event of a commit, without the offsets and their `places` whose topics have gone since they were looked up. To be made under the coordinator's
/// lock: a commit that has waited would take the place of one for the next topic of that name.
pub fn commit_event<P>(node: &Node, ticket: Ticket, mut commit: CommitOffsets, places: &mut Vec<P>) -> Event {
    let table = node.partitions.table();
    let is_there = |one: &OffsetToCommit| one.committed.topic_id.is_some_and(|id| table.topic_by_id(id).is_some());
    let mut offsets = commit.offsets.iter();
    places.retain(|_| offsets.next().is_some_and(is_there));
    commit.offsets.retain(is_there);
    Event::Commit(ticket, commit)
}

/// A text with 128 random bits in it, in the form of a UUID.
pub fn fresh_id() -> Arc<str> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).expect("the system always has randomness");
    let n = u128::from_be_bytes(crate::types::Uuid::from_random(bytes).to_bytes());
    let part = |shift: u32, bits: u32| (n >> shift) & ((1 << bits) - 1);
    format!("{:08x}-{:04x}-{:04x}-{:04x}-{:012x}", part(96, 32), part(80, 16), part(64, 16), part(48, 16), part(0, 48)).into()
}

/// Puts an event of one kind to a group's coordinator; the reply is of the same kind.
macro_rules! ask {
    ($cx:expr, $group:expr, $kind:ident, $event:expr) => {
        match $cx.node.group_service.ask_group($group, $event).await {
            Ok(Reply::$kind(result)) => Ok(result),
            Ok(other) => unreachable!(concat!("an event is answered in kind, by ", stringify!($kind), ", not {:?}"), other),
            Err(unavailable) => Err(unavailable),
        }
    };
}
pub(super) use ask;

/// Deletes one group.
pub async fn delete(cx: &Context, group: &str) -> Result<Result<(), GroupError>, Unavailable> {
    ask!(cx, group, Delete, |ticket| Event::Delete(ticket, group.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::Server;
    use crate::broker::storage::OFFSETS_TOPIC;
    use crate::types::Uuid;

    #[tokio::test]
    async fn a_commit_that_has_waited_leaves_out_the_topic_before() {
        let folder = tempfile::tempdir().expect("a folder");
        let server = Server::alone(folder.path()).await;
        let node = server.node();
        let _ = node.create_on_demand(&[OFFSETS_TOPIC]).await;
        let table = node.partitions.table();
        let topic = table.topic(OFFSETS_TOPIC);
        let offset = to_commit(topic, 0, 7, -1, None).expect("is there");
        let (mut before, present) = (offset.clone(), offset.committed.topic_id);
        before.committed.topic_id = Some(Uuid::from_random([1; 16]));
        let offsets = vec![before, offset];
        let commit =
            CommitOffsets { whom: whom("g", "", None, -1), knows_missing_groups: true, retention_ms: None, producer_id: None, offsets };
        let mut places = vec!["before", "present"];
        let Event::Commit(_, commit) = commit_event(node, 0, commit, &mut places) else { panic!("is no commit") };
        assert_eq!((commit.offsets.iter().map(|one| one.committed.topic_id).collect(), places), (vec![present], vec!["present"]));
        server.stop().await.expect("stops");
    }
}
