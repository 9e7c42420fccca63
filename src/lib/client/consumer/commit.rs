//! Commits a consumer's offsets, as long as it keeps their partitions.
//!
//! The coordinator rejects a commit whose generation or epoch is out of date. That protects the
//! group only if old offsets are never sent under a newer identity. A member can be removed while
//! its commit is retried, and get the partition back after another has read on.

use std::sync::Arc;
use std::time::Duration;

use super::state::{Shared, State};
use super::{CommitResults, commit_identity, group_id};
use crate::client::admin::{Membership, TopicIds};
use crate::client::{Client, ClientError, CommittedOffset, ErrorCode, GroupProtocol};
use crate::types::TopicPartition;

/// How long a commit that was rejected with STALE_MEMBER_EPOCH waits for the new epoch.
const NEW_EPOCH_TIMEOUT: Duration = Duration::from_secs(10);

/// A commit, with the state in which the caller made it.
pub(super) struct Commit {
    client: Client,
    shared: Arc<Shared>,
    is_subscribed: bool,
    membership: Membership,
    topic_ids: TopicIds,
    pending: Vec<PendingOffset>,
    /// The partitions that are no longer sent.
    ended: CommitResults,
}

struct PendingOffset {
    tp: TopicPartition,
    offset: CommittedOffset,
    /// `None` if the partition was not assigned.
    assignment_id: Option<u64>,
}

impl Commit {
    pub fn new(
        client: &Client,
        shared: &Arc<Shared>,
        is_subscribed: bool,
        offsets: &[(TopicPartition, CommittedOffset)],
    ) -> Commit {
        let cluster = client.cluster();
        let state = shared.state();
        let topic_ids = state.topic_ids(offsets.iter().map(|(tp, _)| tp), &cluster);
        let mut pending = Vec::new();
        let mut ended = Vec::new();
        for (tp, offset) in offsets.iter().cloned() {
            // Brokers before OffsetCommit v10 would apply this offset to the recreated topic.
            if cluster.is_recreated(&tp.topic, topic_ids.get(&tp).copied()) {
                let error = ClientError::broker(tp.to_string(), ErrorCode::UnknownTopicId, None);
                ended.push((tp, Err(error)));
            } else {
                pending.push(PendingOffset { assignment_id: state.assignment_id(&tp), tp, offset });
            }
        }
        let membership = state.membership.clone();
        Commit {
            client: client.clone(),
            shared: Arc::clone(shared),
            is_subscribed,
            membership,
            topic_ids,
            pending,
            ended,
        }
    }

    pub async fn send(mut self) -> Result<CommitResults, ClientError> {
        let shared = Arc::clone(&self.shared);
        while !self.pending.is_empty() {
            let epoch_changed = shared.epoch_changed.notified();
            let membership = self.next_identity(&shared.state())?;
            if self.pending.is_empty() {
                break;
            }

            let offsets: Vec<_> = self
                .pending
                .iter()
                .map(|pending| (pending.tp.clone(), pending.offset.clone()))
                .collect();
            let mut results = self
                .client
                .commit_offsets(group_id(&shared)?, &membership, &offsets, &self.topic_ids, None)
                .await?;

            let has_error = |code| {
                let mut errors = results.iter().filter_map(|(_, result)| result.as_ref().err());
                errors.any(|error| error.code() == Some(code))
            };
            // Race: a static member's session expires, it rejoins with a new member id, and only
            // then this commit arrives. The member has fenced itself and still has its instance id.
            let has_rejoined = shared.state().membership.member_id != membership.member_id;
            if has_rejoined && has_error(ErrorCode::FencedInstanceId) {
                for PendingOffset { tp, .. } in self.pending {
                    let error = lost_partition(&tp, ErrorCode::UnknownMemberId);
                    self.ended.push((tp, Err(error)));
                }
                break;
            }

            let is_stale = has_error(ErrorCode::StaleMemberEpoch);
            // The coordinator has bumped the member epoch, and its heartbeat response is in flight
            // (KIP-848).
            let has_new_epoch = if is_stale {
                tokio::time::timeout(NEW_EPOCH_TIMEOUT, epoch_changed).await.is_ok()
            } else {
                false
            };
            if !has_new_epoch {
                results.append(&mut self.ended);
                return Ok(results);
            }
        }
        Ok(self.ended)
    }

    /// Returns the identity for the next attempt, and ends the partitions that must not be sent
    /// under it.
    fn next_identity(&mut self, state: &State) -> Result<Membership, ClientError> {
        let membership = commit_identity(&self.shared, &state.membership, self.is_subscribed)?;
        if !self.is_subscribed {
            return Ok(membership);
        }
        let is_lost = |pending: &mut PendingOffset| match pending.assignment_id {
            Some(id) => state.assignment_id(&pending.tp) != Some(id),
            None => membership != self.membership,
        };
        let code = match self.shared.config.group_protocol {
            GroupProtocol::Classic => ErrorCode::IllegalGeneration,
            GroupProtocol::Consumer => ErrorCode::StaleMemberEpoch,
        };
        for PendingOffset { tp, .. } in self.pending.extract_if(.., is_lost) {
            let error = lost_partition(&tp, code);
            self.ended.push((tp, Err(error)));
        }
        Ok(membership)
    }
}

fn lost_partition(tp: &TopicPartition, code: ErrorCode) -> ClientError {
    let message = "the consumer lost the partition before its offset was committed".to_owned();
    ClientError::broker(tp.to_string(), code, Some(message))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::client::Position;
    use crate::client::fake::FakeBroker;
    use crate::protocol::api::ApiKey;
    use crate::types::{Offset, PartitionIndex, TopicName};

    #[tokio::test]
    async fn stale_commit_is_retried_only_for_a_partition_that_was_kept() {
        for (is_kept, requests_count) in [(true, 2), (false, 1)] {
            let broker = FakeBroker::start(|api, received| {
                let is_first = api == ApiKey::OffsetCommit
                    && received.iter().filter(|other| **other == api).count() == 1;
                Some(if is_first { ErrorCode::StaleMemberEpoch } else { ErrorCode::None })
            })
            .await;
            let client = broker.client(|config| config.consumer.group_id = Some("g".to_owned()));
            let shared = Arc::new(Shared::new(client.config().consumer.clone()));
            let tp = TopicPartition {
                topic: TopicName::new("t").expect("valid"),
                partition: PartitionIndex::new(0).expect("valid"),
            };
            shared.state().membership.generation = Some(1);
            shared.state().add(&tp, Position::Committed);
            let commit = Commit::new(
                &client,
                &shared,
                true,
                &[(tp.clone(), CommittedOffset::at(Offset::ZERO))],
            );
            let rebalance = async {
                broker.wait_for(ApiKey::OffsetCommit, 1).await;
                if !is_kept {
                    shared.state().remove(&BTreeSet::from([tp.clone()]));
                }
                // For a partition that is still assigned, this is a seek.
                shared.state().add(&tp, Position::Committed);
                shared.state().membership.generation = Some(2);
                shared.epoch_changed.notify_waiters();
            };
            let (results, ()) = tokio::join!(commit.send(), rebalance);
            assert_eq!(results.expect("has results")[0].1.is_ok(), is_kept);
            assert_eq!(broker.received(ApiKey::OffsetCommit), requests_count);
        }
    }
}
