//! A node's data folder, seen from outside: what its names tell, and which of them are the node's. Must never know what is in a log.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use super::ClusterError;
use super::process::Process;
use crate::os::remove_tree;
use crate::types::TopicPartition;
use crate::types::files::{self, LOCK, META, OPENING};

/// Whether a data folder holds something, and nothing that a node has left there.
pub fn is_foreign(data: &Path) -> bool {
    let names = names_in(data);
    // A node that came no further has a lock alone. File systems have a folder of their own.
    let is_nothing = |name: &String| [LOCK, "lost+found"].contains(&name.as_str());
    !names.iter().all(is_nothing) && !names.iter().any(|name| is_node_file(name) && !is_nothing(name))
}

/// Whether a node keeps something of this name beside its partitions, or writes it to replace that.
fn is_node_file(name: &str) -> bool {
    files::OF_NODE.contains(&name.strip_suffix(".tmp").unwrap_or(name))
}

/// Whether the node with this data folder has a part in a quorum already, whose log says who votes.
pub fn has_quorum(data: &Path) -> bool {
    fs::metadata(data.join(files::QUORUM).join(files::QUORUM_LOG)).is_ok_and(|log| 0 < log.len())
}

/// The id of the cluster that a data folder belongs to, where it says one.
pub fn cluster_id(data: &Path) -> Option<String> {
    fs::read_to_string(data.join(META)).ok()?.lines().find_map(|line| Some(line.strip_prefix("cluster.id=")?.to_owned()))
}

/// Whether a node runs on this data folder. One without a lock was never used; one that cannot be looked into is the node's to complain of.
pub fn is_locked(data: &Path) -> bool {
    fs::File::open(data.join(LOCK)).is_ok_and(|lock| matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock)))
}

/// Whether the process is about to open the logs in this data folder. After a power cut it reads much of them again.
pub fn opens_logs(data: &Path, process: &Process) -> bool {
    fs::read_to_string(data.join(OPENING)).is_ok_and(|pid| pid == process.pid.to_string())
}

/// Removes what a node has written, and its folder if that was all. What somebody else put beside the partitions stays. Of a node's or a partition's
/// folder that is a link only the link goes: it may lead to another cluster's.
pub fn remove(data: &Path) -> Result<(), ClusterError> {
    let removed = if data.is_symlink() { fs::remove_file(data) } else { remove_own(data) };
    match removed {
        // Busy is a folder on which a disk is mounted.
        Err(source) if !matches!(source.kind(), ErrorKind::NotFound | ErrorKind::DirectoryNotEmpty | ErrorKind::ResourceBusy) => {
            Err(ClusterError::Io { path: data.to_owned(), source })
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

fn remove_own(data: &Path) -> io::Result<()> {
    let mut entries = fs::read_dir(data)?.collect::<io::Result<Vec<_>>>()?;
    // Who is interrupted finds the folder again by that file.
    entries.sort_by_key(|entry| entry.file_name() == META);
    for entry in entries {
        let (path, is_folder) = (entry.path(), entry.file_type()?.is_dir());
        let Ok(name) = entry.file_name().into_string() else { continue };
        // A node replaces files alone.
        let is_copy = is_folder && name.ends_with(".tmp");
        if (is_node_file(&name) && !is_copy) || (path.is_dir() && is_partition(&name, &path)) {
            if is_folder { remove_tree(&path) } else { fs::remove_file(&path) }?;
        }
    }
    fs::remove_dir(data)
}

/// Whether a folder is a partition's, or was when that was deleted. `photos-3` is none by its name alone, `orders-0.copy` none by what it holds.
fn is_partition(name: &str, folder: &Path) -> bool {
    if files::before_deletion(name).is_some() {
        return true;
    }
    let is_of_log = |name: &String| {
        let of_segment = ["log", "index", "timeindex", "txnindex", "snapshot", "gapless", "reindexing"];
        files::of_segment(name).is_some_and(|(_, ending)| of_segment.contains(&ending))
            || [files::PARTITION_METADATA, files::LEADER_EPOCHS, files::SPARE].contains(&name.strip_suffix(".tmp").unwrap_or(name))
    };
    // An empty one is left by a node that was killed while it made it, or by a removal that was broken off.
    let names = names_in(folder);
    TopicPartition::parse(name).is_some() && (names.is_empty() || names.iter().any(is_of_log))
}

/// None where the folder cannot be read.
fn names_in(folder: &Path) -> Vec<String> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}
