//! What a `Reading` needs from whatever takes its records.

use klog::types::TopicPartition;

use super::commits::Commits;
use super::stdout::TrackedStdout;

/// Takes the records of a `Reading`: a `Sink` prints them, and a `Feed` passes them to `--exec`.
pub trait Recipient {
    /// Returns the number of records that were printed, or that `--exec` has finished.
    fn records_count(&self) -> u64;

    /// Returns the stdout that a commit must not run ahead of.
    fn stdout(&mut self) -> &mut TrackedStdout;

    /// Notes that a partition resumes from the group's committed offset.
    fn resume(&mut self, tp: &TopicPartition);

    /// Writes the output so far, and commits if that is due.
    fn write_pending(&mut self, commits: &mut Commits<'_>) -> anyhow::Result<()>;

    /// Delivers the rest of the output before the final commit.
    fn drain(&mut self, commits: &mut Commits<'_>) -> anyhow::Result<()>;
}
