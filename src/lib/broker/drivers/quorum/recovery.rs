//! Recovery after the metadata log has split into two histories: the operator's steps, and the
//! markers in the data directory.
//!
//! The operator chooses one of the two histories, and renames the quorum directory on the nodes of
//! the other. While the renamed directory exists, the node's partitions count as written under
//! discarded metadata: their leader epochs may have been used for other records.
//!
//! A node that acted as the only voter of a cluster with newer voters needs no operator. It marks
//! its quorum directory as outdated, and the next start renames it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use crate::broker::quorum::{Divergence, DivergenceCause};
use crate::os::{replace_file, sync_dir};
use crate::types::BrokerId;
use crate::types::files::{DIVERGED_QUORUM, OUTDATED, QUORUM};

/// The reason why a node stops, with the recovery steps.
#[derive(Debug)]
pub struct Diverged {
    pub(super) divergence: Divergence,
    pub(super) data: PathBuf,
}

impl std::error::Error for Diverged {}

impl fmt::Display for Diverged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Divergence { peer, commit_index, cause } = &self.divergence;
        let data = std::path::absolute(&self.data).unwrap_or_else(|_| self.data.clone());
        match cause {
            DivergenceCause::LostByMajority => write!(
                f,
                "the cluster has lost metadata that this node has: the log of controller {peer} \
                 lacks committed entries up to {commit_index}. A majority of the voters was \
                 probably restored from backups. This node has kept all its files.\n\
                 If any voter is down, first start it and then this node again: it may have newer \
                 metadata than both.\nTo recover with this node's metadata, and discard the \
                 cluster's changes since the restore:\n  1. Stop all nodes. If several print this \
                 message, use the one with the highest entry, and skip steps 2 and 3 on the \
                 rest.\n  2. In the data directory of every other node, run: mv {QUORUM} \
                 {DIVERGED_QUORUM}\n  3. Copy this directory into each of those data directories: \
                 {}\n  4. Start all nodes.\n  5. If partitions have no leader, run: klog cluster \
                 elect --unclean -y\nTo keep the cluster's metadata instead, and lose the topics \
                 that only this node knows, run step 2 on this node and start it.\n\
                 In both cases, restart all producers. Replicas that may conflict are renamed \
                 with the suffix -stray, never deleted",
                data.join(QUORUM).display()
            ),
            DivergenceCause::OutdatedVoters { newer } => write!(
                f,
                "this node has metadata that was committed by outdated voters: according to node \
                 {peer}, the voters are now {}, and they lack its entries up to {commit_index}. \
                 It was probably restored from a backup. It has kept all its files.\n\
                 To rejoin the cluster, run this in {} and start the node: mv {QUORUM} \
                 {DIVERGED_QUORUM}\nReplicas that may conflict are then renamed with the suffix \
                 -stray, never deleted",
                list(newer),
                data.display()
            ),
            DivergenceCause::CommittedAlone { newer } => write!(
                f,
                "this node was restored or emptied, and has acted as the only voter, but \
                 according to node {peer} the voters are {}. It rejoins their cluster when it \
                 starts again. Replicas that may conflict are renamed with the suffix -stray",
                list(newer)
            ),
            DivergenceCause::OnlyVoterEmptied => write!(
                f,
                "this node has founded a new cluster, but node {peer} has the same secret and \
                 knows it as the only voter of an earlier one.\n\
                 To continue the earlier cluster, stop node {peer}, move {data} away, create it \
                 again, copy {QUORUM} from the data directory of node {peer} into it, and start \
                 both nodes.\nTo keep the new cluster, stop the nodes of the earlier one, or use \
                 another secret",
                data = data.display()
            ),
        }
    }
}

/// Marks the quorum directory, so that the next start discards it.
pub(super) fn mark_outdated(data: &Path) -> io::Result<()> {
    replace_file(&data.join(QUORUM).join(OUTDATED), b"")
}

/// Whether the next start discards the metadata and rejoins the cluster.
pub fn is_outdated(data: &Path) -> bool {
    data.join(QUORUM).join(OUTDATED).exists()
}

/// Discards the metadata if it is marked as outdated. Call it before the quorum's files are opened.
pub fn discard_if_outdated(data: &Path) -> io::Result<()> {
    if !is_outdated(data) {
        return Ok(());
    }
    // An earlier recovery was interrupted, and its directory is in the way.
    if is_pending(data) {
        finish(data)?;
    }
    fs::rename(data.join(QUORUM), data.join(DIVERGED_QUORUM))?;
    sync_dir(data)
}

/// Whether the metadata under which this node's partitions were written has been discarded.
pub(super) fn is_pending(data: &Path) -> bool {
    data.join(DIVERGED_QUORUM).exists()
}

/// Ends the recovery. The discarded metadata stays inside the quorum directory.
pub(super) fn finish(data: &Path) -> io::Result<()> {
    let kept =
        data.join(QUORUM).join(format!("diverged-{}", jiff::Timestamp::now().as_millisecond()));
    // Make the renames of stray partition directories durable before the marker is removed.
    sync_dir(data)?;
    fs::rename(data.join(DIVERGED_QUORUM), kept)?;
    sync_dir(data)
}

pub(super) fn list(ids: &BTreeSet<BrokerId>) -> String {
    ids.iter().map(BrokerId::to_string).collect::<Vec<_>>().join(",")
}
