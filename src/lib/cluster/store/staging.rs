//! Replaces the data directories of all nodes in one atomic step.
//!
//! The new directories are prepared next to the old ones, in `.klog-staging-PID`. Renaming that to
//! `.klog-restoring` commits them. Each `node-N` in it then takes the place of the old directory,
//! which becomes `old-N`. After an interruption, the next command that locks the cluster deletes an
//! uncommitted directory and completes a committed one.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::data_dir;
use super::home::io_error_at;
use crate::cluster::{ClusterError, ClusterState};
use crate::os::{remove_tree, sync_dir};
use crate::types::BrokerId;
use crate::types::files::DIVERGED_QUORUM;

const STAGING_PREFIX: &str = ".klog-staging-";
const COMMITTED: &str = ".klog-restoring";

/// New data directories for a cluster. Dropping this deletes them, unless they were committed.
#[derive(Debug)]
pub struct StagedData {
    parent: PathBuf,
    pub(in crate::cluster) dir: PathBuf,
}

impl StagedData {
    /// Creates an empty staging directory. Fails if a data directory could not be renamed later.
    pub(in crate::cluster) fn new(state: &ClusterState) -> Result<StagedData, ClusterError> {
        let parent = state
            .data_root()
            .ok_or_else(|| state.invalid("it has no nodes; run 'klog cluster up'"))?
            .to_owned();
        let device = fs::metadata(&parent).map_err(io_error_at(&parent))?.dev();
        for node in &state.nodes {
            let is_elsewhere = node
                .data
                .symlink_metadata()
                .is_ok_and(|data| !data.is_dir() || data.dev() != device);
            if is_elsewhere || node.data != node_dir(&parent, node.id()) {
                let reason =
                    "cannot replace a data directory that is a symbolic link or a mount point";
                return Err(io_error_at(&node.data)(std::io::Error::other(reason)));
            }
        }
        let dir = parent.join(format!("{STAGING_PREFIX}{}", std::process::id()));
        fs::create_dir(&dir).map_err(io_error_at(&dir))?;
        Ok(StagedData { parent, dir })
    }

    /// Commits the new directories and moves them into place. The nodes must be down. Call
    /// [`clean_up`] afterwards.
    pub(in crate::cluster) fn commit(&self) -> Result<(), ClusterError> {
        fs::rename(&self.dir, self.parent.join(COMMITTED)).map_err(io_error_at(&self.dir))?;
        sync_dir(&self.parent).map_err(io_error_at(&self.dir))?;
        swap(&self.parent)
    }
}

impl Drop for StagedData {
    fn drop(&mut self) {
        clean_up(&self.parent);
    }
}

/// Returns the data directory of a node in `parent`.
pub fn node_dir(parent: &Path, id: BrokerId) -> PathBuf {
    parent.join(format!("node-{id}"))
}

/// Moves the committed directories into place, if there are any. It can be repeated after an
/// interruption.
pub fn swap(parent: &Path) -> Result<(), ClusterError> {
    let committed = parent.join(COMMITTED);
    for id in ids_in(&committed, "node-") {
        let data = node_dir(parent, id);
        let moved = fs::rename(&data, committed.join(format!("old-{id}")));
        if let Err(error) = moved
            && error.kind() != ErrorKind::NotFound
        {
            return Err(io_error_at(&data)(error));
        }
        fs::rename(node_dir(&committed, id), &data).map_err(io_error_at(&data))?;
    }
    Ok(())
}

/// Deletes uncommitted and replaced directories. Errors are ignored, because the next command tries
/// again.
pub fn clean_up(parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with(STAGING_PREFIX) {
            remove_tree(&entry.path()).unwrap_or_default();
        }
    }

    let committed = parent.join(COMMITTED);
    if !ids_in(&committed, "node-").is_empty() {
        return;
    }
    for id in ids_in(&committed, "old-") {
        let removed = remove_replaced(&committed.join(format!("old-{id}")), &node_dir(parent, id));
        if removed.is_none() {
            return;
        }
    }
    remove_tree(&committed).unwrap_or_default();
}

/// Deletes the files that a node wrote in `old`, and moves all others to the directory that has
/// replaced it.
fn remove_replaced(old: &Path, new: &Path) -> Option<()> {
    remove_tree(&old.join(DIVERGED_QUORUM)).ok()?;
    data_dir::remove(old).ok()?;
    for entry in fs::read_dir(old).into_iter().flatten().flatten() {
        fs::rename(entry.path(), new.join(entry.file_name())).ok()?;
    }
    Some(())
}

/// Returns the sorted ids of the entries of `dir` that are named `PREFIX` and a node id.
pub fn ids_in(dir: &Path, prefix: &str) -> Vec<BrokerId> {
    let id = |entry: fs::DirEntry| {
        BrokerId::new(entry.file_name().to_str()?.strip_prefix(prefix)?.parse().ok()?)
    };
    let mut ids: Vec<BrokerId> =
        fs::read_dir(dir).into_iter().flatten().flatten().filter_map(id).collect();
    ids.sort();
    ids
}
