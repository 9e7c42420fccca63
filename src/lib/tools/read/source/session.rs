//! Keeps the session of a group member, commits its offsets and ends it.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Source;
use crate::client::{ClientError, CommitResults, CommittedOffset};
use crate::types::{Offset, TopicPartition};

impl Source<'_> {
    /// Resets the `max.poll.interval.ms` timer, for a caller that makes progress but cannot call
    /// [`Self::next`] yet.
    pub fn keep_alive(&self) {
        self.consumer.keep_alive();
    }

    /// Returns whether the coordinator has confirmed the membership within `session.timeout.ms`.
    /// If not, other members may own the partitions before any event says so.
    pub fn has_session(&self) -> bool {
        self.consumer.has_session()
    }

    /// Makes [`Self::has_session`] false until the coordinator confirms the membership again.
    pub fn expire_session(&self) {
        self.consumer.expire_session();
    }

    /// Returns whether a coming event revokes the partition or reports it lost.
    pub fn is_revocation_pending(&self, tp: &TopicPartition) -> bool {
        self.consumer.is_revocation_pending(tp)
    }

    /// Returns how long the requests to the coordinator have been failing, and the last error.
    pub fn coordinator_error(&self) -> Option<(Duration, ClientError)> {
        self.consumer.coordinator_error()
    }

    /// Commits each offset with the leader epoch of the record before it, so that the next reader
    /// detects a truncation. The future can run while the source is read. Two commits may take
    /// effect in any order, so finish or drop one before the next.
    pub fn commit(
        &self,
        offsets: &BTreeMap<TopicPartition, Offset>,
        metadata_of: &dyn Fn(&TopicPartition) -> String,
    ) -> impl Future<Output = Result<CommitResults, ClientError>> + Send + use<> {
        let with_epoch = |(tp, offset): (&TopicPartition, &Offset)| {
            let epoch = self.epoch_before(tp, *offset);
            (tp.clone(), CommittedOffset { offset: *offset, epoch, metadata: metadata_of(tp) })
        };
        self.consumer.commit_each(&Vec::from_iter(offsets.iter().map(with_epoch)))
    }

    /// Commits offsets that the caller has chosen, each with its metadata.
    pub fn commit_with_metadata(
        &self,
        offsets: &[(TopicPartition, CommittedOffset)],
    ) -> impl Future<Output = Result<CommitResults, ClientError>> + Send + use<> {
        self.consumer.commit_each(offsets)
    }

    /// Stops reading, and leaves the group if the source has joined one.
    pub async fn leave(self) -> Result<(), ClientError> {
        self.consumer.close().await
    }
}
