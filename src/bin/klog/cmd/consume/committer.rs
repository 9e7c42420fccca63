//! Commits a group member's offsets.
//!
//! - The committed offset is the one after the last record read from stdout. Before the first
//!   record, it is the start offset, so the next member also resumes there in partitions that had
//!   no records.
//! - A periodic commit leaves out unchanged offsets. The last commit of a partition repeats its
//!   offset, because an earlier request that timed out may have arrived late and overwritten it.
//! - A retriable error is not a failure, because the next commit repeats the offsets. Consumption
//!   does not wait for an unavailable coordinator.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use klog::client::{ClientError, CommitResults, ConsumerConfig, ErrorCode};
use klog::internal::tools::read::pipeline::GroupMasks;
use klog::internal::tools::read::source::Source;
use klog::types::{Offset, TopicPartition};
use tokio::sync::oneshot;
use tokio::task::AbortHandle;

use crate::output::{Output, STATUS};

type Positions = BTreeMap<TopicPartition, Offset>;

#[derive(Debug)]
pub struct Committer {
    /// `None` without a group, or with `enable.auto.commit=false`.
    interval: Option<Duration>,
    last_commit: Instant,
    /// The offsets that the group is known to have, from successful commits and from OffsetFetch.
    committed: Positions,
    /// The partitions for which this member has sent a commit.
    sent: BTreeSet<TopicPartition>,
    /// A commit that runs in the background.
    in_flight: Option<InFlightCommit>,
    /// Whether a commit failed because the group removed this member, and that is not yet reported.
    was_evicted: bool,
    masks: GroupMasks,
    out: Output,
}

#[derive(Debug)]
struct InFlightCommit {
    offsets: Positions,
    task: AbortHandle,
    response: oneshot::Receiver<Result<CommitResults, ClientError>>,
}

/// How a commit error is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CommitFailure {
    /// The offset no longer matters: the partition was reassigned, or it or the group was deleted.
    Obsolete,
    /// The next commit may succeed.
    Retriable,
    /// No commit will succeed.
    Fatal,
}

impl Committer {
    pub fn new(config: &ConsumerConfig, masks: GroupMasks, out: Output) -> Committer {
        let interval = (config.group_id.is_some() && config.auto_commit)
            .then_some(config.auto_commit_interval);
        Committer {
            interval,
            last_commit: Instant::now(),
            committed: Positions::new(),
            sent: BTreeSet::new(),
            in_flight: None,
            was_evicted: false,
            masks,
            out,
        }
    }

    pub fn is_enabled(&self) -> bool {
        self.interval.is_some()
    }

    pub fn is_due(&self) -> bool {
        let is_idle = self.in_flight.as_ref().is_none_or(|in_flight| in_flight.task.is_finished());
        is_idle && self.interval.is_some_and(|interval| self.last_commit.elapsed() >= interval)
    }

    /// Records an offset that was fetched from the group.
    pub fn set_committed(&mut self, tp: &TopicPartition, offset: Offset) {
        self.committed.insert(tp.clone(), offset);
    }

    /// Forgets the committed offset of a partition that was revoked, recreated or truncated. A
    /// commit in flight cannot restore it.
    pub fn forget(&mut self, tp: &TopicPartition) {
        self.committed.remove(tp);
        if let Some(in_flight) = &mut self.in_flight {
            in_flight.offsets.remove(tp);
        }
    }

    /// Handles the response to the previous commit and starts the next one. Call it when
    /// [`Committer::is_due`]. Fails on a fatal error.
    pub fn commit_in_background(
        &mut self,
        source: &Source<'_>,
        positions: Positions,
    ) -> Result<(), ClientError> {
        self.last_commit = Instant::now();
        if let Some(InFlightCommit { offsets, mut response, .. }) = self.in_flight.take()
            && let Ok(response) = response.try_recv()
        {
            self.handle_response(offsets, response)?;
        }
        let mut changed = self.committable(source, positions);
        changed.retain(|tp, offset| self.committed.get(tp) != Some(offset));
        if !changed.is_empty() {
            self.mark_sent(&changed);
            let (sender, response) = oneshot::channel();
            let commit = source.commit(&changed, &|tp| self.masks.metadata(tp.topic.as_str()));
            let send_response = async move {
                let _ = sender.send(commit.await);
            };
            let task = tokio::spawn(send_response.boxed()).abort_handle();
            self.in_flight = Some(InFlightCommit { offsets: changed, task, response });
        }
        Ok(())
    }

    /// Commits before a rebalance or the exit, and waits for the response. Returns the retriable
    /// error, if there was one.
    pub async fn commit_and_wait(
        &mut self,
        source: &Source<'_>,
        positions: Positions,
    ) -> Result<Option<ClientError>, ClientError> {
        // This commit supersedes the one in flight.
        if let Some(in_flight) = &mut self.in_flight {
            in_flight.task.abort();
            // Race: an aborted task runs until its next await. It could send its older offsets
            // after ours and move the group back.
            let _ = (&mut in_flight.response).await;
            // Clear it only now. If a signal cancels the wait above, the final commit has to wait
            // for the task again.
            self.in_flight = None;
        }
        let mut offsets = self.committable(source, positions);
        offsets
            .retain(|tp, offset| self.sent.contains(tp) || self.committed.get(tp) != Some(offset));
        self.mark_sent(&offsets);
        let commit = source.commit(&offsets, &|tp| self.masks.metadata(tp.topic.as_str()));
        let response = commit.await;
        self.handle_response(offsets, response)
    }

    /// Returns whether commits are enabled and one of `positions` is not committed.
    pub fn has_uncommitted(&self, positions: &Positions) -> bool {
        self.is_enabled() && positions.iter().any(|(tp, offset)| !self.is_committed(tp, *offset))
    }

    /// Returns whether the group is known to have this offset.
    pub fn is_committed(&self, tp: &TopicPartition, offset: Offset) -> bool {
        self.committed.get(tp) == Some(&offset)
    }

    /// Returns and clears whether a commit showed that the group removed this member. A member that
    /// is blocked on stdout may rejoin before it sees any other sign of that.
    pub fn take_evicted(&mut self) -> bool {
        std::mem::take(&mut self.was_evicted)
    }

    /// Returns the positions in assigned partitions.
    fn committable(&self, source: &Source<'_>, mut positions: Positions) -> Positions {
        if self.interval.is_none() {
            return Positions::new();
        }
        let assigned = source.assignment();
        positions.retain(|tp, _| assigned.contains(tp));
        positions
    }

    /// Until a commit is confirmed, the group may have either the old offset or the new one.
    fn mark_sent(&mut self, offsets: &Positions) {
        for (tp, offset) in offsets {
            self.sent.insert(tp.clone());
            if !self.is_committed(tp, *offset) {
                self.committed.remove(tp);
            }
        }
    }

    fn handle_response(
        &mut self,
        offsets: Positions,
        response: Result<CommitResults, ClientError>,
    ) -> Result<Option<ClientError>, ClientError> {
        let results = match response {
            Ok(results) => results,
            Err(error) => return self.handle_error(error),
        };
        let mut retriable = None;
        for (tp, result) in results {
            match (result, offsets.get(&tp)) {
                (Ok(()), Some(offset)) => {
                    self.committed.insert(tp, *offset);
                    STATUS.on_commit();
                }
                (Ok(()), None) => {}
                (Err(error), _) => retriable = self.handle_error(error)?.or(retriable),
            }
        }
        Ok(retriable)
    }

    fn handle_error(&mut self, error: ClientError) -> Result<Option<ClientError>, ClientError> {
        let failure = CommitFailure::of(&error);
        if failure == CommitFailure::Fatal {
            return Err(error);
        }
        self.was_evicted |= matches!(
            error.code(),
            Some(
                ErrorCode::UnknownMemberId
                    | ErrorCode::FencedMemberEpoch
                    | ErrorCode::GroupIdNotFound
            )
        );
        self.out.debug(format!("offset commit failed: {error}"));
        if failure == CommitFailure::Retriable { Ok(Some(error)) } else { Ok(None) }
    }
}

impl CommitFailure {
    fn of(error: &ClientError) -> CommitFailure {
        match error.code() {
            Some(
                ErrorCode::IllegalGeneration
                | ErrorCode::UnknownMemberId
                | ErrorCode::GroupIdNotFound
                | ErrorCode::FencedMemberEpoch
                | ErrorCode::StaleMemberEpoch
                | ErrorCode::UnknownTopicOrPartition
                | ErrorCode::UnknownTopicId,
            ) => CommitFailure::Obsolete,
            Some(ErrorCode::RebalanceInProgress) => CommitFailure::Retriable,
            Some(_) | None if error.is_retriable() => CommitFailure::Retriable,
            Some(_) | None => CommitFailure::Fatal,
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn committer_with(config: &ConsumerConfig) -> Committer {
        Committer::new(config, GroupMasks::default(), Output::default())
    }

    #[test]
    fn commit_errors_are_classified() {
        for (code, expected) in [
            (ErrorCode::UnknownMemberId, CommitFailure::Obsolete),
            (ErrorCode::GroupIdNotFound, CommitFailure::Obsolete),
            (ErrorCode::UnknownTopicOrPartition, CommitFailure::Obsolete),
            (ErrorCode::RebalanceInProgress, CommitFailure::Retriable),
            (ErrorCode::NotCoordinator, CommitFailure::Retriable),
            (ErrorCode::GroupAuthorizationFailed, CommitFailure::Fatal),
            (ErrorCode::FencedInstanceId, CommitFailure::Fatal),
        ] {
            assert_eq!(
                CommitFailure::of(&ClientError::broker("g", code, None)),
                expected,
                "{code}"
            );
        }
        assert_eq!(
            CommitFailure::of(&ClientError::NoBroker { tried: Vec::new() }),
            CommitFailure::Retriable
        );
    }

    #[test]
    fn eviction_is_reported_once() {
        let mut committer = committer_with(&ConsumerConfig::default());
        for (code, was_evicted) in
            [(ErrorCode::IllegalGeneration, false), (ErrorCode::UnknownMemberId, true)]
        {
            committer.handle_error(ClientError::broker("g", code, None)).unwrap();
            assert_eq!(committer.take_evicted(), was_evicted, "{code}");
        }
        assert!(!committer.take_evicted());
    }

    #[test]
    fn commits_need_a_group_and_auto_commit() {
        let mut config = ConsumerConfig {
            auto_commit: true,
            auto_commit_interval: Duration::ZERO,
            ..ConsumerConfig::default()
        };
        assert!(!committer_with(&config).is_due());
        config.group_id = Some("g".to_owned());
        assert!(committer_with(&config).is_due());
        config.auto_commit = false;
        assert!(!committer_with(&config).is_due());
    }
}
