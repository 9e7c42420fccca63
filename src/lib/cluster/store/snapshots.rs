//! Saves, lists and deletes the snapshots of a cluster. `snapshots/NAME` in its directory has a
//! copy of each node's data directory.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use rustix::process::Signal;

use super::data_dir;
use super::home::{io_error_at, is_valid_name};
use super::staging::{ids_in, node_dir};
use crate::broker::StoredMetadata;
use crate::broker::log::DataDir;
use crate::cluster::lifecycle::log_maintenance::checkpoint_logs;
use crate::cluster::lifecycle::start::check_data_unlocked;
use crate::cluster::{Cluster, ClusterError, Home, Process, State};
use crate::os::{remove_tree, sync_all, sync_dir};
use crate::types::files::BOOT;
use crate::types::{BrokerId, WallMs};

const SNAPSHOTS: &str = "snapshots";
/// The snapshot that is being written, and the one that is being deleted. Neither is a valid
/// snapshot name.
const NEW: &str = ".new";
const OLD: &str = ".old";

/// A saved copy of the data of all nodes.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Snapshot {
    /// The snapshot's name.
    pub name: String,
    /// When it was saved.
    pub created: WallMs,
    /// The nodes that it has data of.
    pub nodes: Vec<BrokerId>,
    pub(in crate::cluster) dir: PathBuf,
}

impl Snapshot {
    /// Returns the size of its files, which include every replica.
    pub fn bytes(&self) -> u64 {
        tree_bytes(&self.dir)
    }
}

/// Returns the name if a snapshot may have it.
pub fn check_snapshot_name(name: &str) -> Result<String, &'static str> {
    if is_valid_name(name) {
        Ok(name.to_owned())
    } else {
        Err("expected 1 to 64 letters, digits, '-', '_' or '.', not starting with '.'")
    }
}

impl Home {
    /// Returns the cluster's snapshots, sorted by name.
    #[doc(hidden)]
    pub fn snapshots(&self) -> Vec<Snapshot> {
        let entries = fs::read_dir(self.dir().join(SNAPSHOTS)).into_iter().flatten().flatten();
        let mut names: Vec<String> =
            entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
        names.sort();
        names.iter().filter_map(|name| self.snapshot(name)).collect()
    }

    /// Returns the snapshot with this name, if there is one.
    #[doc(hidden)]
    pub fn snapshot(&self, name: &str) -> Option<Snapshot> {
        let dir = self.dir().join(SNAPSHOTS).join(check_snapshot_name(name).ok()?);
        let nodes = Some(ids_in(&dir, "node-")).filter(|nodes| !nodes.is_empty())?;
        let since_epoch = fs::metadata(&dir)
            .ok()?
            .modified()
            .ok()?
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        Some(Snapshot {
            name: name.to_owned(),
            created: WallMs(i64::try_from(since_epoch.as_millis()).ok()?),
            nodes,
            dir,
        })
    }

    /// Deletes all snapshots. Unrelated files are kept.
    pub(super) fn remove_snapshots(&self) -> Result<(), ClusterError> {
        let parent = self.dir().join(SNAPSHOTS);
        if parent.is_dir() {
            let saved = self.snapshots().into_iter().map(|snapshot| snapshot.dir);
            for dir in saved.chain([NEW, OLD].map(|name| parent.join(name))) {
                remove_tree(&dir).map_err(io_error_at(&dir))?;
            }
            fs::remove_dir(parent).unwrap_or_default();
        }
        Ok(())
    }
}

impl Cluster {
    /// Saves the data of all nodes, replacing any snapshot of that name. Running nodes are paused
    /// during the copy, which blocks.
    #[doc(hidden)]
    pub async fn save_snapshot(&self, name: &str) -> Result<Snapshot, ClusterError> {
        let parent = self.home.dir().join(SNAPSHOTS);
        let name = check_snapshot_name(name).map_err(|reason| self.state.invalid(reason))?;
        let new = parent.join(NEW);
        let old = parent.join(OLD);
        let dir = parent.join(&name);

        remove_tree(&old).map_err(io_error_at(&new))?;
        remove_tree(&new).map_err(io_error_at(&new))?;
        fs::create_dir_all(&new).map_err(io_error_at(&new))?;
        let secret = self.home.secret()?;
        checkpoint_logs(&self.state, &secret).await;

        let publish = || {
            sync_all(&new)?;
            if self.home.snapshot(&name).is_some() {
                fs::rename(&dir, &old)?;
            }
            fs::rename(&new, &dir)?;
            sync_dir(&parent)?;
            remove_tree(&old)
        };
        let mut saved = self.copy_data(&new);
        if saved.is_ok() {
            saved = publish().map_err(io_error_at(&dir));
        }
        if let Err(error) = saved {
            let _ = remove_tree(&new);
            return Err(error);
        }
        self.home.snapshot(&name).ok_or_else(|| io_error_at(&dir)(io::ErrorKind::NotFound.into()))
    }

    /// The copy is what a crash of all nodes would leave: a node that is paused earlier has
    /// received nothing that another sent later.
    fn copy_data(&self, to: &Path) -> Result<(), ClusterError> {
        for node in self.state.nodes.iter().filter(|node| node.alive().is_none()) {
            check_data_unlocked(node)?;
        }

        let running = self.state.nodes.iter().filter(|node| node.state() == State::Running);
        let paused = ResumeOnDrop(running.filter_map(|node| node.process.clone()).collect());
        // Signal all nodes before waiting for any, so that none has the time to notice that another
        // has stopped.
        for process in &paused.0 {
            process.signal(Signal::STOP).map_err(io_error_at(to))?;
        }
        for process in &paused.0 {
            process.pause().map_err(io_error_at(to))?;
        }

        let with_data =
            self.state.nodes.iter().filter(|node| data_dir::cluster_id(&node.data).is_some());
        let pairs: Vec<_> =
            with_data.map(|node| (node.data.clone(), node_dir(to, node.id()))).collect();
        data_dir::copy_all(&pairs)?;
        // In a snapshot, this file means only that the copy is complete.
        for (data, copy) in &pairs {
            if !DataDir::is_complete(data) && copy.join(BOOT).exists() {
                fs::remove_file(copy.join(BOOT)).map_err(io_error_at(copy))?;
            }
        }
        drop(paused);

        let copies: Vec<PathBuf> = pairs.into_iter().map(|(_, copy)| copy).collect();
        StoredMetadata::read(&copies).map(drop).map_err(io_error_at(self.home.dir()))
    }

    /// Deletes a snapshot.
    #[doc(hidden)]
    pub fn delete_snapshot(&self, snapshot: &Snapshot) -> Result<(), ClusterError> {
        // Rename it first, so that an interruption leaves no partial snapshot.
        let old = snapshot.dir.with_file_name(OLD);
        remove_tree(&old).map_err(io_error_at(&snapshot.dir))?;
        fs::rename(&snapshot.dir, &old).map_err(io_error_at(&snapshot.dir))?;
        remove_tree(&old).map_err(io_error_at(&snapshot.dir))
    }
}

struct ResumeOnDrop(Vec<Process>);

impl Drop for ResumeOnDrop {
    fn drop(&mut self) {
        for process in &self.0 {
            // The process may have exited.
            process.signal(Signal::CONT).unwrap_or_default();
        }
    }
}

fn tree_bytes(dir: &Path) -> u64 {
    let size = |entry: fs::DirEntry| {
        entry
            .metadata()
            .map_or(0, |file| if file.is_dir() { tree_bytes(&entry.path()) } else { file.len() })
    };
    fs::read_dir(dir).into_iter().flatten().flatten().map(size).sum()
}
