//! What the Raft driver and the node ask of the applier thread.

use bytes::Bytes;
use tokio::sync::oneshot;

use crate::broker::error::PartitionsError;
use crate::broker::storage::partitions::IncompleteLogs;

use super::roles::SequencedRole;

/// A command for the applier thread. Commands run in order.
pub enum ApplierCommand {
    /// Replace the image with a snapshot.
    Restore {
        /// The last index that the snapshot includes.
        index: u64,
        /// The encoded snapshot.
        state: Bytes,
    },
    /// Apply a committed entry.
    Commit { index: u64, entry: Bytes },
    /// Publish a leader change, after all entries that were committed before it.
    Role(SequencedRole),
    /// Encode the image as a snapshot and send it to the Raft driver.
    Snapshot,
    /// Open the partitions. Until then, only the image is updated. The reply lists the logs that
    /// have or may have lost records.
    Open(oneshot::Sender<Result<IncompleteLogs, PartitionsError>>),
    /// End the thread.
    Stop,
}
