//! The offset that a group has committed for one partition.

use crate::types::{LeaderEpoch, Offset};

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The offset of the next record to read.
    pub offset: Offset,
    /// The leader epoch of the last record read, if it was committed.
    pub epoch: Option<LeaderEpoch>,
    /// Arbitrary text stored with the offset.
    pub metadata: String,
}

impl CommittedOffset {
    /// Creates a committed offset with no leader epoch or metadata.
    pub fn at(offset: Offset) -> CommittedOffset {
        CommittedOffset { offset, epoch: None, metadata: String::new() }
    }
}
