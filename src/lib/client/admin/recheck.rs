//! Keeps the retry of a change to a group's offsets from undoing a newer commit.
//!
//! The coordinator may apply a request whose response is lost. A consumer can then start, commit
//! and leave before the retry arrives. No request has a field to detect that, so the client reads
//! the offsets again.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::{Admin, ClientError, CommittedOffset};
use crate::client::request::Precondition;
use crate::types::{Offset, TopicPartition};

/// Fails if the group has a commit that is neither expected nor the result of the change.
pub(super) struct NoNewerCommit<'a> {
    pub admin: &'a Admin,
    pub group: &'a str,
    pub change: OffsetsChange<'a>,
}

/// What a request does to a group's offsets.
pub(super) enum OffsetsChange<'a> {
    Set(BTreeMap<&'a TopicPartition, Offset>),
    Delete(&'a [TopicPartition]),
    DeleteAll,
}

impl Admin {
    /// Returns a client for changing a group whose offsets were read as `offsets`.
    ///
    /// Before it retries a call that sets or deletes offsets or deletes the group, it reads them
    /// again. The call fails with [`ClientError::NewerCommit`] if another client has committed.
    pub fn expecting(self, offsets: BTreeMap<TopicPartition, CommittedOffset>) -> Admin {
        Admin { expected: Some(Arc::new(offsets)), ..self }
    }
}

impl Precondition for NoNewerCommit<'_> {
    fn check(&self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async {
            let Some(expected) = &self.admin.expected else { return Ok(()) };
            for (tp, now) in self.fetch_offsets().await? {
                if expected.get(&tp) != Some(&now) && self.change.replaces(&tp, now.offset) {
                    return Err(ClientError::NewerCommit { group: self.group.to_owned(), tp });
                }
            }
            Ok(())
        })
    }
}

impl NoNewerCommit<'_> {
    /// Fetches the committed offsets, or the start offsets of a share group.
    async fn fetch_offsets(
        &self,
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ClientError> {
        let mut offsets = self.admin.group_offsets(self.group, None).await?;
        if !offsets.is_empty() {
            return Ok(offsets);
        }
        let share_offsets = match self.admin.share_group_offsets(self.group).await {
            // The group has another type, or the broker has no share groups.
            Err(error) if !error.is_retriable() => BTreeMap::new(),
            result => result?,
        };
        for (tp, offset) in share_offsets {
            if let Some(start) = offset.start {
                offsets.insert(tp, CommittedOffset::at(start));
            }
        }
        Ok(offsets)
    }
}

impl OffsetsChange<'_> {
    /// Returns whether the change would undo a commit of `offset` in `tp`.
    fn replaces(&self, tp: &TopicPartition, offset: Offset) -> bool {
        match self {
            OffsetsChange::Set(offsets) => offsets.get(tp).is_some_and(|new| *new != offset),
            OffsetsChange::Delete(tps) => tps.contains(tp),
            OffsetsChange::DeleteAll => true,
        }
    }
}
