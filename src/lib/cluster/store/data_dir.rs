//! Inspects, copies and removes a node's data directory. It goes by file names and never parses a
//! log.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crate::cluster::ClusterError;
use crate::cluster::store::home::io_error_at;
use crate::cluster::system::process::Process;
use crate::os::{make_private, remove_tree};
use crate::types::TopicPartition;
use crate::types::files::{self, LOCK, META, OPENING};

/// Whether the directory contains unrelated files and none that a node wrote.
pub fn is_foreign(data: &Path) -> bool {
    let names = names_in(data);
    // A node that failed early leaves only its lock file. `lost+found` belongs to the file system.
    let is_ignored = |name: &String| [LOCK, "lost+found"].contains(&name.as_str());
    !names.iter().all(is_ignored)
        && !names.iter().any(|name| is_node_file(name) && !is_ignored(name))
}

/// Whether `name` is one of a node's top-level files, or the temporary file that replaces one.
fn is_node_file(name: &str) -> bool {
    files::OF_NODE.contains(&name.strip_suffix(".tmp").unwrap_or(name))
}

/// Returns whether the data directory contains a non-empty metadata log. That log then determines
/// the voters.
pub fn has_quorum(data: &Path) -> bool {
    fs::metadata(data.join(files::QUORUM).join(files::QUORUM_LOG)).is_ok_and(|log| log.len() > 0)
}

/// Returns whether the data directory has records outside the internal topics, which set their own
/// retention.
pub fn has_records(data: &Path) -> bool {
    let is_internal =
        |name: &str| ["__", "_schemas-", "klog-probe-"].iter().any(|start| name.starts_with(start));
    let is_written = |dir: &Path, name: &str| {
        files::of_segment(name).is_some_and(|(_, extension)| extension == "log")
            && fs::metadata(dir.join(name)).is_ok_and(|segment| segment.len() > 0)
    };
    names_in(data).iter().any(|partition| {
        let dir = data.join(partition);
        TopicPartition::parse(partition).is_some()
            && !is_internal(partition)
            && names_in(&dir).iter().any(|name| is_written(&dir, name))
    })
}

/// Returns the cluster id recorded in a data directory, if there is one.
pub fn cluster_id(data: &Path) -> Option<String> {
    fs::read_to_string(data.join(META))
        .ok()?
        .lines()
        .find_map(|line| Some(line.strip_prefix("cluster.id=")?.to_owned()))
}

/// Whether a running node holds the lock on this directory. If the lock file is unreadable, this
/// returns false and the node reports the error.
pub fn is_locked(data: &Path) -> bool {
    let Ok(lock) = fs::File::open(data.join(LOCK)) else { return false };
    matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock))
}

/// Whether `process` is still opening the logs in this directory. Recovery after a power loss can
/// take long.
pub fn is_opening_logs(data: &Path, process: &Process) -> bool {
    fs::read_to_string(data.join(OPENING)).is_ok_and(|pid| pid == process.pid.to_string())
}

/// Copies the files that a node wrote, for each pair of source and new directory. The nodes must be
/// down or paused.
pub fn copy_all(pairs: &[(PathBuf, PathBuf)]) -> Result<(), ClusterError> {
    std::thread::scope(|scope| {
        let mut copies = Vec::new();
        for (from, to) in pairs {
            let spawned = std::thread::Builder::new().spawn_scoped(scope, move || copy(from, to));
            copies.push(spawned.map_err(io_error_at(to))?);
        }
        for copy in copies {
            match copy.join() {
                Ok(copied) => copied?,
                Err(panic) => std::panic::resume_unwind(panic),
            }
        }
        Ok(())
    })
}

fn copy(from: &Path, to: &Path) -> Result<(), ClusterError> {
    make_private(to).map_err(io_error_at(to))?;
    for entry in fs::read_dir(from).map_err(io_error_at(from))? {
        let name = entry.map_err(io_error_at(from))?.file_name().to_string_lossy().into_owned();
        // A deleted partition is copied too, because its name explains a checkpoint entry that has
        // no directory.
        if (files::OF_NODE.contains(&name.as_str()) && name != OPENING && name != files::RESERVE)
            || (from.join(&name).is_dir() && is_partition(&name, &from.join(&name)))
        {
            copy_tree(&from.join(&name), &to.join(&name))?;
        }
    }
    Ok(())
}

fn copy_tree(from: &Path, to: &Path) -> Result<(), ClusterError> {
    if !from.is_dir() {
        let failed = |source| ClusterError::Io {
            path: format!("cannot copy {} to {}", from.display(), to.display()).into(),
            source,
        };
        return fs::copy(from, to).map(drop).map_err(failed);
    }
    fs::create_dir(to).map_err(io_error_at(to))?;
    for entry in fs::read_dir(from).map_err(io_error_at(from))? {
        let name = entry.map_err(io_error_at(from))?.file_name();
        if name != files::SPARE {
            copy_tree(&from.join(&name), &to.join(&name))?;
        }
    }
    Ok(())
}

/// Removes the files that a node wrote, and the directory if it is then empty. Unrelated files are
/// kept.
///
/// If a node or partition directory is a symlink, only the link is removed, because it may point to
/// another cluster's data.
pub fn remove(data: &Path) -> Result<(), ClusterError> {
    let removed = if data.is_symlink() { fs::remove_file(data) } else { remove_node_files(data) };
    match removed {
        // `ResourceBusy` means that the directory is a mount point.
        Err(source)
            if !matches!(
                source.kind(),
                ErrorKind::NotFound | ErrorKind::DirectoryNotEmpty | ErrorKind::ResourceBusy
            ) =>
        {
            Err(ClusterError::Io { path: data.to_owned(), source })
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

fn remove_node_files(data: &Path) -> io::Result<()> {
    let mut entries = fs::read_dir(data)?.collect::<io::Result<Vec<_>>>()?;
    // Remove the meta file last, so that a retry after an interruption still recognizes the
    // directory.
    entries.sort_by_key(|entry| entry.file_name() == META);
    for entry in entries {
        let path = entry.path();
        let is_dir = entry.file_type()?.is_dir();
        let Ok(name) = entry.file_name().into_string() else { continue };
        // A node's `.tmp` entries are always files, so such a directory is the user's.
        let is_copy = is_dir && name.ends_with(".tmp");
        if (is_node_file(&name) && !is_copy) || (path.is_dir() && is_partition(&name, &path)) {
            if is_dir {
                remove_tree(&path)?;
            } else {
                fs::remove_file(&path)?;
            }
        }
    }
    fs::remove_dir(data)
}

/// Whether a directory holds a partition, or a deleted one. Both name and contents must match:
/// `photos-3` fails on its contents and `orders-0.copy` on its name.
fn is_partition(name: &str, dir: &Path) -> bool {
    if files::before_deletion(name).is_some() {
        return true;
    }
    let is_log_file = |name: &String| {
        let segment_extensions =
            ["log", "index", "timeindex", "txnindex", "snapshot", "gapless", "reindexing"];
        files::of_segment(name)
            .is_some_and(|(_, extension)| segment_extensions.contains(&extension))
            || [files::PARTITION_METADATA, files::LEADER_EPOCHS, files::SPARE]
                .contains(&name.strip_suffix(".tmp").unwrap_or(name))
    };
    // An empty directory remains if a node was killed while creating it, or if a removal was
    // interrupted.
    let names = names_in(dir);
    TopicPartition::parse(name).is_some() && (names.is_empty() || names.iter().any(is_log_file))
}

/// Returns no names if the directory cannot be read.
fn names_in(dir: &Path) -> Vec<String> {
    fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .collect()
}
