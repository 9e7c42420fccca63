//! How a recipient of records moves the group's offsets.

use klog::internal::tools::read::source::Source;
use klog::types::{Offset, TopicPartition};

use super::membership::Membership;
use super::stdout::TrackedStdout;

/// The part of a `Reading` that is lent to its recipient. A slow reader of stdout can block the
/// recipient for minutes, so it must be able to commit and to keep the session meanwhile.
///
/// Without a group, the methods do nothing.
pub struct Commits<'r> {
    pub source: &'r Source<'r>,
    membership: Option<&'r mut Membership>,
}

impl<'r> Commits<'r> {
    pub fn new(source: &'r Source<'r>, membership: Option<&'r mut Membership>) -> Commits<'r> {
        Commits { source, membership }
    }

    /// Returns the index that identifies `tp` in [`Commits::skip_to`].
    pub fn index(&mut self, tp: &TopicPartition) -> usize {
        self.membership.as_mut().map_or(0, |membership| membership.offsets.index(tp))
    }

    /// Lets the group commit `next` once all that `stdout` has got so far is read.
    #[inline]
    pub fn skip_to(&mut self, index: usize, next: Offset, stdout: &TrackedStdout) {
        if let Some(membership) = &mut self.membership {
            membership.offsets.add(index, next, stdout.total_len());
        }
    }

    pub fn commit_if_due(&mut self, stdout: &mut TrackedStdout) -> anyhow::Result<()> {
        let Some(membership) = &mut self.membership else { return Ok(()) };
        membership.commit_if_due(self.source, stdout)
    }
}
