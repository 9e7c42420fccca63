//! Handles what open clients remember from before a local cluster was reset or restored.

use std::collections::BTreeMap;

use crate::broker::api::context::Context;
use crate::broker::api::node::Node;
use crate::broker::coordinator::group::OffsetToCommit;
use crate::broker::peer::PeerConnectionClass;
use crate::broker::storage::TRANSACTIONS_TOPIC;
use crate::protocol::api::k23_offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, RequestPartition, RequestTopic,
};
use crate::protocol::error::ErrorCode;
use crate::types::{LeaderEpoch, TopicPartition};

const OFFSET_FOR_LEADER_EPOCH_VERSION: i16 = 4;

/// The position of a partition in a response: the indexes of its topic and of itself.
type Position = (usize, usize);

/// The offsets of a commit that must not reach the coordinator, with their errors.
#[derive(Default)]
pub struct RejectedOffsets(BTreeMap<Position, ErrorCode>);

impl RejectedOffsets {
    /// Adds the coordinator's `codes` for the other offsets. An error for the whole commit applies
    /// to all, because it may be what makes a member rejoin.
    pub fn merge(
        self,
        positions: Vec<Position>,
        codes: Result<Vec<ErrorCode>, ErrorCode>,
    ) -> Vec<(Position, ErrorCode)> {
        match codes {
            Ok(codes) => positions.into_iter().zip(codes).chain(self.0).collect(),
            Err(code) => {
                positions.into_iter().chain(self.0.into_keys()).map(|at| (at, code)).collect()
            }
        }
    }
}

/// Removes the offsets that belong to records from before a restore that the log no longer has.
/// The group would otherwise skip as many new records.
pub async fn remove_impossible_offsets(
    cx: &Context,
    offsets: &mut Vec<OffsetToCommit>,
    positions: &mut Vec<Position>,
) -> RejectedOffsets {
    let restore_epoch = cx.node.image().annotations().restore_epoch;
    let mut rejected = RejectedOffsets::default();
    if restore_epoch == LeaderEpoch::ZERO {
        return rejected;
    }

    for (offset, position) in std::mem::take(offsets).into_iter().zip(std::mem::take(positions)) {
        let checked = match offset.committed.leader_epoch {
            Some(epoch) if epoch < restore_epoch => check(&cx.node, &offset, epoch).await,
            Some(_) | None => Ok(()),
        };
        if let Err(code) = checked {
            rejected.0.insert(position, code);
            continue;
        }
        offsets.push(offset);
        positions.push(position);
    }
    rejected
}

/// Creates `__transaction_state` if a restore has removed it. A producer that only sends records
/// never looks for its coordinator again, and would retry until its delivery timeout.
pub async fn ensure_transactions_topic(node: &Node) {
    let image = node.image();
    if image.annotations().restore_epoch > LeaderEpoch::ZERO
        && image.topic(TRANSACTIONS_TOPIC).is_none()
    {
        // After a failure, the producer gets a retriable error.
        let _ = node.controller_client.create_on_demand(&[TRANSACTIONS_TOPIC]).await;
    }
}

/// Records a member whose request failed with `code`, if a restore may have removed it. It has kept
/// fetching, and those fetches would otherwise look like another consumer's once it has rejoined.
pub fn record_removed_member(cx: &Context, group: &str, member: &str, code: ErrorCode) {
    let is_unknown = matches!(
        code,
        ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration | ErrorCode::GroupIdNotFound
    );
    if is_unknown
        && !member.is_empty()
        && let Some(history) = &cx.node.fetch_history
        && cx.node.image().annotations().restore_epoch > LeaderEpoch::ZERO
    {
        history.record_member(group, member, cx.client_name());
    }
}

async fn check(node: &Node, offset: &OffsetToCommit, epoch: LeaderEpoch) -> Result<(), ErrorCode> {
    // Every client retries after this error, without looking for another coordinator.
    let end = end_of_epoch(node, &offset.partition, epoch).await;
    let (found_epoch, end) = end.ok_or(ErrorCode::CoordinatorLoadInProgress)?;

    // In an epoch without records, the only position is the end of the epoch before it.
    let exists = if found_epoch == epoch.get() {
        offset.committed.offset <= end
    } else {
        offset.committed.offset == end
    };
    if exists { Ok(()) } else { Err(ErrorCode::OffsetOutOfRange) }
}

/// Returns the leader's highest epoch at or below `epoch`, and its end offset (KIP-101).
async fn end_of_epoch(node: &Node, tp: &TopicPartition, epoch: LeaderEpoch) -> Option<(i32, i64)> {
    let leader = node.image().topic(tp.topic.as_str())?.partition(tp.partition)?.leader?;
    if leader == node.id() {
        let (found, end) = node.partition(tp)?.end_of_epoch(None, epoch).ok()??;
        return Some((found.get(), end.get()));
    }

    let partition = RequestPartition {
        partition: tp.partition.get(),
        current_leader_epoch: -1,
        leader_epoch: epoch.get(),
    };
    let topics = vec![RequestTopic { topic: tp.topic.to_string(), partitions: vec![partition] }];
    let request = OffsetForLeaderEpochRequest { replica_id: -1, topics };
    let class = PeerConnectionClass::Transactions;
    let call = node.peers.call(leader, class, OFFSET_FOR_LEADER_EPOCH_VERSION, &request);
    let response = node.metadata.unless_fenced(leader, call).await?.ok()?;

    let found = response.topics.first()?.partitions.first()?;
    let is_known = found.error_code == ErrorCode::None.code() && found.end_offset >= 0;
    is_known.then_some((found.leader_epoch, found.end_offset))
}
